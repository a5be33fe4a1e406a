//! Learns from a device's answer to a LinkADRReq that ADR has asked for.
//!
//! Source: LoRaWAN 1.0.4 §5.3. A device that refuses one part of the request changes nothing.

use lorawan::{LinkAdrReq, Region, UplinkMacCommand};
use planted_bugs::Bug;

use crate::region::default_channels;
use crate::{AdrOutcome, DeviceSession};

/// Reads the answers to a block of requests, whose last one is `request`.
pub(super) fn outcome_of(
    session: &DeviceSession,
    request: &LinkAdrReq,
    commands: &[UplinkMacCommand],
) -> AdrOutcome {
    let refusal = commands.iter().find_map(|command| {
        let UplinkMacCommand::LinkAdrAns { ch_mask_ack, data_rate_ack, tx_power_ack } = *command
        else {
            return None;
        };
        match (ch_mask_ack, data_rate_ack, tx_power_ack) {
            (false, _, _) => Some(AdrOutcome::MaskRefused),
            (true, _, false) => Some(AdrOutcome::PowerRefused),
            (true, false, true) => Some(AdrOutcome::DataRateRefused),
            (true, true, true) => None,
        }
    });
    // The frame that brings the answer is the first with the new settings.
    let is_applied = request.data_rate == session.dr || request.data_rate == lorawan::LINK_ADR_KEEP;
    refusal.unwrap_or(if is_applied { AdrOutcome::Accepted } else { AdrOutcome::NotApplied })
}

/// Updates the state of ADR. Returns whether a refusal has narrowed what ADR asks for next.
pub(super) fn learn(
    region: &Region,
    session: &mut DeviceSession,
    request: &LinkAdrReq,
    outcome: AdrOutcome,
) -> bool {
    let (dr, tx_power) = (session.dr, session.tx_power);
    let link = session.link.get_or_insert_default();
    let adr = &mut link.adr;
    let limits = (adr.min_tx_power, adr.max_tx_power, adr.max_dr);
    match outcome {
        AdrOutcome::Accepted => {
            adr.not_applied = 0;
            if !planted_bugs::planted(Bug::AdrKeepsHistory) {
                adr.history.clear();
            }
        }
        AdrOutcome::NotApplied => adr.not_applied = adr.not_applied.saturating_add(1),
        AdrOutcome::PowerRefused if (tx_power + 1..15).contains(&request.tx_power) => {
            adr.max_tx_power = Some(request.tx_power - 1);
        }
        // Microchip's RN2483 refuses TXPower 0.
        AdrOutcome::PowerRefused if request.tx_power < 15 => {
            adr.min_tx_power = (request.tx_power + 1).min(tx_power.max(1));
        }
        AdrOutcome::DataRateRefused if (dr + 1..15).contains(&request.data_rate) => {
            adr.max_dr = Some(request.data_rate - 1);
        }
        // The device lacks a channel that it had accepted, so all are sent again.
        AdrOutcome::MaskRefused if !region.is_fixed_plan() => {
            session.channels = default_channels(region);
            session.extra_channels.clear();
            link.rx1_frequencies_hz.clear();
        }
        AdrOutcome::MaskRefused
        | AdrOutcome::DataRateRefused
        | AdrOutcome::PowerRefused
        | AdrOutcome::Unanswered => {}
    }
    let asked = (request.data_rate, request.tx_power, request.nb_trans);
    let mut decisions = adr.decisions.iter_mut().rev();
    if let Some(one) = decisions.find(|one| (one.to.dr, one.to.tx_power, one.to.nb_trans) == asked)
    {
        one.outcome = outcome;
    }
    adr.wanted = None;
    limits != (adr.min_tx_power, adr.max_tx_power, adr.max_dr)
}
