//! Counts the calls about each frame that a join server or a roaming partner must get once.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{Measure, Measures};
use crate::oracle::{Fact, JoinServerFact, PartnerFact};

#[derive(Debug, Default)]
struct Frame {
    calls: u64,
    /// How often the other side has failed, or has asked for the frame again.
    reasons: u64,
}

#[derive(Debug, Default)]
pub(super) struct Calls(BTreeMap<Bytes, Frame>);

impl Calls {
    /// * `is_calm`: whether the faults are healed. Frames that come then do not count.
    pub(super) fn observe(&mut self, fact: &Fact, is_calm: bool, measures: &mut Measures) {
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match fact {
            Fact::Partner(PartnerFact::Visits(frame)) if !is_calm => {
                self.0.entry(frame.clone()).or_default();
            }
            Fact::JoinServer(_, JoinServerFact::Asked(frame)) if !is_calm => {
                self.0.entry(frame.clone()).or_default().calls += 1;
            }
            Fact::Partner(PartnerFact::Forwarded(frame)) => {
                self.0.entry(frame.clone()).and_modify(|frame| frame.calls += 1);
            }
            Fact::Partner(PartnerFact::AsksAgain(frame)) => {
                self.0.entry(frame.clone()).and_modify(|frame| frame.reasons += 1);
            }
            Fact::Ended { .. } => {
                for Frame { calls, reasons } in self.0.values() {
                    measures.count(Measure::NotForwarded, (*calls == 0).into());
                    measures.count(Measure::CalledAgain, calls.saturating_sub(1 + reasons));
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::measured;
    use super::*;

    #[test]
    fn a_visit_needs_one_call_and_a_reason_for_each_further_one() {
        let figures = |facts: Vec<PartnerFact>| {
            let facts = [PartnerFact::Visits("a".into())].into_iter().chain(facts);
            let end = Fact::Ended { log: Vec::new() };
            let measures = measured(facts.map(Fact::Partner).chain([end]));
            (measures.get(Measure::NotForwarded), measures.get(Measure::CalledAgain))
        };
        let (call, reason) =
            (|| PartnerFact::Forwarded("a".into()), || PartnerFact::AsksAgain("a".into()));
        let runs = [vec![], vec![call()], vec![call(), call()], vec![call(), reason(), call()]];
        assert_eq!(runs.map(figures), [(1, 0), (0, 0), (0, 1), (0, 0)]);
    }
}
