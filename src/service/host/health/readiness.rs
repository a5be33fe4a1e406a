//! Reports whether a node is ready. If a node is not ready, the report includes the reason and
//! advice for the operator.
//!
//! A node that has left its cluster, or was removed from it, keeps running as a single node with
//! empty storage. A node that has left its cluster still responds to API calls, but has no
//! registered gateways or devices. The node would discard every uplink as coming from an unknown
//! device, so a load balancer must not send it traffic. Until it joins a cluster again, a node that
//! has left reports that it is not ready. The node also becomes ready if the operator decides to
//! use it as a single-node cluster. The operator makes the node ready by running
//! `tern cluster standalone`, or by registering a gateway or a device.

use std::sync::atomic::Ordering;

use backend::ApiError;
use reports::metrics::catalog::READY;
use reports::{Health, MembershipResponse, Metric, NodeState};

use crate::env::world::StateFile;
use crate::health::disk_space::DiskStatus;
use crate::membership::identity::PendingChange;
use crate::membership::rejoin;
use crate::peer::Peers;
use crate::peer::link::LinkState;
use crate::peer::rpc::MemberContext;

/// The "not ready" message of a node that has left its cluster or has been removed.
pub(crate) const LEFT: &str = "this node has left its cluster, or was removed from it, and has no \
     gateways or devices. Let it join a cluster with `tern cluster join NAME@HOST` or `tern \
     discovery enable`, or make it a cluster of its own with `tern cluster standalone`";
/// The response to a successful `tern cluster standalone` command.
pub(crate) const STANDALONE: &str = "This node is a cluster of its own now and ready.";
/// The response to `tern cluster standalone` on a node that is still in its cluster. The command
/// only affects nodes that have left.
pub(crate) const IS_MEMBER: &str = "This node has not left its cluster: nothing to do.";

/// Returns the reason why a node in this state is not ready, and advice for the operator. The text
/// is empty if the node is ready.
pub const fn reason(state: NodeState) -> &'static str {
    match state {
        NodeState::Ready => "",
        NodeState::Left => LEFT,
        NodeState::Forming => {
            "this node has no cluster yet: it waits for the nodes that cluster.join or \
             cluster.static.seeds names; its log says who does not answer"
        }
        NodeState::Starting => {
            "this node is starting: it reads its log and waits for a majority of its cluster; \
             `tern cluster status` shows who is missing"
        }
        NodeState::NoQuorum => {
            "no majority of the cluster's nodes answers, or this node is still catching up with \
             it: devices are served and their uplinks buffered, but nothing can be changed; bring \
             back the nodes that `tern cluster status` shows as missing"
        }
        NodeState::Witness => {
            "this node is a witness: it only votes, and serves no gateway and no client"
        }
        NodeState::DiskFull => {
            "the disk under the data folder has less free space than storage.reserve and 16 MiB: \
             free some, or set a smaller storage.reserve"
        }
        NodeState::DiskStalled => {
            "the disk under the data folder hangs, or takes seconds for a write: check it and the \
             kernel's log; the node serves again by itself when the disk keeps up"
        }
        NodeState::Draining => {
            "this node drains: its gateways and clients turn to other nodes; after `tern drain`, \
             `tern drain --undo` lets it serve again"
        }
        NodeState::Stopping => "this node is stopping",
    }
}

/// Names the members to which this node has no link, as the end of a [`reason`].
fn unreached(peers: &Peers) -> String {
    let own = peers.hello().raft_id;
    let others = peers.contacts().into_iter().filter(|one| Some(one.raft_id) != own);
    let named: Vec<String> = others
        .filter_map(|one| match peers.link(one.raft_id)?.state() {
            LinkState::Down(why) => Some(format!("{} ({why})", one.name)),
            LinkState::Up { .. } | LinkState::Removed => None,
        })
        .collect();
    if named.is_empty() {
        return String::new();
    }
    format!(
        ". Not reached: {}. Start these nodes, or open the way to them; if they are lost for good, \
         see `tern cluster recover`",
        named.join(", ")
    )
}

impl MemberContext {
    /// Returns whether this node is out of service after leaving its cluster. After leaving its
    /// cluster, a node becomes ready again as soon as it is back in use. It is in use if it has a
    /// registered gateway or device, or has formed a cluster with other nodes. Running
    /// `tern cluster standalone` also makes the node ready.
    async fn is_left(&self) -> bool {
        if !self.has_left() {
            return false;
        }
        let is_idle = self.with_state(|state| {
            let has_gateways = state.gateways().next().is_some();
            state.live_members().count() <= 1 && state.device_count() == 0 && !has_gateways
        });
        let is_idle = is_idle.await.unwrap_or(true);
        if !is_idle {
            self.left.store(false, Ordering::Relaxed);
        }
        is_idle
    }

    /// Returns the reason why this node is not ready: see [`reason`]. If the node is not ready
    /// because disks are full, the text names the members with full disks. If a second cluster is
    /// serving the same devices, a warning about that cluster takes priority over any other reason.
    /// The warning names a node of the second cluster.
    fn reason(&self, peers: &Peers, state: NodeState) -> String {
        if let Some(warning) = self.parent.warning() {
            return warning;
        }
        if let Some(seeker) = peers.seeker().filter(|_| state == NodeState::Left) {
            return rejoin::advice(&seeker);
        }
        let full =
            (state == NodeState::DiskFull).then(|| DiskStatus::collect(&self.consensus, peers));
        let named = full.and_then(|disks| disks.advice());
        let waits = matches!(state, NodeState::Starting | NodeState::NoQuorum);
        let missing = if waits { unreached(peers) } else { String::new() };
        named.unwrap_or_else(|| format!("{}{missing}", reason(state)))
    }

    /// Returns the node's health, with what only the host knows. For example, [`node::Node`] calls
    /// itself ready also after it has left its cluster. Returns `None` if the node has stopped.
    pub(crate) async fn health(&self, peers: &Peers) -> Option<Health> {
        let (mut health, why_no_rise) =
            self.with_node(|node, now| (node.health(now), node.state().why_no_rise())).await?;
        // Every start is recorded in the log, so a node with a full disk cannot finish its start.
        if health.state == NodeState::Starting && !self.consensus.has_space() {
            health.state = NodeState::DiskFull;
        }
        if health.ready && self.is_left().await {
            health = Health { ready: false, state: NodeState::Left, ..health };
        }
        health.reason = why_no_rise.unwrap_or_else(|| self.reason(peers, health.state));
        health.load = self.load.percent(peers.now());
        Some(health)
    }

    /// Adds what the status of the cluster must say about this node.
    pub(crate) async fn add_own_advice(&self, peers: &Peers, advice: &mut Vec<String>) {
        if let Some(seeker) = peers.seeker() {
            advice.insert(0, rejoin::advice(&seeker));
        } else if self.is_left().await {
            advice.insert(0, LEFT.to_owned());
        }
        advice.extend(self.parent.warning());
    }

    /// Makes the gauge of readiness agree with [`Self::health`].
    pub(crate) async fn correct_readiness(&self, metrics: &mut [Metric]) {
        if self.is_left().await
            && let Some(ready) = metrics.iter_mut().find(|metric| READY.describes(metric))
        {
            *ready = READY.single(0.0);
        }
    }

    /// Whether this node has left its cluster, or was removed from it.
    pub(crate) fn has_left(&self) -> bool {
        self.left.load(Ordering::Relaxed)
    }

    /// Handles `tern cluster standalone`, which makes this node an independent single-node cluster.
    pub(crate) fn stand_alone(&self, peers: &Peers) -> Result<MembershipResponse, ApiError> {
        let name = peers.hello().name;
        if peers.hello().joining {
            let why = "this node is joining a cluster at this moment: see `tern cluster status`";
            return Err(ApiError::Conflict(why.to_owned()));
        }
        if !self.has_left() {
            return Ok(MembershipResponse::new("ignored", IS_MEMBER, &name));
        }
        let stored = peers
            .world()
            .write_state_file(StateFile::Intent, Some(&PendingChange::Standalone.encode()));
        stored
            .map_err(|error| ApiError::Conflict(format!("cannot store this decision: {error}")))?;
        self.left.store(false, Ordering::Relaxed);
        tracing::info!("this node is a cluster of its own now, as its operator says");
        Ok(MembershipResponse::new("done", STANDALONE, &name))
    }
}
