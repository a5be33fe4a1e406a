//! Records the events strictly in their order. Most come from the node's loop. Those that did not
//! are read from the event log: after a start, after a snapshot, with a new file, and when the task
//! has fallen behind.

use std::collections::VecDeque;

use clock::{Duration, Instant, Now};
use eventual_store::EventualStore;
use history::Recorder;
use store::HistoryRegistry;

use crate::history::environment::Environment;
use crate::history::mailbox::{LiveEvent, LogPosition};
use crate::storage::StorageError;

/// How many events one step reads from the event log.
const STEP_EVENTS: usize = 512;
/// Pause between two steps that get further. Calls and messages are served in it.
const STEP_PAUSE: Duration = Duration::from_millis(1);
/// Pause while the store takes no rows, or the event log lacks the next event.
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// One store's place in the event log.
#[derive(Debug)]
pub(crate) struct CatchUp {
    recorder: Recorder,
    /// The store's bookmark at its start. Some events behind it were recorded before.
    begun_at: u64,
    /// The first event that is not recorded.
    pub(crate) next: u64,
    /// When the next step is due, while it is behind.
    pub(crate) step_at: Option<Instant>,
    /// Events that the event log no longer had, since the caller has last taken this number.
    pub(crate) skipped: u64,
}

impl CatchUp {
    pub(crate) fn new(bookmark: u64) -> Self {
        // Events are counted from 1.
        let (recorder, next) = (Recorder::default(), bookmark.max(1));
        Self { recorder, begun_at: next, next, step_at: None, skipped: 0 }
    }

    /// Records the events of `waiting` whose turn it is, or takes one step in the event log.
    pub(crate) fn advance(
        &mut self,
        (store, now): (&mut EventualStore, Now),
        waiting: &mut VecDeque<LiveEvent>,
        (position, registry): (&LogPosition, &HistoryRegistry),
        environment: &dyn Environment,
    ) {
        if self.step_at.is_some_and(|at| now.instant < at) {
            return;
        }
        self.step_at = Some(now.instant + RETRY_AFTER);
        while let Some(LiveEvent { epoch, event, .. }) =
            waiting.front().filter(|live| live.after <= self.next)
        {
            if event.sequence >= self.next {
                let is_live = *epoch == store.layout().epoch;
                if self.recorder.record(store, now, event, is_live).is_err() {
                    return;
                }
                self.next = event.sequence + 1;
            }
            waiting.pop_front();
        }
        let (before, end) = (self.next, waiting.front().map_or(position.live_from, |it| it.after));
        self.skip_to(position.first_event.min(end));
        if self.next < end {
            self.read((store, now), (end, registry), environment);
        }
        if self.next >= end && waiting.is_empty() {
            self.step_at = None;
        } else if self.next > before {
            self.step_at = Some(now.instant + STEP_PAUSE);
        }
    }

    /// Records some of the events below `end` from the event log.
    fn read(
        &mut self,
        (store, now): (&mut EventualStore, Now),
        (end, registry): (u64, &HistoryRegistry),
        log: &dyn Environment,
    ) {
        // Asked before the log is read, or a gap that is filled in between would seem to be final.
        let missing = log.missing_events();
        let events = match log.events(self.next, STEP_EVENTS).or_else(|_| log.events(self.next, 1))
        {
            Ok(events) => events,
            Err(error @ StorageError::Unreadable { .. }) => {
                tracing::warn!(%error, "the history goes on without an event");
                return self.skip_to(self.next + 1);
            }
            // The disk is full, an event awaits its repair, or the node is about to stop.
            Err(_) => return,
        };
        for record in events {
            let sequence = record.sequence;
            let gaps = missing.iter().filter(|(_, to)| *to > self.next);
            let awaited = gaps.map(|(from, _)| *from).min().unwrap_or(u64::MAX);
            self.skip_to(sequence.min(end).min(awaited));
            if self.next != sequence || sequence >= end {
                return;
            }
            let event = registry.logged(&record);
            if event.is_some_and(|event| self.recorder.record(store, now, &event, false).is_err()) {
                return;
            }
            self.next = sequence + 1;
        }
    }

    fn skip_to(&mut self, sequence: u64) {
        if self.next > self.begun_at {
            self.skipped += sequence.saturating_sub(self.next);
        }
        self.next = self.next.max(sequence);
    }
}
