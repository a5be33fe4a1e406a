//! All sessions of one device, and their order.
//!
//! A join-accept may be lost, so the server knows which session a device has only from its next
//! uplink. Until then it keeps all that the device may have. They are partly ordered: one
//! *precedes* another if the node that began the other knew of it. An uplink makes its session the
//! current one, which gets the downlinks, and ends those that precede it.

mod ended;
mod local;
mod replaced;
mod stored;

use mac::transition::{forget_gateways, install};
use mac::{DeviceSession, SessionEpoch};

pub use self::ended::EndedSession;
pub use self::local::LocalJoin;
use self::local::LocalJoins;
use super::GapHorizon;

/// The sessions in which a device may send, and those whose late uplinks are still accepted.
///
/// A `horizon` of `None` stands for a feature level at which no ended session is remembered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sessions {
    current: Option<DeviceSession>,
    /// Of the last join that the log has answered, until its first uplink. Few devices have one.
    pending: Option<Box<DeviceSession>>,
    /// Those that were pending when another join-request came, oldest first.
    replaced: Option<Vec<DeviceSession>>,
    local: Option<Box<LocalJoins>>,
    /// In the order of their ends.
    ended: Option<Vec<EndedSession>>,
    last_epoch: SessionEpoch,
}

impl Sessions {
    /// No sessions. The first one will have the epoch after `last_epoch`.
    pub fn after(last_epoch: SessionEpoch) -> Self {
        Self { last_epoch, ..Self::default() }
    }

    /// Returns the session that gets downlinks: the one last heard, or that an operator has given.
    pub const fn current(&self) -> Option<&DeviceSession> {
        self.current.as_ref()
    }

    pub(crate) const fn current_mut(&mut self) -> Option<&mut DeviceSession> {
        self.current.as_mut()
    }

    /// Returns the session of the last join that the log has answered, if it has had no uplink.
    pub fn pending(&self) -> Option<&DeviceSession> {
        self.pending.as_deref()
    }

    /// Returns the session of the latest join-accept, also a local one, if it has had no uplink.
    pub fn unused(&self) -> Option<&DeviceSession> {
        let known = self.pending().or(self.current());
        let is_newer =
            |one: &&DeviceSession| known.is_none_or(|known| self.precedes(known.epoch, one.epoch));
        self.candidates().iter().rfind(is_newer).or(self.pending())
    }

    /// Returns the sessions in which a node can hold frame counters.
    pub fn current_and_pending(&self) -> impl Iterator<Item = &DeviceSession> + Clone {
        self.current.iter().chain(self.pending())
    }

    pub(crate) fn current_and_pending_mut(&mut self) -> impl Iterator<Item = &mut DeviceSession> {
        self.current.iter_mut().chain(self.pending.as_deref_mut())
    }

    /// Returns all sessions in which the device may send, the current one first.
    pub fn iter(&self) -> impl Iterator<Item = &DeviceSession> + Clone {
        self.current_and_pending().chain(self.replaced()).chain(self.candidates())
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut DeviceSession> {
        let replaced = self.replaced.iter_mut().flatten();
        let candidates = self.local.iter_mut().flat_map(|local| &mut local.candidates);
        self.current.iter_mut().chain(self.pending.as_deref_mut()).chain(replaced).chain(candidates)
    }

    /// Returns whether the device has no session in which it may send.
    pub fn is_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    /// Finds a session that has not ended.
    pub fn get(&self, epoch: SessionEpoch) -> Option<&DeviceSession> {
        self.iter().find(|one| one.epoch == epoch)
    }

    pub(crate) fn get_mut(&mut self, epoch: SessionEpoch) -> Option<&mut DeviceSession> {
        self.iter_mut().find(|one| one.epoch == epoch)
    }

    /// Returns whether an uplink in this session would make it the current one.
    pub(crate) fn awaits_uplink(&self, epoch: SessionEpoch) -> bool {
        self.current().is_none_or(|one| one.epoch != epoch) && self.get(epoch).is_some()
    }

    /// Returns the highest epoch that the log has given to the device.
    pub const fn last_epoch(&self) -> SessionEpoch {
        self.last_epoch
    }

    pub(crate) const fn next_epoch(&self) -> SessionEpoch {
        SessionEpoch(self.last_epoch.0.saturating_add(1))
    }

    /// Uses up the next epoch.
    pub(crate) const fn draw_epoch(&mut self) -> SessionEpoch {
        self.last_epoch = self.next_epoch();
        self.last_epoch
    }

    /// Adds the session of a join, which has the next epoch.
    ///
    /// * `keeps_unused`: whether the device may still have the session of the join before.
    pub(crate) fn join(
        &mut self,
        session: DeviceSession,
        keeps_unused: bool,
        horizon: Option<GapHorizon>,
    ) {
        self.last_epoch = session.epoch;
        self.current.iter_mut().for_each(forget_gateways);
        match self.pending.replace(Box::new(session)) {
            Some(unused) if keeps_unused => self.keep_replaced(*unused, horizon),
            Some(unused) => self.end(*unused, horizon),
            None => {}
        }
    }

    /// Makes the session of an accepted uplink the current one, and ends those that precede it.
    /// The pending session stays, because the uplink may be older than its join-request.
    pub(crate) fn hear(&mut self, epoch: SessionEpoch, horizon: Option<GapHorizon>) {
        let heard = self.pending.take_if(|one| one.epoch == epoch).map(|one| *one);
        let heard = heard.or_else(|| self.remove_replaced(|other| other == epoch).pop());
        let Some(heard) = heard.or_else(|| self.take_candidate(epoch)) else { return };
        if let Some(old) = self.current.replace(heard) {
            if (old.epoch.is_local() || epoch.is_local()) && !self.precedes(old.epoch, epoch) {
                self.keep_candidate(old, horizon);
            } else {
                self.end_current(old, horizon);
            }
        }
        let all = self.iter().map(|one| one.epoch);
        let earlier: Vec<_> = all.filter(|other| self.precedes(*other, epoch)).collect();
        self.end_replaced(|other| earlier.contains(&other), horizon);
        self.end_candidates(|other| earlier.contains(&other), horizon);
    }

    /// Ends all sessions, and makes the one that an operator gives the current one.
    pub(crate) fn activate(
        &mut self,
        given: DeviceSession,
        horizon: Option<GapHorizon>,
    ) -> &mut DeviceSession {
        let session = install(given, self.draw_epoch(), self.current_and_pending());
        self.end_all(horizon);
        self.current.insert(session)
    }

    /// Ends all sessions, and forgets their keys.
    pub(crate) fn deactivate(&mut self, horizon: Option<GapHorizon>) {
        self.end_all(horizon);
        self.forget_keys(|_| true);
    }

    fn end_all(&mut self, horizon: Option<GapHorizon>) {
        self.end_replaced(|_| true, horizon);
        self.end_candidates(|_| true, horizon);
        if horizon.is_none_or(|horizon| !horizon.keeps_backlogs) {
            self.forget_keys(|_| true);
        }
        let all = [self.current.take(), self.pending.take().map(|one| *one)];
        all.into_iter().flatten().for_each(|one| self.end(one, horizon));
    }

    /// Drops all sessions but the current one, without a trace.
    pub(crate) fn drop_unused(&mut self) {
        (self.pending, self.replaced) = (None, None);
        self.end_candidates(|_| true, None);
    }

    /// Takes a session of another cluster as the current one.
    pub(crate) fn merge_current(&mut self, session: DeviceSession, horizon: GapHorizon) {
        if let Some(old) = self.current.replace(session) {
            self.end_merged(&old, horizon);
        }
    }

    /// Takes a session of another cluster as the pending one, or only ends the pending one.
    pub(crate) fn merge_pending(&mut self, session: Option<DeviceSession>, horizon: GapHorizon) {
        if let Some(old) = core::mem::replace(&mut self.pending, session.map(Box::new)) {
            self.end_merged(&old, horizon);
        }
    }

    /// The other cluster may have had more of its uplinks, so its keys are not kept.
    fn end_merged(&mut self, session: &DeviceSession, horizon: GapHorizon) {
        self.remember(EndedSession::of(session, horizon), horizon);
    }
}
