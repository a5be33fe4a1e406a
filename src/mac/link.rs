//! What a session remembers of its device's radio from feature level 10 on: the settings that the
//! device has accepted, and the history and decisions of ADR.

use std::collections::BTreeMap;

use clock::WallTime;
use lorawan::GatewayEui;
use minicbor::{Decode, Encode};

use crate::{AdrBackOff, DeviceSession, TxParams};

/// The radio state of a session whose profile has [`crate::RadioSettings`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct LinkState {
    /// The TxParamSetupReq that the device has answered last.
    #[n(0)]
    pub tx_params: Option<TxParams>,
    /// The RX1 frequencies in hertz that the device has accepted, by channel index.
    #[n(1)]
    pub rx1_frequencies_hz: BTreeMap<u8, u32>,
    /// The MaxDutyCycle that the device has accepted.
    #[n(2)]
    pub max_duty_cycle: u8,
    /// Adaptive data rate.
    #[n(3)]
    pub adr: AdrState,
    /// `None` unless the profile had class C at the last uplink.
    #[n(4)]
    pub class_c: Option<ClassCState>,
    /// The ADRParamSetupReq that the device has answered last.
    #[n(5)]
    pub adr_back_off: Option<AdrBackOff>,
    /// How often the device has used a channel outside a mask that it had accepted.
    #[n(6)]
    #[cbor(default)]
    pub masks_ignored: u8,
}

/// What the server needs to send to a device without an uplink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ClassCState {
    /// The gateways that heard the last uplink, the best first.
    #[n(0)]
    pub gateways: Vec<GatewayEui>,
    /// The log's ticks at which the last downlink with a queue item is over.
    #[n(1)]
    pub sent_until: u64,
    /// The frame counter of that downlink.
    #[n(2)]
    pub f_cnt_down: Option<u32>,
    /// Its queue item.
    #[n(3)]
    #[cbor(with = "minicbor::bytes")]
    pub item_id: Option<[u8; 16]>,
    /// How often that item has timed out.
    #[n(4)]
    pub timeouts: u8,
}

impl DeviceSession {
    /// The state of class C, which begins with an uplink.
    #[must_use]
    pub fn class_c(&self) -> Option<&ClassCState> {
        self.link.as_ref()?.class_c.as_ref()
    }
}

/// What ADR knows of a device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct AdrState {
    /// The latest uplinks since data rate, power or NbTrans have changed, oldest first.
    #[n(0)]
    pub history: Vec<AdrSample>,
    /// What the next LinkADRReq asks for.
    #[n(1)]
    pub wanted: Option<LinkSettings>,
    /// The lowest TXPower index to ask for. Some devices refuse 0.
    #[n(2)]
    pub min_tx_power: u8,
    /// The highest TXPower index to ask for, if the device has refused one.
    #[n(3)]
    pub max_tx_power: Option<u8>,
    /// The fastest data rate to ask for, if the device has refused one.
    #[n(4)]
    pub max_dr: Option<u8>,
    /// How often in a row the device has accepted a data rate and not used it.
    #[n(5)]
    pub not_applied: u8,
    /// The latest decisions, oldest first.
    #[n(6)]
    pub decisions: Vec<AdrDecision>,
}

/// One uplink in the history of ADR.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AdrSample {
    /// FCntUp.
    #[n(0)]
    pub f_cnt: u32,
    /// The best SNR of its receptions, in tenths of a decibel.
    #[n(1)]
    pub snr_ddb: i16,
    /// How many of its transmissions were missed. The next uplink tells.
    #[n(2)]
    pub missed: u8,
}

/// What ADR sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LinkSettings {
    /// Data rate index.
    #[n(0)]
    pub dr: u8,
    /// TXPower index; 0 is the highest power.
    #[n(1)]
    pub tx_power: u8,
    /// Number of transmissions of each uplink.
    #[n(2)]
    pub nb_trans: u8,
}

/// A change that ADR has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AdrDecision {
    /// When it was made.
    #[n(0)]
    pub at: WallTime,
    /// The device's settings at that time.
    #[n(1)]
    pub from: LinkSettings,
    /// The settings asked for.
    #[n(2)]
    pub to: LinkSettings,
    /// Number of uplinks in the history.
    #[n(3)]
    pub uplinks: u8,
    /// The best SNR of the history beyond the need and the margin, in tenths of a decibel.
    #[n(4)]
    pub spare_ddb: i16,
    /// The transmissions lost, in percent.
    #[n(5)]
    pub loss_percent: u8,
    /// What became of it.
    #[n(6)]
    pub outcome: AdrOutcome,
}

/// What became of an [`AdrDecision`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum AdrOutcome {
    /// The device has not answered.
    #[n(0)]
    Unanswered,
    /// The device has accepted it.
    #[n(1)]
    Accepted,
    /// The device has refused the channel mask.
    #[n(2)]
    MaskRefused,
    /// The device has refused the data rate.
    #[n(3)]
    DataRateRefused,
    /// The device has refused the power.
    #[n(4)]
    PowerRefused,
    /// The device has accepted it, and sends at another data rate.
    #[n(5)]
    NotApplied,
}
