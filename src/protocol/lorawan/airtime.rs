//! Calculates how long a frame stays in the air.
//!
//! Source: Semtech SX1276 datasheet §4.1.1.7 and SX1261/2 datasheet §6.1.4 (LoRa), RP002-1.0.4 §4.

use clock::Duration;

use crate::{CodeRate, LrFhssCodeRate, Modulation};

/// Number of symbols in a LoRaWAN preamble, without the 4.25 symbols of the sync word.
const LORA_PREAMBLE_SYMBOLS: u64 = 8;
/// Number of bytes that an FSK frame has in addition to its payload: preamble, sync word and length
/// field.
const FSK_OVERHEAD: u64 = 5 + 3 + 1;

/// Calculates how long a frame stays in the air.
///
/// * `phy_len`: length of the PHYPayload in bytes, 0 to 255.
/// * `with_crc`: whether the frame has a PHY checksum. LoRaWAN uplinks have a PHY checksum,
///   downlinks do not.
/// * Returns the airtime in whole microseconds, rounded up.
pub fn airtime(modulation: Modulation, phy_len: u8, with_crc: bool) -> Duration {
    match modulation {
        Modulation::Lora { spreading_factor, bandwidth_hz, code_rate } => {
            lora_airtime(spreading_factor, bandwidth_hz, code_rate, phy_len, with_crc)
        }
        Modulation::Fsk { bitrate_bps, .. } => {
            let crc = if with_crc { 2 } else { 0 };
            let bits = (FSK_OVERHEAD + u64::from(phy_len) + crc) * 8;
            Duration::from_micros((bits * 1_000_000).div_ceil(u64::from(bitrate_bps.max(1))))
        }
        Modulation::LrFhss { code_rate, .. } => lr_fhss_airtime(code_rate, phy_len),
    }
}

/// Estimates the airtime of an LR-FHSS frame. Tern never sends LR-FHSS frames, so it does not need
/// the exact airtime. An LR-FHSS frame starts with two or three copies of its header, and each copy
/// takes 0.23 s. An LR-FHSS frame sends its coded bits at 488 bit/s.
fn lr_fhss_airtime(code_rate: LrFhssCodeRate, phy_len: u8) -> Duration {
    let bits = (u64::from(phy_len) + 2) * 8;
    let (headers, coded) = match code_rate {
        LrFhssCodeRate::OneThird => (3, bits * 3),
        LrFhssCodeRate::TwoThirds => (2, bits * 3 / 2),
    };
    Duration::from_micros(headers * 233_472 + coded * 1_000_000 / 488)
}

fn lora_airtime(
    spreading_factor: u8,
    bandwidth_hz: u32,
    code_rate: CodeRate,
    phy_len: u8,
    with_crc: bool,
) -> Duration {
    let sf = i64::from(spreading_factor);
    let bandwidth = u64::from(bandwidth_hz.max(1));
    // LoRa's low data rate optimisation is enabled if a symbol lasts 16 ms or longer. With the low
    // data rate optimisation, each symbol carries two fewer bits.
    let slow = (1_u64 << spreading_factor) * 1_000 >= 16 * bandwidth;
    let bits_per_symbol = 4 * (sf - if slow { 2 } else { 0 });
    // For SF5 and SF6 the sync word has 6.25 symbols instead of 4.25. For SF5 and SF6, the
    // datasheet's formula counts 20 header bits instead of 28.
    let (header_bits, sync_quarters) = if sf < 7 { (20, 25) } else { (28, 17) };
    let crc_bits = if with_crc { 16 } else { 0 };
    let bits = 8 * i64::from(phy_len) + crc_bits - 4 * sf + header_bits;
    let blocks =
        u64::try_from(bits).unwrap_or(0).div_ceil(u64::try_from(bits_per_symbol).unwrap_or(1));
    let symbols_per_block = match code_rate {
        CodeRate::Cr45 => 5,
        CodeRate::Cr46 => 6,
        CodeRate::Cr47 => 7,
        CodeRate::Cr48 => 8,
    };
    let symbols = LORA_PREAMBLE_SYMBOLS + 8 + blocks * symbols_per_block;
    let quarters = symbols * 4 + sync_quarters;
    let chips = quarters << spreading_factor;
    Duration::from_micros((chips * 1_000_000).div_ceil(4 * bandwidth))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lora(spreading_factor: u8, bandwidth_hz: u32) -> Modulation {
        Modulation::Lora { spreading_factor, bandwidth_hz, code_rate: CodeRate::Cr45 }
    }

    #[test]
    fn known_airtimes() {
        // The expected airtimes were calculated by hand with the datasheet's formula, for an
        // explicit header and a preamble of 8 symbols.
        let table = [
            (lora(7, 125_000), 13, true, 46_336),
            (lora(7, 125_000), 23, true, 61_696),
            (lora(12, 125_000), 13, true, 1_155_072),
            (lora(12, 125_000), 23, true, 1_482_752),
            (lora(12, 125_000), 23, false, 1_482_752),
            (lora(11, 125_000), 23, true, 823_296),
            (lora(10, 125_000), 23, true, 370_688),
            (lora(8, 500_000), 51, true, 46_208),
            (lora(12, 500_000), 33, true, 411_648),
        ];
        for (modulation, len, crc, micros) in table {
            let seen = airtime(modulation, len, crc);
            assert_eq!(seen, Duration::from_micros(micros), "{modulation:?}, {len} bytes");
        }
        let fsk = Modulation::Fsk { bitrate_bps: 50_000, deviation_hz: 25_000 };
        assert_eq!(airtime(fsk, 14, true), Duration::from_millis(4));
    }

    #[test]
    fn more_bytes_never_take_less_time() {
        for sf in 5..=12 {
            let mut last = Duration::ZERO;
            for len in 0..=255 {
                let next = airtime(lora(sf, 125_000), len, true);
                assert!(next >= last, "SF{sf}, {len} bytes");
                last = next;
            }
        }
    }
}
