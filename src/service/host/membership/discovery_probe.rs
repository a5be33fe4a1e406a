//! Periodically probes the addresses found by discovery, for as long as the node runs.
//!
//! A member probes an address by connecting to it. Addresses of members that are already connected
//! are skipped. These connections let the node find members whose addresses have changed, and
//! advertise the cluster to new nodes. The connections also reveal whether the discovered nodes
//! have formed more than one cluster. When two clusters detect each other, [`cluster::discovery`]
//! decides whether one of them is dissolved.

use std::collections::BTreeSet;
use std::sync::Arc;

use backend::ApiError;
use clock::Duration;
use cluster::discovery::beacon::BeaconKey;
use cluster::discovery::{ClusterSummary, DiscoveryState, MergeDecision, decide_merge};
use cluster::identity::NodeKey;
use reports::DiscoveryInfo;
use store::{Command, RequestId, State};

use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::env::world::{StateFile, World};
use crate::event_loop::message::{Local, StopReason};
use crate::membership::bootstrap::intent_of;
use crate::membership::discovery::candidates::{self, CandidateLinks, is_open_cluster};
use crate::membership::discovery::{Announcement, DiscoveryHandle, Problem};
use crate::membership::identity::PendingChange;
use crate::peer::Peers;
use crate::peer::link::{Expected, LinkState};
use crate::peer::message::Hello;
use crate::peer::rpc::{MemberContext, PeerRpc};

/// How often a node refreshes the details that it announces to other nodes.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The discovery loop probes the discovered addresses on every nth iteration, where n is this
/// constant.
const CHECKS_PER_PROBE: u32 = 8;
/// How long a member keeps running after its cluster has been dissolved, so that the other members
/// also learn of the dissolution.
const LINGER: Duration = Duration::from_secs(1);
/// Timeout for resolving a host name to IP addresses.
const RESOLVE_MAX: Duration = Duration::from_secs(2);
/// Tells the operator that this node has left a cluster and has therefore disabled discovery.
const IS_OFF: &str = "this node has left a cluster, so it does not look for other nodes; `tern \
                      discovery enable` lets it join the cluster that discovery finds";

/// A summary of the replicated state, for use by discovery.
struct StateSummary {
    discovery_state: DiscoveryState,
    members: u32,
    is_dissolved: bool,
}

fn summary_of(state: &State) -> StateSummary {
    let discovery_state = match state.cluster() {
        None => DiscoveryState::Seeking,
        Some(_) if state.inventory().is_empty() => DiscoveryState::Empty,
        Some(_) => DiscoveryState::InUse,
    };
    StateSummary {
        discovery_state,
        members: u32::try_from(state.live_members().count()).unwrap_or(u32::MAX),
        is_dissolved: state.dissolved_into().is_some(),
    }
}

/// Returns whether the node has left a cluster. Leaving a cluster turns discovery off.
pub(crate) fn is_apart(world: &dyn World) -> bool {
    matches!(intent_of(world), Ok(Some(PendingChange::Alone | PendingChange::Standalone)))
}

/// Looks for other nodes until this node stops.
pub(crate) async fn watch(rpc: Arc<PeerRpc>) {
    let (peers, discovery) = (&rpc.peers, &rpc.discovery);
    for checks_left in (0..CHECKS_PER_PROBE).rev().cycle() {
        let context = rpc.context.get();
        let summary = match context {
            Some(context) => context.with_state(summary_of).await,
            None => None,
        };
        announce(peers, discovery, summary.as_ref());
        if checks_left == 0 {
            note_balanced(peers, discovery).await;
        }
        if let (Some(context), Some(summary)) = (context, summary) {
            // `rejoin::watch` moves the node.
            if summary.is_dissolved {
                return;
            }
            if checks_left == 0 && !is_apart(peers.world()) {
                let states = probe(peers, discovery).await;
                handle_second_cluster(peers, discovery, context, &summary, &states).await;
            }
        }
        Runtime::sleep(CHECK_INTERVAL).await;
    }
}

/// Refreshes this node's description of itself. Peer handshakes (`Hello`) and discovery
/// announcements both carry the description.
fn announce(peers: &Peers, discovery: &DiscoveryHandle, summary: Option<&StateSummary>) {
    let discovery_state = match summary {
        _ if is_apart(peers.world()) => DiscoveryState::Apart,
        Some(summary) => summary.discovery_state,
        None => DiscoveryState::Seeking,
    };
    peers.update_hello(|hello| hello.discovery_state = Some(discovery_state));
    let Hello { name, address, joining, .. } = peers.hello();
    let has_others = summary.is_some_and(|summary| summary.members > 1);
    let is_lasting = discovery_state == DiscoveryState::InUse
        || discovery_state == DiscoveryState::Empty && has_others;
    let beacon_key = BeaconKey::new(peers.cookies().current.expose());
    discovery.announce(Announcement {
        key: peers.key(),
        name,
        address,
        discovery_state,
        is_lasting,
        is_joining: joining,
        beacon_key,
    });
}

/// Tries to connect to every discovered address, and returns the state of each connection. Nodes
/// that have recently connected to this node are probed too. If a working link to a member already
/// exists, this function reports that link instead of opening a new one.
async fn probe(peers: &Peers, discovery: &DiscoveryHandle) -> Vec<(String, LinkState)> {
    let (ours, listed) = (peers.hello(), discovery.addresses());
    let mut wanted: BTreeSet<String> = listed.iter().cloned().chain(peers.visitors()).collect();
    wanted.remove(&ours.address);
    let mut states = Vec::new();
    for contact in peers.contacts() {
        if let Some(link) = peers.link(contact.raft_id).filter(|link| link.is_responsive())
            && let LinkState::Up { key, hello } = link.state()
            && wanted.remove(&hello.address)
        {
            // If the connection was opened before the peer joined this cluster, the peer's `Hello`
            // lacks the cluster id. Fill in the cluster id, so that later checks recognise the peer
            // as a member.
            let hello = Arc::new(Hello { cluster: ours.cluster, ..(*hello).clone() });
            states.push((hello.address.clone(), LinkState::Up { key, hello }));
        }
    }
    let calls = CandidateLinks::open(peers, &Vec::from_iter(wanted), Expected::Guessed);
    calls.tried().await;
    states.extend(calls.states());
    discovery.report(candidates::attempts(&ours, &listed, &states));
    states
}

/// Filters the connections in `states`, and returns the peers that belong to other clusters. Each
/// node is returned with the address at which it responded.
fn foreign_nodes<'a>(
    ours: &'a Hello,
    states: &'a [(String, LinkState)],
) -> impl Iterator<Item = (&'a String, NodeKey, &'a Hello)> {
    states.iter().filter_map(|(address, state)| match state {
        LinkState::Up { key, hello } if is_open_cluster(hello) && hello.cluster != ours.cluster => {
            Some((address, *key, &**hello))
        }
        LinkState::Up { .. } | LinkState::Down(_) | LinkState::Removed => None,
    })
}

/// Handles the case in which discovery finds a second cluster. This node might warn the operator.
/// If this node's cluster holds no user data, the node might propose to dissolve it, so that the
/// two clusters can merge. The node might also restart in order to join the second cluster.
async fn handle_second_cluster(
    peers: &Peers,
    discovery: &DiscoveryHandle,
    context: &MemberContext,
    summary: &StateSummary,
    states: &[(String, LinkState)],
) {
    if states.iter().any(|(_, state)| *state == LinkState::Removed) {
        return context.local.push(Local::End(StopReason::Removed));
    }
    let hello = peers.hello();
    let StateSummary { discovery_state, members, .. } = *summary;
    let ours = ClusterSummary { cluster_id: context.identity.cluster.0, members, discovery_state };
    let mut voters = context.consensus.membership().voters;
    if voters.is_empty() {
        // This node has been admitted but has not received the Raft log yet.
        voters.extend(peers.contacts().iter().map(|one| one.raft_id));
    }
    let majority = voters.len() / 2 + 1;
    let (mut rival, mut target) = (None, None);
    for (address, key, theirs) in foreign_nodes(&hello, states) {
        let (Some(id), Some(discovery_state)) = (theirs.cluster, theirs.discovery_state) else {
            continue;
        };
        match decide_merge(
            &ours,
            &ClusterSummary { cluster_id: id.0, members: theirs.members, discovery_state },
        ) {
            MergeDecision::Stay => {}
            MergeDecision::Dissolve => target = Some(address),
            MergeDecision::Alert => rival = rival.or(Some(&theirs.name)),
        }
        // A cluster without user data can commit a `Dissolve` command, which moves all its nodes to
        // another cluster. This node might have missed that command. Suppose that some voters have
        // moved to another cluster, and the rest cannot form a quorum. In that case, assume that
        // this cluster has been dissolved. This node then joins the other cluster too.
        let was_member = peers.member(key).is_some_and(|raft_id| voters.remove(&raft_id));
        if was_member && voters.len() < majority && ours.discovery_state != DiscoveryState::InUse {
            return move_to(peers, context, address.clone()).await;
        }
    }
    note_second_cluster(discovery, rival);
    if let Some(into) = target.cloned() {
        let mut request = [0; 16];
        request.copy_from_slice(&peers.world().seed()[..16]);
        // The proposal to dissolve this cluster might fail. The node then proposes `Dissolve` again
        // after the next round of probes.
        context.commit(RequestId(request), Command::Dissolve { into, members }).await;
    }
}

fn note_second_cluster(discovery: &DiscoveryHandle, rival: Option<&String>) {
    let text = rival.map(|name| {
        format!(
            "discovery finds a second cluster, to which {name} belongs. Both have data, so they \
             stay apart. Give one of them another cluster.name, or empty its data folders"
        )
    });
    if discovery.advise(Problem::TwoClusters, text.clone())
        && let Some(text) = text
    {
        tracing::error!("{text}");
    }
}

/// Restarts this node so that it joins the cluster of `target`. The cluster that the node leaves
/// holds no user data. During the restart, the node archives its old storage.
pub(crate) async fn move_to(peers: &Peers, context: &MemberContext, target: String) {
    tracing::warn!(target, "this empty cluster ends: its nodes join another one");
    peers.begin_joining();
    Runtime::sleep(LINGER).await;
    let from = Some(context.identity.cluster);
    let intent = PendingChange::Join { target, from, to: None, admission: None }.encode();
    context.local.push(Local::End(
        match peers.world().write_state_file(StateFile::Intent, Some(&intent)) {
            Ok(()) => StopReason::Rejoin,
            Err(error) => StopReason::Failed(format!("cannot store the intent to join: {error}")),
        },
    ));
}

/// Warns if DNS discovery seems to return a load balancer instead of the nodes. The function
/// suspects a load balancer if DNS returns a single IP address and no known node has that address.
/// A Kubernetes service resolves to such a virtual address unless the service is headless.
async fn note_balanced(peers: &Peers, discovery: &DiscoveryHandle) {
    let responses = discovery.lookups();
    let mut hosts: BTreeSet<&str> = responses.addresses().iter().map(|one| one.host()).collect();
    let mut only =
        hosts.pop_first().filter(|_| hosts.is_empty() && discovery.kind() == Some("dns"));
    let others = peers.contacts().into_iter().map(|one| one.address).chain(peers.visitors());
    for address in [peers.hello().address].into_iter().chain(others) {
        let Some(host) = only else { break };
        let found = Runtime::timeout(RESOLVE_MAX, peers.world().resolve(&address)).await;
        let found = found.ok().and_then(Result::ok).unwrap_or_default();
        only = only.filter(|_| found.iter().all(|resolved| resolved.ip().to_string() != host));
    }
    let text = only.map(|host| {
        format!(
            "DNS gives the one address {host}, and no running node has it as its own. If the name \
             is a Kubernetes service, this service is not headless: give it `clusterIP: None`"
        )
    });
    if discovery.advise(Problem::Balanced, text.clone())
        && let Some(text) = text
    {
        tracing::warn!("{text}");
    }
}

/// Probes all discovered addresses immediately, and returns a report of the results.
pub(crate) async fn describe(peers: &Peers, discovery: &DiscoveryHandle) -> DiscoveryInfo {
    probe(peers, discovery).await;
    let mut info = discovery.info();
    let responsive = peers.responsive();
    let members = peers.contacts().into_iter().filter(|one| responsive.contains(&one.raft_id));
    info.live_nodes = members.map(|one| one.name).chain([peers.hello().name]).collect();
    info.live_nodes.sort();
    if info.enabled && info.error.is_none() && discovery.addresses().is_empty() {
        info.advice.push(format!("{} has no address, so new nodes find no cluster", info.source));
    }
    if info.enabled && is_apart(peers.world()) {
        info.enabled = false;
        info.advice.insert(0, IS_OFF.to_owned());
    }
    info
}

/// The outcome of the `discovery enable` command.
pub(crate) enum EnableOutcome {
    /// The command is complete. The fields are a short status, such as `done` or `ignored`, and a
    /// message for the operator.
    Done(&'static str, &'static str),
    /// The node must join the cluster of the node at this address. Joining re-enables discovery.
    Found(String),
}

/// Turns discovery back on after the node has left a cluster.
///
/// * Errors: discovery is not configured. The call also fails if this node is a single-node cluster
///   and finds no other cluster to join.
pub(crate) async fn enable(
    rpc: &PeerRpc,
    context: &MemberContext,
) -> Result<EnableOutcome, ApiError> {
    let (peers, discovery) = (&rpc.peers, &rpc.discovery);
    let refused = |why: &str| ApiError::Conflict(why.to_owned());
    if discovery.kind().is_none() {
        return Err(refused("cluster.discovery is off: set it and restart this node"));
    }
    if !is_apart(peers.world()) {
        return Ok(EnableOutcome::Done("ignored", "Discovery is enabled already."));
    }
    if context.with_state(summary_of).await.is_some_and(|summary| summary.members > 1) {
        let stored = peers.world().write_state_file(StateFile::Intent, None);
        stored.map_err(|error| refused(&format!("cannot store this decision: {error}")))?;
        return Ok(EnableOutcome::Done("done", "Discovery is enabled."));
    }
    let (ours, states) = (peers.hello(), probe(peers, discovery).await);
    let largest = foreign_nodes(&ours, &states).max_by_key(|(.., one)| (one.devices, one.members));
    let none = "discovery finds no cluster that this node could join: see `tern discovery status`";
    largest.map(|(address, ..)| EnableOutcome::Found(address.clone())).ok_or_else(|| refused(none))
}
