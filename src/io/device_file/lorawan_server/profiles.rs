//! Turns a profile with its group and network into a device profile and a channel plan.
//!
//! Source: `src/lorawan_mac.erl` and `src/lorawan_mac_commands.erl` in the gotthardp/lorawan-server
//! repository, and `priv/admin/admin.js` for the names of regions and the numbers of choices.

use std::collections::BTreeMap;

use api::wire::{AdrSettings, ChannelPlan, DeviceProfile};
use lorawan::Region;
use serde_json::Value;

use super::fields::{channels, hertz, number, tags, text};
use super::{Backup, Remark, Tables};

/// A device profile and what it needs.
#[derive(Clone, Debug)]
pub struct Profile {
    /// The profile.
    pub profile: DeviceProfile,
    /// Its channel plan. Equal plans have the same name.
    pub plan: ChannelPlan,
    /// The name of its devices' application.
    pub application: String,
}

#[derive(Clone, Copy)]
pub(super) struct Windows {
    pub(super) rx1_dr_offset: u8,
    pub(super) rx2_dr: u8,
    pub(super) rx2_hz: u32,
}

impl Windows {
    /// Takes the values that a field like `rxwin_use` has.
    pub(super) fn with(self, given: &Value, region: &Region) -> Result<Self, String> {
        let rx1_dr_offset = number(given, "rx1_dr_offset")?.unwrap_or(self.rx1_dr_offset);
        let rx2_dr = number(given, "rx2_dr")?.unwrap_or(self.rx2_dr);
        let rx2_hz = hertz(given, "rx2_freq")?.unwrap_or(self.rx2_hz);
        if region.rx1_dr(0, rx1_dr_offset, false).is_none() {
            return Err(format!("{} has no RX1 data rate offset {rx1_dr_offset}", region.name));
        }
        let has_rate = region.data_rate(rx2_dr).is_some_and(|rate| rate.down);
        if !has_rate || !region.allows_downlink(rx2_hz, rx2_dr) {
            return Err(format!("{} allows no RX2 with DR{rx2_dr} at {rx2_hz} Hz", region.name));
        }
        Ok(Self { rx1_dr_offset, rx2_dr, rx2_hz })
    }
}

/// What the devices of one profile share.
pub(super) struct Settings {
    pub(super) converted: Profile,
    pub(super) region: &'static Region,
    /// The windows with which a device of the network starts.
    pub(super) initial: Windows,
    pub(super) allows_restart: bool,
}

impl Settings {
    /// Only a profile without OTAA has the windows to which a restart takes a device.
    pub(super) fn without_otaa(&self, name: String) -> Profile {
        let mut abp = self.converted.clone();
        abp.profile.name = name;
        abp.profile.supports_otaa = false;
        abp.profile.abp_rx1_delay = abp.plan.rx1_delay.into();
        abp.profile.abp_rx1_dr_offset = self.initial.rx1_dr_offset.into();
        abp.profile.abp_rx2_dr = self.initial.rx2_dr.into();
        abp.profile.abp_rx2_freq = self.initial.rx2_hz;
        abp
    }
}

/// Adds the profiles to `backup`, and returns their settings by their names there.
pub(super) fn convert<'a>(tables: &'a Tables, backup: &mut Backup) -> BTreeMap<&'a str, Settings> {
    let (groups, networks) = (tables.by_key("groups", "name"), tables.by_key("networks", "name"));
    let handlers = tables.by_key("handlers", "app");
    let mut all = BTreeMap::new();
    for (name, record) in tables.by_key("profiles", "name") {
        let group = groups.get(text(record, "group"));
        let network = group.and_then(|group| networks.get(text(group, "network")));
        let Some((group, network)) = group.zip(network) else {
            backup.refused.push(Remark::new("profile", name, "its group or network is missing"));
            continue;
        };
        let mut settings = match settings_of(record, network) {
            Ok(settings) => settings,
            Err(why) => {
                backup.refused.push(Remark::new("profile", name, &why));
                continue;
            }
        };
        if handlers.get(text(record, "app")).is_some_and(|one| one["payload"] == "cayenne") {
            settings.converted.profile.payload_codec_runtime = "CAYENNE_LPP".into();
        }
        if record["join"] == 0 || group["can_join"] == false {
            settings.converted = settings.without_otaa(name.to_owned());
        }
        let remarks = differences(record, network).into_iter();
        backup.remarks.extend(remarks.map(|why| Remark::new("profile", name, why)));
        backup.profiles.insert(name.to_owned(), settings.converted.clone());
        all.insert(name, settings);
    }
    all
}

fn settings_of(record: &Value, network: &Value) -> Result<Settings, String> {
    let region = match text(network, "region") {
        "US902" => "US915",
        "RU868" => "RU864",
        "US902-PR" => return Err("this server lacks the RX1 channels of US902-PR".into()),
        other => other,
    };
    let region = Region::from_name(region).map_err(|error| error.to_string())?;
    let usual =
        Windows { rx1_dr_offset: 0, rx2_dr: region.rx2_dr, rx2_hz: region.rx2_frequency_hz };
    let initial = usual.with(&network["rxwin_init"], region)?;
    let plan = plan_of(record, network, region, initial.with(&record["rxwin_set"], region)?)?;
    let max_dr: Option<u8> = number(record, "max_datr")?.or(number(network, "max_datr")?);
    let profile = DeviceProfile {
        name: text(record, "name").to_owned(),
        region: region.name.into(),
        // The last version with random nonces, which that server draws and accepts.
        mac_version: "LORAWAN_1_0_3".into(),
        supports_otaa: true,
        flush_queue_on_activate: true,
        device_status_req_interval: record["request_devstat"].as_bool().unwrap_or(true).into(),
        rx1_delay: plan.rx1_delay.into(),
        channel_plan: Some(plan.name.clone()),
        adr: Some(AdrSettings {
            enabled: record["adr_mode"] == 1,
            max_dr: max_dr.filter(|dr| *dr < region.adr_max_dr),
            ..AdrSettings::default()
        }),
        max_duty_cycle: number(record, "dcycle_set")?,
        tags: tags(record, &["group", "appid"]),
        ..DeviceProfile::default()
    };
    let application = match text(record, "app").trim() {
        "" => "default".to_owned(),
        name => name.to_owned(),
    };
    let allows_restart = matches!(record["fcnt_check"].as_u64(), Some(2 | 3));
    Ok(Settings {
        converted: Profile { profile, plan, application },
        region,
        initial,
        allows_restart,
    })
}

fn plan_of(
    record: &Value,
    network: &Value,
    region: &Region,
    Windows { rx1_dr_offset, rx2_dr, rx2_hz }: Windows,
) -> Result<ChannelPlan, String> {
    let rx1_delay = number::<u8>(network, "rx1_delay")?.unwrap_or(1).max(1);
    let (mut enabled, mut extra_channels) = (String::new(), Vec::<u32>::new());
    if region.is_fixed_plan() {
        let has_adr = matches!(record["adr_mode"].as_u64(), Some(1 | 2));
        let wanted = channels(&record["adr_set"], "chans").filter(|_| has_adr);
        enabled = wanted.or_else(|| channels(network, "init_chans")).unwrap_or_default();
    } else {
        for channel in network["cflist"].as_array().into_iter().flatten() {
            extra_channels.extend(hertz(channel, "freq")?);
        }
    }
    // All tenants share the plans, so the name follows from the content, by FNV-1a.
    let content =
        format!("{enabled} {extra_channels:?} {rx1_delay} {rx1_dr_offset} {rx2_dr} {rx2_hz}");
    let step = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    let hash = content.bytes().fold(0x811c_9dc5, step);
    Ok(ChannelPlan {
        name: format!("lorawan_server_{}_{hash:08x}", region.name.to_lowercase()),
        region: region.name.into(),
        channels: enabled,
        extra_channels,
        rx1_delay,
        rx1_dr_offset,
        rx2_dr: Some(rx2_dr),
        rx2_frequency: Some(rx2_hz),
        ..ChannelPlan::default()
    })
}

/// Names the settings that have no counterpart here.
fn differences(record: &Value, network: &Value) -> Vec<&'static str> {
    let is_not = |field: &str, usual: u64| network[field].as_u64().is_some_and(|it| it != usual);
    let rx2_delay = network["rx1_delay"].as_u64().unwrap_or(1).saturating_add(1);
    let all = [
        (
            record["fcnt_check"] != 1,
            "counters have 32 bits here: a device with 16 needs a new session after frame 65535",
        ),
        (record["join"] == 2, "not carried over: joins with a DevNonce that was used before"),
        (record["adr_mode"] == 2, "not carried over: a fixed data rate and power; ADR is off"),
        (record["txwin"].as_u64() > Some(0), "not carried over: the choice of one receive window"),
        (
            is_not("join1_delay", 5) || is_not("join2_delay", 6),
            "not carried over: its join delays; join-accepts come after 5 or 6 seconds",
        ),
        (is_not("rx2_delay", rx2_delay), "not carried over: its RX2 delay; RX2 is 1 s after RX1"),
    ];
    all.into_iter().filter(|(applies, _)| *applies).map(|(_, why)| why).collect()
}
