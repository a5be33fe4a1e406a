//! Tests when a node may tell the sender of an uplink that a crash no longer loses it.

use super::super::UplinkError;
use super::super::buffer::uplink_buffer::UplinkBuffer;
use super::world::{GATEWAY, World, plain_up};
use crate::fixtures::lora;

#[test]
fn a_live_uplink_is_settled_by_its_commit() {
    let mut world = World::new("EU868");
    world.hear_868(1_000, &plain_up(10));
    assert!(!world.mac.is_durable(&plain_up(10)));
    world.run_to(1_300);
    assert!(world.mac.is_durable(&plain_up(10)));
}

#[test]
fn a_late_uplink_is_settled_by_its_write() {
    for disk_stalled in [true, false] {
        let mut world = World::new("EU868");
        world.hear_868(1_000, &plain_up(10));
        world.hear_868(2_000, &plain_up(12));
        world.run_to(5_000);
        (world.no_quorum, world.disk_stalled) = (true, disk_stalled);
        world.hear_868(5_000, &plain_up(11));
        world.run_to(5_100);
        assert_eq!(world.mac.is_durable(&plain_up(11)), !disk_stalled);
    }
}

#[test]
fn a_full_buffer_keeps_the_uplinks_that_were_taken_and_lets_further_ones_wait() {
    let mut world = World::new("EU868");
    (world.no_quorum, world.mac.buffer) = (true, UplinkBuffer::new(0));
    world.hear_868(1_000, &plain_up(10));
    world.hear_868(1_100, &plain_up(11));
    world.run_to(2_000);
    assert!([10, 11].iter().all(|f_cnt| world.mac.is_durable(&plain_up(*f_cnt))));
    let taken = world.hear(2_000, GATEWAY, 0, (868_100_000, lora(12, 125)), &plain_up(12));
    assert_eq!(taken, Err(UplinkError::Overloaded));

    let overflow = world.mac.take_overflow();
    assert_eq!((overflow.len(), world.mac.buffer_stats().frames), (2, 0));
    world.mac.return_overflow(world.now(), &overflow[0].frame);
    assert_eq!(world.mac.buffer_stats().frames, 1);
}

#[test]
fn a_frame_that_has_found_no_room_is_taken_as_soon_as_there_is_some() {
    let mut world = World::new("EU868");
    (world.no_quorum, world.mac.buffer) = (true, UplinkBuffer::new(0));
    world.hear_868(1_000, &plain_up(10));
    world.run_to(2_000);
    let channel = (868_100_000, lora(12, 125));
    assert_eq!(world.hear(2_000, GATEWAY, 0, channel, &plain_up(11)), Err(UplinkError::Overloaded));
    world.mac.take_overflow();
    assert!(world.mac.has_room());
    assert_eq!(world.hear(2_000, GATEWAY, 0, channel, &plain_up(11)), Ok(()));
}
