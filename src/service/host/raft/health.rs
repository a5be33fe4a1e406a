//! The status and the errors that the Raft log reports to its callers.

use super::transfer::Transfer;
use crate::storage::StorageError;

/// The reason why the replicated log could not start.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConsensusError {
    /// Reading or writing the storage failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// openraft did not start.
    #[error("consensus: {text}")]
    Raft {
        /// The error message from openraft.
        text: String,
    },
}

/// The reason why a proposal did not produce a reply from the state machine.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Another member is the leader, and nothing was written to the log.
    #[error("not the leader")]
    NotLeader {
        /// Raft id of the leader.
        leader: u64,
    },
    /// There is no leader, or the leader has not yet received answers from a quorum. Nothing was
    /// written to the log. The caller should propose the command again.
    #[error("no quorum")]
    NoQuorum,
    /// The disk is full or nearly full, and nothing was written to the log.
    #[error("disk full: writes are refused until there is room")]
    Full,
    /// The command is too large, and nothing was written to the log.
    #[error("command of {bytes} bytes, {limit} at most")]
    TooLarge {
        /// Size of the command in bytes.
        bytes: usize,
        /// Maximum size of a command in bytes.
        limit: usize,
    },
    /// Raft has stopped on this node, so the proposal was not written to the log.
    #[error("stopped: {text}")]
    Stopped {
        /// The reason why Raft has stopped on this node.
        text: String,
    },
    /// The proposal was submitted to Raft, but this node cannot tell whether the proposal will take
    /// effect. The proposal might already be committed, or might be committed later. If the caller
    /// might retry a command, the command must carry an id, so that the state machine can detect
    /// the duplicate.
    #[error("outcome unknown")]
    Unknown,
}

/// Whether Raft is running on this node, is paused because the disk is full, or has stopped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RaftStatus {
    /// Raft is running on this node. Proposals can be committed only while [`Health::leader`] names
    /// a leader.
    Running,
    /// Raft is paused because the disk is full. It restarts automatically when disk space becomes
    /// available.
    Full,
    /// Raft has stopped permanently on this node.
    Stopped {
        /// A message for operators that explains why Raft has stopped on this node.
        text: String,
    },
}

/// The state of the replicated log. Readers see only the latest value, so they can miss
/// intermediate states.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    /// Whether Raft is running on this node, is paused because the disk is full, or has stopped.
    pub status: RaftStatus,
    /// Raft id of this node.
    pub id: u64,
    /// Raft id of the current leader, if this node knows one.
    pub leader: Option<u64>,
    /// Current Raft term.
    pub term: u64,
    /// Index of the last entry in the log.
    pub last_log: Option<u64>,
    /// Index of the last log entry that this node has applied.
    pub applied: Option<u64>,
    /// Index of the last log entry that the latest snapshot includes.
    pub snapshot: Option<u64>,
    /// Progress of the snapshot that this node is receiving from the leader, if there is one.
    pub receiving: Option<Transfer>,
}
