//! The replicated data about each node of the cluster.

use std::collections::BTreeMap;

use clock::WallTime;
use minicbor::{Decode, Encode};

use crate::NodeId;

/// The status of a member, as the leader records it in the log. A status such as `Up` or `Down` can
/// be out of date, so the cluster treats it only as a hint. The exception is `Revoked`, which
/// reliably means that the member has been removed from the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum MemberStatus {
    /// The member was admitted, but has not caught up with the log and does not vote yet.
    #[n(0)]
    Joining,
    /// The member is a Raft voter, and other members have heard from it recently.
    #[default]
    #[n(1)]
    Up,
    /// The member is reachable again after an outage, and is catching up with the Raft log.
    #[n(2)]
    Healing,
    /// The member is about to be removed.
    #[n(3)]
    Leaving,
    /// No node has received a message from the member for a while.
    #[n(4)]
    Down,
    /// The member has been down for longer than the setting `cluster.autoclean` allows, so the
    /// cluster no longer waits for it to return. The member keeps its raft id and its copy of the
    /// log.
    #[n(5)]
    Cleaned,
    /// The member was removed. A tombstone of the member remains, because its raft id must never be
    /// used again.
    #[n(6)]
    Revoked,
}

impl MemberStatus {
    /// The name of the status, as it appears in messages and events.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Joining => "joining",
            Self::Up => "up",
            Self::Healing => "healing",
            Self::Leaving => "leaving",
            Self::Down => "down",
            Self::Cleaned => "cleaned",
            Self::Revoked => "revoked",
        }
    }
}

/// Key, name and address of a node. The public key identifies the node; its name and address are
/// only labels.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct NodeIdentity {
    /// X25519 public key.
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub key: [u8; 32],
    /// Name of the node, for example `tern@host`.
    #[n(1)]
    pub name: String,
    /// Address `host:port` where the node listens for other nodes.
    #[n(2)]
    pub address: String,
}

/// The replicated data about one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Member {
    /// The node's boot counter: how many times the node has booted.
    #[n(0)]
    pub boot: u64,
    /// The highest feature level that the node's version of Tern supports.
    #[n(1)]
    pub feature_level: u32,
    /// The time of the node's last boot, according to the cluster's wall clock.
    #[n(2)]
    pub booted_at: WallTime,
    /// The node's key, name and address.
    #[n(3)]
    #[cbor(default)]
    pub identity: NodeIdentity,
    /// Status of the member.
    #[n(4)]
    #[cbor(default)]
    pub status: MemberStatus,
    /// The Raft voter that this member will replace.
    #[n(5)]
    pub replaces: Option<NodeId>,
    /// When a member has no uplinks left to commit, it reports the index of the last Raft log entry
    /// that it applied. This field holds the highest log index that the member has reported. Until
    /// the member first reports a log index, this field holds `None` or the initial value that was
    /// assigned on admission.
    #[n(6)]
    pub settled: Option<u64>,
    /// The time at which the cluster removed the member or gave up on it. The value is in
    /// microseconds on the cluster's monotonic clock. The value is `None` unless the member's
    /// status is `Cleaned` (unreachable for too long) or `Revoked` (removed).
    #[n(7)]
    pub cleaned_at: Option<u64>,
    /// Where the member keeps the log; `None` for its disk.
    #[n(8)]
    pub schema: Option<crate::SchemaCopy>,
    /// The member's setting `node.site`.
    #[n(9)]
    pub site: Option<crate::SiteName>,
}

impl Member {
    /// Whether the node still belongs to the cluster.
    pub fn is_live(&self) -> bool {
        self.status != MemberStatus::Revoked
    }
}

/// The settings that an operator has changed for the whole cluster. These cluster-wide settings
/// override each node's own configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ClusterSettings {
    /// The time, in milliseconds, that the cluster waits for an unreachable member before giving up
    /// on it (status `Cleaned`). A value of 0 means that the cluster waits forever. `None` means
    /// that each node uses the value from its own configuration.
    #[n(0)]
    pub autoclean_ms: Option<u64>,
    /// The minimum cluster size. The cluster gives up on an unreachable member (status `Cleaned`)
    /// only if at least this many members would remain. `None` means that each node uses the value
    /// from its own configuration.
    #[n(1)]
    pub min_members: Option<u32>,
    /// The strategy for choosing which member of a shared subscription group receives a message.
    #[n(2)]
    pub share_strategy: Option<crate::ShareStrategy>,
    /// The limits of the broker that an operator has set.
    #[n(3)]
    pub mqtt_limits: Option<BTreeMap<crate::MqttLimit, u64>>,
    /// See [`crate::State::late_max_s`].
    #[n(4)]
    pub late_max_s: Option<u32>,
    /// The default region, in place of each node's own.
    #[n(5)]
    pub region: Option<String>,
    /// See [`crate::State::retention`].
    #[n(6)]
    pub retention: Option<crate::Retention>,
    /// See [`crate::State::cluster_prefixes`].
    #[n(7)]
    pub dev_addr_prefixes: Option<Vec<mac::DevAddrPrefix>>,
    /// See [`crate::State::foreign_sources`].
    #[n(8)]
    pub foreign_sources: Option<Vec<crate::ForeignSource>>,
}
