//! What the I/O layer needs of a node to drive [`integration::delivery`] outside its loop.

use std::collections::BTreeSet;

use clock::{Now, WallTime};
use lorawan::DevEui;
use reports::Metric;
use reports::metrics::{catalog, number};
use secrets::Vault;
use store::integrations::Integration;
use store::{Feature, Id, LogCode, LogLevel, NodeId, State};

use crate::machine::Node;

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

impl Node {
    /// Returns `None` unless this node has integrations to deliver or to give out. A halted cluster
    /// has a twin that delivers the same events.
    pub fn delivery_view(&self) -> Option<DeliveryView> {
        let leader = self.leader.filter(|_| !self.halted)?;
        let leads = leader == self.node;
        let is_spread = self.state.supports(Feature::SpreadDelivery);
        let owns = |one: &Integration| is_spread && one.progress.owner == Some(self.node);
        if !self.state.integrations().any(|one| leads || owns(one)) {
            return None;
        }
        let serves = |node: &NodeId| match *node == self.node {
            true => self.peers.is_serving(),
            false => self.peers.serves(*node),
        };
        let members = self.state.live_members().map(|(node, _)| node).filter(|_| is_spread);
        let mut servers: BTreeSet<_> = members.filter(serves).collect();
        if is_spread && servers.is_empty() {
            servers.insert(leader);
        }
        let (state, vault) = (self.state.clone(), self.vault.clone());
        Some(DeliveryView { node: self.node, state, vault, leads, servers })
    }

    /// Returns the device if it belongs to the application.
    pub fn device_of(&self, application: Id, dev_eui: DevEui) -> Option<DevEui> {
        self.state.device(dev_eui).filter(|one| one.application_id == application).map(|_| dev_eui)
    }

    /// Tells of a downlink from another broker that cannot be queued.
    pub fn refuse_downlink(&mut self, now: Now, device: Option<DevEui>, why: &str) {
        self.count_delivery("downlink_refused");
        if let Some(dev_eui) = device {
            self.notice(now, dev_eui, (LogLevel::Error, LogCode::Unknown), why);
        }
    }

    /// Counts a try to deliver an event.
    pub fn count_delivery(&mut self, result: &'static str) {
        self.metrics.integration_events.count(result);
    }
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
