//! The lists from which ChirpStack's clients fill their menus.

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
