//! Knows what was written, and judges what members answer and store.
//!
//! The value of a key is that of the highest stamp among the confirmed writes, or that of a higher
//! one whose outcome is unknown. So a deleted value never comes back.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Key, Row, Stamp};

/// For each key, the stamp below which no answer may fall.
pub(super) type Floor = BTreeMap<Key, Stamp>;

#[derive(Default)]
pub(super) struct Oracle {
    /// Every write that a member has taken.
    issued: BTreeMap<Key, Vec<Row>>,
    /// The writes that were confirmed by a disk that will not be lost.
    pub(super) confirmed: Floor,
    /// What all holders had when the cluster was last at rest.
    pub(super) at_rest: Floor,
}

impl Oracle {
    pub(super) fn issue(&mut self, row: Row) {
        self.issued.entry(row.key).or_default().push(row);
    }

    pub(super) fn confirm(&mut self, key: Key, stamp: Stamp) {
        let known = self.confirmed.entry(key).or_default();
        *known = stamp.max(*known);
    }

    /// Checks all rows of a table, as a read has given them.
    pub(super) fn check(&self, rows: &[Row], floor: &Floor) {
        for row in rows {
            assert!(self.issued[&row.key].contains(row), "nobody has written {row:?}");
            assert!(floor.get(&row.key).is_none_or(|low| row.stamp >= *low), "outdated: {row:?}");
        }
        let found: BTreeSet<_> = rows.iter().map(|row| row.key).collect();
        for (key, low) in floor.iter().filter(|(key, _)| !found.contains(key)) {
            let hides = |row: &Row| row.value.is_none() && row.stamp >= *low;
            assert!(self.issued[key].iter().any(hides), "lost: {key:?} at {low:?}");
        }
    }

    /// Takes the rows of a cluster at rest as what must stay.
    pub(super) fn rest(&mut self, rows: &[Row]) {
        self.check(rows, &self.confirmed);
        rows.iter().for_each(|row| self.confirm(row.key, row.stamp));
        self.at_rest = self.confirmed.clone();
    }
}
