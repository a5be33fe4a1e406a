//! Cluster bootstrap: makes a group of new nodes form exactly one cluster.
//!
//! All nodes are configured with the same list of seed nodes. The seed nodes use single-decree
//! Paxos to agree on the cluster's [`BootstrapRecord`]. The quorum is a majority of
//! the configured seed nodes. The bootstrap record contains the list of the cluster's initial Raft
//! voters. Each of these voters starts Raft with that list. A node that is not an initial voter
//! asks to join the cluster after the cluster has been created. Nodes that use automatic discovery
//! have no configured list of seed nodes. With automatic discovery, any node can take part in the
//! Paxos vote, and a quorum is a majority of the expected cluster size.
//!
//! This module does no I/O: it takes [`Hello`]s and [`Message`]s of authenticated peers, and
//! returns [`Effect`]s. The network is allowed to lose, duplicate and reorder messages. The caller
//! has the following responsibilities:
//!
//! * After calling any method, call [`Bootstrap::poll_effect`] until it returns `None`.
//! * Write and sync the bytes of [`Effect::Persist`] before calling
//!   [`Bootstrap::handle_persisted`]. A node that loses this data forgets its Paxos vote, and could
//!   vote twice.
//! * Send the greeting returned by [`Bootstrap::hello`] on each new peer connection. When cluster
//!   bootstrap completes, send a new `Hello` message on all connections. A node that did not help
//!   to create the cluster can learn that the cluster exists only from a `Hello`.
//!
//! Cluster bootstrap follows these rules:
//!
//! * Each node announces its own address to its peers. Paxos counts one vote for each address in
//!   the seed list. With one vote per address, a node could vote twice by announcing two seed
//!   addresses. Peers therefore accept only the first address that a node announces. Wiping a
//!   node's disk gives the node a new identity key. A wiped node could therefore vote twice: once
//!   with its old key and once with its new key. If two identity keys claim the same seed address,
//!   only the first key is allowed to vote.
//! * A node cannot vote if its seed list differs from its peers' lists. The operator is warned
//!   about the mismatch.
//! * The seed nodes take turns acting as Paxos proposer, in the order of their identity keys.
//!   Conflicts between two proposers are resolved by random backoff.
//! * A node normally stops trying to create a cluster when it discovers that one already exists.
//!   The exception is a node that has already accepted a Paxos proposal. Paxos might have chosen
//!   the proposal that this node accepted, and the existing cluster might be the result. The node
//!   therefore keeps running Paxos until it learns the result. A proposer picks the initial voters
//!   from the nodes that sent it a Paxos promise. The message that tells a node that it has become
//!   an initial voter can be lost. A node that has sent a Paxos promise might therefore have been
//!   picked as an initial voter without being told. The node must find out whether it is a member
//!   before it asks to join.
//!
//! The seed list must not change during cluster bootstrap, because the list determines which nodes
//! can vote. If the nodes use two different seed lists, two disjoint groups might each form a
//! majority and create a cluster.

mod effect;
mod electorate;
mod message;
mod mode;
mod paxos;
mod seeds;
mod warning;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use clock::{Duration, Instant};
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use crate::identity::{NodeKey, PeerAddress};
use paxos::{Output, Paxos, PaxosStatus};

pub use effect::Effect;
pub use electorate::{DISCOVERY_WAIT, Electorate, HELLO_WAIT};
pub use message::{
    Ballot, BootstrapRecord, Hello, LABEL_MAX, MESSAGE_LEN_MAX, Message, MessageError, ROUND_MAX,
    SEALED_KEY_MAX, Vote, Voter,
};
pub use mode::BootstrapMode;
pub use paxos::AcceptorStateError;
pub use seeds::{SEEDS_MAX, SeedList, SeedListError};
pub use warning::Warning;

/// How long a Paxos proposer waits for additional promises after receiving promises from a
/// majority.
pub const PROMISE_WAIT: Duration = Duration::from_secs(1);
/// Timeout for one Paxos ballot.
pub const BALLOT_TIMEOUT: Duration = Duration::from_secs(4);
/// Each seed node waits this much longer than the previous seed node before it tries to create the
/// cluster. The seed nodes are ordered by their identity keys.
pub const STAGGER: Duration = Duration::from_secs(2);
/// Interval at which a node polls its peers for the result of the Paxos vote.
pub const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Backoff delay after the first failed Paxos ballot. The delay doubles with each further failed
/// ballot, up to 16 times the initial delay.
const BACKOFF: Duration = Duration::from_millis(500);
/// Maximum number of warnings that a node remembers in order to suppress duplicates.
const WARNINGS_MAX: usize = 64;

/// The configuration that a node needs to create a cluster together with other nodes.
#[derive(Clone, Debug)]
pub struct Config {
    /// The node's identity key.
    pub key: NodeKey,
    /// The node's name.
    pub name: String,
    /// The node's own address. If the node is a seed node, this address appears in the seed list.
    pub address: PeerAddress,
    /// The nodes that are eligible to vote on creating the cluster.
    pub electorate: Electorate,
    /// A random identifier that the new cluster will use if this node's proposal is chosen.
    pub cluster_id: [u8; 16],
    /// The proposed key for encrypting the new cluster's stored secrets. The key is itself
    /// encrypted. The new cluster uses this key if Paxos chooses this node's proposal.
    pub sealed_key: Vec<u8>,
}

/// The name and address of a node that takes part in the vote on creating the cluster.
#[derive(Clone, Debug)]
struct Participant {
    name: String,
    address: PeerAddress,
}

/// One node's state machine for cluster bootstrap. Keep this state machine running after the
/// cluster has been created, because slower nodes might still request the Paxos result.
#[derive(Debug)]
pub struct Bootstrap {
    config: Config,
    rng: ChaCha12Rng,
    /// The Paxos acceptor and proposer of this node. A node that is not a seed node does not vote,
    /// and only learns the outcome.
    paxos: Paxos,
    /// The Paxos participants, indexed by identity key. The map includes the local node, if the
    /// local node is eligible to vote.
    participants: BTreeMap<NodeKey, Participant>,
    /// The peers that claim to be members of an existing cluster.
    members: BTreeSet<NodeKey>,
    /// The next time at which this node will poll for the Paxos result or start a ballot.
    wake: Instant,
    /// Deadline after which this node stops waiting for more Paxos promises and sends its proposal.
    gather_until: Option<Instant>,
    attempts: u32,
    /// Whether the caller allows this node to act as Paxos proposer and start a ballot.
    is_permitted: bool,
    concluded: bool,
    warned: BTreeSet<Warning>,
    effects: VecDeque<Effect>,
}

impl Bootstrap {
    /// Starts cluster bootstrap, or resumes it from the Paxos record stored on disk.
    ///
    /// * `seed`: the seed of the random number generator that chooses this node's delays. Each node
    ///   must use a different random seed.
    /// * Errors: the stored Paxos record cannot be decoded. Do not start the node after this error,
    ///   because the node no longer knows its earlier Paxos promises and votes.
    pub fn new(
        now: Instant,
        config: Config,
        seed: [u8; 32],
        durable: Option<&[u8]>,
    ) -> Result<Self, AcceptorStateError> {
        let mut bootstrap = Self {
            rng: ChaCha12Rng::from_seed(seed),
            paxos: Paxos::new(config.key, config.electorate.majority(1), durable)?,
            participants: BTreeMap::new(),
            members: BTreeSet::new(),
            wake: now + POLL_INTERVAL,
            gather_until: None,
            attempts: 0,
            is_permitted: true,
            concluded: false,
            warned: BTreeSet::new(),
            effects: VecDeque::new(),
            config,
        };
        let config = &bootstrap.config;
        if config.electorate.admits(&config.address) {
            let participant =
                Participant { name: config.name.clone(), address: config.address.clone() };
            bootstrap.participants.insert(config.key, participant);
            bootstrap.schedule_first_ballot(now);
        } else {
            bootstrap.warn(Warning::NotASeed(bootstrap.config.address.clone()));
        }
        bootstrap.drain_paxos();
        Ok(bootstrap)
    }

    /// Returns the `Hello` that the caller must send when a peer connection opens.
    pub fn hello(&self) -> Hello {
        let decided = self.paxos.acceptor().decided.as_ref();
        let ours = decided.filter(|record| record.raft_id(self.config.key).is_some());
        Hello {
            name: self.config.name.clone(),
            address: self.config.address.to_string(),
            seeds: self.config.electorate.hash(),
            cluster: ours.map(|record| record.cluster_id),
        }
    }

    /// Call this method when a peer has sent a `Hello` on a new connection.
    ///
    /// The caller must first verify the address announced in the `Hello`. If the announced address
    /// is in the seed list, check that it really belongs to the sender, by comparing identity keys.
    /// Without this check, a node with a copy of a seed node's configuration could vote in that
    /// seed node's place.
    pub fn handle_hello(&mut self, now: Instant, from: NodeKey, hello: &Hello) {
        if from == self.config.key || self.concluded {
            return;
        }
        if let Some(cluster_id) = hello.cluster {
            self.handle_member_hello(from, cluster_id, &hello.address);
        } else if self.add_participant(from, hello) {
            self.schedule_first_ballot(now);
        }
    }

    /// Call this method when a discovered peer has become unreachable. With automatic discovery,
    /// this node then leaves the peer out of the vote on creating a cluster, and no longer waits
    /// for the peer. This method has no effect if the seed nodes are listed in the configuration.
    pub fn handle_lost(&mut self, now: Instant, peer: NodeKey) {
        let is_expected = matches!(self.config.electorate, Electorate::Expected(_));
        if is_expected && peer != self.config.key && self.participants.remove(&peer).is_some() {
            self.schedule_first_ballot(now);
        }
    }

    /// Sets whether this node is allowed to act as Paxos proposer and start a ballot. This setting
    /// does not affect the node's role as Paxos acceptor.
    pub fn permit(&mut self, now: Instant, is_permitted: bool) {
        if core::mem::replace(&mut self.is_permitted, is_permitted) != is_permitted && is_permitted
        {
            self.schedule_first_ballot(now);
        }
    }

    /// Returns whether this node has registered the peer as a Paxos participant.
    pub fn votes_with(&self, peer: NodeKey) -> bool {
        self.participants.contains_key(&peer)
    }

    /// Returns the number of voters known to this node, and the number of votes needed to create
    /// the cluster.
    pub fn voter_count(&self) -> (usize, usize) {
        (self.participants.len(), self.config.electorate.majority(self.participants.len()))
    }

    /// Returns whether automatic discovery is in use and has so far found fewer voters than
    /// expected.
    pub fn misses_some(&self) -> bool {
        let found = self.participants.len();
        matches!(self.config.electorate, Electorate::Expected(count) if found < count)
    }

    /// Call this when a peer has sent a message.
    pub fn handle_message(&mut self, now: Instant, from: NodeKey, message: Message) {
        if self.is_done_elsewhere() || from == self.config.key {
            return;
        }
        let before = self.paxos.status();
        match &message {
            Message::Query => self.paxos.handle_message(from, message),
            Message::Decided { record } => {
                self.end_with(record, from);
                self.paxos.handle_message(from, message);
            }
            Message::ClusterExists { cluster_id, address } => {
                if self.paxos.acceptor().accepted.is_none() {
                    self.request_admission(*cluster_id, from, address.clone());
                }
            }
            Message::Prepare { .. }
            | Message::Promise { .. }
            | Message::Reject { .. }
            | Message::Accept { .. }
            | Message::Accepted { .. } => {
                let both_vote = self.is_seed() && self.participants.contains_key(&from);
                if both_vote || self.paxos.acceptor().decided.is_some() {
                    self.paxos.handle_message(from, message);
                }
            }
        }
        self.after_paxos(now, before);
    }

    /// Call this when the bytes of [`Effect::Persist`] are on disk.
    pub fn handle_persisted(&mut self, now: Instant, token: u64) {
        let before = self.paxos.status();
        self.paxos.persisted(token);
        self.after_paxos(now, before);
    }

    /// Performs any bootstrap work that is due at `now`. The node might send its Paxos proposal,
    /// abandon a timed-out ballot, or ask peers for the result of the vote.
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
        self.drain_paxos();
    }

    /// Returns the time at which [`Self::handle_timeout`] must be called next, and the reason.
    /// Returns `None` after cluster bootstrap has completed.
    pub fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        let wake = (self.wake, "bootstrap");
        let gather = self.gather_until.map(|at| (at, "bootstrap: promises"));
        (!self.concluded).then(|| gather.map_or(wake, |gather| gather.min(wake)))
    }

    /// Returns the next action for the caller; `None` if there is none.
    pub fn poll_effect(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Returns whether this node has asked to join an existing cluster. After asking to join an
    /// existing cluster, a node must stop voting on the creation of a new one. If a joining node
    /// kept voting, the other nodes could use its vote to create a second cluster that lists it as
    /// a member. The second cluster would then have a voter that never responds.
    fn is_done_elsewhere(&self) -> bool {
        self.concluded && self.paxos.acceptor().decided.is_none()
    }

    fn is_seed(&self) -> bool {
        self.participants.contains_key(&self.config.key)
    }

    fn warn(&mut self, warning: Warning) {
        if self.warned.len() < WARNINGS_MAX && self.warned.insert(warning.clone()) {
            self.effects.push_back(Effect::Warn(warning));
        }
    }

    /// Handles a `Hello` from a member of an existing cluster. A cluster's initial voters are
    /// picked from the nodes that sent Paxos promises, so a node that never made a promise cannot
    /// be an initial voter. In that case, this node can immediately ask to join as a new member.
    fn handle_member_hello(&mut self, from: NodeKey, cluster_id: [u8; 16], address: &str) {
        if self.paxos.acceptor().promised.is_none() {
            self.request_admission(cluster_id, from, address.to_owned());
            return;
        }
        if self.members.len() < SEEDS_MAX {
            self.members.insert(from);
        }
        self.effects.push_back(Effect::Send { to: from, message: Message::Query });
    }

    /// Registers a peer as a voter for cluster bootstrap, if the peer has a valid address and the
    /// same seed list as this node.
    ///
    /// * Returns whether the peer was newly added as a voter.
    fn add_participant(&mut self, from: NodeKey, hello: &Hello) -> bool {
        let (key, name) = (from, hello.name.clone());
        if hello.seeds != self.config.electorate.hash() {
            self.warn(match self.config.electorate {
                Electorate::Seeds(_) => Warning::OtherSeeds { key, name },
                Electorate::Expected(_) => Warning::OtherExpectation { key, name },
            });
            return false;
        }
        let Ok(address) = hello.address.parse::<PeerAddress>() else { return false };
        if !self.config.electorate.admits(&address) || self.participants.contains_key(&from) {
            return false;
        }
        if let Electorate::Expected(count) = self.config.electorate {
            if self.participants.values().any(|participant| participant.name == name) {
                self.warn(Warning::SameName(name));
                return false;
            }
            if self.participants.len() >= count && count > 1 {
                self.warn(Warning::TooMany(count));
            }
            if self.participants.len() >= SEEDS_MAX {
                return false;
            }
        }
        let holder =
            self.participants.iter().find(|(_, participant)| participant.address == address);
        if let Some((holder, _)) = holder {
            let holder = *holder;
            self.warn(Warning::SeedTaken { address, holder, claimant: from });
            return false;
        }
        self.participants.insert(from, Participant { name, address });
        true
    }

    /// Schedules this node's first attempt to act as Paxos proposer. If a `Hello` has arrived from
    /// every seed node, the node with the smallest identity key starts its Paxos ballot
    /// immediately.
    fn schedule_first_ballot(&mut self, now: Instant) {
        if !self.is_seed() || !self.has_majority() || self.paxos.is_attempting() {
            return;
        }
        let hello_wait = self.config.electorate.hello_wait(self.participants.len());
        let rank = self.rank();
        let jitter = if rank == 0 { Duration::ZERO } else { self.jitter(STAGGER / 2) };
        self.wake = now + hello_wait + STAGGER * rank + jitter;
    }

    fn has_majority(&self) -> bool {
        let (present, needed) = self.voter_count();
        present >= needed
    }

    /// Returns this node's zero-based position among the voters, sorted by identity key. The result
    /// is at most [`SEEDS_MAX`].
    fn rank(&self) -> u32 {
        let smaller = self.participants.keys().filter(|key| **key < self.config.key).count();
        u32::try_from(smaller).unwrap_or(u32::MAX)
    }

    /// Returns a random duration between zero and `most`.
    fn jitter(&mut self, most: Duration) -> Duration {
        most / 1_000 * (self.rng.next_u32() % 1_001)
    }

    /// Abandons this node's Paxos ballot if the ballot has timed out. If this node is not running a
    /// Paxos ballot, it asks all known peers whether Paxos has already chosen a value. The node
    /// then also starts a new Paxos ballot, if it is eligible to propose.
    fn try_again(&mut self, now: Instant) {
        if self.paxos.is_attempting() {
            self.paxos.abandon();
            return self.back_off(now);
        }
        self.wake = now + POLL_INTERVAL;
        let me = self.config.key;
        let peers: BTreeSet<_> =
            self.participants.keys().copied().filter(|key| *key != me).collect();
        for to in self.members.union(&peers) {
            self.effects.push_back(Effect::Send { to: *to, message: Message::Query });
        }
        let may_found = self.members.is_empty() || self.paxos.acceptor().accepted.is_some();
        if self.is_seed() && self.has_majority() && may_found && self.is_permitted {
            self.paxos.need(self.voter_count().1);
            self.paxos.begin(peers);
            self.wake = now + BALLOT_TIMEOUT;
        }
    }

    fn back_off(&mut self, now: Instant) {
        self.gather_until = None;
        let doubled = BACKOFF * (1 << self.attempts.min(4));
        self.attempts = self.attempts.saturating_add(1);
        self.wake = now + doubled / 2 + self.jitter(doubled) + STAGGER / 2 * self.rank();
    }

    /// Checks whether this node must now send its Paxos proposal or wait. Runs after each received
    /// message and each completed disk write.
    fn after_paxos(&mut self, now: Instant, before: PaxosStatus) {
        if !self.concluded {
            match self.paxos.promisers() {
                Some((_, true)) => self.propose(),
                Some((_, false)) if self.gather_until.is_none() => {
                    self.gather_until = Some(now + PROMISE_WAIT);
                }
                Some((_, false)) | None => {}
            }
            let after = self.paxos.status();
            let of_another = after.promised.filter(|ballot| ballot.by != self.config.key);
            if before.is_attempting && !after.is_attempting {
                self.back_off(now);
            } else if !after.is_attempting && of_another.is_some() && after != before {
                // Another node is currently running a Paxos ballot as proposer. Wait a while before
                // starting a competing ballot.
                let timeout = now + BALLOT_TIMEOUT + self.jitter(BALLOT_TIMEOUT);
                self.wake = self.wake.max(timeout);
            }
        }
        self.drain_paxos();
    }

    /// Starts Paxos phase 2 by proposing the initial state of the new cluster. The proposed member
    /// list consists of the nodes that responded with a promise in Paxos phase 1.
    fn propose(&mut self) {
        self.gather_until = None;
        let Some((promisers, _)) = self.paxos.promisers() else { return };
        let participants =
            promisers.iter().filter_map(|key| Some((*key, self.participants.get(key)?)));
        let voters = (1..).zip(participants).map(|(raft_id, (key, participant))| Voter {
            raft_id,
            key,
            name: participant.name.clone(),
            address: participant.address.to_string(),
        });
        let voters = voters.collect();
        self.paxos.propose(BootstrapRecord {
            cluster_id: self.config.cluster_id,
            voters,
            sealed_key: self.config.sealed_key.clone(),
        });
    }

    fn drain_paxos(&mut self) {
        while let Some(output) = self.paxos.poll_output() {
            match output {
                Output::Persist { token, bytes } => {
                    self.effects.push_back(Effect::Persist { token, bytes });
                }
                Output::Send { to, message } => {
                    self.effects.push_back(Effect::Send { to, message });
                }
                Output::Decided(record) => {
                    self.end_with(&record, self.config.key);
                    self.send_decided(record);
                }
            }
        }
    }

    /// Sends a request to join the newly created cluster. Does nothing if this node is one of the
    /// cluster's initial members. The join request normally goes to the peer that told this node
    /// about the new cluster. That peer is passed in `sender`. If `sender` is not one of the
    /// cluster's initial voters, the join request goes to the first initial voter instead.
    fn end_with(&mut self, record: &BootstrapRecord, sender: NodeKey) {
        if record.raft_id(self.config.key).is_none() {
            let informant = record.voters.iter().find(|voter| voter.key == sender);
            let Some(of) = informant.or(record.voters.first()) else { return };
            self.request_admission(record.cluster_id, of.key, of.address.clone());
        }
    }

    fn send_decided(&mut self, record: BootstrapRecord) {
        if !self.concluded {
            self.concluded = true;
            self.effects.push_back(Effect::Decided(record));
        }
    }

    fn request_admission(&mut self, cluster_id: [u8; 16], of: NodeKey, address: String) {
        if !self.concluded {
            self.concluded = true;
            self.effects.push_back(Effect::RequestAdmission { cluster_id, of, address });
        }
    }
}

/// Returns a cluster member's response to a peer that is still trying to create a cluster. Returns
/// `None` if the message needs no response.
///
/// * `record`: the cluster's bootstrap record, read from the Raft log. The record lists the initial
///   voters and their Raft ids. If the requesting node is one of the cluster's initial members, it
///   looks up its own Raft id in the bootstrap record. Without the bootstrap record, an initial
///   member would not know that it is a member, so it would join again under a second Raft id. The
///   member's original Raft id would stay in the list of voters, but no node would ever respond
///   under that id.
pub fn reply_as_member(
    cluster_id: [u8; 16],
    address: &PeerAddress,
    record: Option<&BootstrapRecord>,
    message: &Message,
) -> Option<Message> {
    match message {
        Message::Query | Message::Prepare { .. } | Message::Accept { .. } => Some(match record {
            Some(record) => Message::Decided { record: record.clone() },
            None => Message::ClusterExists { cluster_id, address: address.to_string() },
        }),
        Message::Promise { .. }
        | Message::Reject { .. }
        | Message::Accepted { .. }
        | Message::Decided { .. }
        | Message::ClusterExists { .. } => None,
    }
}

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;
