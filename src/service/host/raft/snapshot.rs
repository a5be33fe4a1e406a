//! Stores each snapshot of the replicated state on disk as a sequence of chunks.
//!
//! A new snapshot is written alongside the old snapshot, under a new generation number. After the
//! last chunk has been written, one atomic write makes the new snapshot current and deletes the
//! snapshots that are no longer in use. If the node crashes while writing a snapshot, the leftover
//! chunks are deleted at the next boot.

use std::sync::Arc;

use crate::env::disk::Disk;
use crate::storage::StorageError;

use super::machine::StoredChunks;
use super::transfer::Pin;

/// A snapshot that is stored on a disk. The snapshot is usually on this node's own disk. To install
/// a snapshot from another node's disk, this node first copies the snapshot to its own disk.
#[derive(Clone)]
pub struct StoredSnapshot {
    /// The disk on which the snapshot is stored.
    pub disk: Arc<dyn Disk>,
    /// Generation number of the snapshot.
    pub generation: u64,
    /// Number of chunks in the snapshot.
    pub chunks: u32,
    /// Total size of the snapshot's chunks in bytes.
    pub bytes: u64,
    /// Prevents the snapshot's chunks from being deleted while this value exists.
    pub(crate) pin: Option<Arc<Pin>>,
}

impl StoredSnapshot {
    /// Reads the snapshot's chunks one by one, in order.
    pub fn read(&self) -> StoredChunks {
        let Self { disk, generation, chunks, pin, .. } = self.clone();
        Box::new((0..chunks).map(move |chunk| {
            let _kept = &pin;
            let found = disk.database().snapshot_chunk(generation, chunk)?;
            found.ok_or_else(|| StorageError::Unreadable {
                table: "snapshot",
                key: format!("{generation}/{chunk}"),
                text: "missing".to_string(),
            })
        }))
    }

    /// Whether the snapshot is stored on `disk`.
    pub(crate) fn is_on(&self, disk: &dyn Disk) -> bool {
        core::ptr::eq(self.disk.database(), disk.database())
    }
}
