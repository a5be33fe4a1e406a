//! Follows when nodes may have taken corrupted or forged datagrams for a gateway's own.
//!
//! The UDP protocol has no authentication and no checksum of its own. A node may then have a wrong
//! address or counter for a gateway, until the real gateway has corrected it.

use std::collections::BTreeMap;
use std::time::Duration;

use scenario::FaultKind;

use super::Exemption;
use super::periods::Periods;
use crate::oracle::{Fact, NetworkFact, Observation};

/// A gateway corrects its address with the next PULL_DATA, and its counter with the next uplink.
const CORRECTED_WITHIN: Duration = Duration::from_secs(30);

/// When datagrams were tampered with.
#[derive(Debug, Default)]
pub(crate) struct Tampering {
    /// By the attack, and under `None` the datagrams that the network has corrupted.
    periods: BTreeMap<Option<FaultKind>, Periods>,
}

impl Tampering {
    pub(crate) fn observe(&mut self, Observation { at, fact }: &Observation) {
        #[expect(clippy::wildcard_enum_match_arm, reason = "two facts concern it")]
        match fact {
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

    /// Returns the exemption that holds at a time.
    pub(crate) fn at(&self, at: Duration) -> Option<Exemption> {
        self.during(at, at, &[])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_real_damage_excuses_and_only_for_a_while() {
        let (mut tampering, at) = (Tampering::default(), Duration::from_secs);
        let noise = Fact::Fault { kind: FaultKind::Noise, target: String::new(), begins: true };
        for (second, fact) in [(1, noise), (10, Fact::Network(NetworkFact::Corrupted))] {
            tampering.observe(&Observation { at: at(second), fact });
        }
        let exemptions = [9, 10, 40, 41].map(|second| tampering.at(at(second)));
        assert_eq!(exemptions, [None, Some(Exemption::Tampered), Some(Exemption::Tampered), None]);
    }
}
