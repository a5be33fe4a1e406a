//! The API's data types for rights by application, invitations, quotas and usage.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::Time;

/// The applications and device profiles to which a user or an API key is limited in a tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Grants {
    /// The only applications that it sees. Administrators of the tenant and of its devices see all.
    /// If a request omits this field, they stay as they are.
    pub applications: Option<Vec<ApplicationGrant>>,
    /// The device profiles that it may change. If a request omits this field, they stay.
    pub device_profiles: Option<Vec<ProfileGrant>>,
    /// Whether it is limited although both lists are empty. Only `false` with empty lists opens all
    /// applications again. ChirpStack's API does not have this field.
    pub is_limited: Option<bool>,
}

/// The right to an application.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ApplicationGrant {
    /// ID or name of the application.
    pub application_id: String,
    /// Whether the application and its devices can only be read.
    pub is_read_only: bool,
}

/// The right to change a device profile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ProfileGrant {
    /// ID or name of the device profile.
    pub device_profile_id: String,
}

/// Rights in a tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Roles {
    /// Whether the user can change everything in the tenant.
    pub is_admin: bool,
    /// Whether the user can change devices, applications and device profiles.
    pub is_device_admin: bool,
    /// Whether the user can create, edit and delete gateways.
    pub is_gateway_admin: bool,
    /// What the user is limited to.
    #[serde(flatten)]
    pub grants: Grants,
}

/// An invitation into a tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Invitation {
    /// Its UUID, assigned by the server.
    pub id: String,
    /// The login name that a new user gets, usually an e-mail address.
    pub email: String,
    /// The rights that it gives.
    #[serde(flatten)]
    pub roles: Roles,
    /// Whether the server mails the link to `email`, and shows it to nobody else.
    pub by_mail: bool,
    /// Who has made it. The server sets this field.
    pub created_by: String,
    /// When it expires. The server sets this field.
    #[schemars(with = "Option<Time>")]
    pub expires_at: Option<WallTime>,
}

/// A link that lets somebody into a tenant, or choose a password. It is shown only once.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Link {
    /// The link; empty if it was mailed. It begins with `#` unless the server knows its public URL,
    /// and then belongs behind the address of the web page.
    pub link: String,
    /// When it expires.
    #[schemars(with = "Option<Time>")]
    pub expires_at: Option<WallTime>,
}

impl core::fmt::Debug for Link {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Link")
    }
}

/// What an invitation offers to whoever has its link.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct InvitationOffer {
    /// The name of the tenant.
    pub tenant_name: String,
    /// The login name that a new user gets.
    pub email: String,
}

/// The API keys that a user has made. They keep working without the user.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KeysOfUser {
    /// The keys that the caller can see.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub api_keys: Vec<super::ApiKey>,
}

/// What a tenant may use. 0 means no limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Quotas {
    /// Calls of the API in a minute, on each node. Keys and users each have so many.
    pub calls_per_minute: u32,
    /// Downlinks that are queued in an hour of the clock, by the API or MQTT.
    pub downlinks_per_hour: u32,
    /// Milliseconds that its codecs run in a minute, on each node. Further uplinks wait.
    pub codec_ms_per_minute: u32,
    /// Integrations of all its applications.
    pub integrations: u32,
}

/// What a tenant has used.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Usage {
    /// The last thirteen months in UTC, the oldest first.
    pub months: Vec<MonthlyUsage>,
    /// Its quotas.
    pub quotas: Quotas,
    /// The downlinks that have counted against the quota in this hour.
    pub downlinks_this_hour: u32,
    /// Why the figures may be too low; empty if they are whole.
    pub warning: String,
}

/// What a tenant has used in one month.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MonthlyUsage {
    /// The month, like `2026-11`.
    pub month: String,
    /// Accepted uplinks.
    pub uplinks: u64,
    /// Downlinks that a gateway has sent to single devices, with join-accepts and MAC commands.
    pub downlinks: u64,
    /// The air time of accepted uplinks and join-requests, in milliseconds.
    pub uplink_airtime_ms: u64,
    /// The air time of those downlinks, in milliseconds.
    pub downlink_airtime_ms: u64,
}
