//! Gives a second check to the uplinks that reached this node before their session did.

use clock::{Now, WallTime};
use store::{Change, Entry};

use crate::machine::{Node, state_view};

/// Allows for a follower's clock that is behind the leader's.
const CLOCK_ERROR_US: i64 = 1_000_000;

impl Node {
    pub(crate) fn sessions_applied(&mut self, now: Now, entry: &Entry, changes: &[Change]) {
        let changed = changes.iter().filter_map(|change| {
            let Change::Device(dev_eui) = change else { return None };
            self.state.device(*dev_eui)
        });
        let sessions = changed.flat_map(|one| one.session.iter().chain(&one.pending_session));
        let error_us = if self.leader == Some(self.node) { 0 } else { CLOCK_ERROR_US };
        let devices = state_view(now, &self.state, &self.vault, &self.gateways, &self.peers);
        let since = WallTime::from_unix_micros(entry.wall.unix_micros().saturating_sub(error_us));
        self.mac.handle_new_sessions(now, &devices, sessions.map(|one| one.dev_addr), since);
    }
}
