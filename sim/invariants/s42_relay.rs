//! S42, relay: a relay that reports one of its end devices is given that session's key.
//!
//! Until then it forwards none of the device's readings. The entry must come within ten downlinks
//! that the relay receives for itself. Those between the first fault and the heal do not count,
//! because a node without a quorum sends only acknowledgements. So does one that is short of air
//! time.
//!
//! The frames that a relay forwards, and the counters of both devices, are judged like any others,
//! above all by S1, S2, S6 and S7.
//!
//! Source: Lora-net/SWL2001, `relay_rx.c`.

use std::collections::BTreeMap;

use lorawan::{DevAddr, DevEui};

use super::{Cases, Exemption, Invariant, Rule, Violation, violation};
use crate::oracle::{DeviceFact, Fact, Observation};

const DOWNLINKS_MAX: u32 = 10;

/// Checks that a relay's trusted list follows the joins of its devices (invariant S42).
#[derive(Debug, Default)]
pub struct TrustedList {
    /// The reported session of each end device, and the relay's downlinks since the first report.
    reported: BTreeMap<DevEui, (DevAddr, u32)>,
    /// Why an entry may not come at all.
    exemption: Option<Exemption>,
    has_faults: bool,
    cases: Cases,
}

impl TrustedList {
    fn woken(&mut self, device: DevEui, dev_addr: DevAddr, is_trusted: bool) -> Option<String> {
        let before = self.reported.remove(&device).filter(|(known, _)| *known == dev_addr);
        let downlinks = before.map_or(0, |(_, downlinks)| downlinks);
        let is_overdue = !is_trusted && downlinks >= DOWNLINKS_MAX;
        if !is_trusted && !is_overdue {
            self.reported.insert(device, (dev_addr, downlinks));
        }
        let exemption = self.exemption.filter(|_| is_overdue);
        (self.cases.applies(Rule::TrustedEntries, exemption) && is_overdue)
            .then(|| format!("after {downlinks} downlinks, the relay still lacks {dev_addr}"))
    }
}

impl Invariant for TrustedList {
    fn name(&self) -> &'static str {
        "S42"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::Begins(setting) => self.exemption = Exemption::NoAirtime.when(setting.duty_cycle),
            Fact::Fault { begins: true, .. } => self.has_faults = true,
            Fact::Calm => self.has_faults = false,
            Fact::Device(_, DeviceFact::RelayAddressed) if !self.has_faults => {
                self.reported.values_mut().for_each(|(_, downlinks)| *downlinks += 1);
            }
            // A relay that joins anew has forgotten all entries.
            Fact::Device(_, DeviceFact::RelayJoins) => self.reported.clear(),
            Fact::Device(device, DeviceFact::WakesRelay { dev_addr, is_trusted }) => {
                let wrong = self.woken(*device, *dev_addr, *is_trusted).into_iter();
                return wrong.map(|text| violation("S42", seen, text)).collect();
            }
            _ => {}
        }
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{device, judge};
    use super::*;

    #[test]
    fn an_entry_that_does_not_come_is_caught() {
        let found = |downlinks, is_trusted| {
            let dev_addr = DevAddr::default();
            let wake = |is_trusted| [DeviceFact::WakesRelay { dev_addr, is_trusted }];
            let between = vec![DeviceFact::RelayAddressed; downlinks];
            let facts = [&wake(false)[..], &between, &wake(is_trusted)].concat().into_iter();
            judge(&mut TrustedList::default(), facts.map(|it| Fact::Device(device(1), it))).len()
        };
        assert_eq!([found(9, false), found(10, true), found(10, false)], [0, 0, 1]);
    }
}
