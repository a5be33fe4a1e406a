//! The replicated state: the result of all log entries applied so far. A clone of the state shares
//! the memory of its maps with the original. A clone is therefore cheap, and a snapshot can be
//! written from it while the node applies further entries.

use std::collections::BTreeMap;
use std::sync::Arc;

use clock::WallTime;
use imbl::OrdMap;
use lorawan::{DevAddr, DevEui, GatewayEui, JoinNonce};
use mac::multicast::KeyFingerprint;
use mac::{ChannelPlan, NodeId, RequestId, SessionEpoch};
use minicbor::{Decode, Encode};

use crate::access::{Invitation, Login, LoginSettings};
use crate::alert_recipients::TenantDelivery;
use crate::alerts::{Alert, AlertChange, AlertChannel, AlertDelivery, AlertKey};
use crate::broker::client_session::{ClientSession, Retained, StoredMessage};
use crate::broker::event_lists::{Cursor, CursorKey, EventList, ListKey};
use crate::cluster::history_layout::HistoryLayout;
use crate::cluster::member::{ClusterSettings, Member, NodeIdentity};
use crate::events::event_log::EventLog;
use crate::events::history_registry::Registered;
use crate::events::spared::Share;
use crate::fuota::{Deployment, DeploymentDevice, Target};
use crate::held_events::{HeldEvent, HeldKey};
use crate::index::Index;
use crate::integrations::Integration;
use crate::join_servers::JoinServer;
use crate::model::{
    ApiKey, Application, Device, DeviceProfile, Gateway, MqttAccount, Tenant, TenantUser, User,
};
use crate::multicast::{MulticastGroup, MulticastItem};
use crate::relay_gateways::RelayGateway;
use crate::roaming::Partner;
use crate::snapshot::format::{Format as _, Pairs, Replies, Sessions, SharedPairs, Values};
use crate::table::Contents::{Counted, CountedUnless, Nothing, Uncounted};
use crate::table::Restore::{Adjust, Clear, Keep};
use crate::table::tables;
use crate::{Id, MqttWill, Reply, audit};

/// The identity of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Cluster {
    /// The cluster's identifier, generated at random at bootstrap.
    #[n(0)]
    pub id: Id,
    /// The cluster's name.
    #[n(1)]
    pub name: String,
    /// After a restore or recovery, this is the old cluster that the data came from. This is `None`
    /// if the cluster is not the result of a restore or recovery.
    #[n(2)]
    pub parent: Option<Parent>,
}

/// The old cluster from which this cluster was restored or recovered.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Parent {
    /// Identifier of the original cluster.
    #[n(0)]
    pub id: Id,
    /// The public key, name and address of each node that belonged to the old cluster.
    #[n(1)]
    pub nodes: Vec<NodeIdentity>,
}

/// The single-valued fields of the replicated state, such as clocks, counters and settings. The
/// maps of devices, users and other objects are separate fields of `State`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Core {
    /// Log index of the last applied entry.
    #[n(0)]
    pub(crate) applied: u64,
    /// The cluster's wall-clock time. This is the highest timestamp that any leader has written to
    /// the Raft log. Only [`crate::Command::SetTimeBack`] can move the replicated wall clock
    /// backwards.
    #[n(1)]
    pub(crate) now: WallTime,
    /// The cluster's monotonic clock, in microseconds since the cluster was bootstrapped. The
    /// current leader advances the cluster's clock by the time that has elapsed on its local
    /// monotonic clock.
    #[n(2)]
    pub(crate) ticks: u64,
    /// The identity of the cluster; `None` if the cluster has not been bootstrapped yet.
    #[n(3)]
    pub(crate) cluster: Option<Cluster>,
    /// The cluster's feature level, a version number that determines which commands are allowed in
    /// the Raft log. A node must not propose a newly introduced command until the cluster has been
    /// upgraded to a feature level that supports the command.
    #[n(4)]
    pub(crate) feature_level: u32,
    /// The last fencing token that was issued. An MQTT connection receives a new fencing token when
    /// it opens a persistent session.
    #[n(5)]
    pub(crate) last_fence: u64,
    /// The sequence number of the most recently stored MQTT message.
    #[n(6)]
    pub(crate) last_message: u64,
    /// The sequence number of the most recently cached reply. Replies are cached so that retried
    /// requests can be answered.
    #[n(7)]
    pub(crate) last_reply: u64,
    /// Each session of a device is identified by a number, its epoch. This field is at least as
    /// high as the last session number (epoch) of every deleted device. A new device's session
    /// epochs start above this value, so a device that is deleted and created again never reuses an
    /// epoch. Event identifiers are derived from the session's epoch, so reusing an epoch would
    /// produce duplicate identifiers.
    #[n(8)]
    pub(crate) epoch_floor: SessionEpoch,
    /// The initial JoinNonce for a device that is given new root keys. When root keys are deleted,
    /// the initial JoinNonce is raised above every JoinNonce used with those keys, so that none is
    /// reused.
    #[n(9)]
    pub(crate) join_nonce_floor: JoinNonce,
    /// If a node has booted from a copied data folder, this is the time at which the folder was
    /// copied. Tern estimates when a data folder was copied from the last cluster timestamp saved
    /// in the folder. If nodes have booted from several copied data folders, this field records
    /// when the newest copy was made. The field is `None` if no node has ever booted from a copied
    /// data folder. See [`crate::Command::SkipFCnts`].
    #[n(10)]
    pub(crate) copied_at: Option<WallTime>,
    /// The cluster-wide settings; `None` if no operator has ever changed them.
    #[n(11)]
    pub(crate) settings: Option<ClusterSettings>,
    /// See [`State::dissolved_into`].
    #[n(12)]
    pub(crate) dissolved_into: Option<String>,
    /// See [`State::event_merges`].
    #[n(13)]
    pub(crate) event_merges: Option<u64>,
    /// See [`State::history_layout`].
    #[n(14)]
    pub(crate) history: Option<HistoryLayout>,
    /// The highest serial number that was given out; `None` before the first.
    #[n(15)]
    pub(crate) last_serial: Option<u32>,
    /// The latest step of a leader's clock and the ticks then, unless the time was set back since.
    #[n(16)]
    pub(crate) clock_step: Option<(crate::ClockStep, u64)>,
    /// The holder of each [`mac::JoinLane`] from 1 on; `None` until the cluster has two members.
    #[n(17)]
    pub(crate) join_lanes: Option<Vec<Option<NodeId>>>,
    /// See [`State::backup_schedule`].
    #[n(18)]
    pub(crate) backup_schedule: Option<crate::BackupSchedule>,
    /// See [`State::login_settings`].
    #[n(19)]
    pub(crate) login_settings: Option<Box<LoginSettings>>,
    /// The number of the newest record of the audit log; `None` before the first.
    #[n(20)]
    pub(crate) last_audit_record: Option<u64>,
    /// See [`State::audit_target`].
    #[n(21)]
    pub(crate) audit_target: Option<Box<audit::AuditTarget>>,
    /// How many bytes of spared events each member that lacks room can keep.
    #[n(22)]
    #[cbor(with = "mac::cbor_default", has_nil)]
    pub(crate) spared_limits: BTreeMap<NodeId, u64>,
    /// The clusters from which this one was restored or recovered, each with the time of that,
    /// oldest first. See [`State::event_id`].
    #[n(23)]
    #[cbor(with = "mac::cbor_default", has_nil)]
    pub(crate) ancestors: Vec<(Id, WallTime)>,
    /// The oldest spared event of each application that a persistent session may wait for.
    #[n(24)]
    #[cbor(with = "mac::cbor_default", has_nil)]
    pub(crate) session_positions: BTreeMap<Id, u64>,
}

/// The downlink frame counters of a session that has ended. The counters are saved because a later
/// session might use the same keys, and must then not reuse a counter value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct RetiredFCnts {
    /// The lowest unreserved NFCntDown value. Any lower NFCntDown value might already have been
    /// used in a downlink.
    #[n(0)]
    pub(crate) n_next: u32,
    /// The ownership epoch of the NFCntDown counter. It increases whenever a different node takes
    /// over the counter.
    #[n(1)]
    pub(crate) n_epoch: u32,
    /// The first AFCntDown value that has not yet been reserved for any cluster node.
    #[n(2)]
    pub(crate) a_next: u32,
    /// The ownership epoch of the AFCntDown counter. It increases whenever a different node takes
    /// over the counter.
    #[n(3)]
    pub(crate) a_epoch: u32,
    /// `Some(true)` if the last session was of LoRaWAN 1.1.
    #[n(4)]
    pub(crate) is_1_1: Option<bool>,
}

/// The replicated state, which is the result of applying the committed Raft log entries. Only
/// [`Self::apply`] changes the state.
#[derive(Clone, Debug, Default)]
pub struct State {
    pub(crate) core: Core,
    pub(crate) members: OrdMap<NodeId, Member>,
    pub(crate) tenants: OrdMap<Id, Arc<Tenant>>,
    pub(crate) tenant_users: OrdMap<(Id, Id), TenantUser>,
    pub(crate) users: OrdMap<Id, Arc<User>>,
    /// When each login that a logout has ended would expire, by user and login.
    pub(crate) logouts: OrdMap<(Id, Id), WallTime>,
    /// By user and login.
    pub(crate) logins: OrdMap<(Id, Id), Login>,
    pub(crate) invitations: OrdMap<Id, Arc<Invitation>>,
    /// For each tenant with a quota, the latest hour since 1970 with downlinks, and their number.
    pub(crate) downlink_counts: OrdMap<Id, (i64, u32)>,
    /// The newest records of the audit log, by their numbers.
    pub(crate) audit_records: OrdMap<u64, Arc<audit::Record>>,
    pub(crate) api_keys: OrdMap<Id, Arc<ApiKey>>,
    pub(crate) mqtt_accounts: OrdMap<String, Arc<MqttAccount>>,
    pub(crate) applications: OrdMap<Id, Arc<Application>>,
    pub(crate) device_profiles: OrdMap<Id, Arc<DeviceProfile>>,
    /// When the codec of a profile was last changed.
    pub(crate) codec_changes: OrdMap<Id, WallTime>,
    /// The plans that users have made, by name.
    pub(crate) channel_plans: OrdMap<String, Arc<ChannelPlan>>,
    pub(crate) integrations: OrdMap<Id, Arc<Integration>>,
    /// By name.
    pub(crate) join_servers: OrdMap<String, Arc<JoinServer>>,
    pub(crate) multicast_groups: OrdMap<Id, Arc<MulticastGroup>>,
    pub(crate) multicast_members: OrdMap<(Id, DevEui), ()>,
    /// By group and frame counter.
    pub(crate) multicast_items: OrdMap<(Id, u32), MulticastItem>,
    /// The next frame counter of keys that no group has any more.
    pub(crate) multicast_retired: OrdMap<KeyFingerprint, u32>,
    pub(crate) fuota_deployments: OrdMap<Id, Arc<Deployment>>,
    pub(crate) fuota_devices: OrdMap<(Id, DevEui), DeploymentDevice>,
    pub(crate) fuota_targets: OrdMap<DevEui, Target>,
    pub(crate) devices: OrdMap<DevEui, Arc<Device>>,
    pub(crate) held_events: OrdMap<HeldKey, Arc<HeldEvent>>,
    pub(crate) gateways: OrdMap<GatewayEui, Arc<Gateway>>,
    /// By tenant and id.
    pub(crate) partners: OrdMap<lorawan::NetId, Arc<Partner>>,
    pub(crate) relay_gateways: OrdMap<(Id, lorawan::RelayId), Arc<RelayGateway>>,
    /// A recent reading at which each clock was right.
    pub(crate) gateway_clocks: OrdMap<GatewayEui, mac::ClockReading>,
    /// The serial numbers of devices and gateways, as far as they are not 0.
    pub(crate) serials: OrdMap<Registered, u32>,
    pub(crate) retired: OrdMap<(DevEui, DevAddr), RetiredFCnts>,
    pub(crate) client_sessions: OrdMap<String, Arc<ClientSession>>,
    pub(crate) cursors: OrdMap<CursorKey, Cursor>,
    /// Each has a cursor.
    pub(crate) event_lists: OrdMap<ListKey, EventList>,
    /// The sequence numbers in the lists, in numbered blocks.
    pub(crate) listed_events: OrdMap<(ListKey, u64), Arc<Vec<u64>>>,
    pub(crate) messages: OrdMap<u64, Arc<StoredMessage>>,
    pub(crate) retained: OrdMap<String, Arc<Retained>>,
    pub(crate) wills: OrdMap<String, Arc<MqttWill>>,
    pub(crate) open_alerts: OrdMap<AlertKey, Arc<Alert>>,
    pub(crate) alert_changes: OrdMap<u64, Arc<AlertChange>>,
    pub(crate) alert_deliveries: OrdMap<AlertChannel, AlertDelivery>,
    /// By tenant, e-mail addresses. No list is empty.
    pub(crate) alert_recipients: OrdMap<Id, Arc<Vec<String>>>,
    pub(crate) tenant_deliveries: OrdMap<Id, TenantDelivery>,
    /// Replies that are cached for retried requests, oldest first.
    pub(crate) replies: OrdMap<u64, (RequestId, Arc<Reply>)>,
    pub(crate) events: EventLog,
    /// For the whole part of the event log: by the first number of the segment, and application.
    pub(crate) event_shares: OrdMap<(u64, Id), Share>,
    /// The shares that have left that part and are awaited: by application and segment.
    pub(crate) spared: OrdMap<(Id, u64), Share>,
    /// Lookup indexes that are derived from the other fields.
    pub(crate) index: Index,
}

// For each map: its section in snapshots and backups, the format of its records, whether it is data
// that forbids dissolving the cluster, and what a restore does to it. Sections are stored, and are
// never reused; 0, 20 and 255 are taken by `snapshot.rs`. Operators see the data in this order.
tables! {
    members: 1, Pairs, Nothing, Adjust;
    devices: 9, Values(|one: &Device| one.dev_eui), Counted("device"), Adjust;
    gateways: 10, Values(|one: &Gateway| one.gateway_id), Counted("gateway"), Keep;
    relay_gateways: 50, Values(|one: &RelayGateway| (one.tenant_id, one.relay_id)),
        Counted("relay gateway"), Keep;
    partners: 51, Values(|one: &Partner| one.net_id), Counted("roaming partner"), Keep;
    applications: 7, Values(|one: &Application| one.id), Counted("application"), Keep;
    device_profiles: 8, Values(|one: &DeviceProfile| one.id), Counted("device profile"), Keep;
    channel_plans: 19, Values(|one: &ChannelPlan| one.name.clone()), Counted("channel plan"), Keep;
    integrations: 33, Values(|one: &Integration| one.id), Counted("integration"), Keep;
    join_servers: 49, Values(|one: &JoinServer| one.name.clone()), Counted("join server"), Keep;
    multicast_groups: 34, Values(|one: &MulticastGroup| one.id), Counted("multicast group"), Adjust;
    multicast_members: 35, Pairs, Nothing, Keep;
    multicast_items: 36, Pairs, Counted("queued multicast downlink"), Keep;
    multicast_retired: 37, Pairs, Uncounted("frame counters of deleted multicast groups"), Adjust;
    fuota_deployments: 38, Values(|one: &Deployment| one.id), Counted("firmware update"), Adjust;
    fuota_devices: 39, Pairs, Nothing, Keep;
    fuota_targets: 40, Pairs, Nothing, Keep;
    held_events: 41, SharedPairs, Counted("undecoded uplink"), Keep;
    tenants: 2, Values(|one: &Tenant| one.id),
        CountedUnless("tenant", Self::has_only_first_tenant), Keep;
    users: 4, Values(|one: &User| one.id), CountedUnless("user", Self::has_only_first_user), Keep;
    tenant_users: 3, Pairs, Counted("tenant user"), Keep;
    logouts: 17, Pairs, Nothing, Keep;
    logins: 45, Pairs, Nothing, Keep;
    invitations: 46, Values(|one: &Invitation| one.id), Counted("invitation"), Keep;
    downlink_counts: 47, Pairs, Nothing, Keep;
    audit_records: 48, SharedPairs, Nothing, Keep;
    gateway_clocks: 42, Pairs, Nothing, Keep;
    serials: 18, Pairs, Nothing, Keep;
    codec_changes: 52, Pairs, Nothing, Keep;
    event_shares: 53, Pairs, Nothing, Adjust;
    spared: 54, Pairs, Nothing, Adjust;
    api_keys: 5, Values(|one: &ApiKey| one.id), Counted("API key"), Keep;
    mqtt_accounts: 6, Values(|one: &MqttAccount| one.name.clone()), Counted("MQTT account"), Keep;
    client_sessions: 11, Sessions, Counted("MQTT session"), Adjust;
    cursors: 55, Pairs, Nothing, Adjust;
    event_lists: 56, Pairs, Nothing, Adjust;
    listed_events: 57, SharedPairs, Nothing, Adjust;
    messages: 12, SharedPairs, Counted("queued MQTT message"), Keep;
    retained: 13, Values(|one: &Retained| one.message.topic.clone()),
        Counted("retained message"), Keep;
    wills: 16, Values(|one: &MqttWill| one.message.publisher.clone()), Counted("will"), Clear;
    retired: 15, Pairs, Uncounted("frame counters of ended sessions"), Adjust;
    alert_recipients: 43, SharedPairs, Uncounted("recipients of alerts"), Keep;
    // A restored cluster has other members, and finds its own problems.
    open_alerts: 30, Values(|one: &Alert| one.key), Nothing, Clear;
    alert_changes: 31, SharedPairs, Nothing, Clear;
    alert_deliveries: 32, Pairs, Nothing, Clear;
    tenant_deliveries: 44, Pairs, Nothing, Clear;
    // A restored cluster never receives retries of the old cluster's requests.
    replies: 14, Replies, Nothing, Clear;
}

impl State {
    /// The empty state before the first log entry.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }
}
