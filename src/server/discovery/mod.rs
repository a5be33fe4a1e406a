//! Asks DNS, etcd or Kubernetes for the addresses of other nodes, or listens to a multicast group.
//!
//! Each source posts its answers to the node's [`Board`], and decides nothing about members.
//! [`cluster::discovery`] says what a node makes of the answers.

pub(crate) mod dns;
pub(crate) mod etcd;
pub(crate) mod fetch;
pub(crate) mod k8s;
pub(crate) mod mcast;

use std::time::Duration;

use cluster::discovery::Posture;
use cluster::identity::PeerAddress;
use host::discovery::{Board, Notice};

/// Time between two questions of a node without a cluster. Such a node serves no device yet.
const SEEKING_EVERY: Duration = Duration::from_secs(1);
/// How often a source checks whether its node has begun to listen for other nodes.
const NOTICE_LOOK: Duration = Duration::from_millis(20);

/// A source of addresses that can change, with its settings.
#[derive(Clone, Debug)]
pub(crate) enum Provider {
    Mcast(mcast::Mcast),
    Dns(dns::Dns),
    Etcd(etcd::Etcd),
    K8s(k8s::K8s),
}

/// How a node finds other nodes. The default value is for a node without discovery.
#[derive(Clone, Debug, Default)]
pub struct Discovery {
    pub(crate) board: Board,
    pub(crate) provider: Option<Provider>,
}

impl Discovery {
    /// Posts the answers of the source until the future is dropped.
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

/// Waits until the node listens for other nodes, and returns what it announces.
async fn notice(board: &Board) -> Notice {
    loop {
        match board.notice() {
            Some(notice) => return notice,
            None => tokio::time::sleep(NOTICE_LOOK).await,
        }
    }
}

/// Waits for the time of the next question.
///
/// * `asked`: when the last question was asked.
/// * `usual`: the time between two questions of a member.
async fn pause(board: &Board, asked: tokio::time::Instant, usual: Duration) {
    let is_seeking = notice(board).await.posture == Posture::Seeking;
    let pause = if is_seeking { usual.min(SEEKING_EVERY) } else { usual };
    tokio::time::sleep_until(asked + pause).await;
}

/// Returns the addresses of a host at these ports. A text that is no host has no address.
fn addresses_of(host: &str, ports: &[u16]) -> Vec<PeerAddress> {
    let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    ports.iter().filter_map(|port| format!("{host}:{port}").parse().ok()).collect()
}
