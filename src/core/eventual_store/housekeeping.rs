//! Removes rows, in steps of bounded size: old ones, those that belong elsewhere, erased ones, and
//! tombstones. Also moves tables between file and memory.
//!
//! No wall clock decides when a tombstone goes. In a table whose rows expire, it lasts as long as
//! the rows that it hides. In the others it goes when no member of the layout can have such a row.

use std::collections::BTreeMap;

use clock::{Duration, Instant, Now};
use planted_bugs::Bug;

use crate::local::Edit;
use crate::machine::{EventualStore, FLUSH_AFTER, ROUND};
use crate::message::{Body, Rows};
use crate::row::{Digest, Row, Span, Subject};
use crate::storage::StorageError;
use crate::table::{Shard, TableId};

/// How many pages one step reads. With [`STEP_PAUSE`] that is 10 MB a second.
const STEP_PAGES: usize = 256;
const STEP_PAUSE: Duration = Duration::from_millis(100);
/// How many pages one step searches for tombstones. What it finds must fit one message.
const TOMBSTONE_PAGES: usize = 32;
/// How long a member keeps rows that all holders have confirmed. It is longer than a read lasts, so
/// a read cannot ask the holders before they have a row, and this member after it has dropped it.
const RELEASE_AFTER: Duration = Duration::from_secs(4);
/// How long all members must agree on a shard before its tombstones go. No message may be overtaken
/// by so much: it could bring back a deleted row.
const AGREED_FOR: Duration = Duration::from_secs(60);
/// The time by which ages are measured reaches the file at least so often.
const SAVE_AGES_EVERY: Duration = Duration::from_hours(1);

#[derive(Debug)]
struct Agreement {
    root: Digest,
    since: Instant,
    /// Where the search for tombstones goes on.
    rest: Span,
}

#[derive(Debug)]
pub(crate) struct Housekeeping {
    pub(crate) step_at: Option<Instant>,
    pub(crate) last_round: Option<Instant>,
    aged_at: Instant,
    saved_at: Instant,
    /// The shards that belong elsewhere: which version all holders had confirmed, and when.
    releases: BTreeMap<Shard, (u64, Instant)>,
    agreements: BTreeMap<Shard, Agreement>,
    /// Where the search for erased rows goes on, and whether another must follow it.
    sweep: Option<(Shard, Span, bool)>,
    /// The size to which all tables together are being cut.
    bytes_target: Option<u64>,
}

impl Housekeeping {
    pub(crate) const fn new(now: Instant) -> Self {
        Self {
            step_at: None,
            last_round: None,
            aged_at: now,
            saved_at: now,
            releases: BTreeMap::new(),
            agreements: BTreeMap::new(),
            sweep: None,
            bytes_target: None,
        }
    }

    /// Begins the waiting times anew, because the layout has changed or a member has restarted.
    pub(crate) fn distrust(&mut self) {
        self.releases.clear();
        self.agreements.clear();
    }
}

impl EventualStore {
    /// Removes from this member's file the rows that [`crate::Rules::is_erased`] selects: in the
    /// partition of `subject`, or in all. The work goes on after a restart. Call it on each member.
    pub fn sweep(&mut self, now: Now, table: TableId, subject: Option<Subject>) {
        let Some(spec) = self.local.tables.get(&table).map(|state| state.spec) else { return };
        let shards = subject.map_or_else(|| spec.shards().collect(), |one| vec![spec.shard(one)]);
        for shard in shards {
            self.local.drop_pending(shard, |row| self.rules.is_erased(table, row.key));
            self.local.set_unswept(shard, true);
            if let Some((_, _, again)) = self.housekeeping.sweep.as_mut().filter(|s| s.0 == shard) {
                *again = true;
            }
        }
        self.housekeeping.step_at.get_or_insert(now.instant);
        self.flush_within(now, Duration::ZERO);
    }

    /// Gives up about `bytes` of the oldest rows of the tables that make room on a full disk.
    pub(crate) fn shed(&mut self, now: Now, bytes: u64) {
        self.housekeeping.bytes_target = Some(self.local.bytes().saturating_sub(bytes));
        self.housekeeping.step_at = Some(now.instant);
    }

    /// Drops the tables in which tombstones may have gone while this member was out of the layout.
    pub(crate) fn copy_anew(&mut self) -> Result<(), StorageError> {
        let mut edit = Edit::default();
        for shard in self.local.shards().map(|(shard, _)| shard).collect::<Vec<_>>() {
            self.local.set_filled(shard, false);
            if self.local.tables[&shard.table].spec.age_max.is_none() {
                self.local.drop_pending(shard, |_| true);
                self.local.remove(&mut edit, (shard, Span::ALL), usize::MAX, |_| true)?;
                self.hints.drop_through(shard, self.local.shard(shard).version);
            }
        }
        if edit.rows_removed > 0 {
            self.stats.rows_discarded += edit.rows_removed;
            // The file must not call a shard whole that is empty.
            self.local.flush_tables(&mut edit);
        }
        self.local.commit(edit)
    }

    pub(crate) fn update_bounds(&mut self, now: Now) {
        let before = core::mem::replace(&mut self.housekeeping.aged_at, now.instant);
        self.local.advance_ages(now.wall, now.instant.since(before));
        for table in self.local.update_floors(now.wall) {
            self.forget_pulls(|shard| shard.table == table);
        }
        let holds = |shard| self.holders.get(&shard).is_some_and(|all| all.contains(&self.member));
        self.local.forget_obsolete_losses(holds);
    }

    /// Looks at what the last summaries allow, once in a round.
    pub(crate) fn begin_housekeeping(&mut self, now: Now) {
        self.housekeeping.last_round = Some(now.instant);
        self.housekeeping.step_at.get_or_insert(now.instant);
        self.stats.rounds += 1;
        self.cells.close_idle(now.instant);
        if now.instant.since(self.housekeeping.saved_at) >= SAVE_AGES_EVERY {
            self.housekeeping.saved_at = now.instant;
            self.flush_within(now, FLUSH_AFTER);
        }
        for (shard, state) in self.local.shards() {
            if let Some(version) = self.confirmed_by_all(shard) {
                self.hints.drop_through(shard, version);
                if !self.is_holder(shard) && (state.root.rows > 0 || self.local.is_filled(shard)) {
                    self.housekeeping.releases.entry(shard).or_insert((version, now.instant));
                }
            }
            let known = self.housekeeping.agreements.remove(&shard);
            if self.may_forget(now, shard) {
                let new = Agreement { root: state.root, since: now.instant, rest: Span::ALL };
                let agreement = known.filter(|known| known.root == state.root).unwrap_or(new);
                self.housekeeping.agreements.insert(shard, agreement);
            }
        }
    }

    /// Returns whether this member decides on the shard's tombstones, there are some, all holders
    /// have the same rows on their disks, and nobody else has any.
    fn may_forget(&self, now: Now, shard: Shard) -> bool {
        let (state, holders) = (self.local.shard(shard), &self.holders[&shard]);
        self.local.tables[&shard.table].spec.age_max.is_none()
            && holders.first() == Some(&self.member)
            && state.leaves.values().any(|leaf| leaf.tombstones > 0)
            && self.local.is_settled(shard)
            && self.peers.iter().all(|(id, peer)| {
                let is_recent = peer.heard_at.is_some_and(|at| now.instant.since(at) < 3 * ROUND);
                let root = peer.summary.as_ref().and_then(|summary| summary.shards.get(&shard));
                let agrees = match root {
                    Some(root) => {
                        holders.contains(id) && root.is_settled && root.digest == state.root
                    }
                    None => !holders.contains(id),
                };
                is_recent && agrees || planted_bugs::planted(Bug::TombstonesForgotten)
            })
    }

    /// Takes one step of the most urgent job, and one with the tables that move.
    pub(crate) fn keep_house(&mut self, now: Now) {
        self.update_bounds(now);
        let was_saving = self.local.is_saving();
        let result = self.step(now).and_then(|worked| Ok(self.local.move_tables()? || worked));
        if was_saving && !self.local.is_saving() {
            // The flushes so far have held back the bookmark and the marks.
            self.flush_within(now, Duration::ZERO);
        }
        let has_more = self.checked(now, result).unwrap_or(true);
        self.housekeeping.step_at = has_more.then_some(now.instant + STEP_PAUSE);
    }

    fn step(&mut self, now: Now) -> Result<bool, StorageError> {
        if self.expire()? {
            return Ok(true);
        }
        self.housekeeping.bytes_target.take_if(|target| self.local.bytes() <= *target);
        if self.housekeeping.bytes_target.is_some() && self.local.cut_largest(now.wall) {
            return self.expire();
        }
        self.housekeeping.bytes_target = None;
        Ok(self.release(now)? || self.forget_tombstones(now)? || self.sweep_on()?)
    }

    fn expire(&mut self) -> Result<bool, StorageError> {
        let mut edit = Edit::default();
        for (shard, state) in self.local.shards() {
            if let Some(old) = self.local.tables[&shard.table].expired(state) {
                self.local.remove(&mut edit, (shard, old), STEP_PAGES, |_| true)?;
            }
        }
        let removed = edit.rows_removed;
        self.local.commit(edit)?;
        self.stats.rows_expired += removed;
        Ok(removed > 0)
    }

    /// Drops the leaves that all holders have confirmed, of shards that belong elsewhere.
    fn release(&mut self, now: Now) -> Result<bool, StorageError> {
        let due = self.housekeeping.releases.iter();
        let due = due.filter(|(_, (_, at))| now.instant.since(*at) >= RELEASE_AFTER);
        let due: Vec<_> = due.map(|(shard, (version, _))| (*shard, *version)).collect();
        due.iter().for_each(|(shard, _)| self.local.set_filled(*shard, false));
        // The file must say that a copy is no longer whole before it loses rows.
        if self.local.has_unflushed_tables() {
            return Ok(!due.is_empty());
        }
        let mut edit = Edit::default();
        for (shard, version) in due {
            let spec = &self.local.tables[&shard.table].spec;
            let stands = self.confirmed_by_all(shard).is_some_and(|still| still >= version);
            let leaves = self.local.shard(shard).leaves.range(self.holders_floor(shard)..);
            for (start, _) in leaves.filter(|(_, leaf)| stands && leaf.version <= version) {
                let leaf = (shard, spec.leaf_span(*start));
                if self.local.remove(&mut edit, leaf, STEP_PAGES, |_| true)?.is_some() {
                    break;
                }
            }
            if edit.pages_read >= STEP_PAGES {
                break;
            }
            self.housekeeping.releases.remove(&shard);
        }
        let removed = edit.rows_removed;
        self.local.commit(edit)?;
        self.stats.rows_released += removed;
        Ok(removed > 0)
    }

    /// Returns the second from which on all holders take rows. A holder whose clock is far ahead
    /// takes none, and what it confirms must not count.
    fn holders_floor(&self, shard: Shard) -> u32 {
        let floor = |holder| self.peers.get(holder)?.summary.as_ref()?.floors.get(&shard.table);
        let floors = self.holders[&shard].iter().map(|one| floor(one).copied().unwrap_or(u32::MAX));
        floors.max().unwrap_or(u32::MAX)
    }

    fn forget_tombstones(&mut self, now: Now) -> Result<bool, StorageError> {
        let is_due = |(shard, one): &(&Shard, &Agreement)| {
            now.instant.since(one.since) >= AGREED_FOR && self.local.shard(**shard).root == one.root
        };
        let due = self.housekeeping.agreements.iter().find(is_due);
        let Some((&shard, &Agreement { rest, .. })) = due else { return Ok(false) };
        let (mut edit, mut found) = (Edit::default(), Vec::new());
        let rest = self.local.remove(&mut edit, (shard, rest), TOMBSTONE_PAGES, |row| {
            found.extend(row.value.is_none().then(|| row.clone()));
            row.value.is_none()
        })?;
        if let Some(rest) = rest.filter(|_| found.is_empty()) {
            self.housekeeping.agreements.entry(shard).and_modify(|one| one.rest = rest);
            return Ok(true);
        }
        self.housekeeping.agreements.remove(&shard);
        self.commit_forgotten(shard, edit)?;
        for holder in self.holders[&shard].clone().into_iter().skip(1) {
            self.send(holder, Body::Forget(shard, Rows(found.clone())));
        }
        Ok(true)
    }

    pub(crate) fn handle_forget(&mut self, now: Now, shard: Shard, tombstones: &[Row]) {
        let Some((first, last)) = tombstones.first().zip(tombstones.last()) else { return };
        let is_listed = |row: &Row| {
            let place = tombstones.binary_search_by_key(&row.key, |one| one.key);
            row.value.is_none() && place.is_ok_and(|place| tombstones[place] == *row)
        };
        let (mut edit, span) = (Edit::default(), Span { from: first.key, to: last.key });
        let result = self.local.remove(&mut edit, (shard, span), STEP_PAGES, is_listed);
        let result = result.and_then(|_| self.commit_forgotten(shard, edit));
        self.checked(now, result);
    }

    fn commit_forgotten(&mut self, shard: Shard, edit: Edit) -> Result<(), StorageError> {
        let removed = edit.rows_removed;
        self.local.commit(edit)?;
        self.stats.tombstones_forgotten += removed;
        // If a holder misses the message, the others fetch its tombstones, and try again later.
        self.forget_pulls(|other| other == shard);
        Ok(())
    }

    fn sweep_on(&mut self) -> Result<bool, StorageError> {
        let mut edit = Edit::default();
        let mut sweep = self.housekeeping.sweep;
        let mut swept = Vec::new();
        // Shards take turns, so that one in which subjects go all the time holds up no other.
        let (earlier, later): (Vec<_>, Vec<_>) =
            self.local.unswept().partition(|shard| sweep.is_some_and(|one| *shard < one.0));
        for shard in later.into_iter().chain(earlier) {
            let (_, span, again) =
                sweep.filter(|one| one.0 == shard).unwrap_or((shard, Span::ALL, false));
            let is_erased = |row: &Row| self.rules.is_erased(shard.table, row.key);
            sweep = self
                .local
                .remove(&mut edit, (shard, span), STEP_PAGES, is_erased)?
                .map(|rest| (shard, rest, again));
            if sweep.is_some() {
                break;
            }
            swept.extend((!again).then_some(shard));
        }
        let removed = edit.rows_removed;
        self.local.commit(edit)?;
        self.stats.rows_erased += removed;
        self.housekeeping.sweep = sweep;
        swept.into_iter().for_each(|shard| self.local.set_unswept(shard, false));
        Ok(self.local.unswept().next().is_some())
    }
}
