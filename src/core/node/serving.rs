//! Decides whether a node serves gateways and clients, and tells the other nodes.

use clock::Now;
use gateway::Acknowledging;
use reports::NodeState;

use crate::machine::{Node, Phase};

impl Node {
    pub(crate) fn node_state(&self) -> NodeState {
        match self.phase {
            Phase::Starting => NodeState::Starting,
            Phase::Draining(_) => NodeState::Draining,
            Phase::Serving if self.halted => NodeState::Draining,
            Phase::Serving if self.disk_full => NodeState::DiskFull,
            Phase::Serving if !self.quorum => NodeState::NoQuorum,
            Phase::Serving if self.rules.witness => NodeState::Witness,
            Phase::Serving => NodeState::Ready,
        }
    }

    pub(crate) fn serve(&mut self) {
        self.phase = Phase::Serving;
        self.broker.set_serving(!self.rules.witness);
        if !self.rules.witness {
            // Its former gateways go on sending, and it cannot deliver their frames.
            let whom = if self.has_left { Acknowledging::Registered } else { Acknowledging::All };
            self.gateways.set_acknowledging(whom);
            self.gateways.connections.set_taking_stations(!self.halted);
        }
        self.announce();
        self.advise_finish();
    }

    /// Sets whether this node has left its cluster. A node that has left no longer has the
    /// cluster's MQTT accounts.
    pub const fn set_left(&mut self, left: bool) {
        self.has_left = left;
        self.broker.set_left(left);
    }

    /// Suspends or resumes this node's service to gateways.
    pub(crate) fn halt(&mut self, now: Now, halted: bool) {
        self.halted = halted;
        self.broker.set_taking_frames(!halted);
        if halted {
            self.gateways.connections.close_stations(now.instant, true);
        } else if self.phase == Phase::Serving && !self.rules.witness {
            self.gateways.connections.set_taking_stations(true);
        }
        self.announce();
    }

    /// Tells the other nodes whether this node is currently available to process uplinks.
    pub(crate) fn announce(&mut self) {
        // A node with a full disk and no known leader cannot append to its Raft log. In that case
        // the node reports itself as unavailable, and forwards uplinks from its gateways to other
        // nodes for processing.
        let log_is_stopped = self.disk_full && self.leader.is_none();
        let serves = self.phase == Phase::Serving && !self.halted && !log_is_stopped;
        let serves = serves && !self.rules.witness;
        self.peers.set_serving(serves);
    }
}
