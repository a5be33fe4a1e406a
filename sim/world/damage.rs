//! Tells the checkers which packets between gateways and nodes the network has lost or corrupted.
//! An exemption can then cover one gateway for a moment, instead of a whole lossy run.

use std::collections::BTreeMap;

use madsim::task::NodeId;

use super::World;
use crate::clocks::virtual_now;
use crate::net::Damage;
use crate::oracle::{Fact, NetworkFact};

impl World {
    pub(super) fn tap_damage(&self) {
        let hosts =
            self.gateways.iter().filter_map(|(name, eui)| Some((*self.hosts.get(name)?, *eui)));
        let gateways: BTreeMap<NodeId, _> = hosts.collect();
        let record = self.record.clone();
        self.net.set_damage_tap(Box::new(move |from, to, damage| {
            let Some(gateway) = gateways.get(&from).or_else(|| gateways.get(&to)) else { return };
            let fact = match damage {
                Damage::Corrupted => NetworkFact::Corrupted,
                Damage::Lost => NetworkFact::Backhaul(*gateway, virtual_now()),
                Damage::Delayed(delay) => NetworkFact::Backhaul(*gateway, virtual_now() + delay),
            };
            record.observe(Fact::Network(fact));
        }));
    }
}
