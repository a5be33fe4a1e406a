//! S17, healing: a member that was unreachable must catch up with the Raft log before the cluster
//! reports it as up.
//!
//! The checker tracks the status of each member in the Raft log:
//!
//! * An unreachable member has the status `down`, or `cleaned` after a long absence. A member that
//!   comes back must first get the status `healing`, which means that it is catching up. A member's
//!   status must not change directly from `down` or `cleaned` to `up`. There is one exception: a
//!   member that is elected leader can go directly from status `cleaned` to `up`. A leader already
//!   has the complete log, so it is allowed to skip the catch-up phase (`healing`).
//! * A member's status becomes `up` only after the member has caught up with the Raft log. Suppose
//!   that the log entry at index N set the member's status to `healing`. The member has caught up
//!   when its last applied log index is greater than N - 100.
//! * If `cluster.autoheal_mode` is `reboot`, a member restarts its services as part of rejoining. A
//!   member that was not isolated by a network partition must not restart its services. A member
//!   restarts its services at most once after each network partition.
//! * The leader asks only one member at a time to restart. The leader waits up to 60 s for a
//!   restarting member to come back before it restarts the next member.
//!
//! A member must not lose the uplinks that it buffered on disk while it was unreachable. That
//! guarantee is checked separately, by invariants S7 and V4.
//!
//! Source: docs/operate/failures.md.

use std::collections::BTreeMap;
use std::time::Duration;

use store::MemberStatus;

use super::membership::{MembershipView, StatusChange};
use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, MemberStep, Observation, RaftStep};

/// A member has caught up if it is behind by fewer than this many log entries.
const LEVEL_WITHIN: u64 = 100;
/// How long the leader must wait for a restarting member. The leader waits up to 60 s for the
/// member to come back, but a leader with a fast clock stops waiting slightly earlier. To allow for
/// clock drift, the checker requires a wait of only 55 s.
const REBOOT_MAX: Duration = Duration::from_secs(55);

/// Checks the sequence of steps by which unreachable members rejoin the cluster (invariant S17).
#[derive(Debug, Default)]
pub struct Autoheal {
    membership: MembershipView,
    /// Index of the newest entry that each node has ever applied.
    applied: BTreeMap<String, u64>,
    /// The log index at which each member entered the catch-up phase (status `healing`).
    healing_from: BTreeMap<u64, u64>,
    /// The boot counter that each member had when it was marked as `down`. The checker uses it to
    /// verify that a member restarts only after being unreachable. A member is removed from this
    /// map when it restarts.
    down_in: BTreeMap<u64, u64>,
    /// The leader of each term.
    leaders: BTreeMap<u64, u64>,
    rebooting: Option<Reboot>,
    healed: usize,
    reboots: usize,
    cases: Cases,
}

/// The most recent restart request that the leader has sent to a member.
#[derive(Clone, Copy, Debug)]
struct Reboot {
    id: u64,
    /// The member's boot counter before the restart.
    boot: u64,
    term: u64,
    at: Duration,
}

impl Autoheal {
    fn turned(&mut self, StatusChange { id, before, now }: StatusChange) -> Option<String> {
        use MemberStatus::{Cleaned, Down, Healing, Up};
        let node = &now.node;
        match (before, now.status) {
            (_, Down) => drop(self.down_in.insert(id, now.boot)),
            (_, Healing) => drop(self.healing_from.insert(id, self.membership.index)),
            (Cleaned, Up) if self.leaders.get(&self.membership.term) == Some(&id) => {}
            (Down | Cleaned, Up) => return Some(format!("{node} is up, and has not healed")),
            (Healing, Up) => {
                self.healed += 1;
                let wanted = self.healing_from.remove(&id)?;
                let applied = self.applied.get(node).copied().unwrap_or(0);
                return (applied + LEVEL_WITHIN <= wanted)
                    .then(|| format!("{node} is up, and has applied {applied} of {wanted}"));
            }
            _ => {}
        }
        None
    }

    fn reboots(&mut self, at: Duration, node: &str) -> Option<String> {
        let (id, member) = self.membership.named(node)?;
        let (boot, term) = (member.boot, self.membership.term);
        self.reboots += 1;
        let previous = self.rebooting.replace(Reboot { id, boot, term, at });
        if self.down_in.remove(&id) != Some(boot) {
            return Some(format!("{node} restarts its services, and was not cut off"));
        }
        let previous = previous.filter(|one| one.term == term && at < one.at + REBOOT_MAX)?;
        let other = self.membership.members.get(&previous.id)?;
        (other.boot == previous.boot)
            .then(|| format!("{node} restarts its services before {} is back", other.node))
    }
}

impl Invariant for Autoheal {
    fn name(&self) -> &'static str {
        "S17"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        let turns = self.membership.observe(&seen.fact);
        self.cases.count(Rule::Healings, None, turns.len());
        let mut wrong: Vec<_> = turns.into_iter().filter_map(|turn| self.turned(turn)).collect();
        if let Fact::Raft { node, step } = &seen.fact
            && let RaftStep::Applied { index, .. } | RaftStep::Restored(index) = step
        {
            let applied = self.applied.entry(node.clone()).or_default();
            *applied = (*applied).max(*index);
        }
        if let Fact::Raft { step: RaftStep::Voted { term, leader, elected: true }, .. } = &seen.fact
        {
            self.leaders.insert(*term, *leader);
        }
        if let Fact::Members(MemberStep::Reboots(node)) = &seen.fact {
            wrong.extend(self.reboots(seen.at, node));
        }
        wrong.into_iter().map(|text| violation("S17", seen, text)).collect()
    }

    fn closing(&self) -> Option<String> {
        let Self { healed, reboots, .. } = self;
        (*healed > 0).then(|| format!("{healed} members have healed, {reboots} with a restart"))
    }
}

#[cfg(test)]
mod tests {
    use MemberStatus::{Down, Healing, Up};

    use super::super::fixtures::judge;
    use super::super::membership::facts::{applied, listed};
    use super::*;

    /// Runs the checker on the given simulation events, and returns the reported violations. Every
    /// test starts in the same situation: nodes `n2` and `n3` are down, and both lag 300 entries
    /// behind in the Raft log.
    fn found(facts: impl IntoIterator<Item = Fact>) -> String {
        let split = [listed(1, &[Up, Up, Up]), listed(2, &[Up, Down, Down]), applied("n1", 300, 1)];
        judge(&mut Autoheal::default(), split.into_iter().chain(facts)).join("\n")
    }

    fn reboots(node: &str) -> Fact {
        Fact::Members(MemberStep::Reboots(node.to_owned()))
    }

    #[test]
    fn a_member_heals_and_catches_up_before_it_is_up() {
        let (heals, up) = (listed(301, &[Up, Healing, Down]), listed(302, &[Up, Up, Down]));
        assert_eq!(found([heals.clone(), applied("n2", 290, 1), up.clone()]), "");
        assert!(found([heals, applied("n2", 20, 1), up.clone()]).contains("applied 20 of 300"));
        assert!(found([up]).contains("n2 is up, and has not healed"));
    }

    #[test]
    fn only_members_that_were_cut_off_restart_and_one_at_a_time() {
        assert_eq!(found([reboots("n2")]), "");
        assert!(found([reboots("n1")]).contains("was not cut off"));
        assert!(found([reboots("n2"), reboots("n2")]).contains("was not cut off"));
        assert!(found([reboots("n2"), reboots("n3")]).contains("before n2 is back"));
        assert_eq!(found([reboots("n2"), applied("n1", 301, 2), reboots("n3")]), "");
    }
}
