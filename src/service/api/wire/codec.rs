//! The API's data types for payload codecs. ChirpStack's API has none of them.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::history::Coverage;
use super::names;
use super::schema::{Object, Time, needs};

/// A payload to decode, or an object to encode. Nothing is stored or sent.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CodecTrial {
    /// The codec to try: `JS` or `CAYENNE_LPP`. Empty for the one of the profile or the device.
    #[serde(deserialize_with = "names::codec")]
    pub payload_codec_runtime: String,
    /// The script, for `JS`.
    pub payload_codec_script: String,
    /// The device profile whose codec is tried, if the trial has none of its own.
    pub device_profile_id: String,
    /// The device whose variables the script gets. Its codec is tried if no other is named.
    pub dev_eui: String,
    /// Further variables, which replace those of the device.
    pub variables: super::Tags,
    /// FPort of the frame, 1 to 255. It can be 0 with `object`.
    pub f_port: u8,
    /// The payload to decode, in base64.
    #[schemars(extend("format" = "byte"))]
    pub data: String,
    /// The object to encode, in the place of `data`.
    #[schemars(with = "Option<Object>")]
    pub object: Option<serde_json::Value>,
}

/// What a codec has made of a trial.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CodecResult {
    /// The decoded object, or null.
    #[schemars(with = "Option<Object>")]
    pub object: Option<serde_json::Value>,
    /// The encoded payload in base64, or null.
    pub data: Option<String>,
    /// The FPort that the codec has chosen for the encoded payload, or null.
    pub f_port: Option<u8>,
    /// Why the codec has failed, or null.
    pub error: Option<String>,
    /// The line of the script at which it has failed, or null.
    pub line: Option<u32>,
    /// The script's `warnings`.
    pub warnings: Vec<String>,
    /// What the script has written to `console`, up to 50 lines.
    pub console: Vec<String>,
}

/// Whose uplinks are decoded anew. One of the fields is needed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CodecSubject {
    /// A device profile, for all devices that have it now.
    pub device_profile_id: String,
    /// One device.
    pub dev_eui: String,
}

/// Asks for the uplinks in the history to be decoded anew, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("since"))]
pub struct Redecode {
    /// Whose uplinks.
    #[serde(flatten)]
    pub subject: CodecSubject,
    /// The time of the oldest one.
    #[schemars(with = "Option<Time>")]
    pub since: Option<WallTime>,
    /// The `cursor` of the last answer; empty at first.
    pub cursor: String,
}

/// What one call has decoded anew.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RedecodeReport {
    /// Number of uplinks that have other numbers now.
    pub changed: u32,
    /// Number of uplinks whose numbers were right.
    pub unchanged: u32,
    /// Number of uplinks on which the codec has failed. They keep their numbers.
    pub failed: u32,
    /// Why it has failed on the first of them.
    pub error: String,
    /// Call again with this; empty if all is done.
    pub cursor: String,
    /// Whether all of the history was in reach.
    #[serde(flatten)]
    pub coverage: Coverage,
}
