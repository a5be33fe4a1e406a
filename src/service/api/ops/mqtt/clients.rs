//! Operations on the MQTT broker's clients, sessions and routes. Only global administrators can use
//! these operations, because client IDs and topic filters are not scoped to a tenant.

use store::{ClientSession, Command, client_id_in};

use super::answers;
use crate::ApiError;
use crate::context::{PAGE_MAX, RequestContext, contains, missing, page};
use crate::endpoint::{Access, ApiResult, endpoint};
use crate::http::PAGE;
use crate::wire::{self, Empty, List, ListQuery, MqttSession};

/// Maximum pagination offset for listing MQTT clients. Large offsets are expensive, because every
/// node has to return a list of up to `offset + limit` entries.
const OFFSET_MAX: u32 = 9_000;

/// List the MQTT clients of all nodes.
// The handler requires `AdminRead` after it has checked the offset.
#[endpoint(PerObject, Local, GET "/api/v1/mqtt/clients" {
    summary: "List the connected clients of all nodes.",
    query: PAGE,
    parse: |params| Ok(Self(params.list()?)),
})]
async fn list_mqtt_clients(cx: RequestContext, query: ListQuery) -> ApiResult<wire::MqttClients> {
    if query.offset > OFFSET_MAX {
        let why = format!("at most {OFFSET_MAX}: narrow the list with `search`");
        return Err(ApiError::invalid("offset", why));
    }
    let (search, limit) = (query.search.trim().to_lowercase(), query.limit.min(PAGE_MAX));
    cx.require(Access::AdminRead)?;
    answers::clients(&cx, search, query.offset, limit).await
}

/// Disconnect the MQTT client with this user name and this client identifier.
#[endpoint(Admin, Local, DELETE "/api/v1/mqtt/clients/{name}/{clientId}" {
    summary: "Disconnect a client of the account `name`. Its will is published, its session stays.",
    parse: |params| Ok(Self(params.path("name"), params.path("clientId"))),
})]
async fn kick_mqtt_client(
    cx: RequestContext,
    user: String,
    client_id: String,
) -> ApiResult<wire::MqttClients> {
    answers::kick(&cx, user, client_id).await
}

/// List the MQTT sessions that the cluster stores.
#[endpoint(AdminRead, List, GET "/api/v1/mqtt/sessions" {
    summary: "List the sessions that the cluster stores.",
    query: PAGE,
    parse: |params| Ok(Self(params.list()?)),
})]
async fn list_mqtt_sessions(cx: RequestContext, query: ListQuery) -> ApiResult<List<MqttSession>> {
    let state = &cx.state;
    let all = state.client_sessions().filter(|one| contains(&query.search, &[&one.client_id]));
    let (total_count, items) = page(query.limit, query.offset, all);
    let item = |one: &ClientSession| MqttSession {
        user: one.account.clone(),
        client_id: client_id_in(&one.client_id, &one.account).to_owned(),
        node: one.node.map(|node| state.member_name(node)).unwrap_or_default(),
        expiry_interval: one.expiry_s,
        filters: one.subscriptions.keys().cloned().collect(),
        waiting: u32::try_from(state.waiting_for(one)).unwrap_or(u32::MAX),
        dropped: one.dropped,
    };
    let result = items.into_iter().map(item).collect();
    Ok(List { total_count, result })
}

/// End an MQTT session. The session is identified by its user name and client identifier.
#[endpoint(Admin, Write, DELETE "/api/v1/mqtt/sessions/{name}/{clientId}" {
    summary: "End a session, with its subscriptions, its waiting messages and its connection.",
    parse: |params| Ok(Self(params.path("name"), params.path("clientId"))),
})]
async fn end_mqtt_session(cx: RequestContext, user: String, client_id: String) -> ApiResult<Empty> {
    let client_id = format!("{user}/{client_id}");
    let session = cx.state.client_session(&client_id);
    let fence = session.ok_or_else(|| missing("MQTT session", &client_id))?.fence;
    cx.commit([Command::CloseClientSession { client_id, fence, end: true, expiry_s: None }]).await
}

/// List one page of the MQTT route table, starting after the given topic filter.
#[endpoint(AdminRead, Local, GET "/api/v1/mqtt/routes" {
    summary: "Which nodes have subscribers of which topic filters.",
    query: &["afterFilter"],
    parse: |params| Ok(Self(params.text("afterFilter"))),
})]
async fn list_routes(cx: RequestContext, after: String) -> ApiResult<wire::MqttRoutes> {
    answers::routes(&cx, after).await
}

/// Compare the route tables of all nodes.
#[endpoint(AdminRead, Local, GET "/api/v1/mqtt/routes/check" {
    summary: "Compare the route tables of all nodes.",
})]
async fn check_routes(cx: RequestContext) -> ApiResult<wire::RouteCheck> {
    answers::check_routes(&cx).await
}
