//! Tests nodes with a list of seeds, and the settings of the links between nodes.

use std::net::{Ipv6Addr, TcpListener};
use std::process::Command;

use tests::namespaces::Network;

use super::*;

/// Gives each node a name, and the list of all nodes.
fn list_each_other(nodes: &mut [Tern]) {
    let place = |(number, node): (usize, &Tern)| format!("emq{number}@{}", node.peers());
    let seeds: Vec<String> = nodes.iter().enumerate().map(place).collect();
    for (node, seed) in nodes.iter_mut().zip(&seeds) {
        node.set("node.name", seed.rsplit_once(':').unwrap().0);
    }
    configure(
        nodes,
        &format!("cluster.discovery = static\ncluster.static.seeds = {}", seeds.join(",")),
    );
}

#[test]
fn two_seeds_race_empty_cluster() {
    for _ in 0..rounds() {
        let mut nodes = machines(3);
        list_each_other(&mut nodes);
        start_as_one(&mut nodes);
    }
}

/// The list names the node itself, and a node that is dead at first.
#[test]
fn static_seeds() {
    let mut nodes = machines(4);
    list_each_other(&mut nodes);
    start_as_one(&mut nodes[..3]);
    let status = nodes[0].ok(&["discovery", "status"]);
    for text in
        ["RESULT OF ATTEMPT", "this node", "member", "Connection refused", "live nodes: emq0@"]
    {
        assert!(status.contains(text), "{text}\n{status}");
    }
    nodes[3].spawn();
    are_one(&nodes);
}

#[test]
fn leave_disables_discovery() {
    let mut nodes = machines(3);
    list_each_other(&mut nodes);
    let id = start_as_one(&mut nodes);
    nodes[2].ok(&["cluster", "leave"]);
    nodes[2].kill();
    nodes[2].spawn();
    reports(&nodes[2], "\"enabled\":false");
    assert_ne!(get(&nodes[2], "/api/v1/cluster")["clusterId"], id);
    nodes[2].ok(&["discovery", "enable"]);
    assert_eq!(are_one(&nodes), id);
    assert!(nodes[2].ok(&["discovery", "enable"]).contains("enabled already"));
}

/// The nodes share one machine. Each takes the first free port of the range.
#[test]
fn the_guide_with_a_list_and_a_range_of_ports_starts_a_cluster() {
    let host = machines(1)[0].peers().ip();
    let mut nodes = vec![nameless(), nameless()];
    for (node, name) in nodes.iter_mut().zip(["emq1", "ekka2"]) {
        let first = 29_000 - node.port_offset();
        node.set("listen.peers", &format!("{host}:1"));
        node.set("node.name", &format!("{name}@{host}"));
        node.set("node.dist_listen_min", &first.to_string());
        node.set("node.dist_listen_max", &(first + 9).to_string());
    }
    let lines = format!(
        "cluster.discovery = static
         cluster.static.seeds = emq1@{host}:29000,ekka2@{host}:29001
         cluster.autoheal = on
         cluster.autoclean = 5m"
    );
    configure(&mut nodes, &lines);
    start_as_one(&mut nodes);
}

/// Links are encrypted in every mode, so a mode with TLS only says that it needs no certificate.
#[test]
fn proto_dist_modes() {
    let has_ipv6 = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok();
    for (modes, host) in
        [(["inet_tcp", "inet_tls"], "127.0.0.1"), (["inet6_tcp", "inet6_tls"], "[::1]")]
    {
        if host == "[::1]" && !has_ipv6 {
            return println!("this machine has no IPv6");
        }
        let mut nodes = vec![nameless(), nameless()];
        let seeds = nodes.iter().map(|node| format!("{host}:{}", node.peers().port()));
        let seeds = seeds.collect::<Vec<_>>().join(",");
        for (node, mode) in nodes.iter_mut().zip(modes) {
            node.set("node.proto_dist", mode);
            node.set("node.name", &format!("{mode}@{host}"));
        }
        let lines = format!(
            "listen.peers = {host}:6369
             node.ssl_dist_optfile = etc/ssl_dist.conf
             cluster.discovery = static
             cluster.static.seeds = {seeds}"
        );
        configure(&mut nodes, &lines);
        start_as_one(&mut nodes);
        let says = |node: &Tern| node.log().contains("they need no certificate");
        assert_eq!([says(&nodes[0]), says(&nodes[1])], [false, true]);
    }
}

/// A firewall drops connections to the third node at first. Later it lets only the port for other
/// nodes and the test's own HTTP requests pass.
#[test]
fn firewall_range() {
    let network = match Network::build(0) {
        Ok(network) => network,
        Err(why) => return println!("skipped: {why}"),
    };
    network.enter();
    let mut nodes = machines(3);
    list_each_other(&mut nodes);
    let (third, http) = (nodes[2].peers(), nodes[2].http().port());
    let firewall = |rule: &str| {
        let rules = format!(
            "flush ruleset; add table inet wall; \
             add chain inet wall in {{ type filter hook input priority 0; }}; \
             add rule inet wall in {rule} tcp flags syn / syn,ack drop"
        );
        let mut nft = Command::new("ip");
        nft.args(["netns", "exec", &network.name(0), "/usr/sbin/nft", &rules]);
        assert!(nft.status().unwrap().success(), "{rules}");
    };
    firewall(&format!("ip daddr {} tcp dport != {http}", third.ip()));
    start_as_one(&mut nodes[..2]);
    let status = nodes[0].ok(&["discovery", "status"]);
    let names_it = |line: &str| line.contains(&third.to_string()) && line.contains("no answer");
    assert!(status.lines().any(names_it), "{status}");
    firewall(&format!("tcp dport != {{ {http}, {} }}", third.port()));
    nodes[2].spawn();
    are_one(&nodes);
}
