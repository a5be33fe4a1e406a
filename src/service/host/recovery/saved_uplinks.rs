//! Carries a node's buffered uplinks over to a new database when the node abandons its old one.
//! These are uplinks that the cluster has not committed yet. The node saves the uplinks to a
//! separate file, restarts with an empty database, and then imports the file. After rejoining the
//! cluster, the node submits the saved uplinks to be committed.

use bytes::Bytes;
use minicbor::bytes::ByteVec;

use crate::env::disk::Disk;
use crate::env::world::{StateFile, World};
use crate::membership::bootstrap::BootstrapError;
use crate::storage::{Batch, Op, StorageError};

/// Copies the node's buffered uplinks from the database to a separate file. Call this function
/// before moving the storage to another folder.
///
/// * Errors: if the storage cannot be read, or the file cannot be written.
pub fn export_uplinks(world: &dyn World, disk: &dyn Disk) -> Result<(), BootstrapError> {
    let mut frames = disk.database().local_records(node::BUFFERED)?;
    frames.extend(disk.database().local_records(node::INBOX)?);
    if frames.is_empty() {
        return Ok(());
    }
    tracing::warn!(
        frames = frames.len(),
        "frames or local downlinks wait in this storage: keep it; those that the cluster does not \
         have yet become events when this node has joined it again"
    );
    let owned = |bytes: &Bytes| ByteVec::from(bytes.to_vec());
    let frames: Vec<_> = frames.iter().map(|(key, value)| (owned(key), owned(value))).collect();
    let bytes = minicbor::to_vec(&frames).expect("writing to a vector cannot fail");
    world.write_state_file(StateFile::Frames, Some(&bytes)).map_err(BootstrapError::StateFile)
}

/// Imports the uplinks that `export_uplinks` saved from the node's previous database. Runs at
/// startup.
pub(crate) async fn import_uplinks(
    world: &dyn World,
    disk: &dyn Disk,
) -> Result<(), BootstrapError> {
    let Some(saved) =
        world.read_state_file(StateFile::Frames).map_err(BootstrapError::StateFile)?
    else {
        return Ok(());
    };
    let frames: Vec<(ByteVec, ByteVec)> = minicbor::decode(&saved).map_err(|error| {
        StorageError::Unreadable { table: "frames", key: String::new(), text: error.to_string() }
    })?;
    tracing::info!(frames = frames.len(), "frames that waited in the former storage go on waiting");
    let put = |(key, value): (ByteVec, ByteVec)| Op::PutLocalRecord {
        key: Vec::from(key).into(),
        value: Vec::from(value).into(),
    };
    disk.commit(frames.into_iter().map(put).collect::<Batch>()).await?;
    if disk.database().is_in_memory() {
        // The file stays until the frames are committed.
        return Ok(());
    }
    world.write_state_file(StateFile::Frames, None).map_err(BootstrapError::StateFile)
}
