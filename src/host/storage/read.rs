//! Reads from the storage's tables: the Raft log, metadata, snapshots, the event log, and local
//! key-value records.
//!
//! If a record is corrupt, the error identifies the record. A corrupt record is never skipped.

use std::ops::Range;

use bytes::Bytes;
use redb::{ReadTransaction, ReadableDatabase, ReadableTable};
use store::EventRecord;

use super::panic_guard::guarded;
use super::record::open;
use super::tables::{
    EVENTS, FORMAT_KEY, LOCAL_RECORDS, LOG, META, PURGED_KEY, SERIAL_KEY, SNAPSHOT, snapshot_key,
};
use super::{Database, Engine, FORMAT, Meta, Position, StorageError, first};

/// Error context for the checks that run when the storage file is opened.
const OPENING: &str = "looking at the storage file";

impl Database {
    /// Returns the metadata value that is stored under `key`, if there is one.
    pub fn meta(&self, key: Meta) -> Result<Option<Bytes>, StorageError> {
        self.read(|engine| engine.meta(key.key()))
    }

    /// Returns the index and the encoded log id of the last purged record, if any record was
    /// purged.
    pub fn purged(&self) -> Result<Option<(u64, Bytes)>, StorageError> {
        self.read(Engine::purged)
    }

    /// Returns the first and the last index in the log. Returns `None` if the log is empty.
    pub fn log_bounds(&self) -> Result<Option<(u64, u64)>, StorageError> {
        self.read(Engine::log_bounds)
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
        self.read(|engine| {
            let mut records: Vec<(u64, Bytes)> = Vec::new();
            let mut bytes = 0;
            let table = engine.table(LOG)?;
            for found in engine.noting(table.range(range))? {
                let (key, value) = engine.noting(found)?;
                let index = key.value();
                let record = open("log", &index.to_le_bytes(), value.value(), index)?;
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
        self.read(|engine| {
            let table = engine.table(SNAPSHOT)?;
            let Some(found) = engine.noting(table.get((generation, chunk)))? else {
                return Ok(None);
            };
            let key = snapshot_key(generation, chunk);
            open("snapshot", &key, found.value(), format_args!("{generation}/{chunk}")).map(Some)
        })
    }

    /// Returns at most `limit` event records in order, beginning at sequence number `from`.
    pub fn events(&self, from: u64, limit: usize) -> Result<Vec<(u64, Bytes)>, StorageError> {
        self.read(|engine| {
            let table = engine.table(EVENTS)?;
            let mut records = Vec::new();
            for found in engine.noting(table.range(from..))?.take(limit) {
                let (key, value) = engine.noting(found)?;
                let sequence = key.value();
                records.push((
                    sequence,
                    open("events", &sequence.to_le_bytes(), value.value(), sequence)?,
                ));
            }
            Ok(records)
        })
    }

    /// Returns the sequence numbers of the oldest and the newest event in the stored event log.
    /// Returns `None` if no events are stored.
    pub fn event_bounds(&self) -> Result<Option<(u64, u64)>, StorageError> {
        self.read(|engine| {
            let table = engine.table(EVENTS)?;
            let first = engine.noting(table.first())?.map(|(key, _)| key.value());
            let last = engine.noting(table.last())?.map(|(key, _)| key.value());
            Ok(first.zip(last))
        })
    }

    /// Returns the value of the local (unreplicated) record with this key, if the record exists.
    pub fn local_record(&self, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        self.read(|engine| {
            let table = engine.table(LOCAL_RECORDS)?;
            let Some(found) = engine.noting(table.get(key))? else { return Ok(None) };
            open("cursors", key, found.value(), Hex(key)).map(Some)
        })
    }

    /// Returns all local (unreplicated) records whose key begins with `prefix`, sorted by key.
    pub fn local_records(&self, prefix: &[u8]) -> Result<Vec<(Bytes, Bytes)>, StorageError> {
        self.read(|engine| {
            let table = engine.table(LOCAL_RECORDS)?;
            let mut found = Vec::new();
            for entry in engine.noting(table.range(prefix..))? {
                let (key, value) = engine.noting(entry)?;
                let key = key.value();
                if !key.starts_with(prefix) {
                    break;
                }
                let content = open("cursors", key, value.value(), Hex(key))?;
                found.push((Bytes::copy_from_slice(key), content));
            }
            Ok(found)
        })
    }

    fn read<T>(
        &self,
        run: impl FnOnce(&Engine) -> Result<T, StorageError>,
    ) -> Result<T, StorageError> {
        match &*self.engine() {
            Some(engine) => guarded("reading", || run(engine)),
            None => Err(self.stopped().cloned().unwrap_or(StorageError::Full)),
        }
    }
}

impl Engine {
    /// Returns an error if the storage file was written by a newer version of Tern.
    pub(crate) fn check_format(&self) -> Result<(), StorageError> {
        let found = guarded(OPENING, || self.number(FORMAT_KEY))?;
        let found = u32::from_le_bytes(found);
        if found > FORMAT {
            return Err(StorageError::TooNew { found, known: FORMAT });
        }
        Ok(())
    }

    /// Returns the last log index and the transaction count.
    pub(crate) fn position(&self) -> Result<Position, StorageError> {
        guarded(OPENING, || {
            let purged = self.purged()?.map(|(index, _)| index);
            let last = self.log_bounds()?.map(|(_, last)| last);
            Ok(Position {
                last_log: last.max(purged),
                serial: u64::from_le_bytes(self.number(SERIAL_KEY)?),
            })
        })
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
        let table = self.table(LOG)?;
        let first = self.noting(table.first())?.map(|(key, _)| key.value());
        let last = self.noting(table.last())?.map(|(key, _)| key.value());
        Ok(first.zip(last))
    }

    fn meta(&self, key: &str) -> Result<Option<Bytes>, StorageError> {
        let table = self.table(META)?;
        let Some(found) = self.noting(table.get(key))? else { return Ok(None) };
        open("meta", key.as_bytes(), found.value(), key).map(Some)
    }

    fn table<K: redb::Key, V: redb::Value>(
        &self,
        definition: redb::TableDefinition<'static, K, V>,
    ) -> Result<redb::ReadOnlyTable<K, V>, StorageError> {
        let txn: ReadTransaction = self.noting(self.redb.begin_read())?;
        self.noting(txn.open_table(definition))
    }

    /// Replaces redb's generic I/O error with the specific failure that the storage backend
    /// recorded.
    fn noting<T>(&self, result: Result<T, impl Into<redb::Error>>) -> Result<T, StorageError> {
        result.map_err(|error| first(&self.failure, "reading", &error.into()))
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
