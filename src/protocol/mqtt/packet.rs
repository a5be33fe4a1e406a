//! The packets of MQTT as plain values, independent of their encoding.
//!
//! The same types are used for MQTT 3.1.1 and 5.0. In MQTT 3.1.1, packets have no properties, so
//! the property fields are empty and are not written. Source: MQTT 5.0 §3, MQTT 3.1.1 §3.

use core::fmt;
use core::num::NonZeroU16;

use bytes::Bytes;

use crate::{ReasonCode, TopicName};

/// A packet identifier, from 1 to 65,535.
pub type PacketId = NonZeroU16;

/// User properties: an ordered list of name-value pairs that MQTT itself does not interpret.
pub type UserProperties = Vec<(String, String)>;

/// A version of MQTT that this crate supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    /// MQTT 3.1, protocol level 3. Except for its CONNECT, it has the packets of 3.1.1.
    V31,
    /// MQTT 3.1.1, protocol level 4.
    V311,
    /// MQTT 5.0, protocol level 5.
    V5,
}

impl Version {
    /// Returns the number of the version, such as `3.1.1`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::V31 => "3.1",
            Self::V311 => "3.1.1",
            Self::V5 => "5.0",
        }
    }
}

/// Quality of service: the delivery guarantee for a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Qos {
    /// QoS 0: at most once.
    #[default]
    AtMostOnce = 0,
    /// QoS 1: at least once.
    AtLeastOnce = 1,
    /// QoS 2: exactly once.
    ExactlyOnce = 2,
}

impl Qos {
    /// Returns the QoS for a number, or `None` for a number above 2.
    pub const fn from_u8(qos: u8) -> Option<Self> {
        match qos {
            0 => Some(Self::AtMostOnce),
            1 => Some(Self::AtLeastOnce),
            2 => Some(Self::ExactlyOnce),
            _ => None,
        }
    }

    /// Returns the QoS as a number from 0 to 2.
    pub const fn as_u8(self) -> u8 {
        self as u8
    }

    /// Returns the SUBACK reason code that grants this QoS.
    pub const fn granted(self) -> ReasonCode {
        match self {
            Self::AtMostOnce => ReasonCode::Success,
            Self::AtLeastOnce => ReasonCode::GrantedQos1,
            Self::ExactlyOnce => ReasonCode::GrantedQos2,
        }
    }
}

/// Any MQTT packet, in either direction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Packet {
    /// Client to server: the first packet of a connection.
    Connect(Box<Connect>),
    /// Server to client: the response to a CONNECT.
    Connack(Box<Connack>),
    /// An application message, sent by either the client or the server.
    Publish(Publish),
    /// The acknowledgement of a QoS 1 message, sent by either the client or the server.
    Puback(Ack),
    /// The first acknowledgement of a QoS 2 message, sent by either the client or the server.
    Pubrec(Ack),
    /// The response to a PUBREC, sent by either the client or the server. A PUBREL releases the
    /// packet id of a QoS 2 message.
    Pubrel(Ack),
    /// The final acknowledgement of a QoS 2 message, sent by either the client or the server.
    Pubcomp(Ack),
    /// Client to server: creates subscriptions.
    Subscribe(Subscribe),
    /// Server to client: the response to a SUBSCRIBE.
    Suback(Suback),
    /// Client to server: removes subscriptions.
    Unsubscribe(Unsubscribe),
    /// Server to client: the response to an UNSUBSCRIBE, without reason codes in MQTT 3.1.1.
    Unsuback(Suback),
    /// Client to server: asks for a PINGRESP.
    Pingreq,
    /// Server to client: the response to a PINGREQ.
    Pingresp,
    /// A DISCONNECT ends the connection. In MQTT 3.1.1 only the client sends this packet, but in
    /// 5.0 the server can too.
    Disconnect(Disconnect),
    /// One step of enhanced authentication (MQTT 5.0 only), sent by either the client or the
    /// server.
    Auth(Auth),
}

impl Packet {
    /// Returns the kind of the packet.
    pub const fn kind(&self) -> PacketKind {
        match self {
            Self::Connect(_) => PacketKind::Connect,
            Self::Connack(_) => PacketKind::Connack,
            Self::Publish(_) => PacketKind::Publish,
            Self::Puback(_) => PacketKind::Puback,
            Self::Pubrec(_) => PacketKind::Pubrec,
            Self::Pubrel(_) => PacketKind::Pubrel,
            Self::Pubcomp(_) => PacketKind::Pubcomp,
            Self::Subscribe(_) => PacketKind::Subscribe,
            Self::Suback(_) => PacketKind::Suback,
            Self::Unsubscribe(_) => PacketKind::Unsubscribe,
            Self::Unsuback(_) => PacketKind::Unsuback,
            Self::Pingreq => PacketKind::Pingreq,
            Self::Pingresp => PacketKind::Pingresp,
            Self::Disconnect(_) => PacketKind::Disconnect,
            Self::Auth(_) => PacketKind::Auth,
        }
    }
}

/// The kinds of MQTT packets, with their numbers in the fixed header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
#[expect(missing_docs, reason = "the names are those of the specification")]
pub enum PacketKind {
    Connect = 1,
    Connack = 2,
    Publish = 3,
    Puback = 4,
    Pubrec = 5,
    Pubrel = 6,
    Pubcomp = 7,
    Subscribe = 8,
    Suback = 9,
    Unsubscribe = 10,
    Unsuback = 11,
    Pingreq = 12,
    Pingresp = 13,
    Disconnect = 14,
    Auth = 15,
}

impl PacketKind {
    /// Converts the upper four bits of a fixed header into a `PacketKind`. Returns `None` for the
    /// reserved packet type 0.
    pub const fn from_u8(kind: u8) -> Option<Self> {
        Some(match kind {
            1 => Self::Connect,
            2 => Self::Connack,
            3 => Self::Publish,
            4 => Self::Puback,
            5 => Self::Pubrec,
            6 => Self::Pubrel,
            7 => Self::Pubcomp,
            8 => Self::Subscribe,
            9 => Self::Suback,
            10 => Self::Unsubscribe,
            11 => Self::Unsuback,
            12 => Self::Pingreq,
            13 => Self::Pingresp,
            14 => Self::Disconnect,
            15 => Self::Auth,
            _ => return None,
        })
    }
}

/// A CONNECT packet, with which a client opens a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Connect {
    /// The MQTT version that the client uses.
    pub version: Version,
    /// Whether the client says that it is another broker's bridge. MQTT 5.0 has no such flag.
    pub bridge: bool,
    /// The client id, which identifies the client's session. If the client id is empty, the server
    /// chooses one.
    pub client_id: String,
    /// Whether the server must discard an earlier session of this client id. In 3.1.1, the session
    /// of a client with a clean start ends with the connection.
    pub clean_start: bool,
    /// Keep-alive: the maximum time between two packets from the client, in seconds (0: no limit).
    pub keep_alive_secs: u16,
    /// User name of the client's account.
    pub username: Option<String>,
    /// Password of the client's account.
    pub password: Option<Password>,
    /// The message that the server publishes if the connection ends unexpectedly.
    pub will: Option<Will>,
    /// Properties of the CONNECT in MQTT 5.0.
    pub properties: ConnectProperties,
}

impl Connect {
    /// Returns how long the server keeps the session after the client disconnects, in seconds.
    /// `Some(0)` means that the session ends with the connection. `None` means that the session
    /// never expires.
    ///
    /// * `v311`: the session expiry interval, in seconds, that applies to persistent MQTT 3.1.1
    ///   sessions. In MQTT 3.1.1, a client has no way to request a session expiry interval.
    pub fn session_expiry_secs(&self, v311: Option<u32>) -> Option<u32> {
        match (self.version, self.clean_start) {
            (Version::V31 | Version::V311, true) => Some(0),
            (Version::V31 | Version::V311, false) => v311,
            (Version::V5, _) => match self.properties.session_expiry_secs {
                Some(u32::MAX) => None,
                Some(secs) => Some(secs),
                None => Some(0),
            },
        }
    }
}

/// The raw password from a client's CONNECT. The password is never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(pub Bytes);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(..)")
    }
}

/// Properties of a CONNECT packet. A property that is `None` takes the default value from the MQTT
/// specification.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConnectProperties {
    /// How many seconds the session outlives the connection (`None`: 0, `u32::MAX`: forever).
    pub session_expiry_secs: Option<u32>,
    /// Maximum number of unacknowledged QoS 1 and 2 messages to the client, at least 1 (`None`:
    /// 65,535).
    pub receive_maximum: Option<u16>,
    /// Maximum size of a packet that the client accepts, in bytes, at least 1 (`None`: no limit).
    pub maximum_packet_size: Option<u32>,
    /// How many topic aliases the client accepts (`None`: 0).
    pub topic_alias_maximum: Option<u16>,
    /// Whether the client asks the server to include the Response Information property in the
    /// CONNACK (default: false).
    pub request_response_information: Option<bool>,
    /// If false, the server must leave reason strings and user properties out of all packets except
    /// PUBLISH, CONNACK and DISCONNECT. The default is true.
    pub request_problem_information: Option<bool>,
    /// The Authentication Method property, which names the mechanism for MQTT 5.0 enhanced
    /// authentication.
    pub authentication_method: Option<String>,
    /// The Authentication Data property, with which the client begins enhanced authentication.
    pub authentication_data: Option<Bytes>,
    /// User properties of the packet.
    pub user: UserProperties,
}

/// The message that the server publishes if the client's connection ends unexpectedly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Will {
    /// Topic to which the will is published.
    pub topic: TopicName,
    /// Payload of the will.
    pub payload: Bytes,
    /// The quality of service of the will.
    pub qos: Qos,
    /// Whether the server retains the will.
    pub retain: bool,
    /// How many seconds the server waits for the client to reconnect before publishing the will
    /// (always 0 in MQTT 3.1.1).
    pub delay_secs: u32,
    /// Properties of the will.
    pub properties: MessageProperties,
}

/// Properties of an application message, in a PUBLISH or in a will.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageProperties {
    /// Whether the payload is declared as UTF-8 text (`None`: unspecified bytes).
    pub payload_is_utf8: Option<bool>,
    /// Seconds after which the message expires (`None`: never).
    pub message_expiry_secs: Option<u32>,
    /// The type of the payload: a MIME type, or another name that both sides know.
    pub content_type: Option<String>,
    /// The topic on which a response to this message should be published.
    pub response_topic: Option<TopicName>,
    /// Opaque data that the responder copies into its response, so that the requester can match the
    /// response to the request.
    pub correlation_data: Option<Bytes>,
    /// User properties of the message.
    pub user: UserProperties,
}

/// A CONNACK packet: the server's response to a CONNECT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Connack {
    /// Whether the server has resumed an existing session for the client.
    pub session_present: bool,
    /// The reason code, which says whether the server accepted the connection and, if not, why.
    pub reason: ReasonCode,
    /// Properties of the CONNACK in MQTT 5.0.
    pub properties: ConnackProperties,
}

/// Properties of a CONNACK packet. A property that is `None` takes the default value from the MQTT
/// specification.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConnackProperties {
    /// The session expiry in seconds; `None` if the server accepts the value that the client
    /// requested.
    pub session_expiry_secs: Option<u32>,
    /// Maximum number of unacknowledged QoS 1 and 2 messages to the server, at least 1 (`None`:
    /// 65,535).
    pub receive_maximum: Option<u16>,
    /// The highest QoS that the server supports, 0 or 1. A server that supports QoS 2 omits the
    /// Maximum QoS property.
    pub maximum_qos: Option<u8>,
    /// Whether the server supports retained messages (`None`: yes).
    pub retain_available: Option<bool>,
    /// Maximum size of a packet that the server accepts, in bytes, at least 1 (`None`: no limit).
    pub maximum_packet_size: Option<u32>,
    /// The client id that the server has chosen.
    pub assigned_client_id: Option<String>,
    /// How many topic aliases the server accepts (`None`: 0).
    pub topic_alias_maximum: Option<u16>,
    /// Human-readable explanation of the reason code.
    pub reason_string: Option<String>,
    /// Whether topic filters can have wildcards (`None`: yes).
    pub wildcard_subscription_available: Option<bool>,
    /// Whether clients can use subscription identifiers (`None`: yes).
    pub subscription_identifier_available: Option<bool>,
    /// Whether clients can use shared subscriptions, `$share/..` (`None`: yes).
    pub shared_subscription_available: Option<bool>,
    /// Keep-alive in seconds that the client must use instead of its own value.
    pub server_keep_alive_secs: Option<u16>,
    /// The Response Information property: a string, typically a topic prefix, from which the client
    /// can build response topics.
    pub response_information: Option<String>,
    /// Another server that the client should use.
    pub server_reference: Option<String>,
    /// The Authentication Method property, which names the mechanism for MQTT 5.0 enhanced
    /// authentication.
    pub authentication_method: Option<String>,
    /// Data for enhanced authentication.
    pub authentication_data: Option<Bytes>,
    /// User properties of the packet.
    pub user: UserProperties,
}

/// A PUBLISH packet, which contains an application message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Publish {
    /// Topic to which the message is published.
    pub topic: TopicName,
    /// Payload of the message.
    pub payload: Bytes,
    /// Quality of service and packet id of the message.
    pub delivery: Delivery,
    /// In a message from a client, the retain flag asks the server to keep the message for later
    /// subscribers. When the server sets the retain flag, it tells the subscriber that this is a
    /// retained message.
    pub retain: bool,
    /// Properties of the message.
    pub properties: MessageProperties,
    /// The identifiers of the subscriptions that the message matched. Each subscription identifier
    /// is between 1 and 268,435,455. Only a server sends subscription identifiers in a PUBLISH.
    pub subscription_ids: Vec<u32>,
}

impl Publish {
    /// Creates a QoS 0 message without properties and without the retain flag.
    pub fn new(topic: TopicName, payload: impl Into<Bytes>) -> Self {
        Self {
            topic,
            payload: payload.into(),
            delivery: Delivery::AtMostOnce,
            retain: false,
            properties: MessageProperties::default(),
            subscription_ids: Vec::new(),
        }
    }
}

/// The QoS of a PUBLISH, with its packet id for QoS 1 and 2. Only QoS 1 and 2 have a packet id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// Delivery with QoS 0.
    AtMostOnce,
    /// Delivery with QoS 1.
    AtLeastOnce {
        /// Packet id, which identifies the delivery until its PUBACK.
        packet_id: PacketId,
        /// Whether the message was sent before.
        dup: bool,
    },
    /// Delivery with QoS 2.
    ExactlyOnce {
        /// Packet id, which identifies the delivery until its PUBCOMP.
        packet_id: PacketId,
        /// Whether the message was sent before.
        dup: bool,
    },
}

impl Delivery {
    /// Returns the quality of service.
    pub const fn qos(self) -> Qos {
        match self {
            Self::AtMostOnce => Qos::AtMostOnce,
            Self::AtLeastOnce { .. } => Qos::AtLeastOnce,
            Self::ExactlyOnce { .. } => Qos::ExactlyOnce,
        }
    }

    /// Returns the packet id of a QoS 1 or 2 message, or `None` for QoS 0.
    pub const fn packet_id(self) -> Option<PacketId> {
        match self {
            Self::AtMostOnce => None,
            Self::AtLeastOnce { packet_id, .. } | Self::ExactlyOnce { packet_id, .. } => {
                Some(packet_id)
            }
        }
    }

    /// Whether the message was sent before.
    pub const fn dup(self) -> bool {
        match self {
            Self::AtMostOnce => false,
            Self::AtLeastOnce { dup, .. } | Self::ExactlyOnce { dup, .. } => dup,
        }
    }
}

/// An acknowledgement: a PUBACK, PUBREC, PUBREL or PUBCOMP packet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ack {
    /// Packet id of the acknowledged PUBLISH.
    pub packet_id: PacketId,
    /// The reason code, which is always [`ReasonCode::Success`] in 3.1.1.
    pub reason: ReasonCode,
    /// Human-readable explanation of the reason code.
    pub reason_string: Option<String>,
    /// User properties of the packet.
    pub user: UserProperties,
}

impl Ack {
    /// Creates an acknowledgement that has only a packet id and a reason code.
    pub const fn new(packet_id: PacketId, reason: ReasonCode) -> Self {
        Self { packet_id, reason, reason_string: None, user: Vec::new() }
    }
}

/// A SUBSCRIBE packet, with which a client asks for subscriptions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscribe {
    /// The packet id that the SUBACK must have.
    pub packet_id: PacketId,
    /// The requested subscriptions in order, at least one.
    pub requests: Vec<SubscribeRequest>,
    /// The subscription identifier that the server sends with matching messages, from 1 to
    /// 268,435,455.
    pub subscription_id: Option<u32>,
    /// User properties of the packet.
    pub user: UserProperties,
}

/// One requested subscription in a SUBSCRIBE. The filter is an unvalidated string, so parse it with
/// [`crate::Subscription::parse`]. An invalid filter must fail only its own subscription, not the
/// whole SUBSCRIBE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubscribeRequest {
    /// A topic filter, or `$share/{group}/{filter}` for a shared subscription.
    pub filter: String,
    /// Options of the requested subscription.
    pub options: SubscribeOptions,
}

/// Options for the delivery of a subscription's messages. In 3.1.1 a subscription has only a QoS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SubscribeOptions {
    /// Highest QoS with which messages are delivered.
    pub qos: Qos,
    /// Whether to leave out messages that the client itself has published.
    pub no_local: bool,
    /// Whether delivered messages keep the retain flag with which they were published.
    pub retain_as_published: bool,
    /// Whether to send messages that were retained before the subscription.
    pub retain_handling: RetainHandling,
}

/// Whether the server sends retained messages when a subscription begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u8)]
pub enum RetainHandling {
    /// Send retained messages.
    #[default]
    Send = 0,
    /// Send retained messages only if the subscription is new.
    SendIfNew = 1,
    /// Do not send retained messages.
    DoNotSend = 2,
}

/// A SUBACK or UNSUBACK packet, with one reason code for each requested filter in the same order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Suback {
    /// Packet id of the SUBSCRIBE or UNSUBSCRIBE.
    pub packet_id: PacketId,
    /// One reason code for each filter. The list is empty only in a 3.1.1 UNSUBACK, which has no
    /// reason codes.
    pub reasons: Vec<ReasonCode>,
    /// Human-readable explanation of the reason codes.
    pub reason_string: Option<String>,
    /// User properties of the packet.
    pub user: UserProperties,
}

impl Suback {
    /// Creates a SUBACK or UNSUBACK that has only a packet id and reason codes.
    pub const fn new(packet_id: PacketId, reasons: Vec<ReasonCode>) -> Self {
        Self { packet_id, reasons, reason_string: None, user: Vec::new() }
    }
}

/// An UNSUBSCRIBE packet, which a client sends to remove subscriptions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsubscribe {
    /// The packet id that the UNSUBACK must have.
    pub packet_id: PacketId,
    /// The topic filters in order, as unvalidated strings. An UNSUBSCRIBE has at least one topic
    /// filter.
    pub filters: Vec<String>,
    /// User properties of the packet.
    pub user: UserProperties,
}

/// A DISCONNECT packet, which ends a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Disconnect {
    /// The reason code, which is always [`ReasonCode::Success`] in 3.1.1.
    pub reason: ReasonCode,
    /// A new session expiry interval, in seconds. Only a client is allowed to send this property.
    pub session_expiry_secs: Option<u32>,
    /// Human-readable explanation of the reason code.
    pub reason_string: Option<String>,
    /// Another server that the client should use.
    pub server_reference: Option<String>,
    /// User properties of the packet.
    pub user: UserProperties,
}

impl Disconnect {
    /// Creates a DISCONNECT that has only a reason code.
    pub const fn new(reason: ReasonCode) -> Self {
        Self {
            reason,
            session_expiry_secs: None,
            reason_string: None,
            server_reference: None,
            user: Vec::new(),
        }
    }
}

/// An AUTH packet, which is one step of enhanced authentication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Auth {
    /// The reason code: success, continue, or authenticate again.
    pub reason: ReasonCode,
    /// The authentication method. An AUTH packet must name the method unless its reason code is
    /// success.
    pub method: Option<String>,
    /// The Authentication Data property, whose format is defined by the authentication method.
    pub data: Option<Bytes>,
    /// Human-readable explanation of the reason code.
    pub reason_string: Option<String>,
    /// User properties of the packet.
    pub user: UserProperties,
}
