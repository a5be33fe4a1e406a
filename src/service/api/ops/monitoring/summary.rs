//! Counts the devices and gateways of a network by their state. It visits every device, so it runs
//! outside the node's main loop.

use std::collections::BTreeSet;

use store::Id;
use store::model::Device;

use crate::context::{RequestContext, counted};
use crate::endpoint::{ApiResult, endpoint};
use crate::wire::{BatteryState, DeviceState, GatewayState, Summary};
use reports::device_activity::{Activity, battery_of};

const HOUR_S: u64 = 3_600;
const DAY_S: u64 = 24 * HOUR_S;
const WEEK_S: u64 = 7 * DAY_S;

/// Count the objects of one tenant, by id or name. If the text is empty, count those of all tenants
/// that the caller can see.
#[endpoint(PerObject, ListWithPaths, GET "/api/v1/summary" {
    summary: "Count devices and gateways by their state.",
    query: &["tenantId"],
    parse: |params| Ok(Self(params.text("tenantId"))),
})]
async fn get_summary(cx: RequestContext, tenant: String) -> ApiResult<Summary> {
    let (state, now) = (&cx.state, cx.now.wall);
    let tenants: Vec<Id> = match tenant.as_str() {
        "" => state.tenants().map(|one| one.id).filter(|id| cx.rights(*id).read).collect(),
        text => vec![cx.tenant(text)?.id],
    };
    let applications: BTreeSet<Id> =
        tenants.iter().flat_map(|id| cx.applications_of(*id)).map(|one| one.id).collect();
    let profiles = tenants.iter().flat_map(|id| state.profiles_of(*id));
    let mut summary = Summary {
        time: Some(now),
        tenants: counted(tenants.len()),
        applications: counted(applications.len()),
        device_profiles: counted(profiles.chain(state.global_profiles()).count()),
        ..Summary::default()
    };
    let activity = Activity::new(state, now);
    for device in state.devices().filter(|one| applications.contains(&one.application_id)) {
        count_device(&mut summary, &activity, device);
    }
    let gateways = &mut summary.gateways;
    for gateway in tenants.iter().flat_map(|id| state.gateways_of(*id)) {
        gateways.total += 1;
        match cx.connectivity_of(gateway).1 {
            GatewayState::Online => gateways.online += 1,
            GatewayState::Offline => gateways.offline += 1,
            GatewayState::NeverSeen => gateways.never_seen += 1,
        }
    }
    Ok(summary)
}

fn count_device(summary: &mut Summary, activity: &Activity<'_>, device: &Device) {
    let Summary { devices, battery, silence, .. } = summary;
    devices.total += 1;
    match activity.state(device) {
        DeviceState::Active => devices.active += 1,
        DeviceState::Joining => devices.joining += 1,
        DeviceState::Silent => devices.silent += 1,
        DeviceState::NeverSeen => devices.never_seen += 1,
        DeviceState::NoKeys => devices.no_keys += 1,
        DeviceState::Disabled => devices.disabled += 1,
    }
    match battery_of(device) {
        BatteryState::Ok => battery.ok += 1,
        BatteryState::Low => battery.low += 1,
        BatteryState::External => battery.external += 1,
        BatteryState::Unknown => battery.unknown += 1,
    }
    match activity.silence(device).map(|age| age.as_secs()) {
        None => silence.never += 1,
        Some(0..HOUR_S) => silence.under_hour += 1,
        Some(HOUR_S..DAY_S) => silence.under_day += 1,
        Some(DAY_S..WEEK_S) => silence.under_week += 1,
        Some(_) => silence.longer += 1,
    }
}
