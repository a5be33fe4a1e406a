//! S37, readings arrive: a frame that verifies and that a live node has taken reaches every
//! integration with its decoded values. What does not is counted, and raises an alert.
//!
//! S7 checks that such a frame becomes an event, also from a gateway's backlog. S32 checks that
//! each event reaches the target, or is listed as set aside. This checker has the rest:
//!
//! * An uplink that a target takes has the object that the codec makes of its payload, however late
//!   the frame or the script was.
//! * At rest, an integration that lists events as set aside has an alert within 30 s.
//! * At rest, a node that does not reach a target hands the integration on within 80 s.
//!
//! Source: docs/guides/integrations.md and docs/guides/codecs.md.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use store::Id;

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{DeliveryFact, Fact, Observation};

/// The delay of alerts, with time for an election.
const TOLD_WITHIN: Duration = Duration::from_secs(30);
/// The longest patience of an owner, with time for a request and a commit.
const HANDED_ON_WITHIN: Duration = Duration::from_secs(80);

/// Checks that readings arrive with their values, or that somebody is told (invariant S37).
#[derive(Debug, Default)]
pub struct ReadingsArrive {
    is_calm: bool,
    /// Since when each integration lists events without an alert.
    untold: BTreeMap<Id, Duration>,
    /// The node that tries each integration in vain, and since when.
    unreached: BTreeMap<Id, (String, Duration)>,
    /// The integrations whose target a node has missed, and that have not delivered at rest since.
    missed: BTreeSet<Id>,
    cases: Cases,
}

impl ReadingsArrive {
    fn wrong(&mut self, at: Duration, fact: &DeliveryFact) -> Option<String> {
        match fact {
            DeliveryFact::Reading { sequence, has_values } => {
                self.cases.judge(Rule::Values);
                (!has_values).then(|| format!("event {sequence} arrives without its values"))
            }
            DeliveryFact::Listed { integration, is_told } => {
                self.cases.judge(Rule::Told);
                let since = self.untold.remove(integration).unwrap_or(at);
                self.untold.extend((!is_told).then_some((*integration, since)));
                (!is_told && at > since + TOLD_WITHIN)
                    .then(|| format!("{integration} has set events aside, and no alert says so"))
            }
            DeliveryFact::Unreached { node, integration } if self.is_calm => {
                self.cases.judge(Rule::Ways);
                let same = self.unreached.remove(integration).filter(|(last, _)| last == node);
                let since = same.map_or(at, |(_, since)| since);
                self.unreached.insert(*integration, (node.clone(), since));
                (at > since + HANDED_ON_WITHIN).then(|| {
                    format!("{node} keeps {integration}, which another node could deliver")
                })
            }
            DeliveryFact::Arrived { integration, .. } => {
                if self.is_calm && self.missed.remove(integration) {
                    self.cases.judge(Rule::Ways);
                }
                self.unreached.remove(integration);
                None
            }
            DeliveryFact::Unreached { integration, .. } => {
                self.missed.insert(*integration);
                None
            }
            DeliveryFact::AtSite(_)
            | DeliveryFact::OwedAtSite { .. }
            | DeliveryFact::Claimed { .. }
            | DeliveryFact::Finished { .. } => None,
        }
    }
}

impl Invariant for ReadingsArrive {
    fn name(&self) -> &'static str {
        "S37"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        self.is_calm |= matches!(seen.fact, Fact::Calm);
        let Fact::Delivery(fact) = &seen.fact else { return Vec::new() };
        self.wrong(seen.at, fact).into_iter().map(|text| violation("S37", seen, text)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_right<const N: usize>(facts: [(u64, DeliveryFact); N]) -> bool {
        let mut checker = ReadingsArrive { is_calm: true, ..ReadingsArrive::default() };
        facts.iter().all(|(at, fact)| checker.wrong(Duration::from_secs(*at), fact).is_none())
    }

    #[test]
    fn values_and_alerts_must_come_and_an_owner_must_make_way() {
        let integration = Id::default();
        assert!(!is_right([(0, DeliveryFact::Reading { sequence: 1, has_values: false })]));
        let listed = |is_told| DeliveryFact::Listed { integration, is_told };
        assert!(is_right([(0, listed(false)), (20, listed(true)), (40, listed(false))]));
        assert!(!is_right([(0, listed(false)), (31, listed(false))]));
        let tries = |node: &str| DeliveryFact::Unreached { node: node.into(), integration };
        assert!(is_right([(0, tries("n1")), (60, tries("n2")), (120, tries("n1"))]));
        assert!(!is_right([(0, tries("n1")), (81, tries("n1"))]));
    }
}
