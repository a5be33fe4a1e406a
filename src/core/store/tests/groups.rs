//! Tests how the replicated state handles shared subscriptions and wills.

use super::clients::{FOREVER, close, message, open, opened, subscribe, with_accounts};
use super::*;
use crate::{ClusterSettings, MqttWill, ShareStrategy, SnapshotBuilder, Stamp};

fn member(log: &mut Log, client: &str, account: &str) -> u64 {
    let (_, fence) = opened(log, open(client, account, false, FOREVER, 1));
    log.done(subscribe(client, fence, "$share/g/#", 2));
    fence
}

fn waiting<const N: usize>(log: &Log, clients: [&str; N]) -> [usize; N] {
    clients.map(|client| log.state.client_queue(client, 0).count())
}

/// Round-trips `log.state` through a snapshot, so that the rest of the test runs on the restored
/// state.
pub(super) fn through_a_snapshot(log: &mut Log) {
    let mut builder = SnapshotBuilder::new();
    log.state.snapshot().for_each(|chunk| builder.feed(&chunk).unwrap());
    log.state = builder.finish().unwrap();
}

#[test]
fn each_tenant_has_its_own_group_and_members_take_turns() {
    let mut log = with_accounts();
    log.done(Command::PutTenant(create(tenant(id(9), "other"))));
    log.done(Command::PutMqttAccount(create(account("other", MqttScope::Tenant(id(9))))));
    let clients = ["app", "tenant", "all", "other"];
    clients.iter().for_each(|name| _ = member(&mut log, name, name));
    for f_cnt in 8..12 {
        log.propose(accept(uplink(f_cnt)));
        through_a_snapshot(&mut log);
    }
    assert_eq!(waiting(&log, clients), [2, 2, 4, 0]);
}

#[test]
fn messages_of_qos_1_follow_the_connected_members_and_those_of_qos_2_stay() {
    let mut log = with_accounts();
    let first = member(&mut log, "a", "all");
    member(&mut log, "narrow", "app");
    for qos in [1, 1, 2] {
        log.done(Command::PublishMessage(message("job", b"x", qos, false)));
    }
    log.done(close("a", first, false));
    assert_eq!(waiting(&log, ["a", "narrow"]), [3, 0]);
    let second = member(&mut log, "b", "all");
    log.done(Command::PublishMessage(message("job", b"x", 1, false)));
    assert_eq!(waiting(&log, ["a", "b"]), [1, 3]);
    log.done(close("b", second, true));
    assert_eq!(waiting(&log, ["a", "b"]), [4, 0]);
    log.done(close("a", first, true));
    assert!(log.state.messages.is_empty() && log.state.index.queue_bytes.entries() == 0);
}

#[test]
fn the_other_strategies_keep_a_device_with_one_member() {
    for strategy in &ShareStrategy::ALL[1..] {
        let mut log = with_accounts();
        let settings = ClusterSettings { share_strategy: Some(*strategy), ..Default::default() };
        log.done(Command::SetClusterSettings(settings));
        ["a", "b"].iter().for_each(|name| _ = member(&mut log, name, "app"));
        (8..12).for_each(|f_cnt| drop(log.propose(accept(uplink(f_cnt)))));
        assert!(waiting(&log, ["a", "b"]).contains(&4), "{strategy:?}");
    }
}

pub(super) fn set_will(count: u64, delay_s: u32, resumes: bool) -> Command {
    let (message, stamp) = (message("will", b"x", 1, false), Stamp { count, node: NODE });
    let (account, expiry_s, keep_alive_s) = ("all".into(), None, None);
    let (boot, downlink) = (1, None);
    let will =
        MqttWill { message, account, stamp, boot, delay_s, expiry_s, keep_alive_s, downlink };
    Command::SetWill { will: Box::new(will), resumes }
}

pub(super) fn publish_will(count: u64) -> Command {
    Command::EndWill {
        client_id: "publisher".into(),
        stamp: Stamp { count, node: NODE },
        publish: true,
    }
}

#[test]
fn a_will_is_published_once_whichever_node_asks_first() {
    let mut log = with_accounts();
    for (command, published) in [
        (set_will(1, 0, false), 0),
        (set_will(2, 5, true), 1),
        (publish_will(1), 0),
        (set_will(3, 5, true), 0),
        (publish_will(3), 1),
        (publish_will(3), 0),
        (set_will(5, 0, false), 0),
        (Command::DeleteMqttAccount("all".into()), 0),
        (publish_will(5), 0),
    ] {
        assert_eq!(log.done(command.clone()).retained.len(), published, "{command:?}");
        through_a_snapshot(&mut log);
    }
}

#[test]
fn a_will_that_is_a_command_queues_it_once_or_says_why_not() {
    for (application, f_port, outcome) in
        [(APPLICATION, 1, (1, 0)), (APPLICATION, 0, (0, 1)), (Id([51; 16]), 1, (0, 0))]
    {
        let mut log = with_accounts();
        let Command::SetWill { mut will, .. } = set_will(1, 0, false) else { panic!() };
        let item = Ok(QueueItem { f_port, ..item(1, false, 1) });
        let (dev_eui, caller) = (log.device().dev_eui, crate::audit::Caller::default());
        will.downlink = Some(Box::new(crate::WillDownlink { application, dev_eui, item, caller }));
        log.done(Command::SetWill { will, resumes: false });
        through_a_snapshot(&mut log);
        let records = log.state.audit_record_count();
        let events = log.done(publish_will(1)).events.len();
        log.done(publish_will(1));
        assert_eq!((log.device().queue.len(), events), outcome);
        assert_eq!(log.state.audit_record_count() - records, outcome.0);
    }
}
