//! V3, replicas: the copies of the history become equal, and lie on as many members as the
//! replication factor asks for.
//!
//! The simulator compares the roots of the members' hash trees, partition by partition:
//!
//! * Within 60 s after the faults are healed, all holders have equal roots. This is checked among
//!   the core while the other faults stay, and again among all nodes.
//! * Within 120 s, also after a node is lost for good, exactly as many members have rows of a
//!   partition as the replication factor says, or all that can hold the table if they are fewer.
//! * Within 15 s after a node is killed or suspended, the others count it as failed.
//!
//! Nodes add to the minutes of gateways, nodes and tenants all the time, so those roots never rest:
//! S30 checks their sums. Their hours, days or months do not rest either while one node's clock is
//! in a period that is over by another's. A member that has given up old rows for room is not
//! compared in that table.
//!
//! Source: DeCandia et al., "Dynamo: Amazon's Highly Available Key-value Store" (2007), §4.7.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eventual_store::{CopyKind, MemberId, Table, TableStatus};
use history::{Resolution, tables};

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::clocks::EPOCH_UNIX_SECS;
use crate::oracle::{Fact, HistoryFact, Look, Observation};

/// How long the holders may take to get equal roots.
pub(crate) const EQUAL_WITHIN: Duration = Duration::from_secs(60);
/// How long the members may take to give each partition its number of copies.
pub(crate) const PLACED_WITHIN: Duration = Duration::from_secs(120);

/// The families to whose minutes the nodes add.
const COUNTED: [tables::Family; 3] = [tables::GATEWAYS, tables::NODES, tables::TRAFFIC];

/// How long a running member may take to notice that another is silent.
const FAILED_WITHIN: Duration = Duration::from_secs(15);

/// Checks that members notice which others have failed (invariant V3). The simulator calls
/// `are_equal` and `are_placed` itself, because it waits for them.
#[derive(Debug, Default)]
pub struct Replicas {
    members: BTreeMap<String, MemberId>,
    /// Whether each node runs, and since when that is so.
    running: BTreeMap<String, (bool, Duration)>,
    cases: Cases,
}

impl Replicas {
    fn unnoticed(&self, look: &Look) -> Option<String> {
        let is_long = |node: &String, runs: bool| {
            let known = self.running.get(node);
            known.is_some_and(|(is_up, since)| *is_up == runs && *since + FAILED_WITHIN < look.at)
        };
        let (silent, _) = self.members.iter().find(|(node, member)| {
            is_long(node, false)
                && look.layout.members.contains_key(member)
                && !look.status.failed.contains(member)
        })?;
        is_long(&look.node, true).then(|| {
            format!("{silent} is silent for {FAILED_WITHIN:?}, and {} has not noticed", look.node)
        })
    }
}

impl Invariant for Replicas {
    fn name(&self) -> &'static str {
        "V3"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "four facts concern it")]
    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        match &seen.fact {
            Fact::Started { node } => drop(self.running.insert(node.clone(), (true, seen.at))),
            Fact::Down { node } => drop(self.running.insert(node.clone(), (false, seen.at))),
            Fact::History(HistoryFact::Opened(node, member)) => {
                self.members.insert(node.clone(), *member);
            }
            Fact::History(HistoryFact::Looked(look)) => {
                self.cases.judge(Rule::Failures);
                return Vec::from_iter(
                    self.unnoticed(look).map(|text| violation("V3", seen, text)),
                );
            }
            _ => {}
        }
        Vec::new()
    }
}

/// Returns the tables of counters.
pub(crate) fn counted_tables() -> [u8; 3] {
    COUNTED.map(|one| one.table(Resolution::Minute))
}

/// Returns the tables of sums that one node computes again and again, because another still counts
/// in their period.
///
/// * `clocks`: the wall clocks of all nodes, in Unix seconds.
pub(crate) fn restless_tables(clocks: &[u32]) -> Vec<u8> {
    let is_split = |by: &Resolution| clocks.windows(2).any(|c| by.start(c[0]) != by.start(c[1]));
    let split = Resolution::ALL.into_iter().skip(1).filter(is_split);
    split.flat_map(|by| COUNTED.map(|one| one.table(by))).collect()
}

/// Returns whether a member has given up rows for room. No run is long enough for rows to age.
pub(super) fn is_cut(table: &TableStatus) -> bool {
    i64::from(table.kept_from) > EPOCH_UNIX_SECS - 86_400
}

fn has_cut(look: &Look, table: &Table) -> bool {
    look.status.tables.iter().any(|one| one.table.id == table.id && is_cut(one))
}

/// Returns the partitions that can come to rest. Errors: the members use different layouts.
fn partitions(looks: &[Arc<Look>]) -> Result<Vec<(Table, u8)>, String> {
    let Some(first) = looks.first() else { return Ok(Vec::new()) };
    if let Some(other) = looks.iter().find(|look| look.layout != first.layout) {
        return Err(format!("{} and {} use different layouts", first.node, other.node));
    }
    let tables = first.status.tables.iter().map(|one| one.table);
    let tables = tables.filter(|table| !counted_tables().contains(&table.id));
    Ok(tables.flat_map(|table| (0..table.partitions).map(move |one| (table, one))).collect())
}

/// Checks that the holders among these members have equal roots.
pub(crate) fn are_equal(looks: &[Arc<Look>]) -> Result<(), String> {
    partitions(looks)?.iter().try_for_each(|(table, partition)| {
        let holders = looks[0].layout.holders(table, *partition);
        let is_compared =
            |look: &&Arc<Look>| holders.contains(&look.member) && !has_cut(look, table);
        same_root(looks.iter().filter(is_compared), table, *partition)
    })
}

fn same_root<'a>(
    mut looks: impl Iterator<Item = &'a Arc<Look>>,
    table: &Table,
    partition: u8,
) -> Result<(), String> {
    let root = |look: &Look| look.roots[&(table.id, partition)];
    let Some(first) = looks.next() else { return Ok(()) };
    let Some(other) = looks.find(|look| root(look) != root(first)) else { return Ok(()) };
    let rows = [first, other].map(|look| format!("{} rows on {}", root(look).rows, look.node));
    Err(format!("partition {partition} of {} differs: {}", table.name, rows.join(", ")))
}

/// Checks that these are all members, and that each partition lies where it should.
pub(crate) fn are_placed(looks: &[Arc<Look>]) -> Result<(), String> {
    let partitions = partitions(looks)?;
    for look in looks {
        if let Some(id) =
            look.layout.members.keys().find(|id| looks.iter().all(|l| l.member != **id))
        {
            return Err(format!("the layout of {} has member {id}, which does not run", look.node));
        }
        let is_busy = |one: &&TableStatus| one.unfilled > 0 || one.moved_bytes.is_some();
        if let Some(busy) = look.status.tables.iter().find(is_busy) {
            return Err(format!("{} has no whole copy of {}", look.node, busy.table.name));
        }
    }
    let mut whole = partitions.iter().filter(|(table, _)| !looks.iter().any(|l| has_cut(l, table)));
    whole.try_for_each(|(table, partition)| is_placed(looks, table, *partition))
}

/// Checks that a partition is empty, or lies on as many members as it should, with equal roots.
pub(super) fn is_placed(looks: &[Arc<Look>], table: &Table, partition: u8) -> Result<(), String> {
    let can_hold = |look: &&Arc<Look>| look.layout.copy(look.member, table) != CopyKind::None;
    let having = || looks.iter().filter(|look| look.roots[&(table.id, partition)].rows > 0);
    let Some(first) = having().next() else { return Ok(()) };
    let wanted = looks.iter().filter(can_hold).count().min(first.layout.factor.into());
    if having().count() != wanted || having().filter(can_hold).count() != wanted {
        let (name, nodes) = (table.name, having().map(|l| &l.node).collect::<Vec<_>>());
        return Err(format!("partition {partition} of {name} lies on {nodes:?}, not on {wanted}"));
    }
    same_root(having(), table, partition)
}

#[cfg(test)]
pub(super) mod tests {
    use eventual_store::{Digest, Layout, Member, Stats, Status};

    use super::*;

    /// Returns looks at three members with factor 2 and one partition. `rows` are those of the
    /// first holder, of the second, and of the other member.
    pub(in crate::invariants) fn looks(at: Duration, rows: [u64; 3]) -> Vec<Arc<Look>> {
        let all = tables::all(&tables::Settings { partitions: 1, ..Default::default() });
        let members = (1..=3).map(|id| (id, Member::default())).collect();
        let layout = Layout { epoch: 1, factor: 2, members };
        let order = Layout { factor: 3, ..layout.clone() }.holders(&all[0], 0);
        let own = |table: &Table| TableStatus {
            table: *table,
            copy: table.default_copy,
            moved_bytes: None,
            rows: 0,
            bytes: 0,
            kept_from: 0,
            held: 1,
            unfilled: 0,
            shortage: None,
        };
        let look = |(member, rows): (u64, u64)| {
            let status = Status {
                epoch: layout.epoch,
                factor: layout.factor,
                clock: 0,
                tables: all.iter().map(own).collect(),
                transfers: Vec::new(),
                undeliverable: 0,
                failed: [].into(),
                is_level: true,
                is_disk_full: false,
                unswept: 0,
                hint_bytes: 0,
                last_round: None,
                stats: Stats::default(),
            };
            let root = Digest { rows, ..Digest::default() };
            let roots = all.iter().map(|table| ((table.id, 0), root)).collect();
            let (node, layout) = (format!("n{member}"), layout.clone());
            Arc::new(Look { at, node, member, layout, status, roots })
        };
        order.into_iter().zip(rows).map(look).collect()
    }

    #[test]
    fn a_member_that_takes_a_dead_one_for_alive_is_caught() {
        let after = |secs| {
            let look = looks(Duration::from_secs(secs), [0; 3]).into_iter().find(|l| l.member == 1);
            let mut checker = Replicas::default();
            let facts = [
                Fact::Started { node: "n1".to_owned() },
                Fact::History(HistoryFact::Opened("n2".to_owned(), 2)),
                Fact::Down { node: "n2".to_owned() },
                Fact::History(HistoryFact::Looked(look.unwrap())),
            ];
            let seen = facts.map(|fact| Observation { at: Duration::ZERO, fact });
            seen.iter().map(|one| checker.observe(one).len()).sum::<usize>()
        };
        assert_eq!([after(15), after(16)], [0, 1]);
    }

    #[test]
    fn only_the_sums_of_a_period_that_the_clocks_disagree_on_are_restless() {
        assert_eq!(restless_tables(&[3_600, 7_199, 4_000]), [0; 0]);
        let hours = COUNTED.map(|one| one.table(Resolution::Hour));
        assert_eq!(restless_tables(&[3_600, 3_599, 4_000]), hours);
    }

    #[test]
    fn unequal_holders_and_a_wrong_number_of_copies_are_caught() {
        let verdict = |rows| {
            let looks = looks(Duration::ZERO, rows);
            (are_equal(&looks).is_ok(), are_placed(&looks).is_ok())
        };
        assert_eq!(verdict([5, 5, 0]), (true, true));
        assert_eq!(verdict([5, 4, 0]), (false, false));
        assert_eq!(verdict([5, 0, 0]), (false, false));
        assert_eq!(verdict([5, 5, 5]), (true, false));
        assert!(are_placed(&looks(Duration::ZERO, [5, 5, 0])[..2]).is_err(), "a member is gone");
    }
}
