//! The protocol name and level of a CONNECT, and the CONNECT packets that the codec library does
//! not know: those of MQTT 3.1 and of bridges. Both are translated to and from MQTT 3.1.1.
//!
//! Sources: MQTT V3.1 Protocol Specification §3.1; repository eclipse-mosquitto/mosquitto,
//! `lib/send_connect.c` and `src/handle_connect.c`.

use crate::wire::diagnose::Cursor;
use crate::{PacketError, PacketKind, Version};

/// A bridge sets this bit in the protocol level (Mosquitto's `try_private`).
const BRIDGE: u8 = 0x80;
/// Length of the protocol name and level in MQTT 3.1.1, in bytes.
pub(crate) const PROTOCOL_BYTES: usize = 7;

const WILL: u8 = 0b0000_0100;
const WILL_DETAILS: u8 = 0b0011_1000;
const PASSWORD: u8 = 0b0100_0000;
const USER_NAME: u8 = 0b1000_0000;

/// What the beginning of a CONNECT says.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Protocol {
    pub(crate) version: Version,
    pub(crate) bridge: bool,
}

impl Protocol {
    /// Reads the protocol name and level, and returns the rest of the CONNECT's body with them.
    ///
    /// * Errors: if the protocol is not MQTT, or if its level is not supported.
    pub(crate) fn read(body: &[u8]) -> Result<(Self, &[u8]), PacketError> {
        let malformed = PacketError::Malformed { kind: PacketKind::Connect };
        let mut cursor = Cursor::new(body);
        let name = cursor.field().ok_or(malformed)?;
        let level = cursor.byte().ok_or(malformed)?;
        let bridge = level & BRIDGE != 0;
        let version = match (name, level & !BRIDGE) {
            (b"MQIsdp", 3) => Version::V31,
            (b"MQTT", 4) => Version::V311,
            (b"MQTT", 5) if !bridge => Version::V5,
            (b"MQTT" | b"MQIsdp", _) => return Err(PacketError::ProtocolLevel { level }),
            _ => return Err(PacketError::ProtocolName),
        };
        Ok((Self { version, bridge }, &body[cursor.position()..]))
    }

    /// Returns the body of a CONNECT that begins with this protocol and continues with `rest`.
    pub(crate) fn write(self, rest: &[u8]) -> Vec<u8> {
        let bridge = if self.bridge { BRIDGE } else { 0 };
        let (name, level): (&[u8], u8) = match self.version {
            Version::V31 => (b"\0\x06MQIsdp", 3 | bridge),
            Version::V311 => (b"\0\x04MQTT", 4 | bridge),
            Version::V5 => (b"\0\x04MQTT", 5),
        };
        [name, &[level], rest].concat()
    }

    /// Returns the body of an equivalent CONNECT that the codec library can read.
    pub(crate) fn standard_body(self, rest: &[u8]) -> Vec<u8> {
        let version = self.version.max(Version::V311);
        let mut body = Self { version, bridge: false }.write(rest);
        if self.version == Version::V31
            && let Some(flags) = strict_flags(rest)
        {
            body[PROTOCOL_BYTES] = flags;
        }
        body
    }
}

/// Clears the connect flags that MQTT 3.1 ignores and 3.1.1 forbids: the reserved bit, the details
/// of an absent will, and the flag of a user name or password that the packet does not contain.
fn strict_flags(rest: &[u8]) -> Option<u8> {
    let mut cursor = Cursor::new(rest);
    let mut flags = cursor.byte()? & !1;
    let _keep_alive = cursor.number()?;
    let _client_id = cursor.field()?;
    if flags & WILL == 0 {
        flags &= !WILL_DETAILS;
    } else {
        let _topic_and_payload = (cursor.field()?, cursor.field()?);
    }
    for flag in [USER_NAME, PASSWORD] {
        if flags & flag != 0 && cursor.field().is_none() {
            flags &= !flag;
        }
    }
    Some(flags)
}
