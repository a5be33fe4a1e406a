//! The node's side of the history: it turns log entries, frame records and counts into
//! [`HistoryInput`]s for a task outside the loop, and never waits for that task.
//!
//! Nothing here draws a random number or sends a peer message, and no frame depends on it.

mod counts;
mod frames;
mod input;
mod layout;

use std::collections::BTreeSet;

use clock::{Duration, Instant, Now, WallTime};
use history::{Owner, tables};
use store::{Entry, EventRecord, HistoryRegistry, NodeId};

use self::counts::Counters;
use self::frames::Frames;
pub use self::input::HistoryInput;
use crate::effect::Effect;
use crate::machine::{Node, Phase};
use crate::metrics::drops::DropReason;

/// Longest time between two reports of counts.
const REPORT_EVERY: Duration = Duration::from_secs(5);
/// Least time between two reports of log entries that bring only the time.
const TIME_EVERY: Duration = Duration::from_secs(1);

/// The settings of the history on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryConfig {
    /// The bounds of the tables.
    pub tables: tables::Settings,
    /// How long tombstones wait for a cleaned member. The leader's value counts.
    pub tombstone_lifetime: Duration,
    /// The replication factor for a cluster in which none was chosen yet.
    pub initial_factor: Option<u8>,
}

impl Default for HistoryConfig {
    fn default() -> Self {
        Self {
            tables: tables::Settings::default(),
            tombstone_lifetime: Duration::from_hours(30 * 24),
            initial_factor: None,
        }
    }
}

/// What the node has told its history, and what it has still to tell.
#[derive(Debug, Default)]
pub(crate) struct History {
    config: Option<HistoryConfig>,
    /// When the next report is due, and when the last one was; `None` until the history begins.
    report: Option<(Instant, WallTime)>,
    epoch: u64,
    registry: HistoryRegistry,
    /// When the last log entry was reported.
    applied_at: Option<Instant>,
    links: BTreeSet<NodeId>,
    frames: Frames,
    counters: Counters,
    /// Number of this start's proposals.
    proposals: u64,
}

impl History {
    pub(crate) fn new(config: Option<HistoryConfig>) -> Self {
        Self { config, ..Self::default() }
    }

    pub(crate) fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        self.report.map(|(at, _)| (at, "history"))
    }

    const fn has_begun(&self) -> bool {
        self.report.is_some()
    }

    /// Begins the next period of counting. It ends with the minute at the latest, so that all its
    /// counts belong to one minute.
    fn begin_period(&mut self, now: Now) {
        let into_minute = now.wall.unix_micros().rem_euclid(60_000_000).cast_unsigned();
        let left = Duration::from_micros(60_000_000 - into_minute);
        self.report = Some((now.instant + left.min(REPORT_EVERY), now.wall));
    }
}

impl Node {
    /// Returns how many committed frames wait for their traces; `None` until the history begins.
    pub fn awaited_traces(&self) -> Option<usize> {
        self.history.has_begun().then(|| self.history.frames.awaited())
    }

    /// Counts records and counts that the history's task had no room for.
    pub fn count_history_dropped(&mut self, now: Now, count: u64) {
        self.metrics.drops.add(now, DropReason::HistoryOverload, count, "");
    }

    fn report(&mut self, input: HistoryInput) {
        self.effects.push_back(Effect::History(input));
    }

    /// Reports the layout and the registry, if they have changed. Returns whether the history runs.
    fn report_state(&mut self, now: Now) -> bool {
        let epoch = self.state.history_epoch();
        if self.history.config.is_none() || epoch == 0 {
            return false;
        }
        if !self.history.has_begun() {
            self.history.begin_period(now);
        }
        if core::mem::replace(&mut self.history.epoch, epoch) != epoch {
            self.report(HistoryInput::Layout(self.state.history_layout()));
            self.history.applied_at = None;
        }
        if !self.history.registry.is_of(&self.state) {
            self.history.registry = self.state.history_registry();
            self.report(HistoryInput::Registry(self.history.registry.clone()));
        }
        true
    }

    /// Reports a log entry that the state has just applied.
    pub(crate) fn report_applied(
        &mut self,
        now: Now,
        entry: &Entry,
        events: &[EventRecord],
        deleted: Vec<Owner>,
    ) {
        if !self.report_state(now) {
            return;
        }
        if !deleted.is_empty() {
            self.report(HistoryInput::Deleted(deleted));
        }
        let is_recent = |at| now.instant.since(at) < TIME_EVERY;
        if events.is_empty() && self.history.applied_at.is_some_and(is_recent) {
            return;
        }
        self.history.applied_at = Some(now.instant);
        let logged: Vec<_> =
            events.iter().filter_map(|event| self.history.registry.logged(event)).collect();
        // The log that is replayed at a start has frames whose traces will never come.
        if self.phase != Phase::Starting {
            self.history.frames.await_traces(now.instant, self.node, entry, &logged);
        }
        let (index, time, end) =
            (self.state.applied_index(), self.state.now(), self.state.next_event());
        let events = events.first().map_or(end, |first| first.sequence)..end;
        self.report(HistoryInput::Applied { index, time, events, logged });
    }

    /// Reports that a snapshot has just replaced the state.
    pub(crate) fn report_restored(&mut self, now: Now) {
        if self.report_state(now) {
            let (index, time, end) =
                (self.state.applied_index(), self.state.now(), self.state.next_event());
            self.report(HistoryInput::Restored);
            self.report(HistoryInput::Applied {
                index,
                time,
                events: end..end,
                logged: Vec::new(),
            });
        }
    }

    /// Reports and counts the frame records that are new.
    pub(crate) fn report_records(&mut self, now: Now) {
        let new = self.records.take_new();
        if !self.history.has_begun() {
            return;
        }
        for record in new {
            self.history.counters.count_record(&self.state, record);
            match self.history.frames.convert(
                now.instant,
                (self.node, self.boot),
                &self.state,
                record,
            ) {
                Ok(Some(row)) => self.effects.push_back(Effect::History(HistoryInput::Record(row))),
                Ok(None) => {}
                Err(reason) => self.metrics.drops.add(now, reason, 1, ""),
            }
        }
    }

    /// Reports the members that can be reached now and could not before, and the reverse.
    pub(crate) fn report_links(&mut self) {
        if !self.history.has_begun() {
            return;
        }
        let is_up = |id: &NodeId| self.peers.is_connected(*id) && self.liveness.hears(*id);
        let links = &mut self.history.links;
        let lost = links.iter().filter(|id| !is_up(id)).map(|id| (*id, false));
        let new = self.peers.links().filter(|id| !links.contains(id) && is_up(id));
        for (id, is_up) in lost.chain(new.map(|id| (id, true))).collect::<Vec<_>>() {
            if is_up {
                links.insert(id);
            } else {
                links.remove(&id);
            }
            self.effects.push_back(Effect::History(HistoryInput::Link { member: id.0, is_up }));
        }
    }

    /// Reports the counts, and proposes what the layout lacks, if that is due.
    pub(crate) fn handle_history_timeout(&mut self, now: Now) {
        if self.history.report.is_some_and(|(at, _)| at <= now.instant) {
            self.flush_history(now);
            self.history.frames.forget_old(now.instant);
            self.propose_layout_updates();
        }
    }

    /// Reports all counts now. Call it before the history's task stops.
    pub fn flush_history(&mut self, now: Now) {
        let Some((_, since)) = self.history.report else { return };
        self.records.flush(now);
        self.report_records(now);
        let own = Owner::node(&self.state.member_name(self.node));
        let counts = self.history.counters.take(now.instant, own);
        if !counts.is_empty() {
            self.report(HistoryInput::Counts(since, counts));
        }
        self.history.begin_period(now);
    }
}
