//! Tests the Raft log with a single voter, on an in-memory disk with fault injection. The tests
//! include openraft's own test suite for storage implementations.

use std::future::ready;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use openraft::storage::RaftLogStorage;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::vote::RaftVote as _;
use openraft_rt::WatchReceiver;

use tokio::time::Instant;

use super::log::{Fault, LogStore};
use super::machine::StoredChunks;
use super::state_machine::Shared;
use super::*;
use crate::env::disk::{Commit, Disk};
use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::raft::types::{CommittedLeaderId, LogId, RaftEntry, RaftVote};
use crate::storage::faulty_disk::{Fault as DiskFault, Rng, TornDisk};
use crate::storage::{Batch, Database, Op, StorageError};

/// A test disk that commits each batch immediately, in the caller's task.
#[derive(Clone)]
struct InlineDisk {
    database: Arc<Database>,
    low: Arc<AtomicBool>,
}

impl InlineDisk {
    fn open(torn: &TornDisk) -> Self {
        let database = Arc::new(Database::open(torn.clone()).unwrap());
        Self { database, low: Arc::default() }
    }
}

impl Disk for InlineDisk {
    fn commit(&self, batch: Batch) -> Commit {
        Box::pin(ready(self.database.commit_one(batch)))
    }

    fn database(&self) -> &Database {
        &self.database
    }

    fn free_bytes(&self) -> Option<u64> {
        Some(if self.low.load(Ordering::Relaxed) { 0 } else { u64::MAX })
    }
}

/// A state machine for tests. The state machine keeps a list of all applied commands. For each
/// command, the state machine also writes a numbered record to the event log and replies with that
/// number.
#[derive(Clone, Default)]
struct Tape(Arc<Mutex<Vec<Bytes>>>);

impl Tape {
    fn commands(&self) -> Vec<Bytes> {
        self.0.lock().unwrap().clone()
    }
}

struct TapeView(std::vec::IntoIter<Bytes>);

impl Chunks for TapeView {
    fn next_chunk(&mut self) -> Option<Bytes> {
        self.0.next()
    }
}

impl Machine for Tape {
    fn apply(&self, entries: Vec<Entry>) -> BoxFuture<'_, Result<Outcome, MachineError>> {
        Box::pin(async move {
            let mut tape = self.0.lock().unwrap();
            let mut outcome = Outcome::default();
            for entry in entries {
                let reply = match entry.content {
                    Content::Command(command) if command == "poison" => {
                        return Err(MachineError { text: "upgrade this node".to_string() });
                    }
                    Content::Command(command) => {
                        if command == "much work" {
                            outcome.extra_bytes += 100_000;
                        }
                        tape.push(command.clone());
                        let sequence = tape.len() as u64;
                        outcome.batch.push(Op::PutEvent { sequence, record: command });
                        Bytes::copy_from_slice(&sequence.to_le_bytes())
                    }
                    Content::Blank | Content::Members { .. } => Bytes::new(),
                };
                outcome.replies.push(reply);
            }
            Ok(outcome)
        })
    }

    fn snapshot(&self) -> BoxFuture<'_, Result<Box<dyn Chunks>, MachineError>> {
        Box::pin(async move { Ok(Box::new(TapeView(self.commands().into_iter())) as _) })
    }

    fn restore(&self, chunks: StoredChunks) -> BoxFuture<'_, Result<(), MachineError>> {
        Box::pin(async move {
            let read: Result<Vec<Bytes>, StorageError> = chunks.collect();
            *self.0.lock().unwrap() = read.map_err(|e| MachineError { text: e.to_string() })?;
            Ok(())
        })
    }
}

fn command(number: u64) -> Bytes {
    Bytes::from(format!("command {number}"))
}

fn settings() -> Settings {
    Settings { full_retry: Duration::from_millis(20), ..Settings::default() }
}

async fn start(torn: &TornDisk, settings: Settings) -> (Consensus, Tape, InlineDisk) {
    let (disk, tape) = (InlineDisk::open(torn), Tape::default());
    let consensus =
        Consensus::start(Arc::new(disk.clone()), Arc::new(tape.clone()), settings).await.unwrap();
    until(&consensus, |health| health.leader == Some(1)).await;
    (consensus, tape, disk)
}

async fn until(consensus: &Consensus, reached: impl Fn(&Health) -> bool) -> Health {
    let mut watch = consensus.health();
    let wait = async {
        loop {
            let health = watch.borrow_and_update().clone();
            if reached(&health) {
                return health;
            }
            watch.changed().await.unwrap();
        }
    };
    tokio::time::timeout(Duration::from_secs(10), wait).await.expect("health within 10 s")
}

async fn propose(consensus: &Consensus, numbers: std::ops::Range<u64>) {
    let mut pending = Vec::new();
    for number in numbers.clone() {
        pending.push((number, consensus.submit(command(number)).await.unwrap()));
    }
    for (number, reply) in pending {
        let expected = (number + 1).to_le_bytes();
        assert_eq!(reply.await.unwrap(), &expected[..], "command {number}");
    }
}

fn run<T>(test: impl Future<Output = T>) -> T {
    Runtime::run(test)
}

fn open_log(disk: &InlineDisk) -> LogStore {
    LogStore::open(Arc::new(disk.clone()), 1 << 20, Fault::default(), Arc::default()).unwrap()
}

struct Builder;

impl StoreBuilder<TypeConfig, LogStore, StateMachine> for Builder {
    async fn build(
        &self,
    ) -> Result<((), LogStore, StateMachine), openraft::StorageError<TypeConfig>> {
        let disk = InlineDisk::open(&TornDisk::default());
        let shared = Arc::new(Shared::load(&disk).unwrap());
        shared.holes.store(true, Ordering::Relaxed);
        let run = shared.take_over().await;
        let log = open_log(&disk);
        let (machine, fault) = (Arc::new(Tape::default()), Fault::default());
        Ok(((), log, StateMachine { shared, machine, disk: Arc::new(disk), fault, run }))
    }
}

#[test]
fn passes_openraft_s_storage_suite() {
    run(async { Suite::test_all(Builder).await.unwrap() });
}

#[test]
fn ten_thousand_commands_outlive_power_cuts() {
    run(async {
        let torn = TornDisk::default();
        let mut rng = Rng(1);
        for round in 0..5 {
            let (consensus, tape, _) = start(&torn, settings()).await;
            until(&consensus, |health| {
                health.applied.is_some() && health.applied == health.last_log
            })
            .await;
            let expected: Vec<Bytes> = (0..round * 2_000).map(command).collect();
            assert_eq!(tape.commands(), expected, "round {round}");
            propose(&consensus, round * 2_000..(round + 1) * 2_000).await;
            torn.cut();
            // Dropping the `Consensus` handle simulates a process crash. The next loop iteration
            // simulates a restart, which must recover the state from the disk.
            drop(consensus);
            torn.released().await;
            torn.reboot(&mut rng);
        }
        let (consensus, tape, disk) = start(&torn, settings()).await;
        until(&consensus, |h| h.applied.is_some() && h.applied == h.last_log).await;
        assert_eq!(tape.commands().len(), 10_000);
        assert_eq!(disk.database().event_bounds().unwrap(), Some((1, 10_000)));
    });
}

#[test]
fn what_was_answered_before_a_power_cut_in_mid_flight_is_there_after_it() {
    run(async {
        let torn = TornDisk::default();
        let mut rng = Rng(5);
        let mut responded: Vec<Bytes> = Vec::new();
        let mut unknown = 0;
        for round in 0..40 {
            let (consensus, tape, _) = start(&torn, settings()).await;
            until(&consensus, |h| h.applied.is_some() && h.applied == h.last_log).await;
            let kept = tape.commands();
            let missing = responded.iter().find(|command| !kept.contains(command));
            assert_eq!(missing, None, "round {round}");
            torn.arm(DiskFault::PowerCut(rng.below(100)));
            let mut pending = Vec::new();
            for number in 0..200 {
                let command = Bytes::from(format!("{round} {number}"));
                match consensus.submit(command.clone()).await {
                    Ok(reply) => pending.push((command, reply)),
                    Err(_) => break,
                }
                // Yield at random points, so that some commands are written individually and others
                // are written in batches.
                if rng.below(3) == 0 {
                    tokio::task::yield_now().await;
                }
            }
            for (command, reply) in pending {
                match reply.await {
                    Ok(_) => responded.push(command),
                    Err(_) => unknown += 1,
                }
            }
            torn.cut();
            drop(consensus);
            torn.released().await;
            torn.reboot(&mut rng);
        }
        assert!(!responded.is_empty() && unknown > 0, "{} and {unknown}", responded.len());
    });
}

#[test]
fn a_sole_voter_leads_without_waiting_for_an_election() {
    run(async {
        let torn = TornDisk::default();
        let mut best = Duration::MAX;
        // Measure five times and use the shortest duration, because other tests can slow the
        // machine down.
        for _ in 0..5 {
            let disk = InlineDisk::open(&torn);
            let begin = Instant::now();
            let consensus = Consensus::start(Arc::new(disk), Arc::new(Tape::default()), settings())
                .await
                .unwrap();
            until(&consensus, |health| health.leader == Some(1)).await;
            consensus.propose(command(0)).await.unwrap();
            best = best.min(begin.elapsed());
            consensus.shutdown().await;
            drop(consensus);
            torn.released().await;
        }
        assert!(best < LEASE, "{best:?}");
    });
}

#[test]
fn snapshots_shorten_the_log_and_a_start_reads_them() {
    run(async {
        let torn = TornDisk::default();
        let small = Settings { snapshot_entries: 100, keep_entries: 10, ..settings() };
        let (consensus, _, disk) = start(&torn, small.clone()).await;
        propose(&consensus, 0..1_000).await;
        let health = until(&consensus, |health| health.snapshot >= Some(900)).await;
        propose(&consensus, 1_000..1_050).await;
        let deadline = Instant::now() + Duration::from_secs(5);
        while disk.database().log_bounds().unwrap().is_some_and(|(first, _)| first < 600) {
            assert!(Instant::now() < deadline, "never purged: {health:?}");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        drop((consensus, disk));
        torn.released().await;
        torn.cut();
        torn.reboot(&mut Rng(3));
        let (consensus, tape, disk) = start(&torn, small).await;
        propose(&consensus, 1_050..1_051).await;
        assert_eq!(tape.commands(), (0..1_051).map(command).collect::<Vec<_>>());
        // Events must survive the power cut. This includes events that can no longer be recreated,
        // because their Raft log entries have been purged.
        let records = disk.database().events(0, usize::MAX).unwrap();
        assert!(records.iter().map(|(sequence, _)| *sequence).eq(1..=records.len() as u64));
        assert!(records.len() >= 1_050, "{} events", records.len());
    });
}

#[test]
fn no_snapshot_is_begun_where_there_is_little_room() {
    run(async {
        let small = Settings { snapshot_entries: 20, ..settings() };
        let (consensus, _, disk) = start(&TornDisk::default(), small).await;
        propose(&consensus, 0..10).await;
        disk.low.store(true, Ordering::Relaxed);
        consensus.snapshot().await;
        tokio::time::sleep(Duration::from_millis(50)).await;
        assert_eq!(consensus.status().snapshot, None);
        disk.low.store(false, Ordering::Relaxed);
        consensus.snapshot().await;
        until(&consensus, |health| health.snapshot.is_some()).await;
    });
}

#[test]
fn the_log_is_bounded_in_bytes_too() {
    run(async {
        let torn = TornDisk::default();
        let few = Settings { snapshot_bytes: 100_000, ..settings() };
        let (consensus, _, _) = start(&torn, few).await;
        for _ in 0..200 {
            consensus.propose(Bytes::from(vec![7; 1_000])).await.unwrap();
        }
        until(&consensus, |health| health.snapshot.is_some()).await;
    });
}

#[test]
fn a_short_log_that_is_slow_to_apply_gets_a_snapshot() {
    run(async {
        let torn = TornDisk::default();
        let few = Settings { snapshot_bytes: 100_000, ..settings() };
        let (consensus, _, _) = start(&torn, few).await;
        consensus.propose(Bytes::from_static(b"much work")).await.unwrap();
        until(&consensus, |health| health.snapshot.is_some()).await;
    });
}

#[test]
fn a_large_snapshot_is_replaced_only_after_a_quarter_of_its_size_and_leaves_nothing() {
    run(async {
        let torn = TornDisk::default();
        let grow = async |consensus: &Consensus, count| {
            for _ in 0..count {
                consensus.propose(Bytes::from(vec![7; 500_000])).await.unwrap();
            }
        };
        let (consensus, _, disk) = start(&torn, settings()).await;
        grow(&consensus, 10).await;
        consensus.shutdown().await;
        drop((consensus, disk));
        torn.released().await;

        let eager = Settings { snapshot_entries: 5, snapshot_bytes: 1_000, ..settings() };
        let (consensus, _, disk) = start(&torn, eager).await;
        let first = until(&consensus, |health| health.snapshot.is_some()).await.snapshot;
        let chunks_of = |generation| {
            let read = |chunk| disk.database().snapshot_chunk(generation, chunk).unwrap();
            (0..100).filter_map(read).count()
        };
        propose(&consensus, 10..40).await;
        grow(&consensus, 2).await;
        assert_eq!([1, 2].map(chunks_of), [10, 0]);
        grow(&consensus, 1).await;
        until(&consensus, |health| health.snapshot > first).await;
        assert_eq!(chunks_of(1), 0);
        assert!(chunks_of(2) >= 42);
    });
}

#[test]
fn a_full_disk_refuses_and_recovers_inside_the_process() {
    run(async {
        let torn = TornDisk::default();
        let (consensus, tape, disk) = start(&torn, settings()).await;
        propose(&consensus, 0..10).await;
        // When the disk is nearly full, the Raft log rejects a proposal without writing anything.
        disk.low.store(true, Ordering::Relaxed);
        assert_eq!(consensus.propose(command(10)).await, Err(ProposeError::Full));
        disk.low.store(false, Ordering::Relaxed);
        propose(&consensus, 10..11).await;
        // Now let the disk fill up without warning, in the middle of a redb write.
        torn.arm(DiskFault::Full(0));
        assert_eq!(consensus.propose(command(11)).await, Err(ProposeError::Unknown));
        until(&consensus, |health| health.status == RaftStatus::Full).await;
        assert!(consensus.is_alone(), "what it knows may be read");
        assert_eq!(consensus.propose(command(11)).await, Err(ProposeError::Full));
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert_eq!(consensus.status().status, RaftStatus::Full);
        torn.free_space();
        until(&consensus, |h| h.status == RaftStatus::Running && h.leader == Some(1)).await;
        propose(&consensus, 11..20).await;
        assert_eq!(tape.commands(), (0..20).map(command).collect::<Vec<_>>(), "applied once each");
        let records = disk.database().events(0, usize::MAX).unwrap();
        assert_eq!(
            records.len(),
            20,
            "events not yet synced when the disk filled up are there again"
        );
    });
}

#[test]
fn it_starts_on_a_full_disk_and_waits_for_room() {
    run(async {
        let torn = TornDisk::default();
        let (consensus, _, disk) = start(&torn, settings()).await;
        propose(&consensus, 0..3).await;
        consensus.shutdown().await;
        torn.arm(DiskFault::Full(0));
        let tape = Tape::default();
        let consensus =
            Consensus::start(Arc::new(disk), Arc::new(tape.clone()), settings()).await.unwrap();
        assert_eq!(consensus.propose(command(3)).await, Err(ProposeError::Full));
        torn.free_space();
        until(&consensus, |health| health.leader == Some(1)).await;
        propose(&consensus, 3..4).await;
        assert_eq!(tape.commands(), (0..4).map(command).collect::<Vec<_>>());
    });
}

#[test]
fn its_tasks_end_with_the_last_handle() {
    run(async {
        let (consensus, tape, disk) = start(&TornDisk::default(), settings()).await;
        propose(&consensus, 0..3).await;
        let other = consensus.clone();
        drop(consensus);
        propose(&other, 3..4).await;
        drop(other);
        let deadline = Instant::now() + Duration::from_secs(5);
        while Arc::strong_count(&tape.0) > 1 || Arc::strong_count(&disk.database) > 1 {
            assert!(Instant::now() < deadline, "something lives on");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });
}

#[test]
fn a_failed_fsync_stops_it_with_a_clear_text() {
    run(async {
        let torn = TornDisk::default();
        let (consensus, _, _) = start(&torn, settings()).await;
        propose(&consensus, 0..10).await;
        torn.arm(DiskFault::Sync(0));
        assert_eq!(consensus.propose(command(10)).await, Err(ProposeError::Unknown));
        let health =
            until(&consensus, |health| matches!(health.status, RaftStatus::Stopped { .. })).await;
        let RaftStatus::Stopped { text } = health.status else { unreachable!() };
        assert!(text.contains("fsync failed") && text.contains("did not answer"), "{text}");
        let refused = consensus.propose(command(10)).await.unwrap_err();
        assert_eq!(refused, ProposeError::Stopped { text });
    });
}

#[test]
fn a_command_the_machine_does_not_know_stops_it() {
    run(async {
        let (consensus, _, _) = start(&TornDisk::default(), settings()).await;
        assert_eq!(
            consensus.propose(Bytes::from_static(b"poison")).await,
            Err(ProposeError::Unknown)
        );
        let health =
            until(&consensus, |health| matches!(health.status, RaftStatus::Stopped { .. })).await;
        let RaftStatus::Stopped { text } = health.status else { unreachable!() };
        assert!(text.contains("upgrade this node"), "{text}");
    });
}

#[test]
fn too_large_a_command_and_a_proposal_after_shutdown_are_refused() {
    run(async {
        let (consensus, _, _) = start(&TornDisk::default(), settings()).await;
        let large = Bytes::from(vec![0; 1024 * 1024 + 1]);
        let refused = consensus.propose(large).await.unwrap_err();
        assert_eq!(refused, ProposeError::TooLarge { bytes: 1_048_577, limit: 1_048_576 });
        propose(&consensus, 0..1).await;
        consensus.shutdown().await;
        let refused = consensus.propose(command(1)).await.unwrap_err();
        assert_eq!(refused, ProposeError::Stopped { text: "shut down".to_string() });
    });
}

#[test]
fn the_loop_behind_a_channel_applies_in_order() {
    run(async {
        let (link, mut calls) = machine::link();
        let tape = Tape::default();
        let owner = tape.clone();
        let node = tokio::spawn(async move {
            use openraft_rt::MpscReceiver;
            let mut served = 0;
            while let Some(call) = calls.recv().await {
                served += 1;
                match call {
                    machine::Call::Apply { entries, response } => {
                        machine::respond(response, owner.apply(entries).await);
                    }
                    machine::Call::Snapshot { response } => {
                        let view = owner.snapshot().await;
                        machine::respond(response, view);
                    }
                    machine::Call::Restore { chunks, response } => {
                        machine::respond(response, owner.restore(chunks).await);
                    }
                }
            }
            served
        });
        let disk = InlineDisk::open(&TornDisk::default());
        let consensus = Consensus::start(Arc::new(disk), Arc::new(link), settings()).await.unwrap();
        let mut health = consensus.health();
        while health.borrow_and_update().leader.is_none() {
            health.changed().await.unwrap();
        }
        for number in 0..100 {
            let reply = consensus.propose(command(number)).await.unwrap();
            assert_eq!(reply, &(number + 1).to_le_bytes()[..]);
        }
        consensus.snapshot().await;
        while health.borrow_and_update().snapshot.is_none() {
            health.changed().await.unwrap();
        }
        consensus.shutdown().await;
        drop(consensus);
        assert!(node.await.unwrap() > 3);
        assert_eq!(tape.commands().len(), 100);
    });
}

fn id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term), index)
}

fn blank(term: u64, index: u64) -> RaftEntry {
    openraft::Entry { log_id: id(term, index), payload: openraft::EntryPayload::Blank }
}

/// The stored commit index can point past the end of the stored log. A nearly full disk can accept
/// the new commit index but fail to store the log entry at that index.
#[test]
fn a_hint_of_what_is_committed_counts_only_as_far_as_the_log_reaches() {
    run(async {
        for (decided, read) in [(id(2, 1), Some(id(2, 1))), (id(2, 2), None), (id(3, 1), None)] {
            let disk = InlineDisk::open(&TornDisk::default());
            let mut log = open_log(&disk);
            let noop = openraft::storage::IOFlushed::<TypeConfig>::noop();
            log.append([blank(1, 0), blank(2, 1)], noop).await.unwrap();
            log.save_committed(Some(decided)).await.unwrap();
            assert_eq!(open_log(&disk).read_committed().await.unwrap(), read, "{decided}");
        }
    });
}

#[test]
fn writes_out_of_order_are_refused_in_release_too() {
    run(async {
        let disk = InlineDisk::open(&TornDisk::default());
        let mut log = open_log(&disk);
        let noop = openraft::storage::IOFlushed::<TypeConfig>::noop;
        let vote = |term, node| {
            RaftVote::from_leader_id(openraft::vote::RaftLeaderId::new(term, node), false)
        };
        log.save_vote(&vote(3, 1)).await.unwrap();
        log.save_vote(&vote(3, 1)).await.unwrap();
        assert!(log.save_vote(&vote(2, 1)).await.is_err());
        assert!(log.save_vote(&vote(3, 2)).await.is_err(), "one vote a term");
        log.append([blank(1, 0), blank(1, 1), blank(2, 2)], noop()).await.unwrap();
        assert!(log.append([blank(2, 2)], noop()).await.is_err());
        assert!(log.append([blank(2, 4)], noop()).await.is_err());
        assert!(log.append([blank(1, 3)], noop()).await.is_err(), "an older term");
        log.save_committed(Some(id(1, 1))).await.unwrap();
        assert!(log.save_committed(Some(id(1, 0))).await.is_err());
        assert!(log.truncate_after(Some(id(1, 0))).await.is_err(), "committed");
        log.truncate_after(Some(id(1, 1))).await.unwrap();
        log.append([blank(3, 2)], noop()).await.unwrap();
        // After the log is reopened from the same disk, it must contain the same vote and entries
        // as before.
        tokio::time::sleep(Duration::from_millis(20)).await;
        let mut again = open_log(&disk);
        let state = again.get_log_state().await.unwrap();
        assert_eq!((state.last_purged_log_id, state.last_log_id), (None, Some(id(3, 2))));
        assert_eq!(again.read_committed().await.unwrap(), Some(id(1, 1)));
        assert!(again.save_vote(&vote(2, 1)).await.is_err());
    });
}

mod transfers;
