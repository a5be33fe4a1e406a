//! The session of a simulated device, from one activation to the next.

use lorawan::{DevAddr, MacCommand as _, SessionCiphers, SessionKeys, UplinkMacCommand};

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
    pub(crate) keys: SessionKeys,
    pub(crate) ciphers: SessionCiphers,
    /// The frame counter of the next uplink, or `None` if the counter is exhausted.
    pub(crate) next_fcnt_up: Option<u32>,
    /// The highest frame counter of an accepted downlink. Support for LoRaWAN 1.1 will need a
    /// second field, because 1.1 has two downlink counters.
    pub(crate) last_fcnt_down: Option<u32>,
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
}

/// The initial values of a session.
pub(crate) struct SessionStart {
    pub(crate) dev_addr: DevAddr,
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
            ciphers: SessionCiphers::new(&start.keys),
            keys: start.keys,
            next_fcnt_up: Some(start.first_fcnt),
            last_fcnt_down: None,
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
        }
    }

    /// Builds the FOpts field of the next uplink. Some MAC answers must be repeated in every
    /// uplink, and these are written first. The remaining MAC commands are then appended until
    /// FOpts is full.
    ///
    /// * `requests`: MAC commands that the device itself initiates, such as LinkCheckReq.
    pub(crate) fn f_opts(&self, requests: &[UplinkMacCommand]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for command in self.sticky.iter().chain(&self.answers).chain(requests) {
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
