//! S41, roaming: a partner gets each frame of its devices once, and can answer it once. Its tokens
//! come back unchanged, and nobody else can speak in its name.
//!
//! A frame that an undisturbed gateway has heard must reach the partner. A further call about it
//! needs a reason: the partner has failed, has begun a session, or has forgotten one. Nodes can
//! agree on who calls only while they hear each other, so around a fault each node may call once.
//! An asynchronous answer can then miss the node that has asked, which tries again, and may take
//! the refusal of that for a lost session. A replayed frame cannot be told from a retransmission.
//!
//! The frames of this network's devices at the partner's gateway are judged like any others, above
//! all by S6, S7 and S12.
//!
//! Source: LoRaWAN Backend Interfaces 1.0, "Passive Roaming".

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use lorawan::GatewayEui;

use super::disturbances::Disturbances;
use super::{Cases, Exemption, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, Observation, PartnerFact};

/// By then a node has made its three tries, and a fault that has disturbed them is known.
const SETTLES_AFTER: Duration = Duration::from_secs(25);
/// By then a frame is on its way, even if the node that was to collect its copies is silent.
const FORWARDED_WITHIN: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
struct Visit {
    at: Duration,
    gateways: Vec<GatewayEui>,
    calls: usize,
    last_call_at: Duration,
    reasons: usize,
    answers_elsewhere: usize,
}

/// Checks the calls between the cluster and a roaming partner (invariant S41).
#[derive(Debug, Default)]
pub struct Roaming {
    visits: BTreeMap<Bytes, Visit>,
    order: VecDeque<(Duration, Bytes)>,
    /// For each downlink that the partner has asked for, its visit.
    asked: BTreeMap<Bytes, Bytes>,
    /// For each visit, the downlink that a gateway has been given.
    sent: BTreeMap<Bytes, Bytes>,
    nodes: BTreeSet<String>,
    disturbances: Disturbances,
    cases: Cases,
}

impl Roaming {
    fn partner(&mut self, at: Duration, fact: &PartnerFact) -> Option<String> {
        match fact {
            PartnerFact::Visits(frame, gateways) => {
                let visit = Visit { at, gateways: gateways.clone(), ..Visit::default() };
                self.visits.insert(frame.clone(), visit);
                self.order.push_back((at, frame.clone()));
            }
            PartnerFact::Forwarded(frame) => {
                let visit = self.visits.get_mut(frame)?;
                (visit.calls, visit.last_call_at) = (visit.calls + 1, at);
            }
            PartnerFact::AsksAgain(frame) => self.visits.get_mut(frame)?.reasons += 1,
            PartnerFact::AnswersElsewhere(frame) => {
                self.visits.get_mut(frame)?.answers_elsewhere += 1;
            }
            PartnerFact::Answers(visit, downlink) => {
                self.asked.insert(downlink.clone(), visit.clone());
            }
            PartnerFact::Checked(wrong) => {
                self.cases.judge(Rule::PartnerMessages);
                return wrong.clone();
            }
        }
        None
    }

    fn handed(&mut self, downlink: &Bytes) -> Option<String> {
        self.cases.judge(Rule::PartnerMessages);
        let Some(visit) = self.asked.get(downlink) else {
            return Some(format!("the partner has never asked for {downlink:02x?}"));
        };
        let other = self.sent.insert(visit.clone(), downlink.clone());
        other.filter(|other| other != downlink).map(|_| format!("{visit:02x?} is answered twice"))
    }

    fn judge(&mut self, frame: &Bytes, visit: &Visit) -> Option<String> {
        let Visit { at, calls, reasons, .. } = *visit;
        let until = (at + FORWARDED_WITHIN).max(visit.last_call_at);
        let of_nodes = self.disturbances.of_nodes(at, until);
        let exemption = if calls == 0 {
            let has_path =
                visit.gateways.iter().any(|it| !self.disturbances.of_path(*it, at, until));
            Exemption::NoPath.when(!has_path).or(of_nodes)
        } else {
            let most = self.nodes.len() + reasons + 2 * visit.answers_elsewhere;
            of_nodes.filter(|_| calls > 1 + reasons && calls <= most)
        };
        let is_wrong = calls == 0 || calls > 1 + reasons;
        let tampered = self.disturbances.of_attacks(at, until).filter(|_| is_wrong);
        let applies = self.cases.applies(Rule::Visits, tampered.or(exemption));
        (applies && is_wrong).then(|| {
            format!("{calls} calls about {frame:02x?} of {at:?}, with {reasons} reasons for more")
        })
    }

    fn settle(&mut self, now: Duration) -> Vec<String> {
        let mut wrong = Vec::new();
        while let Some((_, frame)) = self.order.pop_front_if(|(at, _)| *at + SETTLES_AFTER <= now) {
            if let Some(visit) = self.visits.remove(&frame) {
                wrong.extend(self.judge(&frame, &visit));
            }
        }
        wrong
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
        self.disturbances.observe(seen);
        let (mut now, mut wrong) = (seen.at, None);
        #[expect(clippy::wildcard_enum_match_arm, reason = "five facts concern it")]
        match &seen.fact {
            Fact::Partner(fact) => wrong = self.partner(now, fact),
            Fact::VisitorDownlinkSent(_, downlink) => wrong = self.handed(downlink),
            Fact::Started { node } => drop(self.nodes.insert(node.clone())),
            Fact::Ended { .. } => now = Duration::MAX,
            _ => {}
        }
        let all = wrong.into_iter().chain(self.settle(now));
        all.map(|text| violation("S41", seen, text)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{judge, transmission};
    use super::*;

    fn found(facts: Vec<PartnerFact>) -> usize {
        let visit = PartnerFact::Visits("a".into(), vec![GatewayEui::default()]);
        let facts = [visit].into_iter().chain(facts).map(Fact::Partner);
        judge(&mut Roaming::default(), facts.chain([Fact::Ended { log: Vec::new() }])).len()
    }

    #[test]
    fn a_visit_needs_one_call_and_a_reason_for_each_further_one() {
        let (call, reason) =
            (|| PartnerFact::Forwarded("a".into()), || PartnerFact::AsksAgain("a".into()));
        let runs = [vec![], vec![call()], vec![call(), call()], vec![call(), reason(), call()]];
        assert_eq!(runs.map(found), [1, 0, 1, 0]);
    }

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
