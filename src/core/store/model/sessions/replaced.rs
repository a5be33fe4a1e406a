//! Keeps unused sessions that a later join-request has replaced, until an uplink shows which one
//! the device has.
//!
//! Up to LoRaWAN 1.0.3 a DevNonce is random, so nothing tells an old join-request from a new one. A
//! gateway with a backlog, a node that was paused, or a replay can deliver an old request after the
//! one whose answer the device has taken. If that ended the device's session, the server could read
//! none of its uplinks, and the device would have no reason to join again. The same holds for a
//! rejoin-request of type 1, because a device that misses the answer goes on in its session.

use mac::{DeviceSession, SessionEpoch};

use super::{GapHorizon, Sessions};

/// So many old join-requests can follow the real one before its first uplink.
const REPLACED_MAX: usize = 7;

impl Sessions {
    /// Returns the unused sessions that a later join has replaced, oldest first.
    pub fn replaced(&self) -> &[DeviceSession] {
        self.replaced.as_deref().unwrap_or_default()
    }

    /// Returns whether the next join ends a session that the device has not used.
    pub(crate) fn has_most_unused(&self) -> bool {
        self.pending.is_some() && self.replaced().len() >= REPLACED_MAX
    }

    /// Keeps a session that was pending. Beyond the limit, the oldest one ends.
    pub(super) fn keep_replaced(&mut self, session: DeviceSession, horizon: Option<GapHorizon>) {
        let all = self.replaced.get_or_insert_default();
        all.push(session);
        all.sort_by_key(|one| one.epoch);
        if all.len() > REPLACED_MAX {
            let second = all[1].epoch;
            self.end_replaced(|epoch| epoch < second, horizon);
        }
    }

    pub(crate) fn end_replaced(
        &mut self,
        ends: impl Fn(SessionEpoch) -> bool,
        horizon: Option<GapHorizon>,
    ) {
        self.remove_replaced(ends).into_iter().for_each(|one| self.end(one, horizon));
    }

    pub(super) fn remove_replaced(
        &mut self,
        is_meant: impl Fn(SessionEpoch) -> bool,
    ) -> Vec<DeviceSession> {
        let Some(all) = &mut self.replaced else { return Vec::new() };
        let removed = all.extract_if(.., |one| is_meant(one.epoch)).collect();
        self.replaced.take_if(|all| all.is_empty());
        removed
    }
}
