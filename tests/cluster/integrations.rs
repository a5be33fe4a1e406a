//! Events reach a web hook across outages of either side.

use std::collections::{BTreeMap, BTreeSet};
use std::net::UdpSocket;
use std::time::Duration;

use serde_json::{Value, json};
use tests::traffic::{self, TrafficConfig};
use tests::webhook::Webhook;
use tests::{Tern, eventually};

use super::disks::leader;
use super::{SOON, cluster_of, prepared, refused};

pub(super) const GATEWAY: &str = "0016c001ff10a235";

pub(super) fn provision(node: &Tern, devices: u32) {
    let (every, rx2_dr) = (Duration::ZERO, 0);
    let config =
        TrafficConfig { devices, joiners: 0, every, confirmed_each: 0, join_each: 0, rx2_dr };
    traffic::provision(node, &[GATEWAY.to_owned()], config);
}

pub(super) fn add(node: &Tern, name: &str, url: &str, more: &[&str]) {
    let add = ["integration", "add", name, "--application", "load", "--endpoint", url];
    node.ok(&[&add[..], &["--events", "up"], more].concat());
}

/// Sends an uplink of each device, and waits until the log has them.
pub(super) fn send(node: &Tern, devices: u32, f_cnt: u32) {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    for device in 0..devices {
        let frame = traffic::data(device, f_cnt, false);
        socket.send_to(&traffic::push(GATEWAY.parse().unwrap(), 1, 1, frame), node.udp()).unwrap();
    }
    eventually("the uplinks are in the log", SOON, || {
        let (_, page) = node.call("GET", "/api/v1/events?newestFirst=true&event=up&limit=50", "");
        let events = page["events"].as_array()?.iter();
        (events.filter(|one| one["body"]["fCnt"] == f_cnt).count() == devices as usize)
            .then_some(())
    });
}

pub(super) fn status_when(node: &Tern, name: &str, is_so: impl Fn(&Value) -> bool) -> Value {
    let path = format!("/api/v1/integrations/{name}");
    eventually("the integration's status", SOON, || {
        Some(node.call("GET", &path, "").1).filter(&is_so)
    })
}

pub(super) fn has_error(text: &'static str) -> impl Fn(&Value) -> bool {
    move |status| status["lastError"].as_str().is_some_and(|error| error.contains(text))
}

pub(super) fn counters(hook: &Webhook) -> Vec<Value> {
    hook.endpoint().taken.iter().map(|post| post.body["fCnt"].clone()).collect()
}

#[test]
fn no_event_is_missing_or_out_of_order_after_an_outage_and_the_loss_of_the_serving_node() {
    let mut nodes = cluster_of::<3>();
    let serving = eventually("a leader", SOON, || leader(&nodes[0]));
    let other = (serving + 1) % 3;
    provision(&nodes[other], 20);
    let (hook, silent) =
        (Webhook::start(|_| 200), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    add(&nodes[other], "hook", &hook.url(), &[]);
    let owner =
        |name| status_when(&nodes[other], name, |it| it["servedBy"] != "")["servedBy"].take();
    let first = owner("hook");
    add(&nodes[other], "hangs", &format!("http://{}", silent.local_addr().unwrap()), &[]);
    assert_ne!(owner("hangs"), first, "they are spread");
    (1..=3).for_each(|f_cnt| send(&nodes[other], 20, f_cnt));
    status_when(&nodes[other], "hook", |status| status["delivered"] == 60);
    hook.endpoint().rule = |_| 503;
    (4..=6).for_each(|f_cnt| send(&nodes[other], 20, f_cnt));
    status_when(&nodes[other], "hook", has_error("503"));
    nodes[serving].kill();
    hook.endpoint().rule = |_| 200;
    eventually("another leader", SOON, || leader(&nodes[other]).filter(|one| *one != serving));
    send(&nodes[other], 20, 7);
    status_when(&nodes[other], "hook", |status| status["delivered"].as_u64() >= Some(140));

    let (mut ids, mut first_seen) = (BTreeSet::new(), BTreeMap::<_, Vec<_>>::new());
    let taken = hook.endpoint().taken.clone();
    for post in taken.iter().filter(|post| ids.insert(&post.headers["webhook-id"])) {
        let device = post.body["deviceInfo"]["devEui"].to_string();
        first_seen.entry(device).or_default().push(post.body["fCnt"].as_u64().unwrap());
    }
    assert_eq!(first_seen.into_values().collect::<Vec<_>>(), [[1, 2, 3, 4, 5, 6, 7]; 20]);
}

pub(super) fn single() -> Tern {
    let mut node = prepared(1);
    node.set("alerts.delay", "1s");
    node.start_again();
    provision(&node, 1);
    node
}

pub(super) fn await_alert(node: &Tern, kind: &str, is_open: bool) {
    eventually("the alert", SOON, || {
        let alerts = node.call("GET", "/api/v1/alerts?limit=9", "").1["result"].to_string();
        (alerts.contains(kind) == is_open).then_some(())
    });
}

#[test]
fn an_operator_pauses_skips_and_replays() {
    let node = single();
    let hook = Webhook::start(|event| if event["fCnt"] == 2 { 503 } else { 200 });
    let secret = "whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
    add(&node, "hook", &hook.url(), &["--header", "X-Site: north", "--signing-secret", secret]);
    refused(&node, &["integration", "skip", "hook"]);
    node.ok(&["integration", "pause", "hook"]);
    (1..=3).for_each(|f_cnt| send(&node, 1, f_cnt));
    status_when(&node, "hook", |status| status["lagSeconds"].as_u64() > Some(0));
    assert_eq!(hook.endpoint().requests, 0);
    node.ok(&["integration", "resume", "hook"]);
    status_when(&node, "hook", has_error("503"));
    await_alert(&node, "integration_behind", true);
    assert_eq!(counters(&hook), [1]);
    node.ok(&["integration", "skip", "hook"]);
    status_when(&node, "hook", |status| status["delivered"] == 2 && status["skipped"] == 1);
    let last = hook.endpoint().taken[1].clone();
    assert_eq!(last.line, "POST /in?key=1&event=up HTTP/1.1");
    assert!(
        last.headers["x-site"] == "north" && last.headers["webhook-signature"].starts_with("v1,")
    );

    hook.endpoint().rule = |_| 200;
    let second = node.call("GET", "/api/v1/events?after=0&event=up", "").1["events"][1].take();
    let since = second["body"]["time"].as_str().unwrap();
    node.ok(&["integration", "replay", "hook", "--since", since]);
    status_when(&node, "hook", |status| status["delivered"] == 4);
    assert_eq!(counters(&hook), [1, 3, 2, 3]);
}

#[test]
fn events_that_fail_while_others_pass_are_listed_across_a_restart_and_sent_again() {
    let mut node = single();
    let hook = Webhook::start(|event| if event["fCnt"] == 4 { 200 } else { 404 });
    add(&node, "hook", &hook.url(), &[]);
    (1..=3).for_each(|f_cnt| send(&node, 1, f_cnt));
    let down = status_when(&node, "hook", has_error("404"));
    assert_eq!((&down["skipped"], &down["setAside"]), (&json!(0), &json!(0)));
    send(&node, 1, 4);
    status_when(&node, "hook", |status| status["setAside"] == 3 && status["lastError"] == "");
    await_alert(&node, "integration_set_aside", true);
    node.stop();
    node.start_again();
    let listed = node.json(&["integration", "set-aside", "hook"])["result"].take();
    assert_eq!(listed[0]["devEui"], traffic::dev_eui(0).to_string());
    assert!(listed[0]["reason"].as_str().unwrap().contains("404"), "{listed}");

    hook.endpoint().rule = |event| if event["fCnt"] == 2 { 500 } else { 200 };
    node.ok(&["integration", "discard", "hook", "--event", &listed[0]["sequence"].to_string()]);
    node.ok(&["integration", "resend", "hook"]);
    status_when(&node, "hook", |status| status["setAside"] == 1);
    let left = node.json(&["integration", "set-aside", "hook"])["result"][0].take();
    assert!(left["reason"].as_str().unwrap().contains("500") && left["isRequested"] == false);
    hook.endpoint().rule = |_| 200;
    node.ok(&["integration", "resend", "hook"]);
    status_when(&node, "hook", |status| status["setAside"] == 0);
    await_alert(&node, "integration_set_aside", false);
    assert_eq!(counters(&hook), [4, 3, 2]);
    let said = refused(&node, &["integration", "resend", "hook"]);
    assert!(said.contains("integration `hook` has set no events aside"), "{said}");
}

#[test]
fn a_tenant_reaches_no_private_address_unless_it_is_allowed() {
    let (mut node, hook) = (single(), Webhook::start(|_| 307));
    let token = node.json(&["api-key", "add", "own"])["token"].take();
    let added = tests::process::plain(env!("CARGO_BIN_EXE_tern").as_ref())
        .args(["integration", "add", "hook", "--application", "load", "--events", "up"])
        .args(["--endpoint", &format!("http://localhost:{}", hook.port)])
        .env("TERN_URL", format!("http://{}", node.http()))
        .env("TERN_TOKEN", token.as_str().unwrap())
        .output();
    assert!(added.as_ref().unwrap().status.success(), "{added:?}");
    send(&node, 1, 1);
    status_when(&node, "hook", has_error("private"));
    assert_eq!(hook.endpoint().requests, 0);
    node.stop();
    node.set("integrations.private_targets", "on");
    node.start_again();
    status_when(&node, "hook", has_error("redirects in a loop"));
    hook.endpoint().rule = |_| 200;
    status_when(&node, "hook", |status| status["delivered"] == 1 && status["lastError"] == "");
    hook.endpoint().rule = |_| 503;
    send(&node, 1, 2);
    status_when(&node, "hook", has_error("503"));
    node.ok(&["integration", "update", "hook", "--events", "join"]);
    status_when(&node, "hook", |status| status["lastError"] == "");
}

#[test]
fn thingsboard_gets_attributes_and_telemetry_when_the_device_has_its_token() {
    let (node, board) = (single(), Webhook::start(|_| 200));
    add(&node, "board", &format!("http://127.0.0.1:{}/", board.port), &["--thingsboard"]);
    send(&node, 1, 1);
    status_when(&node, "board", has_error("ThingsBoardAccessToken"));
    let path = format!("/api/devices/{}", traffic::dev_eui(0));
    let mut device = node.call("GET", &path, "").1;
    device["device"]["variables"] = json!({"ThingsBoardAccessToken": "a/b"});
    assert_eq!(node.call("PUT", &path, &device.to_string()).0, 200);
    status_when(&node, "board", |status| status["delivered"] == 1);
    let taken = board.endpoint().taken.clone();
    assert_eq!(taken[0].line, "POST /api/v1/a%2Fb/attributes HTTP/1.1");
    assert_eq!(taken[0].body["application_name"], "load");
    assert!(taken[1].body["ts"].is_i64() && taken[1].body["values"]["f_cnt"] == 1, "{taken:?}");
}
