//! Tests how a node tracks the gaps in its event log. The tests cover snapshot installation, the
//! fetching of missing events, crashes and full disks.

use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;

use super::*;
use crate::env::disk::Commit;
use crate::env::runtime::Runtime;
use crate::storage::Database;
use crate::storage::faulty_disk::{Fault as DiskFault, Rng, TornDisk};
use crate::storage::missing_events::read_kept;

#[derive(Clone)]
struct Inline(Arc<Database>);

impl Inline {
    fn open(torn: &TornDisk) -> Self {
        Self(Arc::new(Database::open(torn.clone()).unwrap()))
    }

    fn put(&self, records: std::ops::Range<u64>) {
        let put = |sequence| Op::PutEvent { sequence, record: Bytes::from_static(b"row") };
        self.0.commit_one(records.map(put).collect::<Batch>().lazily()).unwrap();
    }
}

impl Disk for Inline {
    fn commit(&self, batch: Batch) -> Commit {
        Box::pin(ready(self.0.commit_one(batch)))
    }

    fn database(&self) -> &Database {
        &self.0
    }

    fn free_bytes(&self) -> Option<u64> {
        None
    }
}

fn backfill(disk: &Inline) -> Backfill {
    Backfill::load(Arc::new(disk.clone())).unwrap().0
}

fn records(range: std::ops::Range<u64>) -> Vec<EventRecord> {
    range.map(|sequence| EventRecord { sequence, record: b"row".to_vec() }).collect()
}

fn store(backfill: &Backfill, range: std::ops::Range<u64>) -> Result<(), StorageError> {
    Runtime::run(backfill.store(range.start, range.end, records(range)))
}

/// Calls [`Backfill::jump_to`] with the given event sequence numbers.
fn jump(backfill: &Backfill, before: u64, first: u64, next: u64) {
    backfill.jump_to(before, first, next).unwrap();
}

#[test]
fn ranges_are_added_merged_and_taken_away() {
    let mut missing = MissingEvents::default();
    missing.add(5, 10);
    missing.add(10, 12);
    assert_eq!(missing.0, [(5, 12)], "one jump after the other");
    missing.add(20, 30);
    assert_eq!(missing.0, [(20, 30), (5, 12)], "connected clients wait for the later");
    assert_eq!(missing.cover(), Some((5, 30)));
    assert_eq!(MissingEvents::decode(&missing.encode()).unwrap().0, [(5, 30)]);
    missing.remove(22, 24);
    missing.remove(0, 6);
    assert_eq!(missing.0, [(20, 22), (24, 30), (6, 12)]);
    missing.remove(6, 12);
    missing.remove(1, 100);
    assert_eq!(missing.cover(), None);
    assert_eq!(MissingEvents::decode(&missing.encode()).unwrap(), missing);
    assert!(MissingEvents::decode(&[2; 17]).is_err() && MissingEvents::decode(&[1; 3]).is_err());
}

#[test]
fn a_node_that_has_all_its_events_misses_none() {
    let disk = Inline::open(&TornDisk::default());
    disk.put(1..100);
    let backfill = backfill(&disk);
    jump(&backfill, 1, 1, 100);
    jump(&backfill, 1, 1, 60);
    assert_eq!(backfill.ranges(), []);
    assert_eq!(disk.0.meta(Meta::MissingEvents).unwrap(), None, "nothing is written for it");
}

#[test]
fn a_gap_outlives_every_power_cut_whatever_was_lost_with_it() {
    for cut_after in 0..4 {
        let torn = TornDisk::default();
        let disk = Inline::open(&torn);
        disk.put(1..10);
        disk.0.commit_one(Batch::new()).unwrap();
        let before = backfill(&disk);
        jump(&before, 10, 1, 50);
        if cut_after > 0 {
            disk.put(50..60);
        }
        if cut_after > 1 {
            disk.0.commit_one(Batch::new()).unwrap();
        }
        if cut_after > 2 {
            store(&before, 10..20).unwrap();
        }
        torn.cut();
        drop((before, disk));
        torn.reboot(&mut Rng(cut_after));
        let disk = Inline::open(&torn);
        let after = backfill(&disk);
        // The snapshot covers the events with sequence numbers below 50. Replaying the Raft log
        // recreates the events with sequence numbers 50 and above.
        jump(&after, 1, 1, 50);
        disk.put(50..60);
        let known = disk.0.events(1, 100).unwrap();
        let known: Vec<u64> = known.into_iter().map(|(sequence, _)| sequence).collect();
        let missing = after.ranges();
        for sequence in 1..60 {
            let is_missing = missing.iter().any(|(from, to)| (*from..*to).contains(&sequence));
            assert!(is_missing || known.contains(&sequence), "{cut_after}: {sequence} {missing:?}");
        }
        while let Some((from, to)) = after.next(0) {
            if !after.skip_present(from, to).unwrap() {
                store(&after, from..to.min(from + 7)).unwrap();
            }
        }
        assert!(disk.0.events(1, 100).unwrap().iter().map(|(at, _)| *at).eq(1..60));
    }
}

#[test]
fn events_that_are_fetched_while_the_disk_is_full_are_kept() {
    let torn = TornDisk::default();
    let disk = Inline::open(&torn);
    let backfill = backfill(&disk);
    jump(&backfill, 1, 1, 20);
    torn.arm(DiskFault::Full(0));
    let large = Op::PutLocalRecord { key: "x".into(), value: vec![7; 1 << 20].into() };
    assert_eq!(disk.0.commit_one(Batch::new().with(large)), Err(StorageError::Full));
    assert_eq!(store(&backfill, 1..10), Ok(()));
    assert_eq!(backfill.ranges(), [(10, 20)]);
    torn.free_space();
    disk.0.commit_one(Batch::new()).unwrap();
    while let Some((from, to)) = backfill.next(0) {
        if !backfill.skip_present(from, to).unwrap() {
            store(&backfill, from..to.min(from + 5)).unwrap();
        }
    }
    assert!(disk.0.events(1, 100).unwrap().iter().map(|(at, _)| *at).eq(1..20));
}

#[test]
fn what_the_log_keeps_no_more_is_not_wanted() {
    let disk = Inline::open(&TornDisk::default());
    let backfill = backfill(&disk);
    jump(&backfill, 1, 30, 50);
    assert_eq!(backfill.ranges(), [(30, 50)]);
    backfill.trim(40);
    assert_eq!(backfill.ranges(), [(40, 50)]);
    backfill.give_up(40, 45);
    assert_eq!(backfill.ranges(), [(45, 50)]);
}

#[test]
fn a_response_counts_up_to_its_first_gap_or_lie() {
    // These test records do not contain validly encoded events, so all of them must be rejected.
    assert!(validate(records(5..9), 5, 9).is_empty());
    assert!(validate(records(6..9), 5, 9).is_empty());
}

#[test]
fn a_reader_passes_the_gaps_between_spared_events_only_where_none_is_missing() {
    let disk = Inline::open(&TornDisk::default());
    let read = |from, whole_from| {
        let kept = read_kept(&disk.0, from, 99, whole_from).unwrap();
        (kept.records.iter().map(|(sequence, _)| *sequence).collect::<Vec<_>>(), kept.end)
    };
    let backfill = backfill(&disk);
    jump(&backfill, 1, 3, 22);
    assert_eq!(backfill.next(20), Some((20, 22)), "the whole part comes first");
    store(&backfill, 20..22).unwrap();
    assert_eq!((backfill.next(20), read(3, 20)), (Some((3, 20)), (vec![], 3)));
    Runtime::run(backfill.store(3, 10, records(5..7))).unwrap();
    assert_eq!(read(3, 20), (vec![5, 6], 10));
    Runtime::run(backfill.store(10, 20, Vec::new())).unwrap();
    assert_eq!(read(3, 20), (vec![5, 6, 20, 21], 22));
    assert_eq!(read(7, 15), (vec![20, 21], 22), "what no member has is not waited for");
    disk.0.commit_one(Batch::new().with(Op::DropEventsBelow { sequence: 20 })).unwrap();
    assert_eq!(read(7, 15), (vec![], 15), "the state has yet to account for 15 to 19");
}

/// Returns a disk with the events 1 to 5, of which 3 is damaged.
fn with_damage() -> Inline {
    with_damage_on(&TornDisk::default())
}

fn with_damage_on(torn: &TornDisk) -> Inline {
    let (disk, needle) = (Inline::open(torn), Bytes::from_static(b"the third of five events"));
    disk.put(1..6);
    let third = Op::PutEvent { sequence: 3, record: needle.clone() };
    disk.0.commit_one(Batch::new().with(third)).unwrap();
    drop(disk);
    assert!(torn.rot(&needle) >= 1);
    Inline::open(torn)
}

fn sequences(read: Result<Vec<(u64, Bytes)>, StorageError>) -> Vec<u64> {
    read.unwrap().into_iter().map(|(sequence, _)| sequence).collect()
}

#[test]
fn a_damaged_event_is_a_gap_until_it_is_stored_again() {
    let disk = with_damage();
    let (backfill, mut woken) = Backfill::load(Arc::new(disk.clone())).unwrap();
    assert_eq!((sequences(disk.0.events(1, 2)), woken.try_take()), (vec![1, 2], None));
    assert!(disk.0.events(1, 9).unwrap_err().is_damaged_event() && woken.try_take().is_some());
    assert_eq!(sequences(disk.0.first_events(2, 9)), [2]);
    backfill.add_damaged();
    assert_eq!((backfill.ranges(), backfill.skip_present(3, 4)), (vec![(3, 4)], Ok(false)));
    store(&backfill, 3..4).unwrap();
    assert_eq!(sequences(disk.0.events(1, 9)), [1, 2, 3, 4, 5]);
}

#[test]
fn reads_pass_over_a_damaged_event_that_no_member_has() {
    let disk = with_damage();
    let backfill = backfill(&disk);
    assert!(read_kept(&disk.0, 1, 9, 1).is_err());
    backfill.add_damaged();
    assert_eq!(backfill.give_up(3, 4), [3]);
    assert_eq!(sequences(disk.0.events(3, 1)), [4]);
    let kept = read_kept(&disk.0, 1, 9, 1).unwrap();
    assert_eq!((sequences(Ok(kept.records)), kept.end), (vec![1, 2, 4, 5], 6));
    assert_eq!(sequences(with_damage().0.sound_events(2, 2)), [2, 4]);
}

/// Returns whether the storage opens after a power cut.
fn outlasts_a_crash(torn: &TornDisk, disk: Inline) -> bool {
    for _ in 0..2 {
        // redb could go back by one commit.
        disk.0.commit_one(Batch::new()).unwrap();
    }
    torn.cut();
    drop(disk);
    torn.reboot(&mut Rng(0));
    Database::open(torn.clone()).is_ok()
}

#[test]
fn a_damaged_event_that_was_found_does_not_stop_the_start_after_a_crash() {
    let torn = TornDisk::default();
    let disk = with_damage_on(&torn);
    let backfill = backfill(&disk);
    assert!(disk.0.events(1, 9).is_err());
    backfill.add_damaged();
    drop(backfill);
    assert!(outlasts_a_crash(&torn, disk));
}

#[test]
#[ignore = "known fault: after a crash, a damaged event that no read has found stops the start"]
fn known_fault_a_damaged_event_does_not_stop_the_start_after_a_crash() {
    let torn = TornDisk::default();
    assert!(outlasts_a_crash(&torn, with_damage_on(&torn)));
}

#[test]
fn the_scrub_finds_a_damaged_event_that_nobody_reads() {
    let disk = with_damage();
    let (backfill, mut scrub) = (backfill(&disk), Scrub::new(Instant::ZERO));
    let step = |scrub: &mut Scrub| {
        let now = scrub.due;
        Runtime::run(scrub.step(now, Arc::new(disk.clone())));
        scrub.due.since(now).as_secs()
    };
    assert_eq!(step(&mut scrub), 0, "the step is repeated");
    backfill.add_damaged();
    assert_eq!(backfill.ranges(), [(3, 4)]);
    store(&backfill, 3..4).unwrap();
    assert_eq!(step(&mut scrub), 86_400, "the pass is over");
}
