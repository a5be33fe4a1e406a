//! Gateways.

use clock::WallTime;
use lorawan::{GatewayEui, Location};
use minicbor::{Decode, Encode};

use super::Tags;
use crate::Id;

/// The channel plan of a gateway.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct GatewayPlan {
    /// Which plan it is.
    #[n(0)]
    pub plan: mac::PlanName,
    /// The plan's region, which never changes. The gateway sends only to devices of this region.
    #[n(1)]
    pub region: String,
}

/// A registered gateway.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Gateway {
    /// Gateway EUI.
    #[n(0)]
    pub gateway_id: GatewayEui,
    /// The tenant that owns the gateway.
    #[n(1)]
    pub tenant_id: Id,
    /// Display name.
    #[n(2)]
    pub name: String,
    /// Description in free text.
    #[n(3)]
    pub description: String,
    /// Position of the gateway.
    #[n(4)]
    pub location: Location,
    /// Key-value pairs that users attach to the gateway.
    #[n(5)]
    pub tags: Tags,
    /// Key-value pairs that the gateway itself reports.
    #[n(6)]
    pub metadata: Tags,
    /// Expected time between two status reports of the gateway, in seconds.
    #[n(7)]
    pub stats_interval_s: u32,
    /// Antenna gain in tenths of a dBi, which the server subtracts from the EIRP. ChirpStack's API
    /// has no field for the antenna gain.
    #[n(8)]
    pub antenna_gain_ddbi: i16,
    /// Maximum EIRP in dBm; `None` for the region's limit. ChirpStack's API has no field for the
    /// maximum EIRP.
    #[n(9)]
    pub max_eirp_dbm: Option<i8>,
    /// Index of the RF chain that sends downlinks; `None` for chain 0. ChirpStack's API has no
    /// field for the RF chain.
    #[n(10)]
    pub downlink_rf_chain: Option<u8>,
    /// When the gateway was created.
    #[n(11)]
    pub created_at: WallTime,
    /// When the gateway was last changed.
    #[n(12)]
    pub updated_at: WallTime,
    /// The plan that the gateway is set up for.
    #[n(13)]
    pub channel_plan: Option<GatewayPlan>,
    /// `Some(false)` exempts it from the duty cycle.
    #[n(14)]
    pub enforce_duty_cycle: Option<bool>,
    /// `None` if anybody may speak for it. Only [`crate::Command::SetGatewayCredentials`] sets it.
    #[n(15)]
    pub credentials: Option<Box<super::GatewayCredentials>>,
    /// `Some(true)` if the position that it reports is ignored.
    #[n(16)]
    pub is_location_locked: Option<bool>,
    /// The site whose nodes own the devices that it hears.
    #[n(17)]
    pub site: Option<crate::SiteName>,
}

/// What a gateway has said about itself.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct GatewayReport {
    /// Its new position.
    #[n(0)]
    pub location: Option<Location>,
    /// Its new metadata.
    #[n(1)]
    pub metadata: Option<Tags>,
}
