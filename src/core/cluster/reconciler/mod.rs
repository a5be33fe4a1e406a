//! Computes the Raft leader's next step towards the desired cluster membership. Call `next_step`
//! again only after the previous step has completed.
//!
//! The replicated state records the desired status of each member ([`Status`]). The Raft
//! configuration records which nodes actually vote. [`next_step`] proposes one change at a time
//! until the Raft configuration matches the desired membership. [`next_step`] is stateless and
//! works only from the current view of the cluster, so a new leader can continue the previous
//! leader's work.
//!
//! * The leader starts no further membership change while a Raft configuration change is in
//!   progress.
//! * The leader proposes a configuration change only if it can reach a majority of the resulting
//!   set of voters. Raft allows only one configuration change at a time, so a change that cannot be
//!   committed would block all later ones.
//! * To remove a node, the leader first takes it out of the Raft configuration. Only then does the
//!   leader commit a tombstone, which marks the node as permanently removed. A node stops voting as
//!   soon as it is marked as removed. The order matters because Raft might need the departing
//!   node's vote to commit the new configuration.

use std::collections::{BTreeMap, BTreeSet};

use crate::RaftId;

/// A long-absent member is not demoted to learner if that would leave fewer than this many voters.
const VOTERS_MIN: usize = 3;
/// A learner can be promoted to voter when it is fewer than this many log entries behind the
/// leader.
pub const PROMOTE_LAG_MAX: u64 = 100;

/// A member's status, as recorded in the replicated state. There is no variant for removed members,
/// because callers never pass them to this module.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    /// The cluster has admitted the member, which will become a voter.
    Joining,
    /// The member is fully operational and votes.
    Up,
    /// The member has returned after a network partition, but has not yet caught up with the Raft
    /// log. The member is allowed to vote while it catches up.
    Healing,
    /// The member is about to be removed.
    Leaving,
    /// The cluster has received nothing from the member for a while. The member remains a voter at
    /// least until the `cluster.autoclean` timeout expires.
    Down,
    /// The member has been unreachable for a long time. The leader demotes an unreachable voter to
    /// a learner, but only if the quorum becomes smaller as a result. Otherwise, a demotion would
    /// gain nothing. The member keeps its Raft id and its log.
    Cleaned,
}

/// The information that the replicated state records about a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Member {
    /// The member's current status.
    pub status: Status,
    /// The Raft id of the old member that this member replaces, if any. A member that replaces
    /// another has the same name as its predecessor, but a different identity key.
    pub replaces: Option<RaftId>,
    /// False if the member keeps the log in memory, or is about to. It stays a learner.
    pub may_vote: bool,
}

/// The Raft leader's current view of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct View {
    /// Raft id of the leader itself.
    pub me: RaftId,
    /// The members recorded in the replicated state, excluding removed members.
    pub members: BTreeMap<RaftId, Member>,
    /// The voters in the latest Raft configuration.
    pub voters: BTreeSet<RaftId>,
    /// The learners in the latest Raft configuration. Each map value is the number of log entries
    /// by which the learner lags behind, or `None` if that is unknown or far too much.
    pub learners: BTreeMap<RaftId, Option<u64>>,
    /// Whether the latest Raft configuration is a joint configuration or is not yet committed.
    pub is_changing: bool,
    /// The members that are alive. The leader is always treated as reachable, even if it is missing
    /// from this set.
    pub reachable: BTreeSet<RaftId>,
    /// The voters, sorted by [`crate::leader_ranking::rank`]. The voter best suited to be leader
    /// comes first.
    pub ranking: Vec<RaftId>,
}

/// A single step in a membership change, carried out by the Raft leader. Transferring leadership
/// ([`Self::TransferLeadership`]) and changing a member's status ([`Self::MarkUp`],
/// [`Self::Revoke`]) leave the Raft configuration unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Add this member as a learner, which receives the log but does not vote.
    AddLearner(RaftId),
    /// Stop replicating to a Raft learner that is not in the replicated state's member list.
    Forget(RaftId),
    /// Promote a learner to voter. If the learner replaces an existing voter, the old voter is
    /// demoted in the same configuration change.
    Promote {
        /// The learner to promote to voter.
        add: RaftId,
        /// The voter to demote to learner, if any.
        remove: Option<RaftId>,
    },
    /// Stop replicating to a learner that has been replaced or is leaving the cluster.
    RemoveLearner(RaftId),
    /// Demote a voter to learner. The member keeps its Raft id and its log.
    RemoveVoter(RaftId),
    /// Transfer leadership to another voter.
    TransferLeadership {
        /// The voter that becomes the leader.
        to: RaftId,
    },
    /// Commit a log entry that sets this member's status to `Up`.
    MarkUp(RaftId),
    /// Commit a tombstone, which is a log entry that marks this member as permanently removed. The
    /// other nodes respond to every request from a removed node with `Removed`.
    Revoke(RaftId),
}

/// Returns the leader's next step towards the desired membership, or `None` if there is currently
/// nothing to do.
pub fn next_step(view: &View) -> Option<Step> {
    if view.is_changing || !view.voters.contains(&view.me) {
        return None;
    }
    transfer_leadership(view)
        .or_else(|| revoke(view))
        .or_else(|| remove_learner(view))
        .or_else(|| mark_up(view))
        .or_else(|| remove_voter(view))
        .or_else(|| promote(view))
        .or_else(|| add_learner(view))
}

impl View {
    fn can_reach(&self, id: RaftId) -> bool {
        id == self.me || self.reachable.contains(&id)
    }

    /// Returns whether the member must be removed: its status is `Leaving`, or a new voter has
    /// replaced it.
    fn is_departing(&self, id: RaftId) -> bool {
        let takes_its_place =
            |(by, member): (&RaftId, &Member)| member.replaces == Some(id) && by != &id;
        let replaced =
            || self.members.iter().any(|m| takes_its_place(m) && self.voters.contains(m.0));
        self.members.get(&id).is_some_and(|m| m.status == Status::Leaving || replaced())
    }

    /// Returns whether the member should be demoted from voter to learner.
    fn loses_vote(&self, id: RaftId) -> bool {
        let is_learner = self.members.get(&id).is_some_and(|m| !m.may_vote);
        is_learner || self.is_spared(id) || self.is_departing(id)
    }

    fn is_cleaned(&self, id: RaftId) -> bool {
        id != self.me && self.members.get(&id).is_some_and(|m| m.status == Status::Cleaned)
    }

    /// Returns whether the leader should demote this voter because of a long absence (status
    /// `Cleaned`). Demoting a voter is worthwhile only if the smaller group needs fewer votes for a
    /// majority. For example, going from 4 voters to 3 reduces the quorum from 3 to 2. Going from 3
    /// voters to 2 would gain nothing, because the quorum would still be 2. Going from 3 voters to
    /// 2 would also be risky. Suppose that one of three voters is demoted and later comes back. If
    /// a demoted node comes back without its vote, the cluster still needs both remaining voters
    /// for a quorum.
    fn is_spared(&self, id: RaftId) -> bool {
        let cleaned: Vec<RaftId> =
            self.voters.iter().copied().filter(|id| self.is_cleaned(*id)).collect();
        let voters = self.voters.len();
        let even_rest = (voters - cleaned.len()).is_multiple_of(2);
        let taken = cleaned.len().saturating_sub(usize::from(even_rest));
        voters - taken >= VOTERS_MIN && cleaned.iter().take(taken).any(|one| *one == id)
    }

    fn is_caught_up(&self, id: RaftId) -> bool {
        self.learners.get(&id).copied().flatten().is_some_and(|lag| lag < PROMOTE_LAG_MAX)
    }

    /// Returns whether the leader can reach a majority of the nodes in `voters`. Returns `false` if
    /// `voters` is empty.
    fn can_commit(&self, voters: &BTreeSet<RaftId>) -> bool {
        let reached = voters.iter().filter(|id| self.can_reach(**id)).count();
        reached > voters.len() / 2
    }

    fn departing(&self) -> impl Iterator<Item = RaftId> {
        self.members.keys().copied().filter(|id| self.is_departing(*id))
    }
}

/// If the leader is about to be demoted to learner, it first transfers leadership to the most
/// suitable remaining voter.
fn transfer_leadership(view: &View) -> Option<Step> {
    if !view.loses_vote(view.me) {
        return None;
    }
    let is_up = |id: &RaftId| view.members.get(id).is_some_and(|m| m.status == Status::Up);
    let mut others: Vec<RaftId> = view.voters.iter().copied().collect();
    let place = |id: &RaftId| view.ranking.iter().position(|one| one == id);
    others.sort_by_key(|id| place(id).unwrap_or(usize::MAX));
    let mut fit = others
        .into_iter()
        .filter(|id| *id != view.me && view.can_reach(*id) && !view.loses_vote(*id));
    let first = fit.next()?;
    let to = Some(first).filter(is_up).or_else(|| fit.find(is_up)).unwrap_or(first);
    Some(Step::TransferLeadership { to })
}

fn revoke(view: &View) -> Option<Step> {
    let mut departing = view.departing();
    let gone = |id: &RaftId| !view.voters.contains(id) && !view.learners.contains_key(id);
    departing.find(gone).map(Step::Revoke)
}

fn remove_learner(view: &View) -> Option<Step> {
    for id in view.learners.keys().copied() {
        if !view.members.contains_key(&id) {
            return Some(Step::Forget(id));
        }
        if view.is_departing(id) {
            return Some(Step::RemoveLearner(id));
        }
    }
    None
}

/// Finds a member whose status must change to `Up`. A member's status changes from `Joining` to
/// `Up` after the member has been promoted to voter. One that may not vote only has to catch up.
fn mark_up(view: &View) -> Option<Step> {
    let arrived = |id: &RaftId, member: &Member| match member.status {
        Status::Joining if member.may_vote => view.voters.contains(id),
        Status::Joining => view.can_reach(*id) && view.is_caught_up(*id),
        Status::Cleaned => *id == view.me,
        Status::Up | Status::Healing | Status::Leaving | Status::Down => false,
    };
    let mut members = view.members.iter().filter(|(id, _)| !view.is_departing(**id));
    members.find(|(id, member)| arrived(id, member)).map(|(id, _)| Step::MarkUp(*id))
}

/// Chooses one member that should no longer vote, and returns the step that demotes it. If several
/// voters are due to be demoted, the function picks an unreachable voter first. A quorum is easier
/// to form if the remaining voters are reachable.
fn remove_voter(view: &View) -> Option<Step> {
    let removable = |id: &RaftId| {
        let mut rest = view.voters.clone();
        rest.remove(id);
        *id != view.me && view.loses_vote(*id) && view.can_commit(&rest)
    };
    let voters = || view.voters.iter().copied().filter(removable);
    let unreachable = voters().find(|id| !view.can_reach(*id));
    unreachable.or_else(|| voters().next()).map(Step::RemoveVoter)
}

fn promote(view: &View) -> Option<Step> {
    for id in view.learners.keys().copied() {
        let Some(member) = view.members.get(&id).filter(|m| m.may_vote) else { continue };
        // The status `Cleaned` means that a member has been unreachable for a long time. A member
        // with the status `Cleaned` must not be promoted to voter.
        let is_away = view.is_cleaned(id) || !view.can_reach(id);
        if view.is_departing(id) || is_away || !view.is_caught_up(id) {
            continue;
        }
        let remove = member.replaces.filter(|old| view.voters.contains(old) && *old != view.me);
        let mut voters = view.voters.clone();
        voters.insert(id);
        if let Some(old) = remove {
            voters.remove(&old);
        }
        if view.can_commit(&voters) {
            return Some(Step::Promote { add: id, remove });
        }
    }
    None
}

fn add_learner(view: &View) -> Option<Step> {
    let mut missing = view.members.keys().copied().filter(|id| {
        !view.voters.contains(id) && !view.learners.contains_key(id) && !view.is_departing(*id)
    });
    missing.find(|id| view.can_reach(*id)).map(Step::AddLearner)
}

#[cfg(test)]
mod tests;
