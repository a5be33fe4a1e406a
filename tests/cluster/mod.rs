//! Tests clusters of real processes on the loopback interface, mostly through the command line.
//!
//! Each file tests one subject, such as joining and leaving, restarts, operator mistakes, or
//! killing nodes under load. Other files cover loss of quorum, clients on different nodes, the
//! traffic between nodes, hostile connections and network faults.

mod alerts;
mod audit;
mod backlogs;
mod bad_disks;
mod certificates;
mod clocks;
mod cookie;
mod discovery;
mod disks;
mod drops;
mod event_log;
mod fleet;
mod folders;
mod frames;
mod helium;
mod history;
mod hotspot;
mod integrations;
mod join;
mod join_server;
mod kills;
mod leave;
mod listen;
mod local_delivery;
mod members;
mod merge;
mod migration;
mod mistakes;
mod moved;
mod names;
mod network;
mod outcomes;
mod past;
mod quiet;
mod quotas;
mod readings;
mod relay_device;
mod relays;
mod restart;
mod retention;
mod roaming;
mod routes;
mod scheduled_backups;
mod schema;
mod sessions;
mod sites;
mod slow_link;
mod split;
mod stop;
mod stopped_node;
mod strangers;
mod tables;
mod targets;
mod unset_clock;
mod upgrade;
mod vacancy;
mod values;
mod wire;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde_json::Value;
use tests::{Tern, eventually};

/// Time limit for every change of the cluster's members. On an idle machine, a node joins or leaves
/// within one or two seconds.
const SOON: Duration = Duration::from_secs(40);
/// The cookie that all nodes of these tests share.
const COOKIE: &str = "aWm4Qz81LpYx7Kc2vTn0Rj5sEd9Hb3Gf6UoX1ZqMtW0";

/// Prints the command that repeats a test.
fn reproduce(test: &str) {
    println!("again: cargo test -p tern cluster::{test} -- --exact --nocapture --include-ignored");
}

/// Returns the name of a node, like `n1@127.0.0.1`.
fn name(number: u8) -> String {
    format!("n{number}@127.0.0.1")
}

/// Returns a node's address in the form `name:port`, which is how an operator refers to the node in
/// a join command.
pub(crate) fn place(number: u8, node: &Tern) -> String {
    format!("{}:{}", name(number), node.peers().port())
}

/// Returns the program for a load that three nodes of a debug build cannot carry on two cores.
fn optimised_program() -> PathBuf {
    let hint = "TERN_RELEASE names the program that `cargo build --release -p tern` has built";
    std::env::var_os("TERN_RELEASE").expect(hint).into()
}

/// Prepares a node without starting it.
fn prepared(number: u8) -> Tern {
    let mut node = Tern::prepare(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    node.set("node.name", &name(number));
    node.set("listen.peers", "127.0.0.1:6369");
    node.set("cluster.address", "127.0.0.1:0");
    node.set("cluster.cookie", COOKIE);
    node
}

/// Starts several nodes, each as a cluster of its own.
fn singles<const N: usize>() -> [Tern; N] {
    let mut number = 0;
    let mut nodes: [Tern; N] = std::array::from_fn(|_| {
        number += 1;
        prepared(number)
    });
    nodes.iter_mut().for_each(Tern::spawn);
    nodes.iter_mut().for_each(Tern::wait_ready);
    nodes
}

/// Starts one cluster of several nodes. One node bootstraps the cluster, and the other nodes join
/// it when they boot.
pub(crate) fn cluster_of<const N: usize>() -> [Tern; N] {
    cluster_with(|_| ())
}

/// Calls `set_up` on each node before it starts.
pub(crate) fn cluster_with<const N: usize>(set_up: fn(&mut Tern)) -> [Tern; N] {
    let mut number = 0;
    joined(std::array::from_fn(|_| {
        number += 1;
        let mut node = prepared(number);
        set_up(&mut node);
        node
    }))
}

/// Starts nodes that are already configured, and waits until they have formed one cluster. The
/// nodes must be numbered from 1.
fn joined<const N: usize>(mut nodes: [Tern; N]) -> [Tern; N] {
    let first = nodes[0].peers().to_string();
    nodes.iter_mut().skip(1).for_each(|node| node.set("cluster.join", &first));
    nodes.iter_mut().for_each(Tern::spawn);
    nodes.iter_mut().for_each(Tern::wait_ready);
    let numbers: Vec<u8> = (1..).take(N).collect();
    nodes.iter().for_each(|node| members_are(node, &numbers));
    nodes
}

/// Waits until a node reports exactly the given members, all of them running and voting.
fn members_are(node: &Tern, numbers: &[u8]) {
    let mut wanted: Vec<String> = numbers.iter().map(|number| name(*number)).collect();
    wanted.sort();
    let what = format!("{wanted:?} are the members\n{}", node.log());
    let (begun, mut is_shown) = (Instant::now(), false);
    eventually(&what, SOON, || {
        let (status, info) = node.call("GET", "/api/v1/cluster", "");
        if begun.elapsed() > SOON / 2 && !std::mem::replace(&mut is_shown, true) {
            println!("still waiting, at {status}: {info}");
        }
        let members = info["members"].as_array()?;
        let full =
            |one: &Value| one["status"] == "up" && one["votes"] == true && one["running"] == true;
        let mut names: Vec<_> =
            members.iter().filter_map(|one| one["name"].as_str().map(str::to_owned)).collect();
        names.sort();
        (status == 200 && names == wanted && members.iter().all(full)).then_some(())
    });
}

/// Runs a command that must fail, and returns its error message.
fn refused(node: &Tern, arguments: &[&str]) -> String {
    let output = node.run(arguments);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success(), "{arguments:?} is refused: {said}");
    said
}

/// Registers a device through a node.
fn add_device(node: &Tern, dev_eui: &str) {
    node.ok(&["application", "add", "office"]);
    node.ok(&["profile", "add", "room"]);
    let key = "00112233445566778899aabbccddeeff";
    node.ok(&["device", "add", dev_eui, "--app-key", key, "--name", "room-5"]);
}

/// Waits until a node returns exactly the given devices.
fn devices_are(node: &Tern, dev_euis: &[&str]) {
    eventually("the devices are there", SOON, || {
        let (_, list) = node.call("GET", "/api/devices?limit=10", "");
        let found = list["result"].as_array()?.iter().map(|one| one["devEui"].as_str());
        (found.collect::<Vec<_>>() == dev_euis.iter().copied().map(Some).collect::<Vec<_>>())
            .then_some(())
    });
}

/// Reports whether the data folder of a node contains a folder `data.pre-join-..` or
/// `data.removed-..`.
fn set_aside(node: &Tern, why: &str) -> bool {
    let all = std::fs::read_dir(node.data()).unwrap();
    let mut names = all.map(|one| one.unwrap().file_name().into_string().unwrap());
    names.any(|name| name.starts_with(&format!("data.{why}-")))
}
