//! Finds the times in which a value was out of range, from readings that come in any order.
//!
//! A search for alerts sees only the latest value. A backlog can bring a whole excursion between
//! two searches, or behind a newer reading.

use clock::{Duration, WallTime};
use minicbor::{Decode, Encode};

use super::{Number, Threshold};

/// For so long after late readings have shown an excursion, it is a problem.
const NEWS_FOR: Duration = Duration::from_secs(600);

/// One reading of a value that has a threshold.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample {
    pub(crate) number: Number,
    pub(crate) at: WallTime,
    pub(crate) is_late: bool,
    /// See [`crate::EventHistory::gap`].
    pub(crate) gap: Option<u64>,
    /// The time of the latest value before this reading came.
    pub(crate) latest_at: Option<WallTime>,
}

/// A time in which all known readings of a value were out of a threshold's range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Excursion {
    /// The time of its first reading.
    #[n(0)]
    pub since: WallTime,
    /// The time of its last reading, or of the one in range that is known to be the next.
    #[n(1)]
    pub until: WallTime,
    /// The value of one of its readings.
    #[n(2)]
    pub number: Number,
    /// The nearest known readings in range, before and after it.
    #[n(3)]
    bounds: (Option<WallTime>, Option<WallTime>),
    /// When a late reading has shown that it has lasted for the threshold's time.
    #[n(4)]
    learned_at: Option<WallTime>,
    /// The gap of its overtaken readings. Those that came earlier lie between any two gaps.
    #[n(5)]
    gap: Option<u64>,
}

impl Excursion {
    /// Returns whether late readings have just shown it.
    pub fn is_news(&self, now: WallTime) -> bool {
        self.learned_at.is_some_and(|at| now.since(at) < NEWS_FOR)
    }

    /// Returns the excursion that is worth keeping after a further reading.
    pub(crate) fn follow(
        known: Option<Self>,
        sample: Sample,
        threshold: &Threshold,
        now: WallTime,
    ) -> Option<Self> {
        let is_out = threshold.passed_by(sample.number).is_some();
        let has_lasted = |one: &Self| one.until.since(one.since) >= threshold.duration();
        let (before, mut after) = match known {
            Some(known) if !is_out => (Some(known), known.bounded_by(sample)),
            Some(known) if known.goes_on_with(sample) => (Some(known), known.extended_to(sample)),
            Some(known) if known.is_news(now) => return Some(known),
            Some(_) | None if is_out => (None, Self::of(sample)),
            Some(_) | None => return None,
        };
        if !has_lasted(&after) {
            after.learned_at = None;
        } else if sample.is_late && !before.as_ref().is_some_and(has_lasted) {
            after.learned_at = Some(now);
        }
        Some(after)
    }

    const fn of(Sample { number, at, gap, .. }: Sample) -> Self {
        Self { since: at, until: at, number, bounds: (None, None), learned_at: None, gap }
    }

    /// Returns whether a reading that is out of range belongs to it. A gap can lie right behind it.
    fn goes_on_with(&self, sample: Sample) -> bool {
        let is_next = self.gap == sample.gap || self.gap.is_none() && self.until < sample.at;
        is_next && self.reaches(sample.at)
    }

    /// Returns whether no known reading in range lies between it and this time.
    fn reaches(&self, at: WallTime) -> bool {
        let (before, after) = self.bounds;
        before.is_none_or(|before| before < at) && after.is_none_or(|after| at < after)
    }

    fn extended_to(self, Sample { at, gap, .. }: Sample) -> Self {
        Self { since: self.since.min(at), until: self.until.max(at), gap, ..self }
    }

    /// Takes a reading in range. One in its middle leaves the longer part.
    fn bounded_by(self, Sample { at, latest_at, .. }: Sample) -> Self {
        let (before, after) = self.bounds;
        if !self.reaches(at) {
            self
        } else if at.since(self.since) < self.until.since(at) {
            Self { since: self.since.max(at), bounds: (Some(at), after), ..self }
        } else {
            let is_next = latest_at == Some(self.until);
            let until = if is_next { at } else { self.until.min(at) };
            Self { until, bounds: (before, Some(at)), ..self }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minute(number: i64) -> WallTime {
        WallTime::from_unix_secs(number * 60)
    }

    /// Returns the minutes of the excursion that is news at minute 60. A reading is its minute, its
    /// value, and whether it is late. The range ends at -15, for ten minutes.
    fn news(readings: &[(i64, f64, bool)]) -> Option<(WallTime, WallTime)> {
        let above = Some(Number::new(-15.0));
        let threshold =
            Threshold { key: "t".into(), dev_eui: None, above, below: None, duration_s: 600 };
        let (mut known, mut latest_at) = (None, None);
        for &(at, number, is_late) in readings {
            // The next live reading has opened the gap of a late one.
            let later = readings.iter().filter(|one| !one.2 && one.0 > at).map(|one| one.0);
            let gap = later.min().filter(|_| Some(minute(at)) < latest_at).map(i64::cast_unsigned);
            let (number, at) = (Number::new(number), minute(at));
            let sample = Sample { number, at, is_late, gap, latest_at };
            known = Excursion::follow(known, sample, &threshold, minute(60));
            latest_at = latest_at.max(Some(sample.at));
        }
        assert!(known.is_none_or(|one| !one.is_news(minute(70))));
        known.filter(|one| one.is_news(minute(60))).map(|one| (one.since, one.until))
    }

    #[test]
    fn a_backlog_shows_an_excursion_in_either_order_and_behind_a_newer_reading() {
        let thaw = [(0, -20.0, true), (10, 6.0, true), (20, 6.0, true), (30, 6.0, true)];
        let cold = (40, -20.0, true);
        assert_eq!(news(&[&thaw[..], &[cold]].concat()), Some((minute(10), minute(40))));
        let mut overtaken = [&[(60, -20.0, false)], &thaw[..], &[cold]].concat();
        assert_eq!(news(&overtaken), Some((minute(10), minute(30))));
        overtaken[1..].reverse();
        assert_eq!(news(&overtaken), Some((minute(10), minute(30))));
    }

    #[test]
    fn a_later_short_one_does_not_hide_it() {
        let readings = [(0, 6.0, true), (20, -20.0, true), (30, 6.0, true), (31, -20.0, true)];
        assert_eq!(news(&readings), Some((minute(0), minute(20))));
    }

    #[test]
    fn a_newer_reading_that_is_out_of_range_does_not_hide_it() {
        let readings = [(60, 6.0, false), (5, 6.0, true), (20, 6.0, true), (25, -20.0, true)];
        assert_eq!(news(&readings), Some((minute(5), minute(20))));
    }

    #[test]
    fn late_readings_with_known_ones_between_them_are_no_excursion() {
        let readings = [(20, -20.0, false), (60, -20.0, false), (5, 6.0, true), (45, 6.0, true)];
        assert_eq!(news(&readings), None);
    }

    #[test]
    fn short_ones_and_those_of_live_readings_are_no_news() {
        assert_eq!(news(&[(0, 6.0, false), (20, 6.0, false), (30, -20.0, false)]), None);
        assert_eq!(news(&[(0, 6.0, false), (20, 6.0, false), (10, 6.0, true)]), None);
        assert_eq!(news(&[(0, 6.0, true), (5, -20.0, true), (20, 6.0, true)]), None);
        assert_eq!(news(&[(0, 6.0, true), (12, 6.0, true), (6, -20.0, true)]), None);
        assert_eq!(news(&[(30, -20.0, false), (5, 6.0, true), (60, -20.0, false)]), None);
    }
}
