//! The faults that start a node on a copy of its disk.

use super::Machine;
use crate::disk::Image;
use crate::node_world::StateFiles;
use crate::oracle::{Fact, RaftStep};
use crate::runtime::locked;

/// A copy of all that lies in a node's data folder.
#[derive(Debug)]
pub(super) struct DataFolder {
    storage: Image,
    state_files: StateFiles,
    /// Whether the node was a member of the cluster under test when the copy was made.
    is_of_member: bool,
}

impl Machine {
    /// Simulates replacing the machine: cuts the power, and copies the old disk's content to a new
    /// disk.
    pub(crate) fn replace(&self) {
        self.power_cut();
        self.0.record.note(&self.0.name, "another machine, with a copy of the disk");
        let image = self.0.disk.image();
        self.0.disk.wipe();
        self.0.disk.restore_copies(&image);
        let mut boot = locked(&self.0.boot);
        (boot.rotten_read, boot.on_copy) = (None, true);
    }

    /// Stops the node. Returns false, and leaves it alone, if it was started again meanwhile.
    async fn stop_for_copy(&self) -> bool {
        let boot = self.boot_number();
        self.stop().await;
        let is_same_boot = self.boot_number() == boot;
        if is_same_boot {
            self.kill();
        }
        is_same_boot
    }

    fn copy_folder(&self) {
        let folder = DataFolder {
            storage: self.0.disk.image(),
            state_files: self.0.outside.copy_state_files(),
            is_of_member: !self.is_outside(),
        };
        locked(&self.0.boot).backup = Some(folder);
        self.report_disk(RaftStep::DiskCopied);
    }

    fn report_disk(&self, step: RaftStep) {
        self.0.record.observe(Fact::Raft { node: self.0.name.clone(), step });
    }

    /// Takes a snapshot of the disk, as a hypervisor does. The node does not notice.
    pub(crate) fn take_snapshot(&self) {
        self.copy_folder();
        self.0.record.note(&self.0.name, "a snapshot of its disk is taken");
    }

    /// Cuts the power, and boots from the snapshot. Unlike a copy, its files are the same files.
    pub(crate) fn set_back(&self) {
        let Some(snapshot) = locked(&self.0.boot).backup.take() else { return };
        self.power_cut();
        self.0.disk.restore(&snapshot.storage);
        self.0.outside.restore_state_files(snapshot.state_files);
        self.report_disk(RaftStep::DiskSetBack);
        self.disk_lost("the disk is set back", false);
        locked(&self.0.boot).is_set_back = true;
        self.start();
    }

    /// Stops the node, copies its data folder, and starts the node again.
    pub(crate) async fn back_up(&self) {
        if !self.stop_for_copy().await {
            return;
        }
        self.copy_folder();
        self.0.record.note(&self.0.name, "its data folder is copied");
        self.start();
    }

    /// Stops the node, restores its data folder from the earlier copy, and starts the node again.
    /// The node loses all data written since the copy was made.
    ///
    /// * `may_restore`: asked when the node has stopped. If it says no, the folder stays as it is.
    pub(crate) async fn restore_backup(&self, may_restore: impl Fn() -> bool) {
        if locked(&self.0.boot).backup.is_none() || !self.stop_for_copy().await {
            return;
        }
        let backup = locked(&self.0.boot).backup.take();
        if let Some(backup) = backup.filter(|_| may_restore()) {
            self.0.disk.restore_copies(&backup.storage);
            self.0.outside.restore_state_files(backup.state_files);
            self.report_disk(RaftStep::DiskSetBack);
            self.disk_lost("the data folder is the copy", false);
            locked(&self.0.boot).on_copy = true;
            if backup.is_of_member && self.is_alone() {
                self.expect_removal_again();
            }
        }
        self.start();
    }
}
