//! What the I/O layer needs of a node to drive [`integration::delivery`] outside its loop.

use std::collections::BTreeSet;

use clock::WallTime;
use reports::Metric;
use reports::metrics::{catalog, number};
use secrets::Vault;
use store::integrations::Integration;
use store::{Feature, NodeId, State};

use crate::context::Context;

/// A node that leads or delivers, at one moment.
#[derive(Clone, Debug)]
pub struct DeliveryView {
    /// Its raft id.
    pub node: NodeId,
    /// The replicated state.
    pub state: State,
    /// Opens the targets.
    pub vault: Vault,
    /// Whether it leads.
    pub leads: bool,
    /// The nodes that can deliver; empty during an upgrade, when the leader delivers everything.
    pub servers: BTreeSet<NodeId>,
}

impl DeliveryView {
    /// Returns whether this node delivers an integration.
    pub fn owns(&self, one: &Integration) -> bool {
        if self.servers.is_empty() { self.leads } else { one.progress.owner == Some(self.node) }
    }
}

pub(crate) fn delivery_view(cx: &Context) -> Option<DeliveryView> {
    let leader = cx.leader.filter(|_| !cx.halted)?;
    let leads = leader == cx.node;
    let is_spread = cx.state.supports(Feature::SpreadDelivery);
    let owns = |integration: &Integration| is_spread && integration.progress.owner == Some(cx.node);
    if !cx.state.integrations().any(|integration| leads || owns(integration)) {
        return None;
    }
    let serves = |node: &NodeId| match *node == cx.node {
        true => cx.peers.is_serving(),
        false => cx.peers.serves(*node),
    };
    let members = cx.state.live_members().map(|(node, _)| node).filter(|_| is_spread);
    let mut servers: BTreeSet<_> = members.filter(serves).collect();
    if is_spread && servers.is_empty() {
        servers.insert(leader);
    }
    Some(DeliveryView {
        node: cx.node,
        state: cx.state.clone(),
        vault: cx.vault.clone(),
        leads,
        servers,
    })
}

/// Returns the lag of each integration.
pub(crate) fn lag_metric(state: &State, now: WallTime) -> Metric {
    let lag = |since: Option<WallTime>| since.map_or(0, |at| now.since(at).as_secs());
    let each = state
        .integrations()
        .map(|one| ([one.id.to_string()], number(lag(one.progress.waiting_since))));
    catalog::INTEGRATION_LAG.export(each)
}

/// Returns how many events each integration lists as set aside.
pub(crate) fn set_aside_metric(state: &State) -> Metric {
    let each = state.integrations().map(|one| {
        let count = one.set_aside.as_ref().map_or(0, |list| list.events.len());
        ([one.id.to_string()], number(count as u64))
    });
    catalog::INTEGRATION_SET_ASIDE.export(each)
}
