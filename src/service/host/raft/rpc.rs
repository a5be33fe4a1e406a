//! Handles requests from other members: Raft RPCs, snapshot transfers and ReadIndex requests. This
//! module also changes the Raft group's membership.

use std::cmp::Ordering as Order;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};

use bytes::Bytes;
use clock::Duration;
use openraft::ChangeMembers;
use openraft::raft::ReadPolicy;
use openraft::storage::Snapshot;
use openraft_rt::WatchReceiver;

use super::consensus::Consensus;
use super::snapshot::StoredSnapshot;
use super::transfer::{Pin, Transfer};
use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::peer::message::{Rejection, Request, Response};
use crate::raft::wire::{SnapshotHeader, WireAppendResponse, WireVote, WireVoteResponse};
use crate::storage::{Batch, Op, StorageError};

/// Maximum time that a read waits for this node to apply all committed log entries.
const CATCH_UP_MAX: Duration = Duration::from_secs(5);
/// The error message for refusing a vote because the candidate's log is too short. Only a node that
/// booted from a copied data folder sends this message.
const SHORTER_LOG: &str = "the candidate's log lacks entries that this node may have \
                           confirmed before its data folder was copied";
/// Maximum size of one snapshot chunk, in bytes.
const CHUNK_BYTES_MAX: usize = 4 << 20;

/// A snapshot that this node is receiving from the leader.
pub(super) struct Incoming {
    opening: SnapshotHeader,
    generation: u64,
    pin: Arc<Pin>,
    next: u32,
    bytes: u64,
}

/// The membership of the Raft group: the voters, the learners, and each member's replication lag.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MembershipView {
    /// Raft ids of the voters. While the voters are being changed, this set contains both the old
    /// and the new voters.
    pub(crate) voters: BTreeSet<u64>,
    pub(crate) learners: BTreeSet<u64>,
    /// Whether a membership change is in progress.
    pub(crate) changing: bool,
    /// The new set of voters, if Raft's committed configuration is a joint configuration.
    pub(crate) half_way_to: Option<BTreeSet<u64>>,
    /// The replication lag of each other member, in log entries. Only the leader knows the
    /// replication lag of the members.
    pub(crate) lag: BTreeMap<u64, u64>,
    /// The members to which this node is sending a snapshot, each with the progress of the
    /// transfer.
    pub(crate) sending: BTreeMap<u64, Transfer>,
}

impl Consensus {
    /// Handles a Raft request from another member. Returns `None` if the request is not a Raft
    /// request.
    pub(crate) async fn handle_request(&self, request: Request) -> Option<Response> {
        let not_ready = Response::No(Rejection::NotReady);
        let Some(raft) = self.inner.raft() else { return Some(not_ready) };
        let failed =
            |error: &dyn core::fmt::Display| Response::No(Rejection::Because(error.to_string()));
        let floor = self.inner.settings.floor;
        Some(match request {
            Request::Vote(form) if !form.reaches(floor) => failed(&SHORTER_LOG),
            Request::PreVote(form) if !form.reaches(floor) && !form.is_about_log() => {
                failed(&SHORTER_LOG)
            }
            Request::Append(_) if self.is_hung() => not_ready,
            Request::Append(form) => match form.build() {
                Ok(request) => match raft.append_entries(request).await {
                    Ok(response) => Response::Append(WireAppendResponse::of(&response)),
                    Err(error) => failed(&error),
                },
                Err(error) => failed(&error),
            },
            Request::Vote(form) => match raft.vote(form.build()).await {
                Ok(response) => Response::Vote(WireVoteResponse::of(&response)),
                Err(error) => failed(&error),
            },
            Request::PreVote(form) => match raft.pre_vote(form.build()).await {
                Ok(response) => Response::Vote(WireVoteResponse::of(&response)),
                Err(error) => failed(&error),
            },
            Request::Transfer(form) => match raft.handle_transfer_leader(form.build()).await {
                Ok(_) => Response::Yes,
                Err(error) => failed(&error),
            },
            Request::SnapshotBegin(opening) => self.begin_snapshot(opening),
            Request::SnapshotChunk { transfer, chunk, bytes } => {
                self.take_chunk(transfer, chunk, bytes.into()).await
            }
            Request::SnapshotEnd { transfer } => self.install(transfer).await,
            Request::ReadIndex => match self.read_index().await {
                Ok(index) => Response::Index(index),
                Err(denial) => Response::No(denial),
            },
            Request::Ping
            | Request::Forward(_)
            | Request::Admit { .. }
            | Request::AdmitInMemory { .. }
            | Request::Events { .. }
            | Request::SparedEvents { .. }
            | Request::Invite { .. }
            | Request::MayJoin
            | Request::Merge { .. }
            | Request::Lags
            | Request::Member(_)
            | Request::Cookie(_)
            | Request::HistoryLeft { .. }
            | Request::LogSummary => return None,
        })
    }

    /// Starts receiving a snapshot. A node receives only one snapshot at a time, and prefers the
    /// snapshot from the newest leader. If this node has stored a newer Raft vote than the
    /// sender's, it rejects the snapshot and responds with the newer vote.
    fn begin_snapshot(&self, opening: SnapshotHeader) -> Response {
        let Some(raft) = self.inner.raft() else { return Response::No(Rejection::NotReady) };
        let known = raft.metrics().borrow_watched().vote;
        let offered = opening.ballot.build();
        if !matches!(offered.partial_cmp(&known), Some(Order::Equal | Order::Greater)) {
            return Response::Installed(WireVote::of(&known));
        }
        if !self.has_space() {
            return Response::No(Rejection::DiskFull);
        }
        let mut slot = self.inner.incoming();
        if let Some(newer) = slot.as_ref().map(|one| one.opening.ballot.build())
            && newer > offered
        {
            return Response::Installed(WireVote::of(&newer));
        }
        let (generation, pin) = self.inner.shared.begin();
        let chunks = opening.chunks;
        tracing::info!(pieces = chunks, "a snapshot is coming from the leader");
        // The chunks of an abandoned snapshot are removed when a later snapshot becomes the current
        // snapshot.
        *slot = Some(Incoming { opening, generation, pin: Arc::new(pin), next: 0, bytes: 0 });
        drop(slot);
        self.inner.show_incoming(Some(Transfer { done: 0, chunks }));
        Response::Transfer(generation)
    }

    /// Stores the next chunk of an incoming snapshot. The sender resends a chunk if it gets no
    /// response, so the same chunk can arrive twice.
    async fn take_chunk(&self, transfer: u64, chunk: u32, bytes: Bytes) -> Response {
        let size = bytes.len() as u64;
        let (commit, chunks) = {
            let slot = self.inner.incoming();
            let Some(incoming) = slot.as_ref().filter(|one| one.generation == transfer) else {
                return Response::No(Rejection::Because("another snapshot is on its way".into()));
            };
            let again = chunk.checked_add(1) == Some(incoming.next);
            let follows = chunk == incoming.next && chunk < incoming.opening.chunks;
            if !(follows || again) || bytes.len() > CHUNK_BYTES_MAX {
                return Response::No(Rejection::Because("not the next chunk".into()));
            }
            let put = Op::PutSnapshotChunk { generation: transfer, chunk, bytes };
            (self.inner.disk.commit(Batch::new().with(put)), incoming.opening.chunks)
        };
        match commit.await {
            Ok(()) => {
                let mut slot = self.inner.incoming();
                // Count a snapshot chunk as received only after it is durable, and do not count a
                // resent chunk twice.
                if let Some(incoming) = slot.as_mut().filter(|one| one.generation == transfer)
                    && incoming.next == chunk
                {
                    incoming.next += 1;
                    incoming.bytes += size;
                    drop(slot);
                    self.inner.show_incoming(Some(Transfer { done: chunk + 1, chunks }));
                }
                Response::Yes
            }
            Err(StorageError::Full) => Response::No(Rejection::DiskFull),
            Err(error) => Response::No(Rejection::Because(error.to_string())),
        }
    }

    async fn install(&self, transfer: u64) -> Response {
        let incoming = {
            let mut slot = self.inner.incoming();
            let whole =
                |one: &mut Incoming| one.generation == transfer && one.next == one.opening.chunks;
            slot.take_if(whole)
        };
        let Some(incoming) = incoming else {
            return Response::No(Rejection::Because("the snapshot is not whole".into()));
        };
        self.inner.show_incoming(None);
        let Some(raft) = self.inner.raft() else { return Response::No(Rejection::NotReady) };
        let meta = match incoming.opening.meta() {
            Ok(meta) => meta,
            Err(error) => return Response::No(Rejection::Because(error.to_string())),
        };
        let stored = StoredSnapshot {
            disk: self.inner.disk.clone(),
            generation: transfer,
            chunks: incoming.opening.chunks,
            bytes: incoming.bytes,
            pin: Some(incoming.pin),
        };
        // A snapshot with a missing or corrupt chunk must not become the current snapshot, because
        // the node's next boot would fail.
        if let Some(error) = stored.read().find_map(Result::err) {
            return Response::No(Rejection::Because(error.to_string()));
        }
        let vote = incoming.opening.ballot.build();
        let installed = raft.install_full_snapshot(vote, Snapshot { meta, snapshot: stored }).await;
        match installed {
            Ok(response) => Response::Installed(WireVote::of(&response.vote)),
            Err(error) => Response::No(Rejection::Because(error.to_string())),
        }
    }

    /// Returns the log index for a consistent read (Raft's ReadIndex). Every entry that was
    /// committed before this call has an index at or below the returned index. This function
    /// confirms with a quorum that this node is still the leader.
    pub(crate) async fn read_index(&self) -> Result<u64, Rejection> {
        let raft = self.inner.raft().ok_or(Rejection::NotReady)?;
        match raft.get_read_log_id(ReadPolicy::ReadIndex).await {
            Ok((read, _)) => Ok(read.index()),
            Err(_) => {
                let leader = self.status().leader.filter(|leader| *leader != self.status().id);
                Err(leader.map_or(Rejection::NoQuorum, |leader| Rejection::NotLeader(Some(leader))))
            }
        }
    }

    /// Waits until this node has applied the log entry at `index`. Returns false if the wait takes
    /// longer than [`CATCH_UP_MAX`].
    pub(crate) async fn wait_applied(&self, index: u64) -> bool {
        let mut health = self.health();
        let reached = health.wait_until(|now| now.applied.is_some_and(|at| at >= index));
        Runtime::timeout(CATCH_UP_MAX, reached).await.is_ok_and(|waited| waited.is_ok())
    }

    /// Returns this node's view of the Raft group's membership.
    pub(crate) fn membership(&self) -> MembershipView {
        let Some(raft) = self.inner.raft() else { return MembershipView::default() };
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        let members = metrics.membership_config.membership();
        let last = metrics.last_log_index.unwrap_or(0);
        // Skip a member that has not yet responded to the current leader, because its replication
        // lag is unknown.
        let lag = metrics.replication.iter().flatten().filter_map(|(id, matching)| {
            let at = matching.as_ref()?.index();
            Some((*id, last.saturating_sub(at)))
        });
        let committed = metrics.committed_membership_config.log_id();
        let uncommitted = metrics.membership_config.log_id() != committed;
        let joint = members.get_joint_config();
        let half_way_to = joint.last().filter(|_| joint.len() > 1 && !uncommitted).cloned();
        MembershipView {
            voters: members.voter_ids().collect(),
            learners: members.non_write_voter_ids().collect(),
            changing: uncommitted || joint.len() > 1,
            half_way_to,
            lag: lag.collect(),
            sending: self.inner.shared.pins.sends(),
        }
    }

    /// Returns whether a member that lacks the last `lag` entries lacks less than `bytes`.
    pub(crate) fn lag_is_smaller(&self, lag: u64, bytes: usize) -> bool {
        let log = self.inner.log.lock().unwrap_or_else(PoisonError::into_inner).clone();
        log.is_some_and(|log| log.tail_is_smaller(lag, bytes))
    }

    /// Returns whether this node is the only voter. If openraft is not running, the result is based
    /// on the last known set of voters.
    pub(crate) fn is_alone(&self) -> bool {
        match self.inner.raft() {
            Some(raft) => raft.voter_ids().eq([self.status().id]),
            None => self.inner.was_alone.load(Ordering::Relaxed),
        }
    }

    /// Adds a learner: a member that replicates the log but does not vote.
    pub(crate) async fn add_learner(&self, id: u64) -> Result<(), String> {
        let raft = self.inner.raft().ok_or("consensus does not run")?;
        raft.add_learner(id, (), false).await.map(drop).map_err(|error| error.to_string())
    }

    /// Changes the set of voters in a single membership change. The argument `add` names a learner
    /// to promote to voter, and the argument `remove` names a voter to demote.
    pub(crate) async fn change_voters(
        &self,
        add: Option<u64>,
        remove: Option<u64>,
    ) -> Result<(), String> {
        let raft = self.inner.raft().ok_or("consensus does not run")?;
        let mut voters = self.membership().voters;
        voters.extend(add);
        voters.retain(|id| Some(*id) != remove);
        let change = ChangeMembers::ReplaceAllVoters(voters);
        raft.change_membership(change, true).await.map(drop).map_err(|error| error.to_string())
    }

    /// Completes a membership change that an earlier leader left unfinished.
    pub(crate) async fn finish_change(&self, voters: BTreeSet<u64>) -> Result<(), String> {
        let raft = self.inner.raft().ok_or("consensus does not run")?;
        let change = ChangeMembers::ReplaceAllVoters(voters);
        raft.change_membership(change, true).await.map(drop).map_err(|error| error.to_string())
    }

    /// Removes a learner.
    pub(crate) async fn remove_learner(&self, id: u64) -> Result<(), String> {
        let raft = self.inner.raft().ok_or("consensus does not run")?;
        let change = ChangeMembers::RemoveNodes(BTreeSet::from([id]));
        raft.change_membership(change, false).await.map(drop).map_err(|error| error.to_string())
    }

    /// If this node is the leader, asks another voter to become the leader.
    pub(crate) async fn transfer_leadership(&self, to: u64) {
        if let Some(raft) = self.inner.raft() {
            raft.trigger().transfer_leader(to).await.ok();
        }
    }

    /// Holds a pre-vote among the other voters, and starts an election if a majority would vote for
    /// this node.
    pub(crate) async fn campaign(&self) {
        if let Some(raft) = self.inner.raft().filter(|_| self.inner.may_lead()) {
            raft.trigger().elect(true).await.ok();
        }
    }
}
