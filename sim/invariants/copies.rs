//! Follows which copies of the history were lost, for the checkers that ask what must have
//! survived.
//!
//! A row must survive if fewer members have lost a copy since its write than the table had holders
//! at any time since. A copy in RAM counts as lost for as long as it is one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use eventual_store::{CopyKind, Layout, MemberId, TableId};

use super::v3_replicas::is_cut;
use crate::oracle::{HistoryFact, Look};

/// The simulator sees a layout or a kind of copy at most this much too late.
pub(super) const SEEN_WITHIN: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(super) struct Copies {
    /// The member that each node was last.
    pub(super) members: BTreeMap<String, MemberId>,
    /// The layout with the highest epoch.
    pub(super) layout: Layout,
    /// When each member last lost its file, or its place in the layout.
    lost_all: BTreeMap<MemberId, Duration>,
    first_lost_file: Option<Duration>,
    /// When each member last could lose rows of one table.
    lost_table: BTreeMap<(TableId, MemberId), Duration>,
    /// The copies that are in RAM, or are still on their way from there to the file.
    in_ram: BTreeSet<(TableId, MemberId)>,
    /// When a table last had this number of holders.
    holders: BTreeMap<(TableId, usize), Duration>,
}

impl Copies {
    pub(super) fn observe(&mut self, at: Duration, fact: &HistoryFact) {
        if let HistoryFact::Opened(node, member) = fact {
            self.members.insert(node.clone(), *member);
        } else if let HistoryFact::FileLost(node) = fact {
            self.lost_all.extend(self.members.get(node).map(|member| (*member, at)));
            self.first_lost_file.get_or_insert(at);
        } else if let HistoryFact::Looked(look) = fact {
            self.looked(look);
        }
    }

    fn looked(&mut self, look: &Look) {
        let Look { at, layout, .. } = look;
        if layout.epoch > self.layout.epoch {
            let gone = self.layout.members.keys().filter(|id| !layout.members.contains_key(id));
            self.lost_all.extend(gone.map(|id| (*id, *at)));
            self.layout = layout.clone();
        }
        for own in &look.status.tables {
            let table = &own.table;
            self.holders.insert((table.id, layout.holders(table, 0).len()), *at);
            let in_ram =
                layout.members.keys().filter(|id| layout.copy(**id, table) == CopyKind::Ram);
            self.in_ram.extend(in_ram.map(|id| (table.id, *id)));
            if own.copy != CopyKind::Ram && own.moved_bytes.is_none() && *layout == self.layout {
                self.in_ram.remove(&(table.id, look.member));
            }
            if is_cut(own) {
                self.lost_table.insert((table.id, look.member), *at);
            }
        }
        let members = &self.layout.members;
        let in_ram = self.in_ram.iter().filter(|(_, member)| members.contains_key(member));
        self.lost_table.extend(in_ram.map(|copy| (*copy, *at)));
    }

    /// Returns whether a member has lost its file at or after `since`.
    pub(super) fn has_lost_file(&self, member: MemberId, since: Duration) -> bool {
        self.lost_all.get(&member).is_some_and(|at| *at >= since)
    }

    /// Returns whether a lost file can have taken the last copy of some rows with it.
    pub(super) fn may_all_be_lost(&self) -> bool {
        let mut tables = self.holders.keys().map(|(table, _)| *table);
        self.first_lost_file
            .is_some_and(|at| tables.any(|table| !self.must_survive(table, at, None)))
    }

    /// Returns whether a row that was written at or after `since` must still exist.
    ///
    /// * `copies`: the members that had it at first, or `None` if each holder writes it itself.
    pub(super) fn must_survive(
        &self,
        table: TableId,
        since: Duration,
        copies: Option<&BTreeSet<MemberId>>,
    ) -> bool {
        let since = since.saturating_sub(SEEN_WITHIN);
        let of_table = self.lost_table.range((table, 0)..=(table, MemberId::MAX));
        let losses = of_table.map(|((_, member), at)| (member, at)).chain(&self.lost_all);
        let lost: BTreeSet<_> = losses.filter(|(_, at)| **at >= since).map(|(id, _)| id).collect();
        let is_safe = |id| !lost.contains(id) && self.layout.members.contains_key(id);
        let mut too_few = self.holders.range((table, 0)..=(table, lost.len()));
        copies.is_none_or(|copies| copies.iter().any(is_safe))
            && (lost.is_empty() || too_few.all(|(_, at)| *at < since))
    }
}
