//! The interface to the Raft log: submitting proposals, reading the log's status, and shutting the
//! log down.
//!
//! A supervisor task watches openraft. When a full disk stops openraft, the supervisor task waits
//! for free space and then restarts openraft. While openraft restarts, the process keeps running
//! and the state machine keeps its state. Any failure other than a full disk is permanent, and
//! [`Health`] reports the error message.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::task::{Context, Poll};

use bytes::Bytes;
use clock::Duration;
use futures_util::future::BoxFuture;
use openraft::RaftMetrics;
use openraft::errors::{ClientWriteError, ForwardToLeader};
use openraft::raft::{ClientWriteResult, FlushPoint};
use openraft_rt::{Select2, Select3, WatchReceiver, WatchSender};

use super::covered_log;
use super::health::{ConsensusError, Health, ProposeError, RaftStatus};
use super::log::{Fault, LogReader, LogStore};
use super::machine::Machine;
use super::network::{NoPeers, PeerNetwork, Transport};
use super::rpc::Incoming;
use super::settings::{COMMAND_MAX_BYTES, LOW_SPACE_BYTES, Settings};
use super::stall::Stall;
use super::state_machine::{Shared, StateMachine};
use super::transfer::Transfer;
use super::watermarks::Watermarks;
use crate::env::disk::Disk;
use crate::env::runtime::{
    AsyncRuntime as _, OnceRx, Runtime, WatchRx, WatchTx, detach, once, watched,
};
use crate::raft::types::{Payload, Responder, TypeConfig};
use crate::storage::{Batch, Op, StorageError};

/// How often the task that supervises openraft checks for a fatal storage error. The supervising
/// task handles a storage error only after seeing it in two consecutive checks. The delay gives
/// openraft time to report the error first.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

type Raft = openraft::Raft<TypeConfig, StateMachine>;
type Metrics = RaftMetrics<TypeConfig>;

/// The replicated log of this node. All clones of this handle refer to the same log.
///
/// When the last handle is dropped, the log's background tasks exit without waiting for unfinished
/// work. Call [`Consensus::shutdown`] to wait for unfinished work.
#[derive(Clone)]
pub struct Consensus {
    pub(super) inner: Arc<Inner>,
    end: Arc<ShutdownSignal>,
}

/// Signals the task that supervises openraft to exit. The signal is sent on shutdown, or when the
/// last `Consensus` handle is dropped.
struct ShutdownSignal(WatchTx<bool>);

impl ShutdownSignal {
    fn send(&self) {
        self.0.send(true).ok();
    }
}

impl Drop for ShutdownSignal {
    fn drop(&mut self) {
        self.send();
    }
}

pub(super) struct Inner {
    pub(super) disk: Arc<dyn Disk>,
    machine: Arc<dyn Machine>,
    pub(super) settings: Settings,
    pub(super) members: Arc<dyn Transport>,
    pub(super) shared: Arc<Shared>,
    /// The snapshot that this node is receiving from the leader.
    incoming: Mutex<Option<Incoming>>,
    /// The running openraft instance; `None` after shutdown, and while the disk is full.
    raft: RwLock<Option<Raft>>,
    /// The log of the latest openraft instance.
    pub(super) log: Mutex<Option<LogReader>>,
    /// Whether this node was the only voter when openraft last stopped.
    pub(super) was_alone: AtomicBool,
    pub(super) stall: Stall,
    // The lock makes both channels change in one step.
    health: Mutex<[WatchTx<Health>; 2]>,
    watch: WatchRx<Health>,
    leadership: WatchRx<Health>,
}

/// A future for a proposal in flight, which resolves to the state machine's reply.
///
/// Dropping the future does not withdraw the proposal.
pub struct Pending {
    response: OnceRx<ClientWriteResult<TypeConfig>>,
}

impl Future for Pending {
    type Output = Result<Bytes, ProposeError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.response).poll(context).map(|response| match response {
            Ok(Ok(response)) => Ok(response.data.0),
            Ok(Err(error)) => Err(refusal(&error)),
            Err(_) => Err(ProposeError::Unknown),
        })
    }
}

fn refusal(error: &ClientWriteError<TypeConfig>) -> ProposeError {
    match error {
        ClientWriteError::ForwardToLeader(ForwardToLeader { leader_id: Some(leader), .. }) => {
            ProposeError::NotLeader { leader: *leader }
        }
        ClientWriteError::ForwardToLeader(_) => ProposeError::NoQuorum,
        ClientWriteError::LogEntryDiscarded(_)
        | ClientWriteError::ChangeMembershipError(_)
        | ClientWriteError::PreconditionFailed(_) => ProposeError::Unknown,
    }
}

impl Consensus {
    /// Starts the replicated log on a disk and restores the state machine. On an empty disk, this
    /// function creates a cluster of one node. If this node is the only voter, the node starts an
    /// election immediately.
    ///
    /// The function returns when the state machine is restored. To find out when a leader has been
    /// elected, watch [`Consensus::health`]. If the disk is full, the function returns immediately,
    /// and the status is set to [`RaftStatus::Full`]. A background task then starts openraft as
    /// soon as disk space becomes available.
    ///
    /// Errors: if the disk cannot be read, or if the state machine rejects the snapshot.
    pub fn start(
        disk: Arc<dyn Disk>,
        machine: Arc<dyn Machine>,
        settings: Settings,
    ) -> BoxFuture<'static, Result<Self, ConsensusError>> {
        Box::pin(async move { Self::start_among(Arc::new(NoPeers), disk, machine, settings).await })
    }

    /// Starts Raft on a member of a multi-node cluster. In all other respects, this function
    /// behaves like [`Consensus::start`].
    pub(crate) async fn start_among(
        members: Arc<dyn Transport>,
        disk: Arc<dyn Disk>,
        machine: Arc<dyn Machine>,
        settings: Settings,
    ) -> Result<Self, ConsensusError> {
        let shared = Arc::new(Shared::load(&*disk)?);
        let idle = Health {
            status: RaftStatus::Running,
            id: settings.raft_id,
            leader: None,
            term: 0,
            last_log: None,
            applied: None,
            snapshot: None,
            receiving: None,
        };
        let [(health, watch), (leads, leadership)] = [idle.clone(), idle].map(watched);
        let (end, ending) = watched(false);
        let (health, end) = (Mutex::new([health, leads]), Arc::new(ShutdownSignal(end)));
        let raft = RwLock::new(None);
        let inner = Inner {
            disk,
            machine,
            settings,
            members,
            shared,
            incoming: Mutex::new(None),
            raft,
            log: Mutex::default(),
            was_alone: AtomicBool::new(false),
            stall: Stall::default(),
            health,
            watch,
            leadership,
        };
        let consensus = Self { inner: Arc::new(inner), end };
        let run = match consensus.inner.launch().await {
            Ok(run) => Some(run),
            Err(ConsensusError::Storage(StorageError::Full)) => {
                consensus.inner.set_status(RaftStatus::Full);
                None
            }
            Err(error) => return Err(error),
        };
        detach(supervise(Arc::clone(&consensus.inner), run, ending));
        Ok(consensus)
    }

    /// Submits a command to the replicated log. The function returns as soon as the command is
    /// queued, and does not wait for the commit.
    ///
    /// Commands submitted by the same task are appended to the log in the order of submission.
    ///
    /// Errors: see [`ProposeError`]. If this function returns an error, nothing was written to the
    /// log.
    pub async fn submit(&self, command: Bytes) -> Result<Pending, ProposeError> {
        if self.lacks_disk_space() {
            return Err(ProposeError::Full);
        }
        self.submit_despite_full_disks(command).await
    }

    /// Like [`Consensus::submit`], but accepts the command even while the cluster rejects writes
    /// for lack of disk space. The cluster starts rejecting writes before the disks are completely
    /// full. Some disk space therefore remains in reserve, and commands submitted through this
    /// method can use it.
    pub(crate) async fn submit_despite_full_disks(
        &self,
        command: Bytes,
    ) -> Result<Pending, ProposeError> {
        let (bytes, limit) = (command.len(), COMMAND_MAX_BYTES);
        if bytes > limit {
            return Err(ProposeError::TooLarge { bytes, limit });
        }
        let raft = self.inner.raft().ok_or_else(|| self.refusal())?;
        let (respond, response) = once();
        raft.client_write_ff(Payload(command), Some(Responder::new(respond)))
            .await
            .map_err(|_| self.refusal())?;
        Ok(Pending { response })
    }

    /// Submits a command to the replicated log like [`Consensus::submit`], and waits for the reply.
    pub async fn propose(&self, command: Bytes) -> Result<Bytes, ProposeError> {
        self.submit(command).await?.await
    }

    /// Returns a watch channel that reports the state of the replicated log.
    pub fn health(&self) -> WatchRx<Health> {
        self.inner.watch.clone()
    }

    /// Like [`Self::health`], but wakes only when status, leader or term change, not at each entry.
    pub(crate) fn leadership(&self) -> WatchRx<Health> {
        self.inner.leadership.clone()
    }

    /// Returns the current state of the replicated log.
    pub fn status(&self) -> Health {
        self.inner.watch.borrow_watched().clone()
    }

    /// Requests a snapshot, which is written in the background.
    pub async fn snapshot(&self) {
        if let Some(raft) = self.inner.raft()
            && raft.trigger().snapshot().await.is_err()
        {
            tracing::debug!("no snapshot: consensus has stopped");
        }
    }

    /// Stops the replicated log. When this function returns, everything that the log has accepted
    /// is on the disk. If a proposal is still in flight at shutdown, the proposer might never learn
    /// the outcome.
    pub async fn shutdown(&self) {
        let raft = self.inner.take_raft();
        self.end.send();
        if let Some(raft) = raft {
            raft.shutdown().await.ok();
        }
        // Committing an empty batch forces an fsync, which also flushes earlier batches that were
        // written without an fsync.
        self.inner.disk.commit(Batch::new()).await.ok();
        self.inner.set_status(RaftStatus::Stopped { text: "shut down".to_string() });
    }

    /// Returns the error for a proposal that the log cannot accept now.
    fn refusal(&self) -> ProposeError {
        match &self.inner.watch.borrow_watched().status {
            RaftStatus::Stopped { text } => ProposeError::Stopped { text: text.clone() },
            RaftStatus::Full => ProposeError::Full,
            // openraft has just failed, and the supervisor has not reported the reason yet.
            RaftStatus::Running => ProposeError::NoQuorum,
        }
    }
}

type Flushed = Box<dyn Fn() -> Option<FlushPoint<TypeConfig>> + Send + Sync>;

/// One openraft instance, from its startup until it stops or fails.
struct Run {
    fault: Fault,
    metrics: WatchRx<Metrics>,
    /// Returns how much of the log is on the disk, according to openraft.
    flushed: Flushed,
    marks: Watermarks,
}

impl Inner {
    pub(super) fn incoming(&self) -> MutexGuard<'_, Option<Incoming>> {
        self.incoming.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn raft(&self) -> Option<Raft> {
        self.raft.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn take_raft(&self) -> Option<Raft> {
        let raft = self.raft.write().unwrap_or_else(PoisonError::into_inner).take()?;
        let alone = raft.voter_ids().eq([self.settings.raft_id]);
        self.was_alone.store(alone, Ordering::Relaxed);
        Some(raft)
    }

    /// Updates the [`Health`] value that watchers see. The closure returns whether it has changed
    /// anything.
    fn publish(&self, change: impl FnOnce(&mut Health) -> bool) {
        let [health, leadership] = &*self.health.lock().unwrap_or_else(PoisonError::into_inner);
        if health.send_if_modified(change) {
            let now = self.watch.borrow_watched().clone();
            leadership.send_if_modified(|old| {
                let old = core::mem::replace(old, now.clone());
                (old.status, old.leader, old.term) != (now.status, now.leader, now.term)
            });
        }
    }

    fn set_status(&self, status: RaftStatus) {
        self.publish(|health| {
            let changed = health.status != status;
            if status != RaftStatus::Running {
                health.leader = None;
            }
            health.status = status;
            changed
        });
    }

    /// Starts openraft with the data on the disk.
    async fn launch(&self) -> Result<Run, ConsensusError> {
        self.shared.close_unfinished();
        *self.incoming() = None;
        self.show_incoming(None);
        // The previous openraft instance might have left writes in flight, so wait for those writes
        // to complete. Committing an empty batch acts as a barrier, because a commit waits for all
        // earlier batches.
        self.disk.commit(Batch::new()).await?;
        let keep = self.shared.reload(&*self.disk)?;
        // Remove the chunks of any incomplete snapshot.
        let sweep = Batch::new().with(Op::DropSnapshotsExcept { keep: keep.into_iter().collect() });
        self.disk.commit(sweep).await?;
        if let Some(through) = self.shared.current().and_then(|it| it.meta.last_log_id) {
            covered_log::purge_if_damaged(&*self.disk, through).await?;
        }
        let fault = Fault::default();
        let growth = Arc::clone(&self.shared.growth);
        let (disk, cache) = (self.disk.clone(), self.settings.cache_bytes);
        let log = LogStore::open(disk.clone(), cache, Arc::clone(&fault), growth)?;
        *self.log.lock().unwrap_or_else(PoisonError::into_inner) = Some(log.reader());
        let run = self.shared.take_over().await;
        let mut state_machine = StateMachine {
            shared: Arc::clone(&self.shared),
            machine: self.machine.clone(),
            disk,
            fault: Arc::clone(&fault),
            run,
        };
        let refused = |error: &dyn core::fmt::Display| match fault.get() {
            Some(fault) => ConsensusError::Storage(fault.clone()),
            None => ConsensusError::Raft { text: error.to_string() },
        };
        let id = self.settings.raft_id;
        let config = self.settings.config().map_err(|e| refused(&e))?;
        state_machine.cover_gap(log.last()).await.map_err(|e| refused(&e))?;
        let network = PeerNetwork::new(Arc::clone(&self.members), self.shared.pins.clone());
        let raft: Raft =
            Raft::new(id, config, network, log, state_machine).await.map_err(|e| refused(&e))?;
        if !raft.is_initialized().await.map_err(|e| refused(&e))? {
            // A node that joins an existing cluster receives the member list from the leader. Only
            // the initial voters of a new cluster initialise Raft with a member list. All
            // initial voters use the same member list.
            let initial_voters = &self.settings.initial_voters;
            let initial_voters: BTreeMap<u64, ()> =
                initial_voters.iter().map(|id| (*id, ())).collect();
            if initial_voters.contains_key(&id) {
                raft.initialize(initial_voters).await.map_err(|e| refused(&e))?;
            }
        } else if raft.voter_ids().eq([id]) && self.may_lead() {
            // This node is the only voter, so it need not wait for an election timeout.
            raft.trigger().elect(false).await.map_err(|e| refused(&e))?;
        }
        let (metrics, progress) = (raft.metrics(), raft.watch_log_progress());
        let flushed: Flushed = Box::new(move || progress.get());
        *self.raft.write().unwrap_or_else(PoisonError::into_inner) = Some(raft);
        self.set_status(RaftStatus::Running);
        let marks = Watermarks::new();
        Ok(Run { fault: Arc::clone(&fault), metrics, flushed, marks })
    }

    /// Updates `Health` with the progress of the snapshot that this node is receiving from the
    /// leader.
    pub(super) fn show_incoming(&self, transfer: Option<Transfer>) {
        self.publish(|health| {
            let changed = health.receiving != transfer;
            health.receiving = transfer;
            changed
        });
    }

    /// Copies openraft's latest metrics into `Health`. Returns the error message if openraft has
    /// failed.
    fn observe(&self, run: &mut Run) -> Option<String> {
        let flushed = (run.flushed)();
        let metrics = run.metrics.borrow_and_update();
        self.publish(|health| {
            let now = Health {
                status: health.status.clone(),
                id: health.id,
                leader: metrics.current_leader,
                term: metrics.current_term,
                last_log: metrics.last_log_index,
                applied: metrics.last_applied.map(|id| id.index()),
                snapshot: metrics.snapshot.map(|id| id.index()),
                receiving: health.receiving,
            };
            let changed = *health != now;
            *health = now;
            changed
        });
        let failed = metrics.running_state.as_ref().err().map(ToString::to_string);
        failed.or_else(|| run.marks.rise(&metrics, flushed).err())
    }

    /// Stops openraft's 50 ticks a second while this node leads and has no other member. A tick
    /// only starts elections and heartbeats.
    fn tick_if_needed(&self, run: &Run, ticks: &mut bool) {
        let metrics = run.metrics.borrow_watched();
        let has_others = metrics.membership_config.nodes().any(|(id, _)| *id != metrics.id);
        let is_needed = has_others || !metrics.state.is_leader();
        drop(metrics);
        if is_needed != *ticks
            && let Some(raft) = self.raft()
        {
            raft.runtime_config().tick(is_needed);
            *ticks = is_needed;
        }
    }

    /// Requests a snapshot when the log has grown by [`Settings::snapshot_bytes`].
    async fn bound_the_log(&self) {
        if self.shared.take_growth(self.settings.snapshot_bytes)
            && let Some(raft) = self.raft()
        {
            raft.trigger().snapshot().await.ok();
        }
    }

    /// Restarts openraft after the disk has run out of space. The function first waits until enough
    /// space has been freed.
    ///
    /// * Errors: any failure other than a full disk.
    async fn restart(&self) -> Result<Run, ConsensusError> {
        loop {
            Runtime::sleep(self.settings.full_retry).await;
            if self.disk.free_bytes().is_some_and(|free| free < LOW_SPACE_BYTES) {
                continue;
            }
            match self.launch().await {
                Err(ConsensusError::Storage(StorageError::Full)) => {
                    if let Some(raft) = self.take_raft() {
                        raft.shutdown().await.ok();
                    }
                }
                other => return other,
            }
        }
    }
}

/// The reason why an openraft instance has stopped.
enum RaftExit {
    /// The log was shut down.
    Shutdown,
    /// The disk is full.
    Full,
    /// openraft has failed permanently, with this error message.
    Failed(String),
}

/// Supervises openraft until shutdown. If the disk runs out of space, this task restarts openraft
/// after space has been freed.
async fn supervise(inner: Arc<Inner>, mut run: Option<Run>, mut ending: WatchRx<bool>) {
    loop {
        let ended = match run.take() {
            Some(run) => monitor(&inner, run, &mut ending).await,
            None => match Runtime::select2(ending.changed(), inner.restart()).await {
                Select2::First(_) => RaftExit::Shutdown,
                Select2::Second(Ok(revived)) => {
                    tracing::info!("there is room again: writes are accepted");
                    run = Some(revived);
                    continue;
                }
                Select2::Second(Err(error)) => RaftExit::Failed(error.to_string()),
            },
        };
        if let Some(raft) = inner.take_raft() {
            raft.shutdown().await.ok();
        }
        match ended {
            RaftExit::Shutdown => return,
            RaftExit::Full => {
                tracing::warn!("disk full: writes are refused until there is room");
                inner.set_status(RaftStatus::Full);
            }
            RaftExit::Failed(text) => {
                tracing::error!(reason = %text, "consensus stopped");
                inner.set_status(RaftStatus::Stopped { text });
                return;
            }
        }
    }
}

/// Monitors an openraft instance until it stops. Meanwhile, this function keeps `Health` up to date
/// and limits the size of the Raft log.
async fn monitor(inner: &Inner, mut run: Run, ending: &mut WatchRx<bool>) -> RaftExit {
    let mut next_check = Box::pin(Runtime::sleep(CHECK_INTERVAL));
    let (mut is_maybe_stale, mut elects, mut ticks) = (false, false, true);
    loop {
        inner.allow_election(&mut elects);
        let failed = inner.observe(&mut run);
        inner.tick_if_needed(&run, &mut ticks);
        if *ending.borrow_watched() {
            return RaftExit::Shutdown;
        }
        if let Some(text) = failed {
            return match run.fault.get() {
                Some(StorageError::Full) => RaftExit::Full,
                Some(fault) => RaftExit::Failed(fault.to_string()),
                None => RaftExit::Failed(text),
            };
        }
        inner.bound_the_log().await;
        match Runtime::select3(ending.changed(), run.metrics.changed(), next_check.as_mut()).await {
            Select3::First(_) => return RaftExit::Shutdown,
            Select3::Second(Ok(())) => {}
            Select3::Second(Err(_)) => {
                return RaftExit::Failed("ended without a reason".to_string());
            }
            Select3::Third(()) => {
                // openraft notices a failed log write immediately, but can miss other disk
                // failures. For example, openraft might not notice that writing a snapshot chunk
                // has failed.
                let failure = inner.disk.database().stopped();
                if let (true, Some(failure)) = (is_maybe_stale, failure) {
                    return RaftExit::Failed(failure.to_string());
                }
                is_maybe_stale = failure.is_some();
                next_check = Box::pin(Runtime::sleep(CHECK_INTERVAL));
            }
        }
    }
}
