//! Tests how nodes discover each other: through a static list, multicast, DNS or etcd. Tests with
//! `guide` in their names copy their settings from the clustering guides of two other projects,
//! EMQX and eWallet.
//!
//! Some tests repeatedly form a new cluster from scratch. The environment variable `TERN_ROUNDS`
//! sets the number of repetitions.

mod dns;
mod etcd;
mod listed;
mod mcast;

use std::net::Ipv4Addr;

use serde_json::Value;
use tests::discovery::own_addresses;
use tests::{Tern, eventually};

use super::{COOKIE, SOON, set_aside};

/// How many times a test forms a new cluster from scratch.
fn rounds() -> u32 {
    std::env::var("TERN_ROUNDS").map_or(5, |text| text.parse().unwrap())
}

/// Prepares a node that has the cluster cookie configured, but no node name.
fn nameless() -> Tern {
    let mut node = Tern::prepare(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    node.set("cluster.cookie", COOKIE);
    node
}

/// Prepares nodes that mimic separate machines: each node has its own loopback address, and all use
/// the same ports.
fn machines(count: u32) -> Vec<Tern> {
    let first = own_addresses().to_bits();
    let mut nodes: Vec<Tern> = Vec::new();
    for number in 1..=count {
        let mut node = nameless();
        node.live_at(Ipv4Addr::from(first + number));
        if let Some(other) = nodes.first() {
            node.move_ports_like(other);
        }
        nodes.push(node);
    }
    nodes
}

/// Applies the settings in `lines` to all nodes. Each line has the form `name = value`.
fn configure(nodes: &mut [Tern], lines: &str) {
    for (name, value) in lines.lines().filter_map(|line| line.split_once('=')) {
        nodes.iter_mut().for_each(|node| node.set(name.trim(), value.trim()));
    }
}

fn logs(nodes: &[Tern]) -> String {
    nodes.iter().map(Tern::log).collect::<Vec<_>>().join("\n-----\n")
}

/// Sends a GET request to a node's API. The node's process might have only just started, so this
/// function first waits until `/health/live` responds.
fn get(node: &Tern, path: &str) -> Value {
    eventually("the node answers", SOON, || node.get("/health/live"));
    node.call("GET", path, "").1
}

/// Waits until `condition` holds. On timeout, panics and prints the nodes' logs.
fn wait(what: &str, nodes: &[Tern], mut condition: impl FnMut() -> bool) {
    let since = std::time::Instant::now();
    while !condition() {
        assert!(since.elapsed() < SOON, "not in time: {what}\n{}", logs(nodes));
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
}

/// Waits until the given nodes have formed a single cluster in which they are all running voters.
/// The cluster must have no other running voters. Returns the cluster's id.
fn are_one(nodes: &[Tern]) -> Value {
    let mut id = Value::Null;
    wait("one cluster", nodes, || {
        let infos: Vec<Value> = nodes.iter().map(|node| get(node, "/api/v1/cluster")).collect();
        let running = |info: &Value| {
            let members = info["members"].as_array().into_iter().flatten();
            members.filter(|one| one["votes"] == true && one["running"] == true).count()
        };
        id = infos[0]["clusterId"].clone();
        infos.iter().all(|info| info["clusterId"] == id && running(info) == nodes.len())
    });
    id
}

/// Starts several nodes with empty data folders at the same time. Asserts that the nodes form a
/// single cluster, and that no second cluster ever existed, even temporarily.
fn start_as_one(nodes: &mut [Tern]) -> Value {
    nodes.iter_mut().for_each(Tern::spawn);
    let id = are_one(nodes);
    assert!(!nodes.iter().any(|node| set_aside(node, "pre-join")), "{}", logs(nodes));
    nodes.iter_mut().for_each(Tern::wait_ready);
    id
}

/// Checks that the cluster is unchanged and still accepts writes.
fn is_undisturbed(nodes: &[Tern], id: &Value, application: &str) {
    assert_eq!(&are_one(nodes), id);
    nodes[0].ok(&["application", "add", application]);
    assert!(!logs(nodes).contains("counts a member as down"), "{}", logs(nodes));
}

/// Waits until the response to `GET /api/v1/discovery` contains `text`.
fn reports(node: &Tern, text: &str) {
    let says = || get(node, "/api/v1/discovery").to_string().contains(text);
    wait(&format!("discovery says {text:?}"), std::slice::from_ref(node), says);
}
