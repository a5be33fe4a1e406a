//! Device profiles.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use clock::WallTime;
use mac::MacProfile;
use minicbor::{Decode, Encode};

use super::{Measurement, Tags};
use crate::Id;

/// The settings that devices of one kind share.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeviceProfile {
    /// Identifier of the device profile.
    #[n(0)]
    pub id: Id,
    /// The tenant that owns the profile; `None` if every tenant can use it.
    #[n(1)]
    pub tenant_id: Option<Id>,
    /// The profile's name, unique in its tenant.
    #[n(2)]
    pub name: String,
    /// Description in free text.
    #[n(3)]
    pub description: String,
    /// The LoRaWAN settings.
    #[n(4)]
    pub mac: MacProfile,
    /// The revision of the LoRaWAN Regional Parameters. The value is spelled as in the API, for
    /// example `A`, `B` or `RP002_1_0_0`.
    #[n(5)]
    pub reg_params_revision: String,
    /// Expected time between two uplinks in seconds. Only the API uses it, to find silent
    /// devices.
    #[n(6)]
    pub uplink_interval_s: u32,
    /// Whether the device's downlink queue is emptied when the device activates.
    #[n(7)]
    pub flush_queue_on_activate: bool,
    /// Key-value pairs that are added to the events of every device that uses this profile.
    #[n(8)]
    pub tags: Tags,
    /// When the profile was created.
    #[n(9)]
    pub created_at: WallTime,
    /// When the profile was last changed.
    #[n(10)]
    pub updated_at: WallTime,
    /// Settings that Tern stores but does not use. `None` in a profile that 0.1.0 has saved.
    #[n(11)]
    pub unused: Option<UnusedSettings>,
    /// The payload codec.
    #[n(12)]
    pub codec: Option<PayloadCodec>,
    /// The devices' packages.
    #[n(13)]
    pub app_layer: Option<AppLayerParams>,
    /// `Some(true)` if a node without a quorum takes and sends downlinks.
    #[n(14)]
    pub local_downlinks: Option<bool>,
    /// The measurements by their keys.
    #[n(15)]
    pub measurements: Option<BTreeMap<String, Measurement>>,
    /// The downlinks that users have saved for its devices.
    #[n(16)]
    pub saved_downlinks: Option<Vec<SavedDownlink>>,
}

impl DeviceProfile {
    /// Finds a measurement, also where an earlier version has stored it.
    pub fn measurement(&self, key: &str) -> Option<Measurement> {
        if let Some(all) = &self.measurements {
            return all.get(key).cloned();
        }
        let (name, kind) = self.unused.as_ref()?.measurements.get(key)?.clone();
        Some(Measurement { name, kind, unit: String::new() })
    }

    /// Returns whether uplinks of this port are messages of a package, and no readings.
    pub fn is_package_port(&self, f_port: Option<u8>) -> bool {
        let packages = self.app_layer.iter().flat_map(|all| [all.ts003, all.ts004, all.ts005]);
        packages.flatten().any(|package| Some(package.f_port) == f_port)
    }

    /// Returns the keys of the measurements.
    pub fn measurement_keys(&self) -> impl Iterator<Item = &String> {
        let earlier = self.unused.iter().flat_map(|unused| unused.measurements.keys());
        self.measurements.iter().flat_map(BTreeMap::keys).chain(earlier)
    }
}

/// A downlink that the devices of a profile offer as a button.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SavedDownlink {
    /// Its label.
    #[n(0)]
    pub name: String,
    /// Its FPort; 0 lets the codec choose.
    #[n(1)]
    pub f_port: u8,
    /// Whether the device must acknowledge it.
    #[n(2)]
    pub confirmed: bool,
    /// Its payload, unless it has an object.
    #[n(3)]
    #[cbor(with = "mac::cbor_bytes")]
    pub data: Bytes,
    /// The JSON for the codec.
    #[n(4)]
    pub object: Option<String>,
}

/// Turns the payloads of a profile's devices into values, and commands into payloads.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PayloadCodec {
    /// Cayenne Low Power Payload.
    #[n(0)]
    CayenneLpp,
    /// The source of a script.
    #[n(1)]
    JavaScript(
        #[n(0)]
        #[cbor(with = "crate::cbor_arc::text")]
        Arc<str>,
    ),
}

/// ChirpStack-specific settings. Tern returns them unchanged, and uses only `allow_roaming`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct UnusedSettings {
    /// ChirpStack's setting `regionConfigId`, which names a region configuration. The channels are
    /// in the profile's `mac` settings.
    #[n(0)]
    pub region_config_id: String,
    /// ChirpStack's setting `payloadCodecScript`, while the profile's codec is not that script.
    #[n(1)]
    pub payload_codec_script: String,
    /// ChirpStack's setting `autoDetectMeasurements`.
    #[n(2)]
    pub auto_detect_measurements: bool,
    /// Whether the devices may use the gateways of roaming partners.
    #[n(3)]
    pub allow_roaming: bool,
    /// The name and the kind of each measurement by its key, in a profile that was last saved
    /// by a release before 0.4.0.
    #[n(4)]
    pub measurements: BTreeMap<String, (String, String)>,
    /// The model that the profile is for.
    #[n(5)]
    pub model: Option<Box<DeviceModel>>,
}

/// A maker's model, as in the collection chirpstack-device-profiles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct DeviceModel {
    /// Its identifier in the collection.
    #[n(0)]
    pub id: Id,
    /// Its name.
    #[n(1)]
    pub name: String,
    /// The version of the firmware that the profile is for.
    #[n(2)]
    pub firmware_version: String,
    /// The maker's identifier in the collection.
    #[n(3)]
    pub vendor_id: Id,
    /// The maker's name.
    #[n(4)]
    pub vendor_name: String,
    /// The maker's VendorID of the LoRa Alliance; 0 for none.
    #[n(5)]
    pub vendor_number: u32,
}

/// The application layer packages that a profile's devices implement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct AppLayerParams {
    /// Clock synchronisation.
    #[n(0)]
    pub ts003: Option<Package>,
    /// Fragmented data block transport.
    #[n(1)]
    pub ts004: Option<Package>,
    /// Remote multicast set-up.
    #[n(2)]
    pub ts005: Option<Package>,
}

/// One application layer package.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Package {
    /// 1 or 2.
    #[n(0)]
    pub version: u8,
    /// Its FPort.
    #[n(1)]
    pub f_port: u8,
}
