//! The wire format of the Raft requests and responses that nodes exchange.
//!
//! Each type in this module corresponds to an openraft message, and is encoded with numbered
//! fields. Log entries have the same encoding in messages as on disk. Log entries are sent without
//! their indexes. The entries in a request are consecutive, so the receiver calculates their
//! indexes from the index of the preceding entry.

use bytes::Bytes;
use minicbor::{Decode, Encode};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};

pub(crate) use crate::raft::codec::WireVote;
use crate::raft::codec::{CodecError, WireLogId, WireMembership, decode_entry, encode_entry};
use crate::raft::types::{Members, SnapshotMeta, TypeConfig};

/// A request that asks a follower to append log entries. A request without log entries is a
/// heartbeat.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct WireAppend {
    #[n(0)]
    ballot: WireVote,
    #[n(1)]
    previous: Option<WireLogId>,
    #[n(2)]
    committed: Option<WireLogId>,
    #[n(3)]
    records: Vec<Record>,
}

/// A log entry, encoded as on disk.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
struct Record(
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    Vec<u8>,
);

impl WireAppend {
    pub(crate) fn of(request: &AppendEntriesRequest<TypeConfig>) -> Self {
        Self {
            ballot: WireVote::of(&request.vote),
            previous: request.prev_log_id.as_ref().map(WireLogId::of),
            committed: request.leader_commit.as_ref().map(WireLogId::of),
            records: request.entries.iter().map(|one| Record(encode_entry(one).into())).collect(),
        }
    }

    /// * Errors: a log entry has an encoding that this version of Tern does not recognise.
    pub(crate) fn build(self) -> Result<AppendEntriesRequest<TypeConfig>, CodecError> {
        let first = self.previous.map_or(0, |previous| previous.index.saturating_add(1));
        let records = (first..).zip(self.records);
        let entries = records.map(|(index, record)| decode_entry(index, &Bytes::from(record.0)));
        Ok(AppendEntriesRequest {
            vote: self.ballot.build(),
            prev_log_id: self.previous.map(WireLogId::build),
            entries: entries.collect::<Result<_, _>>()?,
            leader_commit: self.committed.map(WireLogId::build),
        })
    }
}

/// The response to an [`WireAppend`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum WireAppendResponse {
    #[n(0)]
    Success,
    #[n(2)]
    Conflict,
    #[n(3)]
    HigherVote(#[n(0)] WireVote),
}

impl WireAppendResponse {
    /// A follower takes all entries of a request, or none.
    pub(crate) fn of(result: &AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(WireVote::of(vote)),
        }
    }

    /// Returns `None` if this is no possible response to the request.
    pub(crate) fn build(
        &self,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> Option<AppendResult<TypeConfig>> {
        Some(match self {
            Self::Success => Ok(request.last_log_id()),
            Self::Conflict => {
                Err(AppendError::Conflict { log_id: request.prev_log_id?, hint: None })
            }
            Self::HigherVote(ballot) => Err(AppendError::HigherVote(ballot.build())),
        })
    }
}

/// A request for a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct WireVoteRequest {
    #[n(0)]
    ballot: WireVote,
    #[n(1)]
    last: Option<WireLogId>,
    /// All that 0.4 reads of `transfer_from`.
    #[n(2)]
    transfer: bool,
    /// The leader that has asked the candidate to take over, and whose lease thus does not count.
    #[n(3)]
    transfer_from: Option<WireVote>,
}

impl WireVoteRequest {
    /// Creates a dummy vote request. A node sends a dummy vote request to learn a peer's last log
    /// position, which is part of every vote response.
    ///
    /// * `term`, `node`: the term and the raft id of the requesting node.
    pub(crate) fn about_log(term: u64, node: u64) -> Self {
        Self {
            ballot: WireVote::in_term(term, node),
            last: None,
            transfer: false,
            transfer_from: None,
        }
    }

    /// Returns whether this is a request of [`Self::about_log`]. No voter with a log grants it.
    pub(crate) const fn is_about_log(&self) -> bool {
        self.last.is_none()
    }

    pub(crate) fn of(request: &VoteRequest<TypeConfig>) -> Self {
        Self {
            ballot: WireVote::of(&request.vote),
            last: request.last_log_id.as_ref().map(WireLogId::of),
            transfer: request.leadership_transfer_from.is_some(),
            transfer_from: request.leadership_transfer_from.as_ref().map(WireVote::of),
        }
    }

    pub(crate) fn build(self) -> VoteRequest<TypeConfig> {
        VoteRequest {
            vote: self.ballot.build(),
            last_log_id: self.last.map(WireLogId::build),
            leadership_transfer_from: self.transfer_from.map(WireVote::build),
        }
    }

    /// Returns whether the candidate's log has reached at least the position `floor`. A log
    /// position is a `(term, index)` pair.
    pub(crate) fn reaches(&self, floor: Option<(u64, u64)>) -> bool {
        self.last.map(|last| (last.term, last.index)) >= floor
    }
}

/// The response to a [`WireVoteRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct WireVoteResponse {
    #[n(0)]
    ballot: WireVote,
    #[n(1)]
    last: Option<WireLogId>,
    #[n(2)]
    granted: bool,
}

impl WireVoteResponse {
    /// Returns the term and index of the responding node's last log entry, or `None` if that node's
    /// log is empty.
    pub(crate) fn last_entry(&self) -> Option<(u64, u64)> {
        self.last.map(|last| (last.term, last.index))
    }

    pub(crate) fn of(response: &VoteResponse<TypeConfig>) -> Self {
        Self {
            ballot: WireVote::of(&response.vote),
            last: response.last_log_id.as_ref().map(WireLogId::of),
            granted: response.vote_granted,
        }
    }

    pub(crate) fn build(self) -> VoteResponse<TypeConfig> {
        VoteResponse {
            vote: self.ballot.build(),
            vote_granted: self.granted,
            last_log_id: self.last.map(WireLogId::build),
        }
    }
}

/// A request in which the current leader asks another voter to take over as leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct WireTransfer {
    #[n(0)]
    from: WireVote,
    #[n(1)]
    to: u64,
    #[n(2)]
    last: Option<WireLogId>,
}

impl WireTransfer {
    pub(crate) fn of(request: &TransferLeaderRequest<TypeConfig>) -> Self {
        Self {
            from: WireVote::of(request.from_leader()),
            to: *request.to_node_id(),
            last: request.last_log_id().map(WireLogId::of),
        }
    }

    pub(crate) fn build(self) -> TransferLeaderRequest<TypeConfig> {
        let last = self.last.map(WireLogId::build);
        TransferLeaderRequest::new(self.from.build(), self.to, last)
    }
}

/// Announces a snapshot, whose data is then sent in chunks.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct SnapshotHeader {
    #[n(0)]
    pub(crate) ballot: WireVote,
    #[n(1)]
    last: Option<WireLogId>,
    #[n(2)]
    members_at: Option<WireLogId>,
    #[n(3)]
    members: WireMembership,
    /// The number of chunks in the snapshot.
    #[n(4)]
    pub(crate) chunks: u32,
}

impl SnapshotHeader {
    pub(crate) fn of(ballot: WireVote, meta: &SnapshotMeta, chunks: u32) -> Self {
        Self {
            ballot,
            last: meta.last_log_id.as_ref().map(WireLogId::of),
            members_at: meta.last_membership.log_id().as_ref().map(WireLogId::of),
            members: WireMembership::of(meta.last_membership.membership()),
            chunks,
        }
    }

    /// * Errors: if the list of members in the announcement is invalid.
    pub(crate) fn meta(&self) -> Result<SnapshotMeta, CodecError> {
        let members_at = self.members_at.map(WireLogId::build);
        Ok(SnapshotMeta {
            last_log_id: self.last.map(WireLogId::build),
            last_membership: Members::new(members_at, self.members.clone().build()?),
        })
    }
}
