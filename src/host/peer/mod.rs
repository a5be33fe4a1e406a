//! The links between the nodes of a cluster.
//!
//! * `noise`: the encrypted channel between two nodes, which carries the messages of
//!   `message::peer`.
//! * `link`: the side that connects to another node.
//! * `door`: the side that accepts connections from other nodes.
//! * `lives`: decides which processes of other nodes this node accepts.
//! * `places`: updates the links when members change their addresses.
//! * `probe`: decodes bytes in the same way as a node, for tests.
//!
//! All modules in this folder share `Peers`. `Peers` knows this node's identity and the members,
//! and decides which nodes can connect. There are two connections between any two nodes, one in
//! each direction. A node sends its requests over the connection that it has opened. Answers go
//! over the connection that the other node has opened.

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

/// If the list of failures is full, failures that have not happened for this time are deleted.
const NOTE_LASTS: Duration = Duration::from_secs(30);
/// How long this node waits for an answer when it connects to an address.
const DIAL_MAX: Duration = Duration::from_secs(3);
/// The refusal text for a node that has connected to itself.
pub(crate) const SAME_NODE: &str = "this is the same node";
/// The end of the refusal text for a member with an outdated storage. The refusal text begins with
/// a description of the missing data.
const OLDER_FOLDER: &str = "its data folder is older than what this cluster knows of it (a \
                            restored backup or disk snapshot?), so it may only return as a new \
                            member";
/// Maximum number of members whose addresses a node remembers while it takes no part in Raft.
const CALLERS_MAX: usize = 64;
/// A node remembers up to this many failures, so that it does not log the same failure again
/// immediately.
const NOTES_MAX: usize = 64;

struct Known<W: World> {
    contact: Contact,
    link: Link<W>,
    /// Time of the member's last message over a connection that the member has opened.
    spoke: Option<Instant>,
}

struct Standing<W: World> {
    hello: Hello,
    members: BTreeMap<u64, Known<W>>,
    /// Raft ids of members that were removed.
    revoked: std::collections::BTreeSet<u64>,
    /// The processes of the other nodes, and the last known content of their storages.
    lives: Lives,
    /// The addresses of the members.
    book: Book,
    /// Addresses of the members that have connected while this node took no part in Raft.
    callers: BTreeMap<NodeKey, String>,
    /// The addresses of nodes that discovery has led to this node, and that are no members.
    visitors: Heard,
    /// Another member's report that this node has lost confirmed data, if there is one.
    forgotten: Option<String>,
    /// For each logged failure: the time of its last log message, and how often the failure has
    /// happened since then.
    notes: BTreeMap<String, Seldom>,
}

struct Inner<W: World> {
    closing: WatchRx<W::Runtime, bool>,
    close: Mutex<WatchTx<W::Runtime, bool>>,
    world: W,
    identity: Identity,
    /// The key of the cookie with which the node has started.
    cookie: CookieKey,
    standing: Mutex<Standing<W>>,
    /// Number of links that this node has opened so far.
    links: AtomicU64,
}

/// The state of the link to a member at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LineNow {
    /// Number of the current connection. `None` if there is no connection, or if the other node has
    /// sent nothing recently.
    pub(crate) lively: Option<u64>,
    /// Whether there is a connection, but the other node has sent nothing recently.
    pub(crate) silent: bool,
    /// The other node says that this node was removed from the cluster.
    pub(crate) removed: bool,
    /// Estimated time that a message needs to reach the other node.
    pub(crate) transit: Duration,
    /// The best reading of the other node's wall clock.
    pub(crate) clock: Option<Reading>,
    /// The last state that the other node has reported.
    pub(crate) vitals: Vitals,
}

/// A temporary link to the node that answers at a certain address. The temporary link is closed
/// when this value is dropped.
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
    /// Creates the peer links of a node that knows no member yet.
    pub(crate) fn new(world: W, identity: Identity, cookie: CookieKey, hello: Hello) -> Self {
        let standing = Standing {
            hello,
            members: BTreeMap::new(),
            revoked: std::collections::BTreeSet::new(),
            lives: Lives::default(),
            book: Book::default(),
            callers: BTreeMap::new(),
            visitors: Heard::default(),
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

    /// Returns the keys of the cookies that this node has now.
    pub(crate) fn cookies(&self) -> CookieKeys {
        let first = || CookieKeys { current: self.0.cookie.clone(), other: None };
        self.0.world.cookie_keys().unwrap_or_else(first)
    }

    /// Takes a step of a rotation that another member leads.
    pub(crate) async fn take_cookie_step(&self, caller: &Caller, step: Step) -> Answer {
        // The old cookie alone must not be enough to learn the new one.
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

    /// Returns the greeting that describes this node at present.
    pub(crate) fn hello(&self) -> Hello {
        self.standing().hello.clone()
    }

    /// Returns the number for a new link.
    fn number_link(&self) -> u64 {
        self.0.links.fetch_add(1, Ordering::Relaxed)
    }

    /// Changes the greeting to say that this node is about to join another cluster. Returns false
    /// if the greeting already announces a join.
    pub(crate) fn begin_joining(&self) -> bool {
        !std::mem::replace(&mut self.standing().hello.joining, true)
    }

    /// Changes the greeting that describes this node. Only new connections use the changed
    /// greeting.
    pub(crate) fn introduce(&self, change: impl FnOnce(&mut Hello)) {
        change(&mut self.standing().hello);
    }

    /// Opens a link to each member in `contacts` except this node, and closes all other links. A
    /// removed member learns of its removal when it connects again.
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

    /// Returns the number of the current connection to a member, if there is a connection.
    pub(crate) fn connection(&self, raft_id: u64) -> Option<u64> {
        let link = self.link(raft_id)?;
        link.is_up().then(|| link.connection())
    }

    /// Returns the members that have sent something recently.
    pub(crate) fn lively(&self) -> Vec<u64> {
        self.lines()
            .into_iter()
            .filter(|(_, line)| line.lively.is_some())
            .map(|(id, _)| id)
            .collect()
    }

    /// Records that data has arrived from the node `key`, over a connection that the other node has
    /// opened.
    pub(crate) fn note_spoke(&self, Caller { key, hello }: &Caller) {
        let (now, key) = (self.now(), *key);
        let mut standing = self.standing();
        standing.lives.heard(now, key, hello);
        let known = standing.members.values_mut().find(|known| known.contact.key == key);
        if let Some(known) = known {
            known.spoke = Some(now);
        }
    }

    /// Returns when each member last sent something over a connection that it has opened.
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

    /// Returns the time by which each other member's wall clock is ahead of this node's clock, in
    /// microseconds. `None`: the member does not answer, or its version does not send its time.
    pub(crate) fn clocks(&self) -> BTreeMap<u64, Option<i64>> {
        let now = self.0.world.now();
        let ahead = |line: LineNow| line.lively.and(line.clock).map(|clock| clock.ahead(now));
        self.lines().into_iter().map(|(id, line)| (id, ahead(line))).collect()
    }

    /// Closes all links, and ends all work that was started with [`Self::while_open`].
    pub(crate) fn close(&self) {
        self.0.close.lock().unwrap_or_else(PoisonError::into_inner).send(true).ok();
        for known in core::mem::take(&mut self.standing().members).into_values() {
            known.link.close();
        }
    }

    /// Runs `work` until it ends or this node stops. When this function returns, all sockets of
    /// `work` are closed.
    pub(crate) async fn while_open(self, work: impl Future<Output = ()> + Send) {
        let mut closing = self.0.closing.clone();
        W::Runtime::select2(closing.wait_until(|closed| *closed), work).await;
    }

    /// Connects to the node at an address.
    ///
    /// * `expected`: identity key of the node that must answer, or `None` if any node is allowed to
    ///   answer.
    /// * Errors: the reason why the node was not reached, as text.
    pub(crate) async fn dial(
        &self,
        address: &str,
        expected: Option<NodeKey>,
    ) -> Result<Dialled<W>, String> {
        self.dial_to(address, expected.map_or(Whom::Anybody, Whom::Node)).await
    }

    /// Connects to an address, like [`Self::dial`].
    ///
    /// * `whom`: the node that must answer at the address.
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

    /// Whether this caller was removed from this node's cluster. A node on an old copy of its data
    /// folder may greet with an earlier raft id. The node was not removed if it is still a member
    /// under a newer raft id.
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

    /// Decides whether to accept a node that has connected, and returns the answer to its greeting.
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
        if ours.doubtful && hello.cluster == ours.cluster {
            let mut standing = self.standing();
            if standing.callers.len() < CALLERS_MAX {
                standing.callers.insert(key, hello.address.clone());
            }
        }
        Greeting::Welcome(Box::new(ours))
    }

    /// Decides whether this node accepts the process that has sent `hello`. The module [`lives`]
    /// explains the rules.
    ///
    /// * Errors: the refusal of this process. This node also logs the refusal, because operators
    ///   look at its log first.
    pub(crate) fn note_start(&self, key: NodeKey, hello: &Hello) -> Result<(), Greeting> {
        let judged = self.standing().lives.judge(self.now(), key, hello);
        let (why, is_older) = match judged {
            Ok(()) => return Ok(()),
            // The other process may have just ended, so the refusal is not logged yet.
            Err(Objection::Twin { why, is_sure: false }) => return Err(Greeting::Refused(why)),
            Err(Objection::Twin { why, .. }) => (why, false),
            Err(Objection::Forgotten(why)) => (format!("{why}: {OLDER_FOLDER}"), true),
        };
        let name = &hello.name;
        self.note(format!("{name} refused"), |count| {
            tracing::warn!(node = %name, reason = why, count, "peer turned away");
        });
        // Only newer versions send their reach and understand the answer `Forgotten`.
        let is_told = is_older && hello.reach.is_some();
        Err(if is_told { Greeting::Forgotten(why) } else { Greeting::Refused(why) })
    }

    /// Records that a connection from another node has opened or ended.
    pub(crate) fn note_visit(&self, Caller { key, hello }: &Caller, is_open: bool) {
        let (now, mut standing) = (self.now(), self.standing());
        if is_open {
            standing.lives.connected(now, *key, hello);
        } else {
            standing.lives.closed(*key, hello);
        }
    }

    /// Returns whether another process is running with the caller's key.
    pub(crate) fn is_living_elsewhere(&self, Caller { key, hello }: &Caller) -> bool {
        let now = self.now();
        self.standing().lives.has_other(now, *key, hello)
    }

    /// Records how many starts of each member the log contains.
    pub(crate) fn know_starts(&self, state: &State) {
        let Some(cluster) = state.cluster().map(|cluster| cluster.id) else { return };
        let mut standing = self.standing();
        for (id, member) in state.live_members() {
            standing.lives.started(NodeKey(member.plate.key), cluster, id.0, member.boot);
        }
    }

    /// Records the vote or the log entries that a member has confirmed.
    pub(crate) fn note_confirmed(&self, raft_id: u64, reach: Reach) {
        let mut standing = self.standing();
        let Some(known) = standing.members.get(&raft_id) else { return };
        let (key, line) = (known.contact.key, known.link.line());
        let Line::Up { hello, .. } = &*line.borrow_watched() else { return };
        if let Some(cluster) = standing.hello.cluster {
            standing.lives.confirmed((key, cluster, raft_id), hello.started, reach);
        }
    }

    /// Records another member's report that this node has lost confirmed data.
    pub(crate) fn note_forgotten(&self, why: &str) {
        self.standing().forgotten.get_or_insert_with(|| why.to_owned());
    }

    /// Returns another member's report that this node has lost confirmed data, if there is one.
    pub(crate) fn forgotten(&self) -> Option<String> {
        self.standing().forgotten.clone()
    }

    /// Returns the addresses of the members that have connected while this node took no part in
    /// Raft.
    pub(crate) fn callers(&self) -> BTreeMap<NodeKey, String> {
        self.standing().callers.clone()
    }

    /// Logs that another running cluster was made from the data of this cluster.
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

    /// Logs that this node has refused the connection of another node.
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
