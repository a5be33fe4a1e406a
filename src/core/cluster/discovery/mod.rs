//! Processes the peer addresses that a node discovers through DNS, multicast, etcd or Kubernetes.
//!
//! A discovered address is only a hint. The node at a discovered address must first prove that it
//! knows the cluster cookie. That node then sends its status. A member is never removed from the
//! cluster because of a discovery result.
//!
//! [`crate::bootstrap`] forms one cluster out of the nodes that have discovered each other. If two
//! groups of nodes do not discover each other in time, each group might create its own cluster.
//! [`decide_merge`] decides what happens when two separately created clusters discover each other.
//!
//! * [`beacon`]: the datagram used for multicast discovery.

pub mod beacon;

use std::collections::BTreeMap;

use clock::{Duration, Instant};
use minicbor::{Decode, Encode};

use crate::identity::PeerAddress;

/// Maximum number of addresses in the result of one discovery lookup. A node opens a connection to
/// every address that it discovers.
pub const ADDRESSES_MAX: usize = 64;
/// A discovered address expires if it is not announced again within this time.
const FORGET_AFTER: Duration = Duration::from_secs(10);

/// The result of one lookup of peer addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lookup {
    /// The addresses at which nodes might be listening, in no particular order.
    pub addresses: Vec<PeerAddress>,
    /// An operator-facing explanation of why this node must not create a new cluster right now.
    pub blocker: Option<String>,
}

/// The latest results of a node's discovery lookups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LookupResults {
    /// The result of the last successful discovery lookup, or `None` if no lookup has succeeded
    /// yet.
    last: Option<Lookup>,
    error: Option<String>,
}

impl LookupResults {
    /// Records the result of a discovery lookup, or the reason why the lookup failed. When a lookup
    /// fails, the addresses from the last successful lookup are kept. A result with more than
    /// [`ADDRESSES_MAX`] addresses is treated as a failed lookup.
    pub fn handle_lookup(&mut self, response: Result<Lookup, String>) {
        let response = response.and_then(|mut lookup| {
            lookup.addresses.sort();
            lookup.addresses.dedup();
            match lookup.addresses.len() {
                0..=ADDRESSES_MAX => Ok(lookup),
                count => Err(format!(
                    "the answer has {count} addresses, and at most {ADDRESSES_MAX} are taken: ask \
                     for the nodes of Tern alone"
                )),
            }
        });
        match response {
            Ok(lookup) => (self.last, self.error) = (Some(lookup), None),
            Err(error) => self.error = Some(error),
        }
    }

    /// Returns the addresses from the last successful discovery lookup, sorted and deduplicated.
    pub fn addresses(&self) -> &[PeerAddress] {
        self.last.as_ref().map_or(&[], |lookup| &lookup.addresses)
    }

    /// Returns the error from the most recent discovery lookup, or `None` if that lookup succeeded.
    pub fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    /// Returns the reason why this node must not create a new cluster right now, or `None` if it is
    /// allowed to. Before the first discovery result, and while lookups are failing, the node
    /// cannot tell whether a cluster already exists.
    pub fn blocker(&self) -> Option<&str> {
        match (&self.error, &self.last) {
            (Some(error), _) => Some(error),
            (None, None) => Some("discovery has not answered yet"),
            (None, Some(lookup)) => lookup.blocker.as_deref(),
        }
    }
}

/// The addresses that nodes have announced recently, at most [`ADDRESSES_MAX`].
#[derive(Clone, Debug, Default)]
pub struct AnnouncedAddresses(BTreeMap<PeerAddress, Instant>);

impl AnnouncedAddresses {
    /// Records an address. If the list is full, the least recently announced address is evicted.
    pub fn note(&mut self, now: Instant, address: PeerAddress) {
        self.0.insert(address, now);
        if self.0.len() > ADDRESSES_MAX {
            let oldest = self.0.iter().min_by_key(|(_, at)| **at).map(|(one, _)| one.clone());
            self.0.retain(|address, _| Some(address) != oldest.as_ref());
        }
    }

    /// Returns the addresses that were announced in the last ten seconds.
    pub fn addresses(&mut self, now: Instant) -> Vec<PeerAddress> {
        self.0.retain(|_, at| now.since(*at) < FORGET_AFTER);
        self.0.keys().cloned().collect()
    }
}

/// The status that a node reports to the peers that it has discovered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum DiscoveryState {
    /// The node does not belong to a cluster, or has not loaded its cluster's replicated state yet.
    #[n(0)]
    Seeking,
    /// The node belongs to a cluster that has never stored any user data.
    #[n(1)]
    Empty,
    /// The node belongs to a cluster that stores user data.
    #[n(2)]
    InUse,
    /// The node has left a cluster and does not take part in discovery.
    #[n(3)]
    Apart,
}

/// Summary of a cluster, as reported by one of its members during discovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterSummary {
    /// Identifier of the cluster.
    pub cluster_id: [u8; 16],
    /// Number of members.
    pub members: u32,
    /// Whether the cluster stores any data.
    pub discovery_state: DiscoveryState,
}

/// The action that a member takes when it discovers a different cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MergeDecision {
    /// Do nothing. If a merge is needed, the other cluster will dissolve, and its nodes will join
    /// this node's cluster.
    Stay,
    /// Dissolve this node's cluster, so that its nodes can join the discovered cluster.
    Dissolve,
    /// Both clusters contain user data, and a merge would discard one cluster's data. An operator
    /// must decide which cluster to keep.
    Alert,
}

/// Decides how this node's cluster (`ours`) reacts to discovering another cluster (`theirs`). To
/// merge two clusters, one cluster shuts down, and its nodes join the other cluster. At most one of
/// the two clusters shuts down. A cluster that stores user data is never dissolved in favour of
/// another cluster. When two clusters without user data merge, the cluster with fewer members shuts
/// down. If neither cluster stores user data and both have the same size, the cluster with the
/// higher ID shuts down.
pub fn decide_merge(ours: &ClusterSummary, theirs: &ClusterSummary) -> MergeDecision {
    let rank = |one: &ClusterSummary| (one.members, core::cmp::Reverse(one.cluster_id));
    match (ours.discovery_state, theirs.discovery_state) {
        _ if ours.cluster_id == theirs.cluster_id => MergeDecision::Stay,
        (DiscoveryState::InUse, DiscoveryState::InUse) => MergeDecision::Alert,
        (DiscoveryState::Empty, DiscoveryState::InUse) => MergeDecision::Dissolve,
        (DiscoveryState::Empty, DiscoveryState::Empty) if rank(ours) < rank(theirs) => {
            MergeDecision::Dissolve
        }
        _ => MergeDecision::Stay,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lookup(hosts: impl Iterator<Item = usize>) -> Result<Lookup, String> {
        let addresses = hosts.map(|host| format!("n{host}").parse().unwrap()).collect();
        Ok(Lookup { addresses, blocker: None })
    }

    #[test]
    fn an_error_or_a_huge_lookup_keeps_the_addresses_and_stops_a_bootstrap() {
        let mut responses = LookupResults::default();
        assert!(responses.blocker().is_some());
        responses.handle_lookup(lookup([2, 1, 2].into_iter()));
        assert_eq!((responses.addresses().len(), responses.blocker()), (2, None));
        for bad in [Err("no answer".to_owned()), lookup(0..=ADDRESSES_MAX)] {
            responses.handle_lookup(bad);
            assert_eq!(responses.addresses().len(), 2);
            assert!(responses.error().is_some() && responses.blocker().is_some());
        }
        responses.handle_lookup(lookup(0..0));
        assert_eq!((responses.addresses().len(), responses.error()), (0, None));
    }

    #[test]
    fn of_two_clusters_only_an_empty_one_dissolves_and_never_both() {
        let mut parties = Vec::new();
        for discovery_state in [
            DiscoveryState::Seeking,
            DiscoveryState::Empty,
            DiscoveryState::InUse,
            DiscoveryState::Apart,
        ] {
            for (id, members) in [(1, 1), (1, 3), (2, 1), (2, 3)] {
                parties.push(ClusterSummary { cluster_id: [id; 16], members, discovery_state });
            }
        }
        for (a, b) in parties.iter().flat_map(|a| parties.iter().map(move |b| (a, b))) {
            let goes = [decide_merge(a, b), decide_merge(b, a)]
                .map(|meeting| meeting == MergeDecision::Dissolve);
            let are_members = [a, b].iter().all(|one| {
                matches!(one.discovery_state, DiscoveryState::Empty | DiscoveryState::InUse)
            });
            let one_is_empty = a.discovery_state == DiscoveryState::Empty
                || b.discovery_state == DiscoveryState::Empty;
            let must_merge = a.cluster_id != b.cluster_id && are_members && one_is_empty;
            assert_eq!(goes.iter().filter(|goes| **goes).count(), usize::from(must_merge));
            assert!(!goes[0] || a.discovery_state == DiscoveryState::Empty, "{a:?} {b:?}");
        }
    }

    #[test]
    fn addresses_are_bounded_and_forgotten() {
        let mut announced = AnnouncedAddresses::default();
        for host in 0..100 {
            announced.note(Instant::from_millis(host), format!("n{host}").parse().unwrap());
        }
        assert_eq!(announced.addresses(Instant::from_millis(100)).len(), ADDRESSES_MAX);
        assert_eq!(announced.addresses(Instant::from_millis(10_098)), ["n99".parse().unwrap()]);
    }
}
