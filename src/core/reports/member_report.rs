//! The API's data types for what the members of a cluster report about themselves: their figures,
//! their log, and their answer to a ping.
//!
//! Members send [`MemberReport`] and [`MemberLog`] to each other as JSON. A new field therefore
//! needs a default, and a released field keeps its name.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster::{BufferedUplinks, MemberInfo};
use crate::db::HistoryReport;
use crate::node::NodeState;
use crate::schema::Time;

/// The members of the cluster with their own reports, as collected by the responding node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterMembers {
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
    /// How many more voters can fail before the cluster loses its quorum.
    pub failure_tolerance: u32,
    /// All members, sorted by raft id.
    pub members: Vec<MemberDetails>,
    /// Advice for the operator about the state of the cluster.
    pub advice: Vec<String>,
    /// What works on the responding node without a quorum; empty with a quorum.
    pub works: Vec<String>,
    /// What waits on the responding node for a quorum; empty with a quorum.
    pub waits: Vec<String>,
}

/// One member: what the responding node knows about it, and what it reports itself.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberDetails {
    /// What the responding node knows about the member.
    #[serde(flatten)]
    pub info: MemberInfo,
    /// Whether the member has sent its report.
    pub contact: MemberContact,
    /// Why there is no report; empty if there is one.
    pub error: String,
    /// What is wrong with the member.
    pub alerts: Vec<MemberAlert>,
    /// The member's own report, or null if it has sent none.
    pub report: Option<MemberReport>,
}

/// The result of asking a member for its report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum MemberContact {
    /// The member has sent its report.
    #[default]
    Answered,
    /// The member is not connected, is not ready to answer, or has not answered within 2 s.
    Unreachable,
    /// The member runs a version of Tern that sends no report.
    TooOld,
}

/// A problem of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum MemberAlert {
    /// The responding node does not reach the member.
    Disconnected,
    /// More than 80 % of the memory of the member's machine is in use.
    SystemMemoryHighWatermark,
    /// More than 80 % of the disk under the member's data folder is in use, or the free space is
    /// below `storage.reserve`.
    DiskAlmostFull,
    /// The member's disk hangs or crawls.
    DiskStalled,
    /// The member knows no leader.
    RaftNoLeader,
    /// The member lacks more than 1,000 log entries.
    ReplicationLag,
    /// The member's clock is more than 2 s away from those of the others.
    ClockSkew,
    /// The member does not hear another member that runs.
    Partitioned,
    /// The member's TLS certificate is overdue for renewal, or has expired.
    CertExpiring,
}

/// The figures that a member reports about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberReport {
    /// Version of Tern that the member runs.
    pub version: String,
    /// The member's state; `draining` while it is drained.
    pub state: NodeState,
    /// Why the member is not ready, with advice; empty if it is ready.
    pub reason: String,
    /// Seconds since the member started.
    pub uptime: u64,
    /// The percentage of the last few seconds during which the member's main loop was busy.
    pub load: u32,
    /// Whether the member has had more frames in the last 10 s than it could keep up with.
    pub overloaded: bool,
    /// Which frames it has dropped in the last ten minutes; empty if none.
    pub recent_loss: String,
    /// Which other data it has dropped in the last ten minutes; empty if none.
    pub recent_drops: String,
    /// Where the member serves HTTP, like `http://10.0.0.11:8080`; empty if that is not known.
    pub url: String,
    /// Whether the member knows a leader.
    pub has_leader: bool,
    /// Names of the members that the member is in contact with, including itself.
    pub hears: Vec<String>,
    /// The uplinks that the member buffers until the cluster can commit them.
    pub kept: BufferedUplinks,
    /// Number of registered gateways that have sent to the member in the last 30 s.
    pub gateways: u64,
    /// How many of these gateways have sent no PULL_DATA to another serving member in that time.
    pub exclusive_gateways: u64,
    /// Number of MQTT clients that are logged in on the member.
    pub mqtt_clients: u64,
    /// The memory of the member's machine, or null if the system does not tell it.
    pub memory: Option<MemoryUsage>,
    /// The disk under the member's data folder, or null if the system does not tell it.
    pub disk: Option<DiskUsage>,
    /// When the member's TLS certificate ends; null unless it is overdue for renewal.
    #[schemars(with = "Option<Time>")]
    pub certificate_expires_at: Option<WallTime>,
    /// The member's part of the history, or null if it keeps none.
    pub history: Option<HistoryReport>,
    /// The devices whose last three join-requests the member has refused; at most 256.
    pub refused_joins: Vec<super::RefusedFrames>,
    /// The same for uplinks.
    pub refused_uplinks: Vec<super::RefusedFrames>,
    /// EUIs of the unregistered gateways that have sent to it in the last two minutes; at most 16.
    pub unknown_gateways: Vec<String>,
    /// The tenants whose downlinks it often fails to send; at most 256.
    pub failing_downlinks: Vec<super::FailingDownlinks>,
    /// Its scheduled backups, or null if it writes none.
    pub backups: Option<super::BackupStatus>,
    /// The last 50 minutes since the member started, oldest first, and then the present minute.
    pub performance: Vec<PerformanceMinute>,
}

/// The work of one member in one minute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PerformanceMinute {
    /// The start of the minute.
    #[schemars(with = "Time")]
    pub time: WallTime,
    /// Frames that the member has decided, with any verdict. A buffered one counts at its commit.
    pub requests: u64,
    /// Answers to these frames that were due but not sent.
    pub errors: u64,
}

/// The memory of a machine, as Linux reports it in `/proc/meminfo`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemoryUsage {
    /// All memory.
    pub total_bytes: u64,
    /// Memory that programs can still get, including caches that the system would give up.
    pub available_bytes: u64,
    /// Memory that is not used at all.
    pub free_bytes: u64,
    /// Memory in buffers of block devices.
    pub buffered_bytes: u64,
    /// Memory in the page cache.
    pub cached_bytes: u64,
    /// All swap space.
    pub swap_total_bytes: u64,
    /// Unused swap space.
    pub swap_free_bytes: u64,
    /// Resident memory of Tern's process.
    pub process_bytes: u64,
}

/// The file system that holds a data folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DiskUsage {
    /// Path of the data folder.
    pub path: String,
    /// Size of the file system.
    pub total_bytes: u64,
    /// Space that is in use.
    pub used_bytes: u64,
    /// Space that the node can still use. What the file system reserves is not in it.
    pub available_bytes: u64,
}

/// The recent lines of a member's log, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberLog {
    /// The lines.
    pub lines: Vec<MemberLogLine>,
    /// The value to pass as `after` to get the lines that follow.
    pub next: u64,
    /// Whether the member has discarded lines between `after` and the first line.
    pub missed: bool,
}

/// One line of a member's log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberLogLine {
    /// A number that rises with each line, but not by one.
    pub sequence: u64,
    /// When the line was logged, by the member's clock.
    #[schemars(with = "Time")]
    pub time: WallTime,
    /// The level of the line: `info`, `warn` or `error`.
    #[schemars(extend("enum" = ["info", "warn", "error"]))]
    pub severity: String,
    /// The message, followed by its fields as `name=value`.
    pub message: String,
}

/// The result of a ping over the encrypted link between two nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PingResult {
    /// Whether a node with the same cookie has answered.
    pub answered: bool,
    /// Why there is no answer; empty if there is one.
    pub error: String,
    /// Name of the node; empty if it is not known.
    pub name: String,
    /// The address that was pinged.
    pub address: String,
    /// Time until the answer in milliseconds, or null without an answer.
    pub round_trip_ms: Option<f64>,
    /// Whether the node is a member of this cluster.
    pub is_member: bool,
    /// Number of members in the cluster of a node that is no member here; otherwise 0.
    pub cluster_size: u32,
    /// What the cluster of such a node holds, like `3 devices`; empty if it holds nothing, null if
    /// it does not tell.
    pub holds: Option<String>,
}

/// What would follow from draining or removing a member now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberPreview {
    /// Name of the member.
    pub name: String,
    /// What follows if the member is drained.
    pub drain: ActionPreview,
    /// What follows if the member is removed.
    pub remove: ActionPreview,
}

/// What would follow from one action on a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ActionPreview {
    /// Why the action cannot be taken now; empty if it can.
    pub refusal: String,
    /// What will happen, one sentence each.
    pub effects: Vec<String>,
    /// What can be lost or interrupted, one sentence each.
    pub warnings: Vec<String>,
}
