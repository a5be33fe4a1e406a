//! Creates a new cluster from an old cluster's state, by storing that state as the new cluster's
//! first snapshot. This module is used to restore a backup, and to recover a node whose cluster has
//! lost its majority.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use node::{BUFFERED, INBOX};
use openraft::Membership;
use store::{Id, SnapshotReader, State};

use crate::membership::identity::Identity;
use crate::raft::codec::{
    SnapshotRecord, WireLogId, WireVote, decode_snapshot, decode_vote, encode_log_id,
    encode_snapshot, encode_vote,
};
use crate::raft::types::{Members, SnapshotMeta};
use crate::storage::backfill;
use crate::storage::{Batch, Database, Meta, Op, StorageError};

/// Yields the disk writes that set up a new cluster with an old cluster's data.
///
/// Each item is a write batch, and the batches must be written in order. The last write batch
/// atomically switches the node to the new cluster. A crash before the final write leaves the node
/// in its original cluster. The new cluster takes over the old cluster's event log, and any
/// uncommitted uplinks that are buffered on disk. The old Raft log and the old snapshot are
/// discarded. The records in the `local_records` table are deleted too. Only the buffered uplinks
/// in that table are kept.
pub struct NewClusterBatches {
    reader: SnapshotReader,
    generation: u64,
    chunks: u32,
    bytes: u64,
    /// The Raft log position (term and index) at which the new cluster's first snapshot is taken.
    last: WireLogId,
    identity: Option<Identity>,
    local_records: Vec<Op>,
    /// A write batch that deletes leftover snapshot chunks. An interrupted restore or recovery can
    /// leave chunks on disk.
    sweep: Option<Batch>,
}

impl NewClusterBatches {
    /// Prepares the write batches that store `state` as the first snapshot of a new cluster.
    ///
    /// * `state`: the replicated state, which the caller must already have prepared for the new
    ///   cluster by calling [`State::renew`].
    /// * Errors: the storage cannot be read, or the state belongs to no cluster.
    pub fn new(database: &Database, state: &State) -> Result<Self, StorageError> {
        let current = database.meta(Meta::Snapshot)?;
        let current = current.map(|bytes| decode_snapshot(&bytes)).transpose();
        let current = current.map_err(|error| error.at("meta", "snapshot"))?;
        let generation = current.as_ref().map_or(0, |current| current.generation);
        let vote = database.meta(Meta::Vote)?.map(|bytes| decode_vote(&bytes)).transpose();
        let vote = vote.map_err(|error| error.at("meta", "vote"))?;
        let logged = database.log_bounds()?.map_or(0, |(_, last)| last);
        let purged = database.purged()?.map_or(0, |(index, _)| index);
        let index = state.applied_index().max(logged).max(purged);
        let term = vote.map_or(1, |vote| vote.leader_id.term.max(1));
        let node = state.live_members().next().map(|(id, _)| id.0);
        let (cluster, raft_id) =
            state.cluster().zip(node).ok_or_else(|| StorageError::Unreadable {
                table: "snapshot",
                key: "cluster".to_owned(),
                text: "the state belongs to no cluster".to_owned(),
            })?;
        let identity = Identity {
            cluster: cluster.id,
            raft_id,
            initial_voters: BTreeSet::from([raft_id]),
            contacts: Vec::new(),
            bootstrap_record: None,
        };
        let keep = current.iter().map(|current| current.generation).collect();
        Ok(Self {
            reader: state.snapshot(),
            generation: generation + 1,
            chunks: 0,
            bytes: 0,
            last: WireLogId { term, index },
            identity: Some(identity),
            local_records: moved_local_records(database, cluster.id)?,
            sweep: Some(Batch::new().with(Op::DropSnapshotsExcept { keep })),
        })
    }

    /// Returns the last write batch. This batch stores the node's new identity, and so switches the
    /// node to the new cluster.
    fn last_batch(&mut self, identity: &Identity) -> Batch {
        let last = self.last.build();
        let (node, alone) = (identity.raft_id, vec![identity.initial_voters.clone()]);
        let members = Membership::new(alone, BTreeMap::from([(node, ())]));
        let members = members.expect("one voter is a valid membership");
        let last_membership = Members::new(Some(last), members);
        let record = SnapshotRecord {
            generation: self.generation,
            chunks: self.chunks,
            bytes: self.bytes,
            meta: SnapshotMeta { last_log_id: Some(last), last_membership },
        };
        let vote = WireVote::in_term(self.last.term, node).build();
        let put = |key, value| Op::PutMeta { key, value };
        let mut batch: Batch = core::mem::take(&mut self.local_records).into_iter().collect();
        batch.push(Op::PurgeLogThrough { index: last.index(), log_id: encode_log_id(&last) });
        batch.push(put(Meta::Vote, encode_vote(&vote)));
        batch.push(put(Meta::Committed, encode_log_id(&last)));
        batch.push(put(Meta::Snapshot, encode_snapshot(&record)));
        batch.push(Op::DropSnapshotsExcept { keep: vec![self.generation] });
        batch.push(backfill::note_whole());
        batch.push(identity.note());
        batch
    }
}

/// Returns the operations that prepare the `local_records` table for the new cluster. Uplinks that
/// are waiting to be committed are kept, and all other records are deleted. Buffered uplinks are
/// keyed by cluster id. Each buffered uplink is therefore stored again under the new cluster's id,
/// so that the new cluster can find it.
fn moved_local_records(database: &Database, new: Id) -> Result<Vec<Op>, StorageError> {
    let old = Identity::read(database)?.map(|identity| identity.cluster);
    let mut ops = Vec::new();
    for (key, value) in database.local_records(b"")? {
        if key.starts_with(INBOX) {
            continue;
        }
        let Some(of_cluster) = key.strip_prefix(BUFFERED) else {
            ops.push(Op::DropLocalRecord { key });
            continue;
        };
        if let Some(frame) = old.and_then(|old| of_cluster.strip_prefix(&old.0)) {
            ops.push(Op::PutLocalRecord { key: [BUFFERED, &new.0, frame].concat().into(), value });
            ops.push(Op::DropLocalRecord { key });
        }
    }
    Ok(ops)
}

impl Iterator for NewClusterBatches {
    type Item = Batch;

    fn next(&mut self) -> Option<Batch> {
        if let Some(sweep) = self.sweep.take() {
            return Some(sweep);
        }
        if let Some(data) = self.reader.next_chunk() {
            let (generation, chunk, bytes) = (self.generation, self.chunks, Bytes::from(data));
            self.chunks += 1;
            self.bytes += bytes.len() as u64;
            return Some(Batch::new().with(Op::PutSnapshotChunk { generation, chunk, bytes }));
        }
        let identity = self.identity.take()?;
        Some(self.last_batch(&identity))
    }
}

#[cfg(test)]
mod tests {
    use store::{Id, NodeId, Renewal};

    use super::*;
    use crate::peer::message::Contact;
    use crate::storage::faulty_disk::TornDisk;
    use crate::storage::inspect::{log_of, snapshot_of};

    /// Returns the state of a new cluster whose first node has Raft id 3.
    fn state() -> State {
        let mut state = State::new();
        let user = store::model::User {
            id: Id([1; 16]),
            email: "admin".into(),
            note: String::new(),
            is_admin: true,
            is_active: true,
            password: store::model::PasswordHash::Phc(String::new()),
            generation: 0,
            auth: None,
            created_at: clock::WallTime::UNIX_EPOCH,
            updated_at: clock::WallTime::UNIX_EPOCH,
        };
        let command = store::Command::Bootstrap {
            cluster_id: Id([9; 16]),
            cluster_name: "test".into(),
            node: NodeId(3),
            admin: user,
            tenant: store::model::Tenant::default(),
            initial_members: Vec::new(),
            feature_level: Some(store::limits::PREVIOUS_LEVEL),
        };
        let proposals = vec![store::Proposal::new(store::RequestId([1; 16]), command)];
        let wall = clock::WallTime::from_unix_secs(1_790_000_000);
        state.apply(5, &store::Entry { wall, elapsed_micros: 0, proposals }).unwrap();
        state
    }

    #[test]
    fn a_storage_changes_its_cluster_at_once_and_keeps_its_events() {
        let disk = TornDisk::default();
        let database = Database::open(disk).unwrap();
        let contact = Contact {
            raft_id: 3,
            key: cluster::identity::NodeKey([7; 32]),
            name: "n3".into(),
            address: "h:1".into(),
            boot: 0,
        };
        let before = Identity {
            cluster: Id([9; 16]),
            raft_id: 3,
            initial_voters: BTreeSet::from([1, 2, 3]),
            contacts: vec![contact],
            bootstrap_record: None,
        };
        let record = Bytes::from_static(b"row");
        let waits = |cluster: [u8; 16]| {
            [[BUFFERED, &cluster, b"frame"].concat(), [INBOX, b"page"].concat()].map(Bytes::from)
        };
        let [buffered, page] = waits([9; 16]);
        let old = Batch::new()
            .with(before.note())
            .with(Op::PutLog { after: None, index: 0, record: record.clone() })
            .with(Op::PutLog { after: Some(0), index: 1, record: record.clone() })
            .with(Op::PutLocalRecord { key: record.clone(), value: record.clone() })
            .with(Op::PutLocalRecord { key: buffered, value: record.clone() })
            .with(Op::PutLocalRecord { key: page, value: record.clone() })
            .with(Op::PutEvent { sequence: 4, record: record.clone() });
        database.commit_one(old).unwrap();

        let mut state = state();
        state.renew(&Renewal { cluster: Id([8; 16]), ..Renewal::default() }).unwrap();
        let batches: Vec<Batch> = NewClusterBatches::new(&database, &state).unwrap().collect();
        let (last, first) = batches.split_last().unwrap();
        first.iter().for_each(|batch| database.commit_one(batch.clone()).unwrap());
        assert_eq!(Identity::read(&database).unwrap(), Some(before), "a crash changes nothing");
        assert_eq!(log_of(&database).unwrap().len(), 2);

        database.commit_one(last.clone()).unwrap();
        let identity = Identity::read(&database).unwrap().unwrap();
        assert_eq!((identity.cluster, identity.raft_id), (Id([8; 16]), 1_006));
        let stored = snapshot_of(&database).unwrap();
        assert_eq!(stored.through, Some(5));
        assert_eq!(stored.state.state_hash(), state.state_hash());
        assert!(log_of(&database).unwrap().is_empty());
        let moved = waits([8; 16]).map(|key| (key, record.clone()));
        assert_eq!(database.local_records(b"").unwrap(), moved);
        assert_eq!(database.events(0, 9).unwrap(), [(4, record)]);
    }
}
