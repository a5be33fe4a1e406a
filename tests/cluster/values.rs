//! Decoded values are shown with their names and units, and raise an alert beyond a threshold.

use std::net::UdpSocket;
use std::time::UNIX_EPOCH;

use clock::WallTime;
use demo::gateway_socket::push_data;
use gateway::semtech::Rxpk;
use mqtt::{ClientConfig, Qos, Version};
use serde_json::{Value, json};
use tests::mqtt_client::MqttClient;
use tests::{Tern, eventually, traffic};

use super::integrations::{await_alert, send, single, status_when};
use super::readings::set_codec;
use super::{SOON, refused};

/// Waits until the value of the first device has this text.
fn await_value(node: &Tern, key: &str, text: &str) -> Value {
    eventually("the value", SOON, || {
        let device = node.json(&["device", "values", &traffic::dev_eui(0).to_string()]);
        let mut values = device["values"].as_array()?.iter();
        values.find(|one| one["key"] == key && one["text"] == text).cloned()
    })
}

#[test]
fn a_freezer_that_stays_too_warm_is_one_alert_also_while_it_flaps() {
    let node = single();
    set_codec(&node, "return { data: { t: [0, -18, -12.5, -16, -14, -19][bytes[3]] } };");
    node.ok(&["profile", "measurement", "load", "t", "--name", "Freezer", "--unit", "°C"]);
    node.ok(&["threshold", "add", "load", "t", "--above", "-15", "--for", "1s"]);
    send(&node, 1, 1);
    assert_eq!(await_value(&node, "t", "-18")["isOutOfRange"], false);
    send(&node, 1, 2);
    await_alert(&node, "value_out_of_range", true);
    let open = || node.json(&["alert", "list", "--kinds", "value_out_of_range"])["result"].take();
    let first = open();
    assert_eq!(first[0]["detail"], "The value “Freezer” is -12.5 °C, above -15 °C.");
    let report = String::from_utf8(node.run(&["doctor"]).stdout).unwrap();
    assert!(report.contains(first[0]["title"].as_str().unwrap()), "{report}");

    let duration = |seconds: u32| {
        let thresholds = json!([{"key": "t", "above": -15, "duration": seconds}]);
        let body = json!({"application": {"name": "load", "thresholds": thresholds}});
        assert_eq!(node.call("PUT", "/api/applications/load", &body.to_string()).0, 200);
    };
    duration(3_600);
    for (f_cnt, text) in [(3, "-16"), (4, "-14"), (5, "-19")] {
        send(&node, 1, f_cnt);
        await_value(&node, "t", text);
    }
    // Another alert shows that the leader has searched since.
    set_codec(&node, "throw 'wrong';");
    (6..=8).for_each(|f_cnt| send(&node, 1, f_cnt));
    await_alert(&node, "codec_failing", true);
    assert_eq!(open(), first);
    duration(1);
    await_alert(&node, "value_out_of_range", false);
}

#[test]
fn a_thaw_in_a_gateways_backlog_is_an_alert_although_the_freezer_is_cold_again() {
    let node = single();
    set_codec(&node, "return { data: { t: [0, -20, 6, 6, 6, -18][bytes[3]] } };");
    node.ok(&["threshold", "add", "load", "t", "--above", "-15"]);
    send(&node, 1, 1);
    send(&node, 1, 5);
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let now_s = UNIX_EPOCH.elapsed().unwrap().as_secs().cast_signed();
    let heard = |f_cnt: u32| WallTime::from_unix_secs(now_s - 600 * i64::from(5 - f_cnt));
    for f_cnt in 2..5 {
        let live = traffic::rxpk(1, traffic::data(0, f_cnt, false));
        let stored = Rxpk { gateway_time: Some(heard(f_cnt)), is_stored: true, ..live };
        let datagram = push_data(traffic::GATEWAY.parse().unwrap(), 1, stored);
        socket.send_to(&datagram, node.udp()).unwrap();
    }
    await_alert(&node, "value_out_of_range", true);
    let open = node.json(&["alert", "list", "--kinds", "value_out_of_range"]);
    let detail = open["result"][0]["detail"].as_str().unwrap();
    assert!(detail.contains(&format!("“t” was above -15 from {} to ", heard(2))), "{detail}");
    await_value(&node, "t", "-18");
}

#[test]
fn an_alert_names_the_values_that_are_wrong_now() {
    let node = single();
    set_codec(&node, "return { data: [, { t: 1, h: 90 }, { t: 40, h: 1 }][bytes[3]] };");
    node.ok(&["threshold", "add", "load", "t", "--above", "28", "--for", "0s"]);
    node.ok(&["threshold", "add", "load", "h", "--above", "80", "--for", "0s"]);
    for (f_cnt, detail) in [(1, "“h” is 90, above 80."), (2, "“t” is 40, above 28.")] {
        send(&node, 1, f_cnt);
        eventually(detail, SOON, || {
            let open = node.json(&["alert", "list", "--kinds", "value_out_of_range"]);
            (open["result"][0]["detail"] == format!("The value {detail}")).then_some(())
        });
    }
}

#[test]
fn a_measurement_is_graphed_among_500_keys() {
    let node = single();
    let many = "for (let n = 0; n < 500; n++) data['k' + n] = n;";
    set_codec(&node, &format!("const data = {{ z: 7 }}; {many} return {{ data }};"));
    node.ok(&["profile", "measurement", "load", "z", "--unit", "l"]);
    send(&node, 1, 1);
    let path = format!("/api/v1/history/frames?limit=9&devEui={}", traffic::dev_eui(0));
    eventually("the history has it", SOON, || {
        node.call("GET", &path, "").1.to_string().contains("\"7 l\"").then_some(())
    });
}

#[test]
fn values_outlast_a_restart_and_a_client_of_chirpstack_removes_nothing() {
    let mut node = single();
    set_codec(&node, "return { data: { m: bytes[3], gps: { lat: 52.5, lon: 13.4 } } };");
    node.ok(&["profile", "measurement", "load", "m", "--unit", "l", "--kind", "absolute"]);
    node.ok(&["profile", "downlink", "load", "Open", "--fport", "2", "--hex", "01"]);
    node.ok(&["threshold", "add", "load", "m", "--below", "0"]);
    let mut profile = node.call("GET", "/api/device-profiles/load", "").1;
    profile["deviceProfile"]["savedDownlinks"].take();
    profile["deviceProfile"]["measurements"] = json!({"m": {"name": "Water", "kind": "ABSOLUTE"}});
    assert_eq!(node.call("PUT", "/api/device-profiles/load", &profile.to_string()).0, 200);
    let application = r#"{"application": {"name": "load"}}"#;
    assert_eq!(node.call("PUT", "/api/applications/load", application).0, 200);
    (1..=2).for_each(|f_cnt| send(&node, 1, f_cnt));
    node.kill();
    node.start_again();

    let value = await_value(&node, "m", "2");
    assert_eq!([&value["name"], &value["unit"]], ["Water", "l"]);
    let listed = node.json(&["device", "values", "--application", "load"])["result"][0].take();
    assert_eq!(listed["position"], json!({"latitude": 52.5, "longitude": 13.4}));
    assert_eq!(node.json(&["threshold", "list", "load"])[0]["duration"], 600);
    let dev_eui = traffic::dev_eui(0).to_string();
    node.ok(&["queue", "push", &dev_eui, "--saved", "Open"]);
    assert_eq!(node.json(&["queue", "list", &dev_eui])["result"][0]["data"], "AQ==");
    let path = format!("/api/devices/{dev_eui}/metrics?aggregation=HOUR");
    eventually("the graph has the sum", SOON, || {
        let sums = node.call("GET", &path, "").1["metrics"]["m"]["datasets"][0]["data"].take();
        (sums.as_array()?.iter().filter_map(Value::as_f64).sum::<f64>() > 2.9).then_some(())
    });

    let add = ["threshold", "add", "load", "m", "--above"];
    assert!(refused(&node, &[&add[..], &["1", "--below", "2"]].concat()).contains("every value"));
    assert!(refused(&node, &[&add[..], &["NaN"]].concat()).contains("a number like"));
    assert!(refused(&node, &["queue", "push", &dev_eui, "--saved", "Shut"]).contains("has Open"));
}

#[test]
fn home_assistant_finds_a_device_with_its_values_and_presses_its_button() {
    let node = single();
    set_codec(&node, "return { data: { t: bytes[3] + 0.5, 'door/1': true } };");
    node.ok(&["profile", "measurement", "load", "t", "--name", "Air", "--unit", "°C"]);
    node.ok(&["profile", "downlink", "load", "Open", "--fport", "2", "--hex", "01"]);
    let account = node.json(&["mqtt-user", "add", "ha", "--rule", "allow all homeassistant/#"]);
    let password = account["password"].as_str().unwrap();
    let url = format!("mqtt://ha:{password}@{}", node.mqtt());
    let add = ["integration", "add", "home", "--application", "load", "--home-assistant", "true"];
    node.ok(&[&add[..], &["--endpoint", &url]].concat());
    (1..=2).for_each(|f_cnt| send(&node, 1, f_cnt));
    status_when(&node, "home", |status| status["delivered"] == 2);

    let config = ClientConfig::new(Version::V311, "ha").account("ha", password);
    let mut client = MqttClient::connect(node.mqtt(), &config);
    let mut retained = |filter: &Value| {
        client.subscribe(filter.as_str().unwrap(), Qos::AtLeastOnce);
        client.take(1).remove(0)
    };
    let discovery = retained(&json!("homeassistant/device/+/config"));
    let discovery: Value =
        serde_json::from_str(&discovery[discovery.find('{').unwrap()..]).unwrap();
    let [air, door, button] = ["sensor_t", "binary_sensor_door-2f1", "button_Open"]
        .map(|id| &discovery["components"][id]);
    assert_eq!([&air["name"], &air["device_class"]], ["Air", "temperature"]);
    assert!(retained(&air["state_topic"]).ends_with("2.5"));
    assert!(retained(&door["state_topic"]).ends_with("true"));
    let [topic, press] = ["command_topic", "payload_press"].map(|it| button[it].as_str().unwrap());
    client.publish(topic, press, Qos::AtLeastOnce);
    eventually("the downlink is queued", SOON, || {
        let queue = node.json(&["queue", "list", &traffic::dev_eui(0).to_string()]);
        (queue["result"][0]["data"] == "AQ==").then_some(())
    });
}
