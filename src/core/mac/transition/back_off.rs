//! Notices that a device may have changed its radio settings by itself.
//!
//! A device that hears no downlink goes back to full power, then to slower data rates, and at last
//! to all channels (LoRaWAN 1.0.4 §4.3.1.1). Before 1.0.4, a confirmed uplink without an answer
//! also lowers the data rate (1.0.3 §18.4), and LoRaMac-node 4.4 then enables all channels. No
//! uplink says so. The server therefore states the settings again whenever they are in doubt.

use lorawan::Region;
use planted_bugs::Bug;

use super::MacOutcome;
use super::requests::CID_LINK_ADR;
use crate::region::default_channels;
use crate::{AcceptUplink, DeviceSession, Dialogue, MacProfile, MacVersion};

/// What the session said of the uplink before the one that is being accepted.
#[derive(Clone, Copy, Debug)]
pub struct PreviousUplink {
    /// FCntUp; `None` if there was no such uplink.
    pub f_cnt: Option<u32>,
    /// Data rate index.
    pub dr: u8,
    /// FCtrl.ADR.
    pub adr: bool,
}

impl PreviousUplink {
    /// Call this before [`super::accept_uplink()`].
    #[must_use]
    pub const fn of(session: &DeviceSession) -> Self {
        Self { f_cnt: session.uplink.last, dr: session.dr, adr: session.adr }
    }
}

/// Withdraws what the session can no longer be sure of. Call this between
/// [`super::apply_mac_answers()`] and [`super::note_for_adr()`], and only if the cluster's feature
/// level is 11 or higher.
pub fn note_back_off(
    session: &mut DeviceSession,
    profile: &MacProfile,
    uplink: &AcceptUplink,
    previous: PreviousUplink,
    outcome: &MacOutcome,
) {
    let last = previous.f_cnt.unwrap_or(uplink.f_cnt);
    let first = Dialogue { answered_f_cnt: last, ..Dialogue::default() };
    let mut dialogue = session.dialogue.unwrap_or(first);
    let has_gap = uplink.f_cnt > last.saturating_add(1);
    let has_slowed = uplink.dr < previous.dr && previous.f_cnt.is_some();

    if uplink.adr && !previous.adr {
        // Without the ADR bit, a device may refuse the data rate and the power of a LinkADRReq.
        session.rejected.remove(&CID_LINK_ADR);
    }
    if outcome.answers_link_adr() {
        dialogue.is_link_in_doubt = false;
    } else {
        let delay = adr_ack_delay(session);
        let has_backed_off =
            uplink.adr_ack_req && uplink.f_cnt.saturating_sub(dialogue.answered_f_cnt) >= delay;
        let is_asked = session.pending.iter().any(|request| request.cid == CID_LINK_ADR);
        if !planted_bugs::planted(Bug::BackOffIgnored) {
            if has_backed_off || uplink.f_cnt.saturating_sub(last) > delay {
                session.link.iter_mut().for_each(|link| link.adr.history.clear());
            }
            if has_backed_off || has_slowed && uplink.adr {
                dialogue.is_link_in_doubt |= assume_full_power(session);
            }
            // LinkADRAns is sent once, so it can have been in an uplink that was lost.
            dialogue.is_link_in_doubt |= is_asked && has_gap;
        }
        let has_given_up =
            uplink.confirmed && (has_slowed || has_gap) && session.mac_version < MacVersion::V1_0_4;
        if has_given_up || has_slowed && uplink.adr {
            assume_all_channels(session, profile);
        }
    }
    dialogue.is_link_in_doubt &= uplink.adr;
    if !uplink.adr_ack_req {
        dialogue.answered_f_cnt = uplink.f_cnt;
    }
    session.dialogue = Some(dialogue);
}

/// Returns whether the devices of a region can enable channels that no gateway listens on.
pub(super) fn can_enable_all_channels(region: &Region) -> bool {
    region.is_fixed_plan() && !planted_bugs::planted(Bug::MaskOfOneBank)
}

/// The number of uplinks with ADRACKReq after which the device returns to full power.
fn adr_ack_delay(session: &DeviceSession) -> u32 {
    let back_off = session.link.as_ref().and_then(|link| link.adr_back_off);
    1 << back_off.unwrap_or_default().delay_exp.min(15)
}

/// Returns whether the session had other settings than a device that has backed off.
fn assume_full_power(session: &mut DeviceSession) -> bool {
    let full = session.link.as_ref().map_or(0, |link| link.adr.min_tx_power);
    core::mem::replace(&mut session.tx_power, full) > full || session.nb_trans > 1
}

fn assume_all_channels(session: &mut DeviceSession, profile: &MacProfile) {
    if let Ok(region) = profile.region_table()
        && can_enable_all_channels(region)
    {
        session.channels = default_channels(region);
    }
}
