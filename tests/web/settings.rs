//! Tests what a node tells about its web page.

use std::time::Duration;

use serde_json::{Value, json};
use tests::eventually;

use super::*;

#[test]
fn the_settings_of_the_page_need_no_login() {
    let tiles = "https://tiles.example.org/{z}/{x}/{y}.png";
    let mut node = Tern::prepare(BINARY.as_ref(), "EU868", &[]);
    node.set("web.map_tiles", tiles);
    node.set("web.map_attribution", "© Example");
    node.start_again();
    // A proxy with a login of its own passes this header on.
    let response = request(&node, "GET /api/v1/web", &["Authorization: Basic YTpi"], "");
    let version = env!("CARGO_PKG_VERSION");
    let expected = json!({"version": version, "mapTiles": tiles, "mapAttribution": "© Example"});
    assert_eq!(serde_json::from_str::<Value>(&response.body).unwrap(), expected);
}

#[test]
fn a_start_names_the_page_and_a_way_to_log_in() {
    let mut node = Tern::start(BINARY.as_ref(), "EU868", &[]);
    let says = |node: &Tern, text: &str| {
        eventually(text, Duration::from_secs(30), || node.log().contains(text).then_some(()));
    };
    says(&node, &format!("  page      http://{}/\n  user      admin, password in ", node.http()));
    node.stop();
    node.start_again();
    says(&node, "user reset-password admin");
}
