//! The API's data types for what the nodes count in their memory: frames per minute, devices that
//! were heard and refused, and the statistics of gateways. ChirpStack's API has none of them.

use clock::WallTime;
use lorawan::{DevAddr, DevEui, GatewayEui};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::Time;

/// The frames of one minute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TrafficMinute {
    /// The start of the minute.
    #[schemars(with = "Time")]
    pub time: WallTime,
    /// Uplinks that were committed.
    pub uplinks: u64,
    /// Join-requests that were accepted.
    pub joins: u64,
    /// Downlinks that a gateway accepted.
    pub downlinks: u64,
    /// Downlinks that were due but not sent.
    pub failed_downlinks: u64,
    /// Uplinks that had to wait for a quorum. They count as `uplinks` when they are committed.
    pub buffered: u64,
    /// Retransmissions and late copies.
    pub repeated: u64,
    /// Frames that were refused or lost.
    pub refused: u64,
    /// Frames of devices and gateways that are not registered.
    pub unknown: u64,
}

/// Frames per minute in the whole cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Traffic {
    /// The last 60 minutes, oldest first. The last one is not over yet.
    pub minutes: Vec<TrafficMinute>,
    /// Names of the nodes that did not answer. Their frames are not counted.
    pub unreachable: Vec<String>,
}

/// A device whose frames were refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct HeardDevice {
    /// DevEUI in its join-request.
    #[schemars(with = "Option<String>")]
    pub dev_eui: Option<DevEui>,
    /// JoinEUI in its join-request.
    pub join_eui: Option<String>,
    /// DevAddr in its uplink.
    #[schemars(with = "Option<String>")]
    pub dev_addr: Option<DevAddr>,
    /// Name of the device, if it is registered.
    pub device_name: Option<String>,
    /// The gateway with the best reception of its last frame.
    #[schemars(with = "Option<String>")]
    pub gateway_id: Option<GatewayEui>,
    /// Signal strength of that reception in dBm.
    pub rssi: Option<i32>,
    /// The last verdict as in the label `reason` of the metrics, like `join_mic`.
    pub reason: String,
    /// The last verdict in words.
    pub verdict: String,
    /// What an operator can do about it.
    pub remedy: Option<String>,
    /// Number of refused frames. Of nodes that heard it in the same period, the highest counts.
    pub frames: u64,
    /// When the first of them came.
    #[schemars(with = "Time")]
    pub first_seen_at: WallTime,
    /// When the last of them came.
    #[schemars(with = "Time")]
    pub last_seen_at: WallTime,
}

/// The devices that were heard and refused in the last 24 hours. Each list has the 100 that were
/// heard last, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct UnknownDevices {
    /// Devices that try to join and are not registered.
    pub join_requests: Vec<HeardDevice>,
    /// Registered devices whose last join-request was refused.
    pub refused_joins: Vec<HeardDevice>,
    /// Senders of uplinks whose DevAddr no session has.
    pub addresses: Vec<HeardDevice>,
    /// Names of the nodes that did not answer.
    pub unreachable: Vec<String>,
}

/// One status report of a gateway. Its counts cover the time since the report before. What the
/// gateway has left out is null.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewayStat {
    /// When the report reached a node.
    #[schemars(with = "Time")]
    pub time: WallTime,
    /// Frames that the radio received.
    pub rx_received: Option<u32>,
    /// Frames with a right checksum.
    pub rx_ok: Option<u32>,
    /// Frames that the gateway forwarded.
    pub rx_forwarded: Option<u32>,
    /// Percentage of the gateway's datagrams that a server acknowledged.
    pub ack_percent: Option<f64>,
    /// Downlinks that the gateway was asked to send.
    pub tx_received: Option<u32>,
    /// Downlinks that it sent.
    pub tx_emitted: Option<u32>,
    /// Latitude in degrees north, by the gateway's own account.
    pub latitude: Option<f64>,
    /// Longitude in degrees east.
    pub longitude: Option<f64>,
    /// Altitude in metres.
    pub altitude: Option<i32>,
}

/// What one node knows of a gateway that has sent to it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewayNode {
    /// Name of the node.
    pub node: String,
    /// Source address of the gateway's last datagram to this node.
    pub address: String,
    /// When that datagram came.
    #[schemars(with = "Time")]
    pub last_seen_at: WallTime,
    /// Seconds since its last PULL_DATA to this node. Downlinks need one that is at most 60 s old.
    pub pull_age: Option<f64>,
    /// How it reaches the node.
    pub protocol: super::GatewayProtocol,
    /// Since when it is connected; null for UDP, and after the connection has ended.
    #[schemars(with = "Option<Time>")]
    pub connected_at: Option<WallTime>,
    /// The round trip of its connection, in seconds.
    pub round_trip: Option<f64>,
    /// What a station has said of its program and model.
    pub software: String,
}

/// The last status reports of a gateway, from all nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewayStats {
    /// The last 120 reports, oldest first: one hour, if the gateway reports every 30 s.
    pub reports: Vec<GatewayStat>,
    /// The nodes that the gateway has sent to since their start, the latest first.
    pub nodes: Vec<GatewayNode>,
    /// The latest failure of each kind within the last hour, the latest first.
    pub failures: Vec<super::GatewayFailure>,
    /// Names of the nodes that did not answer.
    pub unreachable: Vec<String>,
}

impl TrafficMinute {
    /// Returns the start of the minute that lies `minutes` before the one that contains `time`.
    pub fn start(time: WallTime, minutes: usize) -> WallTime {
        let minute = time.unix_micros().div_euclid(60_000_000);
        WallTime::from_unix_secs((minute - i64::try_from(minutes).unwrap_or(0)) * 60)
    }

    /// Adds the counts of `other`.
    pub const fn add_counts(&mut self, other: &Self) {
        self.uplinks += other.uplinks;
        self.joins += other.joins;
        self.downlinks += other.downlinks;
        self.failed_downlinks += other.failed_downlinks;
        self.buffered += other.buffered;
        self.repeated += other.repeated;
        self.refused += other.refused;
        self.unknown += other.unknown;
    }
}
