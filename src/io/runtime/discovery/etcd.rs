//! Discovers nodes through keys in etcd, and uses etcd to choose the node that bootstraps the
//! cluster.
//!
//! | key below `PREFIX/CLUSTER/` | value | lifetime |
//! |---|---|---|
//! | `nodes/NAME` | the address of the node | the node's lease |
//! | `genesis` | `founding KEY NAME`, written only if the key is absent | the lease of that node |
//! | `genesis` | `founded` | for ever |
//!
//! If etcd loses its data, the cluster members write their keys again.

mod keys;

use std::time::Duration;

use cluster::discovery::{DiscoveryState, Lookup};
use host::membership::discovery::{Announcement, DiscoveryHandle};
use settings::discovery::Etcd;

use super::{notice, pause};
use crate::world::random_bytes;
use keys::{EtcdClient, Lifetime};

/// Interval at which a cluster member refreshes its etcd keys and reads the list of nodes. A new
/// node waits a while for existing members to appear before it creates a cluster (see
/// [`cluster::bootstrap::DISCOVERY_WAIT`]). Members must refresh their etcd keys at a shorter
/// interval than a new node waits. Even if etcd loses its data, the members then recreate their
/// keys in time for a new node to find them. The new node therefore joins the existing cluster
/// instead of creating a second one.
const ROUND_EVERY: Duration = Duration::from_secs(2);
/// The etcd key `genesis` is set to this value to show that the cluster already exists.
const BOOTSTRAPPED: &str = "founded";

pub(super) async fn run(etcd: &Etcd, board: &DiscoveryHandle) {
    // Each node picks a random etcd server at first, and keeps using that server until a
    // request fails.
    let mut keys = EtcdClient::new(etcd, usize::from(random_bytes()[0]));
    loop {
        let (own, started) = (notice(board).await, tokio::time::Instant::now());
        let mut failures = Vec::new();
        let found = loop {
            match round(etcd, &mut keys, &own).await {
                Ok(finding) => break Ok(finding),
                Err(why) => failures.push(format!("etcd at {}: {why}", keys.server())),
            }
            keys.change_server();
            if failures.len() == etcd.servers.len() {
                break Err(failures.join("; "));
            }
        };
        board.record_lookup(found);
        pause(board, started, ROUND_EVERY.min(etcd.node_ttl / 3)).await;
    }
}

/// Refreshes this node's registration in etcd, and reads the addresses of all registered nodes.
async fn round(
    etcd: &Etcd,
    keys: &mut EtcdClient<'_>,
    own: &Announcement,
) -> Result<Lookup, String> {
    let nodes = format!("{}nodes/", etcd.folder);
    let mut obstacle = None;
    // A node that has left its cluster stops refreshing its etcd keys, so they disappear when
    // its lease expires.
    if own.discovery_state != DiscoveryState::Apart {
        keys.keep_alive(&format!("{nodes}{}", own.name), &own.address).await?;
        if !own.is_joining {
            obstacle = claim_bootstrap(etcd, keys, own).await?;
        }
    }
    let listed = keys.list(&nodes).await?;
    let addresses = listed.iter().filter_map(|value| value.parse().ok()).collect();
    Ok(Lookup { addresses, blocker: obstacle })
}

/// Tries to create the etcd key `genesis`. Only the node that creates this key is allowed to
/// start a new cluster. If this node's cluster stores data or has more than one member, this
/// function permanently records in etcd that the cluster exists.
///
/// * Returns `None` if this node is allowed to create the cluster. Otherwise returns a message
///   that explains why not.
async fn claim_bootstrap(
    etcd: &Etcd,
    keys: &mut EtcdClient<'_>,
    own: &Announcement,
) -> Result<Option<String>, String> {
    let key = format!("{}genesis", etcd.folder);
    let claim = format!("founding {} {}", own.key, own.name);
    let value = keys.claim(&key, &claim).await?;
    if own.is_lasting && value != BOOTSTRAPPED {
        keys.put(&key, BOOTSTRAPPED, Lifetime::Ever).await?;
    }
    let founder = value.strip_prefix("founding ").and_then(|rest| rest.split_once(' '));
    Ok(match founder {
        _ if value == claim => None,
        Some((_, name)) => Some(format!("etcd says that {name:.255?} bootstraps the cluster")),
        None => Some(format!(
            "etcd says that this cluster exists, and no member answers. Start the members. If \
             all their data is gone for good, delete the key {key} in etcd"
        )),
    })
}
