//! The lists from which the web page and ChirpStack's clients fill their menus.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One entry of a menu.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct IdAndName {
    /// What a request names it by.
    pub id: String,
    /// What a person reads.
    pub name: String,
}

/// The regions that a node knows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Regions {
    /// The regions.
    pub result: Vec<RegionInfo>,
}

/// The defaults of a region, and what its channel plans can set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RegionInfo {
    /// Name of the region.
    #[schemars(extend("enum" = lorawan::REGIONS.map(|region| region.name)))]
    pub name: String,
    /// Whether its channels are fixed. A plan then has `channels`, and no `extraChannels`.
    pub has_fixed_plan: bool,
    /// Whether a plan can set `uplinkDwellTime` and `maxEirp`.
    pub has_tx_param_setup: bool,
    /// Whether a plan can set `downlinkDwellTime`.
    pub has_downlink_dwell_time: bool,
    /// Default data rate of RX2.
    pub rx2_dr: u8,
    /// Default data rate of ping slots.
    pub ping_slot_dr: u8,
}

/// The device profiles that the devices of an application have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ProfilesInUse {
    /// The profiles, by name.
    pub result: Vec<IdAndName>,
}

/// The tags that the devices of an application have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceTags {
    /// The tags, by key.
    pub result: Vec<DeviceTag>,
}

/// One tag with all its values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceTag {
    /// Its key.
    pub key: String,
    /// Its values, sorted.
    pub values: Vec<String>,
}
