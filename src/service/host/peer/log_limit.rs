//! Rate-limits the log messages about a recurring failure.
//!
//! The first failure is logged immediately. While the failure keeps recurring, the interval between
//! log messages doubles each time. For example, a failure that persists for ten minutes is logged
//! four times: immediately, and after 1, 3 and 7 minutes. The interval stops doubling when it
//! reaches one hour. In total, a failure that persists for a day is logged about thirty times.

use clock::{Duration, Instant};

/// The initial and the maximum interval between two log messages about a failure.
const PAUSE: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(3_600));
/// A recurring error is considered resolved if it has not occurred for this long. The next
/// occurrence is then treated as a new failure, and is logged immediately.
const OVER_AFTER: Duration = Duration::from_secs(600);

/// A rate limiter for the log messages about one kind of failure.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LogLimiter(Option<Burst>);

/// Tracks a series of repeated failures of one kind.
#[derive(Clone, Copy, Debug)]
struct Burst {
    logged: Instant,
    happened: Instant,
    /// How long to wait after logging the failure before logging it again.
    pause: Duration,
    /// Number of times that the failure has occurred since it was last logged.
    count: u64,
}

impl LogLimiter {
    /// Records one occurrence of the failure that this rate limiter tracks.
    ///
    /// * If the failure should be logged now, returns the number of occurrences since the last log
    ///   message.
    pub(crate) fn happened(&mut self, now: Instant) -> Option<u64> {
        let before = self.0.filter(|burst| now.since(burst.happened) < OVER_AFTER);
        let Some(before) = before else {
            self.0 = Some(Burst { logged: now, happened: now, pause: PAUSE.0, count: 0 });
            return Some(1);
        };
        let count = before.count + 1;
        let is_due = now.since(before.logged) >= before.pause;
        self.0 = Some(match is_due {
            true => {
                let pause = (before.pause * 2).min(PAUSE.1);
                Burst { logged: now, happened: now, pause, count: 0 }
            }
            false => Burst { happened: now, count, ..before },
        });
        is_due.then_some(count)
    }

    /// Returns whether this rate limiter has recorded a failure recently. `within`: how far back
    /// from `now` to look.
    pub(crate) fn is_fresh(&self, now: Instant, within: Duration) -> bool {
        self.0.is_some_and(|burst| now.since(burst.happened) < within)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a failure that occurs four times a second. Returns the times at which the rate
    /// limiter allows a log message, in seconds since the first failure.
    fn logged(seconds: u64) -> Vec<u64> {
        let mut limiter = LogLimiter::default();
        let looks = (0..seconds * 4).map(|quarter| quarter * 250);
        let due = looks.filter(|millis| limiter.happened(Instant::from_millis(*millis)).is_some());
        due.map(|millis| millis / 1_000).collect()
    }

    #[test]
    fn ten_minutes_of_one_failure_are_four_lines_and_a_day_about_thirty() {
        assert_eq!(logged(600), [0, 60, 180, 420]);
        assert!(logged(24 * 3_600).len() <= 30);
    }

    #[test]
    fn a_line_says_how_often_it_happened_and_a_new_failure_is_logged_at_once() {
        let mut limiter = LogLimiter::default();
        let mut at = |seconds: u64| limiter.happened(Instant::from_millis(seconds * 1_000));
        assert_eq!([at(0), at(1), at(59), at(60)], [Some(1), None, None, Some(3)]);
        assert_eq!([at(61), at(660)], [None, Some(2)]);
        assert_eq!(at(1_300), Some(1), "it was over");
    }
}
