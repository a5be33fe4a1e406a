//! Checks that a client receives every event exactly once, whichever node it is connected to.

use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use emulator::AppUplink;
use lorawan::EU868;
use mqtt::{ClientConfig, Version};
use serde_json::Value;
use tests::site::{Site, otaa};
use tests::subscriber::Subscriber;
use tests::{Tern, eventually};
use tungstenite::Message;

use super::{SOON, add_device, cluster_of, reproduce};

const DEVICE: &str = "70b3d57ed0001234";
const APP_KEY: &str = "00112233445566778899aabbccddeeff";
const GATEWAY: &str = "0016c001ff10a235";

/// Starts to collect the payloads of the uplinks that a node sends over a WebSocket.
fn readings_over_websocket(node: &Tern) -> Arc<Mutex<Vec<String>>> {
    let stream = UnixStream::connect(node.data().join("tern.sock")).unwrap();
    let (mut socket, _) = tungstenite::client("ws://tern/api/v1/events", stream).unwrap();
    let readings = Arc::new(Mutex::new(Vec::new()));
    let heard = Arc::clone(&readings);
    // The thread ends when the node stops.
    std::thread::spawn(move || {
        while let Ok(message) = socket.read() {
            if let Message::Text(text) = message {
                let event: Value = serde_json::from_str(text.as_str()).unwrap();
                heard.lock().unwrap().extend(reading(&event["event"], &event["body"]));
            }
        }
    });
    readings
}

fn reading(event: &Value, body: &Value) -> Option<String> {
    (event == "up").then(|| body["data"].as_str().unwrap().to_owned())
}

fn readings_over_mqtt(subscriber: &Subscriber) -> Vec<String> {
    let deliveries = subscriber.deliveries();
    let ups = deliveries.iter().filter(|one| one.topic.ends_with("/event/up"));
    let bodies = ups.map(|one| serde_json::from_slice::<Value>(&one.payload).unwrap());
    bodies.filter_map(|body| reading(&"up".into(), &body)).collect()
}

/// Only one of the three nodes receives uplinks. WebSocket clients and MQTT clients at all three
/// nodes receive the events.
#[test]
fn ws_clients_on_other_nodes() {
    reproduce("listen::ws_clients_on_other_nodes");
    let [n1, n2, n3] = cluster_of();
    add_device(&n1, DEVICE);
    n1.ok(&["gateway", "add", GATEWAY]);
    let account = n1.json(&["mqtt-user", "add", "board", "--application", "office"]);
    let text = |name: &str| account[name].as_str().unwrap().to_owned();
    let (password, topic) = (text("password"), text("topic"));
    let sockets = [&n1, &n2, &n3].map(readings_over_websocket);
    let subscribers = [&n1, &n2, &n3].map(|node| {
        let name = format!("board-{}", node.mqtt().port());
        let config = ClientConfig::new(Version::V5, &name).account("board", &password);
        Subscriber::start(node.mqtt(), config, &topic)
    });

    let site = Site::start(n1.udp(), GATEWAY, vec![otaa(&EU868, DEVICE, APP_KEY)]);
    let dev_eui = DEVICE.parse().unwrap();
    site.join(dev_eui);
    for payload in ["one", "two", "three"] {
        site.fleet.send(dev_eui, AppUplink::confirmed(2, payload)).unwrap();
        site.done();
    }
    let said = ["b25l", "dHdv", "dGhyZWU="];
    for (socket, subscriber) in sockets.iter().zip(&subscribers) {
        eventually("all readings everywhere", SOON, || {
            let all =
                socket.lock().unwrap().len() >= 3 && readings_over_mqtt(subscriber).len() >= 3;
            all.then_some(())
        });
    }
    // Wait, so that duplicate events have time to arrive.
    std::thread::sleep(Duration::from_millis(500));
    for (socket, subscriber) in sockets.iter().zip(&subscribers) {
        assert_eq!(*socket.lock().unwrap(), said);
        assert_eq!(readings_over_mqtt(subscriber), said);
    }
}
