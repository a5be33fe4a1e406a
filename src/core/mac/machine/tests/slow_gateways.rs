//! Tests for gateways that are busy, or whose copies or acknowledgements come late.

use clock::Duration;
use lorawan::{DevAddr, GatewayEui, TxStatus};

use super::super::answer::downlink::class_c_window;
use super::super::schedule::airtime::Priority;
use super::super::send::candidates::Candidate;
use super::super::send::class_b_c::SEND_WITHIN;
use super::super::send::multicast::TurnGateway;
use super::super::send::outgoing::Outgoing;
use super::super::{LinkView, LogEvent};
use super::world::{GATEWAY, SECOND, World, confirmed_up};
use crate::fixtures::lora;
use crate::multicast::MulticastChannel;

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

/// Sends a class C frame now, and returns the gateways that are asked within five seconds.
fn send_class_c(world: &mut World, gateways: &[GatewayEui]) -> Vec<GatewayEui> {
    let (now, profile) = (world.now(), world.device().profile.clone());
    let window = class_c_window(profile.region_table().unwrap(), world.session(), &profile);
    let (window, latest) = ((window.unwrap(), None), now.instant + SEND_WITHIN);
    let candidates =
        gateways.iter().map(|it| Candidate::class_b_c(&world.state, *it, window, latest));
    let frame = Outgoing {
        carrier: None,
        dev_eui: *world.state.devices.keys().next().unwrap(),
        dev_addr: None,
        bytes: vec![0; 14].into(),
        counter: None,
        priority: Priority::Item,
        candidates: candidates.collect(),
    };
    world.seen.sent.clear();
    world.mac.send(now, frame);
    world.run_to(world.now_micros / 1_000 + 5_000);
    world.seen.sent.iter().map(|(_, one)| one.gateway).collect()
}

#[test]
fn a_class_c_frame_goes_to_the_next_gateway_after_a_silent_station() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(SECOND, true);
    let round_trip = Duration::from_millis(20);
    world.state.link = Some(LinkView { round_trip, acks_on_air: true, takes_both_windows: true });
    world.acks.push_back(None);
    assert_eq!(send_class_c(&mut world, &[GATEWAY, SECOND]), [GATEWAY, SECOND]);
}

#[test]
fn a_class_c_frame_keeps_clear_of_the_beacon_of_a_gateway_that_was_not_heard_yet() {
    // A beacon is due 110 s after the start of a test.
    for (at_ms, is_heard, is_sent) in
        [(60_000, false, true), (108_000, false, false), (108_000, true, true)]
    {
        let mut world = World::new("EU868");
        if is_heard {
            world.hear_868(1_000, &confirmed_up(10));
        }
        world.run_to(at_ms);
        assert_eq!(!send_class_c(&mut world, &[GATEWAY]).is_empty(), is_sent, "{at_ms} {is_heard}");
    }
}

#[test]
fn the_next_item_waits_for_a_frame_that_a_second_gateway_holds_back_for_its_beacon() {
    // The station's silence ends 1.5 s later, and a beacon is due 110 s after the start of a test.
    for (at_ms, waits) in [(60_000, false), (103_500, true)] {
        let mut world = World::new("EU868");
        world.state.gateways.insert(SECOND, true);
        let round_trip = Duration::from_millis(20);
        let link = LinkView { round_trip, acks_on_air: true, takes_both_windows: true };
        world.state.link = Some(link);
        world.acks.push_back(None);
        world.run_to(at_ms);
        assert_eq!(send_class_c(&mut world, &[GATEWAY, SECOND]), [GATEWAY, SECOND]);
        world.run_to(at_ms + 9_000);
        let dev_eui = *world.state.devices.keys().next().unwrap();
        assert_eq!(world.mac.is_in_windows(world.now().instant, dev_eui), waits, "{at_ms}");
    }
}

#[test]
fn a_multicast_turn_that_a_slow_commit_has_moved_up_to_a_beacon_outlasts_it() {
    let lasts = |commit_ms: u64| {
        let mut world = World::new("EU868");
        world.run_to(104_500);
        let gateway = TurnGateway { gateway: GATEWAY, has_gps_time: true, uses_gps_time: false };
        let channel = MulticastChannel {
            region: "EU868".into(),
            dr: 5,
            frequency_hz: 0,
            ping_slot_periodicity: None,
        };
        let group = (DevAddr::default(), &channel);
        let turn = world.mac.plan_multicast(world.now(), &world.state, gateway, group, 1).unwrap();
        world.run_to(104_500 + commit_ms);
        let request = world.mac.send_multicast(world.now(), turn, &vec![0; 14].into()).unwrap();
        request.ends_at.since(world.now().instant)
    };
    assert!(lasts(10) < Duration::from_secs(3));
    assert!(lasts(1_400) > Duration::from_secs(6));
}
