//! Tests how the node handles incomplete or imprecise uplink reports, such as those from DIY
//! gateways. A DIY gateway might omit the concentrator timestamp (`tmst`), the RSSI or the SNR, or
//! report a frequency that is off by a few hertz.

use lorawan::{CodeRate, DownlinkTiming, Modulation, Uplink};

use super::super::{FrameOutcome, NotSent};
use super::world::{GATEWAY, SECOND, World, confirmed_up, plain_up};
use crate::Arrival;
use crate::{MissingMetadata, NodeId};

/// Returns a sample confirmed uplink as received by `gateway`, with all metadata fields filled in.
pub(super) fn reception(world: &World, gateway: lorawan::GatewayEui) -> Uplink {
    let mut probe = World::new("EU868");
    probe.state.owner = Some(NodeId(2));
    probe.state.within_reach.insert(NodeId(2));
    probe.hear_868(0, &confirmed_up(10));
    let (_, rx) = probe.seen.forwarded[0].clone();
    Uplink { received_at: world.now().instant, gateway, ..rx }
}

#[test]
fn a_frame_without_its_gateways_counter_is_an_event_without_an_answer() {
    let mut world = World::new("EU868");
    world.run_to(1_000);
    let rx = Uplink { tmst: None, rssi_dbm: None, ..reception(&world, GATEWAY) };
    world.mac.handle_uplink(world.now(), &world.state, &rx, Arrival::Live).unwrap();
    world.run_to(6_000);
    let [accepted] = &world.seen.accepted[..] else { panic!("one event") };
    let missing = MissingMetadata { rssi: true, snr: false, tmst: true };
    assert_eq!(accepted.receptions[0].missing, Some(missing));
    assert!(world.seen.sent.is_empty());
    assert!(world.seen.outcomes.contains(&FrameOutcome::NotSent(NotSent::NoCounter)));
}

#[test]
fn of_two_gateways_the_one_with_a_counter_answers() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(SECOND, true);
    world.run_to(1_000);
    let louder = Uplink { tmst: None, snr_ddb: Some(90), ..reception(&world, GATEWAY) };
    world.mac.handle_uplink(world.now(), &world.state, &louder, Arrival::Live).unwrap();
    let rx = Uplink { tmst: Some(1_000_000), snr_ddb: None, ..reception(&world, SECOND) };
    world.mac.handle_uplink(world.now(), &world.state, &rx, Arrival::Live).unwrap();
    world.run_to(6_000);
    let [accepted] = &world.seen.accepted[..] else { panic!("one event") };
    let received: Vec<_> = accepted.receptions.iter().map(|r| r.gateway).collect();
    assert_eq!(received, [GATEWAY, SECOND], "an unknown figure counts as the worst");
    let sent: Vec<_> = world.seen.sent.iter().map(|(_, one)| one.gateway).collect();
    assert_eq!(sent, [SECOND]);
}

#[test]
fn an_answer_has_the_context_of_the_reception_that_it_answers() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(SECOND, true);
    world.run_to(1_000);
    for (gateway, snr_ddb, context) in [(GATEWAY, 0, "first"), (SECOND, 90, "second")] {
        let (snr_ddb, context) = (Some(snr_ddb), context.into());
        let rx = Uplink { snr_ddb, context, ..reception(&world, gateway) };
        world.mac.handle_uplink(world.now(), &world.state, &rx, Arrival::Live).unwrap();
    }
    world.run_to(6_000);
    let [(_, sent)] = &world.seen.sent[..] else { panic!("one answer") };
    assert_eq!((sent.gateway, &sent.context[..]), (SECOND, &b"second"[..]));
}

#[test]
fn some_hertz_or_another_code_rate_do_not_cost_the_first_window() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(SECOND, true);
    let lora =
        |code_rate| Modulation::Lora { spreading_factor: 12, bandwidth_hz: 125_000, code_rate };
    let frame = confirmed_up(10);
    world.hear(1_000, GATEWAY, -50, (868_099_976, lora(CodeRate::Cr45)), &frame).unwrap();
    world.hear(1_050, SECOND, 90, (868_100_000, lora(CodeRate::Cr46)), &frame).unwrap();
    world.run_to(6_000);
    assert_eq!(world.seen.accepted[0].frequency_hz, 868_100_000);
    let [(_, sent)] = &world.seen.sent[..] else { panic!("one answer") };
    assert_eq!((sent.gateway, sent.frequency_hz), (SECOND, 868_100_000));
    let DownlinkTiming::Delay { delay, .. } = sent.timing else { panic!("{:?}", sent.timing) };
    assert_eq!(delay.as_secs(), 1);
}

#[test]
fn a_wrong_mic_is_no_event_of_the_device_with_that_address() {
    let mut world = World::new("EU868");
    let mut foreign = plain_up(11).to_vec();
    foreign[12] ^= 1;
    let radio = (868_100_000, crate::fixtures::lora(12, 125));
    world.hear(1_000, GATEWAY, 0, radio, &foreign.into()).unwrap_err();
    world.run_to(3_000);
    assert_eq!(world.seen.logs, []);
}
