//! Says which nodes vote when a cluster is founded, and how many votes are needed.

use clock::Duration;
use sha2::{Digest as _, Sha256};

use super::SeedList;
use crate::identity::PeerAddress;

/// Time for which a majority of the seeds waits for the Hello of the other seeds. Nodes that were
/// found by discovery wait this long even if all expected nodes are there, because more may come.
pub const SIGHT: Duration = Duration::from_secs(1);
/// Time for which nodes that were found by discovery wait for expected nodes that are missing. A
/// node that is alone also waits this long, so that an existing cluster can find it.
pub const LONG_SIGHT: Duration = Duration::from_secs(5);

/// The nodes that can vote when a cluster is founded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Electorate {
    /// The nodes at these addresses.
    Seeds(SeedList),
    /// Any nodes without a cluster that expect this number of nodes, from 1 to
    /// [`super::SEEDS_MAX`]. If no more nodes than that start, they found one cluster at most,
    /// whichever of them find each other.
    Expected(usize),
}

impl Electorate {
    /// The hash that nodes compare, because only nodes with the same electorate vote together.
    pub fn hash(&self) -> [u8; 32] {
        match self {
            Self::Seeds(list) => list.hash(),
            Self::Expected(count) => Sha256::digest(format!("expected founders: {count}")).into(),
        }
    }

    /// Number of votes that found a cluster.
    ///
    /// * `present`: number of voting nodes that this node sees, itself included. If there are more
    ///   nodes than expected, a majority of them is needed.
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

    /// How long `present` nodes wait for further nodes before they open a ballot.
    pub(super) fn sight(&self, present: usize) -> Duration {
        match self {
            Self::Seeds(list) if present == list.addresses().len() => Duration::ZERO,
            Self::Expected(count) if present < *count || present == 1 => LONG_SIGHT,
            Self::Seeds(_) | Self::Expected(_) => SIGHT,
        }
    }
}
