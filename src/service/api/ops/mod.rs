//! The operations of the API, grouped by subject. Each is an async function under the attribute
//! [`api_macros::endpoint`], which states its rights, kind and routes. The function `get_tenant`
//! handles the operation [`GetTenant`]. This file only lists the operations and the response types.

mod accounts;
mod applications;
mod backend_targets;
mod choices;
mod cluster;
mod demo;
mod devices;
mod fuota;
mod gateways;
mod integrations;
mod join_servers;
mod macros;
mod migration;
mod monitoring;
mod mqtt;
mod multicast;
mod profiles;
mod roaming;
mod web;

use backend::BoxFuture;

pub use self::accounts::sign_on::{FLOW_LIFETIME, challenge_of};
pub use self::cluster::backup::Omissions;
use self::macros::{operations, outcomes};
pub use self::monitoring::notes::NoteSubject;
use crate::context::RequestContext;
use crate::dispatch::CallResult;
use crate::endpoint::{Access, Endpoint, Kind};
use crate::http::Route;
use crate::wire::{self, List};

fn boxed<E: Endpoint>(cx: Box<RequestContext>, operation: E) -> BoxFuture<'static, CallResult> {
    Box::pin(async move { E::handle(*cx, operation).await.map(Into::into) })
}

// The manual shows the routes in this order.
operations! {
    accounts::tenants: CreateTenant, ListTenants, GetTenant, UpdateTenant, DeleteTenant,
        ListTenantsByPrefix;
    accounts::tenant_users: AddTenantUser, ListTenantUsers, GetTenantUser, UpdateTenantUser,
        DeleteTenantUser;
    accounts::quotas: GetUsage;
    accounts::invitations: CreateInvitation, ListInvitations, DeleteInvitation, ShowInvitation,
        RegisterByInvitation, AcceptInvitation;
    accounts::users: CreateUser, ListUsers, GetUser, UpdateUser, DeleteUser;
    accounts::passwords: SetPassword, ResetPassword, ChangePassword, CreatePasswordLink,
        RequestPasswordLink, SetPasswordByLink;
    accounts::second_factor: BeginSecondFactor, ActivateSecondFactor, RemoveSecondFactor;
    accounts::logins: ListLogins, EndLogins;
    accounts::login: Login, GetProfile;
    accounts::api_keys: CreateApiKey, ListApiKeys, DeleteApiKey, ListKeysOfUser;
    accounts::login: Logout;
    accounts::login_settings: GetLoginOptions, GetLoginSettings, SetLoginSettings;
    accounts::sign_on: BeginSignOn, FinishSignOn, RedeemSignOn;
    monitoring::audit: ListAuditRecords, GetAuditTarget, SetAuditTarget;
    web: GetWebSettings;
    applications: CreateApplication, ListApplications, GetApplication, UpdateApplication,
        DeleteApplication;
    integrations::chirpstack: ListIntegrationKinds, SetIntegrationOfKind, GetHttpIntegration,
        GetInfluxDbIntegration, GetThingsBoardIntegration, DeleteIntegrationOfKind;
    integrations::management: CreateIntegration, ListIntegrations, GetIntegration,
        UpdateIntegration, DeleteIntegration, ReplayIntegration, SkipEvent, TestIntegration;
    integrations::set_aside: ListSetAside, ResendSetAside, DiscardSetAside;
    profiles::device_profiles: CreateDeviceProfile, ListDeviceProfiles, GetDeviceProfile,
        UpdateDeviceProfile, DeleteDeviceProfile;
    profiles::device_models: ListVendors, GetVendor, ListDeviceModels, GetDeviceModel;
    choices: ListRegions, ListAdrAlgorithms, ListProfilesInUse, ListDeviceTags;
    profiles::channel_plans: CreateChannelPlan, ListChannelPlans, GetChannelPlan, UpdateChannelPlan,
        DeleteChannelPlan;
    join_servers: CreateJoinServer, ListJoinServers, GetJoinServer, UpdateJoinServer,
        DeleteJoinServer, TestJoinServer;
    roaming::partners: CreateRoamingPartner, ListRoamingPartners, GetRoamingPartner,
        UpdateRoamingPartner, DeleteRoamingPartner;
    roaming::messages: TakeRoamingMessage;
    profiles::codecs: TryCodec, RedecodeHistory;
    devices::registration: CreateDevice;
    devices::list: ListDevices;
    devices::registration: GetDevice, UpdateDevice, DeleteDevice;
    devices::status: FindDevices, GetDeviceState;
    devices::batch: MoveDevices, DeleteDevices;
    monitoring::summary: GetSummary;
    monitoring::problems: ListProblems;
    monitoring::alerts: ListAlerts, AcknowledgeAlert, ListAlertChannels, TestAlertChannels;
    monitoring::recipients: GetAlertRecipients, SetAlertRecipients, TestAlertRecipients;
    devices::keys: CreateDeviceKeys, GetDeviceKeys, UpdateDeviceKeys, DeleteDeviceKeys,
        FlushDevNonces;
    devices::activation: ActivateDevice, GetActivation, DeactivateDevice, GetRandomDevAddr,
        GetNextFCntDown;
    devices::rejoin: ForceRejoin;
    devices::queue: Enqueue, GetQueue, FlushQueue, CancelItem;
    migration::import: ImportDevice, ImportDevices;
    migration::import_file: ImportFile;
    migration::object_import: ImportObject;
    migration::export: ExportDevices;
    migration::chirpstack: StartMigration, GetMigration;
    devices::relays: ListRelays, AddRelayDevice, RemoveRelayDevice, ListRelayDevices,
        ListRelayReports;
    gateways::registration: CreateGateway, ListGateways, GetGateway, UpdateGateway, DeleteGateway,
        ListUnknownGateways;
    gateways::relay_gateways: ListRelayGateways, GetRelayGateway, UpdateRelayGateway,
        DeleteRelayGateway;
    gateways::credentials: GetGatewayConfig, CreateGatewayCredentials, RevokeGatewayCredentials;
    multicast::groups: CreateMulticastGroup, ListMulticastGroups, GetMulticastGroup,
        UpdateMulticastGroup, DeleteMulticastGroup;
    multicast::members: AddMulticastDevices, RemoveMulticastDevices, AddMulticastGateway,
        RemoveMulticastGateway, GetMulticastStatus;
    multicast::queue: EnqueueMulticast, GetMulticastQueue, FlushMulticastQueue;
    fuota::deployments: CreateFuotaDeployment, ListFuotaDeployments, GetFuotaDeployment,
        UpdateFuotaDeployment, DeleteFuotaDeployment, StartFuotaDeployment;
    fuota::members: AddFuotaDevices, RemoveFuotaDevices, ListFuotaDevices, AddFuotaGateways,
        RemoveFuotaGateways, ListFuotaGateways;
    fuota::progress: GetFuotaEstimate, ListFuotaJobs;
    monitoring::events: ReadEvents, WatchMembers, Watch, NoteRefusals;
    monitoring::frames: WatchCluster, ListFrames, GetFrame, GetTraffic, ListUnknownDevices,
        ListUnknownGatewaysOfCluster, GetGatewayStats;
    monitoring::history: GetTrafficGraph, GetDeviceGraph, GetGatewayGraph, GetNodeGraph,
        ListPastFrames;
    monitoring::notes: GetNote, SetNote, DeleteNote;
    monitoring::link_metrics: GetLinkMetrics, GetDeviceMetrics, GetGatewayMetrics;
    monitoring::duty_cycle_metrics: GetDutyCycleMetrics;
    mqtt::users: CreateMqttUser, ListMqttUsers, GetMqttUser, UpdateMqttUser, DeleteMqttUser;
    mqtt::clients: ListMqttClients, KickMqttClient, ListMqttSessions, EndMqttSession, ListRoutes,
        CheckRoutes;
    cluster::node: GetHealth, GetMetrics, GetOpenApi, GetNode, Drain, EndDrain, RunDoctor;
    cluster::backup: BackUp, GetBackups, SetBackupSchedule, EndBackupSchedule;
    cluster::servers: ListServers, AttachServer, RemoveServer;
    cluster::status: GetCluster, GetPartitions, GetClusterSettings, SetClusterSettings;
    cluster::members: ListMembers, GetMemberLog, PreviewMember, DrainMember, PingNode;
    cluster::membership: JoinCluster, LeaveCluster, StandAlone, RemoveMember, RecoverCluster,
        GetDiscovery, EnableDiscovery;
    cluster::db: GetDbInfo, SetCopy, SetReplicationFactor;
    cluster::upgrade: GetUpgrade, FinishUpgrade, RotateCookie;
    cluster::eliasdb: GetEliasState, GetEliasMemberInfos, GetEliasLog, ClearEliasLog, EliasPing,
        EliasJoin, EliasEject;
    demo: GetSimulatedDevice, StartSimulatedDevice, StopSimulatedDevice, GetDemo, CauseDemoFault;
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
        Usage(wire::Usage),
        Link(wire::Link),
        Invitations(List<wire::Invitation>),
        InvitationOffer(wire::InvitationOffer),
        KeysOfUser(wire::KeysOfUser),
        SecondFactorOffer(wire::SecondFactorOffer),
        RecoveryCodes(wire::RecoveryCodes),
        Logins(List<wire::LoginItem>),
        LoginOptions(wire::LoginOptions),
        SignOnStart(wire::SignOnStart),
        SignOnEnd(wire::SignOnEnd),
        AuditPage(wire::AuditPage),
        AuditDelivery(wire::AuditDelivery),
        Application(wire::ApplicationDetails),
        Applications(List<wire::ApplicationListItem>),
        DeviceProfiles(List<wire::DeviceProfileListItem>),
        ChannelPlans(List<wire::ChannelPlan>),
        JoinServers(List<wire::JoinServerDetails>),
        JoinServerTest(wire::JoinServerTest),
        RoamingPartners(List<wire::RoamingPartnerDetails>),
        RoamingPartnerCreated(wire::RoamingPartnerCreated),
        BackendMessage(wire::BackendMessage),
        Relays(List<wire::RelayListItem>),
        RelayDevices(List<wire::RelayDeviceListItem>),
        RelayReports(List<wire::RelayReport>),
        RelayGateways(List<wire::RelayGatewayListItem>),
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
        Regions(wire::Regions),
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
        AlertRecipients(wire::AlertRecipients),
        Problems(wire::ProblemList),
        Backups(wire::Backups),
        Doctor(wire::DoctorReport),
        SimulatedDevice(wire::SimulatedDevice),
        Demo(wire::DemoStatus),
        Imported(wire::ImportReport),
        ImportedOne(wire::DeviceVerdict),
        Exported(wire::DevicesExport),
        DeviceKeys(wire::DeviceKeysDetails),
        Activation(wire::ActivationDetails),
        DevAddr(wire::RandomDevAddr),
        NextFCntDown(wire::NextFCntDown),
        Enqueued(wire::Enqueued),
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
        JoinServer(wire::JoinServerDetails),
        RoamingPartner(wire::RoamingPartnerDetails),
        RelayGateway(wire::RelayGatewayDetails),
        LoginSettings(wire::LoginSettings),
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
        Migration(wire::MigrationStatus),
        Partitions(wire::PartitionInfo),
        Discovery(wire::DiscoveryInfo),
        ClusterSettings(wire::ClusterSettings),
    }
}
