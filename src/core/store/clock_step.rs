//! Keeps durations intact when the leader's wall clock steps forward, as it does when NTP sets a
//! machine without a battery clock.
//!
//! Deadlines are wall times, so that they also pass while no node runs. One that was given as a
//! duration has a [`Lifetime`] in the log's ticks, from which it is computed anew after a step.

use std::sync::Arc;

use clock::{Duration, WallTime};
use minicbor::{Decode, Encode};

use crate::apply::ApplyResult;
use crate::model::{Device, QueueItem};
use crate::{MqttMessage, Reply, State};

/// How far the log's ticks may be off, for example after an election.
const TICKS_ERROR_MAX: Duration = Duration::from_secs(30);

/// A step forward of the leader's wall clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ClockStep {
    /// What the clock would show without the step. The log entry is stamped with this time.
    #[n(0)]
    pub from: WallTime,
    /// What it shows.
    #[n(1)]
    pub to: WallTime,
    /// The ticks that the leader has added to the log since its start. What is older has really
    /// aged while the machine was off.
    #[n(2)]
    pub led_micros: u64,
}

impl ClockStep {
    /// Returns whether the clock has shown this time between the start and the step.
    pub(crate) fn has_shown(&self, at: WallTime) -> bool {
        at <= self.from && self.from.since(at) < Duration::from_micros(self.led_micros)
    }
}

/// For how long a message or a downlink is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Lifetime {
    #[n(0)]
    micros: u64,
    /// In the log's ticks.
    #[n(1)]
    began: u64,
}

impl Lifetime {
    /// A lifetime that begins when its command is applied.
    pub fn from_secs(secs: u32) -> Self {
        Self { micros: u64::from(secs) * 1_000_000, began: 0 }
    }

    /// Returns when it ends if it begins `now`.
    pub fn end(self, now: WallTime) -> WallTime {
        now.saturating_add(Duration::from_micros(self.micros))
    }
}

/// The fields `expires_at` and `lifetime` of a message or a downlink.
type Expiry = (Option<WallTime>, Option<Lifetime>);

impl State {
    /// Returns the expiry of a downlink that is queued now.
    pub(crate) fn begin_expiry(&self, (expires_at, lifetime): Expiry) -> Expiry {
        let lifetime = lifetime.map(|one| Lifetime { began: self.core.ticks, ..one });
        (lifetime.map(|one| one.end(self.time())).or(expires_at), lifetime)
    }

    /// Returns a message as it is stored now. The nodes' own clocks judge its `expires_at`.
    pub(crate) fn message_to_store(&self, message: &MqttMessage) -> MqttMessage {
        let (_, lifetime) = self.begin_expiry((None, message.lifetime));
        MqttMessage { lifetime, ..message.clone() }
    }

    pub(crate) fn set_time_forward(&mut self, step: ClockStep) -> ApplyResult {
        let by = step.to.since(self.core.now);
        self.core.now = self.core.now.max(step.to);
        self.core.clock_step = Some((step, self.core.ticks));
        self.recompute_expiries(step.from, step.led_micros);
        self.postpone_fuota(&step, by);
        Ok(Reply::Done)
    }

    /// Moves deadlines back if the clock now shows what it would without its latest step. Any other
    /// earlier time may be that of a machine that has booted in the past.
    pub(crate) fn undo_clock_step(&mut self, old_time: WallTime) {
        let Some((step, ticks)) = self.core.clock_step.take() else { return };
        let (now, passed) = (self.core.now, self.core.ticks.saturating_sub(ticks));
        let unstepped = step.from.saturating_add(Duration::from_micros(passed));
        if now.since(unstepped).max(unstepped.since(now)) <= TICKS_ERROR_MAX {
            self.recompute_expiries(old_time, step.led_micros.saturating_add(passed));
        }
    }

    /// Computes anew the deadlines after `old_time` whose lifetime began within `age_micros`.
    fn recompute_expiries(&mut self, old_time: WallTime, age_micros: u64) {
        let (now, ticks) = (self.core.now, self.core.ticks);
        let anew = |(expires_at, lifetime): Expiry| -> Option<Expiry> {
            let Lifetime { micros, began } = lifetime?;
            let age = ticks.saturating_sub(began);
            let left = Duration::from_micros(micros.saturating_sub(age));
            (expires_at? > old_time && age < age_micros)
                .then(|| (Some(now.saturating_add(left)), lifetime))
        };
        // A clone shares its memory with the map.
        for (number, old) in &self.messages.clone() {
            if let Some(new) = anew((old.message.expires_at, old.message.lifetime))
                && let Some(one) = self.messages.get_mut(number).map(Arc::make_mut)
            {
                (one.message.expires_at, one.message.lifetime) = new;
            }
        }
        for (topic, old) in &self.retained.clone() {
            if let Some(new) = anew((old.message.expires_at, old.message.lifetime))
                && let Some(one) = self.retained.get_mut(topic).map(Arc::make_mut)
            {
                (one.message.expires_at, one.message.lifetime) = new;
            }
        }
        for (key, old) in &self.multicast_items.clone() {
            if let Some(new) = anew((old.expires_at, old.lifetime))
                && let Some(item) = self.multicast_items.get_mut(key)
            {
                (item.expires_at, item.lifetime) = new;
            }
        }
        let has_lifetime = |item: &QueueItem| item.lifetime.is_some();
        let devices = self.devices.values().filter(|one| one.queue.iter().any(has_lifetime));
        for dev_eui in devices.map(|one| one.dev_eui).collect::<Vec<_>>() {
            self.change_device(dev_eui, |device| {
                for item in &mut device.queue {
                    let old = (item.expires_at, item.lifetime);
                    (item.expires_at, item.lifetime) = anew(old).unwrap_or(old);
                }
            });
        }
    }

    /// Returns when the device's last frame came, corrected for the latest step of the clock.
    pub fn last_seen_at(&self, device: &Device) -> Option<WallTime> {
        let stored = device.last_seen_at?;
        let Some((step, ticks)) = self.core.clock_step else { return Some(stored) };
        // A clock in 1970 does not replace a later time, so an uplink's ticks say more.
        let uplink = device.sessions.current().and_then(|one| ticks.checked_sub(one.uplink.ticks?));
        // A clock that boots at a saved time shows some times twice. Only a join lacks ticks.
        let has_joined_since = device.sessions.pending().is_some()
            && device.sessions.current().is_none_or(|one| one.uplink.at < Some(stored));
        let needs_wall = uplink.is_none() || has_joined_since;
        let uplink = uplink.filter(|age| *age < step.led_micros);
        let by_ticks = uplink.map(|age| {
            WallTime::from_unix_micros(step.to.unix_micros().saturating_sub_unsigned(age))
        });
        let by_wall = (needs_wall && step.has_shown(stored))
            .then(|| stored.saturating_add(step.to.since(step.from)));
        Some(stored).max(by_ticks).max(by_wall)
    }
}
