//! Operations that read the history: graphs, and frames of the past. They pass no read barrier, so
//! they work on either side of a split.

use clock::WallTime;
use history::Owner;

use super::frames::{filter, one_of};
use crate::ApiError;
use crate::call::FrameFilter;
use crate::context::{RequestContext, missing};
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::history_queries::graph::{GraphQuery, TimeRange};
use crate::http::{Binding, Params, ResponseFormat, get};
use crate::wire;

const GRAPH_QUERY: &[&str] = &["start", "end", "last", "resolution"];
const TRAFFIC_QUERY: &[&str] = &["tenantId", "start", "end", "last", "resolution"];
const FRAME_QUERY: &[&str] = &[
    "cursor",
    "limit",
    "start",
    "end",
    "last",
    "devEui",
    "gatewayId",
    "tenantId",
    "applicationId",
    "devAddr",
    "kind",
    "outcome",
    "problems",
];
const AS_CSV: &str = "The same as a CSV file, one period a line.";

/// Fetch the graph of a tenant's traffic. Without a tenant, a global administrator gets that of
/// the whole network, and others get that of their only tenant.
#[derive(Clone, Debug)]
pub struct GetTrafficGraph(pub String, pub GraphQuery);

impl Endpoint for GetTrafficGraph {
    type Response = wire::Graph;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        let parse = |p: &Params| Ok(Self(p.text("tenantId"), graph_query(p)?));
        let summary = "The graph of a tenant's frames; for global administrators without \
                       `tenantId`, of all frames.";
        vec![
            get("/api/v1/history/traffic", summary, parse).query(TRAFFIC_QUERY),
            get("/api/v1/history/traffic/csv", AS_CSV, parse)
                .query(TRAFFIC_QUERY)
                .form(ResponseFormat::GraphCsv),
        ]
    }

    async fn handle(cx: RequestContext, Self(tenant, query): Self) -> Handled<Self> {
        let owner = match tenant.is_empty() && cx.caller.is_admin {
            true => Owner::Network,
            false => Owner::Tenant(cx.tenant(&tenant)?.id.0),
        };
        cx.graph(owner, query).await
    }
}

/// Fetch the graph of a device, by its DevEUI or name.
#[derive(Clone, Debug)]
pub struct GetDeviceGraph(pub String, pub GraphQuery);

impl Endpoint for GetDeviceGraph {
    type Response = wire::Graph;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        let parse = |p: &Params| Ok(Self(p.path("devEui"), graph_query(p)?));
        let summary = "The graph of a device: frames, loss, signal, data rate, battery, errors.";
        vec![
            get("/api/v1/history/devices/{devEui}", summary, parse).query(GRAPH_QUERY),
            get("/api/v1/history/devices/{devEui}/csv", AS_CSV, parse)
                .query(GRAPH_QUERY)
                .form(ResponseFormat::GraphCsv),
        ]
    }

    async fn handle(cx: RequestContext, Self(device, query): Self) -> Handled<Self> {
        let owner = cx.device_owner(cx.device(&device)?.0)?;
        cx.graph(owner, query).await
    }
}

/// Fetch the graph of a gateway, by its EUI or name.
#[derive(Clone, Debug)]
pub struct GetGatewayGraph(pub String, pub GraphQuery);

impl Endpoint for GetGatewayGraph {
    type Response = wire::Graph;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        let parse = |p: &Params| Ok(Self(p.path("gatewayId"), graph_query(p)?));
        let summary = "The graph of a gateway: frames received and sent, air time, round trip.";
        vec![
            get("/api/v1/history/gateways/{gatewayId}", summary, parse).query(GRAPH_QUERY),
            get("/api/v1/history/gateways/{gatewayId}/csv", AS_CSV, parse)
                .query(GRAPH_QUERY)
                .form(ResponseFormat::GraphCsv),
        ]
    }

    async fn handle(cx: RequestContext, Self(gateway, query): Self) -> Handled<Self> {
        let owner = cx.gateway_owner(cx.gateway(&gateway)?)?;
        cx.graph(owner, query).await
    }
}

/// Fetch the graph of a member, by its name, with or without `@host`, or by its raft id. An empty
/// name means this node.
#[derive(Clone, Debug)]
pub struct GetNodeGraph(pub String, pub GraphQuery);

impl Endpoint for GetNodeGraph {
    type Response = wire::Graph;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::ClusterRead;

    fn routes() -> Vec<Binding<Self>> {
        let parse = |p: &Params| Ok(Self(p.path("member"), graph_query(p)?));
        let summary = "The graph of a node: load, memory, disk, requests.";
        vec![
            get("/api/v1/history/nodes/{member}", summary, parse).query(GRAPH_QUERY),
            get("/api/v1/history/nodes/{member}/csv", AS_CSV, parse)
                .query(GRAPH_QUERY)
                .form(ResponseFormat::GraphCsv),
        ]
    }

    async fn handle(cx: RequestContext, Self(member, query): Self) -> Handled<Self> {
        let id = if member.is_empty() {
            cx.backend.with_node(|node, now| node.info(now).node_id).await?
        } else {
            raft_id(&cx, &member)?
        };
        let owner = Owner::node(&cx.state.member_name(store::NodeId(id)));
        cx.graph(owner, query).await
    }
}

/// Finds a member. One that has left is found only by its raft id.
fn raft_id(cx: &RequestContext, text: &str) -> Result<u64, ApiError> {
    let state = &cx.state;
    if let Some((id, _)) = state.members().find(|(id, _)| text.parse() == Ok(id.0)) {
        return Ok(id.0);
    }
    let is_called = |name: &str| name == text || name.split('@').next() == Some(text);
    let mut named = state.live_members().filter(|(_, one)| is_called(&one.identity.name));
    match (named.next(), named.next()) {
        (Some((id, _)), None) => Ok(id.0),
        (None, _) => Err(missing("member", text)),
        (Some(_), Some(_)) => {
            let why = "several members have this name: give it with its @host, or the raft id";
            Err(ApiError::invalid("member", why))
        }
    }
}

/// Fetch one page of frames of the past.
#[derive(Clone, Debug, Default)]
pub struct ListPastFrames(pub FrameFilter, pub TimeRange);

impl Endpoint for ListPastFrames {
    type Response = wire::PastFrames;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        let parse = |p: &Params| Ok(Self(filter(p)?, time_range(p)?));
        let summary = "Frames of the past, newest first: 100, or `limit` up to 1,000. With \
                       `cursor` the older ones.";
        vec![
            get("/api/v1/history/frames", summary, parse).query(FRAME_QUERY),
            get("/api/v1/history/frames/csv", "All of them, or `limit`, as a CSV file.", parse)
                .query(FRAME_QUERY)
                .form(ResponseFormat::FramesCsv),
        ]
    }

    async fn handle(cx: RequestContext, Self(filter, range): Self) -> Handled<Self> {
        cx.past_frames(&filter, range).await
    }
}

fn graph_query(params: &Params) -> Result<GraphQuery, ApiError> {
    let resolution = one_of(params, "resolution", "`minute`, `hour`, `day` or `month`")?;
    Ok(GraphQuery { range: time_range(params)?, resolution })
}

pub(super) fn time_range(params: &Params) -> Result<TimeRange, ApiError> {
    let given = |name: &str| Some(params.text(name)).filter(|text| !text.is_empty());
    let time = |name: &str| {
        let why = "a time like 2026-11-20T12:00:00Z is needed; write a + as %2B";
        let time = given(name).map(|text| text.parse::<WallTime>()).transpose();
        time.map_err(|_| ApiError::invalid(name, why))
    };
    let last = given("last").map(|text| user_text::duration(&text)).transpose();
    let last =
        last.map_err(|_| ApiError::invalid("last", "a duration like 1h or 30d is needed"))?;
    Ok(TimeRange { start: time("start")?, end: time("end")?, last })
}
