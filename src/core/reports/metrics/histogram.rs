//! Counts durations in the buckets of a Prometheus histogram.

use std::sync::atomic::{AtomicU64, Ordering};

use clock::Duration;

use super::number;
use crate::Sample;

/// A histogram of durations. The histogram is lock-free, and can be shared between threads.
#[derive(Debug)]
pub struct Histogram {
    /// Upper bounds of the buckets in milliseconds, in ascending order. The last bucket is
    /// unbounded, so it has no entry in this list.
    limits_ms: &'static [u64],
    /// Number of observations in each bucket. The counts are not cumulative: each observation is
    /// counted in exactly one bucket.
    counts: Vec<AtomicU64>,
    /// Sum of all observed durations, in microseconds.
    sum_micros: AtomicU64,
}

impl Histogram {
    /// Creates an empty histogram.
    ///
    /// * `limits_ms`: upper bounds of the buckets in milliseconds, in ascending order.
    pub fn new(limits_ms: &'static [u64]) -> Self {
        let counts = (0..=limits_ms.len()).map(|_| AtomicU64::new(0)).collect();
        Self { limits_ms, counts, sum_micros: AtomicU64::new(0) }
    }

    /// Records one duration.
    pub fn observe(&self, duration: Duration) {
        let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        let bucket = self.limits_ms.partition_point(|limit| limit * 1_000 < micros);
        if let Some(count) = self.counts.get(bucket) {
            count.fetch_add(1, Ordering::Relaxed);
            self.sum_micros.fetch_add(micros, Ordering::Relaxed);
        }
    }

    /// Returns the samples of the histogram, in the form that
    /// [`crate::MetricKind::Histogram`] describes.
    ///
    /// * `labels`: the labels to attach to every sample.
    pub fn samples(&self, labels: &[(&'static str, String)]) -> Vec<Sample> {
        let limits = self.limits_ms.iter().map(|limit| (number(*limit) / 1_000.0).to_string());
        let mut total = 0;
        let mut samples = Vec::with_capacity(self.counts.len() + 1);
        for (limit, count) in limits.chain(["+Inf".to_owned()]).zip(&self.counts) {
            total += count.load(Ordering::Relaxed);
            let labels = labels.iter().cloned().chain([("le", limit)]).collect();
            samples.push((labels, number(total)));
        }
        let sum_s = number(self.sum_micros.load(Ordering::Relaxed)) / 1e6;
        samples.push((labels.to_vec(), sum_s));
        samples
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_counts_its_limit_and_all_shorter_durations() {
        let times = Histogram::new(&[100, 2_500]);
        for millis in [0, 100, 101, 2_500, 60_000] {
            times.observe(Duration::from_millis(millis));
        }
        times.observe(Duration::from_micros(100_001));
        let color = || ("color", "red".to_owned());
        let bucket = |le: &str, count: f64| (vec![color(), ("le", le.to_owned())], count);
        let sum = (vec![color()], 62.801_001);
        assert_eq!(
            times.samples(&[color()]),
            [bucket("0.1", 2.0), bucket("2.5", 5.0), bucket("+Inf", 6.0), sum]
        );
    }
}
