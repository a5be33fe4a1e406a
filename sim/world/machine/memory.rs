//! A machine whose node has `schema` in RAM: it writes nothing to its disk.

use std::sync::Arc;

use host::storage::StorageError;

use super::Machine;
use crate::node_world::{Store, WriteObserver};
use crate::oracle::{Fact, RaftStep};

impl Machine {
    /// Returns whether the node has `schema` in RAM.
    pub(crate) fn is_in_ram(&self) -> bool {
        u32::from(self.0.place) >= self.0.scenario.nodes.on_disk()
    }

    /// Opens the node's database, on its disk or in memory.
    pub(super) async fn open_store(
        &self,
        observer: Arc<dyn WriteObserver>,
    ) -> Result<Store, StorageError> {
        let disk = self.0.disk.clone();
        if self.is_in_ram() {
            Store::in_memory(disk, Some(observer)).await
        } else {
            Store::open(disk, Some(observer)).await
        }
    }

    /// Tells the checkers what a node in RAM loses with its process.
    pub(super) fn lose_memory(&self) {
        if !self.is_in_ram() {
            return;
        }
        let (node, record) = (&self.0.name, &self.0.record);
        record.observe(Fact::Raft { node: node.clone(), step: RaftStep::Wiped });
        record.logs(|all| all.lose(node));
        self.report_frames_lost();
        self.0.onlooker.lose_file();
    }
}
