//! The API's data types for moving and deleting many devices. ChirpStack's API has none of them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::needs;

/// A request to give many devices another application, another device profile, or both.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("devEuis"))]
pub struct DevicesMove {
    /// The devices, 1 to 256 of them.
    pub dev_euis: Vec<String>,
    /// If it is given, a device that has left this application is refused.
    pub from_application_id: String,
    /// The new application. If it is empty, each device keeps its application.
    pub application_id: String,
    /// The new device profile. If it is empty, each device keeps its profile.
    pub device_profile_id: String,
    /// Whether to report what would happen, and change nothing.
    pub dry_run: bool,
}

/// A request to delete many devices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("devEuis"))]
pub struct DevicesDelete {
    /// The devices, 1 to 256 of them.
    pub dev_euis: Vec<String>,
    /// If it is given, a device that has left this application is refused.
    pub from_application_id: String,
    /// Whether to report what would happen, and change nothing.
    pub dry_run: bool,
}

/// What moving or deleting many devices has done, or would do in a dry run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct BatchReport {
    /// Whether this was a dry run.
    pub dry_run: bool,
    /// Number of devices that were moved or deleted.
    pub changed: u32,
    /// Number of devices that already had this application and profile, or were listed twice.
    pub unchanged: u32,
    /// How many of the changed devices have a session. Moving keeps it, and deleting ends it.
    pub activated: u32,
    /// Number of downlinks that are queued for the changed devices. Moving keeps them, and deleting
    /// drops them.
    pub queued: u32,
    /// The devices that were left as they are, each with the reason.
    pub refused: Vec<RefusedDevice>,
    /// The integrations, MQTT accounts and thresholds that moved devices leave, in sentences.
    pub warnings: Vec<String>,
}

/// A device that cannot be moved or deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RefusedDevice {
    /// The device as the request names it.
    pub dev_eui: String,
    /// Why the device was left as it is.
    pub reason: String,
}
