//! The errors that the storage can report.

use std::path::PathBuf;

/// The reason why a batch could not be made durable, or why a record could not be read.
///
/// A storage error can be cloned, because one failed fsync can fail several batches.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StorageError {
    /// The disk is full. The batch was not stored. Later batches can succeed after disk space has
    /// been freed.
    #[error("disk full: nothing was stored")]
    Full,
    /// An fsync failed. After a failed fsync, the contents of the disk are unknown, so the storage
    /// performs no further writes. A failed fsync is not retried, because the retry could report
    /// success even though the data never reached the disk.
    #[error("fsync failed: {text}; stopping, since what the disk holds is unknown")]
    Sync {
        /// The error message from the operating system.
        text: String,
    },
    /// Reading or writing the file failed, but not because of a full disk.
    #[error("disk error while {doing}: {text}")]
    Io {
        /// The operation during which the error occurred.
        doing: &'static str,
        /// The error message from the operating system or from redb.
        text: String,
    },
    /// An earlier failure has stopped the storage permanently.
    #[error("storage stopped by an earlier failure: {text}")]
    Stopped {
        /// The error message of the original failure.
        text: String,
    },
    /// A record does not match its checksum.
    #[error("corrupt record in table `{table}`, key {key}: checksum mismatch (bit rot?)")]
    Corrupt {
        /// Name of the database table that contains the corrupt record.
        table: &'static str,
        /// The key of the record, as text.
        key: String,
    },
    /// A record matches its checksum, but this version of Tern cannot decode it.
    #[error("unreadable record in table `{table}`, key {key}: {text}")]
    Unreadable {
        /// Name of the database table that contains the unreadable record.
        table: &'static str,
        /// The key of the record, as text.
        key: String,
        /// The reason why the record cannot be decoded.
        text: String,
    },
    /// The caller tried to append a record that does not directly follow the last record in the
    /// log. The storage rejects the whole batch if any of its records would leave a gap in the log.
    #[error("log record {index} does not follow {last:?}: the batch was not stored")]
    LogGap {
        /// Index of the rejected log record.
        index: u64,
        /// Index of the last record in the log. If purging has emptied the log, this is the index
        /// of the last purged record.
        last: Option<u64>,
    },
    /// A log record that must exist is missing.
    #[error("log record {index} is missing")]
    LogMissing {
        /// Index of the missing log record.
        index: u64,
    },
    /// The write-ahead log that the storage file names cannot be used.
    #[error("tern.wal has the last commits of a node that did not stop in order, but it {fault}")]
    Wal {
        /// What is wrong with the file.
        fault: &'static str,
    },
    /// The data folder was written by a newer version of Tern.
    #[error(
        "the data folder has format {found}, this version knows up to {known}: upgrade this node"
    )]
    TooNew {
        /// Format version of the data folder.
        found: u32,
        /// Newest format version that this version of Tern can read.
        known: u32,
    },
    /// Another process is using the data folder.
    #[error("the data folder {path} is in use by {holder}")]
    Locked {
        /// Path of the data folder.
        path: PathBuf,
        /// Description of the process that uses the folder: "process 4711", or "another process" if
        /// its id is unknown.
        holder: String,
    },
}

impl StorageError {
    /// Returns whether a read has met a damaged event. A running node repairs or gives up that
    /// event, so the read is worth another try.
    pub fn is_damaged_event(&self) -> bool {
        matches!(self, Self::Corrupt { table: "events", .. })
    }

    /// Creates a [`StorageError::Io`].
    pub(crate) fn io(doing: &'static str, error: impl core::fmt::Display) -> Self {
        Self::Io { doing, text: error.to_string() }
    }
}

/// openraft needs this conversion, because its storage traits can only return I/O errors.
impl From<StorageError> for std::io::Error {
    fn from(error: StorageError) -> Self {
        let kind = if error == StorageError::Full {
            std::io::ErrorKind::StorageFull
        } else {
            std::io::ErrorKind::Other
        };
        Self::new(kind, error)
    }
}
