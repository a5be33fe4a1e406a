//! Puts an operator's queries to the brokers of the cluster, and gives their answers the API's
//! form.

use broker::{AdminResponse, ClientInfo, Query, QueryError};

use crate::ApiError;
use crate::context::RequestContext;
use crate::wire::{MqttClient, MqttClients, MqttRoute, MqttRoutes, RouteCheck, RouteDifference};

async fn ask(cx: &RequestContext, query: Query) -> Result<AdminResponse, ApiError> {
    let answer = cx.backend.ask_node(|node, now| node.query_broker(now, query)).await?;
    answer.map_err(|error| match error {
        QueryError::TooManyQueries => ApiError::ResourceExhausted(error.to_string()),
        QueryError::NoSuchClient { .. } => ApiError::NotFound(error.to_string()),
    })
}

pub(super) async fn clients(
    cx: &RequestContext,
    search: String,
    offset: u32,
    limit: u32,
) -> Result<MqttClients, ApiError> {
    ask(cx, Query::Clients { search, offset, limit }).await.map(list_of_clients)
}

/// Returns the clients that were disconnected.
pub(super) async fn kick(
    cx: &RequestContext,
    user: String,
    client_id: String,
) -> Result<MqttClients, ApiError> {
    ask(cx, Query::Kick(user, client_id)).await.map(list_of_clients)
}

pub(super) async fn routes(cx: &RequestContext, after: String) -> Result<MqttRoutes, ApiError> {
    let answer = ask(cx, Query::Routes(after)).await?;
    let AdminResponse::Routes { routes, next_filter, masked, partial } = answer else {
        unreachable!("the broker answers with routes")
    };
    let routes = routes.into_iter().map(|(filter, nodes)| MqttRoute { filter, nodes }).collect();
    Ok(MqttRoutes { routes, next_filter, masked, partial })
}

pub(super) async fn check_routes(cx: &RequestContext) -> Result<RouteCheck, ApiError> {
    let answer = ask(cx, Query::Check).await?;
    let AdminResponse::RouteCheck { route_count, differences, unanswered } = answer else {
        unreachable!("the broker answers with a check")
    };
    let difference = |(holder, owner)| RouteDifference { holder, owner };
    let differences = differences.into_iter().map(difference).collect();
    Ok(RouteCheck { route_count, differences, unanswered })
}

fn list_of_clients(answer: AdminResponse) -> MqttClients {
    let AdminResponse::Clients { total_count, clients, unanswered } = answer else {
        unreachable!("the broker answers with clients")
    };
    MqttClients { total_count, result: clients.into_iter().map(client).collect(), unanswered }
}

fn client(info: ClientInfo) -> MqttClient {
    MqttClient {
        user: info.user,
        client_id: info.client_id,
        node: info.node,
        address: info.address,
        protocol: info.protocol,
        persistent: info.persistent,
        connected_at: info.connected_at,
        subscriptions: info.subscriptions,
        waiting: info.waiting,
        dropped: info.dropped,
    }
}
