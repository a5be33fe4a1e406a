//! Runs a model checker over every possible order of events in the creation of a three-node
//! cluster. The model uses the production Paxos code.
//!
//! The model consists of three nodes, all of which vote. A message can be delivered after any
//! delay, several times, or never. A disk write can be delayed, and is lost if the node crashes
//! before the write completes. A crashed node restarts with the content of its disk. The number of
//! Paxos ballots and crashes is bounded, so that the state space is finite.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stateright::{Checker, Model, Property};

use super::paxos::{Output, Paxos};
use super::{Ballot, BootstrapRecord, Message};
use crate::identity::NodeKey;

const NODES: u8 = 3;
const MAJORITY: usize = 2;

fn key(node: u8) -> NodeKey {
    NodeKey([node; 32])
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Node {
    paxos: Paxos,
    disk: Option<Vec<u8>>,
    /// The latest write, if the disk has not finished it yet.
    writing: Option<(u64, Vec<u8>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    nodes: BTreeMap<NodeKey, Arc<Node>>,
    /// All messages that were ever sent, each with sender and receiver.
    sent: BTreeSet<(NodeKey, NodeKey, Arc<Message>)>,
    /// Every value that any node has ever regarded as chosen by Paxos.
    decided: BTreeSet<BootstrapRecord>,
    ballots_left: u8,
    crashes_left: u8,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Event {
    Begin(NodeKey),
    Crash(NodeKey),
    Deliver(NodeKey, NodeKey, Arc<Message>),
    Propose(NodeKey),
    Synced(NodeKey),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Disk {
    /// A deliberately buggy disk, which acknowledges a write before the data is durable. With this
    /// buggy disk, a crash can make a node forget a Paxos promise that it has already sent.
    Lies,
    /// A disk that completes each write before the node continues.
    Quick,
    /// A disk on which a write can stay pending for an arbitrarily long time.
    Slow,
}

impl Node {
    fn sync(&mut self) {
        if let Some((token, bytes)) = self.writing.take() {
            self.disk = Some(bytes);
            self.paxos.persisted(token);
        }
    }
}

#[derive(Clone, Debug)]
struct BootstrapModel {
    ballots: u8,
    crashes: u8,
    disk: Disk,
    /// The nodes that act as Paxos proposers in this model. `mortals` lists the nodes that the
    /// model checker is allowed to crash.
    proposers: &'static [u8],
    mortals: &'static [u8],
}

impl BootstrapModel {
    /// Performs the disk writes and sends the messages that the given node has queued.
    fn drain(&self, world: &mut World, at: NodeKey) {
        let World { nodes, sent, decided, .. } = world;
        let Some(node) = nodes.get_mut(&at).map(Arc::make_mut) else { return };
        while let Some(output) = node.paxos.poll_output() {
            match output {
                Output::Decided(record) => drop(decided.insert(record)),
                Output::Persist { token, bytes } => {
                    node.writing = Some((token, bytes));
                    match self.disk {
                        Disk::Lies => node.paxos.persisted(token),
                        Disk::Slow if self.mortals.contains(&at.0[0]) => {}
                        Disk::Quick | Disk::Slow => node.sync(),
                    }
                }
                // The model drops `Reject` and `Decided` messages to keep the state space small.
                // Ignoring `Reject` messages does not affect safety, because they only let a
                // proposer give up a ballot sooner. `Decided` messages only spread the Paxos
                // result, and the model checker reads that result directly from each node's state.
                Output::Send {
                    message: Message::Reject { .. } | Message::Decided { .. }, ..
                } => {}
                Output::Send { to, message } => drop(sent.insert((at, to, message.into()))),
            }
        }
        decided.extend(node.paxos.acceptor().decided.clone());
    }
}

impl Model for BootstrapModel {
    type State = World;
    type Action = Event;

    fn init_states(&self) -> Vec<World> {
        let fresh = |node| {
            let paxos = Paxos::new(key(node), MAJORITY, None).unwrap();
            (key(node), Arc::new(Node { paxos, disk: None, writing: None }))
        };
        vec![World {
            nodes: (1..=NODES).map(fresh).collect(),
            sent: BTreeSet::new(),
            decided: BTreeSet::new(),
            ballots_left: self.ballots,
            crashes_left: self.crashes,
        }]
    }

    fn actions(&self, world: &World, events: &mut Vec<Event>) {
        for (key, node) in &world.nodes {
            if world.ballots_left > 0 && self.proposers.contains(&key.0[0]) {
                events.push(Event::Begin(*key));
            }
            if world.crashes_left > 0 && self.mortals.contains(&key.0[0]) {
                events.push(Event::Crash(*key));
            }
            if node.paxos.promisers().is_some() {
                events.push(Event::Propose(*key));
            }
            events.extend(node.writing.as_ref().map(|_| Event::Synced(*key)));
        }
        let deliveries = world.sent.iter().cloned();
        events.extend(deliveries.map(|(from, to, message)| Event::Deliver(from, to, message)));
    }

    fn next_state(&self, last: &World, event: Event) -> Option<World> {
        let mut world = last.clone();
        let at = match &event {
            Event::Begin(at) | Event::Crash(at) | Event::Propose(at) | Event::Synced(at) => *at,
            Event::Deliver(_, to, _) => *to,
        };
        let node = world.nodes.get_mut(&at).map(Arc::make_mut)?;
        match event {
            Event::Begin(_) => {
                world.ballots_left -= 1;
                let peers = (1..=NODES).map(key).filter(|peer| *peer != at).collect();
                node.paxos.begin(peers);
            }
            Event::Crash(_) => {
                world.crashes_left -= 1;
                node.writing = None;
                node.paxos = Paxos::new(at, MAJORITY, node.disk.as_deref()).unwrap();
            }
            Event::Deliver(from, _, message) => {
                node.paxos.handle_message(from, Message::clone(&message));
            }
            Event::Propose(_) => {
                let ballot = node.paxos.acceptor().promised?;
                node.paxos.propose(record(ballot));
            }
            Event::Synced(_) => node.sync(),
        }
        self.drain(&mut world, at);
        (world != *last).then_some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("one bootstrap record", |_, world: &World| world.decided.len() <= 1),
            Property::sometimes("a bootstrap", |_, world: &World| !world.decided.is_empty()),
        ]
    }
}

/// Returns a distinct proposal value for each Paxos ballot, so that the model checker notices if
/// two ballots choose conflicting values.
fn record(ballot: Ballot) -> BootstrapRecord {
    let cluster_id = [ballot.by.0[0]; 16];
    BootstrapRecord {
        cluster_id,
        voters: Vec::new(),
        sealed_key: ballot.round.to_le_bytes().to_vec(),
    }
}

/// Creates a model in which at most two Paxos ballots are started and at most one node crash
/// occurs. `mortals` lists the nodes that are allowed to crash.
fn model(disk: Disk, mortals: &'static [u8]) -> BootstrapModel {
    BootstrapModel { ballots: 2, crashes: 1, disk, proposers: &[1, 3], mortals }
}

fn explore(disk: Disk, mortals: &'static [u8]) {
    let checker = model(disk, mortals).checker().threads(2).spawn_bfs().join();
    assert!(checker.is_done() && checker.unique_state_count() > 10_000);
    checker.assert_properties();
}

#[test]
fn no_order_of_events_creates_two_clusters() {
    explore(Disk::Quick, &[1, 2, 3]);
    // Each run picks one node, gives it a slow disk, and allows it to crash. Giving the other nodes
    // slow disks too would not test anything new. Unless a node crashes, a slow disk has the same
    // effect as a slow network, and the model checker already tries every network delay.
    for mortals in [&[1][..], &[2], &[3]] {
        explore(Disk::Slow, mortals);
    }
}

#[test]
fn a_promise_that_leaves_before_it_is_written_creates_two() {
    let checker = model(Disk::Lies, &[2]).checker().spawn_dfs().join();
    let path =
        checker.discovery("one bootstrap record").expect("the checker finds the planted bug");
    assert!(path.into_actions().contains(&Event::Crash(key(2))));
}
