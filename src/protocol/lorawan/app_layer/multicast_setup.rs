//! Remote Multicast Setup. Version 2 adds one error bit to the bytes of version 1.
//!
//! Source: TS005, as in Lora-net/LoRaMac-node, `LmhpRemoteMcastSetup.c`, and Lora-net/SWL2001,
//! `lorawan_remote_multicast_setup_package_v2.0.0.c`.

use minicbor::{Decode, Encode};

use super::package::{CommandError, first_flag, read_all};
use super::root_key::RootKey;
use crate::crypto::decrypt_blocks;
use crate::derive::derive;
use crate::freq::freq_to_bytes;
use crate::{Aes, DevAddr, Key};

/// The McGroupID that the server uses. Every device has room for this one.
pub const MC_GROUP_ID: u8 = 0;
/// The highest TimeOut of a session.
pub const TIMEOUT_MAX: u8 = 15;

/// Derives McAppSKey.
#[must_use]
pub fn derive_mc_app_s_key(mc_key: &Key, mc_addr: DevAddr) -> Key {
    derive(&Aes::new(mc_key), 0x01, &[&mc_addr.to_le_bytes()])
}

/// Derives McNwkSKey.
#[must_use]
pub fn derive_mc_nwk_s_key(mc_key: &Key, mc_addr: DevAddr) -> Key {
    derive(&Aes::new(mc_key), 0x02, &[&mc_addr.to_le_bytes()])
}

/// Encrypts the McKey for one device. It takes AES decryption, so that a device needs none.
#[must_use]
pub fn encrypt_mc_key(root: &RootKey, mc_key: &Key) -> [u8; 16] {
    let mut block = *mc_key.expose();
    decrypt_blocks(&root.mc_ke_key(), &mut block);
    block
}

/// Encodes McGroupSetupReq for all frame counters from `min_f_cnt` on.
#[must_use]
pub fn group_setup_req(mc_addr: DevAddr, mc_key_encrypted: &[u8; 16], min_f_cnt: u32) -> Vec<u8> {
    let (min, max) = (min_f_cnt.to_le_bytes(), u32::MAX.to_le_bytes());
    [&[0x02, MC_GROUP_ID][..], &mc_addr.to_le_bytes(), mc_key_encrypted, &min, &max].concat()
}

/// McClassCSessionReq or McClassBSessionReq.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionReq {
    /// The start as GPS time in seconds; in class B a multiple of 128.
    pub session_time: u32,
    /// The session lasts 2^n seconds, in class B 2^n beacon periods.
    pub timeout: u8,
    /// The ping slot periodicity; `None` for class C.
    pub periodicity: Option<u8>,
    /// A multiple of 100.
    pub frequency_hz: u32,
    /// Data rate index.
    pub dr: u8,
}

impl SessionReq {
    /// Encodes the request.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let cid = if self.periodicity.is_some() { 0x05 } else { 0x04 };
        let timeout = self.periodicity.unwrap_or(0) << 4 | self.timeout;
        let [a, b, c, d] = self.session_time.to_le_bytes();
        let [low, mid, high] = freq_to_bytes(self.frequency_hz);
        vec![cid, MC_GROUP_ID, a, b, c, d, timeout, low, mid, high, self.dr]
    }
}

/// A device's answer about the group [`MC_GROUP_ID`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// McGroupSetupAns.
    GroupSetup {
        /// The device does not support the McGroupID.
        id_error: bool,
    },
    /// McClassCSessionAns or McClassBSessionAns, with TimeToStart in seconds.
    Session(Result<u32, SessionError>),
}

/// Why a device refuses a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, thiserror::Error)]
#[cbor(index_only)]
pub enum SessionError {
    /// DRError.
    #[n(0)]
    #[error("it cannot use the data rate")]
    DataRate,
    /// FreqError.
    #[n(1)]
    #[error("it cannot use the frequency")]
    Frequency,
    /// McGroupUndefined. LoRaMac-node also reports a missed start this way.
    #[n(2)]
    #[error("it does not know the group, or its clock is ahead")]
    GroupUndefined,
    /// StartMissed, from version 2 on.
    #[n(3)]
    #[error("its clock is past the start")]
    StartMissed,
}

const SESSION_ERRORS: [(u8, SessionError); 4] = [
    // First, because a device without the group may set the other bits unchecked.
    (0x10, SessionError::GroupUndefined),
    (0x04, SessionError::DataRate),
    (0x08, SessionError::Frequency),
    (0x20, SessionError::StartMissed),
];

/// Returns the answers in an uplink's payload.
pub fn parse(payload: &[u8]) -> Result<Vec<Answer>, CommandError> {
    read_all(payload, |cid, reader| {
        if cid > 0x05 {
            return Err(CommandError::Unknown(cid));
        }
        let [status] = reader.take()?;
        let answer = match (cid, first_flag(status, &SESSION_ERRORS)) {
            // McGroupStatusAns lists the groups of its mask.
            (0x01, _) => return reader.skip(5 * (status & 0x0F).count_ones() as usize),
            (0x02, _) => Answer::GroupSetup { id_error: status & 0x04 != 0 },
            // McGroupDeleteAns.
            (0x03, _) => return Ok(None),
            (_, Some(error)) => Answer::Session(Err(error)),
            (_, None) => {
                let [low, mid, high] = reader.take()?;
                Answer::Session(Ok(u32::from_le_bytes([low, mid, high, 0])))
            }
        };
        Ok((status & 0x03 == MC_GROUP_ID).then_some(answer))
    })
}
