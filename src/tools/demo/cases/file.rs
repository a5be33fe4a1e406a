//! Defines the JSON format of a file that contains test cases for LoRaWAN network servers. An
//! unknown field makes a test case fail, because the test runner would otherwise silently skip part
//! of the test.

use std::fmt;

use serde::Deserialize;
use serde_json::Value;

/// Maximum size of a test case file, in bytes.
pub(super) const FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// The reason why the test runner cannot load a test case file.
#[derive(Debug, thiserror::Error)]
pub enum CaseFileError {
    /// The test case file cannot be read.
    #[error("{file}: {source}")]
    Read {
        /// Path of the file.
        file: String,
        /// The underlying operating system error.
        source: std::io::Error,
    },
    /// The file is not valid JSON in the test case format.
    #[error("{file}: {source}")]
    Json {
        /// Path of the file.
        file: String,
        /// The position and cause of the first parse error.
        source: serde_json::Error,
    },
    /// The test case file exceeds the size limit.
    #[error("{file} has {bytes} bytes, at most {FILE_BYTES_MAX}")]
    TooLarge {
        /// Path of the file.
        file: String,
        /// Size of the file in bytes.
        bytes: u64,
    },
}

/// The contents of a test case file. The test runner ignores the file's source, licence and
/// conventions fields, which are meant for human readers.
#[derive(Debug, Deserialize)]
pub(super) struct CaseFile {
    pub(super) common: Common,
    pub(super) cases: Vec<RawCase>,
}

/// The settings that apply to all test cases of the file.
#[derive(Debug, Deserialize)]
pub(super) struct Common {
    pub(super) network: Network,
}

/// The network settings that a test case file can override. All other network settings use the
/// region's defaults.
#[derive(Debug, Deserialize)]
pub(super) struct Network {
    pub(super) net_id: String,
}

/// A partly parsed test case: only its id, name and required features have been deserialized. The
/// other JSON fields stay unparsed in `rest`. The test runner parses the complete [`Case`] only if
/// the server supports the required features.
#[derive(Debug, Deserialize)]
pub(super) struct RawCase {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) blackbox: BlackBox,
    #[serde(flatten)]
    pub(super) rest: serde_json::Map<String, Value>,
}

#[derive(Debug, Deserialize)]
pub(super) struct BlackBox {
    /// Features that the server must support to run this test case, in addition to LoRaWAN 1.0
    /// class A.
    pub(super) features: Vec<String>,
}

/// A fully parsed test case. Parsing fails if the test case has an unknown field.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Case {
    #[serde(rename = "source")]
    _source: String,
    pub(super) region: String,
    pub(super) provision: Provision,
    pub(super) pre: Vec<Step>,
    pub(super) trigger: Trigger,
    pub(super) expect: Expect,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Provision {
    pub(super) gateways: Vec<Gateway>,
    pub(super) device_profiles: Vec<Profile>,
    pub(super) devices: Vec<Device>,
    #[serde(default)]
    pub(super) keys: Vec<Keys>,
    #[serde(default)]
    pub(super) tenants: Vec<Tenant>,
    pub(super) multicast_group: Option<MulticastGroup>,
    #[serde(default)]
    pub(super) multicast_devices: Vec<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MulticastGroup {
    pub(super) mc_addr: String,
    pub(super) mc_nwk_s_key: String,
    pub(super) mc_app_s_key: String,
    pub(super) f_cnt: u32,
    pub(super) group_type: String,
    pub(super) dr: u32,
    pub(super) frequency: u32,
    pub(super) ping_slot_periodicity: u32,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MulticastItem {
    pub(super) f_port: u32,
    pub(super) data: String,
    pub(super) expired: bool,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Gateway {
    pub(super) gateway_id: String,
    /// The tenant that owns the gateway. The test runner ignores this field, because a gateway's
    /// tenant matters only if the gateway is private.
    pub(super) tenant: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Tenant {
    pub(super) name: String,
    #[serde(default)]
    pub(super) private_gateways_up: bool,
    #[serde(default)]
    pub(super) private_gateways_down: bool,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Profile {
    pub(super) name: String,
    pub(super) region: String,
    pub(super) mac_version: String,
    pub(super) reg_params_revision: String,
    #[serde(default)]
    pub(super) adr_algorithm_id: String,
    #[serde(default)]
    pub(super) supports_otaa: bool,
    #[serde(default)]
    pub(super) device_status_req_interval: u32,
    #[serde(default)]
    pub(super) supports_class_b: bool,
    pub(super) class_b_params: Option<ClassBParams>,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ClassBParams {
    pub(super) timeout: u32,
    pub(super) ping_slot_periodicity: u32,
    pub(super) ping_slot_dr: u32,
    pub(super) ping_slot_freq: u32,
    pub(super) class_b_downlink_only: bool,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Device {
    pub(super) dev_eui: String,
    #[serde(default)]
    pub(super) join_eui: String,
    #[serde(rename = "dev_addr")]
    _dev_addr: Option<String>,
    pub(super) enabled_class: Option<String>,
    #[serde(default)]
    pub(super) is_disabled: bool,
    #[serde(default)]
    pub(super) skip_fcnt_check: bool,
    pub(super) last_device_status_request_age_s: Option<i64>,
    #[serde(default)]
    pub(super) f_cnt_up: u32,
    pub(super) device_session: Option<Session>,
    pub(super) tenant: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Keys {
    pub(super) dev_eui: String,
    #[serde(default)]
    pub(super) nwk_key: String,
    #[serde(default)]
    pub(super) app_key: String,
}

/// A device session, in the storage format of another LoRaWAN server.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Session {
    pub(super) mac_version: String,
    #[serde(default)]
    pub(super) dev_addr: String,
    #[serde(default)]
    pub(super) f_nwk_s_int_key: String,
    #[serde(default)]
    pub(super) s_nwk_s_int_key: String,
    #[serde(default)]
    pub(super) nwk_s_enc_key: String,
    pub(super) app_s_key: Option<AppSKey>,
    #[serde(default)]
    pub(super) n_f_cnt_down: u32,
    #[serde(default)]
    pub(super) a_f_cnt_down: u32,
    pub(super) rx1_delay: Option<u8>,
    pub(super) rx2_frequency: Option<u32>,
    #[serde(default)]
    pub(super) enabled_uplink_channel_indices: Vec<u8>,
    #[serde(rename = "region_config_id")]
    _region_config_id: Option<String>,
    /// This field has the same meaning as the device's field `skip_fcnt_check`.
    #[serde(default)]
    pub(super) skip_f_cnt_check: bool,
    /// Number of earlier uplinks whose gateways the server knows.
    #[serde(default)]
    pub(super) gateway_rx_info_history_len: u32,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct AppSKey {
    pub(super) kek_label: String,
    pub(super) aes_key: String,
}

/// A setup step that is performed before the test case's uplink is sent.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Step {
    DevicePartialUpdate(Box<DeviceUpdate>),
    DeviceProfileUpdate(Profile),
    Enqueue(Item),
    MulticastGroupUpdate(MulticastGroup),
    EnqueueMulticast(MulticastItem),
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DeviceUpdate {
    pub(super) dev_eui: String,
    pub(super) device_session: Option<Session>,
    pub(super) enabled_class: Option<String>,
    pub(super) f_cnt_up: Option<u32>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Item {
    pub(super) id: String,
    pub(super) dev_eui: String,
    pub(super) f_port: u32,
    pub(super) confirmed: bool,
    /// Payload in hexadecimal.
    pub(super) data: String,
    pub(super) is_pending: bool,
    pub(super) f_cnt_down: Option<u32>,
    pub(super) is_encrypted: bool,
    /// How long to wait for the device to acknowledge a downlink that has been sent, in seconds.
    /// The test runner ignores this field.
    #[serde(rename = "timeout_after")]
    _timeout_after: Option<Value>,
    pub(super) expires_in_s: Option<i64>,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum Trigger {
    Uplink {
        phy_payload: String,
        #[serde(rename = "mtype")]
        _mtype: String,
        tx_info: TxInfo,
        rx_info: Vec<RxInfo>,
    },
    ServerSchedulerTick {
        queue: Queue,
    },
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Queue {
    Multicast,
}

#[derive(Clone, Debug, Deserialize, PartialEq)]
#[serde(deny_unknown_fields)]
pub(super) struct TxInfo {
    pub(super) freq_hz: u32,
    pub(super) modu: String,
    pub(super) sf: u8,
    pub(super) bw_hz: u32,
    pub(super) cr: String,
    #[serde(rename = "ipol")]
    pub(super) _ipol: bool,
    pub(super) power_dbm: Option<i8>,
    pub(super) timing: Option<Timing>,
}

#[derive(Clone, Debug, Deserialize, PartialEq)]
#[serde(rename_all = "snake_case")]
pub(super) enum Timing {
    Immediately,
    DelayAfterUplink(String),
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RxInfo {
    pub(super) gateway_id: String,
    pub(super) rssi: i16,
    pub(super) snr: f32,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Expect {
    pub(super) events: Vec<ExpectedEvent>,
    pub(super) state: ExpectedState,
    /// The expected downlink. If this field is absent, the test case does not check downlinks. If
    /// the field is `null`, the node must not send a downlink.
    #[serde(default, deserialize_with = "present")]
    pub(super) downlink: Option<Option<Downlink>>,
}

/// An event that a test case expects: the event type, and the fields that the event must contain.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct ExpectedEvent {
    #[serde(rename = "type")]
    pub(super) kind: String,
    #[serde(flatten)]
    pub(super) fields: serde_json::Map<String, Value>,
}

impl fmt::Display for ExpectedEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, Value::Object(self.fields.clone()))
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct ExpectedState {
    pub(super) f_cnt_up: Vec<DeviceValue<u32>>,
    pub(super) n_f_cnt_down: Vec<DeviceValue<u32>>,
    pub(super) a_f_cnt_down: Vec<DeviceValue<u32>>,
    pub(super) enabled_class: Vec<DeviceValue<String>>,
    /// A device that ChirpStack's class C scheduler has noted. From outside, its class shows that.
    pub(super) scheduler_run_after_set: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DeviceValue<T> {
    pub(super) dev_eui: String,
    pub(super) value: T,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Downlink {
    pub(super) gateway_id: Option<String>,
    /// The expected RX1 downlink, followed by the expected RX2 downlink.
    pub(super) alternatives: Vec<Alternative>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Alternative {
    pub(super) hex: String,
    #[serde(rename = "mtype")]
    _mtype: String,
    /// A human-readable decoding of the downlink's bytes, which the test runner ignores.
    #[serde(rename = "decoded")]
    _decoded: Option<Value>,
    pub(super) tx: Option<TxInfo>,
}

/// Deserializes an optional JSON field, distinguishing an explicit `null` from a missing field.
fn present<'de, D, T>(deserializer: D) -> Result<Option<Option<T>>, D::Error>
where
    D: serde::Deserializer<'de>,
    T: Deserialize<'de>,
{
    Option::deserialize(deserializer).map(Some)
}

/// Converts a LoRaWAN version like `1.0.4` or `Lorawan104` to the format that Tern's API uses.
pub(super) fn mac_version(text: &str) -> String {
    let digits: Vec<String> = text
        .trim_start_matches("Lorawan")
        .chars()
        .filter(char::is_ascii_digit)
        .map(String::from)
        .collect();
    format!("LORAWAN_{}", digits.join("_"))
}

/// Converts a Regional Parameters revision like `RP002-1.0.3` or `A` to the format that Tern's API
/// uses.
pub(super) fn revision(text: &str) -> String {
    text.replace(['-', '.'], "_")
}

/// Makes an error the reason why a test case fails.
pub(super) fn text(error: impl fmt::Display) -> String {
    error.to_string()
}

/// Decodes a hexadecimal string into bytes.
///
/// * Errors: the string is not valid hexadecimal.
pub(super) fn unhex(text: &str) -> Result<Vec<u8>, String> {
    hex::decode(text).map_err(|_| format!("{text:?} is not hexadecimal"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_translated() {
        assert_eq!(mac_version("1.0.4"), "LORAWAN_1_0_4");
        assert_eq!(mac_version("Lorawan110"), "LORAWAN_1_1_0");
        assert_eq!(revision("RP002-1.0.3"), "RP002_1_0_3");
        assert_eq!(revision("A"), "A");
        assert_eq!(unhex("00fF"), Ok(vec![0, 255]));
        assert!(unhex("0").is_err() && unhex("0g").is_err() && unhex("ü").is_err());
    }

    #[test]
    fn null_is_not_absent_and_the_unknown_is_refused() {
        let read = |text| serde_json::from_str::<Expect>(text);
        let absent = read(r#"{"events":[],"state":{}}"#).unwrap();
        assert!(absent.downlink.is_none());
        let null = read(r#"{"events":[],"state":{},"downlink":null}"#).unwrap();
        assert!(matches!(null.downlink, Some(None)));
        assert!(read(r#"{"events":[],"state":{},"weather":1}"#).is_err());
        assert!(read(r#"{"events":[],"state":{"weather":1}}"#).is_err());
    }
}
