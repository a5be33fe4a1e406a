//! S7, no loss after an acknowledgement: the server never loses an acknowledged or delivered
//! uplink.
//!
//! An uplink is acknowledged when a node responds with a downlink that has the ACK bit set. An
//! uplink is delivered when an MQTT client receives the uplink event. If an uplink was acknowledged
//! to the device or delivered to a client, it must be in the event log when the simulation ends.
//! The guarantee does not apply if a majority of the disks later lose data, or if an operator
//! deletes the device. A node that is cut off cannot know of a deletion, so it may acknowledge
//! uplinks that the cluster then refuses.
//!
//! During a network partition, a node can acknowledge an uplink before the cluster has committed
//! it. Before a node acknowledges an uncommitted uplink, the uplink must be buffered on at least
//! one disk. At the time of the acknowledgement, the checker records which disks hold the uplink.
//! An uncommitted uplink is allowed to be lost if every disk that held it then loses its data. At
//! the end of a run, a minority of the nodes is allowed to remain faulty. A node that never
//! recovers might be unable to forward the uplinks that it has buffered. The checker therefore
//! allows such uplinks to be missing from the event log.
//!
//! During a graceful shutdown, a node finishes its pending work before it exits. If a node shuts
//! down gracefully, the event log must contain every uplink that the node has acknowledged to a
//! gateway since it booted. This rule applies only if a majority of the nodes is running at the
//! time of the shutdown, and nothing else has failed in the last 5 s. After earlier faults it
//! covers the uplinks of the next rule.
//!
//! Under any fault, an uplink that a node has acknowledged to a gateway and can verify must become
//! an event. It may be lost only if that node is killed before it can have written the uplink to
//! disk, or if that disk is lost. The write is due within 1.5 s, or later while disks are slow or
//! full. This rule rests while datagrams are corrupted or forged, and around a fault if the buffer
//! is small.
//!
//! Source: LoRaWAN 1.0.3 §4.3.1.2.

mod received;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lorawan::DevEui;
use scenario::FaultKind;
use store::Proposal;

use self::received::ReceivedUplinks;
use super::buffered::BufferedUplinks;
use super::deleted::DeletedDevices;
use super::periods::Periods;
use super::{Cases, Exemption, Invariant, Rule, Violation, violation};
use crate::oracle::{Event, Fact, FrameStep, Observation, Reading, deleted_by};

/// An event that has left its node still reaches a client this long after the node's end.
const ON_THE_WIRE: Duration = Duration::from_millis(100);
/// How long after a fault a node may still lack a majority.
const RECOVERS_WITHIN: Duration = Duration::from_secs(5);

/// Records when and how an uplink was acknowledged or delivered. From that moment on, the server
/// must not lose the uplink.
#[derive(Clone, Debug)]
struct Promise {
    at: Duration,
    how: &'static str,
    /// The nodes that had the uplink on disk when it was first acknowledged or delivered. `None` if
    /// the cluster had already committed the uplink.
    disks: Option<BTreeSet<String>>,
}

/// Checks that the server never loses an acknowledged or delivered uplink (invariant S7).
#[derive(Debug, Default)]
pub struct NoLossAfterAck {
    /// The uplinks that the server must not lose. Each uplink is stored with the time of its first
    /// acknowledgement or delivery.
    promised: BTreeMap<Reading, Promise>,
    buffered: BufferedUplinks,
    received: ReceivedUplinks,
    /// The time of the most recent data loss on each node's disk. This map records every data loss,
    /// even if only one disk is affected. In contrast, the `disks` map ignores data loss until a
    /// majority of the nodes are affected.
    spoilt: BTreeMap<String, Duration>,
    /// The hosts that must be operational when the simulation ends. `None` until the simulation
    /// ends.
    core: Option<Vec<String>>,
    /// The time of the most recent data loss on each node's disk, or `None` if no loss has been
    /// recorded.
    disks: BTreeMap<String, Option<Duration>>,
    /// The time at which each device was last deleted from the server.
    deleted: BTreeMap<DevEui, Duration>,
    unregistered: DeletedDevices,
    /// The uplinks that each running node has received from gateways and acknowledged. When a node
    /// boots, its list of uplinks is cleared.
    taken: BTreeMap<String, Vec<Reading>>,
    /// True if the network loses packets, or there has been a fault other than `stop`. A node may
    /// then refuse some of the uplinks that it has acknowledged.
    disturbed: bool,
    /// The faults other than `stop`.
    faults: Periods,
    cases: Cases,
}

impl NoLossAfterAck {
    fn promise(&mut self, reading: &Reading, at: Duration, how: &'static str) {
        if !self.promised.contains_key(reading) {
            let uplink = reading.into();
            let disks =
                (!self.buffered.is_accepted(&uplink)).then(|| self.buffered.disks_of(&uplink));
            self.promised.insert(reading.clone(), Promise { at, how, disks });
        }
    }

    /// Records that a node has acknowledged an uplink to the device. Returns an error message if
    /// the uplink has been neither committed by the cluster nor buffered on any node's disk.
    fn acknowledged(&mut self, reading: &Reading, at: Duration) -> Option<String> {
        let is_first = !self.promised.contains_key(reading);
        self.promise(reading, at, "acknowledged to the device");
        let disks = self.promised.get(reading)?.disks.as_ref()?;
        // A node does not notice that a write has gone astray or a bit has flipped.
        let exemption = Exemption::CopiesLost.when(self.buffered.is_spoilt(&reading.into()));
        (is_first && self.cases.applies(Rule::EarlyAcks, exemption) && disks.is_empty())
            .then(|| format!("acknowledged, but neither in the log nor on a disk: {reading:?}"))
    }

    /// Records that a node has completed a graceful shutdown. From now on, the server must not lose
    /// any uplink that this node acknowledged to a gateway. The guarantee applies only if a
    /// majority of the nodes is running.
    fn stopped(&mut self, node: &str, at: Duration) {
        let mut taken = self.taken.remove(node).unwrap_or_default();
        // The `taken` map has one entry per running node. Count the node that has just stopped as
        // well, because it could still vote while it was shutting down.
        let has_quorum = (self.taken.len() + 1) * 2 > self.disks.len();
        let exemption = Exemption::first([
            (!has_quorum, Exemption::NoMajority),
            (self.faults.touch(at.saturating_sub(RECOVERS_WITHIN), at), Exemption::EarlierFault),
        ]);
        if self.cases.applies(Rule::Stops, exemption) {
            if self.disturbed {
                let owed = self.received.promised().filter(|(other, _)| *other == node);
                let owed: BTreeSet<_> = owed.map(|(_, one)| &one.reading).collect();
                taken.retain(|reading| owed.contains(reading));
            }
            for reading in taken {
                self.promise(&reading, at, "acknowledged to a gateway by a node that stopped");
            }
        }
    }

    /// Adds the uplinks that nodes have received. A node that stays faulty might keep them.
    fn promise_received(&mut self) {
        let recovers = |node: &String| self.core.as_ref().is_none_or(|core| core.contains(node));
        for (node, one) in self.received.promised() {
            if !self.cases.applies(Rule::Received, Exemption::FaultyNode.when(!recovers(node))) {
                continue;
            }
            let promise = Promise { at: one.at, how: "acknowledged to a gateway", disks: None };
            self.promised.entry(one.reading.clone()).or_insert(promise);
        }
    }

    fn proposed(&mut self, proposals: &[Proposal], at: Duration) {
        for proposal in proposals {
            for device in deleted_by(&proposal.command) {
                self.deleted.insert(device, at);
            }
        }
    }

    fn exemption(&self, reading: &Reading, promise: &Promise) -> Option<Exemption> {
        let after =
            |lost: &Option<Duration>| lost.is_some_and(|lost| lost + ON_THE_WIRE >= promise.at);
        // A committed log entry is stored on a majority of the disks, but might be missing from all
        // the other disks.
        let lost = self.disks.values().filter(|lost| after(lost)).count();
        let destroyed = lost * 2 > self.disks.len();
        let deleted = self.deleted.get(&reading.device).is_some_and(|at| *at >= promise.at);
        let is_refused = self.unregistered.contains(reading.device)
            && !self.buffered.is_accepted(&reading.into());
        Exemption::first([
            (destroyed || self.was_alone(reading, promise), Exemption::CopiesLost),
            (deleted || is_refused, Exemption::Deleted),
            (self.is_waiting(reading), Exemption::FaultyNode),
        ])
    }

    /// Returns a description of each promised uplink that the event log lacks.
    fn lost(&mut self, log: &[Event]) -> Vec<String> {
        self.promise_received();
        let logged: BTreeSet<&Reading> = log.iter().map(|event| &event.reading).collect();
        let mut lost = Vec::new();
        for (reading, promise) in &self.promised {
            let exemption = self.exemption(reading, promise);
            if self.cases.applies(Rule::Promised, exemption) && !logged.contains(reading) {
                let (at, how) = (promise.at.as_secs_f64(), promise.how);
                lost.push(format!("lost, though {how} at {at:.6}s: {reading:?}"));
            }
        }
        lost
    }

    /// Returns whether the uplink is buffered on a node that might stay faulty. A faulty node might
    /// be unable to forward the uplink. At the end of a run, a minority of the nodes is allowed to
    /// remain faulty.
    fn is_waiting(&self, reading: &Reading) -> bool {
        let Some(core) = &self.core else { return false };
        self.buffered.disks_of(&reading.into()).iter().any(|node| !core.contains(node))
    }

    /// Returns whether the uplink was lost to disk failures before the cluster could commit it.
    /// This is the case if all copies that were on disk when the uplink was acknowledged have since
    /// been lost.
    fn was_alone(&self, reading: &Reading, promise: &Promise) -> bool {
        let Some(disks) = &promise.disks else { return false };
        let is_spoilt = |node: &String| self.spoilt.get(node).is_some_and(|at| *at >= promise.at);
        let all = !disks.is_empty() && disks.iter().all(is_spoilt);
        all && !self.buffered.is_accepted(&reading.into())
    }
}

impl Invariant for NoLossAfterAck {
    fn name(&self) -> &'static str {
        "S7"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        self.buffered.observe(&seen.fact);
        self.received.observe(seen, &mut self.cases);
        self.unregistered.observe(&seen.fact);
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::DownlinkSent { acknowledges: Some(reading), .. } => {
                let wrong = self.acknowledged(reading, seen.at).into_iter();
                return wrong.map(|text| violation("S7", seen, text)).collect();
            }
            Fact::Frame { node, step: FrameStep::Lost } => {
                self.spoilt.insert(node.clone(), seen.at);
            }
            Fact::Rested { core } => self.core = Some(core.clone()),
            Fact::Delivered { event, .. } => {
                self.promise(&event.reading, seen.at, "delivered to a client");
            }
            Fact::Started { node } => {
                self.disks.entry(node.clone()).or_default();
                self.taken.insert(node.clone(), Vec::new());
            }
            Fact::Begins(setting) => self.disturbed = setting.rough,
            Fact::Fault { kind, begins, .. } if *kind != FaultKind::Stop => {
                self.disturbed = true;
                self.faults.switch(seen.at, *begins);
            }
            Fact::PushAcked { node, reading } => {
                self.taken.entry(node.clone()).or_default().push(reading.clone());
            }
            Fact::Stopped { node } => self.stopped(node, seen.at),
            Fact::Down { node } => {
                self.taken.remove(node);
            }
            Fact::DiskLost { node, .. } => {
                self.disks.insert(node.clone(), Some(seen.at));
            }
            Fact::Logged { proposals, .. } => self.proposed(proposals, seen.at),
            Fact::Ended { log } => {
                let lost = self.lost(log).into_iter();
                return lost.map(|text| violation("S7", seen, text)).collect();
            }
            _ => {}
        }
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use store::Command;

    use super::super::fixtures::{
        self, buffered, device, disk_lost, event, judge, logged, reading, taken,
    };
    use super::*;
    use crate::oracle::RaftStep;

    fn acknowledged(f_cnt: u32) -> Fact {
        fixtures::acknowledgement(0, reading(f_cnt, "21.5"))
    }

    /// Builds two simulation events: the cluster commits an uplink, and then a node acknowledges
    /// the uplink.
    fn decided(f_cnt: u32) -> [Fact; 2] {
        [taken(&reading(f_cnt, "21.5")), acknowledged(f_cnt)]
    }

    fn found(history: impl IntoIterator<Item = Fact>) -> Vec<String> {
        judge(&mut NoLossAfterAck::default(), history)
    }

    fn nothing() -> Fact {
        Fact::Ended { log: Vec::new() }
    }

    fn delivered(f_cnt: u32) -> Fact {
        Fact::Delivered { client: "app".to_owned(), event: event("a", reading(f_cnt, "21.5")) }
    }

    #[test]
    fn what_was_promised_and_is_there_passes_and_what_was_not_promised_may_be_lost() {
        let logged = vec![event("a", reading(1, "21.5")), event("b", reading(2, "21.5"))];
        let sent = Fact::UplinkSent { reading: reading(3, "21.5"), confirmed: true };
        let history = [delivered(2), sent, Fact::Ended { log: logged }];
        assert!(found(decided(1).into_iter().chain(history)).is_empty());
    }

    #[test]
    fn a_lost_acknowledged_or_delivered_uplink_is_caught() {
        let lost = found(decided(1).into_iter().chain([delivered(2), nothing()]));
        assert_eq!(lost.len(), 2);
        assert!(lost[0].contains("acknowledged to the device at 1.000000s"), "{lost:?}");
        let altered = Fact::Ended { log: vec![event("a", reading(1, "21.6"))] };
        assert_eq!(found(decided(1).into_iter().chain([altered])).len(), 1);
    }

    #[test]
    fn an_acknowledgement_without_the_log_needs_a_disk_that_has_the_uplink() {
        let log = || Fact::Ended { log: vec![event("a", reading(1, "21.5"))] };
        let [keeps, forgets] = buffered("n3", reading(1, "21.5"));
        let lost = found([acknowledged(1), log()]);
        assert!(lost.len() == 1 && lost[0].contains("neither in the log"), "{lost:?}");
        assert!(found([keeps.clone(), acknowledged(1), log()]).is_empty());
        assert_eq!(found([keeps.clone(), acknowledged(1), nothing()]).len(), 1);
        assert_eq!(found([keeps, acknowledged(1), forgets, nothing()]).len(), 1);
    }

    #[test]
    fn a_waiting_uplink_may_be_lost_with_all_its_disks_and_may_wait_outside_the_core() {
        let [one, two] = ["n1", "n3"].map(|node| buffered(node, reading(1, "21.5"))[0].clone());
        let lost = |node: &str| Fact::Frame { node: node.to_owned(), step: FrameStep::Lost };
        let after = |facts: Vec<Fact>| {
            let begin = [one.clone(), two.clone(), acknowledged(1)];
            found(begin.into_iter().chain(facts).chain([nothing()])).len()
        };
        assert_eq!(after(vec![lost("n1")]), 1, "n3 still has it");
        assert_eq!(after(vec![lost("n1"), lost("n3")]), 0);
        let in_log = taken(&reading(1, "21.5"));
        assert_eq!(after(vec![in_log, lost("n1"), lost("n3")]), 1, "the log has it");
        let rested = |core: &[&str]| {
            let core = core.iter().map(|name| (*name).to_owned()).collect();
            Fact::Rested { core }
        };
        assert_eq!(after(vec![rested(&["n1", "n2"])]), 0, "it waits at n3");
        assert_eq!(after(vec![rested(&["n1", "n3"])]), 1);
    }

    #[test]
    fn what_a_node_has_acknowledged_to_gateways_outlives_its_stop_and_not_its_death() {
        let node = || "n1".to_owned();
        let lost = |before: Option<Fact>, end: Fact| {
            let taken = Fact::PushAcked { node: node(), reading: reading(1, "21.5") };
            let history = [Fact::Started { node: node() }].into_iter().chain(before);
            let history = history.chain([taken, end, Fact::Ended { log: Vec::new() }]);
            judge(&mut NoLossAfterAck::default(), history).len()
        };
        assert_eq!(lost(None, Fact::Stopped { node: node() }), 1);
        assert_eq!(lost(None, Fact::Down { node: node() }), 0);
        let (kind, target) = (FaultKind::Kill, node());
        let fault = Fact::Fault { kind, target, begins: true };
        assert_eq!(lost(Some(fault), Fact::Stopped { node: node() }), 0);
        let other = Fact::Started { node: "n2".to_owned() };
        assert_eq!(lost(Some(other), Fact::Stopped { node: node() }), 1);
    }

    #[test]
    fn a_received_uplink_may_be_lost_only_by_a_kill_right_after_it() {
        let node = || "n1".to_owned();
        let lost = |applied: u64, between: Vec<Fact>| {
            let mut join = fixtures::accept_join(1, 1);
            if let Command::AcceptJoin(join) = &mut join {
                join.dev_addr = fixtures::ADDRESS;
            }
            let step = RaftStep::Applied { index: applied, term: 1, hash: 0 };
            let begin = [
                logged(5, [join]),
                Fact::Raft { node: node(), step },
                fixtures::uplink_sent(1, "21.5"),
                Fact::PushAcked { node: node(), reading: reading(1, "21.5") },
            ];
            let end = [Fact::Down { node: node() }, nothing()];
            found(begin.into_iter().chain(between).chain(end)).len()
        };
        assert_eq!(lost(5, vec![]), 0, "killed after 1 s");
        assert_eq!(lost(5, vec![fixtures::nothing()]), 1, "killed after 2 s");
        assert_eq!(lost(4, vec![fixtures::nothing()]), 0, "it does not know the session");
        let wiped = Fact::Raft { node: node(), step: RaftStep::Wiped };
        assert_eq!(lost(5, vec![wiped]), 0);
    }

    #[test]
    fn what_was_promised_before_a_majority_of_disks_was_lost_or_the_device_deleted_is_exempt() {
        let found = |history: Vec<Fact>| found(history).len();
        let started = |node: &str| Fact::Started { node: node.to_owned() };
        let [in_log, acked] = decided(1);
        assert_eq!(found(vec![in_log.clone(), acked.clone(), disk_lost(true), nothing()]), 0);
        assert_eq!(found(vec![disk_lost(true), in_log.clone(), acked.clone(), nothing()]), 1);
        let another = vec![started("n1"), started("n2"), delivered(1), disk_lost(false), nothing()];
        assert_eq!(found(another), 1, "the other node still had it");
        let most = |last: &str| {
            let lost = |node: &str| Fact::DiskLost { node: node.to_owned(), wiped: true };
            let nodes = ["n1", "n2", "n3"].map(started);
            let after = [delivered(1), lost("n3"), lost(last), nothing()];
            nodes.into_iter().chain(after).collect()
        };
        assert_eq!([found(most("n2")), found(most("n3"))], [0, 1]);
        let delete = || logged(9, [Command::DeleteDevice(device(1))]);
        assert_eq!(found(vec![in_log.clone(), acked.clone(), delete(), nothing()]), 0);
        assert_eq!(found(vec![delete(), in_log, acked.clone(), nothing()]), 1);
        let batch = |number| {
            logged(9, [Command::DeleteDeviceBatch(vec![(device(number), store::Id([0; 16]))])])
        };
        let [keeps, _] = buffered("n3", reading(1, "21.5"));
        let cut_off = |number| vec![batch(number), keeps.clone(), acked.clone(), nothing()];
        assert_eq!([found(cut_off(1)), found(cut_off(2))], [0, 1]);
    }
}
