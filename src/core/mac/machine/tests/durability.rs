//! Tests when a node may tell the sender of an uplink that a crash no longer loses it.

use super::super::Durability::{self, Dropped, InMemory, Settled};
use super::super::buffer::uplink_buffer::UplinkBuffer;
use super::world::{World, plain_up};

fn durability(world: &mut World, f_cnt: u32) -> Durability {
    world.mac.durability(world.now().instant, &plain_up(f_cnt))
}

#[test]
fn a_live_uplink_is_settled_by_its_commit() {
    let mut world = World::new("EU868");
    world.hear_868(1_000, &plain_up(10));
    assert_eq!(durability(&mut world, 10), InMemory);
    world.run_to(1_300);
    assert_eq!(durability(&mut world, 10), Settled);
}

#[test]
fn a_late_uplink_is_settled_by_its_write() {
    for (disk_stalled, expected) in [(true, InMemory), (false, Settled)] {
        let mut world = World::new("EU868");
        world.hear_868(1_000, &plain_up(10));
        world.hear_868(2_000, &plain_up(12));
        world.run_to(5_000);
        (world.no_quorum, world.disk_stalled) = (true, disk_stalled);
        world.hear_868(5_000, &plain_up(11));
        world.run_to(5_100);
        assert_eq!(durability(&mut world, 11), expected);
    }
}

#[test]
fn an_uplink_for_which_the_buffer_has_no_room_is_never_settled() {
    let mut world = World::new("EU868");
    (world.no_quorum, world.mac.buffer) = (true, UplinkBuffer::new(0));
    world.hear_868(1_000, &plain_up(10));
    let mut states = (1_000..60_000).step_by(20).map(|millis| {
        world.run_to(millis);
        durability(&mut world, 10)
    });
    assert_eq!(states.find(|state| *state != InMemory), Some(Dropped));
}

#[test]
fn a_late_uplink_for_which_the_buffer_has_no_room_is_settled_only_by_another_try() {
    let mut world = World::new("EU868");
    world.hear_868(1_000, &plain_up(10));
    world.hear_868(2_000, &plain_up(12));
    world.run_to(5_000);
    (world.no_quorum, world.mac.buffer) = (true, UplinkBuffer::new(0));
    world.hear_868(5_000, &plain_up(11));
    world.run_to(5_100);
    assert_eq!(durability(&mut world, 11), Dropped);

    world.mac.buffer = UplinkBuffer::new(10_000);
    world.hear_868(6_000, &plain_up(11));
    world.run_to(6_050);
    assert_eq!(durability(&mut world, 11), Settled);
    assert_eq!(world.mac.buffer_stats().frames, 1);
}
