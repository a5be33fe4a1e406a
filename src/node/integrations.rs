//! What the I/O layer needs of a node to drive [`integration::delivery`] outside its loop.

use secrets::Vault;
use store::{NodeId, State};

use crate::machine::Node;

/// The node that leads, at one moment.
#[derive(Clone, Debug)]
pub struct DeliveryView {
    /// Its raft id.
    pub node: NodeId,
    /// The replicated state.
    pub state: State,
    /// Opens the targets.
    pub vault: Vault,
}

impl Node {
    /// Returns `None` unless this node is to serve integrations. A halted cluster has a twin that
    /// delivers the same events.
    pub fn delivery_view(&self) -> Option<DeliveryView> {
        let serves = self.leader == Some(self.node) && !self.halted;
        (serves && self.state.integrations().next().is_some()).then(|| DeliveryView {
            node: self.node,
            state: self.state.clone(),
            vault: self.vault.clone(),
        })
    }

    /// Counts a try to deliver an event.
    pub fn count_delivery(&mut self, result: &'static str) {
        self.metrics.integration_events.count(result);
    }
}
