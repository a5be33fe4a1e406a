//! Measures the nodes' memory usage and task counts, and counts the datagrams that the nodes
//! receive.
//!
//! Memory usage and task counts must stay within fixed limits (invariant S21). A node must count
//! each datagram from a gateway in its metric `tern_gateway_datagrams_total`. The metric has a
//! separate counter for each kind of datagram, including malformed datagrams. Together, a node's
//! datagram counters must add up to the number of datagrams that the network has delivered to it.

use std::time::Duration;

use api::wire::Metric;
use api::{Outcome, ops};
use madsim::runtime::Handle;

use crate::net::Net;
use crate::runtime::sleep_virtual;
use crate::world::machine::{Machine, PORT_GATEWAYS};
use crate::world::operator::Operator;
use crate::world::record::Record;

/// Interval between checks of a node's datagram counters.
const COUNT_EVERY: Duration = Duration::from_secs(5);
/// The simulator waits this long before reading a node's metrics, so that the node can finish
/// processing the datagrams it has received. If another datagram arrives in the meantime, the
/// metrics might not include it yet, so the simulator retries the check.
const QUIET: Duration = Duration::from_millis(50);
/// The maximum number of attempts to get a stable reading of a node's datagram counters. The check
/// has to be repeated if a new datagram arrives while the simulator is reading the node's metrics.
const LOOKS: u32 = 20;
/// Name of the metric that counts the datagrams from gateways.
const DATAGRAMS: &str = "tern_gateway_datagrams_total";

/// Periodically checks that a node's metrics count every datagram that the network has delivered to
/// the node.
pub(crate) async fn count_datagrams(machine: Machine, operator: Operator, record: Record) {
    loop {
        sleep_virtual(COUNT_EVERY).await;
        for _ in 0..LOOKS {
            if compare(&machine, &operator, &record).await {
                break;
            }
        }
    }
}

/// Checks that the number of received datagrams in a node's metrics equals the number that the
/// network delivered. Returns `false` if the caller should retry. A retry is needed if a datagram
/// arrived or the node restarted during the check.
async fn compare(machine: &Machine, operator: &Operator, record: &Record) -> bool {
    let net = Net::current();
    let arrived = || net.delivered_to(machine.id(), PORT_GATEWAYS);
    if machine.node().is_none() {
        // No node is running, so there is nothing to compare.
        return true;
    }
    // A node that was paused might have a backlog of datagrams. The node processes all queued
    // datagrams before it responds to this API call.
    if operator.call(ops::GetMetrics.into()).await.is_err() {
        return true;
    }
    let (boot, before) = (machine.boot_number(), arrived());
    sleep_virtual(QUIET).await;
    if arrived() != before {
        return false;
    }
    let Ok(Outcome::Metrics(families)) = operator.call(ops::GetMetrics.into()).await else {
        return true;
    };
    if (machine.boot_number(), arrived()) != (boot, before) {
        return false;
    }
    record.look(machine.name(), "metrics", format!("{families:?}").as_bytes());
    let (Some(arrived), Some(counted)) = (before, total(&families)) else { return true };
    // A node that has ended leaves datagrams unanswered, so that gateways turn to another.
    if arrived != counted && !machine.has_ended() {
        let text = format!(
            "{arrived} datagrams reached the gateway port of {}, which counts {counted} of them",
            machine.name()
        );
        record.violate("refusals", text);
    }
    true
}

fn total(families: &[Metric]) -> Option<u64> {
    let family = families.iter().find(|family| family.name == DATAGRAMS)?;
    let sum: f64 = family.samples.iter().map(|(_, value)| value).sum();
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a sum of counters, far below 2^53"
    )]
    let sum = sum as u64;
    Some(sum)
}

/// Returns the number of async tasks that are running on a simulated machine.
pub(crate) fn tasks_of(machine: &Machine) -> usize {
    let by_host = Handle::current().metrics().num_tasks_by_node();
    by_host.get(machine.name()).copied().unwrap_or(0)
}

/// Returns how many unregistered gateways a node remembers, or `None` if the node does not respond.
pub(crate) async fn strangers_of(operator: &Operator) -> Option<usize> {
    match operator.call(ops::ListUnknownGateways.into()).await {
        Ok(Outcome::UnknownGateways(list)) => Some(list.result.len()),
        Ok(_) | Err(_) => None,
    }
}

/// Returns the highest memory usage of this process so far, in MiB. Returns `None` if the operating
/// system does not report the memory usage.
pub(crate) fn peak_memory_mib() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    let kib: u64 = line.trim().trim_end_matches("kB").trim().parse().ok()?;
    Some(kib >> 10)
}
