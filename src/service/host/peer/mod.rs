//! The links between the nodes of a cluster.
//!
//! * `noise` is the encrypted channel, `cookie_key` its pre-shared key, `message` what it carries.
//! * `link` opens outgoing connections, `acceptor` accepts incoming ones, `rpc` serves requests.
//! * `slow_link` gives large messages more time.
//! * `hello_check` decides who may connect, and `processes` detects cloned or rolled-back nodes.
//! * `addresses` and `address_gossip` follow members whose addresses change.
//! * `outages` logs unreachable members, and `log_limit` limits the rate of such lines.
//! * [`fuzzing`] lets tests decode bytes exactly as a node does.
//!
//! Links and acceptor share the `Peers` type. `Peers` holds this node's identity and the member
//! list. There are two connections between any two nodes, one in each direction. Each node sends
//! its requests over its own outgoing connection. A response travels back over the same connection
//! as its request.

pub(crate) mod acceptor;
pub(crate) mod address_gossip;
mod addresses;
pub(crate) mod admission;
pub(crate) mod cookie_key;
pub mod fuzzing;
mod hello_check;
mod latest_connection;
pub(crate) mod link;
pub(crate) mod log_limit;
pub(crate) mod message;
pub(crate) mod noise;
pub(crate) mod outages;
mod processes;
pub(crate) mod rpc;
pub(crate) mod slow_link;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use clock::{Duration, Instant};
use cluster::address_book::{AddressBook, AddressEntry};
use cluster::clock_skew::ClockReading;
use cluster::cookie_rotation::Step;
use cluster::discovery::AnnouncedAddresses;
use cluster::identity::NodeKey;
use store::State;

use acceptor::Caller;
use link::{Expected, Link, LinkState};
use noise::{Credentials, KeyPair};
use processes::ProcessRegistry;
pub(crate) use processes::TWO_PROCESSES;

use crate::env::runtime::{
    AsyncRuntime as _, Runtime, WatchReceiver, WatchRx, WatchSender, WatchTx, watched,
};
use crate::env::world::World;
pub use crate::peer::cookie_key::{CookieKey, CookieKeys};
use crate::peer::log_limit::LogLimiter;
pub use crate::peer::message::Contact;
use crate::peer::message::log_state::LogState;
use crate::peer::message::{Hello, NodeStatus, Rejection, Response};

/// The node remembers recent failures to avoid logging them repeatedly. If the table of recent
/// failures is full, the node evicts the entries that have been idle for this long.
const NOTE_LASTS: Duration = Duration::from_secs(30);
/// Timeout for connecting to the node at a given address.
const DIAL_MAX: Duration = Duration::from_secs(3);
/// The error message used when a node dials an address and reaches itself.
pub(crate) const SAME_NODE: &str = "this is the same node";
/// The maximum number of distinct failures that a node tracks in order to suppress repeated log
/// messages.
const NOTES_MAX: usize = 64;

struct MemberLink {
    contact: Contact,
    link: Link,
    /// The time at which the member last sent a message over its connection to this node.
    received_at: Option<Instant>,
}

struct PeerTable {
    hello: Hello,
    members: BTreeMap<u64, MemberLink>,
    /// Raft ids of members that were removed.
    revoked: std::collections::BTreeSet<u64>,
    /// Tracks the running peer processes, and the data that each member is known to have stored.
    processes: ProcessRegistry,
    /// The addresses of the members.
    book: AddressBook,
    /// The address of each member that has tried to connect to this node. This map is filled only
    /// while the node suspects that it has booted from an outdated data folder. During that time,
    /// the node does not take part in Raft.
    callers: BTreeMap<NodeKey, String>,
    /// The addresses of non-member nodes that found this node through discovery.
    visitors: AnnouncedAddresses,
    /// When a member of another cluster last called here for a member with this node's name.
    seeker: Option<(Instant, Contact)>,
    /// A peer's report that this node has lost Raft data, or `None` if there has been no such
    /// report. Losing Raft data means forgetting a vote or an acknowledged log entry.
    rolled_back: Option<String>,
    /// Rate limits for repeated log messages. Each entry records when a failure was last logged,
    /// and how often it has occurred since then.
    log_limits: BTreeMap<String, LogLimiter>,
}

struct Inner {
    closing: WatchRx<bool>,
    close: WatchTx<bool>,
    /// Whether there is a link to any other member.
    has_others: WatchRx<bool>,
    set_has_others: WatchTx<bool>,
    world: Arc<dyn World>,
    identity: KeyPair,
    /// The pre-shared key for the handshake. This key was derived from the cluster cookie when the
    /// node booted.
    cookie: CookieKey,
    table: Mutex<PeerTable>,
    /// Number of links that this node has opened so far.
    links: AtomicU64,
}

/// A snapshot of the state of the link to one member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LinkStatus {
    /// Identifies the link's current connection, using a counter that increases with each
    /// reconnect. The value is `None` if the link is disconnected, or if the peer has sent nothing
    /// recently.
    pub(crate) responsive: Option<u64>,
    /// Whether the link is connected but the peer has sent nothing recently.
    pub(crate) silent: bool,
    /// Whether the peer reports that this node has been removed from the cluster.
    pub(crate) removed: bool,
    /// The estimated one-way latency to the peer.
    pub(crate) transit: Duration,
    /// A reading of the peer's wall clock. Of the recent readings, the one with the shortest round
    /// trip is used, because it is the most accurate.
    pub(crate) clock: Option<ClockReading>,
    /// The status that the peer last reported.
    pub(crate) status: NodeStatus,
}

/// A short-lived connection to the node at a given address. Dropping this value closes the
/// connection.
pub(crate) struct Dialled {
    pub(crate) link: Link,
    pub(crate) key: NodeKey,
    pub(crate) hello: Arc<Hello>,
}

impl Drop for Dialled {
    fn drop(&mut self) {
        self.link.close();
    }
}

/// This node's identity, and its links to other nodes. All clones share the same identity and
/// links.
#[derive(Clone)]
pub(crate) struct Peers(Arc<Inner>);

impl Peers {
    /// Creates the peer connection manager for a node that does not know any members yet.
    pub(crate) fn new(
        world: Arc<dyn World>,
        identity: KeyPair,
        cookie: CookieKey,
        hello: Hello,
    ) -> Self {
        let table = PeerTable {
            hello,
            members: BTreeMap::new(),
            revoked: std::collections::BTreeSet::new(),
            processes: ProcessRegistry::default(),
            book: AddressBook::default(),
            callers: BTreeMap::new(),
            visitors: AnnouncedAddresses::default(),
            seeker: None,
            rolled_back: None,
            log_limits: BTreeMap::new(),
        };
        let (close, closing) = watched::<bool>(false);
        let table = Mutex::new(table);
        let links = AtomicU64::new(0);
        let (set_has_others, has_others) = watched::<bool>(false);
        Self(Arc::new(Inner {
            closing,
            close,
            has_others,
            set_has_others,
            world,
            identity,
            cookie,
            table,
            links,
        }))
    }

    fn table(&self) -> MutexGuard<'_, PeerTable> {
        self.0.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn world(&self) -> &dyn World {
        &*self.0.world
    }

    /// Returns the world for a task that needs its own handle.
    pub(crate) fn shared_world(&self) -> Arc<dyn World> {
        Arc::clone(&self.0.world)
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
    pub(crate) async fn take_cookie_step(&self, caller: &Caller, step: Step) -> Response {
        // Only members are allowed to request a change of the cluster cookie (the shared secret).
        // Otherwise, anyone who knows the old cluster cookie could send this request and learn the
        // new cookie.
        if self.member(caller.key).is_none() {
            return Response::No(Rejection::NotReady);
        }
        let turned = self.0.world.rotate_cookie(step).await;
        turned.map_or_else(|why| Response::No(Rejection::Refused(why)), Response::Cookie)
    }

    pub(crate) fn credentials(&self) -> Credentials<'_> {
        let CookieKeys { current: cookie, other } = self.cookies();
        Credentials { identity: &self.0.identity, cookie, other, seed: self.0.world.seed() }
    }

    /// Returns the `Hello` message that currently describes this node to its peers.
    pub(crate) fn hello(&self) -> Hello {
        self.table().hello.clone()
    }

    /// Allocates the id for a new link.
    fn number_link(&self) -> u64 {
        self.0.links.fetch_add(1, Ordering::Relaxed)
    }

    /// Sets the `joining` flag in this node's `Hello` message, which tells peers that this node is
    /// about to join another cluster. Returns false if the `joining` flag was already set.
    pub(crate) fn begin_joining(&self) -> bool {
        !std::mem::replace(&mut self.table().hello.joining, true)
    }

    /// Modifies the `Hello` message that describes this node to its peers. Peers only see the
    /// change on new connections, because `Hello` is sent once per connection.
    pub(crate) fn update_hello(&self, change: impl FnOnce(&mut Hello)) {
        change(&mut self.table().hello);
    }

    /// Opens a link to each member in `contacts` except this node, and closes all other links. A
    /// removed member learns of its removal when it reconnects.
    pub(crate) fn set_members(
        &self,
        contacts: &[Contact],
        revoked: impl IntoIterator<Item = u64>,
    ) -> Vec<(u64, Link)> {
        let own = self.key();
        let mut opened = Vec::new();
        let mut table = self.table();
        let revoked: std::collections::BTreeSet<u64> = revoked.into_iter().collect();
        table.book.forget(|raft_id| revoked.contains(&raft_id));
        table.revoked = revoked;
        let gone: Vec<u64> = table
            .members
            .iter()
            .filter(|(id, known)| {
                !contacts.iter().any(|one| one.raft_id == **id && one.key == known.contact.key)
            })
            .map(|(id, _)| *id)
            .collect();
        for id in gone {
            if let Some(known) = table.members.remove(&id) {
                known.link.close();
            }
        }
        for contact in contacts.iter().filter(|contact| contact.key != own) {
            let Contact { raft_id, key, boot, .. } = *contact;
            let address = contact.address.clone();
            table.book.insert(AddressEntry { raft_id, key, boot, address, reached_at: None });
            match table.members.get_mut(&raft_id) {
                Some(known) => known.contact = contact.clone(),
                None => {
                    let address = contact.address.clone();
                    let expected = Expected::Member(contact.key, contact.raft_id);
                    let link = Link::open(self.clone(), address, expected);
                    opened.push((contact.raft_id, link.clone()));
                    let known = MemberLink { contact: contact.clone(), link, received_at: None };
                    table.members.insert(contact.raft_id, known);
                }
            }
        }
        table.redirect();
        self.0.set_has_others.send_if_different(!table.members.is_empty());
        opened
    }

    /// Pauses a task that looks at the other members every `interval`, or once a second while there
    /// are none. Pauses end at multiples of their interval, so that tasks share their wake-ups.
    pub(crate) async fn pause(&self, interval: Duration) {
        let (world, mut has_others) = (self.world(), self.0.has_others.clone());
        let next = |interval| (self.now() + Duration::from_micros(1)).round_up(interval);
        if *has_others.borrow_and_update() {
            return world.sleep_until(next(interval)).await;
        }
        Runtime::select2(has_others.changed(), world.sleep_until(next(Duration::from_secs(1))))
            .await;
    }

    /// Returns the other members that this node knows.
    pub(crate) fn contacts(&self) -> Vec<Contact> {
        self.table().members.values().map(|known| known.contact.clone()).collect()
    }

    /// Returns the link to the member with this raft id.
    pub(crate) fn link(&self, raft_id: u64) -> Option<Link> {
        self.table().members.get(&raft_id).map(|known| known.link.clone())
    }

    /// Returns the sequence number of the current connection to a member, or `None` if the member
    /// is not connected.
    pub(crate) fn connection(&self, raft_id: u64) -> Option<u64> {
        let link = self.link(raft_id)?;
        link.is_up().then(|| link.connection())
    }

    /// Returns the members from which this node has received data recently.
    pub(crate) fn responsive(&self) -> Vec<u64> {
        self.statuses()
            .into_iter()
            .filter(|(_, state)| state.responsive.is_some())
            .map(|(id, _)| id)
            .collect()
    }

    /// Records that data has arrived on an incoming connection from the peer with the identity key
    /// `key`.
    pub(crate) fn note_received(&self, Caller { key, hello }: &Caller) {
        let (now, key) = (self.now(), *key);
        let mut table = self.table();
        table.processes.note_received(now, key, hello);
        let known = table.members.values_mut().find(|known| known.contact.key == key);
        if let Some(known) = known {
            known.received_at = Some(now);
        }
    }

    /// Returns the time at which each member last sent data to this node over an incoming
    /// connection.
    pub(crate) fn received_at(&self) -> BTreeMap<u64, Instant> {
        let table = self.table();
        let all = table.members.iter();
        all.filter_map(|(id, known)| Some((*id, known.received_at?))).collect()
    }

    /// Returns the state of the links to all members.
    pub(crate) fn statuses(&self) -> BTreeMap<u64, LinkStatus> {
        let links: Vec<_> = {
            let table = self.table();
            table.members.iter().map(|(id, one)| (*id, one.link.clone())).collect()
        };
        let now = |link: &Link| LinkStatus {
            responsive: link.is_responsive().then(|| link.connection()),
            silent: link.is_up() && !link.is_responsive(),
            removed: link.is_removed(),
            transit: link.transit(),
            clock: link.clock(),
            status: link.status(),
        };
        links.iter().map(|(id, link)| (*id, now(link))).collect()
    }

    /// Returns how far each other member's wall clock is ahead of this node's clock, in
    /// microseconds. A member's offset is `None` if the member is not responding, or runs a version
    /// that does not report its time.
    pub(crate) fn clocks(&self) -> BTreeMap<u64, Option<i64>> {
        let now = self.0.world.now();
        let ahead =
            |state: LinkStatus| state.responsive.and(state.clock).map(|clock| clock.ahead(now));
        self.statuses().into_iter().map(|(id, state)| (id, ahead(state))).collect()
    }

    /// Closes all links, and cancels all work that was started with [`Self::while_open`].
    pub(crate) fn close(&self) {
        self.0.close.send(true).ok();
        for known in core::mem::take(&mut self.table().members).into_values() {
            known.link.close();
        }
    }

    /// Runs the future `work` until it completes or this node stops. When this function returns,
    /// all sockets owned by `work` have been closed.
    pub(crate) async fn while_open(self, work: impl Future<Output = ()> + Send) {
        let mut closing = self.0.closing.clone();
        Runtime::select2(closing.wait_until(|closed| *closed), work).await;
    }

    /// Connects to the node at an address.
    ///
    /// * `expected`: the identity key that the remote node must have, or `None` to accept any node.
    /// * Errors: a message that explains why the node could not be reached.
    pub(crate) async fn dial(
        &self,
        address: &str,
        expected: Option<NodeKey>,
    ) -> Result<Dialled, String> {
        self.dial_to(address, expected.map_or(Expected::Any, Expected::Node)).await
    }

    /// Connects to an address, like [`Self::dial`].
    ///
    /// * `expected`: specifies which node is expected at the address.
    pub(crate) async fn dial_to(
        &self,
        address: &str,
        expected: Expected,
    ) -> Result<Dialled, String> {
        let link = Link::open(self.clone(), address.to_owned(), expected);
        let mut state = link.watch();
        let tried = state.wait_until(|state| *state != LinkState::Down(link::NOT_TRIED.into()));
        let tried = Runtime::timeout(DIAL_MAX, tried).await;
        let why = match tried {
            Ok(Ok(LinkState::Up { key, hello })) => return Ok(Dialled { link, key, hello }),
            Ok(Ok(LinkState::Down(why))) => why.to_string(),
            Ok(Ok(LinkState::Removed)) => "it says that this node was removed".to_owned(),
            Ok(Err(_)) | Err(_) => format!("{address}: no answer in time"),
        };
        link.close();
        Err(why)
    }

    /// Returns the link to the member with this identity key.
    pub(crate) fn link_to(&self, key: NodeKey) -> Option<Link> {
        let table = self.table();
        let known = table.members.values().find(|known| known.contact.key == key);
        known.map(|known| known.link.clone())
    }

    /// Returns the raft id of the member with this identity key.
    pub(crate) fn member(&self, key: NodeKey) -> Option<u64> {
        let table = self.table();
        let known = table.members.iter().find(|(_, known)| known.contact.key == key);
        known.map(|(id, _)| *id)
    }

    /// Records that an incoming connection from another node has opened or closed.
    pub(crate) fn note_connection(&self, Caller { key, hello }: &Caller, is_open: bool) {
        let (now, mut table) = (self.now(), self.table());
        if is_open {
            table.processes.connected(now, *key, hello);
        } else {
            table.processes.closed(*key, hello);
        }
    }

    /// Returns whether a second process is running with the same identity key as the connecting
    /// peer.
    pub(crate) fn has_duplicate(&self, Caller { key, hello }: &Caller) -> bool {
        let now = self.now();
        self.table().processes.has_other(now, *key, hello)
    }

    /// Records each member's boot counter from the replicated state.
    pub(crate) fn record_boots(&self, state: &State) {
        let Some(cluster) = state.cluster().map(|cluster| cluster.id) else { return };
        let mut table = self.table();
        for (id, member) in state.live_members() {
            table.processes.started(NodeKey(member.identity.key), cluster, id.0, member.boot);
        }
    }

    /// Records the Raft term and log position that a member has acknowledged.
    pub(crate) fn note_confirmed(&self, raft_id: u64, log_state: LogState) {
        let mut table = self.table();
        let Some(known) = table.members.get(&raft_id) else { return };
        let (key, state) = (known.contact.key, known.link.watch());
        let LinkState::Up { hello, .. } = &*state.borrow_watched() else { return };
        if let Some(cluster) = table.hello.cluster {
            table.processes.confirmed((key, cluster, raft_id), hello.started, log_state);
        }
    }

    /// Records a peer's report that this node has lost Raft data, such as a vote or acknowledged
    /// log entries.
    pub(crate) fn note_rolled_back(&self, why: &str) {
        self.table().rolled_back.get_or_insert_with(|| why.to_owned());
    }

    /// Returns a peer's report that this node has lost Raft data, or `None` if no peer has reported
    /// a loss.
    pub(crate) fn rolled_back(&self) -> Option<String> {
        self.table().rolled_back.clone()
    }

    /// Returns the addresses of the members that have tried to reach this node. Addresses are
    /// collected only while the node suspects that it has booted from an outdated data folder.
    /// During that time, the node does not take part in Raft.
    pub(crate) fn callers(&self) -> BTreeMap<NodeKey, String> {
        self.table().callers.clone()
    }

    /// Logs that a connection to another node has failed.
    pub(crate) fn note_failure(&self, address: &str, why: &str) {
        self.note(format!("{address} {why}"), |count| {
            tracing::warn!(address, reason = why, count, "no peer link");
        });
    }

    /// Logs that this node has rejected an incoming connection.
    pub(crate) fn note_rejected(&self, from: SocketAddr, why: &str) {
        self.note(format!("{} {why}", from.ip()), |count| {
            tracing::warn!(from = %from.ip(), reason = why, count, "peer turned away");
        });
    }

    /// Logs an event. A [`LogLimiter`] limits how often the same event is logged.
    pub(crate) fn note(&self, what: String, log: impl FnOnce(u64)) {
        let now = self.now();
        let mut table = self.table();
        if table.log_limits.len() >= NOTES_MAX {
            table.log_limits.retain(|_, note| note.is_fresh(now, NOTE_LASTS));
        }
        if table.log_limits.len() >= NOTES_MAX {
            return;
        }
        let due = table.log_limits.entry(what).or_default().happened(now);
        drop(table);
        if let Some(count) = due {
            log(count);
        }
    }
}
