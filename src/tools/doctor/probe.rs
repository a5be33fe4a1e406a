//! Probes a peer address by following the same steps as a node: resolve the name, connect, and
//! perform the handshake.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use host::env::world::World;
use host::peer::CookieKey;
use host::recovery::parent_cluster::{self, HandshakeError, HandshakeInfo};
use tokio::time::timeout;

/// Timeout for each step of a probe: name resolution, connecting and the handshake. This value
/// roughly matches the timeout that a node uses when it connects to a peer.
pub(super) const STEP_MAX: Duration = Duration::from_secs(3);
/// Maximum number of IP addresses to try for one host name.
const ADDRESSES_MAX: usize = 8;

/// The outcome of probing a peer address. The variants are ordered by how far the probe got, from a
/// failed name lookup to a completed handshake.
#[derive(Debug)]
pub(super) enum ProbeResult {
    /// The host name could not be resolved; the string gives the reason.
    Unresolved(String),
    /// The connection attempt got no response. Contains the network error, or `None` if the attempt
    /// timed out.
    Silent(Option<String>),
    /// The remote machine refused the connection, which indicates that nothing is listening on the
    /// port.
    Refused,
    /// The port is open. The handshake was not tested, because `tern doctor` has no usable cluster
    /// cookie.
    Open,
    HandshakeFailed(HandshakeError),
    Connected(HandshakeInfo),
}

impl ProbeResult {
    const fn rank(&self) -> u8 {
        match self {
            Self::Unresolved(_) => 0,
            Self::Silent(_) => 1,
            Self::Refused => 2,
            Self::Open | Self::HandshakeFailed(_) => 3,
            Self::Connected(_) => 4,
        }
    }
}

/// Resolves `host:port` to a non-empty list of socket addresses.
///
/// * Errors: a message that explains why name resolution failed.
pub(super) async fn resolve(
    world: &Arc<dyn World>,
    address: &str,
) -> Result<Vec<SocketAddr>, String> {
    match timeout(STEP_MAX, world.resolve(address)).await {
        Ok(Ok(places)) if places.is_empty() => {
            Err("it has no address of the IP version in node.proto_dist".to_owned())
        }
        Ok(Ok(places)) => Ok(places.into_iter().take(ADDRESSES_MAX).collect()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("the name server does not answer in time".to_owned()),
    }
}

/// Probes every IP address that `address` resolves to. Returns the best outcome, because a peer is
/// reachable if any one of its IP addresses works.
pub(super) async fn probe(
    world: &Arc<dyn World>,
    address: &str,
    cookie: Option<&CookieKey>,
) -> ProbeResult {
    let places = match resolve(world, address).await {
        Ok(places) => places,
        Err(why) => return ProbeResult::Unresolved(why),
    };
    let all = join_all(places.into_iter().map(|place| probe_address(world, place, cookie))).await;
    all.into_iter().max_by_key(ProbeResult::rank).unwrap_or(ProbeResult::Silent(None))
}

async fn probe_address(
    world: &Arc<dyn World>,
    place: SocketAddr,
    cookie: Option<&CookieKey>,
) -> ProbeResult {
    let stream = match timeout(STEP_MAX, world.connect_peer(place)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => {
            return ProbeResult::Refused;
        }
        Ok(Err(error)) if error.kind() == ErrorKind::InvalidData => {
            return ProbeResult::HandshakeFailed(HandshakeError::Other(error.to_string()));
        }
        Ok(Err(error)) => return ProbeResult::Silent(Some(error.to_string())),
        Err(_) => return ProbeResult::Silent(None),
    };
    let Some(cookie) = cookie else { return ProbeResult::Open };
    match timeout(STEP_MAX, parent_cluster::handshake(world, cookie, stream)).await {
        Ok(Ok(greeted)) => ProbeResult::Connected(greeted),
        Ok(Err(rebuff)) => ProbeResult::HandshakeFailed(rebuff),
        Err(_) => ProbeResult::HandshakeFailed(HandshakeError::Other("it says nothing".to_owned())),
    }
}
