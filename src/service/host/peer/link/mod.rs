//! The outgoing link to one peer. A link connects, sends requests, and reconnects whenever the
//! connection breaks.
//!
//! While the link is disconnected, requests fail immediately. If the connection breaks before the
//! response arrives, the outcome of the request is *unknown*. Every 500 ms, a link sends a liveness
//! check to the peer and measures the round-trip time. If the peer is silent for three seconds, the
//! link closes the TCP connection and reconnects. It waits longer while a large request is in
//! flight.
//!
//! * The submodule `connect` makes a single connection attempt and checks the identity of the
//!   remote node.

mod connect;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::{Bytes, BytesMut};
use clock::{Duration, Instant};
use cluster::clock_skew::ClockReading;
use cluster::identity::NodeKey;
use planted_bugs::Bug;

use super::Peers;
use super::noise::{Decryptor, Encryptor};
use super::slow_link::transfer_time;
use crate::env::mailbox::{Inbox, Mailbox, mailbox};
use crate::env::net::Writer;
use crate::env::runtime::{
    AsyncRuntime as _, OnceTx, OneshotSender, Runtime, Select2, WatchReceiver, WatchRx,
    WatchSender, WatchTx, detach, once, watched,
};
use crate::peer::message::{
    Frame, Hello, NodeStatus, Notification, Request, Response, decode, encode,
};
use connect::Failure;

/// Maximum number of IP addresses that are tried for one host name.
pub(crate) const HOST_IPS_MAX: usize = 16;
/// Timeout for establishing a connection, including the handshake.
const CONNECT_MAX: Duration = Duration::from_secs(3);
/// Timeout for writing data to the peer.
const WRITE_MAX: Duration = Duration::from_secs(5);
/// Minimum and maximum delay between connection attempts.
const PAUSE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));
/// How often a link sends a liveness check to the peer.
const PING_INTERVAL: Duration = Duration::from_millis(500);
/// A peer that has sent nothing for this long is considered unreachable.
pub(crate) const SILENT_AFTER: Duration = Duration::from_millis(1_000);
/// A link that has received nothing for this long closes its connection.
const DEAD_AFTER: Duration = Duration::from_secs(3);
/// The status text of a new link before its first connection attempt.
pub(crate) const NOT_TRIED: &str = "not tried yet";
/// The status text of a link that has lost its connection.
const BROKEN: &str = "the connection has broken";
/// The error message used when a peer no longer has the expected raft id. This happens after the
/// peer has rejoined the cluster as a new member.
pub(crate) const ANOTHER_MEMBER: &str = "that node is another member by now";
/// Maximum number of bytes that can be queued for sending to the peer. When the send queue is full,
/// the link rejects requests and drops one-way messages.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// The reason why a request received no response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RequestError {
    /// The request was not sent.
    #[error("{0}")]
    Unreachable(String),
    /// The request was sent, but the outcome is unknown.
    #[error("no answer: whether it was done is not known")]
    Unknown,
}

/// Specifies which node an outgoing connection is meant to reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expected {
    /// Any node is acceptable, whatever its identity key.
    Any,
    /// The remote node can be any one of this cluster's members. The member reports its current
    /// address in its `Hello` message.
    AnyMember,
    /// The remote node must have this identity key.
    Node(NodeKey),
    /// Like [`Self::Node`], for a caller that was removed from that node's cluster. It greets as a
    /// node without a cluster, because its raft id would only be told that it is removed.
    FormerPeer(NodeKey),
    /// The address is only a guess: any node might be listening there, or none. Addresses from
    /// discovery or from former members might be out of date, so connection failures are expected
    /// and are not logged.
    Guessed,
    /// The remote node must be the member with this identity key and raft id. A node that is
    /// removed and later rejoins has the same key but a new raft id. The identity key alone
    /// therefore cannot distinguish the new member from the removed one.
    Member(NodeKey, u64),
}

impl Expected {
    fn key(self) -> Option<NodeKey> {
        match self {
            Self::Any | Self::AnyMember | Self::Guessed => None,
            Self::Node(key) | Self::FormerPeer(key) | Self::Member(key, _) => Some(key),
        }
    }

    fn raft_id(self) -> Option<u64> {
        match self {
            Self::Any | Self::AnyMember | Self::Node(_) | Self::FormerPeer(_) | Self::Guessed => {
                None
            }
            Self::Member(..) if planted_bugs::planted(Bug::FormerSelf) => None,
            Self::Member(_, raft_id) => Some(raft_id),
        }
    }
}

/// The state of a link to another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LinkState {
    /// The link is disconnected, and the string gives the reason.
    Down(Arc<str>),
    /// The link is connected to the node with this identity key.
    Up { key: NodeKey, hello: Arc<Hello> },
    /// The peer reports that this node has been removed from the cluster.
    Removed,
}

/// A message that is queued for sending over a link.
enum Outgoing {
    Request { body: Bytes, response: OnceTx<Result<Bytes, RequestError>> },
    Notification { body: Bytes },
}

/// A link's health data: when data was last received, the round-trip time, and the status that the
/// peer last reported.
#[derive(Clone, Copy, Debug, Default)]
struct LinkHealth {
    received_at: Option<Instant>,
    round_trip: Duration,
    clock: Option<ClockReading>,
    status: NodeStatus,
}

struct Shared {
    peers: Peers,
    /// The id of this link, which is unique within this process.
    number: u64,
    /// The number of `Hello` messages that this link has sent so far, one for each new connection.
    greetings: AtomicU64,
    /// The candidate addresses of the peer. The address that is most likely to work comes first.
    addresses: Mutex<Vec<String>>,
    expected: Expected,
    state: WatchTx<LinkState>,
    health: Mutex<LinkHealth>,
    /// Number of connections that this link has had so far.
    connections: AtomicU64,
    waiting: AtomicUsize,
}

/// The link to one other node. All clones refer to the same link, so [`Link::close`] closes the
/// link for every clone.
#[derive(Clone)]
pub(crate) struct Link {
    shared: Arc<Shared>,
    outbox: Mailbox<Outgoing>,
    watch: WatchRx<LinkState>,
    end: WatchTx<bool>,
}

impl Link {
    /// Creates a link to `address`. The TCP connection is established in a background task.
    pub(crate) fn open(peers: Peers, address: String, expected: Expected) -> Self {
        let (state, watch) = watched(LinkState::Down(NOT_TRIED.into()));
        let (end, ending) = watched(false);
        let (outbox, inbox) = mailbox();
        let shared = Arc::new(Shared {
            number: peers.number_link(),
            greetings: AtomicU64::new(0),
            peers,
            addresses: Mutex::new(vec![address]),
            expected,
            state,
            health: Mutex::default(),
            connections: AtomicU64::new(0),
            waiting: AtomicUsize::new(0),
        });
        detach(Arc::clone(&shared).maintain(inbox, ending));
        Self { shared, outbox, watch, end }
    }

    /// Sets the peer addresses to try for the next connection. The address that is most likely to
    /// work must come first.
    ///
    /// * Returns whether the peer's preferred address, which is the first in the list, has changed.
    pub(crate) fn readdress(&self, addresses: Vec<String>) -> bool {
        let mut current = self.shared.addresses.lock().unwrap_or_else(PoisonError::into_inner);
        let changes = current.first() != addresses.first();
        *current = addresses;
        changes
    }

    /// Closes the link, and fails all requests that are waiting for a response.
    pub(crate) fn close(&self) {
        self.end.send(true).ok();
    }

    /// Returns a watch channel that tracks the state of the link.
    pub(crate) fn watch(&self) -> WatchRx<LinkState> {
        self.watch.clone()
    }

    /// Returns the current state of the link.
    pub(crate) fn state(&self) -> LinkState {
        self.watch.borrow_watched().clone()
    }

    /// Returns whether the link is connected.
    pub(crate) fn is_up(&self) -> bool {
        matches!(&*self.watch.borrow_watched(), LinkState::Up { .. })
    }

    /// Returns whether the link is connected and has received data from the peer within the last
    /// [`SILENT_AFTER`].
    pub(crate) fn is_responsive(&self) -> bool {
        let received_at = self.shared.health().received_at;
        let now = self.shared.peers.now();
        self.is_up() && received_at.is_some_and(|received_at| now.since(received_at) < SILENT_AFTER)
    }

    /// Returns the reason why the link is disconnected. Returns `None` if the link is connected, or
    /// if this node has been removed from the cluster.
    pub(crate) fn why_down(&self) -> Option<String> {
        match &*self.watch.borrow_watched() {
            LinkState::Down(why) => Some(why.to_string()),
            LinkState::Up { .. } | LinkState::Removed => None,
        }
    }

    /// Returns whether the peer reports that this node has been removed from the cluster.
    pub(crate) fn is_removed(&self) -> bool {
        matches!(&*self.watch.borrow_watched(), LinkState::Removed)
    }

    /// Returns a counter that increases each time the link establishes a connection. If two calls
    /// return different values, the link has reconnected in between. The peer might then have
    /// restarted and forgotten earlier messages.
    pub(crate) fn connection(&self) -> u64 {
        self.shared.connections.load(Ordering::Relaxed)
    }

    /// Estimates the one-way latency to the peer as half of the last round-trip time.
    pub(crate) fn transit(&self) -> Duration {
        self.shared.health().round_trip / 2
    }

    /// Returns a recent reading of the peer's wall clock, or `None` if there is none. If the peer's
    /// clock has been read several times recently, the function returns the most precise reading.
    pub(crate) fn clock(&self) -> Option<ClockReading> {
        self.shared.health().clock
    }

    /// Returns the status that the peer last reported.
    pub(crate) fn status(&self) -> NodeStatus {
        self.shared.health().status
    }

    /// Sends a request and waits for the response, with `timeout` as the timeout.
    pub(crate) async fn request(
        &self,
        request: &Request,
        timeout: Duration,
    ) -> Result<Response, RequestError> {
        if let LinkState::Down(why) = &*self.watch.borrow_watched() {
            return Err(RequestError::Unreachable(why.to_string()));
        }
        let body = encode(request);
        if !self.shared.has_space(body.len()) {
            return Err(RequestError::Unreachable("it does not keep up".into()));
        }
        let (response, responded) = once();
        self.outbox.push(Outgoing::Request { body, response });
        let bytes = match Runtime::timeout(timeout, responded).await {
            Ok(Ok(response)) => response?,
            Ok(Err(_)) | Err(_) => return Err(RequestError::Unknown),
        };
        decode(&bytes).ok_or(RequestError::Unknown)
    }

    /// Sends a one-way message. Returns false if the message was not sent. A result of true does
    /// not guarantee delivery.
    pub(crate) fn notify(&self, notification: &Notification) -> bool {
        let body = encode(notification);
        let goes = self.is_up() && self.shared.has_space(body.len());
        if goes {
            self.outbox.push(Outgoing::Notification { body });
        }
        goes
    }
}

impl Shared {
    fn health(&self) -> LinkHealth {
        *self.health.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn has_space(&self, bytes: usize) -> bool {
        let room = self.waiting.load(Ordering::Relaxed) + bytes <= WAITING_BYTES_MAX;
        if room {
            self.waiting.fetch_add(bytes, Ordering::Relaxed);
        }
        room
    }

    fn set_state(&self, state: LinkState) {
        self.state.send_if_modified(|now| {
            let changed = *now != state;
            *now = state;
            changed
        });
    }

    async fn maintain(self: Arc<Self>, mut inbox: Inbox<Outgoing>, mut ending: WatchRx<bool>) {
        let mut pause = PAUSE.0;
        loop {
            let work = self.connect_once(&mut inbox, &mut pause);
            if let Select2::First(_) = Runtime::select2(ending.changed(), work).await {
                self.refuse(&mut inbox, "this link is closed");
                return;
            }
        }
    }

    /// Makes one connection attempt, uses the connection until it breaks, and then waits before the
    /// next attempt.
    async fn connect_once(&self, inbox: &mut Inbox<Outgoing>, pause: &mut Duration) {
        match self.connect().await {
            Ok((connection, hello)) => {
                *pause = PAUSE.0;
                let key = connection.peer;
                // Drop the messages that were queued while the link was disconnected, because they
                // are stale.
                self.refuse(inbox, "not connected");
                self.note_received(None);
                self.connections.fetch_add(1, Ordering::Relaxed);
                self.set_state(LinkState::Up { key, hello: Arc::new(hello) });
                self.exchange(connection, inbox).await;
                self.refuse(inbox, BROKEN);
                self.set_state(LinkState::Down(BROKEN.into()));
            }
            Err(Failure::Removed) => self.set_state(LinkState::Removed),
            Err(Failure::Missed(miss)) => {
                if self.expected.is_noted(&miss) {
                    self.peers.note_failure(&miss.address, &miss.why);
                }
                self.set_state(LinkState::Down(format!("{}: {}", miss.address, miss.why).into()));
            }
        }
        self.refuse(inbox, "not connected");
        Runtime::sleep(*pause).await;
        *pause = (*pause * 2).min(PAUSE.1);
    }

    fn note_received(&self, round_trip: Option<Duration>) {
        let mut health = self.health.lock().unwrap_or_else(PoisonError::into_inner);
        health.received_at = Some(self.peers.now());
        // Discard a round-trip time of `SILENT_AFTER` or more as an outlier. Such a long delay
        // probably means that a process was paused, not that the network is slow.
        if let Some(round_trip) = round_trip.filter(|round_trip| *round_trip < SILENT_AFTER) {
            health.round_trip = round_trip;
        }
    }

    /// Extracts the peer's status from the response to a liveness check. The argument `in_flight`
    /// is the time at which this node sent the liveness check. If the response was slow to arrive,
    /// the peer's wall-clock time in the response is too imprecise and is ignored.
    fn read_status(&self, body: &[u8], in_flight: Instant, now: Instant) {
        let Some(Response::Pong(status)) = decode(body) else { return };
        let mut health = self.health.lock().unwrap_or_else(PoisonError::into_inner);
        health.status = status;
        if let Some(wall) = status.wall.filter(|_| now.since(in_flight) < SILENT_AFTER) {
            let reading = ClockReading::new(wall, in_flight, now);
            health.clock = Some(health.clock.map_or(reading, |known| known.or_better(reading)));
        }
    }

    fn refuse(&self, inbox: &mut Inbox<Outgoing>, why: &str) {
        for item in inbox.try_take().into_iter().flatten() {
            match item {
                Outgoing::Request { body, response } => {
                    self.waiting.fetch_sub(body.len(), Ordering::Relaxed);
                    response.send(Err(RequestError::Unreachable(why.to_owned()))).ok();
                }
                Outgoing::Notification { body } => {
                    self.waiting.fetch_sub(body.len(), Ordering::Relaxed);
                }
            }
        }
    }

    /// Sends and receives messages over a connection until the connection closes.
    async fn exchange(&self, connection: Connection, inbox: &mut Inbox<Outgoing>) {
        let Connection { sealer, opener, writer, .. } = connection;
        let pending = Pending::default();
        let reading = self.read(opener, &pending);
        let writing = self.write(sealer, writer, &pending, inbox);
        Runtime::select2(reading, writing).await;
        pending.fail();
    }

    async fn read(&self, mut opener: Decryptor, pending: &Pending) {
        while let Ok(message) = opener.next_record().await {
            let Some(bytes) = message else {
                self.note_received(None);
                continue;
            };
            // The peer must send nothing but responses over this connection. The peer sends its own
            // requests over a separate connection, which the peer opens.
            let Some(Frame::Response { number, body }) = Frame::decode(&bytes) else { return };
            match pending.take(number) {
                Some(Waiting::Request { response, .. }) => {
                    self.note_received(None);
                    response.send(Ok(body)).ok();
                }
                Some(Waiting::Ping(since)) => {
                    let now = self.peers.now();
                    self.note_received(Some(now.since(since)));
                    self.read_status(&body, since, now);
                }
                None => return,
            }
        }
    }

    async fn write(
        &self,
        mut sealer: Encryptor,
        mut writer: Box<dyn Writer>,
        pending: &Pending,
        inbox: &mut Inbox<Outgoing>,
    ) {
        let mut next_number = 0;
        let mut out = BytesMut::new();
        let frame = |sealer: &mut Encryptor, out: &mut BytesMut, frame: &Frame| {
            sealer.seal(&frame.encode(), out);
        };
        loop {
            let alive = Runtime::sleep(pending.until_ping(self.peers.now()));
            match Runtime::select2(inbox.take(), alive).await {
                Select2::First(None) => return,
                Select2::First(Some(items)) => {
                    for item in items {
                        match item {
                            Outgoing::Request { body, response } => {
                                self.waiting.fetch_sub(body.len(), Ordering::Relaxed);
                                next_number += 1;
                                let bytes = body.len();
                                pending.put(next_number, Waiting::Request { response, bytes });
                                let request = Frame::Request { number: next_number, body };
                                frame(&mut sealer, &mut out, &request);
                            }
                            Outgoing::Notification { body } => {
                                self.waiting.fetch_sub(body.len(), Ordering::Relaxed);
                                frame(&mut sealer, &mut out, &Frame::Notification { body });
                            }
                        }
                    }
                }
                Select2::Second(()) => {}
            }
            let now = self.peers.now();
            if pending.until_ping(now).is_zero() {
                next_number += 1;
                pending.put(next_number, Waiting::Ping(now));
                let request = Frame::Request { number: next_number, body: encode(&Request::Ping) };
                frame(&mut sealer, &mut out, &request);
            }
            let received_at = self.health().received_at;
            if received_at.is_none_or(|at| pending.is_dead_after(now.since(at))) {
                return;
            }
            let timeout = WRITE_MAX + transfer_time(out.len());
            let written = Runtime::timeout(timeout, writer.write_all(&out)).await;
            if !written.is_ok_and(|written| written.is_ok()) {
                return;
            }
            out.clear();
        }
    }
}

struct Connection {
    sealer: Encryptor,
    opener: Decryptor,
    writer: Box<dyn Writer>,
    peer: NodeKey,
}

enum Waiting {
    Request { response: OnceTx<Result<Bytes, RequestError>>, bytes: usize },
    Ping(Instant),
}

/// The requests that are in flight on one connection.
struct Pending(Mutex<InFlight>);

struct InFlight {
    waiting: BTreeMap<u64, Waiting>,
    pinged_at: Option<Instant>,
}

impl Default for Pending {
    fn default() -> Self {
        Self(Mutex::new(InFlight { waiting: BTreeMap::new(), pinged_at: None }))
    }
}

impl Pending {
    fn put(&self, number: u64, waiting: Waiting) {
        let mut in_flight = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Waiting::Ping(at) = &waiting {
            in_flight.pinged_at = Some(*at);
        }
        in_flight.waiting.insert(number, waiting);
    }

    fn take(&self, number: u64) -> Option<Waiting> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).waiting.remove(&number)
    }

    /// Returns the time until the next liveness check is due.
    fn until_ping(&self, now: Instant) -> Duration {
        let pinged_at = self.0.lock().unwrap_or_else(PoisonError::into_inner).pinged_at;
        pinged_at.map_or(Duration::ZERO, |at| PING_INTERVAL.saturating_sub(now.since(at)))
    }

    /// Returns whether a silence is too long to be explained by the largest request in flight.
    fn is_dead_after(&self, silence: Duration) -> bool {
        if silence <= DEAD_AFTER {
            return false;
        }
        let in_flight = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let sizes = in_flight.waiting.values().map(|waiting| match waiting {
            Waiting::Request { bytes, .. } => *bytes,
            Waiting::Ping(_) => 0,
        });
        silence > DEAD_AFTER + transfer_time(sizes.max().unwrap_or(0))
    }

    fn fail(&self) {
        let all = {
            let mut in_flight = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            core::mem::take(&mut in_flight.waiting)
        };
        for waiting in all.into_values() {
            if let Waiting::Request { response, .. } = waiting {
                response.send(Err(RequestError::Unknown)).ok();
            }
        }
    }
}
