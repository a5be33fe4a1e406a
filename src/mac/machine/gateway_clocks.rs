//! Finds out when a gateway heard a frame that it brings late.
//!
//! Many gateways have a wrong clock, and a frame that is taken for an old one gets no answer. So a
//! gateway's time proves a delay only if it was right at an earlier uplink, and has advanced with
//! the concentrator's counter since. The delay is measured on this node's monotonic clock.

use std::collections::BTreeMap;

use clock::{Duration, GpsTime, Instant, Now, WallTime};
use lorawan::{GatewayEui, Uplink};

use crate::Reception;

/// No receive window opens so long after an uplink. RX2 has at most 16 s.
pub(super) const LATE_AFTER: Duration = Duration::from_secs(20);
/// Two clocks agree if they differ by no more, beside their drift.
const TOLERANCE: Duration = Duration::from_secs(2);
/// Two clocks drift apart by at most one part in so many.
const DRIFT_PARTS: u64 = 10_000;

/// What is known of a gateway's clock.
#[derive(Clone, Copy, Debug)]
enum GatewayClock {
    /// It has agreed with the cluster's, when the counter had this value.
    Right { at: Instant, time: WallTime, tmst: u32 },
    /// It has put a frame into the past that another gateway brought at the same moment.
    Wrong,
}

/// The clocks of the registered gateways.
#[derive(Debug, Default)]
pub(super) struct GatewayClocks(BTreeMap<GatewayEui, GatewayClock>);

fn time_of(gps: Option<GpsTime>, own: Option<WallTime>) -> Option<WallTime> {
    gps.map(GpsTime::to_wall).or(own)
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

fn agree(one: WallTime, other: WallTime) -> bool {
    one.since(other).max(other.since(one)) <= TOLERANCE
}

impl GatewayClocks {
    /// Learns from the receptions of an uplink that the cluster has just accepted, and not as late.
    pub(super) fn note(&mut self, now: Now, receptions: &[Reception]) {
        for one in receptions.iter().filter(|one| agree(one.ns_time, now.wall)) {
            let time = time_of(one.gps_micros.map(GpsTime::from_micros), one.gw_time);
            let Some(time) = time else { continue };
            let has_witness = receptions.iter().any(|other| other.gateway != one.gateway);
            if let Some(tmst) = one.known_tmst().filter(|_| agree(time, one.ns_time)) {
                let at = now.instant.saturating_sub(now.wall.since(one.ns_time));
                self.0.insert(one.gateway, GatewayClock::Right { at, time, tmst });
            } else if has_witness && one.ns_time.since(time) > LATE_AFTER {
                self.0.insert(one.gateway, GatewayClock::Wrong);
            }
        }
    }

    /// Returns when the gateway heard a frame, if its receive windows are over for certain.
    pub(super) fn proven_late(&self, now: Instant, rx: &Uplink) -> Option<WallTime> {
        let GatewayClock::Right { at, time, tmst } = *self.0.get(&rx.gateway)? else { return None };
        let heard = time_of(rx.gps_time, rx.gateway_time).filter(|heard| *heard != time)?;
        let advance_us = heard.unix_micros().checked_sub(time.unix_micros())?;
        let [a, b, c, d, ..] = advance_us.to_le_bytes();
        let expected = tmst.wrapping_add(u32::from_le_bytes([a, b, c, d]));
        let off_us = rx.tmst?.wrapping_sub(expected).cast_signed().unsigned_abs();
        let tolerance_us = micros(TOLERANCE) + advance_us.unsigned_abs() / DRIFT_PARTS;
        let delay_us = micros(now.since(at)).checked_sub_signed(advance_us)?;
        let is_late = delay_us > micros(LATE_AFTER) + tolerance_us;
        (u64::from(off_us) <= tolerance_us && is_late).then_some(heard)
    }

    /// Returns a reception's GPS time and the time of its gateway's own clock, unless that gateway
    /// is known to tell wrong times.
    pub(super) fn claims(&self, reception: &Reception) -> impl Iterator<Item = WallTime> {
        let is_wrong = matches!(self.0.get(&reception.gateway), Some(GatewayClock::Wrong));
        let gps = reception.gps_micros.map(|micros| GpsTime::from_micros(micros).to_wall());
        gps.into_iter().chain(reception.gw_time).filter(move |_| !is_wrong)
    }
}
