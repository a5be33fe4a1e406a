//! Decides when a problem becomes an alert, and when an alert ends.
//!
//! A problem becomes an alert when each search has found it for the delay. An alert ends with the
//! first search that finds it mended. A search that cannot tell leaves the alert as it is, so that
//! a new leader, which knows little, gives no false all-clear.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant, Now, WallTime};
use store::alerts::{ALERT_STEPS_MAX, ALERTS_MAX, Alert, AlertChange, AlertKey, AlertStep, Alerts};

use super::thresholds::Passed;

/// Maximum number of steps from one search. The rest follows from the next searches.
const STEPS_MAX: usize = 4 * ALERT_STEPS_MAX;
/// Tenants leave room for the alerts about members.
const TENANT_ALERTS_MAX: usize = ALERTS_MAX - 500;

/// Two searches of the leader at their longest interval, and a commit.
const HEAD_START: Duration = Duration::from_secs(25);

/// One problem.
#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) name: String,
    pub(super) detail: String,
    pub(super) count: u32,
}

/// The result of one search for problems.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    pub(super) found: BTreeMap<AlertKey, Finding>,
    /// What is not known to be mended. These alerts stay if they are open.
    pub(super) uncertain: BTreeSet<AlertKey>,
    /// What the leader should find, too. It gets a head start, so that only one of them tells.
    pub(super) left_to_leader: BTreeSet<AlertKey>,
    /// How the values of devices are that have an open alert, or are certain to get one.
    pub(super) values: BTreeMap<AlertKey, Passed>,
    /// Whether the devices and gateways were searched, too.
    pub(super) has_fleet: bool,
}

impl Findings {
    pub(super) fn add(&mut self, key: AlertKey, name: &str, detail: String) {
        self.found.insert(key, Finding { name: name.to_owned(), detail, count: 1 });
    }

    /// Adds the findings of another search.
    pub fn extend(&mut self, other: Self) {
        self.found.extend(other.found);
        self.values.extend(other.values);
    }

    fn covers(&self, key: &AlertKey) -> bool {
        self.has_fleet || key.tenant.is_none()
    }
}

/// Remembers since when each problem is found.
#[derive(Debug)]
pub struct Rules {
    delay: Duration,
    first_seen: BTreeMap<AlertKey, Now>,
    left_out: usize,
}

impl Rules {
    /// Creates the rules, which have seen no problem yet.
    pub const fn new(delay: Duration) -> Self {
        Self { delay, first_seen: BTreeMap::new(), left_out: 0 }
    }

    /// Returns how many problems have no alert, because too many alerts are open.
    pub const fn left_out(&self) -> usize {
        self.left_out
    }

    /// Returns the steps that bring `alerts` in line with `findings`, those about members first.
    pub fn decide(&mut self, now: Now, alerts: &Alerts, findings: &Findings) -> Vec<AlertStep> {
        self.first_seen.retain(|key, _| !findings.covers(key) || findings.found.contains_key(key));
        // Another leader may have ended an alert. A problem that is still found begins anew.
        for (_, AlertChange { alert, ended_at }) in alerts.changes_after(0) {
            let first = self.first_seen.get(&alert.key);
            if ended_at.is_some() && first.is_some_and(|first| second_of(*first) == alert.since) {
                self.first_seen.remove(&alert.key);
            }
        }
        let mut steps = BTreeMap::new();
        for Alert { key, since, count, .. } in alerts.open() {
            match findings.found.get(key) {
                // A group that changes by a few would cost a log entry in each search.
                Some(found) if found.count.abs_diff(*count) > count / 10 => {
                    steps.insert(*key, AlertStep::Count(*key, found.count));
                }
                None if findings.covers(key) && !findings.uncertain.contains(key) => {
                    steps.insert(*key, AlertStep::Clear(*key, *since));
                }
                Some(_) | None => {}
            }
        }
        let of_open = findings.values.iter().filter(|(key, _)| alerts.get(key).is_some());
        for (key, now) in of_open.filter(|(_, it)| it.has_more || it.has_fewer) {
            steps.insert(*key, AlertStep::Detail(*key, now.detail.clone(), now.has_more));
        }
        let (mut open, mut left_out) = (alerts.open().len(), 0);
        for (key, found) in findings.found.iter().filter(|(key, _)| alerts.get(key).is_none()) {
            let first = *self.first_seen.entry(*key).or_insert(now);
            let head_start = HEAD_START * u32::from(findings.left_to_leader.contains(key));
            let is_certain = findings.values.get(key).is_some_and(|values| values.is_certain);
            if !is_certain && !self.is_due(now.instant, first.instant + head_start) {
                continue;
            }
            if key.tenant.is_some() && open >= TENANT_ALERTS_MAX {
                left_out += 1;
                continue;
            }
            open += 1;
            let Finding { name, detail, count } = found.clone();
            let since = second_of(first);
            let alert = Alert { key: *key, name, detail, count, told_count: count, since };
            steps.insert(*key, AlertStep::Raise(alert));
        }
        if findings.has_fleet {
            self.left_out = left_out;
        }
        steps.into_values().take(STEPS_MAX).collect()
    }

    fn is_due(&self, now: Instant, first_seen: Instant) -> bool {
        now >= first_seen + self.delay
    }
}

/// Ids and acknowledgements name an alert by its second.
fn second_of(time: Now) -> WallTime {
    WallTime::from_unix_secs(time.wall.unix_micros() / 1_000_000)
}

#[cfg(test)]
mod tests {
    use store::alerts::{AlertKind, AlertSubject};

    use super::*;

    #[test]
    fn an_alert_that_another_leader_has_ended_comes_back_under_a_new_id() {
        let at = |s: u32| Now {
            instant: Instant::from_secs(s.into()),
            wall: WallTime::from_unix_secs(s.into()),
        };
        let key = AlertKey { tenant: None, kind: AlertKind::Clock, subject: AlertSubject::Cluster };
        let (mut findings, mut alerts) = (Findings::default(), Alerts::default());
        findings.add(key, "n1", String::new());
        let mut rules = Rules::new(Duration::ZERO);
        for second in [10, 20] {
            let steps = rules.decide(at(second), &alerts, &findings);
            steps.iter().for_each(|step| alerts.take(step, at(second).wall));
            assert_eq!(alerts.get(&key).map(|alert| alert.since), Some(at(second).wall));
            alerts.take(&AlertStep::Clear(key, at(second).wall), at(second + 5).wall);
        }
    }
}
