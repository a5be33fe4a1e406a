//! S30, ledger: the history has each accepted uplink exactly once, and its sums are right.
//!
//! At the end of a run, and again after a node is lost for good, the simulator reads the history
//! and verifies the following rules:
//!
//! * The accepted uplinks among a device's past frames are those of the event log, each once.
//! * The device's graphs count as many uplinks as its past frames show.
//! * No counter of a gateway, node or tenant is above what the nodes have added to it. Nor does it
//!   lack anything that a node added 15 s or more before it stopped.
//! * No answer stays incomplete, unless a table may have lost all its copies.
//!
//! An uplink or an addition may be lost if as many members have lost their copy since as the table
//! had holders. The sum of its hour may then lack it, too, even if the event log brings it back. An
//! addition may also be lost with the copy of the member that made it.
//!
//! Source: docs/guides/history.md.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use eventual_store::{Counts, MemberId};
use history::tables::FRAMES;

use super::copies::Copies;
use super::{Cases, Exemption, Invariant, Rule, Violation, violation};
use crate::oracle::{Cell, DeviceLedger, Fact, HistoryFact, Observation, Reading};

/// After so many looks at a member, what it has added before them is on its disk.
const DURABLE_AFTER_LOOKS: u32 = 15;

#[derive(Debug)]
struct Addition {
    at: Duration,
    member: MemberId,
    cell: Cell,
    amounts: Counts,
    looks: u32,
}

/// Checks the frames and the sums of the history (invariant S30).
#[derive(Debug, Default)]
pub struct Ledger {
    copies: Copies,
    /// When each uplink was first sent.
    sent: BTreeMap<Reading, Duration>,
    added: BTreeMap<Cell, Counts>,
    /// The additions that a crash may still undo.
    recent: Vec<Addition>,
    durable: Vec<Addition>,
    cases: Cases,
}

impl Ledger {
    fn listed(&mut self, ledger: &DeviceLedger) -> Vec<String> {
        let DeviceLedger { device, logged, frames, sums } = ledger;
        // For each uplink: how often it must be found, may be found, and is found.
        let mut counts = BTreeMap::<(u32, &Bytes), [usize; 3]>::new();
        for reading in logged {
            let since = self.sent.get(reading).copied().unwrap_or_default();
            let [least, most, _] = counts.entry((reading.f_cnt, &reading.payload)).or_default();
            let lost = Exemption::CopiesLost.when(!self.copies.must_survive(FRAMES, since, None));
            *least += usize::from(self.cases.applies(Rule::HistoryRows, lost));
            *most += 1;
        }
        for (f_cnt, payload) in frames {
            counts.entry((*f_cnt, payload)).or_default()[2] += 1;
        }
        let mut wrong = Vec::new();
        for ((f_cnt, _), [least, most, found]) in &counts {
            if found < least || found > most {
                wrong.push(format!(
                    "uplink {f_cnt} of {device}: {most} in the event log, {found} in the history"
                ));
            }
        }
        let sure = counts.values().filter(|[least, most, _]| least == most).count();
        for (period, sum) in sums {
            // A stored sum outlives its frames, and outweighs a later one that lacks some of them.
            let is_stored = *period != "minute" && sure < counts.len();
            let least = if is_stored { sure.min(frames.len()) } else { frames.len() };
            if !(least as u64..=logged.len().max(frames.len()) as u64).contains(sum) {
                wrong.push(format!("{device} has {} uplinks, {sum} by the {period}", frames.len()));
            }
        }
        wrong
    }

    fn summed(&self, sums: &BTreeMap<Cell, Counts>) -> Vec<String> {
        let mut sure = BTreeMap::<Cell, Counts>::new();
        for Addition { at, member, cell, amounts, .. } in &self.durable {
            if self.copies.must_survive(cell.0, *at, Some(&BTreeSet::from([*member]))) {
                sure.entry(*cell).or_default().add_all(amounts);
            }
        }
        let judge = |(cell, added): (&Cell, &Counts)| {
            added.fields().find_map(|(field, most)| {
                let [least, found] =
                    [&sure, sums].map(|all| all.get(cell).map_or(0, |one| one.get(field)));
                (!(least..=most).contains(&found))
                    .then(|| format!("field {field} of {cell:?} is {found}, not {least} to {most}"))
            })
        };
        self.added.iter().filter_map(judge).collect()
    }

    fn history(&mut self, at: Duration, fact: &HistoryFact) -> Vec<String> {
        self.copies.observe(at, fact);
        match fact {
            HistoryFact::Listed(ledger) => return self.listed(ledger),
            HistoryFact::Summed(sums) => return self.summed(sums),
            HistoryFact::Counted(member, cell, amounts) => {
                self.added.entry(*cell).or_default().add_all(amounts);
                let (member, cell, amounts) = (*member, *cell, amounts.clone());
                self.recent.push(Addition { at, member, cell, amounts, looks: 0 });
            }
            HistoryFact::Opened(_, member) => self.recent.retain(|one| one.member != *member),
            HistoryFact::Looked(look) => {
                for one in self.recent.iter_mut().filter(|one| one.member == look.member) {
                    one.looks = if look.status.is_disk_full { 0 } else { one.looks + 1 };
                }
                let done = self.recent.extract_if(.., |one| one.looks >= DURABLE_AFTER_LOOKS);
                self.durable.extend(done);
            }
            HistoryFact::StaysIncomplete if !self.copies.may_all_be_lost() => {
                return vec!["answers stay incomplete, although a copy was left".to_owned()];
            }
            HistoryFact::StaysIncomplete
            | HistoryFact::FileLost(_)
            | HistoryFact::Wrote(_)
            | HistoryFact::Confirmed(_)
            | HistoryFact::Acknowledged(_)
            | HistoryFact::NoteRead(_) => {}
        }
        Vec::new()
    }
}

impl Invariant for Ledger {
    fn name(&self) -> &'static str {
        "S30"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        if let Fact::UplinkSent { reading, .. } = &seen.fact {
            self.sent.entry(reading.clone()).or_insert(seen.at);
        }
        let Fact::History(fact) = &seen.fact else { return Vec::new() };
        let wrong = self.history(seen.at, fact);
        wrong.into_iter().map(|text| violation("S30", seen, text)).collect()
    }
}

#[cfg(test)]
mod tests {
    use eventual_store::Subject;

    use super::*;
    use crate::invariants::fixtures::{device, reading};
    use crate::invariants::v3_replicas::tests::looks;

    const AT: Duration = Duration::from_secs(1);

    fn after_looks(ledger: &mut Ledger, times: u32) {
        for look in (0..times).flat_map(|_| looks(AT, [0; 3])) {
            assert!(ledger.history(AT, &HistoryFact::Looked(look)).is_empty());
        }
    }

    #[test]
    fn answers_stay_incomplete_only_after_the_loss_of_all_copies() {
        let mut ledger = Ledger::default();
        after_looks(&mut ledger, 1);
        for (member, violations) in [(1, 1), (2, 0)] {
            ledger.history(AT, &HistoryFact::Opened(format!("n{member}"), member));
            ledger.history(AT, &HistoryFact::FileLost(format!("n{member}")));
            assert_eq!(ledger.history(AT, &HistoryFact::StaysIncomplete).len(), violations);
        }
    }

    #[test]
    fn a_lost_uplink_a_doubled_one_and_a_wrong_sum_are_caught() {
        let wrong = |copies: usize, sum| {
            let mut ledger = Ledger::default();
            after_looks(&mut ledger, 1);
            let one = reading(7, "x");
            let frames = vec![(7, one.payload.clone()); copies];
            let (device, logged, sums) = (device(1), vec![one], vec![("minute", sum)]);
            ledger.listed(&DeviceLedger { device, logged, frames, sums }).len()
        };
        assert_eq!(
            [wrong(1, 1), wrong(0, 0), wrong(2, 2), wrong(1, 2), wrong(1, 0)],
            [0, 1, 1, 1, 1]
        );
    }

    #[test]
    fn a_counter_may_lack_only_what_was_added_just_before_a_restart() {
        let cell = (12, 60, Subject(1, 3));
        let mut ledger = Ledger::default();
        for looks in [DURABLE_AFTER_LOOKS, 1] {
            ledger.history(AT, &HistoryFact::Counted(1, cell, Counts::from_iter([(26, 1)])));
            after_looks(&mut ledger, looks);
        }
        ledger.history(AT, &HistoryFact::Opened("n1".to_owned(), 1));
        after_looks(&mut ledger, DURABLE_AFTER_LOOKS);
        let wrong = |sum| ledger.summed(&[(cell, Counts::from_iter([(26, sum)]))].into()).len();
        assert_eq!([0, 1, 2, 3].map(wrong), [1, 0, 0, 1]);
    }
}
