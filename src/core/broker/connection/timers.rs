//! The next deadline of each client.

use std::collections::{BTreeMap, BTreeSet};

use clock::Instant;

use crate::StreamId;

/// At most one deadline for each connection.
#[derive(Debug, Default)]
pub(crate) struct ClientTimers {
    by_time: BTreeSet<(Instant, StreamId)>,
    by_stream: BTreeMap<StreamId, Instant>,
}

impl ClientTimers {
    /// Replaces the deadline of a connection. `None` cancels it.
    pub(crate) fn set(&mut self, stream: StreamId, deadline: Option<Instant>) {
        if self.by_stream.get(&stream).copied() == deadline {
            return;
        }
        if let Some(at) = self.by_stream.remove(&stream) {
            self.by_time.remove(&(at, stream));
        }
        if let Some(at) = deadline {
            self.by_time.insert((at, stream));
            self.by_stream.insert(stream, at);
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.by_time.first().map(|(at, _)| *at)
    }

    /// Removes the earliest deadline if it has passed, and returns its connection.
    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<StreamId> {
        let (_, stream) = *self.by_time.first().filter(|(at, _)| *at <= now)?;
        self.set(stream, None);
        Some(stream)
    }
}
