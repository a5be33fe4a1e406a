//! Tests which events a target gets, and when, if it refuses some of them or all.

use std::collections::BTreeMap;
use std::sync::Arc;

use clock::{Duration, Instant, WallTime};
use lorawan::DevEui;
use store::held_events::HeldEvent;
use store::integrations::{DeliveryStep, Integration, Progress};
use store::{DeviceInfo, Event, EventRecord, Id, LogCode, LogLevel, NodeId, State};

use super::scheduler::{Done, Scheduler};
use super::{Cause, LocalDelivery, LocalStep, Outcome, Owners};
use crate::target::{Kind, Target};

/// Each request takes so long.
const TICK: Duration = Duration::from_millis(20);

/// A scheduler, and what it has done.
struct Bench {
    scheduler: Scheduler,
    now: Instant,
    last_sequence: u64,
    requests: usize,
    /// The sequence numbers, by device.
    delivered: BTreeMap<u8, Vec<u64>>,
    set_aside: Vec<u64>,
}

fn device_of(record: &EventRecord) -> u8 {
    record.device.dev_eui.to_be_bytes()[0]
}

fn event(sequence: u64, device: u8) -> EventRecord {
    let dev_eui = DevEui::from_be_bytes([device; 8]);
    let (level, code) = (LogLevel::Info, LogCode::Unknown);
    EventRecord {
        sequence,
        id: Id::default(),
        time: WallTime::UNIX_EPOCH,
        device: Arc::new(DeviceInfo { dev_eui, ..DeviceInfo::default() }),
        event: Event::Log { level, code, description: "".into(), context: [].into() },
        history: None,
    }
}

impl Bench {
    fn new(kind: Kind) -> Self {
        let scheduler = Scheduler::new(&Target { kind, ..Target::default() });
        let now = Instant::from_secs(100);
        let (delivered, set_aside) = Default::default();
        Self { scheduler, now, last_sequence: 0, requests: 0, delivered, set_aside }
    }

    fn push(&mut self, devices: impl IntoIterator<Item = u8>) {
        for device in devices {
            self.last_sequence += 1;
            self.scheduler.push(event(self.last_sequence, device), false);
        }
    }

    fn run_with(&mut self, seconds: u64, answer: impl Fn(&[EventRecord]) -> Vec<Outcome>) {
        let end = self.now + Duration::from_secs(seconds);
        while self.now < end {
            let requests: Vec<_> =
                std::iter::from_fn(|| self.scheduler.next_request(self.now)).collect();
            self.requests += requests.len();
            self.now = self.now + TICK;
            for request in requests {
                for done in
                    self.scheduler.handle_outcomes(self.now, request.id, answer(&request.events))
                {
                    match done {
                        Done::Delivered(one) => self
                            .delivered
                            .entry(device_of(&one.record))
                            .or_default()
                            .push(one.record.sequence),
                        Done::SetAside(one) => self.set_aside.push(one.record.sequence),
                    }
                }
            }
        }
        assert!(self.delivered.values().all(|own| own.is_sorted()), "{:?}", self.delivered);
    }

    /// A request fails as a whole, with the highest status of its events.
    fn run(&mut self, seconds: u64, status: impl Fn(&EventRecord) -> u16) {
        self.run_with(seconds, |events| {
            vec![Outcome::of_status(events.iter().map(&status).max().unwrap(), ""); events.len()]
        });
    }

    fn count(&self) -> usize {
        self.delivered.values().map(Vec::len).sum()
    }
}

const KINDS: [Kind; 3] = [Kind::Http, Kind::InfluxDb, Kind::Mqtt];

#[test]
fn a_device_whose_events_all_fail_holds_up_no_other() {
    for status in [400, 404, 500, 503] {
        let mut bench = Bench::new(Kind::Http);
        for second in 1..=200 {
            bench.push(0..20);
            bench.run(1, |record| if device_of(record) == 7 { status } else { 200 });
            assert_eq!(bench.count(), 19 * second, "{status}");
        }
        let expected = if status == 503 { 1 } else { 200 };
        assert_eq!(bench.set_aside.len(), expected, "{status}");
    }
}

#[test]
fn a_target_that_refuses_everything_gets_few_requests_and_loses_nothing() {
    for kind in KINDS {
        for (status, devices) in [(400, 1), (400, 3), (404, 200), (500, 200), (503, 200)] {
            let mut bench = Bench::new(kind);
            bench.push(0..devices);
            bench.run(1, |_| 200);
            bench.requests = 0;
            (0..10).for_each(|_| bench.push(0..devices));
            bench.run(600, |_| status);
            assert!(bench.requests < 600, "{kind:?} {status}: {} requests", bench.requests);
            assert!(bench.scheduler.error().is_some());
            bench.run(65, |_| 200);
            let expected = (11 * usize::from(devices), 0, None);
            let seen = (bench.count(), bench.set_aside.len(), bench.scheduler.error());
            assert_eq!(seen, expected, "{kind:?} {status}");
        }
    }
}

#[test]
fn the_only_device_gets_past_its_bad_events_by_probes() {
    let mut bench = Bench::new(Kind::Http);
    bench.push([1, 1, 1]);
    let status = |record: &EventRecord| if record.sequence % 4 > 1 { 404 } else { 200 };
    bench.run(60, status);
    assert_eq!((bench.count(), bench.scheduler.oldest().unwrap().0), (1, 2), "no proof yet");
    bench.push([1]);
    bench.run(31, status);
    assert_eq!((&bench.delivered[&1][..], &bench.set_aside[..]), (&[1, 4][..], &[2, 3][..]));
}

#[test]
fn a_bad_event_at_the_head_of_every_device_is_no_outage() {
    let mut bench = Bench::new(Kind::Http);
    bench.push((0..100).chain(0..100));
    bench.run(120, |record| if record.sequence <= 100 { 404 } else { 200 });
    assert_eq!((bench.count(), bench.set_aside.len()), (100, 100));
}

#[test]
fn a_batch_is_halved_until_the_event_at_fault_is_alone() {
    let mut bench = Bench::new(Kind::PostgreSql);
    (0..40).for_each(|_| bench.push(0..100));
    bench.run(10, |record| if record.sequence == 1_234 { 400 } else { 200 });
    assert_eq!((bench.count(), &bench.set_aside[..]), (3_999, &[1_234][..]));
    assert!(bench.requests < 100, "{}", bench.requests);
}

#[test]
fn no_event_overtakes_one_that_a_full_queue_has_refused() {
    let mut bench = Bench::new(Kind::Amqp);
    bench.push([1, 2, 1, 2]);
    bench.run_with(1, |events| {
        assert!(events.iter().all(|record| record.sequence != 3));
        let status = |record: &EventRecord| if record.sequence == 1 { 500 } else { 200 };
        events.iter().map(|record| Outcome::of_status(status(record), "")).collect()
    });
    bench.run(3, |_| 200);
    assert_eq!(bench.count(), 4);
}

#[test]
fn retry_after_holds_back_every_device() {
    let mut bench = Bench::new(Kind::Http);
    bench.push([1]);
    bench.run_with(1, |_| vec![Cause::RetryAfter(Duration::from_secs(20)).because("429")]);
    bench.push([2]);
    bench.run(18, |_| 200);
    assert_eq!(bench.requests, 1);
    bench.run(2, |_| 200);
    assert_eq!(bench.count(), 2);
}

#[test]
fn a_request_that_hangs_holds_up_only_its_device() {
    let mut bench = Bench::new(Kind::Http);
    bench.push([1, 1]);
    let hanging = bench.scheduler.next_request(bench.now).unwrap();
    (0..20).for_each(|_| bench.push(2..102));
    bench.run(1, |_| 200);
    assert_eq!((bench.count(), bench.scheduler.oldest().unwrap().0), (2_000, 1));
    bench.scheduler.cancel_requests(bench.now);
    assert!(
        bench.scheduler.handle_outcomes(bench.now, hanging.id, vec![Outcome::Delivered]).is_empty()
    );
    bench.run(1, |_| 200);
    assert_eq!(bench.delivered[&1], [1, 2]);
}

#[test]
fn only_a_failure_of_something_new_says_that_the_target_is_not_reached() {
    let mut bench = Bench::new(Kind::Http);
    bench.push([1, 2]);
    bench.run(20, |record| if device_of(record) == 1 { 503 } else { 200 });
    assert_eq!(bench.scheduler.unreached_since(), None);
    bench.push([2]);
    bench.run(1, |_| 503);
    assert!(bench.scheduler.unreached_since().is_some());
    bench.run(2, |_| 500);
    assert_eq!(bench.scheduler.unreached_since(), None, "it answers");
}

fn integration(number: u8) -> Integration {
    Integration {
        id: Id([number; 16]),
        application_id: Id::default(),
        name: String::new(),
        target: mac::Sealed { key_id: 0, nonce: [0; 24], bytes: Default::default() },
        is_trusted: false,
        is_paused: false,
        updated_at: WallTime::UNIX_EPOCH,
        progress: Progress::default(),
        set_aside: None,
        redecode: None,
        site: None,
    }
}

#[test]
fn integrations_are_spread_and_evened_out_once_after_the_nodes_have_changed() {
    let (mut all, mut owners) = ([0, 1, 2, 3, 4, 5].map(integration), Owners::default());
    let mut counts_at = |seconds, servers: &[u64]| {
        let servers = servers.iter().copied().map(NodeId).collect();
        let now = Instant::from_secs(seconds);
        for (id, step) in owners.appoint(now, (NodeId(1), &servers), all.iter(), |_| None) {
            let DeliveryStep::Claim(node, _) = step else { panic!("{step:?}") };
            all[usize::from(id.0[0])].progress.owner = Some(node);
        }
        [1, 2, 3]
            .map(|node| all.iter().filter(|it| it.progress.owner == Some(NodeId(node))).count())
    };
    assert_eq!(counts_at(1, &[1, 2, 3]), [2, 2, 2]);
    assert_eq!(counts_at(2, &[1, 2]), [2, 2, 2], "it may be back at once");
    assert_eq!(counts_at(4, &[1, 2]), [3, 3, 0]);
    assert_eq!(counts_at(5, &[1, 2, 3]), [3, 3, 0]);
    assert_eq!(counts_at(40, &[1, 2, 3]), [2, 2, 2]);
}

#[test]
fn an_integration_returns_to_its_site_once_after_a_change() {
    let site = store::SiteName::optional("north").unwrap();
    let (mut one, mut owners) = (Integration { site, ..integration(1) }, Owners::default());
    let mut claim_at = |seconds, owner: Option<u64>, servers: &[u64]| {
        one.progress.owner = owner.map(NodeId);
        let servers = servers.iter().copied().map(NodeId).collect();
        let site_of = |node: NodeId| site.filter(|_| node == NodeId(2));
        let (now, all) = (Instant::from_secs(seconds), core::iter::once(&one));
        owners.appoint(now, (NodeId(1), &servers), all, site_of).pop().map(|(_, step)| step)
    };
    let claim = |node| Some(DeliveryStep::Claim(NodeId(node), 1));
    assert_eq!(claim_at(1, None, &[1, 2]), claim(2));
    assert_eq!(claim_at(2, Some(1), &[1, 2]), None, "node 2 has handed it on");
    assert_eq!(claim_at(3, None, &[1]), claim(1));
    assert_eq!(claim_at(4, Some(1), &[1, 2]), claim(2));
}

fn local(target: Target, next_event: u64) -> LocalDelivery {
    let progress = Progress { next: 5, ..Progress::default() };
    LocalDelivery::new(
        Instant::ZERO,
        &Integration { progress, ..integration(1) },
        target,
        next_event,
    )
}

fn held(awaits_codec: bool) -> HeldEvent {
    HeldEvent { record: event(0, 1), decoded: None, awaits_codec }
}

#[test]
fn local_delivery_outwaits_an_election_sends_the_log_before_the_buffer_and_backs_off() {
    let (mut local, state, at) =
        (local(Target::default(), 6), State::default(), Instant::from_secs);
    assert_eq!(local.poll(at(2), &state), LocalStep::Wait);
    assert!(matches!(local.poll(at(3), &state), LocalStep::ReadLog(5, _)));
    local.handle_log(vec![event(5, 1)]);
    assert!(local.handle_uplink(held(false), None));
    let (failed, taken) = (Cause::Unavailable.because("down"), Outcome::Delivered);
    for (second, sequence, outcome) in [(3, 5, failed), (4, 5, taken.clone()), (5, 7, taken)] {
        assert!(matches!(local.poll(at(second), &state), LocalStep::ReadBuffer(..)));
        local.handle_buffer(at(second), &[], Vec::new());
        let LocalStep::Send(request) = local.poll(at(second), &state) else { panic!("{second}") };
        assert_eq!(request.events, [event(sequence, 1)]);
        assert_eq!(local.handle_sent(at(second), request.id, vec![outcome]), 0);
        if second == 3 {
            assert_eq!(local.poll(at(3), &state), LocalStep::Wait);
        }
    }
}

#[test]
fn local_delivery_keeps_to_the_filter_and_writes_no_row_whose_values_may_yet_come() {
    let events = vec!["join".to_owned()];
    let mut local = local(Target { kind: Kind::PostgreSql, events, ..Target::default() }, 5);
    local.handle_buffer(Instant::ZERO, &[], vec![held(false)]);
    assert_eq!(local.poll(Instant::ZERO, &State::default()), LocalStep::Wait);
    assert!(!local.handle_uplink(held(true), None));
    assert!(local.handle_uplink(held(true), Some("{}".to_owned())));
}

#[test]
fn local_delivery_sends_before_it_reads_again_however_slow_the_codec_is() {
    let (mut local, state, at) =
        (local(Target::default(), 5), State::default(), Instant::from_secs);
    local.handle_buffer(at(3), &[], vec![held(true)]);
    assert!(matches!(local.poll(at(3), &state), LocalStep::Decode(_)));
    assert!(local.handle_uplink(held(true), None));
    assert!(matches!(local.poll(at(5), &state), LocalStep::Send(_)));
    assert_eq!(local.poll(at(5), &state), LocalStep::Wait);
}
