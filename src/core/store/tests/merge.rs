//! Tests the return of a recovered cluster's counters, nonces, sessions and events into the cluster
//! from which it was made.

use mac::UplinkReply;

use super::*;
use crate::{Event, EventRecord, Renewal, SKIPPED_MIN};

/// Returns a cluster with an ABP session and root keys, and a cluster recovered from it.
fn forked(end_sessions: bool) -> (Log, Log) {
    let mut old = Log::with_session();
    let (nwk_key, app_key) = (sealed(9), None);
    old.done(Command::SetDeviceKeys {
        dev_eui: DEVICE,
        must_exist: None,
        nwk_key,
        app_key,
        gen_app_key: None,
    });
    old.propose(accept(AcceptUplink { confirmed: true, ..uplink(8) }));
    let mut new = old.clone();
    new.state.renew(&Renewal { cluster: id(77), end_sessions, ..Renewal::default() }).unwrap();
    new.pass(10);
    old.pass(20);
    (old, new)
}

fn devices_of(log: &Log) -> Command {
    Command::MergeDevices(log.state.devices_to_merge().collect())
}

fn events(merges: u64, events: &[EventRecord]) -> Command {
    Command::MergeEvents { merges, events: events.to_vec() }
}

fn is_accepted(log: &mut Log, uplink: AcceptUplink) -> bool {
    matches!(log.propose(accept(uplink)).0, Reply::Uplink(UplinkReply::Accepted { .. }))
}

/// Lets the device join with `dev_nonce`, and returns the epoch of its new session.
fn rejoin(log: &mut Log, dev_nonce: u16) -> SessionEpoch {
    let next = log.device().keys.as_ref().unwrap().next_join_nonce.0;
    let (dev_addr, received_at) = (DevAddr::from_u32(dev_nonce.into()), wall(log.now));
    let request = AcceptJoin { dev_addr, received_at, ..join(dev_nonce, next) };
    log.propose(Command::AcceptJoin(Box::new(request)));
    log.device().sessions.pending().unwrap().epoch
}

#[test]
fn counters_take_the_higher_value_and_a_second_merge_changes_nothing() {
    let (mut old, mut new) = forked(false);
    assert!(is_accepted(&mut new, uplink(9)));
    old.done(devices_of(&new));
    let counter = old.session().n_f_cnt_down;
    assert_eq!((counter.next, counter.range), (new.session().n_f_cnt_down.next, None));
    assert!(counter.next > SKIPPED_MIN);
    assert!(!is_accepted(&mut old, uplink(9)), "no replay of what the other cluster took");
    assert!(is_accepted(&mut old, uplink(10)));
    let before = old.device().clone();
    old.done(devices_of(&new));
    assert_eq!(*old.device(), before);
}

#[test]
fn a_range_that_the_other_cluster_may_have_used_is_withdrawn() {
    let (mut old, _) = forked(false);
    let twin = old.clone();
    old.done(devices_of(&twin));
    let counter = old.session().n_f_cnt_down;
    assert_eq!((counter.next, counter.range), (twin.session().n_f_cnt_down.next, None));
}

#[test]
fn a_muted_session_does_not_mute_the_other_cluster() {
    let (mut old, new) = forked(true);
    let before = old.session().n_f_cnt_down;
    old.done(devices_of(&new));
    assert_eq!(old.session().n_f_cnt_down, before);
}

#[test]
fn a_device_that_joined_the_other_cluster_keeps_its_session_and_its_nonces() {
    for has_spoken in [false, true] {
        let (mut old, mut new) = forked(false);
        let session_epoch = rejoin(&mut new, 7);
        if has_spoken {
            assert!(is_accepted(&mut new, AcceptUplink { session_epoch, ..uplink(0) }));
        }
        old.done(devices_of(&new));
        assert_eq!(old.device().keys, new.device().keys);
        assert_eq!(old.device().sessions.pending().is_none(), has_spoken);
        let session_epoch = old.device().sessions.last_epoch();
        old.done(devices_of(&new));
        assert!(is_accepted(&mut old, AcceptUplink { session_epoch, ..uplink(1) }));
        assert_eq!(old.session().dev_addr, DevAddr::from_u32(7));
        assert!(old.session().n_f_cnt_down.next > u32::from(has_spoken));
    }
}

#[test]
fn a_session_that_this_cluster_has_ended_or_replaced_stays_so() {
    let (mut old, mut new) = forked(false);
    assert!(is_accepted(&mut new, uplink(9)));
    let mut deactivated = old.clone();
    deactivated.done(Command::Deactivate(DEVICE));
    deactivated.done(devices_of(&new));
    assert_eq!(deactivated.device().sessions.current(), None);
    deactivated.done(activate(ADDRESS, 0));
    assert_eq!(deactivated.session().n_f_cnt_down.next, new.session().n_f_cnt_down.next);

    let session_epoch = rejoin(&mut new, 7);
    assert!(is_accepted(&mut new, AcceptUplink { session_epoch, ..uplink(0) }));
    let session_epoch = rejoin(&mut old, 8);
    assert!(is_accepted(&mut old, AcceptUplink { session_epoch, ..uplink(0) }));
    old.done(devices_of(&new));
    assert_eq!(old.session().dev_addr, DevAddr::from_u32(8));
    assert!(old.state.is_nonce_used(DEVICE, JOIN_EUI, DevNonce(8)));
}

#[test]
fn an_unused_session_ends_if_the_device_has_spoken_in_a_later_one_of_the_other_cluster() {
    for (joins_after_s, stays) in [(0, false), (100, true)] {
        let (mut old, mut new) = forked(false);
        old.pass(joins_after_s);
        rejoin(&mut old, 6);
        new.pass(50);
        let session_epoch = rejoin(&mut new, 7);
        let received_at = wall(new.now);
        assert!(is_accepted(&mut new, AcceptUplink { session_epoch, received_at, ..uplink(0) }));
        old.done(devices_of(&new));
        assert_eq!(old.session().dev_addr, DevAddr::from_u32(7));
        assert_eq!(old.device().sessions.pending().is_some(), stays);
    }
}

#[test]
fn a_device_that_is_registered_later_goes_on_from_the_merged_counters() {
    let (_, mut new) = forked(false);
    rejoin(&mut new, 7);
    let mut other = Log::bootstrapped();
    other.done(devices_of(&new));
    assert_eq!(other.state.device_count(), 0);
    other.done(Command::PutDevice(Box::new(create(device(DEVICE)))));
    other.done(activate(ADDRESS, 0));
    assert_eq!(other.session().n_f_cnt_down.next, new.session().n_f_cnt_down.next);
    assert_eq!(
        other.state.core.join_nonce_floor,
        new.device().keys.as_ref().unwrap().next_join_nonce
    );
}

#[test]
fn merged_events_keep_their_ids_and_buffered_frames_become_events_once() {
    let (mut old, mut new) = forked(false);
    let records: Vec<_> =
        [9, 11].iter().flat_map(|n| new.propose(accept(uplink(*n))).1.events).collect();
    old.done(devices_of(&new));
    let merged = old.done(events(0, &records)).events;
    assert!(
        merged
            .iter()
            .map(|record| (record.id, record.time))
            .eq(records.iter().map(|record| (record.id, record.time)))
    );
    assert!(merged.iter().all(|record| matches!(&record.event, Event::Up(up) if up.late)));
    groups::through_a_snapshot(&mut old);
    old.refused(events(0, &records));
    for (f_cnt, is_new) in [(9, false), (10, true), (11, false)] {
        assert_eq!(is_accepted(&mut old, AcceptUplink { late: true, ..uplink(f_cnt) }), is_new);
    }
}

#[test]
fn a_downlink_that_the_other_cluster_has_delivered_leaves_the_queue() {
    let (mut old, mut new) = forked(false);
    old.done(enqueue(item(1, true, 3)));
    old.done(enqueue(item(2, true, 3)));
    let record = new.propose(accept(uplink(9))).1.events.remove(0);
    let event = Event::Ack { queue_item_id: id(1), acknowledged: true, f_cnt_down: 5_000 };
    old.done(events(0, &[EventRecord { event, ..record }]));
    assert!(old.device().queue.iter().map(|item| item.id).eq([id(2)]));
}
