//! Decides whether a device's values are out of the ranges of its application's thresholds.
//!
//! A value must be out of range for a threshold's duration to raise the alert, and back in range
//! for as long to end it. So a value that flaps around its limit gives at most one alert.

use clock::WallTime;
use store::State;
use store::model::{Device, Measurement, Threshold};

/// Returns the first threshold that justifies an alert about the device.
///
/// * `is_open`: whether the device has such an alert already.
pub(super) fn passed<'a>(
    state: &'a State,
    device: &Device,
    now: WallTime,
    is_open: bool,
) -> Option<&'a Threshold> {
    let values = device.values.as_deref()?;
    state.thresholds_of(device).find(|threshold| {
        values.crossing(threshold).is_some_and(|crossing| {
            let has_lasted = now.since(crossing.since) >= threshold.duration();
            if is_open { crossing.is_out || !has_lasted } else { crossing.is_out && has_lasted }
        })
    })
}

pub(super) fn detail(state: &State, device: &Device, threshold: &Threshold) -> String {
    let of = Measurement::of(state.device_profile(device.device_profile_id), &threshold.key);
    let value = device.values.as_ref().and_then(|values| values.get(&threshold.key));
    let told = value.and_then(|value| {
        let (side, limit) = threshold.passed_by(value.number?)?;
        Some(format!("{} is {}, {side} {}.", of.name, of.with_unit(value), of.with_unit(limit)))
    });
    told.unwrap_or_else(|| format!("{} was out of range, and is no number now.", of.name))
}
