//! An MQTT client with a persistent session. After a lost connection, the client connects again. If
//! there are several servers, the client then connects to the next server.
//!
//! The client records each message before it acknowledges the message, so that no message is lost.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use mqtt::{Client, ClientConfig, ClientEvent, Qos};

/// Read timeout of the client's socket. The short timeout lets the client check its MQTT timers at
/// least every 20 ms.
const TICK: Duration = Duration::from_millis(20);

/// An MQTT message that the client has received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// Topic of the message.
    pub topic: String,
    /// Payload of the message.
    pub payload: Vec<u8>,
}

/// A function that receives each message before the client acknowledges it.
type Sink = Box<dyn FnMut(Delivery) + Send>;

#[derive(Debug, Default)]
struct Shared {
    subscribed: AtomicBool,
    /// One entry for each connection so far: when it was established, the broker's address, and
    /// whether the broker resumed an existing session.
    visits: Mutex<Vec<(Instant, SocketAddr, bool)>>,
    stop: AtomicBool,
}

/// A running MQTT client, which stops when it is dropped.
#[derive(Debug)]
pub struct Subscriber {
    shared: Arc<Shared>,
    deliveries: Arc<Mutex<Vec<Delivery>>>,
    thread: Option<JoinHandle<()>>,
}

impl Subscriber {
    /// Connects to the broker and subscribes with QoS 1. Waits until the broker has confirmed the
    /// subscription.
    pub fn start(broker: SocketAddr, config: ClientConfig, filter: &str) -> Self {
        let deliveries: Arc<Mutex<Vec<Delivery>>> = Arc::default();
        let kept = Arc::clone(&deliveries);
        let keep = move |one| kept.lock().expect("nobody panics with it").push(one);
        let mut subscriber = Self::roaming(vec![broker], config, filter, keep);
        subscriber.deliveries = deliveries;
        subscriber
    }

    /// Like [`Self::start`], but with a list of brokers. If the current broker is down, the client
    /// switches to the next broker. Each message is passed to `sink`, and not stored in
    /// [`Self::deliveries`].
    pub fn roaming(
        brokers: Vec<SocketAddr>,
        config: ClientConfig,
        filter: &str,
        sink: impl FnMut(Delivery) + Send + 'static,
    ) -> Self {
        let shared = Arc::new(Shared::default());
        let (mine, filter) = (Arc::clone(&shared), filter.to_owned());
        let thread =
            std::thread::spawn(move || run(&mine, &brokers, config, &filter, Box::new(sink)));
        let subscriber = Self { shared, deliveries: Arc::default(), thread: Some(thread) };
        crate::eventually("the subscription", Duration::from_secs(10), || {
            subscriber.shared.subscribed.load(Ordering::Acquire).then_some(())
        });
        subscriber
    }

    /// Returns one entry for each connection so far: when it was established, the broker's address,
    /// and whether the broker resumed an existing session.
    pub fn visits(&self) -> Vec<(Instant, SocketAddr, bool)> {
        self.shared.visits.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns all received messages, including duplicates.
    pub fn deliveries(&self) -> MutexGuard<'_, Vec<Delivery>> {
        self.deliveries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Release);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn run(
    shared: &Shared,
    brokers: &[SocketAddr],
    config: ClientConfig,
    filter: &str,
    mut sink: Sink,
) {
    let origin = Instant::now();
    let now = || clock::Instant::ZERO + origin.elapsed();
    let mut client = Client::new(now(), config);
    let mut first = true;
    for broker in brokers.iter().cycle() {
        if shared.stop.load(Ordering::Acquire) {
            return;
        }
        let Ok(mut stream) = TcpStream::connect(broker) else {
            std::thread::sleep(TICK);
            continue;
        };
        if !std::mem::take(&mut first) {
            client.reconnect(now());
        }
        serve(shared, &mut stream, &mut client, filter, &now, &mut sink);
        client.handle_end();
        while client.poll_event().is_some() {}
        // Sleep briefly, so that the client does not reconnect in a tight loop when a broker
        // rejects its connections. For example, a node without a quorum rejects clients.
        std::thread::sleep(TICK);
    }
}

/// Handles one connection until it closes.
fn serve(
    shared: &Shared,
    stream: &mut TcpStream,
    client: &mut Client,
    filter: &str,
    now: &dyn Fn() -> clock::Instant,
    sink: &mut Sink,
) {
    if stream.set_read_timeout(Some(TICK)).is_err() {
        return;
    }
    let mut buffer = vec![0; 64 * 1024];
    while !shared.stop.load(Ordering::Acquire) {
        while let Some(event) = client.poll_event() {
            if let ClientEvent::Connected(connack) = &event
                && let Ok(server) = stream.peer_addr()
            {
                let visit = (Instant::now(), server, connack.session_present);
                shared.visits.lock().expect("nobody panics with it").push(visit);
            }
            match event {
                ClientEvent::Connected(connack) if !connack.session_present => {
                    client.subscribe(now(), &[(filter, Qos::AtLeastOnce)]).expect("connected");
                }
                ClientEvent::Subscribed(_) => shared.subscribed.store(true, Ordering::Release),
                ClientEvent::Message(message) => {
                    let topic = message.topic.as_str().to_owned();
                    sink(Delivery { topic, payload: message.payload.to_vec() });
                }
                ClientEvent::Closed(_) => return,
                ClientEvent::Connected(_)
                | ClientEvent::Published(..)
                | ClientEvent::Unsubscribed(_) => {}
            }
        }
        while let Some(bytes) = client.poll_transmit() {
            if stream.write_all(&bytes).is_err() {
                return;
            }
        }
        match stream.read(&mut buffer) {
            Ok(0) => return,
            Ok(length) => client.handle_bytes(now(), &buffer[..length]),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
            Err(_) => return,
        }
        client.handle_timeout(now());
    }
}
