//! Tests how nodes join a cluster: from the command line, through configuration, and through the
//! API.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tests::proxy::{Direction, Proxy, Tamper};
use tests::{Tern, eventually};

use super::{
    SOON, add_device, cluster_of, devices_are, members_are, name, place, prepared, refused,
    reproduce, set_aside, singles,
};

const DEVICE: &str = "70b3d57ed0001234";

/// If only one of two nodes holds data, the empty node always moves to the other node's cluster. It
/// does not matter which node runs the join command.
#[test]
fn join_either_side() {
    reproduce("join::join_either_side");
    let [n1, n2, n3] = singles();
    add_device(&n1, DEVICE);
    // Run `tern cluster join` on `n1`, which has a registered device. To preserve that data, the
    // empty node `n2` joins the cluster of `n1`, rather than the other way around.
    let said = n1.ok(&["cluster", "join", &place(2, &n2)]);
    assert!(said.starts_with("Join the cluster successfully.\nCluster status: "), "{said}");
    for node in [&n1, &n2] {
        members_are(node, &[1, 2]);
        devices_are(node, &[DEVICE]);
    }
    assert!(set_aside(&n2, "pre-join") && !set_aside(&n1, "pre-join"));
    // Now `n1` and `n3` each hold a different device. Joining the cluster would discard the data on
    // `n3`, so the command requires `--discard-local`.
    add_device(&n3, "70b3d57ed0009999");
    let said = refused(&n3, &["cluster", "join", &place(1, &n1)]);
    assert!(said.contains("--discard-local"), "{said}");
    devices_are(&n3, &["70b3d57ed0009999"]);
    n3.ok(&["cluster", "join", &place(1, &n1), "--discard-local"]);
    members_are(&n3, &[1, 2, 3]);
    devices_are(&n3, &[DEVICE]);
}

#[test]
fn nothing_is_discarded_for_an_empty_node() {
    reproduce("join::nothing_is_discarded_for_an_empty_node");
    let [n1, n2] = singles();
    add_device(&n1, DEVICE);
    let output = n1.run(&["cluster", "join", &place(2, &n2), "--discard-local"]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && said.contains("which keeps its data"), "{said}");
    devices_are(&n2, &[DEVICE]);
}

/// A server with a gateway and no device is never set aside for a trial node, whichever of the two
/// has the lower cluster id. Only the confirmed `POST /api/servers` sets data aside.
#[test]
fn whatever_a_person_has_made_is_set_aside_only_when_asked() {
    reproduce("join::whatever_a_person_has_made_is_set_aside_only_when_asked");
    let [n1, n2] = singles();
    n1.ok(&["gateway", "add", "0016c001ff10a235"]);
    n2.ok(&["application", "add", "trial"]);
    for (node, other) in [(&n2, place(1, &n1)), (&n1, place(2, &n2))] {
        let said = refused(node, &["cluster", "join", &other]);
        assert!(said.contains("'n1@127.0.0.1' holds 1 gateway."), "{said}");
        assert!(said.contains("'n2@127.0.0.1' holds 1 application."), "{said}");
    }
    n2.ok(&["profile", "add", "room"]);
    n2.ok(&["device", "add", DEVICE, "--app-key", "00112233445566778899aabbccddeeff"]);
    let body = json!({"sname": place(2, &n2), "confirm": true}).to_string();
    let (status, answer) = n1.call("POST", "/api/servers", &body);
    assert_eq!(status, 200, "{answer}");
    members_are(&n2, &[1, 2]);
    devices_are(&n2, &[]);
    assert!(n2.ok(&["gateway", "list"]).contains("0016c001ff10a235"));
    assert!(set_aside(&n2, "pre-join") && !set_aside(&n1, "pre-join"));
}

/// Runs `tern cluster join` in three situations where it must have no effect. First, the command is
/// given the node's own name or address as the target. Next, the node tries to join a node that is
/// not running. Finally, two nodes that already belong to the same cluster try to join each other.
#[test]
fn join_self_down_and_twice() {
    reproduce("join::join_self_down_and_twice");
    let [n1, n2] = singles();
    for own in ["n1", &name(1), &place(1, &n1), &n1.peers().to_string()] {
        assert_eq!(n1.ok(&["cluster", "join", own]), "Ignore.\n", "{own}");
    }
    let said = refused(&n1, &["cluster", "join", &place(2, &n1)]);
    assert!(said.contains("{node_down,'n2@127.0.0.1'}") && said.contains("is 'n1@"), "{said}");
    let down = prepared(3);
    let said = refused(&n1, &["cluster", "join", &place(3, &down)]);
    let expected = "Failed to join the cluster: {node_down,'n3@127.0.0.1'}";
    assert!(said.contains(expected), "{said}");
    members_are(&n1, &[1]);
    n2.ok(&["cluster", "join", &place(1, &n1)]);
    // Leave out the measured fields, such as the clock offset, which change by themselves.
    let identities = || {
        let members = n2.json(&["cluster", "list"]);
        let identity = |one: &Value| ["name", "nodeId", "boot"].map(|field| one[field].clone());
        members.as_array().unwrap().iter().map(identity).collect::<Vec<_>>()
    };
    members_are(&n2, &[1, 2]);
    let before = identities();
    for (node, other) in [(&n2, place(1, &n1)), (&n1, place(2, &n2)), (&n1, name(2))] {
        let said = refused(node, &["cluster", "join", &other]);
        assert!(said.contains("{already_in_cluster,'"), "{said}");
    }
    members_are(&n2, &[1, 2]);
    assert_eq!(identities(), before);
}

/// At the same moment, each of two nodes is told to join the other node. The nodes must form one
/// cluster.
#[test]
fn join_each_other_simultaneously() {
    reproduce("join::join_each_other_simultaneously");
    let [n1, n2] = singles();
    let (p1, p2) = (place(1, &n1), place(2, &n2));
    let outputs = std::thread::scope(|scope| {
        let one = scope.spawn(|| n1.run(&["cluster", "join", &p2]));
        let other = scope.spawn(|| n2.run(&["cluster", "join", &p1]));
        [one.join().unwrap(), other.join().unwrap()]
    });
    let texts = outputs.each_ref().map(|output| {
        let (out, err) = (&output.stdout, &output.stderr);
        format!("{}{}", String::from_utf8_lossy(out), String::from_utf8_lossy(err))
    });
    let good = outputs.iter().filter(|output| output.status.success()).count();
    assert!(good >= 1, "{texts:#?}");
    for (output, text) in outputs.iter().zip(&texts) {
        assert!(output.status.success() || text.contains("already_in_cluster"), "{texts:#?}");
    }
    for node in [&n1, &n2] {
        members_are(node, &[1, 2]);
    }
    // When a node joins another cluster, it archives its old data. Exactly one of the two nodes
    // should have joined the other's cluster, so exactly one node should have archived its data.
    assert_eq!([&n1, &n2].into_iter().filter(|node| set_aside(node, "pre-join")).count(), 1);
}

#[test]
fn of_two_nodes_that_give_up_their_data_for_each_other_only_one_does() {
    reproduce("join::of_two_nodes_that_give_up_their_data_for_each_other_only_one_does");
    let [n1, n2] = singles();
    for node in [&n1, &n2] {
        add_device(node, DEVICE);
    }
    std::thread::scope(|scope| {
        for (node, other) in [(&n1, place(2, &n2)), (&n2, place(1, &n1))] {
            scope.spawn(move || node.run(&["cluster", "join", &other, "--discard-local"]));
        }
    });
    members_are(&n1, &[1, 2]);
    assert_eq!([&n1, &n2].into_iter().filter(|node| set_aside(node, "pre-join")).count(), 1);
}

/// Four nodes join a fifth node at the same time. Using more nodes would make the test too slow on
/// the two-core test machines.
#[test]
#[ignore = "second tier: slow"]
fn join_many_simultaneously() {
    reproduce("join::join_many_simultaneously");
    let nodes: [Tern; 5] = singles();
    let first = place(1, &nodes[0]);
    // When an empty cluster and a cluster with data are joined, the cluster with data always
    // survives. Register a device on the first node only, so that the other nodes always move into
    // the first node's cluster.
    add_device(&nodes[0], DEVICE);
    let since = Instant::now();
    std::thread::scope(|scope| {
        for node in &nodes[1..] {
            let first = first.as_str();
            scope.spawn(move || node.ok(&["cluster", "join", first]));
        }
    });
    nodes.iter().for_each(|node| members_are(node, &[1, 2, 3, 4, 5]));
    println!("all members after {:?}", since.elapsed());
}

/// A node rejects peers that have a different cluster cookie (shared secret), and sends nothing to
/// unauthenticated clients.
#[test]
fn join_wrong_secret() {
    reproduce("join::join_wrong_secret");
    let (mut n1, mut n2) = (prepared(1), prepared(2));
    n2.set("cluster.cookie", "kP3xVb72QmTz9Ls4Wc8Yh1Nf6Rj0Gd5AeUiOoXqZsKt");
    n1.start_again();
    n2.start_again();
    let since = Instant::now();
    let said = refused(&n2, &["cluster", "join", &place(1, &n1)]);
    // The command does not wait out its 120 s for a join that makes no progress.
    assert!(since.elapsed() < SOON, "{:?}", since.elapsed());
    assert!(said.contains("secret mismatch") && said.trim().lines().count() == 1, "{said}");
    for node in [&n1, &n2] {
        let lines = || node.log().lines().filter(|line| line.contains("secret mismatch")).count();
        eventually("a line in the log", SOON, || (lines() > 0).then_some(()));
        assert_eq!(lines(), 1, "{}", node.log());
        members_are(node, &[node_number(node)]);
    }
    // A client that does not know the cluster cookie must not receive a single byte.
    let mut stranger = TcpStream::connect(n1.peers()).unwrap();
    stranger.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    stranger.write_all(&[7; 200]).unwrap();
    let mut answer = Vec::new();
    // Ignore read errors, because the node might either close or reset the connection.
    let _ = stranger.read_to_end(&mut answer);
    assert!(answer.is_empty(), "{answer:?}");
}

fn node_number(node: &Tern) -> u8 {
    let (_, info) = node.call("GET", "/api/v1/cluster", "");
    let name = info["name"].as_str().unwrap().to_owned();
    name[1..2].parse().unwrap()
}

/// If the setting `db_master` names another node, this node joins the cluster of the named node.
/// The setting takes effect only when a node boots for the first time.
#[test]
fn db_master_first_start_only() {
    reproduce("join::db_master_first_start_only");
    let (mut n1, mut n2) = (prepared(1), prepared(2));
    n2.set("db_master", &format!("n1@{}", n1.peers()));
    // Start the second node before the first. The second node must wait until it can join the first
    // node.
    n2.spawn();
    let forming = || n2.get("/health/ready").filter(|(status, _)| *status == 503);
    let (_, body) = eventually("it waits", SOON, forming);
    assert!(body.contains("\"forming\""), "{body}");
    assert_eq!(n2.get("/health/live").unwrap().0, 200);
    n1.start_again();
    n2.wait_ready();
    members_are(&n1, &[1, 2]);
    let before = n2.json(&["cluster", "status"]);
    n2.stop();
    n2.set("db_master", "n9@127.0.0.1:9");
    n2.start_again();
    members_are(&n2, &[1, 2]);
    assert_eq!(n2.json(&["cluster", "status"])["clusterId"], before["clusterId"]);
    assert!(n2.log().contains("this node has a cluster already"), "{}", n2.log());
}

/// An operator adds a node through the API. The API first warns that the node's data will be
/// deleted.
#[test]
fn web_admin_add_server() {
    reproduce("join::web_admin_add_server");
    let [n1, n2] = singles();
    let body = json!({"sname": place(2, &n2)}).to_string();
    let (status, answer) = n1.call("POST", "/api/servers", &body);
    assert_eq!(status, 409, "{answer}");
    let warning = answer["message"].as_str().unwrap();
    assert!(warning.contains("Database on the node you enter will be DELETED"), "{warning}");
    members_are(&n1, &[1]);
    let body = json!({"sname": place(2, &n2), "confirm": true}).to_string();
    let (status, answer) = n1.call("POST", "/api/servers", &body);
    assert_eq!((status, &answer["node"]), (200, &json!(name(2))), "{answer}");
    assert!(answer["warning"].as_str().unwrap().contains("witness"), "{answer}");
    members_are(&n1, &[1, 2]);
    assert!(set_aside(&n2, "pre-join") && !set_aside(&n1, "pre-join"), "the one entered comes");
    let (status, list) = n1.call("GET", "/api/servers", "");
    assert_eq!((status, list.as_array().unwrap().len()), (200, 2), "{list}");
    assert_eq!(list[0]["sname"], json!(name(1)));
    assert!(list[0]["memory"]["total_memory"].as_u64().unwrap() > 0, "{list}");
    assert!(list[0]["disk"][0]["size_kb"].as_u64().unwrap() > 0, "{list}");
}

/// A node that is still waiting to form a cluster rejects join requests from other nodes.
#[test]
fn booting_node_refuses_join() {
    reproduce("join::booting_node_refuses_join");
    let (mut n1, mut n2) = (prepared(1), prepared(2));
    let seeds = format!("{},127.0.0.1:9,127.0.0.1:10", n1.peers());
    n1.set("cluster.static.seeds", &seeds);
    n1.set("cluster.discovery", "static");
    n1.spawn();
    n2.start_again();
    eventually("it forms", SOON, || n1.get("/health/live"));
    eventually("peers are let in", SOON, || TcpStream::connect(n1.peers()).ok());
    let said = refused(&n2, &["cluster", "join", &place(1, &n1)]);
    assert!(said.contains("is starting and has no cluster yet"), "{said}");
    assert_eq!(n1.get("/health/ready").unwrap().0, 503);
    n1.kill();
    n1.set("cluster.discovery", "off");
    n1.start_again();
    n2.ok(&["cluster", "join", &place(1, &n1)]);
    members_are(&n2, &[1, 2]);
}

/// Checks the status that an operator sees for a two-node cluster, first with both nodes running
/// and then with one node down.
#[test]
fn what_is_said_of_a_cluster() {
    reproduce("join::what_is_said_of_a_cluster");
    let [n1, mut n2] = cluster_of();
    let output = n1.run(&["cluster", "status"]);
    let note = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(note.contains("serves devices but commits nothing"), "{note}");
    eventually("the joiner says it", SOON, || n2.log().contains("commits nothing").then_some(()));
    n2.kill();
    eventually("it is missed", SOON, || {
        let said = n1.ok(&["cluster", "status"]);
        (said.contains("{stopped_nodes,['n2@127.0.0.1']}") && said.contains("quorum: NO"))
            .then_some(())
    });
    let (_, list) = n1.call("GET", "/api/servers", "");
    assert_eq!(list[1]["health_alerts"], json!(["disconnected"]));
    assert_eq!(list[1]["health_decay"], json!(100));
    let list = n1.ok(&["cluster", "list", "--detailed"]);
    let rows: Vec<Vec<_>> = list.lines().map(|row| row.split_whitespace().collect()).collect();
    assert_eq!(rows[0][9..], ["STATE", "UPTIME", "GATEWAYS", "CLIENTS"]);
    assert_eq!(rows[1][11..], ["0", "0"]);
    assert_eq!(rows[2][9..], ["unreachable", "-", "-", "-"]);
    let said = refused(&n1, &["application", "add", "office"]);
    assert!(said.contains("witness") && said.contains("tern cluster recover"), "{said}");
    let cookie = n1.ok(&["cluster", "cookie", "new"]);
    assert!(cookie.trim().len() >= 43, "{cookie}");
}

/// A node restarts as soon as it has accepted an invitation, so its answer can get lost. The
/// command must still report success, and must not blame the node for being a member already.
#[test]
fn a_join_succeeds_when_the_answer_to_the_invitation_is_lost() {
    reproduce("join::a_join_succeeds_when_the_answer_to_the_invitation_is_lost");
    let [n1, n2] = singles();
    add_device(&n1, DEVICE);
    let proxy = Proxy::start(([127, 0, 0, 1], 0).into(), n2.peers());
    // The first two messages of `n2` are its half of the handshake and its greeting.
    proxy.tamper(Direction::Down, 2, Tamper::Omit);
    let said = n1.ok(&["cluster", "join", &proxy.address().to_string()]);
    assert!(said.starts_with("Join the cluster successfully.\n"), "{said}");
    assert_eq!(proxy.meddled(), [0]);
    members_are(&n1, &[1, 2]);
    devices_are(&n2, &[DEVICE]);
}
