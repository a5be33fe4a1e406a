//! The table of what becomes of a frame, by the way on which it reaches the MAC layer.

use bytes::Bytes;
use clock::Duration;

use super::joins::request;
use super::world::{GATEWAY, World, confirmed_up};
use crate::fixtures::lora;
use crate::{Arrival, NodeId};

#[derive(Clone, Copy, Debug)]
enum Way {
    Live,
    Forwarded,
    /// It has waited in the node for 5 s.
    Waited,
    /// The same for its session.
    Retried,
    /// The gateway says that it has stored it.
    Stored,
}

const WAYS: [Way; 5] = [Way::Live, Way::Forwarded, Way::Waited, Way::Retried, Way::Stored];

#[derive(Debug, PartialEq, Eq)]
enum Fate {
    /// An event with the time of its arrival, and an answer.
    Answered,
    /// An event that is marked as late, with a time so many seconds ago, and no answer.
    Late(u64),
    /// No event, but an answer.
    AnsweredOnly,
    /// No event, no answer and no refusal.
    Ignored,
    Refused(&'static str),
}

/// The log has the uplinks 10 and 13 since 90 s. The gateway's own clock, which nothing has shown
/// to be right, puts the frame 12 s into the past.
fn fate(way: Way, frame: &Bytes) -> Fate {
    let mut world = World::new("EU868");
    world.hear_868(1_000, &confirmed_up(10));
    world.hear_868(10_000, &confirmed_up(13));
    world.run_to(100_000);
    world.state.clock_s = 100;
    world.seen = Default::default();
    let now = world.now();
    let ago = |seconds| now.wall.saturating_sub(Duration::from_secs(seconds));
    let mut rx = world.report(GATEWAY, 0, (868_100_000, lora(12, 125)), frame);
    (rx.gateway_time, rx.is_stored) = (Some(ago(12)), matches!(way, Way::Stored));
    let (mac, state) = (&mut world.mac, &world.state);
    let taken = match way {
        Way::Live | Way::Stored => mac.handle_uplink(now, state, &rx, Arrival::Live),
        Way::Forwarded => mac.handle_uplink(now, state, &rx, Arrival::Forwarded(NodeId(2))),
        Way::Waited => mac.handle_uplink(now, state, &rx, Arrival::Waited(ago(5))),
        Way::Retried => mac.retry_uplink(now, state, &rx, ago(5)),
    };
    world.run_to(110_000);
    let events = world.seen.accepted.iter().map(|one| (one.late, now.wall.since(one.received_at)));
    match (taken, &events.collect::<Vec<_>>()[..], world.seen.sent.len()) {
        (Ok(()), [(false, Duration::ZERO)], 1) => Fate::Answered,
        (Ok(()), [(true, age)], 0) => Fate::Late(age.as_secs()),
        (Ok(()), [], 1) => Fate::AnsweredOnly,
        (Ok(()), [], 0) => Fate::Ignored,
        (Err(error), [], 0) => Fate::Refused(error.reason()),
        other => panic!("{way:?}: {other:?}"),
    }
}

#[test]
fn a_new_uplink_is_an_event_on_every_way() {
    let fates = WAYS.map(|way| fate(way, &confirmed_up(14)));
    let expected = [Fate::Answered, Fate::Answered, Fate::Late(5), Fate::Late(5), Fate::Late(12)];
    assert_eq!(fates, expected);
}

#[test]
fn an_overtaken_uplink_is_late_with_its_gateways_time_on_every_way() {
    assert_eq!(WAYS.map(|way| fate(way, &confirmed_up(12))), WAYS.map(|_| Fate::Late(12)));
}

#[test]
fn the_last_uplink_is_answered_again_only_in_an_open_window() {
    let fates = WAYS.map(|way| fate(way, &confirmed_up(13)));
    let (again, late_copy) = (|| Fate::AnsweredOnly, Fate::Refused("late_copy"));
    assert_eq!(fates, [again(), again(), Fate::Ignored, Fate::Ignored, late_copy]);
}

#[test]
fn an_older_uplink_of_the_log_is_refused_on_every_way() {
    let fates = WAYS.map(|way| fate(way, &confirmed_up(10)));
    assert_eq!(fates, WAYS.map(|_| Fate::Refused("f_cnt_too_low")));
}

#[test]
fn a_join_request_counts_only_in_an_open_window() {
    let fates =
        [Way::Live, Way::Forwarded, Way::Waited, Way::Stored].map(|it| fate(it, &request(1)));
    let (joins, late_copy) = (|| Fate::AnsweredOnly, || Fate::Refused("late_copy"));
    assert_eq!(fates, [joins(), joins(), late_copy(), late_copy()]);
}

#[test]
fn an_uplink_that_was_overtaken_while_it_waited_keeps_the_time_of_its_arrival() {
    let mut world = World::new("EU868");
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(5_000);
    let arrived = world.now().wall;
    let mut rx = world.report(GATEWAY, 0, (868_100_000, lora(12, 125)), &confirmed_up(11));
    rx.gateway_time = Some(arrived.saturating_sub(Duration::from_secs(3_600)));
    world.hear_868(9_000, &confirmed_up(12));
    world.run_to(12_000);
    world.mac.handle_uplink(world.now(), &world.state, &rx, Arrival::Waited(arrived)).unwrap();
    world.run_to(15_000);
    let last = world.seen.accepted.last().unwrap();
    assert_eq!((last.f_cnt, last.late, last.received_at), (11, true, arrived));
}
