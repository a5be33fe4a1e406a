//! The API's data types for the results of node discovery.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The discovery status of the node that handled the request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DiscoveryInfo {
    /// The value of the `cluster.discovery` setting.
    #[schemars(extend("enum" = ["off", "static", "mcast", "dns", "etcd", "k8s"]))]
    pub kind: String,
    /// The source of peer addresses, for example a DNS name.
    pub source: String,
    /// Whether discovery is enabled on this node. Leaving a cluster disables discovery until an
    /// operator enables it again.
    pub enabled: bool,
    /// The error message from the most recent lookup of peer addresses. Null if the lookup
    /// succeeded.
    pub error: Option<String>,
    /// The most recent connection attempt for each discovered address.
    pub attempts: Vec<DiscoveryAttempt>,
    /// Names of the responding node and of all members that it can currently reach. The list is
    /// empty while the node does not belong to a cluster.
    pub live_nodes: Vec<String>,
    /// Number of multicast datagrams that were ignored because they did not come from a node of
    /// this cluster.
    pub ignored: u64,
    /// Advice for the operator.
    pub advice: Vec<String>,
}

/// An attempt to connect to a discovered address.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DiscoveryAttempt {
    /// The address, as `host:port`.
    pub address: String,
    /// Name of the node that responded at this address. Null if no node responded.
    pub name: Option<String>,
    /// Human-readable description of what was found at the address, or of why the connection
    /// failed.
    pub result: String,
    /// Whether a node responded and proved that it has the same cluster cookie (shared secret).
    pub live: bool,
}
