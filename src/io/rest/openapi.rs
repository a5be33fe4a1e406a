//! Generates the OpenAPI 3.0 description of the API. The OpenAPI document is generated from the
//! route table, so it covers every route. The body schemas are derived from the Rust types that the
//! server serializes and deserializes.

use std::sync::OnceLock;

use api::http::{ResponseFormat, Route, SchemaFn, schema};
use api::wire::{
    DeviceToImport, EventItem, FileImportProgress, WatchItem, WebSession, WebSettings,
};
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde_json::{Map, Value, json};

use super::{basic_auth, cookie, servers};

/// Suffix for the schema names of types that are used in requests. A field can be optional in a
/// request but always present in a response. A type that is used in both requests and responses
/// therefore needs two schemas.
const INPUT: &str = "Input";

/// The type of a query parameter, as [`api::http::Params`] parses it.
#[derive(Clone, Copy)]
pub(super) enum QueryType {
    Text,
    Bool,
    Int32,
    Int64,
    /// A parameter like `tags[room]=5` is one entry of a map.
    Map,
}

/// The name, type and meaning of each query parameter, for the OpenAPI document and the manual.
pub(super) const QUERY: &[(&str, QueryType, &str)] = &[
    (
        "limit",
        QueryType::Int32,
        "Most items in the answer: up to 100,000 objects, or 1,000 of anything else. Without it, a \
         list answers only `totalCount`, and the event log answers 100 events.",
    ),
    (
        "frequencies",
        QueryType::Text,
        "Only the plans that have these frequencies: hertz, separated by commas. The plan with \
         the fewest channels comes first.",
    ),
    ("host", QueryType::Text, "The name or address at which the gateway reaches the server."),
    ("open", QueryType::Bool, "Ask the gateway for no credentials from now on."),
    ("afterFilter", QueryType::Text, "List the routes behind this topic filter."),
    ("offset", QueryType::Int32, "Items to leave out at the front."),
    (
        "search",
        QueryType::Text,
        "Text that the name must contain, in either case; also part of an EUI.",
    ),
    ("tenantId", QueryType::Text, "Only what belongs to this tenant."),
    ("applicationId", QueryType::Text, "Only what belongs to this application."),
    ("deviceProfileId", QueryType::Text, "Only devices with this profile."),
    ("multicastGroupId", QueryType::Text, "Only the devices or gateways added to this group."),
    ("withoutPayload", QueryType::Bool, "`true`: without the firmware image."),
    ("deviceId", QueryType::Text, "Only the profiles for this model."),
    ("vendorId", QueryType::Text, "Only the models of this vendor."),
    (
        "state",
        QueryType::Text,
        "Only devices in this state: `ACTIVE`, `JOINING`, `SILENT`, `NEVER_SEEN`, `NO_KEYS` or \
         `DISABLED`. In the callback of a sign-on: the state that the provider sends back.",
    ),
    ("battery", QueryType::Text, "Only devices with `OK`, `LOW`, `EXTERNAL` or `UNKNOWN`."),
    ("ended", QueryType::Bool, "`true`: the alerts that have ended, not the open ones."),
    ("kinds", QueryType::Text, "Only alerts of these kinds, like `disk,codec_failing`."),
    ("withValues", QueryType::Bool, "`true`: with the latest values, of up to 1,000 devices."),
    ("silentFor", QueryType::Int64, "Only devices whose last frame is this many seconds old."),
    (
        "ifUpdatedAt",
        QueryType::Text,
        "The `updatedAt` that you have read. If the object has been changed since, the answer is \
         409.",
    ),
    ("userId", QueryType::Text, "Only tenants of this user."),
    ("devAddrPrefix", QueryType::Text, "Like `48000800/29`. Without it, every prefix overlaps."),
    (
        "orderBy",
        QueryType::Text,
        "`NAME`, which is the default, or `LAST_SEEN_AT`. For devices also `DEV_EUI` and \
         `DEVICE_PROFILE_NAME`, for gateways also `GATEWAY_ID`.",
    ),
    ("orderByDesc", QueryType::Bool, "`true`: backwards."),
    (
        "tags[name]",
        QueryType::Map,
        "Only items that have this tag with this value: `tags[room]=5`.",
    ),
    ("globalOnly", QueryType::Bool, "`true`: only device profiles that belong to no tenant."),
    ("tenantOnly", QueryType::Bool, "`true`: only device profiles that belong to a tenant."),
    ("isAdmin", QueryType::Bool, "`true`: the API keys of global administrators."),
    ("from", QueryType::Text, "The first DevEUI of the page: `nextFrom` of the page before."),
    ("keys", QueryType::Bool, "`true`: with root keys."),
    ("sessions", QueryType::Bool, "`true`: with sessions, their keys and their counters."),
    (
        "defaultApplicationId",
        QueryType::Text,
        "The application for new devices, unless the file names one that exists here.",
    ),
    (
        "defaultDeviceProfileId",
        QueryType::Text,
        "The device profile for new devices, unless the file names one that exists here.",
    ),
    (
        "columns[name]",
        QueryType::Map,
        "What a column of the file holds: `columns[Secret]=app_key`, `columns[Floor]=tag.floor`. \
         `none` leaves it out.",
    ),
    ("sheet", QueryType::Text, "The sheet to read, if several sheets of a workbook list devices."),
    ("newOnly", QueryType::Bool, "`true`: existing devices are not changed."),
    ("replaceSession", QueryType::Bool, "`true`: the file replaces sessions and queues."),
    ("replaceKeys", QueryType::Bool, "`true`: the file replaces keys of activated devices."),
    ("allowKeyless", QueryType::Bool, "`true`: take devices without a key from a file with keys."),
    ("keepGoing", QueryType::Bool, "`true`: import the valid rows even if others are refused."),
    ("reverseEuis", QueryType::Bool, "`true`: reverse EUIs that are written backwards."),
    ("countOnly", QueryType::Bool, "`true`: only `totalCount`."),
    (
        "after",
        QueryType::Int64,
        "Only what has a higher `sequence`. Without it, the answer begins with the oldest. With \
         `wait` and without `after`, the answer has only what is new.",
    ),
    (
        "wait",
        QueryType::Bool,
        "`true`: if there is nothing, the answer waits for the next event, up to 25 s.",
    ),
    (
        "cursor",
        QueryType::Text,
        "The `cursor` of an earlier answer: only what has come since, or the older frames of the \
         history, or the older records of the audit log.",
    ),
    (
        "start",
        QueryType::Text,
        "Where the range begins, like `2026-11-20T12:00:00Z`. Without it, a graph shows 24 hours.",
    ),
    ("end", QueryType::Text, "Where the range ends. Without it, the range ends now."),
    ("last", QueryType::Text, "The length of the range in place of `start`, like `1h` or `30d`."),
    (
        "resolution",
        QueryType::Text,
        "`minute`, `hour`, `day` or `month`, for at most 1,500 periods. Without it, the shortest \
         that is kept for the whole range; minutes only for the last two hours.",
    ),
    ("aggregation", QueryType::Text, "`HOUR`, which is the default, `DAY`, `MONTH` or `MINUTE`."),
    ("devAddr", QueryType::Text, "Only frames with this DevAddr."),
    ("kind", QueryType::Text, "Only frames of this kind: `uplink`, `join` or `other`."),
    (
        "outcome",
        QueryType::Text,
        "Only `accepted`, `buffered`, `repeated`, `refused` or `unknown`. In the audit log: \
         `done`, `refused` or `begun`.",
    ),
    ("actor", QueryType::Text, "Only the records of this user, API key or MQTT account."),
    ("object", QueryType::Text, "Only the records about this object: its ID, EUI or name."),
    ("action", QueryType::Text, "Only the records whose action contains this, like `delete`."),
    ("place", QueryType::Text, "Where on the web page a login ends, like `#/devices`."),
    ("challenge", QueryType::Text, "The PKCE challenge of a terminal that logs in by a browser."),
    ("code", QueryType::Text, "The authorization code of the identity provider."),
    ("error", QueryType::Text, "The error code of the identity provider."),
    ("errorDescription", QueryType::Text, "What the identity provider says about its error."),
    ("problems", QueryType::Bool, "`true`: only frames whose `level` is `bad`."),
    ("event", QueryType::Text, "Only events of this kind, like `up`."),
    ("newestFirst", QueryType::Bool, "`true`: begin with the newest event, and go back."),
    ("before", QueryType::Int64, "With `newestFirst`: only what has a lower `sequence`."),
    ("devEui", QueryType::Text, "Only this device, or its groups; by DevEUI or name."),
    ("gatewayId", QueryType::Text, "Only this gateway, by its EUI."),
];

/// Returns the OpenAPI document as text. The document is generated once and cached, because the
/// routes never change at runtime.
pub(super) fn text(routes: &[&Route]) -> Vec<u8> {
    static TEXT: OnceLock<String> = OnceLock::new();
    TEXT.get_or_init(|| document(routes).to_string()).clone().into_bytes()
}

/// Generates the OpenAPI document.
pub(super) fn document(routes: &[&Route]) -> Value {
    let (mut responses, mut requests) = (Schemas::of_responses(), Schemas::of_requests());
    let mut paths: Map<String, Value> = Map::new();
    for route in routes {
        let path = paths.entry(route.path).or_insert_with(|| json!({}));
        path[route.verb.name()] = operation(route, &mut responses, &mut requests);
    }
    let mut schemas = responses.0.take_definitions(true);
    let inputs = requests.0.take_definitions(true).into_iter();
    schemas.extend(inputs.map(|(name, schema)| (name + INPUT, schema)));
    schemas.insert("Error".to_owned(), error());
    json!({
        "openapi": "3.0.3",
        "info": {
            "title": "Tern",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "A unique name can be given instead of any identifier. EUIs may have \
                dashes, colons or spaces, or be C arrays. Numbers may be sent as texts, enums as \
                numbers, and base64 in either alphabet. A field that is left out or null is empty, \
                0 or false. A device profile without `region` gets the server's region, and one \
                without `macVersion` gets LORAWAN_1_0_3; answers show these values. Lists have at \
                most 1,000 items.",
        },
        "servers": [{"url": "/"}],
        "components": {
            "schemas": schemas,
            "securitySchemes": {
                "basic": {"type": "http", "scheme": "basic"},
                "bearer": {"type": "http", "scheme": "bearer"},
                "cookie": {
                    "type": "apiKey",
                    "in": "cookie",
                    "name": cookie::NAME,
                    "description": "Set by POST /api/v1/session; over HTTPS its name begins with \
                        `__Secure-`. That request, and every POST, PUT and DELETE with the cookie, \
                        needs the header `X-Requested-With: tern`.",
                },
            },
        },
        "security": [{"bearer": []}, {"cookie": []}],
        "paths": paths,
    })
}

fn operation(route: &Route, responses: &mut Schemas, requests: &mut Schemas) -> Value {
    let mut parameters: Vec<Value> = names_in(route.path).map(in_path).collect();
    parameters.extend(route.query.iter().map(|name| in_query(name)));
    let (content_type, response) = response_body(route);
    let content = json!({content_type: {"schema": responses.schema(response)}});
    let reference = json!({"$ref": "#/components/schemas/Error"});
    let mut responses = json!({
        "200": {"description": "Done.", "content": content},
        "default": {
            "description": "Not done.",
            "content": {"application/json": {"schema": reference}},
        },
    });
    if route.form == ResponseFormat::Health {
        responses["503"] = json!({"description": "The node is not ready.", "content": content});
    }
    let mut operation = json!({
        "summary": route.summary,
        "operationId": operation_id(route),
        "tags": [tag(route.path)],
        "parameters": parameters,
        "responses": responses,
    });
    if let Some(request) = route.request {
        let schema = requests.schema(request);
        // Clients can omit a body whose schema has no fields.
        let is_needed = schema.get("$ref").or_else(|| schema.get("properties")).is_some();
        let is_file = route.form == ResponseFormat::ImportProgress;
        let content_type = if is_file { "application/octet-stream" } else { "application/json" };
        let content = json!({content_type: {"schema": schema}});
        operation["requestBody"] = json!({"required": is_needed || is_file, "content": content});
    }
    if route.is_public {
        operation["security"] = json!([]);
    } else if basic_auth::is_taken_by(route) {
        operation["security"] = json!([{"bearer": []}, {"cookie": []}, {"basic": []}]);
    }
    operation
}

/// Returns the content type and the schema of the body that the HTTP server sends for a route.
fn response_body(route: &Route) -> (&'static str, SchemaFn) {
    match route.form {
        ResponseFormat::Json
        | ResponseFormat::Events
        | ResponseFormat::Health
        | ResponseFormat::BackendInterfaces => ("application/json", route.response),
        ResponseFormat::SetCookie => ("application/json", schema::<WebSession>),
        ResponseFormat::ClearCookie => ("application/json", route.response),
        ResponseFormat::WebSettings => ("application/json", schema::<WebSettings>),
        ResponseFormat::Servers => ("application/json", servers::schema),
        ResponseFormat::OpenApi => ("application/json", schema::<Map<String, Value>>),
        ResponseFormat::Metrics => ("text/plain", route.response),
        ResponseFormat::EventStream => ("application/x-ndjson", schema::<EventItem>),
        ResponseFormat::FrameStream => ("application/x-ndjson", route.response),
        ResponseFormat::WatchStream => ("application/x-ndjson", schema::<WatchItem>),
        ResponseFormat::ImportProgress => ("application/x-ndjson", schema::<FileImportProgress>),
        ResponseFormat::DevicesJsonLines => ("application/x-ndjson", schema::<DeviceToImport>),
        ResponseFormat::ToProvider | ResponseFormat::FromProvider => {
            ("text/html", schema::<String>)
        }
        ResponseFormat::AuditCsv
        | ResponseFormat::DevicesCsv
        | ResponseFormat::GraphCsv
        | ResponseFormat::FramesCsv => ("text/csv", schema::<String>),
        ResponseFormat::Backup => {
            ("application/octet-stream", |_| json_schema!({"type": "string", "format": "binary"}))
        }
    }
}

fn in_path(name: &str) -> Value {
    json!({"name": name, "in": "path", "required": true, "schema": {"type": "string"}})
}

/// Returns the OpenAPI definition of a query parameter.
fn in_query(name: &str) -> Value {
    let known = QUERY.iter().find(|(known, ..)| *known == name);
    let (_, of_type, meaning) = known.expect("QUERY lists each query parameter");
    let schema = match of_type {
        QueryType::Text => json!({"type": "string"}),
        QueryType::Bool => json!({"type": "boolean"}),
        QueryType::Int32 => json!({"type": "integer", "format": "int32", "minimum": 0}),
        QueryType::Int64 => json!({"type": "integer", "format": "int64", "minimum": 0}),
        QueryType::Map => {
            let schema = json!({"type": "object", "additionalProperties": {"type": "string"}});
            return json!({"name": name.trim_end_matches("[name]"), "in": "query",
                "description": meaning, "style": "deepObject", "explode": true, "schema": schema});
        }
    };
    json!({"name": name, "in": "query", "description": meaning, "schema": schema})
}

/// Returns the names of a path's parameters, such as `id` for `/api/tenants/{id}`.
pub(super) fn names_in(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'))
}

/// Returns the OpenAPI tag for a path. The tag is the resource type, such as `devices`.
pub(super) fn tag(path: &str) -> &str {
    let mut parts = path.split('/').filter(|part| !matches!(*part, "" | "api" | "v1" | "internal"));
    parts.next().unwrap_or("node")
}

fn operation_id(route: &Route) -> String {
    let parts = route.path.split(['/', '-']).filter(|part| !part.is_empty() && *part != "api");
    let mut id = route.verb.name().to_owned();
    for part in parts {
        let part = part.trim_matches(['{', '}']).replace('.', "");
        let mut letters = part.chars();
        id.extend(letters.next().map(|letter| letter.to_ascii_uppercase()));
        id.push_str(letters.as_str());
    }
    id
}

/// Returns the schema of the error responses that `response.rs` produces.
fn error() -> Value {
    let text = json!({"type": "string"});
    json!({
        "type": "object",
        "description": "Why a request was not done.",
        "required": ["code", "message", "details"],
        "properties": {
            "code": {"type": "integer", "format": "int32", "description": "Status code of gRPC."},
            "message": text,
            "details": {"type": "array", "items": {
                "type": "object",
                "description": "A value that cannot be used.",
                "required": ["field", "description"],
                "properties": {"field": text, "description": text},
            }},
        },
    })
}

/// Generates JSON schemas. One instance generates the schemas for requests, and a separate instance
/// generates the schemas for responses.
struct Schemas(SchemaGenerator);

impl Schemas {
    fn of_responses() -> Self {
        Self::new(SchemaSettings::openapi3().for_serialize())
    }

    fn of_requests() -> Self {
        let settings = SchemaSettings::openapi3().for_deserialize();
        Self::new(settings.with_transform(RecursiveTransform(refer_to_input)))
    }

    fn new(mut settings: SchemaSettings) -> Self {
        settings.transforms.insert(0, Box::new(RecursiveTransform(simplify)));
        Self(settings.into_generator())
    }

    /// Returns the JSON schema of a request body or a response body.
    fn schema(&mut self, shape: SchemaFn) -> Value {
        let mut schema = shape(&mut self.0);
        for transform in self.0.transforms_mut() {
            transform.transform(&mut schema);
        }
        schema.to_value()
    }
}

fn refer_to_input(schema: &mut Schema) {
    if let Some(Value::String(reference)) = schema.get_mut("$ref") {
        reference.push_str(INPUT);
    }
}

/// Rewrites a schema into the form that client code generators support best.
fn simplify(schema: &mut Schema) {
    // Omit defaults from the schema. The introduction to the OpenAPI document already says that
    // omitted fields default to empty, 0 or false.
    schema.remove("default");
    if let Some(Value::String(description)) = schema.get_mut("description") {
        *description = description.replace('\n', " ");
    }
    list_values(schema);
    allow_null(schema);
    // OpenAPI 3.0 defines only two integer formats, `int32` and `int64`.
    let format = match schema.get("format").and_then(Value::as_str) {
        Some("int8" | "int16" | "uint8" | "uint16") => "int32",
        Some("uint32") => {
            schema.insert("maximum".to_owned(), u32::MAX.into());
            "int64"
        }
        Some("uint64") => "int64",
        Some(_) | None => return,
    };
    schema.insert("format".to_owned(), format.into());
}

/// Replaces an enum's `oneOf` schema with a string schema that lists the allowed values.
fn list_values(schema: &mut Schema) {
    let Some(Value::Array(values)) = schema.get("oneOf") else { return };
    let names: Vec<Value> = values.iter().filter_map(|value| value.get("const").cloned()).collect();
    if names.len() != values.len() {
        return;
    }
    let mut text = schema.get("description").and_then(Value::as_str).unwrap_or("").to_owned();
    for value in values {
        let [name, meaning] = ["const", "description"].map(|key| value[key].as_str().unwrap_or(""));
        text.push_str(&format!("\n- `{name}`: {}", meaning.replace('\n', " ")));
    }
    schema.remove("oneOf");
    schema.insert("type".to_owned(), "string".into());
    schema.insert("enum".to_owned(), names.into());
    schema.insert("description".to_owned(), text.into());
}

/// Rewrites `anyOf` alternatives of type `null`, because OpenAPI 3.0 does not support that type.
/// The replacement for `{"type": "null"}` is a schema that also accepts only null: it has the type
/// `object`, `nullable: true` and `enum: [null]`. Putting `nullable` next to the value's `$ref`
/// would not work, because `nullable` only applies to a `type` in the same schema. Source: OpenAPI
/// 3.0.3, Schema Object.
fn allow_null(schema: &mut Schema) {
    let Some(Value::Array(choices)) = schema.get_mut("anyOf") else { return };
    for choice in choices {
        if choice["type"] == "null" {
            *choice = json!({"type": "object", "nullable": true, "enum": [null]});
        }
    }
}
