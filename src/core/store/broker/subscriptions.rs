//! Finds the persistent sessions that subscribe to a topic, using a trie whose edges are the levels
//! of topic filters. The trie's maps use structural sharing, so cloning the state is cheap. The
//! trie is derived from the subscriptions in the replicated sessions. Each cluster member builds
//! its own trie, so the trie's internal IDs can differ between members. These IDs do not affect the
//! result of a search.

use core::iter::successors;
use std::collections::{BTreeMap, BTreeSet};

use imbl::OrdMap;
use mqtt::{LOOKUP_BUDGET, TopicFilter, TopicName};

use crate::legacy::OldRule;
use crate::{MqttSubscription, State};

/// The sessions that subscribe to a topic, with the combined options of their subscriptions. The
/// map key is the client identifier.
pub(crate) type Matching = BTreeMap<String, Interest>;

/// The identifier of a trie node. The trie's root node has the identifier 0.
type Node = u64;

/// One subscription, as the trie stores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SubscriptionOptions {
    /// QoS, 0..=2.
    pub(crate) qos: u8,
    /// If `true`, the client does not receive its own messages through this subscription.
    pub(crate) no_local: bool,
    /// Whether delivered messages keep the retain flag that their publisher set.
    retain_as_published: bool,
    /// The MQTT 5 subscription identifier, which is sent with each matching message.
    identifier: Option<u32>,
}

/// The merged subscription options for one session and one topic. Several of the session's
/// subscriptions can match the same topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Interest {
    /// The highest QoS of the matching subscriptions, 0..=2.
    pub(crate) qos: u8,
    /// Whether at least one matching subscription has the Retain As Published option.
    pub(crate) retain_as_published: bool,
    /// Identifiers of the matching subscriptions, in ascending order.
    pub(crate) identifiers: BTreeSet<u32>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Subscriptions {
    children: OrdMap<(Node, String), Node>,
    /// For each node of the trie, holds the parent, the topic filter segment and a reference count.
    /// The reference count is the trie node's number of children plus its number of subscribers.
    nodes: OrdMap<Node, (Node, String, u32)>,
    /// The subscriptions that take each event as it comes.
    subscribers: OrdMap<(Node, String), SubscriptionOptions>,
    /// Those that are cursors into [lists of events](super::event_lists).
    behind: OrdMap<(Node, String), SubscriptionOptions>,
    last: Node,
}

impl State {
    /// Returns the persistent sessions that subscribe to `topic`. Each session occurs only once in
    /// the result. The search visits at most
    /// [`LOOKUP_BUDGET`] trie nodes.
    ///
    /// * `publisher`: the client that published the message. The publisher's own subscriptions with
    ///   `no_local` are ignored.
    pub(crate) fn sessions_wanting(&self, topic: &TopicName, publisher: &str) -> Matching {
        self.index.subscriptions.matching(topic, publisher, self.lookup_budget())
    }

    /// Like [`Self::sessions_wanting`], but gives only the filters of those that are behind.
    pub(crate) fn sessions_wanting_event(&self, topic: &TopicName) -> (Matching, BTreeSet<String>) {
        let (trie, mut found, mut filters) =
            (&self.index.subscriptions, Matching::new(), BTreeSet::new());
        for node in trie.matching_nodes(topic, self.lookup_budget()) {
            collect(at_node(&trie.subscribers, node), "", &mut found);
            filters.extend(at_node(&trie.behind, node).next().map(|_| trie.filter_of(node)));
        }
        (found, filters)
    }

    const fn lookup_budget(&self) -> usize {
        if self.is_under(OldRule::UnboundedLookup) { usize::MAX } else { LOOKUP_BUDGET }
    }
}

fn at_node(
    subscribers: &OrdMap<(Node, String), SubscriptionOptions>,
    node: Node,
) -> impl Iterator<Item = (&String, &SubscriptionOptions)> {
    let from_first = subscribers.range((node, String::new())..);
    from_first.map_while(move |((of, client), wanted)| (*of == node).then_some((client, wanted)))
}

fn collect<'a>(
    subscribers: impl Iterator<Item = (&'a String, &'a SubscriptionOptions)>,
    publisher: &str,
    found: &mut Matching,
) {
    for (client, wanted) in subscribers {
        if wanted.no_local && client == publisher {
            continue;
        }
        let interest = found.entry(client.clone()).or_default();
        interest.qos = interest.qos.max(wanted.qos);
        interest.retain_as_published |= wanted.retain_as_published;
        interest.identifiers.extend(wanted.identifier);
    }
}

impl Subscriptions {
    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn len(&self) -> usize {
        self.subscribers.len() + self.behind.len()
    }

    /// Adds or replaces the subscription of `client_id`.
    pub(crate) fn add(&mut self, client_id: &str, filter: &TopicFilter, wanted: &MqttSubscription) {
        let mut node = 0;
        for level in filter.levels() {
            let key = (node, level.to_owned());
            node = match self.children.get(&key) {
                Some(child) => *child,
                None => {
                    self.last += 1;
                    self.add_ref(node);
                    self.nodes.insert(self.last, (node, level.to_owned(), 0));
                    self.children.insert(key, self.last);
                    self.last
                }
            };
        }
        let MqttSubscription { qos, no_local, retain_as_published, identifier, .. } = *wanted;
        let wanted = SubscriptionOptions { qos, no_local, retain_as_published, identifier };
        let key = (node, client_id.to_owned());
        if let Some(old) = self.behind.get_mut(&key) {
            *old = wanted;
        } else if self.subscribers.insert(key, wanted).is_none() {
            self.add_ref(node);
        }
    }

    /// Removes the subscription of `client_id`, if there is one.
    pub(crate) fn remove(&mut self, client_id: &str, filter: &TopicFilter) {
        let Some(node) = self.node_of(filter.as_str()) else { return };
        let key = (node, client_id.to_owned());
        if self.subscribers.remove(&key).or_else(|| self.behind.remove(&key)).is_some() {
            self.release(node);
        }
    }

    /// Sets whether the subscription of `client_id` is behind, if there is one.
    pub(crate) fn set_behind(&mut self, client_id: &str, filter: &str, is_behind: bool) {
        let Some(node) = self.node_of(filter) else { return };
        let (from, to) = match is_behind {
            true => (&mut self.subscribers, &mut self.behind),
            false => (&mut self.behind, &mut self.subscribers),
        };
        to.extend(from.remove_with_key(&(node, client_id.to_owned())));
    }

    /// Returns the session and the filter of each subscription that is behind.
    pub(crate) fn behind(&self) -> BTreeSet<(&String, String)> {
        self.behind.keys().map(|(node, client_id)| (client_id, self.filter_of(*node))).collect()
    }

    /// Returns the filters by which a session wants `topic` queued, and which are not behind.
    pub(crate) fn current_filters(&self, client_id: &str, topic: &TopicName) -> Vec<String> {
        let is_queued = |node: &Node| {
            self.subscribers.get(&(*node, client_id.to_owned())).is_some_and(|it| it.qos > 0)
        };
        let nodes = self.matching_nodes(topic, LOOKUP_BUDGET).into_iter();
        nodes.filter(is_queued).map(|node| self.filter_of(node)).collect()
    }

    fn node_of(&self, filter: &str) -> Option<Node> {
        let child = |node, level: &str| self.children.get(&(node, level.to_owned())).copied();
        filter.split('/').try_fold(0, child)
    }

    fn filter_of(&self, node: Node) -> String {
        let upwards = successors(self.nodes.get(&node), |(parent, ..)| self.nodes.get(parent));
        let mut levels: Vec<&str> = upwards.map(|(_, level, _)| level.as_str()).collect();
        levels.reverse();
        levels.join("/")
    }

    fn add_ref(&mut self, node: Node) {
        if let Some((_, _, holders)) = self.nodes.get_mut(&node) {
            *holders += 1;
        }
    }

    fn release(&mut self, mut node: Node) {
        while let Some((parent, level, holders)) = self.nodes.get_mut(&node) {
            *holders -= 1;
            if *holders > 0 {
                return;
            }
            let key = (*parent, level.clone());
            self.nodes.remove(&node);
            self.children.remove(&key);
            node = key.0;
        }
    }

    /// Finds the subscriptions that match `topic`, within the `budget` of [`Self::matching_nodes`].
    pub(crate) fn matching(&self, topic: &TopicName, publisher: &str, budget: usize) -> Matching {
        let mut found = Matching::new();
        for node in self.matching_nodes(topic, budget) {
            let all = at_node(&self.subscribers, node).chain(at_node(&self.behind, node));
            collect(all, publisher, &mut found);
        }
        found
    }

    /// Finds the filters that match `topic`.
    ///
    /// * `budget`: maximum number of trie nodes to visit. If the search reaches this limit, it
    ///   stops early and might miss some wildcard subscriptions. Even when the search stops early,
    ///   every cluster member must find the same subscriptions, or the replicas would diverge. All
    ///   members must therefore traverse the trie in the same order. The traversal order can change
    ///   only through a cluster-wide upgrade (a new feature level), so that all members switch
    ///   together.
    fn matching_nodes(&self, topic: &TopicName, budget: usize) -> Vec<Node> {
        let levels: Vec<&str> = topic.levels().collect();
        let mut found = Vec::new();
        let mut open = vec![(0, 0)];
        for _ in 0..budget {
            let Some((node, depth)) = open.pop() else { break };
            let hidden = depth == 0 && topic.is_system();
            let child = |level: &str| self.children.get(&(node, level.to_owned())).copied();
            found.extend(child("#").filter(|_| !hidden));
            let Some(level) = levels.get(depth) else {
                found.push(node);
                continue;
            };
            let one = child("+").filter(|_| !hidden);
            // The trie nodes to visit are kept on a stack (`open`), so the last one pushed is
            // visited next. Push the wildcard (`+`) child first and the literal child last. The
            // search then descends into the literal child before the wildcard child. Filters
            // without wildcards are therefore found first, before the search can hit its limit on
            // visited nodes.
            open.extend(one.into_iter().chain(child(level)).map(|next| (next, depth + 1)));
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn wish(filter: &str, qos: u8, no_local: bool) -> MqttSubscription {
        MqttSubscription {
            filter: filter.into(),
            qos,
            no_local,
            retain_as_published: false,
            retain_handling: 0,
            identifier: None,
        }
    }

    fn add(index: &mut Subscriptions, client: &str, filter: &str, qos: u8) {
        index.add(client, &filter.parse().unwrap(), &wish(filter, qos, false));
    }

    fn found(index: &Subscriptions, topic: &str) -> Vec<(String, u8)> {
        let found = index.matching(&topic.parse().unwrap(), "", LOOKUP_BUDGET);
        found.into_iter().map(|(client, interest)| (client, interest.qos)).collect()
    }

    #[test]
    fn the_highest_qos_counts_once_and_own_messages_may_be_left_out() {
        let mut index = Subscriptions::default();
        add(&mut index, "a", "x/+", 1);
        add(&mut index, "a", "x/#", 0);
        add(&mut index, "b", "#", 2);
        assert_eq!(found(&index, "x/y"), [("a".into(), 1), ("b".into(), 2)]);
        assert_eq!(found(&index, "x"), [("a".into(), 0), ("b".into(), 2)]);
        assert_eq!(found(&index, "$SYS/x"), []);
        let own = "own".parse().unwrap();
        index.add("c", &own, &wish("own", 1, true));
        let found_by =
            |publisher| index.matching(&"own".parse().unwrap(), publisher, LOOKUP_BUDGET);
        assert_eq!(found_by("c").get("c"), None);
        assert!(found_by("d").contains_key("c"));
    }

    #[test]
    fn a_budget_ends_a_search_at_the_same_place_on_every_member() {
        // Each topic filter in this test has sixteen levels. A filter starts with eleven levels
        // that are each `a` or `+`, and ends with five levels that are all `a`. The test generates
        // every such filter that has at most eight wildcards. Finding every filter would require
        // visiting 13,921 trie nodes, which exceeds the search limit.
        let filters = (0..1_u32 << 11).filter(|bits| bits.count_ones() <= 8).map(|bits| {
            let level = |at: u32| if bits >> at & 1 == 0 { "a" } else { "+" };
            (0..16).map(level).collect::<Vec<_>>().join("/")
        });
        let filters: Vec<String> = filters.collect();
        let (mut state, mut twin) = (State::new(), State::new());
        for (one, other) in filters.iter().zip(filters.iter().rev()) {
            add(&mut state.index.subscriptions, one, one, 1);
            add(&mut twin.index.subscriptions, other, other, 1);
        }
        let topic: TopicName = ["a"; 16].join("/").parse().unwrap();
        state.core.feature_level = OldRule::UnboundedLookup.last_level();
        assert_eq!(state.sessions_wanting(&topic, "").len(), 1_981, "no budget below the level");
        state.core.feature_level = crate::limits::FEATURE_LEVEL;
        twin.core.feature_level = crate::limits::FEATURE_LEVEL;
        let found = state.sessions_wanting(&topic, "");
        assert_eq!(found.len(), 1_426);
        assert!(found.contains_key(topic.as_str()), "the filter without a wildcard is found");
        assert_eq!(found, twin.sessions_wanting(&topic, ""));
    }

    #[test]
    fn what_is_removed_leaves_nothing_behind() {
        let mut index = Subscriptions::default();
        let filters = ["a/b/c", "a/b", "a/+/c", "#", "a/b/#", "/"];
        for (qos, filter) in filters.iter().enumerate() {
            add(&mut index, "one", filter, u8::try_from(qos % 3).unwrap());
            add(&mut index, "two", filter, 1);
        }
        for filter in filters {
            index.remove("one", &filter.parse().unwrap());
            index.remove("one", &filter.parse().unwrap());
            index.remove("two", &filter.parse().unwrap());
        }
        assert!(index.is_empty() && index.nodes.is_empty() && index.children.is_empty());
    }

    proptest! {
        #[test]
        fn the_trie_finds_what_each_filter_matches(
            filters in prop::collection::btree_set("(a|b|\\+)(/(a|b|\\+)){0,3}(/#)?", 0..12),
            gone in prop::collection::vec(any::<bool>(), 12),
            topic in "(a|b|c)(/(a|b|c)){0,3}",
        ) {
            let mut index = Subscriptions::default();
            for filter in &filters {
                add(&mut index, filter, filter, 1);
            }
            let mut left = Vec::new();
            for (filter, gone) in filters.iter().zip(gone) {
                let parsed: TopicFilter = filter.parse().unwrap();
                if gone {
                    index.remove(filter, &parsed);
                } else if parsed.matches(&topic.parse().unwrap()) {
                    left.push((filter.clone(), 1));
                }
            }
            prop_assert_eq!(found(&index, &topic), left);
        }
    }
}
