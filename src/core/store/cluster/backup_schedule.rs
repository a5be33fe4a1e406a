//! When the members write backups, and how many they keep. Each member writes its own files.

use clock::WallTime;
use mac::Sealed;
use minicbor::{Decode, Encode};

use crate::apply::ApplyResult;
use crate::{Reply, State};

/// The schedule of backups.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct BackupSchedule {
    /// Seconds between two backups of one member.
    #[n(0)]
    pub every_s: u32,
    /// How many files each member keeps.
    #[n(1)]
    pub keep: u32,
    /// Whether the backups omit the event log.
    #[n(2)]
    pub without_events: bool,
    /// Whether they omit the history.
    #[n(3)]
    pub without_history: bool,
    /// The passphrase of the files.
    #[n(4)]
    pub passphrase: Sealed,
    /// When it was set. An older file has another one.
    #[n(5)]
    pub passphrase_at: WallTime,
}

impl State {
    /// Returns the schedule of backups, if there is one.
    pub fn backup_schedule(&self) -> Option<&BackupSchedule> {
        self.core.backup_schedule.as_ref()
    }

    pub(crate) fn set_backup_schedule(&mut self, schedule: Option<&BackupSchedule>) -> ApplyResult {
        self.core.backup_schedule = schedule.cloned();
        Ok(Reply::Done)
    }
}
