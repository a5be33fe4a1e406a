//! Decides what a node makes of the addresses that DNS, multicast, etcd or Kubernetes give it.
//!
//! An address from discovery is only a hint. The node that answers at the address must prove that
//! it knows the cookie, and then describes itself. No answer of discovery removes a member.
//!
//! [`crate::founding`] lets the nodes that have found each other become one cluster. Two groups
//! that did not find each other in time can each found a cluster. [`judge`] decides what happens
//! when two such clusters meet.
//!
//! * [`beacon`]: the datagram of discovery by multicast.

pub mod beacon;

use std::collections::BTreeMap;

use clock::{Duration, Instant};
use minicbor::{Decode, Encode};

use crate::identity::PeerAddress;

/// Maximum number of addresses in one answer. A node connects to each address.
pub const ADDRESSES_MAX: usize = 64;
/// A node forgets an address that was not announced for this long.
const FORGET_AFTER: Duration = Duration::from_secs(10);

/// One answer of discovery.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Finding {
    /// The addresses at which nodes may listen, in any order.
    pub addresses: Vec<PeerAddress>,
    /// The reason why this node must not found a cluster now, as text for an operator.
    pub obstacle: Option<String>,
}

/// What a node remembers of the answers of discovery.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answers {
    /// The last usable answer; `None` before the first one.
    last: Option<Finding>,
    error: Option<String>,
}

impl Answers {
    /// Records an answer, or the reason why there was none. After an error, the addresses of the
    /// last usable answer stay. An answer with more than [`ADDRESSES_MAX`] addresses is an error.
    pub fn handle_answer(&mut self, answer: Result<Finding, String>) {
        let answer = answer.and_then(|mut finding| {
            finding.addresses.sort();
            finding.addresses.dedup();
            match finding.addresses.len() {
                0..=ADDRESSES_MAX => Ok(finding),
                count => Err(format!(
                    "the answer has {count} addresses, and at most {ADDRESSES_MAX} are taken: ask \
                     for the nodes of Tern alone"
                )),
            }
        });
        match answer {
            Ok(finding) => (self.last, self.error) = (Some(finding), None),
            Err(error) => self.error = Some(error),
        }
    }

    /// The addresses of the last usable answer, sorted and without duplicates.
    pub fn addresses(&self) -> &[PeerAddress] {
        self.last.as_ref().map_or(&[], |finding| &finding.addresses)
    }

    /// The reason why the last attempt brought no usable answer; `None` if it brought one.
    pub fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    /// Returns why this node must not found a cluster now; `None` if it may. While discovery does
    /// not answer, the node cannot know whether a cluster exists.
    pub fn obstacle(&self) -> Option<&str> {
        match (&self.error, &self.last) {
            (Some(error), _) => Some(error),
            (None, None) => Some("discovery has not answered yet"),
            (None, Some(finding)) => finding.obstacle.as_deref(),
        }
    }
}

/// The addresses that nodes have announced recently, at most [`ADDRESSES_MAX`].
#[derive(Clone, Debug, Default)]
pub struct Heard(BTreeMap<PeerAddress, Instant>);

impl Heard {
    /// Records an address. A full list loses the address that was silent longest.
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

/// How a node that uses discovery describes itself to the nodes that it meets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Posture {
    /// The node has no cluster, or does not know the content of its cluster yet.
    #[n(0)]
    Seeking,
    /// Nothing was stored in the node's cluster since the founding.
    #[n(1)]
    Empty,
    /// The node's cluster has data of its users.
    #[n(2)]
    InUse,
    /// The node has left a cluster, and takes no part in discovery.
    #[n(3)]
    Apart,
}

/// A cluster, as one of its members describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Party {
    /// Identifier of the cluster.
    pub cluster_id: [u8; 16],
    /// Number of members.
    pub members: u32,
    /// Whether the cluster has data.
    pub posture: Posture,
}

/// What a member does when discovery leads it to another cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meeting {
    /// Nothing. The other cluster may come to this one.
    Stay,
    /// This cluster ends, and its members join the other one.
    Dissolve,
    /// Both clusters have data, so only an operator can choose between them.
    Alert,
}

/// Decides what the cluster `ours` does about the cluster `theirs`. At most one of two clusters
/// dissolves, and never one with data. Of two empty clusters, the one with more members stays, or
/// else the one with the smaller identifier.
pub fn judge(ours: &Party, theirs: &Party) -> Meeting {
    let rank = |one: &Party| (one.members, core::cmp::Reverse(one.cluster_id));
    match (ours.posture, theirs.posture) {
        _ if ours.cluster_id == theirs.cluster_id => Meeting::Stay,
        (Posture::InUse, Posture::InUse) => Meeting::Alert,
        (Posture::Empty, Posture::InUse) => Meeting::Dissolve,
        (Posture::Empty, Posture::Empty) if rank(ours) < rank(theirs) => Meeting::Dissolve,
        _ => Meeting::Stay,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(hosts: impl Iterator<Item = usize>) -> Result<Finding, String> {
        let addresses = hosts.map(|host| format!("n{host}").parse().unwrap()).collect();
        Ok(Finding { addresses, obstacle: None })
    }

    #[test]
    fn an_error_or_a_huge_answer_keeps_the_addresses_and_stops_a_founding() {
        let mut answers = Answers::default();
        assert!(answers.obstacle().is_some());
        answers.handle_answer(finding([2, 1, 2].into_iter()));
        assert_eq!((answers.addresses().len(), answers.obstacle()), (2, None));
        for bad in [Err("no answer".to_owned()), finding(0..=ADDRESSES_MAX)] {
            answers.handle_answer(bad);
            assert_eq!(answers.addresses().len(), 2);
            assert!(answers.error().is_some() && answers.obstacle().is_some());
        }
        answers.handle_answer(finding(0..0));
        assert_eq!((answers.addresses().len(), answers.error()), (0, None));
    }

    #[test]
    fn of_two_clusters_only_an_empty_one_dissolves_and_never_both() {
        let mut parties = Vec::new();
        for posture in [Posture::Seeking, Posture::Empty, Posture::InUse, Posture::Apart] {
            for (id, members) in [(1, 1), (1, 3), (2, 1), (2, 3)] {
                parties.push(Party { cluster_id: [id; 16], members, posture });
            }
        }
        for (a, b) in parties.iter().flat_map(|a| parties.iter().map(move |b| (a, b))) {
            let goes = [judge(a, b), judge(b, a)].map(|meeting| meeting == Meeting::Dissolve);
            let are_members =
                [a, b].iter().all(|one| matches!(one.posture, Posture::Empty | Posture::InUse));
            let one_is_empty = a.posture == Posture::Empty || b.posture == Posture::Empty;
            let must_merge = a.cluster_id != b.cluster_id && are_members && one_is_empty;
            assert_eq!(goes.iter().filter(|goes| **goes).count(), usize::from(must_merge));
            assert!(!goes[0] || a.posture == Posture::Empty, "{a:?} {b:?}");
        }
    }

    #[test]
    fn addresses_are_bounded_and_forgotten() {
        let mut heard = Heard::default();
        for host in 0..100 {
            heard.note(Instant::from_millis(host), format!("n{host}").parse().unwrap());
        }
        assert_eq!(heard.addresses(Instant::from_millis(100)).len(), ADDRESSES_MAX);
        assert_eq!(heard.addresses(Instant::from_millis(10_098)), ["n99".parse().unwrap()]);
    }
}
