//! Carries a login token in a cookie that scripts cannot read, and decides when a cookie counts.
//!
//! A browser also sends the cookie with requests that other pages start. `SameSite` stops other
//! sites, but not other ports or subdomains. A change therefore needs a custom header, which a page
//! of another origin can send only after a CORS preflight, and this server allows none. A WebSocket
//! cannot have such a header, so its `Origin` must be the server's own.
//!
//! Source: RFC 6265 §4.1 and §5.4; RFC 6455 §10.2; RFC 7239 §5.4.

use api::ApiError;
use api::wire::{LoginToken, WebSession};
use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use secrets::Secret;

use super::listener::OverTls;
use super::response::json_response;

/// The name of the cookie over plain HTTP.
pub(super) const NAME: &str = "tern_login";
/// The name over HTTPS. With one name for both, a browser would refuse a login over HTTP while it
/// holds the `Secure` cookie of the same host.
const SECURE_NAME: &str = "__Secure-tern_login";
/// The name of the cookie of a login at an identity provider.
const FLOW_NAME: &str = "tern_sign_on";
/// The header that proves that a request was not sent by a page of another origin.
const CSRF_HEADER: &str = "x-requested-with";

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// Returns the names and values of a request's cookies.
fn pairs(headers: &HeaderMap) -> impl Iterator<Item = (&str, &str)> {
    // Other programs on this host may have set cookies that are not ASCII.
    let lines = headers.get_all(header::COOKIE).iter();
    let pairs = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    pairs.filter_map(|pair| str::from_utf8(pair).ok()?.trim().split_once('='))
}

/// Returns the names under which a login is stored. Cookies ignore ports: under the first name it
/// reaches other nodes on this host, and under the second no other server there replaces it.
fn names(headers: &HeaderMap, name: &str) -> Vec<String> {
    let host = text(headers, "host").and_then(|host| host.rsplit_once(':'));
    let port = host.and_then(|(_, port)| port.parse::<u16>().ok());
    [name.to_owned()].into_iter().chain(port.map(|port| format!("{name}_{port}"))).collect()
}

/// Returns the token in a request's cookie.
pub(super) fn token(headers: &HeaderMap) -> Option<&str> {
    let all = [NAME, SECURE_NAME].into_iter().flat_map(|name| names(headers, name));
    all.rev().find_map(|wanted| {
        let found = pairs(headers).find(|(name, value)| *name == wanted && !value.is_empty());
        found.map(|(_, value)| value)
    })
}

/// Returns what a browser has kept of its login at an identity provider.
pub(super) fn flow(headers: &HeaderMap) -> Secret {
    let found = pairs(headers).find(|(name, _)| *name == FLOW_NAME);
    Secret::new(found.map(|(_, value)| value.to_owned()).unwrap_or_default())
}

/// Sets that cookie, or deletes it with an empty text. It is `Lax`, because a browser withholds a
/// `Strict` one when it comes back from the provider.
pub(super) fn set_flow(response: &mut Response<Body>, flow: &str) {
    let seconds = if flow.is_empty() { 0 } else { api::ops::FLOW_LIFETIME.as_secs() };
    let line = format!("{FLOW_NAME}={flow}; Max-Age={seconds}; Path=/; HttpOnly; SameSite=Lax");
    let value = HeaderValue::try_from(line).expect("a flow is base64");
    response.headers_mut().append(header::SET_COOKIE, value);
}

/// Checks that a request which uses or sets the cookie was not started by a page of another origin.
/// Such a page can send a GET, but cannot read the response.
pub(super) fn check_origin(request: &Parts) -> Result<(), ApiError> {
    let headers = &request.headers;
    let upgrade = text(headers, "upgrade").unwrap_or_default().to_ascii_lowercase();
    let why = if upgrade.contains("websocket") && !is_same_origin(headers) {
        "a cookie counts for a WebSocket only if its Origin is this server; a proxy must pass on \
         Host or X-Forwarded-Host"
    } else if !request.method.is_safe() && !headers.contains_key(CSRF_HEADER) {
        "a change with a cookie needs the header X-Requested-With: tern"
    } else {
        return Ok(());
    };
    Err(ApiError::PermissionDenied(why.to_owned()))
}

fn is_same_origin(headers: &HeaderMap) -> bool {
    let origin = text(headers, "origin").and_then(|origin| origin.split_once("://"));
    let Some((_, origin)) = origin else { return false };
    let hosts = ["host", "x-forwarded-host"].into_iter().filter_map(|name| text(headers, name));
    hosts.flat_map(|list| list.split(',')).any(|host| host.trim().eq_ignore_ascii_case(origin))
}

/// Returns whether the browser uses HTTPS, to this server or to a proxy. The headers need no trust:
/// a client that forges them only makes its own cookie stricter.
fn is_https(request: &Parts) -> bool {
    let value = |name| text(&request.headers, name).unwrap_or_default().to_ascii_lowercase();
    request.extensions.get::<OverTls>().is_some()
        || value("origin").starts_with("https://")
        || value("x-forwarded-proto").starts_with("https")
        || value("forwarded").replace('"', "").contains("proto=https")
}

/// The names of the cookies that a login would set, or that a logout would delete.
#[derive(Debug, Default)]
pub(super) struct CookieNames(Vec<String>);

impl CookieNames {
    pub(super) fn for_login(request: &Parts) -> Self {
        Self(names(&request.headers, if is_https(request) { SECURE_NAME } else { NAME }))
    }

    /// Spares the cookies of another server on this host.
    pub(super) fn for_logout(headers: &HeaderMap) -> Self {
        let is_ours = |name: &str| {
            let stem = name.trim_end_matches(|one: char| one == '_' || one.is_ascii_digit());
            stem == NAME || stem == SECURE_NAME
        };
        let token = token(headers);
        let holding = pairs(headers).filter(|(name, value)| is_ours(name) && Some(*value) == token);
        Self(holding.map(|(name, _)| name.to_owned()).collect())
    }

    /// Builds the response to a login. The token is only in the cookies.
    pub(super) fn set(&self, login: &LoginToken) -> Response<Body> {
        let body = serde_json::to_vec(&WebSession { expires_at: login.expires_at });
        let mut response = json_response(StatusCode::OK, body.unwrap_or_default());
        self.add(&mut response, login);
        response
    }

    /// Gives the browser the cookies of a login.
    pub(super) fn add(&self, response: &mut Response<Body>, login: &LoginToken) {
        self.0
            .iter()
            .for_each(|name| append(response, name, &login.jwt, api::LOGIN_LIFETIME.as_secs()));
    }

    /// Tells the browser to delete the cookies.
    pub(super) fn clear(&self, response: &mut Response<Body>) {
        self.0.iter().for_each(|name| append(response, name, "", 0));
    }
}

fn append(response: &mut Response<Body>, name: &str, token: &str, seconds: u64) {
    let secure = if name.starts_with(SECURE_NAME) { "; Secure" } else { "" };
    let line =
        format!("{name}={token}; Max-Age={seconds}; Path=/; HttpOnly; SameSite=Strict{secure}");
    let value = HeaderValue::try_from(line).expect("a token is base64");
    response.headers_mut().append(header::SET_COOKIE, value);
}

#[cfg(test)]
mod tests {
    use axum::http::Request;

    use super::*;

    fn request(method: &str, headers: &[(&str, &str)]) -> Parts {
        let mut builder = Request::builder().method(method);
        for (name, value) in headers {
            builder = builder.header(*name, value.as_bytes());
        }
        builder.body(()).unwrap().into_parts().0
    }

    #[test]
    fn the_token_is_found_among_other_cookies() {
        for (line, found) in [
            ("a=b; tern_login=one; c=d", Some("one")),
            ("name=Zoë; tern_login=one", Some("one")),
            ("tern_login=one; __Secure-tern_login=two", Some("two")),
            ("tern_login=", None),
            ("other_tern_login=one; tern_login", None),
        ] {
            assert_eq!(token(&request("GET", &[("cookie", line)]).headers), found, "{line}");
        }
    }

    #[test]
    fn a_websocket_needs_the_origin_of_the_server_or_of_its_proxy() {
        let passes = |origin, proxy| {
            let host = ("host", "tern.example:8080");
            let all = [("upgrade", "websocket"), host, ("origin", origin), proxy];
            check_origin(&request("GET", &all)).is_ok()
        };
        let (none, proxy) = (("accept", "*/*"), ("x-forwarded-host", "iot.example"));
        assert!(passes("http://tern.example:8080", none));
        assert!(passes("https://iot.example", proxy));
        for other in ["http://tern.example:8081", "http://a.tern.example:8080", "null", ""] {
            assert!(!passes(other, proxy), "{other}");
        }
    }

    #[test]
    fn https_behind_a_proxy_is_recognised() {
        for (name, value, expected) in [
            ("origin", "https://iot.example", true),
            ("x-forwarded-proto", "HTTPS, http", true),
            ("forwarded", "for=192.0.2.60;proto=\"https\"", true),
            ("origin", "http://https.example", false),
            ("x-forwarded-proto", "http", false),
        ] {
            assert_eq!(is_https(&request("POST", &[(name, value)])), expected, "{name}: {value}");
        }
    }
}
