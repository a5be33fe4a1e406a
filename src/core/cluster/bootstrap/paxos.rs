//! Single-decree Paxos, which the seed nodes use to agree on the initial state of a new cluster.
//! The agreed value is the [`BootstrapRecord`]. This module implements one node's
//! Paxos acceptor and proposer, and does not depend on time.
//!
//! The algorithm follows "Paxos Made Simple" (Lamport 2001), section 2.2. A Paxos promise or vote
//! must be on disk before another node learns of it. A node therefore holds back each message until
//! the disk writes that the message depends on have completed. A proposer also acts as an acceptor,
//! so the promise that it makes to itself must be persisted too. A proposer writes each new ballot
//! number to disk before using it, so it never reuses a ballot number, even after a restart. The
//! model checker runs this module's code directly, rather than a separate model of the algorithm.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use minicbor::{Decode, Encode};

use super::message::{Ballot, BootstrapRecord, Message, ROUND_MAX, Vote, encode};
use crate::identity::NodeKey;

/// Version of the on-disk format of the Paxos acceptor's state ([`AcceptorState`]). The version
/// number is the first byte of the stored state.
const VERSION: u8 = 1;

/// The reasons why a node cannot load its Paxos state from disk. A node that cannot load its Paxos
/// state must not start, because it would forget its promises.
#[derive(Debug, thiserror::Error)]
pub enum AcceptorStateError {
    /// The Paxos state on disk is corrupt.
    #[error(
        "the bootstrap state is damaged: this node may have voted and must not vote again; \
         set its data folder aside, it then joins with a new identity"
    )]
    Damaged(#[from] minicbor::decode::Error),
    /// The Paxos state on disk was written by a newer version of Tern.
    #[error("the bootstrap state has version {0}, this program knows {VERSION}: upgrade it")]
    Version(u8),
}

/// The state that a Paxos acceptor must persist across restarts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Encode, Decode)]
pub(super) struct AcceptorState {
    /// The highest ballot that this acceptor has promised. The acceptor rejects any ballot lower
    /// than the promised ballot.
    #[n(0)]
    pub(super) promised: Option<Ballot>,
    #[n(1)]
    pub(super) accepted: Option<Vote>,
    #[n(2)]
    pub(super) decided: Option<BootstrapRecord>,
}

impl AcceptorState {
    fn from_bytes(bytes: &[u8]) -> Result<Self, AcceptorStateError> {
        match bytes.split_first() {
            Some((&VERSION, rest)) => Ok(minicbor::decode(rest)?),
            Some((version, _)) => Err(AcceptorStateError::Version(*version)),
            None => Err(AcceptorStateError::Version(0)),
        }
    }

    fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        bytes.extend(encode(self));
        bytes
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Output {
    Decided(BootstrapRecord),
    Persist { token: u64, bytes: Vec<u8> },
    Send { to: NodeKey, message: Message },
}

/// A summary of this node's Paxos state. The summary holds the highest promised ballot and a flag
/// that is set while the node acts as proposer. The caller reads this value before and after
/// handling an input, to detect whether the input changed anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PaxosStatus {
    pub(super) promised: Option<Ballot>,
    pub(super) is_attempting: bool,
}

/// An output that is held back until the node's latest disk write has completed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Deferred {
    /// This node has learned which value Paxos chose.
    Learnt,
    /// The promise that this node's acceptor sends to the proposer on the same node. The promise
    /// includes the node's previous vote, if any.
    OwnPromise(Ballot, Option<Vote>),
    OwnVote(Ballot),
    Reply(NodeKey, Message),
}

/// The state of a Paxos ballot that this node has started.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Attempt {
    ballot: Ballot,
    peers: BTreeSet<NodeKey>,
    promises: BTreeMap<NodeKey, Option<Vote>>,
    /// The value that this node proposes in Paxos phase 2. The field is `None` until phase 1 is
    /// complete.
    record: Option<BootstrapRecord>,
    votes: BTreeSet<NodeKey>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Paxos {
    me: NodeKey,
    majority: usize,
    acceptor: AcceptorState,
    /// The highest Paxos round number reported in any rejection that this node has received.
    round_seen: u64,
    token_issued: u64,
    token_persisted: u64,
    deferred: VecDeque<(u64, Deferred)>,
    attempt: Option<Attempt>,
    outputs: VecDeque<Output>,
}

impl Paxos {
    pub(super) fn new(
        me: NodeKey,
        majority: usize,
        durable: Option<&[u8]>,
    ) -> Result<Self, AcceptorStateError> {
        let acceptor =
            durable.map_or_else(|| Ok(AcceptorState::default()), AcceptorState::from_bytes)?;
        let outputs = acceptor.decided.clone().map(Output::Decided).into_iter().collect();
        Ok(Self {
            me,
            majority,
            acceptor,
            round_seen: 0,
            token_issued: 0,
            token_persisted: 0,
            deferred: VecDeque::new(),
            attempt: None,
            outputs,
        })
    }

    pub(super) fn acceptor(&self) -> &AcceptorState {
        &self.acceptor
    }

    pub(super) fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    pub(super) fn status(&self) -> PaxosStatus {
        PaxosStatus { promised: self.acceptor.promised, is_attempting: self.attempt.is_some() }
    }

    /// Returns whether this node is currently running a Paxos ballot as proposer.
    pub(super) fn is_attempting(&self) -> bool {
        self.attempt.is_some()
    }

    /// Returns the nodes that have sent a promise for this node's ballot. The returned flag is
    /// `true` if all recipients of the `Prepare` message have sent a promise. Returns `None` unless
    /// the ballot is in Paxos phase 1 and a majority of the nodes have sent promises.
    pub(super) fn promisers(&self) -> Option<(BTreeSet<NodeKey>, bool)> {
        let attempt = self.attempt.as_ref().filter(|attempt| attempt.record.is_none())?;
        let promisers: BTreeSet<_> = attempt.promises.keys().copied().collect();
        let all = promisers.len() > attempt.peers.len();
        (promisers.len() >= self.majority).then_some((promisers, all))
    }

    /// Starts a Paxos ballot with a higher round number than any that this node has seen. The node
    /// first writes the new ballot number to disk, and only then sends the Paxos `Prepare` message
    /// to its peers.
    pub(super) fn begin(&mut self, peers: BTreeSet<NodeKey>) {
        let promised = self.acceptor.promised.map_or(0, |ballot| ballot.round);
        let ballot = Ballot { round: promised.max(self.round_seen) + 1, by: self.me };
        if self.acceptor.decided.is_some() || ballot.round > ROUND_MAX {
            return;
        }
        self.acceptor.promised = Some(ballot);
        self.attempt = Some(Attempt {
            ballot,
            peers,
            promises: BTreeMap::new(),
            record: None,
            votes: BTreeSet::new(),
        });
        self.persist();
        self.defer(Deferred::OwnPromise(ballot, self.acceptor.accepted.clone()));
    }

    /// Sets the number of votes that the next Paxos ballot needs to succeed. The caller must ensure
    /// that the required number of votes is more than half of all eligible voters.
    pub(super) fn need(&mut self, majority: usize) {
        self.majority = majority;
    }

    pub(super) fn abandon(&mut self) {
        self.attempt = None;
    }

    /// Completes Paxos phase 1 and starts phase 2 by proposing a value, the new cluster's bootstrap
    /// record. If any acceptor has already accepted a proposal, the node proposes the accepted
    /// value with the highest ballot. If no acceptor has accepted a proposal yet, the node proposes
    /// the value passed in by the caller.
    pub(super) fn propose(&mut self, fresh: BootstrapRecord) {
        if self.promisers().is_none() {
            return;
        }
        let Some(attempt) = &mut self.attempt else { return };
        let ballot = attempt.ballot;
        if self.acceptor.promised != Some(ballot) {
            // This node's ballot has failed, because in the meantime this node has made a promise
            // to another proposer with a higher ballot.
            self.attempt = None;
            return;
        }
        let promises = core::mem::take(&mut attempt.promises);
        let earlier = promises.into_values().flatten().max_by_key(|vote| vote.ballot);
        let record = earlier.map_or(fresh, |vote| vote.record);
        attempt.record = Some(record.clone());
        let vote = Vote { ballot, record };
        for to in &attempt.peers {
            let message = Message::Accept { vote: vote.clone() };
            self.outputs.push_back(Output::Send { to: *to, message });
        }
        self.acceptor.accepted = Some(vote);
        self.persist();
        self.defer(Deferred::OwnVote(ballot));
    }

    pub(super) fn handle_message(&mut self, from: NodeKey, message: Message) {
        match message {
            Message::Query => self.reply_decided(from),
            Message::Prepare { ballot } => self.handle_prepare(from, ballot),
            Message::Promise { ballot, accepted } => {
                if let Some(attempt) = self.attempt_of(from, ballot)
                    && attempt.record.is_none()
                {
                    attempt.promises.insert(from, accepted);
                }
            }
            Message::Reject { ballot, promised } => {
                if promised > ballot && self.attempt_of(from, ballot).is_some() {
                    self.round_seen = self.round_seen.max(promised.round);
                    self.attempt = None;
                }
            }
            Message::Accept { vote } => self.handle_accept(from, vote),
            Message::Accepted { ballot } => {
                if self.attempt_of(from, ballot).is_some() {
                    self.count_vote(from, ballot);
                }
            }
            Message::Decided { record } => self.decide(record),
            Message::ClusterExists { .. } => {}
        }
    }

    /// Call this method when the write identified by `token` and all earlier writes have reached
    /// the disk.
    pub(super) fn persisted(&mut self, token: u64) {
        self.token_persisted = self.token_persisted.max(token.min(self.token_issued));
        while self.deferred.front().is_some_and(|(token, _)| *token <= self.token_persisted) {
            if let Some((_, deferred)) = self.deferred.pop_front() {
                self.release(deferred);
            }
        }
    }

    fn handle_prepare(&mut self, from: NodeKey, ballot: Ballot) {
        if self.acceptor.decided.is_some() {
            self.reply_decided(from);
        } else if ballot.by != from {
            // Ignore a `Prepare` message whose sender is not the ballot's proposer.
        } else if let Some(promised) = self.acceptor.promised.filter(|p| *p > ballot) {
            self.send(from, Message::Reject { ballot, promised });
        } else {
            if self.acceptor.promised != Some(ballot) {
                self.acceptor.promised = Some(ballot);
                self.persist();
            }
            let accepted = self.acceptor.accepted.clone();
            self.defer(Deferred::Reply(from, Message::Promise { ballot, accepted }));
        }
    }

    fn handle_accept(&mut self, from: NodeKey, vote: Vote) {
        let ballot = vote.ballot;
        if self.acceptor.decided.is_some() {
            self.reply_decided(from);
        } else if ballot.by != from {
            // Ignore an `Accept` message whose sender is not the ballot's proposer.
        } else if let Some(promised) = self.acceptor.promised.filter(|p| *p > ballot) {
            self.send(from, Message::Reject { ballot, promised });
        } else {
            if self.acceptor.accepted.as_ref() != Some(&vote) {
                self.acceptor.promised = Some(ballot);
                self.acceptor.accepted = Some(vote);
                self.persist();
            }
            self.defer(Deferred::Reply(from, Message::Accepted { ballot }));
        }
    }

    fn attempt_of(&mut self, from: NodeKey, ballot: Ballot) -> Option<&mut Attempt> {
        self.attempt.as_mut().filter(|a| a.ballot == ballot && a.peers.contains(&from))
    }

    fn count_vote(&mut self, from: NodeKey, ballot: Ballot) {
        let Some(attempt) = self.attempt.as_mut().filter(|a| a.ballot == ballot) else { return };
        let Some(record) = attempt.record.clone() else { return };
        attempt.votes.insert(from);
        if attempt.votes.len() >= self.majority {
            self.decide(record);
        }
    }

    /// Persists the value that Paxos chose, and then reports it. Paxos chooses only one value. If a
    /// peer later announces a second Paxos result, the peer must be describing another cluster, so
    /// this node ignores the announcement.
    fn decide(&mut self, record: BootstrapRecord) {
        if self.acceptor.decided.is_none() {
            self.acceptor.decided = Some(record);
            self.persist();
            self.defer(Deferred::Learnt);
        }
    }

    fn reply_decided(&mut self, to: NodeKey) {
        if let Some(record) = self.acceptor.decided.clone() {
            self.defer(Deferred::Reply(to, Message::Decided { record }));
        }
    }

    fn send(&mut self, to: NodeKey, message: Message) {
        self.outputs.push_back(Output::Send { to, message });
    }

    fn persist(&mut self) {
        self.token_issued += 1;
        let bytes = self.acceptor.to_bytes();
        self.outputs.push_back(Output::Persist { token: self.token_issued, bytes });
    }

    /// Delays an action until the node's latest disk write has completed. For example, the node
    /// waits for the disk before it sends a Paxos response or counts its own vote.
    fn defer(&mut self, deferred: Deferred) {
        if self.token_persisted == self.token_issued {
            self.release(deferred);
        } else if !self.deferred.iter().any(|(_, other)| *other == deferred) {
            // If a peer repeats its request while the disk write is pending, queue only one
            // response. Otherwise, on a slow disk, every retry by the peer would add another copy
            // of the same response to the queue.
            self.deferred.push_back((self.token_issued, deferred));
        }
    }

    fn release(&mut self, deferred: Deferred) {
        match deferred {
            Deferred::Reply(to, message) => self.send(to, message),
            Deferred::OwnVote(ballot) => self.count_vote(self.me, ballot),
            Deferred::OwnPromise(ballot, accepted) => {
                let me = self.me;
                let Some(attempt) = self.attempt.as_mut().filter(|a| a.ballot == ballot) else {
                    return;
                };
                attempt.promises.insert(me, accepted);
                for to in attempt.peers.clone() {
                    self.send(to, Message::Prepare { ballot });
                }
            }
            Deferred::Learnt => {
                let peers = self.attempt.take().map(|attempt| attempt.peers).unwrap_or_default();
                let Some(record) = self.acceptor.decided.clone() else { return };
                for to in peers {
                    self.send(to, Message::Decided { record: record.clone() });
                }
                self.outputs.push_back(Output::Decided(record));
            }
        }
    }
}

/// Computes the hash that the model checker uses to compare node states. The hash includes the
/// number of pending disk writes, but not the total number of writes, so that equivalent states
/// have the same hash.
#[cfg(test)]
impl core::hash::Hash for Paxos {
    fn hash<H: core::hash::Hasher>(&self, hasher: &mut H) {
        let awaited = |(token, deferred)| (self.token_issued - token, deferred);
        let deferred: Vec<_> =
            self.deferred.iter().map(|(token, deferred)| awaited((token, deferred))).collect();
        (self.token_issued - self.token_persisted, deferred).hash(hasher);
        (&self.acceptor, self.round_seen, &self.attempt, &self.outputs).hash(hasher);
    }
}
