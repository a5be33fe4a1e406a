//! Delivers a message to each client that has subscribed to its topic. Each client receives only
//! one copy, even if several of its subscriptions match. The delivery QoS is the minimum of the
//! publisher's QoS and the subscription's QoS.

use std::sync::Arc;

use clock::Instant;
use mqtt::{
    LOOKUP_BUDGET, Outgoing, Packet, Qos, ReasonCode, SendError, Session, SubscribeOptions,
};
use store::{Change, Command, EventRecord, MessageRef, State};

use crate::cluster::pending::Waiter;
use crate::connection::client::{Client, ClientSubscription, LoginPhase, UNSENT_BYTES_MAX};
use crate::delivery::events::Lookup;
use crate::message::{Message, QueuedMessage};
use crate::{Broker, BrokerView, DEQUEUE_AFTER, DEQUEUE_MAX, Incident, StreamId, Token};

/// Maximum number of messages that the broker loads from one client's replicated queue into memory.
const LOADED_MAX: usize = 64;
/// Maximum number of payload bytes buffered in memory for one client.
const WAITING_BYTES_MAX: usize = 8 << 20;
/// A smaller payload counts as small, in bytes.
const SMALL_BYTES: usize = 4_096;
/// While so many messages wait for a client, each acknowledgement allows one more in flight.
const BACKLOG_MIN: usize = 64;

/// The parts of a subscription that are needed to route a message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RouteOptions {
    options: SubscribeOptions,
    identifier: Option<u32>,
    /// The time at which the client subscribed.
    pub(crate) since: Instant,
}

impl RouteOptions {
    pub(crate) const fn of(subscribed: &ClientSubscription, since: Instant) -> Self {
        Self { options: subscribed.options, identifier: subscribed.identifier, since }
    }
}

/// The delivery options for one client, merged from all of that client's matching subscriptions.
pub(crate) struct Match {
    pub(crate) stream: StreamId,
    pub(crate) qos: Qos,
    pub(crate) retain_as_published: bool,
    pub(crate) identifiers: Vec<u32>,
}

/// Describes how a message reached this node's broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// The message was generated from an event in the event log. The value is the event's sequence
    /// number.
    Event(u64),
    /// The message was published by an MQTT client.
    Client,
    /// The message was forwarded by another node. The forwarded message was published no later than
    /// this instant.
    Forwarded(Instant),
    /// This node generated the message and did not record it in the event log. Such messages are
    /// not replicated, so they cannot be queued for persistent sessions.
    Notice,
}

/// [`is_full`] for each new message. Going through a long queue every time would make a slow client
/// slower still.
fn is_crowded(session: &Session<QueuedMessage>, limit: usize, is_small: bool) -> bool {
    let queued = session.state().queue.len();
    let skips_sum = is_small && queued < limit && queued > 16 && !queued.is_multiple_of(16);
    !skips_sum && is_full(session, limit)
}

/// Returns how many QoS 0 messages are dropped for a new message, and whether it is dropped itself.
fn make_room(client: &mut Client, limit: usize, qos: Qos, is_small: bool) -> (u64, bool) {
    let queue = &client.session.state().queue;
    let queued = queue.len();
    let may_have_qos0 = queued <= limit || queue.back().is_some_and(|it| it.qos == Qos::AtMostOnce);
    let full = is_crowded(&client.session, limit, is_small);
    if qos == Qos::AtMostOnce {
        let too_slow = full || !client.connection.is_writable();
        (u64::from(too_slow), too_slow)
    } else {
        let unread = if full && may_have_qos0 { client.session.drop_qos0() } else { 0 };
        (unread, full && unread == 0)
    }
}

impl Broker {
    /// Delivers a notice, which is a server-generated message that is not recorded in the event
    /// log. The message goes to this node's own subscribers, and to shared subscriptions anywhere
    /// in the cluster. The notice is not forwarded to ordinary subscribers on other nodes. The
    /// message is not replicated, so it cannot be queued for a persistent session. The broker
    /// cannot guarantee delivery of an unreplicated message, so persistent sessions receive it at
    /// QoS 0.
    pub fn handle_notice(&mut self, view: BrokerView<'_>, topic: &str, json: Vec<u8>) {
        if let Some(message) = Message::from_server(topic, json) {
            let message = Arc::new(message);
            self.deliver(view, &message, Source::Notice);
            self.deliver_shared(view, &message);
        }
    }

    /// Delivers new events from the event log to connected clients. The broker also caches the
    /// events in memory, because the queues of persistent sessions store only references to events.
    pub fn handle_events(&mut self, view: BrokerView<'_>, events: &[EventRecord]) {
        for record in events {
            if !self.routes.is_empty()
                && let Some(message) = Message::from_event(record).map(Arc::new)
            {
                let source = Source::Event(record.sequence);
                for found in self.matches(&message, source) {
                    if self.backlog.position(found.stream).is_none() {
                        self.deliver_to(view, &message, found, source);
                    }
                }
            }
            self.events.push(record);
        }
    }

    /// Handles a change to the replicated state that might affect MQTT clients.
    pub fn handle_change(&mut self, view: BrokerView<'_>, change: &Change) {
        match change {
            Change::MqttAccount(name) => self.handle_account_changed(view, name),
            Change::ClientTaken { client_id, fence, .. } => {
                self.handle_fenced(view, client_id, *fence, ReasonCode::SessionTakenOver);
            }
            // Only the node that the client was connected to knows which queued messages it has
            // sent. When the client starts a clean session, that node discards its saved
            // state for the client. The node keeps the in-flight message state when the client
            // resumes its session, even if the client resumes it on another node.
            Change::ClientOpened { client_id, present: false, .. } => {
                self.opening.remove(client_id);
                self.offline.discard(client_id);
                self.session_resumed(view, client_id, false);
            }
            Change::ClientOpened { client_id, node, .. } => {
                self.session_resumed(view, client_id, true);
                if *node != self.config.node {
                    self.offline.resumed_elsewhere(client_id);
                }
            }
            Change::ClientEnded { client_id, fence, .. } => {
                self.offline.discard(client_id);
                self.handle_fenced(view, client_id, *fence, ReasonCode::AdministrativeAction);
                self.session_resumed(view, client_id, false);
            }
            Change::ClientQueued { client_id, .. } => {
                if let Some(stream) = self.names.get(client_id).copied() {
                    self.load(view, stream);
                    self.settle(view, stream);
                }
            }
            Change::Will(name) => self.will_changed(view, name),
            Change::Device(_) | Change::DeviceQueue(_) | Change::Member(_) => {}
        }
    }

    /// Delivers a message to all connected clients that subscribe to its topic and are allowed to
    /// read that topic.
    pub(crate) fn deliver(&mut self, view: BrokerView<'_>, message: &Arc<Message>, source: Source) {
        for found in self.matches(message, source) {
            self.deliver_to(view, message, found, source);
        }
    }

    /// Delivers a message to one client, provided that the client is allowed to read the topic and
    /// is not too slow.
    pub(crate) fn deliver_to(
        &mut self,
        view: BrokerView<'_>,
        message: &Arc<Message>,
        found: Match,
        source: Source,
    ) {
        let Some(client) = self.clients.get_mut(&found.stream) else { return };
        let Some(identity) = &client.identity else { return };
        let is_light = source == Source::Notice && client.persistent;
        let qos = if is_light { Qos::AtMostOnce } else { found.qos };
        // Do not deliver QoS 1 and 2 messages directly to a persistent session, because the session
        // receives them through its replicated queue.
        if client.persistent && qos > Qos::AtMostOnce
            || !client.connection.is_open()
            || !identity.reads(view.state, message.topic.as_str())
        {
            return;
        }
        let is_small = message.payload.len() < SMALL_BYTES;
        let limit = self.config.session.max_queue;
        let (unread, too_slow) = match source {
            // Events can wait in the log, so they leave half of the queue to other messages.
            Source::Event(sequence) if is_crowded(&client.session, limit.div_ceil(2), is_small) => {
                return self.backlog.stop_at(found.stream, sequence);
            }
            Source::Event(_) => (0, false),
            Source::Client | Source::Forwarded(_) | Source::Notice => {
                make_room(client, limit, qos, is_small)
            }
        };
        let dropped = unread.max(too_slow.into());
        self.stats.count_too_slow(dropped, unread);
        client.dropped += dropped;
        if too_slow && !client.not_reading {
            self.incidents.push(Incident::NotReading { name: client.name().to_owned() });
        }
        client.not_reading = too_slow;
        if too_slow {
            return;
        }
        let queued = QueuedMessage {
            message: Arc::clone(message),
            deadline: message.deadline(view.now),
            position: None,
            subscription_ids: found.identifiers,
            retain: found.retain_as_published && message.retain,
        };
        client.session.enqueue_beyond_limit(queued, qos);
        if !core::mem::replace(&mut client.unflushed, true) {
            self.unflushed.push(found.stream);
        }
        self.pump(view, found.stream);
    }

    pub(crate) fn matches(&self, message: &Message, source: Source) -> Vec<Match> {
        let mut matches: Vec<Match> = Vec::new();
        for (stream, route) in self.routes.lookup(&message.topic, LOOKUP_BUDGET).matches {
            let own = || self.clients.get(&stream).is_some_and(|c| c.name() == message.publisher);
            let is_later = matches!(source, Source::Forwarded(at) if route.since > at);
            if is_later || route.options.no_local && own() {
                continue;
            }
            let qos = message.qos.min(route.options.qos);
            match matches.last_mut() {
                Some(last) if last.stream == stream => {
                    last.qos = last.qos.max(qos);
                    last.retain_as_published |= route.options.retain_as_published;
                    last.identifiers.extend(route.identifier);
                }
                Some(_) | None => matches.push(Match {
                    stream,
                    qos,
                    retain_as_published: route.options.retain_as_published,
                    identifiers: route.identifier.into_iter().collect(),
                }),
            }
        }
        matches
    }

    /// Sends queued messages to a client until the connection is no longer writable.
    pub(crate) fn pump(&mut self, view: BrokerView<'_>, stream: StreamId) {
        while self.send_waiting(view, stream)
            && (self.load_retained(view, stream) || self.load(view, stream))
        {}
        self.note_room(view, stream);
    }

    /// Sends the messages that are already in the client's in-memory queue. Returns whether more
    /// messages should be loaded from the replicated state.
    fn send_waiting(&mut self, view: BrokerView<'_>, stream: StreamId) -> bool {
        let Some(client) = self.clients.get_mut(&stream) else { return false };
        if !matches!(client.phase, LoginPhase::Open) {
            return false;
        }
        while client.connection.is_writable() {
            let next = client.session.state().queue.front();
            // In the queue the clients share an event, and in their buffers each has a copy.
            let is_event = next.is_some_and(|next| next.message.message.publisher.is_empty());
            if is_event && client.unsent_bytes >= UNSENT_BYTES_MAX {
                break;
            }
            let is_small = next.is_some_and(|next| {
                next.qos == Qos::AtLeastOnce && next.message.message.payload.len() < SMALL_BYTES
            });
            client.session.extend_window(if is_small { client.extra_inflight } else { 0 });
            let Some(outgoing) = client.session.poll_outgoing_as(QueuedMessage::stable_packet_id)
            else {
                break;
            };
            match outgoing {
                Outgoing::Pubrel(ack) => {
                    let _ = client.connection.send(view.now.instant, Packet::Pubrel(ack));
                }
                Outgoing::Publish { message, delivery } => {
                    let account = client.identity.as_ref().map(|identity| &identity.account);
                    let is_strict = account.is_some_and(|account| account.is_strict.is_some());
                    let sent = match message.packet(view.now.instant, delivery, is_strict) {
                        Some(publish) => {
                            client.connection.send(view.now.instant, Packet::Publish(publish))
                        }
                        // The message has expired. Discard it in the same way as a message that is
                        // too large to send.
                        None => Err(SendError::TooLarge { bytes: 0, limit: 0 }),
                    };
                    self.stats.count_sent(u64::from(sent.is_ok()));
                    if let (Err(SendError::TooLarge { .. }), Some(id)) =
                        (sent, delivery.packet_id())
                    {
                        forget(client, id, view.now.instant);
                    }
                }
            }
        }
        let has_more = client.fence.is_some() || !client.pending_retained.is_empty();
        has_more && client.session.state().queue.len() < LOADED_MAX / 2
    }

    /// Loads messages from a persistent session's replicated queue into memory. Returns whether any
    /// messages were loaded.
    pub(crate) fn load(&mut self, view: BrokerView<'_>, stream: StreamId) -> bool {
        let Some(client) = self.clients.get_mut(&stream) else { return false };
        if client.fence.is_none() || client.loading || !matches!(client.phase, LoginPhase::Open) {
            return false;
        }
        let name = client.name().to_owned();
        let mut loaded = false;
        while client.session.state().queue.len() < LOADED_MAX {
            let from = client.next_position;
            let Some((position, queued)) = view.state.client_queue(&name, from).next() else {
                break;
            };
            let message = match queued.pointer {
                MessageRef::Message(number) => {
                    let stored = view.state.message(number);
                    stored.and_then(|stored| Message::from_stored(&stored.message))
                }
                MessageRef::Event(sequence) => match self.events.lookup(stream, sequence) {
                    Lookup::Cached(record) => Message::from_event(record),
                    Lookup::Lost => None,
                    Lookup::Stalled => {
                        client.loading = true;
                        break;
                    }
                    Lookup::OnDisk => {
                        client.loading = true;
                        let read = self.events.begin_read(self.tokens.issue(), stream, sequence);
                        self.effects.push_back(read);
                        break;
                    }
                },
            };
            client.next_position = position + 1;
            // The account may have lost the right since the message was queued.
            let may_read = |message: &Message| {
                let reads = |session| view.state.session_reads(session, message.topic.as_str());
                view.state.client_session(&name).is_some_and(reads)
            };
            let Some(message) = message.filter(may_read) else {
                mark_acked(client, Some(position), view.now.instant);
                continue;
            };
            let marks = queued.options.map(|marks| (marks.identifiers, marks.retain));
            let (subscription_ids, retain) = marks.unwrap_or_default();
            let message = Arc::new(message);
            let entry = QueuedMessage {
                deadline: message.deadline(view.now),
                message,
                position: Some(position),
                subscription_ids,
                retain,
            };
            let qos = Qos::from_u8(queued.qos).unwrap_or(Qos::AtLeastOnce);
            if qos == Qos::AtMostOnce {
                mark_acked(client, Some(position), view.now.instant);
            }
            let _ = client.session.enqueue(entry, qos);
            loaded = true;
        }
        loaded
    }

    /// Handles event records that the I/O layer has read from disk. Returns `false` if the broker
    /// has no pending read with this `token`.
    pub fn handle_events_read(
        &mut self,
        view: BrokerView<'_>,
        token: Token,
        events: &[EventRecord],
    ) -> bool {
        if self.backlog_read(view, token, events) {
            return true;
        }
        let Some((stream, wanted)) = self.events.end_read(token) else { return false };
        if events.first().is_none_or(|record| record.sequence != wanted) {
            self.events.not_found(view, stream, wanted, events);
            return true;
        }
        self.events.extend(events);
        self.resume_loading(view, stream);
        self.events.trim();
        true
    }

    /// Handles a client's acknowledgement of a message.
    pub(crate) fn acked(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        release: impl FnOnce(&mut Session<QueuedMessage>) -> Option<QueuedMessage>,
    ) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        if let Some(queued) = release(&mut client.session) {
            mark_acked(client, queued.position, view.now.instant);
            // With a fixed window, a long round trip would make a quick client lose messages.
            if client.fence.is_none() && client.session.state().queue.len() >= BACKLOG_MIN {
                client.extra_inflight = client.extra_inflight.saturating_add(1);
            }
        }
        if client.acked.len() >= DEQUEUE_MAX {
            self.propose_dequeue(view, stream);
        }
    }

    /// Asks the cluster to remove acknowledged messages from the client's replicated queue.
    pub(crate) fn propose_dequeue(&mut self, view: BrokerView<'_>, stream: StreamId) {
        let Some(client) = self.clients.get_mut(&stream) else { return };
        let due = client.dequeue_at.is_some_and(|at| at <= view.now.instant);
        let all = client.acked.len() >= DEQUEUE_MAX || !client.connection.is_open();
        if !(due || all) {
            return;
        }
        client.dequeue_at = None;
        self.propose_qos2(stream, None);
        let Some(client) = self.clients.get_mut(&stream) else { return };
        let (Some(fence), false) = (client.fence, client.acked.is_empty()) else { return };
        let taken = core::mem::take(&mut client.acked);
        let client_id = client.name().to_owned();
        client.dequeuing.retain(|position| is_queued(view.state, &client_id, *position));
        client.dequeuing.extend(&taken);
        self.propose(Waiter::Nobody, Command::AckMessages { client_id, fence, taken });
    }
}

/// Returns whether a client's in-memory message queue is full. When the queue is full, the broker
/// drops new messages. The broker does not make room by evicting the oldest message. Evicting could
/// lose a message that the cluster has stored for a persistent session.
pub(crate) fn is_full(session: &Session<QueuedMessage>, limit: usize) -> bool {
    let queue = &session.state().queue;
    let sizes = queue.iter().map(|queued| queued.message.message.payload.len());
    queue.len() >= limit || sizes.sum::<usize>() >= WAITING_BYTES_MAX
}

/// Returns whether a message must be added to the queues of persistent sessions. For a retained
/// message with QoS 1 or 2, the result is always `true`, even if the topic has no subscribers
/// yet. This costs no extra Raft proposal, because every retained message is already stored through
/// the Raft log. A persistent session might subscribe to the topic just before the retained message
/// is committed. Queueing the message at commit time ensures that this new subscriber receives it.
///
/// * `lags`: whether this node is behind and has not yet applied a committed subscription change.
pub(crate) fn wants_queue(state: &State, message: &Message, lags: bool) -> bool {
    let wanted = || state.is_wanted(&message.topic, &message.publisher);
    message.qos > Qos::AtMostOnce && (message.retain || lags || wanted())
}

/// Returns whether a session's replicated queue still contains the message at the given position.
pub(crate) fn is_queued(state: &State, client_id: &str, position: u64) -> bool {
    state.client_queue(client_id, position).next().is_some_and(|(at, _)| at == position)
}

pub(crate) fn mark_acked(client: &mut Client, position: Option<u64>, now: Instant) {
    if let Some(position) = position {
        client.acked.push(position);
        client.dequeue_at.get_or_insert(now + DEQUEUE_AFTER);
    }
}

/// Discards a message that cannot be sent. The session marks the discarded message as delivered and
/// never retries it. Source: MQTT 5.0 §3.1.2.11.4.
fn forget(client: &mut Client, id: mqtt::PacketId, now: Instant) {
    let released = client.session.abandon(id);
    mark_acked(client, released.and_then(|queued| queued.position), now);
}
