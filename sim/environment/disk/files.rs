//! The contents and names of the files on a simulated disk. The simulator stores two versions of
//! every file: the cached version that the machine reads, and the durable version that survives a
//! power cut.
//!
//! Bit rot is a simulated fault that flips bits in files. The simulator records every flipped bit,
//! so that it can count and repair the damage.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Identifies a file on the simulated disk, even after the file was renamed.
pub(super) type Inode = u64;

/// Converts a file offset from `u64` to `usize`.
pub(super) fn index(offset: u64) -> usize {
    usize::try_from(offset).expect("a simulated file fits into memory")
}

/// The content of one file.
#[derive(Clone, Debug, Default)]
pub(super) struct Content {
    bytes: Vec<u8>,
    /// The corrupted bytes in this file. The key is the position of a byte in the file, and the
    /// value is a mask of its flipped bits.
    rot: BTreeMap<usize, u8>,
}

impl Content {
    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn set_len(&mut self, len: usize) {
        self.bytes.resize(len, 0);
        self.rot.split_off(&len);
    }

    pub(super) fn grow_to(&mut self, len: usize) {
        if self.bytes.len() < len {
            self.bytes.resize(len, 0);
        }
    }

    /// Writes bytes at the position `start`, and makes the file longer if necessary. Overwriting a
    /// corrupted byte also removes the record of its corruption.
    pub(super) fn write(&mut self, start: usize, bytes: &[u8]) {
        let end = start + bytes.len();
        self.grow_to(end);
        self.bytes[start..end].copy_from_slice(bytes);
        if !self.rot.is_empty() {
            self.rot.retain(|place, _| !(start..end).contains(place));
        }
    }

    /// Flips one bit of the file. Returns `false` if the file is too short or the bit has already
    /// been flipped.
    pub(super) fn turn(&mut self, place: usize, mask: u8) -> bool {
        let Some(byte) = self.bytes.get_mut(place) else { return false };
        let turned = self.rot.entry(place).or_default();
        if *turned & mask != 0 {
            return false;
        }
        *turned |= mask;
        *byte ^= mask;
        true
    }

    /// Returns how many bytes in `range` have a flipped bit.
    pub(super) fn rotten(&self, range: Range<usize>) -> u64 {
        if self.rot.is_empty() || range.is_empty() {
            return 0;
        }
        self.rot.range(range).count() as u64
    }

    /// Repairs all flipped bits of the file. Returns the number of repaired bits.
    fn heal(&mut self) -> u64 {
        let mut healed = 0;
        for (place, mask) in std::mem::take(&mut self.rot) {
            self.bytes[place] ^= mask;
            healed += u64::from(mask.count_ones());
        }
        healed
    }
}

/// The names and contents of all files on a simulated disk. Each disk keeps two instances of this
/// struct: one for the page cache and one for the durable data.
#[derive(Clone, Debug, Default)]
pub(super) struct Files {
    pub(super) files: BTreeMap<Inode, Content>,
    pub(super) names: BTreeMap<String, Inode>,
}

impl Files {
    pub(super) fn file(&mut self, file: Inode) -> &mut Content {
        self.files.entry(file).or_default()
    }

    pub(super) fn link(&mut self, name: &str, file: Inode) {
        self.files.entry(file).or_default();
        self.names.insert(name.to_owned(), file);
    }

    pub(super) fn rename(&mut self, from: &str, to: &str) {
        if let Some(file) = self.names.remove(from) {
            self.names.insert(to.to_owned(), file);
        }
    }

    /// Frees the contents of all files that are no longer linked in the directory.
    pub(super) fn sweep(&mut self) {
        let named: BTreeSet<Inode> = self.names.values().copied().collect();
        self.files.retain(|file, _| named.contains(file));
    }

    /// Replaces all file contents and directory entries with copies of those in `other`. Every
    /// simulated power cut calls this function to reset the page cache. The function reuses
    /// existing allocations for speed.
    pub(super) fn become_like(&mut self, other: &Self) {
        self.files.retain(|file, _| other.files.contains_key(file));
        for (&file, content) in &other.files {
            let own = self.file(file);
            own.bytes.clone_from(&content.bytes);
            own.rot.clone_from(&content.rot);
        }
        self.names.clone_from(&other.names);
    }

    /// Repairs all flipped bits in all files. Returns the number of repaired bits.
    pub(super) fn heal(&mut self) -> u64 {
        self.files.values_mut().map(Content::heal).sum()
    }

    /// Returns a copy of all files that are still linked in the directory. Bits that were flipped
    /// by bit rot stay flipped in the copy. The copy does not record where bit rot has corrupted
    /// the data, so `heal` cannot repair the copied files.
    pub(super) fn copy(&self) -> Self {
        let mut copy = self.clone();
        copy.sweep();
        copy.files.values_mut().for_each(|content| content.rot.clear());
        copy
    }

    /// Copies all files and gives each copy a new inode number. Each inode number is increased by
    /// the same offset (`above`).
    pub(super) fn renumbered(&self, above: Inode) -> Self {
        let files = self.files.iter().map(|(file, content)| (above + file, content.clone()));
        let names = self.names.iter().map(|(name, file)| (name.clone(), above + file));
        Self { files: files.collect(), names: names.collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_turned_bit_goes_when_its_byte_is_written_or_healed_and_not_before() {
        let mut content = Content::default();
        content.write(0, b"abcd");
        assert!(content.turn(1, 0x10) && content.turn(3, 0x01) && content.turn(3, 0x02));
        assert!(!content.turn(1, 0x10), "it has turned");
        assert!(!content.turn(4, 0x10), "there is no such byte");
        assert_eq!((content.bytes(), content.rotten(0..4)), (b"arcg".as_slice(), 2));
        content.write(0, b"AB");
        assert_eq!((content.bytes(), content.rotten(0..4)), (b"ABcg".as_slice(), 1));
        assert_eq!(content.heal(), 2);
        assert_eq!((content.bytes(), content.rotten(0..4)), (b"ABcd".as_slice(), 0));
        assert!(content.turn(3, 0x01));
        content.set_len(2);
        content.set_len(4);
        assert_eq!(content.heal(), 0, "what is cut off takes its rot along");
        assert_eq!(content.bytes(), b"AB\0\0");
    }

    #[test]
    fn a_copy_takes_turned_bits_for_good_and_leaves_nameless_files_behind() {
        let mut surface = Files::default();
        surface.link("f", 1);
        surface.file(1).write(0, b"a");
        surface.file(2).write(0, b"nobody's");
        assert!(surface.file(1).turn(0, 0x02));
        let mut copy = surface.copy();
        assert_eq!((copy.heal(), surface.heal()), (0, 1));
        assert_eq!((copy.file(1).bytes(), surface.file(1).bytes()), (b"c".as_slice(), &b"a"[..]));
        assert!(copy.files.keys().eq([&1]));
    }
}
