//! The mistakes in the settings that nodes notice when they found a cluster.

use crate::identity::{NodeKey, PeerAddress};

/// A warning for the operator about the founding of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Warning {
    /// This node's address is not in its seed list.
    #[error(
        "{0} is not in the seed list: this node waits for the others to found a cluster; write \
         the address in the list exactly as `cluster.address` has it if it shall vote"
    )]
    NotASeed(PeerAddress),
    /// A peer has a different seed list than this node.
    #[error("{name} ({key:?}) has another seed list and cannot vote: give all nodes one list")]
    OtherSeeds {
        /// The key of the peer.
        key: NodeKey,
        /// The peer's name.
        name: String,
    },
    /// A peer expects another number of nodes than this node, or does not use discovery.
    #[error("{name} ({key:?}) cannot vote: give all nodes the same cluster.expect")]
    OtherExpectation {
        /// The key of the peer.
        key: NodeKey,
        /// The peer's name.
        name: String,
    },
    /// Two nodes have this name.
    #[error(
        "two nodes have the name {0}: give each its own node.name, or its own address in node.host"
    )]
    SameName(String),
    /// More nodes than this expected number start together.
    #[error(
        "more nodes start together than cluster.expect says ({0}): raise it, or two groups that \
         do not see each other can each found a cluster"
    )]
    TooMany(usize),
    /// Two nodes with different keys claim the same seed address.
    #[error(
        "the seed {address} was the node {holder:?} and now says that it is {claimant:?}: if its \
         data folder was wiped, restart the other forming nodes; if two nodes have one \
         address, correct node.host (NODE_HOST), node.name or `cluster.address`"
    )]
    SeedTaken {
        /// The seed address that both nodes claim.
        address: PeerAddress,
        /// The node that claimed the address first.
        holder: NodeKey,
        /// The node that claims the address now.
        claimant: NodeKey,
    },
}
