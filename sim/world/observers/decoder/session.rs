//! Verifies and decrypts the downlinks of one session.

use std::collections::BTreeMap;

use bytes::Bytes;
use lorawan::{
    Aes, DataFrame, DevEui, FCntKind, Key, MicContext, RELAY_F_PORT, SessionCiphers, SessionKeys,
    fcnt_candidates,
};

use crate::oracle::{Ciphertext, FramePart};

#[derive(Debug)]
pub(super) struct Session {
    pub(super) device: DevEui,
    pub(super) keys: SessionKeys,
    ciphers: SessionCiphers,
    pub(super) highest: BTreeMap<FCntKind, u32>,
}

impl Session {
    pub(super) fn new(device: DevEui, keys: SessionKeys) -> Self {
        Self { device, ciphers: SessionCiphers::new(&keys), keys, highest: BTreeMap::new() }
    }

    const fn is_1_1(&self) -> bool {
        matches!(self.keys, SessionKeys::V1_1 { .. })
    }

    /// Returns the downlink's counter and its 32-bit value, or `None` if the MIC does not verify.
    ///
    /// * `acknowledged`: the FCnt of the uplink that the downlink acknowledges, else 0.
    pub(super) fn verify(
        &mut self,
        data: &DataFrame<'_>,
        acknowledged: u32,
    ) -> Option<(FCntKind, u32)> {
        let counter = if self.is_1_1() && data.f_port > Some(0) {
            FCntKind::Application
        } else {
            FCntKind::Network
        };
        let conf_fcnt = u16::try_from(acknowledged & 0xFFFF).ok()?;
        let context = MicContext { conf_fcnt, tx_dr: 0, tx_ch: 0 };
        let highest = self.highest.get(&counter).copied();
        let near = fcnt_candidates(highest, data.fcnt).ok()?;
        let mut candidates = near.into_iter().chain([u32::from(data.fcnt)]);
        let f_cnt = candidates.find(|&f_cnt| self.ciphers.verify(data, f_cnt, context))?;
        self.highest.insert(counter, f_cnt.max(highest.unwrap_or(0)));
        Some((counter, f_cnt))
    }

    /// Returns the FPort and the decrypted payload, if the downlink carries application data.
    pub(super) fn payload(&self, data: &DataFrame<'_>, f_cnt: u32) -> Option<(u8, Bytes)> {
        let port = data.f_port.filter(|&port| port > 0 && port != RELAY_F_PORT)?;
        Some((port, self.ciphers.open(data, f_cnt).payload.into()))
    }

    /// Returns the frame that a relay is to repeat.
    pub(super) fn wrapped_frame(&self, data: &DataFrame<'_>, f_cnt: u32) -> Option<Bytes> {
        let (SessionKeys::V1_0 { nwk_s_key: key, .. }
        | SessionKeys::V1_1 { nwk_s_enc_key: key, .. }) = &self.keys;
        (data.f_port == Some(RELAY_F_PORT))
            .then(|| data.decrypt_payload(&Aes::new(key), f_cnt).into())
    }

    pub(super) fn ciphertexts(&self, data: &DataFrame<'_>, phy_payload: &Bytes) -> Vec<Ciphertext> {
        let (network, application) = match &self.keys {
            SessionKeys::V1_0 { nwk_s_key, app_s_key } => (nwk_s_key, app_s_key),
            SessionKeys::V1_1 { nwk_s_enc_key, app_s_key, .. } => (nwk_s_enc_key, app_s_key),
        };
        let frame = Ciphertext {
            key: *network.expose(),
            part: FramePart::Frame,
            bytes: phy_payload.clone(),
        };
        let key = if matches!(data.f_port, Some(0 | RELAY_F_PORT)) { network } else { application };
        let payload = data.f_port.map(|_| Ciphertext {
            key: *key.expose(),
            part: FramePart::FrmPayload,
            bytes: Bytes::copy_from_slice(data.frm_payload),
        });
        let f_opts = (self.is_1_1() && !data.f_opts.is_empty()).then(|| Ciphertext {
            key: *network.expose(),
            part: FramePart::FOpts,
            bytes: Bytes::copy_from_slice(data.f_opts),
        });
        [Some(frame), payload, f_opts].into_iter().flatten().collect()
    }
}

/// Returns all keys of a session.
pub(super) fn each_of(keys: &SessionKeys) -> Vec<Key> {
    match keys {
        SessionKeys::V1_0 { nwk_s_key, app_s_key } => vec![nwk_s_key.clone(), app_s_key.clone()],
        SessionKeys::V1_1 { f_nwk_s_int_key, s_nwk_s_int_key, nwk_s_enc_key, app_s_key } => {
            [f_nwk_s_int_key, s_nwk_s_int_key, nwk_s_enc_key, app_s_key].map(Key::clone).to_vec()
        }
    }
}
