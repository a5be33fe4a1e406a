//! Configuration mistakes that nodes detect while they are creating a cluster.

use crate::identity::{NodeKey, PeerAddress};

/// A warning to the operator about a problem during cluster bootstrap.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Warning {
    /// This node's address is not in its seed list.
    #[error(
        "{0} is not in the seed list: this node waits for the others to create a cluster; write \
         the address in the list exactly as `cluster.address` has it if it shall vote"
    )]
    NotASeed(PeerAddress),
    /// A peer's seed list differs from this node's seed list.
    #[error("{name} ({key:?}) has another seed list and cannot vote: give all nodes one list")]
    OtherSeeds {
        /// The peer's identity key.
        key: NodeKey,
        /// The peer's name.
        name: String,
    },
    /// A peer is configured with a different `cluster.expect` value, or does not use automatic
    /// discovery.
    #[error("{name} ({key:?}) cannot vote: give all nodes the same cluster.expect")]
    OtherExpectation {
        /// The peer's identity key.
        key: NodeKey,
        /// The peer's name.
        name: String,
    },
    /// Two nodes have the same name.
    #[error(
        "two nodes have the name {0}: give each its own node.name, or its own address in node.host"
    )]
    SameName(String),
    /// The number of nodes starting together exceeds the expected cluster size (`cluster.expect`).
    #[error(
        "more nodes start together than cluster.expect says ({0}): raise it, or two groups that \
         do not see each other can each create a cluster"
    )]
    TooMany(usize),
    /// Two nodes with different identity keys claim to be the same seed node: they announce the
    /// same address.
    #[error(
        "the seed {address} was the node {holder:?} and now says that it is {claimant:?}: if its \
         data folder was wiped, restart the other new nodes; if two nodes have one \
         address, correct node.host (NODE_HOST), node.name or `cluster.address`"
    )]
    SeedTaken {
        /// The address that the two nodes both claim as their own.
        address: PeerAddress,
        /// The node that announced the address first.
        holder: NodeKey,
        /// The second node to announce the same address.
        claimant: NodeKey,
    },
}
