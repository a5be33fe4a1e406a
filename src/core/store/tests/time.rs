//! Tests what happens when a leader's wall clock is wrong. A clock that jumps ahead must not make
//! events expire early. If a leader has pushed the cluster's time into the future, it must be
//! possible to rewind that time.

use super::*;

const YEARS_S: i64 = 5 * 365 * 24 * 3_600;

/// Submits two uplinks to the state machine. Between the two uplinks, the leader's wall clock jumps
/// five years ahead.
///
/// * `level`: the feature level at which the test cluster runs.
/// * Returns the lowest sequence number in the event log.
fn first_event_after_a_jump(level: u32) -> u64 {
    let mut log = Log::with_session();
    log.state.core.feature_level = level;
    log.propose(accept(uplink(8)));
    log.now = YEARS_S;
    log.propose(accept(uplink(9)));
    log.state.first_event()
}

#[test]
fn one_entry_from_the_future_makes_no_event_too_old() {
    assert_eq!(first_event_after_a_jump(FEATURE_LEVEL), 1);
    let released = first_event_after_a_jump(OldRule::EventsAgeByWallClock.last_level());
    assert_eq!(released, 2, "nodes of the released version drop the same rows");
}

#[test]
fn a_jump_raises_no_alert_that_an_event_will_be_dropped() {
    let mut log = Log::with_session();
    log.state.core.feature_level = FEATURE_LEVEL;
    log.done(Command::LimitSparedBytes(NODE, Some(0)));
    log.propose(accept(uplink(8)));
    log.now = YEARS_S;
    log.pass(1);
    assert!(!log.state.will_drop_event(1));
    log.pass(4 * 24 * 3_600);
    assert!(log.state.will_drop_event(1));
}

#[test]
fn events_from_before_the_upgrade_stay_for_a_week_of_leader_ticks() {
    let mut log = Log::with_session();
    log.state.core.feature_level = OldRule::EventsAgeByWallClock.last_level();
    log.propose(accept(uplink(8)));
    log.now = YEARS_S;
    log.done(Command::RaiseFeatureLevel(FEATURE_LEVEL));
    log.propose(accept(uplink(9)));
    assert_eq!(log.state.first_event(), 1);
    log.pass(3_600);
    log.propose(accept(uplink(10)));
    assert_eq!(log.pass(7 * 24 * 3_600 - 3_600).drop_below, None);
    assert_eq!(log.pass(60).drop_below, Some(3));
}

#[test]
fn state_time_goes_back_when_an_entry_says_so() {
    let mut log = Log::bootstrapped();
    log.now = YEARS_S;
    log.pass(1);
    log.now = 10;
    log.pass(1);
    assert_eq!(log.state.now(), wall(YEARS_S + 1), "an earlier entry changes nothing");
    log.done(Command::SetTimeBack(wall(11)));
    assert_eq!(log.state.now(), wall(11));
    log.done(Command::SetTimeBack(wall(20)));
    assert_eq!(log.state.now(), wall(11), "the command never sets the time forward");
}

#[test]
fn no_device_waits_for_a_time_that_was_never_true() {
    let mut log = Log::with_session();
    let slow = MacProfile { confirmed_timeout_s: 60, status_requests_per_day: 1, ..mac_profile() };
    let profile = DeviceProfile { mac: slow, ..profile(PROFILE, Some(TENANT), "profile") };
    log.done(Command::PutDeviceProfile(change(profile)));
    log.done(enqueue(item(1, true, 3)));
    log.now = YEARS_S;
    log.propose(accept(AcceptUplink { received_at: wall(YEARS_S), ..uplink(8) }));
    log.propose(Command::PlanDownlink(PlanDownlink { uplink_f_cnt: 8, ..plan_request(1) }));
    assert_eq!(log.session().status_requested_at, Some(wall(YEARS_S)));
    log.now = 100;
    log.done(Command::SetTimeBack(wall(100)));
    assert_eq!(log.session().status_requested_at, Some(wall(100)));
    log.propose(accept(AcceptUplink { received_at: wall(150), ..uplink(9) }));
    assert_eq!(log.device().queue.len(), 1, "the device may still acknowledge it");
    assert_eq!(log.device().last_seen_at, Some(wall(100)), "not later than the state time");
    log.now = 160;
    log.propose(accept(AcceptUplink { received_at: wall(160), ..uplink(10) }));
    assert_eq!(log.device().queue, [], "it counts as lost after a minute");
}
