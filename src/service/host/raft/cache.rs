//! Keeps the last log entries in memory, so that a node can apply them without reading them back
//! from the disk.
//!
//! The size of the cache is limited. A full cache drops its oldest entries, but keeps entries that
//! are not durable yet.

use std::collections::VecDeque;
use std::ops::Range;

use openraft::EntryPayload;

use crate::raft::types::RaftEntry;

/// Memory that a log entry needs in addition to its command, in bytes.
const ENTRY_BYTES: usize = 96;

/// An in-memory cache of the most recent log entries. The cached entries have consecutive indexes.
pub(crate) struct Cache {
    entries: VecDeque<RaftEntry>,
    /// Index of the first cached entry. If the cache is empty, this is the index at which the next
    /// entry will be appended.
    first: u64,
    bytes: usize,
    limit: usize,
    /// All log entries below this index are on the disk.
    durable: u64,
}

impl Cache {
    /// Creates an empty cache for a log whose next entry has the index `next`.
    pub(crate) fn new(next: u64, limit: usize) -> Self {
        Self { entries: VecDeque::new(), first: next, bytes: 0, limit, durable: next }
    }

    /// Returns the index of the first entry in the cache.
    pub(crate) fn first(&self) -> u64 {
        self.first
    }

    /// Adds the next log entry to the cache.
    pub(crate) fn push(&mut self, entry: RaftEntry) {
        if self.entries.is_empty() {
            self.first = entry.log_id.index();
        }
        self.bytes += cost(&entry);
        self.entries.push_back(entry);
    }

    /// Records that the log entries below `next` are on the disk. If the cache is above its limit,
    /// it drops its oldest durable entries.
    pub(crate) fn durable_below(&mut self, next: u64) {
        self.durable = self.durable.max(next);
        while self.bytes > self.limit && self.first < self.durable {
            self.pop();
        }
    }

    /// Removes the log entry at `index` and all later entries from the cache.
    pub(crate) fn truncate_from(&mut self, index: u64) {
        while self.entries.back().is_some_and(|entry| entry.log_id.index() >= index) {
            if let Some(entry) = self.entries.pop_back() {
                self.bytes -= cost(&entry);
            }
        }
        self.durable = self.durable.min(index);
        self.first = self.first.min(index);
    }

    /// Removes the log entries up to and including `index` from the cache.
    pub(crate) fn purge_through(&mut self, index: u64) {
        while self.entries.front().is_some_and(|entry| entry.log_id.index() <= index) {
            self.pop();
        }
        self.first = self.first.max(index + 1);
        self.durable = self.durable.max(index + 1);
    }

    /// Returns the cached entries in `range`, which must not begin before [`Cache::first`].
    pub(crate) fn range(&self, range: Range<u64>) -> impl Iterator<Item = &RaftEntry> {
        self.entries
            .iter()
            .skip(usize::try_from(range.start.saturating_sub(self.first)).unwrap_or(usize::MAX))
            .take_while(move |entry| entry.log_id.index() < range.end)
    }

    fn pop(&mut self) {
        if let Some(entry) = self.entries.pop_front() {
            self.bytes -= cost(&entry);
            self.first = entry.log_id.index() + 1;
        }
    }
}

/// Estimates how many bytes of memory a log entry needs.
pub(crate) fn cost(entry: &RaftEntry) -> usize {
    ENTRY_BYTES
        + match &entry.payload {
            EntryPayload::Normal(command) => command.0.len(),
            EntryPayload::Blank | EntryPayload::Membership(_) => 0,
        }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{CommittedLeaderId, LogId, Payload};
    use bytes::Bytes;

    fn entry(index: u64) -> RaftEntry {
        let term = CommittedLeaderId::new(1);
        let payload = EntryPayload::Normal(Payload(Bytes::from(vec![0; 104])));
        RaftEntry { log_id: LogId::new(term, index), payload }
    }

    fn held(cache: &Cache, range: Range<u64>) -> Vec<u64> {
        cache.range(range).map(|entry| entry.log_id.index()).collect()
    }

    #[test]
    fn only_durable_entries_leave_and_only_for_room() {
        let mut cache = Cache::new(10, 1_000);
        for index in 10..20 {
            cache.push(entry(index));
        }
        assert_eq!(held(&cache, 0..99), (10..20).collect::<Vec<_>>(), "twice the limit");
        cache.durable_below(12);
        assert_eq!(cache.first(), 12);
        cache.durable_below(20);
        assert_eq!(held(&cache, 15..18), [15, 16, 17]);
        assert_eq!(cache.first(), 15, "five entries of 200 bytes fit");
        cache.truncate_from(17);
        cache.push(entry(17));
        cache.push(entry(18));
        cache.push(entry(19));
        cache.push(entry(20));
        cache.durable_below(17);
        assert_eq!(cache.first(), 16);
        cache.durable_below(16);
        assert_eq!(held(&cache, 16..99), [16, 17, 18, 19, 20]);
        cache.truncate_from(3);
        assert_eq!(cache.first(), 3);
        cache.push(entry(3));
        cache.purge_through(50);
        assert_eq!((cache.first(), held(&cache, 0..99)), (51, vec![]));
    }
}
