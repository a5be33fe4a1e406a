//! Tests that a planned restart drops no frame, and that what is dropped is logged, counted and
//! shown by `tern doctor`.

use std::net::UdpSocket;
use std::time::Duration;

use mqtt::{ClientConfig, Publish, Qos, Version};
use tests::mqtt_client::MqttClient;
use tests::traffic::{self, GATEWAY, TrafficConfig};
use tests::{Tern, eventually};

use super::{SOON, joined, members_are, name, prepared, reproduce};

const DEVICES: TrafficConfig = TrafficConfig {
    devices: 20,
    joiners: 0,
    every: Duration::from_secs(1),
    confirmed_each: 1,
    join_each: 1,
    rx2_dr: 5,
};

fn three_nodes(autoheal_mode: &str) -> [Tern; 3] {
    let nodes = joined([1, 2, 3].map(|number| {
        let mut node = prepared(number);
        node.set("cluster.ticktime", "2s");
        node.set("cluster.autoheal_mode", autoheal_mode);
        node
    }));
    traffic::provision(&nodes[0], &[GATEWAY.to_owned()], DEVICES);
    nodes
}

/// Sends the devices' uplink with this number. Returns whether the node acknowledged it in time.
fn push(node: &Tern, number: u32) -> bool {
    let socket = UdpSocket::bind(("127.0.0.1", 0)).unwrap();
    socket.set_read_timeout(Some(Duration::from_millis(300))).unwrap();
    let frame = traffic::data(number % DEVICES.devices, number / DEVICES.devices, false);
    let datagram = traffic::push(GATEWAY.parse().unwrap(), 7, number, frame);
    socket.send_to(&datagram, node.udp()).unwrap();
    socket.recv(&mut [0; 64]).is_ok()
}

fn member(node: &Tern, number: u8) -> serde_json::Value {
    let (_, info) = node.call("GET", "/api/v1/cluster", "");
    let mut all = info["members"].as_array().into_iter().flatten();
    all.find(|one| one["name"] == name(number).as_str()).cloned().unwrap_or_default()
}

/// Checks that the node has logged this reason once, counts it, and shows it to the doctor.
fn reports(node: &Tern, reason: &str, words: &str) {
    let sample = format!("tern_dropped_total{{reason=\"{reason}\"}} ");
    eventually(&sample, SOON, || node.get("/metrics")?.1.contains(&sample).then_some(()));
    assert_eq!(node.log().matches(reason).count(), 1, "{}", node.log());
    let report = String::from_utf8(node.run(&["doctor"]).stdout).unwrap();
    let mut lines = report.lines();
    assert!(lines.any(|line| line.contains("dropped") && line.contains(words)), "{report}");
}

#[test]
fn a_restart_after_a_heal_loses_no_acknowledged_frame() {
    reproduce("drops::a_restart_after_a_heal_loses_no_acknowledged_frame");
    let [n1, _n2, n3] = three_nodes("reboot");
    n3.ok(&["device", "list"]);
    let boot = member(&n1, 3)["boot"].as_u64();
    n3.signal("STOP");
    eventually("n3 is down", SOON, || (member(&n1, 3)["status"] == "down").then_some(()));
    n3.signal("CONT");
    let mut acknowledged = Vec::new();
    for number in 0..2_000 {
        acknowledged.extend(push(&n3, number).then_some(number));
        std::thread::sleep(Duration::from_millis(40));
        if number % 10 == 0 && member(&n1, 3)["boot"].as_u64() > boot {
            break;
        }
    }
    assert!(member(&n1, 3)["boot"].as_u64() > boot, "{}", n3.log());
    eventually("every acknowledged uplink is an event", SOON, || {
        let log = n1.ok(&["events", "--after", "0", "--limit", "1000", "--json"]);
        let events =
            log.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        let name = |event: serde_json::Value| {
            let device = event["body"]["deviceInfo"]["devEui"].as_str()?.to_owned();
            Some((device, event["body"]["fCnt"].as_u64().unwrap_or(0)))
        };
        let ups: Vec<_> = events.filter(|event| event["event"] == "up").filter_map(name).collect();
        let is_event = |number: &u32| {
            let device = traffic::dev_eui(number % DEVICES.devices).to_string();
            ups.contains(&(device, (number / DEVICES.devices).into()))
        };
        acknowledged.iter().all(is_event).then_some(())
    });
}

#[test]
fn a_lost_majority_and_the_buffered_frame_of_a_deleted_device_are_reported() {
    reproduce("drops::a_lost_majority_and_the_buffered_frame_of_a_deleted_device_are_reported");
    let mut nodes = three_nodes("merge");
    nodes[1..].iter_mut().for_each(Tern::kill);
    let has_logged = |node: &Tern, words: &str| node.log().contains(words).then_some(());
    eventually("the loss is logged", SOON, || has_logged(&nodes[0], "no majority of the cluster"));
    eventually("the frame is taken", SOON, || push(&nodes[0], 0).then_some(()));
    eventually("the frame is buffered", SOON, || {
        (nodes[0].call("GET", "/api/v1/cluster", "").1["kept"]["frames"] == 1).then_some(())
    });
    nodes[0].signal("STOP");
    nodes[1..].iter_mut().for_each(Tern::spawn);
    nodes[1..].iter_mut().for_each(Tern::wait_ready);
    let device = traffic::dev_eui(0).to_string();
    assert_eq!(nodes[1].call("DELETE", &format!("/api/devices/{device}"), "").0, 200);
    nodes[0].signal("CONT");
    members_are(&nodes[0], &[1, 2, 3]);
    reports(&nodes[0], "uplink_device_gone", &device);
    assert!(has_logged(&nodes[0], "the majority of the cluster is back").is_some());
}

#[test]
fn messages_beyond_the_bound_of_a_session_are_reported() {
    reproduce("drops::messages_beyond_the_bound_of_a_session_are_reported");
    let mut node = prepared(1);
    node.start_again();
    let account = node.json(&["mqtt-user", "add", "app", "--rule", "allow all #"]);
    let password = account["password"].as_str().unwrap();
    let client = |id: &str| ClientConfig::new(Version::V5, id).account("app", password);
    let mut away = MqttClient::connect(node.mqtt(), &client("away").persistent(600));
    away.subscribe("data", Qos::AtLeastOnce).unwrap();
    drop(away);
    let mut source = MqttClient::connect(node.mqtt(), &client("source"));
    for _ in 0..21 {
        let publish = Publish::new("data".parse().unwrap(), vec![0; 900_000]);
        source.send(publish, Qos::AtLeastOnce).unwrap();
    }
    reports(&node, "session_queue_full", "app/away");
    let topic = format!("application/{}/device/0101010101010101/command/down", store::Id([1; 16]));
    source.publish(&topic, "no JSON", Qos::AtLeastOnce).unwrap();
    reports(&node, "message_refused", "0101010101010101");
}
