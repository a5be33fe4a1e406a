//! One member of the store, as a machine.
//!
//! Give it inputs by the `handle_` methods, and by those that read and write. After each, call
//! [`EventualStore::poll_effect`] until it returns `None`. Call [`EventualStore::handle_timeout`]
//! at the time that [`EventualStore::poll_timeout`] names.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use clock::{Duration, Instant, Now, WallTime};

use crate::counter::Cells;
use crate::hints::Hints;
use crate::housekeeping::Housekeeping;
use crate::layout::{Layout, Shortage};
use crate::local::{Local, Progress};
use crate::message::{Body, Message, MessageError};
use crate::pull::Pulls;
use crate::read::{Answer, OpenRead, ReadError};
use crate::row::{Key, Row};
use crate::status::Stats;
use crate::storage::{Storage, StorageError};
use crate::summary::Peer;
use crate::table::{Shard, Table, TableId};
use crate::write::{Receipt, WriteError, Writes};
use crate::{CallId, MemberId};

/// How long a row waits in memory at most, if no caller waits for it.
pub(crate) const FLUSH_AFTER: Duration = Duration::from_secs(5);
/// Time between two summaries to each member.
pub(crate) const ROUND: Duration = Duration::from_secs(5);
/// How long a read or a write waits for other members.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of open reads, and of open writes.
pub(crate) const CALLS_MAX: usize = 256;
/// Pause after a commit that found the disk full.
const RETRY_FULL_AFTER: Duration = Duration::from_secs(1);
/// How many bytes of old rows are given up when a flush finds the disk full.
const SHED_BYTES: u64 = 4 << 20;

/// What a member is given at its start.
#[derive(Clone, Debug)]
pub struct Config {
    /// Its raft id.
    pub member: MemberId,
    /// A random number, drawn anew for each [`EventualStore::open`]. It tells this start's
    /// versions, requests and counters from those of all others.
    pub incarnation: u64,
    /// The tables.
    pub tables: Vec<Table>,
    /// The layout, as far as the caller knows it. The file may know a later one.
    pub layout: Layout,
}

/// What only the caller knows about rows. Each member asks its own.
pub trait Rules: Send {
    /// Returns whether the row's subject is gone for good. Such a row is neither read nor taken,
    /// and [`EventualStore::sweep`] removes it. It needs no tombstone. The answer must be false for
    /// a subject of which this member has not heard yet.
    fn is_erased(&self, table: TableId, key: Key) -> bool;

    /// Returns whether a row passes [`crate::Query::filter`]. It is asked before the members' rows
    /// are compared, so an older row of a key is found if only that one passes.
    fn matches(&self, table: TableId, filter: &[u8], row: &Row) -> bool;

    /// Returns the tables from which the caller computes the rows of `table`, each with a second.
    /// While the same partition there has [`EventualStore::changes`] before that second, this
    /// member's part of a read does not count as whole.
    fn sources(&self, _table: TableId, _now: WallTime) -> Vec<(TableId, u32)> {
        Vec::new()
    }
}

/// The rules under which nothing is erased, and every row passes every filter.
#[derive(Clone, Copy, Debug)]
pub struct KeepAll;

impl Rules for KeepAll {
    fn is_erased(&self, _: TableId, _: Key) -> bool {
        false
    }

    fn matches(&self, _: TableId, _: &[u8], _: &Row) -> bool {
        true
    }
}

/// What the caller must do for the store.
#[derive(Debug)]
pub enum Effect {
    /// Give these bytes to [`EventualStore::handle_message`] of a member, or drop them.
    Send {
        /// The member.
        to: MemberId,
        /// The message.
        bytes: Bytes,
    },
    /// Make all commits so far durable, then call [`EventualStore::handle_synced`].
    Sync,
    /// The result of [`EventualStore::write`].
    Written(CallId, Result<Receipt, WriteError>),
    /// The result of [`EventualStore::read`].
    Read(CallId, Result<Answer, ReadError>),
    /// The store has stopped. Open a new one on what a [`crate::Salvage`] leaves of the file.
    Damaged(StorageError),
}

/// One member of the store.
pub struct EventualStore {
    pub(crate) member: MemberId,
    pub(crate) incarnation: u64,
    pub(crate) rules: Box<dyn Rules>,
    pub(crate) local: Local,
    /// The holders of each shard under the current layout.
    pub(crate) holders: BTreeMap<Shard, Vec<MemberId>>,
    /// The other members of the layout.
    pub(crate) peers: BTreeMap<MemberId, Peer>,
    pub(crate) links: BTreeSet<MemberId>,
    pub(crate) hints: Hints,
    pub(crate) pulls: Pulls,
    pub(crate) reads: BTreeMap<u64, OpenRead>,
    pub(crate) writes: Writes,
    pub(crate) cells: Cells,
    pub(crate) housekeeping: Housekeeping,
    pub(crate) stats: Stats,
    pub(crate) effects: VecDeque<Effect>,
    pub(crate) is_stopped: bool,
    /// See [`Self::set_behind`].
    pub(crate) is_behind: bool,
    /// See [`Self::set_restoring`].
    pub(crate) is_restoring: bool,
    /// When a commit is tried again, while the disk is full.
    pub(crate) full_until: Option<Instant>,
    /// What the open [`Effect::Sync`] covers.
    syncing: Option<Progress>,
    flush_at: Option<Instant>,
    pub(crate) round_at: Instant,
    last_request: u64,
}

impl core::fmt::Debug for EventualStore {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "EventualStore({}, epoch {})", self.member, self.layout().epoch)
    }
}

impl EventualStore {
    /// Starts a member on its file, which may be empty. Of the file it reads only the leaves of the
    /// hash trees. After [`StorageError::Damaged`], the file needs a [`crate::Salvage`].
    pub fn open(
        now: Now,
        config: Config,
        file: Box<dyn Storage>,
        rules: Box<dyn Rules>,
    ) -> Result<Self, StorageError> {
        let mut store = Self {
            member: config.member,
            incarnation: config.incarnation,
            rules,
            local: Local::open(file, &config.tables)?,
            holders: BTreeMap::new(),
            peers: BTreeMap::new(),
            links: BTreeSet::new(),
            hints: Hints::default(),
            pulls: Pulls::default(),
            reads: BTreeMap::new(),
            writes: Writes::default(),
            cells: Cells::default(),
            housekeeping: Housekeeping::new(now.instant),
            stats: Stats::default(),
            effects: VecDeque::new(),
            is_stopped: false,
            is_behind: false,
            is_restoring: false,
            full_until: None,
            syncing: None,
            flush_at: None,
            round_at: now.instant,
            last_request: config.incarnation,
        };
        let past = core::mem::take(&mut store.local.record.clock);
        store.resume_clock(past);
        let stored = store.layout();
        let is_known = stored.epoch > config.layout.epoch;
        let layout = if is_known { stored.clone() } else { config.layout };
        store.adopt(now, layout)?;
        store.settle(now);
        Ok(store)
    }

    /// Returns the layout in use.
    pub const fn layout(&self) -> &Layout {
        &self.local.record.layout
    }

    /// Returns whether this member is in its layout. Until it is, what it writes may be discarded.
    pub fn is_in_layout(&self) -> bool {
        self.layout().members.contains_key(&self.member)
    }

    /// Takes a new layout. One that is not later than the current one is ignored.
    pub fn handle_layout(&mut self, now: Now, layout: Layout) {
        if layout.epoch > self.layout().epoch && !self.is_stopped {
            let result = self.adopt(now, layout);
            result.unwrap_or_else(|error| self.stop(error));
            self.settle(now);
        }
    }

    fn adopt(&mut self, now: Now, layout: Layout) -> Result<(), StorageError> {
        let since = layout.members.get(&self.member).map_or(0, |own| own.since);
        if since > self.local.record.since {
            self.copy_anew()?;
            self.local.record.since = since;
        }
        let specs: Vec<_> = self.local.tables.values().map(|table| table.spec).collect();
        for spec in &specs {
            self.local.set_kind(spec.id, layout.copy(self.member, spec));
            let holders = spec.shards().map(|shard| (shard, layout.holders(spec, shard.partition)));
            self.holders.extend(holders);
        }
        // What members have told each other holds for one layout. Otherwise two of them could each
        // drop a row because the other one has it.
        let others = layout.members.keys().filter(|id| **id != self.member);
        self.peers = others.map(|id| (*id, Peer::default())).collect();
        self.pulls = Pulls::default();
        self.housekeeping.distrust();
        self.local.record.layout = layout;
        self.update_bounds(now);
        self.update_filled();
        self.round_at = now.instant;
        self.flush_within(now, Duration::ZERO);
        Ok(())
    }

    /// Says whether a member can be reached. At the start none can.
    pub fn handle_link(&mut self, now: Now, member: MemberId, is_up: bool) {
        if self.is_stopped {
            return;
        }
        if !is_up {
            self.links.remove(&member);
            self.peers.entry(member).and_modify(|peer| peer.heard_at = None);
            self.pulls.cancel(|source, _| source == member);
        } else if self.links.insert(member) {
            self.send_summary(member);
        }
        self.settle(now);
    }

    /// Replaces the rules, for example by those of a later state of the caller.
    pub fn set_rules(&mut self, rules: Box<dyn Rules>) {
        self.rules = rules;
    }

    /// Takes the bytes of another member's [`Effect::Send`].
    pub fn handle_message(
        &mut self,
        now: Now,
        from: MemberId,
        bytes: &[u8],
    ) -> Result<(), MessageError> {
        if self.is_stopped {
            return Ok(());
        }
        let result = Message::from_bytes(bytes).and_then(|one| self.dispatch(now, from, one));
        self.stats.messages_refused += u64::from(result.is_err());
        self.settle(now);
        result
    }

    fn dispatch(&mut self, now: Now, from: MemberId, message: Message) -> Result<(), MessageError> {
        let Message { incarnation, epoch, since, clock, body } = message;
        let member = self.layout().members.get(&from);
        if from == self.member || member.is_none_or(|member| since < member.since) {
            return Err(MessageError::NotMember);
        }
        self.raise_clock(clock);
        let is_same_epoch = epoch == self.layout().epoch;
        match body {
            Body::Pull(_, shard, _) | Body::Forget(shard, _) if !self.local.has(shard) => {
                return Err(MessageError::Invalid);
            }
            Body::Put(request, table, rows) => self.handle_put(now, from, request, table, rows)?,
            Body::Stored(request) => self.handle_stored(from, request),
            Body::Read(request, query) => self.handle_read(now, from, request, &query)?,
            Body::Part(request, part) => self.handle_part(now, (from, epoch), request, part),
            Body::Summary(_) | Body::Pull(..) | Body::Pulled(..) | Body::Forget(..)
                if !is_same_epoch => {}
            Body::Summary(summary) => self.handle_summary(now, (from, incarnation), summary),
            Body::Pull(request, shard, what) => {
                self.handle_pull(now, from, request, shard, what)?
            }
            Body::Pulled(request, shard, response) => {
                self.handle_pulled(now, (from, incarnation), request, shard, response);
            }
            Body::Forget(shard, tombstones) => self.handle_forget(now, shard, &tombstones.0),
        }
        Ok(())
    }

    /// Says that an [`Effect::Sync`] is done. If it has failed, the file counts as damaged.
    pub fn handle_synced(&mut self, now: Now) {
        let Some(progress) = self.syncing.take().filter(|_| !self.is_stopped) else { return };
        self.local.durable = progress;
        self.confirm_puts();
        self.confirm_pulls();
        self.settle(now);
    }

    /// Returns when [`Self::handle_timeout`] is due, and why.
    pub fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        let on_disk = |at: Option<Instant>| {
            at.filter(|_| self.syncing.is_none()).map(|at| at.max(self.full_until.unwrap_or(at)))
        };
        let deadlines = [
            (Some(self.round_at), "round"),
            (on_disk(self.flush_at), "flush"),
            (on_disk(self.housekeeping.step_at), "housekeeping"),
            (self.reads.values().map(|read| read.deadline).min(), "read"),
            (self.writes.deadline(), "write"),
            (self.pulls.deadline(), "pull"),
        ];
        let due = deadlines.into_iter().filter_map(|(at, why)| Some((at?, why)));
        due.min().filter(|_| !self.is_stopped)
    }

    /// Does what is due: at most one flush and one step of housekeeping.
    pub fn handle_timeout(&mut self, now: Now) {
        if self.is_stopped {
            return;
        }
        if self.syncing.is_none() && self.full_until.is_none_or(|at| at <= now.instant) {
            if self.flush_at.is_some_and(|at| at <= now.instant) {
                self.flush(now);
            }
            if !self.is_stopped && self.housekeeping.step_at.is_some_and(|at| at <= now.instant) {
                self.keep_house(now);
            }
        }
        if self.round_at <= now.instant {
            self.round_at = now.instant + ROUND;
            self.begin_housekeeping(now);
            let members: Vec<_> = self.peers.keys().copied().collect();
            members.into_iter().for_each(|member| self.send_summary(member));
        }
        self.settle(now);
    }

    /// Returns the next thing to do.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Writes the rows that wait in memory now, for example before the process ends.
    pub fn flush_now(&mut self, now: Now) {
        if !self.is_stopped {
            self.flush(now);
            self.settle(now);
        }
    }

    /// Says whether the caller has yet to put rows of the past. An answer is incomplete if that is
    /// so on all holders that take part in it.
    pub const fn set_behind(&mut self, is_behind: bool) {
        self.is_behind = is_behind;
    }

    /// Says whether the caller has yet to put rows that no other member has, like those of a
    /// backup. Each answer in which this member takes part is incomplete meanwhile.
    pub const fn set_restoring(&mut self, is_restoring: bool) {
        self.is_restoring = is_restoring;
    }

    /// Returns whether every row that was taken is committed. It is durable after the next sync.
    pub fn is_flushed(&self) -> bool {
        !self.is_stopped && !self.local.shards().any(|(shard, _)| self.local.has_pending(shard))
    }

    /// Makes the next flush and the next round due now, because somebody waits for transfers.
    pub fn hasten(&mut self, now: Now) {
        self.flush_at = self.flush_at.map(|_| now.instant);
        self.round_at = now.instant;
    }

    fn flush(&mut self, now: Now) {
        let result = self.local.flush();
        let Some(news) = self.checked(now, result) else { return self.shed(now, SHED_BYTES) };
        (self.flush_at, self.full_until) = (None, None);
        for (shard, rows) in news {
            let version = self.local.shard(shard).version;
            // What fills a new holder has come from the others, and must not be sent back to them.
            let is_filling = self.is_holder(shard) && !self.local.is_filled(shard);
            if is_filling || self.holders[&shard] == [self.member] {
                self.hints.drop_through(shard, version);
            } else {
                self.stats.hints_dropped += self.hints.add(shard, version, &rows);
            }
        }
    }

    /// Lets a flush begin after `delay` at the latest.
    pub(crate) fn flush_within(&mut self, now: Now, delay: Duration) {
        let at = now.instant + delay;
        self.flush_at = Some(self.flush_at.map_or(at, |known| known.min(at)));
    }

    /// Draws the consequences of the last input.
    pub(crate) fn settle(&mut self, now: Now) {
        self.finish_writes(now);
        self.finish_reads(now);
        self.run_pulls(now);
        if self.local.is_crowded() || self.local.has_unflushed_tables() {
            self.flush_within(now, Duration::ZERO);
        }
        if self.syncing.is_none() && self.local.written != self.local.durable && !self.is_stopped {
            self.syncing = Some(self.local.written);
            self.effects.push_back(Effect::Sync);
        }
    }

    /// Returns the value of a call of the storage, or deals with its error.
    pub(crate) fn checked<T>(&mut self, now: Now, result: Result<T, StorageError>) -> Option<T> {
        match result {
            Ok(value) => return Some(value),
            Err(StorageError::Full) => {
                self.stats.commits_refused += 1;
                self.full_until = Some(now.instant + RETRY_FULL_AFTER);
                self.flush_within(now, RETRY_FULL_AFTER);
            }
            Err(error @ StorageError::Damaged(_)) => self.stop(error),
        }
        None
    }

    fn stop(&mut self, error: StorageError) {
        if !core::mem::replace(&mut self.is_stopped, true) {
            self.links.clear();
            self.pulls = Pulls::default();
            self.fail_reads();
            self.fail_writes();
            self.effects.push_back(Effect::Damaged(error));
        }
    }

    pub(crate) fn send(&mut self, to: MemberId, body: Body) {
        if self.links.contains(&to) {
            let (record, incarnation) = (&self.local.record, self.incarnation);
            let (epoch, since, clock) = (record.layout.epoch, record.since, record.clock);
            let bytes = Message { incarnation, epoch, since, clock, body }.to_bytes();
            self.effects.push_back(Effect::Send { to, bytes });
        }
    }

    pub(crate) const fn next_request(&mut self) -> u64 {
        self.last_request = self.last_request.wrapping_add(1);
        self.last_request
    }

    pub(crate) fn is_holder(&self, shard: Shard) -> bool {
        self.holders.get(&shard).is_some_and(|holders| holders.contains(&self.member))
    }

    pub(crate) fn shortage(&self, table: TableId) -> Option<Shortage> {
        let is_reachable = |member| member == self.member || self.links.contains(&member);
        self.layout().shortage(&self.local.tables.get(&table)?.spec, is_reachable)
    }
}
