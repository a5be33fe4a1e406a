//! Reads a node's last term and last log entry from its storage.

use crate::peer::message::log_state::{LogState, log_position};
use crate::raft::codec::{decode_log_id, decode_snapshot};
use crate::storage::inspect;
use crate::storage::{Database, Meta, StorageError};

/// Reads the last vote and the last log entry.
///
/// * Errors: a record is damaged, or this version does not know its format.
pub(crate) fn log_state_of(database: &Database) -> Result<LogState, StorageError> {
    let vote = database.meta(Meta::Vote)?;
    let term = vote.map(|record| inspect::vote_of(&record)).transpose()?.map_or(0, |it| it.term);
    let purged = database.purged()?.map(|(_, record)| decode_log_id(&record)).transpose();
    let purged = purged.map_err(|error| error.at("meta", "purged"))?;
    let snapshot = database.meta(Meta::Snapshot)?.map(|record| decode_snapshot(&record));
    let snapshot = snapshot.transpose().map_err(|error| error.at("meta", "snapshot"))?;
    let snapshot = snapshot.and_then(|record| record.meta.last_log_id);
    let last = match database.log_bounds()? {
        None => None,
        Some((_, index)) => {
            let found = database.log(index..index + 1, 1)?.pop();
            let (_, record) = found.ok_or(StorageError::LogMissing { index })?;
            Some((inspect::term_of(index, &record)?, index))
        }
    };
    let last = last.max(purged.as_ref().map(log_position)).max(snapshot.as_ref().map(log_position));
    Ok(LogState { term, last })
}
