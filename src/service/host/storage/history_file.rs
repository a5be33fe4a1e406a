//! The history's own redb file, as the [`Storage`] of the eventual store.
//!
//! Each commit ends with an fsync, because redb answers a full disk by going back to the last one,
//! and the store counts on its earlier commits. Each commit also saves redb's allocator state
//! ("quick repair"), so that a start after a crash does not read the whole file.
//!
//! While the disk is nearly full, the file takes only as many bytes as were removed from it.

mod replacement;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use eventual_store::{Entry, Storage, Update};
use redb::{ReadOnlyTable, ReadableDatabase, ReadableTable, TableDefinition};
use store::Id;

pub(crate) use self::replacement::Replacement;
use super::StorageError;
use super::engine::{CACHE_BYTES, first};
use super::medium::{Failure, HistoryMedium, Watched};
use super::panic_guard::guarded;

const ENTRIES: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("entries");
/// Has one row: the id of the cluster, and the number of commits so far.
const HEADER: TableDefinition<'_, (), ([u8; 16], u64)> = TableDefinition::new("header");
/// By how much the entries may still grow once the disk is nearly full, in bytes.
const ALLOWANCE_BYTES: i64 = 1 << 20;

/// Why the file was not opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OpenError {
    /// The file system refuses. Nothing is known to be wrong with the file.
    Unavailable(StorageError),
    /// The file needs a [`Replacement`].
    Damaged(String),
    /// The disk lacks so many bytes for that.
    NoRoom(u64),
    /// The file belongs to another cluster.
    Foreign,
}

/// What the history's task and the file tell each other while the store owns the file.
#[derive(Debug, Default)]
pub(crate) struct FileFlags {
    /// Set by the task: the disk is nearly full.
    pub(crate) must_not_grow: AtomicBool,
    /// Set by the file: it has stopped the store, but can be opened again as it is.
    pub(crate) is_intact: AtomicBool,
}

pub(crate) struct HistoryFile {
    medium: Arc<dyn HistoryMedium>,
    engine: Option<Engine>,
    cluster: Id,
    commits: u64,
    /// How many bytes may be added while the file must not grow.
    allowance: i64,
    flags: Arc<FileFlags>,
}

struct Engine {
    /// The entries as of the last commit. It stands first, so that it is dropped before `redb`.
    reader: Option<ReadOnlyTable<&'static [u8], &'static [u8]>>,
    redb: redb::Database,
    failure: Failure,
}

impl HistoryFile {
    /// Opens the file of `cluster`, and creates it if there is none.
    ///
    /// * `parent`: the cluster from which this one was restored or recovered. Its file is taken
    ///   over with the next commit.
    /// * Returns the file, and whether it is the parent's.
    pub(crate) fn open(
        medium: Arc<dyn HistoryMedium>,
        (cluster, parent): (Id, Option<Id>),
        flags: Arc<FileFlags>,
    ) -> Result<(Self, bool), OpenError> {
        let exists = medium.exists().map_err(|error| unavailable(&error))?;
        if !exists {
            drop(Engine::create(&*medium, cluster).map_err(OpenError::Unavailable)?);
            medium.publish().map_err(|error| unavailable(&error))?;
        }
        let (engine, (owner, commits)) = Engine::open(&*medium)?;
        let engine = Some(engine);
        let file = Self { medium, engine, cluster, commits, allowance: ALLOWANCE_BYTES, flags };
        if owner != cluster && Some(owner) != parent {
            return Err(OpenError::Foreign);
        }
        Ok((file, owner != cluster))
    }

    fn end(&self, from: &[u8], to: &[u8], is_last: bool) -> Result<Option<Entry>, StorageError> {
        let closed = || StorageError::io(READING, "the file is closed");
        let engine = self.engine.as_ref().ok_or_else(closed)?;
        let reader = engine.reader.as_ref().ok_or_else(closed)?;
        let read = || -> Result<Option<Entry>, redb::Error> {
            let mut range = reader.range(from..=to)?;
            let found = if is_last { range.next_back() } else { range.next() }.transpose()?;
            Ok(found.map(|(key, it)| (key.value().to_vec(), Bytes::copy_from_slice(it.value()))))
        };
        match guarded(READING, || read().map_err(|error| first(&engine.failure, READING, &error)))?
        {
            // A damaged branch of the tree could otherwise send the store round in a circle.
            Some((key, _)) if !(from..=to).contains(&&key[..]) => {
                Err(StorageError::io(READING, "the keys are out of order"))
            }
            found => Ok(found),
        }
    }

    /// Opens the file again after a commit has found the disk full. Returns whether that commit is
    /// in the file all the same.
    fn reopen(&mut self) -> Result<bool, eventual_store::StorageError> {
        self.close();
        match Engine::open(&*self.medium) {
            Ok((engine, (_, commits))) => {
                self.engine = Some(engine);
                match commits.checked_sub(self.commits) {
                    Some(more @ (0 | 1)) => Ok(more == 1),
                    Some(_) | None => Err(damaged("it has lost commits")),
                }
            }
            Err(OpenError::Unavailable(error)) => {
                self.flags.is_intact.store(true, Ordering::Relaxed);
                Err(damaged(error))
            }
            Err(OpenError::Damaged(text)) => Err(damaged(text)),
            Err(OpenError::Foreign | OpenError::NoRoom(_)) => Err(damaged("it has been replaced")),
        }
    }

    fn close(&mut self) {
        let engine = self.engine.take();
        let closed = guarded("closing the history's file", || {
            drop(engine);
            Ok(())
        });
        if let Err(error) = closed {
            tracing::debug!(%error, "the history's file was not closed cleanly");
        }
    }
}

impl Drop for HistoryFile {
    fn drop(&mut self) {
        self.close();
    }
}

impl Storage for HistoryFile {
    fn first(&self, from: &[u8], to: &[u8]) -> Result<Option<Entry>, eventual_store::StorageError> {
        self.end(from, to, false).map_err(damaged)
    }

    fn last(&self, from: &[u8], to: &[u8]) -> Result<Option<Entry>, eventual_store::StorageError> {
        self.end(from, to, true).map_err(damaged)
    }

    fn commit(&mut self, updates: &[Update]) -> Result<(), eventual_store::StorageError> {
        let limit = self.flags.must_not_grow.load(Ordering::Relaxed).then_some(self.allowance);
        let engine = self.engine.as_mut().ok_or_else(|| damaged("it is closed"))?;
        match engine.write(updates, (self.cluster, self.commits + 1), limit) {
            Ok(Some(grown)) => self.allowance = limit.map_or(ALLOWANCE_BYTES, |left| left - grown),
            Ok(None) => return Err(eventual_store::StorageError::Full),
            Err(StorageError::Full) if self.reopen()? => {}
            Err(StorageError::Full) => return Err(eventual_store::StorageError::Full),
            Err(error) => return Err(damaged(error)),
        }
        self.commits += 1;
        Ok(())
    }
}

const READING: &str = "reading the history's file";

impl Engine {
    /// Creates a file without entries, under the temporary name.
    fn create(medium: &dyn HistoryMedium, cluster: Id) -> Result<Self, StorageError> {
        let doing = "creating the history's file";
        let backend = medium.create_temporary().map_err(|error| of_file_system(doing, &error))?;
        let (backend, failure) = Watched::new(backend);
        let build = || -> Result<Self, redb::Error> {
            let mut builder = redb::Builder::new();
            let redb = builder.set_cache_size(CACHE_BYTES).create_with_backend(backend)?;
            let txn = redb.begin_write()?;
            txn.open_table(ENTRIES)?;
            txn.open_table(HEADER)?.insert((), (cluster.0, 0))?;
            txn.commit()?;
            Ok(Self { reader: None, redb, failure: Arc::clone(&failure) })
        };
        guarded(doing, || build().map_err(|error| first(&failure, doing, &error)))
    }

    /// Also returns the header.
    fn open(medium: &dyn HistoryMedium) -> Result<(Self, (Id, u64)), OpenError> {
        let (backend, failure) = Watched::new(medium.open().map_err(|error| unavailable(&error))?);
        let doing = "opening the history's file";
        let mut is_locked = false;
        let open = || -> Result<_, redb::Error> {
            let mut builder = redb::Builder::new();
            let redb = builder.set_cache_size(CACHE_BYTES).create_with_backend(backend)?;
            let txn = redb.begin_read()?;
            let header = txn.open_table(HEADER)?.get(())?.map(|found| found.value());
            let reader = Some(txn.open_table(ENTRIES)?);
            Ok((Self { reader, redb, failure: Arc::clone(&failure) }, header))
        };
        let opened = guarded(doing, || {
            open().map_err(|error| {
                is_locked = matches!(error, redb::Error::DatabaseAlreadyOpen);
                first(&failure, doing, &error)
            })
        });
        match opened {
            Ok((engine, Some((cluster, commits)))) => Ok((engine, (Id(cluster), commits))),
            Ok((_, None)) => Err(OpenError::Damaged("it names no cluster".to_owned())),
            Err(error) if is_locked || error == StorageError::Full => {
                Err(OpenError::Unavailable(error))
            }
            Err(error) => Err(OpenError::Damaged(error.to_string())),
        }
    }

    /// Returns by how many bytes the entries have grown. If that would be more than `limit`, writes
    /// nothing and returns `None`.
    fn write(
        &mut self,
        updates: &[Update],
        (cluster, commits): (Id, u64),
        limit: Option<i64>,
    ) -> Result<Option<i64>, StorageError> {
        let Self { reader, redb, failure } = self;
        let mut write = || -> Result<Option<i64>, redb::Error> {
            // An open reader would keep the pages that this commit frees.
            *reader = None;
            let mut txn = redb.begin_write()?;
            txn.set_quick_repair(true);
            let grown = apply(&txn, updates)?;
            let fits = limit.is_none_or(|limit| grown <= limit);
            if fits {
                txn.open_table(HEADER)?.insert((), (cluster.0, commits))?;
                txn.commit()?;
            } else {
                txn.abort()?;
            }
            *reader = Some(redb.begin_read()?.open_table(ENTRIES)?);
            Ok(fits.then_some(grown))
        };
        let doing = "writing the history's file";
        guarded(doing, || write().map_err(|error| first(failure, doing, &error)))
    }
}

/// Returns by how many bytes the entries have grown.
fn apply(txn: &redb::WriteTransaction, updates: &[Update]) -> Result<i64, redb::Error> {
    let (mut table, mut grown) = (txn.open_table(ENTRIES)?, 0);
    for (key, value) in updates {
        let size = |value: &[u8]| i64::try_from(key.len() + value.len()).unwrap_or(0);
        let old = match value {
            Some(value) => table.insert(&key[..], &value[..])?,
            None => table.remove(&key[..])?,
        };
        grown += value.as_deref().map_or(0, size) - old.map_or(0, |old| size(old.value()));
    }
    Ok(grown)
}

fn of_file_system(doing: &'static str, error: &std::io::Error) -> StorageError {
    use std::io::ErrorKind::{QuotaExceeded, StorageFull};
    if matches!(error.kind(), StorageFull | QuotaExceeded) {
        return StorageError::Full;
    }
    StorageError::io(doing, error)
}

fn unavailable(error: &std::io::Error) -> OpenError {
    OpenError::Unavailable(of_file_system("opening the history's file", error))
}

fn damaged(why: impl core::fmt::Display) -> eventual_store::StorageError {
    eventual_store::StorageError::Damaged(why.to_string())
}

#[cfg(test)]
mod tests;
