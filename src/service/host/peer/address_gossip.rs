//! Helps members find each other after their network addresses have changed.
//!
//! * Whenever a member connects to a peer or an address changes, the member shares all known
//!   addresses with the other members.
//! * While any member is unreachable, this node also tries the addresses that are listed in this
//!   node's settings. If all nodes change their addresses at the same time, no node can reach a
//!   peer to report its new address. The nodes can then find each other only through the configured
//!   addresses.

use std::collections::BTreeMap;

use clock::Duration;
use futures_util::FutureExt as _;

use crate::env::runtime::{AsyncRuntime as _, Runtime, WatchReceiver, detach};
use crate::event_loop::message::{Fatal, StopReason};
use crate::membership::discovery::DiscoveryHandle;
use crate::peer::Peers;
use crate::peer::link::{Expected, HOST_IPS_MAX, Link, LinkState, NOT_TRIED};
use crate::peer::message::Notification;

/// How often a node checks whether it has new addresses to send to the other members.
const GOSSIP_INTERVAL: Duration = Duration::from_millis(500);
/// While a member is unreachable, the node retries the configured addresses. The pair holds the
/// initial and the maximum retry delay.
const SEARCH_EVERY: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(10));
/// How long to wait for responses after contacting the addresses in the settings.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// Starts this module's background tasks, which run until the node stops.
///
/// * `listed`: the peer addresses that are configured in this node's settings, or `None` if there
///   are none.
pub(crate) fn spawn(peers: &Peers, listed: Option<DiscoveryHandle>, fatal: Fatal) {
    let open = |work| detach(peers.clone().while_open(work));
    open(gossip(peers.clone()).boxed());
    if let Some(discovery) = listed {
        open(search(peers.clone(), discovery, fatal).boxed());
    }
}

/// Sends the known addresses to each member.
async fn gossip(peers: Peers) {
    // For each member, remember which version of the address list was last sent, and over which
    // connection.
    let mut sent: BTreeMap<u64, (u64, u64)> = BTreeMap::new();
    loop {
        peers.pause(GOSSIP_INTERVAL).await;
        let (edition, entries) = peers.addresses();
        for contact in peers.contacts() {
            let Some(link) = peers.link(contact.raft_id).filter(Link::is_up) else { continue };
            let now = (link.connection(), edition);
            if sent.get(&contact.raft_id) != Some(&now)
                && link.notify(&Notification::Addresses(entries.clone()))
            {
                sent.insert(contact.raft_id, now);
            }
        }
        sent.retain(|raft_id, _| peers.link(*raft_id).is_some());
    }
}

/// Periodically connects to the configured addresses for as long as any member is unreachable.
async fn search(peers: Peers, discovery: DiscoveryHandle, fatal: Fatal) {
    let mut pause = SEARCH_EVERY.0;
    loop {
        Runtime::sleep(pause).await;
        if peers.statuses().values().all(|state| state.responsive.is_some()) {
            pause = SEARCH_EVERY.0;
            continue;
        }
        if dial_all(&peers, &discovery).await {
            fatal.raise(StopReason::Removed);
        }
        pause = (pause * 2).min(SEARCH_EVERY.1);
    }
}

/// Connects to the addresses that come from the settings or from discovery. Each node that responds
/// reports its current address in the handshake.
///
/// * Returns true if any of the contacted nodes reports that this node was removed from the
///   cluster.
pub(crate) async fn dial_all(peers: &Peers, discovery: &DiscoveryHandle) -> bool {
    let own = peers.hello().address;
    let mut links = Vec::new();
    for seed in discovery.addresses().iter().filter(|seed| **seed != own) {
        // One host name can resolve to several nodes, so connect to each of its IP addresses.
        let found = Runtime::timeout(RESPONSE_TIMEOUT, peers.world().resolve(seed)).await;
        let entries = found.ok().and_then(Result::ok).unwrap_or_default();
        let entries = entries.into_iter().take(HOST_IPS_MAX).map(|ip| ip.to_string());
        links.extend(entries.map(|ip| Link::open(peers.clone(), ip, Expected::AnyMember)));
    }
    let responded = async {
        for link in &links {
            let mut state = link.watch();
            let _ = state.wait_until(|state| *state != LinkState::Down(NOT_TRIED.into())).await;
        }
    };
    let _ = Runtime::timeout(RESPONSE_TIMEOUT, responded).await;
    let removed = links.iter().any(Link::is_removed);
    links.iter().for_each(Link::close);
    removed
}
