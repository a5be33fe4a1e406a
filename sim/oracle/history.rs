//! Defines what the simulator observes of the nodes' history, and what its operators read there.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eventual_store::{Counts, Digest, Layout, MemberId, Receipt, Stamp, Status, Subject, TableId};
use lorawan::DevEui;

use super::Reading;

/// The counters of one table, minute and subject.
pub type Cell = (TableId, u32, Subject);

/// Something that has happened to the history, or that has been read from it.
#[derive(Clone, Debug)]
pub enum HistoryFact {
    /// A node has opened its history, as this member.
    Opened(String, MemberId),
    /// A node's file of the history is lost, or is replaced by an older one.
    FileLost(String),
    /// The simulator has looked at a member's history.
    Looked(Arc<Look>),
    /// A member has taken a write of a note.
    Wrote(NoteWrite),
    /// A member is about to confirm a write.
    Confirmed(Receipt),
    /// The API has confirmed the write of a text.
    Acknowledged(NoteAck),
    /// The API has shown a note, or that there is none.
    NoteRead(NoteRead),
    /// A member has added to counters.
    Counted(MemberId, Cell, Counts),
    /// The sums of all counters, read from a history at rest.
    Summed(BTreeMap<Cell, Counts>),
    /// A device's uplinks, read from the event log and from a history at rest.
    Listed(DeviceLedger),
    /// A history at rest says that it lacks rows.
    StaysIncomplete,
}

/// One member's history at one moment. The simulator looks once a second.
#[derive(Clone, Debug)]
pub struct Look {
    /// The simulated time.
    pub at: Duration,
    /// The node.
    pub node: String,
    /// Its raft id.
    pub member: MemberId,
    /// The layout that it uses.
    pub layout: Layout,
    /// Its tables and transfers.
    pub status: Status,
    /// The root of the hash tree of each table and partition.
    pub roots: BTreeMap<(TableId, u8), Digest>,
}

/// A write or a deletion of a note.
#[derive(Clone, Debug)]
pub struct NoteWrite {
    /// The EUI of the device or gateway.
    pub object: String,
    /// The partition of the note.
    pub partition: u8,
    /// The stamp of the write.
    pub stamp: Stamp,
    /// The text, which no other write has; `None` deletes the note.
    pub text: Option<String>,
}

/// A write of a note as the API has confirmed it.
#[derive(Clone, Debug)]
pub struct NoteAck {
    /// The text.
    pub text: String,
    /// When the call began.
    pub since: Duration,
    /// Whether the answer names a missing member.
    pub is_apart: bool,
}

/// What an answer of the API says about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trust {
    /// All members have answered.
    Whole,
    /// A member is missing, so later writes may be lacking.
    MayBeOutdated,
    /// Old writes may be lacking, too.
    Incomplete,
}

/// A note as the API has shown it.
#[derive(Clone, Debug)]
pub struct NoteRead {
    /// The node that was asked.
    pub node: String,
    /// The EUI of the device or gateway.
    pub object: String,
    /// When the call began.
    pub since: Duration,
    /// The text, if there is a note.
    pub text: Option<String>,
    /// The texts that are shown beside it, as having lost.
    pub conflicts: Vec<String>,
    /// What the answer says about itself.
    pub trust: Trust,
}

/// What the event log and the history say about the uplinks of one device.
#[derive(Clone, Debug)]
pub struct DeviceLedger {
    /// The device.
    pub device: DevEui,
    /// Its uplinks in the event log.
    pub logged: Vec<Reading>,
    /// The frame counter and payload of each accepted uplink in the history.
    pub frames: Vec<(u32, Bytes)>,
    /// The uplinks that its graphs count in all, by the name of the graph's period.
    pub sums: Vec<(&'static str, u64)>,
}
