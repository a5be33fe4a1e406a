//! Finds the devices with `skipFCntCheck` of which an old uplink has passed for a new one.

use std::collections::{BTreeMap, BTreeSet};

use lorawan::DevEui;

use crate::oracle::{Fact, Reading, ResettingDevices};

#[derive(Debug, Default)]
pub(super) struct OldUplinks {
    resets: ResettingDevices,
    /// The place of each uplink in the order of the first transmissions.
    sent: BTreeMap<Reading, usize>,
    /// The highest of those places among the events of each device so far.
    newest: BTreeMap<DevEui, usize>,
    devices: BTreeSet<DevEui>,
}

impl OldUplinks {
    pub(super) fn observe(&mut self, fact: &Fact) {
        if let Fact::Begins(setting) = fact {
            self.resets = setting.resets;
        } else if let Fact::UplinkSent { reading, .. } = fact
            && self.resets.contains(reading.device)
        {
            let place = self.sent.len();
            self.sent.entry(reading.clone()).or_insert(place);
        } else if let Fact::Accepted { event, .. } = fact
            && let Some(&place) = self.sent.get(&event.reading)
        {
            let device = event.reading.device;
            if self.newest.get(&device).is_some_and(|newest| place <= *newest) {
                self.devices.insert(device);
            } else {
                self.newest.insert(device, place);
            }
        }
    }

    pub(super) fn has_passed_for_new(&self, device: DevEui) -> bool {
        self.devices.contains(&device)
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{SETTING, device, event, reading, uplink_sent};
    use super::*;
    use crate::oracle::Setting;

    #[test]
    fn only_a_repeated_or_overtaken_uplink_without_a_counter_check_counts() {
        let has_passed = |last: Option<DevEui>, f_cnts: [u32; 2]| {
            let begins = Fact::Begins(Setting { resets: ResettingDevices { last }, ..SETTING });
            let accepted = f_cnts.map(|f_cnt| Fact::Accepted {
                index: 0,
                session_epoch: 0,
                event: event("a", reading(f_cnt, "21.5")),
            });
            let mut old = OldUplinks::default();
            let sent = [begins, uplink_sent(1, "21.5"), uplink_sent(2, "21.5")];
            sent.iter().chain(&accepted).for_each(|fact| old.observe(fact));
            old.has_passed_for_new(device(1))
        };
        let orders = [[1, 2], [2, 1], [1, 1]];
        assert_eq!(orders.map(|order| has_passed(Some(device(1)), order)), [false, true, true]);
        assert!(!has_passed(None, [2, 1]));
    }
}
