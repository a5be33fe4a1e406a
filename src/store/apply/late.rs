//! Accepts the frames that a node has kept while the log could not decide about them.
//!
//! A late frame is accepted under the same rule as any other: once. If the log has accepted newer
//! frames of the device since, the late frame only writes its event. It then changes neither the
//! device's MAC state nor its downlink counters.

use mac::{AcceptUplink, NodeId, UplinkReply};
use sabotage::Bug;

use super::uplink::Accepted;
use super::{Decision, State};
use crate::limits::{CLEANED_HOLD_MICROS, LATE_LEVEL, RETURN_LEVEL};
use crate::model::{Device, Moment};
use crate::{Member, MemberStatus, Refusal, Reply};

impl State {
    /// The position of the log for decisions about frames; `None` below [`LATE_LEVEL`].
    pub(super) fn moment(&self) -> Option<Moment> {
        let has_gaps = self.core.feature_level >= LATE_LEVEL;
        has_gaps.then(|| Moment { index: self.core.applied, settled: self.settled() })
    }

    /// Index of the last log entry up to which no member has a waiting frame. A member that was
    /// given up or removed may return with its frames, which count for a week.
    fn settled(&self) -> u64 {
        let counts = |member: &Member| match member.cleaned_at {
            Some(at) => self.core.ticks.saturating_sub(at) <= CLEANED_HOLD_MICROS,
            None => member.is_live(),
        };
        let waited_for = self.members().filter(|(_, member)| counts(member));
        waited_for.map(|(_, member)| member.settled.unwrap_or(0)).min().unwrap_or(0)
    }

    pub(super) fn settle(&mut self, node: NodeId, index: u64) -> Decision {
        if self.core.feature_level < LATE_LEVEL {
            return Err(crate::levels::lacking(LATE_LEVEL));
        }
        let Some(member) = self.members.get(&node).filter(|member| member.is_live()) else {
            return Err(Refusal::NotFound(format!("member {}", node.0)));
        };
        // The member cannot have applied more than the log contains.
        let index = index.min(self.core.applied);
        let settled = member.settled.max(Some(index));
        self.members.insert(node, Member { settled, ..member.clone() });
        Ok(Reply::Done)
    }

    /// When a member with this status was given up or removed, in leader ticks.
    pub(super) fn cleaned_at(&self, member: &Member, status: MemberStatus) -> Option<u64> {
        let now = member.cleaned_at.unwrap_or(self.core.ticks);
        let level = self.core.feature_level;
        let is_removed = status == MemberStatus::Revoked && level >= RETURN_LEVEL;
        let counts = is_removed || status == MemberStatus::Cleaned && level >= LATE_LEVEL;
        counts.then_some(now)
    }
}

/// Finds the session that a late frame belongs to after the device has restarted its counter.
///
/// * Returns the frame under the epoch of the current session. Returns `None` if the frame belongs
///   to the session that it names.
pub(super) fn after_reset(device: &Device, uplink: &AcceptUplink) -> Option<AcceptUplink> {
    let session = device.session.as_ref().filter(|session| session.abp)?;
    let ended = device.ended_sessions.as_ref()?;
    let named = ended.iter().find(|one| one.epoch == uplink.session_epoch)?;
    let continues = uplink.late && uplink.starts_anew && named.dev_addr == session.dev_addr;
    let session_epoch = session.epoch;
    continues.then(|| AcceptUplink { session_epoch, starts_anew: false, ..uplink.clone() })
}

/// Decides about a late frame that is not the newest one of its device.
///
/// * Returns `None` if the frame must be decided like any other, because it is the newest one.
pub(super) fn accept_behind(
    device: &mut Device,
    uplink: &AcceptUplink,
    moment: Moment,
) -> Option<(UplinkReply, Option<Accepted>)> {
    let AcceptUplink { session_epoch, f_cnt, digest, .. } = *uplink;
    let spoke = |session: &&mut mac::DeviceSession| session.epoch == session_epoch;
    let current = device.session.as_mut().filter(spoke);
    let (is_new, last, dev_addr) = match current.or(device.pending_session.as_mut().filter(spoke)) {
        Some(session) => {
            let last = session.uplink.last.filter(|last| f_cnt <= *last)?;
            let is_last = f_cnt == last && session.uplink.digest == Some(digest);
            if is_last || uplink.starts_anew {
                return None;
            }
            let mut is_new = mac::transition::fill_gap(&mut session.gaps, f_cnt, moment.settled);
            if sabotage::planted(Bug::LateFramesRefused) {
                is_new = false;
            }
            (is_new, last, session.dev_addr)
        }
        None => {
            let mut ended = device.ended_sessions.iter_mut().flatten();
            let session = ended.find(|one| one.epoch == session_epoch)?;
            let is_new = session.accept(f_cnt, moment);
            (is_new, session.last.unwrap_or(f_cnt), session.dev_addr)
        }
    };
    if !is_new {
        return Some((UplinkReply::FCntTooLow { last }, None));
    }
    let reply = UplinkReply::Accepted { session_epoch, grant: None };
    Some((reply, Some(Accepted::event_only(session_epoch, dev_addr))))
}
