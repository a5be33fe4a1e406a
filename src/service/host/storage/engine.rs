//! The storage file as redb has it open.

use std::sync::PoisonError;

use super::medium::{Failure, Watched};
use super::panic_guard::guarded;
use super::wal::{WAL_BYTES, WalId};
use super::{Batch, Medium, StorageError, tables};

/// The format of a file that is whole by itself.
const FORMAT_WHOLE: u32 = 1;
/// The format of a file that names a write-ahead log, and the newest one that this version reads.
pub(super) const FORMAT: u32 = 2;

/// Size limit of redb's page cache, in bytes. A small page cache is enough, because the Raft log
/// has its own cache and the storage file is rarely read.
pub(super) const CACHE_BYTES: usize = 16 * 1024 * 1024;

/// Commits wait for a checkpoint, so each deletes only so much of the purged log. This is more than
/// the log can grow by between two of them.
const PURGE_BYTES: usize = 2 * WAL_BYTES;

pub(super) struct Engine {
    pub(super) redb: redb::Database,
    pub(super) failure: Failure,
}

/// Creates the storage file: writes and syncs it under a temporary name, and then renames it.
pub(super) fn create(medium: &dyn Medium) -> Result<(), StorageError> {
    let (backend, failure) =
        Watched::new(medium.create_temporary().map_err(|e| StorageError::io("creating", e))?);
    let build = || -> Result<(), redb::Error> {
        let redb = redb::Builder::new().set_cache_size(CACHE_BYTES).create_with_backend(backend)?;
        let txn = redb.begin_write()?;
        tables::create(&txn)?;
        tables::put_meta(&txn, tables::FORMAT_KEY, &FORMAT_WHOLE.to_le_bytes())?;
        tables::put_meta(&txn, tables::SERIAL_KEY, &0_u64.to_le_bytes())?;
        txn.commit()?;
        Ok(())
    };
    build().map_err(|error| first(&failure, "creating the storage file", &error))?;
    medium.publish().map_err(|e| StorageError::io("naming the new storage file", e))
}

/// Returns the first I/O error that the storage backend recorded. If no I/O error was recorded,
/// returns redb's own error instead.
pub(super) fn first(failure: &Failure, doing: &'static str, error: &redb::Error) -> StorageError {
    let noted = failure.lock().unwrap_or_else(PoisonError::into_inner).clone();
    noted.unwrap_or_else(|| StorageError::io(doing, error))
}

impl Engine {
    pub(super) fn open(medium: &dyn Medium) -> Result<Self, StorageError> {
        let backend = medium.open().map_err(|e| StorageError::io("opening the file", e))?;
        let (backend, failure) = Watched::new(backend);
        let doing = "opening the storage file";
        let redb = guarded(doing, || {
            let mut builder = redb::Builder::new();
            let opened = builder.set_cache_size(CACHE_BYTES).create_with_backend(backend);
            opened.map_err(|error| first(&failure, doing, &error.into()))
        })?;
        Ok(Self { redb, failure })
    }

    /// Writes the batches in one durable transaction.
    ///
    /// * `wal`: the write-ahead log that the commits after this one go to.
    pub(super) fn write<'a>(
        &self,
        batches: impl Iterator<Item = &'a Batch>,
        serial: u64,
        wal: Option<WalId>,
    ) -> Result<(), StorageError> {
        let run = || -> Result<(), redb::Error> {
            let txn = self.redb.begin_write()?;
            tables::apply(&txn, batches, if wal.is_some() { PURGE_BYTES } else { usize::MAX })?;
            tables::put_meta(&txn, tables::SERIAL_KEY, &serial.to_le_bytes())?;
            if let Some(wal) = wal {
                tables::put_meta(&txn, tables::WAL_KEY, &wal.encode())?;
                tables::put_meta(&txn, tables::FORMAT_KEY, &FORMAT.to_le_bytes())?;
            } else if txn.open_table(tables::META)?.remove(tables::WAL_KEY)?.is_some() {
                tables::put_meta(&txn, tables::FORMAT_KEY, &FORMAT_WHOLE.to_le_bytes())?;
            }
            txn.commit()?;
            Ok(())
        };
        guarded("writing", || run().map_err(|error| first(&self.failure, "writing", &error)))
    }
}
