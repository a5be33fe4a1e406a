//! Collects what the reads and writes of one call could not reach, and puts it into words.

use std::collections::BTreeSet;

use eventual_store::{Answer, MemberId, Receipt, Shortage};
use store::{NodeId, State};

use crate::wire::Coverage;

/// What the answers so far may lack.
#[derive(Clone, Debug, Default)]
pub(crate) struct Gaps {
    pub(crate) missing: BTreeSet<MemberId>,
    pub(crate) is_incomplete: bool,
    pub(crate) shortage: Option<Shortage>,
}

impl Gaps {
    pub(crate) fn of_read(answer: &Answer) -> Self {
        let mut gaps = Self::default();
        gaps.add(answer);
        gaps
    }

    pub(crate) fn of_write(receipt: Receipt) -> Self {
        Self { missing: receipt.missing, is_incomplete: false, shortage: receipt.shortage }
    }

    pub(crate) fn add(&mut self, answer: &Answer) {
        self.missing.extend(&answer.missing);
        self.is_incomplete |= answer.is_incomplete;
        self.shortage = self.shortage.or(answer.shortage);
    }

    pub(crate) fn coverage(&self, state: &State) -> Coverage {
        let missing: Vec<_> = self.missing.iter().map(|id| member_name(state, *id)).collect();
        let mut coverage = Coverage {
            may_be_outdated: !missing.is_empty(),
            incomplete: self.is_incomplete,
            ..Coverage::default()
        };
        if !missing.is_empty() {
            coverage.warn(&format!("may be outdated: no answer from {}", missing.join(", ")));
        }
        if self.is_incomplete {
            coverage.warn(
                "may be incomplete: no member that answered has a whole copy, or the sums of \
                 late frames are still being made",
            );
        }
        // The factor is 2 by default, and a single server is not meant to have a second copy.
        let is_single = |one: &Shortage| {
            matches!(one, Shortage::NotEnoughMembers { .. }) && state.live_members().count() == 1
        };
        if let Some(shortage) = self.shortage.filter(|one| !is_single(one)) {
            coverage.warn(&shortage.to_string());
        }
        Coverage { missing, ..coverage }
    }
}

impl Coverage {
    pub(super) fn warn(&mut self, text: &str) {
        if !self.warning.is_empty() {
            self.warning.push_str("; ");
        }
        self.warning.push_str(text);
    }
}

/// Returns a member's name, or its raft id if the cluster has forgotten it.
pub(super) fn member_name(state: &State, id: MemberId) -> String {
    state.member(NodeId(id)).map_or_else(|| id.to_string(), |member| member.identity.name.clone())
}
