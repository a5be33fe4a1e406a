//! Tests incorrect wall clocks, both on a standalone node and on one node of a three-node cluster.

use std::process::{Command, Output};

use emulator::AppUplink;
use lorawan::EU868;
use serde_json::Value;
use tests::eventually;
use tests::site::{Site, otaa};
use tests::wall_clock::WallClock;

use super::{SOON, add_device, joined, name, prepared, reproduce};

const GATEWAY: &str = "0016c001ff10a235";
const DEVICE: &str = "70b3d57ed0001234";
const APP_KEY: &str = "00112233445566778899aabbccddeeff";
const DAY_S: i64 = 24 * 3_600;

/// A computer without a battery-backed clock boots with a time far in the past. When the correct
/// time is set later, the clock jumps forward by years. After the clock jumps, existing events
/// appear to be years old, but they must not expire. The event log must keep all events, and an
/// offline MQTT client must receive them when it reconnects.
#[test]
fn clock_set_after_the_start() {
    reproduce("clocks::clock_set_after_the_start");
    let clock = WallClock::ahead_by(-2_000 * DAY_S);
    let mut node = prepared(1);
    node.use_clock(&clock);
    node.start_again();
    add_device(&node, DEVICE);
    node.ok(&["gateway", "add", GATEWAY]);
    let account = node.json(&["mqtt-user", "add", "board", "--application", "office"]);
    let (password, port) = (account["password"].as_str().unwrap(), node.mqtt().port().to_string());
    let subscribe = |more: &[&str]| -> Output {
        let mut command = Command::new("mosquitto_sub");
        command.args(["-h", "127.0.0.1", "-p", &port, "-u", "board", "-P", password]);
        command.args(["-i", "away", "-c", "-q", "1", "-t", "application/+/device/+/event/up"]);
        command.args(more).output().expect("mosquitto_sub")
    };
    let site = Site::start(node.udp(), GATEWAY, vec![otaa(&EU868, DEVICE, APP_KEY)]);
    let dev_eui = DEVICE.parse().unwrap();
    site.join(dev_eui);
    assert!(subscribe(&["-E"]).status.success(), "a session that waits");
    let send = |payload: &'static str| {
        site.fleet.send(dev_eui, AppUplink::confirmed(2, payload)).unwrap();
        assert!(site.done(), "{payload} is acknowledged");
    };
    send("before");
    clock.set_ahead_by(0);
    send("after");

    let wanted = ["YmVmb3Jl", "YWZ0ZXI="];
    let data = |line: &str, place: &str| {
        let event: Value = serde_json::from_str(line).unwrap();
        event.pointer(place).and_then(Value::as_str).map(str::to_owned)
    };
    let log = node.ok(&["events", "--after", "0", "--limit", "1000", "--json"]);
    let logged: Vec<_> = log.lines().filter_map(|line| data(line, "/body/data")).collect();
    assert_eq!(logged, wanted);
    let got = String::from_utf8(subscribe(&["-C", "2", "-W", "10"]).stdout).unwrap();
    let delivered: Vec<_> = got.lines().filter_map(|line| data(line, "/data")).collect();
    assert_eq!(delivered, wanted);
}

/// When one node's clock is wrong, every member logs the problem exactly once. The cluster status
/// shows a warning about the faulty clock until the clock is corrected.
#[test]
fn one_clock_of_three_is_wrong() {
    reproduce("clocks::one_clock_of_three_is_wrong");
    // Set one node's clock five years and one hour ahead. The nodes report the offset between their
    // clocks in whole days, rounded down. The test expects a reported offset of 1825 days (five
    // years). The extra hour keeps the measured clock offset above 1825 days despite small
    // measurement errors.
    let clock = WallClock::ahead_by(5 * 365 * DAY_S + 3_600);
    let mut nodes = [prepared(1), prepared(2), prepared(3)];
    nodes[2].use_clock(&clock);
    let nodes = joined(nodes);
    let complaint = format!("the clock of {} is 1825 days ahead", name(3));
    for node in &nodes {
        eventually("a line in the log", SOON, || node.log().contains(&complaint).then_some(()));
    }
    let status = nodes[0].run(&["cluster", "status"]);
    let notes = String::from_utf8_lossy(&status.stderr).into_owned();
    assert!(notes.contains(&complaint) && notes.contains("timedatectl"), "{notes}");
    let offset = || {
        let (_, info) = nodes[0].call("GET", "/api/v1/cluster", "");
        let all = info["members"].as_array()?;
        all.iter().find(|one| one["name"] == name(3).as_str())?["clockOffset"].as_f64()
    };
    assert!(offset().unwrap() > 1e8, "{:?}", offset());
    let (_, metrics) = nodes[0].get("/metrics").unwrap();
    assert!(metrics.contains("tern_clock_offset_seconds{member="), "{metrics}");

    clock.set_ahead_by(0);
    let over = format!("the clock of {} is right again", name(3));
    for node in &nodes {
        eventually("the end in the log", SOON, || node.log().contains(&over).then_some(()));
        assert_eq!(node.log().matches(&complaint).count(), 1, "{}", node.log());
    }
    assert!(offset().unwrap().abs() < 1.0, "{:?}", offset());
}
