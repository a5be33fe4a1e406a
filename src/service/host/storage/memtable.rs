//! The changes that the storage file does not have yet. Reads see them on top of the file, and a
//! checkpoint writes them into it.

use bytes::Bytes;
use imbl::OrdMap;

use super::{Batch, Meta, Op};

/// The latest value of each changed record. A clone takes constant time, so no reader holds a lock.
#[derive(Clone, Debug, Default)]
pub(super) struct Memtable {
    /// The serial number of the file's commit that these changes follow.
    pub(super) base: u64,
    /// Log records behind the last one of the file.
    pub(super) log: OrdMap<u64, Bytes>,
    pub(super) meta: OrdMap<&'static str, (Meta, Bytes)>,
    pub(super) events: OrdMap<u64, Bytes>,
    /// The file's events below this sequence number are dropped.
    pub(super) events_from: u64,
    /// `None` stands for a record that is dropped.
    pub(super) local_records: OrdMap<Bytes, Option<Bytes>>,
}

impl Memtable {
    pub(super) fn on(base: u64) -> Self {
        Self { base, ..Self::default() }
    }

    /// Applies a batch for which [`Batch::needs_checkpoint`] is false.
    pub(super) fn apply(&mut self, batch: &Batch) {
        for op in batch.ops() {
            match op.clone() {
                Op::PutLog { index, record, .. } => drop(self.log.insert(index, record)),
                Op::PutMeta { key, value } => drop(self.meta.insert(key.key(), (key, value))),
                Op::PutEvent { sequence, record } => drop(self.events.insert(sequence, record)),
                Op::DropEventsBelow { sequence } => {
                    self.events_from = self.events_from.max(sequence);
                    while let Some(first) = self.events.get_min().map(|(first, _)| *first)
                        && first < sequence
                    {
                        self.events.remove(&first);
                    }
                }
                Op::PutLocalRecord { key, value } => {
                    self.local_records.insert(key, Some(value));
                }
                Op::DropLocalRecord { key } => drop(self.local_records.insert(key, None)),
                Op::TruncateLogFrom { .. }
                | Op::PurgeLogThrough { .. }
                | Op::PutSnapshotChunk { .. }
                | Op::DropSnapshotChunks { .. }
                | Op::DropSnapshotsExcept { .. }
                | Op::RewriteEvent { .. }
                | Op::ThinEvents(_) => unreachable!("these need a checkpoint"),
            }
        }
    }

    /// Returns the operations that bring the file up to date.
    pub(super) fn to_batch(&self) -> Batch {
        let sequence = self.events_from;
        let dropped = (sequence > 0).then_some(Op::DropEventsBelow { sequence });
        let log = self.log.iter().map(|(index, record)| Op::put_log(*index, record.clone()));
        let meta = self.meta.values().cloned().map(|(key, value)| Op::PutMeta { key, value });
        let events = self.events.iter();
        let events = events.map(|(at, it)| Op::PutEvent { sequence: *at, record: it.clone() });
        let local = self.local_records.iter().map(|(key, value)| match value {
            Some(value) => Op::PutLocalRecord { key: key.clone(), value: value.clone() },
            None => Op::DropLocalRecord { key: key.clone() },
        });
        dropped.into_iter().chain(log).chain(meta).chain(events).chain(local).collect()
    }
}
