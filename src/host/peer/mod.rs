//! The links between the nodes of a cluster.
//!
//! * The `noise` module is the encrypted channel between two nodes, which carries the messages of
//!   `message::peer`.
//! * The `link` module opens outgoing connections to other nodes.
//! * The `door` module accepts incoming connections from other nodes.
//! * The module `lives` detects and rejects nodes whose storage was cloned or rolled back.
//! * The `places` module updates the peer links when a member's address changes.
//! * The `probe` module is a test helper that decodes bytes exactly as a node does.
//!
//! All modules in this folder share the `Peers` type. `Peers` holds this node's identity and the
//! member list, and decides which nodes are allowed to connect. There are two connections between
//! any two nodes, one in each direction. Each node sends its requests over its own outgoing
//! connection. A response travels back over the same connection as its request.

pub(crate) mod door;
mod latest;
pub(crate) mod link;
mod lives;
pub(crate) mod noise;
mod places;
pub mod probe;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use clock::{Duration, Instant};
use cluster::book::{Book, Place};
use cluster::clocks::Reading;
use cluster::discovery::Heard;
use cluster::identity::NodeKey;
use cluster::rotation::Step;
use store::State;

use door::Caller;
use link::{Line, Link, Whom};
pub(crate) use lives::TWO_PROCESSES;
use lives::{Lives, Objection};
use noise::{Credentials, Identity};

pub use crate::cookie_key::{CookieKey, CookieKeys};
pub use crate::message::peer::Contact;
use crate::message::peer::{Answer, Denial, Greeting, Hello, Vitals};
use crate::message::recall::Reach;
use crate::runtime::{AsyncRuntime, WatchReceiver, WatchRx, WatchSender, WatchTx, watched};
use crate::seldom::Seldom;
use crate::world::World;

/// The node remembers recent failures to avoid logging them repeatedly. If the table of recent
/// failures is full, the node evicts the entries that have been idle for this long.
const NOTE_LASTS: Duration = Duration::from_secs(30);
/// Timeout for connecting to the node at a given address.
const DIAL_MAX: Duration = Duration::from_secs(3);
/// The error message used when a node dials an address and reaches itself.
pub(crate) const SAME_NODE: &str = "this is the same node";
/// Ends the error message that rejects a member whose data folder was rolled back. The full error
/// message begins with a description of the missing data.
const OLDER_FOLDER: &str = "its data folder is older than what this cluster knows of it (a \
                            restored backup or disk snapshot?), so it may only return as a new \
                            member";
/// Maximum number of member addresses that a node remembers while it is not taking part in Raft.
const CALLERS_MAX: usize = 64;
/// The maximum number of distinct failures that a node tracks in order to suppress repeated log
/// messages.
const NOTES_MAX: usize = 64;

struct Known<W: World> {
    contact: Contact,
    link: Link<W>,
    /// The time at which the member last sent a message over its connection to this node.
    spoke: Option<Instant>,
}

struct Standing<W: World> {
    hello: Hello,
    members: BTreeMap<u64, Known<W>>,
    /// Raft ids of members that were removed.
    revoked: std::collections::BTreeSet<u64>,
    /// Tracks the running peer processes, and the data that each member is known to have stored.
    lives: Lives,
    /// The addresses of the members.
    book: Book,
    /// The address of each member that has tried to connect to this node. This map is filled only
    /// while the node suspects that it has booted from an outdated data folder. During that time,
    /// the node does not take part in Raft.
    callers: BTreeMap<NodeKey, String>,
    /// The addresses of non-member nodes that found this node through discovery.
    visitors: Heard,
    /// When a member of another cluster last called here for a member with this node's name.
    seeker: Option<(Instant, Contact)>,
    /// A peer's report that this node has lost Raft data, or `None` if there has been no such
    /// report. Losing Raft data means forgetting a vote or an acknowledged log entry.
    forgotten: Option<String>,
    /// Rate limits for repeated log messages. Each entry records when a failure was last logged,
    /// and how often it has occurred since then.
    notes: BTreeMap<String, Seldom>,
}

struct Inner<W: World> {
    closing: WatchRx<W::Runtime, bool>,
    close: Mutex<WatchTx<W::Runtime, bool>>,
    world: W,
    identity: Identity,
    /// The pre-shared key for the handshake. This key was derived from the cluster cookie when the
    /// node booted.
    cookie: CookieKey,
    standing: Mutex<Standing<W>>,
    /// Number of links that this node has opened so far.
    links: AtomicU64,
}

/// A snapshot of the state of the link to one member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LineNow {
    /// Identifies the link's current connection, using a counter that increases with each
    /// reconnect. The value is `None` if the link is disconnected, or if the peer has sent nothing
    /// recently.
    pub(crate) lively: Option<u64>,
    /// Whether the link is connected but the peer has sent nothing recently.
    pub(crate) silent: bool,
    /// Whether the peer reports that this node has been removed from the cluster.
    pub(crate) removed: bool,
    /// The estimated one-way latency to the peer.
    pub(crate) transit: Duration,
    /// A reading of the peer's wall clock. Of the recent readings, the one with the shortest round
    /// trip is used, because it is the most accurate.
    pub(crate) clock: Option<Reading>,
    /// The status that the peer last reported.
    pub(crate) vitals: Vitals,
}

/// A short-lived connection to the node at a given address. Dropping this value closes the
/// connection.
pub(crate) struct Dialled<W: World> {
    pub(crate) link: Link<W>,
    pub(crate) key: NodeKey,
    pub(crate) hello: Arc<Hello>,
}

impl<W: World> Drop for Dialled<W> {
    fn drop(&mut self) {
        self.link.close();
    }
}

/// This node's identity, and its links to other nodes. All clones share the same identity and
/// links.
pub(crate) struct Peers<W: World>(Arc<Inner<W>>);

impl<W: World> Clone for Peers<W> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<W: World> Peers<W> {
    /// Creates the peer connection manager for a node that does not know any members yet.
    pub(crate) fn new(world: W, identity: Identity, cookie: CookieKey, hello: Hello) -> Self {
        let standing = Standing {
            hello,
            members: BTreeMap::new(),
            revoked: std::collections::BTreeSet::new(),
            lives: Lives::default(),
            book: Book::default(),
            callers: BTreeMap::new(),
            visitors: Heard::default(),
            seeker: None,
            forgotten: None,
            notes: BTreeMap::new(),
        };
        let (close, closing) = watched::<W::Runtime, bool>(false);
        let (close, standing) = (Mutex::new(close), Mutex::new(standing));
        let links = AtomicU64::new(0);
        Self(Arc::new(Inner { closing, close, world, identity, cookie, standing, links }))
    }

    fn standing(&self) -> MutexGuard<'_, Standing<W>> {
        self.0.standing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn world(&self) -> &W {
        &self.0.world
    }

    pub(crate) fn now(&self) -> Instant {
        self.0.world.now().instant
    }

    /// Returns the identity key of this node.
    pub(crate) fn key(&self) -> NodeKey {
        self.0.identity.key()
    }

    /// Returns this node's current handshake keys, which are derived from the cluster cookies.
    pub(crate) fn cookies(&self) -> CookieKeys {
        let first = || CookieKeys { current: self.0.cookie.clone(), other: None };
        self.0.world.cookie_keys().unwrap_or_else(first)
    }

    /// Performs one step of a cluster cookie rotation that another member is coordinating.
    pub(crate) async fn take_cookie_step(&self, caller: &Caller, step: Step) -> Answer {
        // Only members are allowed to request a change of the cluster cookie (the shared secret).
        // Otherwise, anyone who knows the old cluster cookie could send this request and learn the
        // new cookie.
        if self.member(caller.key).is_none() {
            return Answer::No(Denial::NotReady);
        }
        let turned = self.0.world.turn_cookie(step).await;
        turned.map_or_else(|why| Answer::No(Denial::Refused(why)), Answer::Cookie)
    }

    pub(crate) fn credentials(&self) -> Credentials<'_> {
        let CookieKeys { current: cookie, other } = self.cookies();
        Credentials { identity: &self.0.identity, cookie, other, seed: self.0.world.seed() }
    }

    /// Returns the `Hello` message that currently describes this node to its peers.
    pub(crate) fn hello(&self) -> Hello {
        self.standing().hello.clone()
    }

    /// Allocates the id for a new link.
    fn number_link(&self) -> u64 {
        self.0.links.fetch_add(1, Ordering::Relaxed)
    }

    /// Sets the `joining` flag in this node's `Hello` message, which tells peers that this node is
    /// about to join another cluster. Returns false if the `joining` flag was already set.
    pub(crate) fn begin_joining(&self) -> bool {
        !std::mem::replace(&mut self.standing().hello.joining, true)
    }

    /// Modifies the `Hello` message that describes this node to its peers. Peers only see the
    /// change on new connections, because `Hello` is sent once per connection.
    pub(crate) fn introduce(&self, change: impl FnOnce(&mut Hello)) {
        change(&mut self.standing().hello);
    }

    /// Opens a link to each member in `contacts` except this node, and closes all other links. A
    /// removed member learns of its removal when it reconnects.
    pub(crate) fn set_members(
        &self,
        contacts: &[Contact],
        revoked: impl IntoIterator<Item = u64>,
    ) -> Vec<(u64, Link<W>)> {
        let own = self.key();
        let mut opened = Vec::new();
        let mut standing = self.standing();
        let revoked: std::collections::BTreeSet<u64> = revoked.into_iter().collect();
        standing.book.forget(|raft_id| revoked.contains(&raft_id));
        standing.revoked = revoked;
        let gone: Vec<u64> = standing
            .members
            .iter()
            .filter(|(id, known)| {
                !contacts.iter().any(|one| one.raft_id == **id && one.key == known.contact.key)
            })
            .map(|(id, _)| *id)
            .collect();
        for id in gone {
            if let Some(known) = standing.members.remove(&id) {
                known.link.close();
            }
        }
        for contact in contacts.iter().filter(|contact| contact.key != own) {
            let Contact { raft_id, key, boot, .. } = *contact;
            let address = contact.address.clone();
            standing.book.enter(Place { raft_id, key, boot, address, found: None });
            match standing.members.get_mut(&raft_id) {
                Some(known) => known.contact = contact.clone(),
                None => {
                    let address = contact.address.clone();
                    let whom = Whom::Member(contact.key, contact.raft_id);
                    let link = Link::open(self.clone(), address, whom);
                    opened.push((contact.raft_id, link.clone()));
                    let known = Known { contact: contact.clone(), link, spoke: None };
                    standing.members.insert(contact.raft_id, known);
                }
            }
        }
        standing.redirect();
        opened
    }

    /// Returns the other members that this node knows.
    pub(crate) fn contacts(&self) -> Vec<Contact> {
        self.standing().members.values().map(|known| known.contact.clone()).collect()
    }

    /// Returns the link to the member with this raft id.
    pub(crate) fn link(&self, raft_id: u64) -> Option<Link<W>> {
        self.standing().members.get(&raft_id).map(|known| known.link.clone())
    }

    /// Returns the sequence number of the current connection to a member, or `None` if the member
    /// is not connected.
    pub(crate) fn connection(&self, raft_id: u64) -> Option<u64> {
        let link = self.link(raft_id)?;
        link.is_up().then(|| link.connection())
    }

    /// Returns the members from which this node has received data recently.
    pub(crate) fn lively(&self) -> Vec<u64> {
        self.lines()
            .into_iter()
            .filter(|(_, line)| line.lively.is_some())
            .map(|(id, _)| id)
            .collect()
    }

    /// Records that data has arrived on an incoming connection from the peer with the identity key
    /// `key`.
    pub(crate) fn note_spoke(&self, Caller { key, hello }: &Caller) {
        let (now, key) = (self.now(), *key);
        let mut standing = self.standing();
        standing.lives.heard(now, key, hello);
        let known = standing.members.values_mut().find(|known| known.contact.key == key);
        if let Some(known) = known {
            known.spoke = Some(now);
        }
    }

    /// Returns the time at which each member last sent data to this node over an incoming
    /// connection.
    pub(crate) fn spoke(&self) -> BTreeMap<u64, Instant> {
        let standing = self.standing();
        let all = standing.members.iter();
        all.filter_map(|(id, known)| Some((*id, known.spoke?))).collect()
    }

    /// Returns the state of the links to all members.
    pub(crate) fn lines(&self) -> BTreeMap<u64, LineNow> {
        let links: Vec<_> = {
            let standing = self.standing();
            standing.members.iter().map(|(id, one)| (*id, one.link.clone())).collect()
        };
        let now = |link: &Link<W>| LineNow {
            lively: link.is_lively().then(|| link.connection()),
            silent: link.is_up() && !link.is_lively(),
            removed: link.is_removed(),
            transit: link.transit(),
            clock: link.clock(),
            vitals: link.vitals(),
        };
        links.iter().map(|(id, link)| (*id, now(link))).collect()
    }

    /// Returns how far each other member's wall clock is ahead of this node's clock, in
    /// microseconds. A member's offset is `None` if the member is not responding, or runs a version
    /// that does not report its time.
    pub(crate) fn clocks(&self) -> BTreeMap<u64, Option<i64>> {
        let now = self.0.world.now();
        let ahead = |line: LineNow| line.lively.and(line.clock).map(|clock| clock.ahead(now));
        self.lines().into_iter().map(|(id, line)| (id, ahead(line))).collect()
    }

    /// Closes all links, and cancels all work that was started with [`Self::while_open`].
    pub(crate) fn close(&self) {
        self.0.close.lock().unwrap_or_else(PoisonError::into_inner).send(true).ok();
        for known in core::mem::take(&mut self.standing().members).into_values() {
            known.link.close();
        }
    }

    /// Runs the future `work` until it completes or this node stops. When this function returns,
    /// all sockets owned by `work` have been closed.
    pub(crate) async fn while_open(self, work: impl Future<Output = ()> + Send) {
        let mut closing = self.0.closing.clone();
        W::Runtime::select2(closing.wait_until(|closed| *closed), work).await;
    }

    /// Connects to the node at an address.
    ///
    /// * `expected`: the identity key that the remote node must have, or `None` to accept any node.
    /// * Errors: a message that explains why the node could not be reached.
    pub(crate) async fn dial(
        &self,
        address: &str,
        expected: Option<NodeKey>,
    ) -> Result<Dialled<W>, String> {
        self.dial_to(address, expected.map_or(Whom::Anybody, Whom::Node)).await
    }

    /// Connects to an address, like [`Self::dial`].
    ///
    /// * `whom`: specifies which node is expected at the address.
    pub(crate) async fn dial_to(&self, address: &str, whom: Whom) -> Result<Dialled<W>, String> {
        let link = Link::open(self.clone(), address.to_owned(), whom);
        let mut line = link.line();
        let tried = line.wait_until(|line| *line != Line::Down(link::NOT_TRIED.into()));
        let tried = W::Runtime::timeout(DIAL_MAX, tried).await;
        let why = match tried {
            Ok(Ok(Line::Up { key, hello })) => return Ok(Dialled { link, key, hello }),
            Ok(Ok(Line::Down(why))) => why.to_string(),
            Ok(Ok(Line::Removed)) => "it says that this node was removed".to_owned(),
            Ok(Err(_)) | Err(_) => format!("{address}: no answer in time"),
        };
        link.close();
        Err(why)
    }

    /// Returns whether the connecting peer has been removed from this node's cluster. An old copy
    /// of a data folder might hold a former raft id of the node, which the cluster has since
    /// revoked. If the cluster has since readmitted that node under a new raft id, the node is not
    /// reported as removed.
    pub(crate) fn is_revoked(&self, key: NodeKey, hello: &Hello) -> bool {
        let standing = self.standing();
        let is_member = || standing.members.values().any(|known| known.contact.key == key);
        hello.cluster.is_some()
            && hello.cluster == standing.hello.cluster
            && hello.raft_id.is_some_and(|raft_id| standing.revoked.contains(&raft_id))
            && !(hello.doubtful && is_member())
    }

    /// Returns the link to the member with this identity key.
    pub(crate) fn link_to(&self, key: NodeKey) -> Option<Link<W>> {
        let standing = self.standing();
        let known = standing.members.values().find(|known| known.contact.key == key);
        known.map(|known| known.link.clone())
    }

    /// Returns the raft id of the member with this identity key.
    pub(crate) fn member(&self, key: NodeKey) -> Option<u64> {
        let standing = self.standing();
        let known = standing.members.iter().find(|(_, known)| known.contact.key == key);
        known.map(|(id, _)| *id)
    }

    /// Decides whether to accept a connecting node, and returns the response to that node's
    /// `Hello`.
    pub(crate) fn judge(&self, key: NodeKey, hello: &Hello) -> Greeting {
        let standing = self.standing();
        let ours = standing.hello.clone();
        if let Some(why) = ours.misfit(hello) {
            return Greeting::Refused(why);
        }
        drop(standing);
        if let Some(raft_id) = hello.raft_id.filter(|_| self.is_revoked(key, hello)) {
            return Greeting::Removed { raft_id };
        }
        if key == self.key() {
            return Greeting::Refused(SAME_NODE.into());
        }
        if hello.parent.is_some() && hello.parent == ours.cluster {
            self.note_child(&hello.name, &hello.address);
        }
        if let Err(refusal) = self.note_start(key, hello) {
            return refusal;
        }
        self.meet(key, hello, None);
        self.note_visitor(hello);
        self.note_seeker(key, hello);
        if ours.doubtful && hello.cluster == ours.cluster {
            let mut standing = self.standing();
            if standing.callers.len() < CALLERS_MAX {
                standing.callers.insert(key, hello.address.clone());
            }
        }
        Greeting::Welcome(Box::new(ours))
    }

    /// Decides whether this node accepts the peer process that sent `hello`. The [`lives`] module
    /// explains why a peer can be rejected.
    ///
    /// * Errors: the peer is rejected. The `Err` value contains the rejection message, which the
    ///   caller must send to the peer. This node also writes the rejection to its own log output,
    ///   because operators look there first.
    pub(crate) fn note_start(&self, key: NodeKey, hello: &Hello) -> Result<(), Greeting> {
        let judged = self.standing().lives.judge(self.now(), key, hello);
        let (why, is_older) = match judged {
            Ok(()) => return Ok(()),
            // Do not log the rejection yet. The peer might simply have restarted, and this node
            // might not have noticed yet that the old process has exited.
            Err(Objection::Twin { why, is_sure: false }) => return Err(Greeting::Refused(why)),
            Err(Objection::Twin { why, .. }) => (why, false),
            Err(Objection::Forgotten(why)) => (format!("{why}: {OLDER_FOLDER}"), true),
        };
        let name = &hello.name;
        self.note(format!("{name} refused"), |count| {
            tracing::warn!(node = %name, reason = why, count, "peer turned away");
        });
        // Older versions of Tern cannot decode `Greeting::Forgotten`. A peer that runs an older
        // Tern version can be recognized by the missing `reach` field in its `Hello`.
        let is_told = is_older && hello.reach.is_some();
        Err(if is_told { Greeting::Forgotten(why) } else { Greeting::Refused(why) })
    }

    /// Records that an incoming connection from another node has opened or closed.
    pub(crate) fn note_visit(&self, Caller { key, hello }: &Caller, is_open: bool) {
        let (now, mut standing) = (self.now(), self.standing());
        if is_open {
            standing.lives.connected(now, *key, hello);
        } else {
            standing.lives.closed(*key, hello);
        }
    }

    /// Returns whether a second process is running with the same identity key as the connecting
    /// peer.
    pub(crate) fn is_living_elsewhere(&self, Caller { key, hello }: &Caller) -> bool {
        let now = self.now();
        self.standing().lives.has_other(now, *key, hello)
    }

    /// Records each member's boot counter from the replicated state.
    pub(crate) fn know_starts(&self, state: &State) {
        let Some(cluster) = state.cluster().map(|cluster| cluster.id) else { return };
        let mut standing = self.standing();
        for (id, member) in state.live_members() {
            standing.lives.started(NodeKey(member.plate.key), cluster, id.0, member.boot);
        }
    }

    /// Records the Raft term and log position that a member has acknowledged.
    pub(crate) fn note_confirmed(&self, raft_id: u64, reach: Reach) {
        let mut standing = self.standing();
        let Some(known) = standing.members.get(&raft_id) else { return };
        let (key, line) = (known.contact.key, known.link.line());
        let Line::Up { hello, .. } = &*line.borrow_watched() else { return };
        if let Some(cluster) = standing.hello.cluster {
            standing.lives.confirmed((key, cluster, raft_id), hello.started, reach);
        }
    }

    /// Records a peer's report that this node has lost Raft data, such as a vote or acknowledged
    /// log entries.
    pub(crate) fn note_forgotten(&self, why: &str) {
        self.standing().forgotten.get_or_insert_with(|| why.to_owned());
    }

    /// Returns a peer's report that this node has lost Raft data, or `None` if no peer has reported
    /// a loss.
    pub(crate) fn forgotten(&self) -> Option<String> {
        self.standing().forgotten.clone()
    }

    /// Returns the addresses of the members that have tried to reach this node. Addresses are
    /// collected only while the node suspects that it has booted from an outdated data folder.
    /// During that time, the node does not take part in Raft.
    pub(crate) fn callers(&self) -> BTreeMap<NodeKey, String> {
        self.standing().callers.clone()
    }

    /// Logs an error when another cluster turns out to be serving the same devices as this cluster.
    /// This happens when a restore or a recovery has created a new cluster from this cluster's
    /// data.
    fn note_child(&self, name: &str, address: &str) {
        self.note(format!("child {name}"), |_| {
            tracing::error!(
                node = name,
                address,
                "another cluster was made from the data of this one, by a restore or a recovery, \
                 and serves the same devices: stop one of the two"
            );
        });
    }

    /// Logs that a connection to another node has failed.
    pub(crate) fn note_failure(&self, address: &str, why: &str) {
        self.note(format!("{address} {why}"), |count| {
            tracing::warn!(address, reason = why, count, "no peer link");
        });
    }

    /// Logs that this node has rejected an incoming connection.
    pub(crate) fn note_stranger(&self, from: SocketAddr, why: &str) {
        self.note(format!("{} {why}", from.ip()), |count| {
            tracing::warn!(from = %from.ip(), reason = why, count, "peer turned away");
        });
    }

    /// Logs an event. An event that keeps happening is logged only once every [`NOTE_EVERY`].
    pub(crate) fn note(&self, what: String, log: impl FnOnce(u64)) {
        let now = self.now();
        let mut standing = self.standing();
        if standing.notes.len() >= NOTES_MAX {
            standing.notes.retain(|_, note| note.is_fresh(now, NOTE_LASTS));
        }
        if standing.notes.len() >= NOTES_MAX {
            return;
        }
        let due = standing.notes.entry(what).or_default().happened(now);
        drop(standing);
        if let Some(count) = due {
            log(count);
        }
    }
}
