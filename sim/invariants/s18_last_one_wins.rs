//! S18, last one wins: a note has the value of the confirmed write with the highest Lamport stamp,
//! or that of a write with a still higher one. So a deleted note never comes back.
//!
//! Operators write, delete and read notes on random nodes, also while the cluster is split. The
//! checker sees the stamp of each write, and verifies the following rules:
//!
//! * A member's stamp is above that of each confirmed write which the member has answered. This
//!   holds across restarts and whatever the wall clocks say, unless the member has lost its file.
//! * The API confirms only what a member has stored, and shows only what an operator has written.
//! * An answer that names no missing member reflects every write that was confirmed before it.
//! * An answer that names a missing member, but is not marked as incomplete, reflects every write
//!   that had reached all its holders, unless it comes from a node that has been removed.
//! * An answer that names no missing member shows each note that was confirmed while a member was
//!   missing, as the winner or as a conflict, unless a later edit can have read it.
//! * It shows no conflict from before a note that was written with all members in reach.
//!
//! A write may be lost if all members that confirmed it have lost their copy since, or if as many
//! members have as the table had holders. A copy in RAM counts as lost.
//!
//! Source: Lamport, "Time, Clocks, and the Ordering of Events in a Distributed System" (1978).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use eventual_store::{MemberId, Receipt};
use history::tables::NOTES;

use super::copies::{Copies, SEEN_WITHIN};
use super::v3_replicas::is_placed;
use super::{Cases, Exemption, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, HistoryFact, Look, NoteAck, NoteRead, NoteWrite, Observation, Trust};

#[derive(Debug)]
struct Write {
    note: NoteWrite,
    written_at: Duration,
    /// The members of the writer's layout.
    asked: BTreeSet<MemberId>,
    /// When it was confirmed, and which members had it then.
    confirmed: Option<(Duration, BTreeSet<MemberId>)>,
    /// When all holders were seen to have it.
    placed_at: Option<Duration>,
    /// When the API has confirmed it, and how.
    ack: Option<(Duration, NoteAck)>,
}

impl Write {
    fn ack_before(&self, time: Duration) -> Option<&NoteAck> {
        self.ack.as_ref().filter(|(at, _)| *at < time).map(|(_, ack)| ack)
    }

    /// An edit that has read a note comes later, and has a higher count.
    fn may_replace(&self, other: &Self) -> bool {
        let (own, others) = (self.note.stamp, other.note.stamp);
        if own.writer == others.writer {
            // A crash can repeat a stamp that was never confirmed.
            return own >= others && self.note.text != other.note.text;
        }
        own.count > others.count && self.written_at >= other.written_at
    }
}

/// Checks that the last write of a note wins (invariant S18).
#[derive(Debug, Default)]
pub struct LastOneWins {
    copies: Copies,
    looks: BTreeMap<MemberId, Arc<Look>>,
    writes: Vec<Write>,
    /// For each member: the highest count that it must know, and since when.
    clocks: BTreeMap<MemberId, (u64, Duration)>,
    /// The writes with too low a count, with their time and their writer.
    clocks_behind: Vec<(Duration, MemberId, String)>,
    /// The answers to judge once all losses before them have been seen, with the time and the
    /// member of each.
    reads: Vec<(Duration, Option<MemberId>, NoteRead)>,
    cases: Cases,
}

impl LastOneWins {
    fn wrote(&mut self, at: Duration, note: &NoteWrite) {
        let writer = note.stamp.writer;
        let layout = self.looks.get(&writer).map(|look| &look.layout);
        let asked = layout.iter().flat_map(|one| one.members.keys().copied()).collect();
        let (confirmed, placed_at, ack) = (None, None, None);
        self.writes.push(Write {
            note: note.clone(),
            written_at: at,
            asked,
            confirmed,
            placed_at,
            ack,
        });
        let known = self.clock(writer);
        if note.stamp.count <= known {
            let text = format!("the Lamport clock has gone back: {note:?} after the count {known}");
            self.clocks_behind.push((at, writer, text));
        }
    }

    /// A write that began just after a member's removal seems to have been answered by it. So this
    /// waits until the layout of that moment has been seen.
    fn judge_clocks(&mut self, at: Duration) -> Vec<String> {
        let due = self.clocks_behind.extract_if(.., |(then, ..)| *then + SEEN_WITHIN <= at);
        let of_members =
            due.filter(|(_, writer, _)| self.copies.layout.members.contains_key(writer));
        of_members.map(|(.., text)| text).collect()
    }

    fn clock(&self, member: MemberId) -> u64 {
        let known = self.clocks.get(&member);
        known.filter(|(_, since)| !self.copies.has_lost_file(member, *since)).map_or(0, |one| one.0)
    }

    fn confirmed(&mut self, at: Duration, receipt: &Receipt) {
        let Some(write) = self.writes.iter_mut().rfind(|one| one.note.stamp == receipt.stamp)
        else {
            return;
        };
        write.confirmed = Some((at, receipt.copies.clone()));
        let (knowing, since) =
            (&(&write.asked - &receipt.missing) | &receipt.copies, write.written_at);
        for member in knowing {
            if receipt.stamp.count > self.clock(member) {
                self.clocks.insert(member, (receipt.stamp.count, since));
            }
        }
    }

    /// Marks the writes that all their holders have.
    fn looked(&mut self, look: &Arc<Look>) {
        self.looks.insert(look.member, Arc::clone(look));
        let layout = &self.copies.layout;
        let is_done = |look: &&Arc<Look>| {
            look.layout == *layout
                && look.status.transfers.iter().all(|one| one.table != NOTES)
                && look.status.tables.iter().all(|one| one.table.id != NOTES || one.unfilled == 0)
        };
        let looks = layout.members.keys().map(|id| self.looks.get(id).filter(is_done).cloned());
        let notes = look.status.tables.iter().find(|one| one.table.id == NOTES);
        let Some((looks, notes)) = looks.collect::<Option<Vec<_>>>().zip(notes) else { return };
        let oldest = looks.iter().map(|one| one.at).min();
        for write in self.writes.iter_mut().filter(|write| write.placed_at.is_none()) {
            if write.confirmed.as_ref().is_some_and(|(at, _)| Some(*at) < oldest)
                && is_placed(&looks, &notes.table, write.note.partition).is_ok()
            {
                write.placed_at = Some(look.at);
            }
        }
    }

    fn judge(&mut self, member: Option<MemberId>, read: &NoteRead) -> Option<String> {
        let NoteRead { node, object, since, text, trust, .. } = read;
        let writes = || self.writes.iter().filter(|write| write.note.object == *object);
        let shown = writes().filter(|one| one.note.text == *text).map(|one| one.note.stamp).max();
        if shown.is_none() && text.is_some() {
            return Some(format!("{node} shows {text:?} on {object}, which nobody has written"));
        }
        let is_member = member.is_some_and(|id| self.copies.layout.members.contains_key(&id));
        let is_earlier =
            |write: &&Write| write.confirmed.as_ref().is_some_and(|(at, _)| at < since);
        let is_promised = |write: &&Write| match trust {
            Trust::Whole => is_earlier(write),
            Trust::MayBeOutdated => is_member && write.placed_at.is_some_and(|at| at < *since),
            Trust::Incomplete => false,
        };
        let survives = |write: &&Write| {
            let copies = write.confirmed.as_ref().map(|(_, copies)| copies);
            self.copies.must_survive(NOTES, write.written_at, copies)
        };
        writes().find(is_earlier)?;
        let last = writes().filter(is_promised).filter(survives).max_by_key(|one| one.note.stamp);
        let exemption = Exemption::first([
            (writes().find(is_promised).is_none(), Exemption::Incomplete),
            (last.is_none(), Exemption::CopiesLost),
        ]);
        self.cases.count(Rule::Notes, exemption, 1);
        let last = &last?.note;
        (shown < Some(last.stamp)).then(|| {
            format!("at {since:?} {node} shows {text:?} ({trust:?}, {shown:?}) after {last:?}")
        })
    }

    fn judge_conflicts(&self, read: &NoteRead) -> Option<String> {
        let NoteRead { node, object, since, text, conflicts, trust } = read;
        let writes = || self.writes.iter().filter(|write| write.note.object == *object);
        let is_conflict =
            |write: &Write| write.note.text.as_ref().is_some_and(|own| conflicts.contains(own));
        let losers = writes().filter(|write| is_conflict(write) && write.note.text != *text);
        if losers.count() < conflicts.len() {
            return Some(format!(
                "{node} shows {conflicts:?} on {object}, which have not all lost"
            ));
        }
        if *trust != Trust::Whole {
            return None;
        }
        // When the API answers, only the writer has the rows that keep or resolve a conflict.
        let survives = |write: &Write, from: Duration| {
            self.copies.must_survive(NOTES, from, Some(&BTreeSet::from([write.note.stamp.writer])))
        };
        for write in writes().filter(|write| survives(write, write.written_at)) {
            let Some(ack) = write.ack_before(*since) else { continue };
            let resolves = |later: &Write| {
                let whole = later.ack_before(*since).filter(|ack| !ack.is_apart);
                whole.is_some_and(|ack| write.ack_before(ack.since).is_some())
                    && survives(later, write.written_at)
            };
            if is_conflict(write) && (!ack.is_apart || writes().any(resolves)) {
                return Some(format!("at {since:?} {node} shows {ack:?}, which is no conflict"));
            }
            let is_shown = is_conflict(write) || write.note.text == *text;
            if ack.is_apart && !is_shown && !writes().any(|other| other.may_replace(write)) {
                return Some(format!("at {since:?} {node} lacks {ack:?}, which no edit has read"));
            }
        }
        None
    }

    fn judge_older(&mut self, at: Duration) -> Vec<String> {
        let due: Vec<_> = self.reads.extract_if(.., |(end, ..)| *end + SEEN_WITHIN <= at).collect();
        due.iter()
            .filter_map(|(_, member, read)| {
                self.judge(*member, read).or_else(|| self.judge_conflicts(read))
            })
            .collect()
    }
}

impl Invariant for LastOneWins {
    fn name(&self) -> &'static str {
        "S18"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        let (Fact::History(fact), at) = (&seen.fact, seen.at) else { return Vec::new() };
        self.copies.observe(at, fact);
        let mut wrong = Vec::new();
        match fact {
            HistoryFact::Wrote(note) => self.wrote(at, note),
            HistoryFact::Confirmed(receipt) => self.confirmed(at, receipt),
            HistoryFact::Acknowledged(ack) => {
                let mut stored = self.writes.iter_mut().filter(|write| write.confirmed.is_some());
                match stored.find(|write| write.note.text.as_ref() == Some(&ack.text)) {
                    Some(write) => write.ack = Some((at, ack.clone())),
                    None => wrong.push(format!("the API confirms {ack:?}, which no member has")),
                }
            }
            HistoryFact::NoteRead(read) => {
                self.reads.push((at, self.copies.members.get(&read.node).copied(), read.clone()))
            }
            HistoryFact::Looked(look) => {
                self.looked(look);
                wrong = [self.judge_older(at), self.judge_clocks(at)].concat();
            }
            // The history is at rest, so every loss has been seen.
            HistoryFact::Summed(_) => {
                wrong =
                    [self.judge_older(Duration::MAX), self.judge_clocks(Duration::MAX)].concat();
            }
            HistoryFact::Opened(..)
            | HistoryFact::FileLost(_)
            | HistoryFact::StaysIncomplete
            | HistoryFact::Counted(..)
            | HistoryFact::Listed(_) => {}
        }
        wrong.into_iter().map(|text| violation("S18", seen, text)).collect()
    }
}

#[cfg(test)]
mod tests {
    use eventual_store::Stamp;

    use super::*;
    use crate::invariants::v3_replicas::tests::looks;

    /// Feeds the checker one fact every ten seconds, with a look at all members after each.
    fn violations(facts: impl IntoIterator<Item = HistoryFact>) -> usize {
        let mut checker = LastOneWins::default();
        let opened = (1..=3).map(|id| HistoryFact::Opened(format!("n{id}"), id));
        let mut found = 0;
        for (step, mut fact) in (0..).zip(opened.chain(facts)) {
            let at = Duration::from_secs(10 * step);
            if let HistoryFact::NoteRead(read) = &mut fact {
                read.since = at;
            } else if let HistoryFact::Acknowledged(ack) = &mut fact {
                ack.since = at;
            }
            found += checker.observe(&Observation { at, fact: Fact::History(fact) }).len();
            let at = at + Duration::from_secs(5);
            for fact in looks(at, [1, 1, 0]).into_iter().map(HistoryFact::Looked) {
                found += checker.observe(&Observation { at, fact: Fact::History(fact) }).len();
            }
        }
        found
    }

    /// A write that the members 1 and 2 confirm, and that member 3 misses.
    fn write(count: u64, writer: MemberId, text: Option<&str>) -> Vec<HistoryFact> {
        let (stamp, text) = (Stamp { count, writer }, text.map(str::to_owned));
        let (copies, missing) = ([1, 2].into(), [3].into());
        vec![
            HistoryFact::Wrote(NoteWrite { object: "a".to_owned(), partition: 0, stamp, text }),
            HistoryFact::Confirmed(Receipt { stamp, copies, missing, shortage: None }),
        ]
    }

    fn read(text: Option<&str>, trust: Trust) -> Vec<HistoryFact> {
        read_with(text, &[], trust)
    }

    fn acknowledged(count: u64, writer: MemberId, text: &str, is_apart: bool) -> Vec<HistoryFact> {
        let ack = NoteAck { text: text.to_owned(), since: Duration::ZERO, is_apart };
        [write(count, writer, Some(text)), vec![HistoryFact::Acknowledged(ack)]].concat()
    }

    fn read_with(text: Option<&str>, conflicts: &[&str], trust: Trust) -> Vec<HistoryFact> {
        let conflicts = conflicts.iter().map(|text| (*text).to_owned()).collect();
        let (node, object, text) = ("n1".to_owned(), "a".to_owned(), text.map(str::to_owned));
        vec![HistoryFact::NoteRead(NoteRead {
            node,
            object,
            since: Duration::ZERO,
            text,
            conflicts,
            trust,
        })]
    }

    fn lose(nodes: &[&str]) -> Vec<HistoryFact> {
        nodes.iter().map(|node| HistoryFact::FileLost((*node).to_owned())).collect()
    }

    #[test]
    fn a_note_that_has_lost_is_shown_until_the_next_edit_and_no_longer() {
        let split = [acknowledged(5, 1, "x", true), acknowledged(4, 3, "y", true)].concat();
        let resolved = [split.clone(), acknowledged(6, 2, "z", false)].concat();
        let after = |facts: &[HistoryFact], text: &str, conflicts: &[&str]| {
            violations([facts.to_vec(), read_with(Some(text), conflicts, Trust::Whole)].concat())
        };
        assert_eq!([after(&split, "x", &["y"]), after(&split, "x", &[])], [0, 1]);
        assert_eq!([after(&split, "x", &["x", "y"]), after(&split, "x", &["y", "w"])], [1, 1]);
        assert_eq!([after(&resolved, "z", &[]), after(&resolved, "z", &["y"])], [0, 1]);
    }

    #[test]
    fn a_deleted_note_that_comes_back_is_caught_unless_the_answer_is_incomplete() {
        let after = |read| violations([write(1, 1, Some("x")), write(2, 2, None), read].concat());
        assert_eq!(after(read(None, Trust::Whole)), 0);
        assert_eq!(after(read(Some("x"), Trust::Whole)), 1);
        assert_eq!(after(read(Some("x"), Trust::MayBeOutdated)), 1);
        assert_eq!(after(read(Some("x"), Trust::Incomplete)), 0);
        assert_eq!(after(read(Some("y"), Trust::Incomplete)), 1, "nobody has written it");
    }

    #[test]
    fn a_note_may_be_lost_only_with_as_many_copies_as_it_had() {
        let after = |nodes| {
            violations([write(1, 1, Some("x")), lose(nodes), read(None, Trust::Whole)].concat())
        };
        assert_eq!([after(&[]), after(&["n1"]), after(&["n1", "n2"])], [1, 1, 0]);
    }

    #[test]
    fn a_clock_may_be_behind_only_on_a_member_that_missed_the_write_or_lost_its_file() {
        let after = |nodes, writer| {
            violations([write(5, 1, Some("x")), lose(nodes), write(4, writer, None)].concat())
        };
        assert_eq!([after(&[], 2), after(&[], 3), after(&["n2"], 2)], [1, 0, 0]);
    }
}
