//! Tests the broker with a bridge of a real Mosquitto, in each version of MQTT.

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use mqtt::Qos::AtLeastOnce;
use mqtt::{ClientConfig, Publish, Version};
use tests::mqtt_client::MqttClient;
use tests::{Tern, eventually};

const PATIENCE: Duration = Duration::from_secs(30);

/// A Mosquitto that bridges `plant/#` to a node, in both directions.
struct Mosquitto {
    child: Child,
    address: SocketAddr,
    _folder: tempfile::TempDir,
}

impl Mosquitto {
    fn start(node: SocketAddr, password: &str, version: &str) -> Self {
        let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("mosquitto.conf");
        let settings = format!(
            "log_type error\nlistener {} 127.0.0.1\nallow_anonymous true\n\
             connection tern\naddress {node}\n\
             bridge_protocol_version {version}\nremote_clientid {version}\nremote_username all\n\
             remote_password {password}\ntopic plant/{version}/# both 2\n",
            address.port()
        );
        std::fs::write(&file, settings).unwrap();
        let mut command = Command::new("/usr/sbin/mosquitto");
        let child = command.arg("-c").arg(file).stdin(Stdio::null()).spawn().unwrap();
        let mosquitto = Self { child, address, _folder: folder };
        eventually("Mosquitto listens", PATIENCE, || TcpStream::connect(address).ok());
        mosquitto
    }

    fn client(&self, name: &str, filter: &str) -> MqttClient {
        let mut client = MqttClient::connect(self.address, &ClientConfig::new(Version::V311, name));
        client.subscribe(filter, AtLeastOnce).unwrap();
        client
    }
}

impl Drop for Mosquitto {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
#[ignore = "second tier: needs the broker Mosquitto"]
fn a_bridge_of_mosquitto_makes_no_loop_and_carries_the_retain_flag() {
    let tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    let made = tern.json(&["mqtt-user", "add", "all", "--all", "--publish"]);
    let password = made["password"].as_str().unwrap();
    for (name, version) in
        [("mqttv31", Version::V31), ("mqttv311", Version::V311), ("mqttv50", Version::V5)]
    {
        let (topic, state) = (format!("plant/{name}/a"), format!("plant/{name}/state"));
        let retained = |topic: &str, text: &'static str| Publish {
            retain: true,
            ..Publish::new(topic.parse().unwrap(), text)
        };
        let config = ClientConfig::new(version, "here").account("all", password);
        let mut here = MqttClient::connect(tern.mqtt(), &config);
        here.send(retained(&topic, "bridged"), AtLeastOnce).unwrap();
        let mosquitto = Mosquitto::start(tern.mqtt(), password, name);
        let mut there = mosquitto.client("there", &format!("plant/{name}/#"));
        assert_eq!(there.take(1), ["bridged"], "{name}");
        here.subscribe(&topic, AtLeastOnce).unwrap();
        there.publish(&topic, "up", AtLeastOnce).unwrap();
        assert_eq!(here.take(2), ["bridged", "up"], "{name}");
        here.send(retained(&state, "down"), AtLeastOnce).unwrap();
        assert_eq!(there.take(2), ["up", "down"], "{name}: nothing comes back");
        assert_eq!(mosquitto.client("late", &state).take(1), ["down"], "{name}");
    }
}
