//! The reason codes of MQTT. A reason code is a single byte that reports whether a request
//! succeeded, or why it failed.
//!
//! All packets use the same enum for their reason codes. The encoder and the decoder check that
//! each reason code is allowed in its packet type. MQTT 3.1.1 has only six return codes for CONNACK
//! and one failure code for SUBACK. This file converts between the codes of 3.1.1 and the reason
//! codes of 5.0. Source: MQTT 5.0 §2.4, MQTT 3.1.1 §3.2.2.3 and §3.9.3.

macro_rules! reason_codes {
    ($($(#[doc = $doc:literal])* $name:ident = $code:literal, $metric:literal;)*) => {
        /// A reason code of MQTT 5.0. Codes from `0x00` to `0x7F` mean success, and codes from
        /// `0x80` on are errors.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum ReasonCode {
            $($(#[doc = $doc])* $name = $code,)*
        }

        impl ReasonCode {
            /// All reason codes in ascending order.
            pub const ALL: &'static [Self] = &[$(Self::$name,)*];

            /// Returns the reason code for a byte, or `None` for a byte that the specification
            /// reserves.
            pub const fn from_u8(code: u8) -> Option<Self> {
                match code {
                    $($code => Some(Self::$name),)*
                    _ => None,
                }
            }

            /// Returns the name of the reason code for metrics and logs.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => $metric,)*
                }
            }
        }
    };
}

reason_codes! {
    /// The operation succeeded. In a DISCONNECT this code means a normal disconnection, and in a
    /// SUBACK it means that QoS 0 was granted.
    Success = 0x00, "success";
    /// The server has granted QoS 1 for a subscription.
    GrantedQos1 = 0x01, "granted_qos_1";
    /// The server has granted QoS 2 for a subscription.
    GrantedQos2 = 0x02, "granted_qos_2";
    /// The client disconnects, but wants its will to be published.
    DisconnectWithWill = 0x04, "disconnect_with_will";
    /// The message was accepted, but no subscription matches it.
    NoMatchingSubscribers = 0x10, "no_matching_subscribers";
    /// The client tried to unsubscribe from a topic filter that it was not subscribed to.
    NoSubscriptionExisted = 0x11, "no_subscription_existed";
    /// Enhanced authentication continues with another step.
    ContinueAuthentication = 0x18, "continue_authentication";
    /// The client starts a re-authentication.
    ReAuthenticate = 0x19, "re_authenticate";
    /// The operation failed for an unspecified reason.
    UnspecifiedError = 0x80, "unspecified_error";
    /// The received bytes are not a valid packet.
    MalformedPacket = 0x81, "malformed_packet";
    /// The packet is well-formed, but the protocol does not allow it at this point.
    ProtocolError = 0x82, "protocol_error";
    /// The packet is valid, but this implementation does not accept it.
    ImplementationSpecificError = 0x83, "implementation_specific_error";
    /// The name or the level of the protocol is not supported.
    UnsupportedProtocolVersion = 0x84, "unsupported_protocol_version";
    /// The client id is not allowed.
    ClientIdentifierNotValid = 0x85, "client_identifier_not_valid";
    /// The user name or the password is wrong.
    BadUserNameOrPassword = 0x86, "bad_user_name_or_password";
    /// The client is not authorized to perform this operation.
    NotAuthorized = 0x87, "not_authorized";
    /// The server cannot serve clients now.
    ServerUnavailable = 0x88, "server_unavailable";
    /// The server is too busy now.
    ServerBusy = 0x89, "server_busy";
    /// An operator has banned the client.
    Banned = 0x8A, "banned";
    /// The server is shutting down.
    ServerShuttingDown = 0x8B, "server_shutting_down";
    /// The server does not offer this authentication method.
    BadAuthenticationMethod = 0x8C, "bad_authentication_method";
    /// No packet arrived within one and a half times the keep-alive.
    KeepAliveTimeout = 0x8D, "keep_alive_timeout";
    /// Another connection uses the same client id.
    SessionTakenOver = 0x8E, "session_taken_over";
    /// The topic filter is not allowed.
    TopicFilterInvalid = 0x8F, "topic_filter_invalid";
    /// The topic name is not allowed.
    TopicNameInvalid = 0x90, "topic_name_invalid";
    /// The packet id is already in use.
    PacketIdentifierInUse = 0x91, "packet_identifier_in_use";
    /// The packet id is unknown.
    PacketIdentifierNotFound = 0x92, "packet_identifier_not_found";
    /// There are more unacknowledged messages than the receiver allows.
    ReceiveMaximumExceeded = 0x93, "receive_maximum_exceeded";
    /// The packet uses a topic alias that the receiver does not allow.
    TopicAliasInvalid = 0x94, "topic_alias_invalid";
    /// The packet is larger than the receiver allows.
    PacketTooLarge = 0x95, "packet_too_large";
    /// Too many messages were sent in too short a time.
    MessageRateTooHigh = 0x96, "message_rate_too_high";
    /// The server or the client has exceeded an implementation-defined or administrative limit.
    QuotaExceeded = 0x97, "quota_exceeded";
    /// An operator has closed the connection.
    AdministrativeAction = 0x98, "administrative_action";
    /// The payload does not have the declared format.
    PayloadFormatInvalid = 0x99, "payload_format_invalid";
    /// The server does not support retained messages.
    RetainNotSupported = 0x9A, "retain_not_supported";
    /// The server does not support the requested QoS level.
    QosNotSupported = 0x9B, "qos_not_supported";
    /// The client should temporarily use another server.
    UseAnotherServer = 0x9C, "use_another_server";
    /// The client should permanently use another server.
    ServerMoved = 0x9D, "server_moved";
    /// The server does not support shared subscriptions.
    SharedSubscriptionsNotSupported = 0x9E, "shared_subscriptions_not_supported";
    /// Too many connections were opened in too short a time.
    ConnectionRateExceeded = 0x9F, "connection_rate_exceeded";
    /// The connection has lasted for the maximum allowed time.
    MaximumConnectTime = 0xA0, "maximum_connect_time";
    /// The server does not support subscription identifiers.
    SubscriptionIdentifiersNotSupported = 0xA1, "subscription_identifiers_not_supported";
    /// The server does not support wildcards in topic filters.
    WildcardSubscriptionsNotSupported = 0xA2, "wildcard_subscriptions_not_supported";
}

impl ReasonCode {
    /// Returns the numeric value that represents this reason code on the wire.
    pub const fn as_u8(self) -> u8 {
        self as u8
    }

    /// Whether the reason code is an error.
    pub const fn is_error(self) -> bool {
        self.as_u8() >= 0x80
    }

    /// Returns the return code for a 3.1.1 CONNACK, from 0 to 5. A reason code with no MQTT 3.1.1
    /// equivalent maps to return code 3, "server unavailable".
    pub const fn to_v311_connack(self) -> u8 {
        match self.as_u8() {
            0x00 => 0,
            0x84 => 1,
            0x85 => 2,
            0x86 => 4,
            // The reason codes for "not authorized", "banned" and "bad authentication method"
            // become return code 5.
            0x87 | 0x8A | 0x8C => 5,
            _ => 3,
        }
    }

    /// Converts an MQTT 3.1.1 CONNACK return code to the equivalent MQTT 5.0 reason code. Returns
    /// `None` if `code` is above 5.
    pub const fn from_v311_connack(code: u8) -> Option<Self> {
        match code {
            0 => Some(Self::Success),
            1 => Some(Self::UnsupportedProtocolVersion),
            2 => Some(Self::ClientIdentifierNotValid),
            3 => Some(Self::ServerUnavailable),
            4 => Some(Self::BadUserNameOrPassword),
            5 => Some(Self::NotAuthorized),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ReasonCode;

    #[test]
    fn every_code_reads_back_and_no_other_byte_does() {
        let known = (0..=u8::MAX).filter_map(ReasonCode::from_u8).collect::<Vec<_>>();
        assert_eq!(known, ReasonCode::ALL);
        for code in ReasonCode::ALL {
            assert_eq!(ReasonCode::from_u8(code.as_u8()), Some(*code));
        }
    }

    #[test]
    fn connack_return_codes_read_back() {
        for code in 0..=5 {
            let reason = ReasonCode::from_v311_connack(code).unwrap();
            assert_eq!(reason.to_v311_connack(), code);
        }
        assert_eq!(ReasonCode::from_v311_connack(6), None);
        assert_eq!(ReasonCode::QuotaExceeded.to_v311_connack(), 3);
    }
}
