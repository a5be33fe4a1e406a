//! On the leader, changes Raft's membership configuration one step at a time until it matches the
//! member list in the replicated state.
//!
//! [`cluster::reconciler`] chooses the next membership change, and this module executes it. If a
//! membership change fails, the current leader or its successor retries the change later.
//!
//! In a one-way network partition, messages from the leader can arrive while messages to the leader
//! are lost. The followers then keep receiving the leader's heartbeats, but their proposals never
//! reach the leader. A delayed proposal for an uplink becomes obsolete if the cluster commits a
//! newer uplink from the same device in the meantime. The leader therefore asks a follower to take
//! over if a majority of the voters has sent nothing for one second. The leader can still transfer
//! the leadership, because its own messages reach the followers. Raft itself cannot detect the loss
//! of forwarded proposals. Raft checks only that followers respond to the leader's requests. It
//! does not notice when a follower's own requests fail to reach the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clock::{Duration, Instant};
use cluster::reconciler::{self, PROMOTE_LAG_MAX, Status, Step, View};
use store::{Command, MemberStatus, NodeId, Reply, RequestId, State};

use crate::env::world::World;
use crate::history::hand_over::HandOver;
use crate::peer::Peers;
use crate::peer::link::SILENT_AFTER;
use crate::peer::rpc::MemberContext;
use crate::raft::MembershipView;

/// How often the leader checks whether a change of Raft's configuration is due.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The leader hands over the leadership if it has not heard from a majority of the voters for this
/// long. A follower sends two liveness checks within this time, so one late check does not cause a
/// change of leader.
const ISOLATED_AFTER: Duration = SILENT_AFTER;

/// How long another voter must remain better suited to lead before the current leader hands over.
/// For example, if the leader's disk is full, a voter with free space would make a better leader.
/// The delay prevents a brief problem, such as a momentarily full disk, from causing a change of
/// leader.
const UNFIT_AFTER: Duration = Duration::from_secs(1);

/// A learner that lacks so many bytes of the log gets no vote yet, however few entries they are.
/// Commits might have to wait for it, and this takes a second at 1 Mbit/s.
const PROMOTE_LAG_BYTES_MAX: usize = 128 << 10;

/// Tracks how long this node has been the leader without interruption.
#[derive(Clone, Copy, Debug)]
struct LeaderTerm {
    term: u64,
    since: Instant,
    checked_at: Instant,
    /// The time at which another voter became better suited to lead, for example because this
    /// node's disk filled up. `None` if no voter would make a better leader.
    unfit: Option<Instant>,
}

impl LeaderTerm {
    /// Updates the timer that measures how long this node has been the leader without interruption.
    /// The timer restarts from zero when the Raft term changes. The timer also restarts after this
    /// process has been paused, for example because the machine was suspended. A paused leader
    /// receives no messages, even if the network is healthy. If the timer kept running during a
    /// pause, the leader would wrongly conclude afterwards that the voters cannot reach it.
    fn at(before: Option<Self>, now: Instant, term: u64) -> Self {
        let goes_on = |one: &Self| {
            one.term == term && now.since(one.checked_at) < CHECK_INTERVAL + ISOLATED_AFTER / 2
        };
        let before = before.filter(goes_on);
        let since = before.map_or(now, |one| one.since);
        Self { term, since, checked_at: now, unfit: before.and_then(|one| one.unfit) }
    }

    /// Records whether another voter would currently be a better leader than this node, for example
    /// because this node's disk is full.
    ///
    /// * Returns true if `other_is_fitter` has been true continuously for at least [`UNFIT_AFTER`].
    fn is_unfit(&mut self, other_is_fitter: bool) -> bool {
        self.unfit = other_is_fitter.then_some(self.unfit.unwrap_or(self.checked_at));
        self.unfit.is_some_and(|since| self.checked_at.since(since) >= UNFIT_AFTER)
    }

    /// Returns true if this node has lost contact with the majority, judging by which voters have
    /// sent it messages recently. The node always counts itself among the voters that it is in
    /// contact with.
    fn is_isolated(&self, me: u64, voters: &BTreeSet<u64>, spoke: &BTreeMap<u64, Instant>) -> bool {
        let last = |id: &u64| spoke.get(id).copied().unwrap_or_default().max(self.since);
        let reaches = |id: &&u64| **id == me || self.checked_at.since(last(id)) < ISOLATED_AFTER;
        voters.iter().filter(reaches).count() <= voters.len() / 2
    }
}

/// Periodically checks whether Raft's membership configuration needs a change, and makes the
/// change. Runs until the node stops.
pub(crate) async fn run(world: Arc<dyn World>, peers: Peers, context: Arc<MemberContext>) {
    let (mut term, mut tried, mut hand_over) = (None, None, HandOver::default());
    loop {
        peers.pause(CHECK_INTERVAL).await;
        let status = context.consensus.status();
        if status.leader != Some(status.id) {
            term = None;
            continue;
        }
        let mut now = LeaderTerm::at(term, peers.now(), status.term);
        let successor = context.consensus.better_leader();
        let is_unfit = now.is_unfit(successor.is_some());
        term = Some(now);
        if now.is_isolated(status.id, &context.consensus.membership().voters, &peers.received_at())
            && let Some(to) = context.consensus.transfer_target()
        {
            peers.note("deaf leader".to_owned(), |count| {
                let why = "the other nodes do not reach this one: another shall lead";
                tracing::warn!(to, count, "{why}");
            });
            context.consensus.transfer_leadership(to).await;
            term = None;
            continue;
        }
        if let Some(to) = successor.filter(|_| is_unfit) {
            let disk_full = context.consensus.is_full();
            tracing::warn!(to, disk_full, "another node is fitter to lead and takes over");
            context.consensus.transfer_leadership(to).await;
            term = None;
            continue;
        }
        let mut composition = context.consensus.membership();
        if let Some(voters) = composition.half_way_to.clone() {
            if let Err(why) = context.consensus.finish_change(voters).await {
                peers.note("change of members".to_owned(), |count| {
                    tracing::warn!(reason = %why, count, "change of members not finished");
                });
            }
            continue;
        }
        let Some(members) = context.with_state(members_of).await else { return };
        composition.lag.retain(|id, lag| {
            composition.learners.contains(id)
                && *lag < PROMOTE_LAG_MAX
                && context.consensus.lag_is_smaller(*lag, PROMOTE_LAG_BYTES_MAX)
        });
        let ranking = context.consensus.ranking();
        let view = View { ranking, ..view_of(status.id, members, &composition, &peers) };
        let step = step_after_hand_over(view, &mut hand_over, &peers, &context).await;
        if let Some(step) = step {
            // A failed membership change is retried, but only the first attempt prints a log
            // message.
            if tried != Some(step) {
                tracing::info!("membership: {}", in_words(step, &peers));
            }
            execute(&*world, &peers, &context, step).await;
        }
        tried = step;
    }
}

/// Returns the next step, unless it would cut off a member that has yet to pass on its rows of the
/// history. That can take until a holder returns, so other changes go on meanwhile.
async fn step_after_hand_over(
    mut view: View,
    hand_over: &mut HandOver,
    peers: &Peers,
    context: &MemberContext,
) -> Option<Step> {
    let step = reconciler::next_step(&view)?;
    let Some(id) = removed_by(step).filter(|_| context.history.is_on()) else { return Some(step) };
    let epoch = context.with_state(move |state| {
        let leaves = state.member(NodeId(id))?.status == MemberStatus::Leaving;
        leaves.then(|| state.history_epoch())
    });
    let Some(epoch) = epoch.await.flatten() else { return Some(step) };
    if !hand_over.holds_back(peers, (id, epoch)).await {
        return Some(step);
    }
    let staying = view.members.get_mut(&id)?;
    (staying.status, staying.may_vote) = (Status::Healing, view.voters.contains(&id));
    let other = reconciler::next_step(&view)?;
    removed_by(other).is_none_or(|id| !view.reachable.contains(&id)).then_some(other)
}

fn removed_by(step: Step) -> Option<u64> {
    let (Step::RemoveVoter(id) | Step::RemoveLearner(id) | Step::Revoke(id)) = step else {
        return None;
    };
    Some(id)
}

fn members_of(state: &State) -> BTreeMap<u64, reconciler::Member> {
    let member = |(id, member): (NodeId, &store::Member)| {
        let status = match member.status {
            MemberStatus::Joining => Status::Joining,
            MemberStatus::Up => Status::Up,
            MemberStatus::Healing => Status::Healing,
            MemberStatus::Leaving => Status::Leaving,
            MemberStatus::Down => Status::Down,
            MemberStatus::Cleaned => Status::Cleaned,
            MemberStatus::Revoked => return None,
        };
        let replaces = member.replaces.map(|id| id.0);
        let may_vote = member.schema() == store::SchemaCopy::Disc;
        Some((id.0, reconciler::Member { status, replaces, may_vote }))
    };
    state.live_members().filter_map(member).collect()
}

fn view_of(
    me: u64,
    members: BTreeMap<u64, reconciler::Member>,
    composition: &MembershipView,
    peers: &Peers,
) -> View {
    let MembershipView { voters, learners, changing, lag, .. } = composition;
    let reachable: BTreeSet<u64> = peers.responsive().into_iter().collect();
    View {
        me,
        members,
        voters: voters.clone(),
        learners: learners.iter().map(|id| (*id, lag.get(id).copied())).collect(),
        is_changing: *changing,
        reachable,
        ranking: Vec::new(),
    }
}

/// Says for the log what a step does.
fn in_words(step: Step, peers: &Peers) -> String {
    let contacts = peers.contacts();
    let name = |id: u64| match contacts.iter().find(|one| one.raft_id == id) {
        Some(contact) => format!("{} (raft id {id})", contact.name),
        None => format!("raft id {id}"),
    };
    match step {
        Step::AddLearner(id) => format!("{} begins to copy the log", name(id)),
        Step::Forget(id) => format!("{} is no member, and no longer gets the log", name(id)),
        Step::RemoveLearner(id) => format!("{} no longer gets the log", name(id)),
        Step::Promote { add, remove: None } => format!("{} gets a vote", name(add)),
        Step::Promote { add, remove: Some(old) } => {
            format!("{} gets the vote of {}", name(add), name(old))
        }
        Step::RemoveVoter(id) => format!("{} loses its vote", name(id)),
        Step::TransferLeadership { to } => format!("{} is asked to lead", name(to)),
        Step::MarkUp(id) => format!("{} is up", name(id)),
        Step::Revoke(id) => format!("{} is removed", name(id)),
    }
}

async fn execute(world: &dyn World, peers: &Peers, context: &MemberContext, step: Step) {
    let consensus = &context.consensus;
    let done = match step {
        Step::AddLearner(id) => consensus.add_learner(id).await,
        Step::Forget(id) | Step::RemoveLearner(id) => consensus.remove_learner(id).await,
        Step::Promote { add, remove } => consensus.change_voters(Some(add), remove).await,
        Step::RemoveVoter(id) => consensus.change_voters(None, Some(id)).await,
        Step::TransferLeadership { to } => {
            consensus.transfer_leadership(to).await;
            Ok(())
        }
        Step::MarkUp(id) => set(world, context, id, MemberStatus::Up).await,
        Step::Revoke(id) => set(world, context, id, MemberStatus::Revoked).await,
    };
    if let Err(why) = done {
        let words = in_words(step, peers);
        peers.note(format!("{step:?}"), |count| {
            tracing::warn!(step = words, reason = %why, count, "membership step not done");
        });
    }
}

async fn set(
    world: &dyn World,
    context: &MemberContext,
    id: u64,
    status: MemberStatus,
) -> Result<(), String> {
    let mut request = [0; 16];
    request.copy_from_slice(&world.seed()[..16]);
    let command = Command::SetMemberStatus { node: NodeId(id), status };
    match context.commit(RequestId(request), command).await {
        Some(Reply::Refused(refusal)) => Err(refusal.to_string()),
        Some(_) => Ok(()),
        None => Err("no decision in time".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::from_millis(millis)
    }

    #[test]
    fn a_leader_is_isolated_when_no_majority_has_reached_it_for_a_second() {
        let three = BTreeSet::from([1, 2, 3]);
        let mut term = None;
        let mut look = |millis, spoke: &[(u64, u64)], voters: &BTreeSet<u64>| {
            let now = LeaderTerm::at(term, at(millis), 7);
            term = Some(now);
            let spoke = spoke.iter().map(|(id, millis)| (*id, at(*millis))).collect();
            now.is_isolated(1, voters, &spoke)
        };
        assert!(!look(10_000, &[(2, 100), (3, 100)], &three), "no node could speak to it before");
        for millis in [10_200, 10_400, 10_600, 10_800] {
            assert!(!look(millis, &[(2, 10_100)], &three));
        }
        assert!(!look(11_000, &[(2, 10_100)], &three), "one of the others is enough");
        assert!(look(11_200, &[(2, 10_100)], &three));
        assert!(!look(11_200, &[], &BTreeSet::from([1])), "alone it is the majority");
        assert!(look(11_200, &[], &BTreeSet::from([1, 2])));
        assert!(!look(14_000, &[(2, 10_100)], &three), "it stood still itself");
    }

    #[test]
    fn a_leader_is_unfit_when_another_voter_has_been_fitter_for_a_second() {
        let mut term = None;
        let mut look = |millis, other_is_fitter| {
            let mut now = LeaderTerm::at(term, at(millis), 7);
            let is_unfit = now.is_unfit(other_is_fitter);
            term = Some(now);
            is_unfit
        };
        assert!(!look(10_000, true));
        assert!(!look(10_600, true));
        assert!(!look(10_800, false), "there was room for a moment");
        assert!(!look(11_200, true));
        assert!(!look(11_800, true));
        assert!(look(12_200, true));
        assert!(!look(14_000, true), "it stood still itself");
    }
}
