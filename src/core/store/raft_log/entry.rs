//! A log entry, its proposals, and the form in which a command creates or changes an object.

use clock::WallTime;
use mac::RequestId;
use minicbor::{Decode, Encode};

use crate::Command;

/// One Raft log entry, which holds a batch of proposals that the leader appended together.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Entry {
    /// The leader's wall-clock time when it appended the entry. Applying the entry moves the
    /// cluster's replicated wall clock forward to this timestamp. An earlier timestamp leaves the
    /// clock unchanged.
    #[n(0)]
    pub wall: WallTime,
    /// The time since the previous Raft log entry, in microseconds. The leader measures this time
    /// with its monotonic clock. The state machine caps this value at a fixed maximum.
    #[n(1)]
    pub elapsed_micros: u64,
    /// The proposals, in the order in which they are applied.
    #[n(2)]
    pub proposals: Vec<Proposal>,
}

/// One command, with the request identifier that all its retries share.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Proposal {
    /// The request identifier, which all retries of the command share.
    #[n(0)]
    pub request: RequestId,
    /// The command to apply.
    #[n(1)]
    pub command: Command,
    /// Who has asked for it; `None` for the cluster itself.
    #[n(2)]
    pub caller: Option<Box<crate::audit::Caller>>,
}

impl Proposal {
    /// Creates a proposal of the cluster itself.
    pub const fn new(request: RequestId, command: Command) -> Self {
        Self { request, command, caller: None }
    }
}

/// A request to create or update an object, such as a device or a tenant.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Put<T> {
    /// `Some(true)` only updates an existing object, and `Some(false)` only creates a new object.
    /// `None` means upsert: the object is updated if it exists, and created otherwise.
    #[n(0)]
    pub must_exist: Option<bool>,
    /// The complete new value of the object. The state machine ignores the `created_at` and
    /// `updated_at` fields of this value, and sets both timestamps itself.
    #[n(1)]
    pub value: T,
}
