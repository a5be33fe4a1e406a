//! The API's data types for decoded values, their thresholds, and saved downlinks. ChirpStack's API
//! has none of them.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::{Object, Time, needs};

/// The latest value of one key of a device's decoded objects.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeviceValue {
    /// Its path in the object, like `soil_0_celsius`.
    pub key: String,
    /// The name of the profile's measurement, or else the key.
    pub name: String,
    /// Its unit; empty if the profile names none.
    pub unit: String,
    /// The kind of the profile's measurement, or else `UNKNOWN`.
    pub kind: String,
    /// The value as text, without its unit. A long text is cut.
    pub text: String,
    /// The value as a number, or null if it is none. `true` is 1.
    pub number: Option<f64>,
    /// When its uplink was received.
    #[schemars(with = "Option<Time>")]
    pub time: Option<WallTime>,
    /// Whether it is out of the range of a threshold, for however short a time.
    pub is_out_of_range: bool,
}

/// Where a device is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DevicePosition {
    /// Degrees north.
    pub latitude: f64,
    /// Degrees east.
    pub longitude: f64,
}

/// A range that raises the alert `value_out_of_range`. It needs `above`, `below` or both.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("key"))]
pub struct Threshold {
    /// The path of the value in the decoded object.
    pub key: String,
    /// The only device that it is for, by DevEUI or name; empty for all of the application.
    pub dev_eui: String,
    /// A higher value is out of range.
    pub above: Option<f64>,
    /// A lower value is out of range.
    pub below: Option<f64>,
    /// Seconds that the value must be out of range for the alert, and back in range for its end.
    pub duration: u32,
}

/// A downlink that the devices of a profile offer as a button.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("name"))]
pub struct SavedDownlink {
    /// Its label, unique in the profile.
    pub name: String,
    /// FPort, 1..=223. With `object`, 0 lets the codec choose.
    pub f_port: u32,
    /// Whether the device must acknowledge it.
    pub confirmed: bool,
    /// The payload in base64.
    #[schemars(extend("format" = "byte"))]
    pub data: String,
    /// The payload as JSON, which the codec encodes each time that it is queued.
    #[schemars(with = "Option<Object>")]
    pub object: Option<serde_json::Value>,
}
