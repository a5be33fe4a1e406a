//! Follows which devices the Raft log has deleted, for the checkers that expect nothing of them.

use std::collections::BTreeMap;

use lorawan::DevEui;
use store::Command;

use crate::oracle::{Fact, deleted_by};

/// For each device, the index of the last log entry that registers or deletes it, and whether that
/// entry deletes it. The index is needed because a node that catches up writes old entries.
#[derive(Debug, Default)]
pub(super) struct DeletedDevices(BTreeMap<DevEui, (u64, bool)>);

impl DeletedDevices {
    pub(super) fn observe(&mut self, fact: &Fact) {
        let Fact::Logged { index, proposals, .. } = fact else { return };
        for proposal in proposals {
            if let Command::PutDevice(put) = &proposal.command {
                self.note(put.value.dev_eui, *index, false);
            }
            for device in deleted_by(&proposal.command) {
                self.note(device, *index, true);
            }
        }
    }

    fn note(&mut self, device: DevEui, index: u64, is_deleted: bool) {
        let known = self.0.entry(device).or_default();
        if known.0 <= index {
            *known = (index, is_deleted);
        }
    }

    /// Returns whether a device has been deleted, and has not been registered again.
    pub(super) fn contains(&self, device: DevEui) -> bool {
        self.0.get(&device).is_some_and(|(_, is_deleted)| *is_deleted)
    }
}
