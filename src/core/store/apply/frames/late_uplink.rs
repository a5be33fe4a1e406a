//! Accepts late uplinks. A late uplink is one that has waited in a gateway's backlog, or that a
//! node buffered on disk while the cluster was unable to commit it.
//!
//! Like any other uplink, a late uplink is accepted at most once. A late uplink might be committed
//! after newer uplinks from the same device. An out-of-order uplink produces an event, but changes
//! neither the device's MAC state nor its downlink frame counters.

use lorawan::{DevAddr, MacCommand as _, UplinkMacCommand};
use mac::transition::{DeviceStatus, fill_gap, gap_of};
use mac::{AcceptUplink, DeviceSession, NodeId, UplinkReply};
use planted_bugs::Bug;

use super::uplink::Accepted;
use crate::apply::ApplyResult;
use crate::legacy::OldRule;
use crate::limits::{CLEANED_GRACE_MICROS, LATE_DEFAULT_S};
use crate::model::{Device, GapHorizon};
use crate::{Feature, Member, MemberStatus, Refusal, Reply, State};

/// Without [`Feature::Backlogs`], this takes the place of [`LATE_DEFAULT_S`].
const OLD_LATE_DEFAULT_S: u32 = 86_400;

impl State {
    /// Returns for how long the cluster waits for an uplink that has left a gap in its device's
    /// frame counters.
    pub fn gap_horizon(&self) -> GapHorizon {
        GapHorizon {
            index: self.core.applied,
            settled: self.settled(),
            clock_s: u32::try_from(self.core.ticks / 1_000_000).unwrap_or(u32::MAX),
            late_max_s: self.late_max_s(),
            may_repeat: false,
            has_local_joins: !self.is_under(OldRule::NoLocalJoins),
            keeps_backlogs: self.supports(Feature::Backlogs),
        }
    }

    /// [`Self::gap_horizon`], or `None` under [`OldRule::NoGaps`].
    pub(crate) fn horizon_if_gaps(&self) -> Option<GapHorizon> {
        (!self.is_under(OldRule::NoGaps)).then(|| self.gap_horizon())
    }

    /// Returns for how many seconds a gateway may bring an uplink that newer ones have overtaken.
    pub fn late_max_s(&self) -> u32 {
        let chosen = self.core.settings.as_ref().and_then(|settings| settings.late_max_s);
        let default =
            if self.supports(Feature::Backlogs) { LATE_DEFAULT_S } else { OLD_LATE_DEFAULT_S };
        if self.is_under(OldRule::NoGatewayBacklogs) { 0 } else { chosen.unwrap_or(default) }
    }

    /// Finds the ended sessions with this address whose uplinks a gateway may still bring.
    pub fn ended_sessions_by_addr(
        &self,
        dev_addr: DevAddr,
    ) -> impl Iterator<Item = (&Device, &DeviceSession)> {
        self.devices_at(dev_addr).flat_map(move |device| {
            let ended = device.sessions.ended().iter().filter(move |one| one.dev_addr == dev_addr);
            ended.filter_map(move |one| Some((device, one.awaited(self.gap_horizon())?)))
        })
    }

    /// Returns the index up to which no member can have an uplink that the log lacks. Each member
    /// reports its last applied index when its inbox is empty. One that was cleaned or removed can
    /// still come back with its inbox, so its report counts for as long as a gateway's backlog is
    /// awaited, and at least for a week.
    fn settled(&self) -> u64 {
        let late_max_s = if self.supports(Feature::Backlogs) { self.late_max_s() } else { 0 };
        let grace = CLEANED_GRACE_MICROS.max(u64::from(late_max_s) * 1_000_000);
        let counts = |member: &Member| match member.cleaned_at {
            // Its successor has taken over its report.
            Some(_) if member.is_in_memory() && !member.is_live() => false,
            Some(at) => self.core.ticks.saturating_sub(at) <= grace,
            None => member.is_live(),
        };
        let waited_for = self.members().filter(|(_, member)| counts(member));
        waited_for.map(|(_, member)| member.settled.unwrap_or(0)).min().unwrap_or(0)
    }

    pub(crate) fn settle(&mut self, node: NodeId, index: u64) -> ApplyResult {
        let Some(member) = self.members.get(&node).filter(|member| member.is_live()) else {
            return Err(Refusal::NotFound(format!("member {}", node.0)));
        };
        // Clamp the reported index, because a member cannot have applied more entries than the Raft
        // log contains.
        let index = index.min(self.core.applied);
        let settled = member.settled.max(Some(index));
        self.members.insert(node, Member { settled, ..member.clone() });
        Ok(Reply::Done)
    }

    /// Returns the time at which the cluster gave up on the member, either by removing it or by
    /// setting its status to `Cleaned`. A member becomes `Cleaned` after a long absence. Call this
    /// method when a member's status changes, and pass the new status as `status`. Store the result
    /// in the member's `cleaned_at` field. The time is measured on the cluster's monotonic clock.
    pub(crate) fn cleaned_at(&self, member: &Member, status: MemberStatus) -> Option<u64> {
        let now = member.cleaned_at.unwrap_or(self.core.ticks);
        let is_out = matches!(status, MemberStatus::Cleaned | MemberStatus::Revoked);
        (is_out && !self.is_under(OldRule::NoGaps)).then_some(now)
    }
}

/// Handles a buffered uplink from an ABP device that has reset its frame counter. The cluster might
/// have started a new session for the device while the uplink was buffered. In that case, the
/// buffered uplink is labelled with a session that has ended.
///
/// * Returns a copy of the uplink, relabelled with the device's current session. Returns `None` if
///   the uplink can be processed unchanged.
pub(super) fn after_reset(device: &Device, uplink: &AcceptUplink) -> Option<AcceptUplink> {
    let session = device.sessions.current().filter(|session| session.abp)?;
    let named = device.sessions.get_ended(uplink.session_epoch)?;
    let continues = uplink.late && uplink.f_cnt_reset && named.dev_addr == session.dev_addr;
    let session_epoch = session.epoch;
    continues.then(|| AcceptUplink { session_epoch, f_cnt_reset: false, ..uplink.clone() })
}

/// Processes a buffered uplink that is older than the device's last accepted uplink. The older
/// uplink is accepted only if its frame counter was skipped earlier.
///
/// * Returns `None` if the uplink is not out of order after all, for example if it is the device's
///   newest uplink. The caller must then process the uplink in the normal way.
pub(super) fn accept_behind(
    device: &mut Device,
    uplink: &AcceptUplink,
    horizon: GapHorizon,
) -> Option<(UplinkReply, Option<Accepted>)> {
    let AcceptUplink { session_epoch, f_cnt, digest, .. } = *uplink;
    let since = |gaps: &Option<Vec<_>>| gap_of(gaps.as_deref(), f_cnt).map(|gap| gap.since);
    let (is_new, last, dev_addr, gap) = match device.sessions.get_mut(session_epoch) {
        Some(session) => {
            let last = session.uplink.last.filter(|last| f_cnt <= *last)?;
            let is_last = f_cnt == last && session.uplink.digest == Some(digest);
            if is_last || uplink.f_cnt_reset {
                return None;
            }
            let gap = since(&session.gaps);
            let mut is_new = fill_gap(&mut session.gaps, f_cnt, horizon.settled);
            if planted_bugs::planted(Bug::LateFramesRefused) {
                is_new = false;
            }
            (is_new, last, session.dev_addr, gap)
        }
        None => {
            let mut ended = device.sessions.ended_mut().iter_mut();
            let session = ended.find(|one| one.epoch == session_epoch)?;
            let gap = since(&session.gaps);
            let is_new = session.accept(f_cnt, horizon);
            (is_new, session.last.unwrap_or(f_cnt), session.dev_addr, gap)
        }
    };
    if !is_new {
        return Some((UplinkReply::FCntTooLow { last }, None));
    }
    let reply = UplinkReply::Accepted { session_epoch, range: None };
    let lost = -i32::from(f_cnt < last);
    let mut accepted = Accepted::event_only(session_epoch, dev_addr, lost);
    if horizon.keeps_backlogs {
        (accepted.gap, accepted.status) = (gap, status_in(uplink));
    }
    Some((reply, Some(accepted)))
}

fn status_in(uplink: &AcceptUplink) -> Option<DeviceStatus> {
    UplinkMacCommand::walk(&uplink.mac_commands).map_while(Result::ok).find_map(|command| {
        let UplinkMacCommand::DevStatusAns { battery, margin_db } = command else { return None };
        Some(DeviceStatus { battery, margin_db })
    })
}
