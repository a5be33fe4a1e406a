//! Finds out when a gateway heard a frame that it brings late.
//!
//! Many gateways have a wrong clock, and a frame that is taken for an old one gets no answer. So a
//! gateway's time proves a delay only if it was right at an earlier uplink, and has advanced with
//! the concentrator's counter since. The delay is measured on this node's monotonic clock. GPS time
//! needs no such proof, but only this node's wall clock can tell how old it is.

use std::collections::BTreeMap;

use clock::{Duration, Instant, Now, WallTime};
use lorawan::{GatewayEui, Uplink};

use crate::clock_reading::{CLOCK_SET_AFTER, agree, gateway_time, told_times};
use crate::machine::views::Devices;
use crate::{ClockReading, Reception};

/// No receive window opens so long after an uplink. RX2 has at most 16 s.
pub(crate) const LATE_AFTER: Duration = Duration::from_secs(20);
/// A copy of an unconfirmed uplink needs its gateway's time before it passes for a new reading,
/// which it does after 12 s.
const SLOW_AFTER: Duration = Duration::from_secs(8);
/// A device sends no further frame so soon after an uplink.
const LIVE_WITHIN: Duration = Duration::from_secs(1);
/// A backlog comes faster than it was heard. If frames have the same delay after so long, they are
/// live, and the node's own clock is ahead.
const CATCHES_UP_WITHIN: Duration = Duration::from_secs(5);
/// Two frames that arrive at least so far apart show the pace at which a gateway brings them.
const PACE_SHOWN_AFTER: Duration = Duration::from_millis(500);
/// The delays of two live frames differ by no more.
const JITTER_MAX: Duration = Duration::from_millis(250);

/// When a gateway has heard a frame, by what the gateway tells.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Heard {
    /// Within the last second, for certain.
    JustNow,
    /// Nothing shows that it was long before its arrival.
    Unknown,
    /// At this time, more than [`SLOW_AFTER`] ago. A receive window may still open.
    Slow(WallTime),
    /// Long ago, unless this node's wall clock is ahead.
    InDoubt(Doubt),
    /// At this time, and its receive windows are over for certain.
    LongAgo(WallTime),
}

/// What is known of a gateway's clock.
#[derive(Clone, Copy, Debug, Default)]
struct GatewayClock {
    trust: Trust,
    /// Set while it brings frames that seem old, and none whose time is right.
    doubt: Option<Doubt>,
}

#[derive(Clone, Copy, Debug, Default)]
enum Trust {
    #[default]
    Unproven,
    /// It has agreed with the cluster's at this reading.
    Right { at: Instant, reading: ClockReading },
    /// It has put a frame into the past that another gateway brought at the same moment.
    Wrong,
}

/// Tells whether a gateway's frames arrive as far apart as they were heard.
#[derive(Clone, Copy, Debug)]
struct Pace {
    /// When an earlier frame has arrived, and when it was heard.
    earlier: (Instant, WallTime),
    is_live: bool,
}

impl Pace {
    fn note(&mut self, now: Instant, heard: WallTime) {
        let elapsed = now.since(self.earlier.0);
        let expected = self.earlier.1.saturating_add(elapsed);
        let fits = expected.since(heard).max(heard.since(expected)) <= JITTER_MAX;
        if elapsed >= PACE_SHOWN_AFTER {
            *self = Self { earlier: (now, heard), is_live: fits };
        } else {
            self.is_live &= fits;
        }
    }
}

/// A run of frames that are old, unless this node's wall clock is ahead.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Doubt {
    /// When the newest of them was heard.
    pub(crate) heard: WallTime,
    /// An earlier one had another delay, which no wrong clock explains.
    pub(crate) catches_up: bool,
    /// When the first with the present delay has arrived, and when it was heard.
    first: (Instant, WallTime),
    pace: Pace,
}

impl Doubt {
    /// Returns the run that ends with a frame of this time.
    fn after(before: Option<Self>, now: Instant, heard: WallTime) -> Self {
        let Some(Self { catches_up, first, mut pace, .. }) = before else {
            let pace = Pace { earlier: (now, heard), is_live: false };
            return Self { heard, catches_up: false, first: (now, heard), pace };
        };
        pace.note(now, heard);
        match agree(first.1.saturating_add(now.since(first.0)), heard) {
            true => Self { heard, catches_up, first, pace },
            false => Self { heard, catches_up: true, first: (now, heard), pace },
        }
    }

    /// Returns false once the delay has been the same for too long.
    fn may_be_backlog(self, now: Instant) -> bool {
        now.since(self.first.0) < CATCHES_UP_WITHIN
    }

    /// Returns whether frames come at the pace at which they are heard, as after a backlog.
    pub(crate) const fn has_live_pace(self) -> bool {
        self.pace.is_live
    }
}

/// The clocks of the gateways.
#[derive(Debug, Default)]
pub(crate) struct GatewayClocks(BTreeMap<GatewayEui, GatewayClock>);

/// Returns when a frame was heard, if its gateway's clock was right `elapsed` ago.
fn proven(elapsed: Duration, right: ClockReading, reading: ClockReading) -> Heard {
    let delay = right.time.saturating_add(elapsed).since(reading.time);
    let tolerance = reading.tolerance(right);
    if delay > LATE_AFTER + tolerance {
        Heard::LongAgo(reading.time)
    } else if delay > SLOW_AFTER + tolerance {
        Heard::Slow(reading.time)
    } else if delay < LIVE_WITHIN {
        Heard::JustNow
    } else {
        Heard::Unknown
    }
}

impl GatewayClocks {
    /// Learns from the receptions of an uplink that the cluster has just accepted, and not as late.
    pub(crate) fn note(&mut self, now: Now, receptions: &[Reception]) {
        for one in receptions.iter().filter(|one| agree(one.ns_time, now.wall)) {
            let Some(time) = gateway_time(one) else { continue };
            let has_witness = receptions.iter().any(|other| other.gateway != one.gateway);
            if let Some(reading) = ClockReading::if_right(one) {
                let at = now.instant.saturating_sub(now.wall.since(one.ns_time));
                let trust = Trust::Right { at, reading };
                self.0.insert(one.gateway, GatewayClock { trust, doubt: None });
            } else if has_witness && one.ns_time.since(time) > LATE_AFTER {
                self.0.insert(one.gateway, GatewayClock { trust: Trust::Wrong, doubt: None });
            }
        }
    }

    pub(crate) fn retain(&mut self, is_kept: impl Fn(GatewayEui) -> bool) {
        self.0.retain(|gateway, _| is_kept(*gateway));
    }

    /// Learns from a frame whose MIC is right.
    pub(crate) fn note_verified(&mut self, gateway: GatewayEui, heard: Heard) {
        if let Heard::InDoubt(doubt) = heard {
            self.0.entry(gateway).or_default().doubt = Some(doubt);
        }
    }

    /// Returns when a frame was heard.
    ///
    /// * `now`: the present instant, with the wall time of the frame's arrival.
    /// * `stored`: gives the last right reading of the gateway that the cluster has stored.
    pub(crate) fn heard(
        &self,
        now: Now,
        rx: &Uplink,
        stored: impl FnOnce() -> Option<ClockReading>,
    ) -> Heard {
        let GatewayClock { trust, doubt } = self.0.get(&rx.gateway).copied().unwrap_or_default();
        let is_plausible = |time: &WallTime| {
            !matches!(trust, Trust::Wrong) && (CLOCK_SET_AFTER..now.wall).contains(time)
        };
        if rx.is_stored {
            let mut told = told_times(rx.gps_time, rx.gateway_time);
            return Heard::LongAgo(told.find(is_plausible).unwrap_or(now.wall));
        }
        let Some(time) = told_times(rx.gps_time, rx.gateway_time).next() else {
            return Heard::Unknown;
        };
        let reading = ClockReading::of(rx);
        if let (Trust::Right { at, reading: right }, Some(reading)) = (trust, reading)
            && reading.continues(right)
        {
            return proven(now.instant.since(at), right, reading);
        }
        let age = now.wall.since(time);
        let is_vouched_for = |stored: ClockReading| {
            reading
                .is_some_and(|it| it.continues(stored) && age > LATE_AFTER + it.tolerance(stored))
        };
        let seems_old = age > LATE_AFTER
            && is_plausible(&time)
            && (rx.gps_time.is_some() || stored().is_some_and(is_vouched_for));
        let doubt = seems_old.then(|| Doubt::after(doubt, now.instant, time));
        doubt.filter(|one| one.may_be_backlog(now.instant)).map_or(Heard::Unknown, Heard::InDoubt)
    }

    /// Returns the first plausible one of the times that a gateway has told for an old frame.
    pub(crate) fn claimed(
        &self,
        now: Now,
        devices: &impl Devices,
        gateway: GatewayEui,
        mut told: impl Iterator<Item = WallTime>,
    ) -> Option<WallTime> {
        let is_wrong = self.0.get(&gateway).is_some_and(|one| matches!(one.trust, Trust::Wrong));
        let oldest = Duration::from_secs(devices.gap_horizon().late_max_s.into()) * 2;
        told.find(|heard| !is_wrong && *heard < now.wall && now.wall.since(*heard) < oldest)
    }
}
