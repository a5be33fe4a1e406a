//! Tests discovery through a static seed list, and the settings for node-to-node links.

use std::net::{Ipv6Addr, TcpListener};
use std::process::Command;

use tests::namespaces::Network;

use super::*;

/// Gives each node a name, and a seed list that contains all the nodes.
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
#[ignore = "second tier: slow"]
fn two_seeds_race_empty_cluster() {
    for _ in 0..rounds() {
        let mut nodes = machines(3);
        list_each_other(&mut nodes);
        start_as_one(&mut nodes);
    }
}

/// All four nodes have the same seed list, which names all four. One of the nodes starts later than
/// the others.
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
#[ignore = "second tier: slow"]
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

/// The nodes run on the same machine, and the seed list contains no ports. Later in the test, the
/// first node's data folder is deleted.
#[test]
#[ignore = "second tier: needs root"]
fn the_guide_with_a_list_of_names_at_one_address_starts_a_cluster() {
    let network = Network::build(0);
    network.enter();
    let mut nodes = vec![nameless(), nameless()];
    nodes[0].use_usual_ports();
    nodes[0].set("node.name", "emq1@127.0.0.1");
    nodes[1].set("node.name", "ekka2@127.0.0.1");
    let lines = "node.dist_listen_min = 6369
                 node.dist_listen_max = 7369
                 cluster.discovery = static
                 cluster.static.seeds = emq1@127.0.0.1,ekka2@127.0.0.1
                 cluster.autoheal = on
                 cluster.autoclean = 5m";
    configure(&mut nodes, lines);
    start_as_one(&mut nodes);
    nodes[0].kill();
    std::fs::remove_dir_all(nodes[0].data()).unwrap();
    nodes[0].spawn();
    reports(&nodes[0], "has no majority");
}

/// A new node tries to join a single-node cluster. The new node and the existing member have the
/// same node name.
#[test]
fn a_new_node_does_not_replace_a_running_member_with_its_name() {
    let mut nodes = machines(2);
    for node in &mut nodes {
        node.set("node.host", &node.peers().ip().to_string());
    }
    configure(&mut nodes, "node.name = tern@pod-1");
    let first = nodes[0].peers().to_string();
    nodes[1].set("cluster.join", &first);
    start_as_one(&mut nodes[..1]);
    nodes[1].spawn();
    wait("the refusal", &nodes, || nodes[1].log().contains("the same name exists already"));
    assert_eq!(get(&nodes[0], "/api/v1/cluster")["members"].as_array().unwrap().len(), 1);
}

/// Version 0.3.0 accepted `inet_tls` and `inet6_tls` without certificates. Such a node still starts
/// and joins, and logs that it uses none.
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
        let says = |node: &Tern| node.log().contains("no certificate is in use");
        assert_eq!([says(&nodes[0]), says(&nodes[1])], [false, true]);
    }
}

/// At first, a firewall drops connections to the third node. Later, the firewall allows connections
/// to only two ports: the node-to-node port, and the HTTP port that the test itself uses.
#[test]
#[ignore = "second tier: needs root"]
fn firewall_range() {
    let network = Network::build(0);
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
