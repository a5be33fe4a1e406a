//! The operations of the API, and the outcome of each operation.

use crate::effect::Secret;

use super::wire::{
    ActivationDetails, ApiKey, ApiKeyCreated, Application, ApplicationDetails, ApplicationListItem,
    ClusterInfo, ClusterSettings, Created, Device, DeviceActivation, DeviceDetails, DeviceImport,
    DeviceKeys, DeviceKeysDetails, DeviceListItem, DeviceProfile, DeviceProfileDetails,
    DeviceProfileListItem, DevicesImport, DiscoveryInfo, Empty, EventPage, Gateway, GatewayDetails,
    GatewayListItem, Health, ImportReport, List, ListQuery, LoginToken, MemberEventPage,
    MembershipAnswer, Metric, MqttClients, MqttRoutes, MqttSession, MqttUser, MqttUserCreated,
    NewPassword, NewUser, NextFCntDown, NodeInfo, PartitionInfo, Profile, QueueItem, QueueItems,
    RandomDevAddr, RouteCheck, Tenant, TenantDetails, TenantListItem, TenantUser,
    TenantUserDetails, TenantUserListItem, UnknownGateway, User, UserCreated, UserDetails,
    UserListItem, WatchPage,
};

/// The credentials of a caller of the API.
#[derive(Clone, Debug)]
pub enum Credentials {
    /// The caller has no credentials. A caller without credentials can only log in, and ask for
    /// health and metrics.
    Anonymous,
    /// The caller has no credentials, and its network address is known. Failed logins are counted
    /// for each address.
    Stranger(core::net::IpAddr),
    /// The caller uses the local socket. Only a process on the same computer with the uid of the
    /// server can open this socket (mode 0600). The caller has the rights of a global
    /// administrator. Only the code that serves the local socket is allowed to use this variant.
    Local,
    /// The caller has given a login token or an API key.
    Bearer(Secret),
}

/// The events of the event log that a caller wants.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventFilter {
    /// Sequence number after which the wanted events begin; `None` if only new events are wanted.
    pub after: Option<u64>,
    /// Maximum number of events in the answer, 1..=1,000; 0 stands for 100.
    pub limit: u32,
    /// Id or name of the application whose events are wanted. An empty text stands for all
    /// applications that the caller can see.
    pub application_id: String,
    /// DevEUI or name of the device whose events are wanted. An empty text stands for any device.
    pub dev_eui: String,
    /// Whether the call waits for the next event if no event matches.
    pub wait: bool,
}

/// The lines of the live view that a caller wants.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WatchFilter {
    /// Number after which the wanted lines begin; `None` if only new lines are wanted.
    pub after: Option<u64>,
    /// DevEUI or name of the device whose lines are wanted. An empty text stands for any device.
    pub dev_eui: String,
    /// EUI of the gateway whose lines are wanted. An empty text stands for any gateway.
    pub gateway_id: String,
    /// Whether the call waits for the next line if no line matches.
    pub wait: bool,
}

/// Selects the events about cluster members that a call returns.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberFilter {
    /// Number after which the wanted events begin; `None` if only new events are wanted.
    pub after: Option<u64>,
    /// Whether the call waits for the next event if there is no new event.
    pub wait: bool,
}

impl Operation {
    /// Returns whether the operation concerns only this node. Even without a quorum, the node can
    /// answer an operation that concerns only itself.
    pub const fn is_of_this_node(&self) -> bool {
        matches!(
            self,
            Self::GetHealth
                | Self::GetMetrics
                | Self::GetNode
                | Self::GetCluster
                | Self::GetPartitions
                | Self::GetDiscovery
                | Self::GetUpgrade
                | Self::ListMqttClients(_)
                | Self::KickMqttClient(..)
                | Self::ListRoutes(_)
                | Self::CheckRoutes
                | Self::Watch(_)
                | Self::WatchMembers(_)
                | Self::NoteRefusals { .. }
                | Self::Drain
                | Self::EndDrain
                | Self::RecoverCluster { .. }
                | Self::BackUp { .. }
                | Self::Locally(_)
        )
    }
}

impl Operation {
    /// Returns the login name of an attempt to log in, or an empty text.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other operation is a login")]
    pub(super) fn login_name(&self) -> &str {
        match self {
            Self::Login { email, .. } => email,
            Self::Locally(operation) => operation.login_name(),
            _ => "",
        }
    }

    /// Returns whether the operation only reads objects or events. An outdated answer to such an
    /// operation can mislead people, but it causes no damage. A login changes nothing, and each use
    /// of its token is checked anew.
    pub const fn only_reads(&self) -> bool {
        matches!(
            self,
            Self::Login { .. }
                | Self::GetTenant(_)
                | Self::ListTenants(_)
                | Self::GetTenantUser { .. }
                | Self::ListTenantUsers(_)
                | Self::GetUser(_)
                | Self::ListUsers(_)
                | Self::ListApiKeys(_)
                | Self::GetProfile
                | Self::GetApplication(_)
                | Self::ListApplications(_)
                | Self::GetDeviceProfile(_)
                | Self::ListDeviceProfiles(_)
                | Self::GetDevice(_)
                | Self::ListDevices(_)
                | Self::GetDeviceKeys(_)
                | Self::GetActivation(_)
                | Self::GetQueue { .. }
                | Self::GetGateway(_)
                | Self::ListGateways(_)
                | Self::ListUnknownGateways
                | Self::GetMqttUser(_)
                | Self::ListMqttUsers(_)
                | Self::ListMqttSessions(_)
                | Self::GetClusterSettings
                | Self::ReadEvents(_)
        )
    }
}

/// An operation of the API. An operation can name an object by its identifier or by its name. The
/// name must be unique among the objects that the caller can see. EUIs can contain dashes, colons
/// or spaces, and letters in upper or lower case.
#[derive(Clone, Debug)]
pub enum Operation {
    /// Create a tenant.
    CreateTenant(Tenant),
    /// Show one tenant, by id or name.
    GetTenant(String),
    /// Change a tenant. The request replaces all values of the tenant.
    UpdateTenant(Tenant),
    /// Delete a tenant and everything that it owns.
    DeleteTenant(String),
    /// List the tenants that the caller can see.
    ListTenants(ListQuery),
    /// Give a user rights in a tenant.
    AddTenantUser(TenantUser),
    /// Show the rights of a user in a tenant.
    GetTenantUser {
        /// Id or name of the tenant.
        tenant: String,
        /// Id or login name of the user.
        user: String,
    },
    /// Change the rights of a user in a tenant.
    UpdateTenantUser(TenantUser),
    /// Remove a user from a tenant.
    DeleteTenantUser {
        /// Id or name of the tenant.
        tenant: String,
        /// Id or login name of the user.
        user: String,
    },
    /// List the users of a tenant.
    ListTenantUsers(ListQuery),
    /// Create a user.
    CreateUser(NewUser),
    /// Show one user, by id or login name.
    GetUser(String),
    /// Change all values of a user except the password.
    UpdateUser(User),
    /// Delete a user.
    DeleteUser(String),
    /// List all users.
    ListUsers(ListQuery),
    /// Set the password of a user, and end all logins of the user.
    SetPassword {
        /// Id or login name of the user.
        user: String,
        /// The new password; `None` if the server must generate a password and show it once.
        password: Option<Secret>,
    },
    /// Create an API key.
    CreateApiKey(ApiKey),
    /// Delete an API key.
    DeleteApiKey(String),
    /// List the API keys of a tenant, or those of global administrators.
    ListApiKeys(ListQuery),
    /// Log in with the name and the password of a user.
    Login {
        /// Login name of the user.
        email: String,
        /// Password of the user.
        password: Secret,
    },
    /// Log out: end the login whose token the caller uses for this call.
    Logout,
    /// Show the user and the rights of the caller.
    GetProfile,
    /// Create an application.
    CreateApplication(Application),
    /// Show one application, by id or name.
    GetApplication(String),
    /// Change an application.
    UpdateApplication(Application),
    /// Delete an application and its devices.
    DeleteApplication(String),
    /// List the applications of a tenant, or all applications that the caller can see.
    ListApplications(ListQuery),
    /// Create a device profile.
    CreateDeviceProfile(Box<DeviceProfile>),
    /// Show one device profile, by id or name.
    GetDeviceProfile(String),
    /// Change a device profile.
    UpdateDeviceProfile(Box<DeviceProfile>),
    /// Delete a device profile that no device uses.
    DeleteDeviceProfile(String),
    /// List the device profiles of a tenant and the global ones, or all device profiles that the
    /// caller can see.
    ListDeviceProfiles(ListQuery),
    /// Register a device.
    CreateDevice(Device),
    /// Show one device, by DevEUI or name.
    GetDevice(String),
    /// Change the registration of a device.
    UpdateDevice(Device),
    /// Delete a device.
    DeleteDevice(String),
    /// List the devices of an application or a profile, or all devices that the caller can see.
    ListDevices(ListQuery),
    /// Set the root keys of a device that has none.
    CreateDeviceKeys(DeviceKeys),
    /// Show the root keys of a device.
    GetDeviceKeys(String),
    /// Change the root keys of a device.
    UpdateDeviceKeys(DeviceKeys),
    /// Remove the root keys of a device.
    DeleteDeviceKeys(String),
    /// Forget which DevNonces a device has used.
    FlushDevNonces(String),
    /// Activate a device by personalisation (ABP).
    ActivateDevice(DeviceActivation),
    /// End the activation of a device.
    DeactivateDevice(String),
    /// Show the activation of a device.
    GetActivation(String),
    /// Generate a random device address that no device has.
    GetRandomDevAddr(String),
    /// Show the next downlink counter value of a device. An application that encrypts its payloads
    /// itself needs this counter value.
    GetNextFCntDown(String),
    /// Put a downlink into the queue of a device.
    Enqueue {
        /// The new downlink.
        item: QueueItem,
        /// Whether to delete the device's waiting downlinks before the new one is added.
        flush: bool,
    },
    /// Show the downlink queue of a device.
    GetQueue {
        /// DevEUI or name of the device.
        device: String,
        /// Whether to return only the number of downlinks, and not the downlinks themselves.
        count_only: bool,
    },
    /// Delete the waiting downlinks of a device. Downlinks that the server has begun to send stay
    /// in the queue.
    FlushQueue(String),
    /// Delete one downlink from the queue of a device. If the server has begun to send the
    /// downlink, the call is refused as a conflict.
    CancelItem {
        /// DevEUI or name of the device.
        device: String,
        /// Identifier of the downlink.
        item: String,
    },
    /// Register a gateway.
    CreateGateway(Gateway),
    /// Show one gateway, by id or name.
    GetGateway(String),
    /// Change the registration of a gateway.
    UpdateGateway(Gateway),
    /// Delete a gateway.
    DeleteGateway(String),
    /// List the gateways of a tenant, or all gateways that the caller can see.
    ListGateways(ListQuery),
    /// List the gateways that send messages to this node but are not registered.
    ListUnknownGateways,
    /// Create an account of the MQTT broker.
    CreateMqttUser(MqttUser),
    /// Show one account of the MQTT broker.
    GetMqttUser(String),
    /// Change an account of the MQTT broker. If the caller gives no new password, the old password
    /// stays valid.
    UpdateMqttUser(MqttUser),
    /// Delete an account of the MQTT broker.
    DeleteMqttUser(String),
    /// List the accounts of the MQTT broker that the caller can see.
    ListMqttUsers(ListQuery),
    /// Import a device from another server (see [`DeviceImport`]).
    ImportDevice(Box<DeviceImport>),
    /// Import many devices, or only report what the import would change.
    ImportDevices(DevicesImport),
    /// Read rows of the event log.
    ReadEvents(EventFilter),
    /// Read lines of the live view.
    Watch(WatchFilter),
    /// Read events about the members of the cluster.
    WatchMembers(MemberFilter),
    /// Show the identity and the state of the node.
    GetNode,
    /// Tell a load balancer whether the node is ready.
    GetHealth,
    /// Show the node's metrics.
    GetMetrics,
    /// Show in the live view that the web layer has refused requests. This operation has no HTTP
    /// path, because only the web layer itself uses the operation.
    NoteRefusals {
        /// The reason why the requests were refused.
        reason: String,
        /// Number of refused requests since the last line of this kind in the live view.
        count: u64,
    },
    /// Stop serving gateways. The node no longer acknowledges the PULL_DATA of gateways, so that
    /// the gateways switch to another node. If this node leads the cluster, another node becomes
    /// the leader.
    Drain,
    /// Let a drained node serve again.
    EndDrain,
    /// Show the cluster as this node sees it.
    GetCluster,
    /// Show which nodes can talk with each other.
    GetPartitions,
    /// Show what discovery finds.
    GetDiscovery,
    /// Let a node that has left its cluster take part in discovery again.
    EnableDiscovery,
    /// Show how far an upgrade is.
    GetUpgrade,
    /// Raise the feature level of the log to the one that all members know.
    FinishUpgrade,
    /// Change the cookie of all members.
    RotateCookie(cluster::rotation::Order),
    /// List the MQTT clients of all nodes.
    ListMqttClients(ListQuery),
    /// Disconnect the MQTT client with this user name and this client identifier.
    KickMqttClient(String, String),
    /// List the MQTT sessions that the cluster stores.
    ListMqttSessions(ListQuery),
    /// End the MQTT session with this user name and this client identifier.
    EndMqttSession(String, String),
    /// List the route table behind this topic filter.
    ListRoutes(String),
    /// Compare the route tables of all nodes.
    CheckRoutes,
    /// Show the settings of the cluster that can change while it runs.
    GetClusterSettings,
    /// Change settings of the cluster.
    SetClusterSettings(ClusterSettings),
    /// Bring this node and another node into one cluster.
    JoinCluster {
        /// The other node, as `name@host`, `name@host:port` or `host:port`.
        target: String,
        /// Whether this node is allowed to give up its own devices in order to join. A node that
        /// gives up its devices keeps their old data on its disk.
        discard_local: bool,
        /// Whether the other node must join the cluster of this node. If `attach` is not set, this
        /// node can join the cluster of the other node.
        attach: bool,
    },
    /// Leave the cluster. After leaving, this node runs alone and without data.
    LeaveCluster,
    /// Create a new cluster on a node that has left its old cluster.
    StandAlone,
    /// Remove another node from the cluster, whether it runs or not.
    RemoveMember {
        /// Name or raft id of the node to remove.
        member: String,
    },
    /// Check whether the caller is allowed to take a backup with this passphrase. Only the web
    /// layer uses this operation, before it writes the backup.
    BackUp {
        /// The passphrase that encrypts the keys in the backup.
        passphrase: Secret,
        /// Whether the backup omits the rows of the event log.
        without_events: bool,
    },
    /// Answer a reading operation from this node's own state, even if that state is outdated. The
    /// web layer uses this operation if there is no majority, and marks the answer.
    Locally(Box<Self>),
    /// Let this node continue alone as a new cluster, because its cluster has permanently lost the
    /// majority.
    RecoverCluster {
        /// Whether all devices must activate again.
        end_sessions: bool,
    },
}

/// The outcome of an operation of the API. The HTTP answer contains the outcome as JSON.
#[derive(Clone, Debug, serde::Serialize)]
#[serde(untagged)]
pub enum Outcome {
    /// The operation has succeeded, and there is nothing to return.
    Empty(Empty),
    /// The identifier of a new object.
    Created(Created),
    /// The answer to [`Operation::GetTenant`].
    Tenant(TenantDetails),
    /// The answer to [`Operation::ListTenants`].
    Tenants(List<TenantListItem>),
    /// The answer to [`Operation::GetTenantUser`].
    TenantUser(TenantUserDetails),
    /// The answer to [`Operation::ListTenantUsers`].
    TenantUsers(List<TenantUserListItem>),
    /// The answer to [`Operation::CreateUser`].
    UserCreated(UserCreated),
    /// The answer to [`Operation::GetUser`].
    User(UserDetails),
    /// The answer to [`Operation::ListUsers`].
    Users(List<UserListItem>),
    /// The answer to [`Operation::SetPassword`] if the server has generated the password.
    Password(NewPassword),
    /// The answer to [`Operation::CreateApiKey`].
    ApiKeyCreated(ApiKeyCreated),
    /// The answer to [`Operation::ListApiKeys`].
    ApiKeys(List<ApiKey>),
    /// The answer to [`Operation::Login`].
    Login(LoginToken),
    /// The answer to [`Operation::GetProfile`].
    Profile(Profile),
    /// The answer to [`Operation::GetApplication`].
    Application(ApplicationDetails),
    /// The answer to [`Operation::ListApplications`].
    Applications(List<ApplicationListItem>),
    /// The answer to [`Operation::GetDeviceProfile`].
    DeviceProfile(Box<DeviceProfileDetails>),
    /// The answer to [`Operation::ListDeviceProfiles`].
    DeviceProfiles(List<DeviceProfileListItem>),
    /// The answer to [`Operation::GetDevice`].
    Device(Box<DeviceDetails>),
    /// The answer to [`Operation::ListDevices`].
    Devices(List<DeviceListItem>),
    /// The answer to [`Operation::ImportDevices`].
    Imported(ImportReport),
    /// The answer to [`Operation::GetDeviceKeys`].
    DeviceKeys(DeviceKeysDetails),
    /// The answer to [`Operation::GetActivation`].
    Activation(ActivationDetails),
    /// The answer to [`Operation::GetRandomDevAddr`].
    DevAddr(RandomDevAddr),
    /// The answer to [`Operation::GetNextFCntDown`].
    NextFCntDown(NextFCntDown),
    /// The answer to [`Operation::GetQueue`].
    Queue(QueueItems),
    /// The answer to [`Operation::GetGateway`].
    Gateway(Box<GatewayDetails>),
    /// The answer to [`Operation::ListGateways`].
    Gateways(List<GatewayListItem>),
    /// The answer to [`Operation::ListUnknownGateways`].
    UnknownGateways(List<UnknownGateway>),
    /// The answer to [`Operation::CreateMqttUser`].
    MqttUserCreated(MqttUserCreated),
    /// The answer to [`Operation::GetMqttUser`].
    MqttUser(MqttUser),
    /// The answer to [`Operation::ListMqttUsers`].
    MqttUsers(List<MqttUser>),
    /// The answer to [`Operation::ReadEvents`].
    Events(EventPage),
    /// The answer to [`Operation::Watch`].
    Watch(WatchPage),
    /// The answer to [`Operation::WatchMembers`].
    MemberEvents(MemberEventPage),
    /// The answer to [`Operation::GetNode`].
    Node(Box<NodeInfo>),
    /// The answer to [`Operation::GetCluster`].
    Cluster(Box<ClusterInfo>),
    /// The answer to [`Operation::GetPartitions`].
    Partitions(Box<PartitionInfo>),
    /// The answer to [`Operation::GetDiscovery`].
    Discovery(Box<DiscoveryInfo>),
    /// The answer to [`Operation::GetUpgrade`] and [`Operation::FinishUpgrade`].
    Upgrade(super::wire::UpgradeInfo),
    /// The answer to [`Operation::RotateCookie`].
    CookieRotation(super::wire::CookieRotation),
    /// The answer to [`Operation::ListMqttClients`] and [`Operation::KickMqttClient`].
    MqttClients(MqttClients),
    /// The answer to [`Operation::ListMqttSessions`].
    MqttSessions(List<MqttSession>),
    /// The answer to [`Operation::ListRoutes`].
    MqttRoutes(MqttRoutes),
    /// The answer to [`Operation::CheckRoutes`].
    RouteCheck(RouteCheck),
    /// The answer to [`Operation::GetClusterSettings`].
    ClusterSettings(ClusterSettings),
    /// The answer to [`Operation::JoinCluster`], [`Operation::LeaveCluster`] and
    /// [`Operation::RemoveMember`].
    Membership(MembershipAnswer),
    /// The answer to [`Operation::GetHealth`].
    Health(Health),
    /// The answer to [`Operation::GetMetrics`]. The API does not convert metrics to JSON, because
    /// the web layer writes them in the text format of Prometheus.
    #[serde(skip_serializing)]
    Metrics(Vec<Metric>),
}
