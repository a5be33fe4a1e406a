//! The messages that nodes exchange, and their encoding.
//!
//! Each message between nodes has a kind, a request number and a body. A request (`Request`) and
//! its response (`Response`) carry the same request number. A one-way message (`Notification`) has
//! no response. The body of a message is encoded in CBOR with numbered fields. The first message on
//! an encrypted channel is a [`Hello`], in which each node lists the protocol versions that it
//! supports.

pub(crate) mod log_state;
pub(crate) mod member;
pub(crate) mod merge;
#[cfg(test)]
pub(crate) mod tests;

use bytes::{BufMut, Bytes, BytesMut};
use clock::WallTime;
use cluster::address_book::AddressEntry;
use cluster::discovery::DiscoveryState;
use cluster::identity::NodeKey;
use minicbor::{Decode, Encode};
use store::Id;
use store::limits::PREVIOUS_LEVEL;

use log_state::{LogState, LogSummary};
use member::MemberCall;
use merge::{FingerprintPage, MergeRequest};

use crate::env::net::NO_CERTIFICATE;
use crate::raft::wire::{
    SnapshotHeader, WireAppend, WireAppendResponse, WireTransfer, WireVote, WireVoteRequest,
    WireVoteResponse,
};

/// The oldest and the newest peer protocol version that this binary supports.
pub(crate) const VERSIONS: (u32, u32) = (1, 1);
/// Maximum length of each text in a [`Hello`], in bytes.
const TEXT_MAX: usize = 512;
/// Part of the message that refuses a program below [`PREVIOUS_LEVEL`].
const TOO_OLD: &str = "runs a version of Tern before 0.4";

/// The handshake message in which a node describes itself to a peer. A `Hello` is the first message
/// on each encrypted channel, in both directions.
///
/// That of every release must decode, so that the refusal can tell an old node what to do.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Hello {
    /// The oldest and the newest peer protocol version that the sender supports.
    #[n(0)]
    pub(crate) versions: (u32, u32),
    /// The id of the sender's cluster, or `None` if the sender has no cluster yet.
    #[n(1)]
    pub(crate) cluster: Option<Id>,
    /// Raft id of the sender in its cluster.
    #[n(2)]
    pub(crate) raft_id: Option<u64>,
    /// The sender's boot counter, which is the number of times that the sender has booted. If two
    /// processes use the same identity key, the receiver rejects the process with the lower boot
    /// counter.
    #[n(3)]
    pub(crate) boot: u64,
    /// Name of the sender, in the form `tern@host`.
    #[n(4)]
    pub(crate) name: String,
    /// Address at which other nodes reach the sender.
    #[n(5)]
    pub(crate) address: String,
    /// The highest feature level (version of the Raft log's command set) that the sender's binary
    /// supports.
    #[n(6)]
    pub(crate) feature_level: u32,
    /// A hash of the sender's seed list. Only a node that is trying to create a cluster with other
    /// nodes sends this hash.
    #[n(7)]
    #[cbor(with = "minicbor::bytes")]
    pub(crate) seeds: Option<[u8; 32]>,
    /// Number of members in the sender's cluster, including the sender; 0 if it has no cluster.
    #[n(8)]
    pub(crate) members: u32,
    /// Number of devices registered in the sender's cluster. Nothing reads it, but Tern 0.4.0
    /// cannot decode a `Hello` without it.
    #[n(9)]
    pub(crate) devices: u64,
    /// True if the sender is about to move to another cluster. A node that is about to leave for
    /// another cluster rejects all join requests.
    #[n(10)]
    pub(crate) joining: bool,
    /// The start time of the sender's process, in microseconds on the sender's own clock. If a data
    /// folder is copied, two processes can report the same number of boots. The two processes can
    /// then be told apart by this field.
    #[n(11)]
    #[cbor(default)]
    pub(crate) started: i64,
    /// A pair of numbers that identifies this TCP connection. The first number identifies the
    /// sender's logical link to the peer, and stays the same across reconnects. The second number
    /// in the pair increases each time the link reconnects. When a link reconnects, the receiver
    /// closes that link's earlier connection. It is `None` in a response, and from `tern doctor`.
    #[n(12)]
    pub(crate) connection: Option<(u64, u64)>,
    /// The raft id of the member that the sender intends to reach. The value is `None` if the
    /// sender is not looking for one specific member.
    #[n(13)]
    pub(crate) to: Option<u64>,
    /// The sending node's `region` setting. That node uses this region for new device profiles that
    /// do not specify one. The value is `None` if it has no such setting.
    #[n(14)]
    pub(crate) region: Option<String>,
    /// The sender's Raft state at boot: its term and the position of its last log entry. The value
    /// is `None` if the sender is a command, not a node.
    #[n(15)]
    pub(crate) log_state: Option<LogState>,
    /// Whether the sending node might have forgotten votes that it cast or log entries that it
    /// acknowledged. A node that sets this flag does not take part in Raft.
    #[n(16)]
    #[cbor(default)]
    pub(crate) maybe_stale: bool,
    /// If the sender's cluster was created from an older cluster's data, this is the older
    /// cluster's id. `tern restore` and `tern cluster recover` create a cluster in this way. The
    /// value is `None` if the cluster has no parent.
    #[n(17)]
    pub(crate) parent: Option<Id>,
    /// Whether the sender's cluster contains data. The value is `None` if the sender does not use
    /// discovery (DNS, multicast, etcd or Kubernetes).
    #[n(18)]
    pub(crate) discovery_state: Option<DiscoveryState>,
    /// What the sender's cluster holds, as [`store::Inventory`] lists it. The value is `None` if
    /// the sender has not loaded its state.
    #[n(19)]
    pub(crate) holds: Option<String>,
    /// Like `parent`, but also after the operator has let both clusters run side by side.
    #[n(20)]
    pub(crate) origin: Option<Id>,
    /// The name of the member that the sender expected at this address, if a node with another key
    /// has answered.
    #[n(21)]
    pub(crate) seeks: Option<String>,
}

/// The response to a [`Hello`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum HelloResponse {
    /// The responding node accepts the connection, and describes itself in a [`Hello`] of its own.
    #[n(0)]
    Welcome(#[n(0)] Box<Hello>),
    /// The connecting node has been removed from the cluster.
    #[n(1)]
    Removed {
        /// Raft id of the removed member.
        #[n(0)]
        raft_id: u64,
    },
    /// The responding node rejects the connection, for the given reason.
    #[n(2)]
    Refused(#[n(0)] String),
    /// The connection is rejected because the connecting node has lost data. For example, the node
    /// now reports a lower boot counter, Raft term or last log position than it reported earlier.
    /// The string describes the evidence for the data loss.
    #[n(3)]
    RolledBack(#[n(0)] String),
}

/// The raft id, key, name and address of a member.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Contact {
    /// Raft id of the member.
    #[n(0)]
    pub raft_id: u64,
    /// Identity key of the member.
    #[n(1)]
    pub key: NodeKey,
    /// Name of the member, in the form `tern@host`.
    #[n(2)]
    pub name: String,
    /// Address of the member, in the form `host:port`.
    #[n(3)]
    pub address: String,
    /// The value of the member's boot counter when it used this address. The value is 0 if the
    /// counter is unknown.
    #[n(4)]
    #[cbor(default)]
    pub boot: u64,
}

/// A request that one node sends to another node.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub(crate) enum Request {
    /// Asks whether the other node is alive.
    #[n(0)]
    Ping,
    /// Raft: asks the other node to append these log entries.
    #[n(1)]
    Append(#[n(0)] WireAppend),
    /// Raft: asks for a vote.
    #[n(2)]
    Vote(#[n(0)] WireVoteRequest),
    /// Raft: asks whether the other node would vote for the sender.
    #[n(3)]
    PreVote(#[n(0)] WireVoteRequest),
    /// Raft: asks the other node to become the leader.
    #[n(4)]
    Transfer(#[n(0)] WireTransfer),
    /// Raft: announces a snapshot, whose data is then sent in chunks.
    #[n(5)]
    SnapshotBegin(#[n(0)] SnapshotHeader),
    /// Raft: sends one chunk of the announced snapshot.
    #[n(6)]
    SnapshotChunk {
        /// The id of the snapshot transfer, from the response to [`Request::SnapshotBegin`].
        #[n(0)]
        transfer: u64,
        /// The zero-based index of this snapshot chunk.
        #[n(1)]
        chunk: u32,
        /// The bytes of this snapshot chunk.
        #[n(2)]
        #[cbor(with = "minicbor::bytes")]
        bytes: Vec<u8>,
    },
    /// Raft: asks the other node to install the snapshot. The leader sends this request after the
    /// last snapshot chunk.
    #[n(7)]
    SnapshotEnd {
        /// The id of the snapshot transfer, from the response to [`Request::SnapshotBegin`].
        #[n(0)]
        transfer: u64,
    },
    /// Asks the leader to append these proposals to the Raft log, in the given order.
    #[n(8)]
    Forward(#[n(0)] Vec<store::Proposal>),
    /// Asks the leader which log index a node must apply before it serves a consistent read (Raft's
    /// ReadIndex). A node that has applied the log up to the returned index has seen everything
    /// that was committed before the request.
    #[n(9)]
    ReadIndex,
    /// Asks the other node to admit the sender to the cluster. The sender's details are taken from
    /// its [`Hello`].
    #[n(10)]
    Admit {
        /// The request id, which lets the state machine recognise a retry.
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        request: [u8; 16],
        /// Id of the cluster that the sender wants to join. The value is `None` if the sender is
        /// willing to join any cluster.
        #[n(1)]
        cluster: Option<Id>,
    },
    /// Like `Admit`, from a node whose storage is in memory.
    #[n(90)]
    AdmitInMemory {
        /// As in `Admit`.
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        request: [u8; 16],
        /// As in `Admit`. A cluster that was restored or recovered from this one admits, too.
        #[n(1)]
        cluster: Option<Id>,
    },
    /// Asks for as many event records as fit into one response.
    #[n(11)]
    Events {
        /// Sequence number of the first requested record.
        #[n(0)]
        from: u64,
        /// The sequence number at which the requested range ends (exclusive).
        #[n(1)]
        to: u64,
    },
    /// Like `Events`, for a range of which the log keeps only the spared events.
    #[n(91)]
    SparedEvents {
        #[n(0)]
        from: u64,
        #[n(1)]
        to: u64,
    },
    /// Asks the other node to join the sender's cluster. The invited node accepts only if its own
    /// cluster has no other members, and holds nothing or may be given up.
    #[n(12)]
    Invite {
        /// Address of the node to ask for admission.
        #[n(0)]
        address: String,
        /// `Some(true)` if the operator has confirmed that the invited node's data is set aside.
        #[n(1)]
        discard: Option<bool>,
    },
    /// Asks whether the other node's cluster would accept the sender as a member. A node sends this
    /// request before it leaves its current cluster.
    #[n(13)]
    MayJoin,
    /// Asks the leader for each member's replication lag, in log entries.
    #[n(14)]
    Lags,
    /// Asks the receiver how far its Raft log reaches and which members are voters. The response
    /// also says how many times the requesting node is known to have booted. A node sends this
    /// request when it suspects that it has lost part of its own Raft log.
    #[n(15)]
    LogSummary,
    /// One step of merging the sender's data into another cluster.
    #[n(16)]
    Merge {
        /// The cluster that is meant.
        #[n(0)]
        cluster: Id,
        /// What the sender asks for.
        #[n(1)]
        step: MergeRequest,
    },
    /// Asks another member about itself, or tells it to drain. Only an operator's call sends this.
    #[n(17)]
    Member(#[n(0)] MemberCall),
    /// Asks a member that leaves how many transfers of its history are outstanding. The response
    /// is a [`Response::Index`] with their number, or [`Rejection::Refused`] while some rows have
    /// no holder that runs.
    #[n(18)]
    HistoryLeft {
        /// The epoch of the layout that the member must have.
        #[n(0)]
        epoch: u64,
    },
    /// Asks another member to perform one step of rotating the cluster cookie.
    #[n(60)]
    Cookie(#[n(0)] cluster::cookie_rotation::Step),
}

/// The reason why a node rejects a request.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Rejection {
    /// The responding node is not the leader. The response includes the leader's raft id, if known.
    #[n(0)]
    NotLeader(#[n(0)] Option<u64>),
    /// The cluster cannot commit anything at the moment, because it has no quorum.
    #[n(1)]
    NoQuorum,
    /// The responding node's disk is full.
    #[n(2)]
    DiskFull,
    /// The responding node is not ready to handle the request.
    #[n(3)]
    NotReady,
    /// The request was rejected for any other reason. The string is a message for the operator.
    #[n(4)]
    Because(#[n(0)] String),
    /// The replicated state machine has permanently rejected the request. The string explains the
    /// rejection to the operator.
    #[n(5)]
    Refused(#[n(0)] String),
}

/// The response to an [`Request`].
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub(crate) enum Response {
    /// The request was accepted or carried out.
    #[n(0)]
    Yes,
    /// The request was rejected for the given reason.
    #[n(1)]
    No(#[n(0)] Rejection),
    /// The response to [`Request::Append`].
    #[n(2)]
    Append(#[n(0)] WireAppendResponse),
    /// The response to [`Request::Vote`] or [`Request::PreVote`].
    #[n(3)]
    Vote(#[n(0)] WireVoteResponse),
    /// The response to [`Request::SnapshotBegin`]. The value is the id assigned to the snapshot
    /// transfer.
    #[n(4)]
    Transfer(#[n(0)] u64),
    /// The response to [`Request::SnapshotEnd`]. The response carries the node's current Raft vote,
    /// so that the leader can detect a newer leader. If an outdated leader sends
    /// [`Request::SnapshotBegin`], the node rejects the snapshot by responding with this variant.
    #[n(5)]
    Installed(#[n(0)] WireVote),
    /// The log index that was requested with [`Request::ReadIndex`].
    #[n(6)]
    Index(#[n(0)] u64),
    /// The response to [`Request::Admit`] when the cluster has admitted the requesting node.
    #[n(7)]
    Admitted(#[n(0)] Box<Admission>),
    /// The events that were requested with [`Request::Events`]. The records are consecutive and
    /// start at the first requested record.
    #[n(8)]
    Events(#[n(0)] Vec<EventRecord>),
    /// The responding node does not have the first record that [`Request::Events`] requested.
    #[n(9)]
    EventsMissing {
        /// The sequence number of the first available record after the missing records. `None` if
        /// no later record is available.
        #[n(0)]
        next: Option<u64>,
    },
    /// The response to [`Request::SparedEvents`].
    #[n(91)]
    SparedEvents {
        #[n(0)]
        records: Vec<EventRecord>,
        /// Up to this sequence number, the log keeps no others.
        #[n(1)]
        end: u64,
    },
    /// The response to [`Request::Lags`]: each member's replication lag in log entries, keyed by
    /// raft id.
    #[n(10)]
    Lags(#[n(0)] std::collections::BTreeMap<u64, u64>),
    /// The responding node's status, sent in response to the liveness check [`Request::Ping`].
    #[n(11)]
    Pong(#[n(0)] NodeStatus),
    /// A summary of the responding node's Raft log, sent in response to [`Request::LogSummary`].
    #[n(12)]
    LogSummary(#[n(0)] Box<LogSummary>),
    /// The response to [`MergeRequest::Fingerprints`].
    #[n(13)]
    Fingerprints(#[n(0)] Box<FingerprintPage>),
    /// The number of events that the cluster has taken from [`MergeRequest::Events`].
    #[n(14)]
    Merged(#[n(0)] u64),
    /// The report or the log that [`Request::Member`] has asked for, in the JSON of the API.
    #[n(15)]
    Member(#[n(0)] String),
    /// The response to [`Request::Cookie`]. The node performs the requested step of the cookie
    /// rotation, and saves the result to disk before responding.
    #[n(60)]
    Cookie(#[n(0)] cluster::cookie_rotation::Report),
}

/// The node status that is included in every response to [`Request::Ping`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct NodeStatus {
    #[n(0)]
    pub(crate) disk_full: bool,
    /// Whether the node is the leader and is rejecting commands because too many members have full
    /// disks.
    #[n(1)]
    pub(crate) refuses: bool,
    /// The time on the node's wall clock.
    #[n(2)]
    pub(crate) wall: Option<WallTime>,
    /// Whether the node is a witness, which is a member that only votes.
    #[n(3)]
    pub(crate) witness: bool,
    /// Number of members that have not responded to the node recently.
    #[n(4)]
    pub(crate) unreachable: Option<u64>,
    /// Whether the node's disk hangs or crawls.
    #[n(5)]
    #[cbor(default)]
    pub(crate) disk_stalled: bool,
}

/// One event record, as it is sent to other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct EventRecord {
    #[n(0)]
    pub(crate) sequence: u64,
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    pub(crate) record: Vec<u8>,
}

/// The data that a new node receives when a cluster admits it.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Admission {
    /// Id of the cluster that admits the node.
    #[n(0)]
    pub(crate) cluster: Id,
    /// Raft id of the new member, which no other node has ever had.
    #[n(1)]
    pub(crate) raft_id: u64,
    /// The key that encrypts all other stored keys. Every member uses the same value.
    #[n(2)]
    #[cbor(with = "minicbor::bytes")]
    pub(crate) data_key: [u8; 32],
    /// Members that the new member can contact.
    #[n(3)]
    pub(crate) members: Vec<Contact>,
}

impl core::fmt::Debug for Admission {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Admission({}, raft id {})", self.cluster, self.raft_id)
    }
}

/// A one-way message, which has no response.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub(crate) enum Notification {
    /// A message from the `node` crate, in an encoding that only that crate can read.
    #[n(0)]
    Node(
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        Vec<u8>,
    ),
    /// A message about cluster bootstrap.
    #[n(1)]
    Bootstrap(
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        Vec<u8>,
    ),
    /// The known addresses of the members, including the sender. The receiver ignores this message
    /// if the sender belongs to another cluster.
    #[n(2)]
    Addresses(#[n(0)] Vec<AddressEntry>),
    /// A message of the history's store, for [`eventual_store::EventualStore::handle_message`].
    #[n(3)]
    History(
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        Vec<u8>,
    ),
}

/// A message on the encrypted channel between two nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Frame {
    Request { number: u64, body: Bytes },
    Response { number: u64, body: Bytes },
    Notification { body: Bytes },
}

/// Length of a message header in bytes: one byte for the kind and eight bytes for the request
/// number.
const HEAD: usize = 9;

impl Frame {
    /// Encodes a message for the encrypted channel.
    pub(crate) fn encode(&self) -> Bytes {
        let (kind, number, body) = match self {
            Self::Request { number, body } => (0, *number, body),
            Self::Response { number, body } => (1, *number, body),
            Self::Notification { body } => (2, 0, body),
        };
        let mut bytes = BytesMut::with_capacity(HEAD + body.len());
        bytes.put_u8(kind);
        bytes.put_u64(number);
        bytes.put_slice(body);
        bytes.freeze()
    }

    /// Decodes a message from the encrypted channel. Returns `None` if this version of Tern does
    /// not recognise the message kind.
    pub(crate) fn decode(bytes: &Bytes) -> Option<Self> {
        let number = u64::from_be_bytes(bytes.get(1..HEAD)?.try_into().ok()?);
        let body = bytes.slice(HEAD..);
        match bytes.first()? {
            0 => Some(Self::Request { number, body }),
            1 => Some(Self::Response { number, body }),
            2 => Some(Self::Notification { body }),
            _ => None,
        }
    }
}

/// Encodes the body of a message.
pub(crate) fn encode<T: Encode<()>>(body: &T) -> Bytes {
    minicbor::to_vec(body).expect("writing to a vector cannot fail").into()
}

/// Decodes the body of a message. Returns `None` if this version of Tern cannot decode the body.
pub(crate) fn decode<'b, T: Decode<'b, ()>>(body: &'b [u8]) -> Option<T> {
    minicbor::decode(body).ok()
}

/// Returns whether the reason for a failed link shows that a node with this cluster's cookie runs
/// there. Its cluster is then unknown.
pub(crate) fn hides_running_node(why: &str) -> bool {
    why.contains(NO_CERTIFICATE) || is_too_old(why)
}

/// Returns whether a link has failed because the other node's program is too old for it.
pub(crate) fn is_too_old(why: &str) -> bool {
    why.contains(TOO_OLD)
}

impl Hello {
    /// Returns whether every string in this `Hello` is at most [`TEXT_MAX`] bytes long.
    pub(crate) fn is_valid(&self) -> bool {
        let region = self.region.as_deref().unwrap_or_default();
        let [holds, seeks] = [&self.holds, &self.seeks].map(|text| text.as_deref().unwrap_or(""));
        [&self.name, &self.address, region, holds, seeks].iter().all(|text| text.len() <= TEXT_MAX)
    }

    /// Returns whether the sender's raft id differs from the expected id (`meant`).
    pub(crate) fn is_other_than(&self, meant: Option<u64>) -> bool {
        meant.is_some_and(|meant| self.raft_id.is_some_and(|raft_id| raft_id != meant))
    }

    /// Returns an error message if the other node is too old, or if the two nodes have no protocol
    /// version in common.
    pub(crate) fn version_mismatch(&self, other: &Self) -> Option<String> {
        if other.feature_level < PREVIOUS_LEVEL {
            return Some(format!(
                "{old} {TOO_OLD}, and a rolling upgrade works only from 0.4: stop all such \
                 nodes together, and start them with Tern {}",
                env!("CARGO_PKG_VERSION"),
                old = other.name
            ));
        }
        let ((from, to), (other_from, other_to)) = (self.versions, other.versions);
        (to < other_from || other_to < from).then(|| {
            let older = if to < other_from { &self.name } else { &other.name };
            format!(
                "{} speaks versions {from} to {to} of the peer protocol, {} versions {other_from} \
                 to {other_to}: upgrade {older}",
                self.name, other.name
            )
        })
    }
}
