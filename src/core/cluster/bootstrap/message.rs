//! Defines the messages that nodes exchange to create a cluster. This module also defines the
//! [`BootstrapRecord`], which describes the new cluster's initial state.
//!
//! [`MESSAGE_LEN_MAX`] limits the length of a message. [`MessageError`] documents the size limits
//! for the lists and strings inside a message.

use minicbor::{Decode, Encode};

use super::seeds::SEEDS_MAX;
use crate::RaftId;
use crate::identity::NodeKey;

/// Maximum length of an encoded `Message` or `Hello`, in bytes.
pub const MESSAGE_LEN_MAX: usize = 16_384;
/// Maximum length of a voter's name or address, in bytes.
pub const LABEL_MAX: usize = 300;
/// Maximum length of an encrypted data key, in bytes.
pub const SEALED_KEY_MAX: usize = 1_024;
/// The highest round number that a node accepts in a Paxos ballot. Each new Paxos attempt increases
/// the round number by only one, so a correctly working node never reaches this limit.
pub const ROUND_MAX: u64 = u32::MAX as u64;

/// The reasons why received bytes can be rejected as an invalid message.
#[derive(Debug, thiserror::Error)]
pub enum MessageError {
    /// The bytes cannot be decoded as a message.
    #[error("not a bootstrap message")]
    Encoding(#[from] minicbor::decode::Error),
    /// The voter list is empty, is longer than [`SEEDS_MAX`], is not sorted by identity key, or is
    /// not numbered consecutively from 1.
    #[error("the initial voters are 1..k in the order of their keys, at most {SEEDS_MAX}")]
    Voters,
    /// A name, an address, a key or the whole message is too long.
    #[error("too long")]
    TooLong,
    /// The round number of a Paxos ballot exceeds [`ROUND_MAX`].
    #[error("the round of a ballot is beyond {ROUND_MAX}")]
    Round,
}

/// One of the initial Raft voters of a new cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct Voter {
    /// The voter's Raft id. The initial voters are sorted by identity key and then assigned
    /// consecutive Raft ids, starting at 1.
    #[n(0)]
    pub raft_id: RaftId,
    /// The voter's identity key.
    #[n(1)]
    pub key: NodeKey,
    /// The voter's name. The name is only a label, because voters are identified by their keys.
    #[n(2)]
    pub name: String,
    /// The voter's network address. A voter is identified by its key, not by its address.
    #[n(3)]
    pub address: String,
}

/// The initial state of a new cluster, called its bootstrap record. The record contains the
/// cluster's identifier, initial voters and data key. Every initial voter initialises Raft from an
/// identical copy of this record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct BootstrapRecord {
    /// The cluster's identifier, generated randomly by the Paxos proposer.
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub cluster_id: [u8; 16],
    /// The initial voters, sorted by identity key.
    #[n(1)]
    pub voters: Vec<Voter>,
    /// The data key, with which the cluster encrypts stored secrets. This field stores the key in
    /// encrypted form. The key that decrypts the field is derived from the cluster cookie, the
    /// secret that all nodes share.
    #[n(2)]
    #[cbor(with = "minicbor::bytes")]
    pub sealed_key: Vec<u8>,
}

impl BootstrapRecord {
    /// Returns the Raft id of the node with the given identity key, or `None` if that node is not
    /// an initial voter.
    pub fn raft_id(&self, key: NodeKey) -> Option<RaftId> {
        self.voters.iter().find(|voter| voter.key == key).map(|voter| voter.raft_id)
    }

    fn check(&self) -> Result<(), MessageError> {
        let numbered = (1..).zip(&self.voters).all(|(id, voter)| voter.raft_id == id);
        let ordered = self.voters.is_sorted_by(|a, b| a.key < b.key);
        if !numbered || !ordered || !(1..=SEEDS_MAX).contains(&self.voters.len()) {
            return Err(MessageError::Voters);
        }
        if self.sealed_key.len() > SEALED_KEY_MAX {
            return Err(MessageError::TooLong);
        }
        self.voters.iter().try_for_each(|voter| check_labels(&voter.name, &voter.address))
    }
}

fn check_labels(name: &str, address: &str) -> Result<(), MessageError> {
    if name.len() > LABEL_MAX || address.len() > LABEL_MAX {
        return Err(MessageError::TooLong);
    }
    Ok(())
}

/// Identifies a Paxos proposal. Paxos ballots are ordered by round number, and then by the
/// proposer's identity key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct Ballot {
    /// The round number of the Paxos ballot, starting at 1.
    #[n(0)]
    pub round: u64,
    /// The identity key of the node that proposes the ballot. Paxos requires unique ballot numbers,
    /// so each ballot number includes the identity of the proposing node.
    #[n(1)]
    pub by: NodeKey,
}

/// A proposal that a Paxos acceptor has accepted, consisting of a ballot number and a cluster
/// bootstrap record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct Vote {
    /// The Paxos ballot in which the acceptor accepted the proposal.
    #[n(0)]
    pub ballot: Ballot,
    /// The proposal that the acceptor voted for. The proposal is a bootstrap record, which
    /// describes the initial state of the new cluster.
    #[n(1)]
    pub record: BootstrapRecord,
}

/// A Paxos message. Before Raft is running, nodes use Paxos to agree on the initial state of a new
/// cluster (its bootstrap record). At least one of the two communicating nodes does not belong to a
/// cluster yet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum Message {
    /// Asks a peer for the outcome of the Paxos vote on creating the cluster. The peer responds
    /// only if it knows the result of the Paxos vote.
    #[n(0)]
    Query,
    /// Paxos phase 1a: asks the receiver to promise not to accept any ballot lower than the given
    /// ballot.
    #[n(1)]
    Prepare {
        /// The Paxos ballot number that the proposer is preparing.
        #[n(0)]
        ballot: Ballot,
    },
    /// Paxos phase 1b: the sender promises not to accept any ballot lower than the given ballot.
    #[n(2)]
    Promise {
        /// The ballot number from the `Prepare` message that this promise responds to.
        #[n(0)]
        ballot: Ballot,
        /// The Paxos proposal that the sender has previously accepted, if any.
        #[n(1)]
        accepted: Option<Vote>,
    },
    /// Rejects a Paxos `Prepare` or `Accept` request, because the acceptor has already promised a
    /// higher ballot.
    #[n(3)]
    Reject {
        /// The ballot number of the rejected Paxos request.
        #[n(0)]
        ballot: Ballot,
        /// The highest ballot number that the acceptor has promised.
        #[n(1)]
        promised: Ballot,
    },
    /// Paxos phase 2a: asks the receiver to accept a proposal.
    #[n(4)]
    Accept {
        /// The Paxos proposal to accept, consisting of a ballot number and the proposed value.
        #[n(0)]
        vote: Vote,
    },
    /// Paxos phase 2b: the sender has accepted the proposal.
    #[n(5)]
    Accepted {
        /// The ballot number of the Paxos proposal that the sender has accepted.
        #[n(0)]
        ballot: Ballot,
    },
    /// Announces the outcome of Paxos: a majority of the nodes have accepted the same proposal, so
    /// the choice is final.
    #[n(6)]
    Decided {
        /// The value that Paxos has chosen: the bootstrap record of the new cluster. The record
        /// contains the cluster's identifier, its initial voters, and the key that encrypts its
        /// stored secrets.
        #[n(0)]
        record: BootstrapRecord,
    },
    /// Tells the receiver that a cluster already exists. A member normally responds with `Decided`,
    /// which contains the cluster's initial state (its bootstrap record). A member sends
    /// `ClusterExists` instead of `Decided` if it has no copy of the cluster's bootstrap record.
    #[n(7)]
    ClusterExists {
        /// Identifier of the sender's cluster.
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        cluster_id: [u8; 16],
        /// The address to which the receiver can send a request to join the sender's cluster.
        #[n(1)]
        address: String,
    },
}

impl Message {
    /// Decodes and validates a message received from a peer.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, MessageError> {
        let message: Self = decode_bounded(bytes)?;
        message.check()?;
        Ok(message)
    }

    /// Returns the encoded message.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }

    fn check(&self) -> Result<(), MessageError> {
        match self {
            Self::Query => Ok(()),
            Self::Prepare { ballot } | Self::Accepted { ballot } => check_ballot(*ballot),
            Self::Promise { ballot, accepted } => {
                check_ballot(*ballot)?;
                accepted.as_ref().map_or(Ok(()), check_vote)
            }
            Self::Reject { ballot, promised } => {
                check_ballot(*ballot)?;
                check_ballot(*promised)
            }
            Self::Accept { vote } => check_vote(vote),
            Self::Decided { record } => record.check(),
            Self::ClusterExists { address, .. } => check_labels("", address),
        }
    }
}

fn check_ballot(ballot: Ballot) -> Result<(), MessageError> {
    if ballot.round > ROUND_MAX { Err(MessageError::Round) } else { Ok(()) }
}

fn check_vote(vote: &Vote) -> Result<(), MessageError> {
    check_ballot(vote.ballot)?;
    vote.record.check()
}

/// The greeting in which a node introduces itself when a peer connection is established.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Hello {
    /// The node's name.
    #[n(0)]
    pub name: String,
    /// The node's own address, as it appears in the seed list.
    #[n(1)]
    pub address: String,
    /// The hash of the node's seed list.
    #[n(2)]
    #[cbor(with = "minicbor::bytes")]
    pub seeds: [u8; 32],
    /// The identifier of the node's cluster, or `None` if the node has no cluster yet.
    #[n(3)]
    #[cbor(with = "minicbor::bytes")]
    pub cluster: Option<[u8; 16]>,
}

impl Hello {
    /// Decodes and validates a `Hello` received from a peer.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, MessageError> {
        let hello: Self = decode_bounded(bytes)?;
        check_labels(&hello.name, &hello.address)?;
        Ok(hello)
    }

    /// Returns the encoded `Hello`.
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }
}

fn decode_bounded<'b, T: Decode<'b, ()>>(bytes: &'b [u8]) -> Result<T, MessageError> {
    if bytes.len() > MESSAGE_LEN_MAX {
        return Err(MessageError::TooLong);
    }
    Ok(minicbor::decode(bytes)?)
}

/// Encodes a value as CBOR. Writing into memory does not fail.
pub(super) fn encode<T: Encode<()>>(value: &T) -> Vec<u8> {
    let mut bytes = Vec::new();
    match minicbor::encode(value, &mut bytes) {
        Ok(()) => bytes,
        Err(error) => unreachable!("encoding into memory: {error}"),
    }
}
