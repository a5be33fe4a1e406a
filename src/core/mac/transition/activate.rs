//! Creates sessions: after a join, for an ABP device, and from an import.

use lorawan::{DevAddr, Region, UnknownRegion};

use super::f_cnt_range::raise_next;
use crate::region::{default_channels, extra_channels};
use crate::{
    AcceptJoin, ChannelSet, DeviceSession, DownlinkCounter, MacProfile, MacVersion, Sealed,
    SessionEpoch, UplinkCounter,
};

/// The parameters for creating a session without a join-request. The session either belongs to an
/// ABP device or is imported from another server.
#[derive(Clone, Debug)]
pub struct AbpActivation {
    /// The device's address.
    pub dev_addr: DevAddr,
    /// The LoRaWAN version that the device speaks.
    pub mac_version: MacVersion,
    /// The encrypted session keys of the device.
    pub keys: Sealed,
    /// The FCntUp that the server expects next, which is one more than the last FCntUp received.
    pub f_cnt_up: u32,
    /// The next NFCntDown. In LoRaWAN 1.0.4 and earlier, NFCntDown is the only downlink counter.
    pub n_f_cnt_down: u32,
    /// The next AFCntDown (LoRaWAN 1.1).
    pub a_f_cnt_down: u32,
    /// The RECEIVE_DELAY1 with which the device starts, in seconds; `None` for the standard's 1 s.
    pub rx1_delay_s: Option<u8>,
    /// The RX1 data rate offset with which the device starts; `None` for 0.
    pub rx1_dr_offset: Option<u8>,
    /// The RX2 data rate with which the device starts; `None` for the region's default.
    pub rx2_dr: Option<u8>,
    /// The RX2 frequency with which the device starts, in hertz; `None` for the region's default.
    pub rx2_frequency_hz: Option<u32>,
    /// The channels with which the device starts; `None` for the region's default.
    pub channels: Option<ChannelSet>,
}

/// Creates the session of a device that has just joined.
///
/// * `epoch`: the new session's sequence number, which must be higher than any that the device has
///   had before.
/// * On a fixed channel plan, the server initially assumes that the device uses all channels,
///   because the device might have ignored the CFList. Only the answer to a LinkADRReq proves which
///   channels the device uses. If the server assumed that the device had applied the CFList, it
///   would never send a LinkADRReq. The device might then keep using channels that no gateway
///   listens on.
/// * Errors: [`UnknownRegion`], when this version of Tern does not know the profile's region.
pub fn activate_join(
    join: &AcceptJoin,
    profile: &MacProfile,
    epoch: SessionEpoch,
) -> Result<DeviceSession, UnknownRegion> {
    let region = profile.region_table()?;
    let mut session = blank(region, join.dev_addr, join.mac_version, join.keys.clone());
    session.epoch = epoch;
    session.rx1_delay_s = join.rx1_delay_s.clamp(1, 15);
    session.rx1_dr_offset = join.rx1_dr_offset;
    session.rx2_dr = join.rx2_dr;
    session.dr = join.dr;
    session.join_server = join.outside.as_ref().and_then(|outside| outside.context.clone());
    for (index, channel) in
        extra_channels(region, &join.extra_channels_hz, crate::EXTRA_CHANNELS_MAX)
    {
        session.extra_channels.insert(index, channel);
        session.channels.insert(index);
    }
    Ok(session)
}

/// Creates the session of an ABP device. The session's `epoch` field is set later, by [`install`].
///
/// * Errors: [`UnknownRegion`], when this version of Tern does not know the profile's region.
pub fn activate_abp(
    activation: AbpActivation,
    profile: &MacProfile,
) -> Result<DeviceSession, UnknownRegion> {
    let region = profile.region_table()?;
    let AbpActivation { dev_addr, mac_version, keys, .. } = activation;
    let from = |next| DownlinkCounter { next, reported: next, ..DownlinkCounter::default() };
    let mut session = blank(region, dev_addr, mac_version, keys);
    session.abp = true;
    session.uplink =
        UplinkCounter { last: activation.f_cnt_up.checked_sub(1), ..UplinkCounter::default() };
    session.n_f_cnt_down = from(activation.n_f_cnt_down);
    session.a_f_cnt_down = from(activation.a_f_cnt_down);
    session.rx1_delay_s = activation.rx1_delay_s.unwrap_or(1).clamp(1, 15);
    session.rx1_dr_offset = activation.rx1_dr_offset.unwrap_or(0);
    session.rx2_dr = activation.rx2_dr.unwrap_or(session.rx2_dr);
    session.rx2_frequency_hz = activation.rx2_frequency_hz.unwrap_or(session.rx2_frequency_hz);
    session.channels = activation.channels.unwrap_or(session.channels);
    Ok(session)
}

/// Initialises `session` so that it can replace the device's current session. The session is given
/// `epoch`, a number that distinguishes it from the device's earlier sessions. Initially, no node
/// has any downlink frame counters reserved in the new session. The session starts with a downlink
/// counter value that was never used with the same keys.
///
/// * `earlier`: the device's previous sessions, which `session` replaces. The session keys are
///   encrypted and cannot be compared here. The function assumes that sessions with the same
///   DevAddr have the same keys. If the keys are in fact different, some downlink frame counters
///   are skipped unnecessarily, which is harmless. Reusing a counter with the same keys would break
///   the encryption (invariant S1).
#[must_use]
pub fn install<'a>(
    mut session: DeviceSession,
    epoch: SessionEpoch,
    earlier: impl IntoIterator<Item = &'a DeviceSession>,
) -> DeviceSession {
    session.epoch = epoch;
    for counter in [&mut session.n_f_cnt_down, &mut session.a_f_cnt_down] {
        (counter.range, counter.skipped) = (None, None);
    }
    (session.traffic, session.gaps) = (None, None);
    for old in earlier.into_iter().filter(|old| old.dev_addr == session.dev_addr) {
        for (counter, old) in [
            (&mut session.n_f_cnt_down, &old.n_f_cnt_down),
            (&mut session.a_f_cnt_down, &old.a_f_cnt_down),
        ] {
            raise_next(counter, old.next);
            counter.owner_epoch = counter.owner_epoch.max(old.owner_epoch);
        }
    }
    session
}

fn blank(
    region: &Region,
    dev_addr: DevAddr,
    mac_version: MacVersion,
    keys: Sealed,
) -> DeviceSession {
    DeviceSession {
        epoch: SessionEpoch::default(),
        dev_addr,
        mac_version,
        keys,
        uplink: UplinkCounter::default(),
        n_f_cnt_down: DownlinkCounter::default(),
        a_f_cnt_down: DownlinkCounter::default(),
        rx1_delay_s: 1,
        rx1_dr_offset: 0,
        rx2_dr: region.rx2_dr,
        rx2_frequency_hz: region.rx2_frequency_hz,
        channels: default_channels(region),
        extra_channels: std::collections::BTreeMap::new(),
        dr: 0,
        tx_power: 0,
        nb_trans: 1,
        adr: false,
        pending: Vec::new(),
        rejected: std::collections::BTreeMap::new(),
        status_requested_at: None,
        abp: false,
        traffic: None,
        item_for: None,
        gaps: None,
        boot_windows: None,
        dialogue: None,
        link: None,
        join_server: None,
    }
}
