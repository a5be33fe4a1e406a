//! Tests that a change leaves alone what it does not name.

use clock::Duration;
use mac::{Decoded, EventKind, EventSource};

use super::*;
use crate::model::PayloadCodec;
use crate::{Renewal, Usage};

/// Accepts an uplink with this object, and returns the keys of the device's latest values.
fn keys_after(log: &mut Log, f_cnt: u32, object: &str) -> Vec<String> {
    log.pass(60);
    let decoded = Some(Decoded::Object(object.into()));
    log.propose(accept(AcceptUplink { decoded, received_at: wall(log.now), ..uplink(f_cnt) }));
    log.pass(60);
    let values = log.state.device(DEVICE).unwrap().values.as_ref().unwrap();
    values.all().iter().map(|value| value.key.clone()).collect()
}

#[test]
fn only_another_codec_ends_the_values_that_come_seldom() {
    let mut log = Log::with_session();
    let put_profile = |id, name, codec| {
        let value = DeviceProfile { codec, ..profile(id, Some(TENANT), name) };
        Command::PutDeviceProfile(Put { must_exist: None, value })
    };
    let put_device = |value| Command::PutDevice(Box::new(Put { must_exist: None, value }));
    keys_after(&mut log, 8, r#"{"battery": 91}"#);
    log.done(put_device(Device { name: "kitchen".into(), ..device(DEVICE) }));
    log.done(put_profile(PROFILE, "renamed", None));
    assert_eq!(keys_after(&mut log, 9, r#"{"celsius": 21}"#), ["battery", "celsius"]);
    log.done(put_profile(PROFILE, "renamed", Some(PayloadCodec::CayenneLpp)));
    assert_eq!(keys_after(&mut log, 10, r#"{"kelvin": 294}"#), ["kelvin"]);
    log.done(put_profile(id(50), "other", None));
    log.done(put_device(Device { device_profile_id: id(50), ..device(DEVICE) }));
    assert_eq!(keys_after(&mut log, 11, r#"{"fahrenheit": 70}"#), ["fahrenheit"]);
}

#[test]
fn an_event_keeps_its_id_in_a_recovery_and_a_later_one_gets_none_of_the_old_cluster() {
    let mut log = Log::with_session();
    let (source, now) = (EventSource::QueueItem([1; 16]), log.state.time());
    let times = [5, 15].map(|seconds| now.saturating_add(Duration::from_secs(seconds)));
    let ids = |state: &State| times.map(|at| state.event_id(DEVICE, EventKind::Up, &source, at));
    let before = ids(&log.state);
    log.state.renew(&Renewal {
        cluster: id(60),
        elapsed: Duration::from_secs(10),
        first_event: 1,
        usage: Usage::default(),
        log_end: 0,
        end_sessions: false,
    });
    let after = ids(&snapshots::restore(&log.state));
    assert!(after[0] == before[0] && after[1] != before[1]);
}

#[test]
fn two_members_that_remove_each_other_leave_one_of_them() {
    let mut log = Log::bootstrapped();
    for node in [NodeId(2), NodeId(3)] {
        let member = log.state.member(NODE).unwrap().clone();
        log.state.members.insert(node, member);
    }
    log.done(Command::RemoveMember { node: NodeId(2), by: NodeId(3) });
    let refusal = log.refused(Command::RemoveMember { node: NodeId(3), by: NodeId(2) });
    assert!(refusal.to_string().contains("removed itself"), "{refusal}");
}
