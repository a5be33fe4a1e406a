//! Tests the task turn by turn, with an event log and a disk that fail.

use std::collections::BTreeMap;
use std::future::{Future, pending, ready};
use std::io;
use std::ops::Range;
use std::sync::Mutex;

use bytes::Bytes;
use clock::WallTime;
use eventual_store::{Answer, Key, Layout, Query, Span, Subject};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use history::tables::{self, FRAMES, NOTES};
use store::{DeviceInfo, Event, EventRecord, HistoryRegistry, Id};

use super::*;
use crate::history::handle::HistoryHandle;
use crate::history::reply::HistoryError;
use crate::storage::StorageError;
use crate::storage::faulty_disk::{Fault, TornDisk};

const BEGIN: WallTime = WallTime::from_unix_secs(1_800_000_000);
const CLUSTER: (Id, Option<Id>) = (Id([9; 16]), None);
const NODE: history::Owner = history::Owner::Node(1);
const NOTE: Key = Key { time: 0, subject: Subject(1, 0), detail: 0 };

#[derive(Default)]
struct Node {
    elapsed: Duration,
    log: BTreeMap<u64, EventRecord>,
    missing: Vec<(u64, u64)>,
    free_bytes: Option<u64>,
    opened: u64,
    sent: Vec<Bytes>,
}

impl Environment for Arc<Mutex<Node>> {
    fn now(&self) -> Now {
        let elapsed = self.lock().unwrap().elapsed;
        Now { instant: Instant::ZERO + elapsed, wall: BEGIN.saturating_add(elapsed) }
    }

    fn sleep_until(&self, _: Instant) -> BoxFuture<'_, ()> {
        pending().boxed()
    }

    fn incarnation(&self) -> u64 {
        let mut node = self.lock().unwrap();
        node.opened += 1;
        node.opened << 32
    }

    fn usage(&self) -> BoxFuture<'_, (u32, Option<u64>)> {
        ready((0, None)).boxed()
    }

    fn send(&self, _: u64, bytes: Bytes) -> bool {
        self.lock().unwrap().sent.push(bytes);
        true
    }

    fn missing_events(&self) -> Vec<(u64, u64)> {
        self.lock().unwrap().missing.clone()
    }

    fn events(&self, from: u64, limit: usize) -> Result<Vec<EventRecord>, StorageError> {
        Ok(self.lock().unwrap().log.range(from..).take(limit).map(|(_, it)| it.clone()).collect())
    }

    fn free_bytes(&self) -> Option<u64> {
        self.lock().unwrap().free_bytes
    }

    fn synced(&self) -> BoxFuture<'_, io::Result<()>> {
        ready(Ok(())).boxed()
    }

    fn stepped(&self, _: HistoryStep<'_>) {}
}

fn event(sequence: u64) -> EventRecord {
    let device = DeviceInfo {
        tenant_id: Id([1; 16]),
        tenant_name: String::new(),
        application_id: Id([2; 16]),
        application_name: String::new(),
        device_profile_id: Id([3; 16]),
        device_profile_name: String::new(),
        device_name: String::new(),
        dev_eui: lorawan::DevEui::from_be_bytes([4; 8]),
        tags: Default::default(),
        region: String::new(),
        is_class_c: None,
        is_class_b: None,
    };
    EventRecord {
        sequence,
        id: Id::default(),
        time: BEGIN.saturating_add(Duration::from_millis(sequence)),
        device: Arc::new(device),
        event: Event::Status { margin_db: 0, battery: 100 },
        history: None,
    }
}

fn all_of(table: eventual_store::TableId) -> Query {
    let span = Span::ALL;
    Query { table, subject: None, span, newest_first: false, limit: 2_000, filter: vec![] }
}

struct Bench {
    node: Arc<Mutex<Node>>,
    mailbox: Arc<Mailbox>,
    handle: HistoryHandle,
    worker: Worker,
}

impl Bench {
    /// Starts the task of a node whose next event is `live_from`.
    fn start(disk: &TornDisk, stored: impl Iterator<Item = u64>, live_from: u64) -> Self {
        Self::start_among(&[1], 1, disk, stored, live_from)
    }

    fn start_among(
        members: &[u64],
        own: u64,
        disk: &TornDisk,
        stored: impl Iterator<Item = u64>,
        live_from: u64,
    ) -> Self {
        let log = stored.map(|sequence| (sequence, event(sequence))).collect();
        let node = Arc::new(Mutex::new(Node { log, ..Node::default() }));
        let mailbox = Arc::new(Mailbox::default());
        let tables = tables::Settings { partitions: 1, ..tables::Settings::default() };
        let member = (own, Settings { tables, ..Settings::default() });
        let (environment, medium) = (Box::new(Arc::clone(&node)), Arc::new(disk.clone()));
        let worker = Worker::new(environment, Some(medium), member, Arc::clone(&mailbox));
        let members = members.iter().map(|id| (*id, eventual_store::Member::default())).collect();
        let layout = Layout { epoch: 1, factor: 2, members };
        let mut registry = HistoryRegistry::default();
        registry.keeps_latest = true;
        let basis = Basis { cluster: CLUSTER, node: NODE, layout, registry, next_event: live_from };
        mailbox.set_basis(basis, true);
        let handle = HistoryHandle(Some(Arc::clone(&mailbox)));
        let bench = Self { node, mailbox, handle, worker };
        bench.apply(live_from, live_from..live_from);
        bench
    }

    fn apply(&self, live_from: u64, events: Range<u64>) {
        let live = events.map(|sequence| {
            self.node.lock().unwrap().log.insert(sequence, event(sequence));
            let event = HistoryRegistry::default().logged(&event(sequence)).unwrap();
            LiveEvent { after: sequence, epoch: 1, event }
        });
        self.mailbox.add_events(LogPosition { live_from, ..LogPosition::default() }, live);
    }

    fn run(&mut self, turns: u32) {
        for _ in 0..turns {
            assert_eq!(self.worker.turn().now_or_never(), Some(true));
            self.node.lock().unwrap().elapsed += TICK;
        }
    }

    fn call<T>(&mut self, call: impl Future<Output = T>) -> T {
        let mut call = pin!(call);
        (&mut call).now_or_never().unwrap_or_else(|| {
            // A flush waits for the sync before it, and is then due at once.
            assert_eq!(self.worker.turn().now_or_never(), Some(true));
            self.run(1);
            call.now_or_never().expect("the only member waits for nobody")
        })
    }

    fn read(&mut self, table: eventual_store::TableId) -> Answer {
        let handle = self.handle.clone();
        self.call(handle.read(all_of(table))).unwrap()
    }

    /// Returns how many frames it has, and whether it says that some may be lacking.
    fn frames(&mut self) -> (usize, bool) {
        let answer = self.read(FRAMES);
        (answer.rows.len(), answer.is_incomplete)
    }

    fn find_damaged_note(&mut self) {
        let handle = self.handle.clone();
        let stopped = eventual_store::ReadError::Stopped.into();
        assert_eq!(self.call(handle.read(all_of(NOTES))), Err(stopped));
    }

    fn write_note(&mut self) -> Result<(), HistoryError> {
        let handle = self.handle.clone();
        self.call(handle.write(NOTES, NOTE, Some("note".into()))).map(drop)
    }
}

#[test]
fn a_member_takes_notes_only_once_it_is_in_the_layout() {
    let mut bench = Bench::start(&TornDisk::default(), 0..0, 1);
    let mut write_among = |epoch, ids: &[u64]| {
        let member =
            |id: &u64| (*id, eventual_store::Member { since: epoch, ..Default::default() });
        let layout = Layout { epoch, factor: 2, members: ids.iter().map(member).collect() };
        let registry = HistoryRegistry::default();
        let basis = Basis { cluster: CLUSTER, node: NODE, layout, registry, next_event: 1 };
        bench.mailbox.set_basis(basis, false);
        bench.run(1);
        bench.write_note()
    };
    assert_eq!(write_among(2, &[2]), Err(HistoryError::Closed));
    assert_eq!(write_among(3, &[1, 2]), Ok(()));
    assert_eq!(bench.read(NOTES).rows.len(), 1);
}

#[test]
fn events_wait_at_a_gap_that_is_being_filled_and_pass_one_that_is_not() {
    let mut bench = Bench::start(&TornDisk::default(), (1..20).chain(30..40).chain(50..60), 60);
    bench.node.lock().unwrap().missing = vec![(20, 30)];
    bench.apply(60, 60..70);
    bench.run(3);
    assert_eq!(bench.frames(), (19, true));
    assert_eq!(bench.handle.health().events_behind, 50);
    let mut node = bench.node.lock().unwrap();
    node.log.extend((20..30).map(|sequence| (sequence, event(sequence))));
    node.missing.clear();
    drop(node);
    bench.run(3);
    assert_eq!(bench.frames(), (59, false));
    let health = bench.handle.health();
    assert_eq!((health.is_catching_up, health.events_skipped), (false, 10));
}

#[test]
fn events_that_the_mailbox_has_dropped_are_read_from_the_event_log() {
    let mut bench = Bench::start(&TornDisk::default(), 0..0, 1);
    let count = EVENTS_MAX as u64 + 600;
    bench.apply(1, 1..count + 1);
    bench.run(10);
    let tables = bench.handle.status().unwrap().tables;
    assert_eq!(tables.iter().find(|one| one.table.id == FRAMES).unwrap().rows, count);
    assert_eq!(bench.handle.health().events_skipped, 0);
}

#[test]
fn after_a_failed_fsync_the_file_is_replaced() {
    let disk = TornDisk::default();
    let mut bench = Bench::start(&disk, 0..0, 1);
    bench.apply(1, 1..11);
    bench.run(1);
    disk.arm(Fault::Sync(0));
    assert_eq!(bench.write_note(), Err(eventual_store::WriteError::Unconfirmed.into()));
    bench.run(2);
    assert_eq!(bench.frames(), (10, false));
    assert_eq!(bench.write_note(), Ok(()));
    let health = bench.handle.health();
    assert_eq!((health.files_replaced, health.file_error), (1, None));
}

/// Returns a disk with ten frames, and a note in which a bit has flipped.
fn with_damaged_note() -> TornDisk {
    let disk = TornDisk::default();
    let mut bench = Bench::start(&disk, 1..11, 11);
    let handle = bench.handle.clone();
    bench.call(handle.write(NOTES, NOTE, Some("under the third tile".into()))).unwrap();
    drop(bench);
    assert!(disk.rot(b"under the third tile") > 0);
    disk
}

#[test]
fn a_damaged_row_costs_no_other_and_answers_tell_of_it() {
    let mut bench = Bench::start(&with_damaged_note(), 10..11, 11);
    bench.find_damaged_note();
    bench.run(3);
    assert_eq!((bench.frames(), bench.read(NOTES).is_incomplete), ((10, false), true));
    assert_eq!(bench.handle.health().files_replaced, 1);
}

#[test]
fn a_damaged_file_waits_for_the_room_that_its_replacement_needs() {
    let mut bench = Bench::start(&with_damaged_note(), 10..11, 11);
    bench.node.lock().unwrap().free_bytes = Some(1 << 29);
    bench.find_damaged_note();
    bench.run(20);
    let health = bench.handle.health();
    assert!(!health.is_in_memory && health.file_error.unwrap().contains("MiB for a copy"));
    bench.node.lock().unwrap().free_bytes = None;
    bench.run(60);
    assert_eq!((bench.frames(), bench.handle.health().file_error), ((10, false), None));
}

#[test]
fn a_replacement_that_finds_the_disk_full_is_made_later() {
    for writes in (0..).step_by(7) {
        let disk = with_damaged_note();
        let mut bench = Bench::start(&disk, 10..11, 11);
        bench.run(10);
        disk.arm(Fault::Full(writes));
        bench.find_damaged_note();
        bench.run(3);
        let was_spared = disk.disarm();
        disk.free_space();
        bench.run(10);
        assert_eq!((bench.frames(), bench.read(NOTES).is_incomplete), ((10, false), true));
        if was_spared {
            break;
        }
    }
}

#[test]
fn answers_of_all_members_are_incomplete_while_one_restores() {
    let [mut restoring, mut other] =
        [1, 2].map(|own| Bench::start_among(&[1, 2], own, &TornDisk::default(), 0..0, 1));
    restoring.mailbox.set_link(2, true);
    other.mailbox.set_link(1, true);
    restoring.handle.set_restoring(true);
    let handle = other.handle.clone();
    let pass = |id, from: &mut Bench, to: &Bench| {
        assert_eq!(from.worker.turn().now_or_never(), Some(true));
        let sent = core::mem::take(&mut from.node.lock().unwrap().sent);
        sent.into_iter().for_each(|bytes| to.mailbox.add_message(id, bytes));
    };
    let mut exchange = || {
        for _ in 0..5 {
            pass(1, &mut restoring, &other);
            pass(2, &mut other, &restoring);
        }
    };
    exchange();
    let mut read = pin!(handle.read(all_of(FRAMES)));
    assert_eq!((&mut read).now_or_never(), None);
    exchange();
    let answer = read.now_or_never().unwrap().unwrap();
    assert_eq!((answer.missing.len(), answer.is_incomplete), (0, true));
}

#[test]
fn without_a_file_the_store_runs_in_memory_and_says_why() {
    let disk = TornDisk::default();
    disk.cut();
    let mut bench = Bench::start(&disk, 1..11, 11);
    assert_eq!(bench.write_note(), Err(HistoryError::Closed));
    bench.run(10);
    assert_eq!(bench.frames(), (10, false));
    let health = bench.handle.health();
    assert!(health.is_in_memory && health.file_error.unwrap().contains("power was cut"));
}

#[test]
fn a_full_disk_costs_no_row() {
    let mut bench = Bench::start(&TornDisk::default(), 1..11, 11);
    bench.write_note().unwrap();
    let note = bench.read(NOTES).rows;
    let mut node = bench.node.lock().unwrap();
    node.log.clear();
    node.free_bytes = Some(0);
    drop(node);
    bench.run(1);
    bench.node.lock().unwrap().free_bytes = None;
    bench.run(1);
    assert_eq!((bench.frames().0, bench.handle.health().files_replaced), (10, 0));
    assert_eq!((note.len(), bench.read(NOTES).rows), (1, note));
}

#[test]
fn a_stop_writes_what_waits_and_ends_all_calls() {
    let disk = TornDisk::default();
    let mut bench = Bench::start(&disk, 0..0, 1);
    bench.run(1);
    bench.apply(1, 1..11);
    bench.mailbox.stop();
    let Bench { worker, handle, .. } = bench;
    let mut ended = pin!(handle.ended());
    assert_eq!((&mut ended).now_or_never(), None);
    assert_eq!(worker.run().now_or_never(), Some(()));
    assert_eq!(ended.now_or_never(), Some(()));
    assert_eq!(handle.put(NOTES, vec![]).now_or_never(), Some(Err(HistoryError::Closed)));
    assert_eq!(Bench::start(&disk, 0..0, 11).frames().0, 10);
}

#[test]
fn sums_keep_their_latest_values_from_the_start_on() {
    let mut bench = Bench::start(&TornDisk::default(), 1..1, 1);
    bench.run(1);
    assert!(bench.worker.member.unwrap().roll_ups.keeps_latest);
}
