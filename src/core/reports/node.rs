//! The API's data types that describe the node itself. ChirpStack's API does not describe nodes.

use std::collections::BTreeMap;

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::Time;

/// The state of a node.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    /// The node is not a member of a cluster yet, and waits for other nodes.
    Forming,
    /// The node is starting up and has not applied all of its replicated log yet.
    #[default]
    Starting,
    /// The node is serving gateways and clients, and the cluster can commit changes.
    Ready,
    /// The node is serving gateways and clients, but the cluster cannot commit changes because
    /// there is no quorum.
    NoQuorum,
    /// The node serves gateways and clients, but its disk has less free space than the configured
    /// reserve.
    DiskFull,
    /// The node's disk hangs or crawls. The other nodes serve its devices and clients.
    DiskStalled,
    /// The node is draining, either because an operator told it to stop serving gateways or because
    /// it is shutting down. Gateways and MQTT clients switch to other nodes.
    Draining,
    /// The node is shutting down.
    Stopping,
    /// The node is a witness, which votes but does not serve gateways, clients or devices.
    Witness,
    /// The node has left its cluster or was removed from it. A node that has left its cluster runs
    /// standalone and has no gateways or devices.
    Left,
}

/// The health of a node, for load balancers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Health {
    /// Whether the node's state is `ready`.
    pub ready: bool,
    /// The node's state.
    pub state: NodeState,
    /// The node's load: the percentage of the last few seconds during which its main loop was busy.
    pub load: u32,
    /// Whether the node has had more frames in the last 10 s than it could keep up with. It stays
    /// ready, so that a load balancer does not pass the overload on to the others.
    pub overloaded: bool,
    /// The reason why the node is not ready, with advice for the operator. This field is omitted
    /// when the node is ready.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// The number of the cluster's open alerts of each kind. They do not change `ready`. This field
    /// is omitted when none is open.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub alerts: BTreeMap<String, u32>,
}

/// The addresses that the node listens on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Listen {
    /// UDP addresses on which the node listens for gateways.
    pub gateways: Vec<String>,
    /// TCP address on which the node listens for MQTT clients.
    pub mqtt: String,
    /// Address of the HTTP server (TCP).
    pub http: String,
    /// Port on which the node listens for MQTT clients.
    pub mqtt_port: u16,
}

/// The identity and state of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeInfo {
    /// Version of Tern that the node is running.
    pub version: String,
    /// Raft id of the node.
    pub node_id: u64,
    /// UUID of the cluster.
    pub cluster_id: String,
    /// Name of the cluster.
    pub cluster_name: String,
    /// The node's state.
    pub state: NodeState,
    /// The reason why the node is not ready, with advice for the operator. This field is omitted
    /// when the node is ready.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Seconds since the node started.
    pub uptime: u64,
    /// Default region for new device profiles.
    pub region: String,
    /// The addresses that the node listens on.
    pub listen: Listen,
    /// Path of the node's data folder.
    pub data: String,
    /// Number of objects of each kind, such as tenants, applications and devices.
    pub counts: BTreeMap<String, u64>,
    /// Index of the last Raft log entry that the node has applied.
    pub applied: u64,
    /// The range of sequence numbers in the event log. The first number identifies the oldest
    /// stored event, and the second number will be assigned to the next event.
    #[schemars(with = "[u64; 2]")]
    pub events: (u64, u64),
    /// The data that was dropped since the node started, by reason.
    pub dropped: Vec<DropInfo>,
}

/// The data that was dropped for one reason.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DropInfo {
    /// The label `reason` of the metric `tern_dropped_total`.
    pub reason: String,
    /// What was dropped.
    pub description: String,
    /// How many were dropped.
    pub count: u64,
    /// When the last one was dropped.
    #[schemars(with = "Option<Time>")]
    pub last_at: Option<WallTime>,
    /// The device, MQTT session or topic of the last one; empty if it is not known.
    pub subject: String,
    /// What the operator can do.
    pub advice: String,
}

/// The type of a Prometheus metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetricKind {
    /// A counter, whose value only increases.
    Counter,
    /// A gauge, whose value can go up and down.
    Gauge,
    /// A histogram of durations. For each label set, there is one sample per bucket, followed by a
    /// sample that holds the sum of all durations in seconds. Only bucket samples have the label
    /// `le`, which is the upper limit of the bucket in seconds. Buckets are cumulative: each bucket
    /// includes the counts of all lower buckets. The last bucket's upper limit is `+Inf`, so that
    /// bucket counts every observation.
    Histogram,
}

/// One sample of a metric, consisting of label-value pairs and the measured value.
pub type Sample = (Vec<(&'static str, String)>, f64);

/// One metric of the node, with all its samples.
#[derive(Clone, Debug, PartialEq)]
pub struct Metric {
    /// Name of the metric. Every name begins with `tern_`, and the name of a counter ends with
    /// `_total`.
    pub name: &'static str,
    /// A one-sentence description of the metric.
    pub help: &'static str,
    /// The Prometheus type of the metric.
    pub kind: MetricKind,
    /// The samples of the metric, each with its labels and its value.
    pub samples: Vec<Sample>,
}
