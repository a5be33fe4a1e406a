//! Ranks the Raft voters by their suitability as leader. This module also decides whether the
//! cluster must reject commands because too many disks are full.
//!
//! A voter with a full disk or a wrong clock is still allowed to be leader if no better candidate
//! exists. For example, a leader with a full disk stays in office if no other voter's log is up to
//! date. As soon as a voter with free disk space has caught up, that voter replaces the leader
//! whose disk is full. The leadership does not move back.

use crate::RaftId;
use crate::reconciler::PROMOTE_LAG_MAX;

/// What this node knows about one Raft voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Voter {
    /// The voter's Raft id.
    pub id: RaftId,
    /// Whether the voter has responded recently.
    pub is_alive: bool,
    /// Number of log entries by which the voter lags behind. `None` if the lag is unknown; only the
    /// leader tracks replication lag.
    pub lag: Option<u64>,
    /// Whether the voter's disk is full.
    pub disk_full: bool,
    /// Whether the voter's disk hangs or crawls.
    pub disk_stalled: bool,
    /// Whether the voter's wall clock is correct. If the field is `None` (unknown), the voter's
    /// clock is assumed to be correct.
    pub clock_right: Option<bool>,
    /// Whether the node is a witness, which votes in Raft but does not serve any devices.
    pub is_witness: bool,
    /// Number of other members that have not responded to this voter recently. `None` if that
    /// count is unknown.
    pub unreachable: Option<u64>,
}

impl Voter {
    /// Returns what would make this voter a poor leader, the worst first: a disk that may not take
    /// the next log entry, a wrong clock, and being a witness.
    fn flaws(&self) -> (bool, bool, bool) {
        (self.disk_full || self.disk_stalled, self.clock_right == Some(false), self.is_witness)
    }

    /// Returns a sort key that the current leader uses to decide whether another voter would be a
    /// better leader. The voter with the smallest key is the preferred leader. The sort key
    /// penalizes a voter for each peer that has not responded to it recently. If the leader cannot
    /// receive messages from a member, the cluster cannot commit the uplinks that the member
    /// proposes. Transferring leadership to a better-connected voter can solve this problem.
    ///
    /// When the leader is lost, the voters take turns to run for election. The order in which
    /// voters become candidates does not depend on how many peers each voter can reach. Every voter
    /// computes the order of candidates independently, and all must get the same result. After a
    /// leader crashes, the voters can disagree about who is reachable, because each voter notices
    /// the crash at a different time.
    ///
    /// Reach counts before the clock: voters that hear different members judge clocks differently,
    /// and would pass the leadership back and forth.
    fn flaws_as_leader(&self) -> (bool, u64, bool, bool) {
        let (bad_disk, clock_wrong, is_witness) = self.flaws();
        (bad_disk, self.unreachable.unwrap_or(u64::MAX), clock_wrong, is_witness)
    }

    /// Returns whether the voter's log is nearly up to date, lagging by fewer than
    /// `PROMOTE_LAG_MAX` entries. During a leadership transfer, the cluster accepts no commands
    /// until the new leader has received every log entry.
    fn is_caught_up(&self) -> bool {
        self.lag.is_some_and(|lag| lag < PROMOTE_LAG_MAX)
    }
}

/// Sorts the voters by their suitability as leader. The best candidate comes first.
///
/// Voters that have responded recently come first. Next, voters are sorted by three criteria, in
/// this order: whether the voter's log is nearly up to date, whether its disk takes writes, and
/// whether its clock is correct. If two voters tie on these criteria, an ordinary node ranks higher
/// than a witness (a node that only votes). Ties are broken in favour of the voter with the
/// smallest replication lag.
pub fn rank(voters: &mut [Voter]) {
    voters.sort_by_key(|one| {
        let lag = one.lag.unwrap_or(u64::MAX);
        (!one.is_alive, !one.is_caught_up(), one.flaws(), lag, one.id)
    });
}

/// Chooses the voter that takes over when the leader `me` must step down.
///
/// * Returns `None` if no other voter has responded recently.
pub fn transfer_target(me: RaftId, mut voters: Vec<Voter>) -> Option<RaftId> {
    rank(&mut voters);
    voters.iter().find(|one| one.id != me && one.is_alive).map(|one| one.id)
}

/// Chooses a voter that is better suited to be leader than the current leader `me`.
///
/// * A voter can be chosen as the new leader only if it has responded recently and has a nearly
///   complete log. Returns `None` if no candidate is better than the current leader.
pub fn better_leader(me: RaftId, voters: &[Voter]) -> Option<RaftId> {
    let own = voters.iter().find(|one| one.id == me)?.flaws_as_leader();
    let others = voters.iter().filter(|one| one.id != me && one.is_alive && one.is_caught_up());
    let best = others.min_by_key(|one| (one.flaws_as_leader(), one.lag, one.id))?;
    (best.flaws_as_leader() < own).then_some(best.id)
}

/// Returns whether the cluster must reject commands because too many disks are full.
///
/// Normally, the live voters with free disk space form a majority. The cluster rejects commands if
/// at least one live voter has a full disk and the other live voters are too few for a quorum. If
/// the voters with free disk space are too few for a quorum, every commit needs a write to a full
/// disk. A "full" disk still has a small reserve of space, but further commits would use up this
/// reserve. If too many voters run out of space and cannot write to their logs, the cluster cannot
/// elect a leader.
pub fn lacks_disk_space(voters: &[Voter]) -> bool {
    let living = || voters.iter().filter(|one| one.is_alive);
    let with_room = living().filter(|one| !one.disk_full).count();
    with_room <= voters.len() / 2 && living().any(|one| one.disk_full)
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn voter(id: RaftId) -> Voter {
        Voter {
            id,
            is_alive: true,
            lag: Some(0),
            disk_full: false,
            disk_stalled: false,
            clock_right: None,
            is_witness: false,
            unreachable: Some(0),
        }
    }

    const fn full(id: RaftId) -> Voter {
        Voter { disk_full: true, ..voter(id) }
    }

    const fn dead(id: RaftId) -> Voter {
        Voter { is_alive: false, ..voter(id) }
    }

    #[test]
    fn a_witness_leads_only_while_no_other_voter_has_all_entries() {
        let witness = |id| Voter { is_witness: true, ..voter(id) };
        let behind = Voter { lag: Some(PROMOTE_LAG_MAX), ..voter(2) };
        assert_eq!(better_leader(3, &[behind, witness(3)]), None);
        assert_eq!(better_leader(3, &[voter(2), witness(3)]), Some(2));
        assert_eq!(better_leader(2, &[voter(2), witness(3)]), None);
        assert_eq!(transfer_target(2, vec![voter(2), witness(3)]), Some(3), "better than nobody");
    }

    #[test]
    fn a_full_leader_transfers_to_a_voter_that_is_alive_caught_up_and_has_space() {
        let behind = Voter { lag: Some(PROMOTE_LAG_MAX), ..voter(3) };
        let unreachable = Voter { lag: None, ..voter(3) };
        for (second, third, to) in [
            (voter(2), voter(3), Some(2)),
            (full(2), voter(3), Some(3)),
            (dead(2), voter(3), Some(3)),
            (full(2), behind, None),
            (full(2), unreachable, None),
            (full(2), dead(3), None),
        ] {
            assert_eq!(better_leader(1, &[full(1), second, third]), to, "{second:?} {third:?}");
        }
    }

    #[test]
    fn a_leader_whose_disk_stalls_transfers_to_a_voter_whose_disk_does_not() {
        let stalled = |id| Voter { disk_stalled: true, ..voter(id) };
        assert_eq!(better_leader(1, &[stalled(1), stalled(2), voter(3)]), Some(3));
        assert_eq!(better_leader(1, &[stalled(1), stalled(2), stalled(3)]), None);
    }

    #[test]
    fn a_leader_stays_if_no_voter_is_fitter() {
        let wrong = |id| Voter { clock_right: Some(false), ..voter(id) };
        assert_eq!(better_leader(1, &[voter(1), voter(2), voter(3)]), None);
        assert_eq!(better_leader(2, &[full(1), full(2), full(3)]), None);
        assert_eq!(better_leader(1, &[wrong(1), full(2), full(3)]), None, "a full disk is worse");
        assert_eq!(better_leader(1, &[full(1), wrong(2), full(3)]), Some(2));
        assert_eq!(better_leader(2, &[full(1), wrong(2), full(3)]), None, "it hands over once");
        assert_eq!(better_leader(1, &[full(1)]), None);
        assert_eq!(better_leader(1, &[voter(2)]), None, "it has no vote");
    }

    #[test]
    fn a_leader_transfers_to_a_voter_that_reaches_more_of_the_others() {
        let deaf = |id, unreachable| Voter { unreachable: Some(unreachable), ..voter(id) };
        let old = Voter { unreachable: None, ..voter(1) };
        assert_eq!(
            better_leader(3, &[voter(1), dead(2), deaf(3, 1)]),
            Some(1),
            "node 1 hears node 2"
        );
        assert_eq!(better_leader(3, &[deaf(1, 1), dead(2), deaf(3, 1)]), None, "node 2 is stopped");
        assert_eq!(better_leader(3, &[old, dead(2), deaf(3, 1)]), None, "node 1 does not tell");
        assert_eq!(better_leader(3, &[full(1), dead(2), deaf(3, 1)]), None, "a full disk is worse");
    }

    #[test]
    fn the_only_voter_that_reaches_all_keeps_the_leadership_with_a_wrong_clock() {
        let wrong = Voter { clock_right: Some(false), ..voter(1) };
        let deaf =
            |id, right| Voter { unreachable: Some(1), clock_right: Some(right), ..voter(id) };
        let seen_by_3 = [wrong, dead(2), deaf(3, false)];
        assert_eq!(better_leader(3, &seen_by_3), Some(1));
        assert_eq!(better_leader(1, &[wrong, deaf(2, true), deaf(3, true)]), None);
        assert_eq!(better_leader(1, &[wrong, voter(2), voter(3)]), Some(2), "the link is back");
    }

    #[test]
    fn a_leader_that_must_go_transfers_to_no_dead_voter_but_to_a_flawed_one() {
        let behind = Voter { lag: Some(5_000), ..voter(2) };
        assert_eq!(transfer_target(1, vec![voter(1), dead(2), voter(3)]), Some(3));
        assert_eq!(
            transfer_target(1, vec![voter(1), behind, full(3)]),
            Some(3),
            "it has the whole log"
        );
        assert_eq!(transfer_target(1, vec![voter(1), behind, dead(3)]), Some(2));
        assert_eq!(transfer_target(1, vec![voter(1), dead(2), dead(3)]), None);
    }

    #[test]
    fn commands_need_a_majority_of_living_voters_with_room() {
        for (voters, refused) in [
            (vec![full(1)], true),
            (vec![full(1), voter(2), voter(3)], false),
            (vec![full(1), voter(2), full(3)], true),
            (vec![full(1), voter(2)], true),
            (vec![dead(1), voter(2), full(3)], true),
            (vec![dead(1), voter(2), dead(3)], false),
            (vec![], false),
        ] {
            assert_eq!(lacks_disk_space(&voters), refused, "{voters:?}");
        }
    }
}
