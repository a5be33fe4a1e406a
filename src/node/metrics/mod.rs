//! The metrics that a node collects while it runs. The node counts everything that it rejects,
//! broken down by reason. Histograms record how long it takes to process uplinks.

pub(crate) mod drops;
pub(crate) mod gauges;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use api::wire::{Metric, MetricKind, Sample};
use clock::Duration;
use mac::Milestone;

use crate::metrics::drops::Drops;

/// The names of the counters, with their help texts. Each counter has a single label, `reason`.
const COUNTERS: [(&str, &str); 10] = [
    ("tern_downlinks_total", "Downlinks by result, and frames that were given up."),
    ("tern_gateway_refused_total", "Datagrams of gateways, and parts of them, that were refused."),
    ("tern_mqtt_closed_total", "MQTT connections ended, by cause."),
    ("tern_mqtt_refused_total", "Messages of MQTT clients that were refused."),
    ("tern_network_total", "Datagrams not sent, and connections and messages not accepted."),
    ("tern_events_total", "Events written to the event log, by kind."),
    ("tern_members_total", "What this node has seen of other nodes: suspected, unheard, heard."),
    ("tern_proposals_failed_total", "Raft proposals that failed or timed out, by reason."),
    (
        "tern_uplinks_total",
        "Frames of devices that were received, forwarded or committed; status reports of gateways.",
    ),
    ("tern_uplinks_refused_total", "Frames of devices that were refused, by reason."),
];

/// Name of the gauge that shows whether the node is ready. If the node is no longer a cluster
/// member, the I/O layer reports `tern_ready` as 0.
pub const READY: &str = "tern_ready";

/// Upper bounds of the buckets in the uplink latency histograms, in milliseconds.
///
/// By default, a node spends 200 ms collecting copies of an uplink from different gateways. It then
/// waits another 100 ms before it sends the downlink. At least 300 ms therefore normally pass
/// between receiving an uplink and sending the downlink. The histogram buckets up to 700 ms reveal
/// processing delays on top of this 300 ms wait. The last four bounds are the RX1 and RX2 deadlines
/// for data uplinks and for join-requests. The histogram therefore shows how often a downlink
/// misses its deadline. After a data uplink, the deadline is 800 ms for RX1 and 1,800 ms for RX2.
/// After a join-request, the deadlines are 4,800 ms and 5,800 ms. By default, a downlink must leave
/// the node 200 ms before its window opens (`mac::GATEWAY_DELAY_DEFAULT`). The receive windows open
/// 1 s and 2 s after a data uplink, and 5 s and 6 s after a join-request (LoRaWAN Regional
/// Parameters, RECEIVE_DELAY and JOIN_ACCEPT_DELAY).
const FRAME_MS: [u64; 9] = [100, 250, 350, 500, 700, 800, 1_800, 4_800, 5_800];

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

    /// Returns the samples of the histogram, in the form that [`MetricKind::Histogram`] describes.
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

/// Converts an integer count to `f64`, the type of all metric values. Integers above 2^53 may lose
/// precision in the conversion.
#[expect(clippy::cast_precision_loss, reason = "2^53 of anything are enough")]
pub fn number(count: impl TryInto<u64>) -> f64 {
    let count: u64 = count.try_into().unwrap_or(u64::MAX);
    count as f64
}

/// Creates a gauge without labels. If `value` is `None`, the gauge has no sample.
pub fn gauge(name: &'static str, help: &'static str, value: impl Into<Option<f64>>) -> Metric {
    let value: Option<f64> = value.into();
    let samples = value.into_iter().map(|value| (Vec::new(), value)).collect();
    Metric { name, help, kind: MetricKind::Gauge, samples }
}

/// Creates a gauge with one label.
///
/// * `values`: one `(label value, measurement)` pair for each sample.
pub fn gauge_by(
    name: &'static str,
    help: &'static str,
    label: &'static str,
    values: impl IntoIterator<Item = (String, f64)>,
) -> Metric {
    let samples = values.into_iter().map(|(of, value)| (vec![(label, of)], value)).collect();
    Metric { name, help, kind: MetricKind::Gauge, samples }
}

/// A node's counters and its uplink latency histograms. Each counter is identified by a metric name
/// and a `reason` label.
#[derive(Debug)]
pub struct Metrics {
    counters: BTreeMap<(&'static str, &'static str), u64>,
    accepted: Histogram,
    answered: Histogram,
    pub(crate) drops: Drops,
}

impl Default for Metrics {
    fn default() -> Self {
        let (accepted, answered) = (Histogram::new(&FRAME_MS), Histogram::new(&FRAME_MS));
        Self { counters: BTreeMap::new(), accepted, answered, drops: Drops::default() }
    }
}

impl Metrics {
    /// Adds 1 to a counter.
    pub fn count(&mut self, name: &'static str, reason: &'static str) {
        self.add(name, reason, 1);
    }

    /// Adds `amount` to a counter.
    pub fn add(&mut self, name: &'static str, reason: &'static str, amount: u64) {
        if amount > 0 {
            *self.counters.entry((name, reason)).or_insert(0) += amount;
        }
    }

    /// Returns the value of one counter.
    pub fn get(&self, name: &'static str, reason: &'static str) -> u64 {
        self.counters.get(&(name, reason)).copied().unwrap_or(0)
    }

    /// Records how long an uplink took to reach the processing step `step`, measured from the
    /// arrival of its first copy.
    pub fn reached(&self, step: Milestone, after: Duration) {
        match step {
            Milestone::Accepted => self.accepted.observe(after),
            Milestone::Responded => self.answered.observe(after),
        }
    }

    /// Returns all counters, for the HTTP layer to render as text.
    pub fn export(&self) -> Vec<Metric> {
        let family = |(name, help): &(&'static str, &'static str)| {
            let lowest = (*name, "");
            let of_name = self.counters.range(lowest..).take_while(|((n, _), _)| n == name);
            let sample = |(_, reason): &(&str, &'static str), value: &u64| {
                (vec![("reason", (*reason).to_owned())], number(*value))
            };
            let samples = of_name.map(|(key, value)| sample(key, value)).collect();
            Metric { name, help, kind: MetricKind::Counter, samples }
        };
        COUNTERS.iter().map(family).chain([self.drops.metric()]).collect()
    }

    /// Returns the uplink latency histograms, for the HTTP layer to render.
    pub fn export_times(&self) -> [Metric; 2] {
        let family = |name, help, times: &Histogram| {
            let samples = times.samples(&[]);
            Metric { name, help, kind: MetricKind::Histogram, samples }
        };
        [
            family(
                "tern_uplink_accept_seconds",
                "Time from the first copy of a frame until the frame is committed.",
                &self.accepted,
            ),
            family(
                "tern_uplink_answer_seconds",
                "Time from the receipt of a frame until a gateway is asked to send the answer.",
                &self.answered,
            ),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_come_out_grouped_by_name() {
        let mut metrics = Metrics::default();
        metrics.count("tern_uplinks_refused_total", "mic");
        metrics.count("tern_uplinks_refused_total", "mic");
        metrics.count("tern_uplinks_refused_total", "crc");
        metrics.count("tern_uplinks_total", "accepted");
        let families = metrics.export();
        let of = |name: &str| families.iter().find(|family| family.name == name).unwrap();
        let reason = |text: &str, value: f64| (vec![("reason", text.to_owned())], value);
        assert_eq!(
            of("tern_uplinks_refused_total").samples,
            [reason("crc", 1.0), reason("mic", 2.0)]
        );
        assert_eq!(of("tern_uplinks_total").samples, [reason("accepted", 1.0)]);
        assert!(of("tern_mqtt_closed_total").samples.is_empty());
    }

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
