//! Tests of the position of an integration, and of who may move it.

use super::snapshots::restore;
use super::*;
use crate::integrations::{DeliveryStep, Integration, Progress};
use crate::set_aside::{Change, Changes, SET_ASIDE_MAX, SetAside, SetAsideEvent};

pub(super) const HOOK: Id = Id([40; 16]);

pub(super) fn put_hook() -> Command {
    Command::PutIntegration(Box::new(Put {
        must_exist: None,
        value: Integration {
            id: HOOK,
            application_id: APPLICATION,
            name: "hook".into(),
            target: sealed(1),
            is_trusted: false,
            is_paused: false,
            updated_at: WallTime::UNIX_EPOCH,
            progress: Progress::default(),
            set_aside: None,
            redecode: None,
            site: None,
        },
    }))
}

pub(super) fn record(fence: u64, next: u64) -> Command {
    let progress = Progress { fence, next, ..Progress::default() };
    Command::StepDelivery(HOOK, DeliveryStep::Record(Box::new(progress)))
}

fn claim(node: u64, fence: u64) -> Command {
    Command::StepDelivery(HOOK, DeliveryStep::Claim(NodeId(node), fence))
}

/// The integration begins behind the first of three events.
fn log() -> Log {
    let mut log = Log::with_session();
    log.state.core.feature_level = FEATURE_LEVEL;
    log.propose(accept(uplink(8)));
    log.done(put_hook());
    log.propose(accept(uplink(9)));
    log.propose(accept(uplink(10)));
    log
}

fn next(state: &State) -> u64 {
    state.integration(HOOK).unwrap().progress.next
}

#[test]
fn events_that_an_integration_has_missed_are_reported_once() {
    let mut log = log();
    log.state.core.feature_level = crate::limits::PREVIOUS_LEVEL;
    let next = next(&log.state);
    let mut dropped_at = |lost| {
        let progress = Progress { next, lost, ..Progress::default() };
        log.done(Command::StepDelivery(HOOK, DeliveryStep::Record(Box::new(progress)))).dropped
    };
    let unread = |events| [crate::Dropped::Unread { integration: "hook".into(), events }];
    assert_eq!(dropped_at(5), unread(5));
    assert_eq!(dropped_at(5), []);
    assert_eq!(dropped_at(7), unread(2));
}

#[test]
fn only_the_latest_owner_moves_the_position_and_only_forward() {
    let mut log = log();
    let start = next(&log.state);
    assert_eq!(start, log.state.next_event() - 2);
    log.done(claim(1, 1));
    log.refused(claim(2, 1));
    log.done(claim(2, 2));
    log.refused(record(1, start + 2));
    log.done(record(2, start + 1));
    log.refused(record(2, start));
    log.done(put_hook());
    assert_eq!(next(&restore(&log.state)), start + 1);
    log.done(Command::DeleteApplication(APPLICATION));
    assert_eq!(log.state.integrations().count(), 0);
}

#[test]
fn a_replay_and_a_skip_fence_the_owner_and_a_skip_counts_once() {
    let mut log = log();
    log.done(claim(1, 1));
    log.done(Command::StepDelivery(HOOK, DeliveryStep::Replay(WallTime::UNIX_EPOCH)));
    log.refused(record(1, log.state.next_event()));
    assert_eq!(next(&log.state), 1);
    let skip = Command::StepDelivery(HOOK, DeliveryStep::Skip(1));
    log.done(skip.clone());
    log.refused(skip);
    assert_eq!((next(&log.state), log.state.integration(HOOK).unwrap().progress.skipped), (2, 1));
}

#[test]
fn a_replay_forgets_the_error_of_the_event_that_was_next() {
    let mut log = log();
    log.done(claim(1, 1));
    let progress = |log: &Log| log.state.integration(HOOK).unwrap().progress.clone();
    let stuck = Progress { error: "status 503".into(), ..progress(&log) };
    log.done(Command::StepDelivery(HOOK, DeliveryStep::Record(Box::new(stuck))));
    log.done(Command::StepDelivery(HOOK, DeliveryStep::Replay(WallTime::UNIX_EPOCH)));
    assert_eq!(progress(&log).error, "");
}

#[test]
fn an_event_is_in_danger_after_half_of_its_time_if_a_member_lacks_room() {
    let mut log = log();
    let waiting = next(&log.state);
    log.pass(4 * 24 * 3_600);
    assert!(!log.state.will_drop_event(waiting));
    log.done(Command::LimitSparedBytes(NODE, Some(0)));
    assert!(log.state.will_drop_event(waiting));
    assert!(!log.state.will_drop_event(log.state.next_event()));
}

/// A record of the first owner that sets these events aside.
pub(super) fn set_aside(
    log: &Log,
    first: u64,
    sequences: impl IntoIterator<Item = u64>,
) -> Command {
    let change = |sequence| {
        let (time, dev_eui) = (log.state.time(), DevEui::default());
        let reason = "status 400".into();
        Change::SetAside(SetAsideEvent { sequence, time, dev_eui, reason, is_requested: false })
    };
    let progress = Box::new(log.state.integration(HOOK).unwrap().progress.clone());
    let changes = Changes { first, changes: sequences.into_iter().map(change).collect() };
    Command::StepDelivery(HOOK, DeliveryStep::RecordWith(progress, changes))
}

fn list(state: &State) -> &SetAside {
    state.integration(HOOK).unwrap().set_aside.as_ref().unwrap()
}

#[test]
fn a_repeated_record_does_not_undo_what_an_operator_has_decided() {
    let mut log = log();
    log.done(claim(1, 1));
    log.refused(Command::StepDelivery(HOOK, DeliveryStep::Resend(None)));
    log.done(set_aside(&log, 0, [1, 2]));
    log.done(Command::StepDelivery(HOOK, DeliveryStep::Discard(Some(1))));
    log.refused(Command::StepDelivery(HOOK, DeliveryStep::Resend(Some(1))));
    log.done(Command::StepDelivery(HOOK, DeliveryStep::Resend(None)));
    log.done(set_aside(&log, 0, [1, 2, 3]));
    log.done(put_hook());
    let restored = restore(&log.state);
    let events = list(&restored).events.values().map(|one| (one.sequence, one.is_requested));
    assert_eq!(events.collect::<Vec<_>>(), [(2, true), (3, false)]);
}

#[test]
fn a_full_list_remembers_since_when_a_replay_is_needed() {
    let mut log = log();
    log.done(claim(1, 1));
    log.done(set_aside(&log, 0, 1..=SET_ASIDE_MAX as u64 + 1));
    assert_eq!(list(&log.state).events.len(), SET_ASIDE_MAX);
    let since = list(&log.state).unlisted_since.unwrap();
    log.done(Command::StepDelivery(HOOK, DeliveryStep::Replay(since)));
    assert_eq!(list(&log.state).unlisted_since, None);
}
