//! Tests what the bookmarks and monitors of other servers' users send.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::*;

#[test]
fn admin_leads_to_the_page() {
    let node = Tern::start(BINARY.as_ref(), "EU868", &[]);
    for (line, location) in [("GET /admin", "location: ./"), ("GET /admin/", "location: ../")] {
        let Response { status, head, .. } = request(&node, line, &[], "");
        assert!(status == 302 && head.lines().any(|line| line == location), "{head}");
    }
}

#[test]
fn a_monitor_reads_the_servers_with_a_basic_login() {
    const SERVERS: &str = "GET /api/servers";
    let node = Tern::start(BINARY.as_ref(), "EU868", &[]);
    let (_, reset) = node.call("POST", "/api/v1/users/admin/reset-password", "{}");
    let password = reset["password"].as_str().unwrap();
    let send = |line: &str, name: &str, password: &str| {
        let login = STANDARD.encode(format!("{name}:{password}"));
        request(&node, line, &[&format!("Authorization: Basic {login}")], "")
    };
    assert!(request(&node, SERVERS, &[], "").head.contains("www-authenticate: Basic realm="));
    assert_eq!(request(&node, SERVERS, &["Authorization: Basic ?"], "").status, 401);
    let Response { status, body, .. } = send(SERVERS, "admin", password);
    assert!(status == 200 && body.contains("health_decay"), "{body}");
    for line in ["GET /api/v1/cluster", "DELETE /api/servers/n2"] {
        let Response { status, head, .. } = send(line, "admin", password);
        assert!(status == 401 && !head.contains("Basic"), "{head}");
    }
    let user =
        json!({"user": {"email": "reader@example.org", "isActive": true}, "password": password});
    assert_eq!(node.call("POST", "/api/users", &user.to_string()).0, 200);
    assert_eq!(send(SERVERS, "reader@example.org", password).status, 403);

    for _ in 0..5 {
        assert_eq!(send(SERVERS, "admin", "wrong").status, 401);
    }
    assert_eq!(send(SERVERS, "admin", password).status, 429);
    let login = json!({"email": "admin", "password": password}).to_string();
    assert_eq!(request(&node, "POST /api/internal/login", &[], &login).status, 429);
}
