//! Books the time of a downlink in its gateway's [schedule](super::tx_schedule), for this node and
//! for the others.

use bytes::Bytes;
use clock::{Duration, GpsTime, Instant, Now};
use lorawan::{CounterSample, Downlink, DownlinkTiming, GatewayEui};

use super::Mac;
use super::candidates::{Candidate, Timing};
use super::tx_schedule::Slot;
use crate::Reception;
use crate::multicast::PING_SLOT_LEAD;

/// The node has a deadline for passing each downlink to a gateway. This is the maximum delay
/// between that deadline and the start of the radio transmission. This time must be longer than
/// [`super::MacConfig::gateway_delay`].
const TX_START_MAX: Duration = Duration::from_secs(1);
/// A class C downlink is booked at most half a second ahead, so that it begins before RX1 of an
/// uplink that the server has not seen yet.
const CLASS_C_STEP: Duration = Duration::from_millis(50);
const CLASS_C_STEPS: u32 = 10;
/// Each uplink looks through the [`Unbooked`] requests of the last seconds.
const UNBOOKED_MAX: usize = 64;

/// A request for a GPS time, to a gateway whose GPS time this node has not seen since its start.
#[derive(Debug)]
pub(super) struct Unbooked {
    gateway: GatewayEui,
    downlink_id: u32,
    frame: Bytes,
    at: GpsTime,
    airtime: Duration,
}

impl Mac {
    /// Returns whether the gateway is free for the frame. For class C, chooses when it begins.
    pub(super) fn find_time(&self, now: Instant, next: &mut Candidate, frame: &[u8]) -> bool {
        let is_free = |next: &Candidate| {
            self.schedule.is_free(now, next.gateway, next.slot(frame.len()), frame)
        };
        match (next.timing, self.class_b_c.counter(now, next.gateway)) {
            (Timing::Window, _) => is_free(next),
            (Timing::Gps(at), _) => self.gps.counter_at(next.gateway, at).is_none_or(|counter| {
                next.begin_after(counter, Duration::ZERO);
                is_free(next)
            }),
            (Timing::Booked, Some(counter)) => (1..=CLASS_C_STEPS).any(|step| {
                next.begin_after(counter, self.config.gateway_delay + CLASS_C_STEP * step);
                is_free(next)
            }),
            (Timing::Booked | Timing::Immediately, _) => {
                next.timing = Timing::Immediately;
                true
            }
        }
    }

    /// Gives a request its identifier, and reserves its time at the gateway.
    pub(super) fn reserve(&mut self, now: Instant, next: &Candidate, frame: &Bytes) -> u32 {
        let downlink_id = self.next_downlink_id;
        self.next_downlink_id = downlink_id.wrapping_add(1);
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
            let (airtime, frame) = (next.slot(frame.len()).airtime(), frame.clone());
            self.keep_unbooked(
                now,
                Unbooked { gateway: next.gateway, downlink_id, frame, at, airtime },
            );
        }
        downlink_id
    }

    fn keep_unbooked(&mut self, now: Instant, request: Unbooked) {
        self.unbooked.truncate(UNBOOKED_MAX - 1);
        let ends_at = now + PING_SLOT_LEAD + TX_START_MAX + request.airtime;
        self.unbooked.push_front((ends_at, request));
    }

    /// Learns how a gateway's counter relates to GPS time, and books the frames that lacked this.
    pub(super) fn note_gps_time(&mut self, now: Instant, reception: &Reception) {
        self.gps.note(now, reception);
        self.unbooked.retain(|(ends_at, one)| {
            let Some(counter) = self.gps.counter_at(one.gateway, one.at) else {
                return *ends_at > now;
            };
            let slot = (&one.frame, Slot::new(counter, Duration::ZERO, one.airtime));
            self.schedule.reserve(now, *ends_at, one.gateway, one.downlink_id, slot);
            false
        });
    }

    /// Handles another node's request to send a downlink through a gateway that is connected to
    /// this node.
    ///
    /// * Returns false if the gateway already has another downlink scheduled at that time. If the
    ///   gateway is busy, the caller must not forward the request to the gateway. A gateway might
    ///   accept two overlapping downlinks even though it can transmit only one of them.
    pub fn handle_peer_downlink(&mut self, now: Now, downlink: &Downlink) -> bool {
        let (tmst, delay) = match downlink.timing {
            DownlinkTiming::Delay { tmst, delay } => (tmst, delay),
            DownlinkTiming::Gps(at) => match self.gps.counter_at(downlink.gateway, at) {
                Some(counter) => (counter.tmst, Duration::ZERO),
                None => {
                    let Downlink { gateway, downlink_id, .. } = *downlink;
                    let (frame, airtime) = (downlink.phy_payload.clone(), downlink.airtime());
                    self.keep_unbooked(
                        now.instant,
                        Unbooked { gateway, downlink_id, frame, at, airtime },
                    );
                    return true;
                }
            },
            DownlinkTiming::Immediately => return true,
        };
        let airtime = downlink.airtime();
        // The downlink is scheduled relative to an uplink, but the peer does not tell this node
        // when that uplink was received. Use the current time as an approximation, because the
        // uplink can only be a few seconds old.
        let slot = Slot::new(CounterSample { tmst, at: now.instant }, delay, airtime);
        if !self.schedule.is_free(now.instant, downlink.gateway, slot, &downlink.phy_payload) {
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

    /// Call this when a gateway has connected, because its counter can have begun anew.
    pub fn forget_gateway_schedule(&mut self, gateway: GatewayEui) {
        self.schedule.clear(gateway);
    }

    /// Call this when a gateway has rejected a downlink that this node forwarded on behalf of
    /// another node.
    pub fn handle_peer_downlink_refused(&mut self, gateway: GatewayEui, downlink_id: u32) {
        self.schedule.cancel(gateway, downlink_id);
    }
}
