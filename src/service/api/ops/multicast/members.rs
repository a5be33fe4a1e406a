//! Operations on the members and gateways of multicast groups, and on who reaches whom.

use lorawan::{DevEui, GatewayEui};
use store::multicast::{MulticastCommand, Unreached};

use super::groups::commit;
use crate::context::{RequestContext, counted};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::wire::{self, Empty};

/// Maximum number of uncovered members that a status names.
const UNCOVERED_MAX: usize = 100;

/// Add devices to a multicast group: all of them, or none.
#[derive(Clone, Debug)]
pub struct AddMulticastDevices {
    /// ID or name of the group.
    pub group: String,
    /// DevEUIs or names of the devices.
    pub devices: Vec<String>,
}

#[endpoint(PerObject, Write, POST "/api/multicast-groups/{id}/devices" {
    summary: "Add a member.",
    body: schema::<wire::DeviceRef>,
    example: r#"{"devEui": "70b3d57ed0001234"}"#,
    parse: |params| Ok(Self { group: params.path("id"), devices: vec![params.part("devEui")?] }),
}, POST "/api/v1/multicast-groups/{id}/devices" {
    summary: "Add many members.",
    body: schema::<wire::DeviceRefs>,
    example: r#"{"devEuis": ["70b3d57ed0001234"]}"#,
    parse: |params| Ok(Self { group: params.path("id"), devices: params.names("devEuis")? }),
})]
async fn add_multicast_devices(cx: RequestContext, call: AddMulticastDevices) -> ApiResult<Empty> {
    let AddMulticastDevices { group, devices } = call;
    let id = cx.group_to_change(&group)?.id;
    commit(&cx, MulticastCommand::AddDevices(id, cx.dev_euis(&devices)?)).await
}

/// Remove devices from a multicast group.
#[derive(Clone, Debug)]
pub struct RemoveMulticastDevices {
    /// ID or name of the group.
    pub group: String,
    /// DevEUIs or names of the devices.
    pub devices: Vec<String>,
}

#[endpoint(PerObject, Write, DELETE "/api/multicast-groups/{id}/devices/{devEui}" {
    summary: "Remove a member.",
    parse: |params| Ok(Self { group: params.path("id"), devices: vec![params.path("devEui")] }),
}, POST "/api/v1/multicast-groups/{id}/devices/remove" {
    summary: "Remove many members.",
    body: schema::<wire::DeviceRefs>,
    parse: |params| Ok(Self { group: params.path("id"), devices: params.names("devEuis")? }),
})]
async fn remove_multicast_devices(
    cx: RequestContext,
    call: RemoveMulticastDevices,
) -> ApiResult<Empty> {
    let RemoveMulticastDevices { group, devices } = call;
    let id = cx.group_to_change(&group)?.id;
    commit(&cx, MulticastCommand::RemoveDevices(id, cx.dev_euis(&devices)?)).await
}

/// Let a gateway send for a multicast group.
#[derive(Clone, Debug)]
pub struct AddMulticastGateway {
    /// ID or name of the group.
    pub group: String,
    /// EUI or name of the gateway.
    pub gateway: String,
}

#[endpoint(PerObject, Write, POST "/api/multicast-groups/{id}/gateways" {
    summary: "Add a gateway. Without any, the server chooses them.",
    body: schema::<wire::GatewayRef>,
    example: r#"{"gatewayId": "0016c001ff10a235"}"#,
    parse: |params| Ok(Self { group: params.path("id"), gateway: params.part("gatewayId")? }),
})]
async fn add_multicast_gateway(cx: RequestContext, call: AddMulticastGateway) -> ApiResult<Empty> {
    let AddMulticastGateway { group, gateway } = call;
    let id = cx.group_to_change(&group)?.id;
    commit(&cx, MulticastCommand::AddGateways(id, cx.gateway_ids(&[gateway])?)).await
}

/// Remove a gateway from a multicast group.
#[derive(Clone, Debug)]
pub struct RemoveMulticastGateway {
    /// ID or name of the group.
    pub group: String,
    /// EUI or name of the gateway.
    pub gateway: String,
}

#[endpoint(PerObject, Write, DELETE "/api/multicast-groups/{id}/gateways/{gatewayId}" {
    summary: "Remove a gateway.",
    parse: |params| Ok(Self { group: params.path("id"), gateway: params.path("gatewayId") }),
})]
async fn remove_multicast_gateway(
    cx: RequestContext,
    call: RemoveMulticastGateway,
) -> ApiResult<Empty> {
    let RemoveMulticastGateway { group, gateway } = call;
    let id = cx.group_to_change(&group)?.id;
    commit(&cx, MulticastCommand::RemoveGateways(id, cx.gateway_ids(&[gateway])?)).await
}

/// Show what a multicast group has sent, and whom it reaches.
#[endpoint(PerObject, List, GET "/api/v1/multicast-groups/{id}/status" {
    summary: "What the group has sent, its gateways, and the members that they do not reach.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_multicast_status(cx: RequestContext, id: String) -> ApiResult<wire::MulticastStatus> {
    let (state, group) = (&cx.state, cx.multicast_group(&id)?);
    let (coverage, queue) = (state.multicast_coverage(group), &group.queue);
    let gateway = |(id, device_count): (GatewayEui, u32)| {
        let visible = state.gateway(id).filter(|one| cx.rights(one.tenant_id).read);
        let name = visible.map(|one| one.name.clone()).unwrap_or_default();
        wire::MulticastGateway { gateway_id: id.to_string(), name, device_count }
    };
    let texts = |(dev_eui, why): &(DevEui, Unreached)| (dev_eui.to_string(), why.to_string());
    let (uncovered, uncovered_reasons) =
        coverage.unreached.iter().take(UNCOVERED_MAX).map(texts).unzip();
    let (last_error_at, last_error) = queue.last_error.clone().unzip();
    Ok(wire::MulticastStatus {
        device_count: counted(state.multicast_members(group.id).count()),
        queued: queue.len,
        sent: queue.sent + queue.partly_sent,
        partly_sent: queue.partly_sent,
        dropped: queue.dropped,
        last_sent_at: queue.last_sent_at,
        last_error: last_error.unwrap_or_default().to_string(),
        last_error_at,
        has_own_gateways: !group.gateways.is_empty(),
        gateways: coverage.cover().into_iter().map(gateway).collect(),
        uncovered_count: counted(coverage.unreached.len()),
        uncovered,
        uncovered_reasons,
        max_payload_size: state.multicast_payload_max(group).into(),
        fuota_deployment_id: group.deployment.map(|id| id.to_string()).unwrap_or_default(),
        can_change: group.deployment.is_none() && cx.rights_in(group.application_id).devices,
    })
}
