//! The interface of the replicated log: proposals, the state of the log, and its shutdown.
//!
//! A supervisor task watches openraft. When a full disk has stopped openraft, the supervisor waits
//! for free space and starts openraft again. The process keeps running, and the state machine keeps
//! its state. Any failure other than a full disk is permanent, and its text appears in [`Health`].

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::task::{Context, Poll};

use bytes::Bytes;
use clock::Duration;
use openraft::errors::{ClientWriteError, ForwardToLeader};
use openraft::raft::{ClientWriteResult, FlushPoint};
use openraft::{Raft, RaftMetrics};
use openraft_rt::{AsyncRuntime, Select2, Select3, WatchReceiver, WatchSender};

use super::health::{ConsensusError, Health, ProposeError, Standing};
use super::log::{Fault, LogStore};
use super::machine::Machine;
use super::marks::Marks;
use super::network::{Members, Nobody, PeerNetwork};
use super::serve::Incoming;
use super::settings::{COMMAND_MAX_BYTES, LOW_SPACE_BYTES, Settings};
use super::state_machine::{Shared, StateMachine};
use super::transfer::Transfer;
use crate::disk::Disk;
use crate::message::raft::types::{Payload, Responder, TypeConfig};
use crate::runtime::{OnceRx, WatchRx, WatchTx, once, watched};
use crate::storage::{Batch, Op, StorageError};

/// How often the supervisor checks whether the storage has stopped. The supervisor reacts only at
/// the second check, because openraft itself should report the failure first.
const LOOK_EVERY: Duration = Duration::from_millis(500);

type RaftOf<R, D, M> = Raft<TypeConfig<R>, StateMachine<R, D, M>>;
type Metrics<R> = RaftMetrics<TypeConfig<R>>;

/// The replicated log of this node. All clones of this handle refer to the same log.
///
/// When the last handle is dropped, the tasks of the log end without waiting for unfinished work.
/// Call [`Consensus::shutdown`] to wait for unfinished work.
pub struct Consensus<R: AsyncRuntime, D: Disk, M: Machine> {
    pub(super) inner: Arc<Inner<R, D, M>>,
    end: Arc<End<R>>,
}

/// Stops the supervisor, on request or when the last handle is dropped. The lock allows several
/// threads to share the sender, because the runtime's trait does not guarantee this.
struct End<R: AsyncRuntime>(Mutex<WatchTx<R, bool>>);

impl<R: AsyncRuntime> End<R> {
    fn tell(&self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).send(true).ok();
    }
}

impl<R: AsyncRuntime> Drop for End<R> {
    fn drop(&mut self) {
        self.tell();
    }
}

pub(super) struct Inner<R: AsyncRuntime, D: Disk, M: Machine> {
    pub(super) disk: D,
    machine: M,
    pub(super) settings: Settings,
    pub(super) members: Arc<dyn Members>,
    pub(super) shared: Arc<Shared<R>>,
    /// The snapshot that this node is receiving from the leader.
    incoming: Mutex<Option<Incoming>>,
    /// The running openraft; `None` after the shutdown, and while the disk is full.
    raft: RwLock<Option<RaftOf<R, D, M>>>,
    /// Whether this node was the only voter when openraft last stopped.
    pub(super) was_alone: AtomicBool,
    // The lock allows several threads to share the sender.
    health: Mutex<WatchTx<R, Health>>,
    watch: WatchRx<R, Health>,
}

impl<R: AsyncRuntime, D: Disk, M: Machine> Clone for Consensus<R, D, M> {
    fn clone(&self) -> Self {
        Self { inner: Arc::clone(&self.inner), end: Arc::clone(&self.end) }
    }
}

/// A proposal that is not decided yet: a future that resolves with the reply of the state machine.
///
/// Dropping the future does not withdraw the proposal.
pub struct Pending<R: AsyncRuntime> {
    answer: OnceRx<R, ClientWriteResult<TypeConfig<R>>>,
}

impl<R: AsyncRuntime> Future for Pending<R> {
    type Output = Result<Bytes, ProposeError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.answer).poll(context).map(|answer| match answer {
            Ok(Ok(response)) => Ok(response.data.0),
            Ok(Err(error)) => Err(refusal::<R>(&error)),
            Err(_) => Err(ProposeError::Unknown),
        })
    }
}

fn refusal<R: AsyncRuntime>(error: &ClientWriteError<TypeConfig<R>>) -> ProposeError {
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

impl<R: AsyncRuntime, D: Disk, M: Machine> Consensus<R, D, M> {
    /// Starts the replicated log on a disk and restores the state machine. On an empty disk, this
    /// function founds a cluster of one node. If this node is the only voter, it starts an election
    /// immediately.
    ///
    /// The function returns when the state machine is restored. [`Consensus::health`] shows when
    /// there is a leader. If the disk is full, the function returns immediately with
    /// [`Standing::Full`]. The log starts as soon as there is free space.
    ///
    /// Errors: if the disk cannot be read, or if the state machine refuses the snapshot.
    pub async fn start(disk: D, machine: M, settings: Settings) -> Result<Self, ConsensusError> {
        Self::start_among(Arc::new(Nobody), disk, machine, settings).await
    }

    /// Starts the replicated log of a node in a larger cluster, like [`Consensus::start`].
    pub(crate) async fn start_among(
        members: Arc<dyn Members>,
        disk: D,
        machine: M,
        settings: Settings,
    ) -> Result<Self, ConsensusError> {
        let shared = Arc::new(Shared::load(&disk)?);
        let idle = Health {
            standing: Standing::Running,
            id: settings.raft_id,
            leader: None,
            term: 0,
            last_log: None,
            applied: None,
            snapshot: None,
            receiving: None,
        };
        let (health, watch) = watched::<R, _>(idle);
        let (end, ending) = watched::<R, _>(false);
        let (health, end) = (Mutex::new(health), Arc::new(End(Mutex::new(end))));
        let raft = RwLock::new(None);
        let inner = Inner {
            disk,
            machine,
            settings,
            members,
            shared,
            incoming: Mutex::new(None),
            raft,
            was_alone: AtomicBool::new(false),
            health,
            watch,
        };
        let consensus = Self { inner: Arc::new(inner), end };
        let run = match consensus.inner.launch().await {
            Ok(run) => Some(run),
            Err(ConsensusError::Storage(StorageError::Full)) => {
                consensus.inner.stand(Standing::Full);
                None
            }
            Err(error) => return Err(error),
        };
        drop(R::spawn(supervise(Arc::clone(&consensus.inner), run, ending)));
        Ok(consensus)
    }

    /// Submits a command to the replicated log. Returns when the command is queued, before the log
    /// has decided it.
    ///
    /// Commands of one task are appended in the order of the calls.
    ///
    /// Errors: see [`ProposeError`]. After an error, nothing was written to the log.
    pub async fn submit(&self, command: Bytes) -> Result<Pending<R>, ProposeError> {
        if self.lacks_room() {
            return Err(ProposeError::Full);
        }
        self.submit_despite_full_disks(command).await
    }

    /// Submits a command like [`Consensus::submit`], even if too many disks are full. The command
    /// uses disk space that the nodes keep in reserve.
    pub(crate) async fn submit_despite_full_disks(
        &self,
        command: Bytes,
    ) -> Result<Pending<R>, ProposeError> {
        let (bytes, limit) = (command.len(), COMMAND_MAX_BYTES);
        if bytes > limit {
            return Err(ProposeError::TooLarge { bytes, limit });
        }
        let raft = self.inner.raft().ok_or_else(|| self.refusal())?;
        let (respond, answer) = once::<R, _>();
        raft.client_write_ff(Payload(command), Some(Responder::new(respond)))
            .await
            .map_err(|_| self.refusal())?;
        Ok(Pending { answer })
    }

    /// Submits a command to the replicated log like [`Consensus::submit`], and waits for the reply.
    pub async fn propose(&self, command: Bytes) -> Result<Bytes, ProposeError> {
        self.submit(command).await?.await
    }

    /// Returns the state of the replicated log, as a value that can be watched.
    pub fn health(&self) -> WatchRx<R, Health> {
        self.inner.watch.clone()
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
    /// is on the disk. If a proposal is still undecided, its proposer might never learn the
    /// outcome.
    pub async fn shutdown(&self) {
        let raft = self.inner.take_raft();
        self.end.tell();
        if let Some(raft) = raft {
            raft.shutdown().await.ok();
        }
        // The fsync of this empty batch also covers earlier batches without an fsync.
        self.inner.disk.commit(Batch::new()).await.ok();
        self.inner.stand(Standing::Stopped { text: "shut down".to_string() });
    }

    /// Returns the error for a proposal that the log cannot accept now.
    fn refusal(&self) -> ProposeError {
        match &self.inner.watch.borrow_watched().standing {
            Standing::Stopped { text } => ProposeError::Stopped { text: text.clone() },
            Standing::Full => ProposeError::Full,
            // openraft has just failed, and the supervisor has not reported the reason yet.
            Standing::Running => ProposeError::NoQuorum,
        }
    }
}

type Flushed<R> = Box<dyn Fn() -> Option<FlushPoint<TypeConfig<R>>> + Send + Sync>;

/// One run of openraft, from its start to its end.
struct Run<R: AsyncRuntime> {
    fault: Fault,
    metrics: <R::Watch as openraft_rt::Watch>::Receiver<Metrics<R>>,
    /// Returns how much of the log is on the disk, according to openraft.
    flushed: Flushed<R>,
    marks: Marks<R>,
}

impl<R: AsyncRuntime, D: Disk, M: Machine> Inner<R, D, M> {
    pub(super) fn incoming(&self) -> MutexGuard<'_, Option<Incoming>> {
        self.incoming.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn raft(&self) -> Option<RaftOf<R, D, M>> {
        self.raft.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn take_raft(&self) -> Option<RaftOf<R, D, M>> {
        let raft = self.raft.write().unwrap_or_else(PoisonError::into_inner).take()?;
        let alone = raft.voter_ids().eq([self.settings.raft_id]);
        self.was_alone.store(alone, Ordering::Relaxed);
        Some(raft)
    }

    /// Changes the watched [`Health`]. The closure returns whether it has changed anything.
    fn publish(&self, change: impl FnOnce(&mut Health) -> bool) {
        let health = self.health.lock().unwrap_or_else(PoisonError::into_inner);
        health.send_if_modified(change);
    }

    fn stand(&self, standing: Standing) {
        self.publish(|health| {
            let changed = health.standing != standing;
            if standing != Standing::Running {
                health.leader = None;
            }
            health.standing = standing;
            changed
        });
    }

    /// Starts openraft with the data on the disk.
    async fn launch(&self) -> Result<Run<R>, ConsensusError> {
        self.shared.close_unfinished();
        *self.incoming() = None;
        self.show_incoming(None);
        // An empty batch is a barrier: its commit waits for all batches of earlier runs.
        self.disk.commit(Batch::new()).await?;
        let keep = self.shared.reload(&self.disk)?;
        // Remove the pieces of a snapshot that was never finished.
        let sweep = Batch::new().with(Op::DropSnapshotsExcept { keep: keep.into_iter().collect() });
        self.disk.commit(sweep).await?;
        let fault = Fault::default();
        let growth = Arc::clone(&self.shared.growth);
        let (disk, cache) = (self.disk.clone(), self.settings.cache_bytes);
        let log = LogStore::open(disk.clone(), cache, Arc::clone(&fault), growth)?;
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
        let raft: RaftOf<R, D, M> =
            Raft::new(id, config, network, log, state_machine).await.map_err(|e| refused(&e))?;
        if !raft.is_initialized().await.map_err(|e| refused(&e))? {
            // A node that joins an existing cluster gets its members from the leader. Only founders
            // start with a list of members. All founders have the same list.
            let founders = &self.settings.founders;
            let founders: BTreeMap<u64, ()> = founders.iter().map(|id| (*id, ())).collect();
            if founders.contains_key(&id) {
                raft.initialize(founders).await.map_err(|e| refused(&e))?;
            }
        } else if raft.voter_ids().eq([id]) && self.may_lead() {
            // This node is the only voter, so it need not wait for an election timeout.
            raft.trigger().elect(false).await.map_err(|e| refused(&e))?;
        }
        let (metrics, progress) = (raft.metrics(), raft.watch_log_progress());
        let flushed: Flushed<R> = Box::new(move || progress.get());
        *self.raft.write().unwrap_or_else(PoisonError::into_inner) = Some(raft);
        self.stand(Standing::Running);
        let marks = Marks::new();
        Ok(Run { fault: Arc::clone(&fault), metrics, flushed, marks })
    }

    /// Publishes how much of the leader's snapshot this node has received.
    pub(super) fn show_incoming(&self, transfer: Option<Transfer>) {
        self.publish(|health| {
            let changed = health.receiving != transfer;
            health.receiving = transfer;
            changed
        });
    }

    /// Publishes the state that openraft reports. Returns the text of the failure if openraft has
    /// failed.
    fn observe(&self, run: &mut Run<R>) -> Option<String> {
        let flushed = (run.flushed)();
        let metrics = run.metrics.borrow_and_update();
        self.publish(|health| {
            let now = Health {
                standing: health.standing.clone(),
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

    /// Requests a snapshot when the log has grown by [`Settings::snapshot_bytes`].
    async fn bound_the_log(&self) {
        let growth = &self.shared.growth;
        if growth.load(Ordering::Relaxed) < self.settings.snapshot_bytes {
            return;
        }
        growth.store(0, Ordering::Relaxed);
        if let Some(raft) = self.raft() {
            raft.trigger().snapshot().await.ok();
        }
    }

    /// Waits until a full disk has free space, and starts openraft again.
    ///
    /// * Errors: any failure other than a full disk.
    async fn revive(&self) -> Result<Run<R>, ConsensusError> {
        loop {
            R::sleep(self.settings.full_retry).await;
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

/// The reason why one run of openraft has ended.
enum Ended {
    /// The log was shut down.
    Told,
    /// The disk is full.
    Full,
    /// openraft has failed permanently, for the reason in this text.
    Failed(String),
}

/// Watches openraft until the log is shut down, and starts openraft again after the disk was full.
async fn supervise<R: AsyncRuntime, D: Disk, M: Machine>(
    inner: Arc<Inner<R, D, M>>,
    mut run: Option<Run<R>>,
    mut ending: WatchRx<R, bool>,
) {
    loop {
        let ended = match run.take() {
            Some(run) => watch_over(&*inner, run, &mut ending).await,
            None => match R::select2(ending.changed(), inner.revive()).await {
                Select2::First(_) => Ended::Told,
                Select2::Second(Ok(revived)) => {
                    tracing::info!("there is room again: writes are accepted");
                    run = Some(revived);
                    continue;
                }
                Select2::Second(Err(error)) => Ended::Failed(error.to_string()),
            },
        };
        if let Some(raft) = inner.take_raft() {
            raft.shutdown().await.ok();
        }
        match ended {
            Ended::Told => return,
            Ended::Full => {
                tracing::warn!("disk full: writes are refused until there is room");
                inner.stand(Standing::Full);
            }
            Ended::Failed(text) => {
                tracing::error!(reason = %text, "consensus stopped");
                inner.stand(Standing::Stopped { text });
                return;
            }
        }
    }
}

/// Publishes the state that openraft reports, and limits the size of the log, until this run of
/// openraft ends.
async fn watch_over<R: AsyncRuntime, D: Disk, M: Machine>(
    inner: &Inner<R, D, M>,
    mut run: Run<R>,
    ending: &mut WatchRx<R, bool>,
) -> Ended {
    let mut look = Box::pin(R::sleep(LOOK_EVERY));
    let (mut is_doubtful, mut elects) = (false, false);
    loop {
        inner.allow_election(&mut elects);
        let failed = inner.observe(&mut run);
        if *ending.borrow_watched() {
            return Ended::Told;
        }
        if let Some(text) = failed {
            return match run.fault.get() {
                Some(StorageError::Full) => Ended::Full,
                Some(fault) => Ended::Failed(fault.to_string()),
                None => Ended::Failed(text),
            };
        }
        inner.bound_the_log().await;
        match R::select3(ending.changed(), run.metrics.changed(), look.as_mut()).await {
            Select3::First(_) => return Ended::Told,
            Select3::Second(Ok(())) => {}
            Select3::Second(Err(_)) => return Ended::Failed("ended without a reason".to_string()),
            Select3::Third(()) => {
                // openraft notices a failed write of the log immediately, but not every other disk
                // failure. For example, openraft might overlook a failed write of a snapshot piece.
                let failure = inner.disk.database().stopped();
                if let (true, Some(failure)) = (is_doubtful, failure) {
                    return Ended::Failed(failure.to_string());
                }
                is_doubtful = failure.is_some();
                look = Box::pin(R::sleep(LOOK_EVERY));
            }
        }
    }
}
