//! Follows when committed entries can have been undone, because a majority has lost data.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Exemption;
use crate::oracle::{Fact, Observation};

/// The last moment at which the replicated state can have gone back, and what is older.
#[derive(Debug)]
pub(super) struct Rollbacks<K> {
    last: Option<Duration>,
    first_seen: BTreeMap<K, Duration>,
}

impl<K> Default for Rollbacks<K> {
    fn default() -> Self {
        Self { last: None, first_seen: BTreeMap::new() }
    }
}

impl<K: Ord> Rollbacks<K> {
    /// Returns whether the state can go back now. A damaged disk shows when its node reads it.
    pub(super) fn observe(&mut self, seen: &Observation) -> bool {
        let goes_back = matches!(seen.fact, Fact::DiskLost { .. })
            || self.last.is_some() && matches!(seen.fact, Fact::Started { .. });
        if goes_back {
            self.last = Some(seen.at);
        }
        goes_back
    }

    /// Excuses what began at `since`, if the state can have gone back from then on.
    pub(super) fn since(&self, since: Duration) -> Option<Exemption> {
        Exemption::LostMajority.when(self.last >= Some(since))
    }

    /// Excuses `key` if it was first named here before the state can have gone back.
    pub(super) fn of(&mut self, key: K, at: Duration) -> Option<Exemption> {
        let since = *self.first_seen.entry(key).or_insert(at);
        self.since(since)
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::disk_lost;
    use super::*;

    #[test]
    fn what_begins_after_the_loss_is_judged_until_a_node_reads_its_disk() {
        let (mut rollbacks, at) = (Rollbacks::default(), Duration::from_secs);
        let started = |s| Observation { at: at(s), fact: Fact::Started { node: "n1".into() } };
        assert!(!rollbacks.observe(&started(1)) && rollbacks.of("old", at(2)).is_none());
        assert!(rollbacks.observe(&Observation { at: at(3), fact: disk_lost(false) }));
        assert!(rollbacks.of("old", at(4)).is_some() && rollbacks.of("new", at(4)).is_none());
        assert!(rollbacks.observe(&started(5)) && rollbacks.of("new", at(6)).is_some());
    }
}
