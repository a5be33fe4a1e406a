//! V10, booked air time: a node counts little more against a gateway than the gateway has sent.
//!
//! At the end of a run that enforces the duty cycle, each node that is up is asked for the air time
//! of each gateway and sub-band. It may exceed what the gateway has really transmitted by:
//!
//! * what the node shows as assumed, which is at most 25 % of the limit;
//! * the requests that the gateway has not got, and its refusals if a TX_ACK can have been lost;
//! * the frames that it has accepted and not sent, as when it restarts;
//! * for each move of the gateway to another node, the limit's share of one minute;
//! * 5 % of the limit, for what a broken TCP connection has kept, or a node could not tell the
//!   others. A UDP forwarder on a single node has no such margin. If a gateway's TCP connection
//!   has lost a segment, it is at least one join-accept at SF12.
//!
//! Source: docs/guides/duty-cycle.md.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lorawan::{DutyCycle, GatewayEui, Region, TxStatus};

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, NetworkFact, Observation, PullRespId, RadioFact, Transmission};

const ASSUMED_PERCENT_MAX: u32 = 25;
const MARGIN_PERCENT: u32 = 5;
/// A join-accept with its channel list at SF12, rounded up.
const JOIN_ACCEPT_MAX: Duration = Duration::from_millis(1_811);
/// The API shows whole milliseconds.
const ROUNDING: Duration = Duration::from_millis(1);
/// A node takes over a gateway within this time after its last PULL_DATA to another.
const UNSEEN_MAX: Duration = Duration::from_secs(60);

/// Checks that nodes do not book air time that was never used (invariant V10).
#[derive(Debug, Default)]
pub struct BookedAirtime {
    region: Option<&'static Region>,
    /// Whether a node can have missed a refusal.
    loses_acks: bool,
    transmitted: BTreeMap<(GatewayEui, DutyCycle), Duration>,
    /// The requests that a node may take for sent, though no gateway has accepted them.
    open: Vec<(PullRespId, Transmission)>,
    accepted: BTreeMap<(GatewayEui, DutyCycle), Duration>,
    is_cluster: bool,
    on_udp: BTreeSet<GatewayEui>,
    /// The gateways whose line has lost something. What a node wrote to them may be unseen.
    disturbed: BTreeSet<GatewayEui>,
    moves: BTreeMap<GatewayEui, u32>,
    cases: Cases,
}

impl BookedAirtime {
    fn allowed(&self, gateway: GatewayEui, sub_band: DutyCycle) -> Duration {
        let is_meant = |how: &&Transmission| {
            how.gateway == gateway
                && self.region.and_then(|one| one.duty_cycle(how.frequency_hz)) == Some(sub_band)
        };
        let open = self.open.iter().map(|(_, how)| how).filter(is_meant).map(|how| how.airtime);
        let sums = [&self.transmitted, &self.accepted].map(|all| all.get(&(gateway, sub_band)));
        let share = sub_band.allowed() * MARGIN_PERCENT / 100;
        let margin = if self.on_udp.contains(&gateway) {
            share * u32::from(self.is_cluster)
        } else if self.disturbed.contains(&gateway) {
            share.max(JOIN_ACCEPT_MAX)
        } else {
            share
        };
        sums.into_iter().max().flatten().copied().unwrap_or_default()
            + open.sum::<Duration>()
            + sub_band.share_of(UNSEEN_MAX) * self.moves.get(&gateway).copied().unwrap_or(0)
            + margin
    }

    fn decided(&mut self, request: &PullRespId, status: TxStatus) {
        let Some(region) = self.region else { return };
        for (_, how) in self.open.extract_if(.., |(id, _)| id == request) {
            if let (TxStatus::Ok, Some(sub_band)) = (status, region.duty_cycle(how.frequency_hz)) {
                *self.accepted.entry((how.gateway, sub_band)).or_default() += how.airtime;
            }
        }
    }

    fn radio(&mut self, fact: &RadioFact) -> Option<String> {
        match *fact {
            RadioFact::Transmitted { gateway, frequency_hz, airtime } => {
                let sub_band = self.region?.duty_cycle(frequency_hz)?;
                *self.transmitted.entry((gateway, sub_band)).or_default() += airtime;
                None
            }
            RadioFact::Booked { ref node, gateway, from_hz, used, assumed } => {
                let sub_band = self.region?.duty_cycle(from_hz + 1)?;
                self.cases.judge(Rule::Airtime);
                let assumed = assumed.min(sub_band.allowed() * ASSUMED_PERCENT_MAX / 100);
                let allowed = self.allowed(gateway, sub_band) + assumed + ROUNDING;
                (used > allowed).then(|| {
                    format!(
                        "{node} counts {used:?} for {gateway} from {from_hz} Hz on, not {allowed:?}"
                    )
                })
            }
            RadioFact::Uplink(_) | RadioFact::Mistuned(_) | RadioFact::QueueCleared(_) => None,
        }
    }
}

impl Invariant for BookedAirtime {
    fn name(&self) -> &'static str {
        "V10"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::Begins(setting) => {
                self.is_cluster = setting.on_disk > 1;
                (self.region, self.loses_acks) =
                    (setting.duty_cycle.then_some(setting.region), setting.rough);
            }
            _ if self.region.is_none() => {}
            Fact::Fault { .. } => self.loses_acks = true,
            Fact::Network(NetworkFact::Backhaul(gateway, _)) => {
                self.disturbed.insert(*gateway);
            }
            Fact::Hopped { gateway } => *self.moves.entry(*gateway).or_default() += 1,
            Fact::DownlinkSent { how, .. }
            | Fact::JoinAcceptSent { how, .. }
            | Fact::VisitorDownlinkSent(how, _)
            | Fact::MulticastSent(how, _) => {
                self.on_udp.extend((!how.over_tcp()).then_some(how.gateway));
                self.open.push((how.id(), how.clone()));
            }
            Fact::TxAcked { pull_resp, status } if *status == TxStatus::Ok || !self.loses_acks => {
                self.decided(pull_resp, *status);
            }
            Fact::Radio(fact) => {
                return self
                    .radio(fact)
                    .map(|text| violation("V10", seen, text))
                    .into_iter()
                    .collect();
            }
            _ => {}
        }
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{SETTING, downlink, judge, transmission};
    use super::*;
    use crate::oracle::Setting;

    #[test]
    fn an_accepted_frame_may_count_and_a_refused_one_may_not() {
        let how = transmission();
        let found = |status, used| {
            let from_hz = how.frequency_hz;
            let (node, gateway, assumed) = ("n1".to_owned(), how.gateway, Duration::ZERO);
            let history = [
                Fact::Begins(Setting { duty_cycle: true, on_disk: 1, ..SETTING }),
                downlink(5, None),
                Fact::TxAcked { pull_resp: how.id(), status },
                Fact::Radio(RadioFact::Booked { node, gateway, from_hz, used, assumed }),
            ];
            judge(&mut BookedAirtime::default(), history).len()
        };
        assert_eq!(found(TxStatus::Ok, how.airtime), 0);
        assert_eq!(found(TxStatus::Ok, how.airtime * 2), 1);
        assert_eq!(found(TxStatus::TooLate, how.airtime), 1);
    }

    #[test]
    fn an_unseen_join_accept_may_count_only_after_a_loss_on_the_line() {
        let gateway = transmission().gateway;
        let found = |loss: Option<NetworkFact>| {
            let booked = RadioFact::Booked {
                node: "n1".to_owned(),
                gateway,
                from_hz: 868_100_000,
                used: JOIN_ACCEPT_MAX,
                assumed: Duration::ZERO,
            };
            let begins = Fact::Begins(Setting { duty_cycle: true, on_disk: 1, ..SETTING });
            let loss = Fact::Network(loss.unwrap_or(NetworkFact::Corrupted));
            judge(&mut BookedAirtime::default(), [begins, loss, Fact::Radio(booked)]).len()
        };
        assert_eq!(found(None), 1);
        assert_eq!(found(Some(NetworkFact::Backhaul(gateway, Duration::ZERO))), 0);
    }
}
