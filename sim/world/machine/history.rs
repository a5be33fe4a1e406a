//! The faults of a node's history, and what the simulator has seen of it.

use std::sync::Arc;
use std::time::Duration;

use host::env::disk::RESERVE_BYTES;

use super::Machine;
use crate::oracle::Look;

impl Machine {
    /// Returns the latest look at the history of the running node.
    pub(crate) fn history_look(&self) -> Option<Arc<Look>> {
        self.0.onlooker.look()
    }

    /// Notes that a fault gives the node a reason to make the history's file anew.
    pub(crate) fn harm_history(&self) {
        self.0.onlooker.harm();
    }

    /// Leaves more room on the disk than the log's reserve, and less than the history needs.
    pub(crate) fn fill_disk_for_history(&self) {
        self.0.disk.set_capacity(Some(self.0.disk.used() + RESERVE_BYTES * 3 / 2));
    }

    /// Flips bits in the history's file, in data that is at least `older` old.
    pub(crate) fn rot_history(&self, bits: u32, older: Duration) {
        let turned = self.0.disk.history().rot(bits, older);
        self.0.record.note(&self.0.name, &format!("{turned} bits of the history have rotted"));
    }

    /// Kills the node, and deletes the history's file.
    pub(crate) fn delete_history(&self) {
        self.kill();
        let disk = self.0.disk.history();
        disk.remove(disk.database_name());
        disk.sync_folder();
        disk.enqueue();
        self.0.onlooker.lose_file();
    }

    /// Makes the fsyncs of all files take `factor` times as long.
    pub(crate) fn slow_disk(&self, factor: u32) {
        self.0.disk.slow_by(factor);
        self.0.disk.history().slow_by(factor);
    }
}
