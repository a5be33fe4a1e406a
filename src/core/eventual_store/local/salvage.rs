//! Takes what is sound out of a damaged file, as the entries of a new one.
//!
//! Each entry has a checksum, and each leaf the digest of its rows. The new file gets the sound
//! pages, and leaves that are computed from them. Where these differ from the stored leaves, rows
//! are lost, and the new file says so: see [`super::loss`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use clock::WallTime;

use super::edit::{PAGE_OVERHEAD_BYTES, record};
use super::loss::Loss;
use super::scan::Page;
use super::{FORMAT, Leaf, MemberRecord, TableRecord, bounds, decode_record, keys};
use crate::MemberId;
use crate::layout::Layout;
use crate::machine::Config;
use crate::row::{Key, Span};
use crate::storage::{Entry, StorageError, Update};
use crate::table::{Shard, Table};

/// How many pages one step reads: 16 MB.
const STEP_PAGES: usize = 4_096;

/// [`crate::Storage::first`] of the damaged file. After an error, it is called for other keys.
pub type ReadFirst<'a> = dyn FnMut(&[u8], &[u8]) -> Result<Option<Entry>, StorageError> + 'a;

/// The copy of a damaged file, in steps of bounded size.
#[derive(Debug)]
pub struct Salvage {
    member: MemberId,
    layout: Layout,
    /// All keys that the file can have had.
    past: Span,
    tables: Vec<Table>,
    waiting: VecDeque<Table>,
    /// The shards of the current table that are not copied yet.
    copies: VecDeque<ShardCopy>,
    lost: BTreeMap<Shard, Span>,
    is_done: bool,
}

impl Salvage {
    /// Prepares the copy for the member that `config` describes.
    pub fn new(now: WallTime, config: Config) -> Self {
        let Config { member, tables, layout, .. } = config;
        Self {
            member,
            layout,
            past: Span::seconds(0, bounds::seconds(bounds::millis(now))),
            waiting: tables.iter().copied().collect(),
            tables,
            copies: VecDeque::new(),
            lost: BTreeMap::new(),
            is_done: false,
        }
    }

    /// Returns the next entries of the new file, which must not be used before it has all.
    pub fn step(&mut self, first: &mut ReadFirst<'_>) -> Vec<Update> {
        let mut updates = Vec::new();
        for _ in 0..STEP_PAGES {
            if let Some(copy) = self.copies.pop_front_if(|copy| copy.from.is_none()) {
                self.lost.extend(copy.lost(self.past).map(|span| (copy.shard, span)));
                updates.extend(copy.into_leaves());
            } else if let Some(copy) = self.copies.front_mut() {
                updates.extend(copy.next_page(first));
            } else if let Some(table) = self.waiting.pop_front() {
                updates.extend(self.begin_table(first, table));
            } else {
                updates.push(self.member_record(first));
                self.is_done = true;
                break;
            }
        }
        updates
    }

    /// Returns whether the last step is taken.
    pub const fn is_done(&self) -> bool {
        self.is_done
    }

    /// Returns the names of the tables that have lost rows.
    pub fn damaged_tables(&self) -> Vec<&'static str> {
        let has_lost = |table: &&Table| table.shards().any(|shard| self.lost.contains_key(&shard));
        self.tables.iter().filter(has_lost).map(|table| table.name).collect()
    }

    /// Returns the table's own record, unless the table is left out.
    fn begin_table(&mut self, first: &mut ReadFirst<'_>, table: Table) -> Option<Update> {
        let (mark, key) = (keys::stale_mark(table.id), keys::table_start(table.id));
        if matches!(first(&mark, &mark), Ok(Some(_))) {
            return None;
        }
        let (shape, unswept) =
            ((table.partitions, table.leaf_secs), (0..table.partitions).collect());
        let stored = sound_record(first, &key);
        let stored = stored.unwrap_or(TableRecord { shape, unswept, ..TableRecord::default() });
        if stored.shape != shape {
            self.lost.extend(table.shards().map(|shard| (shard, self.past)));
            return None;
        }
        self.copies = table.shards().map(|shard| ShardCopy::new(first, table, shard)).collect();
        Some(record(key, &stored))
    }

    fn member_record(&mut self, first: &mut ReadFirst<'_>) -> Update {
        let stored = sound_record::<MemberRecord>(first, &keys::MEMBER);
        let mut member = stored.filter(|stored| stored.format == FORMAT).unwrap_or_else(|| {
            // The member no longer knows that it has been in the layout, and drops these tables.
            let dropped = self.tables.iter().filter(|table| table.age_max.is_none());
            self.lost.extend(dropped.flat_map(Table::shards).map(|shard| (shard, self.past)));
            MemberRecord { format: FORMAT, ..MemberRecord::default() }
        });
        for table in &self.tables {
            for shard in table.shards() {
                let Some(&span) = self.lost.get(&shard) else { continue };
                // The caller puts again whatever it still has.
                member.bookmark = 0;
                let mut holders = self.layout.holders(table, shard.partition);
                if holders.contains(&self.member) {
                    holders.retain(|holder| *holder != self.member);
                    member.add_loss(shard, Loss { span, holders });
                }
            }
        }
        record(keys::MEMBER.to_vec(), &member)
    }
}

#[derive(Debug)]
struct ShardCopy {
    table: Table,
    shard: Shard,
    /// The sound leaves of the damaged file, and those of the pages so far.
    stored: BTreeMap<u32, Leaf>,
    found: BTreeMap<u32, Leaf>,
    /// Where the pages of each stored leaf begin. The search goes on there after a failure.
    starts: BTreeSet<Vec<u8>>,
    /// Where the search for the next page begins; `None` at the end.
    from: Option<Vec<u8>>,
    last_row: Option<Key>,
    has_bad_leaf: bool,
    has_bad_page: bool,
}

impl ShardCopy {
    fn new(first: &mut ReadFirst<'_>, table: Table, shard: Shard) -> Self {
        let (stored, has_bad_leaf) = sound_leaves(first, shard);
        Self {
            table,
            shard,
            starts: stored.keys().map(|start| keys::page(shard, Key::first(*start))).collect(),
            stored,
            found: BTreeMap::new(),
            from: Some(keys::page(shard, Span::ALL.from)),
            last_row: None,
            has_bad_leaf,
            has_bad_page: false,
        }
    }

    /// Reads one entry, and returns it if it is a sound page.
    fn next_page(&mut self, first: &mut ReadFirst<'_>) -> Option<Update> {
        let end = keys::page(self.shard, Span::ALL.to);
        let from = self.from.take().filter(|from| *from <= end)?;
        let entry = first(&from, &end).transpose()?.ok();
        let page = entry.as_ref().and_then(|entry| Page::of(entry).ok());
        let Some(page) = page.filter(|page| self.last_row < Some(page.first())) else {
            // The damage may be in the key, and have moved it past sound pages.
            let next_leaf = self.starts.range(keys::after(&from)..).next().cloned();
            self.from = entry.map(|(key, _)| keys::after(&key)).into_iter().chain(next_leaf).min();
            self.has_bad_page = true;
            return None;
        };
        let leaf = self.found.entry(self.table.leaf(page.first().time)).or_default();
        page.rows.iter().for_each(|row| leaf.add(row));
        leaf.bytes += page.bytes as u64 + PAGE_OVERHEAD_BYTES;
        let (key, value) = entry?;
        (self.from, self.last_row) = (Some(keys::after(&key)), Some(page.last()));
        Some((key, Some(value)))
    }

    fn lost(&self, past: Span) -> Option<Span> {
        let differs = |(start, stored): &(&u32, &Leaf)| {
            self.found.get(start).is_none_or(|found| found.digest != stored.digest)
        };
        let known = self.stored.iter().filter(differs).map(|(at, _)| self.table.leaf_span(*at));
        let unknown = (self.has_bad_leaf && self.has_bad_page).then_some(past);
        known.chain(unknown).reduce(Span::cover)
    }

    fn into_leaves(self) -> impl Iterator<Item = Update> {
        self.found.into_iter().map(move |(start, leaf)| {
            let is_processed = self.stored.get(&start).is_some_and(|stored| stored.is_processed);
            record(keys::leaf(self.shard, start), &Leaf { is_processed, ..leaf })
        })
    }
}

/// Also returns whether there may have been others.
fn sound_leaves(first: &mut ReadFirst<'_>, shard: Shard) -> (BTreeMap<u32, Leaf>, bool) {
    let (mut leaves, mut has_bad_leaf) = (BTreeMap::new(), false);
    let (mut from, end) = (keys::leaf(shard, 0), keys::leaf(shard, u32::MAX));
    while from <= end {
        let entry = match first(&from, &end) {
            Ok(Some(entry)) => entry,
            Ok(None) => break,
            Err(_) => return (leaves, true),
        };
        match keys::leaf_start(&entry.0).zip(decode_record(&entry).ok()) {
            Some((start, leaf)) => drop(leaves.insert(start, leaf)),
            None => has_bad_leaf = true,
        }
        from = keys::after(&entry.0);
    }
    (leaves, has_bad_leaf)
}

fn sound_record<T: for<'b> minicbor::Decode<'b, ()>>(
    first: &mut ReadFirst<'_>,
    key: &[u8],
) -> Option<T> {
    decode_record(&first(key, key).ok()??).ok()
}
