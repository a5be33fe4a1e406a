//! Settings that control how a node behaves as a cluster member.

use clock::Duration;
use cluster::autoclean;

/// Selects how a member recovers when it reconnects after a network partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HealMode {
    /// The reconnected member catches up on the Raft log, and proposes the uplinks that it buffered
    /// during the partition. No gateways or clients are disconnected.
    #[default]
    Merge,
    /// The reconnected member catches up on the Raft log. The member also proposes the uplinks that
    /// it buffered during the partition. The leader also tells the member to restart. If several
    /// members have reconnected, they restart one at a time.
    Reboot,
}

/// Settings that control how a node behaves as a cluster member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberSettings {
    /// Whether the node is a witness, which votes in Raft but serves no gateways, clients or
    /// devices.
    pub witness: bool,
    /// The site at which the node is.
    pub site: Option<store::SiteName>,
    /// Controls how long a member can be unreachable before the leader stops expecting it to
    /// return. The leader then sets the member's status to `Cleaned`. An operator can override
    /// these rules for the whole cluster.
    pub autoclean: autoclean::Rules,
    /// After a network partition heals, the leader can optionally tell the members that were cut
    /// off to restart. This field is the delay before the leader requests the restart. The delay
    /// only applies with `HealMode::Reboot`. A value of `None` disables these automatic restarts.
    pub autoheal: Option<Duration>,
    /// Selects how a member recovers when it reconnects after a network partition.
    pub heal_mode: HealMode,
    /// Whether this node publishes uplinks to its MQTT clients before the cluster commits them. An
    /// uplink event that is published before the commit is marked `provisional`, because the
    /// cluster might still reject the uplink.
    pub provisional: bool,
    /// Whether this node answers join-requests while it has no quorum.
    pub local_joins: bool,
}

impl Default for MemberSettings {
    fn default() -> Self {
        Self {
            witness: false,
            site: None,
            autoclean: autoclean::Rules::default(),
            autoheal: Some(Duration::ZERO),
            heal_mode: HealMode::Merge,
            provisional: false,
            local_joins: true,
        }
    }
}
