//! V11, local delivery: the target of a site gets the uplinks that the site's nodes buffer, while
//! they have no quorum.
//!
//! This is checked in scenarios with `integrations.local_within`, whose targets never fail. The
//! uplink must arrive that soon after a node of the site has buffered it.
//!
//! Source: docs/guides/integrations.md.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use mac::FrameId;

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{DeliveryFact, Fact, FrameStep, Observation, UplinkId};

/// Checks that a site's target gets its uplinks in time (invariant V11).
#[derive(Debug, Default)]
pub struct LocalDelivery {
    first_arrivals: BTreeMap<UplinkId, Duration>,
    /// From when to when each node has buffered each uplink.
    buffered: BTreeMap<(String, FrameId), (UplinkId, Range<Duration>)>,
    cases: Cases,
}

impl LocalDelivery {
    fn overdue(&mut self, nodes: &[String], within: Duration) -> Option<String> {
        self.buffered.iter().find_map(|((node, _), (uplink, time))| {
            let due = time.start + within;
            if !nodes.contains(node) || time.end <= due {
                return None;
            }
            self.cases.judge(Rule::EarlyCopies);
            let is_late = self.first_arrivals.get(uplink).is_none_or(|at| *at > due);
            is_late.then(|| format!("{node} buffers {uplink:?}, which its site lacks at {due:?}"))
        })
    }
}

impl Invariant for LocalDelivery {
    fn name(&self) -> &'static str {
        "V11"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::Frame { node, step: FrameStep::Buffered { name, uplink, .. } } => {
                let new = || (uplink.clone(), seen.at..Duration::MAX);
                self.buffered.entry((node.clone(), *name)).or_insert_with(new);
            }
            Fact::Frame { node, step: FrameStep::Forgotten(name) } => {
                let entry = self.buffered.entry((node.clone(), *name));
                entry.and_modify(|(_, time)| time.end = time.end.min(seen.at));
            }
            Fact::Delivery(DeliveryFact::AtSite(copy)) => {
                self.first_arrivals.entry(UplinkId::from(&copy.reading)).or_insert(seen.at);
            }
            Fact::Delivery(DeliveryFact::OwedAtSite { nodes, within }) => {
                let overdue = self.overdue(nodes, *within);
                return Vec::from_iter(overdue.map(|text| violation("V11", seen, text)));
            }
            _ => {}
        }
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{buffered, judge, nothing, reading};
    use super::*;
    use crate::oracle::EventCopy;

    #[test]
    fn what_a_node_of_the_site_buffers_comes_in_time() {
        let is_late = |node: &str, seconds| {
            let [keeps, _] = buffered("n3", reading(1, "21.5"));
            let copy = EventCopy {
                id: store::Id::default(),
                is_early: true,
                reading: reading(1, "21.5"),
                object: None,
                time: clock::WallTime::UNIX_EPOCH,
            };
            let (nodes, within) = (vec![node.to_owned()], Duration::from_secs(seconds));
            let end =
                [DeliveryFact::AtSite(Box::new(copy)), DeliveryFact::OwedAtSite { nodes, within }];
            let history = [keeps, nothing()].into_iter().chain(end.map(Fact::Delivery));
            !judge(&mut LocalDelivery::default(), history).is_empty()
        };
        assert!(is_late("n3", 1) && !is_late("n3", 2) && !is_late("n1", 1));
    }
}
