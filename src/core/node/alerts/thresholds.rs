//! Decides whether a device's values are out of the ranges of its application's thresholds.
//!
//! A value must be out of range for a threshold's duration to raise the alert, and back in range
//! for as long to end it. So a value that flaps around its limit gives at most one alert. An
//! excursion that only late readings show raises the alert at once, although it may be over.

use std::collections::{BTreeMap, BTreeSet};

use clock::WallTime;
use store::State;
use store::alerts::Alert;
use store::model::{Crossing, Device, Excursion, LatestValue, Measurement, Threshold};

/// What is wrong with the values of one device.
#[derive(Clone, Debug)]
pub(super) struct Passed {
    /// A sentence for each value.
    pub(super) detail: String,
    /// Whether it has a value that the open alert does not name.
    pub(super) has_more: bool,
    /// Whether the open alert names a value that is well again.
    pub(super) has_fewer: bool,
    /// Whether late readings have shown an excursion, which no delay can take back.
    pub(super) is_certain: bool,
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
    let mut is_certain = false;
    for threshold in state.thresholds_of(device) {
        let crossing = values.crossing(threshold);
        let excursion = values.excursion(threshold).filter(|one| one.is_news(now));
        if crossing.is_none() && excursion.is_none() {
            continue;
        }
        let of = Measurement::of(profile, &threshold.key);
        // A mail reader takes a line's direction from its first word, so that is not the user's.
        let subject = format!("The value “{}”", of.name);
        let is_told = open.is_some_and(|alert| alert.detail.contains(&subject));
        if is_told {
            told.insert(&threshold.key);
        }
        // A value stays in its alert until it has been back in range for long enough.
        let counts = |crossing: &Crossing| {
            if now.since(crossing.since) >= threshold.duration() {
                crossing.is_out
            } else {
                is_told
            }
        };
        let crossing = crossing.filter(counts);
        let present = || describe(&subject, &of, values.get(&threshold.key), threshold);
        if crossing.is_some_and(|crossing| crossing.is_out) {
            sentences.insert(&threshold.key, present());
        } else if let Some(excursion) = excursion {
            is_certain = true;
            let past = || describe_past(&subject, &of, excursion, threshold);
            sentences.entry(&threshold.key).or_insert_with(past);
        } else if crossing.is_some() {
            sentences.entry(&threshold.key).or_insert_with(present);
        }
    }
    (!sentences.is_empty()).then(|| Passed {
        has_more: sentences.keys().any(|key| !told.contains(key)),
        has_fewer: told.iter().any(|key| !sentences.contains_key(key)),
        is_certain,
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

fn describe_past(
    subject: &str,
    of: &Measurement,
    Excursion { since, until, number, .. }: Excursion,
    threshold: &Threshold,
) -> String {
    let side =
        threshold.passed_by(number).map(|(side, limit)| format!("{side} {}", of.with_unit(limit)));
    let side = side.unwrap_or_else(|| "out of range".to_owned());
    let [since, until] =
        [since, until].map(|at| WallTime::from_unix_secs(at.unix_micros() / 1_000_000));
    format!("{subject} was {side} from {since} to {until}. These readings have come late.")
}
