//! Tests the broker's limits as settings, and the work that large sessions cause.

use super::clients::*;
use super::*;
use crate::limits::ENTRY_STEPS;
use crate::{CHUNK_BYTES, ClusterSettings, MessageRef, MqttLimit, QueueEntry};

pub(super) fn limit(limit: MqttLimit, value: u64) -> Command {
    let mqtt_limits = Some([(limit, value)].into());
    Command::SetClusterSettings(ClusterSettings { mqtt_limits, ..ClusterSettings::default() })
}

fn publish(topic: &str, bytes: usize, retain: bool) -> Command {
    Command::PublishMessage(message(topic, &vec![1; bytes], 1, retain))
}

fn is_over_limit(log: &mut Log, command: Command) -> bool {
    matches!(log.refused(command), Refusal::LimitReached(_))
}

#[test]
fn the_limits_rise_and_become_settings_with_their_feature_level() {
    let mut log = with_accounts();
    let both = |log: &Log| {
        [MqttLimit::RetainedMessages, MqttLimit::SessionSubscriptions]
            .map(|limit| log.state.mqtt_limit(limit))
    };
    log.state.core.feature_level = OldRule::FixedMqttLimits.last_level();
    assert_eq!(both(&log), [20_000, 100]);
    log.state.core.feature_level = FEATURE_LEVEL;
    assert_eq!(both(&log), [1_000_000, 10_000]);
    assert!(log.state.mqtt_limit(MqttLimit::RetainedBytes) > 1_000_000 * 1_000);
    log.done(limit(MqttLimit::RetainedMessages, 7));
    log.state = snapshots::restore(&log.state);
    assert_eq!(both(&log), [7, 10_000]);
}

#[test]
fn a_lowered_limit_stops_growth_and_deletes_nothing() {
    let mut log = with_accounts();
    let (_, fence) = opened(&mut log, open("c", "all", false, FOREVER, 1));
    opened(&mut log, open("d", "all", false, FOREVER, 1));
    for topic in ["a", "b", "c"] {
        log.done(subscribe("c", fence, topic, 0));
        log.done(publish(topic, 1, true));
    }
    log.done(limit(MqttLimit::RetainedMessages, 1));
    assert!(is_over_limit(&mut log, publish("d", 1, true)));
    log.done(publish("a", 2, true));
    assert_eq!(log.state.retained_count(), 3);
    for which in [MqttLimit::SessionSubscriptions, MqttLimit::Subscriptions] {
        log.done(limit(which, 1));
        assert!(is_over_limit(&mut log, subscribe("c", fence, "d", 0)));
        log.done(subscribe("c", fence, "a", 0));
    }
    let remove = vec!["a".to_owned()];
    log.done(Command::Subscribe { client_id: "c".into(), fence, add: vec![], remove });
    assert_eq!(log.state.subscriptions("c").count(), 2);
    log.done(limit(MqttLimit::Sessions, 1));
    assert!(is_over_limit(&mut log, open("e", "all", false, FOREVER, 1)));
    assert!(opened(&mut log, open("d", "all", false, FOREVER, 1)).0);
}

#[test]
fn a_queue_over_a_lowered_limit_loses_only_one_message_for_each_new_one() {
    for (which, value, count, bytes) in [
        (MqttLimit::SessionQueuedMessages, 2, 5, 1),
        (MqttLimit::QueuedMessages, 2, 1_005, 1),
        (MqttLimit::SessionQueuedBytes, 2 << 20, 5, 1 << 20),
        (MqttLimit::QueuedBytes, 2 << 20, 5, 1 << 20),
    ] {
        let mut log = with_accounts();
        let (_, fence) = opened(&mut log, open("c", "all", false, FOREVER, 1));
        log.done(subscribe("c", fence, "t", 1));
        for _ in 0..count {
            log.done(publish("t", bytes, false));
        }
        log.done(limit(which, value));
        log.done(publish("t", bytes, false));
        let session = log.state.client_session("c").unwrap();
        assert_eq!((session.queue.len(), session.dropped), (count, 1), "{which:?}");
    }
}

#[test]
fn a_large_session_is_spread_over_the_chunks_of_a_snapshot() {
    let mut log = with_accounts();
    for client in ["", "c", "d"] {
        let (_, fence) = opened(&mut log, open(client, "all", false, FOREVER, 1));
        let add = (0..150).map(|number| wish(&format!("{number:04000}"), 1)).collect();
        log.done(Command::Subscribe { client_id: client.into(), fence, add, remove: vec![] });
        log.done(subscribe(client, fence, "t", 1));
        log.done(publish("t", 1, false));
    }
    assert!(log.state.snapshot().all(|chunk| chunk.len() < CHUNK_BYTES + 5_000));
    assert!(snapshots::restore(&log.state).client_sessions().eq(log.state.client_sessions()));
    let whole: Vec<u8> = log.state.snapshot().flatten().collect();
    assert!(log.state.snapshot().in_chunks_of(1).flatten().eq(whole));
}

/// Five sessions of the account `all` that have left, each half of [`ENTRY_STEPS`] in size.
fn with_long_queues() -> Log {
    let mut log = with_accounts();
    let queued =
        |record| (record, QueueEntry { pointer: MessageRef::Event(record), qos: 1, options: None });
    let queue: imbl::OrdMap<_, _> = (1..ENTRY_STEPS as u64 / 2).map(queued).collect();
    for client in ["a", "b", "c", "d", "e"] {
        let (_, fence) = opened(&mut log, open(client, "all", false, 10, 1));
        log.done(close(client, fence, false));
        let session = log.state.client_sessions.get_mut(client).unwrap();
        std::sync::Arc::make_mut(session).queue = queue.clone();
    }
    log.state.index = crate::index::Index::of(&log.state);
    log
}

#[test]
fn the_sessions_of_a_large_account_end_in_batches() {
    let mut log = with_long_queues();
    assert_eq!(log.state.session_batches(|account| account.name != "all"), []);
    for (batch, left) in log.state.session_batches(|_| true).into_iter().zip([3, 1]) {
        assert_eq!(log.state.steps_of(&batch), ENTRY_STEPS + 1);
        log.done(batch);
        assert_eq!(log.state.client_session_count(), left);
    }
    assert_eq!(log.state.client_session_count(), 1, "the account's deletion ends the last one");
}

#[test]
fn sessions_that_expire_together_end_over_several_entries_and_none_is_resumed() {
    let mut log = with_long_queues();
    log.pass(10);
    assert_eq!((log.state.client_session_count(), log.state.next_session_end()), (3, Some(0)));
    assert!(!opened(&mut log, open("e", "all", false, 10, 1)).0);
    assert_eq!(log.state.client_session_count(), 1);
}

#[test]
fn a_message_costs_a_step_for_each_session_that_gets_it() {
    let mut log = with_accounts();
    for client in ["a", "b", "c"] {
        let (_, fence) = opened(&mut log, open(client, "all", false, FOREVER, 1));
        log.done(subscribe(client, fence, "t", 1));
    }
    let steps = ["t", "u"].map(|topic| log.state.steps_of(&publish(topic, 1, false)));
    assert_eq!(steps, [4, 1]);
}

#[test]
fn one_tenant_cannot_take_the_share_of_another() {
    type Store = fn(&mut Log, &str) -> bool;
    let session: Store = |log, name| {
        let account = name.split('/').next().unwrap();
        !matches!(log.propose(open(name, account, false, FOREVER, 1)).0, Reply::Refused(_))
    };
    let subscription: Store = |log, name| {
        let account = name.split('/').next().unwrap();
        let (_, fence) = opened(log, open(name, account, false, FOREVER, 1));
        log.propose(subscribe(name, fence, "a", 1)).0 == Reply::Done
    };
    let retained: Store = |log, name| {
        let topic = name.replace("app/", &format!("application/{APPLICATION}/"));
        log.propose(publish(&topic, 1, true)).0 == Reply::Done
    };
    let will: Store = |log, name| {
        let Command::SetWill { mut will, .. } = groups::set_will(1, 0, false) else { panic!() };
        will.account = name.split('/').next().unwrap().into();
        will.message.publisher = name.into();
        log.done(Command::SetWill { will, resumes: false });
        log.state.will(name).is_some()
    };
    for (which, store) in [
        (MqttLimit::Sessions, session),
        (MqttLimit::Subscriptions, subscription),
        (MqttLimit::RetainedMessages, retained),
        (MqttLimit::Wills, will),
    ] {
        let mut log = with_accounts();
        log.done(limit(which, 6));
        let stored = ["all", "app"].map(|account| {
            (0..9).filter(|number| store(&mut log, &format!("{account}/{number}"))).count()
        });
        assert_eq!(stored, [6, 3], "{which:?}");
        log.state.assert_consistent();
    }
}

/// Leaves sessions of an account behind, each of which waits for messages on a topic of its own.
fn queue_for_sessions(log: &mut Log, account: &str, sessions: usize, sizes: &[usize]) {
    for name in (0..sessions).map(|number| format!("{account}/{number}")) {
        let (_, fence) = opened(log, open(&name, account, false, FOREVER, 1));
        let topic = format!("application/{APPLICATION}/{name}");
        log.done(subscribe(&name, fence, &topic, 1));
        sizes.iter().for_each(|bytes| drop(log.done(publish(&topic, *bytes, false))));
    }
}

#[test]
fn the_queues_of_the_largest_tenant_give_way_however_it_spreads_them() {
    let mut log = with_accounts();
    log.done(limit(MqttLimit::QueuedBytes, 2 << 20));
    queue_for_sessions(&mut log, "app", 1, &[10_000; 30]);
    queue_for_sessions(&mut log, "all", 30, &[100_000]);
    assert_eq!(log.state.client_session("app/0").unwrap().dropped, 0);
    assert!(log.state.index.queued_bytes <= 2 << 20);

    let mut log = with_accounts();
    log.done(limit(MqttLimit::QueuedMessages, 2_400));
    queue_for_sessions(&mut log, "all", 5, &[1; 500]);
    queue_for_sessions(&mut log, "app", 1, &[1; 1_100]);
    assert_eq!(log.state.client_session("app/0").unwrap().dropped, 0);
    log.state.assert_consistent();
}

#[test]
fn the_retained_messages_of_an_application_go_with_it() {
    let mut log = with_accounts();
    for topic in [&format!("application/{APPLICATION}/a"), "application/other/a", "b"] {
        log.done(publish(topic, 1, true));
    }
    log.done(Command::DeleteApplication(APPLICATION));
    assert_eq!(log.state.retained_count(), 2);
    log.state.assert_consistent();
}
