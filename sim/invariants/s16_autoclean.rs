//! S16, cleaning: the cluster never marks an unreachable member as lost too early. The member must
//! first have been unreachable for the time set in `cluster.autoclean`. Members are marked as lost
//! one at a time, and at least `cluster.min_members` members always remain.
//!
//! The cluster marks a member as lost by setting its status to `cleaned`. The checker watches the
//! Raft log for these status changes. The checker compares each status change with the true state
//! of the simulation: which members are running, and whether a network fault is active.
//!
//! * The checker considers a member reachable after it has been running for 5 s with no network
//!   fault active. The `cluster.autoclean` timeout is measured from the last moment at which the
//!   member was reachable. The cluster must not mark the member as lost before this timeout
//!   expires.
//! * A log entry is applied only after a majority has stored it. The first node to apply an entry
//!   must have just learned of the commit, so that node was recently in contact with a majority.
//!   The checker accepts this contact as proof that the node was reachable, even during a network
//!   fault. During a network partition, nodes on the majority side must therefore never be marked
//!   as lost.
//! * Each log entry sets the status `cleaned` for at most one member. The cluster must not mark a
//!   member as lost if that would leave fewer than `cluster.min_members` members.
//!
//! Source: Ongaro, "Consensus: Bridging Theory and Practice", 2014, §4.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use scenario::FaultKind;
use store::{Command, MemberStatus, Proposal};

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, ListedMember, MemberStep, Observation, RaftStep};

/// The time within which the leader notices that a member is reachable again, provided that no
/// fault interferes.
const NOTICED: Duration = Duration::from_secs(5);
/// The leader's clock is allowed to run up to 2% (one part in 50) faster than simulated time.
const DRIFT: u32 = 50;

/// Checks that the cluster waits long enough before it gives up on an unreachable member (invariant
/// S16).
#[derive(Debug, Default)]
pub struct Autoclean {
    after: Duration,
    min_members: usize,
    /// Maps each node's name to its Raft id.
    ids: BTreeMap<String, u64>,
    running: BTreeSet<String>,
    /// The time at which each node's current period of fault-free operation began. `None` while the
    /// node is down or a network fault is active.
    calm_since: BTreeMap<String, Option<Duration>>,
    /// The time at which each node was last reachable.
    reachable: BTreeMap<String, Duration>,
    /// The number of active faults that disrupt communication between nodes.
    disturbances: usize,
    /// The members that are `cleaned` in the replicated state.
    cleaned: BTreeSet<u64>,
    /// Index of the entry after which the checker has last seen the members.
    listed: u64,
    /// Index of the last log entry that the checker has examined.
    last: u64,
    /// Index of the newest Raft log entry that at least one node has applied.
    decided: u64,
    cases: Cases,
}

impl Autoclean {
    /// Records that a fault has just affected `node`, or all nodes if `node` is `None`.
    fn disturb(&mut self, at: Duration, node: Option<&str>) {
        for (name, since) in &mut self.calm_since {
            if node.is_none_or(|node| node == name)
                && let Some(since) = since.take()
                && at > since + NOTICED
            {
                self.reachable.insert(name.clone(), at);
            }
        }
    }

    fn fault(&mut self, at: Duration, begins: bool) {
        if begins {
            self.disturbances += 1;
            self.disturb(at, None);
        } else {
            self.disturbances = self.disturbances.saturating_sub(1);
            if self.disturbances == 0 {
                let running = self.running.iter().map(|node| (node.clone(), Some(at)));
                self.calm_since.extend(running);
            }
        }
    }

    /// Returns the time at which the node was last reachable.
    fn last_reachable(&self, at: Duration, node: &str) -> Option<Duration> {
        let since = self.calm_since.get(node).copied().flatten();
        let is_calm = since.is_some_and(|since| at > since + NOTICED);
        if is_calm { Some(at) } else { self.reachable.get(node).copied() }
    }

    fn clean(&mut self, at: Duration, id: u64) -> Option<String> {
        self.cases.judge(Rule::Cleanings);
        let node = self.ids.iter().find(|(_, own)| **own == id)?.0;
        let reachable = self.last_reachable(at, node)?;
        let away = at.saturating_sub(reachable);
        (away + self.after / DRIFT < self.after).then(|| {
            let [away, after] = [away, self.after].map(|time| time.as_secs_f64());
            format!("{node} is cleaned after {away:.1}s without it, and not after {after:.1}s")
        })
    }

    /// Counts the members of the replicated state, because a written entry may never be committed.
    fn too_few(&mut self, members: &BTreeMap<u64, ListedMember>) -> Option<String> {
        let with = |status| members.iter().filter(move |(_, one)| one.status == status);
        let cleaned = with(MemberStatus::Cleaned).map(|(id, _)| *id).collect();
        let before = std::mem::replace(&mut self.cleaned, cleaned);
        let id = self.cleaned.difference(&before).next()?;
        let remain = members.len() - self.cleaned.len() - with(MemberStatus::Leaving).count();
        (remain < self.min_members)
            .then(|| format!("{id} is cleaned, and only {remain} members remain"))
    }

    fn logged(&mut self, at: Duration, proposals: &[Proposal]) -> Vec<String> {
        let mut wrong = Vec::new();
        let mut cleans = BTreeSet::new();
        for Proposal { command, .. } in proposals {
            if let Command::SetMemberStatus { node, status: MemberStatus::Cleaned } = command {
                cleans.insert(node.0);
                wrong.extend(self.clean(at, node.0));
            }
        }
        if cleans.len() > 1 {
            wrong.push(format!("one log entry cleans the members {cleans:?}"));
        }
        wrong
    }
}

impl Invariant for Autoclean {
    fn name(&self) -> &'static str {
        "S16"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::Begins(setting) => {
                (self.after, self.min_members) = (setting.autoclean, setting.min_members);
            }
            Fact::Raft { node, step: RaftStep::Started(id) } => {
                self.ids.insert(node.clone(), *id);
            }
            Fact::Raft { node, step: RaftStep::Applied { index, .. } } if *index > self.decided => {
                self.decided = *index;
                let reachable = self.reachable.entry(node.clone()).or_default();
                *reachable = (*reachable).max(seen.at.saturating_sub(NOTICED));
            }
            Fact::Started { node } => {
                let since = (self.disturbances == 0).then_some(seen.at);
                self.calm_since.insert(node.clone(), since);
                self.running.insert(node.clone());
            }
            Fact::Down { node } => {
                self.disturb(seen.at, Some(node));
                self.running.remove(node);
            }
            Fact::Fault { kind, begins, .. } if disturbs(*kind) => self.fault(seen.at, *begins),
            Fact::Members(MemberStep::ListedMember { index, members }) if *index > self.listed => {
                self.listed = *index;
                return Vec::from_iter(
                    self.too_few(members).map(|text| violation("S16", seen, text)),
                );
            }
            Fact::Logged { index, proposals, .. } if *index > self.last => {
                self.last = *index;
                let wrong = self.logged(seen.at, proposals).into_iter();
                return wrong.map(|text| violation("S16", seen, text)).collect();
            }
            _ => {}
        }
        Vec::new()
    }
}

/// Returns whether this kind of fault can prevent nodes from reaching each other.
const fn disturbs(kind: FaultKind) -> bool {
    matches!(
        kind,
        FaultKind::Partition | FaultKind::Cut | FaultKind::Noise | FaultKind::StallStreams
    )
}

#[cfg(test)]
mod tests {
    use mac::{NodeId, RequestId};

    use super::super::fixtures::{SETTING, judge};
    use super::*;
    use crate::oracle::Setting;

    fn begins() -> Vec<Fact> {
        let setting = Setting { autoclean: Duration::from_secs(20), min_members: 2, ..SETTING };
        let mut facts = vec![Fact::Begins(setting)];
        for id in 1..=4 {
            let node = format!("n{id}");
            facts.push(Fact::Raft { node: node.clone(), step: RaftStep::Started(id) });
            facts.push(Fact::Started { node });
        }
        facts.extend(wait(8));
        facts
    }

    fn entry(index: u64, changes: &[(u64, MemberStatus)]) -> Fact {
        let proposal = |(id, status): &(u64, MemberStatus)| {
            Proposal::new(
                RequestId([0; 16]),
                Command::SetMemberStatus { node: NodeId(*id), status: *status },
            )
        };
        let proposals = changes.iter().map(proposal).collect();
        Fact::Logged { node: "n1".to_owned(), index, proposals }
    }

    fn committed(index: u64, cleaned: &[u64]) -> Fact {
        let member = |id| {
            let status =
                if cleaned.contains(&id) { MemberStatus::Cleaned } else { MemberStatus::Up };
            (id, ListedMember { node: format!("n{id}"), status, boot: 1 })
        };
        Fact::Members(MemberStep::ListedMember { index, members: (1..=4).map(member).collect() })
    }

    fn down(id: u64) -> Fact {
        Fact::Down { node: format!("n{id}") }
    }

    fn split(begins: bool) -> Fact {
        Fact::Fault { kind: FaultKind::Partition, target: String::new(), begins }
    }

    /// Runs the checker on the given simulation events, and returns the violations that it reports.
    /// Consecutive events are one simulated second apart.
    fn found(facts: impl IntoIterator<Item = Fact>) -> Vec<String> {
        judge(&mut Autoclean::default(), begins().into_iter().chain(facts))
    }

    fn wait(seconds: usize) -> impl Iterator<Item = Fact> {
        std::iter::repeat_n(Fact::Calm, seconds)
    }

    #[test]
    fn a_member_is_cleaned_after_the_whole_time_and_not_before() {
        let clean = |seconds| {
            let after = wait(seconds).chain([entry(9, &[(4, MemberStatus::Cleaned)])]);
            found([down(4)].into_iter().chain(after))
        };
        assert!(clean(25).is_empty());
        let early = clean(10);
        assert!(early.len() == 1 && early[0].contains("n4 is cleaned after 11.0s"), "{early:?}");
    }

    #[test]
    fn a_member_that_was_back_for_a_while_counts_from_then() {
        let clean = |back| {
            let first = wait(9).chain([split(true)]).chain(wait(15)).chain([split(false)]);
            let second = wait(back).chain([split(true)]).chain(wait(15));
            found(first.chain(second).chain([entry(9, &[(4, MemberStatus::Cleaned)])]))
        };
        assert_eq!(clean(8).len(), 1);
        assert!(clean(2).is_empty(), "nobody could notice that it was back");
    }

    #[test]
    fn a_stopped_member_does_not_return_with_the_network() {
        let facts = [down(4), split(true), split(false)].into_iter().chain(wait(20));
        assert!(found(facts.chain([entry(9, &[(4, MemberStatus::Cleaned)])])).is_empty());
    }

    #[test]
    fn a_cleaning_that_is_never_committed_removes_no_member() {
        let written = [2, 3, 4].map(|id| entry(id, &[(id, MemberStatus::Cleaned)]));
        let facts = [2, 3, 4].map(down).into_iter().chain(wait(30)).chain(written);
        assert!(found(facts.chain([committed(4, &[4])])).is_empty());
    }

    #[test]
    fn enough_members_remain_and_one_entry_cleans_one() {
        let gone = |ids: &[u64]| {
            let cleaned: Vec<_> = ids.iter().map(|id| (*id, MemberStatus::Cleaned)).collect();
            let facts = ids.iter().map(|id| down(*id)).chain(wait(30));
            found(facts.chain([entry(9, &cleaned), committed(9, ids)]))
        };
        assert!(gone(&[4]).is_empty());
        let two = gone(&[3, 4]);
        assert!(two.len() == 1 && two[0].contains("one log entry cleans"), "{two:?}");
        let three = gone(&[2, 3, 4]);
        assert!(three.iter().any(|text| text.contains("only 1 members remain")), "{three:?}");
    }
}
