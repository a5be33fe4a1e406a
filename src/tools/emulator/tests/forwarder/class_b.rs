//! Tests GPS time and beacons of the simulated gateways.

use clock::{GpsTime, Instant};
use gateway::semtech::{TxTiming, Upstream, parse_upstream};
use lorawan::{EU868, TxStatus, US915};

use super::{SIGNAL, at, config, decide, drain, txpk, uplink};
use crate::{
    BeaconConf, Concentrator, Forwarder, ForwarderConfig, ForwarderEffect, GpsConfig, Protocol,
};

/// The GPS time at `micros`. Beacons are due at 10 s, 138 s and so on.
fn gps(micros: u64) -> GpsTime {
    GpsTime::from_micros(1_279_999_990_000_000 + micros)
}

fn started(protocol: Protocol) -> Forwarder {
    let mut forwarder = Forwarder::new(ForwarderConfig {
        protocol,
        gps: Some(GpsConfig::new(gps(0), &EU868)),
        counter_at_zero: u32::MAX - 8_000_000,
        ..config(Concentrator::Sx1302)
    });
    forwarder.start(Instant::ZERO);
    drain(&mut forwarder);
    forwarder
}

/// Returns the starts of the beacons and frames that are due, in microseconds.
fn starts(forwarder: &mut Forwarder, seconds: u64) -> Vec<u64> {
    forwarder.handle_timeout(Instant::from_secs(seconds));
    let start = |effect| {
        let (ForwarderEffect::Beacon(frame) | ForwarderEffect::Transmit(frame)) = effect else {
            return None;
        };
        Some(frame.starts_at.as_micros())
    };
    drain(forwarder).into_iter().filter_map(start).collect()
}

#[test]
fn a_beacon_is_that_of_the_specification() {
    let beacon = BeaconConf::of(&EU868).frame(0xCC02_0000, Instant::ZERO);
    assert_eq!(hex::encode(beacon.phy_payload), "0000000002cca27e00012000008103de55");
    let hopping = BeaconConf::of(&US915).frame(11 * 128, Instant::ZERO);
    assert_eq!((hopping.frequency_hz, hopping.phy_payload.len()), (925_100_000, 23));
}

#[test]
fn uplinks_beacons_and_ping_slots_follow_the_receiver() {
    let mut forwarder = started(Protocol::Udp);
    forwarder.handle_frame(at(1_002_000), &uplink(1_000_000), SIGNAL);
    forwarder.handle_timeout(at(1_100_000));
    let Some(ForwarderEffect::Send { bytes, .. }) = forwarder.poll_effect() else { panic!() };
    let Ok(Upstream::PushData(_, push)) = parse_upstream(&bytes) else { panic!("{bytes:?}") };
    assert_eq!(push.rxpks[0].gps_time, Some(gps(1_000_000)));

    let slot = |micros| txpk(TxTiming::Gps(gps(micros)));
    assert_eq!(decide(&mut forwarder, 2_000_000, &slot(13_000_000)), TxStatus::Ok);
    assert_eq!(starts(&mut forwarder, 20), [10_001_500, 13_000_000]);
    forwarder.set_gps(at(20_000_000), None);
    assert_eq!(decide(&mut forwarder, 20_000_000, &slot(22_000_000)), TxStatus::GpsUnlocked);
    assert!(starts(&mut forwarder, 200).is_empty());
    // The fix returns a leap second ahead.
    forwarder.set_gps(at(200_000_000), Some(gps(1_000_000)));
    assert_eq!(decide(&mut forwarder, 200_000_000, &slot(203_000_000)), TxStatus::Ok);
    assert_eq!(starts(&mut forwarder, 300), [202_000_000, 265_001_500]);
}

#[test]
fn only_class_a_may_use_the_guard_of_a_beacon() {
    let counter = |micros| TxTiming::Counter(started(Protocol::Udp).counter(at(micros)));
    for (timing, status) in [
        (TxTiming::Gps(gps(6_900_000)), TxStatus::Ok),
        (TxTiming::Gps(gps(6_940_000)), TxStatus::CollisionBeacon),
        (TxTiming::Gps(gps(12_150_000)), TxStatus::CollisionBeacon),
        (TxTiming::Gps(gps(12_180_000)), TxStatus::Ok),
        (counter(9_900_000), TxStatus::Ok),
        (counter(9_990_000), TxStatus::CollisionBeacon),
        (counter(12_000_000), TxStatus::CollisionBeacon),
    ] {
        assert_eq!(decide(&mut started(Protocol::Udp), 0, &txpk(timing)), status, "{timing:?}");
    }
    let mut forwarder = started(Protocol::Udp);
    assert_eq!(decide(&mut forwarder, 8_000_000, &txpk(TxTiming::Immediately)), TxStatus::Ok);
    assert_eq!(starts(&mut forwarder, 20), [10_001_500, 12_162_501]);
}

#[test]
fn a_station_sends_beacons_when_told_and_has_no_guard() {
    let mut radio = started(Protocol::Station { token: None });
    assert!(starts(&mut radio, 20).is_empty());
    radio.set_beacons(at(20_000_000), Some(BeaconConf::of(&EU868)));
    let late = txpk(TxTiming::Gps(gps(137_000_000)));
    assert_eq!(decide(&mut radio, 135_000_000, &late), TxStatus::Ok);
    assert_eq!(starts(&mut radio, 140), [137_000_000, 138_001_500]);
}
