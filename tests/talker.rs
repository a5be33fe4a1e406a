//! An MQTT client without a thread of its own. A test tells it each step, and waits for the result.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use mqtt::{Client, ClientClosed, ClientConfig, ClientEvent, Publish, Qos, ReasonCode};

/// Time limit for each step.
const PATIENCE: Duration = Duration::from_secs(40);
/// The client has no keep-alive, so its clock can stand still.
const NOW: clock::Instant = clock::Instant::ZERO;

/// One connection. Dropping it closes the connection without a DISCONNECT.
#[derive(Debug)]
pub struct Talker {
    client: Client,
    stream: TcpStream,
    answer: Option<ReasonCode>,
    /// Whether the server had the session.
    pub resumed: bool,
    /// The payloads of all received messages.
    pub heard: Vec<String>,
    /// Why the connection has ended.
    pub closed: Option<ClientClosed>,
}

impl Talker {
    /// Sends a CONNECT without waiting for the answer.
    pub fn knock(broker: SocketAddr, mut config: ClientConfig) -> Self {
        config.connect.keep_alive_secs = 0;
        let stream = TcpStream::connect(broker).expect("a broker");
        stream.set_nodelay(true).expect("an open socket");
        stream.set_read_timeout(Some(PATIENCE)).expect("an open socket");
        let client = Client::new(NOW, config);
        let mut talker =
            Self { client, stream, answer: None, resumed: false, heard: Vec::new(), closed: None };
        talker.flush();
        talker
    }

    /// Connects, and tries again until the broker accepts the client.
    pub fn connect(broker: SocketAddr, config: &ClientConfig) -> Self {
        crate::eventually("the broker accepts the client", PATIENCE, || {
            let mut talker = Self::knock(broker, config.clone());
            talker.answer().map(|_| talker)
        })
    }

    /// Waits for the answer to the last request; `None` if the connection ends instead.
    pub fn answer(&mut self) -> Option<ReasonCode> {
        self.until(|talker| talker.answer.is_some());
        self.answer.take()
    }

    /// Subscribes, and returns the answer.
    pub fn subscribe(&mut self, filter: &str, qos: Qos) -> Option<ReasonCode> {
        self.client.subscribe(NOW, &[(filter, qos)]).ok()?;
        self.answer()
    }

    /// Unsubscribes, and returns the answer.
    pub fn unsubscribe(&mut self, filter: &str) -> Option<ReasonCode> {
        self.client.unsubscribe(NOW, &[filter]).ok()?;
        self.answer()
    }

    /// Publishes a text, and returns the answer. QoS 0 has no answer.
    pub fn publish(&mut self, topic: &str, text: &str, qos: Qos) -> Option<ReasonCode> {
        self.send(Publish::new(topic.parse().expect("a topic name"), text.to_owned()), qos)
    }

    /// Publishes any message, and returns the answer. QoS 0 has no answer.
    pub fn send(&mut self, publish: Publish, qos: Qos) -> Option<ReasonCode> {
        self.client.publish(NOW, publish, qos).ok()?;
        self.flush();
        if qos == Qos::AtMostOnce { None } else { self.answer() }
    }

    /// Writes more than 32 MiB into the log, after which every node makes a snapshot.
    pub fn cause_a_snapshot(&mut self) {
        for _ in 0..40 {
            let mut publish = Publish::new("large".parse().expect("a topic"), vec![0; 900_000]);
            publish.retain = true;
            assert!(self.send(publish, Qos::AtLeastOnce).is_some(), "{:?}", self.closed);
        }
    }

    /// Waits for `count` messages. Returns and forgets all messages so far.
    pub fn take(&mut self, count: usize) -> Vec<String> {
        self.until(|talker| talker.heard.len() >= count);
        std::mem::take(&mut self.heard)
    }

    /// Reads everything that the broker has sent so far. Returns whether the connection is open.
    pub fn catch_up(&mut self) -> bool {
        self.unsubscribe("nothing").is_some()
    }

    /// Reads until `is_done`, or until the connection ends.
    pub fn until(&mut self, is_done: impl Fn(&Self) -> bool) {
        let (since, mut buffer) = (Instant::now(), [0; 16 << 10]);
        self.flush();
        while !is_done(self) && self.closed.is_none() {
            assert!(since.elapsed() < PATIENCE, "waited in vain; heard {:?}", self.heard);
            match self.stream.read(&mut buffer) {
                Ok(length @ 1..) => self.client.handle_bytes(NOW, &buffer[..length]),
                Err(error)
                    if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
                Ok(0) | Err(_) => self.client.handle_end(),
            }
            self.flush();
        }
    }

    fn flush(&mut self) {
        if self.client.poll_transmit().is_some_and(|bytes| self.stream.write_all(&bytes).is_err()) {
            self.client.handle_end();
        }
        while let Some(event) = self.client.poll_event() {
            match event {
                ClientEvent::Connected(connack) => {
                    (self.resumed, self.answer) = (connack.session_present, Some(connack.reason));
                }
                ClientEvent::Message(one) => {
                    self.heard.push(String::from_utf8_lossy(&one.payload).into())
                }
                ClientEvent::Published(_, reason) => self.answer = Some(reason),
                ClientEvent::Subscribed(ack) | ClientEvent::Unsubscribed(ack) => {
                    self.answer = Some(ack.reasons.first().copied().unwrap_or(ReasonCode::Success));
                }
                ClientEvent::Closed(why) => self.closed = Some(why),
            }
        }
    }
}
