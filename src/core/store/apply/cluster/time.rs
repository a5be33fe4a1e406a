//! Rewinds the cluster's wall-clock time when a leader with a fast clock has pushed it into the
//! future.
//!
//! The cluster's wall-clock time is the highest timestamp that any leader has written to the Raft
//! log. Normally, the cluster's time never moves backwards. Suppose that one leader writes a
//! timestamp ten years in the future. The cluster's clock jumps ten years ahead. It then stands
//! still for ten years, because every correct timestamp is lower. Resetting the cluster's clock to
//! the correct time lets it advance normally again.

use clock::WallTime;

use crate::apply::ApplyResult;
use crate::events::event_log::Clocks;
use crate::legacy::OldRule;
use crate::model::{Device, ItemState};
use crate::{Reply, State};

impl State {
    /// Returns the cluster's current wall-clock time and monotonic time. Both values are derived
    /// from the Raft log, so all nodes agree on them.
    pub(crate) fn clocks(&self) -> Clocks {
        let has_ticks = !self.is_under(OldRule::EventsAgeByWallClock);
        Clocks { wall: self.core.now, ticks: has_ticks.then_some(self.core.ticks) }
    }

    pub(crate) fn set_time_back(&mut self, to: WallTime) -> ApplyResult {
        if to >= self.core.now {
            return Ok(Reply::Done);
        }
        let old_time = core::mem::replace(&mut self.core.now, to);
        self.undo_clock_step(old_time);
        let ahead = self.devices.values().filter(|device| device.waits_since_after(to));
        for dev_eui in ahead.map(|device| device.dev_eui).collect::<Vec<_>>() {
            self.change_device(dev_eui, |device| device.wait_since(to));
        }
        Ok(Reply::Done)
    }
}

impl Device {
    /// Updates the device's last-seen time after the device has sent a frame. A stored last-seen
    /// time that lies in the future is discarded, because it must have come from a wrong clock.
    pub(crate) fn saw(&mut self, received_at: WallTime, now: WallTime) {
        let before = self.last_seen_at.filter(|at| *at <= now);
        self.last_seen_at = before.max(Some(received_at.min(now)));
    }

    /// Returns whether any of the device's timers has a start time later than `now`. After the
    /// cluster's clock is set back, a running timer can appear to have started in the future. The
    /// timer would then fire late: the next DevStatusReq would be delayed, or a confirmed downlink
    /// would take too long to time out.
    fn waits_since_after(&self, now: WallTime) -> bool {
        let sessions = self.sessions.current_and_pending();
        let mut requested = sessions.filter_map(|session| session.status_requested_at);
        let is_late = |state: ItemState| match state {
            ItemState::AwaitsAck { since, .. } => since > now,
            ItemState::Queued | ItemState::Assigned => false,
        };
        requested.any(|at| at > now) || self.queue.iter().any(|item| is_late(item.state))
    }

    /// Clamps the start times of the device's timers to `now`, so that none lies in the future
    /// after the clock has been rewound.
    fn wait_since(&mut self, now: WallTime) {
        for session in self.sessions.current_and_pending_mut() {
            session.status_requested_at = session.status_requested_at.map(|at| at.min(now));
        }
        for item in &mut self.queue {
            if let ItemState::AwaitsAck { since, .. } = &mut item.state {
                *since = now.min(*since);
            }
        }
    }
}
