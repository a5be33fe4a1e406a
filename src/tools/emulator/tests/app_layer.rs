//! Tests the packages of a firmware update, with their messages written out in hexadecimal.
//!
//! The group's session keys are from ChirpStack's tests. The encrypted McKeys, the image's MIC and
//! the ping slot were computed with OpenSSL.

use clock::Instant;
use lorawan::{DataMessage, DevAddr, EU868, SessionKeys, UplinkMacCommand};

use crate::PackageVersion::{self, V1, V2};
use crate::tests::lorawan_1_1;
use crate::tests::script::{Script, key, message, seal};
use crate::{AppLayerConfig, DeviceClass, DeviceEffect, DeviceStatus, Missed, Verdict};

const GROUP_SETUP: &str = "02 01 04030201 010422dd861bcdf35b63c30cb48d1abe 00000000 ffff0000";
const GROUP_SETUP_1_1: &str = "02 01 04030201 eea52a59daa08fe9c0dd9f134d504aa7 00000000 ffff0000";
/// From 256 s on for 128 s, on 869.525 MHz at DR5.
const CLASS_C_SESSION: &str = "04 01 00010000 07 d2ad84 05";
/// FragIndex 1 for group 1: three fragments of two bytes, with one byte of padding.
const FRAG_SETUP_V1: &str = "02 12 0300 02 00 01 0a0b0c0d";
/// The same with AckReception and SessionCnt 5.
const FRAG_SETUP_V2: &str = "02 12 0300 02 40 01 0a0b0c0d 0500 5da6c410";
/// The image "hello" without its fragment 2, and a parity fragment that replaces it.
const FRAGMENTS: [&str; 3] = ["08 0140 6865", "08 0340 6f00", "08 0440 6c6c"];

fn bytes(text: &str) -> Vec<u8> {
    hex::decode(text.replace(' ', "")).unwrap()
}

fn device(version: PackageVersion) -> Script {
    Script::new(&EU868, |config| config.app_layer = Some(AppLayerConfig::new(version, key(5))))
}

fn tell(script: &mut Script, f_port: u8, request: &str) {
    script.uplink();
    script.reply(&[], Some((f_port, &bytes(request))));
}

fn ask(script: &mut Script, f_port: u8, request: &str) -> String {
    tell(script, f_port, request);
    hex::encode(script.own_uplink().heard().payload)
}

fn multicast(script: &mut Script, at_ms: u32, payload: &str) -> Result<Verdict, Missed> {
    let keys = SessionKeys::V1_0 {
        nwk_s_key: "c3f6b388bad6c000b23291ad52c11c7b".parse().unwrap(),
        app_s_key: "95cb4518ee375606735bbacbdce837fa".parse().unwrap(),
    };
    let plain = message(DevAddr::from_u32(0x0102_0304), at_ms / 1_000);
    let phy = seal(&keys, &DataMessage { f_port: Some(201), payload: &bytes(payload), ..plain }, 0);
    script.transmit(Instant::from_millis(at_ms.into()), (869_525_000, 5), phy)
}

fn updating(version: PackageVersion, fragments: &[&str]) -> Script {
    let mut script = device(version);
    assert_eq!(ask(&mut script, 200, GROUP_SETUP), "0201");
    let setup = if version == V1 { FRAG_SETUP_V1 } else { FRAG_SETUP_V2 };
    assert_eq!(ask(&mut script, 201, setup), "0240");
    ask(&mut script, 200, CLASS_C_SESSION);
    for (second, fragment) in (257..).zip(fragments) {
        multicast(&mut script, second * 1_000, fragment).unwrap();
    }
    script
}

fn has_image(script: &Script) -> bool {
    let image = DeviceEffect::Image { descriptor: [10, 11, 12, 13], data: "hello".into() };
    script.effects.contains(&image)
}

#[test]
fn requests_are_answered_or_refused_with_the_reason() {
    let mut script = device(V1);
    for (f_port, request, answer) in [
        (202, "00 7f 00", "000101"),
        (201, "00 02 12", "000301"),
        (200, "00 0301", "0002010305"),
        (200, CLASS_C_SESSION, "0411"),
        (200, GROUP_SETUP, "0201"),
        (200, "01 0f", "01120104030201"),
        (200, "04 01 00010000 07 000000 0f", "040d"),
        (200, "04 01 01000000 07 d2ad84 05", "0411"),
        (200, "0301 010f", "03010100"),
        (201, "02 12 0300 02 08 01 00000000", "0241"),
        (201, "02 12 0040 01 00 00 00000000", "0242"),
        (201, "02 12 0020 f0 00 00 00000000", "0242"),
        (201, FRAG_SETUP_V1, "0240"),
        (201, "0301 0301", "03010305"),
    ] {
        assert_eq!(ask(&mut script, f_port, request), answer, "{request}");
    }
    let mut script = updating(V2, &FRAGMENTS[..1]);
    assert_eq!(ask(&mut script, 200, CLASS_C_SESSION), "0421", "StartMissed");
    assert_eq!(ask(&mut script, 201, FRAG_SETUP_V2), "0250", "SessionCntReplay");
}

#[test]
fn a_correction_applies_once_and_moves_the_session() {
    let mut script = device(V2);
    let request = ask(&mut script, 202, "03 03");
    assert_eq!(request, format!("01{:02x}00000000", script.now.as_micros() / 1_000_000));
    tell(&mut script, 202, "01 64000000 00");
    tell(&mut script, 202, "01 64000000 00");
    assert_eq!(script.device.own_uplink_due(), None);
    ask(&mut script, 200, GROUP_SETUP);
    tell(&mut script, 200, CLASS_C_SESSION);
    let time_to_start = u8::try_from(156 - script.now.as_micros() / 1_000_000).unwrap();
    assert_eq!(script.own_uplink().heard().payload, [4, 1, time_to_start, 0, 0]);
    for (at_ms, is_heard) in [(155_900, false), (157_000, true), (283_900, true), (285_000, false)]
    {
        assert_eq!(multicast(&mut script, at_ms, "").is_ok(), is_heard, "{at_ms}");
    }
}

#[test]
fn device_time_ans_outranks_only_a_correction_in_the_same_downlink() {
    let mut script = device(V1);
    script.device.request_app_time(script.now);
    assert_eq!(script.own_uplink().heard().commands, [UplinkMacCommand::DeviceTimeReq]);
    let time = script.time_ans(100);
    script.reply(&[time], Some((202, &bytes("01 64000000 00"))));
    let shown = |script: &Script| script.device.gps_time(Instant::from_millis(500)).since_epoch();
    assert_eq!(shown(&script).as_secs(), 100);
    tell(&mut script, 202, "01 64000000 00");
    assert_eq!(shown(&script).as_secs(), 200);
}

#[test]
fn only_version_2_asks_for_the_time_periodically() {
    assert!(ask(&mut device(V1), 202, "02 01").starts_with("0201"));
    let mut script = device(V2);
    assert!(ask(&mut script, 202, "02 01").starts_with("0200"));
    let first_at = script.own_uplink().now;
    assert_eq!(script.own_uplink().now.since(first_at).as_secs(), 256);
}

#[test]
fn the_status_tells_what_is_missing_until_the_image_is_rebuilt() {
    assert_eq!(ask(&mut updating(V1, &FRAGMENTS[..2]), 201, "01 02"), "0102400100");
    assert_eq!(ask(&mut updating(V2, &FRAGMENTS[..2]), 201, "01 02"), "0100024001");
    let mut script = updating(V1, &FRAGMENTS);
    assert!(has_image(&script));
    tell(&mut script, 201, "01 02");
    assert_eq!(script.device.own_uplink_due(), None);
    assert_eq!(ask(&mut script, 201, "01 03"), "0103400000");
    script.device.config.app_layer.as_mut().unwrap().reports_lost_fragments = true;
    assert_eq!(ask(&mut script, 201, "01 03"), "0104400100");
}

#[test]
fn version_2_checks_the_mic_and_reports_until_it_is_answered() {
    for (parity, is_right, report) in
        [(FRAGMENTS[2], true, [4, 1]), ("08 0440 ffff", false, [4, 5])]
    {
        let mut script = updating(V2, &[FRAGMENTS[0], FRAGMENTS[1], parity]);
        assert_eq!(has_image(&script), is_right);
        assert_eq!(script.has(DeviceStatus::ImageMicWrong), !is_right);
        assert_eq!(script.own_uplink().heard().payload, report);
        assert_eq!(script.own_uplink().heard().payload, report);
        script.reply(&[], Some((201, &[4, 1])));
        assert_eq!(script.device.own_uplink_due(), None);
    }
}

#[test]
fn a_restart_loses_the_session_and_the_fragments_but_not_the_group() {
    for (version, status) in [(V1, "0100400000"), (V2, "0104004000")] {
        let mut script = updating(version, &FRAGMENTS[..2]);
        script.device.reboot_with_nvm();
        assert_eq!(multicast(&mut script, 260_000, FRAGMENTS[2]), Err(Missed::NotListening));
        assert_eq!(ask(&mut script, 201, "01 03"), status);
        assert_eq!(ask(&mut script, 200, "01 00"), "0110");
    }
}

#[test]
fn a_class_a_device_follows_the_beacon_for_a_class_b_session() {
    let mut script = device(V2);
    ask(&mut script, 200, GROUP_SETUP);
    assert!(ask(&mut script, 200, "05 01 00010000 70 000000 05").starts_with("0501"));
    script.beacon(256, |_| {}).unwrap();
    assert_eq!(multicast(&mut script, 317_160 - 30, ""), Err(Missed::NotListening));
    assert!(matches!(multicast(&mut script, 317_160, ""), Ok(Verdict::Accepted { .. })));
    script.run_until(Instant::from_secs(385));
    assert_eq!((script.device.class(), script.device.poll_timeout()), (DeviceClass::A, None));
}

#[test]
fn with_lorawan_1_1_the_group_key_is_under_the_app_key() {
    let mut script = lorawan_1_1::joined();
    script.device.config.app_layer = Some(AppLayerConfig::new(V1, key(5)));
    ask(&mut script, 200, GROUP_SETUP_1_1);
    ask(&mut script, 200, CLASS_C_SESSION);
    assert_eq!(multicast(&mut script, 257_000, ""), Ok(Verdict::Accepted { fcnt: 257 }));
}
