//! Describes for people what ADR, TxParamSetupReq and rejoins have done in a session.

use mac::transition::ADR_NOT_APPLIED_MAX;
use mac::{AdrDecision, AdrOutcome, DeviceSession, MacProfile};

use crate::wire;

pub(super) fn adr_status(session: &DeviceSession, profile: &MacProfile) -> String {
    let Some(settings) = profile.adr() else { return "Off in the device profile".into() };
    let adr = session.link.as_ref().map(|link| &link.adr);
    let (uplinks, needed) = (adr.map_or(0, |adr| adr.history.len()), settings.min_history);
    if session.uplink.at.is_some() && !session.adr {
        "The device does not set the ADR bit".into()
    } else if adr.is_some_and(|adr| adr.not_applied >= ADR_NOT_APPLIED_MAX) {
        format!("{}: the device accepts a data rate, but does not use it", stopped(session))
    } else if session.refuses_link_adr() {
        format!("{}: the device refuses LinkADRReq", stopped(session))
    } else if adr.is_some_and(|adr| adr.wanted.is_some()) {
        "Waiting for the device to accept a change".into()
    } else if uplinks < usize::from(needed) {
        format!("Collecting uplinks: {uplinks} of {needed}")
    } else {
        format!("Nothing to change after {uplinks} uplinks")
    }
}

fn stopped(session: &DeviceSession) -> String {
    let paused = session.dialogue.filter(|dialogue| !dialogue.paused.is_empty());
    paused.map_or_else(|| "Stopped".into(), |one| format!("Stopped until FCnt {}", one.resumes_at))
}

pub(super) fn adr_decisions(session: &DeviceSession) -> Vec<wire::AdrDecision> {
    let all = session.link.iter().flat_map(|link| &link.adr.decisions);
    all.rev().map(decision_to_wire).collect()
}

fn decision_to_wire(one: &AdrDecision) -> wire::AdrDecision {
    let AdrDecision { at, from, to, uplinks, spare_ddb, loss_percent, outcome } = *one;
    let parts = [
        ("DR", from.dr, to.dr),
        ("TXPower ", from.tx_power, to.tx_power),
        ("NbTrans ", from.nb_trans, to.nb_trans),
    ];
    let changed = parts.into_iter().filter(|(_, from, to)| from != to);
    let changes: Vec<_> = changed.map(|(of, from, to)| format!("{of}{from} to {of}{to}")).collect();
    let (db, side) =
        (f32::from(spare_ddb).abs() / 10.0, if spare_ddb < 0 { "below" } else { "above" });
    let outcome = match outcome {
        AdrOutcome::Unanswered => "UNANSWERED",
        AdrOutcome::Accepted => "ACCEPTED",
        AdrOutcome::MaskRefused => "MASK_REFUSED",
        AdrOutcome::DataRateRefused => "DATA_RATE_REFUSED",
        AdrOutcome::PowerRefused => "POWER_REFUSED",
        AdrOutcome::NotApplied => "NOT_APPLIED",
    };
    wire::AdrDecision {
        time: Some(at),
        dr: to.dr,
        tx_power_index: to.tx_power,
        nb_trans: to.nb_trans,
        change: changes.join(", "),
        reason: format!(
            "the best SNR of {uplinks} uplinks is {db:.1} dB {side} the margin, and \
             {loss_percent} % of the transmissions were lost"
        ),
        outcome: outcome.to_owned(),
    }
}

pub(super) fn tx_params(session: &DeviceSession, profile: &MacProfile) -> String {
    if !profile.region_table().is_ok_and(|region| region.tx_param_setup) {
        return String::new();
    }
    let Some(params) = session.link.as_ref().and_then(|link| link.tx_params) else {
        return "Not confirmed: downlinks last at most 400 ms".into();
    };
    let limit = |is_on| if is_on { "400 ms" } else { "none" };
    let (up, down) = (limit(params.uplink_dwell_time), limit(params.downlink_dwell_time));
    let eirp_dbm = params.max_eirp_dbm.unwrap_or_default();
    format!("Dwell time up: {up}, down: {down}; at most {eirp_dbm} dBm EIRP")
}

pub(super) fn rejoin_status(session: &DeviceSession) -> String {
    if !session.mac_version.is_1_1() {
        return String::new();
    }
    match (session.rejoin().force, session.rejoin().params) {
        (Some(force), _) => format!("Asked for a rejoin-request of type {}", force.rejoin_type),
        (None, Some(params)) => {
            let seconds = 1_024_u32 << params.max_time_n.min(15);
            format!("Every {seconds} s or {} uplinks", 16_u32 << params.max_count_n.min(15))
        }
        (None, None) => "None asked for".into(),
    }
}
