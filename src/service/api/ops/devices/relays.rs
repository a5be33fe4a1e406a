//! Operations on relays and their end devices.

use mac::transition::is_trusted;
use store::Command;
use store::model::Device;

use crate::context::{RequestContext, page};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::wire::{self, Empty, List, ListQuery};

/// List the relays of an application, or all that the caller can see.
#[endpoint(PerObject, List, GET "/api/relays" {
    summary: "List the devices that are relays.",
    query: &["limit", "offset", "applicationId"],
    parse: |params| Ok(Self(params.list()?)),
})]
async fn list_relays(cx: RequestContext, query: ListQuery) -> ApiResult<List<wire::RelayListItem>> {
    let state = &cx.state;
    let of = match query.application_id.as_str() {
        "" => None,
        application => Some(cx.application(application)?.id),
    };
    let is_listed = |one: &&Device| {
        of.is_none_or(|of| of == one.application_id)
            && state.is_relay(one)
            && cx.rights_in(one.application_id).read
    };
    let mut all: Vec<_> = state.devices().filter(is_listed).collect();
    all.sort_by_key(|one| user_text::Natural(&one.name));
    let (total_count, shown) = page(query.limit, query.offset, all.into_iter());
    let item = |one: &Device| wire::RelayListItem {
        dev_eui: one.dev_eui.to_string(),
        name: one.name.clone(),
    };
    Ok(List { total_count, result: shown.into_iter().map(item).collect() })
}

/// Let a relay forward the frames of a device.
#[endpoint(PerObject, Write, POST "/api/relays/{devEui}/devices" {
    summary: "Let a relay forward the frames of a device of its application.",
    body: schema::<wire::RelayDeviceChoice>,
    example: r#"{"deviceDevEui": "70b3d57ed0001234"}"#,
    parse: |params| {
        let wire::RelayDeviceChoice { device_dev_eui } = params.whole()?;
        Ok(Self(params.path("devEui"), device_dev_eui))
    },
})]
async fn add_relay_device(cx: RequestContext, relay: String, device: String) -> ApiResult<Empty> {
    let (relay, device) = (cx.device_to_change(&relay)?, cx.device_to_change(&device)?);
    cx.commit([Command::AddRelayDevice(relay.dev_eui, device.dev_eui)]).await
}

/// Take a device from a relay.
#[endpoint(PerObject, Write, DELETE "/api/relays/{devEui}/devices/{deviceDevEui}" {
    summary: "Take a device from a relay.",
    parse: |params| Ok(Self(params.path("devEui"), params.path("deviceDevEui"))),
})]
async fn remove_relay_device(
    cx: RequestContext,
    relay: String,
    device: String,
) -> ApiResult<Empty> {
    let (relay, (device, _)) = (cx.device_to_change(&relay)?, cx.device(&device)?);
    cx.commit([Command::RemoveRelayDevice(relay.dev_eui, device.dev_eui)]).await
}

/// List the end devices of a relay.
#[endpoint(PerObject, List, GET "/api/relays/{devEui}/devices" {
    summary: "List the end devices of a relay.",
    query: &["limit", "offset"],
    parse: |params| Ok(Self(params.path("devEui"), params.list()?)),
})]
async fn list_relay_devices(
    cx: RequestContext,
    relay: String,
    query: ListQuery,
) -> ApiResult<List<wire::RelayDeviceListItem>> {
    let (state, (relay, _)) = (&cx.state, cx.device(&relay)?);
    // A relay that has joined anew has lost its lists.
    let session = relay.sessions.current().filter(|_| relay.sessions.unused().is_none());
    let item = |(index, added_at, one): (u8, _, &Device)| wire::RelayDeviceListItem {
        dev_eui: one.dev_eui.to_string(),
        created_at: Some(added_at),
        name: one.name.clone(),
        is_trusted: session.is_some_and(|it| is_trusted(it, index, &state.listed_device(one))),
    };
    let all: Vec<_> = state.devices_of_relay(relay).map(item).collect();
    let (total_count, result) = page(query.limit, query.offset, all.into_iter());
    Ok(List { total_count, result })
}

/// List the addresses that a relay hears and does not forward.
#[endpoint(PerObject, Read, GET "/api/v1/relays/{devEui}/unknown" {
    summary: "The last eight addresses that a relay has heard and does not forward.",
    parse: |params| Ok(Self(params.path("devEui"))),
})]
async fn list_relay_reports(
    cx: RequestContext,
    relay: String,
) -> ApiResult<List<wire::RelayReport>> {
    let reports =
        cx.state.unknown_to_relay(cx.device(&relay)?.0).map(|(report, device)| wire::RelayReport {
            dev_addr: report.dev_addr.to_string(),
            dev_eui: device.map(|one| one.dev_eui.to_string()).unwrap_or_default(),
            name: device.map(|one| one.name.clone()).unwrap_or_default(),
            rssi: report.rssi_dbm,
            snr: report.snr_db,
            reported_at: Some(report.at),
        });
    let result: Vec<_> = reports.collect();
    Ok(List { total_count: crate::context::counted(result.len()), result })
}
