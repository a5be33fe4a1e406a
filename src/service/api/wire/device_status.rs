//! The API's data types for the state of devices: in a list across applications, and with the MAC
//! state of one device. None of them contains a key. ChirpStack's API has none of them.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::Time;
use super::{
    AdrDecision, BatteryState, DevicePosition, DeviceState, DeviceStatus, DeviceValue, Tags,
};

/// A device with its state.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceSummary {
    /// DevEUI of the device.
    pub dev_eui: String,
    /// Human-readable name of the device.
    pub name: String,
    /// Tenant that owns the device.
    pub tenant_id: String,
    /// Application to which the device belongs.
    pub application_id: String,
    /// Name of the application.
    pub application_name: String,
    /// Device profile of the device.
    pub device_profile_id: String,
    /// Name of the device profile.
    pub device_profile_name: String,
    /// What the device is doing.
    pub state: DeviceState,
    /// The battery level that the device last reported.
    pub battery: BatteryState,
    /// The latest status that the device has reported.
    pub device_status: Option<DeviceStatus>,
    /// When the server last accepted a frame of the device.
    #[schemars(with = "Option<Time>")]
    pub last_seen_at: Option<WallTime>,
    /// Device address (DevAddr) of the session in use, or else of the pending one. It is empty if
    /// the device has neither.
    pub dev_addr: String,
    /// Number of downlinks in the device's queue.
    pub queued: u32,
    /// Tags of the device: names and values that the user chooses.
    pub tags: Tags,
    /// The decoded position, or else that of the tags `latitude` and `longitude`; null for none.
    pub position: Option<DevicePosition>,
    /// The latest decoded values in the order of their keys. A list has them only on request.
    pub values: Vec<DeviceValue>,
    /// How many values of the last uplink are beyond the limit of 64.
    pub values_omitted: u32,
}

/// The state of one device, with its MAC state and its counters.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceStateDetails {
    /// The device, as lists show it.
    pub device: DeviceSummary,
    /// Region of the device profile, such as `EU868`.
    pub region: String,
    /// Whether the device profile says that the device activates over the air.
    pub supports_otaa: bool,
    /// Seconds without a frame after which the device counts as `SILENT`.
    pub silent_after: u32,
    /// When the device last reported its battery level and margin.
    #[schemars(with = "Option<Time>")]
    pub status_at: Option<WallTime>,
    /// Whether the device has root keys.
    pub has_root_keys: bool,
    /// Whether it has none, and a join server may answer its join-requests.
    pub has_join_server: bool,
    /// Whether its profile makes it a relay.
    pub is_relay: bool,
    /// Number of used DevNonces that the server remembers.
    pub dev_nonces: u32,
    /// The session in use, or null if the device is not activated.
    pub session: Option<MacState>,
    /// The session of the last join, until its first uplink arrives.
    pub pending_session: Option<MacState>,
    /// What the first queued downlink waits for, as a sentence; empty if the queue is empty.
    pub queue_status: String,
    /// Whether the caller can change the device, queue downlinks for it and read its keys.
    pub can_change: bool,
}

/// The counters and radio settings of a session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MacState {
    /// Device address (DevAddr), 8 hexadecimal digits.
    pub dev_addr: String,
    /// LoRaWAN version of the session, such as `LORAWAN_1_0_3`.
    pub mac_version: String,
    /// Whether the device was activated by personalisation (ABP).
    pub is_abp: bool,
    /// The uplink counter value that the server expects next: the last accepted value plus one.
    pub f_cnt_up: u32,
    /// One more than the last downlink counter that a gateway reported as sent.
    pub n_f_cnt_down: u32,
    /// The same for the application downlink counter, which only LoRaWAN 1.1 has.
    pub a_f_cnt_down: u32,
    /// The first downlink counter that the cluster has not reserved for any node.
    pub f_cnt_down_reserved: u32,
    /// Name of the node for which downlink counters are reserved; empty if there is none.
    pub owner: String,
    /// When the server accepted the last uplink of this session.
    #[schemars(with = "Option<Time>")]
    pub last_uplink_at: Option<WallTime>,
    /// Data rate index of the last uplink.
    pub dr: u8,
    /// The TXPower index that the device last acknowledged. 0 is the highest power.
    pub tx_power_index: u8,
    /// How often the device sends each uplink (NbTrans).
    pub nb_trans: u8,
    /// Whether the last uplink had its ADR bit set.
    pub adr: bool,
    /// Seconds from the end of an uplink to the first receive window (RX1).
    pub rx1_delay: u8,
    /// Data rate offset of RX1.
    pub rx1_dr_offset: u8,
    /// Data rate index of the second receive window (RX2).
    pub rx2_dr: u8,
    /// Frequency of RX2 in hertz.
    pub rx2_frequency: u32,
    /// Indices of the uplink channels that the device uses.
    pub enabled_channels: Vec<u8>,
    /// Frequencies of the channels that the device has beyond the region's defaults, in hertz.
    pub extra_frequencies: Vec<u32>,
    /// MAC requests that the device has not answered yet, with how often each was sent.
    pub pending_requests: Vec<MacRequestCount>,
    /// MAC requests that the device has rejected, with how often. After two rejections the server
    /// stops sending a request.
    pub rejected_requests: Vec<MacRequestCount>,
    /// The class in which the device gets downlinks, as a sentence.
    pub class_status: String,
    /// That class: `CLASS_A`, `CLASS_B` or `CLASS_C`.
    pub class_enabled: String,
    /// The ping slots of a device in class B: `periodicity`, `dr` and `frequency`.
    pub ping_slots: Option<PingSlots>,
    /// When the device rejoins, as a sentence; empty before LoRaWAN 1.1.
    pub rejoin_status: String,
    /// What ADR is doing, as a sentence.
    pub adr_status: String,
    /// The latest changes that ADR has asked for, newest first.
    pub adr_decisions: Vec<AdrDecision>,
    /// The dwell times and the power that the device has accepted, as a sentence; empty in a
    /// region without TxParamSetupReq.
    pub tx_params: String,
}

/// When and where a class B device listens.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PingSlots {
    /// The device has a ping slot about every 2^n seconds.
    pub periodicity: u8,
    /// Data rate index of the ping slots.
    pub dr: u8,
    /// Frequency in hertz; 0 for the region's default.
    pub frequency: u32,
}

/// A MAC request with a count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MacRequestCount {
    /// Name of the MAC command, such as `LinkADRReq`.
    pub name: String,
    /// How often the request was sent or rejected.
    pub count: u8,
}
