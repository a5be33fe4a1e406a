//! Saves the in-flight message state of a persistent session after its client disconnects from this
//! node. The replicated state contains a persistent session's queue, but does not record which of
//! the queued messages have been sent.

use std::collections::{BTreeMap, BTreeSet};

use mqtt::{Inflight, PacketId, Session, SessionLimits, SessionState, Stage};
use store::State;

use crate::BrokerView;
use crate::connection::client::Client;
use crate::delivery::deliver::{is_queued, mark_acked};
use crate::message::QueuedMessage;
use crate::session::qos2;

/// The broker remembers the in-flight messages of at most this many disconnected clients.
const OFFLINE_MAX: usize = 10_000;

/// When the client of a persistent session disconnects from this node, the state of its
/// in-flight messages is saved here. The map key is the session name.
#[derive(Debug, Default)]
pub(crate) struct OfflineSessions(BTreeMap<String, OfflineState>);

impl OfflineSessions {
    /// Saves the state of a client that has disconnected, if there is room.
    pub(crate) fn save(&mut self, name: String, client: Client, fence: u64) {
        if self.0.len() < OFFLINE_MAX {
            let offline = OfflineState {
                state: client.session.into_state(),
                acked: client.dequeuing,
                elsewhere: false,
                fence,
            };
            self.0.insert(name, offline);
        }
    }

    /// Restores a client's session from what this node has saved and what the cluster has stored.
    pub(crate) fn resume(
        &mut self,
        view: BrokerView<'_>,
        client: &mut Client,
        limits: SessionLimits,
    ) {
        let name = client.name();
        let parts = self.0.remove(name).map(|offline| offline.into_parts(view.state, name));
        let (mut state, taken) = parts.unwrap_or_default();
        if let Some(stored) = view.state.client_session(name) {
            qos2::resume(&mut state, stored.qos2.awaiting_comp());
        }
        if let Ok(session) = Session::restore(limits, state) {
            let last = taken.last().copied().unwrap_or(0);
            client.next_position = 1 + last_position(&session).max(last);
            client.session = session;
        }
        for position in taken {
            mark_acked(client, Some(position), view.now.instant);
        }
    }

    pub(crate) fn discard(&mut self, name: &str) {
        self.0.remove(name);
    }

    /// Notes that a client has resumed its session on another node.
    pub(crate) fn resumed_elsewhere(&mut self, name: &str) {
        if let Some(offline) = self.0.get_mut(name) {
            offline.elsewhere = true;
        }
    }

    /// Compares the sessions with a snapshot that this node has installed.
    pub(crate) fn restored(&mut self, state: &State) {
        // The snapshot might hide that a client was connected to another node.
        self.0.retain(|name, offline| {
            let session = state.client_session(name);
            offline.elsewhere |= session.is_some_and(|session| session.fence != offline.fence);
            session.is_some()
        });
    }

    /// Forgets that a QoS 2 message with this packet ID was received. If the client resends the
    /// message, the broker treats it as a new message.
    pub(crate) fn forget_received(&mut self, name: &str, packet_id: PacketId) {
        if let Some(offline) = self.0.get_mut(name) {
            offline.state.awaiting_rel.remove(&packet_id);
        }
    }
}

/// A persistent session whose client has disconnected from this node.
#[derive(Debug)]
struct OfflineState {
    state: SessionState<QueuedMessage>,
    /// Queue positions of the messages that the client has acknowledged on this node. Another node
    /// might take over the session before the cluster has committed these acknowledgements. A
    /// message stays in the queue until its acknowledgement is committed.
    acked: BTreeSet<u64>,
    /// Whether the client has connected to another node after it left this node. The client might
    /// have acknowledged messages on another node, which would make this struct out of date.
    elsewhere: bool,
    /// The fencing token of the connection that has ended.
    fence: u64,
}

impl OfflineState {
    /// Returns the saved session state, together with the queue positions of acknowledged messages.
    /// If the client has connected to another node in the meantime, it might have acknowledged
    /// messages there. In that case, this method discards the saved messages that have since been
    /// removed from the session's replicated queue.
    fn into_parts(
        self,
        log: &State,
        client_id: &str,
    ) -> (SessionState<QueuedMessage>, BTreeSet<u64>) {
        let Self { mut state, acked: mut taken, elsewhere, .. } = self;
        taken.retain(|position| is_queued(log, client_id, *position));
        if elsewhere {
            let is_in_memory = |position: Option<u64>| {
                position.is_some_and(|position| is_queued(log, client_id, position))
            };
            state.inflight.retain(|inflight| is_in_memory(position_of(inflight)));
            state.queue.retain(|queued| is_in_memory(queued.message.position));
            state.awaiting_rel.clear();
        }
        (state, taken)
    }
}

/// Returns the highest queue position among the session's in-memory messages. Returns 0 if none of
/// these messages came from the session's replicated queue.
fn last_position(session: &Session<QueuedMessage>) -> u64 {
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
