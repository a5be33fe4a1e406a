//! Implements a node's storage on a real disk. A single writer thread commits all pending batches
//! with one fsync.
//!
//! Batches that arrive during an fsync are grouped into the next transaction. A placeholder file
//! named `reserve` holds back some disk space for emergencies. When the disk fills up, the writer
//! thread frees some space by deleting the `reserve` file. The released space lets the node keep
//! storing Raft votes and snapshots. Deleting data also requires a disk write, so the released
//! space is used for deletions and other changes that make room. The writer thread recreates the
//! `reserve` file as soon as the disk has room for it.

use std::collections::VecDeque;
use std::fs::{self, File, OpenOptions};
use std::future::Future;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use host::env::disk::{Commit, Disk};
use host::raft::LOW_SPACE_BYTES;
use host::storage::{Batch, Database, Folder, FolderLock, Memory, StorageError};
use tokio::sync::oneshot;

/// Maximum number of batches in one transaction.
const GROUP_BATCHES: usize = 4_096;
/// Approximate maximum size of one transaction, in bytes. A larger transaction would delay all
/// callers too much.
const GROUP_BYTES: usize = 4 * 1024 * 1024;
/// How long a measurement of the free disk space is cached.
const SPACE_VALID: Duration = Duration::from_millis(200);
/// A node that has had nothing to sync for so long makes a checkpoint.
const QUIET_AFTER: Duration = Duration::from_secs(10);
/// The least time between two such checkpoints, to spare flash memory.
const QUIET_CHECKPOINT_EVERY: Duration = Duration::from_secs(30);
/// Name of the file that reserves disk space.
const RESERVE_FILE: &str = "reserve";

/// A handle to a node's storage file and its writer thread.
///
/// When the handle is closed, or its last clone is dropped, all submitted batches are written and
/// the data folder is unlocked.
#[derive(Clone, Debug)]
pub struct FileDisk {
    writer: Arc<Writer>,
}

/// A future that resolves when a submitted batch has been durably written or rejected; see
/// [`Disk::commit`].
#[derive(Debug)]
struct CommitFuture(oneshot::Receiver<Result<(), StorageError>>);

impl Future for CommitFuture {
    type Output = Result<(), StorageError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context).map(|reply| {
            let gone = || StorageError::Stopped { text: "the disk thread has ended".to_string() };
            reply.unwrap_or_else(|_| Err(gone()))
        })
    }
}

#[derive(Debug)]
struct Writer {
    shared: Arc<Shared>,
    thread: Mutex<Option<JoinHandle<()>>>,
    folder: FolderLock,
}

#[derive(Debug)]
struct Shared {
    database: Database,
    queue: Mutex<Queue>,
    filled: Condvar,
    space: Mutex<Space>,
}

#[derive(Debug, Default)]
struct Queue {
    waiting: VecDeque<PendingBatch>,
    closed: bool,
    /// Since when the thread is at a commit or a checkpoint.
    busy_since: Option<Instant>,
}

#[derive(Debug)]
struct PendingBatch {
    batch: Batch,
    reply: oneshot::Sender<Result<(), StorageError>>,
}

impl FileDisk {
    /// Opens the storage in a folder. Creates the folder and the storage if they do not exist.
    ///
    /// * `reserve_bytes`: disk space to reserve ([`host::env::disk::RESERVE_BYTES`] in production,
    ///   0 for none).
    /// * Errors: any error from [`Database::open_folder`], or [`StorageError::Io`] if the writer
    ///   thread cannot be started.
    pub fn open(folder: &Path, reserve_bytes: u64) -> Result<Self, StorageError> {
        let opened = Folder::open(folder)?;
        let lock = opened.lock();
        let database = Database::open(opened)?;
        Self::start(database, Space::new(folder, reserve_bytes), lock)
    }

    /// Locks a folder, and opens an empty storage in memory.
    ///
    /// * Errors: as for [`Self::open`].
    pub fn in_memory(folder: &Path) -> Result<Self, StorageError> {
        let lock = Folder::open(folder)?.lock();
        // A reserve is left if the node had a storage file before.
        fs::remove_file(folder.join(RESERVE_FILE)).ok();
        Self::start(Database::open(Memory::default())?, Space::new(folder, 0), lock)
    }

    fn start(database: Database, space: Space, lock: FolderLock) -> Result<Self, StorageError> {
        let (space, queue) = (Mutex::new(space), Mutex::default());
        let shared = Arc::new(Shared { database, queue, filled: Condvar::new(), space });
        let inside = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name("disk".to_string())
            .spawn(move || inside.run())
            .map_err(|error| StorageError::Io {
                doing: "starting the disk thread",
                text: error.to_string(),
            })?;
        let thread = Mutex::new(Some(thread));
        Ok(Self { writer: Arc::new(Writer { shared, thread, folder: lock }) })
    }

    /// Writes the batches already submitted, rejects any later batches, closes the storage file and
    /// unlocks the data folder. Blocks until the storage is fully closed. After the call, the
    /// storage file can be moved or reopened, even if other tasks hold clones of this `FileDisk`.
    pub fn close(&self) {
        self.writer.finish();
        self.writer.shared.database.close();
        if let Err(error) = self.writer.folder.release() {
            tracing::error!(%error, "the data folder stays locked");
        }
    }
}

impl Disk for FileDisk {
    fn commit(&self, batch: Batch) -> Commit {
        let (reply, ticket) = oneshot::channel();
        let shared = &*self.writer.shared;
        let mut queue = lock(&shared.queue);
        // If the storage is closed, the batch is not queued. The response channel is then dropped,
        // so the caller receives `StorageError::Stopped`.
        if queue.closed {
            return Box::pin(CommitFuture(ticket));
        }
        // A lazy batch that overtakes no other one need not wake the thread.
        let is_idle = queue.waiting.is_empty() && queue.busy_since.is_none();
        match if is_idle { shared.database.try_commit(batch) } else { Err(batch) } {
            Ok(()) => drop(reply.send(Ok(()))),
            Err(batch) => {
                queue.waiting.push_back(PendingBatch { batch, reply });
                drop(queue);
                if is_idle {
                    shared.filled.notify_one();
                }
            }
        }
        Box::pin(CommitFuture(ticket))
    }

    fn hasten_lazy(&self) {
        drop(self.commit(Batch::new()));
    }

    fn busy_for(&self) -> Duration {
        lock(&self.writer.shared.queue).busy_since.map_or(Duration::ZERO, |at| at.elapsed())
    }

    fn database(&self) -> &Database {
        &self.writer.shared.database
    }

    fn free_bytes(&self) -> Option<u64> {
        if self.database().is_in_memory() {
            return None;
        }
        lock(&self.writer.shared.space).free()
    }
}

impl Writer {
    /// Waits until all submitted batches have been written and the writer thread has exited.
    fn finish(&self) {
        lock(&self.shared.queue).closed = true;
        self.shared.filled.notify_one();
        if let Some(thread) = lock(&self.thread).take()
            && thread.join().is_err()
        {
            tracing::error!("the disk thread panicked");
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.finish();
    }
}

impl Shared {
    fn run(&self) {
        let mut checkpoint_at = Instant::now();
        while let Some(group) = self.next_group() {
            if group.is_empty() {
                if Instant::now() >= checkpoint_at {
                    checkpoint_at = Instant::now() + QUIET_CHECKPOINT_EVERY;
                    lock(&self.queue).busy_since = Some(Instant::now());
                    // The next commit meets the same error, and reports it.
                    self.database.checkpoint_now().ok();
                    lock(&self.queue).busy_since = None;
                }
                continue;
            }
            let (batches, replies): (Vec<_>, Vec<_>) =
                group.into_iter().map(|waiting| (waiting.batch, waiting.reply)).unzip();
            let results = self.commit(&batches);
            lock(&self.queue).busy_since = None;
            for (reply, result) in replies.into_iter().zip(results) {
                // Sending fails only if the caller has dropped its `CommitFuture` and no longer
                // wants the result.
                reply.send(result).ok();
            }
        }
    }

    /// Waits until writes are queued, and removes as many batches from the queue as fit into one
    /// transaction. Returns none if the node is quiet, and `None` when the queue is closed and
    /// empty.
    fn next_group(&self) -> Option<Vec<PendingBatch>> {
        let is_idle = |queue: &mut Queue| queue.waiting.is_empty() && !queue.closed;
        let waited = self.filled.wait_timeout_while(lock(&self.queue), QUIET_AFTER, is_idle);
        let (mut queue, _) = waited.unwrap_or_else(PoisonError::into_inner);
        if queue.waiting.is_empty() {
            return (!queue.closed).then(Vec::new);
        }
        queue.busy_since = Some(Instant::now());
        let mut group = Vec::new();
        let mut bytes = 0;
        while group.len() < GROUP_BATCHES && bytes < GROUP_BYTES {
            let Some(waiting) = queue.waiting.pop_front() else { break };
            bytes += waiting.batch.bytes();
            group.push(waiting);
        }
        Some(group)
    }

    fn commit(&self, batches: &[Batch]) -> Vec<Result<(), StorageError>> {
        let results = self.database.commit(batches);
        let full = results.contains(&Err(StorageError::Full));
        if full && lock(&self.space).give_up_reserve() {
            // The whole transaction failed because the disk was full, so retry all of its batches.
            // Retrying is safe after a disk-full error, but never after a failed fsync.
            tracing::warn!("disk full: the reserve is given up");
            return self.database.commit(batches);
        }
        results
    }
}

/// Measures the free disk space, and manages the `reserve` file. That file occupies some space in
/// advance, and is deleted to make room when the disk fills up.
#[derive(Debug)]
struct Space {
    folder: PathBuf,
    reserve_bytes: u64,
    reserved: bool,
    measured: Option<(Instant, Option<u64>)>,
}

impl Space {
    fn new(folder: &Path, reserve_bytes: u64) -> Self {
        let reserved = reserved_in(folder) == reserve_bytes;
        Self { folder: folder.to_path_buf(), reserve_bytes, reserved, measured: None }
    }

    /// Returns the number of bytes that are available on the disk for normal use. Space that is set
    /// aside for emergencies (the `reserve` file) does not count as available. If the emergency
    /// reserve is missing and the disk has room for it, this function first recreates the reserve.
    fn free(&mut self) -> Option<u64> {
        if let Some((at, free)) = self.measured
            && at.elapsed() < SPACE_VALID
        {
            return free;
        }
        let free = self.measure();
        self.measured = Some((Instant::now(), free));
        free
    }

    fn measure(&mut self) -> Option<u64> {
        let free = available(&self.folder)?;
        if self.reserved {
            return Some(free);
        }
        // The file that reserves emergency disk space might already exist from a previous run,
        // possibly with a different size.
        let held = reserved_in(&self.folder);
        if free.saturating_add(held) > self.reserve_bytes {
            match allocate(&self.folder.join(RESERVE_FILE), self.reserve_bytes) {
                Ok(()) => self.reserved = true,
                // Failing to create the `reserve` file is not fatal. The reported free space still
                // excludes `reserve_bytes`, so normal writes leave that many bytes free for
                // emergencies.
                Err(error) => tracing::debug!(%error, "cannot make the reserve"),
            }
            if self.reserved {
                return available(&self.folder);
            }
        }
        Some(free.saturating_add(held).saturating_sub(self.reserve_bytes))
    }

    /// Deletes the file that reserves disk space, and returns whether a file was deleted.
    fn give_up_reserve(&mut self) -> bool {
        if self.reserve_bytes == 0 || !self.reserved {
            return false;
        }
        self.reserved = false;
        self.measured = None;
        match fs::remove_file(self.folder.join(RESERVE_FILE)) {
            Ok(()) => true,
            Err(error) => {
                tracing::warn!(%error, "cannot give up the reserve");
                false
            }
        }
    }
}

/// Returns the number of bytes that the `reserve` file in `folder` occupies on disk. The file might
/// have been created by a previous run.
fn reserved_in(folder: &Path) -> u64 {
    let file = fs::metadata(folder.join(RESERVE_FILE));
    file.map_or(0, |file| file.len().min(file.blocks().saturating_mul(512)))
}

/// The error returned when the disk has too little free space to start a new node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{folder}: {} of disk space are free, but a first start needs {}: {} to hold back for a full \
     disk (storage.reserve), and {} to write. {}",
    amount(*free), amount(reserve.saturating_add(LOW_SPACE_BYTES)), amount(*reserve),
    amount(LOW_SPACE_BYTES), remedy(*free)
)]
pub struct NoSpace {
    folder: String,
    free: u64,
    reserve: u64,
}

/// Checks that the disk has room for a new node's initial data, plus the space held back for
/// emergencies (`reserve`).
///
/// * Errors: [`NoSpace`]. The error message states the free space and the required space, and gives
///   advice to the operator.
pub fn has_space_to_begin(folder: &Path, reserve: u64) -> Result<(), NoSpace> {
    let Some(free) = available(folder) else { return Ok(()) };
    let free = free.saturating_add(reserved_in(folder));
    if free > reserve.saturating_add(LOW_SPACE_BYTES) {
        return Ok(());
    }
    Err(NoSpace { folder: folder.display().to_string(), free, reserve })
}

/// Formats a byte count in human-readable units.
pub fn amount(bytes: u64) -> String {
    match bytes {
        0..1_048_576 => format!("{} KiB", bytes >> 10),
        1_048_576..10_737_418_240 => format!("{} MiB", bytes >> 20),
        _ => format!("{} GiB", bytes >> 30),
    }
}

/// Returns advice for an operator whose disk has only `free` bytes left. Suggests a
/// `storage.reserve` value of at most half the usable disk space, so that the other half remains
/// for the Raft log.
fn remedy(free: u64) -> String {
    match (free.saturating_sub(LOW_SPACE_BYTES) / 2) >> 20 {
        0 => "Free some space, or choose another data folder".to_owned(),
        fits => {
            let fits = fits.min(host::env::disk::RESERVE_BYTES >> 20);
            format!("Free some space, or hold back less: --set storage.reserve={fits}MiB")
        }
    }
}

/// Returns the number of bytes available to an unprivileged process on the file system that
/// contains `folder`.
pub fn available(folder: &Path) -> Option<u64> {
    match rustix::fs::statvfs(folder) {
        Ok(stat) => Some(stat.f_bavail.saturating_mul(stat.f_frsize)),
        Err(error) => {
            tracing::debug!(%error, "free space unknown");
            None
        }
    }
}

/// Creates a file that occupies `bytes` on the disk. If `bytes` is 0 or the disk space cannot be
/// allocated, the file is deleted instead.
fn allocate(path: &Path, bytes: u64) -> io::Result<()> {
    if bytes == 0 {
        return fs::remove_file(path);
    }
    let file: File = OpenOptions::new().write(true).create(true).truncate(false).open(path)?;
    let allocated = rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, bytes);
    if let Err(error) = allocated {
        drop(file);
        fs::remove_file(path)?;
        return Err(error.into());
    }
    // Truncate the file, in case a previous run created it with a larger size.
    file.set_len(bytes)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
