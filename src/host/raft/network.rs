//! Sends openraft's requests to the other members over the peer links.
//!
//! Each kind of request has its own time limit. An append gets more time than openraft itself would
//! allow, so that a slow disk does not make a member look dead. A heartbeat gets openraft's own
//! time limit.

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

/// Time limit for another member to append log entries. The other member answers an append when the
/// entries are on its disk.
const APPEND_MAX: Duration = Duration::from_secs(3);
/// Time limit for another member to answer a request for its vote.
const VOTE_MAX: Duration = Duration::from_secs(2);
/// Time limit for another member to store one piece of a snapshot.
const PIECE_MAX: Duration = Duration::from_secs(10);
/// How many times a piece of a snapshot is sent again if there is no answer, and the pause between
/// two attempts.
const PIECE_TRIES: u32 = 10;
const PIECE_PAUSE: Duration = Duration::from_millis(300);
/// Time limit for the other member to install a snapshot after it has received all pieces.
const INSTALL_MAX: Duration = Duration::from_secs(120);

/// A future that resolves with the answer to a request.
pub(crate) type Asking<'a> = Pin<Box<dyn Future<Output = Result<Answer, AskError>> + Send + 'a>>;

/// Sends requests to the members of a cluster.
pub(crate) trait Members: Send + Sync + 'static {
    /// Sends a request to a member, and waits at most `patience` for the answer.
    fn ask(&self, target: u64, ask: Ask, patience: Duration) -> Asking<'_>;

    /// Returns the other members that have answered recently, each with its last reported state.
    fn alive(&self) -> BTreeMap<u64, Vitals> {
        BTreeMap::new()
    }

    /// Returns the time by which each other member's wall clock is ahead of this node's clock, in
    /// microseconds. `None`: the time is unknown.
    fn clocks(&self) -> BTreeMap<u64, Option<i64>> {
        BTreeMap::new()
    }

    /// Records the vote or the log entries that a member has confirmed.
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

/// Replaces the peer links in a cluster of one node, which has no other member to ask.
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

/// Returns the error for a refusal, or for an answer that does not fit the request.
fn strange<R: AsyncRuntime>(answer: &Answer) -> RPCError<TypeConfig<R>> {
    let text = format!("the peer answers {answer:?}");
    match answer {
        // Report the member as unreachable, so that openraft waits for a while before it asks the
        // member again.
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

    // openraft's default implementation would count every pre-vote as granted.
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
    /// Sends a snapshot to the member, piece by piece. Each piece is sent only after the previous
    /// piece was answered. Unanswered pieces are repeated, so that the transfer need not start from
    /// the beginning.
    async fn send_snapshot(
        &self,
        vote: VoteGiven,
        snapshot: SnapshotOf<TypeConfig<R>, StoredSnapshot<D>>,
    ) -> Result<SnapshotResponse<TypeConfig<R>>, StreamingError<TypeConfig<R>>> {
        let (term, last) = (vote.leader_id.term, snapshot.meta.last_log_id.as_ref().map(place));
        let stored = snapshot.snapshot;
        let opening = SnapshotOpening::of(Ballot::of(&vote), &snapshot.meta, stored.chunks);
        let begun = self.step(Ask::SnapshotBegin(opening), PIECE_MAX).await?;
        // The member refuses the snapshot, because it knows a newer leader.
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
