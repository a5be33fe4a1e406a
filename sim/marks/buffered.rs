//! Measures how well the simulations cover edge cases that involve buffered uplinks. A node buffers
//! an uplink on disk until the cluster can commit it.

use std::collections::{BTreeMap, BTreeSet};

use lorawan::{DevAddr, DevEui};
use store::{Command, MemberStatus, Proposal};

use super::Mark;
use crate::invariants::LocalJoins;
use crate::oracle::{Acceptance, Fact, FrameStep, RaftStep, Reading, Transmission, UplinkId};

/// Tracks what happens to buffered uplinks during a simulation, and detects edge cases for the
/// coverage report.
#[derive(Debug, Default)]
pub(super) struct BufferedUplinks {
    accepted: BTreeSet<UplinkId>,
    /// Maps each buffered uplink to the Raft id of the node that should submit it to the Raft
    /// leader. A second node stores a backup copy of the uplink, and proposes it only if the first
    /// node does not.
    primaries: BTreeMap<UplinkId, u64>,
    members: BTreeMap<String, u64>,
    /// Tracks each member that has just booted, until the member's `Boot` command appears in the
    /// Raft log. The map value is the cluster's highest log index at the moment when the member
    /// booted.
    unreported: BTreeMap<u64, u64>,
    /// Records which devices each node has sent downlinks to. Each session of a device is recorded
    /// separately.
    spoke: BTreeSet<(String, DevEui, DevAddr)>,
    /// When a node restarts, its entries move from the `spoke` set to this set.
    spoke_before: BTreeSet<(String, DevEui, DevAddr)>,
    last_index: u64,
    local: LocalJoins,
    /// The sessions of local joins in which each device has sent.
    used: BTreeMap<DevEui, BTreeSet<DevAddr>>,
}

impl BufferedUplinks {
    /// Examines one simulation event, and returns the edge cases that it triggers.
    pub(super) fn observe(&mut self, fact: &Fact) -> Vec<Mark> {
        self.local.observe(fact);
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match fact {
            Fact::Raft { node, step: RaftStep::Started(member) } => {
                self.members.insert(node.clone(), *member);
                self.unreported.insert(*member, self.last_index);
                let earlier = self.spoke.extract_if(.., |(speaker, ..)| speaker == node);
                self.spoke_before.extend(earlier);
                Vec::new()
            }
            Fact::UplinkSent { reading: Reading { device, dev_addr, .. }, .. }
                if self.local.has_session(*device, *dev_addr) =>
            {
                let used = self.used.entry(*device).or_default();
                used.insert(*dev_addr);
                vec![if used.len() < 70 { Mark::LocalJoinUsed } else { Mark::LocalJoinsMany }]
            }
            Fact::Logged { index, proposals, .. } => self.logged(*index, proposals),
            Fact::Frame { step: FrameStep::Buffered { uplink, primary, .. }, .. } => {
                self.primaries.entry(uplink.clone()).or_insert(*primary);
                Vec::new()
            }
            Fact::Frame { step: FrameStep::Accepted(decision), .. } => self.accepted(decision),
            Fact::DownlinkSent { how, device, dev_addr, acknowledges, .. } => {
                let found = acknowledges.as_ref().map(|reading| self.acknowledged(how, reading));
                self.spoke.insert((how.node.clone(), *device, *dev_addr));
                found.unwrap_or_default()
            }
            _ => Vec::new(),
        }
    }

    fn logged(&mut self, index: u64, proposals: &[Proposal]) -> Vec<Mark> {
        self.last_index = self.last_index.max(index);
        let mut found = Vec::new();
        for proposal in proposals {
            if let Command::Boot { node, .. } = &proposal.command {
                let is_latest = self.unreported.get(&node.0).is_some_and(|before| index > *before);
                if is_latest {
                    self.unreported.remove(&node.0);
                }
            } else if let Command::Settled { .. } = &proposal.command {
                found.push(Mark::BufferDrained);
            } else if let Command::SetMemberStatus { status, .. } = &proposal.command {
                match status {
                    MemberStatus::Down => found.push(Mark::MemberDown),
                    MemberStatus::Cleaned => found.push(Mark::MemberCleaned),
                    MemberStatus::Joining
                    | MemberStatus::Up
                    | MemberStatus::Healing
                    | MemberStatus::Leaving
                    | MemberStatus::Revoked => {}
                }
            }
        }
        found
    }

    fn accepted(&mut self, decision: &Acceptance) -> Vec<Mark> {
        let Acceptance { uplink, proposer, late, is_behind, has_ended } = decision;
        if !self.accepted.insert(uplink.clone()) || !late {
            return Vec::new();
        }
        let is_second = self.primaries.get(uplink).is_some_and(|primary| primary != proposer);
        let marks = [
            (Mark::AcceptedLate, true),
            (Mark::SecondCopyUsed, is_second),
            (Mark::LateBehindNewer, *is_behind),
            (Mark::LateAfterJoin, *has_ended),
        ];
        marks.into_iter().filter_map(|(mark, is_hit)| is_hit.then_some(mark)).collect()
    }

    fn acknowledged(&self, how: &Transmission, reading: &Reading) -> Vec<Mark> {
        if self.accepted.contains(&reading.into()) {
            return Vec::new();
        }
        let member = self.members.get(&how.node);
        let has_restarted = member.is_some_and(|member| self.unreported.contains_key(member));
        let spoke = (how.node.clone(), reading.device, reading.dev_addr);
        let marks = [
            (Mark::AckedWithoutLog, true),
            (Mark::LocalJoinAcked, self.local.has_session(reading.device, reading.dev_addr)),
            (Mark::RestartedCutOff, has_restarted),
            (Mark::FCntsRecalled, has_restarted && self.spoke_before.contains(&spoke)),
        ];
        marks.into_iter().filter_map(|(mark, is_hit)| is_hit.then_some(mark)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::fixtures::{acknowledgement, buffered, logged, reading};

    fn started() -> Fact {
        Fact::Raft { node: "n1".to_owned(), step: RaftStep::Started(1) }
    }

    fn boot(index: u64) -> Fact {
        let (node, boot) = (store::NodeId(1), 1);
        logged(
            index,
            [Command::Boot {
                node,
                boot,
                feature_level: store::limits::FEATURE_LEVEL,
                identity: None,
            }],
        )
    }

    fn accepted(payload: &'static str, proposer: u64) -> Fact {
        let uplink = UplinkId::from(&reading(1, payload));
        let decision =
            Acceptance { uplink, proposer, late: true, is_behind: true, has_ended: false };
        Fact::Frame { node: "n1".to_owned(), step: FrameStep::Accepted(decision) }
    }

    fn found(history: impl IntoIterator<Item = Fact>) -> Vec<Mark> {
        let mut buffered = BufferedUplinks::default();
        history.into_iter().flat_map(|fact| buffered.observe(&fact)).collect()
    }

    #[test]
    fn an_acknowledgement_without_the_log_is_told_from_one_after_a_restart() {
        let acked = |payload| acknowledgement(0, reading(1, payload));
        let alone = [started(), boot(5), acked("a")];
        assert_eq!(found(alone.clone()), [Mark::AckedWithoutLog]);
        let again = alone.into_iter().chain([started(), boot(5), acked("b")]);
        let marks = [Mark::AckedWithoutLog, Mark::RestartedCutOff, Mark::FCntsRecalled];
        assert_eq!(found(again)[1..], marks, "the log has only the first start");
        let late = [Mark::AcceptedLate, Mark::LateBehindNewer];
        assert_eq!(found([accepted("a", 1), acked("a")]), late);
    }

    #[test]
    fn the_second_copy_counts_only_if_another_node_proposes_it() {
        let [keeps, _] = buffered("n1", reading(1, "a"));
        let late = [Mark::AcceptedLate, Mark::LateBehindNewer];
        assert_eq!(found([keeps.clone(), accepted("a", 1)]), late);
        let used = [Mark::AcceptedLate, Mark::SecondCopyUsed, Mark::LateBehindNewer];
        assert_eq!(found([keeps, accepted("a", 2), accepted("a", 2)]), used);
    }
}
