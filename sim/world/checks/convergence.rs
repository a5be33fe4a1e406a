//! Checks at the end of a run that the nodes have stored the same event log and the same state
//! (invariant S10).
//!
//! There might be no disk that holds the complete Raft log. The newest Raft log entries might not
//! have been replicated yet, so they might exist on just one disk. A node that has installed a
//! snapshot does not have the Raft log entries that precede the snapshot. The simulator therefore
//! assembles a complete Raft log, the reference log, and compares each disk with it. The simulator
//! first collects all Raft log entries that any node has applied. The newest entries might not have
//! been applied yet, so the simulator copies them from a node's disk. The simulator guarantees that
//! a majority of the nodes (the "core") can recover from the injected faults. Within that majority,
//! the node with the longest Raft log supplies the newest entries.
//!
//! Missing Raft log entries on a disk are not an error. However, the entries that a disk does
//! contain must match the log that the simulator has assembled. The simulator also checks that each
//! core node has stored every event that the API returned.

use std::time::Duration;

use api::wire::EventItem;
use api::{Outcome, ops};

use super::audit::{Findings, audit, last_entry};
use crate::clocks::virtual_now;
use crate::oracle::Fact;
use crate::runtime::sleep_virtual;
use crate::world::World;
use crate::world::machine::Machine;
use crate::world::observers::raft_log::LogCopy;

/// Interval between two comparisons of the nodes' event logs.
const LOOKS: Duration = Duration::from_millis(500);

/// Time limit for the nodes' MQTT routing tables to converge after all nodes have started serving.
const ROUTES_WITHIN: Duration = Duration::from_secs(5);

/// The reference Raft log against which the simulator checks every disk.
struct ReferenceLog {
    /// Name of the node from which the newest log entries were copied.
    source: String,
    log: LogCopy,
    /// True if the log combines entries from several nodes.
    common: bool,
}

impl World {
    /// Returns the simulated machines of the given nodes.
    pub(crate) fn machines_of(&self, core: &[String]) -> Vec<Machine> {
        let inside = |machine: &&Machine| core.iter().any(|name| name == machine.name());
        self.machines.iter().filter(inside).cloned().collect()
    }

    /// Waits until the given nodes all return the same event log from their APIs. If the event logs
    /// still differ after `limit`, the function reports a violation.
    pub(crate) async fn agree(&self, core: &[String], limit: Duration) {
        if self.machines.len() == 1 {
            return;
        }
        let end = virtual_now() + limit;
        loop {
            let Err(why) = self.compare_logs(core).await else { return };
            if virtual_now() >= end {
                return self.record.violate("S10", format!("after {limit:?} {why}"));
            }
            sleep_virtual(LOOKS).await;
        }
    }

    /// Waits until the MQTT routing tables of the given nodes have converged. Each node must have
    /// an exact copy of the other nodes' MQTT routes (invariant V2).
    pub(crate) async fn agree_on_routes(&self, core: &[String]) -> Result<(), String> {
        let nodes = self.machines_of(core);
        let [first, _, ..] = &nodes[..] else { return Ok(()) };
        let counts = |name: &String| nodes.iter().any(|one| one.member_name() == *name);
        let end = virtual_now() + ROUTES_WITHIN;
        loop {
            let is_last = virtual_now() >= end;
            let answer = self.operator.of(first).try_call(ops::CheckRoutes.into()).await;
            if let Ok(Outcome::RouteCheck(check)) = &answer
                && !check.unanswered.iter().any(counts)
                && !check.differences.iter().any(|one| counts(&one.holder) && counts(&one.owner))
            {
                return Ok(());
            }
            if is_last {
                return Err(format!("the route tables differ after {ROUTES_WITHIN:?}: {answer:?}"));
            }
            sleep_virtual(LOOKS).await;
        }
    }

    async fn compare_logs(&self, core: &[String]) -> Result<(), String> {
        let mut first: Option<(String, Vec<EventItem>)> = None;
        for machine in self.machines_of(core) {
            let name = machine.name().to_owned();
            let events = self.operator.of(&machine).events(0).await;
            let events =
                events.map_err(|why| format!("{name} does not show its event log: {why}"))?;
            let Some((other, expected)) = &first else {
                first = Some((name, events));
                continue;
            };
            if *expected != events {
                let at = expected.iter().zip(&events).position(|(one, two)| one != two);
                let at = at.unwrap_or(expected.len().min(events.len()));
                return Err(format!("{other} and {name} show different records from {at} on"));
            }
        }
        Ok(())
    }

    /// Powers off all nodes for good, and then inspects the data left on their simulated disks.
    ///
    /// * `shown`: the event log that the API has returned.
    pub(crate) fn audit(&self, core: &[String], shown: &[EventItem]) {
        self.machines.iter().for_each(Machine::power_cut);
        let reference_log = match self.reference_log(core) {
            Ok(reference_log) => reference_log,
            Err(why) => return self.record.violate("audit", why),
        };
        for machine in self.machines.iter().filter(|one| !one.is_in_ram()) {
            let name = machine.name();
            let shown = core.iter().any(|one| one == name).then_some(shown);
            let (image, common) = (machine.disk().image(), reference_log.common);
            match audit(&image, self.seed, (&reference_log.log, common), shown) {
                Ok(findings) => self.report_findings(name, findings, reference_log.source == name),
                Err(why) if machine.may_be_corrupt() => {
                    self.record.note("world", &format!("{name} unreadable: {why}"));
                }
                Err(why) => self.record.violate("audit", format!("{name} unreadable: {why}")),
            }
        }
    }

    fn report_findings(&self, name: &str, findings: Findings, is_truth: bool) {
        for text in findings.wrong {
            self.record.violate("audit", format!("{name}: {text}"));
        }
        let text = format!("{name}: the disk is read");
        if is_truth {
            self.record.fact("world", &text, Fact::Audited(findings.permits));
        } else {
            self.record.note("world", &format!("{text} up to entry {}", findings.through));
        }
    }

    /// Builds the reference Raft log against which the simulator checks every disk. In a
    /// single-node cluster, the function returns that node's own Raft log. In a multi-node cluster,
    /// the function merges the Raft log entries of all nodes.
    fn reference_log(&self, core: &[String]) -> Result<ReferenceLog, String> {
        if let [machine] = self.machines.as_slice() {
            let source = machine.name().to_owned();
            let log = self.record.logs(|all| all.of(&source));
            return Ok(ReferenceLog { source, log, common: false });
        }
        let mut best: Option<(u64, String)> = None;
        for machine in self.machines_of(core).iter().filter(|one| !one.is_in_ram()) {
            let last = match last_entry(&machine.disk().image(), self.seed) {
                Ok(last) => last,
                Err(_) if machine.may_be_corrupt() => continue,
                Err(why) => return Err(format!("{} unreadable: {why}", machine.name())),
            };
            if best.as_ref().is_none_or(|(most, _)| last > *most) {
                best = Some((last, machine.name().to_owned()));
            }
        }
        let (last, source) = best.ok_or("no disk of the core can be read")?;
        let (own, decided) = self.record.logs(|all| (all.of(&source), all.decided()));
        let log = decided.continued_by(&own, last)?;
        Ok(ReferenceLog { source, log, common: true })
    }
}
