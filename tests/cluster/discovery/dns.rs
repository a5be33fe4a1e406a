//! Tests DNS discovery against dnsmasq, including how nodes handle bad DNS responses.

use std::process::Command;
use std::time::{Duration, Instant};

use tests::discovery::Dnsmasq;
use tests::namespaces::Network;
use tests::proxy::Proxy;

use super::super::{add_device, devices_are, refused};
use super::*;

const DEVICE: &str = "70b3d57ed0001234";

fn record(address: impl std::fmt::Display) -> String {
    format!("--host-record=nodes.test,{address}")
}

fn records(nodes: &[Tern]) -> Vec<String> {
    nodes.iter().map(|node| record(node.peers().ip())).collect()
}

/// Starts a DNS server with the given records, and configures the nodes to query it.
fn served(nodes: &mut [Tern], records: &[String]) -> Dnsmasq {
    let dns = Dnsmasq::start(records);
    let lines = format!(
        "cluster.discovery = dns
         cluster.dns.name = nodes.test
         cluster.dns.app  = ekka
         cluster.dns.server = {}",
        dns.address
    );
    configure(nodes, &lines);
    dns
}

#[test]
#[ignore = "second tier: needs dnsmasq"]
fn the_guide_with_dns_gives_one_cluster_at_all_first_starts() {
    for _ in 0..rounds() {
        let mut nodes = machines(3);
        let all = records(&nodes);
        let _dns = served(&mut nodes, &all);
        start_as_one(&mut nodes);
        let name = format!("ekka@{}", nodes[0].peers().ip());
        assert_eq!(get(&nodes[0], "/api/v1/cluster")["name"], name);
    }
}

/// The DNS records change while the cluster is running. The DNS records have a TTL of one hour, but
/// the nodes must query again without waiting for the TTL to expire.
#[test]
#[ignore = "second tier: needs dnsmasq"]
fn dns_a() {
    let mut nodes = machines(4);
    let (all, last) = (records(&nodes), nodes[3].peers());
    let lasting: Vec<String> = all[..3].iter().map(|one| format!("{one},3600")).collect();
    let mut dns = served(&mut nodes, &lasting);
    let id = start_as_one(&mut nodes[..3]);
    dns.serve(&all);
    let changed = Instant::now();
    reports(&nodes[0], &last.to_string());
    println!("followed after {:?}", changed.elapsed());

    dns.serve(&[]);
    reports(&nodes[0], "\"attempts\":[]");
    let first = own_addresses().to_bits();
    dns.serve(&(1..=250).map(|n| record(Ipv4Addr::from(first + n))).collect::<Vec<_>>());
    reports(&nodes[0], "at most 64 are taken");
    dns.stop();
    reports(&nodes[0], "DNS gives no answer for nodes.test");
    is_undisturbed(&nodes[..3], &id, "office");

    dns.serve(&all);
    nodes[3].spawn();
    assert_eq!(are_one(&nodes), id);
}

#[test]
#[ignore = "second tier: needs dnsmasq and root"]
fn dns_aaaa() {
    let network = Network::build(0);
    network.enter();
    let mut nodes = machines(3);
    let addresses: Vec<String> = (1..=3).map(|number| format!("fd00::{number}")).collect();
    for (node, address) in nodes.iter_mut().zip(&addresses) {
        let added = Command::new("ip").args(["address", "add", address, "dev", "lo"]).status();
        assert!(added.unwrap().success(), "this test needs a kernel with IPv6");
        node.set("listen.peers", &format!("[{address}]:6369"));
        node.set("cluster.dns.type", "aaaa");
    }
    let _dns = served(&mut nodes, &addresses.iter().map(record).collect::<Vec<_>>());
    start_as_one(&mut nodes);
    assert_eq!(get(&nodes[0], "/api/v1/cluster")["name"], "ekka@fd00::1");
}

/// All nodes share one IP address and listen on different ports. An A record contains no port, so
/// discovery needs SRV records.
#[test]
#[ignore = "second tier: needs dnsmasq"]
fn dns_srv() {
    let mut nodes: Vec<Tern> = (1..=3).map(super::super::prepared).collect();
    let service = |node: &Tern| format!("--srv-host=nodes.test,here.test,{}", node.peers().port());
    let mut all: Vec<String> = nodes.iter().map(service).collect();
    all.push("--host-record=here.test,127.0.0.1".to_owned());
    let _dns = served(&mut nodes, &all);
    configure(&mut nodes, "cluster.dns.type = SRV");
    start_as_one(&mut nodes);
}

/// The fourth node is suspended with SIGSTOP, so connections to it receive no response.
#[test]
#[ignore = "second tier: needs dnsmasq"]
fn discovery_partial_unreachable() {
    let mut nodes = machines(4);
    let all = records(&nodes);
    let _dns = served(&mut nodes, &all);
    configure(&mut nodes, "cluster.expect = 4");
    nodes[3].spawn();
    reports(&nodes[3], "a new one needs 3 nodes, of which 1 can be reached");
    let says_why = || nodes[3].get("/health/ready").unwrap().1.contains("cluster.expect");
    wait("the health says why", &nodes, says_why);
    nodes[3].signal("STOP");
    let id = start_as_one(&mut nodes[..3]);
    reports(&nodes[0], "no answer");
    nodes[3].signal("CONT");
    assert_eq!(are_one(&nodes), id);
}

/// The first node's DNS server returns only that node's own address. The second node's DNS server
/// has no records.
#[test]
#[ignore = "second tier: needs dnsmasq"]
fn a_new_node_that_gets_no_address_is_found_by_the_cluster() {
    let mut nodes = machines(2);
    let all = records(&nodes);
    let (mut dns, _empty) = (served(&mut nodes[..1], &all[..1]), served(&mut nodes[1..], &[]));
    nodes[0].set("cluster.expect", "1");
    nodes[1].spawn();
    let id = start_as_one(&mut nodes[..1]);
    reports(&nodes[1], "a new one needs 2 nodes");
    dns.serve(&all);
    assert_eq!(are_one(&nodes), id);
    assert!(!set_aside(&nodes[1], "pre-join"));
}

/// The nodes start in three groups that cannot discover each other. With `cluster.expect = 1`, a
/// node can found a cluster without waiting for other nodes. Each of the three groups therefore
/// bootstraps its own cluster. Later, the DNS records are changed to list all nodes.
#[test]
#[ignore = "second tier: needs dnsmasq"]
fn an_empty_second_cluster_dissolves_and_one_with_data_raises_an_alert() {
    let mut nodes = machines(4);
    let all = records(&nodes);
    let mut servers =
        [0..1, 1..3, 3..4].map(|group| served(&mut nodes[group.clone()], &all[group]));
    configure(&mut nodes, "cluster.expect = 1");
    nodes.iter_mut().for_each(Tern::spawn);
    let ids = [0..1, 1..3, 3..4].map(|group| are_one(&nodes[group]));
    nodes.iter_mut().for_each(Tern::wait_ready);
    add_device(&nodes[0], DEVICE);
    nodes[3].ok(&["application", "add", "other"]);

    servers[..2].iter_mut().for_each(|dns| dns.serve(&all[..3]));
    assert_eq!(are_one(&nodes[..3]), ids[0]);
    devices_are(&nodes[2], &[DEVICE]);

    servers[0].serve(&all);
    for node in [&nodes[0], &nodes[3]] {
        let says = || get(node, "/api/v1/cluster").to_string().contains("a second cluster");
        wait("the alert", &nodes, says);
    }
    assert_eq!([are_one(&nodes[..3]), are_one(&nodes[3..])], [ids[0].clone(), ids[2].clone()]);
}

/// In this test, a node leaves a cluster that holds no user data yet. Normally, if a node's cluster
/// holds no user data, the node automatically joins any other cluster that it discovers. However,
/// after `tern cluster leave`, the node must not automatically rejoin its old cluster.
#[test]
#[ignore = "second tier: needs dnsmasq"]
fn a_node_that_has_left_is_not_found_again_until_discovery_is_enabled() {
    let mut nodes = machines(3);
    let all = records(&nodes);
    let _dns = served(&mut nodes, &all);
    let id = start_as_one(&mut nodes);
    nodes[2].ok(&["cluster", "leave"]);
    reports(&nodes[0], "has left its cluster");
    // The test expects nothing to happen, so there is no condition to wait for. Each node runs
    // discovery every four seconds.
    let seconds = std::env::var("TERN_SECONDS").map_or(6, |text| text.parse().unwrap());
    std::thread::sleep(Duration::from_secs(seconds));
    assert_eq!(are_one(&nodes[..2]), id);
    reports(&nodes[2], "tern discovery enable");
    nodes[2].ok(&["discovery", "enable"]);
    assert_eq!(are_one(&nodes), id);
}

/// DNS returns the address of a proxy in front of the node, as it would for a Kubernetes service
/// with a cluster IP.
#[test]
#[ignore = "second tier: needs dnsmasq"]
fn one_balanced_address_and_a_foreign_cluster_are_named() {
    let mut nodes = machines(3);
    let (balanced, foreign) = (nodes.pop().unwrap().peers(), records(&nodes[1..]));
    let _relay = Proxy::start(balanced, nodes[0].peers());
    let mut dns = served(&mut nodes[..1], &[record(balanced.ip())]);
    nodes[1].set("cluster.name", "other");
    nodes.iter_mut().for_each(Tern::spawn);
    reports(&nodes[0], "this service is not headless");
    wait("the log line", &nodes, || nodes[0].log().contains("this service is not headless"));
    dns.serve(&foreign);
    reports(&nodes[0], "secret mismatch");
    assert_eq!(nodes[0].get("/health/ready").unwrap().0, 503);
    nodes[1].wait_ready();
    assert!(refused(&nodes[1], &["discovery", "enable"]).contains("cluster.discovery is off"));
}

/// A third-party project, eWallet, has a setup guide that lists environment variables for
/// clustering. This test starts Tern with the same variables.
#[test]
#[ignore = "second tier: needs dnsmasq"]
fn the_guide_with_node_dns_starts_a_cluster() {
    let first = own_addresses().to_bits();
    let hosts = [1, 2, 3].map(|number| Ipv4Addr::from(first + number));
    let dns = Dnsmasq::start(&hosts.map(record));
    let mut nodes = machines(3);
    for (node, host) in nodes.iter_mut().zip(hosts) {
        node.set("cluster.cookie", "");
        node.set("listen.peers", &format!("{host}:1"));
        node.set("node.dist_listen_min", "6900");
        node.set("node.dist_listen_max", "6909");
        node.set("cluster.dns.server", &dns.address.to_string());
        node.export("MIX_ENV", "prod");
        node.export("NODE_DNS", "nodes.test");
        node.export("NODE_NAME", &format!("ewallet@{host}"));
        node.export("ERLANG_COOKIE", COOKIE);
    }
    start_as_one(&mut nodes);
    reports(&nodes[0], &format!("{}:{}", hosts[2], 6_900 + nodes[2].port_offset()));
}

/// Two of the three nodes have empty data folders and an outdated cluster cookie. The nodes with
/// the outdated cookie cannot join the running cluster. These two nodes must keep trying to join,
/// and must not form a second cluster.
#[test]
#[ignore = "second tier: needs dnsmasq"]
fn empty_nodes_with_another_cookie_wait_beside_the_cluster() {
    let mut nodes = machines(3);
    let all = records(&nodes);
    let _dns = served(&mut nodes, &all);
    nodes[0].set("cluster.expect", "1");
    start_as_one(&mut nodes[..1]);
    configure(&mut nodes[1..], &format!("cluster.cookie = {}", COOKIE.to_lowercase()));
    nodes[1..].iter_mut().for_each(Tern::spawn);
    reports(&nodes[1], "no cluster yet\"");
    nodes[1..].iter().for_each(|node| reports(node, "has another cookie or another cluster.name"));
    // With `cluster.expect = 3`, two nodes are a majority, so they would normally form a new
    // cluster after five seconds. Wait eight seconds to verify that no second cluster forms.
    std::thread::sleep(Duration::from_secs(8));
    nodes[1..].iter().for_each(|node| assert_eq!(node.get("/health/ready").unwrap().0, 503));
}

/// The nodes first boot with a typo in `cluster.dns.name`. The typo prevents the nodes from finding
/// each other. Each node prepares to found a cluster, and generates its own admin password.
#[test]
#[ignore = "second tier: needs dnsmasq"]
fn a_misspelt_name_is_named_and_leaves_no_wrong_password() {
    let mut nodes = machines(2);
    let all = records(&nodes);
    let _dns = served(&mut nodes, &all);
    configure(&mut nodes, "cluster.dns.name = ndoes.test\ncluster.expect = 2");
    nodes.iter_mut().for_each(Tern::spawn);
    nodes.iter().for_each(|node| reports(node, "ndoes.test has no address"));
    nodes.iter_mut().for_each(Tern::kill);
    configure(&mut nodes, "cluster.dns.name = nodes.test");
    start_as_one(&mut nodes);
    let has_password = |node: &&Tern| node.data().join("admin.password").exists();
    wait("one password", &nodes, || nodes.iter().filter(has_password).count() == 1);
}

/// The machine is on a single network and has no default route. Other nodes cannot reach the
/// machine by its host name.
#[test]
#[ignore = "second tier: needs root"]
fn a_node_without_a_default_route_finds_its_own_address() {
    let network = Network::build(0);
    network.enter();
    let mut nodes = vec![nameless()];
    let _dns = served(&mut nodes, &[record(Network::hub())]);
    nodes[0].spawn();
    reports(&nodes[0], &format!("ekka@{}", Network::hub()));
}
