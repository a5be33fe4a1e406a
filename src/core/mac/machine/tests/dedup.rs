//! Tests which copy of a frame decides, copies that are seconds late, and the cost of bad frames.

use bytes::Bytes;
use lorawan::{DevEui, GatewayEui, Uplink};

use super::super::flows::BATCH_FROM;
use super::super::{FrameOutcome, UplinkError};
use super::joins::request;
use super::missing_metadata::reception;
use super::world::{GATEWAY, SECOND, World, confirmed_up, plain_up};
use crate::Arrival;
use crate::fixtures::{DEV_ADDR, DEV_EUI, lora};
use crate::{NodeId, RECEPTIONS_MAX, SessionEpoch};

/// A fixture with two gateways, one second after its start.
pub(super) fn world() -> World {
    let mut world = World::new("EU868");
    world.state.gateways.insert(SECOND, true);
    world.run_to(1_000);
    world
}

/// A copy of a confirmed uplink at SF7.
fn copy(world: &World, gateway: GatewayEui, frequency_hz: u32, rssi_dbm: i16) -> Uplink {
    let (modulation, rssi_dbm, snr_ddb) = (lora(7, 125), Some(rssi_dbm), Some(90));
    Uplink { frequency_hz, modulation, rssi_dbm, snr_ddb, ..reception(world, gateway) }
}

fn hear(world: &mut World, rx: Uplink) {
    world.mac.handle_uplink(world.now(), &world.state, &rx, Arrival::Live).unwrap();
    world.drain();
}

fn hear_second(world: &mut World, millis: u64, frame: &Bytes) -> Result<(), &'static str> {
    let received = world.hear(millis, SECOND, 0, (868_100_000, lora(12, 125)), frame);
    received.map_err(|error| error.reason())
}

fn sent(world: &mut World) -> Vec<(GatewayEui, u32)> {
    world.run_to(100_000);
    world.seen.sent.iter().map(|(_, one)| (one.gateway, one.frequency_hz)).collect()
}

#[test]
fn an_echo_that_comes_first_decides_nothing() {
    for frame in [confirmed_up(10), request(1)] {
        let mut world = world();
        // The echo has the same `tmst`, a better SNR and another data rate.
        let echo = copy(&world, GATEWAY, 868_300_000, -96);
        let echo = Uplink { snr_ddb: Some(105), modulation: lora(9, 125), ..echo };
        for rx in [echo, copy(&world, GATEWAY, 868_500_000, -31)] {
            hear(&mut world, Uplink { phy_payload: frame.clone(), ..rx });
        }
        assert_eq!(sent(&mut world), [(GATEWAY, 868_500_000)]);
        assert_eq!(world.seen.sent[0].1.modulation, lora(7, 125));
        let data = world.seen.accepted.iter().map(|a| (a.frequency_hz, a.dr, a.receptions.len()));
        let joins = world.seen.joins.iter().map(|j| (j.frequency_hz, j.dr, j.receptions.len()));
        assert_eq!(data.chain(joins).collect::<Vec<_>>(), [(868_500_000, 5, 1)]);
    }
}

#[test]
fn the_strongest_copy_decides_also_from_another_node() {
    let mut world = world();
    let echo = copy(&world, GATEWAY, 868_300_000, -96);
    hear(&mut world, echo);
    let strong = copy(&world, SECOND, 868_500_000, -60);
    world
        .mac
        .handle_uplink(world.now(), &world.state, &strong, Arrival::Forwarded(NodeId(2)))
        .unwrap();
    assert_eq!(sent(&mut world), [(SECOND, 868_500_000)]);
    assert_eq!(world.seen.accepted[0].receptions.len(), 2);
}

#[test]
fn a_copy_with_an_unknown_data_rate_does_not_cost_the_frame() {
    let mut world = world();
    let odd = Uplink { modulation: lora(10, 500), ..copy(&world, GATEWAY, 868_300_000, -20) };
    world.mac.handle_uplink(world.now(), &world.state, &odd, Arrival::Live).unwrap_err();
    let good = copy(&world, SECOND, 868_500_000, -60);
    hear(&mut world, good);
    assert_eq!(sent(&mut world), [(SECOND, 868_500_000)]);
}

#[test]
fn of_two_transmissions_that_one_gateway_reports_together_the_later_is_answered() {
    let mut world = world();
    for (tmst, frequency_hz, rssi_dbm) in [(0, 868_100_000, -50), (4_000_000, 868_300_000, -70)] {
        let rx = Uplink { tmst: Some(tmst), ..copy(&world, GATEWAY, frequency_hz, rssi_dbm) };
        hear(&mut world, rx);
    }
    assert_eq!(sent(&mut world), [(GATEWAY, 868_300_000)]);
}

#[test]
fn of_many_copies_only_the_strongest_are_kept_and_passed_on() {
    let mut world = world();
    world.state.owner = Some(NodeId(2));
    world.state.within_reach.insert(NodeId(2));
    let echo = copy(&world, GATEWAY, 868_300_000, -96);
    for tmst in 0..255 {
        hear(&mut world, Uplink { tmst: Some(tmst), ..echo.clone() });
    }
    let strong = copy(&world, SECOND, 868_500_000, -60);
    hear(&mut world, strong);
    assert_eq!(world.seen.forwarded.len(), RECEPTIONS_MAX + 1);
    // The other node stays silent, so this node proposes the frame.
    world.run_to(9_000);
    assert_eq!(world.seen.accepted[0].frequency_hz, 868_500_000);
}

#[test]
fn a_late_copy_of_an_earlier_frame_is_neither_a_restart_nor_an_error() {
    for may_restart in [false, true] {
        let mut world = world();
        world.device().skip_f_cnt_check = may_restart;
        world.hear_868(1_000, &plain_up(10));
        world.hear_868(4_000, &plain_up(11));
        assert_eq!(hear_second(&mut world, 6_000, &plain_up(10)), Err("late_copy"));
        world.run_to(8_000);
        assert_eq!((world.seen.accepted.len(), world.session().epoch), (2, SessionEpoch(1)));
        assert_eq!(world.seen.logs, []);
        // The first gateway has reported this frame before, so the device has sent it again.
        let again = world.hear(8_000, GATEWAY, 0, (868_100_000, lora(12, 125)), &plain_up(10));
        assert_eq!(again.is_ok(), may_restart);
    }
}

#[test]
fn a_node_that_knows_a_frame_only_from_the_log_recognises_its_late_copy() {
    let mut owner = world();
    owner.device().skip_f_cnt_check = true;
    owner.hear_868(1_000, &plain_up(10));
    owner.hear_868(4_000, &plain_up(11));
    owner.run_to(5_000);
    let mut other = world();
    other.state = owner.state;
    other.run_to(5_000);
    for accept in &owner.seen.accepted {
        other.mac.handle_accepted_elsewhere(other.now(), &other.state, accept, SessionEpoch(1));
    }
    assert_eq!(hear_second(&mut other, 6_000, &plain_up(10)), Err("late_copy"));
    assert_eq!(hear_second(&mut other, 40_000, &plain_up(10)), Ok(()), "a restart by now");
}

#[test]
fn a_late_copy_of_a_join_request_is_no_replay() {
    let mut world = world();
    world.hear_868(1_000, &request(1));
    assert_eq!(hear_second(&mut world, 4_000, &request(1)), Err("late_copy"));
    assert_eq!((sent(&mut world).len(), world.seen.logs.len()), (1, 0));
}

#[test]
fn a_late_copy_brings_a_second_answer_only_if_there_was_no_first() {
    for (has_path, gateway) in [(true, GATEWAY), (false, SECOND)] {
        let mut world = world();
        world.state.gateways.insert(GATEWAY, has_path);
        world.device().profile.rx1_delay_s = 5;
        world.device().session.as_mut().unwrap().rx1_delay_s = 5;
        world.hear_868(1_000, &confirmed_up(10));
        hear_second(&mut world, 4_000, &confirmed_up(10)).unwrap();
        assert_eq!(sent(&mut world), [(gateway, 868_100_000)]);
        let late = UplinkError::LateCopy { dev_eui: DEV_EUI, gateway: SECOND, late_ms: 3_000 };
        assert_eq!(world.seen.outcomes.contains(&FrameOutcome::Refused(late)), has_path);
    }
}

#[test]
fn forged_frames_for_a_crowded_address_are_checked_only_within_a_budget() {
    let mut world = world();
    for number in 1..512_u64 {
        let twin = World::new("EU868").state.devices.remove(&DEV_EUI).unwrap();
        world.state.devices.insert(DevEui::from_be_bytes((u64::MAX - number).to_be_bytes()), twin);
    }
    let radio = (868_100_000, lora(12, 125));
    let forge = |f_cnt| {
        let mut frame = plain_up(f_cnt).to_vec();
        frame[12] ^= 1;
        world.hear(1_000, GATEWAY, 0, radio, &frame.into()).unwrap_err()
    };
    let unchecked = UplinkError::MicBudget { dev_addr: DEV_ADDR };
    assert_eq!((100..355).map(forge).filter(|error| *error != unchecked).count(), 8);
    assert_eq!(hear_second(&mut world, 1_000, &plain_up(10)), Ok(()), "another gateway");
    world.hear_868(2_000, &plain_up(11));
}

#[test]
fn a_frame_that_a_newer_one_has_overtaken_is_accepted_once_and_is_no_restart() {
    for skip_f_cnt_check in [false, true] {
        let mut world = world();
        world.device().skip_f_cnt_check = skip_f_cnt_check;
        world.hear_868(1_000, &plain_up(10));
        world.hear_868(5_000, &plain_up(12));
        let channel = (868_100_000, lora(12, 125));
        world.hear(7_000, SECOND, 0, channel, &plain_up(11)).unwrap();
        assert!(world.hear(9_000, GATEWAY, 0, channel, &plain_up(11)).is_err());
        let accepted: Vec<_> =
            world.seen.accepted.iter().map(|one| (one.f_cnt, one.late)).collect();
        assert_eq!(accepted, [(10, false), (12, false), (11, true)]);
        assert_eq!(world.session().uplink.last, Some(12));
    }
}

#[test]
fn on_a_busy_node_windows_end_together() {
    let mut world = world();
    let mut ends = Vec::new();
    for f_cnt in (10..).take(BATCH_FROM) {
        hear_second(&mut world, 1_001, &plain_up(f_cnt)).unwrap();
        ends.extend(world.mac.poll_timeout().map(|(at, _)| at.as_micros() / 1_000));
    }
    assert_eq!(ends[BATCH_FROM - 2..], [1_201, 1_205]);
}
