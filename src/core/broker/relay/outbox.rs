//! The sending end of the ordered stream from this broker to one other broker. This send queue (the
//! outbox) keeps each message or route change until the receiving broker acknowledges it.
//!
//! A timeout never triggers a retransmission, because duplicates would pile up on a slow link. If
//! the receiver acknowledges nothing for a while, the sender sends a probe that contains no data.
//! The receiver responds by reporting how many items have arrived. From this count, the sender can
//! tell whether any data was lost.

use std::collections::VecDeque;

use bytes::Bytes;
use clock::{Duration, Instant};
use planted_bugs::Bug;

use super::wire::{BrokerMessage, EncodedItem};

/// Maximum number of bytes that have been sent but not yet acknowledged. The limit exists because
/// Raft traffic shares the same link.
const WINDOW_BYTES: usize = 256 << 10;
/// Memory overhead of one outbox entry, in addition to its payload.
const ENTRY_BYTES: usize = 64;
/// Size limit in bytes for queued control data, such as subscription changes. When this limit is
/// exceeded, the broker discards everything in the send queue except unsent MQTT messages. The
/// stream to the peer then restarts with the full list of topic filters.
const CONTROL_BYTES_MAX: usize = 16 << 20;
/// How long the sender waits for an acknowledgement before it asks the receiver how much data has
/// arrived.
const PROBE_AFTER: Duration = Duration::from_millis(250);

/// Distinguishes MQTT messages from the control data that one broker sends to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EntryKind {
    Message,
    /// A `$SYS` message. The next update replaces it, so dropping it is no loss.
    Statistic,
    /// A notification that something has changed on this node. For example, this node has added a
    /// topic filter, or a client has connected.
    Control,
    /// One chunk of this node's full list of topic filters. A broker first sends each peer the
    /// complete list of topic filters that its own clients subscribe to.
    Copy,
}

impl EntryKind {
    const fn is_message(self) -> bool {
        matches!(self, Self::Message | Self::Statistic)
    }
}

#[derive(Debug)]
struct Entry {
    ticket: u64,
    at: Instant,
    kind: EntryKind,
    bytes: Bytes,
    /// Whether this entry must not be sent yet. Entries are sent in order, so delaying this entry
    /// also delays everything queued behind it.
    is_blocked: bool,
}

#[derive(Debug, Default)]
pub(super) struct Outbox {
    stream: u64,
    /// The index of the oldest queued entry, counted from the start of the stream.
    base: u64,
    entries: VecDeque<Entry>,
    /// The number of entries that are in flight, and their total size in bytes.
    sent: (usize, usize),
    /// Total size in bytes of the queued MQTT messages.
    pub(super) message_bytes: usize,
    control_bytes: usize,
    /// The sequence number of the entry that was most recently added to this send queue. The
    /// sequence numbers keep increasing even when the stream to the peer is restarted.
    pub(super) ticket: u64,
    /// This node's progress in sending its full list of topic filters to the peer, one chunk at a
    /// time. The string is the last topic filter that was queued for the peer. The next chunk
    /// starts after that filter. The integer is the sequence number of the most recent chunk in the
    /// send queue. The field is `None` when all topic filters have been added to the send queue.
    pub(super) copied: Option<(String, u64)>,
    /// The instant at which this node started waiting for the peer's next acknowledgement.
    pub(super) silent_since: Option<Instant>,
    pub(super) probe_at: Option<Instant>,
}

impl Outbox {
    /// * `stream`: a random number that identifies the outgoing stream.
    pub(super) fn new(stream: u64) -> Self {
        Self { stream, copied: Some((String::new(), 0)), ..Self::default() }
    }

    fn bytes_of(&mut self, kind: EntryKind) -> &mut usize {
        if kind.is_message() { &mut self.message_bytes } else { &mut self.control_bytes }
    }

    /// Queues an item, and returns its sequence number (ticket).
    pub(super) fn push(&mut self, at: Instant, kind: EntryKind, bytes: Bytes) -> u64 {
        if kind == EntryKind::Control && self.control_bytes > CONTROL_BYTES_MAX {
            // The stream is about to restart, so drop the entries that are currently in flight. The
            // peer might still receive the data in flight, so resending it on the new stream could
            // cause duplicates.
            self.entries.drain(..self.sent.0);
            self.restart(EntryKind::is_message);
        }
        self.ticket += 1;
        *self.bytes_of(kind) += bytes.len() + ENTRY_BYTES;
        self.entries.push_back(Entry { ticket: self.ticket, at, kind, bytes, is_blocked: false });
        self.silent_since.get_or_insert(at);
        self.probe_at.get_or_insert(at + PROBE_AFTER);
        self.ticket
    }

    fn position(&self, ticket: u64) -> Option<usize> {
        self.entries.binary_search_by_key(&ticket, |entry| entry.ticket).ok()
    }

    /// Puts an entry in the send queue on hold, or releases the entry for sending. The `ticket`
    /// argument is the entry's sequence number. The broker might queue an MQTT message for a peer
    /// before it knows whether that peer has a subscriber. The message stays on hold while the
    /// broker checks for a subscriber.
    pub(super) fn set_blocked(&mut self, ticket: u64, is_blocked: bool) {
        if let Some(entry) = self.position(ticket).and_then(|at| self.entries.get_mut(at)) {
            entry.is_blocked = is_blocked;
        }
    }

    /// Removes the entry with the sequence number `ticket`. Only an unsent entry can be removed.
    /// The caller should have put the entry on hold with `set_blocked` to prevent it from being
    /// sent.
    pub(super) fn withdraw(&mut self, ticket: u64) {
        let position = self.position(ticket);
        let Some(entry) = position.and_then(|at| self.entries.remove(at)) else { return };
        *self.bytes_of(entry.kind) -= entry.bytes.len() + ENTRY_BYTES;
        if position == Some(0) {
            self.silent_since = self.entries.front().map(|oldest| oldest.at);
            self.probe_at = self.silent_since.map(|since| since + PROBE_AFTER);
        }
    }

    /// Returns whether the entry with the given sequence number and all earlier entries have left
    /// the send queue.
    pub(super) fn is_done(&self, ticket: u64) -> bool {
        self.entries.front().is_none_or(|oldest| oldest.ticket > ticket)
    }

    /// Restarts the stream to the peer under a new ID. The `keeps` predicate selects which kinds of
    /// entry stay in the queue, and all other entries are discarded. Returns the number of dropped
    /// messages.
    pub(super) fn restart(&mut self, keeps: impl Fn(EntryKind) -> bool) -> u64 {
        let (entries, mut dropped) = (core::mem::take(&mut self.entries), 0);
        *self = Self { ticket: self.ticket, ..Self::new(self.stream.wrapping_add(1)) };
        for entry in entries {
            if keeps(entry.kind) {
                *self.bytes_of(entry.kind) += entry.bytes.len() + ENTRY_BYTES;
                self.entries.push_back(entry);
            } else {
                dropped += u64::from(entry.kind == EntryKind::Message);
            }
        }
        dropped
    }

    /// Handles a [`BrokerMessage::Ack`].
    pub(super) fn handle_ack(&mut self, now: Instant, stream: u64, next: u64, gap: bool) {
        if stream != self.stream {
            return;
        }
        if next < self.base {
            // The peer has forgotten data that it already acknowledged. Usually, the peer has
            // restarted and lost its in-memory state.
            self.restart(|kind| kind != EntryKind::Copy);
            self.copied.take_if(|_| planted_bugs::planted(Bug::RoutesNotCopiedAgain));
            return;
        }
        let before = self.base;
        while self.base < next
            && let Some(entry) = self.entries.pop_front()
        {
            self.base += 1;
            *self.bytes_of(entry.kind) -= entry.bytes.len() + ENTRY_BYTES;
            let (count, bytes) = self.sent;
            self.sent = (count.saturating_sub(1), bytes.saturating_sub(entry.bytes.len()));
        }
        if gap {
            self.sent = (0, 0);
        }
        if self.base > before {
            self.silent_since = (!self.entries.is_empty()).then_some(now);
            self.probe_at = self.silent_since.map(|since| since + PROBE_AFTER);
        }
    }

    /// Returns the next batch of items to send. If the peer's acknowledgement is overdue, the
    /// returned batch contains no items and serves only to probe the peer. The peer responds to the
    /// probe by reporting how many items it has received.
    pub(super) fn poll_batch(&mut self, now: Instant) -> Option<BrokerMessage> {
        let (first, mut items) = (self.base + self.sent.0 as u64, Vec::new());
        if self.probe_at.is_some_and(|at| at <= now) {
            self.probe_at = Some(now + PROBE_AFTER);
            return Some(BrokerMessage::Batch { stream: self.stream, first, items });
        }
        while self.sent.1 < WINDOW_BYTES
            && let Some(Entry { at, bytes, is_blocked: false, .. }) = self.entries.get(self.sent.0)
        {
            self.sent = (self.sent.0 + 1, self.sent.1 + bytes.len());
            let age_ms = u64::try_from(now.since(*at).as_millis()).unwrap_or(u64::MAX);
            items.push(EncodedItem { age_ms, bytes: bytes.clone() });
        }
        (!items.is_empty()).then_some(BrokerMessage::Batch { stream: self.stream, first, items })
    }
}
