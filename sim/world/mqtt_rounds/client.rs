//! A scripted MQTT client that takes no action of its own. The calling test performs each step,
//! such as subscribing or publishing, through a method that waits for the result.

use std::net::SocketAddr;
use std::time::Duration;

use mqtt::{Client, ClientConfig, ClientEvent, Publish, Qos};
use openraft_rt::AsyncRuntime;

use crate::clocks::virtual_now;
use crate::net::{TcpReader, TcpStream, TcpWriter};
use crate::runtime::Runtime;
use crate::world::fleet::state::world_now;

/// Timeout for a response from a node.
pub(super) const PATIENCE: Duration = Duration::from_secs(4);

/// An MQTT connection to a node. Dropping a `ScriptedClient` closes the connection without sending
/// a DISCONNECT.
pub(crate) struct ScriptedClient {
    client: Client,
    reader: TcpReader,
    writer: TcpWriter,
    /// The payloads of all received messages.
    pub(super) received: Vec<String>,
    /// The payloads of the messages that the node has acknowledged.
    pub(super) acknowledged: Vec<String>,
    subacks: usize,
    pub(super) is_closed: bool,
}

impl ScriptedClient {
    /// Connects to a node. Returns `None` if the node does not accept the client in time.
    pub(crate) async fn connect(node: SocketAddr, config: ClientConfig) -> Option<Self> {
        let stream = Runtime::timeout(PATIENCE, TcpStream::connect(node)).await;
        let (reader, writer) = stream.ok()?.ok()?.split();
        let (client, heard, acknowledged) = (Client::new(world_now(), config), vec![], vec![]);
        let mut this = Self {
            client,
            reader,
            writer,
            received: heard,
            acknowledged,
            subacks: 0,
            is_closed: false,
        };
        this.until(PATIENCE, |this| this.client.is_connected()).await.then_some(this)
    }

    /// Subscribes to a topic filter at QoS 2. Returns `None` if no SUBACK arrives in time.
    pub(crate) async fn subscribe(&mut self, filter: &str) -> Option<()> {
        let before = self.subacks;
        self.client.subscribe(world_now(), &[(filter, Qos::ExactlyOnce)]).ok()?;
        self.until(PATIENCE, |this| this.subacks > before).await.then_some(())
    }

    /// Publishes a message. Returns `None` if the message needs an acknowledgement and none arrives
    /// in time.
    pub(super) async fn publish(&mut self, topic: &str, text: &str, qos: Qos) -> Option<()> {
        self.send(Publish::new(topic.parse().ok()?, text.to_owned()), qos).await
    }

    /// Like [`Self::publish`], for a message with flags or properties.
    pub(crate) async fn send(&mut self, publish: Publish, qos: Qos) -> Option<()> {
        self.client.publish(world_now(), publish, qos).ok()?;
        self.until(PATIENCE, |this| this.client.unacknowledged() == 0).await.then_some(())
    }

    /// Returns how many received messages have this payload.
    pub(super) fn times(&self, text: &str) -> usize {
        self.received.iter().filter(|one| *one == text).count()
    }

    /// Exchanges packets with the node until the predicate `is_done` holds, the connection closes,
    /// or `limit` has elapsed. Returns whether the predicate was satisfied.
    pub(super) async fn until(&mut self, limit: Duration, is_done: impl Fn(&Self) -> bool) -> bool {
        let end = virtual_now() + limit;
        loop {
            if let Some(bytes) = self.client.poll_transmit()
                && self.writer.write_all(&bytes).await.is_err()
            {
                self.client.handle_end();
            }
            self.take_events();
            if is_done(self) || self.is_closed {
                return is_done(self);
            }
            let left = end.saturating_sub(virtual_now());
            match Runtime::timeout(left, self.reader.read(16 << 10)).await {
                Ok(Ok(bytes)) if !bytes.is_empty() => self.client.handle_bytes(world_now(), &bytes),
                Ok(_) => self.client.handle_end(),
                Err(_) => return false,
            }
        }
    }

    fn take_events(&mut self) {
        let text = |publish: Publish| String::from_utf8_lossy(&publish.payload).into_owned();
        while let Some(event) = self.client.poll_event() {
            match event {
                ClientEvent::Message(publish) => self.received.push(text(publish)),
                ClientEvent::Published(publish, reason) if !reason.is_error() => {
                    self.acknowledged.push(text(publish));
                }
                ClientEvent::Subscribed(_) => self.subacks += 1,
                ClientEvent::Closed(_) => self.is_closed = true,
                ClientEvent::Connected(_)
                | ClientEvent::Published(..)
                | ClientEvent::Unsubscribed(_) => {}
            }
        }
    }
}
