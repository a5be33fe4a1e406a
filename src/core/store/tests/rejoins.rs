//! Tests that a rejoin-request is accepted once, and costs the device nothing.

use std::collections::BTreeSet;

use mac::{JoinReply, Rejoin};

use super::*;
use crate::EventRecord;

fn rejoin(log: &mut Log, rejoin: Rejoin, rj_count: u16) -> Result<EventRecord, JoinReply> {
    let next = log.device().keys.as_ref().unwrap().next_join_nonce.0;
    let join = AcceptJoin {
        rejoin: Some(rejoin),
        mac_version: MacVersion::V1_1_0,
        received_at: wall(log.now),
        ..join(rj_count, next)
    };
    let (Reply::Join(reply), mut applied) = log.propose(Command::AcceptJoin(Box::new(join))) else {
        panic!("no join reply")
    };
    applied.events.pop().ok_or(reply)
}

fn with_root_keys(mut log: Log) -> Log {
    let (nwk_key, app_key) = (sealed(9), Some(sealed(8)));
    log.done(Command::SetDeviceKeys {
        dev_eui: DEVICE,
        must_exist: None,
        nwk_key,
        app_key,
        gen_app_key: None,
    });
    log
}

#[test]
fn type_1_waits_for_an_uplink_or_an_hour_before_it_replaces_a_new_session() {
    let mut log = with_root_keys(Log::with_session());
    let old = SessionEpoch(1);
    rejoin(&mut log, Rejoin::Type0(old), 1).unwrap();
    log.pass(10);
    assert_eq!(rejoin(&mut log, Rejoin::Type1, 1), Err(JoinReply::SessionPending));
    assert_eq!(log.device().sessions.pending().unwrap().epoch, SessionEpoch(2));
    log.propose(accept(AcceptUplink { session_epoch: old, ..uplink(20) }));
    log.pass(10);
    rejoin(&mut log, Rejoin::Type1, 2).unwrap();
    log.pass(3_599);
    assert_eq!(rejoin(&mut log, Rejoin::Type1, 3), Err(JoinReply::SessionPending));
    log.pass(1);
    rejoin(&mut log, Rejoin::Type1, 4).unwrap();
}

#[test]
fn a_device_that_misses_the_answer_to_type_1_keeps_a_session_that_it_has_not_used() {
    let mut log = with_root_keys(Log::with_session());
    rejoin(&mut log, Rejoin::Type0(SessionEpoch(1)), 1).unwrap();
    log.pass(3_600);
    rejoin(&mut log, Rejoin::Type1, 1).unwrap();
    log.propose(accept(AcceptUplink { session_epoch: SessionEpoch(2), ..uplink(0) }));
    assert_eq!(log.session().epoch, SessionEpoch(2));
}

#[test]
fn a_late_rejoin_request_leaves_the_session_of_a_newer_join() {
    let mut log = with_root_keys(Log::with_session());
    let next = log.device().keys.as_ref().unwrap().next_join_nonce.0;
    let newer = AcceptJoin { mac_version: MacVersion::V1_1_0, ..join(7, next) };
    log.propose(Command::AcceptJoin(Box::new(newer)));
    rejoin(&mut log, Rejoin::Type2(SessionEpoch(1)), 1).unwrap();
    assert_eq!(log.device().sessions.pending().unwrap().epoch, SessionEpoch(3));
    log.propose(accept(AcceptUplink { session_epoch: SessionEpoch(2), ..uplink(0) }));
    assert_eq!(log.session().epoch, SessionEpoch(2));
}

#[test]
fn type_1_can_be_repeated_if_the_server_has_lost_the_session() {
    let mut log = with_root_keys(Log::with_device());
    let [first, second] = [1, 2].map(|rj_count| rejoin(&mut log, Rejoin::Type1, rj_count).unwrap());
    assert_ne!(first.id, second.id);
}

#[test]
fn each_rj_count_is_accepted_once_and_gives_an_event_of_its_own() {
    let mut log = with_root_keys(Log::with_session());
    log.done(enqueue(item(1, false, 3)));
    let (old, new) = (SessionEpoch(1), SessionEpoch(2));
    let first = rejoin(&mut log, Rejoin::Type0(old), 1).unwrap();
    assert_eq!(rejoin(&mut log, Rejoin::Type2(old), 1), Err(JoinReply::DevNonceUsed));
    assert_eq!(log.session().epoch, old);

    log.propose(accept(AcceptUplink { session_epoch: new, ..uplink(0) }));
    assert_eq!(rejoin(&mut log, Rejoin::Type0(old), 2), Err(JoinReply::Gone));
    let second = rejoin(&mut log, Rejoin::Type0(new), 1).unwrap();
    let third = rejoin(&mut log, Rejoin::Type1, 1).unwrap();
    assert_eq!(rejoin(&mut log, Rejoin::Type1, 1), Err(JoinReply::DevNonceUsed));
    assert_eq!(BTreeSet::from([first.id, second.id, third.id]).len(), 3);
    assert_eq!(log.device().queue.len(), 1);

    // The device may already have the keys of the pending session.
    let force = mac::ForceRejoin::default();
    log.done(Command::ForceRejoin(DEVICE, force));
    assert_eq!(log.device().sessions.pending().unwrap().rejoin().force, Some(force));
}
