//! Handles incoming connections from other nodes. This module accepts each connection, verifies the
//! cluster cookie, exchanges `Hello` messages and dispatches requests.
//!
//! A client that does not know the cluster cookie receives no response at all, not even one byte.
//! The number of connections is limited, and any further connection is closed immediately. The
//! number of handshakes in progress has a separate limit. If too many handshakes are in progress,
//! the oldest handshake is aborted. Aborting the oldest handshake ensures that stalled handshakes
//! cannot lock out other nodes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::{Bytes, BytesMut};
use clock::Duration;
use cluster::identity::NodeKey;

use super::Peers;
use super::latest::Latest;
use super::noise::{self, Channel, NoiseError, Opener, Sealer};
use crate::cookie_key::{CookieKey, CookieKeys};
use crate::mailbox::{Inbox, Mailbox, mailbox};
use crate::message::peer::{
    Answer, Ask, Denial, Frame, Greeting, Hello, Tell, Vitals, decode, encode,
};
use crate::net::{Listener, Stream, Writer};
use crate::runtime::{
    AsyncRuntime, OnceRx, OnceTx, OneshotSender, Select2, WatchReceiver, WatchRx, WatchSender,
    WatchTx, detach, once, watched,
};
use crate::world::{ReaderOf, StreamOf, World, WriterOf};

/// Combined timeout for the handshake and the exchange of `Hello` messages on a new connection.
const GREETING_MAX: Duration = Duration::from_secs(3);
/// Maximum number of handshakes that can be in progress at the same time.
const HANDSHAKES_MAX: usize = 32;
/// Maximum number of concurrent connections from other nodes.
const CONNECTIONS_MAX: usize = 64;
/// Maximum number of accepted sockets that this node has not closed yet. The limit is needed
/// because each socket uses a file descriptor. A socket counts towards the limit until it is
/// actually closed, even if the connection is no longer in use. When the limit is reached, this
/// node closes every new connection immediately.
const VISITS_MAX: usize = HANDSHAKES_MAX + CONNECTIONS_MAX;
/// Maximum number of requests from one peer that this node handles concurrently. While a peer has
/// this many pending requests, this node stops reading from the peer's connection.
const ASKS_MAX: usize = 256;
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
pub(crate) const UNKNOWN_ASK: &str = "this node does not know that question";

/// The node at the other end of an accepted connection.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    pub(crate) key: NodeKey,
    pub(crate) hello: Arc<Hello>,
}

/// Handles requests and one-way messages from other nodes.
pub(crate) trait Desk: Send + Sync + 'static {
    /// Handles one request from another node, and returns the response.
    fn answer(&self, caller: &Caller, ask: Ask) -> impl Future<Output = Answer> + Send;

    /// Handles a one-way message from another node. This node does not read the sender's next
    /// message until this function has completed.
    fn hear(&self, caller: &Caller, tell: Tell) -> impl Future<Output = ()> + Send;

    /// Returns the node status to include in the next response to [`Ask::Alive`].
    fn vitals(&self) -> Vitals;
}

/// Accepts connections from other nodes.
pub(crate) struct Door<W: World, D> {
    peers: Peers<W>,
    desk: Arc<D>,
    knocks: Mutex<Knocks<W::Runtime>>,
    connections: AtomicUsize,
    latest: Latest<W::Runtime>,
}

/// The handshakes in progress, oldest first, each with a channel for aborting it.
struct Knocks<R: AsyncRuntime> {
    next: u64,
    open: BTreeMap<u64, OnceTx<R, ()>>,
}

impl<R: AsyncRuntime> Knocks<R> {
    /// Registers a new handshake. If [`HANDSHAKES_MAX`] handshakes are already in progress, this
    /// function aborts the oldest.
    ///
    /// * Returns the id of the new handshake, and a channel that signals when the handshake must be
    ///   aborted.
    fn enter(&mut self) -> (u64, OnceRx<R, ()>) {
        if self.open.len() >= HANDSHAKES_MAX
            && let Some((_, oldest)) = self.open.pop_first()
        {
            oldest.send(()).ok();
        }
        let (give_way, ending) = once::<R, ()>();
        self.next += 1;
        self.open.insert(self.next, give_way);
        (self.next, ending)
    }
}

/// A guard that decrements the count of open connections when it is dropped.
struct Counted<'a>(&'a AtomicUsize);

impl<'a> Counted<'a> {
    /// Increments the count of open connections, and returns a guard that decrements it when
    /// dropped. Returns `None` if `limit` connections are already open.
    fn enter(counter: &'a AtomicUsize, limit: usize) -> Option<Self> {
        let entered = counter.fetch_add(1, Ordering::Relaxed) < limit;
        let counted = Self(counter);
        entered.then_some(counted)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl<W: World, D: Desk> Door<W, D> {
    pub(crate) fn new(peers: Peers<W>, desk: Arc<D>) -> Arc<Self> {
        let knocks = Mutex::new(Knocks { next: 0, open: BTreeMap::new() });
        let (connections, latest) = (AtomicUsize::new(0), Latest::new());
        Arc::new(Self { peers, desk, knocks, connections, latest })
    }

    fn knocks(&self) -> MutexGuard<'_, Knocks<W::Runtime>> {
        self.knocks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Accepts connections until the node stops.
    pub(crate) async fn serve(self: Arc<Self>, mut listener: W::Listener) {
        let inside = Arc::new(());
        loop {
            let Ok((stream, from)) = listener.accept().await else {
                W::Runtime::sleep(ACCEPT_PAUSE).await;
                continue;
            };
            let counted = Arc::clone(&inside);
            if Arc::strong_count(&inside) > VISITS_MAX + 1 {
                self.peers.note_stranger(from, "too many connections");
                continue;
            }
            let (door, peers) = (Arc::clone(&self), self.peers.clone());
            let knock = self.knocks().enter();
            let visit = async move {
                door.receive(stream, from, knock).await;
                drop(counted);
            };
            detach::<W::Runtime>(peers.while_open(visit));
        }
    }

    async fn receive(
        &self,
        stream: StreamOf<W>,
        from: std::net::SocketAddr,
        (number, ending): (u64, OnceRx<W::Runtime, ()>),
    ) {
        let greeting = W::Runtime::timeout(GREETING_MAX, self.greet(stream));
        let greeted = W::Runtime::select2(greeting, ending).await;
        self.knocks().open.remove(&number);
        match greeted {
            Select2::First(Ok(Ok(Some(visit)))) => {
                let counted = Counted::enter(&self.connections, CONNECTIONS_MAX);
                if counted.is_some()
                    && let Some((ending, _open)) = self.latest.enter(&visit.caller)
                {
                    let caller = visit.caller.clone();
                    self.peers.note_visit(&caller, true);
                    W::Runtime::select2(self.attend(visit), ending).await;
                    self.peers.note_visit(&caller, false);
                }
            }
            Select2::First(Ok(Ok(None))) => {}
            Select2::First(Ok(Err(error))) => self.peers.note_stranger(from, &error.to_string()),
            Select2::First(Err(_)) => self.peers.note_stranger(from, "no handshake in time"),
            Select2::Second(_) => self.peers.note_stranger(from, "too many connections"),
        }
    }

    async fn greet(&self, stream: StreamOf<W>) -> Result<Option<Visit<W>>, NoiseError> {
        let (reader, mut writer) = stream.split();
        let channel = {
            let credentials = self.peers.credentials();
            noise::respond(reader, &mut writer, &credentials).await?
        };
        let Channel { mut sealer, mut opener, peer, cookie } = channel;
        let bytes = opener.next().await?;
        let Some(hello) = decode::<Hello>(&bytes).filter(Hello::is_sound) else {
            return Err(NoiseError::Malformed("it does not greet as a node does"));
        };
        let greeting = self.peers.judge(peer, &hello);
        let welcome = matches!(greeting, Greeting::Welcome(_));
        let mut out = BytesMut::new();
        sealer.seal(&encode(&greeting), &mut out);
        writer.write_all(&out).await?;
        let caller = Caller { key: peer, hello: Arc::new(hello) };
        Ok(welcome.then_some(Visit { sealer, opener, writer, caller, cookie }))
    }

    async fn attend(&self, visit: Visit<W>) {
        let Visit { sealer, opener, writer, caller, cookie } = visit;
        let (outbox, inbox) = mailbox();
        let open = Arc::new(AtomicUsize::new(0));
        let (done, mut room) = watched::<W::Runtime, u64>(0);
        let desk = Arc::clone(&self.desk);
        let reading = async {
            let mut reception = Reception::<W, D> {
                peers: self.peers.clone(),
                desk,
                caller,
                cookie,
                outbox,
                open,
                done: Arc::new(Mutex::new(done)),
            };
            reception.read(opener, &mut room).await;
        };
        let writing = write::<W>(sealer, writer, inbox);
        W::Runtime::select2(reading, writing).await;
    }
}

struct Visit<W: World> {
    sealer: Sealer,
    opener: Opener<ReaderOf<W>>,
    writer: WriterOf<W>,
    caller: Caller,
    cookie: CookieKey,
}

/// Reads the requests and messages from one peer, and passes them to the request handler
/// ([`Desk`]).
struct Reception<W: World, D> {
    peers: Peers<W>,
    desk: Arc<D>,
    caller: Caller,
    /// The pre-shared key that the peer used in this connection's handshake. The key is derived
    /// from a cluster cookie.
    cookie: CookieKey,
    outbox: Mailbox<W::Runtime, Bytes>,
    open: Arc<AtomicUsize>,
    /// The number of requests that have been handled so far.
    done: Arc<Mutex<WatchTx<W::Runtime, u64>>>,
}

impl<W: World, D: Desk> Reception<W, D> {
    async fn read(&mut self, mut opener: Opener<ReaderOf<W>>, room: &mut WatchRx<W::Runtime, u64>) {
        loop {
            while self.open.load(Ordering::Relaxed) >= ASKS_MAX {
                if room.changed().await.is_err() {
                    return;
                }
            }
            let next = W::Runtime::timeout(SILENT_MAX, opener.next()).await;
            let Ok(Ok(bytes)) = next else { return };
            if self.is_shut_out() {
                return;
            }
            self.peers.note_spoke(&self.caller);
            // Close the connection if the peer has been removed from the cluster. The peer does not
            // know about its removal yet. When the peer reconnects, this node will send a removal
            // notice in the handshake.
            if self.peers.is_revoked(self.caller.key, &self.caller.hello) {
                return;
            }
            match Frame::decode(&bytes) {
                Some(Frame::Ask { number, body }) => self.ask(number, &body),
                Some(Frame::Tell { body }) => {
                    // Ignore message kinds that were introduced by a newer Tern version.
                    if let Some(tell) = decode::<Tell>(&body) {
                        self.desk.hear(&self.caller, tell).await;
                    }
                }
                Some(Frame::Answer { .. }) | None => return,
            }
        }
    }

    /// Returns whether to close this connection because the peer's cluster cookie is no longer
    /// valid. A member stays connected even if its cluster cookie is outdated, because the
    /// handshake also verified the member's identity key. A cookie rotation therefore never
    /// interrupts connections between members.
    fn is_shut_out(&self) -> bool {
        let CookieKeys { current, other } = self.peers.cookies();
        let is_accepted = self.cookie == current || other.as_ref() == Some(&self.cookie);
        !is_accepted && self.peers.member(self.caller.key).is_none()
    }

    fn ask(&self, number: u64, body: &Bytes) {
        let Some(ask) = decode::<Ask>(body) else {
            let why = Denial::Because(UNKNOWN_ASK.into());
            return self.outbox.push(reply(number, &Answer::No(why)));
        };
        if ask == Ask::Alive {
            let wall = Some(self.peers.world().now().wall);
            let vitals = Vitals { wall, ..self.desk.vitals() };
            return self.outbox.push(reply(number, &Answer::Alive(vitals)));
        }
        self.open.fetch_add(1, Ordering::Relaxed);
        let (desk, caller, outbox) =
            (Arc::clone(&self.desk), self.caller.clone(), self.outbox.clone());
        let (open, done) = (Arc::clone(&self.open), Arc::clone(&self.done));
        detach::<W::Runtime>(async move {
            let answer = desk.answer(&caller, ask).await;
            outbox.push(reply(number, &answer));
            open.fetch_sub(1, Ordering::Relaxed);
            let done = done.lock().unwrap_or_else(PoisonError::into_inner);
            done.send_if_modified(|count| {
                *count += 1;
                true
            });
        });
    }
}

fn reply(number: u64, answer: &Answer) -> Bytes {
    Frame::Answer { number, body: encode(answer) }.encode()
}

async fn write<W: World>(
    mut sealer: Sealer,
    mut writer: WriterOf<W>,
    mut inbox: Inbox<W::Runtime, Bytes>,
) {
    let mut out = BytesMut::new();
    while let Some(messages) = inbox.take().await {
        for message in messages {
            sealer.seal(&message, &mut out);
        }
        let written = W::Runtime::timeout(WRITE_MAX, writer.write_all(&out)).await;
        if !written.is_ok_and(|written| written.is_ok()) {
            return;
        }
        out.clear();
    }
}
