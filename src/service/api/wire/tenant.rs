//! The API's data types for tenants and for the rights of users in a tenant.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Tags;
use super::schema::{Time, needs};

/// A tenant: an organisation that owns applications, devices and gateways.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = needs("name"))]
pub struct Tenant {
    /// UUID of the tenant, assigned by the server.
    pub id: String,
    /// Name of the tenant.
    pub name: String,
    /// Free-form description of the tenant.
    pub description: String,
    /// Whether the tenant can own gateways.
    pub can_have_gateways: bool,
    /// Maximum number of gateways that the tenant can own. The value 0 means unlimited.
    pub max_gateway_count: u32,
    /// Maximum number of devices that the tenant can own. The value 0 means unlimited.
    pub max_device_count: u32,
    /// Whether other tenants are barred from receiving uplinks through this tenant's gateways.
    pub private_gateways_up: bool,
    /// Whether other tenants are barred from sending downlinks through this tenant's gateways.
    pub private_gateways_down: bool,
    /// User-defined key-value tags for the tenant.
    pub tags: Tags,
    /// The blocks from which its devices get their DevAddr, like `48000800/29`. With an empty list,
    /// those of the cluster apply. If a request omits this field, the blocks stay as they are.
    pub dev_addr_prefixes: Option<Vec<String>>,
    /// What it may use. If a request omits this field, the quotas stay as they are. ChirpStack's
    /// API does not have it.
    pub quotas: Option<super::Quotas>,
}

/// A tenant, with creation and modification timestamps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TenantDetails {
    /// The tenant's details.
    pub tenant: Tenant,
    /// When the tenant was created.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// When the tenant was last changed.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
}

/// One entry in a list of tenants.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TenantListItem {
    /// UUID of the tenant, assigned by the server.
    pub id: String,
    /// When the tenant was created.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// When the tenant was last changed.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// Name of the tenant.
    pub name: String,
    /// Whether the tenant can own gateways.
    pub can_have_gateways: bool,
    /// Whether other tenants are barred from receiving uplinks through this tenant's gateways.
    pub private_gateways_up: bool,
    /// Whether other tenants are barred from sending downlinks through this tenant's gateways.
    pub private_gateways_down: bool,
    /// Maximum number of gateways that the tenant can own. The value 0 means unlimited.
    pub max_gateway_count: u32,
    /// Maximum number of devices that the tenant can own. The value 0 means unlimited.
    pub max_device_count: u32,
}

/// A user's permissions in a tenant. If none of the flags `isAdmin`, `isDeviceAdmin` and
/// `isGatewayAdmin` is set, the user can only read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TenantUser {
    /// The tenant that these permissions apply to.
    pub tenant_id: String,
    /// Identifier of the user. The user ID can be omitted if `email` is given.
    pub user_id: String,
    /// Whether the user is allowed to modify everything in the tenant.
    pub is_admin: bool,
    /// Whether the user is allowed to manage the tenant's devices, applications and device
    /// profiles.
    pub is_device_admin: bool,
    /// Whether the user is allowed to manage the tenant's gateways.
    pub is_gateway_admin: bool,
    /// E-mail address of the user.
    pub email: String,
    /// What it is limited to.
    #[serde(flatten)]
    pub grants: super::Grants,
}

/// A user's permissions in a tenant, with creation and modification timestamps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TenantUserDetails {
    /// The user's permissions in the tenant.
    pub tenant_user: TenantUser,
    /// The time at which the user was added to the tenant.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// The time of the most recent change to the user's permissions.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
}

/// One entry in the list of a tenant's users.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TenantUserListItem {
    /// The tenant that these permissions apply to.
    pub tenant_id: String,
    /// Identifier of the user.
    pub user_id: String,
    /// The time at which the user was added to the tenant.
    #[schemars(with = "Option<Time>")]
    pub created_at: Option<WallTime>,
    /// The time of the most recent change to the user's permissions.
    #[schemars(with = "Option<Time>")]
    pub updated_at: Option<WallTime>,
    /// E-mail address of the user.
    pub email: String,
    /// Whether the user is allowed to modify everything in the tenant.
    pub is_admin: bool,
    /// Whether the user is allowed to manage the tenant's devices, applications and device
    /// profiles.
    pub is_device_admin: bool,
    /// Whether the user is allowed to manage the tenant's gateways.
    pub is_gateway_admin: bool,
    /// What it is limited to.
    #[serde(flatten)]
    pub grants: super::Grants,
    /// Whether the rights follow the user's groups at the identity provider. The server sets this
    /// field, which ChirpStack's API does not have.
    pub is_from_provider: bool,
}
