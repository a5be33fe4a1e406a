//! Tests for uplink deduplication, retransmissions, frame counters and rejected frames.

use bytes::Bytes;
use clock::Duration;
use lorawan::{DevAddr, FCtrl, GatewayEui, MType, ParseError};

use super::super::{Effect, FrameOutcome, LogCode, Milestone};
use super::world::{GATEWAY, SECOND, World, confirmed_up, data_up, plain_up};
use crate::fixtures::{DEV_ADDR, DEV_EUI, bytes, lora};
use crate::{MacVersion, SessionEpoch, UplinkError};

const EU: (u32, lorawan::Modulation) = (
    868_100_000,
    lorawan::Modulation::Lora {
        spreading_factor: 12,
        bandwidth_hz: 125_000,
        code_rate: lorawan::CodeRate::Cr45,
    },
);

#[test]
fn copies_over_two_gateways_are_one_frame_best_first() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(SECOND, true);
    let frame = confirmed_up(10);
    world.hear(1_000, GATEWAY, -50, EU, &frame).unwrap();
    world.hear(1_000, GATEWAY, -50, EU, &frame).unwrap();
    world.hear(1_199, SECOND, 30, EU, &frame).unwrap();
    world.hear(1_201, SECOND, 90, EU, &frame).unwrap();
    world.run_to(5_000);
    let [accepted] = &world.seen.accepted[..] else { panic!("one frame") };
    let received: Vec<_> = accepted.receptions.iter().map(|r| (r.gateway, r.snr_ddb)).collect();
    assert_eq!(received, [(SECOND, 30), (GATEWAY, -50)], "once each, late copies dropped");
    assert_eq!(world.downlinks().len(), 1);
    assert_eq!((world.downlinks()[0].0, world.downlinks()[0].1), (1_300, SECOND));
}

#[test]
fn acceptance_and_answer_are_timed_from_the_copies_of_the_frame() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(SECOND, true);
    let frame = confirmed_up(10);
    world.hear(1_000, GATEWAY, -50, EU, &frame).unwrap();
    world.hear(1_150, SECOND, 30, EU, &frame).unwrap();
    // The gateway rejects the downlink the first time, so the node sends it to the gateway twice.
    // The node must record the response latency only once, when it first sends the downlink.
    world.acks.push_back(Some(lorawan::TxStatus::TooLate));
    world.run_to(5_000);
    assert_eq!(world.seen.sent.len(), 2);
    // The cluster accepts the uplink 200 ms after the first gateway's report arrives. The downlink
    // goes through the second gateway, which received the uplink with the better signal. The
    // response latency is therefore measured from the arrival of the second gateway's report.
    let millis = Duration::from_millis;
    let steps = [(Milestone::Accepted, millis(200)), (Milestone::Responded, millis(150))];
    assert_eq!(world.seen.steps, steps);
}

#[test]
fn a_repetition_beside_a_late_copy_of_another_channel_is_answered_on_its_own_channel() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(SECOND, true);
    let frame = confirmed_up(10);
    // The device sends the frame twice: first at 868.3 MHz, then at 868.1 MHz. One gateway is slow:
    // it reports the device's first transmission only after the device has transmitted again.
    world.hear(1_000, GATEWAY, -50, (868_300_000, EU.1), &frame).unwrap();
    world.hear(1_050, SECOND, 90, EU, &frame).unwrap();
    world.run_to(5_000);
    let sent: Vec<_> =
        world.seen.sent.iter().map(|(_, one)| (one.gateway, one.frequency_hz)).collect();
    assert_eq!(sent, [(SECOND, 868_100_000)]);
}

#[test]
fn an_unanswered_confirmed_frame_is_answered_through_a_gateway_that_reports_it_later() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(GATEWAY, false);
    world.state.gateways.insert(SECOND, true);
    let frame = confirmed_up(10);
    world.hear_868(1_000, &frame);
    world.hear(1_600, SECOND, 90, EU, &frame).unwrap();
    world.run_to(5_000);
    let sent: Vec<_> = world.seen.sent.iter().map(|(_, one)| one.gateway).collect();
    assert_eq!(sent, [SECOND]);
    let is_accepted = |one: &&FrameOutcome| matches!(one, FrameOutcome::Accepted { .. });
    assert_eq!(world.seen.outcomes.iter().filter(is_accepted).count(), 1);
}

#[test]
fn a_confirmed_frame_repeated_later_gets_the_same_bytes_and_no_second_event() {
    let mut world = World::new("EU868");
    let frame = confirmed_up(10);
    world.hear_868(1_000, &frame);
    // The cluster accepts the frame at 1.2 s. If the same frame arrives again within one second of
    // being accepted, the node treats it as a duplicate rather than a retransmission.
    world.hear_868(2_150, &frame);
    world.run_to(3_000);
    assert_eq!(world.seen.sent.len(), 1);
    world.hear_868(3_500, &frame);
    world.hear_868(6_000, &frame);
    world.run_to(9_000);
    let sent = world.downlinks();
    let times: Vec<_> = sent.iter().map(|(at, ..)| *at).collect();
    assert_eq!(times, [1_300, 3_700, 6_200]);
    assert!(sent.iter().all(|(.., hex)| *hex == sent[0].2), "{sent:?}");
    assert_eq!((world.seen.accepts.len(), world.seen.plans.len()), (1, 0), "no log entry");
    assert_eq!((world.seen.f_cnt_writes.len(), world.seen.records.len()), (1, 1));
    assert_eq!(world.seen.logs.len(), 1, "told once in ten seconds");
    assert_eq!(world.seen.logs[0].code, LogCode::UplinkFCntRetransmission);
}

#[test]
fn a_repetition_whose_bytes_are_lost_gets_a_new_counter() {
    let mut world = World::new("EU868");
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(4_000);
    let mut restarted = World::new("EU868");
    restarted.state = world.state;
    restarted.hear_868(6_000, &confirmed_up(10));
    restarted.run_to(9_000);
    assert!(restarted.seen.accepts.is_empty());
    let [proposal] = &restarted.seen.plans[..] else { panic!("one question") };
    assert!(proposal.f_cnt_only && proposal.next_f_cnt.is_none());
    // Before the restart, the cluster had allocated downlink frame counters 5 to 260 to this node.
    // The restarted node does not know which of the counters 5 to 260 it has used, so it skips them
    // all and continues at 261.
    assert_eq!(&restarted.downlinks()[0].2[..16], "6004030201a00501");
}

#[test]
fn a_repetition_that_asks_for_nothing_gets_nothing() {
    let mut world = World::new("EU868");
    world.hear_868(1_000, &plain_up(10));
    world.hear_868(4_000, &plain_up(10));
    world.run_to(8_000);
    assert!(world.seen.sent.is_empty());
    assert!(world.seen.outcomes.contains(&FrameOutcome::Repeated { f_cnt: 10, responded: false }));
    assert_eq!(world.seen.accepted.len(), 1);
}

#[test]
fn a_repetition_beside_a_newer_frame_gets_nothing() {
    let mut world = World::new("EU868");
    world.hear_868(1_000, &confirmed_up(10));
    // The node receives a duplicate of uplink 10 while uplink 11 is waiting to be committed.
    world.hear_868(4_000, &confirmed_up(11));
    world.hear_868(4_100, &confirmed_up(10));
    world.run_to(8_000);
    let times: Vec<_> = world.downlinks().iter().map(|(at, ..)| *at).collect();
    assert_eq!(times, [1_300, 4_300]);
}

#[test]
fn a_repetition_whose_item_was_not_heard_gets_it_again() {
    let mut world = World::new("EU868");
    world.enqueue(1, false, &[9]);
    world.hear_868(1_000, &plain_up(10));
    world.hear_868(4_000, &plain_up(10));
    world.run_to(8_000);
    let sent = world.downlinks();
    assert_eq!(sent.len(), 2);
    assert_eq!(sent[0].2, sent[1].2);
    assert_eq!(world.seen.plans.len(), 1, "handed out once");
}

#[test]
fn a_frame_replayed_for_ever_is_answered_a_few_times() {
    let mut world = World::new("EU868");
    for second in 0..100 {
        world.hear_868(1_000 + second * 3_000, &confirmed_up(10));
    }
    world.run_to(400_000);
    assert_eq!(world.seen.sent.len(), 1 + 15);
    assert_eq!(world.session().n_f_cnt_down.next, 261);
    assert_eq!(world.seen.f_cnt_writes.len(), 1);
}

#[test]
fn commands_on_port_zero_are_commands_and_no_payload() {
    let mut world = World::new("EU868");
    let message = lorawan::DataMessage {
        direction: lorawan::Direction::Up,
        confirmed: false,
        dev_addr: DEV_ADDR,
        fctrl: FCtrl::default(),
        fcnt: 10,
        f_opts: &[],
        f_port: Some(0),
        payload: &[0x06, 0xFF, 0x0A, 0x80, 1, 2],
    };
    let ciphers = crate::fixtures::case_keys().ciphers(MacVersion::V1_0_4);
    let frame = ciphers.seal(&message, lorawan::MicContext::default()).unwrap();
    world.hear_868(1_000, &frame.into());
    world.run_to(4_000);
    let accepted = &world.seen.accepted[0];
    assert_eq!((accepted.f_port, accepted.data.len()), (None, 0));
    assert_eq!(world.seen.statuses[0].battery, 255, "read up to the unknown command");
}

#[test]
fn an_adr_ack_request_is_answered_by_an_empty_downlink() {
    let mut world = World::new("EU868");
    let fctrl = FCtrl { adr: true, adr_ack_req: true, ..FCtrl::default() };
    world.hear_868(1_000, &data_up(false, 10, fctrl, &[]));
    world.run_to(4_000);
    assert_eq!(&world.downlinks()[0].2[..16], "6004030201800500");
    assert_eq!(world.downlinks()[0].2.len(), 24, "no port, no payload");
}

#[test]
fn a_counter_may_cross_into_the_next_half_and_a_late_copy_come_from_before() {
    let mut world = World::new("EU868");
    world.device().session.as_mut().unwrap().uplink.last = Some(0xFFFE);
    world.hear_868(1_000, &plain_up(0xFFFF));
    world.hear_868(3_000, &plain_up(0x1_0000));
    let late = world.hear(5_000, GATEWAY, 0, EU, &plain_up(0xFFF0));
    let (f_cnt, last) = (0xFFF0, 0x1_0000);
    assert_eq!(late, Err(UplinkError::FCntTooLow { dev_eui: DEV_EUI, f_cnt, last }));
    assert_eq!(world.session().uplink.last, Some(0x1_0000));
}

#[test]
fn a_device_that_may_reset_its_counter_does_and_others_are_refused() {
    let mut world = World::new("EU868");
    world.device().session.as_mut().unwrap().uplink.last = Some(0x2_0007);
    let refused = world.hear(1_000, GATEWAY, 0, EU, &plain_up(3));
    let last = 0x2_0007;
    assert_eq!(refused, Err(UplinkError::FCntTooLow { dev_eui: DEV_EUI, f_cnt: 3, last }));
    assert_eq!(world.seen.logs[0].code, LogCode::UplinkFCntReset);
    world.device().skip_f_cnt_check = true;
    world.hear_868(2_000, &confirmed_up(3));
    world.run_to(5_000);
    assert_eq!(world.session().epoch, SessionEpoch(2));
    let after_reset = |outcome: &FrameOutcome| {
        matches!(outcome, FrameOutcome::Accepted { f_cnt: 3, gateways: 1, reset: true, .. })
    };
    assert!(world.seen.outcomes.iter().any(after_reset));
    // The device retransmits the frame. The node must resend its cached response. The original
    // transmission began a new session, because the device had reset its frame counter. The test
    // checks that the response cache uses the new session as its key.
    world.hear_868(6_000, &confirmed_up(3));
    world.run_to(9_000);
    assert_eq!(world.seen.accepted.len(), 1);
    let sent = world.downlinks();
    assert_eq!((sent.len(), &sent[0].2), (2, &sent[1].2));
}

#[test]
fn the_same_bytes_are_a_reading_of_their_own_once_no_repeat_can_come() {
    let mut world = World::new("EU868");
    world.hear_868(1_000, &plain_up(10));
    // This device is not allowed to reset its frame counter, so an identical frame is always a
    // retransmission, no matter how late it arrives.
    world.hear_868(100_000, &plain_up(10));
    world.run_to(101_000);
    assert_eq!(world.seen.accepted.len(), 1);
    world.device().skip_f_cnt_check = true;
    world.hear_868(102_000, &plain_up(11));
    world.hear_868(114_000, &plain_up(11));
    world.run_to(115_000);
    assert_eq!((world.seen.accepted.len(), world.session().epoch), (2, SessionEpoch(1)));
    world.hear_868(116_000, &plain_up(11));
    world.run_to(117_000);
    assert_eq!((world.seen.accepted.len(), world.session().epoch), (3, SessionEpoch(2)));
    // For ten minutes, an identical confirmed frame is treated as a retransmission and receives the
    // same response. After ten minutes, an identical confirmed frame is treated as a new uplink,
    // and its response uses a new downlink frame counter.
    for at in [200_000, 500_000, 790_000, 801_000] {
        world.hear_868(at, &confirmed_up(12));
        world.run_to(at + 3_000);
    }
    assert_eq!((world.seen.accepted.len(), world.session().epoch), (5, SessionEpoch(3)));
    let sent: Vec<_> = world.downlinks().into_iter().map(|(_, _, bytes)| bytes).collect();
    assert!(sent.len() == 4 && sent[0] == sent[1] && sent[1] == sent[2], "{sent:?}");
    let f_cnts: Vec<_> = world.seen.f_cnt_writes.iter().map(|write| write.next_unused).collect();
    assert!(f_cnts.len() == 2 && f_cnts[0] < f_cnts[1], "no number twice: {f_cnts:?}");
}

#[test]
fn the_same_counter_with_other_content_is_refused_without_a_proposal() {
    let mut world = World::new("EU868");
    world.hear_868(1_000, &plain_up(10));
    world.run_to(4_000);
    let other = world.hear(5_000, GATEWAY, 0, EU, &confirmed_up(10));
    assert_eq!(other, Err(UplinkError::FCntConflict { dev_eui: DEV_EUI, f_cnt: 10 }));
    assert_eq!(world.seen.accepts.len(), 1);
}

#[test]
fn the_session_is_identified_by_the_mic_not_by_the_address() {
    let mut world = World::new("EU868");
    let mut twin = World::new("EU868").state.devices.remove(&DEV_EUI).unwrap();
    let other = crate::SessionKeys::v1_0(lorawan::Key::from_bytes([9; 16]), None);
    twin.session.as_mut().unwrap().keys = crate::fixtures::sealed(&other, [0; 24]);
    let before = lorawan::DevEui::from_be_bytes([0; 8]);
    world.state.devices.insert(before, twin);
    world.hear_868(1_000, &plain_up(10));
    world.run_to(2_000);
    assert_eq!(world.seen.accepted[0].dev_eui, DEV_EUI);
    let mut forged = plain_up(11).to_vec();
    forged[12] ^= 1;
    let refused = world.hear(3_000, GATEWAY, 0, EU, &forged.into());
    assert_eq!(refused, Err(UplinkError::Mic { dev_addr: DEV_ADDR, dev_eui: None }));
}

#[test]
fn what_concerns_nobody_is_named() {
    let mut world = World::new("EU868");
    let nobody = GatewayEui::from_be_bytes([9; 8]);
    let refused = |world: &mut World, gateway, radio, frame: &Bytes| {
        let error = world.hear(0, gateway, 0, radio, frame).unwrap_err();
        assert!(!error.reason().is_empty());
        error
    };
    let frame = plain_up(10);
    let gateway = nobody;
    assert_eq!(refused(&mut world, nobody, EU, &frame), UplinkError::UnknownGateway { gateway });
    let mut foreign = frame.to_vec();
    foreign[4] = 0xFF;
    let dev_addr = DevAddr::from_u32(0xFF02_0304);
    assert_eq!(
        refused(&mut world, GATEWAY, EU, &foreign.into()),
        UplinkError::UnknownDevAddr { dev_addr, ours: false }
    );
    let mut lost = frame.to_vec();
    lost[1] = 0xFF;
    let dev_addr = DevAddr::from_u32(0x0102_03FF);
    assert_eq!(
        refused(&mut world, GATEWAY, EU, &lost.into()),
        UplinkError::UnknownDevAddr { dev_addr, ours: true }
    );
    assert_eq!(
        refused(&mut world, GATEWAY, EU, &Bytes::new()),
        UplinkError::Parse(ParseError::Empty)
    );
    assert_eq!(
        refused(&mut world, GATEWAY, EU, &bytes("6004030201a00500a1b3da68")),
        UplinkError::Unserved { mtype: MType::UnconfirmedDataDown }
    );
    assert_eq!(
        refused(&mut world, GATEWAY, EU, &bytes("e0010203")),
        UplinkError::Unserved { mtype: MType::Proprietary }
    );
    let odd = lora(10, 500);
    assert!(matches!(
        refused(&mut world, GATEWAY, (868_100_000, odd), &frame),
        UplinkError::DataRate { .. }
    ));
    world.run_to(1_000);
    assert_eq!(world.mac.frames_in_progress(), 0);
    world.run_to(9_000);
    assert!(world.seen.accepts.is_empty());
}

#[test]
fn a_failed_proposal_is_sent_again_under_the_same_name() {
    let mut world = World::new("EU868");
    world.no_quorum = true;
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(1_200);
    let [Effect::Accept { request, accept }] = &world.pending[..] else { panic!("one") };
    let (request, accept) = (*request, accept.clone());
    world.pending.clear();
    world.mac.handle_proposal_failed(world.now(), request, true);
    world.run_to(1_300);
    assert_eq!(world.pending, [Effect::Accept { request, accept }]);
    world.restore_quorum();
    world.run_to(4_000);
    assert_eq!(world.seen.accepted.len(), 1);
    assert_eq!(world.seen.sent[0].0, 1_300);
}

#[test]
fn an_uplink_is_buffered_if_its_proposal_is_refused_or_never_answered() {
    let mut world = World::new("EU868");
    world.no_quorum = true;
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(1_200);
    let [Effect::Accept { request, .. }] = &world.pending[..] else { panic!("one") };
    let request = *request;
    world.mac.handle_proposal_failed(world.now(), request, false);
    world.run_to(1_300);
    assert_eq!(world.mac.buffer_stats().frames, 1);
    world.hear_868(5_000, &confirmed_up(11));
    world.run_to(60_000);
    let data = Bytes::from_static(&[1, 2, 3]);
    let buffered = |f_cnt| FrameOutcome::Buffered { f_cnt, f_port: Some(1), data: data.clone() };
    assert!([10, 11].into_iter().all(|f_cnt| world.seen.outcomes.contains(&buffered(f_cnt))));
    assert!(!world.seen.outcomes.contains(&FrameOutcome::GivenUp));
    assert_eq!(world.mac.frames_in_progress(), 0);
    assert_eq!(world.mac.poll_timeout(), None, "nothing is left behind");
}
