//! Remembers when each sector of a simulated disk was last written, because bit rot affects only
//! old sectors.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use super::SECTOR_LEN;
use super::files::{Files, Inode, index};

/// Returns the range of sectors that covers `len` bytes of a file, starting at `offset`.
pub(super) fn sectors(offset: u64, len: usize) -> Range<usize> {
    if len == 0 {
        return 0..0;
    }
    let last = offset + len as u64 - 1;
    index(offset / SECTOR_LEN)..index(last / SECTOR_LEN) + 1
}

/// Records, for each sector of each file, the simulated time at which the sector became durable.
/// The entry is `None` if the sector was never written.
#[derive(Debug, Default)]
pub(super) struct Ages(BTreeMap<Inode, Vec<Option<Duration>>>);

impl Ages {
    /// Records that these sectors of a file became durable at `now`.
    pub(super) fn stamp(&mut self, file: Inode, sectors: Range<usize>, now: Duration) {
        let stamps = self.0.entry(file).or_default();
        if stamps.len() < sectors.end {
            stamps.resize(sectors.end, None);
        }
        stamps[sectors].fill(Some(now));
    }

    /// Records that all sectors of all files became durable at `now`.
    pub(super) fn stamp_all(&mut self, surface: &Files, now: Duration) {
        self.0.clear();
        for (&file, content) in &surface.files {
            self.stamp(file, sectors(0, content.bytes().len()), now);
        }
    }

    /// Discards the write timestamps of a file's sectors, starting at the sector with index
    /// `first`. Call this when the file is truncated.
    pub(super) fn cut_off(&mut self, file: Inode, first: usize) {
        if let Some(stamps) = self.0.get_mut(&file) {
            stamps.truncate(first);
        }
    }

    /// Discards the write timestamps of deleted files.
    pub(super) fn sweep(&mut self, surface: &Files) {
        self.0.retain(|file, _| surface.files.contains_key(file));
    }

    /// Returns the indexes of a file's sectors that have not been written recently. A sector is
    /// included only if its age exceeds `older_than`. A sector's age is the time since its last
    /// write became durable.
    pub(super) fn old(
        &self,
        file: Inode,
        now: Duration,
        older_than: Duration,
    ) -> impl Iterator<Item = usize> {
        let stamps = self.0.get(&file).map_or(&[][..], Vec::as_slice);
        let is_old = move |stamp: &Option<Duration>| {
            stamp.is_some_and(|at| now.saturating_sub(at) > older_than)
        };
        stamps.iter().enumerate().filter(move |(_, stamp)| is_old(stamp)).map(|(place, _)| place)
    }
}
