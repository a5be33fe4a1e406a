//! An index that finds all topic filters matching a given topic.
//!
//! A filter without wildcards matches only the identical topic, so such filters are looked up in a
//! sorted map. Filters with wildcards are additionally stored in a trie, which stores each level
//! name only once. Inserting a filter never rebuilds or copies the whole index. The sorted map is a
//! B-tree, and the trie allocates its nodes in chunks. Lookup results do not depend on insertion
//! order. The index holds at most 2^32 filters. The tests compare the index with
//! [`crate::TopicFilter::matches`]. Source: MQTT 5.0 §4.7.

use core::ops::Bound;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::arena::Arena;
use crate::{TopicFilter, TopicName};

/// The standard `budget` for a topic lookup: the maximum number of trie nodes to visit. Visiting
/// this many trie nodes takes about a millisecond. The replicated state machine also uses this
/// limit, so all nodes must agree on its value. To keep old and new Tern versions in agreement, any
/// change to `LOOKUP_BUDGET` needs a new cluster feature level (`src/core/store/limits.rs`).
pub const LOOKUP_BUDGET: usize = 10_000;
/// The index keeps up to this many entries (such as subscribers) per topic filter in a sorted
/// `Vec`. When a topic filter has more than `FEW` entries, the index switches from the `Vec` to a
/// `BTreeMap`.
const FEW: usize = 32;

/// Maps pairs of a topic filter and a key of type `K` to values of type `V`. `K` is a small `Copy`
/// type, such as a subscriber id or a node id.
#[derive(Clone, Debug)]
pub struct TopicIndex<K, V> {
    /// Maps every topic filter, with or without wildcards, to an index into `slots`. Each element
    /// of `slots` holds all keys and values that are stored under one topic filter.
    filters: BTreeMap<TopicFilter, u32>,
    slots: Arena<Keys<K, V>>,
    nodes: Arena<Node>,
    root: u32,
    edges: BTreeMap<(u32, LevelId), u32>,
    levels: BTreeMap<Arc<str>, Level>,
    next_level: LevelId,
    len: usize,
}

/// The numeric id of an interned topic level. For example, the topic `device/event` has two levels,
/// and the strings `device` and `event` are each assigned a number. Ids are never reused, because a
/// 64-bit counter does not overflow in practice.
type LevelId = u64;

#[derive(Clone, Copy, Debug)]
struct Level {
    id: LevelId,
    /// Reference count: the number of trie edges that are labelled with this topic level.
    edges: u32,
}

/// A node of the trie. The path from the root to a trie node corresponds to the levels of a topic
/// filter.
#[derive(Clone, Copy, Debug, Default)]
struct Node {
    /// Number of children of this trie node, not counting the child for the level `+`.
    edges: u32,
    /// The child node for the level `+`.
    plus: Option<u32>,
    /// If a topic filter ends at this trie node, this field is the filter's index in the `slots`
    /// arena.
    here: Option<u32>,
    /// The index in `slots` of the topic filter that consists of this trie node's path plus a final
    /// `#`, if that filter exists. For example, the filter `a/b/#` is stored at the trie node
    /// `a/b`.
    hash: Option<u32>,
}

impl Node {
    const fn is_bare(&self) -> bool {
        self.edges == 0 && self.plus.is_none() && self.here.is_none() && self.hash.is_none()
    }
}

#[derive(Clone, Debug)]
enum Keys<K, V> {
    Few(Vec<(K, V)>),
    Many(BTreeMap<K, V>),
}

/// The result of a lookup in the index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lookup<'a, K, V> {
    /// The matching key-value pairs, sorted by key. If several matching topic filters have the same
    /// key (such as a subscriber id), this list contains that key once per filter.
    pub matches: Vec<(K, &'a V)>,
    /// Number of trie nodes that the lookup has visited.
    pub visited: usize,
    /// Whether the lookup finished without exceeding the limit on visited trie nodes. If the lookup
    /// was cut short, some matching wildcard filters might be missing from the result.
    pub complete: bool,
}

impl<K: Copy + Ord, V> Default for TopicIndex<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: Copy + Ord, V> TopicIndex<K, V> {
    /// Creates an empty index.
    pub fn new() -> Self {
        let mut nodes = Arena::new();
        let root = nodes.insert(Node::default());
        Self {
            filters: BTreeMap::new(),
            slots: Arena::new(),
            nodes,
            root,
            edges: BTreeMap::new(),
            levels: BTreeMap::new(),
            next_level: 0,
            len: 0,
        }
    }

    /// Returns the number of entries, counting each (filter, key) pair once.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether the index contains no filter.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the number of different filters.
    pub fn filters(&self) -> usize {
        self.filters.len()
    }

    /// Iterates over all topic filters in order, each with its key-value pairs sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = (&TopicFilter, impl Iterator<Item = (K, &V)>)> {
        self.filters
            .iter()
            .map(|(filter, slot)| (filter, self.slots.get(*slot).into_iter().flat_map(Keys::iter)))
    }

    /// Returns the topic filters that sort after the given string, in byte order.
    pub fn filters_after(&self, after: &str) -> impl Iterator<Item = &TopicFilter> {
        let filters = self.filters.range::<str, _>((Bound::Excluded(after), Bound::Unbounded));
        filters.map(|(filter, _)| filter)
    }

    /// Returns the value stored for the pair (`filter`, `key`), if any.
    pub fn get(&self, filter: &TopicFilter, key: K) -> Option<&V> {
        self.slots.get(*self.filters.get(filter)?)?.get(key)
    }

    /// Stores `value` for the pair (`filter`, `key`).
    ///
    /// * Returns the previous value for this filter and key, if any.
    pub fn insert(&mut self, filter: &TopicFilter, key: K, value: V) -> Option<V> {
        let slot = match self.filters.get(filter) {
            Some(slot) => *slot,
            None => {
                let slot = self.slots.insert(Keys::Few(Vec::new()));
                self.filters.insert(filter.clone(), slot);
                if filter.has_wildcard() {
                    self.insert_path(filter, slot);
                }
                slot
            }
        };
        let before = self.slots.get_mut(slot)?.insert(key, value);
        self.len += usize::from(before.is_none());
        before
    }

    /// Removes the entry for the pair (`filter`, `key`) from the index.
    ///
    /// * Returns the removed value, if the entry existed.
    pub fn remove(&mut self, filter: &TopicFilter, key: K) -> Option<V> {
        let slot = *self.filters.get(filter)?;
        let keys = self.slots.get_mut(slot)?;
        let value = keys.remove(key)?;
        self.len -= 1;
        if keys.is_empty() {
            self.slots.remove(slot);
            self.filters.remove(filter);
            if filter.has_wildcard() {
                self.remove_path(filter);
            }
        }
        Some(value)
    }

    /// Finds the entries of all filters that match the topic `name`.
    ///
    /// * `budget`: maximum number of trie nodes to visit, usually [`LOOKUP_BUDGET`].
    pub fn lookup(&self, name: &TopicName, budget: usize) -> Lookup<'_, K, V> {
        let mut found = Lookup { matches: Vec::new(), visited: 0, complete: true };
        self.gather(self.filters.get(name.as_str()).copied(), &mut found);
        if self.nodes.get(self.root).is_none_or(Node::is_bare) {
            return found;
        }
        let levels: Vec<Option<LevelId>> =
            name.levels().map(|level| Some(self.levels.get(level)?.id)).collect();
        let mut stack = vec![(self.root, 0)];
        while let Some((at, depth)) = stack.pop() {
            if found.visited >= budget {
                found.complete = false;
                break;
            }
            found.visited += 1;
            let Some(node) = self.nodes.get(at) else { continue };
            // A wildcard at the first level does not match names that begin with `$` (§4.7.2).
            let hidden = depth == 0 && name.is_system();
            if !hidden {
                self.gather(node.hash, &mut found);
            }
            let Some(level) = levels.get(depth) else {
                self.gather(node.here, &mut found);
                continue;
            };
            if let Some(plus) = node.plus
                && !hidden
            {
                stack.push((plus, depth + 1));
            }
            if let Some(child) = level.and_then(|level| self.edges.get(&(at, level))) {
                stack.push((*child, depth + 1));
            }
        }
        // A stable sort keeps the matches of each key in the order in which they were found.
        found.matches.sort_by_key(|(key, _)| *key);
        found
    }

    fn gather<'a>(&'a self, slot: Option<u32>, found: &mut Lookup<'a, K, V>) {
        if let Some(keys) = slot.and_then(|slot| self.slots.get(slot)) {
            found.matches.extend(keys.iter());
        }
    }

    /// Adds a filter with a wildcard to the trie.
    fn insert_path(&mut self, filter: &TopicFilter, slot: u32) {
        let mut at = self.root;
        for level in filter.levels() {
            if level == "#" {
                self.node_mut(at).hash = Some(slot);
                return;
            }
            at = self.child_or_new(at, level);
        }
        self.node_mut(at).here = Some(slot);
    }

    fn child_or_new(&mut self, at: u32, level: &str) -> u32 {
        if let Some(child) = self.child(at, level) {
            return child;
        }
        let child = self.nodes.insert(Node::default());
        if level == "+" {
            self.node_mut(at).plus = Some(child);
            return child;
        }
        let id = match self.levels.get_mut(level) {
            Some(known) => {
                known.edges += 1;
                known.id
            }
            None => {
                let id = self.next_level;
                self.next_level += 1;
                self.levels.insert(level.into(), Level { id, edges: 1 });
                id
            }
        };
        self.edges.insert((at, id), child);
        self.node_mut(at).edges += 1;
        child
    }

    fn child(&self, at: u32, level: &str) -> Option<u32> {
        if level == "+" {
            return self.nodes.get(at)?.plus;
        }
        self.edges.get(&(at, self.levels.get(level)?.id)).copied()
    }

    fn node_mut(&mut self, at: u32) -> &mut Node {
        self.nodes.get_mut(at).expect("edges lead to nodes")
    }

    /// Removes a filter with a wildcard from the trie, together with the trie nodes that no other
    /// filter needs.
    fn remove_path(&mut self, filter: &TopicFilter) {
        let mut way: Vec<(u32, &str)> = Vec::new();
        let mut at = self.root;
        let mut ends_in_hash = false;
        for level in filter.levels() {
            if level == "#" {
                ends_in_hash = true;
                break;
            }
            way.push((at, level));
            let Some(child) = self.child(at, level) else { return };
            at = child;
        }
        let node = self.node_mut(at);
        if ends_in_hash {
            node.hash = None;
        } else {
            node.here = None;
        }
        while let Some((parent, level)) = way.pop() {
            if !self.nodes.get(at).is_some_and(Node::is_bare) {
                return;
            }
            self.nodes.remove(at);
            self.cut(parent, level);
            at = parent;
        }
    }

    fn cut(&mut self, parent: u32, level: &str) {
        if level == "+" {
            self.node_mut(parent).plus = None;
            return;
        }
        self.node_mut(parent).edges -= 1;
        let Some(known) = self.levels.get_mut(level) else { return };
        self.edges.remove(&(parent, known.id));
        known.edges -= 1;
        if known.edges == 0 {
            self.levels.remove(level);
        }
    }
}

impl<K: Copy + Ord, V> Keys<K, V> {
    fn is_empty(&self) -> bool {
        match self {
            Self::Few(list) => list.is_empty(),
            Self::Many(tree) => tree.is_empty(),
        }
    }

    fn get(&self, key: K) -> Option<&V> {
        match self {
            Self::Few(list) => {
                let at = list.binary_search_by_key(&key, |(key, _)| *key).ok()?;
                Some(&list[at].1)
            }
            Self::Many(tree) => tree.get(&key),
        }
    }

    fn insert(&mut self, key: K, value: V) -> Option<V> {
        let list = match self {
            Self::Few(list) => list,
            Self::Many(tree) => return tree.insert(key, value),
        };
        match list.binary_search_by_key(&key, |(key, _)| *key) {
            Ok(at) => return Some(core::mem::replace(&mut list[at].1, value)),
            Err(at) => {
                // Allocate room for exactly one entry, because most topic filters have only one
                // subscriber. By default, `Vec` would allocate room for four entries, which would
                // double the index's memory use per filter.
                if list.is_empty() {
                    list.reserve_exact(1);
                }
                list.insert(at, (key, value));
            }
        }
        if list.len() > FEW {
            *self = Self::Many(core::mem::take(list).into_iter().collect());
        }
        None
    }

    fn remove(&mut self, key: K) -> Option<V> {
        match self {
            Self::Few(list) => {
                let at = list.binary_search_by_key(&key, |(key, _)| *key).ok()?;
                Some(list.remove(at).1)
            }
            Self::Many(tree) => tree.remove(&key),
        }
    }

    fn iter(&self) -> impl Iterator<Item = (K, &V)> {
        let (few, many) = match self {
            Self::Few(list) => (Some(list), None),
            Self::Many(tree) => (None, Some(tree)),
        };
        let few = few.into_iter().flatten().map(|(key, value)| (*key, value));
        few.chain(many.into_iter().flatten().map(|(key, value)| (*key, value)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn filter(text: &str) -> TopicFilter {
        text.parse().unwrap()
    }

    fn keys<V>(index: &TopicIndex<u8, V>, name: &str) -> Vec<u8> {
        let found = index.lookup(&name.parse().unwrap(), LOOKUP_BUDGET);
        assert!(found.complete);
        found.matches.into_iter().map(|(key, _)| key).collect()
    }

    /// Returns the size of each internal collection of the index. After every filter has been
    /// removed, only the trie's root should remain.
    fn remains(index: &TopicIndex<u8, u32>) -> (usize, usize, usize, usize, usize) {
        let TopicIndex { filters, slots, nodes, edges, levels, .. } = index;
        (filters.len(), slots.len(), nodes.len(), edges.len(), levels.len())
    }

    #[test]
    fn the_golden_example_of_routes() {
        let mut index = TopicIndex::new();
        for (text, node) in
            [("t/+/x", 1), ("t/+/y", 1), ("t/#", 2), ("t/+/x", 3), ("t/a", 3), ("t/a", 3)]
        {
            index.insert(&filter(text), node, ());
        }
        assert_eq!(keys(&index, "t/a"), [2, 3]);
        assert_eq!(keys(&index, "t/b/x"), [1, 2, 3]);
        assert_eq!(keys(&index, "t/b/y"), [1, 2]);
        assert_eq!(keys(&index, "t"), [2]);
        assert_eq!(keys(&index, "u"), [0_u8; 0]);
        let listed: Vec<String> = index
            .iter()
            .map(|(filter, keys)| {
                let nodes: Vec<_> = keys.map(|(key, ())| format!("node{key}")).collect();
                format!("{filter} -> {}", nodes.join(", "))
            })
            .collect();
        assert_eq!(
            listed,
            ["t/# -> node2", "t/+/x -> node1, node3", "t/+/y -> node1", "t/a -> node3"]
        );
        assert_eq!((index.len(), index.filters()), (5, 4));
    }

    #[test]
    fn a_budget_ends_a_lookup() {
        let mut index = TopicIndex::new();
        // Insert every 12-level topic filter that is made up of `a` and `+` and has at most 8
        // wildcards.
        for bits in 0..1_u32 << 12 {
            let level = |at: u32| if bits >> at & 1 == 0 { "a" } else { "+" };
            let levels: Vec<&str> = (0..12).map(level).collect();
            if bits.count_ones() <= 8 {
                index.insert(&filter(&levels.join("/")), 1_u8, bits);
            }
        }
        let name: TopicName = ["a"; 12].join("/").parse().unwrap();
        let all = index.lookup(&name, usize::MAX);
        assert_eq!((all.matches.len(), all.complete), (3_797, true));
        let some = index.lookup(&name, 1_000);
        assert_eq!((some.visited, some.complete), (1_000, false));
        assert!(some.matches.iter().any(|(_, bits)| **bits == 0), "the exact one is there");
    }

    #[test]
    #[ignore = "known fault: thousands of overlapping filters can hide a message from another"]
    fn known_fault_a_lookup_finds_every_filter() {
        let mut index = TopicIndex::new();
        for bits in (0..1_u32 << 13).filter(|bits| bits.count_ones() <= 8) {
            let level = |at: u32| if bits >> at & 1 == 0 { "a" } else { "+" };
            index.insert(&filter(&(0..13).map(level).collect::<Vec<_>>().join("/")), 1_u8, bits);
        }
        let name: TopicName = ["a"; 13].join("/").parse().unwrap();
        assert_eq!(index.lookup(&name, LOOKUP_BUDGET).matches.len(), index.len());
    }

    #[test]
    fn many_keys_of_one_filter() {
        let mut index = TopicIndex::new();
        for key in (0..=u8::MAX).rev() {
            assert_eq!(index.insert(&filter("a/+"), key, u32::from(key)), None);
            assert_eq!(index.insert(&filter("a/+"), key, 1), Some(u32::from(key)));
        }
        assert_eq!(keys(&index, "a/b"), (0..=u8::MAX).collect::<Vec<_>>());
        assert_eq!(index.get(&filter("a/+"), 200), Some(&1));
        for key in 0..=u8::MAX {
            assert_eq!(index.remove(&filter("a/+"), key), Some(1));
        }
        assert_eq!(remains(&index), (0, 0, 1, 0, 0));
    }

    fn some_filter() -> impl Strategy<Value = TopicFilter> {
        let level = prop_oneof![Just("a"), Just("b"), Just(""), Just("$x"), Just("+")];
        (proptest::collection::vec(level, 0..4), any::<bool>()).prop_filter_map(
            "empty",
            |(mut levels, hash)| {
                if hash {
                    levels.push("#");
                }
                levels.join("/").parse().ok()
            },
        )
    }

    proptest! {
        #[test]
        fn agrees_with_the_naive_matcher(
            changes in proptest::collection::vec((some_filter(), 0..4_u8, any::<bool>()), 0..60),
            names in proptest::collection::vec("(a|b|\\$x|c)?(/(a|b|\\$x|)){0,3}", 1..20),
        ) {
            let mut index = TopicIndex::new();
            let mut naive: BTreeMap<(TopicFilter, u8), u32> = BTreeMap::new();
            for (value, (filter, key, put)) in (0..).zip(changes) {
                if put {
                    let before = naive.insert((filter.clone(), key), value);
                    prop_assert_eq!(index.insert(&filter, key, value), before);
                } else {
                    let before = naive.remove(&(filter.clone(), key));
                    prop_assert_eq!(index.remove(&filter, key), before);
                }
                prop_assert_eq!(index.len(), naive.len());
            }
            // Inserting the same entries in reverse order must not change the lookup results.
            let mut again = TopicIndex::new();
            for ((filter, key), value) in naive.iter().rev() {
                again.insert(filter, *key, *value);
            }
            for name in names.iter().filter_map(|name| TopicName::parse(name).ok()) {
                let found = index.lookup(&name, LOOKUP_BUDGET);
                prop_assert_eq!(&found, &again.lookup(&name, LOOKUP_BUDGET));
                let found: Vec<(u8, u32)> = found.matches.iter().map(|(k, v)| (*k, **v)).collect();
                prop_assert!(found.is_sorted_by_key(|(key, _)| *key));
                let wanted: BTreeSet<(u8, u32)> = naive
                    .iter()
                    .filter(|((filter, _), _)| filter.matches(&name))
                    .map(|((_, key), value)| (*key, *value))
                    .collect();
                prop_assert_eq!(found.len(), wanted.len(), "each match once");
                prop_assert_eq!(found.into_iter().collect::<BTreeSet<_>>(), wanted);
            }
            for (filter, key) in naive.keys() {
                index.remove(filter, *key);
            }
            prop_assert_eq!(remains(&index), (0, 0, 1, 0, 0));
        }
    }
}
