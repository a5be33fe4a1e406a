//! S32, delivery: the target of an integration takes each event, and those of a device first in
//! their order. A node repeats nothing below the position at which it has taken over.
//!
//! An event that the target has refused may be set aside, and then comes out of order. At rest the
//! targets take everything, an operator sends again what the integrations list, and the checker
//! compares what the targets have taken with the event log.
//!
//! An early copy from a node without a quorum is known by its event id. It has the id and the
//! reading of the final event, which must still come, and its values unless the codec was late.
//! With `integrations.local_within` it has its time, too.
//!
//! Source: docs/guides/integrations.md.

use std::collections::{BTreeMap, BTreeSet};

use lorawan::DevEui;
use store::Id;

use super::early_copies::EarlyCopies;
use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{DeliveryFact, Fact, Observation};

/// Checks the delivery of events (invariant S32).
#[derive(Debug, Default)]
pub struct Delivery {
    arrived: BTreeSet<(Id, u64)>,
    refused: BTreeSet<(Id, u64)>,
    newest: BTreeMap<(Id, DevEui), u64>,
    taken_over_at: BTreeMap<(Id, String), u64>,
    repeats: u64,
    early: EarlyCopies,
    cases: Cases,
}

impl Delivery {
    fn wrong(&mut self, fact: &DeliveryFact) -> Option<String> {
        match fact {
            DeliveryFact::Claimed { node, integration, position } => {
                self.taken_over_at.insert((*integration, node.clone()), *position);
                None
            }
            DeliveryFact::Arrived { integration, sequence, is_taken: false, .. } => {
                self.refused.insert((*integration, *sequence));
                None
            }
            DeliveryFact::Arrived { node, integration, device, sequence, is_taken: true } => {
                let is_first = self.arrived.insert((*integration, *sequence));
                self.repeats += u64::from(!is_first);
                let newest = self.newest.entry((*integration, *device)).or_default();
                *newest = (*newest).max(*sequence);
                if self.refused.contains(&(*integration, *sequence)) {
                    return None;
                } else if is_first && newest != sequence {
                    return Some(format!(
                        "event {sequence} of {device} first arrives after {newest}"
                    ));
                }
                let position = self.taken_over_at.get(&(*integration, node.clone()))?;
                (sequence < position).then(|| {
                    format!("{node} has taken over at {position}, and sends event {sequence}")
                })
            }
            DeliveryFact::AtSite(_)
            | DeliveryFact::OwedAtSite { .. }
            | DeliveryFact::Reading { .. }
            | DeliveryFact::Unreached { .. }
            | DeliveryFact::Listed { .. } => None,
            DeliveryFact::Finished { integration, owed } => {
                let missing =
                    owed.iter().find(|one| !self.arrived.contains(&(*integration, **one)))?;
                Some(format!(
                    "integration {integration} is past event {missing}, which was never taken"
                ))
            }
        }
    }
}

impl Invariant for Delivery {
    fn name(&self) -> &'static str {
        "S32"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        if let Some(text) = self.early.wrong(&seen.fact) {
            return vec![violation("S32", seen, text)];
        }
        let Fact::Delivery(fact) = &seen.fact else { return Vec::new() };
        if let DeliveryFact::Arrived { .. } = fact {
            self.cases.judge(Rule::Arrivals);
        }
        self.wrong(fact).into_iter().map(|text| violation("S32", seen, text)).collect()
    }

    fn closing(&self) -> Option<String> {
        let (events, repeats) = (self.arrived.len(), self.repeats);
        (events > 0).then(|| format!("{events} events have arrived, with {repeats} repeats"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A negative number is an event that the target refuses.
    fn is_right(claim: u64, arrivals: &[i64], owed: &[u64]) -> bool {
        let (integration, device, node) = (Id::default(), DevEui::default(), || "n1".to_owned());
        let arrived = |number: &i64| {
            let (sequence, is_taken) = (number.unsigned_abs(), *number > 0);
            DeliveryFact::Arrived { node: node(), integration, device, sequence, is_taken }
        };
        let mut facts = vec![DeliveryFact::Claimed { node: node(), integration, position: claim }];
        facts.extend(arrivals.iter().map(arrived));
        facts.push(DeliveryFact::Finished { integration, owed: owed.to_vec() });
        let mut checker = Delivery::default();
        facts.iter().all(|fact| checker.wrong(fact).is_none())
    }

    #[test]
    fn a_repeat_is_allowed_but_no_gap_no_other_order_and_no_step_behind_the_position() {
        assert!(is_right(1, &[1, 2, 1, 2, 3], &[1, 2, 3]));
        assert!(!is_right(1, &[1, 3], &[1, 2, 3]));
        assert!(!is_right(1, &[2, 1], &[1, 2]));
        assert!(!is_right(2, &[1, 2], &[]));
    }

    #[test]
    fn a_refused_event_may_come_out_of_order_but_must_come() {
        assert!(is_right(1, &[-1, 2, 1], &[1, 2]));
        assert!(!is_right(1, &[-1, 2], &[1, 2]));
    }
}
