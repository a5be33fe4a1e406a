//! Discovers the addresses of other nodes by querying DNS, etcd or Kubernetes, or by listening to a
//! multicast group.
//!
//! Each discovery mechanism (`Provider`) passes the addresses that it finds to the node through a
//! shared [`DiscoveryHandle`]. The code in this module makes no decisions about cluster membership.
//! [`cluster::discovery`] describes how a node uses the discovered addresses.

pub(crate) mod dns;
pub(crate) mod etcd;
pub(crate) mod fetch;
pub(crate) mod k8s;
pub(crate) mod mcast;

use std::time::Duration;

use cluster::discovery::DiscoveryState;
use cluster::identity::PeerAddress;
use host::membership::discovery::{Announcement, DiscoveryHandle};

/// Interval between discovery queries while the node is not yet in a cluster. A node cannot serve
/// devices until it is in a cluster, so it polls frequently in order to discover its peers quickly.
const SEEKING_EVERY: Duration = Duration::from_secs(1);
/// How often a discovery provider checks whether the node has started accepting peer connections.
const NOTICE_CHECK_EVERY: Duration = Duration::from_millis(20);

/// A dynamic discovery mechanism (multicast, DNS, etcd or Kubernetes) and its settings.
#[derive(Clone, Debug)]
pub(crate) enum Provider {
    Mcast(mcast::Mcast),
    Dns(dns::Dns),
    Etcd(etcd::Etcd),
    K8s(k8s::K8s),
}

/// The mechanism that a node uses to discover other nodes. The default value disables discovery.
#[derive(Clone, Debug, Default)]
pub struct Discovery {
    pub(crate) board: DiscoveryHandle,
    pub(crate) provider: Option<Provider>,
}

impl Discovery {
    /// Runs the configured discovery provider and publishes its results to the node, until the
    /// future is dropped.
    pub(crate) async fn run(self) {
        match self.provider {
            None => {}
            Some(Provider::Mcast(mcast)) => mcast.run(&self.board).await,
            Some(Provider::Dns(dns)) => dns.run(&self.board).await,
            Some(Provider::Etcd(etcd)) => etcd.run(&self.board).await,
            Some(Provider::K8s(k8s)) => k8s.run(&self.board).await,
        }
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
