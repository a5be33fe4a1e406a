//! Tracks how many bytes of client-published messages are queued for each persistent session. This
//! module also finds the session with the most queued bytes, and tracks the total number of queue
//! entries across all sessions. The counts are derived from the queues and are not replicated. A
//! message that is queued for several sessions counts in full towards each session's byte total.

use imbl::{OrdMap, OrdSet};

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct QueueBytes {
    sessions: OrdMap<String, u64>,
    by_weight: OrdSet<(u64, String)>,
    entries: u64,
}

impl QueueBytes {
    /// The total size in bytes of the client-published messages in a session's queue.
    pub(crate) fn of(&self, client_id: &str) -> u64 {
        self.sessions.get(client_id).copied().unwrap_or(0)
    }

    /// The sessions that have client-published messages, the one with the most bytes first.
    pub(crate) fn heaviest_first(&self) -> impl Iterator<Item = &str> {
        self.by_weight.iter().rev().map(|(_, client_id)| client_id.as_str())
    }

    /// The total number of entries across all queues.
    pub(crate) const fn entries(&self) -> u64 {
        self.entries
    }

    /// Records that an entry was added to a session's queue. Increments the entry count and adds
    /// `bytes` to the session's byte total. Pass 0 for `bytes` if the entry is a device event,
    /// because only client-published messages count towards the byte total.
    pub(crate) fn add(&mut self, client_id: &str, bytes: u64) {
        self.entries = self.entries.saturating_add(1);
        self.set(client_id, self.of(client_id).saturating_add(bytes));
    }

    /// Records that an entry was removed from a session's queue. Decrements the entry count and
    /// subtracts `bytes` from the session's byte total.
    pub(crate) fn take(&mut self, client_id: &str, bytes: u64) {
        debug_assert!(self.entries > 0, "only an entry that was queued is removed");
        debug_assert!(self.of(client_id) >= bytes, "it weighs as much as when it was queued");
        self.entries = self.entries.saturating_sub(1);
        self.set(client_id, self.of(client_id).saturating_sub(bytes));
    }

    fn set(&mut self, client_id: &str, bytes: u64) {
        let before = self.of(client_id);
        if before == bytes {
            return;
        }
        if before > 0 {
            self.by_weight.remove(&(before, client_id.to_owned()));
        }
        if bytes > 0 {
            self.by_weight.insert((bytes, client_id.to_owned()));
            self.sessions.insert(client_id.to_owned(), bytes);
        } else {
            self.sessions.remove(client_id);
        }
    }
}
