//! Builds the class B beacons of a simulated gateway. It shares no code with the server's side.
//!
//! Sources: `thread_down` in lora_pkt_fwd.c of Lora-net/sx1302_hal 2.1.0; `s2e_make_beacon` in
//! `src/lora.c` of lorabasics/basicstation 2.0.6.

use clock::Instant;
use lorawan::{Modulation, Region};

use crate::air::{OnAir, airtime};

pub(super) const BEACON_PERIOD_S: u32 = 128;
/// The default of `beacon_power`, in dBm.
const POWER_DBM: i8 = 14;
/// InfoDesc 0, and the latitude and longitude of the example in LoRaWAN 1.0.4.
const GW_SPECIFIC: [u8; 7] = [0x00, 0x01, 0x20, 0x00, 0x00, 0x81, 0x03];

/// How a gateway sends beacons.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BeaconConf {
    modulation: Modulation,
    frequencies_hz: Vec<u32>,
    /// The offsets of Time and of GwSpecific, and the length.
    layout: [u8; 3],
}

impl BeaconConf {
    /// Returns `None` without a frequency, or if the fields do not fit into the layout.
    pub(crate) fn new(
        modulation: Modulation,
        frequencies_hz: Vec<u32>,
        layout: [u8; 3],
    ) -> Option<Self> {
        let [time, specific, len] = layout.map(usize::from);
        let fits = time + 6 <= specific && specific + GW_SPECIFIC.len() + 2 <= len;
        (fits && !frequencies_hz.is_empty()).then_some(Self { modulation, frequencies_hz, layout })
    }

    /// Returns the beacons of a region.
    #[must_use]
    pub fn of(region: &Region) -> Self {
        let modulation = region.modulation(region.class_b.data_rate);
        let Some(modulation @ Modulation::Lora { spreading_factor, .. }) = modulation else {
            unreachable!("every region has LoRa beacons")
        };
        let layout = match spreading_factor {
            8 => [1, 7, 19],
            9 => [2, 8, 17],
            10 => [3, 9, 19],
            _ => [5, 11, 23],
        };
        Self { modulation, frequencies_hz: region.class_b.beacon_hz.to_vec(), layout }
    }

    /// Returns the beacon of a GPS second.
    #[must_use]
    pub fn frame(&self, beacon_time_s: u32, starts_at: Instant) -> OnAir {
        let [time, specific, len] = self.layout.map(usize::from);
        let mut bytes = vec![0; len];
        bytes[time..][..4].copy_from_slice(&beacon_time_s.to_le_bytes());
        bytes[specific..][..GW_SPECIFIC.len()].copy_from_slice(&GW_SPECIFIC);
        for (start, end) in [(0, specific - 2), (specific, len - 2)] {
            let crc = crc16(&bytes[start..end]);
            bytes[end..][..2].copy_from_slice(&crc.to_le_bytes());
        }
        let channel = (beacon_time_s / BEACON_PERIOD_S) as usize % self.frequencies_hz.len();
        OnAir {
            phy_payload: bytes.into(),
            frequency_hz: self.frequencies_hz[channel],
            modulation: self.modulation,
            inverted_polarity: false,
            eirp_dbm: POWER_DBM,
            starts_at,
            // Within three symbols: a beacon has a longer preamble, and no header.
            airtime: airtime(self.modulation, self.layout[2], false),
        }
    }
}

/// CRC-16/XMODEM.
fn crc16(bytes: &[u8]) -> u16 {
    let shift = |crc: u16, _| (crc << 1) ^ if crc & 0x8000 == 0 { 0 } else { 0x1021 };
    bytes.iter().fold(0, |crc, byte| (0..8).fold(crc ^ (u16::from(*byte) << 8), shift))
}
