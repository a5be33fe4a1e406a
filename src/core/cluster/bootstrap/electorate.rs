//! Defines which nodes vote on creating a new cluster, and how many votes are needed.

use clock::Duration;
use sha2::{Digest as _, Sha256};

use super::SeedList;
use crate::identity::PeerAddress;

/// How long a node waits for a `Hello` from the remaining seed nodes after a majority of the seeds
/// have connected. With automatic discovery, a node waits for `HELLO_WAIT` after the expected
/// number of nodes (`cluster.expect`) have connected. The wait gives any additional nodes time to
/// connect.
pub const HELLO_WAIT: Duration = Duration::from_secs(1);
/// The time that a node waits for more peers if automatic discovery has found fewer nodes than
/// expected. A node also waits this long before it creates a single-node cluster, because it might
/// yet discover an existing cluster.
pub const DISCOVERY_WAIT: Duration = Duration::from_secs(5);

/// The set of nodes that are eligible to vote on creating a new cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Electorate {
    /// Only the nodes at the listed seed addresses are eligible to vote.
    Seeds(SeedList),
    /// Any discovered node is allowed to vote on creating the new cluster, unless the node already
    /// belongs to a cluster. All voters must have the same `cluster.expect` setting. The value is
    /// the expected number of nodes, from 1 to [`super::SEEDS_MAX`]. At most one cluster is
    /// created, regardless of which nodes discover each other. However, if the operator starts more
    /// than `cluster.expect` nodes, they might create several clusters.
    Expected(usize),
}

impl Electorate {
    /// Returns a hash of the seed list. With automatic discovery, there is no seed list, so the
    /// expected cluster size is hashed instead. Two nodes try to create a cluster together only if
    /// this function returns the same hash on both.
    pub fn hash(&self) -> [u8; 32] {
        match self {
            Self::Seeds(list) => list.hash(),
            Self::Expected(count) => Sha256::digest(format!("expected founders: {count}")).into(),
        }
    }

    /// Returns the number of votes needed to create a new cluster.
    ///
    /// * `present`: the number of available voters, that is, this node plus the voters that it is
    ///   connected to. With automatic discovery, creating a cluster needs votes from a majority of
    ///   the expected number of nodes. If more nodes are connected than expected
    ///   (`cluster.expect`), creating a cluster needs a majority of the connected nodes.
    pub fn majority(&self, present: usize) -> usize {
        match self {
            Self::Seeds(list) => list.majority(),
            Self::Expected(count) => present.max(*count) / 2 + 1,
        }
    }

    pub(super) fn admits(&self, address: &PeerAddress) -> bool {
        match self {
            Self::Seeds(list) => list.contains(address),
            Self::Expected(_) => true,
        }
    }

    /// Returns how long to wait for more nodes before starting a Paxos ballot, given the number of
    /// connected voters (`present`).
    pub(super) fn hello_wait(&self, present: usize) -> Duration {
        match self {
            Self::Seeds(list) if present == list.addresses().len() => Duration::ZERO,
            Self::Expected(count) if present < *count || present == 1 => DISCOVERY_WAIT,
            Self::Seeds(_) | Self::Expected(_) => HELLO_WAIT,
        }
    }
}
