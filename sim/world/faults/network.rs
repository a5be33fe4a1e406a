//! Implements the network faults `noise` and `partition`. A `noise` fault makes network links
//! slower or less reliable. A `partition` fault disconnects some nodes from each other, either
//! continuously or intermittently.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use madsim::task::NodeId;
use scenario::{Fault, Reach};

use crate::clocks::virtual_now;
use crate::net::{Net, Noise, NoiseId};
use crate::partition;
use crate::runtime::{locked, sleep_virtual_until};
use crate::world::World;

/// The keyword for "all nodes", which a `noise` fault accepts as the value of `from` or `to`.
const NODES: &str = "nodes";

/// The changes that a fault has made to network links. The simulator undoes these changes when the
/// fault ends.
#[derive(Debug, Default)]
pub(crate) struct LinkChanges {
    noises: Vec<NoiseId>,
    /// The set of network links blocked by this partition.
    links: BTreeSet<(NodeId, NodeId)>,
    /// True while the partition is lifted, so that its links carry traffic normally.
    open: bool,
}

impl LinkChanges {
    /// Undoes the changes that the fault has made to network links.
    pub(crate) fn lift(mut self, net: &Net) {
        self.noises.drain(..).for_each(|id| net.lift(id));
        self.set_open(net, true);
    }

    /// Switches the network partition on or off. `open` is true to let traffic through, and false
    /// to block it.
    fn set_open(&mut self, net: &Net, open: bool) {
        if std::mem::replace(&mut self.open, open) == open {
            return;
        }
        for (from, to) in &self.links {
            if open { net.mend(*from, *to) } else { net.cut(*from, *to) }
        }
    }

    /// Partially heals a network partition, by restoring each link that has both ends in `hosts`.
    /// All other links of the partition stay blocked. Returns true if the
    /// partition is now completely healed.
    pub(crate) fn lift_among(&mut self, net: &Net, hosts: &BTreeSet<NodeId>) -> bool {
        self.set_open(net, false);
        let inside = |link: &(NodeId, NodeId)| hosts.contains(&link.0) && hosts.contains(&link.1);
        self.links.extract_if(.., inside).for_each(|(from, to)| net.mend(from, to));
        self.links.is_empty()
    }
}

impl World {
    /// Injects a `noise` fault, which makes some network links slower or less reliable.
    pub(crate) fn lay_noise(&self, fault: &Fault) -> LinkChanges {
        let noise = |from, to| Noise {
            from,
            to,
            loss: fault.loss.map(|share| share.0),
            duplicate: fault.duplicate.map(|share| share.0),
            corrupt: fault.corrupt.map(|share| share.0),
            latency: fault.latency.as_ref().map(|range| range.0.clone()),
            bandwidth: fault.bandwidth,
            mtu: fault.mtu.map(|mtu| mtu as usize),
        };
        let (from, to) = (self.ends(fault.from.as_deref()), self.ends(fault.to.as_deref()));
        let mut noises = Vec::new();
        for from in &from {
            for to in &to {
                // Skip a host's link to itself, which a `noise` fault never affects.
                if from.is_none() || from != to {
                    noises.push(self.net.lay(noise(*from, *to)));
                }
            }
        }
        if fault.both != Some(false) && fault.from != fault.to {
            for (from, to) in from.iter().flat_map(|from| to.iter().map(move |to| (from, to))) {
                if from != to {
                    noises.push(self.net.lay(noise(*to, *from)));
                }
            }
        }
        LinkChanges { noises, ..LinkChanges::default() }
    }

    /// Converts the `from` or `to` value of a fault into a list of hosts. In the returned list,
    /// `None` stands for all hosts.
    fn ends(&self, name: Option<&str>) -> Vec<Option<NodeId>> {
        match name {
            Some(NODES) => self.machines.iter().map(|machine| Some(machine.id())).collect(),
            Some(name) => vec![self.hosts.get(name).copied()],
            None => vec![None],
        }
    }

    /// Injects a network partition by disconnecting the affected links.
    pub(crate) fn part(&self, fault: &Fault) -> LinkChanges {
        let host = |name: &String| self.hosts.get(name).copied();
        let links = self.links_of(fault);
        let links: BTreeSet<_> =
            links.iter().filter_map(|(from, to)| Some((host(from)?, host(to)?))).collect();
        let mut laid = LinkChanges { links, open: true, ..LinkChanges::default() };
        laid.set_open(&self.net, false);
        laid
    }

    /// Returns the links that a network partition disconnects, as pairs of host names.
    fn links_of(&self, fault: &Fault) -> BTreeSet<partition::Link> {
        let nodes = self.node_names();
        let between = partition::cuts(fault, &nodes);
        let sites = self.gateways.iter().enumerate().map(|(place, (name, _))| (place, name));
        let clients = self.clients.iter().enumerate().map(|(place, (name, _))| (place, name));
        let sites = sites.chain(clients);
        match fault.reach.unwrap_or_default() {
            Reach::Nodes => between,
            Reach::Sites => {
                let sites: Vec<_> =
                    sites.map(|(place, name)| (name, &nodes[place % nodes.len()])).collect();
                partition::with_sites(between, &sites)
            }
            Reach::Everything => {
                let others: Vec<&String> = sites.map(|(_, name)| name).collect();
                partition::with_everything(fault, between, &others)
            }
        }
    }

    /// Makes a network partition flap: heals it and re-creates it repeatedly, at random intervals.
    /// The function runs until the simulated time reaches `end`, or until the fault is no longer
    /// active.
    ///
    /// * `phase`: the minimum and maximum time for which the network stays partitioned, or stays
    ///   healed, before it switches again.
    pub(crate) async fn flap(
        &self,
        number: usize,
        fault: &Fault,
        phase: &Range<Duration>,
        end: Duration,
    ) {
        let name = fault.name.as_deref().unwrap_or_default();
        let mut rng = self.seed.stream(&format!("flap {name}"));
        loop {
            let until = virtual_now() + rng.between(phase);
            sleep_virtual_until(until.min(end)).await;
            if until >= end || !locked(&self.active).contains_key(&number) {
                return;
            }
            if let Some(laid) = locked(&self.laid).get_mut(&number) {
                let open = !laid.open;
                laid.set_open(&self.net, open);
                self.record.note("world", if open { "the partition opens" } else { "it closes" });
            }
        }
    }
}
