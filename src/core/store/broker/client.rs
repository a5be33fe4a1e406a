//! MQTT subscriptions and messages, as they are stored in Raft log commands. Only persistent
//! sessions, shared subscriptions, wills and retained messages are replicated. Non-persistent
//! sessions and other unreplicated MQTT state exist only on the client's node.

use bytes::Bytes;
use clock::WallTime;
use lorawan::DevEui;
use mac::NodeId;
use minicbor::{Decode, Encode};

use crate::audit::Caller;
use crate::model::QueueItem;
use crate::{DeviceLog, Id};

/// One subscription of a persistent session.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MqttSubscription {
    /// Topic filter, or `$share/NAME/FILTER`.
    #[n(0)]
    pub filter: String,
    /// The highest QoS that the client wants, 0..=2.
    #[n(1)]
    pub qos: u8,
    /// MQTT 5 No Local: if `true`, the client does not receive its own messages through this
    /// subscription.
    #[n(2)]
    pub no_local: bool,
    /// MQTT 5 Retain As Published: whether delivered messages keep the retain flag that their
    /// publisher set.
    #[n(3)]
    pub retain_as_published: bool,
    /// MQTT 5 Retain Handling: the broker sends retained messages on every subscribe (0), only if
    /// the subscription is new (1), or never (2).
    #[n(4)]
    pub retain_handling: u8,
    /// MQTT 5: the subscription identifier.
    #[n(5)]
    pub identifier: Option<u32>,
}

/// A message published by a client, or a will message published by the node on a client's behalf.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MqttMessage {
    /// Topic name.
    #[n(0)]
    pub topic: String,
    /// Payload.
    #[n(1)]
    #[cbor(with = "mac::cbor_bytes")]
    pub payload: Bytes,
    /// QoS, 0..=2.
    #[n(2)]
    pub qos: u8,
    /// Whether to keep the message as the topic's retained message. An empty payload clears the
    /// topic's retained message.
    #[n(3)]
    pub retain: bool,
    /// Whether to put the message into the queues of matching persistent sessions.
    #[n(4)]
    pub queue: bool,
    /// The time after which the message is no longer delivered.
    #[n(5)]
    pub expires_at: Option<WallTime>,
    /// MQTT 5 content type.
    #[n(6)]
    pub content_type: Option<String>,
    /// MQTT 5 response topic.
    #[n(7)]
    pub response_topic: Option<String>,
    /// MQTT 5 correlation data.
    #[n(8)]
    #[cbor(with = "minicbor::bytes")]
    pub correlation_data: Option<Vec<u8>>,
    /// MQTT 5 user properties, in order.
    #[n(9)]
    pub user_properties: Vec<(String, String)>,
    /// MQTT 5: whether the payload is UTF-8 text.
    #[n(10)]
    pub is_utf8: bool,
    /// Identifier of the client that published the message. If the publisher has a subscription
    /// with `no_local` set, that subscription does not match the message.
    #[n(11)]
    pub publisher: String,
    /// The fencing token that identifies which of the client's connections published the message.
    /// Each new connection is assigned a higher fencing token than earlier connections. The state
    /// machine rejects the message if a newer connection has taken over the publisher's session.
    /// The MQTT client, which has reconnected by then, sends the rejected message again. If this
    /// field is `None`, the state machine skips the fencing check.
    #[n(12)]
    pub fence: Option<u64>,
    /// The duration from which `expires_at` was computed, if it was.
    #[n(13)]
    pub lifetime: Option<crate::Lifetime>,
}

/// Identifies an MQTT connection across the cluster by the time at which it was accepted and the
/// node that accepted it. If a client has two connections, the connection with the higher `Stamp`
/// is considered newer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Stamp {
    /// The wall-clock time at which the connection was accepted, in microseconds. A node must give
    /// each new connection a higher timestamp than any that the node has seen before. The timestamp
    /// can therefore be ahead of the node's clock.
    #[n(0)]
    pub count: u64,
    /// The node that accepted the connection.
    #[n(1)]
    pub node: NodeId,
}

/// The will of an MQTT client.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MqttWill {
    /// The will message. The message's `publisher` field holds the client's session name,
    /// `ACCOUNT/CLIENT`.
    #[n(0)]
    pub message: MqttMessage,
    /// The client's account.
    #[n(1)]
    pub account: String,
    /// The connection to which the will belongs.
    #[n(2)]
    pub stamp: Stamp,
    /// The boot counter of the client's node, recorded when the client connected.
    #[n(3)]
    pub boot: u64,
    /// The delay between the end of the connection and the publication of the will, in seconds.
    #[n(4)]
    pub delay_s: u32,
    /// The lifetime of the will message after it is published, in seconds.
    #[n(5)]
    pub expiry_s: Option<u32>,
    /// The keep-alive of the client's connection in seconds, if it has one.
    #[n(6)]
    pub keep_alive_s: Option<u16>,
    /// What the message queues, if it is a downlink command.
    #[n(7)]
    pub downlink: Option<Box<WillDownlink>>,
}

/// The downlink command in a will.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct WillDownlink {
    /// The application that the topic names.
    #[n(0)]
    pub application: Id,
    /// The device that it names.
    #[n(1)]
    pub dev_eui: DevEui,
    /// The downlink, or the event that says why the command is none.
    #[n(2)]
    pub item: Result<QueueItem, DeviceLog>,
    /// The client, for the audit log.
    #[n(3)]
    pub caller: Caller,
}

impl MqttWill {
    /// Returns whether the old connection's will must still be published even though the client has
    /// reconnected (MQTT 5.0 §3.1.3.2.2).
    ///
    /// * `resumes`: whether the new connection resumes the client's existing session.
    pub const fn is_due_at_reconnect(&self, resumes: bool) -> bool {
        !resumes || self.delay_s == 0
    }
}
