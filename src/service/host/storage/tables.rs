//! Defines the five tables in the storage file, and applies write batches to them.

use redb::{ReadableTable, TableDefinition, WriteTransaction};

use super::batch::{Batch, Op};
use super::record::{open, seal};

/// The Raft log: index -> encoded log entry.
pub(crate) const LOG: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("log");
/// Metadata: name -> value.
pub(crate) const META: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("meta");
/// The snapshot table, which maps a snapshot id and a chunk index to the contents of the chunk.
pub(crate) const SNAPSHOT: TableDefinition<'static, (u64, u32), &[u8]> =
    TableDefinition::new("snapshot");
/// The event log: sequence number -> event record.
pub(crate) const EVENTS: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("events");
/// Local records, which are not replicated to other nodes. Keys and values are arbitrary bytes.
pub(crate) const LOCAL_RECORDS: TableDefinition<'static, &[u8], &[u8]> =
    TableDefinition::new("cursors");

/// The key under which the `meta` table stores the file's format version.
pub(crate) const FORMAT_KEY: &str = "format";
/// The key under which the `meta` table stores the position of the last purged log record. The
/// stored value is the log index (8 bytes, little-endian), followed by the encoded Raft log id.
pub(crate) const PURGED_KEY: &str = "purged";
/// The `meta` table key that holds the transaction count. Every transaction increments this count.
/// A transaction can reach the disk even though redb reports a failure. To find out whether a
/// failed transaction was written, the storage reads the transaction count from disk. Each
/// transaction stores its own increment, so an increased transaction count proves that the
/// transaction reached the disk.
pub(crate) const SERIAL_KEY: &str = "serial";

/// The key under which the `meta` table names the write-ahead log that has the later commits.
pub(crate) const WAL_KEY: &str = "wal";

/// Encodes a snapshot chunk's key as bytes, for computing the checksum.
pub(crate) fn snapshot_key(generation: u64, chunk: u32) -> [u8; 12] {
    let mut key = [0; 12];
    key[..8].copy_from_slice(&generation.to_le_bytes());
    key[8..].copy_from_slice(&chunk.to_le_bytes());
    key
}

/// Creates all tables, so that no reader has to handle a missing table.
pub(crate) fn create(txn: &WriteTransaction) -> Result<(), redb::Error> {
    txn.open_table(LOG)?;
    txn.open_table(META)?;
    txn.open_table(SNAPSHOT)?;
    txn.open_table(EVENTS)?;
    txn.open_table(LOCAL_RECORDS)?;
    Ok(())
}

/// Writes a metadata value under its key.
pub(crate) fn put_meta(txn: &WriteTransaction, key: &str, value: &[u8]) -> Result<(), redb::Error> {
    let record = seal("meta", key.as_bytes(), value);
    txn.open_table(META)?.insert(key, &record[..])?;
    Ok(())
}

/// Applies the operations of these batches, in order. Then deletes about `purge_bytes` of the log
/// records that have been purged. Reads ignore the rest of them.
pub(crate) fn apply<'a>(
    txn: &WriteTransaction,
    batches: impl Iterator<Item = &'a Batch>,
    purge_bytes: usize,
) -> Result<(), redb::Error> {
    let mut tables = Tables {
        log: txn.open_table(LOG)?,
        meta: txn.open_table(META)?,
        snapshot: txn.open_table(SNAPSHOT)?,
        events: txn.open_table(EVENTS)?,
        local_records: txn.open_table(LOCAL_RECORDS)?,
    };
    for op in batches.flat_map(Batch::ops) {
        tables.apply(op)?;
    }
    tables.delete_purged(purge_bytes)
}

struct Tables<'txn> {
    log: redb::Table<'txn, u64, &'static [u8]>,
    meta: redb::Table<'txn, &'static str, &'static [u8]>,
    snapshot: redb::Table<'txn, (u64, u32), &'static [u8]>,
    events: redb::Table<'txn, u64, &'static [u8]>,
    local_records: redb::Table<'txn, &'static [u8], &'static [u8]>,
}

impl Tables<'_> {
    fn apply(&mut self, op: &Op) -> Result<(), redb::Error> {
        match op {
            Op::PutLog { index, record, .. } => {
                let record = seal("log", &index.to_le_bytes(), record);
                self.log.insert(*index, &record[..])?;
            }
            Op::TruncateLogFrom { index } => self.log.retain_in(*index.., |_, _| false)?,
            Op::PurgeLogThrough { index, log_id } => {
                let value = [&index.to_le_bytes()[..], log_id].concat();
                self.put_meta(PURGED_KEY, &value)?;
            }
            Op::PutMeta { key, value } => self.put_meta(key.key(), value)?,
            Op::PutSnapshotChunk { generation, chunk, bytes } => {
                let record = seal("snapshot", &snapshot_key(*generation, *chunk), bytes);
                self.snapshot.insert((*generation, *chunk), &record[..])?;
            }
            Op::DropSnapshotsExcept { keep } => self.drop_snapshots_except(keep)?,
            Op::DropSnapshotChunks { generation, chunks } => {
                let keys = (*generation, chunks.start)..(*generation, chunks.end);
                self.snapshot.retain_in(keys, |_, _| false)?;
            }
            Op::PutEvent { sequence, record: encoded } => {
                let record = seal("events", &sequence.to_le_bytes(), encoded);
                self.events.insert(*sequence, &record[..])?;
            }
            Op::DropEventsBelow { sequence } => self.drop_events_below(*sequence)?,
            Op::ThinEvents(thinning) => self.thin_events(thinning)?,
            Op::RewriteEvent { sequence } => {
                let stored = self.events.get(*sequence)?.map(|record| record.value().to_vec());
                if let Some(record) = stored {
                    self.events.insert(*sequence, &record[..])?;
                }
            }
            Op::PutLocalRecord { key, value } => {
                let record = seal("cursors", key, value);
                self.local_records.insert(&key[..], &record[..])?;
            }
            Op::DropLocalRecord { key } => {
                self.local_records.remove(&key[..])?;
            }
        }
        Ok(())
    }

    fn delete_purged(&mut self, max_bytes: usize) -> Result<(), redb::Error> {
        // Each read of the log reports it if this record is damaged.
        let purged = self.meta.get(PURGED_KEY)?.and_then(|found| {
            let value = open("meta", PURGED_KEY.as_bytes(), found.value(), PURGED_KEY).ok()?;
            value.first_chunk().copied().map(u64::from_le_bytes)
        });
        let Some(purged) = purged else { return Ok(()) };
        let (mut last, mut bytes) = (None, 0);
        for found in self.log.range(..=purged)? {
            let (index, record) = found?;
            last = Some(index.value());
            bytes += record.value().len();
            if bytes >= max_bytes {
                break;
            }
        }
        if let Some(last) = last {
            self.log.retain_in(..=last, |_, _| false)?;
        }
        Ok(())
    }

    /// Visits only the gaps between the kept generations, because a visit reads the chunk.
    fn drop_snapshots_except(&mut self, keep: &[u64]) -> Result<(), redb::Error> {
        let mut from = 0;
        for kept in std::collections::BTreeSet::from_iter(keep) {
            self.snapshot.retain_in((from, 0)..(*kept, 0), |_, _| false)?;
            from = kept + 1;
        }
        Ok(self.snapshot.retain_in((from, 0).., |_, _| false)?)
    }

    fn put_meta(&mut self, key: &str, value: &[u8]) -> Result<(), redb::Error> {
        let record = seal("meta", key.as_bytes(), value);
        self.meta.insert(key, &record[..])?;
        Ok(())
    }

    /// An event that cannot be read stays, for it may be an awaited one.
    fn thin_events(&mut self, thinning: &store::Thinning) -> Result<(), redb::Error> {
        let is_spared = |sequence: u64, record: &[u8]| {
            let event = open("events", &sequence.to_le_bytes(), record, sequence).ok();
            let application = event.and_then(|event| store::application_of_event(&event));
            application.is_none_or(|application| thinning.spared.contains(&application))
        };
        Ok(self.events.retain_in(thinning.sequences.clone(), is_spared)?)
    }

    /// Deletes all events with a sequence number below `sequence`. This function runs often and
    /// usually has little or nothing to delete. As a shortcut, the function returns early unless
    /// the oldest event is below `sequence`.
    fn drop_events_below(&mut self, sequence: u64) -> Result<(), redb::Error> {
        let first = self.events.first()?.map(|(key, _)| key.value());
        if first.is_some_and(|first| first < sequence) {
            self.events.retain_in(..sequence, |_, _| false)?;
        }
        Ok(())
    }
}
