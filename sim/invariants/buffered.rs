//! Tracks the uplinks that each node has buffered on disk until the cluster can commit them. Also
//! tracks which uplinks the cluster has accepted.

use std::collections::{BTreeMap, BTreeSet};

use mac::FrameId;

use crate::oracle::{Fact, FrameStep, RaftStep, UplinkId};

/// The uplinks that nodes have buffered on disk, and the uplinks that the cluster has accepted.
#[derive(Debug, Default)]
pub(super) struct BufferedUplinks {
    by_node: BTreeMap<String, BTreeMap<FrameId, UplinkId>>,
    accepted: BTreeSet<UplinkId>,
    /// The uplinks that were in a buffer when its disk was damaged.
    spoilt: BTreeSet<UplinkId>,
}

impl BufferedUplinks {
    /// Updates the lists of buffered and accepted uplinks from one simulation event. Unrelated
    /// events are ignored.
    pub(super) fn observe(&mut self, fact: &Fact) {
        if let Fact::Raft { node, step: RaftStep::Wiped } = fact {
            self.by_node.remove(node);
        }
        let Fact::Frame { node, step } = fact else { return };
        match step {
            FrameStep::Buffered { name, uplink, .. } => {
                self.by_node.entry(node.clone()).or_default().insert(*name, uplink.clone());
            }
            FrameStep::Forgotten(name) => {
                self.by_node.entry(node.clone()).or_default().remove(name);
            }
            FrameStep::Found(names) => {
                let buffered = self.by_node.entry(node.clone()).or_default();
                buffered.retain(|name, _| names.contains(name));
            }
            FrameStep::Lost => {
                self.spoilt.extend(self.by_node.remove(node).unwrap_or_default().into_values());
            }
            FrameStep::Accepted(decision) => {
                self.accepted.insert(decision.uplink.clone());
            }
        }
    }

    /// Returns whether any node has applied the Raft log entry that accepts the uplink.
    pub(super) fn is_accepted(&self, uplink: &UplinkId) -> bool {
        self.accepted.contains(uplink)
    }

    /// Returns whether the uplink was in a buffer when its disk was damaged.
    pub(super) fn is_spoilt(&self, uplink: &UplinkId) -> bool {
        self.spoilt.contains(uplink)
    }

    /// Returns the nodes that have the uplink buffered on disk.
    pub(super) fn disks_of(&self, uplink: &UplinkId) -> BTreeSet<String> {
        let has_it =
            |buffered: &BTreeMap<FrameId, UplinkId>| buffered.values().any(|one| one == uplink);
        let disks = self.by_node.iter().filter(|(_, buffered)| has_it(buffered));
        disks.map(|(node, _)| node.clone()).collect()
    }

    /// Finds an uplink in a node's buffer.
    pub(super) fn get(&self, node: &str, name: &FrameId) -> Option<&UplinkId> {
        self.by_node.get(node)?.get(name)
    }

    /// Returns an arbitrary uplink from the node's on-disk buffer, or `None` if the buffer is
    /// empty.
    pub(super) fn first_of(&self, node: &str) -> Option<&UplinkId> {
        self.by_node.get(node)?.values().next()
    }
}
