//! Adaptive data rate: from a device's latest uplinks to the data rate, power and NbTrans that it
//! shall use. The data rate is only raised; a device that is not heard lowers it by itself.
//!
//! Source: Semtech, "LoRaWAN - simple rate adaptation recommended algorithm" (2016), with the table
//! for NbTrans of chirpstack/chirpstack, `chirpstack/src/adr/default.rs`.

use clock::WallTime;
use lorawan::{Modulation, Region};

use super::requests::{CID_LINK_ADR, REJECTIONS_MAX};
use crate::{
    AcceptUplink, AdrDecision, AdrOutcome, AdrSample, AdrSettings, AdrState, DeviceSession,
    LinkSettings, MacProfile,
};

/// Number of uplinks in a full history.
pub const ADR_HISTORY_MAX: u8 = 20;
/// ADR leaves a device alone that has accepted a data rate this often without using it.
pub const ADR_NOT_APPLIED_MAX: u8 = 3;
const DECISIONS_MAX: usize = 8;
/// The spare SNR that pays for one step of data rate or power.
const STEP_DDB: i32 = 30;

/// The minimum SNR at which a receiver can decode this modulation, in tenths of a decibel. Source:
/// Semtech SX1276 datasheet §4.1.1.2.
pub(crate) fn required_snr_ddb(modulation: Modulation) -> i32 {
    match modulation {
        Modulation::Lora { spreading_factor, .. } => 100 - 25 * i32::from(spreading_factor),
        Modulation::Fsk { .. } | Modulation::LrFhss { .. } => 0,
    }
}

impl DeviceSession {
    /// Returns whether the device has refused LinkADRReq so often that the request pauses.
    #[must_use]
    pub fn refuses_link_adr(&self) -> bool {
        self.rejected.get(&CID_LINK_ADR) >= Some(&REJECTIONS_MAX)
    }
}

/// Adds an accepted uplink to the history. Call this after [`super::apply_mac_answers()`].
///
/// * `dr_before`: the data rate of the session's previous uplink.
/// * `is_answer`: whether the uplink accepts a LinkADRReq, which explains another data rate.
pub fn note_for_adr(
    session: &mut DeviceSession,
    profile: &MacProfile,
    uplink: &AcceptUplink,
    (dr_before, is_answer): (u8, bool),
) {
    let is_steered = profile.adr().is_some() && uplink.adr;
    if !is_steered {
        if let Some(link) = &mut session.link {
            (link.adr.history, link.adr.wanted) = (Vec::new(), None);
        }
        return;
    }
    let adr = &mut session.link.get_or_insert_default().adr;
    if uplink.dr != dr_before {
        adr.history.clear();
    }
    // A device that backs off returns to full power first (LoRaWAN 1.0.4 §4.3.1.1).
    if uplink.dr < dr_before && !is_answer {
        session.tx_power = adr.min_tx_power;
    }
    // The device has not heard the earlier tries, so they do not count.
    if uplink.adr_ack_req && session.dialogue.is_none() {
        let requests = session.pending.iter_mut().filter(|pending| pending.cid == CID_LINK_ADR);
        requests.for_each(|pending| pending.tries = 0);
    }
    let snr = uplink.receptions.iter().filter_map(crate::Reception::device_snr_ddb).max();
    let Some(snr_ddb) = snr.filter(|_| !uplink.late) else { return };
    if let Some((last, repeats)) = adr.history.last_mut().zip(uplink.repeats) {
        last.missed = session.nb_trans.saturating_sub(1).saturating_sub(repeats);
    }
    if adr.history.len() >= usize::from(ADR_HISTORY_MAX) {
        adr.history.remove(0);
    }
    adr.history.push(AdrSample { f_cnt: uplink.f_cnt, snr_ddb, missed: 0 });
}

/// Decides what the next LinkADRReq asks for. Call this after [`note_for_adr()`].
pub fn steer(session: &mut DeviceSession, profile: &MacProfile, now: WallTime) {
    let (Some(settings), Ok(region)) = (profile.adr(), profile.region_table()) else { return };
    let DeviceSession { dr, tx_power, nb_trans, .. } = *session;
    let from = LinkSettings { dr, tx_power, nb_trans };
    let has_refused = session.refuses_link_adr();
    let Some(adr) = session.link.as_mut().map(|link| &mut link.adr) else { return };
    let is_given_up = has_refused || adr.not_applied >= ADR_NOT_APPLIED_MAX;
    let min_dr = settings.min_dr.max(region.min_dr(profile.tx_params().uplink_dwell_time));
    let max_dr = settings.max_dr.map(|max_dr| max_dr.max(min_dr));
    let decision = decide(region, &AdrSettings { min_dr, max_dr, ..settings }, adr, from, now);
    let decision = decision.filter(|_| !is_given_up);
    let wanted = decision.map(|decision| decision.to);
    if let Some(decision) = decision.filter(|_| wanted != adr.wanted) {
        if adr.decisions.len() >= DECISIONS_MAX {
            adr.decisions.remove(0);
        }
        adr.decisions.push(decision);
    }
    adr.wanted = wanted;
}

/// Returns the change that the history calls for.
fn decide(
    region: &Region,
    settings: &AdrSettings,
    adr: &AdrState,
    from: LinkSettings,
    at: WallTime,
) -> Option<AdrDecision> {
    let uplinks = u8::try_from(adr.history.len()).unwrap_or(ADR_HISTORY_MAX);
    let best_ddb = adr.history.iter().map(|sample| sample.snr_ddb).max()?;
    if uplinks < settings.min_history {
        return None;
    }
    let is_full = uplinks == ADR_HISTORY_MAX;
    let needed_ddb = required_snr_ddb(region.modulation(from.dr)?);
    let spare_ddb = i32::from(best_ddb) - needed_ddb - 10 * i32::from(settings.margin_db);
    let max_dr =
        [settings.max_dr, adr.max_dr].into_iter().flatten().fold(region.adr_max_dr, u8::min);
    let last_power = u8::try_from(region.tx_power_steps_db.len().saturating_sub(1)).unwrap_or(0);
    let max_power = adr.max_tx_power.map_or(last_power, |max| max.min(last_power));
    let mut to = from;
    for _ in 0..spare_ddb / STEP_DDB {
        if to.dr < max_dr {
            to.dr += 1;
        } else if to.tx_power < max_power {
            to.tx_power += 1;
        }
    }
    // More power needs a full history, so that a few weak frames do not undo a step.
    if is_full {
        let steps = u8::try_from((-spare_ddb / STEP_DDB).max(0)).unwrap_or(u8::MAX);
        to.tx_power = to.tx_power.saturating_sub(steps);
    }
    to.dr = to.dr.max(settings.min_dr).min(max_dr);
    let loss_percent = loss_percent(&adr.history, from.nb_trans);
    let nb_trans = if is_full { nb_trans_for(loss_percent, from.nb_trans) } else { from.nb_trans };
    to.nb_trans = nb_trans.max(settings.min_nb_trans).min(settings.max_nb_trans);
    if to == from {
        return None;
    }
    to.tx_power = to.tx_power.min(max_power).max(adr.min_tx_power);
    let spare_ddb = i16::try_from(spare_ddb).unwrap_or(0);
    let outcome = AdrOutcome::Unanswered;
    (to != from).then_some(AdrDecision { at, from, to, uplinks, spare_ddb, loss_percent, outcome })
}

/// The share of transmissions that were missed. Counting frames instead would let repeats hide the
/// loss that made them necessary, and NbTrans would swing.
fn loss_percent(history: &[AdrSample], nb_trans: u8) -> u8 {
    let (Some(first), Some(last)) = (history.first(), history.last()) else { return 0 };
    let frames = u64::from(last.f_cnt.saturating_sub(first.f_cnt)) + 1;
    let each = u64::from(nb_trans.max(1));
    let missed: u64 = history.iter().map(|sample| u64::from(sample.missed)).sum();
    let lost = frames.saturating_sub(history.len() as u64) * each + missed;
    u8::try_from(lost * 100 / (frames * each)).unwrap_or(100)
}

fn nb_trans_for(loss_percent: u8, now: u8) -> u8 {
    let by_current = match loss_percent {
        0..5 => [1, 1, 2],
        5..10 => [1, 2, 3],
        10..30 => [2, 3, 3],
        _ => [3, 3, 3],
    };
    by_current[usize::from(now.clamp(1, 3) - 1)]
}
