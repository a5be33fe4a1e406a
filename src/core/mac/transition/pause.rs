//! Pauses the MAC requests that lead nowhere, and resumes them.
//!
//! A request that a device ignores or refuses costs air time in every downlink. But the cause can
//! pass: a backhaul is repaired, a profile is corrected. So the request pauses for 64 uplinks, and
//! for twice as many each further time. After a pause it gets only a few tries.

use clock::WallTime;
use lorawan::{MacCommand as _, UplinkMacCommand};
use minicbor::{Decode, Encode};
use planted_bugs::Bug;

use super::ADR_NOT_APPLIED_MAX;
use super::requests::{CID_LINK_ADR, REJECTIONS_MAX, TRIES_MAX, is_wanted, never_gives_up};
use crate::{AcceptUplink, CidSet, DeviceSession, MacProfile};

/// Length of the first pause, in uplinks.
const PAUSE_MIN: u32 = 64;
/// The longest pause has 4,096 uplinks.
const DOUBLINGS_MAX: u8 = 6;
const TRIES_AFTER_PAUSE: u8 = 3;

/// Why a request pauses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum PauseCause {
    /// The device has not answered it.
    #[n(0)]
    Unanswered,
    /// The device has refused it.
    #[n(1)]
    Refused,
    /// The device accepts a data rate, and uses another.
    #[n(2)]
    DataRateIgnored,
    /// The device accepts a channel mask, and uses other channels.
    #[n(3)]
    MaskIgnored,
}

/// A request whose pause begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Pause {
    /// The identifier of the request.
    #[n(0)]
    pub cid: u8,
    /// Why it pauses.
    #[n(1)]
    pub cause: PauseCause,
    /// After how many uplinks it is sent again.
    #[n(2)]
    pub uplinks: u32,
}

impl core::fmt::Display for Pause {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let why = match self.cause {
            PauseCause::Unanswered => "the device does not answer it",
            PauseCause::Refused => "the device refuses it",
            PauseCause::DataRateIgnored => "the device accepts a data rate, but does not use it",
            PauseCause::MaskIgnored => {
                "the device accepts the channel mask, but uses other channels"
            }
        };
        let name = super::request_name(self.cid).unwrap_or("A MAC request");
        write!(f, "{name} pauses for {} uplinks: {why}", self.uplinks)
    }
}

/// Returns whether a device repeats this answer until it hears a downlink. Source: LoRaWAN 1.0.4
/// §5.5 to §5.8 and §12.3; `IsSticky` in LoRaMac-node's `LoRaMacCommands.c`.
pub(crate) fn is_sticky(command: UplinkMacCommand) -> bool {
    matches!(
        command,
        UplinkMacCommand::RxParamSetupAns { .. }
            | UplinkMacCommand::RxTimingSetupAns
            | UplinkMacCommand::DlChannelAns { .. }
            | UplinkMacCommand::PingSlotChannelAns { .. }
    ) || command == UplinkMacCommand::TxParamSetupAns
        && !planted_bugs::planted(Bug::TxParamAnsUnanswered)
}

/// Decides which requests may follow an accepted uplink, and returns those whose pause begins. Call
/// this after [`super::steer()`]. It does nothing unless the session has a [`crate::Dialogue`].
pub fn review_requests(
    session: &mut DeviceSession,
    profile: &MacProfile,
    uplink: &AcceptUplink,
    commands: &[UplinkMacCommand],
    now: WallTime,
) -> Vec<Pause> {
    let Some(mut dialogue) = session.dialogue else { return Vec::new() };
    dialogue.sticky = CidSet::default();
    for command in commands.iter().filter(|command| is_sticky(**command)) {
        dialogue.sticky.insert(command.cid());
    }
    let pending = session.pending.iter().filter(|one| is_wanted(session, profile, one.cid, now));
    session.pending = pending.cloned().collect();

    // More is left than any pause has if the device's counter has begun anew.
    let left = dialogue.resumes_at.saturating_sub(uplink.f_cnt);
    let is_over = !dialogue.paused.is_empty() && !(1..=PAUSE_MIN << DOUBLINGS_MAX).contains(&left);
    if is_over && never_gives_up(session) {
        dialogue.paused = CidSet::default();
        resume(session);
    }
    let mut pauses = Vec::new();
    for (cid, cause) in exhausted(session) {
        if dialogue.paused.is_empty() {
            let uplinks = PAUSE_MIN << dialogue.pauses.min(DOUBLINGS_MAX);
            dialogue.resumes_at = uplink.f_cnt.saturating_add(uplinks);
            dialogue.pauses = dialogue.pauses.saturating_add(1);
        } else if dialogue.paused.contains(cid) {
            continue;
        }
        dialogue.paused.insert(cid);
        pauses.push(Pause {
            cid,
            cause,
            uplinks: dialogue.resumes_at.saturating_sub(uplink.f_cnt),
        });
    }
    // The device has heard none of the tries, and gets a downlink anyway.
    if uplink.adr_ack_req {
        leave_tries(session, 1);
    }
    session.dialogue = Some(dialogue);
    pauses
}

fn exhausted(session: &DeviceSession) -> Vec<(u8, PauseCause)> {
    let unanswered = session.pending.iter().filter(|request| request.tries >= TRIES_MAX);
    let refused = session.rejected.iter().filter(|(_, times)| **times >= REJECTIONS_MAX);
    let ignored = session.link.iter().flat_map(|link| {
        [
            (link.adr.not_applied, PauseCause::DataRateIgnored),
            (link.masks_ignored, PauseCause::MaskIgnored),
        ]
    });
    let ignored = ignored.filter(|(times, _)| *times >= ADR_NOT_APPLIED_MAX);
    unanswered
        .map(|request| (request.cid, PauseCause::Unanswered))
        .chain(refused.map(|(cid, _)| (*cid, PauseCause::Refused)))
        .chain(ignored.map(|(_, cause)| (CID_LINK_ADR, cause)))
        .collect()
}

fn leave_tries(session: &mut DeviceSession, tries: u8) {
    for request in &mut session.pending {
        request.tries = request.tries.min(TRIES_MAX - tries);
    }
}

fn resume(session: &mut DeviceSession) {
    leave_tries(session, TRIES_AFTER_PAUSE);
    session.rejected.values_mut().for_each(|times| *times = (*times).min(REJECTIONS_MAX - 1));
    if let Some(link) = &mut session.link {
        link.adr.not_applied = link.adr.not_applied.min(ADR_NOT_APPLIED_MAX - 1);
        // The mask goes out after the next uplink on another channel, which counts as one more.
        link.masks_ignored = link.masks_ignored.min(ADR_NOT_APPLIED_MAX - 2);
    }
}
