//! Tests the quotas of tenants with a real node and its scripts.

use std::net::UdpSocket;

use serde_json::{Value, json};
use tests::traffic::{self, GATEWAY};
use tests::{Tern, eventually};

use super::integrations::provision;
use super::{SOON, singles};

const UPLINKS: u32 = 5;
/// It needs more than a millisecond on any machine.
const SCRIPT: &str = "function decodeUplink(input) {
    let sum = 0;
    for (let turn = 0; turn < 300000; turn++) sum += 1;
    return {data: {sum}};
}";

fn objects(node: &Tern) -> Vec<Value> {
    let (_, page) = node.call("GET", "/api/v1/events?after=0&event=up", "");
    page["events"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|one| one["body"]["object"].clone())
        .collect()
}

fn set_quota(node: &Tern, milliseconds: &str) {
    node.ok(&["tenant", "update", "tern", "--codec-ms-per-minute", milliseconds]);
}

#[test]
fn over_the_codec_quota_uplinks_wait_for_their_values_and_tries_are_refused() {
    let [node] = singles();
    provision(&node, 1);
    let (_, mut profile) = node.call("GET", "/api/device-profiles/load", "");
    profile["deviceProfile"]["payloadCodecRuntime"] = "JS".into();
    profile["deviceProfile"]["payloadCodecScript"] = SCRIPT.into();
    assert_eq!(node.call("PUT", "/api/device-profiles/load", &profile.to_string()).0, 200);
    set_quota(&node, "1");

    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    for f_cnt in 1..=UPLINKS {
        let push = traffic::push(GATEWAY.parse().unwrap(), 1, 1, traffic::data(0, f_cnt, false));
        socket.send_to(&push, node.udp()).unwrap();
    }
    eventually("uplinks wait", SOON, || {
        let (_, metrics) = node.get("/metrics")?;
        let line = metrics.lines().find(|line| line.starts_with("tern_events_awaiting_codec"))?;
        (line.rsplit(' ').next()?.parse::<u32>().ok()? >= UPLINKS - 1).then_some(())
    });

    let key = node.json(&["api-key", "add", "editor", "--tenant", "tern"]);
    let trial = json!({"deviceProfileId": "load", "fPort": 1, "data": "AQ=="}).to_string();
    let tried =
        || node.call_with(key["token"].as_str().unwrap(), "POST", "/api/v1/codecs/try", &trial).0;
    assert_eq!([tried(), tried()], [200, 429], "tries have a time of their own");
    assert!(objects(&node).len() <= 1);

    set_quota(&node, "0");
    let all = eventually("all uplinks arrive", SOON, || {
        Some(objects(&node)).filter(|all| all.len() == UPLINKS as usize)
    });
    assert!(all.iter().all(|object| object["sum"] == 300_000), "{all:?}");
}

#[test]
fn a_tenant_gets_no_more_integrations_than_its_quota() {
    let [node] = singles();
    node.ok(&["tenant", "add", "farm"]);
    node.ok(&["tenant", "update", "farm", "--max-integrations", "1"]);
    let add = |tenant: &str, name: &str| {
        let id = node.json(&["application", "add", name, "--tenant", tenant])["id"].clone();
        let path = format!("/api/applications/{}/integrations/http", id.as_str().unwrap());
        let hook = json!({"integration": {"eventEndpointUrl": "http://127.0.0.1:9/"}});
        node.call("POST", &path, &hook.to_string())
    };
    assert_eq!([add("tern", "office").0, add("farm", "barn").0], [200, 200]);
    let (_, refusal) = add("farm", "field");
    assert!(refusal.to_string().contains("quota of 1 integrations"), "{refusal}");
    assert_eq!(add("tern", "yard").0, 200);
}

#[test]
fn an_import_and_its_dry_run_say_how_much_room_the_tenant_has() {
    let [node] = singles();
    provision(&node, 1);
    node.ok(&["tenant", "update", "tern", "--max-devices", "3"]);
    let import = |count: u8, dry_run: bool| {
        let device = |number| json!({"device": {"devEui": format!("a0b3d57ed00000{number:02x}")}});
        let devices: Vec<_> = (0..count).map(device).collect();
        let body = json!({"applicationId": "load", "deviceProfileId": "load", "dryRun": dry_run,
            "devices": devices});
        node.call("POST", "/api/v1/devices/import-many", &body.to_string())
    };
    let (_, report) = import(3, true);
    assert_eq!([&report["created"], &report["refused"]], [2, 1], "{report}");
    let (status, refusal) = import(3, false);
    assert_eq!(status, 429);
    assert!(refusal.to_string().contains("has room for 2 more"), "{refusal}");
    assert_eq!(import(2, false).1["created"], 2);
}
