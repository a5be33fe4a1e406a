//! S21, bounded: a node leaks neither memory nor tasks.
//!
//! The simulator measures the memory usage of its own process, and counts each node's async tasks:
//!
//! * The simulator process stays within the memory limit that the scenario sets in
//!   `bounds.memory_mib`. All simulated nodes run in the simulator's process.
//! * At the end of the run, an idle node must not have more tasks than it had after the setup
//!   phase. A few extra tasks are tolerated, because even an idle node occasionally does some brief
//!   work.
//! * A node remembers only a limited number of unregistered gateways.
//!
//! Source: CWE-770.

use std::collections::BTreeMap;
use std::time::Duration;

use gateway::semtech::UNREGISTERED_MAX;

use super::Violation;

/// An idle node's async task count is allowed to grow by this much over the course of a simulation.
/// Even an idle node can have a few short-lived tasks, for example for a commit, a pending proposal
/// or a closing connection.
const SLACK: usize = 8;

/// A node runs three tasks for each MQTT client: a connection task, a reader and a writer.
const EACH_CLIENT: usize = 3;

/// Checks that nodes leak neither memory nor tasks (invariant S21).
#[derive(Clone, Debug, Default)]
pub struct Bounded {
    /// The number of MQTT clients that are free to reconnect to a different node during the
    /// simulation.
    roaming: usize,
    memory_max_mib: u64,
    memory_mib: u64,
    /// Each node's initial task count. The tasks are counted right after the simulation's setup
    /// phase. At that point, the clients are connected but idle.
    begun: BTreeMap<String, usize>,
    rested: BTreeMap<String, usize>,
}

impl Bounded {
    /// * `memory_max_mib`: the memory limit for the process, in MiB, taken from the scenario's
    ///   `bounds.memory_mib`.
    /// * `roaming`: the number of MQTT clients that are free to reconnect to a different node
    ///   during the simulation.
    pub fn new(memory_max_mib: u64, roaming: usize) -> Self {
        Self { memory_max_mib, roaming, ..Self::default() }
    }

    /// Records a node's task count at the end of the simulation's setup phase.
    pub fn set_up(&mut self, node: &str, tasks: usize) {
        self.begun.insert(node.to_owned(), tasks);
    }

    /// Checks a node for leaked async tasks. The simulator calls this method at the end of the run,
    /// when the node is idle. This check assumes that the same clients are connected as at the end
    /// of the setup phase.
    pub fn at_rest(&mut self, at: Duration, node: &str, tasks: usize) -> Vec<Violation> {
        self.rested.insert(node.to_owned(), tasks);
        // The baseline is the highest task count that any node had after the setup phase. If each
        // node were compared with its own initial task count, a node that later became the Raft
        // leader would seem to leak tasks. A leader runs extra tasks for each follower.
        let begun = self.begun.values().copied().max().unwrap_or(0);
        let text =
            format!("{node} rests with {tasks} tasks, and the most to begin with was {begun}");
        let leaked = tasks > begun + SLACK + EACH_CLIENT * self.roaming;
        leaked.then_some(Violation { invariant: "S21", at, text }).into_iter().collect()
    }

    /// Checks how many unregistered gateways a node remembers. The limit on unregistered gateways
    /// applies separately to each port on which a node listens for gateways. A simulated node
    /// listens for gateways on only one port.
    pub fn strangers(&self, at: Duration, node: &str, gateways: usize) -> Option<Violation> {
        let text = format!(
            "{node} remembers {gateways} unknown gateways, and should forget all but \
             {UNREGISTERED_MAX}"
        );
        let leaked = gateways > UNREGISTERED_MAX;
        leaked.then_some(Violation { invariant: "S21", at, text })
    }

    /// Checks the peak memory usage of the simulator process, given in MiB.
    pub fn memory(&mut self, at: Duration, peak_mib: u64) -> Vec<Violation> {
        let first = self.memory_mib <= self.memory_max_mib;
        self.memory_mib = self.memory_mib.max(peak_mib);
        let text = format!("{peak_mib} MiB of memory, {} are allowed", self.memory_max_mib);
        let beyond = first && peak_mib > self.memory_max_mib;
        beyond.then_some(Violation { invariant: "S21", at, text }).into_iter().collect()
    }

    /// Returns a summary of each node's task count after the setup phase and at the end of the
    /// simulation. The summary omits memory usage, because memory usage varies even between runs
    /// with the same seed.
    pub fn closing(&self) -> String {
        let tasks = self.begun.iter().map(|(node, begun)| {
            let rested = self.rested.get(node).map_or_else(|| "?".to_owned(), usize::to_string);
            format!("{node} began with {begun} tasks and rests with {rested}")
        });
        tasks.collect::<Vec<_>>().join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: Duration = Duration::from_secs(9);

    #[test]
    fn what_stays_within_its_bounds_passes() {
        let mut bounded = Bounded::new(100, 0);
        bounded.set_up("n1", 20);
        assert!(bounded.at_rest(AT, "n1", 20 + SLACK).is_empty());
        assert!(bounded.memory(AT, 100).is_empty());
        assert!(bounded.strangers(AT, "n1", 256).is_none());
        assert_eq!(bounded.closing(), "n1 began with 20 tasks and rests with 28");
    }

    #[test]
    fn leaked_tasks_too_much_memory_and_too_many_strangers_are_caught() {
        let mut bounded = Bounded::new(100, 0);
        bounded.set_up("n1", 20);
        assert_eq!(bounded.at_rest(AT, "n1", 21 + SLACK).len(), 1);
        assert_eq!(bounded.memory(AT, 101).len(), 1);
        assert!(bounded.strangers(AT, "n1", 257).is_some());
        assert!(bounded.memory(AT, 102).is_empty(), "once");
    }

    #[test]
    fn roles_and_clients_may_have_moved() {
        let mut bounded = Bounded::new(100, 2);
        bounded.set_up("n1", 30);
        bounded.set_up("n2", 20);
        let most = 30 + SLACK + 2 * EACH_CLIENT;
        assert!(bounded.at_rest(AT, "n2", most).is_empty());
        assert_eq!(bounded.at_rest(AT, "n2", most + 1).len(), 1);
    }
}
