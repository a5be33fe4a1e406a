//! Tests that an old join-request which arrives late does not cost a device its session.

use mac::UplinkReply;

use super::*;

/// Returns a log whose device has had so many join-requests, and no uplink.
fn with_joins(count: u16) -> Log {
    let mut log = Log::with_device();
    let mut value = profile(PROFILE, Some(TENANT), "profile");
    value.mac.mac_version = MacVersion::V1_0_3;
    log.done(Command::PutDeviceProfile(change(value)));
    let (nwk_key, app_key, gen_app_key) = (sealed(9), None, None);
    log.done(Command::SetDeviceKeys {
        dev_eui: DEVICE,
        must_exist: None,
        nwk_key,
        app_key,
        gen_app_key,
    });
    for number in 0..count {
        let next = log.device().keys.as_ref().unwrap().next_join_nonce.0;
        log.propose(Command::AcceptJoin(Box::new(join(100 - number, next))));
    }
    log
}

/// Returns whether an uplink in the session of the given join-request becomes an event.
fn speaks(log: &mut Log, session: u32, f_cnt: u32, late: bool) -> bool {
    let frame = AcceptUplink { session_epoch: SessionEpoch(session), late, ..uplink(f_cnt) };
    matches!(log.propose(accept(frame)).0, Reply::Uplink(UplinkReply::Accepted { .. }))
}

fn sessions(log: &Log) -> Vec<u32> {
    let indexed = log.state.sessions_by_addr(ADDRESS).map(|(_, session)| session.epoch.0);
    let all: Vec<_> = log.device().sessions.iter().map(|session| session.epoch.0).collect();
    assert_eq!(indexed.collect::<Vec<_>>(), all);
    all
}

#[test]
fn the_first_uplink_shows_which_join_accept_the_device_has_taken() {
    let mut log = with_joins(4);
    assert!(speaks(&mut log, 2, 0, false));
    assert_eq!(log.session().epoch, SessionEpoch(2));
    assert_eq!(sessions(&log), [2, 4, 3]);
    assert!(speaks(&mut log, 2, 1, false));
    assert!(!speaks(&mut log, 1, 0, false), "the device has left that session");
}

#[test]
fn a_buffered_uplink_of_a_replaced_session_counts_once_and_leaves_the_newer_session() {
    let mut log = with_joins(2);
    assert!(speaks(&mut log, 1, 0, true));
    assert!(!speaks(&mut log, 1, 0, false));
    assert!(speaks(&mut log, 2, 0, false));
    assert_eq!(sessions(&log), [2]);
    assert!(speaks(&mut log, 1, 1, true));
}

#[test]
fn replaced_sessions_are_limited_and_end_with_the_activation() {
    let mut log = with_joins(20);
    assert_eq!(sessions(&log).len(), 8);
    assert!(!speaks(&mut log, 12, 0, false));
    assert!(speaks(&mut log, 13, 0, false));
    log.done(Command::Deactivate(DEVICE));
    assert!(sessions(&log).is_empty());
}
