//! Runs all cases in `tests/data/cases` with `tern demo cases`. The tested node receives and sends
//! real datagrams and MQTT messages.

use std::process::Command;

#[test]
fn every_case_passes() {
    let file = tests::root().join("tests/data/cases/network_server_cases.json");
    let output = Command::new(env!("CARGO_BIN_EXE_tern"))
        .args(["demo", "cases"])
        .arg(file)
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    println!("{text}{}", String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success());
    assert_eq!(text.lines().last(), Some("28 passed, 0 failed, 0 skipped"));
}
