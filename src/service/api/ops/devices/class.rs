//! Describes for people in which class a device gets downlinks, and what its queue waits for.

use mac::transition::{downlink_dwell_time, is_channel_in_doubt};
use mac::{DeviceClass, DeviceSession, MacProfile};
use store::model::{Device, ItemState};

use crate::wire;

const NO_GPS_TIME: &str = "no gateway with true GPS time has heard its last uplink";

/// A class that is taken from the profile ends at once, not at the next uplink.
fn class_of(session: &DeviceSession, profile: &MacProfile) -> DeviceClass {
    match session.class() {
        DeviceClass::B if profile.class_b().is_some() => DeviceClass::B,
        DeviceClass::C if profile.class_c_timeout().is_some() => DeviceClass::C,
        DeviceClass::A | DeviceClass::B | DeviceClass::C => DeviceClass::A,
    }
}

pub(super) fn class_name(session: Option<&DeviceSession>, profile: &MacProfile) -> String {
    match session.map(|session| class_of(session, profile)) {
        Some(DeviceClass::A) | None => "CLASS_A".into(),
        Some(DeviceClass::B) => "CLASS_B".into(),
        Some(DeviceClass::C) => "CLASS_C".into(),
    }
}

fn gateways_of(session: &DeviceSession) -> Vec<String> {
    session.class_b_c().iter().flat_map(|state| &state.gateways).map(ToString::to_string).collect()
}

pub(super) fn class_status(session: &DeviceSession, profile: &MacProfile) -> String {
    let gateways = gateways_of(session).join(" or ");
    let mode = session.link.as_ref().and_then(|link| link.device_mode);
    let must_announce =
        mode.map_or(session.mac_version.is_1_1() && !session.abp, |mode| mode != DeviceClass::C);
    let has_class_c = profile.class_c_timeout().is_some();
    match class_of(session, profile) {
        DeviceClass::B if gateways.is_empty() => format!("B, but {NO_GPS_TIME}"),
        DeviceClass::B if is_channel_in_doubt(session) => {
            "B again when an uplink confirms the new channel of the ping slots".into()
        }
        DeviceClass::B => format!("B, over {gateways}"),
        DeviceClass::A if has_class_c && must_announce => {
            "C when the device says so with DeviceModeInd".into()
        }
        DeviceClass::A if !has_class_c && profile.class_b().is_some() => {
            "B when the device has found a beacon and sets the ClassB bit".into()
        }
        DeviceClass::A if !has_class_c => "A: downlinks wait for an uplink".into(),
        DeviceClass::C if !gateways.is_empty() && is_channel_in_doubt(session) => {
            "C again when an uplink confirms the new RX2".into()
        }
        DeviceClass::C if !gateways.is_empty() => format!("C, over {gateways}"),
        DeviceClass::A | DeviceClass::C => "C from its next uplink on".into(),
    }
}

pub(super) fn ping_slots(session: &DeviceSession, profile: &MacProfile) -> Option<wire::PingSlots> {
    let state = session.class_b().filter(|state| state.is_active)?;
    Some(wire::PingSlots {
        periodicity: state.periodicity.unwrap_or(profile.class_b()?.periodicity),
        dr: state.dr_in(profile.region_table().ok()?),
        frequency: state.frequency_hz,
    })
}

pub(super) fn queue_status(device: &Device, profile: &MacProfile) -> String {
    let Some(first) = device.queue.first() else { return String::new() };
    let what = match (device.sessions.current(), first.state) {
        _ if device.is_disabled => "the device to be enabled".into(),
        (None, _) => "the first uplink of a session".into(),
        (_, ItemState::Assigned) => "a gateway to send it".into(),
        (_, ItemState::AwaitsAck { .. }) => "the device's acknowledgement".into(),
        (Some(session), ItemState::Queued)
            if awaits_tx_params(session, profile, first.data.len()) =>
        {
            "the answer to TxParamSetupReq: until then, a downlink may last only 400 ms".into()
        }
        (Some(session), ItemState::Queued) => next_window(session, profile),
    };
    format!("Waits for {what}")
}

/// Returns whether a payload is too long for the dwell time, which the device may not have.
fn awaits_tx_params(session: &DeviceSession, profile: &MacProfile, len: usize) -> bool {
    let Ok(region) = profile.region_table() else { return false };
    let dr = match (class_of(session, profile), session.class_b()) {
        (DeviceClass::B, Some(state)) => Some(state.dr_in(region)),
        (DeviceClass::C, _) => Some(session.rx2_dr),
        (DeviceClass::A | DeviceClass::B, _) => {
            region.rx1_dr(session.dr, session.rx1_dr_offset, true)
        }
    };
    let room = dr.and_then(|dr| region.max_payload(dr, true));
    downlink_dwell_time(session, region).is_none()
        && room.is_none_or(|room| len > room.frm_payload.into())
}

fn next_window(session: &DeviceSession, profile: &MacProfile) -> String {
    let has_gateway = !gateways_of(session).is_empty();
    let needs_slot = profile.class_b().is_some_and(|settings| settings.downlink_only);
    match class_of(session, profile) {
        DeviceClass::B if !has_gateway && needs_slot => format!("a ping slot: {NO_GPS_TIME}"),
        DeviceClass::B if !has_gateway => format!("an uplink: {NO_GPS_TIME}"),
        DeviceClass::B if is_channel_in_doubt(session) => {
            "an uplink that confirms the new channel of the ping slots".into()
        }
        DeviceClass::B => "the next ping slot".into(),
        DeviceClass::C if has_gateway && !is_channel_in_doubt(session) => {
            "a gateway that is connected and has air time".into()
        }
        DeviceClass::C if has_gateway => "an uplink that confirms the new RX2".into(),
        DeviceClass::A | DeviceClass::C => "an uplink".into(),
    }
}
