//! Follows when nodes may have taken corrupted or forged datagrams for a gateway's own.
//!
//! The UDP protocol has no authentication and no checksum of its own. A node may then have a wrong
//! address or counter for a gateway, until the real gateway has corrected it.

use std::collections::BTreeMap;
use std::time::Duration;

use lorawan::GatewayEui;
use scenario::FaultKind;

use super::Exemption;
use super::periods::Periods;
use crate::oracle::{Fact, NetworkFact, Observation};

/// A gateway corrects its address with the next PULL_DATA, and its counter with the next uplink.
const CORRECTED_WITHIN: Duration = Duration::from_secs(30);

/// When datagrams were tampered with, and which EUI belongs to two gateways.
#[derive(Debug, Default)]
pub(crate) struct Tampering {
    twin: Option<GatewayEui>,
    /// By the attack, and under `None` the datagrams that the network has corrupted.
    periods: BTreeMap<Option<FaultKind>, Periods>,
}

impl Tampering {
    pub(crate) fn observe(&mut self, Observation { at, fact }: &Observation) {
        #[expect(clippy::wildcard_enum_match_arm, reason = "three facts concern it")]
        match fact {
            Fact::Begins(setting) => self.twin = setting.twin,
            Fact::Network(NetworkFact::Corrupted) => {
                self.periods.entry(None).or_default().add(*at, *at)
            }
            Fact::Fault {
                kind:
                    kind @ (FaultKind::Replay
                    | FaultKind::BitFlips
                    | FaultKind::ForgedGateways
                    | FaultKind::JoinFlood
                    | FaultKind::Malformed),
                begins,
                ..
            } => self.periods.entry(Some(*kind)).or_default().switch(*at, *begins),
            _ => {}
        }
    }

    /// Returns the exemption for something that has taken from one time until another.
    ///
    /// * `harmless`: the attacks that cannot mislead a node in this matter.
    pub(crate) fn during(
        &self,
        from: Duration,
        until: Duration,
        harmless: &[FaultKind],
    ) -> Option<Exemption> {
        let mut causes =
            self.periods.iter().filter(|(kind, _)| kind.is_none_or(|one| !harmless.contains(&one)));
        let from = from.saturating_sub(CORRECTED_WITHIN);
        Exemption::Tampered.when(causes.any(|(_, periods)| periods.touch(from, until)))
    }

    /// Returns the exemption that holds for all gateways at a time.
    pub(crate) fn at(&self, at: Duration) -> Option<Exemption> {
        self.during(at, at, &[])
    }

    /// Returns the exemption that holds for one gateway at a time.
    pub(crate) fn of(&self, gateway: GatewayEui, at: Duration) -> Option<Exemption> {
        self.twin(gateway).or_else(|| self.at(at))
    }

    /// Returns the exemption of a gateway that shares its EUI.
    pub(crate) fn twin(&self, gateway: GatewayEui) -> Option<Exemption> {
        Exemption::Twin.when(self.twin == Some(gateway))
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{SETTING, gateway};
    use super::*;
    use crate::oracle::Setting;

    #[test]
    fn only_real_damage_excuses_and_only_for_a_while() {
        let (mut tampering, at) = (Tampering::default(), Duration::from_secs);
        let noise = Fact::Fault { kind: FaultKind::Noise, target: String::new(), begins: true };
        for (second, fact) in [
            (0, Fact::Begins(Setting { twin: Some(gateway(1)), ..SETTING })),
            (1, noise),
            (10, Fact::Network(NetworkFact::Corrupted)),
        ] {
            tampering.observe(&Observation { at: at(second), fact });
        }
        let of_second = [9, 10, 40, 41].map(|second| tampering.of(gateway(2), at(second)));
        assert_eq!(of_second, [None, Some(Exemption::Tampered), Some(Exemption::Tampered), None]);
        assert_eq!(tampering.of(gateway(1), at(41)), Some(Exemption::Twin));
    }
}
