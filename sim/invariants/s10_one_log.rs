//! S10, one log: all nodes apply the same Raft commands in the same order, and no applied command
//! is ever undone.
//!
//! The checker observes the Raft data that each node writes to its disk, and the log entries that
//! each node applies:
//!
//! * Each Raft term has only one leader. A node votes for only one member per term, and never votes
//!   in a lower term than before.
//! * If two nodes' logs contain an entry with the same index and term, the logs are identical up to
//!   that entry.
//! * All nodes apply the same entry at each index of the log, and compute the same state. To verify
//!   this, the checker periodically compares hashes of the nodes' replicated state at the same log
//!   index.
//! * A new leader's log contains every entry that at least one node had applied before the
//!   election.
//! * A node never removes applied entries from the end of its log. A node applies log entries in
//!   ascending order. A node purges entries from the beginning of its log only if its snapshot
//!   covers those entries.
//!
//! The checker reconstructs the log of each node from the writes to the node's disk. A power
//! failure can undo the most recent disk writes, and the checker cannot tell which writes were
//! lost. After a power failure, the checker's copy of a log might contain entries that the node has
//! lost. Because of such lost entries, the checker might miss a violation, but it never reports a
//! false one.
//!
//! Source: Ongaro, "Consensus: Bridging Theory and Practice", 2014, figure 3.2.

use std::collections::BTreeMap;

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, Observation, RaftStep};

/// The Raft term of a log entry, and a hash of its content.
type Entry = (u64, u64);

/// The checker's view of one node.
#[derive(Clone, Debug, Default)]
struct Node {
    /// The Raft id that the node had at its most recent boot.
    member: u64,
    log: BTreeMap<u64, Entry>,
    /// Index of the last log entry that the node's snapshot covers.
    snapshot: u64,
    purged: u64,
    /// The highest log index that the node has ever applied. This value is not reset when the node
    /// restarts.
    applied: u64,
    /// Index of the last log entry that the node has applied since it booted. `None` if the node
    /// has not applied any log entry since it booted.
    applied_now: Option<u64>,
    /// The most recent vote that the node has cast since it booted.
    vote: Option<(u64, u64, bool)>,
    /// The node's previous vote. If the latest vote cannot be written to disk, the node reverts to
    /// its previous vote.
    vote_before: Option<(u64, u64, bool)>,
}

/// Checks that all nodes apply the same log (invariant S10).
#[derive(Debug, Default)]
pub struct OneLog {
    nodes: BTreeMap<String, Node>,
    /// The nodes as they were at the last snapshot of their disks.
    copied: BTreeMap<String, Node>,
    leaders: BTreeMap<u64, u64>,
    /// Every Raft log entry that has ever been stored on a node, keyed by index and term. For each
    /// log entry, the map stores the entry's hash and the term of the preceding entry.
    held: BTreeMap<(u64, u64), (u64, Option<u64>)>,
    applied: BTreeMap<u64, Entry>,
    states: BTreeMap<u64, [u8; 32]>,
    /// For each Raft term, the highest log index that any node had applied before the term began. A
    /// Raft term is considered to begin with the first vote or log entry in that term.
    before_term: BTreeMap<u64, u64>,
    cases: Cases,
}

impl OneLog {
    fn last_applied(&self) -> u64 {
        self.applied.last_key_value().map_or(0, |(index, _)| *index)
    }

    fn node(&mut self, name: &str) -> &mut Node {
        self.nodes.entry(name.to_owned()).or_default()
    }

    fn step(&mut self, name: &str, step: &RaftStep) -> Option<String> {
        match *step {
            RaftStep::Started(member) => {
                let node = self.node(name);
                (node.member, node.applied_now) = (member, None);
                (node.vote, node.vote_before) = (None, None);
                None
            }
            RaftStep::Voted { term, leader, elected } => self.voted(name, (term, leader, elected)),
            RaftStep::Unvoted => {
                let node = self.node(name);
                node.vote = node.vote_before;
                None
            }
            RaftStep::Stored { index, term, hash } => self.stored(name, index, (term, hash)),
            RaftStep::Cut(index) => {
                let node = self.node(name);
                node.log.split_off(&index);
                let applied = node.applied_now.filter(|applied| *applied >= index);
                applied.map(|applied| format!("cuts its log at {index}, and has applied {applied}"))
            }
            RaftStep::Purged(through) => {
                let node = self.node(name);
                node.purged = node.purged.max(through);
                node.log = node.log.split_off(&(through + 1));
                (through > node.snapshot).then(|| {
                    format!("purges up to {through}, its snapshot ends at {}", node.snapshot)
                })
            }
            RaftStep::Snapshot(through) => self.snapshot(name, through),
            RaftStep::Applied { index, term, hash } => self.applied(name, index, (term, hash)),
            RaftStep::Restored(through) => {
                let node = self.node(name);
                let wrong = node.applied_now.filter(|applied| *applied > through);
                node.applied_now = Some(through.max(node.applied_now.unwrap_or(0)));
                node.applied = node.applied.max(through);
                wrong.map(|applied| format!("goes back from {applied} to a snapshot of {through}"))
            }
            RaftStep::State { index, hash } => {
                let known = *self.states.entry(index).or_insert(hash);
                (known != hash).then(|| format!("another state than others have after {index}"))
            }
            RaftStep::DiskCopied => {
                let node = self.node(name).clone();
                self.copied.insert(name.to_owned(), node);
                None
            }
            RaftStep::DiskSetBack => {
                *self.node(name) = self.copied.remove(name).unwrap_or_default();
                None
            }
            RaftStep::Wiped => {
                self.nodes.remove(name);
                None
            }
        }
    }

    fn voted(&mut self, name: &str, vote: (u64, u64, bool)) -> Option<String> {
        let (term, leader, elected) = vote;
        let last = self.last_applied();
        self.before_term.entry(term).or_insert(last);
        let node = self.node(name);
        let before = node.vote.replace(vote);
        node.vote_before = before;
        let went_back = before.filter(|(known, for_whom, _)| {
            *known > term || *known == term && *for_whom != leader && !elected
        });
        if let Some((known, for_whom, _)) = went_back {
            return Some(format!("votes for {leader} in {term}, after {for_whom} in {known}"));
        }
        if !elected {
            return None;
        }
        let is_itself = node.member == leader;
        let known = *self.leaders.entry(term).or_insert(leader);
        if known != leader {
            return Some(format!("two leaders of term {term}: {known} and {leader}"));
        }
        let is_new = is_itself && before != Some(vote);
        is_new.then(|| self.is_complete(name, term)).flatten()
    }

    /// Checks that a new leader is not missing any applied log entries. The check covers only the
    /// entries that some node had applied before the leader's term began.
    fn is_complete(&self, name: &str, term: u64) -> Option<String> {
        let last = *self.before_term.get(&term)?;
        let wanted = *self.applied.get(&last)?;
        let node = self.nodes.get(name)?;
        if last <= node.snapshot.max(node.purged) {
            return None;
        }
        let has = node.log.get(&last).map(|(term, _)| *term);
        (has != Some(wanted.0)).then(|| {
            format!("leads term {term} with {has:?} at {last}, where {wanted:?} was applied")
        })
    }

    fn stored(&mut self, name: &str, index: u64, entry: Entry) -> Option<String> {
        let (term, hash) = entry;
        let last = self.last_applied();
        self.before_term.entry(term).or_insert(last);
        let node = self.node(name);
        let overwritten = node.log.split_off(&index).remove(&index);
        node.log.insert(index, entry);
        let before = index.checked_sub(1).and_then(|before| node.log.get(&before));
        let before = before.map(|(term, _)| *term);
        let is_applied = node.applied_now.is_some_and(|applied| applied >= index);
        if is_applied && overwritten.is_some_and(|known| known != entry) {
            return Some(format!("writes {entry:?} to {index}, which it has applied already"));
        }
        if before.is_some_and(|before| before > term) {
            return Some(format!("{index} is of term {term}, the one before of {before:?}"));
        }
        let known = self.held.entry((index, term)).or_insert((hash, before));
        known.1 = known.1.or(before);
        let differs = known.0 != hash || before.is_some_and(|before| known.1 != Some(before));
        differs.then(|| {
            format!("holds {hash:x} behind {before:?} at {index} of {term}, others {known:x?}")
        })
    }

    fn snapshot(&mut self, name: &str, through: u64) -> Option<String> {
        let last = self.last_applied();
        let node = self.node(name);
        let before = node.snapshot;
        node.snapshot = before.max(through);
        if before > through {
            return Some(format!("takes a snapshot up to {through} after one up to {before}"));
        }
        (through > last)
            .then(|| format!("a snapshot up to {through}, but no node has applied that"))
    }

    fn applied(&mut self, name: &str, index: u64, entry: Entry) -> Option<String> {
        let node = self.node(name);
        let before = node.applied_now.replace(index);
        node.applied = node.applied.max(index);
        // A gap between the indexes of two applied log entries is not a violation. Some Raft log
        // entries contain no command, and a snapshot might be taken just after such empty entries.
        // A snapshot is reported to the checker with the index of its last non-empty entry. For
        // example, suppose that a snapshot ends with a command at index 7, followed by empty
        // entries 8 and 9. A node that restores this snapshot reports index 7 and then applies
        // entry 10, so it appears to skip the two empty entries.
        if before.is_some_and(|before| index <= before) {
            return Some(format!("applies {index} after {before:?}"));
        }
        let own = node.log.get(&index).map(|(term, _)| *term);
        if own.is_some_and(|term| term != entry.0) {
            return Some(format!("applies {entry:?} at {index}, and holds {own:?}"));
        }
        let end = node.log.last_key_value().map_or(0, |(end, _)| *end).max(node.snapshot);
        if index > end {
            return Some(format!("applies {index}, and its log ends at {end}"));
        }
        let known = *self.applied.entry(index).or_insert(entry);
        (known != entry).then(|| format!("applies {entry:x?} at {index}, others {known:x?}"))
    }
}

impl Invariant for OneLog {
    fn name(&self) -> &'static str {
        "S10"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        let Fact::Raft { node, step } = &seen.fact else { return Vec::new() };
        self.cases.judge(Rule::Entries);
        let wrong = self.step(node, step);
        let describe = |text| violation("S10", seen, format!("{node} {text}"));
        wrong.map(describe).into_iter().collect()
    }

    fn closing(&self) -> Option<String> {
        let (entries, states, terms) = (self.applied.len(), self.states.len(), self.leaders.len());
        Some(format!("{entries} entries and {states} states compared, {terms} terms with a leader"))
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::judge;
    use super::*;

    fn raft(node: &str, step: RaftStep) -> Fact {
        Fact::Raft { node: node.to_owned(), step }
    }

    fn stored(node: &str, index: u64, term: u64, hash: u64) -> Fact {
        raft(node, RaftStep::Stored { index, term, hash })
    }

    fn applied(node: &str, index: u64, term: u64, hash: u64) -> Fact {
        raft(node, RaftStep::Applied { index, term, hash })
    }

    fn voted(node: &str, term: u64, leader: u64, elected: bool) -> Fact {
        raft(node, RaftStep::Voted { term, leader, elected })
    }

    /// Returns the simulation events that set up each test. The cluster has three members, and
    /// member 1 is the leader in Raft term 1. Members 1 and 2 have stored one log entry, and member
    /// 1 has applied it.
    fn begun() -> Vec<Fact> {
        let numbered = (1..=3).map(|member| raft(&format!("n{member}"), RaftStep::Started(member)));
        let rest = [
            voted("n1", 1, 1, true),
            stored("n1", 1, 1, 11),
            stored("n2", 1, 1, 11),
            applied("n1", 1, 1, 11),
        ];
        numbered.chain(rest).collect()
    }

    fn found(more: impl IntoIterator<Item = Fact>) -> Vec<String> {
        judge(&mut OneLog::default(), begun().into_iter().chain(more))
    }

    fn passes(more: impl IntoIterator<Item = Fact>) {
        assert_eq!(found(more), Vec::<String>::new());
    }

    fn violated(more: impl IntoIterator<Item = Fact>, about: &str) {
        let found = found(more);
        assert!(found.len() == 1 && found[0].contains(about), "{found:?}");
    }

    #[test]
    fn a_change_of_leaders_and_a_tail_that_was_never_committed_pass() {
        passes([
            stored("n1", 2, 1, 12),
            voted("n2", 2, 2, false),
            voted("n2", 2, 2, true),
            voted("n3", 2, 3, false),
            voted("n3", 2, 2, true),
            stored("n2", 2, 2, 22),
            raft("n1", RaftStep::Cut(2)),
            stored("n1", 2, 2, 22),
            applied("n2", 1, 1, 11),
            applied("n2", 2, 2, 22),
            applied("n1", 2, 2, 22),
            raft("n1", RaftStep::Snapshot(2)),
            raft("n1", RaftStep::Purged(1)),
            raft("n1", RaftStep::State { index: 2, hash: [1; 32] }),
            raft("n2", RaftStep::State { index: 2, hash: [1; 32] }),
        ]);
    }

    #[test]
    fn a_restart_and_a_wiped_disk_begin_anew() {
        passes([
            raft("n1", RaftStep::Started(1)),
            applied("n1", 1, 1, 11),
            raft("n2", RaftStep::Wiped),
            raft("n2", RaftStep::Started(1_001)),
            raft("n2", RaftStep::Snapshot(1)),
            raft("n2", RaftStep::Restored(1)),
            stored("n2", 2, 1, 12),
            applied("n2", 2, 1, 12),
        ]);
    }

    #[test]
    fn two_leaders_and_a_leader_without_what_was_applied_are_caught() {
        violated([voted("n3", 1, 3, true)], "two leaders of term 1");
        violated([voted("n3", 2, 3, true)], "leads term 2 with None at 1");
        violated([voted("n2", 2, 2, false), voted("n2", 2, 3, false)], "votes for 3 in 2");
        violated([voted("n2", 3, 2, false), voted("n2", 2, 3, false)], "votes for 3 in 2");
    }

    #[test]
    fn a_vote_that_the_disk_refused_was_not_given() {
        let refused = || [voted("n2", 3, 2, false), raft("n2", RaftStep::Unvoted)];
        passes(refused().into_iter().chain([voted("n2", 3, 3, false)]));
        let again = [voted("n2", 2, 2, false)].into_iter().chain(refused());
        violated(again.chain([voted("n2", 2, 3, false)]), "votes for 3 in 2");
    }

    #[test]
    fn one_place_with_two_entries_is_caught() {
        violated([stored("n3", 1, 1, 99)], "others");
        violated([stored("n3", 1, 1, 11), applied("n3", 1, 1, 99)], "others");
        violated([raft("n1", RaftStep::Cut(1))], "has applied 1");
        violated([stored("n1", 1, 2, 21)], "which it has applied already");
        let states = |hash| raft("n2", RaftStep::State { index: 1, hash });
        violated([states([1; 32]), states([2; 32])], "another state");
    }

    #[test]
    fn a_node_that_does_not_continue_from_its_position_is_caught() {
        violated([applied("n1", 1, 1, 11)], "applies 1 after");
        violated([applied("n2", 2, 1, 12)], "its log ends at 1");
        violated([raft("n1", RaftStep::Purged(1))], "its snapshot ends at 0");
        violated([raft("n1", RaftStep::Snapshot(7))], "but no node has applied that");
    }
}
