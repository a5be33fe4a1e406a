//! The settings of a node, the errors at its start, and the handle through which other code calls a
//! running node.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use clock::Duration;
use node::api::wire::Health;
use node::api::{ApiError, Credentials, Operation, Outcome, Unavailable};
use node::{CallId, Input};
use sabotage::Bug;
use store::{Id, Nameplate, NodeId};
use zeroize::Zeroizing;

use crate::desk::Office;
use crate::discovery::Board;
use crate::disk::Disk as _;
use crate::forming::{Beginning, FormError};
use crate::gauges::Figures;
use crate::load::Load;
use crate::mailbox::Mailbox;
use crate::message::local::{CallReply, Ended, Local};
use crate::peer::{CookieKey, Peers};
use crate::people::{Caller, Callers};
use crate::raft::{ConsensusError, ConsensusOf};
use crate::room::Disks;
use crate::runtime::{AsyncRuntime, WatchReceiver, WatchRx, once};
use crate::storage::StorageError;
use crate::world::World;

/// How long a stopping leader waits for another node to become the leader.
const HAND_OVER_MAX: Duration = Duration::from_secs(2);
/// Time limit for the drain of a node. The drain of a working node takes at most 23 s.
const DRAIN_MAX: Duration = Duration::from_secs(25);

/// The settings of a node.
pub struct Settings {
    /// UDP addresses on which the node receives datagrams from gateways.
    pub gateways: Vec<SocketAddr>,
    /// TCP addresses on which the node accepts MQTT clients.
    pub mqtt: Vec<SocketAddr>,
    /// Maximum number of MQTT connections at a time. The node immediately closes any MQTT
    /// connection above this limit.
    pub connections_max: usize,
    /// How the node finds and reaches other nodes.
    pub peers: PeerSettings,
    /// Creates the settings of [`node::Node`], as soon as the node knows its cluster and its raft
    /// id.
    pub node: Box<dyn FnOnce(&Membership) -> node::Config + Send>,
    /// Settings of the replicated log.
    pub raft: crate::raft::Settings,
}

/// How a node finds and reaches other nodes.
#[derive(Clone, Debug)]
pub struct PeerSettings {
    /// Addresses on which the node can listen for connections from other nodes, in order of
    /// preference. The node listens on the first listed address whose port is free.
    pub listen: Vec<SocketAddr>,
    /// Name of this node, in the form `tern@host`.
    pub name: String,
    /// Address at which other nodes reach this node. Port 0 in the address stands for the port on
    /// which the node actually listens.
    pub address: String,
    /// The key that is derived from the cluster's cookie.
    pub cookie: CookieKey,
    /// How the node becomes a member of a cluster if its storage is empty.
    pub beginning: Beginning,
    /// The addresses that discovery finds. The node adds the addresses of `beginning` itself.
    pub board: Board,
    /// Default region for device profiles that are created on this node without a region. The text
    /// is empty if there is no default region.
    pub region: String,
}

/// Identifies a node as a member of a cluster.
#[derive(Clone, Debug)]
pub struct Membership {
    /// Raft id of the node in its cluster.
    pub raft_id: u64,
    /// Id of the cluster that the node founds, alone or with others. `None` if the node was
    /// admitted to an existing cluster.
    pub founds: Option<Id>,
    /// All founders of the cluster, this node included.
    pub founders: Vec<(NodeId, Nameplate)>,
    /// The node's key and name, and the address at which other nodes reach it.
    pub plate: Nameplate,
    /// The key that encrypts the keys in the storage; all members have the same one.
    pub data_key: Zeroizing<[u8; 32]>,
}

/// The reason why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A socket could not be bound to its address.
    #[error("cannot listen on {what} {address}: {source}")]
    Bind {
        /// Protocol of the socket: `udp` or `tcp`.
        what: &'static str,
        /// The address to which the socket could not be bound.
        address: SocketAddr,
        /// The I/O error that occurred when the socket was bound.
        source: io::Error,
    },
    /// No port is free on which the node could listen for other nodes.
    #[error("port range exhausted: none of the ports {first} to {last} is free for peer links")]
    PortRange {
        /// The lowest port that the node has tried.
        first: u16,
        /// The highest port that the node has tried.
        last: u16,
    },
    /// The address at which other nodes should reach this node cannot be used.
    #[error("{text}: {why}")]
    Address {
        /// The unusable address, as written in the settings.
        text: String,
        /// The reason why the address cannot be used.
        why: String,
    },
    /// Reading or writing the storage failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The node did not become a member of a cluster.
    #[error(transparent)]
    Form(#[from] FormError),
    /// The replicated log could not be opened.
    #[error(transparent)]
    Log(#[from] ConsensusError),
    /// The node has ended during its start, for this reason.
    #[error("the node has ended before it ran: {0:?}")]
    Ended(Ended),
}

/// A handle to a running node. Clones of a handle refer to the same node.
pub struct Handle<W: World> {
    pub(crate) local: Mailbox<W::Runtime, Local<W::Runtime>>,
    pub(crate) callers: Callers<W::Runtime>,
    pub(crate) fatal: WatchRx<W::Runtime, Option<Ended>>,
    pub(crate) office: Arc<Office<W>>,
    pub(crate) peers: Peers<W>,
    pub(crate) consensus: ConsensusOf<W>,
    pub(crate) addresses: Arc<Addresses>,
    pub(crate) load: Arc<Load>,
    pub(crate) world: W,
}

impl<W: World> Clone for Handle<W> {
    fn clone(&self) -> Self {
        Self {
            local: self.local.clone(),
            callers: self.callers.clone(),
            fatal: self.fatal.clone(),
            consensus: self.consensus.clone(),
            office: Arc::clone(&self.office),
            peers: self.peers.clone(),
            addresses: Arc::clone(&self.addresses),
            load: Arc::clone(&self.load),
            world: self.world.clone(),
        }
    }
}

/// The addresses on which a node listens, with the actual port numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Addresses {
    /// UDP addresses for gateways.
    pub gateways: Vec<SocketAddr>,
    /// TCP addresses for MQTT clients.
    pub mqtt: Vec<SocketAddr>,
    /// TCP address for other nodes.
    pub peers: Option<SocketAddr>,
}

/// Tells the node's loop that the caller of an API call has stopped waiting for the answer.
struct Dropped<W: World> {
    call: CallId,
    /// If the caller drops this value, the loop skips the API call.
    caller: Option<Arc<()>>,
    local: Mailbox<W::Runtime, Local<W::Runtime>>,
}

impl<W: World> Drop for Dropped<W> {
    fn drop(&mut self) {
        self.caller = None;
        self.local.push(Local::Input(Input::CallDropped { call: self.call }));
    }
}

impl<W: World> Handle<W> {
    /// Returns the current figures of this node for the metrics.
    pub(crate) fn figures(&self) -> Figures {
        Figures {
            load: self.load.percent(self.world.now().instant),
            free_bytes: self.office.disk.free_bytes(),
            full: Disks::look::<W>(&self.consensus, &self.peers).full,
            messages: self.office.unheard.load(Ordering::Relaxed),
            lags: self.consensus.composition().lag,
            clocks: self.peers.clocks(),
            proposals: Arc::clone(&self.office.proposals),
        }
    }

    /// Calls an operation of the API and waits for its answer. If the future is dropped, the call
    /// is abandoned. The log can still accept the command of an abandoned call.
    pub async fn call(&self, credentials: Credentials, operation: Operation) -> CallReply {
        // Wait until this node has applied all log entries that were committed before the call. A
        // caller sees all earlier decisions, no matter which node it asks.
        let of_cluster = !operation.is_of_this_node() && !self.consensus.is_alone();
        let is_bound = of_cluster && !sabotage::planted(Bug::ReadWithoutBarrier);
        if is_bound && !self.office.read_barrier(&self.peers).await {
            return Err(ApiError::Unavailable(Unavailable::NoQuorum));
        }
        let (answer, reply) = once::<W::Runtime, _>();
        let caller = Arc::new(());
        let to = Caller { answer, caller: Arc::downgrade(&caller) };
        let call = self.callers.ask(credentials, operation, to);
        let _dropped = Dropped::<W> { call, caller: Some(caller), local: self.local.clone() };
        // If the node stops without an answer, the log might still contain the operation.
        let answer = reply.await.unwrap_or(Err(ApiError::UnknownOutcome));
        match answer {
            Ok(Outcome::Health(health)) => {
                let load = self.load.percent(self.world.now().instant);
                let health = Outcome::Health(Health { load, ..health });
                Ok(self.office.corrected(&self.peers, health).await)
            }
            Ok(Outcome::Metrics(mut metrics)) => {
                metrics.extend(self.figures().metrics());
                Ok(self.office.corrected(&self.peers, Outcome::Metrics(metrics)).await)
            }
            Ok(outcome) => Ok(self.office.corrected(&self.peers, outcome).await),
            Err(ApiError::Unavailable(Unavailable::Starting)) if !self.consensus.has_room() => {
                Err(ApiError::Unavailable(Unavailable::DiskFull))
            }
            Err(error) => Err(error),
        }
    }

    /// Whether a user with this id exists in the cluster.
    pub async fn knows_user(&self, id: Id) -> bool {
        self.office.look(move |state| state.user(id).is_some()).await.unwrap_or(false)
    }

    /// Returns the addresses on which the node listens.
    pub fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// Waits until the node has ended by itself, and returns the reason.
    pub async fn ended(&self) -> Ended {
        let mut fatal = self.fatal.clone();
        let first = fatal.wait_until(Option::is_some).await;
        let gone = || Ended::Failed("the node's loop has ended".to_owned());
        first.ok().flatten().unwrap_or_else(gone)
    }

    /// Waits until the node has ended by itself, and returns the reason as text for operators.
    pub async fn failed(&self) -> String {
        match self.ended().await {
            Ended::Failed(text) => text,
            Ended::Removed => "this node was removed from its cluster".to_owned(),
            Ended::Rejoin => "this node joins another cluster".to_owned(),
            Ended::Again => "this node has forgotten something and starts again".to_owned(),
            Ended::Recover => "this node goes on without its lost cluster".to_owned(),
        }
    }

    /// Whether this node is the current leader.
    pub fn leads(&self) -> bool {
        let status = self.consensus.status();
        status.leader == Some(status.id)
    }

    /// Prepares the node for its stop, and waits until the node has finished everything that it has
    /// acknowledged. Meanwhile, gateways and MQTT clients switch to other nodes, if there are any.
    /// After the drain, the node accepts nothing new and must be stopped.
    ///
    /// Returns immediately if the node has already ended.
    pub async fn drain(&self) {
        if self.fatal.borrow_watched().is_some() {
            return;
        }
        let (done, drained) = once::<W::Runtime, _>();
        self.local.push(Local::Drain(done));
        let drained = W::Runtime::timeout(DRAIN_MAX, drained);
        W::Runtime::select2(drained, self.ended()).await;
    }

    /// Drains the node, and then stops it. If the node is the leader, it first transfers the
    /// leadership to another node. Before the node stops, it also finishes the writes that it has
    /// begun.
    pub async fn stop(&self) {
        self.drain().await;
        self.hand_over().await;
        self.consensus.shutdown().await;
        self.peers.close();
        self.local.push(Local::Stop);
    }

    /// If this node is the leader, transfers the leadership to the voter with the longest log.
    /// Waits at most [`HAND_OVER_MAX`] until another node is the leader.
    async fn hand_over(&self) {
        let Some(heir) = self.consensus.heir().filter(|_| self.leads()) else { return };
        self.consensus.hand_over(heir).await;
        let mut health = self.consensus.health();
        let own = self.consensus.status().id;
        let moved = health.wait_until(|now| now.leader.is_some_and(|leader| leader != own));
        let _ = W::Runtime::timeout(HAND_OVER_MAX, moved).await;
    }
}
