//! LoRaWAN 1.0.x and 1.1 session keys, and the functions that use them to encrypt, verify and
//! decrypt frames.

use crate::crypto::{Aes, MicContext};
use crate::data::{Ciphers1_1, DataFrame, DataMessage};
use crate::frame::EncodeError;
use crate::keys::Key;

/// The keys of one session of a device. The enum variant determines whether the session uses the
/// LoRaWAN 1.0.x or 1.1 rules for encryption and MICs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionKeys {
    /// The keys of a LoRaWAN 1.0.x device, or of a 1.1 device on a network that supports only
    /// 1.0.x.
    V1_0 {
        /// NwkSKey, used to compute the MIC and to encrypt payloads on FPort 0.
        nwk_s_key: Key,
        /// AppSKey, which encrypts the payloads of all FPorts above 0.
        app_s_key: Key,
    },
    /// The keys for LoRaWAN 1.1.
    V1_1 {
        /// FNwkSIntKey, which is used to compute one half of the uplink MIC. The forwarding network
        /// server uses FNwkSIntKey to check its half of the uplink MIC.
        f_nwk_s_int_key: Key,
        /// SNwkSIntKey, used to compute the downlink MIC. The serving network server also uses
        /// SNwkSIntKey to check its half of the uplink MIC.
        s_nwk_s_int_key: Key,
        /// NwkSEncKey, which encrypts FOpts and the payloads of FPort 0.
        nwk_s_enc_key: Key,
        /// AppSKey, which encrypts the payloads of all FPorts above 0.
        app_s_key: Key,
    },
}

/// A session's keys ([`SessionKeys`]) with their AES key schedules precomputed. The AES key
/// schedules of one session occupy 360 to 720 bytes. For a frequently used session, cache this
/// value instead of recomputing the AES key schedules for each frame.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "the common version stays off the heap")]
pub enum SessionCiphers {
    /// The precomputed AES key schedules for LoRaWAN 1.0.x.
    V1_0 {
        /// NwkSKey, used to compute the MIC and to encrypt payloads on FPort 0.
        nwk_s_key: Aes,
        /// AppSKey, which encrypts the payloads of all FPorts above 0.
        app_s_key: Aes,
    },
    /// The precomputed AES key schedules for LoRaWAN 1.1.
    V1_1(Box<Ciphers1_1>),
}

/// The decrypted parts of a data frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenedData {
    /// The decrypted MAC commands in FOpts.
    pub f_opts: Vec<u8>,
    /// The decrypted payload. If the FPort is 0, the payload consists of MAC commands.
    pub payload: Vec<u8>,
}

impl SessionCiphers {
    /// Precomputes the AES key schedule of each session key, for repeated use.
    pub fn new(keys: &SessionKeys) -> Self {
        match keys {
            SessionKeys::V1_0 { nwk_s_key, app_s_key } => {
                Self::V1_0 { nwk_s_key: Aes::new(nwk_s_key), app_s_key: Aes::new(app_s_key) }
            }
            SessionKeys::V1_1 { f_nwk_s_int_key, s_nwk_s_int_key, nwk_s_enc_key, app_s_key } => {
                Self::V1_1(Box::new(Ciphers1_1 {
                    f_nwk_s_int_key: Aes::new(f_nwk_s_int_key),
                    s_nwk_s_int_key: Aes::new(s_nwk_s_int_key),
                    nwk_s_enc_key: Aes::new(nwk_s_enc_key),
                    app_s_key: Aes::new(app_s_key),
                }))
            }
        }
    }

    /// Returns whether the MIC of `frame` is correct for this session and for the frame counter
    /// `fcnt`.
    ///
    /// * `context`: the values outside the frame that a LoRaWAN 1.1 MIC also covers. LoRaWAN 1.0.x
    ///   sessions ignore this argument.
    pub fn verify(&self, frame: &DataFrame<'_>, fcnt: u32, context: MicContext) -> bool {
        match self {
            Self::V1_0 { nwk_s_key, .. } => frame.verify_1_0(nwk_s_key, fcnt),
            Self::V1_1(keys) => {
                frame.verify_1_1(&keys.f_nwk_s_int_key, &keys.s_nwk_s_int_key, fcnt, context)
            }
        }
    }

    /// Decrypts `frame`. Check the MIC first by calling [`Self::verify`] with the same `fcnt`.
    pub fn open(&self, frame: &DataFrame<'_>, fcnt: u32) -> OpenedData {
        match self {
            Self::V1_0 { nwk_s_key, app_s_key } => {
                let key = if frame.f_port == Some(0) { nwk_s_key } else { app_s_key };
                OpenedData {
                    f_opts: frame.f_opts.to_vec(),
                    payload: frame.decrypt_payload(key, fcnt),
                }
            }
            Self::V1_1(keys) => {
                let network = &keys.nwk_s_enc_key;
                let key = if frame.f_port == Some(0) { network } else { &keys.app_s_key };
                OpenedData {
                    f_opts: frame.decrypt_f_opts(network, fcnt),
                    payload: frame.decrypt_payload(key, fcnt),
                }
            }
        }
    }

    /// Encrypts and signs `message`, and returns its PHYPayload.
    ///
    /// * Errors: [`EncodeError`] if `message` is not a valid frame under the LoRaWAN specification.
    pub fn seal(
        &self,
        message: &DataMessage<'_>,
        context: MicContext,
    ) -> Result<Vec<u8>, EncodeError> {
        match self {
            Self::V1_0 { nwk_s_key, app_s_key } => message.encode_1_0(nwk_s_key, app_s_key),
            Self::V1_1(keys) => message.encode_1_1(keys, context),
        }
    }
}
