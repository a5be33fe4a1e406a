//! Modulations and statuses, to and from their messages.
//!
//! Sources: chirpstack/chirpstack, `api/proto/gw/gw.proto`; chirpstack/chirpstack-concentratord
//! 4.7, `libloragw-2g4/src/hal.rs` and `chirpstack-concentratord-2g4/src/wrapper.rs`.

use lorawan::{CodeRate, CrcStatus, LrFhssCodeRate, Modulation, TxStatus};

use super::messages::{self, Fsk, Lora};
use crate::Failure;

/// In the order of their numbers, from 1.
const CODE_RATES: [CodeRate; 4] = [CodeRate::Cr45, CodeRate::Cr46, CodeRate::Cr47, CodeRate::Cr48];
const STATUSES: [TxStatus; 11] = [
    TxStatus::Ok,
    TxStatus::TooLate,
    TxStatus::TooEarly,
    TxStatus::CollisionPacket,
    TxStatus::CollisionBeacon,
    TxStatus::TxFreq,
    TxStatus::TxPower,
    TxStatus::GpsUnlocked,
    TxStatus::QueueFull,
    TxStatus::InternalError,
    TxStatus::DutyCycleOverflow,
];
const CR_4_6: i32 = 2;
const CR_LI_4_5: i32 = 10;
const CR_LI_4_6: i32 = 11;
const CR_LI_4_8: i32 = 12;
/// The bandwidths of 2.4 GHz in hertz: the true one, and the only figure that Concentratord knows.
const BANDWIDTHS_2G4_HZ: [(u32, u32); 4] =
    [(203_125, 203_000), (406_250, 406_000), (812_500, 812_000), (1_625_000, 1_625_000)];

fn number_in<T: PartialEq>(all: &[T], one: &T) -> i32 {
    (1..).zip(all).find(|(_, it)| *it == one).map_or(0, |(number, _)| number)
}

fn numbered<T: Copy>(all: &[T], number: i32) -> Option<T> {
    all.get(usize::try_from(number).ok()?.checked_sub(1)?).copied()
}

/// Returns `None` for an item that was not tried.
pub(super) fn status(number: i32) -> Option<TxStatus> {
    (number != 0).then(|| numbered(&STATUSES, number).unwrap_or(TxStatus::InternalError))
}

pub(super) fn status_number(status: TxStatus) -> i32 {
    number_in(&STATUSES, &status)
}

/// Older forwarders leave the field out for a good frame, so only a bad CRC is believed.
pub(super) fn crc(number: i32) -> Result<CrcStatus, Failure> {
    if number == 1 { Err(Failure::unreadable("a frame has a bad CRC")) } else { Ok(CrcStatus::Ok) }
}

fn true_bandwidth_hz(reported_hz: u32) -> u32 {
    let found = BANDWIDTHS_2G4_HZ.into_iter().find(|(_, rounded_hz)| *rounded_hz == reported_hz);
    found.map_or(reported_hz, |(true_hz, _)| true_hz)
}

/// Returns `None` for a bandwidth that is not one of 2.4 GHz.
fn rounded_bandwidth_hz(bandwidth_hz: u32) -> Option<u32> {
    let found = BANDWIDTHS_2G4_HZ.into_iter().find(|(true_hz, _)| *true_hz == bandwidth_hz);
    found.map(|(_, rounded_hz)| rounded_hz)
}

/// [`CodeRate`] does not tell the interleaving. An unknown number counts as 4/5.
fn lora_code_rate(number: i32) -> CodeRate {
    match number {
        CR_LI_4_5 => CodeRate::Cr45,
        CR_LI_4_6 => CodeRate::Cr46,
        CR_LI_4_8 => CodeRate::Cr48,
        _ => numbered(&CODE_RATES, number).unwrap_or(CodeRate::Cr45),
    }
}

pub(super) fn modulation(message: &messages::Modulation) -> Option<Modulation> {
    if let Some(lora) = &message.lora {
        return Some(Modulation::Lora {
            spreading_factor: u8::try_from(lora.spreading_factor)
                .ok()
                .filter(|it| (5..=12).contains(it))?,
            bandwidth_hz: Some(true_bandwidth_hz(lora.bandwidth))
                .filter(|it| (7_000..=2_000_000).contains(it))?,
            code_rate: lora_code_rate(lora.code_rate),
        });
    }
    if let Some(fsk) = message.fsk.as_ref().filter(|fsk| (500..=300_000).contains(&fsk.datarate)) {
        return Some(Modulation::Fsk {
            bitrate_bps: fsk.datarate,
            deviation_hz: fsk.frequency_deviation,
        });
    }
    let hopping = message.lr_fhss.as_ref()?;
    let code_rate = if hopping.code_rate == CR_4_6 {
        LrFhssCodeRate::TwoThirds
    } else {
        LrFhssCodeRate::OneThird
    };
    Some(Modulation::LrFhss { channel_width_hz: hopping.operating_channel_width, code_rate })
}

pub(super) fn message(modulation: Modulation, is_downlink: bool) -> messages::Modulation {
    let mut message = messages::Modulation::default();
    match modulation {
        Modulation::Lora { spreading_factor, bandwidth_hz, code_rate } => {
            let rounded_hz = rounded_bandwidth_hz(bandwidth_hz);
            // Every data rate of 2.4 GHz has 4/8 with long interleaving.
            let is_long = rounded_hz.is_some() && code_rate == CodeRate::Cr48;
            message.lora = Some(Lora {
                bandwidth: rounded_hz.unwrap_or(bandwidth_hz),
                spreading_factor: spreading_factor.into(),
                polarization_inversion: is_downlink,
                code_rate: if is_long { CR_LI_4_8 } else { number_in(&CODE_RATES, &code_rate) },
            });
        }
        Modulation::Fsk { bitrate_bps, deviation_hz } => {
            message.fsk = Some(Fsk { frequency_deviation: deviation_hz, datarate: bitrate_bps });
        }
        Modulation::LrFhss { .. } => {}
    }
    message
}

#[cfg(test)]
mod tests {
    use lorawan::{Direction, ISM2400};
    use prost::Message as _;
    use serde_json::json;

    use super::*;

    fn read(bandwidth: u32, code_rate: &str) -> Modulation {
        let lora = json!({"bandwidth": bandwidth, "spreadingFactor": 12, "codeRate": code_rate});
        let parsed: messages::Modulation = serde_json::from_value(json!({"lora": lora})).unwrap();
        modulation(&parsed).unwrap()
    }

    fn sf12(bandwidth_hz: u32, code_rate: CodeRate) -> Modulation {
        Modulation::Lora { spreading_factor: 12, bandwidth_hz, code_rate }
    }

    #[test]
    fn a_gateway_gets_back_the_figures_that_it_reports() {
        for (reported_hz, name, bandwidth_hz) in [
            (203_000, "CR_LI_4_8", 203_125),
            (406_000, "CR_LI_4_8", 406_250),
            (812_000, "CR_LI_4_8", 812_500),
            (1_625_000, "CR_LI_4_8", 1_625_000),
            (500_000, "CR_4_8", 500_000),
        ] {
            let heard = read(reported_hz, name);
            assert_eq!(heard, sf12(bandwidth_hz, CodeRate::Cr48));
            let answer = serde_json::to_value(message(heard, true)).unwrap();
            assert_eq!(answer["lora"]["bandwidth"], reported_hz);
            assert_eq!(answer["lora"]["codeRate"], name);
        }
    }

    #[test]
    fn every_data_rate_of_ism2400_has_the_numbers_of_concentratord() {
        for dr in 0..8 {
            let bytes = message(ISM2400.modulation(dr).unwrap(), true).encode_to_vec();
            let sent = messages::Modulation::decode(bytes.as_slice()).unwrap();
            assert_eq!(ISM2400.dr_of(modulation(&sent).unwrap(), Direction::Up), Some(dr));
            assert_eq!(sent.lora.map(|it| (it.bandwidth, it.code_rate)), Some((812_000, 12)));
        }
    }

    #[test]
    fn the_true_bandwidth_and_the_other_code_rates_are_read() {
        assert_eq!(read(812_500, "CR_LI_4_5"), sf12(812_500, CodeRate::Cr45));
        assert_eq!(read(812_000, "CR_LI_4_6"), sf12(812_500, CodeRate::Cr46));
        assert_eq!(read(125_000, "unknown"), sf12(125_000, CodeRate::Cr45));
    }
}
