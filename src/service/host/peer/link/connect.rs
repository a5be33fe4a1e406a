//! Makes one attempt to connect a peer link.
//!
//! The link tries every known address of the peer, and every IP address that each host name
//! resolves to. The attempt succeeds as soon as the expected node responds. An outdated address
//! might now belong to a different node. That node identifies itself in its `Hello` message. If
//! node C answers a connection meant for node B, this node records the address as a way to reach C.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::PoisonError;
use std::sync::atomic::Ordering;

use bytes::BytesMut;

use super::super::noise::{self, Channel, NoiseError};
use super::{ANOTHER_MEMBER, CONNECT_MAX, Connection, Expected, HOST_IPS_MAX, Shared};
use crate::env::net::{ANOTHER_NODE, Stream};
use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::peer::message::{Hello, HelloResponse, decode, encode, hides_running_node};

/// The error message used when the remote node is a former member and now belongs to another
/// cluster.
const ANOTHER_CLUSTER: &str = "that node belongs to another cluster by now";
/// The error message used when the remote member reports that its data folder might be outdated. A
/// member with a possibly outdated data folder does not take part in Raft.
const WAITS: &str = "that node runs on a copied or older data folder and does not take part yet: \
                     its own log says what it waits for";

/// The reason why a connection attempt failed.
pub(super) enum Failure {
    /// The peer reports that this node has been removed from the cluster.
    Removed,
    Missed(FailedAttempt),
}

/// The details of a connection attempt that failed to reach the expected node.
pub(super) struct FailedAttempt {
    pub(super) address: String,
    pub(super) why: String,
    /// Whether anything accepted the TCP connection, be it a Tern node or another program.
    pub(super) responded: bool,
}

fn silence(address: &str, why: &dyn core::fmt::Display) -> Failure {
    let (address, why) = (address.to_owned(), why.to_string());
    Failure::Missed(FailedAttempt { address, why, responded: false })
}

fn refusal(address: &str, why: &dyn core::fmt::Display) -> Failure {
    let (address, why) = (address.to_owned(), why.to_string());
    Failure::Missed(FailedAttempt { address, why, responded: true })
}

impl Expected {
    /// Returns whether this connection failure should be logged. An unresponsive member is not
    /// logged here, because the `outages` module logs that case.
    pub(super) fn is_noted(self, miss: &FailedAttempt) -> bool {
        match self {
            Self::Any | Self::Node(_) => true,
            Self::Member(..) => miss.responded,
            Self::AnyMember | Self::FormerPeer(_) | Self::Guessed => false,
        }
    }

    /// Returns whether the link rejects nodes that belong to other clusters.
    fn is_same_cluster(self) -> bool {
        matches!(self, Self::Member(..) | Self::AnyMember)
    }
}

impl Shared {
    /// Tries each of the peer's addresses until the expected node responds.
    ///
    /// * Errors: all connection attempts failed. The error describes one of the failures. If some
    ///   addresses rejected this node and others did not respond, the last rejection is reported.
    pub(super) async fn connect(&self) -> Result<(Connection, Hello), Failure> {
        let addresses = self.addresses.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut missed = None;
        for address in addresses {
            let ips = match self.resolve(&address).await {
                Ok(ips) => ips,
                Err(failure) => {
                    missed = missed.or(Some(failure));
                    continue;
                }
            };
            for ip in &ips {
                let at = if ips.len() == 1 { address.clone() } else { ip.to_string() };
                let tried = Runtime::timeout(CONNECT_MAX, self.connect_to(*ip, &at)).await;
                let tried = tried.unwrap_or_else(|_| Err(silence(&at, &"no answer in time")));
                match tried {
                    Err(Failure::Missed(miss)) if miss.responded || missed.is_none() => {
                        missed = Some(Failure::Missed(miss));
                    }
                    Err(Failure::Missed(_)) => {}
                    ended @ (Ok(_) | Err(Failure::Removed)) => return ended,
                }
            }
        }
        Err(missed.unwrap_or_else(|| silence("", &"no address is known")))
    }

    async fn resolve(&self, address: &str) -> Result<Vec<SocketAddr>, Failure> {
        let found = Runtime::timeout(CONNECT_MAX, self.peers.world().resolve(address)).await;
        let found =
            found.map_err(|_| silence(address, &"the host name is not resolved in time"))?;
        let mut ips = found.map_err(|error| silence(address, &error))?;
        ips.truncate(HOST_IPS_MAX);
        if ips.is_empty() { Err(silence(address, &"no such host")) } else { Ok(ips) }
    }

    /// Connects to an IP address, performs the Noise handshake, and then exchanges `Hello`
    /// messages.
    ///
    /// * `at`: the address as a string. The string appears in error messages, and is recorded as
    ///   the responding node's address.
    async fn connect_to(&self, ip: SocketAddr, at: &str) -> Result<(Connection, Hello), Failure> {
        let stream = self.peers.world().connect_peer(ip).await;
        let stream = stream.map_err(|error| match error.kind() == ErrorKind::InvalidData {
            true => refusal(at, &error),
            false => silence(at, &error),
        })?;
        self.handshake(stream, at).await
    }

    /// Performs the Noise handshake on a new connection, and then exchanges `Hello` messages.
    async fn handshake(
        &self,
        stream: Box<dyn Stream>,
        at: &str,
    ) -> Result<(Connection, Hello), Failure> {
        let certificate = stream.peer_certificate();
        let (reader, mut writer) = stream.split();
        let text = |error: &dyn core::fmt::Display| refusal(at, error);
        let noise = |error: NoiseError| text(&error);
        let channel = {
            let credentials = self.peers.credentials();
            noise::initiate(reader, &mut *writer, &credentials).await.map_err(noise)?
        };
        let Channel { mut sealer, mut opener, peer, .. } = channel;
        // Exchange `Hello` messages even if the peer's identity key is not the expected key. The
        // dialled address might now belong to a different cluster member. The `Hello` response then
        // tells this node which member has moved to that address.
        let is_meant = self.expected.key().is_none_or(|expected| expected == peer);
        let greeting = self.greetings.fetch_add(1, Ordering::Relaxed);
        let to = self.expected.raft_id().filter(|_| is_meant);
        let seeks =
            self.expected.raft_id().filter(|_| !is_meant).and_then(|id| self.peers.name_of(id));
        let connection = Some((self.number, greeting));
        let mut ours = Hello { connection, to, seeks, ..self.peers.hello() };
        if let Expected::FormerPeer(_) = self.expected {
            (ours.cluster, ours.raft_id) = (None, None);
        }
        let mut out = BytesMut::new();
        sealer.seal(&encode(&ours), &mut out);
        writer.write_all(&out).await.map_err(|error| text(&error))?;
        let bytes = opener.next().await.map_err(noise)?;
        let is_stranger = |hello: &Hello| {
            self.expected.is_same_cluster()
                && hello.cluster.is_some()
                && hello.cluster != ours.cluster
        };
        let response = decode::<HelloResponse>(&bytes);
        let check = |name| self.peers.check_certificate(peer, name, certificate.as_deref());
        let checked = match &response {
            Some(HelloResponse::Welcome(hello)) if hello.is_valid() => {
                ours.version_mismatch(hello).map_or_else(|| check(Some(hello.name.as_str())), Err)
            }
            Some(HelloResponse::Removed { .. } | HelloResponse::RolledBack(_)) => check(None),
            // These end the attempt, and change nothing.
            Some(HelloResponse::Welcome(_) | HelloResponse::Refused(_)) | None => Ok(()),
        };
        let refused = |why: &str| match !is_meant && hides_running_node(why) {
            true => text(&format!("{ANOTHER_NODE}: {why}")),
            false => text(&why),
        };
        checked.map_err(|why| refused(&why))?;
        match response {
            Some(HelloResponse::Welcome(hello)) if hello.is_other_than(to) => {
                Err(text(&ANOTHER_MEMBER))
            }
            Some(HelloResponse::Welcome(hello)) if hello.is_valid() => {
                if hello.maybe_stale && to.is_some() {
                    return Err(text(&WAITS));
                }
                if let Err(HelloResponse::Refused(why) | HelloResponse::RolledBack(why)) =
                    self.peers.check_process(peer, &hello)
                {
                    return Err(text(&why));
                }
                self.peers.record_address(peer, &hello, Some(at));
                if !is_meant {
                    return Err(text(&format!("{ANOTHER_NODE}: {}", hello.name)));
                }
                if is_stranger(&hello) {
                    return Err(text(&ANOTHER_CLUSTER));
                }
                Ok((Connection { sealer, opener, writer, peer }, *hello))
            }
            Some(HelloResponse::Removed { raft_id }) if ours.raft_id == Some(raft_id) => {
                Err(Failure::Removed)
            }
            Some(HelloResponse::Refused(why)) => Err(refused(&self.peers.explain_refusal(why))),
            Some(HelloResponse::RolledBack(why)) => {
                self.peers.note_rolled_back(&why);
                Err(text(&why))
            }
            Some(HelloResponse::Welcome(_) | HelloResponse::Removed { .. }) | None => {
                Err(text(&"it does not greet as a node does"))
            }
        }
    }
}
