//! Tests nodes that share a machine, and that are started and joined only by their names.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, UdpSocket};
use std::process::{Child, Command, Stdio};

use serde_json::Value;
use tests::eventually;
use tests::namespaces::Network;
use tests::process::plain;

use super::{SOON, reproduce};

/// One user's nodes. The folder is the home folder and the working directory.
struct Machine {
    folder: tempfile::TempDir,
    host: Ipv4Addr,
    settings: Vec<String>,
    nodes: BTreeMap<u8, Child>,
}

impl Machine {
    fn new(host: Ipv4Addr, settings: Vec<String>) -> Self {
        Self { folder: tempfile::tempdir().unwrap(), host, settings, nodes: BTreeMap::new() }
    }

    fn name(&self, number: u8) -> String {
        format!("node{number}@{}", self.host)
    }

    fn tern(&self, arguments: &[&str]) -> Command {
        let mut command = plain(env!("CARGO_BIN_EXE_tern").as_ref());
        command.args(arguments).current_dir(self.folder.path()).env("HOME", self.folder.path());
        command.env("TERN_STORAGE__RESERVE", "1MiB");
        command
    }

    fn ok(&self, arguments: &[&str]) -> String {
        let output = self.tern(arguments).output().unwrap();
        assert!(output.status.success(), "{arguments:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Returns the error of a start that fails. A node that does start ends with its empty input.
    fn refusal(&self, name: &str, more: &[&str]) -> String {
        let mut serve = self.tern(&["serve", "--until-stdin-ends", "--name", name]);
        serve.args(self.settings.iter().flat_map(|setting| ["--set", setting.as_str()]));
        let output = serve.args(more).output().unwrap();
        assert!(!output.status.success(), "{name}: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    }

    fn spawn(&mut self, number: u8) {
        let mut serve = self.tern(&["serve", "--until-stdin-ends", "--name", &self.name(number)]);
        serve.args(self.settings.iter().flat_map(|setting| ["--set", setting.as_str()]));
        self.nodes.insert(number, serve.stdin(Stdio::piped()).spawn().unwrap());
    }

    /// Starts nodes at the same time, and waits until they are listed.
    fn start(&mut self, numbers: &[u8]) {
        numbers.iter().for_each(|number| self.spawn(*number));
        eventually("all are listed", SOON, || {
            (self.names().len() == self.nodes.len()).then_some(())
        });
    }

    fn kill(&mut self, number: u8) {
        let mut node = self.nodes.remove(&number).unwrap();
        node.kill().unwrap();
        node.wait().unwrap();
    }

    fn names(&self) -> Vec<Value> {
        serde_json::from_str(&self.ok(&["names", "--json"])).unwrap()
    }

    /// Waits until the node of a folder is ready, and sees this many running voters.
    fn await_voters(&self, data: &str, count: usize) {
        eventually(&format!("{data} sees {count} voters"), SOON, || {
            let run = |words: &[&str]| self.tern(words).args(["--data", data]).output().unwrap();
            let status = run(&["cluster", "status", "--json"]).stdout;
            let status: Value = serde_json::from_slice(&status).ok()?;
            let members = status["members"].as_array()?.iter();
            let voters = members.filter(|one| one["votes"] == true && one["running"] == true);
            (voters.count() == count && run(&["health"]).status.success()).then_some(())
        });
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        for node in self.nodes.values_mut() {
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}

#[test]
#[ignore = "second tier: starts nodes thirteen times"]
fn nodes_keep_their_places_and_are_found_without_the_first() {
    reproduce("names::nodes_keep_their_places_and_are_found_without_the_first");
    // The address is this process's own, and the ports lie below those of other tests.
    let host = Ipv4Addr::from_bits(0x7f80_0000 | std::process::id());
    let ports = [("gateways", 9011), ("mqtt", 9012), ("http", 9013), ("peers", 9014)];
    let mut settings = ports.map(|(name, port)| format!("listen.{name}={host}:{port}")).to_vec();
    settings.extend(["listen.station=", "port_offset=auto"].map(str::to_owned));
    let mut machine = Machine::new(host, settings);

    let taken = UdpSocket::bind((host, 9011)).unwrap();
    machine.spawn(1);
    let first = machine.nodes.get_mut(&1).unwrap();
    assert!(!eventually("a busy port ends it", SOON, || first.try_wait().unwrap()).success());
    drop(taken);

    machine.start(&[1]);
    machine.start(&[2, 3]);
    let before = machine.names();
    assert_eq!(before[0]["address"], format!("{host}:9014"));
    for data in ["tern-data", "tern-data-node2", "tern-data-node3"] {
        machine.await_voters(data, 1);
    }
    // Another spelling of the host leads to the same folder, which is in use.
    for name in ["node1@localhost", "node2@localhost"] {
        assert!(machine.refusal(name, &[]).contains("its own folder"));
    }
    assert!(
        machine.refusal("node2", &["--set", "node.host=a.invalid"]).contains("folder of node2@")
    );
    let auto = machine.settings.pop().unwrap();
    assert!(machine.refusal(&machine.name(2), &[]).contains("--port-offset 0"));
    machine.settings.push(auto);
    // A failed start does not claim the folder of a node that runs without a record.
    let record = machine.folder.path().join("tern-data/placement.json");
    std::fs::rename(&record, record.with_extension("away")).unwrap();
    assert!(machine.refusal(&machine.name(5), &[]).contains("its own folder") && !record.exists());
    std::fs::rename(record.with_extension("away"), &record).unwrap();

    machine.kill(1);
    assert_eq!(machine.names()[..], before[1..]);
    for verb in ["ping", "join"] {
        machine.ok(&["--data", "tern-data-node2", "cluster", verb, &machine.name(3)]);
    }
    machine.await_voters("tern-data-node3", 2);

    machine.kill(2);
    machine.kill(3);
    machine.start(&[3]);
    // The new node takes neither the folder nor the ports of a stopped one.
    let join = format!("cluster.join={}", machine.name(3));
    machine.settings.push(join);
    machine.start(&[4]);
    machine.settings.pop();
    machine.start(&[2, 1]);
    assert_eq!(machine.names()[..3], before[..]);
    machine.await_voters("tern-data-node4", 3);
}

#[test]
fn a_reset_takes_the_folder_of_the_configuration() {
    let machine = Machine::new(Ipv4Addr::LOCALHOST, Vec::new());
    let path = |name: &str| machine.folder.path().join(name);
    for data in ["tern-data", "other"] {
        std::fs::create_dir(path(data)).unwrap();
        std::fs::write(path(data).join("node.key"), "key").unwrap();
    }
    std::fs::write(path("tern.toml"), "data = \"other\"").unwrap();
    machine.ok(&["node", "reset", "--yes"]);
    assert!(path("tern-data/node.key").exists() && !path("other/node.key").exists());
}

#[test]
#[ignore = "second tier: needs root"]
fn four_nodes_need_only_their_names() {
    reproduce("names::four_nodes_need_only_their_names");
    let network = Network::build(0);
    network.enter();
    let mut machine = Machine::new(Ipv4Addr::LOCALHOST, Vec::new());
    (1..=4).for_each(|number| machine.start(&[number]));
    assert!(machine.ok(&["names"]).contains("node4@127.0.0.1  127.0.0.1:6669"));
    for number in 2..=4 {
        machine.await_voters("tern-data", usize::from(number) - 1);
        machine.await_voters(&format!("tern-data-node{number}"), 1);
        machine.ok(&["cluster", "join", &machine.name(number)]);
    }
    machine.await_voters("tern-data", 4);
    let absent = machine.tern(&["cluster", "join", "node5@127.0.0.1"]).output().unwrap();
    assert!(String::from_utf8_lossy(&absent.stderr).contains("node_down"), "{absent:?}");
}

#[test]
fn names_with_a_host_says_what_to_type() {
    let machine = Machine::new(Ipv4Addr::LOCALHOST, Vec::new());
    let output = machine.tern(&["names", "127.0.0.1"]).output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains("`tern names` on 127.0.0.1"), "{error}");
}
