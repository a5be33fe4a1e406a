//! Counts joins, uplinks, downlinks and other events of a run.

use serde::{Deserialize, Serialize};

/// How often certain events have happened in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Number of devices that have joined at least once.
    pub joined: u32,
    /// Number of data frames that devices have sent, not counting retransmissions.
    pub uplinks: u32,
    /// Number of data frames that devices have sent, including retransmissions.
    pub transmissions: u32,
    /// Time on air of those transmissions, in milliseconds.
    #[serde(default)]
    pub airtime_ms: u32,
    /// Number of uplinks in the event log.
    pub accepted: u32,
    /// Number of uplinks that MQTT clients have received. An uplink that two clients receive counts
    /// twice.
    pub delivered: u32,
    /// Number of uplinks for which the device has received an acknowledgement.
    pub acknowledged: u32,
    /// Number of downlinks that applications have queued.
    pub queued: u32,
    /// Number of application downlinks that have reached their device.
    pub downlinks: u32,
    /// Multicast items that members have received, without the fragments of firmware.
    #[serde(default)]
    pub multicasts: u32,
    /// Devices that the server has reported as updated.
    #[serde(default)]
    pub updated: u32,
    /// Number of node restarts.
    pub restarts: u32,
    /// Number of API calls that received a response.
    pub calls: u32,
    /// Number of times that a node has left the cluster or has been removed from it.
    #[serde(default)]
    pub departed: u32,
    /// Number of times that a removed node has rejoined the cluster.
    #[serde(default)]
    pub readmitted: u32,
}

impl Counts {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        for (mine, more) in [
            (&mut self.joined, other.joined),
            (&mut self.uplinks, other.uplinks),
            (&mut self.transmissions, other.transmissions),
            (&mut self.airtime_ms, other.airtime_ms),
            (&mut self.accepted, other.accepted),
            (&mut self.delivered, other.delivered),
            (&mut self.acknowledged, other.acknowledged),
            (&mut self.queued, other.queued),
            (&mut self.downlinks, other.downlinks),
            (&mut self.multicasts, other.multicasts),
            (&mut self.updated, other.updated),
            (&mut self.restarts, other.restarts),
            (&mut self.calls, other.calls),
            (&mut self.departed, other.departed),
            (&mut self.readmitted, other.readmitted),
        ] {
            *mine = mine.saturating_add(more);
        }
    }
}
