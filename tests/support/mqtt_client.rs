//! A blocking MQTT client that runs on the test's own thread. A test calls one method for each MQTT
//! operation, and the method waits for the result.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use mqtt::{Client, ClientClosed, ClientConfig, ClientEvent, Publish, Qos, ReasonCode};

/// Timeout for each MQTT operation.
const PATIENCE: Duration = Duration::from_secs(40);
/// The constant timestamp that is passed to the MQTT client as the current time. The MQTT client
/// needs no real clock, because keep-alive is disabled.
const NOW: clock::Instant = clock::Instant::ZERO;

/// One MQTT client connection. Dropping this value closes the connection without sending a
/// DISCONNECT.
#[derive(Debug)]
pub struct MqttClient {
    client: Client,
    stream: TcpStream,
    response: Option<ReasonCode>,
    acknowledged: usize,
    /// Whether the broker resumed an existing session (the Session Present flag in the CONNACK).
    pub resumed: bool,
    /// The payloads of all received messages.
    pub received: Vec<String>,
    /// The reason why the connection was closed, or `None` while it is open.
    pub closed: Option<ClientClosed>,
}

impl MqttClient {
    /// Sends a CONNECT without waiting for the CONNACK.
    pub fn begin_connect(broker: SocketAddr, mut config: ClientConfig) -> Self {
        config.connect.keep_alive_secs = 0;
        let stream = TcpStream::connect(broker).expect("a broker");
        stream.set_nodelay(true).expect("an open socket");
        stream.set_read_timeout(Some(PATIENCE)).expect("an open socket");
        let client = Client::new(NOW, config);
        let mut this = Self {
            client,
            stream,
            response: None,
            acknowledged: 0,
            resumed: false,
            received: Vec::new(),
            closed: None,
        };
        this.flush();
        this
    }

    /// Connects to the broker, and retries until the broker accepts the client.
    pub fn connect(broker: SocketAddr, config: &ClientConfig) -> Self {
        crate::eventually("the broker accepts the client", PATIENCE, || {
            let mut this = Self::begin_connect(broker, config.clone());
            this.response().map(|_| this)
        })
    }

    /// Waits for the response to the last request, and returns its reason code. Returns `None` if
    /// the connection is closed first.
    pub fn response(&mut self) -> Option<ReasonCode> {
        self.until(|this| this.response.is_some());
        self.response.take()
    }

    /// Subscribes to a topic filter, and returns the broker's reason code.
    pub fn subscribe(&mut self, filter: &str, qos: Qos) -> Option<ReasonCode> {
        self.client.subscribe(NOW, &[(filter, qos)]).ok()?;
        self.response()
    }

    /// Unsubscribes from a topic filter, and returns the broker's reason code.
    pub fn unsubscribe(&mut self, filter: &str) -> Option<ReasonCode> {
        self.client.unsubscribe(NOW, &[filter]).ok()?;
        self.response()
    }

    /// Publishes a text message, and returns the broker's reason code. Returns `None` for QoS 0,
    /// because the broker does not acknowledge such messages.
    pub fn publish(&mut self, topic: &str, text: &str, qos: Qos) -> Option<ReasonCode> {
        self.send(Publish::new(topic.parse().expect("a topic name"), text.to_owned()), qos)
    }

    /// Sends the given PUBLISH packet, and returns the broker's reason code. Returns `None` for QoS
    /// 0, because the broker does not acknowledge such messages.
    pub fn send(&mut self, publish: Publish, qos: Qos) -> Option<ReasonCode> {
        self.client.publish(NOW, publish, qos).ok()?;
        self.flush();
        if qos == Qos::AtMostOnce { None } else { self.response() }
    }

    /// Publishes all messages at once at QoS 1, and waits until each has its PUBACK.
    pub fn publish_all(&mut self, topic: &str, texts: &[String]) {
        let expected = self.acknowledged + texts.len();
        for text in texts {
            let publish = Publish::new(topic.parse().expect("a topic name"), text.clone());
            self.client.publish(NOW, publish, Qos::AtLeastOnce).expect("room for it");
        }
        self.until(|this| this.acknowledged == expected);
        assert_eq!(self.acknowledged, expected, "{:?}", self.closed);
    }

    /// Writes more than 32 MiB to the Raft log, which makes every node take a snapshot.
    pub fn cause_a_snapshot(&mut self) {
        for _ in 0..40 {
            let mut publish = Publish::new("large".parse().expect("a topic"), vec![0; 900_000]);
            publish.retain = true;
            assert!(self.send(publish, Qos::AtLeastOnce).is_some(), "{:?}", self.closed);
        }
    }

    /// Waits for `count` messages. Returns all messages that have been received so far, and clears
    /// the list.
    pub fn take(&mut self, count: usize) -> Vec<String> {
        self.until(|this| this.received.len() >= count);
        std::mem::take(&mut self.received)
    }

    /// Reads everything that the broker has sent so far. Returns whether the connection is open.
    pub fn catch_up(&mut self) -> bool {
        self.unsubscribe("nothing").is_some()
    }

    /// Waits until the broker has ended its half of the connection. The client does not learn of
    /// it, and goes on as one on a slow line would.
    pub fn miss_the_end(&mut self) {
        self.stream.read_to_end(&mut Vec::new()).expect("the end of the connection");
    }

    /// Reads from the connection until `is_done` returns true or the connection is closed.
    pub fn until(&mut self, is_done: impl Fn(&Self) -> bool) {
        let (since, mut buffer) = (Instant::now(), [0; 16 << 10]);
        self.flush();
        while !is_done(self) && self.closed.is_none() {
            assert!(since.elapsed() < PATIENCE, "waited in vain; heard {:?}", self.received);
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
                    (self.resumed, self.response) = (connack.session_present, Some(connack.reason));
                }
                ClientEvent::Message(one) => {
                    self.received.push(String::from_utf8_lossy(&one.payload).into())
                }
                ClientEvent::Published(_, reason) => {
                    self.acknowledged += usize::from(reason == ReasonCode::Success);
                    self.response = Some(reason);
                }
                ClientEvent::Subscribed(ack) | ClientEvent::Unsubscribed(ack) => {
                    self.response =
                        Some(ack.reasons.first().copied().unwrap_or(ReasonCode::Success));
                }
                ClientEvent::Closed(why) => self.closed = Some(why),
            }
        }
    }
}
