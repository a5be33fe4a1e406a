//! Devices behind the relay gateways of ChirpStack's Gateway Mesh.
//!
//! Source: chirpstack/chirpstack-gateway-mesh, `proxy_uplink_mesh_packet` in `src/mesh.rs`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lorawan::{Aes, Frame};
use mqtt::{Qos, ReasonCode};
use serde_json::{Value, json};
use tests::mqtt_client::MqttClient;
use tests::traffic::{self, data, dev_eui};
use tests::{Tern, eventually};

use super::forwarders::{account, command, message};
use super::{GATEWAY, SOON, events, failure, start};

/// The prefix, the ID of the relay gateway, and the number that it gave the uplink.
const CONTEXT: [u8; 9] = [1, 2, 3, 0xAA, 0xBB, 0xCC, 0xDD, 0, 7];

struct BorderGateway(MqttClient);

impl BorderGateway {
    fn connect(tern: &Tern) -> Self {
        let mut client = account(tern, "border", &["--tenant", "tern"]);
        client.subscribe(&format!("gateway/{GATEWAY}/command/#"), Qos::AtMostOnce);
        Self(client)
    }

    /// Reports a frame. With 0 `hops`, the border gateway has heard it itself.
    fn report(&mut self, frame: &[u8], hops: u8) {
        let mut uplink: Value = serde_json::from_str(&message(GATEWAY, frame)).unwrap();
        if hops > 0 {
            uplink["rxInfo"]["context"] = json!(STANDARD.encode(CONTEXT));
            uplink["rxInfo"]["metadata"] =
                json!({"relay_id": "aabbccdd", "hop_count": hops.to_string()});
        }
        let topic = format!("gateway/{GATEWAY}/event/up");
        self.0.publish(&topic, &uplink.to_string(), Qos::AtLeastOnce);
    }

    fn mesh_event(&mut self, event: &Value) {
        let topic = format!("gateway/{GATEWAY}/event/mesh");
        self.0.publish(&topic, &event.to_string(), Qos::AtLeastOnce);
    }

    /// Acknowledges the next downlink, and returns the first item. The mesh takes no other.
    fn downlink(&mut self) -> Value {
        let mut down = command(&mut self.0);
        let ack = json!({"gatewayId": GATEWAY, "downlinkId": down["downlinkId"],
            "items": [{"status": "OK"}]});
        self.0.publish(&format!("gateway/{GATEWAY}/event/ack"), &ack.to_string(), Qos::AtLeastOnce);
        down["items"][0].take()
    }
}

#[test]
fn a_class_c_item_waits_behind_the_mesh_and_goes_with_the_next_answer() {
    let (tern, _) = start(&[]);
    tern.ok(&["profile", "update", "load", "--class-c", "true"]);
    let (device, mut border) = (dev_eui(0).to_string(), BorderGateway::connect(&tern));
    let mut application = account(&tern, "application", &["--application", "load"]);
    let id = tern.json(&["application", "get", "load"])["application"]["id"].take();
    let filter = format!("application/{}/device/+/event/log", id.as_str().unwrap());
    assert_eq!(application.subscribe(&filter, Qos::AtMostOnce), Some(ReasonCode::Success));
    border.report(&data(0, 1, true), 1);
    assert_eq!(border.downlink()["txInfo"]["context"], STANDARD.encode(CONTEXT));
    assert_eq!(events(&tern, "up", 1)[0]["rxInfo"][0]["metadata"]["hop_count"], "1");

    tern.ok(&["queue", "push", &device, "--fport", "12", "--hex", "01"]);
    let warning = application.take(1).remove(0);
    assert!(warning.contains("Gateway Mesh"), "{warning}");
    assert_eq!(tern.json(&["queue", "list", &device])["totalCount"], 1);

    border.report(&data(0, 2, false), 1);
    assert_eq!(border.downlink()["txInfo"]["context"], STANDARD.encode(CONTEXT));
    events(&tern, "txack", 1);
    eventually("the queue is empty", SOON, || {
        (tern.json(&["queue", "list", &device])["totalCount"] == 0).then_some(())
    });
}

#[test]
fn a_join_accept_has_a_delay_that_is_long_enough_for_the_hops() {
    let (tern, _) = start(&[]);
    let mut border = BorderGateway::connect(&tern);
    for (device, hops, delay_s) in [(20, 0, 1), (21, 1, 2), (22, 3, 3)] {
        let key = traffic::key(device);
        let (id, app_key) = (dev_eui(device).to_string(), hex::encode(key.expose()));
        tern.ok(&["device", "add", &id, "--app-key", &app_key]);
        border.report(&traffic::join_request(device, 1), hops);
        let bytes = STANDARD.decode(border.downlink()["phyPayload"].as_str().unwrap()).unwrap();
        let Ok(Frame::JoinAccept(frame)) = Frame::parse(&bytes) else { panic!("{bytes:02x?}") };
        assert_eq!(frame.decrypt(&Aes::new(&key)).fields().unwrap().rx_delay, delay_s, "{hops}");
    }
}

fn heartbeat(relay_id: &str, path: &[&str]) -> Value {
    let hop = |id| json!({"relayId": id, "rssi": -90, "snr": -3});
    let heartbeat = json!({"relayPath": path.iter().map(hop).collect::<Vec<_>>()});
    // The clock of a relay gateway is often not set.
    json!({"gatewayId": GATEWAY, "relayId": relay_id, "time": "1970-01-01T00:05:00Z",
        "events": [{"heartbeat": heartbeat}]})
}

#[test]
fn heartbeats_list_the_relay_gateways_and_their_end_raises_an_alert() {
    let (tern, _) = start(&[("alerts.delay", "1s")]);
    let mut border = BorderGateway::connect(&tern);
    let listed = || tern.json(&["gateway", "relay", "list"])["result"].take();
    border.mesh_event(&json!({"gatewayId": GATEWAY, "relayId": "01020304",
        "events": [{"proprietary": {"eventType": 128, "payload": "AQ=="}}]}));
    border.mesh_event(&heartbeat("not an id", &[]));
    assert!(failure(&tern, GATEWAY, "unreadable_message").contains("relayId"));
    border.mesh_event(&heartbeat("aabbccdd", &["11223344"]));
    let first = eventually("it is listed", SOON, || listed().get(0).cloned());
    assert_eq!(listed().as_array().unwrap().len(), 1);
    assert_eq!(
        [&first["name"], &first["state"], &first["relayPath"][0], &first["borderGatewayId"]],
        ["aabbccdd", "ONLINE", "11223344", GATEWAY]
    );

    let named = ["AA:BB:CC:DD", "--rename", "barn", "--stats-interval", "1s"];
    tern.ok(&[&["gateway", "relay", "update"], &named[..]].concat());
    let has_alert = || tern.ok(&["alert", "list"]).contains("1 relay gateway of");
    eventually("it has an alert", 4 * SOON, || has_alert().then_some(()));
    assert_eq!([&listed()[0]["name"], &listed()[0]["state"]], ["barn", "OFFLINE"]);
    tern.ok(&["gateway", "relay", "delete", "barn", "--yes"]);
    eventually("the alert ends", 4 * SOON, || (!has_alert()).then_some(()));
}
