//! Turns the event log into rows. Every member does so, and all arrive at the same rows.
//!
//! The minutes of gateways and tenants are counters whose writer is a *stretch* of the event log,
//! and not a member. A member that starts reads its stretch from the beginning, so it arrives at
//! the same totals as the others. If it cannot, its cells have lower versions and lose.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Now, WallTime};
use eventual_store::{Counts, EventualStore, Key, TableId, WriteError};

use crate::frame::{Entry, Record};
use crate::owner::Owner;
use crate::resolution::{Resolution, seconds};
use crate::{field, tables};

/// The number of events in a stretch. It is part of the keys, and never changes.
const STRETCH: u64 = 16_384;

/// An event of the log, in the terms of the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Logged {
    /// Its place in the event log.
    pub sequence: u64,
    /// The record, without a trace.
    pub record: Record,
    /// The tenant of its device.
    pub tenant: [u8; 16],
    /// The owner of each reception's gateway, in their order.
    pub gateways: Vec<Owner>,
    /// How long after its time the log has taken a late uplink.
    pub late_by: Duration,
}

/// Reads the event log in its order.
#[derive(Debug, Default)]
pub struct Recorder {
    /// The event behind the last one that was recorded.
    next: u64,
    /// The cells of the current stretch, each with the number of its additions.
    cells: BTreeMap<(TableId, Key), (u64, Counts)>,
    unwritten: BTreeSet<(TableId, Key)>,
}

impl Recorder {
    /// Records an event. After a start, begin with the event [`EventualStore::bookmark`]. Events
    /// that say nothing for the history are left out, and one that was recorded is ignored.
    ///
    /// * `is_live`: whether the store has the layout that the log had at this event. The holders
    ///   then write its rows themselves. Otherwise this member writes all of them.
    /// * Errors: the event is not recorded. Give it again later.
    pub fn record(
        &mut self,
        store: &mut EventualStore,
        now: Now,
        event: &Logged,
        is_live: bool,
    ) -> Result<(), WriteError> {
        let Logged { sequence, record, tenant, gateways, late_by } = event;
        if *sequence < self.next {
            return Ok(());
        }
        let stretch = sequence / STRETCH;
        self.write_cells(store, now)?;
        if self.next == 0 || (self.next - 1) / STRETCH != stretch {
            self.cells.clear();
            store.set_bookmark(now, store.bookmark().max(stretch * STRETCH));
        }
        let subject = record.owner.subject();
        let is_own = |store: &EventualStore, table| !is_live || store.holds_subject(table, subject);
        if is_own(store, tables::FRAMES) || record.entry.summed_in().is_some() {
            for (table, row) in record.rows(record.entry.version()) {
                if is_own(store, table) {
                    unless_obsolete(store.put_row(now, table, row))?;
                }
            }
        }
        self.next = sequence + 1;
        let Entry::Frame(frame) = &record.entry else { return Ok(()) };
        let heard = gateways.iter().copied().zip(frame.receptions.iter().map(Some));
        let resolution = tables::finest_whole(*late_by);
        let time = resolution.start(seconds(record.time));
        // Beyond minutes, the detail 0 is that of the sum of the finer rows.
        let detail = stretch + u64::from(resolution != Resolution::Minute);
        for (owner, reception) in
            heard.chain([(Owner::Tenant(*tenant), None), (Owner::Network, None)])
        {
            let key = Key { time, subject: owner.subject(), detail };
            let at = (owner.family().table(resolution), key);
            let (version, totals) = self.cells.entry(at).or_default();
            *version += 1;
            field::add_bounded(totals, &frame.counts(reception));
            if !is_live || store.holds_subject(at.0, key.subject) {
                self.unwritten.insert(at);
            }
        }
        // The event is counted now. What is refused here is written before the next one.
        self.write_cells(store, now).or(Ok(()))
    }

    /// Sets the bookmark back, because the event log goes on from `next_event` with other events
    /// than before. That is so after a restore.
    pub fn rewind(store: &mut EventualStore, now: Now, next_event: u64) {
        store.set_bookmark(now, store.bookmark().min(next_event - next_event % STRETCH));
    }

    fn write_cells(&mut self, store: &mut EventualStore, now: Now) -> Result<(), WriteError> {
        while let Some(at) = self.unwritten.first() {
            let (version, totals) = &self.cells[at];
            unless_obsolete(store.put(now, *at, *version, totals.to_bytes()))?;
            self.unwritten.pop_first();
        }
        Ok(())
    }
}

/// Takes as done a row that no later try could write. The store has counted it.
pub(crate) const fn unless_obsolete(result: Result<(), WriteError>) -> Result<(), WriteError> {
    match result {
        Err(WriteError::Expired | WriteError::Erased | WriteError::TooLong { .. }) => Ok(()),
        other => other,
    }
}

/// Writes what this node has seen of a frame: one that has no event, or the trace of one that has.
/// The latter must be the record of its event with the trace added, because it takes that record's
/// place in the sums.
pub fn put_record(store: &mut EventualStore, now: Now, record: &Record) -> Result<(), WriteError> {
    let mut rows = record.rows(record.entry.version());
    rows.try_for_each(|(table, row)| unless_obsolete(store.put_row(now, table, row)))
}

/// Adds what only this node has seen to a minute of a gateway, a node or a tenant. The sums of a
/// device follow from its records alone, so for a device this does nothing.
pub fn count(
    store: &mut EventualStore,
    now: Now,
    (owner, time): (Owner, WallTime),
    amounts: &Counts,
) -> Result<(), WriteError> {
    let (table, minute) =
        (owner.family().table(Resolution::Minute), Resolution::Minute.start(seconds(time)));
    if table == tables::FRAMES {
        return Ok(());
    }
    store.count(now, (table, minute, owner.subject()), amounts)
}
