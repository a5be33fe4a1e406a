//! Chooses a device's owner at a site whose gateways hear the device. That site then has the
//! device's downlink frame counters when it is cut off.
//!
//! `heard_at` lists the sites of the device's gateways, the best reception first.

use lorawan::DevEui;
use mac::NodeId;
use store::SiteName;

use super::{Peers, weight};

impl Peers {
    /// Returns whether `node` is at the site of this node. Nodes without a site share none.
    pub(super) fn shares_site(&self, node: NodeId) -> bool {
        self.sites.get(&self.own).is_some_and(|own| self.sites.get(&node) == Some(own))
    }

    /// Like [`Self::rendezvous`], within the first site at which a node serves.
    pub(crate) fn rendezvous_at(&self, dev_eui: DevEui, heard_at: &[SiteName]) -> NodeId {
        let best =
            |site: &SiteName| self.owners_at(*site).max_by_key(|node| weight(dev_eui, *node));
        heard_at.iter().find_map(best).unwrap_or_else(|| self.rendezvous(dev_eui))
    }

    /// See [`mac::Devices::better_owner`]. Each move skips frame counters, so a device stays at its
    /// site while any gateway there hears it.
    pub(crate) fn better_owner(
        &self,
        dev_eui: DevEui,
        heard_at: &[SiteName],
        received_by: Option<NodeId>,
    ) -> Option<NodeId> {
        let here = self.sites.get(&self.own).filter(|own| heard_at.contains(own));
        let receiver = received_by.unwrap_or(self.own);
        let rank = |node: &NodeId| (*node == receiver, *node == self.own, weight(dev_eui, *node));
        let mut sites = here.into_iter().chain(heard_at);
        let best = sites.find_map(|site| self.owners_at(*site).max_by_key(rank));
        best.map_or(received_by, |node| (node != self.own).then_some(node))
    }

    fn owners_at(&self, site: SiteName) -> impl Iterator<Item = NodeId> {
        self.possible_owners().filter(move |node| self.sites.get(node) == Some(&site))
    }
}

#[cfg(test)]
mod tests {
    use clock::Duration;

    use super::*;

    fn sites(names: &str) -> Vec<SiteName> {
        names.split_whitespace().map(|name| name.parse().unwrap()).collect()
    }

    fn devices() -> impl Iterator<Item = DevEui> {
        (0..20_u64).map(|number| DevEui::from_be_bytes(number.to_be_bytes()))
    }

    /// Returns the peers of node 1. It shares the site `a` with node 2, and node 3 is at `b`.
    fn three() -> Peers {
        let mut peers = Peers::new(NodeId(1));
        peers.set_serving(true);
        peers.sites = (1..).map(NodeId).zip(sites("a a b")).collect();
        for other in [2, 3].map(NodeId) {
            peers.handle_link(other, true, Duration::ZERO);
            peers.handle_status(other, true);
        }
        peers
    }

    #[test]
    fn a_device_moves_to_the_site_that_hears_it_and_stays_there() {
        let peers = three();
        for (heard_at, received_by, wanted) in [
            ("b", None, Some(3)),
            ("b", Some(2), Some(3)),
            ("a", Some(3), None),
            ("a", Some(2), Some(2)),
            ("b a", Some(3), None),
            ("unknown b", None, Some(3)),
            ("unknown", Some(2), Some(2)),
            ("", Some(3), Some(3)),
            ("", None, None),
        ] {
            for device in devices() {
                let better = peers.better_owner(device, &sites(heard_at), received_by.map(NodeId));
                assert_eq!(better, wanted.map(NodeId), "{heard_at}, {received_by:?}");
            }
        }
    }

    #[test]
    fn another_site_gets_devices_and_second_copies_only_while_it_is_reached() {
        let (mut peers, far) = (three(), sites("b"));
        for device in devices() {
            assert_eq!(peers.rendezvous_at(device, &far), NodeId(3));
            assert_eq!(peers.second(device), Some(NodeId(3)));
        }
        peers.handle_link(NodeId(3), false, Duration::ZERO);
        for device in devices() {
            assert_eq!(peers.rendezvous_at(device, &far), peers.rendezvous(device));
            assert_eq!(peers.better_owner(device, &far, None), None);
            assert_eq!(peers.second(device), Some(NodeId(2)));
        }
    }
}
