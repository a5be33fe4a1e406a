//! Tests a node whose schema is in RAM, and the change of that copy in both directions.

use std::time::Duration;

use emulator::AppUplink;
use lorawan::EU868;
use mqtt::{ClientConfig, Version};
use serde_json::Value;
use tests::site::{Site, otaa};
use tests::subscriber::Subscriber;
use tests::{Tern, eventually};

use super::{SOON, add_device, devices_are, name, prepared, refused, reproduce, set_aside};

const GATEWAY: &str = "0016c001ff10a235";
const DEVICE: &str = "70b3d57ed0001234";
const APP_KEY: &str = "00112233445566778899aabbccddeeff";
/// More than the eight uplinks after which a device moves to a voter that hears it.
const UPLINKS: u8 = 10;

/// Waits until n1 and n2 are the only members, up, with these copies. Returns their raft ids.
fn schemas_are(node: &Tern, copies: [&str; 2]) -> [u64; 2] {
    eventually(&format!("schema is {copies:?}\n{}", node.log()), SOON, || {
        let (_, info) = node.call("GET", "/api/v1/cluster", "");
        let members = info["members"].as_array().filter(|all| all.len() == 2)?;
        let id = |number: u8, copy: &str| {
            let one = members.iter().find(|one| one["name"] == name(number))?;
            let is_up = one["status"] == "up" && one["running"] == true;
            let is_right = one["schema"] == copy && one["votes"] == (copy == "disc");
            one["nodeId"].as_u64().filter(|_| is_up && is_right)
        };
        Some([id(1, copies[0])?, id(2, copies[1])?])
    })
}

fn assert_no_storage(node: &Tern) {
    for file in ["tern.redb", "history.redb", "data.key", "reserve", "admin.password"] {
        assert!(!node.data().join(file).exists(), "{file}\n{}", node.log());
    }
}

fn assert_refused(node: &Tern, arguments: &[&str], reason: &str) {
    let said = refused(node, arguments);
    assert!(said.contains(reason), "{arguments:?}: {said}");
}

fn uplinks(node: &Tern, reason: &str) -> u64 {
    let (metrics, start) = (node.get("/metrics").unwrap().1, "tern_uplinks_total{reason=");
    let value = |line: &str| line.strip_prefix(&format!("{start}\"{reason}\"}} "))?.parse().ok();
    metrics.lines().find_map(value).unwrap_or_default()
}

/// Waits until the event log has exactly the uplinks with the payloads 0 to `last`.
fn logged_up_to(node: &Tern, last: u8) {
    eventually("each uplink once in the event log", SOON, || {
        let output = node.run(&["events", "--after", "0", "--limit", "1000", "--json"]);
        let log = String::from_utf8(output.stdout).unwrap();
        let events = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let ups = events.filter(|event| event["event"] == "up");
        let logged = ups.map(|event| user_text::base64(event["body"]["data"].as_str()?));
        logged.eq((0..=last).map(|payload| Some(vec![payload]))).then_some(())
    });
}

/// A device joins and sends through `node`, and a client of that node gets its uplinks.
fn serve_through(node: &Tern) -> Site {
    add_device(node, DEVICE);
    node.ok(&["gateway", "add", GATEWAY]);
    let account = node.json(&["mqtt-user", "add", "board", "--application", "office"]);
    let text = |name: &str| account[name].as_str().unwrap();
    let config = ClientConfig::new(Version::V5, "board").account("board", text("password"));
    let subscriber = Subscriber::start(node.mqtt(), config, text("topic"));
    let site = Site::start(node.udp(), GATEWAY, vec![otaa(&EU868, DEVICE, APP_KEY)]);
    let device = DEVICE.parse().unwrap();
    site.join(device);
    for payload in 0..UPLINKS {
        site.fleet.send(device, AppUplink::confirmed(2, vec![payload])).unwrap();
        assert!(site.done(), "uplink {payload} is acknowledged\n{}", node.log());
    }
    eventually("all uplinks at the client", SOON, || {
        let deliveries = subscriber.deliveries();
        let ups = deliveries.iter().filter(|one| one.topic.ends_with("/up"));
        (ups.count() == usize::from(UPLINKS)).then_some(())
    });
    site
}

#[test]
fn a_node_serves_without_a_disk_and_changes_to_disc_and_back() {
    reproduce("schema::a_node_serves_without_a_disk_and_changes_to_disc_and_back");
    let [mut n1, mut n2] = [1, 2].map(prepared);
    n2.set("node.schema", "ram");
    n2.spawn();
    assert!(!n2.ended(Duration::from_secs(20)).success());
    assert!(n2.log().contains("can only join a cluster"), "{}", n2.log());
    n2.set("cluster.join", &n1.peers().to_string());
    n2.spawn();
    n1.start_again();
    n2.wait_ready();
    let [_, first] = schemas_are(&n1, ["disc", "ram"]);

    let site = serve_through(&n2);
    assert_no_storage(&n2);
    assert_eq!(uplinks(&n2, "accepted"), 0, "the voter owns the device");
    assert_refused(&n2, &["db", "set-copy", "schema", "n1", "ram"], "last voter");
    assert_refused(&n1, &["cluster", "leave"], "last voter");

    // Without its voter it acknowledges nothing, and keeps the frame over an orderly stop.
    n1.kill();
    let (last, repeated) = (AppUplink::confirmed(2, vec![UPLINKS]), uplinks(&n2, "repeated"));
    site.fleet.send(DEVICE.parse().unwrap(), last).unwrap();
    eventually("the device repeats its uplink", SOON, || {
        (uplinks(&n2, "repeated") > repeated).then_some(())
    });
    drop(site);
    assert_refused(&n2, &["cluster", "recover", "--accept-data-loss"], "on a voter");
    n2.stop();
    n1.start_again();
    assert_refused(&n1, &["db", "set-copy", "schema", "n2", "disc"], "does not answer");
    n2.start_again();
    assert!(schemas_are(&n1, ["disc", "ram"])[1] > first, "it is a new member");
    logged_up_to(&n2, UPLINKS);
    eventually("the saved frame is gone", SOON, || {
        (!n2.data().join("frames").exists()).then_some(())
    });
    assert_no_storage(&n2);

    n2.ok(&["cluster", "leave"]);
    n2.ok(&["cluster", "join", &n1.peers().to_string()]);
    schemas_are(&n1, ["disc", "ram"]);

    assert_eq!(n2.ok(&["db", "set-copy", "schema", "n2", "disc"]).trim(), "{atomic,ok}");
    let voters = schemas_are(&n1, ["disc", "disc"]);
    n2.kill();
    n2.start_again();
    assert_eq!(schemas_are(&n2, ["disc", "disc"]), voters, "its disk wins over its setting");

    // The first node has no address to join, and dies as soon as the log has the change.
    n2.ok(&["db", "set-copy", "schema", "n1", "ram", "--timeout", "0"]);
    n1.kill();
    n1.spawn();
    schemas_are(&n2, ["ram", "disc"]);
    assert_no_storage(&n1);
    assert!(set_aside(&n1, "pre-join"));
    n1.kill();
    n1.start_again();
    schemas_are(&n1, ["ram", "disc"]);
    devices_are(&n1, &[DEVICE]);
    logged_up_to(&n1, UPLINKS);
}
