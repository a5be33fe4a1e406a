//! Operations that read what all nodes keep in memory about frames: their records, their counts,
//! unknown devices and gateways, the statistics of gateways, and the live views.

use lorawan::DevAddr;
use serde::de::DeserializeOwned;

use crate::ApiError;
use crate::call::FrameFilter;
use crate::context::{RequestContext, denied};
use crate::endpoint::{ApiResult, endpoint};
use crate::history_queries;
use crate::http::{Params, ResponseFormat};
use crate::wire::{self, List};
use reports::question::{CursorError, ITEMS_MAX, Selection, Subject};

/// Number of recent records or lines for a caller who names no limit.
const ITEMS_DEFAULT: usize = 100;

const FRAME_QUERY: &[&str] = &[
    "cursor",
    "limit",
    "devEui",
    "gatewayId",
    "tenantId",
    "applicationId",
    "devAddr",
    "kind",
    "outcome",
    "problems",
];

/// Fetch records of frames from all nodes.
#[endpoint(PerObject, Local, GET "/api/v1/frames" {
    summary: "The last frames of the cluster, newest first: 100, or `limit` up to 200. With \
        `cursor` the frames that follow.",
    query: FRAME_QUERY,
    parse: |params| Ok(Self(filter(params)?)),
}, GET "/api/v1/frames/stream" {
    summary: "The same, and then the frames as they come: text/event-stream if accepted, else one \
        JSON a line.",
    query: FRAME_QUERY,
    form: ResponseFormat::FrameStream,
    parse: |params| Ok(Self(filter(params)?)),
})]
async fn list_frames(cx: RequestContext, filter: FrameFilter) -> ApiResult<wire::FramePage> {
    let selection = cx.selection(&filter)?;
    let answers = cx.ask_members(&filter.tenant_id, Subject::Frames(selection.clone())).await?;
    Ok(answers.frames(&selection))
}

/// Fetch the record of one frame, by its ID.
#[endpoint(PerObject, Local, GET "/api/v1/frames/{id}" {
    summary: "One frame: a live one while its node still has it, or one of the past.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_frame(cx: RequestContext, id: String) -> ApiResult<wire::Frame> {
    if id.starts_with(history_queries::frames::ID_PREFIX) {
        return cx.past_frame(&id).await;
    }
    let unknown = || ApiError::NotFound("there is no such frame: IDs are like 1-3-4711".into());
    let records = id.parse().ok().filter(|_| !id.is_empty());
    cx.ask_members("", Subject::Frame(records.ok_or_else(unknown)?)).await?.frame()
}

/// Fetch lines from the live views of all nodes.
#[endpoint(PerObject, Local, GET "/api/v1/watch/cluster" {
    summary: "The last lines of all nodes: 100, or `limit` up to 200. With `cursor` the lines that \
        follow.",
    query: &["cursor", "limit", "devEui", "gatewayId"],
    parse: |params| Ok(Self(filter(params)?)),
})]
async fn watch_cluster(
    cx: RequestContext,
    filter: FrameFilter,
) -> ApiResult<wire::ClusterWatchPage> {
    let selection = cx.selection(&filter)?;
    Ok(cx.ask_members("", Subject::Lines(selection.clone())).await?.lines(&selection))
}

/// Count the frames of all nodes by minute: those of the given tenant, or all that the caller sees.
#[endpoint(PerObject, Local, GET "/api/v1/traffic" {
    summary: "Frames per minute in the last hour.",
    query: &["tenantId"],
    parse: |params| Ok(Self(params.text("tenantId"))),
})]
async fn get_traffic(cx: RequestContext, tenant: String) -> ApiResult<wire::Traffic> {
    Ok(cx.ask_members(&tenant, Subject::Traffic).await?.traffic(cx.now.wall))
}

/// List the devices that were heard and refused: for the given tenant, or for all of the caller.
#[endpoint(PerObject, Local, GET "/api/v1/devices/unknown" {
    summary: "Devices that your gateways hear but that are not registered, and refused joins.",
    query: &["tenantId"],
    parse: |params| Ok(Self(params.text("tenantId"))),
})]
async fn list_unknown_devices(
    cx: RequestContext,
    tenant: String,
) -> ApiResult<wire::UnknownDevices> {
    Ok(cx.ask_members(&tenant, Subject::UnknownDevices).await?.unknown_devices())
}

/// List the gateways that send messages to any node but are not registered.
#[endpoint(PerObject, Read, GET "/api/v1/gateways/unknown" {
    summary: "Gateways that are not registered, from all nodes that answer.",
})]
async fn list_unknown_gateways_of_cluster(
    cx: RequestContext,
) -> ApiResult<List<wire::UnknownGateway>> {
    let mut tenants = cx.state.tenants();
    if !cx.caller.is_admin && !tenants.any(|one| cx.rights(one.id).gateways) {
        return Err(denied("a gateway administrator"));
    }
    let mut list = cx.ask_members("", Subject::UnknownGateways).await?.unknown_gateways();
    cx.hide_addresses(&mut list.result);
    Ok(list)
}

/// Fetch the status reports of a gateway, by its EUI or name.
#[endpoint(PerObject, Read, GET "/api/v1/gateways/{gatewayId}/stats" {
    summary: "The last status reports of a gateway, from all nodes.",
    parse: |params| Ok(Self(params.path("gatewayId"))),
})]
async fn get_gateway_stats(cx: RequestContext, id: String) -> ApiResult<wire::GatewayStats> {
    let subject = Subject::GatewayStats(cx.gateway(&id)?.gateway_id);
    Ok(cx.ask_members("", subject).await?.gateway_stats())
}

pub(super) fn filter(params: &Params) -> ApiResult<FrameFilter> {
    // `Last-Event-ID` arrives as `after`, and is newer than the query of a stream that reconnects.
    let cursor = params.query.get("after").cloned().unwrap_or_else(|| params.text("cursor"));
    let outcomes = "`accepted`, `buffered`, `repeated`, `refused` or `unknown`";
    Ok(FrameFilter {
        cursor,
        limit: params.number("limit")?,
        dev_eui: params.text("devEui"),
        gateway_id: params.text("gatewayId"),
        tenant_id: params.text("tenantId"),
        application_id: params.text("applicationId"),
        dev_addr: params.text("devAddr"),
        kind: one_of(params, "kind", "`uplink`, `join` or `other`")?,
        outcome: one_of(params, "outcome", outcomes)?,
        problems: params.flag("problems")?,
    })
}

/// Parses a query parameter that names a variant of `T`.
pub(super) fn one_of<T: DeserializeOwned>(
    params: &Params,
    name: &str,
    values: &str,
) -> ApiResult<Option<T>> {
    let text = Some(params.text(name).to_lowercase()).filter(|text| !text.is_empty());
    let value = text.map(|text| serde_json::from_value(text.into())).transpose();
    value.map_err(|_| ApiError::invalid(name, format!("{values} is needed")))
}

impl RequestContext {
    /// An unregistered gateway may be anybody's, so its address is for global administrators.
    pub(crate) fn hide_addresses(&self, gateways: &mut [wire::UnknownGateway]) {
        gateways.iter_mut().filter(|_| !self.caller.is_admin).for_each(|one| one.address.clear());
    }

    pub(crate) fn selection(&self, filter: &FrameFilter) -> ApiResult<Selection> {
        let application = match filter.application_id.as_str() {
            "" => None,
            text => Some(self.application(text)?.id.0),
        };
        let dev_addr = Some(&filter.dev_addr).filter(|text| !text.is_empty());
        let dev_addr = dev_addr.map(|text| text.parse::<DevAddr>()).transpose();
        // An EUI is not looked up, because its gateway may be unregistered.
        let gateway = match filter.gateway_id.as_str() {
            "" => None,
            text => match text.parse() {
                Ok(id) => Some(id),
                Err(_) => Some(self.gateway(text)?.gateway_id),
            },
        };
        let limit = filter.limit.map(|limit| usize::try_from(limit).unwrap_or(ITEMS_MAX));
        Ok(Selection {
            cursor: filter
                .cursor
                .parse()
                .map_err(|why: CursorError| ApiError::invalid("cursor", why.to_string()))?,
            limit: limit.unwrap_or(ITEMS_DEFAULT).min(ITEMS_MAX),
            device: self.device_filter(&filter.dev_eui)?,
            gateway,
            application,
            dev_addr: dev_addr.map_err(|error| ApiError::invalid("devAddr", error.to_string()))?,
            kind: filter.kind,
            outcome: filter.outcome,
            problems: filter.problems,
        })
    }
}
