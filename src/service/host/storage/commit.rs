//! Makes batches durable: in the write-ahead log, or by a checkpoint of the storage file.

use std::sync::PoisonError;
use std::sync::atomic::Ordering;

use planted_bugs::Bug;

use super::engine::Engine;
use super::memtable::Memtable;
use super::wal::{self, Wal, WalId};
use super::{Batch, Database, Op, StorageError, lock};

/// Size limit of the lazy batches that wait for an fsync, in bytes. At half of it they get one of
/// their own, so only a full disk reaches it. Further lazy batches are then rejected.
const LAZY_MAX_BYTES: usize = 16 * 1024 * 1024;

/// The database's write position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Position {
    /// Index of the last record in the Raft log. If purging has emptied the log, this is the index
    /// of the last purged record.
    pub(super) last_log: Option<u64>,
    /// Number of durable commits since the file was created.
    pub(super) serial: u64,
}

/// What the one commit at a time works on.
pub(super) struct Writer {
    position: Position,
    /// The lazy batches since the last fsync. The memtable has them already.
    lazy: Vec<Batch>,
    lazy_bytes: usize,
    wal: Option<Wal>,
    /// Whether the creation of a write-ahead log has failed. That is logged once.
    has_warned: bool,
}

impl Writer {
    pub(super) const fn new(position: Position) -> Self {
        Self { position, lazy: Vec::new(), lazy_bytes: 0, wal: None, has_warned: false }
    }

    const fn can_wait(&self, lazy_bytes: usize) -> bool {
        self.lazy_bytes + lazy_bytes <= LAZY_MAX_BYTES / 2
    }
}

impl Database {
    /// Makes the batches durable in order, with one fsync.
    ///
    /// * Returns one result for each batch. If a batch would leave a gap in the Raft log, only that
    ///   batch is rejected, with [`StorageError::LogGap`]. If the disk is full, batches that
    ///   require an fsync are rejected, and lazy ones stay in memory. If the write fails for any
    ///   other reason, all batches are rejected.
    /// * The call blocks until the fsync is complete. If all batches are lazy, it normally does not
    ///   touch the disk.
    /// * Errors: the storage remains usable after [`StorageError::Full`] or `LogGap`. Any other
    ///   error makes all later batches fail.
    pub fn commit(&self, batches: &[Batch]) -> Vec<Result<(), StorageError>> {
        let writer = &mut *lock(&self.writer);
        // This comes first, because it can move the end of the log: a write can reach the file
        // although it has reported a full disk.
        let opened = self.ensure_open(writer);
        let mut after = writer.position;
        let mut judged: Vec<_> = batches.iter().map(|batch| after.admit(batch)).collect();
        after.serial += 1;
        let passing: Vec<&Batch> =
            batches.iter().zip(&judged).filter(|(_, j)| j.is_ok()).map(|(b, _)| b).collect();
        let can_wait = passing.iter().all(|batch| batch.is_lazy())
            && writer.can_wait(passing.iter().map(|batch| batch.bytes()).sum());
        if opened.is_ok() && can_wait {
            passing.into_iter().for_each(|batch| self.keep_lazy(writer, batch.clone()));
            return judged;
        }
        let written = opened.and_then(|()| self.write(writer, &passing, after));
        let Err(error) = written.map_err(|error| self.latch(error)) else { return judged };
        let is_full = error == StorageError::Full;
        for (result, batch) in judged.iter_mut().zip(batches) {
            if is_full && batch.is_lazy() && writer.lazy_bytes + batch.bytes() <= LAZY_MAX_BYTES {
                self.keep_lazy(writer, batch.clone());
            } else if !(is_full && planted_bugs::planted(Bug::FullDiskIgnored)) {
                // This replaces a `LogGap`, which might be only a symptom of the failure.
                *result = Err(error.clone());
            }
        }
        judged
    }

    /// Commits a single batch like [`Database::commit`].
    pub fn commit_one(&self, batch: Batch) -> Result<(), StorageError> {
        self.commit(&[batch]).pop().unwrap_or(Ok(()))
    }

    /// Commits a lazy batch without blocking, or gives it back if that is not possible.
    pub fn try_commit(&self, batch: Batch) -> Result<(), Batch> {
        match self.writer.try_lock() {
            Ok(mut writer)
                if batch.is_lazy()
                    && writer.can_wait(batch.bytes())
                    && self.stopped().is_none() =>
            {
                self.keep_lazy(&mut writer, batch);
                Ok(())
            }
            Ok(_) | Err(_) => Err(batch),
        }
    }

    /// Makes a checkpoint if the storage file lacks commits. Call it when the node is quiet,
    /// because the write-ahead log of a small one takes weeks to fill.
    pub fn checkpoint_now(&self) -> Result<(), StorageError> {
        let writer = &mut *lock(&self.writer);
        if writer.wal.as_ref().is_none_or(|wal| wal.is_empty() && writer.lazy.is_empty()) {
            return Ok(());
        }
        let written = self.ensure_open(writer).and_then(|()| {
            let after = Position { serial: writer.position.serial + 1, ..writer.position };
            self.checkpoint(writer, &[], after)
        });
        written.map_err(|error| self.latch(error))?;
        (writer.lazy, writer.lazy_bytes) = Default::default();
        Ok(())
    }

    /// Lets commits go to a write-ahead log. Older versions cannot open the storage from then on,
    /// unless it has been closed.
    pub fn allow_wal(&self) {
        self.allows_wal.store(self.medium.wal_bytes() > 0, Ordering::Relaxed);
    }

    fn keep_lazy(&self, writer: &mut Writer, batch: Batch) {
        lock(&self.memtable).apply(&batch);
        writer.lazy_bytes += batch.bytes();
        writer.lazy.push(batch);
    }

    fn write(
        &self,
        writer: &mut Writer,
        batches: &[&Batch],
        after: Position,
    ) -> Result<(), StorageError> {
        if let Some(wal) = &mut writer.wal
            && !batches.iter().any(|batch| batch.needs_checkpoint())
            && let commit = wal::codec::encode(writer.lazy.iter().chain(batches.iter().copied()))
            && wal.has_room(commit.len())
        {
            wal.append(after.serial, &commit)?;
            self.medium.note_last_commit(&wal.id.note(after.serial));
            let mut memtable = lock(&self.memtable);
            batches.iter().for_each(|batch| memtable.apply(batch));
            writer.position = after;
        } else {
            self.create_wal(writer)?;
            self.checkpoint(writer, batches, after)?;
        }
        writer.lazy.clear();
        writer.lazy_bytes = 0;
        Ok(())
    }

    /// Creates the write-ahead log if one is due. Without room for it, each commit is a checkpoint.
    fn create_wal(&self, writer: &mut Writer) -> Result<(), StorageError> {
        if writer.wal.is_some() || !self.allows_wal.load(Ordering::Relaxed) {
            return Ok(());
        }
        // The log of the last run is needed until a checkpoint has its commits.
        if self.read(|view| view.wal())?.is_some() {
            return Ok(());
        }
        let id = WalId { file: self.stamp()?, serial: writer.position.serial };
        match Wal::create(&*self.medium, id) {
            Ok(wal) => writer.wal = Some(wal),
            Err(error @ StorageError::Sync { .. }) => return Err(error),
            Err(error) => {
                self.medium.remove_wal().ok();
                if !core::mem::replace(&mut writer.has_warned, true) {
                    tracing::warn!(%error, "no write-ahead log for now: commits are slower");
                }
            }
        }
        Ok(())
    }

    /// Writes the memtable, and then `batches`, into the storage file.
    fn checkpoint(
        &self,
        writer: &mut Writer,
        batches: &[&Batch],
        after: Position,
    ) -> Result<(), StorageError> {
        let memtable = lock(&self.memtable).clone();
        let earlier = memtable.to_batch();
        let all = core::iter::once(&earlier).chain(batches.iter().copied());
        let written = match &*self.engine() {
            Some(engine) => engine.write(all, after.serial, writer.wal.as_ref().map(|wal| wal.id)),
            None => Err(StorageError::Full),
        };
        if written == Err(StorageError::Full) {
            self.reopen(writer)?;
        }
        // The disk can fill up after the transaction has reached the file, in redb's clean-up.
        if writer.position != after {
            written?;
        }
        self.follow_checkpoint(writer, after);
        Ok(())
    }

    fn follow_checkpoint(&self, writer: &mut Writer, position: Position) {
        *lock(&self.memtable) = Memtable::on(position.serial);
        writer.wal.iter_mut().for_each(Wal::rewind);
        writer.position = position;
    }

    /// Reopens the storage file if it was closed because the disk was full.
    fn ensure_open(&self, writer: &mut Writer) -> Result<(), StorageError> {
        if let Some(failure) = self.stopped.get() {
            return Err(StorageError::Stopped { text: failure.to_string() });
        }
        if self.engine().is_none() {
            self.reopen(writer)?;
        }
        Ok(())
    }

    /// Closes and reopens the storage file, which rolls it back to its last fsync.
    fn reopen(&self, writer: &mut Writer) -> Result<(), StorageError> {
        let mut slot = self.engine.write().unwrap_or_else(PoisonError::into_inner);
        // Close the old redb instance first, because it holds the lock on the file.
        *slot = None;
        let engine = Engine::open(&*self.medium)?;
        let position = engine.position()?;
        if position.serial > writer.position.serial {
            self.follow_checkpoint(writer, position);
            let mut memtable = lock(&self.memtable);
            writer.lazy.iter().for_each(|batch| memtable.apply(batch));
        }
        *slot = Some(engine);
        Ok(())
    }

    /// Takes over the commits of a write-ahead log that the last run has left. The next commit is
    /// a checkpoint, so they are durable before the node acts on them.
    pub(super) fn recover(&self) -> Result<(), StorageError> {
        let set_aside = || {
            let moved = self.medium.set_wal_aside();
            moved.map_err(|error| StorageError::io("moving another write-ahead log", error))
        };
        let named = self.read(|view| view.wal())?;
        let has_consent = self.medium.take_consent_to_loss();
        let writer = &mut *lock(&self.writer);
        let Some(id) = named else {
            let is_obsolete =
                wal::is_obsolete(&*self.medium, self.stamp()?, writer.position.serial);
            return if is_obsolete { Ok(()) } else { set_aside() };
        };
        let is_copy =
            self.stamp()?.zip(id.file).is_some_and(|(now, then)| now.is_other_than(&then));
        let (commits, mut loss) = match wal::replay(&*self.medium, id, writer.position.serial) {
            Ok(commits) => (commits, None),
            Err(error @ StorageError::Wal { .. }) => (Vec::new(), Some(error)),
            Err(error) => return Err(error),
        };
        let is_unusable = loss.is_some();
        let noted = self.medium.last_commit().and_then(|note| id.noted_serial(&note));
        if noted > Some(writer.position.serial + commits.len() as u64) {
            loss.get_or_insert(StorageError::Wal { fault: "is an earlier copy" });
        }
        match loss {
            // A node takes any copy for an old one, and guards its counters and votes accordingly.
            Some(error) if is_copy && has_consent => {
                tracing::warn!(%error, "this data folder starts without its last commits");
                is_unusable.then(set_aside).transpose()?;
            }
            Some(error) => return Err(error),
            None => {}
        }
        for commit in commits.into_iter().filter(|_| !planted_bugs::planted(Bug::WalNotReplayed)) {
            let mut memtable = lock(&self.memtable);
            memtable.apply(&commit);
            let last = memtable.log.get_max().map(|(index, _)| *index);
            let Position { last_log, serial } = writer.position;
            writer.position = Position { last_log: last_log.max(last), serial: serial + 1 };
        }
        Ok(())
    }

    /// Leaves a storage file that is whole by itself, and no write-ahead log.
    pub(super) fn finish(&self) -> Result<(), StorageError> {
        let writer = &mut *lock(&self.writer);
        self.ensure_open(writer)?;
        let has_wal = writer.wal.take().is_some() || self.read(|view| view.wal())?.is_some();
        if has_wal || !writer.lazy.is_empty() {
            let after = Position { serial: writer.position.serial + 1, ..writer.position };
            self.checkpoint(writer, &[], after)?;
        }
        self.medium.remove_wal().map_err(|e| StorageError::io("removing the write-ahead log", e))
    }
}

impl Position {
    /// Checks that a batch would not leave a gap in the Raft log. If the check passes, this
    /// function advances `last_log` to account for the batch.
    fn admit(&mut self, batch: &Batch) -> Result<(), StorageError> {
        let mut last = self.last_log;
        for op in batch.ops() {
            match op {
                Op::PutLog { after, index, .. } => {
                    if *after != last || last.is_some_and(|last| *index != last + 1) {
                        return Err(StorageError::LogGap { index: *index, last });
                    }
                    last = Some(*index);
                }
                // Truncating the log never affects purged records, because only committed records
                // are purged.
                Op::TruncateLogFrom { index } => last = last.min(index.checked_sub(1)),
                Op::PurgeLogThrough { index, .. } => last = last.max(Some(*index)),
                Op::PutMeta { .. }
                | Op::PutSnapshotChunk { .. }
                | Op::DropSnapshotChunks { .. }
                | Op::DropSnapshotsExcept { .. }
                | Op::PutEvent { .. }
                | Op::DropEventsBelow { .. }
                | Op::ThinEvents(_)
                | Op::RewriteEvent { .. }
                | Op::PutLocalRecord { .. }
                | Op::DropLocalRecord { .. } => {}
            }
        }
        self.last_log = last;
        Ok(())
    }
}
