//! Tests through the public interface, on members with simulated disks and links.

mod bounds;
mod cluster;
mod copies;
mod damage;
mod disk;
mod oracle;
mod races;
mod reads;
mod replication;
mod swarm;

use bytes::Bytes;
use clock::Duration;

use crate::{CopyKind, Key, Query, READ_ROWS_MAX, Span, Subject, Table, TableId};

/// The wall clock at the start of a test, in seconds.
const START: u32 = 1_800_000_000;

const NOTES: Table = Table {
    id: 0,
    name: "notes",
    partitions: 4,
    leaf_secs: 1,
    default_copy: CopyKind::DiscOnly,
    age_max: None,
    bytes_max: 1 << 30,
    memory_bytes_max: 1 << 30,
    makes_room: false,
};
const FRAMES: Table = Table {
    id: 1,
    name: "frames",
    leaf_secs: 10,
    age_max: Some(Duration::from_hours(24)),
    makes_room: true,
    ..NOTES
};
const COUNTS: Table = Table { id: 2, name: "counts", partitions: 2, ..FRAMES };

const fn key(time: u32, subject: u64) -> Key {
    Key { time, subject: Subject(subject, 7), detail: 0 }
}

const fn note(subject: u64) -> (TableId, Key) {
    (NOTES.id, key(0, subject))
}

fn text(text: &str) -> Option<Bytes> {
    Some(Bytes::copy_from_slice(text.as_bytes()))
}

const fn all_of(table: &Table) -> Query {
    Query {
        table: table.id,
        subject: None,
        span: Span::ALL,
        newest_first: false,
        limit: READ_ROWS_MAX,
        filter: Vec::new(),
    }
}

/// Random numbers from a seed (xorshift64*).
struct Rng(u64);

impl Rng {
    const fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    }

    const fn word(&mut self) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        self.0.wrapping_mul(0x2545_f491_4f6c_dd1d)
    }

    const fn below(&mut self, end: u64) -> u64 {
        (self.word() >> 16) % end
    }

    fn index(&mut self, end: usize) -> usize {
        usize::try_from(self.below(end as u64)).unwrap()
    }

    const fn percent(&mut self, chance: u64) -> bool {
        self.below(100) < chance
    }

    fn pick<T: Copy>(&mut self, of: &[T]) -> T {
        of[self.index(of.len())]
    }
}
