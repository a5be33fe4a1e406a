//! A node's storage, which is a single redb file. The file has five tables: the Raft log,
//! snapshots, the event log, metadata (such as the Raft vote), and local key-value records.
//!
//! All functions of [`Database`] block, so the caller must choose a suitable thread to run them on.
//! [`Database::commit`] makes many write batches durable with a single fsync. Each write batch is
//! atomic. The server and the simulator share this module, so both handle storage failures by these
//! rules:
//!
//! * If an fsync fails, the storage stops permanently. After a failed fsync, the kernel might have
//!   discarded the dirty pages. Retrying a failed fsync would report success even though the data
//!   is lost. After a failed fsync, the node rewrites the whole storage file at its next boot.
//! * If the disk is full, the storage closes and reopens redb. Reopening rolls the database back to
//!   the last fsync. The batches that were being written when the disk filled up are rejected with
//!   [`StorageError::Full`], but later batches can succeed.
//! * Every failure except a full disk stops the storage permanently.
//!
//! Every record has a CRC-32C checksum over its table, its key and its content.
//!
//! Three modules build on the database: `backfill`, an async task, fetches the events that a
//! snapshot has skipped, `log_state` reads where the log ends, and [`inspect`] decodes records.
//! The history has a second file, with other rules: see `history_file`.

pub(crate) mod backfill;
mod batch;
mod error;
#[cfg(test)]
pub(crate) mod faulty_disk;
mod file;
pub(crate) mod history_file;
pub mod inspect;
pub(crate) mod log_state;
mod medium;
mod memory;
mod panic_guard;
mod read;
mod record;
mod stamp;
mod tables;
#[cfg(test)]
mod tests;

use std::sync::{Mutex, OnceLock, PoisonError, RwLock, RwLockReadGuard};

pub use batch::{Batch, Meta, Op};
pub use error::StorageError;
pub use file::{Folder, FolderLock, HISTORY_FILE, HistoryFolder};
use medium::{Failure, Watched};
pub use medium::{HistoryMedium, Medium};
pub use memory::Memory;
use panic_guard::guarded;
pub(crate) use read::read_records;
use sabotage::Bug;
pub use stamp::FileStamp;

/// Newest file format that this version writes and reads.
const FORMAT: u32 = 1;

/// Size limit of redb's page cache, in bytes. A small page cache is enough, because the Raft log
/// has its own cache and the storage file is rarely read.
const CACHE_BYTES: usize = 16 * 1024 * 1024;

/// Size limit of the redo buffer, in bytes. Some write batches are *lazy*: they do not trigger an
/// fsync, and become durable only when a later write triggers an fsync. Until that fsync, the redo
/// buffer keeps a copy of each batch in memory. When the disk fills up, redb rolls back to the last
/// fsync. The storage then uses its in-memory copies to redo the lost writes. While the disk is
/// full, new writes that need no fsync also go into this buffer. If the disk is full and the buffer
/// has reached this limit, those writes are rejected too.
const LAZY_MAX_BYTES: usize = 16 * 1024 * 1024;

/// The storage of one node.
pub struct Database {
    // `None` while the storage file is closed because the disk is full. The order of the fields
    // matters, because Rust drops them in declaration order. The redb database (`engine`) must be
    // closed before the `medium` field is dropped, because `medium` holds the lock on the data
    // folder.
    engine: RwLock<Option<Engine>>,
    medium: Box<dyn Medium>,
    progress: Mutex<Progress>,
    stopped: OnceLock<StorageError>,
}

struct Engine {
    redb: redb::Database,
    failure: Failure,
}

/// The database's write position: the last Raft log index and the number of transactions so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Position {
    /// Index of the last record in the Raft log. If purging has emptied the log, this is the index
    /// of the last purged record.
    last_log: Option<u64>,
    /// Number of transactions since the file was created.
    serial: u64,
}

/// In-memory bookkeeping, such as the log position and the writes that have not been fsynced. Every
/// database transaction updates this value. A mutex around this value ensures that only one
/// transaction runs at a time.
struct Progress {
    position: Position,
    /// The write batches that have been submitted since the last fsync, and are therefore not yet
    /// durable. A full disk makes redb roll back all unsynced batches, which must then be written
    /// again.
    lazy: Vec<Batch>,
    lazy_bytes: usize,
    /// Whether redb has rolled back the unsynced batches because the disk was full. If this flag is
    /// set, the next transaction must redo the batches that were rolled back.
    lazy_lost: bool,
}

impl core::fmt::Debug for Database {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Database").field("stopped", &self.stopped).finish_non_exhaustive()
    }
}

impl Database {
    /// Opens the storage file in the given `Medium`, and creates the file if it does not exist. A
    /// crash while the file is being created leaves either a complete file or no file.
    ///
    /// Errors: [`StorageError::TooNew`] if a newer version of Tern wrote the file;
    /// [`StorageError::Corrupt`] if the first records are damaged; otherwise an I/O error from the
    /// `Medium`.
    pub fn open(medium: impl Medium) -> Result<Self, StorageError> {
        let medium: Box<dyn Medium> = Box::new(medium);
        let exists = medium.exists().map_err(|e| StorageError::io("looking for the file", e))?;
        if !exists {
            create(&*medium)?;
        } else if medium.is_suspect().map_err(|e| StorageError::io("checking the file", e))? {
            tracing::warn!("an earlier fsync failed: the storage file is written anew");
            medium::rewrite(&*medium)?;
        }
        let engine = Engine::open(&*medium).inspect_err(|error| mark_suspect(&*medium, error))?;
        engine.check_format()?;
        let progress = Progress::new(engine.position()?);
        Ok(Self {
            medium,
            engine: RwLock::new(Some(engine)),
            progress: Mutex::new(progress),
            stopped: OnceLock::new(),
        })
    }

    /// Opens the storage file in a folder on the file system. [`Folder`] holds the lock on the
    /// folder.
    ///
    /// Errors: the same errors as [`Folder::open`] and [`Database::open`].
    pub fn open_folder(path: &std::path::Path) -> Result<Self, StorageError> {
        Self::open(Folder::open(path)?)
    }

    /// Makes the batches durable in order, with one transaction and one fsync.
    ///
    /// * Returns one result for each batch. If a batch would leave a gap in the Raft log, only that
    ///   batch is rejected, with [`StorageError::LogGap`]. If the disk is full, batches that
    ///   require an fsync are rejected. Batches that do not require an fsync are buffered in
    ///   memory. If the write fails for any reason other than a full disk, all batches are
    ///   rejected.
    /// * The call blocks until the fsync is complete. If none of the batches needs an fsync, the
    ///   call normally returns as soon as the data is written, without waiting for durability.
    /// * Errors: the storage remains usable after [`StorageError::Full`] or `LogGap`. Any other
    ///   error makes all later batches fail.
    pub fn commit(&self, batches: &[Batch]) -> Vec<Result<(), StorageError>> {
        let mut progress = self.progress.lock().unwrap_or_else(PoisonError::into_inner);
        // If the storage file is closed, reopen it first. This also reloads the index of the last
        // Raft log record from the file. The last log index is needed to check that the new batches
        // leave no gap in the log. After a disk-full error, the value in memory might be stale,
        // because a write can reach the file despite reporting an error.
        let opened = self.ensure_open(&mut progress);
        let mut after = progress.position;
        let mut judged: Vec<_> = batches.iter().map(|batch| after.admit(batch)).collect();
        after.serial += 1;
        let passing: Vec<&Batch> =
            batches.iter().zip(&judged).filter(|(_, j)| j.is_ok()).map(|(b, _)| b).collect();
        let lazy = passing.iter().all(|batch| batch.is_lazy());
        let durably = !lazy || progress.wants_fsync(passing.iter().map(|b| b.bytes()).sum());
        let outcome = opened.and_then(|()| self.write(&passing, durably, &mut progress, after));
        if durably && outcome.is_ok() {
            progress.forget_lazy();
        } else {
            progress.keep_lazy(&passing);
        }
        if let Err(error) = outcome {
            if sabotage::planted(Bug::FullDiskIgnored) && error == StorageError::Full {
                return judged;
            }
            for (result, batch) in judged.iter_mut().zip(batches) {
                let kept = error == StorageError::Full && batch.is_lazy();
                // All batches share one transaction. If the transaction failed, its error replaces
                // any `LogGap` error that an individual batch has already received. The gap in the
                // log might be only a symptom of the storage failure.
                if !kept || progress.lazy_bytes > LAZY_MAX_BYTES {
                    *result = Err(error.clone());
                }
            }
        }
        judged
    }

    /// Commits a single batch like [`Database::commit`].
    pub fn commit_one(&self, batch: Batch) -> Result<(), StorageError> {
        self.commit(&[batch]).pop().unwrap_or(Ok(()))
    }

    /// Returns the inode number and creation time of the storage file, or `None` if the `Medium`
    /// cannot provide them.
    ///
    /// Errors: any I/O error from the `Medium`.
    pub fn stamp(&self) -> Result<Option<FileStamp>, StorageError> {
        self.medium.stamp().map_err(|error| StorageError::io("looking at the storage file", error))
    }

    /// Returns whether everything in this storage ends with the process.
    pub fn is_in_memory(&self) -> bool {
        self.medium.is_in_memory()
    }

    /// Returns the failure that stopped this storage permanently, if there was one.
    pub fn stopped(&self) -> Option<&StorageError> {
        self.stopped.get()
    }

    /// Closes the storage file, so that the file can be reopened or moved. The call waits for reads
    /// in progress to finish. After the storage is closed, all further calls fail, including calls
    /// from other tasks that share this `Database`.
    pub fn close(&self) {
        self.stopped.get_or_init(|| StorageError::Stopped { text: "it was closed".to_owned() });
        *self.engine.write().unwrap_or_else(PoisonError::into_inner) = None;
    }

    fn write(
        &self,
        batches: &[&Batch],
        durably: bool,
        progress: &mut Progress,
        after: Position,
    ) -> Result<(), StorageError> {
        let lost = if progress.lazy_lost { &progress.lazy[..] } else { &[] };
        let all = lost.iter().chain(batches.iter().copied());
        let outcome = match &*self.engine() {
            Some(engine) => engine.write(all, durably, after.serial),
            None => Err(StorageError::Full),
        };
        match outcome {
            Ok(()) => {
                progress.position = after;
                progress.lazy_lost = false;
                Ok(())
            }
            Err(StorageError::Full) => match self.reopen(progress) {
                // redb reported a failure, but the transaction did reach the file: the disk filled
                // up only afterwards, during redb's clean-up.
                Ok(()) if durably && progress.position == after => Ok(()),
                Ok(()) | Err(StorageError::Full) => Err(StorageError::Full),
                Err(error) => Err(self.latch(error)),
            },
            Err(error) => Err(self.latch(error)),
        }
    }

    /// Reopens the redb database if it was closed because the disk was full.
    fn ensure_open(&self, progress: &mut Progress) -> Result<(), StorageError> {
        if let Some(failure) = self.stopped.get() {
            return Err(StorageError::Stopped { text: failure.to_string() });
        }
        if self.engine().is_none() {
            self.reopen(progress).map_err(|error| self.latch(error))?;
        }
        Ok(())
    }

    /// Closes and reopens the redb database, which rolls it back to the last fsync.
    fn reopen(&self, progress: &mut Progress) -> Result<(), StorageError> {
        let mut slot = self.engine.write().unwrap_or_else(PoisonError::into_inner);
        // Close the old redb instance first, because it holds the lock on the file.
        *slot = None;
        progress.lazy_lost = true;
        let engine = Engine::open(&*self.medium)?;
        progress.position = engine.position()?;
        *slot = Some(engine);
        Ok(())
    }

    fn latch(&self, error: StorageError) -> StorageError {
        if error != StorageError::Full && self.stopped.set(error.clone()).is_ok() {
            tracing::error!(%error, "storage stopped");
            mark_suspect(&*self.medium, &error);
        }
        error
    }

    fn engine(&self) -> RwLockReadGuard<'_, Option<Engine>> {
        self.engine.read().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Position {
    /// Checks that a batch would not leave a gap in the Raft log. If the check passes, this
    /// function advances `last_log` to account for the batch.
    fn admit(&mut self, batch: &Batch) -> Result<(), StorageError> {
        let mut last = self.last_log;
        for op in batch.ops() {
            match op {
                Op::PutLog { after, index, .. } => {
                    if *after != last || last.is_some_and(|last| *index != last + 1) {
                        return Err(StorageError::LogGap { index: *index, last });
                    }
                    last = Some(*index);
                }
                // Truncating the log never affects purged records, because only committed records
                // are purged.
                Op::TruncateLogFrom { index } => last = last.min(index.checked_sub(1)),
                Op::PurgeLogThrough { index, .. } => last = last.max(Some(*index)),
                Op::PutMeta { .. }
                | Op::PutSnapshotChunk { .. }
                | Op::DropSnapshotsExcept { .. }
                | Op::PutEvent { .. }
                | Op::DropEventsBelow { .. }
                | Op::PutLocalRecord { .. }
                | Op::DropLocalRecord { .. } => {}
            }
        }
        self.last_log = last;
        Ok(())
    }
}

impl Progress {
    fn new(position: Position) -> Self {
        Self { position, lazy: Vec::new(), lazy_bytes: 0, lazy_lost: false }
    }

    /// Returns whether the storage must force an fsync, even if all batches in the transaction are
    /// marked as not needing one.
    fn wants_fsync(&self, bytes: usize) -> bool {
        self.lazy_lost || self.lazy_bytes + bytes > LAZY_MAX_BYTES / 2
    }

    fn keep_lazy(&mut self, batches: &[&Batch]) {
        for batch in batches.iter().filter(|batch| batch.is_lazy()) {
            if self.lazy_bytes <= LAZY_MAX_BYTES {
                self.lazy_bytes += batch.bytes();
                self.lazy.push((*batch).clone());
            }
        }
    }

    fn forget_lazy(&mut self) {
        self.lazy.clear();
        self.lazy_bytes = 0;
    }
}

/// If `error` is a failed fsync, flags the storage file to be rewritten at the next boot. After a
/// failed fsync, the kernel's page cache might hold data that never reached the disk. Rewriting the
/// file puts that data on the disk.
fn mark_suspect(medium: &dyn Medium, error: &StorageError) {
    if matches!(error, StorageError::Sync { .. })
        && let Err(error) = medium.set_suspect(true)
    {
        tracing::error!(%error, "failed fsync not noted: reboot the machine before the next start");
    }
}

/// Creates the storage file: writes and syncs it under a temporary name, and then renames it.
fn create(medium: &dyn Medium) -> Result<(), StorageError> {
    let (backend, failure) =
        Watched::new(medium.create_temporary().map_err(|e| StorageError::io("creating", e))?);
    let build = || -> Result<(), redb::Error> {
        let redb = redb::Builder::new().set_cache_size(CACHE_BYTES).create_with_backend(backend)?;
        let txn = redb.begin_write()?;
        tables::create(&txn)?;
        tables::put_meta(&txn, tables::FORMAT_KEY, &FORMAT.to_le_bytes())?;
        tables::put_meta(&txn, tables::SERIAL_KEY, &0_u64.to_le_bytes())?;
        txn.commit()?;
        Ok(())
    };
    build().map_err(|error| first(&failure, "creating the storage file", &error))?;
    medium.publish().map_err(|e| StorageError::io("naming the new storage file", e))
}

/// Returns the first I/O error that the storage backend recorded. If no I/O error was recorded,
/// returns redb's own error instead.
fn first(failure: &Failure, doing: &'static str, error: &redb::Error) -> StorageError {
    let noted = failure.lock().unwrap_or_else(PoisonError::into_inner).clone();
    noted.unwrap_or_else(|| StorageError::io(doing, error))
}

impl Engine {
    fn open(medium: &dyn Medium) -> Result<Self, StorageError> {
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

    fn write<'a>(
        &self,
        batches: impl Iterator<Item = &'a Batch>,
        durably: bool,
        serial: u64,
    ) -> Result<(), StorageError> {
        let run = || -> Result<(), redb::Error> {
            let mut txn = self.redb.begin_write()?;
            if !durably {
                txn.set_durability(redb::Durability::None)?;
            }
            tables::apply(&txn, batches)?;
            tables::put_meta(&txn, tables::SERIAL_KEY, &serial.to_le_bytes())?;
            txn.commit()?;
            Ok(())
        };
        guarded("writing", || run().map_err(|error| first(&self.failure, "writing", &error)))
    }
}
