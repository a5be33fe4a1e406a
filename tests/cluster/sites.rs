//! Tests that owners and the history's copies follow the sites of nodes and gateways.

use std::net::UdpSocket;
use std::time::Duration;

use lorawan::GatewayEui;
use serde_json::Value;
use tests::traffic::{self, GATEWAY, TrafficConfig};
use tests::{Tern, eventually};

use super::history::is_filled;
use super::{SOON, joined, name, prepared, refused, reproduce};

const DEVICES: u32 = 8;
/// The step of the gateway's counter from one uplink of a device to the next, in microseconds.
const TMST_STEP: u32 = 10_000_000;

/// Sends a PULL_DATA and a confirmed uplink.
fn send(socket: &UdpSocket, node: &Tern, device: u32, f_cnt: u32) {
    let gateway: GatewayEui = GATEWAY.parse().unwrap();
    let pull = [&[2, 0, 1, 2][..], &gateway.to_be_bytes()[..]].concat();
    let push = traffic::push(gateway, 1, f_cnt * TMST_STEP, traffic::data(device, f_cnt, true));
    for datagram in [pull, push] {
        socket.send_to(&datagram, node.udp()).unwrap();
    }
}

/// Waits until a node answers an uplink other than the first.
fn answers(node: &Tern) {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(2))).unwrap();
    let (mut f_cnt, mut bytes) = (1, [0; 1_024]);
    eventually("an acknowledgement", SOON, || {
        f_cnt += 1;
        send(&socket, node, 0, f_cnt);
        loop {
            let length = socket.recv(&mut bytes).ok()?;
            let body: Value = serde_json::from_slice(&bytes[4..length]).unwrap_or_default();
            if body["txpk"]["tmst"].as_u64() > Some(u64::from(f_cnt * TMST_STEP)) {
                return Some(());
            }
        }
    });
}

fn has_the_first_frames(node: &Tern) {
    eventually("a frame of each device in the history", SOON, || {
        let (_, page) = node.call("GET", "/api/v1/history/frames?outcome=accepted", "");
        (page["frames"].as_array()?.len() == DEVICES as usize).then_some(())
    });
}

/// Gives the gateway the site `south`, with an operator's mistakes on the way.
fn label_gateway(node: &Tern) {
    let path = format!("/api/gateways/{GATEWAY}");
    let site = || node.call("GET", &path, "").1["gateway"]["site"].clone();
    node.ok(&["gateway", "update", GATEWAY, "--site", "suoth"]);
    let advice = node.call("GET", "/api/v1/cluster", "").1["advice"].to_string();
    assert!(advice.contains("suoth, but no member"), "{advice}");
    node.ok(&["gateway", "update", GATEWAY, "--site", ""]);
    assert_eq!(site(), "");
    node.ok(&["gateway", "update", GATEWAY, "--site", "south"]);
    assert!(refused(node, &["gateway", "update", GATEWAY, "--site", "South 1"]).contains("a-z"));
    assert_eq!(node.call("PUT", &path, r#"{"gateway": {"name": "mast"}}"#).0, 200);
    assert_eq!(site(), "south", "a client of ChirpStack does not know the field");
}

#[test]
#[ignore = "second tier: slow; the scenario named_site_cut_off covers the owners"]
fn a_site_that_is_left_alone_has_its_devices_and_the_whole_history() {
    reproduce("sites::a_site_that_is_left_alone_has_its_devices_and_the_whole_history");
    let mut nodes = joined([(1, "north"), (2, "north"), (3, "south")].map(|(number, site)| {
        let mut node = prepared(number);
        node.set("node.site", site);
        node.set("cluster.ticktime", "1s");
        node
    }));
    eventually("the sites in the list", SOON, || {
        let list = nodes[2].ok(&["cluster", "list"]);
        let at = |site: &str| list.lines().filter(|line| line.ends_with(site)).count();
        (at("north") == 2 && at("south") == 1).then_some(())
    });
    let config = TrafficConfig {
        devices: DEVICES,
        joiners: 0,
        every: Duration::ZERO,
        confirmed_each: 1,
        join_each: 1,
        rx2_dr: 0,
    };
    traffic::provision(&nodes[0], &[GATEWAY.to_owned()], config);
    label_gateway(&nodes[0]);
    is_filled(&nodes[2], 3);

    // The gateway sends to the other site, as it may behind a balancer.
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    (0..DEVICES).for_each(|device| send(&socket, &nodes[0], device, 1));
    for device in 0..DEVICES {
        let path = format!("/api/v1/devices/{}/state", traffic::dev_eui(device));
        eventually("an owner at the gateway's site", SOON, || {
            (nodes[2].call("GET", &path, "").1["session"]["owner"] == name(3)).then_some(())
        });
    }
    has_the_first_frames(&nodes[2]);

    nodes[..2].iter_mut().for_each(Tern::kill);
    has_the_first_frames(&nodes[2]);
    answers(&nodes[2]);
}
