//! Collects the web layer's metrics, and formats them together with the node's metrics as text for
//! Prometheus.
//!
//! The output uses the Prometheus text exposition format, version 0.0.4. Prometheus,
//! VictoriaMetrics and Telegraf can all read the Prometheus text format. Counter names keep their
//! `_total` suffix in `# TYPE` lines. The OpenMetrics format, by contrast, omits `_total` in
//! `# TYPE` lines.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use api::wire::{Metric, MetricKind};
use reports::metrics::{Histogram, ReasonCounts, catalog};

/// Rate limit for reporting rejected requests in the operator's activity feed. The feed shows each
/// rejection reason at most once every five seconds.
const REPORT_EVERY: Duration = Duration::from_secs(5);
/// Upper bounds of the buckets in the HTTP request duration histogram, in milliseconds.
///
/// Most requests take less than 10 ms. A search through 100,000 devices takes up to 60 ms. Write
/// requests take longer than reads, because they wait for a Raft commit. The server times out a
/// request after 30 s, so no request takes much longer than that.
const REQUEST_MS: [u64; 8] = [3, 10, 30, 100, 300, 1_000, 3_000, 10_000];

/// HTTP method and path of a route.
type RouteKey = (&'static str, &'static str);

/// HTTP request metrics. Requests are counted per route and status code, and their durations are
/// recorded per route.
#[derive(Debug, Default)]
struct Requests {
    counts: BTreeMap<(RouteKey, u16), u64>,
    times: BTreeMap<RouteKey, Histogram>,
}

/// The web layer's counters: handled requests, and rejections by reason.
#[derive(Debug, Default)]
pub(super) struct HttpMetrics {
    requests: Mutex<Requests>,
    refused: Mutex<ReasonCounts>,
    reported: Mutex<BTreeMap<&'static str, (Option<Instant>, u64)>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // A panic cannot leave a counter half updated, so a poisoned lock is safe to use.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl HttpMetrics {
    /// Records a completed request to a known route.
    ///
    /// * `took`: the time from receiving the complete request headers to sending the response
    ///   headers. Pass `None` for a long-polling request (one with the `wait` parameter), because
    ///   the time spent waiting for events would distort the latency histogram.
    pub(super) fn record_request(
        &self,
        verb: &'static str,
        path: &'static str,
        status: u16,
        took: Option<Duration>,
    ) {
        let route = (verb, path);
        let mut requests = lock(&self.requests);
        *requests.counts.entry((route, status)).or_insert(0) += 1;
        if let Some(took) = took {
            let times = requests.times.entry(route).or_insert_with(|| Histogram::new(&REQUEST_MS));
            times.observe(took);
        }
    }

    /// Counts a rejected request or connection.
    pub(super) fn refused(&self, reason: &'static str) {
        lock(&self.refused).count(reason);
    }

    /// Records a rejected request or connection, and decides whether to report it in the node's
    /// activity feed now. Reports are rate-limited to one per reason every five seconds
    /// ([`REPORT_EVERY`]).
    ///
    /// * Returns `None` if the report is suppressed. If a report is due, returns the number of
    ///   rejections with this `reason` since the previous report.
    pub(super) fn should_report(&self, reason: &'static str) -> Option<u64> {
        let now = Instant::now();
        let mut reported = lock(&self.reported);
        let (last, count) = reported.entry(reason).or_insert((None, 0));
        *count += 1;
        if last.is_some_and(|last| now.duration_since(last) < REPORT_EVERY) {
            return None;
        }
        *last = Some(now);
        Some(std::mem::take(count))
    }

    /// Returns the node's metrics, followed by the web layer's metrics, in the Prometheus text
    /// format.
    pub(super) fn text(&self, node: &[Metric]) -> String {
        let mut text = String::new();
        for metric in node.iter().chain(&self.metrics()) {
            family(&mut text, metric);
        }
        text
    }

    fn metrics(&self) -> [Metric; 3] {
        let requests = lock(&self.requests);
        let counts = requests.counts.iter().map(|(&((method, route), status), count)| {
            ([method.to_owned(), route.to_owned(), status.to_string()], count)
        });
        let times = requests.times.iter();
        let times =
            times.map(|(&(method, route), times)| ([method.to_owned(), route.to_owned()], times));
        [
            catalog::HTTP_REQUESTS.export(counts),
            catalog::HTTP_REFUSED.export(lock(&self.refused).samples()),
            catalog::HTTP_REQUEST_SECONDS.export(times),
        ]
    }
}

/// Appends a metric and all its samples to `text`.
fn family(text: &mut String, metric: &Metric) {
    let Metric { name, help, kind, samples } = metric;
    let kind_name = match kind {
        MetricKind::Counter => "counter",
        MetricKind::Gauge => "gauge",
        MetricKind::Histogram => "histogram",
    };
    // Writing to a `String` cannot fail.
    let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind_name}");
    // Histogram buckets are cumulative, so the value of the last bucket is the total count.
    let mut count = 0.0;
    for (labels, value) in samples {
        if *kind != MetricKind::Histogram {
            sample(text, name, "", labels, *value);
        } else if labels.iter().any(|(label, _)| *label == "le") {
            sample(text, name, "_bucket", labels, *value);
            count = *value;
        } else {
            sample(text, name, "_sum", labels, *value);
            sample(text, name, "_count", labels, count);
        }
    }
}

fn sample(text: &mut String, name: &str, part: &str, labels: &[(&str, String)], value: f64) {
    text.push_str(name);
    text.push_str(part);
    for (number, (name, value)) in labels.iter().enumerate() {
        let before = if number == 0 { '{' } else { ',' };
        let _ = write!(text, "{before}{name}=\"{}\"", escaped(value));
    }
    let after = if labels.is_empty() { "" } else { "}" };
    let _ = writeln!(text, "{after} {value}");
}

fn escaped(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_refusals_is_shown_once() {
        let counts = HttpMetrics::default();
        assert_eq!(counts.should_report("body_too_large"), Some(1));
        assert!((0..1_000).all(|_| counts.should_report("body_too_large").is_none()));
        assert_eq!(counts.should_report("not_http"), Some(1));
    }

    #[test]
    fn the_text_is_what_prometheus_reads() {
        let counts = HttpMetrics::default();
        counts.record_request("get", "/api/tenants", 200, Some(Duration::from_millis(20)));
        counts.record_request("get", "/api/tenants", 200, None);
        counts.refused("body_too_large");
        let metric = Metric {
            name: "tern_uplinks_total",
            help: "Frames.",
            kind: MetricKind::Counter,
            samples: vec![(vec![("reason", "a\"b".into())], 3.0), (Vec::new(), 0.5)],
        };
        let text = counts.text(&[metric]);
        for line in [
            "# TYPE tern_uplinks_total counter\ntern_uplinks_total{reason=\"a\\\"b\"} 3\n",
            "\ntern_uplinks_total 0.5\n",
            "tern_http_requests_total{method=\"get\",route=\"/api/tenants\",status=\"200\"} 2\n",
            "tern_http_refused_total{reason=\"body_too_large\"} 1\n",
        ] {
            assert!(text.contains(line), "{line} in {text}");
        }
    }

    #[test]
    fn a_histogram_has_cumulative_buckets_a_sum_and_a_count() {
        let counts = HttpMetrics::default();
        for millis in [2, 250, 250, 20_000] {
            let took = Some(Duration::from_millis(millis));
            counts.record_request("get", "/health", 200, took);
        }
        let text = counts.text(&[]);
        let (_, family) = text.split_once("# TYPE tern_http_request_seconds histogram\n").unwrap();
        let route = "method=\"get\",route=\"/health\"";
        let mut wanted = String::new();
        for (limit, count) in [
            ("0.003", 1),
            ("0.01", 1),
            ("0.03", 1),
            ("0.1", 1),
            ("0.3", 3),
            ("1", 3),
            ("3", 3),
            ("10", 3),
            ("+Inf", 4),
        ] {
            let name = "tern_http_request_seconds_bucket";
            writeln!(wanted, "{name}{{{route},le=\"{limit}\"}} {count}").unwrap();
        }
        writeln!(wanted, "tern_http_request_seconds_sum{{{route}}} 20.502").unwrap();
        writeln!(wanted, "tern_http_request_seconds_count{{{route}}} 4").unwrap();
        assert_eq!(family, wanted);
    }
}
