//! Accepts the uplinks that a gateway brings late: from a slow line, or from its backlog.
//!
//! A frame that newer ones have overtaken looks like a replay, or like the restart of an ABP
//! device. But its counter was skipped, so no event has it. A frame that nothing has overtaken is
//! late only if the gateway's clock proves it. Both are proposed as late, and get no answer.

use clock::{Duration, Now, WallTime};
use lorawan::{DataFrame, DevEui, Uplink};

use super::gateway_clocks::{LATE_AFTER, ProbablyLate};
use crate::clock_reading::agree;
use crate::machine::Mac;
use crate::machine::buffer::uplink_buffer::FrameId;
use crate::machine::error::UplinkError;
use crate::machine::flow::FlowKey;
use crate::machine::receive::verify::{
    FCntPolicy, VerifiedUplink, authenticate, authenticate_among,
};
use crate::machine::views::Devices;
use crate::transition::{gap_of, repeats_for};
use crate::{AcceptUplink, Digest, UplinkReply};

/// How far behind the device's newest uplink a frame can be, in frames and in time, if nothing else
/// tells it from a recording of an earlier session, or from a restart.
const FRAMES_BEHIND_MAX: u32 = 16;
const TIME_BEHIND_MAX: Duration = Duration::from_secs(30);
/// A copy of an unconfirmed uplink needs its gateway's time before it passes for a new reading,
/// which it does after 12 s.
const SLOW_COPY_AFTER: Duration = Duration::from_secs(8);

impl Mac {
    /// Proposes the frame as late if it is. Returns whether it did.
    ///
    /// * `verified`: the result of verifying the frame as a new one.
    /// * Errors: the frame is an old copy of the device's last one.
    pub(crate) fn take_late(
        &mut self,
        now: Now,
        devices: &impl Devices,
        (frame, rx): (&DataFrame<'_>, &Uplink),
        verified: &Result<VerifiedUplink, UplinkError>,
    ) -> Result<bool, UplinkError> {
        let proven = self.clocks.proven_late(now.instant, rx).or_else(|| {
            // The same bytes can be several readings, which a deduplication window would merge.
            let uplink = verified.as_ref().ok().filter(|uplink| uplink.may_reset)?;
            let wants_answer = frame.confirmed || !uplink.mac_commands.is_empty();
            let late = self.probably_late(now, devices, rx)?;
            let is_of_backlog =
                uplink.resets || uplink.repeat && late.catches_up && !late.has_live_pace;
            (is_of_backlog || !wants_answer).then_some(late.heard)
        });
        let proven = proven.or_else(|| {
            let uplink =
                verified.as_ref().ok().filter(|uplink| uplink.repeat && !frame.confirmed)?;
            let heard = self.clocks.proven_older(now.instant, rx, SLOW_COPY_AFTER);
            heard.filter(|_| is_judged_by_time(devices, uplink.dev_eui))
        });
        let late = match (verified, proven) {
            // The cluster tells by content and time whether it has this frame.
            (Ok(one), Some(_)) if one.may_reset => Some(one.clone()),
            (Ok(one), Some(heard)) if one.repeat => {
                return Err(late_copy(now, rx, one.dev_eui, heard));
            }
            (Ok(one), Some(_)) if !one.resets => Some(one.clone()),
            (Ok(one), Some(heard)) => {
                // The first frame after a restart would have been heard after the newest one.
                let view = devices.session(one.dev_eui, one.epoch);
                let is_older = view.and_then(|view| view.session.uplink.at) > Some(heard);
                Some(one.clone()).filter(|one| is_older && is_awaited(devices, one))
            }
            (Ok(_), None) if frame.confirmed && self.clocks.proven_live(now.instant, rx) => None,
            (Ok(one), None) if one.resets && is_awaited_midway(devices, one) => Some(one.clone()),
            // A device that has restarted would repeat a confirmed frame that gets no answer.
            (Ok(one), None) => Some(one.clone()).filter(|one| {
                one.resets && !frame.confirmed && self.is_from_slow_gateway(now, devices, rx, one)
            }),
            (Err(UplinkError::FCntTooLow { .. }), _) => {
                let one =
                    authenticate(devices, self.config.net_id, frame, rx, FCntPolicy::Any).ok();
                one.filter(|one| is_awaited(devices, one) || is_just_behind(now, devices, one))
            }
            (Err(UplinkError::UnknownDevAddr { .. } | UplinkError::Mic { .. }), _) => {
                let ended = devices.ended_sessions(frame.dev_addr);
                let one = authenticate_among(devices, &ended, (frame, rx), FCntPolicy::Any).ok();
                one.filter(|one| devices.lacks_uplink(one.dev_eui, one.epoch, one.f_cnt))
            }
            (Err(_), _) => None,
        };
        let Some(late) = late else { return Ok(false) };
        let VerifiedUplink { dev_eui, epoch, f_cnt, digest, .. } = late;
        let mut accept = self.data_body(now, devices, frame, rx, late.clone()).accept;
        accept.receptions = vec![self.rx_info(now, rx, None).reception];
        let proven = proven.filter(|heard| *heard < now.wall);
        let heard = proven.or_else(|| self.claimed_time(now, devices, &accept));
        let heard = heard.map(|heard| self.gateway_times.next(heard, dev_eui));
        accept.received_at = heard.unwrap_or(accept.received_at);
        accept.digest = self.occurrence(devices, &late, frame.confirmed, accept.received_at);
        // A live frame with the same bytes is then no copy, and needs an identifier of its own.
        let dated = proven.filter(|_| is_judged_by_time(devices, dev_eui));
        let key = |digest| FlowKey::Data { dev_eui, epoch, f_cnt, digest };
        while dated.is_some() && self.flows.of_key(&key(accept.digest)).is_some() {
            accept.digest = accept.digest.next_occurrence();
        }
        self.recent.note_logged(now, &key(digest), dated.unwrap_or(now.wall), &accept.receptions);
        self.keep_late(now, &accept);
        self.unwrap_late(now, devices, rx, &accept);
        Ok(true)
    }

    fn probably_late(
        &mut self,
        now: Now,
        devices: &impl Devices,
        rx: &Uplink,
    ) -> Option<ProbablyLate> {
        self.clocks.probably_late(now, rx, devices.gateway_clock(rx.gateway)?)
    }

    /// Returns whether the gateway's clock puts a frame into the past.
    pub(crate) fn is_dated_back(&mut self, now: Now, devices: &impl Devices, rx: &Uplink) -> bool {
        self.clocks.proven_late(now.instant, rx).is_some()
            || self.probably_late(now, devices, rx).is_some()
    }

    /// Gives a frame of the first backlog after this node's start its gateway's time. The frame
    /// keeps its receive windows, because the node's own clock may be the wrong one.
    pub(crate) fn mark_if_late(
        &mut self,
        now: Now,
        devices: &impl Devices,
        rx: &Uplink,
        accept: &mut AcceptUplink,
    ) {
        // If the cluster orders a device's uplinks by time, a wrong time costs the answer.
        if let Some(late) = self.probably_late(now, devices, rx)
            && (late.catches_up || !is_judged_by_time(devices, accept.dev_eui))
        {
            accept.received_at = self.gateway_times.next(late.heard, accept.dev_eui);
            accept.late = true;
        }
    }

    /// Returns the second proposal of an uplink that was refused because another one of its device
    /// was committed first; `None` if its session has ended, and no other can take it.
    pub(crate) fn late_proposal(
        &mut self,
        now: Now,
        devices: &impl Devices,
        accept: &AcceptUplink,
        reply: &UplinkReply,
    ) -> Option<AcceptUplink> {
        let AcceptUplink { dev_eui, session_epoch, f_cnt, .. } = *accept;
        let mut accept = accept.clone();
        if *reply == UplinkReply::Gone {
            let view = devices.current_session(dev_eui).filter(|view| !view.is_disabled)?;
            let session = view.session;
            // With this flag it continues the session that a restart of the device has begun.
            accept.f_cnt_reset &= session.abp && session.uplink.last.is_some_and(|at| at < f_cnt);
            if !is_judged_by_time(devices, dev_eui)
                && !accept.f_cnt_reset
                && !devices.lacks_uplink(dev_eui, session_epoch, f_cnt)
            {
                return None;
            }
        }
        // Two live frames can also change places on their way to the log.
        let is_of_backlog = |heard: &WallTime| accept.received_at.since(*heard) > LATE_AFTER;
        if let Some(heard) = self.claimed_time(now, devices, &accept).filter(is_of_backlog) {
            accept.received_at = self.gateway_times.next(heard, dev_eui);
            // The codec has got the time of arrival as `recvTime`.
            accept.awaits_codec = accept.decoded.is_some();
        }
        Some(accept)
    }

    /// Returns the digest for an uplink that was heard at this time. A device that restarts can
    /// send the bytes of a buffered uplink again, as a new reading.
    pub(crate) fn occurrence(
        &self,
        devices: &impl Devices,
        uplink: &VerifiedUplink,
        confirmed: bool,
        heard: WallTime,
    ) -> Digest {
        let VerifiedUplink { dev_eui, epoch, f_cnt, digest, may_reset, .. } = *uplink;
        let id = FrameId { dev_eui, session_epoch: epoch, f_cnt, digest };
        if !may_reset {
            return digest;
        }
        let Some(view) = devices.session(dev_eui, epoch).filter(|view| view.session.abp) else {
            return digest;
        };
        if let Some((last, at)) = self.buffer.last_occurrence(id) {
            let (from, to) = (at.min(heard), at.max(heard));
            let is_repeat = to.since(from) < repeats_for(view.session, confirmed)
                && !self.buffer.has_between(dev_eui, from, to);
            return if is_repeat { last } else { last.next_occurrence() };
        }
        // The session does not know the uplinks that have followed its last one into the buffer.
        let committed_at = view.session.uplink.at.filter(|_| uplink.repeat);
        let is_new = committed_at.is_some_and(|at| self.buffer.has_between(dev_eui, at, heard));
        if is_new { digest.next_occurrence() } else { digest }
    }

    /// Call this when the cluster has accepted or rejected an uplink that another node proposed.
    /// An uplink in this node's buffer can have the same bytes, and be another reading.
    pub fn handle_committed_elsewhere(
        &mut self,
        devices: &impl Devices,
        accept: &AcceptUplink,
        accepted: bool,
    ) {
        let id = FrameId::of(accept);
        let Some(own) = self.buffer.get(&id) else { return };
        if agree(own.received_at, accept.received_at) || !is_judged_by_time(devices, id.dev_eui) {
            self.handle_committed(&id, accepted);
        }
    }

    /// Returns when a gateway says that it has heard an uplink, if that time is plausible.
    fn claimed_time(
        &self,
        now: Now,
        devices: &impl Devices,
        accept: &AcceptUplink,
    ) -> Option<WallTime> {
        let oldest = Duration::from_secs(devices.gap_horizon().late_max_s.into()) * 2;
        let mut claims = accept.receptions.iter().flat_map(|one| self.clocks.claims(one));
        claims.find(|heard| *heard < now.wall && now.wall.since(*heard) < oldest)
    }

    /// Refuses a join-request whose receive windows are over. It carries no reading, and an answer
    /// would make a session that the device never hears of.
    pub(crate) fn refuse_late_join(
        &self,
        now: Now,
        rx: &Uplink,
        dev_eui: DevEui,
    ) -> Result<(), UplinkError> {
        let heard = self.clocks.proven_late(now.instant, rx);
        heard.map_or(Ok(()), |heard| Err(late_copy(now, rx, dev_eui, heard)))
    }

    /// A gateway that has brought the newest frame is not behind: the device has restarted.
    fn is_from_slow_gateway(
        &self,
        now: Now,
        devices: &impl Devices,
        rx: &Uplink,
        one: &VerifiedUplink,
    ) -> bool {
        let view = devices.session(one.dev_eui, one.epoch);
        view.is_some_and(|view| self.recent.lacks_gateway(one.dev_eui, view.session, rx.gateway))
            && is_just_behind(now, devices, one)
    }
}

/// Returns whether the device can send the same bytes as several readings. The cluster tells them
/// apart by their times, so a node must not discard one for its bytes alone.
pub(crate) fn is_judged_by_time(devices: &impl Devices, dev_eui: DevEui) -> bool {
    devices.current_session(dev_eui).is_some_and(|view| view.skip_f_cnt_check)
}

fn late_copy(now: Now, rx: &Uplink, dev_eui: DevEui, heard: WallTime) -> UplinkError {
    let late_ms = u64::try_from(now.wall.since(heard).as_millis()).unwrap_or(u64::MAX);
    UplinkError::LateCopy { dev_eui, gateway: rx.gateway, late_ms }
}

/// Returns whether the frame's counter was skipped, and the time for backlogs is not over.
fn is_awaited(devices: &impl Devices, one: &VerifiedUplink) -> bool {
    let view = devices.session(one.dev_eui, one.epoch);
    let gap = view.and_then(|view| gap_of(view.session.gaps.as_deref(), one.f_cnt));
    gap.is_some_and(|gap| devices.gap_horizon().awaits_backlog(gap.at_s))
}

/// Returns whether the frame is awaited in a gap that begins far from 0. A device that has
/// restarted would have shown a lower counter first.
fn is_awaited_midway(devices: &impl Devices, one: &VerifiedUplink) -> bool {
    let view = devices.session(one.dev_eui, one.epoch);
    let gap = view.and_then(|view| gap_of(view.session.gaps.as_deref(), one.f_cnt));
    gap.is_some_and(|gap| gap.from > FRAMES_BEHIND_MAX) && is_awaited(devices, one)
}

/// Returns whether the frame's counter was skipped a moment ago.
fn is_just_behind(now: Now, devices: &impl Devices, one: &VerifiedUplink) -> bool {
    devices.session(one.dev_eui, one.epoch).is_some_and(|view| {
        let newest = view.session.uplink;
        newest.last.is_some_and(|last| last.saturating_sub(one.f_cnt) <= FRAMES_BEHIND_MAX)
            && newest.at.is_some_and(|at| now.wall.since(at) <= TIME_BEHIND_MAX)
            && gap_of(view.session.gaps.as_deref(), one.f_cnt).is_some()
    })
}
