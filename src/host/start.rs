//! Boots a node: binds its sockets, makes it a member of a cluster, and starts its event loop and
//! its Raft log.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex};

use clock::Duration;
use cluster::discovery::{Finding, Posture};
use cluster::identity::PeerAddress;
use futures_util::FutureExt as _;
use node::{Input, Node};
use store::{Nameplate, NodeId};
use zeroize::Zeroizing;

use crate::absence;
use crate::carried;
use crate::clocks;
use crate::desk::{FrontDesk, Office};
use crate::discovery::Board;
use crate::disk::Disk;
use crate::doubt::{self, Doubtful};
use crate::folder::{Found, check_keys, copied_at, examine, floor_of};
use crate::forming::{Beginning, FormError, Formed, Forming, Heard, intent_of};
use crate::handle::{Addresses, Handle, Membership, PeerSettings, Settings, StartError};
use crate::identity::{Identity, Intent};
use crate::kin::Kin;
use crate::load::Load;
use crate::lookout;
use crate::mailbox::{Inbox, Line, Mailbox, mailbox};
use crate::membership::{Registrar, go_on_leaving};
use crate::merge;
use crate::message::local::{Ended, Event, Fatal, Local, Told};
use crate::message::peer::{Contact, Hello, VERSIONS};
use crate::net::{Datagrams, Listener};
use crate::node_loop::NodeLoop;
use crate::peer::Peers;
use crate::peer::door::Door;
use crate::people::Callers;
use crate::proposer::Proposer;
use crate::quorum;
use crate::raft::Consensus;
use crate::raft::machine::link;
use crate::reach::reach_of;
use crate::recovery;
use crate::regions;
use crate::rows::{Fetcher, Ledger};
use crate::runtime::{AsyncRuntime, Tx, detach, queue, watched};
use crate::sockets::{advertised, bind_gateways, bind_mqtt, bind_peers, receive};
use crate::steward;
use crate::storage::StorageError;
use crate::streams::Connections;
use crate::succession;
use crate::vacancy;
use crate::vigil;
use crate::whereabouts;
use crate::world::{Kept, World};

/// Maximum number of network inputs that can be queued for the node's event loop. When the queue is
/// full, further inputs wait in the operating system's buffers.
const EVENTS_MAX: usize = 4_096;
/// How often the node checks the state of its links to the members.
const LINES_LOOK: Duration = Duration::from_millis(50);
/// If a peer connection stays silent for this many consecutive checks, the node assumes that the
/// network is partitioned or the peer has lost power. A process crash is different: the peer's
/// operating system keeps running and closes the connection immediately.
const SILENT_LOOKS: u32 = 30;
/// Smallest change in a peer link's latency that is reported to the node's event loop.
const TRANSIT_APART: Duration = Duration::from_millis(5);

/// Returns whether the old storage must be moved to another folder before booting, because the node
/// is switching to another cluster.
///
/// * Errors: reading the storage fails, or reading the node's pending membership change fails.
pub fn must_be_set_aside<W: World>(world: &W, disk: &W::Disk) -> Result<bool, FormError> {
    let identity = Identity::read(disk.database())?;
    let intent = intent_of(world)?;
    Ok(intent.is_some_and(|intent| intent.sets_aside(identity.as_ref())))
}

/// Whether the storage belongs to a member of a cluster.
///
/// * Errors: if the storage cannot be read.
pub fn has_cluster(disk: &impl Disk) -> Result<bool, StorageError> {
    Ok(Identity::read(disk.database())?.is_some())
}

/// Records on disk that this node was removed from its cluster. The removed node does not join any
/// cluster until an operator tells it to.
///
/// * Returns true if the node was already leaving the cluster. If the node was already leaving, the
///   function changes nothing.
/// * Errors: if the file that records the node's pending membership change cannot be read or
///   written.
pub fn note_removal<W: World>(world: &W) -> Result<bool, FormError> {
    if matches!(intent_of(world)?, Some(Intent::Leave { .. })) {
        return Ok(true);
    }
    world.keep(Kept::Intent, Some(&Intent::Alone.encode()))?;
    Ok(false)
}

/// Decides how a node with empty storage becomes a member of a cluster. The argument `told` comes
/// from the settings, and says whether to create a new cluster or join an existing one. If a
/// pending membership change is recorded on disk, that change overrides the settings.
fn beginning_of<W: World>(world: &W, told: Beginning) -> Result<Beginning, FormError> {
    Ok(match intent_of(world)? {
        Some(Intent::Join { target, .. } | Intent::Merge { target, .. }) => match target.parse() {
            Ok(target) => Beginning::Join(vec![target]),
            Err(_) => told,
        },
        Some(
            Intent::Leave { .. } | Intent::Alone | Intent::Standalone | Intent::Recover { .. },
        ) => Beginning::Alone,
        None => told,
    })
}

/// Starts a node on an opened disk. The function does not return successfully until the node has
/// become a member of a cluster.
///
/// * Errors: the boot has failed. Possible causes include a port that is in use, an unreadable
///   disk, and a Raft log that cannot be opened. After an error, none of the node's tasks are left
///   running, and its sockets are closed.
pub async fn start<W: World>(
    world: W,
    disk: W::Disk,
    settings: Settings,
) -> Result<Handle<W>, StartError> {
    let Settings { gateways, mqtt, connections_max, peers: place, node: make, raft } = settings;
    let bound = Bound::bind(&world, &gateways, &mqtt, &place.listen).await?;
    recovery::carry_out(&world, &disk).await?;
    let found = examine(&disk).await?;
    let address = advertised(&place.address, bound.addresses.peers)?;
    let peers = meet(&world, &place, &address, &found)?;
    let (heard_in, heard) = mailbox();
    let desk = FrontDesk::new(peers.clone(), place.board.clone(), heard_in);
    match &place.beginning {
        Beginning::Alone => {}
        Beginning::Seeds(all) | Beginning::Join(all) => {
            place.board.post(Ok(Finding { addresses: all.clone(), obstacle: None }));
        }
        Beginning::Discover { .. } => {
            detach::<W::Runtime>(peers.clone().while_open(lookout::watch(Arc::clone(&desk))));
        }
    }
    let Bound { sockets, mqtt, peer_listener, addresses } = bound;
    if let Some(listener) = peer_listener {
        let door = Door::new(peers.clone(), Arc::clone(&desk));
        detach::<W::Runtime>(peers.clone().while_open(door.serve(listener)));
    }
    let gates = Gates { sockets, mqtt, addresses, connections_max };
    let newcomer = Newcomer { world, disk, peers: peers.clone(), place, address, heard };
    let started = match newcomer.enter(make, &desk, &found).await {
        Ok((member, next)) => member.run(raft, gates, desk, next).await,
        Err(error) => Err(error),
    };
    // Other nodes can connect while this node is still booting. If the boot fails, close the
    // listener and any peer connections, so that nothing stays open.
    started.inspect_err(|_| peers.close())
}

/// A node that is still booting. At this stage, the node accepts peer connections but might not be
/// a cluster member yet.
struct Newcomer<W: World> {
    world: W,
    disk: W::Disk,
    peers: Peers<W>,
    place: PeerSettings,
    address: PeerAddress,
    heard: Inbox<W::Runtime, Heard>,
}

impl<W: World> Newcomer<W> {
    /// Makes the node a member of a cluster, if it does not belong to a cluster yet. If the node
    /// has an unfinished membership change, such as leaving the cluster, that change is returned as
    /// well.
    async fn enter(
        self,
        make: Box<dyn FnOnce(&Membership) -> node::Config + Send>,
        desk: &FrontDesk<W>,
        found: &Found,
    ) -> Result<(Member<W>, Option<Intent>), StartError> {
        let Self { world, disk, peers, place, address, heard } = self;
        let PeerSettings { name, beginning, board, .. } = place;
        let is_listed = matches!(beginning, Beginning::Seeds(_) | Beginning::Join(_));
        let listed = is_listed.then(|| board.clone());
        let beginning = beginning_of(&world, beginning)?;
        let (wanted, granted) = match intent_of(&world)? {
            Some(Intent::Join { to, granted, .. }) => (to, granted),
            Some(_) | None => (None, None),
        };
        let mut forming = Forming {
            world: world.clone(),
            disk: disk.clone(),
            peers: peers.clone(),
            name: name.clone(),
            address: address.clone(),
            board,
            wanted,
            granted,
            heard,
        };
        let formed = forming.form(&beginning).await?;
        check_keys(&disk, peers.key(), &formed).await?;
        merge::carry_out(&disk, desk, &formed).await?;
        let boot = if found.is_doubtful {
            let identity = &formed.identity;
            let doubtful = Doubtful { world: &world, disk: &disk, desk, identity };
            doubtful.settle(found.boot).await?
        } else {
            found.boot
        };
        let reach = reach_of(disk.database())?;
        let next = intent_of(&world)?.and_then(|intent| intent.then(&formed.identity));
        let kept = next.as_ref().map(Intent::encode);
        world.keep(Kept::Intent, kept.as_deref()).map_err(FormError::Kept)?;
        peers.introduce(|hello| {
            hello.cluster = Some(formed.identity.cluster);
            (hello.joining, hello.seeds) = (false, None);
            hello.raft_id = Some(formed.identity.raft_id);
            hello.members = hello.members.max(1);
            (hello.boot, hello.reach, hello.doubtful) = (boot, Some(reach), false);
        });
        let plates = membership_of(&formed, &peers, &address, &name);
        let mut node = Node::new(make(&plates), boot, world.seed());
        node.set_copied_at(copied_at(disk.database())?);
        carried::take_in(&world, &disk).await?;
        let keys = Node::recalled_keys(formed.identity.cluster);
        let [used, kept] = keys.map(|key| disk.database().cursors(&key));
        let cluster = formed.identity.cluster;
        let unknown = node.recall(world.now(), cluster, used?.into_iter().chain(kept?));
        if unknown > 0 {
            tracing::error!(
                unknown,
                "a newer version of Tern has left frames or counters that this one cannot read: \
                 upgrade this node"
            );
        }
        node.set_left(next == Some(Intent::Alone));
        Ok((Member { world, disk, peers, address, listed, formed, node }, next))
    }
}

/// All sockets on which a node listens.
struct Bound<W: World> {
    sockets: Vec<Arc<W::Datagrams>>,
    mqtt: Vec<W::Listener>,
    peer_listener: Option<W::Listener>,
    addresses: Addresses,
}

impl<W: World> Bound<W> {
    async fn bind(
        world: &W,
        gateways: &[SocketAddr],
        mqtt: &[SocketAddr],
        peers: &[SocketAddr],
    ) -> Result<Self, StartError> {
        let sockets = bind_gateways(world, gateways).await?;
        let mqtt = bind_mqtt(world, mqtt).await?;
        let peer_listener = bind_peers(world, peers).await?;
        let addresses = Addresses {
            gateways: sockets.iter().filter_map(|socket| socket.local_addr().ok()).collect(),
            mqtt: mqtt.iter().filter_map(|listener| listener.local_addr().ok()).collect(),
            peers: peer_listener.as_ref().and_then(|one| one.local_addr().ok()),
        };
        Ok(Self { sockets, mqtt, peer_listener, addresses })
    }
}

/// The sockets for gateways and MQTT clients.
struct Gates<W: World> {
    sockets: Vec<Arc<W::Datagrams>>,
    mqtt: Vec<W::Listener>,
    addresses: Addresses,
    connections_max: usize,
}

/// A node that is a member of a cluster but is not running yet.
struct Member<W: World> {
    world: W,
    disk: W::Disk,
    peers: Peers<W>,
    address: PeerAddress,
    /// The addresses of other nodes, if this node's settings list some.
    listed: Option<Board>,
    formed: Formed,
    node: Node,
}

impl<W: World> Member<W> {
    /// Starts the node's event loop, the Raft log and their background tasks, and then accepts
    /// gateways and MQTT clients.
    async fn run(
        self,
        raft: crate::raft::Settings,
        gates: Gates<W>,
        desk: Arc<FrontDesk<W>>,
        next: Option<Intent>,
    ) -> Result<Handle<W>, StartError> {
        let Self { world, disk, peers, address, listed, formed, node } = self;
        let Formed { identity, data_key } = formed;
        let ((machine, calls_of_log), (callers, people)) = (link::<W::Runtime>(), Callers::open());
        let (events_in, events) = queue::<W::Runtime, _>(EVENTS_MAX);
        let ((local, locals), (told_in, told)) = (mailbox(), mailbox());
        let (first_failure, fatal) = watched::<W::Runtime, Option<Ended>>(None);
        let first_failure = Fatal::new(Mutex::new(first_failure));
        peers.set_members(&identity.contacts, []);
        let (load, unheard) = (Arc::new(Load::default()), Arc::new(AtomicUsize::new(0)));
        let (ledger, missing_rows) = Ledger::load(disk.clone())?;
        let (members, ledger) = (Arc::new(peers.clone()), Arc::new(ledger));
        let node_loop = NodeLoop {
            world: world.clone(),
            disk: disk.clone(),
            node,
            sockets: gates.sockets.clone(),
            calls_of_log,
            locals: Line::new(locals),
            people,
            local: local.clone(),
            events,
            streams: crate::stream_inputs::StreamInputs::new(),
            restoring: None,
            told: told_in.clone(),
            decisions: BTreeMap::new(),
            drains: Vec::new(),
            peers: peers.clone(),
            raft_id: identity.raft_id,
            piece_bytes: raft.piece_bytes,
            unheard: Arc::clone(&unheard),
            rows: Arc::clone(&ledger),
            fatal: first_failure.clone(),
            ways: BTreeMap::new(),
            calls: BTreeMap::new(),
            desk: Arc::clone(&desk),
            holdings: None,
            load: Arc::clone(&load),
        };
        detach::<W::Runtime>(node_loop.run());
        let raft = of_member(raft, &identity, &disk)?;
        let consensus = Consensus::start_among(members, disk.clone(), machine, raft).await?;
        let office = Arc::new(Office {
            consensus: consensus.clone(),
            identity,
            data_key,
            address,
            disk,
            local: local.clone(),
            announced: Mutex::default(),
            inviting: AtomicBool::new(false),
            left: AtomicBool::new(next == Some(Intent::Alone)),
            told: told_in,
            unheard,
            proposals: Arc::default(),
            kin: Kin::default(),
        });
        desk.office.set(Arc::clone(&office)).ok();
        whereabouts::spawn(&peers, listed, first_failure.clone());
        attend(&world, &desk, &office, told, first_failure);
        let open = |work| detach::<W::Runtime>(peers.clone().while_open(work));
        let fetcher =
            Fetcher { peers: peers.clone(), office: Arc::clone(&office), ledger, source: None };
        open(fetcher.run(missing_rows).boxed());
        if matches!(next, Some(Intent::Leave { .. })) {
            open(go_on_leaving(Registrar { world: world.clone(), desk }).boxed());
        }
        let addresses = gates.open(events_in, &peers);
        Ok(Handle { local, callers, fatal, consensus, office, peers, addresses, load, world })
    }
}

/// Fills in the Raft settings that are read from storage, such as the node's Raft id and the
/// cluster's initial voters.
fn of_member(
    raft: crate::raft::Settings,
    identity: &Identity,
    disk: &impl Disk,
) -> Result<crate::raft::Settings, StorageError> {
    Ok(crate::raft::Settings {
        raft_id: identity.raft_id,
        founders: identity.founders.clone(),
        floor: floor_of(disk.database())?,
        ..raft
    })
}

/// Starts the background tasks that connect the Raft log to the node's event loop and to other
/// nodes.
fn attend<W: World>(
    world: &W,
    desk: &Arc<FrontDesk<W>>,
    office: &Arc<Office<W>>,
    told: Inbox<W::Runtime, Told<W::Runtime>>,
    failure: Fatal<W::Runtime>,
) {
    let (peers, consensus, local) = (&desk.peers, office.consensus.clone(), office.local.clone());
    let proposer = Proposer {
        world: world.clone(),
        peers: peers.clone(),
        consensus: consensus.clone(),
        told,
        own: office.told.clone(),
        local: local.clone(),
        measured: Arc::clone(&office.proposals),
    };
    proposer.spawn();
    let open = |work| detach::<W::Runtime>(peers.clone().while_open(work));
    open(succession::watch::<W>(consensus.clone(), peers.clone()).boxed());
    quorum::spawn::<W>(consensus, peers.clone(), local.clone(), failure.clone());
    open(doubt::heed(peers.clone(), Arc::clone(office), failure.clone()).boxed());
    open(vigil::watch(peers.clone(), Arc::clone(office)).boxed());
    open(vacancy::watch(Arc::clone(desk), Arc::clone(office)).boxed());
    open(steward::keep(world.clone(), peers.clone(), Arc::clone(office)).boxed());
    open(clocks::watch(world.clone(), peers.clone(), Arc::clone(office)).boxed());
    open(absence::watch(peers.clone()).boxed());
    open(watch_lines(peers.clone(), local, failure).boxed());
}

impl<W: World> Gates<W> {
    fn open(self, events: Tx<W::Runtime, Event<W::Runtime>>, peers: &Peers<W>) -> Arc<Addresses> {
        let open = |work| detach::<W::Runtime>(peers.clone().while_open(work));
        for (number, socket) in self.sockets.into_iter().enumerate() {
            let listener = u8::try_from(number).unwrap_or(u8::MAX);
            open(receive::<W>(listener, socket, events.clone()).boxed());
        }
        let connections = Connections::<W>::new(events, self.connections_max);
        for (number, socket) in self.mqtt.into_iter().enumerate() {
            let listener = u8::try_from(number).unwrap_or(u8::MAX);
            open(Arc::clone(&connections).serve(listener, socket).boxed());
        }
        Arc::new(self.addresses)
    }
}

/// Sets up this node's peer links, with its identity key and its handshake message (`Hello`). At
/// this point, the node does not know of any other members.
fn meet<W: World>(
    world: &W,
    settings: &PeerSettings,
    address: &PeerAddress,
    found: &Found,
) -> Result<Peers<W>, FormError> {
    let secret = match world.kept(Kept::NodeKey)? {
        Some(kept) => kept.as_slice().try_into().map_err(|_| FormError::NodeKey(kept.len()))?,
        None => {
            let drawn = world.seed();
            world.keep(Kept::NodeKey, Some(&drawn))?;
            drawn
        }
    };
    // Fill in all fields of the `Hello` message before this node accepts its first connection. A
    // peer reads the `Hello` message only once per connection, so it would not see fields that are
    // set later.
    let beginning = beginning_of(world, settings.beginning.clone())?;
    let hello = Hello {
        versions: VERSIONS,
        cluster: found.identity.as_ref().map(|identity| identity.cluster),
        raft_id: found.identity.as_ref().map(|identity| identity.raft_id),
        boot: found.boot,
        name: settings.name.clone(),
        address: address.to_string(),
        feature_level: store::limits::FEATURE_LEVEL,
        seeds: beginning.seeds_hash().filter(|_| found.identity.is_none()),
        members: 0,
        devices: 0,
        joining: matches!(beginning, Beginning::Join(_)),
        region: Some(settings.region.clone()).filter(|region| !region.is_empty()),
        started: world.now().wall.unix_micros(),
        connection: None,
        to: None,
        reach: Some(found.reach),
        doubtful: found.is_doubtful,
        parent: None,
        holds: None,
        origin: None,
        seeks: None,
        posture: matches!(settings.beginning, Beginning::Discover { .. })
            .then(|| if lookout::is_apart(world) { Posture::Apart } else { Posture::Seeking }),
    };
    let identity = crate::peer::noise::Identity::new(Zeroizing::new(secret));
    Ok(Peers::new(world.clone(), identity, settings.cookie.clone(), hello))
}

fn membership_of<W: World>(
    Formed { identity, data_key }: &Formed,
    peers: &Peers<W>,
    address: &PeerAddress,
    name: &str,
) -> Membership {
    let plate = |contact: &Contact| Nameplate {
        key: contact.key.0,
        name: contact.name.clone(),
        address: contact.address.clone(),
    };
    let founders = identity.contacts.iter().filter(|one| identity.founders.contains(&one.raft_id));
    let (name, address) = (name.to_owned(), address.to_string());
    Membership {
        raft_id: identity.raft_id,
        founds: (!identity.founders.is_empty()).then_some(identity.cluster),
        founders: founders.map(|one| (NodeId(one.raft_id), plate(one))).collect(),
        plate: Nameplate { key: peers.key().0, name, address },
        data_key: data_key.clone(),
    }
}

/// Tells the node's event loop which other nodes are reachable, and shuts the node down if it has
/// been removed from the cluster.
async fn watch_lines<W: World>(
    peers: Peers<W>,
    local: Mailbox<W::Runtime, Local<W::Runtime>>,
    fatal: Fatal<W::Runtime>,
) {
    let mut told: BTreeMap<u64, (Option<u64>, Duration)> = BTreeMap::new();
    let mut silences: BTreeMap<u64, u32> = BTreeMap::new();
    loop {
        let lines = peers.lines();
        silences.retain(|id, _| lines.get(id).is_some_and(|line| line.silent));
        for (id, _) in lines.iter().filter(|(_, line)| line.silent) {
            let looks = silences.entry(*id).or_default();
            *looks += 1;
            if *looks == SILENT_LOOKS {
                local.push(Local::Input(Input::PeerSilent { node: *id }));
            }
        }
        for (id, line) in &lines {
            if line.removed {
                fatal.raise(Ended::Removed);
            }
            let (node, transit) = (*id, line.transit);
            let tell = |up| local.push(Local::Input(Input::PeerLine { node, up, transit }));
            let before = told.get(id).copied();
            let is_as_before = |(lively, told): (Option<u64>, Duration)| {
                lively == line.lively && transit.abs_diff(told) <= TRANSIT_APART
            };
            if before.is_some_and(is_as_before) {
                continue;
            }
            told.insert(node, (line.lively, transit));
            // A new connection implies that the previous connection broke, so report the link as
            // down before reporting it as up.
            let last = before.and_then(|(lively, _)| lively);
            if line.lively.is_none() || last.is_some_and(|last| Some(last) != line.lively) {
                tell(false);
            }
            if line.lively.is_some() {
                tell(true);
                regions::note(&peers, *id);
            }
        }
        told.retain(|id, _| lines.contains_key(id));
        W::Runtime::sleep(LINES_LOOK).await;
    }
}

#[cfg(test)]
mod tests;
