//! Errors that occur when decoding or encoding MQTT packets. Each kind of invalid packet has its
//! own metric.
//!
//! An invalid packet closes the connection. [`PacketError::reason`] returns the reason code for the
//! peer. Source: MQTT 5.0 §4.13 (handling errors), §2.4 (reason codes), §2.2.2.2 (a misplaced
//! property is a malformed packet, a repeated one a protocol error).

use crate::{PacketKind, ReasonCode, TopicError};

/// The reason why received bytes are not a valid packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PacketError {
    /// The Remaining Length field in the fixed header is longer than four bytes, or is not
    /// minimally encoded.
    #[error("the remaining length is not a variable byte integer of at most four bytes")]
    RemainingLength,
    /// The fixed header declares a length above the limit. The decoder rejects the packet before
    /// allocating memory for it.
    #[error("a packet of {declared} bytes is above the limit of {limit}")]
    TooLarge {
        /// Total packet size in bytes, as declared by the fixed header. The size includes the fixed
        /// header itself.
        declared: u64,
        /// Maximum size of the packet in bytes.
        limit: u32,
    },
    /// The packet type is reserved: either type 0, or AUTH in MQTT 3.1.1.
    #[error("packet type {kind} is reserved")]
    ReservedType {
        /// The packet type: the upper four bits of the fixed header.
        kind: u8,
    },
    /// The lower four bits of the fixed header are not allowed for this type of packet.
    #[error("{kind:?} with flags {flags:#06b}")]
    ReservedFlags {
        /// Kind of the faulty packet.
        kind: PacketKind,
        /// The lower four bits of the fixed header.
        flags: u8,
    },
    /// The first packet was not a CONNECT.
    #[error("{kind:?} before CONNECT")]
    NotConnected {
        /// Kind of the packet that came instead of a CONNECT.
        kind: PacketKind,
    },
    /// The protocol name is not `MQTT`.
    #[error("the protocol name is not MQTT")]
    ProtocolName,
    /// The protocol is MQTT, but its level is neither 4 nor 5.
    #[error("protocol level {level} is not served")]
    ProtocolLevel {
        /// The protocol level in the CONNECT; level 3 is MQTT 3.1.
        level: u8,
    },
    /// The flags of a CONNECT are invalid. For example, the reserved bit is set, or the will has
    /// QoS 3. It is also an error to set Will QoS or Will Retain without the Will Flag. The decoder
    /// also rejects a CONNECT that has a password but no user name.
    #[error("connect flags {flags:#010b}")]
    ConnectFlags {
        /// The flags of the CONNECT as one byte.
        flags: u8,
    },
    /// A PUBLISH has QoS 3, or a SUBSCRIBE asks for QoS 3.
    #[error("QoS 3")]
    Qos,
    /// A QoS 0 PUBLISH has the DUP flag set.
    #[error("a QoS 0 message is marked as a duplicate")]
    DupAtQos0,
    /// The packet id is 0, which is not allowed.
    #[error("packet id 0")]
    PacketIdZero,
    /// The topic name is invalid.
    #[error("topic name: {0}")]
    Topic(TopicError),
    /// A PUBLISH has a topic alias above the maximum that the receiver has offered.
    #[error("topic alias that was not offered")]
    TopicAlias,
    /// A string contains U+0000.
    #[error("a text has the character U+0000")]
    Nul,
    /// A string is not valid UTF-8.
    #[error("a text is not UTF-8")]
    Utf8,
    /// The packet repeats a property that must not be repeated.
    #[error("property {id} given twice")]
    PropertyTwice {
        /// Identifier of the repeated property.
        id: u8,
    },
    /// The packet contains a property that is not allowed in this kind of packet.
    #[error("property {id} in {kind:?}")]
    PropertyMisplaced {
        /// Identifier of the misplaced property.
        id: u8,
        /// Kind of the faulty packet.
        kind: PacketKind,
    },
    /// The value of a property is outside its range.
    #[error("a property has a value outside its range")]
    Property,
    /// The identifier of a property is unknown, or the property is incomplete.
    #[error("a property is malformed")]
    PropertyMalformed,
    /// The properties are longer than [`crate::MAX_PROPERTY_BYTES`].
    #[error("properties of {declared} bytes")]
    PropertiesTooLong {
        /// Declared length of the properties in bytes.
        declared: u32,
    },
    /// A subscription uses a reserved or forbidden option, or an MQTT 3.1.1 packet uses MQTT 5.0
    /// options.
    #[error("subscription options {options:#010b}")]
    SubscribeOptions {
        /// The options of the subscription as one byte.
        options: u8,
    },
    /// The list in a SUBSCRIBE, UNSUBSCRIBE, SUBACK or UNSUBACK is empty.
    #[error("{kind:?} without a filter")]
    NoFilter {
        /// Kind of the faulty packet.
        kind: PacketKind,
    },
    /// The packet has trailing bytes after its last field, or a length field that is not minimally
    /// encoded.
    #[error("{kind:?} with bytes left over")]
    LeftOver {
        /// Kind of the faulty packet.
        kind: PacketKind,
    },
    /// The packet is malformed in some other way. For example, a field is incomplete or contains a
    /// reserved value.
    #[error("{kind:?} is malformed")]
    Malformed {
        /// Kind of the faulty packet.
        kind: PacketKind,
    },
}

impl PacketError {
    /// Returns the reason code that is sent to the peer in a CONNACK or DISCONNECT.
    pub const fn reason(self) -> ReasonCode {
        match self {
            Self::TooLarge { .. } | Self::PropertiesTooLong { .. } => ReasonCode::PacketTooLarge,
            Self::ProtocolName | Self::ProtocolLevel { .. } => {
                ReasonCode::UnsupportedProtocolVersion
            }
            // The PUBLISH has neither a topic name nor a topic alias (§3.3.2.1).
            Self::Topic(TopicError::Empty) => ReasonCode::ProtocolError,
            Self::Topic(_) => ReasonCode::TopicNameInvalid,
            // Subscription options are invalid if a reserved bit is set or an option has a
            // forbidden value. This arm matches only if no reserved bit is set, so the error must
            // be a forbidden option value. MQTT classifies a forbidden option value as a protocol
            // error, not as a malformed packet (§3.8.3.1).
            Self::SubscribeOptions { options } if options & 0b1100_0000 == 0 => {
                ReasonCode::ProtocolError
            }
            Self::TopicAlias => ReasonCode::TopicAliasInvalid,
            Self::NotConnected { .. }
            | Self::PacketIdZero
            | Self::PropertyTwice { .. }
            | Self::Property
            | Self::NoFilter { .. } => ReasonCode::ProtocolError,
            Self::RemainingLength
            | Self::ReservedType { .. }
            | Self::ReservedFlags { .. }
            | Self::ConnectFlags { .. }
            | Self::Qos
            | Self::DupAtQos0
            | Self::Nul
            | Self::Utf8
            | Self::PropertyMisplaced { .. }
            | Self::PropertyMalformed
            | Self::SubscribeOptions { .. }
            | Self::LeftOver { .. }
            | Self::Malformed { .. } => ReasonCode::MalformedPacket,
        }
    }

    /// Returns the metric label for this error.
    pub const fn name(self) -> &'static str {
        match self {
            Self::RemainingLength => "remaining_length",
            Self::TooLarge { .. } => "too_large",
            Self::ReservedType { .. } => "reserved_type",
            Self::ReservedFlags { .. } => "reserved_flags",
            Self::NotConnected { .. } => "not_connected",
            Self::ProtocolName => "protocol_name",
            Self::ProtocolLevel { .. } => "protocol_level",
            Self::ConnectFlags { .. } => "connect_flags",
            Self::Qos => "qos_3",
            Self::DupAtQos0 => "dup_at_qos_0",
            Self::PacketIdZero => "packet_id_zero",
            Self::Topic(error) => error.name(),
            Self::TopicAlias => "topic_alias",
            Self::Nul => "nul",
            Self::Utf8 => "utf8",
            Self::PropertyTwice { .. } => "property_twice",
            Self::PropertyMisplaced { .. } => "property_misplaced",
            Self::Property => "property",
            Self::PropertyMalformed => "property_malformed",
            Self::PropertiesTooLong { .. } => "properties_too_long",
            Self::SubscribeOptions { .. } => "subscribe_options",
            Self::NoFilter { .. } => "no_filter",
            Self::LeftOver { .. } => "left_over",
            Self::Malformed { .. } => "malformed",
        }
    }
}

/// The reason why a packet cannot be encoded. An encoding error is always the fault of the calling
/// code, never of the remote peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// A field cannot be encoded. Either the field is longer than 65,535 bytes, a string contains
    /// U+0000, or a required list is empty.
    #[error("{kind:?} has a field that cannot be written")]
    Field {
        /// Kind of the packet that cannot be encoded.
        kind: PacketKind,
    },
    /// This kind of packet cannot contain the reason code.
    #[error("{kind:?} cannot carry {reason:?}")]
    Reason {
        /// Kind of the packet that cannot be encoded.
        kind: PacketKind,
        /// The invalid reason code.
        reason: ReasonCode,
    },
    /// The packet does not exist in this version of MQTT, or it is a CONNECT for another version.
    #[error("{kind:?} is not in this version")]
    Version {
        /// Kind of the packet that cannot be encoded.
        kind: PacketKind,
    },
    /// The packet is longer than MQTT allows.
    #[error("a packet of up to {bytes} bytes cannot be framed")]
    TooLarge {
        /// Upper bound of the packet's size in bytes.
        bytes: usize,
    },
}

/// The reason why a session rejects an acknowledgement, a message or a saved session state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SessionError {
    /// The acknowledgement has an unknown packet id.
    #[error("no message is in flight under packet id {packet_id}")]
    UnknownPacketId {
        /// The unknown packet id.
        packet_id: crate::PacketId,
    },
    /// More QoS 2 packet ids are awaiting PUBREL than the session can track.
    #[error("{limit} QoS 2 messages wait for PUBREL")]
    TooManyAwaitingRel {
        /// Maximum number of QoS 2 packet ids that the session can remember.
        limit: usize,
    },
    /// Two messages in a saved session state have the same packet id.
    #[error("packet id {packet_id} stands for two messages")]
    PacketIdTwice {
        /// The packet id that occurs twice.
        packet_id: crate::PacketId,
    },
}
