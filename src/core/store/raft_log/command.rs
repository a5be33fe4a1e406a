//! The commands that are replicated through the Raft log. A command contains everything that is
//! needed to apply it. The leader adds a timestamp when it appends the command to the log. Before
//! submitting a command, the proposing node generates any random values and encrypts any keys.

use clock::WallTime;
use eventual_store::{CopyKind, TableId};
use lorawan::{DevEui, GatewayEui};
use mac::{AcceptJoin, AcceptUplink, DeviceSession, NodeId, PlanDownlink, RecordTxAck, Sealed};
use minicbor::{Decode, Encode};

use crate::model::{
    ApiKey, Application, Device, DeviceProfile, Gateway, MqttAccount, PasswordHash, QueueItem,
    Tenant, TenantUser, User,
};
use crate::{
    ClusterSettings, Id, ImportedDevice, LayoutUpdate, MemberStatus, MqttMessage, MqttSubscription,
    MqttWill, NodeIdentity, Put, Qos2Ack, Qos2Publish, Stamp, Update,
};

/// A change to the replicated state, proposed by a node and committed through the Raft log. The
/// CBOR variant numbers of removed commands are never reused.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub enum Command {
    /// Create the cluster. This command is in the first entry of the log.
    #[n(0)]
    Bootstrap {
        /// The cluster's identifier, generated at random at bootstrap.
        #[n(0)]
        cluster_id: Id,
        /// The cluster's name. The cluster name is also used as the salt when deriving the key for
        /// node-to-node links.
        #[n(1)]
        cluster_name: String,
        /// The node that bootstraps the cluster.
        #[n(2)]
        node: NodeId,
        /// The first user.
        #[n(3)]
        admin: User,
        /// The first tenant.
        #[n(4)]
        tenant: Tenant,
        /// All initial members, each with its Raft ID. If a single node bootstraps the cluster,
        /// this field can be empty, because the `node` field already names it.
        #[n(5)]
        #[cbor(default)]
        initial_members: Vec<(NodeId, NodeIdentity)>,
        /// The highest feature level (version of the log format and rules) that every initial
        /// member supports. `None` in the log of 0.1.0.
        #[n(6)]
        feature_level: Option<u32>,
    },
    /// Record that a node has booted and can reach a majority of the cluster. Any downlink frame
    /// counters that the node reserved before it rebooted are invalidated.
    #[n(1)]
    Boot {
        /// The node that has booted.
        #[n(0)]
        node: NodeId,
        /// The node's boot counter: how many times the node has booted, including this time.
        #[n(1)]
        boot: u64,
        /// The highest feature level that the node's version of Tern supports.
        #[n(2)]
        feature_level: u32,
        /// The node's key, name and address. A node's name and address can change from one boot to
        /// the next.
        #[n(3)]
        identity: Option<NodeIdentity>,
    },
    /// Accept a data frame whose MIC is valid.
    #[n(2)]
    AcceptUplink(#[n(0)] Box<AcceptUplink>),
    /// Accept a join-request whose MIC is valid.
    #[n(3)]
    AcceptJoin(#[n(0)] Box<AcceptJoin>),
    /// Record a join that a node has answered without a quorum.
    #[n(115)]
    AcceptLocalJoin(#[n(0)] Box<crate::model::LocalJoin>),
    /// Take over the downlinks that a node has taken for a device without a quorum.
    #[n(125)]
    AcceptLocalQueue(#[n(0)] Box<mac::LocalQueue>),
    /// Fill up the ranges of devices with local downlinks. The node gets those that nobody has.
    #[n(126)]
    ReserveRanges(#[n(0)] NodeId, #[n(1)] Vec<DevEui>),
    /// Choose which queue item and which MAC commands to send in a downlink.
    #[n(4)]
    PlanDownlink(#[n(0)] PlanDownlink),
    /// Record whether a gateway has sent a downlink.
    #[n(5)]
    RecordTxAck(#[n(0)] RecordTxAck),
    /// Create or change a tenant.
    #[n(6)]
    PutTenant(#[n(0)] Put<Tenant>),
    /// Delete a tenant with everything that it owns.
    #[n(7)]
    DeleteTenant(#[n(0)] Id),
    /// Set the rights of a user in a tenant. `None` removes the user from the tenant.
    #[n(8)]
    SetTenantUser {
        /// The tenant in which the user gets the rights.
        #[n(0)]
        tenant_id: Id,
        /// The user who gets the rights.
        #[n(1)]
        user_id: Id,
        /// The user's new rights; `None` removes the user from the tenant.
        #[n(2)]
        rights: Option<TenantUser>,
    },
    /// Create or change a user.
    #[n(9)]
    PutUser(#[n(0)] Put<User>),
    /// Change a user's password.
    #[n(10)]
    SetPassword {
        /// The user whose password changes.
        #[n(0)]
        user_id: Id,
        /// Hash of the new password.
        #[n(1)]
        password: PasswordHash,
    },
    /// End one login of a user on all nodes.
    #[n(70)]
    LogOut {
        /// The user who logs out.
        #[n(0)]
        user_id: Id,
        /// The first half of the SHA-256 hash of the login token.
        #[n(1)]
        login: Id,
        /// When the token expires.
        #[n(2)]
        ends: WallTime,
    },
    /// Delete a user.
    #[n(11)]
    DeleteUser(#[n(0)] Id),
    /// Create an API key.
    #[n(12)]
    CreateApiKey(#[n(0)] ApiKey),
    /// Delete an API key.
    #[n(13)]
    DeleteApiKey(#[n(0)] Id),
    /// Create or change an MQTT account.
    #[n(14)]
    PutMqttAccount(#[n(0)] Put<MqttAccount>),
    /// Delete an MQTT account.
    #[n(15)]
    DeleteMqttAccount(#[n(0)] String),
    /// Create or change an application.
    #[n(16)]
    PutApplication(#[n(0)] Put<Application>),
    /// Delete an application and its devices.
    #[n(17)]
    DeleteApplication(#[n(0)] Id),
    /// Create or change a device profile.
    #[n(18)]
    PutDeviceProfile(#[n(0)] Put<DeviceProfile>),
    /// Delete a device profile that no device uses.
    #[n(19)]
    DeleteDeviceProfile(#[n(0)] Id),
    /// Create or change a device. An existing device keeps its keys, sessions, queue and nonces.
    #[n(20)]
    PutDevice(#[n(0)] Box<Put<Device>>),
    /// Delete a device.
    #[n(21)]
    DeleteDevice(#[n(0)] DevEui),
    /// Set a device's root keys. The device's used DevNonces and its JoinNonce are preserved.
    #[n(22)]
    SetDeviceKeys {
        /// The device that gets the keys.
        #[n(0)]
        dev_eui: DevEui,
        /// `true` if the device must already have keys, `false` if it must not have any, `None` if
        /// either is acceptable.
        #[n(1)]
        must_exist: Option<bool>,
        /// The AppKey of LoRaWAN 1.0.x, or the NwkKey of LoRaWAN 1.1.
        #[n(2)]
        nwk_key: Sealed,
        /// The AppKey of LoRaWAN 1.1.
        #[n(3)]
        app_key: Option<Sealed>,
        /// The root of the multicast keys in LoRaWAN 1.0.x.
        #[n(4)]
        gen_app_key: Option<Sealed>,
    },
    /// Remove a device's root keys.
    #[n(23)]
    DeleteDeviceKeys(#[n(0)] DevEui),
    /// Forget the DevNonces that a device has used.
    #[n(24)]
    FlushDevNonces(#[n(0)] DevEui),
    /// Activate a device by personalisation, or with an imported session. The state machine gives
    /// the new session the next value of the device's session counter (the session epoch).
    #[n(25)]
    Activate {
        /// The device to activate.
        #[n(0)]
        dev_eui: DevEui,
        /// The session to install. The state machine ignores the given `epoch`, which identifies
        /// the session, and assigns a new epoch. If the given session contains a reserved range of
        /// downlink frame counters, the range is ignored. If the device has used the same session
        /// keys before, the server skips the downlink frame counters that were already used with
        /// those keys.
        #[n(1)]
        session: Box<DeviceSession>,
    },
    /// Deactivate a device.
    #[n(26)]
    Deactivate(#[n(0)] DevEui),
    /// Queue a downlink.
    #[n(27)]
    Enqueue {
        /// The device that the downlink is for.
        #[n(0)]
        dev_eui: DevEui,
        /// The queue item to add. The item's state is `Queued`, unless the item is being imported.
        #[n(1)]
        item: QueueItem,
    },
    /// Remove all items from a device's queue, except items that are already assigned to a
    /// downlink.
    #[n(28)]
    FlushQueue(#[n(0)] DevEui),
    /// Create or change a gateway.
    #[n(29)]
    PutGateway(#[n(0)] Box<Put<Gateway>>),
    /// Delete a gateway.
    #[n(30)]
    DeleteGateway(#[n(0)] GatewayEui),
    /// Record that an MQTT client has connected with a persistent session. Applying the command
    /// creates the session, or transfers an existing session to the new connection.
    #[n(31)]
    OpenClientSession {
        /// `ACCOUNT/CLIENT`: the name of the account, and the client identifier from the CONNECT
        /// packet.
        #[n(0)]
        client_id: String,
        /// The MQTT account with which the client logged in.
        #[n(1)]
        account: String,
        /// Whether to delete the subscriptions and queue of an earlier session.
        #[n(2)]
        clean_start: bool,
        /// Session expiry interval in seconds; `u32::MAX` means that the session never ends.
        #[n(3)]
        expiry_s: u32,
        /// The node to which the client is connected.
        #[n(4)]
        node: NodeId,
    },
    /// Record that the client of a persistent session has disconnected. The session ends if the
    /// session expiry interval is 0, or if `end` is `true`.
    #[n(32)]
    CloseClientSession {
        /// Client identifier.
        #[n(0)]
        client_id: String,
        /// The fencing token that the connection received when it opened the session. If a newer
        /// connection has since taken over the MQTT session, the session is left unchanged.
        #[n(1)]
        fence: u64,
        /// Whether to end the session together with the connection.
        #[n(2)]
        end: bool,
        /// New session expiry interval in seconds, if the client's DISCONNECT packet contains one.
        #[n(3)]
        expiry_s: Option<u32>,
    },
    /// End the persistent sessions with these names, if they exist.
    #[n(55)]
    EndClientSessions(#[n(0)] Vec<String>),
    /// Change the subscriptions of a persistent session.
    #[n(33)]
    Subscribe {
        /// Client identifier.
        #[n(0)]
        client_id: String,
        /// The fencing token that the connection received when it opened the session. The command
        /// is rejected if a newer connection has taken over the session.
        #[n(1)]
        fence: u64,
        /// Subscriptions to add or replace.
        #[n(2)]
        add: Vec<MqttSubscription>,
        /// Filters of the subscriptions to remove.
        #[n(3)]
        remove: Vec<String>,
    },
    /// Remove acknowledged messages from the queue of a persistent session.
    #[n(34)]
    AckMessages {
        /// Client identifier.
        #[n(0)]
        client_id: String,
        /// The fencing token that the connection received when it opened the session. The command
        /// is rejected if a newer connection has taken over the session.
        #[n(1)]
        fence: u64,
        /// Queue sequence numbers of the acknowledged messages.
        #[n(2)]
        taken: Vec<u64>,
    },
    /// Publish an MQTT client's message. The message's flags determine whether it is queued for
    /// persistent sessions and whether it is retained. Retaining a message with an empty payload
    /// clears the topic's retained message.
    #[n(35)]
    PublishMessage(#[n(0)] MqttMessage),
    /// Publish the QoS 2 message of a persistent session, unless the session already holds its
    /// packet id.
    #[n(59)]
    PublishQos2(#[n(0)] Box<Qos2Publish>),
    /// Advance the QoS 2 exchanges of a persistent session.
    #[n(60)]
    AckQos2 {
        /// Client identifier.
        #[n(0)]
        client_id: String,
        /// The fencing token of the client's connection.
        #[n(1)]
        fence: u64,
        /// The client's acknowledgements, oldest first.
        #[n(2)]
        acks: Vec<Qos2Ack>,
    },
    /// Raise the cluster's feature level. A higher level enables commands and fields that were
    /// added in newer versions of Tern. The command is rejected if any member's version of Tern
    /// does not support the requested feature level.
    #[n(36)]
    RaiseFeatureLevel(#[n(0)] u32),
    /// Remove one item from a device's downlink queue, if it is not yet assigned to a downlink.
    #[n(37)]
    CancelItem {
        /// The device whose queue contains the item.
        #[n(0)]
        dev_eui: DevEui,
        /// The queue item to remove.
        #[n(1)]
        item_id: Id,
    },
    /// Admit a node with an empty Raft log as a new cluster member.
    #[n(38)]
    AdmitMember {
        /// Key, name and address of the joining node.
        #[n(0)]
        identity: NodeIdentity,
        /// The highest feature level that the node's version of Tern supports.
        #[n(1)]
        feature_level: u32,
        /// The unreachable member that the joining node replaces, if any. That member has the same
        /// name or identity key as the joining node.
        #[n(2)]
        replaces: Option<NodeId>,
    },
    /// Like `AdmitMember`, for a node whose storage is in memory. It never gets a vote.
    #[n(90)]
    AdmitRamMember {
        /// Key, name and address of the joining node.
        #[n(0)]
        identity: NodeIdentity,
        /// The highest feature level that the node's version of Tern supports.
        #[n(1)]
        feature_level: u32,
        /// The latest member with the node's key, or a silent one with its name.
        #[n(2)]
        replaces: Option<NodeId>,
    },
    /// Tell a member to return with its storage on disk, or in memory.
    #[n(91)]
    SetSchemaCopy {
        /// The member.
        #[n(0)]
        node: NodeId,
        /// Whether it shall keep the log on its disk, and vote.
        #[n(1)]
        on_disk: bool,
    },
    /// Record at which site a member is.
    #[n(92)]
    SetMemberSite(#[n(0)] NodeId, #[n(1)] Option<crate::SiteName>),
    /// Change the status of a member.
    #[n(39)]
    SetMemberStatus {
        /// The member whose status changes.
        #[n(0)]
        node: NodeId,
        /// The new status. The status `Revoked` is final.
        #[n(1)]
        status: MemberStatus,
    },
    /// Create or change many devices atomically.
    #[n(40)]
    ImportDevices(#[n(0)] Vec<ImportedDevice>),
    /// Delete several devices from one application. Devices that were already deleted or moved to
    /// another application are skipped.
    #[n(41)]
    DeleteDevices {
        /// The application that the devices belong to.
        #[n(0)]
        application_id: Id,
        /// The devices to delete.
        #[n(1)]
        dev_euis: Vec<DevEui>,
    },
    /// Rewind the cluster's wall clock to the given time. `SetTimeBack` never moves the clock
    /// forward. A leader with a fast clock can push the cluster's time into the future. The current
    /// leader proposes `SetTimeBack` if most members' system clocks are behind the cluster's time.
    #[n(42)]
    SetTimeBack(#[n(0)] WallTime),
    /// Follow a step of the leader's wall clock, in which no time has passed.
    #[n(120)]
    SetTimeForward(#[n(0)] crate::ClockStep),
    /// Advance the downlink frame counters and the JoinNonce of every device. This command is used
    /// when a node boots from a copy of its data folder. Without this command, a node with an
    /// outdated copy could reuse frame counters and JoinNonces. The argument is the cluster's
    /// wall-clock time at the moment of the copy.
    #[n(43)]
    SkipFCnts(#[n(0)] WallTime),
    /// A member sends this command when all the uplinks that it buffered have been committed.
    #[n(44)]
    Settled {
        /// The member that sent the report.
        #[n(0)]
        node: NodeId,
        /// The index of the last Raft log entry that the member has applied. The member reads its
        /// last applied index while it has no uplinks buffered, so every uplink received before
        /// that entry is already committed.
        #[n(1)]
        index: u64,
    },
    /// Change the settings of the cluster.
    #[n(45)]
    SetClusterSettings(#[n(0)] ClusterSettings),
    /// Store the will of a connecting MQTT client. If the client's previous connection left a will
    /// behind, the old will is removed. The previous connection's will message is published at this
    /// point if MQTT requires it.
    #[n(46)]
    SetWill {
        /// The new will.
        #[n(0)]
        will: Box<MqttWill>,
        /// Whether the client resumes its existing session.
        #[n(1)]
        resumes: bool,
    },
    /// Remove a will, if it still exists.
    #[n(47)]
    EndWill {
        /// The account name and the client identifier, in the form `ACCOUNT/CLIENT`.
        #[n(0)]
        client_id: String,
        /// The connection to which the will belongs.
        #[n(1)]
        stamp: Stamp,
        /// Whether to publish the will.
        #[n(2)]
        publish: bool,
    },
    /// Dissolve this cluster if it is still empty, so that its members can join another cluster.
    #[n(48)]
    Dissolve {
        /// Address of a node in the cluster to join.
        #[n(0)]
        into: String,
        /// The number of members that this cluster had when the command was proposed. The command
        /// is rejected if the cluster's member count has changed in the meantime.
        #[n(1)]
        members: u32,
    },
    /// Merge the frame counters, nonces and sessions of a cluster that is given up.
    #[n(49)]
    MergeDevices(#[n(0)] Vec<crate::MergedDevice>),
    /// Append events of a cluster that is given up.
    #[n(50)]
    MergeEvents {
        /// [`crate::State::event_merges`] when the proposer found these events missing. The command
        /// is rejected if the number has changed, so that no event is merged twice.
        #[n(0)]
        merges: u64,
        /// The events, oldest first. They get new sequence numbers.
        #[n(1)]
        events: Vec<crate::EventRecord>,
    },
    /// Change an object, unless it has been changed since the caller read it.
    #[n(64)]
    UpdateIfUnchanged {
        /// The `updated_at` that the caller has read.
        #[n(0)]
        updated_at: WallTime,
        /// The new value of the object.
        #[n(1)]
        update: Box<Update>,
    },
    /// Give devices another application or profile. The command is rejected as a whole if one of
    /// them is no longer in its listed application.
    #[n(65)]
    MoveDevices {
        /// The devices, each with the application that it is in.
        #[n(0)]
        devices: Vec<(DevEui, Id)>,
        /// The new application; `None` if each device keeps its own.
        #[n(1)]
        application_id: Option<Id>,
        /// The new device profile; `None` if each device keeps its own.
        #[n(2)]
        device_profile_id: Option<Id>,
    },
    /// Delete devices, each listed with the application that it is in. Unlike `DeleteDevices`, the
    /// command is rejected as a whole if one of them is no longer there.
    #[n(66)]
    DeleteDeviceBatch(#[n(0)] Vec<(DevEui, Id)>),
    /// Raise and end alerts.
    #[n(80)]
    RecordAlerts(#[n(0)] Vec<crate::alerts::AlertStep>),
    /// Record how far a channel has sent the changes of alerts.
    #[n(81)]
    RecordAlertDelivery(#[n(0)] crate::alerts::AlertChannel, #[n(1)] crate::alerts::AlertDelivery),
    /// Set on how many members each row of the history lies.
    #[n(72)]
    SetReplicationFactor(#[n(0)] u8),
    /// Set a member's kind of copy of some tables of the history: of all of them, or of none.
    #[n(73)]
    SetCopy {
        /// The member.
        #[n(0)]
        node: NodeId,
        /// The tables.
        #[n(1)]
        tables: Vec<TableId>,
        /// The new kind of copy.
        #[n(2)]
        kind: CopyKind,
    },
    /// Change the layout of the history on a node's own initiative.
    #[n(74)]
    UpdateLayout(#[n(0)] LayoutUpdate),
    /// Create or change a channel plan, and the profiles that follow it.
    #[n(100)]
    PutChannelPlan(#[n(0)] Box<Put<mac::ChannelPlan>>),
    /// Delete a channel plan that no profile or gateway names.
    #[n(101)]
    DeleteChannelPlan(#[n(0)] String),
    /// Create or change an integration.
    #[n(102)]
    PutIntegration(#[n(0)] Box<Put<crate::integrations::Integration>>),
    /// Delete an integration.
    #[n(103)]
    DeleteIntegration(#[n(0)] Id),
    /// Change the position or the owner of an integration.
    #[n(104)]
    StepDelivery(#[n(0)] Id, #[n(1)] crate::integrations::DeliveryStep),
    /// Put a tenant, an application or a device profile, even if another one has its name.
    #[n(105)]
    PutWithEqualName(#[n(0)] Box<Update>),
    /// Give, replace or end the credentials of a gateway.
    #[n(106)]
    SetGatewayCredentials(#[n(0)] GatewayEui, #[n(1)] Box<crate::model::CredentialChange>),
    /// Change a multicast group or its queue.
    #[n(107)]
    Multicast(#[n(0)] Box<crate::multicast::MulticastCommand>),
    /// Change or advance a firmware deployment.
    #[n(108)]
    Fuota(#[n(0)] Box<crate::fuota::FuotaCommand>),
    /// Ask a LoRaWAN 1.1 device for a rejoin-request, with its next downlinks.
    #[n(109)]
    ForceRejoin(#[n(0)] DevEui, #[n(1)] mac::ForceRejoin),
    /// Give events that wait the answers of their codecs.
    #[n(110)]
    FinishDecodes(#[n(0)] Vec<crate::held_events::LateDecode>),
    /// Take the position or the metadata that a gateway has reported.
    #[n(111)]
    ReportGateway(#[n(0)] GatewayEui, #[n(1)] Box<crate::model::GatewayReport>),
    /// Replace the e-mail addresses that get a tenant's alerts.
    #[n(130)]
    SetAlertRecipients(#[n(0)] Id, #[n(1)] Vec<String>),
    /// Record how far a tenant's alerts are sent to its recipients.
    #[n(131)]
    RecordTenantDelivery(#[n(0)] Id, #[n(1)] crate::alerts::AlertDelivery),
    /// Set the schedule of backups, or end it.
    #[n(132)]
    SetBackupSchedule(#[n(0)] Option<Box<crate::BackupSchedule>>),
    /// Change who may log in, and how.
    #[n(133)]
    Access(#[n(0)] Box<crate::access::AccessCommand>),
    /// Add to the audit log, or say how far it is stored and delivered.
    #[n(134)]
    Audit(#[n(0)] Box<crate::audit::AuditCommand>),
    /// Create or change a join server.
    #[n(135)]
    PutJoinServer(#[n(0)] Box<Put<crate::join_servers::JoinServer>>),
    /// Delete the join server with this name.
    #[n(136)]
    DeleteJoinServer(#[n(0)] String),
    /// Change the list of relay gateways.
    #[n(137)]
    RelayGateway(#[n(0)] Box<crate::relay_gateways::RelayGatewayCommand>),
    /// Give a relay, the first of the two, an end device.
    #[n(138)]
    AddRelayDevice(#[n(0)] DevEui, #[n(1)] DevEui),
    /// Take an end device from a relay, the first of the two.
    #[n(139)]
    RemoveRelayDevice(#[n(0)] DevEui, #[n(1)] DevEui),
    /// Change the roaming partners.
    #[n(140)]
    Roaming(#[n(0)] Box<crate::roaming::RoamingCommand>),
    /// Raise the feature level to at least this one, whatever the members are recorded to know.
    /// See [`crate::State::rise`].
    #[n(141)]
    RaiseWithoutOldMembers(#[n(0)] u32),
    /// Replace the latest values that a wrong codec has made.
    #[n(142)]
    CorrectValues(#[n(0)] Vec<crate::redecode::Correction>),
    /// A member has room for so many bytes of spared events, or for any number again.
    #[n(143)]
    LimitSparedBytes(#[n(0)] NodeId, #[n(1)] Option<u64>),
    /// Write a `log` event about a command or a frame that a node has refused.
    #[n(144)]
    WriteLog(#[n(0)] Box<crate::DeviceLog>),
    /// Let a member leave, unless the one that asks for it is leaving itself.
    #[n(145)]
    RemoveMember {
        /// The member that is to leave.
        #[n(0)]
        node: NodeId,
        /// The member that asks.
        #[n(1)]
        by: NodeId,
    },
}
