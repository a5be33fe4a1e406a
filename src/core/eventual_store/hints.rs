//! Hints: the latest rows of each shard, kept until its holders have confirmed them.
//!
//! A holder that knows up to which version it is level asks for what came since. Hints only save
//! work. Their rows are in the file too, so where hints are lost the hash trees find the same rows.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use crate::message::{PullResponse, Rows};
use crate::page;
use crate::row::Row;
use crate::table::Shard;

/// Maximum size of all hints: about ten minutes of 200 rows a second.
const BYTES_MAX: usize = 16 << 20;
/// Maximum size of the hints in one message, and so of those of one version.
const MESSAGE_BYTES: usize = 96 * 1024;
/// What one version costs in memory beside its rows.
const OVERHEAD_BYTES: usize = 64;

#[derive(Debug, Default)]
struct Queue {
    /// All rows that came after this version are in `versions`.
    complete_after: u64,
    versions: VecDeque<(u64, Bytes)>,
}

#[derive(Debug, Default)]
pub(crate) struct Hints {
    queues: BTreeMap<Shard, Queue>,
    pub(crate) bytes: usize,
}

impl Hints {
    /// Keeps the rows of a new version. Returns how many versions were dropped for room.
    pub(crate) fn add(&mut self, shard: Shard, version: u64, rows: &[Row]) -> u64 {
        let packed = page::encode(rows);
        if packed.len() > MESSAGE_BYTES {
            self.drop_through(shard, version);
            return 1;
        }
        self.bytes += packed.len() + OVERHEAD_BYTES;
        let packed = Bytes::from(packed.into_boxed_slice());
        self.queues.entry(shard).or_default().versions.push_back((version, packed));
        let mut dropped = 0;
        while self.bytes > BYTES_MAX {
            let fronts = self.queues.iter();
            let fronts = fronts.filter_map(|(shard, one)| Some((one.versions.front()?.0, *shard)));
            let Some((version, shard)) = fronts.min() else { break };
            self.drop_through(shard, version);
            dropped += 1;
        }
        dropped
    }

    pub(crate) fn drop_through(&mut self, shard: Shard, version: u64) {
        let queue = self.queues.entry(shard).or_default();
        queue.complete_after = queue.complete_after.max(version);
        while let Some((_, packed)) = queue.versions.pop_front_if(|(at, _)| *at <= version) {
            self.bytes -= packed.len() + OVERHEAD_BYTES;
        }
    }

    /// Answers a holder that is level up to the version `after`.
    pub(crate) fn after(&self, shard: Shard, after: u64) -> PullResponse {
        let queue = self.queues.get(&shard).filter(|queue| queue.complete_after <= after);
        let Some(Queue { versions, .. }) = queue else { return PullResponse::NoHints };
        let (mut through, mut bytes, mut rows) = (after, 0, Vec::new());
        for (version, packed) in versions.range(versions.partition_point(|(at, _)| *at <= after)..)
        {
            bytes += packed.len();
            if bytes > MESSAGE_BYTES {
                break;
            }
            rows.push(Rows(page::decode(packed).expect("the rows were packed here")));
            through = *version;
        }
        if through == after { PullResponse::NoHints } else { PullResponse::Hints(through, rows) }
    }
}
