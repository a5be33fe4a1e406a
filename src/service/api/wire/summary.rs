//! The API's data types for the summary of a network. ChirpStack's API has none of them.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::Time;

/// The numbers of the objects in one tenant, or in all tenants that the caller can see.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Summary {
    /// When the node counted, by its own clock.
    #[schemars(with = "Option<Time>")]
    pub time: Option<WallTime>,
    /// Number of tenants that were counted.
    pub tenants: u32,
    /// Number of applications.
    pub applications: u32,
    /// Number of device profiles that these tenants can use, including the global ones.
    pub device_profiles: u32,
    /// The devices by state.
    pub devices: DeviceCounts,
    /// The devices by the battery level that they last reported.
    pub battery: BatteryCounts,
    /// The devices by the time since their last frame.
    pub silence: SilenceCounts,
    /// The gateways by state.
    pub gateways: GatewayCounts,
}

/// The numbers of devices in each state. Each device is in one state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceCounts {
    /// Number of all devices.
    pub total: u32,
    /// Devices in the state `ACTIVE`.
    pub active: u32,
    /// Devices in the state `JOINING`.
    pub joining: u32,
    /// Devices in the state `SILENT`.
    pub silent: u32,
    /// Devices in the state `NEVER_SEEN`.
    pub never_seen: u32,
    /// Devices in the state `NO_KEYS`.
    pub no_keys: u32,
    /// Devices in the state `DISABLED`.
    pub disabled: u32,
}

/// The numbers of devices with each battery state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct BatteryCounts {
    /// Devices with a charge of 20 percent or more.
    pub ok: u32,
    /// Devices with a charge below 20 percent.
    pub low: u32,
    /// Devices on external power.
    pub external: u32,
    /// Devices that have reported no level.
    pub unknown: u32,
}

/// The numbers of devices by the age of their last frame. Each device counts once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SilenceCounts {
    /// Devices whose last frame is less than an hour old.
    pub under_hour: u32,
    /// Devices whose last frame is between an hour and a day old.
    pub under_day: u32,
    /// Devices whose last frame is between a day and a week old.
    pub under_week: u32,
    /// Devices whose last frame is a week old or older.
    pub longer: u32,
    /// Devices that have never sent a frame.
    pub never: u32,
}

/// The numbers of gateways in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewayCounts {
    /// Number of all gateways.
    pub total: u32,
    /// Gateways in the state `ONLINE`.
    pub online: u32,
    /// Gateways in the state `OFFLINE`.
    pub offline: u32,
    /// Gateways in the state `NEVER_SEEN`.
    pub never_seen: u32,
}
