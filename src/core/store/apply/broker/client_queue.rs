//! Applies changes to the queues of persistent MQTT sessions and to retained messages. A queue
//! entry refers either to a record in the event log or to a message that an MQTT client published.
//! The limits on queues and retained messages are the settings [`MqttLimit`].

use std::sync::Arc;

use mac::RequestId;
use mqtt::TopicName;
use planted_bugs::Bug;

use super::shares::shared_place;
use crate::apply::{Applied, ApplyResult, Change, Dropped};
use crate::broker::client_session::{
    ClientSession, DeliveryOptions, MessageRef, QueueEntry, Retained, StoredMessage,
};
use crate::broker::holdings::{Count, Holder};
use crate::broker::subscriptions::{Interest, Matching};
use crate::legacy::OldRule;
use crate::limits::{QUEUED_BYTES_MAX, SESSION_QUEUE_MAX};
use crate::{EventRecord, Feature, Id, MqttLimit, MqttMessage, Refusal, Reply, State};

/// Application events are published at QoS 1.
const EVENT_QOS: u8 = 1;

impl State {
    /// Queues an event for each persistent session that subscribes to the event's topic and is
    /// authorized to read that topic.
    pub(crate) fn queue_event(&mut self, record: &EventRecord, applied: &mut Applied) {
        if self.index.subscriptions.is_empty() && self.index.shares.is_empty() {
            return;
        }
        let Ok(topic) = TopicName::parse(&record.topic()) else { return };
        let (pointer, event) = (MessageRef::Event(record.sequence), (&topic, record.sequence));
        let (wanting, mut filters) = self.sessions_wanting_event(&topic);
        for (client_id, place) in self.receivers(wanting, (&topic, ""), pointer, EVENT_QOS, false) {
            let is_shared = place.options.as_ref().is_some_and(|it| it.share.is_some());
            if is_shared || self.takes_event(&client_id) {
                self.queue_for(&client_id, place, applied);
            } else {
                filters.extend(self.fall_behind(&client_id, event));
            }
        }
        filters.iter().for_each(|filter| self.list_event(filter, event));
        self.limit_lists(applied);
    }

    /// Determines which sessions should receive an event or a message. Returns the client ID and a
    /// new queue entry for each session.
    fn receivers(
        &mut self,
        wanting: Matching,
        (topic, publisher): (&TopicName, &str),
        pointer: MessageRef,
        qos: u8,
        retain: bool,
    ) -> Vec<(String, QueueEntry)> {
        let mut receivers = Vec::new();
        for (client_id, interest) in wanting {
            let session = self.client_session(&client_id).filter(|_| qos.min(interest.qos) > 0);
            if session.is_some_and(|session| self.session_reads(session, topic.as_str())) {
                receivers.push((client_id, self.place(pointer, qos, retain, interest)));
            }
        }
        for (client_id, wanted) in self.choose_members(topic, publisher) {
            receivers.push((client_id, shared_place(pointer, qos, retain, &wanted)));
        }
        receivers
    }

    /// Creates the queue entry for an event or a message. The `qos` and `retain` arguments are the
    /// values that the publisher set on the message.
    pub(super) fn place(
        &self,
        pointer: MessageRef,
        qos: u8,
        retain: bool,
        interest: Interest,
    ) -> QueueEntry {
        let retain = retain && interest.retain_as_published;
        let is_marked = retain || !interest.identifiers.is_empty();
        let options = (is_marked && !self.is_under(OldRule::NoSessionLimits)).then(|| {
            let identifiers = interest.identifiers.into_iter().collect();
            Box::new(DeliveryOptions { retain, identifiers, share: None })
        });
        QueueEntry { pointer, qos: qos.min(interest.qos), options }
    }

    /// Stores a published MQTT message as a retained message, queues it for persistent sessions, or
    /// does both.
    pub(crate) fn publish_message(
        &mut self,
        request: RequestId,
        message: &MqttMessage,
        applied: &mut Applied,
    ) -> ApplyResult {
        let topic = TopicName::parse(&message.topic)
            .map_err(|error| Refusal::Invalid(error.to_string()))?;
        if let Some(fence) = message.fence {
            self.owned_session(&message.publisher, fence).map_err(|_| Refusal::Fenced)?;
        }
        if message.retain {
            let dropped = Dropped::NotRetained { topic: message.topic.clone() };
            self.check_retained(message).inspect_err(|_| applied.dropped.push(dropped))?;
        }
        let mut receivers = Vec::new();
        let number = self.core.last_message + 1;
        if message.queue {
            let (origin, pointer) = ((&topic, &*message.publisher), MessageRef::Message(number));
            let wanting = self.sessions_wanting(&topic, &message.publisher);
            receivers = self.receivers(wanting, origin, pointer, message.qos, message.retain);
        }
        let weight = message.weight();
        let by_session = !self.is_under(OldRule::NoSessionLimits);
        if !by_session
            && !receivers.is_empty()
            && self.index.queued_bytes.saturating_add(weight) > QUEUED_BYTES_MAX
        {
            let text = "too many messages wait for persistent sessions";
            return Err(Refusal::LimitReached(text.into()));
        }
        if message.retain {
            self.retain_message(message);
            applied.retained.push((request, Arc::new(message.clone())));
        }
        let bytes_max = self.mqtt_limit(MqttLimit::QueuedBytes);
        let bytes_max = self.queue_ceiling(bytes_max, self.index.queued_bytes);
        if let Ok(places) = u32::try_from(receivers.len())
            && places > 0
        {
            self.core.last_message = number;
            let stored =
                StoredMessage { message: self.message_to_store(message), places, at: self.time() };
            self.messages.insert(number, Arc::new(stored));
            self.index.queued_bytes = self.index.queued_bytes.saturating_add(weight);
            for (client_id, place) in receivers {
                let own_max = self.mqtt_limit(MqttLimit::SessionQueuedBytes);
                let own_max = self.queue_ceiling(own_max, self.index.queue_bytes.of(&client_id));
                self.queue_for(&client_id, place, applied);
                while by_session
                    && self.index.queue_bytes.of(&client_id) > own_max
                    && self.drop_oldest_message(&client_id, applied)
                {}
            }
        }
        while by_session && self.index.queued_bytes > bytes_max {
            let heaviest = self.heaviest_session().map(str::to_owned);
            if !heaviest.is_some_and(|client_id| self.drop_oldest_message(&client_id, applied)) {
                break;
            }
        }
        Ok(Reply::Done)
    }

    /// Drops the oldest client-published message from a session's queue. This function is called to
    /// bring a queue back under its byte limit. Application events are not dropped here, because
    /// they do not count towards the queue's byte limit.
    ///
    /// * Returns `false` if the queue contains no client-published message.
    fn drop_oldest_message(&mut self, client_id: &str, applied: &mut Applied) -> bool {
        let queue = self.client_session(client_id).map(|session| session.queue.iter());
        let is_message = |place: &QueueEntry| matches!(place.pointer, MessageRef::Message(_));
        let oldest = queue.into_iter().flatten().find(|(_, place)| is_message(place));
        let Some(entry) = oldest.map(|(at, place)| (*at, place.pointer)) else { return false };
        self.drop_entry(client_id, entry, applied);
        true
    }

    pub(super) fn check_retained(&self, message: &MqttMessage) -> Result<(), Refusal> {
        let old = self.retained.get(&message.topic).map_or(0, |old| old.message.weight());
        let new = if message.payload.is_empty() { 0 } else { message.weight() };
        let (holder, bytes) = (Holder::of_retained(message), self.index.retained_bytes);
        if new > old && !self.has_room(MqttLimit::RetainedBytes, &holder, bytes, new - old) {
            return Err(Refusal::LimitReached("too many bytes are retained".into()));
        }
        let topics = self.retained.len() as u64;
        if new > 0 && old == 0 && !self.has_room(MqttLimit::RetainedMessages, &holder, topics, 1) {
            let max = self.mqtt_limit(MqttLimit::RetainedMessages);
            let text = format!("{max} topics have a retained message already");
            return Err(Refusal::LimitReached(text));
        }
        Ok(())
    }

    fn retain_message(&mut self, message: &MqttMessage) {
        let topic = &message.topic;
        if planted_bugs::planted(Bug::RetainedNotReplaced) && self.retained.contains_key(topic) {
            return;
        }
        let old = if message.payload.is_empty() {
            self.retained.remove(topic)
        } else {
            self.index.retained_bytes += message.weight();
            self.index.holdings.count_retained(Count::In, message);
            let retained = Retained { message: self.message_to_store(message), at: self.time() };
            self.retained.insert(topic.clone(), Arc::new(retained))
        };
        if let Some(old) = old {
            self.forget_retained(&old.message);
        }
    }

    fn forget_retained(&mut self, message: &MqttMessage) {
        self.index.retained_bytes -= message.weight();
        self.index.holdings.count_retained(Count::Out, message);
    }

    /// Deletes the retained messages on the topics of an application that is deleted.
    pub(crate) fn remove_retained_of(&mut self, application: Id) {
        if !self.supports(Feature::TenantShares) {
            return;
        }
        // In ASCII, `0` follows `/`.
        let topics = format!("application/{application}/")..format!("application/{application}0");
        for topic in self.retained.range(topics).map(|(it, _)| it.clone()).collect::<Vec<_>>() {
            if let Some(old) = self.retained.remove(&topic) {
                self.forget_retained(&old.message);
            }
        }
    }

    /// Removes acknowledged messages from a client's session queue.
    pub(crate) fn ack_messages(
        &mut self,
        client_id: &str,
        fence: u64,
        taken: &[u64],
        applied: &mut Applied,
    ) -> ApplyResult {
        self.owned_session(client_id, fence)?;
        let mut gone = Vec::new();
        self.change_client(client_id, |session| {
            gone.extend(taken.iter().filter_map(|sequence| session.queue.remove(sequence)));
        });
        for place in gone {
            self.release(client_id, place.pointer);
        }
        // With two for one, the queue of a client that reads grows until its window is used.
        self.catch_up(client_id, 2 * taken.len(), applied);
        Ok(Reply::Done)
    }

    /// Adds an entry to a session's queue, and keeps the queue within its limit.
    pub(super) fn queue_for(&mut self, client_id: &str, place: QueueEntry, applied: &mut Applied) {
        let Some(session) = self.client_session(client_id) else { return };
        let (before, connected) = (session.queue.len(), session.node);
        applied.queued += 1;
        self.count_queued(Count::In, client_id, place.pointer);
        let queue_max = self.queue_ceiling(self.queue_max(client_id), before);
        self.change_client(client_id, |session| {
            session.queue.insert(session.next, place);
            session.next += 1;
        });
        self.cut_queue(client_id, queue_max, applied);
        if let Some(node) = connected {
            let change = Change::ClientQueued { client_id: client_id.to_owned(), node };
            if applied.changes.last() != Some(&change) {
                applied.changes.push(change);
            }
        }
    }

    /// Drops and counts the oldest entries of a queue while it is longer than `len_max`, or while
    /// their events have left a log that spares none.
    fn cut_queue(&mut self, client_id: &str, len_max: usize, applied: &mut Applied) {
        let first = self.first_queued_event();
        while let Some(queue) = self.client_session(client_id).map(|session| &session.queue)
            && let Some(&(oldest, QueueEntry { pointer, .. })) = queue.get_min()
            && (queue.len() > len_max || matches!(pointer, MessageRef::Event(at) if at < first))
        {
            self.drop_entry(client_id, (oldest, pointer), applied);
        }
    }

    pub(super) fn drop_entry(
        &mut self,
        client_id: &str,
        (sequence, pointer): (u64, MessageRef),
        applied: &mut Applied,
    ) {
        self.change_client(client_id, |session| {
            session.queue.remove(&sequence);
            session.dropped = session.dropped.saturating_add(1);
        });
        self.release(client_id, pointer);
        applied.dropped.push(Dropped::QueueFull { client_id: client_id.to_owned(), messages: 1 });
    }

    /// Returns the current maximum length of a session's queue.
    pub(super) fn queue_max(&self, client_id: &str) -> usize {
        let entries = self.index.queue_bytes.entries();
        let has_share = |session: &ClientSession| {
            self.has_room(MqttLimit::QueuedMessages, &Holder::account(&session.account), entries, 0)
        };
        let is_crowded = entries > self.mqtt_limit(MqttLimit::QueuedMessages)
            && !self.client_session(client_id).is_some_and(has_share);
        let max = self.mqtt_count_limit(MqttLimit::SessionQueuedMessages);
        let is_short = self.is_under(OldRule::ShortQueues) || is_crowded;
        if is_short { max.min(SESSION_QUEUE_MAX) } else { max }
    }

    pub(super) fn count_queued(&mut self, count: Count, client_id: &str, pointer: MessageRef) {
        let bytes = self.weight_of(pointer);
        if let Some(session) = self.client_sessions.get(client_id) {
            self.index.count_queued(count, session, bytes);
        }
    }

    /// Returns the size of a queue entry in bytes, for the purpose of the queue size limits.
    /// Application events do not count towards the queue size limits. The events are stored in the
    /// event log, which has its own limits.
    pub(crate) fn weight_of(&self, pointer: MessageRef) -> u64 {
        match pointer {
            MessageRef::Event(_) => 0,
            MessageRef::Message(number) => {
                self.message(number).map_or(0, |stored| stored.message.weight())
            }
        }
    }

    /// Subtracts the size of a removed queue entry from the session's byte count. If no other queue
    /// entry refers to the same message, the stored message is deleted.
    pub(super) fn release(&mut self, client_id: &str, pointer: MessageRef) {
        self.count_queued(Count::Out, client_id, pointer);
        let MessageRef::Message(number) = pointer else { return };
        let Some(stored) = self.messages.get_mut(&number) else { return };
        if stored.places > 1 {
            Arc::make_mut(stored).places -= 1;
            return;
        }
        let weight = stored.message.weight();
        self.messages.remove(&number);
        self.index.queued_bytes = self.index.queued_bytes.saturating_sub(weight);
    }
}
