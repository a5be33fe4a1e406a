//! This member's rows. New rows wait in memory, and a *flush* merges them into pages in one commit.
//!
//! The pages of a shard are in the order of time, so a flush mostly rewrites the last page of each.
//! No page reaches over two leaves of the hash tree. The leaves are written in the commit that
//! changes their pages, and are all in memory; inner nodes are summed when a peer asks for them.
//! Digests and versions cover only what is flushed. Reads also see the rows that wait.

mod bounds;
mod clock_steps;
mod edit;
mod keys;
mod loss;
mod media;
mod salvage;
mod scan;

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};

pub(crate) use self::edit::Edit;
use self::media::Media;
pub use self::salvage::{ReadFirst, Salvage};
use crate::layout::{CopyKind, Layout};
use crate::row::{Digest, Key, Row};
use crate::storage::{Entry, Storage, StorageError};
use crate::table::{Shard, Table, TableId};
use crate::write::WriteError;

/// The version of the file's format.
const FORMAT: u32 = 1;
/// From this many bytes of waiting rows on, a flush is due.
const FLUSH_BYTES: usize = 1 << 20;
/// Maximum size of the waiting rows. It is reached while the disk is full or slow.
const PENDING_BYTES_MAX: usize = 8 << 20;

/// What the file says about the member. Each flush writes it.
#[derive(Debug, Default, Encode, Decode)]
pub(crate) struct MemberRecord {
    #[n(0)]
    format: u32,
    /// The Lamport clock.
    #[n(1)]
    pub(crate) clock: u64,
    /// Stays behind [`Local::bookmark`] while [`Local::is_saving`].
    #[n(2)]
    bookmark: u64,
    /// The latest layout that the member has known.
    #[n(3)]
    pub(crate) layout: Layout,
    /// The highest [`crate::Member::since`] that the member has had.
    #[n(4)]
    pub(crate) since: u64,
    /// The time against which ages are measured, in milliseconds since 1970.
    #[n(5)]
    age_clock_ms: Option<u64>,
    /// What `age_clock_ms` showed when the wall clock was last set after a start in the past.
    #[n(6)]
    clock_set_ms: Option<u64>,
    /// A clock that was not set has shown no later time than this.
    #[n(7)]
    undated_until_ms: Option<u64>,
    /// What the wall clock showed at `clock_set_ms`.
    #[n(8)]
    wall_set_ms: Option<u64>,
    /// The steps of a clock that seemed to be set.
    #[n(9)]
    clock_steps: Option<Vec<clock_steps::ClockStep>>,
    #[n(10)]
    losses: Option<BTreeMap<Shard, loss::Loss>>,
}

/// What a copy says about its table. It is lost with a copy in RAM.
#[derive(Debug, Default, Encode, Decode)]
struct TableRecord {
    /// [`Table::partitions`] and [`Table::leaf_secs`].
    #[n(0)]
    shape: (u8, u32),
    /// Rows before this second were given up for room.
    #[n(1)]
    cut_before: u32,
    /// The bound in bytes under which `cut_before` was set.
    #[n(2)]
    bytes_max: u64,
    /// The partitions of which this member has had a whole copy, and has dropped nothing since.
    #[n(3)]
    filled: BTreeSet<u8>,
    /// The partitions that may contain erased rows.
    #[n(4)]
    unswept: BTreeSet<u8>,
}

/// A leaf of the hash tree.
#[derive(Clone, Copy, Debug, Default, Encode, Decode)]
pub(crate) struct Leaf {
    #[n(0)]
    pub(crate) digest: Digest,
    #[n(1)]
    bytes: u64,
    #[n(2)]
    pub(crate) tombstones: u64,
    /// Whether the caller has seen the leaf as it is: see [`Change`].
    #[n(3)]
    is_processed: bool,
    /// The commit that last gave it a row; 0 if that was before the start.
    #[cbor(skip)]
    pub(crate) version: u64,
}

/// A leaf that has got rows since the caller last processed it, for example into sums.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change {
    /// The table.
    pub table: TableId,
    /// The partition.
    pub partition: u8,
    /// The first second of the leaf.
    pub time: u32,
    version: u64,
}

#[derive(Debug, Default)]
pub(crate) struct ShardState {
    /// By their first second.
    pub(crate) leaves: BTreeMap<u32, Leaf>,
    pub(crate) root: Digest,
    /// The commit that last gave it a row; 0 if that was before the start.
    pub(crate) version: u64,
    /// The commit that last gave it a row or took one.
    touched: u64,
    pending: BTreeMap<Key, Row>,
}

#[derive(Debug)]
pub(crate) struct TableState {
    pub(crate) spec: Table,
    pub(crate) kind: CopyKind,
    /// By partition.
    pub(crate) shards: Vec<ShardState>,
    pub(crate) bytes: u64,
    /// Rows before this second are not kept. It is the start of a leaf.
    pub(crate) floor: u32,
    /// Takes the place of `floor` for undated rows (see [`bounds`]), and is never above it.
    pub(crate) undated_floor: u32,
    /// Rows before this second count as undated. It is the start of a leaf.
    dated_from: u32,
    /// The last commit of its move from memory to the file; 0 if there was none since the start.
    saved: u64,
    record: TableRecord,
}

/// How far writing has come, counted from the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    commits: u64,
    pub(crate) flushes: u64,
}

pub(crate) struct Local {
    media: Media,
    pub(crate) record: MemberRecord,
    readings: Option<clock_steps::Readings>,
    /// The bookmark as the caller has set it.
    pub(crate) bookmark: u64,
    pub(crate) tables: BTreeMap<TableId, TableState>,
    /// The tables whose record the next flush must write.
    changed_tables: BTreeSet<TableId>,
    /// What the next flush marks as processed.
    processed: BTreeMap<(Shard, u32), u64>,
    pending_bytes: usize,
    pub(crate) written: Progress,
    pub(crate) durable: Progress,
}

impl Local {
    pub(crate) fn open(file: Box<dyn Storage>, specs: &[Table]) -> Result<Self, StorageError> {
        let media = Media::open(file, specs.iter().map(|spec| spec.id))?;
        let record = read_record(&media, &keys::MEMBER)?;
        let record = record.unwrap_or(MemberRecord { format: FORMAT, ..MemberRecord::default() });
        if record.format != FORMAT {
            return Err(keys::damaged(&keys::MEMBER, "is of another version"));
        }
        let tables = specs.iter().map(|spec| Ok((spec.id, open_table(&media, *spec)?)));
        Ok(Self {
            tables: tables.collect::<Result<_, _>>()?,
            media,
            bookmark: record.bookmark,
            record,
            readings: None,
            changed_tables: BTreeSet::new(),
            processed: BTreeMap::new(),
            pending_bytes: 0,
            // What a killed process has committed may not be on the disk yet.
            written: Progress { commits: 1, flushes: 0 },
            durable: Progress::default(),
        })
    }

    pub(crate) fn has(&self, shard: Shard) -> bool {
        self.tables.get(&shard.table).is_some_and(|table| shard.partition < table.spec.partitions)
    }

    /// Panics unless [`Self::has`] the shard, like every method that takes one.
    pub(crate) fn shard(&self, shard: Shard) -> &ShardState {
        &self.tables[&shard.table].shards[usize::from(shard.partition)]
    }

    pub(crate) fn shards(&self) -> impl Iterator<Item = (Shard, &ShardState)> {
        self.tables.values().flat_map(|table| table.spec.shards().zip(&table.shards))
    }

    /// Returns the digest of the leaves that begin in the seconds `from..=to`.
    pub(crate) fn digest(&self, shard: Shard, from: u32, to: u32) -> Digest {
        let leaves = self.shard(shard).leaves.range(from..).take_while(|(start, _)| **start <= to);
        leaves.fold(Digest::default(), |sum, (_, leaf)| sum.plus(leaf.digest))
    }

    /// Returns whether a crash would leave the shard as its root says.
    pub(crate) fn is_settled(&self, shard: Shard) -> bool {
        let state = self.shard(shard);
        state.pending.is_empty()
            && state.touched.max(1) <= self.durable.commits
            && self.is_saved(shard.table)
    }

    /// Returns whether what a flush has given to a table is as safe as its kind of copy promises.
    pub(crate) fn is_durable(&self, table: TableId, flush: u64) -> bool {
        flush <= self.durable.flushes && self.is_saved(table)
    }

    fn is_saved(&self, table: TableId) -> bool {
        !self.media.is_saving(table) && self.tables[&table].saved <= self.durable.commits
    }

    /// Returns whether any table is on its way from memory to the file.
    pub(crate) fn is_saving(&self) -> bool {
        self.tables.keys().any(|table| self.media.is_saving(*table))
    }

    pub(crate) fn has_pending(&self, shard: Shard) -> bool {
        !self.shard(shard).pending.is_empty()
    }

    /// Takes a row for the next flush.
    pub(crate) fn insert(&mut self, table: TableId, row: Row) -> Result<(), WriteError> {
        let state = self.tables.get_mut(&table).ok_or(WriteError::UnknownTable { table })?;
        if !state.keeps(row.key.time) {
            return Err(WriteError::Expired);
        }
        // Between the bound and its double, old rows are on their way out.
        if row.value.is_some() && state.bytes / 2 > state.bytes_max() {
            return Err(WriteError::TableFull { bytes_max: state.bytes_max() });
        }
        if self.pending_bytes >= PENDING_BYTES_MAX {
            return Err(WriteError::Backlog);
        }
        let pending = &mut state.shards[usize::from(state.spec.partition(row.key.subject))].pending;
        if pending.get(&row.key).is_none_or(|known| row.supersedes(known)) {
            self.pending_bytes += row.bytes();
            self.pending_bytes -= pending.insert(row.key, row).map_or(0, |old| old.bytes());
        }
        Ok(())
    }

    /// Forgets the waiting rows of a shard that `is_doomed` selects.
    pub(crate) fn drop_pending(&mut self, shard: Shard, is_doomed: impl Fn(&Row) -> bool) {
        let Some(table) = self.tables.get_mut(&shard.table) else { return };
        let pending = &mut table.shards[usize::from(shard.partition)].pending;
        let dropped = pending.extract_if(.., |_, row| is_doomed(row));
        self.pending_bytes -= dropped.map(|(_, row)| row.bytes()).sum::<usize>();
    }

    pub(crate) const fn is_crowded(&self) -> bool {
        self.pending_bytes >= FLUSH_BYTES
    }

    pub(crate) fn has_unflushed_tables(&self) -> bool {
        !self.changed_tables.is_empty()
    }

    /// Returns the number of the flush that will write what waits now.
    pub(crate) const fn next_flush(&self) -> u64 {
        self.written.flushes + 1
    }

    pub(crate) fn is_filled(&self, shard: Shard) -> bool {
        self.tables[&shard.table].record.filled.contains(&shard.partition)
    }

    pub(crate) fn set_filled(&mut self, shard: Shard, is_filled: bool) {
        self.set_flag(shard, is_filled, |record| &mut record.filled);
    }

    pub(crate) fn unswept(&self) -> impl Iterator<Item = Shard> {
        self.tables.iter().flat_map(|(&table, state)| {
            state.record.unswept.iter().map(move |&partition| Shard { table, partition })
        })
    }

    pub(crate) fn set_unswept(&mut self, shard: Shard, is_unswept: bool) {
        self.set_flag(shard, is_unswept, |record| &mut record.unswept);
    }

    fn set_flag(&mut self, shard: Shard, on: bool, of: fn(&mut TableRecord) -> &mut BTreeSet<u8>) {
        let Some(table) = self.tables.get_mut(&shard.table) else { return };
        let set = of(&mut table.record);
        if if on { set.insert(shard.partition) } else { set.remove(&shard.partition) } {
            self.changed_tables.insert(shard.table);
        }
    }

    pub(crate) fn changes(&self, shard: Shard) -> impl Iterator<Item = Change> {
        let Shard { table, partition } = shard;
        let open = self.shard(shard).leaves.iter().filter(move |(time, leaf)| {
            !leaf.is_processed && self.processed.get(&(shard, **time)) != Some(&leaf.version)
        });
        open.map(move |(&time, leaf)| Change { table, partition, time, version: leaf.version })
    }

    pub(crate) fn mark_processed(&mut self, change: Change) {
        let shard = Shard { table: change.table, partition: change.partition };
        self.processed.insert((shard, change.time), change.version);
    }

    pub(crate) fn set_kind(&mut self, table: TableId, kind: CopyKind) {
        self.media.set_kind(table, kind);
        self.tables.entry(table).and_modify(|state| state.kind = kind);
    }

    /// Returns how many bytes of a table were moved, or `None` if it lies where it should.
    pub(crate) fn move_progress(&self, table: TableId) -> Option<u64> {
        self.media.progress(table)
    }

    /// Takes one step with each table that changes its kind of copy. Returns whether there was one.
    pub(crate) fn move_tables(&mut self) -> Result<bool, StorageError> {
        let mut has_moved = false;
        for (id, table) in &mut self.tables {
            let is_saving = self.media.is_saving(*id);
            // A table is not read into memory before it is cut to its bound there.
            let fits = !table.kind.is_in_memory() || table.bytes / 2 <= table.bytes_max();
            if is_saving || fits && self.media.progress(*id).is_some() {
                self.media.step(*id)?;
                self.written.commits += 1;
                if is_saving {
                    table.saved = self.written.commits;
                }
                has_moved = true;
            }
        }
        Ok(has_moved)
    }
}

fn read_record<T: for<'b> Decode<'b, ()>>(
    media: &Media,
    key: &[u8],
) -> Result<Option<T>, StorageError> {
    media.source(key).first(key, key)?.as_ref().map(decode_record).transpose()
}

fn decode_record<T: for<'b> Decode<'b, ()>>(entry: &Entry) -> Result<T, StorageError> {
    let record = minicbor::decode(&keys::unseal(entry)?);
    record.map_err(|_| keys::damaged(&entry.0, "cannot be decoded"))
}

fn open_table(media: &Media, spec: Table) -> Result<TableState, StorageError> {
    assert!(spec.partitions > 0 && spec.leaf_secs > 0, "table {} has no shape", spec.name);
    let (shape, key) = ((spec.partitions, spec.leaf_secs), keys::table_start(spec.id));
    let record = read_record(media, &key)?;
    let record = record.unwrap_or(TableRecord { shape, ..TableRecord::default() });
    if record.shape != shape {
        return Err(keys::damaged(&key, "describes another table"));
    }
    let (mut shards, mut bytes) = (Vec::new(), 0);
    for shard in spec.shards() {
        let mut state = ShardState::default();
        let mut from = Some(0);
        while let Some(start) = from {
            let (low, high) = (keys::leaf(shard, start), keys::leaf(shard, u32::MAX));
            let Some(entry) = media.source(&low).first(&low, &high)? else { break };
            let leaf = minicbor::decode::<Leaf>(&keys::unseal(&entry)?).ok();
            let (leaf, start) = (leaf.zip(keys::leaf_start(&entry.0)))
                .ok_or_else(|| keys::damaged(&entry.0, "is no leaf"))?;
            state.root = state.root.plus(leaf.digest);
            bytes += leaf.bytes;
            state.leaves.insert(start, leaf);
            from = start.checked_add(1);
        }
        shards.push(state);
    }
    let kind = CopyKind::DiscOnly;
    Ok(TableState {
        spec,
        kind,
        shards,
        bytes,
        floor: 0,
        undated_floor: 0,
        dated_from: 0,
        saved: 0,
        record,
    })
}
