//! An MQTT client that uses a real TCP connection. It drives the `mqtt` crate's [`Client`] on
//! tokio.
//!
//! A single tokio task owns the socket and the client. The task communicates with the caller
//! through two tokio channels: one for received messages, and one for messages to publish. The task
//! exits when the connection closes, or when the `MqttClient` that holds the other ends of the
//! channels is dropped.

use std::io;
use std::net::SocketAddr;

use bytes::Bytes;
use mqtt::{Client, ClientConfig, ClientEvent, Publish, Qos, TopicName};
use runtime::SystemClock;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;

/// Capacity of each of the two channels that buffer incoming and outgoing MQTT messages.
const QUEUE_MAX: usize = 1_024;
/// Maximum number of bytes per read from the connection.
const READ_MAX: usize = 16 * 1024;

/// A message that the broker has delivered.
#[derive(Clone, Debug)]
pub struct Message {
    /// Topic of the message.
    pub topic: String,
    /// Payload of the message.
    pub payload: Bytes,
}

/// A connection to a broker, with its subscriptions.
#[derive(Debug)]
pub struct MqttClient {
    publications: mpsc::Sender<Publish>,
    messages: mpsc::Receiver<Message>,
}

impl MqttClient {
    /// Connects, subscribes with QoS 1, and waits until the broker has confirmed the subscriptions.
    ///
    /// * Errors: the connection fails, or the broker rejects the client
    ///   ([`io::ErrorKind::PermissionDenied`]).
    pub async fn open(
        broker: SocketAddr,
        config: ClientConfig,
        filters: &[&str],
    ) -> io::Result<Self> {
        let stream = TcpStream::connect(broker).await?;
        stream.set_nodelay(true)?;
        let clock = SystemClock::start();
        let client = Client::new(clock.now().instant, config);
        let (publications, to_publish) = mpsc::channel(QUEUE_MAX);
        let (deliver, messages) = mpsc::channel(QUEUE_MAX);
        let mut task = Task { clock, stream, client, deliver };
        task.subscribe(filters).await?;
        tokio::spawn(task.run(to_publish));
        Ok(Self { publications, messages })
    }

    /// Waits for the next message. Returns `None` if the connection has closed.
    pub async fn message(&mut self) -> Option<Message> {
        self.messages.recv().await
    }

    /// Publishes a message with QoS 1.
    ///
    /// * Errors: the topic is invalid, the queue of outgoing messages is full, or the connection
    ///   has closed.
    pub fn publish(&self, topic: &str, payload: Vec<u8>) -> io::Result<()> {
        let topic = TopicName::parse(topic).map_err(io::Error::other)?;
        self.publications.try_send(Publish::new(topic, payload)).map_err(io::Error::other)
    }
}

struct Task {
    clock: SystemClock,
    stream: TcpStream,
    client: Client,
    deliver: mpsc::Sender<Message>,
}

impl Task {
    async fn subscribe(&mut self, filters: &[&str]) -> io::Result<()> {
        let filters: Vec<_> = filters.iter().map(|filter| (*filter, Qos::AtLeastOnce)).collect();
        loop {
            self.flush().await?;
            self.read().await?;
            while let Some(event) = self.client.poll_event() {
                match event {
                    ClientEvent::Connected(_) => {
                        let now = self.clock.now().instant;
                        self.client.subscribe(now, &filters).map_err(io::Error::other)?;
                    }
                    ClientEvent::Subscribed(suback) => {
                        let refused = suback.reasons.iter().find(|reason| reason.is_error());
                        return refused.map_or(Ok(()), |reason| Err(denied(format!("{reason:?}"))));
                    }
                    ClientEvent::Closed(why) => return Err(denied(why.to_string())),
                    ClientEvent::Message(publish) => self.deliver_messages(publish).await,
                    ClientEvent::Published(..) | ClientEvent::Unsubscribed(_) => {}
                }
            }
        }
    }

    async fn run(mut self, mut to_publish: mpsc::Receiver<Publish>) {
        loop {
            while let Some(event) = self.client.poll_event() {
                match event {
                    ClientEvent::Message(publish) => self.deliver_messages(publish).await,
                    ClientEvent::Closed(_) => return,
                    ClientEvent::Connected(_)
                    | ClientEvent::Published(..)
                    | ClientEvent::Subscribed(_)
                    | ClientEvent::Unsubscribed(_) => {}
                }
            }
            if self.flush().await.is_err() {
                return;
            }
            let now = self.clock.now().instant;
            let due = self.client.poll_timeout().map_or(now, |(at, _)| at);
            let clock = self.clock.clone();
            tokio::select! {
                read = self.read() => if read.is_err() { return },
                publish = to_publish.recv() => {
                    let Some(publish) = publish else { return self.leave().await };
                    let now = self.clock.now().instant;
                    // An error from `publish` can be ignored, because the new message is queued
                    // even then. An error means that the send queue was full and an older message
                    // was dropped to make room.
                    let _ = self.client.publish(now, publish, Qos::AtLeastOnce);
                }
                () = clock.sleep_until(due) => self.client.handle_timeout(clock.now().instant),
            }
        }
    }

    async fn deliver_messages(&mut self, publish: Publish) {
        let topic = publish.topic.as_str().to_owned();
        // Sending fails only if the `MqttClient` has been dropped. Ignore the error, because
        // dropping the `MqttClient` also makes this task exit.
        let _ = self.deliver.send(Message { topic, payload: publish.payload }).await;
    }

    async fn flush(&mut self) -> io::Result<()> {
        while let Some(bytes) = self.client.poll_transmit() {
            self.stream.write_all(&bytes).await?;
        }
        Ok(())
    }

    /// This function is cancel-safe, because there is no await point between reading the bytes and
    /// passing them to the client.
    async fn read(&mut self) -> io::Result<()> {
        let mut buffer = [0; READ_MAX];
        let length = self.stream.read(&mut buffer).await?;
        if length == 0 {
            self.client.handle_end();
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.client.handle_bytes(self.clock.now().instant, &buffer[..length]);
        Ok(())
    }

    async fn leave(mut self) {
        self.client.disconnect(self.clock.now().instant);
        let _ = self.flush().await;
        let _ = self.stream.shutdown().await;
    }
}

fn denied(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, why)
}
