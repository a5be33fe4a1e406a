//! Measures the load of the node's main loop, which is the fraction of time that the loop is busy
//! rather than idle.
//!
//! The node includes its load in the health report, for use by load balancers. The reported load is
//! an exponential moving average, in which the latest measurement has half the weight. The
//! averaging keeps load balancers from reacting to a short burst of load.

use std::sync::atomic::{AtomicU64, Ordering};

use clock::{Duration, Instant};

/// Length of the time window over which the load is measured.
const WINDOW: Duration = Duration::from_secs(1);

/// Tracks the fraction of time that a node's main loop is busy.
#[derive(Debug, Default)]
pub(crate) struct Load {
    /// The start time of the current measurement window, in microseconds on the monotonic clock.
    since: AtomicU64,
    /// The time at which the main loop last became busy, in microseconds on the monotonic clock.
    working: AtomicU64,
    /// How long the main loop has been busy in the current measurement window, in microseconds.
    busy: AtomicU64,
    /// A moving average of the main loop's load, in thousandths (1,000 means always busy). The
    /// average is updated whenever a measurement window ends.
    share: AtomicU64,
}

impl Load {
    /// Records that the main loop became busy at the time `now`.
    pub(crate) fn work(&self, now: Instant) {
        self.turn(now.as_micros());
        self.working.store(now.as_micros(), Ordering::Relaxed);
    }

    /// Records that the main loop became idle at the time `now`.
    pub(crate) fn rest(&self, now: Instant) {
        let worked = now.as_micros().saturating_sub(self.working.load(Ordering::Relaxed));
        self.busy.fetch_add(worked, Ordering::Relaxed);
        self.turn(now.as_micros());
    }

    /// Starts a new measurement window if the current window has lasted at least [`WINDOW`].
    fn turn(&self, now: u64) {
        let since = self.since.load(Ordering::Relaxed);
        let window = u64::try_from(WINDOW.as_micros()).unwrap_or(u64::MAX);
        let lasted = now.saturating_sub(since);
        if lasted < window {
            return;
        }
        let busy = self.busy.swap(0, Ordering::Relaxed).min(lasted);
        let share = busy.saturating_mul(1_000) / lasted;
        let before = self.share.load(Ordering::Relaxed);
        self.share.store((before + share) / 2, Ordering::Relaxed);
        self.since.store(now, Ordering::Relaxed);
    }

    /// Returns the percentage of the last few seconds during which the main loop was busy.
    pub(crate) fn percent(&self, now: Instant) -> u32 {
        self.turn(now.as_micros());
        u32::try_from(self.share.load(Ordering::Relaxed) / 10).unwrap_or(100).min(100)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loop_that_works_half_the_time_is_half_busy() {
        let load = Load::default();
        for turn in 0..200 {
            load.work(Instant::from_millis(turn * 100));
            load.rest(Instant::from_millis(turn * 100 + 50));
        }
        let busy = load.percent(Instant::from_secs(20));
        assert!((45..=50).contains(&busy), "{busy}");
        for second in 21..40 {
            load.percent(Instant::from_secs(second));
        }
        assert_eq!(load.percent(Instant::from_secs(41)), 0);
    }
}
