//! Sends many retained messages in slices: those that a new subscription matches, and those that
//! changed while the node caught up by a snapshot.
//!
//! All clients of a node share one budget of steps. When it is spent, the clients wait in line for
//! the next slice, and the node handles frames in between. Source: MQTT 5.0 §3.3.1.3.

use std::collections::VecDeque;
use std::sync::Arc;

use clock::{Duration, Instant};
use mqtt::Qos;
use store::{MqttMessage, RetainedDiff, RetainedScan, ScanStep, State};

use crate::connection::client::{Client, UNSENT_BYTES_MAX};
use crate::delivery::deliver::Source;
use crate::message::{Message, QueuedMessage};
use crate::{Broker, BrokerView, StreamId};

/// The work of one slice. A step is one topic that is looked at, or [`STEP_BYTES`] that are sent.
pub(crate) const SLICE_STEPS: usize = 1_000;
const STEP_BYTES: usize = 256;
/// Time from the start of one slice to the start of the next.
const SLICE_EVERY: Duration = Duration::from_millis(1);
/// Retained messages fill a client's queue only up to this many messages and bytes. The rest of the
/// queue is left for the messages that are published meanwhile, which cannot wait in the state.
const QUEUED_MAX: usize = 64;
const QUEUED_BYTES_MAX: usize = 256 << 10;

/// A new subscription that is waiting for its retained messages. The broker sends these messages
/// after the SUBACK.
#[derive(Clone, Debug)]
pub(crate) struct PendingRetained {
    pub(crate) scan: RetainedScan,
    pub(crate) qos: Qos,
    pub(crate) identifier: Option<u32>,
}

/// The budget of the current slice, and the work that waits for the next.
#[derive(Debug, Default)]
pub(crate) struct Slices {
    steps_left: usize,
    next_at: Option<Instant>,
    waiting: VecDeque<StreamId>,
    /// What each installed snapshot has changed, with the time of the installation.
    diffs: VecDeque<(Instant, RetainedDiff)>,
}

impl Slices {
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.next_at.filter(|_| !self.waiting.is_empty() || !self.diffs.is_empty())
    }

    /// Begins a slice if one is due.
    fn renew(&mut self, now: Instant) {
        if self.next_at.is_none_or(|at| at <= now) {
            (self.steps_left, self.next_at) = (SLICE_STEPS, Some(now + SLICE_EVERY));
        }
    }

    fn spend(&mut self, steps: usize) {
        self.steps_left = self.steps_left.saturating_sub(steps);
    }

    /// Notes that `topic` has a newer retained message than any snapshot brought.
    pub(crate) fn supersede(&mut self, topic: &str) {
        self.diffs.iter_mut().for_each(|(_, diff)| diff.skip(topic));
    }

    /// Adds the work of finding what a snapshot has changed.
    fn restored(&mut self, view: BrokerView<'_>, before: &State) {
        self.diffs.push_back((view.now.instant, RetainedDiff::new(before, view.state)));
    }

    /// Returns the next message that a snapshot has changed, with the time of the installation, if
    /// the budget suffices to find it.
    fn next_change(&mut self) -> Option<(Instant, MqttMessage)> {
        while self.steps_left > 0 {
            let (at, diff) = self.diffs.front_mut()?;
            match diff.step() {
                ScanStep::Found(stored) => return Some((*at, stored)),
                ScanStep::Skipped => {}
                ScanStep::End => drop(self.diffs.pop_front()),
            }
            self.spend(1);
        }
        None
    }

    /// Pays for finding a changed message, and for the copies that went to clients.
    fn spend_on_change(&mut self, message: &MqttMessage, copies: u64) {
        let copies = usize::try_from(copies).unwrap_or(usize::MAX);
        self.spend(copies.saturating_mul(1 + size(message) / STEP_BYTES));
        self.spend(1);
    }

    /// Returns the next client in line, unless the budget is spent.
    fn next_client(&mut self) -> Option<StreamId> {
        if self.steps_left == 0 {
            return None;
        }
        let stream = self.waiting.pop_front()?;
        self.spend(1);
        Some(stream)
    }

    /// Queues retained messages for a client, and puts it in line when the budget is spent. Returns
    /// whether any message was queued.
    fn load(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        client: &mut Client,
        max_queue: usize,
    ) -> bool {
        let Some(identity) = &client.identity else { return false };
        if client.pending_retained.is_empty()
            || client.awaits_slice
            || client.unsent_bytes >= UNSENT_BYTES_MAX
        {
            return false;
        }
        if self.poll_timeout().is_none() {
            self.renew(view.now.instant);
        }
        let queue = &client.session.state().queue;
        let before = queue.len();
        let mut queued = before;
        let mut bytes: usize = queue.iter().map(|entry| entry.message.message.payload.len()).sum();
        let queued_max = QUEUED_MAX.min(max_queue.div_ceil(2));
        while queued < queued_max
            && bytes < QUEUED_BYTES_MAX
            && let Some(mut first) = client.pending_retained.first_entry()
        {
            if self.steps_left == 0 {
                client.awaits_slice = true;
                self.waiting.push_back(stream);
                break;
            }
            self.spend(1);
            let wants = first.get_mut();
            let stored = match wants.scan.step(view.state) {
                ScanStep::Found(retained) => &retained.message,
                ScanStep::Skipped => continue,
                ScanStep::End => {
                    first.remove();
                    continue;
                }
            };
            let is_allowed = identity.reads(view.state, &stored.topic);
            let Some(message) = is_allowed.then(|| Message::from_stored(stored)).flatten() else {
                continue;
            };
            self.spend(size(stored) / STEP_BYTES);
            queued += 1;
            bytes += stored.payload.len();
            let qos = message.qos.min(wants.qos);
            let message = Arc::new(message);
            let subscription_ids = Vec::from_iter(wants.identifier);
            let entry = QueuedMessage {
                deadline: message.deadline(view.now),
                message,
                position: None,
                subscription_ids,
                retain: true,
            };
            let _ = client.session.enqueue(entry, qos);
        }
        if client.pending_retained.is_empty() {
            // Removing the entries one by one leaves the map's memory allocated.
            client.pending_retained.clear();
        }
        queued > before
    }
}

fn size(message: &MqttMessage) -> usize {
    message.topic.len() + message.payload.len()
}

impl Broker {
    /// Begins to send the retained messages for the subscriptions that a SUBACK has confirmed.
    pub(crate) fn send_retained(
        &mut self,
        view: BrokerView<'_>,
        stream: StreamId,
        wanted: &[PendingRetained],
    ) {
        if wanted.is_empty() {
            return;
        }
        let Some(client) = self.clients.get_mut(&stream) else { return };
        let texts = wanted.iter().map(|wants| (wants.scan.filter().to_string(), wants.clone()));
        client
            .pending_retained
            .extend(texts.filter(|(text, _)| client.subscriptions.contains_key(text)));
        self.load_retained(view, stream);
        self.pump(view, stream);
    }

    /// Queues some of the retained messages that a client has yet to receive for its new
    /// subscriptions. Returns whether any message was queued.
    pub(crate) fn load_retained(&mut self, view: BrokerView<'_>, stream: StreamId) -> bool {
        let Some(client) = self.clients.get_mut(&stream) else { return false };
        self.slices.load(view, stream, client, self.config.session.max_queue)
    }

    /// Notifies subscribers of the retained messages that changed when this node installed a Raft
    /// snapshot. `before` is the replicated state from before the snapshot was installed. A
    /// deletion is reported as a message with an empty payload.
    pub fn handle_retained_since(&mut self, view: BrokerView<'_>, before: &State) {
        if !self.routes.is_empty() {
            self.slices.restored(view, before);
            self.serve_retained(view);
        }
    }

    /// Spends what is left of the slice, or a new slice, on the work that waits.
    pub(crate) fn serve_retained(&mut self, view: BrokerView<'_>) {
        self.slices.renew(view.now.instant);
        while let Some((at, stored)) = self.slices.next_change() {
            // A subscription that is younger than the snapshot gets its messages from the state.
            let source = Source::Forwarded(at);
            let before = self.stats.sent_or_dropped();
            if let Some(message) = Message::from_stored(&stored) {
                self.deliver(view, &Arc::new(message), source);
            }
            self.slices.spend_on_change(&stored, self.stats.sent_or_dropped() - before);
        }
        while let Some(stream) = self.slices.next_client() {
            if let Some(client) = self.clients.get_mut(&stream) {
                client.awaits_slice = false;
                self.settle(view, stream);
            }
        }
    }
}
