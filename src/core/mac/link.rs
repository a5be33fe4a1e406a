//! What a session remembers of its device's radio: the settings that the device has accepted, and
//! the history and decisions of ADR.

use std::collections::BTreeMap;

use clock::WallTime;
use lorawan::GatewayEui;
use minicbor::{Decode, Encode};

use crate::{AdrBackOff, DeviceSession, MeshState, RejoinParams, TxParams};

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
    /// `None` unless the last uplink left the device reachable in class B or C.
    #[n(4)]
    pub class_b_c: Option<ClassBCState>,
    /// The ADRParamSetupReq that the device has answered last.
    #[n(5)]
    pub adr_back_off: Option<AdrBackOff>,
    /// How often the device has used a channel outside a mask that it had accepted.
    #[n(6)]
    #[cbor(default)]
    pub masks_ignored: u8,
    /// `None` until the device sends PingSlotInfoReq or the ClassB bit.
    #[n(7)]
    pub class_b: Option<ClassBState>,
    /// The class in the last DeviceModeInd.
    #[n(8)]
    pub device_mode: Option<DeviceClass>,
    /// `None` until something concerns rejoins.
    #[n(9)]
    pub rejoin: Option<RejoinState>,
    /// `None` until an uplink comes through the Gateway Mesh, a relay or a roaming partner alone.
    #[n(10)]
    pub mesh: Option<MeshState>,
    /// `None` until something concerns relays.
    #[n(11)]
    pub relay: Option<Box<crate::RelayState>>,
    /// Whether a later uplink may be faster: the device has used ADR, or a faster data rate.
    #[n(12)]
    #[cbor(with = "crate::cbor_default", has_nil)]
    pub dr_may_rise: bool,
}

/// What the server needs to send to a device without an uplink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ClassBCState {
    /// The gateways that heard the last uplink, the best first.
    #[n(0)]
    pub gateways: Vec<GatewayEui>,
    /// The log's ticks at which the last downlink with a queue item is over.
    #[n(1)]
    pub sent_until: u64,
    /// The frame counter of that downlink.
    #[n(2)]
    pub f_cnt_down: Option<u32>,
}

impl DeviceSession {
    /// The class that the device was in at its last uplink.
    #[must_use]
    pub fn class(&self) -> DeviceClass {
        match self.class_b_c() {
            _ if self.class_b().is_some_and(|state| state.is_active) => DeviceClass::B,
            Some(_) => DeviceClass::C,
            None => DeviceClass::A,
        }
    }

    /// What the device has said of class B.
    #[must_use]
    pub fn class_b(&self) -> Option<&ClassBState> {
        self.link.as_ref()?.class_b.as_ref()
    }

    /// The state of rejoins.
    #[must_use]
    pub fn rejoin(&self) -> RejoinState {
        self.link.as_ref().and_then(|link| link.rejoin).unwrap_or_default()
    }

    /// The state of downlinks in class B or C, which begins with an uplink.
    #[must_use]
    pub fn class_b_c(&self) -> Option<&ClassBCState> {
        self.link.as_ref()?.class_b_c.as_ref()
    }
}

/// When a device listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum DeviceClass {
    /// After its uplinks.
    #[n(0)]
    A,
    /// Also in ping slots.
    #[n(1)]
    B,
    /// Whenever it does not send.
    #[n(2)]
    C,
}

/// The ping slots of a device.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ClassBState {
    /// Whether the last uplink had the ClassB bit.
    #[n(0)]
    pub is_active: bool,
    /// From the last PingSlotInfoReq; `None` for the profile's.
    #[n(1)]
    pub periodicity: Option<u8>,
    /// The data rate that the device has accepted; `None` for the region's.
    #[n(2)]
    pub dr: Option<u8>,
    /// The frequency that the device has accepted; 0 for the region's.
    #[n(3)]
    pub frequency_hz: u32,
    /// Whether the uplink before the last had the ClassB bit.
    #[n(4)]
    pub was_active: bool,
}

/// What a LoRaWAN 1.1 session remembers of rejoins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RejoinState {
    /// Of the last accepted rejoin-request of type 0 or 2.
    #[n(0)]
    pub rj_count0: Option<u16>,
    /// The RejoinParamSetupReq that the device has answered last.
    #[n(1)]
    pub params: Option<RejoinParams>,
    /// It has no answer, so it goes with the downlinks until the session ends.
    #[n(2)]
    pub force: Option<ForceRejoin>,
}

/// The content of a ForceRejoinReq (LoRaWAN 1.1 §5.13).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ForceRejoin {
    /// 0 or 2.
    #[n(0)]
    pub rejoin_type: u8,
    /// Data rate of the rejoin-requests.
    #[n(1)]
    pub dr: u8,
    /// They are 32 s × 2^n apart, 0..=7.
    #[n(2)]
    pub period: u8,
    /// Their number after the first, 0..=7.
    #[n(3)]
    pub max_retries: u8,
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
