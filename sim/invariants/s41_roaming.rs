//! S41, roaming: a partner can answer each frame of its devices once. Its tokens come back
//! unchanged, and nobody else can speak in its name.
//!
//! Frames that do not reach the partner, or reach it twice, are measured as `not_forwarded` and
//! `called_again`.
//!
//! The frames of this network's devices at the partner's gateway are judged like any others, above
//! all by S6, S7 and S12.
//!
//! Source: LoRaWAN Backend Interfaces 1.0, "Passive Roaming".

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, Observation, PartnerFact};

/// Checks the calls between the cluster and a roaming partner (invariant S41).
#[derive(Debug, Default)]
pub struct Roaming {
    /// For each downlink that the partner has asked for, its visit.
    asked: BTreeMap<Bytes, Bytes>,
    /// For each visit, the downlink that a gateway has been given.
    sent: BTreeMap<Bytes, Bytes>,
    cases: Cases,
}

impl Roaming {
    fn handed(&mut self, downlink: &Bytes) -> Option<String> {
        self.cases.judge(Rule::PartnerMessages);
        let Some(visit) = self.asked.get(downlink) else {
            return Some(format!("the partner has never asked for {downlink:02x?}"));
        };
        let other = self.sent.insert(visit.clone(), downlink.clone());
        other.filter(|other| other != downlink).map(|_| format!("{visit:02x?} is answered twice"))
    }
}

impl Invariant for Roaming {
    fn name(&self) -> &'static str {
        "S41"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "three facts concern it")]
        let wrong = match &seen.fact {
            Fact::Partner(PartnerFact::Answers(visit, downlink)) => {
                self.asked.insert(downlink.clone(), visit.clone());
                None
            }
            Fact::Partner(PartnerFact::Checked(wrong)) => {
                self.cases.judge(Rule::PartnerMessages);
                wrong.clone()
            }
            Fact::VisitorDownlinkSent(_, downlink) => self.handed(downlink),
            _ => None,
        };
        wrong.map(|text| violation("S41", seen, text)).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{judge, transmission};
    use super::*;

    #[test]
    fn a_second_downlink_for_a_visit_is_caught() {
        let answer = |downlink: &'static str| {
            let asked = Fact::Partner(PartnerFact::Answers("a".into(), downlink.into()));
            [asked, Fact::VisitorDownlinkSent(transmission(), downlink.into())]
        };
        assert!(judge(&mut Roaming::default(), ["x", "x"].map(answer).concat()).is_empty());
        assert_eq!(judge(&mut Roaming::default(), ["x", "y"].map(answer).concat()).len(), 1);
    }
}
