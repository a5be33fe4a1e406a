//! The session of a simulated device, from one activation to the next.

use lorawan::{
    DevAddr, DeviceMode, MacCommand as _, NetId, SessionCiphers, SessionKeys, UplinkMacCommand,
};

use crate::rejoin_schedule::RejoinSchedule;

/// The minor version in RekeyInd and ResetInd: LoRaWAN 1.1.
pub(crate) const MINOR: u8 = 1;
/// Maximum length of FOpts in bytes.
const F_OPTS_LEN_MAX: usize = 15;
/// ADR_ACK_LIMIT: after this many uplinks without a downlink, a device asks the network for a
/// downlink. Source: RP002-1.0.4 §3.1.
const ADR_ACK_LIMIT: u32 = 64;
/// ADR_ACK_DELAY: the number of uplinks for which a device keeps requesting a downlink. If no
/// downlink arrives, the device then takes an ADR backoff step.
const ADR_ACK_DELAY: u32 = 32;

/// A device session, created by OTAA or ABP.
#[derive(Clone, Debug)]
pub(crate) struct Session {
    pub(crate) dev_addr: DevAddr,
    /// `None` with ABP.
    pub(crate) net_id: Option<NetId>,
    pub(crate) keys: SessionKeys,
    pub(crate) ciphers: SessionCiphers,
    /// The frame counter of the next uplink, or `None` if the counter is exhausted.
    pub(crate) next_fcnt_up: Option<u32>,
    /// The highest frame counter of an accepted downlink. In LoRaWAN 1.1, this is NFCntDown.
    pub(crate) last_fcnt_down: Option<u32>,
    /// The highest accepted AFCntDown of LoRaWAN 1.1.
    pub(crate) last_a_fcnt_down: Option<u32>,
    /// Set when the next uplink must acknowledge a confirmed downlink. The value is the low 16 bits
    /// of that downlink's frame counter.
    pub(crate) ack_due: Option<u16>,
    pub(crate) rx1_dr_offset: u8,
    pub(crate) rx2_dr: u8,
    pub(crate) rx2_hz: u32,
    /// Seconds from the end of an uplink to RX1, 1 to 15.
    pub(crate) rx_delay: u8,
    pub(crate) data_rate: u8,
    pub(crate) tx_power: u8,
    /// NbTrans, 1 to 15.
    pub(crate) nb_trans: u8,
    /// MaxDutyCycle: a value of n limits the device's duty cycle to 1 / 2^n.
    pub(crate) max_duty_cycle: u8,
    /// The last TxParamSetupReq. Before it, the region's dwell time holds for uplinks.
    pub(crate) tx_params: Option<TxParams>,
    /// Number of uplinks since the last downlink.
    pub(crate) adr_ack_cnt: u32,
    pub(crate) adr_ack_limit: u32,
    pub(crate) adr_ack_delay: u32,
    /// Pending MAC command answers. The device sends these answers once and does not repeat them in
    /// later uplinks.
    pub(crate) answers: Vec<UplinkMacCommand>,
    /// Sticky MAC command answers. The device repeats these answers in every uplink until it
    /// receives a downlink.
    pub(crate) sticky: Vec<UplinkMacCommand>,
    /// RekeyInd, ResetInd and DeviceModeInd. Each is repeated until its confirmation arrives.
    pub(crate) indications: Vec<UplinkMacCommand>,
    /// The class in the latest DeviceModeInd.
    indicated_mode: DeviceMode,
    /// Number of uplinks whose RekeyInd got no answer.
    unanswered_rekeys: u32,
    /// The last RJcount0 that was sent; the first is 1.
    pub(crate) rj_count0: u16,
    pub(crate) rejoins: RejoinSchedule,
    pub(crate) class_b: ClassBParams,
    pub(crate) relay: crate::relay::RelayLists,
}

/// What the network has set for class B. A frequency of 0 and `None` stand for the region's.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClassBParams {
    pub(crate) is_periodicity_confirmed: bool,
    pub(crate) ping_slot_hz: u32,
    pub(crate) ping_slot_dr: Option<u8>,
    pub(crate) beacon_hz: u32,
}

/// The initial values of a session.
pub(crate) struct SessionStart {
    pub(crate) dev_addr: DevAddr,
    /// `None` with ABP.
    pub(crate) net_id: Option<NetId>,
    pub(crate) keys: SessionKeys,
    pub(crate) first_fcnt: u32,
    pub(crate) rx1_dr_offset: u8,
    pub(crate) rx2_dr: u8,
    pub(crate) rx2_hz: u32,
    pub(crate) rx_delay: u8,
    pub(crate) data_rate: u8,
}

/// The ADR backoff action that a device takes after a long time without any downlink.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BackOff {
    None,
    /// Return to full power.
    Power,
    /// Lower the data rate.
    DataRate,
}

/// What a TxParamSetupReq has set. Source: Lora-net/LoRaMac-node, `src/mac/LoRaMac.c`
/// (`SRV_MAC_TX_PARAM_SETUP_REQ`) and `src/mac/region/RegionAS923.c`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TxParams {
    pub(crate) uplink_dwell_time: bool,
    pub(crate) downlink_dwell_time: bool,
    pub(crate) max_eirp_dbm: i8,
}

impl Session {
    pub(crate) fn new(start: SessionStart) -> Self {
        Self {
            dev_addr: start.dev_addr,
            net_id: start.net_id,
            ciphers: SessionCiphers::new(&start.keys),
            keys: start.keys,
            next_fcnt_up: Some(start.first_fcnt),
            last_fcnt_down: None,
            last_a_fcnt_down: None,
            ack_due: None,
            rx1_dr_offset: start.rx1_dr_offset,
            rx2_dr: start.rx2_dr,
            rx2_hz: start.rx2_hz,
            rx_delay: start.rx_delay.max(1),
            data_rate: start.data_rate,
            tx_power: 0,
            nb_trans: 1,
            max_duty_cycle: 0,
            tx_params: None,
            adr_ack_cnt: 0,
            adr_ack_limit: ADR_ACK_LIMIT,
            adr_ack_delay: ADR_ACK_DELAY,
            answers: Vec::new(),
            sticky: Vec::new(),
            indications: Vec::new(),
            indicated_mode: DeviceMode::ClassA,
            unanswered_rekeys: 0,
            rj_count0: 0,
            rejoins: RejoinSchedule::default(),
            class_b: ClassBParams::default(),
            relay: crate::relay::RelayLists::default(),
        }
    }

    pub(crate) const fn is_1_1(&self) -> bool {
        matches!(self.keys, SessionKeys::V1_1 { .. })
    }

    pub(crate) const fn can_rejoin(&self) -> bool {
        self.is_1_1() && self.net_id.is_some()
    }

    /// The counter of the downlinks with this FPort.
    pub(crate) fn fcnt_down_of(&mut self, f_port: Option<u8>) -> &mut Option<u32> {
        match f_port {
            Some(1..) if self.is_1_1() => &mut self.last_a_fcnt_down,
            _ => &mut self.last_fcnt_down,
        }
    }

    pub(crate) fn keep_counters(&mut self, before: &Self) {
        self.next_fcnt_up = before.next_fcnt_up;
        self.last_fcnt_down = before.last_fcnt_down;
        self.last_a_fcnt_down = before.last_a_fcnt_down;
    }

    /// Takes over what a rejoin of type 2 leaves as it is. LoRaMac-node resets NbTrans.
    pub(crate) fn keep_radio_settings(&mut self, before: &Self) {
        self.rx2_hz = before.rx2_hz;
        self.data_rate = before.data_rate;
        self.tx_power = before.tx_power;
        self.max_duty_cycle = before.max_duty_cycle;
        self.tx_params = before.tx_params;
        self.adr_ack_limit = before.adr_ack_limit;
        self.adr_ack_delay = before.adr_ack_delay;
        self.class_b = before.class_b;
        self.rejoins = before.rejoins;
        self.rejoins.forced = None;
        self.answers.clone_from(&before.answers);
        self.sticky.clone_from(&before.sticky);
    }

    /// Begins to send DeviceModeInd if the class is not the one that was last indicated.
    pub(crate) fn indicate_mode(&mut self, is_class_c: bool) {
        let mode = if is_class_c { DeviceMode::ClassC } else { DeviceMode::ClassA };
        if self.is_1_1() && mode != self.indicated_mode {
            self.end_indication(UplinkMacCommand::DeviceModeInd { mode: self.indicated_mode });
            self.indications.push(UplinkMacCommand::DeviceModeInd { mode });
            self.indicated_mode = mode;
        }
    }

    /// Stops repeating `indication`. Returns whether the device was repeating it.
    pub(crate) fn end_indication(&mut self, indication: UplinkMacCommand) -> bool {
        let place = self.indications.iter().position(|one| *one == indication);
        place.map(|place| self.indications.remove(place)).is_some()
    }

    /// Counts a finished uplink. Returns whether the wait for RekeyConf has lasted too long.
    pub(crate) fn count_unanswered_rekey(&mut self) -> bool {
        let waits = self.indications.contains(&UplinkMacCommand::RekeyInd { minor: MINOR });
        self.unanswered_rekeys += u32::from(waits);
        waits && self.unanswered_rekeys >= self.adr_ack_limit
    }

    /// Builds the FOpts field of the next uplink. Some MAC commands must be repeated in every
    /// uplink, and these are written first. The remaining MAC commands are then appended until
    /// FOpts is full.
    ///
    /// * `requests`: MAC commands that the device itself initiates, such as LinkCheckReq.
    pub(crate) fn f_opts(&self, requests: &[UplinkMacCommand]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for command in
            self.indications.iter().chain(&self.sticky).chain(&self.answers).chain(requests)
        {
            if bytes.len() + command.encoded_len() > F_OPTS_LEN_MAX {
                break;
            }
            command.encode(&mut bytes);
        }
        bytes
    }

    /// Whether the next uplink must ask the network for a downlink (ADRACKReq).
    pub(crate) fn adr_ack_req(&self) -> bool {
        self.adr_ack_cnt >= self.adr_ack_limit
    }

    /// Increments the count of uplinks sent since the last downlink. Returns whether the device has
    /// gone so long without a downlink that an ADR backoff step is due.
    pub(crate) fn count_uplink(&mut self) -> BackOff {
        self.adr_ack_cnt = self.adr_ack_cnt.saturating_add(1);
        match self.adr_ack_cnt.saturating_sub(self.adr_ack_limit) {
            beyond if beyond == self.adr_ack_delay => BackOff::Power,
            beyond if beyond > 0 && beyond.is_multiple_of(self.adr_ack_delay) => BackOff::DataRate,
            _ => BackOff::None,
        }
    }
}
