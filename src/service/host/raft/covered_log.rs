//! Purges the log entries that the snapshot covers, if one of them is damaged.
//!
//! They are kept only to spare a slow follower the snapshot, so nothing is lost with them. Left in
//! place, a damaged one would stop the node whenever Raft reads it.

use super::log::READ_BYTES;
use crate::env::disk::Disk;
use crate::raft::codec::encode_log_id;
use crate::raft::types::LogId;
use crate::storage::{Batch, Database, Op, StorageError};

/// Call this before the log is opened.
///
/// * `through`: the last entry of the snapshot.
pub(super) async fn purge_if_damaged(disk: &dyn Disk, through: LogId) -> Result<(), StorageError> {
    match read(disk.database(), through.index()) {
        Err(error @ StorageError::Corrupt { table: "log", .. }) => {
            tracing::warn!(%error, "the snapshot takes the place of a damaged part of the log");
            let (index, log_id) = (through.index(), encode_log_id(&through));
            disk.commit(Batch::new().with(Op::PurgeLogThrough { index, log_id })).await
        }
        other => other,
    }
}

fn read(database: &Database, through: u64) -> Result<(), StorageError> {
    let mut from = 0;
    while let Some((last, _)) = database.log(from..through + 1, READ_BYTES)?.pop() {
        from = last + 1;
    }
    Ok(())
}
