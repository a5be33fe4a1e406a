//! Finds out when a gateway heard a frame that it brings late.
//!
//! Many gateways have a wrong clock, and a frame that is taken for an old one gets no answer. So a
//! gateway's time proves a delay only if it was right at an earlier uplink, and has advanced with
//! the concentrator's counter since. The delay is measured on this node's monotonic clock.

use std::collections::BTreeMap;

use clock::{Duration, GpsTime, Instant, Now, WallTime};
use lorawan::{GatewayEui, Uplink};

use crate::clock_reading::{agree, gateway_time};
use crate::{ClockReading, Reception};

/// No receive window opens so long after an uplink. RX2 has at most 16 s.
pub(crate) const LATE_AFTER: Duration = Duration::from_secs(20);
/// A device sends no further frame so soon after an uplink.
const LIVE_WITHIN: Duration = Duration::from_secs(1);
/// A backlog comes faster than it was heard. If frames have the same delay after so long, they are
/// live, and the node's own clock is ahead.
const CATCHES_UP_WITHIN: Duration = Duration::from_secs(5);
/// If a gateway brings nothing but old frames for so long, the node's clock is in doubt, too.
const BACKLOG_LASTS_MAX: Duration = Duration::from_secs(600);
/// Two frames that arrive at least so far apart show the pace at which a gateway brings them.
const PACE_SHOWN_AFTER: Duration = Duration::from_millis(500);
/// The delays of two live frames differ by no more.
const JITTER_MAX: Duration = Duration::from_millis(250);

/// What is known of a gateway's clock.
#[derive(Clone, Copy, Debug)]
enum GatewayClock {
    /// It has agreed with the cluster's at this reading.
    Right { at: Instant, reading: ClockReading },
    /// It has not agreed with the cluster's since its first frame, which had this time.
    Unproven { since: Instant, first: WallTime, pace: Pace },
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

/// How long a frame has taken from a gateway whose clock is right.
struct Delay {
    heard: WallTime,
    delay: Duration,
    tolerance: Duration,
}

/// A frame that is late, unless this node's wall clock is ahead.
#[derive(Clone, Copy, Debug)]
pub(super) struct ProbablyLate {
    pub(super) heard: WallTime,
    /// The gateway's first frame had another delay, which no wrong clock explains.
    pub(super) catches_up: bool,
    /// The gateway brings frames at the pace at which it hears them, so its backlog seems over.
    pub(super) has_live_pace: bool,
}

/// The clocks of the gateways.
#[derive(Debug, Default)]
pub(crate) struct GatewayClocks(BTreeMap<GatewayEui, GatewayClock>);

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

impl GatewayClocks {
    /// Learns from the receptions of an uplink that the cluster has just accepted, and not as late.
    pub(crate) fn note(&mut self, now: Now, receptions: &[Reception]) {
        for one in receptions.iter().filter(|one| agree(one.ns_time, now.wall)) {
            let Some(time) = gateway_time(one) else { continue };
            let has_witness = receptions.iter().any(|other| other.gateway != one.gateway);
            if let Some(reading) = ClockReading::if_right(one) {
                let at = now.instant.saturating_sub(now.wall.since(one.ns_time));
                self.0.insert(one.gateway, GatewayClock::Right { at, reading });
            } else if has_witness && one.ns_time.since(time) > LATE_AFTER {
                self.0.insert(one.gateway, GatewayClock::Wrong);
            }
        }
    }

    pub(crate) fn retain(&mut self, is_kept: impl Fn(GatewayEui) -> bool) {
        self.0.retain(|gateway, _| is_kept(*gateway));
    }

    /// Returns when the gateway heard a frame, if its receive windows are over for certain.
    pub(super) fn proven_late(&self, now: Instant, rx: &Uplink) -> Option<WallTime> {
        self.proven_older(now, rx, LATE_AFTER)
    }

    /// Returns when the gateway heard a frame, if that is longer ago than `age` for certain.
    pub(super) fn proven_older(
        &self,
        now: Instant,
        rx: &Uplink,
        age: Duration,
    ) -> Option<WallTime> {
        let Delay { heard, delay, tolerance } = self.proven_delay(now, rx)?;
        (delay > age + tolerance).then_some(heard)
    }

    /// Returns whether the gateway has heard the frame just now, for certain.
    pub(crate) fn proven_live(&self, now: Instant, rx: &Uplink) -> bool {
        self.proven_delay(now, rx).is_some_and(|proven| proven.delay < LIVE_WITHIN)
    }

    fn proven_delay(&self, now: Instant, rx: &Uplink) -> Option<Delay> {
        let GatewayClock::Right { at, reading } = *self.0.get(&rx.gateway)? else { return None };
        let heard = ClockReading::of(rx).filter(|heard| heard.continues(reading))?;
        let advance_us = heard.time.unix_micros().checked_sub(reading.time.unix_micros())?;
        let delay = Duration::from_micros(micros(now.since(at)).saturating_sub_signed(advance_us));
        Some(Delay { heard: heard.time, delay, tolerance: heard.tolerance(reading) })
    }

    /// Returns when the gateway heard a frame that is late by the node's wall clock. This serves a
    /// node that has had no timely frame from the gateway since its start.
    ///
    /// * `stored`: the last right reading that the cluster has stored.
    pub(super) fn probably_late(
        &mut self,
        now: Now,
        rx: &Uplink,
        stored: ClockReading,
    ) -> Option<ProbablyLate> {
        let heard = ClockReading::of(rx).filter(|heard| {
            heard.continues(stored)
                && now.wall.since(heard.time) > LATE_AFTER + heard.tolerance(stored)
        })?;
        let known = self.0.entry(rx.gateway).or_insert(GatewayClock::Unproven {
            since: now.instant,
            first: heard.time,
            pace: Pace { earlier: (now.instant, heard.time), is_live: false },
        });
        let GatewayClock::Unproven { since, first, pace } = known else { return None };
        pace.note(now.instant, heard.time);
        let (elapsed, has_live_pace) = (now.instant.since(*since), pace.is_live);
        let catches_up = !agree(first.saturating_add(elapsed), heard.time);
        let lasts = if catches_up { BACKLOG_LASTS_MAX } else { CATCHES_UP_WITHIN };
        (elapsed < lasts).then_some(ProbablyLate { heard: heard.time, catches_up, has_live_pace })
    }

    /// Returns a reception's GPS time and the time of its gateway's own clock, unless that gateway
    /// is known to tell wrong times.
    pub(super) fn claims(&self, reception: &Reception) -> impl Iterator<Item = WallTime> {
        let is_wrong = matches!(self.0.get(&reception.gateway), Some(GatewayClock::Wrong));
        let gps = reception.gps_micros.map(|micros| GpsTime::from_micros(micros).to_wall());
        gps.into_iter().chain(reception.gw_time).filter(move |_| !is_wrong)
    }
}
