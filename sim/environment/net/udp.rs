//! Simulates datagram sockets (UDP). Each socket has a bounded queue for received datagrams. When
//! the receive queue is full, further datagrams are dropped, as in a real kernel.
//!
//! A datagram to an IPv4 multicast group goes to every socket that has joined the group and is
//! bound to the datagram's port. Each receiving host gets its copy over a separate link, which can
//! lose or corrupt that copy.

use std::collections::{BTreeSet, VecDeque};
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use madsim::plugin::node;
use madsim::task::NodeId;

use super::queue::{Datagram, Scheduled};
use super::{DATAGRAM_LEN_MAX, Damage, Delivered, Inner, Net, Sent};
use crate::runtime::locked;

/// Maximum number of received datagrams in the queue of a socket. A Linux socket with a 208 KiB
/// buffer holds about this many small datagrams.
const QUEUE_BOUND: usize = 1_024;

/// Maximum number of multicast groups that a socket can join, as in Linux.
const GROUPS_MAX: usize = 20;

/// The state of a bound UDP socket, including its receive queue and multicast groups.
#[derive(Debug)]
pub(super) struct Port {
    /// ID of the socket that owns the port. After a host restarts, a new socket might bind the same
    /// port. Comparing socket IDs prevents the old socket from releasing that port.
    owner: u64,
    local: SocketAddr,
    groups: BTreeSet<Ipv4Addr>,
    /// Each datagram with its sender and the time of its arrival.
    queue: VecDeque<(Bytes, SocketAddr, Duration)>,
    /// Number of datagrams that have reached the queue of the socket so far.
    delivered: u64,
    waiting: Vec<Waker>,
}

impl Inner {
    fn send_datagram(
        &mut self,
        now: Duration,
        node: NodeId,
        (source, to): (SocketAddr, SocketAddr),
        payload: &[u8],
    ) {
        self.counts.sent += 1;
        if let Some(tap) = &mut self.taps.sent {
            tap(Sent { at: now, node, from: source, to, payload });
        }
        if let IpAddr::V4(group) = to.ip()
            && group.is_multicast()
        {
            let members = self.groups.get(&(group, to.port())).cloned().unwrap_or_default();
            self.counts.unclaimed += u64::from(members.is_empty());
            for member in members {
                self.carry(now, (node, member), (source, Some(group), to.port()), payload);
            }
            return;
        }
        match self.resolve(node, to.ip()) {
            Some(host) => self.carry(now, (node, host), (source, None, to.port()), payload),
            None => self.counts.unclaimed += 1,
        }
    }

    /// Sends a datagram over the link from one host to another.
    fn carry(
        &mut self,
        now: Duration,
        (from, to): (NodeId, NodeId),
        (source, group, port): (SocketAddr, Option<Ipv4Addr>, u16),
        payload: &[u8],
    ) {
        let link = self.link(from, to);
        let fate = link.fate(now, payload.len());
        let full = link.in_flight >= link.quality.in_flight || payload.len() > link.quality.mtu;
        let copies = if full { 0 } else { fate.arrivals.iter().flatten().count() };
        link.in_flight += copies;
        let cuts = link.cuts;
        self.counts.lost += u64::from(copies == 0);
        self.counts.duplicated += u64::from(copies == 2);
        self.counts.corrupted += u64::from(copies > 0 && fate.flipped.is_some());
        if copies == 0 {
            self.taps.damage(from, to, Damage::Lost);
        } else if fate.flipped.is_some() {
            self.taps.damage(from, to, Damage::Corrupted);
        }
        for at in fate.arrivals.into_iter().flatten().take(copies) {
            let mut bytes = payload.to_vec();
            if let Some(bit) = fate.flipped {
                let byte = usize::try_from(bit / 8).expect("a bit of the payload");
                bytes[byte] ^= 1 << (bit % 8);
            }
            let payload = Bytes::from(bytes);
            let datagram = Datagram { from, to, cuts, source, group, port, payload };
            self.schedule(at, Scheduled::Datagram(datagram));
        }
    }

    pub(super) fn deliver_datagram(&mut self, now: Duration, datagram: Datagram) {
        let Datagram { from, to, cuts, source, group, port, payload } = datagram;
        let link = self.link(from, to);
        link.in_flight -= 1;
        if link.is_cut() || link.cuts != cuts {
            self.counts.lost += 1;
            return self.taps.damage(from, to, Damage::Lost);
        }
        let bound = self.ports.get_mut(&(to, port));
        let Some(bound) = bound.filter(|bound| group.is_none_or(|g| bound.groups.contains(&g)))
        else {
            self.counts.unclaimed += 1;
            return;
        };
        if bound.queue.len() >= QUEUE_BOUND {
            self.counts.overflowed += 1;
            return self.taps.damage(from, to, Damage::Lost);
        }
        if let Some(tap) = &mut self.taps.delivered {
            let to_address = group.map_or(bound.local, |group| SocketAddr::from((group, port)));
            tap(Delivered { at: now, node: to, from: source, to: to_address, payload: &payload });
        }
        bound.queue.push_back((payload, source, now));
        bound.delivered += 1;
        self.counts.delivered += 1;
        bound.waiting.drain(..).for_each(Waker::wake);
    }

    fn leave(&mut self, group: Ipv4Addr, (node, port): (NodeId, u16)) {
        if let Some(members) = self.groups.get_mut(&(group, port)) {
            members.remove(&node);
            if members.is_empty() {
                self.groups.remove(&(group, port));
            }
        }
    }

    fn unbind(&mut self, place: (NodeId, u16)) {
        let groups = self.ports.remove(&place).map(|port| port.groups);
        for group in groups.into_iter().flatten() {
            self.leave(group, place);
        }
    }

    /// Closes all datagram sockets of a host that has died.
    pub(super) fn unbind_all(&mut self, node: NodeId) {
        let range = (node, u16::MIN)..=(node, u16::MAX);
        let places: Vec<_> = self.ports.range(range).map(|(place, _)| *place).collect();
        places.into_iter().for_each(|place| self.unbind(place));
    }
}

impl Net {
    /// Returns how many datagrams a socket has received since it was bound to its port. Returns
    /// `None` if no socket is bound to the port.
    pub fn delivered_to(&self, node: NodeId, port: u16) -> Option<u64> {
        locked(&self.inner).ports.get(&(node, port)).map(|port| port.delivered)
    }
}

/// A bound datagram socket. All I/O on the socket fails after its host has died.
#[derive(Debug)]
pub struct UdpSocket {
    net: Arc<Net>,
    node: NodeId,
    id: u64,
    local: SocketAddr,
}

impl UdpSocket {
    /// Binds a UDP socket on the calling task's simulated host.
    ///
    /// * `address`: port 0 means any free port. An unspecified IP address stands for the host's own
    ///   address.
    /// * Errors: `AddrInUse` or `AddrNotAvailable`. If the host has no IP address, the error is
    ///   `NetworkDown`.
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        let (net, node) = (Net::current(), node());
        let mut inner = locked(&net.inner);
        let local =
            inner.claim(node, address, |inner, port| inner.ports.contains_key(&(node, port)))?;
        let id = inner.number();
        let port = Port {
            owner: id,
            local,
            groups: BTreeSet::new(),
            queue: VecDeque::new(),
            delivered: 0,
            waiting: Vec::new(),
        };
        inner.ports.insert((node, local.port()), port);
        drop(inner);
        Ok(Self { net, node, id, local })
    }

    /// Returns the address to which the socket is bound, including the port that was actually
    /// assigned.
    pub fn local_addr(&self) -> SocketAddr {
        self.local
    }

    /// Adds the socket to a multicast group. The socket then receives all datagrams that are sent
    /// to the group on the socket's port, including its own datagrams.
    ///
    /// Errors: `InvalidInput` if the address is not a multicast address; `AddrInUse` if the socket
    /// is already in the group; `QuotaExceeded` if the socket is in 20 groups; `NotConnected` if
    /// the host has died.
    pub fn join_multicast(&self, group: Ipv4Addr) -> io::Result<()> {
        if !group.is_multicast() {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        let mut inner = locked(&self.net.inner);
        let port = self.port(&mut inner)?;
        if port.groups.len() >= GROUPS_MAX {
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        if !port.groups.insert(group) {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        inner.groups.entry((group, self.local.port())).or_default().insert(self.node);
        Ok(())
    }

    /// Removes the socket from a multicast group. The socket stops receiving the group's datagrams
    /// immediately, including those already in flight.
    ///
    /// Errors: `AddrNotAvailable` if the socket is not in the group; `NotConnected` if the host has
    /// died.
    pub fn leave_multicast(&self, group: Ipv4Addr) -> io::Result<()> {
        let mut inner = locked(&self.net.inner);
        if !self.port(&mut inner)?.groups.remove(&group) {
            return Err(io::ErrorKind::AddrNotAvailable.into());
        }
        inner.leave(group, (self.node, self.local.port()));
        Ok(())
    }

    /// Sends one datagram. The simulated link decides whether and when the datagram arrives. A
    /// datagram to a multicast group is sent separately to each member.
    ///
    /// Errors: `InvalidInput` if the payload is longer than [`DATAGRAM_LEN_MAX`]; `NotConnected` if
    /// the host has died.
    pub fn send_to(&self, to: SocketAddr, payload: &[u8]) -> io::Result<()> {
        if payload.len() > DATAGRAM_LEN_MAX {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        let now = self.net.now();
        let mut inner = locked(&self.net.inner);
        self.port(&mut inner)?;
        inner.send_datagram(now, self.node, (self.local, to), payload);
        Ok(())
    }

    /// Waits for one datagram, and returns its payload and its sender. This function is
    /// cancel-safe, and several tasks can wait at the same time.
    ///
    /// Errors: returns `NotConnected` if this socket's simulated host has died.
    pub async fn recv_from(&self) -> io::Result<(Bytes, SocketAddr)> {
        self.recv_with_wait().await.map(|(payload, from, _)| (payload, from))
    }

    /// Like [`Self::recv_from`], and also returns how long the datagram has been in the queue.
    pub async fn recv_with_wait(&self) -> io::Result<(Bytes, SocketAddr, Duration)> {
        poll_fn(|cx| {
            let now = self.net.now();
            let mut inner = locked(&self.net.inner);
            let port = match self.port(&mut inner) {
                Ok(port) => port,
                Err(error) => return Poll::Ready(Err(error)),
            };
            if let Some((payload, from, at)) = port.queue.pop_front() {
                return Poll::Ready(Ok((payload, from, now.saturating_sub(at))));
            }
            if !port.waiting.iter().any(|waker| waker.will_wake(cx.waker())) {
                port.waiting.push(cx.waker().clone());
            }
            Poll::Pending
        })
        .await
    }

    fn port<'a>(&self, inner: &'a mut Inner) -> io::Result<&'a mut Port> {
        inner
            .ports
            .get_mut(&(self.node, self.local.port()))
            .filter(|port| port.owner == self.id)
            .ok_or_else(|| io::ErrorKind::NotConnected.into())
    }
}

impl Drop for UdpSocket {
    fn drop(&mut self) {
        let mut inner = locked(&self.net.inner);
        if self.port(&mut inner).is_ok() {
            inner.unbind((self.node, self.local.port()));
        }
    }
}
