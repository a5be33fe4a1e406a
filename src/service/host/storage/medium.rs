//! Defines how redb's database file is created and reopened.
//!
//! The simulator provides its own implementation of [`Medium`]. [`Watched`] wraps the file backend
//! that redb uses, and records the first call that fails. The node must distinguish "no space" from
//! "fsync failed", but redb reports both as "I/O error".

use std::fmt;
use std::io;
use std::ops::Bound;
use std::sync::{Arc, Mutex, PoisonError};

use planted_bugs::Bug;
use redb::{BackendError, StorageBackend};

use super::{FileStamp, StorageError};

/// Gives redb access to the storage file.
///
/// A new storage file is written and synced under a temporary name and then renamed, because a
/// half-created file cannot be repaired.
pub trait Medium: Send + Sync + 'static {
    /// Whether the file exists under its final name.
    fn exists(&self) -> io::Result<bool>;

    /// Creates an empty file under the temporary name, replacing any existing file with that name.
    fn create_temporary(&self) -> io::Result<Box<dyn StorageBackend>>;

    /// Syncs the temporary file, renames it to its final name, and then syncs the folder to make
    /// the rename durable.
    fn publish(&self) -> io::Result<()>;

    /// Opens the file under its final name.
    ///
    /// A node calls this function at boot, and again to reopen the file after the disk was full.
    /// The node always closes the file before reopening it.
    fn open(&self) -> io::Result<Box<dyn StorageBackend>>;

    /// Returns the size of the write-ahead log in bytes, a multiple of 4,096. With 0 there is none.
    fn wal_bytes(&self) -> usize {
        0
    }

    /// Creates an empty write-ahead log, replacing any existing one, and syncs the folder.
    fn create_wal(&self) -> io::Result<Box<dyn StorageBackend>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Opens the write-ahead log, if there is one.
    fn open_wal(&self) -> io::Result<Option<Box<dyn StorageBackend>>> {
        Ok(None)
    }

    /// Deletes the write-ahead log, if there is one.
    fn remove_wal(&self) -> io::Result<()> {
        Ok(())
    }

    /// Keeps a write-ahead log that the storage file cannot use from being replaced.
    fn set_wal_aside(&self) -> io::Result<()> {
        Ok(())
    }

    /// Notes, outside the write-ahead log, the last commit that is durable in it. An older copy of
    /// that log is whole in itself, and only this tells that it lacks commits. It needs no fsync.
    fn note_last_commit(&self, _note: &[u8]) {}

    /// Returns the last note of [`Medium::note_last_commit`] that has reached the disk.
    fn last_commit(&self) -> Option<Vec<u8>> {
        None
    }

    /// Returns whether a copy may start without its last commits, and forgets that consent.
    fn take_consent_to_loss(&self) -> bool {
        true
    }

    /// Returns whether there is no file, so that nothing outlives the process.
    fn is_in_memory(&self) -> bool {
        false
    }

    /// Returns the file's inode number and creation time, or `None` if this implementation cannot
    /// provide them.
    fn stamp(&self) -> io::Result<Option<FileStamp>> {
        Ok(None)
    }

    /// Returns the highest boot that [`Medium::note_boot`] has noted for this file, or 0.
    fn noted_boot(&self) -> io::Result<u64> {
        Ok(0)
    }

    /// Notes a boot where an older copy of the folder's files does not overwrite it.
    fn note_boot(&self, boot: u64) -> io::Result<()> {
        let _ = boot;
        Ok(())
    }

    /// Returns whether the file was flagged as suspect with [`Medium::set_suspect`] after a failed
    /// fsync. The fsync might have failed in an earlier process, before the node restarted.
    ///
    /// The default implementation does not track failed fsyncs, and always returns false. Override
    /// this method only if a restarted process can read data that never reached the disk, for
    /// example from the kernel's page cache.
    fn is_suspect(&self) -> io::Result<bool> {
        Ok(false)
    }

    /// Flags the file as suspect after a failed fsync, or clears the flag after the file has been
    /// rewritten.
    ///
    /// The flag does not need to survive a power cut. The flag means that the kernel's cache might
    /// differ from the disk. After a power cut, the kernel's cache is empty and can no longer
    /// disagree with the disk.
    fn set_suspect(&self, _suspect: bool) -> io::Result<()> {
        Ok(())
    }
}

/// Gives access to the history's file. Unlike the storage file, that one can be made anew.
pub trait HistoryMedium: Medium {
    /// Takes the file out of use, and keeps it if that is possible. The file is closed.
    fn set_aside(&self) -> io::Result<()>;

    /// Publishes the temporary file in place of a damaged one, and keeps that if it is possible.
    /// One of the two has the final name at any time. Both are closed.
    fn replace(&self) -> io::Result<()> {
        self.publish()
    }

    /// Returns the room that the file takes on the disk, if that is known.
    fn disk_bytes(&self) -> Option<u64> {
        None
    }
}

/// Rewrites the whole storage file in place after a failed fsync.
///
/// After a failed fsync, the kernel's cache can contain pages that are marked clean but never
/// reached the disk. A power cut would lose pages that are only in the cache. Rewriting the pages
/// marks them dirty, so that the kernel flushes them to the disk.
pub(crate) fn rewrite(medium: &dyn Medium) -> Result<(), StorageError> {
    let doing = "writing the file anew after a failed fsync";
    let backend = medium.open().map_err(|e| StorageError::io(doing, e))?;
    let (backend, failure) = Watched::new(backend);
    let run = || -> io::Result<()> {
        let len = backend.len()?;
        backend.set_len(len)?;
        let mut buffer = vec![0; REWRITE_BYTES];
        let mut offset = 0;
        while offset < len {
            let rest = usize::try_from(len - offset).unwrap_or(usize::MAX).min(REWRITE_BYTES);
            backend.read(offset, &mut buffer[..rest])?;
            backend.write(offset, &buffer[..rest])?;
            offset += rest as u64;
        }
        backend.sync_data()?;
        backend.close()?;
        medium.set_suspect(false)
    };
    run().map_err(|error| {
        let noted = failure.lock().unwrap_or_else(PoisonError::into_inner).clone();
        noted.unwrap_or_else(|| StorageError::io(doing, error))
    })
}

/// Number of bytes to rewrite at a time.
const REWRITE_BYTES: usize = 1024 * 1024;

/// The first failure of a storage backend, if there was one.
pub(crate) type Failure = Arc<Mutex<Option<StorageError>>>;

/// A storage backend that records its first failed call and then rejects all further calls.
pub(crate) struct Watched {
    inner: Box<dyn StorageBackend>,
    failure: Failure,
}

impl Watched {
    /// Wraps a storage backend. Also returns a shared handle from which the caller can read the
    /// first I/O error, if one occurs.
    pub(crate) fn new(inner: Box<dyn StorageBackend>) -> (Self, Failure) {
        let failure = Failure::default();
        (Self { inner, failure: Arc::clone(&failure) }, failure)
    }

    /// Returns the result of a call with its failure as recorded. A full disk is then forgotten.
    pub(crate) fn checked<T>(
        &self,
        doing: &'static str,
        result: Result<T, BackendError>,
    ) -> Result<T, StorageError> {
        result.map_err(|error| {
            let mut first = self.failure.lock().unwrap_or_else(PoisonError::into_inner);
            let noted =
                first.take_if(|first| *first == StorageError::Full).or_else(|| first.clone());
            noted.unwrap_or_else(|| StorageError::io(doing, io::Error::from(error)))
        })
    }

    fn note<T>(
        &self,
        doing: &'static str,
        result: Result<T, BackendError>,
    ) -> Result<T, BackendError> {
        let result = result.map_err(io::Error::from).inspect_err(|error| {
            let failure = match (doing, error.kind()) {
                (SYNC, _) => StorageError::Sync { text: error.to_string() },
                (_, io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) => {
                    StorageError::Full
                }
                _ => StorageError::io(doing, error),
            };
            let mut first = self.failure.lock().unwrap_or_else(PoisonError::into_inner);
            first.get_or_insert(failure);
        });
        Ok(result?)
    }

    /// Returns an error if any earlier call to the backend has failed. After a failure, the
    /// contents of the disk are unknown, so redb's clean-up code must not write to the disk.
    fn alive(&self) -> io::Result<()> {
        match &*self.failure.lock().unwrap_or_else(PoisonError::into_inner) {
            None => Ok(()),
            Some(failure) => Err(io::Error::other(failure.to_string())),
        }
    }
}

const SYNC: &str = "syncing the storage file";

impl fmt::Debug for Watched {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watched").field("inner", &self.inner).finish_non_exhaustive()
    }
}

impl StorageBackend for Watched {
    fn len(&self) -> Result<u64, BackendError> {
        self.alive()?;
        self.note("measuring the storage file", self.inner.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.alive()?;
        self.note("reading the storage file", self.inner.read(offset, out))
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.alive()?;
        self.note("resizing the storage file", self.inner.set_len(len))
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.alive()?;
        let synced = self.inner.sync_data();
        if planted_bugs::planted(Bug::FsyncErrorIgnored) {
            return Ok(());
        }
        self.note(SYNC, synced)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.alive()?;
        self.note("writing the storage file", self.inner.write(offset, data))
    }

    fn close(&self) -> Result<(), BackendError> {
        self.inner.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.inner.try_lock_range(start, end)
    }

    fn try_lock_shared_range(
        &self,
        start: Bound<u64>,
        end: Bound<u64>,
    ) -> Result<bool, BackendError> {
        self.inner.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.inner.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.inner.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.inner.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.inner.query_lock_range(start, end)
    }
}
