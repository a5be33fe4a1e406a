//! Tests what the log makes of downlinks that a node has taken without a quorum.

use mac::{AssignedItem, LocalAttempt, LocalItem, LocalQueue, LocalState};

use super::*;

pub(super) fn hand_over(registered_at: WallTime, items: Vec<LocalItem>) -> Command {
    Command::AcceptLocalQueue(Box::new(LocalQueue {
        id: RequestId([1; 16]),
        dev_eui: DEVICE,
        number: 0,
        registered_at,
        items,
        flushed_at: None,
        is_frozen: true,
        messages: Vec::new(),
    }))
}

fn local(log: &Log, number: u8, state: LocalState) -> LocalItem {
    let (item_id, data) = (id(number).0, Bytes::new());
    let at = log.state.time().saturating_add(clock::Duration::from_secs(1));
    let (epoch, f_cnt_down) = (log.session().epoch, number.into());
    let attempt = LocalAttempt { epoch, f_cnt_down, after_f_cnt: None, at, report: None };
    LocalItem {
        content: AssignedItem { item_id, f_port: 10, confirmed: true, data, encrypted_f_cnt: None },
        created_at: at,
        expires_at: None,
        state,
        attempts: Vec::from_iter((state != LocalState::Queued).then_some(attempt)),
    }
}

fn with_local_downlinks() -> Log {
    let mut log = Log::with_session();
    let value =
        DeviceProfile { local_downlinks: Some(true), ..profile(PROFILE, Some(TENANT), "profile") };
    log.done(Command::PutDeviceProfile(change(value)));
    log
}

#[test]
fn a_waiting_local_item_neither_undoes_nor_repeats_one_of_the_other_side() {
    let mut log = with_local_downlinks();
    let mut items = [1, 2, 3].map(|number| local(&log, number, LocalState::Queued));
    items[2].content.f_port = 11;
    log.pass(5);
    log.done(enqueue(item(1, false, 1)));
    log.done(enqueue(QueueItem { f_port: 11, ..item(4, false, 1) }));
    log.propose(accept(uplink(8)));
    frames::plan(&mut log);
    let command = hand_over(log.device().created_at, items.into());
    assert_eq!(log.done(command).events.len(), 1, "2 is discarded");
    let left: Vec<_> = log.device().queue.iter().map(|one| one.id).collect();
    assert_eq!(left, [id(1), id(3), id(4)]);
}

#[test]
fn the_newest_device_mode_holds_in_whichever_order_the_uplinks_come() {
    let mut log = with_local_downlinks();
    let mut session = Box::new(log.session().clone());
    session.mac_version = MacVersion::V1_1_0;
    log.done(Command::Activate { dev_eui: DEVICE, session });
    let session_epoch = log.session().epoch;
    log.propose(accept(AcceptUplink { session_epoch, ..uplink(12) }));
    for (f_cnt, commands) in [(10, vec![0x20, 0, 0x20, 2]), (9, vec![0x20, 0])] {
        let mac_commands = commands.into();
        log.propose(accept(AcceptUplink {
            session_epoch,
            mac_commands,
            late: true,
            ..uplink(f_cnt)
        }));
        assert_eq!(log.session().link.as_ref().unwrap().device_mode, Some(mac::DeviceClass::C));
    }
}

#[test]
fn a_local_queue_is_taken_once_and_ends_older_items_of_the_same_port() {
    let mut log = Log::with_session();
    log.done(enqueue(item(1, false, 1)));
    log.done(enqueue(QueueItem { f_port: 11, ..item(2, false, 1) }));
    let states =
        [(3, LocalState::Acknowledged), (4, LocalState::InFlight), (5, LocalState::Queued)];
    let items = states.map(|(number, state)| local(&log, number, state));
    let command = hand_over(log.device().created_at, items.into());
    assert_eq!(log.done(command.clone()).events.len(), 2, "1 is discarded, 3 acknowledged");
    assert!(log.done(command.clone()).events.is_empty());
    let left: Vec<_> = log.device().queue.iter().map(|one| one.id).collect();
    assert_eq!(left, [id(4), id(2), id(5)]);
    log.done(Command::DeleteDevice(DEVICE));
    log.refused(command);
}

#[test]
fn only_a_profile_with_local_downlinks_gets_a_full_range_for_a_quiet_device() {
    for (local_downlinks, length) in [(None, 1), (Some(true), 256)] {
        let mut log = Log::with_session();
        let value = DeviceProfile { local_downlinks, ..profile(PROFILE, Some(TENANT), "profile") };
        log.done(Command::PutDeviceProfile(change(value)));
        log.propose(accept(uplink(300)));
        assert_eq!(log.session().n_f_cnt_down.range.map(|one| one.hi - one.lo), Some(length));
    }
}

#[test]
fn an_item_that_both_sides_have_taken_has_one_outcome() {
    let mut log = with_local_downlinks();
    log.done(enqueue(item(1, true, 1)));
    let items = vec![local(&log, 1, LocalState::Acknowledged)];
    let applied = log.done(hand_over(log.device().created_at, items));
    assert_eq!(frames::kinds(&applied), ["ack"]);
    assert!(log.device().queue.is_empty());
}

#[test]
fn an_item_that_one_node_has_sent_ends_an_older_one_of_another_and_its_own_repetition() {
    let mut log = with_local_downlinks();
    let older = local(&log, 1, LocalState::Queued);
    log.pass(5);
    let newer = local(&log, 2, LocalState::Acknowledged);
    log.done(hand_over(log.device().created_at, vec![newer]));
    let mut second = hand_over(log.device().created_at, vec![older]);
    if let Command::AcceptLocalQueue(queue) = &mut second {
        queue.id = RequestId([2; 16]);
    }
    assert_eq!(frames::kinds(&log.done(second)), ["log"]);
    log.refused(enqueue(item(2, true, 1)));
    assert!(log.device().queue.is_empty());
}

#[test]
fn a_local_item_may_use_the_id_of_one_that_was_sent_long_before() {
    for (seconds, waiting) in [(5, 0), (3_600, 1)] {
        let mut log = with_local_downlinks();
        log.done(enqueue(item(1, false, 1)));
        log.propose(accept(uplink(8)));
        frames::plan(&mut log);
        log.done(frames::tx_ack(5, 1, Some(lorawan::TxStatus::Ok)));
        log.pass(seconds);
        let items = vec![local(&log, 1, LocalState::Queued)];
        log.done(hand_over(log.device().created_at, items));
        assert_eq!(log.device().queue.len(), waiting, "after {seconds} s");
    }
}

#[test]
fn an_uplink_that_overtakes_a_buffered_ack_reports_the_item_as_acknowledged() {
    let mut log = with_local_downlinks();
    log.done(enqueue(item(1, true, 1)));
    log.propose(accept(uplink(8)));
    frames::plan(&mut log);
    let acked_item = Some(mac::AckedItem { item_id: id(1).0, f_cnt_down: 5 });
    let (_, newer) = log.propose(accept(AcceptUplink { acked_item, ..uplink(10) }));
    assert_eq!(frames::kinds(&newer), ["ack", "up"]);
    assert!(matches!(newer.events[0].event, crate::Event::Ack { acknowledged: true, .. }));
    let late = AcceptUplink { acked_item, ack: true, late: true, ..uplink(9) };
    assert_eq!(frames::kinds(&log.propose(accept(late)).1), ["up"]);
}

#[test]
fn an_unsent_item_does_not_return_to_the_queue_behind_a_newer_local_one() {
    for (f_port, waiting) in [(10, 0), (11, 1)] {
        let mut log = with_local_downlinks();
        log.done(enqueue(QueueItem { f_port, ..item(1, false, 1) }));
        log.propose(accept(uplink(8)));
        frames::plan(&mut log);
        let newer = local(&log, 2, LocalState::Acknowledged);
        log.done(hand_over(log.device().created_at, vec![newer]));
        let mut unsent = frames::tx_ack(5, 1, Some(lorawan::TxStatus::TooLate));
        if let Command::RecordTxAck(report) = &mut unsent {
            report.requeue_for = Some(8);
        }
        let applied = log.done(unsent);
        assert_eq!((log.device().queue.len(), applied.events.len()), (waiting, 1 - waiting));
    }
}
