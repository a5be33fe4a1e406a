//! Tests of the bounds of the event log that an operator sets.

use super::integrations::put_hook;
use super::snapshots::restore;
use super::*;
use crate::limits::{EVENT_SEGMENT_BYTES, FEATURE_LEVEL};
use crate::{ClusterSettings, Retention};

const DAY_S: u64 = 86_400;

fn set(bytes: u64, age_s: u64) -> Command {
    let retention = Some(Retention { bytes, age_s });
    Command::SetClusterSettings(ClusterSettings { retention, ..ClusterSettings::default() })
}

fn log() -> Log {
    let mut log = Log::with_session();
    log.state.core.feature_level = FEATURE_LEVEL;
    log
}

/// Adds one event of a whole segment a minute.
fn fill(log: &mut Log, segments: u64) {
    let event = vec![0; usize::try_from(EVENT_SEGMENT_BYTES).unwrap()];
    for _ in 0..segments {
        let now = log.state.clocks();
        log.state.events.append(&event, now);
        log.pass(60);
    }
}

#[test]
fn a_longer_age_keeps_events_beyond_the_usual_week() {
    let mut log = log();
    log.done(set(1 << 30, 10 * DAY_S));
    log.propose(accept(uplink(8)));
    log.pass(3_600);
    log.propose(accept(uplink(9)));
    assert_eq!(log.pass(9 * DAY_S).drop_below, None);
    assert_eq!(log.pass(DAY_S).drop_below, Some(2));
}

#[test]
fn a_smaller_size_deletes_one_segment_at_a_time() {
    let mut log = log();
    fill(&mut log, 19);
    assert_eq!(log.done(set(64 << 20, DAY_S)).drop_below, None);
    let firsts = [(); 4].map(|()| log.pass(1).drop_below);
    assert_eq!(firsts, [Some(2), Some(3), Some(4), None]);
}

#[test]
fn before_the_upgrade_bounds_that_delete_what_an_integration_awaits_are_refused() {
    let mut log = log();
    log.state.core.feature_level = crate::limits::PREVIOUS_LEVEL;
    log.done(put_hook());
    log.propose(accept(uplink(8)));
    log.pass(2 * DAY_S);
    log.propose(accept(uplink(9)));
    let refusal = log.refused(set(1 << 30, DAY_S));
    assert!(refusal.to_string().contains("integration hook"), "{refusal}");
    log.done(set(64 << 20, 3 * DAY_S));
}

#[test]
fn bounds_need_their_range_and_outlast_a_snapshot() {
    let mut log = log();
    log.refused(set(1 << 20, DAY_S));
    log.refused(set(1 << 30, 91 * DAY_S));
    log.done(set(2 << 30, DAY_S));
    let restored = restore(&log.state);
    assert_eq!(restored.retention(), Retention { bytes: 2 << 30, age_s: DAY_S });
}

#[test]
fn the_covered_outage_is_the_age_or_the_time_in_which_the_size_fills() {
    let mut log = log();
    assert_eq!(log.state.event_log_usage().covers.as_secs(), 7 * DAY_S);
    fill(&mut log, 2);
    let usage = log.state.event_log_usage();
    assert_eq!((usage.bytes, usage.bytes_per_day), (8 << 20, 1_440 * (4 << 20)));
    assert_eq!(usage.covers.as_secs(), 256 * 60);
    log.pass(DAY_S);
    assert_eq!(log.state.event_log_usage().covers.as_secs(), 7 * DAY_S);
}
