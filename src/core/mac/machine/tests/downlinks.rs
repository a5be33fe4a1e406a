//! Tests for receive windows, gateway selection, TX_ACK reports and the contents of downlinks.

use bytes::Bytes;
use clock::Duration;
use lorawan::{DownlinkMacCommand, FCtrl, MacCommand as _, TxStatus, UplinkMacCommand};

use super::super::send::class_b_c::BusyWith;
use super::super::{FrameOutcome, LogCode, NotSent};
use super::world::{GATEWAY, SECOND, World, confirmed_up, data_up, plain_up};
use crate::fixtures::{DEV_EUI, bytes, lora};
use crate::transition::ItemOutcome;

const SF12: lorawan::Modulation = lorawan::Modulation::Lora {
    spreading_factor: 12,
    bandwidth_hz: 125_000,
    code_rate: lorawan::CodeRate::Cr45,
};
const EU: (u32, lorawan::Modulation) = (868_100_000, SF12);

fn up(commands: &[UplinkMacCommand], fcnt: u32) -> Bytes {
    data_up(false, fcnt, FCtrl::default(), &UplinkMacCommand::encode_all(commands))
}

/// Takes a hex-encoded downlink and decodes the MAC commands in its FOpts.
fn f_opts(hex: &str) -> Vec<DownlinkMacCommand> {
    let frame = bytes(hex);
    let len = usize::from(frame[5] & 0x0F);
    DownlinkMacCommand::walk(&frame[8..8 + len]).map(Result::unwrap).collect()
}

#[test]
fn a_silent_gateway_is_asked_for_rx2_then_the_next_gateway() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(SECOND, true);
    world.acks.extend([None, None, Some(TxStatus::Ok)]);
    let frame = confirmed_up(10);
    world.hear(1_000, GATEWAY, 50, EU, &frame).unwrap();
    world.hear(1_010, SECOND, 10, EU, &frame).unwrap();
    world.run_to(5_000);
    let seen: Vec<_> =
        world.seen.sent.iter().map(|(at, d)| (*at, d.gateway, d.frequency_hz)).collect();
    assert_eq!(
        seen,
        [
            (1_300, GATEWAY, 868_100_000),
            (1_600, GATEWAY, 869_525_000),
            (1_900, SECOND, 869_525_000)
        ],
        "at 1.9 s it is too late for the first window of the second gateway"
    );
    let ids: Vec<_> = world.seen.sent.iter().map(|(_, d)| d.downlink_id).collect();
    assert!(ids[0] != ids[1] && ids[1] != ids[2] && ids[0] != ids[2]);
    let [record] = &world.seen.records[..] else { panic!("one report") };
    assert_eq!((record.status, record.gateway), (Some(TxStatus::Ok), SECOND));
    assert_eq!((record.f_cnt_down, record.delay_s, record.eirp_dbm), (5, 2, 29));
    assert_eq!(world.session().n_f_cnt_down.reported, 6);
}

#[test]
fn refused_everywhere_is_reported_with_the_last_refusal() {
    let mut world = World::new("EU868");
    world.acks.extend([Some(TxStatus::CollisionPacket), Some(TxStatus::TxFreq)]);
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(5_000);
    assert_eq!(world.seen.records[0].status, Some(TxStatus::TxFreq));
    assert_eq!(world.session().n_f_cnt_down.reported, 5, "nothing was sent");
    assert!(world.seen.outcomes.contains(&FrameOutcome::NotSent(NotSent::Refused)));
    assert_eq!(world.seen.logs[0].code, LogCode::DownlinkGateway);
    // The rejected downlink has already used up its frame counter, so no downlink with different
    // contents is allowed to reuse that counter. When the device retransmits the uplink, the node
    // therefore resends the same downlink. This time the gateway reports the downlink as sent.
    world.hear_868(6_000, &confirmed_up(10));
    world.run_to(9_000);
    assert_eq!(world.downlinks()[0].2, world.downlinks()[2].2);
    assert_eq!(world.session().n_f_cnt_down.reported, 6);
}

#[test]
fn four_of_many_gateways_are_asked_for_one_answer() {
    let mut world = World::new("EU868");
    world.acks.extend([Some(TxStatus::TxFreq); 12]);
    for number in 10..16 {
        let gateway = lorawan::GatewayEui::from_be_bytes([number; 8]);
        world.state.gateways.insert(gateway, true);
        let channel = (868_100_000, lora(12, 125));
        world.hear(1_000, gateway, 0, channel, &confirmed_up(10)).unwrap();
    }
    world.run_to(5_000);
    assert_eq!(world.seen.sent.len(), 4 * 2, "each in both windows");
}

#[test]
fn a_commit_after_rx1_goes_to_rx2_and_after_rx2_nowhere() {
    let mut world = World::new("EU868");
    world.no_quorum = true;
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(1_950);
    world.restore_quorum();
    world.run_to(5_000);
    let seen: Vec<_> = world.seen.sent.iter().map(|(at, d)| (*at, d.frequency_hz)).collect();
    assert_eq!(seen, [(1_950, 869_525_000)]);
    let mut world = World::new("EU868");
    world.no_quorum = true;
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(2_950);
    world.restore_quorum();
    world.run_to(4_000);
    assert!(world.seen.sent.is_empty());
    assert_eq!(world.seen.accepted.len(), 1, "the reading is kept");
}

#[test]
fn without_a_gateway_path_nothing_is_handed_out() {
    let mut world = World::new("EU868");
    world.enqueue(1, false, &[1]);
    world.state.gateways.insert(GATEWAY, false);
    world.hear_868(1_000, &plain_up(10));
    world.run_to(5_000);
    let lines: Vec<_> = world.seen.outcomes.iter().map(ToString::to_string).collect();
    assert!(lines.contains(&"no downlink: no gateway path: no PULL_DATA for 12 s".into()));
    assert!(world.seen.plans.is_empty());
    world.hear_868(6_000, &plain_up(11));
    world.state.gateways.insert(GATEWAY, true);
    world.run_to(9_000);
    assert_eq!(world.seen.sent.len(), 1, "it waited");
}

#[test]
fn what_fits_only_rx1_is_not_sent_in_rx2() {
    let mut world = World::new("EU868");
    world.acks.push_back(Some(TxStatus::TooLate));
    world.enqueue(1, false, &[7; 200]);
    world.hear(1_000, GATEWAY, 0, (868_100_000, lora(7, 125)), &plain_up(10)).unwrap();
    world.run_to(5_000);
    let seen: Vec<_> = world.seen.sent.iter().map(|(_, d)| d.frequency_hz).collect();
    assert_eq!(seen, [868_100_000]);
    assert_eq!(world.seen.records[0].status, Some(TxStatus::TooLate));
    assert_eq!(world.seen.records[0].item_id, Some([1; 16]));
}

#[test]
fn a_gps_time_that_differs_from_the_clock_is_not_passed_on() {
    let told = 1_474_035_219;
    for reported in [1_474_035_219, 1_474_035_201, 1_474_037_019, 854_719_900, 1_790_000_001] {
        let mut world = World::new("EU868");
        world.gps_time = Some(clock::GpsTime::from_micros(reported * 1_000_000));
        world.hear(1_000, GATEWAY, 55, EU, &up(&[UplinkMacCommand::DeviceTimeReq], 10)).unwrap();
        world.run_to(4_000);
        let time = DownlinkMacCommand::DeviceTimeAns { gps_seconds: told, fraction: 0 };
        assert_eq!(f_opts(&world.downlinks()[0].2), [time]);
    }
}

#[test]
fn requests_that_fit_only_rx1_leave_rx2_to_the_acknowledgement_if_the_gateway_is_silent() {
    let mut world = World::new("AS923");
    let profile = &mut world.device().profile;
    (profile.rx1_delay_s, profile.rx2_dr, profile.status_requests_per_day) = (3, Some(3), 1);
    world.acks.push_back(None);
    let frame = data_up(true, 10, FCtrl::default(), &[0x02]);
    world.hear(1_000, GATEWAY, 55, (923_200_000, lora(7, 125)), &frame).unwrap();
    world.run_to(5_000);
    let sent = world.seen.sent.iter().map(|(_, one)| (one.modulation, one.phy_payload.len()));
    assert_eq!(sent.collect::<Vec<_>>(), [(lora(7, 125), 25), (lora(10, 125), 15)]);
}

#[test]
fn a_repeated_uplink_is_told_the_time_of_the_repetition() {
    let mut world = World::new("EU868");
    let frame = up(&[UplinkMacCommand::DeviceTimeReq], 10);
    for repetition in 0..20 {
        world.hear(1_000 + 3_000 * repetition, GATEWAY, 55, EU, &frame).unwrap();
    }
    world.run_to(65_000);
    let told: Vec<_> = world.downlinks().iter().flat_map(|(.., hex)| f_opts(hex)).collect();
    let time = |gps_seconds| DownlinkMacCommand::DeviceTimeAns { gps_seconds, fraction: 0 };
    assert_eq!(told[..2], [time(1_474_035_219), time(1_474_035_222)]);
    assert_eq!(told.len(), 16, "a replay is answered no more often for that");
}

#[test]
fn an_answer_with_an_item_is_not_repeated_with_a_time_that_has_passed() {
    let mut world = World::new("EU868");
    world.enqueue(1, false, &[1]);
    let frame = up(&[UplinkMacCommand::DeviceTimeReq], 10);
    world.hear(1_000, GATEWAY, 55, EU, &frame).unwrap();
    world.hear(7_000, GATEWAY, 55, EU, &frame).unwrap();
    world.run_to(10_000);
    let time = DownlinkMacCommand::DeviceTimeAns { gps_seconds: 1_474_035_225, fraction: 0 };
    assert_eq!(f_opts(&world.downlinks()[1].2), [time]);
    assert!(world.seen.logs.iter().any(|log| log.description.contains("missed a queue item")));
}

#[test]
fn queue_items_wait_for_the_downlinks_that_look_for_a_device_in_its_new_windows() {
    let mut world = World::new("EU868");
    world.device().profile.rx1_delay_s = 5;
    world.device().session.as_mut().unwrap().dialogue = Some(Default::default());
    (1..=8).for_each(|id| world.enqueue(id, false, &[id]));
    for step in 0..7 {
        world.hear_868(1_000 + 10_000 * u64::from(step), &plain_up(10 + step));
    }
    world.run_to(70_000);
    let records = world.seen.records.iter().map(|one| (one.delay_s, one.item_id.is_some()));
    assert_eq!(records.skip(3).collect::<Vec<_>>(), [(1, true), (5, false), (1, true), (5, false)]);
}

#[test]
fn requests_of_the_device_are_answered_in_order() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(SECOND, true);
    let frame = up(&[UplinkMacCommand::DeviceTimeReq, UplinkMacCommand::LinkCheckReq], 10);
    world.hear(1_000, GATEWAY, -100, EU, &frame).unwrap();
    world.hear(1_001, SECOND, 55, EU, &frame).unwrap();
    world.run_to(4_000);
    // The expected GPS time is the Unix time (1,790,000,001 s) minus the GPS epoch offset
    // (315,964,800 s), plus 18 leap seconds.
    let time = DownlinkMacCommand::DeviceTimeAns { gps_seconds: 1_474_035_219, fraction: 0 };
    let link = DownlinkMacCommand::LinkCheckAns { margin_db: 25, gateway_count: 2 };
    assert_eq!(f_opts(&world.downlinks()[0].2), [time, link]);
    assert!(world.seen.plans.is_empty());
}

#[test]
fn a_device_hears_that_its_sticky_answer_arrived() {
    let mut world = World::new("EU868");
    world.device().profile.rx1_delay_s = 3;
    world.hear_868(1_000, &plain_up(10));
    world.run_to(4_000);
    let request = DownlinkMacCommand::RxTimingSetupReq { delay: 3 };
    assert_eq!(f_opts(&world.downlinks()[0].2), [request]);
    world.hear_868(5_000, &up(&[UplinkMacCommand::RxTimingSetupAns], 11));
    world.run_to(9_000);
    assert_eq!(world.session().rx1_delay_s, 3);
    let delays: Vec<_> = world.seen.records.iter().map(|record| record.delay_s).collect();
    assert_eq!(delays, [1, 3], "the answer already comes in the new window");
    world.hear_868(10_000, &plain_up(12));
    world.run_to(19_000);
    assert_eq!(world.seen.sent.len(), 2, "no more downlinks follow");
}

#[test]
fn a_confirmed_item_is_settled_by_the_next_uplink() {
    let mut world = World::new("EU868");
    world.enqueue(1, true, &[1]);
    world.enqueue(2, true, &[2]);
    world.enqueue(3, false, &[3]);
    world.hear_868(1_000, &plain_up(10));
    world.run_to(4_000);
    assert_eq!(&world.downlinks()[0].2[..16], "a004030201900500", "confirmed, more pending");
    let ack = FCtrl { ack: true, ..FCtrl::default() };
    world.hear_868(5_000, &data_up(false, 11, ack, &[]));
    world.run_to(8_000);
    world.hear_868(9_000, &plain_up(12));
    world.run_to(12_000);
    let fates: Vec<_> =
        world.seen.confirmations.iter().map(|c| (c.item_id[0], c.outcome, c.f_cnt_down)).collect();
    assert_eq!(fates, [(1, ItemOutcome::Acknowledged, 5), (2, ItemOutcome::Lost, 6)]);
    assert_eq!(&world.downlinks()[2].2[..16], "6004030201800700", "the third went last");
    let items: Vec<_> = world.seen.records.iter().map(|record| record.item_id).collect();
    assert_eq!(items, [Some([1; 16]), Some([2; 16]), Some([3; 16])]);
}

#[test]
fn us915_answers_on_its_downlink_channels_and_asks_for_the_sub_band() {
    let mut world = World::new("US915");
    world.device().profile.channels = Some("8-15+65".parse().unwrap());
    world.acks.push_back(Some(TxStatus::TooLate));
    // 904.1 MHz is uplink channel 9, so RX1 is on downlink channel 1.
    world.hear(1_000, GATEWAY, 0, (904_100_000, lora(10, 125)), &plain_up(10)).unwrap();
    world.run_to(4_000);
    let radio: Vec<_> =
        world.seen.sent.iter().map(|(_, d)| (d.frequency_hz, d.modulation)).collect();
    assert_eq!(radio, [(923_900_000, lora(10, 500)), (923_300_000, lora(12, 500))]);
    assert_eq!(f_opts(&world.downlinks()[0].2).len(), 2);
    let yes =
        UplinkMacCommand::LinkAdrAns { ch_mask_ack: true, data_rate_ack: true, tx_power_ack: true };
    world.hear(6_000, GATEWAY, 0, (904_100_000, lora(10, 125)), &up(&[yes, yes], 11)).unwrap();
    world.run_to(9_000);
    assert_eq!(world.session().channels.to_string(), "8-15+65");
    assert_eq!(world.seen.sent.len(), 2);
}

#[test]
fn a_frame_waits_for_its_counter_on_the_disk() {
    let mut world = World::new("EU868");
    world.enqueue(1, false, &[1]);
    for fcnt in 10..14 {
        world.hear_868(u64::from(fcnt) * 3_000, &confirmed_up(fcnt));
    }
    world.run_to(60_000);
    let f_cnts: Vec<_> = world.seen.f_cnt_writes.iter().map(|write| write.next_unused).collect();
    assert_eq!(f_cnts, [6, 7, 8, 9], "one number each, none twice");
    assert_eq!(world.session().n_f_cnt_down.next, 261, "one grant serves them all");
    assert_eq!(world.session().n_f_cnt_down.reported, 9);
}

#[test]
fn an_application_may_answer_into_the_same_window() {
    let mut world = World::new("EU868");
    world.hear_868(1_000, &plain_up(10));
    world.run_to(1_299);
    world.enqueue(1, false, &[1, 2, 3, 4]);
    world.run_to(5_000);
    assert_eq!(world.downlinks()[0].0, 1_300);
}

#[test]
fn a_refusal_that_comes_after_the_next_try_changes_nothing() {
    let mut world = World::new("EU868");
    world.acks.extend([None, None]);
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(1_650);
    let first = world.seen.sent[0].1.downlink_id;
    let second = world.seen.sent[1].1.downlink_id;
    let ack = |downlink_id, status| lorawan::TxAck { gateway: GATEWAY, downlink_id, status };
    world.mac.handle_tx_ack(world.now(), ack(first, TxStatus::TooLate));
    world.mac.handle_tx_ack(world.now(), ack(second.wrapping_add(9), TxStatus::Ok));
    assert_eq!(world.seen.sent.len(), 2);
    world.mac.handle_tx_ack(world.now(), ack(first, TxStatus::Ok));
    world.run_to(5_000);
    assert_eq!(world.seen.records.len(), 1);
    assert_eq!(world.seen.records[0].downlink_id, first, "late, but it was sent");
}

#[test]
fn a_gateway_that_is_sending_then_is_asked_for_the_other_window_or_not_at_all() {
    let mut world = World::new("EU868");
    for (at, f_cnt) in [(1_000, 10), (1_500, 11), (1_600, 12)] {
        world.hear_868(at, &confirmed_up(f_cnt));
    }
    world.run_to(4_000);
    // The gateway transmits the first downlink in RX1, from 2 s to 3 s after the start of the test.
    // The second downlink is sent in RX2, because sending it in RX1 would overlap the first
    // downlink. The third downlink is not sent, because it would overlap an earlier downlink in
    // both RX1 and RX2.
    let seen: Vec<_> = world.seen.sent.iter().map(|(at, d)| (*at, d.frequency_hz)).collect();
    assert_eq!(seen, [(1_300, 868_100_000), (1_800, 869_525_000)]);
    assert!(world.seen.outcomes.contains(&FrameOutcome::NotSent(NotSent::Busy)));
    assert_eq!(world.seen.accepted.len(), 3, "every reading is kept");
    assert_eq!(world.session().n_f_cnt_down.next, 261);
    assert_eq!(world.seen.f_cnt_writes.len(), 2, "no number was drawn in vain");
    // The second gateway has its own radio, so it can transmit while the first gateway is busy.
    world.state.gateways.insert(SECOND, true);
    world.hear_868(6_000, &confirmed_up(13));
    world.hear_868(6_500, &confirmed_up(14));
    world.hear_868(6_600, &confirmed_up(15));
    world.hear(6_610, SECOND, 10, EU, &confirmed_up(15)).unwrap();
    world.run_to(9_000);
    let last = world.seen.sent.last().map(|(at, d)| (*at, d.gateway, d.frequency_hz));
    assert_eq!(last, Some((6_900, SECOND, 868_100_000)));
}

#[test]
fn what_a_gateway_has_refused_keeps_its_radio_free() {
    let mut world = World::new("EU868");
    world.acks.extend([Some(TxStatus::TooLate), Some(TxStatus::TooLate)]);
    world.hear_868(1_000, &confirmed_up(10));
    world.hear_868(1_500, &confirmed_up(11));
    world.run_to(4_000);
    let seen: Vec<_> = world.seen.sent.iter().map(|(at, d)| (*at, d.frequency_hz)).collect();
    assert_eq!(seen, [(1_300, 868_100_000), (1_310, 869_525_000), (1_800, 868_100_000)]);
}

#[test]
fn an_item_that_the_log_chooses_after_the_windows_is_given_back() {
    let mut world = World::new("EU868");
    world.enqueue(1, false, &[1]);
    world.hear_868(1_000, &plain_up(10));
    world.run_to(1_250);
    world.no_quorum = true;
    world.run_to(9_000);
    world.restore_quorum();
    assert!(world.seen.sent.is_empty());
    let [record] = &world.seen.records[..] else { panic!("one report") };
    assert_eq!((record.item_id, record.requeue_for), (Some([1; 16]), Some(10)));
}

#[test]
fn an_item_whose_gateway_is_gone_is_given_back_and_not_sent_from_the_cache() {
    let mut world = World::new("EU868");
    world.enqueue(1, false, &[1]);
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(1_250);
    world.no_quorum = true;
    world.run_to(1_500);
    world.state.gateways.insert(GATEWAY, false);
    world.restore_quorum();
    assert_eq!(world.seen.records[0].requeue_for, Some(10));
    world.state.gateways.insert(GATEWAY, true);
    world.hear_868(6_000, &confirmed_up(10));
    world.run_to(9_000);
    assert_eq!(world.seen.sent[0].1.phy_payload.len(), 12, "an acknowledgement alone");
}

#[test]
fn a_node_that_must_restart_at_once_buffers_what_it_is_collecting() {
    let mut world = World::new("EU868");
    world.hear_868(1_000, &plain_up(10));
    world.mac.buffer_uncommitted(world.now());
    world.drain();
    assert_eq!(world.seen.buffered.iter().map(|name| name.f_cnt).collect::<Vec<_>>(), [10]);
}

#[test]
fn ping_slot_info_is_answered_without_class_b_in_the_profile() {
    let mut world = World::new("EU868");
    world.hear_868(0, &data_up(false, 10, FCtrl::default(), &[0x10, 3]));
    world.run_to(3_000);
    assert_eq!(world.seen.sent[0].1.phy_payload[8], 0x10);
}

#[test]
fn a_confirmed_item_of_a_quiet_class_c_device_stays_out_of_its_receive_windows() {
    for (second_uplink_at, goes_in_rx1) in [(7_000, true), (60_000, false)] {
        let mut world = World::new("EU868");
        let radio = crate::RadioSettings { class_c_timeout_s: Some(8), ..Default::default() };
        world.device().profile.radio = Some(radio.into());
        world.hear_868(1_000, &plain_up(10));
        world.run_to(second_uplink_at);
        let link = world.device().session.as_mut().unwrap().link.get_or_insert_default();
        link.class_b_c.get_or_insert_default().gateways = vec![GATEWAY];
        world.enqueue(1, true, &[7]);
        // The uplink may acknowledge a frame that has just left.
        let busy = (DEV_EUI, BusyWith::Frame);
        world.mac.class_b_c.hold(world.now().instant, busy, Duration::from_millis(1_200));
        world.hear_868(second_uplink_at, &plain_up(11));
        world.run_to(second_uplink_at + 1_000);
        let is_sent = world.device().queue[0].state != crate::transition::ItemState::Queued;
        assert_eq!(is_sent, goes_in_rx1, "an uplink at {second_uplink_at} ms");
    }
}

#[test]
fn an_answer_waits_for_the_windows_that_the_gateway_may_refuse_to_another() {
    for (rx2_ack, requests) in [(TxStatus::CollisionPacket, 3), (TxStatus::Ok, 2)] {
        let mut world = World::new("EU868");
        world.acks.extend([Some(TxStatus::CollisionPacket), Some(rx2_ack)]);
        world.ack_after = Duration::from_millis(20);
        world.hear_868(1_000, &confirmed_up(10));
        world.hear_868(1_100, &confirmed_up(11));
        // The first answer's RX2 overlaps both windows of the second, and its TX_ACK is slow.
        world.run_to(1_310);
        world.ack_after = Duration::from_millis(200);
        world.run_to(5_000);
        assert_eq!(world.downlinks().len(), requests, "{rx2_ack:?}");
        let is_busy = world.seen.outcomes.contains(&FrameOutcome::NotSent(NotSent::Busy));
        assert_eq!(is_busy, rx2_ack == TxStatus::Ok);
    }
}
