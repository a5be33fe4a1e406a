//! Manages the connections that a node opens to candidate addresses while it searches for other
//! nodes. The identity of the node at each address is not known in advance.

use clock::Duration;
use cluster::discovery::DiscoveryState;
use cluster::identity::NodeKey;
use reports::DiscoveryAttempt;

use crate::env::runtime::{AsyncRuntime as _, Runtime, WatchReceiver};
use crate::peer::link::{Expected, Link, LinkState, NOT_TRIED};
use crate::peer::message::Hello;
use crate::peer::{Peers, SAME_NODE};

/// How long to wait for the nodes at a list of addresses to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// A list of peer links with their addresses, in the order in which the links were opened. Dropping
/// this value closes all of its links.
pub(crate) struct CandidateLinks {
    peers: Peers,
    links: Vec<(String, Link)>,
}

impl Drop for CandidateLinks {
    fn drop(&mut self) {
        self.links.iter().for_each(|(_, link)| link.close());
    }
}

impl CandidateLinks {
    /// Opens a link to each address.
    pub(crate) fn open(peers: &Peers, addresses: &[String], expected: Expected) -> Self {
        let open = |one: &String| (one.clone(), Link::open(peers.clone(), one.clone(), expected));
        Self { peers: peers.clone(), links: addresses.iter().map(open).collect() }
    }

    /// Opens a link to each entry of `addresses` that does not have a link yet. If an address is no
    /// longer in `addresses`, its peer link is removed, unless the link is currently connected.
    pub(crate) fn follow(&mut self, addresses: &[String]) {
        self.retain(|address, state| {
            matches!(state, LinkState::Up { .. }) || addresses.contains(address)
        });
        let own = self.peers.hello().address;
        for address in addresses.iter().filter(|address| **address != own) {
            if self.links.iter().all(|(known, _)| known != address) {
                let link = Link::open(self.peers.clone(), address.clone(), Expected::Guessed);
                self.links.push((address.clone(), link));
            }
        }
    }

    /// Closes the links for which `keep` returns false.
    pub(crate) fn retain(&mut self, keep: impl Fn(&String, &LinkState) -> bool) {
        self.links.retain(|(address, link)| {
            let stays = keep(address, &link.state());
            if !stays {
                link.close();
            }
            stays
        });
    }

    pub(crate) fn links(&self) -> impl Iterator<Item = &Link> {
        self.links.iter().map(|(_, link)| link)
    }

    /// Returns each address with the current state of its link.
    pub(crate) fn states(&self) -> Vec<(String, LinkState)> {
        self.links.iter().map(|(address, link)| (address.clone(), link.state())).collect()
    }

    /// Returns an open outgoing connection to the peer `node`, if there is one.
    pub(crate) fn to(&self, node: NodeKey) -> Option<&Link> {
        let leads_there =
            |state: &LinkState| matches!(state, LinkState::Up { key, .. } if *key == node);
        self.links().find(|link| leads_there(&link.state()))
    }

    /// Waits until every link has made at least one connection attempt, or until
    /// [`RESPONSE_TIMEOUT`] has elapsed.
    pub(crate) async fn tried(&self) {
        let tried = async {
            for link in self.links() {
                let _ = link.watch().wait_until(is_tried).await;
            }
        };
        let _ = Runtime::timeout(RESPONSE_TIMEOUT, tried).await;
    }
}

/// Returns whether a link has made at least one connection attempt.
pub(crate) fn is_tried(state: &LinkState) -> bool {
    !matches!(state, LinkState::Down(why) if &**why == NOT_TRIED)
}

/// Returns whether the sender of `hello` belongs to a cluster that new nodes are allowed to join.
pub(crate) fn is_open_cluster(hello: &Hello) -> bool {
    hello.cluster.is_some()
        && !hello.joining
        && hello.discovery_state != Some(DiscoveryState::Apart)
}

/// Describes the state of a link for an operator.
///
/// * `ours`: the greeting that this node sends to its peers.
pub(crate) fn attempt(ours: &Hello, address: &str, state: &LinkState) -> DiscoveryAttempt {
    let (name, result) = match state {
        LinkState::Up { hello, .. } => {
            let result = match hello.cluster {
                None => "no cluster yet",
                same if same == ours.cluster => "member",
                Some(_) if hello.discovery_state == Some(DiscoveryState::Apart) => {
                    "has left its cluster"
                }
                Some(_) if ours.cluster.is_none() => "member of a cluster",
                Some(_) => "member of another cluster",
            };
            (Some(hello.name.clone()), result)
        }
        LinkState::Down(why) if why.ends_with(SAME_NODE) => (Some(ours.name.clone()), "this node"),
        LinkState::Down(why) if is_tried(state) => {
            (None, why.strip_prefix(&format!("{address}: ")).unwrap_or(why))
        }
        LinkState::Down(_) => (None, "no answer yet"),
        LinkState::Removed => (None, "it says that this node was removed"),
    };
    let (address, result) = (address.to_owned(), result.to_owned());
    DiscoveryAttempt { address, live: name.is_some(), name, result }
}

/// Describes the state of every link for an operator, with one report per address. If discovery
/// found this node's own address (it is in `listed`), that address gets a report too.
pub(crate) fn attempts(
    ours: &Hello,
    listed: &[String],
    states: &[(String, LinkState)],
) -> Vec<DiscoveryAttempt> {
    let own = (ours.address.clone(), LinkState::Down(SAME_NODE.into()));
    let own = listed.contains(&own.0).then_some(&own);
    let all = own.into_iter().chain(states);
    let mut all: Vec<_> = all.map(|(address, state)| attempt(ours, address, state)).collect();
    all.sort_by(|a, b| a.address.cmp(&b.address));
    all.dedup_by(|a, b| a.address == b.address);
    all
}
