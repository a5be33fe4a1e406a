//! Checks the cluster at the end of a run.
//!
//! After the simulator has stopped injecting faults, the nodes must recover (invariants V1, V2 and
//! V7). The simulator then checks that the event log and the nodes' disks match what it observed
//! during the run (invariants S6, S7 and S9).

use std::collections::BTreeSet;
use std::time::Duration;

use madsim::task::NodeId;
use scenario::{Fault, FaultKind};

use crate::clocks::virtual_now;
use crate::invariants::Rule;
use crate::marks::Mark;
use crate::measures::Measure;
use crate::net::Quality;
use crate::oracle::{Event, Fact};
use crate::runtime::{locked, sleep_virtual};
use crate::sometimes;
use crate::world::machine::{Machine, PORT_MQTT};
use crate::world::mqtt_client::ClientRole;
use crate::world::observers::event_log::{self, EventReader};
use crate::world::observers::resources;
use crate::world::{Counts, World};

/// The probability that a gateway or client is picked to have its faults healed at the end of a
/// run. The simulator always picks at least one gateway and one client.
const IN_CORE: f64 = 0.75;
/// Polling interval while the simulator waits for a condition.
const LOOKS: Duration = Duration::from_millis(100);
/// After the devices have been called, what they have sent needs this long to arrive everywhere.
const AFTER_CALL: Duration = Duration::from_secs(30);

impl World {
    /// Calls every device that has been at work, while the faults of a steady run are in force.
    pub(crate) async fn call_under_faults(&self) {
        self.fleet.rest();
        let mut places = self.registered_devices();
        places.pop();
        self.call_devices(&self.scenario.hosts(), places).await;
    }

    /// Heals the faults of a random subset of the hosts, the *core*, which must then serve although
    /// the other faults stay. Returns the names of the core, and whether it serves.
    pub(crate) async fn come_to_rest(&self) -> (Vec<String>, bool) {
        let core = self.draw_core();
        self.record.fact("world", &format!("calm; the core: {}", core.join(" ")), Fact::Calm);
        self.heal(&core).await;
        self.net.set_quality(Quality::default());
        self.fleet.rest();
        let (healed_at, nodes) = (virtual_now(), self.machines_of(&core));
        let addresses: Vec<_> = nodes.iter().map(|machine| machine.socket(PORT_MQTT)).collect();
        self.clients.iter().for_each(|(_, client)| client.rest(&addresses));
        nodes.iter().for_each(Machine::start);
        self.fleet.stay_with(&nodes.iter().map(Machine::id).collect());
        self.operator.stay_with(nodes);
        let ready_within = self.scenario.bounds.ready_within.0;
        let inside = |machine: &Machine| core.iter().any(|name| name == machine.name());
        self.record.judged(Rule::Starts);
        if let Err(why) = self.serve_within(ready_within, inside).await {
            self.unmet(&core, format!("V1: {why} after {ready_within:?}"));
            return (core, false);
        }
        self.record.judged(Rule::Routes);
        if let Err(why) = self.agree_on_routes(&core).await {
            self.unmet(&core, format!("V2: {why}"));
        }
        // The core cannot know a session that only a leaving or damaged node has.
        if self.machines.iter().all(|it| inside(it) || !self.record.has_local_data(it.name())) {
            self.call_devices(&core, self.registered_devices()).await;
        }
        self.settle(&core, healed_at).await;
        let since = healed_at.max(virtual_now().saturating_sub(AFTER_CALL));
        if let Err(why) = self.equal_histories(&core, since).await {
            self.unmet(&core, format!("V3: {why}"));
        }
        self.record.fact("world", "at rest", Fact::Rested { core: core.clone() });
        (core, true)
    }

    /// Heals the faults outside the core. Unless the core was all there is, the gateways return to
    /// their first nodes, and every device is called again. Returns the nodes that are not lost.
    pub(crate) async fn heal_rest(&self, core: &[String]) -> Option<Vec<Machine>> {
        let had_faults = !locked(&self.unhealed).is_empty();
        let healed = self.heal_all(core).await;
        let nodes = healed.map_err(|why| self.unmet(core, format!("V1: {why}"))).ok()?;
        let (healed_at, mut hosts) = (virtual_now(), self.scenario.hosts());
        let outside = hosts.split_off(self.machines.len());
        hosts.retain(|name| nodes.iter().any(|machine| machine.name() == name));
        hosts.extend(outside);
        if had_faults || nodes.iter().any(|node| !core.iter().any(|name| name == node.name())) {
            self.fleet.stay_with(&nodes.iter().map(Machine::id).collect());
            self.call_devices(&hosts, self.registered_devices()).await;
        }
        self.settle(&hosts, healed_at).await;
        Some(nodes)
    }

    /// Waits until these hosts have handed on all that they hold, and have got all that is theirs.
    async fn settle(&self, hosts: &[String], healed_at: Duration) {
        let limit = self.scenario.settle.0;
        let end = (healed_at + limit).max(virtual_now() + AFTER_CALL);
        while let Err(why) = self.nobody_waits(hosts).await {
            if virtual_now() >= end {
                return self.unmet(hosts, format!("after {limit:?} of rest {why}"));
            }
            sleep_virtual(LOOKS).await;
        }
    }

    /// Reports that a check at the end of the run has failed. In a disaster, one of these nodes may
    /// instead have stopped for its corrupted disk, and have said so.
    pub(super) fn unmet(&self, core: &[String], text: String) {
        if self.scenario.disaster && self.machines_of(core).iter().any(Machine::is_damaged) {
            self.record.note("world", &format!("excused by a doubtful disk: {text}"));
        } else {
            self.record.unmet(text);
        }
    }

    /// Randomly picks the hosts whose faults the simulator will heal: a majority of the nodes, some
    /// gateways and some clients. Where possible, the function leaves out nodes that are leaving or
    /// joining the cluster, and nodes with corrupted disks.
    fn draw_core(&self) -> Vec<String> {
        let mut rng = self.seed.stream("core");
        let mut nodes = self.machines.clone();
        let majority = nodes.len() / 2 + 1;
        let tampered = |one: &Machine| one.may_be_corrupt() || one.is_damaged();
        while nodes.len() > majority {
            let drawn = rng.index(nodes.len());
            let moving = nodes.iter().position(|one| !one.is_settled());
            let last = moving.or_else(|| nodes.iter().position(tampered));
            nodes.remove(last.unwrap_or(drawn));
        }
        // A member can be demoted to a non-voter if the leader cannot reach it for too long
        // (`cluster.autoclean`). The hosts chosen for healing must be able to form a quorum, so add
        // voters until a majority of the voters is chosen.
        let mut nodes: Vec<String> = nodes.iter().map(|one| one.name().to_owned()).collect();
        let (inside, outside): (Vec<_>, Vec<_>) =
            self.record.voters().into_iter().partition(|name| nodes.contains(name));
        let voters = inside.len() + outside.len();
        let lacking = (voters / 2 + 1).saturating_sub(inside.len());
        let sound =
            self.machines_of(&outside).into_iter().filter(|one| one.is_settled() && !tampered(one));
        nodes.extend(sound.take(lacking).map(|one| one.name().to_owned()));
        let rest = self.machines.iter().filter(|one| one.is_settled() && !tampered(one));
        let rest = rest.map(|one| one.name().to_owned()).filter(|one| !nodes.contains(one));
        // Only its node can hand over a local queue or a local join.
        let (keepers, rest): (Vec<_>, Vec<_>) =
            rest.partition(|name| self.record.has_local_data(name));
        nodes.extend(keepers);
        // A node on a copied disk does not vote until it has asked the others.
        if self.machines_of(&nodes).iter().any(Machine::is_on_copy) {
            nodes.extend(rest);
        }
        let gateways = self.gateways.iter().map(|(name, _)| name.clone());
        let clients = self.clients.iter().map(|(name, _)| name.clone());
        let others = [gateways.collect::<Vec<_>>(), clients.collect()].map(|names| {
            let always = rng.index(names.len().max(1));
            let chosen = |(place, name): (usize, String)| {
                (rng.chance(IN_CORE) || place == always).then_some(name)
            };
            names.into_iter().enumerate().filter_map(chosen).collect::<Vec<_>>()
        });
        nodes.into_iter().chain(others.into_iter().flatten()).collect()
    }

    /// Heals the faults on the hosts that are expected to recover (`core`). A fault is healed only
    /// if every host that it affects is in the `core` list. A network partition can be healed
    /// partially, because the function restores only the links between the listed hosts.
    async fn heal(&self, core: &[String]) {
        self.heal_partitions(core);
        let within = |name: &Option<String>| {
            name.as_ref().is_none_or(|name| core.contains(name) || name == "all" || name == "nodes")
        };
        let active: Vec<(usize, Fault)> = {
            let mut active = locked(&self.active);
            let inside = |fault: &Fault| {
                [&fault.node, &fault.gateway, &fault.client, &fault.from, &fault.to]
                    .into_iter()
                    .all(within)
            };
            let mended = active.iter().filter(|(_, fault)| inside(fault));
            let mended: Vec<_> = mended.map(|(number, fault)| (*number, fault.clone())).collect();
            active.retain(|number, _| !mended.iter().any(|(known, _)| known == number));
            mended
        };
        for (number, fault) in active {
            let laid = locked(&self.laid).remove(&number).unwrap_or_default();
            self.end(&fault, laid).await;
        }
        for (number, fault) in std::mem::take(&mut *locked(&self.active)) {
            let laid = locked(&self.laid).remove(&number).unwrap_or_default();
            locked(&self.unhealed).push((fault, laid));
        }
        for machine in self.machines_of(core) {
            machine.disk().set_capacity(None);
        }
    }

    /// Heals network partitions between the given hosts. A blocked link is restored only if the
    /// hosts at both ends are in the list.
    fn heal_partitions(&self, core: &[String]) {
        let hosts: BTreeSet<NodeId> =
            core.iter().filter_map(|name| self.hosts.get(name)).copied().collect();
        let mut active = locked(&self.active);
        for (number, fault) in active.extract_if(.., |_, one| one.kind == FaultKind::Partition) {
            let mut laid = locked(&self.laid).remove(&number).unwrap_or_default();
            if laid.lift_among(&self.net, &hosts) {
                self.report_fault(&fault, false);
            } else {
                self.record.note("world", "the core is whole again, the rest stays apart");
                locked(&self.unhealed).push((fault, laid));
            }
        }
    }

    /// Checks that the given MQTT clients have received all events and have no requests in flight.
    /// Only clients in the `Listener` role are checked for missing events. These clients have had a
    /// persistent subscription since before the first event.
    async fn nobody_waits(&self, core: &[String]) -> Result<(), String> {
        if self.record.is_ruined() {
            return Ok(());
        }
        let events = self.operator.events(0).await?;
        let up = events.iter().filter(|event| event.event == "up");
        let log = up.map(|event| event_log::uplink(&event.body)).collect::<Result<Vec<_>, _>>()?;
        for (name, client) in self.clients.iter().filter(|(name, _)| core.contains(name)) {
            if !client.is_settled() {
                return Err(format!("{name} is not connected, or waits for an answer"));
            }
            let missing = self.record.missing(name, &log);
            if let (ClientRole::Listener, Some(event)) = (client.part(), missing.first()) {
                return Err(format!("{name} has not got {event:?}"));
            }
        }
        self.finish_deliveries(&events).await?;
        self.record.waiting(core).map_or(Ok(()), Err)
    }

    /// Checks how many tasks and how much memory the idle nodes use (invariant S21).
    async fn count_at_rest(&self, core: &[String]) {
        let nodes = self.machines_of(core);
        let mut remembered = Vec::new();
        for machine in &nodes {
            let strangers = resources::strangers_of(&self.operator.of(machine)).await;
            remembered.extend(strangers.map(|gateways| (machine.name(), gateways)));
        }
        let at = virtual_now();
        let mut bounded = locked(&self.bounded);
        let mut found = Vec::new();
        for machine in &nodes {
            let tasks = resources::tasks_of(machine);
            self.record.judged(Rule::Tasks);
            found.extend(bounded.at_rest(at, machine.name(), tasks));
        }
        for (name, gateways) in remembered {
            found.extend(bounded.strangers(at, name, gateways));
        }
        if let Some(mib) = resources::peak_memory_mib() {
            found.extend(bounded.memory(at, mib));
        }
        for violation in found {
            self.record.violate(violation.invariant, violation.text);
        }
        self.record.note("world", &format!("S21: {}", bounded.closing()));
    }

    /// Runs the final check of a simulation. The check begins with a power cut on all nodes, after
    /// which only the given nodes are restarted. The check then compares the cluster's event log
    /// with the simulator's own record of the run.
    ///
    /// * `sound`: the nodes whose histories are compared, if all faults have been healed.
    pub(crate) async fn judge(&self, core: &[String], sound: Option<Vec<Machine>>) {
        self.record.judge_histories();
        self.count_at_rest(core).await;
        self.ask_for_airtime(core).await;
        self.look_at_machines();
        // A class C device may still acknowledge a downlink, too late for the log that is read.
        self.fleet.end_uplinks();
        self.machines.iter().for_each(Machine::power_cut);
        self.machines_of(core).iter().for_each(Machine::start);
        let inside = |machine: &Machine| core.iter().any(|name| name == machine.name());
        let ready_within = self.scenario.bounds.ready_within.0;
        if let Err(why) = self.serve_within(ready_within, inside).await {
            return self.unmet(core, format!("V1: {why} after the last cut"));
        }
        self.agree(core, ready_within).await;
        let events = match self.operator.events(0).await {
            Ok(events) => events,
            Err(why) => {
                return self.unmet(core, format!("the event log cannot be read: {why}"));
            }
        };
        let mut reader = EventReader::default();
        let log: Vec<Event> =
            events.iter().filter_map(|event| reader.take(event, &self.record)).collect();
        let accepted = u32::try_from(log.len()).unwrap_or(u32::MAX);
        self.record.count(|counts| counts.accepted = accepted);
        let text = format!("{} records in the event log, {accepted} of them uplinks", events.len());
        self.record.fact("world", &text, Fact::Ended { log });
        let counts = self.record.counts();
        self.audit(core, &events);
        if let Some(nodes) = sound {
            self.judge_history(core, nodes).await;
        }
        self.compare(counts);
        for (name, words) in self.record.summaries() {
            self.record.note("world", &format!("{name}: {words}"));
        }
    }

    /// Collects statistics for the report: which kinds of disk error have occurred, and how many
    /// messages the network has delivered.
    fn look_at_machines(&self) {
        for machine in &self.machines {
            let tally = machine.disk().tally();
            sometimes!(self.record, Mark::WriteRefused, tally.refused > 0);
            sometimes!(self.record, Mark::RottenRead, tally.rotten_read > 0);
            sometimes!(self.record, Mark::WriteAstray, tally.misdirected > 0);
        }
        let counts = self.net.counts();
        self.record.delivered_by_network(counts.delivered + counts.segments);
    }

    /// Checks that the run has reached the minimum counts that the scenario expects.
    fn compare(&self, seen: Counts) {
        let wanted = &self.scenario.expect;
        for (what, seen, wanted) in [
            ("devices joined", seen.joined, wanted.joined),
            ("uplinks in the event log", seen.accepted, wanted.accepted),
            ("uplinks delivered", seen.delivered, wanted.delivered),
            ("uplinks acknowledged", seen.acknowledged, wanted.acknowledged),
            ("downlinks arrived", seen.downlinks, wanted.downlinks),
            ("multicast items arrived", seen.multicasts, wanted.multicasts),
            ("devices updated", seen.updated, wanted.updated),
            ("restarts", seen.restarts, wanted.restarts),
            ("calls answered", seen.calls, wanted.calls),
            ("nodes departed", seen.departed, wanted.departed),
            ("nodes readmitted", seen.readmitted, wanted.readmitted),
        ] {
            if seen < wanted {
                self.record.unmet(format!("expect: at least {wanted} {what}, saw {seen}"));
            }
        }
        let measures = self.record.measures();
        for (name, most) in &wanted.at_most {
            match Measure::named(name).map(|measure| measures.get(measure)) {
                Some(seen) if seen <= *most => {}
                Some(seen) => self.record.unmet(format!("{name}: {seen}, more than {most}")),
                None => self.record.unmet(format!("expect: there is no measure {name}")),
            }
        }
        for name in &wanted.never {
            match Mark::named(name) {
                Some(mark) if self.record.marked(mark) == 0 => {}
                Some(_) => self.record.unmet(format!("expect: the mark {name} was hit")),
                None => self.record.unmet(format!("expect: there is no mark {name}")),
            }
        }
    }
}
