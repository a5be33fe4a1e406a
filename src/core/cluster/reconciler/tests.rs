//! Tests how the leader chooses the next membership change. Some tests use hand-written cluster
//! states, and others use random ones. Starting from each random cluster state, the test applies
//! the leader's membership changes until there is nothing left to do.

use proptest::prelude::*;

use super::*;

const LEADER: RaftId = 1;

fn member(status: Status) -> Member {
    Member { status, replaces: None, may_vote: true }
}

fn in_ram(status: Status) -> Member {
    Member { may_vote: false, ..member(status) }
}

/// A cluster of three voters, all of which are reachable and have the status `Up`. The first of the
/// three voters is the leader.
fn three() -> View {
    View {
        me: LEADER,
        members: (1..=3).map(|id| (id, member(Status::Up))).collect(),
        voters: [1, 2, 3].into(),
        learners: BTreeMap::new(),
        is_changing: false,
        reachable: [2, 3].into(),
        ranking: Vec::new(),
    }
}

/// Applies a membership change (`step`) to the simulated cluster, with the same effect as in a real
/// cluster.
fn obey(view: &mut View, step: Step) {
    match step {
        Step::AddLearner(id) => {
            assert!(view.learners.insert(id, None).is_none());
        }
        Step::Promote { add, remove } => {
            view.learners.remove(&add).expect("a learner is promoted");
            view.voters.insert(add);
            if let Some(old) = remove {
                assert!(view.voters.remove(&old), "a voter gives its place");
                view.learners.insert(old, None);
            }
        }
        Step::RemoveVoter(id) => {
            assert!(view.voters.remove(&id));
            view.learners.insert(id, Some(0));
        }
        Step::Forget(id) | Step::RemoveLearner(id) => {
            view.learners.remove(&id).expect("a learner goes");
        }
        Step::TransferLeadership { to } => {
            assert!(view.voters.contains(&to) && to != view.me);
            view.reachable.insert(view.me);
            view.me = to;
        }
        Step::MarkUp(id) => {
            view.members.get_mut(&id).expect("a member").status = Status::Up;
        }
        Step::Revoke(id) => {
            assert!(!view.voters.contains(&id) && !view.learners.contains_key(&id));
            view.members.remove(&id).expect("a member is revoked");
        }
    }
    assert!(view.voters.contains(&view.me), "the leader keeps its vote");
}

fn story(view: &mut View) -> Vec<Step> {
    let mut steps = Vec::new();
    while let Some(step) = next_step(view) {
        steps.push(step);
        obey(view, step);
        for lag in view.learners.values_mut() {
            *lag = Some(0);
        }
        assert!(steps.len() < 60, "{steps:?}");
    }
    steps
}

#[test]
fn a_quiet_cluster_needs_nothing() {
    assert_eq!(next_step(&three()), None);
}

#[test]
fn a_joiner_becomes_a_voter_when_it_has_caught_up() {
    let mut view = three();
    view.members.insert(1_007, member(Status::Joining));
    assert_eq!(next_step(&view), None, "it is not reachable yet");
    view.reachable.insert(1_007);
    assert_eq!(next_step(&view), Some(Step::AddLearner(1_007)));
    view.learners.insert(1_007, Some(PROMOTE_LAG_MAX));
    assert_eq!(next_step(&view), None, "it lags");
    view.learners.insert(1_007, Some(PROMOTE_LAG_MAX - 1));
    view.reachable.remove(&1_007);
    assert_eq!(next_step(&view), None, "it is away");
    view.reachable.insert(1_007);
    let steps = story(&mut view);
    assert_eq!(steps, [Step::Promote { add: 1_007, remove: None }, Step::MarkUp(1_007)]);
}

#[test]
fn a_wiped_node_takes_its_own_place_in_one_change() {
    let mut view = three();
    view.members.insert(3, member(Status::Down));
    view.members.insert(1_007, Member { replaces: Some(3), ..member(Status::Joining) });
    view.reachable = [2, 1_007].into();
    let steps = story(&mut view);
    assert_eq!(
        steps,
        [
            Step::AddLearner(1_007),
            Step::Promote { add: 1_007, remove: Some(3) },
            Step::RemoveLearner(3),
            Step::Revoke(3),
            Step::MarkUp(1_007),
        ]
    );
}

#[test]
fn the_tombstone_waits_for_the_change() {
    let mut view = three();
    view.members.insert(3, member(Status::Leaving));
    let step = next_step(&view);
    assert_eq!(step, Some(Step::RemoveVoter(3)));
    obey(&mut view, Step::RemoveVoter(3));
    view.is_changing = true;
    assert_eq!(next_step(&view), None);
    view.is_changing = false;
    assert_eq!(story(&mut view), [Step::RemoveLearner(3), Step::Revoke(3)]);
}

#[test]
fn a_leader_that_leaves_transfers_to_one_that_is_up() {
    let mut view = three();
    view.members.insert(1, member(Status::Leaving));
    view.members.insert(2, member(Status::Healing));
    assert_eq!(next_step(&view), Some(Step::TransferLeadership { to: 3 }));
    view.reachable.remove(&3);
    assert_eq!(next_step(&view), Some(Step::TransferLeadership { to: 2 }));
    let mut view = three();
    view.members.insert(1, member(Status::Leaving));
    assert_eq!(next_step(&view), Some(Step::TransferLeadership { to: 2 }));
    view.ranking = vec![3, 2, 1];
    assert_eq!(
        next_step(&view),
        Some(Step::TransferLeadership { to: 3 }),
        "the fittest comes first"
    );
    view.reachable.clear();
    assert_eq!(next_step(&view), None);
}

#[test]
fn a_change_that_could_not_be_committed_is_not_begun() {
    let mut view = three();
    view.members.insert(2, member(Status::Leaving));
    view.reachable = [2].into();
    assert_eq!(next_step(&view), None, "of 1 and 3 one is away");
    view.members.insert(3, member(Status::Leaving));
    assert_eq!(next_step(&view), Some(Step::RemoveVoter(3)), "the dead one first");
}

#[test]
fn the_last_voter_stays() {
    let mut view = three();
    for id in 1..=3 {
        view.members.insert(id, member(Status::Leaving));
    }
    story(&mut view);
    assert_eq!(view.voters, [1].into());
}

/// Returns a test cluster with `count` voters. The `cleaned` argument says how many of the voters
/// have the status `Cleaned`, which marks a member that has long been unreachable. The unreachable
/// voters have the highest Raft ids.
fn with_cleaned(count: u64, cleaned: u64) -> View {
    let mut view = three();
    view.voters = (1..=count).collect();
    view.reachable = (1..=count - cleaned).collect();
    view.members = (1..=count).map(|id| (id, member(Status::Up))).collect();
    for id in count - cleaned + 1..=count {
        view.members.insert(id, member(Status::Cleaned));
    }
    view
}

#[test]
fn a_cleaned_member_loses_its_vote_only_where_fewer_voters_then_suffice() {
    let left = |count, cleaned| {
        let mut view = with_cleaned(count, cleaned);
        story(&mut view);
        view.voters.len()
    };
    assert_eq!([left(3, 1), left(4, 1), left(5, 1), left(5, 2)], [3, 3, 5, 3]);
    assert_eq!([left(6, 1), left(6, 2), left(7, 2), left(7, 3)], [5, 5, 5, 5]);
}

#[test]
fn a_cleaned_member_gets_its_vote_back_when_it_has_returned_and_caught_up() {
    let mut view = with_cleaned(4, 1);
    assert_eq!(story(&mut view), [Step::RemoveVoter(4)]);
    view.reachable.insert(4);
    assert_eq!(story(&mut view), [], "the log does not show yet that it is back");
    view.members.insert(4, member(Status::Healing));
    assert_eq!(story(&mut view), [Step::Promote { add: 4, remove: None }]);
}

#[test]
fn a_member_in_ram_is_up_when_it_has_caught_up_and_never_gets_a_vote() {
    let mut view = three();
    view.members.insert(1_007, in_ram(Status::Joining));
    view.reachable.insert(1_007);
    view.learners.insert(1_007, Some(PROMOTE_LAG_MAX));
    assert_eq!(next_step(&view), None, "it lags");
    view.learners.clear();
    assert_eq!(story(&mut view), [Step::AddLearner(1_007), Step::MarkUp(1_007)]);
    view.members.insert(1_007, in_ram(Status::Healing));
    view.reachable.remove(&3);
    assert_eq!(next_step(&view), None, "not when it returns, nor while a voter is away");
}

#[test]
fn a_member_in_ram_that_returns_with_a_disk_is_a_new_voter() {
    let mut view = three();
    view.members.insert(1_007, in_ram(Status::Leaving));
    view.learners.insert(1_007, Some(0));
    view.members.insert(1_020, Member { replaces: Some(1_007), ..member(Status::Joining) });
    view.reachable.insert(1_020);
    let promote = Step::Promote { add: 1_020, remove: None };
    let steps = story(&mut view);
    assert_eq!(steps[..2], [Step::RemoveLearner(1_007), Step::Revoke(1_007)]);
    assert_eq!(steps[2..], [Step::AddLearner(1_020), promote, Step::MarkUp(1_020)]);
}

#[test]
fn a_voter_that_changes_to_ram_keeps_its_vote_while_the_majority_needs_it() {
    let mut view = three();
    view.members.insert(2, in_ram(Status::Up));
    view.reachable.remove(&3);
    assert_eq!(next_step(&view), None);
    view.reachable.insert(3);
    assert_eq!(story(&mut view), [Step::RemoveVoter(2)]);
    assert!(view.learners.contains_key(&2), "it still gets the log");
}

#[test]
fn a_leader_that_changes_to_ram_first_lets_another_voter_lead() {
    let mut view = three();
    view.members.insert(LEADER, in_ram(Status::Up));
    assert_eq!(story(&mut view), [Step::TransferLeadership { to: 2 }, Step::RemoveVoter(LEADER)]);
}

fn any_status() -> impl Strategy<Value = Status> {
    use Status::{Cleaned, Down, Healing, Joining, Leaving, Up};
    prop::sample::select(vec![Joining, Up, Healing, Leaving, Down, Cleaned])
}

fn any_view() -> impl Strategy<Value = View> {
    let place = prop::option::weighted(0.8, any::<bool>());
    let one = (any_status(), place, any::<bool>(), prop::option::of(1..7_u64), 0..300_u64);
    (prop::collection::vec(one, 1..6), prop::option::of(7..9_u64)).prop_map(|(ones, stray)| {
        let mut view = View { reachable: BTreeSet::new(), voters: [LEADER].into(), ..three() };
        view.members.clear();
        for (id, (status, place, seen, replaces, lag)) in (1..).zip(ones) {
            let replaces = replaces.filter(|old| status == Status::Joining && *old < id);
            view.members.insert(id, Member { replaces, ..member(status) });
            if seen {
                view.reachable.insert(id);
            }
            match place {
                Some(true) => drop(view.voters.insert(id)),
                Some(false) if id != LEADER => drop(view.learners.insert(id, Some(lag))),
                Some(false) | None => {}
            }
        }
        if let Some(id) = stray {
            view.learners.insert(id, None);
        }
        view
    })
}

/// Checks that the membership change `step` leaves the cluster with a leader and a quorum.
fn check(view: &View, step: Step) -> Result<(), TestCaseError> {
    let mut voters = view.voters.clone();
    match step {
        Step::Promote { add, remove } => {
            prop_assert!(view.can_reach(add) && view.is_caught_up(add));
            voters.insert(add);
            remove.map(|old| voters.remove(&old));
        }
        Step::RemoveVoter(id) => drop(voters.remove(&id)),
        Step::TransferLeadership { to } => prop_assert!(view.can_reach(to)),
        Step::MarkUp(id) => {
            prop_assert!(view.can_reach(id) || view.voters.contains(&id));
        }
        Step::AddLearner(_) | Step::Forget(_) | Step::RemoveLearner(_) | Step::Revoke(_) => {}
    }
    if voters != view.voters {
        prop_assert!(voters.contains(&view.me) && view.can_commit(&voters), "{step:?}");
    }
    let mut in_flight = view.clone();
    in_flight.is_changing = true;
    prop_assert_eq!(next_step(&in_flight), None);
    Ok(())
}

fn run(view: &mut View) -> Result<(), TestCaseError> {
    for _ in 0..100 {
        let Some(step) = next_step(view) else { return Ok(()) };
        check(view, step)?;
        obey(view, step);
    }
    prop_assert!(false, "no end: {view:?}");
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn any_situation_ends_with_exactly_the_members_voting(mut view in any_view()) {
        // In the first part of the test, some members are unreachable or lag behind the leader. In
        // the second part of the test, all members are reachable and have all log entries.
        run(&mut view)?;
        view.reachable.extend(view.members.keys());
        // Now let the members that were unreachable for a long time come back and start to catch
        // up.
        let cleaned = view.members.values_mut().filter(|member| member.status == Status::Cleaned);
        cleaned.for_each(|member| member.status = Status::Healing);
        for _ in 0..20 {
            for lag in view.learners.values_mut() {
                *lag = Some(0);
            }
            run(&mut view)?;
        }
        let members: BTreeSet<RaftId> = view.members.keys().copied().collect();
        prop_assert_eq!(&view.voters, &members, "{:?}", view);
        prop_assert!(view.learners.is_empty());
        let in_full = |m: &Member| matches!(m.status, Status::Up | Status::Healing | Status::Down);
        let only_leavers = view.members.len() == 1;
        prop_assert!(only_leavers || view.members.values().all(in_full), "{:?}", view);
    }
}
