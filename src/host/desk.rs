//! Handles requests from other nodes: Raft RPCs, forwarded proposals, requests to join the cluster,
//! and requests for rows of the event log.
//!
//! A node that has no cluster yet handles only messages about the founding of a cluster. A node
//! that belongs to a different cluster is never sent this cluster's log entries or event rows.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use clock::{Duration, Instant};
use cluster::founding::{Message, answer_as_member};
use cluster::identity::{NodeKey, PeerAddress};
use store::limits::MEMBERS_MAX;
use store::{Command, Member, MemberStatus, Nameplate, NodeId, Proposal, Reply, RequestId, State};

use crate::discovery::Board;
use crate::disk::Disk;
use crate::forming::Heard;
use crate::gauges::Proposals;
use crate::identity::{Identity, Intent};
use crate::kin::Kin;
use crate::mailbox::Mailbox;
use crate::message::local::{Local, Told};
use crate::message::peer::{Admission, Answer, Ask, Contact, Denial, Hello, Row, Tell, Vitals};
use crate::message::recall::Recollection;
use crate::peer::door::{Caller, Desk};
use crate::peer::link::{ANOTHER_MEMBER, Link, Whom};
use crate::peer::{Peers, TWO_PROCESSES};
use crate::quorum::read_index;
use crate::raft::ConsensusOf;
use crate::runtime::{AsyncRuntime, detach, once};
use crate::world::{Kept, World};

/// How long this node waits for the cluster to commit a membership command.
const DECIDE_MAX: Duration = Duration::from_secs(6);
/// Timeout for asking the leader about the members' replication lag.
const LAGS_MAX: Duration = Duration::from_millis(500);
/// While this node is preparing to move to another cluster, it refuses to admit new members and
/// returns this error.
pub(crate) const JOINING: &str = "this node is about to join another cluster itself";
/// Part of the error returned when this node cannot connect to a node that wants to join.
pub(crate) const NOT_REACHED: &str = "is not reached at";
/// The error returned when another node asks to join a cluster that this node has left.
const ELSEWHERE: &str = "it is no member of that cluster any more";
/// The error for an automatic join request to a node that now runs standalone after leaving its
/// cluster.
const ALONE: &str = "it is no member of its cluster any more and stays alone until an operator \
                     lets one of the two nodes join the other";
/// Number of attempts to send a message to a non-member. `TELL_PAUSE` is the delay between two
/// attempts to send the message.
const TELL_TRIES: u32 = 10;
const TELL_PAUSE: Duration = Duration::from_millis(200);
/// Maximum total size of the event rows in one response, in bytes.
const ROWS_BYTES_MAX: usize = 1 << 20;
/// Maximum number of messages from other nodes that can be queued for this node's main loop.
const UNHEARD_MAX: usize = 16_384;
/// Maximum number of event rows in one response.
const ROWS_MAX: usize = 2_000;

/// The parts of a node that exist only after the node has become a member of a cluster.
pub(crate) struct Office<W: World> {
    pub(crate) consensus: ConsensusOf<W>,
    pub(crate) identity: Identity,
    pub(crate) data_key: zeroize::Zeroizing<[u8; 32]>,
    pub(crate) address: PeerAddress,
    pub(crate) disk: W::Disk,
    pub(crate) local: Mailbox<W::Runtime, Local<W::Runtime>>,
    /// The time at which this node last approved a request to join this cluster. An approved node
    /// restarts before it joins, so it is briefly unreachable.
    pub(crate) announced: Mutex<Option<Instant>>,
    /// True while this node is inviting another node to join this cluster. While this node is
    /// inviting another node, it rejects invitations from other clusters.
    pub(crate) inviting: AtomicBool,
    /// True if this node has left its cluster and is waiting for a new command from the operator.
    pub(crate) left: AtomicBool,
    pub(crate) told: Mailbox<W::Runtime, Told<W::Runtime>>,
    /// Number of messages from other nodes that this node's main loop has not handled yet.
    pub(crate) unheard: Arc<AtomicUsize>,
    /// Metrics on the count and duration of this node's Raft proposals.
    pub(crate) proposals: Arc<Proposals>,
    /// A cluster can be rebuilt from a backup or from a surviving node's data. If this cluster was
    /// rebuilt and a node of the old cluster is still running, this field records that node.
    pub(crate) kin: Kin,
}

/// Handles requests and one-way messages from other nodes.
pub(crate) struct FrontDesk<W: World> {
    pub(crate) peers: Peers<W>,
    pub(crate) board: Board,
    pub(crate) heard: Mailbox<W::Runtime, Heard>,
    pub(crate) office: OnceLock<Arc<Office<W>>>,
    /// A summary of the Raft log on this node's disk. This field is set only if the node suspects
    /// that its disk has lost acknowledged log entries.
    pub(crate) recalled: OnceLock<Recollection>,
}

impl<W: World> FrontDesk<W> {
    /// Creates the handler for requests from other nodes. Until this node belongs to a cluster, the
    /// handler passes Paxos messages on to the cluster bootstrap code. During that time, messages
    /// for the node's main loop are dropped.
    pub(crate) fn new(
        peers: Peers<W>,
        board: Board,
        heard: Mailbox<W::Runtime, Heard>,
    ) -> Arc<Self> {
        Arc::new(Self { peers, board, heard, office: OnceLock::new(), recalled: OnceLock::new() })
    }

    fn founding(&self, caller: &Caller, bytes: &[u8]) {
        let Ok(message) = Message::from_bytes(bytes) else { return };
        let Some(office) = self.office.get() else {
            return self.heard.push(Heard { from: caller.key, message });
        };
        let genesis = office.identity.genesis.as_deref();
        let genesis = genesis.and_then(|bytes| minicbor::decode(bytes).ok());
        let cluster = office.identity.cluster.0;
        let answer = answer_as_member(cluster, &office.address, genesis.as_ref(), &message);
        let Some(tell) = answer.map(|answer| Tell::Founding(answer.to_bytes())) else { return };
        match self.peers.link_to(caller.key) {
            Some(link) => drop(link.tell(&tell)),
            None => self.tell_stranger(caller, tell),
        }
    }

    /// Notifies a node that the cluster has already been founded. Until a node learns that the
    /// cluster exists, it keeps trying to create one. This node keeps connections open only to
    /// members, so it opens a temporary connection for this message.
    fn tell_stranger(&self, caller: &Caller, tell: Tell) {
        let address = caller.hello.address.clone();
        let link = Link::open(self.peers.clone(), address, Whom::Node(caller.key));
        detach::<W::Runtime>(async move {
            for _ in 0..TELL_TRIES {
                let told = link.tell(&tell);
                W::Runtime::sleep(TELL_PAUSE).await;
                if told {
                    break;
                }
            }
            link.close();
        });
    }
}

impl<W: World> Desk for FrontDesk<W> {
    async fn answer(&self, caller: &Caller, ask: Ask) -> Answer {
        let Some(office) = self.office.get() else {
            let recalled = self.recalled.get().filter(|_| ask == Ask::Recall);
            let answer = recalled.map(|own| Answer::Recalled(Box::new(own.clone())));
            return answer.unwrap_or(Answer::No(Denial::NotReady));
        };
        if let Ask::Admit { request, cluster } = ask {
            if cluster.is_some_and(|meant| meant != office.identity.cluster) {
                return Answer::No(Denial::Because(ELSEWHERE.to_owned()));
            }
            return office.admit(&self.peers, caller, request).await;
        }
        if let Ask::Invite { address, discard } = ask {
            return office.invited(&self.peers, caller, address, discard == Some(true)).await;
        }
        if let Ask::Merge { cluster, step } = ask {
            if cluster != office.identity.cluster {
                return Answer::No(Denial::Because(ELSEWHERE.to_owned()));
            }
            return office.merge(&self.peers, step).await.unwrap_or_else(Answer::No);
        }
        if ask == Ask::MayJoin {
            return match office.may_admit(&self.peers, caller.key, &caller.hello).await {
                Ok(()) => {
                    let announced = office.announced.lock();
                    *announced.unwrap_or_else(PoisonError::into_inner) = Some(self.peers.now());
                    Answer::Yes
                }
                Err(why) => Answer::No(Denial::Because(why)),
            };
        }
        // Do not check whether the requesting node is in this node's list of members. The requester
        // might have joined so recently that this node's copy of the member list does not include
        // it yet.
        if caller.hello.cluster != Some(office.identity.cluster) {
            return Answer::No(Denial::Because("another cluster".into()));
        }
        if office.is_mistaken(caller) {
            return Answer::No(Denial::Because(ANOTHER_MEMBER.into()));
        }
        match ask {
            Ask::Forward(proposals) => office.forward(proposals).await,
            Ask::Rows { from, to } => office.rows(from, to),
            Ask::Alive
            | Ask::Append(_)
            | Ask::Vote(_)
            | Ask::PreVote(_)
            | Ask::Transfer(_)
            | Ask::SnapshotBegin(_)
            | Ask::SnapshotPiece { .. }
            | Ask::SnapshotEnd { .. }
            | Ask::ReadIndex
            | Ask::MayJoin
            | Ask::Admit { .. }
            | Ask::Merge { .. }
            | Ask::Invite { .. } => {
                office.consensus.answer(ask).await.unwrap_or(Answer::No(Denial::NotReady))
            }
            Ask::Cookie(step) => self.peers.take_cookie_step(caller, step).await,
            Ask::Lags => office.own_lags(),
            Ask::Recall => office.recall(&self.peers, caller).await,
        }
    }

    async fn hear(&self, caller: &Caller, tell: Tell) {
        match tell {
            Tell::Founding(bytes) => self.founding(caller, &bytes),
            Tell::Node(bytes) => {
                let Some(office) = self.office.get() else { return };
                let Some(from) = self.peers.member(caller.key) else { return };
                let same = caller.hello.cluster == Some(office.identity.cluster);
                if same && caller.hello.raft_id == Some(from) && !office.is_mistaken(caller) {
                    office.hear(from, bytes);
                }
            }
            Tell::Places(places) => self.peers.hear_places(&caller.hello, places),
        }
    }

    fn vitals(&self) -> Vitals {
        self.office.get().map_or_else(Vitals::default, |office| office.consensus.vitals())
    }
}

impl<W: World> Office<W> {
    /// Passes a message from another node to this node's main loop. This function never blocks,
    /// because blocking would delay the Raft requests that share the peer connection. If
    /// [`UNHEARD_MAX`] messages are already queued, the function drops the new message. It is safe
    /// to drop a message, because the sender keeps any important data until that data is in the
    /// Raft log.
    fn hear(&self, from: u64, bytes: Vec<u8>) {
        if self.unheard.fetch_add(1, Ordering::Relaxed) >= UNHEARD_MAX {
            self.unheard.fetch_sub(1, Ordering::Relaxed);
            return;
        }
        self.local.push(Local::Heard { from, bytes: bytes.into() });
    }

    /// Returns whether the request is addressed to a member other than this node. A node that has
    /// lost its storage is given a new raft id, and must not respond to requests for its old raft
    /// id.
    fn is_mistaken(&self, caller: &Caller) -> bool {
        let own = self.identity.raft_id;
        caller.hello.to.is_some_and(|to| to != own)
    }

    async fn forward(&self, proposals: Vec<Proposal>) -> Answer {
        let status = self.consensus.status();
        if status.leader != Some(status.id) {
            return Answer::No(Denial::NotLeader(status.leader));
        }
        let (sender, answer) = once::<W::Runtime, _>();
        self.told.push(Told::Forwarded(proposals, sender));
        answer.await.unwrap_or(Answer::No(Denial::NotReady))
    }

    /// Returns as many consecutive event rows as fit into one response, starting at sequence number
    /// `from`. If this node is missing one of the requested event rows, the response contains only
    /// the rows before that gap. Another member might have the rows that this node is missing.
    fn rows(&self, from: u64, to: u64) -> Answer {
        let rows = match self.disk.database().event_rows(from, ROWS_MAX) {
            Ok(rows) => rows,
            Err(error) => return Answer::No(Denial::Because(error.to_string())),
        };
        let next = rows.first().map(|(sequence, _)| *sequence);
        if next != Some(from) {
            return Answer::RowsLacking { next };
        }
        let mut bytes = 0;
        let within = (from..to).zip(rows).take_while(|(wanted, (sequence, record))| {
            let first = bytes == 0;
            bytes += record.len();
            wanted == sequence && (first || bytes <= ROWS_BYTES_MAX)
        });
        let row = |(_, (sequence, record)): (u64, (u64, bytes::Bytes))| Row {
            sequence,
            record: record.into(),
        };
        Answer::Rows(within.map(row).collect())
    }

    /// Proposes a command to the cluster and waits for the reply.
    pub(crate) async fn decide(&self, request: RequestId, command: Command) -> Option<Reply> {
        let (sender, answer) = once::<W::Runtime, _>();
        let proposal = Proposal { request, command };
        self.local.push(Local::Decide(proposal, sender));
        let decided = W::Runtime::timeout(DECIDE_MAX, answer).await;
        decided.ok().and_then(Result::ok)
    }

    /// Calls `look` with the current replicated state, and returns the result. Returns `None` if
    /// the node has stopped.
    pub(crate) async fn look<T: Send + 'static>(
        &self,
        look: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Option<T> {
        let (sender, answer) = once::<W::Runtime, _>();
        let look = move |state: &State| {
            crate::runtime::OneshotSender::send(sender, look(state)).ok();
        };
        self.local.push(Local::Look(Box::new(look)));
        answer.await.ok()
    }

    async fn admit(&self, peers: &Peers<W>, caller: &Caller, request: [u8; 16]) -> Answer {
        let because = |why: &str| Answer::No(Denial::Because(why.to_owned()));
        if caller.hello.cluster.is_some() {
            // A member of this cluster might have lost part of its Raft log. A member with an
            // incomplete log asks to rejoin the cluster as a new member. The node then gets a new
            // raft id.
            if !caller.hello.doubtful || caller.hello.cluster != Some(self.identity.cluster) {
                return because("it has a cluster");
            }
            if peers.is_living_elsewhere(caller) {
                return because(TWO_PROCESSES);
            }
        }
        if peers.hello().joining {
            return because(JOINING);
        }
        if !caller.hello.joining && self.stays_alone(peers).await {
            return because(ALONE);
        }
        let plate = Nameplate {
            key: caller.key.0,
            name: caller.hello.name.clone(),
            address: caller.hello.address.clone(),
        };
        let wanted = plate.clone();
        let alive = [peers.lively(), vec![self.identity.raft_id]].concat();
        let Some(replaces) = self.look(move |state| replaced(state, &wanted, &alive)).await else {
            return Answer::No(Denial::NotReady);
        };
        let feature_level = caller.hello.feature_level;
        let command = Command::AdmitMember { plate, feature_level, replaces };
        let id = match self.decide(RequestId(request), command).await {
            Some(Reply::Admitted(id)) => id,
            Some(Reply::Refused(refusal)) => {
                return Answer::No(Denial::Refused(refusal.to_string()));
            }
            Some(_) | None => return Answer::No(Denial::NoQuorum),
        };
        // If the admission request is a retry, the state machine returns the same raft id as the
        // first time. That raft id might no longer be usable. Since the first attempt, the cluster
        // might have removed the node, or the node might have lost its log.
        if self.look(move |state| is_taken(state, id)).await.unwrap_or(false) {
            let why = "that admission is used up: ask under another name";
            return Answer::No(Denial::Refused(why.to_owned()));
        }
        // This node might have started to join another cluster while it waited for the new member
        // to be admitted. If so, reject the request, because this node is about to leave its
        // current cluster. The requesting node must then send its request to another member, or
        // retry later.
        if peers.hello().joining {
            return because(JOINING);
        }
        let members = self.look(contacts).await.unwrap_or_default();
        Answer::Admitted(Box::new(Admission {
            cluster: self.identity.cluster,
            raft_id: id.0,
            data_key: *self.data_key,
            members,
        }))
    }

    /// Returns whether this node runs standalone because it has left its cluster. A node that has
    /// left its cluster must stay alone until an operator decides otherwise, so it does not admit
    /// new nodes automatically.
    async fn stays_alone(&self, peers: &Peers<W>) -> bool {
        let kept = peers.world().kept(Kept::Intent).ok().flatten();
        let intent = kept.and_then(|bytes| Intent::decode(&bytes));
        let is_left = matches!(intent, Some(Intent::Alone | Intent::Standalone));
        is_left && self.look(|state| state.live_members().count()).await == Some(1)
    }

    /// Handles an invitation from another node to join the inviter's cluster.
    async fn invited(
        &self,
        peers: &Peers<W>,
        caller: &Caller,
        address: String,
        discard_local: bool,
    ) -> Answer {
        // A node that still replays its log holds more than its state shows.
        if !self.read_barrier(peers).await {
            return Answer::No(Denial::NotReady);
        }
        let because = |why: String| Answer::No(Denial::Because(why));
        match self.look(|state| (state.live_members().count(), state.holdings())).await {
            Some((1, holds)) if holds.is_empty() || discard_local => {}
            Some((1, holds)) => return because(format!("the other node holds {holds}")),
            Some(_) => return because("the other node is no longer alone".to_owned()),
            None => return Answer::No(Denial::NotReady),
        }
        // To join the other node's cluster, this node has to move its data aside and restart with
        // an empty database. Before giving up the local data, check that this node can connect to
        // the node that sent the invitation.
        if let Err(why) = peers.dial(&address, Some(caller.key)).await {
            let why = format!("it does not reach this node at {address} (cluster.address?): {why}");
            return Answer::No(Denial::Because(why));
        }
        if self.inviting.load(Ordering::SeqCst) || !peers.begin_joining() {
            return Answer::No(Denial::NotReady);
        }
        let cluster = caller.hello.cluster;
        self.local.push(Local::Join { target: address, cluster, discard_local });
        Answer::Yes
    }

    /// Checks in advance whether a node from another cluster is allowed to join this cluster. The
    /// joining node leaves its old cluster only after this check has passed. Otherwise, a node
    /// could leave its old cluster, be rejected by the new cluster, and end up empty and in no
    /// cluster.
    ///
    /// * Errors: a message for the operator that explains why this cluster would not admit the
    ///   node.
    pub(crate) async fn may_admit(
        &self,
        peers: &Peers<W>,
        key: NodeKey,
        hello: &Hello,
    ) -> Result<(), String> {
        if peers.hello().joining {
            return Err(JOINING.to_owned());
        }
        if !self.consensus.is_alone() && !self.read_barrier(peers).await {
            return Err("no quorum: no node can be admitted now".to_owned());
        }
        // The members must be able to reach the new node at its announced address.
        if let Err(why) = peers.dial(&hello.address, Some(key)).await {
            let (name, address) = (&hello.name, &hello.address);
            return Err(format!("{name} {NOT_REACHED} {address} (cluster.address?): {why}"));
        }
        let (name, level, alive) = (hello.name.clone(), hello.feature_level, peers.lively());
        let own = self.identity.raft_id;
        let refused = self.look(move |state| {
            let lives = |id: NodeId| id.0 == own || alive.contains(&id.0);
            let mut members = state.live_members();
            if members.any(|(id, member)| member.plate.name == name && lives(id)) {
                return Some(format!("a member with the same name exists already: {name}"));
            }
            // A silent member of the same name is replaced, so it leaves room.
            let others = state.live_members().filter(|(_, member)| member.plate.name != name);
            if others.count() >= MEMBERS_MAX {
                return Some(format!("a cluster has {MEMBERS_MAX} members at most"));
            }
            let needed = state.feature_level();
            (level < needed).then(|| {
                format!("the cluster uses feature level {needed}, {name} knows {level}: upgrade it")
            })
        });
        match refused.await {
            Some(None) => Ok(()),
            Some(Some(why)) => Err(why),
            None => Err("it is starting".to_owned()),
        }
    }

    /// If this node is the leader, returns each member's replication lag, in log entries.
    fn own_lags(&self) -> Answer {
        let status = self.consensus.status();
        if status.leader != Some(status.id) {
            return Answer::No(Denial::NotLeader(status.leader));
        }
        Answer::Lags(self.consensus.composition().lag)
    }

    /// Asks the leader for each member's replication lag, in log entries.
    pub(crate) async fn lags(&self, peers: &Peers<W>) -> BTreeMap<u64, u64> {
        let mut answer = Some(self.own_lags());
        if let Some(Answer::No(Denial::NotLeader(Some(leader)))) = answer {
            answer = match peers.link(leader) {
                Some(link) => link.ask(&Ask::Lags, LAGS_MAX).await.ok(),
                None => None,
            };
        }
        let Some(Answer::Lags(lags)) = answer else { return BTreeMap::new() };
        lags
    }

    /// Waits until this node has applied all log entries that were committed before the call.
    ///
    /// * Returns false if there is no quorum, or if this node does not catch up in time.
    pub(crate) async fn read_barrier(&self, peers: &Peers<W>) -> bool {
        match read_index::<W>(&self.consensus, peers).await {
            Some(index) => self.consensus.wait_applied(index).await,
            None => false,
        }
    }
}

/// Returns the raft ids, keys, names and addresses of all members.
pub(crate) fn contacts(state: &State) -> Vec<Contact> {
    let contact = |(id, member): (NodeId, &Member)| Contact {
        raft_id: id.0,
        key: NodeKey(member.plate.key),
        name: member.plate.name.clone(),
        address: member.plate.address.clone(),
        boot: member.boot,
    };
    state.live_members().map(contact).collect()
}

/// Returns the existing member that a newly admitted node replaces, if any. A member asks to join
/// again only if it has lost its Raft log. A joining node therefore replaces the existing member
/// that has the same identity key. A new node with a different key replaces an existing member if
/// that member has the same name and is unreachable.
fn replaced(state: &State, plate: &Nameplate, alive: &[u64]) -> Option<NodeId> {
    let mut candidates = state.live_members().filter(|(id, member)| {
        let same_key = member.plate.key == plate.key;
        let same_name = member.plate.name == plate.name && !alive.contains(&id.0);
        let on_its_way = matches!(member.status, MemberStatus::Joining | MemberStatus::Leaving);
        (same_key || same_name) && !on_its_way
    });
    candidates.next().map(|(id, _)| id)
}

/// Returns whether a raft id has already been used, and is therefore unavailable to a joining node.
/// A raft id cannot be assigned again after a node has booted with it, or after its member has been
/// removed.
fn is_taken(state: &State, id: NodeId) -> bool {
    let begun = |member: &Member| member.status != MemberStatus::Joining || member.boot > 0;
    state.member(id).is_some_and(begun)
}
