//! Copies a running node's state, so that a backup can be written while the node keeps running.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use store::{BackupSchedule, Id, State};
use zeroize::Zeroizing;

use crate::env::disk::Disk;
use crate::event_loop::handle::Handle;

/// A copy of a node's state at one position in the Raft log, taken for a backup.
pub struct BackupSource {
    /// A clone of the replicated state. Cloning the state is cheap.
    pub state: State,
    /// The node's storage. The event log is read from this storage when the backup is written.
    pub disk: Arc<dyn Disk>,
    /// The key that encrypts the device keys in the state.
    pub data_key: Zeroizing<[u8; 32]>,
    /// Whether this node could reach a quorum when it took this snapshot of the replicated state. A
    /// snapshot taken without a quorum might lack entries that other nodes have committed.
    pub has_quorum: bool,
}

impl Handle {
    /// Returns the ID of the cluster and its schedule of backups, with the key that opens the
    /// schedule's passphrase. Returns `None` if the node has stopped or has no cluster yet.
    pub async fn backup_schedule(
        &self,
    ) -> Option<(Id, Option<BackupSchedule>, Zeroizing<[u8; 32]>)> {
        let read = |state: &State| Some((state.cluster()?.id, state.backup_schedule().cloned()));
        let (cluster, schedule) = self.context.with_state(read).await??;
        Some((cluster, schedule, self.context.data_key.clone()))
    }

    /// Copies the node's replicated state for a backup. If this node can reach a quorum, the copy
    /// includes all log entries that were committed before the call.
    ///
    /// * Returns `None` if the node has stopped or does not know its cluster yet.
    pub fn backup_source(&self) -> BoxFuture<'_, Option<BackupSource>> {
        Box::pin(async move {
            let is_alone = self.consensus.is_alone();
            let has_quorum = is_alone || self.context.read_barrier(&self.peers).await;
            let state = self.context.with_state(State::clone).await?;
            state.cluster()?;
            let (disk, data_key) = (self.context.disk.clone(), self.context.data_key.clone());
            Some(BackupSource { state, disk, data_key, has_quorum })
        })
    }
}
