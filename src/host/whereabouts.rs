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

use crate::discovery::Board;
use crate::message::local::{Ended, Fatal};
use crate::message::peer::Tell;
use crate::peer::Peers;
use crate::peer::link::{HOST_PLACES_MAX, Line, Link, NOT_TRIED, Whom};
use crate::runtime::{AsyncRuntime, WatchReceiver, detach};
use crate::world::World;

/// How often a node checks whether it has new addresses to send to the other members.
const TELL_EVERY: Duration = Duration::from_millis(500);
/// While a member is unreachable, the node retries the configured addresses. The pair holds the
/// initial and the maximum retry delay.
const SEARCH_EVERY: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(10));
/// How long to wait for responses after contacting the addresses in the settings.
const ANSWER_MAX: Duration = Duration::from_secs(3);

/// Starts this module's background tasks, which run until the node stops.
///
/// * `listed`: the peer addresses that are configured in this node's settings, or `None` if there
///   are none.
pub(crate) fn spawn<W: World>(peers: &Peers<W>, listed: Option<Board>, fatal: Fatal<W::Runtime>) {
    let open = |work| detach::<W::Runtime>(peers.clone().while_open(work));
    open(tell(peers.clone()).boxed());
    if let Some(board) = listed {
        open(search(peers.clone(), board, fatal).boxed());
    }
}

/// Sends the known addresses to each member.
async fn tell<W: World>(peers: Peers<W>) {
    // For each member, remember which version of the address list was last sent, and over which
    // connection.
    let mut told: BTreeMap<u64, (u64, u64)> = BTreeMap::new();
    loop {
        W::Runtime::sleep(TELL_EVERY).await;
        let (edition, places) = peers.places();
        for contact in peers.contacts() {
            let Some(link) = peers.link(contact.raft_id).filter(Link::is_up) else { continue };
            let now = (link.connection(), edition);
            if told.get(&contact.raft_id) != Some(&now) && link.tell(&Tell::Places(places.clone()))
            {
                told.insert(contact.raft_id, now);
            }
        }
        told.retain(|raft_id, _| peers.link(*raft_id).is_some());
    }
}

/// Periodically connects to the configured addresses for as long as any member is unreachable.
async fn search<W: World>(peers: Peers<W>, board: Board, fatal: Fatal<W::Runtime>) {
    let mut pause = SEARCH_EVERY.0;
    loop {
        W::Runtime::sleep(pause).await;
        if peers.lines().values().all(|line| line.lively.is_some()) {
            pause = SEARCH_EVERY.0;
            continue;
        }
        if ask(&peers, &board).await {
            fatal.raise(Ended::Removed);
        }
        pause = (pause * 2).min(SEARCH_EVERY.1);
    }
}

/// Connects to the addresses that come from the settings or from discovery. Each node that responds
/// reports its current address in the handshake.
///
/// * Returns true if any of the contacted nodes reports that this node was removed from the
///   cluster.
pub(crate) async fn ask<W: World>(peers: &Peers<W>, board: &Board) -> bool {
    let own = peers.hello().address;
    let mut links = Vec::new();
    for seed in board.addresses().iter().filter(|seed| **seed != own) {
        // One host name can resolve to several nodes, so connect to each of its IP addresses.
        let found = W::Runtime::timeout(ANSWER_MAX, peers.world().resolve(seed)).await;
        let places = found.ok().and_then(Result::ok).unwrap_or_default();
        let places = places.into_iter().take(HOST_PLACES_MAX).map(|place| place.to_string());
        links.extend(places.map(|place| Link::open(peers.clone(), place, Whom::Fellow)));
    }
    let answered = async {
        for link in &links {
            let mut line = link.line();
            let _ = line.wait_until(|line| *line != Line::Down(NOT_TRIED.into())).await;
        }
    };
    let _ = W::Runtime::timeout(ANSWER_MAX, answered).await;
    let removed = links.iter().any(Link::is_removed);
    links.iter().for_each(Link::close);
    removed
}
