//! Asks LoRaWAN 1.1 devices for rejoin-requests, and carries over what outlasts a rejoin.
//!
//! Source: LoRaWAN 1.1 §5.13, §5.14 and §6.2.4.

use lorawan::{DownlinkMacCommand, Region, UplinkMacCommand};

use crate::{
    ClassBState, DeviceSession, ForceRejoin, LinkState, MacProfile, Rejoin, RejoinParams,
    RejoinState,
};

pub(super) const CID_FORCE_REJOIN: u8 = 0x0E;
pub(super) const CID_REJOIN_PARAM_SETUP: u8 = 0x0F;

fn state_of(session: &mut DeviceSession) -> &mut RejoinState {
    session.link.get_or_insert_default().rejoin.get_or_insert_default()
}

/// Lets the next downlinks carry a ForceRejoinReq.
pub fn force_rejoin(session: &mut DeviceSession, request: ForceRejoin) {
    session.pending.retain(|pending| pending.cid != CID_FORCE_REJOIN);
    state_of(session).force = Some(request);
}

/// Records an accepted rejoin-request in the `old` session, and completes the `new` one.
pub fn note_rejoin(
    old: &mut DeviceSession,
    new: &mut DeviceSession,
    rejoin: Rejoin,
    rj_count: u16,
) {
    if rejoin != Rejoin::Type1 {
        state_of(old).rj_count0 = Some(rj_count);
    }
    let before = old.link.as_deref().cloned().unwrap_or_default();
    let link = if let Rejoin::Type2(_) = rejoin {
        new.rx2_frequency_hz = old.rx2_frequency_hz;
        (new.channels, new.extra_channels) = (old.channels, old.extra_channels.clone());
        new.tx_power = old.tx_power;
        new.pending =
            old.pending.iter().filter(|one| one.cid != CID_FORCE_REJOIN).cloned().collect();
        LinkState { rejoin: None, class_b_c: None, ..before }
    } else {
        let class_b =
            before.class_b.map(|state| ClassBState { dr: None, frequency_hz: 0, ..state });
        LinkState { class_b, device_mode: before.device_mode, ..LinkState::default() }
    };
    new.link = Some(Box::new(link));
}

pub(super) fn force_rejoin_request(session: &DeviceSession) -> Option<DownlinkMacCommand> {
    let ForceRejoin { rejoin_type, dr, period, max_retries } = session.rejoin().force?;
    Some(DownlinkMacCommand::ForceRejoinReq { period, max_retries, rejoin_type, data_rate: dr })
}

pub(super) fn rejoin_param_setup(
    session: &DeviceSession,
    profile: &MacProfile,
) -> Option<DownlinkMacCommand> {
    let wanted @ RejoinParams { max_time_n, max_count_n } = profile.radio.as_ref()?.rejoin?;
    let is_due = session.mac_version.is_1_1()
        && profile.supports_otaa
        && session.rejoin().params != Some(wanted);
    is_due.then_some(DownlinkMacCommand::RejoinParamSetupReq { max_time_n, max_count_n })
}

/// A device without a clock refuses the time, and still keeps to the count.
pub(super) fn settle_rejoin_params(
    _: &Region,
    session: &mut DeviceSession,
    requests: &[DownlinkMacCommand],
    commands: &[UplinkMacCommand],
) -> Option<bool> {
    commands.iter().find(|one| matches!(one, UplinkMacCommand::RejoinParamSetupAns { .. }))?;
    if let Some(&DownlinkMacCommand::RejoinParamSetupReq { max_time_n, max_count_n }) =
        requests.first()
    {
        state_of(session).params = Some(RejoinParams { max_time_n, max_count_n });
    }
    Some(true)
}
