//! The node's main loop, which passes inputs to [`Node`] and executes the resulting effects in
//! order. The main loop only performs I/O, and leaves all protocol decisions to [`Node`]. The
//! module [`crate::event_loop::scheduler`] decides which input the main loop handles next.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use broker::StreamId;
use bytes::Bytes;
use integration::backend_post::Post;
use node::{Effect, Input, Node, Token};
use store::{Command, Id, ProposalError, Reply, RequestId, SnapshotBuilder, SnapshotReader, State};

use crate::env::disk::Disk;
use crate::env::mailbox::{ItemInbox, Mailbox};
use crate::env::net::Datagrams;
use crate::env::runtime::{AsyncRuntime as _, OnceTx, Runtime, Rx, WatchSender, detach, once};
use crate::env::world::{StateFile, World};
use crate::event_loop::api_queue::ApiQueue;
use crate::event_loop::datagram_queue::DatagramQueue;
use crate::event_loop::gateway_streams::GatewayStreams;
use crate::event_loop::load::Load;
use crate::event_loop::message::{
    Event, Fatal, Local, Outgoing, ProposerMessage, StopReason, StreamControl,
};
use crate::event_loop::mqtt_inputs::StreamInputs;
use crate::event_loop::pacer::Pacer;
use crate::history::feed::Feed;
use crate::integrations::tails::Tails;
use crate::membership::identity::PendingChange;
use crate::peer::Peers;
use crate::peer::message::Notification;
use crate::peer::rpc::{PeerRpc, contacts};
use crate::raft::machine::{Call, StoredChunks, respond};
use crate::raft::{self, Chunks, Content, MachineError, Outcome};
use crate::storage::backfill::Backfill;
use crate::storage::{Batch, Op, StorageError, read_records};

/// Delay before retrying a read that has met a full disk or a damaged event.
pub(crate) const READ_AGAIN: clock::Duration = clock::Duration::from_millis(200);

pub(crate) struct EventLoop {
    pub(crate) world: Arc<dyn World>,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) node: Node,
    pub(crate) sockets: Vec<Arc<dyn Datagrams>>,
    pub(crate) raft_calls: Rx<Call>,
    pub(crate) locals: ItemInbox<Local>,
    pub(crate) api: ApiQueue,
    pub(crate) local: Mailbox<Local>,
    pub(crate) events: Rx<Event>,
    pub(crate) datagrams: DatagramQueue,
    pub(crate) gateway_streams: GatewayStreams<OnceTx<()>>,
    pub(crate) pacer: Pacer,
    /// Whether the pacer's next turn is for `gateway_streams`, if datagrams wait too.
    pub(crate) streams_are_next: bool,
    pub(crate) streams: StreamInputs<OnceTx<()>>,
    /// Where the log waits while another thread decodes a snapshot. Its next call waits, too.
    pub(crate) restoring: Option<OnceTx<Result<(), MachineError>>>,
    pub(crate) proposer: Mailbox<ProposerMessage>,
    /// Reply channels for pending membership commands, keyed by request id.
    pub(crate) commit_replies: BTreeMap<RequestId, OnceTx<Reply>>,
    /// Reply channels for pending drain requests. A reply is sent when this node has finished its
    /// outstanding work and is ready to shut down.
    pub(crate) drains: Vec<OnceTx<()>>,
    pub(crate) peers: Peers,
    pub(crate) raft_id: u64,
    /// Size of one snapshot chunk, in bytes.
    pub(crate) chunk_bytes: usize,
    /// How many messages from other nodes are waiting in the main loop's queue. Each is a
    /// [`Local::PeerMessage`].
    pub(crate) queued_messages: Arc<AtomicUsize>,
    /// Tracks the gaps in this node's copy of the event log. Installing a snapshot can leave a gap,
    /// because snapshots do not contain events.
    pub(crate) backfill: Arc<Backfill>,
    pub(crate) fatal: Fatal,
    pub(crate) controls: BTreeMap<StreamId, StreamControl>,
    pub(crate) rpc: Arc<PeerRpc>,
    /// What this node most recently announced to other nodes as its cluster's content.
    pub(crate) holdings: Option<store::Inventory>,
    pub(crate) applying: Option<Applying>,
    pub(crate) load: Arc<Load>,
    pub(crate) history: Feed,
    pub(crate) event_tails: Arc<Tails>,
}

/// After so long, a batch of entries pauses for the inputs that answers depend on.
const APPLY_SLICE: clock::Duration = clock::Duration::from_millis(20);
/// Queueing a message for a persistent session takes about as long as applying so many bytes.
const LOG_BYTES_PER_QUEUE_ENTRY: u64 = 32;

/// A batch of log entries that is applied in part.
pub(crate) struct Applying {
    entries: std::vec::IntoIter<raft::Entry>,
    outcome: Outcome,
    to: OnceTx<Result<Outcome, MachineError>>,
}

impl EventLoop {
    pub(crate) fn commit(&mut self, call: Call) -> bool {
        match call {
            Call::Apply { entries, response: to } => {
                let (entries, outcome) = (entries.into_iter(), Outcome::default());
                self.apply_slice(Applying { entries, outcome, to })
            }
            Call::Snapshot { response: to } => {
                let reader = self.node.state().snapshot().in_chunks_of(self.chunk_bytes);
                let frozen: Box<dyn Chunks> = Box::new(SnapshotChunks(reader));
                respond(to, Ok(frozen));
                true
            }
            Call::Restore { chunks, response: to } => {
                // Decoding a large state takes seconds, in which the node goes on with the old one.
                self.restoring = Some(to);
                let local = self.local.clone();
                detach(async move {
                    let read = Runtime::spawn_blocking(move || read_state(chunks)).await;
                    let read = read.unwrap_or_else(|error| Err(error.to_string()));
                    local.push(Local::Restored(read.map(Box::new)));
                });
                true
            }
        }
    }

    /// Installs a snapshot that has been decoded, and lets the log go on.
    pub(crate) fn install(&mut self, read: Result<Box<State>, String>) {
        let Some(to) = self.restoring.take() else { return };
        let read = read.map_err(|text| MachineError { text });
        let old = self.node.state().clone();
        respond(to, read.and_then(|state| self.restore(*state)));
        // Freeing a large state takes long, too.
        self.api.long_jobs.push(Box::new(move || drop(old)));
    }

    /// Replaces the replicated state with the state from a snapshot. Snapshots do not contain
    /// events, so restoring a snapshot can leave a gap in this node's event log. Report the gap in
    /// the event log to [`Node`] first, and only then install the snapshot's state. If `Node` did
    /// not know about the gap, it would skip the missing events instead of waiting for them to be
    /// fetched.
    fn restore(&mut self, state: State) -> Result<(), MachineError> {
        let before = self.node.state().next_event();
        let jumped = self.backfill.jump(before, &state);
        jumped.map_err(|error| MachineError { text: error.to_string() })?;
        self.report_missing_events();
        self.node.restore(self.world.now(), state);
        self.world.restored(self.node.state());
        self.follow_state();
        Ok(())
    }

    pub(crate) fn report_missing_events(&mut self) {
        let missing = self.backfill.ranges();
        self.node.handle(self.world.now(), Input::EventsMissing { missing });
    }

    /// Applies entries for [`APPLY_SLICE`] at most, and keeps the rest of the batch in `applying`.
    /// Returns false if an entry cannot be applied.
    pub(crate) fn apply_slice(&mut self, mut batch: Applying) -> bool {
        let result = self.apply(&mut batch);
        let is_ok = result.is_ok();
        if is_ok && batch.entries.len() > 0 {
            self.applying = Some(batch);
        } else {
            respond(batch.to, result.map(|()| batch.outcome));
        }
        is_ok
    }

    fn apply(&mut self, batch: &mut Applying) -> Result<(), MachineError> {
        let Applying { entries, outcome, .. } = batch;
        let mut looked = self.world.now().instant;
        let until = looked + APPLY_SLICE;
        while self.world.now().instant < until
            && let Some(entry) = entries.next()
        {
            self.serve_between_batches(&mut looked);
            outcome.replies.push(Bytes::new());
            let Content::Command(bytes) = &entry.content else {
                self.world.applied(&entry, &[], self.node.state());
                continue;
            };
            let wrong = |text: String| MachineError { text };
            let decoded = store::decode_entry(bytes).map_err(|error| wrong(error.to_string()))?;
            let applied = self
                .node
                .apply(self.world.now(), entry.index, &decoded)
                .map_err(|error| wrong(error.to_string()))?;
            self.world.applied(&entry, &applied.replies, self.node.state());
            for (request, reply) in &applied.replies {
                if let Some(to) = self.commit_replies.remove(request) {
                    respond(to, reply.clone());
                }
            }
            let committed = applied.replies.iter().map(|(request, _)| *request).collect();
            self.proposer.push(ProposerMessage::Committed(committed));
            if decoded.proposals.iter().any(|one| matches!(one.command, Command::Boot { .. })) {
                self.peers.record_boots(self.node.state());
            }
            for (event, encoded) in applied.events.iter().zip(applied.encoded_events) {
                let (sequence, record) = (event.sequence, encoded.into());
                outcome.batch.push(Op::PutEvent { sequence, record });
            }
            self.event_tails.hand_out(&applied.events);
            outcome.extra_bytes += applied.queued * LOG_BYTES_PER_QUEUE_ENTRY;
            if let Some(sequence) = applied.drop_below {
                outcome.batch.push(Op::DropEventsBelow { sequence });
            }
            applied.thinned.into_iter().for_each(|it| outcome.batch.push(Op::ThinEvents(it)));
        }
        self.follow_state();
        Ok(())
    }

    pub(crate) fn handle(&mut self, input: Input) {
        if let Input::StreamClosed { stream } = &input {
            self.controls.remove(stream);
        }
        if let Input::Quorum { available: false, .. } = &input {
            // A node that restarts without a leader knows only what its disk says is committed.
            self.disk.hasten_lazy();
        }
        self.node.handle(self.world.now(), input);
    }

    pub(crate) fn do_effects(&mut self) {
        while let Some(effect) = self.node.poll_effect() {
            match effect {
                Effect::SendDatagram { listener, to, bytes } => self.send(listener, to, &bytes),
                Effect::Write { stream, bytes } => {
                    if let Some(control) = self.controls.get(&stream) {
                        control.outbox.push(Outgoing::Bytes(bytes));
                    }
                }
                Effect::PauseReading { stream, pause } => {
                    if let Some(control) = self.controls.get(&stream) {
                        control.pause.send_if_different(pause);
                    }
                }
                Effect::Shutdown { stream } => {
                    if let Some(control) = self.controls.get(&stream) {
                        control.outbox.push(Outgoing::Shutdown);
                    }
                }
                Effect::Close { stream } => {
                    if let Some(control) = self.controls.remove(&stream) {
                        control.outbox.push(Outgoing::Close);
                    }
                }
                Effect::TransferLeadership => self.transfer_leadership(),
                Effect::Drained => {
                    for waiting in self.drains.drain(..) {
                        respond(waiting, ());
                    }
                }
                Effect::Propose(proposal) => self.propose(proposal),
                Effect::Withdraw(id) => self.proposer.push(ProposerMessage::Withdrawn(id)),
                Effect::SendPeer { to, bytes } => {
                    if let Some(link) = self.peers.link(to) {
                        link.notify(&Notification::Node(bytes.into()));
                    }
                }
                Effect::History(input) => self.pass_to_history(input),
                Effect::MembersChanged => self.follow_members(),
                Effect::Fatal(text) => self.fatal.raise(StopReason::Failed(text)),
                Effect::Restart => self.fatal.raise(StopReason::Again),
                Effect::PersistRecord { token, key, value } => self.persist(token, key, value),
                Effect::DeleteRecord { key } => {
                    let op = Op::DropLocalRecord { key: key.into() };
                    drop(self.disk.commit(Batch::new().with(op).lazily()));
                }
                // Defer reading the event log until a later iteration of the main loop. The
                // requested event records might not be stored yet, because records are only written
                // after the whole batch of log entries has been applied.
                Effect::ReadEvents { token, from, limit } => {
                    self.local.push(Local::ReadEvents(token, from, limit));
                }
                Effect::ReadRecord { key } => self.local.push(Local::ReadRecord(key)),
                Effect::RunScript { token, job } => self.run_script(token, *job),
                Effect::PostMessage { request, post } => self.post_message(request, post),
                Effect::CheckPassword { token, password, phc } => {
                    self.work(move || Input::PasswordChecked {
                        token,
                        is_correct: crate::password::verify(&password, &phc),
                    });
                }
            }
        }
    }

    fn send(&mut self, listener: u8, to: SocketAddr, datagram: &[u8]) {
        if let Some(socket) = self.sockets.get(usize::from(listener))
            && socket.try_send(to, datagram).is_err()
        {
            self.node.count_datagram_not_sent(self.world.now());
        }
    }

    fn run_script(&self, token: Token, job: codec::Job) {
        let local = self.local.clone();
        let done = move |report| {
            local.push(Local::Input(Input::ScriptRan { token, report: Box::new(report) }))
        };
        self.world.run_script(job, Box::new(done));
    }

    fn post_message(&self, request: RequestId, post: Box<Post>) {
        let (world, local) = (self.world.clone(), self.local.clone());
        detach(async move {
            let response = crate::backend_post::post(&*world, *post).await;
            local.push(Local::Input(Input::MessagePosted { request, response }));
        });
    }

    fn pass_to_history(&mut self, input: node::HistoryInput) {
        let now = self.world.now();
        let dropped = self.history.pass(now.instant, input, self.node.state());
        if dropped > 0 {
            self.node.count_history_dropped(now, dropped);
        }
    }

    /// A command that the feature level does not allow yet fails as if there were no quorum.
    fn propose(&self, proposal: store::Proposal) {
        if !self.node.state().may_propose(&proposal.command) {
            let (request, why) = (proposal.request, ProposalError::NoQuorum);
            return self.local.push(Local::Input(Input::ProposalFailed { request, why }));
        }
        let steps = self.node.state().steps_of(&proposal.command);
        self.proposer.push(ProposerMessage::Propose(Box::new(proposal), steps));
    }

    fn transfer_leadership(&self) {
        let Some(context) = self.rpc.context.get().map(Arc::clone) else { return };
        detach(async move {
            let status = context.consensus.status();
            if status.leader == Some(status.id)
                && let Some(transfer_target) = context.consensus.transfer_target()
            {
                context.consensus.transfer_leadership(transfer_target).await;
            }
        });
    }

    fn follow_state(&mut self) {
        // A cluster below this level may go back to a version that cannot read the file.
        if self.node.state().may_serve() {
            self.disk.database().allow_wal();
        }
        self.announce_holdings();
    }

    /// Updates what this node's `Hello` says about the content of its cluster.
    fn announce_holdings(&mut self) {
        let state = self.node.state();
        let Some(cluster) = state.cluster() else { return };
        let holdings = state.inventory();
        if self.holdings.as_ref() != Some(&holdings) {
            self.peers.update_hello(|hello| {
                hello.devices = u64::try_from(state.device_count()).unwrap_or(u64::MAX);
                hello.holds = Some(holdings.to_string());
                hello.origin = cluster.parent.as_ref().map(|parent| parent.id);
            });
            self.holdings = Some(holdings);
        }
    }

    /// Opens and closes peer links to match the current member list, so that this node has one link
    /// to each member.
    fn follow_members(&mut self) {
        let state = self.node.state();
        if state.cluster().is_none() {
            return;
        }
        let gone = state.members().filter(|(_, member)| !member.is_live());
        let gone: Vec<u64> = gone.map(|(id, _)| id.0).collect();
        if gone.contains(&self.raft_id) {
            self.fatal.raise(StopReason::Removed);
        }
        self.peers.record_boots(state);
        let contacts = contacts(state);
        let members = u32::try_from(contacts.len()).unwrap_or(u32::MAX);
        self.peers.update_hello(|hello| hello.members = members);
        // While this node is catching up with the Raft log, its replicated state might not list it
        // as a member yet. Until the replicated state lists this node as a member, the node keeps
        // the peer list that it received when it joined.
        if contacts.iter().any(|one| one.raft_id == self.raft_id) {
            self.peers.set_members(&contacts, gone);
        }
    }

    /// Records on disk that this node is about to join another cluster, and then restarts the node.
    /// A node that holds data first finishes its frames, and after the restart merges its data into
    /// the other cluster.
    pub(crate) fn leave_for(&self, target: String, to: Option<Id>, discard_local: bool) {
        let state = self.node.state();
        // The cluster might have gained data or a member since the join was decided.
        let is_empty = state.inventory().is_empty();
        if !discard_local && (state.live_members().count() > 1 || !is_empty) {
            tracing::warn!(%target, "not joining: this node has data or other members by now");
            return self.peers.update_hello(|hello| hello.joining = false);
        }
        let intent = match (state.cluster().map(|cluster| cluster.id), to) {
            (Some(from), Some(to)) if !is_empty => PendingChange::Merge { target, from, to },
            (from, to) => PendingChange::Join { target, from, to, admission: None },
        };
        if let Err(error) = self.world.write_state_file(StateFile::Intent, Some(&intent.encode())) {
            tracing::error!(%error, "cannot store the intent to join");
            return self.peers.update_hello(|hello| hello.joining = false);
        }
        if !matches!(intent, PendingChange::Merge { .. }) {
            return self.fatal.raise(StopReason::Rejoin);
        }
        let ((done, drained), fatal) = (once(), self.fatal.clone());
        self.local.push(Local::Drain(done));
        detach(async move {
            if drained.await.is_ok() {
                fatal.raise(StopReason::Merge);
            }
        });
    }

    pub(crate) fn buffer_frames(&mut self, done: OnceTx<()>) {
        self.handle(Input::BufferFrames);
        self.do_effects();
        // Batches become durable in order, so this one completes after the frames.
        let written = self.disk.commit(Batch::new());
        detach(async move {
            if let Err(error) = written.await {
                tracing::error!(%error, "the frames that were just received are not stored");
            }
            respond(done, ());
        });
    }

    fn persist(&self, token: Token, key: Vec<u8>, value: Vec<u8>) {
        let op = Op::PutLocalRecord { key: key.into(), value: value.into() };
        let commit = self.disk.commit(Batch::new().with(op));
        let (local, fatal) = (self.local.clone(), self.fatal.clone());
        detach(async move {
            match commit.await {
                Ok(()) => local.push(Local::Input(Input::RecordPersisted { token })),
                // The disk is full, so the write failed. Do not send `RecordPersisted`, because
                // nothing was saved. A failed write is safe, because `Node` uses a downlink frame
                // counter only after `RecordPersisted` confirms that it is on disk.
                Err(StorageError::Full) => {}
                Err(error) => fatal.raise(StopReason::Failed(error.to_string())),
            }
        });
    }

    pub(crate) fn read_events(&mut self, token: broker::Token, from: u64, limit: usize) {
        let read = read_records(self.disk.database().events(from, limit));
        let input = read.map(|events| Input::EventsRead { token, events });
        self.finish_read(input, Local::ReadEvents(token, from, limit));
    }

    pub(crate) fn read_record(&mut self, key: Vec<u8>) {
        let read = self.disk.database().local_record(&key);
        let input = read.map(|value| Input::RecordRead { value: value.unwrap_or_default() });
        self.finish_read(input, Local::ReadRecord(key));
    }

    fn finish_read(&mut self, read: Result<Input, StorageError>, again: Local) {
        match read {
            Ok(input) => self.node.handle(self.world.now(), input),
            // A disk-full error temporarily closes the storage file, which makes reads fail too.
            // Retry the read later.
            Err(error) if error == StorageError::Full || error.is_damaged_event() => {
                let local = self.local.clone();
                detach(async move {
                    Runtime::sleep(READ_AGAIN).await;
                    local.push(again);
                });
            }
            Err(error) => self.fatal.raise(StopReason::Failed(error.to_string())),
        }
    }

    /// Runs slow work outside the node's main loop, and sends the result back to the loop.
    fn work(&self, run: impl FnOnce() -> Input + Send + 'static) {
        let local = self.local.clone();
        detach(async move {
            if let Ok(input) = Runtime::spawn_blocking(run).await {
                local.push(Local::Input(input));
            }
        });
    }
}

/// A point-in-time snapshot of the replicated state. The snapshot is encoded one chunk at a time.
/// Log entries that are applied later do not affect the snapshot.
struct SnapshotChunks(SnapshotReader);

impl Chunks for SnapshotChunks {
    fn next_chunk(&mut self) -> Option<Bytes> {
        self.0.next_chunk().map(Bytes::from)
    }
}

fn read_state(chunks: StoredChunks) -> Result<State, String> {
    let mut builder = SnapshotBuilder::default();
    for chunk in chunks {
        let chunk = chunk.map_err(|error| error.to_string())?;
        builder.feed(&chunk).map_err(|error| error.to_string())?;
    }
    builder.finish().map_err(|error| error.to_string())
}
