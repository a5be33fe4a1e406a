//! Tests the uplinks that a gateway brings long after it has heard them.

use std::collections::BTreeSet;

use clock::{Duration, WallTime};
use lorawan::Uplink;

use super::super::{FrameOutcome, UplinkError};
use super::dedup::world;
use super::joins::request;
use super::world::{SECOND, World, confirmed_up, plain_up};
use crate::Arrival;
use crate::fixtures::lora;

fn hear_old(world: &mut World, millis: u64, f_cnt: u32, heard: WallTime) -> bool {
    world.gps_time = Some(heard.to_gps());
    world.hear(millis, SECOND, 0, (868_100_000, lora(12, 125)), &plain_up(f_cnt)).is_ok()
}

#[test]
fn a_backlog_far_behind_is_accepted_once_with_the_times_of_its_gateway() {
    let mut world = world();
    world.hear_868(1_000, &plain_up(10));
    let begin = world.now().wall;
    let heard = |f_cnt: u32| begin.saturating_add(Duration::from_secs(f_cnt.into()));
    world.hear_868(300_000, &plain_up(200));
    for f_cnt in 11..200 {
        assert!(hear_old(&mut world, 600_000 + u64::from(f_cnt), f_cnt, heard(f_cnt)), "{f_cnt}");
    }
    assert!(!hear_old(&mut world, 900_000, 50, heard(50)), "a recording");
    let late = world.seen.accepted.iter().filter(|one| one.late);
    let late: Vec<_> = late.map(|one| (one.f_cnt, one.received_at)).collect();
    assert_eq!(late, (11..200).map(|f_cnt| (f_cnt, heard(f_cnt))).collect::<Vec<_>>());
}

#[test]
fn frames_with_one_gateway_time_get_times_of_their_own() {
    let mut world = world();
    world.hear_868(1_000, &plain_up(10));
    world.hear_868(2_000, &plain_up(20));
    let flushed = world.now().wall;
    for f_cnt in 11..16 {
        assert!(hear_old(&mut world, 3_000 + u64::from(f_cnt), f_cnt, flushed));
    }
    world.run_to(20_000);
    let late = world.seen.accepted.iter().filter(|one| one.late);
    assert_eq!(late.map(|one| one.received_at).collect::<BTreeSet<_>>().len(), 5);
}

/// Returns which of three confirmed uplinks, a minute apart, are late, and how many are answered.
fn an_hour_behind(tell: fn(&mut Uplink, WallTime)) -> (Vec<bool>, usize) {
    let mut world = world();
    for f_cnt in 11..14 {
        world.run_to(u64::from(f_cnt - 10) * 60_000);
        let mut rx = world.report(SECOND, 0, (868_100_000, lora(12, 125)), &confirmed_up(f_cnt));
        tell(&mut rx, world.now().wall.saturating_sub(Duration::from_secs(3_600)));
        world.mac.handle_uplink(world.now(), &world.state, &rx, Arrival::Live).unwrap();
    }
    world.run_to(200_000);
    (world.seen.accepted.iter().map(|one| one.late).collect(), world.seen.sent.len())
}

#[test]
fn a_gateway_whose_clock_is_an_hour_behind_makes_no_frame_late() {
    assert_eq!(an_hour_behind(|rx, time| rx.gateway_time = Some(time)), (vec![false; 3], 3));
}

#[test]
fn a_node_whose_clock_is_an_hour_ahead_of_gps_answers_every_frame() {
    let by_gps = an_hour_behind(|rx, time| rx.gps_time = Some(time.to_gps()));
    assert_eq!(by_gps, (vec![true, false, false], 3));
}

#[test]
fn a_backlog_with_gps_times_keeps_them_although_the_gateway_has_restarted() {
    for was_heard_before in [false, true] {
        let mut world = world();
        let begin = world.now().wall;
        let at = |seconds| begin.saturating_add(Duration::from_secs(seconds));
        if was_heard_before {
            assert!(hear_old(&mut world, 1_000, 10, at(1)));
        }
        let times = [at(600), at(1_200), at(1_800)];
        for (f_cnt, heard) in (11..).zip(times) {
            assert!(hear_old(&mut world, 3_000_000 + 300 * u64::from(f_cnt), f_cnt, heard));
        }
        world.run_to(3_010_000);
        let late = world.seen.accepted.iter().filter(|one| one.late);
        assert_eq!(late.map(|one| one.received_at).collect::<Vec<_>>(), times);
    }
}

#[test]
fn each_batch_of_a_gateway_keeps_its_gps_times_and_gets_no_command() {
    let (mut world, mut times) = (world(), Vec::new());
    let begin = world.now().wall;
    world.enqueue(1, false, b"open");
    for (f_cnt, minute) in (11..).zip([2, 4, 6, 17, 19, 21_u64]) {
        times.push(begin.saturating_add(Duration::from_secs(60 * minute)));
        let millis = minute.next_multiple_of(15) * 60_000 + 300 * u64::from(f_cnt);
        assert!(hear_old(&mut world, millis, f_cnt, times[times.len() - 1]));
    }
    world.run_to(1_900_000);
    let late = world.seen.accepted.iter().filter(|one| one.late);
    assert_eq!(late.map(|one| one.received_at).collect::<Vec<_>>(), times);
    assert!(world.seen.sent.is_empty());
}

#[test]
#[ignore = "known fault: after a forwarder's restart, its backlog without GPS gets arrival times"]
fn known_fault_a_backlog_keeps_the_times_of_a_right_clock_across_a_restart() {
    let mut world = world();
    let begin = world.now().wall;
    for (f_cnt, millis, heard_s) in [(10, 1_000, 1), (11, 900_000, 300), (12, 900_300, 600)] {
        world.run_to(millis);
        let mut rx = world.report(SECOND, 0, (868_100_000, lora(12, 125)), &plain_up(f_cnt));
        rx.gateway_time = Some(begin.saturating_add(Duration::from_secs(heard_s)));
        world.mac.handle_uplink(world.now(), &world.state, &rx, Arrival::Live).unwrap();
    }
    world.run_to(910_000);
    assert_eq!(world.seen.accepted[2].received_at.since(begin).as_secs(), 600);
}

#[test]
fn a_gps_time_needs_no_counter() {
    let mut world = world();
    let heard = world.now().wall.saturating_sub(Duration::from_secs(3_600));
    let rx = world.report(SECOND, 0, (868_100_000, lora(12, 125)), &plain_up(11));
    let rx = Uplink { tmst: None, gps_time: Some(heard.to_gps()), ..rx };
    world.mac.handle_uplink(world.now(), &world.state, &rx, Arrival::Live).unwrap();
    world.run_to(10_000);
    assert_eq!(world.seen.accepted[0].received_at, heard);
}

#[test]
#[ignore = "known fault: a copy without a time can give a frame of a backlog its arrival time"]
fn known_fault_the_copy_with_a_gps_time_dates_a_frame() {
    let mut world = world();
    let heard = world.now().wall.saturating_sub(Duration::from_secs(3_600));
    world.hear_868(1_000, &plain_up(11));
    hear_old(&mut world, 1_050, 11, heard);
    world.run_to(10_000);
    assert_eq!(world.seen.accepted[0].received_at, heard);
}

/// Returns by how many seconds the time of an uplink is wrong, which a gateway with a proven clock
/// has brought so many seconds late.
fn error_after_delay(delay_s: u64) -> u64 {
    let mut world = world();
    let begin = world.now().wall;
    let at = |seconds| begin.saturating_add(Duration::from_secs(seconds));
    assert!(hear_old(&mut world, 1_000, 10, at(1)));
    world.run_to(60_000);
    world.counters_began += delay_s * 1_000_000;
    assert!(hear_old(&mut world, 60_000, 11, at(60 - delay_s)));
    world.run_to(70_000);
    world.seen.accepted[1].received_at.since(at(60 - delay_s)).as_secs()
}

#[test]
fn a_frame_that_has_waited_in_a_connection_keeps_the_time_of_a_proven_clock() {
    assert_eq!(error_after_delay(15), 0);
}

#[test]
#[ignore = "known fault: a frame that its gateway brings up to 10 s late gets its arrival time"]
fn known_fault_a_frame_that_is_a_few_seconds_late_keeps_its_time() {
    assert_eq!(error_after_delay(7), 0);
}

#[test]
#[ignore = "known fault: a delayed frame gets its arrival time if its gateway tells only a counter"]
fn known_fault_a_counter_alone_dates_a_frame_that_has_waited() {
    let mut world = world();
    world.hear_868(1_000, &plain_up(10));
    world.run_to(60_000);
    let heard = world.now().wall.saturating_sub(Duration::from_secs(30));
    world.counters_began += 30_000_000;
    world.hear_868(60_000, &plain_up(11));
    world.run_to(70_000);
    assert_eq!(world.seen.accepted[1].received_at.since(heard).as_secs(), 0);
}

#[test]
#[ignore = "known fault: a backlog with GPS times that drains slowly is partly dated at arrival"]
fn known_fault_a_backlog_that_drains_slowly_keeps_its_gps_times() {
    let mut world = world();
    let begin = world.now().wall;
    for f_cnt in 11..51 {
        let heard = begin.saturating_add(Duration::from_millis(1_250 * u64::from(f_cnt)));
        assert!(hear_old(&mut world, 3_600_000 + 1_000 * u64::from(f_cnt), f_cnt, heard));
    }
    world.run_to(3_700_000);
    assert_eq!(world.seen.accepted.iter().filter(|one| one.late).count(), 40);
}

#[test]
fn a_join_request_from_a_backlog_gets_no_answer() {
    let mut world = world();
    let timely = world.now().wall;
    assert!(hear_old(&mut world, 1_000, 10, timely));
    // The gateway has heard the request at 5 s, and brings it at 300 s.
    world.run_to(300_000);
    world.counters_began += 295_000_000;
    world.gps_time = Some(timely.saturating_add(Duration::from_secs(4)).to_gps());
    let heard = world.hear(300_000, SECOND, 0, (868_100_000, lora(12, 125)), &request(1));
    assert!(matches!(heard, Err(UplinkError::LateCopy { .. })), "{heard:?}");
    world.run_to(310_000);
    assert!(world.seen.joins.is_empty());
}

#[test]
fn an_uplink_that_comes_live_and_delayed_has_one_record_of_its_acceptance() {
    let mut world = world();
    let frame = confirmed_up(10);
    world.hear_868(1_000, &frame);
    let delayed = world.report(SECOND, 0, (868_100_000, lora(12, 125)), &frame);
    let arrival = Arrival::Waited(world.now().wall);
    world.mac.handle_uplink(world.now(), &world.state, &delayed, arrival).unwrap();
    world.run_to(5_000);
    let outcomes: Vec<_> = world.seen.traces.iter().map(|trace| &trace.outcome).collect();
    let [FrameOutcome::Late { .. }, FrameOutcome::Repeated { responded: true, .. }] = outcomes[..]
    else {
        panic!("{outcomes:?}")
    };
}
