//! A class C device gets its downlinks without sending an uplink for each.

use std::time::Duration;

use emulator::{AppUplink, DeviceConfig};
use lorawan::EU868;
use serde_json::Value;
use tests::site::{Site, otaa};
use tests::{Tern, eventually};

const GATEWAY: &str = "0016c001ff10a235";
const DEVICE: &str = "70b3d57ed0001234";
const APP_KEY: &str = "00112233445566778899aabbccddeeff";

/// Returns a node, and a device that has joined and has sent no uplink.
fn start(timeout_s: &str) -> (Tern, Site) {
    start_with(timeout_s, "5")
}

fn start_with(timeout_s: &str, rx2_dr: &str) -> (Tern, Site) {
    let tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    tern.ok(&["gateway", "add", GATEWAY]);
    tern.ok(&["application", "add", "street"]);
    tern.ok(&["channel-plan", "add", "fast", "--from", "eu868", "--rx2-dr", rx2_dr]);
    let class_c = ["--class-c", "true", "--class-c-timeout", timeout_s];
    tern.ok(&[&["profile", "add", "lamp", "--channel-plan", "fast"], &class_c[..]].concat());
    tern.ok(&["device", "add", DEVICE, "--app-key", APP_KEY]);
    let device = DeviceConfig { class_c: true, ..otaa(&EU868, DEVICE, APP_KEY) };
    let site = Site::start(tern.udp(), GATEWAY, vec![device]);
    site.join(DEVICE.parse().unwrap());
    (tern, site)
}

fn uplink(site: &Site) {
    site.fleet.send(DEVICE.parse().unwrap(), AppUplink::unconfirmed(2, "on")).unwrap();
    site.done();
}

fn ack(tern: &Tern) -> Value {
    eventually("an ack event", Duration::from_secs(15), || {
        let text = tern.ok(&["events", "--after", "0", "--limit", "1000", "--json"]);
        let mut events = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        events.find(|event| event["event"] == "ack").map(|event| event["body"].clone())
    })
}

#[test]
fn items_arrive_in_their_order_and_an_uplink_acknowledges_the_confirmed_one() {
    let (tern, site) = start("60");
    let class =
        || tern.call("GET", &format!("/api/devices/{DEVICE}"), "").1["classEnabled"].clone();
    assert_eq!(class(), "CLASS_A");
    uplink(&site);
    assert_eq!(class(), "CLASS_C");
    tern.ok(&["queue", "push", DEVICE, "--fport", "12", "--hex", "01"]);
    tern.ok(&["queue", "push", DEVICE, "--fport", "12", "--hex", "02", "--confirmed"]);
    assert_eq!([site.delivered().payload, site.delivered().payload], [[1].as_slice(), &[2]]);
    uplink(&site);
    let ack = ack(&tern);
    assert_eq!(ack["acknowledged"], true);
    assert_eq!(ack["deviceInfo"]["deviceClassEnabled"], "CLASS_C");
    tern.ok(&["profile", "update", "lamp", "--class-c", "false"]);
    assert_eq!(class(), "CLASS_A");
}

#[test]
fn an_item_that_is_too_long_for_class_c_goes_with_the_next_uplink() {
    let (tern, site) = start_with("60", "0");
    uplink(&site);
    tern.ok(&["queue", "push", DEVICE, "--fport", "12", "--hex", &"07".repeat(80)]);
    // Class C would begin 4 s after the uplink.
    std::thread::sleep(Duration::from_secs(5));
    site.fleet.send(DEVICE.parse().unwrap(), AppUplink::unconfirmed(2, "on")).unwrap();
    assert_eq!(site.delivered().payload, [7; 80].as_slice());
}

#[test]
fn items_wait_until_the_device_has_confirmed_its_new_rx2() {
    let (tern, site) = start("60");
    tern.ok(&["channel-plan", "update", "fast", "--rx2-dr", "4"]);
    uplink(&site);
    tern.ok(&["queue", "push", DEVICE, "--fport", "12", "--hex", "01"]);
    // Class C would begin 4 s after the uplink.
    std::thread::sleep(Duration::from_secs(5));
    assert_eq!(tern.json(&["queue", "list", DEVICE])["totalCount"], 1);
    site.fleet.send(DEVICE.parse().unwrap(), AppUplink::unconfirmed(2, "on")).unwrap();
    assert_eq!(site.delivered().payload, [1].as_slice());
}

#[test]
fn a_flush_ends_the_repeats_of_a_confirmed_item() {
    let (tern, site) = start("2");
    uplink(&site);
    tern.ok(&["queue", "push", DEVICE, "--fport", "12", "--hex", "01", "--confirmed"]);
    let first = site.delivered().fcnt;
    tern.ok(&["queue", "flush", DEVICE]);
    assert_eq!(ack(&tern)["fCntDown"], first);
    let newest = tern.ok(&["events", "--device", DEVICE, "--limit", "1", "--json"]);
    assert_eq!(serde_json::from_str::<Value>(&newest).unwrap()["event"], "ack");
}

#[test]
fn a_confirmed_item_is_sent_under_three_counters_and_then_told_as_lost() {
    let (tern, site) = start("1");
    uplink(&site);
    tern.ok(&["queue", "push", DEVICE, "--fport", "12", "--hex", "01", "--confirmed"]);
    let counters = [(); 3].map(|()| site.delivered().fcnt);
    assert!(counters.is_sorted_by(|one, next| one < next), "{counters:?}");
    let ack = ack(&tern);
    assert_eq!((&ack["acknowledged"], &ack["fCntDown"]), (&false.into(), &counters[2].into()));
    assert_eq!(tern.json(&["queue", "list", DEVICE])["totalCount"], 0);
}
