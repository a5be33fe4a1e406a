//! The API's data types for devices: registration, keys, activation, queue.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Tags;
use super::schema::{Object, Time, needs};

/// The registration of a device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("applicationId"), transform = needs("deviceProfileId"))]
pub struct Device {
    /// DevEUI of the device.
    pub dev_eui: String,
    /// Human-readable name of the device.
    pub name: String,
    /// Description of the device, as free text.
    pub description: String,
    /// Application to which the device belongs.
    pub application_id: String,
    /// Device profile of the device.
    pub device_profile_id: String,
    /// Whether an ABP device is allowed to start its uplink counter from 0 again.
    pub skip_fcnt_check: bool,
    /// Whether the server ignores all frames of the device.
    pub is_disabled: bool,
    /// Variables of the device: names and values for integrations.
    pub variables: Tags,
    /// Tags of the device: names and values that the user chooses. Every event of the device
    /// contains the device's tags.
    pub tags: Tags,
    /// JoinEUI that the join-requests of the device must have. If the JoinEUI is empty or zero, the
    /// device can send any JoinEUI.
    pub join_eui: String,
}

/// The latest status that a device has reported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceStatus {
    /// Demodulation margin that the device has measured, in dB.
    pub margin: i32,
    /// Whether the device runs on external power.
    pub external_power_source: bool,
    /// Charge of the battery in percent, or -1 if the charge is unknown.
    pub battery_level: f64,
}

/// A summary of one device, as returned when listing devices.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceListItem {
    /// DevEUI of the device.
    pub dev_eui: String,
    /// When the device was registered.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// Time of the last change to the device's registration.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// When the server last received a frame from the device.
    #[schemars(with = "Option<Time>")]
    pub last_seen_at: Option<WallTime>,
    /// Human-readable name of the device.
    pub name: String,
    /// Description of the device, as free text.
    pub description: String,
    /// Device profile of the device.
    pub device_profile_id: String,
    /// Name of the device profile.
    pub device_profile_name: String,
    /// The latest status that the device has reported.
    pub device_status: Option<DeviceStatus>,
    /// Tags of the device: names and values that the user chooses. Every event of the device
    /// contains the device's tags.
    pub tags: Tags,
    /// Application to which the device belongs. ChirpStack's API leaves out this field in lists.
    pub application_id: String,
}

/// A device, with the times of registration, last change and last frame.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceDetails {
    /// The registration of the device.
    pub device: Device,
    /// When the device was registered.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// Time of the last change to the device's registration.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// When the server last received a frame from the device.
    #[schemars(with = "Option<Time>")]
    pub last_seen_at: Option<WallTime>,
    /// The latest status that the device has reported.
    pub device_status: Option<DeviceStatus>,
    /// The class in which the device gets downlinks now: `CLASS_A`, `CLASS_B` or `CLASS_C`.
    pub class_enabled: String,
}

/// The root keys of a device, each of 32 hexadecimal digits.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceKeys {
    /// DevEUI of the device.
    pub dev_eui: String,
    /// The AppKey for LoRaWAN 1.0.x, or the NwkKey for LoRaWAN 1.1.
    pub nwk_key: String,
    /// The AppKey for LoRaWAN 1.1. Without it, a 1.1 device gets a session of LoRaWAN 1.0.
    pub app_key: String,
    /// The GenAppKey, which a LoRaWAN 1.0.x device needs for firmware updates. An update without it
    /// keeps it, and zeros remove it.
    pub gen_app_key: String,
}

impl core::fmt::Debug for DeviceKeys {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "DeviceKeys({})", self.dev_eui)
    }
}

/// The response to a request for a device's root keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceKeysDetails {
    /// The root keys of the device.
    pub device_keys: DeviceKeys,
    /// When the device was registered.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// Time of the last change to the device's registration.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
}

/// The session data of an activated device: its DevAddr, session keys and frame counters. In
/// LoRaWAN 1.0.x all three network keys are the NwkSKey.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("devAddr"))]
pub struct DeviceActivation {
    /// DevEUI of the device.
    pub dev_eui: String,
    /// Device address (DevAddr), 8 hexadecimal digits.
    pub dev_addr: String,
    /// The application session key (AppSKey).
    pub app_s_key: String,
    /// The NwkSKey for LoRaWAN 1.0.x, or the NwkSEncKey for LoRaWAN 1.1.
    pub nwk_s_enc_key: String,
    /// The NwkSKey for LoRaWAN 1.0.x, or the SNwkSIntKey for LoRaWAN 1.1.
    pub s_nwk_s_int_key: String,
    /// The NwkSKey for LoRaWAN 1.0.x, or the FNwkSIntKey for LoRaWAN 1.1.
    pub f_nwk_s_int_key: String,
    /// The uplink counter value that the server expects next: the last accepted value plus one.
    pub f_cnt_up: u32,
    /// The next downlink frame counter. This is one higher than the last downlink frame counter
    /// that a gateway reported as sent.
    pub n_f_cnt_down: u32,
    /// The next application downlink frame counter (AFCntDown), used only in LoRaWAN 1.1. This is
    /// one higher than the last AFCntDown that a gateway reported as sent.
    pub a_f_cnt_down: u32,
}

impl core::fmt::Debug for DeviceActivation {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "DeviceActivation({}, {})", self.dev_eui, self.dev_addr)
    }
}

/// The response to a request for a device's activation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ActivationDetails {
    /// The activation of the device, or null if the device is not activated.
    pub device_activation: Option<DeviceActivation>,
    /// Present if a join server has given the AppSKey to the application alone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub join_server_context: Option<super::JoinServerContext>,
}

/// Asks a LoRaWAN 1.1 device to rejoin (ForceRejoinReq). ChirpStack's API does not have it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RejoinRequest {
    /// 0 renews the keys and resets the radio settings; 2 renews the keys and keeps the settings.
    pub rejoin_type: u8,
    /// Data rate index of the rejoin-requests. Without it, that of the last uplink is used.
    pub dr: Option<u8>,
    /// The device waits 32 s times 2^n between its attempts, with n up to 7.
    pub period: u8,
    /// How often the device repeats the request, up to 7.
    pub max_retries: u8,
}

/// A random device address that is not in use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RandomDevAddr {
    /// Device address (DevAddr), 8 hexadecimal digits.
    pub dev_addr: String,
}

/// The next downlink counter value of a device. An application needs this value in order to encrypt
/// a downlink payload on its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct NextFCntDown {
    /// The next downlink counter value.
    pub f_cnt_down: u32,
}

/// A downlink in a device's queue.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("fPort"))]
pub struct QueueItem {
    /// UUID of the downlink. If the caller gives no UUID, the server generates one.
    pub id: String,
    /// DevEUI of the device.
    pub dev_eui: String,
    /// Whether the device must acknowledge the downlink.
    pub confirmed: bool,
    /// FPort of the downlink, 1..=223.
    pub f_port: u32,
    /// Application payload of the downlink in base64.
    #[schemars(extend("format" = "byte"))]
    pub data: String,
    /// Application payload as JSON, which the device's payload codec encodes. Unless it is empty,
    /// it wins over `data`, and the codec can choose the port.
    #[schemars(with = "Option<Object>")]
    pub object: Option<serde_json::Value>,
    /// True if the downlink is in flight: the server has begun to send it, and might be waiting for
    /// the device's acknowledgement. A downlink that the server has begun to send can no longer be
    /// deleted from the queue.
    pub is_pending: bool,
    /// The frame counter assigned to this downlink, or 0 if no counter has been assigned yet.
    pub f_cnt_down: u32,
    /// Whether `data` is already encrypted. If you encrypt the payload yourself, set `fCntDown` to
    /// the frame counter that you used. The payload cannot be sent with any other frame counter.
    pub is_encrypted: bool,
    /// The date and time at which the downlink expires. The server does not send an expired
    /// downlink.
    #[schemars(with = "Option<Time>")]
    pub expires_at: Option<WallTime>,
    /// In a request: the seconds after which the downlink expires, even if the server's clock is
    /// set meanwhile. It wins over `expiresAt`. ChirpStack's API does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_in_seconds: Option<u32>,
    /// Only for a downlink that a node without a quorum has taken, and that the cluster does not
    /// know yet: `SENDABLE` if the node can send it, and otherwise `WAITS_FOR_QUORUM`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub local: Option<String>,
}

/// The response to a request that queues a downlink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Enqueued {
    /// UUID of the downlink.
    pub id: String,
    /// Only for a downlink that a node without a quorum has taken, and that the cluster does not
    /// know yet: `SENDABLE` if the node can send it, and otherwise `WAITS_FOR_QUORUM`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub local: Option<String>,
}

/// The downlink queue of a device. The first downlink in the queue is sent first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct QueueItems {
    /// Number of downlinks in the queue.
    pub total_count: u32,
    /// The downlinks in the queue.
    pub result: Vec<QueueItem>,
}
