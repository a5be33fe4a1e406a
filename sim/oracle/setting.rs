//! Defines the simulation settings that the invariant checkers need. This module also defines
//! `Permits`, a summary of the Raft log. A checker compares this summary with the nodes' output.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use clock::WallTime;
use lorawan::{DevAddr, DevEui, DevNonce, FCntKind, JoinEui, JoinNonce, Region};

use super::Reading;

/// The devices with `skipFCntCheck`, which are the first of a scenario.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResettingDevices {
    /// The last of them; `None` if there are none.
    pub last: Option<DevEui>,
}

impl ResettingDevices {
    /// Returns whether a device is one of them.
    #[must_use]
    pub fn contains(self, device: DevEui) -> bool {
        Some(device) <= self.last
    }
}

/// The scenario settings that apply throughout the simulation.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// The LoRaWAN region of the simulated network.
    pub region: &'static Region,
    /// True if each device's DevNonce must increase with every join-request, as LoRaWAN 1.0.4
    /// requires.
    pub nonces_rise: bool,
    /// The devices that may reset their frame counters without activating again.
    pub resets: ResettingDevices,
    /// True if a downlink might miss its receive window even when no fault is active. A downlink
    /// can miss its window if datagrams are lost, delayed or corrupted, if a gateway rejects it, or
    /// if gateways share an EUI.
    pub rough: bool,
    /// How long a cluster may take to recover from a fault.
    pub calm: Duration,
    /// How long a member is allowed to be unreachable before the cluster stops waiting for it. When
    /// this timeout expires, the leader gives up on the member and sets its status to `cleaned`. A
    /// value of 0 means that the cluster waits forever.
    pub autoclean: Duration,
    /// The leader gives up on an unreachable member only if at least this many members would
    /// remain.
    pub min_members: usize,
    /// The number of nodes that have a disk. Those behind them have `schema` in RAM.
    pub on_disk: u32,
    /// Whether a downlink may last at most 400 ms.
    pub dwell_time: bool,
    /// Whether the server moves RX1 to the frequency of RX2.
    pub moves_rx1: bool,
    /// Whether downlinks need no uplink.
    pub class_c: bool,
    /// How often a confirmed downlink is sent again in class A.
    pub confirmed_retries: u8,
    /// Whether gateways must stay within their duty cycle.
    pub duty_cycle: bool,
    /// The true time at which the run begins.
    pub epoch: WallTime,
    /// The periodicity of all ping slots.
    pub ping_slot_periodicity: u8,
}

/// A summary of the Raft log at the end of a simulation. The summary lists the downlink frame
/// counters that the cluster has reserved, and the join-requests and uplinks that it has accepted.
#[derive(Clone, Debug, Default)]
pub struct Permits {
    /// The downlink frame counters that the Raft log authorizes nodes to use.
    pub f_cnts: BTreeSet<(DevEui, DevAddr, FCntKind, u32)>,
    /// The join-requests that were accepted, according to the Raft log.
    pub joins: BTreeSet<(JoinEui, DevEui, DevNonce, JoinNonce)>,
    /// Those that a join server has answered. The log does not know their JoinNonces.
    pub outside_joins: BTreeSet<(JoinEui, DevEui, DevNonce)>,
    /// The JoinNonces of the accepted rejoin-requests.
    pub rejoins: BTreeSet<(DevEui, JoinNonce)>,
    /// The uplinks that the replicated log records as accepted. The map is keyed by the
    /// `deduplicationId` of each uplink's event.
    pub uplinks: BTreeMap<String, Reading>,
    /// The device and the ID of each queue item that has left its queue without an event.
    pub vanished_items: Vec<(DevEui, String)>,
    /// The ID of each local item that has more than one outcome.
    pub ended_twice: Vec<String>,
    /// The device and the payload of each item that an `ack` event calls acknowledged.
    pub acknowledged_items: Vec<(DevEui, Bytes)>,
}
