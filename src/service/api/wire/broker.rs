//! The clients, sessions and routes of the MQTT broker.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::schema::Time;

/// A connected MQTT client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MqttClient {
    /// Name of the client's account.
    pub user: String,
    /// Client identifier.
    pub client_id: String,
    /// Name of the node to which the client is connected.
    pub node: String,
    /// Network address of the client.
    pub address: String,
    /// MQTT version: `3.1`, `3.1.1` or `5.0`.
    pub protocol: String,
    /// Whether the session outlives the connection.
    pub persistent: bool,
    /// When the client connected.
    #[schemars(with = "Option<Time>")]
    pub connected_at: Option<WallTime>,
    /// Number of subscriptions.
    pub subscriptions: u32,
    /// Number of messages that are queued for the client or awaiting its acknowledgement.
    pub waiting: u32,
    /// Number of messages that were dropped because the client was too slow.
    pub dropped: u64,
}

/// The MQTT clients that are connected to any node of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MqttClients {
    /// Total number of matching clients across all pages.
    pub total_count: u32,
    /// The MQTT clients in the requested page of results.
    pub result: Vec<MqttClient>,
    /// Names of the nodes that did not respond. Clients connected to an unresponsive node are
    /// missing from the results.
    pub unanswered: Vec<String>,
}

/// A persistent MQTT session, stored by the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MqttSession {
    /// Name of the client's account.
    pub user: String,
    /// Client identifier.
    pub client_id: String,
    /// Name of the node that the client is connected to, or empty if the client is offline.
    pub node: String,
    /// How long the session is retained after the client disconnects, in seconds.
    pub expiry_interval: u32,
    /// The topic filters that the session subscribes to.
    pub filters: Vec<String>,
    /// Number of messages that are queued for the client or awaiting its acknowledgement.
    pub waiting: u32,
    /// Number of messages that were dropped because the client was too slow.
    pub dropped: u64,
}

/// One entry in the MQTT route table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MqttRoute {
    /// Topic filter.
    pub filter: String,
    /// Names of the nodes where a connected client subscribes to this filter.
    pub nodes: Vec<String>,
}

/// One page of the MQTT route table, as seen by the node that handled the request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MqttRoutes {
    /// Up to 1,000 route table entries, sorted by topic filter.
    pub routes: Vec<MqttRoute>,
    /// The value to pass as `afterFilter` to fetch the next page. This field is empty if there are
    /// no more routes to fetch.
    pub next_filter: String,
    /// Names of the nodes that are unreachable. The MQTT subscriptions listed for an unreachable
    /// node might be out of date.
    pub masked: Vec<String>,
    /// Whether this node stores only part of the MQTT route table, which is the case when
    /// `routing.mode` is `ring`.
    pub partial: bool,
}

/// Reports that one node has an incorrect copy of another node's MQTT routes. A route records that
/// a node has subscribers for a topic filter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RouteDifference {
    /// Name of the node that has an inaccurate copy of another node's MQTT routes.
    pub holder: String,
    /// Name of the node that owns the MQTT routes. This is the node to which the subscribers are
    /// connected.
    pub owner: String,
}

/// The result of comparing the route tables of all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RouteCheck {
    /// Total number of MQTT routes across all nodes that responded. For example, a topic filter
    /// with subscribers on three nodes adds three routes to the total.
    pub route_count: u64,
    /// The mismatches that the comparison found. Each entry reports that a node has an inaccurate
    /// copy of another node's MQTT routes. While clients are subscribing, it is normal for the
    /// nodes' route tables to differ briefly.
    pub differences: Vec<RouteDifference>,
    /// Names of the nodes that did not respond.
    pub unanswered: Vec<String>,
}
