//! Detects network partitions. Each node reports which peers it can hear, and this module combines
//! the reports.

use std::collections::{BTreeMap, BTreeSet};

use crate::RaftId;

/// The connectivity reports, keyed by sender. Each node reports the set of members from which it
/// receives messages. A node is always considered to be connected to itself.
pub type Views = BTreeMap<RaftId, BTreeSet<RaftId>>;

/// Describes how network partitions have divided a cluster into groups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partitions {
    /// The fully connected groups of nodes. Within a group, every node can communicate with every
    /// other node. A node can belong to more than one group. The largest group comes first.
    pub cliques: Vec<BTreeSet<RaftId>>,
    /// The members that no node reports as reachable. These unreachable members might be down, or
    /// might be on the other side of a network partition.
    pub unreachable: BTreeSet<RaftId>,
}

impl Partitions {
    /// Returns whether all members can communicate with each other.
    pub fn are_whole(&self) -> bool {
        self.unreachable.is_empty() && self.cliques.len() <= 1
    }
}

/// Splits the members into fully connected groups. Within a group, every member can communicate
/// with every other member.
///
/// * `members`: all members of the cluster, at most nine.
pub fn partitions(members: &BTreeSet<RaftId>, views: &Views) -> Partitions {
    let hears = |one: RaftId, other: RaftId| {
        let says = |by: RaftId, of: RaftId| views.get(&by).map(|reached| reached.contains(&of));
        match (says(one, other), says(other, one)) {
            (Some(one), Some(other)) => one && other,
            (Some(only), None) | (None, Some(only)) => only,
            (None, None) => false,
        }
    };
    let is_reached = |id: &RaftId| views.contains_key(id) || views.values().any(|v| v.contains(id));
    let (reached, unreachable): (Vec<_>, Vec<_>) = members.iter().copied().partition(is_reached);
    let mut cliques: Vec<BTreeSet<RaftId>> = Vec::new();
    // A cluster has at most nine members, so checking every subset by brute force is cheap enough.
    for set in (1_u32..1 << reached.len().min(16)).rev() {
        let chosen = reached.iter().enumerate().filter(|(at, _)| set >> at & 1 == 1);
        let group: BTreeSet<RaftId> = chosen.map(|(_, id)| *id).collect();
        let is_clique = group.iter().all(|a| group.iter().all(|b| a == b || hears(*a, *b)));
        if is_clique {
            cliques.push(group);
        }
    }
    let all = cliques.clone();
    cliques.retain(|one| !all.iter().any(|other| other != one && one.is_subset(other)));
    cliques.sort_by(|one, other| other.len().cmp(&one.len()).then_with(|| one.cmp(other)));
    Partitions { cliques, unreachable: unreachable.into_iter().collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Computes the network partitions for a test case. The first element of `views` lists the
    /// members that node 1 can reach, the second element is for node 2, and so on.
    fn of(count: u64, views: &[&[RaftId]]) -> (Vec<Vec<RaftId>>, Vec<RaftId>) {
        let views = (1..).zip(views).filter(|(_, reached)| !reached.is_empty());
        let views = views.map(|(id, reached)| (id, reached.iter().copied().collect())).collect();
        let Partitions { cliques, unreachable } = partitions(&(1..=count).collect(), &views);
        let lists = cliques.into_iter().map(|one| one.into_iter().collect()).collect();
        (lists, unreachable.into_iter().collect())
    }

    #[test]
    fn a_whole_cluster_is_one_group() {
        assert_eq!(of(3, &[&[1, 2, 3], &[1, 2, 3], &[1, 2, 3]]), (vec![vec![1, 2, 3]], vec![]));
        assert_eq!(of(1, &[&[1]]), (vec![vec![1]], vec![]));
    }

    #[test]
    fn each_side_sees_itself_and_those_that_it_misses() {
        assert_eq!(of(3, &[&[1, 2], &[1, 2]]), (vec![vec![1, 2]], vec![3]));
        assert_eq!(of(3, &[&[], &[], &[3]]), (vec![vec![3]], vec![1, 2]));
    }

    #[test]
    fn a_single_broken_link_and_a_bridge_give_overlapping_groups() {
        let line = of(4, &[&[1, 2, 3, 4], &[1, 2, 3, 4], &[1, 2, 3], &[1, 2, 4]]);
        assert_eq!(line, (vec![vec![1, 2, 3], vec![1, 2, 4]], vec![]));
        let bridge = of(3, &[&[1, 2], &[1, 2, 3], &[2, 3]]);
        assert_eq!(bridge, (vec![vec![1, 2], vec![2, 3]], vec![]));
    }

    #[test]
    fn one_way_is_no_way() {
        let one_way = of(3, &[&[1, 2, 3], &[1, 2, 3], &[2, 3]]);
        assert_eq!(one_way, (vec![vec![1, 2], vec![2, 3]], vec![]));
    }
}
