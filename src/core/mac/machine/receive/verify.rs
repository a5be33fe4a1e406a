//! Finds the device that sent a frame. A DevAddr is not unique, so the MIC is checked with the keys
//! of every session that uses the frame's DevAddr. A frame carries only the low 16 bits of the
//! frame counter, so each session is tried with several guesses for the full counter.
//!
//! Source: LoRaWAN 1.0.4 §4.3.1.5 and §4.4.

use bytes::Bytes;
use lorawan::{
    DataFrame, DevEui, Direction, Frame, GatewayEui, MicContext, NetId, Region, SessionCiphers,
    Signed, Uplink, fcnt_candidates,
};
use planted_bugs::Bug;

use super::mic_1_1::low_half;
use super::mic_budget::is_crowded;
use crate::machine::error::{UplinkError, WrongPlan};
use crate::machine::views::{Devices, GatewayAccess, JoinView, SessionView};
use crate::relay::relay_of;
use crate::transition::{FCntVerdict, classify};
use crate::{DevAddrPrefix, Digest, JoinServerContext, SessionEpoch};

/// A data frame whose MIC is correct.
#[derive(Clone, Debug)]
pub(crate) struct VerifiedUplink {
    pub(crate) dev_eui: DevEui,
    pub(crate) epoch: SessionEpoch,
    pub(crate) f_cnt: u32,
    pub(crate) digest: Digest,
    pub(crate) region: &'static Region,
    pub(crate) dr: u8,
    /// Centre of the uplink channel, in hertz.
    pub(crate) frequency_hz: u32,
    /// Whether the frame repeats the last frame of its session.
    pub(crate) repeat: bool,
    /// Whether the device seems to have restarted its frame counter.
    pub(crate) resets: bool,
    /// Whether the device is allowed to restart its frame counter.
    pub(crate) may_reset: bool,
    /// The ACK bit, unless ConfFCnt shows that it means an earlier downlink.
    pub(crate) ack: bool,
    /// Application payload, decrypted if this node has the AppSKey.
    pub(crate) data: Bytes,
    /// Decrypted MAC commands of the frame.
    pub(crate) mac_commands: Bytes,
    /// See [`crate::AcceptUplink::join_server`].
    pub(crate) join_server: Option<Box<JoinServerContext>>,
}

/// Whether to reject a frame whose counter is lower than the last accepted counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FCntPolicy {
    /// Rejects a frame whose counter is too low. This is the normal check for a frame that has just
    /// arrived.
    New,
    /// Accepts a frame even if its counter is below the last accepted counter. A buffered frame
    /// needs this relaxed check, because the cluster might have accepted newer frames in the
    /// meantime.
    Any,
}

/// Finds the session that a data frame belongs to, and the full frame counter.
pub(crate) fn authenticate(
    devices: &impl Devices,
    net_id: NetId,
    frame: &DataFrame<'_>,
    rx: &Uplink,
    counters: FCntPolicy,
) -> Result<VerifiedUplink, UplinkError> {
    let dev_addr = frame.dev_addr;
    let mut sessions = devices.sessions(dev_addr);
    if sessions.is_empty() {
        let ours =
            DevAddrPrefix::of(net_id).contains(dev_addr) || devices.prefix_of(dev_addr).is_some();
        return Err(UplinkError::UnknownDevAddr { dev_addr, ours });
    }
    if is_crowded(sessions.len()) {
        // The sender is most likely the device whose last counter is just below the frame's.
        let last = |view: &SessionView<'_>| low_half(view.session.uplink.last.unwrap_or(0));
        sessions.sort_by_cached_key(|view| frame.fcnt.wrapping_sub(last(view)));
    }
    if planted_bugs::planted(Bug::DevAddrTakenAsUnique) {
        sessions.truncate(1);
    }
    authenticate_among(devices, &sessions, (frame, rx), counters)
}

/// Returns false if the MIC of a reception rules out a session that is in use. At a crowded
/// address, that costs much less than to verify it.
pub fn may_be_of(devices: &impl Devices, session: (DevEui, SessionEpoch), rx: &Uplink) -> bool {
    let Ok(Frame::Data(frame)) = Frame::parse(&rx.phy_payload) else { return false };
    let Some(view) = devices.session(session.0, session.1) else { return true };
    let verified = authenticate_among(devices, &[view], (&frame, rx), FCntPolicy::Any);
    !matches!(verified, Err(UplinkError::Mic { .. }))
}

/// Like [`authenticate`], with these sessions.
pub(crate) fn authenticate_among(
    devices: &impl Devices,
    sessions: &[SessionView<'_>],
    (frame, rx): (&DataFrame<'_>, &Uplink),
    counters: FCntPolicy,
) -> Result<VerifiedUplink, UplinkError> {
    let mut closed = None;
    for view in sessions {
        match verify_with(devices, view, frame, rx) {
            Ok(Some(opened)) => {
                check_gateway(devices, rx.gateway, view.dev_eui)?;
                return check_f_cnt(view, frame, rx, counters, opened);
            }
            Ok(None) => {}
            Err(error) => closed = Some(error),
        }
    }
    let one = sessions.first().filter(|view| sessions.iter().all(|s| s.dev_eui == view.dev_eui));
    let dev_eui = one.map(|view| view.dev_eui);
    Err(closed.unwrap_or(UplinkError::Mic { dev_addr: frame.dev_addr, dev_eui }))
}

/// The content of a frame whose MIC is valid.
struct Opened {
    f_cnt: u32,
    ack: bool,
    mac_commands: Bytes,
    data: Bytes,
}

/// Returns the frame's counter, MAC commands and payload, if the MIC is valid for this session.
fn verify_with(
    devices: &impl Devices,
    view: &SessionView<'_>,
    frame: &DataFrame<'_>,
    rx: &Uplink,
) -> Result<Option<Opened>, UplinkError> {
    let (dev_eui, session) = (view.dev_eui, view.session);
    let keys = devices.keys(dev_eui, session).ok_or(UplinkError::KeysUnavailable { dev_eui })?;
    let keys = if is_forwarding(view, frame) { keys.for_relay_port() } else { keys };
    let ciphers = keys.ciphers(session.mac_version);
    let context = MicContext::default();
    let mut candidates = candidates(session.uplink.last, frame.fcnt);
    // The frame may be older than a restart, or an old frame may have been taken for one.
    if view.skip_f_cnt_check
        && let Some(before) = devices.f_cnt_before_reset(dev_eui)
    {
        candidates.extend(self::candidates(Some(before), frame.fcnt));
    }
    let mut verified = match &ciphers {
        SessionCiphers::V1_1(keys) => {
            super::mic_1_1::verify(devices, view, keys, (frame, rx), &candidates)?
        }
        SessionCiphers::V1_0 { .. } => candidates
            .iter()
            .find(|f| ciphers.verify(frame, **f, context))
            .map(|f_cnt| (*f_cnt, frame.fctrl.ack)),
    };
    if planted_bugs::planted(Bug::MicUnchecked) {
        verified = verified.or(candidates.first().map(|f_cnt| (*f_cnt, frame.fctrl.ack)));
    }
    let Some((f_cnt, ack)) = verified else {
        return Ok(None);
    };
    let opened = ciphers.open(frame, f_cnt);
    if frame.f_port == Some(0) {
        return Ok(Some(Opened {
            f_cnt,
            ack,
            mac_commands: opened.payload.into(),
            data: Bytes::new(),
        }));
    }
    let data = match keys.app_s {
        Some(_) => opened.payload.into(),
        None => Bytes::copy_from_slice(frame.frm_payload),
    };
    Ok(Some(Opened { f_cnt, ack, mac_commands: opened.f_opts.into(), data }))
}

fn is_forwarding(view: &SessionView<'_>, frame: &DataFrame<'_>) -> bool {
    frame.f_port == Some(lorawan::RELAY_F_PORT) && view.profile.is_relay()
}

/// Refuses a frame that a gateway has heard itself, if its device counts only through relays.
fn check_way(profile: &crate::MacProfile, dev_eui: DevEui, rx: &Uplink) -> Result<(), UplinkError> {
    let is_ignored = profile.is_relay_only() && relay_of(rx).is_none();
    if is_ignored { Err(UplinkError::RelayOnly { dev_eui }) } else { Ok(()) }
}

/// Returns the possible 32-bit values of the 16-bit frame counter, most likely first. A frame
/// carries only the lower 16 bits, so the upper 16 bits must be guessed. The first guess is that
/// the frame counter has the same upper 16 bits as the last accepted counter. The second guess is
/// 65,536 higher than the first, in case the 16-bit counter has rolled over. The third guess for
/// the counter is 65,536 lower than the first, in case an old frame arrives after the 16-bit
/// counter has rolled over. The last guess sets the upper 16 bits to zero, in case the device has
/// restarted and reset its frame counter.
fn candidates(last: Option<u32>, wire: u16) -> Vec<u32> {
    let same_half = last.unwrap_or(0) & 0xFFFF_0000 | u32::from(wire);
    if planted_bugs::planted(Bug::UpperHalfFrozen) {
        return vec![same_half];
    }
    let new = fcnt_candidates(last, wire).unwrap_or([same_half; 2]);
    let mut all = new.to_vec();
    all.extend(same_half.checked_sub(0x1_0000));
    all.push(wire.into());
    all.dedup();
    all
}

/// Checks whether an authenticated frame's FCnt is acceptable for the device's session.
fn check_f_cnt(
    view: &SessionView<'_>,
    frame: &DataFrame<'_>,
    rx: &Uplink,
    counters: FCntPolicy,
    Opened { f_cnt, ack, mac_commands, data }: Opened,
) -> Result<VerifiedUplink, UplinkError> {
    let (dev_eui, session) = (view.dev_eui, view.session);
    if view.is_disabled {
        return Err(UplinkError::Disabled { dev_eui });
    }
    check_way(view.profile, dev_eui, rx)?;
    let digest = Digest::of(frame.mtype(), frame.f_port, frame.frm_payload);
    // The session's last uplink may be a later occurrence of these bytes.
    let is_last =
        |last: &Digest| session.uplink.last == Some(f_cnt) && last.content() == digest.content();
    let digest = session.uplink.digest.filter(is_last).unwrap_or(digest);
    let (repeat, resets) = match classify(session, view.skip_f_cnt_check, f_cnt, digest) {
        FCntVerdict::New => (false, false),
        FCntVerdict::Reset => (false, true),
        FCntVerdict::Repeat => (true, false),
        FCntVerdict::TooLow { .. } if counters == FCntPolicy::Any => (false, false),
        FCntVerdict::Conflict => return Err(UplinkError::FCntConflict { dev_eui, f_cnt }),
        FCntVerdict::TooLow { last } => {
            return Err(UplinkError::FCntTooLow { dev_eui, f_cnt, last });
        }
        FCntVerdict::GapTooLarge { last } => {
            return Err(UplinkError::FCntGap { dev_eui, f_cnt, last });
        }
    };
    let region = region_of(dev_eui, view.profile)?;
    let dr = match dr_of(region, rx) {
        // A gateway with a foreign plan also has foreign data rates. The reading still counts.
        Err(_) if !region.is_uplink_frequency(rx.frequency_hz) => session.dr,
        known => known?,
    };
    let epoch = session.epoch;
    let extra =
        session.extra_channels.iter().map(|(index, channel)| (*index, channel.frequency_hz));
    let frequency_hz = region.channel_centre(rx.frequency_hz, extra);
    Ok(VerifiedUplink {
        dev_eui,
        epoch,
        f_cnt,
        digest,
        region,
        dr,
        frequency_hz,
        repeat,
        resets,
        may_reset: view.skip_f_cnt_check,
        ack,
        data,
        mac_commands,
        join_server: session.join_server.clone().filter(|_| !is_forwarding(view, frame)),
    })
}

/// Refuses a reception by a gateway that is private to another tenant than the device's, or by a
/// roaming partner if the device may not roam.
pub(super) fn check_gateway(
    devices: &impl Devices,
    gateway: GatewayEui,
    dev_eui: DevEui,
) -> Result<(), UplinkError> {
    match devices.access(gateway, dev_eui) {
        GatewayAccess::None if devices.is_of_partner(gateway) => {
            Err(UplinkError::RoamingNotAllowed { dev_eui })
        }
        GatewayAccess::None => Err(UplinkError::PrivateGateway { gateway }),
        GatewayAccess::Both | GatewayAccess::UplinksOnly => Ok(()),
    }
}

/// Finds the table of regional parameters for a device.
pub(crate) fn region_of(
    dev_eui: DevEui,
    profile: &crate::MacProfile,
) -> Result<&'static Region, UplinkError> {
    let unknown = |_| UplinkError::Region { dev_eui, region: profile.region.clone() };
    profile.region_table().map_err(unknown)
}

fn dr_of(region: &Region, rx: &Uplink) -> Result<u8, UplinkError> {
    let modulation = rx.modulation;
    let unknown = || UplinkError::DataRate { modulation, region: region.name.into() };
    region.dr_of(modulation, Direction::Up).ok_or_else(unknown)
}

/// Checks a join-request's device, key, MIC and nonce before the node proposes the activation to
/// the cluster. If a join server has the key, that server will check the MIC.
///
/// * Returns the device's region, the data rate index of the join-request, and the centre of its
///   channel in hertz.
pub(super) fn verify_join(
    devices: &impl Devices,
    signed: &Signed<'_, lorawan::JoinRequest>,
    rx: &Uplink,
) -> Result<(&'static Region, u8, u32), UplinkError> {
    let lorawan::JoinRequest { join_eui, dev_eui, dev_nonce } = signed.fields;
    let Some(view) = devices.join(dev_eui) else {
        let registered = dev_eui.reversed();
        return Err(if registered != dev_eui && devices.join(registered).is_some() {
            UplinkError::DevEuiReversed { dev_eui, registered }
        } else {
            UplinkError::UnknownDevEui { dev_eui, join_eui }
        });
    };
    match &view.nwk_key {
        Some(key) if !signed.verify(&key.into()) => return Err(UplinkError::JoinMic { dev_eui }),
        None if !devices.has_join_server(dev_eui, join_eui) => {
            return Err(UplinkError::NoRootKey { dev_eui });
        }
        Some(_) | None => {}
    }
    let is_used = devices.is_nonce_used(dev_eui, join_eui, dev_nonce);
    let replay = is_used.then_some(UplinkError::DevNonceUsed { dev_eui, dev_nonce });
    admit_join(devices, &view, (dev_eui, join_eui), replay, rx)
}

/// The checks of [`verify_join`] that follow the MIC. Rejoin-requests pass them, too.
pub(crate) fn admit_join(
    devices: &impl Devices,
    view: &JoinView<'_>,
    (dev_eui, join_eui): (DevEui, lorawan::JoinEui),
    replay: Option<UplinkError>,
    rx: &Uplink,
) -> Result<(&'static Region, u8, u32), UplinkError> {
    let JoinView { profile, is_disabled, join_eui: wanted, .. } = *view;
    check_gateway(devices, rx.gateway, dev_eui)?;
    if is_disabled {
        return Err(UplinkError::Disabled { dev_eui });
    }
    check_way(profile, dev_eui, rx)?;
    if !profile.supports_otaa {
        return Err(UplinkError::JoinNotAllowed { dev_eui });
    }
    if let Some(registered) = wanted.filter(|wanted| *wanted != join_eui) {
        return Err(UplinkError::JoinEui { dev_eui, seen: join_eui, registered });
    }
    replay.map_or(Ok(()), Err)?;
    let region = region_of(dev_eui, profile)?;
    if !region.is_in_band(rx.frequency_hz) {
        let (gateway, frequency_hz) = (rx.gateway, rx.frequency_hz);
        let report = WrongPlan { gateway, frequency_hz, region: region.name };
        return Err(UplinkError::JoinOutOfBand { dev_eui, report });
    }
    Ok((region, dr_of(region, rx)?, region.channel_centre(rx.frequency_hz, [])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reading_of_sixteen_bits_is_tried_likely_ones_first() {
        assert_eq!(candidates(None, 5), [5, 0x1_0005, 5]);
        assert_eq!(candidates(Some(7), 5), [5, 0x1_0005, 5]);
        assert_eq!(candidates(Some(0x2_0003), 0xFFFF), [0x2_FFFF, 0x3_FFFF, 0x1_FFFF, 0xFFFF]);
        let end = 0xFFFF_FFF0;
        assert_eq!(candidates(Some(end), 0xFFEF), [0xFFFF_FFEF, 0xFFFE_FFEF, 0xFFEF]);
    }
}
