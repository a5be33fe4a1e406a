//! Follows when a node cannot know what a gateway has in its queue, or when a request arrives.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lorawan::GatewayEui;
use scenario::FaultKind;

use super::periods::Periods;
use crate::oracle::{Fact, NetworkFact, Observation};

/// A join-accept in RX2 is over this long after its request.
const QUEUED_MAX: Duration = Duration::from_secs(8);

/// TCP repeats a segment within this time after a cut.
const RESENT_WITHIN: Duration = Duration::from_secs(20);

/// What has disturbed the path to each gateway.
#[derive(Debug, Default)]
pub(super) struct GatewayQueues {
    /// By the number in the gateway's name, which is also the last byte of its EUI.
    cuts: BTreeMap<u8, Periods>,
    unknown: BTreeMap<GatewayEui, Periods>,
    all_unknown: Periods,
    on_tcp: BTreeSet<GatewayEui>,
}

impl GatewayQueues {
    pub(super) fn observe(&mut self, &Observation { at, ref fact }: &Observation) {
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match fact {
            Fact::Fault { kind: FaultKind::Cut, target, begins } => {
                let numbers = target.split(' ').filter_map(|host| host.strip_prefix("gw"));
                for number in numbers.filter_map(|number| number.parse().ok()) {
                    self.cuts.entry(number).or_default().switch(at, *begins);
                }
            }
            Fact::Fault { kind: FaultKind::Noise, target, begins } if !target.contains("app") => {
                self.all_unknown.switch(at, *begins);
            }
            Fact::DownlinkSent { how, .. } | Fact::MulticastSent(how, _) if how.over_tcp() => {
                self.on_tcp.insert(how.gateway);
            }
            Fact::Started { .. } => self.all_unknown.add(at, at),
            Fact::Hopped { gateway } => self.unknown.entry(*gateway).or_default().add(at, at),
            Fact::Network(NetworkFact::Backhaul(gateway, until)) => {
                self.unknown.entry(*gateway).or_default().add(at, *until);
            }
            _ => {}
        }
    }

    /// Returns whether the link to a gateway is cut between two times.
    pub(super) fn is_cut(&self, gateway: GatewayEui, from: Duration, until: Duration) -> bool {
        let [.., number] = gateway.to_be_bytes();
        self.cuts.get(&number).is_some_and(|cuts| cuts.touch(from, until))
    }

    /// Returns whether a request that arrives at `at` can have waited in a cut connection.
    pub(super) fn may_be_held(&self, gateway: GatewayEui, at: Duration) -> bool {
        self.on_tcp.contains(&gateway) && self.is_cut(gateway, at.saturating_sub(RESENT_WITHIN), at)
    }

    /// Returns whether a request that is seen at `at` can meet frames that no node expects there.
    pub(super) fn is_unknown(&self, gateway: GatewayEui, at: Duration) -> bool {
        let from = at.saturating_sub(QUEUED_MAX);
        let mut periods = self.unknown.get(&gateway).into_iter().chain([&self.all_unknown]);
        periods.any(|one| one.touch(from, at)) || self.is_cut(gateway, from, at)
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::gateway;
    use super::*;

    #[test]
    fn a_cut_or_a_move_concerns_one_gateway_for_a_time() {
        let (mut queues, at) = (GatewayQueues::default(), Duration::from_secs);
        let cut = |begins| Fact::Fault { kind: FaultKind::Cut, target: "gw1 n1".into(), begins };
        queues.observe(&Observation { at: at(1), fact: cut(true) });
        queues.observe(&Observation { at: at(2), fact: cut(false) });
        queues.observe(&Observation { at: at(20), fact: Fact::Hopped { gateway: gateway(2) } });
        let cuts = [1, 2].map(|number| queues.is_cut(gateway(number), at(2), at(3)));
        assert_eq!(cuts, [true, false]);
        let unknown = [(1, 5), (2, 5), (1, 25), (2, 25), (2, 30)];
        let unknown = unknown.map(|(number, s)| queues.is_unknown(gateway(number), at(s)));
        assert_eq!(unknown, [true, false, false, true, false]);
    }
}
