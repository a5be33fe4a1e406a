//! The true time of a run, which the gateways' GPS receivers show.

use clock::{GpsTime, WallTime};
use scenario::{Scenario, selects};

use crate::clocks::EPOCH_UNIX_SECS;

/// A run with class B begins later by all clocks, to have its first beacon at 40 s, not at 110 s.
pub(crate) fn head_start_s(scenario: &Scenario) -> Option<i64> {
    scenario.class_b.devices.as_ref().map(|_| 70)
}

/// The time at which the run begins.
pub(crate) fn epoch(scenario: &Scenario) -> WallTime {
    WallTime::from_unix_secs(EPOCH_UNIX_SECS + head_start_s(scenario).unwrap_or(0))
}

/// The GPS time at which the run begins, if the gateway with this index has a receiver.
pub(super) fn at_zero(scenario: &Scenario, place: u32) -> Option<GpsTime> {
    let class_b = &scenario.class_b;
    (class_b.devices.is_some() && !selects(&class_b.without_gps, place))
        .then(|| epoch(scenario).to_gps())
}
