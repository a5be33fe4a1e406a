//! The header of every datagram: version, token, type and gateway EUI. The type determines the
//! format of the body.
//!
//! Byte 0 is the protocol version, bytes 1-2 are an opaque token, and byte 3 is the type. In
//! datagrams from gateways, bytes 4-11 are the gateway's EUI. Source: PROTOCOL.TXT §3-§6
//! (packet_forwarder 4.0.1).

use lorawan::GatewayEui;

use super::push_data::PushData;
use super::tx_ack::TxReply;
use super::txpk::{Txpk, TxpkError};

/// Largest UDP payload over IPv4, in bytes.
pub const DATAGRAM_LEN_MAX: usize = 65_507;
/// Length of the header in a gateway's datagram, in bytes.
const UPSTREAM_HEADER_LEN: usize = 12;
/// Length of the header in a server's datagram, in bytes.
const DOWNSTREAM_HEADER_LEN: usize = 4;

const PUSH_DATA: u8 = 0x00;
const PUSH_ACK: u8 = 0x01;
const PULL_DATA: u8 = 0x02;
const PULL_RESP: u8 = 0x03;
const PULL_ACK: u8 = 0x04;
const TX_ACK: u8 = 0x05;

/// An error that causes the entire datagram to be rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DatagramError {
    /// The datagram is shorter than its header.
    #[error("{len} bytes are too few")]
    TooShort {
        /// Length of the datagram in bytes.
        len: usize,
    },
    /// The datagram is longer than UDP can carry, or longer than its type allows.
    #[error("{len} bytes are too many")]
    TooLong {
        /// Length of the datagram in bytes.
        len: usize,
    },
    /// The version is neither 1 nor 2.
    #[error("unknown protocol version {0}")]
    Version(u8),
    /// The datagram type is unknown, or is only valid in the opposite direction.
    #[error("unexpected type {0:#04x}")]
    Kind(u8),
    /// The gateway EUI consists only of 0x00 bytes or only of 0xff bytes, so it is invalid.
    #[error("{0} is not a valid gateway EUI")]
    Eui(GatewayEui),
    /// The body is not UTF-8.
    #[error("the body is not UTF-8")]
    Utf8,
    /// The body begins with a byte order mark, which JSON forbids (RFC 8259 §8.1).
    #[error("the body begins with a byte order mark")]
    ByteOrderMark,
    /// The body is not JSON. For example, JSON does not allow the value `NaN`.
    #[error("not JSON: {0}")]
    Json(String),
    /// The body is JSON, but a field of the outer object is missing, occurs twice or has the wrong
    /// type.
    #[error("not the expected object: {0}")]
    Shape(String),
    /// The PUSH_DATA contains neither `rxpk` nor `stat`.
    #[error("neither rxpk nor stat")]
    Empty,
    /// The `txpk` of the PULL_RESP contains invalid values.
    #[error("txpk: {0}")]
    Txpk(#[from] TxpkError),
}

impl DatagramError {
    /// The label of this error in the metric that counts refused datagrams.
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::TooShort { .. } => "too_short",
            Self::TooLong { .. } => "too_long",
            Self::Version(_) => "version",
            Self::Kind(_) => "type",
            Self::Eui(_) => "gateway_eui",
            Self::Utf8 => "utf8",
            Self::ByteOrderMark => "byte_order_mark",
            Self::Json(_) => "json",
            Self::Shape(_) => "shape",
            Self::Empty => "empty",
            Self::Txpk(_) => "txpk",
        }
    }
}

/// The protocol version, byte 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    /// Version 1, which has no TX_ACK.
    V1,
    /// Version 2, the current one.
    V2,
}

impl Version {
    /// Returns the byte that represents this version at the start of a datagram.
    pub const fn to_byte(self) -> u8 {
        match self {
            Self::V1 => 1,
            Self::V2 => 2,
        }
    }

    fn from_byte(byte: u8) -> Result<Self, DatagramError> {
        match byte {
            1 => Ok(Self::V1),
            2 => Ok(Self::V2),
            other => Err(DatagramError::Version(other)),
        }
    }
}

/// The header of a gateway's datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The protocol version, which the acknowledgement must repeat.
    pub version: Version,
    /// The token, stored big-endian in bytes 1 and 2 of the datagram. The acknowledgement must
    /// repeat this token, which has no other meaning.
    pub token: u16,
    /// The gateway EUI, never all 0x00 and never all 0xff.
    pub gateway: GatewayEui,
}

/// The type of a datagram sent by a gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpstreamKind {
    PushData,
    PullData,
    TxAck,
}

/// A datagram from a gateway.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "a datagram is handled at once, and never stored")]
pub enum Upstream {
    /// PUSH_DATA: received frames, statistics, or both.
    PushData(Header, PushData),
    /// PULL_DATA: asks the server to send the gateway's downlinks to the source address of this
    /// datagram.
    PullData(Header),
    /// TX_ACK: reports whether the gateway has accepted the PULL_RESP with the same token.
    TxAck(Header, TxReply),
}

/// A datagram from a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Downstream {
    /// PUSH_ACK: acknowledges a PUSH_DATA.
    PushAck {
        /// The token from the PUSH_DATA.
        token: u16,
    },
    /// PULL_ACK: acknowledges a PULL_DATA.
    PullAck {
        /// The token from the PULL_DATA.
        token: u16,
    },
    /// PULL_RESP: a frame that the gateway must send.
    PullResp {
        /// The token, which the gateway's TX_ACK must repeat.
        token: u16,
        /// The frame to send.
        txpk: Txpk,
    },
}

/// The type of acknowledgement that [`encode_ack`] writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AckKind {
    /// PUSH_ACK, the answer to a PUSH_DATA.
    Push,
    /// PULL_ACK, the answer to a PULL_DATA.
    Pull,
}

/// Splits a gateway's datagram into header and body, without decoding the body.
pub(crate) fn split_upstream(
    datagram: &[u8],
) -> Result<(Header, UpstreamKind, &[u8]), DatagramError> {
    let len = datagram.len();
    if len > DATAGRAM_LEN_MAX {
        return Err(DatagramError::TooLong { len });
    }
    let Some((header, body)) = datagram.split_first_chunk::<UPSTREAM_HEADER_LEN>() else {
        return Err(DatagramError::TooShort { len });
    };
    let [version, token_high, token_low, kind, eui @ ..] = *header;
    let version = Version::from_byte(version)?;
    let kind = match kind {
        PUSH_DATA => UpstreamKind::PushData,
        PULL_DATA => UpstreamKind::PullData,
        TX_ACK => UpstreamKind::TxAck,
        other => return Err(DatagramError::Kind(other)),
    };
    if eui == [0; 8] || eui == [0xFF; 8] {
        return Err(DatagramError::Eui(GatewayEui::from_be_bytes(eui)));
    }
    let token = u16::from_be_bytes([token_high, token_low]);
    Ok((Header { version, token, gateway: GatewayEui::from_be_bytes(eui) }, kind, body))
}

/// Decodes one datagram of a gateway.
///
/// * Errors: the datagram is malformed, so no part of it can be used. If only some frames of a
///   PUSH_DATA are invalid, [`PushData::refused`] contains the reasons, and the valid frames are
///   kept.
pub fn parse_upstream(datagram: &[u8]) -> Result<Upstream, DatagramError> {
    let (header, kind, body) = split_upstream(datagram)?;
    Ok(match kind {
        UpstreamKind::PushData => Upstream::PushData(header, PushData::parse(body)?),
        UpstreamKind::PullData => Upstream::PullData(header),
        UpstreamKind::TxAck => Upstream::TxAck(header, TxReply::parse(body)?),
    })
}

/// Decodes a datagram sent by the server, as a packet forwarder would.
pub fn parse_downstream(datagram: &[u8]) -> Result<Downstream, DatagramError> {
    let len = datagram.len();
    if len > DATAGRAM_LEN_MAX {
        return Err(DatagramError::TooLong { len });
    }
    let Some((header, body)) = datagram.split_first_chunk::<DOWNSTREAM_HEADER_LEN>() else {
        return Err(DatagramError::TooShort { len });
    };
    let [version, token_high, token_low, kind] = *header;
    Version::from_byte(version)?;
    let token = u16::from_be_bytes([token_high, token_low]);
    match kind {
        PUSH_ACK if body.is_empty() => Ok(Downstream::PushAck { token }),
        PULL_ACK if body.is_empty() => Ok(Downstream::PullAck { token }),
        PUSH_ACK | PULL_ACK => Err(DatagramError::TooLong { len }),
        PULL_RESP => Ok(Downstream::PullResp { token, txpk: Txpk::parse(body)? }),
        other => Err(DatagramError::Kind(other)),
    }
}

/// The four bytes that acknowledge a PUSH_DATA or a PULL_DATA.
pub fn encode_ack(kind: AckKind, version: Version, token: u16) -> [u8; 4] {
    let kind = match kind {
        AckKind::Push => PUSH_ACK,
        AckKind::Pull => PULL_ACK,
    };
    downstream_header(version, token, kind)
}

/// Encodes a PULL_DATA, which has twelve bytes.
pub fn encode_pull_data(header: Header) -> Vec<u8> {
    upstream_header(header, PULL_DATA)
}

pub(crate) fn push_data_header(header: Header) -> Vec<u8> {
    upstream_header(header, PUSH_DATA)
}

pub(crate) fn tx_ack_header(header: Header) -> Vec<u8> {
    upstream_header(header, TX_ACK)
}

pub(crate) fn pull_resp_header(version: Version, token: u16) -> [u8; 4] {
    downstream_header(version, token, PULL_RESP)
}

fn downstream_header(version: Version, token: u16, kind: u8) -> [u8; 4] {
    let [high, low] = token.to_be_bytes();
    [version.to_byte(), high, low, kind]
}

fn upstream_header(header: Header, kind: u8) -> Vec<u8> {
    let mut bytes = downstream_header(header.version, header.token, kind).to_vec();
    bytes.extend_from_slice(&header.gateway.to_be_bytes());
    bytes
}

/// Converts the body of a datagram from the server to a string. Rejects invalid UTF-8 and a byte
/// order mark.
pub(crate) fn json_text(body: &[u8]) -> Result<&str, DatagramError> {
    let text = core::str::from_utf8(body).map_err(|_| DatagramError::Utf8)?;
    if text.starts_with('\u{FEFF}') {
        return Err(DatagramError::ByteOrderMark);
    }
    Ok(text)
}

/// Decodes a JSON object. This function explicitly rejects JSON arrays, because Serde would
/// otherwise deserialize a struct from an array of its field values.
pub(crate) fn from_object<'a, T: serde::Deserialize<'a>>(text: &'a str) -> serde_json::Result<T> {
    let first = text.trim_start_matches([' ', '\t', '\r', '\n']);
    if first.starts_with('[') {
        return Err(serde::de::Error::custom("an array where an object is expected"));
    }
    serde_json::from_str(text)
}

/// Converts a `serde_json` error. A syntax error becomes [`DatagramError::Json`], and an error
/// about wrong fields becomes [`DatagramError::Shape`].
pub(crate) fn json_error(error: &serde_json::Error) -> DatagramError {
    let text = short(error);
    if error.is_data() { DatagramError::Shape(text) } else { DatagramError::Json(text) }
}

/// Returns the text of an error. The message is truncated, because it can quote arbitrarily long
/// input from the sender.
pub(crate) fn short(error: &serde_json::Error) -> String {
    const TEXT_LEN_MAX: usize = 120;
    error.to_string().chars().take(TEXT_LEN_MAX).collect()
}
