//! Remembers a device's most recently ended sessions. During a network partition, an isolated node
//! buffers the uplinks that it receives. By the time the partition heals, the device might have
//! rejoined. The cluster then needs the device's old session to accept the buffered uplinks.

use lorawan::DevAddr;
use mac::transition::{GapHorizon, fill_gap, gap_of, note_gap};
use mac::{DeviceSession, Gap, SessionEpoch};
use minicbor::{Decode, Encode};

use crate::model::Device;

/// So many ended sessions of a device keep their keys.
pub(crate) const ENDED_MAX: usize = 4;
/// So many ended sessions of a device wait for the uplinks that a member may have buffered.
const AWAITED_MAX: usize = 512;

/// An ended session. A buffered uplink already includes its decrypted payload, so the cluster can
/// accept it without the session keys.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EndedSession {
    /// The number that identifies this session among all sessions of the device.
    #[n(0)]
    pub epoch: SessionEpoch,
    /// The device's DevAddr in this session.
    #[n(1)]
    pub dev_addr: DevAddr,
    /// Frame counter of the last accepted uplink; `None` if no uplink was accepted.
    #[n(2)]
    pub last: Option<u32>,
    /// Ranges of uplink frame counters that this session skipped, all lower than `last`. If an
    /// uplink with a skipped frame counter arrives late, the cluster can still accept it.
    #[n(3)]
    pub gaps: Option<Vec<Gap>>,
    /// Index of the log entry that ended the session.
    #[n(4)]
    pub ended: u64,
    /// The session itself, with the cluster's monotonic time of its end in seconds. It is kept to
    /// verify what a gateway brings late.
    #[n(5)]
    pub kept: Option<Box<(DeviceSession, u32)>>,
}

impl EndedSession {
    pub(crate) fn of(session: &DeviceSession, horizon: GapHorizon) -> Self {
        Self {
            epoch: session.epoch,
            dev_addr: session.dev_addr,
            last: session.uplink.last,
            gaps: session.gaps.clone(),
            ended: horizon.index,
            kept: None,
        }
    }

    /// Ends a session whose device has joined again. The keys of LoRaWAN 1.1 are not kept, because
    /// a rejoin is there to retire them.
    pub(crate) fn after_join(session: DeviceSession, horizon: GapHorizon) -> Self {
        let ended = Self::of(&session, horizon);
        let at_s = horizon.stamp().filter(|_| !session.abp && !session.mac_version.is_1_1());
        Self { kept: at_s.map(|at_s| Box::new((session, at_s))), ..ended }
    }

    /// Returns the session, while a gateway may bring its uplinks.
    pub fn awaited(&self, horizon: GapHorizon) -> Option<&DeviceSession> {
        let (session, at_s) = self.kept.as_deref()?;
        horizon.awaits_backlog(Some(*at_s)).then_some(session)
    }

    /// Returns whether no uplink with this frame counter has been accepted.
    pub fn lacks(&self, f_cnt: u32) -> bool {
        self.last < Some(f_cnt) || gap_of(self.gaps.as_deref(), f_cnt).is_some()
    }

    /// Marks the frame counter of a late uplink as used. Returns false if an uplink with this frame
    /// counter has already been accepted.
    pub(crate) fn accept(&mut self, f_cnt: u32, horizon: GapHorizon) -> bool {
        if self.last.is_some_and(|last| f_cnt <= last) {
            return fill_gap(&mut self.gaps, f_cnt, horizon.settled);
        }
        note_gap(&mut self.gaps, self.last, f_cnt, horizon);
        self.last = Some(f_cnt);
        true
    }
}

impl Device {
    /// Remembers a session that has ended.
    ///
    /// * `horizon`: the log progress reported by `State::gap_horizon`. This method also forgets
    ///   each older session whose buffered uplinks have all been committed. If `horizon` is `None`,
    ///   this method does nothing. Pass `None` if the cluster does not support delayed uplinks yet
    ///   (under `OldRule::NoGaps`).
    pub(crate) fn remember_ended(
        &mut self,
        ended: Option<EndedSession>,
        horizon: Option<GapHorizon>,
    ) {
        let (Some(ended), Some(horizon)) = (ended, horizon) else { return };
        let mut all = self.ended_sessions.take().unwrap_or_default();
        all.retain(|one| one.ended > horizon.settled || one.awaited(horizon).is_some());
        all.push(ended);
        let limit = if horizon.has_local_joins { AWAITED_MAX } else { ENDED_MAX };
        all.drain(..all.len().saturating_sub(limit));
        all.iter_mut().rev().skip(ENDED_MAX).for_each(|one| one.kept = None);
        self.ended_sessions = Some(all);
    }

    /// Returns the ended sessions that still have their keys.
    pub(crate) fn kept_sessions(&self) -> impl Iterator<Item = &EndedSession> {
        self.ended_sessions.iter().flatten().filter(|one| one.kept.is_some())
    }

    /// Drops the keys of each ended session, unless `is_needed`.
    pub(crate) fn drop_kept_sessions(&mut self, is_needed: impl Fn(&EndedSession) -> bool) {
        let ended = self.ended_sessions.iter_mut().flatten();
        ended.filter(|one| !is_needed(one)).for_each(|one| one.kept = None);
    }

    /// Adds all sessions of the device to its list of ended sessions.
    /// Call this when an operator's command ends all of the device's sessions.
    pub(crate) fn remember_sessions(&mut self, horizon: Option<GapHorizon>) {
        self.end_replaced(|_| true, horizon);
        self.end_candidates(|_| true, horizon);
        self.drop_kept_sessions(|_| false);
        let Some(now) = horizon else { return };
        let sessions = [self.session.as_ref(), self.pending_session.as_deref()];
        for ended in sessions.map(|session| session.map(|one| EndedSession::of(one, now))) {
            self.remember_ended(ended, horizon);
        }
    }
}
