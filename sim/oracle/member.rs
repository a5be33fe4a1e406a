//! Defines the simulation events that report changes in cluster membership.

use std::collections::{BTreeMap, BTreeSet};

use store::MemberStatus;

/// A cluster member, as recorded in the replicated state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedMember {
    /// Name of the simulated node, for example `n1`.
    pub node: String,
    /// The member's status.
    pub status: MemberStatus,
    /// The member's boot counter, which increases each time the member boots.
    pub boot: u64,
}

/// A change that concerns the members of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberStep {
    /// A node has learned from the Raft log that a member has booted or has a new status.
    ListedMember {
        /// Index of the last applied log entry.
        index: u64,
        /// All members, keyed by Raft id. Members that have been removed are not included.
        members: BTreeMap<u64, ListedMember>,
    },
    /// A node has applied a Raft log entry that defines the set of voters.
    Voters {
        /// Index of the log entry.
        index: u64,
        /// Raft ids of the voters.
        voters: BTreeSet<u64>,
    },
    /// A node is rejoining the cluster after a network partition, and the leader has told it to
    /// restart. The leader requests a restart only if `cluster.autoheal_mode` is `reboot`. The
    /// string is the node's name.
    Reboots(String),
}
