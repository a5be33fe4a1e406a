//! Operations on channel plans. Everybody who is logged in can read them, because any profile and
//! any gateway can name one.

use std::collections::BTreeSet;

use clock::WallTime;
use lorawan::{MAX_EIRP_DBM, Region};
use mac::{ChannelPlan, DYNAMIC_CHANNELS_MAX, PlanName, RxWindows, TxParams};
use store::{Command, Put, Update};

use super::device_profiles::{check_extra_channels, parse_channels};
use crate::ApiError;
use crate::context::{RequestContext, check_plain_name, check_text, contains, missing, page};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::wrapped;
use crate::rx_windows;
use crate::wire::{self, Created, Empty, List, ListQuery};

/// No gateway hears more channels.
const FREQUENCIES_MAX: usize = 256;

/// Create a channel plan.
#[endpoint(Admin, Write, POST "/api/v1/channel-plans" {
    summary: "Make a channel plan.",
    body: wrapped::<wire::ChannelPlan>,
    example: r#"{"channelPlan": {"name": "harbour", "region": "EU868",
                    "extraChannels": [867100000, 867300000], "rx1Delay": 5, "rx2Dr": 3}}"#,
    parse: |params| Ok(Self(Box::new(params.needed("channelPlan")?))),
})]
async fn create_channel_plan(
    cx: RequestContext,
    plan: Box<wire::ChannelPlan>,
) -> ApiResult<Created> {
    if let Ok((other, _)) = cx.channel_plan(&plan.name) {
        return Err(ApiError::AlreadyExists(format!("there is a plan `{}` already", other.name)));
    }
    let value = plan_of_wire(*plan)?;
    let created = Created { id: value.name.clone() };
    let put = Put { must_exist: Some(false), value };
    cx.commit([Command::PutChannelPlan(Box::new(put))]).await?;
    Ok(created)
}

/// List channel plans: first those that users have made.
#[derive(Clone, Debug, Default)]
pub struct ListChannelPlans {
    /// Paging and search.
    pub query: ListQuery,
    /// Frequencies in hertz, separated by commas. Lists only the plans that have them all: first
    /// those of regions that profiles have, and among them the one with the fewest channels.
    pub frequencies: String,
}

#[endpoint(Authenticated, List, GET "/api/v1/channel-plans" {
    summary: "List channel plans.",
    query: &["limit", "offset", "search", "frequencies"],
    parse: |params| Ok(Self { query: params.list()?, frequencies: params.text("frequencies") }),
})]
async fn list_channel_plans(
    cx: RequestContext,
    call: ListChannelPlans,
) -> ApiResult<List<wire::ChannelPlan>> {
    let ListChannelPlans { query, frequencies } = call;
    let words = frequencies.split(',').map(str::trim).filter(|word| !word.is_empty());
    let heard: Option<Vec<u32>> = words.map(|word| word.parse().ok()).collect();
    let heard = heard.filter(|all| all.len() <= FREQUENCIES_MAX).ok_or_else(|| {
        ApiError::invalid(
            "frequencies",
            format!("up to {FREQUENCIES_MAX} numbers in hertz, separated by commas"),
        )
    })?;
    let mut all: Vec<_> = cx.channel_plans().collect();
    all.retain(|(one, _)| contains(&query.search, &[&one.name, &one.region]) && one.covers(&heard));
    if !heard.is_empty() {
        let used: BTreeSet<_> = cx.state.regions_in_use().collect();
        all.sort_by_cached_key(|(one, _)| {
            (!used.contains(one.region.as_str()), one.uplink_frequencies_hz().len())
        });
    }
    let (total_count, items) = page(query.limit, query.offset, all.into_iter());
    Ok(List { total_count, result: items.into_iter().map(plan_to_wire).collect() })
}

/// Show one channel plan, by name.
#[endpoint(Authenticated, Read, GET "/api/v1/channel-plans/{id}" {
    summary: "One channel plan.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_channel_plan(cx: RequestContext, name: String) -> ApiResult<wire::ChannelPlanDetails> {
    let found = cx.channel_plan(&name)?;
    let (updated_at, channel_plan) = (found.0.updated_at, plan_to_wire(found));
    Ok(wire::ChannelPlanDetails { channel_plan, updated_at })
}

/// Change a channel plan, and with it the profiles that follow it.
#[endpoint(Admin, Write, PUT "/api/v1/channel-plans/{id}" {
    summary: "Change a channel plan.",
    body: wrapped::<wire::ChannelPlan>,
    query: &["ifUpdatedAt"],
    parse: |params| {
        let set = |plan: &mut wire::ChannelPlan, name| plan.name = name;
        Ok(Self(Box::new(params.with_path("channelPlan", "id", set)?), params.if_updated_at()?))
    },
})]
async fn update_channel_plan(
    cx: RequestContext,
    mut plan: Box<wire::ChannelPlan>,
    version: Option<WallTime>,
) -> ApiResult<Empty> {
    let old = cx.plan_to_change(&plan.name)?;
    if Region::from_name(&plan.region).is_ok_and(|region| region.name != old.region) {
        return Err(ApiError::invalid("region", format!("this plan stays in {}", old.region)));
    }
    plan.name = old.name;
    if plan.region.is_empty() {
        plan.region = old.region;
    }
    let put = Put { must_exist: Some(true), value: plan_of_wire(*plan)? };
    cx.commit([cx.update_command(Update::ChannelPlan(Box::new(put)), version)?]).await
}

/// Delete a channel plan that no profile or gateway has.
#[endpoint(Admin, Write, DELETE "/api/v1/channel-plans/{id}" {
    summary: "Delete a channel plan.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn delete_channel_plan(cx: RequestContext, name: String) -> ApiResult<Empty> {
    cx.commit([Command::DeleteChannelPlan(cx.plan_to_change(&name)?.name)]).await
}

impl RequestContext {
    fn channel_plans(&self) -> impl Iterator<Item = (ChannelPlan, PlanName)> {
        let own = self.state.channel_plans().map(|one| (one.clone(), false));
        let all = own.chain(ChannelPlan::built_in().into_iter().map(|one| (one, true)));
        all.map(|(one, is_built_in)| {
            let name = PlanName { name: one.name.clone(), is_built_in };
            (one, name)
        })
    }

    /// Finds a plan by its name, ignoring case.
    pub(crate) fn channel_plan(&self, name: &str) -> ApiResult<(ChannelPlan, PlanName)> {
        let found =
            self.channel_plans().find(|(one, _)| one.name.eq_ignore_ascii_case(name.trim()));
        found.ok_or_else(|| missing("channel plan", name))
    }

    fn plan_to_change(&self, name: &str) -> ApiResult<ChannelPlan> {
        let (plan, PlanName { name, is_built_in }) = self.channel_plan(name)?;
        let why = format!("`{name}` is built in: make a plan of your own");
        if is_built_in { Err(ApiError::invalid("name", why)) } else { Ok(plan) }
    }
}

fn plan_of_wire(one: wire::ChannelPlan) -> ApiResult<ChannelPlan> {
    check_plain_name(&one.name)?;
    check_text(&one.description, &[])?;
    let region = Region::from_name(&one.region)
        .map_err(|error| ApiError::invalid("region", error.to_string()))?;
    let channels = match one.channels.trim() {
        "" => None,
        text if region.is_fixed_plan() => Some(parse_channels(text, region)?),
        _ => {
            let why = format!("{} has no sub-bands: use extraChannels", region.name);
            return Err(ApiError::invalid("channels", why));
        }
    };
    if channels.is_some_and(|set| set.iter().all(|channel| channel >= region.first_wide_channel)) {
        let why = format!("devices need a 125 kHz channel, 0 to {}", region.first_wide_channel - 1);
        return Err(ApiError::invalid("channels", why));
    }
    let room = DYNAMIC_CHANNELS_MAX.saturating_sub(region.uplink_channel_count());
    check_extra_channels(&one.extra_channels, region, room.into())?;
    let windows = RxWindows {
        rx1_delay_s: one.rx1_delay.max(1),
        rx1_dr_offset: one.rx1_dr_offset,
        rx2_dr: one.rx2_dr.unwrap_or(region.rx2_dr),
        rx2_frequency_hz: one.rx2_frequency.unwrap_or(region.rx2_frequency_hz),
    };
    rx_windows::check(windows, region, ["rx1Delay", "rx1DrOffset", "rx2Dr", "rx2Frequency"])?;
    check_frequencies(&one, region)?;
    Ok(ChannelPlan {
        tx_params: tx_params_of_wire(&one, region, windows.rx2_dr)?,
        name: one.name,
        description: one.description,
        region: region.name.to_owned(),
        channels,
        extra_channels_hz: one.extra_channels,
        rx1_frequencies_hz: one.rx1_channels.iter().map(|of| (of.channel, of.frequency)).collect(),
        rx1_delay_s: windows.rx1_delay_s,
        rx1_dr_offset: one.rx1_dr_offset,
        rx2_dr: one.rx2_dr,
        rx2_frequency_hz: one.rx2_frequency,
        updated_at: None,
    })
}

/// Refuses a channel that is there twice, and an RX1 or RX2 that no MAC command can ask for.
fn check_frequencies(one: &wire::ChannelPlan, region: &Region) -> ApiResult<()> {
    let mut all: Vec<u32> = region.uplink_channels().map(|channel| channel.frequency_hz).collect();
    for hz in &one.extra_channels {
        if all.iter().any(|other| lorawan::is_one_channel(*other, *hz)) {
            return Err(ApiError::invalid(
                "extraChannels",
                format!("{hz} Hz is a channel already"),
            ));
        }
        all.push(*hz);
    }
    if one.rx2_frequency.is_some_and(|hz| hz % 100 != 0) {
        return Err(ApiError::invalid("rx2Frequency", "a multiple of 100 Hz"));
    }
    for wire::Rx1Channel { channel, frequency } in &one.rx1_channels {
        let why = if region.is_fixed_plan() {
            format!("{} has fixed RX1 frequencies", region.name)
        } else if usize::from(*channel) >= all.len() {
            format!("this plan has the channels 0 to {}", all.len() - 1)
        } else if frequency % 100 != 0 || !region.allows_downlink(*frequency, region.adr_max_dr) {
            format!("no downlink at {frequency} Hz: {}", rx_windows::band(region))
        } else {
            continue;
        };
        return Err(ApiError::invalid("rx1Channels", why));
    }
    Ok(())
}

fn tx_params_of_wire(one: &wire::ChannelPlan, region: &Region, rx2_dr: u8) -> ApiResult<TxParams> {
    let wire::ChannelPlan { uplink_dwell_time, downlink_dwell_time, max_eirp, .. } = *one;
    for (field, is_set, is_known) in [
        ("uplinkDwellTime", uplink_dwell_time, region.tx_param_setup),
        ("downlinkDwellTime", downlink_dwell_time, region.rx1_dr_dwell.is_some()),
        ("maxEirp", max_eirp.is_some(), region.tx_param_setup),
    ] {
        if is_set && !is_known {
            return Err(ApiError::invalid(field, format!("{} has no such setting", region.name)));
        }
    }
    if max_eirp.is_some_and(|dbm| !MAX_EIRP_DBM.contains(&dbm)) {
        let allowed = MAX_EIRP_DBM.map(|dbm| dbm.to_string()).join(", ");
        return Err(ApiError::invalid("maxEirp", format!("one of {allowed} dBm")));
    }
    // A device starts with its dwell time unknown, and must hear RX2 then, too.
    if region.max_payload(rx2_dr, region.tx_param_setup).is_none() {
        let why =
            format!("DR{rx2_dr} is too slow for the dwell time: DR{} or more", region.min_dr(true));
        return Err(ApiError::invalid("rx2Dr", why));
    }
    Ok(TxParams { uplink_dwell_time, downlink_dwell_time, max_eirp_dbm: max_eirp })
}

fn plan_to_wire((one, name): (ChannelPlan, PlanName)) -> wire::ChannelPlan {
    let rx1_channel = |(&channel, &frequency)| wire::Rx1Channel { channel, frequency };
    wire::ChannelPlan {
        frequencies: one.uplink_frequencies_hz(),
        name: one.name,
        description: one.description,
        region: one.region,
        is_built_in: name.is_built_in,
        channels: one.channels.map_or_else(String::new, |set| set.to_string()),
        extra_channels: one.extra_channels_hz,
        rx1_channels: one.rx1_frequencies_hz.iter().map(rx1_channel).collect(),
        rx1_delay: one.rx1_delay_s,
        rx1_dr_offset: one.rx1_dr_offset,
        rx2_dr: one.rx2_dr,
        rx2_frequency: one.rx2_frequency_hz,
        uplink_dwell_time: one.tx_params.uplink_dwell_time,
        downlink_dwell_time: one.tx_params.downlink_dwell_time,
        max_eirp: one.tx_params.max_eirp_dbm,
    }
}
