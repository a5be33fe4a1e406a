//! Tests the answers to frames that have come through the Gateway Mesh.

use bytes::Bytes;
use clock::Duration;
use lorawan::{DownlinkMacCommand, Frame, MacCommand as _, RxExtras, Uplink};

use super::super::LinkView;
use super::world::{GATEWAY, World, confirmed_up};
use crate::Arrival;
use crate::fixtures::lora;
use crate::transition::note_gateways;

const RX1_HZ: u32 = 868_100_000;
const RX2_HZ: u32 = 869_525_000;

fn with_border_gateway() -> World {
    let mut world = World::new("EU868");
    let round_trip = Duration::from_millis(10);
    world.state.link = Some(LinkView { round_trip, acks_on_air: false, takes_both_windows: true });
    world
}

/// The context of the report is its number of hops, which is 0 for a direct one.
fn hear(world: &mut World, millis: u64, (hops, snr_ddb): (u8, i16), f_cnt: u32) {
    world.run_to(millis);
    let metadata = [("relay_id".into(), "aabbccdd".into()), ("hop_count".into(), hops.to_string())];
    let extras = RxExtras { metadata: metadata.into(), ..RxExtras::default() };
    let rx = Uplink {
        context: Bytes::from(vec![hops]),
        extras: extras.boxed().filter(|_| hops > 0),
        ..world.report(GATEWAY, snr_ddb, (RX1_HZ, lora(7, 125)), &confirmed_up(f_cnt))
    };
    world.mac.handle_uplink(world.now(), &world.state, &rx, Arrival::Live).unwrap();
    world.drain();
}

/// Returns the hops and the frequency of each answer.
fn answers(mut world: World) -> Vec<(u8, u32)> {
    world.run_to(9_000);
    world.seen.sent.iter().map(|(_, one)| (one.context[0], one.frequency_hz)).collect()
}

#[test]
fn a_window_that_the_mesh_cannot_meet_is_left_out() {
    for (hops, frequency_hz) in [(1, RX1_HZ), (2, RX2_HZ), (4, RX2_HZ)] {
        let mut world = with_border_gateway();
        hear(&mut world, 1_000, (hops, 50), 10);
        assert_eq!(answers(world), [(hops, frequency_hz)]);
    }
}

#[test]
fn the_border_gateway_answers_itself_if_it_hears_the_device_well() {
    for (direct_snr_ddb, hops) in [(20, 0), (-70, 1)] {
        let mut world = with_border_gateway();
        hear(&mut world, 1_000, (0, direct_snr_ddb), 10);
        hear(&mut world, 1_150, (1, 90), 10);
        assert_eq!(answers(world), [(hops, RX1_HZ)]);
    }
}

#[test]
fn a_copy_that_the_mesh_brings_late_is_no_retransmission() {
    let mut world = with_border_gateway();
    hear(&mut world, 1_000, (0, 50), 10);
    hear(&mut world, 2_100, (3, 50), 10);
    assert_eq!(answers(world), [(0, RX1_HZ)]);
}

#[test]
fn a_device_is_asked_for_a_longer_delay_also_after_it_was_heard_directly_again() {
    let mut world = with_border_gateway();
    for (millis, hops, f_cnt) in [(1_000, 1, 10), (11_000, 0, 11)] {
        hear(&mut world, millis, (hops, 50), f_cnt);
        world.run_to(millis + 5_000);
        let uplink = world.seen.accepted.last().unwrap().clone();
        let device = world.device();
        note_gateways(device.session.as_mut().unwrap(), &device.profile, &uplink);
        assert_eq!(world.session().is_behind_mesh(), hops > 0);
    }
    hear(&mut world, 21_000, (0, 50), 12);
    world.run_to(25_000);
    let bytes = &world.seen.sent.last().unwrap().1.phy_payload;
    let Ok(Frame::Data(frame)) = Frame::parse(bytes) else { panic!("{bytes:02x?}") };
    let commands: Vec<_> = DownlinkMacCommand::walk(frame.f_opts).map(Result::unwrap).collect();
    assert!(commands.contains(&DownlinkMacCommand::RxTimingSetupReq { delay: 2 }), "{commands:?}");
}
