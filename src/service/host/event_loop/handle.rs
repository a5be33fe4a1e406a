//! A node's settings, its startup errors, and the handle that other code uses to call a running
//! node.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use clock::Duration;
use cluster::bootstrap::BootstrapMode;
use futures_util::future::BoxFuture;
use store::{Id, NodeId, NodeIdentity};
use zeroize::Zeroizing;

use crate::env::mailbox::Mailbox;
use crate::env::net::Datagrams;
use crate::env::runtime::{AsyncRuntime as _, Runtime, WatchReceiver, WatchRx, once};
use crate::env::world::World;
use crate::event_loop::api_queue::ApiSender;
use crate::event_loop::load::Load;
use crate::event_loop::message::{Local, StopReason};
use crate::event_loop::metrics::Stats;
use crate::health::disk_space::DiskStatus;
use crate::history::handle::HistoryHandle;
use crate::membership::bootstrap::BootstrapError;
use crate::membership::discovery::DiscoveryHandle;
use crate::peer::rpc::{MemberContext, PeerRpc};
use crate::peer::{CookieKey, Peers};
use crate::raft::{Consensus, ConsensusError};
use crate::recovery::after_removal;
use crate::recovery::saved_uplinks::export_uplinks;
use crate::storage::StorageError;

/// How long a leader that is shutting down waits for another node to take over.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a node that stops waits for the history's last rows to reach the disk.
const HISTORY_STOP_MAX: Duration = Duration::from_secs(5);
/// Timeout for draining a node before it shuts down. Draining a healthy node takes at most 23 s.
const DRAIN_MAX: Duration = Duration::from_secs(25);

/// The settings of a node.
pub struct Settings {
    /// UDP addresses on which the node receives datagrams from gateways.
    pub gateways: Vec<SocketAddr>,
    /// TCP addresses on which the node accepts MQTT clients.
    pub mqtt: Vec<SocketAddr>,
    /// Maximum number of concurrent MQTT connections. When the connection limit has been reached,
    /// the node closes new MQTT connections immediately.
    pub connections_max: usize,
    /// Where Basics Stations connect.
    pub stations: StationListeners,
    /// How the node finds and reaches other nodes.
    pub peers: PeerSettings,
    /// Builds the settings of [`node::Node`]. The closure is called as soon as the node knows its
    /// cluster and its raft id.
    pub node: Box<dyn FnOnce(&Membership) -> node::Config + Send>,
    /// Settings of the replicated log.
    pub raft: crate::raft::Settings,
    /// Settings of the history's task. With `None` it does not run, and [`node::Config::history`]
    /// should be `None`, too.
    pub history: Option<crate::history::Settings>,
}

/// The listeners for Basics Stations.
#[derive(Clone, Debug, Default)]
pub struct StationListeners {
    /// Their TCP addresses.
    pub addresses: Vec<SocketAddr>,
    /// Maximum number of their connections together.
    pub connections_max: usize,
}

/// How a node finds and reaches other nodes.
#[derive(Clone, Debug)]
pub struct PeerSettings {
    /// Candidate addresses to listen on for connections from other nodes, in order of preference.
    /// The node listens on the first listed address whose port is free.
    pub listen: Vec<SocketAddr>,
    /// Name of this node, in the form `tern@host`.
    pub name: String,
    /// Address at which other nodes reach this node. If the address has port 0, the node
    /// substitutes the port that it actually listens on.
    pub address: String,
    /// The handshake key, which is derived from the cluster cookie.
    pub cookie: CookieKey,
    /// Determines how the node creates or joins a cluster if its storage is empty.
    pub bootstrap_mode: BootstrapMode,
    /// The shared state that contains the peer addresses found by discovery. At startup, the node
    /// adds its statically configured peer addresses to the discovered addresses.
    pub discovery: DiscoveryHandle,
    /// Default region for device profiles that are created on this node without a region. An empty
    /// string means that there is no default region.
    pub region: String,
}

/// Identifies a node as a member of a cluster.
#[derive(Clone, Debug)]
pub struct Membership {
    /// The node's raft id in its cluster.
    pub raft_id: u64,
    /// The cluster id, if this node helped to create the cluster. `None` if this node joined an
    /// existing cluster.
    pub bootstraps: Option<Id>,
    /// All initial voters of the cluster, this node included.
    pub initial_voters: Vec<(NodeId, NodeIdentity)>,
    /// The node's identity key, its name, and the address at which other nodes reach it.
    pub identity: NodeIdentity,
    /// The data encryption key, shared by all members. It encrypts the secrets in the node's
    /// storage.
    pub data_key: Zeroizing<[u8; 32]>,
}

/// The reason why a node failed to start.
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
    /// The node cannot listen for peer connections, because every port in the allowed range is in
    /// use.
    #[error("port range exhausted: none of the ports {first} to {last} is free for peer links")]
    PortRange {
        /// The lowest port that the node tried to listen on.
        first: u16,
        /// The highest port that the node tried to listen on.
        last: u16,
    },
    /// The address that this node is configured to advertise to other nodes is unusable.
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
    Bootstrap(#[from] BootstrapError),
    /// The replicated log could not be opened.
    #[error(transparent)]
    Log(#[from] ConsensusError),
    /// The node stopped during startup, for the given reason.
    #[error("the node has ended before it ran: {0:?}")]
    Ended(StopReason),
}

/// A handle to a running node. Clones of a handle refer to the same node.
#[derive(Clone)]
pub struct Handle {
    pub(crate) local: Mailbox<Local>,
    pub(crate) callers: Arc<ApiSender>,
    pub(crate) fatal: WatchRx<Option<StopReason>>,
    pub(crate) context: Arc<MemberContext>,
    pub(crate) rpc: Arc<PeerRpc>,
    pub(crate) peers: Peers,
    pub(crate) consensus: Consensus,
    pub(crate) bound: Arc<Bound>,
    pub(crate) load: Arc<Load>,
    pub(crate) world: Arc<dyn World>,
}

/// The sockets that a node has bound. They close with the node, not with its last handle.
pub(crate) struct Bound {
    pub(crate) addresses: Addresses,
    pub(crate) udp: Vec<Weak<dyn Datagrams>>,
}

/// The addresses on which a node listens, with the actual port numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Addresses {
    /// UDP addresses on which the node listens for gateways.
    pub gateways: Vec<SocketAddr>,
    /// TCP addresses on which the node listens for MQTT clients.
    pub mqtt: Vec<SocketAddr>,
    /// TCP addresses on which the node listens for Basics Stations.
    pub stations: Vec<SocketAddr>,
    /// TCP address on which the node listens for its peers.
    pub peers: Option<SocketAddr>,
}

impl Handle {
    /// Counts the members that vote, or will when they have caught up; `None` if the node stops.
    pub async fn voter_places(&self) -> Option<usize> {
        let count = self.context.with_state(|state| {
            state.live_members().filter(|(_, member)| member.has_voter_place()).count()
        });
        count.await
    }

    /// Returns this node's current measurements, from which the metrics are built.
    pub(crate) fn stats(&self) -> Stats {
        let history = &self.context.history;
        Stats {
            history: history.status(),
            backup_at: self.world.backup_status().map(|it| it.latest_at.unwrap_or_default()),
            history_health: history.is_on().then(|| history.health()),
            load: self.load.percent(self.world.now().instant),
            udp_drops: self.bound.udp.iter().map(|socket| socket.upgrade()?.dropped()).sum(),
            free_bytes: self.context.disk.free_bytes(),
            full: DiskStatus::collect(&self.consensus, &self.peers).full,
            messages: self.context.queued_messages.load(Ordering::Relaxed),
            lags: self.consensus.membership().lag,
            clocks: self.peers.clocks(),
            proposals: Arc::clone(&self.context.proposals),
        }
    }

    /// Returns whether a user with this id exists in the cluster.
    pub async fn knows_user(&self, id: Id) -> bool {
        self.context.with_state(move |state| state.user(id).is_some()).await.unwrap_or(false)
    }

    /// Returns the node's history.
    pub fn history(&self) -> &HistoryHandle {
        &self.context.history
    }

    /// Returns the addresses on which the node listens.
    pub fn addresses(&self) -> &Addresses {
        &self.bound.addresses
    }

    /// Waits until the node stops without being asked to, and returns the reason.
    pub async fn ended(&self) -> StopReason {
        let mut fatal = self.fatal.clone();
        let first = fatal.wait_until(Option::is_some).await;
        let gone = || StopReason::Failed("the node's loop has ended".to_owned());
        first.ok().flatten().unwrap_or_else(gone)
    }

    /// Waits until the node stops without being asked to, and returns the reason as a message for
    /// the operator.
    pub async fn failed(&self) -> String {
        match self.ended().await {
            StopReason::Failed(text) => text,
            StopReason::Removed => "this node was removed from its cluster".to_owned(),
            StopReason::Rejoin | StopReason::Merge => "this node joins another cluster".to_owned(),
            StopReason::Again => "this node has forgotten something and starts again".to_owned(),
            StopReason::Recover => "this node goes on without its lost cluster".to_owned(),
        }
    }

    /// Returns whether this node is the current leader.
    pub fn leads(&self) -> bool {
        let status = self.consensus.status();
        status.leader == Some(status.id)
    }

    /// Prepares the node for shutdown, and waits until the node has finished processing everything
    /// that it has acknowledged. While the node drains, its gateways and MQTT clients switch to
    /// other nodes, if there are any. A drained node accepts no new work and must be stopped.
    ///
    /// A node that has already ended cannot drain. Unless it has failed, it writes its uncommitted
    /// frames to disk instead.
    pub fn drain(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let ended = self.fatal.borrow_watched().clone();
            let (done, drained) = once();
            let drained = Runtime::timeout(DRAIN_MAX, drained);
            match ended {
                Some(StopReason::Failed(_)) => {}
                Some(
                    StopReason::Removed
                    | StopReason::Rejoin
                    | StopReason::Again
                    | StopReason::Recover
                    | StopReason::Merge,
                ) => {
                    self.local.push(Local::BufferFrames(done));
                    let _ = drained.await;
                }
                None => {
                    self.local.push(Local::Drain(done));
                    Runtime::select2(drained, self.ended()).await;
                }
            }
        })
    }

    /// Drains the node, and then stops it. If the node is the leader, it first transfers the
    /// leadership to another node. The node also completes its pending writes before it stops.
    pub fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.drain().await;
            self.transfer_leadership().await;
            let is_removed = *self.fatal.borrow_watched() == Some(StopReason::Removed);
            if is_removed {
                after_removal::hand_over(&self.peers, &self.context).await;
            }
            self.consensus.shutdown().await;
            self.peers.close();
            if self.context.disk.database().is_in_memory()
                && let Err(error) = export_uplinks(&*self.world, &*self.context.disk)
            {
                tracing::error!(%error, "the frames that wait in this node's memory are lost");
            }
            self.local.push(Local::Stop);
            if self.history().is_on()
                && Runtime::timeout(HISTORY_STOP_MAX, self.history().ended()).await.is_err()
            {
                tracing::warn!("the history's file was not closed in time");
            }
        })
    }

    /// If this node is the leader, transfers the leadership to the voter with the longest log.
    /// Waits up to [`TRANSFER_TIMEOUT`] for another node to become the leader.
    async fn transfer_leadership(&self) {
        let Some(transfer_target) = self.consensus.transfer_target().filter(|_| self.leads())
        else {
            return;
        };
        self.consensus.transfer_leadership(transfer_target).await;
        let mut health = self.consensus.health();
        let own = self.consensus.status().id;
        let moved = health.wait_until(|now| now.leader.is_some_and(|leader| leader != own));
        let _ = Runtime::timeout(TRANSFER_TIMEOUT, moved).await;
    }
}
