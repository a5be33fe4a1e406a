//! The outgoing link to one peer. A link connects, sends requests, and reconnects whenever the
//! connection breaks.
//!
//! While the link is disconnected, requests fail immediately. If the connection breaks before the
//! response arrives, the outcome of the request is *unknown*. Every 250 ms, a link sends a liveness
//! check to the peer and measures the round-trip time. If the peer is silent for three seconds, the
//! link closes the TCP connection and reconnects.
//!
//! * The submodule `call` makes a single connection attempt and checks the identity of the remote
//!   node.

mod call;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::{Bytes, BytesMut};
use clock::{Duration, Instant};
use cluster::clocks::Reading;
use cluster::identity::NodeKey;
use sabotage::Bug;

use super::Peers;
use super::noise::{Opener, Sealer};
use crate::mailbox::{Inbox, Mailbox, mailbox};
use crate::message::peer::{Answer, Ask, Frame, Hello, Tell, Vitals, decode, encode};
use crate::net::Writer;
use crate::runtime::{
    AsyncRuntime, OnceTx, OneshotSender, Select2, WatchReceiver, WatchRx, WatchSender, WatchTx,
    detach, once, watched,
};
use crate::world::{ReaderOf, World, WriterOf};
use call::Failure;

/// Maximum number of IP addresses that are tried for one host name.
pub(crate) const HOST_PLACES_MAX: usize = 16;
/// Timeout for establishing a connection, including the handshake.
const CONNECT_MAX: Duration = Duration::from_secs(3);
/// Timeout for writing data to the peer.
const WRITE_MAX: Duration = Duration::from_secs(5);
/// Minimum and maximum delay between connection attempts.
const PAUSE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));
/// How often a link sends a liveness check to the peer.
const ALIVE_EVERY: Duration = Duration::from_millis(250);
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
pub(crate) enum AskError {
    /// The request was not sent.
    #[error("{0}")]
    Unreachable(String),
    /// The request was sent, but the outcome is unknown.
    #[error("no answer: whether it was done is not known")]
    Unknown,
}

/// Specifies which node an outgoing connection is meant to reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Whom {
    /// Any node is acceptable, whatever its identity key.
    Anybody,
    /// The remote node can be any one of this cluster's members. The member reports its current
    /// address in its `Hello` message.
    Fellow,
    /// The remote node must have this identity key.
    Node(NodeKey),
    /// The address is only a guess: any node might be listening there, or none. Addresses from
    /// discovery or from former members might be out of date, so connection failures are expected
    /// and are not logged.
    Guessed,
    /// The remote node must be the member with this identity key and raft id. A node that is
    /// removed and later rejoins has the same key but a new raft id. The identity key alone
    /// therefore cannot distinguish the new member from the removed one.
    Member(NodeKey, u64),
}

impl Whom {
    fn key(self) -> Option<NodeKey> {
        match self {
            Self::Anybody | Self::Fellow | Self::Guessed => None,
            Self::Node(key) | Self::Member(key, _) => Some(key),
        }
    }

    fn raft_id(self) -> Option<u64> {
        match self {
            Self::Anybody | Self::Fellow | Self::Node(_) | Self::Guessed => None,
            Self::Member(..) if sabotage::planted(Bug::FormerSelf) => None,
            Self::Member(_, raft_id) => Some(raft_id),
        }
    }
}

/// The state of a link to another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Line {
    /// The link is disconnected, and the string gives the reason.
    Down(Arc<str>),
    /// The link is connected to the node with this identity key.
    Up { key: NodeKey, hello: Arc<Hello> },
    /// The peer reports that this node has been removed from the cluster.
    Removed,
}

/// A message that is queued for sending over a link.
enum Outgoing<R: AsyncRuntime> {
    Ask { body: Bytes, answer: OnceTx<R, Result<Bytes, AskError>> },
    Tell { body: Bytes },
}

/// A link's health data: when data was last received, the round-trip time, and the status that the
/// peer last reported.
#[derive(Clone, Copy, Debug, Default)]
struct Pulse {
    heard: Option<Instant>,
    round_trip: Duration,
    clock: Option<Reading>,
    vitals: Vitals,
}

struct Shared<W: World> {
    peers: Peers<W>,
    /// The id of this link, which is unique within this process.
    number: u64,
    /// The number of `Hello` messages that this link has sent so far, one for each new connection.
    greetings: AtomicU64,
    /// The candidate addresses of the peer. The address that is most likely to work comes first.
    addresses: Mutex<Vec<String>>,
    whom: Whom,
    line: Mutex<WatchTx<W::Runtime, Line>>,
    pulse: Mutex<Pulse>,
    /// Number of connections that this link has had so far.
    connections: AtomicU64,
    waiting: AtomicUsize,
}

/// The link to one other node. All clones refer to the same link, so [`Link::close`] closes the
/// link for every clone.
pub(crate) struct Link<W: World> {
    shared: Arc<Shared<W>>,
    outbox: Mailbox<W::Runtime, Outgoing<W::Runtime>>,
    line: WatchRx<W::Runtime, Line>,
    end: Arc<Mutex<WatchTx<W::Runtime, bool>>>,
}

impl<W: World> Clone for Link<W> {
    fn clone(&self) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
            outbox: self.outbox.clone(),
            line: self.line.clone(),
            end: Arc::clone(&self.end),
        }
    }
}

impl<W: World> Link<W> {
    /// Creates a link to `address`. The TCP connection is established in a background task.
    pub(crate) fn open(peers: Peers<W>, address: String, whom: Whom) -> Self {
        let (line, watch) = watched::<W::Runtime, _>(Line::Down(NOT_TRIED.into()));
        let (end, ending) = watched::<W::Runtime, _>(false);
        let (outbox, inbox) = mailbox();
        let shared = Arc::new(Shared {
            number: peers.number_link(),
            greetings: AtomicU64::new(0),
            peers,
            addresses: Mutex::new(vec![address]),
            whom,
            line: Mutex::new(line),
            pulse: Mutex::default(),
            connections: AtomicU64::new(0),
            waiting: AtomicUsize::new(0),
        });
        detach::<W::Runtime>(Arc::clone(&shared).keep(inbox, ending));
        Self { shared, outbox, line: watch, end: Arc::new(Mutex::new(end)) }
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
        self.end.lock().unwrap_or_else(PoisonError::into_inner).send(true).ok();
    }

    /// Returns a watch channel that tracks the state of the link.
    pub(crate) fn line(&self) -> WatchRx<W::Runtime, Line> {
        self.line.clone()
    }

    /// Returns the current state of the link.
    pub(crate) fn now(&self) -> Line {
        self.line.borrow_watched().clone()
    }

    /// Returns whether the link is connected.
    pub(crate) fn is_up(&self) -> bool {
        matches!(&*self.line.borrow_watched(), Line::Up { .. })
    }

    /// Returns whether the link is connected and has received data from the peer within the last
    /// [`SILENT_AFTER`].
    pub(crate) fn is_lively(&self) -> bool {
        let heard = self.shared.pulse().heard;
        let now = self.shared.peers.now();
        self.is_up() && heard.is_some_and(|heard| now.since(heard) < SILENT_AFTER)
    }

    /// Returns the reason why the link is disconnected. Returns `None` if the link is connected, or
    /// if this node has been removed from the cluster.
    pub(crate) fn why_down(&self) -> Option<String> {
        match &*self.line.borrow_watched() {
            Line::Down(why) => Some(why.to_string()),
            Line::Up { .. } | Line::Removed => None,
        }
    }

    /// Returns whether the peer reports that this node has been removed from the cluster.
    pub(crate) fn is_removed(&self) -> bool {
        matches!(&*self.line.borrow_watched(), Line::Removed)
    }

    /// Returns a counter that increases each time the link establishes a connection. If two calls
    /// return different values, the link has reconnected in between. The peer might then have
    /// restarted and forgotten earlier messages.
    pub(crate) fn connection(&self) -> u64 {
        self.shared.connections.load(Ordering::Relaxed)
    }

    /// Estimates the one-way latency to the peer as half of the last round-trip time.
    pub(crate) fn transit(&self) -> Duration {
        self.shared.pulse().round_trip / 2
    }

    /// Returns a recent reading of the peer's wall clock, or `None` if there is none. If the peer's
    /// clock has been read several times recently, the function returns the most precise reading.
    pub(crate) fn clock(&self) -> Option<Reading> {
        self.shared.pulse().clock
    }

    /// Returns the status that the peer last reported.
    pub(crate) fn vitals(&self) -> Vitals {
        self.shared.pulse().vitals
    }

    /// Sends a request and waits for the response, with `patience` as the timeout.
    pub(crate) async fn ask(&self, ask: &Ask, patience: Duration) -> Result<Answer, AskError> {
        if let Line::Down(why) = &*self.line.borrow_watched() {
            return Err(AskError::Unreachable(why.to_string()));
        }
        let body = encode(ask);
        if !self.shared.has_room(body.len()) {
            return Err(AskError::Unreachable("it does not keep up".into()));
        }
        let (answer, answered) = once::<W::Runtime, _>();
        self.outbox.push(Outgoing::Ask { body, answer });
        let bytes = match W::Runtime::timeout(patience, answered).await {
            Ok(Ok(answer)) => answer?,
            Ok(Err(_)) | Err(_) => return Err(AskError::Unknown),
        };
        decode(&bytes).ok_or(AskError::Unknown)
    }

    /// Sends a one-way message. Returns false if the message was not sent. A result of true does
    /// not guarantee delivery.
    pub(crate) fn tell(&self, tell: &Tell) -> bool {
        let body = encode(tell);
        let goes = self.is_up() && self.shared.has_room(body.len());
        if goes {
            self.outbox.push(Outgoing::Tell { body });
        }
        goes
    }
}

impl<W: World> Shared<W> {
    fn pulse(&self) -> Pulse {
        *self.pulse.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn has_room(&self, bytes: usize) -> bool {
        let room = self.waiting.load(Ordering::Relaxed) + bytes <= WAITING_BYTES_MAX;
        if room {
            self.waiting.fetch_add(bytes, Ordering::Relaxed);
        }
        room
    }

    fn stand(&self, line: Line) {
        let current = self.line.lock().unwrap_or_else(PoisonError::into_inner);
        current.send_if_modified(|now| {
            let changed = *now != line;
            *now = line;
            changed
        });
    }

    async fn keep(
        self: Arc<Self>,
        mut inbox: Inbox<W::Runtime, Outgoing<W::Runtime>>,
        mut ending: WatchRx<W::Runtime, bool>,
    ) {
        let mut pause = PAUSE.0;
        loop {
            let work = self.once(&mut inbox, &mut pause);
            if let Select2::First(_) = W::Runtime::select2(ending.changed(), work).await {
                self.refuse(&mut inbox, "this link is closed");
                return;
            }
        }
    }

    /// Makes one connection attempt, uses the connection until it breaks, and then waits before the
    /// next attempt.
    async fn once(
        &self,
        inbox: &mut Inbox<W::Runtime, Outgoing<W::Runtime>>,
        pause: &mut Duration,
    ) {
        match self.connect().await {
            Ok((connection, hello)) => {
                *pause = PAUSE.0;
                let key = connection.peer;
                // Drop the messages that were queued while the link was disconnected, because they
                // are stale.
                self.refuse(inbox, "not connected");
                self.heard(None);
                self.connections.fetch_add(1, Ordering::Relaxed);
                self.stand(Line::Up { key, hello: Arc::new(hello) });
                self.converse(connection, inbox).await;
                self.refuse(inbox, BROKEN);
                self.stand(Line::Down(BROKEN.into()));
            }
            Err(Failure::Removed) => self.stand(Line::Removed),
            Err(Failure::Missed(miss)) => {
                if self.whom.is_noted(&miss) {
                    self.peers.note_failure(&miss.address, &miss.why);
                }
                self.stand(Line::Down(format!("{}: {}", miss.address, miss.why).into()));
            }
        }
        self.refuse(inbox, "not connected");
        W::Runtime::sleep(*pause).await;
        *pause = (*pause * 2).min(PAUSE.1);
    }

    fn heard(&self, round_trip: Option<Duration>) {
        let mut pulse = self.pulse.lock().unwrap_or_else(PoisonError::into_inner);
        pulse.heard = Some(self.peers.now());
        // Discard a round-trip time of `SILENT_AFTER` or more as an outlier. Such a long delay
        // probably means that a process was paused, not that the network is slow.
        if let Some(round_trip) = round_trip.filter(|round_trip| *round_trip < SILENT_AFTER) {
            pulse.round_trip = round_trip;
        }
    }

    /// Extracts the peer's status from the response to a liveness check. The argument `asked` is
    /// the time at which this node sent the liveness check. If the response was slow to arrive, the
    /// peer's wall-clock time in the response is too imprecise and is ignored.
    fn read_vitals(&self, body: &[u8], asked: Instant, now: Instant) {
        let Some(Answer::Alive(vitals)) = decode(body) else { return };
        let mut pulse = self.pulse.lock().unwrap_or_else(PoisonError::into_inner);
        pulse.vitals = vitals;
        if let Some(wall) = vitals.wall.filter(|_| now.since(asked) < SILENT_AFTER) {
            let reading = Reading::new(wall, asked, now);
            pulse.clock = Some(pulse.clock.map_or(reading, |known| known.or_better(reading)));
        }
    }

    fn refuse(&self, inbox: &mut Inbox<W::Runtime, Outgoing<W::Runtime>>, why: &str) {
        for item in inbox.try_take().into_iter().flatten() {
            match item {
                Outgoing::Ask { body, answer } => {
                    self.waiting.fetch_sub(body.len(), Ordering::Relaxed);
                    answer.send(Err(AskError::Unreachable(why.to_owned()))).ok();
                }
                Outgoing::Tell { body } => {
                    self.waiting.fetch_sub(body.len(), Ordering::Relaxed);
                }
            }
        }
    }

    /// Sends and receives messages over a connection until the connection closes.
    async fn converse(
        &self,
        connection: Connection<W>,
        inbox: &mut Inbox<W::Runtime, Outgoing<W::Runtime>>,
    ) {
        let Connection { sealer, opener, writer, .. } = connection;
        let pending = Pending::<W::Runtime>::default();
        let reading = self.read(opener, &pending);
        let writing = self.write(sealer, writer, &pending, inbox);
        W::Runtime::select2(reading, writing).await;
        pending.fail();
    }

    async fn read(&self, mut opener: Opener<ReaderOf<W>>, pending: &Pending<W::Runtime>) {
        while let Ok(bytes) = opener.next().await {
            // The peer must send nothing but responses over this connection. The peer sends its own
            // requests over a separate connection, which the peer opens.
            let Some(Frame::Answer { number, body }) = Frame::decode(&bytes) else { return };
            match pending.take(number) {
                Some(Waiting::Ask(answer)) => {
                    self.heard(None);
                    answer.send(Ok(body)).ok();
                }
                Some(Waiting::Alive(since)) => {
                    let now = self.peers.now();
                    self.heard(Some(now.since(since)));
                    self.read_vitals(&body, since, now);
                }
                None => return,
            }
        }
    }

    async fn write(
        &self,
        mut sealer: Sealer,
        mut writer: WriterOf<W>,
        pending: &Pending<W::Runtime>,
        inbox: &mut Inbox<W::Runtime, Outgoing<W::Runtime>>,
    ) {
        let mut next_number = 0;
        let mut out = BytesMut::new();
        let frame = |sealer: &mut Sealer, out: &mut BytesMut, frame: &Frame| {
            sealer.seal(&frame.encode(), out);
        };
        loop {
            let alive = W::Runtime::sleep(ALIVE_EVERY);
            match W::Runtime::select2(inbox.take(), alive).await {
                Select2::First(None) => return,
                Select2::First(Some(items)) => {
                    for item in items {
                        match item {
                            Outgoing::Ask { body, answer } => {
                                self.waiting.fetch_sub(body.len(), Ordering::Relaxed);
                                next_number += 1;
                                pending.put(next_number, Waiting::Ask(answer));
                                let ask = Frame::Ask { number: next_number, body };
                                frame(&mut sealer, &mut out, &ask);
                            }
                            Outgoing::Tell { body } => {
                                self.waiting.fetch_sub(body.len(), Ordering::Relaxed);
                                frame(&mut sealer, &mut out, &Frame::Tell { body });
                            }
                        }
                    }
                }
                Select2::Second(()) => {}
            }
            let now = self.peers.now();
            if pending.wants_alive(now) {
                next_number += 1;
                pending.put(next_number, Waiting::Alive(now));
                let ask = Frame::Ask { number: next_number, body: encode(&Ask::Alive) };
                frame(&mut sealer, &mut out, &ask);
            }
            if self.pulse().heard.is_none_or(|heard| now.since(heard) > DEAD_AFTER) {
                return;
            }
            let written = W::Runtime::timeout(WRITE_MAX, writer.write_all(&out)).await;
            if !written.is_ok_and(|written| written.is_ok()) {
                return;
            }
            out.clear();
        }
    }
}

struct Connection<W: World> {
    sealer: Sealer,
    opener: Opener<ReaderOf<W>>,
    writer: WriterOf<W>,
    peer: NodeKey,
}

enum Waiting<R: AsyncRuntime> {
    Ask(OnceTx<R, Result<Bytes, AskError>>),
    Alive(Instant),
}

/// The requests that are in flight on one connection.
struct Pending<R: AsyncRuntime>(Mutex<Asked<R>>);

struct Asked<R: AsyncRuntime> {
    waiting: BTreeMap<u64, Waiting<R>>,
    alive_asked: Option<Instant>,
}

impl<R: AsyncRuntime> Default for Pending<R> {
    fn default() -> Self {
        Self(Mutex::new(Asked { waiting: BTreeMap::new(), alive_asked: None }))
    }
}

impl<R: AsyncRuntime> Pending<R> {
    fn put(&self, number: u64, waiting: Waiting<R>) {
        let mut asked = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Waiting::Alive(at) = &waiting {
            asked.alive_asked = Some(*at);
        }
        asked.waiting.insert(number, waiting);
    }

    fn take(&self, number: u64) -> Option<Waiting<R>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).waiting.remove(&number)
    }

    /// Returns whether the next liveness check is due.
    fn wants_alive(&self, now: Instant) -> bool {
        let asked = self.0.lock().unwrap_or_else(PoisonError::into_inner).alive_asked;
        asked.is_none_or(|asked| now.since(asked) >= ALIVE_EVERY)
    }

    fn fail(&self) {
        let all = {
            let mut asked = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            core::mem::take(&mut asked.waiting)
        };
        for waiting in all.into_values() {
            if let Waiting::Ask(answer) = waiting {
                answer.send(Err(AskError::Unknown)).ok();
            }
        }
    }
}
