//! Tests the frames that wait in a node's inbox, on a node without I/O.

use std::time::Duration;

use node::Load;
use store::Event;
use tests::loopback::{Abp, Loopback, push_data};

const SECOND: Duration = Duration::from_secs(1);

/// Returns the counter of each uplink event, and whether it is late.
fn uplinks(loopback: &Loopback) -> Vec<(u32, bool)> {
    let of =
        |event: &Event| if let Event::Up(up) = event { Some((up.f_cnt, up.late)) } else { None };
    loopback.events.iter().filter_map(|record| of(&record.event)).collect()
}

fn answers(loopback: &Loopback) -> usize {
    loopback.datagrams.iter().filter(|(_, bytes)| bytes[3] == 3).count()
}

#[test]
fn frames_of_an_overload_and_of_a_start_outlast_crashes_and_weeks_and_come_once() {
    let mut loopback = Loopback::new();
    let device = loopback.add_device(1);
    loopback.with_node(|node, now| node.set_load(now.instant, Load::Backlog));
    let arrived = loopback.with_node(|_, now| now.wall).saturating_sub(SECOND);
    loopback.deferred_datagram(&device.push(1, true, 1_000_000), SECOND);
    loopback.pass(SECOND);
    loopback.crash();
    loopback.datagram(&device.push(2, true, 3_000_000));
    loopback.pass(SECOND);
    assert_eq!(uplinks(&loopback), []);

    loopback.clock_step = 21 * 86_400 * SECOND;
    // The later crashes fall between the steps of handing the frames in.
    for millis in [0, 10, 600, 1_500, 5_000] {
        loopback.crash();
        loopback.set_quorum(true);
        loopback.pass(Duration::from_millis(millis));
    }
    assert_eq!(uplinks(&loopback), [(1, true), (2, true)]);
    assert_eq!((loopback.events.len(), loopback.events[0].time), (2, arrived));
    assert_eq!(answers(&loopback), 0);
}

#[test]
#[ignore = "known fault: a crash loses a datagram's frames during their deduplication window"]
fn known_fault_a_frame_outlasts_a_crash_while_it_waits_for_its_copies() {
    let mut loopback = Loopback::new();
    let device = loopback.add_device(1);
    loopback.datagram(&device.push(1, false, 1_000_000));
    loopback.pass(Duration::from_millis(150));
    loopback.crash();
    loopback.set_quorum(true);
    loopback.pass(5 * SECOND);
    assert_eq!(uplinks(&loopback).len(), 1);
}

#[test]
fn a_frame_that_comes_just_before_the_start_ends_is_live() {
    let mut loopback = Loopback::new();
    let device = loopback.add_device(1);
    loopback.crash();
    loopback.datagram(&device.push(1, false, 1_000_000));
    loopback.pass(Duration::from_millis(100));
    loopback.set_quorum(true);
    loopback.pass(5 * SECOND);
    assert_eq!(uplinks(&loopback), [(1, false)]);
}

#[test]
fn a_thousand_frames_wait_across_a_partition_and_a_crash_for_their_session() {
    let mut loopback = Loopback::new();
    loopback.set_quorum(false);
    for f_cnt in 0..1_100 {
        loopback.datagram(&Abp::new(1).push(f_cnt, false, f_cnt * 1_000_000));
        loopback.pass(SECOND);
    }
    loopback.crash();
    // A real node has caught up, and thus knows the session, before it serves.
    loopback.with_node(|node, now| node.set_load(now.instant, Load::Backlog));
    loopback.set_quorum(true);
    loopback.add_device(1);
    loopback.with_node(|node, now| node.set_load(now.instant, Load::Normal));
    loopback.pass(10 * SECOND);
    assert_eq!(uplinks(&loopback), (0..1_100).map(|f_cnt| (f_cnt, true)).collect::<Vec<_>>());
}

#[test]
fn a_frame_goes_on_waiting_when_another_device_gets_its_address() {
    let mut loopback = Loopback::new();
    loopback.datagram(&Abp::new(1).push(7, false, 1_000_000));
    loopback.add_neighbour(2, &Abp::new(1));
    assert_eq!(uplinks(&loopback), []);
    loopback.add_device(1);
    loopback.pass(5 * SECOND);
    assert_eq!(uplinks(&loopback), [(7, true)]);
}

#[test]
fn in_a_whole_cluster_a_frame_from_before_a_manual_activation_is_not_taken() {
    for (earlier, expected) in [(Duration::ZERO, vec![(500, true)]), (SECOND, vec![])] {
        let mut loopback = Loopback::new();
        loopback.datagram(&Abp::new(1).push(500, false, 1_000_000));
        loopback.pass(earlier);
        loopback.add_device(1);
        loopback.pass(5 * SECOND);
        loopback.crash();
        loopback.set_quorum(true);
        loopback.pass(5 * SECOND);
        assert_eq!(uplinks(&loopback), expected);
    }
}

#[test]
fn junk_leaves_room_in_the_inbox_for_a_reading() {
    let mut loopback = Loopback::new();
    let device = loopback.add_device(1);
    loopback.with_node(|node, now| node.set_load(now.instant, Load::Backlog));
    // The large datagrams exceed the limit, and the small ones take the room that they leave.
    for (bytes, count) in [(45_000, 5_000), (1, 1_000)] {
        let junk = push_data(&vec![0xff; bytes], 0);
        for _ in 0..count {
            loopback.deferred_datagram(&junk, SECOND);
        }
    }
    loopback.deferred_datagram(&device.push(1, false, 1_000_000), SECOND);
    loopback.with_node(|node, now| node.set_load(now.instant, Load::Normal));
    loopback.pass(60 * SECOND);
    assert_eq!(uplinks(&loopback), [(1, true)]);
}
