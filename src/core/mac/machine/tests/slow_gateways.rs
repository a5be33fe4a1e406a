//! Tests for gateways that are busy, or whose copies or acknowledgements come late.

use clock::Duration;
use lorawan::TxStatus;

use super::super::answer::downlink::class_c_window;
use super::super::schedule::airtime::Priority;
use super::super::send::candidates::Candidate;
use super::super::send::class_b_c::SEND_WITHIN;
use super::super::send::outgoing::Outgoing;
use super::super::{LinkView, LogEvent};
use super::world::{GATEWAY, SECOND, World, confirmed_up};
use crate::fixtures::lora;

const RX1_HZ: u32 = 868_100_000;
const RX2_HZ: u32 = 869_525_000;

fn frequencies(world: &World) -> Vec<u32> {
    world.seen.sent.iter().map(|(_, one)| one.frequency_hz).collect()
}

#[test]
fn only_the_first_answer_over_a_cellular_link_goes_out_in_both_windows() {
    let mut world = World::new("EU868");
    world.ack_after = Duration::from_millis(400);
    for f_cnt in 1..=3 {
        world.hear_868(u64::from(f_cnt) * 10_000, &confirmed_up(10 + f_cnt));
    }
    world.run_to(40_000);
    assert_eq!(frequencies(&world), [RX1_HZ, RX2_HZ, RX1_HZ, RX1_HZ]);
}

#[test]
fn an_acknowledgement_is_tried_though_the_round_trip_seems_too_long() {
    let mut world = World::new("EU868");
    let round_trip = Duration::from_secs(3);
    world.state.link = Some(LinkView { round_trip, acks_on_air: false, takes_both_windows: true });
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(5_000);
    assert_eq!(frequencies(&world), [RX1_HZ]);
}

#[test]
fn a_frame_without_a_path_is_answered_through_a_copy_that_comes_late() {
    let mut world = World::new("EU868");
    world.state.gateways.extend([(GATEWAY, false), (SECOND, true)]);
    world.hear_868(1_000, &confirmed_up(10));
    world.hear(1_350, SECOND, 0, (RX1_HZ, lora(12, 125)), &confirmed_up(10)).unwrap();
    world.run_to(5_000);
    let gateways: Vec<_> = world.seen.sent.iter().map(|(_, one)| one.gateway).collect();
    assert_eq!(gateways, [SECOND]);
}

#[test]
fn a_late_copy_of_a_retransmission_gets_no_answer() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(SECOND, true);
    world.hear_868(1_000, &confirmed_up(10));
    world.hear_868(6_000, &confirmed_up(10));
    world.hear(7_500, SECOND, 0, (RX1_HZ, lora(12, 125)), &confirmed_up(10)).unwrap();
    world.run_to(12_000);
    assert_eq!(frequencies(&world), [RX1_HZ, RX1_HZ]);
}

#[test]
fn an_item_returns_to_its_queue_if_it_is_sure_that_both_windows_were_refused() {
    let round_trip = Duration::from_millis(20);
    let connection = Some(LinkView { round_trip, acks_on_air: false, takes_both_windows: false });
    for (status, link, returns) in [
        (TxStatus::QueueFull, None, true),
        (TxStatus::TooLate, None, true),
        (TxStatus::CollisionBeacon, None, true),
        (TxStatus::CollisionPacket, connection, true),
        (TxStatus::CollisionPacket, None, false),
        (TxStatus::TxFreq, None, false),
    ] {
        let mut world = World::new("EU868");
        world.state.link = link;
        world.acks.extend([Some(status); 2]);
        world.enqueue(1, false, &[1]);
        world.hear_868(1_000, &confirmed_up(10));
        world.run_to(5_000);
        assert_eq!(world.seen.records[0].requeue_for.is_some(), returns, "{status:?}");
        let waits = |log: &LogEvent| log.description.starts_with("a queued downlink waits");
        assert_eq!(world.seen.logs.iter().any(waits), returns, "{status:?}");
    }
}

#[test]
fn an_item_that_is_reported_as_refused_is_not_sent_with_a_retransmission() {
    let mut world = World::new("EU868");
    world.acks.extend([Some(TxStatus::CollisionPacket); 2]);
    world.enqueue(1, false, &[1]);
    world.hear_868(1_000, &confirmed_up(10));
    world.hear_868(6_000, &confirmed_up(10));
    world.run_to(10_000);
    let lens: Vec<_> = world.seen.sent.iter().map(|(_, one)| one.phy_payload.len()).collect();
    assert_eq!(lens, [14, 14, 12]);
}

#[test]
fn a_bare_answer_takes_rx2_after_silence_if_the_item_fits_only_rx1() {
    for (len, lens) in [(100, [113, 12]), (1, [14, 14])] {
        let mut world = World::new("EU868");
        world.acks.push_back(None);
        world.enqueue(1, false, &vec![1; len]);
        world.hear(1_000, GATEWAY, 50, (RX1_HZ, lora(7, 125)), &confirmed_up(10)).unwrap();
        world.run_to(5_000);
        assert_eq!(frequencies(&world), [RX1_HZ, RX2_HZ]);
        let sent: Vec<_> = world.seen.sent.iter().map(|(_, one)| one.phy_payload.len()).collect();
        assert_eq!(sent, lens);
    }
}

#[test]
fn an_answer_with_an_item_is_repeated_though_the_round_trip_seems_too_long() {
    let mut world = World::new("EU868");
    world.enqueue(1, false, &[1]);
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(5_000);
    let round_trip = Duration::from_secs(3);
    world.state.link = Some(LinkView { round_trip, acks_on_air: false, takes_both_windows: true });
    world.hear_868(6_000, &confirmed_up(10));
    world.run_to(10_000);
    let [(_, first), (_, second)] = &world.seen.sent[..] else { panic!("not two answers") };
    assert_eq!(first.phy_payload, second.phy_payload);
}

#[test]
fn a_late_copy_of_a_retransmission_gets_no_answer_after_a_restart_either() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(SECOND, true);
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(5_000);
    world.restart(true, 8);
    world.hear_868(6_000, &confirmed_up(10));
    world.hear(7_500, SECOND, 0, (RX1_HZ, lora(12, 125)), &confirmed_up(10)).unwrap();
    world.run_to(12_000);
    assert_eq!(frequencies(&world), [RX1_HZ, RX1_HZ]);
}

#[test]
fn a_class_c_frame_goes_to_the_next_gateway_after_a_silent_station() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(SECOND, true);
    let round_trip = Duration::from_millis(20);
    world.state.link = Some(LinkView { round_trip, acks_on_air: true, takes_both_windows: true });
    world.acks.push_back(None);
    let (now, profile) = (world.now(), world.device().profile.clone());
    let window = class_c_window(profile.region_table().unwrap(), world.session(), &profile);
    let (window, latest) = ((window.unwrap(), None), now.instant + SEND_WITHIN);
    let candidates =
        [GATEWAY, SECOND].map(|it| Candidate::class_b_c(&world.state, it, window, latest));
    let frame = Outgoing {
        carrier: None,
        dev_eui: *world.state.devices.keys().next().unwrap(),
        dev_addr: None,
        bytes: vec![0; 14].into(),
        counter: None,
        priority: Priority::Item,
        candidates: candidates.into(),
    };
    world.mac.send(now, frame);
    world.drain();
    world.run_to(5_000);
    let gateways: Vec<_> = world.seen.sent.iter().map(|(_, one)| one.gateway).collect();
    assert_eq!(gateways, [GATEWAY, SECOND]);
}
