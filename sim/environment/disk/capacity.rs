//! Decides whether a simulated disk has free space for a write. A write is rejected if it would
//! exceed the disk's capacity, or if a "disk full" fault has been injected.

use std::io;
use std::ops::Range;

/// Holds a disk's capacity and any scheduled "disk full" fault.
#[derive(Debug, Default)]
pub(super) struct Capacity {
    /// Maximum total size of all files in bytes.
    pub(super) capacity: Option<u64>,
    /// The number of writes attempted so far, including attempts to extend a file. Rejected writes
    /// are included in the count.
    pub(super) seen: u64,
    /// The sequence numbers of the writes that will fail with "disk full" because of an injected
    /// fault. Writes are numbered from 1. Extending a file also counts as a write.
    full: Range<u64>,
}

impl Capacity {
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

    /// Checks whether the disk has free space for a write. `grown` is the number of bytes by which
    /// the write extends its file. The closure `used` returns the current total size of all files
    /// in bytes.
    ///
    /// Errors: `StorageFull` if the disk has no free space.
    pub(super) fn check(&mut self, grown: u64, used: impl FnOnce() -> u64) -> io::Result<()> {
        self.seen += 1;
        let over = |capacity| grown > 0 && used() + grown > capacity;
        if self.full.contains(&self.seen) || self.capacity.is_some_and(over) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }
}
