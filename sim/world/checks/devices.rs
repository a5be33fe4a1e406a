//! V7: calls every device. Each must join if it has no session, be acknowledged, and take a new
//! command, each within `bounds.tries` frames that a gateway has heard. In class B or C it must
//! take the command without an uplink.
//!
//! The device is the judge. All are first called together, for one try. Those that fail are then
//! called one by one, so that no other frame is in their way.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;

use super::airtime::{USED_UP_FOR_ANSWERS, USED_UP_FOR_ITEMS};
use crate::clocks::virtual_now;
use crate::invariants::{Exemption, Rule};
use crate::runtime::sleep_virtual;
use crate::world::World;
use crate::world::fleet::device::{DeviceAction, Outcomes};
use crate::world::operator::{Operator, command_payload};

/// Time between two looks at a device.
const LOOKS: Duration = Duration::from_millis(100);
/// Time between the first calls of two devices.
const PAUSE: Duration = Duration::from_secs(1);
/// After a frame at SF12 in RX2, a station leaves that band unused for nearly this long.
const BAND_FREE_AFTER: Duration = Duration::from_secs(16);
/// The windows of the last uplink close after 4 s; the rest is for a gateway that is busy.
const GATEWAY_FREE_WITHIN: Duration = Duration::from_secs(15);
/// A device that has enabled all 64 channels is heard on one in eight.
const UNCOUNTED_MAX: u32 = 100;
/// The commands of a call are numbered above those of the workload.
const FIRST_COMMAND: u32 = 1 << 31;

/// What a device that is called must achieve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Join,
    Acknowledgement,
    Command,
}

/// One step of the call of one device.
struct Call {
    place: usize,
    step: Step,
    before: Outcomes,
    /// The payloads that the call has queued.
    commands: Vec<Bytes>,
}

impl World {
    /// Returns the devices that a call must reach. After a disaster that is only the new one.
    pub(super) fn registered_devices(&self) -> Vec<usize> {
        let probe = self.devices.len() - 1;
        let deleted = if self.scenario.admins.delete_at.is_some() { 2 } else { 0 };
        let old: Range<usize> =
            if self.record.is_ruined() { 0..0 } else { 0..probe.saturating_sub(deleted) };
        old.chain([probe]).collect()
    }

    /// Calls these devices, and reports those that are not served.
    ///
    /// * `hosts`: the nodes and gateways that must serve.
    pub(super) async fn call_devices(&self, hosts: &[String], places: Vec<usize>) {
        self.record.note("world", "the devices are called");
        let first_tries = (0..).zip(&places).map(|(turn, place)| async move {
            sleep_virtual(PAUSE * turn).await;
            self.call(*place, 1).await
        });
        let tries = self.scenario.bounds.tries;
        for (first_try, place) in join_all(first_tries).await.into_iter().zip(&places) {
            let result = if first_try.is_ok() { first_try } else { self.call(*place, tries).await };
            let Err(step) = result else {
                self.record.judged(Rule::Devices);
                continue;
            };
            let (share, failure) = match step {
                Step::Join => (USED_UP_FOR_ANSWERS, "has not joined"),
                Step::Acknowledgement => (USED_UP_FOR_ANSWERS, "has not been acknowledged"),
                Step::Command => (USED_UP_FOR_ITEMS, "has taken no command"),
            };
            let exemption = Exemption::NoAirtime.when(self.lacks_airtime(hosts, share).await);
            self.record.count_case(Rule::Devices, exemption);
            if exemption.is_none() {
                let name = &self.devices[*place].0;
                // The others would mostly fail for the same reason, and each takes minutes.
                return self.unmet(hosts, format!("V7: {name} {failure} within {tries} tries"));
            }
        }
    }

    async fn call(&self, place: usize, tries: u32) -> Result<(), Step> {
        for step in [Step::Join, Step::Acknowledgement, Step::Command] {
            self.wait_until_idle(place).await;
            let before = self.fleet.look(place).outcomes;
            let mut call = Call { place, step, before, commands: Vec::new() };
            let (mut counted, mut uncounted) = (0, 0);
            while !self.has_achieved(&call) {
                if counted == tries || uncounted == UNCOUNTED_MAX {
                    return Err(step);
                }
                if tries > 1 {
                    sleep_virtual(BAND_FREE_AFTER).await;
                }
                if step == Step::Command && call.commands.len() <= counted as usize {
                    call.commands.push(self.queue_command(place).await);
                }
                match self.try_step(&call).await {
                    true => counted += 1,
                    false => uncounted += 1,
                }
            }
        }
        Ok(())
    }

    fn has_achieved(&self, call: &Call) -> bool {
        let device = self.fleet.look(call.place);
        match call.step {
            Step::Join => device.has_session,
            Step::Acknowledgement => device.outcomes.acknowledged > call.before.acknowledged,
            Step::Command => call.commands.iter().any(|command| self.record.has_arrived(command)),
        }
    }

    /// Returns whether the try counts. It does not if nobody has heard the device, or if the time
    /// has gone to older commands: its own, or in class B and C those of any device.
    async fn try_step(&self, call: &Call) -> bool {
        let Call { place, step, .. } = *call;
        let before = self.fleet.look(place);
        if step == Step::Command && before.is_listening {
            let ping_period = Duration::from_secs(1 << self.scenario.class_b.periodicity);
            let end = virtual_now() + GATEWAY_FREE_WITHIN + ping_period;
            let arrived = self.record.counts().downlinks;
            while !self.has_achieved(call) && virtual_now() < end {
                sleep_virtual(LOOKS).await;
            }
            return self.record.counts().downlinks == arrived;
        }
        self.wait_until_idle(place).await;
        let action = if step == Step::Join { DeviceAction::Join } else { DeviceAction::Uplink };
        self.fleet.order(place, action);
        self.wait_until_idle(place).await;
        let after = self.fleet.look(place).outcomes;
        let is_heard = after.heard > before.outcomes.heard;
        if !is_heard && let Some(relay) = self.relay_of(place) {
            // The server sets a relay up in the answers to its uplinks.
            self.fleet.order(relay, DeviceAction::Uplink);
            self.wait_until_idle(relay).await;
        }
        is_heard && (step != Step::Command || after.downlinks == before.outcomes.downlinks)
    }

    fn relay_of(&self, place: usize) -> Option<usize> {
        let can = |place: usize| self.devices[place].2.capabilities;
        (0..place).rfind(|before| can(place).behind_relay && can(*before).relay)
    }

    async fn queue_command(&self, place: usize) -> Bytes {
        let number = FIRST_COMMAND + self.record.counts().queued;
        let mut rng = self.seed.stream(&format!("command {number}"));
        let dev_eui = self.devices[place].1;
        self.application_of(place).enqueue(dev_eui, number, 0.0, &mut rng).await;
        command_payload(dev_eui, number)
    }

    /// While a site is cut off, only its own node can take a command for its devices.
    fn application_of(&self, place: usize) -> Operator {
        let machine = &self.machines[place % self.machines.len()];
        let may_be_cut_off = self.scenario.devices.local_downlinks && !self.record.is_calm();
        match may_be_cut_off && machine.node().is_some() {
            true => self.operator.at_site(machine),
            false => self.operator.clone(),
        }
    }

    async fn wait_until_idle(&self, place: usize) {
        while self.fleet.look(place).is_busy {
            sleep_virtual(LOOKS).await;
        }
    }
}
