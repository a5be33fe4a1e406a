//! Decides whether a voter may give up its vote, for `tern db set-copy schema NODE ram`.
//!
//! A further voter that runs never makes the majority harder to reach, so the other direction needs
//! no such rule.

use std::collections::BTreeSet;

use crate::RaftId;

/// Why a member must keep its vote. Each text follows "NODE cannot keep its schema in RAM: ".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VoteNeeded {
    /// No other member votes.
    #[error("it is the last voter, and must keep the log")]
    LastVoter,
    /// The cluster would stop.
    #[error(
        "only {running} of the other {voters} voters run, which is no majority. First start or \
         remove the members that are down"
    )]
    NoMajority {
        /// How many of the other voters run.
        running: usize,
        /// How many other voters there are.
        voters: usize,
    },
    /// The cluster survives the failure of a voter now, and then would not.
    #[error(
        "the majority of the other {voters} voters needs all {running} that run, so the next \
         failure would stop the cluster. First add a voter, or start those that are down"
    )]
    NoReserve {
        /// How many of the other voters run.
        running: usize,
        /// How many other voters there are.
        voters: usize,
    },
}

/// Checks that the majority is not endangered if `node` no longer votes.
///
/// * `running`: the members that answer.
pub fn check_without_vote(
    node: RaftId,
    voters: &BTreeSet<RaftId>,
    running: &BTreeSet<RaftId>,
) -> Result<(), VoteNeeded> {
    // How many more voters may fail; `None` without a majority.
    let reserve = |running: usize, voters: usize| running.checked_sub(voters / 2 + 1);
    let before = reserve(voters.intersection(running).count(), voters.len());
    let running = voters.intersection(running).filter(|id| **id != node).count();
    let voters = voters.iter().filter(|id| **id != node).count();
    match reserve(running, voters) {
        None if voters == 0 => Err(VoteNeeded::LastVoter),
        None => Err(VoteNeeded::NoMajority { running, voters }),
        Some(0) if before > Some(0) => Err(VoteNeeded::NoReserve { running, voters }),
        Some(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_voter_keeps_its_vote_if_the_cluster_would_stop_or_no_longer_survive_a_failure() {
        use VoteNeeded::{LastVoter, NoMajority, NoReserve};
        for (voters, running, expected) in [
            (1, 1, Err(LastVoter)),
            (2, 2, Ok(())),
            (3, 3, Err(NoReserve { running: 2, voters: 2 })),
            (3, 2, Err(NoMajority { running: 1, voters: 2 })),
            (4, 4, Ok(())),
            (4, 3, Ok(())),
            (5, 5, Ok(())),
            (5, 4, Err(NoReserve { running: 3, voters: 4 })),
            (5, 3, Err(NoMajority { running: 2, voters: 4 })),
        ] {
            // Member 1,007 runs and has no vote.
            let answering = (1..=running).chain([1_007]).collect();
            let verdict = check_without_vote(1, &(1..=voters).collect(), &answering);
            assert_eq!(verdict, expected, "{running} of {voters}");
        }
    }
}
