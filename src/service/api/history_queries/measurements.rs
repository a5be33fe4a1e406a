//! Adds to a device's graph what the kinds of its measurements call for: a rate for a counter, and
//! a sum for an amount that each uplink counts anew.

use clock::WallTime;
use store::model::{DeviceProfile, Measurement};

use crate::wire::{Graph, GraphSeries};

pub(crate) const MEANS: &str = "measurements";
pub(crate) const SUMS: &str = "measurementSums";
const RATES: &str = "measurementRates";

/// Keeps the sums of `ABSOLUTE` measurements only, and adds the rates of each `COUNTER`.
pub(crate) fn apply_kinds(graph: &mut Graph, profile: Option<&DeviceProfile>) {
    let mut rates = Vec::new();
    graph.series.retain_mut(|series| {
        if series.name != MEANS && series.name != SUMS {
            return true;
        }
        let measurement = Measurement::of(profile, &series.key);
        if series.name == SUMS {
            series.unit = measurement.unit;
            return measurement.kind == "ABSOLUTE";
        }
        if measurement.kind == "COUNTER" {
            rates.push(GraphSeries {
                name: RATES.to_owned(),
                key: series.key.clone(),
                unit: format!("{}/h", measurement.unit),
                values: per_hour(&graph.times, &series.values),
            });
        }
        true
    });
    graph.series.extend(rates);
}

/// Returns the increase since the last period with a value. A counter that has fallen was reset,
/// and its increase is unknown.
fn per_hour(times: &[WallTime], means: &[Option<f64>]) -> Vec<Option<f64>> {
    let mut last = None;
    let rate = |(time, mean): (&WallTime, &Option<f64>)| {
        let mean = (*mean)?;
        let (then, before): (WallTime, f64) = last.replace((*time, mean))?;
        let rate = (mean - before) * 3_600.0 / time.since(then).as_secs_f64();
        // The means have twelve digits, and their difference fewer.
        format!("{rate:.5e}").parse().ok().filter(|rate: &f64| rate.is_finite() && *rate >= 0.0)
    };
    times.iter().zip(means).map(rate).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_spans_a_gap_and_skips_a_reset() {
        let times = [0, 1, 2, 3, 4, 5].map(|hour| WallTime::from_unix_secs(hour * 3_600));
        let means = [Some(100.0), Some(100.3), None, Some(106.3), Some(2.0), Some(2.0)];
        assert_eq!(per_hour(&times, &means), [None, Some(0.3), None, Some(3.0), None, Some(0.0)]);
    }
}
