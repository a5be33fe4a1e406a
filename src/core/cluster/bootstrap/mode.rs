//! How a node without stored data gets a cluster, and who then votes on founding it.

use planted_bugs::Bug;

use super::{Electorate, SeedList};
use crate::identity::PeerAddress;

/// The ways in which a node with empty storage can become a cluster member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapMode {
    /// The node creates a new single-node cluster.
    Alone,
    /// The node creates a cluster together with the nodes at these addresses. If one of the seed
    /// nodes already belongs to a cluster, this node joins that cluster instead.
    Seeds(Vec<PeerAddress>),
    /// The node asks the nodes at these addresses for admission, in order, until one of them admits
    /// it to a cluster.
    Join(Vec<PeerAddress>),
    /// The node uses automatic discovery to find other nodes. It joins their cluster, or creates
    /// a cluster with them if none exists yet.
    Discover {
        /// The expected number of nodes in the initial cluster, from 1 to 9. Creating the cluster
        /// requires a majority of the expected nodes.
        expect: usize,
    },
}

impl BootstrapMode {
    /// Returns the addresses that the settings list.
    pub fn listed(&self) -> &[PeerAddress] {
        match self {
            Self::Seeds(all) | Self::Join(all) => all,
            Self::Alone | Self::Discover { .. } => &[],
        }
    }

    /// Returns the nodes that vote on creating a new cluster, or `None` if this node takes part in
    /// no such vote.
    pub fn electorate(&self) -> Option<Electorate> {
        match self {
            Self::Alone | Self::Join(_) => None,
            Self::Seeds(seeds) => SeedList::new(seeds.clone()).ok().map(Electorate::Seeds),
            Self::Discover { .. } if planted_bugs::planted(Bug::BootstrapWithoutMajority) => {
                Some(Electorate::Expected(1))
            }
            Self::Discover { expect } => Some(Electorate::Expected(*expect)),
        }
    }

    /// Returns a hash of the settings for creating a cluster. Nodes compare their hashes to check
    /// that their settings match. Returns `None` for `Alone` and `Join`, because in those modes the
    /// node does not create a cluster together with other nodes.
    pub fn seeds_hash(&self) -> Option<[u8; 32]> {
        self.electorate().map(|electorate| electorate.hash())
    }
}
