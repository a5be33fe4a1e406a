//! Tests changes that must not overwrite each other, and batches of devices.

use super::*;
use crate::limits::DEVICE_BATCH_MAX;
use crate::{RootKeys, Update};

const OTHER: DevEui = DevEui::from_be_bytes([9; 8]);

fn rename(name: &str, read: Option<WallTime>) -> Command {
    let value = Device { name: name.into(), ..device(DEVICE) };
    Update::Device(Box::new(change(value))).into_command(read)
}

#[test]
fn of_two_changes_to_one_version_in_one_entry_only_the_first_is_made() {
    let mut log = Log::with_device();
    let read = Some(log.device().updated_at);
    let proposals =
        ["first", "second"].map(|name| Proposal::new(log.request(), rename(name, read)));
    let replies = log.entry(proposals.into()).replies;
    assert_eq!(replies[0].1, Reply::Done);
    assert!(matches!(replies[1].1, Reply::Refused(Refusal::InUse(_))), "{replies:?}");
    assert_eq!(log.device().name, "first");
}

#[test]
fn no_version_returns_while_the_time_stands_still() {
    let mut log = Log::with_device();
    let mut versions = Vec::new();
    for name in ["a", "b", "a"] {
        versions.push(log.device().updated_at);
        log.done(rename(name, None));
    }
    for read in versions {
        assert!(matches!(log.refused(rename("late", Some(read))), Refusal::InUse(_)));
    }
    log.now = 5;
    log.done(rename("in time", Some(log.device().updated_at)));
    assert_eq!(log.device().updated_at, wall(5));
}

#[test]
fn a_version_from_a_wrong_clock_is_corrected_by_the_next_change() {
    let mut log = Log::with_device();
    log.now = 1_000_000;
    log.done(rename("future", None));
    log.now = 10;
    log.done(Command::SetTimeBack(wall(10)));
    log.done(rename("present", Some(wall(1_000_000))));
    assert_eq!(log.device().updated_at, wall(10));
}

#[test]
fn frames_do_not_change_the_version_of_a_device() {
    let mut log = Log::with_session();
    let read = log.device().updated_at;
    log.now = 5;
    log.propose(accept(uplink(8)));
    log.done(rename("renamed", Some(read)));
    assert_eq!(log.session().uplink.last, Some(8));
}

#[test]
fn each_kind_of_object_has_a_version() {
    let mut log = Log::with_device();
    log.done(Command::PutGateway(Box::new(create(registry::gateway(1, TENANT)))));
    log.done(Command::PutMqttAccount(create(account("a", MqttScope::All))));
    log.done(multicast::put(multicast::group(1)));
    let keys = RootKeys { nwk_key: sealed(1), app_key: None, gen_app_key: None };
    log.done(keys.clone().into_command(DEVICE, None));
    for update in [
        Update::DeviceKeys(DEVICE, keys),
        Update::MulticastGroup(Box::new(change(multicast::group(1)))),
        Update::Tenant(change(tenant(TENANT, "t"))),
        Update::User(change(user(ADMIN, "u"))),
        Update::Application(change(application(APPLICATION, TENANT, "a"))),
        Update::DeviceProfile(Box::new(change(profile(PROFILE, Some(TENANT), "p")))),
        Update::Device(Box::new(change(device(DEVICE)))),
        Update::Gateway(Box::new(change(registry::gateway(1, TENANT)))),
        Update::MqttAccount(change(account("a", MqttScope::All))),
    ] {
        let command = update.into_command(Some(wall(0)));
        log.done(command.clone());
        assert!(matches!(log.refused(command), Refusal::InUse(_)));
    }
    log.done(Command::DeleteDevice(DEVICE));
    assert!(matches!(log.refused(rename("gone", Some(wall(0)))), Refusal::NotFound(_)));
}

#[test]
fn below_their_level_versions_are_the_time() {
    let mut log = Log::with_device();
    log.state.core.feature_level = OldRule::NoObjectVersions.last_level();
    log.done(rename("a", None));
    assert_eq!(log.device().updated_at, wall(0));
    log.done(Command::PutMqttAccount(create(account("a", MqttScope::All))));
    log.done(Command::PutMqttAccount(change(account("a", MqttScope::All))));
    assert_eq!(log.state.mqtt_account("a").unwrap().updated_at, None);
}

/// A cluster with an activated device, another device, and a second application `id(20)`.
fn two_devices() -> Log {
    let mut log = Log::with_session();
    log.done(Command::PutDevice(Box::new(create(device(OTHER)))));
    log.done(Command::PutApplication(create(application(id(20), TENANT, "second"))));
    log
}

fn both() -> Vec<(DevEui, Id)> {
    vec![(DEVICE, APPLICATION), (OTHER, APPLICATION)]
}

fn move_both(application_id: Option<Id>, device_profile_id: Option<Id>) -> Command {
    Command::MoveDevices { devices: both(), application_id, device_profile_id }
}

#[test]
fn moved_devices_keep_their_sessions_and_queues() {
    let mut log = two_devices();
    log.done(enqueue(item(1, true, 3)));
    log.done(Command::PutDeviceProfile(create(profile(id(21), None, "global"))));
    let before = log.device().clone();
    log.done(move_both(Some(id(20)), Some(id(21))));
    assert_eq!(
        (log.device().sessions.current(), &log.device().queue),
        (before.sessions.current(), &before.queue)
    );
    assert!(log.device().updated_at > before.updated_at);
    assert_eq!([APPLICATION, id(20)].map(|id| log.state.application_device_count(id)), [0, 2]);
    assert_eq!([PROFILE, id(21)].map(|id| log.state.profile_device_count(id)), [0, 2]);
    assert!(log.state.device_names().all(|(_, _, application)| application == id(20)));
}

#[test]
fn a_batch_is_applied_whole_or_not_at_all() {
    let mut log = two_devices();
    log.done(Command::PutTenant(create(tenant(id(30), "other"))));
    log.done(Command::PutApplication(create(application(id(31), id(30), "theirs"))));
    assert!(matches!(log.refused(move_both(Some(id(31)), None)), Refusal::Invalid(_)));
    assert!(matches!(log.refused(move_both(None, Some(id(99)))), Refusal::NotFound(_)));
    let many = Command::DeleteDeviceBatch(vec![(DEVICE, APPLICATION); DEVICE_BATCH_MAX + 1]);
    assert!(matches!(log.refused(many), Refusal::LimitReached(_)));

    let moved = Device { application_id: id(20), ..device(OTHER) };
    log.done(Command::PutDevice(Box::new(change(moved))));
    for command in [move_both(Some(id(20)), None), Command::DeleteDeviceBatch(both())] {
        assert!(matches!(log.refused(command), Refusal::InUse(_)));
    }
    log.done(Command::DeleteDeviceBatch(vec![(DEVICE, APPLICATION), (OTHER, id(20))]));
    assert_eq!(log.state.device_count(), 0);
}

#[test]
fn a_device_that_a_batch_deleted_uses_no_downlink_counter_again() {
    let mut log = two_devices();
    log.done(Command::DeleteDeviceBatch(both()));
    log.done(Command::PutDevice(Box::new(create(device(DEVICE)))));
    log.done(activate(ADDRESS, 0));
    assert_eq!(log.session().n_f_cnt_down.next, 5);
}
