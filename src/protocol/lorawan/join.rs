//! Encodes and decodes the frames for over-the-air activation (OTAA): the join-request and the
//! join-accept of LoRaWAN 1.0.x and 1.1.
//!
//! Source: LoRaWAN 1.0.4 §6.2, 1.1 §6.2; CFList: RP002-1.0.4 §2.

use crate::crypto::{Aes, Mic, decrypt_blocks, mic_eq};
use crate::frame::{MIC_LEN, MType, ParseError, Signed};
use crate::freq::{freq_from_bytes, freq_to_bytes};
use crate::{DevAddr, DevEui, DevNonce, JoinEui, JoinNonce, Key, NetId};

/// Number of channels that a CFList of type 0 can add.
pub const CF_LIST_FREQUENCIES: usize = 5;
/// Number of channel masks in a CFList of type 1. Each mask in the CFList covers sixteen channels.
pub const CF_LIST_MASKS: usize = 6;

const SHORT_LEN: usize = 12;
const LONG_LEN: usize = SHORT_LEN + CF_LIST_LEN;
const CF_LIST_LEN: usize = 16;

/// The fields of a join-request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JoinRequest {
    /// The JoinEUI, which identifies the device's join server. Up to LoRaWAN 1.0.3, the JoinEUI was
    /// called AppEUI.
    pub join_eui: JoinEui,
    /// The DevEUI of the device that sends the join-request.
    pub dev_eui: DevEui,
    /// The join-request's DevNonce. A device must never reuse a DevNonce.
    pub dev_nonce: DevNonce,
}

impl JoinRequest {
    pub(crate) fn parse(bytes: &[u8]) -> Result<Signed<'_, Self>, ParseError> {
        let length = ParseError::Length { mtype: MType::JoinRequest, seen: bytes.len() };
        let (message, mic) = bytes.split_last_chunk::<MIC_LEN>().ok_or(length)?;
        let fields = Self::parse_body(message.get(1..).ok_or(length)?).ok_or(length)?;
        Ok(Signed::new(fields, message, *mic))
    }

    fn parse_body(body: &[u8]) -> Option<Self> {
        let (join_eui, body) = body.split_first_chunk()?;
        let (dev_eui, body) = body.split_first_chunk()?;
        Some(Self {
            join_eui: JoinEui::from_le_bytes(*join_eui),
            dev_eui: DevEui::from_le_bytes(*dev_eui),
            dev_nonce: DevNonce(u16::from_le_bytes(body.try_into().ok()?)),
        })
    }

    /// Encodes the join-request as a PHYPayload of 23 bytes.
    ///
    /// * `key`: the NwkKey of a 1.1 device, or the AppKey of a 1.0.x device.
    pub fn encode(&self, key: &Aes) -> Vec<u8> {
        let mut bytes = vec![MType::JoinRequest.to_mhdr()];
        bytes.extend_from_slice(&self.join_eui.to_le_bytes());
        bytes.extend_from_slice(&self.dev_eui.to_le_bytes());
        bytes.extend_from_slice(&self.dev_nonce.0.to_le_bytes());
        let mic = key.mic(&[&bytes]);
        bytes.extend_from_slice(&mic);
        bytes
    }
}

/// The kind of request that a join-accept answers. The request type is an input to the MIC of a
/// LoRaWAN 1.1 join-accept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum JoinReqType {
    /// A join-request (0xFF).
    Join,
    /// A rejoin-request of type 0.
    Rejoin0,
    /// A rejoin-request of type 1.
    Rejoin1,
    /// A rejoin-request of type 2.
    Rejoin2,
}

impl JoinReqType {
    /// Returns the JoinReqType byte that represents this request type in the MIC calculation.
    pub const fn to_byte(self) -> u8 {
        match self {
            Self::Join => 0xFF,
            Self::Rejoin0 => 0,
            Self::Rejoin1 => 1,
            Self::Rejoin2 => 2,
        }
    }

    /// Converts a JoinReqType byte, as used in the MIC calculation, to a request type. Returns
    /// `None` if the value is undefined.
    pub const fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            0xFF => Some(Self::Join),
            0 => Some(Self::Rejoin0),
            1 => Some(Self::Rejoin1),
            2 => Some(Self::Rejoin2),
            _ => None,
        }
    }
}

/// Extra inputs to the MIC of a LoRaWAN 1.1 join-accept. The values come from the join-request or
/// rejoin-request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JoinContext {
    /// The kind of request that the join-accept answers.
    pub join_req_type: JoinReqType,
    /// The JoinEUI of the device's join server.
    pub join_eui: JoinEui,
    /// The DevNonce of a join-request, or the RJcount0 or RJcount1 of a rejoin-request.
    pub dev_nonce: DevNonce,
}

impl JoinContext {
    /// Returns the bytes that are prepended to a LoRaWAN 1.1 join-accept when its MIC is computed.
    fn prefix(&self) -> [u8; 11] {
        let mut prefix = [0; 11];
        prefix[0] = self.join_req_type.to_byte();
        prefix[1..9].copy_from_slice(&self.join_eui.to_le_bytes());
        prefix[9..].copy_from_slice(&self.dev_nonce.0.to_le_bytes());
        prefix
    }
}

/// The optional channel list (CFList) in a join-accept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CfList {
    /// A type 0 CFList, used with dynamic channel plans. The list contains the frequencies, in
    /// hertz, of the channels that follow the default channels. In a CFList, a frequency of 0 marks
    /// an unused entry.
    Frequencies([u32; CF_LIST_FREQUENCIES]),
    /// A type 1 CFList, used with fixed channel plans. The list contains bit masks of the enabled
    /// channels. Each mask in the CFList covers sixteen channels. Bit 0 of the first mask
    /// corresponds to channel 0.
    ChannelMasks([u16; CF_LIST_MASKS]),
}

impl CfList {
    /// Reads the 16 bytes of the field.
    pub fn parse(bytes: &[u8; CF_LIST_LEN]) -> Result<Self, JoinAcceptError> {
        let [body @ .., kind] = bytes;
        match kind {
            0 => {
                let mut frequencies = [0; CF_LIST_FREQUENCIES];
                for (freq, chunk) in frequencies.iter_mut().zip(body.as_chunks::<3>().0) {
                    *freq = freq_from_bytes(*chunk);
                }
                Ok(Self::Frequencies(frequencies))
            }
            1 => {
                let mut masks = [0; CF_LIST_MASKS];
                for (mask, chunk) in masks.iter_mut().zip(body.as_chunks::<2>().0) {
                    *mask = u16::from_le_bytes(*chunk);
                }
                Ok(Self::ChannelMasks(masks))
            }
            seen => Err(JoinAcceptError::CfListType { seen: *seen }),
        }
    }

    /// Returns the 16 bytes of the field.
    pub fn encode(&self) -> [u8; CF_LIST_LEN] {
        let mut bytes = [0; CF_LIST_LEN];
        match self {
            Self::Frequencies(frequencies) => {
                for (chunk, freq) in bytes.as_chunks_mut::<3>().0.iter_mut().zip(frequencies) {
                    *chunk = freq_to_bytes(*freq);
                }
            }
            Self::ChannelMasks(masks) => {
                for (chunk, mask) in bytes.as_chunks_mut::<2>().0.iter_mut().zip(masks) {
                    *chunk = mask.to_le_bytes();
                }
                bytes[CF_LIST_LEN - 1] = 1;
            }
        }
        bytes
    }
}

/// The fields of a join-accept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JoinAccept {
    /// The 24-bit JoinNonce (called AppNonce up to LoRaWAN 1.0.3).
    pub join_nonce: JoinNonce,
    /// Identifier of the network.
    pub net_id: NetId,
    /// Device address of the new session.
    pub dev_addr: DevAddr,
    /// Whether the network supports LoRaWAN 1.1 and derives 1.1 keys; RFU in 1.0.x.
    pub opt_neg: bool,
    /// Data rate offset of RX1, 0..=7.
    pub rx1_dr_offset: u8,
    /// Data rate index of RX2, 0..=15.
    pub rx2_dr: u8,
    /// Seconds from the end of an uplink to RX1, 0..=15; both 0 and 1 mean one second.
    pub rx_delay: u8,
    /// The CFList, which contains additional channels in a dynamic channel plan, or the enabled
    /// channels in a fixed channel plan.
    pub cf_list: Option<CfList>,
}

/// The reasons why a decrypted join-accept is invalid. The most likely cause is that the
/// join-accept was decrypted with the wrong key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinAcceptError {
    /// The type of the CFList is neither 0 nor 1.
    #[error("CFList type {seen} is not known")]
    CfListType {
        /// The unrecognised CFList type.
        seen: u8,
    },
}

impl JoinAccept {
    /// Encodes and encrypts the join-accept for a 1.0.x device. The PHYPayload of a join-accept is
    /// 17 bytes long, or 33 bytes with a CFList.
    ///
    /// * `key`: the device's root key. Pass the AppKey for a 1.0.x device, and the NwkKey for a 1.1
    ///   device.
    pub fn encode_1_0(&self, key: &Key) -> Vec<u8> {
        let mut bytes = self.encode_unsigned();
        let mic = Aes::new(key).mic(&[&bytes]);
        bytes.extend_from_slice(&mic);
        decrypt_blocks(key, &mut bytes[1..]);
        bytes
    }

    /// Encodes and encrypts the join-accept for a 1.1 device. The PHYPayload of a join-accept is 17
    /// bytes long, or 33 bytes with a CFList.
    ///
    /// * `js_int_key`: the key that is used to compute the MIC. `enc_key`: the key that encrypts
    ///   the frame. Pass NwkKey as `enc_key` when answering a join-request, and JSEncKey when
    ///   answering a rejoin-request.
    pub fn encode_1_1(&self, js_int_key: &Key, enc_key: &Key, context: &JoinContext) -> Vec<u8> {
        let mut bytes = self.encode_unsigned();
        let mic = Aes::new(js_int_key).mic(&[&context.prefix(), &bytes]);
        bytes.extend_from_slice(&mic);
        decrypt_blocks(enc_key, &mut bytes[1..]);
        bytes
    }

    /// Returns the field DLSettings.
    pub fn dl_settings(&self) -> u8 {
        u8::from(self.opt_neg) << 7 | (self.rx1_dr_offset & 0x07) << 4 | self.rx2_dr & 0x0F
    }

    fn encode_unsigned(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(1 + LONG_LEN + MIC_LEN);
        bytes.push(MType::JoinAccept.to_mhdr());
        bytes.extend_from_slice(&self.join_nonce.0.to_le_bytes()[..3]);
        bytes.extend_from_slice(&self.net_id.to_le_bytes());
        bytes.extend_from_slice(&self.dev_addr.to_le_bytes());
        bytes.push(self.dl_settings());
        bytes.push(self.rx_delay & 0x0F);
        if let Some(cf_list) = &self.cf_list {
            bytes.extend_from_slice(&cf_list.encode());
        }
        bytes
    }

    fn parse(plain: &[u8]) -> Result<Self, JoinAcceptError> {
        let mut fixed = [0; SHORT_LEN];
        for (to, from) in fixed.iter_mut().zip(plain) {
            *to = *from;
        }
        let [j0, j1, j2, n0, n1, n2, a0, a1, a2, a3, settings, delay] = fixed;
        let cf_list = match plain.get(SHORT_LEN..).and_then(<[u8]>::first_chunk) {
            Some(bytes) => Some(CfList::parse(bytes)?),
            None => None,
        };
        Ok(Self {
            join_nonce: JoinNonce(u32::from_le_bytes([j0, j1, j2, 0])),
            net_id: NetId::from_le_bytes([n0, n1, n2]),
            dev_addr: DevAddr::from_le_bytes([a0, a1, a2, a3]),
            opt_neg: settings & 0x80 != 0,
            rx1_dr_offset: settings >> 4 & 0x07,
            rx2_dr: settings & 0x0F,
            rx_delay: delay & 0x0F,
            cf_list,
        })
    }
}

/// An encrypted join-accept, as transmitted over the air.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EncryptedJoinAccept<'a> {
    bytes: &'a [u8],
}

impl<'a> EncryptedJoinAccept<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self, ParseError> {
        match bytes.len().checked_sub(1 + MIC_LEN) {
            Some(SHORT_LEN | LONG_LEN) => Ok(Self { bytes }),
            _ => Err(ParseError::Length { mtype: MType::JoinAccept, seen: bytes.len() }),
        }
    }

    /// Decrypts the join-accept. Decrypting with the wrong key does not fail, so the caller must
    /// verify the MIC of the result.
    ///
    /// * `key`: the NwkKey (AppKey in 1.0.x) if the join-accept answers a join-request, or the
    ///   JSEncKey if it answers a rejoin-request.
    pub fn decrypt(&self, key: &Aes) -> DecryptedJoinAccept {
        let mut bytes = [0; 1 + LONG_LEN + MIC_LEN];
        let len = self.bytes.len().min(bytes.len());
        bytes[..len].copy_from_slice(&self.bytes[..len]);
        key.encrypt_blocks(&mut bytes[1..len]);
        DecryptedJoinAccept { bytes, len }
    }
}

/// A decrypted join-accept whose MIC has not been verified yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DecryptedJoinAccept {
    bytes: [u8; 1 + LONG_LEN + MIC_LEN],
    len: usize,
}

impl DecryptedJoinAccept {
    /// The decrypted join-accept without its MIC.
    fn message(&self) -> &[u8] {
        &self.bytes[..self.len - MIC_LEN]
    }

    /// The decrypted bytes between MHDR and MIC: 12 or 28 bytes.
    pub fn plain(&self) -> &[u8] {
        &self.message()[1..]
    }

    /// The MIC at the end of the decrypted join-accept.
    pub fn mic(&self) -> Mic {
        let mut mic = [0; MIC_LEN];
        mic.copy_from_slice(&self.bytes[self.len - MIC_LEN..self.len]);
        mic
    }

    /// Verifies the MIC of a LoRaWAN 1.0.x join-accept. The argument `key` is the device's AppKey.
    pub fn verify_1_0(&self, key: &Aes) -> bool {
        mic_eq(self.mic(), key.mic(&[self.message()]))
    }

    /// Verifies the MIC of a LoRaWAN 1.1 join-accept, using `js_int_key` and the request fields in
    /// `context`.
    pub fn verify_1_1(&self, js_int_key: &Aes, context: &JoinContext) -> bool {
        mic_eq(self.mic(), js_int_key.mic(&[&context.prefix(), self.message()]))
    }

    /// Returns the fields of the decrypted join-accept. Trust the returned fields only after the
    /// MIC has been verified: with [`Self::verify_1_1`] if `opt_neg` is set, and otherwise with
    /// [`Self::verify_1_0`].
    ///
    /// * Errors: [`JoinAcceptError`] if the CFList type is unknown.
    pub fn fields(&self) -> Result<JoinAccept, JoinAcceptError> {
        JoinAccept::parse(self.plain())
    }
}
