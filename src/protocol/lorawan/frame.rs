//! Recognises the type of a frame from its PHYPayload, and checks the lengths of its parts. After a
//! successful [`Frame::parse`], reading the fields of the frame cannot fail. [`Frame::parse`]
//! neither authenticates nor decrypts a frame.
//!
//! Decoders ignore RFU bits, and encoders write 0. Source: LoRaWAN 1.0.4 §4, 1.1 §4.

use crate::crypto::{Aes, Mic, mic_eq};
use crate::data::DataFrame;
use crate::join::{EncryptedJoinAccept, JoinRequest};
use crate::rejoin::RejoinRequest;

/// Maximum length of a PHYPayload in bytes. The LoRa header stores the length in a single byte, so
/// the length cannot exceed 255.
pub const PHY_PAYLOAD_LEN_MAX: usize = 255;

pub(crate) const MIC_LEN: usize = 4;

/// The reasons why some bytes are not a valid frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// The frame has no bytes.
    #[error("the frame is empty")]
    Empty,
    /// The frame is longer than any radio can send.
    #[error("{seen} bytes, more than {PHY_PAYLOAD_LEN_MAX}")]
    TooLong {
        /// Number of bytes in the frame.
        seen: usize,
    },
    /// The major version in MHDR is not LoRaWAN R1.
    #[error("major version {seen}, only 0 is LoRaWAN R1")]
    Major {
        /// The value of the two-bit Major field in MHDR.
        seen: u8,
    },
    /// The length of the frame is impossible for its message type.
    #[error("{seen} bytes cannot be a {mtype:?}")]
    Length {
        /// Message type of the frame.
        mtype: MType,
        /// Number of bytes in the frame.
        seen: usize,
    },
    /// FOptsLen is larger than the rest of the frame.
    #[error("FOptsLen {wanted} where {left} bytes are left")]
    FOptsLen {
        /// Length of FOpts in bytes, according to FCtrl.
        wanted: usize,
        /// Number of bytes between FHDR and MIC.
        left: usize,
    },
    /// The frame has MAC commands both in FOpts and in the payload of FPort 0.
    #[error("FPort 0 together with FOpts")]
    FOptsWithPortZero,
    /// The type of the rejoin-request is not 0, 1 or 2.
    #[error("rejoin type {seen} is not known")]
    RejoinType {
        /// The value of the frame's RejoinType field.
        seen: u8,
    },
}

/// The message type of a frame: the three top bits of MHDR.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MType {
    /// Message type 0, an uplink.
    JoinRequest,
    /// Message type 1, a downlink.
    JoinAccept,
    /// Message type 2, an uplink without acknowledgement.
    UnconfirmedDataUp,
    /// Message type 3, a downlink without acknowledgement.
    UnconfirmedDataDown,
    /// Message type 4, an uplink that needs an acknowledgement.
    ConfirmedDataUp,
    /// Message type 5, a downlink that needs an acknowledgement.
    ConfirmedDataDown,
    /// Message type 6, an uplink that only LoRaWAN 1.1 has.
    RejoinRequest,
    /// Message type 7, an uplink or downlink in a non-standard format.
    Proprietary,
}

impl MType {
    /// Reads the message type from an MHDR byte.
    pub const fn from_mhdr(mhdr: u8) -> Self {
        match mhdr >> 5 {
            0 => Self::JoinRequest,
            1 => Self::JoinAccept,
            2 => Self::UnconfirmedDataUp,
            3 => Self::UnconfirmedDataDown,
            4 => Self::ConfirmedDataUp,
            5 => Self::ConfirmedDataDown,
            6 => Self::RejoinRequest,
            _ => Self::Proprietary,
        }
    }

    /// The MHDR byte for this message type, with the major version LoRaWAN R1.
    pub const fn to_mhdr(self) -> u8 {
        (self as u8) << 5
    }
}

/// A frame that borrows the bytes from which it was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Frame<'a> {
    /// A join-request: a device asks to be activated.
    JoinRequest(Signed<'a, JoinRequest>),
    /// A join-accept, still encrypted: the answer to a join-request or rejoin-request.
    JoinAccept(EncryptedJoinAccept<'a>),
    /// An uplink or a downlink with data.
    Data(DataFrame<'a>),
    /// A rejoin-request: an activated 1.1 device asks for a new session or new keys.
    Rejoin(Signed<'a, RejoinRequest>),
    /// Everything after the MHDR of a proprietary frame, which has no MIC.
    Proprietary(&'a [u8]),
}

impl<'a> Frame<'a> {
    /// Recognises the type of a frame and checks its layout.
    ///
    /// * Errors: [`ParseError`], when the bytes are not a valid frame. Any bytes are allowed as
    ///   input and never cause a panic.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, ParseError> {
        let Some((mhdr, rest)) = bytes.split_first() else { return Err(ParseError::Empty) };
        if bytes.len() > PHY_PAYLOAD_LEN_MAX {
            return Err(ParseError::TooLong { seen: bytes.len() });
        }
        if mhdr & 0b11 != 0 {
            return Err(ParseError::Major { seen: mhdr & 0b11 });
        }
        match MType::from_mhdr(*mhdr) {
            MType::JoinRequest => JoinRequest::parse(bytes).map(Self::JoinRequest),
            MType::JoinAccept => EncryptedJoinAccept::parse(bytes).map(Self::JoinAccept),
            MType::UnconfirmedDataUp
            | MType::UnconfirmedDataDown
            | MType::ConfirmedDataUp
            | MType::ConfirmedDataDown => DataFrame::parse(bytes).map(Self::Data),
            MType::RejoinRequest => RejoinRequest::parse(bytes).map(Self::Rejoin),
            MType::Proprietary => Ok(Self::Proprietary(rest)),
        }
    }

    /// The message type of the frame.
    pub fn mtype(&self) -> MType {
        match self {
            Self::JoinRequest(_) => MType::JoinRequest,
            Self::JoinAccept(_) => MType::JoinAccept,
            Self::Data(data) => data.mtype(),
            Self::Rejoin(_) => MType::RejoinRequest,
            Self::Proprietary(_) => MType::Proprietary,
        }
    }
}

/// A frame that is signed but not encrypted: a join-request or a rejoin-request. The MIC of a
/// join-request or rejoin-request is made with a single key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signed<'a, T> {
    /// The fields of the frame, which are authentic only if [`Self::verify`] has returned true.
    pub fields: T,
    message: &'a [u8],
    mic: Mic,
}

impl<'a, T> Signed<'a, T> {
    pub(crate) const fn new(fields: T, message: &'a [u8], mic: Mic) -> Self {
        Self { fields, message, mic }
    }

    /// The MIC at the end of the frame.
    pub const fn mic(&self) -> Mic {
        self.mic
    }

    /// Returns whether the frame's MIC was made with `key`. The key for a join-request is NwkKey
    /// (AppKey in 1.0.x). The key for a rejoin-request is SNwkSIntKey for the types 0 and 2, and
    /// JSIntKey for type 1.
    pub fn verify(&self, key: &Aes) -> bool {
        mic_eq(self.mic, key.mic(&[self.message]))
    }
}

/// Makes a proprietary frame with the content `payload`.
///
/// * Errors: [`EncodeError::TooLong`], when the payload is longer than 254 bytes.
pub fn encode_proprietary(payload: &[u8]) -> Result<Vec<u8>, EncodeError> {
    if payload.len() >= PHY_PAYLOAD_LEN_MAX {
        return Err(EncodeError::TooLong { wanted: payload.len() + 1 });
    }
    let mut bytes = Vec::with_capacity(payload.len() + 1);
    bytes.push(MType::Proprietary.to_mhdr());
    bytes.extend_from_slice(payload);
    Ok(bytes)
}

/// The reasons why a frame cannot be built.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodeError {
    /// The frame is longer than any radio can send.
    #[error("{wanted} bytes, more than {PHY_PAYLOAD_LEN_MAX}")]
    TooLong {
        /// The length of the oversized frame, in bytes.
        wanted: usize,
    },
    /// The MAC commands do not fit into FOpts.
    #[error("{seen} bytes of FOpts, more than 15")]
    FOptsTooLong {
        /// Length of the MAC commands in bytes.
        seen: usize,
    },
    /// The frame has MAC commands both in FOpts and in the payload of FPort 0.
    #[error("FPort 0 together with FOpts")]
    FOptsWithPortZero,
    /// The frame has a payload, but no FPort.
    #[error("a payload without FPort")]
    PayloadWithoutPort,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mhdr_at_every_length_is_judged_without_panic() {
        let mut parsed = [0_u32; 8];
        for mhdr in 0..=255_u8 {
            for len in 1..=257_usize {
                for fill in [0x00, 0x5A, 0xFF] {
                    let mut bytes = vec![fill; len];
                    bytes[0] = mhdr;
                    let seen = Frame::parse(&bytes);
                    if mhdr & 0b11 != 0 || len > PHY_PAYLOAD_LEN_MAX {
                        assert!(seen.is_err(), "{mhdr:02x} at {len}");
                    } else if let Ok(frame) = seen {
                        assert_eq!(frame.mtype(), MType::from_mhdr(mhdr));
                        parsed[usize::from(mhdr >> 5)] += 1;
                    }
                }
            }
        }
        // The three RFU bits in MHDR can have any value, so eight different MHDR bytes encode each
        // message type. The test fills each frame with copies of one byte: 0x00, 0x5A or 0xFF. Of
        // the three values 0x00, 0x5A and 0xFF, only 0x00 is a valid type of a rejoin-request.
        assert_eq!(parsed[0], 8 * 3, "join-request has one length");
        assert_eq!(parsed[1], 8 * 3 * 2, "join-accept has two");
        assert_eq!(parsed[6], 8, "a rejoin-request of zeros is type 0");
        assert_eq!(parsed[7], 8 * 3 * 255, "a proprietary frame has any");
        assert!(parsed[2..6].iter().all(|count| *count > 8 * 244), "{parsed:?}");
    }

    #[test]
    fn hostile_bytes_are_refused_by_name() {
        use MType::{JoinAccept, JoinRequest, RejoinRequest, UnconfirmedDataUp};
        let data = |len: usize, fctrl: u8, port: u8| {
            let mut bytes = vec![0x40; len];
            bytes[5] = fctrl;
            bytes.iter_mut().skip(8).for_each(|byte| *byte = port);
            bytes
        };
        let with = |first: u8, second: u8, len: usize| {
            let mut bytes = vec![first; len];
            bytes[1] = second;
            bytes
        };
        let table: &[(&str, Vec<u8>, ParseError)] = &[
            ("empty", vec![], ParseError::Empty),
            ("one byte", vec![0x40], ParseError::Length { mtype: UnconfirmedDataUp, seen: 1 }),
            (
                "shortest - 1",
                vec![0x40; 11],
                ParseError::Length { mtype: UnconfirmedDataUp, seen: 11 },
            ),
            ("longest + 1", vec![0xE0; 256], ParseError::TooLong { seen: 256 }),
            ("a datagram", vec![0xE0; 65_507], ParseError::TooLong { seen: 65_507 }),
            ("major 1", vec![0x41; 12], ParseError::Major { seen: 1 }),
            ("major 3", vec![0xFF; 12], ParseError::Major { seen: 3 }),
            ("join-request - 1", vec![0; 22], ParseError::Length { mtype: JoinRequest, seen: 22 }),
            ("join-request + 1", vec![0; 24], ParseError::Length { mtype: JoinRequest, seen: 24 }),
            ("join-accept", vec![0x20; 16], ParseError::Length { mtype: JoinAccept, seen: 16 }),
            ("join-accept", vec![0x20; 32], ParseError::Length { mtype: JoinAccept, seen: 32 }),
            ("join-accept", vec![0x20; 34], ParseError::Length { mtype: JoinAccept, seen: 34 }),
            ("rejoin type 3", with(0xC0, 3, 19), ParseError::RejoinType { seen: 3 }),
            ("rejoin 0", with(0xC0, 0, 24), ParseError::Length { mtype: RejoinRequest, seen: 24 }),
            ("rejoin 1", with(0xC0, 1, 19), ParseError::Length { mtype: RejoinRequest, seen: 19 }),
            ("rejoin 2", with(0xC0, 2, 18), ParseError::Length { mtype: RejoinRequest, seen: 18 }),
            ("rejoin bare", vec![0xC0], ParseError::Length { mtype: RejoinRequest, seen: 1 }),
            (
                "FOptsLen past the end",
                data(12, 0x01, 9),
                ParseError::FOptsLen { wanted: 1, left: 0 },
            ),
            (
                "FOptsLen past the end",
                data(26, 0x0F, 9),
                ParseError::FOptsLen { wanted: 15, left: 14 },
            ),
            ("FPort 0 with FOpts", data(14, 0x01, 0), ParseError::FOptsWithPortZero),
        ];
        for (name, bytes, error) in table {
            assert_eq!(Frame::parse(bytes), Err(*error), "{name}");
        }
    }

    #[test]
    fn a_proprietary_frame_is_what_follows_mhdr() {
        let bytes = encode_proprietary(&[1, 2, 3]).unwrap();
        assert_eq!(bytes, [0xE0, 1, 2, 3]);
        assert_eq!(Frame::parse(&bytes), Ok(Frame::Proprietary(&[1, 2, 3])));
        assert_eq!(Frame::parse(&[0xE0]), Ok(Frame::Proprietary(&[])));
        assert!(encode_proprietary(&[0; 254]).is_ok());
        assert_eq!(encode_proprietary(&[0; 255]), Err(EncodeError::TooLong { wanted: 256 }));
    }
}
