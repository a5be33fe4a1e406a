//! V4, buffered uplinks: if a node buffers an uplink on disk, the cluster must eventually accept or
//! reject the uplink.
//!
//! A node that is isolated by a network partition buffers its uplinks on disk. After the simulation
//! has stopped injecting faults, the cluster must accept or reject each of them within 30 s. That
//! is checked for the nodes of the core, while the other faults stay. It also holds for an uplink
//! that has moved from a full buffer into the inbox.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mac::FrameId;
use store::Command;

use super::buffered::BufferedUplinks;
use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, FrameStep, Observation, RaftStep, UplinkId};

/// The time limit for accepting or rejecting an uplink that is buffered on disk. The limit applies
/// only after the simulation has stopped injecting faults.
const DECIDED_WITHIN: Duration = Duration::from_secs(30);

/// Checks that the cluster eventually accepts or rejects every uplink that was buffered on disk
/// (invariant V4).
#[derive(Debug, Default)]
pub struct BufferedUplinksCommit {
    buffered: BufferedUplinks,
    /// The time at which the simulation stopped injecting new faults. `None` while faults are still
    /// being injected.
    calm: Option<Duration>,
    /// The time at which each uplink was first buffered on disk, keyed by node and uplink.
    since: BTreeMap<(String, FrameId), Duration>,
    /// Maps each node to the first uplink that stayed on its disk for too long (see
    /// `DECIDED_WITHIN`). Each entry also holds the time at which the node finally deleted the
    /// uplink.
    tardy: BTreeMap<String, (FrameId, Duration)>,
    /// The uplinks that were proposed in a log.
    logged: BTreeSet<UplinkId>,
    /// The other uplinks that have left their last buffer, with the node whose inbox has them.
    moved: BTreeMap<UplinkId, String>,
    cases: Cases,
}

impl BufferedUplinksCommit {
    fn forgotten(&mut self, at: Duration, node: &str, name: FrameId) {
        let since = self.since.remove(&(node.to_owned(), name)).unwrap_or_default();
        self.cases.judge(Rule::Buffered);
        if self.calm.is_some_and(|calm| at > calm.max(since) + DECIDED_WITHIN) {
            self.tardy.entry(node.to_owned()).or_insert((name, at));
        }
    }

    fn follow_moves(&mut self, fact: &Fact) {
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match fact {
            Fact::Logged { proposals, .. } => {
                for proposal in proposals {
                    if let Command::AcceptUplink(one) = &proposal.command {
                        let (device, f_cnt, payload) = (one.dev_eui, one.f_cnt, one.data.clone());
                        let uplink = UplinkId { device, f_cnt, payload };
                        self.moved.remove(&uplink);
                        self.logged.insert(uplink);
                    }
                }
            }
            Fact::Frame { node, step: FrameStep::Forgotten(name) } => {
                if let Some(uplink) = self.buffered.get(node, name)
                    && !self.logged.contains(uplink)
                    && !self.buffered.is_accepted(uplink)
                    && !self.buffered.is_spoilt(uplink)
                    && self.buffered.disks_of(uplink).len() == 1
                {
                    self.moved.insert(uplink.clone(), node.clone());
                }
            }
            Fact::Frame { node, step: FrameStep::Lost }
            | Fact::Raft { node, step: RaftStep::Wiped } => {
                self.moved.retain(|_, keeper| keeper != node);
            }
            _ => {}
        }
    }

    fn first_at(&self, node: &str) -> Option<&UplinkId> {
        let moved = || Some(self.moved.iter().find(|(_, keeper)| *keeper == node)?.0);
        self.buffered.first_of(node).or_else(moved)
    }

    fn rested(&self, core: &[String]) -> Vec<String> {
        let calm = self.calm.unwrap_or_default().as_secs_f64();
        let waits = core.iter().filter_map(|node| {
            let uplink = self.first_at(node)?;
            Some(format!("{uplink:?} still waits at {node}, calm since {calm:.6}s"))
        });
        let tardy = self.tardy.iter().filter(|(node, _)| core.contains(node));
        let tardy = tardy.map(|(node, (name, at))| {
            let at = at.as_secs_f64();
            format!("{name:?} waited at {node} until {at:.6}s, calm since {calm:.6}s")
        });
        waits.chain(tardy).collect()
    }
}

impl Invariant for BufferedUplinksCommit {
    fn name(&self) -> &'static str {
        "V4"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        self.follow_moves(&seen.fact);
        self.buffered.observe(&seen.fact);
        let mut wrong = Vec::new();
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::Frame { node, step: FrameStep::Buffered { name, .. } } => {
                self.since.entry((node.clone(), *name)).or_insert(seen.at);
            }
            Fact::Frame { node, step: FrameStep::Forgotten(name) } => {
                self.forgotten(seen.at, node, *name);
            }
            Fact::Calm => self.calm = Some(seen.at),
            Fact::Rested { core } => wrong.extend(self.rested(core)),
            _ => {}
        }
        wrong.into_iter().map(|text| violation("V4", seen, text)).collect()
    }

    fn waiting(&self, core: &[String]) -> Option<String> {
        let node = core.iter().find(|node| self.first_at(node).is_some())?;
        Some(format!("uplinks still wait for the log at {node}"))
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{self, buffered, judge, reading, taken};
    use super::*;

    fn rested() -> Fact {
        Fact::Rested { core: vec!["n1".to_owned()] }
    }

    fn found(history: impl IntoIterator<Item = Fact>) -> usize {
        judge(&mut BufferedUplinksCommit::default(), history).len()
    }

    #[test]
    fn every_buffered_uplink_is_committed_soon_after_the_last_fault() {
        let [keeps, forgets] = buffered("n1", reading(1, "21.5"));
        let wait = |seconds| (0..seconds).map(|_| fixtures::nothing());
        assert_eq!(found([keeps.clone(), Fact::Calm, rested()]), 1, "it still waits");
        let wiped = Fact::Raft { node: "n1".to_owned(), step: RaftStep::Wiped };
        assert_eq!(found([keeps.clone(), wiped, Fact::Calm, rested()]), 0, "its disk is empty");
        let step = FrameStep::Found(BTreeSet::new());
        let lost = Fact::Frame { node: "n1".to_owned(), step };
        assert_eq!(found([keeps.clone(), lost, Fact::Calm, rested()]), 0, "a power cut lost it");
        assert_eq!(found([keeps.clone(), forgets.clone(), rested()]), 1, "no log has it");
        let accepted = || taken(&reading(1, "21.5"));
        let decided = |seconds| {
            let begin = [accepted(), keeps.clone(), Fact::Calm].into_iter().chain(wait(seconds));
            found(begin.chain([forgets.clone(), rested()]))
        };
        assert_eq!((decided(29), decided(30)), (0, 1));
        let busy = [accepted(), Fact::Calm]
            .into_iter()
            .chain(wait(40))
            .chain([keeps.clone(), forgets.clone()]);
        assert_eq!(found(busy.chain([rested()])), 0, "it waited only for a moment");
        let [elsewhere, _] = buffered("n2", reading(1, "21.5"));
        assert_eq!(found([elsewhere, Fact::Calm, rested()]), 0, "n2 need not work");
        let checker = &mut BufferedUplinksCommit::default();
        judge(checker, [keeps]);
        assert!(checker.waiting(&["n1".to_owned()]).is_some());
        assert!(checker.waiting(&["n2".to_owned()]).is_none());
    }
}
