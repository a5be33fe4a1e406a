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
use store::{Command, MqttMessage, RequestId, State};

use crate::delivery::deliver::Source;
use crate::delivery::unstored::UnstoredMessages;
use crate::message::Message;
use crate::{Broker, BrokerView};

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
struct Abandoned {
    request: RequestId,
    topic: String,
    /// Whether a later message on its topic was delivered. It is then not delivered any more.
    is_overtaken: bool,
}

/// The buffered messages of one topic, in order. While a retained message is being committed, later
/// messages on its topic wait in this buffer. The broker delivers the waiting messages as soon as
/// the Raft proposal for the retained message succeeds or fails.
#[derive(Debug, Default)]
struct RetainedQueue {
    /// The request IDs of the pending Raft proposals, oldest first. Each proposal stores a retained
    /// message on this topic.
    ahead: Vec<RequestId>,
    /// The topic's buffered messages. Each message is paired with the request ID of the Raft
    /// proposal that it is waiting for.
    behind: Vec<(RequestId, Arc<Message>)>,
}

/// Returns the message of a command if subscribers get it only when the command is committed.
pub(crate) fn delivered_at_commit(command: &Command) -> Option<&MqttMessage> {
    if let Command::PublishQos2(publish) = command {
        return Some(&publish.message);
    }
    let Command::PublishMessage(message) = command else { return None };
    message.retain.then_some(message)
}

/// Keeps the messages of a topic in order while some of them go through the Raft log.
#[derive(Debug, Default)]
pub(crate) struct RetainedOrder {
    /// The message buffers, by topic. A topic's entry is removed as soon as the topic has no
    /// uncommitted retained messages.
    queues: BTreeMap<String, RetainedQueue>,
    /// The abandoned messages, oldest first.
    abandoned: VecDeque<Abandoned>,
    unstored: UnstoredMessages,
    /// Raft log index of the newest retained message.
    retained_at: u64,
    /// Raft log index of the newest will or QoS 2 message that is not retained.
    will_at: u64,
}

impl RetainedOrder {
    /// Records that the broker has proposed a retained message to the cluster. Until the cluster
    /// commits or rejects this proposal, the broker buffers later messages on the same topic.
    pub(crate) fn proposed(&mut self, request: RequestId, command: &Command) {
        if let Some(message) = delivered_at_commit(command) {
            self.queues.entry(message.topic.clone()).or_default().ahead.push(request);
        }
    }

    /// Returns the log index that another node must apply before it delivers a message on `topic`.
    pub(crate) fn index_to_follow(&self, state: &State, topic: &str) -> u64 {
        state.retained(topic).map_or(self.will_at, |_| self.retained_at)
    }

    /// Returns the newest pending proposal on `topic`.
    pub(crate) fn last_proposal(&self, topic: &str) -> Option<RequestId> {
        self.queues.get(topic)?.ahead.last().copied()
    }

    /// Records the commit of a message. Returns false if a later message has overtaken it.
    fn committed(&mut self, index: u64, request: RequestId, message: &MqttMessage) -> bool {
        self.retained_at = index;
        if !message.retain {
            self.will_at = index;
        }
        let is_overtaken =
            self.abandoned.iter().any(|failed| failed.request == request && failed.is_overtaken);
        self.abandoned.retain(|failed| failed.request != request);
        !is_overtaken
    }

    /// Remembers a QoS 0 message whose proposal has ended without a commit.
    fn abandon(&mut self, request: RequestId, message: &MqttMessage) {
        let queue = self.queues.get(&message.topic);
        if let Some(queue) =
            queue.filter(|queue| message.qos == 0 && queue.ahead.contains(&request))
        {
            let topic = message.topic.clone();
            let is_overtaken = queue.behind.iter().any(|(after, _)| *after == request);
            self.abandoned.push_back(Abandoned { request, topic, is_overtaken });
            self.abandoned.drain(..self.abandoned.len().saturating_sub(ABANDONED_MAX));
        }
    }

    /// Notes that a new message overtakes the abandoned ones on its topic.
    fn overtake(&mut self, topic: &str) {
        for failed in self.abandoned.iter_mut().filter(|failed| failed.topic == topic) {
            failed.is_overtaken = true;
        }
    }

    /// Buffers a message behind the pending proposals on its topic, or returns `None` if there are
    /// none. A buffer that overflows is emptied into the result.
    fn buffer(&mut self, message: &Arc<Message>) -> Option<Vec<Arc<Message>>> {
        let RetainedQueue { ahead, behind } = self.queues.get_mut(message.topic.as_str())?;
        behind.push((*ahead.last()?, Arc::clone(message)));
        let bytes: usize = behind.iter().map(|(_, message)| message.payload.len()).sum();
        if behind.len() <= BEHIND_MAX && bytes <= BEHIND_BYTES_MAX {
            return Some(Vec::new());
        }
        Some(behind.drain(..).map(|(_, message)| message).collect())
    }

    /// Removes a proposal, and returns the messages that have waited for it.
    fn release(&mut self, request: RequestId, topic: &str) -> Vec<Arc<Message>> {
        let Some(queue) = self.queues.get_mut(topic) else { return Vec::new() };
        queue.ahead.retain(|ahead| *ahead != request);
        let released = queue.behind.extract_if(.., |(after, _)| *after == request);
        let released = released.map(|(_, message)| message).collect();
        if queue.ahead.is_empty() {
            self.queues.remove(topic);
        }
        released
    }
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
        if stored.retain {
            self.slices.supersede(&stored.topic);
        }
        let origin = (stored.publisher.as_str(), stored.topic.as_str());
        let is_outdated = stored.qos == 0
            && self.retained.unstored.overtake(view.now.instant, origin, view.state.time());
        if self.retained.committed(view.state.applied_index(), request, stored) {
            if is_outdated {
                self.count_dropped(1);
            } else {
                self.deliver_stored(view, stored);
            }
        }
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
    pub(crate) fn deliver_in_order(&mut self, view: BrokerView<'_>, message: Arc<Message>) {
        // A retained message is normally delivered after the cluster has committed it. Without a
        // quorum, the proposal to store a retained message fails. At QoS 0, the broker does not
        // retry a failed proposal, so the message would never be committed or delivered. Without a
        // quorum, a QoS 0 message is therefore delivered without waiting for a commit.
        let is_lost = message.qos == Qos::AtMostOnce && !self.quorum;
        if message.retain && !is_lost {
            return;
        }
        if message.retain {
            self.retained.unstored.note(&message.publisher, message.topic.as_str(), view.now.wall);
        }
        self.retained.overtake(message.topic.as_str());
        self.forward_to_peers(view, &message);
        let Some(overflow) = self.retained.buffer(&message) else {
            return self.deliver(view, &message, Source::Client);
        };
        for message in overflow {
            self.deliver(view, &message, Source::Client);
        }
    }

    /// Delivers the messages that have been waiting behind a retained message. Call this when the
    /// proposal to store a retained message is no longer pending, whether it was committed,
    /// rejected or abandoned.
    pub(crate) fn retained_failed(
        &mut self,
        view: BrokerView<'_>,
        request: RequestId,
        command: &Command,
    ) {
        let Some(message) = delivered_at_commit(command) else { return };
        self.retained.abandon(request, message);
        self.release_queued(view, request, &message.topic);
    }

    fn release_queued(&mut self, view: BrokerView<'_>, request: RequestId, topic: &str) {
        for message in self.retained.release(request, topic) {
            self.deliver(view, &message, Source::Client);
        }
    }

    /// Handles a retained message that the cluster could not store. The message is not retained,
    /// but the current subscribers still receive it. Subscribers normally receive a retained
    /// message only after the cluster has committed it. Without this fallback the message would be
    /// lost, because its publisher will not retry.
    pub(crate) fn deliver_unstored(&mut self, view: BrokerView<'_>, command: &Command) {
        if let Some(message) = delivered_at_commit(command).and_then(Message::from_stored) {
            self.deliver_everywhere(view, &Arc::new(message));
        }
    }
}
