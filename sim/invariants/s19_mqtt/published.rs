//! Records the MQTT messages that simulated clients have published. The checker for invariant S19
//! uses this record. Each message is stored with its publisher, its retain flag, and the times of
//! its first transmission and its latest retransmission. The checker compares the broker's
//! deliveries with a simple reference model that sends every message to every subscriber.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use mqtt::{TopicFilter, TopicName};

use crate::oracle::Message;

/// A message that a simulated MQTT client has published.
#[derive(Clone, Debug)]
pub(super) struct Publication {
    /// The message's sequence number. Messages are numbered in the order in which they were first
    /// sent.
    pub(super) number: u64,
    /// The client that sent the message.
    pub(super) publisher: String,
    /// The topic of the message.
    pub(super) topic: TopicName,
    /// The QoS of the message: 0 or 1.
    pub(super) qos: u8,
    /// The retain flag of the message.
    pub(super) retain: bool,
    /// The time at which the publisher first sent the message.
    pub(super) first: Duration,
    /// The time at which the publisher last sent the message.
    pub(super) last: Duration,
    /// The number of times the publisher has sent the message.
    pub(super) times: u32,
    /// The time at which a node first acknowledged the message to its publisher.
    pub(super) acknowledged: Option<Duration>,
}

/// The MQTT messages that clients have published. When the simulation wipes the nodes' disks, all
/// messages published up to that point are marked as lost.
#[derive(Debug, Default)]
pub(super) struct Publications {
    by_payload: BTreeMap<Bytes, Publication>,
    /// For each topic, the payloads of the messages that were published with the retain flag.
    retained: BTreeMap<TopicName, Vec<Bytes>>,
    numbers: u64,
}

impl Publications {
    /// Records that a client publishes a message.
    ///
    /// Errors: the topic is invalid, or a different message has already used the same payload.
    /// Every message must have a different payload, because the checker identifies messages by
    /// their payloads.
    pub(super) fn send(
        &mut self,
        at: Duration,
        publisher: &str,
        message: &Message,
    ) -> Result<(), String> {
        if let Some(published) = self.by_payload.get_mut(&message.payload) {
            if published.topic.as_str() != message.topic || published.publisher != publisher {
                return Err(format!(
                    "{publisher} sends {message:?}, which stands for {published:?}"
                ));
            }
            (published.last, published.times) = (at, published.times + 1);
            return Ok(());
        }
        let topic = TopicName::parse(&message.topic).map_err(|error| error.to_string())?;
        self.numbers += 1;
        if message.retain {
            self.retained.entry(topic.clone()).or_default().push(message.payload.clone());
        }
        let published = Publication {
            number: self.numbers,
            publisher: publisher.to_owned(),
            topic,
            qos: message.qos,
            retain: message.retain,
            first: at,
            last: at,
            times: 1,
            acknowledged: None,
        };
        self.by_payload.insert(message.payload.clone(), published);
        Ok(())
    }

    /// Records that a node has acknowledged a published message.
    pub(super) fn acknowledge(&mut self, at: Duration, payload: &Bytes) {
        if let Some(published) = self.by_payload.get_mut(payload) {
            published.acknowledged.get_or_insert(at);
        }
    }

    /// Finds a published message by its payload.
    pub(super) fn find(&self, payload: &Bytes) -> Option<&Publication> {
        self.by_payload.get(payload)
    }

    /// Returns all published messages with their payloads.
    pub(super) fn all(&self) -> impl Iterator<Item = (&Bytes, &Publication)> {
        self.by_payload.iter()
    }

    /// Returns whether the broker has definitely replaced the given retained message with a newer
    /// one. The broker must have acknowledged the newer message at or before the time `by`.
    ///
    /// Let A and B be retained messages on the same topic. B replaces A if the broker acknowledged
    /// A before B was first sent. Two messages from the same client have a known order even if the
    /// client did not wait for an acknowledgement, because the broker must process them in order.
    /// If one client published both A and B, B also replaces A if the client did not retransmit A
    /// after sending B. A retransmitted message has several send times, so the checker must choose
    /// one for this comparison. If the broker acknowledged the message after its last
    /// retransmission, that retransmission is taken as the send time. Otherwise, the message's
    /// first transmission is taken as the send time.
    pub(super) fn is_superseded(&self, published: &Publication, by: Duration) -> bool {
        let others = self.retained.get(&published.topic).into_iter().flatten();
        others.filter_map(|payload| self.by_payload.get(payload)).any(|other| {
            let kept = other.acknowledged.is_some_and(|at| at <= by);
            let after = published.acknowledged.is_some_and(|at| at <= other.first);
            let answered = other.acknowledged.is_some_and(|at| at >= other.last);
            let sent = if answered { other.last } else { other.first };
            let in_order = other.publisher == published.publisher
                && other.number > published.number
                && published.last <= sent;
            kept && (after || in_order)
        })
    }

    /// Returns the retained messages that the broker must send to a new subscriber. The argument
    /// `asked` is the time at which the subscriber sent its SUBSCRIBE, and `granted` is the time at
    /// which it received the SUBACK. The result contains every matching topic that had a retained
    /// message when the SUBSCRIBE was sent. If the checker cannot tell which message the broker had
    /// retained for a topic, the result lists all candidates.
    pub(super) fn retained(
        &self,
        filter: &TopicFilter,
        asked: Duration,
        granted: Duration,
    ) -> Vec<(TopicName, BTreeSet<Bytes>)> {
        let mut owed = Vec::new();
        for (topic, payloads) in self.retained.iter().filter(|(topic, _)| filter.matches(topic)) {
            let of = |payload: &&Bytes| self.by_payload.get(*payload);
            let surely =
                |published: &Publication| published.acknowledged.is_some_and(|at| at <= asked);
            if !payloads.iter().any(|payload| of(&payload).is_some_and(surely)) {
                continue;
            }
            let may = |payload: &&Bytes| {
                of(payload).is_some_and(|published| {
                    published.first <= granted && !self.is_superseded(published, asked)
                })
            };
            owed.push((topic.clone(), payloads.iter().filter(may).cloned().collect()));
        }
        owed
    }
}
