//! Counts the writes to a volume, and says which of them an injected "disk full" fault rejects.

use std::ops::Range;

/// Holds the scheduled "disk full" fault, if any.
#[derive(Debug, Default)]
pub(super) struct FullWrites {
    /// The number of writes attempted so far, including attempts to extend a file. Rejected writes
    /// are included in the count.
    pub(super) seen: u64,
    /// The sequence numbers of the writes that will fail with "disk full" because of an injected
    /// fault. Writes are numbered from 1. Extending a file also counts as a write.
    full: Range<u64>,
}

impl FullWrites {
    /// Schedules a "disk full" fault that begins at the `n`-th write from now. The `writes`
    /// argument specifies how many consecutive writes fail. Extending a file also counts as a
    /// write.
    pub(super) fn fill_at(&mut self, n: u64, writes: u32) {
        let first = self.seen.saturating_add(n.max(1));
        self.full = first..first.saturating_add(u64::from(writes));
    }

    /// Cancels the "disk full" fault that was scheduled by [`Self::fill_at`].
    pub(super) fn empty(&mut self) {
        self.full = 0..0;
    }

    /// Counts a write. Returns whether the fault rejects it.
    pub(super) fn count_write(&mut self) -> bool {
        self.seen += 1;
        self.full.contains(&self.seen)
    }
}
