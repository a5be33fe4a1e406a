//! Executes the network's MAC commands on a simulated device.
//!
//! Source: LoRaWAN 1.0.4 and 1.1 §5; Lora-net/LoRaMac-node, `src/mac/LoRaMac.c`.

use clock::{Duration, GpsTime, Instant};
use lorawan::{DownlinkMacCommand, LINK_ADR_KEEP, LinkAdrReq, MacCommand as _, UplinkMacCommand};

use crate::air::Signal;
use crate::config::{DeviceVersion, RejoinType};
use crate::device::Device;
use crate::effect::{DeviceEffect, DeviceStatus};
use crate::exchange::{Reception, RxSlot};
use crate::rejoin_schedule::ForcedRejoin;
use crate::session::TxParams;

/// Returns whether the network has begun the exchange that a command belongs to.
const fn is_request(command: &DownlinkMacCommand) -> bool {
    use DownlinkMacCommand as Down;
    !matches!(
        command,
        Down::LinkCheckAns { .. }
            | Down::DeviceTimeAns { .. }
            | Down::PingSlotInfoAns
            | Down::BeaconTimingAns { .. }
            | Down::ResetConf { .. }
            | Down::RekeyConf { .. }
            | Down::DeviceModeConf { .. }
    )
}

impl Device {
    /// Executes a block of MAC commands in order. Parsing stops at the first unknown command,
    /// because the device cannot determine that command's length.
    pub(crate) fn execute_commands(&mut self, block: &[u8], reception: &Reception) {
        // Today's LoRaMac-node takes MAC commands only in RX1 and RX2.
        match reception.slot {
            RxSlot::Window => {}
            RxSlot::ClassC if self.config.version < DeviceVersion::V1_1 => {}
            RxSlot::ClassC | RxSlot::PingSlot => return,
        }
        let mut adr_block = Vec::new();
        for command in DownlinkMacCommand::walk(block).map_while(Result::ok) {
            self.requests_heard += u32::from(is_request(&command));
            if self.config.unknown_cids.contains(&command.cid()) {
                break;
            }
            // Since LoRaWAN 1.0.2, consecutive LinkADRReq commands are atomic: the device applies
            // either all of them or none.
            if let DownlinkMacCommand::LinkAdrReq(request) = command {
                adr_block.push(request);
                continue;
            }
            self.execute_link_adr(&core::mem::take(&mut adr_block));
            self.execute(reception.frame.ends_at(), command, reception.signal);
        }
        self.execute_link_adr(&adr_block);
    }

    fn execute(&mut self, now: Instant, command: DownlinkMacCommand, signal: Signal) {
        use {DownlinkMacCommand as Down, UplinkMacCommand as Up};
        match command {
            Down::LinkCheckAns { margin_db, gateway_count } => {
                self.effects.push_back(DeviceEffect::LinkCheck { margin_db, gateway_count });
            }
            Down::DeviceTimeAns { gps_seconds, fraction } => {
                self.take_time(now, gps_seconds, fraction)
            }
            Down::DutyCycleReq { max_duty_cycle } => self.execute_duty_cycle(max_duty_cycle),
            Down::RxParamSetupReq { rx1_dr_offset, rx2_dr, freq_hz } => {
                self.execute_rx_param(rx1_dr_offset, rx2_dr, freq_hz);
            }
            Down::TxParamSetupReq { downlink_dwell_time, uplink_dwell_time, max_eirp_index } => {
                let max_eirp_dbm = lorawan::MAX_EIRP_DBM[usize::from(max_eirp_index & 0x0F)];
                let params = TxParams { uplink_dwell_time, downlink_dwell_time, max_eirp_dbm };
                self.execute_tx_param(params);
            }
            Down::AdrParamSetupReq { limit_exp, delay_exp } => {
                self.execute_adr_param(limit_exp, delay_exp)
            }
            Down::DevStatusReq => {
                let margin_db = i8::try_from((signal.snr_ddb / 10).clamp(-32, 31)).unwrap_or(0);
                self.answer(Up::DevStatusAns { battery: self.config.battery, margin_db });
            }
            Down::NewChannelReq { ch_index, freq_hz, min_dr, max_dr } => {
                self.execute_new_channel(ch_index, freq_hz, min_dr, max_dr);
            }
            Down::RxTimingSetupReq { delay } => self.execute_rx_timing(delay),
            Down::DlChannelReq { ch_index, freq_hz } => self.execute_dl_channel(ch_index, freq_hz),
            Down::ResetConf { minor } => {
                self.confirm(Up::ResetInd { minor }, Some(DeviceStatus::ResetConfirmed))
            }
            Down::RekeyConf { minor } => {
                self.confirm(Up::RekeyInd { minor }, Some(DeviceStatus::RekeyConfirmed))
            }
            Down::DeviceModeConf { mode } => self.confirm(Up::DeviceModeInd { mode }, None),
            Down::ForceRejoinReq { period, max_retries, rejoin_type, data_rate } => {
                self.execute_force_rejoin(ForcedRejoin {
                    rejoin_type: if rejoin_type < 2 {
                        RejoinType::Type0
                    } else {
                        RejoinType::Type2
                    },
                    data_rate,
                    due: now,
                    period: Duration::from_secs(32 << period),
                    retries_left: max_retries,
                });
            }
            Down::RejoinParamSetupReq { max_time_n, max_count_n } => {
                self.execute_rejoin_param(now, max_time_n, max_count_n);
            }
            Down::PingSlotInfoAns => self.take_ping_slot_info_ans(),
            Down::PingSlotChannelReq { freq_hz, data_rate } => {
                self.execute_ping_slot_channel(freq_hz, data_rate)
            }
            Down::BeaconFreqReq { freq_hz } => self.execute_beacon_freq(freq_hz),
            // `execute_link_adr` executes LinkADRReq in blocks. The device never sends
            // BeaconTimingReq.
            Down::LinkAdrReq(_) | Down::BeaconTimingAns { .. } => {}
            Down::RelayConfReq(_)
            | Down::EndDeviceConfReq(_)
            | Down::FilterListReq(_)
            | Down::UpdateUplinkListReq(_)
            | Down::CtrlUplinkListReq { .. }
            | Down::ConfigureFwdLimitReq(_) => self.execute_relay_command(&command),
        }
    }

    fn confirm(&mut self, indication: UplinkMacCommand, status: Option<DeviceStatus>) {
        if self.session.as_mut().is_some_and(|session| session.end_indication(indication)) {
            self.effects.extend(status.map(DeviceEffect::Status));
        }
    }

    fn execute_force_rejoin(&mut self, mut forced: ForcedRejoin) {
        if let Some(session) = self.session.as_mut().filter(|session| session.can_rejoin()) {
            forced.period += self.rng.between(&(Duration::ZERO..Duration::from_secs(32)));
            session.rejoins.forced = Some(forced);
        }
    }

    fn execute_rejoin_param(&mut self, now: Instant, max_time_n: u8, max_count_n: u8) {
        if let Some(session) = self.session.as_mut().filter(|session| session.can_rejoin()) {
            // LoRaMac-node's timers end at 2^32 ms. Beyond that it ignores the count, too.
            let time_ok = max_time_n <= 12;
            if time_ok {
                session.rejoins.set_periodic(now, max_time_n, max_count_n);
            }
            self.answer(UplinkMacCommand::RejoinParamSetupAns { time_ok });
        }
    }

    fn execute_duty_cycle(&mut self, max_duty_cycle: u8) {
        if let Some(session) = self.session.as_mut() {
            session.max_duty_cycle = max_duty_cycle;
        }
        self.answer(UplinkMacCommand::DutyCycleAns);
    }

    /// A fixed channel plan ignores NewChannelReq.
    fn execute_new_channel(&mut self, ch_index: u8, freq_hz: u32, min_dr: u8, max_dr: u8) {
        if !self.config.region.is_fixed_plan() {
            let (channel_freq_ok, dr_range_ok) =
                self.plan.new_channel(ch_index, freq_hz, min_dr, max_dr);
            self.answer(UplinkMacCommand::NewChannelAns { channel_freq_ok, dr_range_ok });
        }
    }

    fn execute_rx_timing(&mut self, delay: u8) {
        if let Some(session) = self.session.as_mut() {
            session.rx_delay = delay.max(1);
        }
        self.sticky_answer(UplinkMacCommand::RxTimingSetupAns);
    }

    fn answer(&mut self, answer: UplinkMacCommand) {
        self.session.iter_mut().for_each(|session| session.answers.push(answer));
    }

    fn sticky_answer(&mut self, answer: UplinkMacCommand) {
        self.session.iter_mut().for_each(|session| session.sticky.push(answer));
    }

    fn take_time(&mut self, now: Instant, gps_seconds: u32, fraction: u8) {
        let micros = u64::from(gps_seconds) * 1_000_000 + u64::from(fraction) * 1_000_000 / 256;
        if let Some(exchange) = &self.exchange {
            let (gps, uplink_ended_at) = (GpsTime::from_micros(micros), exchange.sent_at);
            self.effects.push_back(DeviceEffect::Time { gps, uplink_ended_at });
            self.clock.set(now, gps, uplink_ended_at);
            self.search_beacon(now);
        }
    }

    fn execute_rx_param(&mut self, rx1_dr_offset: u8, rx2_dr: u8, freq_hz: u32) {
        let channel_ack = self.plan.knows_frequency(freq_hz);
        let rx2_dr_ack = self.plan.rx2(freq_hz, rx2_dr).is_some();
        let rx1_dr_offset_ack = self.plan.knows_offset(rx1_dr_offset);
        if let Some(session) = self.session.as_mut()
            && channel_ack
            && rx2_dr_ack
            && rx1_dr_offset_ack
        {
            session.rx1_dr_offset = rx1_dr_offset;
            session.rx2_dr = rx2_dr;
            session.rx2_hz = freq_hz;
        }
        self.sticky_answer(UplinkMacCommand::RxParamSetupAns {
            channel_ack,
            rx2_dr_ack,
            rx1_dr_offset_ack,
        });
    }

    /// Executes a block of consecutive LinkADRReq commands. The channel masks are applied one after
    /// the other. The last LinkADRReq determines data rate, power and NbTrans. Every LinkADRReq in
    /// the block gets the same answer (LoRaWAN 1.0.2 to 1.0.4; LoRaMac-node also in 1.1).
    fn execute_link_adr(&mut self, block: &[LinkAdrReq]) {
        let min_dr = self.min_dr();
        let (Some(last), Some(session)) = (block.last(), self.session.as_mut()) else { return };
        let mask = block.iter().try_fold(self.plan.mask(), |mask, request| {
            self.plan.masked(mask, request.ch_mask_cntl, request.ch_mask)
        });
        let mask = mask.filter(|mask| mask.contains(&true));
        let keeps = self.config.version >= DeviceVersion::V1_0_4;
        let kept = |value: u8, now: u8| if keeps && value == LINK_ADR_KEEP { now } else { value };
        let data_rate = kept(last.data_rate, session.data_rate);
        let tx_power = kept(last.tx_power, session.tx_power);
        let on = mask.clone().unwrap_or_else(|| self.plan.mask());
        let ch_mask_ack = mask.is_some();
        let data_rate_ack = data_rate >= min_dr && self.plan.carries(&on, data_rate);
        let tx_power_ack = self.config.region.uplink_eirp_dbm(tx_power).is_some();
        if let Some(mask) = mask.filter(|_| data_rate_ack && tx_power_ack) {
            self.plan.switch(&mask);
            session.data_rate = data_rate;
            session.tx_power = tx_power;
            session.nb_trans = if last.nb_trans == 0 { session.nb_trans } else { last.nb_trans };
        }
        let answer = UplinkMacCommand::LinkAdrAns { ch_mask_ack, data_rate_ack, tx_power_ack };
        session.answers.extend(block.iter().map(|_| answer));
    }

    /// LoRaMac-node takes this command in a session of any version.
    fn execute_adr_param(&mut self, limit_exp: u8, delay_exp: u8) {
        if let Some(session) = self.session.as_mut() {
            (session.adr_ack_limit, session.adr_ack_delay) = (1 << limit_exp, 1 << delay_exp);
        }
        self.answer(UplinkMacCommand::AdrParamSetupAns);
    }

    /// A fixed channel plan ignores DlChannelReq.
    fn execute_dl_channel(&mut self, ch_index: u8, freq_hz: u32) {
        if !self.config.region.is_fixed_plan() {
            let (channel_freq_ok, uplink_freq_exists) = self.plan.dl_channel(ch_index, freq_hz);
            self.sticky_answer(UplinkMacCommand::DlChannelAns {
                channel_freq_ok,
                uplink_freq_exists,
            });
        }
    }

    /// A region without TxParamSetupReq ignores it.
    fn execute_tx_param(&mut self, params: TxParams) {
        let region = self.config.region;
        if let Some(session) = self.session.as_mut().filter(|_| region.tx_param_setup) {
            session.tx_params = Some(params);
            session.data_rate = session.data_rate.max(region.min_dr(params.uplink_dwell_time));
            self.sticky_answer(UplinkMacCommand::TxParamSetupAns);
        }
    }
}
