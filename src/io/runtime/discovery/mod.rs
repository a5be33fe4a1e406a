//! Discovers the addresses of other nodes by querying DNS, etcd or Kubernetes, or by listening to a
//! multicast group.
//!
//! Each discovery mechanism (`Provider`) passes the addresses that it finds to the node through a
//! shared [`DiscoveryHandle`]. The code in this module makes no decisions about cluster membership.
//! [`cluster::discovery`] describes how a node uses the discovered addresses.

mod dns;
mod etcd;
mod fetch;
mod k8s;
mod mcast;

use std::time::Duration;

use cluster::discovery::{DiscoveryState, Lookup};
use cluster::identity::PeerAddress;
use host::membership::discovery::{Announcement, DiscoveryHandle};
use settings::discovery::{Discovery, Provider};

/// Interval between discovery queries while the node is not yet in a cluster. A node cannot serve
/// devices until it is in a cluster, so it polls frequently in order to discover its peers quickly.
const SEEKING_EVERY: Duration = Duration::from_secs(1);
/// How often a discovery provider checks whether the node has started accepting peer connections.
const NOTICE_CHECK_EVERY: Duration = Duration::from_millis(20);

/// Creates the state that discovery shares with the node.
pub(crate) fn board(discovery: &Discovery) -> DiscoveryHandle {
    let Some(kind) = discovery.kind else { return DiscoveryHandle::default() };
    let board = DiscoveryHandle::new(kind, discovery.source.clone());
    if !discovery.guesses.is_empty() {
        board.record_lookup(Ok(Lookup { addresses: discovery.guesses.clone(), blocker: None }));
    }
    board
}

/// Runs a provider and publishes its results to the node, until the future is dropped.
pub(crate) async fn run(provider: Provider, board: DiscoveryHandle) {
    match provider {
        Provider::Mcast(mcast) => mcast::run(&mcast, &board).await,
        Provider::Dns(dns) => dns::run(&dns, &board).await,
        Provider::Etcd(etcd) => etcd::run(&etcd, &board).await,
        Provider::K8s(k8s) => k8s::run(&k8s, &board).await,
    }
}

/// Waits until the node accepts peer connections, and returns the details that the node advertises
/// about itself.
async fn notice(board: &DiscoveryHandle) -> Announcement {
    loop {
        match board.announcement() {
            Some(notice) => return notice,
            None => tokio::time::sleep(NOTICE_CHECK_EVERY).await,
        }
    }
}

/// Sleeps until the next discovery query is due.
///
/// * `started`: when the previous discovery query started.
/// * `usual`: the time between discovery queries after the node has become a cluster member.
async fn pause(board: &DiscoveryHandle, started: tokio::time::Instant, usual: Duration) {
    let is_seeking = notice(board).await.discovery_state == DiscoveryState::Seeking;
    let pause = if is_seeking { usual.min(SEEKING_EVERY) } else { usual };
    tokio::time::sleep_until(started + pause).await;
}

/// Returns one peer address for each of the given ports on `host`. Returns an empty list if `host`
/// is not a valid host name or IP address.
fn addresses_of(host: &str, ports: &[u16]) -> Vec<PeerAddress> {
    let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    ports.iter().filter_map(|port| format!("{host}:{port}").parse().ok()).collect()
}
