//! Keeps the replicated list of events that are set aside in step with what the owner does.
//!
//! The owner's changes are numbered, and each record repeats those that the state does not show
//! yet. So none is lost with a proposal, and none is applied twice.

use std::collections::{BTreeSet, VecDeque};

use clock::{Duration, Instant};
use planted_bugs::Bug;
use store::integrations::Integration;
use store::set_aside::{Change, Changes, SetAsideEvent};

use super::device_queue::Waiting;

/// Number of changes in one record.
const RECORD_MAX: usize = 256;
/// With so many changes that are not recorded, no request begins.
const UNRECORDED_MAX: usize = 2_048;
/// How often the list is searched for events that an operator has asked for.
const SEARCH_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct SetAsideLog {
    /// The number of the first change in `unrecorded`.
    first: u64,
    unrecorded: VecDeque<Change>,
    /// The events that are in the list, or on their way into it.
    listed: BTreeSet<u64>,
    /// The events to send again that are not read yet.
    to_resend: VecDeque<u64>,
    /// Those, and the ones that are read and have no outcome.
    resending: BTreeSet<u64>,
    search_at: Instant,
}

impl SetAsideLog {
    pub(super) fn of(integration: &Integration) -> Self {
        let first = integration.set_aside.as_ref().map_or(0, |list| list.changes);
        Self { first, ..Self::default() }
    }

    /// Learns which changes are recorded, and which events are asked for.
    pub(super) fn follow(&mut self, now: Instant, integration: &Integration) {
        let Some(list) = &integration.set_aside else { return };
        while self.first < list.changes {
            self.unrecorded.pop_front();
            self.first += 1;
        }
        if now < self.search_at {
            return;
        }
        self.search_at = now + SEARCH_EVERY;
        let changed: BTreeSet<_> = self.unrecorded.iter().map(Change::sequence).collect();
        for event in list.events.values().filter(|event| event.is_requested) {
            if !changed.contains(&event.sequence) && self.resending.insert(event.sequence) {
                self.to_resend.push_back(event.sequence);
            }
        }
        self.listed = list.events.keys().copied().chain(changed).collect();
    }

    pub(super) fn next_to_resend(&mut self) -> Option<u64> {
        self.to_resend.pop_front()
    }

    /// The next search finds the event again, unless the event log has dropped it.
    pub(super) fn note_unread(&mut self, sequence: u64) {
        self.resending.remove(&sequence);
    }

    pub(super) fn forget_resends(&mut self) {
        (self.to_resend, self.resending) = Default::default();
    }

    /// A replay or a new owner can deliver an event of the list, too.
    pub(super) fn note_delivered(&mut self, sequence: u64) {
        self.resending.remove(&sequence);
        if self.listed.remove(&sequence) {
            self.unrecorded.push_back(Change::Delivered(sequence));
        }
    }

    pub(super) fn note_set_aside(&mut self, Waiting { record, why, .. }: Waiting) {
        if planted_bugs::planted(Bug::SetAsideForgotten) {
            return;
        }
        self.resending.remove(&record.sequence);
        self.listed.insert(record.sequence);
        self.unrecorded.push_back(Change::SetAside(SetAsideEvent {
            sequence: record.sequence,
            time: record.time,
            dev_eui: record.device.dev_eui,
            reason: why,
            is_requested: false,
        }));
    }

    pub(super) fn has_backlog(&self) -> bool {
        self.unrecorded.len() > RECORD_MAX
    }

    pub(super) fn is_full(&self) -> bool {
        self.unrecorded.len() >= UNRECORDED_MAX
    }

    /// Keeps a position from passing an event that the next record has no room for.
    pub(super) fn limit_position(&self, next: u64) -> u64 {
        self.unrecorded.iter().skip(RECORD_MAX).map(Change::sequence).fold(next, u64::min)
    }

    /// Returns the changes for the next record.
    pub(super) fn changes(&self) -> Option<Changes> {
        let changes: Vec<_> = self.unrecorded.iter().take(RECORD_MAX).cloned().collect();
        (!changes.is_empty()).then_some(Changes { first: self.first, changes })
    }
}
