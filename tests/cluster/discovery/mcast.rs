//! Tests multicast discovery, both on the loopback interface and between network namespaces.

use std::net::{SocketAddr, UdpSocket};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use socket2::{Domain, Socket, Type};
use tests::namespaces::Network;

use super::*;

const GROUP: Ipv4Addr = Ipv4Addr::new(239, 192, 0, 1);

/// Configures the nodes for multicast discovery on the loopback interface, using two consecutive
/// UDP ports. Returns the first port.
fn on_loopback(nodes: &mut [Tern]) -> u16 {
    let port = 4_369 + nodes[0].port_offset();
    let lines = format!(
        "cluster.discovery = mcast
         cluster.mcast.iface = 127.0.0.1
         cluster.mcast.ports = {port},{}",
        port + 1
    );
    configure(nodes, &lines);
    port
}

#[test]
#[ignore = "second tier: needs root"]
fn the_guide_with_multicast_gives_one_cluster_at_all_first_starts() {
    let network = Network::build(3);
    network.enter();
    let scripts = tempfile::tempdir().unwrap();
    let script = |host: u8| scripts.path().join(host.to_string());
    for host in 1..=3 {
        let route = ["-n", &network.name(host), "route", "add", "default", "dev", "eth0"];
        assert!(Command::new("ip").args(route).status().unwrap().success());
        let text = network.script(host, env!("CARGO_BIN_EXE_tern"));
        std::fs::write(script(host), text).unwrap();
        std::fs::set_permissions(script(host), std::fs::Permissions::from_mode(0o755)).unwrap();
    }
    let machine = |host: u8| {
        let mut node = Tern::prepare(&script(host), "EU868", &[]);
        node.live_at(Network::host(host));
        // Listen on `0.0.0.0` instead of a specific address, to test that the node can work out
        // which IP address to announce.
        node.set("listen.peers", "0.0.0.0:6369-7369");
        node.set("cluster.cookie", COOKIE);
        node
    };
    for _ in 0..rounds() {
        let mut nodes: Vec<Tern> = (1..=3).map(machine).collect();
        let lines = "cluster.discovery = mcast
                     cluster.mcast.addr = 239.192.0.1
                     cluster.mcast.ports = 4369,4370
                     cluster.mcast.iface = 0.0.0.0
                     cluster.mcast.ttl = 255
                     cluster.mcast.loop = on";
        configure(&mut nodes, lines);
        start_as_one(&mut nodes);
    }
}

/// Two unrelated nodes use the same multicast group as the cluster. The first of these nodes has a
/// different cluster name, and the second has a different cluster cookie.
#[test]
#[ignore = "second tier: needs multicast"]
fn mcast_loop() {
    let mut nodes = machines(5);
    let port = on_loopback(&mut nodes);
    nodes[3].set("cluster.name", "other");
    nodes[4].set("cluster.cookie", &COOKIE.to_lowercase());
    nodes[3..].iter_mut().for_each(Tern::spawn);
    let id = start_as_one(&mut nodes[..3]);

    let socket = Socket::new(Domain::IPV4, Type::DGRAM, None).unwrap();
    socket.set_multicast_if_v4(&Ipv4Addr::LOCALHOST).unwrap();
    let ignored = || get(&nodes[0], "/api/v1/discovery")["ignored"].as_u64().unwrap();
    let (before, mut sent) = (ignored(), 0_usize);
    // Datagrams are dropped when the socket's receive buffer is full, so the test counts the
    // datagrams that the node has actually read.
    wait("10,000 datagrams of garbage", &nodes, || {
        for _ in 0..100 {
            sent += 1;
            let mut garbage = vec![sent.to_le_bytes()[0]; sent % 400];
            garbage.splice(..0, b"TERN\x01".iter().copied().take(sent % 7));
            socket.send_to(&garbage, &SocketAddr::from((GROUP, port)).into()).unwrap();
        }
        sent >= 10_000 && ignored() >= before + 10_000
    });
    is_undisturbed(&nodes[..3], &id, "office");
    assert_eq!(get(&nodes[0], "/api/v1/discovery")["attempts"].as_array().unwrap().len(), 3);
    for stranger in &nodes[3..] {
        assert_eq!(stranger.get("/health/ready").unwrap().0, 503);
    }
    assert!(!logs(&nodes).contains("secret mismatch"), "a foreign node is not even called");
}

#[test]
#[ignore = "second tier: needs multicast"]
fn mcast_port_busy() {
    let mut nodes = machines(3);
    let _holder = UdpSocket::bind((GROUP, on_loopback(&mut nodes))).unwrap();
    start_as_one(&mut nodes);
    assert!(nodes[0].log().contains("a multicast port is in use"), "{}", nodes[0].log());
}

/// The node starts before its machine has a network connection. Later, the network interface is
/// deleted and re-created.
#[test]
#[ignore = "second tier: needs root"]
fn a_node_waits_for_its_network_and_follows_a_new_interface() {
    let network = Network::build(0);
    network.enter();
    let ip = |line: &str| Command::new("ip").args(line.split(' ')).output().unwrap().stdout;
    let connect = || {
        ip("link add bridge up type bridge");
        ip(&format!("address add {}/24 dev bridge", Network::hub()));
        ip("route add default dev bridge");
    };
    let has_joined = || String::from_utf8_lossy(&ip("maddress")).contains(&GROUP.to_string());
    ip("link del bridge");
    let mut nodes = vec![nameless()];
    configure(&mut nodes, "cluster.discovery = mcast");
    nodes[0].spawn();
    wait("it waits", &nodes, || nodes[0].log().contains("no network address"));
    connect();
    reports(&nodes[0], &format!("tern@{}", Network::hub()));
    ip("link del bridge");
    connect();
    wait("it joins the group again", &nodes, has_joined);
}
