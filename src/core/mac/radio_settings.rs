//! The settings of a device profile for ADR, the channel plan and the regional revision.

use std::collections::BTreeMap;

use lorawan::Revision;
use minicbor::{Decode, Encode};

/// How the server sets up the radio of a profile's devices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RadioSettings {
    /// The revision that chooses the region's table; `None` for the newest.
    #[n(0)]
    pub revision: Option<Revision>,
    /// The channel plan whose values the profile has, and follows.
    #[n(1)]
    pub plan: Option<PlanName>,
    /// Adaptive data rate.
    #[n(2)]
    pub adr: AdrSettings,
    /// What TxParamSetupReq asks for, in the regions that have this command.
    #[n(3)]
    pub tx_params: TxParams,
    /// RX1 frequencies in hertz that differ from the uplink's, by channel index (DlChannelReq).
    #[n(4)]
    pub rx1_frequencies_hz: BTreeMap<u8, u32>,
    /// A device sends for at most 1 / 2^n of the time (DutyCycleReq); 0 sets no limit.
    #[n(5)]
    pub max_duty_cycle: u8,
    /// Seconds that a class C device has to acknowledge a downlink; `None` for class A.
    #[n(6)]
    pub class_c_timeout_s: Option<u32>,
    /// `None` if the devices have no class B.
    #[n(7)]
    pub class_b: Option<ClassBSettings>,
    /// What RejoinParamSetupReq asks of LoRaWAN 1.1 devices.
    #[n(8)]
    pub rejoin: Option<RejoinParams>,
    /// `None` if the devices neither are relays nor use them.
    #[n(9)]
    pub relay: Option<crate::RelaySettings>,
    /// How often a confirmed downlink is sent again in class A.
    #[n(10)]
    #[cbor(with = "crate::cbor_default", has_nil)]
    pub confirmed_retries: u8,
}

/// Names a channel plan.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PlanName {
    /// The plan's name.
    #[n(0)]
    pub name: String,
    /// Whether it is built in. `apply` knows only the other plans.
    #[n(1)]
    pub is_built_in: bool,
}

/// The content of a TxParamSetupReq.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct TxParams {
    /// Whether an uplink may last at most 400 ms.
    #[n(0)]
    pub uplink_dwell_time: bool,
    /// Whether a downlink may last at most 400 ms.
    #[n(1)]
    pub downlink_dwell_time: bool,
    /// The highest radiated power of a device in dBm; `None` for the region's.
    #[n(2)]
    pub max_eirp_dbm: Option<i8>,
}

/// The settings of adaptive data rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AdrSettings {
    /// Whether the server steers the devices that set the ADR bit.
    #[n(0)]
    pub is_enabled: bool,
    /// The SNR to keep above what the data rate needs, in dB.
    #[n(1)]
    pub margin_db: u8,
    /// The slowest data rate.
    #[n(2)]
    pub min_dr: u8,
    /// The fastest data rate; `None` for the region's.
    #[n(3)]
    pub max_dr: Option<u8>,
    /// The fewest transmissions of an uplink.
    #[n(4)]
    pub min_nb_trans: u8,
    /// The most transmissions of an uplink.
    #[n(5)]
    pub max_nb_trans: u8,
    /// Number of uplinks to collect before a step, 1..=20.
    #[n(6)]
    pub min_history: u8,
    /// What ADRParamSetupReq asks for; `None` for the device's defaults.
    #[n(7)]
    pub back_off: Option<AdrBackOff>,
}

/// When a device that hears no downlink asks for one, and when it steps back (LoRaWAN 1.1 §5.11).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AdrBackOff {
    /// ADR_ACK_LIMIT is 2 to this power.
    #[n(0)]
    pub limit_exp: u8,
    /// ADR_ACK_DELAY is 2 to this power.
    #[n(1)]
    pub delay_exp: u8,
}

/// 64 and 32 uplinks, in all regions.
impl Default for AdrBackOff {
    fn default() -> Self {
        Self { limit_exp: 6, delay_exp: 5 }
    }
}

/// Switched off, as in a profile that has no such settings.
impl Default for AdrSettings {
    fn default() -> Self {
        Self {
            is_enabled: false,
            margin_db: 10,
            min_dr: 0,
            max_dr: None,
            min_nb_trans: 1,
            max_nb_trans: 3,
            min_history: 6,
            back_off: None,
        }
    }
}

/// The class B settings of a profile.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ClassBSettings {
    /// Seconds that a device has to acknowledge a downlink.
    #[n(0)]
    pub timeout_s: u32,
    /// 0..=7. It holds until the device sends PingSlotInfoReq.
    #[n(1)]
    pub periodicity: u8,
    /// The data rate that PingSlotChannelReq asks for.
    #[n(2)]
    pub dr: u8,
    /// The frequency that PingSlotChannelReq asks for; 0 for the region's.
    #[n(3)]
    pub frequency_hz: u32,
    /// Whether queue items go in ping slots alone, and never with the answer to an uplink.
    #[n(4)]
    pub downlink_only: bool,
}

/// How often a device sends a rejoin-request of type 0 (LoRaWAN 1.1 §5.14).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RejoinParams {
    /// Every 2^(n + 10) seconds, 0..=15.
    #[n(0)]
    pub max_time_n: u8,
    /// Every 2^(n + 4) uplinks, 0..=15.
    #[n(1)]
    pub max_count_n: u8,
}
