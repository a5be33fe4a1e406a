//! The API's data types for cluster status and membership changes.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::Time;

/// One member of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberInfo {
    /// Name of the member, like `tern@host`.
    pub name: String,
    /// Raft id of the member.
    pub node_id: u64,
    /// Status of the member: `joining`, `up`, `healing`, `leaving`, `down` or `cleaned`. A
    /// `healing` member is catching up after an outage. A member becomes `cleaned` when it has been
    /// down for too long and the cluster stops waiting for it.
    #[schemars(extend("enum" = ["joining", "up", "healing", "leaving", "down", "cleaned"]))]
    pub status: String,
    /// Address at which other nodes reach the member.
    pub address: String,
    /// The member's boot counter: how many times the member has started.
    pub boot: u64,
    /// Whether the member is currently reachable from the node that handled the request.
    pub running: bool,
    /// Whether the member has a vote in the cluster.
    pub votes: bool,
    /// Whether the member is the leader of the cluster. Without a quorum no member is.
    pub leads: bool,
    /// Number of Raft log entries by which the member lags behind, or null if unknown.
    pub lag: Option<u64>,
    /// The member's clock offset in seconds, relative to the responding node. The value is negative
    /// if the member's clock is behind, and null if the offset is unknown.
    pub clock_offset: Option<f64>,
    /// Whether the member is a witness, which votes but does not serve gateways, clients or
    /// devices.
    pub witness: bool,
    /// The member's site, from its setting `node.site`; empty if it has none.
    pub site: String,
    /// Where the member keeps the log: `disc`, or `ram` for a member without a vote. It is
    /// `to_disc` or `to_ram` while that changes.
    pub schema: String,
    /// Whether the member's disk is full. A disk whose state is unknown is reported as not full.
    pub disk_full: bool,
}

/// The cluster's status, as seen by the node that handled the request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterInfo {
    /// UUID of the cluster.
    pub cluster_id: String,
    /// Name of the cluster.
    pub cluster_name: String,
    /// Name of the node that handled the request.
    pub name: String,
    /// Raft id of the node that handled the request.
    pub node_id: u64,
    /// Whether the responding node is currently in contact with a majority of the voters.
    pub quorum: bool,
    /// The time at which the responding node lost contact with a majority of the voters.
    #[schemars(with = "Option<Time>")]
    pub no_quorum_since: Option<WallTime>,
    /// Statistics on the uplinks that the responding node is buffering until the cluster can commit
    /// them.
    pub kept: BufferedUplinks,
    /// Raft id of the leader; null if none is known, and without a quorum.
    pub leader: Option<u64>,
    /// All members, sorted by raft id.
    pub members: Vec<MemberInfo>,
    /// Advice for the operator about the state of the cluster.
    pub advice: Vec<String>,
    /// What works on the responding node without a quorum; empty with a quorum.
    pub works: Vec<String>,
    /// What waits on the responding node for a quorum; empty with a quorum.
    pub waits: Vec<String>,
}

/// Statistics on the uplinks that a node buffers on disk while the cluster is unable to commit
/// them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(rename = "KeptFrames")]
pub struct BufferedUplinks {
    /// Number of buffered uplinks.
    pub frames: u64,
    /// Number of buffered uplinks for which the node has sent, or might have sent, an ACK to the
    /// device.
    pub acknowledged: u64,
    /// When the oldest buffered uplink was received.
    #[schemars(with = "Option<Time>")]
    pub since: Option<WallTime>,
    /// Number of frames for which the inbox had no room, since the start of the node.
    pub dropped: u64,
    /// Number of joins that were answered without a quorum, and wait for their commit.
    pub joins: u64,
}

/// The response to a request that adds a node to the cluster, makes a node leave, or removes a
/// node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(rename = "MembershipAnswer")]
pub struct MembershipResponse {
    /// The status of the membership change: `done`, `underway` or `ignored`. The status `ignored`
    /// means that there was nothing to do, for example because a node was told to join itself.
    /// While the status is `underway`, you can follow the progress in the list of cluster members.
    #[schemars(extend("enum" = ["ignored", "done", "underway"]))]
    pub state: String,
    /// Human-readable explanation of the status.
    pub message: String,
    /// The node that is joining or leaving the cluster.
    pub node: String,
    /// What the change puts at risk, such as a cluster of two voters; empty if that is nothing.
    pub warning: String,
}

impl MembershipResponse {
    /// Creates a response without a warning.
    pub fn new(state: &str, message: &str, node: &str) -> Self {
        Self {
            state: state.to_owned(),
            message: message.to_owned(),
            node: node.to_owned(),
            warning: String::new(),
        }
    }
}

/// The cluster-wide settings that can be changed at runtime.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterSettings {
    /// How long the cluster waits for an unreachable member to return, for example `5m`. After this
    /// timeout, the member's status changes to `cleaned`. Use `0` to wait forever. Omit this field
    /// to keep the current value.
    pub autoclean: Option<String>,
    /// The minimum cluster size for `autoclean`. The cluster stops waiting for an unreachable
    /// member only if at least `minMembers` members would remain. Omit this field to keep the
    /// current value.
    pub min_members: Option<u32>,
    /// The strategy for choosing which subscriber of a shared subscription receives a message:
    /// `round_robin`, `hash_topic`, `hash_clientid` or `sticky`. Omit this field to keep the
    /// current value.
    pub shared_strategy: Option<String>,
    /// For how long a gateway may bring an uplink that newer ones have overtaken, like `1d`; up to
    /// `365d`. With `0` it is 30 s. Omit this field to keep the current value.
    pub late_max: Option<String>,
    /// The default region, like `EU868`. If it is empty, each node uses its setting `region`. Omit
    /// this field to keep the current value.
    pub region: Option<String>,
    /// The blocks from which joining devices get their DevAddr, like `48000800/29`. With an empty
    /// list, each node uses its setting `net_id`. Omit this field to keep the current value.
    pub dev_addr_prefixes: Option<Vec<String>>,
    /// From where packet forwarders are heard without being registered: networks like
    /// `192.0.2.0/24`, UDP ports of the nodes like `:1701`, or `any`. Omit this field to keep the
    /// current value.
    pub foreign_gateways: Option<Vec<String>>,
    /// The most bytes of events that the event log keeps, from 64 MiB to 16 GiB. Omit this field to
    /// keep the current value.
    pub max_event_bytes: Option<u64>,
    /// For how long the event log keeps an event, from `1h` to `90d`. Omit this field to keep the
    /// current value.
    pub max_event_age: Option<String>,
    /// How full the event log is. A change ignores this field.
    pub event_log: Option<EventLogUsage>,
    /// The most topics with a retained message.
    pub max_retained_messages: Option<u64>,
    /// The most bytes of all retained messages.
    pub max_retained_bytes: Option<u64>,
    /// The most persistent MQTT sessions, including other members of shared subscriptions.
    pub max_sessions: Option<u64>,
    /// The most subscriptions of all persistent sessions together.
    pub max_subscriptions: Option<u64>,
    /// The most subscriptions of one session, persistent or not.
    pub max_session_subscriptions: Option<u64>,
    /// While more messages wait for all persistent sessions, no queue grows beyond 1,000.
    pub max_queued_messages: Option<u64>,
    /// The most bytes of clients' messages that wait for all persistent sessions.
    pub max_queued_bytes: Option<u64>,
    /// The most messages that wait for one persistent session.
    pub max_session_queued_messages: Option<u64>,
    /// The most bytes of clients' messages that wait for one persistent session.
    pub max_session_queued_bytes: Option<u64>,
    /// The most wills that the cluster stores.
    pub max_wills: Option<u64>,
    /// The most bytes of all stored wills.
    pub max_will_bytes: Option<u64>,
}

impl ClusterSettings {
    /// The broker's limits, each with the name of its field.
    pub const fn limits(&mut self) -> [(store::MqttLimit, &'static str, &mut Option<u64>); 11] {
        use store::MqttLimit as L;
        [
            (L::RetainedMessages, "maxRetainedMessages", &mut self.max_retained_messages),
            (L::RetainedBytes, "maxRetainedBytes", &mut self.max_retained_bytes),
            (L::Sessions, "maxSessions", &mut self.max_sessions),
            (L::Subscriptions, "maxSubscriptions", &mut self.max_subscriptions),
            (
                L::SessionSubscriptions,
                "maxSessionSubscriptions",
                &mut self.max_session_subscriptions,
            ),
            (L::QueuedMessages, "maxQueuedMessages", &mut self.max_queued_messages),
            (L::QueuedBytes, "maxQueuedBytes", &mut self.max_queued_bytes),
            (
                L::SessionQueuedMessages,
                "maxSessionQueuedMessages",
                &mut self.max_session_queued_messages,
            ),
            (L::SessionQueuedBytes, "maxSessionQueuedBytes", &mut self.max_session_queued_bytes),
            (L::Wills, "maxWills", &mut self.max_wills),
            (L::WillBytes, "maxWillBytes", &mut self.max_will_bytes),
        ]
    }
}

/// How full the event log is, and how long an outage it covers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct EventLogUsage {
    /// The size of the events that it has now.
    pub bytes: u64,
    /// Its growth, measured over the last day.
    pub bytes_per_day: u64,
    /// For how long an event stays at that rate. An integration whose target is away for longer
    /// loses events.
    pub covers_seconds: u64,
}

impl From<store::EventLogUsage> for EventLogUsage {
    fn from(usage: store::EventLogUsage) -> Self {
        let store::EventLogUsage { bytes, bytes_per_day, covers } = usage;
        Self { bytes, bytes_per_day, covers_seconds: covers.as_secs() }
    }
}

/// The cluster members that one node is in contact with.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PartitionView {
    /// Name of the node.
    pub name: String,
    /// Raft id of the node.
    pub node_id: u64,
    /// Names of the members that the node is in contact with, including the node itself.
    pub hears: Vec<String>,
}

/// The current connectivity between cluster nodes, as seen by the node that handled the request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PartitionInfo {
    /// Whether any cluster members have lost contact with each other. A member that is simply not
    /// running also makes the cluster appear partitioned.
    pub partitioned: bool,
    /// The time at which the network partition began.
    #[schemars(with = "Option<Time>")]
    pub since: Option<WallTime>,
    /// Name of the node that handled the request.
    pub reporter: String,
    /// The cluster as seen by each node that the responding node can reach. Each entry names a node
    /// and lists the members that it is in contact with.
    pub views: Vec<PartitionView>,
    /// Groups of nodes that are all in contact with each other, largest group first.
    pub cliques: Vec<Vec<String>>,
    /// Names of the unreachable members. The node that handled this request cannot reach them, and
    /// neither can its connected peers. These members are either stopped or on the far side of the
    /// network partition.
    pub unheard: Vec<String>,
    /// Names of the nodes on the Raft leader's side of the network partition. During a network
    /// partition, only the nodes on the leader's side can commit changes. The list is empty if a
    /// network partition separates the responding node from the Raft leader.
    pub majority: Vec<String>,
    /// Name of the current Raft leader. When a network partition ends, the Raft leader coordinates
    /// the recovery of the members that were cut off. Null if the responding node is not in contact
    /// with a leader.
    pub coordinator: Option<String>,
    /// The responding node's policy for members that reconnect after a network partition. Only the
    /// current Raft leader's `autoheal` setting takes effect.
    pub autoheal: Autoheal,
}

/// The leader's policy for a member that reconnects after a network partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Autoheal {
    /// The reconnected member catches up on missed changes, and keeps its gateways and MQTT clients
    /// connected.
    #[default]
    Merge,
    /// The reconnected member catches up on missed changes. The leader then tells that member to
    /// restart.
    Reboot,
    /// Autoheal is disabled. A member that reconnects still catches up on missed changes. Unlike in
    /// `reboot` mode, the reconnected member is not told to restart.
    Off,
}
