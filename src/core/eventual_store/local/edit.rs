//! Changes pages: merges the waiting rows into them, and removes rows.
//!
//! An [`Edit`] is prepared without touching anything, so that a commit that fails changes nothing.
//! It must not visit a page twice, because it reads the pages as they were.

use core::slice;
use std::collections::BTreeMap;

use minicbor::Encode;

use super::scan::Page;
use super::{Leaf, Local, keys};
use crate::page;
use crate::row::{Digest, Key, Row, Span};
use crate::storage::{StorageError, Update};
use crate::table::Shard;

/// What a page takes beside its rows: key and checksum.
pub(super) const PAGE_OVERHEAD_BYTES: u64 = 36;

/// The updates of one commit, and the leaves as they will be after it.
#[derive(Debug, Default)]
pub(crate) struct Edit {
    updates: Vec<Update>,
    leaves: BTreeMap<(Shard, u32), Leaf>,
    pub(crate) pages_read: usize,
    pub(crate) rows_removed: u64,
}

impl Leaf {
    pub(super) fn add(&mut self, row: &Row) {
        self.digest = self.digest.plus(Digest::of(slice::from_ref(row)));
        self.tombstones += u64::from(row.value.is_none());
    }

    fn remove(&mut self, row: &Row) {
        self.digest = self.digest.minus(Digest::of(slice::from_ref(row)));
        self.tombstones = self.tombstones.saturating_sub(u64::from(row.value.is_none()));
    }
}

impl Local {
    /// Writes the waiting rows and the records. Returns the rows that were news, by shard.
    pub(crate) fn flush(&mut self) -> Result<Vec<(Shard, Vec<Row>)>, StorageError> {
        let (mut edit, mut news) = (Edit::default(), Vec::new());
        self.processed.retain(|(shard, start), version| {
            let leaves = &self.tables[&shard.table].shards[usize::from(shard.partition)].leaves;
            leaves.get(start).is_some_and(|leaf| leaf.version == *version)
        });
        // Bookmark and marks must not reach the file before the earlier rows of any table.
        let is_saving = self.is_saving();
        if !is_saving || self.bookmark < self.record.bookmark {
            self.record.bookmark = self.bookmark;
        }
        for &(shard, start) in self.processed.keys().filter(|_| !is_saving) {
            self.leaf_in(&mut edit, shard, start).is_processed = true;
        }
        for (shard, state) in self.shards().filter(|(_, state)| !state.pending.is_empty()) {
            let (mut rest, mut merged) = (Some(Span::ALL), Vec::new());
            while let Some(span) = rest
                && let Some((first, _)) = state.pending.range(span.from..).next()
            {
                rest = span.above(self.merge_page(&mut edit, shard, *first, &mut merged)?);
            }
            news.extend((!merged.is_empty()).then_some((shard, merged)));
        }
        edit.updates.push(record(keys::MEMBER.to_vec(), &self.record));
        self.flush_tables(&mut edit);
        self.commit(edit)?;
        let shards = self.tables.values_mut().flat_map(|table| &mut table.shards);
        shards.for_each(|state| state.pending.clear());
        self.pending_bytes = 0;
        self.changed_tables.clear();
        if !is_saving {
            self.processed.clear();
        }
        self.written.flushes += 1;
        Ok(news)
    }

    /// Adds the changed records of tables to an edit.
    pub(crate) fn flush_tables(&self, edit: &mut Edit) {
        for id in &self.changed_tables {
            edit.updates.push(record(keys::table_start(*id), &self.tables[id].record));
        }
    }

    /// Merges waiting rows into the page where `first` belongs. Returns the last key that belongs
    /// there.
    fn merge_page(
        &self,
        edit: &mut Edit,
        shard: Shard,
        first: Key,
        news: &mut Vec<Row>,
    ) -> Result<Key, StorageError> {
        let span = self.tables[&shard.table].spec.leaf_span(first.time);
        let (old, end) = match self.last_page(shard, span)? {
            Some(last) if first < last.first() => {
                let page = self.first_page(shard, Span { from: first, ..span })?;
                let end = page.as_ref().map(Page::last).filter(|end| *end < last.last());
                (page, end.unwrap_or(span.to))
            }
            last => (last, span.to),
        };
        let mut stored = old.iter().flat_map(|page| &page.rows).peekable();
        let (mut rows, known) = (Vec::new(), news.len());
        for (key, row) in self.shard(shard).pending.range(first..=end) {
            rows.extend(core::iter::from_fn(|| stored.next_if(|one| one.key < *key)).cloned());
            if stored.peek().is_some_and(|one| one.key == *key && !row.supersedes(one)) {
                continue;
            }
            let leaf = self.leaf_in(edit, shard, key.time);
            stored.next_if(|one| one.key == *key).inspect(|replaced| leaf.remove(replaced));
            leaf.add(row);
            (leaf.version, leaf.is_processed) = (self.written.commits + 1, false);
            rows.push(row.clone());
            news.push(row.clone());
        }
        if news.len() > known {
            rows.extend(stored.cloned());
            self.replace(edit, (shard, first.time), old.as_ref(), &rows, end == span.to);
        }
        Ok(end)
    }

    /// Takes out the stored rows in `span` that `is_doomed` selects, until the edit has read
    /// `pages_max` pages. Returns the part of the span that is left.
    pub(crate) fn remove(
        &self,
        edit: &mut Edit,
        (shard, span): (Shard, Span),
        pages_max: usize,
        mut is_doomed: impl FnMut(&Row) -> bool,
    ) -> Result<Option<Span>, StorageError> {
        let mut rest = Some(span);
        while let Some(left) = rest.filter(|_| edit.pages_read < pages_max) {
            let page = self.first_page(shard, Span { from: left.from, ..Span::ALL })?;
            let Some(page) = page.filter(|page| page.first() <= left.to) else { return Ok(None) };
            edit.pages_read += 1;
            let mut kept = Vec::new();
            for row in &page.rows {
                if span.contains(row.key) && is_doomed(row) {
                    self.leaf_in(edit, shard, row.key.time).remove(row);
                    edit.rows_removed += 1;
                } else {
                    kept.push(row.clone());
                }
            }
            if kept.len() < page.rows.len() {
                self.replace(edit, (shard, page.last().time), Some(&page), &kept, true);
            }
            rest = left.above(page.last());
        }
        Ok(rest)
    }

    fn replace(
        &self,
        edit: &mut Edit,
        (shard, time): (Shard, u32),
        old: Option<&Page>,
        rows: &[Row],
        is_end: bool,
    ) {
        let pages = page::paginate(rows, is_end);
        let size = |bytes: usize| bytes as u64 + PAGE_OVERHEAD_BYTES;
        let leaf = self.leaf_in(edit, shard, time);
        leaf.bytes = leaf.bytes.saturating_sub(old.map_or(0, |old| size(old.bytes)));
        leaf.bytes += pages.iter().map(|(_, bytes)| size(bytes.len())).sum::<u64>();
        edit.updates.extend(old.map(|old| (keys::page(shard, old.last()), None)));
        for (last, bytes) in pages {
            edit.updates.push(keys::seal(keys::page(shard, last), &bytes));
        }
    }

    fn leaf_in<'a>(&self, edit: &'a mut Edit, shard: Shard, time: u32) -> &'a mut Leaf {
        let start = self.tables[&shard.table].spec.leaf(time);
        let known = || self.shard(shard).leaves.get(&start).copied().unwrap_or_default();
        edit.leaves.entry((shard, start)).or_insert_with(known)
    }

    pub(crate) fn commit(&mut self, edit: Edit) -> Result<(), StorageError> {
        let Edit { mut updates, leaves, .. } = edit;
        for (&(shard, start), leaf) in &leaves {
            let key = keys::leaf(shard, start);
            updates.push(if leaf.digest.rows == 0 { (key, None) } else { record(key, leaf) });
        }
        if updates.is_empty() {
            return Ok(());
        }
        self.media.commit(&updates)?;
        self.written.commits += 1;
        for ((shard, start), leaf) in leaves {
            let Some(table) = self.tables.get_mut(&shard.table) else { continue };
            let state = &mut table.shards[usize::from(shard.partition)];
            let old = state.leaves.remove(&start).unwrap_or_default();
            state.leaves.extend((leaf.digest.rows > 0).then_some((start, leaf)));
            state.root = state.root.minus(old.digest).plus(leaf.digest);
            state.version = state.version.max(leaf.version);
            state.touched = self.written.commits;
            table.bytes = table.bytes - old.bytes + leaf.bytes;
        }
        Ok(())
    }
}

pub(super) fn record(key: Vec<u8>, value: &impl Encode<()>) -> Update {
    keys::seal(key, &minicbor::to_vec(value).expect("writing to a vector cannot fail"))
}
