//! ChirpStack's paths for the one integration of each kind that an application has there. Here
//! these are the integrations named `http`, `influxdb` and `thingsboard`. Further URLs of the first
//! are `http-2` and so on, so that each has its own position. Those that are made here send only
//! ChirpStack's fields.
//!
//! Sources: `api/proto/api/application.proto` and `chirpstack/src/integration/influxdb.rs` of
//! chirpstack/chirpstack.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use integration::target;
use integration::url::{Url, encode};
use store::Command;
use store::integrations::OF_APPLICATION_MAX;

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{Params, schema};
use crate::wire::{
    self, Empty, HttpIntegrationDetails, InfluxDbIntegrationDetails, IntegrationKind, List,
    ThingsBoardIntegrationDetails,
};

/// Each kind with the name of its integration, and its name in ChirpStack's list.
const KINDS: [(IntegrationKind, &str, &str); 3] = [
    (IntegrationKind::Http, "http", "HTTP"),
    (IntegrationKind::InfluxDb, "influxdb", "INFLUX_DB"),
    (IntegrationKind::ThingsBoard, "thingsboard", "THINGS_BOARD"),
];

fn names_of(kind: IntegrationKind) -> Vec<String> {
    let first = KINDS.iter().find(|one| one.0 == kind).map_or("", |one| one.1);
    let more = (2..=OF_APPLICATION_MAX).filter(|_| kind == IntegrationKind::Http);
    [first.to_owned()].into_iter().chain(more.map(|number| format!("{first}-{number}"))).collect()
}

/// List the kinds of integration that an application has.
#[endpoint(PerObject, Read, GET "/api/applications/{id}/integrations" {
    summary: "The kinds of integration, as in ChirpStack.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn list_integration_kinds(
    cx: RequestContext,
    id: String,
) -> ApiResult<List<wire::IntegrationListItem>> {
    cx.application(&id)?;
    let kinds = KINDS.iter().filter(|one| cx.integrations_of_kind(&id, one.0).is_ok());
    let kinds = kinds.map(|one| one.2).chain(["MQTT_GLOBAL"]);
    let result: Vec<_> = kinds.map(|it| wire::IntegrationListItem { kind: it.into() }).collect();
    Ok(List { total_count: result.len().try_into().unwrap_or(0), result })
}

/// Add or change the integration of one kind.
#[derive(Clone, Debug)]
pub struct SetIntegrationOfKind {
    /// Its application, kind, URLs, headers and encoding.
    pub integration: Box<wire::Integration>,
    /// Whether it is added.
    pub is_new: bool,
}

impl SetIntegrationOfKind {
    fn new(params: &Params, is_new: bool, one: wire::Integration) -> Self {
        let integration = Box::new(wire::Integration { application_id: params.path("id"), ..one });
        Self { integration, is_new }
    }

    fn http(params: &Params, is_new: bool) -> ApiResult<Self> {
        let wire::HttpIntegration { headers, encoding, event_endpoint_url: url, .. } =
            params.needed("integration")?;
        Ok(Self::new(
            params,
            is_new,
            wire::Integration { url, headers, encoding, ..Default::default() },
        ))
    }

    fn thingsboard(params: &Params, is_new: bool) -> ApiResult<Self> {
        let wire::ThingsBoardIntegration { server: url, .. } = params.needed("integration")?;
        let kind = IntegrationKind::ThingsBoard;
        Ok(Self::new(params, is_new, wire::Integration { kind, url, ..Default::default() }))
    }

    fn influxdb(params: &Params, is_new: bool) -> ApiResult<Self> {
        let one: wire::InfluxDbIntegration = params.needed("integration")?;
        let login =
            (!one.username.is_empty()).then(|| format!("{}:{}", one.username, one.password));
        let nanoseconds = "nanosecond".to_owned();
        let (query, scheme, secret) = match one.version.as_str() {
            "" | "INFLUXDB_1" => {
                let login = login.map(|it| STANDARD.encode(it)).unwrap_or_default();
                ([("db", one.db), ("rp", one.retention_policy_name)], "Basic", login)
            }
            "INFLUXDB_2" => {
                ([("org", one.organization), ("bucket", one.bucket)], "Token", one.token)
            }
            "INFLUXDB_3" => ([("db", one.db), ("precision", nanoseconds)], "Bearer", one.token),
            _ => return Err(ApiError::invalid("version", "INFLUXDB_1, INFLUXDB_2 or INFLUXDB_3")),
        };
        let mut url = one.endpoint.trim().to_owned();
        for (name, value) in query.iter().filter(|(_, value)| !value.is_empty()) {
            let mark = if url.contains('?') { '&' } else { '?' };
            url = format!("{url}{mark}{name}={}", encode(value));
        }
        let header =
            (!secret.is_empty()).then(|| ("Authorization".into(), format!("{scheme} {secret}")));
        let (kind, headers) = (IntegrationKind::InfluxDb, header.into_iter().collect());
        Ok(Self::new(
            params,
            is_new,
            wire::Integration { kind, url, headers, ..Default::default() },
        ))
    }
}

#[endpoint(PerObject, Write, POST "/api/applications/{id}/integrations/http" {
    summary: "Add the integration `http`.",
    body: schema::<HttpIntegrationDetails>,
    example: r#"{"integration": {"eventEndpointUrl": "https://example.org/events"}}"#,
    parse: |params| Self::http(params, true),
}, PUT "/api/applications/{id}/integrations/http" {
    summary: "Change the integration `http`.",
    body: schema::<HttpIntegrationDetails>,
    parse: |params| Self::http(params, false),
}, POST "/api/applications/{id}/integrations/influxdb" {
    summary: "Add the integration `influxdb`.",
    body: schema::<InfluxDbIntegrationDetails>,
    example: r#"{"integration": {"endpoint": "https://example.org/write", "db": "a"}}"#,
    parse: |params| Self::influxdb(params, true),
}, PUT "/api/applications/{id}/integrations/influxdb" {
    summary: "Change it.",
    body: schema::<InfluxDbIntegrationDetails>,
    parse: |params| Self::influxdb(params, false),
}, POST "/api/applications/{id}/integrations/thingsboard" {
    summary: "Add the integration `thingsboard`.",
    body: schema::<ThingsBoardIntegrationDetails>,
    example: r#"{"integration": {"server": "https://example.org"}}"#,
    parse: |params| Self::thingsboard(params, true),
}, PUT "/api/applications/{id}/integrations/thingsboard" {
    summary: "Change it.",
    body: schema::<ThingsBoardIntegrationDetails>,
    parse: |params| Self::thingsboard(params, false),
})]
async fn set_integration_of_kind(
    cx: RequestContext,
    call: SetIntegrationOfKind,
) -> ApiResult<Empty> {
    let SetIntegrationOfKind { integration, is_new } = call;
    let (given, mut names) = (&*integration, names_of(integration.kind));
    cx.application_to_change(&given.application_id)?;
    let mut olds = match (cx.integrations_of_kind(&given.application_id, given.kind), is_new) {
        (Ok(_), true) => {
            return Err(ApiError::AlreadyExists(format!(
                "there is an integration `{}` already",
                names[0]
            )));
        }
        (Err(ApiError::NotFound(_)), true) => Vec::new(),
        (found, _) => found?,
    };
    let mut urls: Vec<_> = given.url.splitn(names.len(), ',').map(str::trim).collect();
    names.retain(|name| olds.iter().all(|old| old.name != *name));
    // A URL that stays keeps its position.
    urls.sort_by_key(|url| olds.iter().all(|old| old.url != *url));
    let mut commands = Vec::new();
    for url in urls {
        let at = olds.iter().position(|old| old.url == url).or((!olds.is_empty()).then_some(0));
        let new = || wire::Integration { name: names.remove(0), is_strict: true, ..given.clone() };
        let (headers, encoding) = (given.headers.clone(), given.encoding.clone());
        let old = at.map_or_else(new, |at| olds.remove(at));
        let one = wire::Integration { url: url.to_owned(), headers, encoding, ..old };
        commands.push(match at {
            Some(_) => cx.integration_update(one, None)?,
            None => cx.integration_creation(cx.new_id(), one)?,
        });
    }
    commands.extend(deletions(&olds));
    cx.commit(commands).await
}

fn deletions(all: &[wire::Integration]) -> Vec<Command> {
    all.iter().filter_map(|one| one.id.parse().ok()).map(Command::DeleteIntegration).collect()
}

/// Show the HTTP integration.
#[endpoint(PerObject, Read, GET "/api/applications/{id}/integrations/http" {
    summary: "The integration `http`.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_http_integration(cx: RequestContext, id: String) -> ApiResult<HttpIntegrationDetails> {
    let mut all = cx.integrations_of_kind(&id, IntegrationKind::Http)?;
    let event_endpoint_url = all.iter().map(|one| one.url.as_str()).collect::<Vec<_>>().join(",");
    let wire::Integration { application_id, headers, encoding, .. } = all.swap_remove(0);
    let integration =
        wire::HttpIntegration { application_id, headers, encoding, event_endpoint_url };
    Ok(HttpIntegrationDetails { integration })
}

/// Show the InfluxDB integration.
#[endpoint(PerObject, Read, GET "/api/applications/{id}/integrations/influxdb" {
    summary: "The integration `influxdb`.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_influx_db_integration(
    cx: RequestContext,
    id: String,
) -> ApiResult<InfluxDbIntegrationDetails> {
    let one = cx.integrations_of_kind(&id, IntegrationKind::InfluxDb)?.swap_remove(0);
    let url = Url::parse(target::Kind::InfluxDb, &one.url).map_err(ApiError::Conflict)?;
    let parameter = |name: &str| url.query.get(name).cloned().unwrap_or_default();
    let header = one.headers.iter().find(|(name, _)| name.eq_ignore_ascii_case("authorization"));
    let (scheme, secret) = header.and_then(|(_, it)| it.split_once(' ')).unwrap_or_default();
    let login = user_text::base64(secret).filter(|_| scheme == "Basic").unwrap_or_default();
    let login = String::from_utf8_lossy(&login);
    let (username, password) = login.split_once(':').unwrap_or_default();
    let version = match (url.query.contains_key("bucket"), parameter("precision").as_str()) {
        (true, _) => "INFLUXDB_2",
        (false, "nanosecond") => "INFLUXDB_3",
        (false, _) => "INFLUXDB_1",
    };
    let integration = wire::InfluxDbIntegration {
        application_id: one.application_id.clone(),
        endpoint: one.url.split('?').next().unwrap_or_default().to_owned(),
        version: version.to_owned(),
        db: parameter("db"),
        username: username.to_owned(),
        password: password.to_owned(),
        retention_policy_name: parameter("rp"),
        token: if scheme == "Basic" { "" } else { secret }.to_owned(),
        organization: parameter("org"),
        bucket: parameter("bucket"),
    };
    Ok(InfluxDbIntegrationDetails { integration })
}

/// Show the ThingsBoard integration.
#[endpoint(PerObject, Read, GET "/api/applications/{id}/integrations/thingsboard" {
    summary: "The integration `thingsboard`.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_things_board_integration(
    cx: RequestContext,
    id: String,
) -> ApiResult<ThingsBoardIntegrationDetails> {
    let wire::Integration { application_id, url: server, .. } =
        cx.integrations_of_kind(&id, IntegrationKind::ThingsBoard)?.swap_remove(0);
    let integration = wire::ThingsBoardIntegration { application_id, server };
    Ok(ThingsBoardIntegrationDetails { integration })
}

/// Delete an application's integration of one kind.
#[endpoint(PerObject, Write, DELETE "/api/applications/{id}/integrations/http" {
    summary: "Delete the integration `http`.",
    parse: |params| Ok(Self(params.path("id"), IntegrationKind::Http)),
}, DELETE "/api/applications/{id}/integrations/influxdb" {
    summary: "Delete `influxdb`.",
    parse: |params| Ok(Self(params.path("id"), IntegrationKind::InfluxDb)),
}, DELETE "/api/applications/{id}/integrations/thingsboard" {
    summary: "Delete `thingsboard`.",
    parse: |params| Ok(Self(params.path("id"), IntegrationKind::ThingsBoard)),
})]
async fn delete_integration_of_kind(
    cx: RequestContext,
    id: String,
    kind: IntegrationKind,
) -> ApiResult<Empty> {
    cx.application_to_change(&id)?;
    cx.commit(deletions(&cx.integrations_of_kind(&id, kind)?)).await
}

impl RequestContext {
    /// Returns at least one, in the order of their names.
    fn integrations_of_kind(
        &self,
        application: &str,
        kind: IntegrationKind,
    ) -> ApiResult<Vec<wire::Integration>> {
        let (id, names) = (self.application(application)?.id, names_of(kind));
        let own = self
            .state
            .integrations()
            .filter(|one| one.application_id == id && names.contains(&one.name));
        let all = own.map(|one| Ok(self.integration_to_wire(one)?.integration));
        let mut all: Vec<_> = all.collect::<ApiResult<_>>()?;
        all.retain(|one| one.kind == kind);
        all.sort_by(|one, other| one.name.cmp(&other.name));
        let none =
            || ApiError::NotFound(format!("this application has no integration `{}`", names[0]));
        Some(all).filter(|all| !all.is_empty()).ok_or_else(none)
    }
}
