//! Tests that the history outlasts members that are killed, hang, lose their file or are removed.
//! One cluster goes through all of it, and each step checks every frame and note so far.

use std::fs;
use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use serde_json::{Value, json};
use tests::traffic::{self, GATEWAY, TrafficConfig};
use tests::{Tern, eventually};

use super::{SOON, cluster_of, members_are, name, place, reproduce};

const DEVICES: u32 = 8;
const FRAMES: &str = "/api/v1/history/frames?outcome=accepted&limit=1000";

/// Returns the answer of a route, or `None` while the node cannot give one.
fn get(node: &Tern, path: &str) -> Option<Value> {
    let (status, answer) = node.call("GET", path, "");
    assert!(status == 200 || status == 503, "{path}: {status} {answer}");
    (status == 200).then_some(answer)
}

/// Returns the device and the counter of each accepted frame, sorted.
fn frames_of(page: &Value) -> Vec<(String, u64)> {
    assert_eq!(page["cursor"], "", "one page has them all");
    let named = |one: &Value| (one["devEui"].to_string(), one["fCnt"].as_u64().unwrap());
    let mut all: Vec<_> = page["frames"].as_array().unwrap().iter().map(named).collect();
    all.sort();
    all
}

/// Returns the frames that the devices have sent in so many rounds, sorted.
fn ledger(rounds: u32) -> Vec<(String, u64)> {
    let of = |device| (1..=rounds).map(move |n| (json!(traffic::dev_eui(device)).to_string(), n));
    let mut all: Vec<_> = (0..DEVICES).flat_map(of).map(|(eui, n)| (eui, n.into())).collect();
    all.sort();
    all
}

/// Lets each device send the frame with this counter, until the node's history has it.
fn send_round(node: &Tern, round: u32) {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    for device in 0..DEVICES {
        let frame = traffic::data(device, round, false);
        let datagram = traffic::push(GATEWAY.parse().unwrap(), 1, round * 1_000_000, frame);
        socket.send_to(&datagram, node.udp()).unwrap();
    }
    eventually(&format!("round {round} is in the history"), SOON, || {
        (frames_of(&get(node, FRAMES)?) == ledger(round)).then_some(())
    });
}

fn note_path(device: u32) -> String {
    format!("/api/v1/history/devices/{}/note", traffic::dev_eui(device))
}

/// Waits until just these members are missing from a node's answers. Then the node must have each
/// frame once, their sum, and every note.
#[track_caller]
fn has_all(node: &Tern, rounds: u32, missing: &[u8]) {
    let missing = json!(missing.iter().map(|number| name(*number)).collect::<Vec<_>>());
    let settled = |path: &str| {
        eventually(&format!("{path} lacks only {missing}"), SOON, || {
            get(node, path).filter(|it| it["missing"] == missing && it["incomplete"] == false)
        })
    };
    let page = settled(FRAMES);
    assert_eq!(frames_of(&page), ledger(rounds), "{}", node.log());
    assert_eq!(page["mayBeOutdated"], missing != json!([]));
    let graph = settled("/api/v1/history/traffic?last=1h");
    let uplinks = graph["series"].as_array().unwrap().iter().find(|one| one["name"] == "uplinks");
    let values = uplinks.unwrap()["values"].as_array().unwrap();
    assert_eq!(values.iter().filter_map(Value::as_f64).sum::<f64>(), f64::from(DEVICES * rounds));
    for device in 0..DEVICES {
        assert_eq!(settled(&note_path(device))["note"]["text"], format!("shelf {device}"));
    }
}

/// Returns what a member says about its own part of the history.
fn report(node: &Tern, number: u8) -> Option<Value> {
    let info = get(node, "/api/v1/tables")?;
    let member = info["members"].as_array()?.iter().find(|one| one["name"] == name(number))?;
    Some(member["history"].clone()).filter(Value::is_object)
}

/// Waits until a member has a whole copy of all that it holds.
pub(super) fn is_filled(node: &Tern, number: u8) {
    eventually(&format!("n{number} has whole copies"), SOON, || {
        let report = report(node, number)?;
        let is_whole = report["tables"].as_array()?.iter().all(|table| table["unfilled"] == 0);
        (is_whole && report["level"] == true).then_some(())
    });
}

fn provisioned() -> [Tern; 3] {
    let nodes = cluster_of::<3>();
    let (every, rx2_dr) = (Duration::ZERO, 0);
    let config = TrafficConfig {
        devices: DEVICES,
        joiners: 0,
        every,
        confirmed_each: 1,
        join_each: 1,
        rx2_dr,
    };
    traffic::provision(&nodes[0], &[GATEWAY.to_owned()], config);
    nodes.iter().zip(1..).for_each(|(node, number)| is_filled(node, number));
    for device in 0..DEVICES {
        let note = json!({"text": format!("shelf {device}")}).to_string();
        let (status, answer) = nodes[2].call("PUT", &note_path(device), &note);
        assert_eq!(status, 200, "{answer}");
    }
    nodes
}

#[test]
fn frames_and_notes_outlast_a_kill_a_hang_lost_files_and_a_removal() {
    reproduce("history::frames_and_notes_outlast_a_kill_a_hang_lost_files_and_a_removal");
    let [mut n1, mut n2, mut n3] = provisioned();
    let file = |node: &Tern| node.data().join("history.redb");
    assert_eq!(fs::metadata(file(&n1)).unwrap().permissions().mode() & 0o777, 0o600);

    // `crash_detected_with_open_connection`. The kill comes before the next flush.
    send_round(&n1, 1);
    n3.kill();
    has_all(&n1, 1, &[3]);
    send_round(&n2, 2);
    n3.start_again();
    has_all(&n3, 2, &[]);
    has_all(&n1, 2, &[]);

    // `hung_peer_detected`: the others go on, also with their housekeeping.
    is_filled(&n3, 3);
    n2.signal("STOP");
    let rounds = || report(&n1, 1)?["housekeeping"]["rounds"].as_u64();
    has_all(&n1, 2, &[2]);
    let before = eventually("it reports", SOON, rounds);
    send_round(&n1, 3);
    eventually("housekeeping goes on", SOON, || rounds().filter(|now| *now > before));
    n2.signal("CONT");
    has_all(&n2, 3, &[]);

    // A damaged file, and a missing one. No event log has the notes: they come from the others.
    n1.kill();
    let mut bytes = fs::read(file(&n1)).unwrap();
    bytes.iter_mut().skip(4_096).for_each(|byte| *byte = !*byte);
    fs::write(file(&n1), bytes).unwrap();
    n1.start_again();
    is_filled(&n1, 1);
    assert!(n1.data().join("history.redb.damaged-1").exists(), "{}", n1.log());
    n2.stop();
    fs::remove_file(file(&n2)).unwrap();
    n2.start_again();
    is_filled(&n2, 2);

    // `eject_failed_member_then_return`. Only the two new files are left.
    n3.kill();
    eventually("the others have a leader", SOON, || get(&n1, "/api/devices?limit=1"));
    n1.ok(&["cluster", "remove", &name(3)]);
    members_are(&n2, &[1, 2]);
    has_all(&n2, 3, &[]);
    n3.spawn();
    assert_eq!(n3.ended(SOON).code(), Some(0), "{}", n3.log());
    assert!(n3.log().contains("removed from cluster") && !file(&n3).exists(), "{}", n3.log());
    n3.spawn();
    eventually("it runs", SOON, || n3.get("/health/live"));
    members_are(&n3, &[3]);
    assert_eq!(eventually("it answers", SOON, || get(&n3, FRAMES))["frames"], json!([]));
    n3.ok(&["cluster", "join", &place(1, &n1)]);
    members_are(&n3, &[1, 2, 3]);
    send_round(&n3, 4);
    has_all(&n3, 4, &[]);
}
