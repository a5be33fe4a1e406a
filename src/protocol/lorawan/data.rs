//! Parses data frames without copying, and encodes data frames from plain values.
//!
//! Source: LoRaWAN 1.0.4 §4.3, 1.1 §4.3.

use crate::DevAddr;
use crate::crypto::{
    Aes, Direction, FCntKind, Mic, MicContext, apply_f_opts_cipher, apply_payload_cipher,
    downlink_mic_1_1, mic_1_0, mic_eq, uplink_mic_1_1,
};
use crate::frame::{EncodeError, MIC_LEN, MType, PHY_PAYLOAD_LEN_MAX, ParseError};

/// Maximum length of FOpts in bytes, which follows from the 4-bit FOptsLen field in FCtrl.
pub const F_OPTS_LEN_MAX: usize = 15;

const FHDR_FIXED_LEN: usize = 7;
const DATA_LEN_MIN: usize = 1 + FHDR_FIXED_LEN + MIC_LEN;

/// The flags in a data frame's FCtrl field. Some flags exist only in uplinks or only in downlinks.
/// A flag that does not apply to the frame's direction is decoded as false and ignored when
/// encoding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FCtrl {
    /// In an uplink, the ADR bit means that the network is allowed to control the device's data
    /// rate. In a downlink, the ADR bit means that the network is controlling the device's data
    /// rate.
    pub adr: bool,
    /// In an uplink, ADRACKReq means that the device is asking the network to respond with a
    /// downlink of any kind.
    pub adr_ack_req: bool,
    /// Whether the frame acknowledges the last confirmed frame that its sender received.
    pub ack: bool,
    /// In an uplink, the class B bit means that the device has switched to class B.
    pub class_b: bool,
    /// In a downlink, FPending means that more downlinks are queued for the device.
    pub f_pending: bool,
}

impl FCtrl {
    fn parse(byte: u8, direction: Direction) -> Self {
        let up = direction == Direction::Up;
        let bit4 = byte & 0x10 != 0;
        Self {
            adr: byte & 0x80 != 0,
            adr_ack_req: up && byte & 0x40 != 0,
            ack: byte & 0x20 != 0,
            class_b: up && bit4,
            f_pending: !up && bit4,
        }
    }

    fn to_byte(self, direction: Direction, f_opts_len: u8) -> u8 {
        let (adr_ack_req, bit4) = match direction {
            Direction::Up => (self.adr_ack_req, self.class_b),
            Direction::Down => (false, self.f_pending),
        };
        u8::from(self.adr) << 7
            | u8::from(adr_ack_req) << 6
            | u8::from(self.ack) << 5
            | u8::from(bit4) << 4
            | f_opts_len
    }
}

/// A parsed data frame that borrows from the received bytes. The frame's structure has been
/// validated, but the frame has not been authenticated or decrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DataFrame<'a> {
    /// Whether the frame is an uplink or a downlink.
    pub direction: Direction,
    /// Whether the frame asks for an acknowledgement.
    pub confirmed: bool,
    /// The frame's DevAddr. Several sessions can share the same DevAddr.
    pub dev_addr: DevAddr,
    /// The flags of the frame.
    pub fctrl: FCtrl,
    /// The low 16 bits of the frame counter.
    pub fcnt: u16,
    /// The MAC commands in FOpts, exactly as transmitted: plaintext in LoRaWAN 1.0.x, encrypted in
    /// 1.1. FOpts is at most 15 bytes long.
    pub f_opts: &'a [u8],
    /// The FPort, if the frame has one. If the FPort is 0, the payload consists of MAC commands.
    pub f_port: Option<u8>,
    /// The encrypted payload, which can be empty even if the frame has an FPort.
    pub frm_payload: &'a [u8],
    message: &'a [u8],
    mic: Mic,
}

impl<'a> DataFrame<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self, ParseError> {
        let mtype = MType::from_mhdr(bytes.first().copied().unwrap_or(0));
        let too_short = ParseError::Length { mtype, seen: bytes.len() };
        if bytes.len() < DATA_LEN_MIN {
            return Err(too_short);
        }
        let (message, mic) = bytes.split_last_chunk::<MIC_LEN>().ok_or(too_short)?;
        let (head, rest) =
            message.split_first_chunk::<{ 1 + FHDR_FIXED_LEN }>().ok_or(too_short)?;
        let [_, a, b, c, d, fctrl, fcnt_low, fcnt_high] = *head;
        let f_opts_len = usize::from(fctrl & 0x0F);
        let Some((f_opts, tail)) = rest.split_at_checked(f_opts_len) else {
            return Err(ParseError::FOptsLen { wanted: f_opts_len, left: rest.len() });
        };
        let (f_port, frm_payload) = match tail.split_first() {
            Some((port, payload)) => (Some(*port), payload),
            None => (None, tail),
        };
        if f_port == Some(0) && !f_opts.is_empty() {
            return Err(ParseError::FOptsWithPortZero);
        }
        let direction = match mtype {
            MType::UnconfirmedDataDown | MType::ConfirmedDataDown => Direction::Down,
            MType::JoinRequest
            | MType::JoinAccept
            | MType::UnconfirmedDataUp
            | MType::ConfirmedDataUp
            | MType::RejoinRequest
            | MType::Proprietary => Direction::Up,
        };
        Ok(Self {
            direction,
            confirmed: matches!(mtype, MType::ConfirmedDataUp | MType::ConfirmedDataDown),
            dev_addr: DevAddr::from_le_bytes([a, b, c, d]),
            fctrl: FCtrl::parse(fctrl, direction),
            fcnt: u16::from_le_bytes([fcnt_low, fcnt_high]),
            f_opts,
            f_port,
            frm_payload,
            message,
            mic: *mic,
        })
    }

    /// The MIC at the end of the frame.
    pub const fn mic(&self) -> Mic {
        self.mic
    }

    /// The bytes that the MIC covers: the whole frame except the MIC itself.
    pub const fn message(&self) -> &'a [u8] {
        self.message
    }

    /// The message type of the frame.
    pub const fn mtype(&self) -> MType {
        data_mtype(self.direction, self.confirmed)
    }

    /// Returns whether the frame's MIC is correct for the frame counter `fcnt` of a 1.0.x session.
    pub fn verify_1_0(&self, nwk_s_key: &Aes, fcnt: u32) -> bool {
        mic_eq(self.mic, mic_1_0(nwk_s_key, self.direction, self.dev_addr, fcnt, self.message))
    }

    /// Returns whether the frame's MIC is correct for the frame counter `fcnt` of a 1.1 session.
    ///
    /// * `context.conf_fcnt` is used only if this frame's ACK bit is set.
    pub fn verify_1_1(
        &self,
        f_nwk_s_int_key: &Aes,
        s_nwk_s_int_key: &Aes,
        fcnt: u32,
        context: MicContext,
    ) -> bool {
        let keys = (f_nwk_s_int_key, s_nwk_s_int_key);
        let context = bound_context(context, self.fctrl);
        mic_eq(
            self.mic,
            data_mic_1_1(keys, self.direction, self.dev_addr, fcnt, context, self.message),
        )
    }

    /// Returns the decrypted payload of the frame.
    ///
    /// * `key`: for FPort 0, NwkSKey (1.0.x) or NwkSEncKey (1.1); for every other port, AppSKey.
    pub fn decrypt_payload(&self, key: &Aes, fcnt: u32) -> Vec<u8> {
        let mut payload = self.frm_payload.to_vec();
        apply_payload_cipher(key, self.direction, self.dev_addr, fcnt, &mut payload);
        payload
    }

    /// Returns the decrypted FOpts of a 1.1 frame.
    pub fn decrypt_f_opts(&self, nwk_s_enc_key: &Aes, fcnt: u32) -> Vec<u8> {
        let mut f_opts = self.f_opts.to_vec();
        let kind = fcnt_kind(self.direction, self.f_port);
        apply_f_opts_cipher(nwk_s_enc_key, kind, self.direction, self.dev_addr, fcnt, &mut f_opts);
        f_opts
    }
}

/// An outgoing data frame, before encryption.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataMessage<'a> {
    /// Whether the frame is an uplink or a downlink.
    pub direction: Direction,
    /// Whether the frame asks for an acknowledgement.
    pub confirmed: bool,
    /// The device address of the session.
    pub dev_addr: DevAddr,
    /// The flags of the frame.
    pub fctrl: FCtrl,
    /// The full 32-bit frame counter. Only the low 16 bits of the frame counter are transmitted.
    pub fcnt: u32,
    /// Unencrypted MAC commands for FOpts, at most 15 bytes.
    pub f_opts: &'a [u8],
    /// The FPort, which is required if the frame has a payload.
    pub f_port: Option<u8>,
    /// The unencrypted payload. If the FPort is 0, the payload consists of MAC commands.
    pub payload: &'a [u8],
}

impl DataMessage<'_> {
    /// Encodes and encrypts the frame for a 1.0.x session, and returns its PHYPayload.
    ///
    /// * Errors: [`EncodeError`] if the frame violates the LoRaWAN specification.
    pub fn encode_1_0(&self, nwk_s_key: &Aes, app_s_key: &Aes) -> Result<Vec<u8>, EncodeError> {
        let key = if self.f_port == Some(0) { nwk_s_key } else { app_s_key };
        let mut bytes = self.encode_unsigned(None, key)?;
        let mic = mic_1_0(nwk_s_key, self.direction, self.dev_addr, self.fcnt, &bytes);
        bytes.extend_from_slice(&mic);
        Ok(bytes)
    }

    /// Encodes and encrypts the frame for a 1.1 session, and returns its PHYPayload.
    ///
    /// * `context.conf_fcnt` is used only if the ACK bit is set.
    /// * Errors: [`EncodeError`] if the frame violates the LoRaWAN specification.
    pub fn encode_1_1(
        &self,
        keys: &Ciphers1_1,
        context: MicContext,
    ) -> Result<Vec<u8>, EncodeError> {
        let key = if self.f_port == Some(0) { &keys.nwk_s_enc_key } else { &keys.app_s_key };
        let mut bytes = self.encode_unsigned(Some(&keys.nwk_s_enc_key), key)?;
        let mic = data_mic_1_1(
            (&keys.f_nwk_s_int_key, &keys.s_nwk_s_int_key),
            self.direction,
            self.dev_addr,
            self.fcnt,
            bound_context(context, self.fctrl),
            &bytes,
        );
        bytes.extend_from_slice(&mic);
        Ok(bytes)
    }

    /// Encodes the frame without its MIC. If `f_opts_key` is `Some`, the function encrypts FOpts
    /// with that key.
    fn encode_unsigned(
        &self,
        f_opts_key: Option<&Aes>,
        payload_key: &Aes,
    ) -> Result<Vec<u8>, EncodeError> {
        let f_opts_len = match u8::try_from(self.f_opts.len()) {
            Ok(len) if self.f_opts.len() <= F_OPTS_LEN_MAX => len,
            _ => return Err(EncodeError::FOptsTooLong { seen: self.f_opts.len() }),
        };
        if self.f_port == Some(0) && f_opts_len > 0 {
            return Err(EncodeError::FOptsWithPortZero);
        }
        if self.f_port.is_none() && !self.payload.is_empty() {
            return Err(EncodeError::PayloadWithoutPort);
        }
        let wanted = DATA_LEN_MIN
            .saturating_add(self.f_opts.len())
            .saturating_add(usize::from(self.f_port.is_some()))
            .saturating_add(self.payload.len());
        if wanted > PHY_PAYLOAD_LEN_MAX {
            return Err(EncodeError::TooLong { wanted });
        }
        let mut bytes = Vec::with_capacity(wanted);
        bytes.push(data_mtype(self.direction, self.confirmed).to_mhdr());
        bytes.extend_from_slice(&self.dev_addr.to_le_bytes());
        bytes.push(self.fctrl.to_byte(self.direction, f_opts_len));
        bytes.extend_from_slice(&self.fcnt.to_le_bytes()[..2]);
        let mut f_opts = [0; F_OPTS_LEN_MAX];
        let f_opts = &mut f_opts[..self.f_opts.len()];
        f_opts.copy_from_slice(self.f_opts);
        if let Some(key) = f_opts_key {
            let kind = fcnt_kind(self.direction, self.f_port);
            apply_f_opts_cipher(key, kind, self.direction, self.dev_addr, self.fcnt, f_opts);
        }
        bytes.extend_from_slice(f_opts);
        bytes.extend(self.f_port);
        let payload_at = bytes.len();
        bytes.extend_from_slice(self.payload);
        let payload = &mut bytes[payload_at..];
        apply_payload_cipher(payload_key, self.direction, self.dev_addr, self.fcnt, payload);
        Ok(bytes)
    }
}

/// The four session keys of LoRaWAN 1.1, each as a ready-to-use AES cipher with a precomputed key
/// schedule.
#[derive(Clone, Debug)]
pub struct Ciphers1_1 {
    /// FNwkSIntKey, which is used to compute two of the four MIC bytes of an uplink.
    pub f_nwk_s_int_key: Aes,
    /// SNwkSIntKey, which is used to compute the whole MIC of a downlink and two of the four MIC
    /// bytes of an uplink.
    pub s_nwk_s_int_key: Aes,
    /// NwkSEncKey, which encrypts FOpts and the payloads of FPort 0.
    pub nwk_s_enc_key: Aes,
    /// AppSKey, which encrypts the payloads of all FPorts above 0.
    pub app_s_key: Aes,
}

const fn data_mtype(direction: Direction, confirmed: bool) -> MType {
    match (direction, confirmed) {
        (Direction::Up, false) => MType::UnconfirmedDataUp,
        (Direction::Down, false) => MType::UnconfirmedDataDown,
        (Direction::Up, true) => MType::ConfirmedDataUp,
        (Direction::Down, true) => MType::ConfirmedDataDown,
    }
}

const fn fcnt_kind(direction: Direction, f_port: Option<u8>) -> FCntKind {
    match (direction, f_port) {
        (Direction::Down, Some(1..)) => FCntKind::Application,
        (Direction::Up | Direction::Down, _) => FCntKind::Network,
    }
}

const fn bound_context(context: MicContext, fctrl: FCtrl) -> MicContext {
    MicContext { conf_fcnt: if fctrl.ack { context.conf_fcnt } else { 0 }, ..context }
}

fn data_mic_1_1(
    (f_nwk_s_int_key, s_nwk_s_int_key): (&Aes, &Aes),
    direction: Direction,
    dev_addr: DevAddr,
    fcnt: u32,
    context: MicContext,
    message: &[u8],
) -> Mic {
    match direction {
        Direction::Up => {
            uplink_mic_1_1(f_nwk_s_int_key, s_nwk_s_int_key, dev_addr, fcnt, context, message)
        }
        Direction::Down => {
            downlink_mic_1_1(s_nwk_s_int_key, dev_addr, fcnt, context.conf_fcnt, message)
        }
    }
}
