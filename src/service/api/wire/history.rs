//! The API's data types for the history: graphs, frames of the past, and notes. ChirpStack's API
//! has none of them.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Frame;
use super::schema::Time;

/// How far an answer from the history can be trusted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Coverage {
    /// Names of the members that did not answer.
    pub missing: Vec<String>,
    /// Whether a member that did not answer may have something newer.
    pub may_be_outdated: bool,
    /// Whether older data may be lacking, too.
    pub incomplete: bool,
    /// All that in words, and whether there are too few copies. It is empty if all is well.
    pub warning: String,
}

/// The length of the periods of a graph. Days and months are those of UTC.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Resolution {
    /// Minutes.
    Minute,
    /// Hours.
    #[default]
    Hour,
    /// Days.
    Day,
    /// Months of the calendar.
    Month,
}

/// Sums and means over a range of time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Graph {
    /// The length of the periods.
    pub resolution: Resolution,
    /// The start of each period, oldest first. Periods in which nothing happened are listed, too.
    #[schemars(with = "Vec<Time>")]
    pub times: Vec<WallTime>,
    /// What was counted or measured.
    pub series: Vec<GraphSeries>,
    /// How far the graph can be trusted.
    #[serde(flatten)]
    pub coverage: Coverage,
}

impl Graph {
    /// Returns the sum of all values of the series with this name.
    pub fn total(&self, name: &str) -> f64 {
        let named = self.series.iter().filter(|one| one.name == name);
        named.flat_map(|one| one.values.iter().flatten()).sum()
    }
}

/// One line of a graph.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GraphSeries {
    /// What it shows, like `uplinks` or `rssi`.
    pub name: String,
    /// The data rate, the frequency in hertz, the error code or the path of a decoded number, if
    /// several series have this name.
    pub key: String,
    /// The unit, like `dBm`. It is empty for a count.
    pub unit: String,
    /// One value for each of `times`. A mean is null where nothing was measured.
    pub values: Vec<Option<f64>>,
}

/// One page of frames of the past.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PastFrames {
    /// The records, newest first. A page can have few or none although older ones follow.
    pub frames: Vec<Frame>,
    /// The value to pass as `cursor` for the older records. It is empty on the last page.
    pub cursor: String,
    /// How far the page can be trusted.
    #[serde(flatten)]
    pub coverage: Coverage,
}

/// What an operator has written about a device or gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Note {
    /// The text.
    pub text: String,
    /// The user or API key that wrote it, or `local` for a command on the node's machine.
    pub author: String,
    /// When it was written, by the clock of the node that took it.
    #[schemars(with = "Time")]
    pub written_at: WallTime,
}

/// The note on a device or gateway.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct NoteDetails {
    /// The note, or null if there is none.
    pub note: Option<Note>,
    /// The notes that have lost to an edit or a deletion on the other side of a network partition,
    /// at most one from each member. The next edit or deletion removes them.
    pub conflicts: Vec<Note>,
    /// Which members took no part.
    #[serde(flatten)]
    pub coverage: Coverage,
}

/// A note to write.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["text"]))]
pub struct NoteText {
    /// The text, of at most 3,000 bytes. It can have several lines.
    pub text: String,
}
