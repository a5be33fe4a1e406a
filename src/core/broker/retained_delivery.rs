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

use super::client::UNSENT_BYTES_MAX;
use super::deliver::Source;
use super::message::{Message, QueuedMessage};
use super::{Broker, BrokerView, StreamId};

/// The work of one slice. A step is one topic that is looked at, or [`STEP_BYTES`] that are sent.
pub(super) const SLICE_STEPS: usize = 1_000;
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
    pub(super) scan: RetainedScan,
    pub(super) qos: Qos,
    pub(super) identifier: Option<u32>,
}

/// The budget of the current slice, and the work that waits for the next.
#[derive(Debug, Default)]
pub(super) struct Slices {
    steps_left: usize,
    next_at: Option<Instant>,
    waiting: VecDeque<StreamId>,
    /// What each installed snapshot has changed, with the time of the installation.
    diffs: VecDeque<(Instant, RetainedDiff)>,
}

impl Slices {
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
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
    pub(super) fn supersede(&mut self, topic: &str) {
        self.diffs.iter_mut().for_each(|(_, diff)| diff.skip(topic));
    }
}

fn size(message: &MqttMessage) -> usize {
    message.topic.len() + message.payload.len()
}

impl Broker {
    /// Begins to send the retained messages for the subscriptions that a SUBACK has confirmed.
    pub(super) fn send_retained(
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
    pub(super) fn load_retained(&mut self, view: BrokerView<'_>, stream: StreamId) -> bool {
        let Some(client) = self.clients.get_mut(&stream) else { return false };
        let Some(identity) = &client.identity else { return false };
        if client.pending_retained.is_empty()
            || client.awaits_slice
            || client.unsent_bytes >= UNSENT_BYTES_MAX
        {
            return false;
        }
        let slices = &mut self.slices;
        if slices.poll_timeout().is_none() {
            slices.renew(view.now.instant);
        }
        let queue = &client.session.state().queue;
        let (before, mut queued) = (queue.len(), queue.len());
        let mut bytes: usize = queue.iter().map(|one| one.message.message.payload.len()).sum();
        let queued_max = QUEUED_MAX.min(self.config.session.max_queue.div_ceil(2));
        while queued < queued_max
            && bytes < QUEUED_BYTES_MAX
            && let Some(mut first) = client.pending_retained.first_entry()
        {
            if slices.steps_left == 0 {
                client.awaits_slice = true;
                slices.waiting.push_back(stream);
                break;
            }
            slices.spend(1);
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
            slices.spend(size(stored) / STEP_BYTES);
            (queued, bytes) = (queued + 1, bytes + stored.payload.len());
            let (qos, message) = (message.qos.min(wants.qos), Arc::new(message));
            let subscription_ids = Vec::from_iter(wants.identifier);
            let entry = QueuedMessage { message, position: None, subscription_ids, retain: true };
            let _ = client.session.enqueue(entry, qos);
        }
        if client.pending_retained.is_empty() {
            // Removing the entries one by one leaves the map's memory allocated.
            client.pending_retained.clear();
        }
        queued > before
    }

    /// Notifies subscribers of the retained messages that changed when this node installed a Raft
    /// snapshot. `before` is the replicated state from before the snapshot was installed. A
    /// deletion is reported as a message with an empty payload.
    pub fn handle_retained_since(&mut self, view: BrokerView<'_>, before: &State) {
        if !self.routes.is_empty() {
            let diff = RetainedDiff::new(before, view.state);
            self.slices.diffs.push_back((view.now.instant, diff));
            self.serve_retained(view);
        }
    }

    /// Spends what is left of the slice, or a new slice, on the work that waits.
    pub(super) fn serve_retained(&mut self, view: BrokerView<'_>) {
        self.slices.renew(view.now.instant);
        while self.slices.steps_left > 0
            && let Some((at, diff)) = self.slices.diffs.front_mut()
        {
            // A subscription that is younger than the snapshot gets its messages from the state.
            let (source, sent) = (Source::Forwarded(*at), self.stats.sent + self.stats.dropped);
            match diff.step() {
                ScanStep::Found(stored) => {
                    if let Some(message) = Message::from_stored(&stored) {
                        self.deliver(view, &Arc::new(message), source);
                    }
                    let copies = self.stats.sent + self.stats.dropped - sent;
                    let copies = usize::try_from(copies).unwrap_or(usize::MAX);
                    self.slices.spend(copies.saturating_mul(1 + size(&stored) / STEP_BYTES));
                }
                ScanStep::Skipped => {}
                ScanStep::End => drop(self.slices.diffs.pop_front()),
            }
            self.slices.spend(1);
        }
        while self.slices.steps_left > 0
            && let Some(stream) = self.slices.waiting.pop_front()
        {
            self.slices.spend(1);
            if let Some(client) = self.clients.get_mut(&stream) {
                client.awaits_slice = false;
                self.settle(view, stream);
            }
        }
    }
}
