//! Reads pages, and the rows of a shard one page at a time.

use std::collections::BTreeMap;

use super::{Local, keys};
use crate::page;
use crate::row::{Key, Row, Span};
use crate::storage::{Entry, StorageError};
use crate::table::Shard;

/// A stored page. It has at least one row.
#[derive(Debug)]
pub(super) struct Page {
    pub(super) rows: Vec<Row>,
    pub(super) bytes: usize,
}

impl Page {
    pub(super) fn of(entry: &Entry) -> Result<Self, StorageError> {
        let bytes = keys::unseal(entry)?;
        let rows = page::decode(&bytes).filter(|rows| !rows.is_empty());
        let rows = rows.ok_or_else(|| keys::damaged(&entry.0, "is no page"))?;
        Ok(Self { rows, bytes: bytes.len() })
    }

    pub(super) fn first(&self) -> Key {
        self.rows[0].key
    }

    pub(super) fn last(&self) -> Key {
        self.rows[self.rows.len() - 1].key
    }
}

impl Local {
    /// Returns the first page that ends in `span`.
    pub(super) fn first_page(
        &self,
        shard: Shard,
        span: Span,
    ) -> Result<Option<Page>, StorageError> {
        let (from, to) = (keys::page(shard, span.from), keys::page(shard, span.to));
        self.media.source(&from).first(&from, &to)?.as_ref().map(Page::of).transpose()
    }

    /// Returns the last page that ends in `span`.
    pub(super) fn last_page(&self, shard: Shard, span: Span) -> Result<Option<Page>, StorageError> {
        let (from, to) = (keys::page(shard, span.from), keys::page(shard, span.to));
        self.media.source(&from).last(&from, &to)?.as_ref().map(Page::of).transpose()
    }

    /// Returns the flushed rows of one page at the low end of `span`, and the part of the span that
    /// they cover.
    pub(crate) fn stored(
        &self,
        shard: Shard,
        span: Span,
    ) -> Result<(Vec<Row>, Span), StorageError> {
        let page = self.first_page(shard, Span { from: span.from, ..Span::ALL })?;
        let to = page.as_ref().map_or(span.to, |page| page.last().min(span.to));
        Ok((within(page, span), Span { to, ..span }))
    }

    /// Like [`Self::stored`], at the high end.
    fn stored_back(&self, shard: Shard, span: Span) -> Result<(Vec<Row>, Span), StorageError> {
        let page = match self.first_page(shard, Span { from: span.to, ..Span::ALL })? {
            Some(page) if page.first() <= span.to => Some(page),
            Some(_) | None => self.last_page(shard, span)?,
        };
        let from = page.as_ref().map_or(span.from, |page| page.first().max(span.from));
        Ok((within(page, span), Span { from, ..span }))
    }

    /// Returns the rows of one page at an end of `span`, with the rows that wait for a flush, by
    /// rising key. Also returns what is left of the span.
    pub(crate) fn chunk(
        &self,
        shard: Shard,
        span: Span,
        from_high_end: bool,
    ) -> Result<(Vec<Row>, Option<Span>), StorageError> {
        let (rows, covered) =
            if from_high_end { self.stored_back(shard, span)? } else { self.stored(shard, span)? };
        let rest = if from_high_end { span.below(covered.from) } else { span.above(covered.to) };
        let mut pending = self.shard(shard).pending.range(covered.from..=covered.to).peekable();
        if pending.peek().is_none() {
            return Ok((rows, rest));
        }
        let mut merged: BTreeMap<_, _> = rows.into_iter().map(|row| (row.key, row)).collect();
        for (key, row) in pending {
            if merged.get(key).is_none_or(|stored| row.supersedes(stored)) {
                merged.insert(*key, row.clone());
            }
        }
        Ok((merged.into_values().collect(), rest))
    }
}

fn within(page: Option<Page>, span: Span) -> Vec<Row> {
    let mut rows = page.map_or_else(Vec::new, |page| page.rows);
    rows.truncate(rows.partition_point(|row| row.key <= span.to));
    rows.drain(..rows.partition_point(|row| row.key < span.from));
    rows
}
