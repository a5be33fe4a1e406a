//! The node's side of the history: it turns log entries, frame records and counts into
//! [`HistoryInput`]s for a task outside the loop, and never waits for that task.
//!
//! Nothing here sends a peer message, and no frame depends on it.

mod counts;
mod frames;
mod input;
mod layout;

use std::collections::BTreeSet;

use clock::{Duration, Instant, Now, WallTime};
use history::{Owner, tables};
use store::{Applied, Entry, HistoryRegistry, NodeId};

use self::counts::Counters;
use self::frames::Frames;
pub use self::input::HistoryInput;
use crate::context::{Advance, Context, Phase};
use crate::effect::Effect;
use crate::membership::liveness::Liveness;
use crate::records::Records;
use crate::timers::Timer;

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
    /// When the counts were last reported; `None` until the history begins.
    reported_at: Option<WallTime>,
    epoch: u64,
    registry: HistoryRegistry,
    /// When the last log entry was reported.
    applied_at: Option<Instant>,
    links: BTreeSet<NodeId>,
    frames: Frames,
    counters: Counters,
}

impl History {
    pub(crate) fn new(config: Option<HistoryConfig>) -> Self {
        Self { config, ..Self::default() }
    }

    const fn has_begun(&self) -> bool {
        self.reported_at.is_some()
    }

    /// Begins the next period of counting. It ends with the minute at the latest, so that all its
    /// counts belong to one minute.
    fn begin_period(&mut self, cx: &mut Context, now: Now) {
        let into_minute = now.wall.unix_micros().rem_euclid(60_000_000).cast_unsigned();
        let left = Duration::from_micros(60_000_000 - into_minute);
        cx.timers.set(Timer::History, now.instant + left.min(REPORT_EVERY));
        self.reported_at = Some(now.wall);
    }

    pub(crate) fn awaited_traces(&self) -> Option<usize> {
        self.has_begun().then(|| self.frames.awaited())
    }

    /// Reports the layout and the registry, if they have changed. Returns whether the history runs.
    fn report_state(&mut self, cx: &mut Context, now: Now) -> bool {
        let epoch = cx.state.history_epoch();
        if self.config.is_none() || epoch == 0 {
            return false;
        }
        if !self.has_begun() {
            self.begin_period(cx, now);
        }
        if core::mem::replace(&mut self.epoch, epoch) != epoch {
            report(cx, HistoryInput::Layout(cx.state.history_layout()));
            self.applied_at = None;
        }
        if !self.registry.is_of(&cx.state) {
            self.registry = cx.state.history_registry();
            report(cx, HistoryInput::Registry(self.registry.clone()));
        }
        true
    }

    /// Reports what has just changed the state.
    pub(crate) fn follow(&mut self, cx: &mut Context, now: Now, advance: Advance<'_>) {
        if !self.report_state(cx, now) {
            return;
        }
        match advance {
            Advance::Entry { entry, applied } => self.report_applied(cx, now, entry, applied),
            Advance::Snapshot { .. } => report_restored(cx),
        }
    }

    fn report_applied(&mut self, cx: &mut Context, now: Now, entry: &Entry, applied: &Applied) {
        let Applied { events, deleted, .. } = applied;
        if !deleted.is_empty() {
            report(cx, HistoryInput::Deleted(deleted.clone()));
        }
        let is_recent = |at| now.instant.since(at) < TIME_EVERY;
        if events.is_empty() && self.applied_at.is_some_and(is_recent) {
            return;
        }
        self.applied_at = Some(now.instant);
        let logged: Vec<_> =
            events.iter().filter_map(|event| self.registry.logged(event)).collect();
        // The log that is replayed at a start has frames whose traces will never come.
        if cx.phase != Phase::Starting {
            self.frames.await_traces(now.instant, cx.node, entry, &logged);
        }
        let index = cx.state.applied_index();
        let time = cx.state.now();
        let end = cx.state.next_event();
        let events = events.first().map_or(end, |first| first.sequence)..end;
        report(cx, HistoryInput::Applied { index, time, events, logged });
    }

    /// Reports and counts the frame records that are new.
    pub(crate) fn report_records(&mut self, cx: &mut Context, records: &mut Records, now: Now) {
        let new = records.take_new();
        if !self.has_begun() {
            return;
        }
        for record in new {
            self.counters.count_record(&cx.state, record);
            match self.frames.convert(now.instant, cx.node, cx.boot, &cx.state, record) {
                Ok(Some(row)) => cx.effects.push_back(Effect::History(HistoryInput::Record(row))),
                Ok(None) => {}
                Err(reason) => cx.metrics.drops.add(now, reason, 1, ""),
            }
        }
    }

    /// Counts a downlink for the usage of its tenant.
    pub(crate) fn count_transmitted(
        &mut self,
        state: &store::State,
        dev_eui: lorawan::DevEui,
        airtime: Duration,
    ) {
        if self.has_begun() {
            self.counters.count_transmitted(state, dev_eui, airtime);
        }
    }

    /// Reports the members that can be reached now and could not before, and the reverse.
    pub(crate) fn report_links(&mut self, cx: &mut Context, liveness: &Liveness) {
        if !self.has_begun() {
            return;
        }
        let is_up = |id: &NodeId| cx.peers.is_connected(*id) && liveness.hears(*id);
        let links = &mut self.links;
        let lost = links.iter().filter(|id| !is_up(id)).map(|id| (*id, false));
        let new = cx.peers.links().filter(|id| !links.contains(id) && is_up(id));
        for (id, is_up) in lost.chain(new.map(|id| (id, true))).collect::<Vec<_>>() {
            if is_up {
                links.insert(id);
            } else {
                links.remove(&id);
            }
            cx.effects.push_back(Effect::History(HistoryInput::Link { member: id.0, is_up }));
        }
    }

    /// Reports the counts, and proposes what the layout lacks.
    pub(crate) fn handle_timer(&mut self, cx: &mut Context, records: &mut Records, now: Now) {
        self.flush(cx, records, now);
        self.frames.forget_old(now.instant);
        self.propose_layout_updates(cx);
    }

    pub(crate) fn flush(&mut self, cx: &mut Context, records: &mut Records, now: Now) {
        let Some(since) = self.reported_at else { return };
        records.flush(now);
        self.report_records(cx, records, now);
        let own = Owner::node(&cx.state.member_name(cx.node));
        let counts = self.counters.take(now.instant, own);
        if !counts.is_empty() {
            report(cx, HistoryInput::Counts(since, counts));
        }
        self.begin_period(cx, now);
    }
}

fn report(cx: &mut Context, input: HistoryInput) {
    cx.effects.push_back(Effect::History(input));
}

/// Reports that a snapshot has just replaced the state.
fn report_restored(cx: &mut Context) {
    report(cx, HistoryInput::Restored);
    let end = cx.state.next_event();
    report(
        cx,
        HistoryInput::Applied {
            index: cx.state.applied_index(),
            time: cx.state.now(),
            events: end..end,
            logged: Vec::new(),
        },
    );
}
