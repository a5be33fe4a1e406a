//! Executes the network's MAC commands on a simulated device.
//!
//! Source: LoRaWAN 1.0.4 §5; Lora-net/LoRaMac-node, `src/mac/LoRaMac.c`.

use clock::GpsTime;
use lorawan::{DownlinkMacCommand, LINK_ADR_KEEP, LinkAdrReq, MacCommand as _, UplinkMacCommand};

use crate::air::Signal;
use crate::config::DeviceVersion;
use crate::device::Device;
use crate::effect::DeviceEffect;
use crate::session::TxParams;

impl Device {
    /// Executes a block of MAC commands in order. Parsing stops at the first unknown command,
    /// because the device cannot determine that command's length.
    pub(crate) fn execute_commands(&mut self, block: &[u8], signal: Signal) {
        let mut adr_block = Vec::new();
        for command in DownlinkMacCommand::walk(block).map_while(Result::ok) {
            // Since LoRaWAN 1.0.2, consecutive LinkADRReq commands are atomic: the device applies
            // either all of them or none.
            if let DownlinkMacCommand::LinkAdrReq(request) = command {
                adr_block.push(request);
                continue;
            }
            self.execute_link_adr(&core::mem::take(&mut adr_block));
            self.execute(command, signal);
        }
        self.execute_link_adr(&adr_block);
    }

    fn execute(&mut self, command: DownlinkMacCommand, signal: Signal) {
        match command {
            DownlinkMacCommand::LinkCheckAns { margin_db, gateway_count } => {
                self.effects.push_back(DeviceEffect::LinkCheck { margin_db, gateway_count });
            }
            DownlinkMacCommand::DeviceTimeAns { gps_seconds, fraction } => {
                self.take_time(gps_seconds, fraction);
            }
            DownlinkMacCommand::DutyCycleReq { max_duty_cycle } => {
                if let Some(session) = self.session.as_mut() {
                    session.max_duty_cycle = max_duty_cycle;
                }
                self.answer(UplinkMacCommand::DutyCycleAns);
            }
            DownlinkMacCommand::RxParamSetupReq { rx1_dr_offset, rx2_dr, freq_hz } => {
                self.execute_rx_param(rx1_dr_offset, rx2_dr, freq_hz);
            }
            DownlinkMacCommand::TxParamSetupReq {
                downlink_dwell_time,
                uplink_dwell_time,
                max_eirp_index,
            } => {
                let max_eirp_dbm = lorawan::MAX_EIRP_DBM[usize::from(max_eirp_index & 0x0F)];
                self.execute_tx_param(TxParams {
                    uplink_dwell_time,
                    downlink_dwell_time,
                    max_eirp_dbm,
                });
            }
            DownlinkMacCommand::AdrParamSetupReq { limit_exp, delay_exp } => {
                self.execute_adr_param(limit_exp, delay_exp)
            }
            DownlinkMacCommand::DevStatusReq => {
                let margin = (signal.snr_ddb / 10).clamp(-32, 31);
                let margin_db = i8::try_from(margin).unwrap_or(0);
                let battery = self.config.battery;
                self.answer(UplinkMacCommand::DevStatusAns { battery, margin_db });
            }
            DownlinkMacCommand::NewChannelReq { ch_index, freq_hz, min_dr, max_dr } => {
                // NewChannelReq does not exist in regions with a fixed channel plan, so the device
                // does not answer it there.
                if !self.config.region.is_fixed_plan() {
                    let (channel_freq_ok, dr_range_ok) =
                        self.plan.new_channel(ch_index, freq_hz, min_dr, max_dr);
                    self.answer(UplinkMacCommand::NewChannelAns { channel_freq_ok, dr_range_ok });
                }
            }
            DownlinkMacCommand::RxTimingSetupReq { delay } => {
                if let Some(session) = self.session.as_mut() {
                    session.rx_delay = delay.max(1);
                }
                self.sticky_answer(UplinkMacCommand::RxTimingSetupAns);
            }
            DownlinkMacCommand::DlChannelReq { ch_index, freq_hz } => {
                self.execute_dl_channel(ch_index, freq_hz)
            }
            // The caller never passes a LinkADRReq to this function, because consecutive LinkADRReq
            // commands must be executed together. `execute_link_adr` executes each block of
            // LinkADRReq commands. The device ignores all other commands listed here, because it
            // does not support LoRaWAN 1.1, class B or relays.
            DownlinkMacCommand::LinkAdrReq(_)
            | DownlinkMacCommand::ResetConf { .. }
            | DownlinkMacCommand::RekeyConf { .. }
            | DownlinkMacCommand::ForceRejoinReq { .. }
            | DownlinkMacCommand::RejoinParamSetupReq { .. }
            | DownlinkMacCommand::PingSlotInfoAns
            | DownlinkMacCommand::PingSlotChannelReq { .. }
            | DownlinkMacCommand::BeaconTimingAns { .. }
            | DownlinkMacCommand::BeaconFreqReq { .. }
            | DownlinkMacCommand::DeviceModeConf { .. }
            | DownlinkMacCommand::RelayConfReq(_)
            | DownlinkMacCommand::EndDeviceConfReq(_)
            | DownlinkMacCommand::FilterListReq(_)
            | DownlinkMacCommand::UpdateUplinkListReq(_)
            | DownlinkMacCommand::CtrlUplinkListReq { .. }
            | DownlinkMacCommand::ConfigureFwdLimitReq(_) => {}
        }
    }

    fn answer(&mut self, answer: UplinkMacCommand) {
        self.session.iter_mut().for_each(|session| session.answers.push(answer));
    }

    fn sticky_answer(&mut self, answer: UplinkMacCommand) {
        self.session.iter_mut().for_each(|session| session.sticky.push(answer));
    }

    fn take_time(&mut self, gps_seconds: u32, fraction: u8) {
        let micros = u64::from(gps_seconds) * 1_000_000 + u64::from(fraction) * 1_000_000 / 256;
        if let Some(exchange) = &self.exchange {
            self.effects.push_back(DeviceEffect::Time {
                gps: GpsTime::from_micros(micros),
                uplink_ended_at: exchange.sent_at,
            });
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
    /// the block gets the same answer (LoRaWAN 1.0.2 to 1.0.4).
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

    /// A fixed channel plan ignores DlChannelReq.
    /// LoRaMac-node takes this command in a session of any version.
    fn execute_adr_param(&mut self, limit_exp: u8, delay_exp: u8) {
        if let Some(session) = self.session.as_mut() {
            (session.adr_ack_limit, session.adr_ack_delay) = (1 << limit_exp, 1 << delay_exp);
        }
        self.answer(UplinkMacCommand::AdrParamSetupAns);
    }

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
            self.answer(UplinkMacCommand::TxParamSetupAns);
        }
    }
}
