//! Accepts the uplinks of a device with `skipFCntCheck`, whose frame counter says nothing certain.
//!
//! The device may restart many times while its uplinks wait in buffers and backlogs. So every
//! uplink is accepted unless [`RecentUplinks`] has it. Only the newest one changes the session.

use std::sync::Arc;

use lorawan::DevAddr;
use mac::transition::{gap_of, is_past_repeats_at, repeats_for};
use mac::{AcceptUplink, DeviceSession, SessionEpoch, UplinkReply};
use planted_bugs::Bug;

use super::late_uplink::accept_behind;
use super::uplink::{Accepted, FrameTime, accept, apply_uplink};
use crate::model::{Device, DeviceProfile, GapHorizon, RecentUplinks};

/// Takes the place of [`apply_uplink`].
pub(super) fn apply_unchecked(
    device: &mut Device,
    profile: &Arc<DeviceProfile>,
    uplink: &AcceptUplink,
    time: &FrameTime,
    horizon: GapHorizon,
) -> (UplinkReply, Option<Accepted>) {
    if let Some(refusal) = refuse_copy(device, uplink, time) {
        return (refusal, None);
    }
    let mut recent = device.recent_uplinks.take().unwrap_or_default();
    let epoch_before = device.sessions.current().map(|session| session.epoch);
    let f_cnt_before = device.sessions.current().and_then(|session| session.uplink.last);
    let activates = device.sessions.awaits_uplink(uplink.session_epoch);
    let (reply, accepted) =
        if uplink.late && !activates && !planted_bugs::planted(Bug::ReusedFCntRefused) {
            accept_late(device, &recent, profile, uplink, time, horizon)
        } else {
            if let Some(session) = device.sessions.current_mut()
                && is_same_bytes_anew(session, &recent, uplink, time)
            {
                session.uplink.digest = None;
            }
            apply_uplink(device, profile, uplink, time)
        };
    if accepted.is_some() {
        recent.note_uplink(uplink, time.heard_at, horizon);
    }
    if let Some((before, session)) = epoch_before.zip(device.sessions.current())
        && before != session.epoch
        && !activates
    {
        recent.note_reset(before, f_cnt_before, session);
    }
    // A refused first uplink leaves the device as it was.
    device.recent_uplinks = Some(recent).filter(|one| **one != RecentUplinks::default());
    (reply, accepted)
}

/// Refuses a copy of an accepted uplink, unless it is one of the last and may still get an answer.
fn refuse_copy(device: &Device, uplink: &AcceptUplink, time: &FrameTime) -> Option<UplinkReply> {
    let session = device.sessions.current()?;
    // The first uplink after an activation is new, also if an earlier session had the same keys.
    if session.uplink.at.is_none() && session.epoch == uplink.session_epoch {
        return None;
    }
    let last = session.uplink.last.unwrap_or(uplink.f_cnt);
    let is_last = last == uplink.f_cnt && session.uplink.digest == Some(uplink.digest);
    let recent = device.recent_uplinks.as_ref().filter(|_| uplink.late || !is_last)?;
    let is_copy = recent.has(uplink, time.heard_at, repeats_for(session, uplink.confirmed));
    is_copy.then_some(UplinkReply::FCntTooLow { last })
}

/// Returns whether an uplink with the bytes of the last one is a new reading, by the clocks of both
/// its node and the cluster.
fn is_same_bytes_anew(
    session: &DeviceSession,
    recent: &RecentUplinks,
    uplink: &AcceptUplink,
    time: &FrameTime,
) -> bool {
    uplink.f_cnt_reset
        && session.epoch == uplink.session_epoch
        && session.uplink.last == Some(uplink.f_cnt)
        && is_past_repeats_at(session, uplink.confirmed, time.now)
        && !recent.has(uplink, time.heard_at, repeats_for(session, uplink.confirmed))
}

/// Accepts a late uplink that is no copy, unless nothing is known of its session.
fn accept_late(
    device: &mut Device,
    recent: &RecentUplinks,
    profile: &Arc<DeviceProfile>,
    uplink: &AcceptUplink,
    time: &FrameTime,
    horizon: GapHorizon,
) -> (UplinkReply, Option<Accepted>) {
    let after_resets = recent.after_resets(uplink.session_epoch);
    let Some(dev_addr) =
        address_of(device, uplink.session_epoch).or(after_resets.map(|(_, dev_addr)| dev_addr))
    else {
        return (UplinkReply::Gone, None);
    };
    let session_epoch = after_resets.map_or(uplink.session_epoch, |(epoch, _)| epoch);
    let is_overtaken = recent.has_newer(uplink.received_at, time.heard_at, time.now);
    let is_newest = !is_overtaken && !was_skipped(device, uplink);
    let goes_on = |session: &&mut DeviceSession| {
        session.epoch == session_epoch && session.dev_addr == dev_addr
    };
    if is_newest && let Some(session) = device.sessions.current_mut().filter(goes_on) {
        // It is no retransmission, also if it has the bytes of the last uplink.
        session.uplink.digest = None;
        // The time for its own retransmissions has begun at its reception.
        let age_us = u64::try_from(time.now.since(uplink.received_at).as_micros());
        let ticks = time.ticks.map(|ticks| ticks.saturating_sub(age_us.unwrap_or(u64::MAX)));
        let uplink = AcceptUplink { session_epoch, ..uplink.clone() };
        return accept(device, profile, &uplink, &FrameTime { ticks, ..*time });
    }
    let behind = AcceptUplink { f_cnt_reset: false, ..uplink.clone() };
    if let Some((reply, Some(accepted))) = accept_behind(device, &behind, horizon) {
        return (reply, Some(accepted));
    }
    // An epoch of its own gives the event an ID that no uplink with the same bytes has.
    let session_epoch = device.sessions.draw_epoch();
    let reply = UplinkReply::Accepted { session_epoch, range: None };
    (reply, Some(Accepted::event_only(session_epoch, dev_addr, 0)))
}

/// Returns the address of the current session, or of an ended one, that has this epoch.
fn address_of(device: &Device, epoch: SessionEpoch) -> Option<DevAddr> {
    let current = device.sessions.current().into_iter().map(|one| (one.epoch, one.dev_addr));
    let ended = device.sessions.ended().iter().map(|one| (one.epoch, one.dev_addr));
    current.chain(ended).find_map(|(known, dev_addr)| (known == epoch).then_some(dev_addr))
}

/// Returns whether the session that has verified the uplink has skipped its counter.
fn was_skipped(device: &Device, uplink: &AcceptUplink) -> bool {
    let current = device.sessions.current().into_iter().map(|one| (one.epoch, &one.gaps));
    let ended = device.sessions.ended().iter().map(|one| (one.epoch, &one.gaps));
    current.chain(ended).any(|(epoch, gaps)| {
        epoch == uplink.session_epoch && gap_of(gaps.as_deref(), uplink.f_cnt).is_some()
    })
}
