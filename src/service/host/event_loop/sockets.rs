//! Binds the sockets of a node when the node starts. The sockets are closed when the node ends.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use cluster::identity::PeerAddress;

use crate::env::net::{Arrival, Datagrams, Listener};
use crate::env::runtime::{AsyncRuntime as _, MpscSender, Runtime, Tx};
use crate::env::world::World;
use crate::event_loop::datagram_queue::Datagram;
use crate::event_loop::handle::StartError;
use crate::event_loop::message::Event;

/// Maximum size of a UDP datagram in bytes.
const DATAGRAM_MAX: usize = 65_535;
/// While datagrams come, the kernel is asked so often how many it has dropped.
const CHECK_DROPS_EVERY: clock::Duration = clock::Duration::from_secs(1);

/// Returns the address at which other nodes reach this node. If the text has no port, or port 0,
/// the address gets the port on which the node listens.
pub(crate) fn advertised(text: &str, bound: Option<SocketAddr>) -> Result<PeerAddress, StartError> {
    let error = |why: String| StartError::Address { text: text.to_owned(), why };
    let port = bound.map_or(0, |bound| bound.port());
    let has_port = text.rsplit_once(']').map_or(text, |(_, rest)| rest).contains(':');
    let host = if has_port { text.strip_suffix(":0") } else { Some(text) };
    let text = match host.filter(|_| port != 0) {
        Some(host) => format!("{host}:{port}"),
        None => text.to_owned(),
    };
    text.parse().map_err(|why: cluster::identity::PeerAddressError| error(why.to_string()))
}

/// Opens the listener for peer connections. The candidate addresses are tried in order until a free
/// port is found.
pub(crate) async fn bind_peers(
    world: &dyn World,
    candidates: &[SocketAddr],
) -> Result<Option<Box<dyn Listener>>, StartError> {
    for address in candidates {
        match world.bind_listener(*address).await {
            Ok(listener) => return Ok(Some(listener)),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            Err(source) => {
                return Err(StartError::Bind { what: "tcp", address: *address, source });
            }
        }
    }
    match (candidates.first(), candidates.last()) {
        (Some(first), Some(last)) => {
            Err(StartError::PortRange { first: first.port(), last: last.port() })
        }
        _ => Ok(None),
    }
}

pub(crate) async fn bind_gateways(
    world: &dyn World,
    addresses: &[SocketAddr],
) -> Result<Vec<Arc<dyn Datagrams>>, StartError> {
    let mut sockets = Vec::new();
    for address in addresses {
        let bound = world.bind_datagrams(*address).await;
        let error = |source| StartError::Bind { what: "udp", address: *address, source };
        sockets.push(bound.map_err(error)?);
    }
    Ok(sockets)
}

pub(crate) async fn bind_mqtt(
    world: &dyn World,
    addresses: &[SocketAddr],
) -> Result<Vec<Box<dyn Listener>>, StartError> {
    let mut listeners = Vec::new();
    for address in addresses {
        let bound = world.bind_mqtt(listeners.len(), *address).await;
        let error = |source| StartError::Bind { what: "tcp", address: *address, source };
        listeners.push(bound.map_err(error)?);
    }
    Ok(listeners)
}

pub(crate) async fn bind_stations(
    world: &dyn World,
    addresses: &[SocketAddr],
) -> Result<Vec<Box<dyn Listener>>, StartError> {
    let mut listeners = Vec::new();
    for (index, address) in addresses.iter().enumerate() {
        let error = |source| StartError::Bind { what: "tcp", address: *address, source };
        listeners.extend(world.bind_station(index, *address).await.map_err(error)?);
    }
    Ok(listeners)
}

pub(crate) async fn receive(
    world: Arc<dyn World>,
    listener: u8,
    socket: Arc<dyn Datagrams>,
    events: Tx<Event>,
) {
    let mut buffer = vec![0; DATAGRAM_MAX];
    let (mut dropped, mut checked_at) = (0, world.now().instant);
    loop {
        let Ok(Arrival { length, from, waited }) = socket.recv(&mut buffer).await else {
            Runtime::sleep(clock::Duration::from_millis(1)).await;
            continue;
        };
        let bytes = Bytes::copy_from_slice(&buffer[..length]);
        let at = world.now().instant;
        let datagram = Datagram { listener, from, bytes, at, in_socket: waited };
        if events.send(Event::Datagram(datagram)).await.is_err() {
            return;
        }
        if at.since(checked_at) >= CHECK_DROPS_EVERY {
            checked_at = at;
            if let Some(total) = socket.dropped().filter(|total| *total > dropped) {
                let count = total - core::mem::replace(&mut dropped, total);
                events.send(Event::KernelDrops(count)).await.ok();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bound_port_is_advertised_unless_another_was_given() {
        let bound: SocketAddr = "0.0.0.0:6469".parse().unwrap();
        for (given, expected) in [
            ("h1:0", "h1:6469"),
            ("h1", "h1:6469"),
            ("[::1]", "[::1]:6469"),
            ("[::1]:0", "[::1]:6469"),
            ("h1:6369", "h1:6369"),
        ] {
            assert_eq!(advertised(given, Some(bound)).unwrap().to_string(), expected);
        }
        assert_eq!(advertised("h1", None).unwrap().to_string(), "h1:6369");
    }
}
