//! How a simulated device gets a session: by personalisation, a join or a rejoin.
//!
//! Source: LoRaWAN 1.0.4 §6.2, 1.1 §6.2; Lora-net/LoRaMac-node, `src/mac/LoRaMac.c` and
//! `src/mac/LoRaMacCrypto.c`.

use bytes::Bytes;
use clock::Instant;
use lorawan::{
    Aes, DevNonce, EncryptedJoinAccept, JoinAccept, JoinContext, JoinReqType, JoinRequest,
    RejoinRequest, SessionKeys, UplinkMacCommand, derive_js_enc_key, derive_js_int_key,
    derive_session_1_0, derive_session_1_1,
};

use crate::beacon_timing::BeaconState;
use crate::config::{Activation, DeviceVersion, RejoinType, SendError};
use crate::device::Device;
use crate::effect::{DeviceEffect, Verdict};
use crate::exchange::PendingFrame;
use crate::session::{MINOR, Session, SessionStart};

/// The OptNeg bit in DLSettings.
const OPT_NEG: u8 = 0x80;
/// The place of DLSettings in the body of a join-accept: after JoinNonce, NetID and DevAddr.
const DL_SETTINGS_AT: usize = 10;

impl Device {
    /// Begins an over-the-air activation.
    pub fn join(&mut self, now: Instant) -> Result<(), SendError> {
        if self.exchange.is_some() {
            return Err(SendError::Busy);
        }
        self.config.activation.nwk_key().ok_or(SendError::Activation)?;
        let dev_nonce = self.draw_nonce()?;
        self.reset_channels();
        self.begin(now, PendingFrame::Join { dev_nonce }, 1)
    }

    /// Sends a rejoin-request. The device must have joined with LoRaWAN 1.1. It keeps its session
    /// unless a join-accept arrives.
    pub fn rejoin(&mut self, now: Instant, rejoin_type: RejoinType) -> Result<(), SendError> {
        self.begin_rejoin(now, rejoin_type, None)
    }

    pub(crate) fn begin_rejoin(
        &mut self,
        now: Instant,
        rejoin_type: RejoinType,
        data_rate: Option<u8>,
    ) -> Result<(), SendError> {
        self.check_free(now)?;
        let session = self.session.as_mut().ok_or(SendError::Activation)?;
        let (Some(nwk_key), Some(net_id), SessionKeys::V1_1 { s_nwk_s_int_key, .. }) =
            (self.config.activation.nwk_key(), session.net_id, &session.keys)
        else {
            return Err(SendError::Activation);
        };
        let (join_eui, dev_eui) = (self.config.join_eui, self.config.dev_eui);
        let (counter, key) = match rejoin_type {
            RejoinType::Type1 => (&mut self.rj_count1, &derive_js_int_key(nwk_key, dev_eui)),
            RejoinType::Type0 | RejoinType::Type2 => (&mut session.rj_count0, s_nwk_s_int_key),
        };
        let rj_count = counter.checked_add(1).ok_or(SendError::DevNonceExhausted)?;
        *counter = rj_count;
        let request = match rejoin_type {
            RejoinType::Type0 => RejoinRequest::Type0 { net_id, dev_eui, rj_count0: rj_count },
            RejoinType::Type1 => RejoinRequest::Type1 { join_eui, dev_eui, rj_count1: rj_count },
            RejoinType::Type2 => RejoinRequest::Type2 { net_id, dev_eui, rj_count0: rj_count },
        };
        let phy_payload = request.encode(&Aes::new(key)).into();
        let data_rate = data_rate.unwrap_or(session.data_rate).max(self.min_dr());
        self.begin(now, PendingFrame::Rejoin { rejoin_type, rj_count, data_rate, phy_payload }, 1)
    }

    pub(crate) fn personalise(&mut self) {
        let Activation::Abp { dev_addr, keys } = &self.config.activation else { return };
        let mut session = Session::new(SessionStart {
            dev_addr: *dev_addr,
            net_id: None,
            keys: keys.clone(),
            first_fcnt: self.config.first_fcnt,
            rx1_dr_offset: 0,
            rx2_dr: self.config.region.rx2_dr,
            rx2_hz: self.config.region.rx2_frequency_hz,
            rx_delay: 1,
            data_rate: self.config.data_rate,
        });
        if session.is_1_1() {
            session.indications.push(UplinkMacCommand::ResetInd { minor: MINOR });
        }
        self.session = Some(session);
    }

    fn draw_nonce(&mut self) -> Result<DevNonce, SendError> {
        if self.config.version < DeviceVersion::V1_0_4 {
            return Ok(DevNonce(self.rng.u16()));
        }
        let nonce = self.next_dev_nonce.ok_or(SendError::DevNonceExhausted)?;
        self.next_dev_nonce = nonce.checked_add(1);
        Ok(DevNonce(nonce))
    }

    pub(crate) fn join_request(&self, dev_nonce: DevNonce) -> Bytes {
        let Some(key) = self.config.activation.nwk_key() else { return Bytes::new() };
        let (join_eui, dev_eui) = (self.config.join_eui, self.config.dev_eui);
        JoinRequest { join_eui, dev_eui, dev_nonce }.encode(&Aes::new(key)).into()
    }

    pub(crate) fn receive_join_accept(
        &mut self,
        accept: &EncryptedJoinAccept<'_>,
    ) -> Result<(), Verdict> {
        let context = self.join_context().ok_or(Verdict::Unexpected)?;
        let (fields, keys) = self.open_accept(accept, &context)?;
        if self.config.version >= DeviceVersion::V1_0_4
            && let Some(last) = self.last_join_nonce.filter(|last| fields.join_nonce <= *last)
        {
            return Err(Verdict::JoinNonce { seen: fields.join_nonce, last });
        }
        let rx2 = self.plan.rx2(self.config.region.rx2_frequency_hz, fields.rx2_dr);
        if rx2.is_none() || !self.plan.knows_offset(fields.rx1_dr_offset) {
            return Err(Verdict::JoinSettings);
        }
        self.effects.push_back(DeviceEffect::Judged(Verdict::Accepted { fcnt: 0 }));
        self.activate(&fields, keys, context.join_req_type);
        Ok(())
    }

    /// Describes the request that waits for a join-accept.
    fn join_context(&self) -> Option<JoinContext> {
        let (join_req_type, dev_nonce) = match self.exchange.as_ref()?.pending {
            PendingFrame::Join { dev_nonce } => (JoinReqType::Join, dev_nonce),
            PendingFrame::Rejoin { rejoin_type, rj_count, .. } => match rejoin_type {
                RejoinType::Type0 => (JoinReqType::Rejoin0, DevNonce(rj_count)),
                RejoinType::Type1 => (JoinReqType::Rejoin1, DevNonce(rj_count)),
                RejoinType::Type2 => (JoinReqType::Rejoin2, DevNonce(rj_count)),
            },
            PendingFrame::Data(_) => return None,
        };
        Some(JoinContext { join_req_type, join_eui: self.config.join_eui, dev_nonce })
    }

    fn open_accept(
        &self,
        accept: &EncryptedJoinAccept<'_>,
        context: &JoinContext,
    ) -> Result<(JoinAccept, SessionKeys), Verdict> {
        let nwk_key = self.config.activation.nwk_key().ok_or(Verdict::Unexpected)?;
        let (root, dev_eui) = (Aes::new(nwk_key), self.config.dev_eui);
        let opened = match context.join_req_type == JoinReqType::Join {
            true => accept.decrypt(&root),
            false => accept.decrypt(&Aes::new(&derive_js_enc_key(nwk_key, dev_eui))),
        };
        let opt_neg = opened.plain().get(DL_SETTINGS_AT).is_some_and(|byte| byte & OPT_NEG != 0);
        let app_key = self.config.activation.app_key_1_1().filter(|_| opt_neg);
        let is_authentic = match app_key {
            Some(_) => opened.verify_1_1(&Aes::new(&derive_js_int_key(nwk_key, dev_eui)), context),
            None => opened.verify_1_0(&root),
        };
        if !is_authentic {
            return Err(Verdict::JoinMic);
        }
        let fields = opened.fields().map_err(|_| Verdict::JoinSettings)?;
        let (join_nonce, dev_nonce) = (fields.join_nonce, context.dev_nonce);
        let keys = match app_key {
            Some(key) => derive_session_1_1(nwk_key, key, join_nonce, context.join_eui, dev_nonce),
            None => derive_session_1_0(nwk_key, join_nonce, fields.net_id, dev_nonce),
        };
        Ok((fields, keys))
    }

    fn activate(&mut self, accept: &JoinAccept, keys: SessionKeys, request: JoinReqType) {
        // After these, LoRaMac-node resets its radio settings last, which undoes CFList and
        // DLSettings.
        let resets = matches!(request, JoinReqType::Rejoin0 | JoinReqType::Rejoin1);
        let mut session = Session::new(SessionStart {
            dev_addr: accept.dev_addr,
            net_id: Some(accept.net_id),
            keys,
            first_fcnt: self.config.first_fcnt,
            rx1_dr_offset: if resets { 0 } else { accept.rx1_dr_offset },
            rx2_dr: if resets { self.config.region.rx2_dr } else { accept.rx2_dr },
            rx2_hz: self.config.region.rx2_frequency_hz,
            rx_delay: accept.rx_delay,
            data_rate: self.config.data_rate,
        });
        if let Some(before) = self.session.as_ref().filter(|_| request == JoinReqType::Rejoin2) {
            session.keep_radio_settings(before);
        } else {
            self.reset_channels();
            self.beacon = BeaconState::Idle;
        }
        if session.is_1_1() && !self.config.omits_rekey_ind {
            session.indications.push(UplinkMacCommand::RekeyInd { minor: MINOR });
        }
        self.session = Some(session);
        self.last_join_nonce = Some(accept.join_nonce);
        if let Some(list) = accept.cf_list.as_ref().filter(|_| !resets) {
            self.plan.apply_cf_list(list);
        }
        self.effects.push_back(DeviceEffect::Joined {
            dev_addr: accept.dev_addr,
            join_nonce: accept.join_nonce,
        });
    }
}
