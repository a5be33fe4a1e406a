//! The API's data types for gateways.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Tags;
use super::schema::{Time, needs};

/// The location of a gateway.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Location {
    /// Latitude in degrees north.
    pub latitude: f64,
    /// Longitude in degrees east.
    pub longitude: f64,
    /// Altitude in metres above sea level.
    pub altitude: f64,
}

/// The registration of a gateway.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("name"))]
pub struct Gateway {
    /// EUI-64 of the gateway.
    pub gateway_id: String,
    /// Human-readable name of the gateway.
    pub name: String,
    /// Free-form description of the gateway.
    pub description: String,
    /// Location of the gateway.
    pub location: Location,
    /// Tenant that owns the gateway.
    pub tenant_id: String,
    /// User-defined key-value tags for the gateway.
    pub tags: Tags,
    /// Key-value metadata that the gateway reports about itself.
    pub metadata: Tags,
    /// Interval between the gateway's status reports, in seconds. The value 0 selects the default
    /// of 30.
    pub stats_interval: u32,
    /// Antenna gain of the gateway in dBi. The server subtracts this gain from the EIRP to get the
    /// transmit power. ChirpStack's API does not have this field.
    pub antenna_gain: f64,
    /// Maximum EIRP of the gateway in dBm, or null to use the region's maximum. ChirpStack's API
    /// does not have this field.
    pub max_eirp: Option<i8>,
    /// The gateway's RF chain to use for downlinks, or null to use chain 0. ChirpStack's API does
    /// not have this field.
    pub downlink_rf_chain: Option<u8>,
    /// Name of the channel plan that the gateway is set up for; empty for none. A gateway with a
    /// plan sends only to devices of that plan's region. If the field is left out, the gateway
    /// keeps its plan. ChirpStack's API does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub channel_plan: Option<String>,
    /// Whether the server keeps the gateway within the duty cycle of its region. If the field is
    /// left out, a new gateway has true, and another keeps its value. ChirpStack's API does not
    /// have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub enforce_duty_cycle: Option<bool>,
    /// Whether `location` stays, whatever position the gateway reports. If the field is left out, a
    /// new location is locked, 0, 0 is not, and an unchanged one stays as it is. ChirpStack's API
    /// does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub is_location_locked: Option<bool>,
    /// Name of the gateway's site; empty for none. Nodes with this `node.site` answer the devices
    /// that it hears. If the field is left out, the gateway keeps its site. ChirpStack's API does
    /// not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    pub site: Option<String>,
    /// Set for a request that has none of `antennaGain`, `maxEirp` and `downlinkRfChain`.
    #[serde(skip)]
    pub keeps_radio: bool,
}

/// Whether a gateway is online.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum GatewayState {
    /// No node has received a message from the gateway. Nodes track gateway activity only in
    /// memory, so a restart makes a node forget which gateways it has seen.
    #[default]
    NeverSeen,
    /// A node has recently received a message from the gateway. "Recently" means within twice the
    /// gateway's statistics interval (`statsInterval`).
    Online,
    /// No node has received a message from the gateway for more than twice the gateway's
    /// `statsInterval`.
    Offline,
}

/// A gateway, with its creation, modification and last-seen timestamps.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewayDetails {
    /// The registration of the gateway.
    pub gateway: Gateway,
    /// The time at which the gateway was registered.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// The time at which the gateway was last modified.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// The time at which a node last received a message from the gateway.
    #[schemars(with = "Option<Time>")]
    pub last_seen_at: Option<WallTime>,
    /// Whether the gateway is online. ChirpStack's API does not have this field.
    pub state: GatewayState,
    /// Seconds since the gateway's last PULL_DATA, or null if there is no downlink path to the
    /// gateway. ChirpStack's API does not have this field.
    pub pull_age: Option<f64>,
    /// The sub-bands with a duty cycle in which the gateway has sent within the last hour.
    /// ChirpStack's API does not have this field.
    pub sub_bands: Vec<SubBandUse>,
    /// What it must show to connect. ChirpStack's API does not have this field.
    pub credential: super::GatewayCredential,
}

/// The airtime of a gateway in a sub-band, within the last hour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SubBandUse {
    /// Lower edge of the sub-band in hertz.
    pub min_frequency: u32,
    /// Upper edge of the sub-band in hertz.
    pub max_frequency: u32,
    /// The limit in percent of the time.
    pub duty_cycle: f64,
    /// The limit in seconds an hour.
    pub allowed: f64,
    /// The seconds that count against the limit.
    pub used: f64,
    /// The seconds of `used` that are assumed for the time before the server started.
    pub assumed: f64,
}

impl From<mac::AirtimeUse> for SubBandUse {
    fn from(mac::AirtimeUse { sub_band, used, assumed }: mac::AirtimeUse) -> Self {
        Self {
            min_frequency: sub_band.from_hz,
            max_frequency: sub_band.to_hz,
            duty_cycle: f64::from(sub_band.permille) / 10.0,
            allowed: sub_band.allowed().as_secs_f64(),
            used: (used.as_secs_f64() * 1_000.0).round() / 1_000.0,
            assumed: assumed.as_secs_f64(),
        }
    }
}

/// A summary of one gateway, as returned when listing gateways.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewayListItem {
    /// Tenant that owns the gateway.
    pub tenant_id: String,
    /// EUI-64 of the gateway.
    pub gateway_id: String,
    /// Human-readable name of the gateway.
    pub name: String,
    /// Free-form description of the gateway.
    pub description: String,
    /// Location of the gateway.
    pub location: Location,
    /// Key-value metadata that the gateway reports about itself.
    pub properties: Tags,
    /// The time at which the gateway was registered.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// The time at which the gateway was last modified.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// The time at which a node last received a message from the gateway.
    #[schemars(with = "Option<Time>")]
    pub last_seen_at: Option<WallTime>,
    /// Whether the gateway is online.
    pub state: GatewayState,
}
