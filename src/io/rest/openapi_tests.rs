//! Tests the OpenAPI description of the API. [`OpenApiDocument`] uses the OpenAPI document as a
//! client would: it looks up the schema of a body and validates values against that schema.

use std::collections::{BTreeMap, BTreeSet};

use api::Api;
use api::http::{HttpMethod, Params, ResponseFormat, Route};
use api::ops::{self, routes};
use api::{Credentials, FrameFilter, Outcome};
use clock::{Duration, WallTime};
use runtime::LocalNode;
use serde_json::{Map, Value, json};
use settings::ServeSettings;

use super::openapi;
use super::servers;

/// The OpenAPI document.
pub(super) struct OpenApiDocument(Value);

impl OpenApiDocument {
    pub(super) fn new(routes: &[Route]) -> Self {
        Self(openapi::document(&routes.iter().collect::<Vec<_>>()))
    }

    /// Returns the schema of a route's request body, if the route accepts a body.
    pub(super) fn request(&self, route: &Route) -> Option<&Value> {
        let operation = &self.0["paths"][route.path][route.verb.name()];
        operation.pointer("/requestBody/content/application~1json/schema")
    }

    /// Returns the schema of a route's response body.
    pub(super) fn response(&self, route: &Route) -> &Value {
        let operation = &self.0["paths"][route.path][route.verb.name()];
        let content = operation["responses"]["200"]["content"].as_object();
        &content.and_then(|content| content.values().next()).expect("an answer")["schema"]
    }

    /// Follows a schema's `$ref`, or returns the schema unchanged if it is not a reference. If the
    /// schema is an `allOf` or `anyOf` list, only the first entry of the list is used.
    fn resolved<'t>(&'t self, schema: &'t Value) -> &'t Value {
        let schema = schema["allOf"].get(0).or(schema["anyOf"].get(0)).unwrap_or(schema);
        let Some(reference) = schema["$ref"].as_str() else { return schema };
        let found = reference.strip_prefix('#').and_then(|pointer| self.0.pointer(pointer));
        found.unwrap_or_else(|| panic!("{reference} leads nowhere"))
    }

    /// Builds an example value that has every field of a schema. By default, strings in the example
    /// are empty, and each array of objects has one element.
    pub(super) fn sample(&self, schema: &Value) -> Value {
        if let Some(example) = schema.get("example") {
            return example.clone();
        }
        if schema["nullable"] == true {
            return Value::Null;
        }
        let schema = self.resolved(schema);
        match schema["type"].as_str() {
            Some("object") => {
                let fields = schema["properties"].as_object().into_iter().flatten();
                fields.map(|(name, schema)| (name.clone(), self.sample(schema))).collect()
            }
            Some("array") => {
                let items = Some(self.sample(&schema["items"])).filter(Value::is_object);
                items.into_iter().collect()
            }
            Some("string") => schema["enum"].get(0).cloned().unwrap_or_else(|| json!("")),
            Some("boolean") => json!(false),
            Some("integer") => json!(0),
            Some("number") => json!(0.0),
            Some(_) | None => Value::Null,
        }
    }

    /// Validates a value against a schema. Returns a description of the mismatch, or `None` if the
    /// value is valid. A value is invalid if it has a field that the schema does not declare.
    pub(super) fn misfit(&self, schema: &Value, value: &Value) -> Option<String> {
        if let Some(choices) = schema["anyOf"].as_array() {
            let misfits = choices.iter().map(|choice| self.misfit(choice, value));
            let misfits: Option<Vec<String>> = misfits.collect();
            return misfits.map(|reasons| reasons.join("; "));
        }
        let schema = self.resolved(schema);
        let is_listed = schema["enum"].as_array().is_none_or(|values| values.contains(value));
        // In OpenAPI 3.0, `nullable` only takes effect in a schema that also specifies `type`.
        if value.is_null() && schema["nullable"] == true && schema["type"].is_string() && is_listed
        {
            return None;
        }
        let is_of_type = match schema["type"].as_str() {
            Some("object") => value.is_object(),
            Some("array") => value.is_array(),
            Some("string") => value.is_string(),
            Some("boolean") => value.is_boolean(),
            Some("integer") => value.is_i64() || value.is_u64(),
            Some("number") => value.is_number(),
            Some(_) | None => schema == &json!({}),
        };
        let is_time = |text: &str| text.parse::<WallTime>().is_ok();
        let is_in_format = schema["format"] != "date-time" || value.as_str().is_some_and(is_time);
        if !(is_of_type && is_listed && is_in_format) {
            return Some(format!("{value} does not fit {schema}"));
        }
        match value {
            Value::Array(items) => {
                items.iter().find_map(|item| self.misfit(&schema["items"], item))
            }
            Value::Object(fields) => self.misfit_in(schema, fields),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
        }
    }

    fn misfit_in(&self, schema: &Value, fields: &Map<String, Value>) -> Option<String> {
        let mut required = schema["required"].as_array().into_iter().flatten();
        let missing = required.find(|name| !fields.contains_key(name.as_str().unwrap_or_default()));
        if let Some(name) = missing {
            return Some(format!("{name} is missing"));
        }
        fields.iter().find_map(|(name, value)| {
            let of_others = || schema.get("additionalProperties");
            match schema["properties"].get(name).or_else(of_others) {
                Some(Value::Bool(true)) => None,
                Some(schema) if schema.is_object() => {
                    self.misfit(schema, value).map(|why| format!("{name}: {why}"))
                }
                Some(_) | None => Some(format!("{name} is not described")),
            }
        })
    }

    /// Calls the `look` callback for every JSON object in the document.
    fn visit<'t>(value: &'t Value, look: &mut impl FnMut(&'t Map<String, Value>)) {
        if let Value::Object(fields) = value {
            look(fields);
            fields.values().for_each(|value| Self::visit(value, look));
        }
        value.as_array().into_iter().flatten().for_each(|item| Self::visit(item, look));
    }
}

#[test]
fn the_description_is_openapi_3_0() {
    let described = OpenApiDocument::new(&routes());
    let document = &described.0;
    for needed in ["/openapi", "/info/title", "/info/version", "/servers/0/url"] {
        assert!(document.pointer(needed).is_some_and(Value::is_string), "{needed}");
    }
    let mut named = BTreeSet::new();
    OpenApiDocument::visit(document, &mut |fields| {
        if fields.contains_key("$ref") {
            assert!(described.resolved(&Value::Object(fields.clone())).is_object());
            named.insert(fields["$ref"].to_string());
            assert_eq!(fields.len(), 1, "nothing counts beside a reference: {fields:?}");
        }
        // OpenAPI 3.0 does not support these JSON Schema keywords.
        for word in ["const", "prefixItems", "examples", "$defs", "$schema"] {
            assert!(!fields.contains_key(word), "{word}: {fields:?}");
        }
        if fields.get("type").is_some_and(|of_type| of_type == "array") {
            assert!(fields["items"].is_object(), "{fields:?}");
        }
        assert!(!fields.get("type").is_some_and(Value::is_array), "{fields:?}");
        let has_effect = !fields.contains_key("nullable") || fields.contains_key("type");
        assert!(has_effect, "`nullable` has no effect without `type`: {fields:?}");
    });
    let schemas = document["components"]["schemas"].as_object().unwrap();
    assert_eq!(schemas.len(), named.len(), "each schema is used");
    assert!(schemas.len() > 60);
}

#[test]
fn schemas_say_what_is_sent() {
    let described = OpenApiDocument::new(&routes());
    let schema = |name: &str| &described.0["components"]["schemas"][name];
    let field = |of: &str, name: &str| schema(of)["properties"][name].clone();
    assert_eq!(schema("TenantInput")["required"], json!(["name"]));
    assert_eq!(schema("Tenant")["required"].as_array().unwrap().len(), 11, "all that it has");
    assert_eq!(schema("UserCreated")["required"], json!(["id"]), "a password only if it is new");
    assert_eq!(
        field("GatewayDetails", "state")["allOf"][0]["$ref"],
        "#/components/schemas/GatewayState"
    );
    assert_eq!(schema("GatewayState")["enum"], json!(["NEVER_SEEN", "ONLINE", "OFFLINE"]));
    let regions = field("DeviceProfileInput", "region")["enum"].clone();
    assert_eq!((&regions[0], &regions[13]), (&json!("EU868"), &json!("ISM2400")));
    let time = field("TenantDetails", "createdAt");
    assert_eq!((&time["format"], &time["nullable"]), (&json!("date-time"), &json!(true)));
    for (of, name) in [("DeviceDetails", "deviceStatus"), ("ActivationDetails", "deviceActivation")]
    {
        let schema = field(of, name);
        assert_eq!(described.misfit(&schema, &Value::Null), None, "{name} can be null");
        assert!(described.misfit(&schema, &json!({})).is_some(), "{name} has required fields");
    }
    assert_eq!(field("QueueItem", "data")["format"], "byte");
    assert_eq!(field("EventItem", "sequence")["format"], "int64");
    assert_eq!(field("Tenant", "tags")["additionalProperties"], json!({"type": "string"}));
    assert_eq!(field("MqttUser", "password"), Value::Null, "no answer has it");
}

/// Requests that populate a fresh node with test objects, as (path, body) pairs. The requests must
/// be sent in the order listed. An empty body, and a collection that is not listed, get the example
/// of the route.
const FILLING: [(&str, &str); 27] = [
    ("/api/applications", r#"{"application": {"name": "office", "tags": {"a": "b"}}}"#),
    (
        "/api/device-profiles",
        r#"{"deviceProfile": {"name": "room-sensor", "region": "EU868", "supportsOtaa": true,
        "deviceId": "00000000-0000-4000-8000-000000000001", "model": {"name": "room-sensor",
        "vendor": {"id": "00000000-0000-4000-8000-000000000002", "name": "room-sensor"}},
        "appLayerParams": {"ts004Version": "TS004_V100", "ts005Version": "TS005_V100"},
        "uplinkInterval": 600,
        "measurements": {"t": {"name": "Temperature", "kind": "GAUGE"}}}}"#,
    ),
    (
        "/api/devices",
        r#"{"device": {"devEui": "70b3d57ed0001234", "applicationId": "office",
        "deviceProfileId": "room-sensor"}}"#,
    ),
    (
        "/api/devices/{devEui}/keys",
        r#"{"deviceKeys": {"nwkKey": "00112233445566778899aabbccddeeff",
        "genAppKey": "ffeeddccbbaa99887766554433221100"}}"#,
    ),
    (
        "/api/devices/{devEui}/activate",
        r#"{"deviceActivation": {"devAddr": "01020304",
        "nwkSEncKey": "00112233445566778899aabbccddeeff",
        "appSKey": "ffeeddccbbaa99887766554433221100"}}"#,
    ),
    ("/api/devices/{devEui}/queue", r#"{"queueItem": {"fPort": 10, "data": "AQI="}}"#),
    ("/api/devices/{devEui}/get-random-dev-addr", "{}"),
    ("/api/devices/{devEui}/get-next-f-cnt-down", "{}"),
    (
        "/api/v1/devices/import-many",
        r#"{"devices": [{"device": {"devEui": "70b3d57ed0001234", "name": "room-5"}}]}"#,
    ),
    ("/api/gateways", r#"{"gateway": {"gatewayId": "0016c001ff10a235", "name": "roof"}}"#),
    (
        "/api/users",
        r#"{"user": {"email": "anna", "isActive": true}, "tenants": [{"tenantId": "tern"}]}"#,
    ),
    ("/api/v1/users/{id}/reset-password", "{}"),
    ("/api/internal/api-keys", r#"{"apiKey": {"name": "importer", "isAdmin": true}}"#),
    (
        "/api/applications/{id}/integrations/http",
        r#"{"integration": {"eventEndpointUrl": "http://127.0.0.1:1"}}"#,
    ),
    (
        "/api/v1/integrations",
        r#"{"integration": {"applicationId": "office", "name": "a", "url": "http://127.0.0.1:1"}}"#,
    ),
    (
        "/api/applications/{id}/integrations/influxdb",
        r#"{"integration": {"endpoint": "http://127.0.0.1:1"}}"#,
    ),
    (
        "/api/applications/{id}/integrations/thingsboard",
        r#"{"integration": {"server": "http://127.0.0.1:1"}}"#,
    ),
    ("/api/v1/integrations/{id}/test", "{}"),
    ("/api/v1/mqtt-users", r#"{"mqttUser": {"name": "dashboard", "all": true}}"#),
    ("/api/multicast-groups", ""),
    ("/api/multicast-groups/{id}/devices", ""),
    ("/api/multicast-groups/{id}/gateways", ""),
    ("/api/multicast-groups/{id}/queue", ""),
    ("/api/fuota-deployments", ""),
    ("/api/fuota-deployments/{id}/devices", ""),
    ("/api/fuota-deployments/{id}/gateways", ""),
    ("/api/fuota-deployments/{id}/start", "{}"),
];

/// Makes the API call that an HTTP route maps to, and validates the node's response against the
/// route's schema. `ids` holds the ID of the newest object for each OpenAPI tag.
async fn call_route(
    api: &Api,
    described: &OpenApiDocument,
    ids: &mut BTreeMap<&str, String>,
    route: &Route,
    body: &str,
) {
    let title = format!("{} {}", route.verb.name(), route.path);
    let body: Value = serde_json::from_str(body).unwrap();
    if let Some(schema) = described.request(route) {
        assert_eq!(described.misfit(schema, &body), None, "{title} takes {body}");
    }
    let tag = openapi::tag(route.path);
    let path = [
        ("id", ids.get(tag).map_or("", String::as_str)),
        ("userId", "anna"),
        ("devEui", "70b3d57ed0001234"),
        ("gatewayId", "0016c001ff10a235"),
        ("tenantId", "acme"),
        ("relayId", "aabbccdd"),
        ("name", "dashboard"),
    ];
    let mut params = Params { body: body.as_object().unwrap().clone(), ..Params::default() };
    params.path = path.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let query = [("limit", "10"), ("isAdmin", "true")];
    params.query = query.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let outcome =
        api.call(Credentials::Local, (route.build)(&params).unwrap()).await.expect(&title);
    let response = match (&outcome, route.form) {
        (Outcome::Members(cluster), ResponseFormat::Servers) => servers::list(cluster),
        _ => serde_json::to_value(&outcome).unwrap(),
    };
    let misfit = described.misfit(described.response(route), &response);
    assert_eq!(misfit, None, "{title} answers {response}");
    let id = response["id"].as_str().or(response["netId"].as_str());
    if let (HttpMethod::Post, Some(id)) = (route.verb, id) {
        ids.insert(tag, id.to_owned());
    }
}

/// Lets the registered gateway hear a join-request of an unknown device. Returns the frame's ID.
async fn refused_frame(node: &LocalNode, api: &Api) -> String {
    let heard = json!({"rxpk": [{"tmst": 1, "freq": 868.1, "chan": 0, "rfch": 0, "stat": 1,
        "modu": "LORA", "datr": "SF7BW125", "codr": "4/5", "rssi": -60, "lsnr": 9.0, "size": 23,
        "data": "AAEBAQEBAQEBAgICAgICAgIDAAQEBAQ="}]});
    let gateway = 0x0016_c001_ff10_a235_u64.to_be_bytes();
    let datagram = [&[2, 0, 1, 0][..], &gateway, heard.to_string().as_bytes()].concat();
    let socket = tokio::net::UdpSocket::bind(("127.0.0.1", 0)).await.unwrap();
    socket.send_to(&datagram, node.addresses().gateways[0]).await.unwrap();
    for _ in 0..600 {
        let list = ops::ListFrames(FrameFilter::default()).into();
        if let Ok(Outcome::Frames(mut page)) = api.call(Credentials::Local, list).await
            && let Some(frame) = page.frames.pop()
        {
            assert!(frame.fields.is_some() && frame.receptions.len() == 1, "{frame:?}");
            return frame.id;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("the node has no record of the frame");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_of_a_node_fit_their_schemas() {
    let routes = routes();
    let described = OpenApiDocument::new(&routes);
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let settings = ServeSettings { region: "EU868".into(), ..ServeSettings::on_loopback(data) };
    let node = runtime::start(&settings, None).await.unwrap().handle;
    let api = Api::new(node.backend());
    let mut ids = BTreeMap::new();
    for (path, body) in FILLING {
        let route = routes.iter().find(|one| (one.verb, one.path) == (HttpMethod::Post, path));
        let body = if body.is_empty() { route.unwrap().body_example().unwrap() } else { body };
        call_route(&api, &described, &mut ids, route.unwrap(), body).await;
    }
    let is_collection = |path: &str| {
        let item = format!("{path}/{{");
        routes.iter().any(|one| one.verb == HttpMethod::Get && one.path.starts_with(&item))
    };
    for route in routes.iter().filter(|one| one.verb == HttpMethod::Post && is_collection(one.path))
    {
        if FILLING.iter().all(|(path, _)| *path != route.path) {
            let body = route.body_example().expect("a collection has an example");
            call_route(&api, &described, &mut ids, route, body).await;
        }
    }
    let adds = |one: &&Route| one.verb == HttpMethod::Put && one.path.ends_with("{relayId}");
    let route = routes.iter().find(adds).unwrap();
    call_route(&api, &described, &mut ids, route, route.body_example().unwrap()).await;
    let is_asked = |route: &&Route| match route.form {
        ResponseFormat::Json
        | ResponseFormat::Events
        | ResponseFormat::Health
        | ResponseFormat::Servers => route.verb == HttpMethod::Get,
        ResponseFormat::Metrics
        | ResponseFormat::BackendInterfaces
        | ResponseFormat::EventStream
        | ResponseFormat::WatchStream
        | ResponseFormat::FrameStream
        | ResponseFormat::SetCookie
        | ResponseFormat::ClearCookie
        | ResponseFormat::WebSettings
        | ResponseFormat::OpenApi
        | ResponseFormat::ImportProgress
        | ResponseFormat::DevicesCsv
        | ResponseFormat::GraphCsv
        | ResponseFormat::FramesCsv
        | ResponseFormat::AuditCsv
        | ResponseFormat::ToProvider
        | ResponseFormat::FromProvider
        | ResponseFormat::DevicesJsonLines
        | ResponseFormat::Backup => false,
    };
    ids.insert(openapi::tag("/api/v1/frames/{id}"), refused_frame(&node, &api).await);
    // The profile, its model and its maker have this name.
    ids.insert("device-profiles", "room-sensor".to_owned());
    for route in routes.iter().filter(is_asked) {
        call_route(&api, &described, &mut ids, route, "{}").await;
    }
    node.stop().await;
}
