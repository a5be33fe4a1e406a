//! Tests a cluster behind Helium's packet router: hotspots that are not registered, and a block of
//! eight addresses.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lorawan::Frame;
use mqtt::{ClientConfig, Version};
use serde_json::{Value, json};
use tests::subscriber::Subscriber;
use tests::traffic::{self, TrafficConfig};
use tests::{Tern, eventually};

use super::hotspot::{Hotspot, confirmed_uplink, uplinks};
use super::{SOON, cluster_of, singles};

/// Registers devices and no gateway. RX1 at 5 s leaves a busy machine time to answer.
fn provision(node: &Tern, joiners: u32) {
    let config = TrafficConfig {
        devices: 0,
        joiners,
        every: SOON,
        confirmed_each: 1,
        join_each: 1,
        rx2_dr: 0,
    };
    traffic::provision(node, &[], config);
    node.ok(&["profile", "update", "load", "--rx1-delay", "5"]);
}

fn unknown_gateways(node: &Tern) -> Value {
    node.call("GET", "/api/v1/gateways/unknown", "").1["result"].take()
}

#[test]
fn twelve_devices_on_eight_addresses_are_answered_through_hotspots_at_all_nodes() {
    let nodes = cluster_of::<3>();
    provision(&nodes[0], 12);
    nodes[0].ok(&["cluster", "set", "--foreign-gateways", "127.0.0.8/30"]);
    nodes[0].ok(&["cluster", "set", "--dev-addr-prefixes", "48000800-48000807"]);
    // A read waits until its node has applied all that is committed.
    let catch_up = || nodes.iter().for_each(|node| _ = node.ok(&["cluster", "set"]));
    catch_up();
    let join = |(device, node): (u32, &Tern)| {
        let hotspot = Hotspot::new(device, "127.0.0.9", node.udp());
        (device, hotspot.join(device), hotspot)
    };
    let joined: Vec<_> = (0..12).zip(nodes.iter().cycle()).map(join).collect();
    // A real device gets its join-accept only after five seconds.
    catch_up();

    let mut addresses = BTreeSet::new();
    for (device, session, hotspot) in joined {
        hotspot.push(20_000_000, &confirmed_uplink(&session, &device.to_be_bytes()));
        let answer = hotspot.downlink();
        let Ok(Frame::Data(frame)) = Frame::parse(&answer) else { panic!("{answer:02x?}") };
        let is_own = session.1.verify(&frame, frame.fcnt.into(), lorawan::MicContext::default());
        assert!(is_own && frame.fctrl.ack);
        addresses.insert(session.0.to_u32());
    }
    assert!(addresses.iter().all(|address| address >> 3 == 0x4800_0800 >> 3), "{addresses:08x?}");

    let all =
        eventually("all uplinks", SOON, || Some(uplinks(&nodes[1])).filter(|it| it.len() == 12));
    for (device, uplink) in (0_u32..).zip(&all) {
        assert_eq!(uplink["deviceInfo"]["devEui"], traffic::dev_eui(device).to_string());
        assert_eq!(uplink["data"], STANDARD.encode(device.to_be_bytes()));
        assert_eq!(uplink["rxInfo"][0]["metadata"]["gateway_name"], "tall-red-fox");
    }
    assert_eq!(unknown_gateways(&nodes[2]), json!([]));
    assert!(nodes[2].get("/metrics").unwrap().1.contains("\ntern_foreign_gateways 4\n"));

    Hotspot::new(99, "127.0.0.12", nodes[0].udp()).push(1, &traffic::join_request(0, 2));
    eventually("a gateway outside the network is refused", SOON, || {
        (unknown_gateways(&nodes[0])[0]["gatewayId"] == "4e11000000000063").then_some(())
    });
}

#[test]
fn a_join_through_the_port_for_helium_warns_if_the_device_has_no_prefix() {
    let [node] = singles();
    provision(&node, 2);
    node.ok(&["cluster", "set", "--foreign-gateways", &format!(":{}", node.udp().port())]);
    let account = node.json(&["mqtt-user", "add", "watcher", "--application", "load"]);
    let config = ClientConfig::new(Version::V5, "watcher")
        .account("watcher", account["password"].as_str().unwrap());
    let filter = format!("application/{}/device/+/event/log", application_id(&node));
    let watcher = Subscriber::start(node.mqtt(), config, &filter);

    node.ok(&["tenant", "update", "tern", "--dev-addr-prefixes", "78000008/29"]);
    let (dev_addr, _) = Hotspot::new(0, "127.0.0.1", node.udp()).join(0);
    assert_eq!(dev_addr.to_u32() >> 3, 0x7800_0008 >> 3);
    node.ok(&["tenant", "update", "tern", "--dev-addr-prefixes", ""]);
    Hotspot::new(1, "127.0.0.1", node.udp()).join(1);

    let first = eventually("the warning", SOON, || watcher.deliveries().first().cloned());
    let warning: Value = serde_json::from_slice(&first.payload).unwrap();
    assert_eq!(warning["deviceInfo"]["devEui"], traffic::dev_eui(1).to_string());
    assert!(warning["description"].as_str().unwrap().contains("--dev-addr-prefixes"), "{warning}");
}

fn application_id(node: &Tern) -> String {
    node.json(&["application", "get", "load"])["application"]["id"].as_str().unwrap().to_owned()
}
