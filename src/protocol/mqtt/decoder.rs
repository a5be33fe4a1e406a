//! Reads packets from a stream of bytes, for one direction of one connection.
//!
//! Pass received bytes to [`Decoder::feed`], then call [`Decoder::next_packet`] until it returns
//! `None`. The decoder never preallocates memory based on the length that a packet declares. The
//! decoder checks a packet's declared length as soon as the fixed header arrives, without waiting
//! for the body. The decoder's buffer grows only as bytes are actually received. Source: MQTT 5.0
//! §2.1 (fixed header), §1.5.5 (lengths).

use bytes::{Buf, BytesMut};

use crate::alias::Aliases;
use crate::wire::v31::Protocol;
use crate::{Packet, PacketError, PacketKind, Version, wire};

/// Maximum size of a CONNECT that a server reads, in bytes including the fixed header.
pub const MAX_CONNECT_BYTES: u32 = 16 * 1024;
/// Maximum size of a packet other than PUBLISH, in bytes including the fixed header.
pub const MAX_CONTROL_BYTES: u32 = 64 * 1024;
/// Maximum length of the properties of a packet in bytes.
pub const MAX_PROPERTY_BYTES: u32 = 64 * 1024;
/// Maximum memory in bytes that a decoder keeps for an empty buffer.
const IDLE_BYTES: usize = 1024;
/// Maximum packet length that a fixed header can declare, in bytes, excluding the header.
pub(crate) const MAX_REMAINING_BYTES: u32 = 268_435_455;

/// Reads packets from a stream of bytes. After an error, every further call returns the same error
/// again.
#[derive(Debug)]
pub struct Decoder {
    buffer: BytesMut,
    /// High-water mark of `buffer`, in bytes.
    held_bytes: usize,
    version: Option<Version>,
    max_packet_bytes: u32,
    failed: Option<PacketError>,
    aliases: Aliases,
}

/// The fixed header of a packet.
#[derive(Clone, Copy)]
struct Header {
    kind: PacketKind,
    flags: u8,
    header_bytes: usize,
    body_bytes: u32,
}

impl Decoder {
    /// Creates a decoder for a server. At first, this decoder accepts only a CONNECT of at most
    /// [`MAX_CONNECT_BYTES`]. After the CONNECT, the decoder accepts a PUBLISH of at most
    /// `max_packet_bytes`, and any other packet of at most [`MAX_CONTROL_BYTES`].
    pub fn server(max_packet_bytes: u32) -> Self {
        Self::new(None, max_packet_bytes)
    }

    /// Creates a decoder for a client. `version` is the MQTT version that the client sends in its
    /// CONNECT.
    pub fn client(version: Version, max_packet_bytes: u32) -> Self {
        Self::new(Some(version), max_packet_bytes)
    }

    fn new(version: Option<Version>, max_packet_bytes: u32) -> Self {
        let buffer = BytesMut::new();
        Self {
            buffer,
            held_bytes: 0,
            version,
            max_packet_bytes,
            failed: None,
            aliases: Aliases::default(),
        }
    }

    /// Lets the decoder accept the topic aliases from 1 to `max`.
    #[must_use]
    pub const fn with_aliases(mut self, max: u16) -> Self {
        self.aliases.max = max;
        self
    }

    /// Returns the MQTT version from the CONNECT, or `None` before a CONNECT has arrived. If the
    /// protocol version could be read, it is returned even when the rest of the CONNECT is invalid.
    pub fn version(&self) -> Option<Version> {
        self.version
    }

    /// Returns the number of received bytes that do not form a complete packet yet.
    pub fn buffered(&self) -> usize {
        self.buffer.len()
    }

    /// Adds received bytes to the buffer. The bytes can begin and end in the middle of a packet.
    pub fn feed(&mut self, bytes: &[u8]) {
        if self.failed.is_none() {
            self.buffer.extend_from_slice(bytes);
            self.held_bytes = self.held_bytes.max(self.buffer.len());
        }
    }

    /// Returns the next packet, or `None` if more bytes are needed.
    ///
    /// * Errors: see [`PacketError`]. After an error, the decoder cannot read the rest of the
    ///   stream.
    pub fn next_packet(&mut self) -> Result<Option<Packet>, PacketError> {
        if let Some(error) = self.failed {
            return Err(error);
        }
        let result = self.cut();
        if let Err(error) = result {
            self.failed = Some(error);
            self.buffer = BytesMut::new();
        }
        result
    }

    fn cut(&mut self) -> Result<Option<Packet>, PacketError> {
        let Some(header) = self.header()? else { return Ok(None) };
        let whole = header.header_bytes + header.body_bytes as usize;
        let Some(body) = self.buffer.get(header.header_bytes..whole) else { return Ok(None) };
        let version = match self.version {
            Some(version) => version,
            None => Protocol::read(body)?.0.version,
        };
        self.version = Some(version);
        let packet =
            wire::decode::decode(version, header.kind, header.flags, body, &mut self.aliases)?;
        self.buffer.advance(whole);
        if self.buffer.is_empty() && self.held_bytes > IDLE_BYTES {
            // Release the memory that a large packet needed. Otherwise an idle connection would
            // hold on to that memory.
            self.buffer = BytesMut::new();
            self.held_bytes = 0;
        }
        Ok(Some(packet))
    }

    fn header(&self) -> Result<Option<Header>, PacketError> {
        let Some(first) = self.buffer.first().copied() else { return Ok(None) };
        let (number, flags) = (first >> 4, first & 0x0F);
        let kind = PacketKind::from_u8(number).ok_or(PacketError::ReservedType { kind: number })?;
        self.check_kind(kind, flags)?;
        let Some((body_bytes, length_bytes)) = variable_byte_integer(&self.buffer[1..])? else {
            return Ok(None);
        };
        let limit = self.limit(kind);
        let header_bytes = 1 + length_bytes;
        let declared = u64::from(body_bytes) + header_bytes as u64;
        if declared > u64::from(limit) {
            return Err(PacketError::TooLarge { declared, limit });
        }
        Ok(Some(Header { kind, flags, header_bytes, body_bytes }))
    }

    fn check_kind(&self, kind: PacketKind, flags: u8) -> Result<(), PacketError> {
        match self.version {
            None if kind != PacketKind::Connect => return Err(PacketError::NotConnected { kind }),
            Some(Version::V31 | Version::V311) if kind == PacketKind::Auth => {
                return Err(PacketError::ReservedType { kind: kind as u8 });
            }
            None | Some(_) => {}
        }
        let expected = match kind {
            PacketKind::Publish if flags & 0b0110 == 0b0110 => return Err(PacketError::Qos),
            PacketKind::Publish if flags & 0b1110 == 0b1000 => return Err(PacketError::DupAtQos0),
            PacketKind::Publish => return Ok(()),
            PacketKind::Pubrel | PacketKind::Subscribe | PacketKind::Unsubscribe => 0b0010,
            PacketKind::Connect
            | PacketKind::Connack
            | PacketKind::Puback
            | PacketKind::Pubrec
            | PacketKind::Pubcomp
            | PacketKind::Suback
            | PacketKind::Unsuback
            | PacketKind::Pingreq
            | PacketKind::Pingresp
            | PacketKind::Disconnect
            | PacketKind::Auth => 0,
        };
        // MQTT 3.1 leaves these flags unused, except that it sets DUP in a packet that is resent.
        if flags == expected || self.version == Some(Version::V31) {
            return Ok(());
        }
        Err(PacketError::ReservedFlags { kind, flags })
    }

    fn limit(&self, kind: PacketKind) -> u32 {
        let kinds = match (self.version, kind) {
            (None, _) => MAX_CONNECT_BYTES,
            (Some(_), PacketKind::Publish) => u32::MAX,
            (Some(_), _) => MAX_CONTROL_BYTES,
        };
        kinds.min(self.max_packet_bytes)
    }
}

/// Reads a variable byte integer (MQTT 5.0 §1.5.5). Returns the value of the integer and its length
/// in bytes, or `None` if more bytes are needed.
pub(crate) fn variable_byte_integer(bytes: &[u8]) -> Result<Option<(u32, usize)>, PacketError> {
    let mut value = 0;
    for (position, byte) in bytes.iter().take(4).enumerate() {
        value |= u32::from(byte & 0x7F) << (7 * position);
        if byte & 0x80 == 0 {
            // The last byte must not be zero, because the integer must have as few bytes as
            // possible (§1.5.5).
            if position > 0 && *byte == 0 {
                return Err(PacketError::RemainingLength);
            }
            return Ok(Some((value, position + 1)));
        }
    }
    if bytes.len() >= 4 { Err(PacketError::RemainingLength) } else { Ok(None) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_packets_memory_is_let_go() {
        for (payload, keeps) in [(100, true), (100_000, false)] {
            let mut decoder = Decoder::client(Version::V311, 1 << 20);
            let publish = crate::Publish::new("t".parse().unwrap(), vec![0; payload]);
            let mut bytes = BytesMut::new();
            crate::encode(Version::V311, &Packet::Publish(publish), &mut bytes).unwrap();
            decoder.feed(&bytes);
            assert!(decoder.next_packet().unwrap().is_some());
            assert_eq!(decoder.buffer.try_reclaim(payload), keeps);
        }
    }
}
