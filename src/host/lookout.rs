//! Periodically probes the addresses found by discovery, for as long as the node runs.
//!
//! A member probes an address by connecting to it. Addresses of members that are already connected
//! are skipped. These connections let the node find members whose addresses have changed, and
//! advertise the cluster to new nodes. The connections also reveal whether the discovered nodes
//! have formed more than one cluster. When two clusters detect each other, [`cluster::discovery`]
//! decides whether one of them is dissolved.

use std::collections::BTreeSet;
use std::sync::Arc;

use clock::Duration;
use cluster::discovery::beacon::BeaconKey;
use cluster::discovery::{Meeting, Party, Posture, judge};
use cluster::identity::NodeKey;
use node::api::ApiError;
use node::api::wire::DiscoveryInfo;
use store::limits::DISSOLVE_LEVEL;
use store::{Command, RequestId, State};

use crate::desk::{FrontDesk, Office};
use crate::discovery::calls::{self, Calls, is_open_cluster};
use crate::discovery::{Board, Notice, Subject};
use crate::forming::intent_of;
use crate::identity::Intent;
use crate::message::local::{Ended, Local};
use crate::message::peer::Hello;
use crate::peer::Peers;
use crate::peer::link::{Line, Whom};
use crate::runtime::AsyncRuntime;
use crate::world::{Kept, World};

/// How often a node refreshes the details that it announces to other nodes.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The discovery loop probes the discovered addresses on every nth iteration, where n is this
/// constant.
const LOOKS_PER_SURVEY: u32 = 8;
/// How long a member keeps running after its cluster has been dissolved, so that the other members
/// also learn of the dissolution.
const LINGER: Duration = Duration::from_secs(1);
/// Timeout for resolving a host name to IP addresses.
const RESOLVE_MAX: Duration = Duration::from_secs(2);
/// Tells the operator that this node has left a cluster and has therefore disabled discovery.
const IS_OFF: &str = "this node has left a cluster, so it does not look for other nodes; `tern \
                      discovery enable` lets it join the cluster that discovery finds";

/// A summary of the replicated state, for use by discovery.
struct Content {
    posture: Posture,
    members: u32,
    can_dissolve: bool,
    is_dissolved: bool,
}

fn content_of(state: &State) -> Content {
    let posture = match state.cluster() {
        None => Posture::Seeking,
        Some(_) if state.holdings().is_empty() => Posture::Empty,
        Some(_) => Posture::InUse,
    };
    Content {
        posture,
        members: u32::try_from(state.live_members().count()).unwrap_or(u32::MAX),
        can_dissolve: state.feature_level() >= DISSOLVE_LEVEL,
        is_dissolved: state.dissolved_into().is_some(),
    }
}

/// Returns whether the node has left a cluster. Leaving a cluster turns discovery off.
pub(crate) fn is_apart<W: World>(world: &W) -> bool {
    matches!(intent_of(world), Ok(Some(Intent::Alone | Intent::Standalone)))
}

/// Looks for other nodes until this node stops.
pub(crate) async fn watch<W: World>(desk: Arc<FrontDesk<W>>) {
    let (peers, board) = (&desk.peers, &desk.board);
    for look in (0..LOOKS_PER_SURVEY).rev().cycle() {
        let office = desk.office.get();
        let content = match office {
            Some(office) => office.look(content_of).await,
            None => None,
        };
        announce(peers, board, content.as_ref());
        if look == 0 {
            note_balanced(peers, board).await;
        }
        if let (Some(office), Some(content)) = (office, content) {
            // `vacancy::watch` moves the node.
            if content.is_dissolved {
                return;
            }
            if look == 0 && !is_apart(peers.world()) {
                let lines = survey(peers, board).await;
                meet(peers, board, office, &content, &lines).await;
            }
        }
        W::Runtime::sleep(LOOK_EVERY).await;
    }
}

/// Refreshes this node's description of itself. Peer handshakes (`Hello`) and discovery
/// announcements both carry the description.
fn announce<W: World>(peers: &Peers<W>, board: &Board, content: Option<&Content>) {
    let posture = match content {
        _ if is_apart(peers.world()) => Posture::Apart,
        Some(content) => content.posture,
        None => Posture::Seeking,
    };
    peers.introduce(|hello| hello.posture = Some(posture));
    let Hello { name, address, .. } = peers.hello();
    let has_others = content.is_some_and(|content| content.members > 1);
    let is_lasting = posture == Posture::InUse || posture == Posture::Empty && has_others;
    let beacon_key = BeaconKey::new(peers.cookies().current.expose());
    board.announce(Notice { key: peers.key(), name, address, posture, is_lasting, beacon_key });
}

/// Tries to connect to every discovered address, and returns the state of each connection. Nodes
/// that have recently connected to this node are probed too. If a working link to a member already
/// exists, this function reports that link instead of opening a new one.
async fn survey<W: World>(peers: &Peers<W>, board: &Board) -> Vec<(String, Line)> {
    let (ours, listed) = (peers.hello(), board.addresses());
    let mut wanted: BTreeSet<String> = listed.iter().cloned().chain(peers.visitors()).collect();
    wanted.remove(&ours.address);
    let mut lines = Vec::new();
    for contact in peers.contacts() {
        if let Some(link) = peers.link(contact.raft_id).filter(|link| link.is_lively())
            && let Line::Up { key, hello } = link.now()
            && wanted.remove(&hello.address)
        {
            // If the connection was opened before the peer joined this cluster, the peer's `Hello`
            // lacks the cluster id. Fill in the cluster id, so that later checks recognise the peer
            // as a member.
            let hello = Arc::new(Hello { cluster: ours.cluster, ..(*hello).clone() });
            lines.push((hello.address.clone(), Line::Up { key, hello }));
        }
    }
    let calls = Calls::open(peers, &Vec::from_iter(wanted), Whom::Guessed);
    calls.tried().await;
    lines.extend(calls.lines());
    board.report(calls::attempts(&ours, &listed, &lines));
    lines
}

/// Filters the connections in `lines`, and returns the peers that belong to other clusters. Each
/// node is returned with the address at which it responded.
fn strangers<'a>(
    ours: &'a Hello,
    lines: &'a [(String, Line)],
) -> impl Iterator<Item = (&'a String, NodeKey, &'a Hello)> {
    lines.iter().filter_map(|(address, line)| match line {
        Line::Up { key, hello } if is_open_cluster(hello) && hello.cluster != ours.cluster => {
            Some((address, *key, &**hello))
        }
        Line::Up { .. } | Line::Down(_) | Line::Removed => None,
    })
}

/// Handles the case in which discovery finds a second cluster. This node might warn the operator.
/// If this node's cluster holds no user data, the node might propose to dissolve it, so that the
/// two clusters can merge. The node might also restart in order to join the second cluster.
async fn meet<W: World>(
    peers: &Peers<W>,
    board: &Board,
    office: &Office<W>,
    content: &Content,
    lines: &[(String, Line)],
) {
    if lines.iter().any(|(_, line)| *line == Line::Removed) {
        return office.local.push(Local::End(Ended::Removed));
    }
    let hello = peers.hello();
    let Content { posture, members, .. } = *content;
    let ours = Party { cluster_id: office.identity.cluster.0, members, posture };
    let mut voters = office.consensus.composition().voters;
    if voters.is_empty() {
        // This node has been admitted but has not received the Raft log yet.
        voters.extend(peers.contacts().iter().map(|one| one.raft_id));
    }
    let majority = voters.len() / 2 + 1;
    let (mut rival, mut target) = (None, None);
    for (address, key, theirs) in strangers(&hello, lines) {
        let (Some(id), Some(posture)) = (theirs.cluster, theirs.posture) else { continue };
        match judge(&ours, &Party { cluster_id: id.0, members: theirs.members, posture }) {
            Meeting::Stay => {}
            Meeting::Dissolve => target = Some(address),
            Meeting::Alert => rival = rival.or(Some(&theirs.name)),
        }
        // A cluster without user data can commit a `Dissolve` command, which moves all its nodes to
        // another cluster. This node might have missed that command. Suppose that some voters have
        // moved to another cluster, and the rest cannot form a quorum. In that case, assume that
        // this cluster has been dissolved. This node then joins the other cluster too.
        let was_member = peers.member(key).is_some_and(|raft_id| voters.remove(&raft_id));
        if was_member && voters.len() < majority && ours.posture != Posture::InUse {
            return move_to(peers, office, address.clone()).await;
        }
    }
    note_rival(board, rival);
    if let Some(into) = target.filter(|_| content.can_dissolve).cloned() {
        let mut request = [0; 16];
        request.copy_from_slice(&peers.world().seed()[..16]);
        // The proposal to dissolve this cluster might fail. The node then proposes `Dissolve` again
        // after the next round of probes.
        office.decide(RequestId(request), Command::Dissolve { into, members }).await;
    }
}

fn note_rival(board: &Board, rival: Option<&String>) {
    let text = rival.map(|name| {
        format!(
            "discovery finds a second cluster, to which {name} belongs. Both have data, so they \
             stay apart. Give one of them another cluster.name, or empty its data folders"
        )
    });
    if board.advise(Subject::TwoClusters, text.clone())
        && let Some(text) = text
    {
        tracing::error!("{text}");
    }
}

/// Restarts this node so that it joins the cluster of `target`. The cluster that the node leaves
/// holds no user data. During the restart, the node archives its old storage.
pub(crate) async fn move_to<W: World>(peers: &Peers<W>, office: &Office<W>, target: String) {
    tracing::warn!(target, "this empty cluster ends: its nodes join another one");
    peers.begin_joining();
    W::Runtime::sleep(LINGER).await;
    let from = Some(office.identity.cluster);
    let intent = Intent::Join { target, from, to: None, granted: None }.encode();
    office.local.push(Local::End(match peers.world().keep(Kept::Intent, Some(&intent)) {
        Ok(()) => Ended::Rejoin,
        Err(error) => Ended::Failed(format!("cannot store the intent to join: {error}")),
    }));
}

/// Warns if DNS discovery seems to return a load balancer instead of the nodes. The function
/// suspects a load balancer if DNS returns a single IP address and no known node has that address.
/// A Kubernetes service resolves to such a virtual address unless the service is headless.
async fn note_balanced<W: World>(peers: &Peers<W>, board: &Board) {
    let answers = board.answers();
    let mut hosts: BTreeSet<&str> = answers.addresses().iter().map(|one| one.host()).collect();
    let mut only = hosts.pop_first().filter(|_| hosts.is_empty() && board.kind() == Some("dns"));
    let others = peers.contacts().into_iter().map(|one| one.address).chain(peers.visitors());
    for address in [peers.hello().address].into_iter().chain(others) {
        let Some(host) = only else { break };
        let found = W::Runtime::timeout(RESOLVE_MAX, peers.world().resolve(&address)).await;
        let found = found.ok().and_then(Result::ok).unwrap_or_default();
        only = only.filter(|_| found.iter().all(|place| place.ip().to_string() != host));
    }
    let text = only.map(|host| {
        format!(
            "DNS gives the one address {host}, and no running node has it as its own. If the name \
             is a Kubernetes service, this service is not headless: give it `clusterIP: None`"
        )
    });
    if board.advise(Subject::Balanced, text.clone())
        && let Some(text) = text
    {
        tracing::warn!("{text}");
    }
}

/// Probes all discovered addresses immediately, and returns a report of the results.
pub(crate) async fn describe<W: World>(peers: &Peers<W>, board: &Board) -> DiscoveryInfo {
    survey(peers, board).await;
    let mut info = board.info();
    let lively = peers.lively();
    let members = peers.contacts().into_iter().filter(|one| lively.contains(&one.raft_id));
    info.live_nodes = members.map(|one| one.name).chain([peers.hello().name]).collect();
    info.live_nodes.sort();
    if info.enabled && info.error.is_none() && board.addresses().is_empty() {
        info.advice.push(format!("{} has no address, so new nodes find no cluster", info.source));
    }
    if info.enabled && is_apart(peers.world()) {
        info.enabled = false;
        info.advice.insert(0, IS_OFF.to_owned());
    }
    info
}

/// The outcome of the `discovery enable` command.
pub(crate) enum Enabled {
    /// The command is complete. The fields are a short status, such as `done` or `ignored`, and a
    /// message for the operator.
    Answer(&'static str, &'static str),
    /// The node must join the cluster of the node at this address. Joining re-enables discovery.
    Found(String),
}

/// Turns discovery back on after the node has left a cluster.
///
/// * Errors: discovery is not configured. The call also fails if this node is a single-node cluster
///   and finds no other cluster to join.
pub(crate) async fn enable<W: World>(
    desk: &FrontDesk<W>,
    office: &Office<W>,
) -> Result<Enabled, ApiError> {
    let (peers, board) = (&desk.peers, &desk.board);
    let refused = |why: &str| ApiError::Conflict(why.to_owned());
    if board.kind().is_none() {
        return Err(refused("cluster.discovery is off: set it and restart this node"));
    }
    if !is_apart(peers.world()) {
        return Ok(Enabled::Answer("ignored", "Discovery is enabled already."));
    }
    if office.look(content_of).await.is_some_and(|content| content.members > 1) {
        let kept = peers.world().keep(Kept::Intent, None);
        kept.map_err(|error| refused(&format!("cannot store this decision: {error}")))?;
        return Ok(Enabled::Answer("done", "Discovery is enabled."));
    }
    let (ours, lines) = (peers.hello(), survey(peers, board).await);
    let largest = strangers(&ours, &lines).max_by_key(|(.., one)| (one.devices, one.members));
    let none = "discovery finds no cluster that this node could join: see `tern discovery status`";
    largest.map(|(address, ..)| Enabled::Found(address.clone())).ok_or_else(|| refused(none))
}
