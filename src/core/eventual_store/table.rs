//! What a table is, and how it is divided.

use clock::Duration;
use minicbor::{Decode, Encode};

use crate::layout::CopyKind;
use crate::row::{Span, Subject, mix};

/// The number of a table in files and messages. It is never used for another table.
pub type TableId = u8;

/// A table. `id`, `partitions`, `leaf_secs` and whether rows expire are part of the formats: they
/// are the same on all members, and never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Table {
    /// Its number.
    pub id: TableId,
    /// Its name for operators.
    pub name: &'static str,
    /// Into how many parts it is divided, at least 1.
    pub partitions: u8,
    /// The time that one leaf of the hash tree covers, at least 1. Rows expire leaf by leaf.
    pub leaf_secs: u32,
    /// The kind of copy on a member for which the layout names none.
    pub default_copy: CopyKind,
    /// How long rows are kept; `None` keeps them until they are deleted.
    pub age_max: Option<Duration>,
    /// How many bytes one member keeps. Above that the oldest rows go. If rows do not expire,
    /// writes are refused instead.
    pub bytes_max: u64,
    /// Takes the place of `bytes_max`, if it is lower and the copy lies in memory.
    pub memory_bytes_max: u64,
    /// Whether its oldest rows are given up when the disk is full.
    pub makes_room: bool,
}

impl Table {
    /// Returns the partition of a subject. It is the same in tables with as many partitions.
    pub fn partition(&self, subject: Subject) -> u8 {
        (mix(mix(subject.0) ^ subject.1) % u64::from(self.partitions)).to_le_bytes()[0]
    }

    pub(crate) fn shard(&self, subject: Subject) -> Shard {
        Shard { table: self.id, partition: self.partition(subject) }
    }

    pub(crate) fn shards(&self) -> impl Iterator<Item = Shard> + use<> {
        let table = self.id;
        (0..self.partitions).map(move |partition| Shard { table, partition })
    }

    /// Returns the first second of the leaf that contains `time`.
    pub(crate) const fn leaf(&self, time: u32) -> u32 {
        time - time % self.leaf_secs
    }

    pub(crate) const fn leaf_span(&self, time: u32) -> Span {
        let start = self.leaf(time);
        Span::seconds(start, start.saturating_add(self.leaf_secs - 1))
    }
}

/// One partition of one table: what is placed, compared and moved as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct Shard {
    #[n(0)]
    pub(crate) table: TableId,
    #[n(1)]
    pub(crate) partition: u8,
}
