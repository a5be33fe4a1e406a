//! What a node has found when it looked for other nodes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of discovery on the node that answers the call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DiscoveryInfo {
    /// The setting `cluster.discovery`.
    #[schemars(extend("enum" = ["off", "static", "mcast", "dns", "etcd", "k8s"]))]
    pub kind: String,
    /// What the node asks for addresses, for example a DNS name.
    pub source: String,
    /// False after the node has left a cluster, until an operator enables discovery again.
    pub enabled: bool,
    /// The reason why the last question brought no usable answer. Null if it brought one.
    pub error: Option<String>,
    /// The last attempt to connect to each address.
    pub attempts: Vec<DiscoveryAttempt>,
    /// Names of the answering node and of the members that it reaches now. The list is empty while
    /// the node has no cluster.
    pub live_nodes: Vec<String>,
    /// Number of multicast datagrams that came from no node of this cluster.
    pub ignored: u64,
    /// Advice for the operator.
    pub advice: Vec<String>,
}

/// An attempt to connect to an address that discovery has given.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DiscoveryAttempt {
    /// The address, as `host:port`.
    pub address: String,
    /// Name of the node that has answered there. Null if no node has answered.
    pub name: Option<String>,
    /// What is at the address, or why the attempt has failed, as text for people.
    pub result: String,
    /// Whether a node with the same cookie has answered.
    pub live: bool,
}
