//! Shards the MQTT route table across the nodes (`routing.mode = ring`). Only topic filters without
//! wildcards are sharded.
//!
//! Each topic filter is hashed to one of 256 buckets, called *slots*. Rendezvous hashing assigns
//! each hash slot to two nodes, called the slot's *holders*. When a node joins the cluster, it
//! takes over some hash slots, and all other slots stay where they are. A topic filter without
//! wildcards is not broadcast to all nodes. The filter is sent only to the two nodes that are
//! responsible for its hash bucket.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use mqtt::TopicFilter;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use store::NodeId;

/// Each slot of the sharded route table is stored on this many nodes.
const REPLICAS: usize = 2;

fn hash(bytes: impl AsRef<[u8]>) -> u64 {
    Sha256::digest(bytes).iter().take(8).fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}

/// Hashes a topic, or a filter without wildcards, to one of the route table's 256 slots.
pub(super) fn slot_of(topic: &str) -> u8 {
    hash(topic).to_be_bytes()[0]
}

/// Specifies which part of the MQTT route table a node stores. The table is divided into hash
/// buckets (*slots*), and each node stores some of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Shard {
    /// One bit for each of the 256 slots in the route table. A set bit means that the node does not
    /// store that slot. The default value, all zeros, means that the node stores the whole route
    /// table.
    #[n(0)]
    excluded: [u64; 4],
}

impl Shard {
    /// Distributes the hash slots among `nodes`, and returns the slots assigned to each node.
    pub(super) fn divide(mut nodes: Vec<NodeId>) -> BTreeMap<NodeId, Self> {
        let mut shards: BTreeMap<_, _> = nodes.iter().map(|one| (*one, Self::default())).collect();
        for slot in 0..256_usize {
            nodes.sort_by_cached_key(|node| hash(format!("{}/{slot}", node.0)));
            for node in nodes.iter().skip(REPLICAS) {
                shards.entry(*node).or_default().excluded[slot / 64] |= 1 << (slot % 64);
            }
        }
        shards
    }

    pub(super) fn has_slot(self, slot: u8) -> bool {
        self.excluded[usize::from(slot / 64)] >> (slot % 64) & 1 == 0
    }

    pub(super) fn has_topic(self, topic: &str) -> bool {
        self == Self::default() || self.has_slot(slot_of(topic))
    }

    pub(super) fn has_filter(self, filter: &TopicFilter) -> bool {
        filter.has_wildcard() || self.has_topic(filter.as_str())
    }
}

/// A summary of a set of topic filters, used to compare copies: the number of filters and their
/// checksum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FilterDigest {
    pub(crate) count: u64,
    sum: u64,
}

impl FilterDigest {
    pub(super) fn change(&mut self, filter: &str, is_added: bool) {
        self.sum ^= hash(filter);
        self.count = if is_added { self.count + 1 } else { self.count.saturating_sub(1) };
    }
}

/// A summary of this node's topic filters, with one entry for each slot of the sharded route table.
/// Each slot has a count and a checksum. Only filters without wildcards are hashed to a slot.
/// Filters with wildcards are counted together under the key `None`.
#[derive(Debug, Default)]
pub(super) struct FilterDigests(BTreeMap<Option<u8>, FilterDigest>);

impl FilterDigests {
    pub(super) fn change(&mut self, filter: &TopicFilter, is_added: bool) {
        let slot = (!filter.has_wildcard()).then(|| slot_of(filter.as_str()));
        self.0.entry(slot).or_default().change(filter.as_str(), is_added);
    }

    /// Returns the count and checksum of the topic filters that a peer should have received from
    /// this node. The `share` argument specifies which slots of the route table the peer stores.
    pub(super) fn within(&self, share: Shard) -> FilterDigest {
        let queued = self.0.iter().filter(|(slot, _)| slot.is_none_or(|slot| share.has_slot(slot)));
        queued.fold(FilterDigest::default(), |all, (_, one)| FilterDigest {
            count: all.count + one.count,
            sum: all.sum ^ one.sum,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_slot_has_two_holders_and_moves_only_to_a_new_member() {
        let [six, seven] = [6, 7].map(|last| Shard::divide((1..=last).map(NodeId).collect()));
        for slot in 0..=255 {
            assert_eq!(seven.values().filter(|share| share.has_slot(slot)).count(), REPLICAS);
            assert!(
                six.iter().all(|(node, old)| old.has_slot(slot) || !seven[node].has_slot(slot))
            );
        }
        for share in seven.values() {
            assert!((50..100).contains(&(0..=255).filter(|slot| share.has_slot(*slot)).count()));
        }
    }
}
