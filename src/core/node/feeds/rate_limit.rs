//! Limits the lines of each kind in the live view. A later line says how many were left out.

use std::collections::BTreeMap;

use clock::{Instant, Now};
use reports::{WatchLevel, WatchLine};

/// Maximum number of lines of one kind that the live view shows in one second.
const LINES_PER_SECOND: u32 = 50;

#[derive(Debug, Default)]
pub(super) struct RateLimit {
    rates: BTreeMap<String, Rate>,
}

#[derive(Debug)]
struct Rate {
    since: Instant,
    passed: u32,
    dropped: u64,
}

impl RateLimit {
    /// Counts a line that [`Self::add`] would leave out, so that its text need not be made.
    pub(super) fn leaves_out(&mut self, now: Instant, kind: &str) -> bool {
        let Some(rate) = self.rates.get_mut(kind) else { return false };
        let is_full = rate.passed >= LINES_PER_SECOND && now.since(rate.since).as_secs() < 1;
        rate.dropped += u64::from(is_full);
        is_full
    }

    /// Applies the rate limit to `line`, and returns whatever should be displayed now. The new line
    /// is dropped if lines of its kind have already reached the rate limit for the current second.
    /// If lines were dropped in the previous one-second period, the returned list starts with a
    /// note such as "5 more lines of this kind were not shown".
    pub(super) fn add(&mut self, now: Now, line: WatchLine) -> Vec<WatchLine> {
        if self.leaves_out(now.instant, &line.kind) {
            return Vec::new();
        }
        let rate = self.rates.entry(line.kind.clone()).or_insert(Rate {
            since: now.instant,
            passed: 0,
            dropped: 0,
        });
        let mut shown = Vec::new();
        if now.instant.since(rate.since).as_secs() >= 1 {
            if rate.dropped > 0 {
                let text = format!("{} more lines of this kind were not shown", rate.dropped);
                shown.push(WatchLine::new(now, &line.kind, WatchLevel::Note, text));
            }
            *rate = Rate { since: now.instant, passed: 0, dropped: 0 };
        }
        rate.passed += 1;
        shown.push(line);
        shown
    }
}

#[cfg(test)]
mod tests {
    use clock::WallTime;

    use super::*;

    fn at(millis: u64) -> Now {
        Now { instant: Instant::from_millis(millis), wall: WallTime::UNIX_EPOCH }
    }

    fn line(kind: &'static str) -> WatchLine {
        WatchLine::new(at(0), kind, WatchLevel::Note, "x".into())
    }

    #[test]
    fn a_flood_of_one_kind_is_counted_and_another_kind_still_shows() {
        let mut limit = RateLimit::default();
        let shown: usize = (0..10_000).map(|_| limit.add(at(0), line("uplink")).len()).sum();
        assert_eq!(shown, 50);
        assert_eq!(limit.add(at(10), line("join")).len(), 1);
        let after = limit.add(at(1_000), line("uplink"));
        assert_eq!(after[0].verdict, "9950 more lines of this kind were not shown");
        assert_eq!(after.len(), 2);
    }
}
