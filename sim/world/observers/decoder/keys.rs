//! The keys that the operator registers for a device, and what follows from them.

use lorawan::{
    Aes, DevAddr, DevEui, DevNonce, EncryptedJoinAccept, JoinAccept, JoinContext, JoinEui,
    JoinReqType, Key, SessionKeys, derive_js_enc_key, derive_js_int_key, derive_session_1_0,
    derive_session_1_1,
};

use crate::oracle::Rejoin;

/// A device's keys and session, as the simulated operator registers them.
#[derive(Clone, Debug)]
pub struct RegisteredKeys {
    /// The JoinEUI in the device's join-requests.
    pub join_eui: JoinEui,
    /// The device's AppKey.
    pub app_key: Key,
    /// The NwkKey of a LoRaWAN 1.1 device.
    pub nwk_key: Option<Key>,
    /// The GenAppKey of a LoRaWAN 1.0 device that takes firmware updates.
    pub gen_app_key: Option<Key>,
    /// Whether the operator leaves the root keys to the join server.
    pub is_outside: bool,
    /// What its profile says.
    pub capabilities: scenario::Capabilities,
    /// The fixed session of an ABP device, or `None` for an OTAA device.
    pub personal: Option<AbpSession>,
}

/// The fixed session of an ABP device.
#[derive(Clone, Debug)]
pub struct AbpSession {
    /// The DevAddr of the device.
    pub dev_addr: DevAddr,
    /// The session keys.
    pub keys: SessionKeys,
    /// The frame counter of the device's first uplink.
    pub first_fcnt: u32,
    /// True if the device is allowed to reset its uplink frame counter. If this flag is set, the
    /// server must keep accepting the device's uplinks after a counter reset. The device does not
    /// need a new activation.
    pub may_reset: bool,
}

impl RegisteredKeys {
    /// Returns the fields and the keys of a join-accept, if it answers this request.
    pub(super) fn open(
        &self,
        accept: &EncryptedJoinAccept<'_>,
        (dev_eui, dev_nonce, rejoin): (DevEui, DevNonce, Option<Rejoin>),
    ) -> Option<(JoinAccept, SessionKeys)> {
        let Self { join_eui, ref app_key, .. } = *self;
        let Some(nwk_key) = &self.nwk_key else {
            let key = Aes::new(app_key);
            let plain = accept.decrypt(&key);
            let fields = plain.fields().ok().filter(|_| plain.verify_1_0(&key))?;
            let keys = derive_session_1_0(app_key, fields.join_nonce, fields.net_id, dev_nonce);
            return Some((fields, keys));
        };
        let (join_req_type, key) = match rejoin {
            Some(rejoin) => (rejoin.kind, derive_js_enc_key(nwk_key, dev_eui)),
            None => (JoinReqType::Join, nwk_key.clone()),
        };
        let plain = accept.decrypt(&Aes::new(&key));
        let context = JoinContext { join_req_type, join_eui, dev_nonce };
        let js_int_key = Aes::new(&derive_js_int_key(nwk_key, dev_eui));
        let fields = plain.fields().ok().filter(|_| plain.verify_1_1(&js_int_key, &context))?;
        let keys = derive_session_1_1(nwk_key, app_key, fields.join_nonce, join_eui, dev_nonce);
        Some((fields, keys))
    }

    /// Returns the keys of a group from the encrypted McKey of a McGroupSetupReq (TS005 §4.3).
    pub(super) fn multicast_keys(
        &self,
        mc_addr: DevAddr,
        encrypted: [u8; 16],
    ) -> Option<SessionKeys> {
        let derive = |key: &Key, block: u128| {
            Key::from_bytes(Aes::new(key).encrypt_block(block.to_le_bytes()))
        };
        let root = match self.nwk_key {
            Some(_) => derive(&self.app_key, 0x20),
            None => derive(self.gen_app_key.as_ref()?, 0),
        };
        let mc_key = derive(&derive(&root, 0), u128::from_le_bytes(encrypted));
        let [app_s_key, nwk_s_key] =
            [1, 2].map(|tag| derive(&mc_key, tag | u128::from(mc_addr.to_u32()) << 8));
        Some(SessionKeys::V1_0 { nwk_s_key, app_s_key })
    }
}
