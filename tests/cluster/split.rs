//! Tests how a node behaves when it cannot reach a quorum, and how the cluster recovers afterwards.
//!
//! The tests isolate a node by suspending the other nodes with SIGSTOP. The remaining node
//! experiences this as a network partition: its connections stay open, but no data arrives.

use std::io::{BufRead as _, BufReader};
use std::net::UdpSocket;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use emulator::AppUplink;
use lorawan::{DevEui, EU868};
use serde_json::Value;
use tests::site::{Site, otaa};
use tests::traffic::{self, TrafficConfig};
use tests::{Tern, eventually};

use super::{SOON, add_device, joined, members_are, name, prepared, reproduce};

const GATEWAY: &str = "0016c001ff10a235";
const DEVICE: &str = "70b3d57ed0001234";
const APP_KEY: &str = "00112233445566778899aabbccddeeff";

/// Prepares three nodes with a failure detection timeout of one second.
fn quick(more: &[(&str, &str)]) -> [Tern; 3] {
    [1, 2, 3].map(|number| {
        let mut node = prepared(number);
        node.set("cluster.ticktime", "1s");
        more.iter().for_each(|(name, value)| node.set(name, value));
        node
    })
}

/// A simulated device and its gateway. The gateway is connected only to the first node.
struct Sensor {
    site: Site,
    device: DevEui,
    sent: u8,
    /// The payloads of the uplinks for which the device has received an acknowledgement.
    acknowledged: Vec<Vec<u8>>,
}

impl Sensor {
    fn start(node: &Tern) -> Self {
        add_device(node, DEVICE);
        node.ok(&["gateway", "add", GATEWAY]);
        let site = Site::start(node.udp(), GATEWAY, vec![otaa(&EU868, DEVICE, APP_KEY)]);
        let device = DEVICE.parse().unwrap();
        site.join(device);
        Self { site, device, sent: 0, acknowledged: Vec::new() }
    }

    /// Sends a confirmed uplink. Returns whether the device got its acknowledgement.
    fn send(&mut self) -> bool {
        self.sent += 1;
        let payload = vec![self.sent];
        self.site.fleet.send(self.device, AppUplink::confirmed(2, payload.clone())).unwrap();
        let is_acknowledged = self.site.done();
        self.acknowledged.extend(is_acknowledged.then_some(payload));
        is_acknowledged
    }

    /// Sends ten uplinks through node 1, so that node 1 becomes responsible for the device. The
    /// cluster then reserves the device's downlink frame counters for node 1. Responsibility for a
    /// device moves to another node only after the current node has missed eight uplinks in a row.
    fn settle(&mut self) {
        for _ in 0..10 {
            assert!(self.send());
        }
    }

    /// Checks that the event log contains every acknowledged uplink exactly once.
    fn all_logged(&self, node: &Tern) {
        eventually("all uplinks in the event log", SOON, || {
            let log = node.ok(&["events", "--after", "0", "--limit", "1000", "--json"]);
            let events = log.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
            let ups = events.filter(|event| event["event"] == "up");
            let data = |event: Value| user_text::base64(event["body"]["data"].as_str()?);
            let logged = ups.map(data).collect::<Option<Vec<_>>>()?;
            let once = |one: &Vec<u8>| logged.iter().filter(|other| *other == one).count() == 1;
            self.acknowledged.iter().all(once).then_some(())
        });
    }
}

fn signal(nodes: &[Tern], name: &str) {
    nodes.iter().for_each(|node| node.signal(name));
}

fn status_of(node: &Tern, number: u8) -> Option<String> {
    let (_, info) = node.call("GET", "/api/v1/cluster", "");
    let all = info["members"].as_array()?;
    let one = all.iter().find(|one| one["name"] == name(number).as_str())?;
    one["status"].as_str().map(str::to_owned)
}

/// A node that has lost its quorum rejects all API writes, but it continues to acknowledge its
/// devices' uplinks. The API, the health check and the command line all report the lost quorum. The
/// isolated node continues to acknowledge uplinks even after a restart. When the quorum returns,
/// the cluster commits every acknowledged uplink.
#[test]
fn a_node_without_a_majority_serves_its_devices_and_changes_nothing() {
    reproduce("split::a_node_without_a_majority_serves_its_devices_and_changes_nothing");
    let mut nodes = joined(quick(&[]));
    for node in &nodes {
        eventually("a node without a false alarm", SOON, || {
            let (_, info) = node.call("GET", "/api/v1/cluster/partitions", "");
            (info["partitioned"] == false).then_some(())
        });
    }
    let mut sensor = Sensor::start(&nodes[0]);
    sensor.settle();
    signal(&nodes[1..], "STOP");
    assert!(sensor.send() && sensor.send(), "{}", nodes[0].log());

    let body = r#"{"application": {"name": "new"}}"#;
    let (status, answer) = nodes[0].call("POST", "/api/applications", body);
    assert_eq!(status, 503, "{answer}");
    assert!(answer["message"].as_str().unwrap().contains("no quorum"), "{answer}");
    let (status, health) = nodes[0].call("GET", "/health/ready", "");
    assert_eq!((status, health["state"].as_str()), (503, Some("noquorum")));
    let output = nodes[0].run(&["cluster", "status"]);
    let notes = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(notes.contains("no quorum") && notes.contains("2 frames wait"), "{notes}");
    assert!(notes.contains("works: joins") && notes.contains("waits: ADR"), "{notes}");
    let (_, split) = nodes[0].call("GET", "/api/v1/cluster/partitions", "");
    assert_eq!(split["partitioned"], true, "{split}");
    assert_eq!(split["cliques"], serde_json::json!([[name(1)]]));
    assert_eq!(split["unheard"].as_array().unwrap().len(), 2);
    assert!(nodes[0].ok(&["cluster", "netsplit"]).contains("coordinator: none heard"));

    nodes[0].kill();
    nodes[0].spawn();
    assert!(eventually("an acknowledgement", SOON, || sensor.send().then_some(true)));

    signal(&nodes[1..], "CONT");
    members_are(&nodes[0], &[1, 2, 3]);
    assert!(sensor.send());
    sensor.all_logged(&nodes[1]);
    let (_, feed) = nodes[1].call("GET", "/api/v1/cluster/events?after=0", "");
    let events = feed["events"].as_array().unwrap().iter().map(|one| one["event"].clone());
    assert!(events.into_iter().any(|one| one == "healing" || one == "up"), "{feed}");
}

/// A device gets its session from the majority, and is then heard only by a node that has missed
/// that. The node crashes before the partition heals.
#[test]
fn an_uplink_that_a_cut_off_node_cannot_verify_outlasts_its_crash() {
    reproduce("split::an_uplink_that_a_cut_off_node_cannot_verify_outlasts_its_crash");
    let mut nodes = joined(quick(&[]));
    let mut sensor = Sensor::start(&nodes[0]);
    sensor.settle();
    nodes[0].kill();
    eventually("a quorum of two", SOON, || {
        nodes[1].run(&["application", "add", "probe"]).status.success().then_some(())
    });
    let config = TrafficConfig {
        devices: 1,
        joiners: 0,
        every: Duration::ZERO,
        confirmed_each: 1,
        join_each: 1,
        rx2_dr: 0,
    };
    traffic::provision(&nodes[1], &[], config);
    signal(&nodes[1..], "STOP");
    nodes[0].spawn();
    eventually("an acknowledgement", SOON, || sensor.send().then_some(()));

    let push = traffic::push(GATEWAY.parse().unwrap(), 1, 0, traffic::data(0, 77, false));
    UdpSocket::bind("127.0.0.1:0").unwrap().send_to(&push, nodes[0].udp()).unwrap();
    // An acknowledgement follows all earlier writes.
    eventually("an acknowledgement", SOON, || sensor.send().then_some(()));
    nodes[0].kill();
    nodes[0].spawn();
    signal(&nodes[1..], "CONT");
    sensor.acknowledged.push(77_u32.to_be_bytes().to_vec());
    sensor.all_logged(&nodes[1]);
}

/// Two of the three nodes are lost permanently. An operator creates a new cluster from the
/// surviving node's data. Every uplink that the surviving node has acknowledged must appear as an
/// event in the recovered cluster.
#[test]
fn a_recovered_node_keeps_what_it_has_acknowledged() {
    reproduce("split::a_recovered_node_keeps_what_it_has_acknowledged");
    let mut nodes = joined(quick(&[]));
    let mut sensor = Sensor::start(&nodes[0]);
    assert!(sensor.send(), "{}", nodes[0].log());
    nodes[1..].iter_mut().for_each(Tern::kill);
    for _ in 0..3 {
        assert!(sensor.send(), "{}", nodes[0].log());
    }
    nodes[0].ok(&["cluster", "recover", "--accept-data-loss"]);
    nodes[0].wait_ready();
    sensor.all_logged(&nodes[0]);
}

/// An operator changes the `autoclean` timeout on a running cluster. The `autoclean` timeout is how
/// long the cluster waits for an unreachable member. After the timeout expires, the cluster stops
/// waiting for the member and changes the member's status to `cleaned`. When that member restarts,
/// it rejoins without operator action.
#[test]
fn autoclean_runtime() {
    reproduce("split::autoclean_runtime");
    let mut nodes = joined(quick(&[]));
    assert!(nodes[0].ok(&["cluster", "set"]).contains("autoclean: 5m"));
    assert!(!nodes[0].run(&["cluster", "set", "--autoclean", "1ms"]).status.success());
    nodes[0].ok(&["cluster", "set", "--autoclean", "3s"]);
    let since = Instant::now();
    nodes[2].kill();
    let is = |node: &Tern, status: &str| (status_of(node, 3)? == status).then_some(());
    eventually("n3 is cleaned", SOON, || is(&nodes[0], "cleaned"));
    assert!(since.elapsed() >= Duration::from_secs(3), "{:?}", since.elapsed());
    let status = nodes[0].ok(&["cluster", "status"]);
    let lists = "Cluster status: [{running_nodes,['n1@127.0.0.1','n2@127.0.0.1']}]\n";
    assert!(status.starts_with(lists) && status.contains("cleaned"), "{status}");
    let (_, feed) = nodes[1].call("GET", "/api/v1/cluster/events?after=0", "");
    assert!(feed["events"].as_array().unwrap().iter().any(|one| one["event"] == "cleaned"));
    nodes[2].start_again();
    members_are(&nodes[2], &[1, 2, 3]);
}

/// A cluster of two regular nodes and a witness (a node that only votes) survives the failure of
/// one regular node. A witness takes part in Raft, but does not handle traffic from gateways or
/// clients. If the vote-only witness node is elected leader, it soon transfers the leadership to a
/// regular node.
#[test]
fn netsplit_two_nodes_with_a_witness() {
    reproduce("split::netsplit_two_nodes_with_a_witness");
    let mut nodes = quick(&[]);
    nodes[2].set("node.witness", "true");
    let first = nodes[0].peers().to_string();
    nodes.iter_mut().skip(1).for_each(|node| node.set("cluster.join", &first));
    nodes.iter_mut().for_each(Tern::spawn);
    nodes[..2].iter_mut().for_each(Tern::wait_ready);
    members_are(&nodes[0], &[1, 2, 3]);
    let (status, health) = nodes[2].call("GET", "/health/ready", "");
    assert_eq!((status, health["state"].as_str()), (503, Some("witness")), "{health}");
    let listed = nodes[1].ok(&["cluster", "list"]);
    assert!(listed.lines().any(|line| line.contains("witness")), "{listed}");

    nodes[0].kill();
    eventually("n2 decides with the witness", SOON, || {
        nodes[1].run(&["application", "add", "after"]).status.success().then_some(())
    });
    eventually("n2 leads", SOON, || {
        let (_, info) = nodes[1].call("GET", "/api/v1/cluster", "");
        (info["leader"] == info["nodeId"] && info["quorum"] == true).then_some(())
    });
}

/// With `cluster.autoheal_mode = reboot`, a member restarts its internal services when it comes
/// back from a network partition. The member's process keeps running. The members on the majority
/// side of the network partition do not reboot.
#[test]
fn autoheal_reboot_mode() {
    reproduce("split::autoheal_reboot_mode");
    let nodes = joined(quick(&[("cluster.autoheal_mode", "reboot"), ("cluster.autoheal", "2s")]));
    let starts = || {
        let (_, info) = nodes[0].call("GET", "/api/v1/cluster", "");
        let all = info["members"].as_array()?.iter();
        let mut all: Vec<_> = all
            .map(|one| (one["name"].as_str().unwrap().to_owned(), one["boot"].as_u64()))
            .collect();
        all.sort();
        Some(all.into_iter().filter_map(|(_, boot)| boot).collect::<Vec<_>>())
    };
    let before = starts().unwrap();
    nodes[2].signal("STOP");
    eventually("n3 is down", SOON, || (status_of(&nodes[0], 3)? == "down").then_some(()));
    nodes[2].signal("CONT");
    eventually("n3 has started its services anew", SOON, || {
        (starts()? == [before[0], before[1], before[2] + 1]).then_some(())
    });
    members_are(&nodes[0], &[1, 2, 3]);
    assert!(nodes[2].log().contains("starts its services anew"), "{}", nodes[2].log());
}

/// With `minority.events = provisional`, a node without a quorum publishes each uplink over MQTT
/// immediately, and marks the event as provisional. When the quorum returns and the cluster commits
/// the uplink, exactly one `confirmed` event follows.
#[test]
fn provisional_events_are_confirmed_once() {
    reproduce("split::provisional_events_are_confirmed_once");
    let nodes = joined(quick(&[("minority.events", "provisional")]));
    let mut sensor = Sensor::start(&nodes[0]);
    let account = nodes[0].json(&["mqtt-user", "add", "board", "--application", "office"]);
    let port = nodes[0].mqtt().port().to_string();
    let mut reader = Command::new("stdbuf")
        .args(["-oL", "mosquitto_sub", "-h", "127.0.0.1", "-p", &port, "-q", "1", "-u", "board"])
        .args(["-P", account["password"].as_str().unwrap(), "-v", "-t", "application/#"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("mosquitto_sub");
    let seen: Arc<Mutex<Vec<(String, Value)>>> = Arc::default();
    let (lines, sink) = (BufReader::new(reader.stdout.take().unwrap()), Arc::clone(&seen));
    let listening = std::thread::spawn(move || {
        for line in lines.lines().map_while(Result::ok) {
            let (topic, json) = line.split_once(' ').unwrap();
            let kind = topic.rsplit('/').next().unwrap().to_owned();
            sink.lock().unwrap().push((kind, serde_json::from_str(json).unwrap()));
        }
    });
    eventually("the subscription works", SOON, || {
        sensor.send();
        (!seen.lock().unwrap().is_empty()).then_some(())
    });
    signal(&nodes[1..], "STOP");
    eventually("the node knows that it has no quorum", SOON, || {
        nodes[0].get("/health/ready").filter(|(_, health)| health.contains("noquorum"))
    });
    seen.lock().unwrap().clear();
    sensor.send();
    let of = |kind: &str, provisional: bool| {
        let all = seen.lock().unwrap();
        let wanted =
            |one: &&(String, Value)| one.0 == kind && (one.1["provisional"] == true) == provisional;
        all.iter().filter(wanted).map(|one| one.1["deduplicationId"].clone()).collect::<Vec<_>>()
    };
    eventually("a provisional event", SOON, || (of("up", true).len() == 1).then_some(()));
    signal(&nodes[1..], "CONT");
    eventually("its confirmation", SOON, || (of("confirmed", false).len() == 1).then_some(()));
    std::thread::sleep(Duration::from_secs(1));
    let id = of("up", true);
    assert_eq!((of("confirmed", false), of("up", false)), (id.clone(), id));
    assert!(of("withdrawn", false).is_empty());
    reader.kill().unwrap();
    reader.wait().unwrap();
    listening.join().unwrap();
}

/// The majority removes a node that has answered a join and acknowledged uplinks on its own.
#[test]
fn a_node_that_was_removed_in_a_partition_hands_over_what_it_has_acknowledged() {
    reproduce("split::a_node_that_was_removed_in_a_partition_hands_over_what_it_has_acknowledged");
    let mut nodes = joined(quick(&[]));
    let mut sensor = Sensor::start(&nodes[0]);
    // A stopped process would still read the proposals in its sockets later.
    nodes[1..].iter_mut().for_each(Tern::kill);
    sensor.site.join(sensor.device);
    assert!(sensor.send() && sensor.send(), "{}", nodes[0].log());
    nodes[0].kill();
    nodes[1..].iter_mut().for_each(Tern::spawn);
    nodes[1..].iter_mut().for_each(Tern::wait_ready);
    eventually("the removal", SOON, || {
        nodes[1].run(&["cluster", "remove", &name(1)]).status.success().then_some(())
    });

    nodes[0].spawn();
    sensor.all_logged(&nodes[1]);
}

#[test]
#[ignore = "known fault: a downlink that a removed node has sent without a quorum gets no event"]
fn known_fault_a_node_that_was_removed_in_a_partition_reports_what_it_has_sent() {
    let mut nodes = joined(quick(&[]));
    let mut sensor = Sensor::start(&nodes[0]);
    nodes[0].ok(&["profile", "update", "room", "--local-downlinks", "true"]);
    sensor.settle();
    nodes[1..].iter_mut().for_each(Tern::kill);
    eventually("the loss of the quorum", SOON, || {
        nodes[0].get("/health/ready").filter(|(_, health)| health.contains("noquorum"))
    });
    let path = format!("/api/devices/{DEVICE}/queue");
    let item = r#"{"queueItem": {"fPort": 9, "confirmed": true, "data": "AQ=="}}"#;
    let (_, queued) = nodes[0].call("POST", &path, item);
    eventually("an empty queue", SOON, || {
        sensor.send();
        (nodes[0].call("GET", &path, "").1["totalCount"] == 0).then_some(())
    });
    nodes[0].kill();
    nodes[1..].iter_mut().for_each(Tern::spawn);
    nodes[1..].iter_mut().for_each(Tern::wait_ready);
    eventually("the removal", SOON, || {
        nodes[1].run(&["cluster", "remove", &name(1)]).status.success().then_some(())
    });

    nodes[0].spawn();
    sensor.all_logged(&nodes[1]);
    eventually("the downlink's ack event", SOON, || {
        let log = nodes[1].ok(&["events", "--after", "0", "--limit", "1000", "--json"]);
        let mut events = log.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        events.find(|event| {
            event["body"]["queueItemId"] == queued["id"] && event["body"]["acknowledged"] == true
        })
    });
}

/// One of two nodes is lost for good. The other answers a join, is given the cluster, and still
/// has the session and its readings.
#[test]
#[ignore = "second tier: waits for two joins and a recovery"]
fn a_join_without_a_majority_outlasts_the_recovery_of_its_node() {
    let [mut alone, mut lost] = joined([1, 2].map(prepared));
    let mut sensor = Sensor::start(&alone);
    lost.kill();
    let waiting_joins =
        |node: &Tern| node.call("GET", "/api/v1/cluster", "").1["kept"]["joins"].clone();
    sensor.site.join(sensor.device);
    assert!(sensor.send() && sensor.send(), "{}", alone.log());
    assert_eq!(waiting_joins(&alone), 1);

    alone.ok(&["cluster", "recover", "--accept-data-loss"]);
    alone.wait_ready();
    eventually("the commit of the join", SOON, || (waiting_joins(&alone) == 0).then_some(()));
    eventually("an acknowledgement", SOON, || sensor.send().then_some(()));
    sensor.all_logged(&alone);
}

#[test]
#[ignore = "second tier: waits for the loss of a quorum and a start without a leader"]
fn a_node_that_crashes_without_a_majority_knows_the_last_change() {
    let [mut alone, mut away] = joined([1, 2].map(prepared));
    add_device(&alone, DEVICE);
    away.kill();
    let is_cut_off =
        |node: &Tern| node.get("/health/ready").filter(|(_, health)| health.contains("noquorum"));
    eventually("the loss of the quorum", SOON, || is_cut_off(&alone));
    eventually("its warning", SOON, || alone.log().contains("no majority of").then_some(()));
    alone.kill();
    alone.spawn();
    eventually("a start without a quorum", SOON, || is_cut_off(&alone));
    assert_eq!(alone.call("GET", &format!("/api/devices/{DEVICE}/keys"), "").0, 200);
}

/// A node that is alone takes downlinks, keeps them across a crash, and sends the first. The log
/// then writes its events once, and sends the second.
#[test]
#[ignore = "second tier: waits for a join and two restarts"]
fn downlinks_without_a_majority_outlast_a_crash_and_keep_their_order() {
    let [mut alone, mut away] = joined([1, 2].map(prepared));
    let mut sensor = Sensor::start(&alone);
    alone.ok(&["profile", "update", "room", "--local-downlinks", "true"]);
    sensor.settle();
    away.kill();
    let is_cut_off =
        |node: &Tern| node.get("/health/ready").filter(|(_, health)| health.contains("noquorum"));
    eventually("the loss of the quorum", SOON, || is_cut_off(&alone));
    let path = format!("/api/devices/{DEVICE}/queue");
    let enqueue = |node: &Tern| {
        let (_, answer) =
            node.call("POST", &path, r#"{"queueItem": {"fPort": 9, "data": "AQ=="}}"#);
        assert_eq!(answer["local"], "SENDABLE", "{answer}");
        answer["id"].clone()
    };
    let mut drain = |node: &Tern| {
        eventually("an empty queue", SOON, || {
            sensor.send();
            (node.call("GET", &path, "").1["totalCount"] == 0).then_some(())
        })
    };
    let first = enqueue(&alone);
    alone.kill();
    alone.spawn();
    eventually("a start without a quorum", SOON, || is_cut_off(&alone));
    drain(&alone);
    let second = enqueue(&alone);

    away.spawn();
    alone.wait_ready();
    drain(&alone);
    eventually("one txack for each", SOON, || {
        let log = alone.ok(&["events", "--after", "0", "--limit", "1000", "--json"]);
        let events = log.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let sent = events.filter(|event| event["event"] == "txack");
        let ids = sent.map(|event| event["body"]["queueItemId"].clone());
        ids.eq([first.clone(), second.clone()]).then_some(())
    });
}
