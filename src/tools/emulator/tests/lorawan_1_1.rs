//! Tests the device's LoRaWAN 1.1: keys, counters, indications and rejoins.

use lorawan::{
    Aes, DataMessage, DevNonce, DeviceMode, DownlinkMacCommand as Down, EU868, FCtrl, Frame,
    JoinAccept, JoinContext, JoinNonce, JoinReqType, Key, LinkAdrReq, SessionKeys,
    UplinkMacCommand as Up, derive_js_enc_key, derive_js_int_key, derive_session_1_0,
    derive_session_1_1,
};

use crate::tests::mock_server::{APP_KEY, DEV_ADDR, Network};
use crate::tests::script::{DEV_EUI, JOIN_EUI, Script, key, message, seal};
use crate::{Activation, DeviceStatus, DeviceVersion, RejoinType, SendError, Verdict};

const NWK_KEY: Key = key(7);
const REKEY_IND: Up = Up::RekeyInd { minor: 1 };
const TO_DR5: Down = Down::LinkAdrReq(LinkAdrReq {
    data_rate: 5,
    tx_power: 2,
    ch_mask: 3,
    ch_mask_cntl: 0,
    nb_trans: 1,
});

fn joining(omits_rekey_ind: bool) -> Script {
    let mut script = Script::new(&EU868, |config| {
        config.version = DeviceVersion::V1_1;
        config.activation = Activation::Otaa1_1 { nwk_key: NWK_KEY, app_key: APP_KEY };
        config.omits_rekey_ind = omits_rekey_ind;
    });
    script.device.join(script.now).unwrap();
    script
}

fn accept(script: &mut Script, join_req_type: JoinReqType, nonce: u16) -> Verdict {
    let (join_nonce, dev_nonce) = (JoinNonce(u32::from(nonce) + 1), DevNonce(nonce));
    let accept = JoinAccept { opt_neg: true, join_nonce, ..Network::new(&EU868, None).accept };
    let is_join = join_req_type == JoinReqType::Join;
    let enc_key = if is_join { NWK_KEY } else { derive_js_enc_key(&NWK_KEY, DEV_EUI) };
    let context = JoinContext { join_req_type, join_eui: JOIN_EUI, dev_nonce };
    script.keys = derive_session_1_1(&NWK_KEY, &APP_KEY, join_nonce, JOIN_EUI, dev_nonce);
    script.in_rx2(6, accept.encode_1_1(&derive_js_int_key(&NWK_KEY, DEV_EUI), &enc_key, &context))
}

pub(super) fn joined() -> Script {
    let mut script = joining(false);
    accept(&mut script, JoinReqType::Join, 0);
    script.uplink();
    script.reply(&[Down::RekeyConf { minor: 1 }], None);
    script
}

/// Verifies the last rejoin-request, and returns its type and counter.
fn rejoin_request(script: &mut Script) -> (u8, u16) {
    let frame = script.last_sent();
    let Ok(Frame::Rejoin(request)) = Frame::parse(&frame.phy_payload) else { panic!("{frame:?}") };
    let SessionKeys::V1_1 { s_nwk_s_int_key, .. } = &script.keys else { panic!("a 1.0 session") };
    let (kind, js_int_key) = (request.fields.kind(), derive_js_int_key(&NWK_KEY, DEV_EUI));
    assert!(request.verify(&Aes::new(if kind == 1 { &js_int_key } else { s_nwk_s_int_key })));
    (kind, request.fields.rj_count())
}

#[test]
fn a_session_without_rekey_conf_is_abandoned_unless_the_device_is_faulty() {
    for is_faulty in [false, true] {
        let mut script = joining(is_faulty);
        accept(&mut script, JoinReqType::Join, 0);
        for _ in 0..64 {
            assert_eq!(script.uplink().commands.contains(&REKEY_IND), !is_faulty);
            script.reply(&[], None);
        }
        assert_eq!(script.device.is_activated(), is_faulty);
        assert_eq!(script.has(DeviceStatus::SessionAbandoned), !is_faulty);
    }
}

#[test]
fn without_opt_neg_the_session_is_of_1_0() {
    let (mut script, accept) = (joining(false), Network::new(&EU868, None).accept);
    script.in_rx2(6, accept.encode_1_0(&NWK_KEY));
    script.keys = derive_session_1_0(&NWK_KEY, accept.join_nonce, accept.net_id, DevNonce(0));
    assert_eq!(script.device.rejoin(script.now, RejoinType::Type0), Err(SendError::Activation));
    assert_eq!(script.uplink().commands, []);
}

#[test]
fn the_two_downlink_counters_are_separate() {
    let mut script = joined();
    for (f_port, fcnt, verdict) in [
        (Some(1), 0, Verdict::Accepted { fcnt: 0 }),
        (Some(1), 9, Verdict::Accepted { fcnt: 9 }),
        (Some(0), 2, Verdict::Accepted { fcnt: 2 }),
        (None, 2, Verdict::Replayed { fcnt: 2, last: 2 }),
        (Some(1), 3, Verdict::Replayed { fcnt: 3, last: 9 }),
    ] {
        script.uplink();
        let message = DataMessage { f_port, payload: &[], ..message(DEV_ADDR, fcnt) };
        assert_eq!(script.in_rx2(2, seal(&script.keys, &message, 0)), verdict);
    }
}

#[test]
fn an_ack_is_bound_to_the_frame_that_it_acknowledges() {
    let mut script = joined();
    let fctrl = FCtrl { ack: true, ..FCtrl::default() };
    let ack = DataMessage { fctrl, confirmed: true, ..message(DEV_ADDR, 77) };
    for verdict in [Verdict::Mic, Verdict::Accepted { fcnt: 77 }] {
        script.uplink();
        assert_eq!(script.in_rx2(2, seal(&script.keys, &ack, 2)), verdict);
    }
    script.conf_fcnt = 77;
    assert!(script.uplink().fctrl.ack);
}

#[test]
fn a_change_of_class_is_indicated_until_it_is_confirmed() {
    let mut script = joined();
    for (class_c, mode) in [(true, DeviceMode::ClassC), (false, DeviceMode::ClassA)] {
        script.device.set_class_c(class_c);
        for commands in [&[][..], &[Down::DeviceModeConf { mode }]] {
            assert_eq!(script.uplink().commands, [Up::DeviceModeInd { mode }]);
            script.reply(commands, None);
        }
        assert_eq!(script.uplink().commands, []);
    }
}

#[test]
fn a_restart_with_abp_resets_the_radio_settings_but_not_the_counters() {
    let keys = joined().keys;
    let mut script = Script::new(&EU868, |config| {
        config.version = DeviceVersion::V1_1;
        config.activation = Activation::Abp { dev_addr: DEV_ADDR, keys: keys.clone() };
    });
    script.keys = keys;
    for round in 1..=2 {
        assert_eq!(script.uplink().commands, [Up::ResetInd { minor: 1 }]);
        script.reply(&[Down::ResetConf { minor: 1 }, TO_DR5], None);
        assert!(matches!(script.uplink().commands[..], [Up::LinkAdrAns { .. }]));
        script.wait(5);
        script.device.reboot(false);
        assert_eq!(script.device.link_settings(), Some((3, 0, 1)));
        assert_eq!(script.device.next_fcnt_up(), Some(2 * round));
        assert_eq!(script.device.last_fcnt_down(), Some(round));
    }
}

#[test]
fn each_rejoin_brings_new_keys_and_type_2_keeps_the_radio_settings() {
    for (rejoin_type, request, link, channel_count, next_count) in [
        (RejoinType::Type0, JoinReqType::Rejoin0, (3, 0, 1), 3, 1),
        (RejoinType::Type1, JoinReqType::Rejoin1, (3, 0, 1), 3, 3),
        (RejoinType::Type2, JoinReqType::Rejoin2, (5, 2, 1), 2, 1),
    ] {
        let mut script = joined();
        script.uplink();
        script.reply(&[TO_DR5], None);
        script.device.rejoin(script.now, rejoin_type).unwrap();
        script.wait(10);
        assert!(script.has(DeviceStatus::RejoinUnanswered));
        script.device.rejoin(script.now, rejoin_type).unwrap();
        assert_eq!(rejoin_request(&mut script), (request.to_byte(), 2));
        assert_eq!(accept(&mut script.clone(), request, 1), Verdict::JoinMic, "for the first");
        accept(&mut script, request, 2);
        assert_eq!(script.device.link_settings(), Some(link));
        assert_eq!(script.device.enabled_channels().len(), channel_count);
        script.device.rejoin(script.now, rejoin_type).unwrap();
        assert_eq!(rejoin_request(&mut script).1, next_count);
        assert_eq!(script.uplink().commands[0], REKEY_IND);
    }
}

#[test]
fn a_forced_rejoin_is_repeated_until_it_is_accepted_or_the_retries_are_used() {
    let mut script = joined();
    script.uplink();
    let force = Down::ForceRejoinReq { period: 1, max_retries: 1, rejoin_type: 2, data_rate: 4 };
    script.reply(&[force], None);
    let first_at = script.now;
    assert_eq!(rejoin_request(script.own_uplink()), (2, 1));
    assert_eq!(Some(script.last_sent().modulation), EU868.modulation(4));
    let mut accepted = script.clone();
    accept(&mut accepted, JoinReqType::Rejoin2, 1);
    assert_eq!(accepted.device.own_uplink_due(), None);
    assert_eq!(rejoin_request(script.own_uplink()), (2, 2));
    assert!((64..96).contains(&script.now.since(first_at).as_secs()));
    script.wait(10);
    assert_eq!(script.device.own_uplink_due(), None);
}

#[test]
fn periodic_rejoins_follow_the_time_and_the_count() {
    let mut script = joined();
    script.uplink();
    script.reply(&[Down::RejoinParamSetupReq { max_time_n: 0, max_count_n: 0 }], None);
    let set_at = script.now;
    assert_eq!(script.uplink().commands, [Up::RejoinParamSetupAns { time_ok: true }]);
    assert_eq!(rejoin_request(script.own_uplink()), (0, 1));
    assert_eq!(script.now.since(set_at).as_secs(), 1_024);
    for count in 1..=16 {
        script.uplink();
        script.wait(5);
        assert_eq!(script.device.own_uplink_due().unwrap() <= script.now, count == 16);
    }
}

#[test]
fn a_rejoin_listens_on_the_rx2_channel_of_the_session() {
    let mut script = joined();
    script.uplink();
    let freq_hz = 868_100_000;
    script.reply(&[Down::RxParamSetupReq { rx1_dr_offset: 0, rx2_dr: 3, freq_hz }], None);
    script.device.rejoin(script.now, RejoinType::Type0).unwrap();
    let at = script.last_sent().ends_at() + clock::Duration::from_secs(6);
    assert_eq!(script.transmit(at, (freq_hz, 3), vec![0x20; 17]), Ok(Verdict::JoinMic));
}
