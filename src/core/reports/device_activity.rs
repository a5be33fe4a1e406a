//! Tells whether a device is active or silent, and how full its battery is.

use std::collections::BTreeMap;

use clock::{Duration, WallTime};
use mac::DeviceSession;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use store::model::{Device, DeviceProfile};
use store::{Id, State};

/// A device is silent after this many of its uplink intervals. Two lost frames in a row are common.
const SILENT_INTERVALS: u32 = 3;
/// Seconds after which a device is silent if its profile has no uplink interval.
pub const SILENT_DEFAULT_S: u32 = 24 * 3_600;
/// The lowest level of a DevStatusAns, 1..=254, that is 20 percent or more.
const BATTERY_OK_MIN: u8 = 51;

/// What a device is doing. The first state in this list that fits a device is its state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum DeviceState {
    /// The server ignores all frames of the device.
    Disabled,
    /// The device has no root keys, no join server and no session, so none of its frames can be
    /// accepted.
    NoKeys,
    /// The server has never accepted a frame of the device.
    #[default]
    NeverSeen,
    /// The last frame is older than three times the `uplinkInterval` of the device profile, or
    /// older than a day if the profile has no interval.
    Silent,
    /// The device has joined and has sent no uplink since, or it has to join again.
    Joining,
    /// The device sends uplinks.
    Active,
}

/// The battery level that a device last reported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum BatteryState {
    /// The charge is 20 percent or more.
    Ok,
    /// The charge is below 20 percent.
    Low,
    /// The device runs on external power.
    External,
    /// The device has reported no status, or cannot measure its battery.
    #[default]
    Unknown,
}

/// Tells the states of many devices at one moment.
#[derive(Debug)]
pub struct Activity<'a> {
    state: &'a State,
    now: WallTime,
    /// [`silent_after_s`] of each device profile.
    limits_s: BTreeMap<Id, u32>,
}

impl<'a> Activity<'a> {
    /// Reads the uplink intervals of all device profiles.
    pub fn new(state: &'a State, now: WallTime) -> Self {
        let own = state.tenants().flat_map(|tenant| state.profiles_of(tenant.id));
        let profiles = own.chain(state.global_profiles());
        Self { state, now, limits_s: profiles.map(|one| (one.id, silent_after_s(one))).collect() }
    }

    /// Returns the state of a device.
    pub fn state(&self, device: &Device) -> DeviceState {
        state_of(self.state, device, self.now, self.limit_s(device))
    }

    /// Returns how long after its last frame a device is silent.
    pub fn limit(&self, device: &Device) -> Duration {
        Duration::from_secs(self.limit_s(device).into())
    }

    fn limit_s(&self, device: &Device) -> u32 {
        self.limits_s.get(&device.device_profile_id).copied().unwrap_or(SILENT_DEFAULT_S)
    }

    /// The age of the device's last frame; `None` if it has never sent one.
    pub fn silence(&self, device: &Device) -> Option<Duration> {
        silence(self.state, device, self.now)
    }
}

fn silence(state: &State, device: &Device, now: WallTime) -> Option<Duration> {
    // A correction into the future comes from a leader whose clock has stepped to a wrong time.
    let corrected = state.last_seen_at(device).filter(|at| *at <= now);
    corrected.or(device.last_seen_at).map(|at| now.since(at))
}

/// Returns after how many seconds without a frame a device of this profile is silent.
pub const fn silent_after_s(profile: &DeviceProfile) -> u32 {
    match profile.uplink_interval_s {
        0 => SILENT_DEFAULT_S,
        interval => interval.saturating_mul(SILENT_INTERVALS),
    }
}

/// Returns the state of a device that is silent after `limit_s` seconds.
pub fn state_of(state: &State, device: &Device, now: WallTime, limit_s: u32) -> DeviceState {
    if device.is_disabled {
        return DeviceState::Disabled;
    }
    let has_session = device.sessions.current().is_some() || device.sessions.pending().is_some();
    if device.keys.is_none() && !has_session && !state.may_join_outside(device) {
        return DeviceState::NoKeys;
    }
    let Some(seen_at) = device.last_seen_at else { return DeviceState::NeverSeen };
    if silence(state, device, now) > Some(Duration::from_secs(limit_s.into())) {
        return DeviceState::Silent;
    }
    // A device that missed its join-accept can go on in the old session, and the new one stays
    // pending.
    let goes_on = |session: &DeviceSession| {
        device.sessions.unused().is_none() || session.uplink.at >= Some(seen_at)
    };
    let is_active = device.sessions.current().is_some_and(goes_on);
    if is_active { DeviceState::Active } else { DeviceState::Joining }
}

/// Source: LoRaWAN 1.0.4 §5.5 (DevStatusAns).
pub fn battery_of(device: &Device) -> BatteryState {
    match device.status.map(|status| status.battery) {
        None | Some(255) => BatteryState::Unknown,
        Some(0) => BatteryState::External,
        Some(level) if level < BATTERY_OK_MIN => BatteryState::Low,
        Some(_) => BatteryState::Ok,
    }
}
