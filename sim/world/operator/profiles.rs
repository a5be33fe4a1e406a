//! The device profiles of a scenario: one for each kind of device in it.

use std::collections::BTreeSet;

use api::wire::{
    AdrSettings, AppLayerParams, ChannelPlan, DeviceProfile, RejoinSettings, Rx1Channel,
};
use scenario::{Capabilities, DeviceVersion, Scenario};

use super::TENANT;
use crate::world::fleet::device_setup::region;

/// Returns the name of the profile for such a device.
pub(crate) fn name(can: Capabilities, is_abp: bool) -> String {
    let class = if can.class_b {
        "class B"
    } else if can.class_c {
        "class C"
    } else {
        "class A"
    };
    let parts = [
        (true, class),
        (can.lorawan_1_1, ", 1.1"),
        (can.fuota, ", updated"),
        (can.relay, ", relay"),
        (can.behind_relay, ", behind a relay"),
        (is_abp, ", personalised"),
    ];
    parts.into_iter().filter_map(|(applies, part)| applies.then_some(part)).collect()
}

/// Returns the channel plan that the operator must make, if no built-in one will do.
pub(super) fn own_channel_plan(scenario: &Scenario) -> Option<ChannelPlan> {
    let (name, region) = ("own".to_owned(), scenario.nodes.region.clone());
    let plan = ChannelPlan { name, region, ..ChannelPlan::default() };
    if scenario.devices.dwell_time {
        return Some(ChannelPlan {
            name: "dwell-time".to_owned(),
            extra_channels: (0..6).map(|step| 923_600_000 + step * 200_000).collect(),
            uplink_dwell_time: true,
            downlink_dwell_time: true,
            ..plan
        });
    }
    scenario.devices.moves_rx1.then(|| ChannelPlan {
        extra_channels: (0..5).map(|step| 867_100_000 + step * 200_000).collect(),
        rx1_channels: (0..8)
            .map(|channel| Rx1Channel { channel, frequency: 869_525_000 })
            .collect(),
        ..plan
    })
}

/// Returns the name of the profiles' channel plan: empty for none, `None` for the region's usual.
fn channel_plan(scenario: &Scenario) -> Option<String> {
    match own_channel_plan(scenario) {
        Some(plan) => Some(plan.name),
        None if scenario.devices.adr => sub_band_plan(scenario),
        None => Some(String::new()),
    }
}

/// In a region with fixed channels, the simulated gateways hear the second sub-band.
pub(super) fn sub_band_plan(scenario: &Scenario) -> Option<String> {
    let name = || format!("{}_1", scenario.nodes.region.to_lowercase());
    region(scenario).is_fixed_plan().then(name)
}

pub(super) fn all(scenario: &Scenario) -> Vec<DeviceProfile> {
    let devices = &scenario.devices;
    let plain = scenario.capabilities(devices.count);
    let kinds: BTreeSet<_> = (0..devices.count)
        .map(|place| (scenario.capabilities(place), place < devices.abp))
        .chain([(plain, false), (plain, true)])
        .collect();
    kinds
        .into_iter()
        .map(|(can, is_abp)| DeviceProfile {
            channel_plan: channel_plan(scenario),
            ..profile(scenario, can, is_abp)
        })
        .collect()
}

fn profile(scenario: &Scenario, can: Capabilities, is_abp: bool) -> DeviceProfile {
    let codec = if scenario.integrations.count > 0 { "JS" } else { "" };
    let mac_version = match scenario.devices.version {
        _ if can.lorawan_1_1 => "LORAWAN_1_1_0",
        DeviceVersion::V1_0_3 => "LORAWAN_1_0_3",
        DeviceVersion::V1_0_4 => "LORAWAN_1_0_4",
    };
    let max_count_n = scenario.lorawan_1_1.max_count_n.filter(|_| can.lorawan_1_1 && !is_abp);
    let mut profile = DeviceProfile {
        name: name(can, is_abp),
        tenant_id: TENANT.to_owned(),
        mac_version: mac_version.to_owned(),
        supports_class_b: can.class_b,
        supports_class_c: can.class_c,
        adr: Some(AdrSettings { enabled: scenario.devices.adr, ..Default::default() }),
        supports_otaa: !is_abp,
        allow_roaming: scenario.partner.enabled,
        is_relay: can.relay,
        relay_enabled: can.relay,
        is_relay_ed: can.behind_relay,
        local_downlinks: scenario.devices.local_downlinks.then_some(true),
        confirmed_retries: Some(scenario.devices.confirmed_retries),
        payload_codec_runtime: codec.to_owned(),
        payload_codec_script: codec.to_owned(),
        rejoin: max_count_n.map(|_| RejoinSettings { max_time_n: Some(15), max_count_n }),
        ..DeviceProfile::default()
    };
    if can.class_b {
        let data_rate = scenario.class_b.data_rate.unwrap_or(region(scenario).class_b.data_rate);
        profile.class_b_ping_slot_dr = data_rate.into();
        profile.class_b_ping_slot_periodicity = scenario.class_b.periodicity.into();
    }
    if can.fuota {
        // ChirpStack spells one of them with a small letter.
        let [ts003_version, ts004_version, ts005_version] = match scenario.fuota.version {
            Some(2) => ["TS003_v200", "TS004_V200", "TS005_V200"],
            _ => ["TS003_V100", "TS004_V100", "TS005_V100"],
        }
        .map(str::to_owned);
        profile.app_layer_params = Some(AppLayerParams {
            ts003_version,
            ts004_version,
            ts005_version,
            ..Default::default()
        });
        // A device's pause begins when its receive windows are over.
        let interval_s = scenario.workload.uplink_every.0.end.as_secs() + 3;
        profile.uplink_interval = u32::try_from(interval_s).unwrap_or(u32::MAX);
    }
    profile
}
