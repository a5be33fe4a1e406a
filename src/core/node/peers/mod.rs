//! Tracks the status of each peer: its connection to this node, its readiness to serve devices, and
//! the gateways that it can reach. This module also queues the outgoing messages to other nodes.
//!
//! This information about other nodes is not replicated through the Raft log. Each node reports its
//! own status directly to its peers.

mod cbor_context;
pub(crate) mod link;
mod message;
mod paths;
mod sites;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use clock::{Duration, Instant};
use lorawan::{DevEui, GatewayEui};
use mac::NodeId;
use sha2::{Digest as _, Sha256};
use store::SiteName;

pub(crate) use message::{DownlinkRequest, ForwardedUplink, PathEntry, PeerMessage};
pub(crate) use paths::{Ages, Paths};

/// Minimum time between two requests for the status of a peer that is not known to serve.
const STATUS_RETRY_AFTER: Duration = Duration::from_secs(2);

/// The status of one peer: whether it is connected, and whether it is serving devices.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct PeerStatus {
    /// Whether the link to the other node is up.
    connected: bool,
    /// Whether the other node has reported that it is ready to serve devices.
    serving: bool,
    /// Whether the other node is draining, which means that it is gracefully going out of service.
    /// A draining node is assigned no new uplinks, but finishes processing the uplinks that it has
    /// already accepted.
    draining: bool,
    /// The approximate one-way network delay between the two nodes.
    transit: Duration,
    /// When this node last repeated its request for the other node's status.
    requested_at: Option<Instant>,
}

/// Tracks the status of each peer node, and holds a single queue of outgoing messages for all
/// peers.
#[derive(Debug)]
pub(crate) struct Peers {
    own: NodeId,
    statuses: BTreeMap<NodeId, PeerStatus>,
    /// The members whose storage is in memory. They own no device and keep no second copy.
    pub(crate) in_memory: BTreeSet<NodeId>,
    /// The sites of the members that have one.
    pub(crate) sites: BTreeMap<NodeId, SiteName>,
    pub(crate) paths: Paths,
    outbox: VecDeque<(NodeId, PeerMessage)>,
    serving: bool,
}

impl Peers {
    pub(crate) fn new(own: NodeId) -> Self {
        Self {
            own,
            statuses: BTreeMap::new(),
            in_memory: BTreeSet::new(),
            sites: BTreeMap::new(),
            paths: Paths::default(),
            outbox: VecDeque::new(),
            serving: false,
        }
    }

    /// Returns the raft id of this node.
    pub(crate) fn own(&self) -> NodeId {
        self.own
    }

    /// Takes the next outgoing message from the queue, and returns it with its destination node.
    pub(crate) fn poll_message(&mut self) -> Option<(NodeId, PeerMessage)> {
        self.outbox.pop_front()
    }

    pub(crate) fn send(&mut self, to: NodeId, message: PeerMessage) {
        self.outbox.push_back((to, message));
    }

    /// Returns the nodes to which this node has a working link.
    pub(crate) fn connected(&self) -> Vec<NodeId> {
        self.links().collect()
    }

    /// Like [`Self::connected`], without allocating.
    pub(crate) fn links(&self) -> impl Iterator<Item = NodeId> {
        self.statuses.iter().filter(|(_, one)| one.connected).map(|(node, _)| *node)
    }

    /// Sends a message to all nodes to which this node has a working link.
    pub(crate) fn broadcast(&mut self, message: &PeerMessage) {
        for node in self.connected() {
            self.send(node, message.clone());
        }
    }

    /// Records that the link to another node was established or lost.
    ///
    /// * Returns whether the state of the link has changed.
    pub(crate) fn handle_link(&mut self, node: NodeId, up: bool, transit: Duration) -> bool {
        let peer = self.statuses.entry(node).or_default();
        let changed = peer.connected != up;
        peer.connected = up;
        peer.transit = transit;
        if !up {
            (peer.serving, peer.draining) = (false, false);
        }
        if changed && up {
            self.send(node, PeerMessage::Status { serving: self.serving, wants_reply: true });
        }
        changed
    }

    /// Records whether another node is ready to serve devices.
    pub(crate) fn handle_status(&mut self, node: NodeId, serving: bool) {
        let peer = self.statuses.entry(node).or_default();
        // A node reports `serving: false` both while it is booting and while it is draining
        // (gracefully going out of service). A change from `serving: true` to `serving: false` on
        // the same connection means that the node is draining.
        peer.draining = !serving && (peer.serving || peer.draining);
        peer.serving = serving;
    }

    /// Asks a peer for its status again, if this node hears it but does not know that it serves.
    /// Messages between nodes can be dropped, and two nodes that miss each other's status both
    /// answer the same uplinks.
    pub(crate) fn request_status_again(&mut self, now: Instant, node: NodeId) {
        let Some(one) = self.statuses.get_mut(&node) else { return };
        if !one.connected || one.serving {
            one.requested_at = None;
        } else if now.since(*one.requested_at.get_or_insert(now)) >= STATUS_RETRY_AFTER {
            one.requested_at = Some(now);
            self.send(node, PeerMessage::Status { serving: self.serving, wants_reply: true });
        }
    }

    /// Sends another node a message that says whether this node is ready to serve devices.
    pub(crate) fn send_status(&mut self, node: NodeId) {
        self.send(node, PeerMessage::Status { serving: self.serving, wants_reply: false });
    }

    /// Returns whether this node is ready to serve devices.
    pub(crate) fn is_serving(&self) -> bool {
        self.serving
    }

    /// Sets whether this node is ready to serve devices, and notifies all connected nodes if the
    /// value has changed.
    pub(crate) fn set_serving(&mut self, serving: bool) {
        if self.serving != serving {
            self.serving = serving;
            self.broadcast(&PeerMessage::Status { serving, wants_reply: false });
        }
    }

    /// Forgets the nodes that are no longer members of the cluster.
    pub(crate) fn retain(&mut self, is_member: impl Fn(NodeId) -> bool) {
        let gone: Vec<NodeId> =
            self.statuses.keys().copied().filter(|node| !is_member(*node)).collect();
        for node in gone {
            self.statuses.remove(&node);
            self.paths.forget(node);
        }
    }

    /// Returns whether this node can forward frames to `node`. Forwarding requires that the link to
    /// `node` is up and that `node` is ready to serve devices.
    pub(crate) fn serves(&self, node: NodeId) -> bool {
        self.statuses.get(&node).is_some_and(|one| one.connected && one.serving)
    }

    /// Returns whether any other node is ready to serve devices.
    pub(crate) fn has_server(&self) -> bool {
        self.servers().next().is_some()
    }

    /// Returns whether the peer `node` can be expected to finish processing the uplinks that it has
    /// accepted. The result is `true` if the peer is connected, and is either serving traffic or
    /// draining (gracefully going out of service).
    pub(crate) fn finishes(&self, node: NodeId) -> bool {
        let drains = |one: &PeerStatus| one.connected && one.draining;
        self.serves(node) || self.statuses.get(&node).is_some_and(drains)
    }

    /// Returns whether the link to `node` is up.
    pub(crate) fn is_connected(&self, node: NodeId) -> bool {
        self.statuses.get(&node).is_some_and(|one| one.connected)
    }

    /// Returns the approximate one-way network delay from `node` to this node.
    pub(crate) fn transit(&self, node: NodeId) -> Duration {
        self.statuses.get(&node).map_or(Duration::ZERO, |one| one.transit)
    }

    /// Chooses a device's owner. The owner is normally the
    /// node that has reserved the device's downlink frame counters. This function is the fallback
    /// if no such node is available. The choice is made by rendezvous hashing over all nodes that
    /// are ready to serve devices, including this node.
    pub(crate) fn rendezvous(&self, dev_eui: DevEui) -> NodeId {
        self.possible_owners().max_by_key(|node| weight(dev_eui, *node)).unwrap_or(self.own)
    }

    /// Returns the nodes that serve devices and have a disk, including this one.
    fn possible_owners(&self) -> impl Iterator<Item = NodeId> {
        let own = self.serving.then_some(self.own);
        self.servers().chain(own).filter(|node| !self.in_memory.contains(node))
    }

    /// Chooses the node that stores the backup copy of an uncommitted uplink from this device. Any
    /// connected node can be chosen, even a witness (a node that votes in Raft but serves no
    /// devices). A node at another site goes first. Returns `None` if no other node with a disk can
    /// be reached.
    pub(crate) fn second(&self, dev_eui: DevEui) -> Option<NodeId> {
        let with_disks = self.links().filter(|node| !self.in_memory.contains(node));
        with_disks.max_by_key(|node| (!self.shares_site(*node), weight(dev_eui, *node)))
    }

    /// Returns the other nodes that are ready to serve devices.
    fn servers(&self) -> impl Iterator<Item = NodeId> {
        self.statuses.keys().copied().filter(|node| self.serves(*node))
    }

    /// Returns true if this node must keep waiting for `gateway` to move its traffic to a peer. A
    /// node that is going out of service (*draining*) first waits for its gateways to move to nodes
    /// that are in service. A gateway is considered to have moved if it sent its latest PULL_DATA
    /// to a peer that serves devices. A gateway is also considered to have moved if it has sent any
    /// PULL_DATA to a serving peer since this node began draining.
    ///
    /// * `own`: the time since this node last received a PULL_DATA from the gateway.
    /// * `draining`: how long this node has been draining.
    pub(crate) fn is_awaited_elsewhere(
        &self,
        now: Instant,
        gateway: GatewayEui,
        own: Duration,
        draining: Duration,
    ) -> bool {
        let other = self.paths.freshest(now, gateway, |node| self.serves(node));
        other.is_none_or(|(_, other)| own < other && draining < other)
    }

    /// Finds the connected peer that most recently received a PULL_DATA from the gateway. Returns
    /// the peer's ID, and how long ago the peer received the PULL_DATA.
    pub(crate) fn path(&self, now: Instant, gateway: GatewayEui) -> Option<(NodeId, Duration)> {
        self.paths.freshest(now, gateway, |node| self.is_connected(node))
    }
}

/// Returns a node's rendezvous hashing score for a device.
fn weight(dev_eui: DevEui, node: NodeId) -> ([u8; 32], NodeId) {
    let mut hasher = Sha256::new();
    hasher.update(dev_eui.to_be_bytes());
    hasher.update(node.0.to_be_bytes());
    (hasher.finalize().into(), node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_whose_status_was_lost_is_asked_again_until_it_serves() {
        let (mut peers, other) = (Peers::new(NodeId(1)), NodeId(2));
        peers.handle_link(other, true, Duration::ZERO);
        assert!(peers.poll_message().is_some());
        let requests_at = |peers: &mut Peers, seconds| {
            peers.request_status_again(Instant::from_secs(seconds), other);
            matches!(peers.poll_message(), Some((_, PeerMessage::Status { wants_reply: true, .. })))
        };
        assert_eq!(
            [10, 11, 12, 13, 14].map(|at| requests_at(&mut peers, at)),
            [false, false, true, false, true]
        );
        peers.handle_status(other, true);
        assert!(!requests_at(&mut peers, 20));
    }

    #[test]
    fn every_node_finds_the_same_owner_and_devices_spread_over_all() {
        let ids = [1, 2, 1_007].map(NodeId);
        let nodes = ids.map(|own| {
            let mut peers = Peers::new(own);
            peers.set_serving(true);
            for other in ids.into_iter().filter(|other| *other != own) {
                peers.handle_link(other, true, Duration::ZERO);
                peers.handle_status(other, true);
            }
            peers
        });
        let mut homes = BTreeMap::new();
        for number in 0..300_u64 {
            let device = DevEui::from_be_bytes(number.to_be_bytes());
            let owner = nodes[0].rendezvous(device);
            assert!(nodes.iter().all(|node| node.rendezvous(device) == owner));
            *homes.entry(owner).or_insert(0) += 1;
        }
        assert!(homes.len() == 3 && homes.values().all(|count| *count > 60), "{homes:?}");
    }

    #[test]
    fn a_member_in_memory_owns_a_device_only_if_no_other_serves_and_keeps_no_second_copy() {
        let [own, other, voter] = [1_007, 1_008, 1].map(NodeId);
        let mut peers = Peers::new(own);
        peers.set_serving(true);
        peers.in_memory = [own, other].into();
        for node in [other, voter] {
            peers.handle_link(node, true, Duration::ZERO);
            peers.handle_status(node, true);
        }
        let all_go_to = |peers: &Peers, owner, second| {
            let mut devices = (0..50_u64).map(|number| DevEui::from_be_bytes(number.to_be_bytes()));
            devices.all(|one| (peers.rendezvous(one), peers.second(one)) == (owner, second))
        };
        assert!(all_go_to(&peers, voter, Some(voter)));
        peers.handle_link(voter, false, Duration::ZERO);
        assert!(all_go_to(&peers, own, None));
    }

    #[test]
    fn a_lost_node_keeps_no_frame_and_moves_no_other() {
        let mut peers = Peers::new(NodeId(1));
        peers.set_serving(true);
        for other in [2, 3].map(NodeId) {
            peers.handle_link(other, true, Duration::ZERO);
            peers.handle_status(other, true);
        }
        let devices = (0..100_u64).map(|number| DevEui::from_be_bytes(number.to_be_bytes()));
        let devices: Vec<DevEui> = devices.collect();
        let before: Vec<NodeId> = devices.iter().map(|one| peers.rendezvous(*one)).collect();
        assert!(peers.handle_link(NodeId(3), false, Duration::ZERO));
        for (device, owner) in devices.iter().zip(before) {
            let now = peers.rendezvous(*device);
            assert!(now != NodeId(3) && (owner == NodeId(3) || now == owner));
        }
    }

    #[test]
    fn a_node_that_drains_finishes_its_frames_and_one_that_starts_has_none() {
        let mut peers = Peers::new(NodeId(1));
        let other = NodeId(2);
        peers.handle_link(other, true, Duration::ZERO);
        peers.handle_status(other, false);
        assert!(!peers.finishes(other) && !peers.has_server(), "it starts");
        peers.handle_status(other, true);
        assert!(peers.finishes(other) && peers.has_server());
        for _ in 0..2 {
            peers.handle_status(other, false);
            assert!(peers.finishes(other) && !peers.has_server(), "it drains");
        }
        peers.handle_link(other, false, Duration::ZERO);
        peers.handle_link(other, true, Duration::ZERO);
        peers.handle_status(other, false);
        assert!(!peers.finishes(other), "it has restarted");
    }

    #[test]
    fn a_gateway_is_awaited_until_it_has_gone_to_a_node_that_serves() {
        let mut peers = Peers::new(NodeId(1));
        let (other, gateway) = (NodeId(2), GatewayEui::from_be_bytes([1; 8]));
        let seconds = Duration::from_secs;
        let awaited = |peers: &Peers| {
            let now = Instant::from_secs(1_000);
            peers.is_awaited_elsewhere(now, gateway, seconds(3), seconds(2))
        };
        peers.handle_link(other, true, Duration::ZERO);
        peers.handle_status(other, true);
        assert!(awaited(&peers), "it has never sent to another node");
        let mut pulled = |second, age: u64| {
            let pull_ms = Some(age * 1_000);
            let entries = vec![PathEntry { gateway, seen_ms: age * 1_000, pull_ms, link: None }];
            let update = message::PathUpdate { sequence: 1, is_complete: true, entries };
            peers.paths.handle_update(Instant::from_secs(second), other, &update, |_| true);
            awaited(&peers)
        };
        assert!(pulled(990, 0), "its last PULL_DATA to the other node is older");
        assert!(!pulled(999, 0), "it has gone there since");
        assert!(pulled(990, 7_200));
        assert!(!pulled(999, 0));
        peers.handle_status(other, false);
        assert!(awaited(&peers), "the other node drains, too");
    }
}
