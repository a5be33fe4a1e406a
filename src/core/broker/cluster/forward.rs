//! The broker's cluster logic. The broker forwards MQTT messages to nodes that have subscribers,
//! and delivers messages forwarded by other nodes. The broker also closes a client's old connection
//! when the client reconnects to another node.

use std::sync::Arc;

use clock::Duration;
use mqtt::{Qos, ReasonCode};
use planted_bugs::Bug;
use rand_chacha::rand_core::Rng;
use store::{MemberStatus, MqttMessage, NodeId, RequestId, Stamp};

use crate::cluster::deferred::Deferred;
use crate::delivery::deliver::Source;
use crate::message::Message;
use crate::relay::{BrokerMessage, Envelope, Forwarded, Item, Targets};
use crate::{Broker, BrokerView, Effect, StreamId};

/// Maximum time that a forwarded MQTT message waits for this node to catch up on the Raft log.
const DEFERRED_WAIT_MAX: Duration = Duration::from_secs(1);

impl Broker {
    /// Updates the broker's set of peers after the cluster membership has changed.
    pub fn handle_members(&mut self, view: BrokerView<'_>) {
        let others = view.state.live_members().filter(|(id, _)| *id != self.config.node);
        let is_down = |status| matches!(status, MemberStatus::Down | MemberStatus::Cleaned);
        let peers = others.map(|(id, member)| (id, is_down(member.status))).collect();
        self.relay.set_peers(&peers, || self.rng.next_u64());
    }

    /// Records that the link to another node has come up or gone down.
    pub fn handle_link(&mut self, view: BrokerView<'_>, node: NodeId, up: bool) {
        self.relay.handle_link(view.now.instant, node, up);
        self.release_acks(view);
    }

    /// Handles a message from the broker on another node.
    pub fn handle_envelope(&mut self, view: BrokerView<'_>, from: NodeId, envelope: Envelope) {
        let Envelope(message) = envelope;
        let now = view.now.instant;
        match message {
            BrokerMessage::Batch { .. } | BrokerMessage::LookupRequest(_) => {
                for (age, item) in self.relay.handle_message(now, from, message, &self.routes) {
                    self.handle_item(view, age, item);
                }
            }
            BrokerMessage::Ack { .. } | BrokerMessage::LookupResponse(_) => {
                self.relay.handle_message(now, from, message, &self.routes);
                self.release_acks(view);
            }
            BrokerMessage::Query(number, query) => self.handle_query(view, from, number, &query),
            BrokerMessage::QueryResponse(number, json) => {
                self.handle_report(view, from, number, &json)
            }
        }
    }

    fn handle_item(&mut self, view: BrokerView<'_>, age: Duration, item: Item) {
        match item {
            Item::Publish(forwarded) => self.take_forwarded(view, age, *forwarded),
            Item::Connected { name, stamp, persistent } => {
                self.connected_elsewhere(view, &name, stamp, persistent);
            }
            Item::Subscribed(index) => self.subscribed_at = self.subscribed_at.max(index),
            Item::Add(_)
            | Item::Remove(_)
            | Item::End
            | Item::Clock(_)
            | Item::Begin(_)
            | Item::Version(_) => {}
        }
    }

    /// Sends all pending broker traffic to the other nodes. Call this each time the broker has
    /// finished handling a packet, a timeout or any other input. The resulting messages are then
    /// sent in one batch.
    pub fn flush_peers(&mut self, view: BrokerView<'_>) {
        self.deliver_deferred(view, view.state.applied_index());
        self.copies.take_up_to(view.state.applied_index());
        self.relay.work(view.now.instant, &self.routes);
        for (to, message) in self.relay.outgoing.drain(..) {
            self.effects.push_back(Effect::Send { to, envelope: Envelope(message) });
        }
    }

    /// Delivers a message to the subscribers on all nodes.
    pub(crate) fn deliver_everywhere(&mut self, view: BrokerView<'_>, message: &Arc<Message>) {
        self.deliver(view, message, Source::Client);
        self.forward_to_peers(view, message);
    }

    /// Forwards a message to the other nodes that have matching subscribers.
    pub(crate) fn forward_to_peers(&mut self, view: BrokerView<'_>, message: &Message) {
        if !self.relay.is_alone() {
            let nodes = self.relay.subscribed_peers(view.now.instant, &message.topic);
            self.forward(view, &nodes, message, None);
        }
    }

    /// Forwards a message to other nodes. The broker does not acknowledge the message to its
    /// publisher until the nodes in `to` have confirmed receipt.
    ///
    /// * `member`: see [`Forwarded::member`].
    pub(crate) fn forward(
        &mut self,
        view: BrokerView<'_>,
        to: &Targets,
        message: &Message,
        member: Option<(String, String)>,
    ) {
        if !to.is_empty() {
            let forwarded = Forwarded { member, ..self.forwarded(view, message) };
            self.send_forwarded(view, to, message, forwarded);
        }
    }

    /// Returns a message in the form in which it travels to all subscribers on another node.
    pub(crate) fn forwarded(&self, view: BrokerView<'_>, message: &Message) -> Forwarded {
        let lasts = message.expires_at.map(|at| at.since(view.now.wall).as_millis());
        Forwarded {
            message: MqttMessage {
                expires_at: None,
                lifetime: None,
                ..message.to_stored(false, None)
            },
            lasts_ms: lasts.and_then(|lasts| u64::try_from(lasts).ok()),
            after: self.retained.index_to_follow(view.state, message.topic.as_str()),
            member: None,
            copy_of: None,
            behind: self.retained.last_proposal(message.topic.as_str()),
        }
    }

    pub(crate) fn send_forwarded(
        &mut self,
        view: BrokerView<'_>,
        to: &Targets,
        message: &Message,
        forwarded: Forwarded,
    ) {
        let tickets = self.relay.forward(view.now.instant, to, forwarded);
        if message.qos > Qos::AtMostOnce
            && let Some(stream) = self.names.get(&message.publisher)
            && let Some(client) = self.clients.get_mut(stream)
        {
            client.tickets.extend(tickets);
        }
    }

    fn take_forwarded(&mut self, view: BrokerView<'_>, age: Duration, forwarded: Forwarded) {
        let Forwarded { message, lasts_ms, after, member, behind, copy_of } = forwarded;
        let Some(message) = Message::from_stored(&message) else { return };
        let left = lasts_ms.map(|lasts| Duration::from_millis(lasts).saturating_sub(age));
        let expires_at = left.map(|left| view.now.wall.saturating_add(left));
        // If the sending node's clock runs fast, that node overestimates the message's age.
        // Subtract 1/32 of the reported age as a margin for clock drift.
        let source = Source::Forwarded(view.now.instant.saturating_sub(age - age / 32));
        let message = Arc::new(Message { expires_at, ..message });
        if let Some(index) = copy_of {
            return self.take_copy(view, index, source, message);
        }
        let until = view.now.instant + DEFERRED_WAIT_MAX;
        self.deferred.push(Deferred { until, after, behind, source, member, message });
    }

    /// Called when a retained message has been committed. Retained messages travel through the Raft
    /// log, while ordinary messages are forwarded directly and can arrive sooner. To keep each
    /// topic in order, the broker buffers a forwarded message until all earlier retained messages
    /// are committed. `request` identifies the proposal that was just committed. This method
    /// releases the forwarded messages that were waiting for that proposal.
    pub(crate) fn follow_retained(&mut self, view: BrokerView<'_>, request: RequestId) {
        self.deferred.retained_committed(request);
        // One Raft log entry can hold several retained messages, and the broker might not have
        // delivered all of them yet. Pass the index of the previous entry, so that forwarded
        // messages keep waiting for the rest of the current entry's retained messages.
        self.deliver_deferred(view, view.state.applied_index().saturating_sub(1));
    }

    /// Delivers the buffered messages from other nodes. A forwarded message must not overtake a
    /// message that went through the Raft log. Each forwarded message therefore carries a Raft log
    /// index, and stays buffered until this node has applied that index. The wait ends early if the
    /// message's deadline passes, the buffer is full, or there is no quorum. `applied` is the index
    /// of the last entry applied so far. Messages on the same topic stay in order.
    fn deliver_deferred(&mut self, view: BrokerView<'_>, applied: u64) {
        for deferred in self.deferred.take_ready(view.now.instant, applied, self.quorum) {
            match deferred.member {
                Some((name, share)) => {
                    self.deliver_to_member(view, &deferred.message, &name, &share)
                }
                None => self.deliver(view, &deferred.message, deferred.source),
            }
        }
    }

    /// Generates a timestamp for a client's new connection, using the broker's logical clock. If
    /// the client is connected to two nodes, these timestamps determine which connection is newer.
    pub(crate) fn stamp(&mut self, view: BrokerView<'_>, name: &str) -> Stamp {
        let wall = u64::try_from(view.now.wall.unix_micros()).unwrap_or(0);
        let will = view.state.will(name).map_or(0, |will| will.stamp.count);
        self.relay.clock = self.relay.clock.max(will).saturating_add(1).max(wall);
        Stamp { count: self.relay.clock, node: self.config.node }
    }

    /// Notifies the other nodes that a client is connected to this node.
    pub(crate) fn claim(&mut self, view: BrokerView<'_>, stream: StreamId) {
        let Some(client) = self.clients.get(&stream) else { return };
        let Some(identity) = &client.identity else { return };
        let (name, stamp) = (identity.name.clone(), identity.stamp);
        let item = Item::Connected { name, stamp, persistent: client.persistent };
        self.relay.broadcast(view.now.instant, &item);
    }

    fn connected_elsewhere(
        &mut self,
        view: BrokerView<'_>,
        name: &str,
        stamp: Stamp,
        persistent: bool,
    ) {
        self.relay.clock = self.relay.clock.max(stamp.count);
        if persistent {
            self.opening.insert(view.state, name);
        }
        let Some(stream) = self.names.get(name).copied() else { return };
        let Some(client) = self.clients.get(&stream) else { return };
        // The same client is connected both here and on another node. If both connections request a
        // persistent session, the replicated state machine picks the winner. Return early, because
        // the timestamp comparison below might pick a different winner and close the wrong
        // connection.
        if persistent && client.persistent || planted_bugs::planted(Bug::TakeOverIgnored) {
            return;
        }
        if client.stamp() < Some(stamp) {
            self.end(view, stream, ReasonCode::SessionTakenOver);
        } else {
            self.claim(view, stream);
        }
    }
}
