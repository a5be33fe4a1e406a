//! The API's data types, which both the web layer and the command line use. In JSON, fields have
//! the same names as in ChirpStack's REST API, in camelCase. A field that is absent or null has its
//! default value.
//!
//! If a field does not exist in ChirpStack's API, its comment says so. In JSON, times are in the
//! format of RFC 3339, and bytes are in base64.

mod account;
mod application;
mod audit;
mod backup;
mod broker;
mod channel_plan;
mod choices;
mod codec;
mod demo;
mod device;
mod device_batch;
mod device_model;
mod device_status;
mod doctor;
mod eliasdb;
mod event;
mod fuota;
mod gateway;
mod gateway_setup;
mod history;
mod import;
mod import_file;
mod integration;
mod join_server;
mod link_metrics;
mod login;
mod migration;
mod multicast;
pub(crate) mod names;
mod object_import;
mod profile;
mod relay;
mod relay_gateway;
mod rights;
mod roaming;
mod summary;
mod tenant;
mod values;
mod web;

pub use reports::{
    Acknowledgement, ActionPreview, Alert, AlertChannel, AlertChannels, AlertKind, AlertList,
    AlertReceipt, AlertRecipients, AlertSeverity, AlertSubject, Autoheal, BackupStatus,
    BatteryState, BufferedUplinks, ClusterInfo, ClusterMembers, ClusterSettings, ClusterWatchItem,
    ClusterWatchPage, CookieRotation, CopyChange, CopyRequest, CopyType, DbCopy, DbInfo, DbMember,
    DbTable, DeviceState, DiscoveryAttempt, DiscoveryInfo, DiskUsage, DropInfo, Frame, FrameAnswer,
    FrameAttempt, FrameFields, FrameKind, FramePage, FrameReception, FrameResult, FrameValue,
    GatewayFailure, GatewayNode, GatewayProtocol, GatewayStat, GatewayStats, Health, HeardDevice,
    HistoryReport, HistoryTable, HistoryTransfer, Housekeeping, IntegrationTestResult, Listen,
    MemberAlert, MemberContact, MemberDetails, MemberEvent, MemberEventKind, MemberEventPage,
    MemberInfo, MemberLevel, MemberLog, MemberLogLine, MemberPreview, MemberReport,
    MembershipResponse, MemoryUsage, Metric, MetricKind, NodeInfo, NodeState, PartitionInfo,
    PartitionView, PerformanceMinute, PingResult, ProblemList, RefusedFrames, ReplicationRequest,
    RotationPhase, Sample, Traffic, TrafficMinute, UnknownDevices, UnknownGateway, UpgradeInfo,
    WatchItem, WatchLevel, WatchLine, WatchPage,
};

pub use reports::audit::AuditRecord;

pub use self::audit::{AuditDelivery, AuditPage, AuditTarget};
pub use self::backup::{BackupSchedule, Backups, NodeBackups};
pub use self::demo::{DemoFault, DemoOrder, DemoStatus, SimulatedDevice};
pub use self::device_model::{
    DeviceModel, DeviceModelDetails, ProfileModel, Vendor, VendorDetails,
};
pub use self::doctor::{DoctorCheck, DoctorReport, DoctorVerdict};
pub use self::gateway_setup::{
    CredentialRequest, GatewayConfig, GatewayCredential, GatewaySetup, SetupItem,
};
pub use self::integration::{
    HttpIntegration, HttpIntegrationDetails, InfluxDbIntegration, InfluxDbIntegrationDetails,
    Integration, IntegrationDetails, IntegrationKind, IntegrationListItem, Replay, SetAsideChoice,
    SetAsideEvent, Skip, SkippedEvent, ThingsBoardIntegration, ThingsBoardIntegrationDetails,
};
pub use self::join_server::{
    JoinServer, JoinServerContext, JoinServerDetails, JoinServerTest, KeyEnvelope,
};
pub use self::login::{
    GroupRule, LinkUse, LoginItem, LoginOptions, LoginSettings, PasswordChange, Provider,
    RecoveryCodes, SecondFactorActivation, SecondFactorOffer, SignOnCode, SignOnEnd, SignOnStart,
};
pub use self::migration::{
    MigrationCount, MigrationOrder, MigrationRemark, MigrationState, MigrationStatus,
};
pub use self::object_import::{ObjectImport, ObjectVerdict};
pub use self::relay::{RelayDeviceChoice, RelayDeviceListItem, RelayListItem, RelayReport};
pub use self::relay_gateway::{RelayGateway, RelayGatewayDetails, RelayGatewayListItem};
pub use self::rights::{
    ApplicationGrant, Grants, Invitation, InvitationOffer, KeysOfUser, Link, MonthlyUsage,
    ProfileGrant, Quotas, Roles, Usage,
};
pub use self::roaming::{
    BackendMessage, RoamingPartner, RoamingPartnerCreated, RoamingPartnerDetails, RoamingRole,
    RoamingTraffic, RoamingUsage,
};
pub use account::{
    ApiKey, ApiKeyCreated, LoginToken, MqttUser, MqttUserCreated, NewPassword, NewUser, Profile,
    ProfileTenant, User, UserCreated, UserDetails, UserListItem, UserTenant,
};
pub use application::{Application, ApplicationDetails, ApplicationListItem};
pub use broker::{
    MqttClient, MqttClients, MqttRoute, MqttRoutes, MqttSession, RouteCheck, RouteDifference,
};
pub use channel_plan::{AdrDecision, AdrSettings, ChannelPlan, ChannelPlanDetails, Rx1Channel};
pub use choices::{DeviceTag, DeviceTags, IdAndName, ProfilesInUse, RegionInfo, Regions};
pub use codec::{CodecResult, CodecSubject, CodecTrial, Redecode, RedecodeReport};
pub use device::{
    ActivationDetails, Device, DeviceActivation, DeviceDetails, DeviceKeys, DeviceKeysDetails,
    DeviceListItem, DeviceStatus, Enqueued, NextFCntDown, QueueItem, QueueItems, RandomDevAddr,
    RejoinRequest,
};
pub use device_batch::{BatchReport, DevicesDelete, DevicesMove, RefusedDevice};
pub use device_status::{DeviceStateDetails, DeviceSummary, MacRequestCount, MacState, PingSlots};
pub use eliasdb::{
    EliasLog, EliasMember, EliasMemberInfo, EliasMemberInfos, EliasPeer, EliasPong, EliasState,
};
pub use event::{EventItem, EventPage};
pub use fuota::{
    FuotaDeployment, FuotaDeploymentDetails, FuotaDeploymentListItem, FuotaDevice, FuotaEstimate,
    FuotaGateway, FuotaJob, FuotaJobs, FuotaProgress,
};
pub use gateway::{Gateway, GatewayDetails, GatewayListItem, GatewayState, Location, SubBandUse};
pub use history::{
    Coverage, Graph, GraphSeries, Note, NoteDetails, NoteText, PastFrames, Resolution,
};
pub use import::{
    DeviceChange, DeviceImport, DeviceToImport, DeviceVerdict, DevicesExport, DevicesImport,
    ExportQuery, GivenDevice, ImportAction, ImportReport, ImportedItem, ImportedSession,
};
pub use import_file::{
    FileColumn, FileImportOptions, FileImportProgress, FileImportReport, FileImportStep, FileRow,
};
pub use link_metrics::{
    AggregatedMetric, DeviceLinkMetrics, DeviceMetrics, DutyCycleMetrics, GatewayMetrics,
    MetricDataset,
};
pub use multicast::{
    DeviceRef, DeviceRefs, GatewayRef, GatewayRefs, MulticastEnqueued, MulticastGateway,
    MulticastGroup, MulticastGroupDetails, MulticastGroupListItem, MulticastQueue,
    MulticastQueueItem, MulticastStatus,
};
pub use profile::{
    AppLayerParams, DeviceProfile, DeviceProfileDetails, DeviceProfileListItem, Measurement,
    RejoinSettings,
};
pub use store::SiteName;
pub use summary::{BatteryCounts, DeviceCounts, GatewayCounts, SilenceCounts, Summary};
pub use tenant::{
    Tenant, TenantDetails, TenantListItem, TenantUser, TenantUserDetails, TenantUserListItem,
};
pub use values::{DevicePosition, DeviceValue, SavedDownlink, Threshold};
pub use web::{WebSession, WebSettings};

use reports::schema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The HTTP header that marks a response as possibly stale.
pub const STALE_HEADER: &str = "x-stale";

/// Tags: names and values that users attach to objects.
pub type Tags = std::collections::BTreeMap<String, String>;

/// An empty response, written as `{}` in JSON.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
pub struct Empty {}

/// The response to a request that creates an object.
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
    /// Total number of matching items across all pages.
    pub total_count: u32,
    /// The items on this page. If `limit` was 0, there are no items.
    pub result: Vec<T>,
}

/// Filtering, sorting and pagination options for a list request. To disable one of this query's
/// filters, set the field to the empty string.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ListQuery {
    /// Maximum number of items on the page, at most 100,000. If the limit is 0, the response
    /// contains only the number of matching items.
    pub limit: u32,
    /// Number of matching items to skip before the page begins.
    pub offset: u32,
    /// A search string. An item matches if its name, EUI or e-mail address contains the string. The
    /// search is case-insensitive.
    pub search: String,
    /// Restricts the list to items of the tenant with this id or name.
    pub tenant_id: String,
    /// Restricts a device list to the application with this id or name.
    pub application_id: String,
    /// Filters devices by device profile. Specify the profile's id or name.
    pub device_profile_id: String,
    /// Restricts a tenant list to the tenants of one user, identified by id or e-mail address.
    pub user_id: String,
    /// Restricts a list of devices or gateways to those of the multicast group with this id or
    /// name.
    pub multicast_group_id: String,
    /// The value by which the list is sorted: `NAME`, `DEV_EUI`, `GATEWAY_ID`, `LAST_SEEN_AT` or
    /// `DEVICE_PROFILE_NAME`.
    pub order_by: String,
    /// Whether the list is sorted in descending order.
    pub order_by_desc: bool,
    /// Whether to list only the API keys that have global administrator rights.
    pub is_admin: bool,
    /// Filters devices or gateways by tags. An item matches only if it has every given tag with the
    /// given value.
    pub tags: Tags,
    /// Whether to list only the device profiles that belong to no tenant.
    pub global_only: bool,
    /// Whether to list only the device profiles that belong to a tenant.
    pub tenant_only: bool,
}
