//! Founds a cluster: empty nodes that start together become exactly one cluster.
//!
//! All nodes have the same list of seeds. The seeds agree on one [`Genesis`] by single-decree
//! Paxos, with a majority of the list. The genesis lists the voters, which start Raft with it.
//! Every other node asks the cluster for admission. Nodes that find each other by discovery have no
//! list. Each of them is a seed, and they need a majority of the number of nodes that they expect.
//!
//! This module does no I/O: it takes [`Hello`]s and [`Message`]s of authenticated peers, and
//! returns [`Effect`]s. The network can lose, repeat and reorder messages. Duties of the caller:
//!
//! * Drain [`Founding::poll_effect`] after each call.
//! * Write and sync the bytes of [`Effect::Persist`] before calling [`Founding::handle_persisted`].
//!   A node that loses its persisted bytes could vote twice.
//! * Send [`Founding::hello`] when a link opens, and again on all links when the founding has
//!   ended. A node that did not take part in the vote learns of the new cluster only from a Hello.
//!
//! Rules of the founding:
//!
//! * Each address of the seed list has one vote. A node that claims several seed addresses votes
//!   only for the first one. A node with a wiped disk may have voted before, so it must not vote
//!   again under its new key.
//! * If the seed list of a node differs from that of the others, the node does not vote, and the
//!   operator gets a warning.
//! * The seeds propose one after the other, in the order of their keys. If two proposers conflict,
//!   random waits end the conflict.
//! * When a node finds an existing cluster, it stops proposing, unless it has already accepted a
//!   genesis. The accepted genesis might be that of the existing cluster. A node that has only made
//!   a Paxos promise first asks the existing cluster whether it is a voter there.
//!
//! The seed list must not change while a cluster is being founded, because the list determines
//! which nodes can vote. Two seed lists whose majorities do not overlap can found two clusters.

mod decree;
mod electorate;
mod message;
mod seeds;
mod warning;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use clock::{Duration, Instant};
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use crate::identity::{NodeKey, PeerAddress};
use decree::{Decree, Output, Standing};

pub use decree::MemoryError;
pub use electorate::{Electorate, LONG_SIGHT, SIGHT};
pub use message::{
    Ballot, Genesis, Hello, LABEL_MAX, MESSAGE_LEN_MAX, Message, MessageError, ROUND_MAX,
    SEALED_KEY_MAX, Vote, Voter,
};
pub use seeds::{SEEDS_MAX, SeedList, SeedListError};
pub use warning::Warning;

/// How long a Paxos proposer waits for more promises after it has a majority.
pub const GATHER: Duration = Duration::from_secs(1);
/// Maximum duration of one ballot.
pub const PATIENCE: Duration = Duration::from_secs(4);
/// Delay between the first ballots of two consecutive seeds, in the order of their keys.
pub const TURN: Duration = Duration::from_secs(2);
/// Interval at which a node asks the others whether there is a decision.
pub const ASK_EVERY: Duration = Duration::from_secs(1);
/// Waiting time after the first failed ballot. Each further failed ballot doubles the waiting time,
/// up to 16 times this value.
const BACKOFF: Duration = Duration::from_millis(500);
/// A node remembers up to this many warnings, so that it does not repeat them.
const WARNINGS_MAX: usize = 64;

/// The data that a node needs to found a cluster together with other nodes.
#[derive(Clone, Debug)]
pub struct Config {
    /// The key that identifies the node.
    pub key: NodeKey,
    /// The node's name.
    pub name: String,
    /// The node's own address. If the node is a seed, the seed list contains its address.
    pub address: PeerAddress,
    /// The nodes that can vote.
    pub electorate: Electorate,
    /// Random cluster identifier for the genesis that this node can propose.
    pub cluster_id: [u8; 16],
    /// Encrypted data key for the genesis that this node can propose.
    pub sealed_key: Vec<u8>,
}

/// An action that the caller must carry out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The cluster exists, and this node is not one of its voters. Ask a member of the existing
    /// cluster for admission.
    AskAdmission {
        /// Identifier of the cluster.
        cluster_id: [u8; 16],
        /// The member to ask for admission.
        of: NodeKey,
        /// The address at which the member listens, according to the member itself.
        address: String,
    },
    /// The cluster exists, and this node is one of its first voters. After a restart, the node can
    /// report the decision a second time.
    Decided(Genesis),
    /// Replace the stored record by these bytes, sync it, and then call
    /// [`Founding::handle_persisted`].
    Persist {
        /// Number of this write, which the caller must pass to [`Founding::handle_persisted`].
        token: u64,
        /// The new content of the stored record. After a restart, [`Founding::new`] needs the
        /// stored record.
        bytes: Vec<u8>,
    },
    /// Send this message to the peer `to`, if there is a link to it.
    Send {
        /// The key of the receiver.
        to: NodeKey,
        /// The message to send.
        message: Message,
    },
    /// Show this warning to the operator. The node does not repeat a warning.
    Warn(Warning),
}

/// A seed that can vote, with its name and address.
#[derive(Clone, Debug)]
struct Seat {
    name: String,
    address: PeerAddress,
}

/// The state of a cluster's founding, as one node sees it. Keep this value after the decision,
/// because slow seeds can still ask for the decision.
#[derive(Debug)]
pub struct Founding {
    config: Config,
    rng: ChaCha12Rng,
    /// The Paxos acceptor and proposer of this node. A node that is not a seed has no vote, and
    /// only learns the decision.
    decree: Decree,
    /// The seeds that can vote, by node key. If this node is a seed, the map also contains this
    /// node.
    seats: BTreeMap<NodeKey, Seat>,
    /// Nodes that have reported that they are members of a cluster.
    settled: BTreeSet<NodeKey>,
    /// Time at which this node next asks for a decision or opens a ballot.
    wake: Instant,
    /// Time at which this node stops waiting for more promises and proposes a genesis.
    gather_until: Option<Instant>,
    attempts: u32,
    /// Whether the caller allows this node to open a ballot.
    is_permitted: bool,
    concluded: bool,
    warned: BTreeSet<Warning>,
    effects: VecDeque<Effect>,
}

impl Founding {
    /// Begins the founding of a cluster, or continues it from the last stored record.
    ///
    /// * `seed`: random bytes from which the node draws its random waits. Each node must get
    ///   different random bytes.
    /// * Errors: the stored record cannot be used. A node whose stored record cannot be used must
    ///   not start.
    pub fn new(
        now: Instant,
        config: Config,
        seed: [u8; 32],
        durable: Option<&[u8]>,
    ) -> Result<Self, MemoryError> {
        let mut founding = Self {
            rng: ChaCha12Rng::from_seed(seed),
            decree: Decree::new(config.key, config.electorate.majority(1), durable)?,
            seats: BTreeMap::new(),
            settled: BTreeSet::new(),
            wake: now + ASK_EVERY,
            gather_until: None,
            attempts: 0,
            is_permitted: true,
            concluded: false,
            warned: BTreeSet::new(),
            effects: VecDeque::new(),
            config,
        };
        let config = &founding.config;
        if config.electorate.admits(&config.address) {
            let seat = Seat { name: config.name.clone(), address: config.address.clone() };
            founding.seats.insert(config.key, seat);
            founding.settle_down(now);
        } else {
            founding.warn(Warning::NotASeed(founding.config.address.clone()));
        }
        founding.drain_decree();
        Ok(founding)
    }

    /// The Hello that the caller sends when a link opens.
    pub fn hello(&self) -> Hello {
        let decided = self.decree.memory().decided.as_ref();
        let ours = decided.filter(|genesis| genesis.raft_id(self.config.key).is_some());
        Hello {
            name: self.config.name.clone(),
            address: self.config.address.to_string(),
            seeds: self.config.electorate.hash(),
            cluster: ours.map(|genesis| genesis.cluster_id),
        }
    }

    /// Call this when a peer has sent a Hello on a new link.
    ///
    /// The caller must first check the address in the Hello. If `hello.address` is a seed address,
    /// the node at this address must have the key `from`. A node with a copied configuration could
    /// otherwise vote in place of the seed.
    pub fn handle_hello(&mut self, now: Instant, from: NodeKey, hello: &Hello) {
        if from == self.config.key || self.concluded {
            return;
        }
        if let Some(cluster_id) = hello.cluster {
            self.meet_settled(from, cluster_id, &hello.address);
        } else if self.take_seat(from, hello) {
            self.settle_down(now);
        }
    }

    /// Call this when a peer that discovery has found can no longer be reached. A seed list keeps
    /// its seeds, but discovery must not wait for a node that has gone.
    pub fn handle_lost(&mut self, now: Instant, peer: NodeKey) {
        let is_expected = matches!(self.config.electorate, Electorate::Expected(_));
        if is_expected && peer != self.config.key && self.seats.remove(&peer).is_some() {
            self.settle_down(now);
        }
    }

    /// Allows or forbids this node to open a ballot. The node still votes in the ballots of others.
    pub fn permit(&mut self, now: Instant, is_permitted: bool) {
        if core::mem::replace(&mut self.is_permitted, is_permitted) != is_permitted && is_permitted
        {
            self.settle_down(now);
        }
    }

    /// Whether this peer votes together with this node.
    pub fn votes_with(&self, peer: NodeKey) -> bool {
        self.seats.contains_key(&peer)
    }

    /// The number of voting nodes that this node sees, and the number that a founding needs.
    pub fn attendance(&self) -> (usize, usize) {
        (self.seats.len(), self.config.electorate.majority(self.seats.len()))
    }

    /// Whether fewer nodes vote with this one than discovery expects.
    pub fn misses_some(&self) -> bool {
        matches!(self.config.electorate, Electorate::Expected(count) if self.seats.len() < count)
    }

    /// Call this when a peer has sent a message.
    pub fn handle_message(&mut self, now: Instant, from: NodeKey, message: Message) {
        if self.is_done_elsewhere() || from == self.config.key {
            return;
        }
        let before = self.decree.standing();
        match &message {
            Message::Ask => self.decree.handle_message(from, message),
            Message::Decided { genesis } => {
                self.end_with(genesis, from);
                self.decree.handle_message(from, message);
            }
            Message::Elsewhere { cluster_id, address } => {
                if self.decree.memory().accepted.is_none() {
                    self.ask_admission(*cluster_id, from, address.clone());
                }
            }
            Message::Prepare { .. }
            | Message::Promise { .. }
            | Message::Refuse { .. }
            | Message::Accept { .. }
            | Message::Accepted { .. } => {
                let both_vote = self.is_seed() && self.seats.contains_key(&from);
                if both_vote || self.decree.memory().decided.is_some() {
                    self.decree.handle_message(from, message);
                }
            }
        }
        self.after_decree(now, before);
    }

    /// Call this when the bytes of [`Effect::Persist`] are on disk.
    pub fn handle_persisted(&mut self, now: Instant, token: u64) {
        let before = self.decree.standing();
        self.decree.persisted(token);
        self.after_decree(now, before);
    }

    /// Does all work that is due at `now`: proposes a genesis, gives up a ballot, or asks for the
    /// decision.
    pub fn handle_timeout(&mut self, now: Instant) {
        if self.concluded {
            return;
        }
        if self.gather_until.is_some_and(|at| at <= now) {
            self.propose();
        }
        if self.wake <= now {
            self.try_again(now);
        }
        self.drain_decree();
    }

    /// The time at which [`Self::handle_timeout`] must be called next, and the reason; `None` after
    /// the founding has ended.
    pub fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        let wake = (self.wake, "founding");
        let gather = self.gather_until.map(|at| (at, "founding: promises"));
        (!self.concluded).then(|| gather.map_or(wake, |gather| gather.min(wake)))
    }

    /// Returns the next action for the caller; `None` if there is none.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Returns whether this node has asked another cluster for admission. The other cluster gives
    /// this node a new Raft id, so the node must no longer vote with the other seeds. Otherwise,
    /// the seeds could found a cluster with a voter that never takes part.
    fn is_done_elsewhere(&self) -> bool {
        self.concluded && self.decree.memory().decided.is_none()
    }

    fn is_seed(&self) -> bool {
        self.seats.contains_key(&self.config.key)
    }

    fn warn(&mut self, warning: Warning) {
        if self.warned.len() < WARNINGS_MAX && self.warned.insert(warning.clone()) {
            self.effects.push_back(Effect::Warn(warning));
        }
    }

    /// Handles a Hello from a member of an existing cluster. Only a node that has made a Paxos
    /// promise can already be a voter of an existing cluster. A node without a Paxos promise asks
    /// the member for admission.
    fn meet_settled(&mut self, from: NodeKey, cluster_id: [u8; 16], address: &str) {
        if self.decree.memory().promised.is_none() {
            self.ask_admission(cluster_id, from, address.to_owned());
            return;
        }
        if self.settled.len() < SEEDS_MAX {
            self.settled.insert(from);
        }
        self.effects.push_back(Effect::Send { to: from, message: Message::Ask });
    }

    /// Accepts another seed as a voter, if the seed has the same seed list and a valid address.
    ///
    /// * Returns whether the seed is a new voter.
    fn take_seat(&mut self, from: NodeKey, hello: &Hello) -> bool {
        let (key, name) = (from, hello.name.clone());
        if hello.seeds != self.config.electorate.hash() {
            self.warn(match self.config.electorate {
                Electorate::Seeds(_) => Warning::OtherSeeds { key, name },
                Electorate::Expected(_) => Warning::OtherExpectation { key, name },
            });
            return false;
        }
        let Ok(address) = hello.address.parse::<PeerAddress>() else { return false };
        if !self.config.electorate.admits(&address) || self.seats.contains_key(&from) {
            return false;
        }
        if let Electorate::Expected(count) = self.config.electorate {
            if self.seats.values().any(|seat| seat.name == name) {
                self.warn(Warning::SameName(name));
                return false;
            }
            if self.seats.len() >= count && count > 1 {
                self.warn(Warning::TooMany(count));
            }
            if self.seats.len() >= SEEDS_MAX {
                return false;
            }
        }
        let holder = self.seats.iter().find(|(_, seat)| seat.address == address);
        if let Some((holder, _)) = holder {
            let holder = *holder;
            self.warn(Warning::SeedTaken { address, holder, claimant: from });
            return false;
        }
        self.seats.insert(from, Seat { name, address });
        true
    }

    /// Sets the time at which this node opens its first ballot. If all seeds have sent a Hello, the
    /// seed with the smallest key opens its ballot at once.
    fn settle_down(&mut self, now: Instant) {
        if !self.is_seed() || !self.has_majority() || self.decree.is_attempting() {
            return;
        }
        let sight = self.config.electorate.sight(self.seats.len());
        let rank = self.rank();
        let jitter = if rank == 0 { Duration::ZERO } else { self.jitter(TURN / 2) };
        self.wake = now + sight + TURN * rank + jitter;
    }

    fn has_majority(&self) -> bool {
        let (present, needed) = self.attendance();
        present >= needed
    }

    /// Number of voting seeds whose key is smaller than that of this node; at most [`SEEDS_MAX`].
    fn rank(&self) -> u32 {
        let smaller = self.seats.keys().filter(|key| **key < self.config.key).count();
        u32::try_from(smaller).unwrap_or(u32::MAX)
    }

    /// Returns a random duration between zero and `most`.
    fn jitter(&mut self, most: Duration) -> Duration {
        most / 1_000 * (self.rng.next_u32() % 1_001)
    }

    /// Gives up a ballot that took too long. If no ballot is open, the node asks all known nodes
    /// whether a decision exists. If this node can propose a genesis, it also opens a ballot.
    fn try_again(&mut self, now: Instant) {
        if self.decree.is_attempting() {
            self.decree.abandon();
            return self.back_off(now);
        }
        self.wake = now + ASK_EVERY;
        let me = self.config.key;
        let peers: BTreeSet<_> = self.seats.keys().copied().filter(|key| *key != me).collect();
        for to in self.settled.union(&peers) {
            self.effects.push_back(Effect::Send { to: *to, message: Message::Ask });
        }
        let may_found = self.settled.is_empty() || self.decree.memory().accepted.is_some();
        if self.is_seed() && self.has_majority() && may_found && self.is_permitted {
            self.decree.need(self.attendance().1);
            self.decree.begin(peers);
            self.wake = now + PATIENCE;
        }
    }

    fn back_off(&mut self, now: Instant) {
        self.gather_until = None;
        let doubled = BACKOFF * (1 << self.attempts.min(4));
        self.attempts = self.attempts.saturating_add(1);
        self.wake = now + doubled / 2 + self.jitter(doubled) + TURN / 2 * self.rank();
    }

    /// After a message or a finished write, checks whether this node must propose a genesis or
    /// wait.
    fn after_decree(&mut self, now: Instant, before: Standing) {
        if !self.concluded {
            match self.decree.promisers() {
                Some((_, true)) => self.propose(),
                Some((_, false)) if self.gather_until.is_none() => {
                    self.gather_until = Some(now + GATHER);
                }
                Some((_, false)) | None => {}
            }
            let after = self.decree.standing();
            let of_another = after.promised.filter(|ballot| ballot.by != self.config.key);
            if before.is_attempting && !after.is_attempting {
                self.back_off(now);
            } else if !after.is_attempting && of_another.is_some() && after != before {
                // Another node has an open ballot. This node waits a while before it opens a ballot
                // of its own.
                let patience = now + PATIENCE + self.jitter(PATIENCE);
                self.wake = self.wake.max(patience);
            }
        }
        self.drain_decree();
    }

    /// Proposes a genesis whose voters are the seeds that answered the ballot with a promise.
    fn propose(&mut self) {
        self.gather_until = None;
        let Some((promisers, _)) = self.decree.promisers() else { return };
        let seats = promisers.iter().filter_map(|key| Some((*key, self.seats.get(key)?)));
        let voters = (1..).zip(seats).map(|(raft_id, (key, seat))| Voter {
            raft_id,
            key,
            name: seat.name.clone(),
            address: seat.address.to_string(),
        });
        let voters = voters.collect();
        self.decree.propose(Genesis {
            cluster_id: self.config.cluster_id,
            voters,
            sealed_key: self.config.sealed_key.clone(),
        });
    }

    fn drain_decree(&mut self) {
        while let Some(output) = self.decree.poll_output() {
            match output {
                Output::Persist { token, bytes } => {
                    self.effects.push_back(Effect::Persist { token, bytes });
                }
                Output::Send { to, message } => {
                    self.effects.push_back(Effect::Send { to, message });
                }
                Output::Decided(genesis) => {
                    self.end_with(&genesis, self.config.key);
                    self.tell_decided(genesis);
                }
            }
        }
    }

    /// Asks a voter for admission if this node is not a voter itself. The node asks `teller` if
    /// `teller` is a voter, and otherwise the first voter.
    fn end_with(&mut self, genesis: &Genesis, teller: NodeKey) {
        if genesis.raft_id(self.config.key).is_none() {
            let told = genesis.voters.iter().find(|voter| voter.key == teller);
            let Some(of) = told.or(genesis.voters.first()) else { return };
            self.ask_admission(genesis.cluster_id, of.key, of.address.clone());
        }
    }

    fn tell_decided(&mut self, genesis: Genesis) {
        if !self.concluded {
            self.concluded = true;
            self.effects.push_back(Effect::Decided(genesis));
        }
    }

    fn ask_admission(&mut self, cluster_id: [u8; 16], of: NodeKey, address: String) {
        if !self.concluded {
            self.concluded = true;
            self.effects.push_back(Effect::AskAdmission { cluster_id, of, address });
        }
    }
}

/// Returns a member's answer to a message from a node without a cluster; `None` if there is no
/// answer.
///
/// * `genesis`: the first state of the member's cluster, which the member reads from the log. If
///   the genesis lists the asking node as a voter, the answer must contain the genesis. The node
///   would otherwise join with a new Raft id, and its old Raft id would remain a missing voter.
pub fn answer_as_member(
    cluster_id: [u8; 16],
    address: &PeerAddress,
    genesis: Option<&Genesis>,
    message: &Message,
) -> Option<Message> {
    match message {
        Message::Ask | Message::Prepare { .. } | Message::Accept { .. } => Some(match genesis {
            Some(genesis) => Message::Decided { genesis: genesis.clone() },
            None => Message::Elsewhere { cluster_id, address: address.to_string() },
        }),
        Message::Promise { .. }
        | Message::Refuse { .. }
        | Message::Accepted { .. }
        | Message::Decided { .. }
        | Message::Elsewhere { .. } => None,
    }
}

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;
