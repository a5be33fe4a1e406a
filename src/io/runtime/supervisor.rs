//! Runs this process's node, and restarts the node when it joins or leaves a cluster.
//!
//! A node that joins another cluster or leaves its current cluster restarts with empty storage. The
//! HTTP listeners and the Unix socket stay open while the node restarts. If other members remove
//! the node from the cluster, the node does not restart and the process exits.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use api::wire::{Health, MembershipResponse, NodeState};
use api::{ApiError, Credentials, Operation, Outcome, Process, Unavailable, ops};
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, LocalBoxFuture, join};
use host::env::disk::Disk as _;
use host::service::{self, StartError, StopReason};
use reports::metrics::catalog::READY;
use secrets::Secret;

use crate::backup::history::take_waiting;
use crate::backup::schedule;
use crate::backup::take::{BackupOptions, Chunks, take};
use crate::bootstrap_status::{log_waiting, why_starting, why_waiting};
use crate::config::ServeSettings;
use crate::data_folder::DataFolder;
use crate::last_seen::LastSeen;
use crate::local_node::LocalNode;
use crate::start::{self, Prepared, Running, ServeError, Started};
use crate::world::{RealWorld, WaitReason};

/// During shutdown, the server queries the node for each gateway's last-seen time. This is the
/// timeout for that query.
const NOTE_MAX: Duration = Duration::from_secs(1);

type OnReady<'a> = dyn Fn(Running) -> LocalBoxFuture<'a, ()> + 'a;

/// Manages the lifecycle of the node that runs in this process. A process can run several node
/// instances one after another, but never two at the same time.
#[derive(Clone)]
pub struct Supervisor {
    settings: Arc<ServeSettings>,
    current: Arc<Mutex<Option<LocalNode>>>,
    /// The reason why the node is not yet participating in its cluster.
    reason: Arc<Mutex<WaitReason>>,
    seen: Arc<LastSeen>,
    process: Arc<dyn Process>,
}

impl Supervisor {
    /// Prepares to run a node with `settings`, but does not start the node yet.
    pub fn new(settings: ServeSettings, process: Arc<dyn Process>) -> Self {
        let seen = Arc::new(LastSeen::read(&settings.data));
        let (current, reason) = (Arc::default(), Arc::default());
        Self { settings: Arc::new(settings), current, reason, seen, process }
    }

    fn current(&self) -> Option<LocalNode> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn become_current(&self, handle: Option<LocalNode>) {
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = handle;
    }

    /// Forwards an API call to whichever node instance is currently running. While no node is
    /// running, most API calls fail with an "unavailable" error.
    pub fn call(
        &self,
        credentials: Credentials,
        operation: Operation,
    ) -> BoxFuture<'static, Result<Outcome, ApiError>> {
        let (supervisor, current) = (self.clone(), self.current());
        let calling = async move {
            let Some(handle) = current else {
                return supervisor.without_node(&credentials, &operation);
            };
            let result = handle.call(credentials, operation).await;
            result.map(|outcome| supervisor.seen.complete(outcome))
        };
        calling.boxed()
    }

    /// Responds to an API call while no node is running.
    fn without_node(
        &self,
        credentials: &Credentials,
        operation: &Operation,
    ) -> Result<Outcome, ApiError> {
        let reason = self.reason.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let (waits, board) = (reason.text(), &self.settings.cluster.discovery.board);
        if matches!(operation, Operation::GetHealth(_)) {
            let state = NodeState::Forming;
            let usual = || {
                let why = why_waiting(&self.settings.cluster);
                why.unwrap_or_else(|| why_starting(&self.settings.cluster.beginning).to_owned())
            };
            let reason = Some(waits).filter(|why| !why.is_empty()).unwrap_or_else(usual);
            return Ok(Outcome::Health(Health { state, reason, ..Health::default() }));
        }
        if matches!(operation, Operation::GetMetrics(_)) {
            return Ok(Outcome::Metrics(vec![READY.single(0.0)]));
        }
        let is_held_back = !waits.is_empty();
        // The node has not finished booting, so it cannot verify tokens yet. Only an operator on
        // the local Unix socket is allowed to read the discovery status or to request a recovery.
        if let (Operation::GetDiscovery(_), Credentials::Local) = (operation, credentials) {
            return Ok(Outcome::Discovery(Box::new(board.info())));
        }
        if let (
            Operation::RecoverCluster(ops::RecoverCluster { end_sessions }),
            Credentials::Local,
            true,
        ) = (operation, credentials, is_held_back)
        {
            reason.recover(*end_sessions);
            let message = "This node goes on alone, unless a node with more data answers.";
            return Ok(Outcome::Membership(MembershipResponse {
                state: "underway".to_owned(),
                message: message.to_owned(),
                node: self.settings.cluster.name.clone(),
                warning: String::new(),
            }));
        }
        let why = if is_held_back { Unavailable::Copied } else { Unavailable::Bootstrapping };
        Err(ApiError::Unavailable(why))
    }

    /// Starts a backup. Returns `None` if no node is running.
    pub fn back_up(
        &self,
        passphrase: Secret,
        without: ops::Omissions,
    ) -> BoxFuture<'static, Option<Chunks>> {
        let supervisor = self.clone();
        async move { supervisor.start_backup(passphrase, without).await }.boxed()
    }

    async fn start_backup(&self, passphrase: Secret, without: ops::Omissions) -> Option<Chunks> {
        let ServeSettings { cluster, cluster_name, region, .. } = &*self.settings;
        let cookie = crate::cookies::of_running_node(&self.folder().ok()?, cluster).ok()?;
        let handle = self.current()?.handle;
        let frozen = handle.backup_source().await?;
        let options = BackupOptions {
            passphrase,
            without_events: without.events,
            history: (!without.history).then(|| handle.history().clone()),
            cookie,
            cluster_name: cluster_name.clone(),
            node: cluster.name.clone(),
            region: region.clone(),
        };
        Some(take(frozen, options))
    }

    /// Runs the node, restarting it as needed, until the node fails or is removed from its cluster.
    ///
    /// * `ready`: a callback that is called each time the node becomes ready.
    /// * Returns the folder to which the removed node's data was moved.
    /// * Errors: the reason why the node cannot continue.
    pub fn run<'a>(
        &'a self,
        prepared: Prepared,
        ready: &'a OnReady<'a>,
    ) -> LocalBoxFuture<'a, Result<PathBuf, ServeError>> {
        self.supervise(prepared, ready).boxed_local()
    }

    async fn supervise(
        &self,
        mut prepared: Prepared,
        ready: &OnReady<'_>,
    ) -> Result<PathBuf, ServeError> {
        // The discovery task is aborted when this function returns, because dropping a `JoinSet`
        // aborts its tasks.
        let mut tasks = tokio::task::JoinSet::new();
        tasks.spawn(self.settings.cluster.discovery.clone().run());
        loop {
            let disk = prepared.disk().clone();
            *self.reason.lock().unwrap_or_else(PoisonError::into_inner) = prepared.reason();
            let process = Some(Arc::clone(&self.process));
            let begun = tokio::select! {
                biased;
                begun = start::begin(&self.settings, prepared, process) => begun,
                never = log_waiting(&self.settings.cluster) => match never {},
            };
            let ended = match begun {
                Ok(begun) => {
                    let has_room = !self.settings.rules.witness && !disk.database().is_in_memory();
                    self.serve(begun, ready, has_room).await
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
            prepared = start::prepare(&self.settings)?;
        }
    }

    /// Runs a node until it stops, and returns the reason why it stopped.
    async fn serve(&self, begun: Started, ready: &OnReady<'_>, writes_backups: bool) -> StopReason {
        let node = begun.node.clone();
        let handle = node.handle.clone();
        self.become_current(Some(node.clone()));
        let serving = async {
            ready(begun.ready().await).await;
            if handle.voter_places().await == Some(2) {
                tracing::info!("{}", cluster::join::TWO_VOTERS);
            }
            self.seen.save_periodically(&node).await;
        };
        let serving = join(take_waiting(&handle, &self.settings.data), serving);
        let ServeSettings { backups, cluster, .. } = &*self.settings;
        let ended = tokio::select! {
            biased;
            ended = handle.ended() => ended,
            never = schedule::run(self, &handle, backups, &cluster.name), if writes_backups => {
                match never {}
            }
            ((), ()) = serving => StopReason::Failed("the node serves no more".to_owned()),
        };
        handle.store_audit_notes().await;
        handle.stop().await;
        self.become_current(None);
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
        Ok(Some(aside).filter(|_| !goes_on))
    }

    /// Prepares the node for a graceful shutdown (see [`service::Handle::drain`]). Does nothing if
    /// no node is running.
    pub fn drain(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if let Some(node) = self.current() {
                node.handle.drain().await;
                // Use a timeout, because a node without a quorum might never respond.
                let _ = tokio::time::timeout(NOTE_MAX, self.seen.note(&node)).await;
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
