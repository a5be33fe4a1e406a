//! What a node is given at its start.

use crate::NetworkSettings;
use broker::BrokerConfig;
use clock::Duration;
use mac::MacConfig;
use reports::NodeInfo;
use secrets::Vault;
use store::model::{Tenant, User};
use store::{Id, NodeId, NodeIdentity};

use crate::history::HistoryConfig;
use crate::membership::rules::MemberSettings;

/// The initial data of a new cluster.
#[derive(Clone, Debug)]
pub struct BootstrapConfig {
    /// The cluster ID that the bootstrap nodes have agreed on; `None` if this node must generate
    /// the ID.
    pub cluster_id: Option<Id>,
    /// All bootstrap nodes of the cluster, each with its Raft ID.
    pub founders: Vec<(NodeId, NodeIdentity)>,
    /// The cluster's human-readable name. The cluster name is also the salt for deriving the key
    /// that secures the links between nodes.
    pub cluster_name: String,
    /// The feature level with which the cluster begins. Only tests choose an older one.
    pub feature_level: u32,
    /// The first user, who is a global administrator.
    pub admin: User,
    /// The first tenant.
    pub tenant: Tenant,
}

/// The settings of a node.
#[derive(Debug)]
pub struct Config {
    /// Raft id of the node.
    pub node: NodeId,
    /// The vault that encrypts and decrypts stored keys.
    pub vault: Vault,
    /// Number of sockets that receive datagrams from gateways.
    pub listeners: u8,
    /// Settings for LoRaWAN frame processing.
    pub mac: MacConfig,
    /// Settings of the MQTT broker.
    pub broker: BrokerConfig,
    /// Settings of the network.
    pub network: NetworkSettings,
    /// The node's name, its public key, and the address at which other nodes can reach it.
    pub identity: NodeIdentity,
    /// The data needed to create a new cluster. Only a bootstrap node uses this data, and only
    /// while its Raft log is empty.
    pub bootstrap: Option<BootstrapConfig>,
    /// Information about this node, for display in the API.
    pub info: NodeInfo,
    /// A node is considered down if no member has received a message from it for this long.
    pub ticktime: Duration,
    /// Settings that control how the node behaves as a cluster member.
    pub rules: MemberSettings,
    /// Settings of the history. With `None` the node reports nothing to it and proposes nothing for
    /// it, as in simulations with pinned seeds.
    pub history: Option<HistoryConfig>,
}
