//! Tests which events outlast the bounds of the event log, and who gives way without room.

use clock::Duration;

use super::integrations::{HOOK, put_hook, record, set_aside};
use super::snapshots::restore;
use super::*;
use crate::integrations::DeliveryStep;
use crate::limits::{EVENT_AGE_MAX, EVENT_SEGMENT_AGE, PREVIOUS_LEVEL};
use crate::{DeviceInfo, Dropped, Event, EventRecord, LogCode, LogLevel, Renewal, Thinning, Usage};

const OTHER_TENANT: Id = Id([50; 16]);
/// Two applications of the other tenant. Only the first has an integration.
const BUSY: Id = Id([51; 16]);
const UNREAD: Id = Id([52; 16]);
const BUSY_HOOK: Id = Id([53; 16]);

fn log() -> Log {
    let mut log = Log::bootstrapped();
    log.done(put_hook());
    log.done(Command::PutTenant(create(tenant(OTHER_TENANT, "other"))));
    for (application_id, name) in [(BUSY, "busy"), (UNREAD, "unread")] {
        log.done(Command::PutApplication(create(application(application_id, OTHER_TENANT, name))));
    }
    let Command::PutIntegration(mut put) = put_hook() else { unreachable!() };
    (put.value.id, put.value.application_id) = (BUSY_HOOK, BUSY);
    log.done(Command::PutIntegration(put));
    log
}

pub(super) fn event(sequence: u64, application_id: Id) -> EventRecord {
    let (level, code) = (LogLevel::Info, LogCode::Unknown);
    EventRecord {
        sequence,
        id: Id::default(),
        time: WallTime::UNIX_EPOCH,
        device: std::sync::Arc::new(DeviceInfo { application_id, ..DeviceInfo::default() }),
        event: Event::Log { level, code, description: "".into(), context: [].into() },
        history: None,
    }
}

/// Writes one segment, with an event for each of these applications.
fn write(log: &mut Log, applications: &[Id]) {
    for application in applications {
        let event = event(log.state.next_event(), *application);
        log.state.append_event(event, &mut Applied::default());
    }
    log.pass(EVENT_SEGMENT_AGE.as_secs());
}

/// Lets all events that were written so far leave the whole part of the log.
fn age(log: &mut Log) -> Applied {
    write(log, &[UNREAD]);
    let applied = log.pass(EVENT_AGE_MAX.as_secs());
    log.state.assert_consistent();
    applied
}

fn lost(log: &Log) -> [u64; 2] {
    [HOOK, BUSY_HOOK].map(|id| log.state.integration(id).unwrap().progress.lost)
}

#[test]
fn the_storage_finds_the_application_of_an_event() {
    let bytes = crate::encode_event_record(&event(1, BUSY));
    assert_eq!(crate::application_of_event(&bytes), Some(BUSY));
}

#[test]
fn awaited_events_stay_until_they_are_passed_and_all_others_go() {
    let mut log = log();
    write(&mut log, &[UNREAD, APPLICATION, UNREAD, UNREAD]);
    write(&mut log, &[UNREAD, UNREAD]);
    write(&mut log, &[UNREAD, APPLICATION]);
    let applied = age(&mut log);
    let thinning = |sequences, spared: &[Id]| Thinning { sequences, spared: spared.to_vec() };
    let thinned =
        [thinning(1..5, &[APPLICATION]), thinning(5..7, &[]), thinning(7..8, &[APPLICATION])];
    assert_eq!((applied.drop_below, applied.thinned), (Some(2), thinned.to_vec()));
    let restored = restore(&log.state);
    assert_eq!([1, 2, 3, 9].map(|from| restored.next_kept_event(APPLICATION, from)), [2, 2, 8, 9]);
    assert_eq!(restored.next_kept_event(BUSY, 1), 9);

    log.done(record(0, 3));
    assert_eq!(log.pass(1).drop_below, Some(8));
    log.done(Command::DeleteIntegration(HOOK));
    assert_eq!((log.pass(1).drop_below, log.state.spared_bytes()), (Some(9), 0));
}

#[test]
fn an_event_that_is_set_aside_stays_until_it_is_discarded() {
    let mut log = log();
    write(&mut log, &[APPLICATION]);
    write(&mut log, &[APPLICATION]);
    log.done(set_aside(&log, 0, [1]));
    log.done(record(0, 3));
    assert_eq!(age(&mut log).thinned, [Thinning { sequences: 2..3, spared: Vec::new() }]);
    assert_eq!(log.state.oldest_event(), 1);
    log.done(Command::StepDelivery(HOOK, DeliveryStep::Discard(None)));
    assert_eq!(log.pass(1).drop_below, Some(3));
}

#[test]
fn without_room_the_tenant_that_has_the_most_loses_its_oldest_and_is_told() {
    let mut log = log();
    for _ in 0..3 {
        write(&mut log, &[APPLICATION, BUSY, BUSY, UNREAD, BUSY, BUSY, BUSY]);
    }
    age(&mut log);
    log.state.events.bounds.bytes = 0;
    log.done(Command::LimitSparedBytes(NODE, Some(log.state.spared_bytes() - 1)));
    let applied = log.pass(1);
    assert_eq!(applied.dropped, [Dropped::Unread { integration: "hook".into(), events: 5 }]);
    assert_eq!(applied.thinned, [Thinning { sequences: 2..8, spared: vec![APPLICATION] }]);
    assert_eq!((lost(&log), log.state.next_kept_event(BUSY, 1)), ([0, 5], 9));

    log.done(Command::LimitSparedBytes(NODE, None));
    write(&mut log, &[BUSY; 9]);
    age(&mut log);
    assert_eq!(lost(&log), [0, 5]);
}

#[test]
fn events_from_before_the_upgrade_are_spared_too() {
    let mut log = log();
    log.state.core.feature_level = PREVIOUS_LEVEL;
    write(&mut log, &[UNREAD, APPLICATION]);
    log.done(Command::RaiseFeatureLevel(FEATURE_LEVEL));
    assert_eq!(age(&mut log).thinned, []);
    assert_eq!((log.state.oldest_event(), log.state.next_kept_event(APPLICATION, 2)), (1, 2));
}

#[test]
fn a_restore_without_events_counts_each_integration_its_own() {
    let mut log = log();
    write(&mut log, &[APPLICATION, BUSY, BUSY, UNREAD]);
    age(&mut log);
    write(&mut log, &[BUSY, UNREAD]);
    log.state.renew(&Renewal {
        cluster: id(60),
        elapsed: Duration::ZERO,
        first_event: log.state.next_event(),
        usage: Usage::default(),
        log_end: 0,
        end_sessions: false,
    });
    assert_eq!((lost(&log), log.state.spared_bytes()), ([1, 3], 0));
    log.state.assert_consistent();
}
