//! Tests that an item stays queued if it reached no gateway, and never leaves without an event.

use lorawan::TxStatus;
use mac::RecordTxAck;

use super::frames::{join_request, keys, kinds, plan, tx_ack};
use super::*;

fn unsent(item: u8, uplink_f_cnt: u32) -> Command {
    let Command::RecordTxAck(record) = tx_ack(5, item, Some(TxStatus::TooLate)) else { panic!() };
    Command::RecordTxAck(RecordTxAck { requeue_for: Some(uplink_f_cnt), ..record })
}

/// Returns a cluster that has chosen item 1 for the answer to uplink 8. Item 2 waits.
fn with_item_chosen(confirmed: bool) -> Log {
    let mut log = Log::with_session();
    log.propose(accept(uplink(8)));
    log.done(enqueue(item(1, confirmed, 3)));
    log.done(enqueue(item(2, false, 3)));
    plan(&mut log);
    log
}

#[test]
fn an_item_that_reached_no_gateway_goes_with_the_next_uplink_and_only_once() {
    for confirmed in [false, true] {
        let mut log = with_item_chosen(confirmed);
        assert_eq!(log.done(unsent(1, 8)).events, []);
        assert_eq!(kinds(&log.propose(accept(uplink(9))).1), ["up"]);
        assert_eq!(plan(&mut log).0.unwrap().item_id, [1; 16]);
        log.done(unsent(1, 8));
        let is_waiting = |one: &QueueItem| one.id == id(1) && one.state == ItemState::Queued;
        assert!(!log.device().queue.iter().any(is_waiting), "the report is of the first choice");
    }
}

#[test]
fn an_item_without_a_report_ends_in_a_log_event() {
    let mut log = with_item_chosen(false);
    assert_eq!(kinds(&log.propose(accept(uplink(9))).1), ["log", "up"]);
    plan(&mut log);
    assert_eq!(kinds(&log.done(Command::Deactivate(DEVICE))), ["log"]);
}

#[test]
fn an_item_whose_report_was_overtaken_has_its_txack_event() {
    let mut log = with_item_chosen(false);
    log.done(tx_ack(6, 9, Some(TxStatus::Ok)));
    assert_eq!(kinds(&log.done(tx_ack(5, 1, Some(TxStatus::Ok)))), ["txack"]);
}

#[test]
fn an_item_that_a_join_flushes_ends_in_a_log_event() {
    let mut log = Log::with_session();
    let flushes = profile(PROFILE, Some(TENANT), "profile");
    let flushes = DeviceProfile { flush_queue_on_activate: true, ..flushes };
    log.done(Command::PutDeviceProfile(change(flushes)));
    log.done(keys());
    log.done(enqueue(item(1, false, 3)));
    assert_eq!(kinds(&join_request(&mut log, 1, 1).1), ["log", "join"]);
}
