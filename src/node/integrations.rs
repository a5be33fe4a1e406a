//! What the I/O layer needs of a node to drive [`integration::delivery`] outside its loop.

use api::metrics::{catalog, number};
use api::wire::Metric;
use clock::{Now, WallTime};
use lorawan::DevEui;
use secrets::Vault;
use store::{Id, LogCode, LogLevel, NodeId, State};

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
