//! Starts a node with real sockets, disks and clocks. First the data folder and the storage are
//! opened. The node then joins a cluster or creates a new one. Finally, startup waits until the
//! node can serve traffic.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use host::forming::Beginning;
use host::peer::CookieKey;
use host::service::{self, Handle, Membership, PeerSettings, Settings, StartError};
use host::storage::StorageError;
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
use crate::data_folder::{DataError, DataFolder};
use crate::discovery::Discovery;
use crate::disk::{FileDisk, NoRoom, has_room_to_begin};
use crate::listeners::MqttOptions;
use crate::local_node::LocalNode;
use crate::partition::LinkFilter;
use crate::world::{Family, RealWorld, Reason, draw};

/// ID of the data key, which is used to encrypt the keys held in storage. Each encrypted key
/// records the ID of the data key that is needed to decrypt it.
const DATA_KEY: u32 = 1;
/// Interval at which a starting node is polled for readiness.
const READY_POLL: Duration = Duration::from_millis(2);
/// How long a starting node waits before it first logs why it is not ready. The delay doubles after
/// each message.
const TELL_EVERY: Duration = Duration::from_secs(10);

/// A node's settings, as loaded by `tern serve`.
#[derive(Clone, Debug)]
pub struct ServeSettings {
    /// Path of the data folder.
    pub data: PathBuf,
    /// UDP addresses on which the node receives datagrams from gateways.
    pub gateways: Vec<SocketAddr>,
    /// TCP address on which the MQTT broker listens.
    pub mqtt: SocketAddr,
    /// Additional listeners and options for the MQTT broker.
    pub mqtt_options: MqttOptions,
    /// TCP address on which the web layer listens. The web layer binds the HTTP socket; the node
    /// uses this address only in its status information.
    pub http: SocketAddr,
    /// Maximum number of simultaneous MQTT connections.
    pub connections_max: usize,
    /// Default region for new device profiles, such as `EU868`. Empty if there is none.
    pub region: String,
    /// Default uplink channels for new device profiles in regions with a fixed channel plan.
    pub channels: Option<ChannelSet>,
    /// NetID of the network.
    pub net_id: NetId,
    /// The deduplication window, during which the node collects copies of an uplink.
    pub dedup: Duration,
    /// Extra delay after the deduplication window has closed, so that an application has time to
    /// respond to the uplink with a downlink.
    pub downlink_wait: Duration,
    /// The node must send a downlink to the gateway at least this long before the device's receive
    /// window opens.
    pub gateway_delay: Duration,
    /// Maximum time for which a persistent MQTT session is kept after its client disconnects, in
    /// seconds.
    pub session_expiry_s: u32,
    /// Name of the cluster. The key that secures connections between nodes is derived from the
    /// cluster name and the cluster cookie.
    pub cluster_name: String,
    /// A cluster member is considered down if no message has been received from it for this long.
    pub ticktime: Duration,
    /// The node's cluster membership settings.
    pub cluster: ClusterSettings,
    /// Disk space in bytes that the node preallocates as an emergency reserve, in case the disk
    /// fills up.
    pub reserve_bytes: u64,
    /// Maximum total size, in bytes, of the uplinks that are buffered while there is no quorum. The
    /// buffer is held in memory and mirrored on disk.
    pub hold_bytes: usize,
    /// Whether to require a backup copy of each uncommitted uplink. With this option, a node that
    /// has no quorum acknowledges an uplink only after two nodes have stored it on disk.
    pub needs_second: bool,
    /// The rules that govern the node's behavior in its cluster.
    pub rules: Rules,
}

/// A node's cluster membership settings.
#[derive(Clone, Debug)]
pub struct ClusterSettings {
    /// Name of the node, like `tern@host`.
    pub name: String,
    /// Candidate addresses on which the node listens for connections from other nodes. The node
    /// binds to the first address in this list that is not in use.
    pub listen: Vec<SocketAddr>,
    /// The address that other nodes use to connect to this node. Port 0 in this address stands for
    /// the port that the node actually listens on.
    pub address: String,
    /// The IP version to use for connections between nodes.
    pub family: Family,
    /// The cluster cookie (the shared secret), or `None` to read the cookie from the data folder.
    pub cookie: Option<Zeroizing<String>>,
    /// The path of `~/.erlang.cookie`, whose cookie a node takes if it has no other.
    pub erlang_cookie: Option<PathBuf>,
    /// Determines how a node without stored data joins an existing cluster or creates a new one.
    pub beginning: Beginning,
    /// Configuration for discovering other nodes.
    pub discovery: Discovery,
}

/// The reason why a node failed to start.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The node cannot use its data folder.
    #[error(transparent)]
    Data(#[from] DataError),
    /// The storage cannot be opened.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// A socket cannot be bound, the Raft log cannot be opened, or the node cannot join or found a
    /// cluster.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The disk has too little free space for a new node.
    #[error(transparent)]
    NoRoom(#[from] NoRoom),
    /// The node has stopped because of an error.
    #[error("{0}")]
    Failed(String),
}

/// A node that is ready to serve. The remaining fields, apart from `handle`, are printed in the
/// startup message.
pub struct Running {
    /// The handle for calling the node.
    pub handle: LocalNode,
    /// Path of the node's data folder.
    pub data: PathBuf,
    /// The initial admin password, if it has just been generated and the startup message should
    /// print it.
    pub new_password: Option<Zeroizing<String>>,
    /// Path of the file that contains the initial admin password.
    pub password_file: PathBuf,
}

/// A data folder whose storage is open and locked.
pub struct Prepared {
    folder: DataFolder,
    cookie: Zeroizing<String>,
    world: RealWorld,
    disk: FileDisk,
}

impl Prepared {
    /// Returns the data folder.
    pub fn folder(&self) -> &DataFolder {
        &self.folder
    }

    /// Returns the storage in the data folder.
    pub(crate) fn disk(&self) -> &FileDisk {
        &self.disk
    }

    /// Returns the reason why the node is not yet participating in its cluster.
    pub(crate) fn reason(&self) -> Reason {
        self.world.reason()
    }
}

/// A node that is a member of a cluster but might not be ready yet.
pub(crate) struct Begun {
    /// The handle for calling the node.
    pub(crate) handle: Handle<RealWorld>,
    folder: DataFolder,
    password: Option<(Zeroizing<String>, bool)>,
    founder: Id,
}

/// Starts a node, and waits until it is ready.
///
/// * `link_filter`: lets a simulated partition block the node's connections to its peers.
/// * Errors: [`ServeError`]. If startup fails, no part of the node is left running.
pub fn start(
    settings: &ServeSettings,
    link_filter: Option<LinkFilter>,
) -> LocalBoxFuture<'_, Result<Running, ServeError>> {
    let starting = async {
        let mut prepared = prepare(settings)?;
        if let Some(filter) = link_filter {
            prepared.world = prepared.world.with_link_filter(filter);
        }
        let begun = begin(settings, prepared).await?;
        let handle = begun.handle.clone();
        tokio::select! {
            biased;
            running = begun.ready() => Ok(running),
            text = handle.failed() => Err(ServeError::Failed(text)),
        }
    };
    starting.boxed_local()
}

/// Opens the data folder and its storage, and locks the storage against other processes. If the
/// node is switching to another cluster, this function moves the old storage to a separate folder
/// and opens empty storage instead.
///
/// * Errors: [`ServeError`].
pub fn prepare(settings: &ServeSettings) -> Result<Prepared, ServeError> {
    let folder = DataFolder::open(&settings.data)?;
    folder.check_access()?;
    folder.check_storage()?;
    if !folder.has_data() {
        has_room_to_begin(folder.path(), settings.reserve_bytes)?;
    }
    let setting = settings.cluster.cookie.as_ref().map(|cookie| cookie.as_str());
    if setting.is_none() {
        // Check the cookie file first, so that an invalid cookie aborts startup before any storage
        // is created.
        crate::cookies::adopt_erlang_cookie(&folder, &settings.cluster)?;
        folder.cookie(draw)?;
    }
    let world = RealWorld::new(DataFolder::open(&settings.data)?, settings.cluster.family);
    let world = world.with_doors(&settings.mqtt_options.doors).with_gateways(&settings.gateways);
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

/// Starts a node, and waits indefinitely until the node is a member of a cluster.
///
/// * Errors: [`ServeError`]. If startup fails, no part of the node is left running.
pub(crate) async fn begin(
    settings: &ServeSettings,
    prepared: Prepared,
) -> Result<Begun, ServeError> {
    let Prepared { folder, cookie, world, disk } = prepared;
    // A previous run might have generated the admin password, but exited before the node became
    // part of a cluster. The operator has never seen that password, so treat it as new and display
    // it.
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

impl Begun {
    /// Waits until the node is ready to serve traffic. The wait also ends if the node is a witness,
    /// or if it has left its cluster. Such nodes never serve traffic.
    pub(crate) async fn ready(self) -> Running {
        let Self { handle, folder, password, founder } = self;
        let (mut told, mut pause) = (std::time::Instant::now(), TELL_EVERY);
        loop {
            let health = handle.call(Credentials::Anonymous, Operation::GetHealth).await;
            // Two kinds of node never become ready: witnesses, which only vote in Raft, and nodes
            // that have left their cluster. Exit the loop for those nodes too.
            let is_done = |state| matches!(state, NodeState::Left | NodeState::Witness);
            let runs = |health: &Health| health.ready || is_done(health.state);
            if matches!(&health, Ok(Outcome::Health(health)) if runs(health)) {
                break;
            }
            if told.elapsed() >= pause
                && let Ok(Outcome::Health(Health { reason, .. })) = health
            {
                tracing::warn!(reason, "not ready yet");
                // The node might wait a long time for its peers, so back off exponentially to avoid
                // flooding the log.
                (told, pause) = (std::time::Instant::now(), pause * 2);
            }
            tokio::time::sleep(READY_POLL).await;
        }
        // Each node generates admin credentials on its first boot, but only one node's credentials
        // become the cluster's admin account. If the admin account came from another node, the
        // password in this node's password file is useless. Delete the file in that case.
        let is_ours = handle.knows_user(founder).await;
        if !is_ours && password.as_ref().is_some_and(|(_, new)| *new) {
            folder.forget_password();
        }
        Running {
            handle: LocalNode(handle),
            data: folder.path().to_owned(),
            new_password: password.filter(|(_, new)| *new && is_ours).map(|(password, _)| password),
            password_file: folder.password_file(),
        }
    }
}

/// Uses the cluster cookie to derive the pre-shared key for handshakes between nodes. The key
/// derivation is deliberately slow, so that brute-forcing the cookie is expensive. The salt is
/// derived from the cluster name.
pub(crate) fn cookie_key(cookie: &str, cluster_name: &str) -> CookieKey {
    let digest = Sha256::digest(cluster_name.as_bytes());
    let mut salt = [0; 16];
    salt.copy_from_slice(&digest[..16]);
    CookieKey::new(host::password::derive(cookie.as_bytes(), &salt))
}

/// Creates the initial admin user, which is stored only if this node founds a cluster. This
/// function is as slow as a login, because it hashes the password.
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
