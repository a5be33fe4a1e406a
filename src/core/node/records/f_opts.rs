//! Shows the MAC commands in the FOpts of LoRaWAN 1.1, which are encrypted (§4.3.1.6).
//!
//! The record of a verified uplink has their plaintext. Those of its answer are decrypted when
//! somebody looks, which works as long as the device has that session.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lorawan::{DataFrame, MicContext};
use mac::{DeviceSession, SessionKeys};
use secrets::{Vault, aad_session};
use store::State;

use reports::frame_text::{data_of, fields};
use reports::{Frame, FrameFields};

/// Corrects the MAC commands of a frame that was described as one of LoRaWAN 1.0.
pub fn decrypt_f_opts(state: &State, vault: &Vault, mut frame: Frame) -> Frame {
    let Some(device) = frame.dev_eui.and_then(|dev_eui| state.device(dev_eui)) else {
        return frame;
    };
    let sessions = device.sessions.iter();
    let profile = state.device_profile(device.device_profile_id);
    let is_1_1 = match sessions.clone().next() {
        Some(_) => sessions.clone().any(|one| one.mac_version.is_1_1()),
        None => profile.is_some_and(|one| one.mac.mac_version.is_1_1()),
    };
    if !is_1_1 {
        return frame;
    }
    if frame.data.is_none() {
        frame.fields = redescribed(&frame.phy_payload, |_| None);
    }
    let Some(answer) = &mut frame.answer else { return frame };
    let open = |session: &DeviceSession, data: &DataFrame<'_>| {
        let keys = vault.open(&aad_session(device.dev_eui), &session.keys)?;
        let ciphers = SessionKeys::from_bytes(&keys).ok()?.ciphers(session.mac_version);
        let acknowledged = frame.f_cnt.filter(|_| data.fctrl.ack).unwrap_or(0);
        let conf_fcnt = u16::try_from(acknowledged & 0xFFFF).ok()?;
        let (f_cnt, context) = (answer.f_cnt_down?, MicContext { conf_fcnt, tx_dr: 0, tx_ch: 0 });
        ciphers.verify(data, f_cnt, context).then(|| ciphers.open(data, f_cnt).f_opts)
    };
    answer.fields =
        redescribed(&answer.phy_payload, |data| sessions.clone().find_map(|one| open(one, data)));
    frame
}

fn redescribed(
    phy_payload: &str,
    decrypt: impl Fn(&DataFrame<'_>) -> Option<Vec<u8>>,
) -> Option<FrameFields> {
    let bytes = STANDARD.decode(phy_payload).ok()?;
    let parsed = lorawan::Frame::parse(&bytes).ok()?;
    let encrypted = data_of(&parsed).filter(|data| !data.f_opts.is_empty());
    let plaintext = encrypted.and_then(decrypt);
    let mut described = fields(&parsed, plaintext.as_deref());
    if let (Some(data), None) = (encrypted, plaintext) {
        described.mac_commands = vec![format!("encrypted: {}", hex::encode(data.f_opts))];
    }
    Some(described)
}
