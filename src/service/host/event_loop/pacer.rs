//! Limits the share of the loop's time in which it takes new frames.
//!
//! Most of a frame's work comes after its deduplication window. A loop that took all it could would
//! pile up that work, and then be late with every frame. So the share follows the load of the loop.

use clock::{Duration, Instant};

/// How often the share is adjusted. With less than twice the deduplication window it swings.
const PERIOD: Duration = Duration::from_millis(500);
/// The load at which the share stays as it is, in thousandths.
const LOAD_TARGET: u32 = 950;
/// The lowest share, in thousandths. Frames get it however busy other work keeps the loop.
const SHARE_MIN: u32 = 100;
/// The most time that can be saved up.
const CREDIT_MAX: Duration = Duration::from_millis(5);

#[derive(Debug, Default)]
pub(crate) struct Pacer {
    /// In thousandths.
    share: u32,
    /// Whether the loop had next to no rest in the last period.
    is_saturated: bool,
    since: Instant,
    /// The time of this period that was spent on new frames, and the time without any work.
    spent: Duration,
    idle: Duration,
    /// When the time spent so far has been earned.
    earned_at: Instant,
}

impl Pacer {
    /// Returns when the next frame may be taken. It is never more than 50 ms away.
    pub(crate) const fn next_at(&self) -> Instant {
        self.earned_at
    }

    pub(crate) fn note_idle(&mut self, idle: Duration) {
        self.idle += idle;
    }

    /// Records time spent on new frames. A loop that keeps up is not paced.
    pub(crate) fn note_spent(&mut self, now: Instant, spent: Duration, has_backlog: bool) {
        self.spent += spent;
        let lasted = now.since(self.since);
        if lasted >= PERIOD {
            let busy = lasted.saturating_sub(self.idle).as_micros().max(1);
            let share = self.spent.as_micros() * u128::from(LOAD_TARGET) / busy;
            let share = (self.share + u32::try_from(share).unwrap_or(1_000).min(1_000)) / 2;
            let is_saturated = self.idle < lasted / 50;
            *self = Self {
                share,
                is_saturated,
                since: now,
                earned_at: self.earned_at,
                ..Self::default()
            };
        }
        if has_backlog || self.is_saturated {
            let to_earn = |time: Duration| time * 1_000 / self.share.max(SHARE_MIN);
            let unused = now.since(self.earned_at).saturating_sub(to_earn(CREDIT_MAX));
            self.earned_at = self.earned_at + unused + to_earn(spent.min(CREDIT_MAX));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    #[test]
    fn later_work_does_not_pile_up_and_the_loop_stays_busy() {
        let (take, later) = (Duration::from_micros(100), Duration::from_micros(300));
        let (mut pacer, mut now, mut due) = (Pacer::default(), Instant::ZERO, VecDeque::new());
        let mut delays = Vec::new();
        while now < Instant::from_secs(10) {
            if let Some(at) = due.pop_front_if(|at| *at <= now) {
                delays.extend((now > Instant::from_secs(5)).then(|| now.since(at)));
                now = now + later;
            } else if pacer.next_at() > now {
                pacer.note_idle(take);
                now = now + take;
            }
            if pacer.next_at() <= now {
                pacer.note_spent(now + take, take, true);
                due.push_back(now + Duration::from_millis(200));
                now = now + take;
            }
        }
        assert!(delays.len() > 11_000, "{} of 12,500", delays.len());
        assert!(delays.iter().all(|delay| *delay < Duration::from_millis(50)));
    }
}
