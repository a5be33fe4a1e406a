//! Tests API access to the `tern watch` activity feed and to the event log. The tests cover
//! pagination, long polling and isolation between tenants.

use serde_json::json;
use store::{DeviceInfo, Event, EventRecord};

use super::*;
use crate::event_pages::EventSearch;
use crate::wire::{WatchLevel, WatchLine};

const RARE: &str = "0101010101010101";
const COMMON: &str = "0202020202020202";

fn record(sequence: u64, dev_eui: &str) -> EventRecord {
    EventRecord {
        sequence,
        id: store::Id([4; 16]),
        time: WallTime::from_unix_secs(1),
        device: Arc::new(DeviceInfo {
            tenant_id: store::Id([1; 16]),
            tenant_name: String::new(),
            application_id: store::Id([2; 16]),
            application_name: String::new(),
            device_profile_id: store::Id([3; 16]),
            device_profile_name: String::new(),
            device_name: String::new(),
            dev_eui: dev_eui.parse().unwrap(),
            tags: wire::Tags::new(),
            region: "eu868".into(),
            is_class_c: None,
            is_class_b: None,
        }),
        event: Event::Join {
            dev_addr: lorawan::DevAddr::default(),
            join_server: None,
            relayed: None,
        },
        history: None,
    }
}

fn filter(after: Option<u64>, wait: bool) -> EventFilter {
    EventFilter { after, wait, ..EventFilter::default() }
}

#[test]
fn a_reader_without_events_gets_an_empty_page_at_once() {
    let mut world = Fixture::new();
    let page = world.ok(ops::ReadEvents(filter(Some(0), false)));
    assert_eq!(page["events"], json!([]));
}

#[test]
fn a_waiting_reader_is_answered_by_the_first_event_that_it_may_see() {
    let mut world = Fixture::new();
    world.network();
    world.activated(1);
    let elsewhere = wire::Tenant { name: "elsewhere".into(), ..wire::Tenant::default() };
    world.ok(ops::CreateTenant(elsewhere));
    let reader = world.user("reader@home", wire::UserTenant::default());
    let mut waiting = world.api.call(reader, ops::ReadEvents(filter(None, true)).into());
    let of_other = EventFilter { tenant_id: "elsewhere".into(), ..filter(None, true) };
    let mut other = world.api.call(Credentials::Local, ops::ReadEvents(of_other).into());
    assert!(world.response(&mut waiting).is_none() && world.response(&mut other).is_none());
    let first = world.state.next_event();
    world.uplink(1, 200);
    let page = json(world.response(&mut waiting).unwrap());
    assert_eq!((&page["events"][0]["event"], &page["next"]), (&json!("status"), &json!(first)));
    assert!(world.response(&mut other).is_none(), "another tenant's");
}

#[test]
fn filtered_pages_keep_their_limit_and_leave_nothing_out() {
    let mut world = Fixture::new();
    world.network();
    for number in 1..=5 {
        world.activated(number);
        world.uplink(number, 200);
    }
    let (mut after, mut devices) = (0, Vec::new());
    loop {
        let statuses =
            EventFilter { event: "status".into(), limit: 1, ..filter(Some(after), false) };
        let page = world.ok(ops::ReadEvents(statuses));
        after = page["next"].as_u64().unwrap();
        match &page["events"].as_array().unwrap()[..] {
            [] => break,
            [event] => devices.push(event["body"]["deviceInfo"]["devEui"].clone()),
            more => panic!("{more:?}"),
        }
    }
    assert_eq!(devices, (1..=5).map(|number| json!(format!("{number:016x}"))).collect::<Vec<_>>());
    assert_eq!(after + 1, world.state.next_event());
}

/// Searches a log backwards whose oldest event is 11. Every 20,000th event is of [`RARE`].
fn newest(before: u64, limit: usize, device: Option<&str>) -> (Vec<u64>, u64) {
    let mut world = Fixture::new();
    let of = |sequence: u64| if sequence.is_multiple_of(20_000) { RARE } else { COMMON };
    let backend = Arc::clone(&world.backend);
    backend.store_events((11..before).map(|sequence| record(sequence, of(sequence))));
    let selection = node::EventSelection {
        scope: reports::question::TenantScope::All,
        application: None,
        device: device.map(|text| text.parse().unwrap()),
        kind: None,
    };
    let search = EventSearch { backend: &*backend, selection, limit };
    let mut call: BoxFuture<'_, _> = Box::pin(search.newest(11, before));
    let now = world.now();
    let page = backend.drive(&mut call, |job| job(&mut world.node, now)).unwrap().unwrap();
    (page.events.iter().map(|event| event.sequence).collect(), page.next)
}

#[test]
fn pages_go_back_to_the_oldest_event_without_a_gap() {
    assert_eq!(newest(401, 300, None), ((101..=400).rev().collect(), 101));
    assert_eq!(newest(101, 300, None), ((11..=100).rev().collect(), 0));
    assert_eq!(newest(5, 300, None), (vec![], 0));
}

#[test]
fn a_long_search_responds_with_what_it_has_and_says_where_to_go_on() {
    assert_eq!(newest(80_001, 10, Some(RARE)), (vec![80_000, 60_000, 40_000], 30_001));
    assert_eq!(newest(30_001, 10, Some(RARE)), (vec![20_000], 0));
}

#[test]
fn the_live_view_reports_what_it_forgot() {
    let mut world = Fixture::new();
    for number in 0..1_500 {
        let line = WatchLine::new(world.now(), "node", WatchLevel::Note, format!("{number}"));
        world.node.add_line(world.now(), line);
    }
    let from_start = WatchFilter { after: Some(0), ..WatchFilter::default() };
    let page = world.ok(ops::Watch(from_start));
    assert_eq!((&page["missed"], page["lines"].as_array().map(Vec::len)), (&json!(500), Some(500)));
    assert_eq!(page["lines"][0]["verdict"], "500");
    let on = WatchFilter { after: page["next"].as_u64(), ..WatchFilter::default() };
    let page = world.ok(ops::Watch(on));
    assert_eq!((&page["missed"], &page["lines"][0]["sequence"]), (&json!(0), &json!(1_001)));
    let now_on = world.ok(ops::Watch(WatchFilter::default()));
    assert_eq!((&now_on["lines"], &now_on["next"]), (&json!([]), &json!(1_500)));
}

#[test]
fn a_tenants_reader_sees_lines_of_its_own_devices_alone() {
    let mut world = Fixture::new();
    world.network();
    world.device("0000000000000001", "otaa");
    let reader = world.user("reader@home", wire::UserTenant::default());
    for dev_eui in [Some("0000000000000001"), Some("0000000000000002"), None] {
        let mut line = WatchLine::new(world.now(), "uplink", WatchLevel::Good, "x".into());
        line.dev_eui = dev_eui.map(|text| text.parse().unwrap());
        world.node.add_line(world.now(), line);
    }
    let all_lines = WatchFilter { after: Some(0), ..WatchFilter::default() };
    let seen = json(world.call(&reader, ops::Watch(all_lines.clone())));
    assert_eq!(seen["lines"].as_array().map(Vec::len), Some(1));
    assert_eq!(seen["lines"][0]["devEui"], "0000000000000001");
    let seen = world.ok(ops::Watch(all_lines));
    assert_eq!(seen["lines"].as_array().map(Vec::len), Some(3));
}
