//! Makes the devices with LoRaWAN 1.1 rejoin and change their class.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use api::{ops, wire};
use emulator::RejoinType;
use scenario::selects;

use super::World;
use super::fleet::device::DeviceAction;
use super::operator::outcome_of;
use crate::clocks::virtual_now;
use crate::runtime::sleep_virtual;

const SWITCH_EVERY: Range<Duration> = Duration::from_secs(30)..Duration::from_secs(60);

impl World {
    pub(super) fn start_lorawan_1_1(self: &Arc<Self>, end: Duration) {
        let table = &self.scenario.lorawan_1_1;
        for place in 0..self.scenario.devices.count {
            if selects(&table.switching, place) {
                madsim::task::spawn(Arc::clone(self).switch_class(place as usize, end));
            }
            if selects(&table.devices, place) && place >= self.scenario.devices.abp {
                madsim::task::spawn(Arc::clone(self).rejoin(place as usize, end));
            }
        }
    }

    async fn switch_class(self: Arc<Self>, place: usize, end: Duration) {
        let mut rng = self.seed.stream(&format!("classes {}", self.devices[place].0));
        loop {
            sleep_virtual(rng.between(&SWITCH_EVERY)).await;
            if virtual_now() >= end {
                return;
            }
            self.fleet.order(place, DeviceAction::SwitchClass);
        }
    }

    /// Goes through the three types and the two that can be forced. Each device begins elsewhere.
    async fn rejoin(self: Arc<Self>, place: usize, end: Duration) {
        let Some(every) = &self.scenario.lorawan_1_1.rejoin_every else { return };
        let (name, dev_eui, _) = &self.devices[place];
        let mut rng = self.seed.stream(&format!("rejoin-requests {name}"));
        for turn in place + self.seed.stream("rejoin types").index(5).. {
            sleep_virtual(rng.between(&every.0)).await;
            while self.fleet.look(place).is_busy {
                sleep_virtual(Duration::from_millis(500)).await;
            }
            if virtual_now() >= end {
                return;
            }
            if let Some(kind) =
                [RejoinType::Type0, RejoinType::Type1, RejoinType::Type2].get(turn % 5)
            {
                self.fleet.order(place, DeviceAction::Rejoin(*kind));
                continue;
            }
            let rejoin_type = if turn % 5 == 3 { 0 } else { 2 };
            let request = wire::RejoinRequest { rejoin_type, dr: None, period: 0, max_retries: 1 };
            let force = ops::ForceRejoin { device: dev_eui.to_string(), request };
            let outcome = outcome_of(&self.operator.try_call(force.into()).await);
            self.record.note("oper", &format!("forces {name} to rejoin: {outcome:?}"));
        }
    }
}
