//! What a relay and the network exchange on FPort 226, encrypted with the relay's network key.
//!
//! Sources: TS011-1.0.1 §9; Lora-net/SWL2001, `relay_rx.c`; chirpstack/chirpstack,
//! `lrwn/src/relay.rs`.

use minicbor::{Decode, Encode};

use crate::freq::{freq_from_bytes, freq_to_bytes};
use crate::{Aes, DevEui, Key};

/// The FPort of forwarded frames.
pub const RELAY_F_PORT: u8 = 226;

/// An end device's frame, with how the relay has heard it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForwardUplinkReq<'a> {
    /// Data rate index of the frame.
    pub dr: u8,
    /// Signal-to-noise ratio in dB, -20..=11.
    pub snr_db: i8,
    /// Signal strength in dBm, -142..=-15.
    pub rssi_dbm: i16,
    /// The wake-on-radio channel: 0 for the default one, 1 for the second.
    pub wor_channel: u8,
    /// Frequency of the frame in hertz.
    pub frequency_hz: u32,
    /// The whole frame.
    pub phy_payload: &'a [u8],
}

impl<'a> ForwardUplinkReq<'a> {
    /// Returns `None` if the payload ends before the frame begins.
    pub fn parse(payload: &'a [u8]) -> Option<Self> {
        let (&[low, high, channel, f0, f1, f2], phy_payload) = payload.split_first_chunk()?;
        let request = Self {
            dr: low & 0x0F,
            snr_db: (low >> 4 | (high & 0x01) << 4).cast_signed() - 20,
            rssi_dbm: -15 - i16::from(high >> 1),
            wor_channel: channel & 0x03,
            frequency_hz: freq_from_bytes([f0, f1, f2]),
            phy_payload,
        };
        (!phy_payload.is_empty()).then_some(request)
    }

    /// Writes the payload. The signal is clamped to its range.
    pub fn encode(&self) -> Vec<u8> {
        let snr = (self.snr_db.clamp(-20, 11) + 20).cast_unsigned();
        let [rssi, _] = (self.rssi_dbm.clamp(-142, -15) + 15).unsigned_abs().to_le_bytes();
        let metadata = [self.dr & 0x0F | snr << 4, snr >> 4 | rssi << 1, self.wor_channel & 0x03];
        [&metadata, &freq_to_bytes(self.frequency_hz), self.phy_payload].concat()
    }
}

/// The relay that has forwarded a frame, and the uplink in which it has done so.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RelayRx {
    /// The relay.
    #[n(0)]
    pub dev_eui: DevEui,
    /// Numbers the relay's session.
    #[n(1)]
    pub session_epoch: u32,
    /// FCntUp of the relay's uplink.
    #[n(2)]
    pub f_cnt: u32,
    /// Whether that uplink wants an acknowledgement.
    #[n(3)]
    pub confirmed: bool,
    /// Frequency of that uplink in hertz.
    #[n(4)]
    pub frequency_hz: u32,
    /// Data rate index of that uplink.
    #[n(5)]
    pub dr: u8,
    /// Milliseconds from the end of the end device's frame to the end of that uplink.
    #[n(6)]
    pub delay_ms: u16,
    /// As in [`ForwardUplinkReq`].
    #[n(7)]
    pub snr_db: i8,
    /// As in [`ForwardUplinkReq`].
    #[n(8)]
    pub rssi_dbm: i16,
    /// As in [`ForwardUplinkReq`].
    #[n(9)]
    pub wor_channel: u8,
}

/// Derives the RootWorSKey, with which a relay checks the wake-on-radio frames of an end device.
pub fn derive_root_wor_s_key(nwk_s_enc_key: &Key) -> Key {
    let mut block = [0; 16];
    block[0] = 0x01;
    Key::from_bytes(Aes::new(nwk_s_enc_key).encrypt_block(block))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_metadata_has_the_bits_that_a_relay_sets() {
        // DR5, SNR 9 + 20, RSSI 95, and the second channel are 0x01_BF_D5, at 868.1 MHz.
        let payload = [0xD5, 0xBF, 0x01, 0x28, 0x76, 0x84, 0x40, 7];
        let request = ForwardUplinkReq {
            dr: 5,
            snr_db: 9,
            rssi_dbm: -110,
            wor_channel: 1,
            frequency_hz: 868_100_000,
            phy_payload: &[0x40, 7],
        };
        assert_eq!(ForwardUplinkReq::parse(&payload), Some(request));
        assert_eq!(request.encode(), payload);
        assert!((0..=6).all(|len| ForwardUplinkReq::parse(&payload[..len]).is_none()));
    }
}
