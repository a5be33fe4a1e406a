//! Tests the events of persistent sessions that are away or slow.

use super::clients::{FOREVER, ack, close, open, opened, subscribe, wish, with_accounts};
use super::snapshots::restore;
use super::spared::event;
use super::*;
use crate::limits::{
    EVENT_AGE_MAX, EVENT_SEGMENT_AGE, LISTED_PER_QUEUED, LONG_QUEUE_MAX, PREVIOUS_LEVEL,
    SESSION_EVENTS_MAX,
};
use crate::{Dropped, MessageRef, MqttLimit, MqttRule};

/// An application that only the account `all` may read.
const OTHER: Id = Id([51; 16]);

fn write(log: &mut Log, application: Id, count: usize) -> Applied {
    let mut applied = Applied::default();
    for _ in 0..count {
        log.state.append_event(event(log.state.next_event(), application), &mut applied);
    }
    applied
}

/// Connects a client, whose name begins with that of its account, and returns its fence.
fn connect(log: &mut Log, client: &str) -> u64 {
    let (account, _) = client.split_once('/').unwrap();
    opened(log, open(client, account, false, FOREVER, 1)).1
}

fn leave_with(log: &mut Log, client: &str, filters: &[&str]) {
    let fence = connect(log, client);
    for filter in filters {
        log.done(subscribe(client, fence, filter, 1));
    }
    log.done(close(client, fence, false));
}

/// Acknowledges all that the queue has, and returns its events.
fn read_once(log: &mut Log, client: &str, fence: u64) -> Vec<u64> {
    let events = log.state.client_queue(client, 0).map(|(place, entry)| match entry.pointer {
        MessageRef::Event(sequence) => (place, sequence),
        MessageRef::Message(_) => panic!("only events are queued"),
    });
    let (places, events): (Vec<_>, Vec<_>) = events.unzip();
    log.done(ack(client, fence, &places));
    events
}

fn read_all(log: &mut Log, client: &str, fence: u64) -> Vec<u64> {
    let batches = core::iter::repeat_with(|| read_once(log, client, fence));
    let events = batches.take_while(|batch| !batch.is_empty()).flatten().collect();
    log.state.assert_consistent();
    events
}

fn return_and_read(log: &mut Log, client: &str) -> Vec<u64> {
    let fence = connect(log, client);
    read_all(log, client, fence)
}

fn waiting_and_dropped(log: &Log, client: &str) -> (u64, u64) {
    let session = log.state.client_session(client).unwrap();
    (log.state.waiting_for(session), session.dropped)
}

fn has_no_lists(state: &State) -> bool {
    state.cursors.is_empty() && state.event_lists.is_empty() && state.listed_events.is_empty()
}

#[test]
fn sessions_that_are_away_share_one_list_and_each_gets_its_own_events() {
    let mut log = with_accounts();
    leave_with(&mut log, "app/early", &["#"]);
    leave_with(&mut log, "all/admin", &["#"]);
    write(&mut log, APPLICATION, 600);
    leave_with(&mut log, "app/late", &["#"]);
    write(&mut log, OTHER, 1);
    assert_eq!(write(&mut log, APPLICATION, 2).queued, 0);
    assert_eq!(log.state.index.listed_events, 602 + 603, "one list for each account");
    assert_eq!(waiting_and_dropped(&log, "app/late"), (2, 0));
    log.state = restore(&log.state);
    assert_eq!(return_and_read(&mut log, "app/late"), [602, 603]);
    assert!(return_and_read(&mut log, "app/early").into_iter().eq((1..=600).chain([602, 603])));
    assert!(return_and_read(&mut log, "all/admin").into_iter().eq(1..=603));
    assert!(has_no_lists(&log.state));
    assert_eq!(write(&mut log, APPLICATION, 1).queued, 3, "they keep up again");
}

#[test]
fn more_events_wait_than_a_queue_holds() {
    let mut log = with_accounts();
    leave_with(&mut log, "all/c", &["#"]);
    write(&mut log, OTHER, LONG_QUEUE_MAX + 1);
    assert_eq!(waiting_and_dropped(&log, "all/c"), (LONG_QUEUE_MAX as u64 + 1, 0));
}

#[test]
fn a_slow_client_gets_each_event_of_its_filters_once_and_in_order() {
    let mut log = with_accounts();
    let fence = connect(&mut log, "all/c");
    let own = format!("application/{APPLICATION}/#");
    log.done(subscribe("all/c", fence, &own, 1));
    log.done(subscribe("all/c", fence, "+/+/device/#", 1));
    let mut events = Vec::new();
    for _ in 0..2 {
        write(&mut log, OTHER, SESSION_EVENTS_MAX + 5);
        write(&mut log, APPLICATION, 5);
        write(&mut log, OTHER, 5);
        assert_eq!(log.state.client_queue("all/c", 0).count(), SESSION_EVENTS_MAX);
        events.extend(read_once(&mut log, "all/c", fence));
    }
    events.extend(read_all(&mut log, "all/c", fence));
    assert!(events.into_iter().eq(1..log.state.next_event()));
}

#[test]
fn a_change_of_filters_holds_for_later_events_only() {
    let client_id = || "all/c".to_owned();
    let changes = [
        (vec![], vec!["#".to_owned()], 300),
        (vec![wish("#", 0)], vec![], 300),
        (vec![wish("#", 2)], vec![], 301),
        (vec![wish("#", 1)], vec!["#".to_owned()], 301),
        (vec![wish("application/#", 1)], vec!["#".to_owned()], 301),
    ];
    for (add, remove, last) in changes {
        let mut log = with_accounts();
        leave_with(&mut log, "all/c", &["#"]);
        leave_with(&mut log, "all/other", &["#"]);
        write(&mut log, OTHER, 300);
        let fence = connect(&mut log, "all/c");
        log.done(Command::Subscribe { client_id: client_id(), fence, add, remove });
        write(&mut log, OTHER, 1);
        log.state.assert_consistent();
        assert!(read_all(&mut log, "all/c", fence).into_iter().eq(1..=last), "{last}");
    }
}

#[test]
fn clients_whose_rights_differ_by_their_identifier_wait_for_their_own_events() {
    let mut log = with_accounts();
    let rule = MqttRule {
        allow: true,
        publish: false,
        subscribe: true,
        filter: "application/%c/#".into(),
    };
    let each = MqttAccount { rules: Some(vec![rule]), ..account("each", MqttScope::Nothing) };
    log.done(Command::PutMqttAccount(create(each)));
    let clients = [APPLICATION, OTHER].map(|id| format!("each/{id}"));
    clients.iter().for_each(|client| leave_with(&mut log, client, &["#"]));
    for application in [APPLICATION, OTHER, APPLICATION] {
        write(&mut log, application, 1);
    }
    assert_eq!(clients.map(|client| return_and_read(&mut log, &client)), [vec![1, 3], vec![2]]);
}

#[test]
fn a_session_that_ends_leaves_no_list() {
    let mut log = with_accounts();
    let fence = opened(&mut log, open("all/c", "all", false, 10, 1)).1;
    log.done(subscribe("all/c", fence, "#", 1));
    log.done(close("all/c", fence, false));
    write(&mut log, OTHER, 1_024);
    let expired = Dropped::SessionExpired { client_id: "all/c".into(), messages: 1_024 };
    assert_eq!(log.pass(10).dropped, [expired]);
    assert!(has_no_lists(&log.state));
    log.state.assert_consistent();
}

#[test]
fn the_events_from_before_the_upgrade_come_first() {
    let mut log = with_accounts();
    log.state.core.feature_level = PREVIOUS_LEVEL;
    leave_with(&mut log, "all/c", &["#"]);
    assert_eq!(write(&mut log, OTHER, 2).queued, 2);
    log.done(Command::RaiseFeatureLevel(FEATURE_LEVEL));
    write(&mut log, OTHER, 2);
    assert_eq!(return_and_read(&mut log, "all/c"), [1, 2, 3, 4]);
}

#[test]
fn the_longest_list_gives_way() {
    let mut log = with_accounts();
    log.done(mqtt_limits::limit(MqttLimit::QueuedMessages, 1));
    leave_with(&mut log, "app/few", &["#"]);
    leave_with(&mut log, "all/many", &[&format!("application/{OTHER}/#")]);
    write(&mut log, APPLICATION, 5);
    write(&mut log, OTHER, 100);
    assert_eq!(waiting_and_dropped(&log, "app/few"), (5, 0));
    let kept = LISTED_PER_QUEUED - 5;
    assert_eq!(waiting_and_dropped(&log, "all/many"), (kept, 100 - kept));
    assert!(return_and_read(&mut log, "all/many").into_iter().eq(106 - kept..106));
}

/// A session that is away waits for 600 events that are too old for the log, and for a newer one.
fn after_a_long_absence() -> (Log, Applied) {
    let mut log = with_accounts();
    leave_with(&mut log, "app/c", &["#"]);
    write(&mut log, APPLICATION, 600);
    write(&mut log, OTHER, 7);
    log.pass(EVENT_SEGMENT_AGE.as_secs());
    write(&mut log, APPLICATION, 1);
    let applied = log.pass(EVENT_AGE_MAX.as_secs());
    (log, applied)
}

#[test]
fn events_outlast_the_log_until_their_session_has_read_them() {
    let (mut log, applied) = after_a_long_absence();
    assert_eq!((applied.dropped, log.state.first_event()), (vec![], 608));
    assert_eq!(log.state.next_kept_event(OTHER, 1), 608, "nobody waits for these");
    log.state = restore(&log.state);
    log.pass(3_600);
    assert_eq!((log.state.oldest_event(), waiting_and_dropped(&log, "app/c")), (1, (601, 0)));
    assert!(return_and_read(&mut log, "app/c").into_iter().eq((1..=600).chain([608])));
    log.pass(60);
    assert_eq!(log.state.spared_bytes(), 0);
}

#[test]
fn the_events_in_the_queue_of_a_session_are_spared_too() {
    let mut log = with_accounts();
    let fence = connect(&mut log, "app/c");
    log.done(subscribe("app/c", fence, "$share/all/#", 1));
    write(&mut log, APPLICATION, 3);
    log.pass(EVENT_SEGMENT_AGE.as_secs());
    write(&mut log, OTHER, 1);
    log.pass(EVENT_AGE_MAX.as_secs());
    write(&mut log, APPLICATION, 1);
    assert_eq!((log.state.oldest_event(), log.state.first_event()), (1, 4));
    assert_eq!(read_all(&mut log, "app/c", fence), [1, 2, 3, 5]);
}

#[test]
fn without_room_the_session_of_the_largest_tenant_counts_its_losses() {
    let mut log = with_accounts();
    leave_with(&mut log, "app/few", &["#"]);
    leave_with(&mut log, "all/many", &[&format!("application/{OTHER}/#")]);
    write(&mut log, APPLICATION, 5);
    write(&mut log, OTHER, 600);
    log.pass(EVENT_SEGMENT_AGE.as_secs());
    write(&mut log, OTHER, 1);
    log.pass(EVENT_AGE_MAX.as_secs());
    let half = log.state.spared_bytes() / 2;
    log.state.events.bounds.bytes = half;
    log.done(Command::LimitSparedBytes(NODE, Some(half)));
    log.pass(1);
    assert_eq!(waiting_and_dropped(&log, "app/few"), (5, 0));
    assert_eq!(waiting_and_dropped(&log, "all/many"), (1, 600));
    assert_eq!(return_and_read(&mut log, "all/many"), [606]);
}

#[test]
fn a_session_that_keeps_changing_its_filters_has_a_bounded_number_of_cursors() {
    let mut log = with_accounts();
    log.done(mqtt_limits::limit(MqttLimit::SessionSubscriptions, 1));
    for _ in 0..5 {
        leave_with(&mut log, "app/c", &["#"]);
        write(&mut log, APPLICATION, 2 * SESSION_EVENTS_MAX);
        let fence = connect(&mut log, "app/c");
        let (client_id, remove) = ("app/c".into(), vec!["#".to_owned()]);
        log.done(Command::Subscribe { client_id, fence, add: vec![], remove });
    }
    assert_eq!(log.state.cursors_of("app/c").count(), 2);
    let (waiting, dropped) = waiting_and_dropped(&log, "app/c");
    assert!(dropped > 0 && waiting + dropped == 10 * SESSION_EVENTS_MAX as u64);
}

#[test]
fn an_event_from_a_list_has_the_identifiers_of_its_subscriptions() {
    let mut log = with_accounts();
    let fence = connect(&mut log, "app/c");
    let marked = |filter, id| crate::MqttSubscription { identifier: Some(id), ..wish(filter, 1) };
    let add = vec![marked("#", 7), marked("application/#", 9)];
    log.done(Command::Subscribe { client_id: "app/c".into(), fence, add, remove: vec![] });
    log.done(close("app/c", fence, false));
    write(&mut log, APPLICATION, 1);
    connect(&mut log, "app/c");
    let queue = log.state.client_queue("app/c", 0);
    let identifiers: Vec<_> =
        queue.map(|(_, it)| it.options.clone().unwrap().identifiers).collect();
    assert_eq!(identifiers, [[7, 9]]);
}

#[test]
fn many_short_lists_of_one_tenant_give_way_before_the_long_one_of_another() {
    let mut log = with_accounts();
    log.done(mqtt_limits::limit(MqttLimit::QueuedMessages, 1));
    leave_with(&mut log, "app/long", &["#"]);
    let filters = ["#", "+/#", "+/+/#", "device/#"].map(|it| format!("application/{OTHER}/{it}"));
    leave_with(&mut log, "all/short", &filters.each_ref().map(String::as_str));
    write(&mut log, APPLICATION, 12);
    write(&mut log, OTHER, 8);
    assert_eq!(waiting_and_dropped(&log, "app/long"), (12, 0));
    assert_eq!(waiting_and_dropped(&log, "all/short"), (20, 12));
}
