//! Notices that the wall clock has stepped forward, by comparing it with the monotonic clock.

use clock::{Duration, Now};
use store::ClockStep;

/// A smaller step counts as time that has passed.
const STEP_MIN: Duration = Duration::from_secs(60);

pub(super) struct ClockWatch {
    last: Now,
    /// See [`ClockStep::led_micros`].
    pub(super) led_micros: u64,
}

impl ClockWatch {
    pub(super) const fn new(now: Now) -> Self {
        Self { last: now, led_micros: 0 }
    }

    /// Returns the step since the last call.
    pub(super) fn step(&mut self, now: Now) -> Option<ClockStep> {
        let last = core::mem::replace(&mut self.last, now);
        let from = last.wall.saturating_add(now.instant.since(last.instant));
        let step = ClockStep { from, to: now.wall, led_micros: self.led_micros };
        (now.wall.since(from) >= STEP_MIN).then_some(step)
    }
}

#[cfg(test)]
mod tests {
    use clock::{Instant, WallTime};

    use super::*;

    #[test]
    fn a_clock_step_is_reported_once_and_a_pause_is_none() {
        let wall = WallTime::from_unix_secs;
        let now = |secs, shown| Now { instant: Instant::from_secs(secs), wall: wall(shown) };
        let mut watch = ClockWatch::new(now(0, 100));
        assert_eq!(watch.step(now(500, 600)), None);
        let step = watch.step(now(505, 9_000)).unwrap();
        assert_eq!((step.from, step.to), (wall(605), wall(9_000)));
        assert_eq!([now(506, 9_001), now(507, 5)].map(|at| watch.step(at)), [None; 2]);
    }
}
