//! Lets MQTT clients that are behind read the event log.
//!
//! A client falls behind when it has no room for a new event, or when this node installs a Raft
//! snapshot and so never applies some entries. The broker then keeps only its position in the log.
//! The clients that have room take turns, and those at the same position share a read. Each gets
//! its events in order and once, and gets new ones at once again when it has reached the end.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use clock::{Duration, Instant};
use mqtt::{LOOKUP_BUDGET, ReasonCode, TopicName};
use store::{EventRecord, MissingEvents};

use crate::connection::client::{Client, LoginPhase};
use crate::connection::connect::anonymous_account;
use crate::delivery::deliver::{Source, is_full};
use crate::delivery::events::{EventReader, RETRY_AFTER};
use crate::message::Message;
use crate::{Broker, BrokerView, Effect, StreamId, Token};

/// How long to hold back newer events while an older event is missing from this node's disk.
const GAP_WAIT_MAX: Duration = Duration::from_secs(60);
/// The pause between two batches, in which the node does other work.
const BATCH_PAUSE: Duration = Duration::from_millis(1);
/// Events in one batch. A busy node has few turns, and a client must still gain on the log.
const BATCH_EVENTS: usize = 256;

/// The clients that are behind.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    cursors: BTreeMap<StreamId, Cursor>,
    /// Those of them that have room.
    ready: BTreeSet<StreamId>,
    /// The client whose turn comes next, or the first one after it.
    turn: u64,
    /// The running disk read, with its first event.
    reading: Option<(Token, u64)>,
    resume_at: Option<Instant>,
    /// The lost events below this one are counted, however many clients come across them.
    counted_below: u64,
}

#[derive(Clone, Copy, Debug)]
struct Cursor {
    /// Sequence number of the first event that the client has not been offered.
    next: u64,
    /// When the client stops waiting for that event, if it is missing.
    gap_wait_until: Option<Instant>,
}

impl Cursor {
    const fn at(next: u64) -> Self {
        Self { next, gap_wait_until: None }
    }
}

impl Backlog {
    /// Returns a client's position, if it is behind.
    pub(crate) fn position(&self, stream: StreamId) -> Option<u64> {
        self.cursors.get(&stream).map(|cursor| cursor.next)
    }

    /// Notes that a client has no room for the event `next`.
    pub(crate) fn stop_at(&mut self, stream: StreamId, next: u64) {
        self.cursors.insert(stream, Cursor::at(next));
        self.ready.remove(&stream);
    }

    pub(crate) fn remove(&mut self, stream: StreamId) {
        self.cursors.remove(&stream);
        self.ready.remove(&stream);
    }

    /// Returns whether a client has room, and its position among `events`.
    fn is_ready_in(&self, stream: StreamId, events: &RangeInclusive<u64>) -> bool {
        self.ready.contains(&stream) && self.position(stream).is_some_and(|at| events.contains(&at))
    }

    fn resume_by(&mut self, at: Instant) {
        self.resume_at = Some(self.resume_at.map_or(at, |known| known.min(at)));
    }

    /// Returns the first event of the next batch, if one is due.
    fn next_batch(&mut self, view: BrokerView<'_>, reader: &mut EventReader) -> Option<u64> {
        let now = view.now.instant;
        self.resume_at.take_if(|at| *at <= now && self.reading.is_none())?;
        let turn = StreamId(self.turn);
        let in_turn = self.ready.range(turn..).chain(self.ready.range(..turn));
        for stream in in_turn.copied().collect::<Vec<_>>() {
            let Some(cursor) = self.cursors.get(&stream).copied() else { continue };
            let cursor = self.skip_lost(view, reader, cursor);
            self.cursors.insert(stream, cursor);
            if let Some(until) = cursor.gap_wait_until {
                self.resume_by(until);
            } else if cursor.next >= view.state.next_event() {
                self.remove(stream);
            } else {
                self.turn = stream.0 + 1;
                return Some(cursor.next);
            }
        }
        None
    }

    /// Moves a cursor past the events that the log has dropped, or that have not come in time.
    fn skip_lost(
        &mut self,
        view: BrokerView<'_>,
        reader: &mut EventReader,
        mut cursor: Cursor,
    ) -> Cursor {
        let (now, first) = (view.now.instant, view.state.first_event());
        if cursor.next < first {
            self.count_lost(reader, cursor.next..first);
            cursor = Cursor::at(first);
        }
        while let Some(end) = reader.gap_end(cursor.next) {
            if now < *cursor.gap_wait_until.get_or_insert(now + GAP_WAIT_MAX) {
                return cursor;
            }
            self.count_lost(reader, cursor.next..end);
            cursor = Cursor::at(end);
        }
        Cursor::at(cursor.next)
    }

    fn count_lost(&mut self, reader: &mut EventReader, events: Range<u64>) {
        let (from, to) = (events.start.max(self.counted_below), events.end);
        if from < to {
            tracing::warn!(from, to, "events not found: clients miss them");
            reader.count_missed(to - from);
            self.counted_below = to;
        }
    }

    /// Moves the clients that have had a batch to its end.
    fn advance(&mut self, view: BrokerView<'_>, batch: Range<u64>) {
        for stream in self.ready.clone() {
            if !self.position(stream).is_some_and(|at| batch.contains(&at)) {
                continue;
            }
            if batch.end < view.state.next_event() {
                self.cursors.insert(stream, Cursor::at(batch.end));
            } else {
                self.remove(stream);
            }
        }
        let pause = if batch.is_empty() { RETRY_AFTER } else { BATCH_PAUSE };
        self.resume_at = (!self.ready.is_empty()).then(|| view.now.instant + pause);
    }
}

/// Returns whether a client that is behind has room for a batch.
fn has_room(client: &Client, max_queue: usize) -> bool {
    client.connection.is_writable() && !is_full(&client.session, max_queue.div_ceil(4))
}

impl Broker {
    /// Called after this node has installed a Raft snapshot. This method disconnects a client if
    /// the client's account has changed, or if another connection has taken over its session.
    /// Clients have missed the events that the snapshot covers, so this method also starts
    /// delivering those events from the event log.
    ///
    /// * `before`: the value of `next_event()` just before the snapshot was installed.
    pub fn handle_restored(&mut self, view: BrokerView<'_>, before: u64) {
        self.passwords.forget_all();
        self.offline.restored(view.state);
        let has_missed =
            |client: &Client| before < view.state.next_event() && !client.subscriptions.is_empty();
        for (stream, _) in self.clients.iter().filter(|(_, client)| has_missed(client)) {
            self.backlog.cursors.entry(*stream).or_insert(Cursor::at(before));
        }
        for name in self.names.keys().chain(self.wills.sessions()).cloned().collect::<Vec<_>>() {
            self.will_changed(view, &name);
        }
        let streams: Vec<StreamId> = self.clients.keys().copied().collect();
        for stream in streams {
            self.check_client(view, stream);
            self.note_room(view, stream);
        }
        self.backlog.resume_by(view.now.instant);
        self.catch_up(view);
    }

    /// Checks that a client's connection is still valid after this node has installed a Raft
    /// snapshot. The broker disconnects the client if its account has changed or its session now
    /// belongs to another connection. If the client stays connected and has a persistent session,
    /// the broker loads its queued messages.
    fn check_client(&mut self, view: BrokerView<'_>, stream: StreamId) {
        let Some(client) = self.clients.get(&stream) else { return };
        let (Some(identity), LoginPhase::Open) = (&client.identity, &client.phase) else { return };
        let account = match identity.account.name.as_str() {
            store::ANONYMOUS => Some(anonymous_account(view.state)),
            name => view.state.shared_mqtt_account(name),
        };
        if account.as_ref() != Some(&identity.account) {
            return self.end(view, stream, ReasonCode::NotAuthorized);
        }
        if let Some(fence) = client.fence {
            let session = view.state.client_session(&identity.name);
            if session.is_none_or(|session| session.fence != fence) {
                return self.end(view, stream, ReasonCode::SessionTakenOver);
            }
            self.load(view, stream);
            self.settle(view, stream);
        }
    }

    /// Records which event records are missing from this node's disk.
    pub fn handle_missing_events(&mut self, view: BrokerView<'_>, missing: MissingEvents) {
        self.events.handle_missing(missing);
        self.resume_stalled(view);
        self.backlog.resume_by(view.now.instant);
        self.catch_up(view);
    }

    /// Retries delivery to clients that are blocked by a missing event. A client's queue holds only
    /// references to events, and a referenced event might not be on this node's disk yet.
    pub(crate) fn resume_stalled(&mut self, view: BrokerView<'_>) {
        for stream in self.events.take_stalled() {
            self.resume_loading(view, stream);
        }
    }

    /// Goes on with the queue of a client that has waited for an event.
    pub(crate) fn resume_loading(&mut self, view: BrokerView<'_>, stream: StreamId) {
        if let Some(client) = self.clients.get_mut(&stream) {
            client.loading = false;
            self.load(view, stream);
            self.settle(view, stream);
        }
    }

    /// Returns the time at which the broker next tries to deliver events that its clients have
    /// missed. If a client's queued event was missing from disk, this deadline also triggers the
    /// next attempt to read that event.
    pub(crate) fn backlog_deadline(&self) -> Option<Instant> {
        let backlog = self.backlog.resume_at.filter(|_| self.backlog.reading.is_none());
        backlog.into_iter().chain(self.events.poll_timeout()).min()
    }

    /// Returns how many lost events the broker has detected since the previous call.
    pub fn take_events_missed(&mut self) -> u64 {
        self.events.take_missed()
    }

    /// Gives a client that is behind its turns, if it has room.
    pub(crate) fn note_room(&mut self, view: BrokerView<'_>, stream: StreamId) {
        let max_queue = self.config.session.max_queue;
        if self.backlog.cursors.contains_key(&stream)
            && !self.backlog.ready.contains(&stream)
            && self.clients.get(&stream).is_some_and(|client| has_room(client, max_queue))
        {
            self.backlog.ready.insert(stream);
            self.backlog.resume_by(view.now.instant + BATCH_PAUSE);
        }
    }

    /// Reads the next batch for the clients that are behind, if one is due.
    pub(crate) fn catch_up(&mut self, view: BrokerView<'_>) {
        let Some(from) = self.backlog.next_batch(view, &mut self.events) else { return };
        if let Some(events) = self.events.cached_batch(from, BATCH_EVENTS) {
            return self.deliver_batch(view, from, events.iter().map(AsRef::as_ref));
        }
        let token = self.tokens.issue();
        self.backlog.reading = Some((token, from));
        self.effects.push_back(Effect::ReadEvents { token, from, limit: BATCH_EVENTS });
    }

    /// Handles event records that the I/O layer has read from disk. Returns `false` if `token`
    /// does not match the pending disk read that `catch_up` started.
    pub(crate) fn backlog_read(
        &mut self,
        view: BrokerView<'_>,
        token: Token,
        events: &[EventRecord],
    ) -> bool {
        let Some((_, from)) = self.backlog.reading.take_if(|(own, _)| *own == token) else {
            return false;
        };
        self.deliver_batch(view, from, events.iter());
        true
    }

    fn deliver_batch<'r>(
        &mut self,
        view: BrokerView<'_>,
        from: u64,
        events: impl Iterator<Item = &'r EventRecord>,
    ) {
        let mut next = from;
        for record in events {
            if record.sequence > next && self.events.gap_end(next).is_some() {
                break;
            }
            // What lies between is on no node's disk.
            self.backlog.count_lost(&mut self.events, next..record.sequence);
            self.deliver_late(view, from, record);
            next = record.sequence + 1;
        }
        self.backlog.advance(view, from..next);
    }

    /// Delivers an event to the clients that take part in the batch which begins at `from`.
    fn deliver_late(&mut self, view: BrokerView<'_>, from: u64, record: &EventRecord) {
        let so_far = from..=record.sequence;
        // Rendering costs ten times as much as this search, and a client may want few events.
        let Ok(topic) = TopicName::parse(&record.topic()) else { return };
        let routes = self.routes.lookup(&topic, LOOKUP_BUDGET).matches;
        if routes.iter().any(|(stream, _)| self.backlog.is_ready_in(*stream, &so_far))
            && let Some(message) = Message::from_event(record).map(Arc::new)
        {
            let source = Source::Event(record.sequence);
            for found in self.matches(&message, source) {
                if self.backlog.is_ready_in(found.stream, &so_far) {
                    self.deliver_to(view, &message, found, source);
                }
            }
        }
    }
}
