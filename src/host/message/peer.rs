//! The messages between nodes, and their encoding.
//!
//! Each message between nodes has a kind, a number and a body. An *ask* is a request that gets one
//! *answer* with the same number. A *tell* is a message that gets no answer. The body of a message
//! is encoded in CBOR with numbered fields. The first message inside the encrypted channel is a
//! [`Hello`], in which each node names the protocol versions that it knows.

use bytes::{BufMut, Bytes, BytesMut};
use clock::WallTime;
use cluster::book::Place;
use cluster::discovery::Posture;
use cluster::identity::NodeKey;
use minicbor::{Decode, Encode};
use store::Id;

use super::raft::{
    AppendAnswer, AppendForm, Ballot, SnapshotOpening, TransferForm, VoteAnswer, VoteForm,
};
use super::recall::{Reach, Recollection};

/// The oldest and the newest version of the protocol that this binary speaks.
pub(crate) const VERSIONS: (u32, u32) = (1, 1);
/// Maximum number of bytes of a name, an address or a region in a [`Hello`].
const TEXT_MAX: usize = 512;

/// A greeting in which a node describes itself. A `Hello` is the first message on each encrypted
/// channel, in both directions.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Hello {
    /// The oldest and the newest version of the protocol that the sender speaks.
    #[n(0)]
    pub(crate) versions: (u32, u32),
    /// Id of the sender's cluster. `None` if the sender has no cluster yet.
    #[n(1)]
    pub(crate) cluster: Option<Id>,
    /// Raft id of the sender in its cluster.
    #[n(2)]
    pub(crate) raft_id: Option<u64>,
    /// Number of times that the sender has started. If two processes use the same identity key, the
    /// receiver refuses the process with fewer starts.
    #[n(3)]
    pub(crate) boot: u64,
    /// Name of the sender, in the form `tern@host`.
    #[n(4)]
    pub(crate) name: String,
    /// Address at which other nodes reach the sender.
    #[n(5)]
    pub(crate) address: String,
    /// The highest feature level of the log that the sender's binary knows.
    #[n(6)]
    pub(crate) feature_level: u32,
    /// Hash of the sender's list of seeds, or `None` if the sender is not founding a cluster.
    #[n(7)]
    #[cbor(with = "minicbor::bytes")]
    pub(crate) seeds: Option<[u8; 32]>,
    /// Number of members in the sender's cluster, including the sender; 0 if it has no cluster.
    #[n(8)]
    pub(crate) members: u32,
    /// Number of devices in the sender's cluster. When one of two nodes must join the other, their
    /// numbers of devices help to decide which node joins.
    #[n(9)]
    pub(crate) devices: u64,
    /// True if the sender is about to join another cluster, and therefore admits no node.
    #[n(10)]
    pub(crate) joining: bool,
    /// Start time of the sender's process, in microseconds of the sender's own clock. The start
    /// time distinguishes two processes that have the same number of starts. The start time is 0 if
    /// the sender's version does not send it.
    #[n(11)]
    #[cbor(default)]
    pub(crate) started: i64,
    /// Number of the sender's link, and how many greetings the sender has already sent over it. A
    /// newer connection of the same link ends the earlier one. `None` if the sender's version does
    /// not number its links.
    #[n(12)]
    pub(crate) connection: Option<(u64, u64)>,
    /// The raft id of the member that the sender wants to speak to. `None` if the sender accepts
    /// any node at this address.
    #[n(13)]
    pub(crate) to: Option<u64>,
    /// The sender's setting `region`: the default region of device profiles that the sender
    /// creates. `None` if the sender's version does not send its region.
    #[n(14)]
    pub(crate) region: Option<String>,
    /// The sender's last term and last log entry when its process started. `None` if the sender's
    /// version does not send them.
    #[n(15)]
    pub(crate) reach: Option<Reach>,
    /// Whether the sender may have lost votes or log entries that it has confirmed. A sender with
    /// possibly lost data takes no part in Raft.
    #[n(16)]
    #[cbor(default)]
    pub(crate) doubtful: bool,
    /// The cluster from whose data the sender's cluster was restored or recovered. `None` if there
    /// is no such cluster, or if the sender's version does not send it.
    #[n(17)]
    pub(crate) parent: Option<Id>,
    /// Whether the sender's cluster has data. `None` if the sender finds no nodes by DNS,
    /// multicast, etcd or Kubernetes.
    #[n(18)]
    pub(crate) posture: Option<Posture>,
}

/// The answer to a [`Hello`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Greeting {
    /// The receiver accepts the connection, and describes itself in a [`Hello`] of its own.
    #[n(0)]
    Welcome(#[n(0)] Box<Hello>),
    /// The caller was removed from the cluster.
    #[n(1)]
    Removed {
        /// Raft id of the removed member.
        #[n(0)]
        raft_id: u64,
    },
    /// The receiver refuses the connection, for the reason in this text.
    #[n(2)]
    Refused(#[n(0)] String),
    /// The caller has lost data that it had confirmed to this node. The text describes the lost
    /// data. Only callers that send [`Hello::reach`] get this answer.
    #[n(3)]
    Forgotten(#[n(0)] String),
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
    /// Number of the member's start at which it had this address; 0 if the number is unknown.
    #[n(4)]
    #[cbor(default)]
    pub boot: u64,
}

/// A request that one node sends to another node.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub(crate) enum Ask {
    /// Asks whether the other node is alive.
    #[n(0)]
    Alive,
    /// Raft: asks the other node to append these log entries.
    #[n(1)]
    Append(#[n(0)] AppendForm),
    /// Raft: asks for a vote.
    #[n(2)]
    Vote(#[n(0)] VoteForm),
    /// Raft: asks whether the other node would vote for the sender.
    #[n(3)]
    PreVote(#[n(0)] VoteForm),
    /// Raft: asks the other node to become the leader.
    #[n(4)]
    Transfer(#[n(0)] TransferForm),
    /// Raft: announces a snapshot, which follows in pieces.
    #[n(5)]
    SnapshotBegin(#[n(0)] SnapshotOpening),
    /// Raft: sends one piece of the announced snapshot.
    #[n(6)]
    SnapshotPiece {
        /// Number of the snapshot transfer, from the answer to [`Ask::SnapshotBegin`].
        #[n(0)]
        transfer: u64,
        /// Number of the piece, counted from 0.
        #[n(1)]
        piece: u32,
        /// Content of the piece.
        #[n(2)]
        #[cbor(with = "minicbor::bytes")]
        bytes: Vec<u8>,
    },
    /// Raft: reports that all pieces of the snapshot were sent, and asks the other node to install
    /// the snapshot.
    #[n(7)]
    SnapshotEnd {
        /// Number of the snapshot transfer, from the answer to [`Ask::SnapshotBegin`].
        #[n(0)]
        transfer: u64,
    },
    /// Asks the leader to add these proposals to the log, in this order.
    #[n(8)]
    Forward(#[n(0)] Vec<store::Proposal>),
    /// Asks the leader for the log index of a consistent read (Raft's ReadIndex). A node that has
    /// applied the log up to this index knows everything that was committed before the request.
    #[n(9)]
    ReadIndex,
    /// Asks the other node to admit the sender, which has no cluster and is described by its
    /// [`Hello`].
    #[n(10)]
    Admit {
        /// Id of the request, so that the log recognises a repeated request.
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        request: [u8; 16],
        /// Id of the cluster that the sender wants to join. `None` if the sender accepts any
        /// cluster.
        #[n(1)]
        cluster: Option<Id>,
    },
    /// Asks for rows of the event log, as many as fit into one answer.
    #[n(11)]
    Rows {
        /// Sequence number of the first requested row.
        #[n(0)]
        from: u64,
        /// The first sequence number after the requested rows.
        #[n(1)]
        to: u64,
    },
    /// Asks the other node to join the sender's cluster. Only a node without devices and without
    /// other members accepts this invitation.
    #[n(12)]
    Invite {
        /// Address of the node to ask for admission.
        #[n(0)]
        address: String,
    },
    /// Asks whether the other node's cluster would admit the sender after the sender has given up
    /// its own cluster.
    #[n(13)]
    MayJoin,
    /// Asks the leader how many log entries each member lacks.
    #[n(14)]
    Lags,
    /// Asks what the other node knows about the log and about the sender. The sender may have lost
    /// a part of the log.
    #[n(15)]
    Recall,
    /// Asks another member to take a step in a rotation of the cookie.
    #[n(60)]
    Cookie(#[n(0)] cluster::rotation::Step),
}

/// The reason why a node refuses a request.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Denial {
    /// The refusing node is not the leader. The field is the leader's raft id, if the refusing node
    /// knows it.
    #[n(0)]
    NotLeader(#[n(0)] Option<u64>),
    /// Nothing can be decided now, because there is no quorum.
    #[n(1)]
    NoQuorum,
    /// The disk of the refusing node is full.
    #[n(2)]
    DiskFull,
    /// The refusing node is not ready to answer the request.
    #[n(3)]
    NotReady,
    /// Any other reason, as text for an operator.
    #[n(4)]
    Because(#[n(0)] String),
    /// The log has refused the request permanently. The text explains the refusal to an operator.
    #[n(5)]
    Refused(#[n(0)] String),
}

/// The answer to an [`Ask`].
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub(crate) enum Answer {
    /// The request was accepted or carried out.
    #[n(0)]
    Yes,
    /// The request was refused for this reason.
    #[n(1)]
    No(#[n(0)] Denial),
    /// Answers [`Ask::Append`].
    #[n(2)]
    Append(#[n(0)] AppendAnswer),
    /// Answers [`Ask::Vote`] or [`Ask::PreVote`].
    #[n(3)]
    Vote(#[n(0)] VoteAnswer),
    /// Answers [`Ask::SnapshotBegin`] with the number of the snapshot transfer.
    #[n(4)]
    Transfer(#[n(0)] u64),
    /// Answers [`Ask::SnapshotEnd`] with this node's Raft vote. Also answers
    /// [`Ask::SnapshotBegin`], if a newer leader has replaced the sender.
    #[n(5)]
    Standing(#[n(0)] Ballot),
    /// Answers [`Ask::ReadIndex`] with the log index.
    #[n(6)]
    Index(#[n(0)] u64),
    /// Answers [`Ask::Admit`]: the sender is admitted to the cluster.
    #[n(7)]
    Admitted(#[n(0)] Box<Admission>),
    /// Answers [`Ask::Rows`] with consecutive rows, beginning with the first requested one.
    #[n(8)]
    Rows(#[n(0)] Vec<Row>),
    /// Answers [`Ask::Rows`] if this node lacks the first requested row.
    #[n(9)]
    RowsLacking {
        /// Number of the next event row that the answering node has; `None` if it has no later row.
        #[n(0)]
        next: Option<u64>,
    },
    /// Answers [`Ask::Lags`]: the number of log entries that each member lacks. The map's keys are
    /// raft ids.
    #[n(10)]
    Lags(#[n(0)] std::collections::BTreeMap<u64, u64>),
    /// Answers [`Ask::Alive`]. Older versions send [`Answer::Yes`] instead, and accept any answer.
    #[n(11)]
    Alive(#[n(0)] Vitals),
    /// Answers [`Ask::Recall`].
    #[n(12)]
    Recalled(#[n(0)] Box<Recollection>),
    /// Answers [`Ask::Cookie`] when the step is on the disk.
    #[n(60)]
    Cookie(#[n(0)] cluster::rotation::Report),
}

/// The state of a node, which each answer to [`Ask::Alive`] contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Vitals {
    #[n(0)]
    #[cbor(default)]
    pub(crate) disk_full: bool,
    /// Whether the node is the leader and refuses commands because too many disks are full.
    #[n(1)]
    #[cbor(default)]
    pub(crate) refuses: bool,
    /// The time on the node's wall clock.
    #[n(2)]
    pub(crate) wall: Option<WallTime>,
    /// Whether the node only votes.
    #[n(3)]
    #[cbor(default)]
    pub(crate) witness: bool,
    /// Number of voters that have not answered the node recently.
    #[n(4)]
    pub(crate) unheard: Option<u64>,
}

/// One row of the event log, as it is sent to other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Row {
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
    /// The key that encrypts the keys in the storage of every member.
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

/// A message that needs no answer.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub(crate) enum Tell {
    /// A message of the crate `node`, in an encoding that only `node` can read.
    #[n(0)]
    Node(
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        Vec<u8>,
    ),
    /// A message about the founding of a cluster.
    #[n(1)]
    Founding(
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        Vec<u8>,
    ),
    /// The known addresses of the members, including the sender. The receiver ignores this message
    /// if the sender belongs to another cluster.
    #[n(2)]
    Places(#[n(0)] Vec<Place>),
}

/// A message on the encrypted channel between two nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Frame {
    Ask { number: u64, body: Bytes },
    Answer { number: u64, body: Bytes },
    Tell { body: Bytes },
}

/// Length of the head of a message in bytes: one byte for the kind and eight bytes for the number.
const HEAD: usize = 9;

impl Frame {
    /// Encodes a message for the encrypted channel.
    pub(crate) fn encode(&self) -> Bytes {
        let (kind, number, body) = match self {
            Self::Ask { number, body } => (0, *number, body),
            Self::Answer { number, body } => (1, *number, body),
            Self::Tell { body } => (2, 0, body),
        };
        let mut bytes = BytesMut::with_capacity(HEAD + body.len());
        bytes.put_u8(kind);
        bytes.put_u64(number);
        bytes.put_slice(body);
        bytes.freeze()
    }

    /// Decodes a message from the encrypted channel. Returns `None` if this version does not know
    /// the kind of the message.
    pub(crate) fn decode(bytes: &Bytes) -> Option<Self> {
        let number = u64::from_be_bytes(bytes.get(1..HEAD)?.try_into().ok()?);
        let body = bytes.slice(HEAD..);
        match bytes.first()? {
            0 => Some(Self::Ask { number, body }),
            1 => Some(Self::Answer { number, body }),
            2 => Some(Self::Tell { body }),
            _ => None,
        }
    }
}

/// Encodes the body of a message.
pub(crate) fn encode<T: Encode<()>>(body: &T) -> Bytes {
    minicbor::to_vec(body).expect("writing to a vector cannot fail").into()
}

/// Decodes the body of a message. Returns `None` if this version cannot read the body.
pub(crate) fn decode<'b, T: Decode<'b, ()>>(body: &'b [u8]) -> Option<T> {
    minicbor::decode(body).ok()
}

impl Hello {
    /// Whether every text in this greeting has at most [`TEXT_MAX`] bytes.
    pub(crate) fn is_sound(&self) -> bool {
        let region = self.region.as_deref().unwrap_or_default();
        [&self.name, &self.address, region].iter().all(|text| text.len() <= TEXT_MAX)
    }

    /// Whether the sender is a different cluster member than `meant`.
    pub(crate) fn is_other_than(&self, meant: Option<u64>) -> bool {
        meant.is_some_and(|meant| self.raft_id.is_some_and(|raft_id| raft_id != meant))
    }

    /// If two nodes have no protocol version in common, returns a text that describes the problem.
    pub(crate) fn misfit(&self, other: &Self) -> Option<String> {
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
