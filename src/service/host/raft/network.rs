//! Sends openraft's requests to the other members over the peer links.
//!
//! Each kind of request has its own timeout. If an AppendEntries request carries log entries, this
//! module extends the timeout that openraft passes in. The longer timeout keeps a member with a
//! slow disk from appearing dead. Heartbeats keep openraft's original timeout. Large requests get
//! more time, for slow links.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use clock::Duration;
use openraft::errors::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{RPCOption, RPCTypes};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use openraft::{Instant as _, OptionalSend, RaftNetworkFactory, RaftNetworkV2};

use super::append_size::AppendSize;
use super::cache::cost;
use super::snapshot::StoredSnapshot;
use super::transfer::Pins;
use crate::env::runtime::{AsyncRuntime as _, Moment, Runtime, Select2};
use crate::peer::Peers;
use crate::peer::link::RequestError;
use crate::peer::message::log_state::{LogState, log_position};
use crate::peer::message::{NodeStatus, Rejection, Request, Response};
use crate::peer::slow_link::transfer_time;
use crate::raft::types::{RaftVote, TypeConfig};
use crate::raft::wire::{
    SnapshotHeader, WireAppend, WireAppendResponse, WireTransfer, WireVote, WireVoteRequest,
};

/// Timeout for an AppendEntries request that contains log entries. A follower responds to
/// AppendEntries only after it has written the entries to disk.
const APPEND_MAX: Duration = Duration::from_secs(3);
/// Timeout for a vote request to another member.
const VOTE_MAX: Duration = Duration::from_secs(2);
/// How long the sender of a snapshot waits for the receiver to store one chunk.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(10);
/// How many times a snapshot chunk is resent if the member does not respond. The sender waits for
/// `CHUNK_PAUSE` before each resend.
const CHUNK_TRIES: u32 = 10;
const CHUNK_PAUSE: Duration = Duration::from_millis(300);
/// Timeout for a follower to install a snapshot after it has received all chunks.
const INSTALL_MAX: Duration = Duration::from_secs(120);

/// A future that resolves to the response to a request.
pub(crate) type ResponseFuture<'a> =
    Pin<Box<dyn Future<Output = Result<Response, RequestError>> + Send + 'a>>;

/// Sends requests to the members of a cluster.
pub(crate) trait Transport: Send + Sync + 'static {
    /// Sends a request to a member and waits for the response, with `timeout` as the timeout.
    fn request(&self, target: u64, request: Request, timeout: Duration) -> ResponseFuture<'_>;

    /// Returns the other members that have responded recently, each with its last reported state.
    fn alive(&self) -> BTreeMap<u64, NodeStatus> {
        BTreeMap::new()
    }

    /// Returns how far each other member's wall clock is ahead of this node's clock, in
    /// microseconds. The value is `None` if a member's clock offset is unknown.
    fn clocks(&self) -> BTreeMap<u64, Option<i64>> {
        BTreeMap::new()
    }

    /// Records that a member has granted a vote or acknowledged log entries.
    fn confirmed(&self, target: u64, log_state: LogState) {
        let _ = (target, log_state);
    }
}

impl Transport for Peers {
    fn request(&self, target: u64, request: Request, timeout: Duration) -> ResponseFuture<'_> {
        Box::pin(async move {
            let missing = || RequestError::Unreachable("not a known member".into());
            self.link(target).ok_or_else(missing)?.request(&request, timeout).await
        })
    }

    fn alive(&self) -> BTreeMap<u64, NodeStatus> {
        let states = self.statuses().into_iter().filter(|(_, state)| state.responsive.is_some());
        states.map(|(id, state)| (id, state.status)).collect()
    }

    fn clocks(&self) -> BTreeMap<u64, Option<i64>> {
        Self::clocks(self)
    }

    fn confirmed(&self, target: u64, log_state: LogState) {
        self.note_confirmed(target, log_state);
    }
}

/// The `Transport` implementation for a single-node cluster. Every request fails, because there are
/// no other members.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NoPeers;

impl Transport for NoPeers {
    fn request(&self, _: u64, _: Request, _: Duration) -> ResponseFuture<'_> {
        Box::pin(std::future::ready(Err(RequestError::Unreachable("not a known member".into()))))
    }
}

/// Creates a client for each member that openraft needs to reach.
pub(crate) struct PeerNetwork {
    members: Arc<dyn Transport>,
    pins: Pins,
}

impl PeerNetwork {
    pub(crate) fn new(members: Arc<dyn Transport>, pins: Pins) -> Self {
        Self { members, pins }
    }
}

/// Sends openraft's requests to one member.
pub(crate) struct PeerClient {
    members: Arc<dyn Transport>,
    pins: Pins,
    target: u64,
    append_size: AppendSize,
}

impl RaftNetworkFactory<TypeConfig> for PeerNetwork {
    type Network = PeerClient;

    async fn new_client(&mut self, target: u64, (): &()) -> PeerClient {
        let (members, pins) = (Arc::clone(&self.members), self.pins.clone());
        PeerClient { members, pins, target, append_size: AppendSize::default() }
    }
}

impl PeerClient {
    async fn request(&self, request: Request, timeout: Duration) -> Result<Response, RequestError> {
        self.members.request(self.target, request, timeout).await
    }

    fn failure(
        &self,
        error: &RequestError,
        action: RPCTypes,
        timeout: Duration,
    ) -> RPCError<TypeConfig> {
        match error {
            RequestError::Unreachable(why) => RPCError::Unreachable(Unreachable::from_string(why)),
            RequestError::Unknown => {
                RPCError::Timeout(Timeout { action, id: 0, target: self.target, timeout })
            }
        }
    }
}

/// Converts a rejection, or a response of an unexpected type, into an RPC error for openraft.
fn unexpected(response: &Response) -> RPCError<TypeConfig> {
    let text = format!("the peer answers {response:?}");
    match response {
        // Report the member as unreachable, so that openraft backs off before it retries.
        Response::No(Rejection::DiskFull | Rejection::NotReady) => {
            RPCError::Unreachable(Unreachable::from_string(text))
        }
        Response::No(
            Rejection::NotLeader(_)
            | Rejection::NoQuorum
            | Rejection::Because(_)
            | Rejection::Refused(_),
        )
        | Response::Yes
        | Response::Append(_)
        | Response::Vote(_)
        | Response::Transfer(_)
        | Response::Installed(_)
        | Response::Index(_)
        | Response::Admitted(_)
        | Response::Events(_)
        | Response::SparedEvents { .. }
        | Response::Lags(_)
        | Response::Pong(_)
        | Response::LogSummary(_)
        | Response::Cookie(_)
        | Response::Fingerprints(_)
        | Response::Merged(_)
        | Response::Member(_)
        | Response::EventsMissing { .. } => RPCError::Network(NetworkError::from_string(text)),
    }
}

impl RaftNetworkV2<TypeConfig> for PeerClient {
    type SnapshotData = StoredSnapshot;

    async fn append_entries(
        &mut self,
        mut request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let is_truncated = self.append_size.truncate(&mut request.entries);
        let last = request.entries.last().map(|entry| entry.log_id);
        let timeout = match last {
            None => option.hard_ttl(),
            Some(_) => APPEND_MAX + transfer_time(request.entries.iter().map(cost).sum()),
        };
        let begun = Moment::now();
        let response = self.request(Request::Append(WireAppend::of(&request)), timeout).await;
        if last.is_some() && !matches!(response, Err(RequestError::Unreachable(_))) {
            self.append_size.note(begun.elapsed(), is_truncated);
        }
        let response =
            response.map_err(|error| self.failure(&error, RPCTypes::AppendEntries, timeout))?;
        let Response::Append(outcome) = &response else { return Err(unexpected(&response)) };
        if *outcome == WireAppendResponse::Success && last.is_some() {
            let term = request.vote.leader_id.term;
            let state = LogState { term, last: last.as_ref().map(log_position) };
            self.members.confirmed(self.target, state);
        }
        outcome.build(&request).ok_or_else(|| unexpected(&response))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        match self.request(Request::Vote(WireVoteRequest::of(&request)), VOTE_MAX).await {
            Ok(Response::Vote(response)) => {
                let response = response.build();
                if response.vote_granted {
                    let term = request.vote.leader_id.term;
                    self.members.confirmed(self.target, LogState { term, last: None });
                }
                Ok(response)
            }
            Ok(other) => Err(unexpected(&other)),
            Err(error) => Err(self.failure(&error, RPCTypes::Vote, VOTE_MAX)),
        }
    }

    // `pre_vote` is overridden because openraft's default implementation treats every pre-vote as
    // granted.
    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        match self.request(Request::PreVote(WireVoteRequest::of(&request)), VOTE_MAX).await {
            Ok(Response::Vote(response)) => Ok(response.build()),
            Ok(other) => Err(unexpected(&other)),
            Err(error) => Err(self.failure(&error, RPCTypes::Vote, VOTE_MAX)),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: RaftVote,
        snapshot: SnapshotOf<TypeConfig, StoredSnapshot>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let sending = self.send_snapshot(vote, snapshot);
        match Runtime::select2(Box::pin(cancel), Box::pin(sending)).await {
            Select2::First(closed) => Err(closed.into()),
            Select2::Second(sent) => sent,
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        match self.request(Request::Transfer(WireTransfer::of(&request)), VOTE_MAX).await {
            Ok(Response::Yes) => Ok(Ok(())),
            Ok(other) => Err(unexpected(&other)),
            Err(error) => Err(self.failure(&error, RPCTypes::TransferLeader, VOTE_MAX)),
        }
    }
}

impl PeerClient {
    /// Sends a snapshot to the member, one chunk at a time. Each snapshot chunk is sent only after
    /// the member has acknowledged the previous chunk. A snapshot chunk that gets no response is
    /// resent, so that the transfer does not have to start over.
    async fn send_snapshot(
        &self,
        vote: RaftVote,
        snapshot: SnapshotOf<TypeConfig, StoredSnapshot>,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let (term, last) =
            (vote.leader_id.term, snapshot.meta.last_log_id.as_ref().map(log_position));
        let stored = snapshot.snapshot;
        let opening = SnapshotHeader::of(WireVote::of(&vote), &snapshot.meta, stored.chunks);
        let begun = self.step(Request::SnapshotBegin(opening), CHUNK_TIMEOUT).await?;
        // The member has rejected the snapshot, because it knows of a newer leader.
        if let Response::Installed(ballot) = &begun {
            return Ok(SnapshotResponse::new(ballot.build()));
        }
        let Response::Transfer(transfer) = begun else {
            return Err(unexpected(&begun).into());
        };
        let mut progress = self.pins.send(self.target, stored.chunks);
        for (chunk, bytes) in (0..).zip(stored.read()) {
            let bytes = bytes.map_err(|error| {
                let why = format!("the snapshot cannot be read here: {error}");
                StreamingError::Unreachable(Unreachable::from_string(why))
            })?;
            let timeout = CHUNK_TIMEOUT + transfer_time(bytes.len());
            let request = Request::SnapshotChunk { transfer, chunk, bytes: bytes.into() };
            let taken = self.send_chunk(request, timeout).await?;
            if taken != Response::Yes {
                return Err(unexpected(&taken).into());
            }
            progress.arrived(chunk + 1);
        }
        let ended = self.step(Request::SnapshotEnd { transfer }, INSTALL_MAX).await?;
        let Response::Installed(ballot) = ended else { return Err(unexpected(&ended).into()) };
        if ballot == WireVote::of(&vote) {
            self.members.confirmed(self.target, LogState { term, last });
        }
        Ok(SnapshotResponse::new(ballot.build()))
    }

    async fn send_chunk(
        &self,
        request: Request,
        timeout: Duration,
    ) -> Result<Response, StreamingError<TypeConfig>> {
        for _ in 0..CHUNK_TRIES {
            if let Ok(response) = self.request(request.clone(), timeout).await {
                return Ok(response);
            }
            Runtime::sleep(CHUNK_PAUSE).await;
        }
        self.step(request, timeout).await
    }

    async fn step(
        &self,
        request: Request,
        timeout: Duration,
    ) -> Result<Response, StreamingError<TypeConfig>> {
        let response = self.request(request, timeout).await;
        response.map_err(|error| self.failure(&error, RPCTypes::InstallSnapshot, timeout).into())
    }
}
