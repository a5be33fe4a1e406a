//! The errors of the API, with the gRPC codes and HTTP statuses of ChirpStack's REST API.
//!
//! Sources: google.rpc.Code for the gRPC codes, and grpc-gateway for the HTTP statuses. `Conflict`
//! needs the HTTP status 409, so it uses the gRPC code ABORTED, which maps to 409. `UnknownOutcome`
//! has the gRPC code UNKNOWN, but the HTTP status 503.

use node::{WRITES_MAX, WriteError};
use store::{ProposalError, Refusal};

/// The reason why a call of the API has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApiError {
    /// The call contains a value that the API cannot use.
    #[error("{field}: {why}")]
    InvalidArgument {
        /// Name of the JSON field that contains the invalid value.
        field: String,
        /// Explains what is wrong with the value, and which values are allowed.
        why: String,
    },
    /// The caller has given no credentials, or credentials that the server does not know.
    #[error("{0}")]
    Unauthenticated(String),
    /// The caller is known, but lacks the right to make this call.
    #[error("{0}")]
    PermissionDenied(String),
    /// The object that the call names does not exist, or the caller is not allowed to see it.
    #[error("{0}")]
    NotFound(String),
    /// An object with this identifier or name exists already.
    #[error("{0}")]
    AlreadyExists(String),
    /// The requested change conflicts with the current state of the resource. For example, a queued
    /// downlink cannot be deleted after the server has begun to send it.
    #[error("{0}")]
    Conflict(String),
    /// The call would exceed a limit, for example the maximum number of devices of a tenant.
    #[error("{0}")]
    ResourceExhausted(String),
    /// The caller has used up a quota, or has failed too often. It may try again after so many
    /// seconds.
    #[error("{0}: try again in {1} s")]
    Throttled(String, u32),
    /// The request uses a ChirpStack API feature that Tern does not implement yet.
    #[error("{0}")]
    Unimplemented(String),
    /// The node cannot answer the call now.
    #[error(transparent)]
    Unavailable(Unavailable),
    /// The node does not know whether the cluster has committed the change. Retrying the request
    /// might apply the change twice.
    #[error("the outcome is not known: look before you try again")]
    UnknownOutcome,
}

/// The reason why the node cannot answer a call now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// The cluster has no quorum.
    #[error(
        "no quorum: no majority of the cluster answers, so nothing was changed; try again later"
    )]
    NoQuorum,
    /// A change is refused because one of two voters is away.
    #[error(
        "no quorum: one of the two voters is away, so nothing was changed; try again when it is \
         back, and then add a witness (node.witness), with which either of the two may be away. \
         If it is lost for good, give it up: run `tern cluster recover` on the voter that is left"
    )]
    NoQuorumOfTwo,
    /// The node's disk is full, or the disks of too many members are full.
    #[error("disk full, nothing was changed: `tern cluster status` names the nodes without room")]
    DiskFull,
    /// The node is starting.
    #[error("the node is starting: try again in a moment")]
    Starting,
    /// The node is not a member of a cluster yet.
    #[error(
        "the node is starting: try again in a moment. If it is to join other nodes, `tern \
         discovery status` shows who does not answer"
    )]
    Bootstrapping,
    /// The node has detected that its data folder is a copy or is out of date. The node stays out
    /// of the cluster until it can safely rejoin.
    #[error(
        "this node runs on a copy or an older state of its data folder and does not take part in \
         its cluster yet: its log and /health/ready say what it waits for"
    )]
    Copied,
    /// This node's copy of the event log is incomplete. Other nodes have the missing records.
    #[error("this node is catching up and does not have these events yet: try again, or wait")]
    CatchingUp,
    /// The history takes no call at the moment.
    #[error("the history of this node is being opened, or is too busy: try again in a moment")]
    History,
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopping,
}

impl ApiError {
    /// Creates the error for a value that the API cannot use.
    pub fn invalid(field: &str, why: impl Into<String>) -> Self {
        Self::InvalidArgument { field: field.into(), why: why.into() }
    }

    /// Converts the replicated state machine's rejection of a command into an API error.
    /// `done` is the number of commands of the same call that were committed before.
    pub fn refused(refusal: &Refusal, done: usize) -> Self {
        let mut text = refusal.to_string();
        if done > 0 {
            text = format!("{text} (steps of this call that are done already: {done})");
        }
        match refusal {
            Refusal::NotFound(_) => Self::NotFound(text),
            Refusal::AlreadyExists(_) => Self::AlreadyExists(text),
            Refusal::InUse(_) | Refusal::Fenced => Self::Conflict(text),
            Refusal::LimitReached(_) => Self::ResourceExhausted(text),
            Refusal::Invalid(_) => Self::invalid("request", text),
        }
    }

    /// Returns the HTTP status for this error.
    pub const fn http_status(&self) -> u16 {
        match self {
            Self::InvalidArgument { .. } => 400,
            Self::Unauthenticated(_) => 401,
            Self::PermissionDenied(_) => 403,
            Self::NotFound(_) => 404,
            Self::AlreadyExists(_) | Self::Conflict(_) => 409,
            Self::ResourceExhausted(_) | Self::Throttled(..) => 429,
            Self::Unimplemented(_) => 501,
            Self::Unavailable(_) | Self::UnknownOutcome => 503,
        }
    }

    /// Returns the gRPC code for this error.
    pub const fn grpc_code(&self) -> u8 {
        match self {
            Self::UnknownOutcome => 2,
            Self::InvalidArgument { .. } => 3,
            Self::NotFound(_) => 5,
            Self::AlreadyExists(_) => 6,
            Self::PermissionDenied(_) => 7,
            Self::ResourceExhausted(_) | Self::Throttled(..) => 8,
            Self::Conflict(_) => 10,
            Self::Unimplemented(_) => 12,
            Self::Unavailable(_) => 14,
            Self::Unauthenticated(_) => 16,
        }
    }

    /// Returns a short label for this error. The label appears in metrics and in the output of
    /// `tern watch`.
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::InvalidArgument { .. } => "invalid_argument",
            Self::Unauthenticated(_) => "unauthenticated",
            Self::PermissionDenied(_) => "permission_denied",
            Self::NotFound(_) => "not_found",
            Self::AlreadyExists(_) => "already_exists",
            Self::Conflict(_) => "conflict",
            Self::ResourceExhausted(_) | Self::Throttled(..) => "resource_exhausted",
            Self::Unimplemented(_) => "unimplemented",
            Self::Unavailable(_) => "unavailable",
            Self::UnknownOutcome => "unknown_outcome",
        }
    }
}

impl From<WriteError> for ApiError {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Busy => Self::ResourceExhausted(format!(
                "{WRITES_MAX} calls wait for a commit already: try again later"
            )),
            WriteError::Refused { refusal, done } => Self::refused(&refusal, done),
            WriteError::Failed(ProposalError::NoQuorum) => Self::Unavailable(Unavailable::NoQuorum),
            WriteError::Failed(ProposalError::DiskFull) => Self::Unavailable(Unavailable::DiskFull),
            WriteError::Failed(ProposalError::Stopping) => Self::Unavailable(Unavailable::Stopping),
            WriteError::Failed(ProposalError::TooLarge) => {
                Self::invalid("request", "this is too large for one entry of the Raft log")
            }
            WriteError::Failed(ProposalError::Unknown) => Self::UnknownOutcome,
        }
    }
}
