//! A client falls behind when it stalls, or when its node catches up from a Raft snapshot. It must
//! receive the missed events in order, exactly once, and before any newer events.

use bytes::Bytes;
use lorawan::{CodeRate, DevAddr, DevEui, Modulation};
use mac::transition::{AbpActivation, activate_abp};
use mac::{AcceptUplink, Digest as FrameDigest, MacProfile, MacVersion, Sealed, SessionEpoch};
use store::MissingEvents;
use store::model::{Application, Device, DeviceProfile};

use super::*;

const TENANT: Id = Id([2; 16]);
const THING: Id = Id([4; 16]);

fn device() -> DevEui {
    DevEui::from_be_bytes([7; 8])
}

fn profile() -> MacProfile {
    MacProfile {
        region: "EU868".into(),
        mac_version: MacVersion::V1_0_4,
        supports_otaa: true,
        rx1_delay_s: 1,
        rx1_dr_offset: 0,
        rx2_dr: None,
        rx2_frequency_hz: None,
        channels: None,
        extra_channels_hz: vec![],
        status_requests_per_day: 0,
        confirmed_timeout_s: 0,
        abp_rx1_delay_s: None,
        radio: None,
    }
}

fn put<T>(value: T) -> Put<T> {
    Put { must_exist: Some(false), value }
}

fn registry() -> Vec<Command> {
    let application =
        Application { id: THING, tenant_id: TENANT, name: "app".into(), ..Application::default() };
    let device_profile = DeviceProfile {
        id: THING,
        tenant_id: Some(TENANT),
        name: "profile".into(),
        description: String::new(),
        mac: profile(),
        reg_params_revision: "A".into(),
        uplink_interval_s: 3_600,
        flush_queue_on_activate: false,
        tags: BTreeMap::new(),
        created_at: WallTime::UNIX_EPOCH,
        updated_at: WallTime::UNIX_EPOCH,
        unused: None,
        codec: None,
        app_layer: None,
        local_downlinks: None,
        measurements: None,
        saved_downlinks: None,
    };
    let sensor = Device {
        dev_eui: device(),
        application_id: THING,
        device_profile_id: THING,
        name: "sensor".into(),
        description: String::new(),
        join_eui: None,
        skip_f_cnt_check: false,
        is_disabled: false,
        variables: BTreeMap::new(),
        tags: BTreeMap::new(),
        ..Default::default()
    };
    let activation = AbpActivation {
        dev_addr: DevAddr::default(),
        mac_version: MacVersion::V1_0_4,
        keys: Sealed { key_id: 1, nonce: [1; 24], bytes: Box::new([1; 80]) },
        f_cnt_up: 0,
        n_f_cnt_down: 0,
        a_f_cnt_down: 0,
        rx1_delay_s: None,
        rx1_dr_offset: None,
        rx2_dr: None,
        rx2_frequency_hz: None,
        channels: None,
    };
    let session = Box::new(activate_abp(activation, &profile()).unwrap());
    vec![
        Command::PutApplication(put(application)),
        Command::PutDeviceProfile(put(device_profile)),
        Command::PutDevice(Box::new(put(sensor))),
        Command::Activate { dev_eui: device(), session },
    ]
}

fn uplink(f_cnt: u32) -> Command {
    Command::AcceptUplink(Box::new(AcceptUplink {
        dev_eui: device(),
        session_epoch: SessionEpoch(1),
        f_cnt,
        digest: FrameDigest([1; 16]),
        owner: NODE,
        next_f_cnt: None,
        confirmed: false,
        adr: false,
        adr_ack_req: false,
        ack: false,
        class_b: false,
        f_port: Some(1),
        data: Bytes::from_static(&[1]),
        mac_commands: Bytes::new(),
        dr: 5,
        frequency_hz: 868_100_000,
        modulation: Modulation::Lora {
            spreading_factor: 7,
            bandwidth_hz: 125_000,
            code_rate: CodeRate::Cr45,
        },
        receptions: vec![],
        received_at: WallTime::UNIX_EPOCH,
        received_by: None,
        f_cnt_reset: false,
        late: false,
        repeats: None,
        decoded: None,
        awaits_codec: false,
        acked_item: None,
        dev_addr: None,
        join_server: None,
    }))
}

/// Applies a command to a state, and returns the new records of the event log.
fn commit(state: &mut State, index: u64, command: Command) -> Vec<EventRecord> {
    let mut name = [9; 16];
    name[..8].copy_from_slice(&index.to_be_bytes());
    let proposals = vec![Proposal::new(RequestId(name), command)];
    let entry = Entry { wall: WallTime::UNIX_EPOCH, elapsed_micros: 0, proposals };
    let applied = state.apply(index, &entry).unwrap();
    let refused = applied.replies.iter().any(|(_, reply)| matches!(reply, Reply::Refused(_)));
    assert!(!refused, "{:?}", applied.replies);
    applied.events
}

impl Fixture {
    /// Commits an uplink from the test's only device, and passes the resulting events to the
    /// broker.
    fn frame(&mut self, f_cnt: u32) {
        self.index += 1;
        let events = commit(&mut self.state, self.index, uplink(f_cnt));
        self.events.extend(events.iter().cloned());
        self.with(|broker, view| broker.handle_events(view, &events));
    }

    /// Simulates uplinks that the cluster commits while this node is disconnected. The node then
    /// catches up by installing a Raft snapshot.
    ///
    /// * Returns the event records for these uplinks. The returned records are not on the node's
    ///   simulated disk yet. To simulate the arrival of the records from another node, a test
    ///   passes them to the `fetched` method.
    /// * `earlier`: event records that are still missing after a previous call to this method.
    fn jump(&mut self, f_cnts: std::ops::Range<u32>, earlier: &[EventRecord]) -> Vec<EventRecord> {
        let before = self.state.next_event();
        let mut events = Vec::new();
        for f_cnt in f_cnts {
            self.index += 1;
            events.extend(commit(&mut self.state, self.index, uplink(f_cnt)));
        }
        let gap = (before, self.state.next_event());
        let known = earlier.first().zip(earlier.last());
        let known = known.map(|(first, last)| (first.sequence, last.sequence + 1));
        let gaps = MissingEvents::new(known.into_iter().chain([gap]).collect());
        self.with(|broker, view| broker.handle_missing_events(view, gaps));
        self.with(|broker, view| broker.handle_restored(view, before));
        events
    }

    /// Writes missing events to the simulated disk, as if they had been fetched from another node.
    /// `rest` is the range of events that are still missing.
    fn fetched(&mut self, events: &[EventRecord], rest: Option<(u64, u64)>) {
        self.events.extend(events.iter().cloned());
        self.events.sort_by_key(|record| record.sequence);
        let missing = MissingEvents::new(rest.into_iter().collect());
        self.with(|broker, view| broker.handle_missing_events(view, missing));
    }

    /// Returns the frame counters of the events that a client has received.
    fn counters(&mut self, number: u64) -> Vec<u64> {
        let counter = |text: &String| {
            let json: serde_json::Value = serde_json::from_str(text).unwrap();
            json["fCnt"].as_u64().unwrap_or(0)
        };
        self.received(number).iter().map(counter).collect()
    }

    fn stall(&mut self, number: u64) {
        self.stalled.insert(StreamId(number), Vec::new());
    }

    /// Ends a stall.
    fn read_on(&mut self, number: u64) {
        let (stream, now) = (StreamId(number), self.now().instant);
        let bytes = self.stalled.remove(&stream).unwrap();
        self.peer(number).handle_bytes(now, &bytes);
        self.with(|broker, view| broker.handle_drained(view, stream, bytes.len()));
    }
}

fn with_listener() -> Fixture {
    let mut bench = Fixture::serving();
    for command in registry() {
        bench.index += 1;
        commit(&mut bench.state, bench.index, command);
    }
    bench.connect(1, config(Version::V5, "listener"));
    bench.subscribe(1, "application/#");
    bench
}

#[test]
fn what_was_missed_comes_before_what_is_new_and_once() {
    let mut bench = with_listener();
    bench.frame(0);
    assert_eq!(bench.counters(1), [0]);
    let missed = bench.jump(1..300, &[]);
    bench.frame(300);
    assert_eq!(bench.counters(1), [0; 0], "nothing new before what is older");
    // Client 2 connects after the node has installed the snapshot, so it receives only newer
    // events.
    bench.connect(2, config(Version::V5, "late"));
    bench.subscribe(2, "application/#");
    bench.frame(301);
    let end = missed.last().unwrap().sequence + 1;
    bench.fetched(&missed[..100], Some((missed[100].sequence, end)));
    for _ in 0..20 {
        bench.pass(1);
    }
    assert_eq!(bench.counters(1), (1..=100).collect::<Vec<_>>(), "as far as they are here");
    bench.frame(302);
    bench.fetched(&missed[100..], None);
    for _ in 0..30 {
        bench.pass(1);
    }
    bench.frame(303);
    assert_eq!(bench.counters(1), (101..=303).collect::<Vec<_>>());
    assert_eq!(bench.counters(2), [301, 302, 303]);
}

#[test]
fn a_second_jump_goes_on_where_the_first_has_not_ended() {
    let mut bench = with_listener();
    bench.frame(0);
    let first = bench.jump(1..10, &[]);
    bench.frame(10);
    let second = bench.jump(11..20, &first);
    let end = second.last().unwrap().sequence + 1;
    bench.fetched(&first, Some((second[0].sequence, end)));
    for _ in 0..5 {
        bench.pass(1);
    }
    assert_eq!(bench.counters(1), (0..=10).collect::<Vec<_>>());
    bench.fetched(&second, None);
    for _ in 0..5 {
        bench.pass(1);
    }
    assert_eq!(bench.counters(1), (11..20).collect::<Vec<_>>());
}

#[test]
fn events_that_nobody_has_are_not_waited_for_for_ever() {
    let mut bench = with_listener();
    bench.frame(0);
    bench.jump(1..10, &[]);
    bench.frame(10);
    assert_eq!(bench.counters(1), [0]);
    bench.pass(59_000);
    assert_eq!(bench.counters(1), [0; 0]);
    bench.pass(2_000);
    bench.pass(1);
    bench.pass(1);
    bench.frame(11);
    assert_eq!(bench.counters(1), [10, 11]);
    assert_eq!(bench.broker.take_events_missed(), 9);
}

#[test]
fn without_anybody_who_listens_nothing_is_kept_back() {
    let mut bench = Fixture::serving();
    for command in registry() {
        bench.index += 1;
        commit(&mut bench.state, bench.index, command);
    }
    bench.jump(0..10, &[]);
    bench.connect(1, config(Version::V5, "listener"));
    bench.subscribe(1, "application/#");
    bench.frame(10);
    assert_eq!(bench.counters(1), [10]);
}

#[test]
fn a_persistent_session_gets_its_queue_after_the_backfill() {
    let mut bench = with_listener();
    bench.connect(2, lasting("lasting"));
    bench.subscribe(2, "application/#");
    bench.commit();
    bench.frame(0);
    bench.apply(vec![]);
    let missed = bench.jump(1..4, &[]);
    for _ in 0..5 {
        bench.pass(100);
    }
    bench.counters(2);
    bench.fetched(&missed, None);
    for _ in 0..5 {
        bench.pass(100);
    }
    let got = bench.counters(2);
    assert!(got.ends_with(&[1, 2, 3]), "{got:?}");
    assert_eq!(bench.counters(1), [0, 1, 2, 3]);
}

#[test]
fn a_persistent_session_that_returns_gets_what_has_waited_and_then_what_is_new() {
    let mut bench = with_listener();
    bench.connect(2, lasting("lasting"));
    bench.subscribe(2, "application/#");
    bench.commit();
    bench.with(|broker, view| broker.handle_closed(view, StreamId(2)));
    bench.commit();
    (0..3_000).for_each(|f_cnt| bench.frame(f_cnt));
    bench.reconnect(2, 3);
    (3_000..3_020).for_each(|f_cnt| bench.frame(f_cnt));
    for _ in 0..20 {
        bench.pass(100);
        bench.commit();
    }
    assert_eq!(bench.counters(3), Vec::from_iter(0..3_020));
}

#[test]
fn the_events_of_a_stalled_client_wait_in_the_log_and_hold_nobody_up() {
    let mut bench = with_listener();
    bench.connect(2, config(Version::V5, "quick"));
    bench.subscribe(2, "application/#");
    bench.stall(1);
    for f_cnt in 0..5_000 {
        bench.frame(f_cnt);
        assert_eq!(bench.counters(2), [u64::from(f_cnt)]);
    }
    assert_eq!(bench.broker.clients[&StreamId(1)].session.state().queue.len(), 500);
    bench.read_on(1);
    (0..30).for_each(|_| bench.pass(1));
    assert_eq!(bench.counters(1), Vec::from_iter(0..5_000));
    bench.frame(5_000);
    assert_eq!([bench.counters(1), bench.counters(2)], [[5_000]; 2]);
    assert_eq!(bench.broker.take_overflowed(), 0);
}

#[test]
fn clients_that_have_stalled_at_different_events_each_get_theirs() {
    let mut bench = with_listener();
    bench.stall(1);
    (0..700).for_each(|f_cnt| bench.frame(f_cnt));
    bench.connect(2, config(Version::V5, "later"));
    bench.subscribe(2, "application/#");
    bench.stall(2);
    (700..3_000).for_each(|f_cnt| bench.frame(f_cnt));
    (1..=2).for_each(|number| bench.read_on(number));
    (0..30).for_each(|_| bench.pass(1));
    let got = [bench.counters(1), bench.counters(2)];
    assert_eq!(got, [Vec::from_iter(0..3_000), Vec::from_iter(700..3_000)]);
}

#[test]
fn a_client_that_changes_its_filter_while_it_is_behind_misses_nothing() {
    let mut bench = with_listener();
    let missed = bench.jump(0..10, &[]);
    bench.subscribe(1, "application/+/#");
    bench.act(1, |peer, now| {
        peer.unsubscribe(now, &["application/#"]).unwrap();
    });
    bench.fetched(&missed, None);
    assert_eq!(bench.counters(1), Vec::from_iter(0..10));
}
