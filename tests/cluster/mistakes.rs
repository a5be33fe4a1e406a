//! Tests operator mistakes: a copied data folder, wrong seed addresses, a port range with no free
//! port, and a publicly known cluster cookie. One test kills a node while it is joining a cluster.

use std::net::{TcpListener, UdpSocket};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::time::{Duration, Instant};

use tests::{Tern, eventually, traffic};

use super::hotspot::uplinks;
use super::integrations::{GATEWAY, provision};
use super::wire::at_rest;
use super::{
    COOKIE, SOON, add_device, cluster_of, devices_are, members_are, name, prepared, reproduce,
    set_aside,
};

const DEVICE: &str = "70b3d57ed0001234";

/// Two nodes of one cluster are configured with different LoRaWAN regions. A region mismatch is
/// allowed, but each node must warn that the mismatch might be a mistake.
#[test]
fn a_member_with_another_region_is_reported_with_both_names() {
    reproduce("mistakes::a_member_with_another_region_is_reported_with_both_names");
    let mut n1 = prepared(1);
    let mut n2 = Tern::prepare(env!("CARGO_BIN_EXE_tern").as_ref(), "US915", &[]);
    for (value, text) in [
        ("node.name", name(2)),
        ("listen.peers", "127.0.0.1:6369".to_owned()),
        ("cluster.cookie", COOKIE.to_owned()),
        ("cluster.join", n1.peers().to_string()),
    ] {
        n2.set(value, &text);
    }
    n1.start_again();
    n2.start_again();
    for node in [&n1, &n2] {
        members_are(node, &[1, 2]);
        let is_reported =
            |line: &str| ["EU868", "US915", "`region`"].iter().all(|one| line.contains(one));
        let both = |text: &str| text.lines().any(is_reported);
        let status = || node.run(&["cluster", "status"]).stderr;
        eventually("the status names both", SOON, || {
            both(&String::from_utf8_lossy(&status())).then_some(())
        });
        eventually("the log names both", SOON, || both(&node.log()).then_some(()));
    }
}

/// A port offset shifts all of a node's default ports. If a join address has no port, the joining
/// node uses the default port plus its configured port offset. This test shifts the default ports
/// of all nodes by the same offset.
#[test]
fn a_host_without_a_port_is_found_behind_a_port_offset() {
    reproduce("mistakes::a_host_without_a_port_is_found_behind_a_port_offset");
    let (mut n1, mut n2, mut n3) = (prepared(1), prepared(2), prepared(3));
    n1.start_again();
    for (node, number) in [(&mut n2, 2), (&mut n3, 3)] {
        node.move_ports_like(&n1);
        node.live_at([127, 0, 0, number].into());
        node.set("cluster.address", &format!("127.0.0.{number}"));
    }
    n2.set("cluster.join", "127.0.0.1");
    n2.start_again();
    members_are(&n1, &[1, 2]);
    n3.start_again();
    n3.ok(&["cluster", "join", "n1@127.0.0.1"]);
    members_are(&n2, &[1, 2, 3]);
}

/// Prepares a second node whose data folder is a copy of the data folder of `node`. Stop `node`
/// before calling this function.
fn twin_of(node: &Tern, number: u8) -> Tern {
    let twin = prepared(number);
    let copied = Command::new("cp").arg("-a").arg(node.data()).arg(twin.data()).status();
    assert!(copied.unwrap().success());
    twin
}

/// A node's data folder is copied to another machine, and a node is started from the copy. The
/// cluster admits the new node in place of the original node. When the original node boots again,
/// it learns that the copy has taken its place in the cluster. The original node then archives its
/// data and exits.
#[test]
#[ignore = "second tier: slow"]
fn a_copied_folder_is_one_node_in_turn() {
    reproduce("mistakes::a_copied_folder_is_one_node_in_turn");
    let [n1, n2, mut n3] = cluster_of();
    add_device(&n1, DEVICE);
    devices_are(&n3, &[DEVICE]);
    n3.stop();
    let mut twin = twin_of(&n3, 3);
    let before = n1.json(&["cluster", "status"])["members"].as_array().unwrap().len();
    twin.start_again();
    for node in [&n1, &n2, &twin] {
        members_are(node, &[1, 2, 3]);
    }
    devices_are(&twin, &[DEVICE]);
    assert!(set_aside(&twin, "pre-join"), "what the copy had is kept");
    n3.spawn();
    assert!(n3.ended(SOON).success(), "{}", n3.log());
    assert!(set_aside(&n3, "removed"), "{}", n3.log());
    // The node that booted from a copy of `n3`'s data folder is now an ordinary member. It must
    // still be a member after a restart.
    twin.stop();
    twin.start_again();
    for node in [&n1, &n2, &twin] {
        members_are(node, &[1, 2, 3]);
    }
    assert_eq!(before, 3);
}

#[test]
#[ignore = "known fault: a node on a copied folder loses its frames until it reaches the others"]
fn known_fault_a_node_on_a_copied_folder_keeps_its_frames() {
    let [n1, n2, mut n3] = cluster_of();
    provision(&n3, 1);
    n3.stop();
    let mut twin = twin_of(&n3, 3);
    [&n1, &n2].iter().for_each(|node| node.signal("STOP"));
    twin.spawn();
    eventually("it waits", SOON, || {
        twin.get("/health/ready").filter(|(_, health)| health.contains("cop"))
    });
    let datagram = traffic::push(GATEWAY.parse().unwrap(), 1, 1, traffic::data(0, 1, false));
    UdpSocket::bind("127.0.0.1:0").unwrap().send_to(&datagram, twin.udp()).unwrap();
    [&n1, &n2].iter().for_each(|node| node.signal("CONT"));
    members_are(&twin, &[1, 2, 3]);
    eventually("the frame", SOON, || uplinks(&twin).pop());
}

#[test]
#[ignore = "known fault: a node loses the frames of a third of a second while it joins a cluster"]
fn known_fault_a_node_that_joins_keeps_its_frames() {
    let [mut n1, mut n2] = [1, 2].map(prepared);
    n1.start_again();
    n2.start_again();
    provision(&n1, 1);
    let (socket, to) = (UdpSocket::bind("127.0.0.1:0").unwrap(), n2.udp());
    let sender = std::thread::spawn(move || {
        for f_cnt in 1..=100 {
            let frame = traffic::data(0, f_cnt, false);
            socket.send_to(&traffic::push(GATEWAY.parse().unwrap(), 1, f_cnt, frame), to).unwrap();
            std::thread::sleep(Duration::from_millis(50));
        }
    });
    n2.ok(&["cluster", "join", &n1.peers().to_string()]);
    sender.join().unwrap();
    eventually("all frames", SOON, || (uplinks(&n1).len() == 100).then_some(()));
}

/// Two nodes run at the same time: one from an original data folder, and one from a copy of that
/// folder. The two processes have the same node identity. The cluster must warn that two processes
/// share one identity, and the replicated state must remain consistent.
#[test]
#[ignore = "second tier: slow"]
fn a_copied_folder_runs_twice_at_once() {
    reproduce("mistakes::a_copied_folder_runs_twice_at_once");
    let [n1, n2, mut n3] = cluster_of();
    add_device(&n1, DEVICE);
    n3.stop();
    let mut twin = twin_of(&n3, 3);
    n3.start_again();
    twin.spawn();
    let line = "two processes run with one identity (a copied data folder?)";
    let all = || format!("{}{}{}{}", n1.log(), n2.log(), n3.log(), twin.log());
    // Keep the cluster busy by creating at least 30 applications. Continue the load until some node
    // logs the warning that two processes share one identity.
    let (since, mut count) = (Instant::now(), 0);
    while count < 30 || !all().contains(line) {
        n1.ok(&["application", "add", &format!("app-{count}")]);
        count += 1;
        assert!(since.elapsed() < SOON, "nobody is told\n{}", all());
    }
    twin.kill();
    n3.kill();
    n3.spawn();
    for node in [&n1, &n2] {
        devices_are(node, &[DEVICE]);
        let (_, list) = node.call("GET", "/api/applications?limit=100", "");
        assert_eq!(list["totalCount"], count + 1, "{list}");
    }
}

/// A new node tries to join a cluster, but the test kills and restarts it several times. The node
/// runs a little longer each time, so it is killed at different stages of joining the cluster. The
/// test then lets the node finish joining. The cluster's member list must contain the node exactly
/// once.
#[test]
fn a_joiner_dies_half_way() {
    reproduce("mistakes::a_joiner_dies_half_way");
    let (mut n1, mut n2) = (prepared(1), prepared(2));
    n2.set("cluster.join", &n1.peers().to_string());
    n1.start_again();
    add_device(&n1, DEVICE);
    for lives_ms in [60, 120, 180, 240, 320, 400] {
        n2.spawn();
        std::thread::sleep(Duration::from_millis(lives_ms));
        n2.kill();
        let (_, info) = n1.call("GET", "/api/v1/cluster", "");
        println!("lived {lives_ms} ms: {} members", info["members"].as_array().unwrap().len());
    }
    // The test kills the node as soon as the cluster has admitted it.
    n2.spawn();
    let admitted = || {
        let (_, info) = n1.call("GET", "/api/v1/cluster", "");
        info["members"].as_array().filter(|members| members.len() > 1).map(|_| ())
    };
    eventually("it is admitted", SOON, admitted);
    n2.kill();
    n2.start_again();
    for node in [&n1, &n2] {
        members_are(node, &[1, 2]);
        devices_are(node, &[DEVICE]);
    }
    assert_eq!(at_rest(&[n1, n2])[0]["members"].as_array().unwrap().len(), 2);
}

/// A node whose only seed is its own address forms a single-node cluster. A node whose
/// `cluster.join` setting points to its own address reports the mistake.
#[test]
fn a_node_that_is_its_own_seed() {
    reproduce("mistakes::a_node_that_is_its_own_seed");
    let (mut n1, mut n2) = (prepared(1), prepared(2));
    n1.set("cluster.discovery", "static");
    n1.set("cluster.static.seeds", &format!("{0},{0}", n1.peers()));
    n1.start_again();
    members_are(&n1, &[1]);
    n2.set("cluster.join", &n2.peers().to_string());
    n2.spawn();
    eventually("it says so", SOON, || n2.log().contains("this is the same node").then_some(()));
    assert_eq!(n2.get("/health/ready").map(|(status, _)| status), Some(503));
}

/// One seed node is down, and another seed address belongs to an unrelated program. The starting
/// node must log which seed addresses are unreachable, and keep trying to connect. The node must
/// become a cluster member as soon as a majority of its seed nodes is running.
#[test]
fn seeds_that_lead_nowhere() {
    reproduce("mistakes::seeds_that_lead_nowhere");
    let (mut n1, mut n2) = (prepared(1), prepared(2));
    let deaf = TcpListener::bind("127.0.0.1:0").unwrap();
    let deaf = deaf.local_addr().unwrap();
    let seeds = format!("{},{},{deaf}", n1.peers(), n2.peers());
    for node in [&mut n1, &mut n2] {
        node.set("cluster.discovery", "static");
        node.set("cluster.static.seeds", &seeds);
    }
    n1.spawn();
    eventually("it says whom it misses", SOON, || {
        let log = n1.log();
        let missed = |address: &str| {
            log.lines().any(|line| line.contains("no peer link") && line.contains(address))
        };
        (missed(&n2.peers().to_string()) && missed(&deaf.to_string())).then_some(())
    });
    // Repeated connection failures must not flood the node's log output.
    std::thread::sleep(Duration::from_secs(2));
    assert_eq!(n1.get("/health/ready").map(|(status, _)| status), Some(503));
    let lines = n1.log().lines().filter(|line| line.contains("no peer link")).count();
    assert!(lines <= 6, "{lines} lines\n{}", n1.log());
    // The second seed node starts. Two of the three seed nodes form a majority.
    n2.start_again();
    n1.wait_ready();
    members_are(&n1, &[1, 2]);
}

/// Starts a node that is expected to fail during startup, and returns the node's log output.
fn does_not_start(mut node: Tern) -> String {
    node.spawn();
    let status = node.ended(SOON);
    assert_ne!(status.code(), Some(0), "{}", node.log());
    node.log()
}

#[test]
fn a_port_range_without_a_free_port() {
    reproduce("mistakes::a_port_range_without_a_free_port");
    let (mut n1, mut n2) = (prepared(1), prepared(2));
    let port = n1.peers().port();
    let base = port - (n1.mqtt().port() - 1_883);
    let taken: Vec<_> =
        (port..port + 2).map(|port| TcpListener::bind(("127.0.0.1", port))).collect();
    assert!(taken.iter().all(Result::is_ok), "{taken:?}");
    n1.set("listen.peers", &format!("127.0.0.1:{base}-{}", base + 1));
    let said = does_not_start(n1);
    assert!(said.contains("port range exhausted") && said.contains(&port.to_string()), "{said}");
    // The first port in the range is in use, so the node picks a later port that is free.
    let port = n2.peers().port();
    let _taken = TcpListener::bind(("127.0.0.1", port)).unwrap();
    n2.set("listen.peers", "127.0.0.1:6369-6379");
    n2.start_again();
    members_are(&n2, &[2]);
}

#[test]
fn a_cookie_that_is_none() {
    reproduce("mistakes::a_cookie_that_is_none");
    for cookie in ["emqsecretcookie", "correct horse battery staple", "x"] {
        let mut node = prepared(1);
        node.set("cluster.cookie", cookie);
        let said = does_not_start(node);
        assert!(said.contains("tern cluster cookie new"), "{said}");
        assert!(cookie.len() < 2 || !said.contains(cookie), "it is not repeated: {said}");
    }
    let in_file = |text: &str, mode: u32| {
        let mut node = prepared(1);
        node.set("cluster.cookie", "");
        std::fs::create_dir(node.data()).unwrap();
        let file = node.data().join("cluster.cookie");
        std::fs::write(&file, text).unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(mode)).unwrap();
        node
    };
    for mode in [0o644, 0o640, 0o604] {
        let said = does_not_start(in_file(COOKIE, mode));
        assert!(said.contains("chmod 600") && !said.contains(COOKIE), "{mode:o}: {said}");
    }
    let said = does_not_start(in_file("emqsecretcookie\n", 0o600));
    assert!(said.contains("published default"), "{said}");
    let mut node = in_file(&format!("{COOKIE}\n"), 0o600);
    node.start_again();
    let (_, info) = node.call("GET", "/api/v1/cluster", "");
    assert_eq!(info["name"], name(1));
}
