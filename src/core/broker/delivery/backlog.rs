//! Lets MQTT clients catch up on events after this node has installed a Raft snapshot. A snapshot
//! replaces the node's state. The node never applies the log entries that the snapshot covers, so
//! its MQTT clients miss the events from those entries.
//!
//! The broker reads the missed events from the event log. Connected clients receive the missed
//! events in order, without duplicates, and before any newer events. While clients are catching up,
//! newer events stay on disk instead of being buffered in memory. If an event is not on this node's
//! disk, the node must fetch it from another node before delivering it. If the event does not
//! arrive within a time limit, the broker skips it. A client receives only events that occurred
//! after it connected.

use std::sync::Arc;

use clock::{Duration, Instant};
use mqtt::ReasonCode;
use store::{EventRecord, MissingEvents};

use crate::connection::client::LoginPhase;
use crate::connection::connect::anonymous_account;
use crate::delivery::deliver::{Source, is_full};
use crate::delivery::events::{EventReader, RETRY_AFTER};
use crate::message::Message;
use crate::{Broker, BrokerView, EVENTS_PER_READ, Effect, StreamId, Token};

/// How long to hold back newer events while an older event is missing from this node's disk.
const GAP_WAIT_MAX: Duration = Duration::from_secs(60);
/// While clients catch up on missed events, the broker pauses this long between batches so that the
/// node can do other work.
const BATCH_PAUSE: Duration = Duration::from_millis(1);
/// The interval at which the broker checks whether slow clients can accept another batch of events.
const SLOW_PAUSE: Duration = Duration::from_millis(20);
/// The broker waits at most this long for slow clients before it delivers the next batch of missed
/// events.
const SLOW_MAX: Duration = Duration::from_secs(1);

/// The broker's progress in delivering the events that its MQTT clients have missed. A node misses
/// events when it installs a Raft snapshot instead of applying each log entry.
#[derive(Debug)]
pub(crate) struct Backlog {
    /// Sequence number of the next missed event to deliver.
    next: u64,
    reading: Option<Token>,
    resume_at: Option<Instant>,
    slow_until: Instant,
    gap_wait_until: Instant,
}

/// What to do next about the missed events.
enum Step {
    Wait,
    Deliver { from: u64 },
    Done,
}

impl Backlog {
    fn new(next: u64, now: Instant) -> Self {
        Self {
            next,
            reading: None,
            resume_at: None,
            slow_until: now + SLOW_MAX,
            gap_wait_until: now + GAP_WAIT_MAX,
        }
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.reading.is_none().then_some(self.resume_at.unwrap_or(self.gap_wait_until))
    }

    /// Skips the events that are lost, and decides whether the next batch is due.
    ///
    /// * `slow`: whether a subscriber has no room for more.
    fn step(&mut self, view: BrokerView<'_>, reader: &mut EventReader, slow: bool) -> Step {
        let now = view.now.instant;
        if self.reading.is_some() || self.resume_at.is_some_and(|at| at > now) {
            return Step::Wait;
        }
        self.resume_at = None;
        let first = view.state.first_event();
        if self.next < first {
            reader.count_missed(first - self.next);
            self.moved_to(first, now);
        }
        if let Some(end) = reader.gap_end(self.next) {
            if now < self.gap_wait_until {
                return Step::Wait;
            }
            tracing::warn!(from = self.next, to = end, "events not found: clients miss them");
            reader.count_missed(end - self.next);
            self.moved_to(end, now);
            self.resume_at = Some(now + BATCH_PAUSE);
            return Step::Wait;
        }
        if self.next >= view.state.next_event() {
            return Step::Done;
        }
        if slow && now < self.slow_until {
            self.resume_at = Some(now + SLOW_PAUSE);
            return Step::Wait;
        }
        Step::Deliver { from: self.next }
    }

    fn begin_read(&mut self, token: Token) -> Effect {
        self.reading = Some(token);
        Effect::ReadEvents { token, from: self.next, limit: EVENTS_PER_READ }
    }

    /// Returns whether `token` belongs to the backlog's read.
    fn end_read(&mut self, token: Token) -> bool {
        self.reading.take_if(|reading| *reading == token).is_some()
    }

    /// Moves past those of `events` that are next in order, and returns them.
    fn advance<'r>(
        &mut self,
        view: BrokerView<'_>,
        reader: &mut EventReader,
        events: impl Iterator<Item = &'r EventRecord>,
    ) -> Vec<&'r EventRecord> {
        let now = view.now.instant;
        let mut next = self.next;
        let mut batch = Vec::new();
        for record in events.filter(|record| record.sequence >= view.state.first_event()) {
            // The event with sequence number `next` is lost, because it can no longer be fetched
            // from any other node. The I/O layer has already logged the loss of this event.
            if record.sequence > next && reader.gap_end(next).is_none() {
                reader.count_missed(record.sequence - next);
                next = record.sequence;
            }
            if record.sequence != next {
                break;
            }
            batch.push(record);
            next = record.sequence + 1;
        }
        if batch.is_empty() {
            self.resume_at = Some(now + RETRY_AFTER);
        } else {
            self.moved_to(next, now);
            self.slow_until = now + SLOW_MAX;
            self.resume_at = Some(now + BATCH_PAUSE);
        }
        batch
    }

    fn moved_to(&mut self, next: u64, now: Instant) {
        self.next = next;
        self.gap_wait_until = now + GAP_WAIT_MAX;
    }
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
        if before < view.state.next_event() && !self.routes.is_empty() {
            self.backlog.get_or_insert(Backlog::new(before, view.now.instant));
        }
        for name in self.names.keys().chain(self.wills.sessions()).cloned().collect::<Vec<_>>() {
            self.will_changed(view, &name);
        }
        let streams: Vec<StreamId> = self.clients.keys().copied().collect();
        for stream in streams {
            self.check_client(view, stream);
        }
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
        let backlog = self.backlog.as_ref().and_then(Backlog::poll_timeout);
        backlog.into_iter().chain(self.events.poll_timeout()).min()
    }

    /// Returns how many lost events the broker has detected since the previous call.
    pub fn take_events_missed(&mut self) -> u64 {
        self.events.take_missed()
    }

    /// Reads the next batch of missed events. When all missed events have been delivered, the
    /// broker goes back to delivering new events immediately.
    pub(crate) fn catch_up(&mut self, view: BrokerView<'_>) {
        if self.backlog.is_none() {
            return;
        }
        let slow = self.has_slow_client();
        let Some(backlog) = &mut self.backlog else { return };
        match backlog.step(view, &mut self.events, slow) {
            Step::Wait => {}
            Step::Done => self.backlog = None,
            Step::Deliver { from } => match self.events.cached_batch(from) {
                Some(events) => self.deliver_batch(view, events.iter().map(AsRef::as_ref)),
                None => self.effects.push_back(backlog.begin_read(self.tokens.issue())),
            },
        }
    }

    /// Handles event records that the I/O layer has read from disk. Returns `false` if `token`
    /// does not match the pending disk read that `catch_up` started.
    pub(crate) fn backlog_read(
        &mut self,
        view: BrokerView<'_>,
        token: Token,
        events: &[EventRecord],
    ) -> bool {
        if !self.backlog.as_mut().is_some_and(|backlog| backlog.end_read(token)) {
            return false;
        }
        self.deliver_batch(view, events.iter());
        true
    }

    fn deliver_batch<'r>(
        &mut self,
        view: BrokerView<'_>,
        events: impl Iterator<Item = &'r EventRecord>,
    ) {
        let Some(backlog) = &mut self.backlog else { return };
        for record in backlog.advance(view, &mut self.events, events) {
            if let Some(message) = Message::from_event(record) {
                self.deliver(view, &Arc::new(message), Source::Event(record.sequence));
            }
        }
    }

    fn has_slow_client(&self) -> bool {
        let limit = self.config.session.max_queue;
        self.clients
            .values()
            .filter(|client| !client.subscriptions.is_empty())
            .any(|client| !client.connection.is_writable() || is_full(&client.session, limit))
    }
}
