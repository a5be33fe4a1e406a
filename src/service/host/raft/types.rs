//! Defines the types that configure openraft for this crate.
//!
//! The cluster uses standard Raft with one leader per term (`leader_id_std`). Tern does not give
//! the members' addresses to openraft (`Node = ()`). Tern keeps the addresses in its own replicated
//! state instead. In openraft, a wrong address update can make one node count as two members, which
//! could produce two separate quorums.

use core::fmt;

use bytes::Bytes;
use openraft::impls::{BoxedErrorSource, InlineBatch, Vote, leader_id_std};
use openraft::vote::RaftLeaderId;
use openraft::{ChangeMembers, EntryPayload, OptionalSend, RaftTypeConfig};
use openraft_rt::OneshotSender;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::env::runtime::{OnceTx, Runtime};

/// A command in the Raft log, as opaque bytes that only the state machine decodes.
#[derive(Clone, PartialEq, Eq)]
pub struct Payload(
    /// The encoded command.
    pub Bytes,
);

// Never print the bytes of a command, because they contain user data.
impl fmt::Debug for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl fmt::Display for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

// The serde traits are implemented only because openraft requires them. Storage and peer messages
// use the encoding in the `codec` module rather than serde.
impl Serialize for Payload {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0[..].serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Payload {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::<u8>::deserialize(deserializer).map(|bytes| Self(bytes.into()))
    }
}

/// Tern's type configuration for openraft.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypeConfig;

impl RaftTypeConfig for TypeConfig {
    type D = Payload;
    type R = Payload;
    type NodeId = u64;
    type Node = ();
    type Term = u64;
    type LeaderId = leader_id_std::LeaderId<u64, u64>;
    type Vote = Vote<Self::LeaderId>;
    type Membership = Membership;
    type MembershipEdit = ChangeMembers<u64, ()>;
    type Payload = EntryPayload<Payload, Membership>;
    type Entry = RaftEntry;
    type AsyncRuntime = Runtime;
    type Responder<T>
        = Responder<T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = BoxedErrorSource;
}

/// Identifies a leader that a quorum has elected. In standard Raft, the term is enough to identify
/// the leader.
pub(crate) type CommittedLeaderId = <leader_id_std::LeaderId<u64, u64> as RaftLeaderId>::Committed;
/// Position of a log entry: its term and its index.
pub(crate) type LogId = openraft::LogId<CommittedLeaderId>;
/// A vote that a node has cast in an election.
pub(crate) type RaftVote = Vote<leader_id_std::LeaderId<u64, u64>>;
/// The voters and learners of the Raft group.
pub(crate) type Membership = openraft::Membership<u64, ()>;
/// The membership of the Raft group as of a particular log entry.
pub(crate) type Members = openraft::StoredMembership<CommittedLeaderId, Membership>;
/// A snapshot's metadata: the last log entry included in the snapshot, and the membership as of
/// that entry.
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<CommittedLeaderId, Membership>;
/// A log entry, in openraft's form.
pub(crate) type RaftEntry = openraft::Entry<CommittedLeaderId, EntryPayload<Payload, Membership>>;

/// Passes the result of a proposal from openraft to the task that submitted the proposal. If the
/// submitting task is no longer waiting, the result is silently dropped.
pub struct Responder<T: Send>(OnceTx<T>);

impl<T: Send> Responder<T> {
    pub(crate) fn new(response: OnceTx<T>) -> Self {
        Self(response)
    }
}

impl<T> openraft::raft::responder::Responder<TypeConfig, T> for Responder<T>
where
    T: OptionalSend + 'static,
{
    fn on_complete(self, result: T) {
        self.0.send(result).ok();
    }
}
