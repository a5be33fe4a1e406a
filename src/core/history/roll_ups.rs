//! Computes the sums of hours, days and months that are over, in steps of bounded size.
//!
//! Each holder does so for its partitions. The store remembers which leaves have got rows since, so
//! a late frame, a repair or a restart leads to a new sum of just that period.

use std::collections::{BTreeMap, VecDeque};

use clock::{Duration, Instant, Now, WallTime};
use eventual_store::{Change, Counts, EventualStore, Key, Row, Span, Subject, Table, TableId};

use crate::owner::Owner;
use crate::recorder::unless_obsolete;
use crate::resolution::{Resolution, seconds};
use crate::tables::{FAMILIES, FRAMES};
use crate::{codec, field};

/// Time between two looks at all partitions, while there is nothing to sum.
const PASS_EVERY: Duration = Duration::from_secs(10);
/// After a pass that has summed something, the next one sums its results. It waits ten times as
/// long as that pass took, within these bounds, so that a trickle of late rows costs little.
const PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(300));
/// A period that has ended so many seconds ago should have its sum.
const OVERDUE_SECS: u32 = 1_800;
/// A period is summed this many seconds after its end, when most rows have arrived.
const GRACE_SECS: u32 = 60;
/// How many pages one step reads.
const STEP_PAGES: usize = 128;
/// How many sums one step writes.
const STEP_SUMS: usize = 2_000;
const STEP_PAUSE: Duration = Duration::from_millis(100);

/// A sum, and the sum of the versions of the rows in it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sum {
    pub(crate) version: u64,
    pub(crate) counts: Counts,
}

impl Sum {
    /// Returns what a row adds. One of a kind that is unknown here adds nothing, not even its
    /// version, so the sum of a member that knows it wins.
    ///
    /// * `by`: the periods that are summed. See [`crate::Frame::summed_in`].
    pub(crate) fn of(table: TableId, row: &Row, by: Resolution) -> Option<Self> {
        let value = row.value.as_ref()?;
        let counts = if table == FRAMES {
            let entry = codec::decode(value)?;
            (by == Resolution::Minute || entry.summed_in().is_none())
                .then(|| entry.counts(row.key.time))?
        } else {
            Counts::from_bytes(value)?
        };
        Some(Self { version: row.stamp.count, counts })
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.version = self.version.saturating_add(other.version);
        field::add_bounded(&mut self.counts, &other.counts);
    }
}

/// One partition of a table from which sums are computed.
#[derive(Clone, Copy, Debug)]
struct Source {
    table: TableId,
    partition: u8,
    target: TableId,
    resolution: Resolution,
}

#[derive(Debug)]
struct Job {
    source: Source,
    start: u32,
    changes: Vec<Change>,
    /// What is still to be read.
    rest: Option<Span>,
    sums: BTreeMap<Subject, Sum>,
}

/// Computes the sums of one member.
#[derive(Debug)]
pub struct RollUps {
    /// Finest first.
    sources: Vec<Source>,
    /// What the current pass has yet to look at, and from which second on.
    waiting: VecDeque<(Source, u32)>,
    job: Option<Job>,
    step_at: Instant,
    /// When the current pass has found its first job.
    working_since: Option<Instant>,
    /// Whether all members can read sums with their [latest values](Counts::latest).
    pub keeps_latest: bool,
}

/// Implements [`eventual_store::Rules::sources`].
pub(crate) fn sources_of(table: TableId, now: WallTime) -> Vec<(TableId, u32)> {
    let Some(family) = FAMILIES.into_iter().find(|one| one.tables().contains(&table)) else {
        return Vec::new();
    };
    let due = seconds(now).saturating_sub(OVERDUE_SECS);
    let finer = family.tables().into_iter().take_while(|one| *one != table);
    finer.zip(&Resolution::ALL[1..]).map(|(source, by)| (source, by.start(due))).collect()
}

impl RollUps {
    /// Begins with a pass over `tables`, which are those of the store.
    pub fn new(now: Instant, tables: &[Table]) -> Self {
        let mut sources = Vec::new();
        for (finer, resolution) in Resolution::ALL.into_iter().zip(&Resolution::ALL[1..]) {
            for family in FAMILIES {
                let (table, target) = (family.table(finer), family.table(*resolution));
                let partitions =
                    tables.iter().find(|one| one.id == table).map_or(0, |one| one.partitions);
                let source =
                    |partition| Source { table, partition, target, resolution: *resolution };
                sources.extend((0..partitions).map(source));
            }
        }
        Self {
            sources,
            waiting: VecDeque::new(),
            job: None,
            step_at: now,
            working_since: None,
            keeps_latest: false,
        }
    }

    /// Returns when [`Self::handle_timeout`] is due.
    pub const fn poll_timeout(&self) -> Instant {
        self.step_at
    }

    /// Takes one step, if it is due.
    pub fn handle_timeout(&mut self, store: &mut EventualStore, now: Now) {
        if now.instant < self.step_at {
            return;
        }
        if self.job.is_none() && self.waiting.is_empty() {
            self.waiting = self.sources.iter().map(|source| (*source, 0)).collect();
        }
        let mut budget = Budget { pages: STEP_PAGES, sums: STEP_SUMS };
        while let Some(mut job) = self.job.take().or_else(|| self.next_job(store, now)) {
            self.working_since.get_or_insert(now.instant);
            if job.run(store, now, &mut budget, self.keeps_latest).is_none() {
                (self.job, self.step_at) = (Some(job), now.instant + STEP_PAUSE);
                return;
            }
        }
        let worked = self.working_since.take().map(|since| now.instant.since(since));
        if worked.is_some() {
            store.flush_now(now);
        }
        let pause = worked.map_or(PASS_EVERY, |time| (10 * time).clamp(PAUSE.0, PAUSE.1));
        self.step_at = now.instant + pause;
    }

    fn next_job(&mut self, store: &EventualStore, now: Now) -> Option<Job> {
        while let Some((source, from)) = self.waiting.pop_front() {
            let Source { table, partition, resolution, .. } = source;
            let open = resolution.start(seconds(now.wall).saturating_sub(GRACE_SECS));
            let mut changes =
                store.changes(table, partition).skip_while(|one| one.time < from).peekable();
            let first =
                changes.peek().filter(|one| one.time < open && store.holds(table, partition));
            let Some(time) = first.map(|first| first.time) else { continue };
            let (start, end) = (resolution.start(time), resolution.end(time));
            self.waiting.push_front((source, end + 1));
            let changes = changes.take_while(|one| one.time <= end).collect();
            let rest = Some(Span::seconds(start, end));
            return Some(Job { source, start, changes, rest, sums: BTreeMap::new() });
        }
        None
    }
}

struct Budget {
    pages: usize,
    sums: usize,
}

impl Job {
    /// Returns `None` if it must go on in a later step.
    fn run(
        &mut self,
        store: &mut EventualStore,
        now: Now,
        budget: &mut Budget,
        keeps_latest: bool,
    ) -> Option<()> {
        let Source { table, partition, target, resolution } = self.source;
        while let Some(span) = self.rest {
            budget.pages = budget.pages.checked_sub(1)?;
            let (rows, rest) = store.scan(now, (table, partition), span).ok()?;
            for row in &rows {
                let Some(mut sum) = Sum::of(table, row, resolution) else { continue };
                if !keeps_latest {
                    sum.counts.forget_latest();
                }
                // The frames that a gateway owns are no device's.
                if table != FRAMES
                    || matches!(Owner::of(table, row.key.subject), Some(Owner::Device(..)))
                {
                    self.sums.entry(row.key.subject).or_default().add(&sum);
                }
            }
            self.rest = rest;
        }
        while let Some((&subject, Sum { version, counts })) = self.sums.first_key_value() {
            budget.sums = budget.sums.checked_sub(1)?;
            let key = Key { time: self.start, subject, detail: 0 };
            unless_obsolete(store.put(now, (target, key), *version, counts.to_bytes())).ok()?;
            self.sums.pop_first();
        }
        self.changes.iter().for_each(|change| store.mark_processed(now, *change));
        Some(())
    }
}
