//! Sets the state time back after a leader's wall clock was ahead.
//!
//! State time follows the wall clocks of the leaders, and never goes back by itself. A single log
//! entry from a leader whose clock is years ahead would therefore stop the state time for years.

use clock::WallTime;

use super::Decision;
use crate::event_log::Clocks;
use crate::limits::CLOCKS_LEVEL;
use crate::model::{Device, ItemState};
use crate::{Reply, State};

impl State {
    /// Returns the current state time and leader ticks.
    pub(super) fn clocks(&self) -> Clocks {
        let has_ticks = self.core.feature_level >= CLOCKS_LEVEL;
        Clocks { wall: self.core.now, ticks: has_ticks.then_some(self.core.ticks) }
    }

    pub(super) fn set_time_back(&mut self, to: WallTime) -> Decision {
        if self.core.feature_level < CLOCKS_LEVEL {
            return Err(crate::levels::lacking(CLOCKS_LEVEL));
        }
        if to >= self.core.now {
            return Ok(Reply::Done);
        }
        self.core.now = to;
        let ahead = self.devices.values().filter(|device| device.waits_since_after(to));
        for dev_eui in ahead.map(|device| device.dev_eui).collect::<Vec<_>>() {
            self.change_device(dev_eui, |device| device.wait_since(to));
        }
        Ok(Reply::Done)
    }
}

impl Device {
    /// Records that the device has sent a frame. An earlier record after the current state time is
    /// ignored, because a wrong clock has written it.
    pub(super) fn saw(&mut self, received_at: WallTime, now: WallTime) {
        let before = self.last_seen_at.filter(|at| *at <= now);
        self.last_seen_at = before.max(Some(received_at.min(now)));
    }

    /// Returns whether a wait for an acknowledgement or for the next DevStatusReq began after
    /// `now`. A wait with a later start would last until the state time has reached that start.
    fn waits_since_after(&self, now: WallTime) -> bool {
        let sessions = [&self.session, &self.pending_session].into_iter().flatten();
        let mut asked = sessions.filter_map(|session| session.status_requested_at);
        let is_late = |state: ItemState| match state {
            ItemState::AwaitsAck { since, .. } => since > now,
            ItemState::Queued | ItemState::HandedOut => false,
        };
        asked.any(|at| at > now) || self.queue.iter().any(|item| is_late(item.state))
    }

    /// Changes the start of all waits that began after `now` to `now`.
    fn wait_since(&mut self, now: WallTime) {
        for session in [&mut self.session, &mut self.pending_session].into_iter().flatten() {
            session.status_requested_at = session.status_requested_at.map(|at| at.min(now));
        }
        for item in &mut self.queue {
            if let ItemState::AwaitsAck { since, .. } = &mut item.state {
                *since = now.min(*since);
            }
        }
    }
}
