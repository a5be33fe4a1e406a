//! The HTTP routes that are specific to Tern rather than part of ChirpStack's API. These routes are
//! under `/api/v1`, except for the health checks, the metrics and the OpenAPI document.

use api::Operation as O;
use api::wire::{
    DeviceImport, DeviceVerdict, DevicesExport, DevicesImport, Empty, EventItem, EventPage,
    ExportQuery, Health, ImportReport, MemberEventPage, MqttUser, MqttUserCreated, NewPassword,
    NodeInfo, UnknownGateway, WatchItem, WatchPage,
};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use secrets::Secret;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::chirpstack::{list_of, schema, wrapped};
use crate::route::{HttpMethod, ResponseFormat, Route, route};

const EVENTS: &[&str] = &["after", "limit", "applicationId", "devEui", "wait"];
const EVENT_STREAM: &[&str] = &["after", "applicationId", "devEui"];
const WATCH: &[&str] = &["after", "devEui", "gatewayId", "wait"];
const WATCH_STREAM: &[&str] = &["after", "devEui", "gatewayId"];

/// The options of a backup.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["passphrase"]))]
struct BackupOrder {
    /// The passphrase that encrypts the keys in the file.
    passphrase: String,
    /// Whether the backup omits the events.
    without_events: bool,
}

fn file(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "string", "format": "binary"})
}

/// Returns the HTTP routes that Tern adds to ChirpStack's API.
pub(crate) fn own_routes() -> Vec<Route> {
    let mut routes = plain();
    routes.extend(events());
    routes.extend(mqtt_users());
    routes.extend(super::mqtt::mqtt_routes());
    routes.extend(operators());
    routes.push(export());
    routes.extend(node());
    routes.push(backups());
    routes
}

fn plain() -> Vec<Route> {
    use HttpMethod::Get;
    let health = schema::<Health>;
    vec![
        route(Get, "/health", "Whether the node is ready: 200 or 503.", None, health, |_| {
            Ok(O::GetHealth)
        })
        .form(ResponseFormat::Health)
        .public(),
        route(Get, "/health/ready", "The same as /health.", None, health, |_| Ok(O::GetHealth))
            .form(ResponseFormat::Health)
            .public(),
        // The status is always 200, because any response shows that the process is alive. The body
        // contains the state of the node.
        route(Get, "/health/live", "Whether the process answers.", None, health, |_| {
            Ok(O::GetHealth)
        })
        .public(),
        route(
            Get,
            "/api/v1/health",
            "The node's health, always with 200; `load` says how busy it is, in percent.",
            None,
            health,
            |_| Ok(O::GetHealth),
        )
        .public(),
        route(
            Get,
            "/metrics",
            "The node's metrics, for Prometheus.",
            None,
            schema::<String>,
            |_| Ok(O::GetMetrics),
        )
        .form(ResponseFormat::Metrics)
        .public(),
        route(
            Get,
            "/openapi.json",
            "This description.",
            None,
            schema::<Map<String, Value>>,
            |_| Ok(O::GetHealth),
        )
        .form(ResponseFormat::OpenApi)
        .public(),
    ]
}

fn events() -> Vec<Route> {
    use HttpMethod::Get;
    vec![
        route(
            Get,
            "/api/v1/events",
            "The event log above `after`; with `wait` the answer waits for the next event. As a \
             WebSocket: one event a message, as they come.",
            None,
            schema::<EventPage>,
            |p| Ok(O::ReadEvents(p.events()?)),
        )
        .query(EVENTS)
        .form(ResponseFormat::Events),
        route(
            Get,
            "/api/v1/events/stream",
            "Events as they come: text/event-stream if accepted, else one JSON a line.",
            None,
            schema::<EventItem>,
            |p| Ok(O::ReadEvents(p.events()?)),
        )
        .query(EVENT_STREAM)
        .form(ResponseFormat::EventStream),
        route(
            Get,
            "/api/v1/cluster/events",
            "What has happened to members of the cluster; with `wait` the next event.",
            None,
            schema::<MemberEventPage>,
            |p| Ok(O::WatchMembers(p.members()?)),
        )
        .query(&["after", "wait"]),
        route(
            Get,
            "/api/v1/watch",
            "The live view: the last frames and their verdicts; with `wait` the next line.",
            None,
            schema::<WatchPage>,
            |p| Ok(O::Watch(p.watch()?)),
        )
        .query(WATCH),
        route(
            Get,
            "/api/v1/watch/stream",
            "The live view as a stream: text/event-stream if accepted, else one JSON a line.",
            None,
            schema::<WatchItem>,
            |p| Ok(O::Watch(p.watch()?)),
        )
        .query(WATCH_STREAM)
        .form(ResponseFormat::WatchStream),
    ]
}

fn mqtt_users() -> Vec<Route> {
    use HttpMethod::{Delete, Get, Post, Put};
    let body = wrapped::<MqttUser>;
    let path = "/api/v1/mqtt-users/{name}";
    vec![
        route(
            Post,
            "/api/v1/mqtt-users",
            "Make an account of the broker.",
            Some(body),
            schema::<MqttUserCreated>,
            |p| Ok(O::CreateMqttUser(p.needed("mqttUser")?)),
        ),
        route(
            Get,
            "/api/v1/mqtt-users",
            "List accounts of the broker.",
            None,
            list_of::<MqttUser>,
            |p| Ok(O::ListMqttUsers(p.list()?)),
        )
        .query(&["limit", "offset", "search"]),
        route(Get, path, "One account of the broker.", None, schema::<MqttUser>, |p| {
            Ok(O::GetMqttUser(p.path("name")))
        }),
        route(Put, path, "Change an account.", Some(body), schema::<Empty>, |p| {
            let user = MqttUser { name: p.path("name"), ..p.needed("mqttUser")? };
            Ok(O::UpdateMqttUser(user))
        }),
        route(Delete, path, "Delete an account.", None, schema::<Empty>, |p| {
            Ok(O::DeleteMqttUser(p.path("name")))
        }),
    ]
}

fn operators() -> Vec<Route> {
    use HttpMethod::{Delete, Get, Post};
    vec![
        route(
            Get,
            "/api/v1/gateways/unknown",
            "Gateways that send to this server but are not registered.",
            None,
            list_of::<UnknownGateway>,
            |_| Ok(O::ListUnknownGateways),
        ),
        route(
            Delete,
            "/api/v1/devices/{devEui}/queue/{id}",
            "Remove a downlink from the queue; 409 if it is already being sent.",
            None,
            schema::<Empty>,
            |p| Ok(O::CancelItem { device: p.path("devEui"), item: p.path("id") }),
        ),
        route(
            Post,
            "/api/v1/devices/import",
            "Import a device from another server, with its activation.",
            Some(schema::<DeviceImport>),
            schema::<DeviceVerdict>,
            |p| Ok(O::ImportDevice(Box::new(p.whole::<DeviceImport>()?))),
        ),
        route(
            Post,
            "/api/v1/devices/import-many",
            "Import up to 256 devices, all or none; with `dryRun` only show what would be done.",
            Some(schema::<DevicesImport>),
            schema::<ImportReport>,
            |p| Ok(O::ImportDevices(p.whole()?)),
        ),
        route(
            Post,
            "/api/v1/users/{id}/reset-password",
            "Draw a new password and show it once.",
            Some(schema::<Empty>),
            schema::<NewPassword>,
            |p| Ok(O::SetPassword { user: p.path("id"), password: None }),
        ),
        route(
            Post,
            "/api/v1/logout",
            "End the login of this token.",
            Some(schema::<Empty>),
            schema::<Empty>,
            |_| Ok(O::Logout),
        ),
    ]
}

fn export() -> Route {
    route(
        HttpMethod::Get,
        "/api/v1/devices/export",
        "Up to 1,000 devices in the form that an import takes.",
        None,
        schema::<DevicesExport>,
        |p| {
            Ok(O::ExportDevices(ExportQuery {
                application_id: p.text("applicationId"),
                from: p.text("from"),
                keys: p.flag("keys")?,
                sessions: p.flag("sessions")?,
            }))
        },
    )
    .query(&["applicationId", "from", "keys", "sessions"])
}

fn node() -> Vec<Route> {
    use HttpMethod::{Delete, Get, Post};
    vec![
        route(Get, "/api/v1/node", "The state of the node.", None, schema::<NodeInfo>, |_| {
            Ok(O::GetNode)
        }),
        route(
            Post,
            "/api/v1/node/drain",
            "Let gateways, devices and MQTT clients turn to other nodes, before a stop.",
            Some(schema::<Empty>),
            schema::<Empty>,
            |_| Ok(O::Drain),
        ),
        route(
            Delete,
            "/api/v1/node/drain",
            "Let a drained node serve again; 409 if its process is stopping.",
            None,
            schema::<Empty>,
            |_| Ok(O::EndDrain),
        ),
    ]
}

fn backups() -> Route {
    route(
        HttpMethod::Post,
        "/api/v1/backup",
        "Everything that the cluster has committed, as a file for `tern restore`.",
        Some(schema::<BackupOrder>),
        file,
        |p| {
            let BackupOrder { passphrase, without_events } = p.whole()?;
            Ok(O::BackUp { passphrase: Secret::new(passphrase), without_events })
        },
    )
    .form(ResponseFormat::Backup)
}
