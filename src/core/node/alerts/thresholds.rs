//! Decides whether a device's values are out of the ranges of its application's thresholds.
//!
//! A value must be out of range for a threshold's duration to raise the alert, and back in range
//! for as long to end it. So a value that flaps around its limit gives at most one alert.

use std::collections::{BTreeMap, BTreeSet};

use clock::WallTime;
use store::State;
use store::alerts::Alert;
use store::model::{Device, LatestValue, Measurement, Threshold};

/// What is wrong with the values of one device.
#[derive(Clone, Debug)]
pub(super) struct Passed {
    /// A sentence for each value.
    pub(super) detail: String,
    /// Whether it has a value that the open alert does not name.
    pub(super) has_more: bool,
    /// Whether the open alert names a value that is well again.
    pub(super) has_fewer: bool,
}

/// Returns `None` if no threshold justifies an alert about the device.
///
/// * `open`: the alert that the device has already.
pub(super) fn passed(
    state: &State,
    device: &Device,
    now: WallTime,
    open: Option<&Alert>,
) -> Option<Passed> {
    let values = device.values.as_deref()?;
    let profile = state.device_profile(device.device_profile_id);
    let (mut sentences, mut told) = (BTreeMap::new(), BTreeSet::new());
    for threshold in state.thresholds_of(device) {
        let Some(crossing) = values.crossing(threshold) else { continue };
        let of = Measurement::of(profile, &threshold.key);
        // A mail reader takes a line's direction from its first word, so that is not the user's.
        let subject = format!("The value “{}”", of.name);
        let is_told = open.is_some_and(|alert| alert.detail.contains(&subject));
        let has_lasted = now.since(crossing.since) >= threshold.duration();
        if is_told {
            told.insert(&threshold.key);
        }
        // A value stays in its alert until it has been back in range for long enough.
        let counts = if has_lasted { crossing.is_out } else { is_told };
        if counts {
            let sentence = describe(&subject, &of, values.get(&threshold.key), threshold);
            if crossing.is_out || !sentences.contains_key(&threshold.key) {
                sentences.insert(&threshold.key, sentence);
            }
        }
    }
    (!sentences.is_empty()).then(|| Passed {
        has_more: sentences.keys().any(|key| !told.contains(key)),
        has_fewer: told.iter().any(|key| !sentences.contains_key(key)),
        detail: sentences.into_values().collect::<Vec<_>>().join(" "),
    })
}

fn describe(
    subject: &str,
    of: &Measurement,
    value: Option<&LatestValue>,
    threshold: &Threshold,
) -> String {
    let Some((value, number)) = value.and_then(|value| Some((value, value.number?))) else {
        return format!("{subject} was out of range, and is no number now.");
    };
    let value = of.with_unit(value);
    match threshold.passed_by(number) {
        Some((side, limit)) => format!("{subject} is {value}, {side} {}.", of.with_unit(limit)),
        None => format!("{subject} has just come back to {value}."),
    }
}
