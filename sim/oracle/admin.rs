//! Defines what the simulated administrators report: their changes, logouts and gathered answers.

use std::collections::BTreeSet;
use std::time::Duration;

use clock::WallTime;
use lorawan::DevEui;
use store::audit::ActorKind;
use store::{Command, RequestId};

use super::{CallOutcome, UplinkId};

/// Something that a simulated administrator has asked for, or has learned from the API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminStep {
    /// The API has shown an object.
    Read(Versioned),
    /// A change with `ifUpdatedAt` is about to be sent. The version is the one that was read.
    Updating(Versioned),
    /// The change that writes this value has ended.
    Updated(String, CallOutcome),
    /// A call that moves or deletes a batch has ended, and its devices have been listed since.
    Batch {
        /// Name of the batch.
        name: String,
        /// The outcome of the call.
        outcome: CallOutcome,
        /// Whether the first and the last device were changed. No other call touches them.
        changed: [bool; 2],
    },
    /// The API has confirmed that these devices, which have a radio, are deleted.
    Deleted(Vec<DevEui>),
    /// The logout of the login with this name has ended, or the call that takes its right away.
    LoggedOut(String, CallOutcome),
    /// A node has accepted or refused the token of a login, after a read barrier.
    TokenUsed {
        /// Name of the login.
        login: String,
        /// The node that was asked.
        node: String,
        /// Whether the node accepted the token.
        is_accepted: bool,
    },
    /// A login with a code of a second factor has ended.
    CodeUsed {
        /// Name of the code.
        code: String,
        /// Whether it has given a token.
        is_accepted: bool,
    },
    /// A call that collects answers from all members has ended.
    Gathered(Gathered),
    /// A node has applied a change, or has refused it.
    Applied(AppliedChange),
}

/// A change in the Raft log, and what the audit log has of it afterwards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedChange {
    /// The node that has applied it.
    pub node: String,
    /// The ID of its request, which a retry has too.
    pub request: RequestId,
    /// Whether the state machine has refused it.
    pub is_refused: bool,
    /// The kind of actor in each record with that ID.
    pub actors: Vec<ActorKind>,
}

/// An object with a version and a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Versioned {
    /// Name of the object.
    pub object: String,
    /// Its `updatedAt`.
    pub version: WallTime,
    /// Its description. No two changes write the same one.
    pub value: String,
}

/// A call that collects answers from all members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gathered {
    /// The node that was asked.
    pub node: String,
    /// When the call began.
    pub since: Duration,
    /// The nodes that the answer names as unreachable.
    pub unreachable: BTreeSet<String>,
    /// The rest of the answer; `None` after an error, or if no answer came.
    pub content: Option<GatheredContent>,
}

/// What a gathered answer holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GatheredContent {
    /// A page of records of frames.
    Frames {
        /// Name of the reader, which passes the cursor of each page to its next call.
        reader: String,
        /// The records.
        records: Vec<FrameRecord>,
        /// Whether the page may lack records because of a limit.
        is_cut: bool,
    },
    /// The number of uplinks that the last hour's traffic counts as committed.
    Traffic(u64),
    /// The figures of the members.
    Members,
}

/// The record of a frame, as far as the checker compares it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FrameRecord {
    /// ID of the record.
    pub id: String,
    /// Raft id of the node that keeps the record.
    pub node: u64,
    /// The uplink, if the record shows one as accepted.
    pub accepted: Option<UplinkId>,
}

/// Returns the devices that a command deletes by their DevEUI.
pub fn deleted_by(command: &Command) -> Vec<DevEui> {
    if let Command::DeleteDevice(device) = command {
        vec![*device]
    } else if let Command::DeleteDeviceBatch(devices) = command {
        devices.iter().map(|(device, _)| *device).collect()
    } else {
        Vec::new()
    }
}
