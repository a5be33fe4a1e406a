//! Tests the device's class B: the beacon, ping slots and their MAC commands.

use clock::{Duration, Instant};
use lorawan::{
    DataMessage, DevAddr, DownlinkMacCommand as Down, EU868, REGIONS, Region, US915,
    UplinkMacCommand as Up,
};

use crate::tests::mock_server::DEV_ADDR;
use crate::tests::script::{Script, key, message, seal};
use crate::{
    ClassBConfig, DeviceClass, DeviceStatus, Missed, MulticastChannel, MulticastClass,
    MulticastGroup, Verdict,
};

/// The only ping slot of `DEV_ADDR` after the beacons at 128 s and 256 s, computed with OpenSSL.
const SLOTS: [Instant; 2] = [Instant::from_millis(172_510), Instant::from_millis(325_680)];
const EU868_CHANNEL: (u32, u8) = (869_525_000, 3);
const ACCEPTED: Result<Verdict, Missed> = Ok(Verdict::Accepted { fcnt: 50 });

fn searching(region: &'static Region) -> Script {
    let class_b = ClassBConfig { periodicity: 7, beaconless: Duration::from_secs(300) };
    let mut script = Script::new(region, |config| config.class_b = Some(class_b));
    let heard = script.uplink();
    assert_eq!(heard.commands, [Up::DeviceTimeReq, Up::PingSlotInfoReq { periodicity: 7 }]);
    assert!(!heard.fctrl.class_b);
    let time = script.time_ans(0);
    script.reply(&[time, Down::PingSlotInfoAns], None);
    script
}

fn locked(region: &'static Region) -> Script {
    let mut script = searching(region);
    assert_eq!(script.beacon(128, |_| {}), Ok(()), "{}", region.name);
    script
}

fn ping(script: &Script, at: Instant, channel: (u32, u8)) -> Result<Verdict, Missed> {
    script.clone().transmit(at, channel, seal(&script.keys, &message(DEV_ADDR, 50), 0))
}

#[test]
fn it_finds_the_beacon_in_every_region_and_tells_the_network() {
    // No gateway sends beacons at 2.4 GHz.
    for region in REGIONS.iter().filter(|region| region.name != "ISM2400") {
        let heard = locked(region).own_uplink().heard();
        assert!(heard.fctrl.class_b && heard.commands.is_empty(), "{}", region.name);
    }
}

#[test]
fn it_hears_only_its_slot_frequency_and_data_rate() {
    assert_eq!(ping(&searching(&EU868), SLOTS[0], EU868_CHANNEL), Err(Missed::NotListening));
    let script = locked(&EU868);
    for at in SLOTS {
        assert_eq!(ping(&script, at, EU868_CHANNEL), ACCEPTED);
        let next_slot = at + Duration::from_millis(30);
        assert_eq!(ping(&script, next_slot, EU868_CHANNEL), Err(Missed::NotListening));
        assert_eq!(ping(&script, at, (869_525_000, 0)), Err(Missed::Modulation));
    }
    // DEV_ADDR is 4 modulo 8, so the periods 1 and 2 use the channels 5 and 6.
    let (script, listening_hz) = (locked(&US915), 926_900_000);
    assert_eq!(ping(&script, SLOTS[0], (926_300_000, 8)), ACCEPTED);
    assert_eq!(ping(&script, SLOTS[1], (926_300_000, 8)), Err(Missed::Frequency { listening_hz }));
}

#[test]
fn a_confirmed_ping_is_acknowledged_but_its_mac_commands_are_ignored() {
    let mut script = locked(&EU868);
    script.own_uplink();
    let confirmed = DataMessage { confirmed: true, f_opts: &[0x06], ..message(DEV_ADDR, 50) };
    script.transmit(SLOTS[1], EU868_CHANNEL, seal(&script.keys, &confirmed, 0)).unwrap();
    let heard = script.own_uplink().heard();
    assert!(heard.fctrl.ack && heard.commands.is_empty());
}

#[test]
fn a_beacon_that_is_damaged_or_a_second_late_is_not_found() {
    let mut script = searching(&EU868);
    let damaged = script.beacon(128, |frame| frame.phy_payload = vec![1; 17].into());
    assert_eq!(damaged, Err(Missed::NotABeacon));
    let late = script.beacon(128, |frame| frame.starts_at = Instant::from_secs(129));
    assert_eq!(late, Err(Missed::NotListening));
    script.wait(1);
    assert!(script.has(DeviceStatus::BeaconNotFound));
    assert_eq!(script.uplink().commands, [Up::DeviceTimeReq]);
}

#[test]
fn it_returns_to_class_a_after_the_beaconless_time() {
    let mut script = locked(&EU868);
    script.own_uplink().beacon(384, |_| {}).unwrap();
    script.wait(299);
    assert_eq!(script.device.class(), DeviceClass::B);
    script.wait(3);
    assert!(script.has(DeviceStatus::BeaconLost) && !script.device.listens_between_windows());
    let heard = script.own_uplink().heard();
    assert_eq!((heard.fctrl.class_b, heard.commands), (false, vec![Up::DeviceTimeReq]));
}

#[test]
fn the_network_moves_beacon_and_ping_slots_within_the_band() {
    let mut script = searching(&EU868);
    script.uplink();
    for (freq_hz, ok) in [(868_100_000, true), (915_000_000, false)] {
        let channel = Down::PingSlotChannelReq { freq_hz, data_rate: 5 };
        script.reply(&[channel, Down::BeaconFreqReq { freq_hz }], None);
        let answer = Up::PingSlotChannelAns { channel_freq_ok: ok, data_rate_ok: true };
        assert_eq!(script.uplink().commands, [answer, Up::BeaconFreqAns { beacon_freq_ok: ok }]);
        assert_eq!(script.uplink().commands, [answer]);
    }
    assert_eq!(script.beacon(128, |_| {}), Err(Missed::Frequency { listening_hz: 868_100_000 }));
    script.beacon(128, |frame| frame.frequency_hz = 868_100_000).unwrap();
    assert_eq!(ping(&script, SLOTS[0], (868_100_000, 5)), ACCEPTED);
}

#[test]
fn a_group_has_ping_slots_of_its_own() {
    let (mut script, mc_addr) = (locked(&EU868), DevAddr::from_u32(0));
    let class = MulticastClass::B { periodicity: 7 };
    let channel = MulticastChannel { frequency_hz: 0, data_rate: 5, class };
    let (mc_nwk_s_key, mc_app_s_key) = (key(1), key(2));
    let group = MulticastGroup { mc_addr, mc_nwk_s_key, mc_app_s_key, fcnt: 0..=99, channel };
    script.device.set_multicast_group(1, Some(group));
    let phy = seal(&script.keys, &message(mc_addr, 50), 0);
    assert_eq!(script.transmit(Instant::from_millis(185_620), (869_525_000, 5), phy), ACCEPTED);
    assert_eq!(ping(&script, SLOTS[1], EU868_CHANNEL), ACCEPTED);
}
