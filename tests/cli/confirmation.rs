//! Tests the confirmation prompt of the `delete` commands. The commands must ask for confirmation
//! on a terminal. The commands must not prompt for confirmation when they are run from a script.

use std::io::Write as _;
use std::process::{Command, Stdio};

use tests::Tern;

const DEVICE: &str = "70b3d57ed0001234";
const APP_KEY: &str = "00112233445566778899aabbccddeeff";

/// Runs a command on its own terminal, with `typed` as the user's input.
fn at_terminal(tern: &Tern, command: &str, typed: &str) -> String {
    let line = format!("{} {command}", env!("CARGO_BIN_EXE_tern"));
    let mut terminal = Command::new("script");
    terminal.args(["-qec", &line, "/dev/null"]).env("TERN_DATA", tern.data());
    let mut child = terminal.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(typed.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn a_deletion_says_what_goes_and_asks_a_person_alone() {
    let tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    tern.ok(&["profile", "add", "room-sensor"]);
    for application in ["office", "hall"] {
        tern.ok(&["application", "add", application]);
    }
    tern.ok(&["device", "add", DEVICE, "--app-key", APP_KEY, "--application", "office"]);
    tern.ok(&["mqtt-user", "add", "dashboard", "--application", "office"]);

    let said = at_terminal(&tern, "application delete office", "n\n");
    for part in ["1 device (keys", "1 MQTT account: dashboard", "nothing was deleted"] {
        assert!(said.contains(part), "{part}: {said}");
    }
    assert_eq!(tern.json(&["device", "list"])["totalCount"], 1);
    let said = at_terminal(&tern, "tenant delete tern", "\n");
    assert!(said.contains("2 applications: hall, office") && said.contains("1 device"), "{said}");
    let said = at_terminal(&tern, "user delete admin", "y\n");
    assert!(said.contains("the last global administrator"), "{said}");

    // When the command is not run from a terminal, it skips the confirmation prompt and prints only
    // the result.
    assert_eq!(tern.ok(&["application", "delete", "hall"]).trim(), "application hall deleted");
    let said = at_terminal(&tern, "application delete office --yes", "");
    assert!(said.contains("1 device") && said.contains("application office deleted"), "{said}");
    assert_eq!(tern.json(&["device", "list"])["totalCount"], 0);
}
