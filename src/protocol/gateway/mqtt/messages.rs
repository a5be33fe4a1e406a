//! The fields of ChirpStack's package `gw` that are used here, with their names and numbers.
//!
//! They are structs, because reading by descriptor would build a map of fields for every frame.
//! Tests compare them with the descriptors of the crate `proto`, where both have a message.

use std::collections::BTreeMap;

use prost::Message;
use serde::{Deserialize, Serialize};

use super::json;

/// `google.protobuf.Duration` or `Timestamp`, which have the same fields.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(super) struct Time {
    #[prost(int64, tag = "1")]
    pub(super) seconds: i64,
    #[prost(int32, tag = "2")]
    pub(super) nanos: i32,
}

impl Time {
    pub(super) fn of_micros(micros: u64) -> Self {
        let nanos = i32::try_from(micros % 1_000_000 * 1_000).unwrap_or_default();
        Self { seconds: (micros / 1_000_000).cast_signed(), nanos }
    }

    pub(super) fn micros(self) -> Option<u64> {
        self.nanos().map(|nanos| nanos / 1_000).filter(|it| *it > 0)
    }

    /// `None` unless it is above zero and within 300 years.
    pub(super) fn nanos(self) -> Option<u64> {
        let seconds = u64::try_from(self.seconds).ok().filter(|it| *it < 10_000_000_000)?;
        Some(seconds * 1_000_000_000 + u64::try_from(self.nanos).ok()?).filter(|it| *it > 0)
    }
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Lora {
    #[prost(uint32, tag = "1")]
    pub(super) bandwidth: u32,
    #[prost(uint32, tag = "2")]
    pub(super) spreading_factor: u32,
    #[prost(bool, tag = "4")]
    pub(super) polarization_inversion: bool,
    #[prost(int32, tag = "5")]
    #[serde(with = "json::code_rate")]
    pub(super) code_rate: i32,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Fsk {
    #[prost(uint32, tag = "1")]
    pub(super) frequency_deviation: u32,
    #[prost(uint32, tag = "2")]
    pub(super) datarate: u32,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct LrFhss {
    #[prost(uint32, tag = "1")]
    pub(super) operating_channel_width: u32,
    #[prost(int32, tag = "4")]
    #[serde(with = "json::code_rate")]
    pub(super) code_rate: i32,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Modulation {
    #[prost(message, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) lora: Option<Lora>,
    #[prost(message, optional, tag = "4")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) fsk: Option<Fsk>,
    #[prost(message, optional, tag = "5")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) lr_fhss: Option<LrFhss>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct UplinkTxInfo {
    #[prost(uint32, tag = "1")]
    pub(super) frequency: u32,
    #[prost(message, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) modulation: Option<Modulation>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct UplinkRxInfo {
    #[prost(string, tag = "1")]
    pub(super) gateway_id: String,
    #[prost(message, optional, tag = "3")]
    #[serde(alias = "time", skip_serializing_if = "Option::is_none")]
    pub(super) gw_time: Option<Time>,
    #[prost(message, optional, tag = "4")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) time_since_gps_epoch: Option<Time>,
    #[prost(message, optional, tag = "5")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) fine_time_since_gps_epoch: Option<Time>,
    #[prost(int32, tag = "6")]
    pub(super) rssi: i32,
    #[prost(float, tag = "7")]
    pub(super) snr: f32,
    #[prost(uint32, tag = "8")]
    pub(super) channel: u32,
    #[prost(uint32, tag = "9")]
    pub(super) rf_chain: u32,
    #[prost(uint32, tag = "10")]
    pub(super) board: u32,
    #[prost(uint32, tag = "11")]
    pub(super) antenna: u32,
    #[prost(message, optional, tag = "12")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) location: Option<Location>,
    #[prost(bytes = "vec", tag = "13")]
    #[serde(with = "json::base64")]
    pub(super) context: Vec<u8>,
    #[prost(btree_map = "string, string", tag = "15")]
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) metadata: BTreeMap<String, String>,
    #[prost(int32, tag = "16")]
    #[serde(with = "json::crc_status")]
    pub(super) crc_status: i32,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct UplinkFrame {
    #[prost(bytes = "vec", tag = "1")]
    #[serde(with = "json::base64")]
    pub(super) phy_payload: Vec<u8>,
    #[prost(message, optional, tag = "4")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) tx_info: Option<UplinkTxInfo>,
    #[prost(message, optional, tag = "5")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) rx_info: Option<UplinkRxInfo>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Location {
    #[prost(double, tag = "1")]
    pub(super) latitude: f64,
    #[prost(double, tag = "2")]
    pub(super) longitude: f64,
    #[prost(double, tag = "3")]
    pub(super) altitude: f64,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct GatewayStats {
    #[prost(message, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) time: Option<Time>,
    #[prost(message, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) location: Option<Location>,
    #[prost(uint32, tag = "5")]
    pub(super) rx_packets_received: u32,
    #[prost(uint32, tag = "6")]
    pub(super) rx_packets_received_ok: u32,
    #[prost(uint32, tag = "7")]
    pub(super) tx_packets_received: u32,
    #[prost(uint32, tag = "8")]
    pub(super) tx_packets_emitted: u32,
    #[prost(btree_map = "string, string", tag = "10")]
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) metadata: BTreeMap<String, String>,
    #[prost(string, tag = "17")]
    pub(super) gateway_id: String,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct ConnState {
    #[prost(int32, tag = "2")]
    #[serde(with = "json::state")]
    pub(super) state: i32,
    #[prost(string, tag = "3")]
    pub(super) gateway_id: String,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Immediately {}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Delay {
    #[prost(message, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) delay: Option<Time>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Timing {
    #[prost(message, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) immediately: Option<Immediately>,
    #[prost(message, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) delay: Option<Delay>,
    #[prost(message, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) gps_epoch: Option<GpsEpoch>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct GpsEpoch {
    #[prost(message, optional, tag = "1")]
    pub(super) time_since_gps_epoch: Option<Time>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct DownlinkTxInfo {
    #[prost(uint32, tag = "1")]
    pub(super) frequency: u32,
    #[prost(int32, tag = "2")]
    pub(super) power: i32,
    #[prost(message, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) modulation: Option<Modulation>,
    #[prost(uint32, tag = "4")]
    pub(super) board: u32,
    #[prost(uint32, tag = "5")]
    pub(super) antenna: u32,
    #[prost(message, optional, tag = "6")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) timing: Option<Timing>,
    #[prost(bytes = "vec", tag = "7")]
    #[serde(with = "json::base64")]
    pub(super) context: Vec<u8>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct DownlinkFrameItem {
    #[prost(bytes = "vec", tag = "1")]
    #[serde(with = "json::base64")]
    pub(super) phy_payload: Vec<u8>,
    #[prost(message, optional, tag = "3")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) tx_info: Option<DownlinkTxInfo>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct DownlinkFrame {
    #[prost(uint32, tag = "3")]
    pub(super) downlink_id: u32,
    #[prost(message, repeated, tag = "5")]
    pub(super) items: Vec<DownlinkFrameItem>,
    #[prost(string, tag = "7")]
    pub(super) gateway_id: String,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct DownlinkTxAckItem {
    #[prost(int32, tag = "1")]
    #[serde(with = "json::status")]
    pub(super) status: i32,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct DownlinkTxAck {
    #[prost(uint32, tag = "2")]
    pub(super) downlink_id: u32,
    #[prost(message, repeated, tag = "5")]
    pub(super) items: Vec<DownlinkTxAckItem>,
    #[prost(string, tag = "6")]
    pub(super) gateway_id: String,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct MeshEvent {
    #[prost(string, tag = "1")]
    pub(super) gateway_id: String,
    #[prost(string, tag = "2")]
    pub(super) relay_id: String,
    #[prost(message, repeated, tag = "4")]
    pub(super) events: Vec<MeshEventItem>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct MeshEventItem {
    #[prost(message, optional, tag = "2")]
    pub(super) heartbeat: Option<MeshEventHeartbeat>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct MeshEventHeartbeat {
    #[prost(message, repeated, tag = "4")]
    pub(super) relay_path: Vec<MeshEventHeartbeatRelayPath>,
}

#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct MeshEventHeartbeatRelayPath {
    #[prost(string, tag = "1")]
    pub(super) relay_id: String,
}
