//! Operations that show what devices are doing: a list across applications, and the MAC state of
//! one device. Every reader of a tenant may call them, so they never touch a key.

use mac::{DeviceSession, MacProfile};
use reports::device_activity::{Activity, SILENT_DEFAULT_S, battery_of, silent_after_s, state_of};
use store::State;
use store::model::Device;

use super::class::{class_name, class_status, ping_slots, queue_status};
use super::link_state::{adr_decisions, adr_status, rejoin_status, tx_params};
use super::registration::status_to_wire;
use super::values::{position_of, values_to_wire};
use crate::ApiError;
use crate::context::{RequestContext, counted};
use crate::endpoint::{ApiResult, endpoint};
use crate::wire::{self, BatteryState, DeviceState, List, ListQuery};

const ORDERS: [&str; 5] = ["NAME", "DEV_EUI", "LAST_SEEN_AT", "DEVICE_PROFILE_NAME", "BATTERY"];

/// A device can have 10 kB of values.
const WITH_VALUES_MAX: u32 = 1_000;

/// List devices with their state, across all applications that the caller can see.
#[derive(Clone, Debug, Default)]
pub struct FindDevices {
    /// Paging, order, search, and the filters that all device lists have.
    pub query: ListQuery,
    /// Only devices in this state.
    pub state: Option<DeviceState>,
    /// Only devices with this battery state.
    pub battery: Option<BatteryState>,
    /// Only devices whose last frame is at least this many seconds old.
    pub silent_for_s: Option<u64>,
    /// Whether the devices come with their latest values.
    pub with_values: bool,
}

#[endpoint(PerObject, List, GET "/api/v1/devices" {
    summary: "List devices with their state.",
    query: &[
        "limit",
        "offset",
        "search",
        "state",
        "battery",
        "silentFor",
        "withValues",
        "applicationId",
        "deviceProfileId",
        "tenantId",
        "multicastGroupId",
        "orderBy",
        "orderByDesc",
        "tags[name]",
    ],
    parse: |params| {
        Ok(Self {
            query: params.list()?,
            state: params.choice("state")?,
            battery: params.choice("battery")?,
            silent_for_s: params.number("silentFor")?,
            with_values: params.flag("withValues")?,
        })
    },
})]
async fn find_devices(
    cx: RequestContext,
    find: FindDevices,
) -> ApiResult<List<wire::DeviceSummary>> {
    let FindDevices { query, state: wanted, battery, silent_for_s, with_values } = find;
    if with_values && query.limit > WITH_VALUES_MAX {
        return Err(ApiError::invalid("limit", format!("at most {WITH_VALUES_MAX} with values")));
    }
    let order = query.order_by.as_str();
    if !order.is_empty() && !ORDERS.contains(&order) {
        return Err(ApiError::invalid("orderBy", format!("one of {}", ORDERS.join(", "))));
    }
    let state = &cx.state;
    let activity = Activity::new(state, cx.now.wall);
    let fits = |one: &Device| {
        let is_as_old = |seconds| activity.silence(one).is_some_and(|s| s.as_secs() >= seconds);
        wanted.is_none_or(|wanted| wanted == activity.state(one))
            && battery.is_none_or(|battery| battery == battery_of(one))
            && silent_for_s.is_none_or(is_as_old)
    };
    let mut filter = cx.wanted_devices(&query)?;
    filter.find_dev_addr(state, &query.search);
    if wanted.is_some() || battery.is_some() || silent_for_s.is_some() {
        filter.condition = Some(&fits);
    }
    let (total_count, found) = match order {
        "BATTERY" => filter.ranked(state, &query, battery_rank),
        _ => filter.sorted(state, &query),
    };
    let found = found.into_iter().filter_map(|dev_eui| state.device(dev_eui));
    let result = found.map(|one| summary_of(state, one, activity.state(one), with_values));
    let result = result.collect();
    Ok(List { total_count, result })
}

/// Show the state of one device, with its MAC state and counters.
#[endpoint(PerObject, Read, GET "/api/v1/devices/{devEui}/state" {
    summary: "State, MAC state and counters of a device, without keys.",
    parse: |params| Ok(Self(params.path("devEui"))),
})]
async fn get_device_state(cx: RequestContext, id: String) -> ApiResult<wire::DeviceStateDetails> {
    let (one, rights) = cx.device(&id)?;
    let state = &cx.state;
    let profile = state.device_profile(one.device_profile_id);
    let silent_after = profile.map_or(SILENT_DEFAULT_S, silent_after_s);
    let mac = profile.map(|profile| &profile.mac);
    let nonces = one.keys.iter().flat_map(|keys| &keys.dev_nonces);
    Ok(wire::DeviceStateDetails {
        device: summary_of(state, one, state_of(state, one, cx.now.wall, silent_after), true),
        region: profile.map_or_else(String::new, |profile| profile.mac.region.clone()),
        supports_otaa: profile.is_some_and(|profile| profile.mac.supports_otaa),
        silent_after,
        status_at: one.status.map(|status| status.at),
        has_root_keys: one.keys.is_some(),
        has_join_server: state.may_join_outside(one),
        is_relay: state.is_relay(one),
        dev_nonces: counted(nonces.map(|used| used.nonces.len()).sum()),
        session: one.sessions.current().map(|session| mac_state(state, session, mac)),
        pending_session: one.sessions.unused().map(|session| mac_state(state, session, mac)),
        queue_status: mac.map(|profile| queue_status(one, profile)).unwrap_or_default(),
        can_change: rights.devices,
    })
}

/// Sorts the emptiest battery first, then external power, then the unknown.
fn battery_rank(device: &Device) -> u16 {
    match device.status.map(|status| status.battery) {
        None | Some(255) => 256,
        Some(0) => 255,
        Some(level) => level.into(),
    }
}

fn summary_of(
    state: &State,
    one: &Device,
    device_state: DeviceState,
    with_values: bool,
) -> wire::DeviceSummary {
    let application = state.application(one.application_id);
    let profile = state.device_profile(one.device_profile_id);
    let session = one.sessions.current().or(one.sessions.unused());
    wire::DeviceSummary {
        dev_eui: one.dev_eui.to_string(),
        name: one.name.clone(),
        tenant_id: application.map_or_else(String::new, |of| of.tenant_id.to_string()),
        application_id: one.application_id.to_string(),
        application_name: application.map_or_else(String::new, |of| of.name.clone()),
        device_profile_id: one.device_profile_id.to_string(),
        device_profile_name: profile.map_or_else(String::new, |of| of.name.clone()),
        state: device_state,
        battery: battery_of(one),
        device_status: one.status.map(status_to_wire),
        last_seen_at: state.last_seen_at(one),
        dev_addr: session.map_or_else(String::new, |session| session.dev_addr.to_string()),
        queued: counted(one.queue.len()),
        tags: one.tags.clone(),
        position: position_of(one),
        values: if with_values { values_to_wire(state, one) } else { Vec::new() },
        values_omitted: one.values.as_ref().map_or(0, |values| values.omitted()),
    }
}

fn mac_state(
    state: &State,
    session: &DeviceSession,
    profile: Option<&MacProfile>,
) -> wire::MacState {
    let owner = session.n_f_cnt_down.range.map(|range| state.member_name(range.owner));
    wire::MacState {
        adr_status: profile.map(|one| adr_status(session, one)).unwrap_or_default(),
        adr_decisions: adr_decisions(session),
        class_status: profile.map(|one| class_status(session, one)).unwrap_or_default(),
        class_enabled: profile.map(|one| class_name(Some(session), one)).unwrap_or_default(),
        ping_slots: profile.and_then(|one| ping_slots(session, one)),
        rejoin_status: rejoin_status(session),
        tx_params: profile.map(|one| tx_params(session, one)).unwrap_or_default(),
        dev_addr: session.dev_addr.to_string(),
        mac_version: session.mac_version.api_name().to_owned(),
        is_abp: session.abp,
        f_cnt_up: session.uplink.last.map_or(0, |last| last.saturating_add(1)),
        n_f_cnt_down: session.n_f_cnt_down.reported,
        a_f_cnt_down: session.a_f_cnt_down.reported,
        f_cnt_down_reserved: session.n_f_cnt_down.next,
        owner: owner.unwrap_or_default(),
        last_uplink_at: session.uplink.at,
        dr: session.dr,
        tx_power_index: session.tx_power,
        nb_trans: session.nb_trans,
        adr: session.adr,
        rx1_delay: session.rx1_delay_s,
        rx1_dr_offset: session.rx1_dr_offset,
        rx2_dr: session.rx2_dr,
        rx2_frequency: session.rx2_frequency_hz,
        enabled_channels: session.channels.iter().collect(),
        extra_frequencies: session.extra_channels.values().map(|one| one.frequency_hz).collect(),
        pending_requests: session.pending.iter().map(|one| request(one.cid, one.tries)).collect(),
        rejected_requests: session.rejected.iter().map(|(cid, n)| request(*cid, *n)).collect(),
    }
}

fn request(cid: u8, count: u8) -> wire::MacRequestCount {
    let name = mac::transition::request_name(cid);
    let name = name.map_or_else(|| format!("CID 0x{cid:02X}"), str::to_owned);
    wire::MacRequestCount { name, count }
}
