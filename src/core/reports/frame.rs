//! The API's data types for the records of frames. ChirpStack's REST API has no such records.

use clock::WallTime;
pub use history::{FrameKind, FrameResult};
use lorawan::{DevAddr, DevEui, GatewayEui};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::live_view::{WatchLevel, WatchLine};
use crate::schema::Time;

/// The record of one frame that gateways have received.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Frame {
    /// Identifies the record on every node. Dots join the IDs of a frame that several have refused.
    pub id: String,
    /// When the frame reached the node that decided.
    #[schemars(with = "Time")]
    pub time: WallTime,
    /// Name of the node that decided.
    pub node: String,
    /// What the frame asks of the network.
    pub kind: FrameKind,
    /// What became of the frame.
    pub outcome: FrameResult,
    /// Whether the frame or its answer needs attention.
    pub level: WatchLevel,
    /// The verdict as in the label `reason` of the metrics, like `unknown_dev_eui`.
    pub reason: String,
    /// The verdict in words.
    pub verdict: String,
    /// What an operator can do about the verdict.
    pub remedy: Option<String>,
    /// Milliseconds from the first reception to the verdict, if the node collected copies first.
    pub decided_after_ms: Option<u32>,
    /// The device, if the frame names it or its DevAddr leads to it.
    #[schemars(with = "Option<String>")]
    pub dev_eui: Option<DevEui>,
    /// Name of the device, if it is registered.
    pub device_name: Option<String>,
    /// The application of the device at that time.
    pub application_id: Option<String>,
    /// The DevAddr of an uplink, or the one that a join has assigned.
    #[schemars(with = "Option<String>")]
    pub dev_addr: Option<DevAddr>,
    /// The gateway with the best reception.
    #[schemars(with = "Option<String>")]
    pub gateway_id: Option<GatewayEui>,
    /// The frame counter of an uplink: all 32 bits if the MIC was right, else the 16 on the air.
    pub f_cnt: Option<u32>,
    /// FPort of an uplink.
    pub f_port: Option<u8>,
    /// The payload in base64 as in the event `up`, if the MIC was right.
    #[schemars(extend("format" = "byte"))]
    pub data: Option<String>,
    /// The first six values that the codec has decoded. A frame of the past has only numbers.
    pub values: Vec<FrameValue>,
    /// The bytes on the air in base64. They are empty for a gateway that is not registered, and in
    /// the second record of a buffered uplink.
    #[schemars(extend("format" = "byte"))]
    pub phy_payload: String,
    /// The decoded fields, if the bytes are a LoRaWAN frame.
    pub fields: Option<FrameFields>,
    /// Time on the air in milliseconds.
    pub airtime_ms: Option<f64>,
    /// The receptions, best first, 32 at most.
    pub receptions: Vec<FrameReception>,
    /// The downlink that answered the frame, or should have. Null if none was due.
    pub answer: Option<FrameAnswer>,
}

/// One decoded value of an uplink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FrameValue {
    /// The name of its measurement, or else its key.
    pub name: String,
    /// The value with its unit, like `21.5 °C`.
    pub text: String,
}

/// The fields of a PHYPayload that can be read without a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FrameFields {
    /// The message type, like `JoinRequest` or `ConfirmedDataUp`.
    pub m_type: String,
    /// JoinEUI of a join-request, or of a rejoin-request of type 1.
    pub join_eui: Option<String>,
    /// DevNonce of a join-request.
    pub dev_nonce: Option<u16>,
    /// Type of a rejoin-request: 0, 1 or 2.
    pub rejoin_type: Option<u8>,
    /// RJcount of a rejoin-request.
    pub rj_count: Option<u16>,
    /// The flags of FCtrl that are set: `ADR`, `ADRACKReq`, `ACK`, `ClassB`, `FPending`.
    pub flags: Vec<String>,
    /// The MAC commands, each with its name and fields. Encrypted ones need the right MIC.
    pub mac_commands: Vec<String>,
}

/// One gateway's reception of a frame.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FrameReception {
    /// The gateway.
    #[schemars(with = "String")]
    pub gateway_id: GatewayEui,
    /// Name of the gateway, if the caller may see it.
    pub gateway_name: Option<String>,
    /// Name of the node to which the gateway sent the frame.
    pub node: String,
    /// Frequency in hertz.
    pub frequency: u32,
    /// The data rate, like `SF7BW125`.
    pub data_rate: String,
    /// Signal strength in dBm.
    pub rssi: Option<i32>,
    /// Signal-to-noise ratio in dB.
    pub snr: Option<f64>,
    /// Milliseconds since the first reception.
    pub after_ms: u32,
}

/// The downlink that answered a frame.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FrameAnswer {
    /// Whether a gateway has accepted the downlink.
    pub sent: bool,
    /// What became of the downlink, in words.
    pub verdict: String,
    /// What an operator can do if it was not sent.
    pub remedy: Option<String>,
    /// The bytes of the downlink in base64; empty if none was built.
    #[schemars(extend("format" = "byte"))]
    pub phy_payload: String,
    /// The decoded fields of the downlink.
    pub fields: Option<FrameFields>,
    /// The frame counter of a data downlink.
    pub f_cnt_down: Option<u32>,
    /// The requests to gateways, oldest first.
    pub attempts: Vec<FrameAttempt>,
}

/// One request to a gateway to send a downlink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FrameAttempt {
    /// The gateway.
    #[schemars(with = "String")]
    pub gateway_id: GatewayEui,
    /// The receive window: 1 or 2, or 0 for a ping slot.
    pub window: u8,
    /// Frequency in hertz.
    pub frequency: u32,
    /// The data rate, like `SF7BW125`.
    pub data_rate: String,
    /// Radiated power in dBm EIRP.
    pub power: i8,
    /// Milliseconds from the request until the window opened. The way from the gateway and back to
    /// it must fit into this time.
    pub spare_ms: u32,
    /// The gateway's TX_ACK: `OK`, or an error like `TOO_LATE`. Null if none came.
    pub tx_ack: Option<String>,
}

/// Records of frames from all nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct FramePage {
    /// The records, newest first.
    pub frames: Vec<Frame>,
    /// The value to pass as `cursor`, to any node, to get the records that follow.
    pub cursor: String,
    /// Number of records behind the given `cursor` that the nodes no longer had, whatever the
    /// filters.
    pub missed: u64,
    /// Names of the nodes that did not answer. Their records follow when they answer again.
    pub unreachable: Vec<String>,
}

/// One line of the live view, with the node that wrote it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterWatchItem {
    /// Name of the node that wrote the line.
    pub node: String,
    /// Sequence number of the line on that node.
    pub sequence: u64,
    /// The content of the line.
    #[serde(flatten)]
    pub line: WatchLine,
}

/// Lines of the live views of all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterWatchPage {
    /// The lines, oldest first.
    pub lines: Vec<ClusterWatchItem>,
    /// The value to pass as `cursor`, to any node, to get the lines that follow.
    pub cursor: String,
    /// Number of lines behind the given `cursor` that the nodes no longer had.
    pub missed: u64,
    /// Names of the nodes that did not answer.
    pub unreachable: Vec<String>,
}
