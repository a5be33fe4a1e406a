//! The operations of the API, one file for each resource. Each operation is a type that implements
//! `Endpoint`: it states its routes, rights, kind, response type and handler there. This file only
//! lists the operations and the response types.

mod activation;
mod alert_lists;
mod alerts;
mod api_keys;
mod applications;
mod backup;
mod channel_plans;
mod chirpstack_integrations;
mod choices;
mod cluster_status;
mod codecs;
mod db;
mod device_batch;
mod device_class;
mod device_keys;
mod device_list;
mod device_models;
mod device_profiles;
mod device_status;
mod devices;
mod duty_cycle_metrics;
mod elias_answers;
mod eliasdb;
mod events;
mod export;
mod frames;
mod fuota_deployments;
mod fuota_members;
mod fuota_progress;
mod fuota_settings;
mod gateway_credentials;
mod gateways;
mod history;
mod import;
mod import_file;
mod integrations;
mod link_metrics;
mod link_state;
mod login;
mod macros;
mod members;
mod membership;
mod mqtt_answers;
mod mqtt_clients;
mod mqtt_users;
mod multicast_groups;
mod multicast_members;
mod multicast_queue;
pub(crate) mod node;
mod notes;
mod object_import;
mod profile_packages;
mod profile_radio;
mod queue;
mod rejoin;
mod servers;
mod set_aside;
mod summary;
mod tenant_users;
mod tenants;
mod upgrade;
mod users;
mod web;

pub use self::backup::Omissions;
use backend::BoxFuture;

use self::macros::{operations, outcomes};
pub use self::notes::NoteSubject;
use crate::context::RequestContext;
use crate::dispatch::CallResult;
use crate::endpoint::{Access, Endpoint, Kind};
use crate::http::Route;
use crate::wire::{self, List};

fn boxed<E: Endpoint>(cx: RequestContext, operation: E) -> BoxFuture<'static, CallResult> {
    Box::pin(async move { E::handle(cx, operation).await.map(Into::into) })
}

// The manual shows the routes in this order.
operations! {
    tenants: CreateTenant, ListTenants, GetTenant, UpdateTenant, DeleteTenant;
    tenant_users: AddTenantUser, ListTenantUsers, GetTenantUser, UpdateTenantUser, DeleteTenantUser;
    users: CreateUser, ListUsers, GetUser, UpdateUser, DeleteUser, SetPassword, ResetPassword;
    login: Login, GetProfile;
    api_keys: CreateApiKey, ListApiKeys, DeleteApiKey;
    login: Logout;
    web: GetWebSettings;
    applications: CreateApplication, ListApplications, GetApplication, UpdateApplication,
        DeleteApplication;
    chirpstack_integrations: ListIntegrationKinds, SetIntegrationOfKind, GetHttpIntegration,
        GetInfluxDbIntegration, GetThingsBoardIntegration, DeleteIntegrationOfKind;
    integrations: CreateIntegration, ListIntegrations, GetIntegration, UpdateIntegration,
        DeleteIntegration, ReplayIntegration, SkipEvent, TestIntegration;
    set_aside: ListSetAside, ResendSetAside, DiscardSetAside;
    device_profiles: CreateDeviceProfile, ListDeviceProfiles, GetDeviceProfile, UpdateDeviceProfile,
        DeleteDeviceProfile;
    device_models: ListVendors, GetVendor, ListDeviceModels, GetDeviceModel;
    choices: ListAdrAlgorithms, ListProfilesInUse, ListDeviceTags;
    channel_plans: CreateChannelPlan, ListChannelPlans, GetChannelPlan, UpdateChannelPlan,
        DeleteChannelPlan;
    codecs: TryCodec, RedecodeHistory;
    devices: CreateDevice;
    device_list: ListDevices;
    devices: GetDevice, UpdateDevice, DeleteDevice;
    device_status: FindDevices, GetDeviceState;
    device_batch: MoveDevices, DeleteDevices;
    summary: GetSummary;
    alerts: ListAlerts, AcknowledgeAlert, ListAlertChannels, TestAlertChannels;
    device_keys: CreateDeviceKeys, GetDeviceKeys, UpdateDeviceKeys, DeleteDeviceKeys,
        FlushDevNonces;
    activation: ActivateDevice, GetActivation, DeactivateDevice, GetRandomDevAddr, GetNextFCntDown;
    rejoin: ForceRejoin;
    queue: Enqueue, GetQueue, FlushQueue, CancelItem;
    import: ImportDevice, ImportDevices;
    import_file: ImportFile;
    object_import: ImportObject;
    export: ExportDevices;
    gateways: CreateGateway, ListGateways, GetGateway, UpdateGateway, DeleteGateway,
        ListUnknownGateways;
    gateway_credentials: GetGatewayConfig, CreateGatewayCredentials, RevokeGatewayCredentials;
    multicast_groups: CreateMulticastGroup, ListMulticastGroups, GetMulticastGroup,
        UpdateMulticastGroup, DeleteMulticastGroup;
    multicast_members: AddMulticastDevices, RemoveMulticastDevices, AddMulticastGateway,
        RemoveMulticastGateway, GetMulticastStatus;
    multicast_queue: EnqueueMulticast, GetMulticastQueue, FlushMulticastQueue;
    fuota_deployments: CreateFuotaDeployment, ListFuotaDeployments, GetFuotaDeployment,
        UpdateFuotaDeployment, DeleteFuotaDeployment, StartFuotaDeployment;
    fuota_members: AddFuotaDevices, RemoveFuotaDevices, ListFuotaDevices, AddFuotaGateways,
        RemoveFuotaGateways, ListFuotaGateways;
    fuota_progress: GetFuotaEstimate, ListFuotaJobs;
    events: ReadEvents, WatchMembers, Watch, NoteRefusals;
    frames: WatchCluster, ListFrames, GetFrame, GetTraffic, ListUnknownDevices,
        ListUnknownGatewaysOfCluster, GetGatewayStats;
    history: GetTrafficGraph, GetDeviceGraph, GetGatewayGraph, GetNodeGraph, ListPastFrames;
    notes: GetNote, SetNote, DeleteNote;
    link_metrics: GetLinkMetrics, GetDeviceMetrics, GetGatewayMetrics;
    duty_cycle_metrics: GetDutyCycleMetrics;
    mqtt_users: CreateMqttUser, ListMqttUsers, GetMqttUser, UpdateMqttUser, DeleteMqttUser;
    mqtt_clients: ListMqttClients, KickMqttClient, ListMqttSessions, EndMqttSession, ListRoutes,
        CheckRoutes;
    node: GetHealth, GetMetrics, GetOpenApi, GetNode, Drain, EndDrain;
    backup: BackUp;
    servers: ListServers, AttachServer, RemoveServer;
    cluster_status: GetCluster, GetPartitions, GetClusterSettings, SetClusterSettings;
    members: ListMembers, GetMemberLog, PreviewMember, DrainMember, PingNode;
    membership: JoinCluster, LeaveCluster, StandAlone, RemoveMember, RecoverCluster, GetDiscovery,
        EnableDiscovery;
    db: GetDbInfo, SetCopy, SetReplicationFactor;
    upgrade: GetUpgrade, FinishUpgrade, RotateCookie;
    eliasdb: GetEliasState, GetEliasMemberInfos, GetEliasLog, ClearEliasLog, EliasPing, EliasJoin,
        EliasEject;
}

outcomes! {
    inline {
        Empty(wire::Empty),
        Created(wire::Created),
        Tenant(wire::TenantDetails),
        Tenants(List<wire::TenantListItem>),
        TenantUser(wire::TenantUserDetails),
        TenantUsers(List<wire::TenantUserListItem>),
        UserCreated(wire::UserCreated),
        User(wire::UserDetails),
        Users(List<wire::UserListItem>),
        Password(wire::NewPassword),
        ApiKeyCreated(wire::ApiKeyCreated),
        ApiKeys(List<wire::ApiKey>),
        Login(wire::LoginToken),
        Profile(wire::Profile),
        Application(wire::ApplicationDetails),
        Applications(List<wire::ApplicationListItem>),
        DeviceProfiles(List<wire::DeviceProfileListItem>),
        ChannelPlans(List<wire::ChannelPlan>),
        Devices(List<wire::DeviceListItem>),
        DeviceSummaries(List<wire::DeviceSummary>),
        Batch(wire::BatchReport),
        Summary(wire::Summary),
        Integrations(List<wire::IntegrationDetails>),
        SetAside(List<wire::SetAsideEvent>),
        IntegrationKinds(List<wire::IntegrationListItem>),
        HttpIntegration(wire::HttpIntegrationDetails),
        ThingsBoardIntegration(wire::ThingsBoardIntegrationDetails),
        IntegrationTest(wire::IntegrationTestResult),
        Redecoded(wire::RedecodeReport),
        AdrAlgorithms(List<wire::IdAndName>),
        ProfilesInUse(wire::ProfilesInUse),
        DeviceTags(wire::DeviceTags),
        Vendors(List<wire::Vendor>),
        Vendor(wire::VendorDetails),
        DeviceModels(List<wire::DeviceModel>),
        DeviceModel(wire::DeviceModelDetails),
        ImportedObject(wire::ObjectVerdict),
        Alerts(wire::AlertList),
        AlertReceipt(wire::AlertReceipt),
        AlertChannels(wire::AlertChannels),
        Imported(wire::ImportReport),
        ImportedOne(wire::DeviceVerdict),
        Exported(wire::DevicesExport),
        DeviceKeys(wire::DeviceKeysDetails),
        Activation(wire::ActivationDetails),
        DevAddr(wire::RandomDevAddr),
        NextFCntDown(wire::NextFCntDown),
        Queue(wire::QueueItems),
        MulticastGroups(List<wire::MulticastGroupListItem>),
        MulticastEnqueued(wire::MulticastEnqueued),
        MulticastQueue(wire::MulticastQueue),
        FuotaDeployments(List<wire::FuotaDeploymentListItem>),
        FuotaDevices(List<wire::FuotaDevice>),
        FuotaGateways(List<wire::FuotaGateway>),
        FuotaJobs(wire::FuotaJobs),
        FuotaEstimate(wire::FuotaEstimate),
        Gateways(List<wire::GatewayListItem>),
        UnknownGateways(List<wire::UnknownGateway>),
        MqttUserCreated(wire::MqttUserCreated),
        MqttUser(wire::MqttUser),
        MqttUsers(List<wire::MqttUser>),
        Events(wire::EventPage),
        Watch(wire::WatchPage),
        ClusterWatch(wire::ClusterWatchPage),
        Frames(wire::FramePage),
        Traffic(wire::Traffic),
        Graph(wire::Graph),
        PastFrames(wire::PastFrames),
        Note(wire::NoteDetails),
        UnknownDevices(wire::UnknownDevices),
        GatewayStats(wire::GatewayStats),
        MemberEvents(wire::MemberEventPage),
        Upgrade(wire::UpgradeInfo),
        CookieRotation(wire::CookieRotation),
        MqttClients(wire::MqttClients),
        MqttSessions(List<wire::MqttSession>),
        MqttRoutes(wire::MqttRoutes),
        RouteCheck(wire::RouteCheck),
        Membership(wire::MembershipResponse),
        MemberLog(wire::MemberLog),
        Ping(wire::PingResult),
        CopyChange(wire::CopyChange),
        EliasState(wire::EliasState),
        EliasMemberInfos(wire::EliasMemberInfos),
        EliasLog(wire::EliasLog),
        EliasPong(wire::EliasPong),
        Health(wire::Health),
        // The HTTP server writes metrics in the text format of Prometheus.
        #[serde(skip_serializing)]
        Metrics(Vec<wire::Metric>),
    }
    boxed {
        DeviceProfile(wire::DeviceProfileDetails),
        ChannelPlan(wire::ChannelPlanDetails),
        Codec(wire::CodecResult),
        Integration(wire::IntegrationDetails),
        InfluxDbIntegration(wire::InfluxDbIntegrationDetails),
        Device(wire::DeviceDetails),
        DeviceState(wire::DeviceStateDetails),
        MulticastGroup(wire::MulticastGroupDetails),
        MulticastStatus(wire::MulticastStatus),
        FuotaDeployment(wire::FuotaDeploymentDetails),
        Gateway(wire::GatewayDetails),
        GatewayConfig(wire::GatewayConfig),
        Frame(wire::Frame),
        LinkMetrics(wire::DeviceLinkMetrics),
        DeviceMetrics(wire::DeviceMetrics),
        DutyCycleMetrics(wire::DutyCycleMetrics),
        GatewayMetrics(wire::GatewayMetrics),
        Node(wire::NodeInfo),
        Cluster(wire::ClusterInfo),
        Members(wire::ClusterMembers),
        DbInfo(wire::DbInfo),
        MemberPreview(wire::MemberPreview),
        Partitions(wire::PartitionInfo),
        Discovery(wire::DiscoveryInfo),
        ClusterSettings(wire::ClusterSettings),
    }
}
