//! Events reach real servers across an outage of all of them and the loss of the serving node.
//! `TERN_OUTAGE_SECONDS` sets the length of the outage.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use mqtt::{ClientConfig, Qos, Version};
use serde_json::{Value, json};
use tests::mqtt_client::MqttClient;
use tests::targets::{Server, shell};
use tests::webhook::Webhook;
use tests::{Tern, eventually, traffic};

use super::disks::leader;
use super::integrations::{GATEWAY, add, provision, send, single, status_when};
use super::{SOON, joined, optimised_program, prepared, refused};

/// Each device sends once a second.
const DEVICES: u32 = 200;
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(150);
const PIKA: &str = r#"/usr/bin/python3 -c '
import pika, sys
channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", sys.argv[1])).channel()
count = channel.queue_declare("all", durable=True).method.message_count
channel.queue_bind("all", "amq.topic", "application.*.device.*.event.#")
for _, (_, _, body) in zip(range(count), channel.consume("all", auto_ack=True)):
    print(body.decode())'"#;

/// A DevEUI and a frame counter.
type Reading = (String, u64);

fn reading(event: &Value) -> Option<Reading> {
    Some((event["deviceInfo"]["devEui"].as_str()?.to_owned(), event["fCnt"].as_u64()?))
}

fn of_json_lines(text: &str) -> Vec<Reading> {
    text.lines().filter_map(|line| reading(&serde_json::from_str(line).ok()?)).collect()
}

fn of_pairs(text: &str) -> Vec<Reading> {
    let pair = |line: &str| line.split_once(' ').map(|(eui, it)| (eui.into(), it.parse().unwrap()));
    text.lines().filter_map(pair).collect()
}

fn postgres_url(server: &Server) -> String {
    format!("postgres://tern:p%40ss@127.0.0.1:{}/postgres", server.port)
}

fn sql(server: &Server, query: &str) -> Option<String> {
    shell(&format!("psql -XAtF ' ' {} -c \"{query}\"", postgres_url(server)))
}

struct Targets {
    hook: Webhook,
    postgres: Server,
    influx: Server,
    mosquitto: Server,
    rabbit: Server,
    kafka: Server,
}

impl Targets {
    fn start() -> Self {
        let mut all = Self {
            hook: Webhook::start(|_| 200),
            rabbit: Server::rabbitmq(),
            postgres: Server::postgresql(),
            influx: Server::influxdb(),
            mosquitto: Server::mosquitto(),
            kafka: Server::kafka(),
        };
        all.restartable().into_iter().for_each(Server::wait_ready);
        eventually("the targets answer", SOON, || {
            sql(&all.postgres, "SELECT 1")
                .and(all.influx("CREATE DATABASE lora", "."))
                .and(all.queue())
        });
        all.subscribe("-E").unwrap();
        all
    }

    fn restartable(&mut self) -> [&mut Server; 4] {
        [&mut self.postgres, &mut self.influx, &mut self.mosquitto, &mut self.rabbit]
    }

    fn influx(&self, query: &str, filter: &str) -> Option<String> {
        let url = format!("http://127.0.0.1:{}/query?db=lora", self.influx.port);
        shell(&format!(
            "set -o pipefail; curl -sf '{url}' --data-urlencode 'q={query}' | jq -r '{filter}'"
        ))
    }

    fn queue(&self) -> Option<String> {
        shell(&format!("{PIKA} {}", self.rabbit.port))
    }

    fn subscribe(&self, end: &str) -> Option<String> {
        let port = self.mosquitto.port;
        shell(&format!(
            "mosquitto_sub -h 127.0.0.1 -p {port} -c -i all -q 1 -t 'application/#' {end}"
        ))
    }

    fn add_to(&self, node: &Tern) {
        let url =
            |scheme, server: &Server, path| format!("{scheme}://127.0.0.1:{}{path}", server.port);
        add(node, "hook", &self.hook.url(), &[]);
        add(node, "postgres", &postgres_url(&self.postgres), &[]);
        add(node, "influx", &url("http", &self.influx, "/write?db=lora"), &["--influxdb"]);
        add(node, "mosquitto", &url("mqtt", &self.mosquitto, ""), &[]);
        add(node, "rabbit", &url("amqp", &self.rabbit, ""), &[]);
        add(node, "kafka", &url("kafka", &self.kafka, "/events"), &[]);
    }

    /// The mock of Kafka has no disk, so it only stands still.
    fn fail(&mut self) {
        self.hook.endpoint().rule = |_| 503;
        self.kafka.signal("STOP");
        let signals = ["QUIT", "KILL", "TERM", "KILL"];
        self.restartable().into_iter().zip(signals).for_each(|(one, signal)| one.end(signal));
    }

    fn come_back(&mut self) {
        self.hook.endpoint().rule = |_| 200;
        self.kafka.signal("CONT");
        self.restartable().into_iter().for_each(Server::start);
    }

    fn readings(&self) -> [(&str, Vec<Reading>); 6] {
        let rows = sql(&self.postgres, "SELECT dev_eui, f_cnt FROM event_up ORDER BY f_cnt");
        let pairs = r#".results[0].series[0].values[] | "\(.[1]) \(.[2])""#;
        let points = self.influx("SELECT dev_eui, f_cnt FROM device_uplink", pairs);
        let records = shell(&format!("kcat -C -e -q -b 127.0.0.1:{} -t events", self.kafka.port));
        [
            (
                "hook",
                self.hook.endpoint().taken.iter().filter_map(|it| reading(&it.body)).collect(),
            ),
            ("postgres", of_pairs(&rows.unwrap())),
            ("influx", of_pairs(&points.unwrap())),
            ("mosquitto", of_json_lines(&self.subscribe("-W 6; true").unwrap())),
            ("rabbit", of_json_lines(&self.queue().unwrap())),
            ("kafka", of_json_lines(&records.unwrap())),
        ]
    }
}

fn send_for(server: SocketAddr, seconds: u32) {
    let (socket, begun) = (UdpSocket::bind("127.0.0.1:0").unwrap(), Instant::now());
    for number in 0..seconds * DEVICES {
        let due = Duration::from_secs(number.into()) / DEVICES;
        std::thread::sleep(due.saturating_sub(begun.elapsed()));
        let frame = traffic::data(number % DEVICES, number / DEVICES + 1, false);
        socket.send_to(&traffic::push(GATEWAY.parse().unwrap(), 1, number, frame), server).unwrap();
    }
}

/// Returns the uplinks of the event log with their sequence numbers, and the last of these.
fn logged(node: &Tern) -> (BTreeMap<Reading, u64>, u64) {
    let (mut all, mut last) = (BTreeMap::new(), 0);
    loop {
        let page =
            node.call("GET", &format!("/api/v1/events?event=up&limit=1000&after={last}"), "").1;
        let events = page["events"].as_array().unwrap();
        let Some(newest) = events.last() else { return (all, last) };
        last = newest["sequence"].as_u64().unwrap();
        all.extend(
            events.iter().filter_map(|it| reading(&it["body"]).zip(it["sequence"].as_u64())),
        );
    }
}

#[test]
#[ignore = "second tier: needs the real targets of integrations"]
fn real_servers_lose_nothing() {
    let outage = std::env::var("TERN_OUTAGE_SECONDS").map_or(3, |it| it.parse().unwrap());
    let mut targets = Targets::start();
    let mut nodes = joined([1, 2, 3].map(|number| {
        let mut node = prepared(number);
        node.use_binary(&optimised_program());
        node
    }));
    let serving = eventually("a leader", SOON, || leader(&nodes[0]));
    let other = (serving + 1) % 3;
    provision(&nodes[other], DEVICES);
    targets.add_to(&nodes[other]);
    let names = ["hook", "postgres", "influx", "mosquitto", "rabbit", "kafka"];
    names.iter().for_each(|name| drop(nodes[other].ok(&["integration", "test", name])));
    let (udp, seconds) = (nodes[other].udp(), outage + 6);
    let load = std::thread::spawn(move || send_for(udp, seconds));
    std::thread::sleep(Duration::from_secs(3));
    targets.fail();
    nodes[serving].kill();
    std::thread::sleep(Duration::from_secs(outage.into()));
    targets.come_back();
    load.join().unwrap();
    let wanted = eventually("all integrations have caught up", CAUGHT_UP_WITHIN, || {
        let list = nodes[other].call("GET", "/api/v1/integrations?limit=9", "").1;
        let all = list["result"].as_array()?;
        all.iter().all(|it| it["lagSeconds"] == 0 && it["lastError"] == "").then_some(())?;
        let (wanted, last) = logged(&nodes[other]);
        all.iter().all(|it| it["position"].as_u64() > Some(last)).then_some(wanted)
    });
    assert!(wanted.len() * 2 > (seconds * DEVICES) as usize, "{} uplinks", wanted.len());
    let readings = targets.readings();
    let (sequences, _) = logged(&nodes[other]);
    for (name, got) in readings {
        let is_table = ["postgres", "influx"].contains(&name);
        let (mut seen, mut newest) = (BTreeSet::new(), BTreeMap::new());
        for one in got.iter().filter(|one| seen.insert((*one).clone())) {
            // A late uplink follows newer ones in the log. A query sorts by counter or time.
            let place = if is_table { one.1 } else { sequences[one] };
            assert!(newest.insert(&one.0, place) < Some(place), "{name}: {one:?} is out of order");
        }
        let missing = wanted.keys().filter(|one| !seen.contains(*one)).count();
        let repeats = got.len() - seen.len();
        println!("{name}: {} events, {missing} missing, {repeats} repeats", wanted.len());
        assert_eq!(missing, 0, "{name}");
        assert!(repeats == 0 || !is_table, "{name}");
    }
}

#[test]
#[ignore = "second tier: needs the real targets of integrations"]
fn postgresql_takes_any_text_once_and_skips_only_the_row_that_it_refuses() {
    let (node, mut postgres) = (single(), Server::postgresql());
    postgres.wait_ready();
    let script = "function decodeUplink(i) { if (i.bytes[3] == 3) throw 'it\\'s \\0';
                  return {data: {'a\\0': '\\');\\n\\0'}} }";
    let mut profile = node.call("GET", "/api/device-profiles/load", "").1;
    profile["deviceProfile"]["payloadCodecRuntime"] = "JS".into();
    profile["deviceProfile"]["payloadCodecScript"] = script.into();
    node.call("PUT", "/api/device-profiles/load", &profile.to_string());
    add(&node, "db", &postgres_url(&postgres).replace("p%40ss", "wrong"), &[]);
    assert!(refused(&node, &["integration", "test", "db"]).contains("PostgreSQL: "));
    node.ok(&[
        "integration",
        "update",
        "db",
        "--endpoint",
        &postgres_url(&postgres),
        "--events",
        "",
    ]);
    eventually("a test", SOON, || {
        node.run(&["integration", "test", "db"]).status.success().then_some(())
    });
    sql(&postgres, "ALTER TABLE event_up ADD CHECK (f_cnt <> 2)").unwrap();
    node.ok(&["integration", "pause", "db"]);
    (1..=5).for_each(|f_cnt| send(&node, 1, f_cnt));
    node.ok(&["integration", "resume", "db"]);
    let counters = "SELECT string_agg(f_cnt::text, '' ORDER BY f_cnt) FROM event_up";
    eventually("the rows", SOON, || sql(&postgres, counters).filter(|it| it == "1345\n"));
    status_when(&node, "db", |status| status["skipped"] == 1);
    let logs = || sql(&postgres, "SELECT level, code FROM event_log WHERE code = '2'").unwrap();
    let before = logs();
    assert!(before.starts_with("2 2\n"), "{before}");
    node.ok(&["integration", "replay", "db", "--since", "2000-01-01T00:00:00Z"]);
    status_when(&node, "db", |status| status["skipped"] == 2 && status["lagSeconds"] == 0);
    assert_eq!((sql(&postgres, counters).unwrap(), logs()), ("1345\n".into(), before));
    let row = sql(&postgres, "SELECT data, object FROM event_up WHERE f_cnt = 5").unwrap();
    assert_eq!(row, "\\x00000005 {\"a\u{fffd}\": \"');\\n\u{fffd}\"}\n");

    super::readings::set_codec(&node, "return { data: { level: bytes[3] } };");
    let redecode = ["codec", "redecode", "--profile", "load", "--integration", "db", "--since"];
    node.ok(&[&redecode[..], &["2000-01-01T00:00:00Z"]].concat());
    let levels = "SELECT string_agg(object->>'level', '' ORDER BY f_cnt) FROM event_up";
    eventually("the new values", SOON, || sql(&postgres, levels).filter(|it| it == "1345\n"));
}

#[test]
#[ignore = "second tier: needs the real targets of integrations"]
fn another_broker_brings_downlinks_also_those_of_a_time_without_the_node() {
    let (mut node, mut broker) = (single(), Server::mosquitto());
    broker.wait_ready();
    let address = SocketAddr::from(([127, 0, 0, 1], broker.port));
    let mut application = MqttClient::connect(address, &ClientConfig::new(Version::V5, "app"));
    add(&node, "out", &format!("mqtt://{address}"), &["--command-topic", "to/{{dev_eui}}"]);
    let topic = format!("to/{}", traffic::dev_eui(0));
    let mut publish = |text: &str| application.publish(&topic, text, Qos::AtLeastOnce);
    eventually("a subscription", SOON, || {
        publish("{").filter(|it| *it == mqtt::ReasonCode::Success)
    });
    eventually("the refusal is counted", SOON, || {
        node.get("/metrics")?.1.contains("result=\"downlink_refused\"} 1").then_some(())
    });
    node.stop();
    for port in 1..=3 {
        publish(&json!({"fPort": port, "data": "AQ=="}).to_string());
    }
    node.start_again();
    let queue = eventually("the downlinks", SOON, || {
        let path = format!("/api/devices/{}/queue", traffic::dev_eui(0));
        Some(node.call("GET", &path, "").1).filter(|queue| queue["totalCount"] == 3)
    });
    assert_eq!([0, 1, 2].map(|at| queue["result"][at]["fPort"].as_u64()), [1, 2, 3].map(Some));
    broker.end("KILL");
    status_when(&node, "out", |status| status["lastError"] != "");
}
