//! Tracks the messages of one client's session in both directions, following the QoS 0, 1 and 2
//! protocols. A session is a plain value that can be persisted and moved to another node.
//!
//! A session outlives its connections. A session tracks the messages queued for the client, and the
//! packet ids of the messages in flight. A session also tracks the incoming QoS 2 packet ids that
//! the client has not released yet. The caller identifies each message by a handle of type `M`. The
//! session does not store the contents of messages. A message is sent again only after a reconnect.
//! There is no retry timer: MQTT 5.0 forbids resending on an open connection, and MQTT 3.1.1 does
//! not require it. Given the same inputs, an MQTT session always ends up in the same state.
//! Sessions can therefore be part of the Raft state machine without making the replicas diverge.
//! Source: MQTT 5.0 §4.3, §4.4, §4.6, §4.9.

use std::collections::{BTreeSet, VecDeque};

use planted_bugs::Bug;

use crate::packet::{Ack, Delivery, PacketId, PacketKind, Qos};
use crate::{ReasonCode, SessionError};

/// The highest packet id that [`Session::poll_outgoing_as`] picks by itself.
pub const OWN_PACKET_ID_MAX: u16 = 0x7FFF;

/// Limits of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionLimits {
    /// Maximum number of QoS 1 and 2 messages that can be in flight to the client at once. This
    /// limit must be less than 65,000, or 32,000 with [`Session::poll_outgoing_as`]. The effective
    /// limit is lower if the client's receive maximum is lower.
    pub max_inflight: u16,
    /// Maximum number of incoming QoS 2 packet ids that can be awaiting a PUBREL. The default limit
    /// is 65,535, because an MQTT 3.1.1 client is allowed to have every packet id in flight at
    /// once. This high limit is affordable, because a pending packet id occupies only a few bytes
    /// of memory.
    pub max_awaiting_rel: usize,
    /// Maximum number of messages queued for sending, at least 1. If the queue is full, the session
    /// drops the oldest queued message.
    pub max_queue: usize,
    /// Whether the session keeps QoS 0 messages while the client is not connected.
    pub store_qos0: bool,
}

impl Default for SessionLimits {
    fn default() -> Self {
        Self { max_inflight: 32, max_awaiting_rel: 65_535, max_queue: 1_000, store_qos0: true }
    }
}

/// The persistent part of a session. Another node needs this state to resume the session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionState<M> {
    /// The packet id that was used last, or 0 if none was used yet.
    pub last_packet_id: u16,
    /// Messages in flight to the client, in the order in which they were first sent.
    pub inflight: VecDeque<Inflight<M>>,
    /// Messages queued for sending, oldest first.
    pub queue: VecDeque<Queued<M>>,
    /// QoS 2 packet ids that the client has not released yet.
    pub awaiting_rel: BTreeSet<PacketId>,
    /// Number of messages that were dropped because the queue was full or the client was not
    /// connected.
    pub dropped: u64,
}

impl<M> Default for SessionState<M> {
    fn default() -> Self {
        Self {
            last_packet_id: 0,
            inflight: VecDeque::new(),
            queue: VecDeque::new(),
            awaiting_rel: BTreeSet::new(),
            dropped: 0,
        }
    }
}

/// A message that is queued for sending.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Queued<M> {
    /// A handle that the caller uses to look up the message. The session does not store the message
    /// itself.
    pub message: M,
    /// The quality of service of the message.
    pub qos: Qos,
}

/// A message in flight: it was sent, and its delivery is not complete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inflight<M> {
    /// Packet id of the message. The packet id belongs to this message until the delivery is
    /// complete.
    pub packet_id: PacketId,
    /// The stage that the delivery of the message has reached.
    pub stage: Stage<M>,
}

/// The stage that the delivery of a message has reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stage<M> {
    /// A QoS 1 message was sent, and a PUBACK will complete its delivery.
    AwaitPuback(M),
    /// A QoS 2 message has been sent, and the session is waiting for the client's PUBREC.
    AwaitPubrec(M),
    /// The client has received the QoS 2 message, and a PUBREL was sent. A PUBCOMP will release the
    /// packet id.
    AwaitPubcomp,
}

/// A packet that must be sent to the client now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outgoing<M> {
    /// Send a PUBLISH with this message.
    Publish {
        /// The handle that the caller passed to `enqueue` to identify this message.
        message: M,
        /// QoS, packet id and DUP flag of the message.
        delivery: Delivery,
    },
    /// A PUBREL that must be sent again.
    Pubrel(Ack),
}

/// Tells the caller what to do with a message from the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Incoming {
    /// The message is new, so deliver it and then acknowledge it.
    New,
    /// A repeated QoS 2 message: acknowledge it, but do not deliver it again.
    Duplicate,
}

/// Tells the caller what to do after the session has handled a PUBREC from the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acked<M> {
    /// The message that the client has received or rejected. The session no longer needs this
    /// message, so the caller can delete the message's contents from its own storage.
    pub released: Option<M>,
    /// The PUBREL that must be sent, if there is one.
    pub pubrel: Option<Ack>,
}

/// The session of one client. [`SessionState`] is the part of a session that must be persisted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session<M> {
    limits: SessionLimits,
    state: SessionState<M>,
    /// Maximum number of messages in flight on the current connection. `None` while there is no
    /// connection.
    window: Option<usize>,
    /// The receive maximum of the current connection.
    receive_maximum: u16,
    /// Packet ids of the messages that the session must resend on the current connection.
    resend: VecDeque<PacketId>,
    /// Packet ids that a client uses for SUBSCRIBE and UNSUBSCRIBE on the current connection.
    reserved: BTreeSet<PacketId>,
    /// Whether the other end of the connection has resumed its session, and so might resend packets
    /// from an earlier connection.
    recovers: bool,
}

impl<M: Clone> Session<M> {
    /// Creates a new session.
    pub fn new(limits: SessionLimits) -> Self {
        Self::unconnected(limits, SessionState::default())
    }

    /// Restores a stored session. The restored session starts out disconnected.
    ///
    /// * Errors: if `state` contains two messages with the same packet id.
    pub fn restore(limits: SessionLimits, state: SessionState<M>) -> Result<Self, SessionError> {
        let mut ids = BTreeSet::new();
        for inflight in &state.inflight {
            if !ids.insert(inflight.packet_id) {
                return Err(SessionError::PacketIdTwice { packet_id: inflight.packet_id });
            }
        }
        Ok(Self::unconnected(limits, state))
    }

    fn unconnected(limits: SessionLimits, state: SessionState<M>) -> Self {
        let (resend, reserved) = (VecDeque::new(), BTreeSet::new());
        Self { limits, state, window: None, receive_maximum: 0, resend, reserved, recovers: false }
    }

    /// Returns the part of the session that must be persisted.
    pub fn state(&self) -> &SessionState<M> {
        &self.state
    }

    /// Consumes the session, and returns the part that must be persisted.
    pub fn into_state(self) -> SessionState<M> {
        self.state
    }

    /// Whether the session is idle: it has no queued messages, no messages in flight, and no packet
    /// ids awaiting PUBREL.
    pub fn is_idle(&self) -> bool {
        let state = &self.state;
        state.inflight.is_empty() && state.queue.is_empty() && state.awaiting_rel.is_empty()
    }

    /// Notifies the session that its client has connected. The session then resends all in-flight
    /// messages, in order.
    ///
    /// * `receive_maximum`: the receive maximum of the client, from
    ///   [`crate::Connection::receive_maximum`].
    pub fn connected(&mut self, receive_maximum: u16) {
        self.receive_maximum = receive_maximum;
        self.window = Some(usize::from(self.limits.max_inflight.min(receive_maximum)));
        self.resend = self.state.inflight.iter().map(|inflight| inflight.packet_id).collect();
        if planted_bugs::planted(Bug::NotSentAgain) {
            self.resend.clear();
        }
    }

    /// Allows `extra` messages in flight beyond [`SessionLimits::max_inflight`], as far as the
    /// receive maximum does. It holds until the connection ends.
    pub fn extend_window(&mut self, extra: u8) {
        let window = self.limits.max_inflight.saturating_add(extra.into());
        self.window = self.window.and(Some(window.min(self.receive_maximum).into()));
    }

    /// Records that the other end of the connection has resumed its session from an earlier
    /// connection. After a session is resumed, the other end might resend old packets, so an
    /// unknown packet id is not an error. Source: MQTT 5.0 §3.6.2.1, §3.7.2.1.
    pub fn resumed(&mut self) {
        self.recovers = true;
    }

    /// Builds the acknowledgement for a packet with an unknown packet id.
    fn unknown(&self, packet_id: PacketId) -> Ack {
        let mismatch = ReasonCode::PacketIdentifierNotFound;
        Ack::new(packet_id, if self.recovers { ReasonCode::Success } else { mismatch })
    }

    /// Informs the session that its connection has ended.
    pub fn disconnected(&mut self) {
        (self.window, self.receive_maximum) = (None, 0);
        self.recovers = false;
        self.resend.clear();
        self.reserved.clear();
        if !self.limits.store_qos0 {
            self.state.dropped += self.drop_qos0();
        }
    }

    /// Queues a message for the client.
    ///
    /// * Returns the message that had to be dropped, if any. A full queue drops its oldest message.
    ///   If the client is offline and `store_qos0` is false, a new QoS 0 message is dropped instead
    ///   of being queued.
    #[must_use = "the content of a dropped message must be deleted"]
    pub fn enqueue(&mut self, message: M, qos: Qos) -> Option<M> {
        if qos == Qos::AtMostOnce && self.window.is_none() && !self.limits.store_qos0 {
            self.state.dropped += 1;
            return Some(message);
        }
        let dropped = if self.state.queue.len() >= self.limits.max_queue.max(1) {
            self.state.dropped += 1;
            self.state.queue.pop_front().map(|queued| queued.message)
        } else {
            None
        };
        self.state.queue.push_back(Queued { message, qos });
        dropped
    }

    /// Queues a message even if the queue is full. The caller keeps a limit of its own.
    pub fn enqueue_beyond_limit(&mut self, message: M, qos: Qos) {
        self.state.queue.push_back(Queued { message, qos });
    }

    /// Drops the queued QoS 0 messages to make room, and returns how many were dropped.
    pub fn drop_qos0(&mut self) -> u64 {
        let before = self.state.queue.len();
        self.state.queue.retain(|queued| queued.qos != Qos::AtMostOnce);
        (before - self.state.queue.len()) as u64
    }

    /// Returns the next packet to send. Returns `None` if nothing is queued, if there is no
    /// connection, or if too many messages are unacknowledged. The session assumes that the
    /// returned packet is sent, so call this only while the connection is writable.
    pub fn poll_outgoing(&mut self) -> Option<Outgoing<M>> {
        self.next_outgoing(|_| None, u16::MAX)
    }

    /// Like [`Self::poll_outgoing`], but lets the caller choose the packet id of a new QoS 2
    /// message. The chosen ids must be above [`OWN_PACKET_ID_MAX`]. If `id_of` returns `None`, the
    /// session picks an id up to that limit. If the chosen id is in use, the message waits.
    pub fn poll_outgoing_as(
        &mut self,
        id_of: impl FnOnce(&M) -> Option<PacketId>,
    ) -> Option<Outgoing<M>> {
        self.next_outgoing(id_of, OWN_PACKET_ID_MAX)
    }

    fn next_outgoing(
        &mut self,
        id_of: impl FnOnce(&M) -> Option<PacketId>,
        id_max: u16,
    ) -> Option<Outgoing<M>> {
        let window = self.window?;
        let under_way = self.state.inflight.len() - self.resend.len();
        if let Some(packet_id) = self.resend.front().copied() {
            if under_way >= window {
                return None;
            }
            self.resend.pop_front();
            return self.send_again(packet_id);
        }
        let next = self.state.queue.front()?;
        if next.qos > Qos::AtMostOnce && under_way >= window {
            return None;
        }
        let chosen = id_of(&next.message).filter(|_| next.qos == Qos::ExactlyOnce);
        if chosen.is_some_and(|id| !self.is_free(id)) {
            return None;
        }
        let Queued { message, qos } = self.state.queue.pop_front()?;
        let dup = false;
        let (delivery, stage) = match qos {
            Qos::AtMostOnce => {
                return Some(Outgoing::Publish { message, delivery: Delivery::AtMostOnce });
            }
            Qos::AtLeastOnce => {
                let packet_id = self.next_packet_id(id_max);
                let delivery = Delivery::AtLeastOnce { packet_id, dup };
                (delivery, Inflight { packet_id, stage: Stage::AwaitPuback(message.clone()) })
            }
            Qos::ExactlyOnce => {
                let packet_id = chosen.unwrap_or_else(|| self.next_packet_id(id_max));
                let delivery = Delivery::ExactlyOnce { packet_id, dup };
                (delivery, Inflight { packet_id, stage: Stage::AwaitPubrec(message.clone()) })
            }
        };
        self.state.inflight.push_back(stage);
        Some(Outgoing::Publish { message, delivery })
    }

    fn send_again(&self, packet_id: PacketId) -> Option<Outgoing<M>> {
        let dup = true;
        let at = self.position(packet_id)?;
        Some(match &self.state.inflight[at].stage {
            Stage::AwaitPuback(message) => Outgoing::Publish {
                message: message.clone(),
                delivery: Delivery::AtLeastOnce { packet_id, dup },
            },
            Stage::AwaitPubrec(message) => Outgoing::Publish {
                message: message.clone(),
                delivery: Delivery::ExactlyOnce { packet_id, dup },
            },
            Stage::AwaitPubcomp => Outgoing::Pubrel(Ack::new(packet_id, ReasonCode::Success)),
        })
    }

    fn position(&self, packet_id: PacketId) -> Option<usize> {
        self.state.inflight.iter().position(|inflight| inflight.packet_id == packet_id)
    }

    /// Reserves a packet id for a client's SUBSCRIBE or UNSUBSCRIBE. The packet id stays reserved
    /// until the caller releases it or the connection ends.
    pub(crate) fn reserve(&mut self) -> PacketId {
        let packet_id = self.next_packet_id(u16::MAX);
        self.reserved.insert(packet_id);
        packet_id
    }

    /// Releases a reserved packet id. Returns true if the packet id was reserved.
    pub(crate) fn release(&mut self, packet_id: PacketId) -> bool {
        self.reserved.remove(&packet_id)
    }

    /// Returns the next packet id up to `id_max` that is not in use.
    fn next_packet_id(&mut self, id_max: u16) -> PacketId {
        let used = self.state.inflight.len() + self.reserved.len();
        assert!(used < usize::from(id_max), "the bounds leave an id free");
        loop {
            self.state.last_packet_id = self.state.last_packet_id % id_max + 1;
            if let Some(packet_id) = PacketId::new(self.state.last_packet_id)
                && self.is_free(packet_id)
            {
                return packet_id;
            }
        }
    }

    fn is_free(&self, packet_id: PacketId) -> bool {
        self.position(packet_id).is_none() && !self.reserved.contains(&packet_id)
    }

    fn remove(&mut self, at: usize) -> Stage<M> {
        let Inflight { packet_id, stage } = self.state.inflight.remove(at).expect("a position");
        self.resend.retain(|id| *id != packet_id);
        stage
    }

    /// Returns the stage of the message in flight that has this packet id.
    pub fn stage(&self, packet_id: PacketId) -> Option<&Stage<M>> {
        Some(&self.state.inflight[self.position(packet_id)?].stage)
    }

    /// Whether an acknowledgement names a message in flight that needs another kind of
    /// acknowledgement. The delivery of that message could never end. An unknown packet id is not
    /// wrong, because it can belong to an earlier connection.
    pub fn is_wrong_ack(&self, kind: PacketKind, packet_id: PacketId) -> bool {
        self.stage(packet_id).is_some_and(|stage| match stage {
            Stage::AwaitPuback(_) => kind != PacketKind::Puback,
            Stage::AwaitPubrec(_) => kind != PacketKind::Pubrec,
            Stage::AwaitPubcomp => kind == PacketKind::Puback,
        })
    }

    /// Handles a PUBACK: the client has received a QoS 1 message. The message is not sent again,
    /// even if the PUBACK contains an error code (§4.3.2).
    ///
    /// * Returns the acknowledged message's handle, which the caller originally passed to
    ///   `enqueue`. The caller can now delete the message's contents from its own storage.
    /// * Errors: if no in-flight QoS 1 message has this packet id. The caller decides whether to
    ///   report the error to the client or to ignore the packet.
    pub fn handle_puback(&mut self, packet_id: PacketId) -> Result<M, SessionError> {
        let at = self.position(packet_id);
        let is_qos1 = |at: &usize| matches!(self.state.inflight[*at].stage, Stage::AwaitPuback(_));
        let at = at.filter(is_qos1).ok_or(SessionError::UnknownPacketId { packet_id })?;
        match self.remove(at) {
            Stage::AwaitPuback(message) => Ok(message),
            Stage::AwaitPubrec(_) | Stage::AwaitPubcomp => {
                Err(SessionError::UnknownPacketId { packet_id })
            }
        }
    }

    /// Handles a PUBREC: the client has received a QoS 2 message, or has permanently rejected it
    /// with an error code.
    pub fn handle_pubrec(&mut self, packet_id: PacketId, reason: ReasonCode) -> Acked<M> {
        let unknown = Acked { released: None, pubrel: Some(self.unknown(packet_id)) };
        let Some(at) = self.position(packet_id) else { return unknown };
        let pubrel = Some(Ack::new(packet_id, ReasonCode::Success));
        match &mut self.state.inflight[at].stage {
            Stage::AwaitPuback(_) => unknown,
            Stage::AwaitPubcomp => Acked { released: None, pubrel },
            stage @ Stage::AwaitPubrec(_) => {
                let before = core::mem::replace(stage, Stage::AwaitPubcomp);
                let released = match before {
                    Stage::AwaitPubrec(message) => Some(message),
                    Stage::AwaitPuback(_) | Stage::AwaitPubcomp => None,
                };
                if reason.is_error() {
                    self.remove(at);
                    return Acked { released, pubrel: None };
                }
                self.resend.retain(|id| *id != packet_id);
                Acked { released, pubrel }
            }
        }
    }

    /// Handles a PUBCOMP, which releases the packet id of a QoS 2 message.
    ///
    /// * Errors: if the packet id is not in use, or if the client has not received the message yet.
    pub fn handle_pubcomp(&mut self, packet_id: PacketId) -> Result<(), SessionError> {
        match self.position(packet_id) {
            Some(at) if matches!(self.state.inflight[at].stage, Stage::AwaitPubcomp) => {
                self.remove(at);
                Ok(())
            }
            Some(_) | None => Err(SessionError::UnknownPacketId { packet_id }),
        }
    }

    /// Removes a message that cannot be sent. Call this after [`Self::poll_outgoing`] has returned
    /// the message. For example, a message cannot be sent if it is larger than the client accepts.
    /// Such a message is treated as delivered (MQTT 5.0 §3.1.2.11.4).
    ///
    /// * Returns the handle of the removed message. The caller can now delete the message's
    ///   contents from its own storage. Returns `None` if no message has this packet id.
    pub fn abandon(&mut self, packet_id: PacketId) -> Option<M> {
        match self.remove(self.position(packet_id)?) {
            Stage::AwaitPuback(message) | Stage::AwaitPubrec(message) => Some(message),
            Stage::AwaitPubcomp => None,
        }
    }

    /// Handles a PUBLISH from the client, and returns whether the message is new or a duplicate of
    /// an earlier QoS 2 message. The session remembers the packet id of a QoS 2 message until the
    /// client releases it. Persist the session state together with the message before sending the
    /// PUBREC.
    ///
    /// * Errors: [`SessionError::TooManyAwaitingRel`] if the session cannot remember another packet
    ///   id. After this error, either close the connection or send a PUBREC with the reason code
    ///   [`ReasonCode::QuotaExceeded`].
    pub fn handle_publish(&mut self, delivery: Delivery) -> Result<Incoming, SessionError> {
        let packet_id = match delivery {
            Delivery::AtMostOnce | Delivery::AtLeastOnce { .. } => return Ok(Incoming::New),
            Delivery::ExactlyOnce { packet_id, .. } => packet_id,
        };
        if self.state.awaiting_rel.contains(&packet_id) {
            return Ok(Incoming::Duplicate);
        }
        let limit = self.limits.max_awaiting_rel;
        if self.state.awaiting_rel.len() >= limit {
            return Err(SessionError::TooManyAwaitingRel { limit });
        }
        self.state.awaiting_rel.insert(packet_id);
        Ok(Incoming::New)
    }

    /// Releases the packet id of a QoS 2 message that the caller cannot accept. Call this method
    /// when sending a PUBREC with an error code, because such a PUBREC ends the delivery.
    pub fn refuse_publish(&mut self, packet_id: PacketId) {
        self.state.awaiting_rel.remove(&packet_id);
    }

    /// Handles a PUBREL: the client releases the packet id of a QoS 2 message.
    ///
    /// * Returns the PUBCOMP to send.
    pub fn handle_pubrel(&mut self, packet_id: PacketId) -> Ack {
        if self.state.awaiting_rel.remove(&packet_id) {
            Ack::new(packet_id, ReasonCode::Success)
        } else {
            self.unknown(packet_id)
        }
    }
}
