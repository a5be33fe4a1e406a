//! Defines what the simulator observes of a node's Raft data.

/// A change to a node's Raft log, its vote or its state machine. The simulator detects these
/// changes by watching the node's disk and state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RaftStep {
    /// The node has started with this Raft id.
    Started(u64),
    /// The node has written a Raft vote to its disk.
    Voted {
        /// Term of the vote.
        term: u64,
        /// Raft id of the candidate that the node voted for.
        leader: u64,
        /// True if the candidate has won the election.
        elected: bool,
    },
    /// The node failed to write its latest vote to disk, so its previous vote remains in effect.
    Unvoted,
    /// The node has written an entry to its copy of the log. The new entry replaces all older
    /// entries with the same or a higher index.
    Stored {
        /// Index of the log entry.
        index: u64,
        /// Term of the leader that created the entry.
        term: u64,
        /// Hash of the complete log entry, as stored on the disk.
        hash: u64,
    },
    /// The node has removed the log entry with this index and all later entries.
    Cut(u64),
    /// The node has removed the log entry with this index and all earlier entries.
    Purged(u64),
    /// The node has a new snapshot, which covers the log up to this index.
    Snapshot(u64),
    /// The node has applied a log entry to its state machine.
    Applied {
        /// Index of the log entry.
        index: u64,
        /// Term of the leader that created the entry.
        term: u64,
        /// Hash of the content of the log entry.
        hash: u64,
    },
    /// The node has restored its state machine from a snapshot that covers the log up to this
    /// index.
    Restored(u64),
    /// The simulator has computed a hash of the node's state.
    State {
        /// Index of the last log entry that the node has applied.
        index: u64,
        /// Hash of the node's complete state.
        hash: [u8; 32],
    },
    /// The node's disk has been wiped.
    Wiped,
    /// A copy is made of the node's disk.
    DiskCopied,
    /// The node's disk is set back to that copy.
    DiskSetBack,
}
