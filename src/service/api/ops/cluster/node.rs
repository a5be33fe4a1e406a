//! Operations on the node that receives the call.

use std::collections::BTreeMap;

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, ResponseFormat, delete, get, metrics, post, schema};
use crate::wire::{self, Empty};

/// Check whether the node is ready. This health check is meant for load balancers.
#[derive(Clone, Debug)]
pub struct GetHealth;

impl Endpoint for GetHealth {
    type Response = wire::Health;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::Public;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            get("/health", "Whether the node is ready: 200 or 503.", |_| Ok(Self))
                .form(ResponseFormat::Health),
            get("/health/ready", "The same as /health.", |_| Ok(Self)).form(ResponseFormat::Health),
            // The status is always 200, because any response shows that the process is alive.
            get("/health/live", "Whether the process answers.", |_| Ok(Self)),
            get(
                "/api/v1/health",
                "The node's health, always with 200; `load` says how busy it is, in percent.",
                |_| Ok(Self),
            ),
        ]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        cx.backend.health().await
    }
}

/// Show the node's metrics.
#[derive(Clone, Debug)]
pub struct GetMetrics;

impl Endpoint for GetMetrics {
    type Response = Vec<wire::Metric>;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::Public;

    fn routes() -> Vec<Binding<Self>> {
        vec![metrics("/metrics", "The node's metrics, for Prometheus.", |_| Ok(Self))]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        cx.backend.metrics().await
    }
}

/// Show the OpenAPI description. The HTTP server responds without calling the node.
#[derive(Clone, Debug)]
pub struct GetOpenApi;

impl Endpoint for GetOpenApi {
    type Response = Empty;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::Public;

    fn routes() -> Vec<Binding<Self>> {
        vec![get("/openapi.json", "This description.", |_| Ok(Self)).form(ResponseFormat::OpenApi)]
    }

    async fn handle(_: RequestContext, _: Self) -> Handled<Self> {
        Err(ApiError::Unimplemented("only the HTTP server has this description".to_owned()))
    }
}

/// Show the identity and the state of the node.
#[derive(Clone, Debug)]
pub struct GetNode;

impl Endpoint for GetNode {
    type Response = wire::NodeInfo;
    const KIND: Kind = Kind::Local;
    const ACCESS: Access = Access::Authenticated;

    fn routes() -> Vec<Binding<Self>> {
        vec![get("/api/v1/node", "The state of the node.", |_| Ok(Self))]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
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
}

/// Stop serving gateways. The node stops acknowledging PULL_DATA packets, which makes the gateways
/// switch to another node. If this node is the Raft leader, it hands over leadership to another
/// node.
#[derive(Clone, Debug)]
pub struct Drain;

impl Endpoint for Drain {
    type Response = Empty;
    const KIND: Kind = Kind::Local;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![post(
            "/api/v1/node/drain",
            "Let gateways, devices and MQTT clients turn to other nodes, before a stop.",
            schema::<Empty>,
            |_| Ok(Self),
        )]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        cx.backend.with_node(node::Node::begin_drain).await?;
        Ok(Empty {})
    }
}

/// Put a drained node back into service.
#[derive(Clone, Debug)]
pub struct EndDrain;

impl Endpoint for EndDrain {
    type Response = Empty;
    const KIND: Kind = Kind::Local;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![delete(
            "/api/v1/node/drain",
            "Let a drained node serve again; 409 if its process is stopping.",
            |_| Ok(Self),
        )]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        let undone = cx.backend.with_node(node::Node::undo_drain).await?;
        undone.map_err(|stopping| ApiError::Conflict(stopping.to_string()))?;
        Ok(Empty {})
    }
}
