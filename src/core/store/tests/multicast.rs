//! Tests the frame counter, the turns and the cover of multicast groups.

use mac::multicast::MulticastChannel;

use super::registry::gateway;
use super::snapshots::restore;
use super::*;
use crate::multicast::{
    KeyFingerprint, MulticastCommand as Mc, MulticastGroup, MulticastItem, NextStep, Step,
    Unreached,
};
use crate::{Renewal, SKIPPED_MIN};

const GROUP: Id = Id([50; 16]);

pub(super) fn group(keys: u8) -> MulticastGroup {
    MulticastGroup {
        id: GROUP,
        application_id: APPLICATION,
        name: "lamps".into(),
        mc_addr: ADDRESS,
        keys: sealed(keys),
        fingerprint: KeyFingerprint([keys; 32]),
        f_cnt: 0,
        channel: MulticastChannel { region: "EU868".into(), dr: 3, ..MulticastChannel::default() },
        gps_time_scheduling: false,
        deployment: None,
        gateways: [].into(),
        queue: Default::default(),
        created_at: wall(0),
        updated_at: wall(0),
    }
}

fn mc(command: Mc) -> Command {
    Command::Multicast(Box::new(command))
}

pub(super) fn put(value: MulticastGroup) -> Command {
    mc(Mc::Put(Box::new(Put { must_exist: None, value })))
}

fn queue(log: &mut Log) -> u32 {
    let item = MulticastItem {
        f_port: 1,
        data: Bytes::from_static(b"on"),
        expires_at: None,
        lifetime: None,
    };
    let (Reply::FCnt(f_cnt), _) = log.propose(mc(Mc::Enqueue(GROUP, item))) else {
        panic!("refused")
    };
    f_cnt
}

#[test]
fn the_counter_of_keys_only_rises() {
    let mut log = Log::with_device();
    log.done(put(group(1)));
    assert_eq!(queue(&mut log), 0);
    log.done(put(group(1)));
    assert_eq!(queue(&mut log), 1, "after an update with a stale counter");
    assert!(matches!(log.refused(put(group(2))), Refusal::InUse(_)));
    let twin = MulticastGroup { id: id(51), ..group(1) };
    assert!(matches!(log.refused(put(twin)), Refusal::AlreadyExists(_)));
    log.done(mc(Mc::FlushQueue(GROUP)));
    log.done(put(group(2)));
    assert_eq!(queue(&mut log), 0, "under new keys");
    log.done(mc(Mc::Delete(GROUP)));
    log.state = restore(&log.state);
    log.done(put(group(1)));
    assert_eq!(queue(&mut log), 2, "when the old keys return");
    log.done(mc(Mc::MergeFCnts(vec![(group(1).fingerprint, 70)])));
    log.state.renew(&Renewal { cluster: id(77), ..Renewal::default() }).unwrap();
    assert_eq!(queue(&mut log), 70 + SKIPPED_MIN, "after a merge and a restore");
    log.done(mc(Mc::FlushQueue(GROUP)));
    log.state
        .renew(&Renewal { cluster: id(78), end_sessions: true, ..Renewal::default() })
        .unwrap();
    let f_cnt = log.state.multicast_group(GROUP).unwrap().f_cnt;
    log.done(put(MulticastGroup { f_cnt, ..group(3) }));
    assert_eq!(queue(&mut log), 0, "under new keys, after the old ones were used up");
}

#[test]
fn a_turn_begins_once_and_after_the_one_before() {
    let mut log = Log::with_device();
    log.done(put(group(1)));
    let f_cnt = queue(&mut log);
    let turn =
        |after| mc(Mc::Step(GROUP, Step { after, f_cnt, sent_by: None, next: NextStep::Turn }));
    log.done(turn(0));
    log.refused(turn(1));
    log.pass(3);
    log.refused(turn(0));
    log.done(turn(1));
}

#[test]
fn the_cover_follows_the_members_and_names_those_it_misses() {
    let mut log = Log::with_session();
    let unheard = DevEui::from_be_bytes([9; 8]);
    log.done(Command::PutDevice(Box::new(create(device(unheard)))));
    for last in 1..=2 {
        log.done(Command::PutGateway(Box::new(create(gateway(last, TENANT)))));
    }
    log.done(put(group(1)));
    log.done(mc(Mc::AddDevices(GROUP, vec![DEVICE, unheard])));
    let faint = mac::Reception { snr_ddb: -200, ..reception(1) };
    log.propose(accept(AcceptUplink { receptions: vec![reception(2), faint], ..uplink(8) }));
    let coverage = log.state.multicast_coverage(&group(1));
    assert_eq!(coverage.cover(), [(reception(2).gateway, 1)]);
    assert_eq!(coverage.unreached, [(unheard, Unreached::NotHeard)]);

    let metadata = [("relay_id".into(), "aabbccdd".into()), ("hop_count".into(), "1".into())];
    let extras = lorawan::RxExtras { metadata: metadata.into(), ..Default::default() }.boxed();
    let relayed = mac::Reception { extras, ..reception(2) };
    log.propose(accept(AcceptUplink { receptions: vec![relayed], ..uplink(9) }));
    let coverage = restore(&log.state).multicast_coverage(&group(1));
    assert_eq!(coverage.cover(), []);
    assert!(coverage.unreached.contains(&(DEVICE, Unreached::BehindMesh)));

    let channel = MulticastChannel { region: "US915".into(), dr: 8, ..MulticastChannel::default() };
    let refusal = log.refused(put(MulticastGroup { channel, ..group(1) }));
    assert!(refusal.to_string().contains("is in EU868, the group in US915"), "{refusal}");
    log.state = restore(&log.state);
    log.done(Command::DeleteDevice(unheard));
    assert!(log.state.multicast_members(GROUP).eq([DEVICE]));
}

#[test]
fn a_counter_that_is_forgotten_counts_as_dropped() {
    let mut log = Log::with_device();
    for number in 0..crate::limits::RETIRED_MAX as u64 {
        let mut keys = [0; 32];
        keys[..8].copy_from_slice(&number.to_be_bytes());
        log.state.multicast_retired.insert(KeyFingerprint(keys), 1);
    }
    log.done(put(group(1)));
    queue(&mut log);
    assert_eq!(log.propose(put(group(1))).1.dropped, []);
    assert_eq!(log.propose(mc(Mc::Delete(GROUP))).1.dropped, [crate::Dropped::MulticastFCnt]);
}

#[test]
fn a_member_with_a_dwell_time_cannot_enter_behind_a_longer_item() {
    let mut log = Log::with_session();
    class_b_c::set_dwell_time(&mut log);
    let channel = MulticastChannel { region: "AS923".into(), dr: 2, ..MulticastChannel::default() };
    log.done(put(MulticastGroup { channel, ..group(1) }));
    let item =
        MulticastItem { f_port: 1, data: vec![0; 12].into(), expires_at: None, lifetime: None };
    log.propose(mc(Mc::Enqueue(GROUP, item)));
    let add = mc(Mc::AddDevices(GROUP, vec![DEVICE]));
    assert!(log.refused(add.clone()).to_string().contains("11 bytes"));
    log.done(mc(Mc::FlushQueue(GROUP)));
    log.done(add);
}
