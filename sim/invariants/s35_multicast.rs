//! S35, multicast: each item of a group is one frame under one counter, the counter only rises, and
//! the gateways send in turn.
//!
//! * Frames with the same keys and counter are the same bytes, also after a failover, a recovery,
//!   or the deletion of the group.
//! * Each frame has a payload that was queued, under the one counter that the API has named. That
//!   counter is above those of all items that were sent or queued before.
//! * No two frames of a group are on the air at once, and none follows one with a higher counter.
//!   A frame whose time was left to the gateway (`imme`) may be put off for more than 1.4 s only
//!   if no node could know the gateway's queue. It is also late if a cut connection has held it.
//! * If the cluster counts an item as sent to all, each member has been heard by a gateway that has
//!   accepted the frame.
//!
//! The last two rules rest while datagrams are forged or corrupted. After a recovery, a node may
//! send its old queue again.
//!
//! Source: LoRaWAN 1.0.4 §10.2.2; docs/guides/multicast.md.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use lorawan::{DevAddr, DevEui, GatewayEui, TxStatus};
use scenario::FaultKind;

use super::gateway_queues::GatewayQueues;
use super::{Cases, Exemption, Invariant, Rule, Tampering, Violation, violation};
use crate::oracle::{Fact, MulticastFact, MulticastFrame, Observation, PullRespId};

/// A gateway with nothing else to send begins an `imme` frame within this time.
const BEGINS_WITHIN: Duration = Duration::from_millis(1_400);

#[derive(Debug)]
struct Item {
    /// The group's highest counter when the item was requested.
    above: Option<u32>,
    f_cnt: Option<u32>,
}

#[derive(Debug, Default)]
struct Group {
    items: BTreeMap<Bytes, Item>,
    frames: BTreeMap<u32, Bytes>,
    highest: Option<u32>,
    /// The highest counter when a majority lost its disks.
    may_repeat: Option<u32>,
    /// The counter and the end of the last frame on the air.
    on_air: Option<(u32, Duration)>,
    accepted_by: BTreeMap<u32, BTreeSet<GatewayEui>>,
}

impl Group {
    fn numbered(&mut self, payload: &Bytes, f_cnt: u32) -> Option<String> {
        self.highest = self.highest.max(Some(f_cnt));
        let Some(item) = self.items.get_mut(payload) else {
            return Some(format!("nobody has queued the payload of {f_cnt}"));
        };
        let first = *item.f_cnt.get_or_insert(f_cnt);
        if first != f_cnt {
            return Some(format!("one item has the counters {first} and {f_cnt}"));
        }
        let above = item.above.filter(|above| *above >= f_cnt)?;
        Some(format!("a new item has the counter {f_cnt}, after {above}"))
    }

    fn sent(&mut self, frame: &MulticastFrame) -> Option<String> {
        if *self.frames.entry(frame.f_cnt).or_insert_with(|| frame.bytes.clone()) != frame.bytes {
            return Some(format!("{} is two frames", frame.f_cnt));
        }
        if frame.is_fuota { None } else { self.numbered(&frame.payload, frame.f_cnt) }
    }

    fn radiated(&mut self, at: Duration, f_cnt: u32, airtime: Duration) -> Option<String> {
        let (before, until) = self.on_air.replace((f_cnt, at + airtime))?;
        if at < until {
            return Some(format!("{f_cnt} begins while {before} is on the air"));
        }
        (f_cnt < before && Some(f_cnt) > self.may_repeat)
            .then(|| format!("{f_cnt} is on the air after {before}"))
    }
}

/// Checks the frames of multicast groups (invariant S35).
#[derive(Debug, Default)]
pub struct Multicast {
    groups: BTreeMap<DevAddr, Group>,
    /// The group and the counter of each request, and whether it is `imme`.
    handed: BTreeMap<PullRespId, (DevAddr, u32, bool)>,
    /// When a gateway has accepted a frame that it has not sent yet, and whether that is `imme`.
    waiting: BTreeMap<(GatewayEui, DevAddr, u32), (Duration, bool)>,
    heard: BTreeSet<(DevEui, GatewayEui)>,
    tampering: Tampering,
    queues: GatewayQueues,
    cases: Cases,
}

impl Multicast {
    fn group(&mut self, mc_addr: DevAddr) -> &mut Group {
        self.groups.entry(mc_addr).or_default()
    }

    fn step(&mut self, at: Duration, fact: &MulticastFact) -> Option<String> {
        let (mc_addr, wrong) = match fact {
            MulticastFact::Requested(mc_addr, payload) => {
                let group = self.group(*mc_addr);
                group.items.insert(payload.clone(), Item { above: group.highest, f_cnt: None });
                return None;
            }
            MulticastFact::GpsScheduled(_) => return None,
            MulticastFact::Queued(mc_addr, payload, f_cnt) => {
                (mc_addr, self.group(*mc_addr).numbered(payload, *f_cnt)?)
            }
            MulticastFact::OnAir(gateway, MulticastFrame { mc_addr, f_cnt, .. }, airtime) => {
                let accepted = self.waiting.remove(&(*gateway, *mc_addr, *f_cnt));
                let since =
                    accepted.and_then(|(since, is_immediate)| is_immediate.then_some(since));
                // A forged datagram misleads the node when it chooses the time.
                let chosen_at = accepted.map_or(at, |(since, _)| since);
                let is_held_back = since.is_some_and(|since| {
                    since + BEGINS_WITHIN < at && self.queues.is_unknown(*gateway, since)
                });
                let exemption = self
                    .tampering
                    .at(chosen_at)
                    .or(self.tampering.at(at))
                    .or(Exemption::HeldBack.when(is_held_back));
                let is_held = since.is_some_and(|since| self.queues.may_be_held(*gateway, since));
                let exemption = exemption.or(Exemption::HeldInStream.when(is_held));
                if !self.cases.applies(Rule::GroupTurns, exemption) {
                    return None;
                }
                let wrong = self.group(*mc_addr).radiated(at, *f_cnt, *airtime)?;
                (mc_addr, format!("{wrong}, from {gateway}"))
            }
            MulticastFact::Finished(mc_addr, f_cnt, members) => {
                if !self.cases.applies(Rule::GroupReach, self.tampering.at(at)) {
                    return None;
                }
                let gateways = self.group(*mc_addr).accepted_by.entry(*f_cnt).or_default().clone();
                let missed = members.iter().find(|member| {
                    !gateways.iter().any(|one| self.heard.contains(&(**member, *one)))
                })?;
                (mc_addr, format!("{f_cnt} counts as sent, but no gateway of {missed} took it"))
            }
        };
        Some(format!("group {mc_addr}: {wrong}"))
    }

    fn judge(&mut self, seen: &Observation) -> Option<String> {
        self.tampering.observe(seen);
        self.queues.observe(seen);
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::Multicast(fact) => return self.step(seen.at, fact),
            Fact::MulticastSent(how, frame) => {
                self.cases.judge(Rule::GroupFrames);
                let is_immediate = how.tmst.is_none() && how.gps.is_none();
                self.handed.insert(how.id(), (frame.mc_addr, frame.f_cnt, is_immediate));
                let wrong = self.group(frame.mc_addr).sent(frame)?;
                return Some(format!("group {}: {wrong}", frame.mc_addr));
            }
            Fact::TxAcked { pull_resp, status } => {
                // A request that the network has doubled gets two answers.
                let (mc_addr, f_cnt, is_immediate) = *self.handed.get(pull_resp)?;
                if *status == TxStatus::Ok {
                    self.waiting.insert((pull_resp.1, mc_addr, f_cnt), (seen.at, is_immediate));
                }
                let gateways = self.group(mc_addr).accepted_by.entry(f_cnt).or_default();
                gateways.extend((*status == TxStatus::Ok).then_some(pull_resp.1));
            }
            Fact::GatewayReceived { gateway, device, .. } => {
                self.heard.insert((*device, *gateway));
            }
            Fact::DiskLost { .. } | Fact::Fault { kind: FaultKind::MistakenRecovery, .. } => {
                self.groups.values_mut().for_each(|one| one.may_repeat = one.highest)
            }
            _ => {}
        }
        None
    }
}

impl Invariant for Multicast {
    fn name(&self) -> &'static str {
        "S35"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        self.judge(seen).map(|text| violation("S35", seen, text)).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{
        ADDRESS, device, gateway, heard_at, judge, multicast, transmission,
    };
    use super::*;

    fn found(facts: impl IntoIterator<Item = Fact>) -> usize {
        judge(&mut Multicast::default(), facts).len()
    }

    fn asked(payload: &'static str) -> Fact {
        Fact::Multicast(MulticastFact::Requested(ADDRESS, payload.into()))
    }

    fn sent(f_cnt: u32, payload: &'static str) -> Fact {
        Fact::MulticastSent(transmission(), multicast(f_cnt, payload))
    }

    #[test]
    fn an_item_is_one_frame_under_a_new_counter() {
        for (f_cnt, payload, wrong) in
            [(5, "a", 0), (6, "b", 0), (5, "b", 1), (4, "b", 1), (6, "a", 1), (6, "c", 1)]
        {
            let facts = [asked("a"), sent(5, "a"), asked("b"), sent(f_cnt, payload)];
            assert_eq!(found(facts), wrong, "{f_cnt} {payload}");
        }
    }

    #[test]
    fn frames_are_on_the_air_in_turn_and_in_order() {
        let on_air = |f_cnt, ms| {
            Fact::Multicast(MulticastFact::OnAir(
                gateway(1),
                multicast(f_cnt, "a"),
                Duration::from_millis(ms),
            ))
        };
        assert_eq!(found([on_air(1, 900), on_air(1, 900), on_air(2, 900)]), 0);
        assert_eq!(found([on_air(1, 1_100), on_air(1, 900)]), 1);
        assert_eq!(found([on_air(2, 900), on_air(1, 900)]), 1);
        let started = || Fact::Started { node: "n1".to_owned() };
        for (tmst, has_started, wrong) in [(None, true, 0), (None, false, 1), (Some(1), true, 1)] {
            let how = crate::oracle::Transmission { tmst, ..transmission() };
            let answer = Fact::TxAcked { pull_resp: how.id(), status: TxStatus::Ok };
            let sent = Fact::MulticastSent(how, multicast(1, "a"));
            let history = [asked("a"), sent, answer, on_air(2, 900), on_air(1, 900)];
            assert_eq!(found(has_started.then(started).into_iter().chain(history)), wrong);
        }
    }

    #[test]
    fn an_item_is_finished_only_when_a_gateway_of_each_member_took_it() {
        for (near, status, wrong) in
            [(1, TxStatus::Ok, 0), (2, TxStatus::Ok, 1), (1, TxStatus::TooLate, 1)]
        {
            let answer = Fact::TxAcked { pull_resp: transmission().id(), status };
            let end = Fact::Multicast(MulticastFact::Finished(ADDRESS, 0, vec![device(1)]));
            assert_eq!(
                found([heard_at(gateway(near), 0), asked("a"), sent(0, "a"), answer, end]),
                wrong
            );
        }
    }
}
