//! Single-decree Paxos, which the seed nodes use to agree on the initial state of a new cluster.
//! The agreed value is called the founding record (`Genesis`). This module implements one node's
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

use super::message::{Ballot, Genesis, Message, ROUND_MAX, Vote, encode};
use crate::identity::NodeKey;

/// Version of the on-disk format of the Paxos acceptor's state ([`Memory`]). The version number is
/// the first byte of the stored state.
const VERSION: u8 = 1;

/// The reasons why a node cannot load its Paxos state from disk. A node that cannot load its Paxos
/// state must not start, because it would forget its promises.
#[derive(Debug, thiserror::Error)]
pub enum MemoryError {
    /// The Paxos state on disk is corrupt.
    #[error(
        "the record of the founding is damaged: this node may have voted and must not vote again; \
         set its data folder aside, it then joins with a new identity"
    )]
    Damaged(#[from] minicbor::decode::Error),
    /// The Paxos state on disk was written by a newer version of Tern.
    #[error("the record of the founding has version {0}, this program knows {VERSION}: upgrade it")]
    Version(u8),
}

/// The state that a Paxos acceptor must persist across restarts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Encode, Decode)]
pub(super) struct Memory {
    /// The highest ballot that this acceptor has promised. The acceptor rejects any ballot lower
    /// than the promised ballot.
    #[n(0)]
    pub(super) promised: Option<Ballot>,
    #[n(1)]
    pub(super) accepted: Option<Vote>,
    #[n(2)]
    pub(super) decided: Option<Genesis>,
}

impl Memory {
    fn from_bytes(bytes: &[u8]) -> Result<Self, MemoryError> {
        match bytes.split_first() {
            Some((&VERSION, rest)) => Ok(minicbor::decode(rest)?),
            Some((version, _)) => Err(MemoryError::Version(*version)),
            None => Err(MemoryError::Version(0)),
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
    Decided(Genesis),
    Persist { token: u64, bytes: Vec<u8> },
    Send { to: NodeKey, message: Message },
}

/// A summary of this node's Paxos state. The summary holds the highest promised ballot and a flag
/// that is set while the node acts as proposer. The caller reads this value before and after
/// handling an input, to detect whether the input changed anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Standing {
    pub(super) promised: Option<Ballot>,
    pub(super) is_attempting: bool,
}

/// An output that is held back until the node's latest disk write has completed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Held {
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
    genesis: Option<Genesis>,
    votes: BTreeSet<NodeKey>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Decree {
    me: NodeKey,
    majority: usize,
    memory: Memory,
    /// The highest Paxos round number reported in any rejection that this node has received.
    round_seen: u64,
    token_issued: u64,
    token_persisted: u64,
    held: VecDeque<(u64, Held)>,
    attempt: Option<Attempt>,
    outputs: VecDeque<Output>,
}

impl Decree {
    pub(super) fn new(
        me: NodeKey,
        majority: usize,
        durable: Option<&[u8]>,
    ) -> Result<Self, MemoryError> {
        let memory = durable.map_or_else(|| Ok(Memory::default()), Memory::from_bytes)?;
        let outputs = memory.decided.clone().map(Output::Decided).into_iter().collect();
        Ok(Self {
            me,
            majority,
            memory,
            round_seen: 0,
            token_issued: 0,
            token_persisted: 0,
            held: VecDeque::new(),
            attempt: None,
            outputs,
        })
    }

    pub(super) fn memory(&self) -> &Memory {
        &self.memory
    }

    pub(super) fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    pub(super) fn standing(&self) -> Standing {
        Standing { promised: self.memory.promised, is_attempting: self.attempt.is_some() }
    }

    /// Returns whether this node is currently running a Paxos ballot as proposer.
    pub(super) fn is_attempting(&self) -> bool {
        self.attempt.is_some()
    }

    /// Returns the nodes that have sent a promise for this node's ballot. The returned flag is
    /// `true` if all recipients of the `Prepare` message have sent a promise. Returns `None` unless
    /// the ballot is in Paxos phase 1 and a majority of the nodes have sent promises.
    pub(super) fn promisers(&self) -> Option<(BTreeSet<NodeKey>, bool)> {
        let attempt = self.attempt.as_ref().filter(|attempt| attempt.genesis.is_none())?;
        let promisers: BTreeSet<_> = attempt.promises.keys().copied().collect();
        let all = promisers.len() > attempt.peers.len();
        (promisers.len() >= self.majority).then_some((promisers, all))
    }

    /// Starts a Paxos ballot with a higher round number than any that this node has seen. The node
    /// first writes the new ballot number to disk, and only then sends the Paxos `Prepare` message
    /// to its peers.
    pub(super) fn begin(&mut self, peers: BTreeSet<NodeKey>) {
        let promised = self.memory.promised.map_or(0, |ballot| ballot.round);
        let ballot = Ballot { round: promised.max(self.round_seen) + 1, by: self.me };
        if self.memory.decided.is_some() || ballot.round > ROUND_MAX {
            return;
        }
        self.memory.promised = Some(ballot);
        self.attempt = Some(Attempt {
            ballot,
            peers,
            promises: BTreeMap::new(),
            genesis: None,
            votes: BTreeSet::new(),
        });
        self.persist();
        self.hold(Held::OwnPromise(ballot, self.memory.accepted.clone()));
    }

    /// Sets the number of votes that the next Paxos ballot needs to succeed. The caller must ensure
    /// that the required number of votes is more than half of all eligible voters.
    pub(super) fn need(&mut self, majority: usize) {
        self.majority = majority;
    }

    pub(super) fn abandon(&mut self) {
        self.attempt = None;
    }

    /// Completes Paxos phase 1 and starts phase 2 by proposing a value, the new cluster's founding
    /// record. If any acceptor has already accepted a proposal, the node proposes the accepted
    /// value with the highest ballot. If no acceptor has accepted a proposal yet, the node proposes
    /// the value passed in by the caller.
    pub(super) fn propose(&mut self, fresh: Genesis) {
        if self.promisers().is_none() {
            return;
        }
        let Some(attempt) = &mut self.attempt else { return };
        let ballot = attempt.ballot;
        if self.memory.promised != Some(ballot) {
            // This node's ballot has failed, because in the meantime this node has made a promise
            // to another proposer with a higher ballot.
            self.attempt = None;
            return;
        }
        let promises = core::mem::take(&mut attempt.promises);
        let earlier = promises.into_values().flatten().max_by_key(|vote| vote.ballot);
        let genesis = earlier.map_or(fresh, |vote| vote.genesis);
        attempt.genesis = Some(genesis.clone());
        let vote = Vote { ballot, genesis };
        for to in &attempt.peers {
            let message = Message::Accept { vote: vote.clone() };
            self.outputs.push_back(Output::Send { to: *to, message });
        }
        self.memory.accepted = Some(vote);
        self.persist();
        self.hold(Held::OwnVote(ballot));
    }

    pub(super) fn handle_message(&mut self, from: NodeKey, message: Message) {
        match message {
            Message::Ask => self.answer_decided(from),
            Message::Prepare { ballot } => self.handle_prepare(from, ballot),
            Message::Promise { ballot, accepted } => {
                if let Some(attempt) = self.attempt_of(from, ballot)
                    && attempt.genesis.is_none()
                {
                    attempt.promises.insert(from, accepted);
                }
            }
            Message::Refuse { ballot, promised } => {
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
            Message::Decided { genesis } => self.decide(genesis),
            Message::Elsewhere { .. } => {}
        }
    }

    /// Call this method when the write identified by `token` and all earlier writes have reached
    /// the disk.
    pub(super) fn persisted(&mut self, token: u64) {
        self.token_persisted = self.token_persisted.max(token.min(self.token_issued));
        while self.held.front().is_some_and(|(token, _)| *token <= self.token_persisted) {
            if let Some((_, held)) = self.held.pop_front() {
                self.release(held);
            }
        }
    }

    fn handle_prepare(&mut self, from: NodeKey, ballot: Ballot) {
        if self.memory.decided.is_some() {
            self.answer_decided(from);
        } else if ballot.by != from {
            // Ignore a `Prepare` message whose sender is not the ballot's proposer.
        } else if let Some(promised) = self.memory.promised.filter(|p| *p > ballot) {
            self.send(from, Message::Refuse { ballot, promised });
        } else {
            if self.memory.promised != Some(ballot) {
                self.memory.promised = Some(ballot);
                self.persist();
            }
            let accepted = self.memory.accepted.clone();
            self.hold(Held::Reply(from, Message::Promise { ballot, accepted }));
        }
    }

    fn handle_accept(&mut self, from: NodeKey, vote: Vote) {
        let ballot = vote.ballot;
        if self.memory.decided.is_some() {
            self.answer_decided(from);
        } else if ballot.by != from {
            // Ignore an `Accept` message whose sender is not the ballot's proposer.
        } else if let Some(promised) = self.memory.promised.filter(|p| *p > ballot) {
            self.send(from, Message::Refuse { ballot, promised });
        } else {
            if self.memory.accepted.as_ref() != Some(&vote) {
                self.memory.promised = Some(ballot);
                self.memory.accepted = Some(vote);
                self.persist();
            }
            self.hold(Held::Reply(from, Message::Accepted { ballot }));
        }
    }

    fn attempt_of(&mut self, from: NodeKey, ballot: Ballot) -> Option<&mut Attempt> {
        self.attempt.as_mut().filter(|a| a.ballot == ballot && a.peers.contains(&from))
    }

    fn count_vote(&mut self, from: NodeKey, ballot: Ballot) {
        let Some(attempt) = self.attempt.as_mut().filter(|a| a.ballot == ballot) else { return };
        let Some(genesis) = attempt.genesis.clone() else { return };
        attempt.votes.insert(from);
        if attempt.votes.len() >= self.majority {
            self.decide(genesis);
        }
    }

    /// Persists the value that Paxos chose, and then reports it. Paxos chooses only one value. If a
    /// peer later announces a second Paxos result, the peer must be describing another cluster, so
    /// this node ignores the announcement.
    fn decide(&mut self, genesis: Genesis) {
        if self.memory.decided.is_none() {
            self.memory.decided = Some(genesis);
            self.persist();
            self.hold(Held::Learnt);
        }
    }

    fn answer_decided(&mut self, to: NodeKey) {
        if let Some(genesis) = self.memory.decided.clone() {
            self.hold(Held::Reply(to, Message::Decided { genesis }));
        }
    }

    fn send(&mut self, to: NodeKey, message: Message) {
        self.outputs.push_back(Output::Send { to, message });
    }

    fn persist(&mut self) {
        self.token_issued += 1;
        let bytes = self.memory.to_bytes();
        self.outputs.push_back(Output::Persist { token: self.token_issued, bytes });
    }

    /// Delays an action until the node's latest disk write has completed. For example, the node
    /// waits for the disk before it sends a Paxos response or counts its own vote.
    fn hold(&mut self, held: Held) {
        if self.token_persisted == self.token_issued {
            self.release(held);
        } else if !self.held.iter().any(|(_, other)| *other == held) {
            // If a peer repeats its request while the disk write is pending, queue only one
            // response. Otherwise, on a slow disk, every retry by the peer would add another copy
            // of the same response to the queue.
            self.held.push_back((self.token_issued, held));
        }
    }

    fn release(&mut self, held: Held) {
        match held {
            Held::Reply(to, message) => self.send(to, message),
            Held::OwnVote(ballot) => self.count_vote(self.me, ballot),
            Held::OwnPromise(ballot, accepted) => {
                let me = self.me;
                let Some(attempt) = self.attempt.as_mut().filter(|a| a.ballot == ballot) else {
                    return;
                };
                attempt.promises.insert(me, accepted);
                for to in attempt.peers.clone() {
                    self.send(to, Message::Prepare { ballot });
                }
            }
            Held::Learnt => {
                let peers = self.attempt.take().map(|attempt| attempt.peers).unwrap_or_default();
                let Some(genesis) = self.memory.decided.clone() else { return };
                for to in peers {
                    self.send(to, Message::Decided { genesis: genesis.clone() });
                }
                self.outputs.push_back(Output::Decided(genesis));
            }
        }
    }
}

/// Computes the hash that the model checker uses to compare node states. The hash includes the
/// number of pending disk writes, but not the total number of writes, so that equivalent states
/// have the same hash.
#[cfg(test)]
impl core::hash::Hash for Decree {
    fn hash<H: core::hash::Hasher>(&self, hasher: &mut H) {
        let awaited = |(token, held)| (self.token_issued - token, held);
        let held: Vec<_> = self.held.iter().map(|(token, held)| awaited((token, held))).collect();
        (self.token_issued - self.token_persisted, held).hash(hasher);
        (&self.memory, self.round_seen, &self.attempt, &self.outputs).hash(hasher);
    }
}
