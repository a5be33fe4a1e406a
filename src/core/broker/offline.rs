//! Saves the in-flight message state of a persistent session after its client disconnects from this
//! node. The replicated state contains a persistent session's queue, but does not record which of
//! the queued messages have been sent.

use std::collections::{BTreeMap, BTreeSet};

use mqtt::{Inflight, PacketId, Session, SessionState, Stage};
use store::State;

use super::deliver::is_queued;
use super::message::QueuedMessage;

/// A persistent session whose client has disconnected from this node.
#[derive(Debug)]
pub(super) struct OfflineState {
    state: SessionState<QueuedMessage>,
    /// Queue positions of the messages that the client has acknowledged on this node. Another node
    /// might take over the session before the cluster has committed these acknowledgements. A
    /// message stays in the queue until its acknowledgement is committed.
    acked: BTreeSet<u64>,
    /// The position in the replicated queue of each QoS 2 message that awaits a PUBCOMP.
    releasing: BTreeMap<PacketId, u64>,
    /// Whether the client has connected to another node after it left this node. The client might
    /// have acknowledged messages on another node, which would make this struct out of date.
    pub(super) elsewhere: bool,
    /// The fencing token of the connection that has ended.
    pub(super) fence: u64,
}

impl OfflineState {
    pub(super) const fn new(
        state: SessionState<QueuedMessage>,
        taken: BTreeSet<u64>,
        releasing: BTreeMap<PacketId, u64>,
        fence: u64,
    ) -> Self {
        Self { state, acked: taken, releasing, elsewhere: false, fence }
    }

    /// Forgets that a QoS 2 message with this packet ID was received. If the client resends the
    /// message, the broker treats it as a new message.
    pub(super) fn forget_received(&mut self, packet_id: PacketId) {
        self.state.awaiting_rel.remove(&packet_id);
    }

    /// Returns the saved session state, together with the queue positions of acknowledged and
    /// partly acknowledged messages. The `BTreeSet` lists the acknowledged messages, and the
    /// `BTreeMap` lists the QoS 2 messages that await a PUBCOMP. If the client has connected to
    /// another node in the meantime, it might have acknowledged messages there. In that case, this
    /// method discards the saved messages that have since been removed from the session's
    /// replicated queue.
    pub(super) fn into_parts(
        self,
        log: &State,
        client_id: &str,
    ) -> (SessionState<QueuedMessage>, BTreeSet<u64>, BTreeMap<PacketId, u64>) {
        let Self { mut state, acked: mut taken, mut releasing, elsewhere, .. } = self;
        taken.retain(|position| is_queued(log, client_id, *position));
        if elsewhere {
            let is_in_memory = |position: Option<u64>| {
                position.is_some_and(|position| is_queued(log, client_id, position))
            };
            releasing.retain(|_, position| is_in_memory(Some(*position)));
            state.inflight.retain(|one| {
                is_in_memory(position_of(one)) || releasing.contains_key(&one.packet_id)
            });
            state.queue.retain(|queued| is_in_memory(queued.message.position));
            state.awaiting_rel.clear();
        }
        (state, taken, releasing)
    }
}

/// Returns the highest queue position among the session's in-memory messages. Returns 0 if none of
/// these messages came from the session's replicated queue.
pub(super) fn last_position(session: &Session<QueuedMessage>) -> u64 {
    let state = session.state();
    let queued = state.queue.iter().filter_map(|queued| queued.message.position);
    let inflight = state.inflight.iter().filter_map(position_of);
    queued.chain(inflight).max().unwrap_or(0)
}

const fn position_of(inflight: &Inflight<QueuedMessage>) -> Option<u64> {
    match &inflight.stage {
        Stage::AwaitPuback(queued) | Stage::AwaitPubrec(queued) => queued.position,
        Stage::AwaitPubcomp => None,
    }
}
