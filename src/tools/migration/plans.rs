//! Turns ChirpStack's region configurations into channel plans.

use std::collections::BTreeSet;

use api::{ops, wire};
use client::CliError;
use lorawan::Region;
use mac::{ChannelPlan, ChannelSet};
use serde_json::Value;

use super::{Migration, refusal, text};

const NAME_MAX: usize = 64;

/// Returns the built-in plan that a profile gets by the name of its region configuration.
fn built_in(region: &Region, config: &str) -> Option<ChannelPlan> {
    let name = if config.is_empty() { region.name } else { config };
    let fits = |plan: &ChannelPlan| plan.name.eq_ignore_ascii_case(name);
    ChannelPlan::built_in().into_iter().filter(|plan| plan.region == region.name).find(fits)
}

/// A channel with one data rate is FSK or 250 kHz, which no device gets in a dynamic region.
fn frequencies_of(configs: &[&Value], region: &Region) -> BTreeSet<u32> {
    let channels = configs.iter().filter_map(|one| one["uplinkChannels"].as_array()).flatten();
    let counts = |one: &&Value| {
        region.is_fixed_plan() || one["dataRates"].as_array().is_none_or(|all| all.len() != 1)
    };
    channels.filter(counts).filter_map(|one| one["frequency"].as_u64()?.try_into().ok()).collect()
}

/// Returns the plan that has these channels and windows, or `None` if `usual` has them.
fn plan_of(
    region: &Region,
    usual: Option<&ChannelPlan>,
    mut frequencies: BTreeSet<u32>,
    windows: &Value,
) -> Option<wire::ChannelPlan> {
    let usual_hz: BTreeSet<u32> = match usual {
        Some(plan) => plan.uplink_frequencies_hz().into_iter().collect(),
        None => region.uplink_channels().map(|one| one.frequency_hz).collect(),
    };
    if frequencies.is_empty() {
        frequencies.clone_from(&usual_hz);
    }
    let is =
        |name: &str, usual: u32| windows[name].as_u64().is_none_or(|it| it == u64::from(usual));
    let has_usual_windows = is("rx1DrOffset", 0)
        && is("rx2Dr", region.rx2_dr.into())
        && (is("rx2Frequency", region.rx2_frequency_hz) || windows["rx2Frequency"] == 0);
    if frequencies == usual_hz && has_usual_windows {
        return None;
    }
    let own = (0..).zip(region.uplink_channels());
    let enabled: ChannelSet =
        own.filter(|(_, one)| frequencies.remove(&one.frequency_hz)).map(|(at, _)| at).collect();
    let is_fixed = region.is_fixed_plan();
    // A number that is too large becomes one that the server refuses.
    let byte = |name: &str| Some(windows[name].as_u64()?.try_into().unwrap_or(u8::MAX));
    let rx2_hz = windows["rx2Frequency"].as_u64().filter(|hz| *hz > 0);
    Some(wire::ChannelPlan {
        region: region.name.into(),
        channels: if is_fixed { enabled.to_string() } else { String::new() },
        extra_channels: if is_fixed { Vec::new() } else { Vec::from_iter(frequencies) },
        rx1_dr_offset: byte("rx1DrOffset").unwrap_or(0),
        rx2_dr: byte("rx2Dr"),
        rx2_frequency: rx2_hz.map(|hz| hz.try_into().unwrap_or(u32::MAX)),
        ..wire::ChannelPlan::default()
    })
}

/// Compares what a migration sets.
fn is_same(old: &wire::ChannelPlan, new: &wire::ChannelPlan) -> bool {
    old.name == new.name
        && old.region == new.region
        && old.channels == new.channels
        && old.extra_channels == new.extra_channels
        && old.rx1_dr_offset == new.rx1_dr_offset
        && old.rx2_dr == new.rx2_dr
        && old.rx2_frequency == new.rx2_frequency
}

impl Migration<'_> {
    /// Gives a profile the channels and windows of the region configurations that it can be in.
    pub(super) fn choose_plan(
        &mut self,
        profile: &mut Value,
        windows: &Value,
    ) -> Result<(), CliError> {
        let Ok(region) = Region::from_name(text(&profile["region"])) else { return Ok(()) };
        let configs = self.source.regions_of(profile);
        let mut ids: Vec<_> = configs.iter().map(|one| text(&one["id"]).to_owned()).collect();
        if let [only] = &ids[..] {
            profile["regionConfigId"] = only.as_str().into();
        }
        let frequencies = frequencies_of(&configs, region);
        let [name, config] = ["name", "regionConfigId"].map(|it| text(&profile[it]).to_owned());
        let usual = built_in(region, &config);
        let has_own = ["channels", "channelPlan"].iter().any(|it| !text(&profile[it]).is_empty());
        if usual.is_none() {
            profile["regionConfigId"] = "".into();
            if frequencies.is_empty() && !has_own {
                let why = "its channels there are not known: give it a channel plan";
                self.report.remark("profile", &name, why);
            }
        }
        let usual = usual.or_else(|| built_in(region, ""));
        let Some(mut plan) = plan_of(region, usual.as_ref(), frequencies, windows) else {
            return Ok(());
        };
        if ids.is_empty() {
            ids.push(usual.map_or_else(|| region.name.to_lowercase(), |usual| usual.name));
        }
        let id = format!("chirpstack_{}", ids.join("_"));
        let id: String = id.chars().filter(char::is_ascii).take(NAME_MAX).collect();
        let id = id.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
        plan.name = id.trim_end_matches('_').into();
        if self.copy_plan(&plan)? {
            profile["channelPlan"] = plan.name.into();
            (profile["channels"], profile["extraChannels"]) = ("".into(), Value::Null);
            profile["regionConfigId"] = "".into();
        }
        Ok(())
    }

    /// Copies a plan once. Returns whether it is here now.
    fn copy_plan(&mut self, plan: &wire::ChannelPlan) -> Result<bool, CliError> {
        let name = &plan.name;
        let old = self.find_here(ops::GetChannelPlan(name.clone()))?;
        if !self.plans.insert(name.to_owned()) {
            return Ok(old.is_some());
        }
        let writes = !self.options.dry_run;
        let create = || self.here.call(ops::CreateChannelPlan(plan.clone().into())).map(drop);
        let update = || self.here.call(ops::UpdateChannelPlan(plan.clone().into(), None)).map(drop);
        let (action, written) = match &old {
            Some(old) if is_same(&old.channel_plan, plan) => ("unchanged", None),
            Some(_) if !self.options.overwrite => {
                self.report.keep("plan", name, "it differs here; --overwrite replaces it");
                return Ok(true);
            }
            Some(_) => ("changed", writes.then(update)),
            None => ("created", writes.then(create)),
        };
        if let Some(Err(why)) = written.map(refusal).transpose()? {
            self.report.refuse("plan", name, &why);
            return Ok(old.is_some());
        }
        self.report.count("plan", action);
        Ok(old.is_some() || writes)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn plan(region: &str, frequencies: impl Iterator<Item = u32>, windows: &Value) -> Value {
        let region = Region::from_name(region).unwrap();
        let usual = built_in(region, "");
        json!(plan_of(region, usual.as_ref(), frequencies.collect(), windows))
    }

    #[test]
    fn only_unusual_channels_and_windows_need_a_plan() {
        let eu868 = || (0..8).map(|at| 867_100_000 + at * 200_000);
        assert_eq!(plan("EU868", eu868(), &json!({"rx2Dr": 0})), Value::Null);
        assert_eq!(plan("EU868", eu868(), &json!({"rx2Dr": 3}))["rx2Dr"], 3);
        assert_eq!(
            plan("EU868", eu868().skip(4), &json!({}))["extraChannels"],
            json!([867_900_000])
        );
        let two_sub_bands = (0..16).map(|at| 902_300_000 + at * 200_000);
        assert_eq!(plan("US915", two_sub_bands, &json!({}))["channels"], "0-15");
    }
}
