//! Derives from a scenario what the checkers need to know of it.

use std::time::Duration;

use scenario::Scenario;

use super::fleet;
use crate::oracle::{ResettingDevices, Setting};

/// Highest network latency at which nodes are expected to meet every receive window.
const LATENCY_MAX: Duration = Duration::from_millis(20);

/// Returns the scenario's settings that the checkers need, such as the region.
pub(super) fn setting(scenario: &Scenario) -> Setting {
    let Scenario { network, gateways, .. } = scenario;
    let shares = [network.loss, network.corrupt, gateways.late_share, gateways.tx_refused];
    let rough = shares.iter().any(|share| share.0 > 0.0)
        || gateways.twins > 0
        || network.latency.0.end > LATENCY_MAX
        || network.mtu.is_some()
        || network.bandwidth.is_some()
        || !scenario.link.is_empty();
    let last_resetting =
        scenario.devices.abp.checked_sub(1).filter(|_| scenario.devices.skip_fcnt_check);
    Setting {
        confirmed_retries: scenario.devices.confirmed_retries,
        region: fleet::device_setup::region(scenario),
        nonces_rise: scenario.devices.version == scenario::DeviceVersion::V1_0_4,
        resets: ResettingDevices { last: last_resetting.map(fleet::device_setup::dev_eui) },
        rough,
        calm: scenario.bounds.calm.0,
        autoclean: scenario.nodes.autoclean.0,
        min_members: scenario.nodes.min_members as usize,
        on_disk: scenario.nodes.on_disk(),
        dwell_time: scenario.devices.dwell_time,
        moves_rx1: scenario.devices.moves_rx1,
        class_c: scenario.devices.class_c,
        duty_cycle: gateways.duty_cycle,
        epoch: fleet::gps::epoch(scenario),
        ping_slot_periodicity: scenario.class_b.periodicity,
    }
}
