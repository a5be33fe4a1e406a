//! The listening side of the links between nodes: accepts connections, checks the cookie, exchanges
//! greetings, and passes on requests.
//!
//! A connecting node that does not know the cookie gets no answer, not even one byte. The number of
//! connections is limited, and any connection above the limit is closed immediately. The number of
//! unfinished handshakes has its own limit. If there are too many unfinished handshakes, the oldest
//! one is ended. Unfinished handshakes therefore cannot lock out other nodes.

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

/// Time limit for the handshake and the greeting of a new connection together.
const GREETING_MAX: Duration = Duration::from_secs(3);
/// Maximum number of handshakes that can be unfinished at a time.
const HANDSHAKES_MAX: usize = 32;
/// Maximum number of connections from other nodes at a time.
const CONNECTIONS_MAX: usize = 64;
/// Maximum number of accepted connections that are not closed yet. The number is limited because
/// each connection is an open file. A connection that has ended still counts until this node has
/// closed it. This node immediately closes any connection above this limit.
const VISITS_MAX: usize = HANDSHAKES_MAX + CONNECTIONS_MAX;
/// Maximum number of requests of one peer that are answered at the same time. While a peer has this
/// many unanswered requests, this node reads nothing more from it.
const ASKS_MAX: usize = 256;
/// Pause after an attempt to accept a connection has failed.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// Time limit for the other node to receive an answer.
const WRITE_MAX: Duration = Duration::from_secs(5);
/// The node closes a connection that has brought no data for this long. A running peer is never
/// silent that long, because it regularly asks whether this node is alive.
const SILENT_MAX: Duration = Duration::from_secs(10);

/// The refusal of a request that only a newer version knows. Newer versions recognise this text.
pub(crate) const UNKNOWN_ASK: &str = "this node does not know that question";

/// The node at the other end of an accepted connection.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    pub(crate) key: NodeKey,
    pub(crate) hello: Arc<Hello>,
}

/// Answers the requests and handles the messages of other nodes.
pub(crate) trait Desk: Send + Sync + 'static {
    /// Answers one request of another node.
    fn answer(&self, caller: &Caller, ask: Ask) -> impl Future<Output = Answer> + Send;

    /// Handles a message that needs no answer. This node reads the sender's next message only after
    /// the function has returned.
    fn hear(&self, caller: &Caller, tell: Tell) -> impl Future<Output = ()> + Send;

    /// Returns the state of this node for its next answer to [`Ask::Alive`].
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

/// The unfinished handshakes, oldest first, each with a channel that ends it.
struct Knocks<R: AsyncRuntime> {
    next: u64,
    open: BTreeMap<u64, OnceTx<R, ()>>,
}

impl<R: AsyncRuntime> Knocks<R> {
    /// Adds a handshake. If there are [`HANDSHAKES_MAX`] unfinished handshakes already, the
    /// function ends the oldest one.
    ///
    /// * Returns the number of the handshake, and a channel that signals when the handshake must
    ///   end.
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

/// Counts one open connection as long as this value exists.
struct Counted<'a>(&'a AtomicUsize);

impl<'a> Counted<'a> {
    /// Counts one more connection. Returns `None` if `limit` connections are already open.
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

/// Reads the requests and messages of one peer, and passes them to the [`Desk`].
struct Reception<W: World, D> {
    peers: Peers<W>,
    desk: Arc<D>,
    caller: Caller,
    /// The key of the cookie with which the caller has connected.
    cookie: CookieKey,
    outbox: Mailbox<W::Runtime, Bytes>,
    open: Arc<AtomicUsize>,
    /// Number of requests that were answered so far.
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
            // The caller was removed from the cluster. When the removed node connects again, the
            // answer to its greeting reports the removal.
            if self.peers.is_revoked(self.caller.key, &self.caller.hello) {
                return;
            }
            match Frame::decode(&bytes) {
                Some(Frame::Ask { number, body }) => self.ask(number, &body),
                Some(Frame::Tell { body }) => {
                    // Ignore messages of a kind that only a newer version knows.
                    if let Some(tell) = decode::<Tell>(&body) {
                        self.desk.hear(&self.caller, tell).await;
                    }
                }
                Some(Frame::Answer { .. }) | None => return,
            }
        }
    }

    /// Returns whether a rotation has dropped the cookie with which the caller has connected. A
    /// member has proved its own key and keeps its connection, so a rotation interrupts nothing.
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
