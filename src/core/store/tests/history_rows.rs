//! Tests serial numbers, and the rows of the history that events become.

use history::{FrameKind, Logged, Owner, Place, Registry as _};

use super::history_layout::before_the_upgrade;
use super::registry::gateway;
use super::snapshots::restore;
use super::*;
use crate::{EventRecord, ImportedDevice, Renewal, decode_event_record, encode_event_record};

const OTHER_TENANT: Id = Id([11; 16]);
const OTHER_APPLICATION: Id = Id([12; 16]);

impl Log {
    fn owner(&self) -> Owner {
        self.state.device_owner(DEVICE).unwrap()
    }

    fn register(&mut self, application_id: Id) {
        self.done(Command::PutDevice(Box::new(create(Device {
            application_id,
            ..device(DEVICE)
        }))));
    }

    fn event_of(&mut self, frame: AcceptUplink) -> EventRecord {
        self.propose(accept(frame)).1.events.pop().unwrap()
    }

    fn logged(&self, event: &EventRecord) -> Option<Logged> {
        self.state.history_registry().logged(event)
    }

    fn lost_before(&mut self, frame: AcceptUplink) -> i32 {
        let event = self.event_of(frame);
        frame_of(&self.logged(&event).unwrap()).lost
    }
}

fn frame_of(logged: &Logged) -> &history::Frame {
    let history::Entry::Frame(frame) = &logged.record.entry else { panic!("{logged:?}") };
    frame
}

#[test]
fn a_device_keeps_its_history_until_it_is_deleted() {
    let mut log = Log::with_device();
    let first = log.owner();
    log.done(Command::PutApplication(create(application(id(20), TENANT, "other"))));
    let put = change(Device { name: "imported".into(), ..device(DEVICE) });
    let (keys, session, queue) = (None, None, Vec::new());
    let imported = ImportedDevice { put, keys, session, queue, guard: None, updated_at: None };
    log.done(Command::ImportDevices(vec![imported]));
    let (devices, application_id) = (vec![(DEVICE, APPLICATION)], Some(id(20)));
    log.done(Command::MoveDevices { devices, application_id, device_profile_id: None });
    let place = Some(Place { tenant: TENANT.0, application: Some([20; 16]) });
    assert_eq!((log.owner(), log.state.place(first)), (first, place));
    assert_eq!(restore(&log.state).place(first), place);
    let behind = log.state.history_registry();

    assert_eq!(log.done(Command::DeleteDevice(DEVICE)).deleted, [first]);
    assert_eq!(log.state.device_owner(DEVICE), None);
    log.state = restore(&log.state);
    log.register(APPLICATION);
    assert_ne!(log.owner(), first);
    assert!(log.state.is_gone(first) && log.state.place(first).is_none());
    assert!(!log.state.is_gone(log.owner()));
    assert!(!behind.is_gone(log.owner()), "a member that lags erases nothing new");
}

#[test]
fn a_deleted_tenant_takes_the_history_of_its_devices_and_gateways_along() {
    let mut log = Log::with_device();
    let (one, eui) = (gateway(1, TENANT), reception(1).gateway);
    log.done(Command::PutGateway(Box::new(create(one.clone()))));
    let owners = [log.owner(), log.state.gateway_owner(eui).unwrap()];
    log.done(Command::PutGateway(Box::new(change(one))));
    assert_eq!(log.state.place(owners[1]), Some(Place { tenant: TENANT.0, application: None }));
    log.done(Command::PutTenant(create(tenant(OTHER_TENANT, "two"))));
    assert_eq!(log.done(Command::DeleteTenant(TENANT)).deleted, owners);
    assert!(owners.into_iter().all(|owner| log.state.is_gone(owner)));
    let ageing = [Owner::UnknownGateway(eui), Owner::Node(7), Owner::Network];
    assert!(!ageing.into_iter().any(|owner| log.state.is_gone(owner)));
}

#[test]
fn a_restored_cluster_reuses_no_serial_of_the_time_after_the_backup() {
    let mut old = Log::bootstrapped();
    let mut new = old.clone();
    old.register(APPLICATION);
    new.state.renew(&Renewal { cluster: id(77), ..Renewal::default() }).unwrap();
    new.register(APPLICATION);
    assert!(new.state.is_gone(old.owner()) && !new.state.is_gone(new.owner()));
}

#[test]
fn a_stored_event_gives_the_same_row_after_its_owners_are_replaced() {
    let mut log = Log::with_session();
    let put = || Command::PutGateway(Box::new(create(gateway(1, TENANT))));
    log.done(put());
    let registry = log.state.history_registry();
    let event =
        log.event_of(AcceptUplink { receptions: vec![reception(1), reception(2)], ..uplink(8) });
    assert!(registry.is_of(&log.state), "an uplink does not change the registry");
    let logged = log.logged(&event).unwrap();
    let known = log.state.gateway_owner(reception(1).gateway).unwrap();
    assert_eq!(logged.gateways, [known, Owner::UnknownGateway(reception(2).gateway)]);
    assert_eq!((logged.record.owner, logged.tenant), (log.owner(), TENANT.0));
    let frame = frame_of(&logged);
    assert_eq!((frame.kind, frame.f_cnt, frame.dr), (FrameKind::Uplink, Some(8), Some(5)));
    assert_eq!((&frame.data[..], frame.receptions[0].rssi_dbm), (&[1, 2, 3][..], Some(-100)));

    log.done(Command::DeleteGateway(reception(1).gateway));
    assert!(!registry.is_of(&log.state));
    log.done(put());
    log.done(Command::DeleteDevice(DEVICE));
    log.register(APPLICATION);
    let stored = decode_event_record(&encode_event_record(&event)).unwrap();
    assert_eq!(log.logged(&stored), Some(logged));
}

#[test]
fn skipped_counters_are_lost_until_their_frames_come() {
    let mut log = Log::with_session();
    let late = |f_cnt| AcceptUplink { late: true, ..uplink(f_cnt) };
    let frames = [uplink(100), uplink(101), uplink(105), late(103), late(107)];
    assert_eq!(frames.map(|frame| log.lost_before(frame)), [0, 0, 3, -1, 1]);
}

#[test]
fn only_a_late_uplink_of_an_hour_that_is_over_is_summed_apart() {
    let mut log = Log::with_session();
    let now = log.event_of(uplink(100)).time;
    let mut summed_in = |f_cnt, late, hours| {
        let received_at = now.saturating_sub(clock::Duration::from_hours(hours));
        let event = log.event_of(AcceptUplink { late, received_at, ..uplink(f_cnt) });
        frame_of(&log.logged(&event).unwrap()).summed_in
    };
    assert_eq!([summed_in(101, false, 2), summed_in(102, true, 0)], [None, None]);
    assert_eq!(summed_in(103, true, 2), Some(history::Resolution::Hour));
    assert_eq!(summed_in(104, true, 200), Some(history::Resolution::Day));
}

#[test]
fn merged_events_get_the_serials_of_this_cluster() {
    let mut ours = Log::with_session();
    ours.done(Command::DeleteDevice(DEVICE));
    let mut theirs = Log::with_session();
    let mut merge = |ours: &mut Log, f_cnt| {
        let (merges, events) = (ours.state.event_merges(), vec![theirs.event_of(uplink(f_cnt))]);
        let event = ours.done(Command::MergeEvents { merges, events }).events.remove(0);
        ours.logged(&event).unwrap().record.owner
    };
    let unregistered = merge(&mut ours, 8);
    ours.register(APPLICATION);
    assert!(ours.state.is_gone(unregistered));
    assert_eq!(merge(&mut ours, 9), ours.owner());
}

#[test]
fn events_from_before_the_upgrade_become_history_but_not_of_another_tenant() {
    let mut log = before_the_upgrade();
    log.done(Command::PutTenant(create(tenant(OTHER_TENANT, "two"))));
    log.done(Command::PutDeviceProfile(create(profile(PROFILE, None, "profile"))));
    let mut events = Vec::new();
    for (application_id, tenant) in [(OTHER_APPLICATION, OTHER_TENANT), (APPLICATION, TENANT)] {
        log.propose(Command::DeleteDevice(DEVICE));
        log.done(Command::PutApplication(create(application(application_id, tenant, "app"))));
        log.register(application_id);
        log.done(activate(ADDRESS, 5));
        let session_epoch = log.session().epoch;
        events.push(log.event_of(AcceptUplink { session_epoch, ..uplink(8) }));
    }
    assert!(events.iter().all(|event| event.history.is_none()));
    let unknown = Owner::Device(DevEui::from_be_bytes([9; 8]), 0);
    assert!(!log.state.is_gone(unknown), "it may still be registered with that number");
    log.done(Command::RaiseFeatureLevel(FEATURE_LEVEL));
    assert!(log.state.is_gone(unknown));
    assert_eq!(log.logged(&events[0]), None);
    assert_eq!(log.logged(&events[1]).unwrap().record.owner, log.owner());
    assert!(!log.state.is_gone(log.owner()));
}
