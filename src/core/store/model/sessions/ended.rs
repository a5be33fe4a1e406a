//! Remembers what the log has had of a device's ended sessions. Their uplinks may still wait in a
//! gateway's backlog or on a node's disk.

use lorawan::DevAddr;
use mac::transition::{GapHorizon, fill_gap, gap_of, note_gap};
use mac::{DeviceSession, Gap, SessionEpoch};
use minicbor::{Decode, Encode};

use super::Sessions;

/// So many ended sessions of a device keep their keys.
const KEPT_MAX: usize = 64;
/// The same without [`GapHorizon::keeps_backlogs`].
const FEW_KEPT_MAX: usize = 4;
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
    /// The session itself, which verifies what comes late, and since when it is kept, in seconds of
    /// the cluster's monotonic time.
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

    fn with_keys(session: DeviceSession, horizon: GapHorizon) -> Self {
        let ended = Self::of(&session, horizon);
        let gaps = session.gaps.filter(|_| !horizon.keeps_backlogs);
        let session = DeviceSession { gaps, ..session };
        Self { kept: horizon.stamp().map(|at_s| Box::new((session, at_s))), ..ended }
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

impl Sessions {
    /// Returns the ended sessions that are remembered, oldest first.
    pub fn ended(&self) -> &[EndedSession] {
        self.ended.as_deref().unwrap_or_default()
    }

    pub(crate) fn ended_mut(&mut self) -> &mut [EndedSession] {
        self.ended.as_deref_mut().unwrap_or_default()
    }

    /// Finds an ended session.
    pub fn get_ended(&self, epoch: SessionEpoch) -> Option<&EndedSession> {
        self.ended().iter().find(|one| one.epoch == epoch)
    }

    /// Returns the addresses of all sessions that have their keys, ended or not.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = DevAddr> {
        let kept = self.ended().iter().filter(|one| one.kept.is_some());
        self.iter().map(|one| one.dev_addr).chain(kept.map(|one| one.dev_addr))
    }

    pub(super) fn end(&mut self, session: DeviceSession, horizon: Option<GapHorizon>) {
        match horizon {
            Some(now) if now.keeps_backlogs => {
                self.remember(EndedSession::with_keys(session, now), now);
            }
            Some(now) => self.remember(EndedSession::of(&session, now), now),
            None => {}
        }
    }

    /// Ends the session that a device has left by a join. Older levels keep keys only here.
    pub(super) fn end_current(&mut self, session: DeviceSession, horizon: Option<GapHorizon>) {
        match horizon.filter(|_| !session.abp && !session.mac_version.is_1_1()) {
            Some(now) => self.remember(EndedSession::with_keys(session, now), now),
            None => self.end(session, horizon),
        }
    }

    /// Also forgets each older session whose uplinks nobody can bring any more.
    pub(crate) fn remember(&mut self, ended: EndedSession, horizon: GapHorizon) {
        let all = self.ended.get_or_insert_default();
        all.retain(|one| one.ended > horizon.settled || one.awaited(horizon).is_some());
        all.reserve_exact(1);
        all.push(ended);
        let limit = if horizon.has_local_joins { AWAITED_MAX } else { FEW_KEPT_MAX };
        all.drain(..all.len().saturating_sub(limit));
        let kept_max = if horizon.keeps_backlogs { KEPT_MAX } else { FEW_KEPT_MAX };
        all.iter_mut().rev().skip(kept_max).for_each(|one| one.kept = None);
    }

    /// Drops the keys of some ended sessions.
    pub(crate) fn forget_keys(&mut self, is_meant: impl Fn(&EndedSession) -> bool) {
        self.ended_mut().iter_mut().filter(|one| is_meant(one)).for_each(|one| one.kept = None);
    }

    /// Call this at the first uplink of a session that an operator has given. It may have the keys
    /// of an earlier one, so those are kept for as long as its first gap is open. Returns false if
    /// some are gone: nothing then tells a backlog from a recording of what the log has had.
    pub(crate) fn keep_keys_of(&mut self, dev_addr: DevAddr, horizon: GapHorizon) -> bool {
        let mut earlier = self.ended_mut().iter_mut().filter(|one| one.dev_addr == dev_addr);
        earlier.all(|one| match one.kept.as_deref_mut() {
            Some((_, at_s)) => {
                *at_s = horizon.clock_s;
                true
            }
            None => one.last.is_none(),
        })
    }
}
