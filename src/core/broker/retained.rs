//! Handles the delivery of retained MQTT messages. Each node delivers retained messages in the
//! order in which the cluster commits them. A client might subscribe while an update to a retained
//! message is still being committed. That client receives the old retained message first, and then
//! the update.
//!
//! While a retained message is waiting to be committed, the broker buffers later messages on the
//! same topic. This buffering keeps all messages on a topic in order. Source: MQTT 5.0 §3.3.1.3,
//! §4.6.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use mqtt::Qos;
use store::{Command, MqttMessage, RequestId};

use super::deliver::Source;
use super::message::Message;
use super::{Broker, BrokerView};

/// Maximum number of buffered messages per topic. To preserve order, the broker buffers a topic's
/// messages while an earlier retained message is being committed. If a topic exceeds this limit,
/// the broker gives up on preserving the order and delivers the buffered messages immediately.
const BEHIND_MAX: usize = 100;
/// Maximum total payload size of the buffered messages on one topic, in bytes. If a topic's buffer
/// exceeds this size, the broker gives up on preserving the order and delivers the buffered
/// messages immediately.
const BEHIND_BYTES_MAX: usize = 256 << 10;

/// Maximum number of [`Abandoned`] messages that the broker remembers. It forgets the oldest.
const ABANDONED_MAX: usize = 256;

/// A retained QoS 0 message whose proposal has failed, and which the cluster may still commit.
#[derive(Debug)]
pub(super) struct Abandoned {
    request: RequestId,
    topic: String,
    /// Whether a later message on its topic was delivered. It is then not delivered any more.
    is_overtaken: bool,
}

/// The abandoned messages, oldest first.
pub(super) type AbandonedMessages = VecDeque<Abandoned>;

/// The buffered messages of one topic, in order. While a retained message is being committed, later
/// messages on its topic wait in this buffer. The broker delivers the waiting messages as soon as
/// the Raft proposal for the retained message succeeds or fails.
#[derive(Debug, Default)]
pub(super) struct RetainedQueue {
    /// The request IDs of the pending Raft proposals, oldest first. Each proposal stores a retained
    /// message on this topic.
    pub(super) ahead: Vec<RequestId>,
    /// The topic's buffered messages. Each message is paired with the request ID of the Raft
    /// proposal that it is waiting for.
    behind: Vec<(RequestId, Arc<Message>)>,
}

/// The message buffers, by topic. A topic's entry is removed as soon as the topic has no
/// uncommitted retained messages.
pub(super) type RetainedQueues = BTreeMap<String, RetainedQueue>;

/// Returns the message of a command if subscribers get it only when the command is committed.
pub(super) fn delivered_at_commit(command: &Command) -> Option<&MqttMessage> {
    if let Command::PublishQos2(publish) = command {
        return Some(&publish.message);
    }
    let Command::PublishMessage(message) = command else { return None };
    message.retain.then_some(message)
}

impl Broker {
    /// Delivers a retained message or a will message that the cluster has just committed. An empty
    /// payload means that the topic's retained message was deleted.
    pub fn handle_retained(
        &mut self,
        view: BrokerView<'_>,
        request: RequestId,
        stored: &MqttMessage,
    ) {
        self.retained_at = view.state.applied_index();
        if stored.retain {
            self.slices.supersede(&stored.topic);
        } else {
            self.will_at = self.retained_at;
        }
        if !self.abandoned.iter().any(|one| one.request == request && one.is_overtaken) {
            self.deliver_stored(view, stored);
        }
        self.abandoned.retain(|one| one.request != request);
        self.forward_copy(view, request, stored);
        self.release_queued(view, request, &stored.topic);
        self.follow_retained(view, request);
    }

    fn deliver_stored(&mut self, view: BrokerView<'_>, stored: &MqttMessage) {
        if !self.routes.is_empty()
            && let Some(message) = Message::from_stored(stored)
        {
            self.deliver(view, &Arc::new(message), Source::Client);
        }
    }

    /// Delivers a message to connected clients. If an earlier retained message on the same topic is
    /// waiting to be committed, the new message is buffered to preserve the order.
    pub(super) fn deliver_in_order(&mut self, view: BrokerView<'_>, message: Arc<Message>) {
        // A retained message is normally delivered after the cluster has committed it. Without a
        // quorum, the proposal to store a retained message fails. At QoS 0, the broker does not
        // retry a failed proposal, so the message would never be committed or delivered. Without a
        // quorum, a QoS 0 message is therefore delivered without waiting for a commit.
        let is_lost = message.qos == Qos::AtMostOnce && !self.quorum;
        if message.retain && !is_lost {
            return;
        }
        for one in self.abandoned.iter_mut().filter(|one| one.topic == message.topic.as_str()) {
            one.is_overtaken = true;
        }
        self.forward_to_peers(view, &message);
        let queue = self.retained_queues.get_mut(message.topic.as_str());
        let last = queue.and_then(|queue| Some((*queue.ahead.last()?, &mut queue.behind)));
        let Some((request, behind)) = last else {
            return self.deliver(view, &message, Source::Client);
        };
        behind.push((request, message));
        let bytes: usize = behind.iter().map(|(_, message)| message.payload.len()).sum();
        if behind.len() > BEHIND_MAX || bytes > BEHIND_BYTES_MAX {
            for (_, message) in core::mem::take(behind) {
                self.deliver(view, &message, Source::Client);
            }
        }
    }

    /// Records that the broker has proposed a retained message to the cluster. Until the cluster
    /// commits or rejects this proposal, the broker buffers later messages on the same topic.
    pub(super) fn note_retained_proposal(&mut self, request: RequestId, command: &Command) {
        if let Some(message) = delivered_at_commit(command) {
            self.retained_queues.entry(message.topic.clone()).or_default().ahead.push(request);
        }
    }

    /// Delivers the messages that have been waiting behind a retained message. Call this when the
    /// proposal to store a retained message is no longer pending, whether it was committed,
    /// rejected or abandoned.
    pub(super) fn retained_failed(
        &mut self,
        view: BrokerView<'_>,
        request: RequestId,
        command: &Command,
    ) {
        let Some(message) = delivered_at_commit(command) else { return };
        let queue = self.retained_queues.get(&message.topic);
        if let Some(queue) = queue.filter(|one| message.qos == 0 && one.ahead.contains(&request)) {
            let topic = message.topic.clone();
            let is_overtaken = queue.behind.iter().any(|(after, _)| *after == request);
            self.abandoned.push_back(Abandoned { request, topic, is_overtaken });
            self.abandoned.drain(..self.abandoned.len().saturating_sub(ABANDONED_MAX));
        }
        self.release_queued(view, request, &message.topic);
    }

    fn release_queued(&mut self, view: BrokerView<'_>, request: RequestId, topic: &str) {
        let Some(queue) = self.retained_queues.get_mut(topic) else { return };
        queue.ahead.retain(|ahead| *ahead != request);
        let next: Vec<_> = queue.behind.extract_if(.., |(after, _)| *after == request).collect();
        if queue.ahead.is_empty() {
            self.retained_queues.remove(topic);
        }
        for (_, message) in next {
            self.deliver(view, &message, Source::Client);
        }
    }

    /// Handles a retained message that the cluster could not store. The message is not retained,
    /// but the current subscribers still receive it. Subscribers normally receive a retained
    /// message only after the cluster has committed it. Without this fallback the message would be
    /// lost, because its publisher will not retry.
    pub(super) fn deliver_unstored(&mut self, view: BrokerView<'_>, command: &Command) {
        if let Some(message) = delivered_at_commit(command).and_then(Message::from_stored) {
            self.deliver_everywhere(view, &Arc::new(message));
        }
    }
}
