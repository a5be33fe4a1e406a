//! The times at which a class B device or multicast group listens.
//!
//! Source: LoRaWAN 1.0.4 §11.1 and §11.2.

use clock::GpsTime;

use crate::{Aes, DevAddr, Key};

const BEACON_PERIOD_S: u64 = 128;
const BEACON_RESERVED_US: u64 = 2_120_000;
const SLOT_US: u64 = 30_000;
const SLOTS: u64 = 4_096;

/// One ping slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PingSlot {
    /// When it opens.
    pub at: GpsTime,
    /// The GPS seconds in the beacon before it.
    pub beacon_time: u32,
}

/// Returns the first ping slot of an address after `after`.
///
/// * `periodicity`: 0..=7; a beacon period has 2^(7 - periodicity) slots.
#[must_use]
pub fn next_ping_slot(dev_addr: DevAddr, periodicity: u8, after: GpsTime) -> PingSlot {
    let ping_period = 32_u64 << periodicity.min(7);
    let cipher = Aes::new(&Key::from_bytes([0; 16]));
    let mut beacon_s = after.as_micros() / 1_000_000 / BEACON_PERIOD_S * BEACON_PERIOD_S;
    loop {
        let beacon_time = u32::try_from(beacon_s % (1 << 32)).unwrap_or(0);
        let mut block = [0; 16];
        block[..4].copy_from_slice(&beacon_time.to_le_bytes());
        block[4..8].copy_from_slice(&dev_addr.to_le_bytes());
        let [low, high, ..] = cipher.encrypt_block(block);
        let offset = u64::from(u16::from_le_bytes([low, high])) % ping_period;
        let first_us = beacon_s * 1_000_000 + BEACON_RESERVED_US + offset * SLOT_US;
        let mut slots = (0..SLOTS / ping_period).map(|n| first_us + n * ping_period * SLOT_US);
        if let Some(at) = slots.find(|at| *at > after.as_micros()) {
            return PingSlot { at: GpsTime::from_micros(at), beacon_time };
        }
        beacon_s += BEACON_PERIOD_S;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_agree_with_known_values() {
        for (periodicity, after_s, at_ms) in
            [(7, 0, 74_300), (7, 120, 185_620), (6, 0, 12_860), (0, 124, 124_220)]
        {
            let after = GpsTime::from_micros(after_s * 1_000_000);
            let slot = next_ping_slot(DevAddr::from_u32(0), periodicity, after);
            assert_eq!(slot.at.as_micros(), at_ms * 1_000);
        }
    }
}
