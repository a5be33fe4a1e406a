//! Writes and restores backups. A backup file contains the whole state of a cluster. Restoring a
//! backup on a fresh machine creates a new cluster with the old cluster's data.
//!
//! * [`mod@file`]: defines the backup file format, and detects damaged files when reading.
//! * `history`: takes the history along, and gives it to the restored cluster.
//! * [`secrets`]: encrypts the cluster's keys with a passphrase, so that they can be stored in a
//!   backup.
//! * [`take`]: streams a backup from a running node, one chunk at a time.
//! * `schedule`: writes the scheduled backups into a [`folder`], and deletes the oldest.
//! * [`restore`]: restores a backup into an empty data folder.

pub mod file;
pub mod folder;
pub(crate) mod history;
pub mod restore;
pub(crate) mod schedule;
pub mod secrets;
pub mod take;

use std::io;

use host::storage::StorageError;
use store::SnapshotError;

/// The reason why a backup cannot be read or restored. The error text says what to do next.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file cannot be read.
    #[error("cannot read the file: {0}")]
    Io(#[from] io::Error),
    /// The file is not a backup.
    #[error("this is no backup of Tern: {0}")]
    Other(&'static str),
    /// A newer version of Tern has written the file.
    #[error("this backup has format {found}, and this program knows up to {known}: upgrade it")]
    TooNew {
        /// Format of the file.
        found: u8,
        /// Newest format that this program reads.
        known: u8,
    },
    /// The end of the file is missing.
    #[error(
        "this backup ends too early, after {at} bytes: it was not copied to its end, or the disk \
         was full. Copy it again, or take an older one"
    )]
    Truncated {
        /// Number of bytes that were read.
        at: u64,
    },
    /// The file is damaged.
    #[error(
        "this backup is damaged near byte {at}: {what}. Copy it again from where it was made, or \
         take an older one"
    )]
    Damaged {
        /// Byte offset of the damaged chunk in the backup file.
        at: u64,
        /// Description of the damage.
        what: String,
    },
    /// The backup's snapshot of the cluster state cannot be decoded.
    #[error("the state in this backup cannot be read: {0}")]
    State(#[from] SnapshotError),
    /// The passphrase is wrong.
    #[error("wrong passphrase: the keys in this backup do not open with it")]
    Passphrase,
    /// The new storage cannot be written.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The restore was refused. The string gives the reason.
    #[error("{0}")]
    Refused(String),
}
