//! Implements openraft's state machine trait by passing log entries to the [`Machine`] and storing
//! the results.
//!
//! The replicated state is held in memory. The disk holds the latest snapshot, plus all log entries
//! that follow the snapshot. The event records are written without an extra fsync, because
//! replaying the Raft log recreates them. The next fsync makes the events durable. That
//! fsync always happens before the corresponding Raft log entries are purged.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use clock::Duration;
use futures_util::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine, Snapshot};
use openraft::type_config::alias::SnapshotOf;
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use openraft_rt::{Instant as _, Mutex as _};

use super::log::{Fault, OrderError};
use super::machine::{Chunks, Machine, MachineError};
use super::settings::{APPLY_ENTRIES, LOW_SPACE_BYTES};
use super::snapshot::StoredSnapshot;
use super::snapshot_pace::Pace;
use super::transfer::{Pin, Pins};
use crate::env::disk::Disk;
use crate::env::runtime::{AsyncMutex, AsyncRuntime as _, Moment, Runtime};
use crate::event_loop::message::{Content, Entry};
use crate::raft::codec::{SnapshotRecord, decode_snapshot, encode_snapshot};
use crate::raft::types::{LogId, Members, Payload, RaftEntry, SnapshotMeta, TypeConfig};
use crate::storage::{Batch, Meta, Op, StorageError};

/// A node postpones new snapshots while it is sending a snapshot to a follower, but for no longer
/// than this.
const DEFER_MAX: Duration = Duration::from_secs(600);
/// A snapshot is at most so many times as large as the log entries that make the next one due. This
/// bounds the bytes that are written for each change, however large the state is.
const SNAPSHOT_PER_LOG_MAX: u64 = 4;
/// Above this size, the number of log entries alone makes no snapshot due. Such a snapshot is also
/// deleted in steps of this size, because commits wait for each step.
pub(super) const LARGE_BYTES: u64 = 4 << 20;

/// State machine data that outlives an in-process restart of openraft.
pub(crate) struct Shared {
    applied: AsyncMutex<Applied>,
    current: Mutex<Option<SnapshotRecord>>,
    generation: AtomicU64,
    /// Snapshots with an id (`generation`) up to this value were begun before openraft last
    /// restarted. A snapshot that was still unfinished at the restart must never become the current
    /// snapshot.
    closed: AtomicU64,
    /// Protects a snapshot's chunks from deletion while the snapshot is being built, received,
    /// installed or sent.
    pub(crate) pins: Pins,
    /// The time at which this node began to postpone its next snapshot. A node postpones new
    /// snapshots while it is sending a snapshot to a follower.
    deferred: Mutex<Option<Moment>>,
    /// Number of bytes that were appended to the log since the last snapshot, plus
    /// [`super::machine::Outcome::extra_bytes`].
    pub(crate) growth: Arc<AtomicU64>,
    /// Whether the log has grown too little for another snapshot of a large state. It is false
    /// after a start, because the growth before it is unknown.
    awaits_growth: AtomicBool,
    /// Allows gaps between log entries, because openraft's own test suite leaves some entries out.
    #[cfg(test)]
    pub(crate) holes: AtomicBool,
}

struct Applied {
    last: Option<LogId>,
    members: Members,
    /// The number of the current openraft instance. The number increases each time openraft is
    /// restarted. Only the current openraft instance is allowed to apply log entries. After
    /// openraft restarts, tasks of the previous instance might still be running, but those tasks
    /// must not apply log entries.
    run: u64,
}

impl Shared {
    /// Initialises the state machine's bookkeeping, and loads the current snapshot's metadata from
    /// the disk.
    pub(crate) fn load(disk: &dyn Disk) -> Result<Self, StorageError> {
        let current = current_on(disk)?;
        let generation = current.as_ref().map_or(0, |snapshot| snapshot.generation);
        let applied = Applied { last: None, members: Members::default(), run: 0 };
        Ok(Self {
            applied: AsyncMutex::new(applied),
            current: Mutex::new(current),
            generation: AtomicU64::new(generation),
            closed: AtomicU64::new(0),
            pins: Pins::default(),
            deferred: Mutex::new(None),
            growth: Arc::default(),
            awaits_growth: AtomicBool::new(false),
            #[cfg(test)]
            holes: Default::default(),
        })
    }

    /// Records that openraft has restarted, and prevents earlier openraft instances from applying
    /// log entries. Returns the number that identifies the new openraft instance.
    pub(crate) async fn take_over(&self) -> u64 {
        let mut applied = self.applied.lock().await;
        applied.run += 1;
        applied.run
    }

    /// Whether at least one log entry is missing between `last` and `next`.
    fn is_hole(&self, last: LogId, next: LogId) -> bool {
        #[cfg(test)]
        if self.holes.load(Ordering::Relaxed) {
            return false;
        }
        next.index() != last.index() + 1
    }

    /// Abandons all unfinished snapshots, so that none of them can ever become the current
    /// snapshot. Call this function before restarting openraft, and before deleting unfinished
    /// snapshots from the disk.
    pub(crate) fn close_unfinished(&self) {
        let _published = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        self.closed.store(self.generation.load(Ordering::Relaxed), Ordering::Relaxed);
    }

    /// Reloads the current snapshot's metadata from the disk, and returns the snapshot's id
    /// (generation number). Reloading is necessary because, after a failed write, the disk and the
    /// memory can disagree about which snapshot is current.
    pub(crate) fn reload(&self, disk: &dyn Disk) -> Result<Option<u64>, StorageError> {
        let found = current_on(disk)?;
        let generation = found.as_ref().map(|snapshot| snapshot.generation);
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = found;
        Ok(generation)
    }

    pub(super) fn current(&self) -> Option<SnapshotRecord> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the size of the current snapshot, if that is a large one.
    fn large_bytes(&self) -> Option<u64> {
        let current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        current.as_ref().map(|current| current.bytes).filter(|bytes| *bytes > LARGE_BYTES)
    }

    /// Returns whether the log has grown enough for a snapshot, and begins to count anew if so.
    ///
    /// * `bytes_min`: the growth that suffices for a small state.
    pub(crate) fn take_growth(&self, bytes_min: u64) -> bool {
        let needed = self.large_bytes().map_or(0, |bytes| bytes / SNAPSHOT_PER_LOG_MAX);
        let is_due = self.growth.load(Ordering::Relaxed) >= needed.max(bytes_min);
        if is_due {
            self.growth.store(0, Ordering::Relaxed);
            self.awaits_growth.store(false, Ordering::Relaxed);
        }
        is_due
    }

    /// Allocates the id (generation number) for a new snapshot. The snapshot's chunks stay on disk
    /// until the returned [`Pin`] is dropped.
    pub(crate) fn begin(&self) -> (u64, Pin) {
        let generation = self.generation.fetch_add(1, Ordering::Relaxed) + 1;
        (generation, self.pins.pin(generation))
    }

    fn retained(&self, current: u64) -> Vec<u64> {
        core::iter::once(current).chain(self.pins.generations()).collect()
    }

    /// Returns whether building a new snapshot must be postponed because an older snapshot is being
    /// sent to a follower. Taking a snapshot purges old log entries. After installing the snapshot
    /// that is in transit, the follower needs the subsequent log entries to catch up.
    fn defers(&self) -> bool {
        let mut deferred = self.deferred.lock().unwrap_or_else(PoisonError::into_inner);
        if !self.pins.is_sending() {
            *deferred = None;
            return false;
        }
        deferred.get_or_insert_with(Moment::now).elapsed() < DEFER_MAX
    }
}

/// Reads the current snapshot's metadata from the disk.
fn current_on(disk: &dyn Disk) -> Result<Option<SnapshotRecord>, StorageError> {
    let found = disk.database().meta(Meta::Snapshot)?;
    found
        .map(|bytes| decode_snapshot(&bytes).map_err(|error| error.at("meta", "snapshot")))
        .transpose()
}

/// The state machine that openraft drives. A new `StateMachine` is created each time openraft
/// starts.
pub struct StateMachine {
    pub(crate) shared: Arc<Shared>,
    pub(crate) machine: Arc<dyn Machine>,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) fault: Fault,
    pub(crate) run: u64,
}

impl StateMachine {
    async fn apply_group(&self, group: Vec<EntryResponder<TypeConfig>>) -> Result<(), io::Error> {
        let mut applied = self.shared.applied.lock().await;
        if applied.run != self.run {
            return Err(io::Error::other("superseded by a later run"));
        }
        let mut entries = Vec::with_capacity(group.len());
        let mut responders = Vec::with_capacity(group.len());
        let mut last = applied.last;
        let mut members = None;
        for (entry, responder) in group {
            if let Some(last) = last
                && (self.shared.is_hole(last, entry.log_id) || entry.log_id <= last)
            {
                let (from, to) = (last.to_string(), entry.log_id.to_string());
                return Err(OrderError::Apply { from, to }.into());
            }
            last = Some(entry.log_id);
            if let EntryPayload::Membership(membership) = &entry.payload {
                members = Some(Members::new(last, membership.clone()));
            }
            entries.push(plain(entry));
            responders.push(responder);
        }
        let outcome = self.machine.apply(entries).await.map_err(io::Error::other)?;
        // No `await` is allowed after this point. The state machine has already applied the
        // entries. If this task were cancelled at an `await`, `applied.last` would be left out of
        // date.
        if outcome.replies.len() != responders.len() {
            let text = format!("{} replies to {}", outcome.replies.len(), responders.len());
            return Err(io::Error::other(MachineError { text }));
        }
        applied.last = last;
        if let Some(members) = members {
            applied.members = members;
        }
        drop(applied);
        self.shared.growth.fetch_add(outcome.extra_bytes, Ordering::Relaxed);
        if !outcome.batch.is_empty() {
            // Submit the changes to the event log, but do not wait for the write to complete. A
            // failure will not go unnoticed: the error also makes the next append to the Raft log
            // fail.
            drop(self.disk.commit(outcome.batch.lazily()));
        }
        for (reply, responder) in outcome.replies.into_iter().zip(responders) {
            if let Some(responder) = responder {
                responder.send(Payload(reply));
            }
        }
        Ok(())
    }

    /// Writes a snapshot if the state machine is ahead of the Raft log on disk. A full disk can
    /// cause this situation.
    ///
    /// A node with a full disk cannot store new log entries, but the other members can commit those
    /// entries. The node can then apply the committed entries from memory. The new snapshot covers
    /// the entries that are missing on disk. With the snapshot in place, openraft can drop the
    /// incomplete log and continue after the last applied entry, without leaving a gap.
    pub(crate) async fn cover_gap(&mut self, log_end: Option<LogId>) -> Result<(), io::Error> {
        let applied = self.shared.applied.lock().await.last;
        if applied > log_end {
            self.get_snapshot_builder().await.build_snapshot().await?;
        }
        Ok(())
    }

    /// Makes a stored snapshot the current snapshot, and deletes all other snapshots that are not
    /// in use. Returns false, and changes nothing, if the current snapshot is newer.
    async fn publish(&self, record: SnapshotRecord) -> Result<bool, io::Error> {
        let value = encode_snapshot(&record);
        let mut keep = self.shared.retained(record.generation);
        let is_large_and_unused =
            |old: &SnapshotRecord| old.bytes > LARGE_BYTES && !keep.contains(&old.generation);
        let in_steps = self.shared.current().filter(is_large_and_unused);
        keep.extend(in_steps.as_ref().map(|old| old.generation));
        let batch = Batch::new()
            .with(Op::PutMeta { key: Meta::Snapshot, value })
            .with(Op::DropSnapshotsExcept { keep });
        let commit = {
            // Hold the lock while submitting the write. The lock ensures that concurrent calls
            // update the disk and the in-memory record in the same order.
            let mut current = self.shared.current.lock().unwrap_or_else(PoisonError::into_inner);
            let newer = current
                .as_ref()
                .is_some_and(|current| current.meta.last_log_id > record.meta.last_log_id);
            if newer {
                return Ok(false);
            }
            if record.generation <= self.shared.closed.load(Ordering::Relaxed) {
                return Err(io::Error::other("the run that wrote this snapshot has ended"));
            }
            *current = Some(record);
            self.disk.commit(batch)
        };
        self.settle(commit.await)?;
        if let Some(old) = in_steps {
            self.drop_in_steps(&old).await?;
        }
        Ok(true)
    }

    /// After a crash, the next start deletes the rest.
    async fn drop_in_steps(&self, old: &SnapshotRecord) -> Result<(), io::Error> {
        let steps = u32::try_from(old.bytes.div_ceil(LARGE_BYTES)).unwrap_or(u32::MAX);
        let step = old.chunks.div_ceil(steps.max(1)).max(1);
        for first in (0..old.chunks).step_by(step as usize) {
            let (generation, chunks) = (old.generation, first..first + step);
            let batch = Batch::new().with(Op::DropSnapshotChunks { generation, chunks });
            self.settle(self.disk.commit(batch).await)?;
        }
        Ok(())
    }

    /// Stores any error from a snapshot write in the `fault` field, where the Raft log store also
    /// sees it. The Raft log store then rejects further writes.
    fn settle(&self, outcome: Result<(), StorageError>) -> Result<(), io::Error> {
        outcome.map_err(|error| {
            self.fault.get_or_init(|| error.clone());
            error.into()
        })
    }

    /// Writes a snapshot's chunks to disk under a new snapshot id (generation number).
    async fn store(
        &self,
        pace: Pace,
        mut next: impl FnMut() -> Option<Result<bytes::Bytes, StorageError>> + Send,
    ) -> Result<StoredSnapshot, io::Error> {
        let (generation, pin) = self.shared.begin();
        let (mut chunks, mut size) = (0, 0);
        let mut begun = Moment::now();
        while let Some(chunk) = next() {
            let bytes = self.settle_read(chunk)?;
            size += bytes.len() as u64;
            // Write one snapshot chunk at a time, so that appends to the Raft log can reach the
            // disk between chunks.
            let put = Op::PutSnapshotChunk { generation, chunk: chunks, bytes };
            self.settle(self.disk.commit(Batch::new().with(put)).await)?;
            chunks += 1;
            // Once the next snapshot is due, pauses would let the log grow without a bound.
            if self.shared.awaits_growth.load(Ordering::Relaxed)
                && let Some(pause) = pace.pause(size, begun.elapsed())
            {
                Runtime::sleep(pause).await;
            }
            begun = Moment::now();
        }
        let (disk, pin) = (self.disk.clone(), Some(Arc::new(pin)));
        Ok(StoredSnapshot { disk, generation, chunks, bytes: size, pin })
    }

    fn settle_read<T>(&self, read: Result<T, StorageError>) -> Result<T, io::Error> {
        read.map_err(|error| {
            self.fault.get_or_init(|| error.clone());
            error.into()
        })
    }

    fn clone_for_builder(&self) -> Self {
        Self {
            shared: Arc::clone(&self.shared),
            machine: self.machine.clone(),
            disk: self.disk.clone(),
            fault: Arc::clone(&self.fault),
            run: self.run,
        }
    }
}

fn plain(entry: RaftEntry) -> Entry {
    let content = match entry.payload {
        EntryPayload::Blank => Content::Blank,
        EntryPayload::Normal(Payload(command)) => Content::Command(command),
        EntryPayload::Membership(members) => Content::Members {
            voters: members.voter_ids().collect(),
            learners: members.non_write_voter_ids().collect(),
        },
    };
    Entry { index: entry.log_id.index(), term: entry.log_id.committed_leader_id().term, content }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = StoredSnapshot;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Members), io::Error> {
        let applied = self.shared.applied.lock().await;
        Ok((applied.last, applied.members.clone()))
    }

    async fn apply<S>(&mut self, entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut groups = entries.ready_chunks(APPLY_ENTRIES);
        while let Some(group) = groups.next().await {
            self.apply_group(group.into_iter().collect::<Result<_, _>>()?).await?;
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        // Do not build a snapshot until there is enough free space for it, because a full disk
        // would stop the Raft log.
        let needed = LOW_SPACE_BYTES + self.shared.current().map_or(0, |current| current.bytes);
        if !force && self.disk.free_bytes().is_some_and(|free| free < needed) {
            return None;
        }
        let awaits_growth = self.shared.awaits_growth.load(Ordering::Relaxed);
        if !force && awaits_growth && self.shared.large_bytes().is_some() {
            return None;
        }
        if !force && self.shared.defers() {
            tracing::debug!("no snapshot is made while one is being sent");
            return None;
        }
        let pace = if force { Pace::AtOnce } else { Pace::WithPauses };
        Some(SnapshotBuilder { pace, ..self.get_snapshot_builder().await })
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        let applied = self.shared.applied.lock().await;
        // Capture the state while holding the lock, so that the snapshot's contents match the last
        // applied log entry.
        let view = self.machine.snapshot().await;
        let meta =
            SnapshotMeta { last_log_id: applied.last, last_membership: applied.members.clone() };
        drop(applied);
        self.shared.growth.store(0, Ordering::Relaxed);
        self.shared.awaits_growth.store(true, Ordering::Relaxed);
        let state_machine = self.clone_for_builder();
        SnapshotBuilder { state_machine, view: Some(view), meta, pace: Pace::AtOnce }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: StoredSnapshot,
    ) -> Result<(), io::Error> {
        let back = self.shared.applied.lock().await.last.filter(|at| Some(*at) > meta.last_log_id);
        if let Some(last) = back {
            let to = meta.last_log_id.map_or_else(|| "nothing".to_string(), |to| to.to_string());
            return Err(OrderError::Install { from: last.to_string(), to }.into());
        }
        let current = self.shared.current();
        let own = snapshot.is_on(&*self.disk)
            && current.as_ref().is_some_and(|own| own.generation == snapshot.generation);
        let mut stored = snapshot;
        if !stored.is_on(&*self.disk) {
            let mut chunks = stored.read();
            stored = self.store(Pace::AtOnce, || chunks.next()).await?;
        }
        if !own {
            let (generation, chunks, bytes) = (stored.generation, stored.chunks, stored.bytes);
            let meta = meta.clone();
            if !self.publish(SnapshotRecord { generation, chunks, bytes, meta }).await? {
                return Err(io::Error::other("a newer snapshot came first"));
            }
        }
        let mut applied = self.shared.applied.lock().await;
        self.machine.restore(stored.read()).await.map_err(io::Error::other)?;
        applied.last = meta.last_log_id;
        applied.members = meta.last_membership.clone();
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<SnapshotOf<TypeConfig, StoredSnapshot>>, io::Error> {
        Ok(self.shared.current().map(|record| Snapshot {
            meta: record.meta,
            snapshot: StoredSnapshot {
                disk: self.disk.clone(),
                generation: record.generation,
                chunks: record.chunks,
                bytes: record.bytes,
                pin: Some(Arc::new(self.shared.pins.pin_for_sending(record.generation))),
            },
        }))
    }
}

/// Writes a snapshot of the state to the disk, while the node continues to work.
pub struct SnapshotBuilder {
    state_machine: StateMachine,
    view: Option<Result<Box<dyn Chunks>, MachineError>>,
    meta: SnapshotMeta,
    pace: Pace,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = StoredSnapshot;

    async fn build_snapshot(
        &mut self,
    ) -> Result<SnapshotOf<TypeConfig, StoredSnapshot>, io::Error> {
        let Some(view) = self.view.take() else {
            return Err(io::Error::other("a view is written once"));
        };
        let mut view = view.map_err(io::Error::other)?;
        let snapshot = self.state_machine.store(self.pace, || view.next_chunk().map(Ok)).await?;
        let StoredSnapshot { generation, chunks, bytes, .. } = snapshot;
        if bytes > LARGE_BYTES {
            // Only the view still holds the devices that have changed since. Freeing them is slow.
            Runtime::spawn_blocking(move || drop(view)).await.ok();
        }
        let meta = self.meta.clone();
        let record = SnapshotRecord { generation, chunks, bytes, meta: meta.clone() };
        if !self.state_machine.publish(record.clone()).await? {
            // One from the leader was installed meanwhile, so openraft ignores this one.
            self.state_machine.drop_in_steps(&record).await?;
        } else if bytes > LARGE_BYTES {
            tracing::info!(bytes, "a snapshot is stored");
        }
        Ok(Snapshot { meta, snapshot })
    }
}
