//! Reads. The member that is asked asks all others, because any of them may have taken a write or
//! may still have a partition that is moving. It keeps the winner of each key, and sends it to the
//! holders that lacked it (read repair).

use std::collections::{BTreeMap, BTreeSet};

use clock::{Instant, Now};
use minicbor::{Decode, Encode};
use planted_bugs::Bug;

use crate::layout::Shortage;
use crate::local::Change;
use crate::machine::{CALL_TIMEOUT, CALLS_MAX, Effect, EventualStore, FLUSH_AFTER};
use crate::message::{Body, Lack, MessageError, Part, Rows};
use crate::row::{Key, Row, Span, Subject};
use crate::storage::StorageError;
use crate::table::{Shard, TableId};
use crate::{CallId, MemberId};

/// Maximum number of rows in one answer.
pub const READ_ROWS_MAX: usize = 2_000;
/// Maximum size of [`Query::filter`].
pub const FILTER_BYTES_MAX: usize = 64 * 1024;
/// Maximum size of the rows in one answer.
const READ_BYTES_MAX: usize = 256 * 1024;
/// Maximum number of pages that one member looks at for one answer. It is above the number of
/// partitions, so each answer gets further.
const READ_PAGES_MAX: usize = 1_024;

/// Which rows to read.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Query {
    /// The table.
    #[n(0)]
    pub table: TableId,
    /// The subject; `None` reads all partitions.
    #[n(1)]
    pub subject: Option<Subject>,
    /// The keys.
    #[n(2)]
    pub span: Span,
    /// Whether to begin at the highest key.
    #[n(3)]
    pub newest_first: bool,
    /// How many rows to give at most, from 1 to [`READ_ROWS_MAX`].
    #[n(4)]
    pub limit: usize,
    /// For [`crate::Rules::matches`]. If it is empty, every row passes.
    #[n(5)]
    #[cbor(with = "minicbor::bytes")]
    pub filter: Vec<u8>,
}

/// The rows of a [`Query`], and how far they can be trusted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The rows in the order asked for, without tombstones.
    pub rows: Vec<Row>,
    /// The span with which to ask for more. The work for one answer is bounded, so there can be a
    /// rest although there are few rows or none.
    pub rest: Option<Span>,
    /// The members that have not answered. If there is none, the answer reflects every write that
    /// was confirmed before the read began.
    pub missing: BTreeSet<MemberId>,
    /// Whether old rows may be lacking, too: no member that answered has a whole copy of a
    /// partition, the callers of those that have are behind, one restores, or one has lost rows.
    pub is_incomplete: bool,
    /// Whether a damaged file has lost rows here. They may never come back.
    pub has_lost_rows: bool,
    /// Why the table has too few copies, if it has.
    pub shortage: Option<Shortage>,
}

impl Answer {
    /// Returns whether a member that did not answer may have taken later writes.
    pub fn may_be_outdated(&self) -> bool {
        !self.missing.is_empty()
    }
}

/// Why a read has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No table has this id, or it has no such partition.
    #[error("there is no table {table}, or no such partition of it")]
    UnknownTable {
        /// The id.
        table: TableId,
    },
    /// The span ends before it begins.
    #[error("the range ends before it begins")]
    EmptySpan,
    /// The limit is out of range.
    #[error("a limit of {limit} rows, but it must be 1 to {READ_ROWS_MAX}")]
    Limit {
        /// The limit.
        limit: usize,
    },
    /// The filter is longer than [`FILTER_BYTES_MAX`].
    #[error("the filter is longer than {FILTER_BYTES_MAX} bytes")]
    FilterTooLong,
    /// Too many reads are open.
    #[error("{CALLS_MAX} reads wait for other members already: try again later")]
    Busy,
    /// See [`Effect::Damaged`].
    #[error("the file is damaged, and is being replaced")]
    Stopped,
}

#[derive(Debug)]
pub(crate) struct OpenRead {
    call: CallId,
    query: Query,
    /// The epoch of the layout whose members were asked.
    epoch: u64,
    parts: BTreeMap<MemberId, Part>,
    /// The members that were asked and have not answered.
    awaited: BTreeSet<MemberId>,
    missing: BTreeSet<MemberId>,
    pub(crate) deadline: Instant,
}

impl Query {
    /// Returns what comes after `key` in the direction of reading.
    fn behind(&self, key: Key) -> Option<Span> {
        if self.newest_first { self.span.below(key) } else { self.span.above(key) }
    }

    /// Returns the longer of two rests of the query's span.
    fn longer(&self, one: Option<Span>, other: Option<Span>) -> Option<Span> {
        let both = one.into_iter().chain(other);
        if self.newest_first { both.max_by_key(|s| s.to) } else { both.min_by_key(|s| s.from) }
    }

    /// Moves the near end of `span` on to the next key that the query's subject can have.
    fn skip_to_subject(&self, span: Span) -> Option<Span> {
        let Some(subject) = self.subject else { return Some(span) };
        let Span { mut from, mut to } = span;
        if self.newest_first && to.subject != subject {
            let time = to.time.checked_sub(u32::from(to.subject < subject))?;
            to = Key { time, subject, detail: u64::MAX };
        } else if !self.newest_first && from.subject != subject {
            let time = from.time.checked_add(u32::from(from.subject > subject))?;
            from = Key { time, subject, detail: 0 };
        }
        Span { from, to }.non_empty()
    }
}

/// The first rows of a query, within the limits of an answer.
struct Found<'a> {
    query: &'a Query,
    rows: BTreeMap<Key, Row>,
    bytes: usize,
    rest: Option<Span>,
}

impl<'a> Found<'a> {
    const fn new(query: &'a Query) -> Self {
        Self { query, rows: BTreeMap::new(), bytes: 0, rest: None }
    }

    fn wants(&self, key: Key) -> bool {
        self.query.span.contains(key) && self.rest.is_none_or(|rest| !rest.contains(key))
    }

    fn add(&mut self, row: &Row) {
        if !self.wants(row.key) || self.rows.get(&row.key).is_some_and(|one| !row.supersedes(one)) {
            return;
        }
        self.bytes += row.bytes();
        self.bytes -= self.rows.insert(row.key, row.clone()).map_or(0, |old| old.bytes());
        while self.rows.len() > self.query.limit || self.bytes > READ_BYTES_MAX {
            let is_back = self.query.newest_first;
            let far = if is_back { self.rows.pop_first() } else { self.rows.pop_last() };
            self.bytes -= far.map_or(0, |(_, row)| row.bytes());
            let last = if is_back { self.rows.keys().next() } else { self.rows.keys().next_back() };
            self.rest = last.and_then(|last| self.query.behind(*last));
        }
    }

    /// Leaves out the rows in `rest`.
    fn leave(&mut self, rest: Option<Span>) {
        self.rest = self.query.longer(self.rest, rest);
        if let Some(rest) = self.rest {
            self.rows.retain(|key, _| !rest.contains(*key));
        }
    }
}

impl EventualStore {
    /// Begins a read. Unless this returns an error, [`Effect::Read`] follows when all members in
    /// reach have answered, or after two seconds.
    pub fn read(&mut self, now: Now, call: CallId, query: Query) -> Result<(), ReadError> {
        self.check(&query)?;
        if self.reads.len() >= CALLS_MAX {
            return Err(ReadError::Busy);
        }
        let own = self.part(now, &query);
        let parts =
            BTreeMap::from([(self.member, self.checked(now, own).ok_or(ReadError::Stopped)?)]);
        let missing: BTreeSet<_> = self.peers.keys().copied().collect();
        let (request, awaited) = (self.next_request(), &missing & &self.links);
        awaited.iter().for_each(|member| self.send(*member, Body::Read(request, query.clone())));
        let (epoch, deadline) = (self.layout().epoch, now.instant + CALL_TIMEOUT);
        self.reads
            .insert(request, OpenRead { call, query, epoch, parts, awaited, missing, deadline });
        self.settle(now);
        Ok(())
    }

    /// Returns about one page of this member's own rows at the low end of `span`, with tombstones,
    /// and what is left of the span. No other member is asked.
    pub fn scan(
        &mut self,
        now: Now,
        (table, partition): (TableId, u8),
        span: Span,
    ) -> Result<(Vec<Row>, Option<Span>), ReadError> {
        let shard = Shard { table, partition };
        if self.is_stopped {
            return Err(ReadError::Stopped);
        }
        if !self.local.has(shard) {
            return Err(ReadError::UnknownTable { table });
        }
        let chunk = self.local.chunk(shard, span.non_empty().ok_or(ReadError::EmptySpan)?, false);
        self.checked(now, chunk).ok_or(ReadError::Stopped)
    }

    /// Returns the leaves of a partition that have got rows since [`Self::mark_processed`], oldest
    /// first. That survives a restart.
    pub fn changes(&self, table: TableId, partition: u8) -> impl Iterator<Item = Change> {
        let shard = Some(Shard { table, partition }).filter(|shard| self.local.has(*shard));
        shard.into_iter().flat_map(|shard| self.local.changes(shard))
    }

    /// Takes a leaf out of [`Self::changes`], unless it has got more rows since `change` was
    /// listed. The mark reaches the disk with the rows that were put before it.
    pub fn mark_processed(&mut self, now: Now, change: Change) {
        self.local.mark_processed(change);
        self.flush_within(now, FLUSH_AFTER);
    }

    fn check(&self, query: &Query) -> Result<(), ReadError> {
        let Query { table, limit, .. } = *query;
        if self.is_stopped {
            Err(ReadError::Stopped)
        } else if !self.local.tables.contains_key(&table) {
            Err(ReadError::UnknownTable { table })
        } else if !(1..=READ_ROWS_MAX).contains(&limit) {
            Err(ReadError::Limit { limit })
        } else if query.filter.len() > FILTER_BYTES_MAX {
            Err(ReadError::FilterTooLong)
        } else {
            query.span.non_empty().map(drop).ok_or(ReadError::EmptySpan)
        }
    }

    fn shards_of(&self, query: &Query) -> Vec<Shard> {
        let spec = &self.local.tables[&query.table].spec;
        query.subject.map_or_else(|| spec.shards().collect(), |subject| vec![spec.shard(subject)])
    }

    fn part(&self, now: Now, query: &Query) -> Result<Part, StorageError> {
        let shards = self.shards_of(query);
        let start = query.skip_to_subject(query.span);
        let mut rests: Vec<_> = shards.iter().map(|shard| (*shard, start)).collect();
        let mut found = Found::new(query);
        let near_end = |span: Span| if query.newest_first { span.to } else { span.from };
        let longest = |rests: &[(Shard, Option<Span>)]| {
            rests.iter().fold(None, |longest, (_, rest)| query.longer(longest, *rest))
        };
        for _ in 0..READ_PAGES_MAX {
            let Some(span) = longest(&rests).filter(|span| found.wants(near_end(*span))) else {
                break;
            };
            let Some((shard, rest)) = rests.iter_mut().find(|(_, rest)| *rest == Some(span)) else {
                break;
            };
            let (rows, left) = self.local.chunk(*shard, span, query.newest_first)?;
            *rest = left.and_then(|left| query.skip_to_subject(left));
            rows.iter().filter(|row| self.passes(query, row)).for_each(|row| found.add(row));
        }
        found.leave(longest(&rests));
        let filled = shards.iter().filter(|shard| {
            self.local.is_filled(**shard)
                || planted_bugs::planted(Bug::EveryCopyWhole) && self.is_holder(**shard)
        });
        Ok(Part {
            rows: Rows(found.rows.into_values().collect()),
            rest: found.rest,
            filled: filled.map(|shard| shard.partition).collect(),
            members: self.layout().members.keys().copied().collect(),
            behind: self.behind(now, query.table, &shards),
            lack: self.lack(query.span, &shards),
        })
    }

    fn lack(&self, span: Span, shards: &[Shard]) -> Option<Lack> {
        let mut lost = shards.iter().filter_map(|shard| self.local.lost_span(*shard));
        let lost = lost.any(|lost| lost.overlaps(span)).then_some(Lack::Lost);
        self.is_restoring.then_some(Lack::Restoring).or(lost)
    }

    fn behind(&self, now: Now, table: TableId, shards: &[Shard]) -> Vec<u8> {
        // The rows of a table without an age are not from the past.
        let is_behind = self.is_behind && self.local.tables[&table].spec.age_max.is_some();
        let sources = self.rules.sources(table, now.wall);
        let lacks_sums = |partition: u8| {
            sources.iter().any(|&(table, before)| {
                self.holds(table, partition)
                    && self.changes(table, partition).next().is_some_and(|one| one.time < before)
            })
        };
        let held = shards.iter().filter(|shard| self.is_holder(**shard));
        held.map(|shard| shard.partition).filter(|one| is_behind || lacks_sums(*one)).collect()
    }

    fn passes(&self, query: &Query, row: &Row) -> bool {
        let is_unfiltered = query.filter.is_empty() || row.value.is_none();
        query.subject.is_none_or(|subject| row.key.subject == subject)
            && !self.rules.is_erased(query.table, row.key)
            && (is_unfiltered || self.rules.matches(query.table, &query.filter, row))
    }

    pub(crate) fn handle_read(
        &mut self,
        now: Now,
        from: MemberId,
        request: u64,
        query: &Query,
    ) -> Result<(), MessageError> {
        self.check(query).map_err(|_| MessageError::Invalid)?;
        let part = self.part(now, query);
        if let Some(part) = self.checked(now, part) {
            self.send(from, Body::Part(request, part));
        }
        Ok(())
    }

    pub(crate) fn handle_part(
        &mut self,
        now: Now,
        (from, epoch): (MemberId, u64),
        request: u64,
        part: Part,
    ) {
        // Rows may have moved on between an early part and a late one.
        let read = self.reads.get_mut(&request).filter(|read| now.instant < read.deadline);
        let Some(read) = read.filter(|read| read.awaited.contains(&from)) else { return };
        read.awaited.remove(&from);
        read.missing.remove(&from);
        if epoch >= read.epoch {
            let is_unasked = |id: &&MemberId| **id != from && !read.parts.contains_key(id);
            read.missing.extend(part.members.iter().filter(is_unasked));
        }
        read.parts.insert(from, part);
    }

    pub(crate) fn finish_reads(&mut self, now: Now) {
        let is_done = |_: &u64, read: &mut OpenRead| {
            read.deadline <= now.instant || read.awaited.is_disjoint(&self.links)
        };
        let done: Vec<_> = self.reads.extract_if(.., is_done).collect();
        for (_, read) in done {
            let call = read.call;
            let answer = self.answer(now, read);
            self.effects.push_back(Effect::Read(call, Ok(answer)));
        }
    }

    fn answer(&mut self, now: Now, read: OpenRead) -> Answer {
        let OpenRead { query, parts, missing, .. } = read;
        let mut found = Found::new(&query);
        parts.values().for_each(|part| found.leave(part.rest));
        let rows = parts.values().flat_map(|part| &part.rows.0);
        // A member that lags may not know yet what is erased.
        rows.filter(|row| !self.rules.is_erased(query.table, row.key))
            .for_each(|row| found.add(row));
        for (member, part) in &parts {
            self.repair(now, query.table, (*member, &part.rows.0), &found.rows);
        }
        let is_whole =
            |shard: &Shard| parts.values().any(|one| one.filled.contains(&shard.partition));
        let is_behind = |shard: &Shard| {
            let lacks = |one: &Part| one.behind.contains(&shard.partition);
            let has = |one: &Part| one.filled.contains(&shard.partition) && !lacks(one);
            parts.values().any(lacks) && !parts.values().any(has)
        };
        let shards = self.shards_of(&query);
        let is_incomplete = !missing.is_empty() && !shards.iter().all(is_whole)
            || shards.iter().any(is_behind)
            || parts.values().any(|part| part.lack.is_some());
        let mut rows: Vec<_> = found.rows.into_values().filter(|row| row.value.is_some()).collect();
        if query.newest_first {
            rows.reverse();
        }
        Answer {
            rows,
            rest: found.rest,
            missing,
            is_incomplete,
            has_lost_rows: parts.values().any(|part| part.lack == Some(Lack::Lost)),
            shortage: self.shortage(query.table),
        }
    }

    /// Gives a member the winners that it should hold and has not shown.
    fn repair(
        &mut self,
        now: Now,
        table: TableId,
        (member, shown): (MemberId, &[Row]),
        winners: &BTreeMap<Key, Row>,
    ) {
        let spec = &self.local.tables[&table].spec;
        let lacks = |row: &&Row| {
            let place = shown.binary_search_by_key(&row.key, |one| one.key);
            place.map_or(true, |place| row.supersedes(&shown[place]))
                && self.holders[&spec.shard(row.key.subject)].contains(&member)
        };
        let rows: Vec<_> = winners.values().filter(lacks).cloned().collect();
        self.stats.rows_repaired += rows.len() as u64;
        if member == self.member {
            self.take_all(now, table, rows);
        } else if !rows.is_empty() {
            self.send(member, Body::Put(None, table, Rows(rows)));
        }
    }

    pub(crate) fn fail_reads(&mut self) {
        for read in core::mem::take(&mut self.reads).into_values() {
            self.effects.push_back(Effect::Read(read.call, Err(ReadError::Stopped)));
        }
    }
}
