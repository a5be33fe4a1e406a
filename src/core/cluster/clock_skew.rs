//! Compares the wall clocks of the cluster members, and determines which clocks agree with the
//! majority.
//!
//! Each node pings every other member twice a second. The response to a ping contains the
//! responder's wall-clock time. From each ping response, a node computes how far the responder's
//! clock differs from its own (see [`ClockReading`]). A node measures each member's clock
//! repeatedly, and uses the most precise result from the last few seconds.
//!
//! All differences between clocks are in microseconds. A difference is positive if the clock is
//! ahead.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant, Now, WallTime};

use crate::RaftId;

/// Two clocks are considered to agree if they differ by no more than this duration.
pub const SKEW_MAX: Duration = Duration::from_secs(2);
/// The warning about a wrong clock is cleared when the clock's error drops to this value or below.
/// The warning is raised at a larger error, [`SKEW_MAX`]. The gap between the two thresholds keeps
/// the warning from flapping.
const SKEW_CLEARED: Duration = Duration::from_secs(1);
/// Maximum age of a clock measurement. When a measurement reaches this age, any new measurement
/// replaces it, even a less precise one.
const READING_AGE_MAX: Duration = Duration::from_secs(10);
/// If the cluster's replicated time is ahead of the members' clocks, the leader waits this long
/// before setting it back. The delay is usually long enough for a computer without a battery-backed
/// clock to obtain the correct time after booting.
const SET_BACK_AFTER: Duration = Duration::from_secs(120);

fn is_within(difference: i64, limit: Duration) -> bool {
    Duration::from_micros(difference.unsigned_abs()) <= limit
}

/// Converts a difference between two clocks from microseconds to seconds, with three decimals.
pub fn seconds(difference: i64) -> f64 {
    let size = Duration::from_millis(difference.unsigned_abs() / 1_000).as_secs_f64();
    // Subtract from zero instead of negating, so that the result is never -0.
    if difference < 0 { 0.0 - size } else { size }
}

/// Returns whether a member's clock agrees with the clocks of a majority of the members. The member
/// itself counts towards the majority. In a single-node cluster, the clock is always considered
/// correct.
///
/// * `own`: the offset of the clock being checked, in microseconds. A positive offset means that
///   the clock is ahead. All offsets are relative to one reference clock. Any clock can be the
///   reference, for example the clock of this node.
/// * `others`: the clock offsets of all the other members. `None` means that the member's clock
///   offset is unknown. A member with an unknown clock offset does not count towards the majority.
pub fn is_clock_right(own: i64, others: &[Option<i64>]) -> bool {
    let known = others.iter().flatten();
    let agree = known.filter(|other| is_within(own.saturating_sub(**other), SKEW_MAX)).count();
    agree + 1 > others.len().div_ceil(2)
}

/// One measurement of another member's wall clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockReading {
    /// The time that the other member's clock showed.
    wall: WallTime,
    /// The midpoint of the request's round trip, on this node's monotonic clock. The other member
    /// read its clock at some point during the round trip. Using the midpoint of the round trip
    /// limits the error to half the round-trip time.
    at: Instant,
    round_trip: Duration,
}

impl ClockReading {
    /// Creates a clock measurement from the wall-clock time in another member's response.
    ///
    /// * `asked`, `responded`: the times at which this node sent the request and received the
    ///   response.
    pub fn new(wall: WallTime, asked: Instant, responded: Instant) -> Self {
        let round_trip = responded.since(asked);
        Self { wall, at: asked + round_trip / 2, round_trip }
    }

    /// Returns how far the other member's clock is ahead of this node's clock, in microseconds.
    pub fn ahead(&self, now: Now) -> i64 {
        let theirs = self.wall.saturating_add(now.instant.since(self.at));
        theirs.unix_micros().saturating_sub(now.wall.unix_micros())
    }

    /// Chooses which of two measurements of the same clock to keep. The function keeps the newer
    /// measurement unless the older measurement had a shorter round-trip time. If the remote clock
    /// has jumped between the two measurements, the older measurement is obsolete and is always
    /// discarded. A measurement that is at least ten seconds old is always replaced by the new one.
    #[must_use]
    pub fn or_better(self, newer: Self) -> Self {
        let age = newer.at.since(self.at);
        let expected = self.wall.saturating_add(age);
        let error = newer.wall.unix_micros().saturating_sub(expected.unix_micros());
        let was_set = !is_within(error, (self.round_trip + newer.round_trip) / 2);
        let is_better = newer.round_trip <= self.round_trip;
        if is_better || was_set || age >= READING_AGE_MAX { newer } else { self }
    }
}

/// The clocks of all members, compared with a reference clock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClockComparison {
    /// The member whose clock all other clocks are compared with.
    pub reference: RaftId,
    /// True if a majority of the members' clocks agree with the reference clock. If the members'
    /// clocks differ so much that no majority agrees, this node uses its own clock as the
    /// reference.
    pub is_right: bool,
    /// How far each member's clock is ahead of the reference clock, in microseconds. `None` means
    /// that the member's clock offset is unknown.
    pub ahead: BTreeMap<RaftId, Option<i64>>,
}

impl ClockComparison {
    /// Compares the clocks of all members.
    ///
    /// * `me`: the node that compares the clocks.
    /// * `others`: the other members' clock offsets relative to this node's clock, in microseconds.
    ///   A positive offset means that the member's clock is ahead.
    pub fn new(me: RaftId, others: &BTreeMap<RaftId, Option<i64>>) -> Self {
        let mut ahead = others.clone();
        ahead.insert(me, Some(0));
        let is_right = |id: RaftId, own: i64| {
            let others = ahead.iter().filter(|(other, _)| **other != id);
            is_clock_right(own, &others.map(|(_, ahead)| *ahead).collect::<Vec<_>>())
        };
        let known = ahead.iter().filter_map(|(id, own)| Some((*id, (*own)?)));
        let right = known.filter(|(id, own)| is_right(*id, *own));
        let right = right.min_by_key(|(id, _)| (*id != me, *id));
        let (reference, zero) = right.unwrap_or((me, 0));
        for own in ahead.values_mut() {
            *own = own.map(|own| own.saturating_sub(zero));
        }
        Self { reference, is_right: right.is_some(), ahead }
    }

    /// Returns the id and the clock offset of each member whose clock is wrong.
    pub fn wrong(&self) -> impl Iterator<Item = (RaftId, i64)> {
        let known = self.ahead.iter().filter_map(|(id, ahead)| Some((*id, (*ahead)?)));
        known.filter(|(_, ahead)| !is_within(*ahead, SKEW_MAX))
    }
}

/// The set of members for which this node has raised a clock warning.
#[derive(Debug, Default)]
pub struct SkewWarnings(BTreeSet<RaftId>);

impl SkewWarnings {
    /// Returns whether no clock is reported as wrong.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Raises and clears clock warnings, based on the latest comparison of the members' clocks.
    ///
    /// * Returns an `(id, is_wrong)` pair for each member whose clock warning has just been raised
    ///   or cleared. A member whose clock has not been measured is left out of the result.
    pub fn update(&mut self, now: &ClockComparison) -> Vec<(RaftId, bool)> {
        self.0.retain(|id| now.ahead.contains_key(id));
        let mut news = Vec::new();
        for (id, ahead) in &now.ahead {
            let Some(ahead) = *ahead else { continue };
            let was_wrong = self.0.contains(id);
            let is_wrong = !is_within(ahead, if was_wrong { SKEW_CLEARED } else { SKEW_MAX });
            if is_wrong && !was_wrong {
                self.0.insert(*id);
                news.push((*id, true));
            } else if was_wrong && !is_wrong {
                self.0.remove(id);
                news.push((*id, false));
            }
        }
        news
    }
}

/// Detects that the cluster's replicated wall-clock time is too far ahead, and decides when the
/// leader must correct it. The cluster's replicated time is taken from the leader's wall clock. A
/// previous leader with a fast clock might have pushed the replicated time into the future.
#[derive(Debug, Default)]
pub struct SetBackTimer {
    /// When this node first noticed that the cluster's time is ahead of the local clock. Reset to
    /// `None` whenever the condition clears.
    since: Option<Instant>,
}

impl SetBackTimer {
    /// Returns whether the leader must now move the cluster's shared wall clock backwards. The
    /// function returns true when the cluster's time has stayed ahead of this node's clock for two
    /// minutes (`SET_BACK_AFTER`). Call this function regularly.
    ///
    /// * `is_right`: the result of [`is_clock_right`] for this node's clock.
    pub fn is_due(&mut self, now: Now, state_time: WallTime, is_right: bool) -> bool {
        let is_ahead = is_right && state_time.since(now.wall) > SKEW_MAX;
        self.since = is_ahead.then(|| self.since.unwrap_or(now.instant));
        self.since.is_some_and(|since| now.instant.since(since) >= SET_BACK_AFTER)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000;
    const YEARS: i64 = 5 * 365 * 24 * 3_600 * SECOND;

    fn now(millis: u64, wall_secs: i64) -> Now {
        Now { instant: Instant::from_millis(millis), wall: WallTime::from_unix_secs(wall_secs) }
    }

    fn reading(wall_millis: i64, asked: u64, responded: u64) -> ClockReading {
        let wall = WallTime::from_unix_micros(wall_millis * 1_000);
        ClockReading::new(wall, Instant::from_millis(asked), Instant::from_millis(responded))
    }

    #[test]
    fn a_clock_is_right_if_a_majority_shows_its_time() {
        let cases: [(i64, &[Option<i64>], bool); 11] = [
            (7, &[], true),
            (0, &[Some(2 * SECOND)], true),
            (0, &[Some(2 * SECOND + 1)], false),
            (0, &[None], false),
            (0, &[Some(-SECOND), Some(YEARS)], true),
            (YEARS, &[Some(0), Some(SECOND)], false),
            (0, &[Some(0), None], true),
            (0, &[Some(YEARS), None], false),
            (0, &[Some(0), Some(YEARS), Some(YEARS)], false),
            (0, &[Some(0), Some(0), Some(YEARS)], true),
            (i64::MIN, &[Some(i64::MAX), Some(0)], false),
        ];
        for (own, others, wanted) in cases {
            assert_eq!(is_clock_right(own, others), wanted, "{own} among {others:?}");
        }
    }

    #[test]
    fn a_reading_is_corrected_by_the_round_trip_and_the_time_since() {
        let read = reading(500_100, 1_000, 1_200);
        assert_eq!(read.ahead(now(1_100, 500)), 100_000);
        assert_eq!(read.ahead(now(6_100, 505)), 100_000, "both clocks have gone on");
        assert_eq!(read.ahead(now(6_100, 1)), 504_100_000, "this node's clock was set back");
    }

    #[test]
    fn the_best_reading_counts_until_it_is_old_or_a_clock_was_set() {
        let exact = reading(100_000, 1_000, 1_002);
        let vague = reading(101_100, 2_000, 2_400);
        assert_eq!(exact.or_better(vague), exact);
        assert_eq!(vague.or_better(exact), exact);
        let set = reading(107_000, 2_000, 2_400);
        assert_eq!(exact.or_better(set), set);
        let late = reading(110_100, 11_000, 11_400);
        assert_eq!(exact.or_better(late), late);
    }

    #[test]
    fn every_member_names_the_same_wrong_clock() {
        let seen_by_1 = BTreeMap::from([(2, Some(10)), (3, Some(YEARS))]);
        let seen_by_3 = BTreeMap::from([(1, Some(-YEARS)), (2, Some(10 - YEARS))]);
        for (me, others) in [(1, seen_by_1), (3, seen_by_3)] {
            let compared = ClockComparison::new(me, &others);
            assert_eq!((compared.reference, compared.is_right), (1, true));
            assert_eq!(compared.wrong().collect::<Vec<_>>(), [(3, YEARS)]);
        }
        let two = ClockComparison::new(2, &BTreeMap::from([(1, Some(YEARS))]));
        assert_eq!((two.reference, two.is_right), (2, false), "either may be wrong");
        assert_eq!(two.wrong().collect::<Vec<_>>(), [(1, YEARS)]);
    }

    #[test]
    fn a_wrong_clock_is_reported_once_and_once_when_it_is_right_again() {
        let mut reported = SkewWarnings::default();
        let mut look = |ahead: Option<i64>| {
            let others = BTreeMap::from([(1, Some(0)), (3, ahead)]);
            reported.update(&ClockComparison::new(2, &others))
        };
        assert_eq!(look(Some(2 * SECOND)), []);
        assert_eq!(look(Some(3 * SECOND)), [(3, true)]);
        assert_eq!(look(Some(2 * SECOND)), [], "near the limit");
        assert_eq!(look(None), [], "a clock that nobody sees is not right again");
        assert_eq!(look(Some(-9 * SECOND)), []);
        assert_eq!(look(Some(SECOND)), [(3, false)]);
        assert_eq!(look(Some(SECOND)), []);
    }

    #[test]
    fn the_state_time_is_set_back_after_two_minutes_ahead_of_a_right_clock() {
        let ahead = WallTime::from_unix_secs(9_000);
        let mut set_back = SetBackTimer::default();
        assert!(!set_back.is_due(now(0, 100), ahead, true));
        assert!(!set_back.is_due(now(119_000, 219), ahead, true));
        assert!(set_back.is_due(now(120_000, 220), ahead, true));
        assert!(!set_back.is_due(now(121_000, 221), ahead, false), "it must be right all the time");
        assert!(!set_back.is_due(now(122_000, 222), ahead, true));
        assert!(!set_back.is_due(now(241_000, 9_000), ahead, true), "the network told the time");
        assert!(!set_back.is_due(now(999_000, 8_998), ahead, true), "2 s are no difference");
    }
}
