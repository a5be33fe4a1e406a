//! Decides when a member has been unreachable for so long that the cluster no longer expects it to
//! return. The cluster then sets the member's status to `cleaned`.
//!
//! Only the Raft leader can give up on a member, and its decision must be committed to the log. The
//! minority side of a network partition cannot commit anything, so it can never make this decision
//! about members on the majority side. The leader uses its own monotonic clock to measure how long
//! a member has been unreachable. A newly elected leader starts counting each member's downtime
//! from zero. The leader checks for unreachable members once per second. The leader counts a
//! member's downtime only while the leader has a quorum and is itself running without pauses. For
//! example, all hosts in a cluster might be suspended at the same time. When a suspended leader
//! wakes up, it must not conclude that the other members were down while it was asleep.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant};

use crate::RaftId;

/// Interval at which the leader checks for unreachable members.
pub const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Longest normal interval between two checks for unreachable members. If two checks are more than
/// `PAUSE_MAX` apart, the leader assumes that its own process was suspended. The time during which
/// the leader was suspended is not added to any member's downtime.
const PAUSE_MAX: Duration = Duration::from_millis(2_500);
/// Default of the setting `cluster.autoclean`.
pub const AFTER_DEFAULT: Duration = Duration::from_secs(300);
/// Smallest non-zero value allowed for the setting `cluster.autoclean`.
pub const AFTER_MIN: Duration = Duration::from_secs(1);
/// Largest value allowed for the setting `cluster.autoclean`.
pub const AFTER_MAX: Duration = Duration::from_secs(366 * 24 * 3_600);
/// Default of the setting `cluster.min_members`.
pub const MEMBERS_MIN_DEFAULT: usize = 2;

/// The settings that determine when the cluster gives up on an unreachable member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    /// A member is marked as `cleaned` after it has been unreachable for this long. Zero disables
    /// autoclean.
    pub after: Duration,
    /// Minimum cluster size. Autoclean never reduces the number of active members below this
    /// minimum.
    pub min_members: usize,
}

impl Default for Rules {
    fn default() -> Self {
        Self { after: AFTER_DEFAULT, min_members: MEMBERS_MIN_DEFAULT }
    }
}

/// The leader's view of the cluster's members at the time of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observation {
    /// The members that the leader is not currently hearing from.
    pub away: BTreeSet<RaftId>,
    /// The members that the replicated state marks as down. Autoclean gives up on a member only if
    /// the member is already marked as down.
    pub down: BTreeSet<RaftId>,
    /// Number of members, whether they are reachable or not. Members with the status `joining`,
    /// `leaving` or `cleaned` are not counted.
    pub members: usize,
    /// Whether another change to a member's status is in progress.
    pub is_changing: bool,
}

/// Measures how long each member has been unreachable.
#[derive(Debug, Default)]
pub struct Autoclean {
    checked_at: Option<Instant>,
    away: BTreeMap<RaftId, Duration>,
}

impl Autoclean {
    /// Forgets how long each member has been unreachable. Only a leader with a quorum measures
    /// downtime, so call this method whenever the node is not the leader or has no quorum.
    pub fn reset(&mut self) {
        *self = Self::default();
    }

    /// Updates the downtime of each unreachable member. If a member has been unreachable for too
    /// long, returns its id, so that the cluster can stop waiting for that member.
    pub fn check(
        &mut self,
        now: Instant,
        rules: Rules,
        observation: &Observation,
    ) -> Option<RaftId> {
        let passed = self.checked_at.map(|before| now.since(before));
        let passed = passed.filter(|passed| *passed <= PAUSE_MAX).unwrap_or(Duration::ZERO);
        self.checked_at = Some(now);
        let missed =
            |id: &RaftId| self.away.get(id).map_or(Duration::ZERO, |before| *before + passed);
        self.away = observation.away.iter().map(|id| (*id, missed(id))).collect();
        let others_remain = observation.members > rules.min_members;
        if rules.after == Duration::ZERO || observation.is_changing || !others_remain {
            return None;
        }
        let is_due = |(id, missed): &(&RaftId, &Duration)| {
            **missed >= rules.after && observation.down.contains(*id)
        };
        self.away.iter().find(is_due).map(|(id, _)| *id)
    }
}

/// Parses the `cluster.autoclean` setting as a duration. The values `0` and `off` disable the
/// timeout, so the cluster waits indefinitely for an unreachable member.
///
/// * Errors: if `text` is not a valid value, returns a message that describes the valid values.
pub fn read_autoclean(text: &str) -> Result<Duration, String> {
    if matches!(text.trim().to_ascii_lowercase().as_str(), "0" | "off") {
        return Ok(Duration::ZERO);
    }
    let after = user_text::duration(text)?;
    if (AFTER_MIN..=AFTER_MAX).contains(&after) || after == Duration::ZERO {
        return Ok(after);
    }
    Err(format!("`{text}` is not possible: from 1s to 366d, or 0 for never"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: Rules = Rules { after: Duration::from_secs(10), min_members: 2 };

    fn observation(away: &[RaftId], members: usize) -> Observation {
        let away: BTreeSet<RaftId> = away.iter().copied().collect();
        Observation { down: away.clone(), away, members, is_changing: false }
    }

    /// Runs the check for unreachable members once per second, over the time range `seconds`. The
    /// function returns as soon as a member has exceeded the downtime limit. The result is the time
    /// of the last check and the member's id.
    fn run(
        clean: &mut Autoclean,
        seconds: core::ops::Range<u64>,
        rules: Rules,
        observation: &Observation,
    ) -> Option<(u64, RaftId)> {
        seconds.into_iter().find_map(|at| {
            clean.check(Instant::from_secs(at), rules, observation).map(|id| (at, id))
        })
    }

    #[test]
    fn a_member_is_cleaned_when_the_leader_has_missed_it_for_the_whole_time() {
        let mut clean = Autoclean::default();
        assert_eq!(run(&mut clean, 100..200, RULES, &observation(&[3], 3)), Some((110, 3)));
        let mut clean = Autoclean::default();
        assert_eq!(run(&mut clean, 0..9, RULES, &observation(&[3], 3)), None);
        assert_eq!(run(&mut clean, 9..10, RULES, &observation(&[], 3)), None, "it was back");
        assert_eq!(run(&mut clean, 10..60, RULES, &observation(&[3], 3)), Some((20, 3)));
        clean.reset();
        assert_eq!(
            run(&mut clean, 21..60, RULES, &observation(&[3], 3)),
            Some((31, 3)),
            "elected anew"
        );
    }

    #[test]
    fn the_time_in_which_the_leader_slept_does_not_count() {
        let mut clean = Autoclean::default();
        assert_eq!(run(&mut clean, 0..5, RULES, &observation(&[2, 3], 5)), None);
        assert_eq!(run(&mut clean, 700..800, RULES, &observation(&[2, 3], 5)), Some((706, 2)));
    }

    #[test]
    fn no_member_is_cleaned_during_a_change_below_the_least_number_or_when_it_is_off() {
        let never = |rules, observation: &Observation| {
            run(&mut Autoclean::default(), 0..100, rules, observation)
        };
        assert_eq!(never(RULES, &observation(&[2], 2)), None);
        assert_eq!(never(Rules { min_members: 3, ..RULES }, &observation(&[3], 3)), None);
        assert_eq!(never(Rules { after: Duration::ZERO, ..RULES }, &observation(&[3], 3)), None);
        assert_eq!(never(RULES, &Observation { is_changing: true, ..observation(&[3], 3) }), None);
        assert_eq!(
            never(RULES, &Observation { down: BTreeSet::new(), ..observation(&[3], 3) }),
            None
        );
    }

    #[test]
    fn autoclean_is_a_duration_within_its_limits_or_off() {
        for (text, seconds) in [("0", 0), ("off", 0), ("0s", 0), ("5m", 300), ("366d", 31_622_400)]
        {
            assert_eq!(read_autoclean(text), Ok(Duration::from_secs(seconds)), "{text}");
        }
        for text in ["1ms", "367d", "5", "soon", ""] {
            assert!(read_autoclean(text).is_err(), "{text}");
        }
    }
}
