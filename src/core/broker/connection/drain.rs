//! Disconnects MQTT clients when the node is draining, so that they reconnect to another node.

use clock::Duration;
use mqtt::ReasonCode;

use crate::connection::client::{Client, LoginPhase};
use crate::delivery::deliver::is_queued;
use crate::{Broker, BrokerView, Effect, StreamId};

/// How long a gateway that publishes at QoS 0 has to close its half of the connection.
const CLOSING_MAX: Duration = Duration::from_secs(2);

impl Broker {
    /// Returns whether any client connection is open. A connection that is being closed is
    /// considered open until the I/O layer has sent its remaining bytes.
    pub fn has_connections(&self) -> bool {
        !self.clients.is_empty() || !self.closing.is_empty()
    }

    /// Returns whether the broker has any Raft proposals in flight.
    pub fn is_writing(&self) -> bool {
        !self.proposals.is_empty()
    }

    /// Disconnects clients. MQTT 5.0 clients are notified that the server is shutting down.
    ///
    /// A gateway that publishes at QoS 0 would lose the frames that are on their way. Only the
    /// writing half of its connection ends, and it is read until it closes.
    ///
    /// * `all`: if `true`, every client is disconnected. If `false`, only idle clients are
    ///   disconnected. An idle client has no pending requests and no unacknowledged messages.
    pub fn disconnect_for_drain(&mut self, view: BrokerView<'_>, all: bool) {
        let waiting = self.proposals.waiting_clients();
        let goes = |stream: &StreamId, client: &Client| {
            let is_behind = self.backlog.position(*stream).is_some();
            all || !waiting.contains(stream) && !is_behind && is_idle(view, client)
        };
        let leaving: Vec<StreamId> = self
            .clients
            .iter()
            .filter(|(stream, client)| goes(stream, client))
            .map(|(stream, _)| *stream)
            .collect();
        for stream in leaving {
            let Some(client) = self.clients.get_mut(&stream) else { continue };
            // Discard the will. The client will reconnect to another node immediately and keep
            // publishing. Publishing the Last Will here would race with the messages that the
            // client sends after reconnecting. If the Last Will arrived after those messages,
            // subscribers would wrongly conclude that the client is offline. A server that is
            // shutting down is not required to publish wills (MQTT 5.0 §3.1.2.5).
            let will = client.will.take();
            match client.phase {
                _ if client.sends_frames_once => self.shut_down(view, stream),
                LoginPhase::Silent | LoginPhase::Open => {
                    self.end(view, stream, ReasonCode::ServerShuttingDown);
                }
                LoginPhase::Waiting(..) | LoginPhase::Checking(_) | LoginPhase::Opening(_) => {
                    self.refuse(view, stream, ReasonCode::ServerUnavailable);
                }
            }
            will.into_iter().for_each(|last| self.end_will(view, *last, false));
        }
    }

    /// Ends the writing half of a connection, and reads on for at most [`CLOSING_MAX`].
    pub(crate) fn shut_down(&mut self, view: BrokerView<'_>, stream: StreamId) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        if client.closes_at.is_none() {
            client.closes_at = Some(view.now.instant + CLOSING_MAX);
            self.effects.push_back(Effect::Shutdown { stream });
            self.arm(stream);
        }
    }

    /// Closes a connection whose client has not closed its own half in time.
    pub(crate) fn close_if_overdue(&mut self, view: BrokerView<'_>, stream: StreamId) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        if client.closes_at.take_if(|at| *at <= view.now.instant).is_some() {
            self.end(view, stream, ReasonCode::ServerShuttingDown);
        }
    }
}

/// Returns whether the client is idle: no messages are in flight, and the cluster has committed all
/// of the client's acknowledgements.
fn is_idle(view: BrokerView<'_>, client: &Client) -> bool {
    let is_dequeued = |position: &u64| !is_queued(view.state, client.name(), *position);
    client.session.is_idle()
        && client.unacknowledged_qos1.is_empty()
        && client.unacknowledged_qos2.is_empty()
        && client.pending_acks.is_empty()
        && client.acked.is_empty()
        && client.dequeuing.iter().all(is_dequeued)
}
