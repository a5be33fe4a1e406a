//! Runs this process's node, and restarts the node when it joins or leaves a cluster.
//!
//! A node that joins another cluster or leaves its current cluster restarts with empty storage. The
//! HTTP listeners and the Unix socket stay open while the node restarts. If other members remove
//! the node from the cluster, the node does not restart and the process exits.

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, LocalBoxFuture, join};
use host::env::disk::Disk as _;
use host::service::{self, StartError, StopReason};
use reports::{DiscoveryInfo, Health, NodeState};
use secrets::Secret;
use settings::ServeSettings;

use crate::backup::history::take_waiting;
use crate::backup::schedule;
use crate::backup::take::{BackupOptions, Chunks, Contents, take};
use crate::bootstrap_status::{log_waiting, why_starting, why_waiting};
use crate::data_folder::DataFolder;
use crate::discovery;
use crate::local_node::LocalNode;
use crate::shared::Shared;
use crate::start::{self, Prepared, Running, ServeError, Started};
use crate::world::{RealWorld, WaitReason};

/// Follows the nodes that a [`Supervisor`] runs.
pub trait Observer {
    /// Called when a node begins to take calls, and with `None` when it has stopped.
    fn node_changed(&self, node: Option<&LocalNode>);

    /// Called when that node is ready. The future is dropped when the node stops.
    fn node_ready(&self, running: Running) -> LocalBoxFuture<'_, Infallible>;
}

/// Manages the lifecycle of the node that runs in this process. A process can run several node
/// instances one after another, but never two at the same time.
#[derive(Clone)]
pub struct Supervisor {
    settings: Arc<ServeSettings>,
    current: Arc<Mutex<Option<LocalNode>>>,
    /// The reason why the node is not yet participating in its cluster.
    reason: Arc<Mutex<WaitReason>>,
    shared: Shared,
}

impl Supervisor {
    /// Takes the settings, but neither opens the data folder nor starts a node.
    pub fn new(settings: ServeSettings) -> Self {
        let shared = Shared::new(&settings);
        Self {
            settings: Arc::new(settings),
            current: Arc::default(),
            reason: Arc::default(),
            shared,
        }
    }

    /// Opens the data folder and its storage, and locks the storage against other processes.
    ///
    /// * Errors: [`ServeError`].
    pub fn prepare(&self) -> Result<Prepared, ServeError> {
        start::prepare(&self.settings, &self.shared)
    }

    fn current(&self) -> Option<LocalNode> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn become_current(&self, handle: Option<LocalNode>) {
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = handle;
    }

    fn reason(&self) -> WaitReason {
        self.reason.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the health of this process while no node runs.
    pub fn health_without_node(&self) -> Health {
        let mode = &self.settings.cluster.beginning;
        let reason = Some(self.reason().text()).filter(|why| !why.is_empty());
        let reason = reason.or_else(|| why_waiting(mode, &self.shared.board));
        let reason = reason.unwrap_or_else(|| why_starting(mode).to_owned());
        Health { state: NodeState::Forming, reason, ..Health::default() }
    }

    /// Returns what discovery has found.
    pub fn discovery(&self) -> DiscoveryInfo {
        self.shared.board.info()
    }

    /// Returns whether the node does not start because its data may be an old copy.
    pub fn is_held_back(&self) -> bool {
        !self.reason().text().is_empty()
    }

    /// Lets a node that is held back go on alone.
    pub fn recover(&self, end_sessions: bool) {
        self.reason().recover(end_sessions);
    }

    /// Starts a backup. Returns `None` if no node is running.
    pub fn back_up(
        &self,
        passphrase: Secret,
        contents: Contents,
    ) -> BoxFuture<'static, Option<Chunks>> {
        let supervisor = self.clone();
        async move { supervisor.start_backup(passphrase, contents).await }.boxed()
    }

    async fn start_backup(&self, passphrase: Secret, contents: Contents) -> Option<Chunks> {
        let ServeSettings { cluster, cluster_name, region, .. } = &*self.settings;
        let cookie = crate::cookies::of_running_node(&self.folder().ok()?, cluster).ok()?;
        let handle = self.current()?.handle;
        let frozen = handle.backup_source().await?;
        let options = BackupOptions {
            passphrase,
            without_events: !contents.events,
            history: contents.history.then(|| handle.history().clone()),
            cookie,
            cluster_name: cluster_name.clone(),
            node: cluster.name.clone(),
            region: region.clone(),
        };
        Some(take(frozen, options))
    }

    /// Runs the node, restarting it as needed, until the node fails or is removed from its cluster.
    ///
    /// * Returns the folder to which the removed node's data was moved.
    /// * Errors: the reason why the node cannot continue.
    pub fn run<'a>(
        &'a self,
        prepared: Prepared,
        observer: &'a dyn Observer,
    ) -> LocalBoxFuture<'a, Result<PathBuf, ServeError>> {
        self.supervise(prepared, observer).boxed_local()
    }

    async fn supervise(
        &self,
        mut prepared: Prepared,
        observer: &dyn Observer,
    ) -> Result<PathBuf, ServeError> {
        // The discovery task is aborted when this function returns, because dropping a `JoinSet`
        // aborts its tasks.
        let mut tasks = tokio::task::JoinSet::new();
        let (cluster, board) = (&self.settings.cluster, &self.shared.board);
        if let Some(provider) = &cluster.discovery.provider {
            tasks.spawn(discovery::run(provider.clone(), board.clone()));
        }
        loop {
            let disk = prepared.disk().clone();
            *self.reason.lock().unwrap_or_else(PoisonError::into_inner) = prepared.reason();
            let begun = tokio::select! {
                biased;
                begun = start::begin(&self.settings, prepared) => begun,
                never = log_waiting(&cluster.beginning, board) => match never {},
            };
            let ended = match begun {
                Ok(begun) => {
                    let has_room = !self.settings.rules.witness && !disk.database().is_in_memory();
                    self.serve(begun, observer, has_room).await
                }
                Err(ServeError::Start(StartError::Ended(ended))) => ended,
                Err(error) => return Err(error),
            };
            if matches!(ended, StopReason::Rejoin | StopReason::Removed) {
                let world = RealWorld::new(self.folder()?, self.settings.cluster.family);
                service::export_uplinks(&world, &disk).map_err(StartError::Bootstrap)?;
            }
            // Close the storage explicitly. A background task of the stopped node might still hold
            // a handle to the storage, so dropping `disk` is not enough. The restarted node will
            // open its own handle to the storage.
            tokio::task::spawn_blocking(move || disk.close()).await.ok();
            match ended {
                StopReason::Failed(text) => return Err(ServeError::Failed(text)),
                StopReason::Rejoin => drop(self.folder()?.set_aside("pre-join")?),
                // The node restarts with its existing storage.
                StopReason::Again | StopReason::Recover | StopReason::Merge => {}
                StopReason::Removed => {
                    if let Some(aside) = self.set_aside()? {
                        return Ok(aside);
                    }
                }
            }
            prepared = self.prepare()?;
        }
    }

    /// Runs a node until it stops, and returns the reason why it stopped.
    async fn serve(
        &self,
        begun: Started,
        observer: &dyn Observer,
        writes_backups: bool,
    ) -> StopReason {
        let node = begun.node.clone();
        let handle = node.handle.clone();
        self.become_current(Some(node.clone()));
        observer.node_changed(Some(&node));
        let serving = async {
            let running = begun.ready().await;
            let advice = async {
                if handle.voter_places().await == Some(2) {
                    tracing::info!("{}", cluster::join::TWO_VOTERS);
                }
            };
            join(observer.node_ready(running), advice).await
        };
        let serving = join(take_waiting(&handle, &self.settings.data), serving);
        let (backups, name) = (&self.shared.backups, &self.settings.cluster.name);
        let ended = tokio::select! {
            biased;
            ended = handle.ended() => ended,
            never = schedule::run(self, &handle, backups, name), if writes_backups => {
                match never {}
            }
            ((), (never, ())) = serving => match never {},
        };
        handle.store_audit_notes().await;
        handle.stop().await;
        self.become_current(None);
        observer.node_changed(None);
        ended
    }

    fn folder(&self) -> Result<DataFolder, ServeError> {
        Ok(DataFolder::open(&self.settings.data)?)
    }

    /// Archives the data of a node that is no longer a member of its cluster.
    ///
    /// * The return value tells the caller whether to exit. `Some(path)` means that the node was
    ///   removed from the cluster and the process must exit. `path` is the folder to which the
    ///   node's data was moved. `None` means that the node left voluntarily (`tern cluster leave`),
    ///   and the process continues as a standalone node.
    fn set_aside(&self) -> Result<Option<PathBuf>, ServeError> {
        let folder = self.folder()?;
        let world = RealWorld::new(self.folder()?, self.settings.cluster.family);
        let noted = service::note_removal(&world);
        let goes_on = noted.map_err(|error| ServeError::Start(error.into()))?;
        let aside = folder.set_aside("removed")?;
        tracing::info!(to = %aside.display(), "the data of the former cluster is set aside");
        Ok((!goes_on).then_some(aside))
    }

    /// Prepares the node for a graceful shutdown (see [`service::Handle::drain`]). Does nothing if
    /// no node is running.
    pub fn drain(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if let Some(node) = self.current() {
                node.handle.drain().await;
            }
        })
    }

    /// Stops this process's node if it is running.
    pub fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if let Some(node) = self.current() {
                node.handle.store_audit_notes().await;
                node.stop().await;
            }
        })
    }
}
