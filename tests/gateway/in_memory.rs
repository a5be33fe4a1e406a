//! Tests the whole server without I/O. Each test passes an uplink datagram to the server, and
//! checks the resulting events and downlink datagrams.

use std::time::Duration;

use node::Load;
use store::Event;
use tests::loopback::{Loopback, push_data};

fn pull_resps(loopback: &Loopback) -> Vec<String> {
    let responses = loopback.datagrams.iter().filter(|(_, bytes)| bytes[3] == 3);
    responses.map(|(_, bytes)| String::from_utf8_lossy(&bytes[4..]).into_owned()).collect()
}

#[test]
fn a_confirmed_uplink_becomes_one_event_and_one_acknowledgement_in_time() {
    let mut loopback = Loopback::new();
    let device = loopback.add_device(1);
    loopback.datagrams.clear();
    loopback.datagram(&device.push(5, true, 1_000_000));
    assert_eq!(loopback.datagrams[0].1[..], [2, 0, 0, 1], "PUSH_ACK at once");
    loopback.pass(Duration::from_millis(199));
    assert!(loopback.events.is_empty(), "the deduplication window is open");
    loopback.pass(Duration::from_millis(1));
    assert_eq!(loopback.events.len(), 1);
    let Event::Up(up) = &loopback.events[0].event else { panic!("{:?}", loopback.events[0]) };
    assert_eq!((up.f_cnt, up.f_port, up.confirmed, up.data.len()), (5, Some(10), true, 20));
    assert!(pull_resps(&loopback).is_empty(), "an application may still answer");
    loopback.pass(Duration::from_millis(100));
    let responses = pull_resps(&loopback);
    assert_eq!(responses.len(), 1);
    assert!(responses[0].contains("\"tmst\":2000000"), "RX1 opens 1 s later: {}", responses[0]);
    assert!(responses[0].contains("\"freq\":868.1"), "RX1 on the uplink's channel");
}

#[test]
fn the_same_frame_from_the_air_again_is_answered_again_without_a_second_event() {
    let mut loopback = Loopback::new();
    let device = loopback.add_device(1);
    loopback.datagram(&device.push(5, true, 1_000_000));
    loopback.pass(Duration::from_secs(3));
    loopback.datagram(&device.push(5, true, 4_000_000));
    loopback.pass(Duration::from_secs(3));
    let uplinks = loopback.events.iter().filter(|record| matches!(record.event, Event::Up(_)));
    assert_eq!(uplinks.count(), 1);
    let data = |text: &str| text.split("\"data\":\"").nth(1).map(|rest| rest.to_owned());
    let responses = pull_resps(&loopback);
    let first = responses.first().and_then(|text| data(text));
    let again = responses.iter().find(|text| text.contains("\"tmst\":5000000"));
    assert_eq!(again.and_then(|text| data(text)), first, "the same bytes, not another number");
}

#[test]
fn an_unconfirmed_uplink_is_not_answered() {
    let mut loopback = Loopback::new();
    let device = loopback.add_device(1);
    loopback.datagram(&device.push(1, false, 1_000_000));
    loopback.pass(Duration::from_secs(3));
    assert_eq!(loopback.events.len(), 1);
    assert!(pull_resps(&loopback).is_empty());
}

#[test]
fn a_frame_that_an_overload_has_deferred_keeps_its_reading_and_its_time_but_gets_no_answer() {
    let mut loopback = Loopback::new();
    let device = loopback.add_device(1);
    loopback.datagram(&device.push(1, false, 1_000_000));
    loopback.pass(Duration::from_secs(5));
    let arrived = loopback.with_node(|_, now| now.wall);
    loopback.pass(Duration::from_secs(2));
    // Newer frames go first, and many of them can overtake the deferred one.
    for f_cnt in 3..40 {
        loopback.datagram(&device.push(f_cnt, false, f_cnt * 3_000_000));
        loopback.pass(Duration::from_millis(250));
    }
    let waited = loopback.with_node(|_, now| now.wall).since(arrived);
    for _ in 0..2 {
        loopback.deferred_datagram(&device.push(2, true, 6_000_000), waited);
        loopback.pass(Duration::from_secs(3));
    }
    assert_eq!(loopback.events.len(), 39);
    let record = &loopback.events[38];
    let Event::Up(up) = &record.event else { panic!("{record:?}") };
    assert_eq!((up.f_cnt, up.late, record.time), (2, true, arrived));
    assert!(pull_resps(&loopback).is_empty());
}

#[test]
fn a_deferred_uplink_of_a_relay_keeps_its_reading_although_its_counter_is_refused() {
    let mut loopback = Loopback::new();
    loopback.allow_relays();
    let (relay, device) = (loopback.add_device(1), loopback.add_device(2));
    loopback.datagram(&relay.push(5, false, 1_000_000));
    loopback.pass(Duration::from_secs(10));
    let forwarded = push_data(&relay.forward(5, &device.uplink(77, false)), 9_000_000);
    loopback.deferred_datagram(&forwarded, Duration::from_secs(2));
    loopback.pass(Duration::from_secs(3));
    let is_reading = |event: &Event| matches!(event, Event::Up(up) if up.f_cnt == 77);
    assert!(loopback.events.iter().any(|one| is_reading(&one.event)), "{:?}", loopback.events);
}

#[test]
fn a_single_node_that_stops_takes_its_deferred_frames_first() {
    let mut loopback = Loopback::new();
    let device = loopback.add_device(1);
    loopback.with_node(|node, now| {
        node.set_load(now.instant, Load::Backlog);
        node.handle(now, node::Input::Stop);
    });
    loopback.pass(Duration::from_secs(3));
    loopback.deferred_datagram(&device.push(1, false, 1_000_000), Duration::from_secs(3));
    loopback.with_node(|node, now| node.set_load(now.instant, Load::Normal));
    loopback.pass(Duration::from_secs(1));
    assert_eq!(loopback.events.len(), 1);
}
