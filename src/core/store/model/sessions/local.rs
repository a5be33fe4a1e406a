//! Joins that a node has answered without a quorum, and the order of their sessions.
//!
//! If both sides of a partition have answered joins of a device, no clock can say which session the
//! device has. So an uplink in one leaves the others as *candidates*, whose uplinks are still
//! accepted.

use clock::WallTime;
use mac::transition::{activate_join, raise_next};
use mac::{AcceptJoin, DeviceSession, FCntRange, MacProfile, NodeId, Sealed, SessionEpoch};
use minicbor::{Decode, Encode};
use planted_bugs::Bug;

use super::{EndedSession, GapHorizon, Sessions};

/// Twice the joins that one node can answer for a device in one partition.
const CANDIDATES_MAX: usize = 256;
/// So many joins of a device are remembered. One with a lower JoinNonce counts as committed.
const COMMITTED_MAX: usize = 512;

/// A join that a node has answered without a quorum, with what that node knew at the time.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LocalJoin {
    /// The join, with a JoinNonce from the lane of its `owner`.
    #[n(0)]
    pub join: AcceptJoin,
    /// The device's [`Sessions::last_epoch`].
    #[n(1)]
    pub after: SessionEpoch,
    /// The device's `created_at`, which tells it from a later one with the same DevEUI.
    #[n(2)]
    pub registered_at: WallTime,
    /// The owner's [`crate::Member::boot`]. A later one voids its frame counters.
    #[n(3)]
    pub boot: u64,
    /// The root key that has signed the request. If the same key was sealed anew since, the
    /// proposer puts the new bytes here, because applying cannot compare keys.
    #[n(4)]
    pub nwk_key: Sealed,
    /// The device's present root key, if the proposer has found that it is another one.
    #[n(5)]
    pub other_key: Option<Sealed>,
    /// The values of AFCntDown that the node keeps for local downlinks.
    #[n(6)]
    pub a_range: Option<FCntRange>,
}

impl LocalJoin {
    /// Returns the epoch of the session.
    pub const fn epoch(&self) -> SessionEpoch {
        SessionEpoch::local(self.join.expected_join_nonce)
    }

    /// Returns the new session. Its first frame counters count as used.
    pub fn session(&self, profile: &MacProfile) -> Option<DeviceSession> {
        let mut session = activate_join(&self.join, profile, self.epoch()).ok()?;
        let range = FCntRange::of_local_join(self.join.owner);
        session.n_f_cnt_down.owner_epoch = range.owner_epoch;
        if !planted_bugs::planted(Bug::LocalFCntsReserved) {
            raise_next(&mut session.n_f_cnt_down, range.hi);
        }
        if let Some(range) = self.a_range {
            session.a_f_cnt_down.owner_epoch = range.owner_epoch;
            raise_next(&mut session.a_f_cnt_down, range.hi);
        }
        Some(session)
    }
}

/// What a device keeps of its local joins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(super) struct LocalJoins {
    /// In the order of their JoinNonces.
    #[n(0)]
    committed: Vec<CommittedJoin>,
    /// The sessions that the device may have instead of its current one, oldest first.
    #[n(1)]
    pub(super) candidates: Vec<DeviceSession>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
struct CommittedJoin {
    #[n(0)]
    epoch: SessionEpoch,
    #[n(1)]
    owner: NodeId,
    /// See [`LocalJoin::after`].
    #[n(2)]
    after: SessionEpoch,
    /// The value of [`Sessions::last_epoch`] that the commit has used up.
    #[n(3)]
    position: SessionEpoch,
    /// The time of the join-request, until the `join` event is written.
    #[n(4)]
    unannounced: Option<WallTime>,
}

impl Sessions {
    /// Returns whether the log has the local join that began this session.
    pub fn has_local_join(&self, epoch: SessionEpoch) -> bool {
        let is_forgotten = self.local.as_ref().is_some_and(|local| {
            local.committed.len() >= COMMITTED_MAX && epoch < local.committed[0].epoch
        });
        is_forgotten || self.committed_join(epoch).is_some()
    }

    fn committed_join(&self, epoch: SessionEpoch) -> Option<&CommittedJoin> {
        let all = &self.local.as_ref()?.committed;
        all.get(all.binary_search_by_key(&epoch, |one| one.epoch).ok()?)
    }

    pub(crate) fn note_local_join(&mut self, local: &LocalJoin) {
        let position = self.draw_epoch();
        self.note_committed(CommittedJoin {
            epoch: local.epoch(),
            owner: local.join.owner,
            after: local.after,
            position,
            unannounced: Some(local.join.received_at),
        });
    }

    fn note_committed(&mut self, join: CommittedJoin) {
        let all = &mut self.local.get_or_insert_default().committed;
        all.push(join);
        all.sort_by_key(|one| one.epoch);
        all.drain(..all.len().saturating_sub(COMMITTED_MAX));
    }

    /// Returns the time of a local join, only once.
    pub(crate) fn take_unannounced(&mut self, epoch: SessionEpoch) -> Option<WallTime> {
        let mut all = self.local.as_mut()?.committed.iter_mut();
        all.rfind(|one| one.epoch == epoch)?.unannounced.take()
    }

    /// Returns whether a device that has sent in the session `later` has given up `earlier`.
    pub(crate) fn precedes(&self, earlier: SessionEpoch, later: SessionEpoch) -> bool {
        match (self.committed_join(earlier), self.committed_join(later)) {
            (None, None) => earlier < later,
            _ if planted_bugs::planted(Bug::LocalJoinEndsSessions) => earlier != later,
            (Some(earlier), None) => earlier.position < later,
            (None, Some(later)) => earlier <= later.after,
            (Some(one), Some(other)) if one.owner == other.owner => earlier < later,
            (Some(earlier), Some(later)) => earlier.position <= later.after,
        }
    }

    pub(crate) fn candidates(&self) -> &[DeviceSession] {
        self.local.as_ref().map_or(&[], |local| &local.candidates)
    }

    /// Adds a candidate. Beyond the limit, the oldest one without an uplink ends.
    pub(crate) fn keep_candidate(&mut self, mut session: DeviceSession, now: Option<GapHorizon>) {
        // A node's restart voids only the ranges of current and pending sessions.
        for counter in [&mut session.n_f_cnt_down, &mut session.a_f_cnt_down] {
            raise_next(counter, counter.next);
        }
        let all = &mut self.local.get_or_insert_default().candidates;
        let ended = (all.len() >= CANDIDATES_MAX)
            .then(|| all.remove(all.iter().position(|one| one.uplink.last.is_none()).unwrap_or(0)));
        all.push(session);
        ended.into_iter().for_each(|one| self.end(one, now));
    }

    pub(crate) fn take_candidate(&mut self, epoch: SessionEpoch) -> Option<DeviceSession> {
        let all = &mut self.local.as_mut()?.candidates;
        Some(all.remove(all.iter().position(|one| one.epoch == epoch)?))
    }

    /// Ends some of the candidates. Their buffered uplinks are still accepted.
    pub(crate) fn end_candidates(
        &mut self,
        ends: impl Fn(SessionEpoch) -> bool,
        horizon: Option<GapHorizon>,
    ) {
        let Some(local) = &mut self.local else { return };
        let ended: Vec<_> = local.candidates.extract_if(.., |one| ends(one.epoch)).collect();
        local.candidates.shrink_to_fit();
        ended.into_iter().for_each(|one| self.end(one, horizon));
    }

    /// Ends the pending session, or makes it a candidate, when the candidate `used` has an uplink.
    pub(crate) fn pass_over_pending(&mut self, used: SessionEpoch, horizon: GapHorizon) {
        let Some(pending) = self.pending.take() else { return };
        if self.precedes(pending.epoch, used) {
            self.end(*pending, Some(horizon));
        } else {
            self.keep_candidate(*pending, Some(horizon));
        }
    }

    /// Notes that a merge has brought the session of a local join, which goes on under another
    /// epoch. A member's copies of the join and of its uplinks are then recognised.
    pub(crate) fn note_merged_join(&mut self, session: &DeviceSession, horizon: GapHorizon) {
        let (epoch, position) = (session.epoch, self.last_epoch);
        if !self.has_local_join(epoch) {
            let (owner, after) = Default::default();
            self.note_committed(CommittedJoin { epoch, owner, after, position, unannounced: None });
        }
        self.take_candidate(epoch);
        let ended = EndedSession { gaps: None, ..EndedSession::of(session, horizon) };
        self.remember(ended, horizon);
    }
}
