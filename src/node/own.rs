//! The proposals of a node about itself and about the other members, such as the report of its
//! start.

use clock::{Now, WallTime};
use rand_chacha::rand_core::Rng as _;
use store::{Command, MemberStatus, NodeId, Proposal, Reply, RequestId};

use crate::effect::Effect;
use crate::machine::{Founding, Node, Phase};

/// The highest feature level of the log that this program knows.
const FEATURE_LEVEL: u32 = store::limits::FEATURE_LEVEL;

/// A proposal about the node itself, not about a device or a client.
#[derive(Clone, Debug)]
pub(crate) enum Own {
    Found(Box<Founding>),
    Boot,
    /// Skip downlink counter values, because the node continues with a copied data folder.
    Skip(WallTime),
    /// Write a log entry that changes nothing, so that time passes in the state.
    Tick,
    /// Report that none of this node's frames waits. The number is the index of the last log entry
    /// that this node has applied.
    Settled(u64),
    /// Change the status of a member in the log, because the failure detector has found another
    /// status.
    Status(NodeId, MemberStatus),
}

impl Node {
    /// Records whether the log decides, and reports the start of this node to the log.
    pub(crate) fn handle_quorum(&mut self, now: Now, available: bool, disk_full: bool) {
        self.quorum = available;
        self.disk_full = disk_full;
        self.broker.set_quorum(available);
        self.mac.handle_quorum(now, available);
        self.cut_off.handle_leader(now, self.leader.is_some());
        self.announce();
        // The log accepts the start of a node even if too many disks are full.
        if self.leader.is_none() || self.cut_off.has_reported || !self.own.is_empty() {
            return;
        }
        // If no cluster exists yet, this node proposes to found it. If another founder has created
        // the cluster, this node only reports its own start to the log.
        let own = match self.founding.take() {
            Some(founding) if self.state.cluster().is_none() => Own::Found(founding),
            Some(_) | None => self.first_report(),
        };
        self.ask(own);
    }

    /// Makes a proposal about this node itself.
    pub(crate) fn ask(&mut self, own: Own) {
        let mut name = [0; 16];
        self.rng.fill_bytes(&mut name);
        self.own.insert(RequestId(name), own);
        self.propose_own(RequestId(name));
    }

    pub(crate) fn propose_own(&mut self, request: RequestId) {
        let drawn = self.draw_id();
        let command = match self.own.get(&request) {
            Some(Own::Found(founding)) => Command::Found {
                cluster_id: founding.cluster_id.unwrap_or(drawn),
                cluster_name: founding.cluster_name.clone(),
                node: self.node,
                admin: founding.admin.clone(),
                tenant: founding.tenant.clone(),
                founders: founding.founders.clone(),
                feature_level: Some(FEATURE_LEVEL),
            },
            Some(Own::Boot) => {
                let (node, boot) = (self.node, self.boot);
                let plate = Some(self.plate.clone());
                Command::Boot { node, boot, feature_level: FEATURE_LEVEL, plate }
            }
            Some(Own::Skip(copied_at)) => Command::SkipNumbers(*copied_at),
            // Every version of Tern reads this command, and the present level changes nothing.
            Some(Own::Tick) => Command::RaiseFeatureLevel(self.state.feature_level()),
            Some(Own::Settled(index)) => Command::Settled { node: self.node, index: *index },
            Some(Own::Status(node, status)) => {
                Command::SetMemberStatus { node: *node, status: *status }
            }
            None => return,
        };
        self.effects.push_back(Effect::Propose(Proposal { request, command }));
    }

    /// Handles the log's reply to a proposal of this node about itself.
    pub(crate) fn own_reply(&mut self, request: RequestId, reply: &Reply) {
        match (self.own.remove(&request), reply) {
            // The cluster now exists. Either this node or another founder has created the cluster.
            (Some(Own::Found(_) | Own::Skip(_)), _) => self.ask(Own::Boot),
            (Some(Own::Boot), Reply::Refused(refusal)) => {
                self.effects.push_back(Effect::Fatal(refusal.to_string()));
            }
            (Some(Own::Boot), _) => {
                self.cut_off.has_reported = true;
                self.mac.void_numbers();
                if self.phase == Phase::Starting {
                    self.serve();
                }
            }
            (Some(Own::Tick | Own::Settled(_) | Own::Status(..)) | None, _) => {}
        }
    }
}
