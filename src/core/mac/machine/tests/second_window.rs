//! Tests for gateways that take RX1 and RX2 in one request.

use clock::Duration;
use lorawan::TxStatus;

use super::super::{FrameOutcome, LinkView, NotSent};
use super::world::{GATEWAY, World, confirmed_up};
use crate::fixtures::lora;

/// Two uplinks, `apart_ms` from each other. Returns the frequencies of the requests.
fn answer_two(first_ack: TxStatus, apart_ms: u64) -> (World, Vec<u32>) {
    let mut world = World::new("EU868");
    let round_trip = Duration::from_millis(10);
    world.state.link = Some(LinkView { round_trip, acks_on_air: false, takes_both_windows: true });
    world.acks.push_back(Some(first_ack));
    for (at, f_cnt) in [(1_000, 10), (1_000 + apart_ms, 11)] {
        world.hear(at, GATEWAY, 50, (868_100_000, lora(7, 125)), &confirmed_up(f_cnt)).unwrap();
    }
    world.run_to(5_000);
    let sent = world.seen.sent.iter().map(|(_, one)| one.frequency_hz).collect();
    (world, sent)
}

#[test]
fn an_answer_gets_the_rx2_that_another_has_reserved_and_not_needed() {
    for apart_ms in [0, 5, 20] {
        assert_eq!(answer_two(TxStatus::Ok, apart_ms).1, [868_100_000, 869_525_000], "{apart_ms}");
    }
}

#[test]
fn an_answer_gets_the_rx1_that_another_has_been_refused() {
    let (world, sent) = answer_two(TxStatus::CollisionPacket, 5);
    assert_eq!(sent, [868_100_000, 868_100_000]);
    assert!(!world.seen.outcomes.contains(&FrameOutcome::NotSent(NotSent::Busy)));
}
