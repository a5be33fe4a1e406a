//! Selects the nodes to which a gateway sends its datagrams.
//!
//! A gateway knows only one server address, which can belong to a load balancer. The load balancer
//! can route the traffic from a gateway's PUSH socket and PULL socket to different nodes. The load
//! balancer can also reroute a socket's traffic to another node at any time, for example when a
//! node stops responding. If there is only one node, all of a gateway's traffic goes to that node.
//!
//! As in the real packet forwarder, a gateway's socket accepts datagrams only from the node that it
//! sends to. After a gateway's PULL_DATA is rerouted to a new node, the gateway accepts downlinks
//! only from the new node. The load balancer decides at random when and where to move the traffic.
//! Each gateway socket has its own random number generators for these decisions.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clock::Instant;
use emulator::Socket;
use madsim::task::NodeId;
use scenario::{Gateways, Scenario};

use crate::net::{Net, UdpSocket};
use crate::rng::{Rng, Seed};
use crate::world::machine::{Machine, PORT_GATEWAYS};

/// A gateway's two sockets: first PUSH, then PULL. Every per-socket array also stores PUSH first
/// and PULL second.
const SOCKETS: [Socket; 2] = [Socket::Up, Socket::Down];
/// Interval between the load balancer's health checks of the nodes.
const LOOKS: Duration = Duration::from_millis(500);
/// Time that all nodes need to learn that a gateway has switched to another node. The nodes notify
/// each other of a gateway's new route immediately, unless the network between them is down.
const NEWS: Duration = Duration::from_millis(250);

/// Reports that the load balancer has rerouted the traffic of one gateway socket to a different
/// node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Moved {
    /// The gateway socket (PUSH or PULL) whose traffic was rerouted.
    pub(crate) socket: Socket,
    /// A message to write to the trace. The message names the socket, its new node and its previous
    /// node.
    pub(crate) text: String,
}

/// The routing state for one of a gateway's two UDP sockets.
struct Route {
    socket: Arc<UdpSocket>,
    /// The index of the node to which the socket sends.
    target: usize,
    /// The node to which it has sent at the start of the run.
    first: usize,
    /// The time at which the load balancer will next redirect this socket's traffic to a randomly
    /// chosen node.
    hops_at: Option<Instant>,
    /// The time at which the load balancer will give up on an unresponsive node and fail over to
    /// another one.
    given_up_at: Option<Instant>,
    hops: Rng,
    patience: Rng,
}

/// The node that has acknowledged the gateway's latest PULL_DATA.
#[derive(Clone, Copy, Debug)]
struct DownlinkPath {
    target: usize,
    boot: u32,
    since: Instant,
}

/// A gateway's network connection. This type tracks which nodes receive the gateway's datagrams.
pub(crate) struct Backhaul {
    host: NodeId,
    machines: Arc<[Machine]>,
    routes: [Route; 2],
    known_to: Option<DownlinkPath>,
    hop_every: Option<Range<Duration>>,
    failover: Option<Range<Duration>>,
    looks_at: Option<Instant>,
}

impl Backhaul {
    /// Creates a gateway's network connection. `place` is the gateway's index among all gateways.
    ///
    /// * `sockets`: the gateway's PUSH socket and its PULL socket.
    pub(crate) fn new(
        scenario: &Scenario,
        seed: Seed,
        (place, name): (u32, &str),
        (host, sockets): (NodeId, [Arc<UdpSocket>; 2]),
        machines: &[Machine],
    ) -> Self {
        let Gateways { spread, hop_every, failover, .. } = &scenario.gateways;
        let targets = targets(seed, (place, name), machines.len(), *spread);
        let [up, down] = sockets;
        let route = |socket, target, kind: &str| Route {
            socket,
            target,
            first: target,
            hops_at: None,
            given_up_at: None,
            hops: seed.stream(&format!("hops {name} {kind}")),
            patience: seed.stream(&format!("failover {name} {kind}")),
        };
        let moves = machines.len() > 1;
        let range = |range: &Option<scenario::SpanRange>| {
            range.as_ref().filter(|_| moves).map(|range| range.0.clone())
        };
        Self {
            host,
            machines: machines.into(),
            routes: [route(up, targets[0], "up"), route(down, targets[1], "down")],
            known_to: None,
            hop_every: range(hop_every),
            failover: range(failover),
            looks_at: None,
        }
    }

    fn route(&self, socket: Socket) -> &Route {
        &self.routes[usize::from(socket == Socket::Down)]
    }

    fn machine(&self, socket: Socket) -> &Machine {
        &self.machines[self.route(socket).target]
    }

    /// Returns the name of the node that receives the gateway's PULL_DATA, and therefore sends its
    /// downlinks.
    pub(crate) fn node_name(&self) -> &str {
        self.machine(Socket::Down).name()
    }

    pub(super) const fn host(&self) -> NodeId {
        self.host
    }

    /// Returns the node to which the balancer would pass a new connection.
    pub(super) fn server(&self) -> &Machine {
        self.machine(Socket::Down)
    }

    /// Returns whether that node is reachable, and is still the given one in the given boot.
    pub(super) fn reaches_server(&self, (name, boot): &(String, u32)) -> bool {
        let server = self.server();
        server.name() == name && server.boot_number() == *boot && self.reaches(server)
    }

    pub(crate) fn sockets(&self) -> [Arc<UdpSocket>; 2] {
        [0, 1].map(|place: usize| Arc::clone(&self.routes[place].socket))
    }

    pub(crate) fn address(&self) -> IpAddr {
        self.routes[0].socket.local_addr().ip()
    }

    /// Sends a datagram on the gateway's PUSH socket or PULL socket. The datagram goes to whichever
    /// node currently handles that socket's traffic. If the network rejects the datagram, the
    /// datagram is lost.
    pub(crate) fn send(&self, socket: Socket, bytes: &[u8]) {
        let server = self.machine(socket).socket(PORT_GATEWAYS);
        let _ = self.route(socket).socket.send_to(server, bytes);
    }

    /// Returns whether a socket accepts datagrams from this address.
    pub(crate) fn takes(&self, socket: Socket, from: SocketAddr) -> bool {
        from == self.machine(socket).socket(PORT_GATEWAYS)
    }

    /// Records that the gateway has received a PULL_ACK from its current node.
    pub(crate) fn acknowledged(&mut self, now: Instant) {
        let target = self.route(Socket::Down).target;
        let boot = self.machines[target].boot_number();
        let known = self.known_to.filter(|known| (known.target, known.boot) == (target, boot));
        let since = known.map_or(now, |known| known.since);
        self.known_to = Some(DownlinkPath { target, boot, since });
    }

    /// Records that the cluster has lost its downlink route to the gateway.
    pub(crate) fn forget(&mut self) {
        self.known_to = None;
    }

    /// Returns whether the cluster can currently send a downlink through this gateway.
    ///
    /// The gateway must be able to exchange datagrams with the nodes that it sends to. In addition,
    /// the node that handles the gateway's PULL_DATA must have learned the gateway's address. The
    /// simulator assumes that a node knows a gateway's address once the gateway receives a PULL_ACK
    /// from that node. The node forgets the address when it restarts. A gateway might send its
    /// PULL_DATA to node A and its PUSH_DATA to node B. Node A must then notify node B that
    /// downlinks for the gateway go through A. The simulator assumes that one node can notify
    /// another within the duration `NEWS`.
    pub(crate) fn is_live(&self, now: Instant) -> bool {
        let [up, down] = SOCKETS.map(|socket| self.machine(socket));
        let apart = up.id() != down.id();
        let known = self.known_to.filter(|known| !apart || now.since(known.since) >= NEWS);
        known.is_some_and(|known| known.boot == down.boot_number())
            && self.reaches(down)
            && (!apart || self.reaches(up))
    }

    fn reaches(&self, machine: &Machine) -> bool {
        let (net, host, node) = (Net::current(), self.host, machine.id());
        machine.takes_frames() && !net.is_cut(host, node) && !net.is_cut(node, host)
    }

    /// Starts the load balancer's timers. Each of the gateway's two sockets has a timer that
    /// reroutes the socket's traffic to a random node. A third timer triggers the health checks.
    pub(crate) fn begin(&mut self, now: Instant) {
        let every = self.hop_every.as_ref();
        for route in &mut self.routes {
            route.hops_at = every.map(|every| now + route.hops.between(every));
        }
        self.looks_at = self.failover.as_ref().map(|_| now + LOOKS);
    }

    /// Returns the time of the load balancer's next scheduled action.
    pub(crate) fn due(&self) -> Option<Instant> {
        let hops = self.routes.iter().filter_map(|route| route.hops_at);
        hops.chain(self.looks_at).min()
    }

    /// Runs the load balancer's scheduled actions that are due. Returns a report for each gateway
    /// socket whose traffic was rerouted to a different node.
    pub(crate) fn handle_timeout(&mut self, now: Instant) -> Vec<Moved> {
        let mut moved = Vec::new();
        for socket in SOCKETS {
            let place = usize::from(socket == Socket::Down);
            if self.routes[place].hops_at.is_some_and(|at| at <= now) {
                moved.extend(self.hop(socket));
                let (every, route) = (&self.hop_every, &mut self.routes[place]);
                route.hops_at = every.as_ref().map(|every| now + route.hops.between(every));
            }
        }
        if self.looks_at.is_some_and(|at| at <= now) {
            self.looks_at = Some(now + LOOKS);
            for socket in SOCKETS {
                moved.extend(self.look_after(now, socket));
            }
        }
        moved
    }

    /// Reroutes a socket's traffic to a different, randomly chosen node.
    pub(crate) fn hop(&mut self, socket: Socket) -> Option<Moved> {
        let all: Vec<usize> = (0..self.machines.len()).collect();
        self.move_among(socket, &all)
    }

    /// Redirects the datagrams of one gateway socket to a different, randomly chosen node. The new
    /// node is chosen from the node indexes in the `places` argument. Does nothing if there is no
    /// other node to choose. Each call draws exactly one random number.
    fn move_among(&mut self, socket: Socket, places: &[usize]) -> Option<Moved> {
        let from = self.route(socket).target;
        let route = &mut self.routes[usize::from(socket == Socket::Down)];
        let others: Vec<usize> = places.iter().copied().filter(|place| *place != from).collect();
        let drawn = route.hops.index(others.len().max(1));
        let to = *others.get(drawn)?;
        route.target = to;
        route.given_up_at = None;
        let verb = match socket {
            Socket::Up => "PUSH",
            Socket::Down => "PULL",
        };
        if socket == Socket::Down {
            self.known_to = None;
        }
        let [from, to] = [from, to].map(|place| self.machines[place].name());
        Some(Moved { socket, text: format!("{verb} goes to {to} from now on, and not to {from}") })
    }

    /// Reroutes a socket's traffic to another node if the current node has been unresponsive for
    /// too long. A node that is shutting down is treated as unresponsive.
    fn look_after(&mut self, now: Instant, socket: Socket) -> Option<Moved> {
        let patience = self.failover.clone()?;
        let answers = |machine: &Machine| {
            self.reaches(machine) && !machine.is_paused() && !machine.is_stopping()
        };
        let places = self.machines.iter().enumerate();
        let live: Vec<usize> =
            places.filter(|(_, machine)| answers(machine)).map(|(place, _)| place).collect();
        let route = &mut self.routes[usize::from(socket == Socket::Down)];
        if live.contains(&route.target) {
            route.given_up_at = None;
            return None;
        }
        let drawn = &mut route.patience;
        let at = *route.given_up_at.get_or_insert_with(|| now + drawn.between(&patience));
        if at > now || live.is_empty() { None } else { self.move_among(socket, &live) }
    }

    /// Routes the gateway's PUSH and PULL traffic only to these nodes, and to its first ones if
    /// they are among them. After this call, the load balancer no longer reroutes the traffic.
    pub(crate) fn stay_with(&mut self, nodes: &BTreeSet<NodeId>) -> Vec<Moved> {
        self.looks_at = None;
        self.routes.iter_mut().for_each(|route| route.hops_at = None);
        let mut inside: Vec<usize> = (0..self.machines.len()).collect();
        inside.retain(|place| nodes.contains(&self.machines[*place].id()));
        let move_inside = |socket| match *self.route(socket) {
            Route { first, .. } if inside.contains(&first) => self.move_among(socket, &[first]),
            Route { target, .. } if inside.contains(&target) => None,
            Route { .. } => self.move_among(socket, &inside),
        };
        SOCKETS.into_iter().filter_map(move_inside).collect()
    }
}

/// Returns the indexes of the nodes that a gateway's PUSH socket and PULL socket initially send to.
fn targets(seed: Seed, (place, name): (u32, &str), nodes: usize, spread: bool) -> [usize; 2] {
    let first = place as usize % nodes;
    if !spread || nodes < 2 {
        return [first, first];
    }
    let mut rng = seed.stream(&format!("spread {name}"));
    let (up, behind) = (rng.index(nodes), 1 + rng.index(nodes - 1));
    [up, (up + behind) % nodes]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_begin_at_one_node_or_spread_over_two() {
        assert_eq!(targets(Seed(1), (4, "gw5"), 3, false), [1, 1]);
        assert_eq!(targets(Seed(1), (4, "gw5"), 1, true), [0, 0]);
        let pairs = (0..200).map(|seed| targets(Seed(seed), (0, "gw1"), 3, true));
        let pairs: BTreeSet<[usize; 2]> = pairs.collect();
        assert_eq!(pairs.len(), 6, "every pair of two: {pairs:?}");
        assert!(pairs.iter().all(|[up, down]| up != down));
    }
}
