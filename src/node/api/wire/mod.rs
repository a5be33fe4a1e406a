//! The API's data types, which both the web layer and the command line use. In JSON, fields have
//! the same names as in ChirpStack's REST API, in camelCase. A field that is absent or null has its
//! default value.
//!
//! Comments name each field that ChirpStack's API does not have. In JSON, times are in the format
//! of RFC 3339, and bytes are in base64.

mod account;
mod application;
mod broker;
mod cluster;
mod device;
mod discovery;
mod event;
mod gateway;
mod import;
mod member;
mod names;
mod node;
mod profile;
mod schema;
mod tenant;
mod upgrade;

pub use account::{
    ApiKey, ApiKeyCreated, LoginToken, MqttUser, MqttUserCreated, NewPassword, NewUser, Profile,
    ProfileTenant, User, UserCreated, UserDetails, UserListItem, UserTenant,
};
pub use application::{Application, ApplicationDetails, ApplicationListItem};
pub use broker::{
    MqttClient, MqttClients, MqttRoute, MqttRoutes, MqttSession, RouteCheck, RouteDifference,
};
pub use cluster::{
    Autoheal, ClusterInfo, ClusterSettings, KeptFrames, MemberInfo, MembershipAnswer,
    PartitionInfo, PartitionView,
};
pub use device::{
    ActivationDetails, Device, DeviceActivation, DeviceDetails, DeviceKeys, DeviceKeysDetails,
    DeviceListItem, DeviceStatus, NextFCntDown, QueueItem, QueueItems, RandomDevAddr,
};
pub use discovery::{DiscoveryAttempt, DiscoveryInfo};
pub use event::{EventItem, EventPage, WatchItem, WatchLevel, WatchLine, WatchPage};
pub use gateway::{
    Gateway, GatewayDetails, GatewayListItem, GatewayState, Location, UnknownGateway,
};
pub use import::{
    DeviceChange, DeviceImport, DeviceToImport, DeviceVerdict, DevicesImport, GivenDevice,
    ImportAction, ImportReport, ImportedItem, ImportedSession,
};
pub use member::{MemberEvent, MemberEventPage, MemberNews};
pub use node::{Health, Listen, Metric, MetricKind, NodeInfo, NodeState, Sample};
pub use profile::{DeviceProfile, DeviceProfileDetails, DeviceProfileListItem, Measurement};
pub use tenant::{
    Tenant, TenantDetails, TenantListItem, TenantUser, TenantUserDetails, TenantUserListItem,
};
pub use upgrade::{CookieRotation, MemberLevel, RotationPhase, UpgradeInfo};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Tags: names and values that users attach to objects.
pub type Tags = std::collections::BTreeMap<String, String>;

/// An answer without content, written as `{}` in JSON.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Empty {}

/// The answer after an object was created.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Created {
    /// UUID of the new object.
    pub id: String,
}

/// One page of a list.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "ListOf{T}")]
pub struct List<T> {
    /// Number of matching items on all pages of the list together.
    pub total_count: u32,
    /// The items on this page. If `limit` was 0, there are no items.
    pub result: Vec<T>,
}

/// The filters, the order and the page of a list. A filter with an empty text matches every item.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ListQuery {
    /// Maximum number of items on the page, at most 1,000. If the limit is 0, the answer contains
    /// only the number of matching items.
    pub limit: u32,
    /// Number of matching items to skip before the page begins.
    pub offset: u32,
    /// Text that the name, the EUI or the e-mail address of an item must contain. Upper and lower
    /// case are equal.
    pub search: String,
    /// Only items of the tenant with this id or name.
    pub tenant_id: String,
    /// In a list of devices: only devices of the application with this id or name.
    pub application_id: String,
    /// In a list of devices: only devices whose device profile has this id or name.
    pub device_profile_id: String,
    /// In a list of tenants: only tenants to which the user with this id or e-mail address belongs.
    pub user_id: String,
    /// The value by which the list is sorted: `NAME`, `DEV_EUI`, `GATEWAY_ID`, `LAST_SEEN_AT` or
    /// `DEVICE_PROFILE_NAME`.
    pub order_by: String,
    /// Whether the list is sorted in descending order.
    pub order_by_desc: bool,
    /// In a list of API keys: only the keys of global administrators.
    pub is_admin: bool,
    /// In a list of devices or gateways: only items that have all these tags with these values.
    pub tags: Tags,
    /// In a list of device profiles: only profiles that belong to no tenant.
    pub global_only: bool,
    /// In a list of device profiles: only profiles that belong to a tenant.
    pub tenant_only: bool,
}
