//! Operations on the devices and gateways of firmware deployments.

use store::fuota::FuotaCommand;

use super::deployments::commit;
use super::progress::device_to_wire;
use crate::context::{RequestContext, page};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::wire::{self, Empty, List, ListQuery};

/// Add devices before the start of a deployment: all of them, or none.
#[derive(Clone, Debug)]
pub struct AddFuotaDevices {
    /// ID or name of the deployment.
    pub deployment: String,
    /// EUIs or names of the devices.
    pub devices: Vec<String>,
}

#[endpoint(PerObject, Write, POST "/api/fuota-deployments/{id}/devices" {
    summary: "Add devices before the start.",
    body: schema::<wire::DeviceRefs>,
    example: r#"{"devEuis": ["70b3d57ed0001234"]}"#,
    parse: |params| Ok(Self { deployment: params.path("id"), devices: params.names("devEuis")? }),
})]
async fn add_fuota_devices(cx: RequestContext, call: AddFuotaDevices) -> ApiResult<Empty> {
    let AddFuotaDevices { deployment, devices } = call;
    let id = cx.deployment_to_change(&deployment)?.id;
    commit(&cx, FuotaCommand::AddDevices { id, dev_euis: cx.dev_euis(&devices)? }).await
}

/// Remove devices before the start of a deployment: all of them, or none.
#[derive(Clone, Debug)]
pub struct RemoveFuotaDevices {
    /// ID or name of the deployment.
    pub deployment: String,
    /// EUIs or names of the devices.
    pub devices: Vec<String>,
}

#[endpoint(PerObject, Write, POST "/api/fuota-deployments/{id}/devices/remove" {
    summary: "Remove devices before the start.",
    body: schema::<wire::DeviceRefs>,
    parse: |params| Ok(Self { deployment: params.path("id"), devices: params.names("devEuis")? }),
})]
async fn remove_fuota_devices(cx: RequestContext, call: RemoveFuotaDevices) -> ApiResult<Empty> {
    let RemoveFuotaDevices { deployment, devices } = call;
    let id = cx.deployment_to_change(&deployment)?.id;
    commit(&cx, FuotaCommand::RemoveDevices { id, dev_euis: cx.dev_euis(&devices)? }).await
}

/// List the devices of a deployment, with their progress.
#[endpoint(PerObject, List, GET "/api/fuota-deployments/{id}/devices" {
    summary: "The devices, with their progress.",
    query: &["limit", "offset"],
    parse: |params| Ok(Self(params.path("id"), params.list()?)),
})]
async fn list_fuota_devices(
    cx: RequestContext,
    id: String,
    query: ListQuery,
) -> ApiResult<List<wire::FuotaDevice>> {
    let (state, one) = (&cx.state, cx.deployment(&id)?);
    let (total_count, items) = page(query.limit, query.offset, state.fuota_devices(one.id));
    let result = items.into_iter().map(|device| device_to_wire(state, one, device)).collect();
    Ok(List { total_count, result })
}

/// Add gateways before the start of a deployment: all of them, or none.
#[derive(Clone, Debug)]
pub struct AddFuotaGateways {
    /// ID or name of the deployment.
    pub deployment: String,
    /// EUIs or names of the gateways.
    pub gateways: Vec<String>,
}

#[endpoint(PerObject, Write, POST "/api/fuota-deployments/{id}/gateways" {
    summary: "Add gateways before the start. Without any, the server chooses them.",
    body: schema::<wire::GatewayRefs>,
    example: r#"{"gatewayIds": ["0016c001ff10a235"]}"#,
    parse: |params| {
        Ok(Self { deployment: params.path("id"), gateways: params.names("gatewayIds")? })
    },
})]
async fn add_fuota_gateways(cx: RequestContext, call: AddFuotaGateways) -> ApiResult<Empty> {
    let AddFuotaGateways { deployment, gateways } = call;
    let id = cx.deployment_to_change(&deployment)?.id;
    commit(&cx, FuotaCommand::AddGateways { id, gateway_ids: cx.gateway_ids(&gateways)? }).await
}

/// Remove gateways before the start of a deployment: all of them, or none.
#[derive(Clone, Debug)]
pub struct RemoveFuotaGateways {
    /// ID or name of the deployment.
    pub deployment: String,
    /// EUIs or names of the gateways.
    pub gateways: Vec<String>,
}

#[endpoint(PerObject, Write, POST "/api/fuota-deployments/{id}/gateways/remove" {
    summary: "Remove gateways before the start.",
    body: schema::<wire::GatewayRefs>,
    parse: |params| {
        Ok(Self { deployment: params.path("id"), gateways: params.names("gatewayIds")? })
    },
})]
async fn remove_fuota_gateways(cx: RequestContext, call: RemoveFuotaGateways) -> ApiResult<Empty> {
    let RemoveFuotaGateways { deployment, gateways } = call;
    let id = cx.deployment_to_change(&deployment)?.id;
    commit(&cx, FuotaCommand::RemoveGateways { id, gateway_ids: cx.gateway_ids(&gateways)? }).await
}

/// List the gateways that were added to a deployment.
#[endpoint(PerObject, List, GET "/api/fuota-deployments/{id}/gateways" {
    summary: "The gateways that were added.",
    query: &["limit", "offset"],
    parse: |params| Ok(Self(params.path("id"), params.list()?)),
})]
async fn list_fuota_gateways(
    cx: RequestContext,
    id: String,
    query: ListQuery,
) -> ApiResult<List<wire::FuotaGateway>> {
    let one = cx.deployment(&id)?;
    let all = one.gateways.iter().map(|(gateway, added_at)| wire::FuotaGateway {
        fuota_deployment_id: one.id.to_string(),
        gateway_id: gateway.to_string(),
        created_at: Some(*added_at),
    });
    let (total_count, result) = page(query.limit, query.offset, all);
    Ok(List { total_count, result })
}
