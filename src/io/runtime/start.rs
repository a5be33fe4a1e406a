//! Starts a node with real sockets, disks and clocks. First the data folder and the storage are
//! opened. The node then joins a cluster or creates a new one. Finally, startup waits until the
//! node can serve traffic.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use backend::Backend;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use host::env::disk::Disk as _;
use host::membership::discovery::DiscoveryHandle;
use host::peer::CookieKey;
use host::raft::LOW_SPACE_BYTES;
use host::service::{self, PeerSettings, Settings, StartError};
use host::storage::StorageError;
use reports::{Health, NodeState};
use settings::ServeSettings;
use sha2::{Digest as _, Sha256};
use store::Id;
use zeroize::Zeroizing;

use crate::cookies::Cookies;
use crate::data_folder::{DataError, DataFolder};
use crate::disk::{FileDisk, NoSpace, has_space_to_begin};
use crate::local_node::LocalNode;
use crate::node_config::{admin, node_config};
use crate::partition::LinkFilter;
use crate::peer_certificates::CertificatePolicy;
use crate::shared::Shared;
use crate::world::{RealWorld, WaitReason, random_bytes};

/// Shortest interval at which a starting node is polled for readiness.
const READY_POLL_MIN: Duration = Duration::from_millis(2);
/// The interval grows to this, because a node without a quorum serves for hours and is not ready.
const READY_POLL_MAX: Duration = Duration::from_millis(200);
/// How long a starting node waits before it first logs why it is not ready. The delay doubles after
/// each message.
const REPORT_EVERY: Duration = Duration::from_secs(10);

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
    NoSpace(#[from] NoSpace),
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
    board: DiscoveryHandle,
}

impl Prepared {
    /// Returns the data folder.
    pub fn folder(&self) -> &DataFolder {
        &self.folder
    }

    /// Lets a simulated partition block the node's connections to its peers.
    #[must_use]
    pub fn with_link_filter(mut self, filter: Option<LinkFilter>) -> Self {
        if let Some(filter) = filter {
            self.world = self.world.with_link_filter(filter);
        }
        self
    }

    /// Returns the storage in the data folder.
    pub(crate) fn disk(&self) -> &FileDisk {
        &self.disk
    }

    /// Returns the reason why the node is not yet participating in its cluster.
    pub(crate) fn reason(&self) -> WaitReason {
        self.world.reason()
    }
}

/// A node that is a member of a cluster but might not be ready yet.
pub(crate) struct Started {
    /// The handle for calling the node.
    pub(crate) node: LocalNode,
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
        let prepared = prepare(settings, &Shared::new(settings))?;
        let begun = begin(settings, prepared.with_link_filter(link_filter)).await?;
        let handle = begun.node.handle.clone();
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
pub(crate) fn prepare(settings: &ServeSettings, shared: &Shared) -> Result<Prepared, ServeError> {
    let folder = DataFolder::open(&settings.data)?;
    folder.check_access()?;
    folder.check_storage(settings.schema_in_ram)?;
    let world = RealWorld::new(DataFolder::open(&settings.data)?, settings.cluster.family);
    let in_memory = service::starts_in_memory(&world, settings.schema_in_ram);
    let in_memory = in_memory.map_err(StartError::Bootstrap)?;
    if !folder.has_data() && !in_memory {
        has_space_to_begin(folder.path(), settings.reserve_bytes)?;
    }
    let setting = match &settings.cluster.cookie {
        Some(cookie) => Some(cookie.clone()),
        None => cookie_of_member(settings, &folder, &world)?,
    };
    let setting = setting.as_ref().map(|cookie| cookie.as_str());
    if setting.is_none() {
        // Check the cookie file first, so that an invalid cookie aborts startup before any storage
        // is created.
        crate::cookies::adopt_erlang_cookie(&folder, &settings.cluster)?;
        folder.cookie(random_bytes)?;
    }
    let world =
        world.with_listeners(&settings.mqtt_options.listeners).with_gateways(&settings.gateways);
    let world = world.with_tls(settings.tls.clone()).with_alerts(settings.alerts.clone());
    let world = world.with_connectors(shared.connectors.clone()).with_stations(&settings.stations);
    let world =
        world.with_names(settings.cluster.names.clone()).with_backups(shared.backups.clone());
    // A member's storage file counts, whatever the settings say.
    let open = || match in_memory && !folder.has_data() {
        true => FileDisk::in_memory(folder.path()),
        false => FileDisk::open(folder.path(), settings.reserve_bytes),
    };
    let mut disk = open()?;
    let is_unused = in_memory && folder.has_data() && !service::has_cluster(&disk)?;
    if is_unused || service::must_be_set_aside(&world, &disk).map_err(StartError::Bootstrap)? {
        service::export_uplinks(&world, &disk).map_err(StartError::Bootstrap)?;
        drop(disk);
        let aside = folder.set_aside("pre-join")?;
        tracing::info!(to = %aside.display(), "the data of the former cluster is set aside");
        disk = open()?;
    }
    let world = if disk.database().is_in_memory() {
        tracing::info!("this node keeps its schema in RAM: it writes no log and has no vote");
        world.with_history_in_memory()
    } else {
        if settings.schema_in_ram {
            tracing::info!("node.schema is not used: this node keeps its schema on disc");
        }
        world
    };
    let policy = CertificatePolicy::open(settings.peer_certificates.as_ref(), folder.path())?;
    let world = world.with_peer_policy(policy);
    let cookies =
        Cookies::open(DataFolder::open(&settings.data)?, setting, &settings.cluster_name)?;
    if let Some(cookie) = &settings.cluster.cookie {
        crate::cookies::note_setting(&folder, cookie);
    }
    let (cookie, board) = (cookies.current(), shared.board.clone());
    Ok(Prepared { folder, cookie, world: world.with_cookies(cookies), disk, board })
}

/// Returns Erlang's cookie for a member whose folder has none. It serves like a setting and is not
/// stored. One that differs from the last setting is another program's.
///
/// * Errors: the member would have to make up a cookie.
fn cookie_of_member(
    settings: &ServeSettings,
    folder: &DataFolder,
    world: &RealWorld,
) -> Result<Option<Zeroizing<String>>, ServeError> {
    let path = folder.cookie_file();
    if path.exists() {
        return Ok(None);
    }
    let mut is_member = service::joins_at_start(world).map_err(StartError::Bootstrap)?;
    if !is_member && folder.has_data() {
        let disk = FileDisk::open(folder.path(), settings.reserve_bytes)?;
        let stored = service::StoppedNode::read(disk.database());
        disk.close();
        is_member = !stored?.other_members.is_empty();
    }
    if !is_member {
        return Ok(None);
    }
    let cookie = crate::cookies::erlang_cookie(&settings.cluster)?;
    let cookie = cookie.filter(|cookie| !crate::cookies::differs_from_setting(folder, cookie));
    let cookie = cookie.ok_or(DataError::NoCookie { path })?;
    tracing::info!("no cookie is given, so this start uses that of ~/.erlang.cookie");
    Ok(Some(cookie))
}

/// Starts a node, and waits indefinitely until the node is a member of a cluster.
///
/// * Errors: [`ServeError`]. If startup fails, no part of the node is left running.
pub(crate) async fn begin(
    settings: &ServeSettings,
    prepared: Prepared,
) -> Result<Started, ServeError> {
    let Prepared { folder, cookie, world, disk, board } = prepared;
    // A previous run might have generated the admin password, but exited before the node became
    // part of a cluster. The operator has never seen that password, so treat it as new and display
    // it.
    let is_first = !service::has_cluster(&disk)?;
    let password = match disk.database().is_in_memory() {
        true => None,
        false => folder.admin_password(random_bytes)?,
    };
    let password = password.map(|(text, is_new)| (text, is_new || is_first));
    let admin = admin(password.as_ref().map(|(password, _)| password));
    let (own, data, founder) = (settings.clone(), folder.path().to_owned(), admin.id);
    let name = settings.cluster_name.clone();
    let cookie = tokio::task::spawn_blocking(move || cookie_key(&cookie, &name));
    let cookie = cookie.await.map_err(|error| ServeError::Failed(error.to_string()))?;
    let witness = settings.rules.witness;
    let extra = settings.mqtt_options.listeners.iter().map(|listener| listener.address);
    let (stations, station_tls) = (&settings.stations, world.station_tls());
    let settings = Settings {
        gateways: settings.gateways.clone(),
        mqtt: [settings.mqtt].into_iter().chain(extra).collect(),
        connections_max: settings.connections_max,
        stations: service::StationListeners {
            addresses: stations.plain.into_iter().chain(stations.secure).collect(),
            connections_max: stations.connections_max,
        },
        peers: PeerSettings {
            listen: settings.cluster.listen.clone(),
            name: settings.cluster.name.clone(),
            address: settings.cluster.address.clone(),
            cookie,
            bootstrap_mode: settings.cluster.beginning.clone(),
            discovery: board,
            region: settings.region.clone(),
        },
        node: Box::new(move |membership| {
            let config = node_config(own, &data, membership, admin);
            station_tls.iter().for_each(|tls| tls.set_authority(config.vault.authority_secret()));
            config
        }),
        raft: host::raft::Settings { witness, ..host::raft::Settings::default() },
        history: Some(host::history::Settings {
            tables: settings.history.tables,
            free_bytes_min: settings.reserve_bytes.max(LOW_SPACE_BYTES).saturating_mul(2),
        }),
    };
    let handle = service::start(Arc::new(world), Arc::new(disk), settings).await?;
    Ok(Started { node: LocalNode { handle }, folder, password, founder })
}

impl Started {
    /// Waits until the node is ready to serve traffic. The wait also ends if the node is a witness,
    /// or if it has left its cluster. Such nodes never serve traffic.
    pub(crate) async fn ready(self) -> Running {
        let Self { node, folder, password, founder } = self;
        let began = std::time::Instant::now();
        let (mut reported_at, mut pause) = (std::time::Instant::now(), REPORT_EVERY);
        loop {
            let health = Backend::health(&node.handle).await;
            // Two kinds of node never become ready: witnesses, which only vote in Raft, and nodes
            // that have left their cluster. Exit the loop for those nodes too.
            let is_done = |state| matches!(state, NodeState::Left | NodeState::Witness);
            let runs = |health: &Health| health.ready || is_done(health.state);
            if matches!(&health, Ok(health) if runs(health)) {
                break;
            }
            if reported_at.elapsed() >= pause
                && let Ok(Health { reason, .. }) = health
            {
                tracing::warn!(reason, "not ready yet");
                // The node might wait a long time for its peers, so back off exponentially to avoid
                // flooding the log.
                (reported_at, pause) = (std::time::Instant::now(), pause * 2);
            }
            tokio::time::sleep((began.elapsed() / 100).clamp(READY_POLL_MIN, READY_POLL_MAX)).await;
        }
        // Each node generates admin credentials on its first boot, but only one node's credentials
        // become the cluster's admin account. If the admin account came from another node, the
        // password in this node's password file is useless. Delete the file in that case.
        let is_ours = node.handle.knows_user(founder).await;
        if !is_ours && password.as_ref().is_some_and(|(_, new)| *new) {
            folder.forget_password();
        }
        Running {
            handle: node,
            data: folder.path().to_owned(),
            new_password: password.filter(|(_, new)| *new && is_ours).map(|(password, _)| password),
            password_file: folder.password_file(),
        }
    }
}

/// Uses the cluster cookie to derive the pre-shared key for handshakes between nodes. The key
/// derivation is deliberately slow, so that brute-forcing the cookie is expensive. The salt is
/// derived from the cluster name.
pub fn cookie_key(cookie: &str, cluster_name: &str) -> CookieKey {
    let digest = Sha256::digest(cluster_name.as_bytes());
    let mut salt = [0; 16];
    salt.copy_from_slice(&digest[..16]);
    CookieKey::new(host::password::derive(cookie.as_bytes(), &salt))
}
