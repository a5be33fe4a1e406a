//! What a member tells operators and checkers about itself.

use std::collections::{BTreeMap, BTreeSet};

use clock::Instant;

use crate::MemberId;
use crate::layout::{CopyKind, Shortage};
use crate::local::TableState;
use crate::machine::EventualStore;
use crate::row::{Digest, Subject};
use crate::table::{Shard, Table, TableId};

/// What has happened since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Rounds of housekeeping.
    pub rounds: u64,
    /// Summaries sent to other members.
    pub summaries_sent: u64,
    /// Rows received as hints.
    pub rows_from_hints: u64,
    /// Rows received after a comparison of hash trees.
    pub rows_from_trees: u64,
    /// Rows given to holders whose part of a read lacked them.
    pub rows_repaired: u64,
    /// Rows dropped because all their holders have them.
    pub rows_released: u64,
    /// Rows dropped for their age or for room.
    pub rows_expired: u64,
    /// Rows removed because their subject is erased.
    pub rows_erased: u64,
    /// Rows dropped because this member was out of the layout, and copies anew.
    pub rows_discarded: u64,
    /// Rows not taken because they were expired or erased already.
    pub rows_obsolete: u64,
    /// Rows not taken for any other reason.
    pub rows_refused: u64,
    /// Tombstones that no member needed any more.
    pub tombstones_forgotten: u64,
    /// Batches of hints dropped for room. The hash trees find their rows.
    pub hints_dropped: u64,
    /// Commits that found the disk full.
    pub commits_refused: u64,
    /// Messages dropped with a [`crate::MessageError`].
    pub messages_refused: u64,
}

/// Rows of this member that one of their holders has not confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// The table.
    pub table: TableId,
    /// The holder.
    pub to: MemberId,
    /// In how many partitions there are such rows.
    pub partitions: usize,
    /// Of how many of those the holder has confirmed nothing under this layout. Unlike
    /// `partitions`, this falls to 0 also while rows keep coming.
    pub unconfirmed: usize,
}

/// This member's part of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableStatus {
    /// The table.
    pub table: Table,
    /// The kind of copy that it has or is getting.
    pub copy: CopyKind,
    /// While the kind of copy changes: how many of `bytes` were moved.
    pub moved_bytes: Option<u64>,
    /// The number of flushed rows, with tombstones.
    pub rows: u64,
    /// Their size, without what the storage adds.
    pub bytes: u64,
    /// The second from which on rows are kept.
    pub kept_from: u32,
    /// How many partitions this member holds.
    pub held: usize,
    /// Of how many of those it has no whole copy yet.
    pub unfilled: usize,
    /// Why the table has too few copies, if it has.
    pub shortage: Option<Shortage>,
}

/// The state of one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The epoch of its layout.
    pub epoch: u64,
    /// The replication factor of its layout.
    pub factor: u8,
    /// Its Lamport clock.
    pub clock: u64,
    /// Its tables.
    pub tables: Vec<TableStatus>,
    /// What waits for other members. A member can leave without loss when this is empty.
    pub transfers: Vec<Transfer>,
    /// Of how many partitions it has rows that no holder has confirmed, while all their holders
    /// are out of reach.
    pub undeliverable: usize,
    /// The members out of reach.
    pub failed: BTreeSet<MemberId>,
    /// Whether it has all that the members in reach had at their last summaries, and its caller is
    /// not behind.
    pub is_level: bool,
    /// Whether the last flush found the disk full.
    pub is_disk_full: bool,
    /// In how many partitions erased rows are still to be removed.
    pub unswept: usize,
    /// The size of the hints in memory.
    pub hint_bytes: usize,
    /// When the last round of housekeeping began.
    pub last_round: Option<Instant>,
    /// What has happened since the start.
    pub stats: Stats,
}

impl EventualStore {
    /// Returns whether this member is one of the holders of a partition.
    pub fn holds(&self, table: TableId, partition: u8) -> bool {
        self.is_holder(Shard { table, partition })
    }

    /// Returns whether this member is one of the holders of a subject's rows.
    pub fn holds_subject(&self, table: TableId, subject: Subject) -> bool {
        self.local.tables.get(&table).is_some_and(|one| self.is_holder(one.spec.shard(subject)))
    }

    /// Returns the root of a partition's hash tree over the leaves from the second `from` on.
    /// Members whose clocks differ agree only from the highest [`TableStatus::kept_from`] on.
    pub fn root(&self, table: TableId, partition: u8, from: u32) -> Digest {
        let shard = Some(Shard { table, partition }).filter(|shard| self.local.has(*shard));
        shard.map(|shard| self.local.digest(shard, from, u32::MAX)).unwrap_or_default()
    }

    /// Describes this member.
    pub fn status(&self) -> Status {
        let has_all_of = |member: &MemberId| {
            let Some(peer) = self.peers.get(member) else { return true };
            let summary = peer.summary.as_ref().filter(|_| peer.heard_at.is_some());
            summary.is_some_and(|summary| {
                let has = |shard, version| peer.received.get(shard).is_some_and(|v| *v >= version);
                summary.shards.iter().all(|(shard, root)| has(shard, root.version))
            })
        };
        let failed: BTreeSet<_> =
            self.peers.keys().filter(|id| !self.links.contains(id)).copied().collect();
        // In the first round, a member that seems to be out of reach may just be connecting.
        let has_waited = failed.is_empty() || self.stats.rounds > 1;
        Status {
            epoch: self.layout().epoch,
            factor: self.layout().factor,
            clock: self.clock(),
            tables: self.local.tables.values().map(|table| self.table_status(table)).collect(),
            transfers: self.transfers(),
            undeliverable: self.undeliverable(&failed),
            failed,
            is_level: has_waited && !self.is_behind && self.links.iter().all(has_all_of),
            is_disk_full: self.full_until.is_some(),
            unswept: self.local.unswept().count(),
            hint_bytes: self.hints.bytes,
            last_round: self.housekeeping.last_round,
            stats: self.stats,
        }
    }

    fn table_status(&self, state: &TableState) -> TableStatus {
        let held = || state.spec.shards().filter(|shard| self.is_holder(*shard));
        TableStatus {
            table: state.spec,
            copy: state.kind,
            moved_bytes: self.local.move_progress(state.spec.id).map(|one| one.min(state.bytes)),
            rows: state.shards.iter().map(|shard| shard.root.rows).sum(),
            bytes: state.bytes,
            kept_from: state.floor,
            held: held().count(),
            unfilled: held().filter(|shard| !self.local.is_filled(*shard)).count(),
            shortage: self.shortage(state.spec.id),
        }
    }

    fn undeliverable(&self, failed: &BTreeSet<MemberId>) -> usize {
        let waits = |shard: Shard| {
            let (holders, state) = (&self.holders[&shard], self.local.shard(shard));
            let is_pending = self.local.has_pending(shard);
            let lacks = |id| is_pending || self.confirmed_by(id, shard) < Some(state.version);
            (is_pending || state.root.rows > 0)
                && !holders.is_empty()
                && holders.iter().all(|holder| failed.contains(holder) && lacks(*holder))
        };
        self.holders.keys().filter(|shard| waits(**shard)).count()
    }

    fn transfers(&self) -> Vec<Transfer> {
        let mut waiting = BTreeMap::<_, (usize, usize)>::new();
        for (shard, state) in self.local.shards() {
            for &holder in self.holders[&shard].iter().filter(|holder| **holder != self.member) {
                let confirmed = self.confirmed_by(holder, shard);
                let is_behind = confirmed < Some(state.version);
                if self.local.has_pending(shard) || state.root.rows > 0 && is_behind {
                    let (all, unconfirmed) = waiting.entry((shard.table, holder)).or_default();
                    *all += 1;
                    *unconfirmed += usize::from(confirmed.is_none());
                }
            }
        }
        let transfer = |((table, to), (partitions, unconfirmed))| Transfer {
            table,
            to,
            partitions,
            unconfirmed,
        };
        waiting.into_iter().map(transfer).collect()
    }
}
