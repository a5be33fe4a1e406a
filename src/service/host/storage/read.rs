//! Reads from the storage's tables: the Raft log, metadata, snapshots, the event log, and local
//! key-value records.
//!
//! If a record is corrupt, the error identifies the record. Only an event that no member has
//! is skipped: see [`super::damaged_events`].

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::Bytes;
use redb::{ReadTransaction, ReadableDatabase, ReadableTable};
use store::EventRecord;

use super::commit::Position;
use super::engine::{Engine, FORMAT, first};
use super::memtable::Memtable;
use super::panic_guard::guarded;
use super::record::open;
use super::tables::{
    EVENTS, FORMAT_KEY, LOCAL_RECORDS, LOG, META, PURGED_KEY, SERIAL_KEY, SNAPSHOT, WAL_KEY,
    snapshot_key,
};
use super::wal::WalId;
use super::{Database, Meta, StorageError, lock};

/// Error context for the checks that run when the storage file is opened.
const OPENING: &str = "looking at the storage file";

impl Database {
    /// Returns the metadata value that is stored under `key`, if there is one.
    pub fn meta(&self, key: Meta) -> Result<Option<Bytes>, StorageError> {
        self.read(|view| match view.memtable.meta.get(key.key()) {
            Some((_, value)) => Ok(Some(value.clone())),
            None => view.meta(key.key()),
        })
    }

    /// Returns the index and the encoded log id of the last purged record, if any record was
    /// purged.
    pub fn purged(&self) -> Result<Option<(u64, Bytes)>, StorageError> {
        self.read(|view| view.purged())
    }

    /// Returns the first and the last index in the log. Returns `None` if the log is empty.
    pub fn log_bounds(&self) -> Result<Option<(u64, u64)>, StorageError> {
        self.read(|view| view.log_bounds())
    }

    /// Returns the log records that exist within an index range. Stops reading after about
    /// `max_bytes` bytes, but returns at least one record.
    ///
    /// Errors: [`StorageError::LogMissing`] if a record between two existing records is missing.
    pub fn log(
        &self,
        range: Range<u64>,
        max_bytes: usize,
    ) -> Result<Vec<(u64, Bytes)>, StorageError> {
        self.read(|view| {
            let mut records: Vec<(u64, Bytes)> = Vec::new();
            let mut bytes = 0;
            let table = view.table(LOG)?;
            let range = range.start.max(view.log_start()?).min(range.end)..range.end;
            let stored = view.noting(table.range(range.clone()))?.map(|found| {
                let (key, value) = view.noting(found)?;
                let index = key.value();
                Ok((index, open("log", &index.to_le_bytes(), value.value(), index)?))
            });
            let recent = view.memtable.log.range(range).map(|(at, it)| Ok((*at, it.clone())));
            for found in stored.chain(recent) {
                let (index, record) = found?;
                if let Some((last, _)) = records.last()
                    && last + 1 != index
                {
                    return Err(StorageError::LogMissing { index: last + 1 });
                }
                bytes += record.len();
                records.push((index, record));
                if bytes >= max_bytes {
                    break;
                }
            }
            Ok(records)
        })
    }

    /// Returns one chunk of a snapshot, if the chunk is stored.
    pub fn snapshot_chunk(
        &self,
        generation: u64,
        chunk: u32,
    ) -> Result<Option<Bytes>, StorageError> {
        self.read(|view| {
            let table = view.table(SNAPSHOT)?;
            let Some(found) = view.noting(table.get((generation, chunk)))? else {
                return Ok(None);
            };
            let key = snapshot_key(generation, chunk);
            open("snapshot", &key, found.value(), format_args!("{generation}/{chunk}")).map(Some)
        })
    }

    /// Returns at most `limit` event records in order, beginning at sequence number `from`.
    ///
    /// Errors: see [`StorageError::is_damaged_event`].
    pub fn events(&self, from: u64, limit: usize) -> Result<Vec<(u64, Bytes)>, StorageError> {
        self.read(|view| {
            let table = view.table(EVENTS)?;
            let Memtable { events, events_from, .. } = &view.memtable;
            let mut recent = events.range(from..).map(|(at, it)| (*at, it.clone())).peekable();
            let (mut records, mut damaged) = (Vec::new(), Vec::new());
            for found in view.noting(table.range(from.max(*events_from)..))? {
                let (key, value) = view.noting(found)?;
                let sequence = key.value();
                records.extend(core::iter::from_fn(|| recent.next_if(|(at, _)| *at <= sequence)));
                if records.len() < limit && records.last().is_none_or(|(at, _)| *at != sequence) {
                    match open("events", &sequence.to_le_bytes(), value.value(), sequence) {
                        Ok(record) => records.push((sequence, record)),
                        Err(_) if lock(&self.damaged).meet(sequence) => {}
                        Err(error) => damaged.push(error),
                    }
                }
                if records.len() + damaged.len() >= limit {
                    break;
                }
            }
            damaged.into_iter().next().map_or(Ok(()), Err)?;
            records.extend(recent.take(limit.saturating_sub(records.len())));
            records.truncate(limit);
            Ok(records)
        })
    }

    /// Returns the sequence numbers of the oldest and the newest event in the stored event log.
    /// Returns `None` if no events are stored.
    pub fn event_bounds(&self) -> Result<Option<(u64, u64)>, StorageError> {
        self.read(|view| {
            let table = view.table(EVENTS)?;
            view.bounds(&table, view.memtable.events_from, &view.memtable.events)
        })
    }

    /// Returns the value of the local (unreplicated) record with this key, if the record exists.
    pub fn local_record(&self, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        self.read(|view| {
            if let Some(recent) = view.memtable.local_records.get(key) {
                return Ok(recent.clone());
            }
            let table = view.table(LOCAL_RECORDS)?;
            let Some(found) = view.noting(table.get(key))? else { return Ok(None) };
            open("cursors", key, found.value(), Hex(key)).map(Some)
        })
    }

    /// Returns all local (unreplicated) records whose key begins with `prefix`, sorted by key.
    pub fn local_records(&self, prefix: &[u8]) -> Result<Vec<(Bytes, Bytes)>, StorageError> {
        self.scan_local_records(prefix)?.collect()
    }

    /// Like [`Self::local_records`], but has only one value in memory at a time.
    pub fn scan_local_records(
        &self,
        prefix: &[u8],
    ) -> Result<impl Iterator<Item = Result<(Bytes, Bytes), StorageError>> + use<'_>, StorageError>
    {
        let keys = self.read(|view| {
            let mut keys = BTreeSet::new();
            for entry in view.noting(view.table(LOCAL_RECORDS)?.range(prefix..))? {
                let (key, _) = view.noting(entry)?;
                if !key.value().starts_with(prefix) {
                    break;
                }
                keys.insert(Bytes::copy_from_slice(key.value()));
            }
            let recent = view.memtable.local_records.keys().filter(|key| key.starts_with(prefix));
            keys.extend(recent.cloned());
            Ok(keys)
        })?;
        let with_value =
            |key: Bytes| Some(self.local_record(&key).transpose()?.map(|value| (key, value)));
        Ok(keys.into_iter().filter_map(with_value))
    }

    pub(super) fn read<T>(
        &self,
        run: impl FnOnce(&View<'_>) -> Result<T, StorageError>,
    ) -> Result<T, StorageError> {
        match &*self.engine() {
            Some(engine) => guarded("reading", || {
                let memtable = lock(&self.memtable).clone();
                let mut view = engine.view()?;
                // Otherwise a checkpoint has just put all of the memtable into the file.
                if view.serial()? == memtable.base {
                    view.memtable = memtable;
                }
                run(&view)
            }),
            None => Err(self.stopped().cloned().unwrap_or(StorageError::Full)),
        }
    }
}

/// The storage at one moment: a commit of the file, and the changes since then.
pub(super) struct View<'a> {
    engine: &'a Engine,
    txn: ReadTransaction,
    memtable: Memtable,
}

impl Engine {
    fn view(&self) -> Result<View<'_>, StorageError> {
        let txn = self.redb.begin_read().map_err(|e| first(&self.failure, "reading", &e.into()))?;
        Ok(View { engine: self, txn, memtable: Memtable::default() })
    }

    /// Returns an error if the storage file was written by a newer version of Tern.
    pub(crate) fn check_format(&self) -> Result<(), StorageError> {
        let found = guarded(OPENING, || self.view()?.number(FORMAT_KEY))?;
        let found = u32::from_le_bytes(found);
        if found > FORMAT {
            return Err(StorageError::TooNew { found, known: FORMAT });
        }
        Ok(())
    }

    /// Returns the last log index and the transaction count.
    pub(crate) fn position(&self) -> Result<Position, StorageError> {
        guarded(OPENING, || {
            let view = self.view()?;
            let purged = view.purged()?.map(|(index, _)| index);
            let last = view.log_bounds()?.map(|(_, last)| last);
            Ok(Position { last_log: last.max(purged), serial: view.serial()? })
        })
    }
}

impl View<'_> {
    /// Returns the write-ahead log that the file names.
    pub(super) fn wal(&self) -> Result<Option<WalId>, StorageError> {
        let decode = |id: Bytes| minicbor::decode(&id).map_err(|_| unreadable(WAL_KEY, "no id"));
        self.meta(WAL_KEY)?.map(decode).transpose()
    }

    fn serial(&self) -> Result<u64, StorageError> {
        self.number(SERIAL_KEY).map(u64::from_le_bytes)
    }

    fn number<const N: usize>(&self, key: &'static str) -> Result<[u8; N], StorageError> {
        let value = self.meta(key)?.ok_or_else(|| unreadable(key, "missing"))?;
        value[..].try_into().map_err(|_| unreadable(key, "of the wrong length"))
    }

    fn purged(&self) -> Result<Option<(u64, Bytes)>, StorageError> {
        let Some(value) = self.meta(PURGED_KEY)? else { return Ok(None) };
        let Some((index, _)) = value.split_first_chunk::<8>() else {
            return Err(unreadable(PURGED_KEY, "too short"));
        };
        Ok(Some((u64::from_le_bytes(*index), value.slice(8..))))
    }

    fn log_bounds(&self) -> Result<Option<(u64, u64)>, StorageError> {
        self.bounds(&self.table(LOG)?, self.log_start()?, &self.memtable.log)
    }

    /// The records below this index are purged, although the file may still have them.
    fn log_start(&self) -> Result<u64, StorageError> {
        Ok(self.purged()?.map_or(0, |(index, _)| index.saturating_add(1)))
    }

    /// Returns the lowest and the highest key among `recent`, and those of `table` from `from` on.
    fn bounds(
        &self,
        table: &redb::ReadOnlyTable<u64, &'static [u8]>,
        from: u64,
        recent: &imbl::OrdMap<u64, Bytes>,
    ) -> Result<Option<(u64, u64)>, StorageError> {
        let mut stored = self.noting(table.range(from..))?;
        let mut keys = Vec::new();
        for end in stored.next().into_iter().chain(stored.next_back()) {
            keys.push(self.noting(end)?.0.value());
        }
        keys.extend(recent.get_min().into_iter().chain(recent.get_max()).map(|(key, _)| *key));
        Ok(keys.iter().copied().min().zip(keys.iter().copied().max()))
    }

    fn meta(&self, key: &str) -> Result<Option<Bytes>, StorageError> {
        let table = self.table(META)?;
        let Some(found) = self.noting(table.get(key))? else { return Ok(None) };
        open("meta", key.as_bytes(), found.value(), key).map(Some)
    }

    pub(super) fn table<K: redb::Key, V: redb::Value>(
        &self,
        definition: redb::TableDefinition<'static, K, V>,
    ) -> Result<redb::ReadOnlyTable<K, V>, StorageError> {
        self.noting(self.txn.open_table(definition))
    }

    /// Replaces redb's generic I/O error with the specific failure that the storage backend
    /// recorded.
    fn noting<T>(&self, result: Result<T, impl Into<redb::Error>>) -> Result<T, StorageError> {
        result.map_err(|error| first(&self.engine.failure, "reading", &error.into()))
    }
}

/// Decodes what [`Database::events`] has returned.
pub(crate) fn read_records(
    records: Result<Vec<(u64, Bytes)>, StorageError>,
) -> Result<Vec<EventRecord>, StorageError> {
    let unreadable = |(sequence, bytes): &(u64, Bytes)| {
        store::decode_event_record(bytes).map_err(|error| StorageError::Unreadable {
            table: "events",
            key: sequence.to_string(),
            text: error.to_string(),
        })
    };
    records?.iter().map(unreadable).collect()
}

fn unreadable(key: &str, text: &str) -> StorageError {
    StorageError::Unreadable { table: "meta", key: key.to_string(), text: text.to_string() }
}

/// Prints the bytes of a key as hexadecimal digits, because some keys are not text.
struct Hex<'a>(&'a [u8]);

impl core::fmt::Display for Hex<'_> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}
