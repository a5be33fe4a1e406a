//! S7, no loss after an acknowledgement: the server never loses an acknowledged or delivered
//! uplink.
//!
//! An uplink is acknowledged when a node responds with a downlink that has the ACK bit set. An
//! uplink is delivered when an MQTT client receives the uplink event. Such an uplink must be in the
//! event log after all faults are healed.
//!
//! Without a quorum, a node acknowledges an uplink that it has only written to a disk. Until the
//! cluster commits that uplink, it is lost if all its disks are, or if a user deletes its device.
//!
//! Source: LoRaWAN 1.0.3 §4.3.1.2; docs/operate/failures.md.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lorawan::DevEui;

use super::buffered::BufferedUplinks;
use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{DeviceFact, Event, Fact, FrameStep, Observation, Reading};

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
    /// The time of the most recent data loss on each node's disk.
    spoilt: BTreeMap<String, Duration>,
    deleted: BTreeSet<DevEui>,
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
        self.cases.count(Rule::EarlyAcks, None, is_first.into());
        // A node does not notice that a write has gone astray or a bit has flipped.
        (is_first && disks.is_empty() && !self.buffered.is_spoilt(&reading.into()))
            .then(|| format!("acknowledged, but neither in the log nor on a disk: {reading:?}"))
    }

    /// Returns whether the uplink has lost its device or all its disks before it was committed.
    fn has_ended_in_buffer(&self, reading: &Reading, promise: &Promise) -> bool {
        let Some(disks) = &promise.disks else { return false };
        let is_spoilt = |node: &String| self.spoilt.get(node).is_some_and(|at| *at >= promise.at);
        let has_no_disk = !disks.is_empty() && disks.iter().all(is_spoilt);
        let has_no_device = self.deleted.contains(&reading.device);
        (has_no_disk || has_no_device) && !self.buffered.is_accepted(&reading.into())
    }

    /// Returns a description of each promised uplink that the event log lacks.
    fn lost(&mut self, log: &[Event]) -> Vec<String> {
        let logged: BTreeSet<&Reading> = log.iter().map(|event| &event.reading).collect();
        let mut lost = Vec::new();
        for (reading, promise) in &self.promised {
            self.cases.judge(Rule::Promised);
            if !logged.contains(reading) && !self.has_ended_in_buffer(reading, promise) {
                let (at, how) = (promise.at.as_secs_f64(), promise.how);
                lost.push(format!("lost, though {how} at {at:.6}s: {reading:?}"));
            }
        }
        lost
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
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::DownlinkSent { acknowledges: Some(reading), .. } => {
                let wrong = self.acknowledged(reading, seen.at).into_iter();
                return wrong.map(|text| violation("S7", seen, text)).collect();
            }
            Fact::Frame { node, step: FrameStep::Lost } => {
                self.spoilt.insert(node.clone(), seen.at);
            }
            Fact::Delivered { event, .. } => {
                self.promise(&event.reading, seen.at, "delivered to a client");
            }
            Fact::Device(device, DeviceFact::Deleted) => {
                self.deleted.insert(*device);
            }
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

    use super::super::fixtures::{self, buffered, device, event, judge, logged, reading, taken};
    use super::*;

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
    fn a_waiting_uplink_may_be_lost_with_all_its_disks() {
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
    }

    #[test]
    fn only_a_waiting_uplink_may_be_lost_with_its_device() {
        let found = |history: Vec<Fact>| found(history).len();
        let [in_log, acked] = decided(1);
        let deleted = |number| Fact::Device(device(number), DeviceFact::Deleted);
        assert_eq!(found(vec![in_log.clone(), acked.clone(), deleted(1), nothing()]), 1);
        assert_eq!(found(vec![deleted(1), in_log, acked.clone(), nothing()]), 1);
        let [keeps, _] = buffered("n3", reading(1, "21.5"));
        let cut_off = |first| found(vec![first, keeps.clone(), acked.clone(), nothing()]);
        let only_logged = logged(9, [Command::DeleteDevice(device(1))]);
        assert_eq!([deleted(1), deleted(2), only_logged].map(cut_off), [0, 1, 1]);
    }
}
