//! Tests for gateway restarts, and for the choice of RF chain for downlinks.

use bytes::Bytes;
use lorawan::{Aes, DevNonce, JoinEui, JoinRequest, Key};

use super::super::{FrameOutcome, NotSent};
use super::world::{GATEWAY, World, confirmed_up};
use crate::fixtures::{DEV_EUI, lora};

/// Makes the device send a join-request at SF12, `millis` milliseconds after the start of the test.
fn join(world: &mut World, millis: u64, nonce: u16) {
    let join_eui = JoinEui::from_be_bytes([7; 8]);
    let request = JoinRequest { join_eui, dev_eui: DEV_EUI, dev_nonce: DevNonce(nonce) };
    let frame: Bytes = request.encode(&Aes::new(&Key::from_bytes([0x2B; 16]))).into();
    world.hear(millis, GATEWAY, 0, (868_100_000, lora(12, 125)), &frame).unwrap();
}

/// Returns each downlink's send time in milliseconds and its frequency in hertz.
fn sent(world: &World) -> Vec<(u64, u32)> {
    world.seen.sent.iter().map(|(at, downlink)| (*at, downlink.frequency_hz)).collect()
}

#[test]
fn a_gateway_that_counts_from_zero_again_has_no_old_engagements() {
    let mut world = World::new("EU868");
    join(&mut world, 1_000, 1);
    join(&mut world, 2_000, 2);
    world.run_to(120_000);
    let first = [(1_200, 868_100_000), (2_200, 869_525_000)];
    assert_eq!(sent(&world), first);
    // The gateway restarts after two minutes, which resets its `tmst` counter to 0. Two more
    // join-requests then arrive at an uptime of 1 s and 2 s. The first two join-requests arrived at
    // the same uptimes, so the `tmst` values repeat.
    world.counters_began = 120_000_000;
    join(&mut world, 121_000, 3);
    join(&mut world, 122_000, 4);
    world.run_to(130_000);
    let again = [(121_200, 868_100_000), (122_200, 869_525_000)];
    assert_eq!(sent(&world), [first, again].concat());
}

#[test]
fn a_quick_restart_frees_the_radio_before_its_engagements_are_over() {
    let mut world = World::new("EU868");
    join(&mut world, 2_000, 1);
    join(&mut world, 3_000, 2);
    // The first of the two join-accepts is scheduled for a `tmst` of 7,000,000 µs (7 s). The
    // gateway restarts 3.5 s into the test, and its counter goes back to 0.
    world.counters_began = 3_500_000;
    join(&mut world, 5_600, 3);
    world.run_to(12_000);
    assert_eq!(sent(&world).last(), Some(&(5_800, 868_100_000)));
    assert!(!world.seen.outcomes.contains(&FrameOutcome::NotSent(NotSent::Busy)));
}

#[test]
fn the_chain_that_heard_a_frame_is_not_the_one_that_answers() {
    let mut world = World::new("EU868");
    join(&mut world, 1_000, 1);
    world.run_to(10_000);
    let mut data = World::new("EU868");
    data.hear_868(1_000, &confirmed_up(10));
    data.run_to(4_000);
    let received = &data.seen.accepted[0].receptions[0];
    assert_eq!(received.rf_chain, 1);
    for world in [world, data] {
        assert_eq!(world.seen.sent[0].1.rf_chain, 0);
    }
}
