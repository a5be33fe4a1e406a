//! Decides when a device of class B or C is due a downlink. The proposer and `apply` run the
//! same function. All times are the log's ticks, in microseconds, which no clock change moves.
//!
//! Source: LoRaWAN 1.0.4 §15.

use clock::Duration;
use lorawan::{DeviceMode, DownlinkMacCommand, GatewayEui, MacCommand as _, UplinkMacCommand};

use super::class_b::CID_PING_SLOT_CHANNEL;
use super::plan::{ItemState, QueueItem};
use super::requests::TRIES_MAX;
use crate::{AcceptUplink, AssignedItem, ClassBCState, DeviceClass, DeviceSession, MacProfile};

/// Number of frame counters under which a confirmed item is sent before it counts as lost.
pub const CLASS_B_C_TRIES_MAX: u8 = 3;
/// Number of gateways that a session remembers.
pub(crate) const GATEWAYS_MAX: usize = 3;
/// Time from RX1 until a frame in RX2 is over.
const WINDOWS_LAST: Duration = Duration::from_secs(3);
/// Longest usual time from the commit of a downlink until it begins, with another gateway tried.
pub(crate) const BEGINS_WITHIN: Duration = Duration::from_secs(2);
/// MHDR, FHDR, FPort and MIC.
pub(crate) const OVERHEAD_LEN: usize = 13;

/// What the queue of a class C device needs next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClassBCStep {
    /// Nothing, until its queue or its session changes.
    Idle,
    /// Receive windows are open, or a downlink is under way.
    Wait(Duration),
    /// The first item can be sent.
    Send,
    /// No outcome has come for this item, which has left the server.
    TimeOut([u8; 16]),
}

/// Returns what is due at the time `ticks`.
#[must_use]
pub fn class_b_c_step(
    session: &DeviceSession,
    profile: &MacProfile,
    queue: &[QueueItem<'_>],
    ticks: u64,
) -> ClassBCStep {
    let timeout = match session.class() {
        DeviceClass::B => profile.class_b().map(|one| Duration::from_secs(one.timeout_s.into())),
        DeviceClass::A | DeviceClass::C => profile.class_c_timeout(),
    };
    let (Some(timeout), Some(state)) = (timeout, session.class_b_c()) else {
        return ClassBCStep::Idle;
    };
    if queue.is_empty() || state.gateways.is_empty() && !session.is_behind_mesh() {
        return ClassBCStep::Idle;
    }
    let in_flight = queue.iter().find(|item| item.state != ItemState::Queued);
    // Such an item has left as an answer, and only the next uplink tells its outcome.
    if in_flight.is_some() && session.is_behind_mesh() {
        return ClassBCStep::Idle;
    }
    let closed_at = after(session.uplink.ticks.unwrap_or(0), windows_last(session));
    let free_at = after(state.sent_until, in_flight.map_or(Duration::ZERO, |_| timeout));
    match (closed_at.max(free_at).saturating_sub(ticks), in_flight) {
        (0, Some(item)) => ClassBCStep::TimeOut(item.id),
        (0, None) if is_channel_in_doubt(session) => ClassBCStep::Idle,
        (0, None) => ClassBCStep::Send,
        (left, _) => ClassBCStep::Wait(Duration::from_micros(left)),
    }
}

/// Returns the time from an uplink until a frame in its RX2 is over.
pub(crate) fn windows_last(session: &DeviceSession) -> Duration {
    Duration::from_secs(session.rx1_delay_s.max(1).into()) + WINDOWS_LAST
}

/// A device moves RX2 as soon as it hears RXParamSetupReq, and only its next uplink says so.
/// In class B the same holds for PingSlotChannelReq.
#[must_use]
pub fn is_channel_in_doubt(session: &DeviceSession) -> bool {
    let mut asked = session.pending.iter().filter(|request| request.tries < TRIES_MAX);
    if session.class() == DeviceClass::B {
        return asked.any(|request| request.cid == CID_PING_SLOT_CHANNEL);
    }
    asked.flat_map(|request| DownlinkMacCommand::walk(&request.bytes)).any(|command| {
        matches!(command, Ok(DownlinkMacCommand::RxParamSetupReq { rx2_dr, freq_hz, .. })
            if (rx2_dr, freq_hz) != (session.rx2_dr, session.rx2_frequency_hz))
    })
}

fn after(ticks: u64, time: Duration) -> u64 {
    ticks.saturating_add(u64::try_from(time.as_micros()).unwrap_or(u64::MAX))
}

/// Remembers the gateways of an accepted uplink, the best first.
pub fn note_gateways(session: &mut DeviceSession, profile: &MacProfile, uplink: &AcceptUplink) {
    let is_class_b = session.class() == DeviceClass::B;
    session.note_mesh(&uplink.receptions);
    let direct = uplink.receptions.iter().filter(|one| one.is_direct());
    let usable = direct.filter(|one| !is_class_b || one.true_gps_time().is_some());
    // Behind the mesh the device keeps its class without a gateway, so that it is shown as waiting.
    let is_reachable = match is_class_b {
        true => usable.clone().next().is_some() || session.is_behind_mesh(),
        false => is_class_c(session, profile),
    };
    if !is_reachable {
        session.link.iter_mut().for_each(|link| link.class_b_c = None);
        return;
    }
    let link = session.link.get_or_insert_default();
    let gateways = &mut link.class_b_c.get_or_insert_default().gateways;
    gateways.clear();
    for reception in usable {
        if gateways.len() < GATEWAYS_MAX && !gateways.contains(&reception.gateway) {
            gateways.push(reception.gateway);
        }
    }
}

/// A LoRaWAN 1.1 device joins in class A, and announces class C (LoRaWAN 1.1 §18.1).
pub(crate) fn is_class_c(session: &DeviceSession, profile: &MacProfile) -> bool {
    let mode = session.link.as_ref().and_then(|link| link.device_mode);
    let by_default = session.abp || !session.mac_version.is_1_1();
    profile.class_c_timeout().is_some() && mode.map_or(by_default, |mode| mode == DeviceClass::C)
}

/// Records the DeviceModeInd of an accepted uplink.
pub fn note_device_mode(session: &mut DeviceSession, commands: &[UplinkMacCommand]) {
    for command in commands {
        let UplinkMacCommand::DeviceModeInd { mode } = command else { continue };
        let class = if *mode == DeviceMode::ClassC { DeviceClass::C } else { DeviceClass::A };
        session.link.get_or_insert_default().device_mode = Some(class);
    }
}

/// Stops using a gateway that could not keep the time of a ping slot, until the next uplink.
/// Returns whether it was the last one.
pub fn note_gps_lost(session: &mut DeviceSession, gateway: GatewayEui) -> bool {
    let Some(link) = &mut session.link else { return false };
    link.class_b_c.iter_mut().for_each(|state| state.gateways.retain(|one| *one != gateway));
    link.class_b_c.take_if(|state| state.gateways.is_empty()).is_some()
}

/// A device that has asked to join no longer listens in this session, until an uplink shows it.
pub fn forget_gateways(session: &mut DeviceSession) {
    state_of(session).into_iter().for_each(|state| state.gateways.clear());
}

/// Records that an item was assigned to a downlink with the counter `f_cnt_down`.
pub fn note_assigned(
    session: &mut DeviceSession,
    profile: &MacProfile,
    (item, f_cnt_down): (&AssignedItem, Option<u32>),
    ticks: u64,
) {
    let airtime = class_b_c_airtime(session, profile, item.data.len());
    if let Some(state) = state_of(session) {
        state.sent_until = after(ticks, BEGINS_WITHIN + airtime);
        state.f_cnt_down = f_cnt_down;
    }
}

/// Time on air of a payload in a ping slot, or with the parameters of RX2.
pub(crate) fn class_b_c_airtime(
    session: &DeviceSession,
    profile: &MacProfile,
    len: usize,
) -> Duration {
    let class_b = session.class_b().filter(|state| state.is_active);
    let modulation = profile.region_table().ok().and_then(|region| {
        region.modulation(class_b.map_or(session.rx2_dr, |state| state.dr_in(region)))
    });
    let len = u8::try_from(len + OVERHEAD_LEN).unwrap_or(u8::MAX);
    modulation.map_or(Duration::ZERO, |modulation| lorawan::airtime(modulation, len, false))
}

fn state_of(session: &mut DeviceSession) -> Option<&mut ClassBCState> {
    session.link.as_mut()?.class_b_c.as_mut()
}
