//! Operations on the node that receives the call.

use std::collections::BTreeMap;

use reports::alert_text::kind_name;

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{ResponseFormat, schema};
use crate::wire::{self, Empty};

/// Check whether the node is ready. This health check is meant for load balancers.
#[endpoint(Public, AlwaysLocal, GET "/health" {
    summary: "Whether the node is ready: 200 or 503.",
    form: ResponseFormat::Health,
}, GET "/health/ready" {
    summary: "The same as /health.",
    form: ResponseFormat::Health,
}, GET "/health/live" {
    // The status is always 200, because any response shows that the process is alive.
    summary: "Whether the process answers.",
}, GET "/api/v1/health" {
    summary: "The node's health, always with 200; `load` says how busy it is, in percent.",
})]
async fn get_health(cx: RequestContext) -> ApiResult<wire::Health> {
    let mut health = cx.backend.health().await?;
    for alert in cx.state.alerts().open() {
        *health.alerts.entry(kind_name(alert.key.kind).to_owned()).or_default() += 1;
    }
    Ok(health)
}

/// Show the node's metrics.
#[endpoint(Public, AlwaysLocal, GET "/metrics" {
    summary: "The node's metrics, for Prometheus.",
    response: schema::<String>,
    form: ResponseFormat::Metrics,
})]
async fn get_metrics(cx: RequestContext) -> ApiResult<Vec<wire::Metric>> {
    cx.backend.metrics().await
}

/// Show the OpenAPI description. The HTTP server responds without calling the node.
#[endpoint(Public, AlwaysLocal, GET "/openapi.json" {
    summary: "This description.",
    form: ResponseFormat::OpenApi,
})]
async fn get_open_api(_: RequestContext) -> ApiResult<Empty> {
    Err(ApiError::Unimplemented("only the HTTP server has this description".to_owned()))
}

/// Show the identity and the state of the node.
#[endpoint(Authenticated, Local, GET "/api/v1/node" {
    summary: "The state of the node.",
})]
async fn get_node(cx: RequestContext) -> ApiResult<wire::NodeInfo> {
    let state = &cx.state;
    let mut info = cx.backend.with_node(|node, now| node.info(now)).await?;
    let health = cx.backend.health().await?;
    info.state = health.state;
    info.reason = health.reason;
    info.counts = BTreeMap::new();
    for (kind, count) in [
        ("tenants", state.tenants().count()),
        ("users", state.users().count()),
        ("applications", state.applications().count()),
        ("gateways", state.gateways().count()),
        ("devices", state.device_count()),
    ] {
        info.counts.insert(kind.to_owned(), u64::try_from(count).unwrap_or(u64::MAX));
    }
    if !cx.caller.is_admin {
        info.data = String::new();
        info.counts.clear();
    }
    Ok(info)
}

/// Stop serving gateways. The node stops acknowledging PULL_DATA packets, which makes the gateways
/// switch to another node. If this node is the Raft leader, it hands over leadership to another
/// node.
#[endpoint(Admin, Local, POST "/api/v1/node/drain" {
    summary: "Let gateways, devices and MQTT clients turn to other nodes, before a stop.",
    body: schema::<Empty>,
})]
async fn drain(cx: RequestContext) -> ApiResult<Empty> {
    cx.backend.with_node(node::Node::begin_drain).await?;
    Ok(Empty {})
}

/// Put a drained node back into service.
#[endpoint(Admin, Local, DELETE "/api/v1/node/drain" {
    summary: "Let a drained node serve again; 409 if its process is stopping.",
})]
async fn end_drain(cx: RequestContext) -> ApiResult<Empty> {
    let undone = cx.backend.with_node(node::Node::undo_drain).await?;
    undone.map_err(|stopping| ApiError::Conflict(stopping.to_string()))?;
    Ok(Empty {})
}

/// Run the checks of `tern doctor` on this node's machine.
#[endpoint(Admin, AlwaysLocal, POST "/api/v1/node/doctor" {
    summary: "Run the checks of `tern doctor` on this node; 200 also if some fail.",
    body: schema::<Empty>,
})]
async fn run_doctor(cx: RequestContext) -> ApiResult<wire::DoctorReport> {
    cx.process()?.examine().await
}
