//! Handles requests from other nodes: Raft RPCs, forwarded proposals, requests to join the cluster,
//! and requests for event records.
//!
//! A node that has no cluster yet handles only messages about cluster bootstrap. A node
//! that belongs to a different cluster is never sent this cluster's log entries or event records.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use clock::{Duration, Instant};
use cluster::bootstrap::{Message, reply_as_member};
use cluster::identity::{NodeKey, PeerAddress};
use store::limits::MEMBERS_MAX;
use store::{
    Command, Member, MemberStatus, NodeId, NodeIdentity, Proposal, Reply, RequestId, State,
};

use crate::env::disk::Disk;
use crate::env::mailbox::Mailbox;
use crate::env::runtime::{AsyncRuntime as _, Runtime, detach, once};
use crate::env::world::StateFile;
use crate::event_loop::load::Load;
use crate::event_loop::message::{Local, ProposerMessage};
use crate::event_loop::metrics::ProposalStats;
use crate::history::hand_over;
use crate::history::handle::HistoryHandle;
use crate::integrations::tails::Tails;
use crate::membership::bootstrap::BootstrapMessage;
use crate::membership::discovery::DiscoveryHandle;
use crate::membership::identity::{Identity, PendingChange};
use crate::peer::acceptor::{Caller, RpcHandler};
use crate::peer::admission::{Joiner, abandoned_join, is_taken};
use crate::peer::link::{ANOTHER_MEMBER, Expected, Link};
use crate::peer::message::log_state::LogSummary;
use crate::peer::message::{
    Admission, Contact, EventRecord, Hello, NodeStatus, Notification, Rejection, Request, Response,
};
use crate::peer::{Peers, TWO_PROCESSES};
use crate::raft::Consensus;
use crate::raft::machine::respond;
use crate::raft::quorum::read_index;
use crate::recovery::parent_cluster::ParentCluster;
use crate::storage::missing_events::{KeptEvents, read_kept};

/// How long this node waits for the cluster to commit a membership command.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(6);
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
/// Number of attempts to send a message to a non-member. `NOTIFY_PAUSE` is the delay between two
/// attempts to send the message.
const NOTIFY_TRIES: u32 = 10;
const NOTIFY_PAUSE: Duration = Duration::from_millis(200);
/// Maximum total size of the event records in one response, in bytes.
const EVENTS_BYTES_MAX: usize = 1 << 20;
/// Maximum number of messages from other nodes that can be queued for this node's main loop.
const QUEUED_MESSAGES_MAX: usize = 16_384;
/// Maximum number of event records in one response.
const EVENTS_MAX: usize = 2_000;

/// The parts of a node that exist only after the node has become a member of a cluster.
pub(crate) struct MemberContext {
    pub(crate) consensus: Consensus,
    pub(crate) identity: Identity,
    pub(crate) data_key: zeroize::Zeroizing<[u8; 32]>,
    pub(crate) address: PeerAddress,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) local: Mailbox<Local>,
    /// The time at which this node last approved a request to join this cluster. An approved node
    /// restarts before it joins, so it is briefly unreachable.
    pub(crate) announced: Mutex<Option<Instant>>,
    /// True while this node is inviting another node to join this cluster. While this node is
    /// inviting another node, it rejects invitations from other clusters.
    pub(crate) inviting: AtomicBool,
    /// True if this node has left its cluster and is waiting for a new command from the operator.
    pub(crate) left: AtomicBool,
    pub(crate) proposer: Mailbox<ProposerMessage>,
    /// Number of messages from other nodes that this node's main loop has not handled yet.
    pub(crate) queued_messages: Arc<AtomicUsize>,
    /// Metrics on the count and duration of this node's Raft proposals.
    pub(crate) proposals: Arc<ProposalStats>,
    /// A cluster can be rebuilt from a backup or from a surviving node's data. If this cluster was
    /// rebuilt and a node of the old cluster is still running, this field records that node.
    pub(crate) parent: ParentCluster,
    pub(crate) load: Arc<Load>,
    pub(crate) history: HistoryHandle,
    pub(crate) event_tails: Arc<Tails>,
}

/// Handles requests and one-way messages from other nodes.
pub(crate) struct PeerRpc {
    pub(crate) peers: Peers,
    pub(crate) discovery: DiscoveryHandle,
    pub(crate) bootstrap_messages: Mailbox<BootstrapMessage>,
    pub(crate) context: OnceLock<Arc<MemberContext>>,
    /// A summary of the Raft log on this node's disk. This field is set only if the node suspects
    /// that its disk has lost acknowledged log entries.
    pub(crate) log_summary: OnceLock<LogSummary>,
}

impl PeerRpc {
    /// Creates the handler for requests from other nodes. Until this node belongs to a cluster, the
    /// handler passes Paxos messages on to the cluster bootstrap code. During that time, messages
    /// for the node's main loop are dropped.
    pub(crate) fn new(
        peers: Peers,
        discovery: DiscoveryHandle,
        bootstrap_messages: Mailbox<BootstrapMessage>,
    ) -> Arc<Self> {
        Arc::new(Self {
            peers,
            discovery,
            bootstrap_messages,
            context: OnceLock::new(),
            log_summary: OnceLock::new(),
        })
    }

    /// Returns the caller's raft id, if both nodes are members of one cluster.
    fn as_member(&self, caller: &Caller) -> Option<(&MemberContext, u64)> {
        let (context, from) = (self.context.get()?, self.peers.member(caller.key)?);
        let same = caller.hello.cluster == Some(context.identity.cluster);
        (same && caller.hello.raft_id == Some(from) && !context.is_misaddressed(caller))
            .then_some((&**context, from))
    }

    fn handle_bootstrap(&self, caller: &Caller, bytes: &[u8]) {
        let Ok(message) = Message::from_bytes(bytes) else { return };
        let Some(context) = self.context.get() else {
            return self.bootstrap_messages.push(BootstrapMessage { from: caller.key, message });
        };
        let bootstrap_record = context.identity.bootstrap_record.as_deref();
        let bootstrap_record = bootstrap_record.and_then(|bytes| minicbor::decode(bytes).ok());
        let cluster = context.identity.cluster.0;
        let response =
            reply_as_member(cluster, &context.address, bootstrap_record.as_ref(), &message);
        let Some(notification) =
            response.map(|response| Notification::Bootstrap(response.to_bytes()))
        else {
            return;
        };
        match self.peers.link_to(caller.key) {
            Some(link) => drop(link.notify(&notification)),
            None => self.notify_non_member(caller, notification),
        }
    }

    /// Notifies a node that the cluster has already been created. Until a node learns that the
    /// cluster exists, it keeps trying to create one. This node keeps connections open only to
    /// members, so it opens a temporary connection for this message.
    fn notify_non_member(&self, caller: &Caller, notification: Notification) {
        let address = caller.hello.address.clone();
        let link = Link::open(self.peers.clone(), address, Expected::Node(caller.key));
        detach(async move {
            for _ in 0..NOTIFY_TRIES {
                let sent = link.notify(&notification);
                Runtime::sleep(NOTIFY_PAUSE).await;
                if sent {
                    break;
                }
            }
            link.close();
        });
    }
}

impl RpcHandler for PeerRpc {
    async fn handle_request(&self, caller: &Caller, message: Request) -> Response {
        let Some(context) = self.context.get() else {
            let summary = self.log_summary.get().filter(|_| message == Request::LogSummary);
            let response = summary.map(|own| Response::LogSummary(Box::new(own.clone())));
            return response.unwrap_or(Response::No(Rejection::NotReady));
        };
        if let Request::Admit { request, cluster } = message {
            return context.admit(&self.peers, caller, request, cluster, false).await;
        }
        if let Request::AdmitInMemory { request, cluster } = message {
            return context.admit(&self.peers, caller, request, cluster, true).await;
        }
        if let Request::Invite { address, discard } = message {
            return context.invited(&self.peers, caller, address, discard == Some(true)).await;
        }
        if let Request::Merge { cluster, step } = message {
            if cluster != context.identity.cluster {
                return Response::No(Rejection::Because(ELSEWHERE.to_owned()));
            }
            return context.merge(&self.peers, step).await.unwrap_or_else(Response::No);
        }
        if message == Request::MayJoin {
            return match context.may_admit(&self.peers, caller.key, &caller.hello).await {
                Ok(()) => {
                    let announced = context.announced.lock();
                    *announced.unwrap_or_else(PoisonError::into_inner) = Some(self.peers.now());
                    Response::Yes
                }
                Err(why) => Response::No(Rejection::Because(why)),
            };
        }
        // Do not check whether the requesting node is in this node's list of members. The requester
        // might have joined so recently that this node's copy of the member list does not include
        // it yet.
        if caller.hello.cluster != Some(context.identity.cluster) {
            return Response::No(Rejection::Because("another cluster".into()));
        }
        if context.is_misaddressed(caller) {
            return Response::No(Rejection::Because(ANOTHER_MEMBER.into()));
        }
        match message {
            Request::Forward(proposals) => context.forward(proposals).await,
            Request::Events { from, to } => context.read_events(from, to),
            Request::SparedEvents { from, to } => context.read_spared_events(from, to),
            Request::Ping
            | Request::Append(_)
            | Request::Vote(_)
            | Request::PreVote(_)
            | Request::Transfer(_)
            | Request::SnapshotBegin(_)
            | Request::SnapshotChunk { .. }
            | Request::SnapshotEnd { .. }
            | Request::ReadIndex
            | Request::MayJoin
            | Request::Admit { .. }
            | Request::AdmitInMemory { .. }
            | Request::Merge { .. }
            | Request::Invite { .. } => context
                .consensus
                .handle_request(message)
                .await
                .unwrap_or(Response::No(Rejection::NotReady)),
            Request::Cookie(step) => self.peers.take_cookie_step(caller, step).await,
            Request::HistoryLeft { epoch } => hand_over::answer(&context.history, epoch).await,
            Request::Lags => context.own_lags(),
            Request::Member(call) => context.answer_member(&self.peers, caller, call).await,
            Request::LogSummary => context.log_summary(&self.peers, caller).await,
        }
    }

    async fn handle_notification(&self, caller: &Caller, notification: Notification) {
        match notification {
            Notification::Bootstrap(bytes) => self.handle_bootstrap(caller, &bytes),
            Notification::Node(bytes) => {
                if let Some((context, from)) = self.as_member(caller) {
                    context.handle_notification(from, bytes);
                }
            }
            Notification::History(bytes) => {
                if let Some((context, from)) = self.as_member(caller) {
                    context.history.handle_message(from, bytes);
                }
            }
            Notification::Addresses(entries) => self.peers.handle_addresses(&caller.hello, entries),
        }
    }

    fn status(&self) -> NodeStatus {
        self.context
            .get()
            .map_or_else(NodeStatus::default, |context| context.consensus.node_status())
    }
}

impl MemberContext {
    /// Passes a message from another node to this node's main loop. This function never blocks,
    /// because blocking would delay the Raft requests that share the peer connection. If
    /// [`QUEUED_MESSAGES_MAX`] messages are already queued, the function drops the new message. It
    /// is safe to drop a message, because the sender keeps any important data until that data is in
    /// the Raft log.
    fn handle_notification(&self, from: u64, bytes: Vec<u8>) {
        if self.queued_messages.fetch_add(1, Ordering::Relaxed) >= QUEUED_MESSAGES_MAX {
            self.queued_messages.fetch_sub(1, Ordering::Relaxed);
            return;
        }
        self.local.push(Local::PeerMessage { from, bytes: bytes.into() });
    }

    /// Returns whether the request is addressed to a member other than this node. A node that has
    /// lost its storage is given a new raft id, and must not respond to requests for its old raft
    /// id.
    fn is_misaddressed(&self, caller: &Caller) -> bool {
        let own = self.identity.raft_id;
        caller.hello.to.is_some_and(|to| to != own)
    }

    async fn forward(&self, proposals: Vec<Proposal>) -> Response {
        let status = self.consensus.status();
        if status.leader != Some(status.id) {
            return Response::No(Rejection::NotLeader(status.leader));
        }
        let (sender, response) = once();
        self.proposer.push(ProposerMessage::Forwarded(proposals, sender));
        response.await.unwrap_or(Response::No(Rejection::NotReady))
    }

    /// Returns as many consecutive event records as fit into one response, starting at sequence
    /// number `from`. If this node is missing one of the requested event records, the response
    /// contains only the records before that gap. Another member might have the records that this
    /// node is missing.
    fn read_events(&self, from: u64, to: u64) -> Response {
        let records = match self.disk.database().first_events(from, EVENTS_MAX) {
            Ok(records) => records,
            Err(error) if error.is_damaged_event() => {
                return Response::EventsMissing { next: from.checked_add(1) };
            }
            Err(error) => return Response::No(Rejection::Because(error.to_string())),
        };
        let next = records.first().map(|(sequence, _)| *sequence);
        if next != Some(from) {
            return Response::EventsMissing { next };
        }
        let mut bytes = 0;
        let within = (from..to).zip(records).take_while(|(wanted, (sequence, record))| {
            let first = bytes == 0;
            bytes += record.len();
            wanted == sequence && (first || bytes <= EVENTS_BYTES_MAX)
        });
        let encoded = |(_, (sequence, record)): (u64, (u64, bytes::Bytes))| EventRecord {
            sequence,
            record: record.into(),
        };
        Response::Events(within.map(encoded).collect())
    }

    fn read_spared_events(&self, from: u64, to: u64) -> Response {
        let kept = read_kept(self.disk.database(), from, EVENTS_MAX, to);
        let KeptEvents { records: found, end } = match kept {
            Ok(kept) if kept.end > from => kept,
            Ok(_) => return Response::EventsMissing { next: None },
            Err(error) => return Response::No(Rejection::Because(error.to_string())),
        };
        let (mut records, mut end, mut bytes) = (Vec::new(), end.min(to), 0);
        for (sequence, record) in found {
            if sequence >= end || bytes >= EVENTS_BYTES_MAX {
                end = end.min(sequence);
                break;
            }
            bytes += record.len();
            records.push(EventRecord { sequence, record: record.into() });
        }
        Response::SparedEvents { records, end }
    }

    /// Proposes a command to the cluster and waits for the reply.
    pub(crate) async fn commit(&self, request: RequestId, command: Command) -> Option<Reply> {
        let (sender, response) = once();
        let proposal = Proposal::new(request, command);
        self.local.push(Local::Commit(Box::new(proposal), sender));
        let committed = Runtime::timeout(COMMIT_TIMEOUT, response).await;
        committed.ok().and_then(Result::ok)
    }

    /// Runs `call` in the node's loop. Returns `None` if the node has stopped.
    pub(crate) async fn with_node<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut node::Node, clock::Now) -> T + Send + 'static,
    ) -> Option<T> {
        let (to, result) = once();
        let job = move |node: &mut node::Node, now| respond(to, call(node, now));
        self.local.push(Local::WithNode(Box::new(job)));
        result.await.ok()
    }

    /// Calls `read` with the current replicated state, and returns the result. Returns `None` if
    /// the node has stopped.
    pub(crate) async fn with_state<T: Send + 'static>(
        &self,
        read: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Option<T> {
        let (sender, response) = once();
        let read = move |state: &State| {
            crate::env::runtime::OneshotSender::send(sender, read(state)).ok();
        };
        self.local.push(Local::WithState(Box::new(read)));
        response.await.ok()
    }

    async fn admit(
        &self,
        peers: &Peers,
        caller: &Caller,
        request: [u8; 16],
        meant: Option<store::Id>,
        is_in_memory: bool,
    ) -> Response {
        let because = |why: &str| Response::No(Rejection::Because(why.to_owned()));
        let origin = peers.hello().origin.filter(|_| is_in_memory);
        if ![None, Some(self.identity.cluster), origin].contains(&meant) {
            return because(ELSEWHERE);
        }
        if caller.hello.cluster.is_some() {
            // A member of this cluster might have lost part of its Raft log. A member with an
            // incomplete log asks to rejoin the cluster as a new member. The node then gets a new
            // raft id.
            if !caller.hello.maybe_stale || caller.hello.cluster != Some(self.identity.cluster) {
                return because("it has a cluster");
            }
            if peers.has_duplicate(caller) {
                return because(TWO_PROCESSES);
            }
        }
        if peers.hello().joining {
            return because(JOINING);
        }
        if !caller.hello.joining && self.stays_alone(peers).await {
            return because(ALONE);
        }
        let identity = NodeIdentity {
            key: caller.key.0,
            name: caller.hello.name.clone(),
            address: caller.hello.address.clone(),
        };
        let alive = [peers.responsive(), vec![self.identity.raft_id]].concat();
        if !is_in_memory && self.remove_abandoned_join(peers, &identity, &alive).await {
            return because("its earlier, unfinished join is being removed");
        }
        let joiner = Joiner { identity, feature_level: caller.hello.feature_level, is_in_memory };
        let Some(command) = self.with_state(move |state| joiner.command(state, &alive)).await
        else {
            return Response::No(Rejection::NotReady);
        };
        let id = match self.commit(RequestId(request), command).await {
            Some(Reply::Admitted(id)) => id,
            Some(Reply::Refused(refusal)) => {
                return Response::No(Rejection::Refused(refusal.to_string()));
            }
            Some(_) | None => return Response::No(Rejection::NoQuorum),
        };
        // If the admission request is a retry, the state machine returns the same raft id as the
        // first time. That raft id might no longer be usable. Since the first attempt, the cluster
        // might have removed the node, or the node might have lost its log.
        if self.with_state(move |state| is_taken(state, id)).await.unwrap_or(false) {
            let why = "that admission is used up: ask under another name";
            return Response::No(Rejection::Refused(why.to_owned()));
        }
        // This node might have started to join another cluster while it waited for the new member
        // to be admitted. If so, reject the request, because this node is about to leave its
        // current cluster. The requesting node must then send its request to another member, or
        // retry later.
        if peers.hello().joining {
            return because(JOINING);
        }
        let members = self.with_state(contacts).await.unwrap_or_default();
        Response::Admitted(Box::new(Admission {
            cluster: self.identity.cluster,
            raft_id: id.0,
            data_key: *self.data_key,
            members,
        }))
    }

    /// Starts to remove the member that [`abandoned_join`] finds. Returns whether there is one.
    async fn remove_abandoned_join(
        &self,
        peers: &Peers,
        identity: &NodeIdentity,
        alive: &[u64],
    ) -> bool {
        let (identity, alive, now) = (identity.clone(), alive.to_vec(), peers.world().now().wall);
        let found = self.with_state(move |state| abandoned_join(state, &identity, &alive, now));
        let Some(node) = found.await.flatten() else { return false };
        let mut request = [0; 16];
        request.copy_from_slice(&peers.world().seed()[..16]);
        let command = Command::SetMemberStatus { node, status: MemberStatus::Leaving };
        self.commit(RequestId(request), command).await;
        true
    }

    /// Returns whether this node runs standalone because it has left its cluster. A node that has
    /// left its cluster must stay alone until an operator decides otherwise, so it does not admit
    /// new nodes automatically.
    async fn stays_alone(&self, peers: &Peers) -> bool {
        let stored = peers.world().read_state_file(StateFile::Intent).ok().flatten();
        let intent = stored.and_then(|bytes| PendingChange::decode(&bytes));
        let is_left = matches!(intent, Some(PendingChange::Alone | PendingChange::Standalone));
        is_left && self.with_state(|state| state.live_members().count()).await == Some(1)
    }

    /// Handles an invitation from another node to join the inviter's cluster.
    async fn invited(
        &self,
        peers: &Peers,
        caller: &Caller,
        address: String,
        discard_local: bool,
    ) -> Response {
        // A node that still replays its log holds more than its state shows.
        if !self.read_barrier(peers).await {
            return Response::No(Rejection::NotReady);
        }
        let because = |why: String| Response::No(Rejection::Because(why));
        match self.with_state(|state| (state.live_members().count(), state.inventory())).await {
            Some((1, holds)) if holds.is_empty() || discard_local => {}
            Some((1, holds)) => return because(format!("the other node holds {holds}")),
            Some(_) => return because("the other node is no longer alone".to_owned()),
            None => return Response::No(Rejection::NotReady),
        }
        // To join the other node's cluster, this node has to move its data aside and restart with
        // an empty database. Before giving up the local data, check that this node can connect to
        // the node that sent the invitation.
        if let Err(why) = peers.dial(&address, Some(caller.key)).await {
            let why = format!("it does not reach this node at {address} (cluster.address?): {why}");
            return Response::No(Rejection::Because(why));
        }
        if self.inviting.load(Ordering::SeqCst) || !peers.begin_joining() {
            return Response::No(Rejection::NotReady);
        }
        let cluster = caller.hello.cluster;
        self.local.push(Local::Join { target: address, cluster, discard_local });
        Response::Yes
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
        peers: &Peers,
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
        let (name, level, alive) = (hello.name.clone(), hello.feature_level, peers.responsive());
        let own = self.identity.raft_id;
        let refused = self.with_state(move |state| {
            let is_alive = |id: NodeId| id.0 == own || alive.contains(&id.0);
            let mut members = state.live_members();
            if members.any(|(id, member)| member.identity.name == name && is_alive(id)) {
                return Some(format!("a member with the same name exists already: {name}"));
            }
            // A silent member of the same name is replaced, so it leaves room.
            let others = state.live_members().filter(|(_, member)| member.identity.name != name);
            if others.filter(|(_, member)| member.has_voter_place()).count() >= MEMBERS_MAX {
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
    fn own_lags(&self) -> Response {
        let status = self.consensus.status();
        if status.leader != Some(status.id) {
            return Response::No(Rejection::NotLeader(status.leader));
        }
        Response::Lags(self.consensus.membership().lag)
    }

    /// Asks the leader for each member's replication lag, in log entries.
    pub(crate) async fn lags(&self, peers: &Peers) -> BTreeMap<u64, u64> {
        let mut response = Some(self.own_lags());
        if let Some(Response::No(Rejection::NotLeader(Some(leader)))) = response {
            response = match peers.link(leader) {
                Some(link) => link.request(&Request::Lags, LAGS_MAX).await.ok(),
                None => None,
            };
        }
        let Some(Response::Lags(lags)) = response else { return BTreeMap::new() };
        lags
    }

    /// Waits until this node has applied all log entries that were committed before the call.
    ///
    /// * Returns false if there is no quorum, or if this node does not catch up in time.
    pub(crate) async fn read_barrier(&self, peers: &Peers) -> bool {
        match read_index(&self.consensus, peers).await {
            Some(index) => self.consensus.wait_applied(index).await,
            None => false,
        }
    }
}

/// Returns the raft ids, keys, names and addresses of all members.
pub(crate) fn contacts(state: &State) -> Vec<Contact> {
    let contact = |(id, member): (NodeId, &Member)| Contact {
        raft_id: id.0,
        key: NodeKey(member.identity.key),
        name: member.identity.name.clone(),
        address: member.identity.address.clone(),
        boot: member.boot,
    };
    state.live_members().map(contact).collect()
}
