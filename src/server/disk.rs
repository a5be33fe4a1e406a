//! The storage of a node on a real disk. One thread writes all waiting batches in one transaction,
//! with one fsync.
//!
//! The next transaction contains all batches that arrive during an fsync. An additional file
//! reserves some disk space. When the disk is full, the thread deletes the reserve file. The freed
//! space is enough for votes, snapshots, and changes that free more space. When there is enough
//! free space again, the thread creates a new reserve file.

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

use host::disk::Disk;
use host::raft::LOW_SPACE_BYTES;
use host::storage::{Batch, Database, Folder, FolderLock, StorageError};
use tokio::sync::oneshot;

/// Maximum number of batches in one transaction.
const GROUP_BATCHES: usize = 4_096;
/// Approximate limit of the bytes in one transaction. A larger transaction would delay all callers
/// too much.
const GROUP_BYTES: usize = 4 * 1024 * 1024;
/// Time for which a measurement of the free disk space stays valid.
const SPACE_VALID: Duration = Duration::from_millis(200);
/// Name of the file that reserves disk space.
const RESERVE_FILE: &str = "reserve";

/// The storage file of a node, with the thread that writes it.
///
/// When this value is closed, or its last clone is dropped, the thread writes all submitted batches
/// and unlocks the folder.
#[derive(Clone, Debug)]
pub struct FileDisk {
    writer: Arc<Writer>,
}

/// A future that resolves when a submitted batch is durable or refused, see [`Disk::commit`].
#[derive(Debug)]
pub struct Ticket(oneshot::Receiver<Result<(), StorageError>>);

impl Future for Ticket {
    type Output = Result<(), StorageError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context).map(|answer| {
            let gone = || StorageError::Stopped { text: "the disk thread has ended".to_string() };
            answer.unwrap_or_else(|_| Err(gone()))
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
    waiting: VecDeque<Waiting>,
    closed: bool,
}

#[derive(Debug)]
struct Waiting {
    batch: Batch,
    answer: oneshot::Sender<Result<(), StorageError>>,
}

impl FileDisk {
    /// Opens the storage in a folder. Creates the folder and the storage if they do not exist.
    ///
    /// * `reserve_bytes`: disk space to reserve ([`host::disk::RESERVE_BYTES`] in production, 0 for
    ///   none).
    /// * Errors: those of [`Database::open_folder`]; [`StorageError::Io`] if the thread cannot be
    ///   started.
    pub fn open(folder: &Path, reserve_bytes: u64) -> Result<Self, StorageError> {
        let opened = Folder::open(folder)?;
        let lock = opened.lock();
        let database = Database::open(opened)?;
        let space = Mutex::new(Space::new(folder, reserve_bytes));
        let queue = Mutex::default();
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

    /// Writes the submitted batches, refuses later ones, closes the storage file and unlocks the
    /// folder. This function blocks until all of this is done. After the call, the storage file can
    /// be moved or opened again, even if other tasks still have clones of this value.
    pub fn close(&self) {
        self.writer.finish();
        self.writer.shared.database.close();
        if let Err(error) = self.writer.folder.release() {
            tracing::error!(%error, "the data folder stays locked");
        }
    }
}

impl Disk for FileDisk {
    type Commit = Ticket;

    fn commit(&self, batch: Batch) -> Ticket {
        let (answer, ticket) = oneshot::channel();
        let shared = &*self.writer.shared;
        let mut queue = lock(&shared.queue);
        // If the queue is closed, this function drops the channel for the result. The caller's
        // `Ticket` then reports that the storage is closed.
        if !queue.closed {
            queue.waiting.push_back(Waiting { batch, answer });
            shared.filled.notify_one();
        }
        Ticket(ticket)
    }

    fn database(&self) -> &Database {
        &self.writer.shared.database
    }

    fn free_bytes(&self) -> Option<u64> {
        lock(&self.writer.shared.space).free()
    }
}

impl Writer {
    /// Waits until all submitted batches are written and the thread has ended.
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
        while let Some(group) = self.next_group() {
            let (batches, answers): (Vec<_>, Vec<_>) =
                group.into_iter().map(|waiting| (waiting.batch, waiting.answer)).unzip();
            for (answer, result) in answers.into_iter().zip(self.commit(&batches)) {
                // An error means that nobody waits for the result, because the caller has dropped
                // its `Ticket`.
                answer.send(result).ok();
            }
        }
    }

    /// Waits for batches, and returns as many as fit into one transaction. After the queue is
    /// closed, returns `None` when all batches are written.
    fn next_group(&self) -> Option<Vec<Waiting>> {
        let mut queue = lock(&self.queue);
        while queue.waiting.is_empty() {
            if queue.closed {
                return None;
            }
            queue = self.filled.wait(queue).unwrap_or_else(PoisonError::into_inner);
        }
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
            // The disk refused the whole transaction, so try all its batches again. A retry is safe
            // after a full disk, but never after a failed fsync.
            tracing::warn!("disk full: the reserve is given up");
            return self.database.commit(batches);
        }
        results
    }
}

/// Measures the free disk space, and creates or deletes the file that reserves space.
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

    /// Returns the free disk space without the reserve, in bytes. If the reserve file is missing
    /// and fits on the disk, creates the file first.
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
        // The reserve file of an earlier process can have a different size.
        let held = reserved_in(&self.folder);
        if free.saturating_add(held) > self.reserve_bytes {
            match allocate(&self.folder.join(RESERVE_FILE), self.reserve_bytes) {
                Ok(()) => self.reserved = true,
                // Without a reserve file, the code below subtracts the reserve from the free space.
                Err(error) => tracing::debug!(%error, "cannot make the reserve"),
            }
            if self.reserved {
                return available(&self.folder);
            }
        }
        Some(free.saturating_add(held).saturating_sub(self.reserve_bytes))
    }

    /// Deletes the file that reserves disk space, and returns whether there was one.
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

/// Returns the disk space that the reserve in a folder occupies, in bytes. An earlier process may
/// have created the reserve file.
fn reserved_in(folder: &Path) -> u64 {
    let file = fs::metadata(folder.join(RESERVE_FILE));
    file.map_or(0, |file| file.len().min(file.blocks().saturating_mul(512)))
}

/// The error for a disk that has too little free space for a new node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{folder}: {} of disk space are free, but a first start needs {}: {} to hold back for a full \
     disk (storage.reserve), and {} to write. {}",
    amount(*free), amount(reserve.saturating_add(LOW_SPACE_BYTES)), amount(*reserve),
    amount(LOW_SPACE_BYTES), remedy(*free)
)]
pub struct NoRoom {
    folder: String,
    free: u64,
    reserve: u64,
}

/// Checks that the disk has space for the reserve and for the first data of a new node.
///
/// * Errors: [`NoRoom`]. Its text contains the free space, the necessary space, and advice for the
///   operator.
pub fn has_room_to_begin(folder: &Path, reserve: u64) -> Result<(), NoRoom> {
    let Some(free) = available(folder) else { return Ok(()) };
    let free = free.saturating_add(reserved_in(folder));
    if free > reserve.saturating_add(LOW_SPACE_BYTES) {
        return Ok(());
    }
    Err(NoRoom { folder: folder.display().to_string(), free, reserve })
}

/// Formats a number of bytes for people.
pub(crate) fn amount(bytes: u64) -> String {
    match bytes {
        0..1_048_576 => format!("{} KiB", bytes >> 10),
        1_048_576..10_737_418_240 => format!("{} MiB", bytes >> 20),
        _ => format!("{} GiB", bytes >> 30),
    }
}

/// Returns advice for an operator whose disk has only `free` bytes left. The suggested reserve is
/// half of the usable space, so that the log can use the other half.
fn remedy(free: u64) -> String {
    match (free.saturating_sub(LOW_SPACE_BYTES) / 2) >> 20 {
        0 => "Free some space, or choose another data folder".to_owned(),
        fits => {
            let fits = fits.min(host::disk::RESERVE_BYTES >> 20);
            format!("Free some space, or hold back less: --set storage.reserve={fits}MiB")
        }
    }
}

/// Returns the number of bytes that an ordinary process can still write on the file system of a
/// folder.
pub(crate) fn available(folder: &Path) -> Option<u64> {
    match rustix::fs::statvfs(folder) {
        Ok(stat) => Some(stat.f_bavail.saturating_mul(stat.f_frsize)),
        Err(error) => {
            tracing::debug!(%error, "free space unknown");
            None
        }
    }
}

/// Creates a file that occupies `bytes` on the disk. If the file cannot be created, or if `bytes`
/// is 0, no file is left.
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
    // Shorten the file if an earlier process has created a longer one.
    file.set_len(bytes)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
