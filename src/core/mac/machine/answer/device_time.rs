//! Chooses the time that a DeviceTimeAns tells: a gateway's GPS time, or the node's clock.
//!
//! GPS time is more exact, but a gateway can be off by the leap seconds, a time zone or a whole
//! epoch, and all gateways of one model alike. It is therefore believed only if the node's clock
//! agrees, or has not been set. Source: LoRaWAN 1.0.4 §5.9.

use clock::{GpsTime, WallTime};

use crate::Reception;
use crate::machine::flow::RxInfo;

/// 1 January 2025. A clock that shows less has not been set, as on a machine without a battery.
const CLOCK_SET_AFTER: WallTime = WallTime::from_unix_secs(1_735_689_600);

/// Returns the GPS time at which an uplink has ended.
///
/// * `received`: when this node got the uplink, by its own clock.
pub(super) fn end_of_uplink(copies: &[RxInfo], received: WallTime) -> GpsTime {
    let mut receptions = copies.iter().map(|copy| &copy.reception);
    let believed = if received < CLOCK_SET_AFTER {
        let reported = receptions.filter_map(|one| one.gps_micros.map(GpsTime::from_micros));
        reported.max().filter(|time| time.to_wall() > received)
    } else {
        receptions.find_map(Reception::true_gps_time)
    };
    believed.unwrap_or_else(|| received.to_gps())
}
