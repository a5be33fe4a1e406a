//! Tests sessions, wills and shared subscriptions of MQTT clients that use several nodes.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use mqtt::Qos::{AtLeastOnce, AtMostOnce, ExactlyOnce};
use mqtt::{ClientConfig, MessageProperties, ReasonCode, Will};
use tests::eventually;
use tests::mqtt_client::MqttClient;

use super::routes::{Brokers, rounds};
use super::{SOON, name, refused};

fn numbers(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("{number:03}")).collect()
}

/// Waits until the client's connection closes, and returns the reason as text.
fn end_of(client: &mut MqttClient) -> String {
    client.until(|_| false);
    format!("{:?}", client.closed)
}

#[test]
fn session_takeover_cross_node() {
    let brokers = Brokers::start();
    let config = brokers.config("app").persistent(60);
    let mut old = brokers.at(0, &ClientConfig { auto_acknowledge: false, ..config.clone() });
    old.subscribe("work", AtLeastOnce).unwrap();
    let mut writer = brokers.client(2, "writer");
    numbers(100)
        .iter()
        .for_each(|text| assert!(writer.publish("work", text, AtLeastOnce).is_some()));
    let since = Instant::now();
    let mut new = brokers.at(1, &config);
    assert!(new.resumed && end_of(&mut old).contains("SessionTakenOver"));
    assert_eq!(new.take(100), numbers(100));
    println!("taken over with all messages after {:?}", since.elapsed());
    let listed = brokers.nodes[2].json(&["mqtt", "clients", "--search", "APP"]);
    assert_eq!((&listed["totalCount"], &listed["result"][0]["node"]), (&1.into(), &name(2).into()));
    brokers.nodes[0].ok(&["mqtt", "kick", "all", "app"]);
    assert!(end_of(&mut new).contains("AdministrativeAction"));
    assert!(refused(&brokers.nodes[0], &["mqtt", "kick", "all", "app"]).contains("no node"));
    assert!(brokers.nodes[0].ok(&["mqtt", "sessions"]).contains("work"));
    brokers.nodes[0].ok(&["mqtt", "kick", "all", "app", "--session"]);
    assert!(!brokers.at(2, &config).resumed);
}

#[test]
fn session_survives_node_death() {
    let mut brokers = Brokers::start();
    let config = brokers.config("app").persistent(60);
    brokers.at(0, &config).subscribe("work", ExactlyOnce).unwrap();
    brokers.nodes[0].kill();
    let since = Instant::now();
    let mut writer = brokers.at(2, &brokers.config("writer").persistent(60));
    println!("sessions are open again after {:?}", since.elapsed());
    for (text, qos) in numbers(100).iter().zip([AtLeastOnce, ExactlyOnce].into_iter().cycle()) {
        assert_eq!(writer.publish("work", text, qos), Some(ReasonCode::Success));
    }
    assert_eq!(brokers.at(1, &config).take(100), numbers(100));
}

#[test]
#[ignore = "second tier: slow"]
fn simultaneous_connect_same_clientid() {
    let brokers = Brokers::start();
    for round in 0..rounds(40) {
        let mut config = brokers.config(&format!("twin{round}"));
        config = if round % 2 == 0 { config } else { config.persistent(1) };
        config.connect.will = (round % 4 > 1).then(|| will("twin", 0));
        let knock = |node: usize| {
            MqttClient::begin_connect(brokers.nodes[(round + node) % 3].mqtt(), config.clone())
        };
        let mut open = Vec::from([0, 1, 2].map(knock));
        open.retain_mut(|one| one.response().is_some());
        eventually("the older connections end", SOON, || {
            open.retain_mut(MqttClient::catch_up);
            (open.len() <= 1).then_some(())
        });
        open.retain_mut(MqttClient::catch_up);
        assert_eq!(open.len(), 1, "round {round}");
    }
}

fn will(text: &str, delay_secs: u32) -> Will {
    let (topic, payload) = ("wills".parse().unwrap(), text.to_owned().into());
    let properties = MessageProperties::default();
    Will { topic, payload, qos: AtLeastOnce, retain: false, delay_secs, properties }
}

#[test]
fn will_on_node_death() {
    let mut brokers = Brokers::start();
    let mut watchers = [1, 2].map(|node| brokers.client(node, &format!("watcher{node}")));
    watchers.iter_mut().for_each(|one| assert!(one.subscribe("wills", AtLeastOnce).is_some()));
    let configs =
        [("moves", 0), ("dies", 0), ("delays", 2), ("resumes", 2)].map(|(name, delay)| {
            let mut config = brokers.config(name);
            config.connect.will = Some(will(name, delay));
            if delay > 0 { config.persistent(60) } else { config }
        });
    let _dying = configs.each_ref().map(|config| brokers.at(0, config));
    brokers.nodes[0].kill();
    let since = Instant::now();
    let _back = [3, 0].map(|which| brokers.at(1, &configs[which]));
    // On a busy machine, the cluster can notice the death before the client is back.
    let wills = watchers[0].take(3);
    assert!(
        wills == ["moves", "dies", "delays"] || wills == ["dies", "moves", "delays"],
        "{wills:?}"
    );
    println!("the last will came after {:?}", since.elapsed());
    brokers.nodes[0].start_again();
    brokers.client(0, "writer").publish("wills", "end", AtLeastOnce).unwrap();
    assert_eq!(watchers[1].take(4), [wills, vec!["end".to_owned()]].concat());
}

/// Sends a CONNECT and `bytes` in one write, and waits until the broker's bytes end with `answer`.
fn exchange(broker: SocketAddr, config: &ClientConfig, bytes: &[u8], answer: &[u8]) -> TcpStream {
    let mut client = mqtt::Client::new(clock::Instant::from_secs(1), config.clone());
    let mut stream = TcpStream::connect(broker).unwrap();
    stream.set_read_timeout(Some(SOON)).unwrap();
    stream.write_all(&[&client.poll_transmit().unwrap()[..], bytes].concat()).unwrap();
    let (mut got, mut byte) = (Vec::new(), [0]);
    while !got.ends_with(answer) {
        stream.read_exact(&mut byte).unwrap();
        got.extend(byte);
    }
    stream
}

#[test]
#[ignore = "second tier: slow"]
fn a_client_of_a_frozen_node_leaves_its_will_and_ends_its_qos_2_exchange_elsewhere() {
    let brokers = Brokers::start();
    let mut watcher = brokers.client(1, "watcher");
    watcher.subscribe("wills", ExactlyOnce).unwrap();
    let mut config = brokers.config("till").persistent(60);
    config.connect.version = mqtt::Version::V311;
    config.connect.keep_alive_secs = 6;
    config.connect.will = Some(will("offline", 0));
    let publish = |first: u8| [&[first][..], b"\x0d\0\x05wills\0\x07once"].concat();
    let _frozen = exchange(brokers.nodes[2].mqtt(), &config, &publish(0x34), b"\x50\x02\0\x07");
    brokers.nodes[2].signal("STOP");
    assert_eq!(watcher.take(2), ["once", "offline"]);
    let again = [&publish(0x3C)[..], b"\x62\x02\0\x07"].concat();
    let _back = exchange(brokers.nodes[0].mqtt(), &config, &again, b"\x70\x02\0\x07");
    brokers.client(0, "writer").publish("wills", "end", ExactlyOnce).unwrap();
    assert_eq!(watcher.take(1), ["end"]);
}

#[test]
fn a_deleted_session_ends_the_delay_of_its_will() {
    let brokers = Brokers::start();
    let mut watcher = brokers.client(1, "watcher");
    watcher.subscribe("wills", AtLeastOnce).unwrap();
    let mut config = brokers.config("app").persistent(3_600);
    config.connect.will = Some(will("gone", 3_600));
    let mut app = brokers.at(0, &config);
    brokers.nodes[2].ok(&["mqtt", "kick", "all", "app", "--session"]);
    assert!(end_of(&mut app).contains("AdministrativeAction"));
    assert_eq!(watcher.take(1), ["gone"]);
}

#[test]
fn evacuation_drain() {
    let brokers = Brokers::start();
    let config = brokers.config("app").persistent(600);
    let mut app = brokers.at(0, &config);
    app.subscribe("work", AtLeastOnce).unwrap();
    brokers.nodes[0].ok(&["drain"]);
    assert!(!app.catch_up());
    assert_eq!(brokers.nodes[0].get("/health/ready").unwrap().0, 503);
    brokers.agree_on(0);
    // Retry, because `tern drain` might have triggered a transfer of Raft leadership that has not
    // finished yet.
    eventually("a message is accepted", SOON, || {
        brokers.client(2, "writer").publish("work", "meanwhile", AtLeastOnce)
    });
    assert_eq!(brokers.at(1, &config).take(1)[0], "meanwhile");
}

#[test]
fn session_expiry_cluster_wide() {
    let brokers = Brokers::start();
    let config = brokers.config("app").persistent(2);
    let mut app = brokers.at(0, &config);
    app.subscribe("work", AtLeastOnce).unwrap();
    brokers.agree_on(1);
    let since = Instant::now();
    drop(app);
    for node in &brokers.nodes {
        eventually("the session ends", SOON, || {
            (node.call("GET", "/api/v1/mqtt/sessions", "").1["totalCount"] == 0).then_some(())
        });
    }
    assert!(since.elapsed() > Duration::from_secs(1));
    brokers.agree_on(0);
    assert!(!brokers.at(1, &config).resumed);
}

#[test]
fn shared_subscription_remote() {
    let mut brokers = Brokers::start();
    let mut members = [0, 1, 2].map(|node| brokers.client(node, &format!("member{node}")));
    for member in &mut members {
        member.subscribe("$share/workers/jobs/#", ExactlyOnce).unwrap();
    }
    let mut writer = brokers.client(0, "writer");
    for qos in [ExactlyOnce, AtLeastOnce, AtMostOnce] {
        numbers(30).iter().for_each(|text| _ = writer.publish("jobs/a", text, qos));
        let mut heard: Vec<_> = members.iter_mut().flat_map(|one| one.take(10)).collect();
        heard.sort();
        assert_eq!(heard, numbers(30), "{qos:?}");
    }
    eventually("all acknowledgements are in the log", SOON, || {
        let list = brokers.nodes[0].call("GET", "/api/v1/mqtt/sessions?limit=9", "").1;
        list["result"].as_array()?.iter().all(|one| one["waiting"] == 0).then_some(())
    });
    numbers(30)
        .iter()
        .for_each(|text| assert!(writer.publish("jobs/a", text, AtLeastOnce).is_some()));
    brokers.nodes[2].kill();
    let mut heard: Vec<_> = members[..2].iter_mut().flat_map(|one| one.take(15)).collect();
    heard.sort();
    assert_eq!(heard, numbers(30), "the others get the messages of the dead member");
    brokers.nodes[0].ok(&["cluster", "set", "--shared-strategy", "sticky"]);
    numbers(5)
        .iter()
        .for_each(|text| assert!(writer.publish("jobs/a", text, AtLeastOnce).is_some()));
    assert_eq!(members[0].take(5), numbers(5));
}
