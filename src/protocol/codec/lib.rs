//! Payload codecs turn the bytes of an uplink into a JSON object, and an object into the bytes of a
//! downlink. This crate has the question, the answer and Cayenne LPP. Scripts run in `javascript`.

pub mod cayenne_lpp;
mod values;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub use values::{NUMBERS_MAX, PATH_BYTES_MAX, Scalar, numbers, values};

/// Maximum length of a script in bytes. The longest known one has 101 kB.
pub const SCRIPT_BYTES_MAX: usize = 256 << 10;
/// Maximum length of a decoded object as JSON, in bytes. Every event carries it to every disk.
pub const OBJECT_BYTES_MAX: usize = 16 << 10;
/// Maximum nesting of an object. Protobuf's parsers stop at 100 messages, which is 33 levels.
pub const OBJECT_DEPTH_MAX: usize = 24;
/// No frame carries more.
pub const PAYLOAD_BYTES_MAX: usize = 242;
/// Maximum length of an error, a warning or a line of the console, in characters.
const TEXT_CHARS_MAX: usize = 500;

/// The values of a reading or of a command.
pub type Object = Map<String, Value>;

/// What a codec is asked to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Task {
    /// Decode an uplink.
    Decode {
        /// The FRMPayload.
        bytes: Vec<u8>,
        /// The FPort.
        f_port: u8,
    },
    /// Encode a downlink.
    Encode {
        /// The application's command.
        object: Object,
        /// The FPort, if the application has named one.
        f_port: Option<u8>,
    },
    /// Only compile the script. The answer is an empty object.
    Compile,
}

/// All that a script gets to see.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Input {
    /// What to do.
    pub task: Task,
    /// The variables of the device.
    pub variables: BTreeMap<String, String>,
    /// The time that the script's clock shows, in milliseconds since 1970.
    pub unix_ms: i64,
}

/// Whose script runs. Jobs of different scopes share nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// A device profile's script for the devices of one tenant.
    Profile {
        /// The ID of the tenant.
        tenant: [u8; 16],
        /// The ID of the profile.
        profile: [u8; 16],
    },
    /// A script that somebody tries out. Nothing of it is kept.
    Trial,
}

/// One run of a script.
#[derive(Clone, Debug)]
pub struct Job {
    /// Whose script it is.
    pub scope: Scope,
    /// The JavaScript source.
    pub script: Arc<str>,
    /// The script's input.
    pub input: Input,
    /// The DevEUI of the device that the input is about; `None` in a trial.
    pub device: Option<[u8; 8]>,
    /// Whether its answer is of no use after a deduplication window.
    pub is_urgent: bool,
    /// The quota against which its time counts.
    pub quota: Option<Quota>,
}

/// How long the scripts of a tenant may run. Its trials have as much time again.
#[derive(Clone, Copy, Debug)]
pub struct Quota {
    /// The ID of the tenant.
    pub tenant: [u8; 16],
    /// The milliseconds in each minute.
    pub ms_per_minute: u32,
}

/// What a codec has made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Output {
    /// The values of an uplink.
    Object(Object),
    /// A downlink.
    Payload {
        /// The FRMPayload.
        bytes: Vec<u8>,
        /// The FPort, if the codec has chosen one.
        f_port: Option<u8>,
    },
}

/// The answer of a codec.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The result, or why there is none.
    pub result: Result<Output, String>,
    /// The line of the script at which it has failed.
    pub line: Option<u32>,
    /// The script's `warnings`.
    pub warnings: Vec<String>,
    /// What it has written to `console`.
    pub console: Vec<String>,
    /// Whether the script was not run for want of time, so that it is worth asking again.
    #[serde(skip)]
    pub is_busy: bool,
}

impl Report {
    /// Returns a report with nothing but an error.
    #[must_use]
    pub fn failed(why: &str) -> Self {
        Err(shortened(why)).into()
    }

    /// Returns the report for a job that has found no turn.
    #[must_use]
    pub fn busy() -> Self {
        Self { is_busy: true, ..Self::failed("too many payloads wait for a codec") }
    }

    /// Returns the object of an uplink as JSON, or the error with its line.
    pub fn into_json(self) -> Result<String, String> {
        match self.into_result()? {
            Output::Object(object) => Ok(Value::from(object).to_string()),
            Output::Payload { .. } => Err("the codec has made no object".to_owned()),
        }
    }

    /// Returns the output, or the error with its line.
    pub fn into_result(self) -> Result<Output, String> {
        let line = self.line.map_or_else(String::new, |line| format!(" (line {line})"));
        self.result.map_err(|why| why + &line)
    }
}

impl From<Result<Output, String>> for Report {
    fn from(result: Result<Output, String>) -> Self {
        Self { result, line: None, warnings: Vec::new(), console: Vec::new(), is_busy: false }
    }
}

/// Cuts a text that a script has made to a length that an event can carry.
#[must_use]
pub fn shortened(text: &str) -> String {
    text.chars().take(TEXT_CHARS_MAX).collect()
}

/// Returns how deep arrays and objects are nested in a value; 0 for a number.
#[must_use]
pub fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(fields) => 1 + fields.values().map(depth).max().unwrap_or(0),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    }
}
