//! Operations for trying Tern without hardware: a simulated device, and the demo's controls.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::wire::{DemoOrder, DemoStatus, Empty, SimulatedDevice};

/// Show the simulated device of this node.
#[endpoint(AdminRead, Local, GET "/api/v1/simulated-device" {
    summary: "The simulated device of this node.",
})]
async fn get_simulated_device(cx: RequestContext) -> ApiResult<SimulatedDevice> {
    Ok(cx.process.as_ref().map(|process| process.simulation()).unwrap_or_default())
}

/// Start a simulated thermometer and its gateway, in a tenant and a region. Both may be empty.
#[endpoint(Admin, Write, POST "/api/v1/simulated-device" {
    summary: "Register a simulated thermometer and its gateway, and let them send to this node.",
    body: schema::<SimulationRequest>,
    example: r#"{"region": "EU868"}"#,
    parse: |params| {
        let SimulationRequest { tenant_id, region } = params.whole()?;
        Ok(Self(tenant_id, region))
    },
})]
async fn start_simulated_device(
    cx: RequestContext,
    tenant: String,
    region: String,
) -> ApiResult<SimulatedDevice> {
    let tenant = cx.tenant(&tenant)?.id.to_string();
    let region = cx.region_named(&region, "device")?.name.to_owned();
    cx.process()?.start_simulation(tenant, region).await
}

/// Stop the simulated device, and delete it and its gateway.
#[endpoint(Admin, Write, DELETE "/api/v1/simulated-device" {
    summary: "Stop and delete the simulated device and its gateway.",
})]
async fn stop_simulated_device(cx: RequestContext) -> ApiResult<Empty> {
    cx.process()?.stop_simulation().await.map(|()| Empty {})
}

/// Show what the demo has counted.
#[endpoint(ClusterRead, AlwaysLocal, GET "/api/v1/demo" {
    summary: "What `tern demo` has counted, if it has started this node.",
})]
async fn get_demo(cx: RequestContext) -> ApiResult<DemoStatus> {
    match &cx.process {
        Some(process) => process.demo(None).await,
        None => Ok(DemoStatus::default()),
    }
}

/// Let the demo kill a node, or cut it off.
#[endpoint(Admin, AlwaysLocal, POST "/api/v1/demo/faults" {
    summary: "Let `tern demo` kill a node or cut it off; 409 on a real server.",
    body: schema::<DemoOrder>,
    example: r#"{"fault": "kill", "node": "n2"}"#,
    parse: |params| Ok(Self(params.whole()?)),
})]
async fn cause_demo_fault(cx: RequestContext, order: DemoOrder) -> ApiResult<DemoStatus> {
    cx.process()?.demo(Some(order)).await
}

/// Where the simulated device is registered.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
struct SimulationRequest {
    /// The tenant, by id or name; not needed if there is only one.
    tenant_id: String,
    /// The region; empty for the default one.
    region: String,
}
