//! Sends a multicast frame through one gateway, within its duty cycle and its schedule. The caller
//! decides whose turn it is.

use std::collections::BTreeMap;

use bytes::Bytes;
use clock::{Duration, GpsTime, Instant, Now};
use lorawan::{DevAddr, GatewayEui, TxAck, TxStatus};

use super::candidates::{Candidate, Timing};
use super::class_b_c::BUSY_AGAIN;
use super::ping_slots::{BEACON_PAUSE, avoids_beacon, next_slot};
use crate::machine::Mac;
use crate::machine::answer::downlink::Window;
use crate::machine::effect::{Effect, NotSent};
use crate::machine::schedule::airtime::Priority;
use crate::machine::views::Devices;
use crate::multicast::{MulticastChannel, PING_SLOT_LEAD, TURN_BEGINS_WITHIN};
use crate::transition::OVERHEAD_LEN;

/// A class C turn is given up if its commit takes longer.
const SEND_WITHIN: Duration = Duration::from_millis(1_500);

/// An SX1301 forwarder begins a second after the request, and a station tries for as long.
const BEGINS_WITHIN: Duration = Duration::from_millis(1_400);

/// A gateway, and the downlink ID of a request to it.
type RequestKey = (GatewayEui, u32);

/// The gateway of a turn.
#[derive(Clone, Copy, Debug)]
pub struct TurnGateway {
    /// Its EUI.
    pub gateway: GatewayEui,
    /// Whether it has reported true GPS time for a member.
    pub has_gps_time: bool,
    /// Whether a class C frame gets a GPS time, so that the gateway cannot put it off.
    pub uses_gps_time: bool,
}

/// A gateway's chance to send a frame of a group.
#[derive(Clone, Debug)]
pub struct MulticastTurn {
    /// The turn must not be proposed earlier. Plan it again at that time.
    pub due: Instant,
    mc_addr: DevAddr,
    candidate: Candidate,
    /// Whether the frame may meet a beacon, because this node does not know the time.
    may_meet_beacon: bool,
}

/// A frame that a gateway has been asked to send.
#[derive(Debug)]
pub struct MulticastRequest {
    /// By then the frame is over, and the gateway has answered.
    pub ends_at: Instant,
    id: RequestKey,
}

/// The multicast frames under way, at most one for each group, with their answers.
#[derive(Debug, Default)]
pub(crate) struct MulticastAcks(BTreeMap<RequestKey, (Timing, Option<TxStatus>)>);

impl MulticastAcks {
    fn insert(&mut self, request: RequestKey, timing: Timing) {
        self.0.insert(request, (timing, None));
    }

    /// Records a gateway's answer. Returns the timing of the frame if it counts as refused.
    fn record(&mut self, ack: TxAck) -> Option<Timing> {
        let (timing, known) = self.0.get_mut(&(ack.gateway, ack.downlink_id))?;
        // A duplicated request collides with itself.
        if *known.get_or_insert(ack.status) == TxStatus::Ok || ack.status == TxStatus::Ok {
            *known = Some(TxStatus::Ok);
            return None;
        }
        Some(*timing)
    }

    fn remove(&mut self, request: RequestKey) -> Option<TxStatus> {
        let (_, status) = self.0.remove(&request)?;
        status
    }
}

impl Mac {
    /// Plans a gateway's turn for a payload of `len` bytes.
    ///
    /// * Errors: [`NotSent`] if the gateway has no path or no air time.
    pub fn plan_multicast(
        &self,
        now: Now,
        devices: &impl Devices,
        TurnGateway { gateway, has_gps_time, uses_gps_time }: TurnGateway,
        (mc_addr, channel): (DevAddr, &MulticastChannel),
        len: usize,
    ) -> Result<MulticastTurn, NotSent> {
        if !devices.gateway(gateway).is_some_and(|one| one.has_path) {
            let pull_age_s = devices.pull_age(gateway).map(|age| age.as_secs());
            return Err(NotSent::NoGatewayPath { pull_age_s });
        }
        let airtime = channel.airtime(len);
        let next = channel.ping_slot_periodicity.map(|n| next_slot(now, mc_addr, n, airtime));
        let frequency_hz =
            channel.frequency_at(mc_addr, next.map_or(0, |one| one.slot.beacon_time));
        let window = channel.region_table().zip(frequency_hz).and_then(|(region, hz)| {
            Window::new(region, next.map_or(2, |_| 0), Duration::ZERO, (hz, channel.dr), false)
        });
        // A forwarder would put the frame off until after its beacon, into the next turn.
        let has_beacons = has_gps_time || self.gps.may_send_beacons(gateway);
        let meets_beacon =
            has_beacons && !avoids_beacon(now.wall.to_gps(), TURN_BEGINS_WITHIN + airtime);
        let (due, latest) = match next.map(|one| one.opens_at) {
            Some(at) => {
                (at.saturating_sub(PING_SLOT_LEAD), at.saturating_sub(self.config.gateway_delay))
            }
            None if meets_beacon => (now.instant + Duration::from_millis(500), now.instant),
            None if uses_gps_time => (
                now.instant,
                (now.instant + PING_SLOT_LEAD).saturating_sub(self.config.gateway_delay),
            ),
            None => (now.instant, now.instant + SEND_WITHIN),
        };
        // `tmms` has whole milliseconds.
        let soon_us = now.wall.saturating_add(PING_SLOT_LEAD).to_gps().as_micros() / 1_000 * 1_000;
        let soon = uses_gps_time.then(|| GpsTime::from_micros(soon_us));
        let window = (window.ok_or(NotSent::NoWindow)?, next.map(|one| one.slot.at).or(soon));
        let candidate = Candidate::class_b_c(devices, gateway, window, latest);
        let mut due = due.max(candidate.blocked_until.unwrap_or(due));
        if candidate.timing.is_class_c() && !self.has_time(now, &candidate, len + OVERHEAD_LEN) {
            due = due.max(now.instant + BUSY_AGAIN);
        }
        if !self.has_airtime(due.max(now.instant), &candidate, len + OVERHEAD_LEN, Priority::Item) {
            return Err(NotSent::DutyCycle);
        }
        let may_meet_beacon = has_beacons && self.gps.doubts_clock(gateway, now);
        Ok(MulticastTurn { due, mc_addr, candidate, may_meet_beacon })
    }

    /// Sends a frame whose turn is committed. Pass the result to [`Self::end_multicast`].
    ///
    /// * Errors: [`NotSent`] if the turn is over, or the gateway sends other frames.
    pub fn send_multicast(
        &mut self,
        time: Now,
        turn: MulticastTurn,
        frame: &Bytes,
    ) -> Result<MulticastRequest, NotSent> {
        let now = time.instant;
        let MulticastTurn { mc_addr, mut candidate, may_meet_beacon, .. } = turn;
        if now > candidate.latest {
            return Err(NotSent::TooLate);
        }
        if !self.find_time(now, &mut candidate, frame) {
            return Err(NotSent::Busy);
        }
        let id = (candidate.gateway, self.reserve(now, &candidate, frame));
        let downlink =
            candidate.downlink(id.1, (frame, Some(mc_addr)), self.duty_cycle_of(&candidate));
        let mut ends_at =
            candidate.ack_deadline(now, self.round_trips.of(id.0), true).max(now + BEGINS_WITHIN)
                + downlink.airtime();
        // A slow commit can have moved the turn up to the beacon.
        let may_meet_beacon =
            may_meet_beacon || self.may_meet_beacon(time, candidate.gateway, downlink.airtime());
        if may_meet_beacon && candidate.timing == Timing::Immediately {
            ends_at = ends_at + BEACON_PAUSE + downlink.airtime();
        }
        self.effects.push_back(Effect::Send(downlink));
        self.multicast_acks.insert(id, candidate.timing);
        Ok(MulticastRequest { ends_at, id })
    }

    /// Call this when the wall clocks of the members begin to differ, or agree again.
    pub const fn set_clocks_differ(&mut self, differ: bool) {
        self.gps.clocks_differ = differ;
    }

    /// Returns the gateway's answer; `None` if there was none.
    pub fn end_multicast(&mut self, request: MulticastRequest) -> Option<TxStatus> {
        self.multicast_acks.remove(request.id)
    }

    pub(super) fn handle_multicast_ack(&mut self, ack: TxAck) {
        let Some(timing) = self.multicast_acks.record(ack) else { return };
        self.schedule.cancel(ack.gateway, ack.downlink_id);
        let is_mistimed = matches!(ack.status, TxStatus::TooLate | TxStatus::TooEarly);
        if timing == Timing::Booked && is_mistimed {
            self.class_b_c.forget_counter(ack.gateway);
        }
    }

    /// Returns how long it is until the log's ticks reach `ticks`.
    #[must_use]
    pub fn time_until(&self, now: Instant, ticks: u64) -> Duration {
        Duration::from_micros(ticks.saturating_sub(self.log_time.ticks(now).unwrap_or(ticks)))
    }
}
