//! Verifies the rejoin-requests of LoRaWAN 1.1. From then on they go the way of join-requests.
//!
//! Source: LoRaWAN 1.1 §6.2.4.

use lorawan::{DevNonce, Region, RejoinRequest, Signed, Uplink, derive_js_int_key};

use crate::machine::error::UplinkError;
use crate::machine::flow::JoinRequest;
use crate::machine::receive::verify::admit_join;
use crate::machine::views::Devices;
use crate::{JoinServerFailure, Rejoin};

/// Returns the request, and what [`admit_join`] returns.
///
/// A session without an uplink cannot sign one. The answer would replace it, and a device that
/// missed the answer would be left with keys that the server no longer has.
pub(crate) fn verify_rejoin(
    devices: &impl Devices,
    signed: &Signed<'_, RejoinRequest>,
    rx: &Uplink,
) -> Result<(JoinRequest, (&'static Region, u8, u32)), UplinkError> {
    let (dev_eui, rj_count) = (signed.fields.dev_eui(), signed.fields.rj_count());
    let named = if let RejoinRequest::Type1 { join_eui, .. } = signed.fields {
        Some(join_eui)
    } else {
        None
    };
    let unknown = UplinkError::UnknownDevEui { dev_eui, join_eui: named.unwrap_or_default() };
    let view = devices.join(dev_eui).ok_or(unknown)?;
    let join_eui = named.or(view.join_eui).or(view.last_join_eui).unwrap_or_default();
    if devices.has_join_server(dev_eui, join_eui) {
        return Err(UplinkError::JoinServer { dev_eui, failure: JoinServerFailure::Rejoin.into() });
    }
    let wrong = || UplinkError::RejoinMic { dev_eui };
    let is_1_1 = view.profile.mac_version.is_1_1() && view.app_key.is_some();
    let nwk_key = view.nwk_key.as_ref().filter(|_| is_1_1).ok_or_else(wrong)?;
    let (rejoin, key, last) = if named.is_some() {
        (Rejoin::Type1, derive_js_int_key(nwk_key, dev_eui), view.rj_count1)
    } else {
        let session = devices.current_session(dev_eui).map(|view| view.session);
        let session = session.filter(|one| one.mac_version.is_1_1()).ok_or_else(wrong)?;
        let keys =
            devices.keys(dev_eui, session).ok_or(UplinkError::KeysUnavailable { dev_eui })?;
        let kind = if signed.fields.kind() == 0 { Rejoin::Type0 } else { Rejoin::Type2 };
        (kind(session.epoch), keys.s_nwk_s_int, session.rejoin().rj_count0)
    };
    if !signed.verify(&(&key).into()) {
        return Err(wrong());
    }
    let replay =
        (last >= Some(rj_count)).then_some(UplinkError::RejoinReplayed { dev_eui, rj_count });
    let radio = admit_join(devices, &view, (dev_eui, join_eui), replay, rx)?;
    let (dev_nonce, rejoin) = (DevNonce(rj_count), Some(rejoin));
    Ok((JoinRequest { dev_eui, join_eui, dev_nonce, rejoin }, radio))
}
