//! Runs the tests in `web/test` against the binary that contains the web page. This file is a test
//! of the package `tern`, and no module of the other integration tests.

use std::process::Command;

#[test]
fn the_web_page_works_in_a_browser() {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/web.sh");
    let mut command = Command::new(script);
    let status = command.arg("test").env("WEB_TEST_BINARY", env!("CARGO_BIN_EXE_tern")).status();
    assert!(status.expect("deploy/web.sh runs").success(), "again: make web-test");
}
