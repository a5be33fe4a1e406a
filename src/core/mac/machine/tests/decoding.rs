//! Tests that an uplink carries what its codec has decoded, and is not held up by it.

use lorawan::FCtrl;

use super::world::{World, payload_up};
use crate::{Decoded, NodeId};

const OTHER: NodeId = NodeId(99);

fn with_codec() -> World {
    let mut world = World::new("EU868");
    world.state.has_codec = true;
    world
}

fn reading(f_cnt: u32) -> bytes::Bytes {
    payload_up(false, f_cnt, FCtrl::default(), &[], b"21")
}

fn object() -> Decoded {
    Decoded::Object("{}".to_owned())
}

fn answer(world: &mut World, millis: u64) -> bool {
    world.run_to(millis);
    world.mac.handle_decoded(world.now(), world.seen.decodes[0], object())
}

#[test]
fn copies_and_repeats_are_not_decoded_again() {
    let mut world = with_codec();
    world.hear_868(1_000, &reading(10));
    world.hear_868(1_010, &reading(10));
    assert!(answer(&mut world, 1_020));
    world.run_to(1_199);
    assert_eq!(world.seen.accepts, [], "the window stays open for other gateways");
    world.hear_868(5_000, &reading(10));
    world.run_to(9_000);
    assert_eq!(world.seen.decodes.len(), 1);
    assert_eq!(world.seen.accepted[0].decoded, Some(object()));
}

#[test]
fn a_slow_codec_does_not_delay_the_uplink() {
    let mut world = with_codec();
    world.hear_868(1_000, &reading(10));
    assert!(!answer(&mut world, 1_201));
    let decoded = &world.seen.accepted[0].decoded;
    assert!(matches!(decoded, Some(Decoded::Failed(why)) if why.contains("has not answered")));
}

#[test]
fn an_answer_between_the_end_of_the_window_and_its_timer_keeps_the_order() {
    let mut world = with_codec();
    world.hear_868(1_000, &reading(10));
    world.hear_868(1_001, &reading(11));
    world.now_micros = 1_205_000;
    assert!(world.mac.handle_decoded(world.now(), world.seen.decodes[0], object()));
    world.run_to(1_206);
    let proposed: Vec<_> = world.seen.accepts.iter().map(|accept| accept.f_cnt).collect();
    assert_eq!(proposed, [10, 11]);
}

#[test]
fn a_forwarded_uplink_is_decoded_only_when_its_owner_is_lost() {
    let mut world = with_codec();
    world.state.owner = Some(OTHER);
    world.state.within_reach = [OTHER].into();
    world.hear_868(1_000, &reading(10));
    world.run_to(1_500);
    assert_eq!(world.seen.decodes, []);
    world.mac.handle_node_lost(world.now(), &world.state, OTHER);
    world.drain();
    assert!(answer(&mut world, 1_510));
    world.run_to(1_511);
    assert_eq!(world.seen.accepted[0].decoded, Some(object()));
}
