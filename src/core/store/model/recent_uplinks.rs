//! Remembers the latest uplinks of a device with `skipFCntCheck`. Such a device can use a frame
//! counter many times, so only content and time tell a new uplink from a copy.

use clock::{Duration, WallTime};
use lorawan::DevAddr;
use mac::{AcceptUplink, DeviceSession, SessionEpoch};
use minicbor::{Decode, Encode};

use crate::model::GapHorizon;

/// So many uplinks are always remembered, for the copies in a gateway's backlog.
const UPLINKS_MIN: usize = 32;
/// So many are remembered while a member may have copies in its buffer. A copy of an uplink that is
/// forgotten gives a second event.
const UPLINKS_MAX: usize = 512;
/// A device does not count beyond this right after a restart.
const AFTER_RESTART_MAX: u32 = 16;
/// The best reception of a frame arrives at most so long after the first.
const ARRIVALS_APART_MAX: Duration = Duration::from_secs(2);
/// Two frames that arrive within this time have waited on their way, as RX1 opens after a second.
const TOGETHER_WITHIN: Duration = Duration::from_millis(500);
/// A device waits for RX1 after each uplink, so its uplinks are at least so far apart.
const RX1_DELAY: Duration = Duration::from_secs(1);
/// No receive window opens so long after an uplink.
const MISDATED_AFTER: Duration = Duration::from_secs(20);

/// The latest accepted uplinks of a device, and its latest resets of the frame counter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RecentUplinks {
    /// In the order of the log.
    #[n(0)]
    uplinks: Vec<RecentUplink>,
    #[n(1)]
    resets: Option<Resets>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
struct RecentUplink {
    #[n(0)]
    f_cnt: u32,
    /// See [`mac::Digest::content`].
    #[n(1)]
    content: u64,
    #[n(2)]
    received_at: WallTime,
    /// This stays the same if a second proposal has the gateway's time.
    #[n(3)]
    arrival: Option<Arrival>,
    /// Index of the log entry that has accepted it.
    #[n(4)]
    index: u64,
    #[n(5)]
    is_late: bool,
    /// When a gateway with a right clock has heard it.
    #[n(6)]
    heard_at: Option<WallTime>,
}

/// The best reception of an uplink, as its node has noted it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
struct Arrival {
    #[n(0)]
    uplink_id: u32,
    #[n(1)]
    at: WallTime,
}

/// Sessions that have followed one another by resets, and therefore have the same keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
struct Resets {
    #[n(0)]
    first: SessionEpoch,
    #[n(1)]
    last: SessionEpoch,
    #[n(2)]
    dev_addr: DevAddr,
    #[n(3)]
    f_cnt_before: Option<u32>,
}

impl Arrival {
    fn of(uplink: &AcceptUplink) -> Option<Self> {
        uplink.receptions.first().map(|best| Self { uplink_id: best.uplink_id, at: best.ns_time })
    }
}

impl RecentUplink {
    /// Returns the gateway's time if it is long before `received_at`. The node's clock was then
    /// ahead, or the node has not noticed a backlog.
    fn corrected_time(&self) -> Option<WallTime> {
        self.heard_at.filter(|at| self.received_at.since(*at) > MISDATED_AFTER)
    }

    /// Returns whether gateways have heard another uplink at the same moment as this one.
    fn was_heard_at(&self, heard_at: Option<WallTime>) -> bool {
        let is_same =
            |(own, other): (WallTime, WallTime)| own.since(other).max(other.since(own)) < RX1_DELAY;
        self.heard_at.zip(heard_at).is_some_and(is_same)
    }

    /// Returns whether an uplink with the same bytes is the same reception, or a retransmission
    /// from the same backlog. Live uplinks can arrive between those of a backlog.
    fn has_arrived_with(&self, uplink: &AcceptUplink, repeats_for: Duration) -> bool {
        let Some((own, other)) = self.arrival.zip(Arrival::of(uplink)) else { return false };
        let apart = own.at.since(other.at).max(other.at.since(own.at));
        // An uplink that has its gateway's time is judged by that time.
        let lacks_time = other.at.since(uplink.received_at) < ARRIVALS_APART_MAX;
        let is_of_backlog = self.is_late && self.f_cnt > AFTER_RESTART_MAX && lacks_time;
        own == other || is_of_backlog && apart < repeats_for
    }
}

impl RecentUplinks {
    pub(crate) fn note_uplink(
        &mut self,
        uplink: &AcceptUplink,
        heard_at: Option<WallTime>,
        horizon: GapHorizon,
    ) {
        self.uplinks.push(RecentUplink {
            f_cnt: uplink.f_cnt,
            content: uplink.digest.content(),
            received_at: uplink.received_at,
            arrival: Arrival::of(uplink),
            index: horizon.index,
            is_late: uplink.late,
            heard_at,
        });
        let unsettled = self.uplinks.iter().filter(|one| one.index > horizon.settled).count();
        let excess = self.uplinks.len().saturating_sub(unsettled.clamp(UPLINKS_MIN, UPLINKS_MAX));
        self.uplinks.drain(..excess);
    }

    pub(crate) fn note_reset(
        &mut self,
        from: SessionEpoch,
        last_f_cnt: Option<u32>,
        to: &DeviceSession,
    ) {
        let earlier = self.resets.filter(|resets| resets.last == from);
        let first = earlier.map_or(from, |resets| resets.first);
        let f_cnt_before = last_f_cnt
            .filter(|f_cnt| *f_cnt > u32::from(u16::MAX))
            .or_else(|| earlier?.f_cnt_before);
        self.resets = Some(Resets { first, last: to.epoch, dev_addr: to.dev_addr, f_cnt_before });
    }

    /// Returns the last frame counter beyond 16 bits that a reset has followed. A frame has only
    /// the lower 16 bits, so its MIC cannot be verified without the upper ones.
    pub fn f_cnt_before_reset(&self) -> Option<u32> {
        self.resets?.f_cnt_before
    }

    /// Returns the session that resets have made of this one, and the address of both.
    pub(crate) fn after_resets(&self, epoch: SessionEpoch) -> Option<(SessionEpoch, DevAddr)> {
        let Resets { first, last, dev_addr, .. } = self.resets?;
        (first..=last).contains(&epoch).then_some((last, dev_addr))
    }

    /// Returns whether the uplink is a copy or a retransmission of an accepted one. A device
    /// retransmits a frame for at most `repeats_for`, and sends no other one meanwhile.
    ///
    /// * `heard_at`: its time by a gateway's clock, which shows a copy where the nodes' differ.
    pub(crate) fn has(
        &self,
        uplink: &AcceptUplink,
        heard_at: Option<WallTime>,
        repeats_for: Duration,
    ) -> bool {
        let is_equal = |one: &&RecentUplink| {
            one.f_cnt == uplink.f_cnt && one.content == uplink.digest.content()
        };
        self.uplinks.iter().filter(is_equal).any(|known| {
            let from = known.received_at.min(uplink.received_at);
            let to = known.received_at.max(uplink.received_at);
            let is_between = |one: &RecentUplink| {
                from < one.received_at
                    && one.received_at < to
                    && !self.was_held_up(one, uplink.f_cnt, (from, to))
            };
            known.was_heard_at(heard_at)
                || known.has_arrived_with(uplink, repeats_for)
                || to.since(from) < repeats_for && !self.uplinks.iter().any(is_between)
        })
    }

    /// Returns whether an uplink that arrived between two copies of `f_cnt` was sent before both.
    /// It came together with the second copy, and no restart is needed to explain its counter.
    fn was_held_up(
        &self,
        one: &RecentUplink,
        f_cnt: u32,
        (from, to): (WallTime, WallTime),
    ) -> bool {
        let has_used_f_cnt = |old: &RecentUplink| old.f_cnt == one.f_cnt && old.received_at <= from;
        one.f_cnt < f_cnt
            && to.since(one.received_at) < TOGETHER_WITHIN
            && one.received_at.since(from) >= TOGETHER_WITHIN
            && !self.uplinks.iter().any(has_used_f_cnt)
    }

    /// Returns whether an uplink was received after `time`. One after `now` had a wrong clock.
    ///
    /// * `heard_at`: the same moment by a gateway's clock, which counts where a node's was wrong.
    pub(crate) fn has_newer(
        &self,
        time: WallTime,
        heard_at: Option<WallTime>,
        now: WallTime,
    ) -> bool {
        self.uplinks.iter().any(|one| match heard_at.zip(one.corrected_time()) {
            Some((heard_at, own)) => heard_at < own,
            None => time < one.received_at && one.received_at <= now,
        })
    }
}
