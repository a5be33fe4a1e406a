//! ChirpStack's MQTT Forwarder and Gateway Bridge on the node's own broker.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use mqtt::{ClientConfig, Publish, Qos, ReasonCode, TopicName, Version};
use serde_json::{Value, json};
use tests::mqtt_client::MqttClient;
use tests::traffic::data;
use tests::{Tern, eventually};

use super::{
    CHANNEL_HZ, GATEWAY, OTHER, SOON, cluster, events, failure, provision, start, state_is, stats,
};
use crate::cluster::{cluster_with, place};

fn log_in(tern: &Tern, version: Version, (user, password): (&str, &Value)) -> MqttClient {
    let config = ClientConfig::new(version, GATEWAY).account(user, password.as_str().unwrap());
    MqttClient::connect(tern.mqtt(), &config)
}

pub(super) fn account(tern: &Tern, name: &str, scope: &[&str]) -> MqttClient {
    let made = tern.json(&[&["mqtt-user", "add", name, "--publish"], scope].concat());
    log_in(tern, Version::V5, (name, &made["password"]))
}

fn uplink(gateway: &str, device: u32) -> String {
    message(gateway, &data(device, 1, true))
}

pub(super) fn message(gateway: &str, frame: &[u8]) -> String {
    let lora = json!({"bandwidth": 125_000, "spreadingFactor": 7, "codeRate": "CR_4_5"});
    json!({"phyPayload": STANDARD.encode(frame),
        "txInfo": {"frequency": CHANNEL_HZ, "modulation": {"lora": lora}},
        "rxInfo": {"gatewayId": gateway, "rssi": -60, "snr": 9.5, "context": "AAAAAQ==",
            "fineTimeSinceGpsEpoch": "1479211218.500000123s", "metadata": {"mast": "north"},
            "location": {"latitude": 52.5, "longitude": 13.4},
            "gwTime": "2026-11-20T12:00:00.5Z", "crcStatus": "CRC_OK"}})
    .to_string()
}

pub(super) fn command(client: &mut MqttClient) -> Value {
    serde_json::from_str(&client.take(1)[0]).unwrap()
}

#[test]
fn any_prefix_is_answered_under_itself_and_a_missing_subscription_is_told() {
    let (tern, _) = start(&[]);
    let mut bridge = account(&tern, "bridge", &["--tenant", "tern"]);
    bridge.subscribe(&format!("eu868/gateway/{GATEWAY}/command/#"), Qos::AtMostOnce);
    bridge.publish(&format!("gateway/{GATEWAY}/event/up"), &uplink(GATEWAY, 0), Qos::AtLeastOnce);
    assert!(
        failure(&tern, GATEWAY, "no_subscription")
            .contains(&format!(" gateway/{GATEWAY}/command/down"))
    );
    events(&tern, "up", 1);
    for (device, gateway, prefix) in [(1, GATEWAY, ""), (2, OTHER, "site/7/")] {
        let root = format!("{prefix}gateway/{gateway}");
        bridge.subscribe(&format!("{root}/command/#"), Qos::AtMostOnce);
        bridge.publish(&format!("{root}/event/up"), &uplink(gateway, device), Qos::AtLeastOnce);
        let down = command(&mut bridge);
        let [rx1, rx2] = [0, 1].map(|at| &down["items"][at]["txInfo"]);
        assert_eq!(
            [&down["gatewayId"], &rx1["context"], &rx2["timing"]["delay"]["delay"]],
            [gateway, "AAAAAQ==", "2s"]
        );
        assert_eq!(rx1["modulation"]["lora"]["polarizationInversion"], true);
    }
    let report = json!({"gatewayId": OTHER, "rxPacketsReceived": 7}).to_string();
    bridge.publish(&format!("site/7/gateway/{OTHER}/event/stats"), &report, Qos::AtLeastOnce);
    assert_eq!(stats(&tern, OTHER)["reports"][0]["rxReceived"], 7);
    bridge.unsubscribe(&format!("site/7/gateway/{OTHER}/command/#"));
    state_is(&tern, OTHER, "OFFLINE");
    state_is(&tern, GATEWAY, "ONLINE");
    drop(bridge);
    state_is(&tern, GATEWAY, "OFFLINE");
}

#[test]
fn an_orderly_stop_keeps_each_frame_that_has_a_puback_with_all_that_its_gateway_tells() {
    let (mut tern, _) = start(&[]);
    let mut bridge = account(&tern, "bridge", &["--tenant", "tern"]);
    let topic = format!("gateway/{GATEWAY}/event/up");
    let acknowledged = (1..900).take_while(|f_cnt| {
        if *f_cnt == 5 {
            tern.signal("TERM");
        }
        std::thread::sleep(std::time::Duration::from_millis(10));
        let uplink = message(GATEWAY, &data(0, *f_cnt, false));
        bridge.publish(&topic, &uplink, Qos::AtLeastOnce) == Some(ReasonCode::Success)
    });
    let acknowledged = acknowledged.count();
    tern.ended(std::time::Duration::from_secs(30));
    tern.start_again();
    let heard = &events(&tern, "up", acknowledged)[0]["rxInfo"][0];
    assert_eq!(heard["fineTimeSinceGpsEpoch"], "1479211218.500000123s");
    assert_eq!(
        [&heard["metadata"]["mast"], &heard["location"]["latitude"]],
        [&json!("north"), &json!(52.5)]
    );
}

#[test]
fn a_kill_loses_no_frame_that_has_a_puback() {
    // A few PUBACKs wait for the commit, and many for the inbox.
    let (mut tern, _) = start(&[]);
    for (f_cnts, window) in [(1..=3, "200ms"), (4..=23, "500ms")] {
        tern.set("uplink.deduplication", window);
        tern.stop();
        tern.start_again();
        let mut bridge = account(&tern, window, &["--tenant", "tern"]);
        let uplinks: Vec<_> =
            f_cnts.clone().map(|n| message(GATEWAY, &data(0, n, false))).collect();
        bridge.publish_all(&format!("gateway/{GATEWAY}/event/up"), &uplinks);
        tern.kill();
        tern.start_again();
        let count = *f_cnts.end() as usize;
        assert_eq!(events(&tern, "up", count).len(), count);
    }
}

/// Connects a bridge that publishes at QoS 0, and has sent no frame yet.
fn bridge_at_qos_0(tern: &Tern) -> MqttClient {
    let mut bridge = account(tern, "bridge", &["--tenant", "tern"]);
    bridge.subscribe(&format!("gateway/{GATEWAY}/command/#"), Qos::AtMostOnce);
    let online = json!({"gatewayId": GATEWAY, "state": "ONLINE"}).to_string();
    bridge.publish(&format!("gateway/{GATEWAY}/state/conn"), &online, Qos::AtMostOnce);
    state_is(tern, GATEWAY, "ONLINE");
    bridge
}

fn send_at_qos_0(bridge: &mut MqttClient, f_cnt: u32) {
    let uplink = message(GATEWAY, &data(0, f_cnt, false));
    bridge.publish(&format!("gateway/{GATEWAY}/event/up"), &uplink, Qos::AtMostOnce);
}

#[test]
fn an_orderly_stop_keeps_the_frames_that_are_on_their_way_at_qos_0() {
    let (mut tern, _) = start(&[]);
    let mut bridge = bridge_at_qos_0(&tern);
    tern.signal("TERM");
    bridge.miss_the_end();
    (1..=4).for_each(|f_cnt| send_at_qos_0(&mut bridge, f_cnt));
    tern.ended(SOON);
    tern.start_again();
    assert_eq!(events(&tern, "up", 4).len(), 4);
}

#[test]
fn a_half_closed_connection_ends_also_if_the_drain_is_taken_back() {
    let [tern, _second, _third] = cluster();
    let mut bridge = bridge_at_qos_0(&tern);
    tern.ok(&["drain"]);
    bridge.miss_the_end();
    tern.ok(&["drain", "--undo"]);
    state_is(&tern, GATEWAY, "OFFLINE");
}

#[test]
fn frames_that_a_halted_node_has_received_become_events_when_it_serves_again() {
    let [mut recovered, mut old] = cluster_with(|_| {});
    provision(&recovered);
    old.kill();
    let recover = ["cluster", "recover", "--accept-data-loss"];
    eventually("it is recovered", SOON, || recovered.run(&recover).status.success().then_some(()));
    recovered.wait_ready();
    let mut bridge = bridge_at_qos_0(&recovered);
    old.spawn();
    eventually("it has met the old cluster", SOON, || {
        recovered.get("/health/ready").filter(|(status, _)| *status == 503)
    });
    (1..=3).for_each(|f_cnt| send_at_qos_0(&mut bridge, f_cnt));
    eventually("it keeps the frames", SOON, || {
        recovered.get("/metrics")?.1.contains("tern_frames_kept 3").then_some(())
    });
    old.ok(&["cluster", "join", &place(1, &recovered), "--discard-local"]);
    assert_eq!(events(&recovered, "up", 3).len(), 3);
}

#[test]
fn a_refused_power_is_lowered_and_the_same_bytes_are_sent_again() {
    let (tern, _) = start(&[]);
    let mut bridge = account(&tern, "bridge", &["--tenant", "tern"]);
    let root = format!("gateway/{GATEWAY}");
    bridge.subscribe(&format!("{root}/command/#"), Qos::AtMostOnce);
    bridge.publish(&format!("{root}/event/up"), &uplink(GATEWAY, 0), Qos::AtLeastOnce);
    let first = command(&mut bridge);
    let ack = json!({"gatewayId": GATEWAY, "downlinkId": first["downlinkId"],
        "items": [{"status": "COLLISION_PACKET"}, {"status": "TX_POWER"}]});
    bridge.publish(&format!("{root}/event/ack"), &ack.to_string(), Qos::AtLeastOnce);
    let [first, second] = [first, command(&mut bridge)].map(|down| down["items"][1].clone());
    assert_eq!([&first["txInfo"]["power"], &second["txInfo"]["power"]], [29, 27]);
    assert_eq!(first["phyPayload"], second["phyPayload"]);
}

#[test]
fn a_client_speaks_only_for_its_own_gateways() {
    let (tern, _) = start(&[]);
    tern.ok(&["tenant", "add", "neighbour"]);
    let token = &tern.json(&["gateway", "credentials", GATEWAY])["token"];
    let mut own = log_in(&tern, Version::V5, (GATEWAY, token));
    let [mut stranger, mut all] =
        [account(&tern, "stranger", &["--tenant", "neighbour"]), account(&tern, "all", &["--all"])];
    let publish = |client: &mut MqttClient, topic_of: &str, payload_of: &str| {
        client.subscribe(&format!("eu868/gateway/{topic_of}/command/+"), Qos::AtMostOnce);
        client.publish(
            &format!("eu868/gateway/{topic_of}/event/up"),
            &uplink(payload_of, 0),
            Qos::AtLeastOnce,
        )
    };
    for refused in [
        publish(&mut stranger, OTHER, OTHER),
        publish(&mut own, OTHER, OTHER),
        publish(&mut all, GATEWAY, GATEWAY),
    ] {
        assert_eq!(refused, Some(ReasonCode::NotAuthorized));
    }
    publish(&mut stranger, GATEWAY, GATEWAY);
    publish(&mut own, GATEWAY, OTHER);
    failure(&tern, GATEWAY, "other_gateway");
    publish(&mut own, GATEWAY, GATEWAY);
    assert_eq!(command(&mut own)["gatewayId"], GATEWAY);
    assert_eq!(events(&tern, "up", 1)[0]["rxInfo"].as_array().unwrap().len(), 1);
    assert!(
        stranger.catch_up()
            && all.catch_up()
            && stranger.received.is_empty()
            && all.received.is_empty()
    );
    tern.ok(&["gateway", "revoke", GATEWAY, "--yes"]);
    own.until(|it| it.closed.is_some());
}

#[test]
fn a_node_without_a_majority_hears_its_gateways_and_retains_nothing() {
    let mut nodes = cluster();
    let password =
        &nodes[0].json(&["mqtt-user", "add", "bridge", "--publish", "--all"])["password"];
    let mut bridge = log_in(&nodes[0], Version::V311, ("bridge", password));
    let root = format!("gateway/{GATEWAY}");
    bridge.subscribe(&format!("{root}/command/#"), Qos::AtMostOnce);
    nodes[1..].iter_mut().for_each(Tern::kill);
    let state = json!({"gatewayId": GATEWAY, "state": "ONLINE"}).to_string();
    let state = Publish {
        retain: true,
        ..Publish::new(TopicName::parse(&format!("{root}/state/conn")).unwrap(), state)
    };
    assert_eq!(bridge.send(state, Qos::AtLeastOnce), Some(ReasonCode::Success));
    assert_eq!(
        bridge.publish(&format!("{root}/event/up"), &uplink(GATEWAY, 0), Qos::AtLeastOnce),
        Some(ReasonCode::Success)
    );
    nodes[1..].iter_mut().for_each(Tern::spawn);
    nodes[1..].iter_mut().for_each(Tern::wait_ready);
    events(&nodes[1], "up", 1);
    let mut reader = account(&nodes[1], "reader", &["--all"]);
    reader.subscribe("gateway/#", Qos::AtLeastOnce);
    assert!(reader.catch_up() && reader.received.is_empty());
}
