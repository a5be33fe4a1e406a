//! Tests the parts of a LoRaWAN 1.1 MIC that are not in the frame.

use bytes::Bytes;
use clock::WallTime;
use lorawan::{DataMessage, Direction, FCtrl, MicContext};

use super::world::{GATEWAY, World};
use crate::MacVersion;
use crate::fixtures::{DEV_ADDR, case_keys, lora};
use crate::transition::ItemState;

fn world() -> World {
    let mut world = World::new("EU868");
    world.device().session.as_mut().unwrap().mac_version = MacVersion::V1_1_0;
    world
}

fn frame(tx_ch: u8, acknowledges: Option<u16>) -> Bytes {
    let fctrl = FCtrl { ack: acknowledges.is_some(), ..FCtrl::default() };
    let message = DataMessage {
        direction: Direction::Up,
        confirmed: false,
        dev_addr: DEV_ADDR,
        fctrl,
        fcnt: 10,
        f_opts: &[],
        f_port: Some(1),
        payload: &[1],
    };
    let context = MicContext { conf_fcnt: acknowledges.unwrap_or(0), tx_dr: 0, tx_ch };
    case_keys().ciphers(MacVersion::V1_1_0).seal(&message, context).unwrap().into()
}

#[test]
fn a_copy_on_another_channel_or_rate_does_not_keep_the_true_one_out() {
    let (mut world, frame) = (world(), frame(0, None));
    for radio in [(868_300_000, lora(12, 125)), (868_100_000, lora(9, 125))] {
        assert_eq!(world.hear(0, GATEWAY, 0, radio, &frame).unwrap_err().reason(), "mic_context");
    }
    world.hear_868(1, &frame);
    world.run_to(1_000);
    assert_eq!(world.seen.accepted.len(), 1);
}

#[test]
fn a_channel_that_the_server_has_not_given_costs_no_reading() {
    let mut world = world();
    world.hear(0, GATEWAY, 0, (867_500_000, lora(12, 125)), &frame(5, None)).unwrap();
    world.run_to(1_000);
    assert_eq!(world.seen.accepted.len(), 1);
}

#[test]
fn an_ack_counts_for_the_downlink_that_it_names() {
    for (conf_f_cnt, counts) in [(40, true), (39, false), (20, false)] {
        let mut world = world();
        world.device().session.as_mut().unwrap().a_f_cnt_down.next = 41;
        world.enqueue(1, true, &[1]);
        world.device().queue[0].state =
            ItemState::AwaitsAck { f_cnt_down: 40, since: WallTime::UNIX_EPOCH };
        world.hear_868(0, &frame(0, Some(conf_f_cnt)));
        world.run_to(1_000);
        assert_eq!(world.seen.accepted[0].ack, counts);
    }
}

#[test]
fn of_a_range_ahead_only_the_counters_that_were_sent_are_tried() {
    for (conf_f_cnt, is_read) in [(100, true), (99, false), (101, false)] {
        let mut world = world();
        world.device().session.as_mut().unwrap().a_f_cnt_down.next = 256;
        world.state.local_f_cnts = vec![(100, true)];
        let (radio, frame) = ((868_100_000, lora(12, 125)), frame(0, Some(conf_f_cnt)));
        assert_eq!(world.hear(0, GATEWAY, 0, radio, &frame).is_ok(), is_read);
    }
}

#[test]
fn an_ack_for_a_local_item_of_a_node_out_of_reach_costs_no_reading() {
    for (conf_f_cnt, misses_member, is_read) in
        [(300, true, true), (300, false, false), (200, true, false)]
    {
        let mut world = world();
        world.device().session.as_mut().unwrap().a_f_cnt_down.next = 768;
        (world.state.local_f_cnts, world.state.misses_member) = (vec![(100, true)], misses_member);
        let (radio, frame) = ((868_100_000, lora(12, 125)), frame(0, Some(conf_f_cnt)));
        assert_eq!(world.hear(0, GATEWAY, 0, radio, &frame).is_ok(), is_read);
    }
}
