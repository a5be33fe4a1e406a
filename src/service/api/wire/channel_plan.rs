//! The API's data types for channel plans and for ADR. ChirpStack's API has none of them.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::names;
use super::schema::{Time, needs};

/// The channels, receive windows and limits that a network uses within its region.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("name"))]
pub struct ChannelPlan {
    /// Name of the plan: letters, digits, `_`, `-` and `.`. It never changes.
    pub name: String,
    /// Free-form description of the plan.
    pub description: String,
    /// Region of the plan. It never changes.
    #[serde(deserialize_with = "names::region")]
    #[schemars(extend("enum" = lorawan::REGIONS.map(|region| region.name)))]
    pub region: String,
    /// Whether the plan is built in. Such a plan cannot be changed.
    pub is_built_in: bool,
    /// The uplink channels in US915, AU915 and CN470, like `8-15+65`. Empty enables all.
    pub channels: String,
    /// In the other regions, the frequencies beyond the default channels, in hertz. A device has
    /// at most 16 channels.
    pub extra_channels: Vec<u32>,
    /// The channels whose RX1 is not on the uplink's frequency (DlChannelReq).
    pub rx1_channels: Vec<Rx1Channel>,
    /// Seconds from the end of an uplink to RX1, up to 15. The value 0 is treated as 1.
    pub rx1_delay: u8,
    /// Data rate offset of RX1.
    pub rx1_dr_offset: u8,
    /// Data rate of RX2, or null for the region's default.
    pub rx2_dr: Option<u8>,
    /// Frequency of RX2 in hertz, or null for the region's default.
    pub rx2_frequency: Option<u32>,
    /// Whether an uplink may last at most 400 ms. Only in AS923 and AU915.
    pub uplink_dwell_time: bool,
    /// Whether a downlink may last at most 400 ms. Only in AS923.
    pub downlink_dwell_time: bool,
    /// The highest EIRP of a device in dBm, or null for the region's. Only in AS923 and AU915.
    pub max_eirp: Option<i8>,
    /// The frequencies of all uplink channels in hertz. The server computes them.
    pub frequencies: Vec<u32>,
}

/// The RX1 frequency of one channel.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Rx1Channel {
    /// Index of the uplink channel, counted from 0.
    pub channel: u8,
    /// Frequency of its RX1 in hertz.
    pub frequency: u32,
}

/// One channel plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ChannelPlanDetails {
    /// The plan.
    pub channel_plan: ChannelPlan,
    /// When it was last changed; null for a built-in plan.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
}

/// The settings of adaptive data rate. A field that is left out has its default.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AdrSettings {
    /// Whether the server steers the devices that set the ADR bit. Default: true.
    pub enabled: bool,
    /// The SNR to keep above what the data rate needs, 0 to 30 dB. Default: 10.
    pub margin: u8,
    /// The slowest data rate. Default: 0.
    pub min_dr: u8,
    /// The fastest data rate, or null for the region's.
    pub max_dr: Option<u8>,
    /// The fewest transmissions of an uplink, 1 to 15. Default: 1.
    pub min_nb_trans: u8,
    /// The most transmissions of an uplink. Default: 3.
    pub max_nb_trans: u8,
    /// Number of uplinks to collect before a step, 1 to 20. Default: 6.
    pub min_history: u8,
    /// ADR_ACK_LIMIT: a device asks for a downlink after this many uplinks without one. A power of
    /// two. Only a profile of LoRaWAN 1.1 can have another value than the default, 64.
    pub ack_limit: u16,
    /// ADR_ACK_DELAY: it then steps back after this many more. A power of two. Only a profile of
    /// LoRaWAN 1.1 can have another value than the default, 32.
    pub ack_delay: u16,
}

impl From<mac::AdrSettings> for AdrSettings {
    fn from(one: mac::AdrSettings) -> Self {
        let mac::AdrSettings { min_dr, max_dr, min_nb_trans, max_nb_trans, min_history, .. } = one;
        let (enabled, margin) = (one.is_enabled, one.margin_db);
        let mac::AdrBackOff { limit_exp, delay_exp } = one.back_off.unwrap_or_default();
        let [ack_limit, ack_delay] = [limit_exp, delay_exp].map(|exp| 1 << exp.min(15));
        Self {
            enabled,
            margin,
            min_dr,
            max_dr,
            min_nb_trans,
            max_nb_trans,
            min_history,
            ack_limit,
            ack_delay,
        }
    }
}

impl Default for AdrSettings {
    fn default() -> Self {
        Self { enabled: true, ..mac::AdrSettings::default().into() }
    }
}

/// A change that ADR has asked of a device.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct AdrDecision {
    /// When it was decided.
    #[schemars(with = "Option<Time>")]
    pub time: Option<WallTime>,
    /// The data rate asked for.
    pub dr: u8,
    /// The TXPower index asked for. 0 is the highest power.
    pub tx_power_index: u8,
    /// The number of transmissions asked for.
    pub nb_trans: u8,
    /// What changes, like `DR0 to DR3`.
    pub change: String,
    /// The figures that led to it.
    pub reason: String,
    /// What became of it.
    #[schemars(extend("enum" = [
        "UNANSWERED", "ACCEPTED", "MASK_REFUSED", "DATA_RATE_REFUSED", "POWER_REFUSED",
        "NOT_APPLIED"
    ]))]
    pub outcome: String,
}
