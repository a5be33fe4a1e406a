//! Reads the replicated state and the set of voters from a node's storage, without starting Raft.
//!
//! A booting node uses this module to read its own storage. A member that might have lost log
//! entries asks the other members how far their logs extend: see
//! [`crate::recovery::rollback_check`]. This module also responds when another member asks how far
//! this node's log extends.

use std::collections::BTreeSet;

use openraft::EntryPayload;
use store::{NodeId, State};

use crate::event_loop::message::{Local, StopReason};
use crate::peer::Peers;
use crate::peer::acceptor::Caller;
use crate::peer::message::log_state::{LogState, LogSummary};
use crate::peer::message::{Rejection, Response};
use crate::peer::rpc::MemberContext;
use crate::raft::codec::{decode_entry, decode_snapshot};
use crate::raft::quorum::read_index;
use crate::raft::types::Payload;
use crate::storage::inspect;
use crate::storage::log_state::log_state_of;
use crate::storage::{Batch, Database, Meta, StorageError};

/// Number of bytes to read from the Raft log at a time.
const READ_BYTES: usize = 4 << 20;

/// The result of reading a node's storage directly, without starting Raft.
pub(crate) struct StoredLog {
    pub(crate) log_state: LogState,
    /// Raft ids of the voters after the last membership change in the log.
    pub(crate) voters: BTreeSet<u64>,
    /// The state that results from replaying the whole stored log. The replay includes entries that
    /// might not have been committed.
    pub(crate) state: State,
}

/// Rebuilds the replicated state from the stored snapshot and all later log entries. Rebuilding the
/// state takes as long as booting the node.
///
/// * Errors: the same as for [`log_state_of`].
pub(crate) fn read_stored_log(database: &Database) -> Result<StoredLog, StorageError> {
    let log_state = log_state_of(database)?;
    let snapshot = database.meta(Meta::Snapshot)?.map(|record| decode_snapshot(&record));
    let snapshot = snapshot.transpose().map_err(|error| error.at("meta", "snapshot"))?;
    let members = snapshot.map(|record| record.meta.last_membership);
    let mut voters: BTreeSet<u64> =
        members.iter().flat_map(|members| members.membership().voter_ids()).collect();
    let inspect::StoredState { through, mut state } = inspect::snapshot_of(database)?;
    let mut next = through.map_or(0, |through| through + 1);
    loop {
        let records = database.log(next..u64::MAX, READ_BYTES)?;
        let Some((last, _)) = records.last() else { break };
        next = last + 1;
        for (index, record) in records {
            let entry = decode_entry(index, &record).map_err(|error| error.at("log", index))?;
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Membership(members) => voters = members.voter_ids().collect(),
                EntryPayload::Normal(Payload(command)) => {
                    // Ignore an entry that cannot be applied. When Raft later tries to apply the
                    // same entry, the node stops with an error.
                    if let Ok(entry) = store::decode_entry(&command) {
                        state.apply(index, &entry).ok();
                    }
                }
            }
        }
    }
    Ok(StoredLog { log_state, voters, state })
}

impl MemberContext {
    /// Handles a request for this node's last log position. A member sends this request when it
    /// suspects that it has lost log entries.
    pub(crate) async fn log_summary(&self, peers: &Peers, caller: &Caller) -> Response {
        let not_ready = Response::No(Rejection::NotReady);
        let Ok(log_state) = log_state_of(self.disk.database()) else { return not_ready };
        // The reported term and log position must be durable, so force an fsync by committing an
        // empty batch. The requesting node relies on the reported log position, so a power failure
        // must not roll that position back.
        if self.disk.commit(Batch::new()).await.is_err() {
            return not_ready;
        }
        let voters = self.consensus.membership().voters;
        if voters.is_empty() {
            return not_ready;
        }
        let id = NodeId(caller.hello.raft_id.unwrap_or_default());
        let starts =
            self.with_state(move |state| state.member(id).map_or(0, |member| member.boot)).await;
        let decides = read_index(&self.consensus, peers).await.is_some();
        // The voters may go on with less than this node has applied. It has promised them nothing,
        // so it forgets its log instead of making them wait for entries that none of them has.
        if !decides && self.disk.database().is_in_memory() {
            tracing::warn!("a voter runs on a copied data folder: this node starts again, empty");
            self.local.push(Local::End(StopReason::Again));
            return not_ready;
        }
        let starts = starts.unwrap_or_default();
        Response::LogSummary(Box::new(LogSummary {
            log_state,
            voters,
            boots: starts,
            can_commit: decides,
        }))
    }
}
