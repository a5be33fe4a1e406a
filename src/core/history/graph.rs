//! Reads the sums of one owner over a range of time.
//!
//! Only periods that are over are stored. The latest ones are computed while reading, from the
//! finer tables: this month from its days, today from its hours, and this hour from its frames or
//! minutes.
//!
//! Ask the store what [`Graph::query`] returns, and give the answer to [`Graph::take`], until there
//! is no query left.

use std::collections::{BTreeMap, BTreeSet};

use clock::WallTime;
use eventual_store::{Answer, Counts, MemberId, Query, READ_ROWS_MAX, Shortage, Span};

use crate::owner::Owner;
use crate::resolution::{Resolution, seconds};
use crate::roll_ups::Sum;

/// Maximum number of periods in a graph: a day by the minute, or four years by the day.
pub const POINTS_MAX: usize = 1_500;
/// Maximum number of reads for one graph.
const READS_MAX: usize = 64;
/// A period that has ended less than so many seconds ago may not have been summed yet. One hour of
/// that is for a reader whose clock is ahead.
const UNSUMMED_SECS: u32 = 5_400;

/// Why a graph is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GraphError {
    /// The range ends before it begins.
    #[error("the range ends before it begins")]
    Backwards,
    /// The range has more than [`POINTS_MAX`] periods.
    #[error(
        "more than {POINTS_MAX} points by the {}: ask for less time, or for longer periods",
        .0.name()
    )]
    TooManyPoints(Resolution),
}

/// A graph, and how far it can be trusted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Series {
    /// Each period of the range by its start, also the empty ones.
    pub points: Vec<(WallTime, Counts)>,
    /// The members that have not answered. If there are any, the graph may be outdated.
    pub missing: BTreeSet<MemberId>,
    /// Whether old sums may be lacking, or reading was given up at its bound.
    pub is_incomplete: bool,
    /// Why a table has too few copies, if one has.
    pub shortage: Option<Shortage>,
}

#[derive(Debug)]
struct Level {
    resolution: Resolution,
    rest: Option<Span>,
    /// The stored sums of the next finer rows.
    sums: BTreeMap<u32, Sum>,
    /// The sums of the rows that have no finer ones: minutes, and what has come late.
    own: BTreeMap<u32, Sum>,
}

/// A graph that is being read.
#[derive(Debug)]
pub struct Graph {
    owner: Owner,
    starts: Vec<u32>,
    /// The resolution asked for, and then the finer ones.
    levels: Vec<Level>,
    reads: usize,
    series: Series,
}

impl Graph {
    /// Plans a graph of the periods from the one that contains `from` to the one that contains
    /// `to`.
    pub fn new(
        now: WallTime,
        owner: Owner,
        resolution: Resolution,
        (from, to): (WallTime, WallTime),
    ) -> Result<Self, GraphError> {
        if to < from {
            return Err(GraphError::Backwards);
        }
        let (from, to) = (resolution.start(seconds(from)), resolution.end(seconds(to)));
        let starts = core::iter::successors(Some(from), |one| resolution.end(*one).checked_add(1));
        let starts: Vec<_> = starts.take_while(|one| *one <= to).take(POINTS_MAX + 1).collect();
        if starts.len() > POINTS_MAX {
            return Err(GraphError::TooManyPoints(resolution));
        }
        let recent = seconds(now).saturating_sub(UNSUMMED_SECS);
        let levels =
            Resolution::ALL.into_iter().rev().filter(|one| *one <= resolution).map(|one| {
                let parent = one.coarser().filter(|_| one < resolution);
                let from = parent.map_or(from, |parent| parent.start(recent).max(from));
                let rest = (from <= to).then_some(Span::seconds(from, to));
                Level { resolution: one, rest, sums: BTreeMap::new(), own: BTreeMap::new() }
            });
        Ok(Self { owner, starts, levels: levels.collect(), reads: 0, series: Series::default() })
    }

    /// Returns what to read next.
    pub fn query(&self) -> Option<Query> {
        let level = self.levels.iter().find(|level| level.rest.is_some())?;
        (self.reads < READS_MAX).then_some(Query {
            table: self.owner.family().table(level.resolution),
            subject: Some(self.owner.subject()),
            span: level.rest?,
            newest_first: false,
            limit: READ_ROWS_MAX,
            filter: Vec::new(),
        })
    }

    /// Takes the answer to [`Self::query`].
    pub fn take(&mut self, answer: Answer) {
        let by = self.levels[0].resolution;
        let Some(level) = self.levels.iter_mut().find(|level| level.rest.is_some()) else { return };
        let table = self.owner.family().table(level.resolution);
        for row in &answer.rows {
            let Some(sum) = Sum::of(table, row, by) else { continue };
            let sums = if row.key.detail == 0 { &mut level.sums } else { &mut level.own };
            sums.entry(level.resolution.start(row.key.time)).or_default().add(&sum);
        }
        level.rest = answer.rest;
        self.reads += 1;
        self.series.missing.extend(answer.missing);
        self.series.is_incomplete |= answer.is_incomplete;
        self.series.shortage = self.series.shortage.or(answer.shortage);
    }

    /// Returns the graph.
    pub fn finish(self) -> Series {
        let Self { starts, levels, mut series, .. } = self;
        series.is_incomplete |= levels.iter().any(|level| level.rest.is_some());
        let mut finer = BTreeMap::new();
        for Level { resolution, mut sums, own, .. } in levels.into_iter().rev() {
            let mut computed = BTreeMap::<_, Sum>::new();
            for (time, sum) in &finer {
                computed.entry(resolution.start(*time)).or_default().add(sum);
            }
            computed.retain(|time, sum| sums.get(time).is_none_or(|one| one.version < sum.version));
            sums.append(&mut computed);
            own.iter().for_each(|(time, sum)| sums.entry(*time).or_default().add(sum));
            finer = sums;
        }
        let point = |start: u32| {
            (
                WallTime::from_unix_secs(start.into()),
                finer.remove(&start).unwrap_or_default().counts,
            )
        };
        Series { points: starts.into_iter().map(point).collect(), ..series }
    }
}
