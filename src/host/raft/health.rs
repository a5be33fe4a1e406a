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
        /// The error text of openraft.
        text: String,
    },
}

/// The reason why a proposal has no reply.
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
    /// The replicated log has stopped, and nothing was written.
    #[error("stopped: {text}")]
    Stopped {
        /// The reason why the log has stopped.
        text: String,
    },
    /// The log has accepted the proposal, but the outcome is not known. The log might have decided
    /// the proposal, or might decide it later. A command that can be proposed again must carry an
    /// id, so that the state machine recognises the repetition.
    #[error("outcome unknown")]
    Unknown,
}

/// Describes whether the replicated log works.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Standing {
    /// The log works. A decision is possible only if [`Health::leader`] names a leader.
    Running,
    /// The disk is full. The log starts again by itself when there is free space.
    Full,
    /// The log has stopped permanently.
    Stopped {
        /// The reason why the log has stopped, as text for operators.
        text: String,
    },
}

/// The state of the replicated log. Readers see only the latest value, so they can miss
/// intermediate states.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    /// Whether the replicated log works.
    pub standing: Standing,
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
