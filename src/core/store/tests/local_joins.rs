//! Tests what the log makes of joins that a node has answered without a quorum.

use mac::{JoinLane, JoinReply, LOCAL_NONCE_WINDOW, UplinkReply};

use super::*;
use crate::model::LocalJoin;
use crate::{Event, MemberStatus};

const CUT_OFF: NodeId = NodeId(2);

fn boot(log: &mut Log, node: NodeId) {
    log.done(Command::Boot { node, boot: 1, feature_level: FEATURE_LEVEL, identity: None });
}

fn set_key(log: &mut Log, nwk_key: Sealed) {
    let (must_exist, app_key, gen_app_key) = (None, None, None);
    log.done(Command::SetDeviceKeys { dev_eui: DEVICE, must_exist, nwk_key, app_key, gen_app_key });
}

fn two_members() -> Log {
    let mut log = Log::with_device();
    set_key(&mut log, sealed(9));
    boot(&mut log, CUT_OFF);
    log
}

/// Returns the answer of a node that is cut off now. Its JoinNonces rise with the DevNonces.
pub(super) fn answered(device: &Device, dev_nonce: u16) -> Box<LocalJoin> {
    Box::new(LocalJoin {
        join: AcceptJoin { owner: CUT_OFF, ..join(dev_nonce, u32::from(dev_nonce) * 16 + 2) },
        after: device.sessions.last_epoch(),
        registered_at: device.created_at,
        boot: 1,
        nwk_key: sealed(9),
        other_key: None,
        a_range: None,
    })
}

/// Returns the number of `join` events.
fn commit(log: &mut Log, local: &LocalJoin) -> usize {
    joins_in(&log.done(Command::AcceptLocalJoin(Box::new(local.clone()))))
}

fn joins_in(applied: &Applied) -> usize {
    applied.events.iter().filter(|record| matches!(record.event, Event::Join { .. })).count()
}

fn next_nonce(log: &Log) -> u32 {
    log.state.committed_join_nonce(log.device().keys.as_ref().unwrap().next_join_nonce).0
}

fn joins_majority(log: &mut Log, dev_nonce: u16) -> SessionEpoch {
    let reply = log.propose(Command::AcceptJoin(Box::new(join(dev_nonce, next_nonce(log))))).0;
    let Reply::Join(JoinReply::Accepted { session_epoch }) = reply else { panic!("{reply:?}") };
    session_epoch
}

/// Returns whether an uplink that was heard so many seconds ago is accepted.
fn sends(log: &mut Log, session_epoch: SessionEpoch, f_cnt: u32, ago_s: i64) -> bool {
    let (late, received_at) = (ago_s > 0, wall(log.now - ago_s));
    let receptions = vec![reception(1)];
    let frame = AcceptUplink { session_epoch, late, received_at, receptions, ..uplink(f_cnt) };
    matches!(log.propose(accept(frame)).0, Reply::Uplink(UplinkReply::Accepted { .. }))
}

fn sessions(log: &Log) -> Vec<SessionEpoch> {
    let all: Vec<_> = log.device().sessions.iter().map(|session| session.epoch).collect();
    assert_eq!(log.state.sessions_by_addr(ADDRESS).count(), all.len());
    all
}

#[test]
fn a_join_is_taken_once_and_its_first_uplink_ends_the_session_before() {
    let mut log = two_members();
    let old = joins_majority(&mut log, 1);
    assert!(sends(&mut log, old, 0, 0));
    let local = answered(log.device(), 2);
    assert_eq!([commit(&mut log, &local), commit(&mut log, &local)], [1, 0]);
    assert_eq!((sessions(&log), next_nonce(&log)), (vec![old, local.epoch()], 48));
    assert_eq!(log.device().sessions.unused().unwrap().epoch, local.epoch());
    assert!(sends(&mut log, local.epoch(), 0, 60));
    assert_eq!(sessions(&log), [local.epoch()]);
    assert_eq!(log.session().n_f_cnt_down.range.unwrap().lo, 1_024);

    let new = joins_majority(&mut log, 3);
    assert!(sends(&mut log, new, 0, 0));
    assert_eq!((commit(&mut log, &local), sessions(&log)), (0, vec![new]), "a copied folder");
}

#[test]
fn a_buffered_uplink_from_before_a_join_brings_no_class_c_back() {
    let mut log = two_members();
    class_b_c::set_class_c(&mut log, Some(8));
    let old = joins_majority(&mut log, 1);
    assert!(sends(&mut log, old, 0, 0));
    let has_gateways = |log: &Log| !log.session().class_b_c().unwrap().gateways.is_empty();
    assert!(has_gateways(&log));
    log.pass(600);
    let mut local = answered(log.device(), 2);
    local.join.received_at = wall(log.now - 100);
    commit(&mut log, &local);
    assert!(sends(&mut log, old, 1, 200) && !has_gateways(&log));
    assert!(sends(&mut log, old, 2, 50) && has_gateways(&log), "it has missed the join-accept");
}

#[test]
fn if_both_sides_have_answered_the_next_uplink_shows_the_session() {
    let mut log = two_members();
    let local = answered(log.device(), 1);
    let theirs = joins_majority(&mut log, 2);
    log.pass(600);
    assert!(sends(&mut log, theirs, 0, 0));
    commit(&mut log, &local);
    assert!(sends(&mut log, local.epoch(), 1, 60) && sends(&mut log, local.epoch(), 0, 70));
    assert!(!sends(&mut log, local.epoch(), 0, 70) && !sends(&mut log, local.epoch(), 1, 60));
    assert_eq!(sessions(&log), [theirs, local.epoch()], "late uplinks prove nothing");
    assert!(sends(&mut log, local.epoch(), 2, 0));
    assert_eq!(sessions(&log), [local.epoch(), theirs]);
    assert!(sends(&mut log, theirs, 1, 0));
    assert_eq!(sessions(&log), [theirs, local.epoch()]);
    log.done(Command::Deactivate(DEVICE));
    assert_eq!(sessions(&log), []);
}

#[test]
fn a_second_answer_to_one_request_has_an_event_only_if_the_device_took_it() {
    let mut log = two_members();
    let local = answered(log.device(), 1);
    joins_majority(&mut log, 1);
    assert_eq!(commit(&mut log, &local), 0);
    let events = [0, 1].map(|f_cnt| {
        let frame = AcceptUplink { session_epoch: local.epoch(), ..uplink(f_cnt) };
        joins_in(&log.propose(accept(frame)).1)
    });
    assert_eq!(events, [1, 0]);
    assert_eq!((log.session().epoch, log.device().sessions.unused()), (local.epoch(), None));
}

#[test]
fn the_uplinks_of_seventy_sessions_are_accepted_in_any_order() {
    let mut log = two_members();
    let all: Vec<_> = (1..=70).map(|dev_nonce| answered(log.device(), dev_nonce)).collect();
    assert_eq!(all.iter().map(|local| commit(&mut log, local)).sum::<usize>(), 70);
    assert!(all.iter().rev().all(|local| sends(&mut log, local.epoch(), 0, 60)));
    assert_eq!(sessions(&log), [all[69].epoch()]);
}

#[test]
fn a_new_root_key_ends_the_session_and_keeps_its_readings() {
    let mut log = two_members();
    let mut local = answered(log.device(), 1);
    set_key(&mut log, sealed(8));
    log.refused(Command::AcceptLocalJoin(local.clone()));
    local.other_key = Some(sealed(8));
    let events = log.done(Command::AcceptLocalJoin(local.clone())).events;
    assert!(matches!(&events[..], [one] if matches!(one.event, Event::Log { .. })));
    assert!(sends(&mut log, local.epoch(), 0, 60));
    assert_eq!((sessions(&log), next_nonce(&log)), (vec![], 32));
}

#[test]
fn a_device_that_is_registered_anew_gets_only_the_join_nonce() {
    let mut log = two_members();
    let [first, second] = [5, 9].map(|dev_nonce| answered(log.device(), dev_nonce));
    log.done(Command::DeleteDevice(DEVICE));
    commit(&mut log, &first);
    log.pass(1);
    log.done(Command::PutDevice(Box::new(create(device(DEVICE)))));
    set_key(&mut log, sealed(9));
    assert_eq!(next_nonce(&log), 96);
    assert_eq!((commit(&mut log, &second), next_nonce(&log)), (0, 160));
    assert!(!sends(&mut log, second.epoch(), 0, 60));
}

#[test]
fn a_lane_is_given_again_only_above_all_that_its_holder_can_use() {
    let mut log = two_members();
    for node in (3..=15).map(NodeId) {
        boot(&mut log, node);
        assert_eq!(log.state.join_lane(node).map(|lane| u64::from(lane.0)), Some(node.0));
        log.done(Command::SetMemberStatus { node, status: MemberStatus::Revoked });
        assert_eq!((log.state.join_lane(node), next_nonce(&log)), (None, 16));
    }
    boot(&mut log, NodeId(16));
    assert_eq!(log.state.join_lane(NodeId(16)), Some(JoinLane(3)));
    assert_eq!(next_nonce(&log), 16 + LOCAL_NONCE_WINDOW);
}

#[test]
fn a_copy_of_a_join_that_a_merge_has_brought_begins_no_second_session() {
    let (mut log, mut recovered) = (two_members(), two_members());
    let local = answered(log.device(), 1);
    commit(&mut recovered, &local);
    assert!(sends(&mut recovered, local.epoch(), 0, 60));
    log.done(Command::MergeDevices(recovered.state.devices_to_merge().collect()));
    assert_eq!((commit(&mut log, &local), sessions(&log).len()), (0, 1));
    assert!(!sends(&mut log, local.epoch(), 0, 60) && sends(&mut log, local.epoch(), 1, 50));
}
