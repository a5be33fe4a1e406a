//! The data types of EliasDB's cluster API.
//!
//! Source: `api/v1/cluster.go` and `cluster/manager/{config,manager,server}.go` in the
//! krotik/eliasdb repository.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The state of the cluster in EliasDB's format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct EliasState {
    /// Name and address of each member, one after the other. The responding node comes first.
    pub members: Vec<String>,
    /// Name and reason for each member that the responding node does not reach.
    pub failed: Vec<String>,
    /// The replication factor of the history. While the cluster keeps no history, the number of
    /// members, each of which has all other data.
    pub replication: u32,
    /// EliasDB's texts for too few members and for too many failed ones. Tern goes on all the
    /// same. EliasDB does not have this field.
    pub warnings: Vec<String>,
    /// Name of the leader, and the index of the last log entry that this node has applied.
    pub ts: Vec<String>,
    /// Always `["", "0"]`: Tern keeps no earlier timestamp.
    pub tsold: Vec<String>,
}

/// Where a member's terminal is, or why the member has not answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(untagged)]
#[schemars(inline)]
pub enum EliasMemberInfo {
    /// The member has answered.
    Terminal {
        /// URL of the member's cluster terminal; empty if it is not known.
        termurl: String,
    },
    /// The member has not answered.
    Failed {
        /// Why there is no answer.
        error: String,
    },
}

/// The member infos by the names of the members.
pub type EliasMemberInfos = BTreeMap<String, EliasMemberInfo>;

/// Lines of the log, each beginning with its time in milliseconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(inline, extend("example" = ["1795176000250 this node serves again"]))]
pub struct EliasLog(pub Vec<String>);

/// `Pong`, followed by `ts` and `tsold` of the responding node if the other node is a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(inline, extend("example" = ["Pong", "n1@10.0.0.11", "15230", "", "0"]))]
pub struct EliasPong(pub Vec<String>);

/// Another node, as EliasDB names it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["name", "netaddr"]))]
pub struct EliasPeer {
    /// Name of the node, with or without `@host`.
    pub name: String,
    /// Address of the node's peer port, as `host:port`. A ping of a member needs none.
    pub netaddr: String,
}

/// A member, as EliasDB names it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["name"]))]
pub struct EliasMember {
    /// Name of the member, with or without `@host`.
    pub name: String,
}
