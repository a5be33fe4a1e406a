//! Finds the events that clients have yet to receive: in a cache, on disk, or after a wait.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clock::{Duration, Instant};
use store::{EventRecord, MissingEvents};

use crate::{BrokerView, EVENTS_PER_READ, Effect, StreamId, Token};

/// Maximum number of events in the broker's in-memory cache. Events that are queued for persistent
/// sessions are read from this cache when possible.
const RECENT_MAX: usize = 2_048;
/// Delay before retrying the read of an event record that should be on the node's disk.
pub(crate) const RETRY_AFTER: Duration = Duration::from_millis(50);

/// Where an event in a client's queue is.
pub(crate) enum Lookup<'a> {
    Cached(&'a EventRecord),
    OnDisk,
    /// The node has yet to fetch the event. The client now counts as stalled.
    Stalled,
    Lost,
}

/// The broker's access to the event log.
#[derive(Debug, Default)]
pub(crate) struct EventReader {
    recent: BTreeMap<u64, Arc<EventRecord>>,
    /// The running disk reads, each with its client and the event that the client needs.
    reads: BTreeMap<Token, (StreamId, u64)>,
    /// The event records that are not on this node's disk yet.
    missing: MissingEvents,
    /// Clients whose delivery is stalled. Each of these clients is waiting for an event that is not
    /// on this node's disk.
    stalled: BTreeSet<StreamId>,
    retry_at: Option<Instant>,
    /// Sequence numbers of events that are queued for a client but can no longer be found in the
    /// event log.
    lost: BTreeSet<u64>,
    /// Number of events that were never delivered because they were lost from the event log.
    missed: u64,
}

impl EventReader {
    /// Caches a new event. A full cache drops its oldest.
    pub(crate) fn push(&mut self, record: &EventRecord) {
        if self.recent.len() >= RECENT_MAX {
            self.recent.pop_first();
        }
        self.recent.insert(record.sequence, Arc::new(record.clone()));
    }

    /// Caches events from disk, even beyond the limit. Call [`Self::trim`] after using them.
    pub(crate) fn extend(&mut self, records: &[EventRecord]) {
        for record in records {
            self.recent.insert(record.sequence, Arc::new(record.clone()));
        }
    }

    pub(crate) fn trim(&mut self) {
        while self.recent.len() > RECENT_MAX {
            self.recent.pop_first();
        }
    }

    /// Returns the cached events from `from` on, up to the first that is not cached.
    pub(crate) fn cached_batch(&self, from: u64, limit: usize) -> Option<Vec<Arc<EventRecord>>> {
        let numbered = self.recent.range(from..).zip(from..).take(limit);
        let in_order = numbered.map_while(|((at, record), due)| (*at == due).then_some(record));
        Some(in_order.cloned().collect::<Vec<_>>()).filter(|batch| !batch.is_empty())
    }

    /// Looks for the next event in a client's queue.
    pub(crate) fn lookup(&mut self, stream: StreamId, sequence: u64) -> Lookup<'_> {
        if let Some(record) = self.recent.get(&sequence) {
            Lookup::Cached(record)
        } else if self.lost.remove(&sequence) {
            Lookup::Lost
        } else if self.gap_end(sequence).is_some() {
            self.stalled.insert(stream);
            Lookup::Stalled
        } else {
            Lookup::OnDisk
        }
    }

    pub(crate) fn begin_read(&mut self, token: Token, stream: StreamId, from: u64) -> Effect {
        self.reads.insert(token, (stream, from));
        Effect::ReadEvents { token, from, limit: EVENTS_PER_READ }
    }

    /// Returns the client and the event that a read was for.
    pub(crate) fn end_read(&mut self, token: Token) -> Option<(StreamId, u64)> {
        self.reads.remove(&token)
    }

    /// Handles the case where an event in a client's queue is missing from this node's disk. Either
    /// this node has not yet fetched the event from another node, or the event is permanently lost.
    pub(crate) fn not_found(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        sequence: u64,
        events: &[EventRecord],
    ) {
        self.stalled.insert(stream);
        if self.gap_end(sequence).is_some() {
            return;
        }
        let passed = events.first().is_some_and(|record| record.sequence > sequence);
        if passed || sequence < view.state.first_event() {
            self.lost.insert(sequence);
            self.missed += 1;
        }
        self.retry_at.get_or_insert(view.now.instant + RETRY_AFTER);
    }

    /// Returns when the stalled clients are to try again.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.retry_at
    }

    pub(crate) fn take_stalled(&mut self) -> BTreeSet<StreamId> {
        self.retry_at = None;
        core::mem::take(&mut self.stalled)
    }

    pub(crate) fn handle_missing(&mut self, missing: MissingEvents) {
        self.missing = missing;
    }

    /// Returns the end of the gap on this node's disk that contains an event.
    pub(crate) fn gap_end(&self, sequence: u64) -> Option<u64> {
        self.missing.gap_end(sequence)
    }

    pub(crate) fn count_missed(&mut self, events: u64) {
        self.missed += events;
    }

    pub(crate) fn take_missed(&mut self) -> u64 {
        core::mem::take(&mut self.missed)
    }
}
