//! Chooses the ping slot of a class B downlink, and finds it on a gateway's counter.
//!
//! Nothing is reserved until a second before the slot. An uplink that comes sooner takes the item
//! along, and leaves the slot to others.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, GpsTime, Instant, Now};
use lorawan::{CounterSample, DevAddr, GatewayEui, PingSlot, next_ping_slot};
use planted_bugs::Bug;

use crate::Reception;
use crate::clock_reading::agree;
use crate::machine::answer::downlink::{Window, has_dwell_time};
use crate::machine::late::late_copies::LATE_MAX;
use crate::machine::views::SessionView;
use crate::transition::class_b_c_airtime;

/// A nearer slot leaves too little time for the commit and the way to the gateway.
const LEAD_MIN: Duration = Duration::from_millis(700);

const BEACON_PERIOD_MS: u128 = 128_000;

/// The part of a beacon period in which a forwarder sends other frames (Lora-net/sx1302_hal,
/// jitqueue.c). It leaves out the first two slots.
const FREE_MS: core::ops::Range<u128> = 2_170..124_950;

/// The rest of a beacon period, for which a forwarder holds back a frame that has no time.
pub(super) const BEACON_PAUSE: Duration = Duration::from_millis(5_220);

/// A ping slot with its time on this node's clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimedSlot {
    pub(crate) slot: PingSlot,
    pub(crate) opens_at: Instant,
}

/// Returns whether a frame keeps clear of the beacon and its guard.
pub(crate) fn avoids_beacon(at: GpsTime, airtime: Duration) -> bool {
    let start_ms = at.since_epoch().as_millis() % BEACON_PERIOD_MS;
    FREE_MS.contains(&start_ms) && FREE_MS.contains(&(start_ms + airtime.as_millis()))
}

/// The next slot of an address in which a frame can still be sent.
pub(super) fn next_slot(
    now: Now,
    dev_addr: DevAddr,
    periodicity: u8,
    airtime: Duration,
) -> TimedSlot {
    let mut slot =
        next_ping_slot(dev_addr, periodicity, now.wall.saturating_add(LEAD_MIN).to_gps());
    while !avoids_beacon(slot.at, airtime) {
        slot = next_ping_slot(dev_addr, periodicity, slot.at);
    }
    if planted_bugs::planted(Bug::PingSlotFromUtc) {
        const LEAP_US: u64 = 18_000_000;
        let utc = now.wall.saturating_add(LEAD_MIN).to_gps().as_micros().saturating_sub(LEAP_US);
        slot = next_ping_slot(dev_addr, periodicity, GpsTime::from_micros(utc));
        slot.at = GpsTime::from_micros(slot.at.as_micros() + LEAP_US);
    }
    let left = slot.at.since_epoch().saturating_sub(now.wall.to_gps().since_epoch());
    TimedSlot { slot, opens_at: now.instant + left }
}

/// The next ping slot of a device for a payload of `len` bytes.
pub(super) fn device_slot(
    now: Now,
    view: &SessionView<'_>,
    len: usize,
) -> Option<(Window, TimedSlot)> {
    let SessionView { session, profile, .. } = *view;
    let (region, state) = (profile.region_table().ok()?, session.class_b()?);
    let periodicity = state.periodicity.unwrap_or(profile.class_b()?.periodicity);
    let next =
        next_slot(now, session.dev_addr, periodicity, class_b_c_airtime(session, profile, len));
    let frequency_hz = match state.frequency_hz {
        0 => region.ping_slot_frequency(session.dev_addr, next.slot.beacon_time),
        accepted => accepted,
    };
    let (at, is_limited) =
        ((frequency_hz, state.dr_in(region)), has_dwell_time(region, session, profile));
    Some((Window::new(region, 0, Duration::ZERO, at, is_limited)?, next))
}

/// What the uplinks since this node's start have told about the GPS time of their gateways.
#[derive(Debug, Default)]
pub(crate) struct GpsReferences {
    /// The counter and the GPS time of each gateway, at its last uplink that had both.
    latest: BTreeMap<GatewayEui, (CounterSample, GpsTime)>,
    heard: BTreeSet<GatewayEui>,
    /// Whether the wall clocks of the members differ.
    pub(crate) clocks_differ: bool,
}

impl GpsReferences {
    pub(crate) fn note(&mut self, at: Instant, reception: &Reception) {
        self.heard.insert(reception.gateway);
        let tmst = reception.known_tmst().filter(|_| reception.is_direct());
        let Some((tmst, gps)) = tmst.zip(reception.gps_micros) else { return };
        let gps = GpsTime::from_micros(gps);
        let known = self.latest.get(&reception.gateway);
        let behind = known.and_then(|(_, then)| then.since_epoch().checked_sub(gps.since_epoch()));
        // A late or replayed copy of an earlier uplink would put the gateway's times off by its
        // delay. A GPS time that has really gone back shows in that no later one comes.
        let is_stale = known.is_some_and(|(sample, _)| at.since(sample.at) > LATE_MAX);
        if behind.is_none_or(|behind| behind > LATE_MAX && is_stale) {
            self.latest.insert(reception.gateway, (CounterSample { tmst, at }, gps));
        }
    }

    /// Returns the time by which the gateway sends its beacons. This node's clock may be wrong.
    pub(crate) fn time_of(&self, gateway: GatewayEui, now: Instant) -> Option<GpsTime> {
        let (sample, then) = self.latest.get(&gateway)?;
        let elapsed_us = u64::try_from(now.since(sample.at).as_micros()).ok()?;
        Some(GpsTime::from_micros(then.as_micros().saturating_add(elapsed_us)))
    }

    /// Returns the number of gateways from which this node has had a frame.
    pub(crate) fn heard_count(&self) -> usize {
        self.heard.len()
    }

    pub(crate) fn retain(&mut self, is_kept: impl Fn(GatewayEui) -> bool) {
        self.heard.retain(|gateway| is_kept(*gateway));
        self.latest.retain(|gateway, _| self.heard.contains(gateway));
    }

    pub(crate) fn knows(&self, gateway: GatewayEui) -> bool {
        self.latest.contains_key(&gateway)
    }

    /// Returns whether a gateway can be sending beacons. One that was not heard yet can.
    pub(crate) fn may_send_beacons(&self, gateway: GatewayEui) -> bool {
        self.knows(gateway) || !self.heard.contains(&gateway)
    }

    /// Returns whether this node's wall clock may be wrong about when a gateway sends its beacon.
    pub(crate) fn doubts_clock(&self, gateway: GatewayEui, now: Now) -> bool {
        let time = self.time_of(gateway, now.instant);
        self.clocks_differ && !time.is_some_and(|time| agree(time.to_wall(), now.wall))
    }

    pub(crate) fn counter_at(&self, gateway: GatewayEui, time: GpsTime) -> Option<CounterSample> {
        let (sample, then) = self.latest.get(&gateway)?;
        let elapsed_us = time.as_micros().saturating_sub(then.as_micros());
        let tmst = sample.tmst.wrapping_add(u32::try_from(elapsed_us % (1 << 32)).ok()?);
        Some(CounterSample { tmst, at: sample.at + Duration::from_micros(elapsed_us) })
    }
}
