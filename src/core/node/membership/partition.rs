//! Detects network partitions. Each node reports which members it can reach, and combines the other
//! nodes' reports into a view of the whole cluster's connectivity.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Now, WallTime};
use cluster::partition::{Partitions, Views, partitions};
use mac::NodeId;
use reports::{Autoheal, PartitionInfo, PartitionView};
use store::limits::MEMBERS_MAX;

use crate::context::Context;
use crate::membership::rules::HealMode;
use crate::peers::PeerMessage;

/// Tracks the connectivity between cluster members, in order to detect network partitions.
#[derive(Debug, Default)]
pub(crate) struct Partition {
    /// Each peer's most recently reported list of reachable members. Reports from nodes that are
    /// not known members are stored too, because a booting node can receive reports before it has
    /// loaded the member list.
    others: BTreeMap<NodeId, BTreeSet<NodeId>>,
    /// The list of reachable members in this node's most recent report to its peers.
    reported: BTreeSet<NodeId>,
    /// The time at which the current network partition was first noticed; `None` if all members can
    /// reach each other.
    since: Option<WallTime>,
}

/// This node's view of the network connectivity between the cluster's members.
#[derive(Clone, Copy)]
pub(crate) struct Connectivity<'a> {
    cx: &'a Context,
    partition: &'a Partition,
}

impl Connectivity<'_> {
    /// Returns the members that this node can reach, including itself.
    fn reachable(&self) -> BTreeSet<NodeId> {
        let live = self.cx.state.live_members().map(|(id, _)| id);
        live.filter(|id| *id == self.cx.node || self.cx.peers.is_connected(*id)).collect()
    }

    fn views(&self) -> Views {
        let ids = |nodes: &BTreeSet<NodeId>| nodes.iter().map(|id| id.0).collect();
        let reachable = self.reachable();
        let others = self.partition.others.iter().filter(|(id, _)| reachable.contains(id));
        let others = others.map(|(id, reachable)| (id.0, ids(reachable)));
        others.chain([(self.cx.node.0, ids(&reachable))]).collect()
    }

    fn sides(&self) -> Partitions {
        let members = self.cx.state.live_members().map(|(id, _)| id.0).collect();
        partitions(&members, &self.views())
    }

    /// Returns a description of the cluster's network connectivity, for display to operators.
    pub(crate) fn info(&self) -> PartitionInfo {
        let name = |id: &u64| {
            let member = self.cx.state.member(NodeId(*id));
            member.map_or_else(|| id.to_string(), |member| member.identity.name.clone())
        };
        let names = |ids: &BTreeSet<u64>| ids.iter().map(name).collect::<Vec<_>>();
        let Partitions { cliques, unreachable } = self.sides();
        let leader = self.cx.leader.map(|id| id.0);
        let majority = cliques.iter().find(|one| leader.is_some_and(|id| one.contains(&id)));
        let view = |(id, reachable): (&u64, &BTreeSet<u64>)| PartitionView {
            name: name(id),
            node_id: *id,
            hears: names(reachable),
        };
        PartitionInfo {
            partitioned: self.partition.since.is_some(),
            since: self.partition.since,
            reporter: name(&self.cx.node.0),
            views: self.views().iter().map(view).collect(),
            cliques: cliques.iter().map(names).collect(),
            unheard: names(&unreachable),
            majority: majority.map(names).unwrap_or_default(),
            coordinator: leader.as_ref().map(name),
            autoheal: match (self.cx.rules.autoheal, self.cx.rules.heal_mode) {
                (None, _) => Autoheal::Off,
                (Some(_), HealMode::Merge) => Autoheal::Merge,
                (Some(_), HealMode::Reboot) => Autoheal::Reboot,
            },
        }
    }
}

impl Partition {
    pub(crate) fn connectivity<'a>(&'a self, cx: &'a Context) -> Connectivity<'a> {
        Connectivity { cx, partition: self }
    }

    /// Sends this node's list of reachable members to the other nodes, if the list has changed.
    pub(crate) fn report_reachable(&mut self, cx: &mut Context, now: Now) {
        let reachable = self.connectivity(cx).reachable();
        if reachable != self.reported {
            self.reported.clone_from(&reachable);
            cx.peers.broadcast(&PeerMessage::Reachable { nodes: reachable.into_iter().collect() });
        }
        let is_whole = self.connectivity(cx).sides().are_whole();
        let since = self.since.unwrap_or(now.wall);
        self.since = (!is_whole).then_some(since);
    }

    /// Sends this node's list of reachable members to a node that has just connected.
    pub(crate) fn report_reachable_to(&self, cx: &mut Context, node: NodeId) {
        let nodes = self.connectivity(cx).reachable().into_iter().collect();
        cx.peers.send(node, PeerMessage::Reachable { nodes });
    }

    pub(crate) fn handle_reachable(
        &mut self,
        cx: &mut Context,
        now: Now,
        from: NodeId,
        nodes: Vec<NodeId>,
    ) {
        if self.others.len() >= MEMBERS_MAX {
            let reachable = self.connectivity(cx).reachable();
            self.others.retain(|id, _| reachable.contains(id));
        }
        self.others.insert(from, nodes.into_iter().collect());
        self.report_reachable(cx, now);
    }
}
