//! S13, no unauthenticated write: forged frames, altered frames and frames from unknown devices
//! never reach the Raft log.
//!
//! The checker compares the radio frames in the Raft log with the frames that the simulated devices
//! actually sent. Every frame in the Raft log must come from a simulated device, and every gateway
//! listed as receiving the frame must be registered, or have pushed a frame from an address that
//! was then a source of foreign gateways, or belong to a roaming partner. If a log entry reports a
//! downlink as sent, a node must have sent this downlink to a gateway. The checker does not verify
//! who sent a TX_ACK, because the gateway protocol authenticates a TX_ACK only by its token. After
//! forged or corrupted datagrams, the simulator may be unable to tell whom a downlink is for, and
//! excuses its report.
//!
//! Source: LoRaWAN 1.0.3 §4.4, §6.2.4.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use lorawan::{DevEui, DevNonce, GatewayEui, JoinEui, JoinReqType, TxStatus};
use mac::{AcceptJoin, AcceptUplink, PlanDownlink, Reception, RecordTxAck, Rejoin, SessionEpoch};
use store::{Command, ForeignSource};

use super::{Cases, Invariant, Rule, Tampering, Violation, violation};
use crate::oracle::{Fact, Observation};

/// The uplink fields that are stored in a Raft log entry: DevEUI, frame counter, FPort, payload and
/// the confirmed flag.
type Frame = (DevEui, u32, Option<u8>, Bytes, bool);

/// Checks that nodes write only genuine radio frames to the replicated log (invariant S13).
#[derive(Debug, Default)]
pub struct NoUnauthenticatedWrite {
    sent: BTreeSet<Frame>,
    counters: BTreeSet<(DevEui, u32)>,
    join_requests: BTreeSet<(JoinEui, DevEui, DevNonce, JoinReqType)>,
    handed: BTreeSet<(DevEui, u32)>,
    gateways: BTreeSet<GatewayEui>,
    /// The gateways that need no registration. A flipped bit in their EUI gives another such one.
    unregistered: BTreeSet<GatewayEui>,
    /// The newest sources of foreign gateways, and the index of the log entry that set them.
    foreign: (u64, Vec<ForeignSource>),
    /// The downlinks that the log has reported as sent. A node that catches up logs them again.
    reported: BTreeSet<((DevEui, u32), SessionEpoch)>,
    tampering: Tampering,
    cases: Cases,
}

impl NoUnauthenticatedWrite {
    fn proposed(&mut self, at: Duration, index: u64, command: &Command) -> Option<String> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "seven commands concern it")]
        match command {
            Command::PutGateway(put) => {
                self.gateways.insert(put.value.gateway_id);
                None
            }
            Command::SetClusterSettings(settings) => {
                // A node that catches up logs older entries again.
                if let Some(sources) = &settings.foreign_sources
                    && index >= self.foreign.0
                {
                    self.foreign = (index, sources.clone());
                }
                None
            }
            Command::AcceptUplink(uplink) => {
                self.cases.judge(Rule::LoggedFrames);
                self.uplink(uplink).or_else(|| self.receptions(&uplink.receptions))
            }
            Command::AcceptJoin(join) => {
                self.cases.judge(Rule::LoggedFrames);
                self.join(join).or_else(|| self.receptions(&join.receptions))
            }
            Command::AcceptLocalJoin(local) => {
                self.cases.judge(Rule::LoggedFrames);
                self.join(&local.join).or_else(|| self.receptions(&local.join.receptions))
            }
            Command::PlanDownlink(plan) => self.plan(plan),
            Command::RecordTxAck(record) => self.report(at, record),
            _ => None,
        }
    }

    fn is_foreign_source(&self, address: IpAddr) -> bool {
        self.foreign.1.iter().any(|source| match source {
            ForeignSource::Network(network) => network.contains(&address),
            // A simulated node has one listener.
            ForeignSource::Any | ForeignSource::Listener(_) => true,
        })
    }

    fn uplink(&self, uplink: &AcceptUplink) -> Option<String> {
        let AcceptUplink { dev_eui, f_cnt, f_port, data, confirmed, .. } = uplink;
        let frame = (*dev_eui, *f_cnt, *f_port, data.clone(), *confirmed);
        (!self.sent.contains(&frame)).then(|| format!("no device sent the uplink {frame:02x?}"))
    }

    fn join(&self, join: &AcceptJoin) -> Option<String> {
        let kind = match join.rejoin {
            None => JoinReqType::Join,
            Some(Rejoin::Type0(_)) => JoinReqType::Rejoin0,
            Some(Rejoin::Type1) => JoinReqType::Rejoin1,
            Some(Rejoin::Type2(_)) => JoinReqType::Rejoin2,
        };
        let asked = (join.join_eui, join.dev_eui, join.dev_nonce, kind);
        (!self.join_requests.contains(&asked))
            .then(|| format!("no device asked to join with {asked:?}"))
    }

    fn receptions(&self, receptions: &[Reception]) -> Option<String> {
        let bits = |gateway: &GatewayEui| u64::from_be_bytes(gateway.to_be_bytes());
        let is_known = |gateway: &GatewayEui| {
            self.gateways.contains(gateway)
                || self.unregistered.iter().any(|it| (bits(it) ^ bits(gateway)).count_ones() <= 1)
        };
        let unknown = receptions.iter().find(|one| !is_known(&one.gateway))?;
        Some(format!("heard by gateway {}, which is not registered", unknown.gateway))
    }

    fn plan(&self, plan: &PlanDownlink) -> Option<String> {
        let uplink = (plan.dev_eui, plan.uplink_f_cnt);
        (!self.counters.contains(&uplink)).then(|| format!("an answer to {uplink:?}, never sent"))
    }

    fn report(&mut self, at: Duration, record: &RecordTxAck) -> Option<String> {
        let downlink = (record.dev_eui, record.f_cnt_down);
        // A TX_ACK record is checked only if it says that the downlink was transmitted. A node can
        // legitimately report a failure for a downlink that it never managed to send to a gateway.
        let phantom = record.status == Some(TxStatus::Ok)
            && self.reported.insert((downlink, record.session_epoch))
            && self.cases.applies(Rule::LoggedTxAcks, self.tampering.at(at))
            && !self.handed.contains(&downlink);
        phantom.then(|| format!("{downlink:?} reported as sent, but it never left a node"))
    }
}

impl Invariant for NoUnauthenticatedWrite {
    fn name(&self) -> &'static str {
        "S13"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        self.tampering.observe(seen);
        #[expect(clippy::wildcard_enum_match_arm, reason = "five facts concern it")]
        match &seen.fact {
            Fact::UplinkSent { reading, confirmed } => {
                let (device, f_cnt) = (reading.device, reading.f_cnt);
                let payload = reading.payload.clone();
                self.counters.insert((device, f_cnt));
                self.sent.insert((device, f_cnt, reading.f_port, payload, *confirmed));
            }
            Fact::JoinRequestSent { join_eui, dev_eui, dev_nonce, rejoin } => {
                let kind = rejoin.map_or(JoinReqType::Join, |one| one.kind);
                self.join_requests.insert((*join_eui, *dev_eui, *dev_nonce, kind));
            }
            Fact::Pushed { gateway, from, .. }
                if self.is_foreign_source(*from) || mac::partner_of_gateway(*gateway).is_some() =>
            {
                self.unregistered.insert(*gateway);
            }
            Fact::DownlinkSent { device, f_cnt, .. } => {
                self.handed.insert((*device, *f_cnt));
            }
            Fact::Logged { node, index, proposals } => {
                let wrong =
                    proposals.iter().filter_map(|one| self.proposed(seen.at, *index, &one.command));
                let describe =
                    |why| violation("S13", seen, format!("entry {index} of {node}: {why}"));
                return wrong.map(describe).collect();
            }
            _ => {}
        }
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use store::ClusterSettings;

    use super::super::fixtures::{
        SF7, accept_join, accept_uplink, device, downlink, gateway, join_request, judge, logged,
        put_gateway, reading, tx_ack, uplink_sent,
    };
    use super::*;

    #[test]
    fn what_devices_sent_through_registered_gateways_passes() {
        let history = [
            logged(1, [put_gateway(1)]),
            join_request(7),
            logged(2, [accept_join(7, 1)]),
            uplink_sent(3, "21.5"),
            logged(3, [accept_uplink(reading(3, "21.5"), 1)]),
            downlink(9, None),
            logged(4, [tx_ack(9, Some(TxStatus::Ok)), tx_ack(10, Some(TxStatus::TooLate))]),
        ];
        assert!(judge(&mut NoUnauthenticatedWrite::default(), history).is_empty());
    }

    #[test]
    fn a_forged_or_altered_frame_in_the_log_is_caught() {
        let mut other = reading(3, "21.5");
        other.device = device(2);
        for forged in [reading(3, "21.6"), reading(4, "21.5"), other] {
            let proposed = accept_uplink(forged, 1);
            let history =
                [logged(1, [put_gateway(1)]), uplink_sent(3, "21.5"), logged(2, [proposed])];
            assert_eq!(judge(&mut NoUnauthenticatedWrite::default(), history).len(), 1);
        }
        let history =
            [logged(1, [put_gateway(1)]), join_request(7), logged(2, [accept_join(8, 1)])];
        assert_eq!(judge(&mut NoUnauthenticatedWrite::default(), history).len(), 1);
    }

    #[test]
    fn a_foreign_gateway_passes_only_from_a_source_that_is_set() {
        let set = |sources: &[&str]| {
            let sources = sources.iter().map(|text| text.parse().expect("a source")).collect();
            let settings = ClusterSettings { foreign_sources: Some(sources), ..Default::default() };
            Command::SetClusterSettings(settings)
        };
        let violations = |last: &[&str], from: [u8; 4]| {
            let history = [
                logged(1, [set(&["10.0.1.0/24"])]),
                logged(2, [set(last)]),
                uplink_sent(3, "21.5"),
                Fact::Pushed {
                    gateway: gateway(2),
                    from: from.into(),
                    tmst: 0,
                    frequency_hz: 868_100_000,
                    modulation: SF7,
                },
                logged(3, [accept_uplink(reading(3, "21.5"), 2)]),
            ];
            judge(&mut NoUnauthenticatedWrite::default(), history).len()
        };
        assert_eq!(violations(&["10.0.1.0/24"], [10, 0, 1, 2]), 0);
        assert_eq!(violations(&["10.0.1.0/24"], [10, 0, 9, 1]), 1);
        assert_eq!(violations(&[], [10, 0, 1, 2]), 1);
    }

    #[test]
    fn an_unregistered_gateway_and_a_made_up_report_are_caught() {
        let history = [
            logged(1, [put_gateway(1)]),
            uplink_sent(3, "21.5"),
            logged(2, [accept_uplink(reading(3, "21.5"), 2)]),
            logged(3, [tx_ack(9, Some(TxStatus::Ok))]),
        ];
        let found = judge(&mut NoUnauthenticatedWrite::default(), history);
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found[0].contains("is not registered") && found[1].contains("never left"));
    }
}
