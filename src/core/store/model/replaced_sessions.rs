//! Keeps unused sessions that a later join-request has replaced, until an uplink shows which one
//! the device has.
//!
//! Up to LoRaWAN 1.0.3 a DevNonce is random, so nothing tells an old join-request from a new one. A
//! gateway with a backlog, a node that was paused, or a replay can deliver an old request after the
//! one whose answer the device has taken. If that ended the device's session, the server could read
//! none of its uplinks, and the device would have no reason to join again. The same holds for a
//! rejoin-request of type 1, because a device that misses the answer goes on in its session.

use mac::{DeviceSession, SessionEpoch};

use super::{Device, EndedSession, GapHorizon};

/// So many old join-requests can follow the real one before its first uplink.
pub(crate) const REPLACED_MAX: usize = 7;

impl Device {
    /// Returns all sessions in which the device may send: the current one, the pending one, the
    /// replaced ones, and the candidates that local joins have left.
    pub fn sessions(&self) -> impl Iterator<Item = &DeviceSession> + Clone {
        let replaced = self.replaced_sessions.iter().flatten();
        self.current_and_pending().chain(replaced).chain(self.candidates())
    }

    pub(crate) fn sessions_mut(&mut self) -> impl Iterator<Item = &mut DeviceSession> {
        let replaced = self.replaced_sessions.iter_mut().flatten();
        let candidates = self.local_joins.iter_mut().flat_map(|local| &mut local.candidates);
        let pending = self.pending_session.as_deref_mut();
        self.session.iter_mut().chain(pending).chain(replaced).chain(candidates)
    }

    /// Returns the session in use, and then the pending one.
    pub fn current_and_pending(&self) -> impl Iterator<Item = &DeviceSession> + Clone {
        self.session.iter().chain(self.pending_session.as_deref())
    }

    pub(crate) fn current_and_pending_mut(&mut self) -> impl Iterator<Item = &mut DeviceSession> {
        self.session.iter_mut().chain(self.pending_session.as_deref_mut())
    }

    /// Returns whether the next join ends a session that the device has not used.
    pub(crate) fn has_most_unused_sessions(&self) -> bool {
        let replaced = self.replaced_sessions.as_ref().map_or(0, Vec::len);
        self.pending_session.is_some() && replaced >= REPLACED_MAX
    }

    /// Keeps a session that was pending. Beyond the limit, the oldest one ends.
    pub(crate) fn keep_replaced(&mut self, session: DeviceSession, horizon: Option<GapHorizon>) {
        let all = self.replaced_sessions.get_or_insert_default();
        all.push(session);
        all.sort_by_key(|one| one.epoch);
        if all.len() > REPLACED_MAX {
            let second = all[1].epoch;
            self.end_replaced(|epoch| epoch < second, horizon);
        }
    }

    /// Removes a replaced session, and returns it.
    pub(crate) fn take_replaced(&mut self, epoch: SessionEpoch) -> Option<DeviceSession> {
        self.remove_replaced(|other| other == epoch).pop()
    }

    /// Ends some of the replaced sessions. Their buffered uplinks are still accepted.
    pub(crate) fn end_replaced(
        &mut self,
        ends: impl Fn(SessionEpoch) -> bool,
        horizon: Option<GapHorizon>,
    ) {
        for session in self.remove_replaced(ends) {
            self.remember_ended(horizon.map(|now| EndedSession::of(&session, now)), horizon);
        }
    }

    fn remove_replaced(&mut self, is_meant: impl Fn(SessionEpoch) -> bool) -> Vec<DeviceSession> {
        let Some(all) = &mut self.replaced_sessions else { return Vec::new() };
        let removed = all.extract_if(.., |one| is_meant(one.epoch)).collect();
        self.replaced_sessions.take_if(|all| all.is_empty());
        removed
    }
}
