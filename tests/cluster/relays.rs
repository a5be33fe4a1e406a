//! Tests devices that only a relay hears.

use lorawan::{DevAddr, DownlinkMacCommand, Key, SessionKeys};
use serde_json::{Value, json};
use tests::{Tern, eventually, traffic};

use super::hotspot::{Hotspot, uplinks};
use super::relay_device::{Relay, Session, forwarded};
use super::{SOON, cluster_of, refused, singles};

const RELAY: u32 = 0;
const CELLAR: u32 = 1;
const STRANGER: u32 = 2;

/// An RX1 delay of 5 s leaves a busy machine time to answer.
fn provision(node: &Tern, relay_version: &str) {
    node.ok(&["cluster", "set", "--foreign-gateways", "127.0.0.1"]);
    node.ok(&["application", "add", "load"]);
    let relays = ["--mac-version", relay_version, "--relay", "true", "--rx1-delay", "5"];
    node.ok(&[&["profile", "add", "relays"], &relays[..]].concat());
    node.ok(&["profile", "add", "meters", "--relay-end-device", "true"]);
    for (device, name, profile) in [(RELAY, "mast", "relays"), (CELLAR, "cellar", "meters")] {
        let (eui, key) = (traffic::dev_eui(device).to_string(), traffic::key(device));
        let keys = ["--app-key", &hex::encode(key.expose())];
        node.ok(
            &[&["device", "add", &eui, "--name", name, "--profile", profile], &keys[..]].concat()
        );
    }
}

/// Gives a device a session whose keys begin with these bytes: one for 1.0, or three for 1.1.
fn activate(node: &Tern, device: u32, network_keys: &[u8]) -> Session {
    let (dev_addr, key) = (traffic::dev_addr(device), |byte| Key::from_bytes([byte; 16]));
    let [f, s, enc] = [0, 1, 2].map(|at| network_keys[at % network_keys.len()]);
    let text = |byte| hex::encode([byte; 16]);
    let body = json!({"deviceActivation": {"devAddr": dev_addr.to_string(), "appSKey": text(9),
        "fNwkSIntKey": text(f), "sNwkSIntKey": text(s), "nwkSEncKey": text(enc)}});
    let path = format!("/api/devices/{}/activate", traffic::dev_eui(device));
    let (status, answer) = node.call("POST", &path, &body.to_string());
    assert_eq!(status, 200, "{answer}");
    let keys = match network_keys {
        [_] => SessionKeys::V1_0 { nwk_s_key: key(f), app_s_key: key(9) },
        _ => SessionKeys::V1_1 {
            f_nwk_s_int_key: key(f),
            s_nwk_s_int_key: key(s),
            nwk_s_enc_key: key(enc),
            app_s_key: key(9),
        },
    };
    Session::new(dev_addr, keys)
}

fn joined_relay(node: &Tern) -> Relay {
    let keys = SessionKeys::V1_0 { nwk_s_key: traffic::key(0), app_s_key: traffic::key(0) };
    let before = Session::new(DevAddr::default(), keys);
    Relay::new(Hotspot::new(0, "127.0.0.1", node.udp()), before).join(RELAY, 1)
}

/// Waits until the log has exactly `count` uplinks of the end device, and returns them.
fn readings(node: &Tern, count: usize) -> Vec<Value> {
    let all = eventually("the readings", SOON, || {
        let mut all = uplinks(node);
        all.retain(|one| one["deviceInfo"]["deviceName"] == "cellar");
        (all.len() >= count).then_some(all)
    });
    assert_eq!(all.len(), count);
    all
}

/// A read waits until its node has applied all that is committed.
fn catch_up(nodes: &[Tern]) {
    nodes.iter().for_each(|node| _ = node.ok(&["relay", "list"]));
}

fn is_trusted(node: &Tern) -> bool {
    node.json(&["relay", "devices", "mast"])["result"][0]["isTrusted"] == true
}

#[test]
fn the_lists_follow_the_joins_of_device_and_relay() {
    let [node] = singles();
    provision(&node, "1.0.4");
    node.ok(&["relay", "add", "mast", "cellar"]);
    let mut relay = joined_relay(&node);
    relay.settle();
    assert!(relay.is_enabled && relay.admits(STRANGER), "no rule fits an unknown JoinEUI");

    let mut device = None;
    for dev_nonce in [1, 2] {
        let accept = relay.forward(&traffic::join_request(CELLAR, dev_nonce));
        let device = device.insert(Session::of_join_accept(CELLAR, dev_nonce, &accept));
        assert!(!is_trusted(&node));
        assert!(!relay.wake(device) && relay.wake(device), "one report brings the entry");
        node.ok(&["queue", "push", "cellar", "--fport", "7", "--hex", "c0ffee"]);
        let answer = relay.forward(&device.uplink(true, &[], (10, b"21.5")));
        let answer = device.receive(&answer);
        assert_eq!(
            (answer.ack, answer.f_port, answer.payload),
            (true, Some(7), vec![0xC0, 0xFF, 0xEE])
        );
        assert!(is_trusted(&node));
    }
    let reading = readings(&node, 2).remove(0);
    let info = json!({"devEui": traffic::dev_eui(RELAY).to_string(), "frequency": 868_300_000,
        "dr": 3, "snr": -7, "rssi": -118});
    assert_eq!([&reading["data"], &reading["relayRxInfo"]], [&json!("MjEuNQ=="), &info]);
    let cellar = traffic::dev_eui(CELLAR);
    let (_, joins) =
        node.call("GET", &format!("/api/v1/events?event=join&devEui={cellar}&after=0"), "");
    assert_eq!(joins["events"][0]["body"]["relayRxInfo"], info);

    relay.settle();
    assert!(relay.admits(CELLAR) && !relay.admits(STRANGER));
    let mut relay = relay.join(RELAY, 2);
    assert!(!is_trusted(&node));
    relay.settle();
    assert!(relay.wake(&device.unwrap()) && !relay.admits(STRANGER));
    node.ok(&["device", "delete", "cellar", "--yes"]);
    relay.settle();
    assert!(relay.trusted.is_empty() && !relay.admits(CELLAR));
}

fn answers_go_on_when_the_relays_node_dies(version: &str, network_keys: &[u8]) {
    let mut nodes = cluster_of::<3>();
    provision(&nodes[0], version);
    nodes[0].ok(&["relay", "add", "mast", "cellar"]);
    let mut device = activate(&nodes[0], CELLAR, &[4]);
    let gateway = Hotspot::new(0, "127.0.0.1", nodes[0].udp());
    let mut relay = Relay::new(gateway, activate(&nodes[0], RELAY, network_keys));
    catch_up(&nodes);
    relay.settle();
    assert!(relay.wake(&device));
    for round in 0..3 {
        if round == 2 {
            nodes[0].kill();
            let change = ["device", "update", "mast", "--description", "moved"];
            eventually("a leader", SOON, || nodes[1].run(&change).status.success().then_some(()));
        }
        catch_up(&nodes[round..]);
        relay.gateway = Hotspot::new(round.try_into().unwrap(), "127.0.0.1", nodes[round].udp());
        for _ in 0..3 {
            let answer = relay.forward(&device.uplink(true, &[], (10, b"21.5")));
            assert!(device.receive(&answer).ack);
        }
    }
    readings(&nodes[1], 9);
}

#[test]
fn answers_through_a_1_0_relay_go_on_when_its_node_dies() {
    answers_go_on_when_the_relays_node_dies("1.0.4", &[1]);
}

#[test]
fn answers_through_a_1_1_relay_go_on_when_its_node_dies() {
    answers_go_on_when_the_relays_node_dies("1.1.0", &[1, 2, 3]);
}

#[test]
fn a_device_that_the_relay_reports_is_named_and_can_be_added() {
    let [node] = singles();
    provision(&node, "1.0.4");
    node.ok(&["profile", "update", "meters", "--relay-mode", "always"]);
    let (mut device, mut relay) = (activate(&node, CELLAR, &[4]), joined_relay(&node));
    relay.settle();
    assert!(!relay.wake(&device));
    let unknown = || node.json(&["relay", "unknown", "mast"])["result"].take();
    assert_eq!([&unknown()[0]["name"], &unknown()[0]["rssi"]], [&json!("cellar"), &json!(-118)]);
    assert!(refused(&node, &["relay", "add", "cellar", "mast"]).contains("isRelay"));
    assert!(refused(&node, &["relay", "add", "mast", "mast"]).contains("frames of a relay"));

    node.ok(&["relay", "add", "mast", "cellar"]);
    assert_eq!(unknown(), json!([]));
    assert!(!relay.wake(&device) && relay.wake(&device));
    let answer = relay.forward(&device.uplink(false, &[], (10, b"21.5")));
    assert!(matches!(
        device.receive(&answer).commands[..],
        [.., DownlinkMacCommand::EndDeviceConfReq(_)]
    ));
}

#[test]
fn a_frame_that_comes_both_ways_is_one_event_and_nested_or_empty_ones_are_ignored() {
    let [node] = singles();
    provision(&node, "1.0.4");
    let (mut device, mut relay) = (activate(&node, CELLAR, &[4]), joined_relay(&node));
    relay.settle();
    let frame = device.uplink(true, &[], (10, b"both"));
    relay.air(&frame);
    relay.send(false, (226, &forwarded(&frame)));
    assert!(device.receive(&relay.gateway.downlink()).ack);
    assert_eq!(readings(&node, 1)[0].get("relayRxInfo"), None);

    node.ok(&["profile", "update", "meters", "--relay-only", "true"]);
    let frame = device.uplink(true, &[], (10, b"only"));
    relay.air(&frame);
    assert!(device.receive(&relay.forward(&frame)).ack);
    assert_eq!(readings(&node, 2)[1]["relayRxInfo"]["dr"], 3);

    let lost = forwarded(&device.uplink(false, &[], (10, b"deep")));
    let nested = relay.session.uplink(false, &[], (226, &lost));
    relay.send(false, (226, &forwarded(&nested)));
    relay.send(false, (226, &[1, 2, 3]));
    relay.settle();
    readings(&node, 2);
}

#[test]
fn a_reading_arrives_although_the_relays_counter_is_refused() {
    let [node] = singles();
    provision(&node, "1.0.4");
    let (mut device, mut relay) = (activate(&node, CELLAR, &[4]), joined_relay(&node));
    relay.settle();
    relay.session.f_cnt_up = 0;
    relay.send(false, (226, &forwarded(&device.uplink(false, &[], (10, b"21.5")))));
    readings(&node, 1);
}

#[test]
fn a_confirmed_item_of_class_c_goes_as_an_answer_and_waits_for_the_next_uplink() {
    let [node] = singles();
    provision(&node, "1.0.4");
    node.ok(&["profile", "update", "meters", "--class-c", "true"]);
    let (mut device, mut relay) = (activate(&node, CELLAR, &[4]), joined_relay(&node));
    relay.settle();
    node.ok(&["queue", "push", "cellar", "--fport", "7", "--hex", "01", "--confirmed"]);
    let answer = relay.forward(&device.uplink(true, &[], (10, b"21.5")));
    assert_eq!(device.receive(&answer).payload, [1]);
    // Without the ACK bit, this uplink ends the item at once, as in class A.
    relay.forward(&device.uplink(true, &[], (10, b"21.6")));
    assert_eq!(node.json(&["queue", "list", "cellar"])["totalCount"], 0);
}

#[test]
fn a_node_without_a_quorum_acknowledges_through_a_relay_and_loses_nothing() {
    let nodes = cluster_of::<3>();
    provision(&nodes[0], "1.0.4");
    let mut device = activate(&nodes[0], CELLAR, &[4]);
    let gateway = Hotspot::new(0, "127.0.0.1", nodes[0].udp());
    let mut relay = Relay::new(gateway, activate(&nodes[0], RELAY, &[1]));
    catch_up(&nodes);
    relay.settle();
    for number in 0..6 {
        if number == 3 {
            nodes[1..].iter().for_each(|node| node.signal("STOP"));
        }
        let answer = relay.forward(&device.uplink(true, &[], (10, b"21.5")));
        assert!(device.receive(&answer).ack);
    }
    nodes[1..].iter().for_each(|node| node.signal("CONT"));
    readings(&nodes[0], 6);
}
