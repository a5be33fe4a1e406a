//! Sends openraft's requests to the other members over the peer links.
//!
//! Each kind of request has its own timeout. If an AppendEntries request carries log entries, this
//! module extends the timeout that openraft passes in. The longer timeout keeps a member with a
//! slow disk from appearing dead. Heartbeats keep openraft's original timeout.

use std::collections::BTreeMap;
use std::future::Future;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;

use clock::Duration;
use openraft::error::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{RPCOption, RPCTypes};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use openraft::{OptionalSend, RaftNetworkFactory, RaftNetworkV2};

use super::snapshot::StoredSnapshot;
use super::transfer::Pins;
use crate::disk::Disk;
use crate::message::peer::{Answer, Ask, Denial, Vitals};
use crate::message::raft::types::{TypeConfig, VoteGiven};
use crate::message::raft::{
    AppendAnswer, AppendForm, Ballot, SnapshotOpening, TransferForm, VoteForm,
};
use crate::message::recall::{Reach, place};
use crate::peer::Peers;
use crate::peer::link::AskError;
use crate::runtime::{AsyncRuntime, Select2};
use crate::world::World;

/// Timeout for an AppendEntries request that contains log entries. A follower responds to
/// AppendEntries only after it has written the entries to disk.
const APPEND_MAX: Duration = Duration::from_secs(3);
/// Timeout for a vote request to another member.
const VOTE_MAX: Duration = Duration::from_secs(2);
/// How long the sender of a snapshot waits for the receiver to store one chunk.
const PIECE_MAX: Duration = Duration::from_secs(10);
/// How many times a snapshot chunk is resent if the member does not respond. The sender waits for
/// `PIECE_PAUSE` before each resend.
const PIECE_TRIES: u32 = 10;
const PIECE_PAUSE: Duration = Duration::from_millis(300);
/// Timeout for a follower to install a snapshot after it has received all chunks.
const INSTALL_MAX: Duration = Duration::from_secs(120);

/// A future that resolves to the response to a request.
pub(crate) type Asking<'a> = Pin<Box<dyn Future<Output = Result<Answer, AskError>> + Send + 'a>>;

/// Sends requests to the members of a cluster.
pub(crate) trait Members: Send + Sync + 'static {
    /// Sends a request to a member and waits for the response, with `patience` as the timeout.
    fn ask(&self, target: u64, ask: Ask, patience: Duration) -> Asking<'_>;

    /// Returns the other members that have responded recently, each with its last reported state.
    fn alive(&self) -> BTreeMap<u64, Vitals> {
        BTreeMap::new()
    }

    /// Returns how far each other member's wall clock is ahead of this node's clock, in
    /// microseconds. The value is `None` if a member's clock offset is unknown.
    fn clocks(&self) -> BTreeMap<u64, Option<i64>> {
        BTreeMap::new()
    }

    /// Records that a member has granted a vote or acknowledged log entries.
    fn confirmed(&self, target: u64, reach: Reach) {
        let _ = (target, reach);
    }
}

impl<W: World> Members for Peers<W> {
    fn ask(&self, target: u64, ask: Ask, patience: Duration) -> Asking<'_> {
        Box::pin(async move {
            let missing = || AskError::Unreachable("not a known member".into());
            self.link(target).ok_or_else(missing)?.ask(&ask, patience).await
        })
    }

    fn alive(&self) -> BTreeMap<u64, Vitals> {
        let lines = self.lines().into_iter().filter(|(_, line)| line.lively.is_some());
        lines.map(|(id, line)| (id, line.vitals)).collect()
    }

    fn clocks(&self) -> BTreeMap<u64, Option<i64>> {
        Self::clocks(self)
    }

    fn confirmed(&self, target: u64, reach: Reach) {
        self.note_confirmed(target, reach);
    }
}

/// The `Members` implementation for a single-node cluster. Every request fails, because there are
/// no other members.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Nobody;

impl Members for Nobody {
    fn ask(&self, _: u64, _: Ask, _: Duration) -> Asking<'_> {
        Box::pin(std::future::ready(Err(AskError::Unreachable("not a known member".into()))))
    }
}

/// Creates a client for each member that openraft needs to reach.
pub(crate) struct PeerNetwork<R, D> {
    members: Arc<dyn Members>,
    pins: Pins,
    types: PhantomData<fn() -> (R, D)>,
}

impl<R, D> PeerNetwork<R, D> {
    pub(crate) fn new(members: Arc<dyn Members>, pins: Pins) -> Self {
        Self { members, pins, types: PhantomData }
    }
}

/// Sends openraft's requests to one member.
pub(crate) struct PeerClient<R, D> {
    members: Arc<dyn Members>,
    pins: Pins,
    target: u64,
    types: PhantomData<fn() -> (R, D)>,
}

impl<R: AsyncRuntime, D: Disk> RaftNetworkFactory<TypeConfig<R>> for PeerNetwork<R, D> {
    type Network = PeerClient<R, D>;

    async fn new_client(&mut self, target: u64, (): &()) -> PeerClient<R, D> {
        let (members, pins) = (Arc::clone(&self.members), self.pins.clone());
        PeerClient { members, pins, target, types: PhantomData }
    }
}

impl<R: AsyncRuntime, D: Disk> PeerClient<R, D> {
    async fn ask(&self, ask: Ask, patience: Duration) -> Result<Answer, AskError> {
        self.members.ask(self.target, ask, patience).await
    }

    fn failure(
        &self,
        error: &AskError,
        action: RPCTypes,
        patience: Duration,
    ) -> RPCError<TypeConfig<R>> {
        match error {
            AskError::Unreachable(why) => RPCError::Unreachable(Unreachable::from_string(why)),
            AskError::Unknown => {
                RPCError::Timeout(Timeout { action, id: 0, target: self.target, timeout: patience })
            }
        }
    }
}

/// Converts a rejection, or a response of an unexpected type, into an RPC error for openraft.
fn strange<R: AsyncRuntime>(answer: &Answer) -> RPCError<TypeConfig<R>> {
    let text = format!("the peer answers {answer:?}");
    match answer {
        // Report the member as unreachable, so that openraft backs off before it retries.
        Answer::No(Denial::DiskFull | Denial::NotReady) => {
            RPCError::Unreachable(Unreachable::from_string(text))
        }
        Answer::No(
            Denial::NotLeader(_) | Denial::NoQuorum | Denial::Because(_) | Denial::Refused(_),
        )
        | Answer::Yes
        | Answer::Append(_)
        | Answer::Vote(_)
        | Answer::Transfer(_)
        | Answer::Standing(_)
        | Answer::Index(_)
        | Answer::Admitted(_)
        | Answer::Rows(_)
        | Answer::Lags(_)
        | Answer::Alive(_)
        | Answer::Recalled(_)
        | Answer::Cookie(_)
        | Answer::Fingerprints(_)
        | Answer::Merged(_)
        | Answer::RowsLacking { .. } => RPCError::Network(NetworkError::from_string(text)),
    }
}

impl<R: AsyncRuntime, D: Disk> RaftNetworkV2<TypeConfig<R>> for PeerClient<R, D> {
    type SnapshotData = StoredSnapshot<D>;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig<R>>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig<R>>, RPCError<TypeConfig<R>>> {
        let heartbeat = request.entries.is_empty();
        let patience = if heartbeat { option.hard_ttl() } else { APPEND_MAX };
        let last = request.entries.last().map(|entry| place(&entry.log_id));
        match self.ask(Ask::Append(AppendForm::of(&request)), patience).await {
            Ok(Answer::Append(answer)) => {
                if last.is_some() && answer == AppendAnswer::Success {
                    let term = request.vote.leader_id.term;
                    self.members.confirmed(self.target, Reach { term, last });
                }
                Ok(answer.build())
            }
            Ok(other) => Err(strange::<R>(&other)),
            Err(error) => Err(self.failure(&error, RPCTypes::AppendEntries, patience)),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig<R>>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig<R>>, RPCError<TypeConfig<R>>> {
        match self.ask(Ask::Vote(VoteForm::of(&request)), VOTE_MAX).await {
            Ok(Answer::Vote(answer)) => {
                let answer = answer.build::<R>();
                if answer.vote_granted {
                    let term = request.vote.leader_id.term;
                    self.members.confirmed(self.target, Reach { term, last: None });
                }
                Ok(answer)
            }
            Ok(other) => Err(strange::<R>(&other)),
            Err(error) => Err(self.failure(&error, RPCTypes::Vote, VOTE_MAX)),
        }
    }

    // `pre_vote` is overridden because openraft's default implementation treats every pre-vote as
    // granted.
    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig<R>>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig<R>>, RPCError<TypeConfig<R>>> {
        match self.ask(Ask::PreVote(VoteForm::of(&request)), VOTE_MAX).await {
            Ok(Answer::Vote(answer)) => Ok(answer.build()),
            Ok(other) => Err(strange::<R>(&other)),
            Err(error) => Err(self.failure(&error, RPCTypes::Vote, VOTE_MAX)),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteGiven,
        snapshot: SnapshotOf<TypeConfig<R>, StoredSnapshot<D>>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig<R>>, StreamingError<TypeConfig<R>>> {
        let sending = self.send_snapshot(vote, snapshot);
        match R::select2(Box::pin(cancel), Box::pin(sending)).await {
            Select2::First(closed) => Err(closed.into()),
            Select2::Second(sent) => sent,
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig<R>>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig<R>>, RPCError<TypeConfig<R>>> {
        match self.ask(Ask::Transfer(TransferForm::of(&request)), VOTE_MAX).await {
            Ok(Answer::Yes) => Ok(Ok(())),
            Ok(other) => Err(strange::<R>(&other)),
            Err(error) => Err(self.failure(&error, RPCTypes::TransferLeader, VOTE_MAX)),
        }
    }
}

impl<R: AsyncRuntime, D: Disk> PeerClient<R, D> {
    /// Sends a snapshot to the member, one chunk at a time. Each snapshot chunk is sent only after
    /// the member has acknowledged the previous chunk. A snapshot chunk that gets no response is
    /// resent, so that the transfer does not have to start over.
    async fn send_snapshot(
        &self,
        vote: VoteGiven,
        snapshot: SnapshotOf<TypeConfig<R>, StoredSnapshot<D>>,
    ) -> Result<SnapshotResponse<TypeConfig<R>>, StreamingError<TypeConfig<R>>> {
        let (term, last) = (vote.leader_id.term, snapshot.meta.last_log_id.as_ref().map(place));
        let stored = snapshot.snapshot;
        let opening = SnapshotOpening::of(Ballot::of(&vote), &snapshot.meta, stored.chunks);
        let begun = self.step(Ask::SnapshotBegin(opening), PIECE_MAX).await?;
        // The member has rejected the snapshot, because it knows of a newer leader.
        if let Answer::Standing(ballot) = &begun {
            return Ok(SnapshotResponse::new(ballot.build()));
        }
        let Answer::Transfer(transfer) = begun else { return Err(strange::<R>(&begun).into()) };
        let mut progress = self.pins.send::<R>(self.target, stored.chunks);
        for (piece, bytes) in (0..).zip(stored.read()) {
            let bytes = bytes.map_err(|error| {
                let why = format!("the snapshot cannot be read here: {error}");
                StreamingError::Unreachable(Unreachable::from_string(why))
            })?;
            let ask = Ask::SnapshotPiece { transfer, piece, bytes: bytes.into() };
            let taken = self.send_piece(ask).await?;
            if taken != Answer::Yes {
                return Err(strange::<R>(&taken).into());
            }
            progress.arrived(piece + 1);
        }
        let ended = self.step(Ask::SnapshotEnd { transfer }, INSTALL_MAX).await?;
        let Answer::Standing(ballot) = ended else { return Err(strange::<R>(&ended).into()) };
        if ballot == Ballot::of(&vote) {
            self.members.confirmed(self.target, Reach { term, last });
        }
        Ok(SnapshotResponse::new(ballot.build()))
    }

    async fn send_piece(&self, ask: Ask) -> Result<Answer, StreamingError<TypeConfig<R>>> {
        for _ in 0..PIECE_TRIES {
            if let Ok(answer) = self.ask(ask.clone(), PIECE_MAX).await {
                return Ok(answer);
            }
            R::sleep(PIECE_PAUSE).await;
        }
        self.step(ask, PIECE_MAX).await
    }

    async fn step(
        &self,
        ask: Ask,
        patience: Duration,
    ) -> Result<Answer, StreamingError<TypeConfig<R>>> {
        let answer = self.ask(ask, patience).await;
        answer.map_err(|error| self.failure(&error, RPCTypes::InstallSnapshot, patience).into())
    }
}
