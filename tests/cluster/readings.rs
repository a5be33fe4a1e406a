//! Readings reach their targets with their values, however late a gateway or a script is, and from
//! whichever node has a way there.

use std::net::UdpSocket;
use std::time::{Duration, SystemTime};

use clock::WallTime;
use mqtt::{ClientConfig, Qos, Version};
use serde_json::{Value, json};
use tests::mqtt_client::MqttClient;
use tests::targets::shell;
use tests::webhook::Webhook;
use tests::{Tern, eventually, traffic};

use super::integrations::{GATEWAY, add, await_alert, provision, send, single, status_when};
use super::{SOON, cluster_of, refused};

/// Gives the profile a script whose `decodeUplink` has this body.
pub(super) fn set_codec(node: &Tern, body: &str) {
    let file = node.data().join("codec.js");
    std::fs::write(&file, format!("function decodeUplink({{ bytes }}) {{ {body} }}")).unwrap();
    node.ok(&["profile", "update", "load", "--codec", file.to_str().unwrap()]);
}

pub(super) fn push(node: &Tern, datagram: &[u8]) {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(SOON)).unwrap();
    socket.send_to(datagram, node.udp()).unwrap();
    socket.recv(&mut [0; 4]).unwrap();
}

fn push_uplink(node: &Tern, f_cnt: u32) {
    push(node, &traffic::push(GATEWAY.parse().unwrap(), 1, f_cnt, traffic::data(0, f_cnt, false)));
}

fn taken(hook: &Webhook, count: usize) -> Vec<Value> {
    eventually("the hook has the events", SOON, || {
        let all = &hook.endpoint().taken;
        (all.len() >= count).then(|| all.iter().map(|post| post.body.clone()).collect())
    })
}

#[test]
fn a_backlog_comes_with_its_values_and_in_a_strict_form_to_who_asks() {
    let (node, hook) = (single(), Webhook::start(|_| 200));
    set_codec(&node, "return { data: { number: bytes[3] } };");
    add(&node, "hook", &hook.url(), &[]);
    let account = node.json(&["mqtt-user", "add", "strict", "--all", "--strict", "true"]);
    let password = account["password"].as_str().unwrap();
    let config = ClientConfig::new(Version::V5, "strict").account("strict", password);
    let mut client = MqttClient::connect(node.mqtt(), &config);
    client.subscribe("application/+/device/+/event/up", Qos::AtLeastOnce);
    [1, 100].into_iter().for_each(|f_cnt| send(&node, 1, f_cnt));
    (2..100).for_each(|f_cnt| push_uplink(&node, f_cnt));
    let events = taken(&hook, 100);
    assert!(events.iter().all(|up| up["object"]["number"] == up["fCnt"]), "{events:?}");
    assert_eq!(events.iter().filter(|up| up["late"] == true).count(), 98);
    assert!(client.take(100).iter().all(|message| !message.contains("\"late\"")));
}

#[test]
fn a_reading_that_has_waited_for_a_stalled_node_keeps_the_time_of_its_arrival() {
    let (node, hook) = (single(), Webhook::start(|_| 200));
    add(&node, "hook", &hook.url(), &[]);
    let now = || SystemTime::UNIX_EPOCH.elapsed().unwrap().as_micros();
    let datagram = traffic::push(GATEWAY.parse().unwrap(), 1, 1, traffic::data(0, 1, false));
    node.signal("STOP");
    UdpSocket::bind("127.0.0.1:0").unwrap().send_to(&datagram, node.udp()).unwrap();
    std::thread::sleep(Duration::from_millis(2_500));
    let resumed_at = now();
    node.signal("CONT");
    let up = &taken(&hook, 1)[0];
    let time: WallTime = up["time"].as_str().unwrap().parse().unwrap();
    assert!(u128::try_from(time.unix_micros()).unwrap() < resumed_at, "{up}");
    assert_eq!(up["late"], true);
}

#[test]
fn the_events_of_one_device_are_listed_up_to_the_limit() {
    let [node] = cluster_of();
    provision(&node, 3);
    (1..=3).for_each(|f_cnt| send(&node, 3, f_cnt));
    let device = traffic::dev_eui(1).to_string();
    let listed =
        node.ok(&["events", "--device", &device, "--after", "0", "--limit", "3", "--json"]);
    assert_eq!(listed.lines().count(), 3, "{listed}");
}

#[test]
fn a_burst_for_a_slow_script_keeps_its_values_and_its_order() {
    let (node, hook) = (single(), Webhook::start(|_| 200));
    set_codec(&node, "for (let i = 0; i < 30000; i++); return { data: { number: bytes[3] } };");
    add(&node, "hook", &hook.url(), &[]);
    (1..=60).for_each(|f_cnt| push_uplink(&node, f_cnt));
    let numbers: Vec<_> =
        taken(&hook, 60).iter().map(|up| up["object"]["number"].clone()).collect();
    assert_eq!(numbers, (1..=60).map(Value::from).collect::<Vec<_>>());
}

#[test]
fn a_worker_that_is_killed_in_a_run_costs_no_value() {
    let (node, hook) = (single(), Webhook::start(|_| 200));
    set_codec(&node, "return { data: { number: bytes[3] } };");
    add(&node, "hook", &hook.url(), &[]);
    send(&node, 1, 1);
    taken(&hook, 1);
    let workers = format!("grep -lsx 'PPid:.{}' /proc/*/status | cut -d/ -f3", node.pid());
    let signal = |name| format!("kill -s {name} $({workers})");
    shell(&signal("STOP")).unwrap();
    push_uplink(&node, 2);
    eventually("the event waits", SOON, || {
        node.get("/metrics")?.1.contains("tern_events_awaiting_codec 1").then_some(())
    });
    shell(&signal("KILL")).unwrap();
    assert_eq!(taken(&hook, 2)[1]["object"]["number"], 2);
}

#[test]
fn a_codec_that_fails_is_an_alert_and_is_mended_afterwards() {
    let (node, hook) = (single(), Webhook::start(|_| 200));
    let file = node.data().join("broken.js");
    std::fs::write(&file, "function decodeUplink() {\n").unwrap();
    let why = refused(&node, &["profile", "update", "load", "--codec", file.to_str().unwrap()]);
    assert!(why.contains("does not compile") && why.contains("line 1"), "{why}");
    set_codec(&node, "throw 'wrong';");
    add(&node, "hook", &hook.url(), &[]);
    (1..=3).for_each(|f_cnt| send(&node, 1, f_cnt));
    await_alert(&node, "codec_failing", true);
    set_codec(&node, "return { data: { level: bytes[3] * 10 } };");
    await_alert(&node, "codec_failing", false);

    let since = taken(&hook, 3)[1]["time"].as_str().unwrap().to_owned();
    let redecode = ["codec", "redecode", "--profile", "load", "--since"];
    let all = node.json(&[&redecode[..], &["2020-01-01T00:00:00Z"]].concat());
    assert_eq!((&all["changed"], &all["failed"]), (&json!(3), &json!(0)));
    let path = format!("/api/devices/{}/metrics?aggregation=DAY", traffic::dev_eui(0));
    let means = node.call("GET", &path, "").1["metrics"]["level"]["datasets"][0]["data"].take();
    assert!(means.as_array().unwrap().iter().any(|mean| mean.as_f64() >= Some(10.0)), "{means}");
    let latest = node.json(&["device", "values", &traffic::dev_eui(0).to_string()]).to_string();
    assert!(latest.contains("level") && latest.contains("30"), "{latest}");
    let again = node.json(&[&redecode[..], &[&since, "--integration", "hook"]].concat());
    assert_eq!(again["changed"], 0);
    let levels: Vec<_> = taken(&hook, 5).iter().map(|up| up["object"]["level"].as_u64()).collect();
    assert_eq!(levels, [None, None, None, Some(20), Some(30)]);
}

#[test]
fn a_codec_that_fails_on_every_other_uplink_is_an_alert() {
    let node = single();
    set_codec(&node, "if (bytes[3] % 2) throw 'odd'; return { data: {} };");
    (1..=6).for_each(|f_cnt| send(&node, 1, f_cnt));
    await_alert(&node, "codec_failing", true);
    let count = |kinds| node.json(&["alert", "list", "--kinds", kinds])["totalCount"].take();
    assert_eq!([count("clock, Codec-Failing"), count("clock")], [1, 0]);
    assert!(refused(&node, &["alert", "list", "--kinds", "codec"]).contains("codec_failing"));
}

#[test]
fn a_codec_that_fails_anew_does_not_bring_the_first_values_back() {
    let (node, hook) = (single(), Webhook::start(|_| 200));
    set_codec(&node, "return { data: { level: 1 } };");
    add(&node, "hook", &hook.url(), &[]);
    send(&node, 1, 1);
    status_when(&node, "hook", |status| status["delivered"] == 1);
    set_codec(&node, "throw 'wrong';");
    let redecode = ["codec", "redecode", "--profile", "load", "--integration", "hook", "--since"];
    node.run(&[&redecode[..], &["2020-01-01T00:00:00Z"]].concat());
    let levels: Vec<_> = taken(&hook, 2).iter().map(|up| up["object"]["level"].as_u64()).collect();
    assert_eq!(levels, [Some(1), None]);
}

#[test]
fn a_backlog_that_is_too_old_is_an_alert() {
    let node = single();
    (1..=80_001).step_by(10_000).for_each(|f_cnt| send(&node, 1, f_cnt));
    let mut datagram = traffic::push(GATEWAY.parse().unwrap(), 1, 5, traffic::data(0, 5, false));
    let mut report: Value = serde_json::from_slice(&datagram.split_off(12)).unwrap();
    report["rxpk"][0]["time"] = "2024-05-01T12:00:00.000000Z".into();
    push(&node, &[datagram, report.to_string().into_bytes()].concat());
    await_alert(&node, "frames_dropped", true);
}

#[test]
fn a_gateway_tells_its_position_and_metadata_unless_the_position_is_locked() {
    let node = single();
    node.ok(&[
        "gateway",
        "add",
        "0016c001ff10a236",
        "--location",
        "1,2",
        "--lock-location",
        "true",
    ]);
    for (gateway, latitude) in [(GATEWAY, 52.5), ("0016c001ff10a236", 1.0)] {
        let stat = json!({"stat": {"lati": 52.5, "long": 13.4, "meta": {"model": "roof"}}});
        let head = [&[2, 0, 1, 0][..], &hex::decode(gateway).unwrap()].concat();
        push(&node, &[head, stat.to_string().into_bytes()].concat());
        let stored = eventually("the report is stored", SOON, || {
            let stored = node.json(&["gateway", "get", gateway])["gateway"].take();
            (stored["metadata"]["model"] == "roof").then_some(stored)
        });
        assert_eq!(stored["location"]["latitude"], latitude);
    }
}

#[test]
fn the_node_that_has_a_way_to_the_target_delivers_and_tests() {
    let (mut nodes, proxy) = (cluster_of::<3>(), Webhook::start(|_| 200));
    let last = &mut nodes[2];
    last.stop();
    last.set("integrations.proxy", &format!("http://me:secret@127.0.0.1:{}", proxy.port));
    last.set("integrations.no_proxy", "");
    last.start_again();
    provision(&nodes[0], 1);
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    add(&nodes[0], "hook", &format!("http://{closed}/in"), &[]);
    send(&nodes[0], 1, 1);
    let post = eventually("the proxy has the event", Duration::from_secs(60), || {
        proxy.endpoint().taken.first().cloned()
    });
    assert_eq!(post.line, format!("POST http://{closed}/in?event=up HTTP/1.1"));
    assert_eq!(post.headers["proxy-authorization"], "Basic bWU6c2VjcmV0");
    let status = status_when(&nodes[0], "hook", |it| it["delivered"] == 1 && it["lastError"] == "");
    assert_eq!(nodes[0].json(&["integration", "test", "hook"])["node"], status["servedBy"]);
}

#[test]
fn the_lists_of_chirpstack_s_menus_are_served() {
    let node = single();
    node.ok(&["device", "update", &traffic::dev_eui(0).to_string(), "--tag", "floor=2"]);
    let result = |path| node.call("GET", path, "").1["result"].take();
    assert_eq!(
        result("/api/applications/load/device-tags"),
        json!([{"key": "floor", "values": ["2"]}])
    );
    assert_eq!(result("/api/applications/load/device-profiles")[0]["name"], "load");
    assert_eq!(result("/api/device-profiles/adr-algorithms")[0]["id"], "default");
    let (_, load) = node.call("GET", &format!("/api/gateways/{GATEWAY}/duty-cycle-metrics"), "");
    assert!(load["maxLoadPercentage"]["timestamps"].as_array().unwrap().len() >= 60, "{load}");
}
