//! What all parts of a node share. It decides whether the node serves, and tells the other nodes.

use std::collections::VecDeque;

use broker::{Broker, BrokerView};
use clock::Now;
use gateway::{Acknowledging, Gateways};
use mac::{Mac, NodeId};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::Rng as _;
use reports::NodeState;
use secrets::Vault;
use store::{Applied, Entry, Id, NodeIdentity, State};

use crate::audit_notes::AuditNotes;
use crate::effect::Effect;
use crate::frames::inbox::Inbox;
use crate::frames::local_sessions::LocalSessions;
use crate::integrations::LocalDeliveries;
use crate::machine::drain::Drain;
use crate::membership::rules::MemberSettings;
use crate::metrics::Metrics;
use crate::outbox::Outbox;
use crate::peers::Peers;
use crate::timers::Timers;
use crate::views::{StateView, state_view};

/// The node's lifecycle phase, which determines whether it serves devices and clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The node has booted and is waiting for its first Raft proposal to be committed. A node's
    /// first proposal tells the cluster that the node has booted. If no cluster exists yet, the
    /// first proposal creates one instead. After the commit, the node starts serving gateways and
    /// clients.
    Starting,
    Serving,
    /// The node is being taken out of service, either at an operator's request or because its
    /// process is shutting down.
    Draining(Drain),
}

/// What has just changed the replicated state.
#[derive(Clone, Copy)]
pub(crate) enum Advance<'a> {
    /// A log entry was applied.
    Entry { entry: &'a Entry, applied: &'a Applied },
    /// A snapshot has replaced the state. The entries between are never seen.
    Snapshot { old: &'a State },
}

/// The node's standing, the replicated state, the protocol machines, and the way out for effects.
pub(crate) struct Context {
    pub(crate) node: NodeId,
    pub(crate) boot: u64,
    pub(crate) identity: NodeIdentity,
    pub(crate) rules: MemberSettings,
    pub(crate) vault: Vault,
    pub(crate) state: State,
    pub(crate) local_sessions: LocalSessions,
    pub(crate) local_deliveries: LocalDeliveries,
    pub(crate) phase: Phase,
    pub(crate) leader: Option<NodeId>,
    pub(crate) quorum: bool,
    /// Whether the quorum is back, but this node still applies the entries that it has missed.
    pub(crate) is_catching_up: bool,
    pub(crate) disk_full: bool,
    /// Whether the node's disk hangs or crawls.
    pub(crate) disk_stalled: bool,
    /// Whether the node has stopped serving gateways because a second cluster manages the same
    /// devices. Two clusters that serve the same device would send it conflicting downlinks. A
    /// second cluster can arise if an operator restores a backup although the original cluster is
    /// still running.
    pub(crate) halted: bool,
    /// Whether the node has left its cluster.
    pub(crate) has_left: bool,
    /// Whether this node has already logged its reminder to finish the cluster upgrade.
    pub(crate) has_advised_finish: bool,
    pub(crate) gateways: Gateways,
    pub(crate) inbox: Inbox,
    pub(crate) mac: Mac,
    pub(crate) broker: Broker,
    pub(crate) peers: Peers,
    pub(crate) metrics: Metrics,
    pub(crate) audit_notes: AuditNotes,
    pub(crate) rng: ChaCha20Rng,
    pub(crate) outbox: Outbox,
    pub(crate) timers: Timers,
    pub(crate) effects: VecDeque<Effect>,
}

impl Context {
    /// Logs a one-time warning if all members run a new version of Tern, but the cluster has not
    /// enabled that version's features yet. New features are never enabled automatically, because
    /// raising the cluster's feature level rules out a downgrade to an older version of Tern.
    pub(crate) fn advise_finish(&mut self) {
        let known = self.state.live_members().map(|(_, member)| member.feature_level).min();
        let is_due = self.phase == Phase::Serving && known > Some(self.state.feature_level());
        if is_due && !self.has_advised_finish {
            tracing::warn!(
                "all members run the new version, but what it adds is switched off. When you no \
                 longer need a way back, run `tern cluster upgrade finish`"
            );
        }
        self.has_advised_finish = is_due;
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.leader == Some(self.node)
    }

    /// Returns whether the frames of gateways and partners go to the MAC layer.
    pub(crate) fn takes_frames(&self) -> bool {
        let serves = match &self.phase {
            Phase::Starting => false,
            Phase::Serving => true,
            Phase::Draining(drain) => drain.takes_frames(),
        };
        serves && !self.halted && !self.rules.witness
    }

    /// Returns the MAC layer, and what it may read of the node.
    pub(crate) fn mac_with_view(&mut self, now: Now) -> (&mut Mac, StateView<'_>) {
        (
            &mut self.mac,
            state_view(
                now,
                &self.state,
                &self.vault,
                &self.gateways,
                &self.peers,
                &self.local_sessions,
            ),
        )
    }

    /// Publishes a message to this node's MQTT clients only.
    pub(crate) fn publish_notice(&mut self, now: Now, topic: &str, json: Vec<u8>) {
        self.broker.handle_notice(BrokerView { now, state: &self.state }, topic, json);
    }

    pub(crate) fn node_state(&self) -> NodeState {
        match self.phase {
            Phase::Starting => NodeState::Starting,
            Phase::Draining(_) => NodeState::Draining,
            Phase::Serving if self.halted => NodeState::Draining,
            Phase::Serving if self.disk_stalled => NodeState::DiskStalled,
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

    /// While the disk is stalled, leaves devices, integrations and MQTT clients to the other nodes.
    /// The node still passes its gateways' frames on, and sends the downlinks of the others.
    pub(crate) fn follow_disk(&mut self, now: Now) {
        if self.phase != Phase::Serving {
            return;
        }
        self.announce();
        let sheds_clients = self.disk_stalled && self.peers.has_server();
        self.broker.set_serving(!sheds_clients && !self.rules.witness);
        if sheds_clients {
            self.broker.disconnect_for_drain(BrokerView { now, state: &self.state }, true);
        }
    }

    /// Tells the other nodes whether this node is currently available to process uplinks.
    pub(crate) fn announce(&mut self) {
        // A node with a full disk and no known leader cannot append to its Raft log. In that case
        // the node reports itself as unavailable, and forwards uplinks from its gateways to other
        // nodes for processing.
        let log_is_stopped = self.disk_full && self.leader.is_none();
        let serves = self.phase == Phase::Serving && !self.halted && !log_is_stopped;
        // A node that is alone does what its disk still allows.
        let gives_way = self.disk_stalled && self.peers.links().next().is_some();
        let serves = serves && !gives_way && !self.rules.witness;
        self.peers.set_serving(serves);
    }

    pub(crate) fn random_id(&mut self) -> Id {
        Id::from_random(self.random_bytes())
    }

    pub(crate) fn random_bytes(&mut self) -> [u8; 16] {
        let mut bytes = [0; 16];
        self.rng.fill_bytes(&mut bytes);
        bytes
    }
}
