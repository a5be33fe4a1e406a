//! Defines the simulation events for uplinks that are buffered on disk.
//!
//! A node that is isolated by a network partition buffers its uplinks on disk. The node can send an
//! ACK to the device before the cluster has committed the uplink. The node proposes its buffered
//! uplinks when the cluster is able to commit log entries again.

use std::collections::BTreeSet;

use bytes::Bytes;
use lorawan::DevEui;
use mac::FrameId;

use super::Reading;

/// Identifies an uplink. The identifier omits the DevAddr, because a node does not store the
/// DevAddr when it buffers an uplink on disk.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct UplinkId {
    /// The device that sent the uplink.
    pub device: DevEui,
    /// The 32-bit frame counter of the uplink.
    pub f_cnt: u32,
    /// The decrypted payload of the uplink. No other uplink in the simulation has the same payload.
    pub payload: Bytes,
}

impl From<&Reading> for UplinkId {
    fn from(reading: &Reading) -> Self {
        let Reading { device, f_cnt, ref payload, .. } = *reading;
        Self { device, f_cnt, payload: payload.clone() }
    }
}

/// The cluster's committed decision to accept an uplink.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acceptance {
    /// The accepted uplink.
    pub uplink: UplinkId,
    /// Raft id of the node that has proposed the uplink.
    pub proposer: u64,
    /// True if the uplink is marked as late because the cluster could not commit it right away.
    pub late: bool,
    /// True if the cluster had already accepted a newer uplink from the same session.
    pub is_behind: bool,
    /// True if the device has been activated again since it sent the uplink.
    pub has_ended: bool,
}

/// Something that happens to an uplink on a node, such as being buffered on disk or accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FrameStep {
    /// The node is buffering an uplink on disk, because the cluster has not committed the uplink
    /// yet. The simulator records this observation before the disk write completes.
    Buffered {
        /// Identifies the uplink on the disk.
        name: FrameId,
        /// The buffered uplink.
        uplink: UplinkId,
        /// The Raft id of the node that should submit the uplink to the Raft leader. A second node
        /// stores a backup of the uplink, and proposes the uplink only if the first node does not.
        primary: u64,
    },
    /// The node deletes a buffered uplink from its disk.
    Forgotten(FrameId),
    /// A booting node has read its buffered uplinks from disk. The set contains every uplink that
    /// the node found. The most recently buffered uplinks might have been lost in a power failure.
    Found(BTreeSet<FrameId>),
    /// The node's disk has lost data. The lost data might include buffered uplinks.
    Lost,
    /// The node has applied a log entry that accepts an uplink.
    Accepted(Acceptance),
}
