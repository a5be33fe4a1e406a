//! Tests bulk device imports. An import must be atomic, and must produce the same state as
//! importing each device with separate commands.

use super::*;
use crate::limits::{DEVICE_QUEUE_MAX, IMPORT_DEVICES_MAX};
use crate::{ImportGuard, ImportedDevice, ImportedKeys};

fn eui(number: u16) -> DevEui {
    let [high, low] = number.to_be_bytes();
    DevEui::from_be_bytes([0, 0, 0, 0, 0, 1, high, low])
}

fn with_keys(put: Put<Device>) -> ImportedDevice {
    let keys = Some(ImportedKeys {
        nwk_key: sealed(7),
        app_key: None,
        join_nonce: None,
        gen_app_key: None,
    });
    ImportedDevice { put, keys, session: None, queue: Vec::new(), guard: None, updated_at: None }
}

fn born(number: u16) -> ImportedDevice {
    with_keys(create(device(eui(number))))
}

/// Builds an `ImportedDevice` that overwrites an already registered device. Importing it replaces
/// the device's session and queued downlinks.
fn moved() -> ImportedDevice {
    let Command::Activate { session, .. } = activate(ADDRESS, 40) else { unreachable!() };
    let renamed = Device { name: "moved".into(), ..device(DEVICE) };
    let queue = vec![item(7, true, 3), item(8, false, 4)];
    ImportedDevice { session: Some(session), queue, ..with_keys(change(renamed)) }
}

/// The commands that have the same effect as the import.
fn one_command_each(imported: ImportedDevice) -> Vec<Command> {
    let dev_eui = imported.put.value.dev_eui;
    let mut commands = vec![Command::PutDevice(Box::new(imported.put))];
    if let Some(ImportedKeys { nwk_key, app_key, gen_app_key, .. }) = imported.keys {
        commands.push(Command::SetDeviceKeys {
            dev_eui,
            must_exist: None,
            nwk_key,
            app_key,
            gen_app_key,
        });
    }
    commands.extend(imported.session.map(|session| Command::Activate { dev_eui, session }));
    if !imported.queue.is_empty() {
        commands.push(Command::FlushQueue(dev_eui));
    }
    let enqueue = |item| Command::Enqueue { dev_eui, item };
    commands.extend(imported.queue.into_iter().map(enqueue));
    commands
}

#[test]
fn many_at_once_are_what_they_are_one_by_one() {
    let mut one_by_one = Log::with_session();
    one_by_one.done(enqueue(item(7, false, 3)));
    let mut at_once = one_by_one.clone();
    let devices = vec![born(1), moved(), born(2)];
    for command in devices.iter().cloned().flat_map(one_command_each) {
        one_by_one.done(command);
    }
    let applied = at_once.done(Command::ImportDevices(devices));
    // The one difference: an import reports the item that it replaces, and `FlushQueue` does not.
    assert_eq!(frames::kinds(&applied), ["log"]);
    one_by_one.state.events = at_once.state.events.clone();
    one_by_one.state.event_shares = at_once.state.event_shares.clone();
    let failures = at_once.device().failures.clone();
    one_by_one.state.change_device(DEVICE, |one| one.failures = failures);
    // The audit log has one record of the import, and one of each command.
    one_by_one.state.audit_records = at_once.state.audit_records.clone();
    one_by_one.state.core.last_audit_record = at_once.state.core.last_audit_record;
    // An import takes fewer log entries, so it ends the session at another index and time.
    let ended = at_once.device().sessions.ended().to_vec();
    assert_eq!(ended.len(), 1);
    one_by_one.state.change_device(DEVICE, |one| one.sessions.ended_mut().clone_from_slice(&ended));
    assert_same_but_for_the_log(&one_by_one.state, &at_once.state);
    assert_eq!(at_once.device().name, "moved");
    assert_eq!(at_once.device().queue.len(), 2);
    assert_eq!(at_once.state.device(eui(2)).unwrap().keys.as_ref().unwrap().nwk_key, sealed(7));
}

#[test]
fn one_that_cannot_be_taken_keeps_out_all() {
    let mut log = Log::with_session();
    let other = id(77);
    log.done(Command::PutTenant(create(tenant(other, "other"))));
    log.done(Command::PutApplication(create(application(id(78), other, "elsewhere"))));
    log.done(Command::PutDeviceProfile(create(profile(id(79), Some(other), "theirs"))));
    let of = |number: u16, application_id: Id, device_profile_id: Id| {
        with_keys(create(Device { application_id, device_profile_id, ..device(eui(number)) }))
    };
    let queue = |queue| ImportedDevice { queue, ..born(9) };
    let long = (0..=DEVICE_QUEUE_MAX).map(|number| QueueItem {
        id: Id([u8::try_from(number % 251).unwrap(); 16]),
        ..item(1, false, 1)
    });
    let wrong = [
        born(1),
        with_keys(create(device(DEVICE))),
        with_keys(change(device(eui(9)))),
        of(9, id(99), PROFILE),
        of(9, APPLICATION, id(99)),
        of(9, APPLICATION, id(79)),
        with_keys(change(Device {
            application_id: id(78),
            device_profile_id: id(79),
            ..device(DEVICE)
        })),
        queue(vec![QueueItem { f_port: 0, ..item(1, false, 1) }]),
        queue(vec![item(1, false, 243)]),
        queue(vec![item(1, false, 1), item(1, false, 1)]),
        queue(long.collect()),
    ];
    for one in wrong {
        log.refused(Command::ImportDevices(vec![born(1), moved(), one]));
    }
    let many = u16::try_from(IMPORT_DEVICES_MAX).unwrap();
    log.refused(Command::ImportDevices((0..=many).map(born).collect()));
    log.done(Command::ImportDevices((0..many).map(born).collect()));
}

#[test]
fn the_limit_of_a_tenant_counts_those_that_come_together() {
    let mut log = Log::with_device();
    let limited = Tenant { max_device_count: 3, ..tenant(TENANT, "one") };
    log.done(Command::PutTenant(change(limited)));
    let refusal = log.refused(Command::ImportDevices(vec![born(1), born(2), born(3)]));
    assert_eq!(refusal, Refusal::LimitReached("this tenant may own 3 devices and does".into()));
    log.done(Command::ImportDevices(vec![born(1), moved(), born(2)]));
}

#[test]
fn an_import_is_refused_if_its_device_has_changed_since_the_check() {
    let guarded = |log: &Log| {
        let guard = Some(ImportGuard::of(log.device()));
        Command::ImportDevices(vec![born(1), ImportedDevice { guard, ..moved() }])
    };
    let joined = Command::AcceptJoin(Box::new(join(7, 1)));
    for between in [joined, accept(uplink(300)), enqueue(item(1, false, 1))] {
        let mut log = Log::with_session();
        log.done(Command::ImportDevices(vec![with_keys(change(device(DEVICE)))]));
        let import = guarded(&log);
        log.propose(between.clone());
        assert!(matches!(log.refused(import), Refusal::InUse(_)), "{between:?}");
        log.done(guarded(&log));
    }
}

#[test]
fn an_older_log_does_not_know_the_version_of_an_imported_device() {
    let mut log = Log::with_session();
    let updated_at = Some(log.device().updated_at);
    let import = Command::ImportDevices(vec![ImportedDevice { updated_at, ..moved() }]);
    log.done(import);
}

#[test]
fn imported_keys_raise_the_join_nonce_and_never_lower_it() {
    let mut log = Log::with_session();
    for given in [500_000, 7] {
        let keys = Some(ImportedKeys {
            nwk_key: sealed(7),
            app_key: None,
            join_nonce: Some(given),
            gen_app_key: None,
        });
        let (put, queue) = (change(device(DEVICE)), Vec::new());
        log.done(Command::ImportDevices(vec![ImportedDevice {
            put,
            keys,
            session: None,
            queue,
            guard: None,
            updated_at: None,
        }]));
        let keys = log.state.device(DEVICE).unwrap().keys.as_ref().unwrap();
        assert_eq!(keys.next_join_nonce.0, 500_000);
    }
}
