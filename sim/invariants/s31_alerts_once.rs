//! S31, alerts once: the cluster sends each alert and each all-clear once, however many nodes it
//! has and whichever of them leads.
//!
//! The checker reads the mail of all nodes. Nor may one problem have two open alerts. A mail may be
//! repeated if a node, a disk or a link fails within 20 s of it, because its sender may then be
//! unable to record it. A node without a majority reports that by itself, which is not checked.
//! The alert for a group is sent again when its count has doubled. The same holds for the mail to a
//! tenant, which has no alert about the cluster.
//!
//! Source: docs/operate/alerts.md.

use std::collections::BTreeMap;
use std::time::Duration;

use api::wire::{Alert, AlertKind};
use scenario::FaultKind;

use super::{Cases, Exemption, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, Observation};

/// How long a sender may take to record a mail in the log.
const RECORDED_WITHIN: Duration = Duration::from_secs(20);

/// Checks that alerts are sent once (invariant S31).
#[derive(Debug, Default)]
pub struct AlertsOnce {
    operator: Inbox,
    tenant: Inbox,
    faults: u32,
    cases: Cases,
}

/// What one audience has got.
#[derive(Debug, Default)]
struct Inbox {
    /// By id and whether it is the all-clear: when it was last sent, and whether it may come again.
    sent: BTreeMap<(String, bool), (Duration, bool)>,
    /// The count with which each alert was last sent.
    counts: BTreeMap<String, u32>,
    open: Vec<Alert>,
}

impl Inbox {
    fn notified(
        &mut self,
        at: Duration,
        alerts: &[Alert],
        has_fault: bool,
        cases: &mut Cases,
    ) -> Vec<String> {
        let mut wrong = Vec::new();
        let mut alerts: Vec<_> =
            alerts.iter().filter(|a| a.kind != AlertKind::NoMajority).collect();
        alerts.sort_by_key(|alert| alert.ended_at.is_none());
        for alert in alerts {
            let key = (alert.id.clone(), alert.ended_at.is_some());
            let earlier = self.sent.insert(key, (at, has_fault));
            let is_open = alert.ended_at.is_none();
            let count =
                is_open.then(|| self.counts.insert(alert.id.clone(), alert.count)).flatten();
            let has_doubled = count.is_some_and(|count| alert.count >= 2 * count.max(1));
            let may_repeat = earlier.is_some_and(|(_, may_repeat)| may_repeat);
            cases.count(Rule::Alerts, Exemption::UnrecordedMail.when(may_repeat), 1);
            if let Some((before, _)) = earlier {
                let is_wrong = !may_repeat && !has_doubled;
                wrong.extend(is_wrong.then(|| format!("sent at {before:?}, too: {alert:?}")));
            } else if self.sent.contains_key(&(alert.id.clone(), true)) {
                self.open.retain(|one| one.id != alert.id);
            } else {
                let is_same =
                    |one: &&Alert| (one.kind, &one.subject_id) == (alert.kind, &alert.subject_id);
                let other = self.open.iter().find(is_same);
                wrong.extend(other.map(|one| format!("{} is open, and {alert:?} comes", one.id)));
                self.open.push(alert.clone());
            }
        }
        wrong
    }
}

impl Invariant for AlertsOnce {
    fn name(&self) -> &'static str {
        "S31"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern alerts")]
    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        match &seen.fact {
            Fact::Notified(alerts) => {
                let wrong =
                    self.operator.notified(seen.at, alerts, self.faults > 0, &mut self.cases);
                return wrong.into_iter().map(|text| violation("S31", seen, text)).collect();
            }
            Fact::TenantNotified(alerts) => {
                let mut wrong =
                    self.tenant.notified(seen.at, alerts, self.faults > 0, &mut self.cases);
                let foreign = alerts.iter().filter(|alert| alert.tenant_id.is_empty());
                wrong.extend(foreign.map(|alert| format!("the tenant gets {alert:?}")));
                return wrong.into_iter().map(|text| violation("S31", seen, text)).collect();
            }
            Fact::Fault { kind: FaultKind::GatewayOff, .. } => return Vec::new(),
            Fact::Fault { begins: true, .. } => self.faults += 1,
            Fact::Fault { begins: false, .. } => self.faults = self.faults.saturating_sub(1),
            Fact::Down { .. } => {}
            _ => return Vec::new(),
        }
        for (at, may_repeat) in self.operator.sent.values_mut().chain(self.tenant.sent.values_mut())
        {
            *may_repeat |= seen.at <= *at + RECORDED_WITHIN;
        }
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use clock::WallTime;

    use super::*;

    fn mail(id: &str, is_all_clear: bool) -> Fact {
        let ended_at = is_all_clear.then_some(WallTime::UNIX_EPOCH);
        Fact::Notified(vec![Alert { id: id.to_owned(), ended_at, ..Alert::default() }])
    }

    fn violations<const N: usize>(facts: [(u64, Fact); N]) -> usize {
        let mut checker = AlertsOnce::default();
        let seen = facts.map(|(secs, fact)| Observation { at: Duration::from_secs(secs), fact });
        seen.iter().map(|one| checker.observe(one).len()).sum()
    }

    #[test]
    fn a_mail_may_come_again_only_if_a_node_fails_soon_after_it() {
        let again = |secs| {
            let down = Fact::Down { node: "n1".to_owned() };
            violations([(0, mail("a", false)), (secs, down), (60, mail("a", false))])
        };
        assert_eq!([again(1), again(30)], [0, 1]);
    }

    #[test]
    fn a_problem_gets_a_second_alert_only_after_the_all_clear() {
        assert_eq!(violations([(0, mail("a", false)), (9, mail("b", false))]), 1);
        assert_eq!(
            violations([(0, mail("a", false)), (5, mail("a", true)), (9, mail("b", false))]),
            0
        );
    }
}
