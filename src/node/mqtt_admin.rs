//! Translates an operator's queries from the API to the broker, and the responses back.

use api::wire::{MqttClient, MqttClients, MqttRoute, MqttRoutes, RouteCheck, RouteDifference};
use api::{ApiError, Outcome};
use broker::{AdminResponse, ClientInfo, QueryError};

pub(crate) fn query(query: api::Query) -> broker::Query {
    match query {
        api::Query::Clients { search, offset, limit } => {
            broker::Query::Clients { search, offset, limit }
        }
        api::Query::Kick(user, client_id) => broker::Query::Kick(user, client_id),
        api::Query::Check => broker::Query::Check,
        api::Query::Routes(after) => broker::Query::Routes(after),
    }
}

pub(crate) fn outcome(response: AdminResponse) -> Outcome {
    match response {
        AdminResponse::Clients { total_count, clients, unanswered } => {
            let result = clients.into_iter().map(client).collect();
            Outcome::MqttClients(MqttClients { total_count, result, unanswered })
        }
        AdminResponse::Routes { routes, next_filter, masked, partial } => {
            let route = |(filter, nodes)| MqttRoute { filter, nodes };
            let routes = routes.into_iter().map(route).collect();
            Outcome::MqttRoutes(MqttRoutes { routes, next_filter, masked, partial })
        }
        AdminResponse::RouteCheck { route_count, differences, unanswered } => {
            let difference = |(holder, owner)| RouteDifference { holder, owner };
            let differences = differences.into_iter().map(difference).collect();
            Outcome::RouteCheck(RouteCheck { route_count, differences, unanswered })
        }
    }
}

pub(crate) fn error(error: QueryError) -> ApiError {
    match error {
        QueryError::TooManyQueries => ApiError::ResourceExhausted(error.to_string()),
        QueryError::NoSuchClient { .. } => ApiError::NotFound(error.to_string()),
    }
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
