//! The Raft proposals that a node makes on its own initiative. For example, a node announces that
//! it has booted, and the leader updates the members' statuses.

use clock::{Now, WallTime};
use rand_chacha::rand_core::Rng as _;
use store::{Command, MemberStatus, NodeId, Proposal, Reply, RequestId};

use crate::config::BootstrapConfig;
use crate::effect::Effect;
use crate::machine::{Node, Phase};

/// The highest cluster feature level that this version of Tern supports.
const FEATURE_LEVEL: u32 = store::limits::FEATURE_LEVEL;

/// A housekeeping proposal: one that the node makes on its own initiative, rather than on behalf of
/// a device or a client.
#[derive(Clone, Debug)]
pub(crate) enum Housekeeping {
    Bootstrap(Box<BootstrapConfig>),
    Boot,
    /// Skip ahead in the downlink frame counters. The node has booted from a copy of its data
    /// folder. The original node might have kept running after the copy was made, and used more
    /// downlink frame counters. The node cannot tell which counter values were used, so it skips
    /// ahead to avoid reusing any of them.
    SkipFCnts(WallTime),
    /// Commit a no-op log entry. The cluster's replicated clock advances only when an entry is
    /// committed.
    Tick,
    /// Report that this node has no uncommitted uplinks left. The value is the index of the last
    /// Raft log entry that this node has applied.
    Settled(u64),
    /// Change a member's status in the replicated state to match the failure detector's findings.
    Status(NodeId, MemberStatus),
}

impl Node {
    /// Records whether the Raft log currently accepts proposals. The first time a leader is known,
    /// this method also proposes a log entry that announces this node's boot.
    pub(crate) fn handle_quorum(&mut self, now: Now, available: bool, disk_full: bool) {
        self.quorum = available;
        self.disk_full = disk_full;
        self.broker.set_quorum(available);
        self.mac.handle_quorum(now, available);
        self.quorum_loss.handle_leader(now, self.leader.is_some());
        self.announce();
        // Announce this node's boot to the cluster even if a full disk is blocking normal
        // proposals. Boot announcements (`Boot` commands) are exempt from the restriction on
        // writing to a full disk.
        if self.leader.is_none() || self.quorum_loss.has_reported || !self.housekeeping.is_empty() {
            return;
        }
        // If no cluster exists yet, this node proposes creating one. If another bootstrap node has
        // already created the cluster, this node just announces that it has booted.
        let own = match self.bootstrap.take() {
            Some(bootstrap) if self.state.cluster().is_none() => Housekeeping::Bootstrap(bootstrap),
            Some(_) | None => self.first_report(),
        };
        self.start_housekeeping(own);
    }

    /// Proposes a command on the node's own behalf, under a new request ID. For example, a node
    /// uses this method to announce its boot to the cluster.
    pub(crate) fn start_housekeeping(&mut self, own: Housekeeping) {
        let mut name = [0; 16];
        self.rng.fill_bytes(&mut name);
        self.housekeeping.insert(RequestId(name), own);
        self.propose_housekeeping(RequestId(name));
    }

    pub(crate) fn propose_housekeeping(&mut self, request: RequestId) {
        let drawn = self.random_id();
        let command = match self.housekeeping.get(&request) {
            Some(Housekeeping::Bootstrap(bootstrap)) => Command::Bootstrap {
                cluster_id: bootstrap.cluster_id.unwrap_or(drawn),
                cluster_name: bootstrap.cluster_name.clone(),
                node: self.node,
                admin: bootstrap.admin.clone(),
                tenant: bootstrap.tenant.clone(),
                initial_members: bootstrap.founders.clone(),
                feature_level: Some(bootstrap.feature_level),
            },
            Some(Housekeeping::Boot) => {
                let (node, boot) = (self.node, self.boot);
                let identity = Some(self.identity.clone());
                Command::Boot { node, boot, feature_level: FEATURE_LEVEL, identity }
            }
            Some(Housekeeping::SkipFCnts(copied_at)) => Command::SkipFCnts(*copied_at),
            // As a no-op, set the feature level to the value that it already has. Every version of
            // Tern understands this command.
            Some(Housekeeping::Tick) => Command::RaiseFeatureLevel(self.state.feature_level()),
            Some(Housekeeping::Settled(index)) => {
                Command::Settled { node: self.node, index: *index }
            }
            Some(Housekeeping::Status(node, status)) => {
                Command::SetMemberStatus { node: *node, status: *status }
            }
            None => return,
        };
        self.effects.push_back(Effect::Propose(Proposal { request, command }));
    }

    /// Handles the result of one of this node's housekeeping proposals.
    pub(crate) fn handle_housekeeping_reply(&mut self, request: RequestId, reply: &Reply) {
        match (self.housekeeping.remove(&request), reply) {
            // The cluster now exists. It does not matter whether this node or another bootstrap
            // node created the cluster.
            (Some(Housekeeping::Bootstrap(_) | Housekeeping::SkipFCnts(_)), _) => {
                self.start_housekeeping(Housekeeping::Boot)
            }
            (Some(Housekeeping::Boot), Reply::Refused(refusal)) => {
                self.effects.push_back(Effect::Fatal(refusal.to_string()));
            }
            (Some(Housekeeping::Boot), _) => {
                self.quorum_loss.has_reported = true;
                self.mac.void_ranges();
                if self.phase == Phase::Starting {
                    self.serve();
                }
            }
            (
                Some(Housekeeping::Tick | Housekeeping::Settled(_) | Housekeeping::Status(..))
                | None,
                _,
            ) => {}
        }
    }
}
