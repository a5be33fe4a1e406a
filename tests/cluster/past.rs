//! Tests the history as users read it: graphs, frames of the past, notes and CSV through REST and
//! the command line, without a majority, and after a backup and a restore.

use std::io::{Read, Write};
use std::net::{TcpStream, UdpSocket};

use api::wire::Graph;
use serde_json::{Value, json};
use tests::traffic::{self, GATEWAY, TrafficConfig};
use tests::{Tern, eventually};

use super::{SOON, cluster_of, name, prepared, refused, reproduce};

const DEVICES: TrafficConfig = TrafficConfig {
    devices: 2,
    joiners: 0,
    every: std::time::Duration::from_secs(1),
    confirmed_each: 1,
    join_each: 1,
    rx2_dr: 0,
};
/// The counters of the first device's frames. One is lost.
const COUNTERS: [u32; 5] = [0, 1, 2, 4, 5];
const FRAMES: &str = "/api/v1/history/frames";
const DEVICE: &str = "/api/v1/history/devices/device-0";
const NOTE: &str = "/api/v1/history/devices/device-0/note";

fn get(node: &Tern, path: &str) -> Value {
    let (status, body) = node.call("GET", path, "");
    assert_eq!(status, 200, "{path}: {body}");
    body
}

/// Returns the status and the body. HTTP/1.0 keeps a download free of chunks.
pub(super) fn get_as(node: &Tern, token: &str, path: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(node.http()).unwrap();
    stream.set_read_timeout(Some(SOON)).unwrap();
    write!(stream, "GET {path} HTTP/1.0\r\nAuthorization: Bearer {token}\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
}

fn key(node: &Tern, tenant: &str) -> String {
    let body = json!({"apiKey": {"name": tenant, "tenantId": tenant}}).to_string();
    node.call("POST", "/api/internal/api-keys", &body).1["token"].as_str().unwrap().to_owned()
}

fn graph(node: &Tern, path: &str) -> Graph {
    serde_json::from_value(get(node, path)).unwrap()
}

fn sum(metric: &Value) -> f64 {
    metric["datasets"][0]["data"].as_array().unwrap().iter().filter_map(Value::as_f64).sum()
}

/// Waits until the history has this frame with its trace, and returns it.
fn hear(node: &Tern, frame: Vec<u8>, query: &str, f_cnt: Option<u32>) -> Value {
    let socket = UdpSocket::bind(("127.0.0.1", 0)).unwrap();
    socket.send_to(&traffic::push(GATEWAY.parse().unwrap(), 7, 1_000, frame), node.udp()).unwrap();
    eventually(query, SOON, || {
        let newest = node.call("GET", &format!("{FRAMES}?{query}"), "").1["frames"][0].clone();
        let has_trace = newest["node"].as_str().is_some_and(|name| !name.is_empty());
        (has_trace && newest["fCnt"] == json!(f_cnt)).then_some(newest)
    })
}

#[test]
fn the_history_is_read_through_rest_and_commands_and_survives_a_restore() {
    reproduce("past::the_history_is_read_through_rest_and_commands_and_survives_a_restore");
    let mut nodes = cluster_of::<2>();
    traffic::provision(&nodes[0], &[GATEWAY.to_owned()], DEVICES);
    // A read waits until its node has applied everything.
    nodes.iter().for_each(|node| drop(node.ok(&["gateway", "list"])));
    for f_cnt in COUNTERS {
        let frame = traffic::data(0, f_cnt, false);
        hear(&nodes[0], frame, "devEui=device-0&outcome=accepted", Some(f_cnt));
    }
    let other = traffic::data(1, 0, false);
    hear(&nodes[0], other, "devEui=device-1&outcome=accepted", Some(0));
    hear(&nodes[0], traffic::join_request(777, 1), "outcome=unknown", None);

    past_frames_look_like_live_ones(&nodes[1]);
    graphs_have_the_sums(&nodes[1]);
    bad_input_is_refused(&nodes[1]);
    a_tenant_sees_only_its_own(&nodes[1]);
    notes_are_written_on_both_sides(&mut nodes);
    a_backup_has_the_history(nodes);
}

fn past_frames_look_like_live_ones(node: &Tern) {
    for query in ["devEui=device-0&outcome=accepted", "outcome=unknown"] {
        let live = get(node, &format!("/api/v1/frames?{query}"))["frames"][0].clone();
        let mut past = get(node, &format!("{FRAMES}?{query}"))["frames"][0].clone();
        assert_eq!(node.json(&["watch", "--frame", past["id"].as_str().unwrap()]), past);
        (past["id"], past["time"]) = (live["id"].clone(), live["time"].clone());
        assert_eq!(past, live);
    }
    let (mut counters, mut cursor) = (Vec::new(), String::new());
    loop {
        let page = get(node, &format!("{FRAMES}?devEui=device-0&limit=2&cursor={cursor}"));
        assert_eq!((&page["warning"], &page["missing"]), (&json!(""), &json!([])));
        counters.extend(page["frames"].as_array().unwrap().iter().map(|one| one["fCnt"].clone()));
        cursor = page["cursor"].as_str().unwrap().to_owned();
        if cursor.is_empty() {
            break;
        }
    }
    assert_eq!(json!(counters), json!([5, 4, 2, 1, 0]));
    assert_eq!(get(node, &format!("{FRAMES}?end=2020-01-01T00:00:00Z"))["frames"], json!([]));
    let listed = node.ok(&["device", "history", "device-0", "--frames", "--limit", "3"]);
    assert!(listed.lines().count() == 4 && listed.contains("uplink 5 on port 10"), "{listed}");
}

fn graphs_have_the_sums(node: &Tern) {
    for (last, periods) in [("1h", 61), ("24h", 25), ("30d", 31), ("365d", 366)] {
        let graph = graph(node, &format!("{DEVICE}?last={last}"));
        assert_eq!(graph.times.len(), periods);
        assert_eq!(
            ["uplinks", "lost", "uplinksByDr"].map(|name| graph.total(name)),
            [5.0, 1.0, 5.0]
        );
        assert_eq!(graph.coverage, api::wire::Coverage::default());
    }
    assert_eq!(graph(node, "/api/v1/history/traffic?last=1h").total("uplinks"), 6.0);
    let link = get(node, "/api/devices/device-0/link-metrics?aggregation=DAY");
    assert_eq!((sum(&link["rxPackets"]), &link["rxPackets"]["kind"]), (5.0, &json!("ABSOLUTE")));
    assert!(link["gwRssi"]["datasets"][0]["data"].as_array().unwrap().contains(&json!(-60.0)));
    assert_eq!(link["rxPacketsPerFreq"]["datasets"][0]["label"], "868100000");
    // A node passes on its own counts every few seconds.
    let metrics = eventually("the gateway's counts", SOON, || {
        let metrics = get(node, &format!("/api/gateways/{GATEWAY}/metrics"));
        (sum(&metrics["rxPackets"]) == 7.0).then_some(metrics)
    });
    assert_eq!(metrics["rxPacketsPerDr"]["datasets"][0]["label"], "5");
    eventually("the node's requests", SOON, || {
        let graph = node.json(&["node", "history", "--last", "1h"]);
        (serde_json::from_value::<Graph>(graph).unwrap().total("requests") > 0.0).then_some(())
    });
    let table = node.ok(&["device", "history", "device-0"]);
    assert!(table.lines().count() == 26 && table.contains("RSSI (dBm)"), "{table}");
    let csv = node.ok(&["gateway", "history", GATEWAY, "--last", "1h", "--csv"]);
    assert!(csv.starts_with("time,received,uplinks,") && csv.contains(",-60,9,"), "{csv}");
    let old = graph(node, &format!("{DEVICE}?last=30d&resolution=hour")).coverage;
    assert!(old.incomplete && old.warning == "hours are kept for 8 days", "{old:?}");
}

fn bad_input_is_refused(node: &Tern) {
    let ten_years = ["device", "history", "device-0", "--last", "3650d", "--resolution", "minute"];
    assert!(refused(node, &ten_years).contains("more than 1500 points by the minute"));
    for path in [
        format!("{DEVICE}?start=yesterday"),
        format!("{DEVICE}?start=2999-01-01T00:00:00Z"),
        format!("{DEVICE}/csv?resolution=week"),
        format!("{FRAMES}?cursor=1-3-4711"),
        format!("{FRAMES}/csv?last=1h&start=2020-01-01T00:00:00Z"),
        "/api/devices/device-0/link-metrics?aggregation=YEAR".to_owned(),
    ] {
        assert_eq!(node.call("GET", &path, "").0, 400, "{path}");
    }
    for text in [String::new(), "x".repeat(3_001)] {
        assert_eq!(node.call("PUT", NOTE, &json!({"text": text}).to_string()).0, 400);
    }
    assert!(refused(node, &["node", "history", "n9"]).contains("no member `n9`"));
}

fn a_tenant_sees_only_its_own(node: &Tern) {
    node.ok(&["tenant", "add", "other"]);
    node.ok(&["device", "update", "device-1", "--rename", "=1+1"]);
    let [home, other] = ["tern", "other"].map(|tenant| key(node, tenant));
    let (status, csv) = get_as(node, &home, &format!("{FRAMES}/csv"));
    assert!(status == 200 && csv.lines().count() == 8 && csv.contains(",'=1+1,"), "{csv}");
    assert_eq!(node.ok(&["history", "--frames", "--csv"]), csv);
    assert_eq!(get_as(node, &other, &format!("{FRAMES}/csv")).1.lines().count(), 1);
    for (token, uplinks) in [(&home, 6.0), (&other, 0.0)] {
        let body = get_as(node, token, "/api/v1/history/traffic").1;
        assert_eq!(serde_json::from_str::<Graph>(&body).unwrap().total("uplinks"), uplinks);
        assert_eq!(get_as(node, token, "/api/v1/history/nodes/n1").0, 403);
    }
    let id = get(node, FRAMES)["frames"][0]["id"].as_str().unwrap().to_owned();
    for path in [
        format!("/api/v1/frames/{id}"),
        format!("{FRAMES}?devEui={}", traffic::dev_eui(0)),
        "/api/v1/history/traffic?tenantId=tern".to_owned(),
        format!("{DEVICE}/csv"),
        NOTE.to_owned(),
    ] {
        assert_eq!([&home, &other].map(|token| get_as(node, token, &path).0), [200, 404], "{path}");
    }
}

/// Each node runs alone for a while, and thus without a majority.
fn notes_are_written_on_both_sides(nodes: &mut [Tern; 2]) {
    let other = traffic::dev_eui(1).to_string();
    nodes[0].ok(&["gateway", "note", GATEWAY, "--set", "old"]);
    nodes[1].stop();
    let written = nodes[0].run(&["device", "note", "device-0", "--set", "new battery\n\u{1b}[2J"]);
    let warning = String::from_utf8_lossy(&written.stderr);
    assert!(written.status.success() && warning.contains(&name(2)), "{warning}");
    nodes[0].ok(&["device", "note", &other, "--set", "in the attic"]);
    let alone = graph(&nodes[0], DEVICE);
    assert_eq!((alone.total("uplinks"), alone.coverage.missing), (5.0, vec![name(2)]));
    assert!(alone.coverage.may_be_outdated && !alone.coverage.incomplete);
    nodes[0].kill();

    nodes[1].spawn();
    let deleted = eventually("a node without a majority deletes a note", SOON, || {
        let output = nodes[1].run(&["gateway", "note", GATEWAY, "--delete", "--json"]);
        serde_json::from_slice::<Value>(&output.stdout).ok()
    });
    assert_eq!(deleted["missing"], json!([name(1)]));
    nodes[1].ok(&["device", "note", &other, "--set", "in the cellar"]);
    let stale = get(&nodes[1], NOTE);
    assert_eq!((&stale["note"], &stale["mayBeOutdated"]), (&Value::Null, &json!(true)));

    nodes[0].start_again();
    for node in &*nodes {
        eventually("both answer", SOON, || {
            (node.call("GET", NOTE, "").1["warning"] == "").then_some(())
        });
        let shown = node.ok(&["device", "note", "device-0"]);
        assert!(shown.starts_with("new battery\n\\u001b[2J\n\nlocal, "), "{shown}");
        assert_eq!(node.ok(&["gateway", "note", GATEWAY]), "there is no note\n");
        assert_eq!(get(node, NOTE)["conflicts"], json!([]));
    }
    let [first, second] = nodes.each_ref().map(|node| node.ok(&["device", "note", &other]));
    assert_eq!(first, second);
    for part in ["in the attic", "in the cellar", "conflicting note by local"] {
        assert_eq!(first.matches(part).count(), 1, "{first}");
    }
    nodes[0].ok(&["device", "note", &other, "--set", "on the stairs"]);
    let read = nodes[1].json(&["device", "note", &other]);
    assert_eq!((&read["note"]["text"], &read["conflicts"]), (&json!("on the stairs"), &json!([])));
}

fn a_backup_has_the_history(nodes: [Tern; 2]) {
    let folder = tempfile::tempdir().unwrap();
    let [file, bare, phrase] = ["tern.bak", "bare.bak", "phrase"]
        .map(|name| folder.path().join(name).display().to_string());
    std::fs::write(&phrase, "correct horse battery").unwrap();
    let back_up =
        |more: &[&str]| nodes[0].json(&[&["backup", "--passphrase-file", &phrase], more].concat());
    assert_eq!(back_up(&[&bare, "--without-history"])["historyRows"], 0);
    // Without the events, nothing but the backup's history can bring the frames back.
    let taken = back_up(&[&file, "--without-events"]);
    assert_eq!(
        (&taken["historyMissing"], &taken["historyIncomplete"]),
        (&json!([]), &json!(false))
    );
    let (frames, note) = (get(&nodes[0], FRAMES)["frames"].clone(), get(&nodes[0], NOTE));
    drop(nodes);

    let mut new = prepared(3);
    new.ok(&["restore", &file, "--passphrase-file", &phrase]);
    new.start_again();
    let restored = eventually("the history is back", SOON, || {
        let page = new.call("GET", FRAMES, "").1;
        (page["incomplete"] == false).then_some(page)
    });
    let ids = |frames: &Value| -> Vec<Value> {
        frames.as_array().unwrap().iter().map(|one| one["id"].clone()).collect()
    };
    assert_eq!(ids(&restored["frames"]), ids(&frames));
    assert_eq!(get(&new, NOTE), note, "a single server warns of nothing");
    assert_eq!(graph(&new, "/api/v1/history/traffic").total("uplinks"), 6.0);
    assert!(!new.data().join("history.restore").exists());
    new.ok(&["device", "note", "device-0", "--set", "after the restore"]);
    assert_eq!(get(&new, NOTE)["note"]["text"], "after the restore");

    let dev_eui = traffic::dev_eui(0).to_string();
    assert_eq!(new.call("DELETE", &format!("/api/devices/{dev_eui}"), "").0, 200);
    new.ok(&["device", "add", &dev_eui, "--name", "device-0"]);
    assert_eq!(get(&new, FRAMES)["frames"].as_array().unwrap().len(), 2);
    assert_eq!(
        (graph(&new, DEVICE).total("uplinks"), &get(&new, NOTE)["note"]),
        (0.0, &Value::Null)
    );
}
