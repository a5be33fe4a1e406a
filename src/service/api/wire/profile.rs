//! The API's data types for device profiles.

use std::collections::BTreeMap;

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::{Time, needs};
use super::{AdrSettings, SavedDownlink, Tags, names};

/// A device profile. Most fields come from ChirpStack's API, and Tern either uses them or just
/// stores them. The server rejects a profile that requires an unsupported feature, such as an ADR
/// plug-in. Any ChirpStack setting that is not listed here is ignored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("name"))]
pub struct DeviceProfile {
    /// UUID of the profile, assigned by the server.
    pub id: String,
    /// Tenant that owns the profile. A profile without a tenant is available to all tenants.
    pub tenant_id: String,
    /// Name of the profile.
    pub name: String,
    /// Free-form description of the profile.
    pub description: String,
    /// Region of the devices, like `EU868` or `US915`. If the profile specifies no region, the
    /// server's configured region is used. API responses always include the region.
    #[serde(deserialize_with = "names::region")]
    #[schemars(extend("enum" = lorawan::REGIONS.map(|region| region.name)))]
    pub region: String,
    /// LoRaWAN version of the devices: `LORAWAN_1_0_0` to `LORAWAN_1_0_4`, or `LORAWAN_1_1_0`. If
    /// this field is empty, it defaults to `LORAWAN_1_0_3`. API responses always include the
    /// LoRaWAN version.
    #[serde(deserialize_with = "names::mac_version")]
    #[schemars(extend("enum" = names::listed(names::MAC_VERSIONS)))]
    pub mac_version: String,
    /// Revision of the regional parameters: `A`, `B`, or `RP002_1_0_0` to `RP002_1_0_5`.
    #[serde(deserialize_with = "names::revision")]
    #[schemars(extend("enum" = names::listed(names::REVISIONS)))]
    pub reg_params_revision: String,
    /// Name of the ADR algorithm. The server accepts only `default` or an empty string.
    pub adr_algorithm_id: String,
    /// The payload codec: `NONE`, `CAYENNE_LPP` or `JS`.
    #[serde(deserialize_with = "names::codec")]
    pub payload_codec_runtime: String,
    /// Script of the payload codec, at most 256 KiB. It runs if the codec is `JS`.
    pub payload_codec_script: String,
    /// Whether the server empties the downlink queue when the device activates.
    pub flush_queue_on_activate: bool,
    /// Expected interval between uplinks, in seconds. A device counts as `SILENT` after three
    /// intervals without a frame, or after a day if the interval is 0.
    pub uplink_interval: u32,
    /// How many times a day the server requests the device's status. The value 0 disables status
    /// requests.
    pub device_status_req_interval: u32,
    /// Whether the device supports over-the-air activation.
    pub supports_otaa: bool,
    /// Whether the device can listen in ping slots (class B).
    pub supports_class_b: bool,
    /// Seconds that a class B device has to acknowledge a downlink, up to 3600; 0 means 8.
    pub class_b_timeout: u32,
    /// A ping slot about every 2^n seconds, with n up to 7, until the device names its own n.
    pub class_b_ping_slot_periodicity: u32,
    /// Data rate index of the ping slots. Where downlinks have no DR0, 0 means the region's
    /// default.
    pub class_b_ping_slot_dr: u32,
    /// Frequency of the ping slots in hertz. The value 0 selects the region's default.
    pub class_b_ping_slot_freq: u32,
    /// Whether a device in class B gets its queued items only in ping slots, never after uplinks.
    pub class_b_downlink_only: bool,
    /// Whether the device listens all the time (class C), so that downlinks need no uplink.
    pub supports_class_c: bool,
    /// Seconds that a class C device has to acknowledge a downlink, up to 3600; 0 means 8.
    pub class_c_timeout: u32,
    /// The RECEIVE_DELAY1 with which an ABP device starts, in seconds. The server then moves it to
    /// `rx1Delay`. With the value 0, the device starts with `rx1Delay`.
    pub abp_rx1_delay: u32,
    /// RX1 data rate offset of an ABP device.
    pub abp_rx1_dr_offset: u32,
    /// RX2 data rate of an ABP device.
    pub abp_rx2_dr: u32,
    /// RX2 frequency of an ABP device, in hertz. The value 0 selects the region's default.
    pub abp_rx2_freq: u32,
    /// User-defined key-value tags for the profile. The profile's tags are included in every event
    /// from a device that uses the profile.
    pub tags: Tags,
    /// The names, units and kinds of decoded values, by their paths in the object.
    pub measurements: BTreeMap<String, Measurement>,
    /// Whether ChirpStack would automatically add newly seen payload fields, such as a temperature,
    /// to the profile's `measurements`. The server only stores it: every decoded value is shown.
    pub auto_detect_measurements: bool,
    /// Whether the devices may use the gateways of roaming partners.
    pub allow_roaming: bool,
    /// Name of a ChirpStack region configuration, such as `eu868`. For example, `us915_1` selects
    /// channels 8-15 and 65.
    pub region_config_id: String,
    /// Whether the devices are relays. The settings that begin with `relay` are kept only with this
    /// one or with `isRelayEd`.
    pub is_relay: bool,
    /// Whether the devices can send through a relay.
    pub is_relay_ed: bool,
    /// Whether their frames are ignored if a gateway has heard them without a relay.
    pub relay_ed_relay_only: bool,
    /// Whether the server tells the relays to forward frames.
    pub relay_enabled: bool,
    /// How often a relay listens for wake-on-radio frames.
    #[serde(deserialize_with = "names::cad_periodicity")]
    #[schemars(extend("enum" = names::listed(names::CAD_PERIODICITIES)))]
    pub relay_cad_periodicity: String,
    /// Which of the region's wake-on-radio channels a relay uses: 0 or 1.
    pub relay_default_channel_index: u32,
    /// The frequency of a second wake-on-radio channel in hertz; 0 for none.
    pub relay_second_channel_freq: u32,
    /// The data rate of that channel.
    pub relay_second_channel_dr: u32,
    /// How far above that channel a relay acknowledges.
    #[serde(deserialize_with = "names::ack_offset")]
    #[schemars(extend("enum" = names::listed(names::ACK_OFFSETS)))]
    pub relay_second_channel_ack_offset: String,
    /// When an end device uses a relay. With `DISABLE_RELAY_MODE` and no other setting, a new
    /// session keeps the choice of its firmware.
    #[serde(deserialize_with = "names::relay_mode")]
    #[schemars(extend("enum" = names::listed(names::RELAY_MODES)))]
    pub relay_ed_activation_mode: String,
    /// With `DYNAMIC`, it turns to a relay after 8, 16, 32 or 64 unanswered uplinks, for 0 to 3.
    pub relay_ed_smart_enable_level: u32,
    /// After so many wake-on-radio frames without an answer, up to 63, it sends one uplink
    /// directly. With 0 it never does.
    pub relay_ed_back_off: u32,
    /// How many uplinks of one such device a relay forwards in an hour, up to 62. 0 and 63 set no
    /// limit.
    pub relay_ed_uplink_limit_reload_rate: u32,
    /// How many of them may come in a burst: 1, 2, 4 or 12 times that rate, for the values 0 to 3.
    pub relay_ed_uplink_limit_bucket_size: u32,
    /// How many join-requests a relay forwards in an hour, up to 126.
    /// 127 sets no limit, and 0 selects 4.
    pub relay_join_req_limit_reload_rate: u32,
    /// How many of them may come in a burst: 1, 2, 4 or 12 times that rate, for the values 0 to 3.
    pub relay_join_req_limit_bucket_size: u32,
    /// How many unknown devices a relay reports in an hour, up to 126.
    /// 127 sets no limit, and 0 selects 4.
    pub relay_notify_limit_reload_rate: u32,
    /// How many of them may come in a burst: 1, 2, 4 or 12 times that rate, for the values 0 to 3.
    pub relay_notify_limit_bucket_size: u32,
    /// How many uplinks of all its devices a relay forwards in an hour, up to 126.
    /// 127 sets no limit, and 0 selects 8.
    pub relay_global_uplink_limit_reload_rate: u32,
    /// How many of them may come in a burst: 1, 2, 4 or 12 times that rate, for the values 0 to 3.
    pub relay_global_uplink_limit_bucket_size: u32,
    /// How many frames of these three kinds a relay sends in an hour, up to 126.
    /// 127 sets no limit, and 0 selects 8.
    pub relay_overall_limit_reload_rate: u32,
    /// How many of them may come in a burst: 1, 2, 4 or 12 times that rate, for the values 0 to 3.
    pub relay_overall_limit_bucket_size: u32,
    /// The RECEIVE_DELAY1 that the device should use, in seconds. The value 0 is treated as 1.
    pub rx1_delay: u32,
    /// The uplink channels to use if the region has a fixed channel plan. For example, `8-15+65`
    /// selects channels 8 to 15 and channel 65. If the profile specifies no channels, the server's
    /// configured channels are used. ChirpStack's API does not have this field.
    pub channels: String,
    /// Frequencies of up to five extra channels in hertz, for a region with a dynamic channel plan.
    /// ChirpStack's API does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<u32>", !skip_serializing_if)]
    pub extra_channels: Option<Vec<u32>>,
    /// Name of the channel plan that the profile follows; empty for none. If it is left out, a new
    /// profile gets the plan of its `regionConfigId` or region, and a stored one keeps its plan.
    /// Changing `channels`, `extraChannels` or `rx1Delay` ends the link, and keeps the plan's other
    /// values. ChirpStack's API does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", !skip_serializing_if)]
    pub channel_plan: Option<String>,
    /// Adaptive data rate. If it is left out, it is on in a new profile, and unchanged in a stored
    /// one. ChirpStack's API does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "AdrSettings", !skip_serializing_if)]
    pub adr: Option<AdrSettings>,
    /// A device sends for at most 1 / 2^n of the time (DutyCycleReq), with n up to 15. The value 0
    /// sets no limit. ChirpStack's API does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u8", !skip_serializing_if)]
    pub max_duty_cycle: Option<u8>,
    /// Timeout in seconds after which an unacknowledged confirmed downlink is considered lost. The
    /// value 0 means that the device must acknowledge a confirmed downlink in its very next uplink,
    /// or the downlink is considered lost. If it is left out, a stored profile keeps its timeout.
    /// ChirpStack's API does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u32", !skip_serializing_if)]
    pub confirmed_timeout: Option<u32>,
    /// How often a confirmed downlink is sent again in class A, up to 3. If it is left out, a
    /// stored profile keeps its number. ChirpStack's API does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "u8", !skip_serializing_if)]
    pub confirmed_retries: Option<u8>,
    /// The application layer packages of the devices. If it is left out, a stored profile keeps
    /// them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "AppLayerParams", !skip_serializing_if)]
    pub app_layer_params: Option<AppLayerParams>,
    /// Whether a node without a quorum takes and sends downlinks. If it is left out, a stored
    /// profile keeps its choice. ChirpStack does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool", !skip_serializing_if)]
    pub local_downlinks: Option<bool>,
    /// Up to 16 downlinks that the devices offer as buttons. If it is left out, a stored profile
    /// keeps them. ChirpStack does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Vec<SavedDownlink>", !skip_serializing_if)]
    pub saved_downlinks: Option<Vec<SavedDownlink>>,
    /// Periodic rejoin-requests of LoRaWAN 1.1. If it is left out, a stored profile keeps them.
    /// ChirpStack does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "RejoinSettings", !skip_serializing_if)]
    pub rejoin: Option<RejoinSettings>,
    /// ID of the vendor's model that the profile is for; empty for none.
    pub device_id: String,
    /// The version of that model's firmware.
    pub firmware_version: String,
    /// That model. It can be left out if another profile has it. ChirpStack does not have this
    /// field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub model: Option<super::ProfileModel>,
}

/// The application layer packages that a device implements.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AppLayerParams {
    /// Clock synchronisation: `TS003_NOT_IMPLEMENTED`, `TS003_V100` or `TS003_v200`.
    #[serde(deserialize_with = "names::ts003")]
    pub ts003_version: String,
    /// FPort of TS003; 0 means 202.
    pub ts003_f_port: u32,
    /// Fragmentation: `TS004_NOT_IMPLEMENTED`, `TS004_V100` or `TS004_V200`.
    #[serde(deserialize_with = "names::ts004")]
    pub ts004_version: String,
    /// FPort of TS004; 0 means 201.
    pub ts004_f_port: u32,
    /// Multicast setup: `TS005_NOT_IMPLEMENTED`, `TS005_V100` or `TS005_V200`.
    #[serde(deserialize_with = "names::ts005")]
    pub ts005_version: String,
    /// FPort of TS005; 0 means 200.
    pub ts005_f_port: u32,
}

/// When a device sends a rejoin-request of type 0 (RejoinParamSetupReq). Without either limit, the
/// server asks for none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RejoinSettings {
    /// At least every 2^(n + 10) seconds, with n up to 15. With both limits null, none is asked
    /// for.
    pub max_time_n: Option<u8>,
    /// At least every 2^(n + 4) uplinks, with n up to 15. If only one limit is given, the other is
    /// 15.
    pub max_count_n: Option<u8>,
}

/// Describes one measurement in a device's decoded payloads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Measurement {
    /// Human-readable name of the measurement.
    pub name: String,
    /// Type of the measurement: `UNKNOWN`, `COUNTER`, `ABSOLUTE`, `GAUGE` or `STRING`.
    #[serde(deserialize_with = "names::measurement_kind")]
    pub kind: String,
    /// Its unit, like `°C`. If it is left out, a stored measurement keeps its unit. ChirpStack does
    /// not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
}

/// A device profile, with creation and modification timestamps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceProfileDetails {
    /// The settings of the device profile.
    pub device_profile: DeviceProfile,
    /// When the profile was created.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// When the profile was last changed.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
}

/// One entry in a list of device profiles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceProfileListItem {
    /// UUID of the profile, assigned by the server.
    pub id: String,
    /// When the profile was created.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// When the profile was last changed.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// Name of the profile.
    pub name: String,
    /// Region of the devices.
    #[schemars(extend("enum" = lorawan::REGIONS.map(|region| region.name)))]
    pub region: String,
    /// LoRaWAN version.
    #[schemars(extend("enum" = names::listed(names::MAC_VERSIONS)))]
    pub mac_version: String,
    /// Revision of the regional parameters: `A`, `B`, or `RP002_1_0_0` to `RP002_1_0_5`.
    #[schemars(extend("enum" = names::listed(names::REVISIONS)))]
    pub reg_params_revision: String,
    /// Whether the device supports over-the-air activation.
    pub supports_otaa: bool,
    /// Whether the device supports class B.
    pub supports_class_b: bool,
    /// Whether the device supports class C.
    pub supports_class_c: bool,
    /// ID of the vendor; empty if the profile is for no model.
    pub vendor_id: String,
    /// Name of the vendor.
    pub vendor_name: String,
    /// ID of the model.
    pub device_id: String,
    /// Name of the model.
    pub device_name: String,
    /// The version of the model's firmware.
    pub firmware_version: String,
}
