//! Defines the messages that a member uses to find out whether it has lost part of its Raft log.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use crate::raft::types::LogId;

/// A node's Raft term and the position of its last log entry. Values of this type are ordered by
/// term first, and then by last log entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct LogState {
    /// The highest term in which the node has voted or followed a leader.
    #[n(0)]
    pub(crate) term: u64,
    /// Term and index of the last log entry; `None` if the log is empty.
    #[n(1)]
    pub(crate) last: Option<(u64, u64)>,
}

/// Returns a log entry's `(term, index)`. The tuples sort by term and then by index, which is how
/// Raft decides which log is more up to date.
pub(crate) fn log_position(log_id: &LogId) -> (u64, u64) {
    (log_id.committed_leader_id().term, log_id.index())
}

/// A node that suspects that it has lost data queries the other members, and each member sends this
/// response. The response summarises the member's own Raft log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct LogSummary {
    /// The Raft term and the position of the last log entry, as stored on the member's disk.
    #[n(0)]
    pub(crate) log_state: LogState,
    /// Raft ids of the voters, according to the last membership change in the member's log.
    #[n(1)]
    pub(crate) voters: BTreeSet<u64>,
    /// How many times the requesting node has booted. The responding member looks up the
    /// requester's boot count in its own Raft log.
    #[n(2)]
    pub(crate) boots: u64,
    /// Whether the cluster can currently commit log entries without the requesting node.
    #[n(3)]
    pub(crate) can_commit: bool,
}
