//! Boots a node: binds its sockets, makes it a member of a cluster, and starts its event loop and
//! its Raft log.

mod tasks;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex};

use broker::StreamId;
use cluster::bootstrap::BootstrapMode;
use cluster::discovery::{DiscoveryState, Lookup};
use cluster::identity::PeerAddress;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use node::Node;
use store::{NodeId, NodeIdentity};
use zeroize::Zeroizing;

use tasks::spawn_tasks;

use crate::env::disk::Disk;
use crate::env::mailbox::{Inbox, ItemInbox, mailbox};
use crate::env::net::{Datagrams, Listener};
use crate::env::runtime::{Tx, detach, queue};
use crate::env::world::{StateFile, World};
use crate::event_loop::api_queue;
use crate::event_loop::datagram_queue::DatagramQueue;
use crate::event_loop::driver::EventLoop;
use crate::event_loop::gateway_streams::GatewayStreams;
use crate::event_loop::handle::{
    Addresses, Bound, Handle, Membership, PeerSettings, Settings, StartError,
};
use crate::event_loop::load::Load;
use crate::event_loop::message::{Event, Fatal};
use crate::event_loop::mqtt_streams::Connections;
use crate::event_loop::pacer::Pacer;
use crate::event_loop::sockets::{
    advertised, bind_gateways, bind_mqtt, bind_peers, bind_stations, receive,
};
use crate::history::feed::Feed;
use crate::history::task;
use crate::membership::bootstrap::{
    BootstrapError, BootstrapMessage, Bootstrapped, Bootstrapper, intent_of,
};
use crate::membership::commands::{MembershipApi, keep_leaving};
use crate::membership::discovery::DiscoveryHandle;
use crate::membership::discovery_probe;
use crate::membership::identity::{Identity, PendingChange};
use crate::peer::Peers;
use crate::peer::acceptor::Acceptor;
use crate::peer::address_gossip;
use crate::peer::message::{Contact, Hello, VERSIONS};
use crate::peer::rpc::{MemberContext, PeerRpc};
use crate::raft::Consensus;
use crate::raft::machine::link;
use crate::recovery::data_folder::{FolderState, check_keys, copied_at, examine, floor_of};
use crate::recovery::lost_quorum;
use crate::recovery::merge;
use crate::recovery::parent_cluster::ParentCluster;
use crate::recovery::rollback_check::RollbackCheck;
use crate::recovery::saved_uplinks;
use crate::storage::StorageError;
use crate::storage::backfill::{Backfill, Fetcher};
use crate::storage::log_state::log_state_of;

/// Maximum number of network inputs that can be queued for the node's event loop. When the queue is
/// full, further inputs wait in the operating system's buffers.
const EVENTS_MAX: usize = 4_096;

/// Returns whether the old storage must be moved to another folder before booting, because the node
/// is switching to another cluster.
///
/// * Errors: reading the storage fails, or reading the node's pending membership change fails.
pub fn must_be_set_aside(world: &dyn World, disk: &dyn Disk) -> Result<bool, BootstrapError> {
    let identity = Identity::read(disk.database())?;
    let intent = intent_of(world)?;
    Ok(intent.is_some_and(|intent| intent.sets_aside(identity.as_ref())))
}

/// Whether the storage belongs to a member of a cluster.
///
/// * Errors: if the storage cannot be read.
pub fn has_cluster(disk: &dyn Disk) -> Result<bool, StorageError> {
    Ok(Identity::read(disk.database())?.is_some())
}

/// Records on disk that this node was removed from its cluster. The removed node does not join any
/// cluster until an operator tells it to.
///
/// * Returns true if the node was already leaving the cluster. If the node was already leaving, the
///   function changes nothing.
/// * Errors: if the file that records the node's pending membership change cannot be read or
///   written.
pub fn note_removal(world: &dyn World) -> Result<bool, BootstrapError> {
    if matches!(intent_of(world)?, Some(PendingChange::Leave { .. })) {
        return Ok(true);
    }
    world.write_state_file(StateFile::Intent, Some(&PendingChange::Alone.encode()))?;
    Ok(false)
}

/// Decides how a node with empty storage becomes a member of a cluster. The argument `configured`
/// comes from the settings, and says whether to create a new cluster or join an existing one. If a
/// pending membership change is recorded on disk, that change overrides the settings.
fn bootstrap_mode_of(
    world: &dyn World,
    configured: BootstrapMode,
) -> Result<BootstrapMode, BootstrapError> {
    Ok(match intent_of(world)? {
        Some(PendingChange::Join { target, .. } | PendingChange::Merge { target, .. }) => {
            match target.parse() {
                Ok(target) => BootstrapMode::Join(vec![target]),
                Err(_) => configured,
            }
        }
        Some(PendingChange::Schema { addresses, .. }) => {
            let known = addresses.iter().filter_map(|address| address.parse().ok());
            let all: BTreeSet<PeerAddress> = known.chain(configured.listed().to_vec()).collect();
            BootstrapMode::Join(all.into_iter().collect())
        }
        Some(
            PendingChange::Leave { .. }
            | PendingChange::Alone
            | PendingChange::Standalone
            | PendingChange::Recover { .. },
        ) => BootstrapMode::Alone,
        None => configured,
    })
}

/// Refuses settings with which a node whose storage is in memory could do nothing.
fn check_in_memory(world: &dyn World, settings: &Settings) -> Result<(), BootstrapError> {
    if settings.raft.witness {
        return Err(BootstrapError::WitnessInMemory);
    }
    if bootstrap_mode_of(world, settings.peers.bootstrap_mode.clone())? == BootstrapMode::Alone {
        return Err(BootstrapError::NothingToJoin);
    }
    Ok(())
}

/// Starts a node on an opened disk. The function does not return successfully until the node has
/// become a member of a cluster.
///
/// * Errors: the boot has failed. Possible causes include a port that is in use, an unreadable
///   disk, and a Raft log that cannot be opened. After an error, none of the node's tasks are left
///   running, and its sockets are closed.
pub fn start(
    world: Arc<dyn World>,
    disk: Arc<dyn Disk>,
    settings: Settings,
) -> BoxFuture<'static, Result<Handle, StartError>> {
    // The body of an `async fn` is compiled in the crate that polls it. The box keeps it here.
    boot(world, disk, settings).boxed()
}

async fn boot(
    world: Arc<dyn World>,
    disk: Arc<dyn Disk>,
    settings: Settings,
) -> Result<Handle, StartError> {
    let is_in_memory = disk.database().is_in_memory();
    if is_in_memory {
        check_in_memory(&*world, &settings)?;
    }
    let Settings {
        gateways,
        mqtt,
        connections_max,
        stations,
        peers: config,
        node: make,
        raft,
        history,
    } = settings;
    let bound =
        BoundSockets::bind(&*world, &gateways, [&mqtt, &stations.addresses], &config.listen)
            .await?;
    lost_quorum::run_pending(&*world, &*disk).await?;
    let found = examine(&*disk).await?;
    let address = advertised(&config.address, bound.addresses.peers)?;
    world.register_name(&config.name, &address);
    let peers = create_peers(&world, &config, &address, &found)?;
    if is_in_memory {
        // Nodes that bootstrap a cluster do not count a node that only joins.
        peers.update_hello(|hello| (hello.joining, hello.seeds) = (true, None));
    }
    let (bootstrap_tx, inbox) = mailbox();
    let rpc = PeerRpc::new(peers.clone(), config.discovery.clone(), bootstrap_tx);
    match &config.bootstrap_mode {
        BootstrapMode::Alone => {}
        BootstrapMode::Seeds(all) | BootstrapMode::Join(all) => {
            config.discovery.record_lookup(Ok(Lookup { addresses: all.clone(), blocker: None }));
        }
        BootstrapMode::Discover { .. } => {
            detach(peers.clone().while_open(discovery_probe::watch(Arc::clone(&rpc))));
        }
    }
    let stations_max = stations.connections_max;
    let BoundSockets { sockets, mqtt, stations, peer_listener, addresses } = bound;
    if let Some(listener) = peer_listener {
        let acceptor = Acceptor::new(peers.clone(), Arc::clone(&rpc));
        detach(peers.clone().while_open(acceptor.serve(listener)));
    }
    let listeners = Listeners { sockets, mqtt, stations, addresses, connections_max, stations_max };
    let booting = BootingNode { world, disk, peers: peers.clone(), config, address, inbox };
    let started = match booting.enter(make, &rpc, &found).await {
        Ok((member, next)) => member.run((raft, history), listeners, rpc, next).await,
        Err(error) => Err(error),
    };
    // Other nodes can connect while this node is still booting. If the boot fails, close the
    // listener and any peer connections, so that nothing stays open.
    started.inspect_err(|_| peers.close())
}

/// A node that is still booting. At this stage, the node accepts peer connections but might not be
/// a cluster member yet.
struct BootingNode {
    world: Arc<dyn World>,
    disk: Arc<dyn Disk>,
    peers: Peers,
    config: PeerSettings,
    address: PeerAddress,
    inbox: Inbox<BootstrapMessage>,
}

impl BootingNode {
    /// Makes the node a member of a cluster, if it does not belong to a cluster yet. If the node
    /// has an unfinished membership change, such as leaving the cluster, that change is returned as
    /// well.
    async fn enter(
        self,
        make: Box<dyn FnOnce(&Membership) -> node::Config + Send>,
        rpc: &PeerRpc,
        found: &FolderState,
    ) -> Result<(Member, Option<PendingChange>), StartError> {
        let Self { world, disk, peers, config, address, inbox } = self;
        let PeerSettings { name, bootstrap_mode, discovery, .. } = config;
        let is_listed = matches!(bootstrap_mode, BootstrapMode::Seeds(_) | BootstrapMode::Join(_));
        let listed = is_listed.then(|| discovery.clone());
        let bootstrap_mode = bootstrap_mode_of(&*world, bootstrap_mode)?;
        let (wanted, returns, admission) = match intent_of(&*world)? {
            Some(PendingChange::Join { to, admission, .. }) => (to, false, admission),
            Some(PendingChange::Schema { cluster, .. }) => (Some(cluster), true, None),
            Some(_) | None => (None, false, None),
        };
        let mut bootstrapper = Bootstrapper {
            world: world.clone(),
            disk: disk.clone(),
            peers: peers.clone(),
            name: name.clone(),
            address: address.clone(),
            discovery,
            wanted,
            returns,
            admission,
            inbox,
        };
        let bootstrapped = bootstrapper.run(&bootstrap_mode).await?;
        check_keys(&*disk, peers.key(), &bootstrapped).await?;
        merge::run_pending(&*disk, rpc, &bootstrapped).await?;
        let boot = if found.is_maybe_stale {
            let identity = &bootstrapped.identity;
            let maybe_stale = RollbackCheck { world: &*world, disk: &*disk, rpc, identity };
            maybe_stale.run(found.boot).await?
        } else {
            found.boot
        };
        let log_state = log_state_of(disk.database())?;
        let next = store_next_intent(&*world, &*disk, &bootstrapped.identity)?;
        peers.update_hello(|hello| {
            hello.cluster = Some(bootstrapped.identity.cluster);
            (hello.joining, hello.seeds) = (false, None);
            hello.raft_id = Some(bootstrapped.identity.raft_id);
            hello.members = hello.members.max(1);
            (hello.boot, hello.log_state, hello.maybe_stale) = (boot, Some(log_state), false);
        });
        let plates = membership_of(&bootstrapped, &peers, &address, &name);
        let mut node = Node::new(make(&plates), boot, world.seed());
        node.set_copied_at(copied_at(disk.database())?);
        saved_uplinks::import_uplinks(&*world, &*disk).await?;
        let keys = Node::local_record_prefixes(bootstrapped.identity.cluster);
        let scans: Vec<_> = keys
            .iter()
            .map(|key| disk.database().scan_local_records(key))
            .collect::<Result<_, _>>()?;
        let mut failure = None;
        let records = scans
            .into_iter()
            .flatten()
            .map_while(|read| read.map_err(|error| failure = Some(error)).ok());
        let unknown =
            node.restore_local_records(world.now(), bootstrapped.identity.cluster, records);
        failure.map_or(Ok(()), Err)?;
        if unknown > 0 {
            tracing::error!(
                unknown,
                "a newer version of Tern has left frames or counters that this one cannot read: \
                 upgrade this node"
            );
        }
        node.set_left(next == Some(PendingChange::Alone));
        let Bootstrapped { identity, data_key } = bootstrapped;
        Ok((Member { world, disk, peers, address, listed, identity, data_key, node }, next))
    }
}

/// Stores and returns what is left of the pending change, now that the node is a member.
fn store_next_intent(
    world: &dyn World,
    disk: &dyn Disk,
    identity: &Identity,
) -> Result<Option<PendingChange>, BootstrapError> {
    let next = match disk.database().is_in_memory() {
        true => Some(PendingChange::schema(identity.cluster, &identity.contacts, true)),
        false => intent_of(world)?.and_then(|intent| intent.then(identity)),
    };
    let stored = next.as_ref().map(PendingChange::encode);
    world.write_state_file(StateFile::Intent, stored.as_deref())?;
    Ok(next)
}

/// All sockets on which a node listens.
struct BoundSockets {
    sockets: Vec<Arc<dyn Datagrams>>,
    mqtt: Vec<Box<dyn Listener>>,
    stations: Vec<Box<dyn Listener>>,
    peer_listener: Option<Box<dyn Listener>>,
    addresses: Addresses,
}

impl BoundSockets {
    async fn bind(
        world: &dyn World,
        gateways: &[SocketAddr],
        [mqtt, stations]: [&[SocketAddr]; 2],
        peers: &[SocketAddr],
    ) -> Result<Self, StartError> {
        let sockets = bind_gateways(world, gateways).await?;
        let mqtt = bind_mqtt(world, mqtt).await?;
        let stations = bind_stations(world, stations).await?;
        let peer_listener = bind_peers(world, peers).await?;
        let addresses = Addresses {
            gateways: sockets.iter().filter_map(|socket| socket.local_addr().ok()).collect(),
            mqtt: mqtt.iter().filter_map(|listener| listener.local_addr().ok()).collect(),
            stations: stations.iter().filter_map(|listener| listener.local_addr().ok()).collect(),
            peers: peer_listener.as_ref().and_then(|one| one.local_addr().ok()),
        };
        Ok(Self { sockets, mqtt, stations, peer_listener, addresses })
    }
}

/// The sockets for gateways and MQTT clients.
struct Listeners {
    sockets: Vec<Arc<dyn Datagrams>>,
    mqtt: Vec<Box<dyn Listener>>,
    stations: Vec<Box<dyn Listener>>,
    addresses: Addresses,
    connections_max: usize,
    stations_max: usize,
}

/// A node that is a member of a cluster but is not running yet.
struct Member {
    world: Arc<dyn World>,
    disk: Arc<dyn Disk>,
    peers: Peers,
    address: PeerAddress,
    /// The addresses of other nodes, if this node's settings list some.
    listed: Option<DiscoveryHandle>,
    identity: Identity,
    data_key: Zeroizing<[u8; 32]>,
    node: Node,
}

impl Member {
    /// Starts the node's event loop, the Raft log and their background tasks, and then accepts
    /// gateways and MQTT clients.
    async fn run(
        self,
        (raft, history): (crate::raft::Settings, Option<crate::history::Settings>),
        listeners: Listeners,
        rpc: Arc<PeerRpc>,
        next: Option<PendingChange>,
    ) -> Result<Handle, StartError> {
        let Self { world, disk, peers, address, listed, identity, data_key, node } = self;
        let (machine, raft_calls) = link();
        let (callers, api) = api_queue::open();
        let (events_in, events) = queue(EVENTS_MAX);
        let ((local, locals), (proposer_tx, proposer_rx)) = (mailbox(), mailbox());
        let (first_failure, fatal) = Fatal::open();
        peers.set_members(&identity.contacts, []);
        let (load, queued_messages) = (Arc::new(Load::default()), Arc::new(AtomicUsize::new(0)));
        let (backfill, missing_events) = Backfill::load(disk.clone())?;
        let (members, backfill) = (Arc::new(peers.clone()), Arc::new(backfill));
        let history = task::spawn((identity.raft_id, history), &peers, &disk, &backfill, &load);
        let event_loop = EventLoop {
            world: world.clone(),
            disk: disk.clone(),
            node,
            sockets: listeners.sockets.clone(),
            raft_calls,
            locals: ItemInbox::new(locals),
            api,
            local: local.clone(),
            events,
            streams: crate::event_loop::mqtt_inputs::StreamInputs::new(),
            restoring: None,
            applying: None,
            datagrams: DatagramQueue::default(),
            gateway_streams: GatewayStreams::new(),
            pacer: Pacer::default(),
            streams_are_next: false,
            proposer: proposer_tx.clone(),
            commit_replies: BTreeMap::new(),
            drains: Vec::new(),
            peers: peers.clone(),
            raft_id: identity.raft_id,
            chunk_bytes: raft.chunk_bytes,
            queued_messages: Arc::clone(&queued_messages),
            backfill: Arc::clone(&backfill),
            fatal: first_failure.clone(),
            controls: BTreeMap::new(),
            rpc: Arc::clone(&rpc),
            holdings: None,
            history: Feed::new(history.clone(), identity.raft_id, peers.hello().boot),
            load: Arc::clone(&load),
            event_tails: Arc::default(),
        };
        let event_tails = Arc::clone(&event_loop.event_tails);
        detach(event_loop.run());
        let raft = of_member(raft, &identity, &*disk)?;
        let consensus =
            Consensus::start_among(members, disk.clone(), Arc::new(machine), raft).await?;
        let context = Arc::new(MemberContext {
            consensus: consensus.clone(),
            identity,
            data_key,
            address,
            disk,
            local: local.clone(),
            announced: Mutex::default(),
            inviting: AtomicBool::new(false),
            left: AtomicBool::new(next == Some(PendingChange::Alone)),
            proposer: proposer_tx,
            queued_messages,
            proposals: Arc::default(),
            parent: ParentCluster::default(),
            load: Arc::clone(&load),
            history,
            event_tails,
        });
        rpc.context.set(Arc::clone(&context)).ok();
        address_gossip::spawn(&peers, listed, first_failure.clone());
        spawn_tasks(&world, &rpc, &context, proposer_rx, first_failure);
        Fetcher::new(peers.clone(), Arc::clone(&context), backfill).spawn(missing_events);
        resume_leaving(&world, Arc::clone(&rpc), next.as_ref());
        let bound = listeners.open(events_in, &peers);
        Ok(Handle { local, callers, fatal, rpc, consensus, context, peers, bound, load, world })
    }
}

/// Goes on with a `cluster leave` that a restart has interrupted.
fn resume_leaving(world: &Arc<dyn World>, rpc: Arc<PeerRpc>, next: Option<&PendingChange>) {
    if matches!(next, Some(PendingChange::Leave { .. })) {
        let peers = rpc.peers.clone();
        let leaving = keep_leaving(MembershipApi { world: world.clone(), rpc });
        detach(peers.while_open(leaving.boxed()));
    }
}

/// Fills in the Raft settings that are read from storage, such as the node's Raft id and the
/// cluster's initial voters.
fn of_member(
    raft: crate::raft::Settings,
    identity: &Identity,
    disk: &dyn Disk,
) -> Result<crate::raft::Settings, StorageError> {
    Ok(crate::raft::Settings {
        raft_id: identity.raft_id,
        initial_voters: identity.initial_voters.clone(),
        floor: floor_of(disk.database())?,
        ..raft
    })
}

impl Listeners {
    fn open(self, events: Tx<Event>, peers: &Peers) -> Arc<Bound> {
        let udp = self.sockets.iter().map(Arc::downgrade).collect();
        let open = |work| detach(peers.clone().while_open(work));
        for (number, socket) in self.sockets.into_iter().enumerate() {
            let listener = u8::try_from(number).unwrap_or(u8::MAX);
            open(receive(peers.shared_world(), listener, socket, events.clone()).boxed());
        }
        for (sockets, first, limit) in [
            (self.mqtt, StreamId(1), self.connections_max),
            (self.stations, StreamId::FIRST_OF_STATIONS, self.stations_max),
        ] {
            let connections = Connections::new(peers.shared_world(), events.clone(), first, limit);
            for (listener, socket) in (0..).zip(sockets) {
                open(Arc::clone(&connections).serve(listener, socket).boxed());
            }
        }
        Arc::new(Bound { addresses: self.addresses, udp })
    }
}

/// Sets up this node's peer links, with its identity key and its handshake message (`Hello`). At
/// this point, the node does not know of any other members.
fn create_peers(
    world: &Arc<dyn World>,
    settings: &PeerSettings,
    address: &PeerAddress,
    found: &FolderState,
) -> Result<Peers, BootstrapError> {
    let secret = match world.read_state_file(StateFile::NodeKey)? {
        Some(stored) => {
            stored.as_slice().try_into().map_err(|_| BootstrapError::NodeKey(stored.len()))?
        }
        None => {
            let drawn = world.seed();
            world.write_state_file(StateFile::NodeKey, Some(&drawn))?;
            drawn
        }
    };
    // Fill in all fields of the `Hello` message before this node accepts its first connection. A
    // peer reads the `Hello` message only once per connection, so it would not see fields that are
    // set later.
    let bootstrap_mode = bootstrap_mode_of(world.as_ref(), settings.bootstrap_mode.clone())?;
    let hello = Hello {
        versions: VERSIONS,
        cluster: found.identity.as_ref().map(|identity| identity.cluster),
        raft_id: found.identity.as_ref().map(|identity| identity.raft_id),
        boot: found.boot,
        name: settings.name.clone(),
        address: address.to_string(),
        feature_level: store::limits::FEATURE_LEVEL,
        seeds: bootstrap_mode.seeds_hash().filter(|_| found.identity.is_none()),
        members: 0,
        devices: 0,
        joining: matches!(bootstrap_mode, BootstrapMode::Join(_)),
        region: Some(settings.region.clone()).filter(|region| !region.is_empty()),
        started: world.now().wall.unix_micros(),
        connection: None,
        to: None,
        log_state: Some(found.log_state),
        maybe_stale: found.is_maybe_stale,
        parent: None,
        holds: None,
        origin: None,
        seeks: None,
        discovery_state: matches!(settings.bootstrap_mode, BootstrapMode::Discover { .. }).then(
            || {
                if discovery_probe::is_apart(world.as_ref()) {
                    DiscoveryState::Apart
                } else {
                    DiscoveryState::Seeking
                }
            },
        ),
    };
    let identity = crate::peer::noise::KeyPair::new(Zeroizing::new(secret));
    Ok(Peers::new(world.clone(), identity, settings.cookie.clone(), hello))
}

fn membership_of(
    Bootstrapped { identity, data_key }: &Bootstrapped,
    peers: &Peers,
    address: &PeerAddress,
    name: &str,
) -> Membership {
    let node_identity = |contact: &Contact| NodeIdentity {
        key: contact.key.0,
        name: contact.name.clone(),
        address: contact.address.clone(),
    };
    let initial_voters =
        identity.contacts.iter().filter(|one| identity.initial_voters.contains(&one.raft_id));
    let (name, address) = (name.to_owned(), address.to_string());
    Membership {
        raft_id: identity.raft_id,
        bootstraps: (!identity.initial_voters.is_empty()).then_some(identity.cluster),
        initial_voters: initial_voters
            .map(|one| (NodeId(one.raft_id), node_identity(one)))
            .collect(),
        identity: NodeIdentity { key: peers.key().0, name, address },
        data_key: data_key.clone(),
    }
}

#[cfg(test)]
mod tests;
