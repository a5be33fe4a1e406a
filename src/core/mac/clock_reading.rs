//! Tells whether a gateway's clock is still right, by comparing it with the concentrator's counter.

use clock::{Duration, GpsTime, WallTime};
use lorawan::Uplink;
use minicbor::{Decode, Encode};

use crate::Reception;

/// 1 January 2025. A clock that shows less has not been set, as on a machine without a battery.
pub const CLOCK_SET_AFTER: WallTime = WallTime::from_unix_secs(1_735_689_600);
/// Two clocks agree if they differ by no more, beside their drift.
const TOLERANCE: Duration = Duration::from_secs(2);
/// Two clocks drift apart by at most one part in so many.
const DRIFT_PARTS: u32 = 10_000;
/// The counter wraps after 72 minutes, so with the drift of a longer time it would fit any clock.
const APART_MAX: Duration = Duration::from_secs(14 * 86_400);

/// What a gateway's clock and its counter have shown at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ClockReading {
    /// The GPS time, or else that of the gateway's own clock.
    #[n(0)]
    pub time: WallTime,
    #[n(1)]
    tmst: u32,
}

fn apart(one: WallTime, other: WallTime) -> Duration {
    one.since(other).max(other.since(one))
}

pub(crate) fn agree(one: WallTime, other: WallTime) -> bool {
    apart(one, other) <= TOLERANCE
}

/// Returns the GPS time of a reception, or else that of its gateway's own clock.
pub(crate) fn gateway_time(reception: &Reception) -> Option<WallTime> {
    reception.gps_micros.map(|micros| GpsTime::from_micros(micros).to_wall()).or(reception.gw_time)
}

/// Returns the times that a gateway has told, the better one first.
pub(crate) fn told_times(
    gps_time: Option<GpsTime>,
    gateway_time: Option<WallTime>,
) -> impl Iterator<Item = WallTime> {
    gps_time.map(GpsTime::to_wall).into_iter().chain(gateway_time)
}

impl ClockReading {
    pub(crate) fn of(rx: &Uplink) -> Option<Self> {
        Some(Self { time: rx.gps_time.map(GpsTime::to_wall).or(rx.gateway_time)?, tmst: rx.tmst? })
    }

    /// Returns the reading of a reception, if its gateway has told both time and counter. A frame
    /// from the mesh has no counter of the gateway.
    #[must_use]
    pub fn of_reception(reception: &Reception) -> Option<Self> {
        let tmst = reception.known_tmst().filter(|_| reception.is_direct())?;
        Some(Self { time: gateway_time(reception)?, tmst })
    }

    /// Returns the reading of a reception, if it has agreed with the clock of the receiving node.
    #[must_use]
    pub fn if_right(reception: &Reception) -> Option<Self> {
        Self::of_reception(reception).filter(|reading| agree(reading.time, reception.ns_time))
    }

    /// Returns by how much two clocks can differ that have run from one reading to the other.
    pub(crate) fn tolerance(self, other: Self) -> Duration {
        TOLERANCE + apart(self.time, other.time) / DRIFT_PARTS
    }

    /// Returns whether clock and counter have both run, by the same amount, between two readings.
    #[must_use]
    pub fn continues(self, other: Self) -> bool {
        let advance_us = self.time.unix_micros().wrapping_sub(other.time.unix_micros());
        let [a, b, c, d, ..] = advance_us.to_le_bytes();
        let expected = other.tmst.wrapping_add(u32::from_le_bytes([a, b, c, d]));
        let off_us = self.tmst.wrapping_sub(expected).cast_signed().unsigned_abs();
        advance_us != 0
            && apart(self.time, other.time) <= APART_MAX
            && Duration::from_micros(off_us.into()) <= self.tolerance(other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_has_jumped_does_not_continue_however_far_it_has_jumped() {
        let at = |seconds, tmst| ClockReading { time: WallTime::from_unix_secs(seconds), tmst };
        let right = at(1_790_000_000, 0);
        assert!(at(1_790_000_060, 60_000_000).continues(right));
        assert!(!at(1_789_999_000, 60_000_000).continues(right));
        assert!(!at(1_500_000_000, 60_000_000).continues(right));
    }
}
