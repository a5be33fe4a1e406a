//! S25, batches: a batch of devices is moved or deleted whole or not at all, and a deleted device
//! has no session.
//!
//! The simulated administrators move or delete three devices in one call, while another call
//! deletes the second of them. They then list the devices.
//!
//! * The first and the last device are both changed, or neither is. They are changed if the API has
//!   acknowledged the batch, and unchanged if it has refused it.
//! * The cluster accepts no uplink that a device first sends after its deletion was acknowledged.
//! * Once all nodes have applied the deletion, no node acknowledges a new uplink of the device. A
//!   node that is cut off cannot know of the deletion, and may do so until then.
//!
//! Source: docs/reference/api-devices.md.

use std::collections::{BTreeMap, BTreeSet};

use lorawan::DevEui;

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{AdminStep, CallOutcome, Fact, FrameStep, Observation, RaftStep, UplinkId};

/// Checks that batches are atomic, and that a deletion ends the sessions (invariant S25).
#[derive(Debug, Default)]
pub struct Batches {
    /// The index of the last entry that each node has applied.
    applied: BTreeMap<String, u64>,
    /// The deleted devices, each with an index at or behind its deletion.
    deleted: BTreeMap<DevEui, u64>,
    /// The latest uplink of each device, which tells a retransmission from a new uplink.
    latest: BTreeMap<DevEui, UplinkId>,
    /// The uplinks that devices have first sent after their deletion.
    unwanted: BTreeSet<UplinkId>,
    /// Those of them that were sent when all nodes had applied the deletion.
    unanswerable: BTreeSet<UplinkId>,
    cases: Cases,
}

impl Batches {
    fn sent(&mut self, uplink: UplinkId) {
        let is_new = self.latest.insert(uplink.device, uplink.clone()).as_ref() != Some(&uplink);
        let Some(index) = self.deleted.get(&uplink.device).filter(|_| is_new) else { return };
        if self.applied.values().all(|applied| applied >= index) {
            self.unanswerable.insert(uplink.clone());
        }
        self.unwanted.insert(uplink);
    }

    fn accepted(&self, uplink: &UplinkId) -> Option<String> {
        self.unwanted.contains(uplink).then(|| format!("accepted after the deletion: {uplink:?}"))
    }
}

fn judge_batch(name: &str, outcome: CallOutcome, changed: [bool; 2]) -> Option<String> {
    let is_right = match outcome {
        CallOutcome::Done => changed == [true; 2],
        CallOutcome::Refused => changed == [false; 2],
        CallOutcome::Unknown => changed[0] == changed[1],
    };
    (!is_right).then(|| format!("{name} is {outcome:?}; first and last changed: {changed:?}"))
}

impl Invariant for Batches {
    fn name(&self) -> &'static str {
        "S25"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        let mut wrong = None;
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::Admin(AdminStep::Batch { name, outcome, changed }) => {
                self.cases.judge(Rule::Batches);
                wrong = judge_batch(name, *outcome, *changed);
            }
            Fact::Admin(AdminStep::Deleted(devices)) => {
                let index = self.applied.values().copied().max().unwrap_or(0);
                self.deleted.extend(devices.iter().map(|device| (*device, index)));
            }
            Fact::Raft { node, step: RaftStep::Applied { index, .. } } => {
                self.applied.insert(node.clone(), *index);
            }
            // A node that starts from an older snapshot knows the device again for a while.
            Fact::Raft { node, step: RaftStep::Restored(index) } => {
                self.applied.insert(node.clone(), *index);
                self.unanswerable.clear();
            }
            Fact::UplinkSent { reading, .. } => self.sent(reading.into()),
            Fact::Frame { step: FrameStep::Accepted(decision), .. } => {
                wrong = self.accepted(&decision.uplink);
            }
            Fact::Accepted { event, .. } => wrong = self.accepted(&(&event.reading).into()),
            Fact::DownlinkSent { acknowledges: Some(reading), .. } => {
                let is_wrong = self.unanswerable.contains(&UplinkId::from(reading));
                wrong = is_wrong.then(|| format!("acknowledged after the deletion: {reading:?}"));
            }
            _ => {}
        }
        wrong.map(|text| violation("S25", seen, text)).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{acknowledgement, device, judge, reading, taken, uplink_sent};
    use super::*;

    #[test]
    fn a_batch_is_changed_whole_and_as_its_answer_says() {
        let passes = |outcome| {
            let all = [[false, false], [true, false], [false, true], [true, true]];
            all.map(|changed| judge_batch("batch", outcome, changed).is_none())
        };
        assert_eq!(passes(CallOutcome::Done), [false, false, false, true]);
        assert_eq!(passes(CallOutcome::Refused), [true, false, false, false]);
        assert_eq!(passes(CallOutcome::Unknown), [true, false, false, true]);
    }

    #[test]
    fn only_a_node_that_lags_may_acknowledge_a_deleted_device_and_none_accepts_its_uplink() {
        let applied = |node: &str, index| {
            let step = RaftStep::Applied { index, term: 1, hash: 0 };
            Fact::Raft { node: node.to_owned(), step }
        };
        let found = |second_node: u64, last: Fact| {
            let history = [
                applied("n1", 9),
                applied("n2", second_node),
                uplink_sent(1, "old"),
                Fact::Admin(AdminStep::Deleted(vec![device(1)])),
                uplink_sent(1, "old"),
                uplink_sent(2, "new"),
                last,
            ];
            judge(&mut Batches::default(), history).len()
        };
        assert_eq!(found(9, taken(&reading(1, "old"))), 0);
        assert_eq!(found(8, taken(&reading(2, "new"))), 1);
        assert_eq!(found(8, acknowledgement(0, reading(2, "new"))), 0);
        assert_eq!(found(9, acknowledgement(0, reading(2, "new"))), 1);
    }
}
