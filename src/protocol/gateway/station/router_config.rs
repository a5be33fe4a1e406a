//! Makes the `router_config` of a channel plan.

use clock::WallTime;
use lorawan::{DataRate, EU868, Modulation};
use serde_json::{Value, json};

use crate::{BeaconPlan, RadioPlan};

/// Greatest distance of a channel from the centre of its radio: of 125 kHz, and of a wider one.
const REACH_HZ: u32 = 400_000;
const WIDE_REACH_HZ: u32 = 300_000;
const CHANNELS_PER_CHIP: usize = 8;
/// The channels of EU868 for DR6 and DR7 in Semtech's reference configuration.
const EU868_WIDE_HZ: u32 = 868_300_000;
const EU868_FSK_HZ: u32 = 868_800_000;
/// The names that a station knows. With any other, it drops every downlink.
const NAMES: [&str; 6] = ["EU863", "US902", "AU915", "AS923JP", "KR920", "IL915"];

/// Returns the station's name of the region. `AU915` stands in where it has none, because there it
/// enforces nothing.
pub(crate) fn region_name(plan: &RadioPlan) -> &str {
    plan.station_region.as_deref().unwrap_or(match plan.region.name {
        "EU868" => "EU863",
        "US915" => "US902",
        "KR920" => "KR920",
        _ => "AU915",
    })
}

/// Returns why a station cannot be given a plan.
pub fn check_plan(plan: &RadioPlan) -> Result<(), String> {
    encode(plan, None, WallTime::UNIX_EPOCH).map(drop)
}

pub(crate) fn encode(
    plan: &RadioPlan,
    beacons: Option<BeaconPlan>,
    now: WallTime,
) -> Result<String, String> {
    let (region, name) = (plan.region, region_name(plan));
    if !NAMES.contains(&name) {
        return Err(format!("the tag station_region must be one of {}", NAMES.join(", ")));
    } else if region.band_hz[0] > 1_000_000_000 {
        return Err(format!("Basics Station does not know {}", region.name));
    }
    let chips = chips(plan)?;
    let mut config = json!({
        "msgtype": "router_config",
        "region": name,
        "hwspec": format!("sx1301/{}", chips.len()),
        "freq_range": region.band_hz,
        "DRs": region.data_rates.map(|rate| rate.map_or([-1, 0, 0], data_rate)),
        "NetID": null,
        "JoinEui": null,
        "sx1301_conf": chips,
        "MuxTime": now.since(WallTime::UNIX_EPOCH).as_secs_f64(),
    });
    let is_substitute = name == "AU915" && region.name != name;
    let limits = is_substitute.then_some(region.downlink_eirp_dbm).into_iter();
    if let Some(limit) = limits.chain(plan.max_eirp_dbm).min() {
        config["max_eirp"] = limit.into();
    }
    if let Some(beacons) = beacons {
        config["bcning"] = beacons.bcning();
    }
    Ok(config.to_string())
}

fn data_rate(rate: DataRate) -> [i64; 3] {
    match rate.modulation {
        Modulation::Lora { spreading_factor: factor @ 7..=12, bandwidth_hz, .. } => {
            [factor.into(), (bandwidth_hz / 1_000).into(), (!rate.up).into()]
        }
        Modulation::Fsk { .. } => [0, 0, 0],
        Modulation::Lora { .. } | Modulation::LrFhss { .. } => [-1, 0, 0],
    }
}

/// Spreads the channels over one or two concentrators.
fn chips(plan: &RadioPlan) -> Result<Vec<Value>, String> {
    let region = plan.region;
    let wide_channels = region.uplink_channels().skip(region.first_wide_channel.into());
    let wide: Vec<_> = wide_channels
        .filter(|one| region.is_fixed_plan() && plan.uplink_hz.contains(&one.frequency_hz))
        .filter_map(|one| Some((one.frequency_hz, region.modulation(one.min_dr)?)))
        .collect();
    let mut narrow = plan.uplink_hz.clone();
    narrow.retain(|hz| wide.iter().all(|(other, _)| other != hz));
    narrow.sort_unstable();
    narrow.dedup();
    if narrow.is_empty() || narrow.len() > 2 * CHANNELS_PER_CHIP {
        return Err(format!("a station takes 1 to 16 channels, and its plan has {}", narrow.len()));
    }
    let of_eu868 = [(EU868_WIDE_HZ, 6), (EU868_FSK_HZ, 7)].into_iter().filter(|_| *region == EU868);
    let of_eu868 = of_eu868.filter_map(|(hz, dr)| Some((hz, region.modulation(dr)?)));
    let others: Vec<_> = wide.into_iter().chain(of_eu868).collect();
    narrow.chunks(CHANNELS_PER_CHIP).map(|narrow| chip(narrow, &others)).collect()
}

/// * `narrow`: up to eight channels, lowest first.
fn chip(narrow: &[u32], others: &[(u32, Modulation)]) -> Result<Value, String> {
    let first = narrow[0] + REACH_HZ;
    let second = narrow.iter().find(|hz| **hz > first + REACH_HZ).map_or(first, |hz| hz + REACH_HZ);
    let channel = |hz: u32, reach: u32| {
        let (radio, centre) = [first, second]
            .into_iter()
            .enumerate()
            .find(|(_, centre)| centre.abs_diff(hz) <= reach)?;
        Some(json!({"enable": true, "radio": radio, "if": i64::from(hz) - i64::from(centre)}))
    };
    let mut chip = json!({
        "radio_0": {"enable": true, "freq": first},
        "radio_1": {"enable": true, "freq": second},
    });
    for (number, hz) in narrow.iter().enumerate() {
        let beyond =
            || format!("two radios cannot reach {hz} Hz beside the other channels of the plan");
        chip[format!("chan_multiSF_{number}")] = channel(*hz, REACH_HZ).ok_or_else(beyond)?;
    }
    for (hz, modulation) in others {
        let Some(mut channel) = channel(*hz, WIDE_REACH_HZ) else { continue };
        match *modulation {
            Modulation::Lora { spreading_factor, bandwidth_hz, .. } => {
                (channel["bandwidth"], channel["spread_factor"]) =
                    (bandwidth_hz.into(), spreading_factor.into());
                chip["chan_Lora_std"] = channel;
            }
            Modulation::Fsk { bitrate_bps, .. } => {
                // The v2 reference design rejects a bandwidth here (`sx1301v2conf.c`).
                channel["datarate"] = bitrate_bps.into();
                chip["chan_FSK"] = channel;
            }
            Modulation::LrFhss { .. } => {}
        }
    }
    Ok(chip)
}
