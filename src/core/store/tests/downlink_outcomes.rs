//! Tests that a downlink waits until it fits, is sent again in class A, and that failures are kept.

use mac::RadioSettings;

use super::frames::{kinds, plan};
use super::*;
use crate::{Event, EventRecord, LogCode, LogLevel};

const DAY: i64 = 86_400;

fn with_retries(confirmed_retries: u8) -> Log {
    let mut log = Log::with_session();
    log.done(Command::RaiseFeatureLevel(FEATURE_LEVEL));
    class_b_c::set_radio(&mut log, RadioSettings { confirmed_retries, ..Default::default() });
    log
}

/// Sends a fast and a slow uplink, and queues 80 bytes, which the slow one's windows do not carry.
fn with_long_item() -> Log {
    let mut log = with_retries(0);
    log.propose(accept(uplink(8)));
    log.propose(accept(AcceptUplink { dr: 0, ..uplink(9) }));
    log.done(enqueue(item(1, false, 80)));
    log
}

fn levels(applied: &Applied) -> Vec<(LogLevel, LogCode)> {
    let of = |record: &EventRecord| {
        let Event::Log { level, code, .. } = record.event else { panic!("{record:?}") };
        (level, code)
    };
    applied.events.iter().map(of).collect()
}

#[test]
fn an_item_that_is_too_long_says_so_once_and_goes_with_a_faster_uplink() {
    let mut log = with_long_item();
    log.done(enqueue(item(2, false, 1)));
    let (sent, f_pending, applied) = plan(&mut log);
    assert_eq!((sent, f_pending), (None, false));
    assert_eq!(levels(&applied), [(LogLevel::Warning, LogCode::DownlinkPayloadSize)]);
    assert_eq!(plan(&mut log).2.events, []);
    log.propose(accept(uplink(10)));
    let faster = PlanDownlink { uplink_f_cnt: 10, max_payload: 222, ..plan_request(1) };
    log.propose(Command::PlanDownlink(faster));
    let first = &log.device().queue[0];
    assert_eq!((first.id, first.state, first.too_long_since), (id(1), ItemState::Assigned, None));
    assert_eq!(log.device().downlink_failed_at(), None);
}

#[test]
fn an_item_that_never_fits_gives_way_to_the_next_after_a_day() {
    let mut log = with_long_item();
    plan(&mut log);
    log.now += DAY;
    assert_eq!(plan(&mut log).2.events, [], "it holds up nothing");
    log.done(enqueue(item(2, false, 1)));
    let (sent, _, applied) = plan(&mut log);
    assert_eq!(sent.unwrap().item_id, [2; 16]);
    assert_eq!(levels(&applied), [(LogLevel::Error, LogCode::DownlinkPayloadSize)]);
    assert!(log.device().downlink_failed_at().is_some());
}

#[test]
fn a_confirmed_item_has_one_outcome_after_the_tries_of_its_profile() {
    let mut log = with_retries(2);
    log.done(enqueue(item(1, true, 1)));
    log.done(enqueue(item(2, true, 1)));
    for f_cnt in 8..=10 {
        assert_eq!(kinds(&log.propose(accept(uplink(f_cnt))).1), ["up"]);
        assert_eq!(plan(&mut log).0.unwrap().item_id, [1; 16]);
    }
    assert_eq!(kinds(&log.propose(accept(uplink(11))).1), ["ack", "up"]);
    assert!(log.device().downlink_failed_at().is_some());
    assert_eq!(plan(&mut log).0.unwrap().item_id, [2; 16]);
    log.propose(accept(AcceptUplink { ack: true, ..uplink(12) }));
    assert_eq!((log.device().queue.len(), log.device().downlink_failed_at()), (0, None));
}

#[test]
fn a_flush_makes_the_try_that_is_under_way_the_last() {
    let mut log = with_retries(mac::transition::CONFIRMED_RETRIES_MAX);
    log.done(enqueue(item(1, true, 1)));
    log.propose(accept(uplink(8)));
    plan(&mut log);
    log.done(Command::FlushQueue(DEVICE));
    assert_eq!(kinds(&log.propose(accept(uplink(9))).1), ["ack", "up"]);
}
