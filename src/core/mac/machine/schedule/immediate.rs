//! Estimates when a gateway sends a frame whose time is left to it (`imme`).
//!
//! A packet forwarder reports OK at once, and puts the frame into the first gap of its queue. That
//! can be seconds later, behind a frame with a higher counter. It also accepts a frame that will
//! find its radio busy, and then drops it. So a node asks for `imme` only if each kind of
//! concentrator would begin it soon, on an idle radio.
//!
//! Source: jitqueue.c of Lora-net/packet_forwarder 4.0.1 and of Lora-net/sx1302_hal 2.1.0.

use std::ops::Range;

use clock::{Duration, Instant};

use super::tx_schedule::{GUARD_US, Slot, TxTime};

/// When an SX1302 and an SX1301 begin the frame. Gateways do not say which they have.
const FIRST_CHOICES: [Duration; 2] = [Duration::from_millis(80), Duration::from_secs(1)];
/// With the round trip, a frame begins within the 1.4 s that a group's turn leaves for it.
const BEGINS_WITHIN: Duration = Duration::from_millis(1_250);
/// Allowance for the round trip to the gateway, by which such a frame is late against a [`Slot`].
pub(super) const ROUND_TRIP: Duration = Duration::from_millis(150);
const GUARD: Duration = Duration::from_micros(GUARD_US as u64);

/// A request to send a frame at once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Immediate {
    pub(crate) asked_at: Instant,
    airtime: Duration,
    /// When each concentrator begins it at the latest.
    begins: [Instant; 2],
}

impl Immediate {
    /// A request to a gateway that has nothing else to send.
    pub(crate) fn new(asked_at: Instant, airtime: Duration) -> Self {
        Self { asked_at, airtime, begins: FIRST_CHOICES.map(|delay| asked_at + delay) }
    }

    /// Puts the frame into the first gap between `others`. Returns `None` if a gateway might find
    /// that gap too late, or choose the time of a frame that has left its queue.
    pub(super) fn among(mut self, others: &[TxTime]) -> Option<Self> {
        for (concentrator, begin) in self.begins.iter_mut().enumerate() {
            let span = |other: &TxTime| match other {
                TxTime::Slot(slot) => {
                    Some(slot.span().start.saturating_sub(ROUND_TRIP)..slot.span().end)
                }
                TxTime::Immediate(other) => other.spans(Duration::ZERO).nth(concentrator),
            };
            let mut taken: Vec<_> = others.iter().filter_map(span).collect();
            taken.sort_by_key(|span| span.start);
            for other in taken {
                if are_close(&(*begin..*begin + self.airtime), &other) {
                    *begin = other.end + GUARD;
                    if other.start <= self.asked_at + GUARD
                        || *begin > self.asked_at + BEGINS_WITHIN
                    {
                        return None;
                    }
                }
            }
        }
        Some(self)
    }

    /// Returns when each concentrator may be sending it, if the request takes up to `lag`.
    fn spans(self, lag: Duration) -> impl Iterator<Item = Range<Instant>> {
        let choices = FIRST_CHOICES.into_iter().zip(self.begins);
        choices.map(move |(first, last)| self.asked_at + first..last + lag + self.airtime)
    }

    /// Returns the time by which the frame is over.
    pub(crate) fn ends_at(self) -> Instant {
        self.spans(ROUND_TRIP).map(|span| span.end + GUARD).max().unwrap_or(self.asked_at)
    }

    /// Returns whether the frame may be on the air during `slot`.
    pub(super) fn may_meet(self, slot: Slot) -> bool {
        self.may_overlap(&slot.span())
    }

    /// Returns whether the frame may be on the air during a time on this node's clock.
    pub(super) fn may_overlap(self, other: &Range<Instant>) -> bool {
        self.spans(ROUND_TRIP).any(|span| are_close(&span, other))
    }

    /// Returns whether the frame may have left the gateway's queue by `now`, and last into `slot`.
    /// The gateway would then accept the slot, and send nothing in it.
    pub(super) fn may_cut(self, now: Instant, slot: Slot) -> bool {
        self.spans(ROUND_TRIP)
            .any(|span| span.start <= now + GUARD && are_close(&span, &slot.span()))
    }
}

/// Returns whether two frames leave the radio too little time between them.
pub(super) fn are_close(one: &Range<Instant>, other: &Range<Instant>) -> bool {
    one.start < other.end + GUARD && other.start < one.end + GUARD
}

#[cfg(test)]
mod tests {
    use lorawan::CounterSample;

    use super::*;

    fn at(ms: u64) -> Instant {
        Instant::from_secs(100) + Duration::from_millis(ms)
    }

    fn immediate(asked_ms: u64, airtime_ms: u64) -> Immediate {
        Immediate::new(at(asked_ms), Duration::from_millis(airtime_ms))
    }

    fn slot(begin_ms: u64) -> Slot {
        let uplink = CounterSample { tmst: u32::MAX - 5, at: at(0) };
        Slot::new(uplink, Duration::from_millis(begin_ms), Duration::from_millis(50))
    }

    #[test]
    fn a_frame_may_begin_at_the_first_choice_of_either_concentrator() {
        let met = [100, 600, 1_000, 1_400].map(|ms| immediate(0, 50).may_meet(slot(ms)));
        assert_eq!(met, [true, false, true, false]);
    }

    #[test]
    fn only_a_frame_that_may_have_begun_is_unknown_to_the_gateway_s_queue() {
        assert!(!immediate(0, 50).may_cut(at(300), slot(1_000)));
        assert!(immediate(0, 1_200).may_cut(at(300), slot(1_000)));
        assert!(!immediate(0, 1_200).may_cut(at(300), slot(2_000)));
        assert!(immediate(0, 1_200).may_cut(at(1_300), slot(2_000)));
    }

    #[test]
    fn a_frame_goes_behind_others_only_if_they_are_queued_and_end_soon() {
        let fits = |begin_ms| immediate(1_000, 50).among(&[slot(begin_ms).into()]).is_some();
        assert_eq!([900, 1_050, 1_250, 2_100, 2_200].map(fits), [true, false, true, true, false]);
    }

    #[test]
    fn two_frames_need_only_the_air_time_of_the_first_between_them() {
        let first = [TxTime::Immediate(immediate(0, 200))];
        assert_eq!([150, 250].map(|ms| immediate(ms, 50).among(&first).is_some()), [false, true]);
    }
}
