//! Saves the in-flight message state of a persistent session after its client disconnects from this
//! node. The replicated state contains a persistent session's queue, but does not record which of
//! the queued messages have been sent.

use std::collections::{BTreeMap, BTreeSet};

use mqtt::{Inflight, PacketId, Session, SessionState, Stage};
use store::State;

use super::deliver::is_queued;
use super::message::Held;

/// A persistent session whose client has disconnected from this node.
#[derive(Debug)]
pub(super) struct Parked {
    state: SessionState<Held>,
    /// Queue positions of the messages that the client has acknowledged on this node. Another node
    /// might take over the session before the cluster has committed these acknowledgements. A
    /// message stays in the queue until its acknowledgement is committed.
    taken: BTreeSet<u64>,
    /// The position in the replicated queue of each QoS 2 message that awaits a PUBCOMP.
    releasing: BTreeMap<PacketId, u64>,
    /// Whether the client has connected to another node after it left this node. The client might
    /// have acknowledged messages on another node, which would make this struct out of date.
    pub(super) elsewhere: bool,
    /// The fencing token of the connection that has ended.
    pub(super) fence: u64,
}

impl Parked {
    pub(super) const fn new(
        state: SessionState<Held>,
        taken: BTreeSet<u64>,
        releasing: BTreeMap<PacketId, u64>,
        fence: u64,
    ) -> Self {
        Self { state, taken, releasing, elsewhere: false, fence }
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
    ) -> (SessionState<Held>, BTreeSet<u64>, BTreeMap<PacketId, u64>) {
        let Self { mut state, mut taken, mut releasing, elsewhere, .. } = self;
        taken.retain(|place| is_queued(log, client_id, *place));
        if elsewhere {
            let is_held =
                |place: Option<u64>| place.is_some_and(|place| is_queued(log, client_id, place));
            releasing.retain(|_, place| is_held(Some(*place)));
            state
                .inflight
                .retain(|one| is_held(place_of(one)) || releasing.contains_key(&one.packet_id));
            state.queue.retain(|queued| is_held(queued.message.place));
            state.awaiting_rel.clear();
        }
        (state, taken, releasing)
    }
}

/// Returns the highest queue position among the session's in-memory messages. Returns 0 if none of
/// these messages came from the session's replicated queue.
pub(super) fn last_place(session: &Session<Held>) -> u64 {
    let state = session.state();
    let queued = state.queue.iter().filter_map(|queued| queued.message.place);
    let inflight = state.inflight.iter().filter_map(place_of);
    queued.chain(inflight).max().unwrap_or(0)
}

const fn place_of(inflight: &Inflight<Held>) -> Option<u64> {
    match &inflight.stage {
        Stage::AwaitPuback(held) | Stage::AwaitPubrec(held) => held.place,
        Stage::AwaitPubcomp => None,
    }
}
