//! Runs a node's real storage code (from the `host` crate) on a simulated disk. The storage commits
//! several write batches together (group commit), and reports each batch's result after the fsync.
//!
//! Each node has a background task, the commit task, which writes all pending batches in one
//! transaction. After the transaction has been fsynced, each caller receives the result for its own
//! batch. The commit task ends when the node dies.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use host::env::disk::{Commit, Disk as HostDisk};
use host::storage::{
    Batch, Database, FileStamp, HistoryMedium, Medium, Memory, Meta, Op, StorageError,
};
use openraft_rt::OneshotSender as _;
use planted_bugs::Bug;
use redb::StorageBackend;

use super::Onlooker;
use crate::clocks::virtual_now;
use crate::disk::Disk;
use crate::runtime::{OnceTx, locked, once};

const WAL: &str = host::storage::WAL_FILE;
/// Small, so that short runs have many checkpoints.
const WAL_BYTES: usize = 128 * 1024;

/// Returns the name of a database file while it is being created.
fn temporary(disk: &Disk) -> String {
    format!("{}.new", disk.database_name())
}

/// Returns the name of an empty file that serves as a flag. The node creates this file to remember
/// that an fsync of the database has failed.
fn suspect_flag(disk: &Disk) -> String {
    format!("{}.suspect", disk.database_name())
}

impl Medium for Disk {
    fn exists(&self) -> io::Result<bool> {
        Ok(Self::exists(self, self.database_name()))
    }

    fn create_temporary(&self) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(self.create(&temporary(self))))
    }

    fn publish(&self) -> io::Result<()> {
        Self::open(self, &temporary(self))?.sync_data()?;
        self.rename(&temporary(self), self.database_name());
        Ok(())
    }

    fn open(&self) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(Self::open(self, self.database_name())?))
    }

    fn wal_bytes(&self) -> usize {
        WAL_BYTES
    }

    fn create_wal(&self) -> io::Result<Box<dyn StorageBackend>> {
        let file = self.create(WAL);
        self.sync_folder();
        Ok(Box::new(file))
    }

    fn open_wal(&self) -> io::Result<Option<Box<dyn StorageBackend>>> {
        Ok(Self::open(self, WAL).ok().map(|file| Box::new(file) as _))
    }

    fn remove_wal(&self) -> io::Result<()> {
        self.remove(WAL);
        Ok(())
    }

    /// Returns the inode number of the database file. Simulated disks do not store when a file was
    /// created.
    fn stamp(&self) -> io::Result<Option<FileStamp>> {
        let inode = Self::open(self, self.database_name())?.inode();
        Ok(Some(FileStamp { inode, born_us: None }))
    }

    fn is_suspect(&self) -> io::Result<bool> {
        Ok(Self::exists(self, &suspect_flag(self)))
    }

    fn set_suspect(&self, suspect: bool) -> io::Result<()> {
        if suspect {
            drop(self.create(&suspect_flag(self)));
        } else {
            self.remove(&suspect_flag(self));
        }
        Ok(())
    }
}

/// The simulated disk of a machine, for use by one process. After the death of the process or the
/// machine, every access to the disk fails. This check is needed because killing a simulated
/// process does not interrupt its current task, which runs on until its next `await`.
#[derive(Debug)]
pub(super) struct ProcessDisk {
    disk: Disk,
    deaths: u64,
    onlooker: Option<Arc<dyn Onlooker>>,
}

impl ProcessDisk {
    pub(super) fn new(disk: &Disk) -> Self {
        Self { disk: disk.clone(), deaths: disk.deaths(), onlooker: None }
    }

    pub(super) fn watched_by(self, onlooker: Option<Arc<dyn Onlooker>>) -> Self {
        Self { onlooker, ..self }
    }

    fn disk(&self) -> io::Result<&Disk> {
        let lives = self.disk.deaths() == self.deaths;
        lives.then_some(&self.disk).ok_or_else(|| io::Error::other("the machine has died"))
    }

    fn give_up_history(&self) -> io::Result<&Disk> {
        let disk = self.disk()?;
        if let Some(onlooker) = self.onlooker.as_ref().filter(|_| disk.exists(disk.database_name()))
        {
            onlooker.history_deleted();
        }
        disk.remove(&suspect_flag(disk));
        Ok(disk)
    }
}

impl Medium for ProcessDisk {
    fn exists(&self) -> io::Result<bool> {
        Medium::exists(self.disk()?)
    }

    fn create_temporary(&self) -> io::Result<Box<dyn StorageBackend>> {
        self.disk()?.create_temporary()
    }

    fn publish(&self) -> io::Result<()> {
        self.disk()?.publish()
    }

    fn open(&self) -> io::Result<Box<dyn StorageBackend>> {
        Medium::open(self.disk()?)
    }

    fn wal_bytes(&self) -> usize {
        WAL_BYTES
    }

    fn create_wal(&self) -> io::Result<Box<dyn StorageBackend>> {
        self.disk()?.create_wal()
    }

    fn open_wal(&self) -> io::Result<Option<Box<dyn StorageBackend>>> {
        self.disk()?.open_wal()
    }

    fn remove_wal(&self) -> io::Result<()> {
        self.disk()?.remove_wal()
    }

    fn stamp(&self) -> io::Result<Option<FileStamp>> {
        self.disk()?.stamp()
    }

    fn is_suspect(&self) -> io::Result<bool> {
        self.disk()?.is_suspect()
    }

    fn set_suspect(&self, suspect: bool) -> io::Result<()> {
        self.disk()?.set_suspect(suspect)
    }
}

impl HistoryMedium for ProcessDisk {
    fn set_aside(&self) -> io::Result<()> {
        let disk = self.give_up_history()?;
        disk.remove(disk.database_name());
        disk.sync_folder();
        Ok(())
    }

    fn replace(&self) -> io::Result<()> {
        self.give_up_history()?.publish()
    }
}

type ResultSender = Result<(), StorageError>;

/// Observes all writes that a node requests from its storage. An implementation of this trait must
/// not call back into the storage.
pub trait WriteObserver: Send + Sync + std::fmt::Debug {
    /// Called when the node writes a log entry, before the entry is on the disk.
    fn logged(&self, index: u64, record: &Bytes);

    /// Called when the node starts writing a new snapshot, before the snapshot reaches the disk.
    fn snapshot(&self);

    /// Called for every storage operation, in order, before the operation reaches the disk.
    fn writes(&self, op: &Op);

    /// Called when the storage rejects an operation, before the error is returned to the node.
    fn refused(&self, op: &Op);

    /// Called before each fsync. `wait` is the virtual time that the fsync will take.
    fn waits(&self, wait: Duration);
}

/// The queue of write batches for the next commit.
#[derive(Debug, Default)]
struct Waiting {
    batches: Vec<(Batch, OnceTx<ResultSender>)>,
    committer: Option<Waker>,
    /// The virtual time at which the present commit has begun.
    busy_since: Option<Duration>,
}

/// A handle to a node's open database. The node opens a new `Store` each time it boots. All clones
/// refer to the same storage.
#[derive(Clone, Debug)]
pub struct Store {
    database: Arc<Database>,
    disk: Disk,
    waiting: Arc<Mutex<Waiting>>,
    observer: Option<Arc<dyn WriteObserver>>,
}

impl Store {
    /// Opens a node's database, or creates a new database if the disk is empty. Also spawns the
    /// background task that commits write batches to the disk.
    ///
    /// * `observer`: an optional observer that is notified of every write to the storage.
    /// * Errors: the same as for [`Database::open`].
    pub async fn open(
        disk: Disk,
        observer: Option<Arc<dyn WriteObserver>>,
    ) -> Result<Self, StorageError> {
        Self::start(Database::open(ProcessDisk::new(&disk))?, disk, observer).await
    }

    /// Like [`Self::open`], but makes an empty database in memory, and writes nothing to the disk.
    pub async fn in_memory(
        disk: Disk,
        observer: Option<Arc<dyn WriteObserver>>,
    ) -> Result<Self, StorageError> {
        Self::start(Database::open(Memory::default())?, disk, observer).await
    }

    async fn start(
        database: Database,
        disk: Disk,
        observer: Option<Arc<dyn WriteObserver>>,
    ) -> Result<Self, StorageError> {
        let database = Arc::new(database);
        disk.flush().await.map_err(|error| StorageError::Io {
            doing: "opening the simulated disk",
            text: error.to_string(),
        })?;
        let store = Self { database, disk, waiting: Arc::default(), observer };
        madsim::task::spawn(store.clone().commit_all());
        Ok(store)
    }

    async fn commit_all(self) {
        loop {
            let (batches, answers): (Vec<_>, Vec<_>) =
                Gather(&self.waiting).await.into_iter().unzip();
            locked(&self.waiting).busy_since = Some(virtual_now());
            let results = self.database.commit(&batches);
            self.report_refused(&batches, &results);
            let flush = self.disk.enqueue();
            if let Some(observer) = &self.observer {
                observer.waits(flush.done_at.saturating_sub(virtual_now()));
            }
            let mut pending: Vec<_> = answers.into_iter().zip(results).collect();
            if planted_bugs::planted(Bug::AckBeforeFsync) {
                respond(&mut pending);
            }
            if self.disk.finish(flush).await.is_err() {
                // The machine crashed during the fsync, so the tasks that were waiting for the
                // commit results no longer exist.
                return;
            }
            locked(&self.waiting).busy_since = None;
            respond(&mut pending);
        }
    }

    fn report_refused(&self, batches: &[Batch], results: &[ResultSender]) {
        let Some(observer) = &self.observer else { return };
        let refused = batches.iter().zip(results).filter(|(_, result)| result.is_err());
        for op in refused.flat_map(|(batch, _)| batch.ops()) {
            observer.refused(op);
        }
    }
}

fn respond(pending: &mut Vec<(OnceTx<ResultSender>, ResultSender)>) {
    for (to, result) in pending.drain(..) {
        // Ignore a send error, because the node might have stopped waiting for the commit result.
        // The batch is stored whether or not anyone receives the commit result.
        let _ = to.send(result);
    }
}

/// A future that resolves to all pending write batches. The future waits if no batch is pending.
struct Gather<'a>(&'a Mutex<Waiting>);

impl Future for Gather<'_> {
    type Output = Vec<(Batch, OnceTx<ResultSender>)>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let mut waiting = locked(self.0);
        if waiting.batches.is_empty() {
            waiting.committer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(std::mem::take(&mut waiting.batches))
    }
}

impl HostDisk for Store {
    fn commit(&self, batch: Batch) -> Commit {
        if let Some(observer) = &self.observer {
            for op in batch.ops() {
                observer.writes(op);
                #[expect(clippy::wildcard_enum_match_arm, reason = "the rest needs no other call")]
                match op {
                    Op::PutLog { index, record, .. } => observer.logged(*index, record),
                    Op::PutMeta { key: Meta::Snapshot, .. } => observer.snapshot(),
                    _ => {}
                }
            }
        }
        let (sender, receiver) = once();
        let mut waiting = locked(&self.waiting);
        waiting.batches.push((batch, sender));
        if let Some(committer) = waiting.committer.take() {
            committer.wake();
        }
        let died = |_| Err(StorageError::Stopped { text: "the machine has died".to_owned() });
        Box::pin(async move { receiver.await.unwrap_or_else(died) })
    }

    fn busy_for(&self) -> Duration {
        let since = locked(&self.waiting).busy_since;
        since.map_or(Duration::ZERO, |at| virtual_now().saturating_sub(at))
    }

    fn database(&self) -> &Database {
        &self.database
    }

    fn free_bytes(&self) -> Option<u64> {
        self.disk.free()
    }
}
