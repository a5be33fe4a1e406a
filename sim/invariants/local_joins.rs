//! Follows the joins that nodes have written to disk in order to answer them without a quorum.

use std::collections::{BTreeMap, BTreeSet};

use lorawan::{DevAddr, DevEui, DevNonce, JoinNonce};
use mac::NodeId;

use crate::oracle::{DeviceFact, Fact};

#[derive(Debug, Default)]
pub(crate) struct LocalJoins {
    owners: BTreeMap<(DevEui, DevNonce, JoinNonce), NodeId>,
    sessions: BTreeSet<(DevEui, DevAddr)>,
    keepers: BTreeSet<String>,
}

impl LocalJoins {
    pub(crate) fn observe(&mut self, fact: &Fact) {
        if let Fact::Device(device, DeviceFact::JoinBuffered(node, join)) = fact {
            self.keepers.insert(node.clone());
            self.owners.insert((*device, join.dev_nonce, join.expected_join_nonce), join.owner);
            self.sessions.insert((*device, join.dev_addr));
        }
    }

    /// Returns the member that has built a join-accept, if `fact` is one of a local join.
    pub(super) fn owner(&self, fact: &Fact) -> Option<NodeId> {
        let Fact::JoinAcceptSent { dev_eui, dev_nonce, join_nonce, rejoin: None, .. } = fact else {
            return None;
        };
        self.owners.get(&(*dev_eui, *dev_nonce, *join_nonce)).copied()
    }

    pub(crate) fn has_written_one(&self, node: &str) -> bool {
        self.keepers.contains(node)
    }

    pub(crate) fn has_session(&self, device: DevEui, dev_addr: DevAddr) -> bool {
        self.sessions.contains(&(device, dev_addr))
    }
}
