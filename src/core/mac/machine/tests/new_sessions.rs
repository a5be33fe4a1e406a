//! Uplinks that reach a node before it has applied their session.

use clock::WallTime;

use super::world::{GATEWAY, World, plain_up};
use crate::fixtures::{DEV_EUI, lora};

/// A node that has had a quorum for long refuses an uplink at 20 s, and then gets the session.
fn lagging() -> World {
    let mut world = World::new("EU868");
    world.mac.handle_quorum(world.now(), true);
    let session = world.device().session.take();
    world.hear(20_000, GATEWAY, 0, (868_100_000, lora(12, 125)), &plain_up(100)).unwrap_err();
    world.device().session = session;
    world
}

#[test]
fn an_uplink_is_accepted_late_if_its_session_existed_when_it_came() {
    for (age_ms, accepted) in [(60, 1), (40, 0)] {
        let mut world = lagging();
        world.run_to(20_050);
        let (now, sessions) = (world.now(), [(DEV_EUI, world.session().epoch)].into_iter());
        let since = WallTime::from_unix_micros(now.wall.unix_micros() - age_ms * 1_000);
        world.mac.handle_new_sessions(now, &world.state, sessions, since);
        world.drain();
        world.run_to(40_000);
        assert_eq!(world.seen.accepted.len(), accepted);
    }
}

#[test]
fn an_uplink_from_before_the_node_noticed_a_partition_outlasts_it() {
    let mut world = lagging();
    for (millis, has_quorum) in [(23_000, false), (90_000, true)] {
        world.run_to(millis);
        world.mac.handle_quorum(world.now(), has_quorum);
    }
    world.run_to(110_000);
    assert_eq!(world.seen.accepted.len(), 1);
}

#[test]
fn each_uplink_that_is_evicted_before_its_session_comes_is_counted() {
    for (has_quorum, in_lane, room) in
        [(false, false, 1_024), (true, false, 1_024), (true, true, 16_384)]
    {
        let mut world = World::new("EU868");
        world.mac.handle_quorum(world.now(), has_quorum);
        world.device().session = None;
        world.state.peers_have_lanes = in_lane;
        for f_cnt in 0..room + 3_u32 {
            let (millis, frame) = (20_000 + u64::from(f_cnt) * 9, plain_up(f_cnt));
            world.hear(millis, GATEWAY, 0, (868_100_000, lora(12, 125)), &frame).unwrap_err();
        }
        assert_eq!(world.mac.take_evicted_unverified(), 3);
        assert_eq!(world.mac.take_evicted_unverified(), 0);
        assert_eq!(world.seen.waiting.len(), if has_quorum { 0 } else { 1_024 });
    }
}

#[test]
fn an_uplink_of_the_other_side_outlasts_a_restart_and_is_accepted_once() {
    for in_lane in [false, true] {
        let mut before = World::new("EU868");
        before.mac.handle_quorum(before.now(), in_lane);
        before.device().session = None;
        (before.state.peers_have_lanes, before.state.misses_member) = (in_lane, true);
        before.hear(20_000, GATEWAY, 0, (868_100_000, lora(12, 125)), &plain_up(100)).unwrap_err();
        before.run_to(21_000);

        let mut world = World::new("EU868");
        world.run_to(60_000);
        world.seen.waiting = before.seen.waiting.clone();
        before.seen.waiting.into_iter().for_each(|uplink| world.mac.restore_waiting(uplink));
        let (now, epoch) = (world.now(), world.session().epoch);
        world.mac.handle_quorum(now, true);
        world.mac.handle_joined(now, &world.state, (DEV_EUI, epoch));
        world.run_to(80_000);
        assert_eq!((world.seen.accepted.len(), world.seen.waiting.len()), (1, 0));
    }
}
