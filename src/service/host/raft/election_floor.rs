//! Prevents a node from becoming leader while its Raft log might be missing entries that it once
//! acknowledged.
//!
//! A node can lose acknowledged log entries by booting from an old copy of its data folder. An
//! outdated Raft log might even list this node as the only voter. The node therefore starts no
//! election until its log has caught up to a required minimum position,
//! [`Settings::floor`](super::Settings::floor).

use super::consensus::Inner;
use crate::storage::log_state::log_state_of;

impl Inner {
    /// Returns whether this node's Raft log is complete enough for the node to become leader.
    pub(super) fn may_lead(&self) -> bool {
        let floor = self.settings.floor;
        floor.is_none()
            || log_state_of(self.disk.database()).is_ok_and(|log_state| log_state.last >= floor)
    }

    /// Enables elections in openraft as soon as this node is allowed to become leader.
    ///
    /// * `elects`: whether openraft is already allowed to start elections.
    pub(super) fn allow_election(&self, elects: &mut bool) {
        if !*elects && self.may_lead() {
            if let Some(raft) = self.raft() {
                raft.runtime_config().elect(true);
            }
            *elects = true;
        }
    }
}
