//! The API's data types for scheduled backups.

use reports::BackupStatus;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// When each node writes a backup, and how many it keeps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct BackupSchedule {
    /// Time between two backups, like `1d`; from `1m` to `31d`.
    pub every: String,
    /// How many files each node keeps, from 1 to 100.
    pub keep: u32,
    /// Whether the backups omit the events.
    pub without_events: bool,
    /// Whether the backups omit the frames of the past, the graphs and the notes.
    pub without_history: bool,
}

/// The schedule of backups, and what each node has written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Backups {
    /// The schedule, or null if there is none.
    pub schedule: Option<BackupSchedule>,
    /// All members.
    pub nodes: Vec<NodeBackups>,
}

/// The scheduled backups of one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeBackups {
    /// Name of the member.
    pub node: String,
    /// Why it has not answered; empty if it has.
    pub unreachable: String,
    /// Its files. Null also for a witness or a member without a disk, which write none.
    pub status: Option<BackupStatus>,
}
