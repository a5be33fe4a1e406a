//! Books the time of a downlink in its gateway's [schedule](super::tx_schedule), for this node and
//! for the others.

use std::collections::VecDeque;

use bytes::Bytes;
use clock::{Duration, GpsTime, Instant, Now};
use lorawan::{CounterSample, Downlink, DownlinkTiming, GatewayEui, RECEIVE_DELAY1};

use super::immediate::Immediate;
use super::tx_schedule::{Slot, TxSchedule, TxTime};
use crate::Reception;
use crate::machine::Mac;
use crate::machine::send::candidates::{Candidate, Timing};
use crate::machine::send::ping_slots::{GpsReferences, avoids_beacon};
use crate::multicast::{PING_SLOT_LEAD, TURN_BEGINS_WITHIN};

/// The node has a deadline for passing each downlink to a gateway. This is the maximum delay
/// between that deadline and the start of the radio transmission. This time must be longer than
/// [`crate::MacConfig::gateway_delay`].
const TX_START_MAX: Duration = Duration::from_secs(1);
/// A class C downlink is booked less than a second ahead, so that it begins before RX1 of an
/// uplink that the server has not seen yet.
const CLASS_C_STEP: Duration = Duration::from_millis(50);
const CLASS_C_STEPS: u32 = 10;
/// The steps of a gateway's GPS time that count as a leap second.
const LEAP_US: core::ops::Range<u32> = 500_000..1_500_000;
/// Each uplink looks through the [`Unbooked`] requests of the last seconds.
const UNBOOKED_MAX: usize = 64;

/// A request for a GPS time, to a gateway whose GPS time this node has not seen since its start.
#[derive(Debug)]
struct Unbooked {
    gateway: GatewayEui,
    downlink_id: u32,
    frame: Bytes,
    at: GpsTime,
    airtime: Duration,
}

/// The [`Unbooked`] requests, newest first, each with the time by which its frame is over.
#[derive(Debug, Default)]
pub(crate) struct UnbookedRequests(VecDeque<(Instant, Unbooked)>);

impl UnbookedRequests {
    fn insert(&mut self, now: Instant, request: Unbooked) {
        self.0.truncate(UNBOOKED_MAX - 1);
        let ends_at = now + PING_SLOT_LEAD + TX_START_MAX + request.airtime;
        self.0.push_front((ends_at, request));
    }

    fn has_pending(&self, now: Instant, gateway: GatewayEui) -> bool {
        self.0.iter().any(|(ends_at, request)| *ends_at > now && request.gateway == gateway)
    }

    /// Moves the requests whose counter value is known to `schedule`, and forgets expired ones.
    fn book(&mut self, now: Instant, gps: &GpsReferences, schedule: &mut TxSchedule) {
        self.0.retain(|(ends_at, request)| {
            let Some(counter) = gps.counter_at(request.gateway, request.at) else {
                return *ends_at > now;
            };
            let slot = (&request.frame, Slot::new(counter, Duration::ZERO, request.airtime));
            schedule.reserve(now, *ends_at, request.gateway, request.downlink_id, slot);
            false
        });
    }
}

impl Mac {
    /// Returns whether the gateway is free for the frame. For class C, chooses when it begins.
    pub(crate) fn find_time(&self, now: Instant, next: &mut Candidate, frame: &[u8]) -> bool {
        let is_free = |next: &Candidate| {
            self.schedule.is_free(now, next.gateway, next.slot(frame.len()), frame)
        };
        match (next.timing, self.class_b_c.counter(now, next.gateway)) {
            (Timing::Window, _) => is_free(next),
            (Timing::Gps(at), _) => {
                let Some(counter) = self.gps.counter_at(next.gateway, at) else {
                    let begin = next.latest + self.config.gateway_delay;
                    let span = begin..begin + next.slot(frame.len()).airtime();
                    return !self.schedule.may_overlap(now, next.gateway, &span, frame);
                };
                next.begin_after(counter, Duration::ZERO);
                is_free(next)
                    && !self.schedule.may_meet_immediate(now, next.gateway, next.slot(frame.len()))
            }
            (Timing::Booked, Some(counter)) => {
                // The estimate of the counter is behind by the round trip.
                let lead =
                    self.config.gateway_delay.max(self.round_trips.of(next.gateway) + CLASS_C_STEP);
                let delays = (1..=CLASS_C_STEPS).map(|step| lead + CLASS_C_STEP * step);
                let mut delays =
                    delays.filter(|delay| *delay < RECEIVE_DELAY1.max(lead + CLASS_C_STEP * 2));
                delays.any(|delay| {
                    next.begin_after(counter, delay);
                    is_free(next)
                })
            }
            (Timing::Booked | Timing::Immediately, _) => {
                next.timing = Timing::Immediately;
                let airtime = next.slot(frame.len()).airtime();
                self.place(next.gateway, Immediate::new(now, airtime), frame).is_some()
            }
        }
    }

    /// Returns whether a class C frame of `len` bytes would find a time at its gateway now.
    pub(crate) fn has_time(&self, now: Now, candidate: &Candidate, len: usize) -> bool {
        !self.may_meet_beacon(now, candidate.gateway, candidate.slot(len).airtime())
            && self.find_time(now.instant, &mut candidate.clone(), &vec![0; len])
    }

    /// A forwarder refuses such a frame, or puts it off until after its beacon.
    fn meets_beacon(&self, now: Now, gateway: GatewayEui, airtime: Duration) -> bool {
        let time = self.gps.time_of(gateway, now.instant);
        time.is_some_and(|time| !avoids_beacon(time, TURN_BEGINS_WITHIN + airtime))
    }

    /// Like [`Self::meets_beacon`], but also for a gateway that this node has not heard yet. Its
    /// beacons are then expected by the node's own clock.
    pub(crate) fn may_meet_beacon(&self, now: Now, gateway: GatewayEui, airtime: Duration) -> bool {
        let time = self.gps.time_of(gateway, now.instant).unwrap_or_else(|| now.wall.to_gps());
        self.gps.may_send_beacons(gateway) && !avoids_beacon(time, TURN_BEGINS_WITHIN + airtime)
    }

    fn place(&self, gateway: GatewayEui, wanted: Immediate, frame: &[u8]) -> Option<Immediate> {
        let is_known = !self.unbooked.has_pending(wanted.asked_at, gateway);
        self.schedule.place(gateway, wanted, frame).filter(|_| is_known)
    }

    fn reserve_immediate(&mut self, id: (GatewayEui, u32), wanted: Immediate, frame: &Bytes) {
        let time = (frame, TxTime::Immediate(wanted));
        self.schedule.reserve(wanted.asked_at, wanted.ends_at(), id.0, id.1, time);
    }

    /// Gives a request its identifier, and reserves its time at the gateway.
    pub(crate) fn reserve(&mut self, now: Instant, next: &Candidate, frame: &Bytes) -> u32 {
        let downlink_id = self.next_downlink_id;
        self.next_downlink_id = downlink_id.wrapping_add(1);
        if next.link.is_none() {
            self.round_trips.note_request(now, next.gateway, downlink_id);
        }
        // A partner schedules its gateways itself, and may date an uplink only to the second.
        if next.through_partner {
            return downlink_id;
        }
        let is_timed = match next.timing {
            Timing::Window | Timing::Booked => true,
            Timing::Gps(_) => self.gps.knows(next.gateway),
            Timing::Immediately => false,
        };
        if is_timed {
            let slot = next.slot(frame.len());
            let round_trip = next.link.map_or(Duration::ZERO, |link| link.round_trip);
            let ends_at = next.latest + round_trip + TX_START_MAX + slot.airtime();
            self.schedule.reserve(now, ends_at, next.gateway, downlink_id, (frame, slot));
        } else if let Timing::Gps(at) = next.timing {
            let airtime = next.slot(frame.len()).airtime();
            let frame = frame.clone();
            self.unbooked
                .insert(now, Unbooked { gateway: next.gateway, downlink_id, frame, at, airtime });
        } else {
            let wanted = Immediate::new(now, next.slot(frame.len()).airtime());
            let placed = self.place(next.gateway, wanted, frame).unwrap_or(wanted);
            self.reserve_immediate((next.gateway, downlink_id), placed, frame);
        }
        downlink_id
    }

    /// Learns how a gateway's counter relates to GPS time, and books the frames that lacked this.
    pub(crate) fn note_gps_time(&mut self, now: Instant, reception: &Reception) {
        let gateway = reception.gateway;
        let counter_of = |references: &GpsReferences| {
            let time = GpsTime::from_micros(reception.gps_micros?);
            Some(references.counter_at(gateway, time)?.tmst)
        };
        let before = counter_of(&self.gps);
        self.gps.note(now, reception);
        if let Some((before, after)) = before.zip(counter_of(&self.gps)) {
            let step_us = after.wrapping_sub(before).cast_signed();
            if LEAP_US.contains(&step_us.unsigned_abs()) {
                self.schedule.widen_ping_slots(gateway, step_us);
            } else if step_us.unsigned_abs() >= LEAP_US.end {
                self.schedule.move_ping_slots(gateway, step_us);
            }
        }
        self.unbooked.book(now, &self.gps, &mut self.schedule);
    }

    /// Handles another node's request to send a downlink through a gateway that is connected to
    /// this node.
    ///
    /// * Returns false if the gateway already has another downlink scheduled at that time. If the
    ///   gateway is busy, the caller must not forward the request to the gateway. A gateway might
    ///   accept two overlapping downlinks even though it can transmit only one of them.
    pub fn handle_peer_downlink(&mut self, now: Now, downlink: &Downlink) -> bool {
        let airtime = downlink.airtime();
        let (counter, delay) = match downlink.timing {
            DownlinkTiming::Delay { tmst, delay } => {
                (CounterSample { tmst, at: downlink.uplink_at.unwrap_or(now.instant) }, delay)
            }
            DownlinkTiming::Gps(at) => match self.gps.counter_at(downlink.gateway, at) {
                Some(counter) => (counter, Duration::ZERO),
                None => {
                    let Downlink { gateway, downlink_id, .. } = *downlink;
                    let frame = downlink.phy_payload.clone();
                    let lead = at.since_epoch().saturating_sub(now.wall.to_gps().since_epoch());
                    let span = now.instant + lead..now.instant + lead + airtime;
                    if self.schedule.may_overlap(now.instant, gateway, &span, &frame) {
                        return false;
                    }
                    self.unbooked
                        .insert(now.instant, Unbooked { gateway, downlink_id, frame, at, airtime });
                    return true;
                }
            },
            DownlinkTiming::Immediately => {
                let Downlink { gateway, downlink_id, ref phy_payload, .. } = *downlink;
                let placed = self.place(gateway, Immediate::new(now.instant, airtime), phy_payload);
                let placed = placed.filter(|_| !self.meets_beacon(now, gateway, airtime));
                let Some(placed) = placed else { return false };
                self.reserve_immediate((gateway, downlink_id), placed, phy_payload);
                return true;
            }
        };
        let slot = Slot::new(counter, delay, airtime);
        let meets_immediate = matches!(downlink.timing, DownlinkTiming::Gps(_))
            && self.schedule.may_meet_immediate(now.instant, downlink.gateway, slot);
        if meets_immediate
            || !self.schedule.is_free(now.instant, downlink.gateway, slot, &downlink.phy_payload)
        {
            return false;
        }
        let ends_at = now.instant + delay + TX_START_MAX + airtime;
        let frame_slot = (&downlink.phy_payload, slot);
        self.schedule.reserve(
            now.instant,
            ends_at,
            downlink.gateway,
            downlink.downlink_id,
            frame_slot,
        );
        true
    }

    /// Call this when a station has a new session, which begins with an empty queue.
    pub fn forget_gateway_schedule(&mut self, gateway: GatewayEui) {
        self.schedule.clear(gateway);
    }

    /// Call this when a gateway has rejected a downlink that this node forwarded on behalf of
    /// another node.
    pub fn handle_peer_downlink_refused(&mut self, gateway: GatewayEui, downlink_id: u32) {
        self.schedule.cancel(gateway, downlink_id);
    }
}
