//! The figures of one run of a benchmark. Source: proc_pid_stat(5), proc_pid_io(5).

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use serde::Serialize;

use super::load::Tally;
use crate::DemoError;

/// The unit of CPU times in /proc (USER_HZ), in milliseconds.
const TICK_MS: f64 = 10.0;

/// What some processes have used since their start.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Usage {
    cpu_ms: f64,
    bytes_written: f64,
    peak_kib: f64,
}

impl Usage {
    /// Returns `None` for no processes.
    pub(super) fn of(pids: &[u32]) -> Result<Option<Self>, DemoError> {
        let mut sum = Self::default();
        for pid in BTreeSet::from_iter(pids) {
            let read = |name| {
                let path = format!("/proc/{pid}/{name}");
                let advice = "it must be a process of this user, on Linux";
                std::fs::read_to_string(&path)
                    .map_err(|error| DemoError::Failed(format!("--pid: {path}: {error}; {advice}")))
            };
            // The second field is the program's name, which may contain spaces.
            let stat = read("stat")?;
            let times = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11);
            sum.cpu_ms +=
                TICK_MS * times.take(2).filter_map(|it| it.parse::<f64>().ok()).sum::<f64>();
            sum.bytes_written += field(&read("io")?, "write_bytes:");
            sum.peak_kib += field(&read("status")?, "VmHWM:");
        }
        Ok((!pids.is_empty()).then_some(sum))
    }
}

fn field(text: &str, name: &str) -> f64 {
    let rest = text.lines().find_map(|line| line.strip_prefix(name));
    rest.and_then(|rest| rest.split_whitespace().next()?.parse().ok()).unwrap_or(0.0)
}

/// Times from the moment at which an uplink was due.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Latency {
    median_ms: f64,
    p99_ms: f64,
    max_ms: f64,
}

impl Latency {
    fn of(mut times: Vec<Duration>) -> Option<Self> {
        times.sort_unstable();
        let last = times.len().checked_sub(1)?;
        let at = |percent: usize| (times[last * percent / 100].as_secs_f64() * 1e4).round() / 10.0;
        Some(Self { median_ms: at(50), p99_ms: at(99), max_ms: at(100) })
    }
}

impl fmt::Display for Latency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { median_ms, p99_ms, max_ms } = self;
        write!(f, "median {median_ms:.1} ms, p99 {p99_ms:.1} ms, max {max_ms:.1} ms")
    }
}

/// What became of the uplinks of one rate.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    rate: u32,
    sent: u32,
    /// Below `rate` if the generator could not keep up.
    sent_per_second: f64,
    delivered: u32,
    delivered_per_second: f64,
    lost: u32,
    duplicates: u32,
    event_latency: Option<Latency>,
    confirmed: u32,
    acknowledged: usize,
    ack_latency: Option<Latency>,
    cpu_ms_per_uplink: Option<f64>,
    bytes_written_per_uplink: Option<f64>,
    peak_memory_mib: Option<f64>,
}

impl Report {
    /// * `usage`: before and after the run.
    pub(super) fn new(rate: u32, tally: &Tally, usage: Option<(Usage, Usage)>) -> Self {
        let events: Vec<Duration> = tally.events.iter().flatten().copied().collect();
        let delivered = u32::try_from(events.len()).unwrap_or(u32::MAX);
        let sending = tally.sent_in.as_secs_f64() + 1.0 / f64::from(rate);
        // The first event is late by the server's own waits, too.
        let waits = events.iter().min().copied().unwrap_or_default();
        let delivering = tally.delivered_in.saturating_sub(waits).as_secs_f64().max(sending);
        let each = |amount: fn(Usage) -> f64| {
            let (before, after) = usage.filter(|_| delivered > 0)?;
            Some((amount(after) - amount(before)) / f64::from(delivered))
        };
        Self {
            rate,
            sent: tally.sent,
            sent_per_second: (f64::from(tally.sent) / sending).round(),
            delivered,
            delivered_per_second: (f64::from(delivered) / delivering).round(),
            lost: tally.sent - delivered,
            duplicates: tally.duplicates,
            event_latency: Latency::of(events),
            confirmed: tally.confirmed,
            acknowledged: tally.acks.len(),
            ack_latency: Latency::of(tally.acks.clone()),
            cpu_ms_per_uplink: each(|usage| usage.cpu_ms),
            bytes_written_per_uplink: each(|usage| usage.bytes_written).map(f64::round),
            peak_memory_mib: usage.map(|(_, after)| (after.peak_kib / 1_024.0).round()),
        }
    }

    /// Whether no event has come, which points to a mistake in the set-up.
    pub const fn is_empty(&self) -> bool {
        self.delivered == 0
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rate, sent, delivered, lost, duplicates, confirmed, acknowledged, .. } = self;
        writeln!(f, "{rate} uplinks a second")?;
        writeln!(f, "  sent       {sent} ({} a second)", self.sent_per_second)?;
        write!(f, "  delivered  {delivered} ({} a second)", self.delivered_per_second)?;
        write!(f, ", {lost} lost, {duplicates} twice")?;
        if let Some(latency) = self.event_latency {
            write!(f, "\n  event      {latency}")?;
        }
        if *confirmed > 0 {
            write!(f, "\n  ACK        {acknowledged} of {confirmed}")?;
            self.ack_latency.iter().try_for_each(|latency| write!(f, ", {latency}"))?;
        }
        if let (Some(cpu), Some(bytes), Some(memory)) =
            (self.cpu_ms_per_uplink, self.bytes_written_per_uplink, self.peak_memory_mib)
        {
            write!(f, "\n  server     {cpu:.3} ms of CPU and {bytes} bytes written an uplink")?;
            write!(f, ", {memory} MiB at most")?;
        }
        if self.sent_per_second < 0.9 * f64::from(*rate) {
            write!(f, "\n  The generator fell behind this rate, and the times include its delay.")?;
        }
        Ok(())
    }
}
