//! Tests data frames: each uplink is accepted only once, a retried request receives the same reply,
//! and each queued downlink is sent only once.

use lorawan::{GatewayEui, TxStatus};
use mac::{AssignedItem, JoinReply, PlanReply, RecordTxAck, UplinkReply};

use super::*;
use crate::{Change, Event, LogCode, LogLevel};

pub(super) fn kinds(applied: &Applied) -> Vec<&'static str> {
    applied.events.iter().map(|record| record.event.kind()).collect()
}

fn verdict(reply: &Reply) -> &UplinkReply {
    let Reply::Uplink(verdict) = reply else { panic!("{reply:?}") };
    verdict
}

pub(super) fn keys() -> Command {
    let (nwk_key, app_key) = (sealed(9), None);
    Command::SetDeviceKeys {
        dev_eui: DEVICE,
        must_exist: Some(false),
        nwk_key,
        app_key,
        gen_app_key: None,
    }
}

fn joined(reply: Reply) -> JoinReply {
    let Reply::Join(verdict) = reply else { panic!("{reply:?}") };
    verdict
}

pub(super) fn join_request(log: &mut Log, dev_nonce: u16, join_nonce: u32) -> (JoinReply, Applied) {
    let (reply, applied) = log.propose(Command::AcceptJoin(Box::new(join(dev_nonce, join_nonce))));
    (joined(reply), applied)
}

pub(super) fn plan(log: &mut Log) -> (Option<AssignedItem>, bool, Applied) {
    let uplink_f_cnt = log.session().uplink.last.unwrap_or(0);
    match log.propose(Command::PlanDownlink(PlanDownlink { uplink_f_cnt, ..plan_request(1) })) {
        (Reply::Plan(PlanReply::Planned { item, f_pending, .. }), applied) => {
            (item, f_pending, applied)
        }
        other => panic!("{other:?}"),
    }
}

pub(super) fn tx_ack(f_cnt_down: u32, item: u8, status: Option<TxStatus>) -> Command {
    Command::RecordTxAck(RecordTxAck {
        dev_eui: DEVICE,
        session_epoch: SessionEpoch(1),
        f_cnt_down,
        a_counter: false,
        item_id: Some([item; 16]),
        status,
        gateway: GatewayEui::default(),
        downlink_id: 77,
        frequency_hz: 868_100_000,
        eirp_dbm: 14,
        modulation: lora(),
        delay_s: 1,
        ping_slot: None,
        requeue_for: None,
    })
}

#[test]
fn a_frame_is_accepted_once_whoever_proposes_it() {
    let mut log = Log::with_session();
    log.now = 5;
    let (reply, applied) = log.propose(accept(uplink(8)));
    assert!(matches!(verdict(&reply), UplinkReply::Accepted { session_epoch, .. }
        if *session_epoch == SessionEpoch(1)));
    assert_eq!(kinds(&applied), ["up"]);
    let other_owner = AcceptUplink { owner: NodeId(2), ..uplink(8) };
    let (reply, applied) = log.propose(accept(other_owner));
    assert_eq!(verdict(&reply), &UplinkReply::Duplicate { winner: NODE });
    assert_eq!(applied.events, []);
    let (reply, applied) = log.propose(accept(uplink(7)));
    assert_eq!(verdict(&reply), &UplinkReply::FCntTooLow { last: 8 });
    assert_eq!(applied.events, []);
    assert_eq!(log.session().uplink.last, Some(8));
    assert_eq!(log.device().last_seen_at, Some(wall(0)));
    assert_eq!(log.device().last_owner, Some(NODE));
}

#[test]
fn a_retry_of_a_won_proposal_is_still_won() {
    let mut log = Log::with_session();
    let request = log.request();
    let (first, applied) = log.propose_as(request, accept(uplink(8)));
    assert_eq!(applied.events.len(), 1);
    let lost = log.propose(accept(AcceptUplink { owner: NodeId(2), ..uplink(8) })).0;
    assert_eq!(verdict(&lost), &UplinkReply::Duplicate { winner: NODE });
    let (again, applied) = log.propose_as(request, accept(uplink(8)));
    assert_eq!((again, applied.events.len()), (first, 0));
}

#[test]
fn an_up_event_is_frozen_and_its_identifier_computed() {
    let mut log = Log::with_device();
    let tagged = |name: &str| BTreeMap::from([("where".to_owned(), name.to_owned())]);
    let named = Device { name: "old name".into(), tags: tagged("cellar"), ..device(DEVICE) };
    log.done(Command::PutDevice(Box::new(change(named))));
    log.done(activate(ADDRESS, 5));
    let mut twin = log.clone();
    let record = log.propose(accept(uplink(8))).1.events.remove(0);
    assert_eq!(record.device.device_name, "old name");
    assert_eq!(
        (record.device.tags.clone(), record.device.region.as_str()),
        (tagged("cellar"), "eu868")
    );
    let topic = format!("application/{APPLICATION}/device/0202030405060708/event/up");
    assert_eq!((record.topic(), record.sequence, record.time), (topic, 1, wall(0)));
    // An uplink always receives the same event identifier, even if a different node submits it at a
    // different time.
    twin.now = 100;
    let there =
        twin.propose(accept(AcceptUplink { owner: NodeId(2), ..uplink(8) })).1.events.remove(0);
    assert_eq!(there.id, record.id);
    assert_eq!(log.state.next_event(), 2);
}

#[test]
fn a_frame_without_payload_gives_an_up_event_too() {
    let mut log = Log::with_session();
    let silent = AcceptUplink { f_port: None, data: Bytes::new(), ..uplink(8) };
    let events = log.propose(accept(silent)).1.events;
    let Event::Up(up) = &events[0].event else { panic!("{events:?}") };
    assert_eq!((up.f_port, up.data.len(), up.f_cnt), (None, 0, 8));
}

#[test]
fn other_bytes_under_a_used_counter_are_a_conflict() {
    let mut log = Log::with_session();
    log.propose(accept(uplink(8)));
    let other = AcceptUplink { digest: Digest([99; 16]), ..uplink(8) };
    let (reply, applied) = log.propose(accept(other.clone()));
    assert_eq!(verdict(&reply), &UplinkReply::Conflict);
    let Event::Log { level, code, .. } = &applied.events[0].event else { panic!("{applied:?}") };
    assert_eq!((*level, *code), (LogLevel::Error, LogCode::UplinkFCntReset));
    let again = log.propose(accept(other)).1;
    assert_ne!(again.events[0].id, applied.events[0].id, "it has happened again");
}

#[test]
fn a_reset_of_the_counter_begins_an_epoch_and_keeps_f_cnt_down() {
    let mut log = Log::with_device();
    let forgetful = Device { skip_f_cnt_check: true, ..device(DEVICE) };
    log.done(Command::PutDevice(Box::new(change(forgetful))));
    log.done(activate(ADDRESS, 5));
    let first = log.propose(accept(uplink(8))).1.events.remove(0);
    let restart = AcceptUplink { f_cnt: 0, received_at: wall(1), ..uplink(8) };
    let (reply, applied) = log.propose(accept(restart));
    let UplinkReply::Accepted { session_epoch, range } = verdict(&reply) else { panic!() };
    assert_eq!(*session_epoch, SessionEpoch(2));
    assert!(range.unwrap().lo >= 5);
    assert_eq!(log.device().sessions.last_epoch(), SessionEpoch(2));
    assert_eq!(kinds(&applied), ["up"]);
    // The device has reset its frame counter, so the server has started a second session (epoch 2).
    // Both sessions contain an uplink with frame counter 8, and the two uplinks must get different
    // event identifiers.
    let second = AcceptUplink { session_epoch: SessionEpoch(2), received_at: wall(2), ..uplink(8) };
    let events = log.propose(accept(second)).1.events;
    assert_ne!(events[0].id, first.id);
}

#[test]
fn the_same_bytes_after_a_reset_are_another_reading_once_no_repeat_can_come() {
    let mut log = Log::with_device();
    let forgetful = Device { skip_f_cnt_check: true, ..device(DEVICE) };
    log.done(Command::PutDevice(Box::new(change(forgetful))));
    log.done(activate(ADDRESS, 5));
    let after_reset = |epoch, confirmed| {
        let session_epoch = SessionEpoch(epoch);
        accept(AcceptUplink { session_epoch, confirmed, f_cnt_reset: true, ..uplink(8) })
    };
    let is_repeat = |reply: &Reply| matches!(verdict(reply), UplinkReply::Duplicate { .. });
    let first = log.propose(accept(uplink(8))).1.events.remove(0);
    log.pass(11);
    assert!(is_repeat(&log.propose(after_reset(1, false)).0), "RECEIVE_DELAY1 and 11 s");
    log.pass(1);
    let next = log.session().n_f_cnt_down.next;
    let (reply, applied) = log.propose(after_reset(1, false));
    let UplinkReply::Accepted { session_epoch, .. } = verdict(&reply) else { panic!("{reply:?}") };
    assert_eq!(
        (*session_epoch, log.device().sessions.last_epoch()),
        (SessionEpoch(2), SessionEpoch(2))
    );
    assert!(log.session().n_f_cnt_down.next >= next, "the keys are the same");
    assert_ne!(applied.events[0].id, first.id);
    // A slow node might propose the same uplink again, without knowing that the device's session
    // has changed in the meantime. The state machine must recognise that uplink as a duplicate.
    // Even with the `f_cnt_reset` flag set, a duplicate must not be mistaken for a frame counter
    // reset.
    log.pass(100);
    assert!(is_repeat(&log.propose(after_reset(1, false)).0));
    assert!(is_repeat(&log.propose(accept(uplink(8))).0));
    // A device might keep retransmitting a confirmed uplink for up to 600 s.
    log.propose(after_reset(2, true));
    assert_eq!(log.session().epoch, SessionEpoch(2), "600 s have not passed");
    log.pass(500);
    log.propose(after_reset(2, true));
    assert_eq!(log.session().epoch, SessionEpoch(3));
}

#[test]
fn below_its_feature_level_the_same_bytes_stay_a_repeat() {
    let mut log = Log::with_device();
    log.state.core.feature_level = OldRule::NoFrameTicks.last_level();
    let forgetful = Device { skip_f_cnt_check: true, ..device(DEVICE) };
    log.done(Command::PutDevice(Box::new(change(forgetful))));
    log.done(activate(ADDRESS, 5));
    log.propose(accept(uplink(8)));
    assert_eq!(log.session().uplink.ticks, None, "an older node keeps none");
    log.pass(5_000);
    let after_reset = || accept(AcceptUplink { f_cnt_reset: true, ..uplink(8) });
    assert!(matches!(verdict(&log.propose(after_reset()).0), UplinkReply::Duplicate { .. }));
    // The stored uplink was accepted at feature level 2, which does not record monotonic
    // timestamps. The state machine falls back to the wall clock to work out how old the uplink is.
    log.state.core.feature_level = FEATURE_LEVEL;
    assert!(matches!(verdict(&log.propose(after_reset()).0), UplinkReply::Accepted { .. }));
}

#[test]
fn status_and_acknowledgement_stand_before_the_reading() {
    let mut log = Log::with_session();
    log.propose(accept(uplink(8)));
    log.done(enqueue(item(1, true, 3)));
    assert_eq!(plan(&mut log).0.unwrap().item_id, [1; 16]);
    let answer = AcceptUplink { ack: true, mac_commands: vec![6, 128, 10].into(), ..uplink(9) };
    let (_, applied) = log.propose(accept(answer));
    assert_eq!(kinds(&applied), ["status", "ack", "up"]);
    assert_eq!(applied.events[0].event, Event::Status { margin_db: 10, battery: 128 });
    let Event::Ack { queue_item_id, acknowledged, .. } = applied.events[1].event else { panic!() };
    assert_eq!((queue_item_id, acknowledged), (id(1), true));
    assert_eq!(log.device().queue, []);
    assert_eq!(log.device().status.unwrap().battery, 128);
    let ids: std::collections::BTreeSet<_> =
        applied.events.iter().map(|record| record.id).collect();
    assert_eq!(ids.len(), 3);
}

#[test]
fn an_unacknowledged_item_is_reported_lost() {
    let mut log = Log::with_session();
    log.propose(accept(uplink(8)));
    log.done(enqueue(item(1, true, 3)));
    plan(&mut log);
    let (_, applied) = log.propose(accept(uplink(9)));
    assert_eq!(kinds(&applied), ["ack", "up"]);
    let Event::Ack { acknowledged, .. } = applied.events[0].event else { panic!() };
    assert!(!acknowledged);
    assert_eq!(log.device().queue, []);
}

#[test]
fn an_unconfirmed_item_is_handed_out_once() {
    let mut log = Log::with_session();
    log.propose(accept(uplink(8)));
    log.done(enqueue(item(1, false, 3)));
    log.done(enqueue(item(2, false, 3)));
    let request = log.request();
    let wanted = PlanDownlink { uplink_f_cnt: 8, ..plan_request(1) };
    let first = log.propose_as(request, Command::PlanDownlink(wanted.clone())).0;
    let again = log.propose_as(request, Command::PlanDownlink(wanted)).0;
    assert_eq!(first, again, "the home asks again after a lost reply");
    let (none, more, _) = plan(&mut log);
    assert_eq!((none, more), (None, true), "one answer carries one item");
    let applied = log.done(tx_ack(5, 1, Some(TxStatus::Ok)));
    assert_eq!(kinds(&applied), ["txack"]);
    let left: Vec<_> = log.device().queue.iter().map(|item| item.id).collect();
    assert_eq!(left, [id(2)]);
    assert_eq!(log.session().n_f_cnt_down.reported, 6);
    assert_eq!(log.done(tx_ack(5, 1, Some(TxStatus::Ok))).events, [], "reported once");
    log.propose(accept(uplink(9)));
    let (next, more, _) = plan(&mut log);
    assert_eq!((next.unwrap().item_id, more), ([2; 16], false));
    assert_eq!(plan(&mut log).0, None, "it is handed out once");
    log.propose(accept(uplink(10)));
    assert_eq!(log.device().queue, [], "the next uplink ends an unreported item");
}

#[test]
fn a_downlink_that_no_gateway_sent_is_reported() {
    let mut log = Log::with_session();
    log.propose(accept(uplink(8)));
    log.done(enqueue(item(1, true, 3)));
    plan(&mut log);
    let ItemState::AwaitsAck { f_cnt_down, .. } = log.device().queue[0].state else { panic!() };
    assert_eq!(log.done(tx_ack(f_cnt_down, 1, None)).events, [], "it may have been sent");
    let applied = log.done(tx_ack(f_cnt_down, 1, Some(TxStatus::TxFreq)));
    assert_eq!(kinds(&applied), ["log", "ack"]);
    let Event::Log { code, description, .. } = &applied.events[0].event else { panic!() };
    assert_eq!((*code, &*description.to_string()), (LogCode::DownlinkGateway, "TX_FREQ"));
    assert_eq!(log.device().queue, []);
    let repeated = log.done(tx_ack(f_cnt_down, 1, Some(TxStatus::TxFreq)));
    assert_eq!(repeated.events, []);
}

#[test]
fn what_does_not_fit_or_has_expired_is_dropped_with_a_word() {
    let mut log = Log::with_session();
    log.propose(accept(uplink(8)));
    log.done(enqueue(item(1, false, 52)));
    log.done(enqueue(QueueItem { expires_at: Some(wall(9)), ..item(2, false, 3) }));
    log.done(enqueue(item(3, false, 51)));
    log.now = 10;
    let (handed, _, applied) = plan(&mut log);
    assert_eq!(handed.unwrap().item_id, [3; 16]);
    let seen: Vec<_> = applied.events.iter().map(|record| record.event.clone()).collect();
    let [Event::Log { level, code, description, .. }, Event::Log { code: second, .. }] = &seen[..]
    else {
        panic!("{seen:?}")
    };
    assert_eq!((*level, *code), (LogLevel::Error, LogCode::DownlinkPayloadSize));
    let wanted = "Device queue-item discarded because it exceeds the max. payload size";
    assert_eq!((&*description.to_string(), *second), (wanted, LogCode::Expired));
    assert_eq!(applied.changes, [Change::DeviceQueue(DEVICE)]);
}

#[test]
fn what_is_handed_out_can_be_neither_cancelled_nor_flushed() {
    let mut log = Log::with_session();
    log.propose(accept(uplink(8)));
    for number in 1..=3 {
        log.done(enqueue(item(number, false, 3)));
    }
    plan(&mut log);
    let cancel = |item| Command::CancelItem { dev_eui: DEVICE, item_id: id(item) };
    assert_eq!(log.refused(cancel(1)), Refusal::InUse("already handed out".into()));
    log.done(cancel(2));
    assert!(matches!(log.refused(cancel(2)), Refusal::NotFound(_)));
    log.done(Command::FlushQueue(DEVICE));
    let left: Vec<_> = log.device().queue.iter().map(|item| item.id).collect();
    assert_eq!(left, [id(1)]);
}

#[test]
fn the_queue_has_bounds() {
    let mut log = Log::with_session();
    for (port, bytes) in [(0, 1), (224, 1), (1, 243)] {
        let wrong = QueueItem { f_port: port, ..item(1, false, bytes) };
        assert!(matches!(log.refused(enqueue(wrong)), Refusal::Invalid(_)));
    }
    log.done(enqueue(item(1, false, 242)));
    assert!(matches!(log.refused(enqueue(item(1, false, 1))), Refusal::AlreadyExists(_)));
    for number in 1..crate::limits::DEVICE_QUEUE_MAX {
        let mut name = [0; 16];
        name[..8].copy_from_slice(&number.to_be_bytes());
        log.done(enqueue(QueueItem { id: Id(name), ..item(2, false, 1) }));
    }
    assert!(matches!(log.refused(enqueue(item(3, false, 1))), Refusal::LimitReached(_)));
}

#[test]
fn a_join_is_a_compare_and_set_on_both_nonces() {
    let mut log = Log::with_device();
    assert_eq!(join_request(&mut log, 1, 1).0, JoinReply::Gone, "no keys");
    log.done(keys());
    let moved = JoinReply::JoinNonceMoved { next: JoinNonce(1) };
    assert_eq!(join_request(&mut log, 1, 9).0, moved);
    let (reply, applied) = join_request(&mut log, 1, 1);
    assert_eq!(reply, JoinReply::Accepted { session_epoch: SessionEpoch(1) });
    assert_eq!(kinds(&applied), ["join"]);
    assert_eq!(applied.changes, [Change::Device(DEVICE)]);
    assert_eq!(join_request(&mut log, 1, 2).0, JoinReply::DevNonceUsed);
    let accepted = JoinReply::Accepted { session_epoch: SessionEpoch(2) };
    assert_eq!(join_request(&mut log, 5, 2).0, accepted);
    assert_eq!(join_request(&mut log, 3, 3).0, JoinReply::DevNonceUsed, "1.0.4: it must rise");
    log.done(Command::FlushDevNonces(DEVICE));
    let accepted = JoinReply::Accepted { session_epoch: SessionEpoch(3) };
    assert_eq!(join_request(&mut log, 3, 3).0, accepted, "the JoinNonce went on");
}

#[test]
fn below_1_0_4_a_nonce_must_only_be_new() {
    let mut log = Log::with_device();
    let mut old = profile(PROFILE, Some(TENANT), "profile");
    old.mac.mac_version = MacVersion::V1_0_2;
    log.done(Command::PutDeviceProfile(change(old)));
    log.done(keys());
    for (nonce, join_nonce) in [(9, 1), (3, 2), (5, 3)] {
        let reply = join_request(&mut log, nonce, join_nonce).0;
        assert!(matches!(reply, JoinReply::Accepted { .. }), "{nonce}");
    }
    for nonce in [3, 5, 9] {
        assert_eq!(join_request(&mut log, nonce, 4).0, JoinReply::DevNonceUsed);
    }
}

#[test]
fn a_join_counts_from_the_first_uplink_on() {
    let mut log = Log::with_session();
    log.done(keys());
    log.propose(accept(uplink(8)));
    log.done(enqueue(item(1, true, 3)));
    log.done(enqueue(item(2, false, 3)));
    plan(&mut log);
    join_request(&mut log, 1, 1);
    assert_eq!(log.session().epoch, SessionEpoch(1), "the device may not have heard the accept");
    assert_eq!(log.state.sessions_by_addr(ADDRESS).count(), 2);
    let first = AcceptUplink { session_epoch: SessionEpoch(2), f_cnt: 0, ..uplink(0) };
    let (reply, applied) = log.propose(accept(first));
    assert!(matches!(verdict(&reply), UplinkReply::Accepted { .. }));
    assert!(applied.changes.contains(&Change::Device(DEVICE)));
    assert_eq!(kinds(&applied), ["ack", "up"]);
    let Event::Ack { queue_item_id, acknowledged, .. } = applied.events[0].event else { panic!() };
    assert_eq!((queue_item_id, acknowledged), (id(1), false), "in flight when its session ended");
    assert_eq!(log.device().queue.iter().map(|item| item.id).collect::<Vec<_>>(), [id(2)]);
    assert_eq!(log.session().epoch, SessionEpoch(2));
    assert!(log.device().sessions.pending().is_none());
    assert_eq!(log.state.sessions_by_addr(ADDRESS).count(), 1);
    let (reply, _) = log.propose(accept(uplink(9)));
    assert_eq!(verdict(&reply), &UplinkReply::Gone, "the old session has ended");
}

#[test]
fn a_queue_that_ends_with_its_session_is_reported() {
    let mut log = Log::with_session();
    log.done(keys());
    log.propose(accept(uplink(8)));
    log.done(enqueue(item(1, false, 3)));
    plan(&mut log);
    join_request(&mut log, 1, 1);
    let first = AcceptUplink { session_epoch: SessionEpoch(2), f_cnt: 0, ..uplink(0) };
    let (_, applied) = log.propose(accept(first));
    assert_eq!(log.device().queue, [], "handed out in the session before");
    assert!(applied.changes.contains(&Change::DeviceQueue(DEVICE)));
}

#[test]
fn an_activation_may_empty_the_queue_and_ends_what_was_in_flight() {
    let mut log = Log::with_session();
    log.propose(accept(uplink(8)));
    for (number, confirmed) in [(1, true), (2, false)] {
        log.done(enqueue(item(number, confirmed, 3)));
    }
    log.done(enqueue(QueueItem { encrypted_f_cnt: Some(9), ..item(3, false, 3) }));
    plan(&mut log);
    let mut emptying = profile(PROFILE, Some(TENANT), "profile");
    let applied = log.done(activate(ADDRESS, 0));
    assert_eq!(kinds(&applied), ["log", "ack"]);
    assert_eq!(log.device().queue.iter().map(|item| item.id).collect::<Vec<_>>(), [id(2)]);
    emptying.flush_queue_on_activate = true;
    log.done(Command::PutDeviceProfile(change(emptying)));
    assert_eq!(kinds(&log.done(activate(ADDRESS, 0))), ["log"]);
    assert_eq!(log.device().queue, []);
}

#[test]
fn a_join_empties_the_queue_before_it_is_reported_so_that_an_answer_to_it_stays() {
    for (level, left) in
        [(OldRule::FlushAtFirstUplink.last_level(), vec![]), (FEATURE_LEVEL, vec![id(2)])]
    {
        let mut log = Log::with_session();
        log.state.core.feature_level = level;
        let emptying = DeviceProfile {
            flush_queue_on_activate: true,
            ..profile(PROFILE, Some(TENANT), "profile")
        };
        log.done(Command::PutDeviceProfile(change(emptying)));
        log.done(keys());
        log.done(enqueue(item(1, false, 3)));
        join_request(&mut log, 1, 1);
        log.done(enqueue(item(2, false, 3)));
        let first = AcceptUplink { session_epoch: SessionEpoch(2), f_cnt: 0, ..uplink(0) };
        log.propose(accept(first));
        let queue: Vec<_> = log.device().queue.iter().map(|item| item.id).collect();
        assert_eq!(queue, left, "feature level {level}");
    }
}

#[test]
fn a_disabled_or_deleted_device_is_gone() {
    let mut log = Log::with_session();
    let disabled = Device { is_disabled: true, ..device(DEVICE) };
    log.done(Command::PutDevice(Box::new(change(disabled))));
    assert_eq!(log.propose(accept(uplink(8))).0, Reply::Uplink(UplinkReply::Gone));
    assert_eq!(log.propose(Command::PlanDownlink(plan_request(1))).0, Reply::Plan(PlanReply::Gone));
    log.done(Command::DeleteDevice(DEVICE));
    assert_eq!(log.propose(accept(uplink(8))).0, Reply::Uplink(UplinkReply::Gone));
}

#[test]
fn no_counter_comes_again_after_a_start_a_deactivation_or_a_deletion() {
    let mut log = Log::with_session();
    let range = |log: &mut Log, f_cnt, epoch| {
        let frame = AcceptUplink { session_epoch: SessionEpoch(epoch), ..uplink(f_cnt) };
        let reply = log.propose(accept(frame)).0;
        let UplinkReply::Accepted { range, .. } = verdict(&reply) else { panic!("{reply:?}") };
        range.unwrap()
    };
    let first = range(&mut log, 8, 1);
    log.done(Command::Boot { node: NODE, boot: 1, feature_level: 1, identity: None });
    assert_eq!(log.session().n_f_cnt_down.range, None, "a start voids what the node held");
    let second = range(&mut log, 9, 1);
    assert!(second.lo >= first.hi);
    log.done(Command::Deactivate(DEVICE));
    log.done(activate(ADDRESS, 0));
    let third = range(&mut log, 10, 2);
    assert!(third.lo >= second.hi);
    log.done(Command::DeleteDevice(DEVICE));
    log.done(Command::PutDevice(Box::new(create(device(DEVICE)))));
    log.done(activate(ADDRESS, 0));
    assert_eq!(log.session().epoch, SessionEpoch(3), "no epoch twice");
    let fourth = range(&mut log, 8, 3);
    assert!(fourth.lo >= third.hi);
}

#[test]
fn no_counter_comes_again_when_a_session_is_imported_again() {
    let mut log = Log::with_device();
    let Command::Activate { mut session, .. } = activate(ADDRESS, 5) else { panic!() };
    // The session was created by a join (OTAA) at the device's previous network server.
    session.abp = false;
    let import = Command::Activate { dev_eui: DEVICE, session };
    let range = |log: &mut Log, epoch| {
        let frame = AcceptUplink { session_epoch: SessionEpoch(epoch), ..uplink(8) };
        let reply = log.propose(accept(frame)).0;
        let UplinkReply::Accepted { range, .. } = verdict(&reply) else { panic!("{reply:?}") };
        range.unwrap()
    };
    log.done(import.clone());
    let first = range(&mut log, 1);
    log.done(Command::Deactivate(DEVICE));
    log.done(import.clone());
    let second = range(&mut log, 2);
    assert!(second.lo >= first.hi && second.owner_epoch > first.owner_epoch);
    log.done(Command::DeleteDevice(DEVICE));
    log.done(Command::PutDevice(Box::new(create(device(DEVICE)))));
    log.done(import.clone());
    let third = range(&mut log, 3);
    assert!(third.lo >= second.hi);
    // An OTAA join starts the downlink frame counters at 0, even if the device keeps its DevAddr.
    // The cluster must still remember the imported session's downlink frame counters. If the
    // cluster forgot those counters, a second import of the same session would reuse them with the
    // same keys.
    log.done(Command::Deactivate(DEVICE));
    log.done(keys());
    join_request(&mut log, 1, 1);
    let first = AcceptUplink { session_epoch: SessionEpoch(4), f_cnt: 0, ..uplink(0) };
    log.propose(accept(first));
    log.done(Command::Deactivate(DEVICE));
    log.done(import);
    assert!(range(&mut log, 5).lo >= third.hi);
}

#[test]
fn a_device_created_again_goes_on_with_its_join_nonce() {
    let mut log = Log::with_device();
    log.done(keys());
    join_request(&mut log, 1, 1);
    join_request(&mut log, 2, 2);
    log.done(Command::DeleteDeviceKeys(DEVICE));
    log.done(keys());
    assert_eq!(join_request(&mut log, 3, 1).0, JoinReply::JoinNonceMoved { next: JoinNonce(3) });
    log.done(Command::DeleteDevice(DEVICE));
    log.done(Command::PutDevice(Box::new(create(device(DEVICE)))));
    log.done(keys());
    assert_eq!(join_request(&mut log, 3, 1).0, JoinReply::JoinNonceMoved { next: JoinNonce(3) });
}
