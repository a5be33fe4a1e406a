//! What a node reports about its scheduled backups.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::Time;

/// The scheduled backups of this cluster in one node's folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct BackupStatus {
    /// The folder on the node's machine: its setting `backup.folder`.
    pub folder: String,
    /// Number of files.
    pub files: u32,
    /// Their size together.
    pub bytes: u64,
    /// Name of the newest file; empty if there is none.
    pub latest_file: String,
    /// When that backup began.
    #[schemars(with = "Option<Time>")]
    pub latest_at: Option<WallTime>,
    /// Whether a backup is being written now.
    pub is_running: bool,
    /// Why the last try has failed; empty if it has not.
    pub error: String,
}
