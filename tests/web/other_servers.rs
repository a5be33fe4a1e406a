//! Tests what the bookmarks and monitors of other servers' users send.

use super::*;

#[test]
fn admin_leads_to_the_page() {
    let node = Tern::start(BINARY.as_ref(), "EU868", &[]);
    for (line, location) in [("GET /admin", "location: ./"), ("GET /admin/", "location: ../")] {
        let Response { status, head, .. } = request(&node, line, &[], "");
        assert!(status == 302 && head.lines().any(|line| line == location), "{head}");
    }
}
