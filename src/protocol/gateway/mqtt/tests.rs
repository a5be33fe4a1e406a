//! Ties the structs of `messages` to the descriptors of the crate `proto`, where both have a
//! message. The fields of a sample differ from each other and from their defaults.

use std::fmt::Debug;

use prost::Message;
use serde::de::DeserializeOwned;

use super::messages::{
    Delay, DownlinkTxInfo, Fsk, GpsEpoch, Immediately, Location, Lora, LrFhss, Modulation, Time,
    Timing, UplinkRxInfo, UplinkTxInfo,
};

/// The struct writes numbers, the descriptor turns them into names, and the struct reads those.
fn assert_agrees<T: Message + DeserializeOwned + PartialEq + Debug>(name: &str, sample: &T) {
    let descriptor = proto::event("up").unwrap().parent_pool().get_message_by_name(name).unwrap();
    let json = proto::decode(&descriptor, &sample.encode_to_vec()).unwrap();
    assert_eq!(&serde_json::from_value::<T>(json).unwrap(), sample);
}

fn numbers_of(name: &str) -> Vec<i32> {
    let enumeration = proto::event("up").unwrap().parent_pool().get_enum_by_name(name).unwrap();
    enumeration.values().map(|value| value.number()).collect()
}

fn fsk() -> Modulation {
    let fsk = Fsk { frequency_deviation: 25_000, datarate: 50_000 };
    Modulation { lora: None, fsk: Some(fsk), lr_fhss: None }
}

#[test]
fn modulations_agree_with_the_descriptors() {
    for code_rate in numbers_of("gw.CodeRate") {
        let lora = Lora {
            bandwidth: 125_000,
            spreading_factor: 7,
            polarization_inversion: true,
            code_rate,
        };
        let lr_fhss = LrFhss { operating_channel_width: 137_000, code_rate };
        for modulation in [
            Modulation { lora: Some(lora), ..Modulation::default() },
            Modulation { lr_fhss: Some(lr_fhss), ..Modulation::default() },
            fsk(),
        ] {
            let info = UplinkTxInfo { frequency: 868_100_000, modulation: Some(modulation) };
            assert_agrees("gw.UplinkTxInfo", &info);
        }
    }
}

#[test]
fn receptions_agree_with_the_descriptors() {
    for crc_status in numbers_of("gw.CRCStatus") {
        let info = UplinkRxInfo {
            gateway_id: "0016c001ff10a235".into(),
            gw_time: Some(Time { seconds: 1_700_000_000, nanos: 123_456_000 }),
            time_since_gps_epoch: Some(Time { seconds: 1_384_035_218, nanos: 123_000_000 }),
            fine_time_since_gps_epoch: Some(Time { seconds: 1_384_035_218, nanos: 123_456_789 }),
            rssi: -60,
            snr: 7.5,
            channel: 3,
            rf_chain: 4,
            board: 5,
            antenna: 6,
            location: Some(Location { latitude: 52.5, longitude: 13.25, altitude: 40.0 }),
            context: vec![1, 2, 3, 4],
            metadata: [("site".into(), "roof".into())].into(),
            crc_status,
        };
        assert_agrees("gw.UplinkRxInfo", &info);
    }
}

#[test]
fn transmissions_agree_with_the_descriptors() {
    let time = Some(Time { seconds: 5, nanos: 250_000_000 });
    for timing in [
        Timing { immediately: Some(Immediately {}), delay: None, gps_epoch: None },
        Timing { delay: Some(Delay { delay: time }), ..Timing::default() },
        Timing { gps_epoch: Some(GpsEpoch { time_since_gps_epoch: time }), ..Timing::default() },
    ] {
        let info = DownlinkTxInfo {
            frequency: 869_525_000,
            power: -2,
            modulation: Some(fsk()),
            board: 1,
            antenna: 2,
            timing: Some(timing),
            context: vec![1, 2, 3, 4],
        };
        assert_agrees("gw.DownlinkTxInfo", &info);
    }
}
