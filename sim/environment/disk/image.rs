//! Stores two versions of a simulated disk's contents: the cached version and the durable version.
//! Reads are served from the cache, but only the durable data is certain to survive a power cut.
//!
//! Every write updates the cache immediately, and is appended to a list of pending operations
//! called the journal. Fsync requests are appended to the same list, so that their order relative
//! to the writes is known. When an fsync completes ([`Storage::settle`]), all changes that the
//! fsync covers become durable. To simulate a power cut, the disk picks a random point in the list
//! of pending operations as the moment of the power failure. All operations after the power failure
//! are lost. Every fsync that precedes the chosen point in the list completes successfully. A
//! change that was made before the power failure but not fsynced is kept or lost at random. A power
//! cut can also tear a write, so that only some of its sectors survive.
//!
//! As in POSIX, creating, renaming or deleting a file is only guaranteed to be durable after an
//! fsync of the directory. This module has no tasks and no clock, so callers pass the current time
//! as `now`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use super::age::{Ages, sectors};
use super::files::{Files, Inode, index};
use crate::rng::Rng;

/// Length of a disk sector in bytes. A power cut leaves a sector either completely written or
/// unchanged.
pub const SECTOR_LEN: u64 = 512;

/// A write that is not durable yet.
#[derive(Clone, Debug)]
struct Write {
    file: Inode,
    offset: u64,
    bytes: Vec<u8>,
    /// The wrong offset at which the disk stores this write, if a fault misdirects it.
    astray: Option<u64>,
}

impl Write {
    fn lands_at(&self) -> u64 {
        self.astray.unwrap_or(self.offset)
    }
}

#[derive(Clone, Debug)]
enum Op {
    Write(Write),
    SetLen { file: Inode, len: u64 },
    Sync { file: Inode },
    Link { name: String, file: Inode },
    Rename { from: String, to: String },
    Unlink { name: String },
    SyncFolder,
}

/// The effect of a power cut or a failed fsync on a write that is not durable yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Lost,
    Whole,
    Torn,
}

impl Fate {
    const fn of(number: u64) -> Self {
        match number {
            0 => Self::Lost,
            1 => Self::Whole,
            _ => Self::Torn,
        }
    }
}

#[derive(Debug)]
struct Entry {
    number: u64,
    op: Op,
}

/// The durable content of a volume at some moment.
#[derive(Clone, Debug)]
pub(super) struct Image(Files);

/// Counts the writes, the fsyncs and the faults of a simulated disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Number of writes to the disk.
    pub writes: u64,
    /// Number of bytes in all writes to the disk.
    pub bytes: u64,
    /// Number of fsyncs of files and of the folder.
    pub syncs: u64,
    /// Number of power cuts.
    pub cuts: u64,
    /// Number of pending operations, such as writes or renames, that were lost entirely in a power
    /// cut or a failed fsync.
    pub lost: u64,
    /// Number of writes that were only partly stored because of a power cut or a failed fsync.
    pub torn: u64,
    /// Number of attempts to write or extend a file that failed because the disk was full.
    pub refused: u64,
    /// Number of bits flipped by simulated bit rot.
    pub rotted: u64,
    /// Number of corrupted bytes that reads have returned as a result of bit rot. A byte that is
    /// read twice counts twice.
    pub rotten_read: u64,
    /// Number of writes that the disk has stored at the wrong offset because of an injected fault.
    pub misdirected: u64,
}

/// The cached and the durable contents of a disk, plus a journal of the changes that are not
/// durable yet.
#[derive(Debug, Default)]
pub(super) struct Storage {
    cache: Files,
    durable: Files,
    ages: Ages,
    journal: Vec<Entry>,
    numbers: u64,
    inodes: Inode,
    /// `Some` if the disk has been told to store a write at a wrong offset. The value is a random
    /// number that decides where in the file the misdirected write will land.
    stray: Option<u64>,
    pub(super) tally: Tally,
}

impl Storage {
    fn record(&mut self, op: Op) {
        match &op {
            Op::Write(write) => {
                self.cache.file(write.file).write(index(write.offset), &write.bytes);
            }
            Op::SetLen { file, len } => self.cache.file(*file).set_len(index(*len)),
            Op::Link { .. } | Op::Rename { .. } | Op::Unlink { .. } => name(&mut self.cache, &op),
            Op::Sync { .. } | Op::SyncFolder => {}
        }
        self.numbers += 1;
        self.journal.push(Entry { number: self.numbers, op });
    }

    /// Makes an operation, such as a write or a rename, fully durable.
    fn apply(&mut self, now: Duration, op: &Op) {
        match op {
            Op::Write(write) => self.land_all(now, write),
            Op::SetLen { file, len } => {
                self.durable.file(*file).set_len(index(*len));
                self.ages.cut_off(*file, index(len.div_ceil(SECTOR_LEN)));
            }
            Op::Link { .. } | Op::Rename { .. } | Op::Unlink { .. } => name(&mut self.durable, op),
            Op::Sync { .. } | Op::SyncFolder => {}
        }
    }

    pub(super) fn find(&self, name: &str) -> Option<Inode> {
        self.cache.names.get(name).copied()
    }

    /// Creates an empty file. If a file with this name exists, the new file replaces it.
    pub(super) fn create(&mut self, name: &str) -> Inode {
        self.inodes += 1;
        self.record(Op::Link { name: name.to_owned(), file: self.inodes });
        self.inodes
    }

    pub(super) fn rename(&mut self, from: &str, to: &str) {
        self.record(Op::Rename { from: from.to_owned(), to: to.to_owned() });
    }

    pub(super) fn remove(&mut self, name: &str) {
        self.record(Op::Unlink { name: name.to_owned() });
    }

    pub(super) fn len(&self, file: Inode) -> u64 {
        self.cache.files.get(&file).map_or(0, |content| content.bytes().len() as u64)
    }

    /// Reads `len` bytes from a file, starting at `offset`. If `len` is `None`, reads up to the end
    /// of the file. Returns `None` if the file is too short.
    pub(super) fn read(&mut self, file: Inode, offset: u64, len: Option<usize>) -> Option<&[u8]> {
        let Some(content) = self.cache.files.get(&file) else {
            return (offset == 0 && len.unwrap_or(0) == 0).then_some(&[]);
        };
        let start = usize::try_from(offset).unwrap_or(usize::MAX);
        let end = len.map_or(content.bytes().len(), |len| start.saturating_add(len));
        let bytes = content.bytes().get(start..end)?;
        self.tally.rotten_read += content.rotten(start..end);
        Some(bytes)
    }

    pub(super) fn write(&mut self, file: Inode, offset: u64, bytes: &[u8]) {
        self.tally.writes += 1;
        self.tally.bytes += bytes.len() as u64;
        let astray = self.lead_astray(file, offset, bytes.len() as u64);
        self.record(Op::Write(Write { file, offset, bytes: bytes.to_vec(), astray }));
    }

    pub(super) fn set_len(&mut self, file: Inode, len: u64) {
        self.record(Op::SetLen { file, len });
    }

    pub(super) fn sync(&mut self, file: Inode) {
        self.tally.syncs += 1;
        self.record(Op::Sync { file });
    }

    pub(super) fn sync_folder(&mut self) {
        self.tally.syncs += 1;
        self.record(Op::SyncFolder);
    }

    /// Injects a misdirected write: the disk will store one write at the wrong offset in its file.
    /// The fault affects the next write that is at least one sector long. If the file is so small
    /// that the data fits nowhere else, the fault is postponed to a later write.
    pub(super) fn misdirect(&mut self, rng: &mut Rng) {
        self.stray = Some(rng.draw());
    }

    /// Decides whether an injected fault sends this write to the wrong offset, and returns that
    /// offset if so. Returns `None` if no fault affects the write.
    fn lead_astray(&mut self, file: Inode, offset: u64, len: u64) -> Option<u64> {
        let draw = self.stray.filter(|_| len >= SECTOR_LEN)?;
        let free = self.len(file).checked_sub(len)?;
        let places = free / SECTOR_LEN + 1;
        let own = offset.is_multiple_of(SECTOR_LEN).then_some(offset / SECTOR_LEN);
        let own = own.filter(|&own| own < places);
        let others = places - u64::from(own.is_some());
        let place = u64::try_from((u128::from(draw) * u128::from(others)) >> 64).ok()?;
        if others == 0 {
            return None;
        }
        self.stray = None;
        Some((place + u64::from(own.is_some_and(|own| place >= own))) * SECTOR_LEN)
    }

    /// Handles a failed fsync of a file. Each pending write to the file gets one of three random
    /// outcomes: it is stored completely, stored partly, or lost. The written data remains readable
    /// from the page cache, but the simulated kernel never retries writing it to the disk. After a
    /// failed fsync, the caller must write the data again to make it durable.
    pub(super) fn orphan(&mut self, file: Inode, now: Duration, rng: &mut Rng) {
        for entry in std::mem::take(&mut self.journal) {
            match &entry.op {
                Op::Write(write) if write.file == file => {
                    let fate = Fate::of(rng.below(3));
                    self.suffer(now, write, fate, rng);
                }
                Op::SetLen { file: of, .. } if *of == file => {
                    if rng.chance(0.5) {
                        self.apply(now, &entry.op);
                    }
                }
                Op::Write(_)
                | Op::SetLen { .. }
                | Op::Sync { .. }
                | Op::Link { .. }
                | Op::Rename { .. }
                | Op::Unlink { .. }
                | Op::SyncFolder => self.journal.push(entry),
            }
        }
    }

    /// Returns the total size of all files in bytes.
    pub(super) fn used(&self) -> u64 {
        self.cache.names.values().map(|&file| self.len(file)).sum()
    }

    /// Returns a copy of the durable data.
    pub(super) fn image(&self) -> Image {
        Image(self.durable.copy())
    }

    /// Replaces the entire contents of the disk with an image.
    pub(super) fn restore(&mut self, image: &Image, now: Duration) {
        self.journal.clear();
        self.stray = None;
        self.durable = image.0.clone();
        self.cache = image.0.clone();
        self.ages.stamp_all(&self.durable, now);
        // Restored files keep their inode numbers. Files restored from another disk might have
        // higher inode numbers than this disk has allocated so far. To avoid collisions, new files
        // must get higher inode numbers than all restored files.
        let last = image.0.files.keys().next_back().copied();
        self.inodes = self.inodes.max(last.unwrap_or(0));
    }

    /// Replaces the entire contents of the disk with copies of the files in an image. Each copy
    /// gets a new inode number.
    pub(super) fn restore_copies(&mut self, image: &Image, now: Duration) {
        let last = image.0.files.keys().next_back().copied();
        let above = self.inodes.max(last.unwrap_or(0));
        self.restore(&Image(image.0.renumbered(above)), now);
    }

    /// Deletes all files on the disk, and clears the journal of pending operations.
    pub(super) fn wipe(&mut self) {
        self.restore(&Image(Files::default()), Duration::ZERO);
    }

    /// Flips up to `bits` bits in sectors that have been durable for longer than `older_than`.
    /// Returns the number of flipped bits. The function always consumes `2 * bits` random values,
    /// even if it flips fewer bits than requested.
    pub(super) fn rot(
        &mut self,
        bits: u32,
        older_than: Duration,
        now: Duration,
        rng: &mut Rng,
    ) -> u32 {
        let old = self.old_sectors(now, older_than);
        // Each file is as likely as the others, so that a small one is hit, too.
        let files: Vec<_> = old.chunk_by(|one, other| one.0 == other.0).collect();
        let mut turned = 0;
        for _ in 0..bits {
            let (which, bit) = (rng.draw(), rng.draw());
            let scaled = |draw: u64, end: usize| {
                usize::try_from((u128::from(draw) * end as u128) >> 64).unwrap_or(0)
            };
            let Some(sectors) = files.get(scaled(which.rotate_left(32), files.len())) else {
                continue;
            };
            let (file, sector) = sectors[scaled(which, sectors.len())];
            let start = sector * index(SECTOR_LEN);
            let content = self.durable.file(file);
            let len = content.bytes().len().saturating_sub(start).min(index(SECTOR_LEN));
            let bit = scaled(bit, len * 8);
            let (place, mask) = (start + bit / 8, 1 << (bit % 8));
            if content.turn(place, mask) {
                self.cache.file(file).turn(place, mask);
                turned += 1;
            }
        }
        self.tally.rotted += u64::from(turned);
        turned
    }

    /// Returns the sectors whose age exceeds `older_than`. A sector's age is the time since its
    /// last write became durable. Files that have been unlinked are ignored. The result also omits
    /// sectors that are about to be overwritten by a pending write.
    fn old_sectors(&self, now: Duration, older_than: Duration) -> Vec<(Inode, usize)> {
        let mut dirty = BTreeSet::new();
        for entry in &self.journal {
            if let Op::Write(write) = &entry.op {
                for start in [Some(write.offset), write.astray].into_iter().flatten() {
                    let touched = sectors(start, write.bytes.len());
                    dirty.extend(touched.map(|sector| (write.file, sector)));
                }
            }
        }
        let named: BTreeSet<Inode> = self.durable.names.values().copied().collect();
        let named = named.into_iter().filter(|file| self.cache.files.contains_key(file));
        named
            .flat_map(|file| {
                let old = self.ages.old(file, now, older_than);
                old.map(move |sector| (file, sector))
            })
            .filter(|place| !dirty.contains(place))
            .collect()
    }

    /// Repairs all flipped bits that have not been overwritten. Returns the number of repaired
    /// bits.
    pub(super) fn scrub(&mut self) -> u64 {
        self.cache.heal();
        self.durable.heal()
    }

    /// Returns the sequence number of the most recent disk operation. To complete all fsyncs that
    /// have been requested so far, pass the returned sequence number to [`Self::settle`].
    pub(super) fn mark(&self) -> u64 {
        self.numbers
    }

    /// Completes every pending fsync whose sequence number is at most `mark`.
    pub(super) fn settle(&mut self, mark: u64, now: Duration) {
        let end = self.journal.partition_point(|entry| entry.number <= mark);
        if end == 0 {
            return;
        }
        let rest = self.journal.split_off(end);
        let open = self.settle_all(now);
        self.journal = open;
        self.journal.extend(rest);
    }

    /// Processes and removes all of the disk's pending operations. Every change that is covered by
    /// an fsync becomes durable. Returns the remaining changes, which have not been fsynced.
    fn settle_all(&mut self, now: Duration) -> Vec<Entry> {
        let mut synced: BTreeMap<Inode, usize> = BTreeMap::new();
        let mut folder = 0;
        for (place, entry) in self.journal.iter().enumerate() {
            match entry.op {
                Op::Sync { file } => {
                    synced.insert(file, place);
                }
                Op::SyncFolder => folder = place,
                Op::Write(_)
                | Op::SetLen { .. }
                | Op::Link { .. }
                | Op::Rename { .. }
                | Op::Unlink { .. } => {}
            }
        }
        let mut open = Vec::new();
        for (place, entry) in std::mem::take(&mut self.journal).into_iter().enumerate() {
            let covered = match &entry.op {
                Op::Write(Write { file, .. }) | Op::SetLen { file, .. } => {
                    synced.get(file).is_some_and(|&sync| place < sync)
                }
                Op::Link { .. } | Op::Rename { .. } | Op::Unlink { .. } => place < folder,
                Op::Sync { .. } | Op::SyncFolder => continue,
            };
            if covered {
                self.apply(now, &entry.op);
            } else {
                open.push(entry);
            }
        }
        open
    }

    /// Simulates a power cut. The power fails at a random point in the sequence of pending disk
    /// operations, and all operations after that point are lost.
    pub(super) fn power_cut(&mut self, now: Duration, rng: &mut Rng) {
        let all = self.journal.len();
        let anywhere = rng.index(all + 1);
        // Choose how many of the pending operations the disk processes before the power fails. In
        // 25% of power cuts, the disk processes none of the pending operations, and in another 25%
        // it processes them all. In the remaining 50%, the number of processed operations is
        // random. The simulator often chooses none or all of the operations, because these two
        // cases reveal the most bugs.
        let cut = match rng.below(4) {
            0 => 0,
            1 => all,
            _ => anywhere,
        };
        self.tally.lost += (all - cut) as u64;
        self.tally.cuts += 1;
        self.journal.truncate(cut);
        let open = self.settle_all(now);
        let policy = rng.below(3);
        let mut folder_intact = true;
        for entry in open {
            let fate = match policy {
                0 => 0,
                1 => 1,
                _ => rng.below(4),
            };
            match &entry.op {
                Op::Write(write) => self.suffer(now, write, Fate::of(fate), rng),
                Op::SetLen { .. } if fate % 2 == 1 => self.apply(now, &entry.op),
                Op::Link { .. } | Op::Rename { .. } | Op::Unlink { .. } => {
                    // A journaling file system persists directory operations (create, rename,
                    // unlink) in order. If a power cut loses one directory operation, all later
                    // directory operations are therefore lost too.
                    folder_intact &= fate % 2 == 1;
                    if folder_intact {
                        self.apply(now, &entry.op);
                    }
                }
                Op::SetLen { .. } | Op::Sync { .. } | Op::SyncFolder => self.tally.lost += 1,
            }
        }
        self.durable.sweep();
        self.ages.sweep(&self.durable);
        self.cache.become_like(&self.durable);
    }

    /// Simulates the effect of a power cut or a failed fsync on a pending write. The `fate`
    /// argument specifies whether the write is stored completely, torn or lost.
    fn suffer(&mut self, now: Duration, write: &Write, fate: Fate, rng: &mut Rng) {
        match fate {
            Fate::Lost => self.tally.lost += 1,
            Fate::Whole => self.land_all(now, write),
            Fate::Torn => self.tear(now, write, rng),
        }
    }

    /// Simulates a torn write: each sector of the write becomes durable or is lost, at random.
    fn tear(&mut self, now: Duration, write: &Write, rng: &mut Rng) {
        let mut start = 0;
        let mut kept = 0;
        while start < write.bytes.len() {
            let into_sector = (write.lands_at() + start as u64) % SECTOR_LEN;
            let end = write.bytes.len().min(start + index(SECTOR_LEN - into_sector));
            if rng.chance(0.5) {
                kept += end - start;
                self.land(now, write, start..end);
            }
            start = end;
        }
        if kept == 0 {
            self.tally.lost += 1;
            return;
        }
        self.tally.torn += u64::from(kept < write.bytes.len());
        self.tally.misdirected += u64::from(write.astray.is_some());
    }

    fn land_all(&mut self, now: Duration, write: &Write) {
        self.land(now, write, 0..write.bytes.len());
        self.tally.misdirected += u64::from(write.astray.is_some());
    }

    /// Copies a range of bytes from a pending write to the durable contents of the disk. If an
    /// injected fault has redirected the write, the bytes go to the offset `write.astray` instead
    /// of `write.offset`.
    fn land(&mut self, now: Duration, write: &Write, part: Range<usize>) {
        let place = write.lands_at() + part.start as u64;
        let mut bytes = &write.bytes[part];
        let content = self.durable.file(write.file);
        if write.astray.is_some() {
            // A misdirected write extends the file by as much as a correct write would have. Any
            // bytes of a misdirected write that would land beyond the end of the file are
            // discarded.
            content.grow_to(index(write.offset) + write.bytes.len());
            let free = content.bytes().len().saturating_sub(index(place));
            bytes = &bytes[..bytes.len().min(free)];
        }
        content.write(index(place), bytes);
        self.ages.stamp(write.file, sectors(place, bytes.len()), now);
    }
}

/// Applies a directory operation (create, rename or unlink) to either the cached or the durable
/// contents of the disk.
fn name(surface: &mut Files, op: &Op) {
    match op {
        Op::Link { name, file } => surface.link(name, *file),
        Op::Rename { from, to } => surface.rename(from, to),
        Op::Unlink { name } => {
            surface.names.remove(name);
        }
        Op::Write(_) | Op::SetLen { .. } | Op::Sync { .. } | Op::SyncFolder => {}
    }
}

#[cfg(test)]
mod tests;
