//! The HTTP endpoints for managing the MQTT broker's clients, sessions and routing table.

use api::Operation as O;
use api::wire::{Empty, MqttClients, MqttRoutes, MqttSession, RouteCheck};

use super::chirpstack::{list_of, schema};
use crate::route::HttpMethod::{Delete, Get};
use crate::route::{Route, route};

const PAGE: &[&str] = &["limit", "offset", "search"];

pub(crate) fn mqtt_routes() -> Vec<Route> {
    vec![
        route(
            Get,
            "/api/v1/mqtt/clients",
            "List the connected clients of all nodes.",
            None,
            schema::<MqttClients>,
            |p| Ok(O::ListMqttClients(p.list()?)),
        )
        .query(PAGE),
        route(
            Delete,
            "/api/v1/mqtt/clients/{name}/{clientId}",
            "Disconnect a client of the account `name`. Its will is published, its session stays.",
            None,
            schema::<MqttClients>,
            |p| Ok(O::KickMqttClient(p.path("name"), p.path("clientId"))),
        ),
        route(
            Get,
            "/api/v1/mqtt/sessions",
            "List the sessions that the cluster stores.",
            None,
            list_of::<MqttSession>,
            |p| Ok(O::ListMqttSessions(p.list()?)),
        )
        .query(PAGE),
        route(
            Delete,
            "/api/v1/mqtt/sessions/{name}/{clientId}",
            "End a session, with its subscriptions, its waiting messages and its connection.",
            None,
            schema::<Empty>,
            |p| Ok(O::EndMqttSession(p.path("name"), p.path("clientId"))),
        ),
        route(
            Get,
            "/api/v1/mqtt/routes",
            "Which nodes have subscribers of which topic filters.",
            None,
            schema::<MqttRoutes>,
            |p| Ok(O::ListRoutes(p.text("afterFilter"))),
        )
        .query(&["afterFilter"]),
        route(
            Get,
            "/api/v1/mqtt/routes/check",
            "Compare the route tables of all nodes.",
            None,
            schema::<RouteCheck>,
            |_| Ok(O::CheckRoutes),
        ),
    ]
}
