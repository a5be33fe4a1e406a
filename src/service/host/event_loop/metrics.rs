//! Metrics for the Raft log, the disk and the node's main loop. The I/O layer collects these
//! metrics, because [`node::Node`] performs no I/O and cannot measure them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use clock::{Duration, WallTime};
use cluster::clock_skew::seconds;
use reports::Metric;
use reports::metrics::{Histogram, catalog, number};

use crate::health::history_metrics;

/// Upper bounds of the histogram buckets for the commit latency of proposals, in milliseconds.
///
/// Before a proposal is committed, a majority of the members must write it to disk with an fsync.
/// An fsync takes about 1 ms on a good SSD, and 10 ms or more on a hard disk or an SD card. The
/// node abandons a proposal after 5 s, so no measured commit latency is much longer than that.
const PROPOSAL_MS: [u64; 8] = [1, 3, 10, 30, 100, 300, 1_000, 3_000];

/// Statistics on the count and duration of this node's Raft proposals. The proposer updates these
/// statistics, while other tasks read them concurrently to report metrics.
#[derive(Debug)]
pub(crate) struct ProposalStats {
    /// Number of proposals that the cluster has not committed yet.
    waiting: AtomicUsize,
    /// Histogram of the time from submitting a proposal to applying it.
    times: Histogram,
    /// The time of the last commit in microseconds, or 0 if it has been taken.
    last_micros: AtomicU64,
}

impl Default for ProposalStats {
    fn default() -> Self {
        Self {
            waiting: AtomicUsize::new(0),
            times: Histogram::new(&PROPOSAL_MS),
            last_micros: AtomicU64::new(0),
        }
    }
}

impl ProposalStats {
    /// Records how many proposals are waiting to be committed.
    pub(crate) fn set_waiting(&self, waiting: usize) {
        self.waiting.store(waiting, Ordering::Relaxed);
    }

    /// Records that the cluster has committed a proposal.
    ///
    /// * `after`: the time from submitting the proposal until this node applied the committed
    ///   entry.
    pub(crate) fn committed(&self, after: Duration) {
        self.times.observe(after);
        self.last_micros.store(after.as_micros().try_into().unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Returns the time of the last commit, if there was one since the last call.
    pub(crate) fn take_last(&self) -> Option<Duration> {
        let micros = self.last_micros.swap(0, Ordering::Relaxed);
        (micros > 0).then(|| Duration::from_micros(micros))
    }
}

/// A snapshot of a node's measurements, from which the metrics are built. The default value
/// describes a node that has just booted.
#[derive(Debug, Default)]
pub struct Stats {
    /// The percentage of the last few seconds during which the node's main loop was busy.
    pub(crate) load: u32,
    /// Free disk space for new data, in bytes. `None` if the free disk space is unknown.
    pub(crate) free_bytes: Option<u64>,
    /// When the newest scheduled backup began, if the node writes any.
    pub(crate) backup_at: Option<WallTime>,
    /// Datagrams that the kernel has dropped, if it tells.
    pub(crate) udp_drops: Option<u64>,
    /// Whether each member's disk is full, keyed by member name.
    pub(crate) full: BTreeMap<String, bool>,
    /// Number of messages from other nodes that this node's main loop has not handled yet.
    pub(crate) messages: usize,
    /// Each member's replication lag in log entries, keyed by raft id. The map is empty if this
    /// node is not the leader.
    pub(crate) lags: BTreeMap<u64, u64>,
    /// The clock offset of every peer in microseconds, keyed by raft id. An offset is positive if
    /// the peer's wall clock is ahead of this node's clock. A value of `None` means that the
    /// member's clock offset is unknown.
    pub(crate) clocks: BTreeMap<u64, Option<i64>>,
    /// Statistics on the count and duration of this node's Raft proposals since the node booted.
    pub(crate) proposals: Arc<ProposalStats>,
    /// The state of this node's part of the history; `None` while its store is not open.
    pub(crate) history: Option<eventual_store::Status>,
    /// The state of the history's task; `None` while the history is switched off.
    pub(crate) history_health: Option<crate::history::Health>,
}

impl Stats {
    /// Converts the measurements to `Metric` values, the type that [`node::Node`] also uses for its
    /// own metrics.
    pub fn metrics(&self) -> Vec<Metric> {
        let lags = self.lags.iter().map(|(member, lag)| ([member.to_string()], number(*lag)));
        let known = self.clocks.iter().filter_map(|(member, ahead)| Some((member, (*ahead)?)));
        let clocks = known.map(|(member, ahead)| ([member.to_string()], seconds(ahead)));
        let full = self.full.iter().map(|(name, full)| ([name.clone()], f64::from(*full)));
        let backup = self.backup_at.map(|at| at.since(WallTime::UNIX_EPOCH));
        let mut metrics = vec![
            catalog::LOAD_RATIO.single(f64::from(self.load) / 100.0),
            catalog::DISK_FREE_BYTES.export(self.free_bytes.map(|bytes| ([], number(bytes)))),
            catalog::UDP_RECEIVE_DROPS.export(self.udp_drops.map(|drops| ([], drops))),
            catalog::BACKUP_TIMESTAMP_SECONDS
                .export(backup.map(|since| ([], number(since.as_secs())))),
            catalog::DISK_FULL.export(full),
            catalog::LOG_LAG_ENTRIES.export(lags),
            catalog::CLOCK_OFFSET_SECONDS.export(clocks),
            catalog::PROPOSALS_WAITING
                .single(number(self.proposals.waiting.load(Ordering::Relaxed))),
            catalog::MESSAGES_WAITING.single(number(self.messages)),
            catalog::PROPOSAL_SECONDS.single(&self.proposals.times),
        ];
        metrics.extend(history_metrics::of(self.history.as_ref(), self.history_health.as_ref()));
        metrics
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_known_has_no_sample() {
        let stats = Stats::default();
        let of = |name: &str| {
            let all = stats.metrics();
            all.into_iter().find(|metric| metric.name == name).unwrap().samples
        };
        assert!(of("tern_disk_free_bytes").is_empty() && of("tern_log_lag_entries").is_empty());
        stats.proposals.set_waiting(2);
        stats.proposals.committed(Duration::from_millis(10));
        assert_eq!(of("tern_proposals_waiting"), [(Vec::new(), 2.0)]);
        let buckets = of("tern_proposal_seconds").into_iter().map(|(_, count)| count);
        assert_eq!(
            buckets.collect::<Vec<_>>(),
            [0.0, 0.0, 1.0, 1.0, 1.0, 1.0, 1.0, 1.0, 1.0, 0.01]
        );
    }
}
