//! Writes: stamped by the Lamport clock and confirmed, or given with a version and left to the
//! store.
//!
//! A table takes one of the two kinds, because clocks and versions cannot be compared.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use clock::{Duration, Instant, Now};
use planted_bugs::Bug;

use crate::layout::Shortage;
use crate::machine::{CALL_TIMEOUT, CALLS_MAX, Effect, EventualStore, FLUSH_AFTER};
use crate::message::{Body, MessageError, Rows};
use crate::page::VALUE_BYTES_MAX;
use crate::row::{Key, Row, Stamp};
use crate::table::TableId;
use crate::{CallId, MemberId};

/// Maximum number of other members' writes that wait for this member's disk.
const OWED_MAX: usize = 4_096;

/// Why a row was not written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    /// No table has this id.
    #[error("there is no table {table}")]
    UnknownTable {
        /// The id.
        table: TableId,
    },
    /// The value is longer than [`VALUE_BYTES_MAX`].
    #[error("{bytes} bytes, at most {VALUE_BYTES_MAX} are allowed")]
    TooLong {
        /// Its length.
        bytes: usize,
    },
    /// The row is older than what the table keeps.
    #[error("the table keeps no rows of that time any more")]
    Expired,
    /// The row's subject is erased.
    #[error("what the row is about has been deleted")]
    Erased,
    /// The table is at its bound, and has no old rows to give up.
    #[error("the table has reached its bound of {bytes_max} bytes")]
    TableFull {
        /// The bound.
        bytes_max: u64,
    },
    /// Too much waits for the disk. A later try can succeed.
    #[error("too many rows wait for the disk: try again later")]
    Backlog,
    /// The row has not reached this member's disk in time. It may take effect all the same.
    #[error("the disk has not confirmed the row in time: it may or may not be stored")]
    Unconfirmed,
    /// See [`Effect::Damaged`].
    #[error("the file is damaged, and is being made anew")]
    Stopped,
}

/// What became of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// The row's stamp.
    pub stamp: Stamp,
    /// The members that have stored it: the writer, and the holders that have answered.
    pub copies: BTreeSet<MemberId>,
    /// The members that have not answered. A later write on any other member wins against this one.
    pub missing: BTreeSet<MemberId>,
    /// Why the table has too few copies, if it has.
    pub shortage: Option<Shortage>,
}

#[derive(Debug)]
struct OpenWrite {
    call: CallId,
    receipt: Receipt,
    holders: Vec<MemberId>,
    table: TableId,
    flush: u64,
    deadline: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct Writes {
    open: BTreeMap<u64, OpenWrite>,
    /// The requests to confirm: after which flush, to whom, and under which number. The value is
    /// the table of the rows, or `None` if only the clock came.
    owed: BTreeMap<(u64, MemberId, u64), Option<TableId>>,
}

impl Writes {
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.open.values().map(|write| write.deadline).min()
    }
}

impl EventualStore {
    /// Writes a value, or a tombstone for `None`, under the next stamp of the Lamport clock.
    ///
    /// Unless this returns an error, [`Effect::Written`] follows when the row is on this member's
    /// disk and all members in reach have answered, or after two seconds.
    pub fn write(
        &mut self,
        now: Now,
        call: CallId,
        (table, key): (TableId, Key),
        value: Option<Bytes>,
    ) -> Result<Stamp, WriteError> {
        let state = self.local.tables.get(&table).ok_or(WriteError::UnknownTable { table })?;
        if value.is_some() && state.spec.age_max.is_none() && state.bytes >= state.bytes_max() {
            return Err(WriteError::TableFull { bytes_max: state.bytes_max() });
        }
        if self.writes.open.len() >= CALLS_MAX {
            return Err(WriteError::Backlog);
        }
        let holders = self.holders[&state.spec.shard(key.subject)].clone();
        let stamp = Stamp { count: self.clock().saturating_add(1), writer: self.member };
        let row = Row { key, stamp, value };
        self.take(now, table, row.clone())?;
        self.raise_clock(stamp.count);
        self.flush_within(now, Duration::ZERO);
        let (request, missing) = (self.next_request(), self.peers.keys().copied().collect());
        for &member in &missing {
            // The others get only the clock, so that a write there just after this one wins.
            let rows = Rows(holders.contains(&member).then(|| row.clone()).into_iter().collect());
            self.send(member, Body::Put(Some(request), table, rows));
        }
        let (copies, shortage) = (BTreeSet::from([self.member]), self.shortage(table));
        let receipt = Receipt { stamp, copies, missing, shortage };
        let (flush, deadline) = (self.local.next_flush(), now.instant + CALL_TIMEOUT);
        let write = OpenWrite { call, receipt, holders, table, flush, deadline };
        self.writes.open.insert(request, write);
        self.settle(now);
        Ok(stamp)
    }

    /// Writes a value that wins against those of lower versions. Members may write the same row,
    /// and write it again: it is stored once. It reaches the disk within five seconds, and the
    /// holders pull it from there.
    pub fn put(
        &mut self,
        now: Now,
        (table, key): (TableId, Key),
        version: u64,
        value: Bytes,
    ) -> Result<(), WriteError> {
        let row = Row { key, stamp: Stamp { count: version, writer: 0 }, value: Some(value) };
        self.take(now, table, row)
    }

    /// Takes a row under the stamp that it has, like one of a backup or of a former file. Later
    /// writes win against it. It reaches the disk and the holders like a row of [`Self::put`].
    pub fn put_row(&mut self, now: Now, table: TableId, row: Row) -> Result<(), WriteError> {
        // Only the stamps of `write` name a writer. The others are versions.
        if row.stamp.writer != 0 {
            self.raise_clock(row.stamp.count);
        }
        self.take(now, table, row)
    }

    /// Returns the Lamport clock. After a restart it is at least the stamp of every [`Receipt`].
    pub const fn clock(&self) -> u64 {
        self.local.record.clock
    }

    /// Lets the Lamport clock go on above what earlier starts may have reached. Until it hears
    /// another, a member that is new or has lost its file has a low clock. A caller that has a
    /// rising number of its own closes that gap here.
    pub fn resume_clock(&mut self, past: u64) {
        if !planted_bugs::planted(Bug::ClockFromZero) {
            self.raise_clock(past);
        }
    }

    /// Raises the Lamport clock to a count that was seen.
    pub fn raise_clock(&mut self, count: u64) {
        self.local.record.clock = self.clock().max(count);
    }

    /// Returns the bookmark. After a restart, no row that was put before it was set is lost,
    /// unless its table has been [`crate::CopyKind::Ram`] since.
    pub const fn bookmark(&self) -> u64 {
        self.local.bookmark
    }

    /// Notes how far the caller has come in a source of rows that it can read again.
    pub fn set_bookmark(&mut self, now: Now, bookmark: u64) {
        if core::mem::replace(&mut self.local.bookmark, bookmark) != bookmark {
            self.flush_within(now, FLUSH_AFTER);
        }
    }

    /// Takes a row from whatever source.
    fn take(&mut self, now: Now, table: TableId, row: Row) -> Result<(), WriteError> {
        let bytes = row.value.as_ref().map_or(0, Bytes::len);
        let result = if self.is_stopped {
            Err(WriteError::Stopped)
        } else if bytes > VALUE_BYTES_MAX {
            Err(WriteError::TooLong { bytes })
        } else if self.rules.is_erased(table, row.key) {
            Err(WriteError::Erased)
        } else {
            self.local.insert(table, row)
        };
        match result {
            Ok(()) if self.local.is_crowded() => self.flush_within(now, Duration::ZERO),
            Ok(()) => self.flush_within(now, FLUSH_AFTER),
            Err(WriteError::Expired | WriteError::Erased) => self.stats.rows_obsolete += 1,
            Err(_) => self.stats.rows_refused += 1,
        }
        result
    }

    /// Takes another member's rows. Returns false if one was refused that should be kept.
    pub(crate) fn take_all(&mut self, now: Now, table: TableId, rows: Vec<Row>) -> bool {
        let mut has_all = true;
        for row in rows {
            let result = self.take(now, table, row);
            has_all &= matches!(result, Ok(()) | Err(WriteError::Expired | WriteError::Erased));
        }
        has_all
    }

    pub(crate) fn handle_put(
        &mut self,
        now: Now,
        from: MemberId,
        request: Option<u64>,
        table: TableId,
        Rows(rows): Rows,
    ) -> Result<(), MessageError> {
        let state = self.local.tables.get(&table).ok_or(MessageError::Invalid)?;
        let is_kept = rows.iter().all(|row| state.keeps(row.key.time));
        let written = (!rows.is_empty()).then_some(table);
        let is_kept = self.take_all(now, table, rows) && is_kept;
        if let Some(request) = request.filter(|_| is_kept && self.writes.owed.len() < OWED_MAX) {
            self.writes.owed.insert((self.local.next_flush(), from, request), written);
            self.flush_within(now, Duration::ZERO);
        }
        Ok(())
    }

    pub(crate) fn confirm_puts(&mut self) {
        let done = self.writes.owed.extract_if(.., |&(flush, ..), table| match *table {
            Some(table) => self.local.is_durable(table, flush),
            None => flush <= self.local.durable.flushes,
        });
        for ((_, member, request), _) in done.collect::<Vec<_>>() {
            self.send(member, Body::Stored(request));
        }
    }

    pub(crate) fn handle_stored(&mut self, from: MemberId, request: u64) {
        let Some(write) = self.writes.open.get_mut(&request) else { return };
        if write.receipt.missing.remove(&from) && write.holders.contains(&from) {
            write.receipt.copies.insert(from);
        }
    }

    pub(crate) fn finish_writes(&mut self, now: Now) {
        let is_durable = |write: &OpenWrite| self.local.is_durable(write.table, write.flush);
        let done = self.writes.open.extract_if(.., |_, write| {
            write.deadline <= now.instant
                || is_durable(write) && write.receipt.missing.is_disjoint(&self.links)
        });
        for (_, write) in done {
            let result = is_durable(&write).then_some(write.receipt).ok_or(WriteError::Unconfirmed);
            self.effects.push_back(Effect::Written(write.call, result));
        }
    }

    pub(crate) fn fail_writes(&mut self) {
        for write in core::mem::take(&mut self.writes).open.into_values() {
            self.effects.push_back(Effect::Written(write.call, Err(WriteError::Unconfirmed)));
        }
    }
}
