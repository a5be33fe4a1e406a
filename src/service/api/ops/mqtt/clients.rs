//! Operations on the MQTT broker's clients, sessions and routes. Only global administrators can use
//! these operations, because client IDs and topic filters are not scoped to a tenant.

use store::{ClientSession, Command, client_id_in};

use super::answers;
use crate::ApiError;
use crate::context::{PAGE_MAX, RequestContext, contains, missing, page};
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, PAGE, delete, get};
use crate::wire::{self, Empty, List, ListQuery, MqttSession};

/// Maximum pagination offset for listing MQTT clients. Large offsets are expensive, because every
/// node has to return a list of up to `offset + limit` entries.
const OFFSET_MAX: u32 = 9_000;

/// List the MQTT clients of all nodes.
#[derive(Clone, Debug)]
pub struct ListMqttClients(pub ListQuery);

impl Endpoint for ListMqttClients {
    type Response = wire::MqttClients;
    const KIND: Kind = Kind::Local;
    // The handler requires `AdminRead` after it has checked the offset.
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            get("/api/v1/mqtt/clients", "List the connected clients of all nodes.", |p| {
                Ok(Self(p.list()?))
            })
            .query(PAGE),
        ]
    }

    async fn handle(cx: RequestContext, Self(query): Self) -> Handled<Self> {
        if query.offset > OFFSET_MAX {
            let why = format!("at most {OFFSET_MAX}: narrow the list with `search`");
            return Err(ApiError::invalid("offset", why));
        }
        let (search, limit) = (query.search.trim().to_lowercase(), query.limit.min(PAGE_MAX));
        cx.require(Access::AdminRead)?;
        answers::clients(&cx, search, query.offset, limit).await
    }
}

/// Disconnect the MQTT client with this user name and this client identifier.
#[derive(Clone, Debug)]
pub struct KickMqttClient(pub String, pub String);

impl Endpoint for KickMqttClient {
    type Response = wire::MqttClients;
    const KIND: Kind = Kind::Local;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![delete(
            "/api/v1/mqtt/clients/{name}/{clientId}",
            "Disconnect a client of the account `name`. Its will is published, its session stays.",
            |p| Ok(Self(p.path("name"), p.path("clientId"))),
        )]
    }

    async fn handle(cx: RequestContext, Self(user, client_id): Self) -> Handled<Self> {
        answers::kick(&cx, user, client_id).await
    }
}

/// List the MQTT sessions that the cluster stores.
#[derive(Clone, Debug)]
pub struct ListMqttSessions(pub ListQuery);

impl Endpoint for ListMqttSessions {
    type Response = List<MqttSession>;
    const KIND: Kind = Kind::List;
    const ACCESS: Access = Access::AdminRead;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            get("/api/v1/mqtt/sessions", "List the sessions that the cluster stores.", |p| {
                Ok(Self(p.list()?))
            })
            .query(PAGE),
        ]
    }

    async fn handle(cx: RequestContext, Self(query): Self) -> Handled<Self> {
        let state = &cx.state;
        let all = state.client_sessions().filter(|one| contains(&query.search, &[&one.client_id]));
        let (total_count, items) = page(query.limit, query.offset, all);
        let item = |one: &ClientSession| MqttSession {
            user: one.account.clone(),
            client_id: client_id_in(&one.client_id, &one.account).to_owned(),
            node: one.node.map(|node| state.member_name(node)).unwrap_or_default(),
            expiry_interval: one.expiry_s,
            filters: one.subscriptions.keys().cloned().collect(),
            waiting: u32::try_from(one.queue.len()).unwrap_or(u32::MAX),
            dropped: one.dropped,
        };
        let result = items.into_iter().map(item).collect();
        Ok(List { total_count, result })
    }
}

/// End an MQTT session. The session is identified by its user name and client identifier.
#[derive(Clone, Debug)]
pub struct EndMqttSession(pub String, pub String);

impl Endpoint for EndMqttSession {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![delete(
            "/api/v1/mqtt/sessions/{name}/{clientId}",
            "End a session, with its subscriptions, its waiting messages and its connection.",
            |p| Ok(Self(p.path("name"), p.path("clientId"))),
        )]
    }

    async fn handle(cx: RequestContext, Self(user, client_id): Self) -> Handled<Self> {
        let client_id = format!("{user}/{client_id}");
        let session = cx.state.client_session(&client_id);
        let fence = session.ok_or_else(|| missing("MQTT session", &client_id))?.fence;
        cx.commit([Command::CloseClientSession { client_id, fence, end: true, expiry_s: None }])
            .await
    }
}

/// List one page of the MQTT route table, starting after the given topic filter.
#[derive(Clone, Debug)]
pub struct ListRoutes(pub String);

impl Endpoint for ListRoutes {
    type Response = wire::MqttRoutes;
    const KIND: Kind = Kind::Local;
    const ACCESS: Access = Access::AdminRead;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            get(
                "/api/v1/mqtt/routes",
                "Which nodes have subscribers of which topic filters.",
                |p| Ok(Self(p.text("afterFilter"))),
            )
            .query(&["afterFilter"]),
        ]
    }

    async fn handle(cx: RequestContext, Self(after): Self) -> Handled<Self> {
        answers::routes(&cx, after).await
    }
}

/// Compare the route tables of all nodes.
#[derive(Clone, Debug)]
pub struct CheckRoutes;

impl Endpoint for CheckRoutes {
    type Response = wire::RouteCheck;
    const KIND: Kind = Kind::Local;
    const ACCESS: Access = Access::AdminRead;

    fn routes() -> Vec<Binding<Self>> {
        vec![get("/api/v1/mqtt/routes/check", "Compare the route tables of all nodes.", |_| {
            Ok(Self)
        })]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        answers::check_routes(&cx).await
    }
}
