//! Why a proposal got no reply from the replicated state.

/// The reason why a Raft proposal failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposalError {
    /// The cluster has no quorum or no leader. The proposal was not appended to the Raft log, so it
    /// is safe to retry.
    #[error("no quorum: this cannot be committed now")]
    NoQuorum,
    /// The disk is full, so the proposal was not written.
    #[error("the disk is full: nothing can be written until space is freed")]
    DiskFull,
    /// The proposal exceeds the maximum size of a Raft log entry.
    #[error("too large for the Raft log")]
    TooLarge,
    /// It is unknown whether the proposal was appended to the Raft log. The cluster might still
    /// commit the proposal, so callers must not treat it as rejected.
    #[error("the outcome is not known")]
    Unknown,
    /// The node is shutting down.
    #[error("the node is stopping")]
    Stopping,
}

impl ProposalError {
    /// Returns the value of the metric label `reason` for this error.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::NoQuorum => "no_quorum",
            Self::DiskFull => "disk_full",
            Self::TooLarge => "too_large",
            Self::Unknown => "unknown",
            Self::Stopping => "stopping",
        }
    }
}
