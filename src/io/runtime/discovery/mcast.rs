//! Discovers nodes through IPv4 multicast. Each node multicasts a discovery announcement
//! ([`cluster::discovery::beacon`]) every second.
//!
//! Source: RFC 1112 for multicast groups, and ip(7) for the socket options.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use cluster::discovery::beacon::BEACON_BYTES_MAX;
use cluster::discovery::{AnnouncedAddresses, DiscoveryState, Lookup};
use host::membership::discovery::DiscoveryHandle;
use settings::discovery::Mcast;
use socket2::{Domain, Socket, Type};
use tokio::net::UdpSocket;
use tokio::time::Instant;

use super::notice;

/// Interval at which a node sends its multicast announcement.
const BEACON_EVERY: Duration = Duration::from_secs(1);
/// The node opens a new socket and rejoins the multicast group after sending this many
/// announcements. The socket must be replaced regularly, because it silently stops receiving if its
/// network interface is deleted and recreated.
const BEACONS_PER_SOCKET: u32 = 5;

pub(super) async fn run(mcast: &Mcast, board: &DiscoveryHandle) {
    let (began, mut announced, mut joined) = (Instant::now(), AnnouncedAddresses::default(), None);
    loop {
        // Join the multicast group on the new socket before closing the old one. If the old
        // socket were closed first, this machine would briefly drop out of the multicast group.
        let error = match join(mcast, joined.is_none()) {
            Ok(socket) => {
                match exchange(mcast, joined.insert(socket), board, began, &mut announced).await {
                    Ok(()) => continue,
                    Err(error) => error,
                }
            }
            Err(error) => error,
        };
        let advice = if error.kind() == io::ErrorKind::AddrInUse {
            "other programs hold all of cluster.mcast.ports"
        } else {
            "set cluster.mcast.iface to this machine's address in the nodes' network"
        };
        board.record_lookup(Err(format!("multicast to {} fails: {error}; {advice}", mcast.group)));
        tokio::time::sleep(BEACON_EVERY).await;
    }
}

/// Binds a socket to the first available port, and joins the multicast group. Several nodes on
/// the same machine can share a port.
///
/// * `is_first`: whether the node is joining the multicast group for the first time.
fn join(mcast: &Mcast, is_first: bool) -> io::Result<UdpSocket> {
    for (taken, port) in mcast.ports.iter().enumerate() {
        let socket = Socket::new(Domain::IPV4, Type::DGRAM, None)?;
        socket.set_reuse_address(true)?;
        match socket.bind(&SocketAddr::from((mcast.group, *port)).into()) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => continue,
            bound => bound?,
        }
        socket.join_multicast_v4(&mcast.group, &mcast.interface)?;
        socket.set_multicast_if_v4(&mcast.interface)?;
        socket.set_multicast_ttl_v4(mcast.ttl.into())?;
        socket.set_multicast_loop_v4(mcast.loops)?;
        socket.set_nonblocking(true)?;
        if taken > 0 && is_first {
            let busy = &mcast.ports[..taken];
            tracing::warn!(?busy, port, "a multicast port is in use: this node takes the next");
        }
        return UdpSocket::from_std(socket.into());
    }
    Err(io::ErrorKind::AddrInUse.into())
}

/// Sends [`BEACONS_PER_SOCKET`] multicast announcements, and receives other nodes'
/// announcements in between.
///
/// * `began`: the instant from which the timestamps in `announced` are measured.
async fn exchange(
    mcast: &Mcast,
    socket: &UdpSocket,
    board: &DiscoveryHandle,
    began: Instant,
    announced: &mut AnnouncedAddresses,
) -> io::Result<()> {
    let now = || clock::Instant::ZERO + began.elapsed();
    // The buffer is one byte larger than the longest valid announcement, so that oversized
    // datagrams can be detected.
    let mut buffer = [0; BEACON_BYTES_MAX + 1];
    for _ in 0..BEACONS_PER_SOCKET {
        let own = notice(board).await;
        let beacon = own.beacon_key.seal(&own.address);
        for port in mcast.ports.iter().filter(|_| own.discovery_state != DiscoveryState::Apart) {
            socket.send_to(&beacon, (mcast.group, *port)).await?;
        }
        let until = Instant::now() + BEACON_EVERY;
        while Instant::now() < until {
            match tokio::time::timeout_at(until, socket.recv(&mut buffer)).await {
                Ok(Ok(length)) => match own.beacon_key.open(&buffer[..length]) {
                    Some(address) => announced.note(now(), address),
                    None => board.count_ignored(),
                },
                Ok(Err(error)) => return Err(error),
                Err(_) => {}
            }
        }
        board.record_lookup(Ok(Lookup { addresses: announced.addresses(now()), blocker: None }));
    }
    Ok(())
}
