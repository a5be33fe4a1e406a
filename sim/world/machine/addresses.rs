//! Assigns the addresses at which the simulated nodes reach each other.
//!
//! A stopped node can be given a different IP address, like a container that is recreated. A node's
//! new address might previously have belonged to another node. If node B takes over node A's old
//! address, a peer that tries to contact A might reach B instead.

use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};

use madsim::task::NodeId;

use crate::net::Net;
use crate::runtime::locked;

/// Third octet of the IPv4 addresses that the simulated nodes use for peer traffic.
const THIRD: u8 = 7;

/// The addresses at which the nodes reach each other. All clones share the same address table.
#[derive(Clone)]
pub(crate) struct Addresses(Arc<Mutex<Inner>>);

struct Inner {
    /// The current address of each node, in order of node index.
    used: Vec<IpAddr>,
    /// The addresses that no node uses, in the order in which they became free.
    free: VecDeque<IpAddr>,
}

impl Addresses {
    /// Allocates addresses for `count` nodes, plus one spare address.
    pub(crate) fn new(count: u8) -> Self {
        let address = |place: u8| IpAddr::V4(Ipv4Addr::new(10, 0, THIRD, place + 1));
        let (used, free) = ((0..count).map(address).collect(), VecDeque::from([address(count)]));
        Self(Arc::new(Mutex::new(Inner { used, free })))
    }

    /// Returns the current address of a node.
    ///
    /// * `place`: the index of the node, from 0.
    pub(crate) fn of(&self, place: u8) -> IpAddr {
        locked(&self.0).used[usize::from(place)]
    }

    /// Returns the current addresses of all nodes.
    pub(crate) fn all(&self) -> Vec<IpAddr> {
        locked(&self.0).used.clone()
    }

    /// Assigns a new IP address to a stopped node, choosing the address that has been free the
    /// longest. Returns the node's new address.
    ///
    /// * `place`: the index of the node, from 0.
    /// * `host`: the node's host in the simulated network.
    pub(crate) fn change(&self, place: u8, host: NodeId) -> IpAddr {
        let mut inner = locked(&self.0);
        let before = inner.used[usize::from(place)];
        Net::current().give_back(before);
        inner.free.push_back(before);
        let now = inner.free.pop_front().unwrap_or(before);
        inner.used[usize::from(place)] = now;
        Net::current().lend(host, now);
        now
    }
}
