//! Chooses the time that a DeviceTimeAns tells: a gateway's GPS time, or the node's clock.
//!
//! GPS time is more exact, but a gateway can be off by the leap seconds, a time zone or a whole
//! epoch, and all gateways of one model alike. It is therefore believed only if the node's clock
//! agrees, or has not been set. Source: LoRaWAN 1.0.4 §5.9.

use clock::{GpsTime, WallTime};

use crate::machine::flow::RxInfo;
use crate::{CLOCK_SET_AFTER, Reception};

/// Returns the GPS time at which an uplink has ended; `None` if nobody knows the time. The device
/// then asks again, whereas it would keep a wrong time.
///
/// * `received`: when this node got the uplink, by its own clock.
pub(super) fn end_of_uplink(copies: &[RxInfo], received: WallTime) -> Option<GpsTime> {
    let mut receptions = copies.iter().map(|copy| &copy.reception);
    let relay = copies.first().and_then(|copy| copy.reception.relay());
    let relayed_micros = relay.map_or(0, |relay| u64::from(relay.delay_ms) * 1_000);
    let at_gateway = if received < CLOCK_SET_AFTER {
        let reported = receptions.filter_map(|one| one.gps_micros.map(GpsTime::from_micros));
        reported.max().filter(|time| time.to_wall() > received)
    } else {
        receptions.find_map(Reception::true_gps_time).or_else(|| Some(received.to_gps()))
    };
    at_gateway.map(|time| GpsTime::from_micros(time.as_micros().saturating_sub(relayed_micros)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_is_not_set_tells_no_time() {
        assert_eq!(end_of_uplink(&[], WallTime::from_unix_secs(60)), None);
        assert_eq!(end_of_uplink(&[], CLOCK_SET_AFTER), Some(CLOCK_SET_AFTER.to_gps()));
    }
}
