//! Tests that the state keeps codes in place of words, once the upgrade is finished.

use lorawan::TxStatus;

use super::frames::tx_ack;
use super::snapshots::restore;
use super::*;
use crate::limits::PREVIOUS_LEVEL;
use crate::{Event, Notice, Text, decode_event_record};

fn at_level(level: u32) -> Log {
    let mut log = Log::with_session();
    log.state.core.feature_level = level;
    log
}

#[test]
fn a_log_event_reads_the_same_whether_its_code_or_its_words_are_stored() {
    let stored = [PREVIOUS_LEVEL, FEATURE_LEVEL].map(|level| {
        let mut log = at_level(level);
        log.done(Command::Enqueue { dev_eui: DEVICE, item: item(1, false, 3) });
        log.propose(accept(uplink(8)));
        log.propose(Command::PlanDownlink(plan_request(1)));
        let applied = log.propose(tx_ack(5, 1, Some(TxStatus::TxFreq))).1;
        let event = decode_event_record(&applied.encoded_events[0]).unwrap().event;
        let Event::Log { description, .. } = event else { panic!("{event:?}") };
        description
    });
    assert_eq!(stored, ["TX_FREQ".into(), Text::Code(Notice::GatewayRefused(TxStatus::TxFreq))]);
    assert_eq!(stored[1].to_string(), "TX_FREQ");
}

#[test]
fn the_caller_gets_the_words_of_a_refusal_and_the_state_only_its_code() {
    let words = format!("tenant {} does not exist", id(77));
    let general = "an object that this needs does not exist";
    for (level, kept) in [(PREVIOUS_LEVEL, &*words), (FEATURE_LEVEL, general)] {
        let mut log = at_level(level);
        let (reply, applied) = log.propose(Command::DeleteTenant(id(77)));
        let said = |reply: &Reply| {
            let Reply::Refused(refusal) = reply else { panic!("{reply:?}") };
            refusal.to_string()
        };
        assert_eq!(said(&reply), words);
        assert_eq!(said(restore(&log.state).recorded_reply(applied.replies[0].0).unwrap()), kept);
    }
}

#[test]
fn a_notice_quotes_no_words_of_a_refusal() {
    let notice = Notice::GroupFailed(Refusal::LimitReached("too many groups".into()));
    let stored = |level| at_level(level).state.stored_text(notice.clone()).to_string();
    assert_eq!(stored(PREVIOUS_LEVEL), "the multicast group has failed: too many groups");
    assert_eq!(stored(FEATURE_LEVEL), "the multicast group has failed: a limit is reached");
}
