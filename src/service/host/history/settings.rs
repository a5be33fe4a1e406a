//! What a node can set about its history.

use crate::env::disk::RESERVE_BYTES;

/// The settings of the history's task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The bounds of the tables.
    pub tables: history::tables::Settings,
    /// With less free room on the disk, the file takes new rows only in place of old ones.
    pub free_bytes_min: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Self { tables: history::tables::Settings::default(), free_bytes_min: 2 * RESERVE_BYTES }
    }
}
