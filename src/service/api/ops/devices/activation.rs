//! Operations on the activation of devices.

use lorawan::{DevAddr, DevEui, Key, ParseIdError};
use mac::transition::AbpActivation;
use mac::{DevAddrPrefix, DeviceSession, MacProfile, MacVersion, Sealed, SessionKeys};
use secrets::aad_session;
use store::Command;
use store::model::{Device, DeviceProfile};

use super::join_server_context::context_to_wire;
use super::keys::parse_key;
use crate::ApiError;
use crate::context::{RequestContext, missing};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{schema, wrapped};
use crate::wire::{self, Empty};

/// Maximum number of attempts to generate a random DevAddr that is not in use.
const ADDRESS_TRIES: usize = 64;

/// Activate a device by personalisation (ABP).
#[endpoint(PerObject, Write, POST "/api/devices/{devEui}/activate" {
    summary: "Activate by personalisation.",
    body: wrapped::<wire::DeviceActivation>,
    example: r#"{"deviceActivation": {"devAddr": "01020304",
                "nwkSEncKey": "00112233445566778899aabbccddeeff",
                "appSKey": "ffeeddccbbaa99887766554433221100", "fCntUp": 0, "nFCntDown": 0}}"#,
    parse: |params| {
        let set = |activation: &mut wire::DeviceActivation, id| activation.dev_eui = id;
        Ok(Self(params.with_path("deviceActivation", "devEui", set)?))
    },
})]
async fn activate_device(cx: RequestContext, given: wire::DeviceActivation) -> ApiResult<Empty> {
    let device = cx.device_to_change(&given.dev_eui)?;
    let profile = cx.profile_of(device)?;
    let keys = session_keys(
        &given.f_nwk_s_int_key,
        &given.s_nwk_s_int_key,
        &given.nwk_s_enc_key,
        &given.app_s_key,
    )?;
    let mac = &profile.mac;
    let abp = !mac.supports_otaa;
    let texts = [&given.f_nwk_s_int_key, &given.s_nwk_s_int_key, &given.nwk_s_enc_key];
    let mac_version = session_version(mac, &keys, texts);
    check_session_version(mac_version, &keys, texts)?;
    let activation = AbpActivation {
        dev_addr: parse_dev_addr(&given.dev_addr)?,
        mac_version,
        keys: cx.seal_session(device, &keys),
        f_cnt_up: given.f_cnt_up,
        n_f_cnt_down: given.n_f_cnt_down,
        a_f_cnt_down: given.a_f_cnt_down,
        rx1_delay_s: abp.then_some(mac.abp_rx1_delay_s.unwrap_or(mac.rx1_delay_s)),
        rx1_dr_offset: abp.then_some(mac.rx1_dr_offset),
        rx2_dr: mac.rx2_dr.filter(|_| abp),
        rx2_frequency_hz: mac.rx2_frequency_hz.filter(|_| abp),
        channels: None,
    };
    let session = activated(activation, mac)?;
    cx.commit([Command::Activate { dev_eui: device.dev_eui, session: Box::new(session) }]).await
}

/// Show the activation of a device.
#[endpoint(PerObject, Read, GET "/api/devices/{devEui}/activation" {
    summary: "The activation in use.",
    parse: |params| Ok(Self(params.path("devEui"))),
})]
async fn get_activation(cx: RequestContext, id: String) -> ApiResult<wire::ActivationDetails> {
    let (device, rights) = cx.device(&id)?;
    if rights.devices && newest_session(device).is_some() {
        cx.trail.reveals("read_session_keys", store::audit::Subject::Device(device.dev_eui));
    }
    let device_activation = newest_session(device)
        .map(|session| cx.activation_to_wire(device.dev_eui, session, rights.devices));
    let context = newest_session(device).and_then(|session| session.join_server.as_deref());
    Ok(wire::ActivationDetails {
        device_activation,
        join_server_context: context.map(context_to_wire),
    })
}

/// Deactivate a device, ending its LoRaWAN session.
#[endpoint(PerObject, Write, DELETE "/api/devices/{devEui}/activation" {
    summary: "End the activation.",
    parse: |params| Ok(Self(params.path("devEui"))),
})]
async fn deactivate_device(cx: RequestContext, id: String) -> ApiResult<Empty> {
    cx.commit([Command::Deactivate(cx.device_to_change(&id)?.dev_eui)]).await
}

/// Generate a random DevAddr. It is one in use only if no free one is found.
#[endpoint(PerObject, FreshRead, POST "/api/devices/{devEui}/get-random-dev-addr" {
    summary: "Draw a DevAddr for a device, if possible one that no device has.",
    body: schema::<Empty>,
    parse: |params| Ok(Self(params.path("devEui"))),
})]
async fn get_random_dev_addr(cx: RequestContext, id: String) -> ApiResult<wire::RandomDevAddr> {
    let prefixes = cx.state.dev_addr_prefixes(cx.device_to_change(&id)?.dev_eui);
    let random = || u32::from_be_bytes(cx.random_bytes());
    let mut dev_addr = DevAddr::default();
    for _ in 0..ADDRESS_TRIES {
        let prefix = DevAddrPrefix::choose(prefixes, random());
        dev_addr = prefix.unwrap_or(DevAddrPrefix::of(cx.settings.net_id)).fill(random());
        if cx.state.sessions_by_addr(dev_addr).next().is_none() {
            break;
        }
    }
    Ok(wire::RandomDevAddr { dev_addr: dev_addr.to_string() })
}

/// Show a device's next downlink frame counter. An application needs the frame counter if it does
/// its own payload encryption.
#[endpoint(PerObject, FreshRead, POST "/api/devices/{devEui}/get-next-f-cnt-down" {
    summary: "The next downlink counter, for applications that encrypt payloads.",
    body: schema::<Empty>,
    parse: |params| Ok(Self(params.path("devEui"))),
})]
async fn get_next_f_cnt_down(cx: RequestContext, id: String) -> ApiResult<wire::NextFCntDown> {
    let (device, _) = cx.device(&id)?;
    let session = newest_session(device)
        .ok_or_else(|| ApiError::NotFound(format!("device {} is not activated", device.dev_eui)))?;
    let own =
        if session.mac_version.is_1_1() { session.a_f_cnt_down } else { session.n_f_cnt_down };
    let queued = device.queue.iter().filter_map(|item| item.encrypted_f_cnt);
    let f_cnt_down = queued.map(|counter| counter.saturating_add(1)).fold(own.next, u32::max);
    Ok(wire::NextFCntDown { f_cnt_down })
}

/// Refuses a LoRaWAN 1.1 session that could not work. `texts` are the network keys as given.
pub(crate) fn check_session_version(
    version: MacVersion,
    keys: &SessionKeys,
    texts: [&String; 3],
) -> ApiResult<()> {
    if !version.is_1_1() {
        return Ok(());
    }
    let mut fields = ["fNwkSIntKey", "sNwkSIntKey", "nwkSEncKey"].into_iter().zip(texts);
    if let Some((field, _)) = fields.find(|(_, text)| text.is_empty() && !keys.is_v1_0()) {
        return Err(ApiError::invalid(field, "a session of LoRaWAN 1.1 has three network keys"));
    }
    Ok(())
}

impl RequestContext {
    /// Returns the profile of a device.
    pub(crate) fn profile_of(&self, device: &Device) -> ApiResult<&DeviceProfile> {
        let profile = self.state.device_profile(device.device_profile_id);
        profile.ok_or_else(|| missing("device profile", &device.device_profile_id.to_string()))
    }

    /// Encrypts the session keys of a device. If the device already uses the same session keys,
    /// returns their existing ciphertext instead of encrypting them again. Encrypting the same
    /// plaintext twice gives two different ciphertexts, because each encryption uses a new nonce.
    /// The state machine compares only ciphertexts, so it would mistake re-encrypted session keys
    /// for new keys. Downlink frame counters are reset only when the keys change.
    pub(crate) fn seal_session(&self, device: &Device, keys: &SessionKeys) -> Sealed {
        let aad = aad_session(device.dev_eui);
        let secret = zeroize::Zeroizing::new(keys.to_bytes());
        let known = device.sessions.current_and_pending();
        for session in known {
            let opened = self.vault.open(&aad, &session.keys);
            if opened.is_some_and(|opened| *opened == *secret) {
                return session.keys.clone();
            }
        }
        let nonce = self.random_bytes();
        self.vault.seal(&aad, nonce, &secret)
    }

    pub(crate) fn activation_to_wire(
        &self,
        dev_eui: DevEui,
        session: &DeviceSession,
        with_keys: bool,
    ) -> wire::DeviceActivation {
        let opened = self.vault.open(&aad_session(dev_eui), &session.keys);
        let keys = opened.and_then(|bytes| SessionKeys::from_bytes(&bytes).ok());
        let keys = keys.filter(|_| with_keys);
        let text =
            |key: Option<&Key>| key.map_or_else(String::new, |key| hex::encode(key.expose()));
        let keys = keys.as_ref();
        wire::DeviceActivation {
            dev_eui: dev_eui.to_string(),
            dev_addr: session.dev_addr.to_string(),
            app_s_key: text(keys.and_then(|keys| keys.app_s.as_ref())),
            nwk_s_enc_key: text(keys.map(|keys| &keys.nwk_s_enc)),
            s_nwk_s_int_key: text(keys.map(|keys| &keys.s_nwk_s_int)),
            f_nwk_s_int_key: text(keys.map(|keys| &keys.f_nwk_s_int)),
            f_cnt_up: session.uplink.last.map_or(0, |last| last.saturating_add(1)),
            n_f_cnt_down: session.n_f_cnt_down.reported,
            a_f_cnt_down: session.a_f_cnt_down.reported,
        }
    }
}

/// Returns a device's newest session. After a join-accept, the device has a pending session until
/// it first uses the new keys. This function prefers the pending session to the active session. An
/// application that encrypts payloads itself needs the new session keys right after the join, to
/// queue its first downlink. But a pending session from an old join-request does not count while
/// the device goes on in the other one.
pub(crate) fn newest_session(device: &Device) -> Option<&DeviceSession> {
    let in_use = device.sessions.current().filter(|session| {
        !session.mac_version.dev_nonce_rises() && session.uplink.at > device.last_seen_at
    });
    in_use.or(device.sessions.unused()).or(device.sessions.current())
}

/// Returns the version of a session that names none. A 1.1 device with one network key has fallen
/// back to 1.0. Only by personalisation can it have three keys that are equal.
pub(crate) fn session_version(
    profile: &MacProfile,
    keys: &SessionKeys,
    texts: [&String; 3],
) -> MacVersion {
    let has_one_key =
        keys.is_v1_0() && (profile.supports_otaa || texts.iter().any(|text| text.is_empty()));
    if profile.mac_version.is_1_1() && has_one_key {
        MacVersion::V1_0_3
    } else {
        profile.mac_version
    }
}

/// Creates a session for activation by personalisation (ABP).
pub(crate) fn activated(
    activation: AbpActivation,
    profile: &MacProfile,
) -> ApiResult<DeviceSession> {
    mac::transition::activate_abp(activation, profile)
        .map_err(|error| ApiError::invalid("deviceProfileId", error.to_string()))
}

/// Parses a device address (DevAddr).
pub(crate) fn parse_dev_addr(text: &str) -> ApiResult<DevAddr> {
    text.parse().map_err(|error: ParseIdError| ApiError::invalid("devAddr", error.to_string()))
}

/// Parses the session keys of a device. LoRaWAN 1.0.x has a single network session key (NwkSKey),
/// which is used in place of all three LoRaWAN 1.1 network keys. If any of the three network keys
/// is empty, the first non-empty network key is used in its place.
pub(crate) fn session_keys(
    f_nwk_s_int: &str,
    s_nwk_s_int: &str,
    nwk_s_enc: &str,
    app_s: &str,
) -> ApiResult<SessionKeys> {
    let given = [f_nwk_s_int, s_nwk_s_int, nwk_s_enc];
    let Some(first) = given.iter().find(|text| !text.is_empty()) else {
        let why = "32 hexadecimal digits are needed (the NwkSKey up to LoRaWAN 1.0.4)";
        return Err(ApiError::invalid("nwkSEncKey", why));
    };
    let key =
        |field: &str, text: &str| parse_key(field, if text.is_empty() { first } else { text });
    Ok(SessionKeys {
        f_nwk_s_int: key("fNwkSIntKey", f_nwk_s_int)?,
        s_nwk_s_int: key("sNwkSIntKey", s_nwk_s_int)?,
        nwk_s_enc: key("nwkSEncKey", nwk_s_enc)?,
        app_s: match app_s {
            "" => None,
            text => Some(parse_key("appSKey", text)?),
        },
    })
}
