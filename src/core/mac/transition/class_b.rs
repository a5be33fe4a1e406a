//! Follows a device into class B and out of it, and agrees on its ping slots.
//!
//! Source: LoRaWAN 1.0.4 §9 to §12.

use lorawan::{DownlinkMacCommand, Region, UplinkMacCommand};

use crate::{ClassBSettings, ClassBState, DeviceSession, MacProfile};

pub(super) const CID_PING_SLOT_CHANNEL: u8 = 0x11;

/// Records the ClassB bit and the PingSlotInfoReq of an accepted uplink.
pub fn note_class_b(
    session: &mut DeviceSession,
    profile: &MacProfile,
    is_active: bool,
    commands: &[UplinkMacCommand],
) {
    let periodicity = commands.iter().find_map(|command| {
        let UplinkMacCommand::PingSlotInfoReq { periodicity } = command else { return None };
        Some(*periodicity)
    });
    let (Some(settings), Ok(region)) = (profile.class_b(), profile.region_table()) else {
        let state = session.link.as_mut().and_then(|link| link.class_b.as_mut());
        return state.into_iter().for_each(|state| state.is_active = false);
    };
    let before = match session.class_b() {
        Some(state) => *state,
        // Such a device has been set up elsewhere, to the values of its profile.
        None if is_active && session.abp && periodicity.is_none() => {
            let (dr, frequency_hz) = wanted_channel(settings, region);
            ClassBState { dr: Some(dr), frequency_hz, ..ClassBState::default() }
        }
        None if is_active || periodicity.is_some() => ClassBState::default(),
        None => return,
    };
    let (was_active, periodicity) = (before.is_active, periodicity.or(before.periodicity));
    session.link.get_or_insert_default().class_b =
        Some(ClassBState { is_active, was_active, periodicity, ..before });
}

/// Returns whether an item of `len` bytes must be left to the ping slots by an uplink whose windows
/// carry `max_payload`. One uplink without the ClassB bit is how a device changes its periodicity.
pub(super) fn awaits_ping_slot(
    session: &DeviceSession,
    profile: &MacProfile,
    len: usize,
    max_payload: usize,
) -> bool {
    let (Some(settings), Some(state)) = (profile.class_b(), session.class_b()) else {
        return false;
    };
    let region =
        profile.region_table().ok().filter(|_| state.is_active && session.class_b_c().is_some());
    let room = region.and_then(|region| region.max_payload(state.dr_in(region), true));
    settings.downlink_only && (state.is_active || state.was_active)
        || len > max_payload && room.is_some_and(|room| len <= room.frm_payload.into())
}

impl ClassBState {
    /// The data rate of the ping slots.
    #[must_use]
    pub fn dr_in(&self, region: &Region) -> u8 {
        self.dr.unwrap_or(region.class_b.data_rate)
    }
}

/// Clients that leave the data rate out send 0, which some regions do not have for downlinks.
fn wanted_channel(settings: ClassBSettings, region: &Region) -> (u8, u32) {
    let is_usable = region.data_rate(settings.dr).is_some_and(|rate| rate.down)
        && region.max_payload(settings.dr, true).is_some();
    (if is_usable { settings.dr } else { region.class_b.data_rate }, settings.frequency_hz)
}

pub(super) fn ping_slot_channel(
    session: &DeviceSession,
    profile: &MacProfile,
    region: &Region,
) -> Option<DownlinkMacCommand> {
    let ((data_rate, freq_hz), state) =
        (wanted_channel(profile.class_b()?, region), session.class_b()?);
    let is_asked = session.pending.iter().any(|request| request.cid == CID_PING_SLOT_CHANNEL);
    (is_asked || (data_rate, freq_hz) != (state.dr_in(region), state.frequency_hz))
        .then_some(DownlinkMacCommand::PingSlotChannelReq { freq_hz, data_rate })
}

pub(super) fn settle_ping_slot_channel(
    _: &Region,
    session: &mut DeviceSession,
    requests: &[DownlinkMacCommand],
    commands: &[UplinkMacCommand],
) -> Option<bool> {
    let taken = commands.iter().find_map(|command| {
        let UplinkMacCommand::PingSlotChannelAns { channel_freq_ok, data_rate_ok } = command else {
            return None;
        };
        Some(*channel_freq_ok && *data_rate_ok)
    })?;
    if let (Some(&DownlinkMacCommand::PingSlotChannelReq { freq_hz, data_rate }), true) =
        (requests.first(), taken)
    {
        let state = session.link.get_or_insert_default().class_b.get_or_insert_default();
        (state.dr, state.frequency_hz) = (Some(data_rate), freq_hz);
    }
    Some(taken)
}
