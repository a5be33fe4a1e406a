//! Detects network partitions. Each node reports which peers it can hear, and this module combines
//! the reports.

use std::collections::{BTreeMap, BTreeSet};

use crate::RaftId;

/// The connectivity reports, keyed by sender. Each node reports the set of members from which it
/// receives messages. A node is always considered to be connected to itself.
pub type Views = BTreeMap<RaftId, BTreeSet<RaftId>>;

type Set = BTreeSet<RaftId>;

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
/// * `members`: all members of the cluster, with and without a vote.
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
    let (reached, unreachable): (Set, Set) = members.iter().copied().partition(is_reached);
    let heard_by =
        |one| reached.iter().copied().filter(|id| *id != one && hears(one, *id)).collect();
    let links: Views = reached.iter().map(|one| (*one, heard_by(*one))).collect();
    let mut cliques = Vec::new();
    extend_clique(&links, Set::new(), (reached, Set::new()), &mut cliques);
    cliques.sort_by(|one, other| other.len().cmp(&one.len()).then_with(|| one.cmp(other)));
    Partitions { cliques, unreachable }
}

/// Finds the maximal cliques that contain `clique`, some of `open`, and none of `done`. This is the
/// algorithm of Bron and Kerbosch with a pivot, which takes one step for each member of a whole
/// cluster.
fn extend_clique(links: &Views, clique: Set, (mut open, mut done): (Set, Set), all: &mut Vec<Set>) {
    let pivot = open.union(&done).max_by_key(|id| links[*id].intersection(&open).count());
    let Some(pivot) = pivot else {
        return all.extend((!clique.is_empty()).then_some(clique));
    };
    for id in &open - &links[pivot] {
        let rest = (&open & &links[&id], &done & &links[&id]);
        extend_clique(links, &clique | &Set::from([id]), rest, all);
        open.remove(&id);
        done.insert(id);
    }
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

    #[test]
    fn nine_voters_and_sixteen_members_in_ram_are_one_side_or_two() {
        let all: Vec<RaftId> = (1..=25).collect();
        assert_eq!(of(25, &[&all[..]; 25]), (vec![all.clone()], vec![]));
        let (many, few) = all.split_at(18);
        let views = [vec![many; 18], vec![few; 7]].concat();
        assert_eq!(of(25, &views), (vec![many.to_vec(), few.to_vec()], vec![]));
    }
}
