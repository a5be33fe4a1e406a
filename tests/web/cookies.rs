//! Tests logins in cookies: their attributes, the requests in which they count, and their end.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use serde_json::json;
use tests::eventually;
use tungstenite::client::IntoClientRequest as _;

use super::*;
use crate::api::tls::Files;

const FROM_PAGE: &str = "X-Requested-With: tern";
const PROFILE: &str = "GET /api/internal/profile";

/// Returns the body of a login as `admin`, with a new password.
fn new_login(node: &Tern) -> String {
    let (_, reset) = node.call("POST", "/api/v1/users/admin/reset-password", "{}");
    json!({"email": "admin", "password": reset["password"]}).to_string()
}

/// Logs in, and returns the header that a browser would send from then on.
fn log_in(node: &Tern, login: &str) -> String {
    let response = request(node, "POST /api/v1/session", &[FROM_PAGE], login);
    assert_eq!(response.status, 200, "{}", response.body);
    format!("Cookie: {}", response.cookies[0].split(';').next().unwrap())
}

#[test]
fn the_token_is_only_in_a_cookie_that_scripts_cannot_read() {
    let files = Files::new();
    files.issue("node", "ca", [-1, 30]);
    let mut node = Tern::prepare(BINARY.as_ref(), "EU868", &[]);
    node.set("listen.https", "127.0.0.1:0");
    node.set("tls.certificate", &files.path("node.pem"));
    node.set("tls.key", &files.path("node.key"));
    node.start_again();
    let login = new_login(&node);
    let attributes = "; Max-Age=86400; Path=/; HttpOnly; SameSite=Strict";
    let plain = request(&node, "POST /api/v1/session", &[FROM_PAGE], &login);
    assert!(plain.cookies[0].starts_with("tern_login=tl_"), "{:?}", plain.cookies);
    assert!(plain.cookies[0].ends_with(attributes), "{:?}", plain.cookies);
    assert!(plain.body.contains("expiresAt") && !plain.body.contains("tl_"), "{}", plain.body);

    let is_secure = |text: &str| {
        text.contains("__Secure-tern_login=tl_") && text.contains(&format!("{attributes}; Secure"))
    };
    let headers = [FROM_PAGE, "X-Forwarded-Proto: https"];
    assert!(is_secure(&request(&node, "POST /api/v1/session", &headers, &login).cookies[0]));
    let address = eventually("the HTTPS address", Duration::from_secs(30), || {
        let log = node.log();
        let (_, rest) = log.split_once("  https     tcp ")?;
        Some(rest.split_once('\n')?.0.to_owned())
    });
    let mut curl = Command::new("curl");
    curl.args(["-si", "--noproxy", "*", "--cacert", &files.path("ca.pem"), "-H", FROM_PAGE]);
    curl.args(["-d", &login, &format!("https://{address}/api/v1/session")]);
    let text = String::from_utf8(curl.output().unwrap().stdout).unwrap();
    assert!(is_secure(&text), "{text}");
}

#[test]
fn a_cookie_changes_something_only_with_the_custom_header() {
    let node = Tern::start(BINARY.as_ref(), "EU868", &[]);
    let login = new_login(&node);
    let by_form = request(&node, "POST /api/v1/session", &[], &login);
    assert_eq!((by_form.status, by_form.cookies.len()), (403, 0));
    let cookie = log_in(&node, &login);
    let body = r#"{"application": {"name": "office"}}"#;
    for line in ["POST /api/applications", "PUT /api/tenants/tern", "DELETE /api/v1/session"] {
        let response = request(&node, line, &[&cookie], body);
        assert_eq!((response.status, response.cookies.len()), (403, 0), "{line}");
        assert!(response.body.contains("X-Requested-With"), "{}", response.body);
    }
    assert_eq!(request(&node, "OPTIONS /api/applications", &[], "").status, 405, "no CORS");
    assert_eq!(request(&node, "POST /api/applications", &[&cookie, FROM_PAGE], body).status, 200);
    assert_eq!(request(&node, PROFILE, &[&cookie], "").status, 200);
    assert_eq!(request(&node, PROFILE, &[&cookie, "Authorization: Basic YTpi"], "").status, 200);
    assert_eq!(request(&node, PROFILE, &[&cookie, "Authorization: Bearer x"], "").status, 401);
}

#[test]
fn a_cookie_opens_a_websocket_only_from_the_same_origin() {
    let node = Tern::start(BINARY.as_ref(), "EU868", &[]);
    let cookie = log_in(&node, &new_login(&node));
    let status = |origin: Option<String>| {
        let url = format!("ws://{}/api/v1/events", node.http());
        let mut request = url.into_client_request().unwrap();
        let headers = request.headers_mut();
        headers.insert("cookie", cookie.trim_start_matches("Cookie: ").parse().unwrap());
        if let Some(origin) = origin {
            headers.insert("origin", origin.parse().unwrap());
        }
        match tungstenite::client(request, TcpStream::connect(node.http()).unwrap()) {
            Ok((_, response)) => response.status().as_u16(),
            Err(tungstenite::HandshakeError::Failure(tungstenite::Error::Http(response))) => {
                response.status().as_u16()
            }
            Err(error) => panic!("{error}"),
        }
    };
    assert_eq!(status(Some(format!("http://{}", node.http()))), 101);
    assert_eq!(status(Some(format!("http://{}", node.mqtt()))), 403, "another port");
    assert_eq!(status(None), 403);
}

#[test]
fn wrong_passwords_count_for_cookies_and_tokens_together() {
    let node = Tern::start(BINARY.as_ref(), "EU868", &[]);
    let wrong = r#"{"email": "admin", "password": "not this one"}"#;
    let attempt = |line| request(&node, line, &[FROM_PAGE], wrong);
    let (cookie, token) = ("POST /api/v1/session", "POST /api/internal/login");
    for line in [cookie, token, cookie, token, cookie] {
        let response = attempt(line);
        assert_eq!((response.status, response.cookies.len()), (401, 0), "{line}");
    }
    assert_eq!([cookie, token].map(|line| attempt(line).status), [429; 2]);
}

#[test]
fn two_servers_on_one_host_keep_their_logins_apart() {
    let nodes = [0, 1].map(|_| Tern::start(BINARY.as_ref(), "EU868", &[]));
    let mut jar = BTreeMap::new();
    let mut browse = |node: &Tern, line: &str, body: &str| {
        let pairs: Vec<_> = jar.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let cookie = format!("Cookie: {}", pairs.join("; "));
        let response = request(node, line, &[&cookie, FROM_PAGE], body);
        for set in &response.cookies {
            let (name, value) = set.split(';').next().unwrap().split_once('=').unwrap();
            jar.insert(name.to_owned(), value.to_owned());
        }
        response.status
    };
    for node in &nodes {
        assert_eq!(browse(node, "POST /api/v1/session", &new_login(node)), 200);
    }
    assert_eq!(nodes.each_ref().map(|node| browse(node, PROFILE, "")), [200, 200]);
    assert_eq!(browse(&nodes[0], "DELETE /api/v1/session", ""), 200);
    assert_eq!(nodes.each_ref().map(|node| browse(node, PROFILE, "")), [401, 200]);
}

#[test]
fn a_login_and_its_logout_hold_on_every_node_and_after_a_restart() {
    let mut nodes: [Tern; 3] = crate::cluster::cluster_of();
    let login = new_login(&nodes[0]);
    let [ended, other] = [0, 1].map(|number| log_in(&nodes[number], &login));
    let status = |node: &Tern, cookie: &str| request(node, PROFILE, &[cookie], "").status;
    assert_eq!(nodes.each_ref().map(|node| status(node, &ended)), [200; 3]);
    let logout = request(&nodes[1], "DELETE /api/v1/session", &[&ended, FROM_PAGE], "");
    assert_eq!(logout.status, 200, "{}", logout.body);
    assert!(logout.cookies[0].starts_with("tern_login=; Max-Age=0;"), "{:?}", logout.cookies);
    assert_eq!(nodes.each_ref().map(|node| status(node, &ended)), [401; 3]);
    nodes[1].kill();
    nodes[1].start_again();
    assert_eq!((status(&nodes[1], &ended), status(&nodes[1], &other)), (401, 200));
}
