//! The commands that the log decides. A command contains everything that is needed to apply it. The
//! leader adds the time when it appends the command to the log. The node that proposes a command
//! draws its random values and encrypts its keys.

use clock::WallTime;
use lorawan::{DevEui, GatewayEui};
use mac::{
    AcceptJoin, AcceptUplink, DeviceSession, NodeId, PlanDownlink, RecordTxAck, RequestId, Sealed,
};
use minicbor::{Decode, Encode};

use crate::limits::LATE_LEVEL;
use crate::model::{
    ApiKey, Application, Device, DeviceProfile, Gateway, MqttAccount, PasswordHash, QueueItem,
    Tenant, TenantUser, User,
};
use crate::{
    ClusterSettings, Id, ImportedDevice, MemberStatus, MqttMessage, MqttSubscription, MqttWill,
    Nameplate, Stamp,
};

/// One log entry: the proposals that the leader appended together.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Entry {
    /// The leader's wall-clock time when it appended the entry. If the leader's clock was set back,
    /// the state time does not change.
    #[n(0)]
    pub wall: WallTime,
    /// Microseconds since the previous entry, on the leader's monotonic clock. If this time is
    /// above a limit, the state uses the limit.
    #[n(1)]
    pub elapsed_micros: u64,
    /// The proposals, in the order in which they are applied.
    #[n(2)]
    pub proposals: Vec<Proposal>,
}

/// One command, with the request identifier that all its retries share.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Proposal {
    /// The request identifier, which all retries of the command share.
    #[n(0)]
    pub request: RequestId,
    /// The command to apply.
    #[n(1)]
    pub command: Command,
}

/// A change to the replicated state that a node proposes to the log. The CBOR numbers of removed
/// commands are never used again.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub enum Command {
    /// Create the cluster. This command is in the first entry of the log.
    #[n(0)]
    Found {
        /// The cluster's identifier, which the founder draws at random.
        #[n(0)]
        cluster_id: Id,
        /// The cluster's name. The name is also the salt of the key for the links between nodes.
        #[n(1)]
        cluster_name: String,
        /// The node that founds the cluster.
        #[n(2)]
        node: NodeId,
        /// The first user.
        #[n(3)]
        admin: User,
        /// The first tenant.
        #[n(4)]
        tenant: Tenant,
        /// All founding nodes, each with its raft id. The list can be empty if a single node has
        /// founded the cluster.
        #[n(5)]
        #[cbor(default)]
        founders: Vec<(NodeId, Nameplate)>,
        /// The highest feature level that all founders know. `None` means
        /// [`crate::limits::RELEASED_LEVEL`].
        #[n(6)]
        feature_level: Option<u32>,
    },
    /// A node has started and reached a majority of the cluster. The node loses the downlink
    /// counter values that the log had granted to it before this start.
    #[n(1)]
    Boot {
        /// The node that has started.
        #[n(0)]
        node: NodeId,
        /// How often the node has started, including this start.
        #[n(1)]
        boot: u64,
        /// The highest feature level that the node's version of Tern knows.
        #[n(2)]
        feature_level: u32,
        /// The node's key, name and address. Name and address can change between two starts.
        #[n(3)]
        plate: Option<Nameplate>,
    },
    /// Accept a data frame whose MIC is valid.
    #[n(2)]
    AcceptUplink(#[n(0)] Box<AcceptUplink>),
    /// Accept a join-request whose MIC is valid.
    #[n(3)]
    AcceptJoin(#[n(0)] Box<AcceptJoin>),
    /// Choose the queue item and the MAC requests for a downlink.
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
    /// Set a device's root keys. The device keeps its used DevNonces and its JoinNonce.
    #[n(22)]
    SetDeviceKeys {
        /// The device that gets the keys.
        #[n(0)]
        dev_eui: DevEui,
        /// `true` if the device must already have keys, `false` if it must have none, `None` to
        /// accept both cases.
        #[n(1)]
        must_exist: Option<bool>,
        /// The AppKey of LoRaWAN 1.0.x, or the NwkKey of LoRaWAN 1.1.
        #[n(2)]
        nwk_key: Sealed,
        /// The AppKey of LoRaWAN 1.1.
        #[n(3)]
        app_key: Option<Sealed>,
    },
    /// Remove a device's root keys.
    #[n(23)]
    DeleteDeviceKeys(#[n(0)] DevEui),
    /// Forget the DevNonces that a device has used.
    #[n(24)]
    FlushDevNonces(#[n(0)] DevEui),
    /// Activate a device by personalisation, or with an imported session. The session gets the
    /// device's next session epoch.
    #[n(25)]
    Activate {
        /// The device to activate.
        #[n(0)]
        dev_eui: DevEui,
        /// The session to install. The log ignores the session's epoch and its granted downlink
        /// counter values. The log never lowers the downlink counters of keys that are already in
        /// use.
        #[n(1)]
        session: Box<DeviceSession>,
    },
    /// End a device's activation.
    #[n(26)]
    Deactivate(#[n(0)] DevEui),
    /// Queue a downlink.
    #[n(27)]
    Enqueue {
        /// The device that the downlink is for.
        #[n(0)]
        dev_eui: DevEui,
        /// The queue item to add. The item's state is `Queued`, except in an import.
        #[n(1)]
        item: QueueItem,
    },
    /// Remove the items of a device's queue that are not yet assigned to a downlink.
    #[n(28)]
    FlushQueue(#[n(0)] DevEui),
    /// Create or change a gateway.
    #[n(29)]
    PutGateway(#[n(0)] Box<Put<Gateway>>),
    /// Delete a gateway.
    #[n(30)]
    DeleteGateway(#[n(0)] GatewayEui),
    /// An MQTT client has connected with a persistent session. The log creates the session, or
    /// moves the existing session to the new connection.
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
    /// Disconnect a persistent session, or end it.
    #[n(32)]
    CloseClientSession {
        /// Client identifier.
        #[n(0)]
        client_id: String,
        /// Fencing number of the connection, which is higher for newer connections. If the session
        /// already has a newer connection, the command changes nothing.
        #[n(1)]
        fence: u64,
        /// Whether to end the session together with the connection.
        #[n(2)]
        end: bool,
        /// New session expiry interval in seconds, if the client's DISCONNECT packet contains one.
        #[n(3)]
        expiry_s: Option<u32>,
    },
    /// Change the subscriptions of a persistent session.
    #[n(33)]
    Subscribe {
        /// Client identifier.
        #[n(0)]
        client_id: String,
        /// Fencing number of the connection: newer connections have higher numbers.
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
        /// Fencing number of the connection: newer connections have higher numbers.
        #[n(1)]
        fence: u64,
        /// Queue sequence numbers of the acknowledged messages.
        #[n(2)]
        taken: Vec<u64>,
    },
    /// Put a client's message into the queues of persistent sessions, or retain it, or both. A
    /// retained message with an empty payload clears its topic.
    #[n(35)]
    PublishMessage(#[n(0)] MqttMessage),
    /// Raise the feature level of the log. Every member must know the new feature level.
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
    /// A node with an empty log asks to become a member. This command needs feature level 2.
    #[n(38)]
    AdmitMember {
        /// Key, name and address of the node that asks.
        #[n(0)]
        plate: Nameplate,
        /// The highest feature level that the node's version of Tern knows.
        #[n(1)]
        feature_level: u32,
        /// The unreachable member that the new member replaces: a member with the same name or key.
        #[n(2)]
        replaces: Option<NodeId>,
    },
    /// Change the status of a member. This command needs feature level 2.
    #[n(39)]
    SetMemberStatus {
        /// The member whose status changes.
        #[n(0)]
        node: NodeId,
        /// The new status. The status `Revoked` is final.
        #[n(1)]
        status: MemberStatus,
    },
    /// Create or change many devices: all of them or none. This command needs feature level 3.
    #[n(40)]
    ImportDevices(#[n(0)] Vec<ImportedDevice>),
    /// Delete a list of devices of one application. Devices that were already deleted or moved to
    /// another application are skipped. This command needs feature level 3.
    #[n(41)]
    DeleteDevices {
        /// The application that the devices belong to.
        #[n(0)]
        application_id: Id,
        /// The devices to delete.
        #[n(1)]
        dev_euis: Vec<DevEui>,
    },
    /// Set the state time back to this time. A state time that is already earlier does not change.
    /// The leader proposes this command if the state time is ahead of the clocks of most members.
    /// This command needs feature level 5.
    #[n(42)]
    SetTimeBack(#[n(0)] WallTime),
    /// Skip downlink counter values and JoinNonces of all devices, because a node continues with a
    /// copy of its data folder. The cluster may have used more values after the folder was copied.
    /// The command contains the state time of the copy. This command needs feature level 5.
    #[n(43)]
    SkipNumbers(#[n(0)] WallTime),
    /// A member reports that none of its frames waits for a decision. This command needs feature
    /// level 6.
    #[n(44)]
    Settled {
        /// The member that reports.
        #[n(0)]
        node: NodeId,
        /// Index of the last log entry that the member had applied when no frame waited.
        #[n(1)]
        index: u64,
    },
    /// Change the settings of the cluster. This command needs feature level 7.
    #[n(45)]
    SetClusterSettings(#[n(0)] ClusterSettings),
    /// Keep the will of a client that connects, and end the will of its previous connection. This
    /// command needs feature level 8.
    #[n(46)]
    SetWill {
        /// The new will.
        #[n(0)]
        will: Box<MqttWill>,
        /// Whether the client continues its session.
        #[n(1)]
        resumes: bool,
    },
    /// Remove a will, if it still exists. This command needs feature level 8.
    #[n(47)]
    EndWill {
        /// Session name of the client.
        #[n(0)]
        client_id: String,
        /// The connection to which the will belongs.
        #[n(1)]
        stamp: Stamp,
        /// Whether to publish the will.
        #[n(2)]
        publish: bool,
    },
    /// End this cluster if it is still empty, so that its members join another cluster. This
    /// command needs feature level 9.
    #[n(48)]
    Dissolve {
        /// Address of a node of the other cluster.
        #[n(0)]
        into: String,
        /// Number of members that this cluster had when the proposer compared the two clusters.
        #[n(1)]
        members: u32,
    },
}

impl Command {
    /// Removes the fields that members with an older version of Tern do not know. A member with an
    /// older version of Tern would stop at a log entry with an unknown field.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other commands have no later fields")]
    pub fn keep_to_level(&mut self, level: u32) {
        if let Self::AcceptUplink(uplink) = self {
            uplink.late &= level >= LATE_LEVEL;
        }
        if level >= 3 {
            return;
        }
        let receptions = match self {
            Self::AcceptUplink(uplink) => {
                uplink.starts_anew = false;
                &mut uplink.receptions
            }
            Self::AcceptJoin(join) => &mut join.receptions,
            Self::CloseClientSession { expiry_s, .. } => {
                *expiry_s = None;
                return;
            }
            Self::PutDeviceProfile(put) => {
                put.value.kept = None;
                return;
            }
            _ => return,
        };
        for reception in receptions {
            reception.untold = None;
        }
    }
}

/// The new or changed value of an object.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Put<T> {
    /// `true` if the object must exist (change), `false` if it must not exist (create), `None` to
    /// accept both cases.
    #[n(0)]
    pub must_exist: Option<bool>,
    /// The complete new value of the object. The log ignores the times `created_at` and
    /// `updated_at` in this value, and sets them itself.
    #[n(1)]
    pub value: T,
}
