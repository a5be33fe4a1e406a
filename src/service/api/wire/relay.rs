//! The API's data types for relays.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::{Time, needs};

/// A device whose profile has `isRelay`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RelayListItem {
    /// Its DevEUI.
    pub dev_eui: String,
    /// Its name.
    pub name: String,
}

/// Names the end device to add to a relay.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("deviceDevEui"))]
pub struct RelayDeviceChoice {
    /// The DevEUI or the name of the end device.
    pub device_dev_eui: String,
}

/// An end device of a relay.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RelayDeviceListItem {
    /// Its DevEUI.
    pub dev_eui: String,
    /// When it was added to the relay.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// Its name.
    pub name: String,
    /// Whether the relay has confirmed the entry for its present session, and so forwards its
    /// uplinks. ChirpStack's API does not have this field.
    pub is_trusted: bool,
}

/// An address that a relay hears, and that is not in its trusted list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RelayReport {
    /// The address.
    pub dev_addr: String,
    /// The device of the relay's application that has it; empty if none or several have it.
    pub dev_eui: String,
    /// The name of that device.
    pub name: String,
    /// Signal strength at the relay, in dBm.
    pub rssi: i16,
    /// Signal-to-noise ratio at the relay, in dB.
    pub snr: i8,
    /// When the relay has last reported it.
    #[schemars(with = "Option<Time>")]
    pub reported_at: Option<WallTime>,
}
