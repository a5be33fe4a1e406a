//! Tests that nothing is sent outside the band of the device's region.

use super::super::{FrameOutcome, NotSent, UplinkError, WrongPlan};
use super::joins::request;
use super::world::{GATEWAY, SECOND, World, confirmed_up};
use crate::fixtures::{DEV_EUI, lora};
use crate::transition::ItemState;

const REPORT: WrongPlan =
    WrongPlan { gateway: GATEWAY, frequency_hz: 904_100_000, region: "EU868" };

fn frequencies(world: &World) -> Vec<u32> {
    world.seen.sent.iter().map(|(_, one)| one.frequency_hz).collect()
}

#[test]
fn a_frame_from_another_band_is_delivered_and_not_answered() {
    // The second data rate exists in US915 alone.
    for modulation in [lora(7, 125), lora(8, 500)] {
        let mut world = World::new("EU868");
        world.enqueue(1, false, &[1]);
        world.hear(1_000, GATEWAY, 0, (904_100_000, modulation), &confirmed_up(10)).unwrap();
        world.run_to(5_000);
        assert_eq!((world.seen.accepted.len(), world.seen.sent.len()), (1, 0));
        assert_eq!(world.device().queue[0].state, ItemState::Queued);
        assert!(world.seen.outcomes.contains(&FrameOutcome::WrongPlan(REPORT)));
        assert!(world.seen.outcomes.contains(&FrameOutcome::NotSent(NotSent::OutOfBand)));
    }
}

#[test]
fn a_weaker_gateway_with_the_right_plan_decides_and_answers() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(SECOND, true);
    world.hear(1_000, GATEWAY, 90, (904_100_000, lora(7, 125)), &confirmed_up(10)).unwrap();
    world.hear(1_010, SECOND, -50, (868_300_000, lora(7, 125)), &confirmed_up(10)).unwrap();
    world.acks.extend([Some(lorawan::TxStatus::TooLate); 2]);
    world.run_to(5_000);
    assert_eq!(world.seen.accepted[0].frequency_hz, 868_300_000);
    assert_eq!(frequencies(&world), [868_300_000, 869_525_000]);
    assert!(world.seen.sent.iter().all(|(_, one)| one.gateway == SECOND));
}

#[test]
fn a_join_from_another_band_uses_up_nothing() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(SECOND, true);
    let refused = world.hear(1_000, GATEWAY, 0, (904_100_000, lora(7, 125)), &request(1));
    assert_eq!(refused, Err(UplinkError::JoinOutOfBand { dev_eui: DEV_EUI, report: REPORT }));
    world.hear(1_010, SECOND, 0, (868_100_000, lora(7, 125)), &request(1)).unwrap();
    world.run_to(9_000);
    assert_eq!(frequencies(&world), [868_100_000]);
}

#[test]
fn no_window_lies_outside_the_band_or_between_its_sub_bands() {
    for (uplink_hz, rx2_hz, expected) in [
        (868_100_000, 923_300_000, vec![868_100_000]),
        (868_650_000, 869_525_000, vec![869_525_000]),
        (869_990_000, 863_000_000, vec![]),
    ] {
        let mut world = World::new("EU868");
        world.device().session.as_mut().unwrap().rx2_frequency_hz = rx2_hz;
        world.acks.extend([Some(lorawan::TxStatus::TooLate); 2]);
        world.hear(1_000, GATEWAY, 0, (uplink_hz, lora(7, 125)), &confirmed_up(10)).unwrap();
        world.run_to(5_000);
        assert_eq!((world.seen.accepted.len(), frequencies(&world)), (1, expected));
    }
}
