//! A node's storage: a redb file and its write-ahead log. The file has five tables: the Raft log,
//! snapshots, the event log, metadata (such as the Raft vote), and local key-value records.
//!
//! A commit is appended to the write-ahead log (`wal`) and kept in the `memtable`. The file follows
//! in rare checkpoints. Closing the storage leaves the file whole, and removes the log.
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
//! snapshot has skipped or that are damaged, `log_state` reads where the log ends, and [`inspect`]
//! decodes records. The history has a second file, with other rules: see `history_file`.

pub(crate) mod backfill;
mod batch;
mod boot_marker;
mod commit;
mod damaged_events;
mod engine;
mod error;
#[cfg(test)]
pub(crate) mod faulty_disk;
mod file;
pub(crate) mod history_file;
pub mod inspect;
pub(crate) mod log_state;
mod medium;
mod memory;
mod memtable;
pub(crate) mod missing_events;
mod panic_guard;
mod read;
mod record;
mod stamp;
mod tables;
#[cfg(test)]
mod tests;
mod wal;

use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError, RwLock, RwLockReadGuard};

pub use batch::{Batch, Meta, Op};
use commit::Writer;
use damaged_events::DamagedEvents;
use engine::Engine;
pub use error::StorageError;
pub use file::{CONSENT_FILE, Folder, FolderLock, HISTORY_FILE, HistoryFolder, WAL_FILE};
pub use medium::{HistoryMedium, Medium};
pub use memory::Memory;
use memtable::Memtable;
pub(crate) use read::read_records;
pub use stamp::FileStamp;

/// The storage of one node.
pub struct Database {
    // `None` while the storage file is closed because the disk is full. The order of the fields
    // matters, because Rust drops them in declaration order. The redb database (`engine`) must be
    // closed before the `medium` field is dropped, because `medium` holds the lock on the data
    // folder.
    engine: RwLock<Option<Engine>>,
    medium: Box<dyn Medium>,
    memtable: Mutex<Memtable>,
    writer: Mutex<Writer>,
    allows_wal: AtomicBool,
    damaged: Mutex<DamagedEvents>,
    stopped: OnceLock<StorageError>,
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
            engine::create(&*medium)?;
        } else if medium.is_suspect().map_err(|e| StorageError::io("checking the file", e))? {
            tracing::warn!("an earlier fsync failed: the storage file is written anew");
            medium::rewrite(&*medium)?;
        }
        let engine = Engine::open(&*medium).inspect_err(|error| mark_suspect(&*medium, error))?;
        engine.check_format()?;
        let position = engine.position()?;
        let database = Self {
            medium,
            engine: RwLock::new(Some(engine)),
            memtable: Mutex::new(Memtable::on(position.serial)),
            writer: Mutex::new(Writer::new(position)),
            allows_wal: AtomicBool::new(false),
            damaged: Mutex::default(),
            stopped: OnceLock::new(),
        };
        if let Err(error) = database.recover() {
            mark_suspect(&*database.medium, &error);
            // Closing must not give up the write-ahead log.
            return Err(database.stopped.get_or_init(|| error).clone());
        }
        Ok(database)
    }

    /// Opens the storage file in a folder on the file system. [`Folder`] holds the lock on the
    /// folder.
    ///
    /// Errors: the same errors as [`Folder::open`] and [`Database::open`].
    pub fn open_folder(path: &std::path::Path) -> Result<Self, StorageError> {
        Self::open(Folder::open(path)?)
    }

    /// Returns the inode number and creation time of the storage file, or `None` if the `Medium`
    /// cannot provide them.
    ///
    /// Errors: any I/O error from the `Medium`.
    pub fn stamp(&self) -> Result<Option<FileStamp>, StorageError> {
        self.medium.stamp().map_err(|error| StorageError::io("looking at the storage file", error))
    }

    /// Returns the last boot that is noted outside the storage file, or 0.
    ///
    /// Errors: any I/O error from the `Medium`.
    pub fn noted_boot(&self) -> Result<u64, StorageError> {
        self.medium.noted_boot().map_err(|error| StorageError::io("listing the data folder", error))
    }

    /// Notes a boot outside the storage file. A node must start also if its disk is full.
    pub fn note_boot(&self, boot: u64) {
        if let Err(error) = self.medium.note_boot(boot) {
            tracing::warn!(%error, "this boot is not noted in the data folder");
        }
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
        if self.stopped().is_none()
            && let Err(error) = self.finish()
        {
            tracing::debug!(%error, "no last checkpoint: the next start makes up for it");
            mark_suspect(&*self.medium, &error);
        }
        if let (Some(failure), Some(engine)) = (self.stopped(), &*self.engine()) {
            // Keeps redb from writing as it closes, also if it was the other file that failed.
            lock(&engine.failure).get_or_insert_with(|| failure.clone());
        }
        self.stopped.get_or_init(|| StorageError::Stopped { text: "it was closed".to_owned() });
        *self.engine.write().unwrap_or_else(PoisonError::into_inner) = None;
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

impl Drop for Database {
    fn drop(&mut self) {
        self.close();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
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
