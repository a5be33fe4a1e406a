//! Tests snapshot transfers between nodes under lost responses, competing senders, full disks and
//! power cuts.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;

use openraft::RaftSnapshotBuilder as _;
use openraft::storage::RaftStateMachine as _;
use openraft::vote::RaftLeaderId;

use super::super::network::{ResponseFuture, Transport};
use super::*;
use crate::peer::link::RequestError;
use crate::peer::message::{Rejection, Request, Response};
use crate::raft::types::SnapshotMeta;
use crate::raft::wire::{SnapshotHeader, WireVote};

/// An in-process mock network that connects the nodes of a test. The mock network can drop the
/// acknowledgements of selected snapshot chunks.
#[derive(Clone, Default)]
struct Hall {
    nodes: Arc<Mutex<BTreeMap<u64, Consensus>>>,
    lose: Arc<Mutex<Vec<u32>>>,
    chunks: Arc<AtomicU64>,
    farthest: Arc<AtomicU64>,
}

impl Transport for Hall {
    fn request(&self, target: u64, request: Request, _: Duration) -> ResponseFuture<'_> {
        Box::pin(async move {
            let node = self.nodes.lock().unwrap().get(&target).cloned();
            let node = node.ok_or_else(|| RequestError::Unreachable("not there".into()))?;
            let mut chunk = None;
            if let Request::SnapshotChunk { chunk: number, .. } = &request {
                chunk = Some(*number);
            }
            let response = node.handle_request(request).await.unwrap();
            if let Some(chunk) = chunk {
                self.chunks.fetch_add(1, Ordering::Relaxed);
                let shown = node.status().receiving.map_or(0, |transfer| transfer.done);
                self.farthest.fetch_max(u64::from(shown), Ordering::Relaxed);
                let mut lose = self.lose.lock().unwrap();
                if lose.contains(&chunk) {
                    lose.retain(|other| *other != chunk);
                    return Err(RequestError::Unknown);
                }
            }
            Ok(response)
        })
    }
}

impl Hall {
    async fn start(
        &self,
        id: u64,
        initial_voters: &[u64],
        settings: Settings,
    ) -> (Consensus, Tape) {
        let settings = Settings {
            raft_id: id,
            initial_voters: initial_voters.iter().copied().collect(),
            ..settings
        };
        let (disk, tape) = (InlineDisk::open(&TornDisk::default()), Tape::default());
        let members = Arc::new(self.clone());
        let node =
            Consensus::start_among(members, Arc::new(disk), Arc::new(tape.clone()), settings)
                .await
                .unwrap();
        self.nodes.lock().unwrap().insert(id, node.clone());
        (node, tape)
    }
}

fn opening(term: u64, index: u64, chunks: u32) -> SnapshotHeader {
    let leader = openraft::vote::leader_id_std::LeaderId::new(term, 9);
    let vote = RaftVote::from_leader_id(leader, true);
    let meta = SnapshotMeta {
        last_log_id: Some(LogId::new(CommittedLeaderId::new(term), index)),
        ..SnapshotMeta::default()
    };
    SnapshotHeader::of(WireVote::of(&vote), &meta, chunks)
}

async fn begin(node: &Consensus, opening: SnapshotHeader) -> u64 {
    match node.handle_request(Request::SnapshotBegin(opening)).await {
        Some(Response::Transfer(transfer)) => transfer,
        other => panic!("{other:?}"),
    }
}

async fn chunk(node: &Consensus, transfer: u64, chunk: u32) -> Response {
    let bytes = format!("piece {chunk}").into_bytes();
    node.handle_request(Request::SnapshotChunk { transfer, chunk, bytes }).await.unwrap()
}

fn is_refused(response: &Response) -> bool {
    matches!(response, Response::No(Rejection::Because(_)))
}

#[test]
fn a_member_gets_a_snapshot_in_chunks_although_responses_are_lost() {
    run(async {
        let hall = Hall::default();
        let short = Settings { snapshot_entries: 50, keep_entries: 1, ..settings() };
        let (leader, _) = hall.start(1, &[1], short.clone()).await;
        until(&leader, |health| health.leader == Some(1)).await;
        propose(&leader, 0..400).await;
        leader.snapshot().await;
        until(&leader, |health| health.snapshot >= Some(350)).await;
        hall.lose.lock().unwrap().extend([0, 3, 349]);
        let (late, tape) = hall.start(2, &[], short).await;
        leader.add_learner(2).await.unwrap();
        until(&late, |health| health.applied.is_some_and(|at| at >= 400)).await;
        let deadline = Instant::now() + Duration::from_secs(10);
        while tape.commands().len() < 400 {
            assert!(Instant::now() < deadline, "{}", tape.commands().len());
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        assert_eq!(tape.commands(), (0..400).map(command).collect::<Vec<_>>());
        let sent = hall.chunks.load(Ordering::Relaxed);
        assert!((350..500).contains(&sent), "{sent}: no chunk but those lost was sent again");
        assert!(hall.farthest.load(Ordering::Relaxed) > 300, "progress is shown");
        assert_eq!(late.status().receiving, None);
        // The leader might still be waiting for the follower to acknowledge the last snapshot
        // chunk.
        while !leader.membership().sending.is_empty() {
            assert!(Instant::now() < deadline, "the leader never learns that all has arrived");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    });
}

#[test]
fn who_stands_still_is_not_alone_for_that() {
    run(async {
        let hall = Hall::default();
        let (leader, _) = hall.start(1, &[1], settings()).await;
        until(&leader, |health| health.leader == Some(1)).await;
        let (other, _) = hall.start(2, &[], settings()).await;
        leader.add_learner(2).await.unwrap();
        until(&other, |health| health.leader == Some(1)).await;
        other.shutdown().await;
        leader.shutdown().await;
        assert!(!other.is_alone(), "others decide, and it would not know");
        assert!(leader.is_alone());
    });
}

#[test]
fn a_snapshot_built_here_spares_the_chunks_of_one_that_is_coming() {
    run(async {
        let (node, _, disk) = start(&TornDisk::default(), settings()).await;
        propose(&node, 0..20).await;
        let transfer = begin(&node, opening(100, 1_000, 3)).await;
        assert_eq!(chunk(&node, transfer, 0).await, Response::Yes);
        node.snapshot().await;
        until(&node, |health| health.snapshot.is_some()).await;
        assert!(disk.database().snapshot_chunk(transfer, 0).unwrap().is_some());
        assert_eq!(node.status().receiving, Some(Transfer { done: 1, chunks: 3 }));
        // Starting a second snapshot transfer abandons the first transfer. The node must delete the
        // abandoned chunks the next time it takes a snapshot of its own.
        begin(&node, opening(101, 1_000, 3)).await;
        propose(&node, 20..25).await;
        let last = node.status().snapshot;
        node.snapshot().await;
        until(&node, |health| health.snapshot > last).await;
        assert!(disk.database().snapshot_chunk(transfer, 0).unwrap().is_none());
    });
}

#[test]
fn a_snapshot_from_the_leader_may_overtake_one_that_is_being_built() {
    run(async {
        let ((), _, mut node) = Builder.build().await.unwrap();
        node.machine.restore(Box::new([0].map(command).map(Ok).into_iter())).await.unwrap();
        let mut builder = node.get_snapshot_builder().await;

        let ((), _, mut leader) = Builder.build().await.unwrap();
        leader.machine.restore(Box::new([0, 1].map(command).map(Ok).into_iter())).await.unwrap();
        let sent = leader.get_snapshot_builder().await.build_snapshot().await.unwrap();
        let last_log_id = Some(LogId::new(CommittedLeaderId::new(1), 9));
        let meta = SnapshotMeta { last_log_id, ..SnapshotMeta::default() };
        node.install_snapshot(&meta, sent.snapshot).await.unwrap();

        let own = builder.build_snapshot().await.expect("an error would stop the node");
        assert_eq!(node.disk.database().snapshot_chunk(own.snapshot.generation, 0), Ok(None));
        let current = node.get_current_snapshot().await.unwrap().unwrap();
        assert_eq!((current.meta.last_log_id, current.snapshot.read().count()), (last_log_id, 2));
    });
}

#[test]
fn of_two_senders_the_newer_leader_s_snapshot_is_taken() {
    run(async {
        let (node, _, _) = start(&TornDisk::default(), settings()).await;
        propose(&node, 0..1).await;
        let deposed = node.handle_request(Request::SnapshotBegin(opening(0, 1_000, 2))).await;
        assert!(matches!(deposed, Some(Response::Installed(_))), "{deposed:?}");
        let old = begin(&node, opening(50, 1_000, 2)).await;
        assert_eq!(chunk(&node, old, 0).await, Response::Yes);
        let new = begin(&node, opening(60, 1_000, 2)).await;
        assert!(is_refused(&chunk(&node, old, 1).await));
        let again = node.handle_request(Request::SnapshotBegin(opening(50, 1_000, 2))).await;
        assert!(matches!(again, Some(Response::Installed(_))), "{again:?}");
        assert_eq!(chunk(&node, new, 0).await, Response::Yes);
        assert_eq!(chunk(&node, new, 1).await, Response::Yes);
        assert!(is_refused(
            &node.handle_request(Request::SnapshotEnd { transfer: old }).await.unwrap()
        ));
    });
}

#[test]
fn a_chunk_that_comes_twice_counts_once_and_none_is_left_out() {
    run(async {
        let (node, _, disk) = start(&TornDisk::default(), settings()).await;
        propose(&node, 0..1).await;
        let transfer = begin(&node, opening(50, 1_000, 3)).await;
        for _ in 0..2 {
            assert_eq!(chunk(&node, transfer, 0).await, Response::Yes);
        }
        assert!(is_refused(&chunk(&node, transfer, 2).await));
        assert!(is_refused(&node.handle_request(Request::SnapshotEnd { transfer }).await.unwrap()));
        assert_eq!(chunk(&node, transfer, 1).await, Response::Yes);
        assert!(is_refused(&chunk(&node, transfer, 0).await), "older than the last");
        assert_eq!(chunk(&node, transfer, 2).await, Response::Yes);
        assert!(is_refused(&chunk(&node, transfer, 3).await), "there are three");
        assert_eq!(node.status().receiving, Some(Transfer { done: 3, chunks: 3 }));
        // Simulate data loss by deleting the received chunks just before the transfer completes.
        // The node must then refuse to install the snapshot.
        let keep = Op::DropSnapshotsExcept { keep: vec![] };
        disk.database().commit_one(Batch::new().with(keep)).unwrap();
        assert!(is_refused(&node.handle_request(Request::SnapshotEnd { transfer }).await.unwrap()));
        propose(&node, 1..2).await;
    });
}

#[test]
fn a_full_disk_refuses_a_chunk_and_takes_it_later() {
    run(async {
        let torn = TornDisk::default();
        let (node, _, disk) = start(&torn, settings()).await;
        propose(&node, 0..1).await;
        disk.low.store(true, Ordering::Relaxed);
        let refused = node.handle_request(Request::SnapshotBegin(opening(50, 1_000, 2))).await;
        assert_eq!(refused, Some(Response::No(Rejection::DiskFull)));
        disk.low.store(false, Ordering::Relaxed);
        let transfer = begin(&node, opening(50, 1_000, 2)).await;
        torn.arm(DiskFault::Full(0));
        assert_eq!(chunk(&node, transfer, 0).await, Response::No(Rejection::DiskFull));
        torn.free_space();
        assert_eq!(chunk(&node, transfer, 0).await, Response::Yes);
        assert_eq!(chunk(&node, transfer, 1).await, Response::Yes);
    });
}

#[test]
fn an_fsync_that_fails_under_a_chunk_stops_the_node() {
    run(async {
        let torn = TornDisk::default();
        let (node, _, _) = start(&torn, settings()).await;
        propose(&node, 0..1).await;
        let transfer = begin(&node, opening(50, 1_000, 2)).await;
        torn.arm(DiskFault::Sync(0));
        assert!(is_refused(&chunk(&node, transfer, 0).await));
        let health =
            until(&node, |health| matches!(health.status, RaftStatus::Stopped { .. })).await;
        let RaftStatus::Stopped { text } = health.status else { unreachable!() };
        assert!(text.contains("fsync failed"), "{text}");
    });
}

#[test]
fn chunks_of_a_snapshot_cut_short_by_a_power_cut_are_swept() {
    run(async {
        let torn = TornDisk::default();
        let (node, _, disk) = start(&torn, settings()).await;
        propose(&node, 0..10).await;
        let transfer = begin(&node, opening(50, 1_000, 2)).await;
        assert_eq!(chunk(&node, transfer, 0).await, Response::Yes);
        drop((node, disk));
        torn.released().await;
        torn.cut();
        torn.reboot(&mut Rng(7));
        let (node, tape, disk) = start(&torn, settings()).await;
        propose(&node, 10..11).await;
        assert_eq!(tape.commands().len(), 11);
        assert!(disk.database().snapshot_chunk(transfer, 0).unwrap().is_none());
        assert!(is_refused(&chunk(&node, transfer, 1).await));
    });
}

#[test]
fn no_snapshot_is_made_while_one_is_being_sent() {
    run(async {
        let (node, _, _) = start(&TornDisk::default(), settings()).await;
        propose(&node, 0..20).await;
        let pin = node.inner.shared.pins.pin_for_sending(1);
        node.snapshot().await;
        tokio::time::sleep(Duration::from_millis(50)).await;
        assert_eq!(node.status().snapshot, None);
        drop(pin);
        node.snapshot().await;
        until(&node, |health| health.snapshot.is_some()).await;
    });
}
