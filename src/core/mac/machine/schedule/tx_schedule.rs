//! Tracks each gateway's transmit schedule: which downlinks the gateway was asked to send, and at
//! what times. A gateway has one radio, so it sends one frame at a time.
//!
//! A packet forwarder rejects a downlink whose transmit time overlaps that of a downlink already in
//! its queue. However, a downlink leaves the packet forwarder's queue as soon as its transmission
//! begins. The packet forwarder checks only its queue, so it reports OK even if a new downlink
//! overlaps a transmission in progress. The packet forwarder then fails to transmit the second
//! downlink, because the radio is still busy with the first (lora_pkt_fwd 4.0.1, "concentrator is
//! currently emitting"). The gateway has wrongly reported success, so the node never learns that
//! the downlink was lost and does not retry it. For this reason, a node never asks a gateway to
//! send two downlinks that overlap in time. The node also checks the gateway's schedule before it
//! sends a downlink on behalf of another node.
//!
//! A downlink's start time is expressed in terms of the gateway's own microsecond counter, which
//! wraps around. The gateway's microsecond counter resets to 0 when the gateway restarts. Downlinks
//! that were scheduled before a gateway restarted are ignored in the overlap check.
//!
//! A frame that is to be sent at once has no such time; see [`super::immediate`].

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use bytes::Bytes;
use clock::{Duration, Instant};
use lorawan::{CounterSample, GatewayEui};
use planted_bugs::Bug;

use super::immediate::{Immediate, ROUND_TRIP, are_close};

/// Minimum gap between two transmissions by the same gateway, in microseconds. The packet forwarder
/// programs the radio ahead of each transmission. The lead time is 40 ms for an SX1302 concentrator
/// and 30 ms for an SX1301. The packet forwarder also allows an extra 1.5 ms for radio start-up,
/// plus a margin of 1 ms. Both packet forwarders calculate airtime in whole milliseconds
/// (Lora-net/sx1302_hal and Lora-net/packet_forwarder, jitqueue.c). Gateways do not report their
/// concentrator chip, so this constant must be large enough for both the SX1301 and the SX1302.
pub(super) const GUARD_US: u32 = 43_000;
/// Maximum number of scheduled downlinks that a node tracks, across all gateways. When this limit
/// is reached, scheduling a new downlink evicts the oldest entry.
const FRAMES_MAX: usize = 65_536;

/// The interval during which a downlink occupies a gateway's radio, given as a start time and a
/// duration in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Slot {
    /// This downlink responds to an uplink. The field holds the value of the gateway's microsecond
    /// counter when that uplink ended. Comparing the gateway's microsecond counter at two uplinks
    /// reveals whether the gateway restarted between them.
    uplink: CounterSample,
    tmst: u32,
    airtime_us: u32,
}

impl Slot {
    /// * `delay`: time from the end of the uplink to the start of the downlink.
    pub(crate) fn new(uplink: CounterSample, delay: Duration, airtime: Duration) -> Self {
        let micros = |time: Duration| u32::try_from(time.as_micros()).unwrap_or(u32::MAX);
        let tmst = uplink.tmst.wrapping_add(micros(delay));
        Self { uplink, tmst, airtime_us: micros(airtime) }
    }

    pub(crate) const fn airtime(self) -> Duration {
        Duration::from_micros(self.airtime_us as u64)
    }

    /// Returns begin and end on this node's clock. They are late by the uplink's way to the node.
    pub(super) fn span(self) -> Range<Instant> {
        let delay = Duration::from_micros(self.tmst.wrapping_sub(self.uplink.tmst).into());
        self.uplink.at + delay..self.uplink.at + delay + self.airtime()
    }

    /// Returns whether the two time slots overlap, in which case one radio cannot transmit in both.
    fn collides(self, other: Self) -> bool {
        let overlap = other.tmst.wrapping_sub(self.tmst)
            <= self.airtime_us.saturating_add(GUARD_US)
            || self.tmst.wrapping_sub(other.tmst) <= other.airtime_us.saturating_add(GUARD_US);
        overlap && !self.uplink.is_across_restart(other.uplink)
    }
}

/// When a frame is on the air.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TxTime {
    Slot(Slot),
    Immediate(Immediate),
}

impl From<Slot> for TxTime {
    fn from(slot: Slot) -> Self {
        Self::Slot(slot)
    }
}

#[derive(Clone, Debug)]
struct Reservation {
    downlink_id: u32,
    frame: Bytes,
    time: TxTime,
    ends_at: Instant,
}

/// The transmit schedule of all gateways: the downlinks that the gateways were asked to send and
/// have not rejected.
#[derive(Debug, Default)]
pub(crate) struct TxSchedule {
    by_gateway: BTreeMap<GatewayEui, Vec<Reservation>>,
    /// The end time of each scheduled downlink, in the order in which the downlinks were scheduled.
    /// The list is only roughly sorted by end time: entries can be out of order by a few seconds.
    ends: VecDeque<(Instant, GatewayEui, u32)>,
}

impl TxSchedule {
    /// Returns true if the gateway is free to transmit `frame` during `slot`.
    ///
    /// * `frame`: the bytes of the downlink to be sent. If the gateway is already scheduled to send
    ///   these same bytes, that transmission does not count as a conflict.
    pub(crate) fn is_free(
        &self,
        now: Instant,
        gateway: GatewayEui,
        slot: Slot,
        frame: &[u8],
    ) -> bool {
        self.conflicts(now, gateway, slot, frame).next().is_none()
            || planted_bugs::planted(Bug::ScheduleIgnored)
    }

    /// Returns the identifiers of the requests for other frames that overlap `slot`.
    pub(crate) fn conflicts(
        &self,
        now: Instant,
        gateway: GatewayEui,
        slot: Slot,
        frame: &[u8],
    ) -> impl Iterator<Item = u32> {
        let is_in_the_way = move |one: &&Reservation| match one.time {
            TxTime::Slot(other) => other.collides(slot),
            TxTime::Immediate(other) => other.may_cut(now, slot),
        };
        self.others(now, gateway, frame).filter(is_in_the_way).map(|one| one.downlink_id)
    }

    /// Returns whether `slot` may overlap a frame whose time the gateway has chosen.
    pub(crate) fn may_meet_immediate(&self, now: Instant, gateway: GatewayEui, slot: Slot) -> bool {
        let mut times = self.others(now, gateway, &[]).map(|one| one.time);
        times.any(|time| matches!(time, TxTime::Immediate(other) if other.may_meet(slot)))
    }

    /// Returns whether another frame may be on the air during `span`. This is for a frame whose
    /// place on the gateway's counter is not known.
    pub(super) fn may_overlap(
        &self,
        now: Instant,
        gateway: GatewayEui,
        span: &Range<Instant>,
        frame: &[u8],
    ) -> bool {
        self.others(now, gateway, frame).any(|one| match one.time {
            TxTime::Slot(slot) => {
                are_close(span, &(slot.span().start.saturating_sub(ROUND_TRIP)..slot.span().end))
            }
            TxTime::Immediate(other) => other.may_overlap(span),
        })
    }

    /// Returns when the gateway would begin `wanted`; `None` if it is too busy for that.
    pub(crate) fn place(
        &self,
        gateway: GatewayEui,
        wanted: Immediate,
        frame: &[u8],
    ) -> Option<Immediate> {
        let others = self.others(wanted.asked_at, gateway, frame);
        let placed = wanted.among(&others.map(|one| one.time).collect::<Vec<_>>());
        placed.or(planted_bugs::planted(Bug::ImmeToBusyGateway).then_some(wanted))
    }

    fn others(
        &self,
        now: Instant,
        gateway: GatewayEui,
        frame: &[u8],
    ) -> impl Iterator<Item = &Reservation> {
        let reservations = self.by_gateway.get(&gateway).into_iter().flatten();
        reservations.filter(move |one| one.ends_at > now && one.frame != frame)
    }

    /// Reserves a time slot for a downlink that a gateway is being asked to send.
    ///
    /// * `ends_at`: the instant by which the gateway will certainly have finished transmitting.
    pub(crate) fn reserve(
        &mut self,
        now: Instant,
        ends_at: Instant,
        gateway: GatewayEui,
        downlink_id: u32,
        (frame, time): (&Bytes, impl Into<TxTime>),
    ) {
        while let Some((end, gateway, downlink_id)) = self.ends.front().copied()
            && (end <= now || self.ends.len() >= FRAMES_MAX)
        {
            self.ends.pop_front();
            self.cancel(gateway, downlink_id);
        }
        let reservation =
            Reservation { downlink_id, frame: frame.clone(), time: time.into(), ends_at };
        self.by_gateway.entry(gateway).or_default().push(reservation);
        self.ends.push_back((ends_at, gateway, downlink_id));
    }

    /// Lets each ping slot of a gateway also take the time that lies `step_us` from it. The
    /// gateway's GPS time has stepped, before or after it has queued these frames.
    pub(super) fn widen_ping_slots(&mut self, gateway: GatewayEui, step_us: i32) {
        for slot in self.ping_slots(gateway) {
            let earlier_us = step_us.min(0).unsigned_abs();
            let at = slot.uplink.at.saturating_sub(Duration::from_micros(earlier_us.into()));
            slot.tmst = slot.tmst.wrapping_sub(earlier_us);
            slot.uplink = CounterSample { tmst: slot.tmst, at };
            slot.airtime_us = slot.airtime_us.saturating_add(step_us.unsigned_abs());
        }
    }

    /// Moves the ping slots of a gateway whose counter has jumped. They were asked for by GPS time,
    /// so those that it has queued since its restart are still sent.
    pub(super) fn move_ping_slots(&mut self, gateway: GatewayEui, step_us: i32) {
        for slot in self.ping_slots(gateway) {
            slot.tmst = slot.tmst.wrapping_add_signed(step_us);
            slot.uplink.tmst = slot.tmst;
        }
    }

    fn ping_slots(&mut self, gateway: GatewayEui) -> impl Iterator<Item = &mut Slot> {
        let all = self.by_gateway.get_mut(&gateway).into_iter().flatten();
        all.filter_map(|one| match &mut one.time {
            // Only a ping slot begins with its sample of the counter.
            TxTime::Slot(slot) if slot.tmst == slot.uplink.tmst => Some(slot),
            TxTime::Slot(_) | TxTime::Immediate(_) => None,
        })
    }

    /// Forgets the slots of a gateway whose counter has begun anew.
    pub(crate) fn clear(&mut self, gateway: GatewayEui) {
        self.by_gateway.remove(&gateway);
    }

    /// Releases the time slot of a downlink that has been sent or rejected.
    pub(crate) fn cancel(&mut self, gateway: GatewayEui, downlink_id: u32) {
        let Some(reservations) = self.by_gateway.get_mut(&gateway) else { return };
        reservations.retain(|reservation| reservation.downlink_id != downlink_id);
        if reservations.is_empty() {
            self.by_gateway.remove(&gateway);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GATEWAY: GatewayEui = GatewayEui::from_be_bytes([1; 8]);
    const OTHER: GatewayEui = GatewayEui::from_be_bytes([2; 8]);

    const FRAME: Bytes = Bytes::from_static(b"frame");

    /// Returns a time slot that begins one second after an uplink. The uplink arrived at time 1 s
    /// on the node's clock. `tmst` is the start of the transmission, on the gateway's microsecond
    /// counter.
    fn slot(tmst: u32, airtime_ms: u64) -> Slot {
        let uplink = CounterSample { tmst: tmst.wrapping_sub(1_000_000), at: at(1) };
        Slot::new(uplink, Duration::from_secs(1), Duration::from_millis(airtime_ms))
    }

    fn at(seconds: u64) -> Instant {
        Instant::from_secs(seconds)
    }

    #[test]
    fn a_radio_sends_one_frame_at_a_time_with_a_pause_between_two() {
        let mut schedule = TxSchedule::default();
        schedule.reserve(at(1), at(4), GATEWAY, 7, (&FRAME, slot(1_000_000, 1_000)));
        let free =
            |tmst: u32, airtime_ms| schedule.is_free(at(1), GATEWAY, slot(tmst, airtime_ms), &[]);
        assert!(!free(1_000_000, 50) && !free(1_999_999, 50) && !free(2_043_000, 50));
        assert!(free(2_043_001, 50));
        assert!(!free(900_000, 100) && !free(900_000, 57) && free(900_000, 56));
        assert!(schedule.is_free(at(1), OTHER, slot(1_000_000, 50), &[]), "a radio of its own");
        assert!(schedule.is_free(at(1), GATEWAY, slot(1_500_000, 50), &FRAME), "the same frame");
    }

    #[test]
    fn a_frame_without_a_counter_value_is_compared_on_the_node_s_clock() {
        let mut schedule = TxSchedule::default();
        schedule.reserve(at(1), at(4), GATEWAY, 7, (&FRAME, slot(1_000_000, 1_000)));
        let overlaps = |ms| {
            let begin = Instant::from_millis(ms);
            schedule.may_overlap(at(1), GATEWAY, &(begin..begin + Duration::from_millis(100)), &[])
        };
        assert_eq!([1_500, 1_800, 2_900, 3_100].map(overlaps), [false, true, true, false]);
    }

    #[test]
    fn a_ping_slot_takes_both_of_its_possible_times_after_a_leap_second() {
        for (step_us, wanted) in
            [(1_000_000, [true, false, false]), (-1_000_000, [false, false, true])]
        {
            let mut schedule = TxSchedule::default();
            let counter = CounterSample { tmst: 2_000_000, at: at(2) };
            let ping_slot = Slot::new(counter, Duration::ZERO, Duration::from_millis(100));
            schedule.reserve(at(1), at(4), GATEWAY, 7, (&FRAME, ping_slot));
            schedule.reserve(at(1), at(4), GATEWAY, 8, (&FRAME, slot(2_500_000, 50)));
            schedule.widen_ping_slots(GATEWAY, step_us);
            let free = |tmst| schedule.is_free(at(1), GATEWAY, slot(tmst, 50), &[]);
            assert_eq!([1_000_000, 2_000_000, 3_000_000].map(free), wanted);
            assert!(free(3_500_000), "a receive window does not move");
        }
    }

    #[test]
    fn counters_wrap() {
        let mut schedule = TxSchedule::default();
        schedule.reserve(at(1), at(4), GATEWAY, 7, (&FRAME, slot(u32::MAX - 99_999, 300)));
        assert!(!schedule.is_free(at(1), GATEWAY, slot(150_000, 50), &[]));
        assert!(schedule.is_free(at(1), GATEWAY, slot(243_001, 50), &[]));
    }

    #[test]
    fn what_was_refused_or_is_over_takes_no_room() {
        let mut schedule = TxSchedule::default();
        let reserve = |schedule: &mut TxSchedule| {
            schedule.reserve(at(1), at(4), GATEWAY, 7, (&FRAME, slot(1_000_000, 1_000)));
        };
        reserve(&mut schedule);
        schedule.cancel(GATEWAY, 7);
        assert!(schedule.is_free(at(1), GATEWAY, slot(1_000_000, 50), &[]));
        reserve(&mut schedule);
        assert!(!schedule.is_free(at(3), GATEWAY, slot(1_000_000, 50), &[]));
        assert!(schedule.is_free(at(4), GATEWAY, slot(1_000_000, 50), &[]), "over by now");
    }

    #[test]
    fn what_was_booked_before_a_restart_means_nothing() {
        let mut schedule = TxSchedule::default();
        let after = |at_s: u64, tmst: u32| {
            let uplink = CounterSample { tmst, at: at(at_s) };
            Slot::new(uplink, Duration::from_secs(5), Duration::from_secs(1))
        };
        // The gateway receives the uplink at 100 s on the test's clock. The gateway booted at 97 s,
        // so its own counter reads 3 s. The downlink is due when the gateway's own counter reaches
        // 8 s.
        schedule.reserve(at(100), at(107), GATEWAY, 7, (&FRAME, after(100, 3_000_000)));
        assert!(!schedule.is_free(at(101), GATEWAY, after(101, 4_000_000), &[]));
        // The gateway restarts at 102 s.
        assert!(schedule.is_free(at(105), GATEWAY, after(105, 3_000_000), &[]));
    }

    #[test]
    fn the_number_of_frames_remembered_is_bounded() {
        let mut schedule = TxSchedule::default();
        for number in 0..10_000 {
            let now = at(u64::from(number) / 1_000);
            let ends_at = now + Duration::from_secs(3);
            schedule.reserve(now, ends_at, GATEWAY, number, (&FRAME, slot(number, 1)));
        }
        assert!(schedule.by_gateway[&GATEWAY].len() <= 4_001, "{}", schedule.ends.len());
        assert_eq!(schedule.ends.len(), schedule.by_gateway[&GATEWAY].len());
        for number in 0..70_000_u32 {
            let gateway = GatewayEui::from_be_bytes(u64::from(number % 1_000).to_be_bytes());
            schedule.reserve(at(200), at(300), gateway, number, (&FRAME, slot(number, 1)));
        }
        assert!(schedule.ends.len() <= FRAMES_MAX);
    }
}
