//! Tests for the choice of window, gateway and content when air time is short.

use clock::Duration;
use lorawan::{Downlink, DownlinkTiming, EU868, GatewayEui, TxStatus};

use super::super::{Effect, FrameOutcome, LogLevel, NotSent};
use super::world::{GATEWAY, SECOND, World, confirmed_up, plain_up};
use crate::fixtures::lora;
use crate::transition::ItemState;

const RX1_HZ: u32 = 868_100_000;
const RX2_HZ: u32 = 869_525_000;

fn limited() -> World {
    let mut world = World::new("EU868");
    world.state.keeps_duty_cycle = true;
    world
}

/// Books short frames until the gateway has used `percent` of a sub-band.
fn use_up(world: &mut World, gateway: GatewayEui, frequency_hz: u32, percent: u32) {
    let (now, sub_band) = (world.now().instant, EU868.duty_cycle(frequency_hz).unwrap());
    let downlink = Downlink {
        downlink_id: 0,
        gateway,
        phy_payload: vec![0; 12].into(),
        timing: DownlinkTiming::Immediately,
        frequency_hz,
        modulation: lora(7, 125),
        eirp_dbm: 14,
        rf_chain: 0,
        antenna: 0,
        dev_addr: None,
        context: [].as_slice().into(),
        uplink_at: None,
        duty_cycle: Some(sub_band),
        second_window: None,
    };
    let is_full = |one: &crate::AirtimeUse| {
        one.sub_band == sub_band && one.used >= sub_band.allowed() * percent / 100
    };
    while !world.mac.airtime_used(now, gateway).iter().any(is_full) {
        assert!(world.mac.book_airtime(now, &downlink));
        world.drain();
    }
}

/// The gateway, frequency and length of each downlink.
fn sent(world: &World) -> Vec<(GatewayEui, u32, usize)> {
    let all = world.seen.sent.iter();
    all.map(|(_, one)| (one.gateway, one.frequency_hz, one.phy_payload.len())).collect()
}

#[test]
fn an_answer_moves_to_rx2_then_to_another_gateway_and_is_then_told_as_not_sent() {
    let mut world = limited();
    world.state.gateways.insert(SECOND, true);
    let steps = [(GATEWAY, RX1_HZ), (GATEWAY, RX2_HZ), (SECOND, RX1_HZ), (SECOND, RX2_HZ)];
    for (f_cnt, (gateway, frequency_hz)) in (10..).zip(steps) {
        use_up(&mut world, gateway, frequency_hz, 90);
        let (at, channel) = (u64::from(f_cnt) * 10_000, (RX1_HZ, lora(12, 125)));
        world.hear(at, GATEWAY, 50, channel, &confirmed_up(f_cnt)).unwrap();
        world.hear(at, SECOND, 0, channel, &confirmed_up(f_cnt)).unwrap();
        world.run_to(at + 5_000);
    }
    assert_eq!(sent(&world), [(GATEWAY, RX2_HZ, 12), (SECOND, RX1_HZ, 12), (SECOND, RX2_HZ, 12)]);
    assert_eq!(world.seen.outcomes.last(), Some(&FrameOutcome::NotSent(NotSent::DutyCycle)));
    assert_eq!(world.seen.accepted.len(), 4);
}

#[test]
fn a_queue_item_waits_and_is_told_while_acknowledgements_still_go() {
    let mut world = limited();
    use_up(&mut world, GATEWAY, RX1_HZ, 90);
    use_up(&mut world, GATEWAY, RX2_HZ, 75);
    world.enqueue(1, false, b"on");
    world.hear_868(1_000, &plain_up(10));
    world.run_to(5_000);
    assert_eq!((sent(&world), world.device().queue[0].state), (vec![], ItemState::Queued));
    let [told] = &world.seen.logs[..] else { panic!("{:?}", world.seen.logs) };
    assert!(told.level == LogLevel::Warning && told.description.contains("duty cycle"));
    world.hear_868(10_000, &confirmed_up(11));
    world.run_to(15_000);
    assert_eq!(sent(&world), [(GATEWAY, RX2_HZ, 15)], "the item goes along with the ACK");
}

#[test]
fn an_item_that_is_too_long_for_what_is_left_makes_way_for_the_acknowledgement() {
    let mut world = limited();
    use_up(&mut world, GATEWAY, RX1_HZ, 85);
    use_up(&mut world, GATEWAY, RX2_HZ, 90);
    world.enqueue(1, false, &[0; 51]);
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(5_000);
    assert_eq!(sent(&world), [(GATEWAY, RX1_HZ, 12)]);
    assert_eq!(world.seen.sent[0].1.phy_payload[5] & 0x30, 0x20, "ACK without FPending");
    assert_eq!(world.device().queue[0].state, ItemState::Queued);
}

#[test]
fn an_item_for_which_another_node_has_no_air_time_is_reported_for_the_queue() {
    let mut world = World::new("EU868");
    world.acks.extend([Some(TxStatus::DutyCycleOverflow); 2]);
    world.enqueue(1, false, b"on");
    world.hear_868(1_000, &plain_up(10));
    world.run_to(5_000);
    assert_eq!(world.seen.records[0].requeue_for, Some(10));
}

#[test]
fn a_bare_acknowledgement_takes_rx2_if_rx1_is_refused_and_the_item_is_too_long_for_rx2() {
    let mut world = World::new("EU868");
    world.acks.extend([Some(TxStatus::CollisionPacket); 2]);
    world.enqueue(1, false, &[0; 100]);
    world.hear(1_000, GATEWAY, 50, (RX1_HZ, lora(7, 125)), &confirmed_up(10)).unwrap();
    world.run_to(5_000);
    assert_eq!(
        sent(&world),
        [(GATEWAY, RX1_HZ, 113), (GATEWAY, RX1_HZ, 12), (GATEWAY, RX2_HZ, 12)]
    );
}

#[test]
fn the_accounts_are_written_anew_after_a_step_of_the_wall_clock() {
    let mut world = limited();
    use_up(&mut world, GATEWAY, RX1_HZ, 50);
    let writes = [0, 59, 72_000, 72_000].map(|ahead_s| {
        let mut now = world.now();
        now.wall = now.wall.saturating_add(Duration::from_secs(ahead_s));
        world.mac.handle_timeout(now, &world.state);
        let effects = core::iter::from_fn(|| world.mac.poll_effect());
        effects.filter(|effect| matches!(effect, Effect::PersistAirtime(_))).count()
    });
    assert_eq!(writes, [0, 0, 1, 0]);
}
