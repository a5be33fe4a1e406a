//! Limits the share of the loop's time in which it takes new frames.
//!
//! Most of a frame's work comes after its deduplication window. A loop that took all it could would
//! pile up that work, and then be late with every frame. So the share follows the load of the loop.
//! In a cluster, work also piles up in the log, where only slow commits show it.

use clock::{Duration, Instant};

/// How often the share is adjusted. With less than twice the deduplication window it swings.
const PERIOD: Duration = Duration::from_millis(500);
/// The load at which the share stays as it is, in thousandths.
const LOAD_TARGET: u32 = 950;
/// The lowest share, in thousandths. Frames get it however busy other work keeps the loop.
const SHARE_MIN: u32 = 100;
/// The log has a backlog when even the fastest commit of a period takes so long.
const SLOW_COMMIT: Duration = Duration::from_millis(150);
/// The load target and the lowest share then. A slow disk or link alone thus holds no frame back.
const WITH_SLOW_COMMITS: (u32, u32) = (750, 50);
/// The most time that can be saved up.
const CREDIT_MAX: Duration = Duration::from_millis(5);

#[derive(Debug, Default)]
pub(crate) struct Pacer {
    /// In thousandths.
    share: u32,
    /// Whether the loop had next to no rest in the last period.
    is_saturated: bool,
    /// Whether the last period had slow commits, and more load than their target.
    is_congested: bool,
    fastest_commit: Option<Duration>,
    since: Instant,
    /// The time of this period that was spent on new frames, and the time without any work.
    spent: Duration,
    idle: Duration,
    /// When the time spent so far has been earned.
    earned_at: Instant,
}

impl Pacer {
    /// Returns when the next frame may be taken. It is never more than 100 ms away.
    pub(crate) const fn next_at(&self) -> Instant {
        self.earned_at
    }

    pub(crate) fn note_idle(&mut self, idle: Duration) {
        self.idle += idle;
    }

    /// Records how long a proposal of this node has taken.
    pub(crate) fn note_commit(&mut self, took: Duration) {
        self.fastest_commit = Some(self.fastest_commit.map_or(took, |known| known.min(took)));
    }

    /// Records time spent on new frames. A loop that keeps up is not paced.
    pub(crate) fn note_spent(&mut self, now: Instant, spent: Duration, has_backlog: bool) {
        self.spent += spent;
        let lasted = now.since(self.since);
        if lasted >= PERIOD {
            let busy = lasted.saturating_sub(self.idle).as_micros().max(1);
            let is_congested = self.fastest_commit >= Some(SLOW_COMMIT)
                && busy * 1_000 > lasted.as_micros() * u128::from(WITH_SLOW_COMMITS.0);
            let target = if is_congested { WITH_SLOW_COMMITS.0 } else { LOAD_TARGET };
            let share = self.spent.as_micros() * u128::from(target) / busy;
            let share = (self.share + u32::try_from(share).unwrap_or(1_000).min(1_000)) / 2;
            let is_saturated = self.idle < lasted / 50;
            *self = Self {
                share,
                is_saturated,
                is_congested,
                since: now,
                earned_at: self.earned_at,
                ..Self::default()
            };
        }
        if has_backlog || self.is_saturated || self.is_congested {
            let lowest = if self.is_congested { WITH_SLOW_COMMITS.1 } else { SHARE_MIN };
            let to_earn = |time: Duration| time * 1_000 / self.share.max(lowest);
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
    fn slow_commits_hold_frames_back_only_from_a_busy_loop() {
        let holds_back = |idle_ms, commit_ms| {
            let (mut pacer, now) = (Pacer::default(), Instant::ZERO + PERIOD);
            pacer.note_idle(Duration::from_millis(idle_ms));
            pacer.note_commit(Duration::from_millis(commit_ms));
            (0..2).for_each(|_| pacer.note_spent(now, CREDIT_MAX, false));
            pacer.next_at() > now
        };
        assert!(holds_back(50, 400));
        assert!(!holds_back(50, 20));
        assert!(!holds_back(300, 400));
    }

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
