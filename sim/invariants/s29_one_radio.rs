//! S29, one radio: a gateway has a single transmitter, so it must never accept two different
//! downlinks that overlap in time. If two downlinks overlap, the gateway can transmit only one,
//! even if its TX_ACKs report success for both.
//!
//! Whenever a gateway accepts a downlink, the checker looks for an overlap with the downlinks that
//! the gateway has accepted earlier. Two overlapping downlinks are allowed in the following cases:
//!
//! * Both downlinks are copies of the same frame. A node resends a downlink for RX2 if the TX_ACK
//!   for RX1 was lost.
//! * Between the two downlinks, the gateway's microsecond counter jumped or a node restarted.
//! * The two downlinks come from different nodes. Nodes do not know about each other's downlinks,
//!   so they cannot prevent such an overlap. The checker attributes a downlink to the node that
//!   sent the PULL_RESP, even if a different node scheduled the downlink.
//!
//! Source: PROTOCOL.TXT §6 (packet_forwarder 4.0.1).

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use lorawan::{DevAddr, DevEui, FCntKind, GatewayEui, TxStatus};

use super::paused_jumps::{BACKLOG_ANSWERED, PausedJumps};
use super::{Cases, Exemption, Invariant, Rule, Tampering, Violation, violation};
use crate::oracle::{Fact, Observation, PullRespId, RadioFact, Transmission};

/// Maximum number of downlinks that the checker remembers for one gateway.
const TAKEN_MAX: usize = 64;

/// Identifies the LoRaWAN frame that a downlink carries. Two transmissions of the same frame get
/// the same identifier.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Frame {
    Data(DevEui, DevAddr, FCntKind, u32),
    Multicast(DevAddr, u32),
    /// A join-accept, or a frame of a roaming partner.
    Other(Bytes),
}

#[derive(Clone, Debug)]
struct Sending {
    frame: Frame,
    how: Transmission,
    boot: u64,
    /// Whether it may be timed by a counter that has jumped during a pause.
    is_stale: bool,
}

/// Checks that a gateway never accepts two overlapping downlinks from one node (invariant S29).
#[derive(Debug, Default)]
pub struct OneRadio {
    handed: BTreeMap<PullRespId, Sending>,
    taken: BTreeMap<GatewayEui, VecDeque<Sending>>,
    /// The total number of times that nodes have booted during the simulation. A node that restarts
    /// forgets its pending downlinks, so it might schedule a new downlink for the same time slot.
    /// The checker therefore allows two downlinks to overlap if a node restarted between the times
    /// at which they were scheduled. It does not matter which node restarted, because one node can
    /// schedule a downlink and have another node send it.
    boots: u64,
    tampering: Tampering,
    paused_jumps: PausedJumps,
    cases: Cases,
}

impl OneRadio {
    fn handed(&mut self, at: Duration, how: &Transmission, frame: Frame) {
        let is_stale = self.paused_jumps.is_recent(how.gateway, at, BACKLOG_ANSWERED);
        let sending = Sending { frame, how: how.clone(), boot: self.boots, is_stale };
        self.handed.insert(how.id(), sending);
    }

    /// Forgets an accepted downlink, so that later downlinks are allowed to overlap with it. This
    /// is necessary when the network has delivered the downlink's PULL_RESP twice. The gateway
    /// accepts the first PULL_RESP and rejects the duplicate. The TX_ACK that rejects the duplicate
    /// might reach the node first. The node then wrongly assumes that the downlink's time slot is
    /// free.
    fn forget_duplicate(&mut self, order: &PullRespId) {
        if let Some(taken) = self.taken.get_mut(&order.1) {
            taken.retain(|sending| sending.how.id() != *order);
        }
    }

    fn taken(&mut self, at: Duration, sending: Sending) -> Option<String> {
        let taken = self.taken.entry(sending.how.gateway).or_default();
        let exemption = |other: &Sending| {
            Exemption::first([
                (other.how.node != sending.how.node, Exemption::OtherNode),
                (other.boot != sending.boot, Exemption::NodeRestart),
                (other.is_stale, Exemption::JumpInPause),
            ])
        };
        let others = taken.iter().filter(|other| other.frame != sending.frame);
        let overlapping = others.filter(|other| overlap(&other.how, &sending.how));
        // An overlap without an exemption comes first.
        let other = overlapping.min_by_key(|other| exemption(other));
        let exemption = self.tampering.of(sending.how.gateway, at).or(other.and_then(exemption));
        let applies = self.cases.applies(Rule::Overlaps, exemption);
        let text = other.map(|other| format!("{:?} amidst {:?}", sending.how, other.how));
        taken.push_back(sending);
        if taken.len() > TAKEN_MAX {
            taken.pop_front();
        }
        text.filter(|_| applies)
    }
}

fn overlap(one: &Transmission, two: &Transmission) -> bool {
    let (Some(begin), Some(other)) = (one.tmst, two.tmst) else { return false };
    let within = |since: u32, long: &Transmission| u128::from(since) < long.airtime.as_micros();
    within(other.wrapping_sub(begin), one) || within(begin.wrapping_sub(other), two)
}

impl Invariant for OneRadio {
    fn name(&self) -> &'static str {
        "S29"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        self.tampering.observe(seen);
        self.paused_jumps.observe(seen);
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::DownlinkSent { how, device, dev_addr, f_cnt, counter, .. } => {
                self.handed(seen.at, how, Frame::Data(*device, *dev_addr, *counter, *f_cnt));
            }
            Fact::JoinAcceptSent { how, bytes, .. } | Fact::VisitorDownlinkSent(how, bytes) => {
                self.handed(seen.at, how, Frame::Other(bytes.clone()));
            }
            Fact::MulticastSent(how, frame) => {
                self.handed(seen.at, how, Frame::Multicast(frame.mc_addr, frame.f_cnt));
            }
            Fact::Started { .. } => self.boots += 1,
            Fact::CounterReset { gateway } | Fact::Radio(RadioFact::QueueCleared(gateway)) => {
                self.taken.remove(gateway);
            }
            Fact::TxAcked { pull_resp: order, status } => {
                let sending = self.handed.remove(order);
                if sending.is_none() && *status != TxStatus::Ok {
                    self.forget_duplicate(order);
                }
                let taken = sending.filter(|_| *status == TxStatus::Ok);
                let wrong = taken.and_then(|sending| self.taken(seen.at, sending));
                return wrong.map(|text| violation("S29", seen, text)).into_iter().collect();
            }
            _ => {}
        }
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::fixtures::{ADDRESS, SETTING, device, gateway, judge, transmission};
    use super::*;
    use crate::oracle::Setting;

    fn handed(token: u16, tmst: u32, f_cnt: u32) -> Fact {
        let airtime = Duration::from_secs(1);
        Fact::DownlinkSent {
            how: Transmission { token, tmst: Some(tmst), airtime, ..transmission() },
            device: device(1),
            dev_addr: ADDRESS,
            f_cnt,
            counter: FCntKind::Network,
            ciphertexts: Vec::new(),
            payload: None,
            acknowledges: None,
        }
    }

    fn decided(token: u16, status: TxStatus) -> Fact {
        Fact::TxAcked { pull_resp: ("n1".to_owned(), gateway(1), token), status }
    }

    fn found(history: impl IntoIterator<Item = Fact>) -> usize {
        judge(&mut OneRadio::default(), history).len()
    }

    /// Builds a test history in which a gateway accepts two downlinks. The second downlink starts
    /// `apart` microseconds after the first.
    fn two(apart: u32, f_cnt: u32, between: Option<Fact>) -> Vec<Fact> {
        let begin = u32::MAX - 300_000;
        let first = [handed(1, begin, 5), decided(1, TxStatus::Ok)];
        let second = [handed(2, begin.wrapping_add(apart), f_cnt), decided(2, TxStatus::Ok)];
        first.into_iter().chain(between).chain(second).collect()
    }

    #[test]
    fn one_frame_after_the_other_and_copies_of_one_pass() {
        assert_eq!(found(two(1_000_000, 6, None)), 0);
        assert_eq!(found(two(0_u32.wrapping_sub(1_000_000), 6, None)), 0);
        assert_eq!(found(two(500_000, 5, None)), 0, "the same frame in the other window");
        let refused = [
            handed(1, 0, 5),
            decided(1, TxStatus::CollisionPacket),
            handed(2, 500_000, 6),
            decided(2, TxStatus::Ok),
        ];
        assert_eq!(found(refused), 0);
    }

    #[test]
    fn two_frames_for_one_moment_are_caught_also_where_the_counter_wraps() {
        assert_eq!(found(two(999_999, 6, None)), 1);
        assert_eq!(found(two(0_u32.wrapping_sub(999_999), 6, None)), 1);
    }

    #[test]
    fn one_token_of_two_nodes_is_two_answers_and_neither_knows_of_the_others() {
        let by = |node: &str, mut fact: Fact| {
            if let Fact::DownlinkSent { how, .. } = &mut fact {
                how.node = node.to_owned();
            } else if let Fact::TxAcked { pull_resp: order, .. } = &mut fact {
                order.0 = node.to_owned();
            } else {
                panic!("{fact:?}");
            }
            fact
        };
        let apart = [
            handed(1, 0, 5),
            by("n2", handed(1, 500_000, 6)),
            decided(1, TxStatus::Ok),
            by("n2", decided(1, TxStatus::Ok)),
        ];
        assert_eq!(found(apart), 0);
        let crossed = [
            handed(1, 0, 5),
            by("n2", handed(1, 2_000_000, 6)),
            decided(1, TxStatus::Ok),
            by("n2", decided(1, TxStatus::CollisionPacket)),
            handed(2, 500_000, 7),
            decided(2, TxStatus::Ok),
        ];
        assert_eq!(found(crossed), 1, "a refusal of another node's excuses nothing");
    }

    #[test]
    fn what_the_server_cannot_know_is_excused() {
        let started = Fact::Started { node: "n1".to_owned() };
        let jumped = Fact::CounterReset { gateway: gateway(1) };
        let duplicate = decided(1, TxStatus::CollisionPacket);
        for excuse in [started, jumped, duplicate] {
            assert_eq!(found(two(500_000, 6, Some(excuse))), 0);
        }
        let twins = Fact::Begins(Setting { twin: Some(transmission().gateway), ..SETTING });
        assert_eq!(found([twins].into_iter().chain(two(500_000, 6, None))), 0);
    }
}
