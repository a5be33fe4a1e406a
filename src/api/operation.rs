//! The operations of the API, and the outcome of each operation.

use secrets::Secret;

use super::wire::{
    ActivationDetails, ApiKey, ApiKeyCreated, Application, ApplicationDetails, ApplicationListItem,
    ClusterInfo, ClusterSettings, Created, Device, DeviceActivation, DeviceDetails, DeviceImport,
    DeviceKeys, DeviceKeysDetails, DeviceListItem, DeviceProfile, DeviceProfileDetails,
    DeviceProfileListItem, DeviceVerdict, DevicesExport, DevicesImport, DiscoveryInfo, Empty,
    EventPage, ExportQuery, Gateway, GatewayDetails, GatewayListItem, Health, ImportReport, List,
    ListQuery, LoginToken, MemberEventPage, MembershipResponse, Metric, MqttClients, MqttRoutes,
    MqttSession, MqttUser, MqttUserCreated, NewPassword, NewUser, NextFCntDown, NodeInfo,
    PartitionInfo, Profile, QueueItem, QueueItems, RandomDevAddr, RouteCheck, Tenant,
    TenantDetails, TenantListItem, TenantUser, TenantUserDetails, TenantUserListItem,
    UnknownGateway, User, UserCreated, UserDetails, UserListItem, WatchPage,
};

/// The credentials of a caller of the API.
#[derive(Clone, Debug)]
pub enum Credentials {
    /// The caller has no credentials. An anonymous caller can only log in, check the node's health
    /// and read metrics.
    Anonymous,
    /// The caller has no credentials, but the caller's IP address is known. Failed logins are
    /// counted per IP address.
    AnonymousFrom(core::net::IpAddr),
    /// The caller is connected through the local Unix socket. The socket has mode 0600, so only
    /// local processes that run under the server's uid can open it. The caller has the rights of a
    /// global administrator. Only the code that serves the local socket is allowed to use this
    /// variant.
    Local,
    /// The caller has supplied a login token or an API key.
    Bearer(Secret),
}

/// Selects the events that a call reads from the event log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventFilter {
    /// Return only events after this sequence number. `None` selects only future events.
    pub after: Option<u64>,
    /// Maximum number of events in the response, 1..=1,000. The value 0 selects the default of 100.
    pub limit: u32,
    /// ID or name of the application to filter by. An empty string matches all applications that
    /// the caller can see.
    pub application_id: String,
    /// DevEUI or name of the device to filter by. An empty string matches any device.
    pub dev_eui: String,
    /// Whether to wait for a matching event if there is none yet.
    pub wait: bool,
}

/// A filter for the activity feed that `tern watch` displays.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WatchFilter {
    /// Return only feed entries with a sequence number greater than this value. `None` selects only
    /// future activity.
    pub after: Option<u64>,
    /// DevEUI or name of the device to filter by. An empty string matches any device.
    pub dev_eui: String,
    /// EUI of the gateway to filter by. An empty string matches any gateway.
    pub gateway_id: String,
    /// Whether to delay the response until the activity feed contains a matching entry.
    pub wait: bool,
}

/// Selects the cluster membership events that a call returns.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberFilter {
    /// Return only events after this sequence number. `None` selects only future events.
    pub after: Option<u64>,
    /// Whether to wait for a new event if there is none yet.
    pub wait: bool,
}

impl Operation {
    /// Returns whether the operation concerns only this node. Node-local operations work even
    /// without a quorum.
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
                | Self::JoinCluster { discard_local: true, .. }
                | Self::BackUp { .. }
                | Self::Locally(_)
        )
    }
}

impl Operation {
    /// Returns the user name if this operation is a login attempt, and an empty string otherwise.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other operation is a login")]
    pub(super) fn login_name(&self) -> &str {
        match self {
            Self::Login { email, .. } => email,
            Self::Locally(operation) => operation.login_name(),
            _ => "",
        }
    }

    /// Returns whether the operation only reads objects or events. A stale response to a read-only
    /// operation might mislead a user, but it cannot do any damage. Logging in is treated as
    /// read-only, because it changes no state. If a node's copy of a user account is out of date,
    /// the node might accept a login that it should have rejected. A wrongly accepted login is
    /// harmless, because every later request checks whether the login token has been revoked.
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
                | Self::ExportDevices(_)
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

/// An operation of the API. An operation can refer to an object by ID or by name. A lookup by name
/// fails if the caller can see several objects with that name. EUIs can contain dashes, colons or
/// spaces, and letters in upper or lower case.
#[derive(Clone, Debug)]
pub enum Operation {
    /// Create a tenant.
    CreateTenant(Tenant),
    /// Show one tenant, by id or name.
    GetTenant(String),
    /// Change a tenant. The request replaces all of the tenant's fields.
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
    /// Replace all of a user's fields except the password.
    UpdateUser(User),
    /// Delete a user.
    DeleteUser(String),
    /// List all users.
    ListUsers(ListQuery),
    /// Set a user's password and revoke all of the user's login tokens.
    SetPassword {
        /// Id or login name of the user.
        user: String,
        /// The new password. If `None`, the server generates a password and shows it only once.
        password: Option<Secret>,
    },
    /// Create an API key.
    CreateApiKey(ApiKey),
    /// Delete an API key.
    DeleteApiKey(String),
    /// List a tenant's API keys, or list the API keys that have global administrator rights.
    ListApiKeys(ListQuery),
    /// Log in with the name and the password of a user.
    Login {
        /// Login name of the user.
        email: String,
        /// Password of the user.
        password: Secret,
    },
    /// Log out, revoking the login token that authenticated this call.
    Logout,
    /// Show the caller's user account and permissions.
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
    /// List device profiles. If a tenant is given, the list contains that tenant's profiles and the
    /// global profiles. If no tenant is given, the list contains every profile that the caller can
    /// see.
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
    /// Set the root keys of a device that does not have any yet.
    CreateDeviceKeys(DeviceKeys),
    /// Show the root keys of a device.
    GetDeviceKeys(String),
    /// Change the root keys of a device.
    UpdateDeviceKeys(DeviceKeys),
    /// Remove the root keys of a device.
    DeleteDeviceKeys(String),
    /// Clear the record of DevNonces that a device has used.
    FlushDevNonces(String),
    /// Activate a device by personalisation (ABP).
    ActivateDevice(DeviceActivation),
    /// Deactivate a device, ending its LoRaWAN session.
    DeactivateDevice(String),
    /// Show the activation of a device.
    GetActivation(String),
    /// Generate a random DevAddr that is not in use.
    GetRandomDevAddr(String),
    /// Show a device's next downlink frame counter. An application needs the frame counter if it
    /// does its own payload encryption.
    GetNextFCntDown(String),
    /// Add a downlink to a device's queue.
    Enqueue {
        /// The new downlink.
        item: QueueItem,
        /// Whether to flush the device's queue before adding the new downlink.
        flush: bool,
    },
    /// Show the downlink queue of a device.
    GetQueue {
        /// DevEUI or name of the device.
        device: String,
        /// Whether to return only the number of downlinks, and not the downlinks themselves.
        count_only: bool,
    },
    /// Flush a device's downlink queue. Downlinks that are already in flight stay in the queue.
    FlushQueue(String),
    /// Delete one downlink from the queue of a device. If the downlink is already in flight, the
    /// call fails with a conflict error.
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
    /// Create an MQTT account.
    CreateMqttUser(MqttUser),
    /// Show one MQTT account.
    GetMqttUser(String),
    /// Change an MQTT account. If the caller gives no new password, the old password stays valid.
    UpdateMqttUser(MqttUser),
    /// Delete an MQTT account.
    DeleteMqttUser(String),
    /// List the MQTT accounts that the caller can see.
    ListMqttUsers(ListQuery),
    /// Import a device from another server (see [`DeviceImport`]).
    ImportDevice(Box<DeviceImport>),
    /// Import many devices, or only report what the import would change.
    ImportDevices(DevicesImport),
    /// Read a page of devices in the form that an import takes.
    ExportDevices(ExportQuery),
    /// Fetch events from the event log.
    ReadEvents(EventFilter),
    /// Fetch entries from the live view, the activity feed that `tern watch` displays.
    Watch(WatchFilter),
    /// Fetch the events that record changes in cluster membership.
    WatchMembers(MemberFilter),
    /// Show the identity and the state of the node.
    GetNode,
    /// Check whether the node is ready. This health check is meant for load balancers.
    GetHealth,
    /// Show the node's metrics.
    GetMetrics,
    /// Add an entry to the `tern watch` feed, saying that the HTTP server has rejected requests.
    /// This operation is internal to the HTTP server and has no URL.
    NoteRefusals {
        /// The reason why the requests were rejected.
        reason: String,
        /// Number of requests that have been rejected since the previous report.
        count: u64,
    },
    /// Stop serving gateways. The node stops acknowledging PULL_DATA packets, which makes the
    /// gateways switch to another node. If this node is the Raft leader, it hands over leadership
    /// to another node.
    Drain,
    /// Put a drained node back into service.
    EndDrain,
    /// Show the cluster as this node sees it.
    GetCluster,
    /// Show which nodes can talk with each other.
    GetPartitions,
    /// Show the results of node discovery.
    GetDiscovery,
    /// Let a node that has left its cluster take part in discovery again.
    EnableDiscovery,
    /// Show the progress of a cluster upgrade.
    GetUpgrade,
    /// Raise the cluster's feature level to the highest level that all members support.
    FinishUpgrade,
    /// Change the cluster cookie (the shared secret) on all members.
    RotateCookie(cluster::cookie_rotation::RotationRequest),
    /// List the MQTT clients of all nodes.
    ListMqttClients(ListQuery),
    /// Disconnect the MQTT client with this user name and this client identifier.
    KickMqttClient(String, String),
    /// List the MQTT sessions that the cluster stores.
    ListMqttSessions(ListQuery),
    /// End an MQTT session. The session is identified by its user name and client identifier.
    EndMqttSession(String, String),
    /// List one page of the MQTT route table, starting after the given topic filter.
    ListRoutes(String),
    /// Compare the route tables of all nodes.
    CheckRoutes,
    /// Show the cluster-wide settings that can be changed at runtime.
    GetClusterSettings,
    /// Change settings of the cluster.
    SetClusterSettings(Box<ClusterSettings>),
    /// Make this node join another node's cluster, or make the other node join this node's cluster.
    JoinCluster {
        /// The other node, as `name@host`, `name@host:port` or `host:port`.
        target: String,
        /// Whether this node may give up what it holds. Its data is archived on its disk.
        discard_local: bool,
        /// If `true`, the target node gives up what it holds and joins this node's cluster. If
        /// `false`, either node can end up joining the other node's cluster.
        attach: bool,
    },
    /// Leave the cluster. A node that has left its cluster runs standalone, with no data.
    LeaveCluster,
    /// Create a new cluster on a node that has left its old cluster.
    StandAlone,
    /// Remove another node from the cluster, whether or not that node is running.
    RemoveMember {
        /// Name or raft id of the node to remove.
        member: String,
    },
    /// Check whether the caller is allowed to take a backup with this passphrase. The HTTP server
    /// issues this operation internally before it writes a backup.
    BackUp {
        /// The passphrase that encrypts the keys in the backup.
        passphrase: Secret,
        /// Whether the backup omits the records of the event log.
        without_events: bool,
    },
    /// Serve a read-only operation from this node's local state, even if that state is stale. The
    /// HTTP server falls back to this operation when there is no quorum, and flags the response as
    /// possibly stale.
    Locally(Box<Self>),
    /// Turn this node into a new single-node cluster after its old cluster has permanently lost its
    /// quorum.
    RecoverCluster {
        /// Whether all devices must activate again.
        end_sessions: bool,
    },
}

/// The outcome of an operation of the API. The outcome is serialized as JSON in the HTTP response.
#[derive(Clone, Debug, serde::Serialize)]
#[serde(untagged)]
pub enum Outcome {
    /// The operation has succeeded, and there is nothing to return.
    Empty(Empty),
    /// The identifier of a new object.
    Created(Created),
    /// The response to [`Operation::GetTenant`].
    Tenant(TenantDetails),
    /// The response to [`Operation::ListTenants`].
    Tenants(List<TenantListItem>),
    /// The response to [`Operation::GetTenantUser`].
    TenantUser(TenantUserDetails),
    /// The response to [`Operation::ListTenantUsers`].
    TenantUsers(List<TenantUserListItem>),
    /// The response to [`Operation::CreateUser`].
    UserCreated(UserCreated),
    /// The response to [`Operation::GetUser`].
    User(UserDetails),
    /// The response to [`Operation::ListUsers`].
    Users(List<UserListItem>),
    /// The response to [`Operation::SetPassword`] if the server has generated the password.
    Password(NewPassword),
    /// The response to [`Operation::CreateApiKey`].
    ApiKeyCreated(ApiKeyCreated),
    /// The response to [`Operation::ListApiKeys`].
    ApiKeys(List<ApiKey>),
    /// The response to [`Operation::Login`].
    Login(LoginToken),
    /// The response to [`Operation::GetProfile`].
    Profile(Profile),
    /// The response to [`Operation::GetApplication`].
    Application(ApplicationDetails),
    /// The response to [`Operation::ListApplications`].
    Applications(List<ApplicationListItem>),
    /// The response to [`Operation::GetDeviceProfile`].
    DeviceProfile(Box<DeviceProfileDetails>),
    /// The response to [`Operation::ListDeviceProfiles`].
    DeviceProfiles(List<DeviceProfileListItem>),
    /// The response to [`Operation::GetDevice`].
    Device(Box<DeviceDetails>),
    /// The response to [`Operation::ListDevices`].
    Devices(List<DeviceListItem>),
    /// The response to [`Operation::ImportDevices`].
    Imported(ImportReport),
    /// The response to [`Operation::ImportDevice`].
    ImportedOne(DeviceVerdict),
    /// The response to [`Operation::ExportDevices`].
    Exported(DevicesExport),
    /// The response to [`Operation::GetDeviceKeys`].
    DeviceKeys(DeviceKeysDetails),
    /// The response to [`Operation::GetActivation`].
    Activation(ActivationDetails),
    /// The response to [`Operation::GetRandomDevAddr`].
    DevAddr(RandomDevAddr),
    /// The response to [`Operation::GetNextFCntDown`].
    NextFCntDown(NextFCntDown),
    /// The response to [`Operation::GetQueue`].
    Queue(QueueItems),
    /// The response to [`Operation::GetGateway`].
    Gateway(Box<GatewayDetails>),
    /// The response to [`Operation::ListGateways`].
    Gateways(List<GatewayListItem>),
    /// The response to [`Operation::ListUnknownGateways`].
    UnknownGateways(List<UnknownGateway>),
    /// The response to [`Operation::CreateMqttUser`].
    MqttUserCreated(MqttUserCreated),
    /// The response to [`Operation::GetMqttUser`].
    MqttUser(MqttUser),
    /// The response to [`Operation::ListMqttUsers`].
    MqttUsers(List<MqttUser>),
    /// The response to [`Operation::ReadEvents`].
    Events(EventPage),
    /// The response to [`Operation::Watch`].
    Watch(WatchPage),
    /// The response to [`Operation::WatchMembers`].
    MemberEvents(MemberEventPage),
    /// The response to [`Operation::GetNode`].
    Node(Box<NodeInfo>),
    /// The response to [`Operation::GetCluster`].
    Cluster(Box<ClusterInfo>),
    /// The response to [`Operation::GetPartitions`].
    Partitions(Box<PartitionInfo>),
    /// The response to [`Operation::GetDiscovery`].
    Discovery(Box<DiscoveryInfo>),
    /// The response to [`Operation::GetUpgrade`] and [`Operation::FinishUpgrade`].
    Upgrade(super::wire::UpgradeInfo),
    /// The response to [`Operation::RotateCookie`].
    CookieRotation(super::wire::CookieRotation),
    /// A list of MQTT clients. Both [`Operation::ListMqttClients`] and
    /// [`Operation::KickMqttClient`] return this variant.
    MqttClients(MqttClients),
    /// The response to [`Operation::ListMqttSessions`].
    MqttSessions(List<MqttSession>),
    /// The response to [`Operation::ListRoutes`].
    MqttRoutes(MqttRoutes),
    /// The response to [`Operation::CheckRoutes`].
    RouteCheck(RouteCheck),
    /// The response to [`Operation::GetClusterSettings`].
    ClusterSettings(Box<ClusterSettings>),
    /// The response to [`Operation::JoinCluster`], [`Operation::LeaveCluster`] and
    /// [`Operation::RemoveMember`].
    Membership(MembershipResponse),
    /// The response to [`Operation::GetHealth`].
    Health(Health),
    /// The response to [`Operation::GetMetrics`]. Metrics are not serialized as JSON, because the
    /// HTTP server writes them in the Prometheus text format.
    #[serde(skip_serializing)]
    Metrics(Vec<Metric>),
}
