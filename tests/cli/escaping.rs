//! Tests that no command lets the text of a user or a client act on a terminal.

use mqtt::{ClientConfig, Qos, Version};
use tests::mqtt_client::MqttClient;
use tests::process::Tern;

/// Reverses the text behind it.
const OVERRIDE: char = '\u{202e}';
/// Clears the screen, in the forms of 7 and of 8 bits.
const CLEAR: &str = "\u{1b}[2J\u{9b}2J";

#[test]
fn control_and_direction_characters_are_shown_as_escapes() {
    let tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    let (eui, name) = ("70b3d57ed0000001", format!("a{OVERRIDE}b"));
    let text = format!("{name}{CLEAR}");
    tern.ok(&["application", "add", "office"]);
    tern.ok(&["profile", "add", "sensor"]);
    tern.ok(&["device", "add", eui, "--name", &name, "--tag", &format!("{text}\nname={text}")]);
    let account = tern.json(&["mqtt-user", "add", "pump", "--rule", "allow all #"]);
    let client = ClientConfig::new(Version::V5, &name);
    let client = client.account("pump", account["password"].as_str().unwrap());
    let mut mqtt = MqttClient::connect(tern.mqtt(), &client);
    mqtt.subscribe(&name, Qos::AtMostOnce);
    for command in [
        &["device", "list"][..],
        &["device", "get", eui],
        &["device", "get", eui, "--json"],
        &["device", "get", &text],
        &["application", "add", &name],
        &["mqtt", "clients"],
        &["routes"],
    ] {
        let output = tern.run(command);
        let shown = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(shown.contains(r"a\u202eb"), "{command:?}: {shown:?}");
        assert!(!shown.contains([OVERRIDE, '\u{1b}', '\u{9b}']), "{command:?}: {shown:?}");
    }
    let details = tern.ok(&["device", "get", eui]);
    assert_eq!(details.lines().filter(|line| line.starts_with("name")).count(), 1, "{details}");
    assert_eq!(tern.json(&["device", "get", eui])["device"]["name"], name);
}
