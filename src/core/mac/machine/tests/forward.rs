//! Tests the forwarding of frames from the node that receives them to the node responsible for the
//! device. The tests cover both roles: the node that forwards a frame, and the node that the frame
//! is forwarded to.

use clock::{Duration, Instant};
use lorawan::Uplink;

use super::super::FrameOutcome;
use super::world::{GATEWAY, World, confirmed_up, plain_up};
use crate::Arrival;
use crate::fixtures::{DEV_EUI, OWNER};
use crate::{AcceptUplink, NodeId, SessionEpoch, UplinkReply};

const OTHER: NodeId = NodeId(2);

/// Returns a test fixture in which the node under test forwards every frame to a peer.
fn forwarding() -> World {
    let mut world = World::new("EU868");
    world.state.owner = Some(OTHER);
    world.state.within_reach.insert(OTHER);
    world
}

/// Simulates another node proposing the uplink and the cluster accepting that proposal. Returns the
/// accepted proposal.
fn as_other(world: &mut World, f_cnt: u32) -> AcceptUplink {
    let mut probe = World::new("EU868");
    probe.hear_868(1_000, &confirmed_up(f_cnt));
    probe.run_to(1_250);
    let accept = AcceptUplink { owner: OTHER, ..probe.seen.accepts[0].clone() };
    let now = world.now().wall;
    let UplinkReply::Accepted { session_epoch, .. } = world.apply_uplink(&accept, now) else {
        panic!("the log accepts it")
    };
    assert_eq!(session_epoch, accept.session_epoch);
    accept
}

/// Returns a test fixture in which this node has received an uplink, but another node is
/// responsible for the device. The cluster accepts the other node's proposal 250 ms after the
/// uplink arrives.
fn committed_by_the_owner() -> World {
    let mut world = forwarding();
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(1_250);
    let accept = as_other(&mut world, 10);
    let (now, epoch) = (world.now(), accept.session_epoch);
    world.mac.handle_accepted_elsewhere(now, &world.state, &accept, epoch);
    world
}

fn lose(world: &mut World) {
    world.state.within_reach.clear();
    world.mac.handle_node_lost(world.now(), &world.state, OTHER);
    world.drain();
}

#[test]
fn every_reception_goes_to_the_owner_and_nothing_to_the_log() {
    let mut world = forwarding();
    let frame = confirmed_up(10);
    world.hear_868(1_000, &frame);
    world.hear_868(1_050, &frame);
    world.run_to(2_100);
    let [(to, first), (_, second)] = &world.seen.forwarded[..] else { panic!("two hearings") };
    assert_eq!((*to, &first.phy_payload), (OTHER, &frame));
    assert_eq!(second.received_at, Instant::from_millis(1_050));
    assert!(world.seen.accepts.is_empty() && world.seen.sent.is_empty());
}

#[test]
fn an_owner_that_falls_silent_before_the_log_has_the_frame_is_stood_in_for() {
    let mut world = forwarding();
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(1_050);
    lose(&mut world);
    world.run_to(5_000);
    assert_eq!(world.seen.accepts.len(), 1);
    assert_eq!(world.downlinks().len(), 1);
    assert_eq!(world.downlinks()[0].0, 1_300, "in RX1, as if this node had been the home");
}

#[test]
fn an_owner_that_says_nothing_for_long_is_stood_in_for() {
    let mut world = forwarding();
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(2_199);
    assert!(world.seen.accepts.is_empty());
    world.run_to(5_000);
    assert_eq!(world.seen.accepts.len(), 1);
    assert_eq!(world.downlinks().len(), 1, "in RX2");
}

#[test]
fn what_the_owner_has_committed_is_left_to_it() {
    let mut world = committed_by_the_owner();
    world.drain();
    world.run_to(6_000);
    assert!(world.seen.accepts.is_empty() && world.seen.sent.is_empty());
    assert_eq!(world.mac.frames_in_progress(), 0);
}

#[test]
fn an_owner_that_dies_between_commit_and_answer_is_answered_for() {
    let mut world = committed_by_the_owner();
    world.run_to(1_400);
    lose(&mut world);
    world.run_to(6_000);
    assert!(world.seen.accepts.is_empty(), "it is accepted");
    let [(_, response)] = &world.seen.sent[..] else { panic!("one answer") };
    assert_eq!(response.gateway, GATEWAY);
    let reserved = world.session().n_f_cnt_down.range.unwrap();
    assert_eq!(reserved.owner, OWNER, "under a number of its own");
}

#[test]
fn an_item_waits_if_the_lost_owner_may_have_answered() {
    for (lost_at, has_item) in [(1_260, true), (1_400, false)] {
        let mut world = committed_by_the_owner();
        world.run_to(lost_at);
        world.enqueue(1, false, b"open");
        lose(&mut world);
        world.run_to(6_000);
        let [(_, response)] = &world.seen.sent[..] else { panic!("one answer") };
        let Ok(lorawan::Frame::Data(frame)) = lorawan::Frame::parse(&response.phy_payload) else {
            panic!("{response:?}")
        };
        assert_eq!((frame.f_port.is_some(), frame.fctrl.f_pending), (has_item, !has_item));
    }
}

#[test]
fn two_owners_at_once_are_one_commit_and_one_answer() {
    let mut world = World::new("EU868");
    world.state.within_reach.insert(OTHER);
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(1_100);
    as_other(&mut world, 10);
    world.run_to(6_000);
    assert_eq!(world.seen.accepts.len(), 1, "it asks, and is told that the other was first");
    assert_eq!(world.seen.forwarded.len(), 1, "the winner hears what it has heard");
    assert!(world.seen.sent.is_empty());
}

#[test]
fn the_loser_answers_when_the_winner_is_out_of_reach() {
    let mut world = World::new("EU868");
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(1_100);
    as_other(&mut world, 10);
    world.run_to(6_000);
    assert_eq!(world.seen.sent.len(), 1);
    let outcomes: Vec<_> = world.seen.traces.iter().map(|trace| &trace.outcome).collect();
    let copy = FrameOutcome::Repeated { f_cnt: 10, responded: true };
    assert_eq!(outcomes, [&copy], "only the winner records it as accepted");
}

#[test]
fn a_winner_out_of_reach_keeps_rx1_and_the_item() {
    for learned_at in [1_100, 1_400] {
        let mut world = World::new("EU868");
        world.no_quorum = true;
        world.hear_868(1_000, &confirmed_up(10));
        world.run_to(1_100);
        as_other(&mut world, 10);
        world.enqueue(1, false, b"open");
        world.run_to(learned_at);
        world.restore_quorum();
        world.run_to(6_000);
        let [(_, response)] = &world.seen.sent[..] else { panic!("one answer") };
        let Ok(lorawan::Frame::Data(frame)) = lorawan::Frame::parse(&response.phy_payload) else {
            panic!("{response:?}")
        };
        assert_eq!((frame.f_port, frame.fctrl.f_pending), (None, true));
        assert_eq!(response.frequency_hz, 869_525_000, "RX2");
    }
}

#[test]
fn what_is_forwarded_is_proposed_here_and_says_who_heard_it() {
    let mut world = World::new("EU868");
    world.state.owner = Some(OTHER);
    world.state.within_reach.insert(OTHER);
    let rx = {
        let mut probe = forwarding();
        probe.hear_868(0, &plain_up(10));
        probe.seen.forwarded[0].1.clone()
    };
    world.run_to(1_000);
    let rx = Uplink { received_at: world.now().instant, ..rx };
    world.mac.handle_uplink(world.now(), &world.state, &rx, Arrival::Forwarded(OTHER)).unwrap();
    world.run_to(3_000);
    let [accept] = &world.seen.accepts[..] else { panic!("one question") };
    assert_eq!((accept.owner, accept.received_by), (OWNER, Some(OTHER)));
    assert!(matches!(world.seen.outcomes[..], [FrameOutcome::Accepted { .. }]));
}

#[test]
fn a_node_that_is_taken_for_the_owner_is_one() {
    let mut world = forwarding();
    world.hear_868(1_000, &confirmed_up(10));
    let (_, rx) = world.seen.forwarded[0].clone();
    let rx =
        Uplink { received_at: rx.received_at + Duration::from_millis(20), tmst: Some(7), ..rx };
    world.mac.handle_uplink(world.now(), &world.state, &rx, Arrival::Forwarded(OTHER)).unwrap();
    world.run_to(6_000);
    let [accept] = &world.seen.accepts[..] else { panic!("one question") };
    assert_eq!((accept.receptions.len(), accept.received_by), (2, None));
    assert_eq!(accept.session_epoch, SessionEpoch(1));
    assert_eq!(accept.dev_eui, DEV_EUI);
}

#[test]
fn a_node_is_busy_until_each_frame_has_its_answer() {
    let is_busy = |world: &World| world.mac.is_busy(world.now().instant);
    let mut world = World::new("EU868");
    assert!(!is_busy(&world));
    world.hear_868(1_000, &confirmed_up(10));
    for (millis, expected) in [(1_100, true), (1_290, true), (1_400, false)] {
        world.run_to(millis);
        assert_eq!(is_busy(&world), expected, "{millis}");
    }
    assert_eq!(world.downlinks().len(), 1);
    // Now another node is responsible for the device. The other node might need this node's gateway
    // to send its response. The test therefore expects `is_busy` to stay true while that response
    // can still arrive.
    let mut world = committed_by_the_owner();
    for (millis, expected) in [(1_400, true), (1_700, false)] {
        world.run_to(millis);
        assert_eq!(is_busy(&world), expected, "{millis}");
    }
}
