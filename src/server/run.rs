//! Starts one node on a real computer. Opens the node's data folder and its storage, lets the node
//! join or found a cluster, and waits until it is ready.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use host::forming::Beginning;
use host::peer::CookieKey;
use host::service::{self, Handle, Membership, PeerSettings, Settings, StartError};
use host::storage::StorageError;
use host::world::World;
use lorawan::NetId;
use mac::{ChannelSet, MacConfig};
use node::api::wire::{Health, Listen, NodeInfo, NodeState};
use node::api::{ApiSettings, Credentials, Operation, Outcome};
use node::broker::BrokerConfig;
use node::rules::Rules;
use node::vault::Vault;
use node::{Config, Founding, Secret};
use sha2::{Digest as _, Sha256};
use store::model::{PasswordHash, Tenant, User};
use store::{Id, NodeId};
use zeroize::Zeroizing;

use crate::cookies::Cookies;
use crate::data::{DataError, DataFolder};
use crate::discovery::Discovery;
use crate::disk::{FileDisk, NoRoom, has_room_to_begin};
use crate::doors::MqttOptions;
use crate::world::{Family, RealWorld, Reason, draw};

/// Number of the data key, which encrypts the keys in the storage. Each encrypted key contains the
/// number of the data key that decrypts it.
const DATA_KEY: u32 = 1;
/// Time between two checks whether a starting node is ready.
const READY_POLL: Duration = Duration::from_millis(2);
/// Time between two log messages that say why a starting node is not ready yet.
const TELL_EVERY: Duration = Duration::from_secs(10);

/// The settings of a node, as `tern serve` reads them.
#[derive(Clone, Debug)]
pub struct ServeSettings {
    /// Path of the data folder.
    pub data: PathBuf,
    /// UDP addresses at which the node receives datagrams from gateways.
    pub gateways: Vec<SocketAddr>,
    /// TCP address at which the MQTT broker listens.
    pub mqtt: SocketAddr,
    /// Further listeners and options of the MQTT broker.
    pub mqtt_options: MqttOptions,
    /// TCP address at which the web layer listens. The node only reports this address, because the
    /// web layer binds the socket.
    pub http: SocketAddr,
    /// Maximum number of simultaneous MQTT connections.
    pub connections_max: usize,
    /// Region of new device profiles, like `EU868`.
    pub region: String,
    /// Uplink channels of new device profiles in regions with a fixed channel plan.
    pub channels: Option<ChannelSet>,
    /// NetID of the network.
    pub net_id: NetId,
    /// Time for which the node collects copies of an uplink.
    pub dedup: Duration,
    /// Time that an application has to answer an uplink after the deduplication window.
    pub downlink_wait: Duration,
    /// Minimum time between sending a downlink to the gateway and the receive window.
    pub gateway_delay: Duration,
    /// Longest time that a persistent MQTT session outlives its connection, in seconds.
    pub session_expiry_s: u32,
    /// Name of the cluster. The nodes derive the key for their connections to each other from this
    /// name and the cookie.
    pub cluster_name: String,
    /// A member counts as down if no message from it has arrived for this time.
    pub ticktime: Duration,
    /// The settings of the node as a member of a cluster.
    pub cluster: ClusterSettings,
    /// Disk space that the node reserves for use on a full disk, in bytes.
    pub reserve_bytes: u64,
    /// Memory and disk space for frames that wait for a quorum, in bytes.
    pub hold_bytes: usize,
    /// Whether a frame must be on two disks before the node acknowledges it without a quorum.
    pub needs_second: bool,
    /// How the node behaves as a member of its cluster.
    pub rules: Rules,
}

/// Settings of a node as a member of a cluster.
#[derive(Clone, Debug)]
pub struct ClusterSettings {
    /// Name of the node, like `tern@host`.
    pub name: String,
    /// Addresses at which the node can listen for other nodes. The node uses the first free address
    /// of this list.
    pub listen: Vec<SocketAddr>,
    /// Address at which other nodes reach this node. Port 0 means the port on which the node
    /// listens.
    pub address: String,
    /// The IP version of connections between nodes.
    pub family: Family,
    /// The cookie of the cluster; `None` if it must be read from the data folder.
    pub cookie: Option<Zeroizing<String>>,
    /// How the node becomes a member of a cluster if its storage is empty.
    pub beginning: Beginning,
    /// Where the node looks for other nodes.
    pub discovery: Discovery,
}

/// The reason why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The node cannot use its data folder.
    #[error(transparent)]
    Data(#[from] DataError),
    /// The storage cannot be opened.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// A socket cannot be bound, the log cannot be opened, or the node cannot become a member of a
    /// cluster.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The disk has too little free space for a new node.
    #[error(transparent)]
    NoRoom(#[from] NoRoom),
    /// The node has ended.
    #[error("{0}")]
    Failed(String),
}

/// A node that is ready, with the data that the start message shows to the operator.
pub struct Running<W: World = RealWorld> {
    /// The handle that calls the node.
    pub handle: Handle<W>,
    /// Path of the node's data folder.
    pub data: PathBuf,
    /// The first admin password, if this start has generated it.
    pub new_password: Option<Zeroizing<String>>,
    /// Path of the file with the first admin password.
    pub password_file: PathBuf,
}

/// A data folder whose storage is open and locked.
pub struct Prepared<W = RealWorld> {
    folder: DataFolder,
    cookie: Zeroizing<String>,
    world: W,
    disk: FileDisk,
}

impl Prepared {
    /// Returns the data folder.
    pub fn folder(&self) -> &DataFolder {
        &self.folder
    }

    /// Returns the storage in the data folder.
    pub fn disk(&self) -> &FileDisk {
        &self.disk
    }

    /// Returns the reason why the node takes no part in its cluster yet.
    pub fn reason(&self) -> Reason {
        self.world.reason()
    }

    /// Lets the node run in another world, for example one with a simulated fault.
    ///
    /// * `wrap`: makes the other world from the real one.
    pub fn within<W>(self, wrap: impl FnOnce(RealWorld) -> W) -> Prepared<W> {
        let Self { folder, cookie, world, disk } = self;
        Prepared { folder, cookie, world: wrap(world), disk }
    }
}

/// A node that is a member of a cluster but might not be ready yet.
pub struct Begun<W: World = RealWorld> {
    /// The handle that calls the node.
    pub handle: Handle<W>,
    folder: DataFolder,
    password: Option<(Zeroizing<String>, bool)>,
    founder: Id,
}

/// Starts a node, and waits until it is ready.
///
/// * Errors: [`ServeError`]. After an error, no part of the node is running.
pub async fn start(settings: &ServeSettings) -> Result<Running, ServeError> {
    let begun = begin(settings, prepare(settings)?).await?;
    let handle = begun.handle.clone();
    tokio::select! {
        biased;
        running = begun.ready() => Ok(running),
        text = handle.failed() => Err(ServeError::Failed(text)),
    }
}

/// Opens the data folder and the storage in it, and locks the storage against other processes. When
/// the node moves to another cluster, it moves its old storage to a separate folder, and opens an
/// empty storage.
///
/// * Errors: [`ServeError`].
pub fn prepare(settings: &ServeSettings) -> Result<Prepared, ServeError> {
    let folder = DataFolder::open(&settings.data)?;
    folder.check_storage()?;
    if !folder.has_data() {
        has_room_to_begin(folder.path(), settings.reserve_bytes)?;
    }
    let setting = settings.cluster.cookie.as_ref().map(|cookie| cookie.as_str());
    if setting.is_none() {
        // A bad cookie file must stop the start before a storage is made.
        folder.cookie(draw)?;
    }
    let world = RealWorld::new(DataFolder::open(&settings.data)?, settings.cluster.family);
    let world = world.with_doors(&settings.mqtt_options.doors);
    let mut disk = FileDisk::open(folder.path(), settings.reserve_bytes)?;
    if service::must_be_set_aside(&world, &disk).map_err(StartError::Form)? {
        service::carry_frames(&world, &disk).map_err(StartError::Form)?;
        drop(disk);
        let aside = folder.set_aside("pre-join")?;
        tracing::info!(to = %aside.display(), "the data of the former cluster is set aside");
        disk = FileDisk::open(folder.path(), settings.reserve_bytes)?;
    }
    let cookies =
        Cookies::open(DataFolder::open(&settings.data)?, setting, &settings.cluster_name)?;
    Ok(Prepared { folder, cookie: cookies.current(), world: world.with_cookies(cookies), disk })
}

/// Starts a node, and waits without a time limit until it is a member of a cluster.
///
/// * Errors: [`ServeError`]. After an error, no part of the node runs.
pub async fn begin<W: World<Disk = FileDisk>>(
    settings: &ServeSettings,
    prepared: Prepared<W>,
) -> Result<Begun<W>, ServeError> {
    let Prepared { folder, cookie, world, disk } = prepared;
    // A password from an earlier start is as good as new if that start has found no cluster.
    let is_first = !service::has_cluster(&disk)?;
    let password = folder.admin_password(draw)?.map(|(text, is_new)| (text, is_new || is_first));
    let admin = admin(password.as_ref().map(|(password, _)| password));
    let (own, data, founder) = (settings.clone(), folder.path().to_owned(), admin.id);
    let name = settings.cluster_name.clone();
    let cookie = tokio::task::spawn_blocking(move || cookie_key(&cookie, &name));
    let cookie = cookie.await.map_err(|error| ServeError::Failed(error.to_string()))?;
    let witness = settings.rules.witness;
    let doors = settings.mqtt_options.doors.iter().map(|door| door.address);
    let settings = Settings {
        gateways: settings.gateways.clone(),
        mqtt: [settings.mqtt].into_iter().chain(doors).collect(),
        connections_max: settings.connections_max,
        peers: PeerSettings {
            listen: settings.cluster.listen.clone(),
            name: settings.cluster.name.clone(),
            address: settings.cluster.address.clone(),
            cookie,
            beginning: settings.cluster.beginning.clone(),
            board: settings.cluster.discovery.board.clone(),
            region: settings.region.clone(),
        },
        node: Box::new(move |membership| node_config(&own, &data, membership, admin)),
        raft: host::raft::Settings { witness, ..host::raft::Settings::default() },
    };
    let handle = service::start(world, disk, settings).await?;
    Ok(Begun { handle, folder, password, founder })
}

impl<W: World> Begun<W> {
    /// Waits until the node is ready, or has left its cluster.
    pub async fn ready(self) -> Running<W> {
        let Self { handle, folder, password, founder } = self;
        let (mut told, mut pause) = (std::time::Instant::now(), TELL_EVERY);
        loop {
            let health = handle.call(Credentials::Anonymous, Operation::GetHealth).await;
            // A witness, or a node that has left its cluster, keeps running and is never ready.
            let is_done = |state| matches!(state, NodeState::Left | NodeState::Witness);
            let runs = |health: &Health| health.ready || is_done(health.state);
            if matches!(&health, Ok(Outcome::Health(health)) if runs(health)) {
                break;
            }
            if told.elapsed() >= pause
                && let Ok(Outcome::Health(Health { reason, .. })) = health
            {
                tracing::warn!(reason, "not ready yet");
                // Double the pause, because the other nodes may be away for a long time.
                (told, pause) = (std::time::Instant::now(), pause * 2);
            }
            tokio::time::sleep(READY_POLL).await;
        }
        // A cluster has only one first admin user. If the cluster already has a first admin user,
        // the generated password is useless.
        let is_ours = handle.knows_user(founder).await;
        if !is_ours && password.as_ref().is_some_and(|(_, new)| *new) {
            folder.forget_password();
        }
        Running {
            handle,
            data: folder.path().to_owned(),
            new_password: password.filter(|(_, new)| *new && is_ours).map(|(password, _)| password),
            password_file: folder.password_file(),
        }
    }
}

/// Derives the key for the handshake between nodes from the cookie. The derivation is slow on
/// purpose, so that guessing the cookie is expensive. The name of the cluster is the salt.
pub(crate) fn cookie_key(cookie: &str, cluster_name: &str) -> CookieKey {
    let digest = Sha256::digest(cluster_name.as_bytes());
    let mut salt = [0; 16];
    salt.copy_from_slice(&digest[..16]);
    CookieKey::new(host::password::derive(cookie.as_bytes(), &salt))
}

/// Makes the first admin user, which is stored only when a cluster is founded. This function takes
/// as long as a login, because it hashes the password.
fn admin(password: Option<&Zeroizing<String>>) -> User {
    let [salt, id, ..] = halves();
    let phc = password.map_or_else(String::new, |password| {
        host::password::hash(&Secret::new(password.to_string()), &salt)
    });
    User {
        id: Id::from_random(id),
        email: "admin".into(),
        note: "made with the cluster".into(),
        is_admin: true,
        is_active: true,
        password: PasswordHash::Phc(phc),
        generation: 0,
        created_at: clock::WallTime::UNIX_EPOCH,
        updated_at: clock::WallTime::UNIX_EPOCH,
    }
}

fn halves() -> [[u8; 16]; 2] {
    let seed = draw();
    let mut halves = [[0; 16]; 2];
    for (half, bytes) in halves.iter_mut().zip(seed.chunks_exact(16)) {
        half.copy_from_slice(bytes);
    }
    halves
}

fn node_config(
    settings: &ServeSettings,
    data: &Path,
    membership: &Membership,
    admin: User,
) -> Config {
    let raft_id = NodeId(membership.raft_id);
    let [id, _] = halves();
    let tenant = Tenant {
        id: Id::from_random(id),
        name: "tern".into(),
        description: "made with the cluster".into(),
        can_have_gateways: true,
        ..Tenant::default()
    };
    let mut mac = MacConfig::new(raft_id, settings.net_id);
    mac.dedup = settings.dedup;
    mac.downlink_wait = settings.downlink_wait;
    mac.gateway_delay = settings.gateway_delay;
    mac.hold_bytes = settings.hold_bytes;
    mac.needs_second = settings.needs_second;
    let mut broker = BrokerConfig::new(raft_id);
    broker.session_expiry_s = settings.session_expiry_s;
    broker.divides_routes = settings.mqtt_options.divides_routes;
    broker.anonymous.clone_from(&settings.mqtt_options.anonymous);
    broker.connection.max_keep_alive_secs = settings.mqtt_options.keep_alive_max_s;
    let api = ApiSettings {
        region: settings.region.clone(),
        channels: settings.channels,
        net_id: settings.net_id,
        mqtt_port: settings.mqtt.port(),
    };
    let listen = Listen {
        gateways: settings.gateways.iter().map(ToString::to_string).collect(),
        mqtt: settings.mqtt.to_string(),
        http: settings.http.to_string(),
        mqtt_port: settings.mqtt.port(),
    };
    let info = NodeInfo {
        version: env!("CARGO_PKG_VERSION").into(),
        node_id: raft_id.0,
        region: settings.region.clone(),
        listen,
        data: data.display().to_string(),
        ..NodeInfo::default()
    };
    let founding = membership.founds.map(|cluster_id| Founding {
        cluster_id: Some(cluster_id),
        founders: membership.founders.clone(),
        cluster_name: settings.cluster_name.clone(),
        admin,
        tenant,
    });
    Config {
        node: raft_id,
        plate: membership.plate.clone(),
        vault: Vault::new(DATA_KEY, &membership.data_key),
        listeners: u8::try_from(settings.gateways.len()).unwrap_or(u8::MAX),
        mac,
        broker,
        api,
        founding,
        info,
        ticktime: settings.ticktime,
        rules: settings.rules,
    }
}
