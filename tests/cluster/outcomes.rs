//! Only evidence makes an event delivered, a refused command says so, and nobody's events make room
//! for another's.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::time::Duration;

use mqtt::Qos::AtLeastOnce;
use mqtt::{ClientConfig, MessageProperties, Publish, ReasonCode, Version, Will};
use serde_json::json;
use tests::mqtt_client::MqttClient;
use tests::webhook::Webhook;
use tests::{Tern, eventually, traffic};

use super::integrations::{
    GATEWAY, add, await_alert, has_error, provision, send, single, status_when,
};
use super::{SOON, members_are, name, prepared, refused};

#[test]
fn a_redirect_counts_as_delivered_only_if_it_leads_to_a_result() {
    let (node, hook) = (single(), Webhook::start(|_| 302));
    add(&node, "hook", &hook.url(), &[]);
    send(&node, 1, 1);
    status_when(&node, "hook", |status| status["delivered"] == 1);
    assert_eq!(hook.endpoint().requests, 1);
    for (delivered, page, error) in
        [(2, (503, "text/plain"), "status 503"), (3, (200, "text/html"), "a web page")]
    {
        hook.endpoint().page = page;
        send(&node, 1, delivered);
        assert_eq!(status_when(&node, "hook", has_error(error))["delivered"], delivered - 1);
        hook.endpoint().page = (200, "application/json");
        status_when(&node, "hook", |status| status["delivered"] == delivered);
    }
}

#[test]
fn a_hook_that_has_moved_to_another_host_gets_no_secret_and_needs_a_public_address() {
    let (mut node, old, new) = (single(), Webhook::start(|_| 308), Webhook::start(|_| 200));
    old.endpoint().location = format!("http://localhost:{}/new", new.port);
    add(&node, "hook", &old.url(), &["--header", "Authorization: Bearer abc"]);
    send(&node, 1, 1);
    status_when(&node, "hook", has_error("which is a private address"));
    node.stop();
    node.set("integrations.private_targets", "on");
    node.start_again();
    let post = eventually("the event", SOON, || new.endpoint().taken.pop());
    assert!(post.line.starts_with("POST /new ") && post.body["fCnt"] == 1, "{post:?}");
    assert!(!post.headers.contains_key("authorization"), "{post:?}");
}

#[test]
fn a_hook_can_get_arrays_in_the_order_of_a_device() {
    let (node, hook) = (single(), Webhook::start(|_| 200));
    add(&node, "hook", &hook.url(), &["--events-per-request", "2"]);
    node.ok(&["integration", "pause", "hook"]);
    (1..=3).for_each(|f_cnt| send(&node, 1, f_cnt));
    node.ok(&["integration", "resume", "hook"]);
    status_when(&node, "hook", |status| status["delivered"] == 3);
    let posts = hook.endpoint().taken.clone();
    let items: Vec<_> = posts.iter().flat_map(|post| post.body.as_array().unwrap()).collect();
    assert_eq!(items.iter().map(|it| &it["body"]["fCnt"]).collect::<Vec<_>>(), [1, 2, 3]);
    assert!(posts.len() == 2 && posts[0].line.contains("&event=array "), "{posts:?}");
    assert_eq!(items[0]["event"], "up");
    assert_eq!(items[0]["id"], items[0]["body"]["deduplicationId"]);
}

/// Returns a client of the application, and the topic of its first device's commands.
fn commander(node: &Tern, version: Version) -> (ClientConfig, String) {
    let made = node.json(&["mqtt-user", "add", "app", "--application", "load", "--publish"]);
    let config = ClientConfig::new(version, "c").account("app", made["password"].as_str().unwrap());
    let application = node.json(&["application", "get", "load"])["application"]["id"].take();
    let (application, device) = (application.as_str().unwrap(), traffic::dev_eui(0));
    (config, format!("application/{application}/device/{device}/command/down"))
}

fn with_will(node: &Tern, command: &serde_json::Value) -> MqttClient {
    let (mut config, topic) = commander(node, Version::V311);
    config.connect.will = Some(Will {
        topic: topic.parse().unwrap(),
        payload: command.to_string().into(),
        qos: AtLeastOnce,
        retain: false,
        delay_secs: 0,
        properties: MessageProperties::default(),
    });
    MqttClient::connect(node.mqtt(), &config)
}

fn queue_length(node: &Tern) -> Option<u64> {
    let path = format!("/api/devices/{}/queue", traffic::dev_eui(0));
    node.call("GET", &path, "").1["totalCount"].as_u64()
}

#[test]
fn a_command_with_a_wrong_topic_or_a_used_id_is_refused_and_a_retained_one_can_be_cleared() {
    let node = single();
    let (config, topic) = commander(&node, Version::V5);
    let mut client = MqttClient::connect(node.mqtt(), &config);
    let id = "539f1aac-e912-41c5-b46c-46c5ea04ce46";
    let command = |f_port: u8| json!({"id": id, "fPort": f_port, "data": "AA=="}).to_string();
    let by_name = topic.replace(&traffic::dev_eui(0).to_string(), "valve");
    assert_eq!(
        client.publish(&by_name, &command(1), AtLeastOnce),
        Some(ReasonCode::TopicNameInvalid)
    );
    for payload in [command(1), String::new()] {
        let retained = Publish { retain: true, ..Publish::new(topic.parse().unwrap(), payload) };
        assert!(!client.send(retained, AtLeastOnce).unwrap().is_error());
    }
    for f_port in [1, 2] {
        assert!(client.publish(&topic, &command(f_port), AtLeastOnce).unwrap().is_error());
    }
    eventually("one event, for the command that is no repeat", SOON, || {
        let (_, page) = node.call("GET", "/api/v1/events?event=log", "");
        page["events"].as_array().filter(|events| events.len() == 1).map(drop)
    });
    assert_eq!(queue_length(&node), Some(1));
}

#[test]
#[ignore = "known fault: a will whose object needs a script is refused when it is due"]
fn known_fault_the_object_in_a_will_is_encoded_by_a_script() {
    let node = single();
    let mut profile = node.call("GET", "/api/device-profiles/load", "").1;
    profile["deviceProfile"]["payloadCodecRuntime"] = "JS".into();
    profile["deviceProfile"]["payloadCodecScript"] =
        "function encodeDownlink(i) { return {bytes: [0]} }".into();
    assert_eq!(node.call("PUT", "/api/device-profiles/load", &profile.to_string()).0, 200);
    drop(with_will(&node, &json!({"fPort": 1, "object": {"open": false}})));
    eventually("the command is queued", SOON, || queue_length(&node).filter(|items| *items == 1));
}

#[test]
#[ignore = "known fault: a full queue counts a message as dropped that its client is about to get"]
fn known_fault_a_session_counts_only_the_messages_that_its_client_misses() {
    let node = single();
    node.ok(&["cluster", "set", "--max-session-queued-messages", "5"]);
    let (writer, commands) = commander(&node, Version::V5);
    let topic = commands.replace("command/down", "note");
    let mut reader = writer.clone().persistent(3_600);
    reader.connect.client_id = "reader".into();
    let mut reader = MqttClient::connect(node.mqtt(), &reader);
    reader.subscribe(&topic, AtLeastOnce).unwrap();
    let mut writer = MqttClient::connect(node.mqtt(), &writer);
    for _ in 0..20 {
        writer.publish(&topic, "a", AtLeastOnce).unwrap();
    }
    assert_eq!(reader.take(20).len(), 20);
    assert_eq!(node.json(&["mqtt", "sessions"])["result"][0]["dropped"], 0);
}

#[test]
fn a_will_that_is_a_command_outlasts_its_node() {
    let mut node = single();
    let _client = with_will(&node, &json!({"fPort": 1, "data": "AA=="}));
    node.kill();
    node.start_again();
    eventually("the command is queued", SOON, || queue_length(&node).filter(|items| *items == 1));
}

#[test]
fn a_frame_that_the_cluster_does_not_store_is_an_event_for_integrations() {
    let (node, hook) = (single(), Webhook::start(|_| 200));
    add(&node, "hook", &hook.url(), &[]);
    node.ok(&["integration", "update", "hook", "--events", "log"]);
    send(&node, 1, 1);
    let push = traffic::push(GATEWAY.parse().unwrap(), 2, 9_000_000, traffic::data(0, 1, true));
    UdpSocket::bind("127.0.0.1:0").unwrap().send_to(&push, node.udp()).unwrap();
    eventually("the event arrives", SOON, || {
        hook.endpoint()
            .taken
            .iter()
            .any(|post| post.body["code"] == "UPLINK_F_CNT_RESET")
            .then_some(())
    });
}

#[test]
#[ignore = "known fault: subscribers of the command topic get a command that the queue refuses"]
fn known_fault_subscribers_get_only_the_commands_that_are_queued() {
    let node = single();
    let (config, topic) = commander(&node, Version::V5);
    let mut client = MqttClient::connect(node.mqtt(), &config);
    client.subscribe(&topic, AtLeastOnce).unwrap();
    for _ in 0..=store::limits::DEVICE_QUEUE_MAX {
        client.publish(&topic, &json!({"fPort": 1, "data": "AA=="}).to_string(), AtLeastOnce);
    }
    client.catch_up();
    assert_eq!(Some(client.received.len() as u64), queue_length(&node));
}

#[test]
#[ignore = "known fault: a command that another broker sends again is queued again"]
fn known_fault_the_command_of_another_broker_is_queued_once_if_its_puback_is_lost() {
    const CONNACK_OF_SESSION: [u8; 4] = [0x20, 2, 1, 0];
    let (node, broker) = (single(), TcpListener::bind("127.0.0.1:0").unwrap());
    let url = format!("mqtt://{}?version=3.1.1", broker.local_addr().unwrap());
    add(&node, "out", &url, &["--command-topic", "to/{{dev_eui}}"]);
    let (topic, command) = (format!("to/{}", traffic::dev_eui(0)), r#"{"fPort":1,"data":"AA=="}"#);
    let body = [&[0, 19], topic.as_bytes(), &[0, 7], command.as_bytes()].concat();
    // A PUBLISH at QoS 1, and the same with DUP.
    for first_byte in [0x32, 0x3A] {
        let (mut stream, mut packet) = (broker.accept().unwrap().0, [0; 512]);
        stream.set_read_timeout(Some(SOON)).unwrap();
        while stream.read(&mut packet).unwrap() > 0 && packet[0] != 0x40 {
            let head = [first_byte, u8::try_from(body.len()).unwrap()];
            let answer = match packet[0] {
                0x10 => CONNACK_OF_SESSION.to_vec(),
                0x82 => [&[0x90, 3, packet[2], packet[3], 1][..], &head, &body].concat(),
                _ => continue,
            };
            stream.write_all(&answer).unwrap();
        }
    }
    assert_eq!(queue_length(&node), Some(1));
}

#[test]
fn a_refused_command_of_mqtt_3_is_an_event_with_its_id() {
    let mut node = single();
    let (config, topic) = commander(&node, Version::V311);
    let mut client = MqttClient::connect(node.mqtt(), &config);
    let id = "539f1aac-e912-41c5-b46c-46c5ea04ce46";
    for (f_port, data) in [(0, "AQ=="), (1, "not base64!")] {
        let command = json!({"id": id, "fPort": f_port, "data": data}).to_string();
        client.publish(&topic, &command, AtLeastOnce).unwrap();
    }
    let unknown = topic.replace(&traffic::dev_eui(0).to_string(), "00000000000000aa");
    client.publish(&unknown, &json!({"id": id, "fPort": 1}).to_string(), AtLeastOnce).unwrap();
    node.kill();
    node.start_again();
    let (_, page) = node.call("GET", "/api/v1/events?event=log", "");
    let events = page["events"].as_array().unwrap();
    assert_eq!(events.len(), 3, "each was stored before its PUBACK");
    assert!(events.iter().all(|it| it["body"]["context"]["queue_item_id"] == id), "{events:?}");
}

#[test]
fn a_move_says_first_what_the_devices_leave_behind() {
    let node = single();
    add(&node, "billing", "http://127.0.0.1:9/", &[]);
    node.ok(&["threshold", "add", "load", "leak", "--above", "0"]);
    node.ok(&["application", "add", "district"]);
    let moved = ["device", "move", "--from", "load", "--application", "district", "--dry-run"];
    let said = String::from_utf8(node.run(&moved).stderr).unwrap();
    assert!(said.contains("integration billing") && said.contains("threshold for leak"), "{said}");
}

#[test]
fn an_import_for_another_tenant_takes_the_profile_that_it_is_given() {
    let node = single();
    for tenant in ["east", "west"] {
        node.ok(&["tenant", "add", tenant]);
        node.ok(&["profile", "add", tenant, "--tenant", tenant]);
    }
    node.ok(&["application", "add", "meters", "--tenant", "west"]);
    let device = json!({"devEui": "70b3d57ed0001a01", "name": "m", "deviceProfileId": "east"});
    let action = |profile: &str| {
        let body = json!({"applicationId": "meters", "deviceProfileId": profile, "dryRun": true,
            "devices": [{"device": device}]});
        node.call("POST", "/api/v1/devices/import-many", &body.to_string()).1.to_string()
    };
    assert!(action("").contains("belongs to another tenant"), "{}", action(""));
    assert!(action("west").contains("CREATED"), "{}", action("west"));
}

#[test]
fn more_mqtt_clients_than_descriptors_leave_the_command_and_the_probes_alone() {
    let node = single();
    let limit = rustix::process::Rlimit { current: Some(256), maximum: Some(256) };
    let pid = rustix::process::Pid::from_raw(node.pid().cast_signed());
    rustix::process::prlimit(pid, rustix::process::Resource::Nofile, limit).unwrap();
    let _crowd: Vec<_> = (0..300).map(|_| TcpStream::connect(node.mqtt()).unwrap()).collect();
    eventually("it says why", SOON, || node.log().contains("limit on open files").then_some(()));
    assert_eq!(node.get("/health/ready").unwrap().0, 200);
    send(&node, 1, 1);
}

fn first_event(node: &Tern) -> Option<u64> {
    node.call("GET", "/api/v1/events?after=0&limit=1", "").1["events"][0]["sequence"].as_u64()
}

/// Moves the first device to an application of its own, whose events fill the smallest event log.
fn overflow_the_log(node: &Tern) {
    let device = traffic::dev_eui(0).to_string();
    node.ok(&["cluster", "set", "--max-event-bytes", "64MiB"]);
    let tags: Vec<_> = (0..8).map(|tag| format!("--tag=t{tag}={}", "x".repeat(1_000))).collect();
    let tags = tags.iter().map(String::as_str);
    node.ok(&["application", "add", "busy"].into_iter().chain(tags).collect::<Vec<_>>());
    node.ok(&["device", "move", &device, "--application", "busy"]);
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    for f_cnt in (10..20_000).take_while(|it| it % 100 > 0 || first_event(node) < Some(10)) {
        let datagram =
            traffic::push(GATEWAY.parse().unwrap(), 1, 1, traffic::data(0, f_cnt, false));
        socket.send_to(&datagram, node.udp()).unwrap();
        std::thread::sleep(Duration::from_millis(5));
    }
    eventually("the event log is cut", 2 * SOON, || first_event(node).filter(|it| *it > 10));
}

#[test]
#[ignore = "second tier: slow"]
fn awaited_events_outlast_the_event_log_and_reach_a_new_member() {
    let ([mut n1, mut n2], hook) = ([1, 2].map(prepared), Webhook::start(|_| 503));
    n1.start_again();
    provision(&n1, 1);
    add(&n1, "hook", &hook.url(), &[]);
    let (reader, commands) = commander(&n1, Version::V5);
    let (reader, events) = (reader.persistent(3_600), commands.replace("command/down", "event/up"));
    MqttClient::connect(n1.mqtt(), &reader).subscribe(&events, AtLeastOnce).unwrap();
    (1..=5).for_each(|f_cnt| send(&n1, 1, f_cnt));
    overflow_the_log(&n1);
    // A member that gets a snapshot must fetch the events.
    let made = n1.json(&["mqtt-user", "add", "writer", "--all", "--publish"]);
    let writer = ClientConfig::new(Version::V5, "writer");
    let writer = writer.account("writer", made["password"].as_str().unwrap());
    MqttClient::connect(n1.mqtt(), &writer).cause_a_snapshot();
    n2.set("cluster.join", &n1.peers().to_string());
    n2.start_again();
    members_are(&n2, &[1, 2]);
    eventually("the new member has all", 4 * SOON, || {
        n2.log().contains("no events are missing any more").then_some(())
    });
    n2.ok(&["cluster", "remove", &name(1)]);
    members_are(&n2, &[2]);
    hook.endpoint().rule = |_| 200;
    assert_eq!(status_when(&n2, "hook", |status| status["delivered"] == 5)["lost"], 0);
    assert_eq!(MqttClient::connect(n2.mqtt(), &reader).take(5).len(), 5);
}

#[test]
fn a_confirmed_downlink_is_sent_again_and_its_failure_is_an_alert() {
    let (node, device) = (single(), traffic::dev_eui(0).to_string());
    let profile = node.json(&["device", "get", &device])["device"]["deviceProfileId"].clone();
    node.ok(&["profile", "update", profile.as_str().unwrap(), "--confirmed-retries", "1"]);
    node.ok(&["queue", "push", &device, "--fport", "12", "--hex", "01", "--confirmed"]);
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(SOON)).unwrap();
    let gateway: lorawan::GatewayEui = GATEWAY.parse().unwrap();
    socket.send_to(&[&[2, 0, 1, 2][..], &gateway.to_be_bytes()].concat(), node.udp()).unwrap();
    let mut datagram = [0; 1_024];
    socket.recv(&mut datagram).unwrap();
    for f_cnt in 1..=2 {
        let push = traffic::push(gateway, 1, f_cnt * 5_000_000, traffic::data(0, f_cnt, false));
        UdpSocket::bind("127.0.0.1:0").unwrap().send_to(&push, node.udp()).unwrap();
        socket.recv(&mut datagram).expect("a PULL_RESP");
        let tx_ack = [&datagram[..3], &[5], &gateway.to_be_bytes()].concat();
        socket.send_to(&tx_ack, node.udp()).unwrap();
        let sent =
            || node.call("GET", "/api/v1/events?event=txack&limit=9", "").1["events"].clone();
        eventually("a txack event", SOON, || sent().get(f_cnt as usize - 1).cloned());
    }
    send(&node, 1, 3);
    let acks = node.call("GET", "/api/v1/events?event=ack&limit=9", "").1["events"].clone();
    assert_eq!(
        (acks.as_array().unwrap().len(), &acks[0]["body"]["acknowledged"]),
        (1, &json!(false))
    );
    await_alert(&node, "commands_failing", true);
}

#[test]
fn a_change_touches_only_what_it_names() {
    let (node, path) = (single(), format!("/api/gateways/{GATEWAY}"));
    let put = |gateway: serde_json::Value| {
        assert_eq!(node.call("PUT", &path, &json!({"gateway": gateway}).to_string()).0, 200);
        let stored = &node.call("GET", &path, "").1["gateway"];
        json!([stored["antennaGain"], stored["maxEirp"]])
    };
    assert_eq!(put(json!({"name": "roof", "antenna_gain": 6.5, "maxEirp": 14})), json!([6.5, 14]));
    assert_eq!(put(json!({"name": "mast"})), json!([6.5, 14]));
    assert_eq!(put(json!({"name": "mast", "antennaGain": 2.5})), json!([2.5, null]));

    let (status, body) = node.call("PUT", "/api/v1/cluster/settings", r#"{"autoclaen": "1m"}"#);
    assert!(status == 400 && body.to_string().contains("autoclaen"), "{body}");

    let (device, key) = ("0102030405060708", "01".repeat(16));
    node.ok(&["profile", "add", "new", "--mac-version", "1.1"]);
    node.ok(&["device", "add", device, "--profile", "new", "--nwk-key", &key]);
    let why = refused(&node, &["device", "keys", device, "--app-key", &"02".repeat(16)]);
    assert!(why.contains("only a NwkKey"), "{why}");
    assert_eq!(node.json(&["device", "keys", device])["deviceKeys"]["nwkKey"], key);
}
