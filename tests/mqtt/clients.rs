//! Tests the server with third-party clients: mosquitto and paho-mqtt.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use emulator::AppUplink;
use lorawan::EU868;
use serde_json::{Value, json};
use tests::site::{Site, otaa};
use tests::{Tern, eventually};

const GATEWAY: &str = "0016c001ff10a235";
const DEVICE: &str = "70b3d57ed0001234";
const APP_KEY: &str = "00112233445566778899aabbccddeeff";

/// A node with an application, a device, and an MQTT account that can publish.
struct Fixture {
    tern: Tern,
    application: String,
    password: String,
}

impl Fixture {
    fn start() -> Self {
        let tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
        tern.ok(&["gateway", "add", GATEWAY]);
        tern.ok(&["application", "add", "office"]);
        tern.ok(&["profile", "add", "sensor"]);
        tern.ok(&["device", "add", DEVICE, "--app-key", APP_KEY]);
        let made = ["mqtt-user", "add", "backend", "--application", "office", "--publish"];
        let account = tern.json(&made);
        let topic = account["topic"].as_str().unwrap();
        let application = topic.split('/').nth(1).unwrap().to_owned();
        let password = account["password"].as_str().unwrap().to_owned();
        Self { tern, application, password }
    }

    /// Waits until the server knows the gateway's address for downlinks.
    fn wait_for_downlink_path(&self) {
        eventually("a PULL_DATA", Duration::from_secs(10), || {
            let gateway = self.tern.json(&["gateway", "get", GATEWAY]);
            gateway["pullAge"].as_f64().map(|_| ())
        });
    }

    fn topic(&self, end: &str) -> String {
        format!("application/{}/device/{DEVICE}/{end}", self.application)
    }

    fn mosquitto(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        let port = self.tern.mqtt().port().to_string();
        command.args(["-h", "127.0.0.1", "-p", &port, "-u", "backend", "-P", &self.password]);
        command.stdin(Stdio::null()).stderr(Stdio::inherit());
        command
    }
}

/// A client process that prints one line for each event.
struct ClientProcess {
    child: Child,
    input: Option<ChildStdin>,
    output: BufReader<ChildStdout>,
}

impl ClientProcess {
    fn start(mut command: Command) -> Self {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        Self { input: child.stdin.take(), child, output }
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        let length = self.output.read_line(&mut line).unwrap();
        assert!(length > 0, "the client has ended");
        line.trim_end().to_owned()
    }

    fn say(&mut self, line: &str) {
        writeln!(self.input.as_mut().unwrap(), "{line}").unwrap();
    }
}

impl Drop for ClientProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn mosquitto_subscribes_publishes_and_is_refused() {
    let place = Fixture::start();
    let dev_eui = DEVICE.parse().unwrap();
    let mut subscribe = place.mosquitto("mosquitto_sub");
    subscribe.args(["-q", "1", "-v", "-V", "mqttv5", "-W", "60", "-t", &place.topic("event/+")]);
    let mut subscriber = ClientProcess::start(subscribe);
    let site = Site::start(place.tern.udp(), GATEWAY, vec![otaa(&EU868, DEVICE, APP_KEY)]);
    site.join(dev_eui);
    assert!(subscriber.line().starts_with(&place.topic("event/join")));

    let down = json!({"devEui": DEVICE, "fPort": 10, "confirmed": true, "data": "AQI="});
    let publish = |version: &str, topic: &str, text: &str| {
        let mut publish = place.mosquitto("mosquitto_pub");
        publish.args(["-q", "1", "-V", version, "-t", topic, "-m", text]);
        publish.stderr(Stdio::piped()).output().unwrap()
    };
    let done = publish("mqttv311", &place.topic("command/down"), &down.to_string());
    assert!(done.status.success(), "{done:?}");
    eventually("the downlink in the queue", Duration::from_secs(5), || {
        (place.tern.json(&["queue", "list", DEVICE])["totalCount"] == 1).then_some(())
    });
    site.fleet.send(dev_eui, AppUplink::unconfirmed(2, "one")).unwrap();
    let heard = site.delivered();
    assert_eq!((heard.f_port, &heard.payload[..], heard.confirmed), (10, &[1, 2][..], true));
    site.done();
    site.fleet.send(dev_eui, AppUplink::confirmed(2, "two")).unwrap();
    assert!(site.done(), "acknowledged");
    let mut kinds = Vec::new();
    while kinds.iter().filter(|kind| *kind == "up").count() < 2
        || !kinds.iter().any(|kind| kind == "ack")
    {
        let line = subscriber.line();
        let (topic, body) = line.split_once(' ').unwrap();
        let body: Value = serde_json::from_str(body).unwrap();
        assert_eq!(body["deviceInfo"]["devEui"], DEVICE);
        kinds.push(topic.rsplit('/').next().unwrap().to_owned());
    }

    // The broker rejects a client that has no account. The broker also rejects a message if its
    // topic belongs to an application that the client's account cannot access.
    let port = place.tern.mqtt().port().to_string();
    let stranger = Command::new("mosquitto_sub")
        .args(["-h", "127.0.0.1", "-p", &port, "-t", "#", "-W", "5"])
        .output()
        .unwrap();
    assert!(!stranger.status.success(), "{stranger:?}");
    let beyond = publish("mqttv5", "application/0/device/0/command/down", "{}");
    let text = String::from_utf8_lossy(&beyond.stderr).to_lowercase();
    assert!(!beyond.status.success() || text.contains("not authorized"), "{beyond:?}");
}

#[test]
#[ignore = "second tier: needs Python's paho-mqtt"]
fn paho_keeps_its_session_over_a_restart_of_the_server() {
    let mut place = Fixture::start();
    let dev_eui = DEVICE.parse().unwrap();
    let mut python = Command::new("/usr/bin/python3");
    python.arg(tests::root().join("tests/mqtt/paho_client.py"));
    let port = place.tern.mqtt().port().to_string();
    python.args([&port, "backend", &place.password, &place.topic("event/up")]);
    let mut paho = ClientProcess::start(python);
    assert_eq!(paho.line(), "subscribed, session present: 0");
    let site = Site::start(place.tern.udp(), GATEWAY, vec![otaa(&EU868, DEVICE, APP_KEY)]);
    site.join(dev_eui);
    site.fleet.send(dev_eui, AppUplink::confirmed(2, "before")).unwrap();
    assert!(site.done());
    assert_eq!(paho.line(), "up before");

    // The client disconnects. While the client is offline, the server accepts an uplink. The test
    // then kills and restarts the server.
    paho.say("disconnect");
    assert_eq!(paho.line(), "disconnected");
    site.fleet.send(dev_eui, AppUplink::confirmed(2, "meanwhile")).unwrap();
    assert!(site.done());
    place.tern.kill();
    place.tern.start_again();
    paho.say("connect");
    let mut lines = [paho.line(), paho.line()];
    lines.sort();
    assert_eq!(lines, ["subscribed, session present: 1", "up meanwhile"]);

    // The client publishes a downlink, which the server sends after the next uplink.
    let down = json!({"devEui": DEVICE, "fPort": 7, "data": "cGFobw=="}).to_string();
    paho.say(&format!("publish {} {down}", place.topic("command/down")));
    assert_eq!(paho.line(), "published");
    eventually("the downlink in the queue", Duration::from_secs(5), || {
        (place.tern.json(&["queue", "list", DEVICE])["totalCount"] == 1).then_some(())
    });
    place.wait_for_downlink_path();
    site.fleet.send(dev_eui, AppUplink::confirmed(2, "after")).unwrap();
    assert_eq!(&site.delivered().payload[..], b"paho");
    assert_eq!(paho.line(), "up after");
}

#[test]
#[ignore = "second tier: needs Python's paho-mqtt"]
fn paho_has_more_qos_2_messages_under_way_than_a_window() {
    let place = Fixture::start();
    let mut python = Command::new("/usr/bin/python3");
    python.arg(tests::root().join("tests/mqtt/paho_client.py"));
    let port = place.tern.mqtt().port().to_string();
    python.args([&port, "backend", &place.password, &place.topic("event/up")]);
    let mut paho = ClientProcess::start(python);
    assert_eq!(paho.line(), "subscribed, session present: 0");
    paho.say(&format!("flood 500 {}", place.topic("state")));
    for number in 0..500 {
        assert_eq!(paho.line(), "published", "{number}");
    }
}

#[test]
fn a_will_needs_the_permission_of_a_publish() {
    let place = Fixture::start();
    let reader = place.tern.json(&["mqtt-user", "add", "reader", "--application", "office"]);
    let port = place.tern.mqtt().port().to_string();
    let client = |user: &str, password: &str, version: &str, more: &[&str]| {
        // Without `stdbuf -oL`, mosquitto_sub would keep its output in a buffer instead of printing
        // each line at once.
        let mut command = Command::new("stdbuf");
        command.args(["-oL", "mosquitto_sub", "-h", "127.0.0.1", "-p", &port, "-V", version]);
        command.args(["-u", user, "-P", password]).args(more);
        command
    };
    let reader = reader["password"].as_str().unwrap();
    let event = place.topic("event/up");
    for version in ["mqttv311", "mqttv5"] {
        let state = place.topic(&format!("state/{version}"));
        // The broker accepts a connection even if the client is not allowed to publish to its will
        // topic. The test kills each client to trigger its will. The broker must publish the will
        // only if the killed client's account is allowed to publish to the will topic.
        let tries = [
            ("reader", reader, &state, false),
            ("backend", &place.password, &event, false),
            ("backend", &place.password, &state, true),
        ];
        for (user, password, will, is_kept) in tries {
            let dies = ["-t", &event, "-d", "--will-topic", will, "--will-payload", "lost"];
            let mut dies = client(user, password, version, &dies);
            dies.arg("--will-retain");
            let mut dies = ClientProcess::start(dies);
            while !dies.line().contains("received SUBACK") {}
            drop(dies);
            let kept = ["-t", will, "-C", "1", "-W", "1"];
            let kept = client("backend", &place.password, version, &kept).output().unwrap();
            let kept = String::from_utf8_lossy(&kept.stdout).into_owned();
            assert_eq!(kept, if is_kept { "lost\n" } else { "" }, "{user} {version} {will}");
        }
    }
}
