//! Tests joins whose root keys are at a join server.

use backend_interfaces::JoinAns;
use bytes::Bytes;
use lorawan::{JoinNonce, Key};

use super::super::{FrameOutcome, JoinServerFailure};
use super::joins::request;
use super::world::{GATEWAY, SECOND, World};
use crate::fixtures::lora;
use crate::{NodeId, UplinkError};

const OTHER: NodeId = NodeId(2);

fn world() -> World {
    let mut world = World::new("EU868");
    world.state.has_join_server = true;
    world.state.gateways.insert(SECOND, true);
    (world.device().root, world.device().next_join_nonce) = (None, JoinNonce(0));
    world.device().profile.extra_channels_hz = vec![867_100_000];
    set_quorum(&mut world, true);
    world
}

fn set_quorum(world: &mut World, available: bool) {
    world.mac.handle_quorum(world.now(), available);
}

fn hear(world: &mut World, millis: u64, frame: &Bytes) {
    world.hear(millis, GATEWAY, 0, (868_100_000, lora(7, 125)), frame).unwrap();
}

/// Answers a call with a join-accept of this length. Returns whether the answer was awaited.
fn agree(world: &mut World, millis: u64, call: usize, len: usize) -> bool {
    world.run_to(millis);
    let key = Key::from_bytes([1; 16]);
    let network_keys = [key.clone(), key.clone(), key.clone()];
    let answer = JoinAns { phy_payload: vec![0x20; len], network_keys, app_s_key: Ok(key) };
    let request = world.seen.asked[call].0;
    let is_awaited = world.mac.handle_join_answer(world.now(), &world.state, request, Ok(answer));
    world.drain();
    is_awaited
}

fn failures(world: &World) -> Vec<&'static str> {
    let reason = |outcome: &FrameOutcome| {
        let FrameOutcome::Refused(UplinkError::JoinServer { failure, .. }) = outcome else {
            return None;
        };
        Some(failure.reason())
    };
    world.seen.outcomes.iter().filter_map(reason).collect()
}

#[test]
fn the_join_accept_of_the_join_server_is_sent_once_after_its_commit() {
    let mut world = world();
    hear(&mut world, 1_000, &request(1));
    world.run_to(4_000);
    assert!(world.seen.joins.is_empty(), "nothing unchecked reaches the log");
    assert!(agree(&mut world, 4_000, 0, 33));
    assert!(!agree(&mut world, 4_100, 0, 33), "a second answer");
    let ([(_, asked)], [join]) = (&world.seen.asked[..], &world.seen.joins[..]) else { panic!() };
    assert_eq!((asked.dev_addr, &asked.phy_payload[..]), (join.dev_addr, &request(1)[..]));
    assert_eq!(join.extra_channels_hz, [867_100_000]);
    assert_eq!(world.downlinks(), [(4_000, GATEWAY, "20".repeat(33))]);
}

#[test]
fn a_join_accept_without_the_cf_list_gives_the_session_no_channels() {
    let mut world = world();
    hear(&mut world, 1_000, &request(1));
    agree(&mut world, 1_300, 0, 17);
    assert!(world.seen.asked[0].1.cf_list.is_some());
    assert!(world.seen.joins[0].extra_channels_hz.is_empty());
}

#[test]
fn an_answer_after_the_windows_makes_no_session_and_a_late_copy_no_call() {
    let mut world = world();
    hear(&mut world, 1_000, &request(1));
    assert!(!agree(&mut world, 6_900, 0, 33));
    world.hear(20_000, SECOND, 0, (868_100_000, lora(7, 125)), &request(1)).unwrap();
    world.run_to(30_000);
    assert_eq!((world.seen.asked.len(), world.seen.joins.len()), (1, 0));
    assert_eq!(failures(&world), ["join_server_unanswered"]);
}

#[test]
fn a_forged_request_does_not_hide_the_real_one_with_its_nonce() {
    let mut world = world();
    let mut forged = request(1).to_vec();
    forged[22] ^= 1;
    hear(&mut world, 1_000, &forged.into());
    hear(&mut world, 1_050, &request(1));
    world.run_to(1_300);
    let refusal = Err(JoinServerFailure::DeviceLimit);
    world.mac.handle_join_answer(world.now(), &world.state, world.seen.asked[0].0, refusal);
    assert!(agree(&mut world, 1_400, 1, 33));
    assert_eq!(world.seen.asked[1].1.phy_payload, request(1));
    assert_eq!(world.downlinks().len(), 1);
}

#[test]
fn a_node_asks_only_with_a_quorum_and_waits_out_an_election() {
    let mut world = world();
    set_quorum(&mut world, false);
    hear(&mut world, 1_000, &request(1));
    hear(&mut world, 10_000, &request(2));
    world.run_to(11_500);
    assert_eq!((world.seen.asked.len(), failures(&world)), (0, vec!["join_server_no_quorum"]));
    set_quorum(&mut world, true);
    assert!(agree(&mut world, 12_000, 0, 33));
}

#[test]
fn a_forwarded_request_is_taken_back_only_from_an_owner_that_is_lost() {
    let mut world = world();
    world.state.owner = Some(OTHER);
    world.state.within_reach.insert(OTHER);
    hear(&mut world, 1_000, &request(1));
    hear(&mut world, 10_000, &request(2));
    world.run_to(12_000);
    assert!(world.seen.asked.is_empty());
    world.mac.handle_node_lost(world.now(), &world.state, OTHER);
    assert!(agree(&mut world, 12_100, 0, 33));
    assert_eq!(world.seen.asked[0].1.phy_payload, request(2));
}

#[test]
fn a_request_whose_owner_is_lost_goes_to_the_next_owner() {
    let (mut world, next) = (world(), NodeId(3));
    world.state.within_reach.extend([OTHER, next]);
    world.state.owner = Some(OTHER);
    hear(&mut world, 1_000, &request(1));
    world.state.owner = Some(next);
    world.mac.handle_node_lost(world.now(), &world.state, OTHER);
    world.run_to(12_000);
    let to: Vec<_> = world.seen.forwarded.iter().map(|(to, _)| *to).collect();
    assert_eq!((to, world.seen.asked.len()), (vec![OTHER, next], 0));
}
