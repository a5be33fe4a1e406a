//! S33, counters and rejoins: a LoRaWAN 1.1 downlink has the right counter and the right MIC, and a
//! rejoin-request begins at most one session.
//!
//! * A downlink with an application's payload has a number that the cluster has reserved from
//!   AFCntDown. S2 checks that neither counter repeats.
//! * A device never finds the MIC wrong in a downlink of its session, unless the downlink
//!   acknowledges an earlier uplink: ConfFCnt is part of the MIC.
//! * All join-accepts for one rejoin-request are the same bytes.
//! * Each session in the event log comes from a join-request, or from a rejoin-request that has
//!   begun no other. S13 checks that the device has sent it.
//!
//! Source: LoRaWAN 1.1 §4.3.1.5, §4.4 and §6.2.4.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lorawan::{DevAddr, DevEui, DevNonce, FCntKind};
use store::Command;

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{DeviceFact, Fact, FramePart, Judgement, Observation, Reading, Rejoin};

/// A rejoin-request as the Raft log names it.
type Request = (DevEui, mac::Rejoin, DevNonce);

/// Checks the counters, MICs and rejoins of LoRaWAN 1.1 (invariant S33).
#[derive(Debug, Default)]
pub struct LoRaWan1_1 {
    a_f_cnts: BTreeSet<(DevAddr, u32)>,
    last_uplinks: BTreeMap<DevEui, Reading>,
    /// The session of each downlink, and the uplink that it acknowledges.
    downlinks: BTreeMap<Bytes, (DevAddr, Option<Reading>)>,
    accepts: BTreeMap<(DevEui, Rejoin, DevNonce), Bytes>,
    proposed: BTreeMap<DevAddr, Request>,
    sessions: BTreeMap<Request, DevAddr>,
    cases: Cases,
}

impl LoRaWan1_1 {
    fn rejoined(&mut self, device: DevEui, dev_addr: DevAddr) -> Option<String> {
        self.cases.judge(Rule::Version1_1);
        let Some(request) = self.proposed.get(&dev_addr) else {
            return Some(format!("{device} has the session {dev_addr} without a request"));
        };
        let first = *self.sessions.entry(*request).or_insert(dev_addr);
        (first != dev_addr).then(|| format!("{request:?} has begun {first} and {dev_addr}"))
    }

    fn wrong_mic(&self, device: DevEui, bytes: &Bytes) -> Option<String> {
        let (dev_addr, acknowledges) = self.downlinks.get(bytes)?;
        let last = self.last_uplinks.get(&device)?;
        let is_current =
            last.dev_addr == *dev_addr && acknowledges.as_ref().is_none_or(|one| one == last);
        is_current.then(|| format!("{device} rejects {:02x?} for its MIC", &bytes[..]))
    }

    fn judge(&mut self, seen: &Observation) -> Option<String> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::FCntsReserved { dev_addr, counter: FCntKind::Application, range, .. } => {
                self.a_f_cnts.extend((range.lo..range.hi).map(|f_cnt| (*dev_addr, f_cnt)));
            }
            Fact::UplinkSent { reading, .. } => {
                self.last_uplinks.insert(reading.device, reading.clone());
            }
            Fact::Rebooted { device, .. } => {
                self.last_uplinks.remove(device);
            }
            Fact::DownlinkSent { dev_addr, f_cnt, counter, ciphertexts, acknowledges, .. } => {
                for whole in ciphertexts.iter().filter(|one| one.part == FramePart::Frame) {
                    self.downlinks.insert(whole.bytes.clone(), (*dev_addr, acknowledges.clone()));
                }
                let is_item = *counter == FCntKind::Application;
                self.cases.count(Rule::Version1_1, None, usize::from(is_item));
                if is_item && !self.a_f_cnts.contains(&(*dev_addr, *f_cnt)) {
                    return Some(format!("an item for {dev_addr} has {f_cnt}, not of AFCntDown"));
                }
            }
            Fact::Judged { device, phy_payload, judgement: Judgement::Mic } => {
                return self.wrong_mic(*device, phy_payload);
            }
            Fact::JoinAcceptSent { dev_eui, dev_nonce, rejoin: Some(rejoin), bytes, .. } => {
                let request = (*dev_eui, *rejoin, *dev_nonce);
                let first = self.accepts.entry(request).or_insert_with(|| bytes.clone());
                return (first != bytes).then(|| format!("two join-accepts for {request:?}"));
            }
            Fact::Logged { proposals, .. } => {
                for proposal in proposals {
                    if let Command::AcceptJoin(join) = &proposal.command
                        && let Some(rejoin) = join.rejoin
                    {
                        self.proposed.insert(join.dev_addr, (join.dev_eui, rejoin, join.dev_nonce));
                    }
                }
            }
            Fact::Device(device, DeviceFact::Rejoined(dev_addr)) => {
                return self.rejoined(*device, *dev_addr);
            }
            _ => {}
        }
        None
    }
}

impl Invariant for LoRaWan1_1 {
    fn name(&self) -> &'static str {
        "S33"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        self.judge(seen).map(|text| violation("S33", seen, text)).into_iter().collect()
    }

    fn closing(&self) -> Option<String> {
        let (items, rejoins) = (self.a_f_cnts.len(), self.sessions.len());
        (items + rejoins > 0).then(|| format!("{items} numbers of AFCntDown, {rejoins} rejoins"))
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{
        accept_join, device, frame, judge, logged, reserved, uplink_sent,
    };
    use super::*;

    fn found(facts: impl IntoIterator<Item = Fact>) -> usize {
        judge(&mut LoRaWan1_1::default(), facts).len()
    }

    fn of_application(mut fact: Fact) -> Fact {
        if let Fact::DownlinkSent { counter, .. } | Fact::FCntsReserved { counter, .. } = &mut fact
        {
            *counter = FCntKind::Application;
        }
        fact
    }

    #[test]
    fn an_item_needs_a_number_of_the_application_counter() {
        let (range, item) = (reserved(1, 1, 0, 1), of_application(frame(0, b"a")));
        assert_eq!(found([of_application(range.clone()), item.clone()]), 0);
        assert_eq!(found([range, item]), 1);
    }

    #[test]
    fn a_wrong_mic_counts_only_in_a_frame_of_a_node() {
        let judged = |bytes: &'static str| Fact::Judged {
            device: device(1),
            phy_payload: bytes.into(),
            judgement: Judgement::Mic,
        };
        assert_eq!(found([uplink_sent(1, "u"), frame(0, b"a"), judged("b")]), 0);
        assert_eq!(found([uplink_sent(1, "u"), frame(0, b"a"), judged("a")]), 1);
    }

    #[test]
    fn a_rejoin_request_begins_one_session() {
        let session = |rj_count, address| {
            let Command::AcceptJoin(mut join) = accept_join(rj_count, 1) else { panic!() };
            (join.rejoin, join.dev_addr) = (Some(mac::Rejoin::Type1), DevAddr::from_u32(address));
            let event = Fact::Device(device(1), DeviceFact::Rejoined(join.dev_addr));
            [logged(1, [Command::AcceptJoin(join)]), event]
        };
        assert_eq!(found([session(1, 1), session(2, 2)].concat()), 0);
        assert_eq!(found([session(1, 1), session(1, 2)].concat()), 1);
        assert_eq!(found(session(1, 1).into_iter().skip(1)), 1);
    }
}
