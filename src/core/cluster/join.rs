//! Implements the rules for the commands `cluster join`, `leave` and `remove`. The rules decide
//! whether a command is allowed and, for `cluster join`, which of the two nodes switches clusters.
//!
//! When one node asks to join another, each sends its status to the other. Both nodes apply the
//! same rules, so they agree on which node switches clusters. Even if two nodes ask to join each
//! other at the same time, only one of them switches to the other's cluster. The joining node moves
//! its old data to a separate folder. A node that holds anything moves only if the operator says
//! so with `--discard-local`. The messages defined in this module are shown to operators.

use crate::identity::{NodeKey, NodeName};

/// Message shown to the operator after a node has joined a cluster.
pub const JOINED: &str = "Join the cluster successfully.";
/// What the operator is told when a cluster has, or is about to have, two voters.
pub const TWO_VOTERS: &str = "two members: while either is away, the other serves devices but \
    commits nothing, so changes wait, and downlinks need a profile with local downlinks; add a \
    third, which can be a small machine that only votes (node.witness)";
/// Message shown to the operator after a node has left the cluster.
pub const LEFT: &str = "Leave the cluster successfully.";
/// Message shown to the operator after a member has been removed.
pub const REMOVED: &str = "Remove the node from cluster successfully.";
/// Message shown to the operator when the target of `cluster join` or `cluster remove` is the node
/// that received the command.
pub const IGNORED: &str = "Ignore.";

/// The status reported by each of the two nodes involved in a `cluster join` command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinStatus {
    /// The node's identity key.
    pub key: NodeKey,
    /// The node's name, for use in messages to operators.
    pub name: NodeName,
    /// Identifier of the node's cluster. A standalone node forms a single-member cluster, so it
    /// also has a cluster identifier.
    pub cluster_id: [u8; 16],
    /// Number of members in the node's cluster, the node included.
    pub members: u32,
    /// What the node's cluster holds, as a list for operators. Empty if it is as it was created.
    pub holds: String,
    /// The cluster from which the node's cluster was restored or recovered.
    pub parent: Option<[u8; 16]>,
    /// Whether the node is in the process of joining another cluster. A node records on disk that
    /// it has started to join a cluster.
    pub is_joining: bool,
    /// Whether the operator passed `--discard-local`, which lets the node give up what it holds.
    pub discard_local: bool,
}

impl JoinStatus {
    /// Returns whether the node's cluster has other members.
    fn is_settled(&self) -> bool {
        self.members > 1
    }

    /// Returns whether the node is standalone and holds nothing.
    fn is_empty(&self) -> bool {
        !self.is_settled() && self.holds.is_empty()
    }

    /// Returns whether one of the two clusters was made from the other, or both from a third.
    pub fn is_related_to(&self, other: &Self) -> bool {
        self.parent == Some(other.cluster_id)
            || other.parent == Some(self.cluster_id)
            || self.parent.is_some() && self.parent == other.parent
    }

    /// Returns whether the operator lets the node move to the cluster of `other`. A member of
    /// several moves only to a related cluster: one of the two must end, node by node, and its last
    /// nodes have no majority that could let them leave.
    fn would_move_to(&self, other: &Self) -> bool {
        self.discard_local && (!self.is_settled() || self.is_related_to(other))
    }
}

/// The result of the command `cluster join`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JoinDecision {
    /// The node was asked to join itself. The operator is shown the message [`IGNORED`].
    Ignore,
    /// The join request is rejected, and both nodes stay in their current clusters.
    Refuse(JoinRefusal),
    /// The remote node moves its data to a separate folder and joins this node's cluster.
    TheyJoinUs,
    /// This node moves its data to a separate folder and joins the remote node's cluster.
    WeJoinThem,
}

/// The reasons why a `cluster join` command can be rejected. The error messages tell the operator
/// how to proceed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinRefusal {
    /// The remote node did not respond.
    #[error("Failed to join the cluster: {{node_down,'{0}'}}")]
    NodeDown(NodeName),
    /// The local and remote nodes already belong to the same cluster.
    #[error("Failed to join the cluster: {{already_in_cluster,'{0}'}}")]
    AlreadyInCluster(NodeName),
    /// The local or the remote node is already in the process of joining a cluster.
    #[error(
        "Failed to join the cluster: '{0}' is joining a cluster at this moment; wait until \
         `tern cluster status` on it shows the end of that, then ask again"
    )]
    Busy(NodeName),
    /// The remote node does not belong to any cluster yet.
    #[error(
        "Failed to join the cluster: '{0}' is starting and has no cluster yet; wait until its \
         /health/ready says 200, then ask again"
    )]
    Starting(NodeName),
    /// The local and remote nodes have the same name but different identity keys.
    #[error(
        "Failed to join the cluster: both nodes are called '{0}'; a name is given once in a \
         cluster: set another node.name on one of them"
    )]
    SameName(NodeName),
    /// The local and remote nodes belong to two different multi-node clusters.
    #[error(
        "Failed to join the cluster: '{ours}' and '{theirs}' are in two clusters of several \
         members; take a node out of its cluster with `tern cluster leave` on it, then let it join"
    )]
    TwoClusters {
        /// Name of this node.
        ours: NodeName,
        /// Name of the remote node.
        theirs: NodeName,
    },
    /// The standalone node holds data, and the other node is a member of several.
    #[error(
        "Failed to join the cluster: '{joiner}' holds {holds}, and '{host}' holds nothing but is \
         in a cluster with others. To keep the data, run `tern cluster leave` on '{host}', and \
         then let it join '{joiner}'. To give the data up, run `tern cluster join {host} \
         --discard-local` on '{joiner}'"
    )]
    JoinerHasData {
        /// Name of the standalone node.
        joiner: NodeName,
        /// What the standalone node holds.
        holds: String,
        /// Name of the node whose cluster the joining node would enter.
        host: NodeName,
    },
    /// Both nodes hold data, so the operator must choose which of them gives it up.
    #[error(
        "Failed to join the cluster: both hold data, and a join sets aside that of one node. \
         '{ours}' holds {we_hold}. '{theirs}' holds {they_hold}. On the node that may lose its \
         data, run `tern cluster join` with the other's name and --discard-local"
    )]
    BothHaveData {
        /// Name of this node.
        ours: NodeName,
        /// What this node's cluster holds.
        we_hold: String,
        /// Name of the remote node.
        theirs: NodeName,
        /// What the remote node's cluster holds.
        they_hold: String,
    },
}

/// Decides the direction of a `cluster join`: this node joins the target's cluster, or the target
/// joins this node's cluster.
///
/// * `asked`: the name of the target node, as typed by the operator.
/// * `us`: the node that received the `cluster join` command. The `them` argument is the target
///   node's status, or `None` if the target did not respond.
pub fn decide_join(asked: &NodeName, us: &JoinStatus, them: Option<&JoinStatus>) -> JoinDecision {
    if *asked == us.name {
        return JoinDecision::Ignore;
    }
    let Some(them) = them else {
        return JoinDecision::Refuse(JoinRefusal::NodeDown(asked.clone()));
    };
    if us.key == them.key {
        return JoinDecision::Ignore;
    }
    if us.cluster_id == them.cluster_id {
        return JoinDecision::Refuse(JoinRefusal::AlreadyInCluster(them.name.clone()));
    }
    // A node that is joining one cluster can neither admit a node nor join another cluster.
    if let Some(busy) = [them, us].into_iter().find(|side| side.is_joining) {
        return JoinDecision::Refuse(JoinRefusal::Busy(busy.name.clone()));
    }
    let smaller_admits = if us.cluster_id < them.cluster_id {
        JoinDecision::TheyJoinUs
    } else {
        JoinDecision::WeJoinThem
    };
    match (us.is_empty(), them.is_empty()) {
        (true, true) => smaller_admits,
        (true, false) => JoinDecision::WeJoinThem,
        (false, true) => JoinDecision::TheyJoinUs,
        (false, false) => match (us.would_move_to(them), them.would_move_to(us)) {
            (true, true) => smaller_admits,
            (true, false) => JoinDecision::WeJoinThem,
            (false, true) => JoinDecision::TheyJoinUs,
            (false, false) => JoinDecision::Refuse(refusal(us, them)),
        },
    }
}

/// Returns the error for a `cluster join` in which neither node may move.
fn refusal(us: &JoinStatus, them: &JoinStatus) -> JoinRefusal {
    let (ours, theirs) = (us.name.clone(), them.name.clone());
    let (we_hold, they_hold) = (us.holds.clone(), them.holds.clone());
    match (us.is_settled(), them.is_settled()) {
        (true, true) if !us.is_related_to(them) => JoinRefusal::TwoClusters { ours, theirs },
        (true, false) if we_hold.is_empty() => {
            JoinRefusal::JoinerHasData { joiner: theirs, holds: they_hold, host: ours }
        }
        (false, true) if they_hold.is_empty() => {
            JoinRefusal::JoinerHasData { joiner: ours, holds: we_hold, host: theirs }
        }
        _ => JoinRefusal::BothHaveData { ours, we_hold, theirs, they_hold },
    }
}

/// The reasons why a `cluster leave` command can be rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LeaveRefusal {
    /// The node is the only member of its cluster.
    #[error("Failed to leave the cluster: node_not_in_cluster")]
    NotInCluster,
}

/// Checks that a node is allowed to leave its cluster, given the cluster's current size
/// (`members`).
pub fn decide_leave(members: u32) -> Result<(), LeaveRefusal> {
    if members > 1 { Ok(()) } else { Err(LeaveRefusal::NotInCluster) }
}

/// The result of the command `cluster remove` (alias `force-leave`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RemoveDecision {
    /// The node was asked to remove itself. The operator is shown the message [`IGNORED`].
    Ignore,
    /// The named node is removed from the cluster.
    Remove,
    /// The command is rejected, and no node is removed.
    Refuse(RemoveRefusal),
}

/// The reasons why a `cluster remove` command can be rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RemoveRefusal {
    /// No member has the name that the operator typed.
    #[error("Failed to remove the node from cluster: {{node_not_in_cluster,'{0}'}}")]
    NotInCluster(NodeName),
}

/// Decides whether a member is removed from the cluster.
///
/// * The argument `us` is the name of the local node, which received the command. `asked`: the name
///   of the node to remove. `is_member`: whether the cluster has a member with the requested name.
pub fn decide_remove(us: &NodeName, asked: &NodeName, is_member: bool) -> RemoveDecision {
    if us == asked {
        return RemoveDecision::Ignore;
    }
    if is_member {
        RemoveDecision::Remove
    } else {
        RemoveDecision::Refuse(RemoveRefusal::NotInCluster(asked.clone()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn name(number: u8) -> NodeName {
        format!("n{number}@host").parse().unwrap()
    }

    fn side(number: u8, members: u32, devices: u64) -> JoinStatus {
        JoinStatus {
            key: NodeKey([number; 32]),
            name: name(number),
            cluster_id: [number; 16],
            members,
            holds: if devices == 0 { String::new() } else { format!("{devices} devices") },
            parent: None,
            is_joining: false,
            discard_local: false,
        }
    }

    fn decide(us: &JoinStatus, them: &JoinStatus) -> JoinDecision {
        decide_join(&them.name, us, Some(them))
    }

    #[test]
    fn the_original_texts_are_said() {
        let (us, them) = (side(1, 1, 0), side(2, 1, 0));
        assert_eq!(decide(&us, &us), JoinDecision::Ignore);
        let text = |verdict| match verdict {
            JoinDecision::Refuse(refusal) => refusal.to_string(),
            JoinDecision::Ignore | JoinDecision::TheyJoinUs | JoinDecision::WeJoinThem => {
                panic!("{verdict:?}")
            }
        };
        let down = decide_join(&name(3), &us, None);
        assert_eq!(text(down), "Failed to join the cluster: {node_down,'n3@host'}");
        let same = JoinStatus { cluster_id: us.cluster_id, ..them };
        let already = "Failed to join the cluster: {already_in_cluster,'n2@host'}";
        assert_eq!(text(decide(&us, &same)), already);
        let alone = decide_leave(1).unwrap_err();
        assert_eq!(alone.to_string(), "Failed to leave the cluster: node_not_in_cluster");
        assert_eq!(decide_leave(2), Ok(()));
        assert_eq!(decide_remove(&name(1), &name(1), true), RemoveDecision::Ignore);
        assert_eq!(decide_remove(&name(1), &name(2), true), RemoveDecision::Remove);
        assert_eq!(
            decide_remove(&name(1), &name(2), false),
            RemoveDecision::Refuse(RemoveRefusal::NotInCluster(name(2)))
        );
    }

    #[test]
    fn the_other_key_under_another_name_is_still_this_node() {
        let us = side(1, 1, 0);
        assert_eq!(decide(&us, &JoinStatus { name: name(7), ..us.clone() }), JoinDecision::Ignore);
        assert_eq!(decide_join(&name(1), &us, None), JoinDecision::Ignore);
    }

    /// Each test case begins with two `(members, devices)` pairs, one for each node's cluster. The
    /// third value is the expected result of running `cluster join` on the first node.
    #[test]
    fn the_side_with_something_to_lose_stays() {
        let cases = [
            ((1, 0), (1, 0), Ok(JoinDecision::TheyJoinUs)),
            ((1, 0), (1, 5), Ok(JoinDecision::WeJoinThem)),
            ((1, 5), (1, 0), Ok(JoinDecision::TheyJoinUs)),
            ((1, 0), (3, 0), Ok(JoinDecision::WeJoinThem)),
            ((3, 0), (1, 0), Ok(JoinDecision::TheyJoinUs)),
            ((1, 5), (1, 7), Err("'n1@host' holds 5 devices. 'n2@host' holds 7 devices.")),
            ((1, 5), (3, 7), Err("both hold data")),
            ((3, 5), (1, 7), Err("both hold data")),
            ((1, 5), (3, 0), Err("on 'n1@host'")),
            ((3, 0), (1, 5), Err("on 'n2@host'")),
            ((3, 0), (2, 0), Err("`tern cluster leave`")),
            ((3, 5), (2, 7), Err("`tern cluster leave`")),
        ];
        for (ours, theirs, expected) in cases {
            let verdict = decide(&side(1, ours.0, ours.1), &side(2, theirs.0, theirs.1));
            match (expected, &verdict) {
                (Ok(expected), _) => assert_eq!(verdict, expected, "{ours:?} {theirs:?}"),
                (Err(part), JoinDecision::Refuse(refusal)) => {
                    assert!(refusal.to_string().contains(part), "{ours:?} {theirs:?}: {refusal}");
                }
                (Err(_), _) => panic!("{ours:?} {theirs:?}: {verdict:?}"),
            }
        }
    }

    #[test]
    fn the_operator_may_give_up_the_local_devices() {
        let discarding = |side: JoinStatus| JoinStatus { discard_local: true, ..side };
        let (us, them) = (discarding(side(1, 1, 5)), side(2, 1, 7));
        assert_eq!(decide(&us, &them), JoinDecision::WeJoinThem);
        assert_eq!(decide(&us, &side(2, 3, 0)), JoinDecision::WeJoinThem);
        // A node that switches clusters loses its registered devices. The remote node has no
        // devices to lose, so it joins this node's cluster. `--discard-local` has no effect here,
        // because only the joining node discards its data.
        assert_eq!(decide(&us, &side(2, 1, 0)), JoinDecision::TheyJoinUs);
        let members = decide(&discarding(side(1, 3, 5)), &them);
        assert!(matches!(members, JoinDecision::Refuse(JoinRefusal::BothHaveData { .. })));
    }

    #[test]
    fn a_member_of_several_may_give_up_its_cluster_for_a_related_one() {
        let old = side(1, 3, 5);
        let recovered = JoinStatus { parent: Some(old.cluster_id), ..side(2, 2, 5) };
        for (us, them) in [(&old, &recovered), (&recovered, &old)] {
            let unasked = decide(us, them);
            assert!(matches!(unasked, JoinDecision::Refuse(JoinRefusal::BothHaveData { .. })));
            let us = JoinStatus { discard_local: true, ..us.clone() };
            assert_eq!(decide(&us, them), JoinDecision::WeJoinThem);
        }
    }

    #[test]
    fn who_is_joining_admits_nobody() {
        let busy = JoinStatus { is_joining: true, ..side(2, 1, 0) };
        let refused = JoinDecision::Refuse(JoinRefusal::Busy(name(2)));
        assert_eq!(decide(&side(1, 1, 0), &busy), refused);
        assert_eq!(decide(&busy, &side(1, 1, 0)), refused);
    }

    fn any_side(number: u8) -> impl Strategy<Value = JoinStatus> {
        (1..4_u32, 0..3_u64, any::<bool>(), any::<bool>(), 0..3_u8).prop_map(
            move |(members, devices, is_joining, discard_local, cluster)| JoinStatus {
                is_joining,
                discard_local,
                cluster_id: [cluster; 16],
                ..side(number, members, devices)
            },
        )
    }

    proptest! {
        #[test]
        fn both_sides_come_to_one_verdict(a in any_side(1), b in any_side(2)) {
            let (seen_by_a, seen_by_b) = (decide(&a, &b), decide(&b, &a));
            match seen_by_a {
                JoinDecision::Ignore => prop_assert!(false, "two keys"),
                JoinDecision::Refuse(_) => {
                    prop_assert!(matches!(seen_by_b, JoinDecision::Refuse(_)));
                }
                JoinDecision::TheyJoinUs => prop_assert_eq!(seen_by_b, JoinDecision::WeJoinThem),
                JoinDecision::WeJoinThem => {
                    prop_assert_eq!(seen_by_b, JoinDecision::TheyJoinUs);
                    prop_assert_eq!(a.members, 1, "a member of several never moves");
                    prop_assert!(a.holds.is_empty() || a.discard_local);
                }
            }
        }
    }
}
