//! A device's own idea of GPS time. The clock does not drift, and shows 1980 until it is set.
//!
//! Source: Lora-net/LoRaMac-node, `src/system/systime.c`.

use clock::{GpsTime, Instant};

/// The clock that DeviceTimeAns and beacons set, and that AppTimeAns corrects.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct GpsClock {
    /// GPS time minus [`Instant`].
    offset_us: i64,
    /// When the last DeviceTimeAns or beacon arrived.
    pub(crate) set_at: Option<Instant>,
}

impl GpsClock {
    pub(crate) fn time(&self, at: Instant) -> GpsTime {
        GpsTime::from_micros(at.as_micros().saturating_add_signed(self.offset_us))
    }

    /// Whole GPS seconds modulo 2^32, as frames carry them.
    pub(crate) fn seconds(&self, at: Instant) -> u32 {
        u32::try_from(self.time(at).since_epoch().as_secs() % (1 << 32)).unwrap_or(0)
    }

    /// Learns that the time was `time` at the instant `at`.
    pub(crate) fn set(&mut self, now: Instant, time: GpsTime, at: Instant) {
        self.offset_us = time.as_micros().wrapping_sub(at.as_micros()).cast_signed();
        self.set_at = Some(now);
    }

    pub(crate) fn correct(&mut self, now: Instant, seconds: i32) {
        let shown = self.seconds(now);
        let step = i64::from(shown.wrapping_add_signed(seconds)) - i64::from(shown);
        self.offset_us += step * 1_000_000;
    }
}
