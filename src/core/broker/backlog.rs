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

use super::client::LoginPhase;
use super::deliver::{Source, is_full};
use super::message::Message;
use super::{Broker, BrokerView, EVENTS_PER_READ, Effect, StreamId, Token};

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
/// Delay before retrying the read of an event record that should be on the node's disk.
const RETRY_AFTER: Duration = Duration::from_millis(50);

/// The broker's progress in delivering the events that its MQTT clients have missed. A node misses
/// events when it installs a Raft snapshot instead of applying each log entry.
#[derive(Debug)]
pub(super) struct Backlog {
    /// Sequence number of the next missed event to deliver.
    next: u64,
    reading: Option<Token>,
    resume_at: Option<Instant>,
    slow_until: Instant,
    gap_wait_until: Instant,
}

impl Backlog {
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
        self.password_cache.clear();
        // The snapshot might hide that a client was connected to another node.
        self.offline.retain(|name, offline| {
            let session = view.state.client_session(name);
            offline.elsewhere |= session.is_some_and(|session| session.fence != offline.fence);
            session.is_some()
        });
        let now = view.now.instant;
        if before < view.state.next_event() && !self.routes.is_empty() {
            self.backlog.get_or_insert(Backlog {
                next: before,
                reading: None,
                resume_at: None,
                slow_until: now + SLOW_MAX,
                gap_wait_until: now + GAP_WAIT_MAX,
            });
        }
        for name in self.names.keys().chain(self.wills.keys()).cloned().collect::<Vec<_>>() {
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
            store::ANONYMOUS => Some(super::connect::anonymous_account(view.state)),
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
        self.missing_events = missing;
        self.resume_stalled(view);
        self.catch_up(view);
    }

    /// Retries delivery to clients that are blocked by a missing event. A client's queue holds only
    /// references to events, and a referenced event might not be on this node's disk yet.
    pub(super) fn resume_stalled(&mut self, view: BrokerView<'_>) {
        self.stalled_retry_at = None;
        for stream in core::mem::take(&mut self.stalled) {
            if let Some(client) = self.clients.get_mut(&stream) {
                client.loading = false;
                self.load(view, stream);
                self.settle(view, stream);
            }
        }
    }

    /// Handles the case where an event in a client's queue is missing from this node's disk. Either
    /// this node has not yet fetched the event from another node, or the event is permanently lost.
    pub(super) fn handle_event_not_found(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        sequence: u64,
        events: &[EventRecord],
    ) {
        self.stalled.insert(stream);
        if self.missing_events.gap_end(sequence).is_some() {
            return;
        }
        let passed = events.first().is_some_and(|record| record.sequence > sequence);
        if passed || sequence < view.state.first_event() {
            self.lost_events.insert(sequence);
            self.events_missed += 1;
        }
        self.stalled_retry_at.get_or_insert(view.now.instant + RETRY_AFTER);
    }

    /// Returns the time at which the broker next tries to deliver events that its clients have
    /// missed. If a client's queued event was missing from disk, this deadline also triggers the
    /// next attempt to read that event.
    pub(super) fn backlog_deadline(&self) -> Option<Instant> {
        let backlog = self.backlog.as_ref().filter(|backlog| backlog.reading.is_none());
        let backlog = backlog.map(|one| one.resume_at.unwrap_or(one.gap_wait_until));
        backlog.into_iter().chain(self.stalled_retry_at).min()
    }

    /// Returns how many lost events the broker has detected since the previous call.
    pub fn take_events_missed(&mut self) -> u64 {
        core::mem::take(&mut self.events_missed)
    }

    /// Reads the next batch of missed events. When all missed events have been delivered, the
    /// broker goes back to delivering new events immediately.
    pub(super) fn catch_up(&mut self, view: BrokerView<'_>) {
        let now = view.now.instant;
        if self.backlog.is_none() {
            return;
        }
        let slow = self.has_slow_client();
        let Some(backlog) = &mut self.backlog else { return };
        if backlog.reading.is_some() || backlog.resume_at.is_some_and(|at| at > now) {
            return;
        }
        backlog.resume_at = None;
        let first = view.state.first_event();
        if backlog.next < first {
            self.events_missed += first - backlog.next;
            backlog.moved_to(first, now);
        }
        if let Some(end) = self.missing_events.gap_end(backlog.next) {
            if now < backlog.gap_wait_until {
                return;
            }
            tracing::warn!(from = backlog.next, to = end, "events not found: clients miss them");
            self.events_missed += end - backlog.next;
            backlog.moved_to(end, now);
            backlog.resume_at = Some(now + BATCH_PAUSE);
            return;
        }
        if backlog.next >= view.state.next_event() {
            self.backlog = None;
            return;
        }
        if slow && now < backlog.slow_until {
            backlog.resume_at = Some(now + SLOW_PAUSE);
            return;
        }
        let from = backlog.next;
        if self.recent.contains_key(&from) {
            let events = self.recent.range(from..).take(EVENTS_PER_READ);
            let events: Vec<Arc<EventRecord>> =
                events.map(|(_, record)| Arc::clone(record)).collect();
            self.deliver_batch(view, events.iter().map(AsRef::as_ref));
        } else {
            let token = self.token();
            if let Some(backlog) = &mut self.backlog {
                backlog.reading = Some(token);
            }
            let limit = EVENTS_PER_READ;
            self.effects.push_back(Effect::ReadEvents { token, from, limit });
        }
    }

    /// Handles event records that the I/O layer has read from disk. Returns `false` if `token`
    /// does not match the pending disk read that `catch_up` started.
    pub(super) fn backlog_read(
        &mut self,
        view: BrokerView<'_>,
        token: Token,
        events: &[EventRecord],
    ) -> bool {
        let Some(backlog) = self.backlog.as_mut().filter(|one| one.reading == Some(token)) else {
            return false;
        };
        backlog.reading = None;
        self.deliver_batch(view, events.iter());
        true
    }

    fn deliver_batch<'r>(
        &mut self,
        view: BrokerView<'_>,
        events: impl Iterator<Item = &'r EventRecord>,
    ) {
        let now = view.now.instant;
        let Some(mut next) = self.backlog.as_ref().map(|backlog| backlog.next) else { return };
        let mut any = false;
        for record in events.filter(|record| record.sequence >= view.state.first_event()) {
            // The event with sequence number `next` is lost, because it can no longer be fetched
            // from any other node. The I/O layer has already logged the loss of this event.
            if record.sequence > next && self.missing_events.gap_end(next).is_none() {
                self.events_missed += record.sequence - next;
                next = record.sequence;
            }
            if record.sequence != next {
                break;
            }
            if let Some(message) = Message::from_event(record) {
                self.deliver(view, &Arc::new(message), Source::Event(record.sequence));
            }
            next = record.sequence + 1;
            any = true;
        }
        if let Some(backlog) = &mut self.backlog {
            if any {
                backlog.moved_to(next, now);
                backlog.slow_until = now + SLOW_MAX;
            }
            backlog.resume_at = Some(now + if any { BATCH_PAUSE } else { RETRY_AFTER });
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
