//! Tests that a state restored from a snapshot equals the original, and that incomplete snapshots
//! are rejected. One further test measures the memory used per device.

use proptest::prelude::*;

use super::*;
use crate::{CHUNK_BYTES, MqttSubscription, SnapshotBuilder, SnapshotError};

pub(super) fn restore(state: &State) -> State {
    let mut builder = SnapshotBuilder::new();
    for chunk in state.snapshot() {
        builder.feed(&chunk).unwrap();
    }
    builder.finish().unwrap()
}

fn eui(number: u64) -> DevEui {
    DevEui::from_be_bytes(number.to_be_bytes())
}

/// A cluster with `count` devices that have joined over the air and sent one uplink each.
fn fleet(count: u64) -> Log {
    let mut log = Log::bootstrapped();
    for number in 1..=count {
        let dev_eui = eui(number);
        let mut born = device(dev_eui);
        born.keys = Some(crate::model::DeviceKeys {
            nwk_key: sealed(9),
            app_key: None,
            next_join_nonce: JoinNonce(1),
            gen_app_key: None,
            rj_count1: None,
            dev_nonces: vec![],
            updated_at: None,
        });
        let dev_addr = DevAddr::from_u32(u32::try_from(number).unwrap());
        let requested = AcceptJoin { dev_eui, dev_addr, ..join(1, 1) };
        let received = AcceptUplink {
            dev_eui,
            data: Bytes::from_static(&[0; 20]),
            receptions: vec![reception(0)],
            ..uplink(0)
        };
        let commands = [
            Command::PutDevice(Box::new(create(born))),
            Command::AcceptJoin(Box::new(requested)),
            accept(received),
        ];
        let proposals = commands.map(|command| Proposal::new(log.request(), command)).to_vec();
        let applied = log.entry(proposals);
        assert_eq!(applied.events.len(), 2);
    }
    log
}

#[test]
fn a_snapshot_becomes_the_same_state() {
    let mut log = fleet(700);
    log.done(Command::PutMqttAccount(create(account("all", MqttScope::All))));
    let client_id = "c".to_owned();
    let opened = log.propose(Command::OpenClientSession {
        client_id: client_id.clone(),
        account: "all".into(),
        clean_start: false,
        expiry_s: 60,
        node: NODE,
    });
    let Reply::ClientSession { fence, .. } = opened.0 else { panic!() };
    let add = vec![MqttSubscription {
        filter: "application/#".into(),
        qos: 1,
        no_local: false,
        retain_as_published: false,
        retain_handling: 0,
        identifier: None,
    }];
    log.done(Command::Subscribe { client_id: client_id.clone(), fence, add, remove: vec![] });
    log.propose(accept(AcceptUplink { dev_eui: eui(5), ..uplink(1) }));
    log.done(Command::CloseClientSession { client_id, fence, end: false, expiry_s: None });
    let chunks: Vec<_> = log.state.snapshot().collect();
    assert!(chunks.len() > 1 && chunks.iter().all(|chunk| chunk.len() < 2 * CHUNK_BYTES));
    let mut twin = log.clone();
    twin.state = restore(&log.state);
    assert_eq!(twin.state.state_hash(), log.state.state_hash());
    // The restored state must behave like the original. Run the same operations on the original
    // state and the restored state, and compare the results. The operations cover DevAddr lookup,
    // subscription matching, device counts and MQTT session expiry.
    let again = |log: &mut Log| {
        let found = log.state.sessions_by_addr(DevAddr::from_u32(6)).count();
        let frame = AcceptUplink { dev_eui: eui(6), ..uplink(1) };
        let events = log.propose(accept(frame)).1.events;
        let waiting = log.state.waiting_for(log.state.client_session("c").unwrap());
        let count = log.state.application_device_count(APPLICATION);
        (found, events, waiting, count, log.pass(60).changes, log.state.state_hash())
    };
    let (here, there) = (again(&mut log), again(&mut twin));
    assert_eq!(here, there);
    assert_eq!((here.0, here.2, here.3, here.4.len()), (1, 2, 700, 1));
}

#[test]
fn a_snapshot_is_of_the_moment_it_was_taken() {
    let mut log = fleet(400);
    let before = log.state.state_hash();
    let mut reader = log.state.snapshot();
    let mut builder = SnapshotBuilder::new();
    builder.feed(&reader.next_chunk().unwrap()).unwrap();
    log.done(Command::DeleteTenant(TENANT));
    for chunk in reader {
        builder.feed(&chunk).unwrap();
    }
    assert_eq!(builder.finish().unwrap().state_hash(), before);
}

#[test]
fn a_snapshot_that_is_not_whole_is_refused() {
    let log = fleet(700);
    let chunks: Vec<_> = log.state.snapshot().collect();
    let feed = |chunks: &[&Vec<u8>]| {
        let mut builder = SnapshotBuilder::new();
        chunks.iter().try_for_each(|chunk| builder.feed(chunk))?;
        builder.finish().map(|_| ())
    };
    let all: Vec<_> = chunks.iter().collect();
    assert_eq!(feed(&all), Ok(()));
    assert_eq!(feed(&[]), Err(SnapshotError::NotWhole));
    assert_eq!(feed(&all[..all.len() - 1]), Err(SnapshotError::NotWhole));
    let doubled = [&[all[0], all[1]], &all[1..]].concat();
    assert!(feed(&doubled).is_err());
    assert!(feed(&all[1..]).is_err(), "the header is missing");
    assert!(feed(&[&all[..], &all[..]].concat()).is_err());
    for at in [0, 7, chunks[0].len() / 2, chunks[0].len() - 1] {
        let mut damaged = chunks[0].clone();
        damaged[at] ^= 1;
        let mut wrong = all.clone();
        wrong[0] = &damaged;
        assert!(feed(&wrong).is_err(), "{at}");
    }
    let cut = chunks[0][..chunks[0].len() - 3].to_vec();
    assert!(feed(&[&cut]).is_err());
}

proptest! {
    #[test]
    fn a_damaged_chunk_never_panics_and_never_passes(
        at in any::<prop::sample::Index>(),
        flip in 1_u8..,
        length in any::<prop::sample::Index>(),
    ) {
        let whole = SMALL.with(Clone::clone);
        let mut chunk = whole.clone();
        let at = at.index(chunk.len());
        chunk[at] ^= flip;
        let mut builder = SnapshotBuilder::new();
        prop_assert!(builder.feed(&chunk).is_err() || builder.finish().is_err());
        let mut builder = SnapshotBuilder::new();
        let cut = &whole[..length.index(whole.len())];
        prop_assert!(builder.feed(cut).is_err() || builder.finish().is_err());
    }
}

thread_local! {
    static SMALL: Vec<u8> = fleet(3).state.snapshot().next_chunk().unwrap();
}

/// How many bytes of memory this process uses.
fn resident_bytes() -> u64 {
    let text = std::fs::read_to_string("/proc/self/statm").unwrap();
    4_096 * text.split(' ').nth(1).unwrap().parse::<u64>().unwrap()
}

/// Run this test with `cargo test -p store --release -- --ignored --exact
/// stories::snapshots::a_device_is_small`.
#[test]
#[ignore = "measurement: the memory of the whole process, so run it alone"]
fn a_device_is_small() {
    let before = resident_bytes();
    let log = fleet(100_000);
    let each = (resident_bytes() - before) / 100_000;
    assert_eq!(log.state.device_count(), 100_000);
    assert!(each < 1_900, "{each} bytes for an activated device with one uplink");
}
