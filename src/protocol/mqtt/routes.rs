//! The route table, which maps each topic filter to the other nodes that have a subscriber for that
//! filter.
//!
//! The table holds a copy of each remote node's set of topic filters. The table stores sets of
//! nodes as bitmasks, and a [`NodeSlot`] is the bit that stands for one remote node. The table has
//! one row per topic filter, with a bitmask of the nodes that subscribe to that filter. Dropping
//! all of a node's routes takes constant time, because they are only marked as stale.
//! [`RouteTable::sweep`] later removes the stale routes in small batches. Every table operation
//! therefore stays fast, even with millions of rows.

use core::ops::Bound;
use std::collections::BTreeMap;

use crate::{LOOKUP_BUDGET, TopicFilter, TopicIndex, TopicName};

/// Number of route table rows that one call to `RouteTable::sweep` examines.
const SWEEP_ROWS: usize = 512;

/// The bit that represents one remote node in the bitmasks of a [`RouteTable`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeSlot(u32);

/// A set of remote nodes, stored as a bitmask with one [`NodeSlot`] bit per node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeSet(u32);

impl NodeSet {
    /// Whether this set contains the given remote node.
    pub const fn contains(self, slot: NodeSlot) -> bool {
        self.0 & slot.0 != 0
    }
}

/// Records which topic filters each remote node subscribes to, for up to 32 nodes. A single lookup
/// finds all the nodes that subscribe to a topic.
#[derive(Debug, Default)]
pub struct RouteTable {
    rows: BTreeMap<Box<str>, u32>,
    /// A search index over the topic filters that contain a wildcard. The index maps each wildcard
    /// filter to a bitmask of the nodes that subscribe to the filter. The `rows` map also stores
    /// the bitmask of each wildcard filter.
    wildcards: TopicIndex<(), u32>,
    /// The remote nodes that are currently in the route table, as a bitmask.
    taken: u32,
    /// A bitmask of the nodes that have been removed but might still have routes in the table. The
    /// `sweep` method deletes these leftover routes.
    left: u32,
    /// The position at which the next call to `sweep` resumes. The `u32` is a bitmask that selects
    /// the nodes whose routes are being deleted. The string is the last topic filter that was
    /// examined.
    sweeping: Option<(u32, Box<str>)>,
}

impl RouteTable {
    /// Adds a remote node with no routes to the table, and returns the bit that stands for the
    /// node. Returns `None` if the table already holds 32 nodes. A removed node still counts
    /// towards the limit of 32 nodes until its subscriptions have been deleted by `sweep`.
    pub fn take_slot(&mut self) -> Option<NodeSlot> {
        let bit = 1_u32.checked_shl((self.taken | self.left).trailing_ones())?;
        self.taken |= bit;
        Some(NodeSlot(bit))
    }

    /// Removes a remote node from the route table, so that lookups no longer return it. Call
    /// [`Self::sweep`] afterwards to free the memory.
    pub const fn leave(&mut self, slot: NodeSlot) {
        self.taken &= !slot.0;
        self.left |= slot.0;
    }

    /// Records that the given remote node subscribes to `filter`. Returns false if the table
    /// already contained this route.
    pub fn insert(&mut self, filter: &TopicFilter, slot: NodeSlot) -> bool {
        let bits = self.rows.entry(filter.as_str().into()).or_default();
        let is_new = *bits & slot.0 == 0;
        *bits |= slot.0;
        if is_new && filter.has_wildcard() {
            self.wildcards.insert(filter, (), *bits);
        }
        is_new
    }

    /// Records that the given remote node no longer subscribes to `filter`. Returns false if the
    /// table did not contain this route.
    pub fn remove(&mut self, filter: &TopicFilter, slot: NodeSlot) -> bool {
        self.clear(filter, slot.0)
    }

    fn clear(&mut self, filter: &TopicFilter, slots: u32) -> bool {
        let Some(bits) = self.rows.get_mut(filter.as_str()) else { return false };
        let was_there = *bits & slots != 0;
        *bits &= !slots;
        if *bits == 0 {
            self.rows.remove(filter.as_str());
            self.wildcards.remove(filter, ());
        } else if filter.has_wildcard() {
            self.wildcards.insert(filter, (), *bits);
        }
        was_there
    }

    /// Returns the remote nodes that have a subscription matching the topic `name`. If matching the
    /// wildcard filters takes more work than [`LOOKUP_BUDGET`] allows, the function returns all
    /// remote nodes, so that no subscriber is missed.
    pub fn lookup(&self, name: &TopicName) -> NodeSet {
        let exact = self.rows.get(name.as_str()).copied().unwrap_or(0);
        let found = self.wildcards.lookup(name, LOOKUP_BUDGET);
        let bits = found.matches.iter().fold(exact, |all, ((), bits)| all | **bits);
        NodeSet(if found.complete { bits & self.taken } else { self.taken })
    }

    /// Iterates over the routes, sorted bytewise by topic filter. The iteration starts at the first
    /// filter that is greater than the given string.
    pub fn rows_after(&self, after: &str) -> impl Iterator<Item = (&str, NodeSet)> {
        let rows = self.rows.range::<str, _>((Bound::Excluded(after), Bound::Unbounded));
        rows.map(|(filter, bits)| (&**filter, NodeSet(*bits)))
    }

    /// Whether [`Self::sweep`] has work to do.
    pub const fn needs_sweep(&self) -> bool {
        self.left != 0
    }

    /// Deletes the subscriptions of removed nodes from the route table, one small batch per call.
    pub fn sweep(&mut self) {
        if !self.needs_sweep() {
            return;
        }
        let (slots, after) = self.sweeping.take().unwrap_or((self.left, "".into()));
        let rows: Vec<_> = self.rows_after(&after).take(SWEEP_ROWS).collect();
        let last = rows.get(SWEEP_ROWS - 1).map(|(filter, _)| Box::from(*filter));
        let stale = rows.iter().filter(|(_, bits)| bits.0 & slots != 0);
        let stale: Vec<TopicFilter> = stale.filter_map(|(text, _)| text.parse().ok()).collect();
        for filter in stale {
            self.clear(&filter, slots);
        }
        match last {
            Some(last) => self.sweeping = Some((slots, last)),
            None => self.left &= !slots,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_slot_is_free_again_only_after_all_its_rows_are_gone() {
        let mut table = RouteTable::default();
        let slots: Vec<NodeSlot> = core::iter::from_fn(|| table.take_slot()).collect();
        for number in 0..2_000 {
            table.insert(&format!("a/{number}/#").parse().unwrap(), slots[5]);
        }
        table.leave(slots[5]);
        while table.needs_sweep() {
            assert_eq!(table.take_slot(), None);
            table.sweep();
        }
        assert!(table.rows.is_empty() && table.wildcards.is_empty());
        assert_eq!(table.take_slot(), Some(slots[5]));
    }

    proptest! {
        #[test]
        fn the_table_agrees_with_plain_sets_of_filters(
            steps in prop::collection::vec((0..10, 0..3_usize, "[ab+](/[ab+]){0,2}(/#)?"), 1..60),
            name in "[ab](/[ab]){0,2}",
        ) {
            let (mut table, name) = (RouteTable::default(), TopicName::parse(&name).unwrap());
            let mut sets = [(); 3].map(|()| (table.take_slot().unwrap(), BTreeSet::new()));
            for (step, node, filter) in steps {
                let (filter, (slot, set)) = (TopicFilter::parse(&filter).unwrap(), &mut sets[node]);
                match step {
                    0 => {
                        table.sweep();
                        table.leave(*slot);
                        sets[node] = (table.take_slot().unwrap(), BTreeSet::new());
                    }
                    1..4 => prop_assert_eq!(table.remove(&filter, *slot), set.remove(&filter)),
                    _ => prop_assert_eq!(table.insert(&filter, *slot), set.insert(filter)),
                }
                for (slot, set) in &sets {
                    let wanted = set.iter().any(|filter| filter.matches(&name));
                    prop_assert_eq!(table.lookup(&name).contains(*slot), wanted);
                }
            }
        }
    }
}
