//! Tests rolling upgrades from the previous release (the old version) to the current build (the
//! new version) under load. Each test upgrades the cluster, downgrades it and upgrades it again.
//! The test then makes the upgrade permanent with `tern cluster upgrade finish`.
//!
//! * `TERN_OLD`: path to the binary of the old version; `scripts/upgrade.sh` builds it.
//! * `TERN_RELEASE`: path to an optimised build of the new version.
//!
//! An uplink is *lost* if a node has acknowledged it to a gateway, but it is missing from the event
//! log of at least one node. An uplink is *doubled* if it appears twice in one event log. A single
//! lost uplink fails the test. The MQTT subscriber must receive every event. After the subscriber
//! reconnects, the broker might redeliver some events with their original `deduplicationId`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use mqtt::{ClientConfig, Qos, Version};
use serde_json::{Value, json};
use store::limits::{FEATURE_LEVEL, PREVIOUS_LEVEL};
use tests::balancer::{Balancer, Target};
use tests::fleet::{FleetConfig, Uplink};
use tests::mqtt_client::MqttClient;
use tests::{Tern, eventually};

use super::kills::{Fixture, identity, number};
use super::{SOON, members_are, name, optimised_program, prepared, refused, reproduce};
use crate::node::released::released_program;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Leader {
    First,
    Last,
}

/// How the uplinks reach the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ingress {
    /// Each uplink reaches one node through a load balancer.
    Balancer,
    /// Each uplink is received by two gateways that are connected to different nodes.
    TwoGateways,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Build {
    Old,
    New,
}

impl Build {
    fn path(self) -> PathBuf {
        match self {
            Self::Old => released_program(),
            Self::New => optimised_program(),
        }
    }
}

struct Rolling {
    fixture: Fixture,
    builds: [Build; 3],
    leader: Leader,
    rate: u32,
    devices: u32,
    /// Number of duplicate events that the subscriber has received.
    repeats: Arc<AtomicU32>,
    balancer: Option<Balancer>,
}

impl Rolling {
    /// Starts a cluster that runs the old version, and starts generating load.
    fn begin(leader: Leader, ingress: Ingress) -> Self {
        let mut nodes = [1, 2, 3].map(prepared);
        nodes.iter_mut().for_each(|node| node.use_binary(&Build::Old.path()));
        let nodes = Vec::from(super::joined(nodes));
        let target = |node: &Tern| Target { udp: node.udp(), http: node.http() };
        let balancer = (ingress == Ingress::Balancer).then(|| {
            Balancer::start(([127, 0, 0, 1], 0).into(), nodes.iter().map(target).collect())
        });
        let rate = number("TERN_RATE", 50);
        let (places, gateways_each, copies) = match &balancer {
            Some(balancer) => {
                eventually("the nodes are known", SOON, || (balancer.ready() == 3).then_some(()));
                (vec![balancer.address()], 6, 1)
            }
            None => (nodes.iter().map(Tern::udp).collect(), 2, 2),
        };
        let devices = 10 * rate + 1;
        let config =
            FleetConfig { nodes: places, gateways_each, copies, devices, rate, confirmed_each: 5 };
        let repeats = Arc::new(AtomicU32::new(0));
        let (counter, mut seen) = (Arc::clone(&repeats), BTreeSet::new());
        let fixture = Fixture::with_reader(nodes, config, move |event| {
            let is_new =
                event["deduplicationId"].as_str().is_none_or(|id| seen.insert(id.to_owned()));
            counter.fetch_add(u32::from(!is_new), Ordering::Relaxed);
        });
        fixture.wait_delivered(rate);
        Self { fixture, builds: [Build::Old; 3], leader, rate, devices, repeats, balancer }
    }

    /// Picks a node that is not yet running `build`, stops that node, and returns its index.
    fn stop_next(&mut self, build: Build) -> Option<usize> {
        let leader = self.fixture.leader(0);
        let others = (0..3).filter(|node| self.builds[*node] != build);
        let node = others.min_by_key(|node| (*node == leader) == (self.leader == Leader::Last))?;
        self.fixture.nodes[node].stop();
        println!("n{} goes to {build:?}; n{} was the leader", node + 1, leader + 1);
        Some(node)
    }

    fn start(&mut self, node: usize, build: Build) {
        self.builds[node] = build;
        self.fixture.nodes[node].use_binary(&build.path());
        self.fixture.nodes[node].spawn();
        // The node replays the whole Raft log since its last snapshot, which takes a long time on a
        // busy machine.
        eventually("the node is ready", 4 * SOON, || {
            self.fixture.nodes[node].get("/health/ready").filter(|(status, _)| *status == 200)
        });
        if self.balancer.is_none() {
            self.fixture.fleet.back(node);
        }
        self.fixture.wait_level(node);
        self.fixture.nodes.iter().for_each(|node| members_are(node, &[1, 2, 3]));
        self.fixture.wait_delivered(3 * self.rate);
    }

    fn roll(&mut self, build: Build) {
        while let Some(node) = self.stop_next(build) {
            self.start(node, build);
            self.mixed_versions_refuse();
        }
    }

    /// Checks that a mixed-version cluster rejects `tern cluster upgrade finish`, and names a
    /// member that runs the old version.
    fn mixed_versions_refuse(&self) {
        let place = |build| self.builds.iter().position(|one| *one == build);
        let (Some(new), Some(old)) = (place(Build::New), place(Build::Old)) else { return };
        let old = name(u8::try_from(old + 1).unwrap());
        eventually("the refusal names the old member", SOON, || {
            let said = refused(&self.fixture.nodes[new], &["cluster", "upgrade", "finish"]);
            (said.contains(&old) && said.contains("older")).then_some(())
        });
    }

    /// Downgrades the first of the three nodes to the old version. While that node is stopped, the
    /// two nodes with the new version create a snapshot. This tests that the old version can read a
    /// snapshot from the new version: first from the network, and later from disk.
    fn go_back_to_a_snapshot(&mut self) {
        let away = self.stop_next(Build::Old).unwrap();
        let node = &self.fixture.nodes[(away + 1) % 3];
        // When the leader takes a snapshot and compacts its log, it keeps the last 1,000 entries
        // that the snapshot covers. Write more than 1,000 entries, so that the stopped node cannot
        // catch up without the snapshot.
        (0..30).for_each(|_| self.fixture.wait_delivered(50));
        change_and_snapshot(node);
        self.fixture.wait_delivered(5 * self.rate);
        self.start(away, Build::Old);
        let log = self.fixture.nodes[away].log();
        assert!(log.contains("a snapshot is coming from the leader"), "{log}");
    }

    /// Finalizes the upgrade, and checks that the old version then refuses to run.
    fn finish(&mut self) {
        let node = &self.fixture.nodes[0];
        assert_eq!(node.json(&["cluster", "upgrade", "status"])["featureLevel"], PREVIOUS_LEVEL);
        self.fixture.nodes[2].stop();
        eventually("the member is missed", SOON, || {
            let status = self.fixture.nodes[0].json(&["cluster", "upgrade", "status"]);
            status["members"].as_array()?.iter().any(|one| one["running"] == false).then_some(())
        });
        let said = refused(&self.fixture.nodes[0], &["cluster", "upgrade", "finish"]);
        assert!(said.contains(&format!("no answer from {}", name(3))), "{said}");
        self.start(2, Build::New);
        let finished = self.fixture.nodes[0].json(&["cluster", "upgrade", "finish"]);
        assert_eq!(finished["featureLevel"], FEATURE_LEVEL);
        self.fixture.wait_delivered(3 * self.rate);
        let node = &mut self.fixture.nodes[2];
        node.stop();
        let before = node.log().len();
        node.use_binary(&Build::Old.path());
        node.spawn();
        assert!(!node.ended(SOON).success());
        let log = node.log().split_off(before);
        assert!(log.contains("upgrade this node"), "{log}");
        println!("the old version says: {}", log.lines().last().unwrap_or_default());
        self.start(2, Build::New);
    }

    /// Counts how many times each uplink appears in a node's event log.
    fn logged(&self, node: &Tern) -> BTreeMap<u32, u32> {
        let (mut after, mut counts) = (0, BTreeMap::new());
        loop {
            let (_, page) =
                node.call("GET", &format!("/api/v1/events?after={after}&limit=1000"), "");
            let events = page["events"].as_array().cloned().unwrap_or_default();
            let Some(last) = events.last() else { return counts };
            after = last["sequence"].as_u64().unwrap();
            for event in events.iter().filter(|event| event["event"] == "up") {
                let (device, fcnt) = identity(&event["body"]);
                *counts.entry(fcnt * self.devices + device).or_default() += 1;
            }
        }
    }

    fn close(self, title: &str) {
        let uplinks = self.fixture.fleet.ledger().uplinks.clone();
        self.fixture.wait_delivered(5 * self.rate);
        self.fixture.fleet.fall_silent();
        let logs: Vec<_> = self.fixture.nodes.iter().map(|node| self.logged(node)).collect();
        let missing =
            uplinks.iter().filter(|one| logs.iter().any(|log| !log.contains_key(&one.number)));
        let (lost, untaken): (Vec<&_>, Vec<&_>) = missing.partition(|one| one.acked[0].is_some());
        let doubled = logs.iter().flatten().filter(|(_, count)| **count > 1).count();
        let forwarded = self.balancer.as_ref().map(Balancer::uplinks);
        let is_unsent = |one: &&&Uplink| {
            let tmst = u32::try_from(one.due.as_micros()).unwrap();
            forwarded.as_ref().is_some_and(|all| !all.contains_key(&tmst))
        };
        println!(
            "\n3 nodes, {title}\n  logs       of {} uplinks {} lost, {doubled} doubled; {} more \
             were acknowledged by no node and have no event ({} of them found no ready node at \
             the balancer); MQTT repeated {}",
            uplinks.len(),
            lost.len(),
            untaken.len(),
            untaken.iter().filter(is_unsent).count(),
            self.repeats.load(Ordering::Relaxed)
        );
        assert!(lost.is_empty() && doubled == 0, "{:#?}", lost.first());
        self.fixture.close("the same run, as the subscriber and the gateways saw it");
    }
}

/// Lets the new version store changes and a refusal, which the old version must be able to read,
/// and then writes enough data to trigger a snapshot.
fn change_and_snapshot(node: &Tern) {
    let change = |path: &str, pointer: &str, value: Value| {
        let mut object = node.call("GET", path, "").1;
        *object.pointer_mut(pointer).unwrap() = value;
        let (status, answer) = node.call("PUT", path, &object.to_string());
        assert_eq!(status, 200, "{path}: {answer}");
    };
    change("/api/gateways/0016c001ff200000", "/gateway/location", json!({"latitude": 52.5}));
    change("/api/device-profiles/load", "/deviceProfile/allowRoaming", json!(true));
    node.ok(&["cluster", "set", "--max-wills", "7"]);
    node.ok(&["mqtt-user", "add", "pumps", "--rule", "allow all plant/#"]);
    refused(node, &["profile", "delete", "load", "--yes"]);
    let account = node.json(&["mqtt-user", "add", "writer", "--all", "--publish"]);
    let config = ClientConfig::new(Version::V5, "writer")
        .account("writer", account["password"].as_str().unwrap())
        .persistent(3_600);
    let mut writer = MqttClient::connect(node.mqtt(), &config);
    writer.subscribe("notes/#", Qos::AtLeastOnce).unwrap();
    writer.cause_a_snapshot();
}

fn there_and_back(leader: Leader, ingress: Ingress) {
    let mut rolling = Rolling::begin(leader, ingress);
    rolling.roll(Build::New);
    if ingress == Ingress::Balancer {
        rolling.go_back_to_a_snapshot();
    }
    rolling.roll(Build::Old);
    rolling.roll(Build::New);
    rolling.finish();
    let title =
        format!("old, new, old, new at {} uplinks/s: leader {leader:?}, {ingress:?}", rolling.rate);
    rolling.close(&title);
}

#[test]
#[ignore = "second tier: needs the released program, which scripts/upgrade.sh builds"]
fn there_and_back_with_the_leader_first() {
    reproduce("upgrade::there_and_back_with_the_leader_first");
    there_and_back(Leader::First, Ingress::Balancer);
}

#[test]
#[ignore = "second tier: needs the released program, which scripts/upgrade.sh builds"]
fn there_and_back_with_the_leader_last() {
    reproduce("upgrade::there_and_back_with_the_leader_last");
    there_and_back(Leader::Last, Ingress::Balancer);
}

#[test]
#[ignore = "second tier: needs the released program, which scripts/upgrade.sh builds"]
fn there_and_back_with_two_gateways() {
    reproduce("upgrade::there_and_back_with_two_gateways");
    there_and_back(Leader::First, Ingress::TwoGateways);
}
