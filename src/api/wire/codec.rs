//! The API's data types for trying a payload codec. ChirpStack's API has none of them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::names;
use super::schema::Object;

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
