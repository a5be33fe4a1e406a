//! Tests how the cluster reserves ranges of downlink frame counters for its nodes. Also tests that
//! a command receives its original reply even when it is retried much later.

use mac::{FCntRange, PlanReply, UplinkReply};

use super::*;
use crate::model::EarlierReplies;
use crate::raft_log::codec;
use crate::{Event, LogCode, LogLevel};

const OTHER: NodeId = NodeId(2);

/// Builds an uplink with the ADR bit set. The cluster expects an ADR device to need many downlinks,
/// so it reserves several downlink frame counters at a time. These tests need the cluster to
/// reserve frame counters in batches.
fn adr_uplink(f_cnt: u32, owner: NodeId, next_f_cnt: Option<u32>) -> AcceptUplink {
    AcceptUplink { owner, next_f_cnt, adr: true, ..uplink(f_cnt) }
}

fn accepted(log: &mut Log, uplink: AcceptUplink) -> Option<FCntRange> {
    let reply = log.propose(accept(uplink)).0;
    let Reply::Uplink(UplinkReply::Accepted { range, .. }) = reply else { panic!("{reply:?}") };
    range
}

fn planned(log: &mut Log, owner: NodeId, next_f_cnt: Option<u32>) -> Option<FCntRange> {
    let reply =
        log.propose(Command::PlanDownlink(PlanDownlink { owner, next_f_cnt, ..plan_request(1) })).0;
    let Reply::Plan(PlanReply::Planned { range, .. }) = reply else { panic!("{reply:?}") };
    range
}

fn range(owner: NodeId, owner_epoch: u32, lo: u32, hi: u32) -> Option<FCntRange> {
    Some(FCntRange { owner, owner_epoch, lo, hi })
}

#[test]
fn a_retry_gets_its_first_reply_whatever_came_between() {
    let mut log = Log::with_session();
    let (won, plan, next) = (log.request(), log.request(), log.request());
    let first = log.propose_as(won, accept(uplink(8))).0;
    for number in 1..=3 {
        log.done(enqueue(item(number, false, 3)));
    }
    let handed = log.propose_as(plan, Command::PlanDownlink(plan_request(1))).0;
    log.propose(Command::PlanDownlink(PlanDownlink { owner: OTHER, ..plan_request(1) }));
    log.propose(accept(AcceptUplink { owner: OTHER, ..uplink(8) }));
    let again = |log: &mut Log, request, command| {
        let before = log.state.clone();
        let (reply, applied) = log.propose_as(request, command);
        assert_same_but_for_the_log(&before, &log.state);
        assert_eq!((applied.events.len(), applied.changes.len()), (0, 0), "a retry does nothing");
        reply
    };
    assert_eq!(again(&mut log, won, accept(uplink(8))), first);
    assert_eq!(again(&mut log, plan, Command::PlanDownlink(plan_request(1))), handed);
    // Submit another uplink, followed by many `PlanDownlink` commands. Retries of the earlier
    // commands must still receive their cached replies.
    let second = log.propose_as(next, accept(uplink(9))).0;
    assert_eq!(again(&mut log, plan, Command::PlanDownlink(plan_request(1))), handed);
    for _ in 0..9 {
        log.propose(Command::PlanDownlink(plan_request(1)));
    }
    assert_eq!(again(&mut log, won, accept(uplink(8))), first);
    assert_eq!(again(&mut log, next, accept(uplink(9))), second);
    assert!(log.device().earlier_replies.as_ref().unwrap().iter().count() <= 3, "bounded");
}

#[test]
fn a_join_is_answered_again_after_an_uplink_of_the_old_session() {
    let mut log = Log::with_session();
    let (nwk_key, app_key) = (sealed(9), None);
    let must_exist = Some(false);
    log.done(Command::SetDeviceKeys {
        dev_eui: DEVICE,
        must_exist,
        nwk_key,
        app_key,
        gen_app_key: None,
    });
    log.propose(accept(uplink(8)));
    let request = log.request();
    let requested = || {
        let elsewhere = AcceptJoin { owner: OTHER, ..join(1, 1) };
        Command::AcceptJoin(Box::new(elsewhere))
    };
    let first = log.propose_as(request, requested()).0;
    assert_eq!(log.device().last_owner, Some(NODE), "of its last uplink");
    let lost = log.propose(accept(AcceptUplink { owner: NodeId(3), ..uplink(8) })).0;
    assert_eq!(lost, Reply::Uplink(UplinkReply::Duplicate { winner: NODE }));
    log.propose(accept(uplink(9)));
    assert_eq!(log.propose_as(request, requested()).0, first);
}

#[test]
fn what_older_binaries_wrote_is_read() {
    let mut log = Log::with_session();
    log.propose(accept(adr_uplink(8, NODE, None)));
    let mut device = log.device().clone();
    let session = device.sessions.current_mut().unwrap();
    session.traffic = None;
    session.n_f_cnt_down.skipped = None;
    (device.earlier_replies, device.heard_by) = (None, None);
    let mut bytes = Vec::new();
    codec::write(&device, &mut bytes);
    // Older versions of Tern encode a device as an array of 21 fields.
    assert_eq!(bytes[0], 0x95);
    assert_eq!(codec::read::<Device>(&bytes), Ok(device));
    let mut none = Vec::new();
    codec::write(&None::<EarlierReplies>, &mut none);
    assert_eq!(none, [0xf6]);
}

#[test]
fn the_owner_is_who_holds_the_counters() {
    let mut log = Log::with_session();
    assert_eq!(log.state.owner_of(DEVICE), None);
    assert_eq!(accepted(&mut log, adr_uplink(8, NODE, None)), range(NODE, 1, 5, 21));
    assert_eq!(log.state.owner_of(DEVICE), Some(NODE));
    // A second node takes over sending the device's downlinks, and later the first node takes over
    // again. The state machine must never reserve the same downlink frame counter twice.
    assert_eq!(planned(&mut log, NODE, Some(6)), range(NODE, 1, 6, 21));
    assert_eq!(planned(&mut log, OTHER, None), range(OTHER, 2, 21, 37));
    assert_eq!(log.state.owner_of(DEVICE), Some(OTHER));
    assert_eq!(accepted(&mut log, adr_uplink(9, NODE, Some(6))), range(NODE, 3, 37, 53));
    assert_eq!(accepted(&mut log, adr_uplink(10, NODE, Some(46))), range(NODE, 3, 46, 62));
    let boot = |node| Command::Boot { node, boot: 1, feature_level: 1, identity: None };
    log.done(boot(OTHER));
    assert_eq!(log.state.owner_of(DEVICE), Some(NODE));
    log.done(boot(NODE));
    assert_eq!(log.state.owner_of(DEVICE), None);
    assert_eq!(accepted(&mut log, adr_uplink(11, NODE, Some(46))), range(NODE, 4, 62, 78));
    assert_eq!(log.session().n_f_cnt_down.skipped, Some(15 + 16 + 16));
    log.done(Command::Deactivate(DEVICE));
    assert_eq!(log.state.owner_of(DEVICE), None);
    // A frame counter value must never be reused with the same keys. The new session has the same
    // keys as the old session, so it must skip all the frame counters that the old session
    // reserved. The counter values that were reserved but never used are recorded as skipped.
    log.done(activate(ADDRESS, 5));
    let counter = log.session().n_f_cnt_down;
    assert_eq!((counter.next, counter.skipped), (78, Some(73)));
}

#[test]
fn the_owner_follows_the_device() {
    let mut log = Log::with_session();
    accepted(&mut log, adr_uplink(8, NODE, None));
    for f_cnt in 9..=15 {
        let offline = AcceptUplink { received_by: Some(OTHER), ..adr_uplink(f_cnt, NODE, Some(5)) };
        assert!(accepted(&mut log, offline).is_some());
    }
    let last = AcceptUplink { received_by: Some(OTHER), ..adr_uplink(16, NODE, Some(5)) };
    assert_eq!(accepted(&mut log, last), None);
    assert_eq!(log.state.owner_of(DEVICE), Some(OTHER));
    assert_eq!(planned(&mut log, NODE, Some(5)), range(NODE, 3, 37, 38));
    assert_eq!(log.state.owner_of(DEVICE), Some(OTHER), "one number moves no home");
    let lost = log.propose(accept(adr_uplink(16, OTHER, None))).0;
    assert_eq!(lost, Reply::Uplink(UplinkReply::Duplicate { winner: NODE }));
}

#[test]
fn counters_reserved_singly_are_reported_once() {
    let mut log = Log::with_session();
    let mut warnings = Vec::new();
    let mut events = |applied: Applied, f_cnt: u32| {
        for record in applied.events {
            if let Event::Log { level, code, .. } = record.event {
                warnings.push((f_cnt, level, code));
            }
        }
    };
    for f_cnt in 8..700 {
        let (_, applied) = log.propose(accept(adr_uplink(f_cnt, NODE, None)));
        events(applied, f_cnt);
        if f_cnt == 600 {
            let next = log.session().n_f_cnt_down.next;
            let (_, applied) = log.propose(Command::PlanDownlink(plan_request(1)));
            events(applied, f_cnt);
            assert_eq!(log.session().n_f_cnt_down.next, next + 1);
        }
    }
    assert_eq!(warnings, [(8 + 512, LogLevel::Warning, LogCode::FCntDown)]);
}

#[test]
fn the_counter_of_the_app_s_key_rises_across_versions() {
    let mut log = Log::with_device();
    let mut activate = |mac_version, n_f_cnt_down, a_f_cnt_down| {
        let given = AbpActivation { mac_version, n_f_cnt_down, a_f_cnt_down, ..abp_activation() };
        let session = Box::new(activate_abp(given, &mac_profile()).unwrap());
        log.done(Command::Activate { dev_eui: DEVICE, session });
        (log.session().n_f_cnt_down.next, log.session().a_f_cnt_down.next)
    };
    activate(MacVersion::V1_0_4, 7, 0);
    assert_eq!(activate(MacVersion::V1_1_0, 0, 0), (7, 7));
    activate(MacVersion::V1_1_0, 0, 20);
    assert_eq!(activate(MacVersion::V1_1_0, 0, 0), (7, 20));
    assert_eq!(activate(MacVersion::V1_0_4, 0, 0), (20, 20));
}
