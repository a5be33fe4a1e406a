//! Defines a connection's configuration, the events that a connection reports to the broker, and
//! the reasons for closing a connection.

use clock::Duration;

use crate::packet::{
    Ack, ConnackProperties, Connect, PacketId, PacketKind, Publish, Qos, SubscribeOptions,
};
use crate::{EncodeError, PacketError, ReasonCode, Subscription, TopicError};

/// The limits and the features of a server, which are the same for all connections of a listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionConfig {
    /// Maximum time allowed between opening a connection and sending its CONNACK.
    pub connect_timeout: Duration,
    /// Maximum time allowed between the first and the last byte of a packet.
    pub packet_timeout: Duration,
    /// Maximum size of a packet that the server accepts, in bytes including the fixed header. The
    /// CONNACK informs 5.0 clients of this limit.
    pub max_packet_bytes: u32,
    /// Maximum number of outgoing bytes to buffer for a client that reads slowly. If the buffer
    /// exceeds this limit, the server closes the connection.
    pub max_out_bytes: usize,
    /// Maximum number of unacknowledged QoS 1 and 2 messages of one client. The CONNACK informs 5.0
    /// clients of this limit. MQTT 3.1.1 has no way to tell the client this limit. If a 3.1.1
    /// client reaches the limit, the server pauses reading.
    pub receive_maximum: u16,
    /// Maximum keep-alive interval that the server allows, in seconds. If an MQTT 5.0 client
    /// requests a longer interval or disables keep-alive, the server makes the client use this
    /// maximum.
    pub max_keep_alive_secs: Option<u16>,
    /// Highest QoS with which a client can publish.
    pub maximum_qos: Qos,
    /// Whether messages can be retained.
    pub retain_available: bool,
    /// Whether clients can use shared subscriptions (`$share/..`).
    pub shared_subscription_available: bool,
    /// Whether clients can use subscription identifiers.
    pub subscription_identifier_available: bool,
    /// Maximum length of a client id in bytes.
    pub max_client_id_bytes: usize,
    /// Maximum number of topic aliases in each direction.
    pub max_topic_aliases: u16,
}

impl Default for ConnectionConfig {
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(10),
            packet_timeout: Duration::from_secs(60),
            max_packet_bytes: 1024 * 1024,
            max_out_bytes: 4 * 1024 * 1024,
            receive_maximum: 100,
            max_keep_alive_secs: None,
            maximum_qos: Qos::ExactlyOnce,
            retain_available: true,
            shared_subscription_available: true,
            subscription_identifier_available: true,
            max_client_id_bytes: 256,
            max_topic_aliases: 32,
        }
    }
}

impl ConnectionConfig {
    /// Returns the limits and features that every CONNACK announces.
    pub(crate) fn announced(&self) -> ConnackProperties {
        ConnackProperties {
            receive_maximum: Some(self.receive_maximum),
            maximum_qos: (self.maximum_qos < Qos::ExactlyOnce).then_some(self.maximum_qos.as_u8()),
            retain_available: (!self.retain_available).then_some(false),
            maximum_packet_size: Some(self.max_packet_bytes),
            subscription_identifier_available: (!self.subscription_identifier_available)
                .then_some(false),
            shared_subscription_available: (!self.shared_subscription_available).then_some(false),
            topic_alias_maximum: Some(self.max_topic_aliases),
            ..ConnackProperties::default()
        }
    }
}

/// An event that a connection reports to the broker. The events are returned in the order in which
/// they happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A client asks to connect. The broker must respond by calling `accept` or `refuse`. While it
    /// waits for the broker's response, the connection reports no events except `Closed`.
    Connect(Box<Connect>),
    /// The client has sent a message. After storing the message safely, the broker must respond
    /// with a PUBACK (QoS 1) or a PUBREC (QoS 2).
    Publish(Publish),
    /// The client has received a QoS 1 message.
    Puback(Ack),
    /// The client has responded to a QoS 2 message with a PUBREC. The reason code says whether the
    /// client accepted the message.
    Pubrec(Ack),
    /// The client releases the packet id of a QoS 2 message. The broker must respond with a
    /// PUBCOMP.
    Pubrel(Ack),
    /// The client has sent a PUBCOMP, which completes the delivery of a QoS 2 message.
    Pubcomp(Ack),
    /// The client wants to subscribe. The broker must respond with a SUBACK that contains one
    /// reason code for each requested subscription.
    Subscribe(SubscribeEvent),
    /// The client wants to unsubscribe. The broker must respond with an UNSUBACK that contains one
    /// reason code for each filter.
    Unsubscribe {
        /// The packet id that the UNSUBACK must have.
        packet_id: PacketId,
        /// The topic filters to unsubscribe from, in order.
        filters: Vec<Result<Subscription, TopicError>>,
    },
    /// The connection has ended, and no event follows. Send the remaining bytes from
    /// `poll_transmit`, and then close the stream.
    Closed(Closed),
}

/// A SUBSCRIBE packet with its topic filters already parsed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubscribeEvent {
    /// The packet id that the SUBACK must have.
    pub packet_id: PacketId,
    /// The requested subscriptions, in order. The broker must answer an invalid filter with
    /// [`TopicError::suback_reason`].
    pub requests: Vec<(Result<Subscription, TopicError>, SubscribeOptions)>,
    /// The subscription identifier that must be sent with each matching message.
    pub subscription_id: Option<u32>,
}

/// Describes how a connection has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Closed {
    /// The reason why the connection has ended.
    pub cause: CloseCause,
    /// Whether the client's will message, if any, must be published after the will delay. The value
    /// is always false if the connection was never accepted.
    pub publish_will: bool,
    /// The new session expiry in seconds, if the client's DISCONNECT contains one.
    pub session_expiry_secs: Option<u32>,
}

/// The reason why a connection has ended. The metrics count closed connections separately for each
/// reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CloseCause {
    /// The client sent a DISCONNECT.
    #[error("the client left with {reason:?}")]
    ClientLeft {
        /// The reason code of the DISCONNECT.
        reason: ReasonCode,
    },
    /// The stream ended without a DISCONNECT.
    #[error("the stream ended")]
    StreamEnded,
    /// The CONNECT of the client did not arrive in time.
    #[error("no CONNECT in time")]
    ConnectTimeout,
    /// The broker did not answer the CONNECT in time.
    #[error("no decision about CONNECT in time")]
    AcceptTimeout,
    /// The client began a packet but did not complete it in time.
    #[error("a packet did not end in time")]
    PacketTimeout,
    /// No packet arrived within one and a half times the keep-alive.
    #[error("nothing heard within one and a half keep-alives")]
    KeepAlive,
    /// The server had paused reading from the client, and the pause lasted too long. Reading pauses
    /// when too many messages from an MQTT 3.1.1 client are waiting for the broker's
    /// acknowledgement.
    #[error("the client's messages could not be answered in time")]
    PausedTooLong,
    /// The client sent bytes that are not a valid packet.
    #[error("{0}")]
    Packet(PacketError),
    /// The client sent a second CONNECT.
    #[error("a second CONNECT")]
    SecondConnect,
    /// The client sent a packet that only servers are allowed to send.
    #[error("{kind:?} from a client")]
    Unexpected {
        /// Kind of the unexpected packet.
        kind: PacketKind,
    },
    /// The client sent a subscription identifier that is not allowed. A client must never put a
    /// subscription identifier in a PUBLISH. A SUBSCRIBE can contain a subscription identifier only
    /// if the server supports that feature.
    #[error("a subscription identifier where none is allowed")]
    SubscriptionId,
    /// A client of MQTT 3.1 or 3.1.1 sent a topic filter that the standard forbids.
    #[error("invalid topic filter: {0}")]
    Filter(TopicError),
    /// The client answered a message with an acknowledgement that does not fit the message's QoS
    /// or the stage of its delivery.
    #[error("{kind:?} for a message that needs another acknowledgement")]
    WrongAck {
        /// Kind of the acknowledgement.
        kind: PacketKind,
    },
    /// The client has more unacknowledged messages than the server allows.
    #[error("more unacknowledged messages than the receive maximum")]
    ReceiveMaximum,
    /// The client sent a message or a will with a higher QoS than the server supports.
    #[error("QoS above the offered maximum")]
    Qos,
    /// The client sent a message or a will with the retain flag, but the server does not support
    /// retained messages.
    #[error("retained messages are not offered")]
    Retain,
    /// The client id is too long, or is missing in MQTT 3.1 or for a persistent 3.1.1 session.
    #[error("the client id is too long or missing")]
    ClientId,
    /// The client asked for enhanced authentication, which the server does not offer.
    #[error("enhanced authentication is not offered")]
    AuthenticationMethod,
    /// The client set a non-zero session expiry in its DISCONNECT. MQTT forbids a non-zero session
    /// expiry in a DISCONNECT if the expiry in the CONNECT was zero or absent.
    #[error("DISCONNECT sets a session expiry, but CONNECT had none")]
    SessionExpiry,
    /// Too many unprocessed bytes from the client have accumulated in the receive buffer.
    #[error("the client sent more bytes than may wait to be read")]
    Overflow,
    /// The send buffer overflowed because the client reads too slowly.
    #[error("the client does not read")]
    SlowReader,
    /// The broker rejected the CONNECT.
    #[error("refused with {0:?}")]
    Refused(ReasonCode),
    /// The broker ended the connection.
    #[error("ended with {0:?}")]
    Broker(ReasonCode),
}

impl CloseCause {
    /// Returns the reason code that is sent to the client.
    pub const fn reason(self) -> ReasonCode {
        match self {
            Self::ClientLeft { reason } | Self::Refused(reason) | Self::Broker(reason) => reason,
            Self::StreamEnded | Self::ConnectTimeout => ReasonCode::UnspecifiedError,
            Self::AcceptTimeout => ReasonCode::ServerUnavailable,
            Self::PausedTooLong => ReasonCode::ServerBusy,
            Self::PacketTimeout | Self::KeepAlive => ReasonCode::KeepAliveTimeout,
            Self::Packet(error) => error.reason(),
            Self::SecondConnect
            | Self::Unexpected { .. }
            | Self::WrongAck { .. }
            | Self::SubscriptionId
            | Self::SessionExpiry => ReasonCode::ProtocolError,
            Self::Filter(_) => ReasonCode::TopicFilterInvalid,
            Self::ReceiveMaximum => ReasonCode::ReceiveMaximumExceeded,
            Self::Qos => ReasonCode::QosNotSupported,
            Self::Retain => ReasonCode::RetainNotSupported,
            Self::ClientId => ReasonCode::ClientIdentifierNotValid,
            Self::AuthenticationMethod => ReasonCode::BadAuthenticationMethod,
            Self::Overflow | Self::SlowReader => ReasonCode::QuotaExceeded,
        }
    }

    /// Returns the metric label for this close reason.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ClientLeft { .. } => "client_left",
            Self::StreamEnded => "stream_ended",
            Self::ConnectTimeout => "connect_timeout",
            Self::AcceptTimeout => "verdict_timeout",
            Self::PacketTimeout => "packet_timeout",
            Self::KeepAlive => "keep_alive",
            Self::PausedTooLong => "held_up",
            Self::Packet(error) => error.name(),
            Self::SecondConnect => "second_connect",
            Self::Unexpected { .. } => "unexpected_packet",
            Self::SubscriptionId => "subscription_id",
            Self::Filter(error) => error.name(),
            Self::WrongAck { .. } => "wrong_acknowledgement",
            Self::ReceiveMaximum => "receive_maximum",
            Self::Qos => "qos_not_offered",
            Self::Retain => "retain_not_offered",
            Self::ClientId => "client_id",
            Self::AuthenticationMethod => "authentication_method",
            Self::SessionExpiry => "session_expiry",
            Self::Overflow => "overflow",
            Self::SlowReader => "slow_reader",
            Self::Refused(reason) | Self::Broker(reason) => reason.name(),
        }
    }
}

/// The broker's response when it accepts a CONNECT.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Accept {
    /// Whether the connection continues an earlier session.
    pub session_present: bool,
    /// The client id that the broker has chosen, if the client sent none.
    pub assigned_client_id: Option<String>,
    /// The session expiry in seconds; `None` if the server accepts the value that the client
    /// requested.
    pub session_expiry_secs: Option<u32>,
}

/// The reason why a packet was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// The connection is not accepted yet, or has ended.
    #[error("the connection is not open")]
    NotOpen,
    /// The packet is larger than the client accepts. The caller must treat the message as delivered
    /// (§3.1.2.11.4).
    #[error("a packet of {bytes} bytes is above the client's limit of {limit}")]
    TooLarge {
        /// Size of the packet in bytes.
        bytes: usize,
        /// Maximum size of a packet that the client accepts, in bytes.
        limit: u32,
    },
    /// The send buffer overflowed, so the connection was closed.
    #[error("the client does not read")]
    SlowReader,
    /// Only clients are allowed to send this kind of packet.
    #[error("a server does not send {kind:?}")]
    Kind {
        /// Kind of the packet that was not sent.
        kind: PacketKind,
    },
    /// The packet cannot be encoded.
    #[error(transparent)]
    Encode(#[from] EncodeError),
}
