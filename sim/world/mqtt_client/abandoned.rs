//! Simulates connections that an MQTT client has abandoned without closing them. This happens in
//! real life when, for example, a network cable is unplugged.
//!
//! The node must close an abandoned connection when the keep-alive expires, or when the client
//! reconnects. After the client has reconnected, the node must not send anything on the old
//! connection.

use std::time::Duration;

use mqtt::{Client, ClientEvent};
use openraft_rt::{AsyncRuntime, Select3, WatchReceiver as _};

use super::ClientHandle;
use super::behaviour::PATIENCE;
use super::connection::{READ_MAX, message_of};
use crate::clocks::virtual_now;
use crate::net::{TcpReader, TcpWriter};
use crate::oracle::{Fact, Message};
use crate::runtime::{Runtime, sleep_virtual_until};
use crate::world::fleet::state::world_now;
use crate::world::record::Record;

/// An MQTT client can stop using a connection without closing it. This constant limits how many
/// abandoned connections a client can have at a time.
pub(super) const ABANDONED_MAX: usize = 8;

/// A connection that an MQTT client no longer uses but has not closed. The simulator keeps reading
/// any data that the node sends on the abandoned connection.
pub(super) struct Abandoned {
    pub(super) name: String,
    /// Sequence number of this connection among the client's connections.
    pub(super) number: u64,
    pub(super) client: Client,
    pub(super) reader: TcpReader,
    pub(super) writer: TcpWriter,
    pub(super) handle: ClientHandle,
    pub(super) record: Record,
}

impl Abandoned {
    /// Reads from the abandoned connection until it closes.
    pub(super) async fn run(mut self) {
        self.handle.change(|shown| shown.abandoned += 1);
        let mut ear = self.handle.wakeups();
        let mut asked = None;
        while self.client.is_connected() {
            let due = self.ping_due().filter(|_| self.handle.is_resting() && asked.is_none());
            let alarm = async {
                match due {
                    Some(at) => sleep_virtual_until(at).await,
                    None => std::future::pending().await,
                }
            };
            let next = Runtime::select3(ear.changed(), self.reader.read(READ_MAX), alarm);
            match next.await {
                Select3::First(Ok(())) => {}
                Select3::Second(Ok(bytes)) if !bytes.is_empty() => self.take(&bytes, asked),
                Select3::First(Err(_)) | Select3::Second(_) => break,
                Select3::Third(()) => {
                    // Send a ping to test whether the node still keeps this old connection open.
                    asked = Some(virtual_now());
                    self.ping().await;
                }
            }
        }
        self.record.note(&self.name, &format!("connection {} has ended too", self.number));
        self.handle.change(|shown| shown.abandoned -= 1);
    }

    /// Handles bytes that arrive on the client's old connection, and reports any packet that the
    /// node should not have sent.
    ///
    /// * `asked`: the time of the latest ping on this connection, if any.
    fn take(&mut self, bytes: &[u8], asked: Option<Duration>) {
        let waited = self.waits_for_ping();
        self.client.handle_bytes(world_now(), bytes);
        while let Some(event) = self.client.poll_event() {
            if let ClientEvent::Message(publish) = event {
                self.report(Some(message_of(&publish)), None);
            }
        }
        if asked.is_some() && waited && self.client.is_connected() && !self.waits_for_ping() {
            self.report(None, asked);
        }
    }

    fn ping_due(&self) -> Option<Duration> {
        self.client.poll_timeout().map(|(at, _)| Duration::from_micros(at.as_micros()))
    }

    fn waits_for_ping(&self) -> bool {
        self.client.poll_timeout().is_some_and(|(_, name)| name == "answer")
    }

    async fn ping(&mut self) {
        // If an earlier ping has received no response, this call closes the connection.
        self.client.handle_timeout(world_now());
        if let Some(bytes) = self.client.poll_transmit() {
            // The client has abandoned the connection, so errors do not matter.
            let _ = Runtime::timeout(PATIENCE, self.writer.write_all(&bytes)).await;
        }
    }

    /// Records an error if the node has sent a PUBLISH or PINGRESP on a connection that the client
    /// has already replaced.
    ///
    /// A node is allowed to keep using a client's old connection until the cluster has accepted the
    /// new one. A PINGRESP on the old connection is never an error if the client sent the PINGREQ
    /// before reconnecting.
    fn report(&self, message: Option<Message>, asked: Option<Duration>) {
        let replaced = self.handle.replaced(self.number);
        let Some(since) = replaced.filter(|since| asked.is_none_or(|at| at > *since)) else {
            return;
        };
        let what = message.as_ref().map_or_else(
            || "a ping is answered".to_owned(),
            |message| format!("a message on {}", message.topic),
        );
        let text = format!("on connection {}, which was replaced: {what}", self.number);
        let fact = Fact::Stale { client: self.name.clone(), since, message };
        self.record.fact(&self.name, &text, fact);
    }
}
