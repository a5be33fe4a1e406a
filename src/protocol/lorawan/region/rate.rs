//! Helper functions that construct the data rate entries of a region's table.

use crate::region::DataRate;
use crate::{CodeRate, LrFhssCodeRate, Modulation};

/// Makes a LoRa data rate from its spreading factor, its bandwidth in kilohertz and its longest
/// MACPayload in bytes.
pub(crate) const fn lora(spreading_factor: u8, bandwidth_khz: u32, max: u8) -> Option<DataRate> {
    let bandwidth_hz = bandwidth_khz * 1_000;
    let modulation = Modulation::Lora { spreading_factor, bandwidth_hz, code_rate: CodeRate::Cr45 };
    Some(DataRate { modulation, max_mac_payload: [max, max], up: true, down: true })
}

/// Returns the table entry for LoRaWAN's FSK data rate of 50 kbit/s (RP002-1.0.4 §3.2.3).
pub(crate) const fn fsk50(max: u8) -> Option<DataRate> {
    let modulation = Modulation::Fsk { bitrate_bps: 50_000, deviation_hz: 25_000 };
    Some(DataRate { modulation, max_mac_payload: [max, max], up: true, down: true })
}

/// Makes an LR-FHSS data rate from its channel width in kilohertz, its code rate and its longest
/// MACPayload in bytes. Only uplinks use LR-FHSS.
pub(crate) const fn lr_fhss(
    channel_width_khz: u32,
    code_rate: LrFhssCodeRate,
    max: u8,
) -> Option<DataRate> {
    let modulation = Modulation::LrFhss { channel_width_hz: channel_width_khz * 1_000, code_rate };
    Some(DataRate { modulation, max_mac_payload: [max, max], up: true, down: false })
}

/// Returns a copy of `rate` that is marked as valid for uplinks only.
pub(crate) const fn up(rate: Option<DataRate>) -> Option<DataRate> {
    match rate {
        Some(rate) => Some(DataRate { down: false, ..rate }),
        None => None,
    }
}

/// Returns a copy of `rate` that is marked as valid for downlinks only.
pub(crate) const fn down(rate: Option<DataRate>) -> Option<DataRate> {
    match rate {
        Some(rate) => Some(DataRate { up: false, ..rate }),
        None => None,
    }
}

/// Returns a copy of `rate` with its longest MACPayload under the dwell-time limit; 0 forbids it.
pub(crate) const fn dwell(rate: Option<DataRate>, max: u8) -> Option<DataRate> {
    match rate {
        Some(rate) => Some(DataRate { max_mac_payload: [rate.max_mac_payload[0], max], ..rate }),
        None => None,
    }
}

/// Makes a data rate of the 2.4 GHz band, whose code rate is 4/8 with long interleaving.
pub(crate) const fn lora_2400(spreading_factor: u8, max: u8) -> Option<DataRate> {
    let (bandwidth_hz, code_rate) = (812_500, CodeRate::Cr48);
    let modulation = Modulation::Lora { spreading_factor, bandwidth_hz, code_rate };
    Some(DataRate { modulation, max_mac_payload: [max, max], up: true, down: true })
}

/// Fills a table that is indexed by data rate: `first` from DR0 on, and `rest` behind it.
pub(crate) const fn by_dr<T: Copy>(first: &[T], rest: T) -> [T; 16] {
    let (mut all, mut dr) = ([rest; 16], 0);
    while dr < first.len() {
        all[dr] = first[dr];
        dr += 1;
    }
    all
}

/// Returns the first `count` entries of a table that is indexed by data rate, and `rest` behind.
pub(crate) const fn first_of<T: Copy>(all: [T; 16], count: usize, rest: T) -> [T; 16] {
    by_dr(all.split_at(count).0, rest)
}
