//! One open store: passes inputs and calls to it, and performs its effects.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use clock::{Duration, Instant, Now};
use eventual_store::{
    Answer, CallId, Effect, EventualStore, Key, Receipt, Row, Table, TableId, WriteError,
};
use history::{HistoryRules, RollUps, tables};
use store::HistoryRegistry;

use crate::env::world::HistoryStep;
use crate::history::catch_up::CatchUp;
use crate::history::environment::Environment;
use crate::history::mailbox::{Basis, Call, Gone, LiveEvent, LogPosition, Observation};
use crate::history::reply::Reply;

/// After a new layout with a member that holds nothing, members compare their rows so often, and
/// for so long. A member with few rows can then leave within a second.
const HASTE: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(3));
/// The tables that people write. No event log can bring their rows back.
const WRITTEN: [TableId; 2] = [tables::NOTES, tables::ACKNOWLEDGEMENTS];

pub(crate) struct Member {
    pub(crate) store: EventualStore,
    pub(crate) catch_up: CatchUp,
    pub(super) roll_ups: RollUps,
    links: BTreeSet<u64>,
    last_call: CallId,
    reads: BTreeMap<CallId, Reply<Answer>>,
    writes: BTreeMap<CallId, Reply<Receipt>>,
    /// The calls whose rows are committed, and wait for the sync.
    puts: Vec<Reply<()>>,
    /// When the next hastened round is due, and when the haste ends.
    haste: Option<(Instant, Instant)>,
    /// Whether an [`Effect::Sync`] is open.
    pub(crate) needs_sync: bool,
    /// Why the store has stopped.
    pub(crate) damage: Option<String>,
    /// Messages that no link has taken, since the caller has last taken this number.
    pub(crate) unsent: u64,
}

impl Member {
    pub(crate) fn new(now: Instant, store: EventualStore, tables: &[Table], basis: &Basis) -> Self {
        let mut roll_ups = RollUps::new(now, tables);
        roll_ups.keeps_latest = basis.registry.keeps_latest;
        Self {
            catch_up: CatchUp::new(store.bookmark()),
            store,
            roll_ups,
            links: BTreeSet::new(),
            last_call: 0,
            reads: BTreeMap::new(),
            writes: BTreeMap::new(),
            puts: Vec::new(),
            haste: None,
            needs_sync: false,
            damage: None,
            unsent: 0,
        }
    }

    /// Returns whether the layout is new.
    pub(crate) fn handle_basis(&mut self, now: Now, basis: &Basis) -> bool {
        self.store.set_rules(Box::new(HistoryRules(basis.registry.clone())));
        self.roll_ups.keeps_latest = basis.registry.keeps_latest;
        let layout = basis.layout.clone();
        let is_new = layout.epoch > self.store.layout().epoch;
        if is_new && layout.members.values().any(|member| member.is_drained) {
            self.haste = Some((now.instant + HASTE.0, now.instant + HASTE.1));
        }
        self.store.handle_layout(now, layout);
        is_new
    }

    /// Lets the catch-up take a step, and tells the store whether it is behind.
    pub(crate) fn record_events(
        &mut self,
        now: Now,
        waiting: &mut VecDeque<LiveEvent>,
        log: (&LogPosition, &HistoryRegistry),
        environment: &dyn Environment,
    ) {
        let was_behind = self.catch_up.step_at.is_some();
        self.catch_up.advance((&mut self.store, now), waiting, log, environment);
        let is_behind = self.catch_up.step_at.is_some();
        self.store.set_behind(is_behind);
        if was_behind && !is_behind {
            // Only rows in the file count as changes that wait for their sums.
            self.store.flush_now(now);
        }
    }

    pub(crate) fn handle_links(&mut self, now: Now, links: BTreeSet<u64>) {
        for member in self.links.symmetric_difference(&links) {
            self.store.handle_link(now, *member, links.contains(member));
        }
        self.links = links;
    }

    pub(crate) fn sweep(&mut self, now: Now, gone: Gone) {
        if gone.is_unknown {
            let families = [tables::DEVICES, tables::GATEWAYS].map(tables::Family::tables);
            for table in families.into_iter().flatten().chain(WRITTEN) {
                self.store.sweep(now, table, None);
            }
            return;
        }
        for owner in gone.owners {
            let others = WRITTEN.into_iter().chain([tables::FRAMES]);
            for table in owner.family().tables().into_iter().chain(others) {
                self.store.sweep(now, table, Some(owner.subject()));
            }
        }
    }

    /// Returns false if the store had no room for it.
    pub(crate) fn observe(&mut self, now: Now, seen: &Observation, to: &dyn Environment) -> bool {
        let result = match seen {
            Observation::Record(record) => history::put_record(&mut self.store, now, record),
            Observation::Counts(owner, time, counts) => {
                history::count(&mut self.store, now, (*owner, *time), counts)
                    .inspect(|()| to.stepped(HistoryStep::Counted(*owner, *time, counts)))
            }
        };
        unless_obsolete(result).is_ok()
    }

    pub(crate) fn handle_call(&mut self, now: Now, call: Call, environment: &dyn Environment) {
        self.last_call += 1;
        match call {
            Call::Read(query, to) => match self.store.read(now, self.last_call, query) {
                Ok(()) => drop(self.reads.insert(self.last_call, to)),
                Err(error) => to.send(Err(error)),
            },
            // A member drops its notes when it enters the layout, so it must confirm none before.
            Call::Write(..) | Call::Put(..) if !self.store.is_in_layout() => {}
            Call::Write(at, value, to) => match self.write(now, at, value, environment) {
                Ok(()) => drop(self.writes.insert(self.last_call, to)),
                Err(error) => to.send(Err(error)),
            },
            Call::Put(table, rows, to) => match self.put(now, table, &rows) {
                Ok(()) => self.puts.push(to),
                Err(error) => to.send(Err(error)),
            },
            Call::Inspect(look) => look(&mut self.store, now),
        }
    }

    fn write(
        &mut self,
        now: Now,
        (table, key): (TableId, Key),
        value: Option<Bytes>,
        environment: &dyn Environment,
    ) -> Result<(), WriteError> {
        let stamp = self.store.write(now, self.last_call, (table, key), value.clone())?;
        environment.stepped(HistoryStep::Wrote(table, &Row { key, stamp, value }));
        Ok(())
    }

    /// Commits rows under their own stamps.
    fn put(&mut self, now: Now, table: TableId, rows: &[Row]) -> Result<(), WriteError> {
        for row in rows {
            let mut result = self.store.put_row(now, table, row.clone());
            if result == Err(WriteError::Backlog) {
                self.store.flush_now(now);
                result = self.store.put_row(now, table, row.clone());
            }
            unless_obsolete(result)?;
        }
        self.store.flush_now(now);
        self.store.is_flushed().then_some(()).ok_or(WriteError::Backlog)
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let store = self.store.poll_timeout().map(|(at, _)| at);
        let (sums, haste) = (self.roll_ups.poll_timeout(), self.haste.map(|(at, _)| at));
        [store, Some(sums), haste, self.catch_up.step_at].into_iter().flatten().min()
    }

    pub(crate) fn handle_timeout(&mut self, now: Now) {
        if let Some((_, end)) = self.haste.filter(|(at, _)| *at <= now.instant) {
            self.store.hasten(now);
            self.haste = (now.instant < end).then_some((now.instant + HASTE.0, end));
        }
        if self.store.poll_timeout().is_some_and(|(at, _)| at <= now.instant) {
            self.store.handle_timeout(now);
        }
        self.roll_ups.handle_timeout(&mut self.store, now);
    }

    /// Performs the store's effects, except the sync.
    pub(crate) fn do_effects(&mut self, environment: &dyn Environment) {
        while let Some(effect) = self.store.poll_effect() {
            match effect {
                Effect::Send { to, bytes } => {
                    self.unsent += u64::from(!environment.send(to, bytes))
                }
                Effect::Sync => self.needs_sync = true,
                Effect::Written(call, result) => {
                    if let Ok(receipt) = &result {
                        environment.stepped(HistoryStep::Confirmed(receipt));
                    }
                    if let Some(to) = self.writes.remove(&call) {
                        to.send(result);
                    }
                }
                Effect::Read(call, result) => {
                    if let Some(to) = self.reads.remove(&call) {
                        to.send(result);
                    }
                }
                Effect::Damaged(eventual_store::StorageError::Damaged(why)) => {
                    self.damage = Some(why)
                }
                Effect::Damaged(error) => self.damage = Some(error.to_string()),
            }
        }
    }

    /// Answers the calls that have waited for the sync. No sync may be open.
    pub(crate) fn confirm_puts(&mut self) {
        self.puts.drain(..).for_each(|to| to.ok(()));
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        for to in core::mem::take(&mut self.writes).into_values() {
            to.send(Err(WriteError::Unconfirmed));
        }
    }
}

/// Takes as done a row that is too old, or whose owner is gone.
const fn unless_obsolete(result: Result<(), WriteError>) -> Result<(), WriteError> {
    match result {
        Err(WriteError::Expired | WriteError::Erased) => Ok(()),
        other => other,
    }
}
