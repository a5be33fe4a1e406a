//! The notes that a node and its source of addresses exchange.
//!
//! The source is a task outside this crate that asks DNS, etcd or Kubernetes, or listens to a
//! multicast group. The source posts its answers, and reads what it must announce about the node.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cluster::discovery::beacon::BeaconKey;
use cluster::discovery::{Answers, Finding, Posture};
use cluster::identity::NodeKey;
use node::api::wire::{DiscoveryAttempt, DiscoveryInfo};

/// What a source of addresses must know about its node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// The key that identifies the node.
    pub key: NodeKey,
    /// Name of the node, in the form `tern@host`.
    pub name: String,
    /// Address at which other nodes reach the node.
    pub address: String,
    /// Whether the node seeks a cluster, has one, or has left one.
    pub posture: Posture,
    /// Whether the node's cluster has data or a second member. Such a cluster must not be founded
    /// again while its members are away.
    pub is_lasting: bool,
    /// The key that authenticates multicast datagrams.
    pub beacon_key: BeaconKey,
}

/// The subjects of the advice for an operator. Each subject has one text at most.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Subject {
    Waiting,
    Balanced,
    TwoClusters,
}

#[derive(Debug, Default)]
struct Notes {
    kind: Option<&'static str>,
    source: String,
    answers: Answers,
    ignored: u64,
    notice: Option<Notice>,
    attempts: Vec<DiscoveryAttempt>,
    advice: [Option<String>; 3],
}

/// The notes about the discovery of one process. All clones share the same notes. The default
/// value is for a node without discovery.
#[derive(Clone, Debug, Default)]
pub struct Board(Arc<Mutex<Notes>>);

impl Board {
    /// Creates empty notes.
    ///
    /// * `kind`: the value of the setting `cluster.discovery`.
    /// * `source`: what the node asks for addresses, as text for operators.
    pub fn new(kind: &'static str, source: String) -> Self {
        Self(Arc::new(Mutex::new(Notes { kind: Some(kind), source, ..Notes::default() })))
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records an answer of the source, or the reason why there was none. Logs when answers begin
    /// to fail, and when they succeed again.
    pub fn post(&self, answer: Result<Finding, String>) {
        let mut notes = self.notes();
        let had_failed = notes.answers.error().is_some();
        notes.answers.handle_answer(answer);
        match (notes.answers.error(), had_failed) {
            (Some(reason), false) => tracing::warn!(reason, "discovery fails"),
            (None, true) => tracing::info!("discovery works again"),
            (Some(_), true) | (None, false) => {}
        }
    }

    /// Counts a multicast datagram that came from no node of this cluster.
    pub fn count_ignored(&self) {
        self.notes().ignored += 1;
    }

    /// Returns what the source must announce; `None` before the node listens for other nodes.
    pub fn notice(&self) -> Option<Notice> {
        self.notes().notice.clone()
    }

    /// Describes discovery with the last attempts to connect.
    pub fn info(&self) -> DiscoveryInfo {
        let notes = self.notes();
        DiscoveryInfo {
            kind: notes.kind.unwrap_or("off").to_owned(),
            source: notes.source.clone(),
            enabled: notes.kind.is_some(),
            error: notes.answers.error().map(str::to_owned),
            attempts: notes.attempts.clone(),
            live_nodes: Vec::new(),
            ignored: notes.ignored,
            advice: notes.advice.iter().flatten().cloned().collect(),
        }
    }

    /// Returns why discovery has not brought this node into a cluster yet, if it knows a reason.
    pub fn why_waiting(&self) -> Option<String> {
        self.notes().advice[Subject::Waiting as usize].clone()
    }

    /// Returns the warning about a second cluster with data, if discovery finds one.
    pub(crate) fn rival(&self) -> Option<String> {
        self.notes().advice[Subject::TwoClusters as usize].clone()
    }

    pub(crate) fn kind(&self) -> Option<&'static str> {
        self.notes().kind
    }

    pub(crate) fn answers(&self) -> Answers {
        self.notes().answers.clone()
    }

    /// Returns the addresses of the last usable answer, in the form `host:port`.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.notes().answers.addresses().iter().map(ToString::to_string).collect()
    }

    pub(crate) fn announce(&self, notice: Notice) {
        self.notes().notice = Some(notice);
    }

    pub(crate) fn report(&self, attempts: Vec<DiscoveryAttempt>) {
        self.notes().attempts = attempts;
    }

    /// Replaces the advice about a subject, and returns whether the advice has changed.
    pub(crate) fn advise(&self, subject: Subject, text: Option<String>) -> bool {
        let advice = &mut self.notes().advice[subject as usize];
        core::mem::replace(advice, text) != *advice
    }
}
