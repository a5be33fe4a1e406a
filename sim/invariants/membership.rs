//! Tracks the members, the voters and the leader's term, as recorded in the committed part of the
//! Raft log.

use std::collections::{BTreeMap, BTreeSet};

use store::MemberStatus;

use crate::oracle::{Fact, ListedMember, MemberStep, RaftStep};

/// The cluster's latest membership, as seen by the node that has applied the most Raft log entries.
#[derive(Debug, Default)]
pub(crate) struct MembershipView {
    pub(super) members: BTreeMap<u64, ListedMember>,
    pub(super) voters: BTreeSet<u64>,
    /// Index of the newest applied entry.
    pub(super) index: u64,
    /// Term of the newest applied entry.
    pub(super) term: u64,
    listed_at: Option<u64>,
    voters_at: Option<u64>,
}

/// A change in the status of one cluster member.
pub(crate) struct StatusChange {
    pub(super) id: u64,
    pub(super) before: MemberStatus,
    pub(super) now: ListedMember,
}

impl MembershipView {
    /// Returns the names of the nodes that are Raft voters.
    pub(crate) fn voting(&self) -> Vec<String> {
        self.voters.iter().filter_map(|id| Some(self.members.get(id)?.node.clone())).collect()
    }

    /// Records a simulation event, and returns the changes in member status that the event reveals.
    pub(crate) fn observe(&mut self, fact: &Fact) -> Vec<StatusChange> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match fact {
            Fact::Raft { step: RaftStep::Applied { index, term, .. }, .. }
                if *index > self.index =>
            {
                (self.index, self.term) = (*index, *term);
            }
            Fact::Members(MemberStep::Voters { index, voters })
                if Some(*index) > self.voters_at =>
            {
                (self.voters_at, self.voters) = (Some(*index), voters.clone());
            }
            Fact::Members(MemberStep::ListedMember { index, members })
                if Some(*index) > self.listed_at =>
            {
                self.listed_at = Some(*index);
                let old = core::mem::replace(&mut self.members, members.clone());
                let turn = |(id, now): (&u64, &ListedMember)| {
                    let before = old.get(id)?.status;
                    (before != now.status).then(|| StatusChange {
                        id: *id,
                        before,
                        now: now.clone(),
                    })
                };
                return members.iter().filter_map(turn).collect();
            }
            _ => {}
        }
        Vec::new()
    }

    /// Returns the most recently added member with the given name, along with its Raft id.
    pub(super) fn named(&self, node: &str) -> Option<(u64, &ListedMember)> {
        self.members.iter().rfind(|(_, one)| one.node == node).map(|(id, one)| (*id, one))
    }
}

/// Builds simulation events for testing the checkers that track cluster membership.
#[cfg(test)]
pub(super) mod facts {
    use super::*;

    /// Builds a member list in which the nodes `n1`, `n2` and so on have the given statuses. Every
    /// member's boot counter is 1.
    pub(in crate::invariants) fn listed(index: u64, statuses: &[MemberStatus]) -> Fact {
        let member = |(id, status): (u64, &MemberStatus)| {
            (id, ListedMember { node: format!("n{id}"), status: *status, boot: 1 })
        };
        let members = (1..).zip(statuses).map(member).collect();
        Fact::Members(MemberStep::ListedMember { index, members })
    }

    pub(in crate::invariants) fn applied(node: &str, index: u64, term: u64) -> Fact {
        Fact::Raft { node: node.to_owned(), step: RaftStep::Applied { index, term, hash: 0 } }
    }
}
