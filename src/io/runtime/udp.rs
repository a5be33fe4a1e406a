//! The UDP socket for gateways. It replies from the address that a datagram was sent to.
//!
//! Packet forwarders connect their sockets, so they drop datagrams from any other address, and so
//! does a NAT. Left to itself, the kernel sends from the machine's first address, which is wrong
//! for a virtual address. The socket therefore remembers the local address that each sender has
//! used. This also serves a downlink that is sent much later, or on behalf of another node.
//!
//! Source: ip(7) `IP_PKTINFO`, RFC 3542 §6, udp(7) `UDP_GRO`, socket(7) `SO_TIMESTAMPNS`.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use host::env::net::{Arrival, Datagrams};
use quinn_udp::{RecvMeta, Transmit, UdpSocketState};
use rustix::net::sockopt::{self, Ipv4PathMtuDiscovery};
use socket2::{Domain, Socket, Type};
use tokio::io::Interest;
use tokio::net::UdpSocket;

use crate::world::UDP_BUFFER_BYTES;

/// A sender is remembered until at least this many others have sent. A gateway has two sockets.
const SENDERS_MIN: usize = 2 * gateway::semtech::REGISTERED_MAX;

/// How many buffers one system call fills, and the size of each.
const BATCH: usize = 16;
const BUFFER_BYTES: usize = 65_536;

/// A bound UDP socket.
#[derive(Debug)]
pub struct UdpSocketBound {
    socket: UdpSocket,
    state: UdpSocketState,
    local_addresses: Mutex<LocalAddresses>,
    received: Mutex<Received>,
    bound_at: Instant,
}

#[derive(Debug)]
struct Received {
    /// [`BATCH`] buffers. Only the pages that a datagram has reached take memory.
    buffers: Vec<u8>,
    /// Each with its sender, and with the time that it has spent in the kernel.
    waiting: VecDeque<(Vec<u8>, SocketAddr, Duration)>,
}

impl UdpSocketBound {
    /// Binds a socket to `address`.
    ///
    /// * `all`: every address for gateways. `[::]` also takes IPv4, unless one of these is an IPv4
    ///   address with the same port.
    pub(crate) fn bind(address: SocketAddr, all: &[SocketAddr]) -> io::Result<Self> {
        let socket = Socket::new(Domain::for_address(address), Type::DGRAM, None)?;
        let takes_ipv4 = |other: &SocketAddr| other.is_ipv4() && other.port() == address.port();
        if address.is_ipv6() && address.ip().is_unspecified() && all.iter().any(takes_ipv4) {
            socket.set_only_v6(true)?;
        }
        // The kernel may grant a smaller buffer.
        let _ = socket.set_recv_buffer_size(UDP_BUFFER_BYTES);
        // Before the bind, so that the first datagram has its local address, too.
        let state = UdpSocketState::new((&socket).into())?;
        // The crate forbids fragments, because QUIC probes the path itself. A PULL_RESP must also
        // pass an IPv4 tunnel with a small MTU. It always fits the 1,280 bytes of IPv6.
        sockopt::set_ip_mtu_discover(&socket, Ipv4PathMtuDiscovery::WANT)?;
        socket.bind(&address.into())?;
        let socket = UdpSocket::from_std(socket.into())?;
        let received =
            Received { buffers: vec![0; BATCH * BUFFER_BYTES], waiting: VecDeque::new() };
        let (received, bound_at) = (received.into(), Instant::now());
        Ok(Self { socket, state, local_addresses: Mutex::default(), received, bound_at })
    }

    /// The kernel notes the wall clock, which a machine without a battery sets while Tern boots.
    fn time_since(&self, timestamp: Duration) -> Duration {
        let since = SystemTime::now().duration_since(UNIX_EPOCH + timestamp);
        since.unwrap_or_default().min(self.bound_at.elapsed())
    }

    fn receive_batch(&self) -> io::Result<()> {
        let Received { buffers, waiting } = &mut *lock(&self.received);
        let mut slices: Vec<_> = buffers.chunks_mut(BUFFER_BYTES).map(IoSliceMut::new).collect();
        let mut metas = [RecvMeta::default(); BATCH];
        let count = self.state.recv((&self.socket).into(), &mut slices, &mut metas)?;
        for (meta, buffer) in metas.iter().zip(&slices).take(count) {
            if let Some(local) = meta.dst_ip {
                lock(&self.local_addresses).insert(meta.addr, local);
            }
            // The kernel may put several datagrams of one sender into one buffer (receive offload).
            let datagrams = buffer[..meta.len].chunks(meta.stride.max(1)).map(<[u8]>::to_vec);
            let empty = (meta.len == 0).then(Vec::new);
            let waited = meta.timestamp.map_or(Duration::ZERO, |at| self.time_since(at));
            waiting.extend(datagrams.chain(empty).map(|datagram| (datagram, meta.addr, waited)));
        }
        Ok(())
    }

    fn send_from(&self, from: Option<IpAddr>, to: SocketAddr, contents: &[u8]) -> io::Result<()> {
        // No ECN mark: nothing in the protocol of gateways reacts to congestion.
        let transmit =
            Transmit { destination: to, ecn: None, contents, segment_size: None, src_ip: from };
        self.state.try_send((&self.socket).into(), &transmit)
    }
}

impl Datagrams for UdpSocketBound {
    fn poll_recv(&self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<Arrival>> {
        loop {
            if let Some((datagram, from, waited)) = lock(&self.received).waiting.pop_front() {
                let length = datagram.len().min(buffer.len());
                buffer[..length].copy_from_slice(&datagram[..length]);
                return Poll::Ready(Ok(Arrival { length, from, waited }));
            }
            ready!(self.socket.poll_recv_ready(context))?;
            if let Err(error) = self.socket.try_io(Interest::READABLE, || self.receive_batch())
                && error.kind() != io::ErrorKind::WouldBlock
            {
                return Poll::Ready(Err(error));
            }
        }
    }

    fn try_send(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        let from = lock(&self.local_addresses).get(to);
        match self.send_from(from, to, datagram) {
            // The address is a broadcast address, or has moved to another machine.
            Err(error) if from.is_some() && error.kind() != io::ErrorKind::WouldBlock => {
                self.send_from(None, to, datagram)
            }
            sent => sent,
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Source: proc_net(5). Of a line's columns, the tenth is the inode and the last the drops.
    fn dropped(&self) -> Option<u64> {
        let inode = rustix::fs::fstat(&self.socket).ok()?.st_ino.to_string();
        let table = if self.local_addr().ok()?.is_ipv4() { "udp" } else { "udp6" };
        let table = std::fs::read_to_string(format!("/proc/self/net/{table}")).ok()?;
        let own = table.lines().find(|line| line.split_whitespace().nth(9) == Some(&inode))?;
        own.split_whitespace().last()?.parse().ok()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The local address to which each sender has last sent. Two generations bound the memory.
#[derive(Debug, Default)]
struct LocalAddresses {
    recent: BTreeMap<SocketAddr, IpAddr>,
    older: BTreeMap<SocketAddr, IpAddr>,
}

impl LocalAddresses {
    fn insert(&mut self, sender: SocketAddr, local: IpAddr) {
        self.recent.insert(sender, local);
        if self.recent.len() >= SENDERS_MIN {
            self.older = std::mem::take(&mut self.recent);
        }
    }

    fn get(&self, sender: SocketAddr) -> Option<IpAddr> {
        self.recent.get(&sender).or_else(|| self.older.get(&sender)).copied()
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn bound(address: &str) -> UdpSocketBound {
        UdpSocketBound::bind(address.parse().unwrap(), &[]).unwrap()
    }

    #[tokio::test]
    async fn coalesced_and_empty_datagrams_arrive_one_by_one() {
        let (server, client) = (bound("127.0.0.1:0"), bound("127.0.0.1:0"));
        let destination = server.local_addr().unwrap();
        // Loopback hands the segments of one transmission to the receiver in one buffer.
        let (contents, segment_size) = (b"aaabbbc", Some(3));
        let transmit = Transmit { destination, ecn: None, contents, segment_size, src_ip: None };
        client.state.try_send((&client.socket).into(), &transmit).unwrap();
        client.try_send(destination, b"").unwrap();
        client.try_send(destination, b"dddd").unwrap();
        let mut buffer = [0; 64];
        for expected in ["aaa", "bbb", "c", "", "dddd"] {
            let Arrival { length, from, .. } =
                <dyn Datagrams>::recv(&server, &mut buffer).await.unwrap();
            assert_eq!(&buffer[..length], expected.as_bytes());
            assert_eq!(from, client.local_addr().unwrap());
        }
    }

    #[tokio::test]
    async fn a_reply_may_be_fragmented_and_leaves_when_its_address_is_gone() {
        let (server, client) = (bound("127.0.0.1:0"), bound("127.0.0.1:0"));
        assert_eq!(sockopt::ip_mtu_discover(&server.socket), Ok(Ipv4PathMtuDiscovery::WANT));
        let to = client.local_addr().unwrap();
        lock(&server.local_addresses).insert(to, Ipv4Addr::BROADCAST.into());
        server.try_send(to, b"ack").unwrap();
        let Arrival { length, from, .. } =
            <dyn Datagrams>::recv(&client, &mut [0; 8]).await.unwrap();
        assert_eq!((length, from), (3, server.local_addr().unwrap()));
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn what_the_kernel_drops_is_counted() {
        let (server, client) = (bound("127.0.0.1:0"), bound("127.0.0.1:0"));
        sockopt::set_socket_recv_buffer_size(&server.socket, 4_096).unwrap();
        (0..50).for_each(|_| client.try_send(server.local_addr().unwrap(), &[0; 1_000]).unwrap());
        let dropped = (0..100).find_map(|_| server.dropped().filter(|count| *count > 40));
        assert!(dropped.is_some_and(|count| count < 50), "{dropped:?}");
    }

    #[test]
    fn a_flood_of_senders_is_forgotten_and_a_gateway_that_keeps_sending_is_not() {
        let sender = |number| SocketAddr::from((Ipv4Addr::from_bits(number), 1700));
        let (gateway, local) = (sender(u32::MAX), IpAddr::from([192, 0, 2, 1]));
        let (mut addresses, generation) = (LocalAddresses::default(), SENDERS_MIN - 1);
        let mut flood = (0..).map(sender);
        for _ in 0..3 {
            addresses.insert(gateway, local);
            flood.by_ref().take(generation).for_each(|other| addresses.insert(other, local));
            assert_eq!(addresses.get(gateway), Some(local));
        }
        assert_eq!(addresses.get(sender(0)), None);
        assert!(addresses.recent.len() + addresses.older.len() < 2 * SENDERS_MIN);
    }
}
