//! The node's main loop, which passes inputs to [`Node`] and executes the resulting effects in
//! order. The main loop only performs I/O, and leaves all protocol decisions to [`Node`]. The
//! module [`crate::turns`] decides which input the main loop handles next.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use bytes::Bytes;
use node::api::Scan;
use node::{CallId, ClusterAsk, Effect, Input, Node, StreamId, Token};
use store::{Command, EventRow, Id, Reply, RequestId, SnapshotBuilder, SnapshotReader, State};

use crate::desk::{FrontDesk, contacts};
use crate::disk::Disk;
use crate::identity::Intent;
use crate::load::Load;
use crate::mailbox::{Line, Mailbox};
use crate::membership::Registrar;
use crate::message::local::{CallReply, Ended, Event, Fatal, Local, Outgoing, Told, Way};
use crate::message::peer::Tell;
use crate::net::Datagrams;
use crate::peer::Peers;
use crate::people::{Caller, People};
use crate::raft::machine::{Call, StoredChunks, answer};
use crate::raft::{self, Chunks, Content, MachineError, Outcome};
use crate::rows::Ledger;
use crate::runtime::{AsyncRuntime, OnceTx, Rx, WatchSender, detach, once};
use crate::storage::{Batch, Op, StorageError};
use crate::stream_inputs::StreamInputs;
use crate::world::{Kept, World};

/// Delay before retrying an event log read that failed because of a full disk.
const READ_AGAIN: clock::Duration = clock::Duration::from_millis(200);

pub(crate) struct NodeLoop<W: World> {
    pub(crate) world: W,
    pub(crate) disk: W::Disk,
    pub(crate) node: Node,
    pub(crate) sockets: Vec<Arc<W::Datagrams>>,
    pub(crate) calls_of_log: Rx<W::Runtime, Call<W::Runtime>>,
    pub(crate) locals: Line<W::Runtime, Local<W::Runtime>>,
    /// The state for serving API calls. The field holds the queue of incoming API calls, and a
    /// handle to the background task that runs slow read requests.
    pub(crate) people: People<W::Runtime>,
    pub(crate) local: Mailbox<W::Runtime, Local<W::Runtime>>,
    pub(crate) events: Rx<W::Runtime, Event<W::Runtime>>,
    pub(crate) streams: StreamInputs<OnceTx<W::Runtime, ()>>,
    /// Where the log waits while another thread decodes a snapshot. Its next call waits, too.
    pub(crate) restoring: Option<OnceTx<W::Runtime, Result<(), MachineError>>>,
    pub(crate) told: Mailbox<W::Runtime, Told<W::Runtime>>,
    /// Reply channels for pending membership commands, keyed by request id.
    pub(crate) decisions: BTreeMap<RequestId, OnceTx<W::Runtime, Reply>>,
    /// Reply channels for pending drain requests. A reply is sent when this node has finished its
    /// outstanding work and is ready to shut down.
    pub(crate) drains: Vec<OnceTx<W::Runtime, ()>>,
    pub(crate) peers: Peers<W>,
    pub(crate) raft_id: u64,
    /// Size of one snapshot chunk, in bytes.
    pub(crate) piece_bytes: usize,
    /// How many messages from other nodes are waiting in the main loop's queue. Each is a
    /// [`Local::Heard`].
    pub(crate) unheard: Arc<AtomicUsize>,
    /// Tracks the gaps in this node's copy of the event log. Installing a snapshot can leave a gap,
    /// because snapshots do not contain events.
    pub(crate) rows: Arc<Ledger<W::Runtime, W::Disk>>,
    pub(crate) fatal: Fatal<W::Runtime>,
    pub(crate) ways: BTreeMap<StreamId, Way<W::Runtime>>,
    pub(crate) calls: BTreeMap<CallId, Caller<W::Runtime>>,
    pub(crate) desk: Arc<FrontDesk<W>>,
    /// What this node most recently announced to other nodes as its cluster's content.
    pub(crate) holdings: Option<store::Holdings>,
    pub(crate) load: Arc<Load>,
}

impl<W: World> NodeLoop<W> {
    pub(crate) fn decide(&mut self, call: Call<W::Runtime>) -> bool {
        match call {
            Call::Apply { entries, answer: to } => {
                let outcome = self.apply(entries);
                let failed = outcome.is_err();
                answer::<W::Runtime, _>(to, outcome);
                !failed
            }
            Call::Snapshot { answer: to } => {
                let reader = self.node.state().snapshot().in_pieces_of(self.piece_bytes);
                let frozen: Box<dyn Chunks> = Box::new(Frozen(reader));
                answer::<W::Runtime, _>(to, Ok(frozen));
                true
            }
            Call::Restore { chunks, answer: to } => {
                // Decoding a large state takes seconds, in which the node goes on with the old one.
                self.restoring = Some(to);
                let local = self.local.clone();
                detach::<W::Runtime>(async move {
                    let read = W::Runtime::spawn_blocking(move || read_state(chunks)).await;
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
        answer::<W::Runtime, _>(to, read.and_then(|state| self.restore(*state)));
        // Freeing a large state takes long, too.
        self.people.readers.read(move || drop(old));
    }

    /// Replaces the replicated state with the state from a snapshot. Snapshots do not contain
    /// events, so restoring a snapshot can leave a gap in this node's event log. Report the gap in
    /// the event log to [`Node`] first, and only then install the snapshot's state. If `Node` did
    /// not know about the gap, it would skip the missing events instead of waiting for them to be
    /// fetched.
    fn restore(&mut self, state: State) -> Result<(), MachineError> {
        let before = self.node.state().next_event();
        let jumped = self.rows.jump(before, &state);
        jumped.map_err(|error| MachineError { text: error.to_string() })?;
        self.tell_missing_rows();
        self.node.restore(self.world.now(), state);
        self.world.restored(self.node.state());
        self.announce_holdings();
        Ok(())
    }

    pub(crate) fn tell_missing_rows(&mut self) {
        let missing = self.rows.ranges();
        self.node.handle(self.world.now(), Input::RowsLacking { missing });
    }

    fn apply(&mut self, entries: Vec<raft::Entry>) -> Result<Outcome, MachineError> {
        let mut outcome = Outcome::default();
        let mut looked = self.world.now().instant;
        for entry in entries {
            self.look_up(&mut looked);
            outcome.replies.push(Bytes::new());
            let Content::Command(bytes) = &entry.content else {
                self.world.applied(&entry, &[], self.node.state());
                continue;
            };
            let wrong = |text: String| MachineError { text };
            let decoded = store::decode_entry(bytes).map_err(|error| wrong(error.to_string()))?;
            let rows = self
                .node
                .apply(self.world.now(), entry.index, &decoded)
                .map_err(|error| wrong(error.to_string()))?;
            self.world.applied(&entry, &rows.replies, self.node.state());
            for (request, reply) in &rows.replies {
                if let Some(to) = self.decisions.remove(request) {
                    answer::<W::Runtime, _>(to, reply.clone());
                }
            }
            let decided = rows.replies.iter().map(|(request, _)| *request).collect();
            self.told.push(Told::Decided(decided));
            if decoded.proposals.iter().any(|one| matches!(one.command, Command::Boot { .. })) {
                self.peers.know_starts(self.node.state());
            }
            for row in &rows.rows {
                let bytes = store::encode_event_row(row).into();
                outcome.batch.push(Op::PutEventRow { sequence: row.sequence, row: bytes });
            }
            if let Some(sequence) = rows.drop_below {
                outcome.batch.push(Op::DropEventRowsBelow { sequence });
            }
        }
        self.announce_holdings();
        Ok(outcome)
    }

    pub(crate) fn handle(&mut self, input: Input) {
        if let Input::StreamClosed { stream } = &input {
            self.ways.remove(stream);
        }
        if let Input::CallDropped { call } = &input {
            self.calls.remove(call);
        }
        self.node.handle(self.world.now(), input);
    }

    pub(crate) fn do_effects(&mut self) {
        while let Some(effect) = self.node.poll_effect() {
            match effect {
                Effect::SendDatagram { listener, to, bytes } => {
                    if let Some(socket) = self.sockets.get(usize::from(listener))
                        && socket.try_send(to, &bytes).is_err()
                    {
                        self.node.count_datagram_not_sent(self.world.now());
                    }
                }
                Effect::Write { stream, bytes } => {
                    if let Some(way) = self.ways.get(&stream) {
                        way.outbox.push(Outgoing::Bytes(bytes));
                    }
                }
                Effect::PauseReading { stream, pause } => {
                    if let Some(way) = self.ways.get(&stream) {
                        way.pause.send_if_different(pause);
                    }
                }
                Effect::Close { stream } => {
                    if let Some(way) = self.ways.remove(&stream) {
                        way.outbox.push(Outgoing::Close);
                    }
                }
                Effect::Reply { call, result } => self.reply(call, result),
                Effect::Look { call, question } => {
                    if let Some(to) = self.calls.remove(&call) {
                        self.people.readers.answer(question, to);
                    }
                }
                Effect::Cluster { call, ask } => self.ask_cluster(call, ask),
                Effect::HandOver => self.hand_over(),
                Effect::Drained => {
                    for waiting in self.drains.drain(..) {
                        answer::<W::Runtime, _>(waiting, ());
                    }
                }
                Effect::Propose(proposal) => self.propose(proposal),
                Effect::Withdraw(request) => self.told.push(Told::Withdrawn(request)),
                Effect::Tell { to, bytes } => {
                    if let Some(link) = self.peers.link(to) {
                        link.tell(&Tell::Node(bytes.into()));
                    }
                }
                Effect::MembersChanged => self.follow_members(),
                Effect::Fatal(text) => self.fatal.raise(Ended::Failed(text)),
                Effect::Restart => self.fatal.raise(Ended::Again),
                Effect::PersistCursor { token, key, value } => self.persist(token, key, value),
                Effect::ForgetCursor { key } => {
                    let op = Op::DropCursor { key: key.into() };
                    drop(self.disk.commit(Batch::new().with(op).lazily()));
                }
                // Defer reading the event log until a later iteration of the main loop. The
                // requested event rows might not be stored yet, because rows are only written after
                // the whole batch of log entries has been applied.
                Effect::ReadEvents { token, from, limit } => {
                    self.local.push(Local::ReadEvents(token, from, limit));
                }
                Effect::ScanEvents { token, scan } => self.scan_events(token, scan),
                Effect::CheckPassword { token, password, phc } => {
                    self.work(move || Input::PasswordChecked {
                        token,
                        fits: crate::password::fits(&password, &phc),
                    });
                }
                Effect::HashPassword { token, password, salt } => {
                    self.work(move || Input::PasswordHashed {
                        token,
                        phc: crate::password::hash(&password, &salt),
                    });
                }
            }
        }
    }

    fn propose(&self, proposal: store::Proposal) {
        let steps = self.node.state().steps_of(&proposal.command);
        self.told.push(Told::Propose(Box::new(proposal), steps));
    }

    pub(crate) fn reply(&mut self, call: CallId, result: CallReply) {
        // If the API caller has stopped waiting, `calls` has no entry for it, and the response is
        // discarded.
        if let Some(to) = self.calls.remove(&call) {
            answer::<W::Runtime, _>(to.answer, result);
        }
    }

    fn ask_cluster(&self, call: CallId, ask: ClusterAsk) {
        let registrar = Registrar { world: self.world.clone(), desk: Arc::clone(&self.desk) };
        let serving = registrar.serve(call, ask, self.local.clone());
        detach::<W::Runtime>(self.peers.clone().while_open(serving));
    }

    fn hand_over(&self) {
        let Some(office) = self.desk.office.get().map(Arc::clone) else { return };
        detach::<W::Runtime>(async move {
            let status = office.consensus.status();
            if status.leader == Some(status.id)
                && let Some(heir) = office.consensus.heir()
            {
                office.consensus.hand_over(heir).await;
            }
        });
    }

    /// Updates what this node's `Hello` says about the content of its cluster.
    fn announce_holdings(&mut self) {
        let state = self.node.state();
        let Some(cluster) = state.cluster() else { return };
        let holdings = state.holdings();
        if self.holdings.as_ref() != Some(&holdings) {
            self.peers.introduce(|hello| {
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
            self.fatal.raise(Ended::Removed);
        }
        self.peers.know_starts(state);
        let contacts = contacts(state);
        let members = u32::try_from(contacts.len()).unwrap_or(u32::MAX);
        self.peers.introduce(|hello| hello.members = members);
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
        let is_empty = state.holdings().is_empty();
        if !discard_local && (state.live_members().count() > 1 || !is_empty) {
            tracing::warn!(%target, "not joining: this node has data or other members by now");
            return self.peers.introduce(|hello| hello.joining = false);
        }
        let intent = match (state.cluster().map(|cluster| cluster.id), to) {
            (Some(from), Some(to)) if !is_empty => Intent::Merge { target, from, to },
            (from, to) => Intent::Join { target, from, to, granted: None },
        };
        if let Err(error) = self.world.keep(Kept::Intent, Some(&intent.encode())) {
            tracing::error!(%error, "cannot store the intent to join");
            return self.peers.introduce(|hello| hello.joining = false);
        }
        if !matches!(intent, Intent::Merge { .. }) {
            return self.fatal.raise(Ended::Rejoin);
        }
        let ((done, drained), fatal) = (once::<W::Runtime, _>(), self.fatal.clone());
        self.local.push(Local::Drain(done));
        detach::<W::Runtime>(async move {
            if drained.await.is_ok() {
                fatal.raise(Ended::Merge);
            }
        });
    }

    pub(crate) fn buffer_frames(&mut self, done: OnceTx<W::Runtime, ()>) {
        self.handle(Input::BufferFrames);
        self.do_effects();
        // Batches become durable in order, so this one completes after the frames.
        let written = self.disk.commit(Batch::new());
        detach::<W::Runtime>(async move {
            if let Err(error) = written.await {
                tracing::error!(%error, "the frames that were just received are not stored");
            }
            answer::<W::Runtime, _>(done, ());
        });
    }

    fn persist(&self, token: Token, key: Vec<u8>, value: Vec<u8>) {
        let op = Op::PutCursor { key: key.into(), value: value.into() };
        let commit = self.disk.commit(Batch::new().with(op));
        let (local, fatal) = (self.local.clone(), self.fatal.clone());
        detach::<W::Runtime>(async move {
            match commit.await {
                Ok(()) => local.push(Local::Input(Input::CursorPersisted { token })),
                // The disk is full, so the write failed. Do not send `CursorPersisted`, because
                // nothing was saved. A failed write is safe, because `Node` uses a downlink frame
                // counter only after `CursorPersisted` confirms that it is on disk.
                Err(StorageError::Full) => {}
                Err(error) => fatal.raise(Ended::Failed(error.to_string())),
            }
        });
    }

    pub(crate) fn read_events(&mut self, token: Token, from: u64, limit: usize) {
        match read_rows(self.disk.database().event_rows(from, limit)) {
            Ok(rows) => self.node.handle(self.world.now(), Input::EventsRead { token, rows }),
            // A disk-full error temporarily closes the storage file, which makes reads fail too.
            // Retry the read later.
            Err(StorageError::Full) => {
                let local = self.local.clone();
                detach::<W::Runtime>(async move {
                    W::Runtime::sleep(READ_AGAIN).await;
                    local.push(Local::ReadEvents(token, from, limit));
                });
            }
            Err(error) => self.fatal.raise(Ended::Failed(error.to_string())),
        }
    }

    /// Searches the event log on behalf of an API call, outside the node's main loop.
    pub(crate) fn scan_events(&self, token: Token, mut scan: Box<Scan>) {
        let (disk, local, fatal) = (self.disk.clone(), self.local.clone(), self.fatal.clone());
        self.people.readers.read(move || {
            while let Some((from, limit)) = scan.next() {
                match read_rows(disk.database().event_rows(from, limit)) {
                    Ok(rows) => scan.take(&rows),
                    Err(StorageError::Full) => return local.push(Local::ScanAgain(token, scan)),
                    Err(error) => return fatal.raise(Ended::Failed(error.to_string())),
                }
            }
            local.push(Local::Input(Input::EventsScanned { token, scan }));
        });
    }

    /// Schedules a retry of an event log search. The search failed because a disk-full error has
    /// temporarily closed the storage file.
    pub(crate) fn scan_later(&self, token: Token, scan: Box<Scan>) {
        let local = self.local.clone();
        detach::<W::Runtime>(async move {
            W::Runtime::sleep(READ_AGAIN).await;
            local.push(Local::Scan(token, scan));
        });
    }

    /// Runs slow work outside the node's main loop, and sends the result back to the loop.
    fn work(&self, run: impl FnOnce() -> Input + Send + 'static) {
        let local = self.local.clone();
        detach::<W::Runtime>(async move {
            if let Ok(input) = W::Runtime::spawn_blocking(run).await {
                local.push(Local::Input(input));
            }
        });
    }
}

pub(crate) fn read_rows(
    rows: Result<Vec<(u64, Bytes)>, StorageError>,
) -> Result<Vec<EventRow>, StorageError> {
    let unreadable = |(sequence, bytes): &(u64, Bytes)| {
        store::decode_event_row(bytes).map_err(|error| StorageError::Unreadable {
            table: "events",
            key: sequence.to_string(),
            text: error.to_string(),
        })
    };
    rows?.iter().map(unreadable).collect()
}

/// A point-in-time snapshot of the replicated state. The snapshot is encoded one chunk at a time.
/// Log entries that are applied later do not affect the snapshot.
struct Frozen(SnapshotReader);

impl Chunks for Frozen {
    fn next_chunk(&mut self) -> Option<Bytes> {
        self.0.next_piece().map(Bytes::from)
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
