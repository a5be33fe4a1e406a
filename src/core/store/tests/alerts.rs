//! Tests that an alert is told once, in bounded memory.

use super::*;
use crate::alerts::*;

fn alert(number: u64) -> Alert {
    let subject = AlertSubject::Device(DevEui::from_be_bytes(number.to_be_bytes()));
    let key = AlertKey { tenant: Some(TENANT), kind: AlertKind::DeviceSilent, subject };
    let (name, detail) = (String::new(), String::new());
    Alert { key, name, detail, count: 1, told_count: 1, since: wall(1) }
}

#[test]
fn two_leaders_that_decide_the_same_tell_it_once() {
    let mut log = Log::bootstrapped();
    let (first, second) = (alert(1), Alert { since: wall(2), ..alert(1) });
    for step in [AlertStep::Raise(first.clone()), AlertStep::Raise(second.clone())] {
        log.done(Command::RecordAlerts(vec![step]));
    }
    log.done(Command::RecordAlerts(vec![AlertStep::Clear(second.key, second.since)]));
    assert_eq!(log.state.alerts().open().collect::<Vec<_>>(), [&first]);
    log.done(Command::RecordAlerts(vec![AlertStep::Clear(first.key, first.since); 2]));
    let alerts = log.state.alerts();
    let ends = alerts.changes_after(0).map(|(number, one)| (number, one.ended_at.is_some()));
    assert_eq!(ends.collect::<Vec<_>>(), [(1, false), (2, true)]);
    for sent in [2, 1] {
        let delivery = AlertDelivery { sent, ..AlertDelivery::default() };
        log.done(Command::RecordAlertDelivery(AlertChannel::Mail, delivery));
    }
    let mut builder = crate::SnapshotBuilder::new();
    log.state.snapshot().for_each(|chunk| builder.feed(&chunk).unwrap());
    let copy = builder.finish().unwrap();
    assert_eq!((copy.alert_delivery(AlertChannel::Mail).sent, copy.last_alert_change()), (2, 2));
}

#[test]
fn a_group_is_told_again_when_it_has_doubled() {
    let (mut alerts, group) = (Alerts::default(), Alert { count: 9, told_count: 9, ..alert(1) });
    alerts.take(&AlertStep::Raise(group.clone()), wall(1));
    for count in [17, 18, 35, 3] {
        alerts.take(&AlertStep::Count(group.key, count), wall(1));
    }
    let told = alerts.changes_after(0).map(|(_, one)| one.alert.count);
    assert_eq!(told.collect::<Vec<_>>(), [9, 18]);
    assert_eq!(alerts.get(&group.key).unwrap().count, 3);
}

#[test]
fn alerts_and_their_changes_are_bounded() {
    let mut alerts = Alerts::default();
    for number in 0..ALERTS_MAX as u64 + 10 {
        alerts.take(&AlertStep::Raise(alert(number)), wall(1));
    }
    assert_eq!(alerts.open().len(), ALERTS_MAX);
    assert_eq!(alerts.changes_after(0).count(), ALERT_CHANGES_MAX);
    let many = vec![AlertStep::Raise(alert(1)); ALERT_STEPS_MAX + 1];
    let refusal = Log::bootstrapped().refused(Command::RecordAlerts(many));
    assert!(matches!(refusal, Refusal::LimitReached(_)));
}

#[test]
fn a_tenant_waits_only_for_its_own_changes_since_it_has_recipients() {
    let mut log = Log::bootstrapped();
    let raise = |log: &mut Log, number, tenant| {
        let key = AlertKey { tenant, ..alert(number).key };
        log.done(Command::RecordAlerts(vec![AlertStep::Raise(Alert { key, ..alert(number) })]));
    };
    raise(&mut log, 1, Some(TENANT));
    log.done(Command::SetAlertRecipients(TENANT, vec!["a@example.org".into()]));
    for (number, tenant) in [(2, Some(TENANT)), (3, None), (4, Some(TENANT))] {
        raise(&mut log, number, tenant);
    }
    assert_eq!(log.state.tenant_delivery(TENANT).waiting, 2);
    for sent in [3, 2] {
        let delivery = AlertDelivery { sent, ..AlertDelivery::default() };
        log.done(Command::RecordTenantDelivery(TENANT, delivery));
        assert_eq!(log.state.tenant_delivery(TENANT).waiting, 1);
    }
    log.done(Command::DeleteTenant(TENANT));
    assert_eq!(log.state.tenants_with_recipients().count(), 0);
}

/// Each kind of step, for the test of the log's bytes.
pub(super) fn sample_steps() -> Command {
    let subject = AlertSubject::Node(NodeId(1));
    let key = AlertKey { tenant: None, kind: AlertKind::Disk, subject };
    let raise = AlertStep::Raise(Alert { key, name: "n".into(), since: wall(0), ..alert(1) });
    Command::RecordAlerts(vec![raise, AlertStep::Count(key, 2), AlertStep::Clear(key, wall(0))])
}

pub(super) fn sample_delivery() -> Command {
    let delivery = AlertDelivery { sent: 1, ..AlertDelivery::default() };
    Command::RecordAlertDelivery(AlertChannel::Hook, delivery)
}
