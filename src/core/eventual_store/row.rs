//! Rows, their order, which of two wins, and the digest of a set of rows.

use bytes::Bytes;
use minicbor::{Decode, Encode};

use crate::MemberId;

/// What a row is about. All rows of one subject lie in one partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Subject(#[n(0)] pub u64, #[n(1)] pub u64);

/// Names a row. Time comes first, so that new rows are appended and old ones expire together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Key {
    /// Seconds since 1970. A table whose rows do not expire can leave it at 0.
    #[n(0)]
    pub time: u32,
    /// What the row is about.
    #[n(1)]
    pub subject: Subject,
    /// Tells apart the rows of one subject and second.
    #[n(2)]
    pub detail: u64,
}

impl Key {
    /// Returns the lowest key of a second.
    pub const fn first(time: u32) -> Self {
        Self { time, subject: Subject(0, 0), detail: 0 }
    }

    /// Returns the highest key of a second.
    pub const fn last(time: u32) -> Self {
        Self { time, subject: Subject(u64::MAX, u64::MAX), detail: u64::MAX }
    }

    /// Returns the key above this one, if there is one.
    pub fn next(self) -> Option<Self> {
        self.step(u64::overflowing_add, u32::checked_add)
    }

    /// Returns the key below this one, if there is one.
    pub fn previous(self) -> Option<Self> {
        self.step(u64::overflowing_sub, u32::checked_sub)
    }

    fn step(
        mut self,
        on_word: fn(u64, u64) -> (u64, bool),
        on_time: fn(u32, u32) -> Option<u32>,
    ) -> Option<Self> {
        let mut carry = true;
        for word in [&mut self.detail, &mut self.subject.1, &mut self.subject.0] {
            (*word, carry) = on_word(*word, u64::from(carry));
        }
        Some(Self { time: on_time(self.time, u32::from(carry))?, ..self })
    }
}

/// A range of keys. Both ends belong to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Span {
    /// The lowest key.
    #[n(0)]
    pub from: Key,
    /// The highest key.
    #[n(1)]
    pub to: Key,
}

impl Span {
    /// Every key.
    pub const ALL: Self = Self::seconds(0, u32::MAX);

    /// Returns all keys of the seconds `from..=to`.
    pub const fn seconds(from: u32, to: u32) -> Self {
        Self { from: Key::first(from), to: Key::last(to) }
    }

    /// Returns whether `key` lies in the span.
    pub fn contains(self, key: Key) -> bool {
        self.from <= key && key <= self.to
    }

    /// Returns the part of the span above `key`, if there is one.
    pub fn above(self, key: Key) -> Option<Self> {
        Self { from: key.next()?.max(self.from), to: self.to }.non_empty()
    }

    /// Returns the part of the span below `key`, if there is one.
    pub fn below(self, key: Key) -> Option<Self> {
        Self { from: self.from, to: key.previous()?.min(self.to) }.non_empty()
    }

    pub(crate) fn overlaps(self, other: Self) -> bool {
        self.from <= other.to && other.from <= self.to
    }

    /// Returns the shortest span that contains both.
    pub(crate) fn cover(self, other: Self) -> Self {
        Self { from: self.from.min(other.from), to: self.to.max(other.to) }
    }

    pub(crate) fn non_empty(self) -> Option<Self> {
        (self.from <= self.to).then_some(self)
    }
}

/// Orders the rows of one key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stamp {
    /// The writer's Lamport clock, or the version that was given to [`crate::EventualStore::put`].
    pub count: u64,
    /// The member whose clock it is; 0 for a version.
    pub writer: MemberId,
}

/// One record of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// Its name.
    pub key: Key,
    /// Its rank among the rows of that name.
    pub stamp: Stamp,
    /// Its content; `None` in a tombstone.
    pub value: Option<Bytes>,
}

impl Row {
    /// Returns whether this row wins against another of its key. The content decides between equal
    /// stamps, so that members agree even on a stamp that a crashed writer has used twice.
    pub fn supersedes(&self, other: &Self) -> bool {
        (self.stamp, self.value.is_none(), &self.value)
            > (other.stamp, other.value.is_none(), &other.value)
    }

    /// An upper bound for the size of the row in a page or a message.
    pub(crate) fn bytes(&self) -> usize {
        64 + self.value.as_ref().map_or(0, Bytes::len)
    }

    fn hash(&self) -> u64 {
        let Self { key, stamp, value } = self;
        let length = value.as_ref().map_or(0, |value| value.len() as u64 + 1);
        let mut hash = mix(u64::from(key.time) | length << 32);
        for word in [key.subject.0, key.subject.1, key.detail, stamp.count, stamp.writer] {
            hash = mix(hash ^ word);
        }
        for chunk in value.as_deref().unwrap_or_default().chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            hash = mix(hash ^ u64::from_le_bytes(word));
        }
        hash
    }
}

/// One step of SplitMix64. Partitions, placement and stored digests depend on it: never change it.
pub(crate) const fn mix(value: u64) -> u64 {
    let value = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

/// A node of the hash tree. It is a sum, so it does not depend on how rows are cut into pages, and
/// one row is added or taken out without reading the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Digest {
    /// The sum of the rows' hashes.
    #[n(0)]
    pub hash: u64,
    /// The number of rows, with tombstones.
    #[n(1)]
    pub rows: u64,
}

impl Digest {
    pub(crate) fn of(rows: &[Row]) -> Self {
        let hash = rows.iter().fold(0, |sum, row| row.hash().wrapping_add(sum));
        Self { hash, rows: rows.len() as u64 }
    }

    pub(crate) const fn plus(self, other: Self) -> Self {
        Self { hash: self.hash.wrapping_add(other.hash), rows: self.rows.wrapping_add(other.rows) }
    }

    pub(crate) const fn minus(self, other: Self) -> Self {
        Self { hash: self.hash.wrapping_sub(other.hash), rows: self.rows.wrapping_sub(other.rows) }
    }
}
