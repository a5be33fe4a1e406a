//! State shared between a node and the discovery task that finds the addresses of other nodes.
//!
//! The discovery task is implemented outside this crate. It finds peers through DNS, etcd,
//! Kubernetes or multicast. The discovery task writes its lookup results to the shared state. The
//! shared state also holds this node's name, address and status, which the discovery task announces
//! to other nodes.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cluster::discovery::beacon::BeaconKey;
use cluster::discovery::{DiscoveryState, Lookup, LookupResults};
use cluster::identity::NodeKey;
use reports::{DiscoveryAttempt, DiscoveryInfo};

/// The details about this node that the discovery task needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Announcement {
    /// The key that identifies the node.
    pub key: NodeKey,
    /// The node's name, in the form `tern@host`.
    pub name: String,
    /// Address at which other nodes reach the node.
    pub address: String,
    /// Whether the node is looking for a cluster, belongs to a cluster, or has left its cluster.
    pub discovery_state: DiscoveryState,
    /// True if this node's cluster stores data or has more than one member. New nodes must not
    /// create a second cluster just because they cannot reach the members of a cluster that is in
    /// use.
    pub is_lasting: bool,
    /// True while the node only asks for admission, and cannot bootstrap a cluster.
    pub is_joining: bool,
    /// The key that authenticates multicast datagrams.
    pub beacon_key: BeaconKey,
}

/// The kinds of discovery problem that are reported to the operator. At most one message is stored
/// for each kind of problem.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Problem {
    Waiting,
    Balanced,
    TwoClusters,
}

#[derive(Debug, Default)]
struct Shared {
    kind: Option<&'static str>,
    source: String,
    lookups: LookupResults,
    ignored: u64,
    announcement: Option<Announcement>,
    attempts: Vec<DiscoveryAttempt>,
    advice: [Option<String>; 3],
}

/// A handle to the node discovery state of this process. All clones of the handle share the same
/// state. The default value represents a node that has discovery turned off.
#[derive(Clone, Debug, Default)]
pub struct DiscoveryHandle(Arc<Mutex<Shared>>);

impl DiscoveryHandle {
    /// Creates an empty discovery state.
    ///
    /// * `kind`: the value of the setting `cluster.discovery`.
    /// * `source`: a human-readable description of where the node looks up the addresses of other
    ///   nodes.
    pub fn new(kind: &'static str, source: String) -> Self {
        Self(Arc::new(Mutex::new(Shared { kind: Some(kind), source, ..Shared::default() })))
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the result of an address lookup, or the reason why the lookup failed. Logs a message
    /// when lookups start to fail, and another when they succeed again.
    pub fn record_lookup(&self, response: Result<Lookup, String>) {
        let mut shared = self.shared();
        let had_failed = shared.lookups.error().is_some();
        shared.lookups.handle_lookup(response);
        match (shared.lookups.error(), had_failed) {
            (Some(reason), false) => tracing::warn!(reason, "discovery fails"),
            (None, true) => tracing::info!("discovery works again"),
            (Some(_), true) | (None, false) => {}
        }
    }

    /// Counts a multicast datagram that did not come from a node of this cluster.
    pub fn count_ignored(&self) {
        self.shared().ignored += 1;
    }

    /// Returns the node details that the discovery task must announce, or `None` if the node is not
    /// listening for peers yet.
    pub fn announcement(&self) -> Option<Announcement> {
        self.shared().announcement.clone()
    }

    /// Returns a report on the state of node discovery, including the latest connection attempts.
    pub fn info(&self) -> DiscoveryInfo {
        let shared = self.shared();
        DiscoveryInfo {
            kind: shared.kind.unwrap_or("off").to_owned(),
            source: shared.source.clone(),
            enabled: shared.kind.is_some(),
            error: shared.lookups.error().map(str::to_owned),
            attempts: shared.attempts.clone(),
            live_nodes: Vec::new(),
            ignored: shared.ignored,
            advice: shared.advice.iter().flatten().cloned().collect(),
        }
    }

    /// Returns the reason why discovery has not yet found a cluster for this node, if the reason is
    /// known.
    pub fn why_waiting(&self) -> Option<String> {
        self.shared().advice[Problem::Waiting as usize].clone()
    }

    /// Returns a warning message if discovery has found a second cluster that contains data.
    pub(crate) fn second_cluster(&self) -> Option<String> {
        self.shared().advice[Problem::TwoClusters as usize].clone()
    }

    pub(crate) fn kind(&self) -> Option<&'static str> {
        self.shared().kind
    }

    pub(crate) fn lookups(&self) -> LookupResults {
        self.shared().lookups.clone()
    }

    /// Returns the addresses from the last usable discovery lookup, in the form `host:port`.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.shared().lookups.addresses().iter().map(ToString::to_string).collect()
    }

    pub(crate) fn announce(&self, announcement: Announcement) {
        self.shared().announcement = Some(announcement);
    }

    pub(crate) fn report(&self, attempts: Vec<DiscoveryAttempt>) {
        self.shared().attempts = attempts;
    }

    /// Sets or clears the advice shown to the operator for one kind of problem. Returns `true` if
    /// `text` differs from the previously stored message.
    pub(crate) fn advise(&self, problem: Problem, text: Option<String>) -> bool {
        let advice = &mut self.shared().advice[problem as usize];
        core::mem::replace(advice, text) != *advice
    }
}
