//! Reads a node's storage directly, for recovery, and for tests that must not trust what the node
//! reports about itself.
//!
//! This module only reads the storage: it applies no log entry and repairs nothing. Each read
//! verifies the checksum of every record. The error for a damaged record names that record.

use bytes::Bytes;
use store::{SnapshotBuilder, State};

use crate::raft::codec::{decode_entry, decode_snapshot, decode_vote};
use crate::raft::types::Payload;
pub use crate::storage::missing_events::missing_events_of;
use crate::storage::{Database, Meta, StorageError};

/// The replicated state as of a particular log entry.
#[derive(Clone, Debug)]
pub struct StoredState {
    /// Index of the last log entry that the state includes; `None` if the state includes no entry.
    pub through: Option<u64>,
    /// The contents of the replicated state.
    pub state: State,
}

/// Extracts the command from a stored Raft log record. Returns `None` for an entry without a
/// command, such as a new leader's first entry or a membership change.
///
/// * `index`: index of the log entry, which is also the key of its record.
/// * Errors: [`StorageError::Unreadable`] if this version of Tern cannot decode the record.
pub fn command_of(index: u64, record: &Bytes) -> Result<Option<Bytes>, StorageError> {
    let entry = decode_entry(index, record).map_err(|error| error.at("log", index))?;
    Ok(match entry.payload {
        openraft::EntryPayload::Normal(Payload(command)) => Some(command),
        openraft::EntryPayload::Blank | openraft::EntryPayload::Membership(_) => None,
    })
}

/// Returns the Raft term of the log entry stored in `record`.
///
/// * Errors: the same errors as [`command_of`].
pub fn term_of(index: u64, record: &Bytes) -> Result<u64, StorageError> {
    let entry = decode_entry(index, record).map_err(|error| error.at("log", index))?;
    Ok(entry.log_id.committed_leader_id().term)
}

/// A stored Raft vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vote {
    /// The term in which the vote was cast.
    pub term: u64,
    /// Raft id of the node that received the vote.
    pub leader: u64,
    /// Whether the candidate is known to have won the election. openraft stores this flag with the
    /// vote.
    pub elected: bool,
}

/// Decodes the vote in the record [`Meta::Vote`].
///
/// * Errors: the same errors as [`command_of`].
pub fn vote_of(record: &[u8]) -> Result<Vote, StorageError> {
    let vote = decode_vote(record).map_err(|error| error.at("meta", "vote"))?;
    let (term, leader) = (vote.leader_id.term, vote.leader_id.voted_for);
    Ok(Vote { term, leader, elected: vote.committed })
}

/// Decodes the record [`Meta::Snapshot`], and returns the index of the last log entry that the
/// snapshot includes.
///
/// * Errors: the same errors as [`command_of`].
pub fn snapshot_index_of(record: &[u8]) -> Result<Option<u64>, StorageError> {
    let record = decode_snapshot(record).map_err(|error| error.at("meta", "snapshot"))?;
    Ok(record.meta.last_log_id.map(|last| last.index()))
}

/// Reads the replicated state from the current snapshot. Returns the empty initial state if there
/// is no snapshot.
///
/// * Errors: if a record is damaged, if a chunk of the snapshot is missing, or if this version
///   cannot read the data.
pub fn snapshot_of(database: &Database) -> Result<StoredState, StorageError> {
    let Some(bytes) = database.meta(Meta::Snapshot)? else {
        return Ok(StoredState { through: None, state: State::new() });
    };
    let record = decode_snapshot(&bytes).map_err(|error| error.at("meta", "snapshot"))?;
    let mut builder = SnapshotBuilder::default();
    for chunk in 0..record.chunks {
        let unreadable = |text: String| StorageError::Unreadable {
            table: "snapshot",
            key: format!("{}/{chunk}", record.generation),
            text,
        };
        let bytes = database.snapshot_chunk(record.generation, chunk)?;
        let chunk = bytes.ok_or_else(|| unreadable("missing".to_owned()))?;
        builder.feed(&chunk).map_err(|error| unreadable(error.to_string()))?;
    }
    let state = builder.finish().map_err(|error| StorageError::Unreadable {
        table: "snapshot",
        key: record.generation.to_string(),
        text: error.to_string(),
    })?;
    Ok(StoredState { through: record.meta.last_log_id.map(|last| last.index()), state })
}

/// Decodes the operations of a commit in the write-ahead log. Returns `None` if they are none.
pub fn wal_commit_of(bytes: Bytes) -> Option<super::Batch> {
    super::wal::codec::decode(bytes)
}

/// Returns all records of the log in order, each with its index.
///
/// * Errors: if a record is damaged, or if a record in the middle of the log is missing.
pub fn log_of(database: &Database) -> Result<Vec<(u64, Bytes)>, StorageError> {
    database.log(0..u64::MAX, usize::MAX)
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;

    use super::*;
    use crate::raft::codec::{SnapshotRecord, encode_entry, encode_snapshot};
    use crate::raft::types::{CommittedLeaderId, LogId, RaftEntry, SnapshotMeta};
    use crate::storage::faulty_disk::TornDisk;
    use crate::storage::{Batch, Op};

    fn log_id(index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(1), index)
    }

    fn record(index: u64, payload: EntryPayload<Payload, openraft::Membership<u64, ()>>) -> Bytes {
        encode_entry(&RaftEntry { log_id: log_id(index), payload })
    }

    #[test]
    fn commands_and_a_snapshot_are_found_where_the_node_has_put_them() {
        let database = Database::open(TornDisk::default()).unwrap();
        let empty = snapshot_of(&database).unwrap();
        assert_eq!((empty.through, log_of(&database).unwrap().len()), (None, 0));

        let command = Bytes::from_static(b"command");
        let normal = record(1, EntryPayload::Normal(Payload(command.clone())));
        let mut chunks = State::new().snapshot();
        let chunk: Bytes = chunks.next_chunk().unwrap().into();
        assert_eq!(chunks.next_chunk(), None, "an empty state is one chunk");
        let meta = SnapshotMeta { last_log_id: Some(log_id(0)), ..SnapshotMeta::default() };
        let snapshot = SnapshotRecord { generation: 3, chunks: 1, bytes: chunk.len() as u64, meta };
        let batch = Batch::new()
            .with(Op::PutLog { after: None, index: 0, record: record(0, EntryPayload::Blank) })
            .with(Op::PutLog { after: Some(0), index: 1, record: normal })
            .with(Op::PutSnapshotChunk { generation: 3, chunk: 0, bytes: chunk })
            .with(Op::PutMeta { key: Meta::Snapshot, value: encode_snapshot(&snapshot) });
        database.commit_one(batch).unwrap();

        let log = log_of(&database).unwrap();
        let commands: Vec<_> = log.iter().map(|(at, one)| command_of(*at, one).unwrap()).collect();
        assert_eq!(commands, [None, Some(command)]);
        let stored = snapshot_of(&database).unwrap();
        assert_eq!(stored.through, Some(0));
        assert_eq!(stored.state.state_hash(), State::new().state_hash());
    }

    #[test]
    fn a_missing_chunk_is_an_error_that_names_it() {
        let database = Database::open(TornDisk::default()).unwrap();
        let meta = SnapshotMeta::default();
        let snapshot = SnapshotRecord { generation: 3, chunks: 1, bytes: 9, meta };
        let put = Op::PutMeta { key: Meta::Snapshot, value: encode_snapshot(&snapshot) };
        database.commit_one(Batch::new().with(put)).unwrap();
        let error = snapshot_of(&database).unwrap_err();
        assert!(error.to_string().contains("3/0"), "{error}");
    }
}
