//! The broker's in-memory representation of an MQTT message. All recipients share one copy of the
//! message in memory.

use std::sync::Arc;

use bytes::Bytes;
use clock::{Duration, Instant, Now, WallTime};
use integration::event_json;
use mqtt::{
    Delivery, MessageProperties, OWN_PACKET_ID_MAX, PacketId, Publish, Qos, TopicName, Will,
};
use store::{EventRecord, Lifetime, MqttMessage};

/// A published message and the name of its publisher.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Message {
    pub(crate) topic: TopicName,
    pub(crate) payload: Bytes,
    /// What a strict account gets, if the payload has fields that ChirpStack's events lack.
    pub(crate) strict_payload: Option<Bytes>,
    /// QoS with which the message was published.
    pub(crate) qos: Qos,
    /// Whether the broker must retain the message as the latest value of its topic.
    pub(crate) retain: bool,
    pub(crate) properties: MessageProperties,
    /// Time after which the broker no longer delivers the message.
    pub(crate) expires_at: Option<WallTime>,
    /// The publisher's session name, or an empty string if the server published the message.
    pub(crate) publisher: String,
}

impl Message {
    pub(crate) fn from_publish(now: WallTime, publish: Publish, publisher: &str) -> Self {
        Self {
            expires_at: expiry(now, &publish.properties),
            topic: publish.topic,
            payload: publish.payload,
            strict_payload: None,
            qos: publish.delivery.qos(),
            retain: publish.retain,
            properties: publish.properties,
            publisher: publisher.to_owned(),
        }
    }

    pub(crate) fn from_will(now: WallTime, will: Will, publisher: &str) -> Self {
        Self {
            expires_at: expiry(now, &will.properties),
            topic: will.topic,
            payload: will.payload,
            strict_payload: None,
            qos: will.qos,
            retain: will.retain,
            properties: will.properties,
            publisher: publisher.to_owned(),
        }
    }

    /// Builds the MQTT message that delivers an event to applications. Returns `None` if the
    /// event's topic is invalid. Server-generated messages use QoS 1 and are not retained.
    pub(crate) fn from_event(record: &EventRecord) -> Option<Self> {
        let (topic, json) = event_json::topic_and_json(record);
        let strict_payload = event_json::has_own_fields(record).then(|| {
            let mut strict = record.clone();
            event_json::remove_own_fields(&mut strict);
            event_json::topic_and_json(&strict).1.into()
        });
        Some(Self { strict_payload, ..Self::from_server(&topic, json)? })
    }

    /// Builds a message that is published by the server. Server-generated messages use QoS 1 and
    /// are not retained.
    pub(crate) fn from_server(topic: &str, json: Vec<u8>) -> Option<Self> {
        Some(Self {
            topic: TopicName::parse(topic).ok()?,
            payload: json.into(),
            strict_payload: None,
            qos: Qos::AtLeastOnce,
            retain: false,
            properties: MessageProperties::default(),
            expires_at: None,
            publisher: String::new(),
        })
    }

    /// Builds an in-memory message from a message stored in the replicated state. Returns `None` if
    /// the topic is invalid.
    pub(crate) fn from_stored(stored: &MqttMessage) -> Option<Self> {
        let response_topic = stored.response_topic.as_deref();
        Some(Self {
            topic: TopicName::parse(&stored.topic).ok()?,
            payload: stored.payload.clone(),
            strict_payload: None,
            qos: Qos::from_u8(stored.qos).unwrap_or_default(),
            retain: stored.retain,
            properties: MessageProperties {
                payload_is_utf8: stored.is_utf8.then_some(true),
                message_expiry_secs: None,
                content_type: stored.content_type.clone(),
                response_topic: response_topic.and_then(|text| TopicName::parse(text).ok()),
                correlation_data: stored.correlation_data.clone().map(Bytes::from),
                user: stored.user_properties.clone(),
            },
            expires_at: stored.expires_at,
            publisher: stored.publisher.clone(),
        })
    }

    /// Converts the message to the form that is stored in the Raft log.
    ///
    /// * `queue`: whether to add the message to the queues of persistent sessions.
    /// * `fence`: the fencing token, which identifies the publisher's current connection. A
    ///   publisher might resend an unacknowledged message after reconnecting. The first copy of the
    ///   message might then reach the Raft log after the resent copy. The state machine rejects a
    ///   message from an old connection, because the message carries a stale fencing token.
    pub(crate) fn to_stored(&self, queue: bool, fence: Option<u64>) -> MqttMessage {
        let properties = &self.properties;
        MqttMessage {
            topic: self.topic.as_str().to_owned(),
            payload: self.payload.clone(),
            qos: self.qos.as_u8(),
            retain: self.retain,
            queue,
            expires_at: self.expires_at,
            content_type: properties.content_type.clone(),
            response_topic: properties.response_topic.as_ref().map(ToString::to_string),
            correlation_data: properties.correlation_data.as_ref().map(|bytes| bytes.to_vec()),
            user_properties: properties.user.clone(),
            is_utf8: properties.payload_is_utf8 == Some(true),
            publisher: self.publisher.clone(),
            fence,
            lifetime: properties.message_expiry_secs.map(Lifetime::from_secs),
        }
    }

    /// Returns when the message expires by the monotonic clock, which no step of the time moves.
    pub(crate) fn deadline(&self, now: Now) -> Option<Instant> {
        self.expires_at.map(|at| now.instant + at.since(now.wall))
    }
}

fn expiry(now: WallTime, properties: &MessageProperties) -> Option<WallTime> {
    let secs = properties.message_expiry_secs?;
    Some(now.saturating_add(Duration::from_secs(u64::from(secs))))
}

/// A message that the broker must send to one client.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct QueuedMessage {
    pub(crate) message: Arc<Message>,
    /// See [`Message::deadline`].
    pub(crate) deadline: Option<Instant>,
    /// Position of the message in the client's replicated queue. The message is removed from that
    /// queue after the client has acknowledged it.
    pub(crate) position: Option<u64>,
    /// The subscription identifiers of the client's matching subscriptions (MQTT 5 only).
    pub(crate) subscription_ids: Vec<u32>,
    /// The retain flag in the PUBLISH packet to the client.
    pub(crate) retain: bool,
}

impl QueuedMessage {
    /// Derives a QoS 2 packet ID from the message's position in the client's replicated queue. The
    /// queue is the same on every node, so a message keeps its packet ID if the client reconnects
    /// to another node. The client can therefore distinguish retransmissions from new messages.
    pub(crate) fn stable_packet_id(&self) -> Option<PacketId> {
        let first = OWN_PACKET_ID_MAX + 1;
        PacketId::new(first | u16::try_from(self.position? % u64::from(first)).ok()?)
    }

    /// Builds the PUBLISH packet for the client. Returns `None` if the message has expired.
    pub(crate) fn packet(
        &self,
        now: Instant,
        delivery: Delivery,
        is_strict: bool,
    ) -> Option<Publish> {
        let mut properties = self.message.properties.clone();
        if let Some(expires_at) = self.deadline {
            if expires_at <= now {
                return None;
            }
            let left = expires_at.since(now).as_secs();
            properties.message_expiry_secs = Some(u32::try_from(left).unwrap_or(u32::MAX));
        }
        let strict_payload = self.message.strict_payload.as_ref().filter(|_| is_strict);
        Some(Publish {
            topic: self.message.topic.clone(),
            payload: strict_payload.unwrap_or(&self.message.payload).clone(),
            delivery,
            retain: self.retain,
            properties,
            subscription_ids: self.subscription_ids.clone(),
        })
    }
}
