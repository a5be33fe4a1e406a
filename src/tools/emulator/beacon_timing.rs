//! Reads a beacon, and computes from it when and where the next beacons and ping slots are. It
//! shares no code with the server or the simulated gateway, so that it can find their mistakes.
//!
//! Source: LoRaWAN 1.0.4 §11, §13; Lora-net/LoRaMac-node, `src/mac/LoRaMacClassB.c`.

use clock::{Duration, Instant};
use lorawan::{Aes, DevAddr, Key, Modulation, Region};

use crate::air::OnAir;

pub(crate) const BEACON_PERIOD_S: u32 = 128;
pub(crate) const BEACON_PERIOD: Duration = Duration::from_secs(BEACON_PERIOD_S as u64);
/// TBeaconDelay: a beacon begins this long after its period.
pub(crate) const BEACON_DELAY: Duration = Duration::from_micros(1_500);
const BEACON_RESERVED: Duration = Duration::from_millis(2_120);
const SLOT_LEN_US: u128 = 30_000;
const SLOT_COUNT: u128 = 4_096;
/// Less than half a slot, so that a frame in the neighbouring slot is missed.
const SLOT_TOLERANCE: Duration = Duration::from_millis(10);

/// The 128 s from one beacon to the next.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BeaconPeriod {
    /// GPS seconds at the start.
    pub(crate) time_s: u32,
    pub(crate) starts_at: Instant,
}

impl BeaconPeriod {
    /// Returns the period that a beacon opens; `None` if its length or first CRC is wrong.
    pub(crate) fn parse(region: &Region, frame: &OnAir) -> Option<Self> {
        let Modulation::Lora { spreading_factor, .. } = frame.modulation else { return None };
        if frame.phy_payload.len() != usize::from(region.class_b.beacon_len) {
            return None;
        }
        // RFU and Param take 1 byte at SF8, and one more with each spreading factor.
        let time_at = usize::from(spreading_factor.saturating_sub(7));
        let (covered, rest) = frame.phy_payload.split_at_checked(time_at + 4)?;
        let time_s = u32::from_le_bytes(*covered.last_chunk()?);
        (crc16(covered) == u16::from_le_bytes(*rest.first_chunk()?))
            .then(|| Self { time_s, starts_at: frame.starts_at.saturating_sub(BEACON_DELAY) })
    }

    /// Returns the period that contains `at`: this one or a later one.
    pub(crate) fn advanced_to(self, at: Instant) -> Self {
        let elapsed_s = u32::try_from(at.since(self.starts_at).as_secs()).unwrap_or(u32::MAX);
        let step_s = elapsed_s - elapsed_s % BEACON_PERIOD_S;
        Self {
            time_s: self.time_s.wrapping_add(step_s),
            starts_at: self.starts_at + Duration::from_secs(u64::from(step_s)),
        }
    }

    /// Whether a ping slot of `address` opens at `at`, which must be in this period.
    pub(crate) fn has_ping_slot(self, at: Instant, address: DevAddr, periodicity: u8) -> bool {
        let in_period = (at + SLOT_TOLERANCE).since(self.starts_at);
        let Some(in_window) = in_period.checked_sub(BEACON_RESERVED) else { return false };
        let (slot, late_us) =
            (in_window.as_micros() / SLOT_LEN_US, in_window.as_micros() % SLOT_LEN_US);
        if slot >= SLOT_COUNT || late_us > 2 * SLOT_TOLERANCE.as_micros() {
            return false;
        }
        let mut block = [0; 16];
        block[..4].copy_from_slice(&self.time_s.to_le_bytes());
        block[4..8].copy_from_slice(&address.to_le_bytes());
        let [low, high, ..] = Aes::new(&Key::from_bytes([0; 16])).encrypt_block(block);
        let ping_period = 32 << (periodicity & 7);
        slot % ping_period == u128::from(u16::from_le_bytes([low, high])) % ping_period
    }

    /// Returns `fixed_hz`, or if that is 0, this period's one of the region's frequencies.
    ///
    /// * `address`: the owner of the ping slot; 0 for the beacon.
    pub(crate) fn frequency_hz(self, fixed_hz: u32, hopping_hz: &[u32], address: u32) -> u32 {
        let turn = address.wrapping_add(self.time_s / BEACON_PERIOD_S) as usize;
        match turn.checked_rem(hopping_hz.len()) {
            Some(index) if fixed_hz == 0 => hopping_hz[index],
            _ => fixed_hz,
        }
    }
}

/// CRC-16 with the polynomial 0x1021, starting from 0.
fn crc16(bytes: &[u8]) -> u16 {
    bytes.iter().fold(0, |crc, byte| {
        (0..8).fold(crc ^ (u16::from(*byte) << 8), |crc, _| (crc << 1) ^ ((crc >> 15) * 0x1021))
    })
}

/// How far a device is in following the beacon.
#[derive(Clone, Copy, Debug)]
pub(crate) enum BeaconState {
    /// The device does not listen for beacons.
    Idle,
    /// The device waits for the beacon of this period, which its own clock predicts.
    Searching(BeaconPeriod),
    /// The device has last received the beacon of this period.
    Locked(BeaconPeriod),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_crc_is_that_of_the_specifications_example() {
        assert_eq!(crc16(&[0, 0, 0, 0, 0x02, 0xCC]), 0x7EA2);
    }

    /// The times are those of ChirpStack's tests.
    #[test]
    fn ping_slots_are_at_the_known_times_and_not_beside_them() {
        let first = BeaconPeriod { time_s: 0, starts_at: Instant::ZERO };
        for (periodicity, slot_ms) in [(7, 74_300), (7, 185_620), (6, 12_860), (0, 124_220)] {
            let is_open = |ms| {
                let at = Instant::from_millis(ms);
                first.advanced_to(at).has_ping_slot(at, DevAddr::from_u32(0), periodicity)
            };
            let open: Vec<u64> = (slot_ms - 100..slot_ms + 100).filter(|ms| is_open(*ms)).collect();
            assert_eq!(open, Vec::from_iter(slot_ms - 10..=slot_ms + 10));
            assert!(!is_open(slot_ms + 960), "for periodicity 0, this is in the beacon guard");
        }
    }
}
