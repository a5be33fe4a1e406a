//! Tests persistent MQTT sessions (ownership, queues and termination) and retained messages.

use super::*;
use crate::limits::{FEATURE_LEVEL, SESSION_QUEUE_MAX};
use crate::{
    Change, MemberStatus, MessageRef, MqttMessage, MqttSubscription, NodeIdentity, QueueEntry,
};

pub(super) const FOREVER: u32 = u32::MAX;

pub(super) fn open(
    client: &str,
    account: &str,
    clean_start: bool,
    expiry_s: u32,
    node: u64,
) -> Command {
    Command::OpenClientSession {
        client_id: client.into(),
        account: account.into(),
        clean_start,
        expiry_s,
        node: NodeId(node),
    }
}

pub(super) fn wish(filter: &str, qos: u8) -> MqttSubscription {
    MqttSubscription {
        filter: filter.into(),
        qos,
        no_local: false,
        retain_as_published: false,
        retain_handling: 0,
        identifier: None,
    }
}

pub(super) fn subscribe(client: &str, fence: u64, filter: &str, qos: u8) -> Command {
    let (client_id, add) = (client.into(), vec![wish(filter, qos)]);
    Command::Subscribe { client_id, fence, add, remove: vec![] }
}

pub(super) fn ack(client: &str, fence: u64, taken: &[u64]) -> Command {
    Command::AckMessages { client_id: client.into(), fence, taken: taken.to_vec() }
}

pub(super) fn close(client: &str, fence: u64, end: bool) -> Command {
    Command::CloseClientSession { client_id: client.into(), fence, end, expiry_s: None }
}

pub(super) fn message(topic: &str, payload: &[u8], qos: u8, retain: bool) -> MqttMessage {
    MqttMessage {
        topic: topic.into(),
        payload: Bytes::copy_from_slice(payload),
        qos,
        retain,
        queue: true,
        expires_at: None,
        content_type: None,
        response_topic: None,
        correlation_data: None,
        user_properties: vec![],
        is_utf8: false,
        lifetime: None,
        publisher: "publisher".into(),
        fence: None,
    }
}

/// A cluster with three MQTT accounts: `all`, `tenant` and `app`. The `all` account can access
/// every topic. The `tenant` account is limited to one tenant, and the `app` account to one
/// application.
pub(super) fn with_accounts() -> Log {
    let mut log = Log::with_session();
    log.done(Command::PutMqttAccount(create(account("all", MqttScope::All))));
    log.done(Command::PutMqttAccount(create(account("tenant", MqttScope::Tenant(TENANT)))));
    let scope = MqttScope::Application(APPLICATION);
    log.done(Command::PutMqttAccount(create(account("app", scope))));
    log
}

pub(super) fn opened(log: &mut Log, command: Command) -> (bool, u64) {
    let reply = log.propose(command).0;
    let Reply::ClientSession { present, fence } = reply else { panic!("{reply:?}") };
    (present, fence)
}

fn queue(log: &Log, client: &str) -> Vec<(u64, QueueEntry)> {
    log.state.client_queue(client, 0).collect()
}

fn pointers(log: &Log, client: &str) -> Vec<MessageRef> {
    queue(log, client).into_iter().map(|(_, place)| place.pointer).collect()
}

#[test]
fn events_wait_for_a_client_that_is_away() {
    let mut log = with_accounts();
    let (present, fence) = opened(&mut log, open("c", "app", false, FOREVER, 1));
    assert!(!present);
    log.done(subscribe("c", fence, "application/+/device/+/event/up", 1));
    log.done(close("c", fence, false));
    let applied = log.propose(accept(uplink(8))).1;
    assert_eq!(applied.changes, [], "no client is connected to be told");
    log.propose(accept(uplink(9)));
    let (present, second) = opened(&mut log, open("c", "app", false, FOREVER, 2));
    assert!(present && second > fence);
    let waiting = [
        (1, QueueEntry { pointer: MessageRef::Event(1), qos: 1, options: None }),
        (2, QueueEntry { pointer: MessageRef::Event(2), qos: 1, options: None }),
    ];
    assert_eq!(queue(&log, "c"), waiting);
    log.done(ack("c", second, &[1]));
    assert_eq!(queue(&log, "c"), waiting[1..]);
    let applied = log.propose(accept(uplink(10))).1;
    let expected = Change::ClientQueued { client_id: "c".into(), node: NodeId(2) };
    assert_eq!(applied.changes, [expected]);
    assert_eq!(log.state.client_queue("c", 3).count(), 1);
}

#[test]
fn the_newest_connection_owns_the_session() {
    let mut log = with_accounts();
    let (_, first) = opened(&mut log, open("c", "app", false, FOREVER, 1));
    let (reply, applied) = log.propose(open("c", "app", false, FOREVER, 2));
    let Reply::ClientSession { present: true, fence: second } = reply else { panic!("{reply:?}") };
    let taken = Change::ClientTaken { client_id: "c".into(), node: NodeId(1), fence: first };
    let present = true;
    let now = Change::ClientOpened { client_id: "c".into(), node: NodeId(2), present };
    assert_eq!(applied.changes, [taken, now]);
    for late in [close("c", first, true), subscribe("c", first, "#", 1), ack("c", first, &[1])] {
        assert_eq!(log.refused(late), Refusal::Fenced);
    }
    let (present, _) = opened(&mut log, open("c", "app", true, FOREVER, 2));
    assert!(!present, "a clean start drops what was there");
    assert!(second < log.state.client_session("c").unwrap().fence);
    let foreign = log.refused(open("c", "tenant", false, FOREVER, 1));
    assert!(matches!(foreign, Refusal::InUse(_)));
    assert!(matches!(log.refused(open("d", "nobody", false, 1, 1)), Refusal::NotFound(_)));
}

#[test]
fn a_session_ends_when_its_client_stays_away_too_long() {
    let mut log = with_accounts();
    let (_, fence) = opened(&mut log, open("c", "app", false, 120, 1));
    log.pass(3_600);
    assert!(log.state.client_session("c").is_some(), "while connected it does not end");
    log.done(close("c", fence, false));
    assert_eq!(log.pass(119).changes, []);
    let ended = Change::ClientEnded { client_id: "c".into(), node: None, fence };
    assert_eq!(log.pass(1).changes, [ended]);
    let (present, _) = opened(&mut log, open("c", "app", false, 120, 1));
    assert!(!present);
}

#[test]
fn a_session_without_an_expiry_ends_with_its_connection() {
    let mut log = with_accounts();
    let (_, fence) = opened(&mut log, open("c", "app", false, 0, 1));
    log.done(close("c", fence, false));
    assert!(log.state.client_session("c").is_none());
    let (_, fence) = opened(&mut log, open("d", "app", false, FOREVER, 1));
    log.done(close("d", fence, true));
    assert!(log.state.client_session("d").is_none());
}

#[test]
fn the_clients_of_a_member_that_was_given_up_stay_connected_to_it() {
    let mut log = with_accounts();
    let identity = NodeIdentity { key: [2; 32], name: "n2@b".into(), address: "b:1".into() };
    let admit = Command::AdmitMember { identity, feature_level: FEATURE_LEVEL, replaces: None };
    let (Reply::Admitted(node), _) = log.propose(admit) else { panic!("not admitted") };
    for (client, expiry_s) in [("none", 0), ("minute", 60)] {
        let (_, fence) = opened(&mut log, open(client, "app", false, expiry_s, node.0));
        log.done(subscribe(client, fence, "application/#", 1));
    }
    log.done(Command::SetMemberStatus { node, status: MemberStatus::Cleaned });
    log.pass(3_600);
    let expected = |client: &str| Change::ClientQueued { client_id: client.into(), node };
    assert_eq!(log.propose(accept(uplink(8))).1.changes, [expected("minute"), expected("none")]);
    log.done(Command::SetMemberStatus { node, status: MemberStatus::Healing });
    log.pass(30 * 24 * 3_600);
    assert_eq!(log.state.client_sessions().count(), 2, "the member is back");
    log.done(Command::SetMemberStatus { node, status: MemberStatus::Cleaned });
    log.pass(8 * 24 * 3_600);
    assert_eq!(log.state.client_sessions().count(), 0, "it stayed away");
}

#[test]
fn below_its_feature_level_a_member_that_was_given_up_changes_nothing_else() {
    let mut log = with_accounts();
    log.state.core.feature_level = OldRule::CleanedMemberKeepsAll.last_level();
    let identity = NodeIdentity { key: [2; 32], name: "n2@b".into(), address: "b:1".into() };
    let admit = Command::AdmitMember { identity, feature_level: FEATURE_LEVEL, replaces: None };
    let (Reply::Admitted(node), _) = log.propose(admit) else { panic!("not admitted") };
    opened(&mut log, open("c", "app", false, 60, node.0));
    let before = log.state.client_session("c").cloned();
    log.done(Command::SetMemberStatus { node, status: MemberStatus::Cleaned });
    assert_eq!(log.state.client_session("c").cloned(), before);
    log.done(Command::SetMemberStatus { node, status: MemberStatus::Revoked });
    assert_eq!(log.state.member(node).unwrap().cleaned_at, None);
}

#[test]
fn the_start_of_a_node_ends_its_connections() {
    let mut log = with_accounts();
    opened(&mut log, open("stays", "app", false, 60, 1));
    opened(&mut log, open("goes", "app", false, 0, 1));
    opened(&mut log, open("elsewhere", "app", false, 60, 2));
    log.done(Command::Boot { node: NODE, boot: 1, feature_level: 1, identity: None });
    assert_eq!(log.state.client_session("stays").unwrap().node, None);
    assert!(log.state.client_session("goes").is_none());
    assert_eq!(log.state.client_session("elsewhere").unwrap().node, Some(NodeId(2)));
    log.pass(60);
    assert!(log.state.client_session("stays").is_none());
}

#[test]
fn an_account_gets_only_what_it_may_see() {
    let mut log = with_accounts();
    log.done(Command::PutTenant(create(tenant(id(20), "two"))));
    log.done(Command::PutApplication(create(application(id(21), id(20), "other"))));
    let foreign = MqttScope::Application(id(21));
    log.done(Command::PutMqttAccount(create(account("foreign", foreign))));
    for name in ["all", "tenant", "app", "foreign"] {
        let (_, fence) = opened(&mut log, open(name, name, false, FOREVER, 1));
        log.done(subscribe(name, fence, "#", 1));
    }
    log.propose(accept(uplink(8)));
    let command = format!("application/{}/device/{DEVICE}/command/down", id(21));
    log.done(Command::PublishMessage(message(&command, b"x", 1, false)));
    log.done(Command::PublishMessage(message("free/topic", b"x", 1, false)));
    let (event, down, free) =
        (MessageRef::Event(1), MessageRef::Message(1), MessageRef::Message(2));
    assert_eq!(pointers(&log, "all"), [event, down, free]);
    assert_eq!(pointers(&log, "tenant"), [event]);
    assert_eq!(pointers(&log, "app"), [event]);
    assert_eq!(pointers(&log, "foreign"), [down]);
}

#[test]
fn revoking_an_account_ends_its_sessions_and_queues() {
    let mut log = with_accounts();
    for client in ["one", "two"] {
        let (_, fence) = opened(&mut log, open(client, "app", false, FOREVER, 1));
        log.done(subscribe(client, fence, "#", 1));
    }
    let topic = format!("application/{APPLICATION}/x");
    log.done(Command::PublishMessage(message(&topic, b"x", 1, false)));
    assert_eq!(log.state.message(1).unwrap().places, 2);
    let applied = log.done(Command::DeleteMqttAccount("app".into()));
    assert_eq!(log.state.client_sessions().count(), 0);
    assert!(log.state.message(1).is_none(), "nobody waits for it any more");
    assert_eq!(applied.changes.last(), Some(&Change::MqttAccount("app".into())));
    assert_eq!(applied.changes.len(), 3);
    let again = log.refused(open("one", "app", false, FOREVER, 1));
    assert!(matches!(again, Refusal::NotFound(_)));
    let (_, fence) = opened(&mut log, open("three", "tenant", false, FOREVER, 1));
    log.done(subscribe("three", fence, "#", 1));
    let narrowed = account("tenant", MqttScope::Application(APPLICATION));
    log.done(Command::PutMqttAccount(change(narrowed)));
    assert!(log.state.client_session("three").is_some(), "rights are checked at delivery");
}

#[test]
fn a_message_is_stored_once_and_goes_with_its_last_place() {
    let mut log = with_accounts();
    let mut fences = vec![];
    for (client, qos) in [("zero", 0), ("one", 1), ("two", 2)] {
        let (_, fence) = opened(&mut log, open(client, "all", false, FOREVER, 1));
        log.done(subscribe(client, fence, "a/#", qos));
        fences.push(fence);
    }
    log.done(Command::PublishMessage(message("a/b", b"x", 2, false)));
    log.done(Command::PublishMessage(message("a/b", b"not kept", 0, false)));
    let pointer = MessageRef::Message(1);
    assert_eq!(queue(&log, "zero"), []);
    assert_eq!(queue(&log, "one"), [(1, QueueEntry { pointer, qos: 1, options: None })]);
    assert_eq!(queue(&log, "two"), [(1, QueueEntry { pointer, qos: 2, options: None })]);
    log.done(ack("one", fences[1], &[1, 1, 99]));
    assert_eq!(log.state.message(1).unwrap().places, 1);
    log.done(ack("two", fences[2], &[1]));
    assert!(log.state.message(1).is_none() && log.state.message(2).is_none());
    assert_eq!(log.state.index.queued_bytes, 0);
}

#[test]
fn a_full_queue_loses_its_oldest_and_counts_it() {
    let mut log = with_accounts();
    log.state.core.feature_level = OldRule::ShortQueues.last_level();
    let (_, fence) = opened(&mut log, open("c", "all", false, FOREVER, 1));
    log.done(subscribe("c", fence, "#", 1));
    for _ in 0..SESSION_QUEUE_MAX + 3 {
        log.done(Command::PublishMessage(message("t", b"x", 1, false)));
    }
    let session = log.state.client_session("c").unwrap();
    assert_eq!((session.queue.len(), session.dropped), (SESSION_QUEUE_MAX, 3));
    assert_eq!(session.queue.get_min().unwrap().0, 4);
    assert_eq!(log.state.messages.len(), SESSION_QUEUE_MAX);
    log.state.core.feature_level = FEATURE_LEVEL;
    log.done(Command::PublishMessage(message("t", b"x", 1, false)));
    assert_eq!(log.state.client_session("c").unwrap().queue.len(), SESSION_QUEUE_MAX + 1);
    assert_eq!(log.state.index.queue_bytes.entries(), SESSION_QUEUE_MAX as u64 + 1);
}

#[test]
fn before_the_upgrade_is_finished_places_of_records_that_are_gone_go_too() {
    let mut log = with_accounts();
    log.state.core.feature_level = crate::limits::PREVIOUS_LEVEL;
    let (_, fence) = opened(&mut log, open("c", "all", false, FOREVER, 1));
    log.done(subscribe("c", fence, "#", 1));
    log.state.events.bounds.segment_bytes = 1;
    log.state.events.bounds.bytes = 1;
    log.propose(accept(uplink(8)));
    let applied = log.propose(accept(uplink(9))).1;
    assert_eq!(applied.drop_below, Some(2));
    assert_eq!(pointers(&log, "c"), [MessageRef::Event(2)]);
    log.propose(accept(uplink(10)));
    assert_eq!(pointers(&log, "c"), [MessageRef::Event(3)]);
    assert_eq!(log.state.client_session("c").unwrap().dropped, 1);
    log.state.rise_to(FEATURE_LEVEL);
    assert_eq!(pointers(&log, "c"), [MessageRef::Event(3)]);
}

#[test]
fn the_last_value_of_a_topic_is_kept_until_an_empty_one() {
    let mut log = Log::bootstrapped();
    log.done(Command::PublishMessage(message("a", b"1", 0, true)));
    log.done(Command::PublishMessage(message("a", b"22", 1, true)));
    log.done(Command::PublishMessage(message("a", b"passing", 1, false)));
    assert_eq!(log.state.retained("a").unwrap().message.payload.as_ref(), b"22");
    log.done(Command::PublishMessage(message("a", b"", 0, true)));
    assert!(log.state.retained("a").is_none());
    assert_eq!(log.state.index.retained_bytes, 0);
    let wrong = Command::PublishMessage(message("a/+", b"1", 0, true));
    assert!(matches!(log.refused(wrong), Refusal::Invalid(_)));
}

#[test]
fn retained_messages_are_bounded_in_bytes() {
    let mut log = Log::bootstrapped();
    log.done(mqtt_limits::limit(crate::MqttLimit::RetainedBytes, 64 << 20));
    let large = vec![0; 7 << 20];
    for number in 0..9 {
        log.done(Command::PublishMessage(message(&number.to_string(), &large, 0, true)));
    }
    let tenth = Command::PublishMessage(message("9", &large, 0, true));
    assert!(matches!(log.refused(tenth), Refusal::LimitReached(_)));
    log.done(Command::PublishMessage(message("0", &large, 0, true)));
    log.done(Command::PublishMessage(message("0", b"", 0, true)));
    log.done(Command::PublishMessage(message("9", &large, 0, true)));
}

#[test]
fn subscriptions_are_checked_replaced_and_bounded() {
    let mut log = with_accounts();
    let (_, fence) = opened(&mut log, open("c", "all", false, FOREVER, 1));
    for wrong in ["", "a/#/b", "$share//a"] {
        assert!(matches!(log.refused(subscribe("c", fence, wrong, 1)), Refusal::Invalid(_)));
    }
    log.done(subscribe("c", fence, "a", 0));
    log.done(Command::PublishMessage(message("a", b"x", 1, false)));
    assert_eq!(queue(&log, "c"), []);
    log.done(subscribe("c", fence, "a", 1));
    log.done(Command::PublishMessage(message("a", b"x", 1, false)));
    assert_eq!(queue(&log, "c").len(), 1);
    let (client_id, remove) = ("c".to_owned(), vec!["a".to_owned()]);
    log.done(Command::Subscribe { client_id: client_id.clone(), fence, add: vec![], remove });
    log.done(Command::PublishMessage(message("a", b"x", 1, false)));
    assert_eq!(queue(&log, "c").len(), 1);
    let add = (0..=10_000).map(|number| wish(&number.to_string(), 1)).collect();
    let many = Command::Subscribe { client_id, fence, add, remove: vec![] };
    assert!(matches!(log.refused(many), Refusal::LimitReached(_)));
}

#[test]
fn a_scope_reads_one_spelling_of_its_applications_alone() {
    let log = Log::bootstrapped();
    let (tenant, app) = (MqttScope::Tenant(TENANT), MqttScope::Application(APPLICATION));
    let own = format!("application/{APPLICATION}/device/x/event/up");
    for scope in [MqttScope::All, tenant, app] {
        assert!(log.state.scope_allows(scope, &own));
    }
    let dashless = own.replace('-', "");
    let upper = own.to_uppercase();
    let bare = format!("application/{APPLICATION}");
    for topic in [dashless.as_str(), &upper, &bare, "application//x", "$SYS/x", "other", ""] {
        assert!(log.state.scope_allows(MqttScope::All, topic));
        assert!(!log.state.scope_allows(tenant, topic), "{topic}");
        assert!(!log.state.scope_allows(app, topic), "{topic}");
    }
}
