//! Tests the Raft log on a real disk: write ordering, group commit, restarts and performance.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use host::raft::machine::StoredChunks;
use host::raft::{Chunks, Consensus, Content, Entry, Machine, MachineError, Outcome, Settings};
use host::storage::Op;
use openraft_rt::WatchReceiver;

use super::*;

/// A temporary folder for one test. The folder is removed when this value is dropped.
struct TempDir(PathBuf);

impl TempDir {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("tern-{name}-{}", std::process::id()));
        fs::remove_dir_all(&path).ok();
        Self(path)
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        fs::remove_dir_all(&self.0).ok();
    }
}

fn row(sequence: u64) -> Batch {
    Batch::new().with(Op::PutEvent { sequence, record: Bytes::from(vec![7; 100]) })
}

#[tokio::test]
async fn batches_are_durable_in_the_order_submitted() {
    let place = TempDir::new("order");
    let disk = FileDisk::open(&place.0, 0).unwrap();
    let log = |index: u64| {
        let after = index.checked_sub(1);
        Batch::new().with(Op::PutLog { after, index, record: Bytes::from_static(b"x") })
    };
    // The storage accepts batches of log entries only in index order.
    let tickets: Vec<Commit> = (0..10_000).map(|index| disk.commit(log(index))).collect();
    for ticket in tickets.into_iter().rev() {
        ticket.await.unwrap();
    }
    // Dropping the `FileDisk` writes all submitted batches, even those that no caller is waiting
    // for.
    drop(disk.commit(log(10_000)));
    drop(disk);
    let disk = FileDisk::open(&place.0, 0).unwrap();
    assert_eq!(disk.database().log_bounds().unwrap(), Some((0, 10_000)));
    assert!(matches!(FileDisk::open(&place.0, 0), Err(StorageError::Locked { .. })));
}

#[tokio::test]
async fn a_closed_disk_frees_its_folder_although_somebody_reads_it() {
    let place = TempDir::new("closed");
    let disk = FileDisk::open(&place.0, 0).unwrap();
    drop(disk.commit(row(1)));
    let reader = disk.clone();
    disk.close();
    assert!(matches!(reader.commit(row(2)).await, Err(StorageError::Stopped { .. })));
    assert!(matches!(reader.database().events(0, 9), Err(StorageError::Stopped { .. })));
    let again = FileDisk::open(&place.0, 0).unwrap();
    assert_eq!(again.database().events(0, 9).unwrap().len(), 1, "the same file");
    again.close();
    fs::rename(place.0.join("tern.redb"), place.0.join("aside")).unwrap();
    let next = FileDisk::open(&place.0, 0).unwrap();
    assert_eq!(next.database().events(0, 9).unwrap().len(), 0, "a new file");
    drop((disk, reader));
    assert!(matches!(FileDisk::open(&place.0, 0), Err(StorageError::Locked { .. })));
}

#[tokio::test]
async fn a_reserve_is_taken_given_up_and_taken_again() {
    let place = TempDir::new("reserve");
    let bytes = 1024 * 1024;
    let disk = FileDisk::open(&place.0, bytes).unwrap();
    let free = disk.free_bytes().unwrap();
    let reserve = place.0.join(RESERVE_FILE);
    assert_eq!(fs::metadata(&reserve).unwrap().len(), bytes);
    assert!(free > bytes, "a test machine with next to no space");
    let space = &disk.writer.shared.space;
    assert!(lock(space).give_up_reserve());
    assert!(!lock(space).give_up_reserve(), "only once");
    assert!(!reserve.exists());
    // The test has just deleted the `reserve` file. Calling `free_bytes` recreates the file as a
    // side effect, if the disk has enough room.
    disk.free_bytes().unwrap();
    assert!(reserve.exists());
    disk.commit(row(1)).await.unwrap();
}

/// A simple state machine for tests, which stores the last command and a count of all commands.
#[derive(Clone, Default)]
struct Counter(Arc<Mutex<(u64, Bytes)>>);

struct View(Option<Bytes>);

impl Chunks for View {
    fn next_chunk(&mut self) -> Option<Bytes> {
        self.0.take()
    }
}

impl Machine for Counter {
    fn apply(&self, entries: Vec<Entry>) -> BoxFuture<'_, Result<Outcome, MachineError>> {
        Box::pin(async move {
            let mut state = self.0.lock().unwrap();
            let mut outcome = Outcome::default();
            for entry in entries {
                outcome.replies.push(if let Content::Command(command) = entry.content {
                    state.0 += 1;
                    state.1 = command.clone();
                    outcome.batch.push(Op::PutEvent { sequence: state.0, record: command.clone() });
                    command
                } else {
                    Bytes::new()
                });
            }
            Ok(outcome)
        })
    }

    fn snapshot(&self) -> BoxFuture<'_, Result<Box<dyn Chunks>, MachineError>> {
        Box::pin(async move {
            let count = Bytes::copy_from_slice(&self.0.lock().unwrap().0.to_le_bytes());
            Ok(Box::new(View(Some(count))) as _)
        })
    }

    fn restore(&self, chunks: StoredChunks) -> BoxFuture<'_, Result<(), MachineError>> {
        Box::pin(async move {
            for chunk in chunks {
                let bytes = chunk.map_err(|e| MachineError { text: e.to_string() })?;
                self.0.lock().unwrap().0 = u64::from_le_bytes(bytes[..].try_into().unwrap());
            }
            Ok(())
        })
    }
}

async fn start(place: &TempDir) -> (Consensus, Counter) {
    crate::executor::install();
    // After a restart, tasks from the previous instance can briefly keep the data folder locked.
    let disk = loop {
        match FileDisk::open(&place.0, 0) {
            Err(StorageError::Locked { .. }) => tokio::time::sleep(Duration::from_millis(1)).await,
            other => break other.unwrap(),
        }
    };
    let counter = Counter::default();
    let consensus =
        Consensus::start(Arc::new(disk), Arc::new(counter.clone()), Settings::default())
            .await
            .unwrap();
    let mut health = consensus.health();
    while health.borrow_and_update().leader.is_none() {
        health.changed().await.unwrap();
    }
    (consensus, counter)
}

/// Proposes many commands concurrently, and waits for all replies.
async fn propose(consensus: &Consensus, numbers: Range<u64>) {
    let mut pending = VecDeque::new();
    for number in numbers {
        let command =
            Bytes::from(format!("an uplink of about sixty bytes, as small as they come {number}"));
        pending.push_back((command.clone(), consensus.submit(command).await.unwrap()));
        if pending.len() > 2_000
            && let Some((command, reply)) = pending.pop_front()
        {
            assert_eq!(reply.await.unwrap(), command);
        }
    }
    for (command, reply) in pending {
        assert_eq!(reply.await.unwrap(), command);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_thousand_proposals_outlive_an_abrupt_end() {
    let place = TempDir::new("proposals");
    let (consensus, counter) = start(&place).await;
    propose(&consensus, 0..10_000).await;
    assert_eq!(counter.0.lock().unwrap().0, 10_000);
    // Drop the Raft instance without shutting it down, to simulate a process crash.
    drop(consensus);
    drop(counter);
    let (consensus, counter) = start(&place).await;
    propose(&consensus, 10_000..10_001).await;
    assert_eq!(counter.0.lock().unwrap().0, 10_001);
    consensus.shutdown().await;
}

/// Run this benchmark with `cargo test -p runtime --release -- --ignored --nocapture measure`.
#[ignore = "measurement: the speed of the disk"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn measure_pipelined_proposals() {
    let place = TempDir::new("measure");
    let begin = Instant::now();
    let (consensus, _) = start(&place).await;
    eprintln!("created and led after {:?}", begin.elapsed());
    propose(&consensus, 0..10_000).await;
    for _ in 0..3 {
        let begin = Instant::now();
        propose(&consensus, 0..100_000).await;
        eprintln!("{:.0} proposals/s", 100_000.0 / begin.elapsed().as_secs_f64());
    }
    let begin = Instant::now();
    for number in 0..1_000 {
        propose(&consensus, number..number + 1).await;
    }
    eprintln!("{:?} for one alone", begin.elapsed() / 1_000);
    // Simulate a killed process by copying the storage file while it is open. The copy was not
    // closed cleanly, so redb reads and verifies the entire file when opening it.
    let killed = TempDir::new("killed");
    fs::create_dir_all(&killed.0).unwrap();
    let bytes = fs::copy(place.0.join("tern.redb"), killed.0.join("tern.redb")).unwrap();
    let begin = Instant::now();
    drop(Database::open_folder(&killed.0).unwrap());
    eprintln!("a file of {} MiB repaired after {:?}", bytes >> 20, begin.elapsed());
    let begin = Instant::now();
    consensus.shutdown().await;
    drop(consensus);
    let (consensus, counter) = start(&place).await;
    let count = counter.0.lock().unwrap().0;
    eprintln!("down and up again after {:?} with {count}", begin.elapsed());
    consensus.shutdown().await;
}
