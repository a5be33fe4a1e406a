//! Handles HTTP requests: identifies the caller, parses the request, and calls the node.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use api::http::{HttpMethod, Params, ResponseFormat, Route};
use api::wire::{ListQuery, STALE_HEADER};
use api::{ApiError, Channel, Credentials, Operation, Outcome, ops};
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::ws::WebSocketUpgrade;
use axum::extract::{FromRequestParts, Query, RawPathParams};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Request, Response, StatusCode, header};
use axum::routing::{MethodRouter, delete, get, post, put};
use secrets::Secret;

use super::cookie::CookieNames;
use super::json::parse_body;
use super::listener::HttpSettings;
use super::metrics::HttpMetrics;
use super::page::{self, Page};
use super::response::{error_response, json_response, outcome_response, plain_error, with_type};
use super::upload::{self, UnreadFile};
use super::{
    audit_file, backup, basic_auth, cookie, export_file, grpc, history_file, openapi, servers,
    sign_on, stale, stream, websocket,
};
use crate::node_handle::{CallResult, NodeHandle};

/// Maximum size of a request body, in bytes.
pub(super) const BODY_BYTES_MAX: usize = 1 << 20;
/// The same for a body with a firmware image, which base64 makes a third longer.
const FIRMWARE_BODY_BYTES_MAX: usize = 2 << 20;
/// Timeout for an API call to the node. If a write request times out, it is unknown whether the
/// change was applied.
pub(super) const CALL_TIME_MAX: Duration = Duration::from_secs(30);
/// Timeout for a long-polling request (a request with `wait`). If no event occurs before the
/// timeout, the response is an empty page.
const WAIT_TIME_MAX: Duration = Duration::from_secs(25);

/// The listener through which a request arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// The request arrived over TCP from this IP address.
    Network(IpAddr),
    /// The request arrived over the Unix socket in the data folder. The client runs either as the
    /// same user as the server or as root.
    Socket,
}

/// State that is shared by all HTTP request handlers.
#[derive(Debug)]
pub(super) struct App {
    pub(super) node: NodeHandle,
    pub(super) counts: HttpMetrics,
    pub(super) routes: Vec<Arc<Route>>,
    pub(super) body_time_max: Duration,
    /// How long a WebSocket can be idle before the server sends a ping.
    pub(super) ping_every: Duration,
    pub(super) page: Page,
    /// Whether the last read was answered without a quorum.
    pub(super) reads_locally: AtomicBool,
}

impl App {
    /// Creates the web layer of a node.
    pub(super) fn new(node: NodeHandle, settings: &HttpSettings) -> Arc<Self> {
        let routes = ops::routes().into_iter().map(Arc::new).collect();
        let HttpSettings { body_time_max, ping_every, .. } = *settings;
        Arc::new(Self {
            node,
            counts: HttpMetrics::default(),
            routes,
            body_time_max,
            ping_every,
            page: settings.page.clone(),
            reads_locally: AtomicBool::new(false),
        })
    }

    /// Counts a rejected request, and reports it in the node's activity feed (the live view),
    /// subject to a rate limit. Routine errors such as `not_found` are only counted, not reported.
    pub(super) fn refuse(&self, reason: &'static str) {
        self.counts.refused(reason);
        if matches!(reason, "not_found" | "already_exists" | "conflict" | "connection_broken") {
            return;
        }
        if let Some(count) = self.counts.should_report(reason) {
            let node = self.node.clone();
            let reason = reason.replace('_', " ");
            // Send the report to the node from a separate task, so that the HTTP response is not
            // delayed. Ignore errors: at worst, the node's activity feed misses one line.
            tokio::spawn(async move {
                let note = Operation::from(ops::NoteRefusals { reason, count });
                let _ = node.call(Credentials::Local, note).await;
            });
        }
    }
}

/// Builds an axum router with all API routes and the files of the web page.
pub(super) fn router(app: &Arc<App>) -> Router {
    let mut router = page::add_routes(Router::new(), app);
    for route in &app.routes {
        let (app, own) = (Arc::clone(app), Arc::clone(route));
        let handler = move |request: Request<Body>| respond(app, own, request);
        let method: MethodRouter = match route.verb {
            HttpMethod::Get => get(handler),
            HttpMethod::Post => post(handler),
            HttpMethod::Put => put(handler),
            HttpMethod::Delete => delete(handler),
        };
        router = router.route(route.path, method);
    }
    router = grpc::add_routes(router, app);
    let (unknown, method) = (Arc::clone(app), Arc::clone(app));
    router
        .fallback(move || async move {
            unknown.refuse("unknown_path");
            plain_error(StatusCode::NOT_FOUND, 5, "there is no such path: see /openapi.json")
        })
        .method_not_allowed_fallback(move || async move {
            method.refuse("unknown_method");
            let text = "this path has other methods: see /openapi.json";
            plain_error(StatusCode::METHOD_NOT_ALLOWED, 12, text)
        })
}

async fn respond(app: Arc<App>, route: Arc<Route>, mut request: Request<Body>) -> Response<Body> {
    let (begun, mut waits) = (Instant::now(), false);
    let file = UnreadFile::take(&route, &mut request, app.body_time_max);
    let mut response = match translate(&app, &route, request).await {
        Ok(request) => {
            waits = file.is_some() || request.operation.timeout_response().is_some();
            match file {
                Some(file) => upload::respond(&app, request, file).await,
                None => execute(&app, &route, request).await,
            }
        }
        Err(Refused::Api(error)) => {
            app.refuse(error.reason());
            error_response(&error)
        }
        Err(Refused::Web(status, reason)) => {
            app.refuse(reason);
            plain_error(status, 8, &reason.replace('_', " "))
        }
    };
    basic_auth::offer(&route, &mut response);
    let took = (!waits).then(|| begun.elapsed());
    app.counts.record_request(route.verb.name(), route.path, response.status().as_u16(), took);
    response
}

/// A validated request, together with the API operation that it maps to.
pub(super) struct ApiRequest {
    pub(super) credentials: Credentials,
    pub(super) operation: Operation,
    pub(super) is_sse: bool,
    pub(super) cookies: CookieNames,
    /// The handle for upgrading the connection to a WebSocket, if the client requested an upgrade.
    pub(super) upgrade: Option<WebSocketUpgrade>,
}

enum Refused {
    Api(ApiError),
    Web(StatusCode, &'static str),
}

impl From<ApiError> for Refused {
    fn from(error: ApiError) -> Self {
        Self::Api(error)
    }
}

async fn translate(
    app: &App,
    route: &Route,
    request: Request<Body>,
) -> Result<ApiRequest, Refused> {
    let (mut parts, body) = request.into_parts();
    let origin = parts.extensions.get::<Origin>().copied();
    let credentials = credentials(route, &parts, origin, Channel::Rest)?;
    let mut params = Params::default();
    let path = RawPathParams::from_request_parts(&mut parts, &()).await;
    let path = path.map_err(|_| ApiError::invalid("path", "this is not UTF-8"))?;
    for (name, value) in &path {
        params.path.insert(name.to_owned(), value.to_owned());
    }
    let query = Query::<Vec<(String, String)>>::try_from_uri(&parts.uri);
    let query = query.map_err(|_| ApiError::invalid("query", "this is no query"))?;
    params.set_query(query.0)?;
    if let Some(after) = parts.headers.get("last-event-id").and_then(|id| id.to_str().ok()) {
        params.query.entry("after".into()).or_insert_with(|| after.to_owned());
    }
    if route.verb.has_body() {
        params.body = {
            let bytes_max = body_bytes_max(app, route, &credentials).await?;
            let bytes = read_body(body, &parts.headers, bytes_max, app.body_time_max).await?;
            parse_body(&bytes, bytes_max)?
        };
    }
    let accepts = parts.headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok());
    let is_sse = accepts.is_some_and(|accept| accept.contains("text/event-stream"));
    let mut operation = (route.build)(&params)?;
    if let Operation::FinishSignOn(call) = &mut operation {
        call.flow = cookie::flow(&parts.headers);
    }
    if let Operation::TakeRoamingMessage(call) = &mut operation {
        call.token = partner_token(&parts.headers);
    }
    let upgrade = match route.form == ResponseFormat::Events
        && parts.headers.contains_key(header::UPGRADE)
    {
        true => {
            let upgrade = WebSocketUpgrade::from_request_parts(&mut parts, &()).await;
            Some(upgrade.map_err(|_| Refused::Web(StatusCode::BAD_REQUEST, "not_a_websocket"))?)
        }
        false => None,
    };
    let cookies = if matches!(route.form, ResponseFormat::SetCookie | ResponseFormat::FromProvider)
    {
        CookieNames::for_login(&parts)
    } else if route.form == ResponseFormat::ClearCookie {
        CookieNames::for_logout(&parts.headers)
    } else {
        CookieNames::default()
    };
    Ok(ApiRequest { credentials, operation, is_sse, cookies, upgrade })
}

/// Returns the token of a roaming partner. Its server may be able to send it only as the password
/// of a Basic login, or without a scheme.
fn partner_token(headers: &HeaderMap) -> Secret {
    let given = headers.get(header::AUTHORIZATION).and_then(|given| given.to_str().ok());
    let given = given.unwrap_or_default().trim();
    let (scheme, token) = given.split_once(' ').unwrap_or(("", given));
    let login = secrets::basic_login(token.trim()).filter(|_| scheme.eq_ignore_ascii_case("basic"));
    login.map_or_else(|| Secret::new(token.trim().to_owned()), |(_, password)| password)
}

/// Returns how long the body of a request may be. Only a known caller gets room for firmware.
async fn body_bytes_max(
    app: &App,
    route: &Route,
    credentials: &Credentials,
) -> Result<usize, ApiError> {
    if !route.has_firmware {
        return Ok(BODY_BYTES_MAX);
    }
    let count = ops::ListFuotaDeployments(ListQuery::default());
    stale::call(app, credentials.clone(), count.into()).await.0?;
    Ok(FIRMWARE_BODY_BYTES_MAX)
}

async fn read_body(
    body: Body,
    headers: &HeaderMap,
    bytes_max: usize,
    time_max: Duration,
) -> Result<bytes::Bytes, Refused> {
    let length = headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok());
    let length = length.and_then(|length| length.parse::<usize>().ok());
    if length.is_some_and(|length| length > bytes_max) {
        return Err(Refused::Web(StatusCode::PAYLOAD_TOO_LARGE, "body_too_large"));
    }
    match tokio::time::timeout(time_max, to_bytes(body, bytes_max)).await {
        Ok(Ok(bytes)) => Ok(bytes),
        Ok(Err(_)) => Err(Refused::Web(StatusCode::PAYLOAD_TOO_LARGE, "body_too_large")),
        Err(_) => Err(Refused::Web(StatusCode::REQUEST_TIMEOUT, "body_too_slow")),
    }
}

/// Extracts the credentials from a request. Bearer tokens are accepted both over TCP and over the
/// Unix socket. A request that arrives over the Unix socket without a token is treated as coming
/// from the local operator. A bearer token wins over a cookie.
pub(super) fn credentials(
    route: &Route,
    request: &Parts,
    origin: Option<Origin>,
    channel: Channel,
) -> Result<Credentials, ApiError> {
    let (shown, is_of_page) = shown_credentials(route, request)?;
    Ok(match origin {
        Some(Origin::Network(from)) => {
            shown.via(if is_of_page { Channel::Page } else { channel }, from)
        }
        Some(Origin::Socket) if matches!(shown, Credentials::Anonymous) => Credentials::Local,
        Some(Origin::Socket) | None => shown,
    })
}

/// Also returns whether the request uses or sets the cookie of the web page.
fn shown_credentials(route: &Route, request: &Parts) -> Result<(Credentials, bool), ApiError> {
    let headers = &request.headers;
    let given = headers.get(header::AUTHORIZATION);
    let given = given.or_else(|| headers.get("grpc-metadata-authorization"));
    let given = given.map(|given| {
        let text = given.to_str().unwrap_or("").trim();
        text.split_once(' ').unwrap_or(("", text))
    });
    let is_bearer = given.is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    // Behind a proxy with a login of its own, a browser sends `Authorization: Basic`, too.
    let in_cookie = cookie::token(headers).filter(|_| !is_bearer && !route.is_public);
    let changes_cookie =
        matches!(route.form, ResponseFormat::SetCookie | ResponseFormat::ClearCookie);
    if in_cookie.is_some() || changes_cookie {
        cookie::check_origin(request)?;
    }
    if let Some(token) = in_cookie {
        return Ok((Credentials::Bearer(Secret::new(token.to_owned())), true));
    }
    let Some((scheme, token)) = given.filter(|_| is_bearer || !route.is_public) else {
        let is_of_page = changes_cookie || route.form == ResponseFormat::FromProvider;
        return Ok((Credentials::Anonymous, is_of_page));
    };
    let token = token.trim();
    if scheme.eq_ignore_ascii_case("basic") && basic_auth::is_taken_by(route) {
        return Ok((basic_auth::credentials(token)?, false));
    }
    if !is_bearer || token.is_empty() || token.len() > 1_024 {
        let why = "give a token: Authorization: Bearer TOKEN".to_owned();
        return Err(ApiError::Unauthenticated(why));
    }
    Ok((Credentials::Bearer(Secret::new(token.to_owned())), false))
}

async fn execute(app: &Arc<App>, route: &Route, request: ApiRequest) -> Response<Body> {
    match route.form {
        ResponseFormat::OpenApi => {
            let routes: Vec<&Route> = app.routes.iter().map(AsRef::as_ref).collect();
            return json_response(StatusCode::OK, openapi::text(&routes));
        }
        ResponseFormat::EventStream | ResponseFormat::WatchStream | ResponseFormat::FrameStream => {
            return stream::respond(app, request).await;
        }
        ResponseFormat::WebSettings => return app.page.settings(),
        ResponseFormat::Backup => return backup::respond(app, request).await,
        ResponseFormat::DevicesCsv | ResponseFormat::DevicesJsonLines => {
            return export_file::respond(app, route.form, request).await;
        }
        ResponseFormat::GraphCsv | ResponseFormat::FramesCsv => {
            return history_file::respond(app, request).await;
        }
        ResponseFormat::AuditCsv => return audit_file::respond(app, request).await,
        ResponseFormat::ToProvider | ResponseFormat::FromProvider => {
            return sign_on::respond(app, request).await;
        }
        ResponseFormat::Events if request.upgrade.is_some() => {
            return websocket::respond(app, request).await;
        }
        ResponseFormat::Events
        | ResponseFormat::Json
        | ResponseFormat::ImportProgress
        | ResponseFormat::SetCookie
        | ResponseFormat::ClearCookie
        | ResponseFormat::Health
        | ResponseFormat::Servers
        | ResponseFormat::BackendInterfaces
        | ResponseFormat::Metrics => {}
    }
    let next = request.operation.timeout_response();
    let limit = if next.is_some() { WAIT_TIME_MAX } else { CALL_TIME_MAX };
    let is_list = request.operation.kind().is_list();
    let called = stale::call(app, request.credentials, request.operation);
    let (result, is_stale) = match tokio::time::timeout(limit, called).await {
        Ok(result) => result,
        Err(_) => match next {
            Some(page) => return json_response(StatusCode::OK, page.to_string().into_bytes()),
            None => (Err(ApiError::UnknownOutcome), false),
        },
    };
    let mut response = response_to(app, route, result, is_list, &request.cookies).await;
    // Also after an error: without a quorum, a logout at least holds in this browser.
    if route.form == ResponseFormat::ClearCookie {
        request.cookies.clear(&mut response);
    }
    if is_stale {
        response.headers_mut().insert(STALE_HEADER, HeaderValue::from_static("true"));
    }
    response
}

/// Converts the result of an API call into an HTTP response.
async fn response_to(
    app: &App,
    route: &Route,
    result: CallResult,
    is_list: bool,
    cookies: &CookieNames,
) -> Response<Body> {
    match result {
        Err(error) => {
            app.refuse(error.reason());
            error_response(&error)
        }
        Ok(Outcome::Login(login)) if route.form == ResponseFormat::SetCookie => cookies.set(&login),
        Ok(Outcome::BackendMessage(message)) if message.0.is_empty() => {
            with_type(StatusCode::OK, "application/json", Body::empty())
        }
        Ok(Outcome::Metrics(metrics)) => {
            let text = app.counts.text(&metrics);
            with_type(StatusCode::OK, "text/plain; version=0.0.4; charset=utf-8", Body::from(text))
        }
        Ok(Outcome::Health(health)) => {
            let refused = route.form == ResponseFormat::Health && !health.ready;
            let status = if refused { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK };
            let mut response =
                json_response(status, serde_json::to_vec(&health).unwrap_or_default());
            response.headers_mut().insert("x-load", health.load.into());
            response
        }
        Ok(Outcome::Members(cluster)) if route.form == ResponseFormat::Servers => {
            let list = servers::list(&cluster);
            json_response(StatusCode::OK, list.to_string().into_bytes())
        }
        Ok(outcome) => outcome_response(outcome, is_list).await,
    }
}
