//! Detects network partitions. Each node reports which members it can reach, and combines the other
//! nodes' reports into a view of the whole cluster's connectivity.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Now, WallTime};
use cluster::partition::{Sides, Views, sides};
use mac::NodeId;
use store::State;
use store::limits::MEMBERS_MAX;

use crate::api::wire::{Autoheal, PartitionInfo, PartitionView};
use crate::machine::Node;
use crate::peers::{PeerMessage, Peers};
use crate::rules::{HealMode, Rules};

/// Tracks the connectivity between cluster members, in order to detect network partitions.
#[derive(Debug, Default)]
pub(crate) struct Partition {
    /// Each peer's most recently reported list of reachable members. Reports from nodes that are
    /// not known members are stored too, because a booting node can receive reports before it has
    /// loaded the member list.
    others: BTreeMap<NodeId, BTreeSet<NodeId>>,
    /// The list of reachable members in this node's most recent report to its peers.
    told: BTreeSet<NodeId>,
    /// The time at which the current network partition was first noticed; `None` if all members can
    /// reach each other.
    since: Option<WallTime>,
}

/// This node's view of the network connectivity between the cluster's members.
#[derive(Clone, Copy)]
pub(crate) struct Picture<'a> {
    pub(crate) node: NodeId,
    pub(crate) state: &'a State,
    pub(crate) peers: &'a Peers,
    pub(crate) partition: &'a Partition,
    pub(crate) leader: Option<NodeId>,
    pub(crate) rules: Rules,
}

impl Picture<'_> {
    /// Returns the members that this node can reach, including itself.
    fn heard(&self) -> BTreeSet<NodeId> {
        let live = self.state.live_members().map(|(id, _)| id);
        live.filter(|id| *id == self.node || self.peers.is_within_reach(*id)).collect()
    }

    fn views(&self) -> Views {
        let ids = |nodes: &BTreeSet<NodeId>| nodes.iter().map(|id| id.0).collect();
        let heard = self.heard();
        let others = self.partition.others.iter().filter(|(id, _)| heard.contains(id));
        let others = others.map(|(id, heard)| (id.0, ids(heard)));
        others.chain([(self.node.0, ids(&heard))]).collect()
    }

    fn sides(&self) -> Sides {
        let members = self.state.live_members().map(|(id, _)| id.0).collect();
        sides(&members, &self.views())
    }

    /// Returns a description of the cluster's network connectivity, for display to operators.
    pub(crate) fn info(&self) -> PartitionInfo {
        let name = |id: &u64| {
            let member = self.state.member(NodeId(*id));
            member.map_or_else(|| id.to_string(), |member| member.plate.name.clone())
        };
        let names = |ids: &BTreeSet<u64>| ids.iter().map(name).collect::<Vec<_>>();
        let Sides { cliques, unheard } = self.sides();
        let leader = self.leader.map(|id| id.0);
        let majority = cliques.iter().find(|one| leader.is_some_and(|id| one.contains(&id)));
        let view = |(id, heard): (&u64, &BTreeSet<u64>)| PartitionView {
            name: name(id),
            node_id: *id,
            hears: names(heard),
        };
        PartitionInfo {
            partitioned: self.partition.since.is_some(),
            since: self.partition.since,
            reporter: name(&self.node.0),
            views: self.views().iter().map(view).collect(),
            cliques: cliques.iter().map(names).collect(),
            unheard: names(&unheard),
            majority: majority.map(names).unwrap_or_default(),
            coordinator: leader.as_ref().map(name),
            autoheal: match (self.rules.autoheal, self.rules.heal_mode) {
                (None, _) => Autoheal::Off,
                (Some(_), HealMode::Merge) => Autoheal::Merge,
                (Some(_), HealMode::Reboot) => Autoheal::Reboot,
            },
        }
    }
}

impl Node {
    fn picture(&self) -> Picture<'_> {
        let Self { node, state, peers, partition, leader, rules, .. } = self;
        Picture { node: *node, state, peers, partition, leader: *leader, rules: *rules }
    }

    /// Sends this node's list of reachable members to the other nodes, if the list has changed.
    pub(crate) fn tell_hearing(&mut self, now: Now) {
        let heard = self.picture().heard();
        if heard != self.partition.told {
            self.partition.told.clone_from(&heard);
            self.peers.tell_all(&PeerMessage::Hears { nodes: heard.into_iter().collect() });
        }
        let is_whole = self.picture().sides().are_whole();
        let since = self.partition.since.unwrap_or(now.wall);
        self.partition.since = (!is_whole).then_some(since);
    }

    /// Sends this node's list of reachable members to a node that has just connected.
    pub(crate) fn tell_hearing_to(&mut self, node: NodeId) {
        let nodes = self.picture().heard().into_iter().collect();
        self.peers.tell(node, PeerMessage::Hears { nodes });
    }

    pub(crate) fn handle_hears(&mut self, now: Now, from: NodeId, nodes: Vec<NodeId>) {
        if self.partition.others.len() >= MEMBERS_MAX {
            let heard = self.picture().heard();
            self.partition.others.retain(|id, _| heard.contains(id));
        }
        self.partition.others.insert(from, nodes.into_iter().collect());
        self.tell_hearing(now);
    }
}
