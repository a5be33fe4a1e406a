//! The series of a device's decoded numbers: their means, the rate of a counter, and the sum of an
//! amount that each uplink counts anew.

use std::collections::BTreeMap;

use clock::WallTime;
use eventual_store::Counts;
use store::model::{DeviceProfile, Measurement};

use crate::wire::{Graph, GraphSeries};

pub(crate) const MEANS: &str = "measurements";
pub(crate) const SUMS: &str = "measurementSums";
const RATES: &str = "measurementRates";

/// The values of one key in one period.
#[derive(Clone, Copy)]
struct Period {
    sum: f64,
    mean: f64,
    /// The latest value, and its Unix time in seconds.
    reading: (f64, f64),
}

/// Returns all three series of each key.
pub(super) fn series(points: &[(WallTime, Counts)]) -> Vec<GraphSeries> {
    let seconds = |time: WallTime| time.since(WallTime::UNIX_EPOCH).as_secs_f64();
    let length = points.get(1).map_or(0.0, |second| seconds(second.0) - seconds(points[0].0));
    let mut keys = BTreeMap::new();
    // The latest names go first, if a device has had too many.
    for (at, (start, counts)) in points.iter().enumerate().rev() {
        for (key, sum, count) in counts.named() {
            if keys.len() < Counts::NAMES_MAX || keys.contains_key(key) {
                let mean = sum / count as f64;
                // Sums that 0.4 has stored have no latest value.
                let middle = (mean, seconds(*start) + length / 2.0);
                let reading = counts.latest(key).map_or(middle, |(at, value)| (value, at.into()));
                keys.entry(key).or_insert_with(|| vec![None; points.len()])[at] =
                    Some(Period { sum, mean, reading });
            }
        }
    }
    let mut all = Vec::new();
    for name in [MEANS, SUMS, RATES] {
        all.extend(keys.iter().map(|(key, periods)| GraphSeries {
            name: name.to_owned(),
            key: (*key).to_owned(),
            unit: String::new(),
            values: match name {
                MEANS => each(periods, |period| period.mean),
                SUMS => each(periods, |period| period.sum),
                _ => per_hour(periods),
            },
        }));
    }
    all
}

/// Keeps the sums of `ABSOLUTE` measurements only, and the rates of each `COUNTER`.
pub(crate) fn apply_kinds(graph: &mut Graph, profile: Option<&DeviceProfile>) {
    graph.series.retain_mut(|series| {
        let (kind, per) = match series.name.as_str() {
            SUMS => ("ABSOLUTE", ""),
            RATES => ("COUNTER", "/h"),
            _ => return true,
        };
        let measurement = Measurement::of(profile, &series.key);
        series.unit = format!("{}{per}", measurement.unit);
        measurement.kind == kind
    });
}

fn each(periods: &[Option<Period>], value: fn(Period) -> f64) -> Vec<Option<f64>> {
    // Twelve digits hide the error of a sum of binary fractions.
    periods.iter().map(|period| rounded(value((*period)?), 12)).collect()
}

/// Returns the increase from the last reading before each period to the last one in it. A counter
/// that has fallen was reset, and its increase is unknown.
fn per_hour(periods: &[Option<Period>]) -> Vec<Option<f64>> {
    let mut last = None;
    let rate = |period: &Option<Period>| {
        let (value, time) = (*period)?.reading;
        let (before, then): (f64, f64) = last.replace((value, time))?;
        rounded((value - before) * 3_600.0 / (time - then), 6).filter(|rate| *rate >= 0.0)
    };
    periods.iter().map(rate).collect()
}

fn rounded(value: f64, digits: usize) -> Option<f64> {
    format!("{value:.*e}", digits - 1).parse().ok().filter(|value: &f64| value.is_finite())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// * `readings`: each with its minute.
    fn hourly_rates(readings: &[(u32, f64)], change: fn(&mut Counts)) -> Vec<Option<f64>> {
        let hour = |hour: u32| {
            let mut counts = Counts::default();
            for (minute, value) in readings.iter().filter(|(minute, _)| minute / 60 == hour) {
                counts.add_value("litres", minute * 60, *value);
            }
            change(&mut counts);
            let stored = Counts::from_bytes(&counts.to_bytes()).unwrap();
            (WallTime::from_unix_secs(i64::from(hour) * 3_600), stored)
        };
        series(&[0, 1, 2, 3, 4].map(hour)).pop().unwrap().values
    }

    #[test]
    fn a_rate_follows_the_readings_spans_a_gap_and_skips_a_reset() {
        let readings = [(10, 100.0), (50, 200.0), (110, 200.0), (200, 230.3), (250, 2.0)];
        assert_eq!(hourly_rates(&readings, |_| ()), [None, Some(0.0), None, Some(20.2), None]);
    }

    #[test]
    fn sums_of_the_release_before_have_the_rate_of_their_means() {
        let rates = hourly_rates(&[(10, 100.0), (50, 200.0), (110, 200.0)], Counts::forget_latest);
        assert_eq!(rates[..2], [None, Some(50.0)]);
    }
}
