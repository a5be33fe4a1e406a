//! The GPS receiver of a simulated gateway, and the times of its beacons.
//!
//! A real forwarder keeps its time for 30 s without a fix, and sends the three beacons that it has
//! queued. Here both end at once. Source: lora_pkt_fwd.c of Lora-net/sx1302_hal 2.1.0.

use clock::{Duration, GpsTime, Instant};
use lorawan::Region;

use super::beacon::{BEACON_PERIOD_S, BeaconConf};
use crate::air::OnAir;

/// TBeaconDelay: from the GPS second to the start of its beacon.
pub(super) const BEACON_DELAY: Duration = Duration::from_micros(1_500);
const PERIOD_US: u64 = BEACON_PERIOD_S as u64 * 1_000_000;

/// The GPS receiver of a gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GpsConfig {
    /// What the receiver says at [`Instant::ZERO`], which need not be true.
    pub at_zero: GpsTime,
    /// The beacons of a packet forwarder. A station sends those of its `router_config` instead.
    pub beacons: Option<BeaconConf>,
}

impl GpsConfig {
    /// Returns a receiver with the beacons of a region.
    #[must_use]
    pub fn new(at_zero: GpsTime, region: &Region) -> Self {
        Self { at_zero, beacons: Some(BeaconConf::of(region)) }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Gps {
    /// `None` without a fix.
    pub(super) at_zero: Option<GpsTime>,
    pub(super) beacons: Option<BeaconConf>,
}

impl Gps {
    pub(super) fn time(&self, at: Instant) -> Option<GpsTime> {
        Some(GpsTime::from_micros(self.at_zero?.as_micros() + at.as_micros()))
    }

    /// Returns the microseconds from `now` to `time`. They wrap, as the counter does.
    pub(super) fn lead_us(&self, now: Instant, time: GpsTime) -> Option<u32> {
        let lead = time.as_micros().wrapping_sub(self.time(now)?.as_micros());
        u32::try_from(lead % (1 << 32)).ok()
    }

    /// Returns the beacon of the first period that begins after `now`.
    pub(super) fn next_beacon(&self, now: Instant) -> Option<OnAir> {
        let time_us = self.time(now)?.as_micros();
        let lead_us = PERIOD_US - time_us % PERIOD_US;
        let second = u32::try_from((time_us + lead_us) / 1_000_000).ok()?;
        let starts_at = now + Duration::from_micros(lead_us) + BEACON_DELAY;
        Some(self.beacons.as_ref()?.frame(second, starts_at))
    }
}
