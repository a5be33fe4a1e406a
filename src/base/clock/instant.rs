//! Defines `Instant`, a reading of a node's monotonic clock. The monotonic clock of a node starts
//! again when the node restarts.

use core::fmt;
use core::ops::{Add, Sub};

use crate::Duration;

/// A time on a node's monotonic clock, in microseconds since an arbitrary origin. An `Instant`
/// cannot be negative. The origin of the monotonic clock changes when the node restarts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant {
    micros: u64,
}

impl Instant {
    /// The origin of the monotonic clock.
    pub const ZERO: Self = Self { micros: 0 };

    /// Returns the instant `micros` microseconds after the origin of the clock.
    pub const fn from_micros(micros: u64) -> Self {
        Self { micros }
    }

    /// Returns the first multiple of `step` that is not earlier. Timers that are rounded alike fire
    /// in one wake-up.
    #[must_use]
    pub fn round_up(self, step: Duration) -> Self {
        let step = u64::try_from(step.as_micros()).unwrap_or(u64::MAX);
        Self { micros: self.micros.checked_next_multiple_of(step).unwrap_or(self.micros) }
    }

    /// Returns the instant `millis` milliseconds after the origin of the clock.
    pub const fn from_millis(millis: u64) -> Self {
        Self { micros: millis * 1_000 }
    }

    /// Returns the instant `secs` seconds after the origin of the clock.
    pub const fn from_secs(secs: u64) -> Self {
        Self { micros: secs * 1_000_000 }
    }

    /// Microseconds since the origin of the clock.
    pub const fn as_micros(self) -> u64 {
        self.micros
    }

    /// Time since the instant `earlier`; zero if `earlier` is later than `self`.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(self.micros.saturating_sub(earlier.micros))
    }

    /// Returns `self - duration`, but never a time before the origin of the clock.
    pub fn saturating_sub(self, duration: Duration) -> Self {
        Self { micros: self.micros.saturating_sub(micros(duration)) }
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

impl Add<Duration> for Instant {
    type Output = Self;
    fn add(self, duration: Duration) -> Self {
        Self { micros: self.micros.saturating_add(micros(duration)) }
    }
}

impl Sub for Instant {
    type Output = Duration;
    fn sub(self, earlier: Self) -> Duration {
        self.since(earlier)
    }
}

impl fmt::Display for Instant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:06}s", self.micros / 1_000_000, self.micros % 1_000_000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arithmetic_saturates_instead_of_wrapping() {
        let t = Instant::from_millis(5);
        assert_eq!(t.since(Instant::from_secs(1)), Duration::ZERO);
        assert_eq!(t.saturating_sub(Duration::from_secs(1)), Instant::ZERO);
        assert_eq!(t + Duration::MAX, Instant::from_micros(u64::MAX));
        assert_eq!(Instant::from_secs(1) - t, Duration::from_millis(995));
        assert_eq!(t.to_string(), "0.005000s");
    }
}
