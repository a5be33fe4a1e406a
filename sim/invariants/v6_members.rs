//! V6, membership: the cluster eventually marks an unreachable member as lost. When an unreachable
//! member comes back, the cluster must promptly make it a Raft voter again.
//!
//! * If a member stays unreachable, the leader eventually marks the member as lost. The member's
//!   status then changes from `down` to `cleaned`. A member must not stay `down` for longer than
//!   `cluster.autoclean` plus 10 s. A member is allowed to stay `down` if marking it as lost would
//!   leave fewer than `cluster.min_members` members. The checker counts how long a member has been
//!   `down`, but only while the cluster is stable. Leader elections and faults make the cluster
//!   unstable, so the count restarts after each election and whenever a fault begins or ends. The
//!   count also restarts if nothing is committed for more than 2 s, because the leader has probably
//!   lost its quorum. If a `down` member restarts, the checker no longer expects it to be marked as
//!   lost, because it might be reachable again.
//! * After the simulation stops injecting faults, nodes have 60 s to reach the status `up` and
//!   become voters. A minority of the nodes might stay faulty, and those nodes are exempt from the
//!   60 s deadline. Even a node that was marked as lost must be a voter again within the 60 s. The
//!   60 s deadline also applies to a node that rejoins the cluster after being removed.
//! * A member with `schema` in RAM only has to be `up`, and is never a voter.
//!
//! Source: docs/operate/cluster.md.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use store::MemberStatus;

use super::membership::MembershipView;
use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, Observation};

/// After the `cluster.autoclean` timeout expires, the leader has this long to mark the unreachable
/// member as lost.
const CLEANED_WITHIN: Duration = Duration::from_secs(10);
/// The longest gap between two Raft commits that counts as normal operation. If the cluster commits
/// nothing for longer than this, the leader has probably lost its quorum.
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// After the simulation stops injecting faults, a member that rejoins the cluster must become a
/// Raft voter within this time.
const VOTES_WITHIN: Duration = Duration::from_secs(60);

/// Checks that the cluster reacts in time when a member becomes unreachable or comes back
/// (invariant V6). When `cluster.autoclean` expires, the leader must promptly mark the unreachable
/// member as lost (status `cleaned`). A member that comes back must promptly regain its Raft vote.
#[derive(Debug, Default)]
pub struct Members {
    membership: MembershipView,
    after: Duration,
    min_members: usize,
    /// The time of the most recent Raft commit.
    decided: Duration,
    /// The time at which the cluster last became stable. A new stable period begins when the leader
    /// changes, when commits resume after a long gap, or when a fault begins or ends.
    steady: Duration,
    /// Records the time at which each node's status changed to `down`. A node's entry is removed
    /// when the node restarts.
    down: BTreeMap<String, Duration>,
    /// Records the time at which each node became a Raft voter with the status `up`.
    voting: BTreeMap<String, Duration>,
    calm: Duration,
    /// The nodes that have `schema` in RAM.
    in_ram: BTreeSet<String>,
    cases: Cases,
}

impl Members {
    fn follow_voters(&mut self, at: Duration) {
        let MembershipView { members, voters, .. } = &self.membership;
        let up = members.iter().filter(|(_, one)| one.status == MemberStatus::Up);
        let voting = up.filter(|(id, one)| voters.contains(id) || self.in_ram.contains(&one.node));
        let voting: BTreeSet<&String> = voting.map(|(_, one)| &one.node).collect();
        let since = |node: &String| (node.clone(), self.voting.get(node).copied().unwrap_or(at));
        self.voting = voting.into_iter().map(since).collect();
    }

    /// Finds a member that has been `down` for too long. The leader should have changed that
    /// member's status to `cleaned` by now.
    fn overdue(&mut self, at: Duration) -> Option<String> {
        let full = [MemberStatus::Up, MemberStatus::Healing, MemberStatus::Down];
        let members = self.membership.members.values().filter(|one| full.contains(&one.status));
        if self.after.is_zero() || members.count() <= self.min_members {
            self.steady = at;
        }
        let (steady, limit) = (self.steady, self.after + CLEANED_WITHIN);
        let mut late = self.down.extract_if(.., |_, since| at > steady.max(*since) + limit);
        late.next().map(|(node, _)| format!("{node} is down for {limit:?}, and is not cleaned"))
    }

    fn tardy(&self, at: Duration, node: &str) -> Option<String> {
        let since = self.voting.get(node).copied().unwrap_or(at);
        (since > self.calm + VOTES_WITHIN)
            .then(|| format!("{node} was not up and a voter {VOTES_WITHIN:?} after the last fault"))
    }
}

impl Invariant for Members {
    fn name(&self) -> &'static str {
        "V6"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        let (at, index, term) = (seen.at, self.membership.index, self.membership.term);
        for turn in self.membership.observe(&seen.fact) {
            self.down.remove(&turn.now.node);
            if turn.now.status == MemberStatus::Down {
                self.down.insert(turn.now.node, at);
            }
        }
        if let Fact::Rested { core } = &seen.fact {
            self.cases.count(Rule::Voters, None, nodes(core).count());
        }
        let mut wrong = Vec::new();
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::Begins(setting) => {
                (self.after, self.min_members) = (setting.autoclean, setting.min_members);
                self.in_ram = (setting.on_disk + 1..=9).map(|place| format!("n{place}")).collect();
            }
            Fact::Fault { .. } => self.steady = at,
            Fact::Started { node } => drop(self.down.remove(node)),
            Fact::Members(_) => {
                self.follow_voters(at);
                let voters = self.membership.voting().into_iter();
                let in_ram = voters.filter(|node| self.in_ram.contains(node));
                wrong.extend(in_ram.map(|node| format!("{node} has no disk, and is a voter")));
            }
            Fact::Calm => self.calm = at,
            Fact::Raft { .. } if self.membership.index > index => {
                if self.membership.term != term || at > self.decided + PAUSE_MAX {
                    self.steady = at;
                }
                self.decided = at;
                wrong.extend(self.overdue(at));
            }
            Fact::Rested { core } => {
                wrong.extend(nodes(core).filter_map(|node| self.tardy(at, node)));
            }
            _ => {}
        }
        wrong.into_iter().map(|text| violation("V6", seen, text)).collect()
    }

    fn waiting(&self, core: &[String]) -> Option<String> {
        let node = nodes(core).find(|node| !self.voting.contains_key(*node))?;
        Some(format!("{node} is not up and a voter"))
    }
}

/// Filters a list of host names down to the cluster nodes, leaving out gateways and clients.
fn nodes(core: &[String]) -> impl Iterator<Item = &String> {
    core.iter().filter(|host| host.trim_end_matches(|c: char| c.is_ascii_digit()) == "n")
}

#[cfg(test)]
mod tests {
    use MemberStatus::{Cleaned, Down, Up};

    use super::super::fixtures::{SETTING, judge};
    use super::super::membership::facts::{applied, listed};
    use super::*;
    use crate::oracle::{MemberStep, Setting};

    /// Returns the violations that the checker reports in a cluster where `n3` has just been marked
    /// `down`. The checker receives the given events at a rate of one per simulated second.
    fn found(min_members: usize, facts: impl IntoIterator<Item = Fact>) -> String {
        let setting = Setting { autoclean: Duration::from_secs(20), min_members, ..SETTING };
        let begins = [Fact::Begins(setting), listed(1, &[Up; 3]), listed(2, &[Up, Up, Down])];
        judge(&mut Members::default(), begins.into_iter().chain(facts)).join("\n")
    }

    fn work(entries: core::ops::Range<u64>, term: u64) -> impl Iterator<Item = Fact> {
        entries.map(move |index| applied("n1", index, term))
    }

    #[test]
    fn a_steady_leader_cleans_in_time_if_enough_members_remain() {
        assert!(found(2, work(3..40, 1)).contains("n3 is down for 30s"));
        assert_eq!(found(3, work(3..40, 1)), "");
        assert_eq!(found(2, work(3..20, 1).chain(work(20..40, 2))), "");
        let cleaned = work(3..25, 1).chain([listed(25, &[Up, Up, Cleaned])]);
        assert_eq!(found(2, cleaned.chain(work(26..60, 1))), "");
    }

    #[test]
    fn a_returning_member_votes_within_a_minute() {
        let returns = |seconds| {
            let voters = MemberStep::Voters { index: 99, voters: [1, 2, 3].into() };
            let rested = Fact::Rested { core: vec!["n3".to_owned(), "gw1".to_owned()] };
            let back = [listed(3, &[Up; 3]), Fact::Calm].into_iter().chain(work(0..seconds, 1));
            found(2, back.chain([Fact::Members(voters), rested]))
        };
        assert_eq!(returns(50), "");
        assert!(returns(70).contains("n3 was not up and a voter"));
    }
}
