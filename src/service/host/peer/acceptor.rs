//! Handles incoming connections from other nodes. This module accepts each connection, verifies the
//! cluster cookie, exchanges `Hello` messages and dispatches requests.
//!
//! A client that does not know the cluster cookie receives no response at all, not even one byte.
//! Only a TLS handshake comes before that check, if this node has a certificate.
//! The number of connections is limited, and any further connection is closed immediately. The
//! number of handshakes in progress has a separate limit. If too many handshakes are in progress,
//! the source with the most loses its oldest one. So neither stalled handshakes nor a source that
//! keeps opening new ones can lock out other nodes.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::{Bytes, BytesMut};
use clock::Duration;
use cluster::identity::NodeKey;

use super::Peers;
use super::latest_connection::LatestConnections;
use super::noise::{self, Channel, Decryptor, Encryptor, NoiseError};
use super::slow_link::transfer_time;
use crate::env::mailbox::{Inbox, Mailbox, mailbox};
use crate::env::net::{Listener, Stream, Writer};
use crate::env::runtime::{
    AsyncRuntime as _, OnceRx, OnceTx, OneshotSender, Runtime, Select2, WatchReceiver, WatchRx,
    WatchSender, WatchTx, detach, once, watched,
};
use crate::peer::cookie_key::{CookieKey, CookieKeys};
use crate::peer::message::{
    Frame, Hello, HelloResponse, NodeStatus, Notification, Rejection, Request, Response, decode,
    encode,
};

/// Combined timeout for the handshake and the exchange of `Hello` messages on a new connection.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of handshakes that can be in progress at the same time.
const HANDSHAKES_MAX: usize = 32;
/// Maximum number of concurrent connections from other nodes.
const CONNECTIONS_MAX: usize = 64;
/// Maximum number of accepted sockets that this node has not closed yet. The limit is needed
/// because each socket uses a file descriptor. A socket counts towards the limit until it is
/// actually closed, even if the connection is no longer in use. When the limit is reached, this
/// node closes every new connection immediately.
const SOCKETS_MAX: usize = HANDSHAKES_MAX + CONNECTIONS_MAX;
/// Maximum number of requests from one peer that this node handles concurrently. While a peer has
/// this many pending requests, this node stops reading from the peer's connection.
const REQUESTS_MAX: usize = 256;
/// Delay before accepting connections again after `accept` has failed.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// Timeout for writing responses to a peer.
const WRITE_MAX: Duration = Duration::from_secs(5);
/// The node closes a connection on which it has received no data for this long. A running peer
/// never reaches this idle timeout, because peers send regular liveness checks.
const SILENT_MAX: Duration = Duration::from_secs(10);

/// The error text that this node returns when it cannot decode a request from a newer Tern version.
/// Do not change the wording: newer nodes compare errors against this string to detect that a
/// request is not supported.
pub(crate) const UNKNOWN_REQUEST: &str = "this node does not know that question";

/// The node at the other end of an accepted connection.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    pub(crate) key: NodeKey,
    pub(crate) hello: Arc<Hello>,
}

/// Handles requests and one-way messages from other nodes.
pub(crate) trait RpcHandler: Send + Sync + 'static {
    /// Handles one request from another node, and returns the response.
    fn handle_request(
        &self,
        caller: &Caller,
        request: Request,
    ) -> impl Future<Output = Response> + Send;

    /// Handles a one-way message from another node. This node does not read the sender's next
    /// message until this function has completed.
    fn handle_notification(
        &self,
        caller: &Caller,
        notification: Notification,
    ) -> impl Future<Output = ()> + Send;

    /// Returns the node status to include in the next response to [`Request::Ping`].
    fn status(&self) -> NodeStatus;
}

/// Accepts connections from other nodes.
pub(crate) struct Acceptor<D> {
    peers: Peers,
    rpc: Arc<D>,
    handshakes: Mutex<Handshakes>,
    connections: AtomicUsize,
    latest: LatestConnections,
}

/// The handshakes in progress, oldest first, each with its source and a channel for aborting it.
struct Handshakes {
    next: u64,
    open: BTreeMap<u64, (IpAddr, OnceTx<()>)>,
}

impl Handshakes {
    /// Registers a new handshake. If [`HANDSHAKES_MAX`] handshakes are already in progress, this
    /// function aborts one of them.
    ///
    /// * Returns the id of the new handshake, and a channel that signals when the handshake must be
    ///   aborted.
    fn enter(&mut self, from: IpAddr) -> (u64, OnceRx<()>) {
        if self.open.len() >= HANDSHAKES_MAX
            && let Some(number) = self.oldest_of_busiest_source()
            && let Some((_, abort)) = self.open.remove(&number)
        {
            abort.send(()).ok();
        }
        let (give_way, ending) = once::<()>();
        self.next += 1;
        self.open.insert(self.next, (source_of(from), give_way));
        (self.next, ending)
    }

    fn oldest_of_busiest_source(&self) -> Option<u64> {
        let count = |source| self.open.values().filter(|(other, _)| *other == source).count();
        let ranked =
            self.open.iter().map(|(number, (source, _))| (Reverse(count(*source)), *number));
        ranked.min().map(|(_, number)| number)
    }
}

/// One machine can use every address of its IPv6 network, so they all count as one source.
fn source_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address @ IpAddr::V4(_) => address,
    }
}

/// A guard that decrements the count of open connections when it is dropped.
struct ConnectionGuard<'a>(&'a AtomicUsize);

impl<'a> ConnectionGuard<'a> {
    /// Increments the count of open connections, and returns a guard that decrements it when
    /// dropped. Returns `None` if `limit` connections are already open.
    fn enter(counter: &'a AtomicUsize, limit: usize) -> Option<Self> {
        let entered = counter.fetch_add(1, Ordering::Relaxed) < limit;
        let counted = Self(counter);
        entered.then_some(counted)
    }
}

impl Drop for ConnectionGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl<D: RpcHandler> Acceptor<D> {
    pub(crate) fn new(peers: Peers, rpc: Arc<D>) -> Arc<Self> {
        let handshakes = Mutex::new(Handshakes { next: 0, open: BTreeMap::new() });
        let (connections, latest) = (AtomicUsize::new(0), LatestConnections::new());
        Arc::new(Self { peers, rpc, handshakes, connections, latest })
    }

    fn handshakes(&self) -> MutexGuard<'_, Handshakes> {
        self.handshakes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Accepts connections until the node stops.
    pub(crate) async fn serve(self: Arc<Self>, mut listener: Box<dyn Listener>) {
        let inside = Arc::new(());
        loop {
            let Ok((stream, from)) = listener.accept().await else {
                Runtime::sleep(ACCEPT_PAUSE).await;
                continue;
            };
            let counted = Arc::clone(&inside);
            if Arc::strong_count(&inside) > SOCKETS_MAX + 1 {
                self.peers.note_rejected(from, "too many connections");
                continue;
            }
            let (acceptor, peers) = (Arc::clone(&self), self.peers.clone());
            let ticket = self.handshakes().enter(from.ip());
            let inbound = async move {
                acceptor.receive(stream, from, ticket).await;
                drop(counted);
            };
            detach(peers.while_open(inbound));
        }
    }

    async fn receive(
        &self,
        stream: Box<dyn Stream>,
        from: std::net::SocketAddr,
        (number, ending): (u64, OnceRx<()>),
    ) {
        let greeting = Runtime::timeout(HANDSHAKE_TIMEOUT, self.handshake(stream));
        let greeted = Runtime::select2(greeting, ending).await;
        self.handshakes().open.remove(&number);
        match greeted {
            Select2::First(Ok(Ok(Some(inbound)))) => {
                let counted = ConnectionGuard::enter(&self.connections, CONNECTIONS_MAX);
                if counted.is_some()
                    && let Some((ending, _open)) = self.latest.enter(&inbound.caller)
                {
                    let caller = inbound.caller.clone();
                    self.peers.note_connection(&caller, true);
                    Runtime::select2(self.serve_connection(inbound), ending).await;
                    self.peers.note_connection(&caller, false);
                }
            }
            Select2::First(Ok(Ok(None))) => {}
            Select2::First(Ok(Err(error))) => self.peers.note_rejected(from, &error.to_string()),
            Select2::First(Err(_)) => self.peers.note_rejected(from, "no handshake in time"),
            Select2::Second(_) => self.peers.note_rejected(from, "too many connections"),
        }
    }

    async fn handshake(&self, stream: Box<dyn Stream>) -> Result<Option<Inbound>, NoiseError> {
        let stream = self.peers.world().accept_peer(stream).await?;
        let certificate = stream.peer_certificate();
        let (reader, mut writer) = stream.split();
        let channel = {
            let credentials = self.peers.credentials();
            noise::respond(reader, &mut *writer, &credentials).await?
        };
        let Channel { mut sealer, mut opener, peer, cookie } = channel;
        let bytes = opener.next().await?;
        let Some(hello) = decode::<Hello>(&bytes).filter(Hello::is_valid) else {
            return Err(NoiseError::Malformed("it does not greet as a node does"));
        };
        let checked = match self.peers.hello().version_mismatch(&hello) {
            Some(why) => Err(why),
            None => self.peers.check_certificate(peer, Some(&hello.name), certificate.as_deref()),
        };
        let greeting = match (&checked, hello.raft_id) {
            (Ok(()), _) => self.peers.check_hello(peer, &hello),
            // A removed member must learn of its removal, whatever its version and certificate.
            (Err(_), Some(raft_id)) if self.peers.is_revoked(peer, &hello) => {
                HelloResponse::Removed { raft_id }
            }
            (Err(why), _) => HelloResponse::Refused(why.clone()),
        };
        let welcome = matches!(greeting, HelloResponse::Welcome(_));
        let mut out = BytesMut::new();
        sealer.seal(&encode(&greeting), &mut out);
        writer.write_all(&out).await?;
        checked.map_err(std::io::Error::other)?;
        let caller = Caller { key: peer, hello: Arc::new(hello) };
        Ok(welcome.then_some(Inbound { sealer, opener, writer, caller, cookie }))
    }

    async fn serve_connection(&self, inbound: Inbound) {
        let Inbound { sealer, opener, writer, caller, cookie } = inbound;
        let (outbox, inbox) = mailbox();
        let open = Arc::new(AtomicUsize::new(0));
        let (done, mut room) = watched::<u64>(0);
        let rpc = Arc::clone(&self.rpc);
        let reading = async {
            let mut requests = RequestReader::<D> {
                peers: self.peers.clone(),
                rpc,
                caller,
                cookie,
                outbox,
                open,
                done,
            };
            requests.read(opener, &mut room).await;
        };
        let writing = write(sealer, writer, inbox);
        Runtime::select2(reading, writing).await;
    }
}

struct Inbound {
    sealer: Encryptor,
    opener: Decryptor,
    writer: Box<dyn Writer>,
    caller: Caller,
    cookie: CookieKey,
}

/// Reads the requests and messages from one peer, and passes them to the request handler
/// ([`RpcHandler`]).
struct RequestReader<D> {
    peers: Peers,
    rpc: Arc<D>,
    caller: Caller,
    /// The pre-shared key that the peer used in this connection's handshake. The key is derived
    /// from a cluster cookie.
    cookie: CookieKey,
    outbox: Mailbox<Bytes>,
    open: Arc<AtomicUsize>,
    /// The number of requests that have been handled so far.
    done: WatchTx<u64>,
}

impl<D: RpcHandler> RequestReader<D> {
    async fn read(&mut self, mut opener: Decryptor, room: &mut WatchRx<u64>) {
        loop {
            while self.open.load(Ordering::Relaxed) >= REQUESTS_MAX {
                if room.changed().await.is_err() {
                    return;
                }
            }
            let next = Runtime::timeout(SILENT_MAX, opener.next_record()).await;
            let Ok(Ok(message)) = next else { return };
            let Some(bytes) = message else { continue };
            if self.is_cookie_retired() {
                return;
            }
            self.peers.note_received(&self.caller);
            // Close the connection if the peer has been removed from the cluster. The peer does not
            // know about its removal yet. When the peer reconnects, this node will send a removal
            // notice in the handshake.
            if self.peers.is_revoked(self.caller.key, &self.caller.hello) {
                return;
            }
            match Frame::decode(&bytes) {
                Some(Frame::Request { number, body }) => self.dispatch(number, &body),
                Some(Frame::Notification { body }) => {
                    // Ignore message kinds that were introduced by a newer Tern version.
                    if let Some(notification) = decode::<Notification>(&body) {
                        self.rpc.handle_notification(&self.caller, notification).await;
                    }
                }
                Some(Frame::Response { .. }) | None => return,
            }
        }
    }

    /// Returns whether to close this connection because the peer's cluster cookie is no longer
    /// valid. A member stays connected even if its cluster cookie is outdated, because the
    /// handshake also verified the member's identity key. A cookie rotation therefore never
    /// interrupts connections between members.
    fn is_cookie_retired(&self) -> bool {
        let CookieKeys { current, other } = self.peers.cookies();
        let is_accepted = self.cookie == current || other.as_ref() == Some(&self.cookie);
        !is_accepted && self.peers.member(self.caller.key).is_none()
    }

    fn dispatch(&self, number: u64, body: &Bytes) {
        let Some(request) = decode::<Request>(body) else {
            let why = Rejection::Because(UNKNOWN_REQUEST.into());
            return self.outbox.push(reply(number, &Response::No(why)));
        };
        if request == Request::Ping {
            let wall = Some(self.peers.world().now().wall);
            let status = NodeStatus { wall, ..self.rpc.status() };
            return self.outbox.push(reply(number, &Response::Pong(status)));
        }
        self.open.fetch_add(1, Ordering::Relaxed);
        let (rpc, caller, outbox) =
            (Arc::clone(&self.rpc), self.caller.clone(), self.outbox.clone());
        let (open, done) = (Arc::clone(&self.open), self.done.clone());
        detach(async move {
            let response = rpc.handle_request(&caller, request).await;
            outbox.push(reply(number, &response));
            open.fetch_sub(1, Ordering::Relaxed);
            done.send_if_modified(|count| {
                *count += 1;
                true
            });
        });
    }
}

fn reply(number: u64, response: &Response) -> Bytes {
    Frame::Response { number, body: encode(response) }.encode()
}

async fn write(mut sealer: Encryptor, mut writer: Box<dyn Writer>, mut inbox: Inbox<Bytes>) {
    let mut out = BytesMut::new();
    while let Some(messages) = inbox.take().await {
        for message in messages {
            sealer.seal(&message, &mut out);
        }
        let timeout = WRITE_MAX + transfer_time(out.len());
        let written = Runtime::timeout(timeout, writer.write_all(&out)).await;
        if !written.is_ok_and(|written| written.is_ok()) {
            return;
        }
        out.clear();
    }
}
