//! Tests the per-session limits of persistent MQTT sessions, and the MQTT 5 properties that a
//! session stores.

use super::clients::*;
use super::*;
use crate::limits::{QUEUED_BYTES_MAX, SESSION_QUEUE_BYTES_MAX};
use crate::{DeliveryOptions, MessageRef, QueueEntry};

const MIB: usize = 1 << 20;

fn large(topic: &str) -> Command {
    Command::PublishMessage(message(topic, &vec![0; MIB], 1, false))
}

/// Opens a persistent session that subscribes to `filter`. The client never acknowledges its
/// messages.
fn offline(log: &mut Log, client: &str, filter: &str) -> u64 {
    let (_, fence) = opened(log, open(client, "all", false, FOREVER, 1));
    log.done(subscribe(client, fence, filter, 1));
    fence
}

#[test]
fn a_session_that_stays_away_stops_nobody() {
    let mut log = with_accounts();
    offline(&mut log, "away", "#");
    let fence = offline(&mut log, "here", "#");
    for number in 1..=100 {
        log.done(large("t"));
        assert_eq!(log.state.client_queue("here", 0).count(), 1);
        log.done(ack("here", fence, &[number]));
    }
    let session = log.state.client_session("away").unwrap();
    assert_eq!((session.queue.len(), session.dropped), (15, 85));
    assert_eq!(session.queue.get_max().unwrap().0, 100, "the oldest have gone");
    assert!(log.state.index.queued_bytes <= SESSION_QUEUE_BYTES_MAX);
}

#[test]
fn the_session_for_which_most_waits_gives_way_first() {
    let mut log = with_accounts();
    let small = offline(&mut log, "small", "small");
    log.done(large("small"));
    for client in ["a", "b", "c", "d", "e"] {
        offline(&mut log, client, client);
        for _ in 0..15 {
            log.done(large(client));
        }
    }
    assert!(log.state.index.queued_bytes <= QUEUED_BYTES_MAX);
    assert_eq!(log.state.client_queue("small", 0).count(), 1);
    let left: Vec<_> =
        ["a", "b", "c", "d", "e"].map(|client| log.state.client_queue(client, 0).count()).into();
    assert_eq!(left.iter().sum::<usize>(), 62);
    assert!(left.iter().all(|count| (12..=13).contains(count)), "{left:?}");
    let twin = snapshots::restore(&log.state);
    assert_eq!(twin.heaviest_session(), log.state.heaviest_session());
    log.done(ack("small", small, &[1]));
    assert_eq!(log.state.index.queue_bytes.of("small"), 0);
}

#[test]
fn below_the_level_of_these_bounds_the_common_one_refuses() {
    let mut log = with_accounts();
    log.state.core.feature_level = OldRule::NoSessionLimits.last_level();
    offline(&mut log, "away", "#");
    for _ in 0..63 {
        log.done(large("t"));
    }
    assert!(matches!(log.refused(large("t")), Refusal::LimitReached(_)));
    assert_eq!(log.state.client_queue("away", 0).count(), 63);
}

#[test]
fn a_queue_entry_has_the_mqtt_5_options_of_its_subscriptions() {
    for (level, kept) in [(FEATURE_LEVEL, true), (OldRule::NoSessionLimits.last_level(), false)] {
        let mut log = with_accounts();
        log.state.core.feature_level = level;
        let (_, fence) = opened(&mut log, open("c", "all", false, FOREVER, 1));
        let mut add = vec![wish("a/#", 1), wish("a/b", 2), wish("application/#", 1)];
        add[0].identifier = Some(7);
        add[1].identifier = Some(3);
        add[1].retain_as_published = true;
        add[2].identifier = Some(9);
        log.done(Command::Subscribe { client_id: "c".into(), fence, add, remove: vec![] });
        log.done(Command::PublishMessage(message("a/b", b"x", 2, true)));
        log.done(Command::PublishMessage(message("a/c", b"x", 2, true)));
        log.propose(accept(uplink(8)));
        let place = |pointer, qos, retain, identifiers: &[u32]| {
            let options = Box::new(DeliveryOptions {
                share: None,
                retain,
                identifiers: identifiers.to_vec(),
            });
            QueueEntry { pointer, qos, options: kept.then_some(options) }
        };
        let places: Vec<_> = log.state.client_queue("c", 0).map(|(_, place)| place).collect();
        let expected = [
            place(MessageRef::Message(1), 2, true, &[3, 7]),
            place(MessageRef::Message(2), 1, false, &[7]),
            place(MessageRef::Event(1), 1, false, &[9]),
        ];
        assert_eq!(places, expected);
        let twin = snapshots::restore(&log.state);
        assert_eq!(twin.state_hash(), log.state.state_hash());
    }
}

#[test]
fn a_client_may_change_how_long_its_session_lives_as_it_leaves() {
    let mut log = with_accounts();
    let (_, fence) = opened(&mut log, open("c", "all", false, 3_600, 1));
    let (client_id, expiry) = ("c".to_owned(), Some(60));
    log.done(Command::CloseClientSession { client_id, fence, end: false, expiry_s: expiry });
    log.pass(59);
    assert!(log.state.client_session("c").is_some());
    log.pass(1);
    assert!(log.state.client_session("c").is_none());
}

#[test]
fn what_is_new_in_the_encoding_is_left_out_where_it_is_not_used() {
    let place = QueueEntry { pointer: MessageRef::Event(5), qos: 1, options: None };
    // If a queue entry has no MQTT 5 properties, it must encode to the same bytes as in older
    // versions of Tern. Older versions encode a queue entry with only two fields, `pointer` and
    // `qos`. `MessageRef::Event` is encoded as variant 0 with a single integer field.
    let bytes = [0x82, 0x82, 0x00, 0x81, 0x05, 0x01];
    assert_eq!(minicbor::to_vec(&place).unwrap(), bytes);
    assert_eq!(minicbor::decode::<QueueEntry>(&bytes).unwrap(), place);
    let close = close("c", 1, true);
    // The command `CloseClientSession` is encoded as variant 32 with three fields.
    let bytes = [0x82, 0x18, 32, 0x83, 0x61, b'c', 0x01, 0xF5];
    assert_eq!(minicbor::to_vec(&close).unwrap(), bytes);
    assert_eq!(minicbor::decode::<Command>(&bytes).unwrap(), close);
}
