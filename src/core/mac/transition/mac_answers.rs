//! Applies the MAC answers of a device to its session. Answers to MAC requests that are no longer
//! pending are ignored. A device repeats some MAC answers in every uplink until it receives a
//! downlink.

use clock::WallTime;
use lorawan::{
    ChannelMask, DownlinkMacCommand, LINK_ADR_KEEP, LinkAdrReq, MacCommand as _, Region,
    UplinkMacCommand,
};

use super::channel_plan::after;
use super::class_b::{CID_PING_SLOT_CHANNEL, settle_ping_slot_channel};
use super::link_adr::{learn, outcome_of};
use super::rejoin::{CID_REJOIN_PARAM_SETUP, settle_rejoin_params};
use super::relay;
use super::requests::{
    CID_ADR_PARAM_SETUP, CID_DL_CHANNEL, CID_DUTY_CYCLE, CID_LINK_ADR, CID_NEW_CHANNEL,
    CID_RX_PARAM_SETUP, CID_RX_TIMING_SETUP, CID_TX_PARAM_SETUP,
};
use crate::{
    AdrBackOff, AdrOutcome, DeviceSession, ExtraChannel, MacProfile, MacVersion, TxParams,
};

/// The content of a DevStatusAns, which the server publishes as a `status` event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeviceStatus {
    /// Battery level: 0 for external power, 1..=254 for the charge of the battery, 255 for unknown.
    pub battery: u8,
    /// SNR at which the device received the last DevStatusReq, in dB, -32..=31.
    pub margin_db: i8,
}

impl DeviceStatus {
    /// Returns whether the device runs on external power.
    #[must_use]
    pub const fn has_external_power(self) -> bool {
        self.battery == 0
    }

    /// Charge of the battery in percent; `None` on external power, or if the device does not know
    /// the charge.
    #[must_use]
    pub fn battery_percent(self) -> Option<f32> {
        (1..=254).contains(&self.battery).then(|| f32::from(self.battery) / 254.0 * 100.0)
    }
}

/// The effect of the MAC commands in one uplink.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MacOutcome {
    /// The device's status, if the uplink reported it. The caller publishes the device's status as
    /// a `status` event.
    pub status: Option<DeviceStatus>,
    /// CIDs of the MAC requests that the device has accepted.
    pub accepted: Vec<u8>,
    /// CIDs of the MAC requests that the device has refused.
    pub rejected: Vec<u8>,
    /// What became of a LinkADRReq of ADR, if the uplink answers one.
    pub adr: Option<AdrOutcome>,
}

impl MacOutcome {
    /// Returns whether the device has accepted a LinkADRReq.
    #[must_use]
    pub fn accepts_link_adr(&self) -> bool {
        self.accepted.contains(&CID_LINK_ADR)
    }

    /// Returns whether the device has accepted or refused a LinkADRReq.
    pub(super) fn answers_link_adr(&self) -> bool {
        self.adr.is_some() || self.accepts_link_adr() || self.rejected.contains(&CID_LINK_ADR)
    }
}

/// Applies the MAC answers of one accepted uplink to the session.
///
/// * `commands`: the MAC commands of FOpts or FPort 0, in order. An answer without a pending
///   request is ignored, unless it is a DevStatusAns.
/// * `now`: the cluster's replicated wall-clock time.
pub fn apply_mac_answers(
    session: &mut DeviceSession,
    profile: &MacProfile,
    commands: &[UplinkMacCommand],
    now: WallTime,
) -> MacOutcome {
    let mut outcome = MacOutcome::default();
    for command in commands {
        if let UplinkMacCommand::DevStatusAns { battery, margin_db } = *command {
            outcome.status = Some(DeviceStatus { battery, margin_db });
            // A device can send a DevStatusAns before this server has requested one. An unsolicited
            // DevStatusAns makes an immediate DevStatusReq unnecessary.
            session.status_requested_at.get_or_insert(now);
        }
    }
    let Ok(region) = profile.region_table() else { return outcome };
    if profile.radio.is_some() && !session.pending.is_empty() {
        session.link.get_or_insert_default();
    }
    let settlers: [(u8, AnswerHandler); 10] = [
        (CID_LINK_ADR, settle_link_adr),
        (CID_RX_PARAM_SETUP, settle_rx_param),
        (CID_NEW_CHANNEL, settle_new_channels),
        (CID_RX_TIMING_SETUP, settle_rx_timing),
        (CID_TX_PARAM_SETUP, settle_tx_param),
        (CID_DL_CHANNEL, settle_dl_channels),
        (CID_DUTY_CYCLE, settle_duty_cycle),
        (CID_ADR_PARAM_SETUP, settle_adr_param),
        (CID_PING_SLOT_CHANNEL, settle_ping_slot_channel),
        (CID_REJOIN_PARAM_SETUP, settle_rejoin_params),
    ];
    let of_relays = relay::CID_RELAY_CONF..=relay::CID_CONFIGURE_FWD_LIMIT;
    let of_relays = of_relays.map(|cid| -> (u8, AnswerHandler) { (cid, relay::settle) });
    for (cid, settle) in settlers.into_iter().chain(of_relays) {
        let Some(at) = session.pending.iter().position(|pending| pending.cid == cid) else {
            continue;
        };
        let block = &session.pending[at].bytes;
        let requests: Vec<_> = DownlinkMacCommand::walk(block).map_while(Result::ok).collect();
        let before = (session.tx_power, session.nb_trans);
        let Some(taken) = settle(region, session, &requests, commands) else { continue };
        session.pending.remove(at);
        if let Some(DownlinkMacCommand::LinkAdrReq(request)) = requests.last()
            && profile.adr().is_some()
            && session.adr
        {
            let adr = *outcome.adr.insert(outcome_of(session, request, commands));
            if adr == AdrOutcome::NotApplied {
                (session.tx_power, session.nb_trans) = before;
            }
            if learn(region, session, request, adr) {
                continue;
            }
        }
        if taken {
            if profile.radio.is_some() {
                session.rejected.remove(&cid);
            }
            outcome.accepted.push(cid);
        } else {
            let times = session.rejected.entry(cid).or_insert(0);
            *times = times.saturating_add(1);
            outcome.rejected.push(cid);
        }
    }
    outcome
}

/// Updates the session according to how the device answered one pending MAC request. Returns
/// whether the device has accepted the request, or `None` if the device has not answered it.
type AnswerHandler =
    fn(&Region, &mut DeviceSession, &[DownlinkMacCommand], &[UplinkMacCommand]) -> Option<bool>;

fn settle_link_adr(
    region: &Region,
    session: &mut DeviceSession,
    requests: &[DownlinkMacCommand],
    commands: &[UplinkMacCommand],
) -> Option<bool> {
    // With ADR off, a LoRaWAN 1.0.4 device chooses its own data rate. In that case, a LinkADRAns
    // counts as a success as long as it acknowledges the channel mask.
    let mask_suffices = session.mac_version.link_adr_keeps() && !session.adr;
    let verdicts: Vec<bool> = commands
        .iter()
        .filter_map(|command| {
            let UplinkMacCommand::LinkAdrAns { ch_mask_ack, data_rate_ack, tx_power_ack } = command
            else {
                return None;
            };
            Some(*ch_mask_ack && (mask_suffices || *data_rate_ack && *tx_power_ack))
        })
        .collect();
    if verdicts.is_empty() {
        return None;
    }
    let atomic = session.mac_version >= MacVersion::V1_0_2;
    let all = verdicts.iter().all(|taken| *taken);
    for (at, request) in requests.iter().enumerate() {
        let DownlinkMacCommand::LinkAdrReq(request) = request else { continue };
        let taken = if atomic { all } else { verdicts.get(at).copied().unwrap_or(false) };
        if taken {
            adopt_link_adr(region, session, request);
        }
    }
    Some(all)
}

fn adopt_link_adr(region: &Region, session: &mut DeviceSession, request: &LinkAdrReq) {
    let LinkAdrReq { ch_mask, ch_mask_cntl, .. } = *request;
    let mask = ChannelMask { ch_mask, ch_mask_cntl };
    // In a region with dynamic channels, the server's mask is that of the session.
    if region.is_fixed_plan() || session.link.is_none() {
        session.channels = after(region, session.channels, mask);
    }
    if request.tx_power != LINK_ADR_KEEP {
        session.tx_power = request.tx_power;
    }
    if request.nb_trans != 0 {
        session.nb_trans = request.nb_trans;
    }
}

fn settle_rx_param(
    _: &Region,
    session: &mut DeviceSession,
    requests: &[DownlinkMacCommand],
    commands: &[UplinkMacCommand],
) -> Option<bool> {
    let taken = commands.iter().find_map(|command| {
        let UplinkMacCommand::RxParamSetupAns { channel_ack, rx2_dr_ack, rx1_dr_offset_ack } =
            command
        else {
            return None;
        };
        Some(*channel_ack && *rx2_dr_ack && *rx1_dr_offset_ack)
    })?;
    if let Some(DownlinkMacCommand::RxParamSetupReq { rx1_dr_offset, rx2_dr, freq_hz }) =
        requests.first()
        && taken
    {
        session.rx1_dr_offset = *rx1_dr_offset;
        session.rx2_dr = *rx2_dr;
        session.rx2_frequency_hz = *freq_hz;
    }
    Some(taken)
}

fn settle_new_channels(
    _: &Region,
    session: &mut DeviceSession,
    requests: &[DownlinkMacCommand],
    commands: &[UplinkMacCommand],
) -> Option<bool> {
    let verdicts: Vec<bool> = commands
        .iter()
        .filter_map(|command| {
            let UplinkMacCommand::NewChannelAns { channel_freq_ok, dr_range_ok } = command else {
                return None;
            };
            Some(*channel_freq_ok && *dr_range_ok)
        })
        .collect();
    for (request, taken) in requests.iter().zip(&verdicts) {
        let DownlinkMacCommand::NewChannelReq { ch_index, freq_hz, min_dr, max_dr } = *request
        else {
            continue;
        };
        if let Some(dialogue) = session.dialogue.as_mut().filter(|_| !*taken) {
            dialogue.refused_channel = Some(ch_index);
        }
        if let Some(link) = session.link.as_mut().filter(|_| *taken) {
            link.rx1_frequencies_hz.remove(&ch_index);
        }
        if *taken && freq_hz == 0 && session.link.is_some() {
            session.extra_channels.remove(&ch_index);
            session.channels.remove(ch_index);
        } else if *taken {
            let channel = ExtraChannel { frequency_hz: freq_hz, min_dr, max_dr };
            session.extra_channels.insert(ch_index, channel);
            session.channels.insert(ch_index);
        }
    }
    (!verdicts.is_empty()).then(|| verdicts.iter().all(|taken| *taken))
}

fn settle_rx_timing(
    _: &Region,
    session: &mut DeviceSession,
    requests: &[DownlinkMacCommand],
    commands: &[UplinkMacCommand],
) -> Option<bool> {
    commands.contains(&UplinkMacCommand::RxTimingSetupAns).then_some(())?;
    if let Some(DownlinkMacCommand::RxTimingSetupReq { delay }) = requests.first() {
        session.rx1_delay_s = (*delay).max(1);
    }
    Some(true)
}

fn settle_tx_param(
    _: &Region,
    session: &mut DeviceSession,
    requests: &[DownlinkMacCommand],
    commands: &[UplinkMacCommand],
) -> Option<bool> {
    commands.contains(&UplinkMacCommand::TxParamSetupAns).then_some(())?;
    if let Some(&DownlinkMacCommand::TxParamSetupReq {
        downlink_dwell_time,
        uplink_dwell_time,
        max_eirp_index,
    }) = requests.first()
    {
        let max_eirp_dbm = lorawan::MAX_EIRP_DBM.get(usize::from(max_eirp_index)).copied();
        let link = session.link.get_or_insert_default();
        link.tx_params = Some(TxParams { uplink_dwell_time, downlink_dwell_time, max_eirp_dbm });
        link.adr.history.clear();
    }
    Some(true)
}

fn settle_dl_channels(
    _: &Region,
    session: &mut DeviceSession,
    requests: &[DownlinkMacCommand],
    commands: &[UplinkMacCommand],
) -> Option<bool> {
    let verdicts = commands.iter().filter_map(|command| {
        let UplinkMacCommand::DlChannelAns { channel_freq_ok, uplink_freq_exists } = command else {
            return None;
        };
        Some(*channel_freq_ok && *uplink_freq_exists)
    });
    let mut all = None;
    for (request, taken) in requests.iter().zip(verdicts) {
        *all.get_or_insert(true) &= taken;
        if let (DownlinkMacCommand::DlChannelReq { ch_index, freq_hz }, true) = (request, taken) {
            session.link.get_or_insert_default().rx1_frequencies_hz.insert(*ch_index, *freq_hz);
        }
    }
    all
}

fn settle_duty_cycle(
    _: &Region,
    session: &mut DeviceSession,
    requests: &[DownlinkMacCommand],
    commands: &[UplinkMacCommand],
) -> Option<bool> {
    commands.contains(&UplinkMacCommand::DutyCycleAns).then_some(())?;
    if let Some(DownlinkMacCommand::DutyCycleReq { max_duty_cycle }) = requests.first() {
        session.link.get_or_insert_default().max_duty_cycle = *max_duty_cycle;
    }
    Some(true)
}

fn settle_adr_param(
    _: &Region,
    session: &mut DeviceSession,
    requests: &[DownlinkMacCommand],
    commands: &[UplinkMacCommand],
) -> Option<bool> {
    commands.contains(&UplinkMacCommand::AdrParamSetupAns).then_some(())?;
    if let Some(&DownlinkMacCommand::AdrParamSetupReq { limit_exp, delay_exp }) = requests.first() {
        session.link.get_or_insert_default().adr_back_off =
            Some(AdrBackOff { limit_exp, delay_exp });
    }
    Some(true)
}
