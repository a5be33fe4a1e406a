//! The state machine's replies to commands.

use mac::{JoinReply, NodeId, PlanReply, UplinkReply};
use minicbor::{Decode, Encode};

/// The reply to one [`crate::Proposal`]. A retry of the same request receives the cached reply.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Reply {
    /// The reply to [`crate::Command::AcceptUplink`].
    #[n(0)]
    Uplink(#[n(0)] UplinkReply),
    /// The reply to [`crate::Command::AcceptJoin`].
    #[n(1)]
    Join(#[n(0)] JoinReply),
    /// The reply to [`crate::Command::PlanDownlink`].
    #[n(2)]
    Plan(#[n(0)] PlanReply),
    /// The command was applied, and there is nothing else to report.
    #[n(3)]
    Done,
    /// The reply to [`crate::Command::OpenClientSession`].
    #[n(4)]
    ClientSession {
        /// Whether the session existed before this command.
        #[n(0)]
        present: bool,
        /// The fencing token assigned to the client's new connection. Each new connection receives
        /// a higher fencing token than all earlier connections. The new connection takes over the
        /// session from the client's earlier connections.
        #[n(1)]
        fence: u64,
    },
    /// The reply to [`crate::Command::AdmitMember`], which contains the raft id of the new member.
    #[n(6)]
    Admitted(#[n(0)] NodeId),
    /// The frame counter of a queued multicast item.
    #[n(7)]
    FCnt(#[n(0)] u32),
    /// A node without a quorum has taken the downlink, and says whether it can send it by itself.
    /// The log never gives this reply.
    #[n(8)]
    Local(#[n(0)] bool),
    /// The state machine rejected the command, and the state is unchanged.
    #[n(5)]
    Refused(#[n(0)] Refusal),
}

/// The reason why the state machine rejected a command.
///
/// The variant is its code. The words are made for the caller, and are not part of the state: see
/// [`Refusal::without_words`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, thiserror::Error)]
pub enum Refusal {
    /// The object does not exist.
    #[n(0)]
    #[error("{} does not exist", or_else(.0, "an object that this needs"))]
    NotFound(#[n(0)] String),
    /// The object already exists, or another object has the same name.
    #[n(1)]
    #[error("{} exists already", or_else(.0, "such an object"))]
    AlreadyExists(#[n(0)] String),
    /// The object is still in use, or another change is in progress.
    #[n(2)]
    #[error("{}", or_else(.0, "it is in use, or has changed meanwhile"))]
    InUse(#[n(0)] String),
    /// A limit on the number or size of objects was reached.
    #[n(3)]
    #[error("{}", or_else(.0, "a limit is reached"))]
    LimitReached(#[n(0)] String),
    /// The MQTT connection that sent this command no longer owns the persistent session, for
    /// example because the client has reconnected.
    #[n(4)]
    #[error("another connection owns this session now")]
    Fenced,
    /// The command's values are invalid, or they conflict with each other or with the current
    /// state.
    #[n(5)]
    #[error("{}", or_else(.0, "its values are not valid"))]
    Invalid(#[n(0)] String),
}

impl Refusal {
    /// Returns the code alone, as the state keeps it. It reads as a general sentence.
    #[must_use]
    pub const fn without_words(&self) -> Self {
        match self {
            Self::NotFound(_) => Self::NotFound(String::new()),
            Self::AlreadyExists(_) => Self::AlreadyExists(String::new()),
            Self::InUse(_) => Self::InUse(String::new()),
            Self::LimitReached(_) => Self::LimitReached(String::new()),
            Self::Fenced => Self::Fenced,
            Self::Invalid(_) => Self::Invalid(String::new()),
        }
    }
}

const fn or_else<'a>(words: &'a str, general: &'a str) -> &'a str {
    if words.is_empty() { general } else { words }
}
