//! Downsamples the events and messages of a simulation if there are too many for the HTML timeline.
//! The timeline is most detailed shortly before and after faults and invariant violations.
//!
//! A simulation can produce a million events, far too many for one HTML page. Events and messages
//! are collected in a bounded buffer ([`Sample`]). The buffer can hold twice as many items as the
//! HTML page can show. Whenever the buffer fills up, at least half of its contents are discarded.
//! Two rules decide which events are kept:
//!
//! 1. No event is discarded if it happens close to an invariant violation, or close to the
//!    beginning or end of a fault. The code calls these moments "landmarks", and protects a time
//!    window around each one. The protected windows are made as wide as possible. Together they are
//!    allowed to fill [`NEAR_SHARE`] percent of the page's capacity. The first and the most recent
//!    events of the simulation are kept too. A violation's time window is eight times as wide as a
//!    fault's.
//! 2. Of the remaining events, only a sample is kept, for example one in two. As the number of
//!    events grows, the sampling rate is halved repeatedly so that the events still fit on the HTML
//!    page. The same sampling rate applies to old and recent events.

use std::time::Duration;

/// The HTML page can show only a limited number of events. Events that happen close to a fault or
/// violation are allowed to fill this percentage of the page's capacity.
const NEAR_SHARE: usize = 60;

/// The timeline keeps every event within a time window around each fault or violation. A
/// violation's time window is wider than a fault's by this factor.
const VIOLATION_REACH: u32 = 8;

/// Discarded events leave gaps in the HTML timeline. Two gaps in the timeline are reported as a
/// single gap if fewer than this many events lie between them.
const WHOLE_ENOUGH: usize = 64;

/// A timestamped event or message on the HTML timeline. Items must implement this trait in order to
/// be downsampled.
pub(super) trait Moment {
    /// Returns the simulated time at which the event happened or the message was sent.
    fn at(&self) -> Duration;

    /// Returns `true` if this event should be among the last to be discarded when the timeline is
    /// too large. The result is `true` for faults, violations and unmet expectations.
    fn is_landmark(&self) -> bool {
        false
    }
}

/// The times of faults, violations and other important moments. The HTML timeline keeps the most
/// detail around these moments.
#[derive(Clone, Debug, Default)]
pub(super) struct Landmarks {
    faults: Vec<Duration>,
    violations: Vec<Duration>,
}

impl Landmarks {
    /// Creates `Landmarks` from the times of the faults and violations. The lists need not be
    /// sorted. The caller must add two extra timestamps to `faults`: `Duration::ZERO` and the
    /// current time. The extra timestamps make the timeline show the beginning and end of the
    /// simulation in full detail.
    pub(super) fn new(mut faults: Vec<Duration>, mut violations: Vec<Duration>) -> Self {
        faults.sort_unstable();
        violations.sort_unstable();
        Self { faults, violations }
    }

    /// Returns the time between `at` and the nearest fault or violation. The closer an event is to
    /// a fault or violation, the later it is discarded. Violations matter more than faults, so the
    /// distance to a violation is divided by `VIOLATION_REACH`.
    fn distance(&self, at: Duration) -> Duration {
        let to_violation = nearest(&self.violations, at) / VIOLATION_REACH;
        nearest(&self.faults, at).min(to_violation)
    }
}

/// Returns the time between `at` and the nearest time in `sorted`.
fn nearest(sorted: &[Duration], at: Duration) -> Duration {
    let place = sorted.partition_point(|moment| *moment < at);
    let after = sorted.get(place).map(|moment| *moment - at);
    let before = place.checked_sub(1).map(|last| at - sorted[last]);
    after.into_iter().chain(before).min().unwrap_or(Duration::MAX)
}

/// Chooses a step size `n` for downsampling. An item is kept if its sequence number is a multiple
/// of `n`. The step size is the smallest power of two that leaves at most `max` items.
fn sparse_enough(places: &[(u64, usize)], max: usize) -> u64 {
    let multiples =
        |step: u64| places.iter().filter(|(place, _)| place.is_multiple_of(step)).count();
    let steps = (0..u64::BITS).map(|halvings| 1_u64 << halvings);
    steps.into_iter().find(|step| multiples(*step) <= max).unwrap_or(u64::MAX)
}

/// An event or message in the buffer, with its sequence number. Discarded items leave gaps in the
/// sequence numbers.
#[derive(Clone, Debug)]
pub(super) struct Entry<T> {
    pub(super) place: u64,
    pub(super) item: T,
}

/// A gap in the HTML timeline. Some events or messages in this time range were discarded to keep
/// the page small.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Gap {
    /// The timestamp of the last event or message before the gap.
    pub(super) from: Duration,
    /// The timestamp of the first event or message after the gap.
    pub(super) to: Duration,
    /// The number of events or messages that were discarded in this time range.
    pub(super) left_out: u64,
}

/// A bounded buffer for the events or messages of the HTML timeline. When the buffer fills up, some
/// of its items must be discarded.
#[derive(Clone, Debug)]
pub(super) struct Sample<T> {
    entries: Vec<Entry<T>>,
    came: u64,
    max: usize,
}

impl<T: Moment> Sample<T> {
    /// Creates an empty buffer. The buffer can grow to `2 * max` items, and each call to
    /// `downsample` reduces it to at most `max`.
    pub(super) fn new(max: usize) -> Self {
        assert!(max > 0, "a sample of nothing shows nothing");
        Self { entries: Vec::new(), came: 0, max }
    }

    /// Returns whether the buffer is full. Before adding to a full buffer, the caller must discard
    /// some items by calling [`Self::downsample`].
    pub(super) fn is_full(&self) -> bool {
        self.entries.len() >= 2 * self.max
    }

    /// Adds an item to the buffer, and returns the item's sequence number. Sequence numbers start
    /// at 0 and are never reused.
    pub(super) fn push(&mut self, item: T) -> u64 {
        assert!(!self.is_full(), "a full sample is thinned first");
        let place = self.came;
        self.entries.push(Entry { place, item });
        self.came += 1;
        place
    }

    /// Looks up an event or message by its sequence number. Returns `None` if the item was
    /// discarded to save space.
    pub(super) fn get_mut(&mut self, place: u64) -> Option<&mut T> {
        let found = self.entries.binary_search_by_key(&place, |entry| entry.place).ok()?;
        Some(&mut self.entries[found].item)
    }

    /// Discards items until the buffer contains at most `max`.
    pub(super) fn downsample(&mut self, landmarks: &Landmarks) {
        if self.entries.len() <= self.max {
            return;
        }
        let near_max = self.max * NEAR_SHARE / 100;
        let mut ranked: Vec<(Duration, usize)> = self
            .entries
            .iter()
            .enumerate()
            .map(|(index, entry)| match entry.item.is_landmark() {
                true => (Duration::ZERO, index),
                false => (landmarks.distance(entry.item.at()), index),
            })
            .collect();
        // Items of equal priority are ordered by index, so that the same simulation always produces
        // the same timeline.
        ranked.select_nth_unstable(near_max);
        let (near, far) = ranked.split_at(near_max);
        let mut stays = vec![false; self.entries.len()];
        for (_, index) in near {
            stays[*index] = true;
        }
        let far: Vec<(u64, usize)> =
            far.iter().map(|(_, index)| (self.entries[*index].place, *index)).collect();
        let step = sparse_enough(&far, self.max - near_max);
        for (_, index) in far.iter().filter(|(place, _)| place.is_multiple_of(step)) {
            stays[*index] = true;
        }
        let mut stays = stays.into_iter();
        self.entries.retain(|_| stays.next().unwrap_or(false));
        assert!(self.entries.len() <= self.max, "thinning leaves what may be shown");
    }

    /// Returns the total number of items ever added, including those that have been discarded.
    pub(super) fn came(&self) -> u64 {
        self.came
    }

    /// Returns the items that are currently in the buffer, in insertion order.
    pub(super) fn entries(&self) -> &[Entry<T>] {
        &self.entries
    }

    /// Returns the time ranges from which events or messages were discarded, in chronological
    /// order. Two time ranges are reported as one if only a few events or messages were kept
    /// between them.
    pub(super) fn stretches(&self) -> Vec<Gap> {
        let mut found: Vec<(usize, Gap)> = Vec::new();
        for (index, pair) in self.entries.windows(2).enumerate() {
            let left_out = pair[1].place - pair[0].place - 1;
            if left_out == 0 {
                continue;
            }
            let (from, to) = (pair[0].item.at(), pair[1].item.at());
            match found.last_mut() {
                Some((last, stretch)) if index - *last < WHOLE_ENOUGH => {
                    *last = index;
                    stretch.to = to;
                    stretch.left_out += left_out;
                }
                _ => found.push((index, Gap { from, to, left_out })),
            }
        }
        found.into_iter().map(|(_, stretch)| stretch).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct At(u64);

    impl Moment for At {
        fn at(&self) -> Duration {
            Duration::from_millis(self.0)
        }
    }

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    /// Creates a `Sample` and adds `count` events to it, one per millisecond. The events are
    /// downsampled each time the buffer fills up, and once more at the end.
    fn sampled(count: u64, max: usize, faults: &[u64], violations: &[u64]) -> Sample<At> {
        let mut sample = Sample::new(max);
        let landmarks = |now: u64| {
            let past =
                |all: &[u64]| all.iter().filter(|at| **at <= now).map(|at| ms(*at)).collect();
            let mut faults: Vec<Duration> = past(faults);
            faults.extend([ms(0), ms(now)]);
            Landmarks::new(faults, past(violations))
        };
        for at in 0..count {
            if sample.is_full() {
                sample.downsample(&landmarks(at));
            }
            sample.push(At(at));
        }
        sample.downsample(&landmarks(count - 1));
        sample
    }

    #[test]
    fn what_fits_stays_whole() {
        let sample = sampled(1_000, 1_000, &[], &[]);
        assert_eq!((sample.entries().len(), sample.came()), (1_000, 1_000));
        assert!(sample.stretches().is_empty());
    }

    #[test]
    fn a_long_run_keeps_its_landmarks_whole_and_its_middle_even() {
        let sample = sampled(100_000, 2_000, &[30_000], &[70_000]);
        assert!(sample.entries().len() <= 2_000);
        let there =
            |at: u64| sample.entries().binary_search_by_key(&at, |entry| entry.place).is_ok();
        for whole in [0..50, 29_960..30_040, 69_700..70_300, 99_950..100_000] {
            assert!(whole.clone().all(there), "{whole:?} is not whole");
        }
        let stretches = sample.stretches();
        let left_out: u64 = stretches.iter().map(|stretch| stretch.left_out).sum();
        assert_eq!(left_out + sample.entries().len() as u64, 100_000);
        // Away from faults and violations, early events must be sampled at the same rate as late
        // events.
        let within = |from, to| (from..to).filter(|at| there(*at)).count();
        let (early, late) = (within(5_000, 25_000), within(75_000, 95_000));
        assert!(early > 80 && early.abs_diff(late) <= 2, "{early} early, {late} late");
    }

    #[test]
    fn more_landmarks_than_room_still_stay_within_the_bound() {
        let every: Vec<u64> = (0..20_000).collect();
        let sample = sampled(20_000, 500, &every, &[]);
        assert!(sample.entries().len() <= 500 && sample.entries().len() > 300);
    }

    #[test]
    fn an_item_is_found_by_its_place_until_it_is_thinned_away() {
        let mut sample = sampled(10_000, 100, &[], &[]);
        assert!(sample.get_mut(0).is_some());
        let gone = (0..10_000).find(|place| sample.get_mut(*place).is_none());
        assert!(gone.is_some());
        assert!(sample.get_mut(10_000).is_none());
    }
}
