//! The seed list, which contains the addresses of the nodes that vote on creating a new cluster.

use sha2::{Digest as _, Sha256};

use crate::identity::PeerAddress;

/// Maximum number of seed nodes. The number of seeds is kept small because seeds become Raft
/// voters, and all voters must connect to each other.
pub const SEEDS_MAX: usize = 9;

/// The reasons why a list of addresses is not a valid seed list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SeedListError {
    /// The seed list is empty.
    #[error("the seed list is empty: a node that shall be alone lists its own address")]
    Empty,
    /// The seed list has more than [`SEEDS_MAX`] addresses.
    #[error("the seed list has {0} addresses, at most {SEEDS_MAX} are taken; others just join")]
    TooMany(usize),
}

/// The addresses of all seed nodes, sorted and deduplicated. Two seed lists that contain the same
/// addresses compare equal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeedList(Vec<PeerAddress>);

impl SeedList {
    /// Creates a seed list from the configured addresses. The order of the addresses does not
    /// matter.
    pub fn new(mut addresses: Vec<PeerAddress>) -> Result<Self, SeedListError> {
        addresses.sort();
        addresses.dedup();
        match addresses.len() {
            0 => Err(SeedListError::Empty),
            len if len > SEEDS_MAX => Err(SeedListError::TooMany(len)),
            _ => Ok(Self(addresses)),
        }
    }

    /// Returns the addresses of all seed nodes, in sorted order.
    pub fn addresses(&self) -> &[PeerAddress] {
        &self.0
    }

    /// Returns the number of seed nodes that form a majority. The majority is computed over all
    /// configured seed nodes, including any that are offline.
    pub fn majority(&self) -> usize {
        self.0.len() / 2 + 1
    }

    /// Returns whether the seed list contains this address.
    pub fn contains(&self, address: &PeerAddress) -> bool {
        self.0.binary_search(address).is_ok()
    }

    /// The hash of the seed list. Two nodes run Paxos together only if they have the same seed
    /// list, which they check by comparing hashes.
    pub fn hash(&self) -> [u8; 32] {
        let mut hash = Sha256::new();
        hash.update(b"tern seeds 1\n");
        for address in &self.0 {
            hash.update(format!("{address}\n"));
        }
        hash.finalize().into()
    }
}
