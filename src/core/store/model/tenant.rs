//! Tenants and their users.

use clock::WallTime;
use minicbor::{Decode, Encode};

use super::Tags;
use crate::Id;

/// A tenant is an organisation that owns applications, device profiles, devices and gateways. A
/// tenant's users do not see the objects of other tenants.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Tenant {
    /// The tenant's identifier.
    #[n(0)]
    pub id: Id,
    /// The tenant's name. The name is unique, so API clients can use it instead of the identifier.
    #[n(1)]
    pub name: String,
    /// Description in free text.
    #[n(2)]
    pub description: String,
    /// Whether the tenant can own gateways.
    #[n(3)]
    pub can_have_gateways: bool,
    /// Maximum number of gateways; 0 means no limit.
    #[n(4)]
    pub max_gateway_count: u32,
    /// Maximum number of devices; 0 means no limit.
    #[n(5)]
    pub max_device_count: u32,
    /// Whether other tenants are barred from receiving uplinks through this tenant's gateways.
    #[n(6)]
    pub private_gateways_up: bool,
    /// Whether other tenants are barred from sending downlinks through this tenant's gateways.
    #[n(7)]
    pub private_gateways_down: bool,
    /// Key-value pairs that users attach to the tenant.
    #[n(8)]
    pub tags: Tags,
    /// When the tenant was created.
    #[n(9)]
    pub created_at: WallTime,
    /// When the tenant was last changed.
    #[n(10)]
    pub updated_at: WallTime,
    /// What it may use.
    #[n(11)]
    pub quotas: Option<crate::access::Quotas>,
    /// The addresses of its devices, in place of the cluster's.
    #[n(12)]
    pub dev_addr_prefixes: Option<Vec<mac::DevAddrPrefix>>,
}

/// The rights that a user has in one tenant. A user who has none of the admin flags has read-only
/// access to the tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct TenantUser {
    /// Whether the user is allowed to manage everything within the tenant.
    #[n(0)]
    pub is_admin: bool,
    /// Whether the user is allowed to manage devices, applications and device profiles.
    #[n(1)]
    pub is_device_admin: bool,
    /// Whether the user is allowed to manage the tenant's gateways.
    #[n(2)]
    pub is_gateway_admin: bool,
    /// When the user was added to the tenant.
    #[n(3)]
    pub created_at: WallTime,
    /// The time of the last change to the user's rights in the tenant.
    #[n(4)]
    pub updated_at: WallTime,
    /// The only applications that the user reaches, unless it administers the tenant or its
    /// devices.
    #[n(5)]
    pub grants: Option<crate::access::Grants>,
    /// `Some(true)` if the rights follow the user's groups at an identity provider.
    #[n(6)]
    pub by_provider: Option<bool>,
}

impl TenantUser {
    /// See [`Self::by_provider`].
    pub fn is_from_provider(&self) -> bool {
        self.by_provider == Some(true)
    }

    /// Returns whether both allow the same.
    pub fn has_rights_of(&self, other: &Self) -> bool {
        (self.is_admin, self.is_device_admin, self.is_gateway_admin, &self.grants)
            == (other.is_admin, other.is_device_admin, other.is_gateway_admin, &other.grants)
    }
}
