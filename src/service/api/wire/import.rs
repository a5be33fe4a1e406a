//! The API's data types for importing devices and their activations from another server. Device
//! import is not part of ChirpStack's API.
//!
//! A device that is imported together with its LoRaWAN session does not need to rejoin. Only a
//! global administrator can import a device's session or its queued downlinks. If this server
//! already knows the session keys, the import never lowers the downlink frame counters. The device
//! would treat a reused frame counter as a replay and reject the downlink.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, de};
use user_text::tolerant_json;

use super::schema::{Time, needs};
use super::{DeviceKeys, QueueItem, Tags, names};

/// One device to import. If the device already exists, the import updates only the supplied fields.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
#[schemars(transform = needs("device"))]
pub struct DeviceImport {
    /// The registration of the device, including `isDisabled` and `skipFcntCheck`.
    pub device: GivenDevice,
    /// The root keys of the device. Root keys are needed only if the device must be able to rejoin
    /// (OTAA).
    pub device_keys: Option<DeviceKeys>,
    /// The device's current LoRaWAN session.
    pub session: Option<ImportedSession>,
    /// The device's queued downlinks, in the order in which they must be sent.
    pub queue: Vec<ImportedItem>,
    /// Whether a supplied session and queue replace those that a device already has. Counters of
    /// the same session only ever move forward, and a device that is ahead of them keeps its queue.
    pub replace_session: bool,
    /// Whether supplied root keys replace those of a device that has been activated.
    pub replace_keys: bool,
}

/// A device's LoRaWAN session (address, keys and counters), exported from another network server.
/// Omitted fields default to the values of the device profile or the region.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
#[schemars(transform = needs("devAddr"))]
pub struct ImportedSession {
    /// Device address (DevAddr), 8 hexadecimal digits.
    pub dev_addr: String,
    /// LoRaWAN version, like `LORAWAN_1_0_3`. If this field is empty, three different network keys
    /// mean 1.1, one network key means 1.0, and otherwise the device profile decides.
    #[schemars(extend("enum" = names::listed(names::MAC_VERSIONS)))]
    pub mac_version: String,
    /// The application session key (AppSKey). Without the AppSKey, applications receive the
    /// payloads encrypted.
    pub app_s_key: String,
    /// The NwkSKey for LoRaWAN 1.0.x, or the NwkSEncKey for LoRaWAN 1.1.
    pub nwk_s_enc_key: String,
    /// The NwkSKey for LoRaWAN 1.0.x, or the SNwkSIntKey for LoRaWAN 1.1. If omitted, the
    /// SNwkSIntKey defaults to `nwkSEncKey`.
    pub s_nwk_s_int_key: String,
    /// The NwkSKey for LoRaWAN 1.0.x, or the FNwkSIntKey for LoRaWAN 1.1. If omitted, the
    /// FNwkSIntKey defaults to `nwkSEncKey`.
    pub f_nwk_s_int_key: String,
    /// The next expected uplink frame counter, which is the last accepted value plus one.
    pub f_cnt_up: u32,
    /// The next unused downlink frame counter.
    pub n_f_cnt_down: u32,
    /// The next unused AFCntDown value. AFCntDown exists only in LoRaWAN 1.1.
    pub a_f_cnt_down: u32,
    /// RECEIVE_DELAY1 of the device in seconds.
    pub rx1_delay: Option<u8>,
    /// RX1 data rate offset of the device.
    pub rx1_dr_offset: Option<u8>,
    /// RX2 data rate of the device.
    pub rx2_dr: Option<u8>,
    /// RX2 frequency of the device in hertz.
    pub rx2_frequency: Option<u32>,
    /// The uplink channels that the device uses, as channel numbers or ranges joined by `+`. For
    /// example, `8-15+65` means channels 8 to 15 and channel 65.
    pub channels: String,
    /// Data rate of the device's last uplink.
    pub dr: u8,
    /// The TXPower index that the device last acknowledged.
    pub tx_power: u8,
    /// The NbTrans value that the device last acknowledged. The value 0 is treated as 1.
    pub nb_trans: u8,
    /// Whether the device was activated by personalisation (ABP). If this field is omitted, a
    /// device without root keys is assumed to use ABP.
    pub abp: Option<bool>,
    /// The time at which the device was last asked for its status.
    #[schemars(with = "Option<Time>")]
    pub status_requested_at: Option<WallTime>,
    /// What the application gets in place of plaintext. It takes the place of `appSKey`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub join_server_context: Option<super::JoinServerContext>,
}

impl core::fmt::Debug for ImportedSession {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "ImportedSession({})", self.dev_addr)
    }
}

/// A queued downlink, exported from the device's previous network server. The downlink is either
/// unsent, or sent and awaiting the device's acknowledgement.
#[derive(Clone, Debug, Default, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ImportedItem {
    /// The downlink. Set `isPending` if the network server that you are migrating from has already
    /// sent this downlink. In that case, `fCntDown` is the frame counter that was used.
    #[serde(flatten)]
    pub item: QueueItem,
    /// The time at which the old network server sent this imported downlink. If null, the time of
    /// the import is used.
    #[schemars(with = "Option<Time>")]
    pub sent_at: Option<WallTime>,
}

/// `Deserialize` is implemented by hand, because the derived implementation cannot read flattened
/// fields through [`tolerant_json`].
impl<'de> Deserialize<'de> for ImportedItem {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Default, Deserialize)]
        #[serde(rename_all = "camelCase", default)]
        struct ItemExtras {
            sent_at: Option<WallTime>,
        }
        let fields = serde_json::Value::deserialize(deserializer)?;
        let item = tolerant_json::read(&fields).map_err(de::Error::custom)?;
        let ItemExtras { sent_at } = tolerant_json::read(&fields).map_err(de::Error::custom)?;
        Ok(Self { item, sent_at })
    }
}

/// A request to import up to 256 devices at once.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct DevicesImport {
    /// The devices to import. The import is atomic: it writes all devices or none.
    pub devices: Vec<DeviceToImport>,
    /// If true, the server reports what the import would change, but writes nothing.
    pub dry_run: bool,
    /// Whether to import only new devices, and to leave existing devices unchanged.
    pub new_only: bool,
    /// Whether a supplied session and queue replace those that a device already has. Counters of
    /// the same session only ever move forward, and a device that is ahead of them keeps its queue.
    pub replace_session: bool,
    /// Whether supplied root keys replace those of a device that has been activated.
    pub replace_keys: bool,
    /// The lowest JoinNonce for devices whose keys are written. From LoRaWAN 1.0.4 on, a device
    /// ignores a join-accept whose JoinNonce is not above that of its last one. Only for global
    /// administrators.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub join_nonce: Option<u32>,
    /// Default application for new devices that do not specify one.
    pub application_id: String,
    /// Default device profile for new devices that do not specify one.
    pub device_profile_id: String,
}

/// One device in a bulk import. If the device already exists, the import updates only the supplied
/// fields.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
#[schemars(transform = needs("device"))]
pub struct DeviceToImport {
    /// The registration of the device.
    pub device: GivenDevice,
    /// The root keys of the device.
    pub device_keys: Option<DeviceKeys>,
    /// The device's current LoRaWAN session. A device that has a session here keeps it, unless
    /// `replaceSession` is set.
    pub session: Option<ImportedSession>,
    /// Downlinks to queue. A device that has a session or downlinks here keeps its queue, unless
    /// `replaceSession` is set.
    pub queue: Vec<ImportedItem>,
    /// The device's region or frequency plan, like `EU868` or `US_902_928_FSB_2`. The device is
    /// refused if its profile has another region.
    pub region: Option<String>,
    /// Set this if the source lists both root keys, but no LoRaWAN version. A profile of 1.1 takes
    /// both. Any other takes one, and refuses two that differ.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub keys_by_profile: bool,
}

impl DeviceToImport {
    /// Applies `keys_by_profile` for a profile of LoRaWAN 1.0.
    ///
    /// * Errors: the keys differ, so it is unknown which of them the device has.
    pub fn keep_one_root_key(&mut self) -> Result<(), &'static str> {
        if self.keys_by_profile
            && let Some(keys) = &mut self.device_keys
        {
            if !keys.app_key.is_empty() && !keys.app_key.eq_ignore_ascii_case(&keys.nwk_key) {
                return Err(
                    "AppKey and NwkKey differ, but the profile is of LoRaWAN 1.0. Choose a \
                            profile of 1.1, or leave out the NwkKey",
                );
            }
            keys.app_key.clear();
        }
        Ok(())
    }
}

/// A device's registration in an import. Only the DevEUI is required.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("devEui"))]
pub struct GivenDevice {
    /// DevEUI of the device.
    pub dev_eui: String,
    /// Human-readable name of the device. For a new device, the name defaults to the DevEUI.
    pub name: Option<String>,
    /// The name of a new device without `name`, such as a serial number. It renames no device.
    pub default_name: Option<String>,
    /// Free-form description of the device.
    pub description: Option<String>,
    /// ID or name of the device's application.
    pub application_id: Option<String>,
    /// ID or name of the device's profile.
    pub device_profile_id: Option<String>,
    /// Whether an ABP device is allowed to reset its uplink frame counter to 0.
    pub skip_fcnt_check: Option<bool>,
    /// Whether the server ignores all frames from the device.
    pub is_disabled: Option<bool>,
    /// Key-value variables of the device, for use by integrations. The supplied variables are
    /// merged into the device's existing variables.
    pub variables: Tags,
    /// Key-value tags, which are included in all of the device's events. The supplied tags are
    /// merged into the device's existing tags.
    pub tags: Tags,
    /// The JoinEUI that the device must use in its join-requests. If this field is empty or zero,
    /// any JoinEUI is accepted.
    pub join_eui: Option<String>,
}

/// The result of a bulk import. With `dryRun`, the result describes what the import would do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ImportReport {
    /// Whether this was a dry run, in which nothing was written.
    pub dry_run: bool,
    /// Number of new devices.
    pub created: u32,
    /// Number of existing devices that the import changes.
    pub changed: u32,
    /// Number of existing devices that already match the imported data.
    pub unchanged: u32,
    /// Number of existing devices that were skipped because `newOnly` is set.
    pub kept: u32,
    /// Number of devices that cannot be imported. This count is always zero except in a dry run.
    /// Without `dryRun`, a single invalid device makes the whole request fail.
    pub refused: u32,
    /// The result for each device, in request order.
    pub devices: Vec<DeviceVerdict>,
}

impl ImportReport {
    /// Adds the result for one device.
    pub(crate) fn count(&mut self, verdict: DeviceVerdict) {
        let count = match verdict.action {
            ImportAction::Created => &mut self.created,
            ImportAction::Changed => &mut self.changed,
            ImportAction::Unchanged => &mut self.unchanged,
            ImportAction::Kept => &mut self.kept,
            ImportAction::Refused => &mut self.refused,
        };
        *count += 1;
        self.devices.push(verdict);
    }
}

/// The import result for one device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceVerdict {
    /// DevEUI of the device.
    pub dev_eui: String,
    /// The action that the import takes for this device.
    pub action: ImportAction,
    /// The fields that the import changes, if the device already exists.
    pub changes: Vec<DeviceChange>,
    /// What the device keeps although the import supplies something else: `session`, `counters`,
    /// `queue` or `keys`. See `replaceSession` and `replaceKeys`.
    pub kept_fields: Vec<String>,
    /// Whether the device has neither root keys nor a session after the import.
    pub is_keyless: bool,
    /// Notes for the caller, for example that a supplied value was ignored.
    pub notes: Vec<String>,
    /// An error message that explains why the device cannot be imported. Empty if there is no
    /// error.
    pub error: String,
}

/// The action that an import takes for a device.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ImportAction {
    /// The device is new.
    Created,
    /// The device exists, and the import changes it.
    Changed,
    /// The device exists and already matches the import.
    #[default]
    Unchanged,
    /// The device already exists, and is skipped because `newOnly` is set.
    Kept,
    /// The device cannot be imported.
    Refused,
}

/// A change that the import makes to an existing device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceChange {
    /// Name of the changed field.
    pub field: String,
    /// The old value. Empty if the field holds secret keys or is too long to show.
    pub from: String,
    /// The new value. Empty if the field holds secret keys or is too long to show.
    pub to: String,
}

/// Selects the devices of an export, and what is exported of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExportQuery {
    /// ID or name of a tenant; empty for all that the caller can see.
    pub tenant_id: String,
    /// ID or name of an application; empty for all that the caller can see.
    pub application_id: String,
    /// The DevEUI at which the page begins; empty for the first page.
    pub from: String,
    /// Whether to include root keys.
    pub keys: bool,
    /// Whether to include sessions, with their keys and counters.
    pub sessions: bool,
}

/// One page of exported devices.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DevicesExport {
    /// The devices in the order of their DevEUIs, in the form that an import takes.
    pub devices: Vec<DeviceToImport>,
    /// The value of `from` for the next page; empty on the last page.
    pub next_from: String,
}
