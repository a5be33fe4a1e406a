//! The API's data types for roaming partners. ChirpStack has them in its configuration file.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Tags;
use super::schema::Time;

/// What this network is to a roaming partner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum RoamingRole {
    /// Both of the others.
    #[default]
    Both,
    /// The devices of this network use the partner's gateways.
    Serving,
    /// The partner's devices use the gateways of this network.
    Forwarding,
}

/// A roaming partner. Its secrets read as empty, and an empty one keeps its value.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RoamingPartner {
    /// Its NetID, 6 hexadecimal digits. It never changes.
    pub net_id: String,
    /// Its name: letters, digits, `_`, `-` and `.`. Empty for the NetID.
    pub name: String,
    /// Where the messages to it are posted.
    pub url: String,
    /// What this network is to it.
    pub role: RoamingRole,
    /// The addresses of its devices, like `26000000/7`. Empty for those of its NetID.
    pub dev_addr_prefixes: Vec<String>,
    /// The JoinEUIs whose join-requests it gets, like `70b3d57ed0000000/36`. For any other, a join
    /// server is asked which network serves the device.
    pub join_eui_prefixes: Vec<String>,
    /// The Lifetime that it is given for the devices of this network, in seconds, up to a day. 0 is
    /// stateless roaming.
    pub lifetime: u32,
    /// Whether its requests are answered by a later POST, and not in the response.
    pub is_asynchronous: bool,
    /// Whether `/fns` or `/sns` is added to the URL, for the partner's role in a message.
    pub has_role_suffix: bool,
    /// The NSID of this network server, 16 hexadecimal digits. With it, forwarded uplinks have
    /// version 1.1 of the Backend Interfaces, and without it 1.0.
    pub ns_id: String,
    /// How many frames each node may forward to it in a second, up to 500. 0 for 100.
    pub calls_per_second: u32,
    /// What it must send as `Authorization: Bearer TOKEN`, at least 16 characters. It is secret. A
    /// new partner without one gets a random one.
    pub token: String,
    /// Further headers of each request to it, like `Authorization`. Their values are secret, and
    /// must be given again for another host.
    pub headers: Tags,
    /// The CAs to trust, as PEM. Empty for those of the system.
    pub ca_certificate: String,
    /// The certificate to show to the partner, with its chain, as PEM. Empty for none.
    pub client_certificate: String,
    /// Its private key, as PEM. It is secret.
    pub client_key: String,
}

impl core::fmt::Debug for RoamingPartner {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "RoamingPartner({:?})", self.net_id)
    }
}

/// A new roaming partner.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RoamingPartnerCreated {
    /// Its NetID.
    pub net_id: String,
    /// The token to give it. It is not shown again.
    pub token: String,
}

impl core::fmt::Debug for RoamingPartnerCreated {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "RoamingPartnerCreated({:?})", self.net_id)
    }
}

/// Frames, and their time on air.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RoamingTraffic {
    /// Their number.
    pub frames: u64,
    /// Their time on air, in milliseconds.
    pub airtime_ms: u64,
}

/// The accepted frames of one month.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RoamingUsage {
    /// The month in UTC, like `2027-01`.
    pub month: String,
    /// From the devices of this network, through the partner's gateways.
    pub served_uplinks: RoamingTraffic,
    /// To them.
    pub served_downlinks: RoamingTraffic,
    /// From the partner's devices, through the gateways of this network.
    pub forwarded_uplinks: RoamingTraffic,
    /// To them.
    pub forwarded_downlinks: RoamingTraffic,
}

/// One roaming partner, with its usage and its version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RoamingPartnerDetails {
    /// Its settings.
    pub roaming_partner: RoamingPartner,
    /// Up to 24 months, the latest first.
    pub usage: Vec<RoamingUsage>,
    /// Why a node's last call to it has failed, within the last hour. Empty if none has.
    pub error: String,
    /// When its settings were last changed.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
}

/// A message of the LoRaWAN Backend Interfaces. It has no field if the answer follows in a POST.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BackendMessage(pub serde_json::Map<String, serde_json::Value>);
