//! Tells from the data of a stopped node what it holds, and whether other nodes count on it.

use crate::env::world::World;
use crate::membership::bootstrap::{BootstrapError, intent_of};
use crate::membership::identity::{Identity, PendingChange};
use crate::recovery::stored_log::read_stored_log;
use crate::storage::{Database, StorageError};

/// What the storage of a stopped node says about it.
#[derive(Debug, Default)]
pub struct StoppedNode {
    /// The names of the other members of its cluster.
    pub other_members: Vec<String>,
    /// What its cluster holds, in words; empty if that is nothing.
    pub holds: String,
    /// Whether it has buffered uplinks that are not committed yet.
    pub has_buffered_uplinks: bool,
}

impl StoppedNode {
    /// Replays the log, which takes as long as a start.
    ///
    /// * Errors: the storage cannot be read.
    pub fn read(database: &Database) -> Result<Self, StorageError> {
        let Some(identity) = Identity::read(database)? else { return Ok(Self::default()) };
        let state = read_stored_log(database)?.state;
        let mut members: Vec<(u64, String)> =
            state.live_members().map(|(id, one)| (id.0, one.identity.name.clone())).collect();
        // A node that has just been admitted has not copied the log yet.
        if members.is_empty() {
            members.extend(identity.contacts.iter().map(|one| (one.raft_id, one.name.clone())));
        }
        members.retain(|(id, _)| *id != identity.raft_id);
        Ok(Self {
            other_members: members.into_iter().map(|(_, name)| name).collect(),
            holds: state.inventory().to_string(),
            has_buffered_uplinks: !database.local_records(node::BUFFERED)?.is_empty(),
        })
    }
}

/// Returns whether the node joins a known cluster at its next start, as one without a disk does.
///
/// * Errors: the node's pending membership change cannot be read.
pub fn joins_at_start(world: &dyn World) -> Result<bool, BootstrapError> {
    use PendingChange::{Join, Merge, Schema};
    Ok(matches!(intent_of(world)?, Some(Join { .. } | Merge { .. } | Schema { .. })))
}
