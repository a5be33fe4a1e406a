//! Restoring a backup creates a new cluster from an old cluster's data, and so does recovering from
//! a surviving node. After a restore or recovery, this module detects whether the old cluster is
//! still running. If the old and new clusters ran side by side, they would serve the same devices
//! and eventually send the same downlink frame counter twice.
//!
//! This module also lets a command-line tool perform the peer handshake with a node, to check the
//! cluster cookie and compare clocks.

use std::sync::{Arc, Mutex, PoisonError};

use bytes::BytesMut;
use clock::Duration;
use cluster::clock_skew::ClockReading;
use cluster::identity::NodeKey;
use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use store::Id;
use zeroize::Zeroizing;

use crate::env::net::Stream;
use crate::env::world::World;
use crate::peer::message::{
    Frame, Hello, HelloResponse, NodeStatus, Request, Response, VERSIONS, decode, encode,
    hides_running_node,
};
use crate::peer::noise::{self, Channel, KeyPair, NoiseError};
use crate::peer::{CookieKey, Peers};

/// A running node that [`find_member`] has found in the requested cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundNode {
    /// Name of the node, in the form `name@host`.
    pub name: String,
    /// The address at which the node responded.
    pub address: String,
}

/// Searches the given addresses for a node of the cluster `cluster`. The search also works from a
/// process that is not a cluster member and has no data folder.
///
/// * `cookie`: the key that is derived from the cluster cookie. The peer handshake uses it as the
///   pre-shared key. Only nodes with the same cluster cookie respond to the handshake.
/// * Returns the first matching node. The search also finds nodes of a new cluster that was
///   restored or recovered from `cluster`. The search takes a few seconds if one of the machines
///   does not respond.
pub fn find_member<'a>(
    world: &'a Arc<dyn World>,
    cookie: CookieKey,
    cluster: Id,
    addresses: &'a [String],
) -> BoxFuture<'a, Option<FoundNode>> {
    Box::pin(async move {
        let peers = client_peers(world, cookie, "restore@localhost");
        let looked = join_all(addresses.iter().map(|address| async {
            let dialled = match peers.dial(address, None).await {
                Ok(dialled) => dialled,
                // Its cluster is unknown, but it has the cookie and a member's address.
                Err(why) if hides_running_node(&why) => {
                    return Some(FoundNode { name: "a node".to_owned(), address: address.clone() });
                }
                Err(_) => return None,
            };
            let hello = Arc::clone(&dialled.hello);
            let address = address.clone();
            let is_relative = hello.cluster == Some(cluster) || hello.parent == Some(cluster);
            is_relative.then(|| FoundNode { name: hello.name.clone(), address })
        }));
        let found = looked.await.into_iter().flatten().next();
        peers.close();
        found
    })
}

/// Creates a peer connection manager for a command-line tool that connects to nodes but is not a
/// node itself. The tool sends no cluster id and no address in its handshake, so the nodes keep no
/// record of the tool.
fn client_peers(world: &Arc<dyn World>, cookie: CookieKey, name: &str) -> Peers {
    let hello = Hello {
        versions: VERSIONS,
        cluster: None,
        raft_id: None,
        boot: 0,
        name: name.to_owned(),
        address: String::new(),
        feature_level: store::limits::FEATURE_LEVEL,
        seeds: None,
        members: 0,
        devices: 0,
        joining: false,
        region: None,
        started: world.now().wall.unix_micros(),
        connection: None,
        to: None,
        log_state: None,
        maybe_stale: false,
        parent: None,
        discovery_state: None,
        holds: None,
        origin: None,
        seeks: None,
    };
    // Use a random identity key, so that no node mistakes the command-line tool for a cluster
    // member.
    let identity = KeyPair::new(Zeroizing::new(world.seed()));
    Peers::new(world.clone(), identity, cookie, hello)
}

/// The information that a command-line tool obtains by connecting to a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandshakeInfo {
    /// Name of the node, in the form `name@host`.
    pub name: String,
    /// The id of the node's cluster, or `None` if the node does not belong to a cluster yet.
    pub cluster: Option<Id>,
    /// The difference between the node's wall clock and this machine's clock. `None` if the node
    /// does not report its time.
    pub clock: Option<ClockOffset>,
}

/// The difference between a node's wall clock and this machine's wall clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockOffset {
    /// The remote node's clock minus the local clock, in microseconds.
    pub ahead_us: i64,
    /// The maximum measurement error, which is half the round-trip time.
    pub error: Duration,
}

/// The reason why a command-line tool's handshake with a node failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandshakeError {
    /// The remote side closed the connection after the first handshake message. A node closes the
    /// connection at this point if its cluster cookie differs from the tool's cookie.
    Cookie,
    /// The handshake failed for any other reason, which the string explains to the operator.
    Other(String),
}

impl From<NoiseError> for HandshakeError {
    fn from(error: NoiseError) -> Self {
        match error {
            NoiseError::HungUp | NoiseError::WrongCookie => Self::Cookie,
            NoiseError::Malformed(_) | NoiseError::Io(_) => Self::Other(error.to_string()),
        }
    }
}

/// Performs the peer handshake with the node at the other end of `stream`, and requests the node's
/// wall-clock time. This function tries only once. If the attempt fails, the error says whether the
/// cause was a wrong cluster cookie. This function has no timeout, so the caller must apply one.
///
/// * Errors: [`HandshakeError`].
pub fn handshake<'a>(
    world: &'a Arc<dyn World>,
    cookie: &'a CookieKey,
    stream: Box<dyn Stream>,
) -> BoxFuture<'a, Result<HandshakeInfo, HandshakeError>> {
    Box::pin(async move {
        let peers =
            client_peers(world, cookie.clone(), world.certified_as().unwrap_or("doctor@localhost"));
        let (reader, mut writer) = stream.split();
        let Channel { mut sealer, mut opener, .. } =
            noise::initiate(reader, &mut *writer, &peers.credentials()).await?;
        let mut exchange = async |message: &[u8]| {
            let mut out = BytesMut::new();
            sealer.seal(message, &mut out);
            writer.write_all(&out).await?;
            opener.next().await
        };
        let hello = match decode(&exchange(&encode(&peers.hello())).await?) {
            Some(HelloResponse::Welcome(hello)) if hello.is_valid() => hello,
            Some(HelloResponse::Refused(why)) => return Err(HandshakeError::Other(why)),
            Some(_) | None => {
                return Err(HandshakeError::Other("it does not greet as a node does".into()));
            }
        };
        let asked = world.now().instant;
        let response =
            exchange(&Frame::Request { number: 1, body: encode(&Request::Ping) }.encode()).await?;
        let now = world.now();
        let mut clock = None;
        if let Some(Frame::Response { body, .. }) = Frame::decode(&response)
            && let Some(Response::Pong(NodeStatus { wall: Some(wall), .. })) = decode(&body)
        {
            let ahead_us = ClockReading::new(wall, asked, now.instant).ahead(now);
            clock = Some(ClockOffset { ahead_us, error: now.instant.since(asked) / 2 });
        }
        Ok(HandshakeInfo { name: hello.name, cluster: hello.cluster, clock })
    })
}

/// Tracks whether any node of the old cluster is still running after a restore or recovery. A
/// restore or recovery creates a new cluster from the old cluster's data. If both clusters kept
/// running, they would serve the same devices.
#[derive(Debug, Default)]
pub(crate) struct ParentCluster(Mutex<Option<(NodeKey, String)>>);

impl ParentCluster {
    /// Records that a node of the old cluster is still running. The argument is that node's
    /// identity key and name. Pass `None` to clear the record. Callers pass `None` when the old
    /// cluster's node joins this cluster, or when the operator runs `tern cluster standalone`.
    pub(crate) fn set(&self, running_node: Option<(NodeKey, String)>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = running_node;
    }

    /// Returns the identity key and name of a node that is still running in the old cluster.
    /// Returns `None` if no such node has been found.
    pub(crate) fn running_node(&self) -> Option<(NodeKey, String)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns a message that tells the operator why this node has stopped serving gateways, and
    /// what to do. Returns `None` if this node has not found a running node of the old cluster.
    pub(crate) fn warning(&self) -> Option<String> {
        let (_, name) = self.running_node()?;
        Some(format!(
            "{name} runs in the cluster from which this one was made, and both would serve the \
             same devices, so this node serves no gateways. If that cluster shall live, let this \
             node return to it: `tern cluster join {name} --discard-local`. If this one shall \
             live, give that command on each node of the other cluster, with the name of this \
             node. If they are switched off for good: `tern cluster standalone`"
        ))
    }
}
