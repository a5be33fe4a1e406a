//! A failure detector that determines which cluster members are alive, using direct and indirect
//! pings.
//!
//! Any byte received from a member is evidence that the member is alive. The node pings a member
//! that has become silent. If the member does not answer the ping, it is *suspected*. When a member
//! becomes suspected, the detector reports this immediately and asks two other members to ping it.
//! A member is declared *down* when it has shown no sign of life for the failure timeout
//! (`cluster.ticktime`). Any sign of life from a suspected or down member marks that member as
//! alive again. The algorithm is SWIM (Das, Gupta, Motivala 2002) without gossip. Gossip is not
//! needed, because every member has a link to every other member.
//!
//! A member is pinged when it has been silent for a quarter of the failure timeout. When a member
//! has been silent for 3/8 of the failure timeout, it is suspected of having failed. The failure
//! detector then asks two other members to ping the suspected member. The direct and indirect pings
//! are repeated at intervals of 1/8 of the failure timeout. When the full failure timeout has
//! elapsed, the silent member is declared down.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use clock::{Duration, Instant};
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use crate::RaftId;

/// Default value of the setting `cluster.ticktime`.
pub const TICKTIME_DEFAULT: Duration = Duration::from_secs(10);
/// Minimum value of the failure timeout, `cluster.ticktime`. The round trip of a ping must take no
/// longer than 1/8 of the failure timeout.
pub const TICKTIME_MIN: Duration = Duration::from_millis(800);
/// Number of members that are asked to ping a suspected member in each round of indirect pings.
const PROBES: usize = 2;

/// An action that the caller must carry out, or a report about the state of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The member is down: it has shown no sign of life for the failure timeout
    /// (`cluster.ticktime`).
    Down {
        /// The member that is down.
        node: RaftId,
    },
    /// Send a ping to the given member, which must respond.
    Ping {
        /// The member to ping.
        to: RaftId,
    },
    /// Ask the member `via` to ping the member `target`. The result of an indirect ping must arrive
    /// within a quarter of the failure timeout (`cluster.ticktime`).
    ProbeVia {
        /// The member that is asked to send a ping on this node's behalf.
        via: RaftId,
        /// The unresponsive member that is to be pinged.
        target: RaftId,
    },
    /// The member is silent, or its connection was lost. The detector suspects that the member has
    /// failed, but has not yet declared it down.
    Suspected {
        /// The suspected member.
        node: RaftId,
    },
    /// A member has turned out to be alive after the detector suspected a failure or declared the
    /// member down.
    Up {
        /// The member that is alive again.
        node: RaftId,
    },
}

/// The state of a member, as this node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerState {
    /// There is no sign that the member has failed.
    Alive,
    /// The member has shown no sign of life for the failure timeout (`cluster.ticktime`).
    Down,
    /// The member is silent, or its connection was lost.
    Suspected,
}

#[derive(Clone, Debug)]
struct Peer {
    state: PeerState,
    /// The time at which this node last received data directly from the member.
    received_at: Instant,
    /// The last time at which the member was known to be alive. This time is also updated when
    /// another node successfully pings the member on this node's behalf.
    alive_at: Instant,
    /// True from the time the connection is lost until the member sends data again.
    is_lost: bool,
    /// The time at which this node last pinged the member. `None` if no ping has been sent since
    /// the member went silent.
    pinged: Option<Instant>,
}

/// One node's failure detector, which tracks which of the other cluster members are alive. After
/// calling any method of the detector, the caller must drain [`Self::poll_effect`].
#[derive(Debug)]
pub struct FailureDetector {
    me: RaftId,
    ticktime: Duration,
    rng: ChaCha12Rng,
    peers: BTreeMap<RaftId, Peer>,
    effects: VecDeque<Effect>,
}

impl FailureDetector {
    /// Creates a failure detector with an empty set of members.
    ///
    /// * `ticktime`: the failure timeout, that is, how long a member can be silent before it is
    ///   declared down. A timeout shorter than [`TICKTIME_MIN`] is raised to that minimum.
    pub fn new(me: RaftId, ticktime: Duration, seed: [u8; 32]) -> Self {
        Self {
            me,
            ticktime: ticktime.max(TICKTIME_MIN),
            rng: ChaCha12Rng::from_seed(seed),
            peers: BTreeMap::new(),
            effects: VecDeque::new(),
        }
    }

    /// Replaces the set of members that this node monitors. A newly added member is assumed to be
    /// alive until it has been silent for too long.
    pub fn set_members(&mut self, now: Instant, ids: &BTreeSet<RaftId>) {
        self.peers.retain(|id, _| ids.contains(id));
        let me = self.me;
        for id in ids.iter().filter(|id| **id != me) {
            self.peers.entry(*id).or_insert(Peer {
                state: PeerState::Alive,
                received_at: now,
                alive_at: now,
                is_lost: false,
                pinged: None,
            });
        }
    }

    /// Call this method whenever this node receives any data from the member `from`.
    pub fn handle_received(&mut self, now: Instant, from: RaftId) {
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.received_at = now;
            peer.is_lost = false;
            peer.pinged = None;
        }
        self.sign_of_life(now, from);
    }

    /// Call this when the connection to the member `from` was lost. After a lost connection, the
    /// detector suspects that the member has failed, but does not declare it down yet. This node
    /// then asks other members to ping the disconnected member.
    pub fn handle_lost(&mut self, now: Instant, from: RaftId) {
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.is_lost = true;
            peer.pinged = None;
        }
        self.check_peer(now, from);
    }

    /// Call this when the result of an indirect ping arrives. `via` is the member that sent the
    /// ping, and `target` is the member that was pinged. A failed indirect ping is ignored, because
    /// other members might still be able to reach the target.
    pub fn handle_probe_response(
        &mut self,
        now: Instant,
        target: RaftId,
        via: RaftId,
        alive: bool,
    ) {
        self.handle_received(now, via);
        if alive {
            self.sign_of_life(now, target);
        }
    }

    /// Checks how long each member has been silent. The failure detector first pings a silent
    /// member. If the member stays silent, the detector marks it as suspected, and eventually
    /// declares it down.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.discount_own_pause(now);
        let ids: Vec<_> = self.peers.keys().copied().collect();
        for id in ids {
            self.check_peer(now, id);
        }
    }

    /// Returns the time at which [`Self::handle_timeout`] must be called next, and the reason for
    /// that deadline.
    pub fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        self.peers.values().map(|peer| self.deadline(peer)).min().map(|at| (at, "silence"))
    }

    /// Returns the next ping request or status change for the caller to handle, or `None` if there
    /// is none.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// The state of a member, as this node sees it; `None` for this node and for non-members.
    pub fn state(&self, id: RaftId) -> Option<PeerState> {
        self.peers.get(&id).map(|peer| peer.state)
    }

    /// Returns the members that are considered alive, that is, neither suspected nor down.
    pub fn alive(&self) -> BTreeSet<RaftId> {
        let alive = self.peers.iter().filter(|(_, peer)| peer.state == PeerState::Alive);
        alive.map(|(id, _)| *id).collect()
    }

    /// Detects whether this node's process was paused. After the process resumes, the function
    /// extends every member's timeout by the time spent paused. A paused node cannot receive
    /// anything, so silence during the pause is no evidence that another member has failed.
    fn discount_own_pause(&mut self, now: Instant) {
        let Some((due, _)) = self.poll_timeout() else { return };
        let late = now.since(due);
        if late > self.ticktime / 4 {
            for peer in self.peers.values_mut() {
                peer.received_at = (peer.received_at + late).min(now);
                peer.alive_at = (peer.alive_at + late).min(now);
            }
        }
    }

    fn sign_of_life(&mut self, now: Instant, id: RaftId) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        peer.alive_at = now;
        if peer.state != PeerState::Alive {
            peer.state = PeerState::Alive;
            self.effects.push_back(Effect::Up { node: id });
        }
    }

    fn check_peer(&mut self, now: Instant, id: RaftId) {
        let (ping_after, suspect_after) = (self.ticktime / 4, self.ticktime / 8 * 3);
        let (ticktime, again_after) = (self.ticktime, self.ticktime / 8);
        let Some(peer) = self.peers.get_mut(&id) else { return };
        let quiet = now.since(peer.alive_at);
        if peer.state == PeerState::Alive && (quiet >= suspect_after || peer.newly_lost()) {
            peer.state = PeerState::Suspected;
            self.effects.push_back(Effect::Suspected { node: id });
        }
        if peer.state != PeerState::Down && quiet >= ticktime {
            peer.state = PeerState::Down;
            self.effects.push_back(Effect::Down { node: id });
        }
        let silent = now.since(peer.received_at);
        let is_due = peer.pinged.is_none_or(|at| now.since(at) >= again_after);
        if is_due && (silent >= ping_after || peer.is_lost) {
            peer.pinged = Some(now);
            let asks = silent >= suspect_after || peer.is_lost;
            self.effects.push_back(Effect::Ping { to: id });
            if asks {
                self.probe_indirectly(id);
            }
        }
    }

    /// Asks other members to ping the unresponsive member `target`. Each call randomly picks which
    /// of the live cluster members will send the pings.
    fn probe_indirectly(&mut self, target: RaftId) {
        let alive =
            self.peers.iter().filter(|(id, p)| **id != target && p.state == PeerState::Alive);
        let mut others: Vec<RaftId> = alive.map(|(id, _)| *id).collect();
        for _ in 0..PROBES.min(others.len()) {
            let index = usize::try_from(self.rng.next_u32()).unwrap_or(0) % others.len();
            self.effects.push_back(Effect::ProbeVia { via: others.swap_remove(index), target });
        }
    }

    fn deadline(&self, peer: &Peer) -> Instant {
        let first =
            if peer.is_lost { peer.received_at } else { peer.received_at + self.ticktime / 4 };
        let ping = peer.pinged.map_or(first, |at| at + self.ticktime / 8);
        match peer.state {
            PeerState::Alive => ping.min(peer.alive_at + self.ticktime / 8 * 3),
            PeerState::Suspected => ping.min(peer.alive_at + self.ticktime),
            PeerState::Down => ping,
        }
    }
}

impl Peer {
    /// Returns `true` if the connection to the member was lost and no ping has been sent since the
    /// loss.
    fn newly_lost(&self) -> bool {
        self.is_lost && self.pinged.is_none()
    }
}

#[cfg(test)]
mod tests;
