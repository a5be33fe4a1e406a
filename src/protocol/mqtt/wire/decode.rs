//! Decodes the bytes of one packet. The codec library is used only here and in the modules
//! `encode` and `properties`.
//!
//! The codec library parses the packet. This file adds validation that the codec library lacks. The
//! extra checks reject reserved CONNECT flags, packet id 0, U+0000 in strings, and topic names that
//! are empty or contain wildcards. A packet is also rejected if it has trailing bytes. Packet types
//! that have no body must be empty after the fixed header. An MQTT 3.1.1 packet is rejected if it
//! uses MQTT 5.0 options. When the codec library rejects a packet, [`fault`] determines the exact
//! cause for the metrics. Source: MQTT 5.0 §3, MQTT 3.1.1 §3.

use std::sync::Arc;

use bytes::Bytes;
use mqtt_protocol_core::mqtt::packet::{Properties, SubEntry, v3_1_1, v5_0};

use crate::alias::Aliases;
use crate::packet::*;
use crate::wire::diagnose::{Cursor, fault, publish_fault};
use crate::wire::properties::{PropertySet, block_bytes, check_canonical, text};
use crate::wire::v31::Protocol;
use crate::{PacketError, ReasonCode, TopicName};

/// Decodes one packet.
///
/// * `flags`: the lower four bits of the fixed header, which are already checked against `kind`.
/// * `body`: exactly the bytes of the packet after the fixed header.
/// * Errors: see [`PacketError`].
pub(crate) fn decode(
    version: Version,
    kind: PacketKind,
    flags: u8,
    body: &[u8],
    aliases: &mut Aliases,
) -> Result<Packet, PacketError> {
    match kind {
        PacketKind::Connect => connect(body),
        PacketKind::Connack => connack(version, body),
        PacketKind::Publish => publish(version, flags, body, aliases),
        PacketKind::Puback => Ok(Packet::Puback(puback(version, body)?)),
        PacketKind::Pubrec => Ok(Packet::Pubrec(pubrec(version, body)?)),
        PacketKind::Pubrel => Ok(Packet::Pubrel(pubrel(version, body)?)),
        PacketKind::Pubcomp => Ok(Packet::Pubcomp(pubcomp(version, body)?)),
        PacketKind::Subscribe => subscribe(version, body),
        PacketKind::Suback => suback(version, body),
        PacketKind::Unsubscribe => unsubscribe(version, body),
        PacketKind::Unsuback => unsuback(version, body),
        PacketKind::Pingreq => empty(kind, body).map(|()| Packet::Pingreq),
        PacketKind::Pingresp => empty(kind, body).map(|()| Packet::Pingresp),
        PacketKind::Disconnect => disconnect(version, body),
        PacketKind::Auth => auth(body),
    }
}

fn empty(kind: PacketKind, body: &[u8]) -> Result<(), PacketError> {
    if body.is_empty() { Ok(()) } else { Err(PacketError::LeftOver { kind }) }
}

fn consumed(kind: PacketKind, body: &[u8], bytes: usize) -> Result<(), PacketError> {
    if bytes == body.len() { Ok(()) } else { Err(PacketError::LeftOver { kind }) }
}

fn packet_id(kind: PacketKind, body: &[u8]) -> Result<PacketId, PacketError> {
    let id = Cursor::new(body).number().ok_or(PacketError::Malformed { kind })?;
    PacketId::new(id).ok_or(PacketError::PacketIdZero)
}

fn reason(kind: PacketKind, code: u8) -> Result<ReasonCode, PacketError> {
    ReasonCode::from_u8(code).ok_or(PacketError::Malformed { kind })
}

/// Checks the flags of a CONNECT. Bit 0 is reserved, bits 2 to 5 describe the will, bit 6 the
/// password, and bit 7 the user name (§3.1.2.3 and following).
fn check_connect_flags(flags: u8) -> Result<(), PacketError> {
    let will = flags & 0b0000_0100 != 0;
    let will_details = flags & 0b0011_1000;
    let will_qos_3 = flags & 0b0001_1000 == 0b0001_1000;
    // MQTT 5.0 allows a password without a user name, but the codec library does not.
    let password_alone = flags & 0b1100_0000 == 0b0100_0000;
    if flags & 1 != 0 || (!will && will_details != 0) || will_qos_3 || password_alone {
        return Err(PacketError::ConnectFlags { flags });
    }
    Ok(())
}

fn connect(body: &[u8]) -> Result<Packet, PacketError> {
    let kind = PacketKind::Connect;
    let (protocol @ Protocol { version, bridge }, rest) = Protocol::read(body)?;
    let body = &*protocol.standard_body(rest);
    // The connect flags are in byte 7. The flags come after the protocol name `MQTT` (6 bytes with
    // its length prefix) and the version byte.
    check_connect_flags(*body.get(7).ok_or(PacketError::Malformed { kind })?)?;
    match version {
        Version::V31 | Version::V311 => {
            let (p, used) = v3_1_1::Connect::parse(body).map_err(|_| fault(version, kind, body))?;
            consumed(kind, body, used)?;
            let will = p.will_topic().zip(p.will_payload()).map(|(topic, payload)| {
                will(topic, payload, p.will_qos() as u8, p.will_retain(), PropertySet::default())
            });
            Ok(Packet::Connect(Box::new(Connect {
                version,
                bridge,
                client_id: text(p.client_id())?,
                clean_start: p.clean_session(),
                keep_alive_secs: p.keep_alive(),
                username: p.user_name().map(text).transpose()?,
                password: p.password().map(password),
                will: will.transpose()?,
                properties: ConnectProperties::default(),
            })))
        }
        Version::V5 => {
            let (p, used) = v5_0::Connect::parse(body).map_err(|_| fault(version, kind, body))?;
            consumed(kind, body, used)?;
            check_canonical(kind, body, 10, p.props())?;
            let will = p.will_topic().zip(p.will_payload()).map(|(topic, payload)| {
                let behind_props = 10 + block_bytes(kind, body, 10)?;
                let will_props = behind_props + 2 + p.client_id().len();
                check_canonical(kind, body, will_props, p.will_props())?;
                let properties = PropertySet::from_list(p.will_props())?;
                will(topic, payload, p.will_qos() as u8, p.will_retain(), properties)
            });
            Ok(Packet::Connect(Box::new(Connect {
                version,
                bridge,
                client_id: text(p.client_id())?,
                clean_start: p.clean_start(),
                keep_alive_secs: p.keep_alive(),
                username: p.user_name().map(text).transpose()?,
                password: p.password().map(password),
                will: will.transpose()?,
                properties: PropertySet::from_list(p.props())?.into_connect(),
            })))
        }
    }
}

fn password(bytes: &[u8]) -> Password {
    Password(Bytes::copy_from_slice(bytes))
}

fn will(
    topic: &str,
    payload: &[u8],
    qos: u8,
    retain: bool,
    properties: PropertySet,
) -> Result<Will, PacketError> {
    Ok(Will {
        topic: TopicName::parse(topic).map_err(PacketError::Topic)?,
        payload: Bytes::copy_from_slice(payload),
        qos: Qos::from_u8(qos).ok_or(PacketError::Qos)?,
        retain,
        delay_secs: properties.will_delay_secs.unwrap_or(0),
        properties: properties.into_message(),
    })
}

fn connack(version: Version, body: &[u8]) -> Result<Packet, PacketError> {
    let kind = PacketKind::Connack;
    let malformed = PacketError::Malformed { kind };
    if body.first().ok_or(malformed)? & 0b1111_1110 != 0 {
        return Err(malformed);
    }
    let connack = match version {
        Version::V31 | Version::V311 => {
            let (p, used) = v3_1_1::Connack::parse(body).map_err(|_| malformed)?;
            consumed(kind, body, used)?;
            Connack {
                session_present: p.session_present(),
                reason: ReasonCode::from_v311_connack(p.return_code() as u8).ok_or(malformed)?,
                properties: ConnackProperties::default(),
            }
        }
        Version::V5 => {
            let (p, used) = v5_0::Connack::parse(body).map_err(|_| fault(version, kind, body))?;
            consumed(kind, body, used)?;
            check_canonical(kind, body, 2, p.props())?;
            Connack {
                session_present: p.session_present(),
                reason: reason(kind, p.reason_code() as u8)?,
                properties: PropertySet::from_list(p.props())?.into_connack(),
            }
        }
    };
    Ok(Packet::Connack(Box::new(connack)))
}

fn publish(
    version: Version,
    flags: u8,
    body: &[u8],
    aliases: &mut Aliases,
) -> Result<Packet, PacketError> {
    let kind = PacketKind::Publish;
    let malformed = PacketError::Malformed { kind };
    let qos = Qos::from_u8(flags >> 1 & 0b11).ok_or(PacketError::Qos)?;
    let mut cursor = Cursor::new(body);
    cursor.field().ok_or(malformed)?;
    let packet_id = match qos {
        Qos::AtMostOnce => None,
        Qos::AtLeastOnce | Qos::ExactlyOnce => {
            let id = cursor.number().ok_or(malformed)?;
            Some(PacketId::new(id).ok_or(PacketError::PacketIdZero)?)
        }
    };
    let properties_at = cursor.position();
    let payload_at = match version {
        Version::V31 | Version::V311 => properties_at,
        Version::V5 => properties_at + block_bytes(kind, body, properties_at)?,
    };
    // The codec library would copy the payload, so let it parse only the headers.
    let head = Arc::from(&body[..payload_at]);
    let (topic, properties) = match version {
        Version::V31 | Version::V311 => {
            let parsed = v3_1_1::Publish::parse(flags, head);
            let (p, _) = parsed.map_err(|_| publish_fault(version, body, properties_at))?;
            (TopicName::parse(p.topic_name()), PropertySet::default())
        }
        Version::V5 => {
            let parsed = v5_0::Publish::parse(flags, head);
            let (p, _) = parsed.map_err(|_| publish_fault(version, body, properties_at))?;
            check_canonical(kind, body, properties_at, p.props())?;
            (TopicName::parse(p.topic_name()), PropertySet::from_list(p.props())?)
        }
    };
    let topic = match properties.topic_alias {
        Some(alias) => aliases.resolve(alias, topic)?,
        None => topic.map_err(PacketError::Topic)?,
    };
    let dup = flags & 0b1000 != 0;
    let delivery = match (qos, packet_id) {
        (Qos::AtLeastOnce, Some(packet_id)) => Delivery::AtLeastOnce { packet_id, dup },
        (Qos::ExactlyOnce, Some(packet_id)) => Delivery::ExactlyOnce { packet_id, dup },
        (Qos::AtMostOnce | Qos::AtLeastOnce | Qos::ExactlyOnce, _) => Delivery::AtMostOnce,
    };
    Ok(Packet::Publish(Publish {
        topic,
        // Copy the payload, because a slice would keep the whole receive buffer in memory.
        payload: Bytes::copy_from_slice(&body[payload_at..]),
        delivery,
        retain: flags & 1 != 0,
        subscription_ids: properties.subscription_ids.clone(),
        properties: properties.into_message(),
    }))
}

/// Generates the function that decodes one kind of acknowledgement, in both versions of MQTT.
macro_rules! ack {
    ($name:ident, $kind:ident) => {
        fn $name(version: Version, body: &[u8]) -> Result<Ack, PacketError> {
            let kind = PacketKind::$kind;
            let packet_id = packet_id(kind, body)?;
            match version {
                Version::V31 | Version::V311 => {
                    // In MQTT 3.1.1, the body of an acknowledgement contains only the two-byte
                    // packet id. The codec library would also accept a trailing reason code, so
                    // this code checks the length itself.
                    consumed(kind, body, 2)?;
                    let parsed = v3_1_1::$kind::parse(body);
                    parsed.map_err(|_| fault(version, kind, body))?;
                    Ok(Ack::new(packet_id, ReasonCode::Success))
                }
                Version::V5 => {
                    let parsed = v5_0::$kind::parse(body);
                    let (p, used) = parsed.map_err(|_| fault(version, kind, body))?;
                    consumed(kind, body, used)?;
                    let reason = reason(kind, p.reason_code().map_or(0, |code| code as u8))?;
                    let (reason_string, user) = notes(kind, body, 3, p.props().as_ref())?;
                    Ok(Ack { packet_id, reason, reason_string, user })
                }
            }
        }
    };
}

ack!(puback, Puback);
ack!(pubrec, Pubrec);
ack!(pubrel, Pubrel);
ack!(pubcomp, Pubcomp);

/// Returns the reason string and the user properties of an acknowledgement packet.
fn notes(
    kind: PacketKind,
    body: &[u8],
    offset: usize,
    list: Option<&Properties>,
) -> Result<(Option<String>, UserProperties), PacketError> {
    let Some(list) = list else { return Ok((None, UserProperties::new())) };
    check_canonical(kind, body, offset, list)?;
    let properties = PropertySet::from_list(list)?;
    Ok((properties.reason_string, properties.user))
}

fn subscribe(version: Version, body: &[u8]) -> Result<Packet, PacketError> {
    let kind = PacketKind::Subscribe;
    let packet_id = packet_id(kind, body)?;
    let (entries, properties) = match version {
        Version::V31 | Version::V311 => {
            let parsed = v3_1_1::Subscribe::parse(body);
            let (p, used) = parsed.map_err(|_| fault(version, kind, body))?;
            consumed(kind, body, used)?;
            (p.entries().iter().map(|e| request(version, e)).collect(), PropertySet::default())
        }
        Version::V5 => {
            let parsed = v5_0::Subscribe::parse(body);
            let (p, used) = parsed.map_err(|_| fault(version, kind, body))?;
            consumed(kind, body, used)?;
            check_canonical(kind, body, 2, p.props())?;
            let entries = p.entries().iter().map(|e| request(version, e)).collect();
            (entries, PropertySet::from_list(p.props())?)
        }
    };
    // MQTT allows at most one subscription identifier in a SUBSCRIBE (§3.8.2.1.2). The codec
    // library does not enforce this rule.
    let subscription_id = match properties.subscription_ids[..] {
        [] => None,
        [id] => Some(id),
        _ => return Err(PacketError::PropertyTwice { id: 11 }),
    };
    let requests: Result<Vec<SubscribeRequest>, PacketError> = entries;
    Ok(Packet::Subscribe(Subscribe {
        packet_id,
        requests: requests?,
        subscription_id,
        user: properties.user,
    }))
}

fn request(version: Version, entry: &SubEntry) -> Result<SubscribeRequest, PacketError> {
    let [options] = *entry.sub_opts().to_buffer();
    let shared = entry.topic_filter().starts_with("$share/");
    let no_local = options & 0b0100 != 0;
    if (version < Version::V5 && options & !0b11 != 0) || (no_local && shared) {
        return Err(PacketError::SubscribeOptions { options });
    }
    Ok(SubscribeRequest {
        filter: text(entry.topic_filter())?,
        options: SubscribeOptions {
            qos: Qos::from_u8(options & 0b11).ok_or(PacketError::Qos)?,
            no_local,
            retain_as_published: options & 0b1000 != 0,
            retain_handling: match options >> 4 & 0b11 {
                0 => RetainHandling::Send,
                1 => RetainHandling::SendIfNew,
                2 => RetainHandling::DoNotSend,
                _ => return Err(PacketError::SubscribeOptions { options }),
            },
        },
    })
}

fn suback(version: Version, body: &[u8]) -> Result<Packet, PacketError> {
    let kind = PacketKind::Suback;
    let packet_id = packet_id(kind, body)?;
    let (codes, reason_string, user) = match version {
        Version::V31 | Version::V311 => {
            let parsed = v3_1_1::Suback::parse(body);
            let (p, used) = parsed.map_err(|_| fault(version, kind, body))?;
            consumed(kind, body, used)?;
            let codes = p.return_codes().into_iter().map(|code| code as u8).collect();
            (codes, None, UserProperties::new())
        }
        Version::V5 => {
            let parsed = v5_0::Suback::parse(body);
            let (p, used) = parsed.map_err(|_| fault(version, kind, body))?;
            consumed(kind, body, used)?;
            let (reason_string, user) = notes(kind, body, 2, Some(p.props()))?;
            let codes = p.reason_codes().into_iter().map(|code| code as u8).collect();
            (codes, reason_string, user)
        }
    };
    Ok(Packet::Suback(Suback { packet_id, reasons: reasons(kind, codes)?, reason_string, user }))
}

fn reasons(kind: PacketKind, codes: Vec<u8>) -> Result<Vec<ReasonCode>, PacketError> {
    codes.into_iter().map(|code| reason(kind, code)).collect()
}

fn unsubscribe(version: Version, body: &[u8]) -> Result<Packet, PacketError> {
    let kind = PacketKind::Unsubscribe;
    let packet_id = packet_id(kind, body)?;
    let (filters, user) = match version {
        Version::V31 | Version::V311 => {
            let parsed = v3_1_1::Unsubscribe::parse(body);
            let (p, used) = parsed.map_err(|_| fault(version, kind, body))?;
            consumed(kind, body, used)?;
            let filters = p.entries().iter().map(|entry| text(entry.as_str())).collect();
            (filters, UserProperties::new())
        }
        Version::V5 => {
            let parsed = v5_0::Unsubscribe::parse(body);
            let (p, used) = parsed.map_err(|_| fault(version, kind, body))?;
            consumed(kind, body, used)?;
            check_canonical(kind, body, 2, p.props())?;
            let filters = p.entries().iter().map(|entry| text(entry.as_str())).collect();
            (filters, PropertySet::from_list(p.props())?.user)
        }
    };
    let filters: Result<Vec<String>, PacketError> = filters;
    Ok(Packet::Unsubscribe(Unsubscribe { packet_id, filters: filters?, user }))
}

fn unsuback(version: Version, body: &[u8]) -> Result<Packet, PacketError> {
    let kind = PacketKind::Unsuback;
    let packet_id = packet_id(kind, body)?;
    match version {
        Version::V31 | Version::V311 => {
            let parsed = v3_1_1::Unsuback::parse(body);
            let (_, used) = parsed.map_err(|_| fault(version, kind, body))?;
            consumed(kind, body, used)?;
            Ok(Packet::Unsuback(Suback::new(packet_id, Vec::new())))
        }
        Version::V5 => {
            let parsed = v5_0::Unsuback::parse(body);
            let (p, used) = parsed.map_err(|_| fault(version, kind, body))?;
            consumed(kind, body, used)?;
            let (reason_string, user) = notes(kind, body, 2, Some(p.props()))?;
            let codes = p.reason_codes().into_iter().map(|code| code as u8).collect();
            let reasons = reasons(kind, codes)?;
            Ok(Packet::Unsuback(Suback { packet_id, reasons, reason_string, user }))
        }
    }
}

fn disconnect(version: Version, body: &[u8]) -> Result<Packet, PacketError> {
    let kind = PacketKind::Disconnect;
    if version < Version::V5 {
        empty(kind, body)?;
        return Ok(Packet::Disconnect(Disconnect::new(ReasonCode::Success)));
    }
    let (p, used) = v5_0::Disconnect::parse(body).map_err(|_| fault(version, kind, body))?;
    consumed(kind, body, used)?;
    let properties = match p.props() {
        Some(list) => {
            check_canonical(kind, body, 1, list)?;
            PropertySet::from_list(list)?
        }
        None => PropertySet::default(),
    };
    Ok(Packet::Disconnect(Disconnect {
        reason: reason(kind, p.reason_code().map_or(0, |code| code as u8))?,
        session_expiry_secs: properties.session_expiry_secs,
        reason_string: properties.reason_string,
        server_reference: properties.server_reference,
        user: properties.user,
    }))
}

fn auth(body: &[u8]) -> Result<Packet, PacketError> {
    let kind = PacketKind::Auth;
    let (p, used) = v5_0::Auth::parse(body).map_err(|_| fault(Version::V5, kind, body))?;
    consumed(kind, body, used)?;
    let properties = match p.props() {
        Some(list) => {
            check_canonical(kind, body, 1, list)?;
            PropertySet::from_list(list)?
        }
        None => PropertySet::default(),
    };
    Ok(Packet::Auth(Auth {
        reason: reason(kind, p.reason_code().map_or(0, |code| code as u8))?,
        method: properties.authentication_method,
        data: properties.authentication_data,
        reason_string: properties.reason_string,
        user: properties.user,
    }))
}
