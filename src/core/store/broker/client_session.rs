//! Persistent MQTT sessions in the replicated state. Each entry in a session's queue refers either
//! to an event in the event log or to a message that a client published. A message is stored only
//! once, even if it is queued for several sessions.

use std::collections::BTreeMap;

use clock::WallTime;
use imbl::OrdMap;
use mac::NodeId;
use minicbor::{Decode, Encode};

use crate::{MqttMessage, MqttSubscription, Qos2State};

/// A reference from a session's queue entry to the event or message to deliver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum MessageRef {
    /// A record of the event log, identified by its sequence number.
    #[n(0)]
    Event(#[n(0)] u64),
    /// A message that an MQTT client published, identified by its message number
    /// ([`crate::State::message`]).
    #[n(1)]
    Message(#[n(0)] u64),
}

/// MQTT 5 properties of a message that the broker delivers to a client. These properties depend on
/// which of the client's subscriptions match the message.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeliveryOptions {
    /// The retain flag of the delivered message.
    #[n(0)]
    pub retain: bool,
    /// The identifiers of the matching subscriptions.
    #[n(1)]
    pub identifiers: Vec<u32>,
    /// The shared subscription through which the client gets the message, if any.
    #[n(2)]
    pub share: Option<String>,
}

/// One entry in the queue of a persistent session.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct QueueEntry {
    /// Points to the event or message to deliver to the client.
    #[n(0)]
    pub pointer: MessageRef,
    /// The delivery QoS, which is the lower of the message's QoS and the subscription's QoS. QoS 0
    /// messages are not normally queued; the exception is a message that matches a shared
    /// subscription.
    #[n(1)]
    pub qos: u8,
    /// The MQTT 5 properties to deliver the message with, or `None` if they all have their default
    /// values.
    #[n(2)]
    pub options: Option<Box<DeliveryOptions>>,
}

/// An MQTT session that can outlive its connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientSession {
    /// Client identifier, unique across all accounts.
    pub client_id: String,
    /// MQTT account with which the client logged in.
    pub account: String,
    /// The fencing token of the session's newest connection. Each new connection is assigned a
    /// higher fencing token than earlier connections.
    pub fence: u64,
    /// The node to which the client is connected; `None` if it is not connected.
    pub node: Option<NodeId>,
    /// Session expiry interval in seconds; `u32::MAX` means that the session never ends.
    pub expiry_s: u32,
    /// The session's expiry time, in microseconds. The time is measured with a replicated counter
    /// that follows the Raft leader's monotonic clock. `None` if the session never expires. A
    /// connected client's session normally has no expiry time. However, if the client's node is
    /// unreachable for too long, the cluster starts the session's expiry timer. That timer runs for
    /// at least a week.
    pub ends_at_ticks: Option<u64>,
    /// The subscriptions of the session. The map key is the topic filter.
    pub subscriptions: OrdMap<String, MqttSubscription>,
    /// The queue of events and messages for the client. The map key is the queue sequence number.
    pub queue: OrdMap<u64, QueueEntry>,
    /// The sequence number of the next queue entry. A session never reuses a queue sequence number.
    pub next: u64,
    /// Number of entries that were dropped from the queue, either because the queue was full or
    /// because they referred to deleted events.
    pub dropped: u64,
    /// When the session was created.
    pub created_at: WallTime,
    /// Used to distribute the messages of a shared subscription round-robin. For each shared
    /// subscription, the map holds the sequence number of the last message given to this session.
    pub turns: BTreeMap<String, u64>,
    /// The unfinished QoS 2 exchanges.
    pub qos2: Qos2State,
}

impl ClientSession {
    /// Whether the session has a shared subscription.
    pub(crate) fn shares(&self) -> bool {
        self.shared_filters().next().is_some()
    }

    /// The session's shared subscriptions, each as `$share/NAME/FILTER`.
    pub(crate) fn shared_filters(&self) -> impl Iterator<Item = &String> {
        let from_first = self.subscriptions.range("$share/".to_owned()..);
        from_first.map(|(text, _)| text).take_while(|text| is_shared(text))
    }
}

/// Whether a valid subscription filter denotes a shared subscription.
pub fn is_shared(subscription: &str) -> bool {
    subscription.starts_with("$share/")
}

/// A message that is queued for one or more persistent sessions.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StoredMessage {
    /// The stored message.
    #[n(0)]
    pub message: MqttMessage,
    /// How many queue entries point to the message.
    #[n(1)]
    pub places: u32,
    /// The time at which the message was published, according to the cluster's replicated wall
    /// clock.
    #[n(2)]
    pub at: WallTime,
}

/// The retained message of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Retained {
    /// The retained message.
    #[n(0)]
    pub message: MqttMessage,
    /// The time at which the message was published, according to the cluster's replicated wall
    /// clock.
    #[n(1)]
    pub at: WallTime,
}

impl MqttMessage {
    /// Returns the message's size in bytes, including a fixed overhead. This size counts towards
    /// the limits on queued and retained messages.
    pub(crate) fn weight(&self) -> u64 {
        let text = |value: &Option<String>| value.as_ref().map_or(0, String::len);
        let properties: usize = self.user_properties.iter().map(|(k, v)| k.len() + v.len()).sum();
        let correlation = self.correlation_data.as_ref().map_or(0, Vec::len);
        let bytes = self.topic.len()
            + self.payload.len()
            + text(&self.content_type)
            + text(&self.response_topic)
            + correlation
            + properties
            + self.publisher.len();
        u64::try_from(bytes).unwrap_or(u64::MAX).saturating_add(128)
    }
}

/// The snapshot format of a persistent session. The session's queue is encoded as a list of
/// `(sequence number, entry)` pairs.
#[derive(Encode, Decode)]
pub(crate) struct SessionRecord {
    #[n(0)]
    client_id: String,
    #[n(1)]
    account: String,
    #[n(2)]
    fence: u64,
    #[n(3)]
    node: Option<NodeId>,
    #[n(4)]
    expiry_s: u32,
    #[n(5)]
    ends_at_ticks: Option<u64>,
    #[n(6)]
    subscriptions: Vec<MqttSubscription>,
    #[n(7)]
    queue: Vec<(u64, QueueEntry)>,
    #[n(8)]
    next: u64,
    #[n(9)]
    dropped: u64,
    #[n(10)]
    created_at: WallTime,
    #[n(11)]
    turns: Option<BTreeMap<String, u64>>,
    #[n(12)]
    qos2: Option<Qos2State>,
}

impl From<&ClientSession> for SessionRecord {
    fn from(session: &ClientSession) -> Self {
        Self {
            client_id: session.client_id.clone(),
            account: session.account.clone(),
            fence: session.fence,
            node: session.node,
            expiry_s: session.expiry_s,
            ends_at_ticks: session.ends_at_ticks,
            subscriptions: session.subscriptions.values().cloned().collect(),
            queue: session
                .queue
                .iter()
                .map(|(sequence, place)| (*sequence, place.clone()))
                .collect(),
            next: session.next,
            dropped: session.dropped,
            created_at: session.created_at,
            turns: Some(session.turns.clone()).filter(|turns| !turns.is_empty()),
            qos2: Some(session.qos2.clone()).filter(|qos2| *qos2 != Qos2State::default()),
        }
    }
}

impl From<SessionRecord> for ClientSession {
    fn from(record: SessionRecord) -> Self {
        let keyed = |subscription: MqttSubscription| (subscription.filter.clone(), subscription);
        Self {
            client_id: record.client_id,
            account: record.account,
            fence: record.fence,
            node: record.node,
            expiry_s: record.expiry_s,
            ends_at_ticks: record.ends_at_ticks,
            subscriptions: record.subscriptions.into_iter().map(keyed).collect(),
            queue: record.queue.into_iter().collect(),
            next: record.next,
            dropped: record.dropped,
            created_at: record.created_at,
            turns: record.turns.unwrap_or_default(),
            qos2: record.qos2.unwrap_or_default(),
        }
    }
}
