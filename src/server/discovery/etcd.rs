//! Finds nodes by keys in etcd, and lets etcd choose the node that founds the cluster.
//!
//! | key below `PREFIX/CLUSTER/` | value | lifetime |
//! |---|---|---|
//! | `nodes/NAME` | the address of the node | the node's lease |
//! | `genesis` | `founding KEY NAME`, written only if the key is absent | the lease of that node |
//! | `genesis` | `founded` | for ever |
//!
//! Members write their keys again when etcd has lost them.

mod keys;

use std::time::Duration;

use cluster::discovery::{Finding, Posture};
use host::discovery::{Board, Notice};
use zeroize::Zeroizing;

use super::fetch::{Origin, Trust};
use super::{notice, pause};
use crate::world::draw;
use keys::{Keys, Lifetime};

/// Time between two rounds of a member. After etcd has lost its keys, a member must write them
/// again before a new node has waited for [`cluster::founding::LONG_SIGHT`].
const ROUND_EVERY: Duration = Duration::from_secs(2);
/// The value of the key `genesis` for a cluster that exists.
const FOUNDED: &str = "founded";

/// The settings `cluster.etcd.*`.
#[derive(Clone, Debug)]
pub(crate) struct Etcd {
    /// The servers of one etcd cluster; at least one.
    pub(crate) servers: Vec<Origin>,
    pub(crate) trust: Trust,
    /// The user's name and password.
    pub(crate) login: Option<(String, Zeroizing<String>)>,
    /// The prefix and the name of the cluster, with a slash after each.
    pub(crate) folder: String,
    /// Time after which etcd deletes the keys of a silent node.
    pub(crate) node_ttl: Duration,
    /// Whether to speak version 2 of etcd's API instead of version 3.
    pub(crate) is_v2: bool,
}

impl Etcd {
    pub(super) async fn run(&self, board: &Board) {
        // Nodes begin with different servers, and stay with a server while it works.
        let mut keys = Keys::new(self, usize::from(draw()[0]));
        loop {
            let (own, asked) = (notice(board).await, tokio::time::Instant::now());
            let mut failures = Vec::new();
            let found = loop {
                match self.round(&mut keys, &own).await {
                    Ok(finding) => break Ok(finding),
                    Err(why) => failures.push(format!("etcd at {}: {why}", keys.server())),
                }
                keys.change_server();
                if failures.len() == self.servers.len() {
                    break Err(failures.join("; "));
                }
            };
            board.post(found);
            pause(board, asked, ROUND_EVERY.min(self.node_ttl / 3)).await;
        }
    }

    /// Renews this node's keys, and reads those of all nodes.
    async fn round(&self, keys: &mut Keys<'_>, own: &Notice) -> Result<Finding, String> {
        let nodes = format!("{}nodes/", self.folder);
        let mut obstacle = None;
        // The keys of a node that has left its cluster end with its lease.
        if own.posture != Posture::Apart {
            keys.hold(&format!("{nodes}{}", own.name), &own.address).await?;
            obstacle = self.settle_genesis(keys, own).await?;
        }
        let listed = keys.list(&nodes).await?;
        let addresses = listed.iter().filter_map(|value| value.parse().ok()).collect();
        Ok(Finding { addresses, obstacle })
    }

    /// Claims the founding, or records that the cluster exists.
    ///
    /// * Returns the reason why this node must not found the cluster; `None` if it may.
    async fn settle_genesis(
        &self,
        keys: &mut Keys<'_>,
        own: &Notice,
    ) -> Result<Option<String>, String> {
        let key = format!("{}genesis", self.folder);
        let claim = format!("founding {} {}", own.key, own.name);
        let value = keys.claim(&key, &claim).await?;
        if own.is_lasting && value != FOUNDED {
            keys.put(&key, FOUNDED, Lifetime::Ever).await?;
        }
        let founder = value.strip_prefix("founding ").and_then(|rest| rest.split_once(' '));
        Ok(match founder {
            _ if value == claim => None,
            Some((_, name)) => Some(format!("etcd says that {name:.255?} founds the cluster")),
            None => Some(format!(
                "etcd says that this cluster exists, and no member answers. Start the members. If \
                 all their data is gone for good, delete the key {key} in etcd"
            )),
        })
    }
}
