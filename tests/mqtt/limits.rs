//! Tests that an operator can see and change the limits of the broker while it runs.

use mqtt::{ClientConfig, Publish, Qos, ReasonCode, Version};
use tests::Tern;
use tests::mqtt_client::MqttClient;

#[test]
fn the_limits_of_the_broker_are_settings_of_the_cluster() {
    let mut tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    let shown = tern.ok(&["cluster", "set"]);
    for line in [
        "max_retained_messages: 1000000",
        "max_retained_bytes: 1GiB",
        "max_session_subscriptions: 10000",
    ] {
        assert!(shown.lines().any(|one| one == line), "{shown}");
    }
    let made = tern.json(&["mqtt-user", "add", "home", "--rule", "allow all #"]);
    let password = made["password"].as_str().unwrap();
    let config = ClientConfig::new(Version::V5, "hub").account("home", password).persistent(60);
    let mut client = MqttClient::connect(tern.mqtt(), &config);
    let retain = |client: &mut MqttClient, topic: &str| {
        let publish = Publish { retain: true, ..Publish::new(topic.parse().unwrap(), "on") };
        client.send(publish, Qos::AtLeastOnce).unwrap()
    };
    assert_eq!(["a", "b"].map(|topic| retain(&mut client, topic)), [ReasonCode::Success; 2]);

    tern.ok(&["cluster", "set", "--max-retained-messages", "1", "--max-will-bytes", "3MiB"]);
    let path = "/api/v1/cluster/settings";
    assert_eq!(tern.call("PUT", path, r#"{"maxSessionSubscriptions": 1}"#).0, 200);
    let (status, error) = tern.call("PUT", path, r#"{"maxSessions": 0}"#);
    assert!(status == 400 && error.to_string().contains("from 1 to"), "{error}");
    tern.stop();
    tern.start_again();

    assert_eq!(tern.call("GET", path, "").1["maxWillBytes"], 3 << 20);
    let mut client = MqttClient::connect(tern.mqtt(), &config);
    assert_eq!(retain(&mut client, "c"), ReasonCode::QuotaExceeded);
    assert_eq!(client.subscribe("+", Qos::AtLeastOnce), Some(ReasonCode::GrantedQos1));
    assert_eq!(client.take(2), ["on", "on"], "the lower limit has deleted nothing");
    assert_eq!(client.subscribe("d", Qos::AtLeastOnce), Some(ReasonCode::QuotaExceeded));
}
